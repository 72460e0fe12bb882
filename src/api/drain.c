/*
 * drain.c
 *	  Waits until Kafka has all changes of a pipeline that is to be dropped.
 *
 * The slot goes with the pipeline, and with it the only copy of the unsent changes.  Only a worker can tell whether the
 * WAL has any, so a pipeline that is paused or has failed counts as having some.  A pipeline that must not send, as on
 * a clone, owes Kafka nothing.
 *
 * An automatic repair that the pipeline owes counts as unsent too (review/owed_repairs.c).
 *
 * A backlog may take hours, so only the time without progress is limited.  That also ends the wait for a worker that
 * needs a lock of the caller's transaction.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "api/drain.h"
#include "api/operations.h"
#include "base/clock.h"
#include "base/process.h"
#include "base/subtransaction.h"
#include "launcher/scout.h"
#include "options/permit.h"
#include "own_catalog/handover.h"
#include "own_catalog/members.h"
#include "own_catalog/oids.h"
#include "own_catalog/relay_copies.h"
#include "publishing/definition_checks.h"
#include "registry/entries.h"
#include "registry/healing.h"
#include "review/owed_repairs.h"
#include "slots/slot.h"
#include "slots/wal_reader.h"
#include "tables/sending.h"

PG_FUNCTION_INFO_V1(tk_find_unsent);

/* Polls begin often, because the rest usually takes one checkpoint. */
#define POLL_MAX_MS 100

/* The wait ends when the pipeline or its relay has been failing for so long, or has made no progress for so long. */
#define FAILING_MS 10000
#define STALLED_MS 60000

/* Planning thousands of repairs takes long, so the next poll waits so many times as long as the last one has taken. */
#define POLL_PAUSE_FACTOR 5

#define PAUSED "The pipeline is paused."

TkArrivalState (*tk_relay_arrival_hook) (TkArrival *arrival) = NULL;

typedef struct Drain
{
	const TkDefinition *definition;
	int64		give_up;		/* the caller's deadline, which replaces the next two; 0: there is none */
	int64		failing_until;	/* 0: nothing fails */
	int64		stalled_at;
	uint64		progress;
	long		poll_ms;
	TkEntryCopy entry;
	TkExplanation why;
	TkArrival	arrival;
	bool		is_barred;		/* the pipeline must not send */
	const char *obstacle;		/* a sentence that says why Kafka may lack changes; NULL: none is known */
	const char *remedy;			/* the first words of the hint; NULL: the pipeline must run */
	TimestampTz repairs_until;	/* later events ask for no repair that is waited for; 0: not set yet */
	TkOwedRepairs owed;			/* by the latest poll */
	bool		is_paused;		/* likewise; the catalog tells that before the registry does */
} Drain;

/* On a clone a pipeline stops in one of the last three states. */
static bool
is_barring_state(TkPipelineStateKind state)
{
	return state == TK_STATE_OFF || state == TK_STATE_DEVELOPMENT ||
		state == TK_STATE_DIVERGED || state == TK_STATE_FENCED || state == TK_STATE_SLOT_LOST;
}

/*
 * Tells whether the pipeline has a slot with changes that are its own to send.  Those of a successor that still waits
 * are the lost pipeline's, and the source keeps them.
 */
static bool
keeps_changes(const TkDefinition *d)
{
	Privileged	saved;
	TkState		state;
	XLogRecPtr	confirmed;
	bool		is_inheriting;

	if (tk_shared == NULL || tk_mode != TK_MODE_SEND || d->dropping)
		return false;
	tk_begin_privileged(&saved);
	tk_state_load(d, &state);
	is_inheriting = tk_is_inheriting(d->pipeline_id);
	tk_end_privileged(&saved);
	if (!state.exists || is_inheriting ||
		(state.sticky_state != NULL && is_barring_state(tk_state_find(state.sticky_state))))
		return false;
	return (state.slot_created || tk_copy_entry(tk_catalog_oid(), d->pipeline_id).slot_ready) &&
		tk_slot_state(tk_slot_name(MyDatabaseId, d->pipeline_id), &confirmed) == TK_SLOT_GOOD;
}

static Drain
begin_drain(const TkDefinition *d, int64 give_up)
{
	Drain		drain = {.definition = d,.give_up = give_up,.poll_ms = 1,.is_barred = !keeps_changes(d)};

	if (drain.is_barred)
		return drain;
	if (tk_copy_entry(tk_catalog_oid(), d->pipeline_id).entry == NULL)
		tk_await_scout();
	drain.entry = tk_copy_entry(tk_catalog_oid(), d->pipeline_id);
	return drain;
}

