/*
 * encode.h
 *	  Turns changes into records.  Each envelope is a table of functions,
 *	  TkEncoder.
 *
 * Pure C: no server, no globals, no clock.  The bytes of all records of a
 * change are written into one buffer.  A record refers to them by offset and
 * not by pointer, because the buffer may move while it grows.
 */
#ifndef TK_ENCODE_H
#define TK_ENCODE_H

#include "records/buffer.h"
#include "records/change.h"

typedef struct TkSpan
{
	size_t		at;				/* offset in the buffer; TK_NULL_SPAN = Kafka's null */
	size_t		len;
} TkSpan;

#define TK_NULL_AT	((size_t) -1)
#define TK_NULL_SPAN ((TkSpan) {TK_NULL_AT, 0})
#define tk_span_is_null(s) ((s).at == TK_NULL_AT)

typedef struct TkHeader
{
	const char *name;			/* never freed */
	TkSpan		value;
} TkHeader;

#define TK_MAX_HEADERS	33		/* the most are on a tombstone of the envelope "unwrapped" */
#define TK_MAX_RECORDS	3		/* the most come from a changed key: delete, tombstone, create */

typedef struct TkRecord
{
	TkSpan		key;
	TkSpan		value;
	int			nheaders;
	TkHeader	headers[TK_MAX_HEADERS];
} TkRecord;

typedef enum TkJsonMode
{
	TK_JSON_DEFAULT,			/* as a string in the envelope debezium, inline in plain */
	TK_JSON_STRING,
	TK_JSON_INLINE
} TkJsonMode;

typedef enum TkScalars
{
	TK_SCALARS_READABLE,
	TK_SCALARS_DEBEZIUM			/* as Debezium writes them with its defaults */
} TkScalars;

/* How the bytes of keys and values are written.  All formats but JSON need schemas that a registry knows. */
typedef enum TkFormat
{
	TK_FORMAT_JSON,
	TK_FORMAT_AVRO,
	TK_FORMAT_PROTOBUF,
	TK_FORMAT_JSON_SCHEMA
} TkFormat;

/*
 * The schema of a relation's keys or values.  Each record begins with its id,
 * which the registry gives: the worker fills it in before the first record.
 */
typedef struct TkRecordSchema
{
	const char *text;			/* in the format's own language; NULL: there is none, as for a key that is always
								 * null */
	const char *name;			/* the record's full name, for subjects that are named by it */
	int32_t		id;				/* 0: not known yet */
} TkRecordSchema;

typedef struct TkRecordSchemas
{
	TkRecordSchema key;
	TkRecordSchema value;
} TkRecordSchemas;

typedef struct TkEncodeOptions
{
	const char *pipeline;		/* Debezium's topic.prefix, and source.name unless the next field says otherwise */
	const char *source_name;	/* tells apart the servers that write to a topic; NULL: not needed */
	const char *database;
	const char *version;		/* of the extension */
	bool		tombstones;		/* envelope debezium: send a tombstone after each delete */
	bool		metadata_headers;	/* add the headers pg.op, pg.xid, pg.lsn, pg.seq and pg.ts, and pg.source if
									 * there is a source_name */
	bool		transaction_metadata;	/* envelope debezium: fill the field "transaction" */
	TkJsonMode	json;			/* must not be inline if there are schemas */
	TkScalars	scalars;
	TkFormat	format;
	bool		confluent_decimal;	/* format protobuf: decimals are confluent.type.Decimal */
	bool		schemas;		/* format json: write {"schema":…,"payload":…}, as Kafka Connect's JsonConverter
								 * does */
	TkLayout	layout;
	const char *run_id;			/* a UUID of this process, for layout.context_headers */
} TkEncodeOptions;

/* Returns options whose format and schemas are those of keys, without a layout. */
extern TkEncodeOptions tk_key_options(const TkEncodeOptions *options);

/* True if keys are JSON objects, written like values. */
static inline bool
tk_has_json_keys(const TkEncodeOptions *options)
{
	return options->format == TK_FORMAT_JSON && options->layout.key_format == TK_KEY_LIKE_VALUE;
}

