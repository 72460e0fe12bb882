/*
 * repair_rows.c
 *	  Sends the rows and deletes the keys that kafka.repair() names.  protocol/repair_requests.c decides when.
 *
 * A table that is locked, dropped or rewritten is left out, because the repair compares again.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "miscadmin.h"
#include "utils/rel.h"

#include "decode/change.h"
#include "decode/copies.h"
#include "decode/relation.h"
#include "decode/times.h"
#include "decode/wal_source.h"
#include "emit/repetition.h"
#include "emit/row.h"
#include "emit/transaction.h"
#include "emit/warn.h"
#include "pipelines/definitions.h"
#include "pipelines/repair_queue.h"
#include "protocol/append.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"
#include "protocol/repair_requests.h"
#include "registry/read_rate.h"
#include "snapshot/chunk.h"
#include "snapshot/positions.h"
#include "snapshot/xids.h"

static uint64 request_id = 0;
static int	next_row;			/* the rows before this one are done */
static TkMendTally tally;
static bool watching = false;	/* the transactions that the stream sends are noted for the chunks */

static void
stop_watching(void)
{
	watching = false;
	tk_copies_watch(false);
}

TkMendRequest
tk_find_mend_request(void)
{
	TkMendRequest request = tk_follow_mend_request(tk_pipeline->entry);

	if (request.id != request_id)
	{
		request_id = request.id;
		next_row = 0;
		tally.sought = tally.found = 0;
		stop_watching();
	}
	return request;
}

void
tk_answer_mend_request(uint64_t position)
{
	tk_post_mend_answer(tk_pipeline->entry, position, tally);
}

/* Describes the table within the scope of a block, so that an error doesn't stop the pipeline. */
static const TkTable *
describe_table(Relation rel, int operation)
{
	const TkTable *table;

	(void) tk_begin_block(tk_mended_block_id(0));
	table = tk_get_table(rel, operation);
	tk_end_block();
	return table;
}

/* ----------------------------------------------------------------
 * Rows
 * ----------------------------------------------------------------
 */

/* What the stream has sent until now gets into the commit log, and later transactions are looked up by each chunk. */
static void
begin_watching(void)
{
	if (watching)
		return;
	watching = true;
	tk_copies_watch(true);
	tk_transaction_begin();
	tk_snapshot_note_ending();
	tk_transaction_commit();
	MemoryContextSwitchTo(tk_pipeline->context);
}

/* Is there a row left, and is it in the same file as "first"? */
static bool
has_row_beside(const TkMendRow *first)
{
	return next_row < tk_mend_load->n && tk_mend_load->rows[next_row].leaf == first->leaf &&
		tk_mend_load->rows[next_row].filenode == first->filenode;
}

/* The requested rows of one block */
typedef struct WantedRows
{
	const TkMendRow *next;
	const TkMendRow *end;
} WantedRows;

/* The place of a row may have gone to another one, but that has a later writer.  Rows are asked for in their order. */
static bool
is_requested(HeapTuple row, void *arg)
{
	WantedRows *wanted = (WantedRows *) arg;
	OffsetNumber offset = ItemPointerGetOffsetNumber(&row->t_self);

	for (; wanted->next < wanted->end; wanted->next++)
	{
		OffsetNumber its = ItemPointerGetOffsetNumberNoCheck(&wanted->next->tid);

		if (its > offset)
			break;
		if (its == offset && wanted->next->xmin == HeapTupleHeaderGetRawXmin(row->t_data))
			return true;
	}
	return false;
}

/* Sends the requested rows of the next block, and returns their number. */
static int
send_next_block(const TkChunk *chunk, Relation rel, BlockNumber blocks)
{
	const TkMendRow *first = &tk_mend_load->rows[next_row];
	BlockNumber block = ItemPointerGetBlockNumberNoCheck(&first->tid);
	WantedRows	wanted = {first, first};

	for (; has_row_beside(first) && ItemPointerGetBlockNumberNoCheck(&wanted.end->tid) == block; wanted.end++)
		next_row++;

	/* VACUUM may have cut the block off. */
	return block < blocks ? tk_send_block(chunk, rel, tk_mended_block_id(block), is_requested, &wanted) : 0;
}

/* A repair counts once for a table, however many requests it takes. */
static void
count_repetition(Oid leaf)
{
	static uint64 counted_call = 0;
	static Oid	counted_leaf = InvalidOid;

	if (tk_mend_load->call != counted_call || leaf != counted_leaf)
		tk_count_repetition(tk_qualified_name(leaf), "repair");
	counted_call = tk_mend_load->call;
	counted_leaf = leaf;
}

/* The table may have become an outbox since it was compared, and consumers would take its rows for new events. */
static bool
is_outbox(Relation rel)
{
	const TkRelation *relation = describe_table(rel, TK_OP_INSERT)->relation;

	return relation != NULL && relation->outbox.routed;
}

/* The versions were written before their request, so each table of a request counts as a snapshot that begins then. */
static void
begin_positions(Oid leaf, XLogRecPtr reached)
{
	static int64 number = 0;	/* real snapshots have positive ones */
	static uint64 begun_request = 0;
	static Oid	begun_leaf = InvalidOid;

	if (request_id != begun_request || leaf != begun_leaf)
		number--;
	begun_request = request_id;
	begun_leaf = leaf;
	tk_begin_positions(number, reached);
}

