/*
 * protobuf.h
 *	  Protocol Buffers (proto3): schemas, and values in their binary encoding.
 *
 * The schemas have the types and the nesting of Confluent's ProtobufConverter.
 * These are the differences:
 *
 *	- A column has its number in PostgreSQL, not that of its place.  So the
 *	  numbers of other columns stay the same when one is added or dropped.
 *	- All values are optional.  Otherwise NULL would be read as 0 or "".
 *	- Decimals have a message of their own with the form of
 *	  confluent.type.Decimal, because not every registry has that file.  The
 *	  option confluent_decimal imports it instead.
 *	- A message with repeated columns also has the map pg_json.  In Protobuf a
 *	  repeated field that is NULL is the same as an empty one, and no element can
 *	  be NULL or an array.  A column with such a value is left out, and the map
 *	  has the value as JSON, by the column's name.
 *
 * Only format_protobuf.c, protobuf_*.c, evolution.c and encode_delete.c include this file.
 */
#ifndef TK_PROTOBUF_H
#define TK_PROTOBUF_H

#include "records/buffer.h"
#include "records/schema/schema.h"

/* The number of pg_json.  A table has at most 1600 columns. */
#define TK_PG_JSON	2000

/* The fields of decimals */
#define TK_DECIMAL_VALUE	1
#define TK_DECIMAL_SCALE	3

/* How a field's value is written */
typedef enum TkWireType
{
	TK_WIRE_VARINT = 0,
	TK_WIRE_FIXED64 = 1,
	TK_WIRE_LENGTH = 2,			/* a length, and as many bytes */
	TK_WIRE_FIXED32 = 5
} TkWireType;

static inline bool
tk_protobuf_is_repeated(const TkSchema *field)
{
	return field->type == TK_SCHEMA_ARRAY || field->type == TK_SCHEMA_MAP;
}

/* Returns the number of the i-th field. */
static inline int
tk_protobuf_field_number(const TkSchema *schema, int i)
{
	return schema->children[i].number > 0 ? schema->children[i].number : i + 1;
}

extern TkWireType tk_protobuf_wire_type(const TkSchema *schema);

/* Appends a number without a tag. */
extern void tk_protobuf_varint(TkBuffer *out, uint64_t n);

/* Append a field. */
extern void tk_protobuf_tag(TkBuffer *out, int number, TkWireType type);
extern void tk_protobuf_number(TkBuffer *out, int number, int64_t n);

/* Bytes that are not valid UTF-8 are replaced by U+FFFD. */
extern void tk_protobuf_string(TkBuffer *out, int number, const char *text, size_t len);

/*
 * A field whose length isn't known before.  "expected" is its approximate
 * length.  If both need the same number of bytes, nothing must be moved at the
 * end.
 */
typedef struct TkProtobufPart
{
	size_t		start;
	size_t		room;			/* for the length, before the start */
} TkProtobufPart;

extern TkProtobufPart tk_protobuf_begin(TkBuffer *out, int number, size_t expected);
extern void tk_protobuf_end(TkBuffer *out, TkProtobufPart part);

/*
 * Appends a column whose value is given as JSON, as encode_*.c write it.
 * Returns false if the schema has no form for it.  Then "out" has an incomplete
 * part, which the caller must remove.
 */
extern bool tk_protobuf_from_json(TkBuffer *out, const TkSchema *column, const char *json, size_t len);

/* Tells whether two fields can't stand in one message.  Then the later one gets its number behind its name. */
extern bool tk_protobuf_names_clash(const char *a, bool a_is_map, const char *b, bool b_is_map);
extern const char *tk_protobuf_numbered_name(TkSchemaPool *pool, const char *name, int number);

/* Appends a file whose first message has this schema. */
extern void tk_protobuf_schema(TkBuffer *out, const TkSchema *schema);

/* The same with confluent.type.Decimal.  The values have the same bytes. */
extern void tk_confluent_protobuf_schema(TkBuffer *out, const TkSchema *schema);

#endif							/* TK_PROTOBUF_H */
