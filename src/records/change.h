/*
 * change.h
 *	  A change of a table, as the encoders get it.
 *
 * Plain C without postgres.h, because the encoders and their unit tests
 * include it.  The bytes of values belong to whoever has made the change, and
 * are valid until the next change.  A TkRelation comes from decode/relation.c,
 * and is valid until that describes the table again.
 */
#ifndef TK_CHANGE_H
#define TK_CHANGE_H

#include <stdbool.h>
#include <stdint.h>

#include "records/envelope/layout.h"
#include "records/json/digits.h"

/* Decides how the text of a column's value becomes JSON.  A domain has the kind of its base type. */
typedef enum TkKind
{
	TK_KIND_TEXT,				/* PostgreSQL's text as a JSON string, as for all kinds up to ENUM */
	TK_KIND_OTHER,				/* all types that are not in this list; Debezium leaves them out */
	TK_KIND_NAME,
	TK_KIND_UUID,
	TK_KIND_XML,
	TK_KIND_TSVECTOR,
	TK_KIND_LTREE,
	TK_KIND_ENUM,				/* see TkType.labels */
	TK_KIND_BOOL,				/* 't' | 'f' */
	TK_KIND_SMALLINT,			/* its digits are valid JSON */
	TK_KIND_INTEGER,
	TK_KIND_BIGINT,
	TK_KIND_OID,
	TK_KIND_REAL,				/* a number, or NaN, Infinity, -Infinity */
	TK_KIND_FLOAT,
	TK_KIND_NUMERIC,			/* a string, so that no digit is lost */
	TK_KIND_MONEY,				/* '$1,000.00': the worker sets lc_monetary = C */
	TK_KIND_BYTEA,				/* '\x00ff': the worker sets bytea_output = hex */
	TK_KIND_OPAQUE,				/* the bytes of its text are written like a bytea: see value_form.h */
	TK_KIND_JSON,				/* json and jsonb */
	TK_KIND_DATE,				/* '2016-11-04', 'infinity', '0044-03-15 BC': the worker sets DateStyle = ISO */
	TK_KIND_TIME,
	TK_KIND_TIMETZ,
	TK_KIND_TIMESTAMP,			/* '2016-11-04 11:51:30.123456' */
	TK_KIND_TIMESTAMPTZ,		/* '2016-11-04 11:51:30.123456+00': the worker sets TimeZone = UTC */
	TK_KIND_INTERVAL,			/* 'P1Y2M3DT4H5M6S': the worker sets IntervalStyle = iso_8601 */
	TK_KIND_BIT,				/* '0101' */
	TK_KIND_VARBIT,
	TK_KIND_POINT,				/* '(1.5,-2)' */
	TK_KIND_BOX,				/* '(1,2),(0,0)' */
	TK_KIND_LSEG,				/* '[(1,2),(0,0)]' */
	TK_KIND_PATH,				/* the same with any number of points, or '((1,2),(0,0))' if the path is closed */
	TK_KIND_POLYGON,			/* '((1,2),(0,0),(3,4))' */
	TK_KIND_LINE,				/* '{1,2,3}' */
	TK_KIND_CIRCLE,				/* '<(1,2),3>' */
	TK_KIND_GEOMETRY,			/* PostGIS: hex digits of its extended well-known binary format */
	TK_KIND_GEOGRAPHY,
	TK_KIND_VECTOR,				/* pgvector: '[1,2.5]' */
	TK_KIND_HALFVEC,
	TK_KIND_HSTORE,				/* the text of hstore_out: "a"=>"1", "b"=>NULL */
	TK_KIND_ARRAY,				/* the text of array_out; see TkType.element */
	TK_KIND_COMPOSITE			/* the text of record_out; see TkType.attributes */
} TkKind;

/* How a kind is written where an option chooses another way than Debezium's default: see value_form.h. */
typedef enum TkForm
{
	TK_FORM_USUAL,
	TK_FORM_STRING,				/* bigint, numeric, money, date, time, timestamp, interval */
	TK_FORM_DOUBLE,				/* numeric, money */
	TK_FORM_CONNECT,			/* date, time, timestamp: Kafka Connect's types, which have milliseconds */
	TK_FORM_MICROSECONDS,		/* time, timestamp */
	TK_FORM_NANOSECONDS,
	TK_FORM_BASE64,				/* bytea and TK_KIND_OPAQUE, as strings */
	TK_FORM_BASE64_URL,
	TK_FORM_HEX,
	TK_FORM_MAP					/* hstore */
} TkForm;

