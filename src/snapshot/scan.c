/*
 * scan.c
 *	  Copies the rows that a table has already, while the stream goes on.
 *
 * Between two WAL records the worker reads some blocks of a table under a
 * snapshot that lives for some milliseconds, and sends their rows, with op "r",
 * into the open checkpoint.  Each version of a row reaches Kafka once, and none
 * comes after a newer one:
 *
 *	  When the copy of a table begins, a set of transactions is stored (type
 *	  pg_snapshot): those that the stream doesn't send any more.  Only rows that
 *	  they have written are copied; all others come by the stream.
 *
 *	  A chunk must see every transaction that the stream has sent.  It goes by the
 *	  commit log (block.c), which has a commit microseconds after the WAL.  So a row
 *	  that is copied has not been replaced or deleted by anything that was sent; what
 *	  does so later comes later.
 *
 *	  A row of the set that a chunk doesn't find was replaced or deleted by a
 *	  transaction that it saw.  The checkpoint that the chunk is in ends
 *	  only once the reader has passed the position that the WAL had then, so it
 *	  holds that transaction too, and a crash or a failover can't take it back.
 *
 *	  How far the copy is stands in the checkpoint's progress record, so Kafka has
 *	  the rows and the position, or neither.
 *
 * The rows take the same way as those of the stream (decode/change.c), as if they had just been inserted.  So what the
 * publications say of columns, filters and partitions holds for them, and nothing runs that doesn't run in decoding.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/relation.h"
#include "access/tableam.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "decode/change.h"
#include "decode/copies.h"
#include "decode/masks.h"
#include "decode/wal_source.h"
#include "emit/transaction.h"
#include "protocol/closing.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"
#include "protocol/snapshot_set.h"
#include "server/catalog.h"
#include "server/children.h"
#include "server/clock.h"
#include "server/failpoint.h"
#include "server/pg_compat.h"
#include "server/registry.h"
#include "snapshot/block.h"
#include "snapshot/ends.h"
#include "snapshot/positions.h"
#include "snapshot/scan.h"
#include "snapshot/scheduler.h"
#include "snapshot/xids.h"

/*
 * A chunk takes so long.  A commit that comes meanwhile waits for its end, and for its rows to be acknowledged.  So it
 * is shorter while transactions are being sent.  In a build for tests a chunk is as small as can be, so that they meet
 * many.
 */
#ifdef TK_FAILPOINTS
#define CHUNK_US 0
#define BUSY_CHUNK_US 0
#else
#define CHUNK_US INT64CONST(10000)
#define BUSY_CHUNK_US INT64CONST(2000)
#endif

/* The clock is looked at after so many blocks; there may be any number of them without a row. */
#define SLICE_BLOCKS 16

/* The most tables of a chunk: their locks take room that all sessions share. */
#define CHUNK_TABLES 64

/* While too many records aren't acknowledged, they are counted again after so long. */
#define QUEUE_MS 1

/* With more WAL than this that the reader may not read yet, a standby may need long for it. */
#define FAR_BEHIND (UINT64CONST(64) * 1024 * 1024)
#define STANDBY_MS 100

/* Transactions are being sent if the last one was sent so recently. */
#define BUSY_US INT64CONST(100000)

/* A table that is locked is tried again after so long; a commit that isn't in the commit log yet is, too. */
#define LOCKED_MS 100
#define UNSEEN_MS 2

/* ----------------------------------------------------------------
 * One chunk
 * ----------------------------------------------------------------
 */

/* What blocks of one table or several have in common */
typedef struct Chunk
{
	Snapshot	snapshot;
	BufferAccessStrategy strategy;
	XLogRecPtr	position;		/* the stream has sent what committed up to here */
	XLogRecPtr	horizon;		/* what it has seen has committed up to here */
	int64		until;			/* when the time is over */
	int			blocks;			/* so many were read, with one for each table */
	int			tables;
	bool		over;
} Chunk;

typedef enum ChunkResult
{
	CHUNK_COPIED,				/* some blocks */
	CHUNK_GONE,					/* there is nothing (more) to copy: the table was dropped */
	CHUNK_REWRITTEN,			/* it has another file now */
	CHUNK_LOCKED,				/* somebody has locked it */
	CHUNK_UNSEEN				/* a commit that was sent is not in the commit log yet */
} ChunkResult;

static bool lock_type(Oid type);

/*
 * Locks the relations that are opened while a row of this table, or type, is read, without ever waiting for others.
 * They can be locked while the table itself is not: REINDEX TABLE locks the index of the TOAST table, and ALTER TYPE
 * the relation of a composite type.  False: one is.
 */
