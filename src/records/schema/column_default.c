/*
 * column_default.c
 *	  The default that Debezium puts into the schema of a column.
 *
 * Debezium evaluates nothing, and looks only at the expression's text:
 *
 *	- If it begins with the call of a function, or is CURRENT_DATE or the like, the default is the type's zero.  So a
 *	  serial has 0, and now() has the year 1970.
 *	- Otherwise it is the first string in the text, or the whole text if there is none.
 *	- If that is no value of the type, as in (1 + 2), there is no default.
 *
 * The schema is a part of each key, so the same rules hold here, even where PostgreSQL would insert another value.
 */
#include <stdlib.h>
#include <strings.h>

#include "records/json/json.h"
#include "records/schema/column_default.h"
#include "records/text.h"
#include "records/value/value.h"
#include "records/value/value_form.h"

/* The default of a column whose values a function makes.  An enum has none, nor has a kind that is not listed. */
static const char *const zeros[TK_KIND_COMPOSITE + 1] = {
	[TK_KIND_TEXT] = "",
	[TK_KIND_UUID] = "00000000-0000-0000-0000-000000000000",
	[TK_KIND_XML] = "",
	[TK_KIND_BOOL] = "false",
	[TK_KIND_SMALLINT] = "0",
	[TK_KIND_INTEGER] = "0",
	[TK_KIND_BIGINT] = "0",
	[TK_KIND_REAL] = "0",
	[TK_KIND_FLOAT] = "0",
	[TK_KIND_NUMERIC] = "0.0",
	[TK_KIND_JSON] = "{}",
	[TK_KIND_DATE] = "1970-01-01",
	[TK_KIND_TIME] = "00:00:00",
	[TK_KIND_TIMESTAMP] = "1970-01-01",
	[TK_KIND_TIMESTAMPTZ] = "1970-01-01",
	[TK_KIND_INTERVAL] = "PT0S",
	[TK_KIND_BIT] = "0",
	[TK_KIND_VARBIT] = "0"
};

bool
tk_kind_has_default(TkKind kind)
{
	return zeros[kind] != NULL || kind == TK_KIND_ENUM;
}

/*
 * The expression
 */
static bool
is_generated(const char *expression)
{
	static const char *const clocks[] = {
		"CURRENT_TIMESTAMP", "CURRENT_TIME", "CURRENT_DATE", "LOCALTIME", "LOCALTIMESTAMP"
	};
	const char *name = expression + (expression[0] == '(');
	const char *after = name + strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.");

	for (size_t i = 0; i < sizeof(clocks) / sizeof(clocks[0]); i++)
	{
		if (strcasecmp(expression, clocks[i]) == 0)
			return true;
	}
	return after > name && *after == '(' && after[strcspn(after, ")\r\n")] == ')';
}

/* Appends the first string of an expression, or all of one that has none.  Returns false for NULL. */
static bool
append_first_string(TkBuffer *out, const char *expression)
{
	const char *p = strchr(expression, '\'');

	if (p == NULL)
	{
		tk_buffer_string(out, expression);
		return strncmp(expression, "NULL::", strlen("NULL::")) != 0;
	}
	for (p++; *p != '\0' && (*p != '\'' || *++p == '\''); p++)
		tk_buffer_char(out, *p);
	return true;
}

/* Only 'label'::type counts.  Debezium leaves a quote in the label doubled. */
static bool
append_label(TkBuffer *out, const char *expression)
{
	const char *cast = NULL;

	for (const char *p = expression; (p = strstr(p, "::")) != NULL; p++)
		cast = p;
	if (expression[0] != '\'' || cast == NULL || cast - expression < 2 || cast[-1] != '\'')
		return false;
	tk_buffer_append(out, expression + 1, (size_t) (cast - expression) - 2);
	return true;
}

/*
 * Values.  These functions get a text that ends with a NUL, and append it as the type's output function would.
 */
static bool
append_integer(TkBuffer *out, TkKind kind, const char *text)
{
	int64_t		most = kind == TK_KIND_SMALLINT ? INT16_MAX : kind == TK_KIND_INTEGER ? INT32_MAX : INT64_MAX;
	size_t		start = out->len;
	int64_t		n;

	if (!tk_read_integer(text, strlen(text), &n) || n > most || n < -most - 1)
		return false;

	/* A number beyond 64 bits has wrapped around. */
	tk_decimal(out, n);
	return out->failed || tk_text_equals(out->data + start, out->len - start, text);
}

static bool
append_float(TkBuffer *out, bool single, const char *text)
{
	double		number = single ? strtof(text, NULL) : strtod(text, NULL);
	size_t		start = out->len;

	if (strcmp(text, "NaN") == 0 || strcmp(text + (text[0] == '-'), "Infinity") == 0)
	{
		tk_buffer_string(out, text);
		return true;
	}
	tk_append_shortest(out, number, single);
	return out->failed || (tk_is_json_number(text, strlen(text)) && out->data[start] != '"');
}

/* Debezium doesn't round, and Kafka Connect has no default for the struct of a numeric without a scale. */
static bool
append_numeric(TkBuffer *out, const TkType *type, const char *text)
{
	size_t		len = strlen(text);
	const char *point = strchr(text, '.');
	int			scale = tk_declared_scale(type);
	int			least;

	if (!tk_least_scale(tk_text_value(text, len), &least) ||
		(type->typmod < 0 ? type->form == TK_FORM_USUAL : least > scale))
		return false;
	if (type->typmod >= 0 && point != NULL && strlen(point) > (size_t) scale)
		len = (size_t) (point - text) + (scale > 0 ? (size_t) scale + 1 : 0);
	tk_buffer_append(out, text, len);
	return len > 0;
}

