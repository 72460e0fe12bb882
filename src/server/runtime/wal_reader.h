/*
 * wal_reader.h
 *	  Leads a reader of the WAL past the messages of other programs, on a primary and on a standby.
 */
#ifndef TK_WAL_READER_H
#define TK_WAL_READER_H

#include "postgres.h"

#include "access/xlogreader.h"
#include "replication/reorderbuffer.h"

typedef enum TkWalResult
{
	TK_WAL_RECORD,
	TK_WAL_DRY,					/* there is no record below the limit */
	TK_WAL_FORGERY,				/* a message with produce()'s prefix was skipped, because produce() writes none so
								 * large */
	TK_WAL_NO_SNAPSHOT			/* decoding has reached its start without a snapshot of the catalog: PostgreSQL
								 * would silently omit transactions that were open then */
} TkWalResult;

/* Returns where the last record of the WAL ends, which may not be flushed yet. */
extern XLogRecPtr tk_wal_end(void);

/* Returns where the record begins that follows one which ends at "end".  A page's header may lie between them. */
extern XLogRecPtr tk_wal_next_record(XLogRecPtr end);

/*
 * If the next records are large messages that produce() has not written, moves the reader behind them.  Returns
 * TK_WAL_RECORD if the next record is to be read.  "reorder" is NULL if the reader only looks ahead.
 */
extern TkWalResult tk_skip_large_messages(XLogReaderState *reader, ReorderBuffer * reorder, XLogRecPtr limit);

/* Returns true if the record that was read last is another program's message, which decoding shall not get. */
extern bool tk_pass_foreign_message(XLogReaderState *reader, ReorderBuffer * reorder);

/* Frees the memory that the reader has kept for a very large record. */
extern void tk_shrink_reader(XLogReaderState *reader);

#endif							/* TK_WAL_READER_H */
