/*
 * datum.c
 *	  Turns the Datum of a column into a value of a change.
 *
 * A common type becomes a typed value (records/change.h).  All other types, and unusual values of common types, become
 * text by their output function, as in pgoutput.  Only the value decides which of both it is, and not how it is stored,
 * so that the old and the new key of a row can be compared.
 */
#include "postgres.h"

#include <math.h>

#include "access/detoast.h"
#include "common/shortest_dec.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/date.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"
#include "utils/uuid.h"

#include "decode/datum.h"

/*
 * The text of a larger value may exceed PostgreSQL's limit of 1 GB.  The output function then raises the same error as
 * in pgoutput.
 */
#define TYPED_BYTES_MAX		((Size) 128 * 1024 * 1024)

/* A null element takes a bit in an array and 24 bytes as a value, so the size of an array doesn't bound that memory. */
#define TYPED_ELEMENTS_MAX	(1024 * 1024)

StaticAssertDecl(DOUBLE_SHORTEST_DECIMAL_LEN <= TK_REAL_ROOM, "the text of a float must fit");

/* How the elements of an array are stored and read */
struct TkElementReader
{
	Oid			typid;
	int16		length;
	bool		by_value;
	char		alignment;
	TkDatumReader reader;
};

static void
read_output(TkDatumReader *reader, Datum datum, TkValue *value)
{
	value->kind = TK_VALUE_TEXT;
	value->data = OutputFunctionCall(&reader->output, datum);
	value->len = strlen(value->data);
}

static inline void
set_integer(TkValue *value, int64 n)
{
	value->kind = TK_VALUE_INTEGER;
	value->len = 0;
	value->integer = n;
}

static void
read_bool(TkDatumReader *reader, Datum datum, TkValue *value)
{
	set_integer(value, DatumGetBool(datum));
}

static void
read_int2(TkDatumReader *reader, Datum datum, TkValue *value)
{
	set_integer(value, DatumGetInt16(datum));
}

static void
read_int4(TkDatumReader *reader, Datum datum, TkValue *value)
{
	set_integer(value, DatumGetInt32(datum));
}

static void
read_int8(TkDatumReader *reader, Datum datum, TkValue *value)
{
	set_integer(value, DatumGetInt64(datum));
}

static void
read_oid(TkDatumReader *reader, Datum datum, TkValue *value)
{
	set_integer(value, DatumGetObjectId(datum));
}

static void
read_date(TkDatumReader *reader, Datum datum, TkValue *value)
{
	DateADT		date = DatumGetDateADT(datum);

	if (IS_VALID_DATE(date))
		set_integer(value, date);
	else
		read_output(reader, datum, value);
}

static void
read_time(TkDatumReader *reader, Datum datum, TkValue *value)
{
	TimeADT		us = DatumGetTimeADT(datum);

	if (us >= 0 && us <= USECS_PER_DAY)
		set_integer(value, us);
	else
		read_output(reader, datum, value);
}

static void
read_timestamp(TkDatumReader *reader, Datum datum, TkValue *value)
{
	Timestamp	us = DatumGetTimestamp(datum);

	if (IS_VALID_TIMESTAMP(us))
		set_integer(value, us);
	else
		read_output(reader, datum, value);
}

static inline void
read_real(TkDatumReader *reader, Datum datum, double number, TkPrintReal print, TkValue *value)
{
	/* There are many NaNs with different bits, and their text makes one of them. */
	if (!isfinite(number))
	{
		read_output(reader, datum, value);
		return;
	}
	value->kind = TK_VALUE_REAL;
	value->len = 0;
	value->real.number = number;
	value->real.print = print;
}

static int
print_float4(double number, char *text)
{
	return float_to_shortest_decimal_bufn((float) number, text);
}

static void
read_float4(TkDatumReader *reader, Datum datum, TkValue *value)
{
	read_real(reader, datum, DatumGetFloat4(datum), print_float4, value);
}

static void
read_float8(TkDatumReader *reader, Datum datum, TkValue *value)
{
	read_real(reader, datum, DatumGetFloat8(datum), double_to_shortest_decimal_bufn, value);
}

static void
read_uuid(TkDatumReader *reader, Datum datum, TkValue *value)
{
	value->kind = TK_VALUE_BYTES;
	value->len = UUID_LEN;
	value->data = DatumGetPointer(datum);
}

static void
read_name(TkDatumReader *reader, Datum datum, TkValue *value)
{
	value->kind = TK_VALUE_TEXT;
	value->data = NameStr(*DatumGetName(datum));
	value->len = strnlen(value->data, NAMEDATALEN);
}

/* Returns a varlena that is neither TOASTed nor compressed.  It may have a short header. */
static inline struct varlena *
detoast(Datum datum)
{
	struct varlena *stored = (struct varlena *) DatumGetPointer(datum);

	if (likely(!VARATT_IS_EXTERNAL(stored) && !VARATT_IS_COMPRESSED(stored)))
		return stored;

	/* The reorder buffer has put the value together in memory.  PostgreSQL would copy it once more. */
	if (VARATT_IS_EXTERNAL_INDIRECT(stored))
	{
		struct varatt_indirect indirect;

		VARATT_EXTERNAL_GET_POINTER(indirect, stored);
		stored = indirect.pointer;
	}
	return pg_detoast_datum_packed(stored);
}

static inline void
read_varlena(Datum datum, char kind, TkValue *value)
{
	struct varlena *bytes = detoast(datum);

	value->kind = kind;
	value->len = VARSIZE_ANY_EXHDR(bytes);
	value->data = VARDATA_ANY(bytes);
}

