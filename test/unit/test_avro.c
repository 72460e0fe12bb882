/*
 * test_avro.c
 *	  Tests schemas and records in Avro.
 *
 * Records are read back by a decoder that knows only the text of the schema, as
 * consumers do.  So the schema and the bytes must agree.  It prints a record as
 * {field=value …}, strings in quotes, bytes in hex.
 *
 * The schema and the bytes of some records were made by Kafka Connect's
 * converter of Apicurio's registry (AvroData 2.6.13), from the records that
 * Debezium has for these rows.
 */
#include <cjson/cJSON.h>
#include <stdlib.h>

#include "records/envelope/encode_row.h"
#include "records/format/avro.h"
#include "records/format/binary.h"
#include "records/value/encode_value.h"
#include "unit.h"

/*
 * The decoder
 */
typedef struct Input
{
	const unsigned char *p;
	const unsigned char *end;
	bool		bad;
} Input;

/* The records that the schema has defined, by their full names */
static struct
{
	char		name[300];
	const cJSON *schema;
}			defined[100];
static int	ndefined;

static const char *
member(const cJSON *schema, const char *name)
{
	return cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(schema, name));
}

/* Writes the full name of a record.  "space" is the namespace around it. */
static void
full_name(char *result, const char *name, const char *space)
{
	snprintf(result, 300, "%s%s%s", strchr(name, '.') != NULL ? "" : space,
			 strchr(name, '.') != NULL || *space == '\0' ? "" : ".", name);
}

static const char *
space_of(const cJSON *record, const char *space)
{
	return member(record, "namespace") != NULL ? member(record, "namespace") : space;
}

/* Is it a name, or several with dots between them? */
static bool
is_name(const char *name)
{
	bool		first = true;

	for (; *name != '\0'; name++)
	{
		bool		letter = (*name >= 'a' && *name <= 'z') || (*name >= 'A' && *name <= 'Z') || *name == '_';

		if (!letter && (first || (*name != '.' && (*name < '0' || *name > '9'))))
			return false;
		first = *name == '.';
	}
	return !first;
}

/* Notes all definitions of records.  Returns false if Avro doesn't allow their names or defaults. */
static bool
define(const cJSON *schema, const char *space)
{
	const cJSON *item = schema != NULL ? schema->child : NULL;
	bool		valid = true;
	char		name[300];

	if (cJSON_IsArray(schema))
	{
		for (; item != NULL; item = item->next)
			valid = define(item, space) && valid;
		return valid;
	}
	if (!cJSON_IsObject(schema))
		return true;
	if (strcmp(member(schema, "type"), "record") != 0)
		return define(cJSON_GetObjectItem(schema, "items"), space) && define(cJSON_GetObjectItem(schema, "values"), space);

	space = space_of(schema, space);
	full_name(name, member(schema, "name"), space);
	valid = is_name(name);
	for (int i = 0; i < ndefined; i++)
		valid = valid && strcmp(defined[i].name, name) != 0;
	strcpy(defined[ndefined].name, name);
	defined[ndefined++].schema = schema;
	for (item = cJSON_GetObjectItem(schema, "fields")->child; item != NULL; item = item->next)
	{
		const cJSON *type = cJSON_GetObjectItem(item, "type");

		valid = define(type, space) && valid && is_name(member(item, "name")) &&
			cJSON_IsArray(type) == cJSON_HasObjectItem(item, "default");
	}
	return valid;
}

static int64_t
read_long(Input *in)
{
	uint64_t	n = 0;
	int			shift = 0;

	for (;; shift += 7)
	{
		if (in->p == in->end || shift > 63)
		{
			in->bad = true;
			return 0;
		}
		n |= (uint64_t) (*in->p & 0x7f) << shift;
		if (*in->p++ < 0x80)
			return (int64_t) (n >> 1) ^ -(int64_t) (n & 1);
	}
}

static const unsigned char *
read_bytes(Input *in, int64_t n)
{
	const unsigned char *bytes = in->p;

	if (n < 0 || n > in->end - in->p)
	{
		in->bad = true;
		return NULL;
	}
	in->p += n;
	return bytes;
}

static void
append_format(TkBuffer *text, const char *format, double n)
{
	char		number[40];

	tk_buffer_append(text, number, (size_t) snprintf(number, sizeof(number), format, n));
}

static void decode(Input *in, const cJSON *schema, const char *space, TkBuffer *text);

static void
decode_record(Input *in, const cJSON *record, const char *space, TkBuffer *text)
{
	const cJSON *field = cJSON_GetObjectItem(record, "fields")->child;
	const char *separator = "{";

	for (; field != NULL; field = field->next)
	{
		tk_buffer_string(text, separator);
		tk_buffer_string(text, member(field, "name"));
		tk_buffer_char(text, '=');
		decode(in, cJSON_GetObjectItem(field, "type"), space_of(record, space), text);
		separator = " ";
	}
	tk_buffer_string(text, *separator == '{' ? "{}" : "}");
}

/* Decodes the blocks of an array or a map. */
static void
decode_list(Input *in, const cJSON *schema, const char *space, TkBuffer *text)
{
	const cJSON *items = cJSON_GetObjectItem(schema, "items");
	const char *separator = "";
	int64_t		n;

	tk_buffer_char(text, '[');
	while ((n = read_long(in)) > 0)
	{
		for (; n > 0 && !in->bad; n--)
		{
			tk_buffer_string(text, separator);
			separator = " ";
			if (items == NULL)
			{
				int64_t		len = read_long(in);

				tk_buffer_append(text, (const char *) read_bytes(in, len), in->bad ? 0 : (size_t) len);
				tk_buffer_char(text, ':');
			}
			decode(in, items != NULL ? items : cJSON_GetObjectItem(schema, "values"), space, text);
		}
	}
	in->bad = in->bad || n < 0;
	tk_buffer_char(text, ']');
}

static void
decode_scalar(Input *in, const char *type, TkBuffer *text)
{
	const unsigned char *bytes;
	int64_t		n;

	if (strcmp(type, "null") == 0)
		tk_buffer_string(text, "null");
	else if (strcmp(type, "boolean") == 0)
	{
		bytes = read_bytes(in, 1);
		tk_buffer_string(text, bytes != NULL && *bytes == 1 ? "true" : "false");
		in->bad = in->bad || *bytes > 1;
	}
	else if (strcmp(type, "int") == 0 || strcmp(type, "long") == 0)
	{
		n = read_long(in);
		in->bad = in->bad || (*type == 'i' && (n < INT32_MIN || n > INT32_MAX));
		tk_decimal(text, n);
	}
	else if (strcmp(type, "float") == 0)
	{
		float		f = 0;

		bytes = read_bytes(in, sizeof(f));
		if (bytes != NULL)
			memcpy(&f, bytes, sizeof(f));
		append_format(text, "%.9g", (double) f);
	}
	else if (strcmp(type, "double") == 0)
	{
		double		d = 0;

		bytes = read_bytes(in, sizeof(d));
		if (bytes != NULL)
			memcpy(&d, bytes, sizeof(d));
		append_format(text, "%.17g", d);
	}
	else
	{
		bool		string = strcmp(type, "string") == 0;

		in->bad = !string && strcmp(type, "bytes") != 0;
		n = read_long(in);
		bytes = read_bytes(in, n);
		tk_buffer_string(text, string ? "'" : "0x");
		for (int64_t i = 0; bytes != NULL && i < n; i++)
		{
			if (string)
				tk_buffer_char(text, (char) bytes[i]);
			else
			{
				tk_buffer_char(text, "0123456789abcdef"[bytes[i] >> 4]);
				tk_buffer_char(text, "0123456789abcdef"[bytes[i] & 15]);
			}
		}
		if (string)
			tk_buffer_char(text, '\'');
	}
}