static const char *
describe_state(const Drain *drain)
{
	return psprintf("The pipeline's state is \"%s\"%s%s.", tk_state_name(drain->entry.state),
					drain->why.reason[0] != '\0' ? ": " : "", drain->why.reason);
}

/* Reads the pipeline's state.  Returns false if the wait is over, for better or for worse. */
static bool
can_go_on(Drain *drain)
{
	TkEntryCopy *entry = &drain->entry;

	if (drain->is_barred || drain->obstacle != NULL)
		return false;
	if (entry->entry == NULL || !tk_refresh_copy(entry, &drain->why))
		drain->obstacle = "The pipeline does not run.";
	else if (is_barring_state(entry->state) || drain->why.cause == TK_BECAUSE_AWAITS_OFFSET ||
			 drain->why.cause == TK_BECAUSE_AWAITS_OLD_PRIMARY)
		drain->is_barred = true;
	else if (tk_state_is_sticky(entry->state))
		drain->obstacle = describe_state(drain);
	else if (!entry->wanted && entry->state != TK_STATE_STANDBY)	/* that state outlasts a promotion briefly */
		drain->obstacle = PAUSED;
	return !drain->is_barred && drain->obstacle == NULL;
}

/* Sleeps until the next poll, or returns false if the time is over.  progress: changes as long as the wait gets on. */
static bool
wait_patiently(Drain *drain, uint64 progress, bool is_failing)
{
	int64		now = tk_now_us();

	if (drain->stalled_at == 0 || progress != drain->progress)
		drain->stalled_at = tk_deadline_in(STALLED_MS);
	drain->progress = progress;
	if (!is_failing)
		drain->failing_until = 0;
	else if (drain->failing_until == 0)
		drain->failing_until = tk_deadline_in(FAILING_MS);
	if (drain->give_up != 0 ? now >= drain->give_up :
		now >= drain->stalled_at || (is_failing && now >= drain->failing_until))
		return false;
	tk_nap(drain->poll_ms);
	drain->poll_ms = Min(2 * drain->poll_ms, POLL_MAX_MS);
	return true;
}

/* Returns TK_ARRIVAL_DONE in a database without a relay. */
static TkArrivalState
poll_source(Drain *drain)
{
	TkArrivalState state = TK_ARRIVAL_DONE;
	Privileged	saved;

	if (drain->is_barred)
		return TK_ARRIVAL_BARRED;
	tk_begin_privileged(&saved);
	if (tk_has_relay())
		state = tk_relay_arrival_hook(&drain->arrival);
	tk_end_privileged(&saved);
	drain->is_barred = state == TK_ARRIVAL_BARRED;
	return state;
}

static void
await_source(Drain *drain)
{
	TkArrivalState state;

	while ((state = poll_source(drain)) != TK_ARRIVAL_DONE && can_go_on(drain))
		if (!wait_patiently(drain, drain->arrival.progress, state == TK_ARRIVAL_FAILING))
			drain->obstacle = psprintf("The relay has not received all changes of its source%s%s.",
									   drain->arrival.reason[0] != '\0' ? ": " : "", drain->arrival.reason);
}

static void
await_commits(Drain *drain)
{
	XLogRecPtr	end = tk_wal_end();
	TkPipelineEntry *entry = drain->entry.entry;

	if (!can_go_on(drain))
		return;
	XLogFlush(end);				/* for asynchronous commits */
	tk_ask_to_send(entry, end);
	drain->poll_ms = 1;
	while (pg_atomic_read_u64(&entry->visible_lsn) < end && can_go_on(drain))
		if (!wait_patiently(drain, pg_atomic_read_u64(&entry->read_lsn) + pg_atomic_read_u32(&entry->steps),
							drain->entry.state == TK_STATE_RETRYING))
			drain->obstacle = describe_state(drain);
}

