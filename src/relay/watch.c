/*
 * watch.c
 *	  Heartbeats, and the state of a relay.
 *
 * For a heartbeat the supervisor asks the source for a fence (fence.c), and queues that in shared memory.  The apply
 * worker commits the heartbeat when the stream has reached the fence (tap/heartbeats.c), and the relay then has all
 * transactions that were visible when it was sent.  The same query asks whether the slot, the publications and the
 * event triggers are intact.  It writes nothing.
 *
 * Numbers begin at the time of tk_now_us().  So they also grow from one supervisor to the next, and a session can go on
 * waiting for its number.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "replication/worker_internal.h"
#include "storage/lwlock.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "options/permit.h"
#include "registry/registry.h"
#include "relay/claim.h"
#include "relay/entry.h"
#include "relay/fence.h"
#include "relay/given_publications.h"
#include "relay/releases.h"
#include "relay/source.h"
#include "relay/trouble.h"
#include "relay/watch.h"

/* The state says so if the apply worker has been missing for this time, or has got no further message. */
#define MISSING_MS 60000
#define BUSY_MS TK_PAUSE(15000)
#define STANDBYS_LATE_US ((int64) (BUSY_MS + 2 * TK_HEARTBEAT_MS) * 1000)

/*
 * A failover slot delivers only what the standbys of synchronized_standby_slots have.  One that lacks position $2 is
 * seconds behind.
 */
#define FIND_AWAITED_STANDBY \
	"SELECT name, p.active IS TRUE FROM regexp_split_to_table(" \
	"lower(current_setting('synchronized_standby_slots', true)), '\\W+') name " \
	"LEFT JOIN pg_replication_slots p ON p.slot_name = name AND p.slot_type = 'physical' " \
	"WHERE name <> '' AND to_jsonb(s) -> 'failover' = 'true' AND (p.active AND p.restart_lsn >= $2) IS NOT TRUE " \
	"ORDER BY 2 LIMIT 1"

#define LIST_COPIED "SELECT ARRAY(SELECT source_oid FROM kafka.relay_table WHERE obstacle IS NULL)"

/* Gives a time as a TimestampTz. */
#define AS_TIMESTAMP(time) "(extract(epoch FROM " time " - '2000-01-01 UTC') * 1000000)::bigint"

/* The source has all commits up to this time.  A standby that lags, or has lost its primary, lacks the later ones. */
#define COMPLETE_UNTIL \
	"CASE WHEN pg_is_in_recovery() AND (pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn() " \
	"OR NOT EXISTS (SELECT FROM pg_stat_wal_receiver)) " \
	"THEN coalesce(pg_last_xact_replay_timestamp(), pg_postmaster_start_time()) ELSE now() END"

#define ASK_FOR_STATE(claim, has_publications, is_replaced) \
	"SELECT " claim ", " TK_SERVER_NAME ", " \
	AS_TIMESTAMP(COMPLETE_UNTIL) ", " AS_TIMESTAMP("clock_timestamp()") ", " \
	TK_WAL_END ", " TK_IS_SLOT_VALID ", s.active_pid, " \
	"coalesce(" TK_WAL_END " - s.restart_lsn, -1), coalesce(s.safe_wal_size, -1), " has_publications ", " \
	"current_setting('synchronous_standby_names') ~ '[*]', t.present = 2, t.disabled, " \
	"current_setting('event_triggers', true) = 'off', standby.*, " \
	"EXISTS (SELECT FROM pg_stat_get_activity(coalesce(s.active_pid, 0)) WHERE backend_start IS NOT NULL " \
	"AND coalesce(wait_event_type, '') NOT IN ('Client', 'Activity')), " \
	is_replaced ", s.confirmed_flush_lsn, " \
	"CASE WHEN s.safe_wal_size IS NULL THEN 0 ELSE greatest(1, pg_size_bytes(current_setting('wal_keep_size')), " \
	"pg_size_bytes(current_setting('max_slot_wal_keep_size'))) END, " \
	"set_config('application_name', $3, false), pg_is_in_recovery(), " TK_FENCE_COLUMNS " " \
	"FROM (SELECT count(*), min(evtname) FILTER (WHERE evtenabled <> 'A') FROM pg_event_trigger " \
	"WHERE evtname IN ('kafka_relay_NAME_ddl', 'kafka_relay_NAME_sql')) t (present, disabled) " \
	"LEFT JOIN pg_replication_slots s ON s.slot_name = 'kafka_relay_NAME' AND s.database = current_database() " \
	"LEFT JOIN LATERAL (" FIND_AWAITED_STANDBY ") standby ON true"

