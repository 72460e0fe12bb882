/*
 * events.c
 *	  Sends the existing events of an outbox in their order, also across its partitions.
 *
 * The snapshots of an outbox's partitions have adjacent numbers, and all are read in the turn of the first one.  A first
 * pass reads their blocks, and sorts the ranks of the rows that the snapshots are to send (event_order.c).  A second pass
 * fetches the rows by these ranks.  Both consist of ordinary chunks, so they hold no lock or snapshot for long, need no
 * index, and keep the three rules of README.  A row that the second pass doesn't find was deleted, or was updated, in
 * which case the stream sends its event.
 *
 * The progress record has the rank of the last event, the column of the order, and the last partition's number.  After a
 * crash the first pass is repeated with these, and leaves out the ranks up to that one.  So each event comes once,
 * whatever has happened to the table's keys or to the options meanwhile.  Until the first event is sent, they may change.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "decode/compression.h"
#include "decode/wal_source.h"
#include "emit/topics.h"
#include "own_catalog/oids.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/snapshot_rules.h"
#include "pipelines/supplied.h"
#include "protocol/append.h"
#include "protocol/pipeline.h"
#include "snapshot/event_order.h"
#include "snapshot/event_sort.h"
#include "snapshot/events.h"
#include "snapshot/positions.h"
#include "snapshot/xids.h"
#include "tables/leaves.h"

/* So many fit into a rank's place. */
#define PARTITIONS_MAX 0x10000

/* The first pass counts as this part of the work. */
#define SORTING_SHARE 0.1

/* The outbox itself, or one of its partitions or children */
typedef struct Part
{
	Oid			relid;			/* Invalid: no part has this number, or it was dropped */
	int64		chunk;			/* the last one that has opened it; the other fields hold only for that */
	Relation	rel;
	BlockNumber blocks;
} Part;

/* The outbox whose turn it is */
typedef struct Turn
{
	MemoryContext context;		/* NULL: there is none */
	Oid			outbox;
	int64		lists;			/* tk_copies_count_lists() when the parts were last chosen */
	int64		first;			/* the parts' snapshots have the numbers from here to cursor.last */
	Part	   *parts;			/* by these numbers */
	TkEventCursor cursor;
	TkEventSort *sort;
	int64		scanned;		/* the first pass is at the part with this number; after the last one it is over */
	BlockNumber block;			/* the next one of that part */
	int64		blocks_before;	/* of the earlier parts */
	int64		blocks;			/* of all parts that it has opened */
	int64		events;			/* the checkpoint's count of events after the second pass */
} Turn;

static Turn turn;
static List *scattered = NIL;	/* of OIDs, in TopMemoryContext */
static int64 chunks = 0;		/* counts the calls of tk_send_events() */
static int	opened;				/* parts in this chunk */

/* Has the open checkpoint, or an earlier one, events of the outbox to which this table belongs? */
static bool
has_begun(const TkCopiedTable *table)
{
	return tk_is_amid_events(table->number, &tk_current_checkpoint->copied);
}

/* A snapshot that has begun by blocks, as before version 3.0, must end that way. */
bool
tk_has_ordered_events(const TkCopiedTable *table)
{
	return has_begun(table) ||
		(OidIsValid(table->outbox) && tk_may_postpone_snapshot(table->number, &tk_current_checkpoint->copied));
}

/* Frees all that the turn has. */
static void
end_turn(void)
{
	if (turn.context == NULL)
		return;
	tk_end_event_sort(turn.sort);
	MemoryContextDelete(turn.context);
	memset(&turn, 0, sizeof(turn));
}

void
tk_forget_passed_events(const TkCopiedTable *table)
{
	if (table == NULL || table->number > (int64) turn.cursor.last)
		end_turn();
}

/* ----------------------------------------------------------------
 * The parts
 * ----------------------------------------------------------------
 */

/* Can the table's rows be merged with those of other partitions?  A relay may supply them, or be unable to copy them. */
static bool
can_merge(Oid relid)
{
	const char *hint;

	return !tk_is_supplied(relid) && tk_find_copy_obstacle(relid, &hint) == NULL;
}

/* Is it a relay's copy whose snapshot is still to begin, or to begin again? */
static bool
awaits_relay(Oid relid)
{
	return tk_is_relay_copy(relid) && tk_copies_has_unread(relid) && can_merge(relid) &&
		(tk_copies_find(relid) == NULL || tk_must_table_await_relay(relid));
}

