/*
 * block.c
 *	  Finds the rows of a block that exist according to the commit log.
 *
 * The stream sends a transaction when its commit is in the WAL.  Queries see it only when it has stopped waiting for
 * synchronous standbys, which with remote_apply can be much later.  Under steady load some sent transaction is then
 * always invisible.  So a snapshot's answer is corrected by the commit log, which is written before that wait.
 *
 * The snapshot itself stays as it is.  If it took such a transaction for ended, PostgreSQL would set hint bits for it,
 * and other sessions could update its rows without waiting for it.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/transam.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "snapshot/block.h"

/* Was the row written by a transaction that has committed, though the snapshot doesn't see that yet? */
static bool
has_unseen_writer(HeapTupleHeader header, Snapshot snapshot)
{
	TransactionId xmin = HeapTupleHeaderGetXmin(header);

	return !HeapTupleHeaderXminInvalid(header) && TransactionIdIsNormal(xmin) && XidInMVCCSnapshot(xmin, snapshot) &&
		TransactionIdDidCommit(xmin);
}

/* Returns the transaction that has updated or deleted the row; invalid if there is none. */
static TransactionId
find_changer(HeapTupleHeader header)
{
	if ((header->t_infomask & HEAP_XMAX_INVALID) != 0 || HEAP_XMAX_IS_LOCKED_ONLY(header->t_infomask))
		return InvalidTransactionId;
	return HeapTupleHeaderGetUpdateXid(header);
}

/* Tells whether the row exists, and sets its changer.  The buffer is locked. */
static bool
judge_row(TkBlockRow *row, Buffer buffer, Snapshot snapshot)
{
	TransactionId changer;

	if (!HeapTupleSatisfiesVisibility(&row->tuple, snapshot, buffer) && !has_unseen_writer(row->tuple.t_data, snapshot))
		return false;
	changer = find_changer(row->tuple.t_data);
	if (!TransactionIdIsValid(changer))
		return true;
	if (TransactionIdDidCommit(changer))
		return false;
	if (XidInMVCCSnapshot(changer, snapshot) && !TransactionIdDidAbort(changer))
		row->changer = changer;
	return true;
}

void
tk_read_block(Relation rel, BlockNumber block, BufferAccessStrategy strategy, Snapshot snapshot, TkBlockRows *found)
{
	Page		page;
	OffsetNumber last;

	found->n = 0;
	found->buffer = ReadBufferExtended(rel, MAIN_FORKNUM, block, RBM_NORMAL, strategy);
	LockBuffer(found->buffer, BUFFER_LOCK_SHARE);
	page = BufferGetPage(found->buffer);
	last = Min(PageGetMaxOffsetNumber(page), MaxHeapTuplesPerPage);
	for (OffsetNumber offset = FirstOffsetNumber; offset <= last; offset++)
	{
		ItemId		item = PageGetItemId(page, offset);
		TkBlockRow *row = &found->rows[found->n];

		if (!ItemIdIsNormal(item))
			continue;
		row->tuple.t_data = (HeapTupleHeader) PageGetItem(page, item);
		row->tuple.t_len = ItemIdGetLength(item);
		row->tuple.t_tableOid = RelationGetRelid(rel);
		ItemPointerSet(&row->tuple.t_self, block, offset);
		row->changer = InvalidTransactionId;
		if (PageIsAllVisible(page) || judge_row(row, found->buffer, snapshot))
			found->n++;
	}
	LockBuffer(found->buffer, BUFFER_LOCK_UNLOCK);
}