/* Tells whether a relay has yet to read rows at its source, or to compare a table, which may end in a snapshot. */
static bool
relay_owes_rows(const TkDefinition *d)
{
	static TkStatement find = {
		"SELECT FROM kafka.relay_table t WHERE obstacle IS NULL AND failure IS NULL AND (doubt IS NOT NULL OR EXISTS "
		"(SELECT FROM kafka.relay_wanted w WHERE w.pipeline_id = $1 AND w.\"table\" = t.\"table\")) "
		"UNION ALL SELECT FROM kafka.relay_comparison WHERE pipeline_id = $1 LIMIT 1", 1, {INT4OID}, NULL
	};
	Datum		id = Int32GetDatum(d->pipeline_id);
	Privileged	saved;
	bool		found = false;

	tk_begin_privileged(&saved);
	if (tk_has_relay())
	{
		PushActiveSnapshot(GetLatestSnapshot());
		found = tk_execute(&find, &id, NULL, true) > 0;
		SPI_freetuptable(SPI_tuptable);
		PopActiveSnapshot();
	}
	tk_end_privileged(&saved);
	return found;
}

/* Returns true if it had to wait. */
static bool
await_snapshots(Drain *drain)
{
	TkPipelineEntry *entry = drain->entry.entry;
	bool		waited = false;

	pg_read_barrier();			/* owes_rows must be at least as new as the position */
	while (can_go_on(drain) && (pg_atomic_read_u32(&entry->owes_rows) != 0 || relay_owes_rows(drain->definition)))
	{
		waited = true;
		if (!wait_patiently(drain, pg_atomic_read_u64(&entry->copied_block) + pg_atomic_read_u64(&entry->copied_rows),
							drain->entry.state == TK_STATE_RETRYING))
			drain->obstacle = psprintf("A snapshot is not finished. %s", describe_state(drain));
	}
	return waited;
}

/* Fills in drain->owed.  Returns false, so that the subtransaction is rolled back and keeps no lock. */
static bool
read_owed_repairs(void *arg)
{
	Drain	   *drain = arg;
	const TkDefinition *d;
	Privileged	saved;

	AcceptInvalidationMessages();
	tk_begin_privileged(&saved);
	PushActiveSnapshot(GetLatestSnapshot());
	if ((d = tk_definition_by_id(drain->definition->pipeline_id)) != NULL)
	{
		drain->owed = tk_find_owed_repairs(d, drain->repairs_until);
		drain->is_paused = !d->enabled && !d->dropping;
	}
	PopActiveSnapshot();
	tk_end_privileged(&saved);
	return false;
}

/* Returns whether a repair is owed.  drain->owed is in this context, and valid until the next call. */
static bool
poll_repairs(Drain *drain, MemoryContext context)
{
	MemoryContext caller = MemoryContextSwitchTo(context);
	int64		began_us = tk_now_us();

	MemoryContextReset(context);
	drain->owed.tables = NIL;
	tk_retry_beside_ddl(read_owed_repairs, drain);
	MemoryContextSwitchTo(caller);
	drain->poll_ms = Max(drain->poll_ms, POLL_PAUSE_FACTOR * (tk_now_us() - began_us) / 1000);
	if (drain->is_paused)
		drain->obstacle = PAUSED;
	return drain->owed.tables != NIL;
}

/* Does the pipeline fail, or has a repair failed so often that the wait would end before the next attempt? */
static bool
is_repair_failing(const Drain *drain)
{
	return drain->entry.state == TK_STATE_RETRYING ||
		(drain->owed.due_at > TimestampTzPlusMilliseconds(GetCurrentTimestamp(), STALLED_MS) &&
		 !tk_is_repairing(&drain->entry.entry->verifying));
}

/* Ends the wait, with the owed repair as its obstacle. */
static void
blame_repair(Drain *drain)
{
	const TkOwedRepairs *owed = &drain->owed;

	drain->obstacle = psprintf("The pipeline has yet to repair %s%s%s. %s", owed->subject,
							   owed->outcome != NULL ? ": " : "", owed->outcome != NULL ? owed->outcome : "",
							   describe_state(drain));
	drain->remedy = "Remove what hinders the repair, or follow its hint in the view kafka.warnings";
}

/* Returns true if it had to wait.  Only the progress of the owed repairs prolongs the wait. */
static bool
await_repairs(Drain *drain)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "transactional_kafka owed repairs",
												  ALLOCSET_DEFAULT_SIZES);
	bool		waited = false;

	if (drain->repairs_until == 0)
		drain->repairs_until = GetCurrentTimestamp();
	while (can_go_on(drain) && poll_repairs(drain, context))
	{
		uint64		progress = tk_find_repair_progress(drain->entry.entry, drain->owed.tables);

		waited = true;
		if (!wait_patiently(drain, progress + list_length(drain->owed.tables), is_repair_failing(drain)))
			blame_repair(drain);
	}
	MemoryContextDelete(context);
	return waited;
}

