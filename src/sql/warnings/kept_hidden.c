/*
 * kept_hidden.c
 *	  Kept masks: DDL has turned the mask of a rule into a mask of the table.  The warning kept_hidden reports them.
 *
 * Decoding takes a kept mask for an ordinary one (sql/ddl/ruled_names.c).  The column kafka.pipeline_table.kept_hidden
 * tells it from those that a user has set, also after a dismissal of the warning or a restore.
 *
 * A table has one warning for all its columns.  A user who dismisses the warning wants these columns to stay hidden, so
 * the hint of a later warning must not reveal them.
 */
#include "postgres.h"

#include "catalog/pg_inherits.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "server/catalog/members.h"
#include "server/catalog/proposals.h"
#include "server/catalog/warnings.h"
#include "server/options/dated_options.h"
#include "server/options/option_values.h"
#include "server/table/column_masks.h"
#include "server/table/table_key.h"
#include "sql/tables/masked.h"
#include "sql/warnings/kept_hidden.h"

#define KEPT_HIDDEN TK_WARNING_BIT(TK_WARNING_KEPT_HIDDEN)

static Jsonb *
set_name(Jsonb *kept, const char *name, bool is_warned)
{
	JsonbValue	value = {.type = jbvBool,.val.boolean = is_warned};

	return tk_set_option(kept, name, JsonbValueToJsonb(&value));
}

static bool
is_warned(Jsonb *kept, const char *name)
{
	const JsonbValue *value = tk_find_option(kept, name);

	return value != NULL && value->type == jbvBool && value->val.boolean;
}

static bool
are_equal(Jsonb *a, Jsonb *b)
{
	return compareJsonbContainers(&a->root, &b->root) == 0;
}

/* row: that of kafka.pipeline_table, or NULL */
static Jsonb *
get_stored_names(const TkRow *row)
{
	if (row == NULL || tk_is_null(row, "kept_hidden"))
		return tk_no_options();
	return DatumGetJsonbP(tk_get_value(row, "kept_hidden"));
}

static void
store_names(const TkDefinition *d, Oid relid, Jsonb *kept)
{
	TkCell		cell = {"kept_hidden", JsonbPGetDatum(kept), JB_ROOT_COUNT(kept) == 0};
	const TkRow *row;

	if (are_equal(kept, get_stored_names(tk_find_table_row(d->pipeline_id, relid))))
		return;
	row = tk_lock_table_row(d->pipeline_id, relid);
	if (row != NULL)
		(void) tk_update_row(row, TK_CELLS(cell));
}

/* A name counts even if no column has it now, because it would hide the next one. */
Jsonb *
tk_load_kept_names(const TkDefinition *d, Oid relid)
{
	Jsonb	   *kept = get_stored_names(tk_find_table_row(d->pipeline_id, relid));
	Jsonb	   *masks;
	bool		has_warning;
	ListCell   *lc;

	if (JB_ROOT_COUNT(kept) == 0)
		return kept;
	masks = tk_load_mask_option(d, relid);
	has_warning = tk_has_caused_warning(d, relid, KEPT_HIDDEN);
	foreach(lc, tk_list_option_names(kept))
	{
		if (!tk_has_option(masks, lfirst(lc)))
			kept = tk_remove_option(kept, lfirst(lc));
		else if (!has_warning)
			kept = set_name(kept, lfirst(lc), false);
	}
	return kept;
}

Jsonb *
tk_load_kept_masks(const TkDefinition *d, Oid relid)
{
	Jsonb	   *kept = tk_load_kept_names(d, relid);
	Jsonb	   *masks = tk_load_mask_option(d, relid);
	ListCell   *lc;

	foreach(lc, tk_list_option_names(masks))
	{
		if (!tk_has_option(kept, lfirst(lc)))
			masks = tk_remove_option(masks, lfirst(lc));
	}
	return masks;
}

