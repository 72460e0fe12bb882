/*
 * waits.c
 *	  kafka.wait_for_relay(), the other waits for a relay, and the function behind the view kafka.relays
 *
 * A session asks the supervisor for a heartbeat.  The apply worker commits that after all that the source had committed
 * at the call, so the copies then have the same, apart from those that are in doubt.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "api/operations.h"
#include "api/snapshot_wait.h"
#include "base/clock.h"
#include "base/process.h"
#include "launcher/outdated.h"
#include "own_catalog/handover.h"
#include "own_catalog/members.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/supplied.h"
#include "publishing/definition_checks.h"
#include "relay/doubts.h"
#include "relay/entry.h"
#include "relay/handover.h"
#include "relay/supply/automatic.h"
#include "relay/survey.h"
#include "relay/trouble.h"
#include "relay/waits.h"
#include "relay/watch.h"
#include "slots/wal_reader.h"

PG_FUNCTION_INFO_V1(tk_wait_for_relay);
PG_FUNCTION_INFO_V1(tk_live_relay);

#define POLL_MS 10
#define PROGRESS_MS 5000

/* A procedure fails if the relay has retried for so long. */
#define RETRY_PATIENCE_MS 60000

/* Writes may wait for the end of an upgrade, so a paused pipeline delays that end only so long. */
#define HANDOVER_MS 10000

typedef struct Wait
{
	const char *name;
	int64		give_up;		/* 0: never */
	bool		is_procedure;
	bool		outlasts_outages;
	int64		progress_us;
	int64		retrying_until_us;	/* 0: the relay isn't retrying */
} Wait;

static void
report_progress(const Wait *wait, const TkRelayState *state)
{
	TkTextRows	done = tk_relay_query("SELECT count(*) FILTER (WHERE doubt IS NULL), count(*), "
									  "kafka.relay_describe_progress() FROM kafka.relay_table", TK_NO_ARGS);
	const char *detail = state->trouble.reason[0] == '\0' ? tk_text_at(done, 0, 2) :
	psprintf("The relay is %s: %s.", state->trouble.state, state->trouble.reason);

	ereport(NOTICE,
			(errmsg("relay \"%s\": %s of %s tables are ready", wait->name, tk_text_at(done, 0, 0),
					tk_text_at(done, 0, 1)),
			 detail != NULL ? errdetail_internal("%s", detail) : 0));
}

/*
 * Returns false at the deadline.  The state "failed" may pass, when the supervisor sets a wrong copy aside.  The state
 * "stopped" outlasts ALTER SUBSCRIPTION ... ENABLE by some seconds.
 */
static bool
pause_wait(Wait *wait, const TkRelayState *state, long ms)
{
	const char *kind = state->trouble.state;
	bool		is_stopped = strcmp(kind, "slot_lost") == 0 || strcmp(kind, "off") == 0 ||
	(strcmp(kind, "stopped") == 0 && !tk_require_relay(wait->name)->enabled);
	bool		is_retrying = strcmp(kind, "failed") == 0 ||
	(!wait->outlasts_outages && (strcmp(kind, "retrying") == 0 || strcmp(kind, "starting") == 0));

	if (!is_retrying)
		wait->retrying_until_us = 0;
	else if (wait->retrying_until_us == 0)
		wait->retrying_until_us = tk_deadline_in(RETRY_PATIENCE_MS);
	if (is_stopped || (is_retrying && tk_now_us() >= wait->retrying_until_us))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("relay \"%s\" is %s: %s", wait->name, kind, state->trouble.reason),
				 errhint("%s", state->trouble.hint)));
	if (wait->give_up != 0 && (ms = Min(ms, tk_ms_until(wait->give_up))) == 0)
		return false;
	if (wait->is_procedure && tk_now_us() >= wait->progress_us)
	{
		report_progress(wait, state);
		wait->progress_us = tk_deadline_in(PROGRESS_MS);
	}
	if (wait->is_procedure)
		tk_relay_commit();
	InvalidateCatalogSnapshot();
	tk_nap(ms);
	return true;
}

/* Returns the request's number; 0: there is no supervisor. */
static int64
ask_for_heartbeat(bool survey)
{
	TkRelayEntry *entry = tk_lock_relay_entry();
	int64		ticket;

	if (entry == NULL)
		return 0;
	ticket = ++entry->state.asked;
	entry->state.survey |= survey;
	SetLatch(entry->supervisor);
	tk_unlock_relay_entry();
	return ticket;
}

