/*
 * encode_debezium_value.c
 *	  Writes scalars as Debezium 3.7 does with its default settings.
 *
 * These are decimal.handling.mode precise, time.precision.mode adaptive,
 * interval.handling.mode numeric, binary.handling.mode bytes, hstore as JSON,
 * and money with two digits, written by Kafka Connect's JsonConverter.  The
 * other modes are in value_form.c.
 *
 * Consumers that were written for Debezium rely on the same bytes, so its
 * peculiarities are repeated:
 *
 *	- A value that Debezium can't convert is null (and a warning in its log):
 *	  numeric's NaN and infinities, arrays in arrays, arrays of bit strings.
 *	- A timestamp is a number of µs in 64 bits.  Infinity becomes the ends of
 *	  that range, and after the year 294247 the number wraps around, as Java's
 *	  arithmetic does.
 *	- A date of infinity is a day in the far future or past.  In an array both
 *	  infinities become other days, because 32 bits overflow.
 *	- The keys of an hstore have the order of Java's HashMap.
 *	- The elements of time[] are rounded down to milliseconds.
 *
 * In some cases Debezium loses a value although its format could represent it
 * (all values of type name, and a timetz whose offset has seconds).  Here such
 * values are written.
 */

#include <float.h>
#include <stdio.h>
#include <stdlib.h>

#include "records/text.h"
#include "records/value/value.h"
#include "records/value/value_form.h"

#define PLACEHOLDER "__debezium_unavailable_value"
#define PLACEHOLDER_UUID "b68a35a7-17ad-35b3-af2a-ae46edb4545a" /* UUID.nameUUIDFromBytes() of PLACEHOLDER */

/* Bit strings that need more memory than this get it from the heap. */
#define STACK_BYTES		256

/* Appends a numeric whose type has no scale. */
static bool
append_variable_scale(TkBuffer *out, const TkValue *value)
{
	int			scale;

	if (!tk_least_scale(value, &scale))
		return false;
	append_literal(out, "{\"scale\":");
	tk_decimal(out, scale);
	append_literal(out, ",\"value\":");
	(void) tk_append_unscaled(out, value, scale, tk_append_base64);
	tk_buffer_char(out, '}');
	return true;
}

/*
 * Appends a number like Java's Double.toString() and Float.toString(), given
 * PostgreSQL's shortest digits.  Java always writes a decimal point, and it
 * uses an exponent for numbers below 1e-3 and from 1e7 on.
 *
 * Java's shortest form has at least two digits.  So for a number with a single
 * digit Java looks for the nearest number with two digits.  Among the smallest
 * numbers that is another one: 4.9E-324 instead of 5e-324.
 */
void
tk_append_java_float(TkBuffer *out, const char *text, size_t len, bool single)
{
	char		copy[32];
	char		digits[32];
	char		two[32];
	int			n = 0;
	int			exponent = 0;	/* the exponent of the first digit */
	int			point = -1;
	bool		significant = false;
	const char *p;

	if (len >= sizeof(copy) || !tk_is_json_number(text, len))
	{
		tk_json_string(out, text, len); /* "NaN", "Infinity" */
		return;
	}
	memcpy(copy, text, len);
	copy[len] = '\0';
	p = copy;
	if (*p == '-')
		tk_buffer_char(out, *p++);
	for (; tk_is_digit(*p) || *p == '.'; p++)
	{
		if (*p == '.')
		{
			point = n;
			continue;
		}
		if (!significant && *p == '0')
		{
			/* A leading zero is no digit of the number, but behind the point it lowers the exponent. */
			if (point >= 0)
				exponent--;
			continue;
		}
		significant = true;
		digits[n++] = *p;
	}
	if (n == 0)
	{
		append_literal(out, "0.0");
		return;
	}
	exponent += (point < 0 ? n : point) - 1;
	if (*p == 'e' || *p == 'E')
		exponent += (int) strtol(p + 1, NULL, 10);
	while (n > 1 && digits[n - 1] == '0')
		n--;
	if (n == 1 && exponent < (single ? FLT_MIN_10_EXP : DBL_MIN_10_EXP) + 1)
	{
		snprintf(two, sizeof(two), "%.1e", single ? (double) strtof(copy, NULL) : strtod(copy, NULL));
		p = two + (two[0] == '-');
		digits[0] = p[0];
		digits[1] = p[2];
		n = p[2] == '0' ? 1 : 2;
		exponent = (int) strtol(p + 4, NULL, 10);
	}

	if (exponent >= -3 && exponent < 7)
	{
		int			i;

		if (exponent < 0)
			append_literal(out, "0");
		for (i = 0; i <= exponent; i++)
			tk_buffer_char(out, i < n ? digits[i] : '0');
		tk_buffer_char(out, '.');
		for (i = exponent + 1; i < 0; i++)
			tk_buffer_char(out, '0');
		if (i >= n)
			tk_buffer_char(out, '0');
		else
			tk_buffer_append(out, digits + i, (size_t) (n - i));
		return;
	}
	tk_buffer_char(out, digits[0]);
	tk_buffer_char(out, '.');
	if (n > 1)
		tk_buffer_append(out, digits + 1, (size_t) (n - 1));
	else
		tk_buffer_char(out, '0');
	tk_buffer_char(out, 'E');
	tk_decimal(out, exponent);
}

