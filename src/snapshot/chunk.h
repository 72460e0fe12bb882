/*
 * chunk.h
 *	  Reads rows of tables between two WAL records and sends them as "r", for snapshots and for kafka.repair().
 */
#ifndef TK_SNAPSHOT_CHUNK_H
#define TK_SNAPSHOT_CHUNK_H

#include "postgres.h"

#include "base/change_id.h"
#include "decode/copies.h"
#include "registry/registry.h"
#include "snapshot/block.h"

/* What blocks of one table or several have in common */
typedef struct TkChunk
{
	Snapshot	snapshot;
	BufferAccessStrategy strategy;
	XLogRecPtr	position;		/* the stream has sent what committed up to here */
	int64		until;			/* when the time is over */
	int			blocks;			/* so many were read, with one for each table */
	bool		over;
} TkChunk;

typedef enum TkChunkResult
{
	TK_CHUNK_OK,
	TK_CHUNK_GONE,				/* there is nothing (more) to read: the table was dropped */
	TK_CHUNK_REWRITTEN,			/* it has another file now */
	TK_CHUNK_LOCKED,			/* somebody has locked it */
	TK_CHUNK_IN_RANGES,			/* a relay is copying it */
	TK_CHUNK_SUPPLIED,			/* its rows come through the WAL, because a relay doesn't store them */
	TK_CHUNK_UNSEEN				/* a commit that was sent is not in the commit log yet */
} TkChunkResult;

/* The most tables of a chunk: their locks take room that all sessions share. */
#define TK_CHUNK_TABLES 64

/* Such a commit is looked for again after so long. */
#define TK_UNSEEN_MS 2

/* Returns what the next chunk must wait for, and then lowers *timeout to the time in ms after which to ask again. */
extern TkCopyWait tk_find_chunk_wait(long *timeout);

/*
 * Opens a table in a transaction that sees all that the stream has sent, and lets "work" append records to the open
 * checkpoint.  Returns the result of "work", or why it wasn't called.
 */
typedef TkChunkResult (*TkChunkWork) (TkChunk *chunk, Relation rel, void *arg);

extern TkChunkResult tk_read_chunk(Oid relid, TkChunkWork work, void *arg);

/*
 * The rest is for "work".
 */

/* Locks another table, and all else that reading its rows opens, without waiting.  Then its records begin. */
extern TkChunkResult tk_open_chunk_table(Oid relid, Relation *rel);

/* Tells whether the table has rows to read, and has them in this file. */
extern TkChunkResult tk_check_chunk_file(Relation rel, Oid filenode);

/* Tells whether the table's snapshot can go on. */
extern TkChunkResult tk_check_copied_table(const TkCopiedTable *table, Relation rel);

/* Is the table a stored copy whose snapshot must wait until the relay has filled or checked it? */
extern bool tk_must_table_await_relay(Oid relid);

/* Sends those rows of the block with this id that exist and are wanted, and returns their number. */
typedef bool (*TkWantsRow) (HeapTuple row, void *arg);

extern int	tk_send_block(const TkChunk *chunk, Relation rel, TkChangeId id, TkWantsRow wants, void *arg);

/* Counts a block, and tells whether the chunk must end. */
extern bool tk_is_chunk_over(TkChunk *chunk);

#endif							/* TK_SNAPSHOT_CHUNK_H */
