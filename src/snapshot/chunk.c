/*
 * chunk.c
 *	  Reads rows of tables between two WAL records: see chunk.h.
 *
 * A chunk must see every transaction that the stream has sent.  It goes by the commit log (block.c), which has a commit
 * microseconds after the WAL.  So a row that it sends has not been replaced or deleted by anything that was sent, and
 * what does so later comes later.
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

#include "base/clock.h"
#include "base/pg_compat.h"
#include "decode/change.h"
#include "decode/copies.h"
#include "decode/masks.h"
#include "decode/times.h"
#include "decode/wal_source.h"
#include "emit/transaction.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/supplied.h"
#include "protocol/closing.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"
#include "registry/read_rate.h"
#include "snapshot/chunk.h"
#include "snapshot/positions.h"
#include "tables/children.h"
#include "tables/snapshot_request.h"

/*
 * A chunk takes so long.  A commit that comes meanwhile waits for its end, and for its rows to be acknowledged.  So it
 * is shorter while transactions are being sent.  The clock is looked at after each slice of blocks, because any number
 * of them may have no row.  In a build for tests a chunk is one slice, so that they meet many, and know where they end.
 */
#ifdef TK_FAILPOINTS
#define CHUNK_US 0
#define BUSY_CHUNK_US 0
#define SLICE_BLOCKS 16
#else
#define CHUNK_US INT64CONST(10000)
#define BUSY_CHUNK_US INT64CONST(1000)
#define SLICE_BLOCKS 4
#endif

/* While too many records aren't acknowledged, they are counted again after so long. */
#define QUEUE_MS 1

/* With more WAL than this that the reader may not read yet, a standby may need long for it. */
#define FAR_BEHIND (UINT64CONST(64) * 1024 * 1024)
#define STANDBY_MS 100

/* Transactions are being sent if the last one was sent so recently. */
#define BUSY_US INT64CONST(100000)

/* ----------------------------------------------------------------
 * When a chunk may be read
 * ----------------------------------------------------------------
 */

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

TkCopyWait
tk_find_chunk_wait(long *timeout)
{
	if (!kafka_keeps_up())
	{
		*timeout = Min(*timeout, QUEUE_MS);
		return TK_COPY_WAITS_KAFKA;
	}
	if (!standbys_keep_up())
	{
		*timeout = Min(*timeout, STANDBY_MS);
		return TK_COPY_WAITS_STANDBY;
	}
	if (tk_await_read_rate() > 0)
	{
		*timeout = Min(*timeout, tk_await_read_rate() + 1);
		return TK_COPY_WAITS_RATE;
	}
	return TK_COPY_WAITS_NOT;
}

/* ----------------------------------------------------------------
 * Locks
 * ----------------------------------------------------------------
 */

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

TkChunkResult
tk_open_chunk_table(Oid relid, Relation *rel)
{
	ListCell   *lc;

	if (!ConditionalLockRelationOid(relid, AccessShareLock))
		return TK_CHUNK_LOCKED;
	if (!SearchSysCacheExists1(RELOID, ObjectIdGetDatum(relid)))
		return TK_CHUNK_GONE;
	foreach(lc, get_rel_relispartition(relid) ? get_partition_ancestors(relid) :
			tk_sending_ancestors(tk_pipeline->definition, relid))
	{
		if (!ConditionalLockRelationOid(lfirst_oid(lc), AccessShareLock))
			return TK_CHUNK_LOCKED;
	}
	*rel = table_open(relid, NoLock);
	if (!lock_inner(*rel))
		return TK_CHUNK_LOCKED;
	tk_emit_begin_snapshot(tk_wal_position(), tk_date_read_rows(tk_wal_position(), tk_is_relay_copy(relid)));
	return TK_CHUNK_OK;
}

TkChunkResult
tk_check_chunk_file(Relation rel, Oid filenode)
{
	/* Only what is written to a heap is in the WAL. */
	if (rel->rd_rel->relkind != RELKIND_RELATION || rel->rd_tableam != GetHeapamTableAmRoutine())
		return TK_CHUNK_GONE;
	if (rel->rd_rel->relfilenode != filenode)
		return TK_CHUNK_REWRITTEN;
	return tk_is_supplied(RelationGetRelid(rel)) ? TK_CHUNK_SUPPLIED : TK_CHUNK_OK;
}

bool
tk_must_table_await_relay(Oid relid)
{
	return tk_awaits_older_events(tk_pipeline->definition, relid) ||
		tk_must_snapshot_await_relay(tk_pipeline->definition->pipeline_id, relid);
}