static bool
lock_inner(Relation rel)
{
	TupleDesc	descriptor = RelationGetDescr(rel);
	Oid			toast = rel->rd_rel->reltoastrelid;

	if (OidIsValid(toast))
	{
		List	   *indexes;
		ListCell   *lc;
		Relation	storage;

		if (!ConditionalLockRelationOid(toast, AccessShareLock))
			return false;
		storage = table_open(toast, NoLock);
		indexes = RelationGetIndexList(storage);
		table_close(storage, NoLock);
		foreach(lc, indexes)
			if (!ConditionalLockRelationOid(lfirst_oid(lc), AccessShareLock))
			return false;
	}
	for (int i = 0; i < descriptor->natts; i++)
		if (!TupleDescAttr(descriptor, i)->attisdropped && !lock_type(TupleDescAttr(descriptor, i)->atttypid))
			return false;
	return true;
}

static bool
lock_type(Oid type)
{
	Oid			relid;
	Relation	rel;
	bool		locked;

	/* Users can nest types as deep as they like. */
	check_stack_depth();

	/* Nobody changes PostgreSQL's own types. */
	if (type < FirstNormalObjectId)
		return true;
	type = getBaseType(type);
	if (OidIsValid(get_element_type(type)))
		return lock_type(get_element_type(type));
	if (OidIsValid(get_multirange_range(type)))
		type = get_multirange_range(type);
	if (OidIsValid(get_range_subtype(type)))
		return lock_type(get_range_subtype(type));
	relid = get_typ_typrelid(type);
	if (!OidIsValid(relid))
		return true;
	if (!ConditionalLockRelationOid(relid, AccessShareLock))
		return false;
	rel = relation_open(relid, NoLock);
	locked = lock_inner(rel);
	relation_close(rel, NoLock);
	return locked;
}

/* Locks the table, and all else that reading its rows opens, without ever waiting for others. */
static ChunkResult
open_table(const TkCopiedTable *table, Relation *rel)
{
	ListCell   *lc;

	if (!ConditionalLockRelationOid(table->relid, AccessShareLock))
		return CHUNK_LOCKED;
	if (!SearchSysCacheExists1(RELOID, ObjectIdGetDatum(table->relid)))
		return CHUNK_GONE;
	foreach(lc, get_rel_relispartition(table->relid) ? get_partition_ancestors(table->relid) :
			tk_sending_ancestors(tk_pipeline->definition->pipeline_id, table->relid))
	{
		if (!ConditionalLockRelationOid(lfirst_oid(lc), AccessShareLock))
			return CHUNK_LOCKED;
	}
	*rel = table_open(table->relid, NoLock);
	if (!lock_inner(*rel))
		return CHUNK_LOCKED;

	/* Only what is written to a heap is in the WAL. */
	if ((*rel)->rd_rel->relkind != RELKIND_RELATION || (*rel)->rd_tableam != GetHeapamTableAmRoutine())
		return CHUNK_GONE;
	return (*rel)->rd_rel->relfilenode != table->filenode ||
		tk_snapshot_set_has_expired(&table->set, U64FromFullTransactionId(ReadNextFullTransactionId())) ?
		CHUNK_REWRITTEN : CHUNK_COPIED;
}

/* Sends the rows of this block that are to be copied. */
static void
copy_rows(TkCopiedTable *table, Relation rel, BlockNumber block, const Chunk *chunk)
{
	TkBlockRows found;
	uint64		next;

	if (!tk_begin_block(tk_snapshot_row_id(table->number, block, InvalidOffsetNumber, InvalidTransactionId)))
		return;
	tk_read_block(rel, block, chunk->strategy, chunk->snapshot, &found);
	next = U64FromFullTransactionId(ReadNextFullTransactionId());
	for (int i = 0; i < found.n; i++)
	{
		HeapTuple	tuple = &found.rows[i].tuple;
		TransactionId xmin = HeapTupleHeaderGetRawXmin(tuple->t_data);
		TkTuples	row = {
			.id = tk_snapshot_row_id(table->number, block, ItemPointerGetOffsetNumber(&tuple->t_self), xmin),
			.relation = rel,.operation = TK_INSERT,.new = tuple
		};

		if (!tk_is_snapshot_row(table, tuple, next))
			continue;
		row.lsn = tk_find_row_position(rel, &found.rows[i]);
		tk_decode_row(&row);
		table->rows++;
	}
	ReleaseBuffer(found.buffer);
	tk_end_block();
}

/* Shows how far the copy of the table is.  blocks: 0 if that isn't known yet, because it is locked. */
static void
report_progress(const TkCopiedTable *table, BlockNumber block, BlockNumber blocks)
{
	TkPipelineEntry *entry = tk_pipeline->entry;

	if (pg_atomic_read_u32(&entry->copied_table) != table->relid)
	{
		pg_atomic_write_u64(&entry->copying_since, (uint64) GetCurrentTimestamp());
		pg_atomic_write_u64(&entry->copied_first, block);
		pg_atomic_write_u32(&entry->copied_table, table->relid);
	}
	pg_atomic_write_u64(&entry->copied_block, block);
	pg_atomic_write_u64(&entry->copied_blocks, blocks);
	pg_atomic_write_u64(&entry->copied_rows, (uint64) table->rows);
}