static void
decode(Input *in, const cJSON *schema, const char *space, TkBuffer *text)
{
	const char *type = cJSON_IsObject(schema) ? member(schema, "type") : cJSON_GetStringValue(schema);
	char		name[300];

	if (in->bad)
		return;
	if (cJSON_IsArray(schema))
	{
		const cJSON *chosen = cJSON_GetArrayItem(schema, (int) read_long(in));

		in->bad = in->bad || chosen == NULL;
		decode(in, chosen, space, text);
		return;
	}
	if (strcmp(type, "record") == 0)
		decode_record(in, schema, space, text);
	else if (strcmp(type, "array") == 0 || strcmp(type, "map") == 0)
		decode_list(in, schema, space, text);
	else
	{
		full_name(name, type, space);
		for (int i = 0; i < ndefined; i++)
		{
			if (strcmp(defined[i].name, name) != 0)
				continue;
			decode_record(in, defined[i].schema, "", text);
			return;
		}
		decode_scalar(in, type, text);
	}
}

/* Returns the decoded record, or an error, until the next call. */
static const char *
read_back(const char *schema, int32_t id, const char *bytes, size_t len)
{
	static TkBuffer text;
	cJSON	   *parsed = cJSON_Parse(schema);
	char		head[5] = {0, (char) (id >> 24), (char) (id >> 16), (char) (id >> 8), (char) id};
	Input		in = {(const unsigned char *) bytes + 5, (const unsigned char *) bytes + len, false};

	if (parsed == NULL)
		return "the schema is no JSON";
	if (len < 5 || memcmp(bytes, head, 5) != 0)
		return "the record doesn't begin with its schema's id";
	text.len = 0;
	ndefined = 0;
	in.bad = !define(parsed, "");
	decode(&in, parsed, "", &text);
	cJSON_Delete(parsed);
	tk_buffer_char(&text, '\0');
	return in.bad || in.p != in.end ? "the schema isn't valid, or the bytes don't fit it" : text.data;
}

/*
 * A table and its records
 */
#define T(s) {TK_VALUE_TEXT, sizeof(s) - 1, (s)}
#define NIL {TK_VALUE_NULL, 0, NULL}
#define SAME {TK_VALUE_UNCHANGED, 0, NULL}
#define NUMERIC(precision, scale) (((precision) << 16 | (scale)) + 4)

static TkColumn columns[] = {
	{.name = "id",.type = {.kind = TK_KIND_INTEGER,.typmod = -1},.identity = true,.not_null = true},
	{.name = "total",.type = {.kind = TK_KIND_NUMERIC,.typmod = NUMERIC(10, 2)},.not_null = true},
	{.name = "note",.type = {.kind = TK_KIND_TEXT,.typmod = -1}},
	{.name = "at",.type = {.kind = TK_KIND_TIMESTAMPTZ,.typmod = -1}}
};
static const int first_column[] = {0};
static TkRelation orders;
static TkEncodeOptions options;
static TkTransaction transaction;
static TkBuffer out;
static TkRecord records[TK_MAX_RECORDS];
static TkRecordSchemas *schemas;
static void *plan;
static const TkEncoder *encoder;

static const TkValue row1[] = {T("1"), T("19.90"), T("x"), T("1970-01-01 00:00:01.5+00")};
static const TkValue row2[] = {T("2"), T("19.90"), NIL, T("1970-01-01 00:00:01.5+00")};
static const TkValue key1[] = {T("1"), NIL, NIL, NIL};

static const TkRelation the_orders = {
	.schema = "public",
	.table = "orders",
	.replica_identity = 'd',
	.ncolumns = 4,
	.columns = columns,
	.nkeys = 1,
	.keys = first_column,
	.topic = "shop.public.orders"
};
static const TkEncodeOptions the_options = {
	.pipeline = "shop",
	.database = "db",
	.version = "1.1",
	.tombstones = true,
	.format = TK_FORMAT_AVRO
};
static const TkTransaction the_transaction = {
	.xid = 731,
	.commit_lsn = 300,
	.previous_commit_lsn = 100,
	.commit_us = 1500000,
	.processing_us = 2500000
};

static void
start(void)
{
	orders = the_orders;
	options = the_options;
	transaction = the_transaction;
}

/* Makes the plan for the table as it is now.  The registry gives the ids 7 and 258. */
static void
describe(const TkEncoder *envelope)
{
	if (plan != NULL)
		encoder->free_plan(plan);
	encoder = envelope;
	plan = encoder->plan(&options, &orders);
	schemas = encoder->schemas(plan);
	schemas->key.id = 7;
	schemas->value.id = 258;
}

static int
encode(TkOperation operation, char old_kind, const TkValue *old, const TkValue *new)
{
	TkChange	change = {
		.operation = operation,
		.relation = &orders,
		.old_kind = old_kind,
		.old = old,
		.new = new,
		.lsn = 200
	};

	tk_buffer_reset(&out, 1 << 20);
	return encoder->encode(&options, plan, &transaction, &change, &out, records);
}

static const char *
read_span(const TkRecordSchema *schema, TkSpan span)
{
	return tk_span_is_null(span) ? NULL : read_back(schema->text, schema->id, out.data + span.at, span.len);
}

#define KEY(i, expected) CHECK_STR(read_span(&schemas->key, records[i].key), (expected))
#define CONTENT(i, expected) CHECK_STR(read_span(&schemas->value, records[i].value), (expected))

static void
check_header(const TkRecord *record, const char *name, const char *expected, int line)
{
	const char *value = NULL;
	size_t		len = 0;

	for (int i = 0; i < record->nheaders; i++)
	{
		if (strcmp(record->headers[i].name, name) != 0)
			continue;
		value = out.data + record->headers[i].value.at;
		len = record->headers[i].value.len;
	}
	unit_check_bytes(value, len, expected, expected != NULL ? strlen(expected) : 0, __FILE__, line, name);
}

#define HEADER(i, name, expected) check_header(&records[i], (name), (expected), __LINE__)

#define EVENT(before, after, op) EVENT_FROM("origin=null origin_lsn=null", before, after, op)
#define EVENT_FROM(origin, before, after, op) \
	"{before=" before " after=" after " source={version='1.1' connector='postgresql' name='shop' ts_ms=1500 snapshot='false'" \
	" db='db' sequence='[\"100\",\"200\"]' ts_us=1500000 ts_ns=1500000000 schema='public' table='orders' txId=731 lsn=200" \
	" xmin=null " origin "} transaction=null op='" op "' ts_ms=2500 ts_us=2500000 ts_ns=2500000000}"

/* Values from Avro's specification */
static void
numbers_and_strings_are_as_avro_says(void)
{
	TkBuffer	b = {0};

	for (int n = -2; n <= 2; n++)
		tk_avro_long(&b, n);
	tk_avro_long(&b, -64);
	tk_avro_long(&b, 64);
	CHECK_BYTES(b.data, b.len, "\x03\x01\x00\x02\x04\x7f\x80\x01", 8);
	b.len = 0;
	tk_avro_string(&b, "foo", 3);
	CHECK_BYTES(b.data, b.len, "\x06" "foo", 4);
	b.len = 0;
	tk_avro_long(&b, INT64_MIN);
	tk_avro_long(&b, INT64_MAX);
	CHECK_BYTES(b.data, b.len, "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01", 20);
	b.len = 0;
	tk_avro_string(&b, "a\xff\xc3\xa9", 4);
	CHECK_BYTES(b.data, b.len, "\x0c" "a\xef\xbf\xbd\xc3\xa9", 7);
	tk_buffer_free(&b);
}

static void
an_event_names_its_origin(void)
{
	start();
	transaction.origin = "east";
	transaction.origin_lsn = 43981;
	describe(&tk_encoder_debezium);
	CHECK_INT(encode(TK_INSERT, 0, NULL, row1), 1);
	CONTENT(0, EVENT_FROM("origin='east' origin_lsn=43981", "null", "{id=1 total=0x07c6 note='x' at=1500000}", "c"));
}

