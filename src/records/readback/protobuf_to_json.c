/*
 * protobuf_to_json.c
 *	  Turns a message of Protocol Buffers into JSON: see to_json.h, and protobuf.h for the forms of columns.
 *
 * Fields may come in any order, and more than once.  So a first pass finds them, and a second one writes them in the
 * order of the schema.  The recursion is as deep as the schema, which is a tree.
 */
#include "records/format/protobuf.h"
#include "records/readback/to_json.h"
#include "records/text.h"
#include "records/value/value.h"

/* A field as it stands in a message */
typedef struct Field
{
	uint64_t	number;
	TkWireType	type;
	TkInput		value;			/* without its length */
} Field;

static bool decode_message(TkDecoder *d, const TkSchema *message, TkInput in, int depth);

static inline bool
take_field(TkInput *in, Field *field)
{
	uint64_t	n;

	if (!tk_take_varint(in, &n) || n >> 3 == 0)
		return false;
	field->number = n >> 3;
	field->type = (TkWireType) (n & 7);
	switch (field->type)
	{
		case TK_WIRE_VARINT:
			field->value.at = in->at;
			if (!tk_take_varint(in, &n))
				return false;
			field->value.end = in->at;
			return true;
		case TK_WIRE_FIXED64:
			return tk_take_bytes(in, 8, &field->value);
		case TK_WIRE_FIXED32:
			return tk_take_bytes(in, 4, &field->value);
		case TK_WIRE_LENGTH:
			return tk_take_varint(in, &n) && tk_take_bytes(in, n, &field->value);
	}
	return false;
}

/* Finds the last value of a field in a small message.  It is empty if there is none. */
static bool
find_value(TkInput in, uint64_t number, TkWireType type, TkInput *value)
{
	Field		field;

	value->at = value->end = in.at;
	while (in.at < in.end)
	{
		if (!take_field(&in, &field) || (field.number == number && field.type != type))
			return false;
		if (field.number == number)
			*value = field.value;
	}
	return true;
}

static bool
split_entry(const Field *entry, TkInput *key, TkInput *value)
{
	return entry->type == TK_WIRE_LENGTH &&
		find_value(entry->value, 1, TK_WIRE_LENGTH, key) && find_value(entry->value, 2, TK_WIRE_LENGTH, value);
}

/*
 * Names
 */

/* Returns how many of the first "len" bytes of a field's name precede its number; 0: they don't end with it. */
static size_t
strip_number(const TkSchema *field, size_t len)
{
	size_t		start = len;
	int64_t		n;

	while (start > 0 && tk_is_digit(field->field[start - 1]))
		start--;
	if (start < 2 || field->field[start - 1] != '_' || !tk_read_integer(field->field + start, len - start, &n))
		return 0;
	return n == field->number ? start - 1 : 0;
}

/* Tells whether the first "len" bytes of a field's name are a column's that another field has kept it from having. */
static bool
was_renamed(TkDecoder *d, const TkSchema *message, const TkSchema *field, size_t len)
{
	char		name[256];
	bool		clashes = false;

	if (len >= sizeof(name) || !d->is_field(d->owner, field->field, len) || !tk_count_steps(d, message->nchildren))
		return false;
	memcpy(name, field->field, len);
	name[len] = '\0';
	for (int i = 0; i < message->nchildren; i++)
	{
		const TkSchema *other = &message->children[i];

		if (!other->deprecated && other->number != TK_PG_JSON && strcmp(other->field, name) == 0)
			return false;
		clashes = clashes ||
			tk_protobuf_names_clash(other->field, other->type == TK_SCHEMA_MAP, name, field->type == TK_SCHEMA_MAP);
	}
	return clashes;
}

/*
 * Returns how many bytes of a field's name are the name that its column has in the binary formats.  The field has its
 * number after that name if another field has a similar one, or has had the column before (evolution.h).
 */
static size_t
measure_name(TkDecoder *d, const TkSchema *message, const TkSchema *field)
{
	size_t		whole = strlen(field->field);
	size_t		len = strip_number(field, whole);

	if (len == 0 || d->is_field(d->owner, field->field, whole))
		return whole;
	while (len > 0 && !was_renamed(d, message, field, len))
		len = strip_number(field, len);
	return len > 0 ? len : whole;
}

/* Tells whether a key of pg_json is the field's name, with or without its number. */
static bool
is_name_of(const TkSchema *field, size_t shortest, TkInput key)
{
	size_t		len = strlen(field->field);

	while (len > tk_input_len(key) && len > shortest)
		len = strip_number(field, len);
	return len == tk_input_len(key) && memcmp(field->field, key.at, len) == 0;
}

