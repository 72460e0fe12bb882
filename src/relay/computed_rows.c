/*
 * computed_rows.c
 *	  Adds the generated columns to the rows of a plain COPY, which can't return them.
 *
 * Only a query returns a generated column, and to plan a query the source may run code of the table's owner.  For such
 * a table whole_tables.c copies the other columns, and the relay computes the rest, as it does for the stream.
 */
#include "postgres.h"

#include "access/table.h"
#include "executor/spi.h"
#include "nodes/value.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "own_catalog/copy_marks.h"
#include "relay/computed_rows.h"
#include "relay/formulas.h"

struct TkComputedRows
{
	const TkSummedTable *table;
	List	   *formulas;
	List	   *plain;			/* the columns that the source sends */
	copy_data_source_cb read;
	MemoryContext context;
	MemoryContext row_context;
	Relation	copy;			/* open only during the rows, because a rewrite refuses an open table */
	CopyFromState input;
	StringInfoData line;		/* the present row, of which the bytes before the cursor have been returned */
	bool		has_ended;
};

TkComputedRows *
tk_plan_computed_rows(const TkSummedTable *table, copy_data_source_cb read, List **plain)
{
	TkComputedRows *rows = palloc0(sizeof(TkComputedRows));
	ListCell   *lc;

	rows->formulas = tk_load_formulas(table->copy);
	if (list_length(rows->formulas) < list_length(tk_list_copied_generated(table->copy)))
		return NULL;
	rows->plain = list_copy(table->columns);
	foreach(lc, rows->formulas)
	{
		const TkFormula *formula = lfirst(lc);

		if (formula->state == NULL)
			return NULL;
		rows->plain = list_delete(rows->plain, makeString(get_attname(table->copy, formula->column, false)));
	}
	rows->table = table;
	rows->read = read;
	rows->context = CurrentMemoryContext;
	rows->row_context = AllocSetContextCreate(CurrentMemoryContext, "relay computed row", ALLOCSET_DEFAULT_SIZES);
	initStringInfo(&rows->line);
	*plain = rows->plain;
	return rows;
}

/* Sets the text of a formula's column.  "texts" has a place for each column of the copy, and NULL for a null. */
static void
compute_text(Relation copy, const TkFormula *formula, char **texts)
{
	TupleDesc	columns = RelationGetDescr(copy);
	Datum	   *values = palloc(columns->natts * sizeof(Datum));
	bool	   *nulls = palloc(columns->natts * sizeof(bool));
	int			own = formula->column - 1;
	Oid			function;
	Oid			parameter;
	bool		is_varlena;
	ListCell   *lc;

	foreach(lc, formula->inputs)
	{
		int			i = lfirst_int(lc) - 1;

		getTypeInputInfo(TupleDescAttr(columns, i)->atttypid, &function, &parameter);
		values[i] = OidInputFunctionCall(function, texts[i], parameter, TupleDescAttr(columns, i)->atttypmod);
		nulls[i] = texts[i] == NULL;
	}
	if (!tk_compute_column(formula, values, nulls))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_EXCEPTION),
				 errmsg("the relay could not compute column \"%s\" for a row of table \"%s\"",
						NameStr(TupleDescAttr(columns, own)->attname), RelationGetRelationName(copy)),
				 errhint("The relay's option \"generated_columns\": false leaves such columns out.")));
	getTypeOutputInfo(TupleDescAttr(columns, own)->atttypid, &function, &is_varlena);
	texts[own] = nulls[own] ? NULL : OidOutputFunctionCall(function, values[own]);
}

/* PostgreSQL exports no function that writes a field in COPY's text format. */
static void
append_field(StringInfo line, const char *text)
{
	static const char special[] = "\\\t\n\r";

	if (text == NULL)
		appendStringInfoString(line, "\\N");
	for (; text != NULL && *text != '\0'; text++)
	{
		const char *found = strchr(special, *text);

		if (found != NULL)
			appendStringInfo(line, "\\%c", "\\tnr"[found - special]);
		else
			appendStringInfoChar(line, *text);
	}
}

static void
make_line(TkComputedRows *rows, char **fields)
{
	TupleDesc	columns = RelationGetDescr(rows->copy);
	char	  **texts = palloc0(columns->natts * sizeof(char *));
	ListCell   *lc;

	foreach(lc, rows->plain)
		texts[SPI_fnumber(columns, strVal(lfirst(lc))) - 1] = fields[foreach_current_index(lc)];
	foreach(lc, rows->formulas)
		compute_text(rows->copy, lfirst(lc), texts);
	foreach(lc, rows->table->columns)
	{
		append_field(&rows->line, texts[SPI_fnumber(columns, strVal(lfirst(lc))) - 1]);
		appendStringInfoChar(&rows->line, lnext(rows->table->columns, lc) != NULL ? '\t' : '\n');
	}
}

/* Makes the next row's line, which is empty after the last row. */
static void
read_line(TkComputedRows *rows)
{
	MemoryContext caller = MemoryContextSwitchTo(rows->context);
	char	  **fields;
	int			nfields;

	if (rows->input == NULL)
	{
		rows->copy = table_open(rows->table->copy, NoLock);
		rows->input = BeginCopyFrom(NULL, rows->copy, NULL, NULL, false, rows->read, rows->plain, NIL);
	}
	resetStringInfo(&rows->line);
	MemoryContextReset(rows->row_context);
	rows->has_ended = !NextCopyFromRawFields(rows->input, &fields, &nfields);
	MemoryContextSwitchTo(rows->row_context);
	if (rows->has_ended)
	{
		EndCopyFrom(rows->input);
		table_close(rows->copy, NoLock);
	}
	else if (nfields < list_length(rows->plain))
		elog(ERROR, "the source has sent a row with %d columns", nfields);
	else
		make_line(rows, fields);
	MemoryContextSwitchTo(caller);
}

int
tk_read_computed_rows(TkComputedRows *rows, void *buffer, int most)
{
	int			len;

	if (rows->line.cursor == rows->line.len && !rows->has_ended)
		read_line(rows);
	len = Min(most, rows->line.len - rows->line.cursor);
	memcpy(buffer, rows->line.data + rows->line.cursor, len);
	rows->line.cursor += len;
	return len;
}
