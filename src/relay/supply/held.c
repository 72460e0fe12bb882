/*
 * held.c
 *	  Holds rows of the source until the stream has passed their read, and then passes them to a pipeline.
 *
 * Rows that were read at the source can't be sent at once.  They may be newer than changes that the stream has yet to
 * bring, or older than changes that it brings meanwhile.
 *
 * The read has a snapshot S, which sees each transaction that the relay had applied before.  The stream has "passed"
 * the read when the relay has applied all that S sees.  By then it may have applied later transactions too.  Their
 * changes are in the relay's WAL (slots/passed_rows.h), and are applied to the held rows, while the apply
 * worker is locked out.  Then the rows are written into the WAL.  So no record has an older version of a row than an
 * earlier record, and none mixes two versions, however often the row is updated.
 *
 * A standby doesn't tell which of these transactions S sees, so there the changes of all of them are applied.  One that
 * S has seen takes a row back for a moment, and the following ones bring it up to date again.
 *
 * A row that such a later change inserts, or moves into the range, is not added.  The pipeline gets that change, and
 * asks for the row if the change lacks a value.  After a TRUNCATE, a migration or a new doubt (../README) the rows are
 * discarded, and the read is repeated.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xlog.h"
#include "common/hashfn.h"
#include "storage/lmgr.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/subtransaction.h"
#include "relay/copy_rows.h"
#include "relay/formulas.h"
#include "relay/ranges/applied.h"
#include "relay/supply/held.h"
#include "slots/wal_reader.h"
#include "snapshot/event_order.h"

/* Reads aim at far less.  If the rows are unexpectedly large and exceed this, the read is repeated with fewer. */
#define HELD_BYTES_MAX ((Size) 64 * 1024 * 1024)

/* An entry of the hash table that finds a held row by its "identity": its replica identity or key, as text */
typedef struct Place
{
	const char *identity;
	ListCell   *cell;
	char		status;
} Place;

#define SH_PREFIX places
#define SH_ELEMENT_TYPE Place
#define SH_KEY_TYPE const char *
#define SH_KEY identity
#define SH_HASH_KEY(table, key) hash_bytes((const unsigned char *) (key), (int) strlen(key))
#define SH_EQUAL(table, a, b) (strcmp(a, b) == 0)
#define SH_SCOPE static inline
#define SH_DECLARE
#define SH_DEFINE
#include "lib/simplehash.h"

/* The state while changes are applied */
typedef struct Replay
{
	TkHeldRows *held;
	Relation	copy;
	Datum		seen;			/* 0: all changes are applied */
	TkSupplyKey identity;		/* the columns by which a change names its row */
	places_hash *places;		/* NULL: there was no change yet */
	List	   *formulas;		/* of the copy's computed columns (TkFormula) */
	MemoryContext context;		/* of one change */
} Replay;

/*
 * Opens the copy, or fails at once.  Waiting could deadlock with an apply worker that waits for tk_lock_out_supply().
 */
static Relation
open_copy(const TkRead *read)
{
	Oid			relid = read->doubt->table.copy;
	Relation	copy = ConditionalLockRelationOid(relid, AccessShareLock) ? try_table_open(relid, NoLock) : NULL;

	if (copy == NULL)
		tk_raise_changed();
	return copy;
}

/* Puts a copy of the row into this cell of held->rows.  NULL marks the row as deleted.  An event keeps its age. */
static void
replace_row(TkHeldRows *held, ListCell *cell, HeapTuple row)
{
	MemoryContext caller = MemoryContextSwitchTo(held->context);
	HeapTuple	old = lfirst(cell);

	lfirst(cell) = heap_copytuple(row);
	MemoryContextSwitchTo(caller);
	if (old != NULL && row != NULL)
	{
		HeapTuple	new = lfirst(cell);

		new->t_self = old->t_self;
		HeapTupleHeaderSetXmin(new->t_data, HeapTupleHeaderGetRawXmin(old->t_data));
	}
	held->bytes += row != NULL ? row->t_len : 0;
	held->bytes -= old != NULL ? old->t_len : 0;
	if (old != NULL)
		heap_freetuple(old);
	if (held->bytes > HELD_BYTES_MAX && list_length(held->rows) > 1)
		ereport(ERROR,
				(errcode(ERRCODE_OPERATOR_INTERVENTION),
				 errmsg("the rows of one query at the source are too large to keep in memory")));
}