static TkChunkResult
send_rows_of(TkChunk *chunk, Relation rel, void *arg)
{
	const TkMendRow *first = &tk_mend_load->rows[next_row];
	TkChunkResult result = tk_check_chunk_file(rel, first->filenode);
	BlockNumber blocks;
	int			sent = 0;

	if (result != TK_CHUNK_OK)
		return result;
	if (is_outbox(rel))
		return TK_CHUNK_GONE;

	begin_positions(first->leaf, chunk->position);
	blocks = RelationGetNumberOfBlocks(rel);
	do
		sent += send_next_block(chunk, rel, blocks);
	while (has_row_beside(first) && !tk_is_chunk_over(chunk));
	tally.sought += &tk_mend_load->rows[next_row] - first;
	tally.found += sent;
	if (sent > 0)
	{
		tk_append_copied(&tk_current_checkpoint->copied, tk_wal_end());
		count_repetition(first->leaf);
	}
	return TK_CHUNK_OK;
}

static TkMendProgress
send_next_chunk(long *timeout)
{
	const TkMendRow *first;
	TkChunkResult result;

	if (next_row == tk_mend_load->n)
		return TK_MEND_DONE;
	if (!tk_wal_has_reached_start() || tk_find_chunk_wait(timeout) != TK_COPY_WAITS_NOT)
		return TK_MEND_WAITS;
	begin_watching();
	first = &tk_mend_load->rows[next_row];
	result = tk_read_chunk(first->leaf, send_rows_of, NULL);
	if (result == TK_CHUNK_UNSEEN)
	{
		*timeout = Min(*timeout, TK_UNSEEN_MS);
		return TK_MEND_WAITS;
	}
	while (result != TK_CHUNK_OK && has_row_beside(first))
		next_row++;
	tk_store_noted_warnings();
	return next_row < tk_mend_load->n ? TK_MEND_GOES_ON : TK_MEND_DONE;
}

/* An error ends the worker, so nothing else is ever read at the rate of repairs. */
TkMendProgress
tk_send_mended_rows(long *timeout)
{
	TkMendProgress progress;

	tk_read_for_repair(tk_mend_load->is_automatic);
	progress = send_next_chunk(timeout);
	tk_read_for_repair(false);
	return progress;
}

/* ----------------------------------------------------------------
 * Keys
 * ----------------------------------------------------------------
 */

static bool
sends_deletes_to(const TkTable *table, const char *topic)
{
	const TkRelation *relation = table->relation;

	return relation != NULL && (table->sent & TK_OP_DELETE) != 0 && !relation->outbox.routed &&
		strcmp(relation->topic, topic) == 0;
}

/*
 * Sinks keep the record of a key that has the highest position.  So a delete must name one after the key's last record.
 * But an open transaction may have inserted the key again, and that must win.  It has done so after its own beginning,
 * and after the earlier row had gone.  A position that the reader has not reached belongs to another server's WAL.
 */
static XLogRecPtr
choose_position(const TkChunk *chunk, const TkMendKey *key)
{
	XLogRecPtr	before_open = tk_wal_oldest_open() - 1;

	return key->last_lsn < chunk->position ? Max(key->last_lsn + 1, before_open) : before_open;
}

static TkChunkResult
send_deletes_of(TkChunk *chunk, Relation rel, void *arg)
{
	const TkTable *table = describe_table(rel, TK_OP_DELETE);
	TkRowChange row = {.id = tk_mended_block_id(0),.change = {.operation = TK_DELETE,.relation = table->relation}};

	if (!sends_deletes_to(table, tk_mend_load->topic))
		return TK_CHUNK_GONE;
	(void) tk_begin_block(row.id);
	for (int i = 0; i < tk_mend_load->n; i++)
	{
		int			records;

		CHECK_FOR_INTERRUPTS();
		row.id.number = i;
		row.change.lsn = choose_position(chunk, &tk_mend_load->keys[i]);
		records = tk_emit_stale_key(&row, &tk_mend_load->keys[i]);
		tally.sought += records > 0;
		tally.found += records;
	}
	tk_end_block();
	return TK_CHUNK_OK;
}

static void
send_tombstones(void)
{
	TkChangeId	id = tk_mended_block_id(0);
	const char *problem;
	TkTopicRoute *route = tk_find_route(&id, tk_mend_load->topic, &problem);

	if (problem != NULL)
		return;
	tk_emit_begin_snapshot(tk_wal_position(), tk_date_read_rows(tk_wal_position(), true));
	(void) tk_begin_block(id);
	for (int i = 0; i < tk_mend_load->n; i++)
	{
		id.number = i;
		tally.sought += tk_emit_tombstone(&id, route, &tk_mend_load->keys[i]);
	}
	tally.found = tally.sought;
	tk_end_block();
}

void
tk_send_stale_keys(void)
{
	if (tk_mend_load->n == 0)
		return;
	if (OidIsValid(tk_mend_load->table))
		(void) tk_read_chunk(tk_mend_load->table, send_deletes_of, NULL);
	else
		send_tombstones();
	tk_store_noted_warnings();
}
