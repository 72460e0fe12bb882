/*
 * pgoutput_reader.h
 *	  Passes changes through pgoutput, and reads its messages.
 */
#ifndef TK_PGOUTPUT_READER_H
#define TK_PGOUTPUT_READER_H

#include "postgres.h"

#include "replication/logical.h"

#include "decode/tuple_reader.h"

/* Takes pgoutput's callbacks, before others replace them.  To be called in a transaction. */
extern void tk_pgoutput_init(LogicalDecodingContext *ctx);

/* The two functions that CreateDecodingContext() needs */
extern void tk_pgoutput_prepare_write(LogicalDecodingContext *ctx, XLogRecPtr lsn, TransactionId xid, bool last_write);
extern void tk_pgoutput_write(LogicalDecodingContext *ctx, XLogRecPtr lsn, TransactionId xid, bool last_write);

/* Another library in pgoutput's place gets these calls, as it would without us. */
extern void tk_pgoutput_begin(ReorderBufferTXN *txn);
extern void tk_pgoutput_commit(XLogRecPtr commit_lsn);
extern bool tk_pgoutput_filters_origin(RepOriginId origin);

/* Is called for each change that pgoutput sends.  Its table and operation may be others than those that pgoutput got. */
typedef void (*TkReceiveChange) (const TkTuples *tuples, const TkTable *table, const TkChange *change);

/* choice: the publications that pgoutput shall use. */
extern void tk_read_by_pgoutput(const TkTuples *tuples, int choice, TkReceiveChange receive);

#endif							/* TK_PGOUTPUT_READER_H */
