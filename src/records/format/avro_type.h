/*
 * avro_type.h
 *	  Avro's types, as schemas of other programs use them, and JSON as their
 *	  values.  Pure C.
 *
 * avro.h is for the schemas that we make ourselves.
 */
#ifndef TK_AVRO_TYPE_H
#define TK_AVRO_TYPE_H

#include "records/buffer.h"
#include "records/json/json.h"
#include "records/schema/schema.h"

typedef enum TkAvroKind
{
	TK_AVRO_NULL_TYPE,
	TK_AVRO_BOOLEAN,
	TK_AVRO_INT,
	TK_AVRO_LONG,
	TK_AVRO_FLOAT,
	TK_AVRO_DOUBLE,
	TK_AVRO_BYTES,
	TK_AVRO_STRING,
	TK_AVRO_FIXED,
	TK_AVRO_ENUM,
	TK_AVRO_ARRAY,
	TK_AVRO_MAP,
	TK_AVRO_RECORD,
	TK_AVRO_UNION
} TkAvroKind;

/* Logical types whose values have other forms in JSON, or fewer, than those of the type below */
typedef enum TkAvroLogical
{
	TK_AVRO_PLAIN,
	TK_AVRO_DECIMAL,
	TK_AVRO_DATE,
	TK_AVRO_TIME_MILLIS,
	TK_AVRO_TIME_MICROS,
	TK_AVRO_TIMESTAMP_MILLIS,
	TK_AVRO_TIMESTAMP_MICROS,
	TK_AVRO_LOCAL_TIMESTAMP_MILLIS,
	TK_AVRO_LOCAL_TIMESTAMP_MICROS,
	TK_AVRO_UUID
} TkAvroLogical;

/* A field of a record, a symbol of an enum, or a type of a union.  An array or a map has one for its members. */
typedef struct TkAvroPart
{
	const char *name;			/* NULL: it has none */
	struct TkAvroType *type;	/* NULL for a symbol */
	TkJson		default_value;	/* of a field */
	bool		in_use;			/* the default is being written */
	const char *default_bytes;	/* the default in Avro; NULL: it wasn't needed yet */
	size_t		default_len;
} TkAvroPart;

typedef struct TkAvroType
{
	TkAvroKind	kind;
	TkAvroLogical logical;
	const char *name;			/* the full name of a record, enum or fixed; "string" and so on for other types */
	int			size;			/* of a fixed, in bytes */
	int			precision;		/* of a decimal */
	int			scale;
	int			nparts;
	TkAvroPart *parts;
	TkAvroPart **by_name;		/* the parts, sorted by their names; NULL for an array or a map */
	int			nrequired;		/* fields without a default */
} TkAvroType;

typedef struct TkAvroSchema
{
	TkAvroType *type;
	TkSchemaPool pool;			/* has the types; freed by tk_schema_free() */
	size_t		default_len;	/* length of all defaults that were needed */
} TkAvroSchema;

/*
 * Reads a schema, which begins as {0}.  If this returns false, "why" receives the
 * reason in UTF-8, and the caller still has to free the pool.
 */
extern bool tk_avro_read_schema(TkAvroSchema *schema, const char *text, size_t len, TkBuffer *why);

/* Returns the number of the field, symbol or type of a union that a JSON value names, or -1. */
extern int	tk_avro_find_part(const TkAvroType *type, TkJson name);

/* A large value takes long.  So the caller owns all memory, and may jump out of the work. */
typedef struct TkAvroCaller
{
	void		(*check_interrupts) (void); /* is called for each member and need not return; NULL: there is none */
	TkBuffer	scratch;		/* is empty after a call that has returned; the next call frees it otherwise */
} TkAvroCaller;

/*
 * Appends a JSON value in Avro's binary encoding.  If it doesn't fit the schema,
 * this returns false, "why" receives its place and what was expected there, and
 * "out" has an incomplete part.
 */
extern bool tk_avro_write_json(TkBuffer *out, TkAvroSchema *schema, const char *json, size_t len, TkAvroCaller *caller,
							   TkBuffer *why);

#endif							/* TK_AVRO_TYPE_H */