/* Returns the tables (TkCopiedTable) that are read together with the first one, and whether others stand between them. */
static List *
list_parts(const TkCopiedTable *first, bool *is_scattered)
{
	bool		is_fixed = has_begun(first);
	int64		last = (int64) tk_current_checkpoint->copied.events.last;
	List	   *parts = NIL;
	ListCell   *lc;

	if (!is_fixed)
		last = first->number + (can_merge(first->relid) ? PARTITIONS_MAX - 1 : 0);
	*is_scattered = false;
	foreach(lc, tk_copies_list_open())
	{
		TkCopiedTable *table = lfirst(lc);

		if (table->number > last)
			break;
		if (!is_fixed && table != first && (table->outbox != first->outbox || !can_merge(table->relid)))
			continue;
		*is_scattered |= list_length(parts) < foreach_current_index(lc);
		parts = lappend(parts, table);
	}
	return parts;
}

/* Notes the parts for tk_list_scattered_partitions(). */
static void
note_scattered(const List *parts)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
	const ListCell *lc;

	list_free(scattered);
	scattered = NIL;
	foreach(lc, parts)
		scattered = lappend_oid(scattered, ((const TkCopiedTable *) lfirst(lc))->relid);
	MemoryContextSwitchTo(caller);
}

const List *
tk_list_scattered_partitions(void)
{
	return scattered;
}

/* Begins the first pass, after the checkpoint's cursor if that is for these parts.  "rel" is the first part. */
static void
begin_turn(const List *parts, Relation rel)
{
	const TkCopiedTable *first = linitial(parts);
	TkCopied	copied = {.number = first->number};
	const ListCell *lc;

	end_turn();
	if (has_begun(first))
		copied = tk_current_checkpoint->copied;
	else
	{
		copied.events.last = ((const TkCopiedTable *) llast(parts))->number;
		copied.events.column = tk_choose_order_column(first->outbox, tk_table_entry(first->outbox), rel);
		tk_append_copied(&copied, InvalidXLogRecPtr);
	}
	turn.context = AllocSetContextCreate(tk_pipeline->context, "transactional_kafka events", ALLOCSET_DEFAULT_SIZES);
	turn.outbox = first->outbox;
	turn.first = turn.scanned = first->number;
	turn.cursor = copied.events;
	turn.events = copied.block;
	turn.sort = tk_begin_event_sort(turn.context);
	turn.parts = MemoryContextAllocZero(turn.context, (turn.cursor.last - turn.first + 1) * sizeof(Part));
	foreach(lc, parts)
	{
		const TkCopiedTable *table = lfirst(lc);

		turn.parts[table->number - turn.first].relid = table->relid;
	}
}

/*
 * Makes sure that the turn has the right parts.  Returns false if it can't begin, and then sets the step.  Before the
 * first event more partitions may get their numbers, and a relay must have filled all of them.
 */
static bool
prepare_turn(Relation rel, TkEventsStep *step, TkChunkResult *result)
{
	const TkCopiedTable *first = step->table;
	bool		is_scattered;
	List	   *parts;

	if (turn.context != NULL && (has_begun(first) || turn.lists == tk_copies_count_lists()))
		return true;
	parts = list_parts(first, &is_scattered);
	step->last = ((const TkCopiedTable *) llast(parts))->number;
	if (is_scattered)
	{
		note_scattered(parts);
		step->phase = TK_EVENTS_SCATTERED;
		return false;
	}
	if (!has_begun(first) && tk_is_relay_copy(first->relid) && tk_any_oid(tk_leaves_of(first->outbox), awaits_relay))
	{
		*result = TK_CHUNK_IN_RANGES;
		return false;
	}
	if (turn.context == NULL || step->last != (int64) turn.cursor.last)
		begin_turn(parts, rel);
	turn.lists = tk_copies_count_lists();
	return true;
}

/* Returns the table whose snapshot has this number; NULL if that has ended or begins again. */
static TkCopiedTable *
find_table(int64 number)
{
	TkCopiedTable *table = tk_copies_find(turn.parts[number - turn.first].relid);

	return table != NULL && table->number == number ? table : NULL;
}

