/*
 * lead.c
 *	  Lets the snapshot of an outbox go before the stream, so that existing events come before newer ones.
 *
 * A table's snapshot may come after newer changes, because it leaves out the rows that these have replaced.  But a new
 * event replaces no older one: OrderPaid must not overtake the OrderPlaced that the outbox had when it joined.  So the
 * reader stands still while the outbox's first snapshot is read.  This time is the "lead".  Kafka has only one
 * position, so if another table's snapshot is under way, the lead reads the rest of that table first.
 *
 * The three rules of README hold for a chunk that is ahead of the reader, as they do behind a lagging standby.  By rule
 * 3 no checkpoint ends during a lead.  So a crash leaves none of the events in Kafka, and the next start leads again.
 *
 * The changes of all other tables wait too, so a lead has limits.  At a limit the snapshot goes on beside the stream.
 *
 * A relay brings its copies' rows through the WAL, so a reader that stands still would never get them.  There the
 * reader goes on during a lead, and its records are kept back (../decode/kept_events.c).  This file ends that lead too.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "decode/copies.h"
#include "decode/kept_events.h"
#include "decode/sent_events.h"
#include "decode/wal_source.h"
#include "own_catalog/oids.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/supplied.h"
#include "protocol/closing.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"
#include "protocol/repair_requests.h"
#include "registry/registry.h"
#include "snapshot/begin.h"
#include "snapshot/lead.h"
#include "snapshot/scan.h"
#include "snapshot/scheduler.h"

/* The longest wait for a session's lock during a lead */
#define LOCK_PATIENCE_MS TK_PAUSE(2000)

/* A lead doesn't wait in vain for a table that has more than 1 GB left. */
#define LEAD_BLOCKS (1024 * 1024 * 1024 / BLCKSZ)

#define RETRY_MS 20

/* A relay's lead asks the catalog so often whether the existing events have come. */
#define RELAY_POLL_MS 50

#define TOO_LONG "a snapshot takes too long"

typedef struct Lead
{
	List	   *outboxes;		/* a set of OIDs; NIL: there is no lead */
	bool		has_begun;		/* those of their snapshots that can begin early have begun */
	int64		ends_us;
	int64		patience_ends_us;	/* 0: no lock is in the way */
} Lead;

/* The lists are in TopMemoryContext. */
static Lead lead;
static List *former_outboxes = NIL; /* the set of outboxes that have had their lead in this process */

/* Once events were sent, a lead comes too late. */
static bool
needs_lead(Oid relid)
{
	return tk_copies_has_unread(relid) && !tk_has_sent_events(relid) && !tk_oid_set_has(former_outboxes, relid) &&
		!tk_is_relay_copy(relid);
}

static void
begin_lead(void)
{
	List	   *outboxes;

	tk_transaction_begin();
	outboxes = tk_filter_oids(tk_list_outboxes(), needs_lead);
	MemoryContextSwitchTo(TopMemoryContext);
	lead.outboxes = list_copy(outboxes);
	former_outboxes = tk_make_oid_set(list_concat(former_outboxes, outboxes));
	tk_transaction_commit();
	MemoryContextSwitchTo(tk_pipeline->context);
	lead.ends_us = tk_find_lead_deadline();
}

/* Needs a transaction. */
static void
log_early_end(const List *outboxes, const char *reason)
{
	const ListCell *lc;

	foreach(lc, outboxes)
		ereport(LOG,
				(errmsg("pipeline \"%s\" may send new events of outbox %s before existing ones: %s",
						NameStr(tk_pipeline->entry->name), tk_qualified_name(lfirst_oid(lc)), reason)));
}

/* Is it a relay's copy whose existing events are still to come?  Supplied rows can be complete before their turn. */
static bool
awaits_relay(Oid relid)
{
	const TkCopiedTable *table = tk_copies_find(relid);
	TkSupply	supply;

	if (!tk_may_keep_events_for(relid) || !tk_is_relay_copy(relid))
		return false;
	if (table == NULL || !tk_find_supply(tk_pipeline->definition->pipeline_id, relid, &supply))
		return true;
	return !supply.is_refused && !tk_has_passed_supply(&supply, tk_wal_position());
}

