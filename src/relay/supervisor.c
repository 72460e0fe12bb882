/*
 * supervisor.c
 *	  The process that sends a relay's heartbeats, surveys its source, and mends copies.
 *
 * The stream doesn't depend on it: the subscription applies rows and descriptions by itself.  It works in rounds, each
 * with the relay's lock and a definition that doesn't change.  An error ends a round, and so does a session that wants
 * the lock.  If the process ends, a scout starts the next one.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/lock.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "base/failpoint.h"
#include "base/process.h"
#include "base/subtransaction.h"
#include "options/permit.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/supplied.h"
#include "registry/read_rate.h"
#include "registry/registry.h"
#include "relay/attach.h"
#include "relay/claim.h"
#include "relay/entry.h"
#include "relay/handover.h"
#include "relay/meeting.h"
#include "relay/publication_switch.h"
#include "relay/ranges/reader.h"
#include "relay/ranges/turn.h"
#include "relay/renewal.h"
#include "relay/settings.h"
#include "relay/source.h"
#include "relay/subscription.h"
#include "relay/supervisor.h"
#include "relay/supply/automatic.h"
#include "relay/supply/demands.h"
#include "relay/supply/stored_rows.h"
#include "relay/supply/switches.h"
#include "relay/supply/unstored_doubts.h"
#include "relay/survey.h"
#include "relay/tap/tap.h"
#include "relay/trouble.h"
#include "relay/upgrade.h"
#include "relay/waits.h"
#include "relay/watch.h"
#include "relay/whole_tables.h"
#include "verify/silent.h"

/* The pauses between two rounds: after a session has asked for the lock, and otherwise */
#define YIELD_MS 100
#define RETRY_MS TK_PAUSE(2000)

/* After a description the next ones of the same migration have this time to arrive. */
#define SETTLE_MS 100

/* An update of the objects at the source fails beside an open migration, and is then repeated. */
#define UPDATE_RETRY_MS TK_PAUSE(20000)

/* Copies are mended only after an adoption, for whose next step the supervisor looks so often. */
#define ADOPTION_MS 500

/* With more lag, a meeting would keep its snapshot at the source for too long, and ranges would slow the stream. */
#define MEETING_LAG_MS 60000

PGDLLEXPORT void tk_supervisor_main(Datum arg);

static const TkRelay *relay = NULL; /* of this round */
static bool has_entry = false;
static bool is_removed = false;

bool
tk_start_supervisor(void)
{
	BackgroundWorker worker = tk_describe_process("transactional_kafka relay", "transactional_kafka relay",
												  "tk_supervisor_main",
												  ObjectIdGetDatum(MyDatabaseId));
	TkRelayState state;

	worker.bgw_notify_pid = 0;
	return RecoveryInProgress() || tk_read_relay_state(&state) || tk_load_relay() == NULL ||
		RegisterDynamicBackgroundWorker(&worker, NULL);
}

void
tk_relay_init(void)
{
	tk_relay_entries_init();
	tk_tap_init();
	tk_subscription_guard_init();
	tk_relay_scout_hook = tk_start_supervisor;
	tk_supply_wanted_hook = tk_announce_demand;
	tk_relay_notes_hook = tk_ask_for_notes;
	tk_relay_accepted_hook = tk_peek_accepted_time;
	tk_relay_arrival_hook = tk_poll_arrival;
	tk_relay_verify_hook = tk_compare_with_source;
}

static void
begin_transaction(void)
{
	MemoryContext caller = CurrentMemoryContext;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	MemoryContextSwitchTo(caller);
}

static void
end_transaction(void)
{
	MemoryContext caller = CurrentMemoryContext;

	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
}

static bool
is_near_source(const TkRelayState *state)
{
	return !TimestampDifferenceExceeds(state->committed_at - state->clock_offset, state->applied_at, MEETING_LAG_MS);
}

static bool
has_same_subscription(void)
{
	const TkRelay *present = tk_load_relay();

	return present != NULL && present->subscription == relay->subscription && present->enabled == relay->enabled &&
		present->attached == relay->attached && strcmp(present->conninfo, relay->conninfo) == 0 &&
		present->adopts == relay->adopts &&
		present->login == relay->login;
}

/* A relay with the option "publication" needs no objects.  *is_done stays false if it must wait to remove them. */
static bool
update_source(void *is_done)
{
	if (relay->publications == NULL)
		tk_update_source(tk_control, relay);
	*(bool *) is_done = relay->publications == NULL || tk_leave_own_publications(tk_control, relay);
	return true;
}

/* Returns why the update has failed, or NULL. */
static const char *
try_update(bool *is_done)
{
	const ErrorData *error = tk_try_subtransaction(update_source, is_done);

	if (error == NULL)
		return NULL;
	(void) tk_source_query(tk_control, "ROLLBACK", TK_NO_ARGS);
	return error->message;
}

/*
 * Updates objects that the library can't use, or raises an error.  A relay whose subscription has no tables may have
 * been restored from a dump, and must not update the objects of its original.
 */