/* $1 is the relay's id.  With the option "publication" it is that option instead, and $4 is what Kafka has said. */
#define ASK_OWN_OBJECTS \
	ASK_FOR_STATE("(SELECT max(number) FROM kafka_relay_NAME.heartbeat WHERE relay = $1)", TK_HAS_PUBLICATIONS, \
				  "EXISTS (SELECT FROM kafka_relay_NAME.heartbeat WHERE relay <> $1)")
#define ASK_GIVEN_PUBLICATIONS \
	ASK_FOR_STATE("CASE WHEN NOT $4::boolean THEN 0 END", "NOT EXISTS (" TK_LIST_UNFIT_PUBLICATIONS("$1") ")", "$4")

/* The columns of these statements */
enum
{
	CLAIM, SERVER, BEGUN_AT, CLOCK, POSITION, HAS_SLOT, SLOT_USER, RETAINED_WAL, WAL_UNTIL_LOST, HAS_PUBLICATIONS,
	MAY_BE_SYNC, HAS_TRIGGERS, DISABLED_TRIGGER, ARE_TRIGGERS_OFF, AWAITED_STANDBY, IS_STANDBY_ACTIVE, SENDER_WORKS,
	IS_REPLACED, CONFIRMED, WAL_LIMIT, APPLICATION, IS_STANDBY, FENCE
};

TkSource   *tk_control = NULL;

static const TkRelay *watched = NULL;
static MemoryContext heartbeat_context = NULL;
static int64 heartbeat_due_us = 0;
static int64 last_heartbeat = 0;
static TkFence fence;
static char fenced_server[TK_SERVER_NAME_MAX];
static TimestampTz complete_until;	/* the time of the last heartbeat */
static bool follows_standby = false;
static bool is_intact = false;
static bool has_objects = false;
static bool has_triggers = false;
static bool is_invalidated = false;
static char renewal_obstacle[TK_REASON_MAX] = "";
static char awaited[256] = "";
static char failed_update[256] = "";
static TkRelayTrouble lost_right;
static TkRelayTrouble held_slot;
static bool lacks_replication = false;	/* that is the lost right */

/* Two positions of the source that are at least TK_HEARTBEAT_MS apart, the older one first */
static XLogRecPtr earlier_positions[2];
static int64 position_due_us = 0;

void
tk_begin_watch(const TkRelay *relay)
{
	tk_relay_commit();
	watched = relay;
	heartbeat_context = AllocSetContextCreate(CurrentMemoryContext, "relay heartbeat", ALLOCSET_DEFAULT_SIZES);
	heartbeat_due_us = position_due_us = 0;
	last_heartbeat = Max(last_heartbeat, tk_now_us());
	awaited[0] = failed_update[0] = lost_right.reason[0] = held_slot.reason[0] = '\0';
	lacks_replication = false;
	earlier_positions[0] = earlier_positions[1] = InvalidXLogRecPtr;
	tk_control = tk_connect_source(relay->conninfo, relay->login, false, tk_serve_others);
	follows_standby = tk_is_standby(tk_control);
	if (follows_standby && relay->publications == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("the source is a standby, and so is read-only")));
}

bool
tk_follows_standby(void)
{
	return follows_standby;
}

int64
tk_last_heartbeat(void)
{
	return last_heartbeat;
}

void
tk_show_relay_wait(const char *transaction)
{
	tk_copy_text(awaited, sizeof(awaited), transaction != NULL ? transaction : "");
}

void
tk_show_failed_update(const char *cause)
{
	tk_copy_text(failed_update, sizeof(failed_update), cause != NULL ? cause : "");
}

void
tk_show_renewal_obstacle(const char *obstacle)
{
	tk_copy_text(renewal_obstacle, sizeof(renewal_obstacle),
				 obstacle != NULL ? psprintf("; it takes no new one by itself, because %s", obstacle) : "");
}

bool
tk_is_slot_invalidated(void)
{
	return is_invalidated;
}

void
tk_show_held_slot(const char *reason, TkDiagnosis diagnosis)
{
	held_slot = tk_make_relay_trouble(watched->name, NULL, reason, diagnosis);
}

