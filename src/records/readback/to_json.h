/*
 * to_json.h
 *	  Turns values in Avro and Protocol Buffers into JSON: avro_to_json.c and protobuf_to_json.c.
 *
 * The JSON is that which tk_avro_from_json() takes, with two differences.  A decimal has its scale, as in
 * {"scale":2,"value":"BOI="}.  And a null member of a struct may be left out, unless the struct is the record itself or
 * directly within it.
 *
 * A few bytes can stand for a huge value, such as an array of 2^60 nulls.  So the work and the result are limited in
 * proportion to the input.
 */
#ifndef TK_TO_JSON_H
#define TK_TO_JSON_H

#include "records/format/avro_type.h"

typedef struct TkDecoder
{
	TkBuffer	json;			/* the result */
	TkBuffer	fields;			/* a stack, for Protobuf */
	int64_t		steps;			/* that are left */
	size_t		json_max;

	/* Tells whether a column or attribute has a field of this name. */
	bool		(*is_field) (const void *owner, const char *name, size_t len);
	const void *owner;
} TkDecoder;

/* The bytes that are left of a record or message */
typedef struct TkInput
{
	const unsigned char *at;
	const unsigned char *end;
} TkInput;

/* Both return false if the input isn't exactly one value of the schema. */
extern bool tk_avro_to_json(TkDecoder *d, const TkAvroType *type, TkInput in);
extern bool tk_protobuf_to_json(TkDecoder *d, const TkSchema *message, TkInput in);

/* Empties the result, and sets the limits for an input. */
extern void tk_reset_decoder(TkDecoder *d, TkInput in);

/* Counts steps of work.  Returns false if a limit is exceeded. */
static inline bool
tk_count_steps(TkDecoder *d, int64_t steps)
{
	d->steps -= steps;
	return d->steps >= 0 && d->json.len <= d->json_max && !d->json.failed;
}

/* Tells whether the null members of a struct at this depth are written.  A key's and a row's tell its fields. */
static inline bool
tk_writes_nulls(int depth)
{
	return depth <= 1;
}

static inline bool
tk_take_varint(TkInput *in, uint64_t *n)
{
	*n = 0;
	for (int shift = 0; shift < 64 && in->at < in->end; shift += 7)
	{
		unsigned	byte = *in->at++;

		*n |= (uint64_t) (byte & 0x7F) << shift;
		if (byte < 0x80)
			return true;
	}
	return false;
}

/* Takes a number whose lowest bit is the sign. */
static inline bool
tk_take_zigzag(TkInput *in, int64_t *n)
{
	uint64_t	bits;
	bool		taken = tk_take_varint(in, &bits);

	*n = (int64_t) (bits >> 1 ^ -(bits & 1));
	return taken;
}

static inline size_t
tk_input_len(TkInput in)
{
	return (size_t) (in.end - in.at);
}

static inline bool
tk_take_bytes(TkInput *in, uint64_t len, TkInput *bytes)
{
	if (len > tk_input_len(*in))
		return false;
	bytes->at = in->at;
	bytes->end = in->at += len;
	return true;
}

/* Takes a float or a double, and appends it. */
extern bool tk_real_to_json(TkBuffer *out, TkInput *in, bool single);

extern void tk_decimal_to_json(TkBuffer *out, int64_t scale, TkInput unscaled);

/* Appends a comma, and a member's name and colon. */
extern void tk_begin_member(TkBuffer *out, const char *name, size_t len);

/* Makes an array or object of the members since "start", each of which begins with a comma. */
extern void tk_end_members(TkBuffer *out, size_t start, char open, char close);

#endif							/* TK_TO_JSON_H */
