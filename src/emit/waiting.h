/*
 * waiting.h
 *	  New tables that wait for a topic which Kafka refuses, while the other tables are sent.
 */
#ifndef TK_WAITING_H
#define TK_WAITING_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "nodes/pg_list.h"

/*
 * Kafka has refused the table's topic for this reason (UTF-8).  Lets the table wait until the process ends, if a
 * snapshot can take the place of its changes.  The caller judges the table's key.  Returns whether the table waits.
 */
extern bool tk_let_table_wait(Oid relid, const char *reason);

/* The same at a start, by today's catalog.  The table's leaves count as left out.  Call it outside of transactions. */
extern bool tk_let_table_wait_from_start(Oid relid, const char *reason);

/* Returns why the table waits, or NULL. */
extern const char *tk_find_wait_reason(Oid relid);

/* Does any table wait?  The second function returns a new list of them. */
extern bool tk_has_waiting_tables(void);
extern List *tk_list_waiting_tables(void);

/* Was this transaction committed when the start let the table wait, and so before the table was found to have a key? */
extern bool tk_precedes_wait(Oid relid, XLogRecPtr commit_lsn);

/* A row of this leaf of a waiting table is left out.  It may be called while WAL is decoded. */
extern void tk_leave_to_later_snapshot(Oid relid, Oid leaf);

/* Is that noted for the leaf?  Then no snapshot needs to read it in this process. */
extern bool tk_has_later_snapshot(Oid leaf);

/* Some requests were carried out, so the next row of each leaf has to make sure of its own. */
extern void tk_doubt_later_snapshots(void);

/* To be called outside of transactions, before Kafka or the slot may pass the rows that were left out. */
extern void tk_store_waiting_tables(void);

#endif							/* TK_WAITING_H */