/*
 * Returns the reason, the hint and the kind of one right that the relay lacks on this table, or no row.  NULL stands
 * for all published tables, and for the right to replicate.  See receiver/rights.sql.
 */
static TkTextRows
find_missing_right(const char *source_oid)
{
	const char *query = tk_text_at(tk_relay_query("SELECT kafka.relay_ask_for_rights()", TK_NO_ARGS), 0, 0);
	const char *copied = watched->publications == NULL ? NULL : tk_text_at(tk_relay_query(LIST_COPIED, TK_NO_ARGS), 0, 0);
	TkTextRows	facts = tk_source_query(tk_control, query, TK_ARGS(watched->prefix, source_oid, copied));

	if (facts.nrows == 0)
		return facts;
	return tk_relay_query("SELECT *, $1::jsonb ->> 'lacks' FROM kafka.relay_explain_missing_right($1::jsonb)",
						  TK_ARGS(tk_text_at(facts, 0, 0)));
}

void
tk_check_rights(void)
{
	TkTextRows	lost = find_missing_right(NULL);

	lacks_replication = lost.nrows > 0 && strcmp(tk_text_at(lost, 0, 2), "replication") == 0;
	tk_copy_text(lost_right.reason, sizeof(lost_right.reason), lost.nrows > 0 ? tk_text_at(lost, 0, 0) : "");
	tk_copy_text(lost_right.hint, sizeof(lost_right.hint), lost.nrows > 0 ? tk_text_at(lost, 0, 1) : "");
}

const char *
tk_propose_read_right(const char *source_oid)
{
	TkTextRows	missing = find_missing_right(source_oid);

	return missing.nrows > 0 ? tk_text_at(missing, 0, 1) :
		tk_propose_grants(watched, "the table's owner and to the relay's role");
}

bool
tk_is_stream_intact(void)
{
	return is_intact;
}

bool
tk_has_source_objects(void)
{
	return has_objects;
}

void
tk_serve_others(void)
{
	static XLogRecPtr flushed = InvalidXLogRecPtr;
	TkRelayEntry *entry = tk_lock_relay_entry();
	XLogRecPtr	written = entry->state.written;
	bool		yield = entry->state.yield;

	entry->state.yield = false;
	tk_unlock_relay_entry();
	if (written != flushed)
	{
		XLogFlush(written);
		flushed = written;
		tk_wake_waiting_workers();
	}
	if (ConfigReloadPending)
	{
		int			mode = tk_mode;

		ConfigReloadPending = false;
		ProcessConfigFile(PGC_SIGHUP);
		yield |= tk_mode != mode;
	}
	if (yield)
		ereport(ERROR,
				(errcode(ERRCODE_QUERY_CANCELED),
				 errmsg("the relay's definition changes")));
}

/* Returns when the apply worker has taken its last message, or 0 if there is no worker. */
static TimestampTz
find_last_receipt(bool *awaits_source)
{
	const LogicalRepWorker *worker;
	TimestampTz receipt;

	LWLockAcquire(LogicalRepWorkerLock, LW_SHARED);
	worker = tk_find_apply_worker(watched->subscription);
	receipt = worker != NULL ? worker->last_recv_time : 0;
	*awaits_source = worker != NULL && worker->proc != NULL &&
		worker->proc->wait_event_info == WAIT_EVENT_LOGICAL_APPLY_MAIN;
	LWLockRelease(LogicalRepWorkerLock);
	return receipt;
}

/* The administrator may have mended the publication since the heartbeat. */
static void
show_unfit_publication(void)
{
	const char *hint = NULL;
	const char *reason = tk_find_unfit_publication(tk_control, watched, &hint);

	tk_show_relay_state(watched, reason != NULL ? "failed" : "starting", reason, TK_BECAUSE(RELAY_ERROR,.hint = hint));
}

