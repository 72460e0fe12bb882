/*
 * unpublished.c
 *	  Warns of the changes that the source may have made while a table was not in the right publication.
 *
 * A comparison can't tell: if the first of two UPDATEs was not published, the second one makes the copy equal again.
 *
 * A table that leaves the publications for good loses its copy, which pipelines must not take for a DROP at the source.
 */
#include "postgres.h"

#include "fmgr.h"

#include "own_catalog/relatives.h"
#include "own_catalog/statement.h"
#include "pipelines/gate.h"
#include "publishing/sent_table.h"
#include "publishing/vacated.h"
#include "tables/sending.h"
#include "warnings/kept_keys.h"
#include "warnings/warnings.h"

PG_FUNCTION_INFO_V1(tk_relay_warn_unpublished);
PG_FUNCTION_INFO_V1(tk_relay_keep_keys);

/*
 * SQL: kafka.relay_warn_unpublished(copy regclass) returns void
 *
 * An outbox needs only inserts.  If those were not published, the copy's doubt gives its warning.
 */
Datum
tk_relay_warn_unpublished(PG_FUNCTION_ARGS)
{
	Oid			relid = PG_GETARG_OID(0);
	Privileged	saved;
	ListCell   *lc;

	tk_begin_section(&saved);
	foreach(lc, tk_find_sent_by_any(tk_tables_above(list_make1_oid(relid))))
	{
		const TkSentTable *table = lfirst(lc);
		TkWarning	warning = {.kind = TK_WARNING_SKIPPED,.table = table->relid,.loses_no_rows = true};

		warning.reason = psprintf("the topic of table %s may lack changes, because the source has published %s late",
								  tk_qualified_name(table->relid), tk_qualified_name(relid));
		if (!table->entry->outbox && tk_sends_rows_of(table, relid))
			tk_warn(table->d, &warning);
	}
	tk_end_section(&saved);
	PG_RETURN_VOID();
}

/*
 * SQL: kafka.relay_keep_keys(copy regclass) returns void
 *
 * The copy is about to be dropped, although the source may still have the table.  Another table may have taken one of
 * its names, or may take one later.
 */
Datum
tk_relay_keep_keys(PG_FUNCTION_ARGS)
{
	Oid			relid = PG_GETARG_OID(0);
	Privileged	saved;
	const ListCell *lc;

	tk_begin_section(&saved);
	foreach(lc, tk_definitions_at_home())
	{
		tk_make_predecessor_archive(lfirst(lc), relid);
		tk_keep_keys_of_vacated(lfirst(lc), list_make1_oid(relid), TK_LOSS_TABLE);
		if (tk_publishes_table(lfirst(lc), relid))
			tk_keep_keys(lfirst(lc), relid, TK_LOSS_TABLE);
	}
	tk_end_section(&saved);
	PG_RETURN_VOID();
}