/* A new supervisor counts the requests anew, so it is asked again. */
static bool
poll_heartbeat(TkArrival *arrival, const TkRelayState *state, bool survey)
{
	if (arrival->heartbeat == 0 && (arrival->ticket == 0 || state->asked < arrival->ticket))
		arrival->ticket = ask_for_heartbeat(survey);
	else if (arrival->heartbeat == 0 && state->answered >= arrival->ticket)
		arrival->heartbeat = state->answer;
	return arrival->heartbeat != 0 && state->heartbeat_number >= arrival->heartbeat;
}

static bool
await_heartbeat(Wait *wait, bool survey)
{
	TkArrival	arrival = {0};
	TkRelayState state;

	do
	{
		if (!tk_read_relay_state(&state) && !tk_has_relay())
			(void) tk_require_relay(wait->name);
		if (poll_heartbeat(&arrival, &state, survey) && (!survey || tk_is_survey_followed()))
			return true;
	} while (pause_wait(wait, &state, POLL_MS));
	return false;
}

TkArrivalState
tk_poll_arrival(TkArrival *arrival)
{
	TkRelayState state;
	bool		has_supervisor = tk_read_relay_state(&state);
	const char *kind = state.trouble.state;

	if (state.is_replaced || strcmp(kind, "off") == 0)
		return TK_ARRIVAL_BARRED;

	arrival->is_lost = strcmp(kind, "slot_lost") == 0;
	if (arrival->is_lost || tk_is_released() || (poll_heartbeat(arrival, &state, true) && tk_is_survey_followed()))
		return TK_ARRIVAL_DONE;
	arrival->progress = state.written;
	strlcpy(arrival->reason, state.trouble.reason, sizeof(arrival->reason));
	return !has_supervisor || strcmp(kind, "retrying") == 0 || strcmp(kind, "failed") == 0 ||
		strcmp(kind, "stopped") == 0 ? TK_ARRIVAL_FAILING : TK_ARRIVAL_PENDING;
}

/*
 * Also waits until the source has described each table whose description the relay has only inferred.  An inferred
 * description lacks what no Relation message shows, such as a dropped NOT NULL.
 */
static bool
await_doubts(Wait *wait)
{
	const char *find = "SELECT FROM kafka.relay_table t WHERE obstacle IS NULL AND failure IS NULL "
	"AND (doubt IS NOT NULL OR " TK_AWAITS_MODE " OR description ? 'reading') LIMIT 1";
	TkRelayState state;

	do
	{
		TkTextRows	doubted = tk_relay_query(find, TK_NO_ARGS);

		if (doubted.nrows == 0)
			return true;
		tk_free_text_rows(doubted);
		(void) tk_read_relay_state(&state);
	} while (pause_wait(wait, &state, TK_TICK_MS / 2));
	return false;
}

static Wait
begin_procedure_wait(const char *name)
{
	return (Wait)
	{
		.name = name,.is_procedure = true,.progress_us = tk_deadline_in(PROGRESS_MS)
	};
}

/* A table that isn't stored has not been read yet, so only the relay's state names a right that it lacks. */
static void
warn_of_left_out(const char *name)
{
	TkTextRows	left_out;
	TkRelayState state;

	(void) tk_read_relay_state(&state);
	left_out = tk_relay_query("WITH t AS (SELECT reason, hint FROM kafka.relay_tables WHERE state = 'not_copied') "
							  "TABLE t UNION ALL SELECT $2, $3 WHERE $1 = 'incomplete' "
							  "AND NOT EXISTS (SELECT FROM t WHERE hint = $3)",
							  TK_ARGS(state.trouble.state, state.trouble.reason, state.trouble.hint));
	for (int i = 0; i < left_out.nrows; i++)
		ereport(WARNING,
				(errmsg("relay \"%s\": %s", name, tk_text_at(left_out, i, 0)),
				 errhint("%s", tk_text_at(left_out, i, 1))));
	if (tk_relay_query("SELECT FROM kafka.relay_table LIMIT 1", TK_NO_ARGS).nrows == 0)
		ereport(WARNING,
				(errmsg("relay \"%s\": no table of the source matches the patterns yet", name),
				 errhint("A pattern is a regular expression for the whole of schema.table, such as public\\..*")));
}

