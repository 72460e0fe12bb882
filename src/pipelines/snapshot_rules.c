/*
 * snapshot_rules.c
 *	  The transitions of a table's snapshot: see snapshot_rules.h.
 */
#include <string.h>

#include "pipelines/snapshot_rules.h"

#define FROM(state) (1U << TK_SNAPSHOT_##state)
#define WAITING (FROM(REQUESTED) | FROM(JOINING) | FROM(MOVED) | FROM(READY))
#define UNFINISHED (WAITING | FROM(COPYING))
#define KNOWN (UNFINISHED | FROM(DONE))
#define ANY (KNOWN | FROM(NONE))

/* As the target of a transition: the state stays. */
#define SAME TK_SNAPSHOT_STATES

typedef struct Transition
{
	unsigned	from;
	TkSnapshotState to;
} Transition;

static const Transition transitions[TK_SNAPSHOT_EVENTS] = {
	/* The set at the reader's position would lack the open transactions that these two may be waiting for. */
	[TK_ON_REQUEST] = {ANY & ~(FROM(JOINING) | FROM(MOVED)), TK_SNAPSHOT_REQUESTED},
	[TK_ON_NEW_SLOT] = {UNFINISHED, TK_SNAPSHOT_REQUESTED},
	[TK_ON_JOIN] = {ANY, TK_SNAPSHOT_JOINING},

	/* A snapshot without its final set may be wanted for something that has happened after the lock. */
	[TK_ON_JOIN_LOCKED] = {FROM(NONE) | FROM(READY) | FROM(COPYING) | FROM(DONE), TK_SNAPSHOT_READY},
	[TK_ON_MOVE] = {UNFINISHED & ~FROM(REQUESTED), TK_SNAPSHOT_MOVED},
	[TK_ON_PREPARE] = {WAITING & ~FROM(READY), TK_SNAPSHOT_READY},
	[TK_ON_BEGIN] = {FROM(READY), TK_SNAPSHOT_COPYING},
	[TK_ON_POSTPONE] = {FROM(COPYING), TK_SNAPSHOT_COPYING},
	[TK_ON_FINISH] = {FROM(COPYING), TK_SNAPSHOT_DONE},
	[TK_ON_CANCEL] = {UNFINISHED, TK_SNAPSHOT_DONE},
	[TK_ON_BORN] = {FROM(NONE) | FROM(DONE), TK_SNAPSHOT_DONE},
	[TK_ON_SPARE] = {FROM(NONE) | FROM(DONE), TK_SNAPSHOT_DONE},
	[TK_ON_UPGRADE] = {KNOWN, SAME},
	[TK_ON_FORGET] = {KNOWN, TK_SNAPSHOT_NONE}
};

static const char *const repetition_names[TK_REPETITIONS] = {
	[TK_REPEAT_RESYNC] = "resync",
	[TK_REPEAT_REWRITE] = "rewrite",
	[TK_REPEAT_OPTIONS] = "new options",
	[TK_REPEAT_AWAY] = "not published",
	[TK_REPEAT_WRITERS] = "open transactions",
	[TK_REPEAT_GAP] = "lost WAL",
	[TK_REPEAT_VALUES] = "missing values"
};

bool
tk_is_snapshot_waiting(const TkSnapshot *snapshot)
{
	return (WAITING & 1U << snapshot->state) != 0;
}

/*
 * A snapshot that begins again gets a new number, because Kafka's position may be beyond the old one.  If it is still
 * waiting, its first reason stays, unless the user asks for all rows.
 */
static void
begin_again(TkSnapshot *snapshot, TkRepetition repetition)
{
	if (!tk_is_snapshot_waiting(snapshot) || snapshot->repetition == TK_REPEAT_NONE || repetition == TK_REPEAT_RESYNC)
		snapshot->repetition = repetition;
	snapshot->number = 0;
	snapshot->bounds.last_row = TK_ALL_ROWS;
}

