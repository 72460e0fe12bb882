/*
 * inherited.c
 *	  The options that a table inherits with a vacated name, joined with those that it has kept itself.
 *
 *	SELECT kafka.set_table('shop', 'users', '{"mask": {"pin": "omit"}}');
 *	DROP TABLE users;
 *	ALTER TABLE users_new RENAME TO users;		-- must hide pin too
 *
 * With "follow": "name" the new table joins with these options.  Otherwise a hint proposes them for add_table().
 */
#include "postgres.h"

#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "base/pg_compat.h"
#include "masks/inherited.h"
#include "masks/kept_masks.h"
#include "masks/masked.h"
#include "masks/selection.h"
#include "options/option_values.h"
#include "publishing/filter_text.h"
#include "publishing/touched.h"
#include "tables/column_masks.h"
#include "tables/table_key.h"
#include "warnings/kept_keys.h"
#include "warnings/proposals.h"

Jsonb *
tk_add_omission(Jsonb *masks, const char *column)
{
	return tk_set_option(masks, column, DatumGetJsonbP(DirectFunctionCall1(jsonb_in, CStringGetDatum("\"omit\""))));
}

/*
 * A table gets its own name back, and set_table() or RENAME COLUMN may have changed its options meanwhile.  The stored
 * options still give what a table loses when it leaves the pipeline, such as its topic.  New masks are added later.
 */
static Jsonb *
update_own_options(const TkDefinition *d, Oid relid, Jsonb *stored)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);

	if (entry == NULL || entry->removed)
		return tk_merge_options(stored, tk_find_selection(d, relid));
	stored = tk_remove_option(tk_remove_option(tk_remove_option(stored, "columns"), "where"), "operations");
	return tk_merge_options(stored, tk_remove_option(entry->options, "mask"));
}

TkVacated *
tk_find_vacated(const TkDefinition *d, Oid relid)
{
	TkVacated  *vacated = tk_read_vacated(d, relid);

	if (vacated == NULL)
		return NULL;
	if (vacated->relid == relid)
		vacated->options = update_own_options(d, relid, vacated->options);
	vacated->kept = tk_list_kept_columns(d, tk_name_for_memory(relid), vacated->columns);
	return vacated;
}

void
tk_occupy_name(const TkDefinition *d, Oid relid)
{
	if (tk_read_vacated(d, relid) == NULL)
		return;
	tk_inherit_kept_keys(d, relid);
	tk_forget_vacated(d, relid);
}

bool
tk_hides_anything(const TkVacated *vacated)
{
	return tk_has_option(vacated->options, "mask") || tk_has_option(vacated->options, "columns") ||
		tk_has_option(vacated->options, "where") || vacated->kept != NIL;
}

/* Returns a column that the old table has hidden and the new one lacks, or NULL. */
static const char *
find_lost_column(Oid relid, const TkVacated *vacated, Jsonb *masks)
{
	const TkTableOptions *old = tk_parse_table_options(vacated->options, "a table");
	const ListCell *lc;

	foreach(lc, vacated->columns)
	{
		const char *column = (const char *) lfirst(lc);

		if ((tk_has_option(masks, column) || tk_has_column(vacated->kept, column) ||
			 (old->except && tk_has_column(old->columns, column))) && get_attnum(relid, column) <= 0)
			return column;
	}
	return NULL;
}

/*
 * If a hidden column is missing in the new table, the migration may have renamed it.  So all new columns are omitted.
 */
static Jsonb *
omit_unknown_columns(const TkDefinition *d, Oid relid, const TkVacated *vacated, Jsonb *masks)
{
	const char *lost = find_lost_column(relid, vacated, masks);
	ListCell   *lc;

	foreach(lc, lost != NULL ? tk_column_names(relid) : NIL)
	{
		const char *column = (const char *) lfirst(lc);

		if (tk_has_column(vacated->columns, column) || tk_has_option(masks, column))
			continue;
		masks = tk_add_omission(masks, column);
		ereport(WARNING,
				(errmsg("pipeline \"%s\" omits column \"%s\" of table %s", d->name, column, tk_qualified_name(relid)),
				 errdetail("It may have the values of column \"%s\", which was hidden in the table that had this name.",
						   lost),
				 errhint("If it is to be sent, %s.",
						 tk_propose_unmasking(d, relid, list_make1(lfirst(lc))))));
	}
	return masks;
}

