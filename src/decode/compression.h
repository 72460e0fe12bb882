/*
 * compression.h
 *	  Tells the rows that TimescaleDB moves into and out of its compressed form from those that applications change.
 */
#ifndef TK_COMPRESSION_H
#define TK_COMPRESSION_H

#include "postgres.h"

#include "access/heapam_xlog.h"
#include "access/xlogreader.h"
#include "replication/reorderbuffer.h"

#include "decode/tuple_reader.h"

/* So many of the replayed transaction's markers have begun something that no marker has ended yet. */
extern int	tk_open_markers;

/* Does this record of a logical message mark the start or end of TimescaleDB's work?  Anybody may have written it. */
extern bool tk_is_marker(XLogReaderState *record);

/* The replay has come to a transactional message.  Returns false if it is no marker. */
extern bool tk_pass_marker(const char *prefix);

/* Is the record a DELETE of a row that goes on in another table, as when an UPDATE changes its partition? */
static inline bool
tk_is_moving_delete(XLogReaderState *record)
{
	return XLogRecGetRmid(record) == RM_HEAP_ID && (XLogRecGetInfo(record) & XLOG_HEAP_OPMASK) == XLOG_HEAP_DELETE &&
		(((const xl_heap_delete *) XLogRecGetData(record))->flags & XLH_DELETE_IS_PARTITION_MOVE) != 0;
}

/* A change has no field for that.  This one is true for all other deletes, and they have no TOAST chunks to clear. */
static inline void
tk_mark_moving_delete(ReorderBufferChange *change)
{
	Assert(change->action == REORDER_BUFFER_CHANGE_DELETE && change->data.tp.clear_toast_afterwards);
	change->data.tp.clear_toast_afterwards = false;
}

/* A quick test that most changes fail. */
static inline bool
tk_may_be_move(const ReorderBufferChange *change)
{
	if (change->action == REORDER_BUFFER_CHANGE_DELETE)
		return tk_open_markers > 0 || !change->data.tp.clear_toast_afterwards;
	return tk_open_markers > 0 && change->action != REORDER_BUFFER_CHANGE_UPDATE;
}

/*
 * To be called for a change that may be a move, and for one of a table that may hold batches.  Returns true if it must
 * not be sent.  May turn it into a row of a snapshot.
 */
extern bool tk_follow_compression(const TkTable *table, TkTuples *tuples);

/* The replay of a transaction begins and ends. */
extern void tk_begin_moves(void);
extern void tk_end_moves(void);

/* A snapshot has read all rows that the table itself has.  Warns if it has compressed ones too. */
extern void tk_check_snapshot_of_chunk(Oid relid);

#endif							/* TK_COMPRESSION_H */