static void
each_change_has_its_records(void)
{
	/* The tombstones, the counters and the headers are those of the format json. */
	start();
	options.metadata_headers = true;
	describe(&tk_encoder_debezium);
	CHECK_INT(encode(TK_INSERT, 0, NULL, row1), 1);
	KEY(0, "{id=1}");
	CONTENT(0, EVENT("null", "{id=1 total=0x07c6 note='x' at=1500000}", "c"));
	HEADER(0, "pg.seq", "1");

	CHECK_INT(encode(TK_UPDATE, 0, NULL, row1), 1);
	CONTENT(0, EVENT("null", "{id=1 total=0x07c6 note='x' at=1500000}", "u"));

	/* Readable scalars have null where PostgreSQL has logged nothing. */
	CHECK_INT(encode(TK_DELETE, 'K', key1, NULL), 2);
	KEY(0, "{id=1}");
	CONTENT(0, EVENT("{id=1 total=null note=null at=null}", "null", "d"));
	KEY(1, "{id=1}");
	CONTENT(1, NULL);

	CHECK_INT(encode(TK_UPDATE, 'K', key1, row2), 3);
	KEY(0, "{id=1}");
	HEADER(0, "__debezium.newkey", "{\"id\":2}");
	CONTENT(1, NULL);
	HEADER(1, "__debezium.newkey", "{\"id\":2}");
	KEY(2, "{id=2}");
	CONTENT(2, EVENT("null", "{id=2 total=0x07c6 note=null at=1500000}", "c"));
	HEADER(2, "__debezium.oldkey", "{\"id\":1}");
	HEADER(2, "pg.seq", "7");

	CHECK_INT(encode(TK_TRUNCATE, 0, NULL, NULL), 1);
	KEY(0, NULL);
	CONTENT(0, EVENT("null", "null", "t"));

	transaction.copied = true;
	CHECK_INT(encode(TK_INSERT, 0, NULL, row2), 1);
	CHECK(strstr(read_span(&schemas->value, records[0].value), " snapshot='incremental' ") != NULL);
	CHECK(strstr(read_span(&schemas->value, records[0].value), " op='r' ") != NULL);

	start();
	orders.replica_identity = 'f';
	options.transaction_metadata = true;
	describe(&tk_encoder_debezium);
	CHECK_INT(encode(TK_DELETE, 'O', row1, NULL), 2);
	CHECK(strstr(read_span(&schemas->value, records[0].value), "{before={id=1 total=0x07c6 note='x' at=1500000} after=null") != NULL);
	CHECK(strstr(read_span(&schemas->value, records[0].value), " transaction={id='731:300' total_order=1 data_collection_order=1} ") != NULL);

	start();
	describe(&tk_encoder_plain);
	CHECK_INT(encode(TK_INSERT, 0, NULL, row1), 1);
	KEY(0, "{id=1}");
	CONTENT(0, "{id=1 total=0x07c6 note='x' at=1500000}");
	CHECK_INT(encode(TK_DELETE, 'K', key1, NULL), 1);
	KEY(0, "{id=1}");
	CONTENT(0, NULL);
	CHECK_INT(encode(TK_UPDATE, 'K', key1, row2), 2);
	KEY(0, "{id=1}");
	CONTENT(0, NULL);
	KEY(1, "{id=2}");
	CHECK_INT(encode(TK_TRUNCATE, 0, NULL, NULL), 1);
	KEY(0, NULL);
	CONTENT(0, NULL);
	HEADER(0, "pg.op", "t");

	start();
	orders.nkeys = 0;
	describe(&tk_encoder_plain);
	CHECK(schemas->key.text == NULL);
	CHECK_INT(encode(TK_INSERT, 0, NULL, row1), 1);
	KEY(0, NULL);
}

static void
the_transaction_metadata_has_schemas(void)
{
	static TkRecordSchemas of_transaction;
	TkRelation *collections[] = {&orders, &orders};
	TkRecord	record;

	start();
	CHECK(tk_transaction_schemas(&options, &of_transaction));
	CHECK_STR(of_transaction.value.name, "io.debezium.connector.common.TransactionMetadataValue");
	of_transaction.key.id = 1;
	of_transaction.value.id = 2;
	orders.order_in = transaction.commit_lsn;
	orders.order = 3;
	transaction.total_order = 4;
	tk_buffer_reset(&out, 1 << 20);
	tk_encode_transaction(&options, &of_transaction, &transaction, false, NULL, 0, &out, &record);
	CHECK_STR(read_span(&of_transaction.key, record.key), "{id='731:300'}");
	CHECK_STR(read_span(&of_transaction.value, record.value),
			  "{status='BEGIN' id='731:300' event_count=null data_collections=null ts_ms=1500}");
	tk_encode_transaction(&options, &of_transaction, &transaction, true, collections, 2, &out, &record);
	CHECK_STR(read_span(&of_transaction.value, record.value),
			  "{status='END' id='731:300' event_count=4 data_collections="
			  "[{data_collection='public.orders' event_count=3} {data_collection='public.orders' event_count=3}] ts_ms=1500}");
	tk_encode_transaction(&options, &of_transaction, &transaction, true, NULL, 0, &out, &record);
	CHECK_STR(read_span(&of_transaction.value, record.value),
			  "{status='END' id='731:300' event_count=4 data_collections=[] ts_ms=1500}");
}

