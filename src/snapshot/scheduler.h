/*
 * scheduler.h
 *	  The table kafka.snapshot: for which tables a copy of the existing rows is
 *	  asked for, under way, or done.
 */
#ifndef TK_SCHEDULER_H
#define TK_SCHEDULER_H

#include "postgres.h"

#include "access/xlogdefs.h"

#include "decode/copies.h"
#include "tables/leaves.h"

/*
 * For a pipeline whose slot was just made, in the transaction that says so:
 * notes which rows of its tables the stream, which begins at that position, will
 * not send.  next: the next transaction id before the slot was made.  To be called inside tk_transaction_begin/commit.
 */
extern void tk_snapshot_begin_stream(XLogRecPtr position, uint64 next);

/*
 * For a start that goes on from an accepted position, in the transaction that says so: copies
 * under way begin again, because rows may have been replaced by what is left out.
 */
extern void tk_snapshot_accept(void);

/*
 * For a start that moves to an empty cluster, in the transaction that says so: asks for the rows that the stream, which
 * begins at that position, will not send.
 */
extern void tk_snapshot_move(XLogRecPtr position);

/* At a start, once decoding has been set up: reads what is to be copied.  start: where the stream goes on. */
extern void tk_snapshot_load(XLogRecPtr start);

/* DDL has let this set of tables join or leave, and may have changed their snapshots.  Needs a transaction. */
extern void tk_snapshot_reload(const List *relids);

/*
 * To be called often: notes which copies Kafka has, looks for tables that have joined the
 * publications, and begins the copies that were asked for.  Lowers *timeout (in ms) if
 * something has to be tried again.
 */
extern void tk_snapshot_serve(long *timeout);

/*
 * Stores which copies have to begin again: see tk_copies_repeat().  To be called between the record that has led to
 * that and the end of the open checkpoint, which has rows without their large values.  It then ends behind what is
 * stored here, so that no failover can bring one without the other, unless the reader is far behind.
 */
extern void tk_snapshot_note_repeated(void);

/* Begins these outboxes' snapshots ahead of the reader, as far as that is safe.  False: it has to be tried again. */
extern bool tk_snapshot_begin_early(const List *outboxes);

/* All rows of the table are in the open checkpoint, or in earlier ones. */
extern void tk_snapshot_finished(const TkCopiedTable *table);

/* The copy of the table begins again, behind the others.  False: it has to be tried again. */
extern bool tk_snapshot_begin_again(const TkCopiedTable *table);

/*
 * Somebody has locked the table, or one that is read together with it.  If that lasts, the tables after the snapshot with
 * the number "last" come first.
 */
extern void tk_snapshot_postpone(const TkCopiedTable *table, int64 last);

/* Gives adjacent numbers to the snapshots of these tables, which have sent no row.  False: it has to be tried again. */
extern bool tk_snapshot_gather(const List *relids);

/* A relay can't supply the table's rows, and has warned of that.  False: it has to be tried again. */
extern bool tk_snapshot_cancel(const TkCopiedTable *table);

#endif							/* TK_SCHEDULER_H */