static void
append_real(TkBuffer *out, const TkValue *value, bool single)
{
	char		text[TK_REAL_ROOM];
	double		size;
	size_t		len;

	if (value->kind != TK_VALUE_REAL)
	{
		tk_append_java_float(out, value->data, value->len, single);
		return;
	}
	len = (size_t) value->real.print(value->real.number, text);
	size = value->real.number < 0 ? -value->real.number : value->real.number;

	/* In this range neither PostgreSQL nor Java uses an exponent. */
	if (size > 0.01 && size < 1e5 && memchr(text, '.', len) != NULL)
		tk_buffer_append(out, text, len);
	else
		tk_append_java_float(out, text, len, single);
}

/*
 * Appends a bit string like '0101'.  If the type has one bit, it is a boolean.
 * Otherwise it is a little-endian number without leading zero bytes.
 */
static void
append_bits(TkBuffer *out, const char *text, size_t len, int32_t typmod)
{
	unsigned char on_stack[STACK_BYTES] = {0};
	unsigned char *bytes = on_stack;
	size_t		n;
	size_t		i;

	if (typmod == 1)
	{
		if (len == 1)
			tk_buffer_string(out, text[0] == '1' ? "true" : "false");
		else
			append_literal(out, "null");
		return;
	}
	while (len > 0 && text[0] != '1')
	{
		text++;
		len--;
	}
	n = (len + 7) / 8;
	if (n > STACK_BYTES && (bytes = calloc(n, 1)) == NULL)
	{
		out->failed = true;
		return;
	}
	for (i = 0; i < len; i++)
	{
		if (text[len - 1 - i] == '1')
			bytes[i / 8] |= (unsigned char) (1 << i % 8);
	}
	tk_append_base64(out, bytes, n);
	if (bytes != on_stack)
		free(bytes);
}

/* Appends a vector of pgvector, whose text looks like '[1,2.5]'. */
static bool
append_vector(TkBuffer *out, const char *text, size_t len, bool single)
{
	const char *p;
	const char *end;
	size_t		start = out->len;

	if (len < 2 || text[0] != '[' || text[len - 1] != ']')
		return false;
	p = text + 1;
	end = text + len - 1;
	tk_buffer_char(out, '[');
	while (p < end)
	{
		const char *comma = memchr(p, ',', (size_t) (end - p));
		size_t		n = (size_t) ((comma != NULL ? comma : end) - p);

		if (!tk_is_json_number(p, n))
		{
			out->len = start;
			return false;
		}
		if (out->len > start + 1)
			tk_buffer_char(out, ',');
		tk_append_java_float(out, p, n, single);
		p += n + 1;
	}
	tk_buffer_char(out, ']');
	return true;
}

