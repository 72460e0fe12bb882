/*
 * xids.c
 *	  The transactions whose rows are copied: see xids.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "access/xlog.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "storage/procarray.h"
#include "utils/array.h"
#include "utils/snapmgr.h"

#include "base/pg_compat.h"
#include "base/running_transactions.h"
#include "decode/copies.h"
#include "decode/wal_source.h"
#include "emit/repetition.h"
#include "pipelines/snapshot_rules.h"
#include "protocol/snapshot_set.h"
#include "snapshot/xids.h"

/* Transaction ids with their epoch */
typedef struct Ids
{
	int			n;
	int			capacity;
	uint64	   *ids;
} Ids;

static void
add_id(TransactionId xid, void *arg)
{
	Ids		   *list = (Ids *) arg;
	uint64		next = U64FromFullTransactionId(ReadNextFullTransactionId());

	if (!TransactionIdIsNormal(xid))
		return;
	if (list->n == list->capacity)
	{
		list->capacity = Max(256, 2 * list->capacity);
		list->ids = list->ids == NULL ? palloc(list->capacity * sizeof(uint64)) :
			repalloc_huge(list->ids, list->capacity * sizeof(uint64));
	}
	list->ids[list->n++] = next - (uint32) ((uint32) next - xid);
}

static bool
has_id(const Ids *sorted, uint64 id)
{
	return sorted->n > 0 && bsearch(&id, sorted->ids, sorted->n, sizeof(uint64), tk_compare_ids) != NULL;
}

/*
 * All transactions that run for a snapshot of now.  Returns the next id: it and all
 * behind it have not begun.  subtransactions: these, too.  If one transaction has many of them, PostgreSQL
 * must be asked about each id since it has begun, which may be hundreds of millions.
 */
static uint64
list_running(Ids *running, bool subtransactions)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	uint64		next = U64FromFullTransactionId(ReadNextFullTransactionId());

	if (snapshot->suboverflowed && subtransactions)
	{
		for (TransactionId xid = snapshot->xmin; TransactionIdPrecedes(xid, snapshot->xmax);)
		{
			if (XidInMVCCSnapshot(xid, snapshot))
				add_id(xid, running);
			TransactionIdAdvance(xid);
			CHECK_FOR_INTERRUPTS();
		}
	}
	else
	{
		for (uint32 i = 0; i < snapshot->xcnt; i++)
			add_id(snapshot->xip[i], running);

		/* The copy of a snapshot that has overflowed keeps the number of subtransactions, but not their list. */
		for (int32 i = 0; !snapshot->suboverflowed && i < snapshot->subxcnt; i++)
			add_id(snapshot->subxip[i], running);
	}

	/* Those that have begun since the last one ended are not in the snapshot's lists. */
	for (TransactionId xid = snapshot->xmax; TransactionIdPrecedes(xid, (TransactionId) next);)
	{
		add_id(xid, running);
		TransactionIdAdvance(xid);
	}
	UnregisterSnapshot(snapshot);
	return next;
}

uint64
tk_snapshot_oldest_running(void)
{
	TransactionId oldest = tk_oldest_undecided();
	uint64		next = U64FromFullTransactionId(ReadNextFullTransactionId());

	return next - (uint32) ((uint32) next - oldest);
}

/*
 * As list_running(), and tells which of them are committed in the WAL: they wait for synchronous
 * standbys, or are just ending.  Those that had committed before the call and that others don't see yet are among them.
 */
static uint64
list_ending(Ids *running, Ids *ending, bool subtransactions)
{
	uint64		next;
	int			n;
	VirtualTransactionId *committing = tk_list_committing(&n);

	/* Between its record and the commit log a transaction looks as if it ran; that is as long as a flush. */
	while (n > 0 && tk_are_committing(committing, n))
	{
		CHECK_FOR_INTERRUPTS();
		pg_usleep(100);
	}
	next = list_running(running, subtransactions);
	for (int i = 0; i < running->n; i++)
	{
		TransactionId xid = (TransactionId) running->ids[i];

		if (TransactionIdDidCommit(xid))
			add_id(xid, ending);
	}
	return next;
}

void
tk_snapshot_note_ending(void)
{
	Ids			running = {0};
	Ids			ending = {0};

	(void) list_ending(&running, &ending, false);
}