static void
require_usable_objects(void)
{
	static int64 update_us = 0;
	static char failure[256];

	if (relay->publications != NULL || !tk_is_outdated_source(tk_read_source_version(tk_control, relay)))
		return;
	if (relay->role != NULL || !relay->attached)
		tk_raise_outdated_source(relay, NULL);
	if (tk_now_us() >= update_us)
	{
		bool		is_done;
		const char *cause = try_update(&is_done);

		if (cause == NULL)
			return;
		tk_copy_text(failure, sizeof(failure), cause);
		update_us = tk_deadline_in(UPDATE_RETRY_MS);
	}
	tk_raise_outdated_source(relay, failure);
}

/* Copies and pipelines share max_read_rate, so whoever has had to wait comes first.  The result is as for either. */
static long
read_ranges(bool keeps_reader)
{
	static bool supplies_first = false;
	bool		may_read = tk_await_read_rate() == 0;
	long		first_ms = supplies_first ? tk_supply_rows(relay) : tk_take_turn(relay);
	long		second_ms = supplies_first ? tk_take_turn(relay) : tk_supply_rows(relay);

	supplies_first ^= may_read;
	if (first_ms < 0 && second_ms < 0 && !keeps_reader)
		tk_close_reader();
	return first_ms < 0 || second_ms < 0 ? Max(first_ms, second_ms) : Min(first_ms, second_ms);
}

/* Returns the milliseconds until there is more to do. */
static long
mend_copies(bool is_auto)
{
	bool		supplies = is_auto || tk_has_supplied_tables();
	bool		is_awaited = supplies || relay->confirms_kafka;
	bool		is_busy = tk_supply_stored_rows();
	long		pause_ms;

	if (supplies)
	{
		is_busy |= tk_finish_switches(relay);
		is_busy |= tk_settle_unstored_doubts(relay);
	}
	tk_start_silent_comparisons();
	pause_ms = read_ranges(is_busy);
	if ((supplies || pause_ms != 0 || tk_is_source_calm()) && tk_mend_whole_tables(relay, is_awaited))
		return pause_ms == 0 ? 0 : TK_TICK_MS;
	return is_busy ? 0 : pause_ms >= 0 ? pause_ms : TK_HEARTBEAT_MS;
}

/* The session that has asked for the survey gets its heartbeat at once. */
static void
survey_source(const TkRelayState *state)
{
	tk_survey_source(relay, tk_is_stream_intact() && is_near_source(state));
	tk_keep_watch();
}

/* Surveys are more frequent than the supervisor's other work, so they also run in its pauses. */
static void
survey_or_nap(const TkRelayState *state, long pause_ms)
{
	long		survey_ms = tk_has_source_objects() ? tk_ms_until_survey(state) : pause_ms;

	if (survey_ms > 0)
	{
		tk_nap(Min(survey_ms, pause_ms));
		return;
	}
	begin_transaction();
	survey_source(state);
	end_transaction();
}

/* Returns when the subscription has changed.  Reads the relay's database after a message, and once a heartbeat. */
static void
follow_source(void)
{
	MemoryContext step = AllocSetContextCreate(CurrentMemoryContext, "relay step", ALLOCSET_DEFAULT_SIZES);
	TkRelayState seen = {0};
	int64		look_us = 0;
	int64		update_us = 0;

	tk_begin_handover();
	tk_begin_watch(relay);
	require_usable_objects();
	tk_end_earlier_meetings(relay);
	tk_begin_ranges();
	tk_begin_surveys(relay);
	end_transaction();
	MemoryContextSwitchTo(step);
	for (;;)
	{
		TkRelayState state;
		long		pause_ms;
		bool		is_auto;

		tk_keep_watch();
		(void) tk_read_relay_state(&state);
		if (state.messages != seen.messages || state.has_demand || state.relies_on_disk != seen.relies_on_disk)
			look_us = Min(look_us, tk_deadline_in(SETTLE_MS));
		seen.messages = state.messages;
		seen.relies_on_disk = state.relies_on_disk;
		if (tk_now_us() < look_us && (pause_ms = tk_limit_pause(tk_ms_until(look_us) + 1)) > 0)
		{
			survey_or_nap(&state, Min(TK_TICK_MS, pause_ms));
			MemoryContextReset(step);
			continue;
		}
		TK_SET_RELAY_STATE(has_demand, false);
		begin_transaction();
		if (!has_same_subscription() || tk_renew_invalidated_slot(relay))
			return;
		if (tk_has_source_objects() && tk_now_us() >= update_us)
		{
			bool		is_done = false;
			const char *failure = try_update(&is_done);

			tk_show_failed_update(failure);
			update_us = failure != NULL ? tk_deadline_in(UPDATE_RETRY_MS) : is_done ? PG_INT64_MAX : 0;
		}
		if (state.error.count != seen.error.count && !relay->adopts)
		{
			tk_study_apply_error(&state.error);
			tk_follow_failed_table(relay, &state.error);
		}
		seen.error = state.error;
		tk_relay_commit();
		if (tk_has_source_objects() && tk_ms_until_survey(&state) == 0)
			survey_source(&state);
		if (relay->awaits_heirs && tk_has_source_objects())
			tk_give_way_to_former(tk_control, relay);
		tk_tend_handover(relay, &state);
		tk_relay_commit();
		if ((is_auto = !relay->adopts && tk_stores_automatically()))
			tk_choose_stored(relay);
		look_us = tk_deadline_in(relay->adopts ? ADOPTION_MS : tk_is_stream_intact() && is_near_source(&state) ?
								 mend_copies(is_auto) : TK_HEARTBEAT_MS);
		end_transaction();
		MemoryContextReset(step);
	}
}

