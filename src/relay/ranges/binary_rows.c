/*
 * binary_rows.c
 *	  Turns a read's result in COPY's binary format into rows of a copy, which aren't stored.
 *
 * Printing, escaping and parsing values as text would take half of a snapshot's time.  But a binary form can depend on
 * the server, as that of regclass does, or on its version, as that of interval does.  So only some common types come in
 * their binary form, and all others as their text.  COPY FROM can't read such a mix into the copy's columns.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "libpq/pqformat.h"
#include "mb/pg_wchar.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "relay/doubts.h"
#include "relay/ranges/binary_rows.h"

/* The signature, the flags, and the length of an extension that no version has */
#define HEADER_BYTES 19

#define CHUNK_BYTES 65536

typedef struct Column
{
	Form_pg_attribute attribute;
	bool		is_binary;
	FmgrInfo	function;		/* the type's receive or input function */
	Oid			parameter;
} Column;

typedef struct Input
{
	copy_data_source_cb read;
	StringInfoData buffer;
} Input;

static bool
comes_in_binary(Oid type)
{
	return type == BOOLOID || type == INT2OID || type == INT4OID || type == INT8OID || type == FLOAT4OID ||
		type == FLOAT8OID || type == NUMERICOID || type == DATEOID || type == TIMEOID || type == TIMESTAMPOID ||
		type == TIMESTAMPTZOID || type == UUIDOID || type == BYTEAOID;
}

/* Other types go through concat(), which calls their output function; a cast may not.  Strings need no conversion. */
char *
tk_compose_binary_copy(const char *query, const List *types, bool has_place)
{
	StringInfo	terms = makeStringInfo();
	StringInfo	names = makeStringInfo();
	const ListCell *lc;

	foreach(lc, types)
	{
		Oid			type = lfirst_oid(lc);
		char	   *name = psprintf("f%d", foreach_current_index(lc));
		bool		stays = comes_in_binary(type) || type == TEXTOID || type == VARCHAROID || type == BPCHAROID;

		appendStringInfo(names, ", %s", name);
		appendStringInfo(terms, stays ? ", %1$s" : ", CASE num_nulls(%1$s) WHEN 0 THEN concat(%1$s) END", name);
	}
	return psprintf("COPY (SELECT %s%s FROM (%s) r (%s)) TO STDOUT (FORMAT binary)", terms->data + 2,
					has_place ? ", place" : "", query, names->data + 2);
}

static Column *
prepare_columns(Relation copy, const List *names, const List *types)
{
	TupleDesc	descriptor = RelationGetDescr(copy);
	Column	   *columns = palloc(list_length(names) * sizeof(Column));

	if (list_length(names) != list_length(types))
		tk_raise_changed();
	for (int i = 0; i < list_length(names); i++)
	{
		Column	   *column = &columns[i];
		Oid			function;

		column->attribute = TupleDescAttr(descriptor, SPI_fnumber(descriptor, strVal(list_nth(names, i))) - 1);
		column->is_binary = comes_in_binary(list_nth_oid(types, i));
		if (column->is_binary && column->attribute->atttypid != list_nth_oid(types, i))
			ereport(ERROR,
					(errcode(ERRCODE_DATATYPE_MISMATCH),
					 errmsg("column \"%s\" of the copy has another type than at the source",
							NameStr(column->attribute->attname))));
		if (column->is_binary)
			getTypeBinaryInputInfo(column->attribute->atttypid, &function, &column->parameter);
		else
			getTypeInputInfo(column->attribute->atttypid, &function, &column->parameter);
		fmgr_info(function, &column->function);
	}
	return columns;
}

static pg_noinline void
fill_buffer(Input *input, int len)
{
	StringInfo	buffer = &input->buffer;

	buffer->len -= buffer->cursor;
	memmove(buffer->data, buffer->data + buffer->cursor, buffer->len);
	buffer->cursor = 0;
	while (buffer->len < len)
	{
		int			got;

		enlargeStringInfo(buffer, CHUNK_BYTES);
		if ((got = input->read(buffer->data + buffer->len, 1, CHUNK_BYTES)) == 0)
			elog(ERROR, "the source's rows end too early");
		buffer->len += got;
	}
}

