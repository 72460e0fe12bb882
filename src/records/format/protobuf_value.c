/*
 * protobuf_value.c
 *	  The binary encoding of Protocol Buffers, and how JSON becomes a field in
 *	  it.
 *
 * Columns of common types are written directly (format_protobuf.c).  For all
 * others there is JSON already, and it is converted here by the schema.
 */
#include <stdlib.h>

#include "records/format/binary.h"
#include "records/format/protobuf.h"
#include "records/value/value.h"

static bool read_field(TkJsonReader *r, const TkSchema *field, int number);

/*
 * The encoding
 */
#define VARINT_MAX	10			/* the longest number of a variable size */

static inline char *
write_varint(char *w, uint64_t n)
{
	for (; n >= 0x80; n >>= 7)
		*w++ = (char) (n | 0x80);
	*w++ = (char) n;
	return w;
}

static inline char *
write_tag(char *w, int number, TkWireType type)
{
	return write_varint(w, (uint64_t) number << 3 | type);
}

/* Returns how many bytes a length needs.  No buffer is larger than 2 GB. */
static inline size_t
length_size(size_t len)
{
	return len < 0x80 ? 1 : len < 0x4000 ? 2 : len < 0x200000 ? 3 : len < 0x10000000 ? 4 : 5;
}

void
tk_protobuf_varint(TkBuffer *out, uint64_t n)
{
	if (tk_buffer_reserve(out, VARINT_MAX))
		out->len = (size_t) (write_varint(out->data + out->len, n) - out->data);
}

void
tk_protobuf_tag(TkBuffer *out, int number, TkWireType type)
{
	tk_protobuf_varint(out, (uint64_t) number << 3 | type);
}

void
tk_protobuf_number(TkBuffer *out, int number, int64_t n)
{
	char	   *w;

	if (!tk_buffer_reserve(out, 2 * VARINT_MAX))
		return;
	w = write_tag(out->data + out->len, number, TK_WIRE_VARINT);
	out->len = (size_t) (write_varint(w, (uint64_t) n) - out->data);
}

TkProtobufPart
tk_protobuf_begin(TkBuffer *out, int number, size_t expected)
{
	TkProtobufPart part = {out->len, length_size(expected)};

	if (tk_buffer_reserve(out, 2 * VARINT_MAX))
	{
		part.start = (size_t) (write_tag(out->data + out->len, number, TK_WIRE_LENGTH) - out->data) + part.room;
		out->len = part.start;
	}
	return part;
}

void
tk_protobuf_end(TkBuffer *out, TkProtobufPart part)
{
	size_t		len = out->len - part.start;
	size_t		needed = length_size(len);
	size_t		at = part.start - part.room;

	if (needed > part.room)
		(void) tk_buffer_reserve(out, needed - part.room);
	if (out->failed)
		return;
	if (needed != part.room)
		memmove(out->data + at + needed, out->data + part.start, len);
	(void) write_varint(out->data + at, len);
	out->len = at + needed + len;
}

void
tk_protobuf_string(TkBuffer *out, int number, const char *text, size_t len)
{
	TkProtobufPart part = tk_protobuf_begin(out, number, len);

	if (tk_is_ascii(text, len))
		tk_buffer_append(out, text, len);
	else
		tk_append_text(out, text, len, TK_ESCAPE_NONE);
	tk_protobuf_end(out, part);
}

TkWireType
tk_protobuf_wire_type(const TkSchema *schema)
{
	switch (schema->type)
	{
		case TK_SCHEMA_BOOLEAN:
		case TK_SCHEMA_INT16:
		case TK_SCHEMA_INT32:
		case TK_SCHEMA_INT64:
			return TK_WIRE_VARINT;
		case TK_SCHEMA_FLOAT:
			return TK_WIRE_FIXED32;
		case TK_SCHEMA_DOUBLE:
			return TK_WIRE_FIXED64;
		default:
			return TK_WIRE_LENGTH;
	}
}

/*
 * From JSON
 */

/* Reads a number or a boolean, and appends it without a tag. */
static bool
read_number(TkJsonReader *r, const TkSchema *schema)
{
	const char *text;
	size_t		len;
	int64_t		n;

	if (schema->type == TK_SCHEMA_BOOLEAN)
	{
		n = tk_skip_word(r, "true");
		tk_protobuf_varint(r->out, (uint64_t) n);
		return n != 0 || tk_skip_word(r, "false");
	}
	if (!tk_find_number(r, &text, &len))
		return false;
	if (schema->type == TK_SCHEMA_FLOAT || schema->type == TK_SCHEMA_DOUBLE)
		return tk_append_real(r->out, text, len, schema->type == TK_SCHEMA_FLOAT);
	if (!tk_read_integer(text, len, &n))
		return false;
	tk_protobuf_varint(r->out, (uint64_t) n);
	return true;
}

