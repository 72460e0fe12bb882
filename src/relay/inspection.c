/*
 * inspection.c
 *	  Asks the source what a takeover must know: its name, its position, and the connector's slot and publication.
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/builtins.h"

#include "relay/connection.h"
#include "relay/definition.h"

PG_FUNCTION_INFO_V1(tk_relay_inspect_source);

/* "operations" has the bits TK_OP_*.  Version 14 has neither row filters nor column lists. */
#define INSPECT \
	"SELECT jsonb_build_object('database', current_database(), 'wal_end', " TK_WAL_END ") " \
	"|| coalesce((SELECT jsonb_build_object('plugin', plugin, 'active', active, 'confirmed', confirmed_flush_lsn) " \
	"FROM pg_replication_slots WHERE slot_name = $1 AND database = current_database()), '{}') " \
	"|| coalesce((SELECT jsonb_build_object('some_tables', nullif(NOT puballtables, false), " \
	"'via_root', pubviaroot, " \
	"'operations', pubinsert::int + 2 * pubupdate::int + 4 * pubdelete::int + 8 * pubtruncate::int, 'tables', (" \
	"SELECT coalesce(jsonb_object_agg(nspname || '.' || relname, jsonb_build_object('schema', nspname, " \
	"'name', relname, 'narrowed', jsonb_strip_nulls(to_jsonb(r)) ?| '{prqual, prattrs}')), '{}') " \
	"FROM pg_get_publication_tables(pubname) t JOIN pg_class c ON c.oid = t.relid " \
	"JOIN pg_namespace n ON n.oid = relnamespace " \
	"LEFT JOIN pg_publication_rel r ON prpubid = p.oid AND prrelid = c.oid)) " \
	"FROM pg_publication p WHERE pubname = $2), '{}')"

/* SQL: kafka.relay_inspect_source(slot text, publication text) returns jsonb.  What doesn't exist is left out. */
Datum
tk_relay_inspect_source(PG_FUNCTION_ARGS)
{
	const TkRelay *relay = tk_load_relay();
	TkSource   *source;
	TkTextRows	found;

	if (relay == NULL || relay->conninfo == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this database has no relay with a subscription")));
	source = tk_connect_source(relay->conninfo, relay->login, false, NULL);
	found = tk_source_query(source, INSPECT, TK_ARGS(text_to_cstring(PG_GETARG_TEXT_PP(0)),
													 text_to_cstring(PG_GETARG_TEXT_PP(1))));
	tk_close_source(source);
	if (tk_text_at(found, 0, 0) == NULL)
		elog(ERROR, "the source has not described itself");
	return DirectFunctionCall1(jsonb_in, CStringGetDatum(tk_text_at(found, 0, 0)));
}
