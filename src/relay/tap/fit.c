/*
 * fit.c
 *	  Passes on the changes of a copy that may be wrong.
 *
 * Pipelines decode what is written to a copy.  PostgreSQL skips an UPDATE or DELETE whose row the copy lacks, and takes
 * the old row and the TOASTed values from the copy.  So for a copy in doubt the change is made on a stand-in: a row
 * that is built from the message alone, and is inserted and removed quietly.  No other transaction ever sees that row,
 * so it needs no index entries and may have nulls anywhere.  Then PostgreSQL applies the change quietly, as far as it
 * can.
 *
 * A row that holds one of the new row's unique keys doesn't exist at the source at this change, and is removed quietly.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "executor/executor.h"
#include "replication/logicalrelation.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "relay/copy_rows.h"
#include "relay/tap/apply_limit.h"
#include "relay/tap/fit.h"
#include "relay/tap/relations.h"
#include "server/failpoint.h"
#include "server/pg_compat.h"
#include "server/relay_writes.h"

typedef struct Change
{
	TkStreamedTable *table;
	char		kind;
	bool		has_old;
	LogicalRepTupleData old_data;
	LogicalRepTupleData new_data;

	LogicalRepRelMapEntry *map;
	Relation	copy;
	const TkRanges *ranges;		/* NULL: the copy is not being read by ranges */
	int			column;			/* the one that is being read */
	HeapTuple	old;			/* at least the replica identity; NULL: an INSERT */
	HeapTuple	new;			/* NULL: a DELETE */
	Bitmapset  *unknown;		/* columns whose nulls stand for other values */
} Change;

static void
read_message(Change *change, StringInfo body)
{
	change->has_old = change->kind == LOGICAL_REP_MSG_DELETE;
	if (change->kind == LOGICAL_REP_MSG_INSERT)
		(void) logicalrep_read_insert(body, &change->new_data);
	else if (change->kind == LOGICAL_REP_MSG_UPDATE)
		(void) logicalrep_read_update(body, &change->has_old, &change->old_data, &change->new_data);
	else
		(void) logicalrep_read_delete(body, &change->old_data);
}

static char
get_status(const LogicalRepTupleData *data, int place)
{
	return place >= 0 && place < data->ncols ? data->colstatus[place] : 0;
}

/* A Relation message doesn't show DROP NOT NULL, but the first null does. */
static void
open_copy(Change *change)
{
	Bitmapset  *nullable = NULL;

	change->map = logicalrep_rel_open(change->table->id, RowExclusiveLock);
	for (int i = 0; i < change->map->attrmap->maplen; i++)
	{
		int			place = change->map->attrmap->attnums[i];

		if (TupleDescAttr(RelationGetDescr(change->map->localrel), i)->attnotnull &&
			get_status(&change->new_data, place) == LOGICALREP_COLUMN_NULL)
			nullable = bms_add_member(nullable, place);
	}
	if (nullable != NULL)
	{
		logicalrep_rel_close(change->map, NoLock);
		tk_follow_relation(change->table->relation, nullable);
		tk_outdate_streamed_tables();
		change->map = logicalrep_rel_open(tk_get_streamed_table(change->table->id)->id, RowExclusiveLock);
	}
	change->copy = change->map->localrel;
}

static void
name_column(void *arg)
{
	const Change *change = (const Change *) arg;

	errcontext("column \"%s\" of table \"%s.%s\"",
			   NameStr(TupleDescAttr(RelationGetDescr(change->copy), change->column)->attname),
			   change->map->remoterel.nspname, change->map->remoterel.relname);
}