/* Opens a part for this chunk, or returns NULL.  *result then tells why, and is TK_CHUNK_OK if the part is gone. */
static Relation
open_part(int64 number, TkEventsStep *step, TkChunkResult *result)
{
	Part	   *part = &turn.parts[number - turn.first];
	TkCopiedTable *table = find_table(number);

	if (table == NULL || part->chunk == chunks)
		return table != NULL ? part->rel : NULL;
	opened++;
	*result = tk_open_chunk_table(table->relid, &part->rel);
	if (*result == TK_CHUNK_OK)
		*result = tk_check_copied_table(table, part->rel);

	/* A part that has lost the column of the order, or its rows, must begin again like one that was rewritten. */
	if (*result == TK_CHUNK_SUPPLIED ||
		(*result == TK_CHUNK_OK && number >= turn.scanned && turn.cursor.column != 0 &&
		 tk_find_order_column(turn.outbox, (AttrNumber) turn.cursor.column, part->rel) == InvalidAttrNumber))
		*result = TK_CHUNK_REWRITTEN;
	if (*result == TK_CHUNK_OK)
	{
		part->chunk = chunks;
		part->blocks = RelationGetNumberOfBlocks(part->rel);
		return part->rel;
	}
	if (*result == TK_CHUNK_GONE)
	{
		part->relid = InvalidOid;
		*result = TK_CHUNK_OK;
	}
	else
		step->table = table;
	return NULL;
}

/* Lets "wants" see the rows of a block, and sends those that it chooses. */
static void
visit_block(const TkChunk *chunk, TkCopiedTable *table, Relation rel, BlockNumber block, TkWantsRow wants, void *arg)
{
	TkChangeId	id = tk_snapshot_row_id(table->number, block, InvalidOffsetNumber, InvalidTransactionId);

	tk_copies_set_partition(table);
	table->rows += tk_send_block(chunk, rel, id, wants, arg);
	tk_copies_set_partition(NULL);
}

/* ----------------------------------------------------------------
 * The first pass
 * ----------------------------------------------------------------
 */

/* The unsent events of a block */
typedef struct RankedBlock
{
	TkCopiedBlock copied;
	Relation	rel;
	AttrNumber	column;
	int			n;
	TkEventRank ranks[MaxHeapTuplesPerPage];
} RankedBlock;

/* Notes the rank of a row that is still to be sent.  The partition counts from the last one, which never changes. */
static bool
rank_row(HeapTuple row, void *arg)
{
	RankedBlock *block = arg;
	const TkCopiedTable *table = block->copied.table;
	TkEventRank rank;

	if (!tk_is_copied_row(row, &block->copied))
		return false;
	rank = tk_rank_event(row, block->rel, block->column, table->set.xmax);
	rank.place |= (PARTITIONS_MAX - 1 - (turn.cursor.last - table->number)) << TK_RANK_PARTITION_SHIFT;
	if (tk_compare_event_ranks(&rank, &turn.cursor.rank) > 0)
		block->ranks[block->n++] = rank;
	return false;
}

/* Ranks the rows in the next blocks of a part, until the chunk is over.  Returns true at the part's end. */
static bool
rank_blocks(TkChunk *chunk, TkCopiedTable *table, Relation rel)
{
	BlockNumber end = turn.parts[table->number - turn.first].blocks;
	RankedBlock block = {.rel = rel};

	if (turn.cursor.column != 0)
		block.column = tk_find_order_column(turn.outbox, (AttrNumber) turn.cursor.column, rel);
	turn.blocks = turn.blocks_before + end;
	while (turn.block < end && !chunk->over)
	{
		block.copied.table = table;
		block.copied.next = 0;
		block.n = 0;
		visit_block(chunk, table, rel, turn.block++, rank_row, &block);

		/* An error of the sort's file must not count as one of the block. */
		for (int i = 0; i < block.n; i++)
			tk_add_to_event_sort(turn.sort, &block.ranks[i]);
		(void) tk_is_chunk_over(chunk);
	}
	if (turn.block < end)
		return false;
	if (table->last_row != 0)
		tk_check_snapshot_of_chunk(table->relid);
	return true;
}

/* Goes on with the first pass until the chunk is over, or a part can't be read. */
static TkChunkResult
sort_events(TkChunk *chunk, TkEventsStep *step)
{
	TkChunkResult result = TK_CHUNK_OK;

	while (turn.scanned <= (int64) turn.cursor.last && !chunk->over && opened < TK_CHUNK_TABLES)
	{
		Relation	rel = open_part(turn.scanned, step, &result);

		if (result != TK_CHUNK_OK)
			return result;
		step->phase = TK_EVENTS_SORTING;
		if (rel != NULL && !rank_blocks(chunk, find_table(turn.scanned), rel))
			break;
		turn.scanned++;
		turn.block = 0;
		turn.blocks_before = turn.blocks;
	}
	if (turn.scanned > (int64) turn.cursor.last)
		turn.events += tk_finish_event_sort(turn.sort);
	return TK_CHUNK_OK;
}