/*
 * Values
 */

/* Takes a number or a boolean. */
static bool
decode_number(TkBuffer *out, const TkSchema *schema, TkInput *in)
{
	uint64_t	n;

	if (schema->type == TK_SCHEMA_FLOAT || schema->type == TK_SCHEMA_DOUBLE)
		return tk_real_to_json(out, in, schema->type == TK_SCHEMA_FLOAT);
	if (!tk_take_varint(in, &n))
		return false;
	if (schema->type == TK_SCHEMA_BOOLEAN)
		tk_buffer_string(out, n != 0 ? "true" : "false");
	else
		tk_decimal(out, schema->type == TK_SCHEMA_INT64 ? (int64_t) n : (int32_t) n);
	return true;
}

static bool
decode_decimal(TkBuffer *out, TkInput in)
{
	TkInput		unscaled;
	TkInput		scale;
	uint64_t	n;

	if (!find_value(in, TK_DECIMAL_VALUE, TK_WIRE_LENGTH, &unscaled) ||
		!find_value(in, TK_DECIMAL_SCALE, TK_WIRE_VARINT, &scale))
		return false;
	(void) tk_take_varint(&scale, &n);	/* 0 if it is absent */
	tk_decimal_to_json(out, (int32_t) n, unscaled);
	return true;
}

static bool
decode_value(TkDecoder *d, const TkSchema *schema, Field field, int depth)
{
	if (field.type != tk_protobuf_wire_type(schema))
		return false;
	if (field.type != TK_WIRE_LENGTH)
		return decode_number(&d->json, schema, &field.value);
	if (schema->logical == TK_LOGICAL_DECIMAL)
		return decode_decimal(&d->json, field.value);
	if (schema->type == TK_SCHEMA_STRUCT)
		return decode_message(d, schema, field.value, depth + 1);
	if (schema->type == TK_SCHEMA_BYTES)
		tk_append_base64(&d->json, field.value.at, tk_input_len(field.value));
	else
		tk_json_string(&d->json, (const char *) field.value.at, tk_input_len(field.value));
	return true;
}

/* Appends the members that one occurrence of a repeated field has.  Several numbers may be packed into it. */
static bool
decode_members(TkDecoder *d, const TkSchema *schema, Field field, int depth)
{
	TkInput		key;
	TkInput		value;

	if (schema->type == TK_SCHEMA_MAP)
	{
		if (!split_entry(&field, &key, &value))
			return false;
		tk_begin_member(&d->json, (const char *) key.at, tk_input_len(key));
		tk_json_string(&d->json, (const char *) value.at, tk_input_len(value));
		return true;
	}
	if (field.type != TK_WIRE_LENGTH || tk_protobuf_wire_type(schema->children) == TK_WIRE_LENGTH)
	{
		tk_buffer_char(&d->json, ',');
		return decode_value(d, schema->children, field, depth + 1);
	}
	while (field.value.at < field.value.end)
	{
		tk_buffer_char(&d->json, ',');
		if (!decode_number(&d->json, schema->children, &field.value))
			return false;
	}
	return true;
}

/* "in" reaches from the field's first occurrence to its last. */
static bool
decode_repeated(TkDecoder *d, const TkSchema *schema, TkInput in, int depth)
{
	size_t		start = d->json.len;
	Field		field;

	while (in.at != in.end)
	{
		if (!take_field(&in, &field) || !tk_count_steps(d, 1) ||
			(field.number == (uint64_t) schema->number && !decode_members(d, schema, field, depth)))
			return false;
	}
	if (schema->type == TK_SCHEMA_ARRAY)
		tk_end_members(&d->json, start, '[', ']');
	else
		tk_end_members(&d->json, start, '{', '}');
	return true;
}

/* Appends a repeated column that has no occurrence: what the entries of pg_json have for it, or else an empty one. */
static bool
decode_from_pg_json(TkDecoder *d, const TkSchema *schema, size_t name_len, TkInput entries)
{
	Field		entry;
	TkInput		key;
	TkInput		value;
	TkJson		json;

	while (entries.at != entries.end)
	{
		if (!take_field(&entries, &entry) || !tk_count_steps(d, 1))
			return false;
		if (entry.number != TK_PG_JSON)
			continue;
		if (!split_entry(&entry, &key, &value))
			return false;
		if (!is_name_of(schema, name_len, key))
			continue;
		tk_buffer_append(&d->json, (const char *) value.at, tk_input_len(value));
		return tk_json_read((const char *) value.at, tk_input_len(value), &json);
	}
	tk_buffer_string(&d->json, schema->type == TK_SCHEMA_ARRAY ? "[]" : "{}");
	return true;
}

