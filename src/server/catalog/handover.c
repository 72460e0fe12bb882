/*
 * handover.c
 *	  What pipelines know of the replacement of a relay: see handover.h.
 */
#include "postgres.h"

#include "catalog/pg_type.h"

#include "server/catalog/handover.h"
#include "server/catalog/members.h"
#include "server/catalog/rows.h"
#include "server/catalog/statement.h"

TkNotesState (*tk_relay_notes_hook) (int64 since_us) = NULL;

static const TkRow *
find_relay(void)
{
	return OidIsValid(tk_own_table("relay_heir")) ? tk_find_row("relay", NULL) : NULL;
}

bool
tk_is_replaceable(void)
{
	return find_relay() != NULL;
}

bool
tk_confirms_kafka(void)
{
	const TkRow *relay = find_relay();

	return relay != NULL && strcmp(tk_get_text(relay, "confirm"), "kafka") == 0;
}

bool
tk_is_adopting(void)
{
	const TkRow *relay = find_relay();

	return relay != NULL && !tk_is_null(relay, "adoption");
}

bool
tk_is_inheriting(int32 pipeline_id)
{
	const TkRow *heir = tk_is_adopting() ? tk_find_row("relay_heir", TK_CELLS(TK_OF_PIPELINE(pipeline_id))) : NULL;

	return heir != NULL && tk_is_null(heir, "sent_lsn");
}

bool
tk_begin_heir(int32 pipeline_id)
{
	static TkStatement begin = {"SELECT WHERE kafka.relay_begin_heir($1)", 1, {INT4OID}, NULL};
	Datum		id = Int32GetDatum(pipeline_id);

	return tk_is_adopting() && tk_execute(&begin, &id, NULL, false) > 0;
}