/* ----------------------------------------------------------------
 * The second pass
 * ----------------------------------------------------------------
 */

/* Is it the row that has got its rank?  "arg" has an xmin for each offset.  VACUUM may have freed the place for another. */
static bool
is_ranked_row(HeapTuple row, void *arg)
{
	TransactionId xmin = ((const TransactionId *) arg)[ItemPointerGetOffsetNumber(&row->t_self)];

	return TransactionIdIsValid(xmin) && xmin == HeapTupleHeaderGetRawXmin(row->t_data);
}

/* Sends the next event, and those after it as long as they follow it in the same block.  "rel" is NULL if that is gone. */
static void
send_block(const TkChunk *chunk, int64 number, Relation rel)
{
	TransactionId xmins[MaxHeapTuplesPerPage + 1] = {0};
	TkCopied	copied = tk_current_checkpoint->copied;
	const TkEventRank *next = tk_peek_event_sort(turn.sort);
	uint64		block = next->place >> TK_RANK_BLOCK_SHIFT;

	do
	{
		xmins[(OffsetNumber) next->place] = (TransactionId) next->xid;
		turn.cursor.rank = *next;
		copied.block++;
		tk_advance_event_sort(turn.sort);
		next = tk_peek_event_sort(turn.sort);
	} while (next != NULL && next->place >> TK_RANK_BLOCK_SHIFT == block && next->place > turn.cursor.rank.place);

	/* VACUUM may have truncated the table since the first pass. */
	if (rel != NULL && (BlockNumber) block < turn.parts[number - turn.first].blocks)
		visit_block(chunk, find_table(number), rel, (BlockNumber) block, is_ranked_row, xmins);
	copied.events = turn.cursor;
	tk_append_copied(&copied, InvalidXLogRecPtr);
}

/* Goes on with the second pass until the chunk is over, or a part can't be read. */
static TkChunkResult
send_events(TkChunk *chunk, TkEventsStep *step)
{
	TkChunkResult result = TK_CHUNK_OK;
	const TkEventRank *next;

	tk_begin_positions((int64) turn.cursor.last, chunk->position);
	while ((next = tk_peek_event_sort(turn.sort)) != NULL && !chunk->over && opened < TK_CHUNK_TABLES)
	{
		uint64		partition = next->place >> TK_RANK_PARTITION_SHIFT;
		int64		number = (int64) (turn.cursor.last - (PARTITIONS_MAX - 1 - partition));
		Relation	rel = open_part(number, step, &result);

		if (result != TK_CHUNK_OK)
			break;
		step->phase = TK_EVENTS_SENDING;
		send_block(chunk, number, rel);
		(void) tk_is_chunk_over(chunk);
	}
	if (next == NULL)
		step->phase = TK_EVENTS_SENT;
	if (step->phase != TK_EVENTS_WAITING)
		tk_append_copied(&tk_current_checkpoint->copied, tk_wal_end());
	return result;
}

/* Tells the step how far the turn is. */
static void
measure_progress(TkEventsStep *step)
{
	double		done = SORTING_SHARE * (double) (turn.blocks_before + turn.block);

	if (turn.scanned > (int64) turn.cursor.last && turn.events > 0)
		done += (1 - SORTING_SHARE) * (double) turn.blocks * (double) tk_current_checkpoint->copied.block / (double) turn.events;
	step->blocks = (BlockNumber) Min(turn.blocks, MaxBlockNumber);
	step->blocks_done = (BlockNumber) Min(done, step->blocks);
}

/* A chunk that has done some work keeps that, and leaves it to the next chunk to report a part that can't be read. */
TkChunkResult
tk_send_events(TkChunk *chunk, Relation rel, TkEventsStep *step)
{
	TkChunkResult result = TK_CHUNK_OK;

	if (!prepare_turn(rel, step, &result))
		return result;
	chunks++;
	opened = 0;
	step->last = (int64) turn.cursor.last;
	result = turn.scanned <= step->last ? sort_events(chunk, step) : send_events(chunk, step);
	measure_progress(step);
	return step->phase == TK_EVENTS_WAITING ? result : TK_CHUNK_OK;
}
