/*
 * avro_to_json.c
 *	  Turns a value in Avro's binary encoding into JSON: see to_json.h.
 */
#include "records/readback/to_json.h"
#include "records/value/encode_value.h"

static bool decode_value(TkDecoder *d, const TkAvroType *type, TkInput *in, int depth);

static bool
take_sized(TkInput *in, TkInput *bytes)
{
	int64_t		len;

	return tk_take_zigzag(in, &len) && tk_take_bytes(in, (uint64_t) len, bytes);
}

/* Takes the number of a union's type or an enum's symbol.  Returns NULL if there is none. */
static inline const TkAvroPart *
take_part(const TkAvroType *type, TkInput *in)
{
	int64_t		n;

	return tk_take_zigzag(in, &n) && n >= 0 && n < type->nparts ? &type->parts[n] : NULL;
}

/* Returns the type that the next value has, which is no union; NULL: it has none. */
static inline const TkAvroType *
take_type(const TkAvroType *type, TkInput *in)
{
	const TkAvroPart *part;

	if (type->kind != TK_AVRO_UNION)
		return type;
	part = take_part(type, in);
	return part != NULL ? part->type : NULL;
}

static bool
decode_record(TkDecoder *d, const TkAvroType *type, TkInput *in, int depth)
{
	size_t		start = d->json.len;

	if (!tk_count_steps(d, type->nparts))
		return false;
	for (int i = 0; i < type->nparts; i++)
	{
		const TkAvroPart *field = &type->parts[i];
		const TkAvroType *own = take_type(field->type, in);

		if (own == NULL)
			return false;
		if (own->kind == TK_AVRO_NULL_TYPE && !tk_writes_nulls(depth))
			continue;
		tk_begin_member(&d->json, field->name, strlen(field->name));
		if (!decode_value(d, own, in, depth + 1))
			return false;
	}
	tk_end_members(&d->json, start, '{', '}');
	return true;
}

static bool
decode_member(TkDecoder *d, const TkAvroType *list, TkInput *in, int depth)
{
	TkInput		name;

	if (list->kind == TK_AVRO_ARRAY)
		tk_buffer_char(&d->json, ',');
	else if (take_sized(in, &name))
		tk_begin_member(&d->json, (const char *) name.at, tk_input_len(name));
	else
		return false;
	return decode_value(d, take_type(list->parts->type, in), in, depth + 1);
}

/* An array or map is a list of blocks.  A negative number of members is followed by their size. */
static bool
decode_list(TkDecoder *d, const TkAvroType *type, TkInput *in, int depth)
{
	size_t		start = d->json.len;
	int64_t		count;
	int64_t		size;

	do
	{
		if (!tk_take_zigzag(in, &count) || (count < 0 && !tk_take_zigzag(in, &size)))
			return false;
		for (uint64_t n = count < 0 ? -(uint64_t) count : (uint64_t) count; n > 0; n--)
		{
			if (!decode_member(d, type, in, depth))
				return false;
		}
	} while (count != 0);
	if (type->kind == TK_AVRO_ARRAY)
		tk_end_members(&d->json, start, '[', ']');
	else
		tk_end_members(&d->json, start, '{', '}');
	return true;
}

static bool
decode_bytes(TkBuffer *out, const TkAvroType *type, TkInput *in)
{
	TkInput		bytes;

	if (type->kind == TK_AVRO_FIXED ? !tk_take_bytes(in, (uint64_t) type->size, &bytes) : !take_sized(in, &bytes))
		return false;
	if (type->kind == TK_AVRO_STRING)
		tk_json_string(out, (const char *) bytes.at, tk_input_len(bytes));
	else if (type->logical == TK_AVRO_DECIMAL)
		tk_decimal_to_json(out, type->scale, bytes);
	else
		tk_append_base64(out, bytes.at, tk_input_len(bytes));
	return true;
}

/* "type" is a result of take_type().  A record may contain itself, so the depth needs a limit. */
static bool
decode_value(TkDecoder *d, const TkAvroType *type, TkInput *in, int depth)
{
	const TkAvroPart *symbol;
	int64_t		n;

	if (type == NULL || depth >= TK_JSON_DEPTH_MAX || !tk_count_steps(d, 1))
		return false;
	switch (type->kind)
	{
		case TK_AVRO_NULL_TYPE:
			append_literal(&d->json, "null");
			return true;
		case TK_AVRO_BOOLEAN:
			if (in->at == in->end || *in->at > 1)
				return false;
			tk_buffer_string(&d->json, *in->at++ != 0 ? "true" : "false");
			return true;
		case TK_AVRO_INT:
		case TK_AVRO_LONG:
			if (!tk_take_zigzag(in, &n))
				return false;
			tk_decimal(&d->json, n);
			return type->kind == TK_AVRO_LONG || (n >= INT32_MIN && n <= INT32_MAX);
		case TK_AVRO_FLOAT:
		case TK_AVRO_DOUBLE:
			return tk_real_to_json(&d->json, in, type->kind == TK_AVRO_FLOAT);
		case TK_AVRO_BYTES:
		case TK_AVRO_STRING:
		case TK_AVRO_FIXED:
			return decode_bytes(&d->json, type, in);
		case TK_AVRO_ENUM:
			if ((symbol = take_part(type, in)) == NULL)
				return false;
			tk_json_string(&d->json, symbol->name, strlen(symbol->name));
			return true;
		case TK_AVRO_ARRAY:
		case TK_AVRO_MAP:
			return decode_list(d, type, in, depth);
		case TK_AVRO_RECORD:
			return decode_record(d, type, in, depth);
		case TK_AVRO_UNION:
			break;
	}
	return false;
}

bool
tk_avro_to_json(TkDecoder *d, const TkAvroType *type, TkInput in)
{
	tk_reset_decoder(d, in);
	return decode_value(d, take_type(type, &in), &in, 0) && in.at == in.end && !d->json.failed;
}
