/*
 * read_fixture.h
 *	  A table of all kinds of types, a registry, and the real encoders, for the tests of records/readback/read_record.h.
 */
#ifndef TK_READ_FIXTURE_H
#define TK_READ_FIXTURE_H

#include <stdlib.h>

#include "records/readback/read_record.h"
#include "unit.h"

#define COUNT(array) ((int) (sizeof(array) / sizeof((array)[0])))

#define TYPE(k, m)		{.kind = TK_KIND_##k,.typmod = (m)}
#define ARRAY_OF(t)		{.kind = TK_KIND_ARRAY,.typmod = -1,.delimiter = ',',.element = &(t)}
#define DECIMAL(p, s)	TYPE(NUMERIC, ((p) << 16 | (s)) + 4)

static TkType text_type = TYPE(TEXT, -1);
static TkType integer_type = TYPE(INTEGER, -1);
static TkType smallint_type = TYPE(SMALLINT, -1);
static TkType real_type = TYPE(REAL, -1);
static TkType uuid_type = TYPE(UUID, -1);
static TkType bytea_type = TYPE(BYTEA, -1);
static TkType decimal_type = DECIMAL(10, 2);

static TkAttribute address[] = {
	{.name = "the street",.number = 1,.type = TYPE(TEXT, -1)},
	{.name = "floors",.number = 3,.type = ARRAY_OF(integer_type)},
	{.name = "height",.number = 4,.type = TYPE(FLOAT, -1)}
};

#define ADDRESS {.kind = TK_KIND_COMPOSITE,.nattributes = 3,.attributes = address}

static TkType address_type = ADDRESS;

/* A column with two values that differ as little as possible */
typedef struct Sample
{
	const char *name;
	TkType		type;
	const char *texts[2];
	bool		toasted;		/* an UPDATE may lack its value */
} Sample;

static const Sample samples[] = {
	{"id", TYPE(BIGINT, -1), {"9223372036854775807", "9223372036854775806"}, false},
	{"a-b", TYPE(TEXT, -1), {"\xc3\xa9\"\\\n\x1f\xf0\x9f\x90\x98 and more than a block", ""}, true},
	{"a_b", TYPE(TEXT, -1), {"1", "1 "}, true},
	{"aB", TYPE(BOOL, -1), {"t", "f"}, false},
	{"say \"x\"", TYPE(SMALLINT, -1), {"-32768", "0"}, false},
	{"c_6", TYPE(INTEGER, -1), {"10", "100"}, false},
	{"c", TYPE(OID, -1), {"4294967295", "1"}, false},
	{"real", TYPE(REAL, -1), {"1.1", "1.1000001"}, false},
	{"double", TYPE(FLOAT, -1), {"10000000.000000002", "10000000"}, false},
	{"zero", TYPE(FLOAT, -1), {"0", "-0"}, false},
	{"tiny", TYPE(FLOAT, -1), {"5e-324", "-0.000125"}, false},
	{"numeric", TYPE(NUMERIC, -1), {"123456789012345678901234567890.5", "12345678901234567890123456789.05"}, true},
	{"decimal", DECIMAL(10, 2), {"-1.29", "12.50"}, true},
	{"money", TYPE(MONEY, -1), {"$1,000.00", "-$1,000.00"}, false},
	{"bytea", TYPE(BYTEA, -1), {"\\x00ff", "\\x"}, true},
	{"json", TYPE(JSON, -1), {"{\"a\": null, \"b\": [1.50, \"\\u0000\"]}", "{\"b\": [1.50, \"\\u0000\"]}"}, true},
	{"json_null", TYPE(JSON, -1), {"null", "\"null\""}, true},
	{"uuid", TYPE(UUID, -1), {"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a12"}, false},
	{"enum", {.kind = TK_KIND_ENUM,.labels = "sad,ok"}, {"sad", "ok"}, false},
	{"other", TYPE(OTHER, -1), {"[2,6)", "empty"}, true},
	{"date", TYPE(DATE, -1), {"2016-11-04", "1970-01-01"}, false},
	{"time", TYPE(TIME, 3), {"11:51:30.123", "11:51:30"}, false},
	{"timetz", TYPE(TIMETZ, -1), {"11:51:30+01", "11:51:30+02"}, false},
	{"timestamp", TYPE(TIMESTAMP, -1), {"2016-11-04 11:51:30.123456", "2016-11-04 11:51:30.123457"}, false},
	{"timestamptz", TYPE(TIMESTAMPTZ, -1), {"2016-11-04 11:51:30.5+00", "1916-11-04 11:51:30.5+00"}, false},
	{"interval", TYPE(INTERVAL, -1), {"P1Y2M3DT4H5M6S", "PT0S"}, false},
	{"bit", TYPE(BIT, 1), {"1", "0"}, false},
	{"varbit", TYPE(VARBIT, -1), {"0101", "1101"}, true},
	{"point", TYPE(POINT, -1), {"(1.1,-2e+30)", "(-2e+30,1.1)"}, false},
	{"box", TYPE(BOX, -1), {"(1,2),(0,0)", "(1,3),(0,0)"}, false},
	{"path", TYPE(PATH, -1), {"[(1,2),(0,0)]", "((1,2),(0,0))"}, true},
	{"line", TYPE(LINE, -1), {"{1,2,0.1}", "{2,1,0.1}"}, false},
	{"circle", TYPE(CIRCLE, -1), {"<(1,2),0.30000000000000004>", "<(1,2),0.3>"}, false},
	{"vector", TYPE(VECTOR, -1), {"[1,2.1]", "[2.1,1]"}, true},
	{"halfvec", TYPE(HALFVEC, -1), {"[0.099975586]", "[1]"}, true},
	{"hstore", TYPE(HSTORE, -1), {"\"a\"=>\"1\", \"b\"=>NULL", "\"a\"=>\"1\""}, true},
	{"texts", ARRAY_OF(text_type), {"{a,NULL}", "{}"}, true},
	{"Texts", ARRAY_OF(text_type), {"{a,b}", "{NULL}"}, true},
	{"integers", ARRAY_OF(integer_type), {"{1,-2}", "{-2,1}"}, true},
	{"smallints", ARRAY_OF(smallint_type), {"{0}", "{0,0}"}, true},
	{"reals", ARRAY_OF(real_type), {"{1.1,2}", "{1.1}"}, true},
	{"uuids", ARRAY_OF(uuid_type), {"{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}", "{}"}, true},
	{"byteas", ARRAY_OF(bytea_type), {"{\"\\\\x00\"}", "{\"\\\\x\"}"}, true},
	{"decimals", ARRAY_OF(decimal_type), {"{1.50,2.00}", "{1.50,NULL}"}, true},
	{"address", ADDRESS, {"(,,)", "(x,{},0.1)"}, true},
	{"addresses", ARRAY_OF(address_type), {"{\"(x,{1},)\",NULL}", "{\"(x,{1},)\",\"(,,)\"}"}, true}
};