bool
tk_apply_snapshot_event(TkSnapshot *snapshot, const TkSnapshotEvent *event)
{
	const Transition *transition = &transitions[event->kind];
	TkSnapshotBounds *bounds = &snapshot->bounds;

	if ((transition->from & 1U << snapshot->state) == 0)
		return false;
	switch (event->kind)
	{
		case TK_ON_REQUEST:
		case TK_ON_NEW_SLOT:
			begin_again(snapshot, event->repetition);
			bounds->set = NULL;
			bounds->joined = 0;
			if (event->kind == TK_ON_NEW_SLOT)
				bounds->publishers = 0;
			break;
		case TK_ON_JOIN:
			begin_again(snapshot, event->repetition);
			*bounds = event->bounds;
			bounds->set = NULL;
			bounds->last_row = TK_ALL_ROWS;
			break;
		case TK_ON_JOIN_LOCKED:
			begin_again(snapshot, event->repetition);
			*bounds = event->bounds;
			break;
		case TK_ON_MOVE:
			begin_again(snapshot, event->repetition);
			if (snapshot->state == TK_SNAPSHOT_JOINING)
				bounds->set = event->bounds.set;
			break;
		case TK_ON_PREPARE:
			bounds->set = event->bounds.set;
			bounds->file = event->bounds.file;
			bounds->publishers = event->bounds.publishers;
			snapshot->number = 0;
			break;
		case TK_ON_BEGIN:
		case TK_ON_POSTPONE:
			snapshot->number = event->number;
			break;
		case TK_ON_FINISH:
		case TK_ON_CANCEL:
		case TK_ON_BORN:
		case TK_ON_SPARE:
		case TK_ON_UPGRADE:
			bounds->publishers = event->bounds.publishers;
			break;
		case TK_ON_FORGET:
			*snapshot = (TkSnapshot)
			{
				.table = snapshot->table,.bounds.last_row = TK_ALL_ROWS
			};
			break;
		case TK_SNAPSHOT_EVENTS:
			return false;
	}
	if (transition->to == SAME)
		return true;
	snapshot->state = transition->to;
	snapshot->cancelled = event->kind == TK_ON_CANCEL || event->kind == TK_ON_SPARE;
	return true;
}

/*
 * A number that Kafka is beyond would say that the table is copied.  The snapshots that had such numbers may be gone.
 */
int64_t
tk_next_snapshot_number(int64_t copied, int64_t stored)
{
	return (copied > stored ? copied : stored) + 1;
}

/* Kafka has only one position, so a table of which it has some rows keeps its place. */
bool
tk_is_amid_events(int64_t number, const TkCopied *copied)
{
	return copied->block > 0 && number <= (int64_t) copied->events.last;
}

bool
tk_may_postpone_snapshot(int64_t number, const TkCopied *copied)
{
	return (copied->number != number || copied->block == 0) && !tk_is_amid_events(number, copied);
}

const char *
tk_repetition_name(TkRepetition repetition)
{
	return repetition_names[repetition];
}

TkRepetition
tk_find_repetition(const char *name)
{
	for (int i = TK_REPEAT_NONE + 1; name != NULL && i < TK_REPETITIONS; i++)
	{
		if (strcmp(name, repetition_names[i]) == 0)
			return (TkRepetition) i;
	}
	return TK_REPEAT_NONE;
}

/*
 * The last blocks may have had nothing to send, and so no checkpoint.  Then the stream must have what their snapshot
 * has seen: after a crash it would not know any more that the table was being copied.
 */
int64_t
tk_find_finished(TkFinishing *finishing, int64_t committed, bool idle, uint64_t position)
{
	const TkSnapshotsRead *next = &finishing->next;

	if (next->number == 0)
	{
		finishing->next = finishing->newest;
		finishing->newest.number = 0;
	}
	return committed >= next->checkpoint || (idle && position >= next->horizon) ? next->number : 0;
}
