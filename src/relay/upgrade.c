/*
 * upgrade.c
 *	  Takes a relay's slot away for an upgrade of the source, so that a new slot can continue it without a gap.
 *
 * A relay is "released" when Kafka has all of its stream, and that stream has ended.  kafka.relay.released then has a
 * digest of each table (receiver/upgrade.sql).  A note for a successor has the same, so that a new relay is released too
 * if it adopts this one.  The steps, and what an interruption after each leaves behind:
 *
 *	1. Wait for Kafka, and watch for writes.  Nothing has changed.
 *	2. Disable the subscription.  The relay is "stopped", and its hint enables the subscription.
 *	3. Store the release.  The source still has the slot, which the next call drops.
 *	4. Write the note, and drop the slot.
 *
 * The release ends in the opposite order.  So the application writes only when the source has a slot and no such note.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "utils/builtins.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "registry/entries.h"
#include "relay/attach.h"
#include "relay/claim.h"
#include "relay/entry.h"
#include "relay/note_keeping.h"
#include "relay/source.h"
#include "relay/trouble.h"
#include "relay/upgrade.h"
#include "relay/waits.h"
#include "slots/wal_reader.h"

/* The stream must bring no change for so long. */
#define QUIET_MS TK_PAUSE(5000)

/* The call gives up if a pipeline reports a problem both before and after a wait of this length. */
#define PATIENCE_MS 10000

#define NOT_RELEASED "relay \"%s\" cannot release its source, because "
#define SLOT_STAYS "The relay keeps its slot, and goes on."

#define FIND_WRITER \
	"SELECT relation::regclass, coalesce('process ' || pid, 'a prepared transaction') FROM pg_locks " \
	"WHERE CASE WHEN mode = 'RowExclusiveLock' AND database = (SELECT oid FROM pg_database " \
	"WHERE datname = current_database()) THEN " TK_IS_RELAYED("relation") " END LIMIT 1"

#define FIND_OBSTACLE \
	"SELECT concat_ws(': ', state, reason), hint FROM kafka.pipelines " \
	"WHERE pipeline = $1 AND (state <> 'running' OR reason IS NOT NULL)"

#define LIST_GENERATED \
	"SELECT string_agg(\"table\"::text, ', ' ORDER BY \"table\"::text) FROM kafka.relay_table " \
	"WHERE (description ? 'generated' OR description @? '$.columns.formula') AND description ->> 'identity' = 'f' " \
	"AND NOT description ? 'partitioning'"

#define LIST_OTHER_SLOTS \
	"SELECT string_agg(slot_name, ', ' ORDER BY slot_name) FROM pg_replication_slots " \
	"WHERE slot_type = 'logical' AND NOT temporary"

/* From this version on, PostgreSQL refuses published UPDATEs of a table with FULL and a generated column. */
#define STRICT_IDENTITY_VERSION 180000

pg_noreturn static void
raise_writes(const TkRelay *relay, const char *what)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_IN_USE),
			 errmsg(NOT_RELEASED "the application still writes", relay->name),
			 errdetail("%s " SLOT_STAYS, what),
			 errhint("Stop all writes to the relay's tables, also those of scheduled jobs, and repeat the call.")));
}

/* Returns a sentence that names the table, or NULL if the stream has brought no change since that time. */
static const char *
find_change(int64 since_us)
{
	TkRelayState state;

	(void) tk_read_relay_state(&state);
	return state.changed_us > since_us ? psprintf("Table %s was changed during this call.", state.changed_table) : NULL;
}

static void
refuse_changes(const TkRelay *relay, int64 since_us)
{
	const char *change = find_change(since_us);

	if (change != NULL)
		raise_writes(relay, change);
}

