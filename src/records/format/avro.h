/*
 * avro.h
 *	  Avro: schemas, and values in its binary encoding.
 *
 * Only format_avro.c and avro_*.c include this file.
 */
#ifndef TK_AVRO_H
#define TK_AVRO_H

#include "records/buffer.h"
#include "records/schema/schema.h"

/* The index of a value in the union ["null", …] that stands for an optional schema */
#define TK_AVRO_NULL	0
#define TK_AVRO_VALUE	2		/* 1 as Avro writes it */

/* Returns that index for any optional schema.  One with a default comes before null, as Avro demands. */
static inline char
tk_avro_branch(const TkSchema *schema, bool null)
{
	return null == (schema->default_value == NULL) ? TK_AVRO_NULL : TK_AVRO_VALUE;
}

/* Appends an int or a long.  The lowest bit is the sign, and small numbers are short. */
static inline void
tk_avro_long(TkBuffer *out, int64_t n)
{
	uint64_t	rest = (uint64_t) n << 1 ^ (uint64_t) (n >> 63);
	unsigned char *w;

	if (!tk_buffer_reserve(out, 10))
		return;
	w = (unsigned char *) out->data + out->len;
	for (; rest >= 0x80; rest >>= 7)
		*w++ = (unsigned char) (rest | 0x80);
	*w++ = (unsigned char) rest;
	out->len = (size_t) ((char *) w - out->data);
}

extern void tk_avro_bytes(TkBuffer *out, const unsigned char *bytes, size_t len);

/* Appends a string.  Bytes that are not valid UTF-8 are replaced by U+FFFD. */
extern void tk_avro_string(TkBuffer *out, const char *text, size_t len);

/*
 * Strings and lists begin with their length, which isn't always known before.
 * Their bytes follow the first of these calls, which returns the place for the
 * second one.
 */
extern size_t tk_avro_begin_sized(TkBuffer *out);
extern void tk_avro_end_sized(TkBuffer *out, size_t start, size_t size);

/*
 * Appends a value that is given as JSON: with the members of each struct in the
 * order of its schema, and bytes in base64, as encode_*.c write it.  Whether the
 * schema itself is optional doesn't matter.  Returns false if the value is null,
 * or if the schema has no form for it.  Then "out" has an incomplete part, which
 * the caller must remove.
 */
extern bool tk_avro_from_json(TkBuffer *out, const TkSchema *schema, const char *json, size_t len);

/* Appends the schema as Kafka Connect's converters for Avro write it. */
extern void tk_avro_schema(TkBuffer *out, const TkSchema *schema);

#endif							/* TK_AVRO_H */
