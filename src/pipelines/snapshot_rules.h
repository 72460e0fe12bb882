/*
 * snapshot_rules.h
 *	  The states of a table's snapshot, and the transitions between them.  Pure C: snapshot_state.c stores the results,
 *	  and the simulator runs the same functions.
 *
 *			 request						 prepare		  begin			   finish
 *	  NONE -----------> REQUESTED ---------------------> READY -------> COPYING -------> DONE
 *	   |	 join							 prepare	  ^	^			   |
 *	   +--------------> JOINING --------------------------+ |			   | move
 *	   |	 join_locked								  | |  prepare	   v
 *	   +--------------------------------------------------+ +----------- MOVED
 *
 * The first three events also let a snapshot begin again.  The table in snapshot_rules.c has all transitions.
 */
#ifndef TK_SNAPSHOT_RULES_H
#define TK_SNAPSHOT_RULES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/checkpoint_data.h"

typedef enum TkSnapshotState
{
	TK_SNAPSHOT_NONE,			/* nothing is known of the table */
	TK_SNAPSHOT_REQUESTED,		/* its set will be what has committed before the reader's position */
	TK_SNAPSHOT_JOINING,		/* its set will be the transactions before "joined", once they have ended */
	TK_SNAPSHOT_MOVED,			/* its set lacks what was sent under the table's earlier options */
	TK_SNAPSHOT_READY,			/* it has its set, and waits for the reader if it has joined */
	TK_SNAPSHOT_COPYING,		/* it has its number; Kafka knows how far it is */
	TK_SNAPSHOT_DONE,
	TK_SNAPSHOT_STATES
} TkSnapshotState;

/* Why a snapshot may send versions of rows that were sent before */
typedef enum TkRepetition
{
	TK_REPEAT_NONE,
	TK_REPEAT_RESYNC,
	TK_REPEAT_REWRITE,
	TK_REPEAT_OPTIONS,			/* the table has another topic, or other things are sent of it */
	TK_REPEAT_AWAY,				/* it was not published for a while */
	TK_REPEAT_WRITERS,			/* it has joined amid transactions of which the stream may send a part */
	TK_REPEAT_GAP,				/* the stream has left out WAL */
	TK_REPEAT_VALUES,			/* the stream has sent a row without some of its values */
	TK_REPETITIONS
} TkRepetition;

/* The place of a row in its table's file, and a value for "last_row" that leaves out no row */
#define TK_ROW_PLACE(block, offset) ((int64_t) (block) << 16 | (offset))
#define TK_ALL_ROWS INT64_MAX

/* Which rows a snapshot sends.  The stream sends all others. */
typedef struct TkSnapshotBounds
{
	const char *set;			/* their transactions: see protocol/snapshot_set.h; NULL: not known yet */
	uint64_t	joined;			/* the transactions before this one must have ended; 0: it was always published */
	uint32_t	file;			/* the bounds hold for this file of the table */
	int64_t		last_row;		/* rows after this place were written when the table had joined; 0: it was empty */
	uintptr_t	publishers;		/* the bounds hold while these publish it: see leaves.h; 0: not known */
} TkSnapshotBounds;

typedef struct TkSnapshot
{
	uint32_t	table;
	TkSnapshotState state;
	int64_t		number;			/* snapshots are read in this order; 0: none yet */
	TkSnapshotBounds bounds;
	TkRepetition repetition;
	bool		cancelled;		/* it is DONE, but Kafka lacks rows */
	int64_t		fixed_at;		/* as it was loaded: since when its set has been fixed; 0: it is not */
} TkSnapshot;

typedef enum TkSnapshotEventKind
{
	TK_ON_REQUEST,				/* all rows are wanted of a table that is published already */
	TK_ON_NEW_SLOT,				/* the stream begins, so nothing that was known of the table's past matters */
	TK_ON_JOIN,					/* it was published at some time before bounds.joined began */
	TK_ON_JOIN_LOCKED,			/* it was published while nobody else could write to it, with these bounds */
	TK_ON_MOVE,					/* its records change; bounds.set: that of a snapshot that is JOINING */
	TK_ON_PREPARE,				/* the worker has found the set, with file and publishers */
	TK_ON_BEGIN,				/* it gets this number */
	TK_ON_POSTPONE,				/* it gets a later number, and Kafka has none of its rows */
	TK_ON_FINISH,				/* Kafka has all of its rows */
	TK_ON_CANCEL,				/* the user doesn't want the remaining rows */
	TK_ON_BORN,					/* it had no rows when it was published */
	TK_ON_SPARE,				/* it was detached, and the user doesn't want its rows again */
	TK_ON_UPGRADE,				/* pg_upgrade has given it other publishers */
	TK_ON_FORGET,				/* it has left the pipeline */
	TK_SNAPSHOT_EVENTS
} TkSnapshotEventKind;

typedef struct TkSnapshotEvent
{
	TkSnapshotEventKind kind;
	TkRepetition repetition;	/* of the events that let a snapshot begin again */
	int64_t		number;
	TkSnapshotBounds bounds;
	int64_t		fixed_at;		/* when the bounds were found; 0: in this transaction */
} TkSnapshotEvent;

/* The only function that changes a snapshot.  Returns false, and changes nothing, if its state has no such event. */
extern bool tk_apply_snapshot_event(TkSnapshot *snapshot, const TkSnapshotEvent *event);

/* Is the snapshot asked for, and has no number yet? */
extern bool tk_is_snapshot_waiting(const TkSnapshot *snapshot);

/*
 * Returns a number for TK_ON_BEGIN or TK_ON_POSTPONE, from that of the open checkpoint and the highest that is stored.
 */
extern int64_t tk_next_snapshot_number(int64_t copied, int64_t stored);

/* Is this unfinished snapshot one of an outbox whose events have begun, when the open checkpoint is at that position? */
extern bool tk_is_amid_events(int64_t number, const TkCopied *copied);

/* May the snapshot with this number give way to later ones, when the open checkpoint is at that position? */
extern bool tk_may_postpone_snapshot(int64_t number, const TkCopied *copied);

/* Convert between repetitions and the words of the views.  NULL stands for none. */
extern const char *tk_repetition_name(TkRepetition repetition);
extern TkRepetition tk_find_repetition(const char *name);

/* The snapshots with lower numbers are read, and their last rows are in this checkpoint. */
typedef struct TkSnapshotsRead
{
	int64_t		number;			/* 0: none */
	int64_t		checkpoint;
	uint64_t	horizon;		/* they rely on the WAL up to here */
} TkSnapshotsRead;

/* Snapshots that are read but not DONE.  The worker sets "newest", and clears "next" when it has finished those. */
typedef struct TkFinishing
{
	TkSnapshotsRead newest;
	TkSnapshotsRead next;		/* it stays while newer ones are read, so that Kafka catches up with it */
} TkFinishing;

/*
 * Returns the number below which snapshots may be finished now, or 0.  committed: Kafka's latest checkpoint.  idle: no
 * checkpoint is open or on its way.  position: the reader's.
 */
extern int64_t tk_find_finished(TkFinishing *finishing, int64_t committed, bool idle, uint64_t position);

#endif							/* TK_SNAPSHOT_RULES_H */
