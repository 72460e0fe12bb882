/*
 * xids.h
 *	  The transactions whose rows are copied, when the copy of a table begins.
 */
#ifndef TK_SNAPSHOT_XIDS_H
#define TK_SNAPSHOT_XIDS_H

#include "postgres.h"

#include "access/xlogdefs.h"

/*
 * The transactions that have committed before "position", from which on the
 * stream sends everything: as text of type pg_snapshot.
 */
extern char *tk_snapshot_existing(XLogRecPtr position);

/* All transactions before this one (with its epoch) have ended. */
extern uint64 tk_snapshot_oldest_running(void);

/* At a start: what an earlier process has sent may not be visible yet.  copies.c is told of it. */
extern void tk_snapshot_note_ending(void);

/*
 * Tells whether the snapshot with this set sends what the transaction "xid" and all of "xids" (xid[]) have written.
 * "xid" may be invalid.
 */
extern bool tk_set_has_writers(const char *text, TransactionId xid, Datum xids);

#endif							/* TK_SNAPSHOT_XIDS_H */