/* Returns whether the stream can't flow, and then shows why. */
static bool
show_break(TkTextRows answer, const TkRelayState *state)
{
	bool		awaits_source;

	(void) find_last_receipt(&awaits_source);
	if (!tk_bool_at(answer, 0, HAS_SLOT))
		tk_show_relay_state(watched, "slot_lost",
							psprintf("its replication slot \"%s\" at the source was dropped or invalidated%s",
									 watched->prefix, is_invalidated ? renewal_obstacle : ""),
							TK_BECAUSE(SOURCE_SLOT_GONE));
	else if (tk_bool_at(answer, 0, IS_REPLACED) && (watched->awaits_heirs || watched->publications != NULL))
		tk_show_relay_state(watched, "failed", "another relay of this name has the slot", TK_BECAUSE(SLOT_ADOPTED));
	else if (tk_text_at(answer, 0, CLAIM) == NULL)
		tk_show_relay_state(watched, "failed", "its objects at the source belong to another relay, or to none",
							tk_bool_at(answer, 0, IS_REPLACED) ? TK_BECAUSE(OBJECTS_REPLACED) :
							TK_BECAUSE(OBJECTS_MISSING));
	else if (!watched->attached)
		tk_show_relay_state(watched, "failed", "its subscription has no tables, as after pg_upgrade or an interrupted "
							"resync",
							watched->confirms_kafka ? TK_BECAUSE(RESYNC_UNFINISHED) : TK_BECAUSE(SUBSCRIPTION_EMPTY));
	else if (!tk_bool_at(answer, 0, HAS_PUBLICATIONS) && watched->publications != NULL)
		show_unfit_publication();
	else if (!tk_bool_at(answer, 0, HAS_PUBLICATIONS))
		tk_show_relay_state(watched, "failed", "its publications at the source were dropped or altered",
							TK_BECAUSE(OBJECTS_MISSING));
	else if (watched->awaits_heirs && held_slot.reason[0] != '\0')
		tk_show_relay_state(watched, "starting", held_slot.reason, TK_STORED(&held_slot));
	else if (watched->awaits_heirs)
		tk_show_relay_state(watched, "starting", NULL, TK_BECAUSE(RELAY_STARTING));
	else if (!watched->enabled)
		tk_show_relay_state(watched, "stopped", "its subscription is disabled, and the source keeps all WAL meanwhile",
							TK_BECAUSE(SUBSCRIPTION_DISABLED));
	else if (tk_text_at(answer, 0, AWAITED_STANDBY) != NULL && !tk_bool_at(answer, 0, IS_STANDBY_ACTIVE))
		tk_show_relay_state(watched, "retrying",
							psprintf("its slot waits for a standby of the source, and none uses the slot \"%s\"",
									 tk_text_at(answer, 0, AWAITED_STANDBY)),
							TK_BECAUSE(SOURCE_STANDBY_DOWN));
	else if (state->error.sqlerrcode != 0 && lacks_replication)
		tk_show_relay_state(watched, "retrying", lost_right.reason, TK_BECAUSE(RIGHT_MISSING, lost_right.hint));
	else if (state->error.sqlerrcode != 0)
		tk_show_apply_error(watched, &state->error, tk_text_at(answer, 0, SLOT_USER), awaits_source);
	else
		return false;
	return true;
}

static TkDiagnosis
diagnose_triggers(TkTextRows answer)
{
	const char *disabled = tk_text_at(answer, 0, DISABLED_TRIGGER);

	if (disabled != NULL)
		return TK_BECAUSE(TRIGGER_DISABLED, psprintf("run ALTER EVENT TRIGGER %s ENABLE ALWAYS", disabled));
	return tk_bool_at(answer, 0, ARE_TRIGGERS_OFF) ? TK_BECAUSE(TRIGGERS_OFF) : tk_diagnose_missing_objects(watched);
}

