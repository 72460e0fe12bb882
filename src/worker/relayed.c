/*
 * relayed.c
 *	  What a relay's pipeline does so that a new relay can continue it, and how it continues a lost one.
 *
 * "A lost relay" in ../relay/README has the argument.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/pg_lsn.h"
#include "utils/timestamp.h"

#include "protocol/closing.h"
#include "protocol/outside.h"
#include "server/catalog/catalog.h"
#include "server/catalog/handover.h"
#include "server/catalog/rows.h"
#include "worker/relayed.h"
#include "worker/trouble.h"

/* This is less than the time between two heartbeats. */
#define IDLE_COMMIT_US INT64CONST(1500000)

/* After this time a pipeline sends its backlog although the source doesn't answer. */
#define NOTES_PATIENCE_MS 10000
#define POLL_MS 20

/* The watermarks of an idle pipeline have later positions than its progress record. */
#define SHIFT_MARGIN (UINT64CONST(1) << 32)

#define FIND_ORIGIN \
	"SELECT roident, remote_lsn, local_lsn FROM kafka.relay r JOIN pg_subscription s " \
	"ON subname = 'kafka_relay_' || r.name JOIN pg_database d ON d.oid = subdbid AND datname = current_database() " \
	"JOIN pg_replication_origin ON roname = 'pg_' || s.oid LEFT JOIN pg_replication_origin_status ON local_id = roident"

/* Returns NULL if the result has no row. */
static const TkRow *
fetch_row(TkStatement *statement, Datum *values)
{
	return tk_execute(statement, values, NULL, false) > 0 ?
		tk_make_row(SPI_tuptable->vals[0], SPI_tuptable->tupdesc) : NULL;
}

static void
pause_briefly(long ms)
{
	if (tk_stop_wanted())
		tk_stop_waiting("waiting for its relay", 0);
	tk_sleep_briefly(ms);
	tk_check_interrupts();
	tk_follow_reload();
}

/* An heir takes any progress record for its own, so it must be sure that its relay has not been replaced in turn. */
void
tk_await_notes(void)
{
	const TkRelayed *relayed = tk_pipeline->relayed;
	int64		since_us = tk_now_us();
	int64		give_up = tk_deadline_in(NOTES_PATIENCE_MS);
	TkNotesState state;

	if (relayed == NULL)
		return;
	while ((state = tk_relay_notes_hook(since_us)) <= TK_NOTES_PENDING &&
		   (relayed->inherits || ((relayed->confirms || state == TK_NOTES_UNKNOWN) && tk_ms_until(give_up) > 0)))
		pause_briefly(POLL_MS);
	if (state == TK_NOTES_OF_SUCCESSOR)
		tk_stop_sticky(TK_STATE_FENCED, "Shut this server down, because the other relay continues the pipeline.",
					   "another relay has adopted the slot at the source");
}

/* Each change of the pipeline's options restarts the worker, which then looks again. */
pg_noreturn static void
finish_inheritance(void)
{
	static TkStatement check = {
		"SELECT c.* FROM kafka.pipeline p, kafka.relay_check_heir(p, $2) c WHERE pipeline_id = $1 "
		"FOR NO KEY UPDATE OF p", 2, {INT4OID, LSNOID}, NULL
	};
	static TkStatement finish = {"SELECT kafka.relay_finish_heir($1, $2, $3)", 3, {INT4OID, LSNOID, INT8OID}, NULL};
	Datum		values[] = {
		Int32GetDatum(tk_pipeline->definition->pipeline_id), LSNGetDatum(tk_pipeline->relayed->source_lsn),
		Int64GetDatum((int64) (tk_pipeline->relayed->highest_lsn + SHIFT_MARGIN))
	};
	const TkRow *row;

	tk_catalog_begin();
	if ((row = fetch_row(&check, values)) != NULL && !tk_is_null(row, "reason"))
	{
		tk_show_wait(tk_to_utf8(tk_get_text(row, "reason")), tk_get_text(row, "hint"));
		(void) tk_catalog_commit();
		tk_show_running();
		for (;;)
			pause_briefly(1000);
	}
	(void) tk_execute(&finish, values, NULL, false);
	(void) tk_catalog_commit();
	tk_restart("it continues the pipeline of the lost relay");
}

/* If the relay has committed since the pipeline's position, decoding finds the source's position in that commit. */
void
tk_begin_relayed(void)
{
	static TkStatement find = {FIND_ORIGIN, 0, {0}, NULL};
	TkRelayed  *relayed = tk_pipeline->relayed;
	const TkRow *row;

	if (relayed == NULL)
		return;
	if (relayed->inherits)
		finish_inheritance();
	tk_catalog_begin();
	if ((row = fetch_row(&find, NULL)) != NULL)
	{
		XLogRecPtr	applied = tk_is_null(row, "local_lsn") ? 0 : DatumGetLSN(tk_get_value(row, "local_lsn"));

		relayed->origin = DatumGetObjectId(tk_get_value(row, "roident"));
		if (relayed->source_lsn == 0 && applied != 0 && applied <= tk_slot_position())
			relayed->source_lsn = DatumGetLSN(tk_get_value(row, "remote_lsn"));
	}
	(void) tk_catalog_commit();
	tk_await_notes();
}

/* Such a checkpoint has only its progress record. */
void
tk_commit_idle_position(void)
{
	const TkRelayed *relayed = tk_pipeline->relayed;

	if (relayed == NULL || !relayed->confirms || !tk_is_idle() ||
		relayed->commit_end <= tk_current_checkpoint->end_lsn ||
		tk_now_us() - tk_closing->last_triggered_us < IDLE_COMMIT_US)
		return;
	tk_open_checkpoint(GetCurrentTimestamp() - SetEpochTimestamp());
	tk_append_copied(&tk_current_checkpoint->copied, tk_wal_position());
}
