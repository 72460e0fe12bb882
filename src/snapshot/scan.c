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
 *	  A chunk sees every transaction that the stream has sent (chunk.c).
 *
 *	  A row of the set that a chunk doesn't find was replaced or deleted by a
 *	  transaction that it saw.  The checkpoint that the chunk is in ends
 *	  only once the reader has passed the position that the WAL had then, so it
 *	  holds that transaction too, and a crash or a failover can't take it back.
 *
 *	  How far the copy is stands in the checkpoint's progress record, so Kafka has
 *	  the rows and the position, or neither.
 *
 * A table is read in the order of its blocks, and an outbox in that of its events (events.c).
 */
#include "postgres.h"

#include "utils/rel.h"
#include "utils/timestamp.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "decode/compression.h"
#include "decode/copies.h"
#include "decode/wal_source.h"
#include "emit/waiting.h"
#include "pipelines/snapshot_rules.h"
#include "pipelines/supplied.h"
#include "protocol/append.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"
#include "registry/read_rate.h"
#include "registry/registry.h"
#include "snapshot/chunk.h"
#include "snapshot/ends.h"
#include "snapshot/events.h"
#include "snapshot/positions.h"
#include "snapshot/scan.h"
#include "snapshot/scheduler.h"
#include "snapshot/xids.h"
#include "tables/leaves.h"

/* A table that is locked is tried again after so long. */
#define LOCKED_MS 100

/* ----------------------------------------------------------------
 * One chunk
 * ----------------------------------------------------------------
 */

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

	return copied->number == table->number && copied->events.last == 0 ? (BlockNumber) copied->block : 0;
}

/*
 * The next table's turn; the position is in Kafka with the checkpoint that is open, or comes next.  The later partitions
 * of an outbox keep their position among its events.
 */
static void
pass_table(TkCopiedTable *table, XLogRecPtr horizon)
{
	TkCopied	copied = {0};

	if (tk_is_amid_events(table->number + 1, &tk_current_checkpoint->copied))
		copied = tk_current_checkpoint->copied;
	copied.number = table->number + 1;
	pg_atomic_write_u32(&tk_pipeline->entry->copied_table, 0);
	tk_append_copied(&copied, horizon);
	table->horizon = horizon;
	tk_snapshot_finished(table);
}

static void
leave_table(TkCopiedTable *table, XLogRecPtr horizon, bool gone)
{
	pass_table(table, horizon);
	if (gone)
		ereport(LOG,
				(errmsg("pipeline \"%s\" has no table %s to copy any more", NameStr(tk_pipeline->entry->name),
						table->name)));
	else
		ereport(LOG,
				(errmsg("pipeline \"%s\" has copied table %s: " INT64_FORMAT " rows", NameStr(tk_pipeline->entry->name),
						table->name, table->rows)));
}

/* Copies the table's next blocks until the chunk is over; true: up to the table's end. */
static bool
copy_blocks(TkCopiedTable *table, Relation rel, TkChunk *chunk)
{
	BlockNumber block = next_block(table);
	BlockNumber end = RelationGetNumberOfBlocks(rel);
	TkCopied	copied = {.number = table->number,.block = block};

	tk_append_copied(&copied, InvalidXLogRecPtr);	/* decode/sent_events.c notes this position */
	tk_begin_positions(table->number, chunk->position);
	report_beginning(table, block, end);
	report_progress(table, block, end);
	while (block < end)
	{
		TkChangeId	id = tk_snapshot_row_id(table->number, block, InvalidOffsetNumber, InvalidTransactionId);
		TkCopiedBlock wanted = {table, 0};

		table->rows += tk_send_block(chunk, rel, id, tk_is_copied_row, &wanted);
		block++;
		if (tk_is_chunk_over(chunk))
			break;
	}
	report_progress(table, block, end);
	copied.block = block;
	tk_append_copied(&copied, tk_wal_end());
	return block >= end;
}

/* Reads a chunk of an outbox.  After its last event the snapshots of all partitions end together. */
static TkChunkResult
copy_events(TkChunk *chunk, Relation rel, void *arg)
{
	TkEventsStep *step = arg;
	TkCopiedTable *first = step->table;
	TkChunkResult result = tk_check_copied_table(first, rel);
	ListCell   *lc;

	if (result == TK_CHUNK_OK)
		result = tk_send_events(chunk, rel, step);
	if (step->phase < TK_EVENTS_SORTING)
		return result;
	report_beginning(first, 0, step->blocks);
	report_progress(first, step->blocks_done, step->blocks);
	if (step->phase != TK_EVENTS_SENT)
		return result;
	foreach(lc, tk_copies_list_open())
	{
		if (((TkCopiedTable *) lfirst(lc))->number <= step->last)
			leave_table(lfirst(lc), tk_current_checkpoint->horizon, false);
	}
	return result;
}