/*
 * Messages
 */

/* Returns what a field that isn't repeated means if it is absent; NULL: null. */
static const char *
find_default(const TkSchema *schema)
{
	if (schema->optional || schema->type >= TK_SCHEMA_ARRAY || schema->logical == TK_LOGICAL_DECIMAL)
		return NULL;
	if (schema->type == TK_SCHEMA_BOOLEAN)
		return "false";
	return tk_protobuf_wire_type(schema) == TK_WIRE_LENGTH ? "\"\"" : "0";
}

/* Notes where each field stands: a repeated one from its first occurrence to its last, another one at its last. */
static bool
find_fields(TkDecoder *d, const TkSchema *message, TkInput in, TkInput *places)
{
	int			i = 0;

	while (in.at < in.end)
	{
		const unsigned char *start = in.at;
		Field		field;
		int			tried = 0;

		if (!take_field(&in, &field))
			return false;
		for (; tried < message->nchildren && (uint64_t) message->children[i].number != field.number; tried++)
			i = i + 1 < message->nchildren ? i + 1 : 0;
		if (!tk_count_steps(d, tried))
			return false;
		if (tried == message->nchildren)
			continue;
		if (places[i].at == NULL || !tk_protobuf_is_repeated(&message->children[i]))
			places[i].at = start;
		places[i].end = in.at;
	}
	return true;
}

/* "entries" are those of pg_json; NULL: the message has no such field, and no way to tell null from an empty list. */
static bool
decode_field(TkDecoder *d, const TkSchema *message, const TkSchema *schema, TkInput place, const TkInput *entries,
			 int depth)
{
	bool		repeated = tk_protobuf_is_repeated(schema);
	bool		null = place.at == NULL && (repeated ? entries == NULL : find_default(schema) == NULL);
	size_t		name_len;
	Field		field;

	if (null && !tk_writes_nulls(depth))
		return true;
	name_len = measure_name(d, message, schema);
	tk_begin_member(&d->json, schema->field, name_len);
	if (place.at != NULL && repeated)
		return decode_repeated(d, schema, place, depth);
	if (place.at != NULL)
		return take_field(&place, &field) && decode_value(d, schema, field, depth);
	if (repeated && entries != NULL)
		return decode_from_pg_json(d, schema, name_len, *entries);
	tk_buffer_string(&d->json, null ? "null" : find_default(schema));
	return true;
}

/* The stack moves when it grows, so the places are found by their offset. */
static inline TkInput *
find_places(TkDecoder *d, size_t offset)
{
	return (TkInput *) (void *) (d->fields.data + offset);
}

static bool
decode_message(TkDecoder *d, const TkSchema *message, TkInput in, int depth)
{
	size_t		start = d->json.len;
	size_t		offset = d->fields.len;
	size_t		size = sizeof(TkInput) * (size_t) (message->nchildren + 1);
	TkInput		entries = {NULL, NULL};
	int			pg_json = -1;

	if (!tk_count_steps(d, message->nchildren) || !tk_buffer_reserve(&d->fields, size))
		return false;
	memset(find_places(d, offset), 0, size);
	d->fields.len += size;
	if (!find_fields(d, message, in, find_places(d, offset)))
		return false;
	for (int i = 0; i < message->nchildren; i++)
	{
		if (message->children[i].number == TK_PG_JSON && message->children[i].type == TK_SCHEMA_MAP)
		{
			pg_json = i;
			entries = find_places(d, offset)[i];
		}
	}
	for (int i = 0; i < message->nchildren; i++)
	{
		const TkSchema *field = &message->children[i];

		if (i == pg_json || field->deprecated)
			continue;
		if (!decode_field(d, message, field, find_places(d, offset)[i], pg_json >= 0 ? &entries : NULL, depth) ||
			!tk_count_steps(d, 1))
			return false;
	}
	d->fields.len = offset;
	tk_end_members(&d->json, start, '{', '}');
	return true;
}

bool
tk_protobuf_to_json(TkDecoder *d, const TkSchema *message, TkInput in)
{
	tk_reset_decoder(d, in);
	return decode_message(d, message, in, 0) && !d->json.failed;
}