#define NSAMPLES COUNT(samples)

/*
 * The registry
 */
static struct
{
	char	   *text;
	TkFormat	format;
}			registry[2000];
static int	nregistered;
static int	nlookups;

/* The ids are negative, as those of schemas that kafka.verify() makes itself. */
static inline int32_t
register_schema(const char *text, TkFormat format)
{
	int			i = 0;

	while (i < nregistered && strcmp(registry[i].text, text) != 0)
		i++;
	if (i == COUNT(registry))
		abort();
	if (i == nregistered)
		registry[nregistered++].text = strdup(text);
	registry[i].format = format;
	return -1 - i;
}

static inline void
empty_registry(void)
{
	while (nregistered > 0)
		free(registry[--nregistered].text);
}

static inline const char *
find_schema(int32_t id, TkFormat *format)
{
	nlookups++;
	if (id >= 0 || id < -nregistered)
		return NULL;
	*format = registry[-1 - id].format;
	return registry[-1 - id].text;
}

/* FNV-1a */
static inline uint64_t
hash_bytes(const char *data, size_t len, uint64_t seed)
{
	uint64_t	hash = (seed + 1) * UINT64_C(0x9E3779B97F4A7C15);

	for (size_t i = 0; i < len; i++)
		hash = (hash ^ (unsigned char) data[i]) * UINT64_C(0x100000001B3);
	return hash ^ hash >> 32;
}

/*
 * A table in a pipeline
 */
typedef struct Pipe
{
	const TkEncoder *envelope;
	TkEncodeOptions options;
	TkColumn	columns[NSAMPLES];
	int			keys[2];
	TkRelation	relation;
	TkValue		values[NSAMPLES];
	TkRecordReader *reader;

	/* The records of the latest change */
	TkBuffer	out;
	TkRecord	records[TK_MAX_RECORDS];
	int			nrecords;
} Pipe;

/* The ways to write a record, apart from envelope and scalars */
typedef enum Form
{
	FORM_JSON,
	FORM_CONNECT,
	FORM_JSON_SCHEMA,
	FORM_PROTOBUF,
	FORM_CONFLUENT_PROTOBUF,
	FORM_AVRO,
	FORM_INLINE_JSON,
	NFORMS
} Form;

#define NVARIANTS (4 * NFORMS)

static inline void
set_text(Pipe *p, int column, const char *text)
{
	p->values[column].kind = text != NULL ? TK_VALUE_TEXT : TK_VALUE_NULL;
	p->values[column].data = text;
	p->values[column].len = text != NULL ? (uint32_t) strlen(text) : 0;
}

