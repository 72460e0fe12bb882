/*
 * vacated.c
 *	  The table kafka.vacated_name, which has the names that sent tables have given up, with their options.
 *
 *	DROP TABLE orders;
 *	ALTER TABLE orders_new RENAME TO orders;	-- perhaps days later
 *
 * kafka.pipeline_table soon forgets a dropped table, but its successor needs its options, above all its masks.
 *
 * The application's DDL writes here, so the table has no unique index on which that DDL could wait or fail.  It needs
 * none: PostgreSQL lets only one open transaction at a time give up or take a name.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_type.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "base/pg_compat.h"
#include "options/option_values.h"
#include "own_catalog/oids.h"
#include "publishing/vacated.h"
#include "tables/column_masks.h"
#include "tables/table_topic.h"
#include "warnings/kept_keys.h"

/* A name without options is forgotten after this time. */
#define MEMORY_USECS (30 * USECS_PER_DAY)

static List *
find_name(const TkDefinition *d, const char *schema, const char *name)
{
	return tk_find_rows("vacated_name", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("schema", tk_make_name(schema)),
												 TK_CELL("name", tk_make_name(name))));
}

/* Returns the rows with the name that the table has now. */
static List *
find_name_of(const TkDefinition *d, Oid relid)
{
	char	   *name = get_rel_name(relid);
	char	   *schema = name != NULL ? get_namespace_name(get_rel_namespace(relid)) : NULL;

	return schema != NULL ? find_name(d, schema, name) : NIL;
}

static List *
find_names_left_by(const TkDefinition *d, Oid relid)
{
	return tk_find_rows("vacated_name",
						TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("table", ObjectIdGetDatum(relid))));
}

/* Returns whether any was deleted. */
static bool
delete_rows(const List *rows)
{
	bool		any = false;
	const ListCell *lc;

	foreach(lc, rows)
		any |= tk_delete_row(lfirst(lc));
	return any;
}

void
tk_store_vacated(int32 pipeline_id, const char *schema, const char *name, const TkVacated *vacated)
{
	TkCell		kept = {"kept_hidden", PointerGetDatum(vacated->kept_hidden), vacated->kept_hidden == NULL};

	tk_insert_row("vacated_name",
				  TK_CELLS(TK_OF_PIPELINE(pipeline_id), TK_CELL("schema", tk_make_name(schema)),
						   TK_CELL("name", tk_make_name(name)), TK_CELL("table", ObjectIdGetDatum(vacated->relid)),
						   TK_CELL("options", JsonbPGetDatum(vacated->options)), kept,
						   TK_CELL("columns", PointerGetDatum(strlist_to_textarray(vacated->columns))),
						   TK_CELL("types", PointerGetDatum(strlist_to_textarray(vacated->types))),
						   TK_CELL("numbers", PointerGetDatum(strlist_to_textarray(vacated->numbers))),
						   TK_CELL("had_rows", BoolGetDatum(vacated->had_rows)),
						   TK_CELL("needs_include", BoolGetDatum(vacated->needs_include)),
						   TK_CELL("since", TimestampTzGetDatum(GetCurrentTimestamp()))));
}

void
tk_vacate_name(const TkDefinition *d, const char *schema, const char *name, TkVacated *vacated)
{
	const TkTableEntry *entry = tk_load_table_entry(d, vacated->relid);
	ListCell   *lc;

	foreach(lc, tk_list_columns(vacated->relid))
		vacated->numbers = lappend(vacated->numbers, psprintf("%d", ((const TkColumnMask *) lfirst(lc))->number));
	vacated->options = entry != NULL ? entry->options : tk_no_options();
	(void) delete_rows(find_name(d, schema, name));
	tk_store_vacated(d->pipeline_id, schema, name, vacated);
}

bool
tk_presume_rows_of_vacated(const TkDefinition *d, const char *schema, const char *name)
{
	ListCell   *lc;

	foreach(lc, find_name(d, schema, name))
	{
		if (!DatumGetBool(tk_get_value(lfirst(lc), "had_rows")) &&
			!tk_update_row(lfirst(lc), TK_CELLS(TK_CELL("had_rows", BoolGetDatum(true)))))
			return false;
	}
	return true;
}

static TimestampTz
get_since(const TkRow *row)
{
	return DatumGetTimestampTz(tk_get_value(row, "since"));
}

static TkVacated *
read_row(const TkRow *row)
{
	TkVacated  *vacated = palloc0(sizeof(TkVacated));

	vacated->schema = tk_get_text(row, "schema");
	vacated->name = tk_get_text(row, "name");
	vacated->relid = DatumGetObjectId(tk_get_value(row, "table"));
	vacated->options = DatumGetJsonbP(tk_get_value(row, "options"));
	vacated->columns = tk_read_text_array(tk_get_value(row, "columns"));
	vacated->had_rows = DatumGetBool(tk_get_value(row, "had_rows"));
	vacated->needs_include = DatumGetBool(tk_get_value(row, "needs_include"));
	vacated->types = tk_read_text_array(tk_get_value(row, "types"));
	vacated->numbers = tk_read_text_array(tk_get_value(row, "numbers"));
	vacated->kept_hidden = tk_is_null(row, "kept_hidden") ? NULL : DatumGetJsonbP(tk_get_value(row, "kept_hidden"));
	return vacated;
}

