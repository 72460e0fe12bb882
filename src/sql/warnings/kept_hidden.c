/*
 * kept_hidden.c
 *	  The warning kept_hidden: DDL has turned the mask of a rule into a mask of the table.
 *
 * A table has one such warning for all its columns.  The masks are ordinary ones (sql/ddl/ruled_names.c), so only the
 * stored hint tells them from those that a user has set.
 */
#include "postgres.h"

#include "utils/builtins.h"

#include "server/catalog/proposals.h"
#include "server/catalog/warnings.h"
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

void
tk_warn_of_kept_hidden(const TkDefinition *d, Oid relid, const List *added)
{
	TkWarning	warning = {.kind = TK_WARNING_KEPT_HIDDEN,.table = relid,.has_whole_hint = true};
	List	   *names = NIL;
	TkMaskSources sources;
	ListCell   *lc;

	if (added == NIL && !tk_has_caused_warning(d, relid, KEPT_HIDDEN))
		return;
	sources = tk_load_mask_sources(d, relid, tk_load_table_entry(d, relid));
	sources.listing = NULL;
	foreach(lc, tk_decide_masks(&sources, tk_list_columns(relid)))
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

		if (column->origin == TK_BY_MASK &&
			(tk_has_column(added, column->name) || tk_is_kept_hidden(d, relid, column->name)) &&
			tk_shows_more(column->mask, tk_find_rule_mask(d, relid, column->name)))
			names = lappend(names, column->name);
	}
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
