/*
 * table_views.c
 *	  What pipelines send of which table: the functions behind the views
 *	  kafka.pipeline_tables and kafka.pipeline_columns, and digests of the tables' keys.
 *
 * It shows what the publications say now, and not what somebody once asked for:
 * a user's publication, and also the pipeline's own ones, may have been changed by
 * hand.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/objectaddress.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/relcache.h"

#include "api/operations.h"
#include "base/pg_compat.h"
#include "changes/description.h"
#include "changes/digests.h"
#include "masks/sent_columns.h"
#include "options/option_values.h"
#include "own_catalog/members.h"
#include "publishing/definition_checks.h"
#include "publishing/sent_table.h"
#include "tables/children.h"
#include "tables/column_masks.h"
#include "tables/generated_columns.h"
#include "tables/table_topic.h"
#include "tables/types.h"

PG_FUNCTION_INFO_V1(tk_published);
PG_FUNCTION_INFO_V1(tk_published_masks);
PG_FUNCTION_INFO_V1(tk_published_keys);
PG_FUNCTION_INFO_V1(tk_find_root);

#define COLUMNS 7
#define MASK_COLUMNS 8
#define KEY_COLUMNS 4

typedef void (*AddRows) (const TkDefinition *d, const TkTableName *table, const TkTableEntry *entry,
						 ReturnSetInfo *set);

/* A List of char * as text[]; null if it is empty. */
static Datum
text_array(List *texts, bool *isnull)
{
	*isnull = texts == NIL;
	return PointerGetDatum(strlist_to_textarray(texts));
}

static List *
sent_columns(const TkDefinition *d, const Publication *publication, Relation rel, int2vector *columns,
			 const TkTableEntry *entry)
{
	Bitmapset  *published = tk_sent_columns(d, rel, publication, columns);
	List	   *result = NIL;
	int			number = -1;

	while ((number = bms_next_member(published, number)) >= 0)
	{
		char	   *name = pstrdup(NameStr(TupleDescAttr(RelationGetDescr(rel), number - 1)->attname));

		if (!tk_is_unlisted(d, entry, name))
			result = lappend(result, name);
	}
	return result;
}

/* Which operations of the table the publications have and the pipeline sends */
static List *
sent_operations(const TkDefinition *d, Oid relid, int wanted)
{
	int			published = d->publication != NULL ? tk_operations_of_publication(d) : tk_published_operations(d, relid);
	List	   *result = NIL;

	for (int i = 0; i < TK_OPERATIONS; i++)
	{
		if ((published & wanted & (1 << i)) != 0)
			result = lappend(result, pstrdup(tk_operation_names[i]));
	}
	return result;
}

static void
add_table(const TkDefinition *d, const TkTableName *table, const TkTableEntry *entry, ReturnSetInfo *set)
{
	Oid			oid = tk_publication_of_table(d, table->relid);
	Publication *publication = tk_publication(oid);
	Relation	rel = RelationIdGetRelation(table->relid);
	int			operations = tk_make_sent_table(d, table->relid, entry)->operations;
	const char *topic = tk_topic_of_table(d, table->relid, entry);
	char	   *filter;
	List	   *key = NIL;
	Datum		values[COLUMNS] = {0};
	bool		nulls[COLUMNS] = {0};

	/* It may have been dropped just now. */
	if (publication == NULL || !RelationIsValid(rel))
	{
		if (RelationIsValid(rel))
			RelationClose(rel);
		return;
	}
	values[0] = Int32GetDatum(d->pipeline_id);
	values[1] = ObjectIdGetDatum(table->relid);
	nulls[2] = topic[0] == '\0';
	if (!nulls[2])
		values[2] = CStringGetTextDatum(topic);
	for (int i = 0; entry != NULL && i < entry->settings.nkeys; i++)
		key = lappend(key, pg_any_to_server(entry->settings.keys[i], strlen(entry->settings.keys[i]), PG_UTF8));
	if (key == NIL && (entry == NULL || !entry->outbox))
		key = tk_default_key(d, table->relid, operations);
	values[3] = text_array(key, &nulls[3]);
	values[4] = text_array(sent_columns(d, publication, rel, tk_column_list(table->relid, oid), entry), &nulls[4]);
	filter = tk_row_filter(table->relid, oid);
	nulls[5] = filter == NULL;
	if (filter != NULL)
		values[5] = CStringGetTextDatum(filter);
	values[6] = text_array(sent_operations(d, table->relid, operations), &nulls[6]);
	tuplestore_putvalues(set->setResult, set->setDesc, values, nulls);
	RelationClose(rel);
}

static const char *const mask_names[] = {
	[TK_MASK_OMIT] = "omit",[TK_MASK_HASH] = "hash",[TK_MASK_REPLACE] = "replace",[TK_MASK_TRUNCATE] = "truncate"
};