/* Uses the old table's present masks too, because it may have got more since it vacated the name. */
static Jsonb *
gather_masks(const TkDefinition *d, Oid relid, const TkVacated *vacated)
{
	Jsonb	   *masks = tk_merge_options(tk_load_mask_option(d, relid), tk_get_option(vacated->options, "mask"));

	return tk_merge_options(masks, tk_load_mask_option(d, vacated->relid));
}

/*
 * A swap is taken back after RENAME COLUMN in the newer table.  That table's option where then has the new name, which
 * the older table lacks.  If the older table's own condition differs only by such names, it selects the same rows.
 */
const TkVacated *
tk_respell_filter(const TkDefinition *d, Oid relid, const TkVacated *vacated)
{
	const TkTableEntry *own = tk_load_table_entry(d, relid);
	const char *inherited = tk_parse_table_options(vacated->options, "a table")->where;
	TkVacated  *result;

	if (own == NULL || own->where == NULL || inherited == NULL ||
		!tk_is_renamed_filter(own->where, tk_column_names(relid), inherited, vacated->columns))
		return vacated;
	result = palloc(sizeof(TkVacated));
	*result = *vacated;
	result->options = tk_merge_options(vacated->options, tk_pick_option(own->options, "where", "where"));
	return result;
}

Jsonb *
tk_gather_own_options(const TkDefinition *d, Oid relid, const TkVacated *vacated)
{
	const TkTableEntry *own = tk_load_table_entry(d, relid);
	Jsonb	   *options = own != NULL && !own->removed ? own->options : tk_find_selection(d, relid);
	Jsonb	   *masks = omit_unknown_columns(d, relid, vacated, gather_masks(d, relid, vacated));

	return JB_ROOT_COUNT(masks) > 0 ? tk_set_option(options, "mask", masks) : options;
}

Jsonb *
tk_inherit_columns(Jsonb *own, const TkVacated *vacated)
{
	if (!tk_has_option(vacated->options, "columns"))
		return own;
	return tk_set_option(own, "columns", tk_get_option(vacated->options, "columns"));
}

/* What the table has hidden by its own options stays hidden. */
Jsonb *
tk_inherit_options(Jsonb *own, const TkVacated *vacated)
{
	Jsonb	   *options = vacated->options;

	if (tk_has_option(own, "mask"))
		options = tk_set_option(options, "mask", tk_get_option(own, "mask"));
	return tk_add_selection(options, own);
}

/*
 * Stored options also have the former names of renamed and dropped columns, which add_table() would refuse.  One kind
 * of missing name must stay: the predecessor had the column, and the table's own options didn't follow it.  The table
 * may have the hidden values under another name, so its user has to decide.
 */
Jsonb *
tk_find_kept_options(const TkDefinition *d, Oid relid, const TkVacated *vacated)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);
	Jsonb	   *inherited = vacated != NULL ? vacated->options : tk_no_options();
	Jsonb	   *own = tk_find_selection(d, relid);
	Jsonb	   *own_masks = tk_load_mask_option(d, relid);
	Jsonb	   *options = tk_merge_options(own, tk_add_selection(inherited, own));
	List	   *own_names = list_concat(tk_list_option_names(own_masks), entry != NULL ? entry->columns : NIL);
	List	   *spared = NIL;
	ListCell   *lc;

	foreach(lc, vacated != NULL ? vacated->columns : NIL)
	{
		if (!tk_has_column(own_names, lfirst(lc)))
			spared = lappend(spared, lfirst(lc));
	}
	options = tk_set_option(options, "mask", vacated != NULL ? gather_masks(d, relid, vacated) : own_masks);
	return tk_remove_missing_columns(options, relid, spared);
}

char *
tk_propose_return(const TkDefinition *d, Oid relid, const TkVacated *vacated, Jsonb *change)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);
	Jsonb	   *options = tk_merge_options(tk_find_kept_options(d, relid, vacated), change);

	if (entry != NULL && tk_has_unknown_selection(entry))
		return tk_propose_adding(d, relid, "<options>");
	return tk_propose_adding(d, relid, JB_ROOT_COUNT(options) == 0 ? NULL : tk_format_options(options));
}
