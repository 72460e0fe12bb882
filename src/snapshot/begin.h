/*
 * begin.h
 *	  Gives waiting snapshots their sets and their numbers.
 *
 * The functions that change snapshots need the transaction of tk_transaction_begin(), and the pipeline's lock.
 */
#ifndef TK_SNAPSHOT_BEGIN_H
#define TK_SNAPSHOT_BEGIN_H

#include "postgres.h"

#include "access/xlogdefs.h"

#include "pipelines/snapshot_state.h"

/* Gives all snapshots in this state their sets, for a stream that sends what commits from this position on. */
extern void tk_prepare_snapshots(TkSnapshotState state, XLogRecPtr position);

/* The same for the snapshots of these tables that are REQUESTED. */
extern void tk_prepare_requested(const List *relids, XLogRecPtr position);

/* Returns a number that is after those of all other snapshots. */
extern int64 tk_find_snapshot_number(void);

/*
 * At a start, when Kafka's position is known: begins the snapshots that have their sets and needn't wait for the
 * reader.
 */
extern void tk_begin_prepared_snapshots(void);

/*
 * Begins the snapshot of each of these outboxes whose set is fixed, and has no event that the stream sends.  Such a
 * snapshot needs no gate, because an event has no older version.  Ordinary tables that have sent no row are postponed.
 */
extern void tk_begin_before_gate(const List *outboxes);

/* Returns the set of tables and partitions whose rows are events.  Needs a transaction, but not the lock. */
extern List *tk_list_outboxes(void);

/* Returns the outbox to which a table of that set belongs. */
extern Oid	tk_find_outbox(Oid relid);

/* Remembers which of these (TkSnapshot) are waiting, so that the next two functions needn't read the catalog. */
extern void tk_note_waiting_snapshots(const List *snapshots);
extern bool tk_has_waiting_snapshots(void);
extern bool tk_has_due_snapshots(void);

/* Begins all that can begin at the reader's position. */
extern void tk_begin_due_snapshots(void);

/*
 * This set of tables may have joined once more, so the reader has to pass a newer position before they begin.  The other
 * tables keep their position, so that steady DDL can't starve them.
 */
extern void tk_hold_back_at_gate(const List *relids);

#endif							/* TK_SNAPSHOT_BEGIN_H */