static void
add_columns(const TkDefinition *d, const TkTableName *table, const TkTableEntry *entry, ReturnSetInfo *set)
{
	const char *const origins[] = {
		[TK_BY_MISSING_TYPE] = "missing_type",[TK_BY_COLUMNS] = "columns",[TK_BY_MASK] = "mask",
		[TK_BY_KEPT] = "mask",[TK_BY_RULE] = "column_rules",[TK_BY_NAME] = "hidden_name",
		[TK_BY_GENERATED] = "generated_columns",
		[TK_BY_DEFAULT] = entry != NULL && entry->outbox ? "outbox" : "default"
	};
	ListCell   *lc;

	foreach(lc, tk_decide_sent_columns(d, table->relid, entry))
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);
		const char *omitter = column->omitter;
		const TkMask *mask = omitter == NULL ? column->mask : NULL;
		bool		ruled = omitter == NULL && column->origin == TK_BY_RULE;
		Datum		values[MASK_COLUMNS] = {
			tk_make_name(d->name), ObjectIdGetDatum(table->relid), tk_make_name(column->name),
			CStringGetTextDatum(omitter != NULL ? "omit" : mask != NULL ? mask_names[mask->kind] : "clear"),
			mask != NULL ? JsonbPGetDatum(tk_format_mask(mask)) : (Datum) 0,
			CStringGetTextDatum(omitter != NULL ? omitter : origins[column->origin]),
			Int32GetDatum(column->rule_number), ruled ? CStringGetTextDatum(column->rule->pattern) : (Datum) 0
		};
		bool		nulls[MASK_COLUMNS] = {[4] = mask == NULL,[6] = !ruled,[7] = !ruled};

		tuplestore_putvalues(set->setResult, set->setDesc, values, nulls);
	}
}

/* A row's Kafka partition depends on the masked values of the columns of partition_by (changes/moved_rows.c). */
static uint64
digest_partition_by(const TkDescription *description)
{
	uint64		digest = 0;
	ListCell   *lc;

	foreach(lc, description->table->entry->partition_by)
	{
		const TkMask *mask = tk_find_mask(description->column_masks, tk_copy_name(lfirst(lc)));

		tk_digest_text(&digest, lfirst(lc));
		tk_digest_text(&digest, mask != NULL ? tk_format_options(tk_format_mask(mask)) : NULL);
	}
	return digest;
}

static void
add_key(const TkDefinition *d, const TkTableName *table, const TkTableEntry *entry, ReturnSetInfo *set)
{
	const TkDescription *description = tk_describe(tk_make_sent_table(d, table->relid, entry), TK_ASPECT_OPTIONS, NULL);
	Datum		values[KEY_COLUMNS] = {
		ObjectIdGetDatum(table->relid), UInt64GetDatum(description->key),
		UInt64GetDatum(digest_partition_by(description)), UInt64GetDatum(description->unmasked_values)
	};
	bool		nulls[KEY_COLUMNS] = {0};

	tuplestore_putvalues(set->setResult, set->setDesc, values, nulls);
}

static void
add_tables(TkDefinition *d, AddRows add_rows, ReturnSetInfo *set)
{
	List	   *entries = tk_table_entries(d);
	ListCell   *lc;

	/* In a database that was restored or cloned the OID is still that of the other one. */
	if (d->publication != NULL)
		d->publication_oid = get_publication_oid(d->publication, true);
	foreach(lc, tk_published_tables(d))
	{
		const TkTableName *table = (const TkTableName *) lfirst(lc);

		add_rows(d, table, tk_find_table_entry(entries, table->relid), set);
	}
}

/* Returns the rows of the pipelines that the caller may see.  name: of the only pipeline, or NULL for all. */
static Datum
list_tables(FunctionCallInfo fcinfo, AddRows add_rows, const char *name)
{
	ReturnSetInfo *set = (ReturnSetInfo *) fcinfo->resultinfo;
	Privileged	saved;
	ListCell   *lc;

	tk_begin_set(fcinfo);
	SPI_connect();
	tk_begin_privileged(&saved);
	foreach(lc, tk_all_definitions())
	{
		TkDefinition *d = (TkDefinition *) lfirst(lc);
		bool		visible;

		tk_end_privileged(&saved);
		visible = tk_may_see(d->owner);
		tk_begin_privileged(&saved);
		if (visible && !d->dropping && (name == NULL || strcmp(name, d->name) == 0))
			add_tables(d, add_rows, set);
	}
	tk_end_privileged(&saved);
	SPI_finish();
	return (Datum) 0;
}

/* SQL: kafka.published() → SETOF record */
Datum
tk_published(PG_FUNCTION_ARGS)
{
	/* The view kafka.pipelines of an older catalog calls this function, and must say why its update fails. */
	if (tk_is_catalog_outdated())
	{
		tk_begin_set(fcinfo);
		return (Datum) 0;
	}
	return list_tables(fcinfo, add_table, NULL);
}

/* SQL: kafka.find_root(pipeline_id integer, child regclass) → regclass */
Datum
tk_find_root(PG_FUNCTION_ARGS)
{
	const TkDefinition *d = tk_definition_by_id(PG_GETARG_INT32(0));
	Oid			root = d != NULL ? tk_root_of_child(d, PG_GETARG_OID(1)) : InvalidOid;

	if (!OidIsValid(root))
		PG_RETURN_NULL();
	PG_RETURN_OID(root);
}

/* SQL: kafka.published_masks() → SETOF record */
Datum
tk_published_masks(PG_FUNCTION_ARGS)
{
	return list_tables(fcinfo, add_columns, NULL);
}

/*
 * SQL: kafka.published_keys(pipeline name) → SETOF record
 *
 * Returns three digests for each table: of how its keys are written, of how the option partition_by chooses its
 * partitions, and of how its values would be written without masks.  They are compared across a change of options.
 */
Datum
tk_published_keys(PG_FUNCTION_ARGS)
{
	return list_tables(fcinfo, add_key, NameStr(*PG_GETARG_NAME(0)));
}
