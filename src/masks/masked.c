/*
 * masked.c
 *	  The table option "mask": see masked.h.
 *
 * A mask belongs to the column and not to a publication, so that no publication can
 * go round it.  ddl/moved_masks.c lets it follow DDL.
 *
 * A table's masks stay in kafka.pipeline_table as long as the table exists, also if it
 * is no part of the pipeline.  They still hold for the tables above and below it, and
 * add_table() finds them.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/pg_lsn.h"
#include "utils/syscache.h"

#include "base/locks.h"
#include "base/pg_compat.h"
#include "masks/masked.h"
#include "options/dated_options.h"
#include "options/option_values.h"
#include "own_catalog/handover.h"
#include "own_catalog/members.h"
#include "own_catalog/relatives.h"
#include "publishing/definition_checks.h"
#include "publishing/sent_table.h"
#include "registry/registry.h"
#include "tables/column_masks.h"
#include "tables/leaves.h"
#include "tables/table_key.h"

/* A new mapping for the owner would hide the login in that for PUBLIC. */
static char *
propose_secret(const TkDefinition *d)
{
	bool		own = SearchSysCacheExists2(USERMAPPINGUSERSERVER, ObjectIdGetDatum(d->owner), ObjectIdGetDatum(d->server));
	bool		shared = !own &&
	SearchSysCacheExists2(USERMAPPINGUSERSERVER, ObjectIdGetDatum(InvalidOid), ObjectIdGetDatum(d->server));

	return psprintf("%s USER MAPPING FOR %s SERVER %s OPTIONS (mask_key '<secret>')", own || shared ? "ALTER" : "CREATE",
					shared ? "PUBLIC" : quote_identifier(GetUserNameFromId(d->owner, false)),
					quote_identifier(d->server_name));
}

void
tk_check_secret(const TkDefinition *d, const char *what)
{
	if (tk_mask_key(d) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s can't be hashed without a secret", what),
				 errdetail("Neither the user mapping of role \"%s\" for server \"%s\" nor that for PUBLIC has the option mask_key.",
						   GetUserNameFromId(d->owner, false), d->server_name),
				 errhint("Use %s. Take the output of \"openssl rand -hex 32\" as the secret.", propose_secret(d))));
}

bool
tk_may_lack_column(const TkDefinition *d, Oid relid, const char *column)
{
	const TkTableRule *rule;
	const TkTableOptions *ruled;

	if (!tk_was_sent_by_lost(d->name, relid))
		return false;
	rule = tk_match_table_rules(tk_options_of(d)->table_rules, get_namespace_name(get_rel_namespace(relid)),
								get_rel_name(relid));
	if (rule == NULL)
		return false;
	ruled = tk_parse_table_options(rule->options, d->name);
	return tk_find_mask(ruled->masks, column) != NULL || (ruled->except && tk_has_column(ruled->columns, column));
}

void
tk_check_masks(const TkDefinition *d, Oid relid, const TkTableOptions *table)
{
	ListCell   *lc;

	foreach(lc, table->masks)
	{
		const TkMask *mask = (const TkMask *) lfirst(lc);

		if (get_attnum(relid, mask->column) <= 0 && !tk_may_lack_column(d, relid, mask->column))
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_COLUMN),
					 errmsg("column \"%s\" of table %s does not exist", mask->column, tk_qualified_name(relid)),
					 errdetail("The option mask of the table in pipeline \"%s\" names it.", d->name)));
		if (mask->kind == TK_MASK_HASH)
			tk_check_secret(d, psprintf("column \"%s\" of table %s", mask->column, tk_qualified_name(relid)));
	}
}

bool
tk_has_hashing_rule(const TkDefinition *d)
{
	const ListCell *lc;

	foreach(lc, tk_rules_of(d))
	{
		const TkMask *mask = ((const TkColumnRule *) lfirst(lc))->mask;

		if (mask != NULL && mask->kind == TK_MASK_HASH)
			return true;
	}
	return false;
}

void
tk_check_column_rules(const TkDefinition *d)
{
	if (tk_has_hashing_rule(d))
		tk_check_secret(d, psprintf("the columns of pipeline \"%s\"", d->name));
}

/* DDL that renames a column doesn't see rules that have not committed yet, so it has to wait for them. */
void
tk_lock_newly_hidden(const TkDefinition *before, const TkDefinition *after)
{
	ListCell   *each;
	ListCell   *lc;

	foreach(each, tk_published_oids(before))
	{
		Oid			relid = lfirst_oid(each);
		const TkTableEntry *entry = tk_load_table_entry(before, relid);
		const List *old = tk_find_column_masks(before, relid, entry);
		bool		hides = false;

		foreach(lc, tk_find_column_masks(after, relid, entry))
		{
			const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

			hides |= tk_reveals(column->mask, tk_column_by_number(old, column->number)->mask);
		}
		if (hides && tk_is_table_of(relid, before->owner))
			LockRelationOid(relid, AccessShareLock);
	}
}

