/*
 * key_loss.c
 *	  Finds the values that a format writes like other values: see key_loss.h.
 */
#include "records/envelope/encode_row.h"
#include "records/format/key_loss.h"
#include "records/value/value.h"
#include "records/value/value_form.h"

/* From this year on a timestamp may not fit into 64 bits of microseconds since 1970. */
#define LATE_YEAR "294247"

/* Its beginning, in microseconds since 2000 */
#define LATE_TIMESTAMP INT64_C(9222424560000000000)

/* The header of a stored numeric has both of these bits for NaN and the infinities. */
#define NUMERIC_SPECIAL 0xC000

static int
find_style(const TkEncodeOptions *options)
{
	int			style = tk_find_writer(options)->style;

	return options->scalars == TK_SCALARS_DEBEZIUM ? (style & ~TK_STYLE_LOGICAL) | TK_STYLE_DEBEZIUM : style;
}

/* The binary formats refuse a key with a scalar that has no form, so only those in JSON count here. */
bool
tk_key_type_may_lose(const TkEncodeOptions *given, const TkType *type)
{
	const TkEncodeOptions keys = tk_key_options(given);
	const TkEncodeOptions *options = &keys;
	int			style = find_style(options);

	if (type->form == TK_FORM_STRING)
		return false;
	if (type->form == TK_FORM_DOUBLE || (type->form == TK_FORM_CONNECT && type->kind == TK_KIND_TIME))
		return true;
	switch (type->kind)
	{
		case TK_KIND_ARRAY:
		case TK_KIND_COMPOSITE:
			return true;
		case TK_KIND_NUMERIC:
			return (style & TK_STYLE_DEBEZIUM) != 0 && !tk_find_writer(options)->binary &&
				!tk_key_has_special_text(options, type);
		case TK_KIND_INTERVAL:
			return (style & TK_STYLE_DEBEZIUM) != 0 && !tk_find_writer(options)->binary;
		case TK_KIND_REAL:
		case TK_KIND_FLOAT:
			return options->format == TK_FORMAT_JSON_SCHEMA;
		case TK_KIND_TIMESTAMP:
			return (style & (TK_STYLE_DEBEZIUM | TK_STYLE_LOGICAL)) != 0;
		case TK_KIND_TIMESTAMPTZ:
			return (style & TK_STYLE_LOGICAL) != 0;
		default:
			return false;
	}
}

static bool
is_late(const TkValue *value)
{
	size_t		digits = strlen(LATE_YEAR);

	if (value->kind == TK_VALUE_INTEGER)
		return value->integer >= LATE_TIMESTAMP;
	return value->len > digits && value->data[digits] == '-' && memcmp(value->data, LATE_YEAR, digits) >= 0 &&
		value->data[4] != '-';
}

static bool
is_rounded(const TkType *type, const TkValue *value)
{
	for (uint32_t i = 0; value->kind == TK_VALUE_ARRAY && i < value->len; i++)
	{
		if (is_rounded(type->element, &value->elements[i]))
			return true;
	}
	return value->kind != TK_VALUE_NULL && tk_form_rounds(type, value);
}

/* Counts the nulls in the JSON of a value.  Those within strings are the same in all styles. */
static int
count_nulls(const TkType *type, const TkValue *value, int style)
{
	TkBuffer	json = {0};
	int			n = 0;

	tk_json_value(&json, type, value, style);
	for (size_t i = 0; i + 4 <= json.len; i++)
		n += memcmp(json.data + i, "null", 4) == 0;
	tk_buffer_free(&json);
	return n;
}

