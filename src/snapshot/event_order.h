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
#include "protocol/snapshot_set.h"

/*
 * Returns the outbox's column that gives the order, or InvalidAttrNumber if only the age of the rows does.  "leaf" is the
 * outbox or one of its partitions.  Both must be locked.
 */
extern AttrNumber tk_choose_order_column(Oid outbox, Relation leaf);

/* Returns the leaf's number of that column, or InvalidAttrNumber if the column is gone or can't give an order. */
extern AttrNumber tk_find_order_column(Oid outbox, AttrNumber column, Relation leaf);

/* Returns the rank of a row that the snapshot with this set sends, without its place.  "column" is the leaf's. */
extern TkEventRank tk_rank_event(HeapTuple row, Relation leaf, AttrNumber column, const TkSnapshotSet *set);

#endif							/* TK_EVENT_ORDER_H */