const TkColumnRule *
tk_find_hiding_rule(const TkDefinition *d, Oid relid, const char *name)
{
	TkColumnMask column = {.number = get_attnum(relid, name),.name = pstrdup(name)};
	TkMaskSources sources;

	if (tk_rules_of(d) == NIL)
		return NULL;
	sources = tk_load_mask_sources(d, relid, tk_load_table_entry(d, relid));
	sources.masks = NIL;
	sources.listing = NULL;
	sources.is_fixed = true;	/* and so without the memory */
	(void) tk_decide_masks(&sources, list_make1(&column));
	return column.mask != NULL ? column.rule : NULL;
}

void
tk_check_sent_key(const TkDefinition *d, Oid relid, const TkTableOptions *table, int elevel)
{
	List	   *key = table->keys;
	bool		listed = d->publication != NULL && table->columns != NIL;
	ListCell   *lc;

	if ((table->masks != NIL || listed) && key == NIL)
		key = tk_default_key(d, relid,
							 tk_table_operations(table, tk_make_sent_table(d, relid, NULL)->operations));
	foreach(lc, key)
	{
		const char *column = (const char *) lfirst(lc);
		const TkMask *mask = tk_find_mask(table->masks, column);

		if (listed && !tk_has_column(table->columns, column))
			ereport(elevel,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("pipeline \"%s\" can't leave out column \"%s\" of table %s", d->name, column,
							tk_qualified_name(relid)),
					 errdetail("It is part of the records' key.")));

		/* With rules DDL may have set the mask, and the table gets the warning not_sent instead. */
		if (tk_spoils_key(mask) && tk_rules_of(d) == NIL)
			ereport(elevel,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("column \"%s\" of table %s can only be masked by a hash", column, tk_qualified_name(relid)),
					 errdetail("It is part of the records' key in pipeline \"%s\", and different rows would get the same key.", d->name),
					 errhint("Use \"hash\", or choose other columns with the option key.")));
	}
}

bool
tk_masks_partitions(const TkDefinition *d, Oid relid, Jsonb *options)
{
	return d->publication != NULL && JB_ROOT_COUNT(options) == 1 && tk_has_option(options, "mask") &&
		tk_published_leaves_among(d, tk_leaves_of(relid)) != NIL;
}

void
tk_check_stored_masks(int32 pipeline_id, Oid relid)
{
	const TkRow *row = tk_find_table_row(pipeline_id, relid);
	Jsonb	   *options;

	if (row == NULL || !tk_is_toasted(row, "options"))
		return;
	options = DatumGetJsonbP(tk_get_value(row, "options"));
	if (tk_has_option(options, "mask") || tk_has_option(options, "children"))
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("the options of table %s are too long", tk_qualified_name(relid)),
				 errdetail("A table with masks or children can have about 8 kB of options, so that decoding can read them."),
				 errhint("Use shorter texts in the options mask and where.")));
}

void
tk_masks_change(Oid relid)
{
	ListCell   *lc;

	foreach(lc, tk_tables_below(list_make1_oid(relid)))
	{
		if (SearchSysCacheExists1(RELOID, ObjectIdGetDatum(lfirst_oid(lc))))
			CacheInvalidateRelcacheByRelid(lfirst_oid(lc));
	}
	tk_invalidate_dated_options();
}

Oid
tk_find_masking_relative(const TkDefinition *d, Oid relid, const char *column)
{
	ListCell   *lc;

	foreach(lc, tk_load_table_entries(d, tk_tables_above_and_below(list_make1_oid(relid))))
	{
		const TkTableEntry *entry = (const TkTableEntry *) lfirst(lc);

		if (entry->relid != relid && tk_has_option(tk_get_option(entry->options, "mask"), column))
			return entry->relid;
	}
	return InvalidOid;
}

void
tk_tell_of_unmasked(const TkDefinition *d, Oid relid, Jsonb *before, Jsonb *after)
{
	ListCell   *lc;

	foreach(lc, tk_list_option_names(tk_get_option(before, "mask")))
	{
		const char *column = (const char *) lfirst(lc);
		Oid			relative;

		if (tk_has_option(tk_get_option(after, "mask"), column) || get_attnum(relid, column) <= 0 ||
			tk_find_hiding_rule(d, relid, column) != NULL)
			continue;
		relative = tk_find_masking_relative(d, relid, column);
		if (OidIsValid(relative))
			ereport(NOTICE,
					(errmsg("pipeline \"%s\" still masks column \"%s\" of table %s", d->name, column,
							tk_qualified_name(relid)),
					 errdetail("The mask of table %s holds for it too.", tk_qualified_name(relative))));
	}
}