bool
tk_key_value_loses(const TkEncodeOptions *options, const TkType *type, const TkValue *value)
{
	const TkEncodeOptions keys = tk_key_options(options);
	int			style = find_style(&keys);
	int			scale;

	if (value->kind == TK_VALUE_NULL || value->kind == TK_VALUE_UNCHANGED || !tk_key_type_may_lose(options, type))
		return false;
	if (is_rounded(type, value))
		return true;
	if (type->form == TK_FORM_CONNECT)
		return false;
	if ((type->kind == TK_KIND_TIMESTAMP && type->form != TK_FORM_NANOSECONDS) || type->kind == TK_KIND_TIMESTAMPTZ)
		return is_late(value);
	if (type->kind == TK_KIND_NUMERIC && type->form == TK_FORM_USUAL)
		return !tk_least_scale(value, &scale);

	/* No format has the bounds of an array, as in [0:1]={1,2}. */
	if (type->kind == TK_KIND_ARRAY && value->kind == TK_VALUE_TEXT && value->len > 0 && value->data[0] == '[')
		return true;

	/* What has no form in a style becomes null, such as NaN or a further dimension. */
	return style != 0 && count_nulls(type, value, style) > count_nulls(type, value, 0);
}

/* Has the text NaN, a number's Infinity, an interval's infinity, or an array within an array? */
static bool
has_special_text(const TkValue *value)
{
	for (size_t i = 0; i + 3 <= value->len; i++)
	{
		const char *at = value->data + i;

		if (memcmp(at, "NaN", 3) == 0 || memcmp(at, "Inf", 3) == 0 || memcmp(at, "{{", 2) == 0 ||
			(i + 8 <= value->len && memcmp(at, "infinity", 8) == 0))
			return true;
	}
	return false;
}

/* May a finite value be too large for its form?  JSON Schema has null for a double that overflows. */
static bool
may_overflow(const TkType *type, const TkValue *value, int style)
{
	const TkType *scalar = tk_scalar_type(type);
	int64_t		n;

	if (value->kind == TK_VALUE_NULL || value->kind == TK_VALUE_UNCHANGED)
		return false;
	if (scalar->form == TK_FORM_NANOSECONDS)
		return scalar != type || !tk_read_number(type, value, style, &n);
	return scalar->form == TK_FORM_DOUBLE && (style & TK_STYLE_TYPED) != 0;
}

/* This is asked for each value, and spares nearly all of them count_nulls(). */
static bool
may_become_null(const TkType *type, const TkValue *value, int style)
{
	uint16_t	header;

	if (tk_scalar_type(type)->form != TK_FORM_USUAL && may_overflow(type, value, style))
		return true;
	if (value->kind == TK_VALUE_TEXT)
	{
		/* Debezium has null for any array of bits. */
		if (type->kind == TK_KIND_ARRAY && type->element->kind == TK_KIND_BIT)
			return true;
		return (type->kind == TK_KIND_NUMERIC || type->kind == TK_KIND_REAL || type->kind == TK_KIND_FLOAT ||
				type->kind == TK_KIND_INTERVAL || type->kind == TK_KIND_ARRAY || type->kind == TK_KIND_COMPOSITE) &&
			has_special_text(value);
	}
	if (value->kind == TK_VALUE_NUMERIC)
	{
		memcpy(&header, value->data, sizeof(header));
		return (header & NUMERIC_SPECIAL) == NUMERIC_SPECIAL;
	}
	for (uint32_t i = 0; value->kind == TK_VALUE_ARRAY && i < value->len; i++)
	{
		if (may_become_null(type->element, &value->elements[i], style))
			return true;
	}
	return false;
}

bool
tk_value_is_nulled(const TkType *type, const TkValue *value, int style)
{
	return style != 0 && may_become_null(type, value, style) &&
		count_nulls(type, value, style) > count_nulls(type, value, 0);
}

int
tk_find_nulled_column(const TkEncodeOptions *options, const TkRelation *relation, const TkValue *row)
{
	const TkRowPlan *plan = relation->plan;
	int			style = find_style(options);

	for (int i = 0; style != 0 && i < relation->ncolumns; i++)
	{
		const TkColumn *column = &relation->columns[i];

		if (column->mask == NULL && tk_value_is_nulled(&column->type, &row[i], style) && plan->columns[i].sent)
			return i;
	}
	return -1;
}