static void
read_text(TkDatumReader *reader, Datum datum, TkValue *value)
{
	read_varlena(datum, TK_VALUE_TEXT, value);

	/* Functions in C can store a NUL, where the output function ends. */
	value->len = strnlen(value->data, value->len);
}

static void
read_numeric(TkDatumReader *reader, Datum datum, TkValue *value)
{
	read_varlena(datum, TK_VALUE_NUMERIC, value);
}

static void
read_bytea(TkDatumReader *reader, Datum datum, TkValue *value)
{
	if (toast_raw_datum_size(datum) <= TYPED_BYTES_MAX)
		read_varlena(datum, TK_VALUE_BYTES, value);
	else
		read_output(reader, datum, value);
}

static void
read_jsonb(TkDatumReader *reader, Datum datum, TkValue *value)
{
	if (toast_raw_datum_size(datum) <= TYPED_BYTES_MAX)
		read_varlena(datum, TK_VALUE_JSONB, value);
	else
		read_output(reader, datum, value);
}

/* Returns the number of an array's elements, or -1 if it must be read as text. */
static int
count_elements(const ArrayType *array, Oid element_type)
{
	if (ARR_ELEMTYPE(array) != element_type)
		return -1;
	if (ARR_NDIM(array) == 0)
		return 0;
	if (ARR_NDIM(array) != 1 || ARR_DIMS(array)[0] > TYPED_ELEMENTS_MAX)
		return -1;

	/* The text of an array without elements has no bounds. */
	return ARR_LBOUND(array)[0] == 1 || ARR_DIMS(array)[0] == 0 ? ARR_DIMS(array)[0] : -1;
}

/* The recursion is as deep as the TkType: an element is an array only if it has a domain over one. */
static void
read_array(TkDatumReader *reader, Datum datum, TkValue *value)
{
	static const TkValue null = {.kind = TK_VALUE_NULL};
	TkElementReader *element = reader->element;
	ArrayType  *array;
	TkValue    *elements;
	Datum	   *datums;
	bool	   *nulls;
	int			n;

	if (toast_raw_datum_size(datum) > TYPED_BYTES_MAX)
	{
		read_output(reader, datum, value);
		return;
	}
	array = DatumGetArrayTypeP(datum);
	if (count_elements(array, element->typid) < 0)
	{
		read_output(reader, PointerGetDatum(array), value);
		return;
	}
	deconstruct_array(array, element->typid, element->length, element->by_value, element->alignment,
					  &datums, &nulls, &n);
	elements = palloc(n * sizeof(TkValue));
	for (int i = 0; i < n; i++)
	{
		if (nulls[i])
			elements[i] = null;
		else
			tk_read_datum(&element->reader, datums[i], &elements[i]);
	}
	value->kind = TK_VALUE_ARRAY;
	value->len = n;
	value->elements = elements;
}

/*
 * The readers of common types.  A type is recognized by its output function, which domains share with their base types.
 * The kind must fit too, because the encoders go by it.
 */
static const struct
{
	Oid			output;
	TkKind		kind;
	void		(*read) (TkDatumReader *reader, Datum datum, TkValue *value);
}			typed_readers[] = {
	{F_BOOLOUT, TK_KIND_BOOL, read_bool},
	{F_INT2OUT, TK_KIND_SMALLINT, read_int2},
	{F_INT4OUT, TK_KIND_INTEGER, read_int4},
	{F_INT8OUT, TK_KIND_BIGINT, read_int8},
	{F_OIDOUT, TK_KIND_OID, read_oid},
	{F_FLOAT4OUT, TK_KIND_REAL, read_float4},
	{F_FLOAT8OUT, TK_KIND_FLOAT, read_float8},
	{F_NUMERIC_OUT, TK_KIND_NUMERIC, read_numeric},
	{F_DATE_OUT, TK_KIND_DATE, read_date},
	{F_TIME_OUT, TK_KIND_TIME, read_time},
	{F_TIMESTAMP_OUT, TK_KIND_TIMESTAMP, read_timestamp},
	{F_TIMESTAMPTZ_OUT, TK_KIND_TIMESTAMPTZ, read_timestamp},
	{F_UUID_OUT, TK_KIND_UUID, read_uuid},
	{F_BYTEAOUT, TK_KIND_BYTEA, read_bytea},
	{F_JSONB_OUT, TK_KIND_JSON, read_jsonb},
	{F_ARRAY_OUT, TK_KIND_ARRAY, read_array}
};

static TkElementReader *
make_element_reader(Oid array_type, const TkType *type)
{
	TkElementReader *element = palloc(sizeof(TkElementReader));

	check_stack_depth();
	element->typid = get_base_element_type(array_type);
	get_typlenbyvalalign(element->typid, &element->length, &element->by_value, &element->alignment);
	tk_init_datum_reader(&element->reader, element->typid, type, false);
	return element;
}

void
tk_init_datum_reader(TkDatumReader *reader, Oid typid, const TkType *type, bool as_text)
{
	Oid			function;
	PGFunction	code;

	getTypeOutputInfo(typid, &function, &reader->is_varlena);
	fmgr_info(function, &reader->output);
	reader->element = NULL;

	/* These types store their text.  citext has a function of its own with the code of textout(). */
	code = reader->output.fn_addr;
	if (reader->is_varlena && (code == textout || code == varcharout || code == bpcharout || code == json_out))
		reader->read = read_text;
	else
		reader->read = function == F_NAMEOUT ? read_name : read_output;

	for (size_t i = 0; i < lengthof(typed_readers) && !as_text; i++)
	{
		if (typed_readers[i].output == function && typed_readers[i].kind == type->kind)
			reader->read = typed_readers[i].read;
	}
	if (reader->read == read_array)
		reader->element = make_element_reader(typid, type->element);
}
