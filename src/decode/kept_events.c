/*
 * kept_events.c
 *	  Keeps the records of a relay's pipeline back until an outbox's existing events have come, and puts those first.
 *
 * This is a relay's form of a "lead" (../snapshot/lead.c).  A relay supplies an outbox's rows through the WAL, in the
 * order of their key, and among newer events.  Or it must fill its copy first.  So from the outbox's first event on,
 * all records stay in memory, and their checkpoint stays open.  When the last existing event has come, the existing
 * events are moved to the front, in the order of their ranks (../snapshot/event_order.c).
 *
 * Only the order within one checkpoint changes, so each event still comes once.  A crash leaves none of these records
 * in Kafka, and the next start reads the same WAL and keeps them again.
 *
 * At a limit the records that have come are sorted and released, and the snapshot goes on beside the stream.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "decode/copies.h"
#include "decode/kept_events.h"
#include "decode/sent_events.h"
#include "emit/encoding.h"
#include "emit/suspect.h"
#include "emit/transaction.h"
#include "own_catalog/oids.h"
#include "protocol/append.h"
#include "protocol/pipeline.h"

/* The longest lead, and the most that a relay's lead keeps */
#define LEAD_MS TK_PAUSE(30000)
#define KEPT_BYTES_MAX ((size_t) 64 * 1024 * 1024)
#define KEPT_RECORDS_MAX 500000

typedef struct ExistingEvent
{
	TkEventRank rank;
	int			index;			/* of its record among the gathered ones */
} ExistingEvent;

static struct
{
	TkKeptEvents state;
	int64		ends_us;
	uint64		position;		/* as the header pg.lsn has it; before that of each kept record */
	int			first;			/* the index of the first kept record */
	int			next;			/* the index that the event in work gets */
	StringInfoData existing;	/* of ExistingEvent, in TopMemoryContext */
}			kept;

static bool is_allowed = false;
static List *late_tables = NIL; /* a set of OIDs, in TopMemoryContext */

int64
tk_find_lead_deadline(void)
{
	return tk_deadline_in(Min(LEAD_MS, tk_pipeline->transaction_timeout / 4));
}

/* An earlier process may have ended amid a lead. */
void
tk_allow_kept_events(bool has_relay)
{
	is_allowed = has_relay;
	if (kept.state == TK_KEPT_NONE)
		pg_atomic_write_u64(&tk_pipeline->entry->kept_until_us, 0);
}

bool
tk_has_kept_events(void)
{
	return kept.state != TK_KEPT_NONE;
}

bool
tk_may_keep_events_for(Oid relid)
{
	return tk_copies_has_unread(relid) && !tk_oid_set_has(late_tables, relid);
}

/* The events of a stored outbox have no ranks here, because they come in their order. */
static int
compare_events(const void *first, const void *second)
{
	const ExistingEvent *a = first;
	const ExistingEvent *b = second;
	int			order = tk_compare_event_ranks(&a->rank, &b->rank);

	return order != 0 ? order : a->index - b->index;
}

/* Sinks take the headers pg.lsn and pg.seq for a version, so these must follow the new order. */
static void
release_records(TkKeptEvents state)
{
	ExistingEvent *events = (ExistingEvent *) kept.existing.data;
	int			n = kept.existing.len / (int) sizeof(ExistingEvent);
	int		   *indexes = palloc(n * sizeof(int));

	qsort(events, n, sizeof(ExistingEvent), compare_events);
	for (int i = 0; i < n; i++)
	{
		indexes[i] = events[i].index;
		tk_renumber_header(indexes[i], "pg.lsn", kept.position);
		tk_renumber_header(indexes[i], "pg.seq", i + 1);
	}
	tk_check_buffer(tk_append_buffer(), NULL, 0);
	tk_move_gathered(kept.first, indexes, n);
	tk_keep_gathered(NULL);
	pg_atomic_write_u64(&tk_pipeline->entry->kept_until_us, 0);
	pfree(indexes);
	pfree(events);
	kept.state = state;
}

/* This is also called amid a transaction, which may be larger than the memory. */
static void
enforce_limits(void)
{
	if (tk_append_buffer()->len >= KEPT_BYTES_MAX || tk_count_gathered() >= KEPT_RECORDS_MAX)
		release_records(TK_KEPT_TOO_MUCH);
	else if (tk_now_us() >= kept.ends_us)
		release_records(TK_KEPT_TOO_LONG);
}

TkKeptEvents
tk_review_kept_events(void)
{
	if (kept.state == TK_KEPT_WAITING)
		enforce_limits();
	return kept.state;
}

static void
begin_keeping(void)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	initStringInfo(&kept.existing);
	MemoryContextSwitchTo(caller);
	kept.state = TK_KEPT_WAITING;
	kept.ends_us = tk_find_lead_deadline();
	kept.position = tk_shift_lsn(tk_emitted, tk_emitted->commit_lsn) - 1;
	kept.first = tk_count_gathered();
	tk_keep_gathered(enforce_limits);
	pg_atomic_write_u64(&tk_pipeline->entry->kept_until_us, (uint64) kept.ends_us);
}

/* Once events were sent, a lead comes too late.  After a refusal by Kafka, records must be sent one by one. */
void
tk_begin_kept_event(Oid relid)
{
	if (is_allowed && kept.state == TK_KEPT_NONE && !tk_has_sent_events(relid) && tk_may_keep_events_for(relid) &&
		!tk_has_open_refusal())
		begin_keeping();
	kept.next = tk_count_gathered();
}

/* An existing event has one record, which may be a dead letter, or none. */
void
tk_end_kept_event(const TkTuples *tuples)
{
	ExistingEvent event = {tuples->rank, kept.next};

	if (kept.state == TK_KEPT_WAITING && tuples->id.op == 'r' && tk_count_gathered() > kept.next)
		appendBinaryStringInfo(&kept.existing, (const char *) &event, sizeof(event));
}

void
tk_end_kept_events(const List *late)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	late_tables = tk_make_oid_set(list_concat(late_tables, late));
	MemoryContextSwitchTo(caller);
	if (kept.state == TK_KEPT_WAITING)
		release_records(TK_KEPT_NONE);
	kept.state = TK_KEPT_NONE;
}