/* Copies blocks of a table, and of those that come next if it is small. */
static TkChunkResult
copy_tables(TkChunk *chunk, Relation rel, void *first)
{
	TkCopiedTable *table = (TkCopiedTable *) first;
	TkChunkResult result = tk_check_copied_table(table, rel);
	int			tables = 0;

	if (result != TK_CHUNK_OK)
		return result;
	while (copy_blocks(table, rel, chunk))
	{
		if (table->last_row != 0)
			tk_check_snapshot_of_chunk(table->relid);
		leave_table(table, tk_current_checkpoint->horizon, false);
		table = tk_copies_current();
		if (table == NULL || ++tables >= TK_CHUNK_TABLES || tk_is_chunk_over(chunk) || tk_has_ordered_events(table) ||
			tk_open_chunk_table(table->relid, &rel) != TK_CHUNK_OK || tk_check_copied_table(table, rel) != TK_CHUNK_OK)
			break;
	}
	return TK_CHUNK_OK;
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

/* Clears is_supplied if a chunk has to find out what has happened to the table. */
static TkSupply
read_supply(TkCopiedTable *table)
{
	TkSupply	supply;

	tk_transaction_begin();
	table->is_supplied = tk_find_supply(tk_pipeline->definition->pipeline_id, table->relid, &supply) &&
		tk_file_of_table(table->relid) == table->filenode;
	tk_transaction_commit();
	MemoryContextSwitchTo(tk_pipeline->context);
	return supply;
}

/*
 * The stream sends the rows of a supplied table (decode/supplied_rows.c), so its turn only ends when the reader has
 * passed the last ones.  A table that was empty when it joined needs none.
 */
static bool
follow_supply(TkCopiedTable *table, long *timeout)
{
	static int64 due_us = 0;
	TkSupply	supply;

	*timeout = Min(*timeout, LOCKED_MS);
	if (tk_now_us() < due_us)
		return false;
	supply = read_supply(table);
	if (!table->is_supplied || (supply.is_refused && tk_snapshot_cancel(table)))
		return true;
	if (table->last_row == 0 || tk_has_passed_supply(&supply, tk_wal_position()))
	{
		leave_table(table, tk_wal_position(), false);
		return true;
	}
	due_us = tk_deadline_in(LOCKED_MS);
	report_progress(table, (BlockNumber) supply.blocks_done, (BlockNumber) supply.blocks_total);
	report_wait(supply.is_stalled ? TK_COPY_WAITS_RELAY :
				tk_await_read_rate() > 0 ? TK_COPY_WAITS_RATE : TK_COPY_WAITS_NOT);
	if (supply.is_stalled)
		tk_snapshot_postpone(table, table->number);
	else if (!supply.has_begun)
		tk_supply_wanted_hook();
	return false;
}

bool
tk_scan_current_table(long *timeout)
{
	TkCopiedTable *table = tk_copies_current();
	TkCopyWait	wait;
	TkChunkResult result;
	TkEventsStep step = {.table = table};

	tk_forget_passed_events(table);
	if (table == NULL || table->repeat)
		return false;
	if (tk_has_later_snapshot(table->relid))
	{
		pass_table(table, tk_wal_end());
		return true;
	}
	if (table->is_supplied)
		return follow_supply(table, timeout);

	/* Wait here, without a snapshot. */
	wait = tk_find_chunk_wait(timeout);
	if (wait == TK_COPY_WAITS_KAFKA)
		report_wait(wait);
	else if (wait != TK_COPY_WAITS_NOT)
		report_pause(table, wait);
	if (wait != TK_COPY_WAITS_NOT)
		return false;
	result = tk_has_ordered_events(table) ? tk_read_chunk(table->relid, copy_events, &step) :
		tk_read_chunk(table->relid, copy_tables, table);
	switch (result)
	{
		case TK_CHUNK_OK:
			if (step.phase == TK_EVENTS_SCATTERED && !tk_snapshot_gather(tk_list_scattered_partitions()))
			{
				*timeout = Min(*timeout, LOCKED_MS);
				return false;
			}
			if (step.phase != TK_EVENTS_SCATTERED && step.phase != TK_EVENTS_SORTING)
				TK_FAILPOINT(SNAPSHOT_CHUNK);
			break;
		case TK_CHUNK_SUPPLIED:
			table->is_supplied = true;
			break;
		case TK_CHUNK_GONE:
			leave_table(table, tk_wal_end(), true); /* a failover may take back who has dropped it */
			break;
		case TK_CHUNK_REWRITTEN:
			if (tk_snapshot_begin_again(step.table))
				break;
			*timeout = Min(*timeout, LOCKED_MS);
			return false;
		case TK_CHUNK_LOCKED:
		case TK_CHUNK_IN_RANGES:
			report_progress(table, next_block(table), 0);
			report_wait(result == TK_CHUNK_LOCKED ? TK_COPY_WAITS_LOCK : TK_COPY_WAITS_RELAY);
			tk_snapshot_postpone(table, Max(table->number, step.last));
			*timeout = Min(*timeout, LOCKED_MS);
			return false;
		case TK_CHUNK_UNSEEN:
			report_pause(table, TK_COPY_WAITS_COMMIT);
			*timeout = Min(*timeout, TK_UNSEEN_MS);
			return false;
	}
	report_wait(TK_COPY_WAITS_NOT);
	return true;
}

bool
tk_scan_tables(long *timeout)
{
	/*
	 * A copy leaves to the stream all transactions behind the reader.  But a reader that waits for standbys may
	 * stand before the start position, and the stream skips the transactions in between.
	 */
	if (!tk_wal_has_reached_start())
		return false;
	tk_snapshot_serve(timeout);
	tk_tell_snapshot_ends();
	return tk_scan_current_table(timeout);
}
