/*
 * written_tables.h
 *	  The table kafka.written_table, which tells the new tables of a pipeline from those that consumers may know.
 */
#ifndef TK_WRITTEN_TABLES_H
#define TK_WRITTEN_TABLES_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "nodes/pg_list.h"

/* At a worker's start.  start: where its stream begins.  Needs a transaction. */
extern void tk_load_written_tables(XLogRecPtr start);

/* Has the table joined after the pipeline's first start, and has none of its rows been given a topic? */
extern bool tk_is_table_new(Oid relid);

/* A row of the table has got a topic.  It may be called while WAL is decoded. */
extern void tk_note_written_table(Oid relid);

/* A start has found the topics of all tables (TkTableName).  If it is the first one, none of these is new. */
extern void tk_note_first_tables(const List *tables);

/* To be called outside of transactions, before the checkpoint with the noted rows is closed. */
extern void tk_store_written_tables(void);

#endif							/* TK_WRITTEN_TABLES_H */