/* Appends an hstore as a string that contains a JSON object. */
static bool
append_hstore(TkBuffer *out, const TkType *type, const char *text, size_t len)
{
	TkBuffer	object = {0};
	bool		done = tk_append_hstore(&object, type, text, len, TK_STYLE_INNER);

	if (done)
		tk_json_text(out, object.data, object.len, TK_STYLE_DEBEZIUM);
	out->failed = out->failed || object.failed;
	tk_buffer_free(&object);
	return done;
}

/* Tells whether a numeric, or an array of them, has a NaN or an infinity. */
static bool
has_special_number(const TkValue *value)
{
	int			scale;

	switch (value->kind)
	{
		case TK_VALUE_TEXT:
			/* These have an 'a' or a 'y'; the only other letters are those of NULL. */
			return value->len > 0 &&
				(memchr(value->data, 'a', value->len) != NULL || memchr(value->data, 'y', value->len) != NULL);
		case TK_VALUE_NUMERIC:
			return !tk_least_scale(value, &scale);
		case TK_VALUE_ARRAY:
			for (uint32_t i = 0; i < value->len; i++)
			{
				if (has_special_number(&value->elements[i]))
					return true;
			}
			return false;
		default:
			return false;
	}
}

bool
tk_debezium_can_convert(const TkType *type)
{
	switch (type->kind)
	{
		case TK_KIND_OTHER:
		case TK_KIND_COMPOSITE:
			return false;
		case TK_KIND_ARRAY:
			switch (type->element->kind)
			{
				case TK_KIND_NAME:
				case TK_KIND_MONEY:
				case TK_KIND_INTERVAL:
				case TK_KIND_VARBIT:
				case TK_KIND_XML:
				case TK_KIND_POINT:
				case TK_KIND_ARRAY:
				case TK_KIND_VECTOR:
				case TK_KIND_HALFVEC:
					return false;
				default:
					return tk_debezium_can_convert(type->element);
			}
		default:
			return true;
	}
}

static bool
append_number(TkBuffer *out, const TkType *type, const TkValue *value, int style)
{
	int64_t		n;

	if (!tk_read_number(type, value, style, &n))
		return false;
	tk_decimal(out, n);
	return true;
}

bool
tk_append_logical_value(TkBuffer *out, const TkType *type, const TkValue *value, int style)
{
	if (!tk_is_decimal(type))
		return append_number(out, type, value, style);
	if (!tk_append_decimal(out, type, value, tk_append_base64))
		append_literal(out, "null");
	return true;
}

bool
tk_append_debezium_value(TkBuffer *out, const TkType *type, const TkValue *value, int style)
{
	/* Only for the types that always come as text */
	const char *text = value->data;
	size_t		len = value->len;

	if (type->form != TK_FORM_USUAL)
		return tk_append_formed_value(out, type, value, style);
	switch (type->kind)
	{
		case TK_KIND_OPAQUE:
			return tk_append_formed_value(out, type, value, style);
		case TK_KIND_REAL:
		case TK_KIND_FLOAT:
			append_real(out, value, type->kind == TK_KIND_REAL);
			return true;
		case TK_KIND_NUMERIC:
			if (type->typmod < 0 ? !append_variable_scale(out, value) :
				!tk_append_decimal(out, type, value, tk_append_base64))
				append_literal(out, "null");
			return true;
		case TK_KIND_MONEY:
			return tk_append_decimal(out, type, value, tk_append_base64);
		case TK_KIND_DATE:
		case TK_KIND_TIME:
		case TK_KIND_TIMESTAMP:
			return append_number(out, type, value, style);
		case TK_KIND_TIMETZ:
			return tk_append_debezium_timetz(out, text, len);
		case TK_KIND_TIMESTAMPTZ:
			return tk_append_debezium_timestamptz(out, type, value);
		case TK_KIND_INTERVAL:
			if (tk_text_equals(text, len, "infinity") || tk_text_equals(text, len, "-infinity"))
			{
				append_literal(out, "null");
				return true;
			}
			return append_number(out, type, value, style);
		case TK_KIND_BIT:
		case TK_KIND_VARBIT:
			append_bits(out, text, len, type->typmod);
			return true;
		case TK_KIND_POINT:
		case TK_KIND_BOX:
		case TK_KIND_LSEG:
		case TK_KIND_PATH:
		case TK_KIND_POLYGON:
		case TK_KIND_LINE:
		case TK_KIND_CIRCLE:
		case TK_KIND_GEOMETRY:
		case TK_KIND_GEOGRAPHY:
			return tk_append_debezium_geometry(out, type->kind, text, len);
		case TK_KIND_VECTOR:
		case TK_KIND_HALFVEC:
			return append_vector(out, text, len, type->kind == TK_KIND_HALFVEC);
		case TK_KIND_HSTORE:
			return append_hstore(out, type, text, len);
		case TK_KIND_ARRAY:
			if (type->element->kind != TK_KIND_BIT &&
				!(type->element->kind == TK_KIND_NUMERIC && type->element->form == TK_FORM_USUAL &&
				  has_special_number(value)))
				return false;
			append_literal(out, "null");
			return true;
		default:
			return false;
	}
}