/* With Debezium's scalars the schema and the bytes are what Kafka Connect's converter makes of Debezium's records. */
static void
kafka_connect_makes_the_same(void)
{
	static TkType integer = {.kind = TK_KIND_INTEGER,.typmod = -1};
	static TkColumn all[] = {
		{.name = "id",.type = {.kind = TK_KIND_INTEGER,.typmod = -1},.identity = true,.not_null = true},
		{.name = "total",.type = {.kind = TK_KIND_NUMERIC,.typmod = NUMERIC(10, 2)},.not_null = true},
		{.name = "n",.type = {.kind = TK_KIND_NUMERIC,.typmod = -1}},
		{.name = "t",.type = {.kind = TK_KIND_TIMESTAMP,.typmod = -1}},
		{.name = "tz",.type = {.kind = TK_KIND_TIMESTAMPTZ,.typmod = -1}},
		{.name = "s",.type = {.kind = TK_KIND_SMALLINT,.typmod = -1}},
		{.name = "e",.type = {.kind = TK_KIND_ENUM,.typmod = -1,.labels = "a,b"}},
		{.name = "c",.type = {.kind = TK_KIND_CIRCLE,.typmod = -1}},
		{.name = "p",.type = {.kind = TK_KIND_POINT,.typmod = -1},.not_null = true},
		{.name = "v",.type = {.kind = TK_KIND_VECTOR,.typmod = -1}},
		{.name = "a",.type = {.kind = TK_KIND_ARRAY,.typmod = -1,.delimiter = ',',.element = &integer}},
		{.name = "g",.type = {.kind = TK_KIND_BOX,.typmod = -1}}
	};
	static const TkValue row[] = {
		T("1"), T("19.90"), T("1.5"), T("2026-12-20 01:02:03.5"), T("2026-12-20 01:02:03.5+00"), T("7"), T("a"),
		T("<(1,2),3>"), T("(1,2)"), T("[1,2.5]"), T("{1,NULL,3}"), T("(1,2),(0,0)")
	};
	static const char schema[] =
	"{\"type\":\"record\",\"name\":\"Envelope\",\"namespace\":\"shop.public.orders\",\"fields\":[{\"name\":\"befo"
	"re\",\"type\":[\"null\",{\"type\":\"record\",\"name\":\"Value\",\"fields\":[{\"name\":\"id\",\"type\":\"int"
	"\"},{\"name\":\"total\",\"type\":{\"type\":\"bytes\",\"scale\":2,\"precision\":10,\"connect.version\":1,\"co"
	"nnect.parameters\":{\"scale\":\"2\",\"connect.decimal.precision\":\"10\"},\"connect.name\":\"org.apache.kafk"
	"a.connect.data.Decimal\",\"logicalType\":\"decimal\"}},{\"name\":\"n\",\"type\":[\"null\",{\"type\":\"record"
	"\",\"name\":\"VariableScaleDecimal\",\"namespace\":\"io.debezium.data\",\"fields\":[{\"name\":\"scale\",\"ty"
	"pe\":\"int\"},{\"name\":\"value\",\"type\":\"bytes\"}],\"connect.doc\":\"Variable scaled decimal\",\"connect"
	".version\":1,\"connect.name\":\"io.debezium.data.VariableScaleDecimal\"}],\"default\":null},{\"name\":\"t\","
	"\"type\":[\"null\",{\"type\":\"long\",\"connect.version\":1,\"connect.name\":\"io.debezium.time.MicroTimesta"
	"mp\"}],\"default\":null},{\"name\":\"tz\",\"type\":[\"null\",{\"type\":\"string\",\"connect.version\":1,\"co"
	"nnect.name\":\"io.debezium.time.ZonedTimestamp\"}],\"default\":null},{\"name\":\"s\",\"type\":[\"null\",{\"t"
	"ype\":\"int\",\"connect.type\":\"int16\"}],\"default\":null},{\"name\":\"e\",\"type\":[\"null\",{\"type\":\""
	"string\",\"connect.version\":1,\"connect.parameters\":{\"allowed\":\"a,b\"},\"connect.name\":\"io.debezium.d"
	"ata.Enum\"}],\"default\":null},{\"name\":\"c\",\"type\":[\"null\",{\"type\":\"record\",\"name\":\"Circle\","
	"\"namespace\":\"io.debezium.data.geometry\",\"fields\":[{\"name\":\"center\",\"type\":{\"type\":\"record\","
	"\"name\":\"Point\",\"fields\":[{\"name\":\"x\",\"type\":\"double\"},{\"name\":\"y\",\"type\":\"double\"},{\""
	"name\":\"wkb\",\"type\":[\"null\",\"bytes\"],\"default\":null},{\"name\":\"srid\",\"type\":[\"null\",\"int\""
	"],\"default\":null}],\"connect.doc\":\"Geometry (POINT)\",\"connect.version\":1,\"connect.name\":\"io.debezi"
	"um.data.geometry.Point\"}},{\"name\":\"radius\",\"type\":\"double\"}],\"connect.doc\":\"Geometry (CIRCLE)\","
	"\"connect.version\":1,\"connect.name\":\"io.debezium.data.geometry.Circle\"}],\"default\":null},{\"name\":\""
	"p\",\"type\":\"io.debezium.data.geometry.Point\"},{\"name\":\"v\",\"type\":[\"null\",{\"type\":\"array\",\"i"
	"tems\":\"double\",\"connect.version\":1,\"connect.name\":\"io.debezium.data.DoubleVector\"}],\"default\":nul"
	"l},{\"name\":\"a\",\"type\":[\"null\",{\"type\":\"array\",\"items\":[\"null\",\"int\"]}],\"default\":null},{"
	"\"name\":\"g\",\"type\":[\"null\",{\"type\":\"record\",\"name\":\"Geometry\",\"namespace\":\"io.debezium.dat"
	"a.geometry\",\"fields\":[{\"name\":\"wkb\",\"type\":\"bytes\"},{\"name\":\"srid\",\"type\":[\"null\",\"int\""
	"],\"default\":null},{\"name\":\"extensions\",\"type\":[\"null\",{\"type\":\"map\",\"values\":\"string\"}],\""
	"default\":null}],\"connect.doc\":\"Geometry\",\"connect.version\":2,\"connect.name\":\"io.debezium.data.geom"
	"etry.Geometry\"}],\"default\":null}],\"connect.name\":\"shop.public.orders.Value\"}],\"default\":null},{\"na"
	"me\":\"after\",\"type\":[\"null\",\"Value\"],\"default\":null},{\"name\":\"source\",\"type\":{\"type\":\"rec"
	"ord\",\"name\":\"Source\",\"namespace\":\"io.debezium.connector.postgresql\",\"fields\":[{\"name\":\"version"
	"\",\"type\":\"string\"},{\"name\":\"connector\",\"type\":\"string\"},{\"name\":\"name\",\"type\":\"string\"}"
	",{\"name\":\"ts_ms\",\"type\":\"long\"},{\"name\":\"snapshot\",\"type\":[{\"type\":\"string\",\"connect.vers"
	"ion\":1,\"connect.parameters\":{\"allowed\":\"true,first,first_in_data_collection,last_in_data_collection,la"
	"st,false,incremental\"},\"connect.default\":\"false\",\"connect.name\":\"io.debezium.data.Enum\"},\"null\"],"
	"\"default\":\"false\"},{\"name\":\"db\",\"type\":\"string\"},{\"name\":\"sequence\",\"type\":[\"null\",\"str"
	"ing\"],\"default\":null},{\"name\":\"ts_us\",\"type\":[\"null\",\"long\"],\"default\":null},{\"name\":\"ts_n"
	"s\",\"type\":[\"null\",\"long\"],\"default\":null},{\"name\":\"schema\",\"type\":\"string\"},{\"name\":\"tab"
	"le\",\"type\":\"string\"},{\"name\":\"txId\",\"type\":[\"null\",\"long\"],\"default\":null},{\"name\":\"lsn"
	"\",\"type\":[\"null\",\"long\"],\"default\":null},{\"name\":\"xmin\",\"type\":[\"null\",\"long\"],\"default"
	"\":null},{\"name\":\"origin\",\"type\":[\"null\",\"string\"],\"default\":null},{\"name\":\"origin_lsn\",\"ty"
	"pe\":[\"null\",\"long\"],\"default\":null}],\"connect.version\":1,\"connect.name\":\"io.debezium.connector.p"
	"ostgresql.Source\"}},{\"name\":\"transaction\",\"type\":[\"null\",{\"type\":\"record\",\"name\":\"block\",\""
	"namespace\":\"event\",\"fields\":[{\"name\":\"id\",\"type\":\"string\"},{\"name\":\"total_order\",\"type\":"
	"\"long\"},{\"name\":\"data_collection_order\",\"type\":\"long\"}],\"connect.version\":1,\"connect.name\":\"e"
	"vent.block\"}],\"default\":null},{\"name\":\"op\",\"type\":\"string\"},{\"name\":\"ts_ms\",\"type\":[\"null"
	"\",\"long\"],\"default\":null},{\"name\":\"ts_us\",\"type\":[\"null\",\"long\"],\"default\":null},{\"name\":"
	"\"ts_ns\",\"type\":[\"null\",\"long\"],\"default\":null}],\"connect.version\":2,\"connect.name\":\"shop.publ"
	"ic.orders.Envelope\"}";
	static const char bytes[] =
	"0002020407c60202020f02c0e7dda0c9c1b1060236323032362d31322d32305430313a30323a30332e3530303030305a020e02026102"
	"000000000000f03f0000000000000040022a0101000000000000000000f03f0000000000000040000000000000000840000000000000"
	"f03f0000000000000040022a0101000000000000000000f03f0000000000000040000204000000000000f03f00000000000004400002"
	"0602020002060002ba0101030000000100000005000000000000000000f03f0000000000000040000000000000f03f00000000000000"
	"000000000000000000000000000000000000000000000000000000000000000040000000000000f03f00000000000000400002020874"
	"79706506626f780006312e3114706f737467726573716c0873686f70b817000a66616c7365046462021a5b22313030222c2232303022"
	"5d02c08db7010280bcc1960b0c7075626c69630c6f726465727302b60b02900300000000026302882702c096b1020280e497d012";
	char		hex[sizeof(bytes)] = "";

	start();
	options.scalars = TK_SCALARS_DEBEZIUM;
	orders.columns = all;
	orders.ncolumns = sizeof(all) / sizeof(all[0]);
	describe(&tk_encoder_plain);
	CHECK_STR(schemas->key.text,
			  "{\"type\":\"record\",\"name\":\"Key\",\"namespace\":\"shop.public.orders\",\"fields\":[{\"name\":\"id\",\"type\":\"int\"}],"
			  "\"connect.name\":\"shop.public.orders.Key\"}");
	CHECK_STR(schemas->key.name, "shop.public.orders.Key");
	CHECK_STR(schemas->value.name, "shop.public.orders.Value");
	describe(&tk_encoder_debezium);
	CHECK_STR(schemas->value.text, schema);
	CHECK_INT(encode(TK_INSERT, 0, NULL, row), 1);
	for (size_t i = 5; i < records[0].value.len && 2 * i < sizeof(hex) + 8; i++)
		sprintf(hex + 2 * (i - 5), "%02x", (unsigned char) out.data[records[0].value.at + i]);
	CHECK_STR(hex, bytes);
}