static void
hold_row(HeapTuple row, void *arg)
{
	TkHeldRows *held = (TkHeldRows *) arg;
	MemoryContext caller = MemoryContextSwitchTo(held->context);

	held->rows = lappend(held->rows, NULL);
	MemoryContextSwitchTo(caller);
	replace_row(held, list_tail(held->rows), row);
}

/* Finds the WAL's end between two transactions on supplied tables.  Returns false to roll back, and so to unlock. */
static bool
mark_wal(void *since)
{
	tk_lock_out_supply(ExclusiveLock);
	*(XLogRecPtr *) since = tk_wal_end();
	return false;
}

void
tk_hold_rows(TkRead *read, TkHeldRows *held)
{
	Relation	copy;

	(void) tk_run_subtransaction(mark_wal, &held->since);
	copy = open_copy(read);
	held->context = CurrentMemoryContext;
	held->file = copy->rd_rel->relfilenode;
	tk_read_rows(read, copy, tk_collect_applied(), hold_row, held);
	if (held->rows != NIL && read->asked == NULL)
		held->last = read->place != NULL ? psprintf("{\"%s\"}", read->place) :
			tk_print_supply_key(copy, &held->key, llast(held->rows));
	table_close(copy, NoLock);
}

static const char *
print_identity(const Replay *replay, HeapTuple row)
{
	const char *identity = row != NULL ? tk_print_supply_key(replay->copy, &replay->identity, row) : NULL;

	if (identity == NULL)
		tk_raise_changed();
	return identity;
}

/* Removes the identity from the hash table.  Returns the cell of its held row, or NULL if there is none. */
static ListCell *
take_place(Replay *replay, const char *identity)
{
	const Place *place = places_lookup(replay->places, identity);
	ListCell   *cell = place != NULL ? place->cell : NULL;

	if (place != NULL)
	{
		char	   *stored = (char *) place->identity;

		(void) places_delete(replay->places, identity);
		pfree(stored);
	}
	return cell;
}

/*
 * Enters the cell, unless it is NULL, under this identity.  Another held row with that identity is dropped.  There is
 * one if the same key was asked for in two spellings.
 */
static void
give_place(Replay *replay, const char *identity, ListCell *cell)
{
	ListCell   *other = take_place(replay, identity);
	bool		found;

	if (other != NULL)
		replace_row(replay->held, other, NULL);
	if (cell != NULL)
		places_insert(replay->places, MemoryContextStrdup(replay->held->context, identity), &found)->cell = cell;
}

static void
index_rows(Replay *replay)
{
	ListCell   *lc;

	replay->identity = tk_find_supply_key(replay->copy);
	if (replay->identity.n == 0)
		replay->identity = replay->held->key;
	replay->places = places_create(replay->held->context, list_length(replay->held->rows), NULL);
	foreach(lc, replay->held->rows)
		give_place(replay, print_identity(replay, lfirst(lc)), lc);
}

/*
 * Returns the new row of an UPDATE, with its unchanged TOASTed values taken from the held row "old".  A column that is
 * computed from such a value and from others may have changed.
 */
static HeapTuple
complete_row(const Replay *replay, HeapTuple old, HeapTuple new)
{
	TupleDesc	columns = RelationGetDescr(replay->copy);
	const TkUnknownValues *note = tk_find_passed_note(new);
	Datum	   *values = palloc(columns->natts * sizeof(Datum));
	bool	   *nulls = palloc(columns->natts * sizeof(bool));
	ListCell   *lc;

	if (note == NULL)
		return new;
	if (note->ncolumns > 0 && (note->flags & TK_CAN_BE_SUPPLIED) == 0)
		tk_raise_changed();
	heap_deform_tuple(new, columns, values, nulls);
	for (int i = 0; i < note->ncolumns; i++)
	{
		int			number = abs(note->columns[i]);

		values[number - 1] = heap_getattr(old, number, columns, &nulls[number - 1]);
	}
	foreach(lc, replay->formulas)
	{
		if (!tk_compute_column(lfirst(lc), values, nulls))
			tk_raise_changed();
	}
	return heap_form_tuple(columns, values, nulls);
}

