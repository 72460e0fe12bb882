/*
 * connect_text.c
 *	  Writes a scalar as the text that Kafka Connect makes of it for a header.
 *
 * This is the value's JSON without quotes, so it follows all options for types.  Only Connect's own logical types
 * differ: decimals and times are Java objects there, which print themselves.
 */
#include <stdio.h>
#include <time.h>

#include "records/envelope/connect_text.h"
#include "records/text.h"
#include "records/value/value.h"

#define MS_PER_DAY	INT64_C(86400000)

/* Java writes a decimal with an exponent if its first digit lies further behind the point. */
#define PLAIN_PLACES	6

static bool
is_logical(const TkSchema *schema, const char *name)
{
	static const char package[] = "org.apache.kafka.connect.data.";

	return schema->name != NULL && strncmp(schema->name, package, sizeof(package) - 1) == 0 &&
		strcmp(schema->name + sizeof(package) - 1, name) == 0;
}

static void
append_big_decimal(TkBuffer *out, const char *text, size_t len)
{
	size_t		point = text[0] == '-' ? 2 : 1;
	size_t		first = point + 1;	/* the first digit that isn't 0, or the last one */

	if (len > point && text[point - 1] == '0' && text[point] == '.')
	{
		while (first < len - 1 && text[first] == '0')
			first++;
	}
	if (first - point <= PLAIN_PLACES)
	{
		tk_buffer_append(out, text, len);
		return;
	}
	tk_buffer_append(out, text, point - 1);
	tk_buffer_char(out, text[first]);
	if (first + 1 < len)
		tk_buffer_char(out, '.');
	tk_buffer_append(out, text + first + 1, len - first - 1);
	append_literal(out, "E-");
	tk_unsigned(out, first - point);
}

/* Appends a finite numeric, or money.  The text of a column's default may have fewer places than its type. */
static void
append_decimal(TkBuffer *out, const TkType *type, const TkValue *value)
{
	const char *point = memchr(value->data, '.', value->len);
	int			places = point != NULL ? (int) (value->data + value->len - point) - 1 : 0;
	int			scale = type->kind == TK_KIND_NUMERIC ? tk_declared_scale(type) : 0;
	TkBuffer	plain = {0};

	for (const char *c = value->data; c < value->data + value->len; c++)
	{
		if (tk_is_digit(*c) || *c == '-' || *c == '.')
			tk_buffer_char(&plain, *c);
	}
	if (point == NULL && scale > 0)
		tk_buffer_char(&plain, '.');
	for (; places < scale; places++)
		tk_buffer_char(&plain, '0');
	if (plain.failed || plain.len == 0)
		out->failed = true;
	else
		append_big_decimal(out, plain.data, plain.len);
	tk_buffer_free(&plain);
}

/* Connect chooses the form by the value, and not by the type.  Its time zone is taken to be UTC. */
static void
append_time(TkBuffer *out, int64_t ms)
{
	int			in_day = (int) ((ms % MS_PER_DAY + MS_PER_DAY) % MS_PER_DAY);
	time_t		seconds = (time_t) (ms / 1000);
	struct tm	day;
	char		text[64];

	if (ms >= MS_PER_DAY && gmtime_r(&seconds, &day) != NULL)
	{
		snprintf(text, sizeof(text), "%04d-%02d-%02d", day.tm_year + 1900, day.tm_mon + 1, day.tm_mday);
		tk_buffer_string(out, text);
		if (in_day == 0)
			return;
		tk_buffer_char(out, 'T');
	}
	snprintf(text, sizeof(text), "%02d:%02d:%02d.%03dZ", in_day / 3600000, in_day / 60000 % 60, in_day / 1000 % 60,
			 in_day % 1000);
	tk_buffer_string(out, text);
}

bool
tk_append_connect_text(TkBuffer *out, const TkSchema *schema, const TkType *type, const TkValue *value, int style)
{
	size_t		start = out->len;
	bool		is_date = is_logical(schema, "Date");
	char	   *json;
	size_t		len;
	int64_t		n;

	if (schema->type == TK_SCHEMA_STRING && (type->kind <= TK_KIND_ENUM || type->kind == TK_KIND_JSON))
	{
		tk_buffer_append(out, value->data, value->len);
		return true;
	}
	tk_json_value(out, type, value, style);
	if (out->failed)
		return true;
	json = out->data + start;
	len = out->len - start;
	out->len = start;
	if (tk_text_equals(json, len, "null"))
		return false;
	if (is_logical(schema, "Decimal"))
		append_decimal(out, type, value);
	else if ((is_date || is_logical(schema, "Time") || is_logical(schema, "Timestamp")) &&
			 tk_read_integer(json, len, &n))
		append_time(out, is_date ? n * MS_PER_DAY : n);
	else if (json[0] == '"')
	{
		/* None of these strings has an escape. */
		memmove(json, json + 1, len - 2);
		out->len += len - 2;
	}
	else
		out->len += len;
	return true;
}