/* Checks the schema and the value of a nullable column "c". */
static void
check_value(TkType type, TkScalars scalars, const char *text, const char *schema, const char *expected, int line)
{
	TkColumn	column[] = {{.name = "c",.type = type}};
	TkValue		row[] = {{TK_VALUE_TEXT, (uint32_t) strlen(text), text}};
	char		wanted[600];
	char		value[300];

	start();
	options.scalars = scalars;
	orders.columns = column;
	orders.ncolumns = 1;
	orders.nkeys = 0;
	describe(&tk_encoder_plain);
	snprintf(wanted, sizeof(wanted), "{\"type\":\"record\",\"name\":\"Value\",\"namespace\":\"shop.public.orders\",\"fields\":"
			 "[{\"name\":\"c\",\"type\":[\"null\",%s],\"default\":null}],\"connect.name\":\"shop.public.orders.Value\"}", schema);
	unit_check_str(schemas->value.text, wanted, __FILE__, line, "schema");
	CHECK_INT(encode(TK_INSERT, 0, NULL, row), 1);
	snprintf(value, sizeof(value), "{c=%s}", expected);
	unit_check_str(read_span(&schemas->value, records[0].value), value, __FILE__, line, text);
}

#define READABLE(k, mod, text, schema, expected) \
	check_value((TkType) {.kind = (k), .typmod = (mod)}, TK_SCALARS_READABLE, (text), (schema), (expected), __LINE__)
#define DEBEZIUM(k, mod, text, schema, expected) \
	check_value((TkType) {.kind = (k), .typmod = (mod)}, TK_SCALARS_DEBEZIUM, (text), (schema), (expected), __LINE__)
#define ARRAY(k, text, items, expected) \
	check_value((TkType) {.kind = TK_KIND_ARRAY, .typmod = -1, .delimiter = ',', \
						  .element = &(TkType) {.kind = (k), .typmod = -1}}, TK_SCALARS_READABLE, (text), \
				"{\"type\":\"array\",\"items\":[\"null\"," items "]}", (expected), __LINE__)

#define DATE "{\"type\":\"int\",\"logicalType\":\"date\"}"
#define TIMESTAMP "{\"type\":\"long\",\"logicalType\":\"local-timestamp-micros\"}"
#define TIMESTAMPTZ "{\"type\":\"long\",\"logicalType\":\"timestamp-micros\"}"
#define DECIMAL \
	"{\"type\":\"bytes\",\"scale\":2,\"precision\":6,\"connect.version\":1," \
	"\"connect.parameters\":{\"scale\":\"2\",\"connect.decimal.precision\":\"6\"}," \
	"\"connect.name\":\"org.apache.kafka.connect.data.Decimal\",\"logicalType\":\"decimal\"}"

static void
readable_scalars_have_logical_types(void)
{
	TkAttribute parts[] = {{.name = "my x",.number = 1,.type = {.kind = TK_KIND_SMALLINT}}, {.name = "y",.number = 2,.type = {.kind = TK_KIND_DATE}}};
	TkType		composite = {.kind = TK_KIND_COMPOSITE,.nattributes = 2,.attributes = parts};

	READABLE(TK_KIND_DATE, -1, "2016-11-04", DATE, "17109");
	READABLE(TK_KIND_DATE, -1, "0001-12-31 BC", DATE, "-719163");
	READABLE(TK_KIND_DATE, -1, "5874897-12-31", DATE, "2145042905");
	READABLE(TK_KIND_DATE, -1, "infinity", DATE, "2147483647");
	READABLE(TK_KIND_DATE, -1, "-infinity", DATE, "-2147483648");
	READABLE(TK_KIND_TIME, 0, "24:00:00", "{\"type\":\"long\",\"logicalType\":\"time-micros\"}", "86400000000");
	READABLE(TK_KIND_TIMESTAMP, 0, "1970-01-01 00:00:01", TIMESTAMP, "1000000");
	READABLE(TK_KIND_TIMESTAMP, -1, "4713-01-01 00:00:00 BC", TIMESTAMP, "-210863520000000000");
	READABLE(TK_KIND_TIMESTAMP, -1, "294247-01-10 04:00:54.775807", TIMESTAMP, "9223372036854775807");
	READABLE(TK_KIND_TIMESTAMP, -1, "294276-12-31 23:59:59.999999", TIMESTAMP, "9223372036854775807");
	READABLE(TK_KIND_TIMESTAMP, -1, "infinity", TIMESTAMP, "9223372036854775807");
	READABLE(TK_KIND_TIMESTAMPTZ, -1, "1970-01-01 00:00:01.5+00", TIMESTAMPTZ, "1500000");
	READABLE(TK_KIND_TIMESTAMPTZ, -1, "0001-01-01 00:00:00+00 BC", TIMESTAMPTZ, "-62167219200000000");
	READABLE(TK_KIND_TIMESTAMPTZ, -1, "-infinity", TIMESTAMPTZ, "-9223372036854775808");
	READABLE(TK_KIND_UUID, -1, "b68a35a7-17ad-35b3-af2a-ae46edb4545a", "{\"type\":\"string\",\"logicalType\":\"uuid\"}",
			 "'b68a35a7-17ad-35b3-af2a-ae46edb4545a'");
	READABLE(TK_KIND_NUMERIC, NUMERIC(6, 2), "-1.50", DECIMAL, "0xff6a");
	READABLE(TK_KIND_NUMERIC, NUMERIC(6, 2), "NaN", DECIMAL, "null");

	/* A numeric without a scale, or with one that no decimal has, is a string. */
	READABLE(TK_KIND_NUMERIC, -1, "-Infinity", "\"string\"", "'-Infinity'");
	READABLE(TK_KIND_NUMERIC, NUMERIC(2, 3), "0.012", "\"string\"", "'0.012'");
	READABLE(TK_KIND_NUMERIC, NUMERIC(2, -2 & 0x7ff), "1200", "\"string\"", "'1200'");
	READABLE(TK_KIND_TIMETZ, -1, "13:51:30+02:30", "\"string\"", "'13:51:30+02:30'");
	READABLE(TK_KIND_INTERVAL, -1, "P1Y", "\"string\"", "'P1Y'");
	READABLE(TK_KIND_BYTEA, -1, "\\x00ff", "\"bytes\"", "0x00ff");
	READABLE(TK_KIND_FLOAT, -1, "-Infinity", "\"double\"", "-inf");
	READABLE(TK_KIND_REAL, -1, "1.5e-05", "\"float\"", "1.49999996e-05");
	READABLE(TK_KIND_HSTORE, -1, "\"a\"=>\"1\", \"b\"=>NULL", "{\"type\":\"map\",\"values\":[\"null\",\"string\"]}",
			 "[a:'1' b:null]");
	READABLE(TK_KIND_POINT, -1, "(1,2)", "\"string\"", "'(1,2)'");

	ARRAY(TK_KIND_TIMESTAMPTZ, "{\"1970-01-01 00:00:01+00\",NULL}", TIMESTAMPTZ, "[1000000 null]");
	ARRAY(TK_KIND_TEXT, "{\"a \\\"\",\"\"}", "\"string\"", "['a \"' '']");
	ARRAY(TK_KIND_INTEGER, "{}", "\"int\"", "[]");

	/* The schema has one dimension. */
	ARRAY(TK_KIND_INTEGER, "{{1,2},{3,4}}", "\"int\"", "[null null]");
	check_value(composite, TK_SCALARS_READABLE, "(7,1970-01-02)",
				"{\"type\":\"record\",\"name\":\"Value\",\"namespace\":\"shop.public.orders.c\",\"fields\":["
				"{\"name\":\"my_x\",\"type\":[\"null\",{\"type\":\"int\",\"connect.type\":\"int16\"}],\"default\":null},"
				"{\"name\":\"y\",\"type\":[\"null\"," DATE "],\"default\":null}],\"connect.name\":\"shop.public.orders.c.Value\"}",
				"{my_x=7 y=1}", __LINE__);
}

