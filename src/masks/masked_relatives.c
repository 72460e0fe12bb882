/*
 * masked_relatives.c
 *	  Keeps masks so that a table's "truncate" reveals nothing of its relatives.
 *
 *	ALTER TABLE admins INHERIT users;		-- users truncates email, and a rule omits admins.email
 *
 * A table's mask holds for its ancestors and descendants too, and comes before their rules.  So "admins" would send the
 * first characters of each address, unless it keeps "omit".  No other kind of mask shows a part of a value.
 *
 * Whenever DDL changes the reach of a truncate, the relatives' masks are therefore decided before and after.
 */
#include "postgres.h"

#include "utils/lsyscache.h"

#include "masks/kept_masks.h"
#include "masks/masked.h"
#include "masks/masked_relatives.h"
#include "masks/table_rules.h"
#include "options/dated_options.h"
#include "options/option_values.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "tables/children.h"
#include "tables/sending.h"

Oid
tk_find_judged_table(const TkDefinition *d, Oid relid)
{
	Oid			root = tk_find_sending(d, relid).root;

	return OidIsValid(root) ? root : relid;
}

static bool
is_judged_itself(const TkDefinition *d, Oid relid)
{
	char		kind = get_rel_relkind(relid);

	return (kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE) &&
		get_rel_persistence(relid) != RELPERSISTENCE_TEMP && tk_find_judged_table(d, relid) == relid;
}

List *
tk_list_judged_tables(const TkDefinition *d, Oid top)
{
	return tk_filter_tables(d, lcons_oid(top, list_delete_oid(tk_tables_below(list_make1_oid(top)), top)),
							is_judged_itself);
}

/* The root of sent leaves has no records.  A mask that the root kept because of one leaf would change all leaves. */
static bool
needs_guard(const TkDefinition *d, Oid relid)
{
	return is_judged_itself(d, relid) && (get_rel_relkind(relid) == RELKIND_RELATION || tk_publishes_table(d, relid));
}

Oid
tk_find_former_root(const TkDefinition *d, Oid child, Oid parent)
{
	Oid			root = tk_find_sending(d, parent).root;

	if (!OidIsValid(root) || get_rel_relkind(parent) == RELKIND_PARTITIONED_TABLE)
		return root;
	if (tk_sends_children(d->pipeline_id, root))
		return root;
	if (!tk_sends_unmatched_children(d) || tk_refuses_children(d->pipeline_id, root))
		return InvalidOid;
	return tk_is_unmatched(d, child) ? root : InvalidOid;
}

TkMaskSources
tk_load_lasting_sources(const TkDefinition *d, Oid relid)
{
	TkMaskSources sources = tk_load_mask_sources(d, relid, tk_load_table_entry(d, relid));

	sources.listing = NULL;
	return sources;
}

/* Returns what tk_tables_above() would have returned before the command. */
static List *
list_formerly_above(Oid relid, const TkRelinking *change)
{
	List	   *above = list_make1_oid(relid);

	for (int i = 0; i < list_length(above); i++)
	{
		List	   *parents = tk_parents_of(list_nth_oid(above, i));

		if (list_nth_oid(above, i) == change->relid)
			parents = list_concat(list_difference_oid(parents, change->gained), change->lost);
		above = list_concat_unique_oid(above, parents);
	}
	return tk_make_oid_set(above);
}

TkMaskSources
tk_load_former_sources(const TkDefinition *d, Oid relid, const TkRelinking *change)
{
	TkMaskSources sources = tk_load_lasting_sources(d, relid);
	List	   *relatives = list_formerly_above(relid, change);
	List	   *below = tk_tables_below(list_make1_oid(relid));
	ListCell   *lc;

	sources.names = tk_list_ruled_names(relatives);
	if (tk_oids_in_set(change->lost, below) != NIL)
		below = list_concat(below, tk_tables_below(list_make1_oid(change->relid)));
	foreach(lc, tk_oids_in_set(below, tk_tables_with_masks(d->pipeline_id)))
	{
		if (tk_oid_set_has(list_formerly_above(lfirst_oid(lc), change), relid))
			relatives = lappend_oid(relatives, lfirst_oid(lc));
	}
	sources.masks = list_concat(list_truncate(list_copy(sources.masks), sources.own_masks),
								tk_load_masks(d, list_delete_oid(tk_make_oid_set(relatives), relid)));
	return sources;
}

static bool
is_truncate(const TkMask *mask)
{
	return mask != NULL && mask->kind == TK_MASK_TRUNCATE;
}

static bool
has_truncate(const List *masks)
{
	const ListCell *lc;

	foreach(lc, masks)
	{
		if (is_truncate(lfirst(lc)))
			return true;
	}
	return false;
}