/* Stores those names that the table's option mask has, and makes the warning match.  reports: tell the client too. */
static void
store_and_warn(const TkDefinition *d, Oid relid, Jsonb *kept, bool reports)
{
	TkWarning	warning = {.kind = TK_WARNING_KEPT_HIDDEN,.table = relid,.has_whole_hint = true};
	Jsonb	   *masks = tk_load_mask_option(d, relid);
	List	   *names = NIL;
	ListCell   *lc;

	foreach(lc, tk_list_option_names(kept))
	{
		if (!tk_has_option(masks, lfirst(lc)))
			kept = tk_remove_option(kept, lfirst(lc));
		else if (is_warned(kept, lfirst(lc)))
			names = lappend(names, lfirst(lc));
	}
	store_names(d, relid, kept);
	if (names == NIL)
	{
		tk_withdraw_warnings(d, relid, KEPT_HIDDEN, NIL);
		return;
	}
	warning.reason = psprintf("table %s keeps the mask that a rule gave column \"%s\"%s under a former name%s",
							  tk_qualified_name(relid), (char *) linitial(names),
							  list_length(names) > 1 ? psprintf(" and %d more", list_length(names) - 1) : "",
							  has_superclass(relid) && !get_rel_relispartition(relid) ?
							  ", and that mask holds for its parents too" : "");
	warning.hint = psprintf("Dismiss this warning if the values are to stay hidden. To reveal them, %s.",
							tk_propose_unmasking(d, relid, names));
	if (reports)
		tk_warn(d, &warning);
	else
		(void) tk_store_warning(d, &warning);
}

void
tk_mark_kept_masks(const TkDefinition *d, Oid relid, const List *names, bool warns)
{
	Jsonb	   *kept = tk_load_kept_names(d, relid);
	const ListCell *lc;

	foreach(lc, names)
		kept = set_name(kept, lfirst(lc), warns);
	store_and_warn(d, relid, kept, warns);
}

/* If the table lacks such a column, a swap omits all its new columns in that one's place (auto_join/inherited.c). */
void
tk_inherit_kept_masks(const TkDefinition *d, Oid relid, Jsonb *masks, Jsonb *kept, const List *former_columns)
{
	Jsonb	   *own = tk_load_mask_option(d, relid);
	Jsonb	   *lacking = tk_no_options();
	bool		lacks_column = false;
	const ListCell *lc;

	if (JB_ROOT_COUNT(kept) == 0)
		return;
	foreach(lc, tk_list_option_names(kept))
	{
		if (!tk_has_option(own, lfirst(lc)) && get_attnum(relid, lfirst(lc)) > 0)
			lacking = tk_merge_options(lacking, tk_pick_option(masks, lfirst(lc), lfirst(lc)));
	}
	if (JB_ROOT_COUNT(lacking) > 0)
	{
		tk_add_masks(d, relid, lacking, tk_no_options());
		tk_masks_change(relid);
	}
	foreach(lc, former_columns)
		lacks_column |= tk_has_option(kept, lfirst(lc)) && get_attnum(relid, lfirst(lc)) <= 0;
	foreach(lc, tk_list_columns(relid))
	{
		const char *name = ((const TkColumnMask *) lfirst(lc))->name;

		if (lacks_column && !tk_has_column(former_columns, name))
			kept = set_name(kept, name, true);
	}
	store_and_warn(d, relid, tk_merge_options(tk_load_kept_names(d, relid), kept), true);
}

void
tk_copy_masks(const TkDefinition *d, Oid relid, Jsonb *others, Jsonb *new, const List *from)
{
	Jsonb	   *before = tk_load_mask_option(d, relid);
	Jsonb	   *after;
	Jsonb	   *copied = tk_no_options();
	const ListCell *lc;

	tk_add_masks(d, relid, others, new);
	after = tk_load_mask_option(d, relid);
	foreach(lc, from)
		copied = tk_merge_options(copied, tk_load_kept_names(d, lfirst_oid(lc)));
	foreach(lc, tk_list_option_names(copied))
	{
		if (are_equal(tk_get_option(before, lfirst(lc)), tk_get_option(after, lfirst(lc))))
			copied = tk_remove_option(copied, lfirst(lc));
	}
	if (JB_ROOT_COUNT(copied) > 0)
	{
		Privileged	saved;

		tk_begin_section(&saved);
		store_and_warn(d, relid, tk_merge_options(tk_load_kept_names(d, relid), copied), true);
		tk_end_section(&saved);
	}
}

void
tk_renew_kept_warning(const TkDefinition *d, Oid relid, Oid parent)
{
	List	   *names = tk_list_option_names(tk_load_kept_names(d, relid));
	ListCell   *lc;

	foreach(lc, names)
	{
		if (get_attnum(parent, lfirst(lc)) <= 0)
			names = foreach_delete_current(names, lc);
	}
	if (names != NIL)
		tk_mark_kept_masks(d, relid, names, true);
}