/* The first blocks of the table that this process copies */
static void
report_beginning(const TkCopiedTable *table, BlockNumber block, BlockNumber blocks)
{
	static int64 begun = 0;

	if (begun == table->number)
		return;
	begun = table->number;
	pg_atomic_write_u32(&tk_pipeline->entry->copied_table, 0);	/* it may have waited for a lock */
	ereport(LOG,
			(errmsg("pipeline \"%s\" copies table %s from block %u of %u", NameStr(tk_pipeline->entry->name),
					table->name, block, blocks)));
}

/* The next block of the table to be copied */
static BlockNumber
next_block(const TkCopiedTable *table)
{
	const TkCopied *copied = &tk_current_checkpoint->copied;

	return copied->number == table->number ? (BlockNumber) copied->block : 0;
}

/* The next table's turn; the position is in Kafka with the checkpoint that is open, or comes next. */
static void
leave_table(TkCopiedTable *table, XLogRecPtr horizon, bool gone)
{
	TkCopied	copied = {table->number + 1, 0};

	pg_atomic_write_u32(&tk_pipeline->entry->copied_table, 0);
	tk_append_copied(&copied, horizon);
	table->horizon = horizon;
	tk_snapshot_finished(table);
	if (gone)
		ereport(LOG,
				(errmsg("pipeline \"%s\" has no table %s to copy any more", NameStr(tk_pipeline->entry->name),
						table->name)));
	else
		ereport(LOG,
				(errmsg("pipeline \"%s\" has copied table %s: " INT64_FORMAT " rows", NameStr(tk_pipeline->entry->name),
						table->name, table->rows)));
}

/* Is the chunk over with another block?  Large rows take memory until then. */
static bool
is_over(Chunk *chunk)
{
	CHECK_FOR_INTERRUPTS();
	chunk->over |= tk_is_too_much() || (++chunk->blocks % SLICE_BLOCKS == 0 && tk_now_us() >= chunk->until);
	return chunk->over;
}

/* Copies the table's next blocks until the chunk is over; true: up to the table's end. */
static bool
copy_blocks(TkCopiedTable *table, Relation rel, Chunk *chunk)
{
	BlockNumber block = next_block(table);
	BlockNumber end = RelationGetNumberOfBlocks(rel);
	TkCopied	copied;

	tk_begin_positions(table->number, chunk->position);
	report_beginning(table, block, end);
	report_progress(table, block, end);
	while (block < end)
	{
		copy_rows(table, rel, block, chunk);
		block++;
		if (is_over(chunk))
			break;
	}
	report_progress(table, block, end);
	chunk->horizon = tk_wal_end();
	copied.number = table->number;
	copied.block = block;
	tk_append_copied(&copied, chunk->horizon);
	return block >= end;
}

/* Copies blocks of this table, and of those that come next if it is small. */
static void
copy_tables(TkCopiedTable *table, Relation rel, Chunk *chunk)
{
	while (copy_blocks(table, rel, chunk))
	{
		leave_table(table, chunk->horizon, false);
		table = tk_copies_current();
		if (table == NULL || ++chunk->tables >= CHUNK_TABLES || is_over(chunk) ||
			open_table(table, &rel) != CHUNK_COPIED)
			break;
	}
}

/*
 * Copies some blocks into the open checkpoint, behind what the stream has sent.
 * Decoding leaves catalog caches of the past, and is not to find those of today.
 * The transaction has written nothing: it is aborted, as decoding does, because
 * pgoutput leaves something behind.
 *
 * The snapshot may be older than the lock on a table.  Who rewrites or empties the
 * table in between gives it another file, and that is noticed.
 */