static List *
append_sources(List *list, TkMaskSources sources)
{
	return lappend(list, memcpy(palloc(sizeof(TkMaskSources)), &sources, sizeof(TkMaskSources)));
}

/* Of the masks that the sources give these columns, the table keeps each that hides more than a present "truncate". */
static void
guard_columns(const TkMaskSources *former, List *columns)
{
	TkMaskSources sources = tk_load_lasting_sources(former->d, former->relid);
	const List *present = tk_decide_masks(&sources, tk_list_columns(former->relid));
	List	   *revealed = NIL;
	ListCell   *lc;

	foreach(lc, tk_decide_masks(former, columns))
	{
		TkColumnMask *then = (TkColumnMask *) lfirst(lc);
		const TkMask *now = tk_column_by_number(present, then->number)->mask;

		if (is_truncate(now) && tk_reveals(then->mask, now))
			revealed = lappend(revealed, then);
	}
	tk_keep_masks(former->d, former->relid, revealed, true);
	if (revealed != NIL)
		tk_follow_kept_masks(former->d, list_make1_oid(former->relid));
}

void
tk_guard_relatives(const List *exposed)
{
	const ListCell *lc;

	foreach(lc, exposed)
		guard_columns(lfirst(lc), tk_list_columns(((const TkMaskSources *) lfirst(lc))->relid));
}

/*
 * The moved table and its former ancestors get copies of each other's masks (moved_masks.c), so the relatives of all
 * these tables are exposed.  ruled_names.c alone judges a table that only gains parents, because some of its rules
 * lapse, and a table that was sent as an ancestor, because its own masks weren't in force.
 */
List *
tk_list_exposed_relatives(const TkDefinition *d, const TkRelinking *change)
{
	List	   *moved = tk_tables_below(list_make1_oid(change->relid));
	List	   *left = tk_tables_above(change->lost);
	List	   *receivers = tk_load_masks(d, moved) != NIL ? tk_filter_tables(d, left, needs_guard) : NIL;
	List	   *family = tk_tables_above_and_below(list_concat(receivers, moved));
	List	   *exposed = NIL;
	ListCell   *lc;

	if (!has_truncate(tk_load_masks(d, tk_make_oid_set(list_concat(left, family)))))
		return NIL;
	if (change->lost == NIL || OidIsValid(tk_find_former_root(d, change->relid, linitial_oid(change->lost))))
		family = tk_oids_not_in_set(family, moved);
	foreach(lc, tk_filter_tables(d, family, needs_guard))
		exposed = append_sources(exposed, tk_load_former_sources(d, lfirst_oid(lc), change));
	return exposed;
}

/* Returns the table's masks that a user has chosen for it, as opposed to those of table_rules. */
static List *
load_chosen_masks(const TkDefinition *d, Oid relid)
{
	List	   *masks = tk_load_masks(d, list_make1_oid(relid));
	Jsonb	   *ruled = tk_find_ruled_masks(d, relid);
	ListCell   *lc;

	foreach(lc, masks)
	{
		if (tk_has_option(ruled, tk_from_utf8(((const TkMask *) lfirst(lc))->column)))
			masks = foreach_delete_current(masks, lc);
	}
	return masks;
}

/* Returns the columns to which the former rules would give another mask. */
static List *
list_newly_ruled_columns(TkMaskSources sources, const List *former_rules)
{
	List	   *columns = tk_decide_masks(&sources, tk_list_columns(sources.relid));
	const List *former;
	ListCell   *lc;

	sources.rules = former_rules;
	former = tk_decide_masks(&sources, tk_list_columns(sources.relid));
	foreach(lc, columns)
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

		if (tk_masks_alike(column->mask, tk_column_by_number(former, column->number)->mask))
			columns = foreach_delete_current(columns, lc);
	}
	return columns;
}

void
tk_prefer_stricter_rules(const TkDefinition *d, const List *relids, const List *former_rules)
{
	ListCell   *each;
	ListCell   *lc;

	foreach(each, tk_rules_of(d) != NIL ? tk_filter_tables(d, relids, needs_guard) : NIL)
	{
		TkMaskSources chosen = tk_load_lasting_sources(d, lfirst_oid(each));
		List	   *relatives;

		if (!has_truncate(list_copy_tail(chosen.masks, chosen.own_masks)))
			continue;
		relatives = list_delete_oid(tk_tables_above_and_below(list_make1_oid(chosen.relid)), chosen.relid);
		chosen.masks = list_truncate(list_copy(chosen.masks), chosen.own_masks);
		foreach(lc, tk_oids_in_set(relatives, tk_tables_with_masks(d->pipeline_id)))
			chosen.masks = list_concat_copy(chosen.masks, load_chosen_masks(d, lfirst_oid(lc)));
		guard_columns(&chosen, list_newly_ruled_columns(chosen, former_rules));
	}
}