void
tk_await_copies(const char *name, bool has_streamed)
{
	Wait		wait = begin_procedure_wait(name);

	/* Once the stream has worked, a failure would throw away what has been copied. */
	wait.outlasts_outages = has_streamed;
	(void) await_heartbeat(&wait, false);
	wait.outlasts_outages = true;
	(void) await_doubts(&wait);
	warn_of_left_out(name);
}

void
tk_await_first_heartbeat(const char *name)
{
	Wait		wait = begin_procedure_wait(name);
	XLogRecPtr	streams_at;
	TkRelayState state;

	(void) await_heartbeat(&wait, false);
	streams_at = tk_wal_end();
	wait.give_up = tk_deadline_in(tk_require_relay(name)->confirms_kafka ? HANDOVER_MS : 0);
	while (tk_read_relay_state(&state) && state.in_kafka.own < streams_at && pause_wait(&wait, &state, POLL_MS))
		continue;
	warn_of_left_out(name);
}

void
tk_await_applied(bool survey)
{
	const TkRelay *relay = tk_load_relay();
	Wait		wait = {.name = relay != NULL ? relay->name : ""};

	(void) await_heartbeat(&wait, survey);
}

void
tk_await_doubts(void)
{
	const TkRelay *relay = tk_load_relay();
	Wait		wait = {.name = relay != NULL ? relay->name : ""};

	(void) await_doubts(&wait);
}

/* InvalidOid stands for all copies.  The verifier itself reads the source for those that are supplied. */
static List *
list_stored_copies(Oid table)
{
	List	   *below = tk_tables_below(list_make1_oid(table));
	List	   *stored = NIL;
	ListCell   *lc;

	if (!tk_has_supplied_tables())
		return below;
	foreach(lc, tk_find_rows("relay_table", TK_CELLS(TK_CELL("is_supplied", BoolGetDatum(false)))))
		stored = lappend_oid(stored, DatumGetObjectId(tk_get_value(lfirst(lc), "table")));
	return OidIsValid(table) ? tk_oids_in_set(stored, below) : stored;
}

/* The survey comes first, so that the copies have the source's columns. */
void
tk_compare_with_source(Oid table)
{
	const TkRelay *relay = tk_load_relay();
	Wait		wait;
	ListCell   *lc;

	if (relay == NULL)
		return;
	wait = begin_procedure_wait(relay->name);
	(void) await_heartbeat(&wait, true);
	foreach(lc, list_stored_copies(table))
	{
		tk_raise_verification(lfirst_oid(lc));
		tk_relay_commit();
	}
	(void) await_heartbeat(&wait, false);
	(void) await_doubts(&wait);
	XLogFlush(tk_wal_end());
}

static bool
has_silent_comparisons(const char *pipeline)
{
	return tk_relay_query("SELECT FROM kafka.relay_comparison JOIN kafka.pipeline USING (pipeline_id) "
						  "WHERE name = $1 LIMIT 1",
						  TK_ARGS(pipeline)).nrows > 0;
}

/* A silent comparison may end in a snapshot. */
static bool
await_pipeline(Wait *wait, const char *pipeline)
{
	TkRelayState state;

	while (has_silent_comparisons(pipeline))
	{
		(void) tk_read_relay_state(&state);
		if (!tk_await_all_sent(pipeline, wait->give_up) || !pause_wait(wait, &state, TK_TICK_MS))
			return false;
	}
	return tk_await_snapshots(pipeline, InvalidOid, wait->give_up);
}

bool
tk_await_pipeline(const char *pipeline, int64 give_up)
{
	const TkRelay *relay = tk_load_relay();
	Wait		wait = {.name = relay != NULL ? relay->name : "",.give_up = give_up};

	return await_pipeline(&wait, pipeline);
}

/* SQL: kafka.wait_for_relay(relay name, timeout interval) returns boolean */
Datum
tk_wait_for_relay(PG_FUNCTION_ARGS)
{
	Wait		wait = {.give_up = tk_begin_waiting(fcinfo, "wait_for_relay()", 1),.outlasts_outages = true};
	TkTextRows	pipelines;

	wait.name = tk_require_relay(tk_required_name(fcinfo, 0, "relay"))->name;
	if (!await_heartbeat(&wait, true) || !await_doubts(&wait))
		PG_RETURN_BOOL(false);
	XLogFlush(tk_wal_end());
	pipelines = tk_relay_query("SELECT name FROM kafka.pipeline WHERE NOT dropping", TK_NO_ARGS);
	for (int i = 0; i < pipelines.nrows; i++)
	{
		if (!await_pipeline(&wait, tk_text_at(pipelines, i, 0)))
			PG_RETURN_BOOL(false);
	}
	PG_RETURN_BOOL(true);
}

