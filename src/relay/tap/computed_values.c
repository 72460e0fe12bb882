/*
 * computed_values.c
 *	  Appends the values of the generated columns that the relay computes to the rows of the stream.
 *
 * An UPDATE may lack inputs of such a column, because they are unchanged TOASTed values:
 *
 *	the message lacks		the column is
 *	all inputs				unchanged too
 *	some, and no copy		unknown, until the row is read at the source
 *	some, with a copy		computed with the copy's TOASTed values.  A passed change doesn't rely on the copy, so there
 *							the column is unknown
 *
 * If a formula fails, the column is treated like an uncertain one: the change is passed without it, the copy isn't
 * written, and a repair follows.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "libpq/pqformat.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "relay/formulas.h"
#include "relay/tap/change.h"
#include "relay/tap/computed_values.h"

/* The texts of a row in a message */
typedef struct SentRow
{
	char		kind;			/* 'K' for an old key, 'O' for a whole old row, 'N' for a new row; 0: there is
								 * none */
	int			ncolumns;
	char	   *status;
	StringInfoData *texts;		/* without a final NUL */
} SentRow;

typedef struct Change
{
	TkStreamedTable *table;
	SentRow		old;
	SentRow		new;
	Datum	   *stored;			/* the inputs in the copy's old row; NULL: they aren't needed or known */
	bool	   *stored_nulls;
} Change;

static StringInfoData completed = {0};
static bool is_completed = false;

static void
add_to_set(Bitmapset **set, AttrNumber number)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	*set = bms_add_member(*set, number);
	MemoryContextSwitchTo(caller);
}

static SentRow
read_row(StringInfo body)
{
	SentRow		row = {.kind = (char) pq_getmsgbyte(body)};

	row.ncolumns = (int) pq_getmsgint(body, 2);
	row.status = palloc(row.ncolumns);
	row.texts = palloc0(row.ncolumns * sizeof(StringInfoData));
	for (int i = 0; i < row.ncolumns; i++)
	{
		row.status[i] = (char) pq_getmsgbyte(body);
		if (row.status[i] != LOGICALREP_COLUMN_TEXT)
			continue;
		row.texts[i].len = (int) pq_getmsgint(body, 4);
		row.texts[i].data = unconstify(char *, pq_getmsgbytes(body, row.texts[i].len));
	}
	return row;
}

/* Returns 0 if the row lacks the place. */
static char
get_status(const SentRow *row, int place)
{
	return place >= 0 && place < row->ncolumns ? row->status[place] : 0;
}

/* Returns the row that has the value at this place: an unchanged TOASTed value may be in the old row. */
static const SentRow *
find_holder(const Change *change, const SentRow *row, int place)
{
	return get_status(row, place) == LOGICALREP_COLUMN_UNCHANGED &&
		get_status(&change->old, place) == LOGICALREP_COLUMN_TEXT ? &change->old : row;
}

static int
count_missing_inputs(const Change *change, const SentRow *row, const TkFormula *formula)
{
	int			missing = 0;
	const ListCell *lc;

	foreach(lc, formula->inputs)
	{
		int			place = change->table->computed->places[lfirst_int(lc) - 1];

		missing += get_status(find_holder(change, row, place), place) == LOGICALREP_COLUMN_UNCHANGED;
	}
	return missing;
}

/* Returns the inputs of the formulas for which the new row has some inputs, but not all. */
static List *
list_partial_inputs(const Change *change)
{
	List	   *inputs = NIL;
	ListCell   *lc;

	foreach(lc, change->table->computed->formulas)
	{
		const TkFormula *formula = lfirst(lc);
		int			missing = count_missing_inputs(change, &change->new, formula);

		if (missing > 0 && missing < list_length(formula->inputs))
			inputs = list_concat_unique_int(inputs, formula->inputs);
	}
	return inputs;
}

/* Reads these columns from the copy's old row.  If that row is missing, the copy is in doubt, or will soon be. */
static void
read_stored_inputs(Change *change, StringInfoData update, const List *inputs)
{
	TkStreamedChange *opened;
	TupleDesc	columns;
	Oid			index;
	HeapTuple	own;
	const ListCell *lc;

	if (change->table->is_doubted)
		tk_lock_out_ranges(change->table->copy, RowExclusiveLock);
	opened = tk_open_change(change->table, LOGICAL_REP_MSG_UPDATE, update);
	columns = RelationGetDescr(opened->copy);
	if (!OidIsValid(index = RelationGetReplicaIndex(opened->copy)))
		index = opened->copy->rd_pkindex;
	if (OidIsValid(index) && (own = tk_find_holder(opened->copy, index, opened->old)) != NULL)
	{
		change->stored = palloc(columns->natts * sizeof(Datum));
		change->stored_nulls = palloc(columns->natts * sizeof(bool));
		heap_deform_tuple(own, columns, change->stored, change->stored_nulls);
		foreach(lc, inputs)
		{
			int			i = lfirst_int(lc) - 1;

			if (!change->stored_nulls[i] && TupleDescAttr(columns, i)->attlen == -1)
				change->stored[i] = PointerGetDatum(PG_DETOAST_DATUM(change->stored[i]));
		}
	}
	tk_close_change(opened);
}