static void
refuse_open_writers(const TkRelay *relay)
{
	TkSource   *source = tk_connect_source(relay->conninfo, relay->login, false, NULL);
	TkTextRows	writer = tk_ask_source(source, relay, FIND_WRITER, TK_ARGS(relay->include, relay->exclude));

	tk_close_source(source);
	if (writer.nrows > 0)
		raise_writes(relay, psprintf("Table %s has uncommitted changes of %s at the source.", tk_text_at(writer, 0, 0),
									 tk_text_at(writer, 0, 1)));
}

/*
 * Waits until Kafka has the pipeline's changes.  If it is paused or has stopped, tk_await_pipeline() raises an error.
 */
static void
await_delivery(const TkRelay *relay, const char *pipeline, int64 since_us)
{
	bool		had_obstacle = tk_relay_query(FIND_OBSTACLE, TK_ARGS(pipeline)).nrows > 0;

	while (!tk_await_pipeline(pipeline, tk_deadline_in(PATIENCE_MS)))
	{
		TkTextRows	obstacle = tk_relay_query(FIND_OBSTACLE, TK_ARGS(pipeline));

		if (had_obstacle && obstacle.nrows > 0)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg(NOT_RELEASED "pipeline \"%s\" cannot send", relay->name, pipeline),
					 errdetail("The pipeline is %s. " SLOT_STAYS, tk_text_at(obstacle, 0, 0)),
					 tk_text_at(obstacle, 0, 1) != NULL ? errhint("%s", tk_text_at(obstacle, 0, 1)) : 0));
		had_obstacle = obstacle.nrows > 0;
		refuse_changes(relay, since_us);
		ereport(NOTICE, (errmsg("relay \"%s\" waits for pipeline \"%s\"", relay->name, pipeline)));
		tk_relay_commit();
	}
}

/*
 * Each tk_await_applied() waits for a new heartbeat.  The first one comes after the writes that had ended before the
 * call.  A transaction that is open during the wait either still has its locks afterwards, or has committed before the
 * second heartbeat.
 */
int64
tk_await_end_of_writes(const TkRelay *relay)
{
	TkTextRows	pipelines = tk_relay_query("SELECT name FROM kafka.pipeline WHERE NOT dropping", TK_NO_ARGS);
	int64		since_us;
	int64		quiet_us;

	if (relay->adopts)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg(NOT_RELEASED "it has not finished its adoption", relay->name),
				 errhint("The view kafka.relays says what the relay waits for.")));
	tk_await_applied(true);
	since_us = tk_now_us();
	quiet_us = tk_deadline_in(QUIET_MS);
	tk_await_doubts();
	XLogFlush(tk_wal_end());
	for (int i = 0; i < pipelines.nrows; i++)
		await_delivery(relay, tk_text_at(pipelines, i, 0), since_us);
	while (tk_ms_until(quiet_us) > 0 && find_change(since_us) == NULL)
		tk_nap(TK_TICK_MS);
	refuse_open_writers(relay);
	tk_await_applied(false);
	refuse_changes(relay, since_us);
	return since_us;
}

/* Takes steps 2 and 3.  The subscription loses the table "message", so that it can't start even if it is enabled. */
static void
store_release(const TkRelay *relay, int64 since_us)
{
	const char *change;

	TK_FAILPOINT(RELAY_RELEASE_QUIET);
	tk_stop_subscription(relay);
	if ((change = find_change(since_us)) != NULL)
	{
		tk_start_subscription(relay);
		raise_writes(relay, change);
	}
	tk_subscribe_to_messages(relay, false);
	(void) tk_relay_query("SELECT kafka.relay_release($1::oid)", TK_ARGS(psprintf("%u", relay->subscription)));
	tk_relay_commit();
	XLogFlush(XactLastCommitEnd);
}

