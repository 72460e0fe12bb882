/*
 * handover.c
 *	  What pipelines know of the replacement of a relay: see handover.h.
 */
#include "postgres.h"

#include "catalog/pg_type.h"

#include "server/catalog/handover.h"
#include "server/catalog/members.h"
#include "server/catalog/relay_copies.h"
#include "server/catalog/rows.h"
#include "server/catalog/statement.h"

TkNotesState (*tk_relay_notes_hook) (int64 since_us) = NULL;

bool
tk_is_replaceable(void)
{
	return OidIsValid(tk_own_table("relay_heir")) && tk_has_relay();
}

bool
tk_confirms_kafka(void)
{
	const TkRow *relay = OidIsValid(tk_own_table("relay_heir")) ? tk_find_row("relay", NULL) : NULL;

	return relay != NULL && strcmp(tk_get_text(relay, "confirm"), "kafka") == 0;
}

bool
tk_begin_heir(int32 pipeline_id)
{
	static TkStatement begin = {
		"SELECT FROM kafka.relay WHERE CASE WHEN adoption IS NOT NULL THEN kafka.relay_begin_heir($1) END",
		1, {INT4OID}, NULL
	};
	Datum		id = Int32GetDatum(pipeline_id);

	return tk_is_replaceable() && tk_execute(&begin, &id, NULL, false) > 0;
}
