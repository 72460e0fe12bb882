/*
 * avro_value.c
 *	  Avro's binary encoding, and how JSON becomes a value in it.
 *
 * Columns of common types are written directly (format_avro.c).  For all others
 * there is JSON already, and it is converted here by the schema.
 */
#include <stdlib.h>

#include "records/format/avro.h"
#include "records/format/binary.h"
#include "records/value/value.h"

void
tk_avro_bytes(TkBuffer *out, const unsigned char *bytes, size_t len)
{
	tk_avro_long(out, (int64_t) len);
	if (len > 0)
		tk_buffer_append(out, (const char *) bytes, len);
}

/* Leaves a byte free for the length. */
size_t
tk_avro_begin_sized(TkBuffer *out)
{
	tk_buffer_char(out, 0);
	return out->len;
}

/* Writes the length, and moves the rest if the free byte isn't enough for it. */
void
tk_avro_end_sized(TkBuffer *out, size_t start, size_t size)
{
	char		bytes[10];
	TkBuffer	length = {bytes, 0, sizeof(bytes), false};
	size_t		more;

	tk_avro_long(&length, (int64_t) size);
	more = length.len - 1;
	if (!tk_buffer_reserve(out, more) || out->failed)
		return;
	if (more > 0)
		memmove(out->data + start + more, out->data + start, out->len - start);
	memcpy(out->data + start - 1, bytes, length.len);
	out->len += more;
}

void
tk_avro_string(TkBuffer *out, const char *text, size_t len)
{
	size_t		start;

	if (tk_is_ascii(text, len))
	{
		tk_avro_bytes(out, (const unsigned char *) text, len);
		return;
	}
	start = tk_avro_begin_sized(out);
	tk_append_text(out, text, len, TK_ESCAPE_NONE);
	tk_avro_end_sized(out, start, out->len - start);
}

/*
 * From JSON
 */
static bool
read_integer(TkJsonReader *r, int64_t least, int64_t most)
{
	const char *text;
	size_t		len;
	int64_t		n;

	if (!tk_find_number(r, &text, &len) || !tk_read_integer(text, len, &n))
		return false;
	tk_avro_long(r->out, n);
	return n >= least && n <= most;
}

static bool
read_real(TkJsonReader *r, bool single)
{
	const char *text;
	size_t		len;

	return tk_find_number(r, &text, &len) && tk_append_real(r->out, text, len, single);
}

/* Reads a string as it is, or in base64. */
static bool
read_sized(TkJsonReader *r, bool (*read) (TkJsonReader *))
{
	size_t		start = tk_avro_begin_sized(r->out);

	if (!read(r))
		return false;
	tk_avro_end_sized(r->out, start, r->out->len - start);
	return true;
}

static bool read_value(TkJsonReader *r, const TkSchema *schema);

/* Reads a value of an optional schema with its index in the union. */
static bool
read_member(TkJsonReader *r, const TkSchema *schema)
{
	bool		null;

	if (!schema->optional)
		return read_value(r, schema);
	null = tk_skip_word(r, "null");
	tk_buffer_char(r->out, tk_avro_branch(schema, null));
	return null || read_value(r, schema);
}

/* Reads an array or a map.  In Avro it is a block of members, which begins with their number, and an empty block. */
static bool
read_list(TkJsonReader *r, const TkSchema *schema, char open, char close)
{
	size_t		start;
	size_t		n = 0;

	if (!tk_skip_char(r, open))
		return false;
	if (tk_skip_char(r, close))
	{
		tk_avro_long(r->out, 0);
		return true;
	}
	start = tk_avro_begin_sized(r->out);
	do
	{
		if (schema->type == TK_SCHEMA_MAP && (!read_sized(r, tk_read_text) || !tk_skip_char(r, ':')))
			return false;
		if (!read_member(r, schema->children))
			return false;
		n++;
	} while (tk_skip_char(r, ','));
	tk_avro_end_sized(r->out, start, n);
	tk_avro_long(r->out, 0);
	return tk_skip_char(r, close);
}

static bool
read_struct(TkJsonReader *r, const TkSchema *schema)
{
	int			i;

	for (i = 0; i < schema->nchildren; i++)
	{
		/* The order of the members tells which field each of them is. */
		if (!tk_skip_char(r, i == 0 ? '{' : ',') || !tk_skip_name(r))
			return false;
		if (!read_member(r, &schema->children[i]))
			return false;
	}
	return (schema->nchildren > 0 || tk_skip_char(r, '{')) && tk_skip_char(r, '}');
}

static bool
read_value(TkJsonReader *r, const TkSchema *schema)
{
	bool		yes;

	switch (schema->type)
	{
		case TK_SCHEMA_STRING:
			return read_sized(r, tk_read_text);
		case TK_SCHEMA_BOOLEAN:
			yes = tk_skip_word(r, "true");
			tk_buffer_char(r->out, yes);
			return yes || tk_skip_word(r, "false");
		case TK_SCHEMA_INT16:
			return read_integer(r, INT16_MIN, INT16_MAX);
		case TK_SCHEMA_INT32:
			return read_integer(r, INT32_MIN, INT32_MAX);
		case TK_SCHEMA_INT64:
			return read_integer(r, INT64_MIN, INT64_MAX);
		case TK_SCHEMA_FLOAT:
			return read_real(r, true);
		case TK_SCHEMA_DOUBLE:
			return read_real(r, false);
		case TK_SCHEMA_BYTES:
			return read_sized(r, tk_read_base64);
		case TK_SCHEMA_ARRAY:
			return read_list(r, schema, '[', ']');
		case TK_SCHEMA_MAP:
			return read_list(r, schema, '{', '}');
		case TK_SCHEMA_STRUCT:
			return read_struct(r, schema);
	}
	return false;
}

bool
tk_avro_from_json(TkBuffer *out, const TkSchema *schema, const char *json, size_t len)
{
	TkJsonReader r = {json, json + len, out};

	return read_value(&r, schema) && r.at == r.end;
}