/* Returns the next bytes, which last until the next call.  The byte after them may be overwritten meanwhile. */
static inline char *
take_bytes(Input *input, int len)
{
	if (input->buffer.len - input->buffer.cursor < len)
		fill_buffer(input, len);
	input->buffer.cursor += len;
	return input->buffer.data + input->buffer.cursor - len;
}

static inline int
take_int16(Input *input)
{
	uint16		value;

	memcpy(&value, take_bytes(input, sizeof(value)), sizeof(value));
	return (int16) pg_ntoh16(value);
}

/* Points *field at the next field's bytes.  Returns false for a null. */
static inline bool
take_field(Input *input, StringInfo field)
{
	uint32		len;

	memcpy(&len, take_bytes(input, sizeof(len)), sizeof(len));
	field->len = field->maxlen = (int32) pg_ntoh32(len);
	field->cursor = 0;
	field->data = field->len >= 0 ? take_bytes(input, field->len) : NULL;
	return field->data != NULL;
}

/* Returns the field's value.  The source has converted texts to the encoding of this database. */
static inline Datum
read_value(Column *column, StringInfo field)
{
	char		next = field->data[field->len];
	Datum		value;

	field->data[field->len] = '\0';
	if (column->is_binary)
	{
		value = ReceiveFunctionCall(&column->function, field, column->parameter, column->attribute->atttypmod);
		pq_getmsgend(field);
	}
	else
	{
		(void) pg_verifymbstr(field->data, field->len, false);
		value = InputFunctionCall(&column->function, field->data, column->parameter, column->attribute->atttypmod);
	}
	field->data[field->len] = next;
	return value;
}

/* In a read with "ages", moves the xmin and the ctid from "place" into the row.  Any other row gets invalid ones. */
static HeapTuple
take_age(HeapTuple row, StringInfo place)
{
	TransactionId xmin = InvalidTransactionId;
	BlockNumber block;
	OffsetNumber offset;

	if (isdigit((unsigned char) place->data[0]) && sscanf(place->data, "%u (%u,%hu)", &xmin, &block, &offset) == 3)
	{
		ItemPointerSet(&row->t_self, block, offset);
		resetStringInfo(place);
	}
	HeapTupleHeaderSetXmin(row->t_data, xmin);
	return row;
}

char *
tk_parse_binary_rows(Relation copy, const List *names, const List *types, copy_data_source_cb read, TkTakeRow take,
					 void *arg)
{
	TupleDesc	descriptor = RelationGetDescr(copy);
	Column	   *columns = prepare_columns(copy, names, types);
	int			ncolumns = list_length(names);
	Datum	   *values = palloc0(descriptor->natts * sizeof(Datum));
	bool	   *nulls = memset(palloc(descriptor->natts), true, descriptor->natts);
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "relay row", ALLOCSET_DEFAULT_SIZES);
	StringInfo	place = makeStringInfo();
	Input		input = {.read = read};
	int			nfields;

	initStringInfo(&input.buffer);
	(void) take_bytes(&input, HEADER_BYTES);
	while ((nfields = take_int16(&input)) >= 0)
	{
		MemoryContext caller = MemoryContextSwitchTo(context);
		StringInfoData field;
		bool		exists = false;

		if (nfields != ncolumns && nfields != ncolumns + 1)
			elog(ERROR, "the source has sent a row that doesn't fit its table");
		for (int i = 0; i < ncolumns; i++)
		{
			int			at = columns[i].attribute->attnum - 1;

			nulls[at] = !take_field(&input, &field);
			values[at] = nulls[at] ? (Datum) 0 : read_value(&columns[i], &field);
			exists |= !nulls[at];
		}
		resetStringInfo(place);
		if (nfields > ncolumns && take_field(&input, &field))
			appendBinaryStringInfo(place, field.data, field.len);
		if (exists)
			take(take_age(heap_form_tuple(descriptor, values, nulls), place), arg);
		MemoryContextSwitchTo(caller);
		MemoryContextReset(context);
	}

	/* This reaches the end of the statement. */
	if (read(input.buffer.data, 1, 1) != 0)
		elog(ERROR, "the source has sent data after its last row");
	MemoryContextDelete(context);
	pfree(input.buffer.data);
	return place->len > 0 ? place->data : NULL;
}
