/*
 * fit.c
 *	  Passes on the changes of a copy that may be wrong.
 *
 * Pipelines decode what is written to a copy.  PostgreSQL skips an UPDATE or DELETE whose row the copy lacks, and takes
 * the old row and the TOASTed values from the copy.  So for a copy in doubt the pipelines get the change as passed rows
 * (change.c).  Then the change is applied quietly, as far as that is possible.
 *
 * A row that holds one of the new row's unique keys doesn't exist at the source at this change, and is removed quietly.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "executor/executor.h"
#include "utils/rel.h"

#include "relay/copy_rows.h"
#include "relay/tap/apply_limit.h"
#include "relay/tap/change.h"
#include "relay/tap/fit.h"
#include "relay/tap/upstream.h"

/* The end of a fill takes the lock of the ranges and then the copy's lock, so the tap must keep that order. */
static bool
lock_if_doubted(const TkStreamedTable *table)
{
	if (!table->is_doubted)
		return false;
	tk_join_transaction();
	if (table->ranges_in != tk_streamed_xid)
		tk_lock_out_ranges(table->copy, RowExclusiveLock);
	return true;
}

/* No range writes to the copy until the commit, so its ranges are looked up once.  That lookup ends the command. */
static const TkRanges *
get_ranges(TkStreamedTable *table, Relation copy)
{
	if (table->ranges_in != tk_streamed_xid)
	{
		const TkRanges *found = tk_find_ranges(copy);

		table->ranges.nkeys = 0;
		if (found != NULL)
			table->ranges = *found;
		table->ranges_in = tk_streamed_xid;
	}
	return table->ranges.nkeys > 0 ? &table->ranges : NULL;
}

/* Returns the row that the change is about, if an index finds it.  Here and below, ranges may be NULL. */
static HeapTuple
find_own_row(const TkStreamedChange *change, const TkRanges *ranges)
{
	Oid			index = RelationGetReplicaIndex(change->copy);

	if (!OidIsValid(index))
		index = ranges != NULL ? ranges->index : change->copy->rd_pkindex;
	return change->old != NULL && OidIsValid(index) ? tk_find_holder(change->copy, index, change->old) : NULL;
}

/* Ranges may have brought the rows that this transaction and later ones make.  Then a misfit proves nothing. */
static bool
may_be_ahead(const TkRanges *ranges)
{
	return ranges != NULL && tk_streamed_commit < ranges->ahead_until;
}

static void
make_room(const TkStreamedChange *change, const TkRanges *ranges, HeapTuple own)
{
	int			held = tk_make_room(change->copy, ranges, change->new, own, false);

	if (held == 0 || (held == TK_HELD_KEY && may_be_ahead(ranges)))
		return;
	if (ranges != NULL)
		tk_note_difference(change->table, TK_COPY_KEYS);
	else
		tk_note_wrong_copy(change->table, "a change of the source did not fit its copy", TK_COPY_KEYS);
}

/*
 * Until its first fetch a new copy must have only rows that the stream has inserted, because its snapshot leaves these
 * out (../first_rows.c).  The row of an UPDATE would be lost for a pipeline that sends no updates.
 */
static bool
has_only_inserted_rows(const TkStreamedTable *table, const TkRanges *ranges)
{
	return table->is_unfilled && XLogRecPtrIsInvalid(ranges->ahead_until);
}

/*
 * A range that has been read is not read again, so an UPDATE must leave its new row there, or have that row fetched.
 * A row that moves takes the copy's TOASTed values along, and a step that would correct them under the old key no
 * longer finds the row.  Returns whether the change still has to be applied, which PostgreSQL can't do if it compares
 * all columns with those of a newer row.
 */
static bool
keep_ranges_right(const TkStreamedChange *change, const TkRanges *ranges, HeapTuple own)
{
	bool		lacks_values = change->new != NULL && change->unknown != NULL;
	TupleTableSlot *slot;

	if (own == NULL && !may_be_ahead(ranges))
		tk_note_difference(change->table, TK_COPY_CHANGES);
	if (own == NULL && change->new != NULL && (lacks_values || has_only_inserted_rows(change->table, ranges)))
	{
		tk_note_key(change->copy, ranges, change->new, TK_KEY_FETCH);
		return false;
	}
	if (lacks_values)
		tk_note_move(change->copy, ranges, own, change->new);
	if (own != NULL && change->map->remoterel.replident != REPLICA_IDENTITY_FULL)
		return true;
	if (own != NULL)
		tk_delete_quietly(change->copy, own);
	if (change->new == NULL || lacks_values)
		return false;
	slot = table_slot_create(change->copy, NULL);
	ExecForceStoreHeapTuple(change->new, slot, false);
	tk_insert_quietly(change->copy, &slot, 1);
	ExecDropSingleTupleTableSlot(slot);
	return false;
}

/* The copy must not store the value of an uncertain column, because a snapshot would send it. */
TkApplying
tk_fit_change(TkStreamedTable *table, char kind, StringInfoData body)
{
	bool		is_locked = lock_if_doubted(table);
	TkStreamedChange *change = tk_open_change(table, kind, body);
	const TkRanges *ranges = is_locked ? get_ranges(table, change->copy) : NULL;
	HeapTuple	own = find_own_row(change, ranges);
	TkApplying	applying;

	if (change->new != NULL)
		make_room(change, ranges, own);
	if (table->uncertain != NULL)
		tk_note_wrong_copy(table, "a column may be a hidden one", TK_COPY_CHANGES);
	applying = table->uncertain != NULL ? TK_APPLY_NOT :
		(table->is_doubted || table->is_supplied) && kind != LOGICAL_REP_MSG_INSERT ? TK_APPLY_QUIETLY : TK_APPLY;
	if (applying != TK_APPLY)
	{
		tk_pass_change(change, own);
		if (change->unknown != NULL)
			tk_note_placeholder(table);
		if (applying == TK_APPLY_QUIETLY && ranges != NULL && OidIsValid(ranges->index) &&
			!keep_ranges_right(change, ranges, own))
			applying = TK_APPLY_NOT;
	}
	else if (ranges != NULL && table->is_unfilled)
		tk_note_key(change->copy, ranges, change->new, TK_KEY_STREAMED);
	tk_close_change(change);
	return applying;
}
