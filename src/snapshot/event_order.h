/*
 * event_order.h
 *	  Chooses the order of an outbox's existing events, and gives a row its rank in that order.
 */
#ifndef TK_EVENT_ORDER_H
#define TK_EVENT_ORDER_H

#include "postgres.h"

#include "access/htup.h"
#include "utils/relcache.h"

#include "base/checkpoint_data.h"
#include "pipelines/definitions.h"

/* A rank's place has 16 bits for the partition, 32 for the block and 16 for the offset. */
#define TK_RANK_PARTITION_SHIFT 48
#define TK_RANK_BLOCK_SHIFT 16

/*
 * Returns the outbox's column that gives the order, or InvalidAttrNumber if only the age of the rows does.  "leaf" is the
 * outbox or one of its partitions.  Both must be locked.  "entry" has the outbox's options, and may be NULL.
 */
extern AttrNumber tk_choose_order_column(Oid outbox, const TkTableEntry *entry, Relation leaf);

/* Returns the leaf's number of that column, or InvalidAttrNumber if the column is gone or can't give an order. */
extern AttrNumber tk_find_order_column(Oid outbox, AttrNumber column, Relation leaf);

/* Returns a row's rank, without its partition.  "column" is the leaf's.  The row's transaction is older than "xmax". */
extern TkEventRank tk_rank_event(HeapTuple row, Relation leaf, AttrNumber column, uint64 xmax);

#endif							/* TK_EVENT_ORDER_H */
