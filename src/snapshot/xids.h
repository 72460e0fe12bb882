/*
 * xids.h
 *	  The transactions whose rows are copied, when the copy of a table begins.
 */
#ifndef TK_SNAPSHOT_XIDS_H
#define TK_SNAPSHOT_XIDS_H

#include "postgres.h"

#include "access/htup.h"
#include "access/xlogdefs.h"

#include "decode/copies.h"

/*
 * The transactions that have committed before "position", from which on the
 * stream sends everything: as text of type pg_snapshot.
 */
extern char *tk_snapshot_existing(XLogRecPtr position);

/* All transactions before this one (with its epoch) have ended. */
extern uint64 tk_snapshot_oldest_running(void);

/* At a start: waits until the commit log has all that an earlier process may have sent. */
extern void tk_snapshot_note_ending(void);

/*
 * Tells whether the snapshot with this set sends what the transaction "xid" and all of "xids" (xid[]) have written.
 * "xid" may be invalid.
 */
extern bool tk_set_has_writers(const char *text, TransactionId xid, Datum xids);

/* Reads a set, which the caller frees. */
extern void tk_parse_set(const char *text, TkSnapshotSet *set);

/* Returns the set that has the transactions of both. */
extern char *tk_unite_sets(const char *first, const char *second);

/* A block that a snapshot reads */
typedef struct TkCopiedBlock
{
	TkCopiedTable *table;
	uint64		next;			/* the server's next transaction id after the block was read; 0: not known yet */
} TkCopiedBlock;

/* Does the snapshot send this row of a TkCopiedBlock, and not the stream? */
extern bool tk_is_copied_row(HeapTuple row, void *block);

#endif							/* TK_SNAPSHOT_XIDS_H */