/* Returns the TkVacated of the newest of these rows, or NULL. */
static TkVacated *
read_newest(const List *rows)
{
	const TkRow *row = NULL;
	const ListCell *lc;

	foreach(lc, rows)
	{
		if (row == NULL || get_since(lfirst(lc)) > get_since(row))
			row = (const TkRow *) lfirst(lc);
	}
	return row != NULL ? read_row(row) : NULL;
}

TkVacated *
tk_read_vacated(const TkDefinition *d, Oid relid)
{
	return read_newest(find_name_of(d, relid));
}

TkVacated *
tk_read_vacated_name(const TkDefinition *d, const char *schema, const char *name)
{
	return read_newest(find_name(d, schema, name));
}

List *
tk_list_vacated(const TkDefinition *d)
{
	List	   *rows = tk_find_rows("vacated_name", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id)));
	ListCell   *lc;

	foreach(lc, rows)
		lfirst(lc) = read_row(lfirst(lc));
	return rows;
}

List *
tk_tables_with_vacated_names(const TkDefinition *d)
{
	static TkStatement find = {
		"SELECT c.oid FROM kafka.vacated_name v JOIN pg_catalog.pg_namespace n ON n.nspname = v.schema "
		"JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid AND c.relname = v.name "
		"WHERE v.pipeline_id = $1 AND c.relkind IN ('r', 'p')", 1, {INT4OID}, NULL
	};
	Datum		value = Int32GetDatum(d->pipeline_id);

	(void) tk_execute(&find, &value, NULL, false);
	return tk_result_oids();
}

void
tk_give_up_unmatched_names(const TkDefinition *before, const TkDefinition *d)
{
	ListCell   *lc;

	foreach(lc, tk_find_rows("vacated_name", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id))))
	{
		const char *schema = tk_get_text(lfirst(lc), "schema");
		const char *name = tk_get_text(lfirst(lc), "name");

		if (tk_name_matches(before->patterns.include, schema, name) && !tk_name_matches(d->patterns.include, schema, name))
			(void) tk_update_row(lfirst(lc), TK_CELLS(TK_CELL("needs_include", BoolGetDatum(true))));
	}
}

bool
tk_shuts_out_successor(const TkDefinition *d, Oid relid, const TkVacated *vacated)
{
	return tk_table_matches(d->patterns.exclude, relid) ||
		(vacated->needs_include && !tk_table_matches(d->patterns.include, relid));
}

/*
 * The names that this table has vacated lose their link to it, because a table that takes a name makes the name's
 * former holder leave the pipeline.  Suppose that a is renamed to tmp, b to a, and tmp to b.  With the link, the last
 * rename would remove the former b, which is now rightly sent as a.
 */
void
tk_forget_vacated(const TkDefinition *d, Oid relid)
{
	ListCell   *lc;

	if (!delete_rows(find_name_of(d, relid)))
		return;
	foreach(lc, find_names_left_by(d, relid))
		(void) tk_update_row(lfirst(lc), TK_CELLS(TK_CELL("table", ObjectIdGetDatum(InvalidOid))));
}

static void
keep_keys_of_name(const TkDefinition *d, const TkRow *row, TkKeyLoss cause)
{
	const char *given = tk_parse_table_options(DatumGetJsonbP(tk_get_value(row, "options")), "a table")->topic;
	const TkTopicName *names = tk_names_of_former_table(d, tk_get_text(row, "schema"), tk_get_text(row, "name"), given);

	if (names->topic[0] != '\0')
		tk_keep_keys_of_absent(d, names->topic, names->key_tag.value, cause);
}

void
tk_keep_keys_of_vacated(const TkDefinition *d, const List *tables, TkKeyLoss cause)
{
	List	   *rows;
	const ListCell *lc;

	rows = tables == NIL ? tk_find_rows("vacated_name", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id))) : NIL;
	foreach(lc, tables)
		rows = list_concat(rows, find_names_left_by(d, lfirst_oid(lc)));
	foreach(lc, rows)
		keep_keys_of_name(d, lfirst(lc), cause);
}

/* This reads all names, so a session does it at most once a day. */
void
tk_forget_old_names(const TkDefinition *d)
{
	static TimestampTz looked_at = 0;
	TimestampTz now = GetCurrentStatementStartTimestamp();
	ListCell   *lc;

	if (now - looked_at < USECS_PER_DAY)
		return;
	looked_at = now;
	foreach(lc, tk_find_rows("vacated_name", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id))))
	{
		if (get_since(lfirst(lc)) < now - MEMORY_USECS &&
			JB_ROOT_COUNT(DatumGetJsonbP(tk_get_value(lfirst(lc), "options"))) == 0)
			(void) tk_delete_row(lfirst(lc));
	}
}
