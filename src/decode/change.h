/*
 * change.h
 *	  The way of a row from PostgreSQL's tuples to emit/, for the stream and for snapshots.
 */
#ifndef TK_DECODE_CHANGE_H
#define TK_DECODE_CHANGE_H

#include "postgres.h"

#include "decode/tuple_reader.h"

/* A transaction of the WAL begins and ends.  id: of the transaction as a whole. */
extern void tk_begin_changes(TkChangeId id, TimestampTz commit_time);
extern void tk_end_changes(XLogRecPtr end_lsn);

/* The rows of a block are about to be read for a snapshot; id: of the block.  Returns false if it is skipped. */
extern bool tk_begin_block(TkChangeId id);
extern void tk_end_block(void);

/* Sends a change of that transaction, or a row of that block, if it is published.  May alter "tuples". */
extern void tk_decode_row(TkTuples *tuples);

/* Sends several rows of that block in the same way. */
extern void tk_decode_rows(TkTuples *rows, int n);

/* Sends a message of that transaction that has produce()'s prefix, or a wrapped one of the option "messages". */
extern void tk_decode_message(TkChangeId id, const char *content, Size size);

#endif							/* TK_DECODE_CHANGE_H */
