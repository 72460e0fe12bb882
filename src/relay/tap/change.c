/*
 * change.c
 *	  Builds the rows of a change from its message alone, and passes them to the pipelines.
 *
 * To "pass" a change is to write it into a logical message, which pipelines decode as a change of the relay's copy of
 * the table (slots/passed_rows.h).  The apply worker does so if the copy has no rows, or may have wrong ones.
 *
 * The passed rows are those that PostgreSQL would log for the same change of the copy.  So pipelines make the same
 * records of them, whatever rows the copy has.
 */
#include "postgres.h"

#include "access/heaptoast.h"
#include "access/htup_details.h"
#include "executor/executor.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/failpoint.h"
#include "relay/copy_rows.h"
#include "relay/tap/change.h"
#include "relay/tap/relations.h"
#include "relay/tap/upstream.h"
#include "slots/passed_rows.h"

typedef struct Input
{
	FmgrInfo	function;
	Oid			parameter;
} Input;

static void
read_message(TkStreamedChange *change, StringInfo body)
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

/* Opens the copy.  A Relation message doesn't show DROP NOT NULL, so a null in a NOT NULL column alters the copy. */
static void
open_copy(TkStreamedChange *change)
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
		if (change->table->verdict == TK_PASS)
			ereport(ERROR,
					(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
					 errmsg("an earlier change has null in a column that is now NOT NULL")));
		(void) tk_follow_relation(change->table->relation, nullable);
		tk_outdate_streamed_tables();
		change->map = logicalrep_rel_open(tk_get_streamed_table(change->table->id)->id, RowExclusiveLock);
	}
	change->copy = change->map->localrel;
}

static void
name_column(void *arg)
{
	const TkStreamedChange *change = (const TkStreamedChange *) arg;

	errcontext("column \"%s\" of table \"%s.%s\"",
			   NameStr(TupleDescAttr(RelationGetDescr(change->copy), change->column)->attname),
			   change->map->remoterel.nspname, change->map->remoterel.relname);
}

/* PostgreSQL's own types never change, so their input functions are looked up once. */
Datum
tk_read_streamed_value(Form_pg_attribute column, char *text)
{
	static Input *inputs[FirstGenbkiObjectId];
	Oid			type = column->atttypid;

	if (type >= lengthof(inputs) || inputs[type] == NULL)
	{
		Oid			function;
		Input		input;

		getTypeInputInfo(type, &function, &input.parameter);
		if (type >= lengthof(inputs))
			return OidInputFunctionCall(function, text, input.parameter, column->atttypmod);
		fmgr_info_cxt(function, &input.function, TopMemoryContext);
		inputs[type] = memcpy(MemoryContextAlloc(TopMemoryContext, sizeof(Input)), &input, sizeof(Input));
	}
	return InputFunctionCall(&inputs[type]->function, text, inputs[type]->parameter, column->atttypmod);
}

/*
 * Builds a row of the copy from the message.  An unchanged TOASTed value is taken from the message's old row.  If that
 * lacks it too, the column is null, and is added to change->unknown.
 */
static HeapTuple
build_row(TkStreamedChange *change, const LogicalRepTupleData *data, bool only_identity)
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
		bool		is_uncertain = bms_is_member(i + 1, change->table->uncertain) ||
		bms_is_member(i + 1, change->table->from_copy);

		nulls[i] = is_uncertain || get_status(holder, place) != LOGICALREP_COLUMN_TEXT;
		if (nulls[i] && (is_unchanged || is_uncertain))
			change->unknown = bms_add_member(change->unknown, i + 1);
		nulls[i] = nulls[i] || (only_identity && !bms_is_member(place, change->map->remoterel.attkeys));
		if (nulls[i])
			continue;
		change->column = i;
		values[i] = tk_read_streamed_value(TupleDescAttr(columns, i), holder->colvalues[place].data);
	}
	error_context_stack = context.previous;
	return heap_form_tuple(columns, values, nulls);
}

TkStreamedChange *
tk_open_change(TkStreamedTable *table, char kind, StringInfoData body)
{
	TkStreamedChange *change = palloc0(sizeof(TkStreamedChange));

	change->table = table;
	change->kind = kind;
	read_message(change, &body);
	tk_join_transaction();
	PushActiveSnapshot(GetTransactionSnapshot());
	open_copy(change);
	if (table->is_supplied)
		tk_lock_out_supply(RowExclusiveLock);
	if (kind != LOGICAL_REP_MSG_INSERT &&
		(change->has_old || table->keeps_rows || change->copy->rd_rel->relreplident == REPLICA_IDENTITY_FULL))
		change->old = build_row(change, change->has_old ? &change->old_data : &change->new_data, !change->has_old);
	if (kind != LOGICAL_REP_MSG_DELETE)
		change->new = build_row(change, &change->new_data, false);
	return change;
}