/* Returns whether the supervisor may contact the source.  Otherwise it shows why not. */
static bool
check_relay(void)
{
	if (tk_mode != TK_MODE_SEND)
		tk_show_relay_state(relay, "off", TK_MODE_OFF_REASON, TK_BECAUSE(RELAY_MODE_OFF));
	else if (!OidIsValid(relay->subscription))
		tk_show_relay_state(relay, "failed", "its subscription was dropped", TK_BECAUSE(SUBSCRIPTION_DROPPED));
	else if (relay->is_released)
		tk_show_release(relay);
	else
		return true;
	return false;
}

/* The row stays until the source is clean, because only the relay's id proves which objects there are its own. */
static bool
remove_unfinished_relay(void)
{
	const ErrorData *error = tk_try_remove_relay(relay);

	if (error == NULL)
		ereport(LOG, (errmsg("relay \"%s\" was removed, because its creation was interrupted", relay->name)));
	else
		tk_show_relay_state(relay, "failed",
							psprintf("its creation was interrupted, and it can't be removed from the source: %s",
									 error->message),
							TK_BECAUSE(CREATION_UNFINISHED));
	return error == NULL;
}

/* If create_relay() has neither returned nor its lock, its session has not been able to remove the relay. */
static void
run_round(void)
{
	begin_transaction();
	if (!tk_try_lock_relay(TK_RELAY_WORK))
		return;
	relay = tk_load_relay();
	if (relay == NULL || (!relay->created && tk_try_lock_relay(TK_RELAY_CREATOR)))
	{
		is_removed = relay == NULL || remove_unfinished_relay();
		return;
	}
	if (check_relay())
		follow_source();
}

/* Returns the pause before the next round. */
static long
handle_error(void)
{
	const ErrorData *error = CopyErrorData();

	if (relay == NULL)
		EmitErrorReport();
	FlushErrorState();
	if (error->sqlerrcode == ERRCODE_QUERY_CANCELED)
		return YIELD_MS;
	if (relay != NULL)
		tk_show_supervisor_error(relay, error);
	return RETRY_MS;
}

/* Also after a relay was removed, because a session may have created the next one and counted on this process. */
static void
request_successor(int code, Datum arg)
{
	if (has_entry)
		tk_request_scout(MyDatabaseId);
}

static void
pause_between_rounds(long ms)
{
	int64		until_us = tk_deadline_in(ms);
	TkRelayState state;

	do
	{
		tk_nap(Min(TK_TICK_MS, ms));
		(void) tk_read_relay_state(&state);
	} while (tk_now_us() < until_us && !(state.yield && ms > YIELD_MS));
	TK_SET_RELAY_STATE(yield, false);
	if (ConfigReloadPending)
	{
		ConfigReloadPending = false;
		ProcessConfigFile(PGC_SIGHUP);
	}
}

void
tk_supervisor_main(Datum arg)
{
	MemoryContext round = AllocSetContextCreate(TopMemoryContext, "relay round", ALLOCSET_DEFAULT_SIZES);

	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	tk_pin_settings();
	tk_connect_process(DatumGetObjectId(arg));
	tk_pin_relay_process();

	/* No wait for a lock may be long, because the apply worker and DDL at the source may wait for a meeting. */
	tk_pin_setting("lock_timeout", "700ms");
	tk_catch_up_with_reload();
	before_shmem_exit(request_successor, 0);
	has_entry = tk_take_relay_entry();
	while (has_entry && !is_removed)
	{
		volatile long pause_ms;

		relay = NULL;
		MemoryContextSwitchTo(round);
		PG_TRY();
		{
			run_round();
			pause_ms = relay == NULL || (relay->adopts && relay->created && !relay->is_released) ? YIELD_MS : RETRY_MS;
		}
		PG_CATCH();
		{
			MemoryContextSwitchTo(round);
			pause_ms = handle_error();
		}
		PG_END_TRY();
		AbortOutOfAnyTransaction();
		LockReleaseSession(DEFAULT_LOCKMETHOD);

		/* A round that only gave way to a session has not lost the source, whose figures stay in kafka.relays. */
		if (pause_ms != YIELD_MS)
			TK_SET_RELAY_STATE(has_contact, false);
		tk_end_meeting();
		MemoryContextSwitchTo(TopMemoryContext);
		MemoryContextReset(round);
		if (!is_removed)
			pause_between_rounds(pause_ms);
	}
	proc_exit(0);
}