/*
 * In a default Debezium takes the ends of Java's calendar for infinity, whose numbers overflow.  These texts give the
 * same numbers.  The strings are no dates of PostgreSQL, so they are written as they are.  NULL: Debezium fails.
 */
static const char *
find_calendar_end(const TkType *type, bool negative)
{
	if (type->kind == TK_KIND_DATE && type->form == TK_FORM_STRING)
		return negative ? "-999999999-01-01Z" : "+999999999-12-31Z";
	if (type->kind == TK_KIND_DATE)
		return negative ? "466211-08-20 BC" : "466210-05-14";
	if (type->form == TK_FORM_STRING)
		return negative ? "-999999999-01-01T00:00:00Z" : "+999999999-12-31T23:59:59.999999999Z";
	if (type->kind == TK_KIND_TIMESTAMPTZ || type->form == TK_FORM_NANOSECONDS || tk_counts_ms(type))
		return NULL;
	return negative ? "-infinity" : "294276-12-31 23:59:59.999999";
}

static bool
append_infinity(TkBuffer *out, const TkType *type, bool negative)
{
	const char *end = find_calendar_end(type, negative);

	if (end != NULL)
		tk_buffer_string(out, end);
	return end != NULL;
}

/* The constant may be of another of these types than the column, and then has more or fewer parts. */
static bool
append_day_and_time(TkBuffer *out, const TkType *type, const char *text)
{
	TkType		plain = {.kind = type->kind,.typmod = -1};
	const char *era = strstr(text, " BC");
	size_t		day = strcspn(text, " ");
	size_t		len = era != NULL ? (size_t) (era - text) : strlen(text);
	size_t		start = out->len;
	int64_t		n;

	if (strcmp(text + (text[0] == '-'), "infinity") == 0)
		return append_infinity(out, type, text[0] == '-');
	tk_buffer_append(out, text, type->kind == TK_KIND_DATE ? day : len);
	if (type->kind != TK_KIND_DATE && len == day)
		append_literal(out, " 00:00:00");
	if (era != NULL)
		append_literal(out, " BC");
	if (out->failed || !tk_is_digit(text[0]))
		return false;
	return tk_read_number(&plain, tk_text_value(out->data + start, out->len - start), TK_STYLE_LOGICAL, &n);
}

static bool
is_uuid(const char *text)
{
	const char *form = zeros[TK_KIND_UUID];

	for (; *form != '\0' && *text != '\0'; form++, text++)
	{
		if (*form == '-' ? *text != '-' : strchr("0123456789abcdef", *text) == NULL)
			return false;
	}
	return *form == *text;
}

/* Tells whether the text is a value of a type that needs no change to it. */
static bool
is_value(const TkType *type, const char *text)
{
	TkType		plain = {.kind = type->kind,.typmod = -1};
	TkJson		json;
	int64_t		n;

	switch (type->kind)
	{
		case TK_KIND_UUID:
			return is_uuid(text);
		case TK_KIND_JSON:
			return tk_json_read(text, strlen(text), &json);
		case TK_KIND_TIME:
		case TK_KIND_INTERVAL:
			return tk_read_number(&plain, tk_text_value(text, strlen(text)), TK_STYLE_DEBEZIUM, &n);
		case TK_KIND_BIT:
		case TK_KIND_VARBIT:
			return text[strspn(text, "01")] == '\0' && (type->typmod != 1 || strlen(text) == 1);
		default:
			return true;
	}
}

static bool
append_value(TkBuffer *out, const TkType *type, const char *text)
{
	switch (type->kind)
	{
		case TK_KIND_BOOL:
			tk_buffer_char(out, strcasecmp(text, "true") == 0 ? 't' : 'f');
			return true;
		case TK_KIND_SMALLINT:
		case TK_KIND_INTEGER:
		case TK_KIND_BIGINT:
			return append_integer(out, type->kind, text);
		case TK_KIND_REAL:
		case TK_KIND_FLOAT:
			return append_float(out, type->kind == TK_KIND_REAL, text);
		case TK_KIND_NUMERIC:
			return append_numeric(out, type, text);
		case TK_KIND_DATE:
		case TK_KIND_TIMESTAMP:
		case TK_KIND_TIMESTAMPTZ:
			return append_day_and_time(out, type, text);
		default:
			tk_buffer_string(out, text);
			return is_value(type, text);
	}
}

bool
tk_parse_default(TkBuffer *out, const TkType *type, const char *expression)
{
	TkBuffer	text = {0};
	bool		found;

	/* The text may be empty, and memcpy() needs a pointer for that too. */
	if (!tk_buffer_reserve(out, 1))
		return false;
	if (type->kind == TK_KIND_ENUM)
		return append_label(out, expression);
	if (zeros[type->kind] == NULL)
		return false;
	if (is_generated(expression))
		return append_value(out, type, zeros[type->kind]);
	found = tk_buffer_reserve(&text, 1) && append_first_string(&text, expression);
	tk_buffer_char(&text, '\0');
	found = found && !text.failed && append_value(out, type, text.data);
	out->failed = out->failed || text.failed;
	tk_buffer_free(&text);
	return found;
}
