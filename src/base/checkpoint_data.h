/*
 * checkpoint_data.h
 *	  What a checkpoint is, for those who take it (protocol) and those who show
 *	  it (statistics).  Pure C.
 */
#ifndef TK_CHECKPOINT_DATA_H
#define TK_CHECKPOINT_DATA_H

#include <stdint.h>

/* The most that max_concurrent_checkpoints allows: each has a producer of its own, with its threads. */
#define TK_MAX_CONCURRENT_CHECKPOINTS 7

typedef enum TkCheckpointState
{
	TK_CHECKPOINT_NONE,			/* no record has been appended yet */
	TK_CHECKPOINT_OPEN,			/* a Kafka transaction is open, records are appended */
	TK_CHECKPOINT_TRIGGERED,	/* closed at a transaction boundary; Kafka is acknowledging its records */
	TK_CHECKPOINT_ACKNOWLEDGED, /* Kafka has acknowledged every record */
	TK_CHECKPOINT_PREPARED,		/* its row in kafka.checkpoint is durable */
	TK_CHECKPOINT_COMMITTED		/* Kafka has committed; the slot may be confirmed */
} TkCheckpointState;

#define TK_CHECKPOINT_STATES (TK_CHECKPOINT_COMMITTED + 1)

/* The place of an outbox's existing event in the order of sending.  The fields are compared one after the other. */
typedef struct TkEventRank
{
	uint64_t	value;			/* of the column that gives the order */
	uint64_t	xid;			/* the row's xmin */
	uint64_t	place;			/* its partition, block and offset */
} TkEventRank;

/* Returns a number below, equal to or above 0, as for qsort(). */
static inline int
tk_compare_event_ranks(const TkEventRank *a, const TkEventRank *b)
{
	if (a->value != b->value)
		return a->value < b->value ? -1 : 1;
	if (a->xid != b->xid)
		return a->xid < b->xid ? -1 : 1;
	return (a->place > b->place) - (a->place < b->place);
}

/* How far the existing events of an outbox have been sent: see snapshot/events.c */
typedef struct TkEventCursor
{
	uint64_t	last;			/* the number of the outbox's last snapshot; 0: no outbox is being sent in order */
	uint64_t	column;			/* the attnum of the column that gives the order; 0: the age gives it */
	TkEventRank rank;			/* the events up to this one are sent */
} TkEventCursor;

/* How far existing rows have been copied: see snapshot/scan.c */
typedef struct TkCopied
{
	int64_t		number;			/* the tables with lower numbers are done; 0: none was ever copied … */
	int64_t		block;			/* … and of this one the blocks before; or so many events, if the next field is set */
	TkEventCursor events;
} TkCopied;

typedef struct TkCheckpoint
{
	TkCheckpointState state;
	int64_t		id;				/* id of the open checkpoint, or of the next one if none is open */
	int			attempt;		/* counted from 1: how often a start has begun this checkpoint */
	uint64_t	start_lsn;		/* where the previous checkpoint ended */
	uint64_t	end_lsn;		/* where the last transaction in it ended */
	uint64_t	commit_lsn;		/* where the commit record of that transaction begins */
	int64_t		commit_us;		/* the time of that commit, since 1970; 0: it has no transaction */
	uint64_t	read_lsn;		/* how far the WAL had been read when it was triggered */
	int64_t		transactions;
	int64_t		records;		/* not counting the progress record */
	int64_t		bytes;			/* size of all keys and values */
	int64_t		dead_letters;	/* among the records: those that replace one that was too large for Kafka */
	TkCopied	copied;			/* with what is in it */
	uint64_t	horizon;		/* what was copied into it relies on the WAL up to here; 0: nothing was */
	int64_t		first_record_us;	/* when the first record was appended */
	int64_t		triggered_us;
	int64_t		acknowledged_us;
	int64_t		prepared_us;
	int64_t		committed_us;
} TkCheckpoint;

#endif							/* TK_CHECKPOINT_DATA_H */