void
tk_close_change(TkStreamedChange *change)
{
	logicalrep_rel_close(change->map, NoLock);
	PopActiveSnapshot();
}

/* Does only the copy have REPLICA IDENTITY FULL?  A user may have set that for the sake of a row filter. */
static bool
logs_more_than_source(const TkStreamedChange *change)
{
	return change->copy->rd_rel->relreplident == REPLICA_IDENTITY_FULL &&
		change->map->remoterel.replident != REPLICA_IDENTITY_FULL;
}

/* Returns the old key as PostgreSQL would log it, or NULL.  An UPDATE logs it only if it has changed or is TOASTed. */
static HeapTuple
extract_old_key(const TkStreamedChange *change)
{
	TupleDesc	columns = RelationGetDescr(change->copy);
	Bitmapset  *key = RelationGetIndexAttrBitmap(change->copy, INDEX_ATTR_BITMAP_IDENTITY_KEY);
	Datum	   *values = palloc(columns->natts * sizeof(Datum));
	bool	   *nulls = palloc(columns->natts * sizeof(bool));
	bool		is_logged = change->new == NULL;

	heap_deform_tuple(change->old, columns, values, nulls);
	for (int i = 0; i < columns->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(columns, i);
		Datum		new;

		nulls[i] |= !bms_is_member(i + 1 - FirstLowInvalidHeapAttributeNumber, key);
		if (nulls[i] || is_logged)
			continue;
		new = heap_getattr(change->new, i + 1, columns, &is_logged);
		is_logged = is_logged || !datumIsEqual(values[i], new, column->attbyval, column->attlen) ||
			get_status(&change->new_data, change->map->attrmap->attnums[i]) == LOGICALREP_COLUMN_UNCHANGED;
	}
	return is_logged && key != NULL ? heap_form_tuple(columns, values, nulls) : NULL;
}

/*
 * Returns the old row to pass, or NULL.  If only the copy has REPLICA IDENTITY FULL, that is the copy's row "own".  It
 * has the values that the topic has, and a row filter needs them for the columns that the source doesn't log.
 */
static HeapTuple
choose_old_row(const TkStreamedChange *change, HeapTuple own)
{
	if (own != NULL && logs_more_than_source(change))
		return toast_flatten_tuple(own, RelationGetDescr(change->copy));
	if (change->copy->rd_rel->relreplident == REPLICA_IDENTITY_FULL)
		return change->old;
	return change->has_old ? extract_old_key(change) : NULL;
}

void
tk_pass_change(const TkStreamedChange *change, HeapTuple own)
{
	StringInfo	message = tk_begin_passed_rows(change->copy, change->kind, tk_streamed_xid);
	Bitmapset  *unknown = bms_copy(change->unknown);
	HeapTuple	old = tk_shrink_passed_row(change->copy, choose_old_row(change, own), &unknown);
	HeapTuple	new = tk_shrink_passed_row(change->copy, change->new, &unknown);
	bool		can_be_supplied = change->table->is_supplied && unknown != NULL && change->table->uncertain == NULL &&
	new == change->new;
	int			flags = (logs_more_than_source(change) ? TK_LACKS_OLD_ROW : 0) |
	(logs_more_than_source(change) && own == NULL && change->table->is_supplied ? TK_LACKS_OWN_ROW : 0) |
	(can_be_supplied ? TK_CAN_BE_SUPPLIED : 0) | (change->has_later_values ? TK_HAS_LATER_VALUES : 0);
	TkUnknownValues *note = tk_make_passed_note(change->copy, unknown, flags);

	for (int i = 0; can_be_supplied && i < note->ncolumns; i++)
	{
		if (bms_is_member(note->columns[i], change->read))
			note->columns[i] = (AttrNumber) -note->columns[i];
	}
	if (change->kind != LOGICAL_REP_MSG_INSERT)
		CheckCmdReplicaIdentity(change->copy, new != NULL ? CMD_UPDATE : CMD_DELETE);
	if (change->kind != LOGICAL_REP_MSG_INSERT && logs_more_than_source(change))
		tk_warn_of_old_rows(change->table);
	tk_append_passed_row(message, old, new == NULL ? note : NULL);
	tk_append_passed_row(message, new, note);
	tk_write_passed_rows(message);
	TK_FAILPOINT(RELAY_CHANGE_PASSED);
}