/* A TOASTed value that an UPDATE has left alone is in the message only if the old row has it. */
static HeapTuple
build_row(Change *change, const LogicalRepTupleData *data, bool only_identity)
{
	TupleDesc	columns = RelationGetDescr(change->copy);
	Datum	   *values = palloc0(columns->natts * sizeof(Datum));
	bool	   *nulls = palloc(columns->natts * sizeof(bool));
	ErrorContextCallback context = {error_context_stack, name_column, change};

	error_context_stack = &context;
	for (int i = 0; i < columns->natts; i++)
	{
		int			place = change->map->attrmap->attnums[i];
		bool		is_unchanged = get_status(data, place) == LOGICALREP_COLUMN_UNCHANGED;
		const LogicalRepTupleData *holder = is_unchanged ? &change->old_data : data;
		bool		is_uncertain = bms_is_member(i + 1, change->table->uncertain);
		Oid			input;
		Oid			parameter;

		nulls[i] = is_uncertain || get_status(holder, place) != LOGICALREP_COLUMN_TEXT;
		if (nulls[i] && (is_unchanged || is_uncertain))
			change->unknown = bms_add_member(change->unknown, i + 1);
		nulls[i] = nulls[i] || (only_identity && !bms_is_member(place, change->map->remoterel.attkeys));
		if (nulls[i])
			continue;
		change->column = i;
		getTypeInputInfo(TupleDescAttr(columns, i)->atttypid, &input, &parameter);
		values[i] = OidInputFunctionCall(input, holder->colvalues[place].data, parameter,
										 TupleDescAttr(columns, i)->atttypmod);
	}
	error_context_stack = context.previous;
	return heap_form_tuple(columns, values, nulls);
}

/* The user may have given a copy REPLICA IDENTITY FULL for the sake of a row filter. */
static bool
logs_more_than_source(const Change *change)
{
	return change->copy->rd_rel->relreplident == REPLICA_IDENTITY_FULL &&
		change->map->remoterel.replident != REPLICA_IDENTITY_FULL;
}

/* Returns the row that the change is about, if an index finds it. */
static HeapTuple
find_own_row(const Change *change)
{
	Oid			index = RelationGetReplicaIndex(change->copy);

	if (!OidIsValid(index))
		index = change->ranges != NULL ? change->ranges->index : change->copy->rd_pkindex;
	return change->old != NULL && OidIsValid(index) ? tk_find_holder(change->copy, index, change->old) : NULL;
}

/* Ranges may have brought the rows that this transaction and later ones make.  Then a misfit proves nothing. */
static bool
may_be_ahead(const Change *change)
{
	return change->ranges != NULL && tk_streamed_commit < change->ranges->ahead_until;
}

static void
note_misfit(const Change *change, TkCopyDifference difference)
{
	if (change->ranges != NULL)
		tk_note_difference(change->table, difference);
	else
		tk_note_wrong_copy(change->table, "a change of the source did not fit its copy", difference);
}

static void
make_room(const Change *change, HeapTuple own)
{
	int			held = tk_make_room(change->copy, change->ranges, change->new, own, false);

	if ((held & TK_HELD_OTHER_INDEX) != 0 || (held != 0 && !may_be_ahead(change)))
		note_misfit(change, TK_COPY_KEYS);
}

/*
 * A range that has been read is not read again, so an UPDATE must leave its new row there, or have that row fetched.
 * The copy's TOASTed values are those of the new row only if the row has kept its key.  Returns whether PostgreSQL
 * still has to apply the change, which it can't if it compares all columns with those of a newer row.
 */
static bool
keep_ranges_right(const Change *change, HeapTuple own, HeapTuple new)
{
	bool		may_move = change->has_old || change->ranges->index != RelationGetReplicaIndex(change->copy);
	TupleTableSlot *slot;

	if (own == NULL && !may_be_ahead(change))
		note_misfit(change, TK_COPY_CHANGES);
	if (new != NULL && change->unknown != NULL &&
		(own == NULL || (may_move && (!change->ranges->is_through || may_be_ahead(change)))))
		tk_note_key(change->copy, change->ranges, new, own == NULL ? TK_KEY_FETCH : TK_KEY_MOVED);
	if (own != NULL && change->map->remoterel.replident != REPLICA_IDENTITY_FULL)
		return true;
	if (own != NULL)
		tk_write_quietly(change->copy, NULL, &own->t_self);
	if (new == NULL || change->unknown != NULL)
		return false;
	slot = table_slot_create(change->copy, NULL);
	ExecForceStoreHeapTuple(new, slot, false);
	tk_insert_quietly(change->copy, &slot, 1);
	ExecDropSingleTupleTableSlot(slot);
	return false;
}

