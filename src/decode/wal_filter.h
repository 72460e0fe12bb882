/*
 * wal_filter.h
 *	  Chooses the changes of a large transaction that needn't be kept, and checks the choice at replay.
 */
#ifndef TK_WAL_FILTER_H
#define TK_WAL_FILTER_H

#include "postgres.h"

#include "replication/logical.h"

#include "decode/packing.h"

/* What the filter knows of one top transaction */
typedef struct TkWalFilter TkWalFilter;

/* The filter is allocated in the current memory context, and ends with it. */
extern TkWalFilter *tk_filter_create(LogicalDecodingContext *ctx, ReorderBufferTXN *top);

/*
 * Shall this change of a row be dropped?  It comes from the record that was read last.  The filter must see all such
 * changes of its transaction from its creation on, in their order.
 */
extern bool tk_filter_drops(TkWalFilter *filter, const ReorderBufferChange *change);

/*
 * To be called where dropped changes would have been replayed.  Returns how many of them PostgreSQL would have
 * delivered.  Restarts the worker if they may have to be sent.
 */
extern int64 tk_filter_verify(const TkDropped *dropped);

#endif							/* TK_WAL_FILTER_H */