static bool
read_decimal(TkJsonReader *r, const TkSchema *schema)
{
	TkProtobufPart part = tk_protobuf_begin(r->out, TK_DECIMAL_VALUE, 8);
	bool		done = tk_read_base64(r);

	tk_protobuf_end(r->out, part);
	tk_protobuf_number(r->out, TK_DECIMAL_SCALE, atoi(schema->parameters[0].value));
	return done;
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
		if (!read_field(r, &schema->children[i], tk_protobuf_field_number(schema, i)))
			return false;
	}
	return (schema->nchildren > 0 || tk_skip_char(r, '{')) && tk_skip_char(r, '}');
}

/* Reads one value that isn't null. */
static bool
read_value(TkJsonReader *r, const TkSchema *schema, int number)
{
	TkWireType	type = tk_protobuf_wire_type(schema);
	TkProtobufPart part;
	bool		done;

	if (type != TK_WIRE_LENGTH)
	{
		tk_protobuf_tag(r->out, number, type);
		return read_number(r, schema);
	}
	part = tk_protobuf_begin(r->out, number, 20);
	if (schema->logical == TK_LOGICAL_DECIMAL)
		done = read_decimal(r, schema);
	else if (schema->type == TK_SCHEMA_STRUCT)
		done = read_struct(r, schema);
	else if (schema->type == TK_SCHEMA_BYTES)
		done = tk_read_base64(r);
	else
		done = schema->type == TK_SCHEMA_STRING && tk_read_text(r);
	tk_protobuf_end(r->out, part);
	return done;
}

/* Reads an array.  Numbers stand in one part, one after the other. */
static bool
read_array(TkJsonReader *r, const TkSchema *element, int number)
{
	bool		packed = tk_protobuf_wire_type(element) != TK_WIRE_LENGTH;
	TkProtobufPart part = {0, 0};

	if (!tk_skip_char(r, '['))
		return false;
	if (tk_skip_char(r, ']'))
		return true;
	if (packed)
		part = tk_protobuf_begin(r->out, number, 20);
	do
	{
		if (packed ? !read_number(r, element) : !read_value(r, element, number))
			return false;
	} while (tk_skip_char(r, ','));
	if (packed)
		tk_protobuf_end(r->out, part);
	return tk_skip_char(r, ']');
}

static bool
read_map(TkJsonReader *r, int number)
{
	static const TkSchema string = {.type = TK_SCHEMA_STRING};

	if (!tk_skip_char(r, '{'))
		return false;
	if (tk_skip_char(r, '}'))
		return true;
	do
	{
		TkProtobufPart entry = tk_protobuf_begin(r->out, number, 20);

		if (!read_value(r, &string, 1) || !tk_skip_char(r, ':') || !read_value(r, &string, 2))
			return false;
		tk_protobuf_end(r->out, entry);
	} while (tk_skip_char(r, ','));
	return tk_skip_char(r, '}');
}

/* Reads the value of a repeated column.  If the column can't have it, it becomes an entry of pg_json. */
static bool
read_repeated(TkJsonReader *r, const TkSchema *field, int number)
{
	const char *json = r->at;
	size_t		start = r->out->len;
	TkProtobufPart entry;

	if (field->type == TK_SCHEMA_ARRAY ? read_array(r, field->children, number) : read_map(r, number))
		return true;
	r->out->len = start;
	r->at = json;
	tk_skip_value(r);
	if (field->number == 0)
		return true;

	entry = tk_protobuf_begin(r->out, TK_PG_JSON, 100);
	tk_protobuf_string(r->out, 1, field->field, strlen(field->field));
	tk_protobuf_string(r->out, 2, json, (size_t) (r->at - json));
	tk_protobuf_end(r->out, entry);
	return true;
}

static bool
read_field(TkJsonReader *r, const TkSchema *field, int number)
{
	if (tk_protobuf_is_repeated(field))
		return read_repeated(r, field, number);
	return tk_skip_word(r, "null") || read_value(r, field, number);
}

bool
tk_protobuf_from_json(TkBuffer *out, const TkSchema *column, const char *json, size_t len)
{
	TkJsonReader r = {json, json + len, out};

	return read_field(&r, column, column->number) && r.at == r.end;
}
