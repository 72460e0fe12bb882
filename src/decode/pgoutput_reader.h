/*
 * pgoutput_reader.h
 *	  Passes changes through pgoutput, and reads its messages.
 */
#ifndef TK_PGOUTPUT_READER_H
#define TK_PGOUTPUT_READER_H

#include "postgres.h"

#include "replication/logical.h"

#include "decode/tuple_reader.h"

/* In a build for tests, defines the setting that makes pipelines take this way. */
extern void tk_define_pgoutput_setting(void);

/* Takes pgoutput's callbacks, before others replace them.  To be called in a transaction. */
extern void tk_pgoutput_init(LogicalDecodingContext *ctx);

/* The two functions that CreateDecodingContext() needs */
extern void tk_pgoutput_prepare_write(LogicalDecodingContext *ctx, XLogRecPtr lsn, TransactionId xid, bool last_write);
extern void tk_pgoutput_write(LogicalDecodingContext *ctx, XLogRecPtr lsn, TransactionId xid, bool last_write);

/*
 * Has dynamic_library_path another library named pgoutput, before PostgreSQL's own?  It may replace or leave out tables and
 * rows, as that of Citus does, so each row must go through it.
 */
extern bool tk_has_other_plugin(void);

/* Must all rows of this pipeline go through pgoutput? */
extern bool tk_needs_pgoutput(void);

/* Such a library gets what it would get without us. */
extern void tk_pgoutput_begin(ReorderBufferTXN *txn);
extern void tk_pgoutput_commit(XLogRecPtr commit_lsn);
extern bool tk_pgoutput_filters_origin(RepOriginId origin);

/* Is called for each change that pgoutput sends.  Its table and operation may be others than those that pgoutput got. */
typedef void (*TkReceiveChange) (const TkTuples *tuples, const TkTable *table, const TkChange *change);

/* choice: the publications that pgoutput shall use. */
extern void tk_read_by_pgoutput(const TkTuples *tuples, int choice, TkReceiveChange receive);

#endif							/* TK_PGOUTPUT_READER_H */
