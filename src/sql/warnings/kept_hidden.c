/*
 * kept_hidden.c
 *	  The warning kept_hidden: DDL has turned the mask of a rule into a mask of the table.
 *
 * A table has one such warning for all its columns.  The masks are ordinary ones (sql/ddl/ruled_names.c), so only the
 * stored hint tells them from those that a user has set.
 */
#include "postgres.h"

#include "catalog/pg_inherits.h"
#include "utils/builtins.h"

#include "server/catalog/proposals.h"
#include "server/catalog/warnings.h"
#include "server/options/option_values.h"
#include "server/table/column_masks.h"
#include "server/table/table_key.h"
#include "sql/tables/masked.h"
#include "sql/warnings/kept_hidden.h"

#define KEPT_HIDDEN TK_WARNING_BIT(TK_WARNING_KEPT_HIDDEN)

bool
tk_is_kept_hidden(const TkDefinition *d, Oid relid, const char *column)
{
	ListCell   *lc;

	foreach(lc, tk_list_warnings(d, "member", relid, KEPT_HIDDEN))
	{
		const char *columns = strstr(tk_get_text(lfirst(lc), "hint"), ", ARRAY[");

		if (columns != NULL && strstr(columns, quote_literal_cstr(column)) != NULL)
			return true;
	}
	return false;
}

/* A name counts even if no column has it now, because it would hide the next one. */
List *
tk_list_kept_names(const TkDefinition *d, Oid relid, const List *added)
{
	List	   *names = NIL;
	ListCell   *lc;

	foreach(lc, tk_list_option_names(tk_load_mask_option(d, relid)))
	{
		if (tk_has_column(added, lfirst(lc)) || tk_is_kept_hidden(d, relid, lfirst(lc)))
			names = lappend(names, lfirst(lc));
	}
	return names;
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

void
tk_warn_of_kept_hidden(const TkDefinition *d, Oid relid, const List *added)
{
	TkWarning	warning = {.kind = TK_WARNING_KEPT_HIDDEN,.table = relid,.has_whole_hint = true};
	List	   *names = tk_list_kept_names(d, relid, added);

	if (names == NIL)
	{
		tk_withdraw_warnings(d, relid, KEPT_HIDDEN, NIL);
		return;
	}
	warning.reason = psprintf("table %s keeps the mask that a rule gave column \"%s\"%s under a former name",
							  tk_qualified_name(relid), (char *) linitial(names),
							  list_length(names) > 1 ? psprintf(" and %d more", list_length(names) - 1) : "");
	warning.hint = psprintf("Dismiss this warning if the values are to stay hidden. To reveal them, %s.",
							tk_propose_unmasking(d, relid, names));
	if (added != NIL)
		tk_warn(d, &warning);
	else
		(void) tk_store_warning(d, &warning);
}

/* A migration that is rolled back leaves no mask, unless descendants may need it. */
void
tk_rename_kept_hidden(const TkDefinition *d, Oid relid, const char *from, const char *to)
{
	if (!tk_is_kept_hidden(d, relid, from))
		return;
	if (find_covering_rule(d, relid, to) != NULL && !has_subclass(relid))
	{
		Jsonb	   *masks = tk_remove_option(tk_remove_option(tk_load_mask_option(d, relid), from), to);

		tk_follow_with_options(d, relid, tk_make_mask_option(masks));
	}
	tk_warn_of_kept_hidden(d, relid, list_make1(pstrdup(to)));
}

void
tk_tighten_kept_masks(const TkDefinition *before, const TkDefinition *d)
{
	ListCell   *table;
	ListCell   *lc;

	foreach(table, tk_find_warned_tables(d, KEPT_HIDDEN))
	{
		foreach(lc, tk_list_kept_names(d, lfirst_oid(table), NIL))
		{
			const TkColumnRule *rule = find_covering_rule(d, lfirst_oid(table), lfirst(lc));
			const TkColumnRule *former = tk_find_hiding_rule(before, lfirst_oid(table), lfirst(lc));

			if (rule != NULL && (former == NULL || !tk_masks_alike(former->mask, rule->mask)))
				tk_add_masks(d, lfirst_oid(table), tk_no_options(),
							 tk_set_option(tk_no_options(), lfirst(lc), rule->given_mask));
		}
	}
}

Jsonb *
tk_spare_kept_masks(const TkDefinition *d, Oid relid, Jsonb *change)
{
	Jsonb	   *masks;
	ListCell   *lc;

	if (tk_find_option(change, "mask") == NULL)
		return change;
	masks = tk_get_option(change, "mask");
	foreach(lc, tk_list_kept_names(d, relid, NIL))
		masks = tk_merge_options(tk_pick_option(tk_load_mask_option(d, relid), lfirst(lc), lfirst(lc)), masks);
	return tk_set_option(change, "mask", masks);
}
