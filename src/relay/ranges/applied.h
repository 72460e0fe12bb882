/*
 * applied.h
 *	  Relates a snapshot of the source to the transactions that the apply worker has committed.
 */
#ifndef TK_RELAY_RANGES_APPLIED_H
#define TK_RELAY_RANGES_APPLIED_H

#include "postgres.h"

#include "utils/snapshot.h"

/* For the apply worker, just before it commits the source's transaction with this id */
extern void tk_note_applied(TransactionId source_xid);

/*
 * The other functions are for a process that reads, and "seen" is a pg_snapshot of the source.  The first one reads the
 * worker's notes, and returns how many transactions are known.  The second one counts the times at which notes were
 * lost.
 */
extern int	tk_collect_applied(void);
extern int64 tk_count_applied_gaps(void);

/* Returns the id from which on the snapshot sees no transaction. */
extern uint64 tk_find_unseen_xid(Datum seen);

extern bool tk_sees_transaction(Datum seen, TransactionId source_xid);

/* Does the snapshot see the first "count" of the known transactions? */
extern bool tk_sees_applied(Datum seen, int count);

/* Forgets the transactions that the snapshot sees, as all later snapshots do too. */
extern void tk_forget_applied(Datum seen);

/*
 * Returns the relay's latest snapshot without the transactions that "seen" lacks.  The caller must hold a snapshot from
 * before their commits, so that the rows which they have replaced are still there. It must unregister the result.
 */
extern Snapshot tk_translate_snapshot(Datum seen);

#endif							/* TK_RELAY_RANGES_APPLIED_H */
