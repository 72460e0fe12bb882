/*
 * copies.h
 *	  The tables whose existing rows are being copied, for those who decode the
 *	  WAL meanwhile.  snapshot/scan.c makes the copies.
 */
#ifndef TK_COPIES_H
#define TK_COPIES_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "nodes/pg_list.h"

#include "protocol/snapshot_set.h"

typedef struct TkCopiedTable
{
	int64		number;			/* tables are copied in this order */
	Oid			relid;
	char	   *name;			/* for messages */
	Oid			outbox;			/* the outbox that it is, or whose partition it is; Invalid: none */
	Oid			filenode;		/* the set belongs to this file of the table */
	TkSnapshotSet set;			/* the transactions whose rows are copied */
	uint64		last_row;		/* see TkSnapshotBounds */
	bool		overlaps_stream;	/* the set may have transactions whose events the stream has sent */
	bool		doubted;		/* a frozen row was counted as a repetition */
	int64		rows;			/* that this process has copied */
	XLogRecPtr	horizon;		/* the last ones were read when the WAL ended here */
	bool		repeat;			/* the copy has to begin again */
	bool		is_supplied;	/* its rows were found to come through the WAL */
} TkCopiedTable;

/* Replaces the list of tables (TkCopiedTable, in their order).  The old one is freed. */
extern void tk_copies_set(List *tables);

/* Returns how often it was replaced. */
extern int64 tk_copies_count_lists(void);

/* Returns a table of that list; NULL if its snapshot has not begun. */
extern TkCopiedTable *tk_copies_find(Oid relid);

/* Returns the table whose turn it is; NULL if there is none. */
extern TkCopiedTable *tk_copies_current(void);

/*
 * A relay can supply a table's rows before that table's turn.  They are sent between the first two calls, unless the
 * first one returns NULL.  The third function returns the table whose existing rows are being sent, in either way.
 */
extern TkCopiedTable *tk_copies_begin_supply(Oid relid);
extern void tk_copies_end_supply(void);
extern TkCopiedTable *tk_copies_in_work(void);
extern bool tk_copies_is_supplying(void);

/* An outbox's partitions are read in the turn of the first one.  This names the one in work, or with NULL none. */
extern void tk_copies_set_partition(TkCopiedTable *table);

/* Returns a new list of the table whose turn it is, and of all later ones. */
extern List *tk_copies_list_open(void);

/* Are there tables to be copied after the snapshot with this number? */
extern bool tk_copies_has_later(int64 number);

/* The table's copy is to begin: its rows count as still to be copied until the list is replaced. */
extern void tk_copies_await(Oid relid);

/*
 * Does the table have rows that are still to be copied, or were when this change was
 * written?  The last rows are copied before the stream has what their snapshot sees.
 */
extern bool tk_copies_has(Oid relid);

/* Is the snapshot of any table unfinished, or still to begin? */
extern bool tk_copies_has_any(void);

/* Does the table have rows that no chunk has read yet? */
extern bool tk_copies_has_unread(Oid relid);

/*
 * Something of the table could not be sent, so its copy has to begin, or begin again.  False: that is known already.
 * The second function returns these tables, and forgets them.
 */
extern bool tk_copies_repeat(Oid relid);
extern List *tk_copies_take_repeated(void);

/* The stream has sent changes of this transaction.  A snapshot for a copy must see it. */
extern void tk_copies_sent(TransactionId xid);

/* They are noted only while tables are copied, or while a repair asks for it by this. */
extern void tk_copies_watch(bool watch);

/* Forgets those that the commit log has.  After 2^31 more transactions their ids would look like future ids. */
extern void tk_copies_forget_ended(void);

/* How long ago has the stream sent a transaction? */
extern int64 tk_copies_idle_us(void);

/* Has the commit log all transactions that were sent? */
extern bool tk_copies_see_all_sent(void);

#endif							/* TK_COPIES_H */