static void
debezium_scalars_have_the_same_values_as_in_json(void)
{
	DEBEZIUM(TK_KIND_INTERVAL, -1, "infinity", "{\"type\":\"long\",\"connect.version\":1,"
			 "\"connect.name\":\"io.debezium.time.MicroDuration\"}", "null");
	DEBEZIUM(TK_KIND_NUMERIC, NUMERIC(6, 2), "NaN", DECIMAL, "null");
	DEBEZIUM(TK_KIND_MONEY, -1, "-$1,000.00", "{\"type\":\"bytes\",\"scale\":2,\"precision\":64,\"connect.version\":1,"
			 "\"connect.parameters\":{\"scale\":\"2\"},\"connect.name\":\"org.apache.kafka.connect.data.Decimal\","
			 "\"logicalType\":\"decimal\"}", "0xfe7960");
	DEBEZIUM(TK_KIND_TIMESTAMPTZ, -1, "infinity", "{\"type\":\"string\",\"connect.version\":1,"
			 "\"connect.name\":\"io.debezium.time.ZonedTimestamp\"}", "'infinity'");
	DEBEZIUM(TK_KIND_HSTORE, -1, "\"a\"=>\"1\"", "{\"type\":\"string\",\"connect.version\":1,"
			 "\"connect.name\":\"io.debezium.data.Json\"}", "'{\"a\":\"1\"}'");
	DEBEZIUM(TK_KIND_BIT, 1, "1", "\"boolean\"", "true");
}

/* Returns what "after" has for a NOT NULL column whose value the UPDATE left in TOAST. */
static const char *
read_unavailable(TkType type, TkScalars scalars)
{
	static char after[300];
	TkColumn	column[] = {{.name = "c",.type = type,.not_null = true}};
	static const TkValue row[] = {SAME};
	const char *end;

	start();
	options.scalars = scalars;
	orders.columns = column;
	orders.ncolumns = 1;
	orders.nkeys = 0;
	describe(&tk_encoder_debezium);
	CHECK_INT(encode(TK_UPDATE, 0, NULL, row), 1);
	if (out.failed)
		return orders.unfit;
	snprintf(after, sizeof(after), "%s", read_span(&schemas->value, records[0].value));
	end = strstr(after, "} source=");
	after[end != NULL ? end - after : 0] = '\0';
	return strstr(after, "c=") != NULL ? strstr(after, "c=") + 2 : after;
}

#define PLACEHOLDER "__debezium_unavailable_value"
#define CODES \
	"[95 95 100 101 98 101 122 105 117 109 95 117 110 97 118 97 105 108 97 98 108 101 95 118 97 108 117 101]"
#define UNAVAILABLE(k, expected) \
	CHECK_STR(read_unavailable((TkType) {.kind = (k), .typmod = -1}, TK_SCALARS_DEBEZIUM), (expected))
#define UNAVAILABLE_ARRAY(k, scalars, expected) \
	CHECK_STR(read_unavailable((TkType) {.kind = TK_KIND_ARRAY, .element = &(TkType) {.kind = (k), .typmod = -1}}, \
							   (scalars)), (expected))

#define UNAVAILABLE_ELEMENT(k, scalars) \
	CHECK(strcmp(read_unavailable((TkType) {.kind = TK_KIND_ARRAY, .element = &(TkType) {.kind = (k), .typmod = -1}}, \
								  (scalars)), "c") != 0)

/* A placeholder that the type has no form for is null, and a header names the column. */
static void
toasted_values_have_placeholders_or_a_header(void)
{
	static const TkValue toasted[] = {T("1"), T("19.90"), SAME, NIL};
	static const TkType hstore = {.kind = TK_KIND_HSTORE};
	static const TkType bits = {.kind = TK_KIND_BIT,.typmod = 30000};

	UNAVAILABLE(TK_KIND_TEXT, "'" PLACEHOLDER "'");
	UNAVAILABLE(TK_KIND_BYTEA, "0x5f5f646562657a69756d5f756e617661696c61626c655f76616c7565");
	HEADER(0, "pg.unavailable", NULL);
	UNAVAILABLE_ARRAY(TK_KIND_TEXT, TK_SCALARS_DEBEZIUM, "['" PLACEHOLDER "']");
	UNAVAILABLE_ARRAY(TK_KIND_INTEGER, TK_SCALARS_DEBEZIUM, CODES);
	UNAVAILABLE_ARRAY(TK_KIND_DATE, TK_SCALARS_READABLE, CODES);
	UNAVAILABLE_ARRAY(TK_KIND_FLOAT, TK_SCALARS_DEBEZIUM, "null");
	HEADER(0, "pg.unavailable", "[\"c\"]");
	UNAVAILABLE(TK_KIND_VECTOR, "null");
	UNAVAILABLE(TK_KIND_POLYGON, "null");
	UNAVAILABLE(TK_KIND_GEOGRAPHY, "null");
	UNAVAILABLE(TK_KIND_VARBIT, "null");
	CHECK_STR(read_unavailable(bits, TK_SCALARS_DEBEZIUM), "null");
	CHECK_STR(read_unavailable(hstore, TK_SCALARS_READABLE), "null");

	/* The schema requires a numeric, so it is filled. */
	UNAVAILABLE(TK_KIND_NUMERIC, "{scale=0 value=0x5f5f646562657a69756d5f756e617661696c61626c655f76616c7565}");
	HEADER(0, "pg.unavailable", "[\"c\"]");

	/* A record can be made whatever the type of its elements is. */
	for (TkKind kind = TK_KIND_TEXT; kind < TK_KIND_ARRAY; kind++)
	{
		UNAVAILABLE_ELEMENT(kind, TK_SCALARS_READABLE);
		UNAVAILABLE_ELEMENT(kind, TK_SCALARS_DEBEZIUM);
	}

	start();
	describe(&tk_encoder_plain);
	CHECK_INT(encode(TK_UPDATE, 0, NULL, toasted), 1);
	CONTENT(0, "{id=1 total=0x07c6 note=null at=null}");
	HEADER(0, "pg.unavailable", "[\"note\"]");
}

static void
unlogged_columns_are_zero_as_debezium_has_them(void)
{
	static TkType text = {.kind = TK_KIND_TEXT};
	static TkColumn required[] = {
		{.name = "id",.type = {.kind = TK_KIND_INTEGER},.identity = true,.not_null = true},
		{.name = "a",.type = {.kind = TK_KIND_BIGINT},.not_null = true},
		{.name = "b",.type = {.kind = TK_KIND_BOOL},.not_null = true},
		{.name = "c",.type = {.kind = TK_KIND_TEXT},.not_null = true},
		{.name = "d",.type = {.kind = TK_KIND_NUMERIC,.typmod = NUMERIC(6, 2)},.not_null = true},
		{.name = "e",.type = {.kind = TK_KIND_NUMERIC,.typmod = -1},.not_null = true},
		{.name = "f",.type = {.kind = TK_KIND_TIMESTAMPTZ,.typmod = 0},.not_null = true},
		{.name = "g",.type = {.kind = TK_KIND_FLOAT},.not_null = true},
		{.name = "h",.type = {.kind = TK_KIND_ARRAY,.delimiter = ',',.element = &text},.not_null = true},
		{.name = "i",.type = {.kind = TK_KIND_DATE}}
	};
	static const TkValue old[] = {T("1"), NIL, NIL, NIL, NIL, NIL, NIL, NIL, NIL, NIL};

	start();
	options.scalars = TK_SCALARS_DEBEZIUM;
	orders.columns = required;
	orders.ncolumns = sizeof(required) / sizeof(required[0]);
	describe(&tk_encoder_debezium);
	CHECK_INT(encode(TK_DELETE, 'K', old, NULL), 2);
	CONTENT(0, EVENT("{id=1 a=0 b=false c='' d=0x00 e={scale=0 value=0x00} f='1970-01-01T00:00:00Z' g=0 h=[] i=null}", "null", "d"));
}