/* Shows the weightiest of the things that delay or endanger a stream. */
static void
show_hindrance(TkTextRows answer, const TkRelayState *state)
{
	TimestampTz now = GetCurrentTimestamp();
	bool		awaits_source;
	TimestampTz receipt = find_last_receipt(&awaits_source);
	const char *hint = NULL;
	const char *faulty_release = tk_find_faulty_release(tk_source_version(tk_control), &hint);

	if (receipt == 0 && TimestampDifferenceExceeds(state->applied_at, now, MISSING_MS))
		tk_show_relay_state(watched, "starting", "its subscription has no apply worker yet",
							TK_BECAUSE(NO_APPLY_WORKER));
	else if (!has_triggers)
		tk_show_relay_state(watched, "incomplete", "an event trigger at the source is disabled or missing, "
							"so migrations arrive late", diagnose_triggers(answer));
	else if (lost_right.reason[0] != '\0')
		tk_show_relay_state(watched, "incomplete", lost_right.reason, TK_BECAUSE(RIGHT_MISSING, lost_right.hint));
	else if (tk_bool_at(answer, 0, MAY_BE_SYNC))
		tk_show_relay_state(watched, "running", "commits at the source can wait for the relay, "
							"because its synchronous_standby_names has *",
							TK_BECAUSE(SOURCE_MAY_WAIT));
	else if (awaited[0] != '\0')
		tk_show_relay_state(watched, "copying", psprintf("it waits for %s at the source", awaited),
							TK_BECAUSE(SOURCE_TRANSACTION));
	else if (tk_text_at(answer, 0, AWAITED_STANDBY) != NULL)
		tk_show_relay_state(watched, "running",
							psprintf("its slot waits for a standby of the source, which lags with the slot \"%s\"",
									 tk_text_at(answer, 0, AWAITED_STANDBY)),
							TK_BECAUSE(SOURCE_STANDBY_LAGS));
	else if (awaits_source && TimestampDifferenceExceeds(receipt, now, BUSY_MS + TK_HEARTBEAT_MS))
		tk_show_relay_state(watched, "running", "its source sends nothing, as while it decodes a large migration",
							TK_BECAUSE(SOURCE_SILENT));
	else if (receipt != 0 && TimestampDifferenceExceeds(state->changing_since != 0 ? state->changing_since : receipt,
														now, BUSY_MS + TK_HEARTBEAT_MS))
		tk_show_relay_state(watched, "running", state->changing_since != 0 ?
							psprintf("its apply worker is busy with changes of table %s", state->changed_table) :
							"its apply worker is busy, as with the migration of a large table",
							TK_BECAUSE(APPLY_BUSY));
	else if (held_slot.reason[0] != '\0')
		tk_show_relay_state(watched, "running", held_slot.reason, TK_STORED(&held_slot));
	else if (state->awaits_standbys_us != 0 && tk_now_us() - state->awaits_standbys_us > STANDBYS_LATE_US)
		tk_show_relay_state(watched, "running", "the source keeps its WAL until the relay's standbys have the changes",
							TK_BECAUSE(STANDBYS_HOLD_WAL));
	else if (failed_update[0] != '\0')
		tk_show_relay_state(watched, NULL, psprintf("it can't update its objects at the source: %s", failed_update),
							TK_BECAUSE(SOURCE_UPDATE_FAILS, tk_propose_update(watched)));
	else
		tk_show_relay_state(watched, NULL, faulty_release,
							faulty_release != NULL ? TK_BECAUSE(RELEASE_FAULTY, hint) : TK_NO_CAUSE);
}

static void
judge_answer(TkTextRows answer, const TkRelayState *state)
{
	has_objects = tk_text_at(answer, 0, CLAIM) != NULL && tk_bool_at(answer, 0, HAS_PUBLICATIONS) && watched->attached;
	has_triggers = !tk_uses_event_triggers(watched) ||
		(tk_bool_at(answer, 0, HAS_TRIGGERS) && tk_text_at(answer, 0, DISABLED_TRIGGER) == NULL &&
		 !tk_bool_at(answer, 0, ARE_TRIGGERS_OFF));
	is_invalidated = tk_text_at(answer, 0, HAS_SLOT) != NULL && !tk_bool_at(answer, 0, HAS_SLOT);
	is_intact = !show_break(answer, state);
	if (is_intact)
		show_hindrance(answer, state);
}

/* A relay that Kafka shows as replaced gives no sign of life, which would hinder the adoption of its successor. */
static TkTextRows
ask_for_state(const TkRelayState *state)
{
	const char *position = psprintf(TK_LSN, LSN_FORMAT_ARGS(earlier_positions[0]));

	if (watched->publications == NULL)
		return tk_ask_source(tk_control, watched, ASK_OWN_OBJECTS,
							 TK_ARGS(watched->id, position, tk_make_sign_of_life(watched)));
	return tk_ask_source(tk_control, watched, ASK_GIVEN_PUBLICATIONS,
						 TK_ARGS(watched->publications, position,
								 state->is_replaced ? "transactional_kafka relay" : tk_make_sign_of_life(watched),
								 state->is_replaced ? "true" : "false"));
}