typedef struct TkType
{
	TkKind		kind;
	TkForm		form;			/* of a scalar; an array has it in its element */
	uint32_t	oid;			/* OID of the base type */
	int32_t		typmod;
	char		delimiter;		/* of an array: ',', only for box ';' */
	struct TkType *element;		/* of an array; can be an array itself only if a domain lies between */
	const char *labels;			/* of an enum: all labels in their order, joined by commas; else NULL */
	int			nattributes;	/* of a composite type */
	struct TkAttribute *attributes;
	bool		reused;			/* its field has had another column, of another type */
	int			digits;			/* of a date or time: 3 or 6 by the option time_precision; 0: it isn't set */
} TkType;

typedef struct TkAttribute
{
	const char *name;			/* UTF-8 */
	int			number;			/* as TkColumn.number */
	TkType		type;
	const char *field;			/* as TkColumn.field */
} TkAttribute;

/* What schemas tell of a column's type by the option column_types */
typedef struct TkDeclaredType
{
	const char *name;			/* UTF-8, such as VARCHAR */
	int			length;			/* -1: it has none */
	int			scale;
} TkDeclaredType;

typedef struct TkColumn
{
	const char *name;			/* UTF-8, as the user spelt it */
	int			number;			/* from 1; it stays the same when other columns are added or dropped, and when
								 * this one is renamed */
	TkType		type;
	bool		identity;		/* belongs to the replica identity, so old tuples of kind 'K' have it */
	bool		not_null;
	const struct TkMask *mask;	/* hides the values, and then "type" is that of a text; NULL: they are sent as
								 * they are */
	const TkType *hidden_type;	/* of a masked column, for those who compare columns: its own; or NULL */
	const char *field;			/* its name in the binary formats; NULL in all columns: it follows from their
								 * names */
	const struct TkValue *default_value;	/* what its schemas have as default; NULL: nothing */
	bool		replaces_null;	/* default_value is written in the place of NULL */
	const struct TkValue *row_default;	/* instead of default_value: keys and outboxes don't have this one */
	const TkDeclaredType *declared; /* for the schemas of rows; NULL: they don't tell its type */
	bool		domain_not_null;	/* only its domain is NOT NULL, so it can hold NULL all the same */
} TkColumn;

typedef struct TkOutbox
{
	bool		routed;			/* false: this is no outbox, its rows are sent as changes */
	int			id;				/* the column with an event's id, as an index into TkRelation.columns */
	struct TkOutboxPlan *plan;
} TkOutbox;

/* The columns whose values choose the partition of a row */
typedef struct TkPartitionBy
{
	int			n;				/* 0: its key does */
	const int  *columns;		/* indexes into TkRelation.columns */
	bool		incomplete;		/* one of them isn't sent, as TkRelation.misfit says */
} TkPartitionBy;

typedef struct TkRelation
{
	uint32_t	relid;			/* OID of the table, or of its partition root */
	const char *schema;			/* UTF-8 */
	const char *table;			/* UTF-8 */
	bool		is_message;		/* it is no table, and its rows are the prefix and content of logical messages */
	char		replica_identity;	/* 'd' | 'n' | 'f' | 'i', as in pg_class */
	int			ncolumns;
	TkColumn   *columns;
	int			nkeys;			/* 0: the records' key is null */
	const int  *keys;			/* indexes into columns, in the order of the key */
	TkKeyTag	key_tag;
	const char *missing_key;	/* a column of the key that isn't published: no row can be sent; NULL: none */
	const char *missing_outbox; /* why the columns are not those that its outbox needs, as "has ..."; NULL: they
								 * are */
	bool		masked;			/* some columns have masks */
	const char *masked_key;		/* a column of the key whose mask makes different keys equal; NULL: none */
	TkRenames	renames;		/* of the fields of its values */
	const char *misfit;			/* why its records can't have the layout that the options ask for; NULL: they can */
	const char *topic;
	const char *schema_prefix;	/* what the names of its schemas begin with; NULL: the topic */
	void	   *plan;			/* made by TkEncoder.plan; NULL: rows of this table are never sent as changes */
	void	   *route;			/* the pipeline's handles of the topic; NULL: it has none, or not yet */
	struct TkRecordSchemas *schemas;	/* of the plan, until their ids are known; NULL: nothing is left to ask */
	const struct TkFormerSchemas *former;	/* those that the plan's schemas follow; NULL: none */
	TkOutbox	outbox;
	TkPartitionBy partition_by;
	const char *unfit;			/* set when a record can't be made: a NOT NULL column with a value that the format
								 * has no form for */
	uint64_t	order_in;		/* commit LSN of the transaction that "order" counts for */
	uint64_t	order;			/* the relation's events in it so far: Debezium's data_collection_order */
} TkRelation;

