/*
 * committable.h
 *	  The table kafka.checkpoint, by which a start knows what a crash has interrupted.
 */
#ifndef TK_COMMITTABLE_H
#define TK_COMMITTABLE_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "datatype/timestamp.h"

#include "nodes/pg_list.h"

#include "protocol/checkpoint.h"
#include "protocol/recovery.h"

/*
 * All functions need a transaction: that of tk_transaction_begin(), or, for
 * tk_committable_prepare() and tk_committable_mark(), that of tk_write_begin().
 */

/* Must be called once, before the others. */
extern void tk_committable_init(void);

/* confirmed: the slot's position (Invalid if there is no slot).  held: the id of the checkpoint that Kafka holds. */
extern void tk_committables_load(int32 pipeline_id, XLogRecPtr confirmed, int64 held, TkCommittables *result);

/*
 * Returns the end of the newest checkpoint whose row says "committed"; Invalid: there is none.  Works on a standby, and
 * before tk_committable_init().
 */
extern XLogRecPtr tk_committable_end(int32 pipeline_id);

/* Returns the transactional ids that the rows name: a List of char *. */
extern List *tk_committable_transactional_ids(int32 pipeline_id);

/* Step 3 of a checkpoint: writes its row as prepared, and marks the one before as committed. */
extern void tk_committable_prepare(int32 pipeline_id, int retained, const TkCheckpoint *checkpoint,
								   const TkKafkaTransaction *transaction, TimeLineID timeline,
								   TimestampTz triggered_at, TimestampTz previous_committed_at);

/* Reads the row that a start finds prepared; false: there is none. */
extern bool tk_committable_prepared(int32 pipeline_id, TkPrepared *result);

/* Marks the last checkpoint of an idle pipeline as committed; otherwise the next checkpoint does that. */
extern void tk_committable_mark(int32 pipeline_id, int retained, int64 checkpoint_id, TimestampTz committed_at);

/*
 * The verdict of recovery on the prepared row: committed if its id is at most "held",
 * the checkpoint that Kafka holds; else aborted.  A row that ends at or below
 * "confirmed" was not in doubt, only not marked yet, so its outcome stays.
 * redriven: this start has committed the row's Kafka transaction.  skipped: an
 * aborted checkpoint is not sent again.  reason: why it is aborted (may be NULL).
 */
extern void tk_committable_settle(int32 pipeline_id, int64 held, XLogRecPtr confirmed, bool redriven, bool skipped,
								  const char *reason);

/* Writes a committed row for the checkpoint that Kafka holds, and removes rows that contradict it. */
extern void tk_committable_adopt(int32 pipeline_id, int retained, int64 checkpoint_id, XLogRecPtr end_lsn,
								 TimeLineID timeline);

/* Moves each row to its place after a change of retained_checkpoints.  If two have the same place the newer one stays. */
extern void tk_committable_rearrange(int32 pipeline_id, int retained);

/*
 * The slot is about to move from "confirmed" without Kafka (worker/shedder.c).  Until tk_committable_settle() its position
 * then doesn't prove that a prepared checkpoint has committed.
 */
extern void tk_committable_give_way(int32 pipeline_id, XLogRecPtr confirmed);

#endif							/* TK_COMMITTABLE_H */