/* Takes over a set's text that was made by malloc. */
static char *
keep_text(char *made)
{
	char	   *text;

	if (made == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OUT_OF_MEMORY),
				 errmsg("out of memory")));
	text = pstrdup(made);
	free(made);
	return text;
}

/*
 * Returns the id after the newest transaction that is in the set and has committed, and removes the later ones from the
 * list.  So the set stays small if the reader is far behind.
 */
static uint64
trim_set(Ids *streamed, uint64 next)
{
	if (streamed->n > 0)
		qsort(streamed->ids, streamed->n, sizeof(uint64), tk_compare_ids);
	while (streamed->n > 0)
	{
		TransactionId newest = (TransactionId) (next - 1);

		if (streamed->ids[streamed->n - 1] >= next)
			streamed->n--;
		else if (streamed->ids[streamed->n - 1] == next - 1 || !TransactionIdIsNormal(newest) ||
				 !TransactionIdDidCommit(newest))
			next--;
		else
			break;
	}
	return next;
}

/* A snapshot of now has more transactions, those that have committed since, and lacks some that are just ending. */
char *
tk_snapshot_existing(XLogRecPtr position)
{
	Ids			ending = {0};
	Ids			running = {0};
	Ids			streamed = {0};
	uint64		next;
	XLogRecPtr	now;
	int			committed;

	next = list_ending(&running, &ending, true);
	now = tk_wal_end();
	XLogFlush(now);
	tk_wal_list_commits(position, now, add_id, &streamed);
	committed = streamed.n;
	if (committed > 0)
		qsort(streamed.ids, committed, sizeof(uint64), tk_compare_ids);
	if (ending.n > 0)
		qsort(ending.ids, ending.n, sizeof(uint64), tk_compare_ids);
	for (int i = 0; i < running.n; i++)
	{
		Ids			sorted = {committed, committed, streamed.ids};

		if (!has_id(&ending, running.ids[i]) || has_id(&sorted, running.ids[i]))
			add_id((TransactionId) running.ids[i], &streamed);
	}

	next = trim_set(&streamed, next);
	return keep_text(tk_snapshot_set_text(next, streamed.ids, streamed.n));
}

void
tk_parse_set(const char *text, TkSnapshotSet *set)
{
	if (!tk_snapshot_set_parse(text, set))
		elog(ERROR, "the transactions of a snapshot can't be read");
}

char *
tk_unite_sets(const char *first, const char *second)
{
	TkSnapshotSet a;
	TkSnapshotSet b;
	char	   *made;

	tk_parse_set(first, &a);
	tk_parse_set(second, &b);
	made = tk_snapshot_set_unite(&a, &b);
	tk_snapshot_set_free(&a);
	tk_snapshot_set_free(&b);
	return keep_text(made);
}

bool
tk_is_copied_row(HeapTuple row, void *block)
{
	TkCopiedBlock *its = block;
	TkCopiedTable *table = its->table;
	TransactionId xmin = HeapTupleHeaderGetRawXmin(row->t_data);

	if (its->next == 0)
		its->next = U64FromFullTransactionId(ReadNextFullTransactionId());
	if ((uint64) TK_ROW_PLACE(ItemPointerGetBlockNumber(&row->t_self), ItemPointerGetOffsetNumber(&row->t_self)) >
		table->last_row)
		return false;
	if (tk_snapshot_set_has(&table->set, xmin, false, its->next))
		return true;
	if (!tk_snapshot_set_has(&table->set, xmin, HeapTupleHeaderXminFrozen(row->t_data), its->next))
		return false;
	if (!table->doubted)
		tk_count_repetition(table->name, "frozen rows");
	table->doubted = true;
	return true;
}

bool
tk_set_has_writers(const char *text, TransactionId xid, Datum xids)
{
	uint64		next = U64FromFullTransactionId(ReadNextFullTransactionId());
	TkSnapshotSet set;
	Datum	   *elements;
	int			n;
	bool		result;

	tk_parse_set(text, &set);
	deconstruct_array(DatumGetArrayTypeP(xids), XIDOID, sizeof(TransactionId), true, TYPALIGN_INT, &elements, NULL, &n);
	result = tk_snapshot_set_has(&set, xid, false, next);
	for (int i = 0; i < n; i++)
		result &= tk_snapshot_set_has(&set, DatumGetTransactionId(elements[i]), false, next);
	tk_snapshot_set_free(&set);
	return result;
}