/* Describes a table whose key is its first column, and gives each column its first value. */
static inline void
describe_pipe(Pipe *p, Form form, bool debezium_envelope, bool debezium_scalars, const Sample *columns, int n)
{
	static const TkFormat formats[NFORMS] = {
		[FORM_JSON_SCHEMA] = TK_FORMAT_JSON_SCHEMA,
		[FORM_PROTOBUF] = TK_FORMAT_PROTOBUF,
		[FORM_CONFLUENT_PROTOBUF] = TK_FORMAT_PROTOBUF,
		[FORM_AVRO] = TK_FORMAT_AVRO
	};
	TkEncodeOptions options = {.pipeline = "shop",.source_name = "the \"east\"",.database = "db",.version = "1.2"};
	TkRelation	relation = {.schema = "public",.table = "it\\ems",.replica_identity = 'd',.topic = "shop.items"};

	memset(p, 0, sizeof(*p));
	p->envelope = debezium_envelope ? &tk_encoder_debezium : &tk_encoder_plain;
	p->options = options;
	p->options.tombstones = p->options.metadata_headers = true;
	p->options.format = formats[form];
	p->options.schemas = form == FORM_CONNECT;
	p->options.confluent_decimal = form == FORM_CONFLUENT_PROTOBUF;
	p->options.json = form == FORM_INLINE_JSON ? TK_JSON_INLINE : TK_JSON_STRING;
	p->options.scalars = debezium_scalars ? TK_SCALARS_DEBEZIUM : TK_SCALARS_READABLE;
	p->relation = relation;
	p->relation.columns = p->columns;
	p->relation.ncolumns = n;
	p->relation.keys = p->keys;
	p->relation.nkeys = 1;
	for (int i = 0; i < n; i++)
	{
		p->columns[i].name = columns[i].name;
		p->columns[i].type = columns[i].type;
		p->columns[i].number = i + 1;
		p->columns[i].identity = p->columns[i].not_null = i == 0;
		set_text(p, i, columns[i].texts[0]);
	}
}

static inline void
describe_variant(Pipe *p, int variant, const Sample *columns, int n)
{
	describe_pipe(p, (Form) (variant / 4), variant & 1, variant & 2, columns, n);
}

/* Makes the plan and the reader.  Returns the number of columns that records have. */
static inline int
open_pipe(Pipe *p)
{
	static const TkReaderHooks hooks = {hash_bytes, find_schema};
	TkRecordSchemas *schemas;

	p->relation.plan = p->envelope->plan(&p->options, &p->relation);
	schemas = p->envelope->schemas(p->relation.plan);
	if (schemas != NULL)
	{
		schemas->key.id = register_schema(schemas->key.text, p->options.format);
		schemas->value.id = register_schema(schemas->value.text, p->options.format);
	}
	p->reader = tk_create_record_reader(&p->options, p->envelope, 42, &hooks);
	return tk_choose_read_columns(p->reader, &p->relation);
}

static inline void
close_pipe(Pipe *p)
{
	CHECK(!tk_record_reader_failed(p->reader));
	tk_free_record_reader(p->reader);
	p->envelope->free_plan(p->relation.plan);
	tk_buffer_free(&p->out);
}

static inline TkBytes
span_bytes(const Pipe *p, TkSpan span)
{
	TkBytes		bytes = {tk_span_is_null(span) ? NULL : p->out.data + span.at, span.len};

	return bytes;
}

static inline TkRawRecord
raw_record(const Pipe *p, int i)
{
	const TkRecord *record = &p->records[i];
	TkRawRecord raw = {.key = span_bytes(p, record->key),.value = span_bytes(p, record->value)};

	for (int h = 0; h < record->nheaders; h++)
		tk_note_raw_header(&raw, record->headers[h].name, span_bytes(p, record->headers[h].value));
	return raw;
}

#define CHANGE_LSN	1000
#define COMMIT_LSN	2000

/* Encodes a change with the present values, and returns its first record. */
static inline TkRawRecord
encode_change(Pipe *p, TkOperation operation)
{
	TkTransaction transaction = {.xid = 7,.commit_lsn = COMMIT_LSN};
	TkChange	change = {.operation = operation,.relation = &p->relation,.old = p->values,.new = p->values};

	change.lsn = CHANGE_LSN;
	change.old_kind = operation == TK_DELETE ? 'K' : 0;
	p->out.len = 0;
	p->nrecords = p->envelope->encode(&p->options, p->relation.plan, &transaction, &change, &p->out, p->records);
	if (p->out.failed)
		abort();
	return raw_record(p, 0);
}

static inline TkBytes
text_bytes(const char *text)
{
	TkBytes		bytes = {text, text != NULL ? strlen(text) : 0};

	return bytes;
}

/* Begins a key or value that has a registered schema. */
static inline void
begin_registered(TkBuffer *out, int32_t id)
{
	out->len = 0;
	tk_buffer_char(out, 0);
	tk_buffer_number(out, (uint32_t) id, 4);
}

#endif							/* TK_READ_FIXTURE_H */
