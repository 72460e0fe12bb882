/*
 * originals.c
 *	  Finds the tables from which a table is derived, as sessions_new is from sessions.
 *
 * A table is "derived" from an "original" if it has most of the original's columns, and its name or schema only adds
 * scratch words or digits (tables/scratch_names.h).  With a scratch word it is a "scratch table".  Equal columns alone
 * prove nothing, because an application may have many tables with the same two columns.
 *
 * The original may have been dropped or renamed a moment ago, and a relay has no copy of a table that it excludes.  So
 * the catalog is not the only place to look.  kafka.vacated_name has the tables that were sent, and
 * kafka.excluded_table has the excluded ones.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/formatting.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "base/pg_compat.h"
#include "options/option_values.h"
#include "own_catalog/members.h"
#include "own_catalog/relatives.h"
#include "publishing/originals.h"
#include "publishing/touched.h"
#include "publishing/vacated.h"
#include "tables/scratch_names.h"
#include "tables/sending.h"
#include "tables/table_key.h"

#define EXCLUDED "excluded_table"
#define MEMORY_USECS (30 * USECS_PER_DAY)

/* The table whose originals are sought */
typedef struct Search
{
	const TkDefinition *d;
	Oid			relid;
	const char *schema;
	const char *name;
	List	   *columns;		/* of char *; NIL until they are needed */
	List	   *found;			/* of TkOriginalTable */
} Search;

static bool
is_excluded_by_relay(const char *table)
{
	const TkRow *relay = OidIsValid(tk_own_table("relay")) ? tk_find_row("relay", NULL) : NULL;

	return relay != NULL && !tk_is_null(relay, "exclude") &&
		tk_text_matches(tk_join_patterns(list_make1(tk_get_text(relay, "exclude"))), table);
}

bool
tk_is_excluded_name(const TkDefinition *d, const char *table)
{
	return (d->patterns.exclude != NULL && tk_text_matches(d->patterns.exclude, table)) || is_excluded_by_relay(table);
}

/* Returns the TkBaseNames of a name, and the name itself. */
static List *
list_possible_bases(const char *name)
{
	TkBaseName *itself = palloc0(sizeof(TkBaseName));

	itself->name = pstrdup(name);
	return lcons(itself, tk_list_base_names(name));
}

/* Returns how a name adds to this base, or NULL if it has another origin. */
static const TkBaseName *
find_base(const char *name, const char *base)
{
	ListCell   *lc;

	foreach(lc, list_possible_bases(name))
	{
		if (strcmp(((const TkBaseName *) lfirst(lc))->name, base) == 0)
			return lfirst(lc);
	}
	return NULL;
}

/* The same for a schema.  One such as "backup" adds a scratch word to each other schema. */
static const TkBaseName *
find_base_schema(const char *schema, const char *base)
{
	static const TkBaseName any = {.adds_word = true};

	return tk_is_scratch_name(schema) && !tk_is_scratch_name(base) ? &any : find_base(schema, base);
}

bool
tk_adds_scratch_word(const char *schema, const char *name, const char *base_schema, const char *base_name)
{
	const TkBaseName *of_schema = find_base_schema(schema, base_schema);
	const TkBaseName *of_name = find_base(name, base_name);

	return of_schema != NULL && of_name != NULL && (of_schema->adds_word || of_name->adds_word);
}

/* Has the table most of an original's columns?  With a scratch word in its name, a few do if it has no others. */
static bool
has_columns_of(Search *search, const List *columns, bool adds_word)
{
	int			shared = 0;
	const ListCell *lc;

	if (search->columns == NIL)
		search->columns = tk_column_names(search->relid);
	foreach(lc, columns)
		shared += tk_has_column(search->columns, lfirst(lc));
	return 2 * shared > list_length(columns) || (adds_word && shared > 0 && shared == list_length(search->columns));
}