/* No record can be made of a row whose NOT NULL column has a value without a form. */
static void
a_required_column_can_not_be_nan(void)
{
	static const TkValue nan[] = {T("1"), T("NaN"), NIL, NIL};

	for (int i = 0; i < 2; i++)
	{
		start();
		options.scalars = i == 0 ? TK_SCALARS_READABLE : TK_SCALARS_DEBEZIUM;
		orders.replica_identity = 'f';
		describe(&tk_encoder_debezium);
		CHECK_INT(encode(TK_INSERT, 0, NULL, nan), 1);
		CHECK(out.failed);
		CHECK_STR(orders.unfit, "total");
	}
}

/* Somebody may change the replica identity, so that an old tuple has only a part of the key. */
static void
a_key_is_complete_or_none(void)
{
	static TkColumn two[] = {
		{.name = "a",.type = {.kind = TK_KIND_INTEGER},.identity = true,.not_null = true},
		{.name = "b",.type = {.kind = TK_KIND_INTEGER},.not_null = true}
	};
	static const int both[] = {0, 1};
	static const TkValue old[] = {T("1"), NIL};
	static const TkValue nan[] = {T("1"), T("NaN")};

	start();
	orders.columns = two;
	orders.ncolumns = 2;
	orders.keys = both;
	orders.nkeys = 2;
	describe(&tk_encoder_debezium);
	CHECK_INT(encode(TK_DELETE, 'K', old, NULL), 1);
	CHECK(!out.failed);
	KEY(0, NULL);

	two[1].not_null = false;
	describe(&tk_encoder_debezium);
	CHECK_INT(encode(TK_DELETE, 'K', old, NULL), 1);
	CHECK(!out.failed);
	KEY(0, NULL);

	/* A null instead of NaN would be another row's, too. */
	two[0].identity = two[1].identity = true;
	two[1].type = (TkType)
	{
		.kind = TK_KIND_NUMERIC,.typmod = (5 << 16 | 2) + 4
	};
	describe(&tk_encoder_debezium);
	CHECK_INT(encode(TK_DELETE, 'O', old, NULL), 2);
	CHECK(!out.failed);
	encode(TK_DELETE, 'K', nan, NULL);
	CHECK(out.failed);
}

static void
all_names_are_valid_and_different(void)
{
	static TkColumn odd[] = {
		{.name = "my col",.type = {.kind = TK_KIND_INTEGER}},
		{.name = "my-col",.type = {.kind = TK_KIND_INTEGER},.identity = true,.not_null = true},
		{.name = "my_col",.type = {.kind = TK_KIND_INTEGER}},
		{.name = "my_col_2",.type = {.kind = TK_KIND_INTEGER}},
		{.name = "2nd",.type = {.kind = TK_KIND_INTEGER}},
		{.name = "\xC3\xA9\xF0\x9F\x98\x80",.type = {.kind = TK_KIND_INTEGER}},
		{.name = "q\"",.type = {.kind = TK_KIND_INTEGER}}
	};
	static const int second[] = {1};
	static const TkValue row[] = {T("1"), T("2"), T("3"), T("4"), T("5"), T("6"), T("7")};

	start();
	orders.columns = odd;
	orders.ncolumns = sizeof(odd) / sizeof(odd[0]);
	orders.keys = second;
	orders.topic = "my-shop.2nd.a..b.";
	describe(&tk_encoder_plain);
	CHECK_INT(encode(TK_INSERT, 0, NULL, row), 1);
	CHECK_STR(schemas->value.name, "my_shop._2nd.a._b._.Value");
	KEY(0, "{my_col_2=2}");
	CONTENT(0, "{my_col=1 my_col_2=2 my_col_3=3 my_col_2_2=4 _2nd=5 ___=6 q_=7}");
}

/*
 * Random rows
 */

/* Returns a valid text for a value of this kind, until the next call. */
static TkValue
random_value(const TkType *type)
{
	static const char *const pieces[] = {"a", "\"", "\\", "{", ",", "\n", "\x01", "\xc3\xa9", "\xf0\x9f\x98\x80", "\xff", "word"};
	static char text[400];
	TkValue		value = {TK_VALUE_TEXT, 0, text};
	int			n = 0;
	int64_t		number = (int64_t) random_u64() >> random_u32() % 64;

	text[0] = '\0';
	switch (type->kind)
	{
		case TK_KIND_BOOL:
			strcpy(text, random_u32() % 2 ? "t" : "f");
			break;
		case TK_KIND_SMALLINT:
			sprintf(text, "%d", (int16_t) number);
			break;
		case TK_KIND_INTEGER:
			sprintf(text, "%d", (int32_t) number);
			break;
		case TK_KIND_BIGINT:
			sprintf(text, "%lld", (long long) number);
			break;
		case TK_KIND_REAL:
			sprintf(text, "%.9g", (double) (float) number / 1024);
			break;
		case TK_KIND_FLOAT:
			sprintf(text, "%.17g", (double) number / 1024);
			break;
		case TK_KIND_NUMERIC:
			if (random_u32() % 20 == 0)
				strcpy(text, "NaN");
			else
				sprintf(text, "%s%llu%llu.%02u", number < 0 ? "-" : "", (unsigned long long) random_u64() >> random_u32() % 64,
						(unsigned long long) random_u64() % 1000, random_u32() % 100);
			break;
		case TK_KIND_MONEY:
			sprintf(text, "%s$%u,%03u.%02u", number < 0 ? "-" : "", random_u32() % 1000, random_u32() % 1000, random_u32() % 100);
			break;
		case TK_KIND_BYTEA:
			n = sprintf(text, "\\x");
			for (int i = (int) (random_u32() % 80); i > 0; i--)
				n += sprintf(text + n, "%02x", random_u32() % 256);
			break;
		case TK_KIND_DATE:
		case TK_KIND_TIME:
		case TK_KIND_TIMESTAMP:
		case TK_KIND_TIMESTAMPTZ:
			if (type->kind != TK_KIND_TIME && random_u32() % 20 == 0)
			{
				strcpy(text, random_u32() % 2 ? "infinity" : "-infinity");
				break;
			}
			if (type->kind != TK_KIND_TIME)
				n = sprintf(text, "%04u-%02u-%02u", 1 + random_u32() % 300000, 1 + random_u32() % 12, 1 + random_u32() % 28);
			if (type->kind != TK_KIND_DATE)
				n += sprintf(text + n, "%s%02u:%02u:%02u", n > 0 ? " " : "", random_u32() % 24, random_u32() % 60, random_u32() % 60);
			if (type->kind != TK_KIND_DATE && random_u32() % 2)
				n += sprintf(text + n, ".%06u", random_u32() % 1000000);
			if (type->kind == TK_KIND_TIMESTAMPTZ)
				n += sprintf(text + n, "+00");
			if (type->kind != TK_KIND_TIME && random_u32() % 8 == 0)
				strcpy(text + n, " BC");
			break;
		case TK_KIND_INTERVAL:
			sprintf(text, "P%dM%dDT%d.%06uS", (int) (number % 1000), (int) (number % 100), (int) (random_u32() % 100), random_u32() % 1000000);
			break;
		default:
			for (int i = (int) (random_u32() % 40); i > 0; i--)
				n += sprintf(text + n, "%s", pieces[random_u32() % (sizeof(pieces) / sizeof(pieces[0]))]);
	}
	value.len = (uint32_t) strlen(text);
	return value;
}