static void
note_unknown_values(const Change *change)
{
	TkUnknownValues *note = palloc0(TK_UNKNOWN_VALUES_SIZE(bms_num_members(change->unknown)));

	if (change->unknown == NULL && !logs_more_than_source(change))
		return;
	note->relid = change->table->copy;
	note->lacks_old_row = logs_more_than_source(change);
	for (int number = -1; (number = bms_next_member(change->unknown, number)) >= 0;)
		note->columns[note->ncolumns++] = (AttrNumber) number;
	tk_log_message(TK_UNKNOWN_VALUES_PREFIX, (const char *) note, TK_UNKNOWN_VALUES_SIZE(note->ncolumns));
}

/* Such a filter gets the copy's old row, which is what the topic has.  The record gets only its key. */
static void
change_stand_in(Change *change, HeapTuple own)
{
	if (own != NULL && logs_more_than_source(change))
		change->old = heap_modify_tuple_by_cols(own, RelationGetDescr(change->copy), 0, NULL, NULL, NULL);
	if (change->old != NULL)
	{
		CheckCmdReplicaIdentity(change->copy, change->new != NULL ? CMD_UPDATE : CMD_DELETE);
		tk_write_quietly(change->copy, change->old, NULL);
	}
	note_unknown_values(change);
	if (change->old == NULL)
		simple_heap_insert(change->copy, change->new);
	else if (change->new != NULL)
		tk_update_heap_row(change->copy, &change->old->t_self, change->new);
	else
		simple_heap_delete(change->copy, &change->old->t_self);
	CommandCounterIncrement();
	TK_FAILPOINT(RELAY_STAND_IN_WRITTEN);
	if (change->new != NULL)
		tk_write_quietly(change->copy, NULL, &change->new->t_self);
}

/* The copy must not store the value of an uncertain column, because a snapshot would send it. */
TkApplying
tk_fit_change(TkStreamedTable *table, char kind, StringInfoData body)
{
	Change		change = {.table = table,.kind = kind};
	TkApplying	applying;
	HeapTuple	own;

	read_message(&change, &body);
	tk_join_transaction();
	PushActiveSnapshot(GetTransactionSnapshot());
	open_copy(&change);
	if (table->is_doubted)
	{
		tk_lock_out_ranges(table->copy, RowExclusiveLock);
		change.ranges = tk_find_ranges(change.copy);
	}
	if (kind != LOGICAL_REP_MSG_INSERT)
		change.old = build_row(&change, change.has_old ? &change.old_data : &change.new_data, !change.has_old);
	own = find_own_row(&change);
	if (kind != LOGICAL_REP_MSG_DELETE)
	{
		change.new = build_row(&change, &change.new_data, false);
		make_room(&change, own);
	}
	if (table->uncertain != NULL)
		tk_note_wrong_copy(table, "a column may be a hidden one", TK_COPY_CHANGES);
	applying = table->uncertain != NULL ? TK_APPLY_NOT :
		table->is_doubted && kind != LOGICAL_REP_MSG_INSERT ? TK_APPLY_QUIETLY : TK_APPLY;
	if (applying != TK_APPLY)
	{
		HeapTuple	new = change.ranges != NULL ? heap_copytuple(change.new) : NULL;

		change_stand_in(&change, own);
		if (change.unknown != NULL)
			tk_note_placeholder(table);
		if (applying == TK_APPLY_QUIETLY && change.ranges != NULL && OidIsValid(change.ranges->index) &&
			!keep_ranges_right(&change, own, new))
			applying = TK_APPLY_NOT;
	}
	else if (change.ranges != NULL && table->is_unfilled)
		tk_note_key(change.copy, change.ranges, change.new, TK_KEY_STREAMED);
	logicalrep_rel_close(change.map, NoLock);
	PopActiveSnapshot();
	return applying;
}