static void
apply_change(Replay *replay, StringInfo rest)
{
	HeapTuple	old = tk_copy_passed_row(rest);
	HeapTuple	new = tk_copy_passed_row(rest);
	const char *before;
	const char *after;
	ListCell   *cell;

	if (replay->places == NULL)
		index_rows(replay);
	before = print_identity(replay, old != NULL ? old : new);
	after = new != NULL ? print_identity(replay, new) : NULL;
	if ((cell = take_place(replay, before)) != NULL)
	{
		replace_row(replay->held, cell, complete_row(replay, lfirst(cell), new));
		replay->held->has_left_key |= after == NULL || strcmp(before, after) != 0;
	}
	if (after != NULL)
		give_place(replay, after, cell);
}

/* Applies a WAL record to the held rows, if it has a committed change of their table that the read hasn't seen. */
static bool
apply_if_unseen(XLogReaderState *record, void *arg)
{
	Replay	   *replay = (Replay *) arg;
	MemoryContext caller = MemoryContextSwitchTo(replay->context);
	TkPassedHead head;
	StringInfoData rest;

	if (tk_open_passed_rows(record, &head, &rest) && head.kind != TK_PASSED_SUPPLY &&
		head.file == replay->held->file &&
		(replay->seen == (Datum) 0 || !tk_sees_transaction(replay->seen, head.source_xid)) &&
		TransactionIdDidCommit(XLogRecGetXid(record)))
		apply_change(replay, &rest);
	MemoryContextSwitchTo(caller);
	MemoryContextReset(replay->context);
	return true;
}

/* An outbox's row comes after a NULL row and its rank, by which the pipeline sorts it (../../decode/kept_events.c). */
static void
write_rows(Relation copy, const TkHeldRows *held, TkSupplyHead head, Datum seen)
{
	AttrNumber	column = tk_find_order_column(held->outbox, held->order_column, copy);
	StringInfo	message = tk_begin_passed_rows(copy, TK_PASSED_SUPPLY, InvalidTransactionId);
	const ListCell *lc;

	head.unique_column = held->key.n == 1 ? held->key.columns[0] : 0;
	appendBinaryStringInfo(message, (const char *) &head, sizeof(head));
	foreach(lc, held->rows)
	{
		Bitmapset  *unknown = NULL;
		HeapTuple	row = tk_shrink_passed_row(copy, lfirst(lc), &unknown);

		if (row == NULL)
			continue;
		if (OidIsValid(held->outbox))
		{
			TkEventRank rank = tk_rank_event(lfirst(lc), copy, column, tk_find_unseen_xid(seen));

			tk_append_passed_row(message, NULL, NULL);
			appendBinaryStringInfo(message, (const char *) &rank, sizeof(rank));
		}
		tk_append_passed_row(message, row, tk_make_passed_note(copy, unknown, 0));
	}
	tk_write_passed_rows(message);
	pfree(message->data);
}

/* The read is void if the apply worker has restarted ("gaps"), because the source may have failed over meanwhile. */
void
tk_pass_held_rows(const TkRead *read, TkHeldRows *held, TkSupplyHead head)
{
	Replay		replay = {.held = held,.seen = read->is_of_standby ? (Datum) 0 : read->seen};

	tk_lock_out_supply(ExclusiveLock);
	replay.copy = open_copy(read);
	(void) tk_list_fitting_columns(read);
	(void) tk_collect_applied();
	if (replay.copy->rd_rel->relfilenode != held->file || read->gaps != tk_count_applied_gaps() ||
		!tk_is_supplied(RelationGetRelid(replay.copy)) || held->since / wal_segment_size <= XLogGetLastRemovedSegno())
		tk_raise_changed();
	if (held->rows != NIL)
	{
		replay.formulas = tk_load_formulas(RelationGetRelid(replay.copy));
		replay.context = AllocSetContextCreate(CurrentMemoryContext, "relay change", ALLOCSET_DEFAULT_SIZES);
		tk_scan_wal_to_end(tk_wal_next_record(held->since), held->since, apply_if_unseen, &replay);
		write_rows(replay.copy, held, head, read->seen);
	}
	table_close(replay.copy, NoLock);
}