/* A session that asks for a heartbeat may have emitted a logical message, which ends no transaction. */
static void
queue_heartbeat(TkTextRows answer, bool is_asked)
{
	const char *server = tk_text_at(answer, 0, SERVER);
	TkHeartbeat heartbeat = {.number = last_heartbeat,.at = tk_int_at(answer, 0, BEGUN_AT)};

	if (strcmp(server, fenced_server) != 0)
		memset(&fence, 0, sizeof(fence));
	strlcpy(fenced_server, server, sizeof(fenced_server));
	tk_move_fence(&fence, tk_control, answer, FENCE, is_asked);
	if (follows_standby)
		heartbeat.at = Max(heartbeat.at, complete_until);
	complete_until = heartbeat.at;
	heartbeat.fence = fence.position;
	heartbeat.claim = tk_int_at(answer, 0, CLAIM);
	tk_queue_heartbeat(heartbeat, server);
}

/* The stream would go on by itself.  But only a new one learns the new timeline, and makes its slot a failover slot. */
static void
follow_promotion(void)
{
	follows_standby = false;
	ereport(LOG, (errmsg("the source of relay \"%s\" was promoted, so the relay begins a new stream", watched->name)));
	tk_stop_apply_worker(watched->subscription);
}

/*
 * The state is read before the source is asked, so that all requests and positions in it are older than the answer.  A
 * replaced relay asks for its claim before it shows that state, which stops its pipelines at their start.
 */
void
tk_send_heartbeat(void)
{
	MemoryContext caller = MemoryContextSwitchTo(heartbeat_context);
	TimestampTz asked_at = GetCurrentTimestamp();
	int64		asked_us = tk_now_us();
	TkRelayState state;
	TkRelayEntry *entry;
	TkTextRows	answer;
	int64		offset;

	(void) tk_read_relay_state(&state);
	last_heartbeat++;
	answer = ask_for_state(&state);
	if (tk_bool_at(answer, 0, IS_REPLACED) && watched->publications == NULL)
	{
		tk_ask_for_claim(tk_control, watched, tk_serve_others);
		asked_at = GetCurrentTimestamp();
		answer = ask_for_state(&state);
	}
	if (follows_standby && !tk_bool_at(answer, 0, IS_STANDBY))
		follow_promotion();
	if (tk_now_us() >= position_due_us)
	{
		position_due_us = tk_deadline_in(TK_HEARTBEAT_MS);
		earlier_positions[0] = earlier_positions[1];
		earlier_positions[1] = tk_parse_lsn(tk_text_at(answer, 0, POSITION));
	}
	offset = tk_int_at(answer, 0, CLOCK) - (asked_at + GetCurrentTimestamp()) / 2;
	heartbeat_due_us = tk_deadline_in(TK_HEARTBEAT_MS);
	judge_answer(answer, &state);
	if (has_objects)
		queue_heartbeat(answer, state.asked != state.answered && is_intact);

	entry = tk_lock_relay_entry();
	entry->state.answered_us = tk_now_us();
	if (tk_text_at(answer, 0, CLAIM) != NULL)
		entry->state.accepted_s = (uint32) (asked_us / USECS_PER_SEC);
	if (tk_bool_at(answer, 0, SENDER_WORKS))
		entry->state.sender_worked_at = asked_at;
	entry->state.has_contact = true;
	entry->state.is_replaced = tk_bool_at(answer, 0, IS_REPLACED);
	entry->state.clock_offset = offset;
	entry->state.retained_wal = tk_int_at(answer, 0, RETAINED_WAL);
	entry->state.wal_until_lost = tk_int_at(answer, 0, WAL_UNTIL_LOST);
	entry->state.slot_confirmed = tk_parse_lsn(tk_text_at(answer, 0, CONFIRMED));
	entry->state.wal_limit = tk_int_at(answer, 0, WAL_LIMIT);
	if (is_intact && !state.survey && state.asked != state.answered)
	{
		entry->state.answered = state.asked;
		entry->state.answer = last_heartbeat;
	}
	tk_unlock_relay_entry();
	MemoryContextSwitchTo(caller);
	MemoryContextReset(heartbeat_context);
}

void
tk_keep_watch(void)
{
	TkRelayEntry *entry = tk_lock_relay_entry();
	bool		is_asked = is_intact && !entry->state.survey && entry->state.asked != entry->state.answered;

	tk_unlock_relay_entry();
	tk_serve_others();
	if (is_asked || tk_now_us() >= heartbeat_due_us)
		tk_send_heartbeat();
}