/* Ends a relay's lead when no outbox awaits its existing events any more, or at a limit. */
static void
review_relay_lead(void)
{
	static int64 due_us = 0;
	TkKeptEvents state = tk_review_kept_events();
	List	   *awaited;

	if (state == TK_KEPT_WAITING && tk_now_us() < due_us)
		return;
	tk_transaction_begin();
	awaited = tk_filter_oids(tk_list_outboxes(), awaits_relay);
	if (state != TK_KEPT_WAITING)
		log_early_end(awaited, state == TK_KEPT_TOO_LONG ? TOO_LONG : "too many records are waiting");
	if (state != TK_KEPT_WAITING || awaited == NIL)
		tk_end_kept_events(awaited);
	tk_transaction_commit();
	MemoryContextSwitchTo(tk_pipeline->context);
	due_us = tk_deadline_in(RELAY_POLL_MS);
}

bool
tk_has_lead(void)
{
	static int64 known_lists = 0;

	if (unlikely(tk_has_kept_events()))
		review_relay_lead();
	if (likely(lead.outboxes == NIL && known_lists == tk_copies_count_lists()))
		return false;
	if (!tk_wal_has_reached_start() || tk_is_held())
		return false;
	if (lead.outboxes == NIL && tk_copies_has_any())
		begin_lead();
	known_lists = tk_copies_count_lists();
	return lead.outboxes != NIL;
}

/* Ends the lead, and logs the reason for each outbox that still has rows to send. */
static void
end_lead(const char *reason)
{
	tk_transaction_begin();
	log_early_end(tk_filter_oids(lead.outboxes, tk_copies_has_unread), reason);
	tk_transaction_commit();
	MemoryContextSwitchTo(tk_pipeline->context);
	list_free(lead.outboxes);
	memset(&lead, 0, sizeof(lead));
}

/* Can the outbox's remaining rows be read before the stream goes on? */
static bool
has_leading_rows(Oid relid)
{
	const TkCopiedTable *table = tk_copies_find(relid);

	return tk_copies_has_unread(relid) && table != NULL && !table->overlaps_stream;
}

/* Has the table of the last chunk more blocks left than a lead can read? */
static bool
is_too_much_left(void)
{
	TkPipelineEntry *entry = tk_pipeline->entry;

	return OidIsValid(pg_atomic_read_u32(&entry->copied_table)) &&
		pg_atomic_read_u64(&entry->copied_blocks) > pg_atomic_read_u64(&entry->copied_block) + LEAD_BLOCKS;
}

/*
 * Returns why the lead ends, or NULL.  "wait" is what has kept this step from reading a chunk.  The first case includes
 * the usual end, at which no outbox has rows left, and so no reason is logged.
 */
static const char *
find_end(TkCopyWait wait)
{
	if (lead.has_begun && (!tk_any_oid(lead.outboxes, has_leading_rows) || tk_copies_current()->repeat))
		return "a snapshot must wait for the stream";
	if (wait == TK_COPY_WAITS_LOCK && tk_ms_until(lead.patience_ends_us) == 0)
		return "a session holds a lock";
	if (wait == TK_COPY_WAITS_STANDBY)
		return "too much WAL is waiting";
	return tk_ms_until(lead.ends_us) == 0 || is_too_much_left() ? TOO_LONG : NULL;
}

/* Begins the snapshots or reads a chunk.  Otherwise returns false, with the cause and the time for another try. */
static bool
take_step(TkCopyWait *wait, long *timeout)
{
	if (!lead.has_begun)
	{
		lead.has_begun = tk_snapshot_begin_early(lead.outboxes);
		*wait = lead.has_begun ? TK_COPY_WAITS_NOT : TK_COPY_WAITS_LOCK;
		return lead.has_begun;
	}
	if (tk_scan_current_table(timeout))
		return true;
	*wait = (TkCopyWait) pg_atomic_read_u32(&tk_pipeline->entry->copy_waits);
	return false;
}

void
tk_advance_lead(void)
{
	long		timeout = RETRY_MS;
	TkCopyWait	wait = TK_COPY_WAITS_NOT;
	bool		has_advanced = take_step(&wait, &timeout);
	const char *reason;

	if (wait != TK_COPY_WAITS_LOCK)
		lead.patience_ends_us = 0;
	else if (lead.patience_ends_us == 0)
		lead.patience_ends_us = tk_deadline_in(LOCK_PATIENCE_MS);
	reason = find_end(wait);
	if (reason != NULL)
		end_lead(reason);
	else if (!has_advanced)
		tk_sleep_briefly(timeout);
	tk_poll_producers();
}