static ChunkResult
copy_chunk(TkCopiedTable *table)
{
	int64		time = tk_copies_idle_us() < BUSY_US ? BUSY_CHUNK_US : CHUNK_US;
	Chunk		chunk = {.position = tk_wal_position()};
	ChunkResult result;
	Relation	rel;
	bool		reads_catalogs = false;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	chunk.snapshot = RegisterSnapshot(GetLatestSnapshot());

	/* Both waits can last long while the stream goes on, so they leave the caches alone. */
	if (!tk_copies_see_all_sent())
		result = CHUNK_UNSEEN;
	else if (!ConditionalLockRelationOid(table->relid, AccessShareLock))
		result = CHUNK_LOCKED;
	else
	{
		reads_catalogs = true;
		tk_forget_catalog_caches();
		result = open_table(table, &rel);
	}
	if (result == CHUNK_COPIED)
	{
		/* Each chunk reads the masks of all tables.  If that counted, many tables would leave no time for rows. */
		tk_refresh_masks();
		chunk.strategy = GetAccessStrategy(BAS_BULKREAD);
		chunk.until = tk_now_us() + time;
		tk_emit_begin_snapshot(chunk.position);
		tk_hold_records(true);
		copy_tables(table, rel, &chunk);
		tk_hold_records(false);
	}
	UnregisterSnapshot(chunk.snapshot);
	AbortCurrentTransaction();
	if (reads_catalogs)
		tk_forget_catalog_caches();
	MemoryContextSwitchTo(tk_pipeline->context);
	if (result == CHUNK_COPIED)
	{
		tk_append_all();		/* Kafka may keep us waiting, so the table is no longer locked */
		TK_FAILPOINT(SNAPSHOT_CHUNK);
	}
	return result;
}

/* ----------------------------------------------------------------
 * All of them
 * ----------------------------------------------------------------
 */

static void
report_wait(TkCopyWait wait)
{
	pg_atomic_write_u32(&tk_pipeline->entry->copy_waits, wait);
}

/* The same for a wait that may come before the table's first block. */
static void
report_pause(const TkCopiedTable *table, TkCopyWait wait)
{
	if (pg_atomic_read_u32(&tk_pipeline->entry->copied_table) != table->relid)
		report_progress(table, next_block(table), 0);
	report_wait(wait);
}

/*
 * May more be copied?  While Kafka acknowledges the checkpoint before, one chunk can gather, unless a transaction
 * would have to wait for it.
 */
static bool
kafka_keeps_up(void)
{
	bool		busy = tk_copies_idle_us() < BUSY_US;

	return (tk_may_send() || !(busy || tk_is_worth_sending())) &&
		tk_producer_unacknowledged(tk_current_producer()) <= tk_copy_window(&tk_closing->pace, busy);
}

/*
 * A checkpoint with copied rows stays open until standbys have the WAL that exists now.  Will they have it before the
 * Kafka transaction times out?  If they are far behind, their lag is measured first.
 */
static bool
standbys_keep_up(void)
{
	static XLogRecPtr probe = InvalidXLogRecPtr;	/* the end of the WAL at probed_us */
	static int64 probed_us;
	static int64 lag_us;
	XLogRecPtr	end = tk_wal_end();
	int64		now;

	if (end - tk_wal_position() <= FAR_BEHIND)
	{
		probe = InvalidXLogRecPtr;
		return true;
	}
	now = tk_now_us();
	if (tk_wal_position() >= probe)
	{
		lag_us = XLogRecPtrIsInvalid(probe) ? PG_INT64_MAX : now - probed_us;
		probe = end;
		probed_us = now;
	}
	return Max(lag_us, now - probed_us) < tk_pipeline->transaction_timeout * INT64CONST(1000) / 2;
}

bool
tk_scan_tables(long *timeout)
{
	TkCopiedTable *table;

	/*
	 * A copy leaves to the stream all transactions behind the reader.  But a reader that waits for standbys may
	 * stand before the start position, and the stream skips the transactions in between.
	 */
	if (!tk_wal_has_reached_start())
		return false;
	tk_snapshot_serve(timeout);
	tk_tell_snapshot_ends();
	table = tk_copies_current();
	if (table == NULL || table->repeat)
		return false;

	/* Wait here, without a snapshot. */
	if (!kafka_keeps_up())
	{
		report_wait(TK_COPY_WAITS_KAFKA);
		*timeout = Min(*timeout, QUEUE_MS);
		return false;
	}
	if (!standbys_keep_up())
	{
		report_pause(table, TK_COPY_WAITS_STANDBY);
		*timeout = Min(*timeout, STANDBY_MS);
		return false;
	}
	switch (copy_chunk(table))
	{
		case CHUNK_COPIED:
			break;
		case CHUNK_GONE:
			leave_table(table, tk_wal_end(), true); /* a failover may take back who has dropped it */
			break;
		case CHUNK_REWRITTEN:
			if (tk_snapshot_begin_again(table))
				break;
			*timeout = Min(*timeout, LOCKED_MS);
			return false;
		case CHUNK_LOCKED:
			report_progress(table, next_block(table), 0);
			report_wait(TK_COPY_WAITS_LOCK);
			tk_snapshot_postpone(table);
			*timeout = Min(*timeout, LOCKED_MS);
			return false;
		case CHUNK_UNSEEN:
			report_pause(table, TK_COPY_WAITS_COMMIT);
			*timeout = Min(*timeout, UNSEEN_MS);
			return false;
	}
	report_wait(TK_COPY_WAITS_NOT);
	return true;
}