/*
 * Appends the bytes of the placeholder as an array of numbers.  Debezium uses
 * this placeholder for arrays of integers.
 */
static void
append_placeholder_codes(TkBuffer *out)
{
	const char *p;
	bool		first = true;

	for (p = PLACEHOLDER; *p != '\0'; p++)
	{
		tk_buffer_char(out, first ? '[' : ',');
		tk_unsigned(out, (unsigned char) *p);
		first = false;
	}
	tk_buffer_char(out, ']');
}

/*
 * For some types Debezium has no placeholder and writes null.  Here the text
 * of the placeholder is written for them, because null would be a wrong value.
 */
void
tk_append_unavailable(TkBuffer *out, const TkType *type, int style)
{
	bool		array = type->kind == TK_KIND_ARRAY;
	const TkType *scalar = tk_scalar_type(type);

	if ((style & TK_STYLE_QUOTED) != 0 && scalar->kind == TK_KIND_JSON && (!array || (style & TK_STYLE_DEBEZIUM) != 0))
	{
		tk_buffer_string(out, array ? "[\"\\\"" PLACEHOLDER "\\\"\"]" : "\"\\\"" PLACEHOLDER "\\\"\"");
		return;
	}
	if ((style & TK_STYLE_DEBEZIUM) == 0)
	{
		append_literal(out, "\"" PLACEHOLDER "\"");
		return;
	}
	switch (scalar->kind == TK_KIND_BIGINT && scalar->form == TK_FORM_STRING ? TK_KIND_TEXT : scalar->kind)
	{
		case TK_KIND_BYTEA:
		case TK_KIND_OPAQUE:
			if (array)
				tk_buffer_char(out, '[');
			if (scalar->form == TK_FORM_USUAL)
				tk_append_base64(out, (const unsigned char *) PLACEHOLDER, strlen(PLACEHOLDER));
			else
				append_literal(out, "\"" PLACEHOLDER "\"");
			if (array)
				tk_buffer_char(out, ']');
			return;
		case TK_KIND_HSTORE:
			if (array)
				break;
			if (scalar->form == TK_FORM_MAP)
				append_literal(out, "{\"" PLACEHOLDER "\":\"" PLACEHOLDER "\"}");
			else
				append_literal(out, "\"{\\\"" PLACEHOLDER "\\\":\\\"" PLACEHOLDER "\\\"}\"");
			return;
		case TK_KIND_TEXT:
		case TK_KIND_JSON:
			if (!array)
				break;
			append_literal(out, "[\"" PLACEHOLDER "\"]");
			return;
		case TK_KIND_UUID:
			if (!array)
				break;
			append_literal(out, "[\"" PLACEHOLDER_UUID "\"]");
			return;
		case TK_KIND_INTEGER:
		case TK_KIND_BIGINT:
		case TK_KIND_DATE:
			if (!array || scalar->form == TK_FORM_STRING)
				break;
			append_placeholder_codes(out);
			return;
		default:
			break;
	}
	append_literal(out, "\"" PLACEHOLDER "\"");
}
