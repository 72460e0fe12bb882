/*
 * snapshot_set.h
 *	  Which rows of a table the copy sends: those that transactions have
 *	  written whose changes the stream doesn't send.  Pure C.
 *
 * Both send each version of a row once, because they go by the same question:
 * did the transaction that wrote it commit before the stream began, or after?
 * The set has the answer for each transaction.  Its text is that of PostgreSQL's
 * type pg_snapshot: the copy's rows are those that are visible in it.
 */
#ifndef TK_SNAPSHOT_SET_H
#define TK_SNAPSHOT_SET_H

#include <stdbool.h>
#include <stdint.h>

/* Transaction ids of 64 bits, with their epoch */
typedef struct TkSnapshotSet
{
	uint64_t	xmin;			/* older transactions are in the set */
	uint64_t	xmax;			/* this one and younger ones are not */
	int			nstreamed;		/* of those between, these are not; in ascending order */
	uint64_t   *streamed;		/* made by malloc */
} TkSnapshotSet;

/* Orders transaction ids of 64 bits (uint64_t), for qsort() and bsearch(). */
extern int	tk_compare_ids(const void *a, const void *b);

/*
 * Makes the set of all transactions before "xmax" but for those in "streamed",
 * which is sorted here.  The result is its text, made by malloc; NULL: there is
 * no memory.
 */
extern char *tk_snapshot_set_text(uint64_t xmax, uint64_t *streamed, int nstreamed);

/* Reads the text.  False: it is none, or there is no memory. */
extern bool tk_snapshot_set_parse(const char *text, TkSnapshotSet *set);
extern void tk_snapshot_set_free(TkSnapshotSet *set);

/* Returns the text of the set that has the transactions of both, as tk_snapshot_set_text() does. */
extern char *tk_snapshot_set_unite(const TkSnapshotSet *a, const TkSnapshotSet *b);

/*
 * Has that transaction written a row that is to be copied?  xid is what stands
 * in the row, "frozen" whether the row is frozen.  next: the next transaction id
 * of the server.
 */
extern bool tk_snapshot_set_has(const TkSnapshotSet *set, uint32_t xid, bool frozen, uint64_t next);

/* So many transactions have begun since that the ids in rows can't be told apart any more. */
extern bool tk_snapshot_set_has_expired(const TkSnapshotSet *set, uint64_t next);

#endif							/* TK_SNAPSHOT_SET_H */
