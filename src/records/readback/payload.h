/*
 * payload.h
 *	  Finds the JSON that a key or value of any format stands for.  Pure C.
 *
 * A topic may have records of several formats, so each is told by its bytes.  A zero byte is followed by the id of a
 * registered schema.  Anything else is JSON, which may be wrapped in Kafka Connect's {"schema":...,"payload":...}.
 */
#ifndef TK_PAYLOAD_H
#define TK_PAYLOAD_H

#include "records/envelope/encode.h"
#include "records/json/json.h"
#include "records/readback/to_json.h"

#define TK_KNOWN_SCHEMAS_MAX 256

/* The scale of a field with decimals, which JSON has only in its schema */
typedef struct TkFieldScale
{
	const char *field;
	size_t		len;
	int			scale;
	const struct TkFieldScale *next;
} TkFieldScale;

typedef struct TkKnownSchema
{
	int32_t		id;
	bool		readable;		/* false: there is no such schema, or it can't be read */
	TkFormat	format;
	TkAvroSchema avro;			/* its pool has the memory for all formats */
	TkSchema	message;		/* of Protobuf */
	const TkFieldScale *scales; /* of JSON */
	const char *head;			/* of Kafka Connect's JSON: all that precedes the payload */
	size_t		head_len;
} TkKnownSchema;

/* It begins as {0}, apart from find_schema and the decoder's hook. */
typedef struct TkPayloadReader
{
	const char *(*find_schema) (int32_t id, TkFormat *format);
	TkDecoder	decoder;
	bool		bare_keys;		/* the schema of a key need not be a struct */
	bool		failed;			/* memory has run out */
	TkKnownSchema connect[2];	/* the latest that a value and a key have contained */
	int			nschemas;
	TkKnownSchema schemas[TK_KNOWN_SCHEMAS_MAX];
	size_t		schemas_size;
} TkPayloadReader;

/* It is valid until the next call, and as long as the record's bytes. */
typedef struct TkPayload
{
	TkJson		json;			/* not checked yet */
	bool		binary;			/* it has the names of the binary formats */
	const TkFieldScale *scales;
} TkPayload;

/*
 * Returns false if the bytes can't be read.  With "unwrapped", JSON is never taken for Kafka Connect's, because the
 * table has just the columns "schema" and "payload".
 */
extern bool tk_find_payload(TkPayloadReader *reader, const char *bytes, size_t len, bool key, bool unwrapped,
							TkPayload *payload);

/* Returns the scale that the payload's schema has for a field, or -1. */
extern int	tk_find_field_scale(const TkPayload *payload, TkJsonString field);

/* Frees all schemas.  They are asked for again when they are needed. */
extern void tk_forget_schemas(TkPayloadReader *reader);

#endif							/* TK_PAYLOAD_H */