/* Notes a table with this base name if it is an original.  columns: NIL if nothing tells them. */
static void
judge_table(Search *search, const char *schema, const TkBaseName *base, const List *columns, Jsonb *options)
{
	const TkBaseName *of_schema = schema != NULL ? find_base_schema(search->schema, schema) : NULL;
	TkOriginalTable *original;

	if (of_schema == NULL ||
		(columns != NIL && !has_columns_of(search, columns, base->adds_word || of_schema->adds_word)) ||
		(strcmp(schema, search->schema) == 0 && strcmp(base->name, search->name) == 0))
		return;
	original = palloc0(sizeof(TkOriginalTable));
	original->schema = schema;
	original->name = base->name;
	original->adds_word = base->adds_word || of_schema->adds_word;
	if (options != NULL && tk_has_option(options, "where") &&
		!tk_has_same_option(options, tk_make_unknown_selection(), "where"))
		original->filter = tk_pick_option(options, "where", "where");
	search->found = lappend(search->found, original);
}

/* Returns the names of the schemas in which an original of this name may be or have been. */
static List *
list_possible_schemas(const Search *search, const char *name)
{
	List	   *schemas = NIL;
	ScanKeyData key;
	ListCell   *lc;

	foreach(lc, list_possible_bases(search->schema))
		schemas = lappend(schemas, makeString(((TkBaseName *) lfirst(lc))->name));
	if (!tk_is_scratch_name(search->schema))
		return schemas;
	schemas = list_append_unique(schemas, makeString(pstrdup("public")));
	ScanKeyInit(&key, Anum_pg_class_relname, BTEqualStrategyNumber, F_NAMEEQ, CStringGetDatum(name));
	foreach(lc, tk_read_catalog(RelationRelationId, ClassNameNspIndexId, NULL, 1, &key))
	{
		char	   *schema = get_namespace_name(((Form_pg_class) GETSTRUCT((HeapTuple) lfirst(lc)))->relnamespace);

		if (schema != NULL)
			schemas = list_append_unique(schemas, makeString(schema));
	}
	foreach(lc, tk_find_rows(EXCLUDED, TK_CELLS(TK_CELL("table", tk_make_name(name)))))
		schemas = list_append_unique(schemas, makeString(tk_get_text(lfirst(lc), "schema")));
	foreach(lc, tk_find_rows("vacated_name", TK_CELLS(TK_OF_PIPELINE(search->d->pipeline_id),
													  TK_CELL("name", tk_make_name(name)))))
		schemas = list_append_unique(schemas, makeString(tk_get_text(lfirst(lc), "schema")));
	return schemas;
}

/* The relay hears of an excluded table only after a while.  Until then its name alone must do. */
static void
search_name(Search *search, const char *schema, const TkBaseName *base)
{
	Oid			relid = get_relname_relid(base->name, get_namespace_oid(schema, true));
	char		kind = relid != search->relid ? get_rel_relkind(relid) : '\0';
	const TkVacated *vacated = search->d->pipeline_id != 0 ? tk_read_vacated_name(search->d, schema, base->name) : NULL;
	List	   *excluded = tk_find_rows(EXCLUDED, TK_CELLS(TK_CELL("table", tk_make_name(base->name)),
														   TK_CELL("schema", tk_make_name(schema))));
	ListCell   *lc;

	if (kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE)
	{
		const TkTableEntry *entry = search->d->pipeline_id != 0 ? tk_load_table_entry(search->d, relid) : NULL;

		judge_table(search, schema, base, tk_column_names(relid), entry != NULL ? entry->options : NULL);
	}
	else if (excluded == NIL && is_excluded_by_relay(psprintf("%s.%s", schema, base->name)))
		judge_table(search, schema, base, NIL, NULL);
	if (vacated != NULL && vacated->columns != NIL)
		judge_table(search, schema, base, vacated->columns, vacated->options);
	foreach(lc, excluded)
		judge_table(search, schema, base, tk_read_text_array(tk_get_value(lfirst(lc), "columns")), NULL);
}

/* Has the name a base?  needs_word: one to which it adds a scratch word. */
static bool
has_base(const char *name, bool needs_word)
{
	ListCell   *lc;

	foreach(lc, tk_list_base_names(name))
	{
		if (!needs_word || ((const TkBaseName *) lfirst(lc))->adds_word)
			return true;
	}
	return false;
}

