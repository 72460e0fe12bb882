/*
 * events.h
 *	  Sends the existing events of an outbox in their order, also across its partitions.
 */
#ifndef TK_SNAPSHOT_EVENTS_H
#define TK_SNAPSHOT_EVENTS_H

#include "postgres.h"

#include "decode/copies.h"
#include "snapshot/chunk.h"

/* What a chunk has done for an outbox */
typedef enum TkEventsPhase
{
	TK_EVENTS_WAITING,			/* nothing; the chunk's result tells why */
	TK_EVENTS_SCATTERED,		/* nothing, because other tables stand between its partitions */
	TK_EVENTS_SORTING,
	TK_EVENTS_SENDING,
	TK_EVENTS_SENT				/* it has sent the last event */
} TkEventsPhase;

typedef struct TkEventsStep
{
	TkEventsPhase phase;
	TkCopiedTable *table;		/* the one whose turn it is; afterwards the one that a failed chunk is about */
	int64		last;			/* the number of the last partition's snapshot */
	BlockNumber blocks;			/* of all partitions, as far as they are known */
	BlockNumber blocks_done;	/* the same share of these as of the work */
} TkEventsStep;

/* Do the rows of the table whose turn it is go through tk_send_events()?  Otherwise they go by blocks. */
extern bool tk_has_ordered_events(const TkCopiedTable *table);

/* Sorts or sends events until the chunk is over.  "rel" is step->table, which has passed tk_check_copied_table(). */
extern TkChunkResult tk_send_events(TkChunk *chunk, Relation rel, TkEventsStep *step);

/* Returns the partitions of the last step that was TK_EVENTS_SCATTERED, as OIDs. */
extern const List *tk_list_scattered_partitions(void);

/* Frees the memory and the file of an outbox whose turn is over.  "table" has the turn now, and may be NULL. */
extern void tk_forget_passed_events(const TkCopiedTable *table);

#endif							/* TK_SNAPSHOT_EVENTS_H */