/* The kinds of a column's value.  These three are also the letters in pgoutput's messages. */
#define TK_VALUE_NULL		'n'
#define TK_VALUE_UNCHANGED	'u' /* a TOASTed value that the UPDATE didn't change: the WAL doesn't have it */
#define TK_VALUE_TEXT		't' /* PostgreSQL's text, in UTF-8; a value of any type may come so */

/*
 * The kinds of typed values, which decode/datum.c takes straight from a tuple.  Each gives the same bytes as its text.
 * Within a change, values of a column that have the same text must have the same kind, because keys are compared by it.
 */
#define TK_VALUE_INTEGER	'i' /* bool, integers; finite date, time, timestamp[tz] as PostgreSQL counts them */
#define TK_VALUE_REAL		'r' /* a finite real or double precision */
#define TK_VALUE_BYTES		'y' /* bytea, uuid */
#define TK_VALUE_NUMERIC	'd' /* the bytes that PostgreSQL stores, without the header of the varlena */
#define TK_VALUE_JSONB		'j' /* likewise */
#define TK_VALUE_ARRAY		'a' /* an array that is empty, or has one dimension that begins at 1 */

/* Writes the text of a float, without a NUL, and returns its length.  It needs TK_REAL_ROOM bytes. */
typedef int (*TkPrintReal) (double number, char *text);

#define TK_REAL_ROOM		32

/* {kind, len, data} initializes a value, although "data" is in a union. */
#pragma GCC diagnostic ignored "-Wmissing-braces"

typedef struct TkValue
{
	char		kind;
	uint32_t	len;			/* number of bytes, or of elements */
	union
	{
		const char *data;		/* not NUL-terminated, and not aligned */
		int64_t		integer;
		struct
		{
			double		number;
			TkPrintReal print;	/* the shortest digits come from PostgreSQL, which the encoders can't call */
		}			real;
		const struct TkValue *elements;
	};
} TkValue;

typedef enum TkOperation
{
	TK_INSERT = 'I',
	TK_UPDATE = 'U',
	TK_DELETE = 'D',
	TK_TRUNCATE = 'T'
} TkOperation;

typedef struct TkChange
{
	TkOperation operation;
	TkRelation *relation;
	char		old_kind;		/* 0: no old tuple; 'K': replica identity only; 'O': whole row */
	const TkValue *old;			/* relation->ncolumns values; undefined if old_kind is 0 */
	const TkValue *new;			/* for INSERT and UPDATE */
	uint64_t	lsn;			/* position of the change's WAL record */
	const bool *changed;		/* for each column of an UPDATE, if a header needs that; NULL: it isn't known */
	const bool *later;			/* for each column, whether its new value may be a later change's; NULL: none is */
} TkChange;

/* The numbers that all records of a transaction repeat.  Only the encoders use them; they need no reset. */
typedef struct TkRepeated
{
	TkDigits	xid;
	TkDigits	commit_lsn;
	TkDigits	previous_commit_lsn;
	TkDigits	commit_us;
	TkDigits	processing_us;
} TkRepeated;

/* The transaction that the change belongs to. */
typedef struct TkTransaction
{
	bool		copied;			/* it is none: existing rows of a table are copied; xid is the row's */
	uint32_t	xid;
	uint64_t	commit_lsn;		/* where its commit record begins */
	uint64_t	previous_commit_lsn;	/* the end of the previous commit record, shifted; 0 = unknown */
	const char *origin;			/* the replication origin that has applied it, in UTF-8; NULL: none */
	uint64_t	origin_lsn;		/* where it has committed there */
	int64_t		commit_us;		/* commit time, µs since the Unix epoch */
	int64_t		processing_us;	/* when this worker began to process it, µs since the Unix epoch */
	uint64_t	sequence;		/* number of the latest record; the first has 1 */
	uint64_t	total_order;	/* number of the latest event; the first has 1 */
	uint64_t	position;		/* of the change in work; for the record END, where the commit record ends */
	bool		id_has_position;	/* its id has that position, as in Debezium, and not commit_lsn */
	uint64_t	lsn_shift;		/* of the option continue_source */
	TkRepeated	repeated;
} TkTransaction;

/* Returns the number that records have for a position in this server's WAL. */
static inline uint64_t
tk_shift_lsn(const TkTransaction *transaction, uint64_t lsn)
{
	return lsn + transaction->lsn_shift;
}

/* Returns the number that follows the xid in the transaction's id. */
static inline uint64_t
tk_transaction_id_lsn(const TkTransaction *transaction)
{
	return tk_shift_lsn(transaction, transaction->id_has_position ? transaction->position : transaction->commit_lsn);
}

#endif							/* TK_CHANGE_H */