/*
 * The worker learns of a snapshot from the WAL, and the stream sends some rows in a snapshot's place.  Either may give
 * a warning, so repairs come last.  A repair that seems over may only wait for a relay to compare its table.
 */
static Drain
find_unsent(const TkDefinition *d, int64 give_up)
{
	Drain		drain = begin_drain(d, give_up);

	await_source(&drain);
	await_commits(&drain);
	do
	{
		if (await_snapshots(&drain))
			await_commits(&drain);
	} while (await_repairs(&drain));
	return drain;
}

/* A paused pipeline has not noticed the loss yet.  After pg_upgrade a slot is missing without any loss. */
static bool
has_lost_slot(const TkDefinition *d)
{
	Privileged	saved;
	TkState		state;
	XLogRecPtr	confirmed;

	if (tk_shared == NULL || tk_mode != TK_MODE_SEND || d->dropping)
		return false;
	tk_begin_privileged(&saved);
	tk_state_load(d, &state);
	tk_end_privileged(&saved);
	if (state.exists && state.sticky_state != NULL && is_barring_state(tk_state_find(state.sticky_state)))
		return tk_state_find(state.sticky_state) == TK_STATE_SLOT_LOST;
	return state.exists && state.slot_created && state.upgraded_from == 0 &&
		tk_slot_state(tk_slot_name(MyDatabaseId, d->pipeline_id), &confirmed) != TK_SLOT_GOOD;
}

/* Raises an error if the wait has met an obstacle.  relay: its name if that is to be dropped, or NULL. */
static void
refuse_drop(const Drain *drain, const char *relay)
{
	const char *name = drain->definition->name;

	if (drain->obstacle != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 relay != NULL ?
				 errmsg("cannot drop relay \"%s\", because Kafka may lack changes of pipeline \"%s\"", relay, name) :
				 errmsg("cannot drop pipeline \"%s\", because Kafka may lack some of its changes", name),
				 errdetail_internal("%s", drain->obstacle),
				 errhint("%s, and repeat the call. To give these changes up, CALL kafka.drop_pipeline(%s, force => true).",
						 drain->remedy != NULL ? drain->remedy : "Get the pipeline running", quote_literal_cstr(name))));
}

void
tk_drain_pipeline(const TkDefinition *d)
{
	Drain		drain = find_unsent(d, 0);

	refuse_drop(&drain, NULL);
	if (drain.arrival.is_lost || has_lost_slot(d))
		ereport(WARNING,
				(errmsg("Kafka may lack changes of pipeline \"%s\", because %s is lost", d->name,
						drain.arrival.is_lost ? "the relay's slot at the source" : "its replication slot"),
				 errdetail("Nothing can send them any more, so the drop has not waited for them."),
				 errhint("Unless this server is a clone, tell the consumers of its topics.")));
}

void
tk_drain_commits(const TkDefinition *d)
{
	Drain		drain = begin_drain(d, 0);

	(void) poll_source(&drain); /* it may bar the pipeline */
	await_commits(&drain);
	refuse_drop(&drain, NULL);
}

void
tk_drain_relay(const char *relay)
{
	List	   *relayed = NIL;
	Privileged	saved;
	ListCell   *lc;

	tk_begin_privileged(&saved);
	foreach(lc, tk_all_definitions())
	{
		if (tk_any_oid(tk_published_oids(lfirst(lc)), tk_is_relay_copy))
			relayed = lappend(relayed, lfirst(lc));
	}
	tk_end_privileged(&saved);
	foreach(lc, relayed)
	{
		Drain		drain = find_unsent(lfirst(lc), 0);

		refuse_drop(&drain, relay);
	}
}

/* SQL: kafka.find_unsent(pipeline name, timeout interval) returns text */
Datum
tk_find_unsent(PG_FUNCTION_ARGS)
{
	int64		give_up = tk_begin_waiting(fcinfo, "find_unsent()", 1);
	MemoryContext caller = CurrentMemoryContext;
	const char *obstacle;

	SPI_connect();
	obstacle = find_unsent(tk_owned_definition(tk_required_name(fcinfo, 0, "pipeline")), give_up).obstacle;
	if (obstacle != NULL)
		obstacle = MemoryContextStrdup(caller, obstacle);
	SPI_finish();
	if (obstacle == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(obstacle));
}
