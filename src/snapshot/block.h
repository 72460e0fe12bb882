/*
 * block.h
 *	  Finds the rows of a block that exist according to the commit log.
 */
#ifndef TK_SNAPSHOT_BLOCK_H
#define TK_SNAPSHOT_BLOCK_H

#include "postgres.h"

#include "access/htup_details.h"
#include "storage/bufmgr.h"
#include "utils/relcache.h"
#include "utils/snapshot.h"

typedef struct TkBlockRow
{
	HeapTupleData tuple;		/* points into the buffer */
	TransactionId changer;		/* an open transaction that has updated or deleted the row; invalid if there is
								 * none */
} TkBlockRow;

typedef struct TkBlockRows
{
	Buffer		buffer;			/* pinned; the caller releases it */
	int			n;
	TkBlockRow	rows[MaxHeapTuplesPerPage];
} TkBlockRows;

/*
 * Finds the rows whose writer has committed, and that no committed transaction has updated or deleted.  Unlike for a
 * query, a transaction counts as committed while it waits for a synchronous standby.  "snapshot" is a recent one, which
 * keeps VACUUM from removing the TOASTed values of these rows.
 */
extern void tk_read_block(Relation rel, BlockNumber block, BufferAccessStrategy strategy, Snapshot snapshot,
						  TkBlockRows *found);

#endif							/* TK_SNAPSHOT_BLOCK_H */