/* Returns false if the table's messages lack an input. */
static bool
read_inputs(const Change *change, const SentRow *row, const TkFormula *formula, Datum *values, bool *nulls)
{
	const TkComputedColumns *computed = change->table->computed;
	const ListCell *lc;

	foreach(lc, formula->inputs)
	{
		int			i = lfirst_int(lc) - 1;
		int			place = computed->places[i];
		const SentRow *holder = find_holder(change, row, place);
		char		status = get_status(holder, place);

		nulls[i] = status == LOGICALREP_COLUMN_NULL;
		if (status == LOGICALREP_COLUMN_TEXT)
			values[i] = tk_read_streamed_value(&computed->attributes[i],
											   pnstrdup(holder->texts[place].data, holder->texts[place].len));
		else if (status == LOGICALREP_COLUMN_UNCHANGED)
		{
			values[i] = change->stored[i];
			nulls[i] = change->stored_nulls[i];
		}
		else if (!nulls[i])
			return false;
	}
	return true;
}

/* The next change has the table's state read anew, which ends the column's uncertainty. */
static void
withhold_column(TkStreamedTable *table, AttrNumber number)
{
	tk_note_wrong_copy(table, psprintf("the relay could not compute its generated column \"%s\"",
									   NameStr(table->computed->attributes[number - 1].attname)), TK_COPY_CHANGES);
	add_to_set(&table->uncertain, number);
	table->generation = 0;
}

/* Returns the status of the formula's column in a row, and perhaps its text.  A stale NOT NULL counts as a failure. */
static char
compute_value(const Change *change, const SentRow *row, const TkFormula *formula, const char **text)
{
	TkStreamedTable *table = change->table;
	int			i = formula->column - 1;
	int			missing = count_missing_inputs(change, row, formula);
	Datum	   *values = palloc0(table->computed->natts * sizeof(Datum));
	bool	   *nulls = palloc0(table->computed->natts * sizeof(bool));
	Oid			output;
	bool		is_varlena;

	if (row->kind == 'K')
		return LOGICALREP_COLUMN_NULL;
	if (bms_is_member(formula->column, table->uncertain) ||
		(missing > 0 && (missing == list_length(formula->inputs) || change->stored == NULL)))
		return LOGICALREP_COLUMN_UNCHANGED;
	if (!read_inputs(change, row, formula, values, nulls) || !tk_compute_column(formula, values, nulls) ||
		(nulls[i] && table->computed->attributes[i].attnotnull))
	{
		withhold_column(table, formula->column);
		return LOGICALREP_COLUMN_UNCHANGED;
	}
	if (missing > 0)
		add_to_set(&table->from_copy, formula->column);
	if (nulls[i])
		return LOGICALREP_COLUMN_NULL;
	getTypeOutputInfo(table->computed->attributes[i].atttypid, &output, &is_varlena);
	*text = OidOutputFunctionCall(output, values[i]);
	return LOGICALREP_COLUMN_TEXT;
}

static void
write_value(char status, const char *text, int len)
{
	appendStringInfoChar(&completed, status);
	if (status != LOGICALREP_COLUMN_TEXT)
		return;
	pq_sendint32(&completed, (uint32) len);
	appendBinaryStringInfo(&completed, text, len);
}

static void
write_row(const Change *change, const SentRow *row)
{
	const List *formulas = change->table->computed->formulas;
	const ListCell *lc;

	if (row->kind == 0)
		return;
	appendStringInfoChar(&completed, row->kind);
	pq_sendint16(&completed, (uint16) (row->ncolumns + list_length(formulas)));
	for (int i = 0; i < row->ncolumns; i++)
		write_value(row->status[i], row->texts[i].data, row->texts[i].len);
	foreach(lc, formulas)
	{
		const char *text = "";
		char		status = compute_value(change, row, lfirst(lc), &text);

		write_value(status, text, (int) strlen(text));
	}
}

/* Begins the completed message with what precedes the rows.  The last message may have been large. */
static void
begin_message(const StringInfoData *rows)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	if (completed.data != NULL)
		pfree(completed.data);
	initStringInfo(&completed);
	MemoryContextSwitchTo(caller);
	appendBinaryStringInfo(&completed, rows->data, rows->cursor);
}

StringInfoData
tk_add_computed_values(TkStreamedTable *table, char kind, StringInfoData body)
{
	Change		change = {.table = table};
	StringInfoData rows = body;
	List	   *partial;

	bms_free(table->from_copy);
	table->from_copy = NULL;
	if (table->computed == NULL)
		return body;
	tk_join_transaction();
	(void) pq_getmsgint(&rows, 4);
	begin_message(&rows);
	if (rows.data[rows.cursor] != 'N')
		change.old = read_row(&rows);
	if (kind != LOGICAL_REP_MSG_DELETE)
		change.new = read_row(&rows);
	if (table->keeps_rows && (partial = list_partial_inputs(&change)) != NIL)
		read_stored_inputs(&change, body, partial);
	if (table->computed == NULL)
		return body;			/* opening the copy has followed a migration */
	write_row(&change, &change.old);
	write_row(&change, &change.new);
	completed.cursor = body.cursor;
	is_completed = true;
	return completed;
}

TkStreamMessage
tk_take_completed_message(TkStreamMessage message)
{
	if (is_completed)
	{
		message.data = completed.data;
		message.len = completed.len;
	}
	is_completed = false;
	return message;
}