/* Most tables are judged by their names alone.  needs_word: only a scratch table is of interest. */
static List *
list_originals(const TkDefinition *d, Oid relid, bool needs_word)
{
	const char *name = get_rel_name(relid);
	Search		search = {.d = d,.relid = relid,.schema = get_namespace_name(get_rel_namespace(relid)),.name = name};
	ListCell   *each;
	ListCell   *lc;

	if (name == NULL || search.schema == NULL || get_rel_relispartition(relid) ||
		get_rel_persistence(relid) == RELPERSISTENCE_TEMP ||
		!(has_base(name, needs_word) || has_base(search.schema, needs_word) || tk_is_scratch_name(search.schema)))
		return NIL;
	foreach(each, list_possible_bases(name))
	{
		foreach(lc, list_possible_schemas(&search, ((const TkBaseName *) lfirst(each))->name))
			search_name(&search, strVal(lfirst(lc)), lfirst(each));
	}
	return search.found;
}

List *
tk_list_original_tables(const TkDefinition *d, Oid relid)
{
	return list_originals(d, relid, false);
}

static bool
is_in_include(const TkDefinition *d, const char *name)
{
	const char *include = d->patterns.include != NULL ? text_to_cstring(d->patterns.include) : "";

	return strstr(asc_tolower(include, strlen(include)), asc_tolower(name, strlen(name))) != NULL;
}

/* public\.(orders|orders_old) spells out orders_old, and backup\.orders that table.  backup\..* spells out none. */
bool
tk_spells_out_table(const TkDefinition *d, Oid relid, const TkOriginalTable *original)
{
	const char *schema = get_namespace_name(get_rel_namespace(relid));
	const char *name = get_rel_name(relid);

	return schema != NULL && name != NULL && is_in_include(d, name) &&
		(strcmp(schema, original->schema) == 0 || is_in_include(d, schema));
}

/* A scratch table would be a second topic only if the pipeline is concerned with its original. */
static bool
is_of_pipeline(const TkDefinition *d, const TkOriginalTable *original)
{
	return tk_name_matches(d->patterns.include, original->schema, original->name) ||
		tk_is_excluded_name(d, psprintf("%s.%s", original->schema, original->name)) ||
		tk_publishes_table(d, get_relname_relid(original->name, get_namespace_oid(original->schema, true))) ||
		(d->pipeline_id != 0 && tk_read_vacated_name(d, original->schema, original->name) != NULL);
}

/* A child such as events_old has rows of its own, which its parent shows. */
const char *
tk_find_scratch_original(const TkDefinition *d, Oid relid)
{
	ListCell   *lc;

	foreach(lc, list_originals(d, relid, true))
	{
		const TkOriginalTable *original = (const TkOriginalTable *) lfirst(lc);

		if (original->adds_word && tk_parents_of(relid) == NIL && is_of_pipeline(d, original) &&
			!tk_spells_out_table(d, relid, original))
			return quote_qualified_identifier(original->schema, original->name);
	}
	return NULL;
}

/* This reads all rows, so a session does it at most once a day. */
static void
forget_old_tables(void)
{
	static TimestampTz looked_at = 0;
	TimestampTz now = GetCurrentStatementStartTimestamp();
	ListCell   *lc;

	if (now - looked_at < USECS_PER_DAY)
		return;
	looked_at = now;
	foreach(lc, tk_find_rows(EXCLUDED, NULL))
	{
		if (tk_is_null(lfirst(lc), "source_oid") &&
			DatumGetTimestampTz(tk_get_value(lfirst(lc), "seen_at")) < now - MEMORY_USECS)
			(void) tk_delete_row(lfirst(lc));
	}
}

void
tk_remember_excluded(const char *schema, const char *name, const List *columns)
{
	TkCell		of_table = TK_CELL("table", tk_make_name(name));
	TkCell		of_schema = TK_CELL("schema", tk_make_name(schema));
	TkCell		of_server = {.column = "source_oid",.isnull = true};
	TkCell		seen = TK_CELL("seen_at", TimestampTzGetDatum(GetCurrentTimestamp()));
	TkCell		names = TK_CELL("columns", PointerGetDatum(strlist_to_textarray(unconstify(List *, columns))));
	ListCell   *lc;

	forget_old_tables();
	foreach(lc, tk_find_rows(EXCLUDED, TK_CELLS(of_table, of_schema, of_server)))
		(void) tk_delete_row(lfirst(lc));
	tk_insert_row(EXCLUDED, TK_CELLS(of_table, of_schema, seen, names));
}