static const TkType random_types[] = {
	{.kind = TK_KIND_BOOL}, {.kind = TK_KIND_SMALLINT}, {.kind = TK_KIND_INTEGER}, {.kind = TK_KIND_BIGINT},
	{.kind = TK_KIND_REAL}, {.kind = TK_KIND_FLOAT}, {.kind = TK_KIND_TEXT}, {.kind = TK_KIND_JSON}, {.kind = TK_KIND_ENUM},
	{.kind = TK_KIND_NUMERIC,.typmod = -1}, {.kind = TK_KIND_NUMERIC,.typmod = NUMERIC(38, 2)},
	{.kind = TK_KIND_NUMERIC,.typmod = NUMERIC(38, 4)}, {.kind = TK_KIND_MONEY,.typmod = -1}, {.kind = TK_KIND_BYTEA},
	{.kind = TK_KIND_DATE,.typmod = -1}, {.kind = TK_KIND_TIME,.typmod = -1}, {.kind = TK_KIND_TIME,.typmod = 0},
	{.kind = TK_KIND_TIMESTAMP,.typmod = -1}, {.kind = TK_KIND_TIMESTAMP,.typmod = 3}, {.kind = TK_KIND_TIMESTAMPTZ,.typmod = -1},
	{.kind = TK_KIND_TIMESTAMPTZ,.typmod = 2}, {.kind = TK_KIND_INTERVAL,.typmod = -1}, {.kind = TK_KIND_OTHER}
};

#define RANDOM_TYPES ((int) (sizeof(random_types) / sizeof(random_types[0])))

static void
doubles_are_read_exactly(void)
{
	static const char *const samples[] = {"-0", "0", "1e-320", "NaN", "-Infinity", "123456789012345678", "0.1", "9007199254740993"};
	TkBuffer	b = {0};
	int			different = 0;

	for (int round = 0; round < unit_rounds(200000); round++)
	{
		char		text[40];
		double		expected;

		if (round < (int) (sizeof(samples) / sizeof(samples[0])))
			strcpy(text, samples[round]);
		else
			sprintf(text, "%.*g", 1 + (int) (random_u32() % 17), (double) (int64_t) random_u64() / (double) (random_u64() >> random_u32() % 60));
		expected = strtod(text, NULL);
		b.len = 0;
		different += !tk_append_real(&b, text, strlen(text), false) || memcmp(b.data, &expected, sizeof(expected)) != 0;
	}
	CHECK_INT(different, 0);
	CHECK(!tk_append_real(&b, "-", 1, false));
	CHECK(!tk_append_real(&b, "1.5x", 4, false));
	tk_buffer_free(&b);
}

/* Two ways lead to the bytes of a value: directly, and by its JSON.  They must be the same. */
static void
both_ways_to_a_value_end_in_the_same_bytes(void)
{
	static TkColumn column[RANDOM_TYPES];
	TkBuffer	direct = {0};
	TkBuffer	by_json = {0};
	TkBuffer	json = {0};
	int			different = 0;

	start();
	orders.columns = column;
	orders.nkeys = 0;
	orders.ncolumns = RANDOM_TYPES;
	for (int i = 0; i < RANDOM_TYPES; i++)
	{
		column[i].name = "c";
		column[i].type = random_types[i];
	}
	for (int round = 0; round < unit_rounds(200000); round++)
	{
		int			i = (int) (random_u32() % RANDOM_TYPES);
		TkValue		value = random_value(&column[i].type);
		const TkRowPlan *row;
		bool		written;

		if (round % unit_rounds(50000) == 0)
		{
			options.scalars = round % unit_rounds(100000) == 0 ? TK_SCALARS_READABLE : TK_SCALARS_DEBEZIUM;
			describe(&tk_encoder_plain);
		}
		row = plan;
		if (!row->columns[i].sent)
			continue;
		direct.len = by_json.len = json.len = 0;
		tk_avro_long(&by_json, 1);	/* the schema is optional */
		written = row->writer->value(&direct, &row->columns[i], &column[i].type, &value, row->style);
		tk_json_value(&json, &column[i].type, &value, row->style);
		if (written != tk_avro_from_json(&by_json, row->columns[i].schema, json.data, json.len) ||
			(written && (direct.len != by_json.len || memcmp(direct.data, by_json.data, direct.len) != 0)))
		{
			if (different++ < 5)
				printf("kind %d: %s, in JSON %.*s\n", (int) column[i].type.kind, value.data, (int) json.len, json.data);
		}
	}
	CHECK_INT(different, 0);
	tk_buffer_free(&direct);
	tk_buffer_free(&by_json);
	tk_buffer_free(&json);
}

/* Whatever bytes a value has, the record can be read, or none is made. */
static void
damaged_values_make_readable_records(void)
{
	static TkType text = {.kind = TK_KIND_TEXT};
	static TkType date = {.kind = TK_KIND_DATE};
	static TkAttribute parts[] = {{.name = "x",.number = 1,.type = {.kind = TK_KIND_TEXT}}, {.name = "y",.number = 2,.type = {.kind = TK_KIND_POINT}}};
	static const char *const samples[] = {
		"", "1", "-", "t", "{a,NULL,\"b\"}", "{{1},{2}}", "(a,\"(1,2)\")", "\"a\"=>\"b\"", "(1,2)", "<(1,2),3>", "[1,2]",
		"\\x00", "\\x0", "2020-01-01 00:00:00+00", "NaN", "1e400", "infinity", "P1Y", "0101",
		"0101000020E6100000000000000000F03F0000000000000040"
	};
	int			unreadable = 0;

	for (int round = 0; round < unit_rounds(100000); round++)
	{
		TkColumn	column[] = {{.name = "c",.type = {.kind = (TkKind) (random_u32() % (TK_KIND_COMPOSITE + 1)),.typmod = -1}}};
		const char *sample = samples[random_u32() % (sizeof(samples) / sizeof(samples[0]))];
		size_t		len = strlen(sample);
		char	   *exact = malloc(len + 1);
		TkValue		row[] = {{TK_VALUE_TEXT, (uint32_t) len, exact}};
		const char *read;

		memcpy(exact, sample, len);
		exact[len] = '\0';
		if (len > 0 && random_u32() % 2)
			exact[random_u32() % len] = (char) (random_u32() % 255 + 1);
		column[0].type.element = random_u32() % 2 ? &text : &date;
		column[0].type.delimiter = ',';
		column[0].type.attributes = parts;
		column[0].type.nattributes = 2;
		column[0].not_null = random_u32() % 2;
		start();
		options.scalars = random_u32() % 2 ? TK_SCALARS_READABLE : TK_SCALARS_DEBEZIUM;
		orders.columns = column;
		orders.ncolumns = 1;
		orders.nkeys = 0;
		describe(&tk_encoder_plain);
		encode(TK_INSERT, 0, NULL, row);
		read = out.failed ? "{" : read_span(&schemas->value, records[0].value);
		if (*read != '{' && unreadable++ < 5)
			printf("kind %d, %s: %s\n", (int) column[0].type.kind, exact, read);
		free(exact);
	}
	CHECK_INT(unreadable, 0);
}

int
main(void)
{
	(void) unit_seed();
	numbers_and_strings_are_as_avro_says();
	each_change_has_its_records();
	an_event_names_its_origin();
	the_transaction_metadata_has_schemas();
	kafka_connect_makes_the_same();
	readable_scalars_have_logical_types();
	debezium_scalars_have_the_same_values_as_in_json();
	toasted_values_have_placeholders_or_a_header();
	unlogged_columns_are_zero_as_debezium_has_them();
	a_required_column_can_not_be_nan();
	a_key_is_complete_or_none();
	all_names_are_valid_and_different();
	doubles_are_read_exactly();
	both_ways_to_a_value_end_in_the_same_bytes();
	damaged_values_make_readable_records();
	encoder->free_plan(plan);
	return unit_done();
}