/* The row of such a table has the dropped_at 0/0. */
bool
tk_was_never_sent(const TkDefinition *d, Oid relid)
{
	const TkRow *row = tk_find_table_row(d->pipeline_id, relid);

	return row != NULL && !tk_is_null(row, "dropped_at") &&
		XLogRecPtrIsInvalid(DatumGetLSN(tk_get_value(row, "dropped_at")));
}

/*
 * Returns NULL if the table has no row.  DDL doesn't lock the tables above its own, so two commands may be about to
 * insert one.
 */
static TkRow *
lock_table_row(const TkDefinition *d, Oid relid)
{
	LockDatabaseObject(tk_require_own_table("pipeline_table"), relid, TK_LOCK_TABLE_OPTIONS, ExclusiveLock);
	return tk_lock_table_row(d->pipeline_id, relid);
}

/* row: NULL if there is none yet.  never_sent: the table is no part of the pipeline, whatever the row has said. */
static void
add_options(const TkDefinition *d, Oid relid, const TkRow *row, Jsonb *options, bool never_sent)
{
	Jsonb	   *merged = row != NULL ? tk_merge_options(DatumGetJsonbP(tk_get_value(row, "options")), options) : options;
	TkCell		cells[] = {
		TK_OF_PIPELINE(d->pipeline_id), TK_CELL("table", ObjectIdGetDatum(relid)),
		TK_CELL("options", JsonbPGetDatum(merged)),
		TK_CELL(never_sent ? "dropped_at" : NULL, LSNGetDatum(InvalidXLogRecPtr)), {.column = NULL}
	};

	if (row != NULL)
		(void) tk_update_row(row, cells);
	else
		tk_insert_row("pipeline_table", cells);
}

void
tk_add_masks(const TkDefinition *d, Oid relid, Jsonb *others, Jsonb *new)
{
	const TkRow *row;
	Jsonb	   *masks = others;

	if (!tk_share_definition(d->pipeline_id))
		return;
	row = lock_table_row(d, relid);
	if (row != NULL)
		masks = tk_merge_options(masks, tk_get_option(DatumGetJsonbP(tk_get_value(row, "options")), "mask"));

	/* With the pipeline's own publications, a row without dropped_at would make the table a part of it. */
	add_options(d, relid, row, tk_set_option(tk_no_options(), "mask", tk_merge_options(masks, new)),
				row == NULL && d->publication == NULL && tk_published_operations(d, relid) == 0);
	tk_check_stored_masks(d->pipeline_id, relid);
	tk_invalidate_dated_options();
	tk_definition_follows(d->pipeline_id);
}

Jsonb *
tk_load_mask_option(const TkDefinition *d, Oid relid)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);

	return entry != NULL ? tk_get_option(entry->options, "mask") : tk_no_options();
}

Jsonb *
tk_make_mask_option(Jsonb *masks)
{
	JsonbValue	none = {.type = jbvNull};

	return tk_set_option(tk_no_options(), "mask", JB_ROOT_COUNT(masks) > 0 ? masks : JsonbValueToJsonb(&none));
}

Jsonb *
tk_take_off_masks(const TkDefinition *d, Oid relid, const List *columns)
{
	const List *present = tk_find_column_masks(d, relid, tk_load_table_entry(d, relid));
	Jsonb	   *before = tk_load_mask_option(d, relid);
	Jsonb	   *masks = before;
	const char *table = tk_name_for_memory(relid);
	const ListCell *lc;

	foreach(lc, columns)
	{
		const char *name = (const char *) lfirst(lc);

		if (!tk_has_option(before, name) && tk_column_by_name(present, name)->origin != TK_BY_NAME &&
			!tk_keeps_mask(d, table, name))
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_OBJECT),
					 errmsg("the option mask of table %s in pipeline \"%s\" has no column \"%s\"",
							tk_qualified_name(relid), d->name, name),
					 errhint("The view kafka.pipeline_columns shows which rule or option hides a column.")));
		masks = tk_remove_option(masks, name);
	}
	return tk_make_mask_option(masks);
}

void
tk_follow_with_options(const TkDefinition *d, Oid relid, Jsonb *change)
{
	const TkRow *row;

	if (JB_ROOT_COUNT(change) == 0 || !tk_share_definition(d->pipeline_id))
		return;
	row = lock_table_row(d, relid);
	if (row == NULL)
		return;
	add_options(d, relid, row, change, false);
	tk_check_stored_masks(d->pipeline_id, relid);
	tk_masks_change(relid);
	tk_definition_follows(d->pipeline_id);
}

void
tk_store_selection_of_parent(const TkDefinition *d, Oid relid, Jsonb *selection)
{
	add_options(d, relid, lock_table_row(d, relid), selection, true);
}
