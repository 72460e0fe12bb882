/*
 * read_record.h
 *	  Reads records of any format back into digests of their columns, for kafka.verify().
 *
 * Two records have the same digests if a consumer finds the same values in them, whoever has written them and by
 * whichever version of a schema.  The bytes may be anybody's, so no input may do harm.  Pure C.
 */
#ifndef TK_READ_RECORD_H
#define TK_READ_RECORD_H

#include "records/envelope/encode.h"

typedef struct TkBytes
{
	const char *data;			/* NULL: Kafka's null, or there is no such header or field */
	size_t		len;
} TkBytes;

/* A record, with those of its headers that tell of its row */
typedef struct TkRawRecord
{
	TkBytes		key;
	TkBytes		value;
	TkBytes		op;				/* pg.op */
	TkBytes		lsn;			/* pg.lsn */
	TkBytes		seq;			/* pg.seq */
	TkBytes		source;			/* pg.source */
	TkBytes		unavailable;	/* pg.unavailable */
	TkBytes		json_null;		/* pg.json_null */
	TkBytes		cut;			/* pg.cut */
} TkRawRecord;

/* Stores a header in the record if it is one of these. */
extern void tk_note_raw_header(TkRawRecord *record, const char *name, TkBytes value);

typedef struct TkReaderHooks
{
	uint64_t	(*hash) (const char *data, size_t len, uint64_t seed);

	/* Returns the text of the schema with an id, which is copied; NULL: there is none.  It need not return. */
	const char *(*find_schema) (int32_t id, TkFormat *format);
} TkReaderHooks;

typedef struct TkRecordReader TkRecordReader;

/* Creates a reader for the records of one envelope.  Returns NULL if there is no memory. */
extern TkRecordReader *tk_create_record_reader(const TkEncodeOptions *options, const TkEncoder *envelope, uint64_t seed,
											   const TkReaderHooks *hooks);
#ifdef TK_UNIT_TEST
extern void tk_free_record_reader(TkRecordReader *reader);
#endif

/* Has memory run out?  Then results since the last call mean nothing. */
extern bool tk_record_reader_failed(TkRecordReader *reader);

/*
 * Says which columns are wanted from now on: those that the records of a relation with a plan have, and those that a
 * mask omits, because older records may show them.  Returns their number.  Nothing of the relation is kept.  The
 * digests and shapes of keys also depend on the choice, because it tells the columns and types of fields.  Schemas are
 * asked for anew.
 */
extern int	tk_choose_read_columns(TkRecordReader *reader, const TkRelation *relation);

/* Says whether a record without the field of such a column differs from one with NULL there.  At first it doesn't. */
extern void tk_tell_absent_from_null(TkRecordReader *reader, bool tell);

/* Returns the name of such a column. */
extern const char *tk_read_column_name(const TkRecordReader *reader, int column);

typedef struct TkKeyDigest
{
	uint64_t	hash[2];		/* of the fields' names and values */
	uint64_t	shape;			/* of the names alone */
	uint64_t	tag;			/* of the value in the field of the chosen relation's tag; 0: there is none */
} TkKeyDigest;

/* Returns TkKeyDigest.tag for the keys that have this tag. */
extern uint64_t tk_digest_tag(TkRecordReader *reader, const TkKeyTag *tag);

/* Returns the shape of the keys of a relation with a plan. */
extern uint64_t tk_key_shape(TkRecordReader *reader, const TkRelation *relation);

/*
 * Both return false if the key is null, can't be read, or is no struct.  The second one appends it as a JSON object in
 * valid UTF-8, with the names of the columns.  It may have escapes that jsonb refuses, such as \u0000.
 */
extern bool tk_digest_key(TkRecordReader *reader, TkBytes key, TkKeyDigest *digest);
extern bool tk_append_key_json(TkRecordReader *reader, TkBytes key, TkBuffer *out);

typedef enum TkRecordKind
{
	TK_RECORD_ROW,
	TK_RECORD_DELETE,			/* also a tombstone */
	TK_RECORD_TRUNCATE,
	TK_RECORD_FOREIGN,			/* it can be read, but isn't of this envelope */
	TK_RECORD_DAMAGED			/* it can't be read */
} TkRecordKind;

/* The digest of NULL, and of a column that the record doesn't have */
#define TK_DIGEST_NULL		UINT64_C(0)

/* This bit of a digest is set if the record has a placeholder there, or says that it lacks the value. */
#define TK_DIGEST_UNKNOWN	UINT64_C(1)

/* The digest of a value that the option cut_large_values has taken out.  No earlier record can supply it. */
#define TK_DIGEST_CUT		UINT64_C(2)

/* All pointers are valid until the reader's next call, and as long as the record's bytes. */
typedef struct TkRowDigest
{
	const uint64_t *columns;	/* of a row: one digest for each chosen column */
	uint64_t	position[2];	/* orders the records of one table: source.lsn and 0, or pg.lsn and pg.seq; 0:
								 * unknown */

	/* Who has written it, unescaped: source.name or pg.source, source.db, source.schema, source.table */
	TkBytes		name;
	TkBytes		database;
	TkBytes		schema;
	TkBytes		table;
} TkRowDigest;

/* Reads a record's value and headers. */
extern TkRecordKind tk_digest_row(TkRecordReader *reader, const TkRawRecord *record, TkRowDigest *digest);

#endif							/* TK_READ_RECORD_H */