static void
tell_next_steps(TkSource *source, const TkRelay *relay)
{
	const char *generated = tk_text_at(tk_relay_query(LIST_GENERATED, TK_NO_ARGS), 0, 0);
	const char *slots = tk_text_at(tk_source_query(source, LIST_OTHER_SLOTS, TK_NO_ARGS), 0, 0);

	if (generated != NULL && tk_source_version(source) < STRICT_IDENTITY_VERSION)
		ereport(WARNING,
				(errmsg("PostgreSQL 18 cannot publish the updates and deletes of these tables: %s", generated),
				 errdetail("They have REPLICA IDENTITY FULL and a generated column."),
				 errhint("Before an upgrade to version 18 or later, give each a primary key and REPLICA IDENTITY "
						 "DEFAULT at the source. End the release first, so that the relay follows that migration.")));
	ereport(NOTICE,
			(errmsg("relay \"%s\" has released its source, and Kafka has all changes", relay->name),
			 slots != NULL ? errdetail("The source's other logical slots may hinder an upgrade too: %s.", slots) : 0,
			 errhint("Upgrade the source. Before anybody writes, CALL kafka.resync_relay(%s, unchanged => true).",
					 quote_literal_cstr(relay->name))));
	if (tk_uses_event_triggers(relay))
		ereport(NOTICE,
				(errmsg("if the upgrade refuses event triggers, let the administrator run these statements in the "
						"source's database"),
				 errdetail_internal("%s", tk_fill_in_prefix(relay, "Before the upgrade: " TK_DROP_TRIGGERS ";\n"
															"After the upgrade: " TK_ENABLE_TRIGGERS))));
}

static void
tell_that_slot_may_stay(void *name)
{
	errcontext("The relay is released, but the source may still have its slot. Repeat CALL kafka.release_source(%s).",
			   quote_literal_cstr(name));
}

/* Takes steps 2 to 4.  A relay that is replacing a lost one writes no notes of its own over that one's. */
void
tk_release_relay(const TkRelay *relay, int64 quiet_since_us)
{
	ErrorContextCallback context = {NULL, tell_that_slot_may_stay, (void *) relay->name};
	TkSource   *source = tk_connect_source(relay->conninfo, relay->login, false, NULL);
	TkTextRows	notes;

	if (tk_has_lost_claim(source, relay))
		tk_raise_replaced(relay);
	if (!relay->is_released)
		store_release(relay, quiet_since_us);
	context.previous = error_context_stack;
	error_context_stack = &context;
	TK_FAILPOINT(RELAY_RELEASE_STORED);
	notes = tk_relay_query("SELECT (SELECT jsonb_agg(n) FROM kafka.relay_list_notes() n WHERE adoption IS NULL), "
						   "released FROM kafka.relay", TK_NO_ARGS);
	(void) tk_keep_notes(source, relay, tk_text_at(notes, 0, 0), tk_text_at(notes, 0, 1), NULL);
	tk_drop_source_slot(source, relay);
	error_context_stack = context.previous;
	tell_next_steps(source, relay);
	tk_close_source(source);
}

/* Pipelines that wait to continue those of a lost relay notice the end of the release only by a restart. */
void
tk_end_release(const TkRelay *relay, bool is_unchanged)
{
	TkSource   *source;

	tk_prepare_stream(relay);
	source = tk_connect_source(relay->conninfo, relay->login, false, NULL);
	(void) tk_keep_notes(source, relay, NULL, NULL, NULL);
	tk_close_source(source);
	(void) tk_relay_query("SELECT kafka.relay_end_release($1::boolean)", TK_ARGS(is_unchanged ? "true" : "false"));
	if (relay->awaits_heirs)
	{
		tk_relay_commit();
		tk_restart_workers(MyDatabaseId);
	}
	else
		tk_start_subscription(relay);
	XLogFlush(XactLastCommitEnd);
}

/* The notes count as written, so that no pipeline waits for them: a released relay has no changes to send. */
void
tk_show_release(const TkRelay *relay)
{
	tk_show_relay_state(relay, "stopped", "it has released its source for an upgrade, and the source keeps no changes",
						TK_BECAUSE(RELEASED));
	TK_SET_RELAY_STATE(noted_us, tk_now_us());
}