/* The root gets the mask that is in force, because its own would come before the stricter one of another partition. */
void
tk_move_kept_masks(const TkDefinition *d, Oid relid, Oid root)
{
	List	   *kept = tk_list_option_names(tk_load_kept_names(d, relid));
	const List *columns = kept != NIL ? tk_find_column_masks(d, root, tk_load_table_entry(d, root)) : NIL;
	Jsonb	   *moved = tk_no_options();
	Jsonb	   *left = tk_load_mask_option(d, relid);
	ListCell   *lc;

	if (kept == NIL)
		return;
	foreach(lc, kept)
	{
		const TkColumnMask *column = tk_column_by_name(columns, lfirst(lc));

		/* A child may have more columns than its parent. */
		if (column->number == 0 && get_attnum(relid, lfirst(lc)) > 0)
			continue;
		if (column->mask != NULL && !tk_has_option(tk_load_mask_option(d, root), lfirst(lc)))
			moved = tk_set_option(moved, lfirst(lc), tk_format_mask(column->mask));
		left = tk_remove_option(left, lfirst(lc));
	}
	if (JB_ROOT_COUNT(moved) > 0)
	{
		tk_add_masks(d, root, moved, tk_no_options());
		tk_mark_kept_masks(d, root, tk_list_option_names(moved), true);
	}
	tk_follow_with_options(d, relid, tk_make_mask_option(left));
	tk_tend_kept_masks(d, relid);
}

void
tk_tend_kept_masks(const TkDefinition *d, Oid relid)
{
	store_and_warn(d, relid, tk_load_kept_names(d, relid), false);
}

/* Returns the rule for a masked column if that rule hides at least as much as the mask.  Otherwise NULL. */
static const TkColumnRule *
find_covering_rule(const TkDefinition *d, Oid relid, const char *name)
{
	const TkColumnRule *rule = tk_find_hiding_rule(d, relid, name);
	const TkTableEntry *entry = tk_load_table_entry(d, relid);

	if (rule == NULL || entry == NULL || tk_shows_more(tk_find_mask(entry->masks, tk_to_utf8(name)), rule->mask))
		return NULL;
	return rule;
}

/* A migration that is rolled back leaves no mask, unless descendants may need it. */
void
tk_rename_kept_hidden(const TkDefinition *d, Oid relid, const char *from, const char *to)
{
	Jsonb	   *kept = tk_load_kept_names(d, relid);

	if (!tk_has_option(kept, from))
		return;
	if (find_covering_rule(d, relid, to) != NULL && !has_subclass(relid))
	{
		Jsonb	   *masks = tk_remove_option(tk_remove_option(tk_load_mask_option(d, relid), from), to);

		tk_follow_with_options(d, relid, tk_make_mask_option(masks));
	}
	tk_mark_kept_masks(d, relid, list_make1(pstrdup(to)), is_warned(kept, from));
}

void
tk_tighten_kept_masks(const TkDefinition *before, const TkDefinition *d)
{
	ListCell   *table;
	ListCell   *lc;

	foreach(table, tk_tables_with_masks(d->pipeline_id))
	{
		foreach(lc, tk_list_option_names(tk_load_kept_names(d, lfirst_oid(table))))
		{
			const TkColumnRule *rule = find_covering_rule(d, lfirst_oid(table), lfirst(lc));
			const TkColumnRule *former = tk_find_hiding_rule(before, lfirst_oid(table), lfirst(lc));

			if (rule != NULL && (former == NULL || !tk_masks_alike(former->mask, rule->mask)))
				tk_add_masks(d, lfirst_oid(table), tk_no_options(),
							 tk_set_option(tk_no_options(), lfirst(lc), tk_format_mask(rule->mask)));
		}
	}
}

/* Hints repeat all masks of a table, so the same mask remains a kept one. */
void
tk_note_chosen_masks(const TkDefinition *d, Oid relid, Jsonb *options)
{
	Jsonb	   *kept = tk_load_kept_names(d, relid);
	Jsonb	   *before = tk_load_mask_option(d, relid);
	Jsonb	   *chosen = tk_get_option(options, "mask");
	ListCell   *lc;

	foreach(lc, tk_list_option_names(kept))
	{
		if (tk_has_option(chosen, lfirst(lc)) &&
			!are_equal(tk_get_option(before, lfirst(lc)), tk_get_option(chosen, lfirst(lc))))
			kept = tk_remove_option(kept, lfirst(lc));
	}
	store_names(d, relid, kept);
}

Jsonb *
tk_spare_kept_masks(const TkDefinition *d, Oid relid, Jsonb *change)
{
	Jsonb	   *kept;

	if (tk_find_option(change, "mask") == NULL)
		return change;
	tk_note_chosen_masks(d, relid, change);
	kept = tk_load_kept_masks(d, relid);
	if (JB_ROOT_COUNT(kept) == 0)
		return change;
	return tk_set_option(change, "mask", tk_merge_options(kept, tk_get_option(change, "mask")));
}
