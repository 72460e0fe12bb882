/*
 * name_warnings.c
 *	  The warnings hidden_name and kept_hidden, which name the columns that only the pipeline's memory hides.
 *
 * A table has one warning of each kind for all its columns.  A user who dismisses the warning wants these columns to
 * stay hidden, so the hint of a later warning must not reveal them.  Two events of each column tell that
 * (column_events.h).
 */
#include "postgres.h"

#include "masks/column_events.h"
#include "masks/name_warnings.h"
#include "options/option_values.h"
#include "tables/column_masks.h"
#include "tables/table_key.h"
#include "warnings/proposals.h"
#include "warnings/warnings.h"

typedef struct NameWarning
{
	TkWarningKind kind;
	const char *seen;			/* the event of a column of which the user was told, ... */
	const char *warned;			/* ... and of one that the last warning has named */
} NameWarning;

static const NameWarning of_names = {TK_WARNING_HIDDEN_NAME, "hidden_by_name", "warned_of_name"};
static const NameWarning of_kept = {TK_WARNING_KEPT_HIDDEN, "kept", "warned_of_kept"};

/* Makes the stored events of a table these columns (TkColumnMask). */
static void
replace_events(const TkDefinition *d, Oid relid, const char *event, const List *columns)
{
	const ListCell *lc;

	(void) tk_take_column_events(d, relid, event);
	foreach(lc, columns)
		tk_store_column_event(d, relid, event, ((const TkColumnMask *) lfirst(lc))->name);
}

/* Returns the reason of the warning.  A guess may be wrong, so each guessed column is named. */
static char *
explain_warning(Oid relid, TkWarningKind kind, const List *columns)
{
	StringInfo	guessed = makeStringInfo();
	const char *table = tk_qualified_name(relid);
	const char *first = NULL;
	int			n = 0;
	char	   *reason;
	const ListCell *lc;

	foreach(lc, columns)
	{
		const TkColumnMask *column = (const TkColumnMask *) lfirst(lc);

		if (column->is_guess)
			appendStringInfo(guessed, "%s\"%s\"", guessed->len > 0 ? ", " : "", column->name);
		else if (n++ == 0)
			first = column->name;
	}
	if (first == NULL)
		return psprintf("table %s is sent without the columns that look like secrets: %s", table, guessed->data);
	first = n > 1 ? psprintf("\"%s\" and %d more", first, n - 1) : psprintf("\"%s\"", first);
	if (kind == TK_WARNING_KEPT_HIDDEN)
		return psprintf("table %s keeps the mask that column %s had before", table, first);
	reason = psprintf("table %s is sent with a mask for column %s, because the pipeline has hidden %s before", table,
					  first, n > 1 ? "these names" : "that name");
	return guessed->len > 0 ? psprintf("%s, and without the columns that look like secrets: %s", reason, guessed->data) :
		reason;
}

static bool
update_warning(const TkDefinition *d, Oid relid, const NameWarning *of, const List *columns)
{
	TkWarning	warning = {.kind = of->kind,.table = relid,.has_whole_hint = true};
	const List *seen = tk_list_column_events(d, relid, of->seen);
	const List *warned = seen != NIL && tk_has_caused_warning(d, relid, TK_WARNING_BIT(of->kind)) ?
	tk_list_column_events(d, relid, of->warned) : NIL;
	List	   *named = NIL;
	List	   *names = NIL;
	bool		is_news = false;
	const ListCell *lc;

	foreach(lc, columns)
	{
		char	   *name = ((const TkColumnMask *) lfirst(lc))->name;

		is_news |= !tk_has_column(seen, name);
		if (tk_has_column(seen, name) && !tk_has_column(warned, name))
			continue;
		named = lappend(named, lfirst(lc));
		names = lappend(names, name);
	}
	if (!is_news && list_length(columns) == list_length(seen))
		return false;
	replace_events(d, relid, of->seen, columns);
	replace_events(d, relid, of->warned, named);
	if (named == NIL)
	{
		tk_withdraw_warnings(d, relid, TK_WARNING_BIT(of->kind), NIL);
		return false;
	}
	warning.reason = explain_warning(relid, of->kind, named);
	warning.hint = psprintf("Dismiss this warning if the values are to stay hidden. To reveal them, %s.",
							tk_propose_unmasking(d, relid, names));
	if (is_news)
		tk_warn(d, &warning);
	else
		(void) tk_store_warning(d, &warning);
	return is_news;
}

bool
tk_warn_of_hidden_names(const TkDefinition *d, Oid relid, const List *columns)
{
	return update_warning(d, relid, &of_names, columns);
}

bool
tk_warn_of_kept_masks(const TkDefinition *d, Oid relid, const List *columns)
{
	return update_warning(d, relid, &of_kept, columns);
}

void
tk_spare_kept_warning(const TkDefinition *d, Oid relid, const char *column)
{
	tk_store_column_event(d, relid, of_kept.seen, column);
}

bool
tk_has_kept_warning(const TkDefinition *d, Oid relid)
{
	return tk_has_caused_warning(d, relid, TK_WARNING_BIT(of_kept.kind));
}

Jsonb *
tk_describe_kept_warning(const TkDefinition *d, Oid relid)
{
	const List *seen = tk_list_column_events(d, relid, of_kept.seen);
	const List *warned = seen != NIL && tk_has_kept_warning(d, relid) ?
	tk_list_column_events(d, relid, of_kept.warned) : NIL;
	Jsonb	   *described = tk_no_options();
	const ListCell *lc;

	foreach(lc, seen)
	{
		JsonbValue	is_named = {.type = jbvBool,.val.boolean = tk_has_column(warned, lfirst(lc))};

		described = tk_set_option(described, lfirst(lc), JsonbValueToJsonb(&is_named));
	}
	return described;
}

void
tk_inherit_kept_warning(const TkDefinition *d, Oid relid, Jsonb *described)
{
	ListCell   *lc;

	foreach(lc, tk_list_option_names(described))
	{
		if (!tk_find_option(described, lfirst(lc))->val.boolean)
			tk_spare_kept_warning(d, relid, lfirst(lc));
	}
}