typedef struct TkEncoder
{
	const char *name;			/* the value of the option "envelope" that selects it */
	bool		metadata_headers;	/* default of the option "metadata_headers" */

	/*
	 * Prepares the parts that are the same for every record of a relation.  The result is allocated by malloc;
	 * NULL if there is no memory.
	 */
	void	   *(*plan) (const TkEncodeOptions *options, const TkRelation *relation);
	void		(*free_plan) (void *plan);

	/* Returns the schemas that the plan's records need, as a part of the plan; NULL: the format has none. */
	TkRecordSchemas *(*schemas) (void *plan);

	/*
	 * Appends the bytes of the change's records to "out" and describes them in "records", which has room for
	 * TK_MAX_RECORDS.  Returns the number of records, which may be 0.  The caller must check out->failed.
	 *
	 * Also counts: transaction->sequence by one for each record, transaction->total_order and relation->order by
	 * one for each event.  A changed key is two events in Debezium's envelope.
	 */
	int			(*encode) (const TkEncodeOptions *options, const void *plan,
						   TkTransaction *transaction, const TkChange *change,
						   TkBuffer *out, TkRecord *records);
} TkEncoder;

extern const TkEncoder tk_encoder_debezium;
extern const TkEncoder tk_encoder_plain;
extern const TkEncoder tk_encoder_unwrapped;

/* False if the envelope makes no record of such a change. */
static inline bool
tk_has_records(const TkEncoder *envelope, const TkEncodeOptions *options, TkOperation operation)
{
	return operation == TK_TRUNCATE ? envelope != &tk_encoder_unwrapped :
		operation != TK_DELETE || options->layout.deletes != TK_DELETES_DROP;
}

/* True for a TRUNCATE whose record would name no table, and so would empty all tables of the topic for consumers. */
static inline bool
tk_truncates_others(const TkEncoder *envelope, const TkChange *change)
{
	return change->operation == TK_TRUNCATE && change->relation->key_tag.field != NULL && envelope == &tk_encoder_plain;
}

/* Finds an envelope by its name; NULL if there is none. */
extern const TkEncoder *tk_encoder_find(const char *name);

/*
 * Writes Debezium's transaction metadata for the topic <pipeline>.transaction:
 * the BEGIN record or, with "end", the END record.  collections[] has the
 * relations that the transaction changed, in the order of their first changes;
 * only END uses it.  "schemas" has the ids of the records' schemas.
 */
extern void tk_encode_transaction(const TkEncodeOptions *options, const TkRecordSchemas *schemas,
								  const TkTransaction *transaction, bool end,
								  TkRelation *const *collections, int ncollections,
								  TkBuffer *out, TkRecord *record);

/*
 * Describes the schemas of these records.  The texts are NULL if the format
 * needs none.  A process does this once, and they are never freed.  Returns
 * false if there is no memory.
 */
extern bool tk_transaction_schemas(const TkEncodeOptions *options, TkRecordSchemas *schemas);

/*
 * Writes a logical message, and counts it as one event and one record.  "change" inserts it into a relation with
 * is_message, whose plan tk_encoder_debezium has made.
 */
extern void tk_encode_message(const TkEncodeOptions *options, TkTransaction *transaction, const TkChange *change,
							  TkBuffer *out, TkRecord *record);

/*
 * Appends a change's key in JSON, whatever the format of its records is.  If the key
 * has changed, this is the new one.  Null: the change has no key.
 */
extern TkSpan tk_encode_json_key(const TkEncodeOptions *options, const TkChange *change, TkBuffer *out);

/*
 * Parts of JSON that all envelopes use.  "text" is UTF-8 and has "len" bytes.
 * tk_json_value() writes a column's value, which must not be
 * TK_VALUE_UNCHANGED.  "style" has the bits below.
 */
#define TK_STYLE_INLINE_JSON	1	/* write json and jsonb as JSON, not as a string */
#define TK_STYLE_DEBEZIUM		2	/* write scalars as TK_SCALARS_DEBEZIUM says */

extern void tk_json_string(TkBuffer *out, const char *text, size_t len);
extern void tk_json_value(TkBuffer *out, const TkType *type, const TkValue *value, int style);
extern void tk_decimal(TkBuffer *out, int64_t n);
extern void tk_unsigned(TkBuffer *out, uint64_t n);

#endif							/* TK_ENCODE_H */
