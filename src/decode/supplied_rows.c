/*
 * supplied_rows.c
 *	  Sends the existing rows that a relay has read at its source, and written into the WAL.
 *
 * The relay "supplies" such rows for a table that it doesn't store: a range of a snapshot, or rows that the pipeline
 * has asked for by key.  They come as one logical message, in a transaction that has nothing else to send.  So they
 * reach Kafka exactly once, like any transaction.  relay/supply/held.c says why none is older than an earlier change.
 *
 * The rows of a message are sent as one block of a snapshot or repair.  The transaction's id takes the place of the
 * block number, so that each row has a change id for kafka.skip().
 */
#include "postgres.h"

#include "libpq/pqformat.h"
#include "utils/memutils.h"

#include "base/pg_compat.h"
#include "decode/change.h"
#include "decode/copies.h"
#include "decode/supplied_rows.h"
#include "decode/times.h"
#include "emit/transaction.h"
#include "pipelines/definitions.h"
#include "pipelines/repair_queue.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"

#define BATCH_ROWS 256

bool
tk_is_supply_of_others(const TkPassedHead *head, StringInfoData rest)
{
	TkSupplyHead supply;

	if (head->kind != TK_PASSED_SUPPLY)
		return false;
	pq_copymsgbytes(&rest, (char *) &supply, sizeof(supply));
	return supply.pipeline_id != tk_pipeline->definition->pipeline_id;
}

/* Returns the next row.  In a snapshot of an outbox it comes after a NULL row and its rank. */
static HeapTuple
read_row(StringInfo rest, TkEventRank *rank)
{
	HeapTuple	row = tk_copy_passed_row(rest);

	if (row != NULL)
		return row;
	pq_copymsgbytes(rest, (char *) rank, sizeof(TkEventRank));
	return tk_copy_passed_row(rest);
}

/* Sends the remaining rows of the message, and returns their number.  "row" has the fields that they share. */
static int
send_rows(TkTuples row, StringInfo rest)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "supplied rows", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(context);
	TkTuples	batch[BATCH_ROWS];

	while (rest->cursor < rest->len)
	{
		int			n = 0;

		while (n < BATCH_ROWS && rest->cursor < rest->len)
		{
			row.id.number++;
			row.new = read_row(rest, &row.rank);
			row.unknown = tk_find_passed_note(row.new);
			batch[n++] = row;
		}
		tk_decode_rows(batch, n);
		MemoryContextReset(context);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(context);
	return (int) TK_OFFSET_OF(&row.id);
}

/* Sends rows of a snapshot, unless that snapshot has been cancelled or waits to begin again. */
static void
send_range(TkTuples row, StringInfo rest)
{
	TkCopiedTable *table = tk_copies_begin_supply(RelationGetRelid(row.relation));

	if (table != NULL && tk_begin_block(row.id))
	{
		table->rows += send_rows(row, rest);
		tk_end_block();
	}
	tk_copies_end_supply();
}

/* Sends rows that were asked for by key, unless the table has become an outbox, where they would be new events. */
static void
send_wanted(TkTuples row, StringInfo rest)
{
	const TkRelation *relation;

	(void) tk_begin_block(row.id);
	relation = tk_get_table(row.relation, TK_OP_INSERT)->relation;
	if (relation != NULL && !relation->outbox.routed)
		(void) send_rows(row, rest);
	tk_end_block();
}

void
tk_send_supplied_rows(const ReorderBufferTXN *txn, const char *content, Size size)
{
	StringInfoData rest = {.data = (char *) content,.len = (int) size};
	TkTuples	row = {.operation = TK_INSERT,.is_supplied = true,.lsn = txn->final_lsn - 1};
	TkPassedHead head;
	TkSupplyHead supply;

	pq_copymsgbytes(&rest, (char *) &head, sizeof(head));
	pq_copymsgbytes(&rest, (char *) &supply, sizeof(supply));
	row.relation = RelationIdGetRelation(RelidByRelfilenumber(head.tablespace, head.file));
	if (!RelationIsValid(row.relation))
		elog(ERROR, "no table has the file %u of supplied rows", head.file);
	row.id = supply.snapshot == 0 ? tk_mended_block_id(txn->xid) :
		tk_snapshot_row_id(supply.snapshot, txn->xid, InvalidOffsetNumber, InvalidTransactionId);
	row.id.xid = txn->xid;
	row.unique_column = (AttrNumber) supply.unique_column;
	tk_emit_begin_supply(txn->xid, txn->final_lsn, tk_date_read_rows(txn->end_lsn, true));
	if (supply.snapshot == 0)
		send_wanted(row, &rest);
	else
		send_range(row, &rest);
	tk_emit_end_supply(txn->final_lsn, txn->end_lsn);
	RelationClose(row.relation);
	tk_check_interrupts();
}