TkChunkResult
tk_check_copied_table(const TkCopiedTable *table, Relation rel)
{
	TkChunkResult result = tk_check_chunk_file(rel, table->filenode);

	if (tk_is_supplied(table->relid))
		return result;
	if (tk_must_table_await_relay(table->relid))
		return TK_CHUNK_IN_RANGES;
	if (result == TK_CHUNK_OK &&
		tk_snapshot_set_has_expired(&table->set, U64FromFullTransactionId(ReadNextFullTransactionId())))
		return TK_CHUNK_REWRITTEN;
	return result;
}

/* ----------------------------------------------------------------
 * Reading
 * ----------------------------------------------------------------
 */

int
tk_send_block(const TkChunk *chunk, Relation rel, TkChangeId id, TkWantsRow wants, void *arg)
{
	TkBlockRows found;
	TkTuples	rows[MaxHeapTuplesPerPage];
	int			sent = 0;
	int64		bytes = BLCKSZ;

	if (!tk_begin_block(id))
		return 0;
	tk_read_block(rel, (BlockNumber) TK_BLOCK_OF(&id), chunk->strategy, chunk->snapshot, &found);
	for (int i = 0; i < found.n; i++)
	{
		HeapTuple	tuple = &found.rows[i].tuple;
		TkTuples	row = {.id = id,.relation = rel,.operation = TK_INSERT,.new = tuple};

		if (!wants(tuple, arg))
			continue;
		row.id.number |= ItemPointerGetOffsetNumber(&tuple->t_self);
		row.id.xid = HeapTupleHeaderGetRawXmin(tuple->t_data);
		row.lsn = tk_find_row_position(rel, &found.rows[i]);
		rows[sent++] = row;
		if (tk_max_read_rate > 0 && HeapTupleHasExternal(tuple))
			bytes += tk_measure_toasted_values(rel, tuple);
	}
	if (tk_max_read_rate > 0)
		tk_count_read_bytes(bytes, tk_now_us() - TK_RATE_CREDIT_US);
	tk_decode_rows(rows, sent);
	ReleaseBuffer(found.buffer);
	tk_end_block();
	return sent;
}

/* Large rows take memory until the chunk is over. */
bool
tk_is_chunk_over(TkChunk *chunk)
{
	CHECK_FOR_INTERRUPTS();
	chunk->over |= tk_is_too_much() || tk_await_read_rate() > 0 ||
		(++chunk->blocks % SLICE_BLOCKS == 0 && tk_now_us() >= chunk->until);
	return chunk->over;
}

/*
 * Decoding leaves catalog caches of the past, and is not to find those of today.  The transaction has written nothing:
 * it is aborted, as decoding does, because pgoutput leaves something behind.
 *
 * The snapshot may be older than the lock on a table.  Who rewrites or empties the table in between gives it another
 * file, and that is noticed.
 */
TkChunkResult
tk_read_chunk(Oid relid, TkChunkWork work, void *arg)
{
	int64		time = tk_copies_idle_us() < BUSY_US ? BUSY_CHUNK_US : CHUNK_US;
	TkChunk		chunk = {.position = tk_wal_position()};
	TkChunkResult result;
	Relation	rel;
	bool		reads_catalogs = false;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	chunk.snapshot = RegisterSnapshot(GetLatestSnapshot());

	/* Both waits can last long while the stream goes on, so they leave the caches alone. */
	if (!tk_copies_see_all_sent())
		result = TK_CHUNK_UNSEEN;
	else if (!ConditionalLockRelationOid(relid, AccessShareLock))
		result = TK_CHUNK_LOCKED;
	else
	{
		reads_catalogs = true;
		tk_forget_catalog_caches();
		result = tk_open_chunk_table(relid, &rel);
	}
	if (result == TK_CHUNK_OK)
	{
		/* Each chunk reads the masks of all tables.  If that counted, many tables would leave no time for rows. */
		tk_refresh_masks();
		chunk.strategy = GetAccessStrategy(BAS_BULKREAD);
		chunk.until = tk_now_us() + time;
		tk_hold_records(true);
		result = work(&chunk, rel, arg);
		tk_hold_records(false);
	}
	UnregisterSnapshot(chunk.snapshot);
	AbortCurrentTransaction();
	if (reads_catalogs)
		tk_forget_catalog_caches();
	MemoryContextSwitchTo(tk_pipeline->context);
	if (result == TK_CHUNK_OK)
		tk_append_all();		/* Kafka may keep us waiting, so the table is no longer locked */
	return result;
}