/*
 * While heartbeats arrive, the lag is the time that the last transaction has taken from its commit at the source.
 * Otherwise it is the age of that commit.
 */
static double
measure_lag(const TkRelayState *state)
{
	TimestampTz now = GetCurrentTimestamp();
	TimestampTz until = TimestampDifferenceExceeds(state->applied_at, now, 2 * TK_HEARTBEAT_MS) ? now :
	state->applied_at;

	return (double) Max(until + state->clock_offset - state->committed_at, 0) / USECS_PER_SEC;
}

static Datum
append_text(const char *text, const char *separator, const char *more)
{
	return CStringGetTextDatum(psprintf("%s%s%s", text, text[0] != '\0' && more[0] != '\0' ? separator : "", more));
}

/* The view kafka.relays of an older catalog calls kafka.live_relay() too, and must say why its update fails. */
static void
explain_missing_supervisor(TkRelayTrouble *trouble)
{
	const char *state = "standby";
	const char *reason = "";
	TkDiagnosis diagnosis = TK_BECAUSE(STANDBY);

	if (tk_is_catalog_outdated())
		state = tk_explain_outdated_catalog(&reason, &diagnosis);
	else if (!RecoveryInProgress())
	{
		state = "starting";
		reason = "its supervisor does not run";
		diagnosis = TK_BECAUSE(NO_SUPERVISOR);
	}
	*trouble = tk_make_relay_trouble("", state, reason, diagnosis);
}

/* SQL: kafka.live_relay() returns record.  In an older catalog it lacks the last columns. */
Datum
tk_live_relay(PG_FUNCTION_ARGS)
{
	TkRelayState state;
	TupleDesc	descriptor;
	Datum		values[8];
	bool		nulls[8];
	TkStateCause cause;

	if (get_call_result_type(fcinfo, NULL, &descriptor) != TYPEFUNC_COMPOSITE)
		elog(ERROR, "return type must be a row type");
	if (!tk_may_see(BOOTSTRAP_SUPERUSERID))
		PG_RETURN_NULL();
	if (!tk_read_relay_state(&state))
		explain_missing_supervisor(&state.trouble);

	/* In kafka.relays mere advice would hide the reason of a table. */
	if (state.trouble.state[0] == '\0' && state.trouble.reason[0] != '\0' &&
		tk_relay_query("SELECT FROM kafka.relay_table WHERE doubt IS NOT NULL LIMIT 1", TK_NO_ARGS).nrows > 0)
		memset(&state.trouble, 0, sizeof(state.trouble));
	values[0] = CStringGetTextDatum(state.trouble.state[0] != '\0' ? state.trouble.state : "running");

	/* No other trouble may hide that the disk matters. */
	values[1] = append_text(state.trouble.reason, "; ", state.relies_on_disk ? TK_DISK_MATTERS : "");
	values[2] = append_text(state.trouble.hint, " ",
							state.relies_on_disk ? tk_make_hint("", TK_BECAUSE(RELIES_ON_DISK)) : "");
	values[3] = Float8GetDatum(measure_lag(&state));
	values[4] = Int64GetDatum(state.retained_wal);
	values[5] = Int64GetDatum(state.wal_until_lost);
	values[6] = BoolGetDatum(state.relies_on_disk);
	cause = state.trouble.cause == TK_BECAUSE_NOTHING && state.relies_on_disk ? TK_BECAUSE_RELIES_ON_DISK :
		state.trouble.cause;
	values[7] = cause != TK_BECAUSE_NOTHING ? CStringGetTextDatum(tk_cause_name(cause)) : (Datum) 0;
	nulls[0] = nulls[6] = false;
	nulls[1] = state.trouble.reason[0] == '\0' && !state.relies_on_disk;
	nulls[2] = state.trouble.hint[0] == '\0' && !state.relies_on_disk;
	nulls[3] = state.applied_at == 0;
	nulls[4] = !state.has_contact || state.retained_wal == -1;
	nulls[5] = !state.has_contact || state.wal_until_lost == -1;
	nulls[7] = cause == TK_BECAUSE_NOTHING;
	PG_RETURN_DATUM(HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(descriptor), values, nulls)));
}
