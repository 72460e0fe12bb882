/*
 * test_protobuf.c
 *	  Tests schemas and records in Protocol Buffers.  formats/protobuf.pl reads
 *	  records with programs that others have written.
 */
#include "records/envelope/encode.h"
#include "unit.h"

#include <stdlib.h>

#define FUZZ_ROUNDS unit_rounds(100000)

#define COLUMN(n, text, k) .name = (text),.number = (n),.type = {.kind = TK_KIND_##k,.typmod = -1}
#define ARRAY(n, text, k) \
	.name = (text),.number = (n), \
	.type = {.kind = TK_KIND_ARRAY,.typmod = -1,.delimiter = ',',.element = &(TkType) {.kind = TK_KIND_##k,.typmod = -1}}

static TkAttribute address[] = {
	{.name = "street",.number = 1,.type = {.kind = TK_KIND_TEXT}},
	{.name = "floors",.number = 3,.type = {.kind = TK_KIND_ARRAY,.delimiter = ',',.element = &(TkType) {.kind = TK_KIND_INTEGER}}}
};

/* The columns 2 and 8 were dropped. */
static TkColumn columns[] = {
	{COLUMN(1, "id", INTEGER),.identity = true,.not_null = true},
	{COLUMN(3, "a-b", TEXT)},
	{COLUMN(4, "a_b", NUMERIC)},
	{COLUMN(5, "aB", BOOL)},
	{ARRAY(6, "tags", TEXT)},
	{ARRAY(7, "numbers", INTEGER)},
	{COLUMN(9, "attributes", HSTORE)},
	{.name = "address",.number = 10,.type = {.kind = TK_KIND_COMPOSITE,.nattributes = 2,.attributes = address}},
	{COLUMN(11, "ratio", FLOAT)},
	{COLUMN(12, "part", REAL)},
	{COLUMN(13, "file", BYTEA)},
	{COLUMN(14, "at", TIMESTAMPTZ)},
	{COLUMN(15, "message", BIGINT)},
	{.name = "total",.number = 16,.type = {.kind = TK_KIND_NUMERIC,.typmod = (10 << 16 | 2) + 4}}
};

#define NCOLUMNS ((int) (sizeof(columns) / sizeof(columns[0])))

static const int first_column[] = {0};
static TkRelation table = {
	.schema = "public",
	.table = "order-items",
	.replica_identity = 'd',
	.ncolumns = NCOLUMNS,
	.columns = columns,
	.nkeys = 1,
	.keys = first_column,
	.topic = "shop.public.order-items"
};
static TkEncodeOptions options = {
	.pipeline = "shop",
	.database = "db",
	.version = "1.1",
	.format = TK_FORMAT_PROTOBUF
};
static TkBuffer out;

/* Checks the schemas of keys and values. */
static void
check_schemas(const TkEncoder *encoder, const char *key, const char *value, int line)
{
	void	   *plan = encoder->plan(&options, &table);
	TkRecordSchemas *schemas = encoder->schemas(plan);

	unit_check_str(schemas->key.text, key, __FILE__, line, "key");
	unit_check_str(schemas->value.text, value, __FILE__, line, "value");
	encoder->free_plan(plan);
}

#define FILE_HEAD \
	"syntax = \"proto3\";\n" \
	"package shop.public.order_items;\n" \
	"option java_package = \"shop_public_order_items\";\n" \
	"\n"

static void
schemas_have_valid_names_and_the_numbers_of_the_columns(void)
{
	check_schemas(&tk_encoder_plain,
				  FILE_HEAD
				  "message Key {\n"
				  "  optional int32 id = 1;\n"
				  "}\n",
				  FILE_HEAD
				  "message Value {\n"
				  "  optional int32 id = 1;\n"
				  "  optional string a_b = 3;\n"
				  "  optional string a_b_2 = 4;\n"
				  "  optional bool aB_5 = 5;\n"
				  "  repeated string tags = 6;\n"
				  "  repeated int32 numbers = 7;\n"
				  "  map<string, string> attributes = 9;\n"
				  "  optional addressMessage address = 10;\n"
				  "  optional double ratio = 11;\n"
				  "  optional float part = 12;\n"
				  "  optional bytes file = 13;\n"
				  "  optional string at = 14;\n"
				  "  optional int64 message = 15;\n"
				  "  optional string total = 16;\n"
				  "  map<string, string> pg_json = 2000;\n"
				  "  message addressMessage {\n"
				  "    optional string street = 1;\n"
				  "    repeated int32 floors = 3;\n"
				  "    map<string, string> pg_json = 2000;\n"
				  "  }\n"
				  "}\n", __LINE__);
}

static const char *origin = NULL;	/* of the transaction of insert() */

/*
 * Encodes the INSERT of a row whose only column has the number 3, and returns
 * the value.  NULL: the column is NULL.
 */
static TkSpan
insert(const TkEncoder *encoder, TkType type, TkScalars scalars, const char *text, size_t len)
{
	TkColumn	column = {.name = "c",.number = 3,.type = type};
	TkRelation	relation = {.schema = "s",.table = "t",.replica_identity = 'd',.ncolumns = 1,.columns = &column,.topic = "p.s.t"};
	TkTransaction transaction = {.xid = 731,.commit_lsn = 300,.commit_us = 1001,.processing_us = 2002};
	TkValue		new = {text != NULL ? TK_VALUE_TEXT : TK_VALUE_NULL, (uint32_t) len, text};
	TkChange	change = {.operation = TK_INSERT,.relation = &relation,.new = &new,.lsn = 200};
	TkRecord	records[TK_MAX_RECORDS];
	void	   *plan;

	transaction.origin = origin;
	transaction.origin_lsn = 5;
	options.scalars = scalars;
	plan = encoder->plan(&options, &relation);
	encoder->schemas(plan)->value.id = 0x01020304;
	out.len = 0;
	(void) encoder->encode(&options, plan, &transaction, &change, &out, records);
	encoder->free_plan(plan);
	return records[0].value;
}

/* If NaN and infinity were left out of keys, as they are in rows, their rows would have the same key. */
static void
a_key_has_no_values_without_a_form(void)
{
	TkColumn	column = {.name = "c",.number = 1,.identity = true,.not_null = true,.type = {.kind = TK_KIND_NUMERIC,.typmod = -1}};
	TkRelation	relation = {.schema = "s",.table = "t",.ncolumns = 1,.columns = &column,.nkeys = 1,.keys = first_column,.topic = "p.s.t"};
	TkTransaction transaction = {.xid = 731};
	TkValue		nan = {TK_VALUE_TEXT, 3, "NaN"};
	TkChange	change = {.operation = TK_INSERT,.relation = &relation,.new = &nan};
	TkRecord	records[TK_MAX_RECORDS];
	void	   *plan;

	options.scalars = TK_SCALARS_DEBEZIUM;
	plan = tk_encoder_plain.plan(&options, &relation);
	(void) tk_encoder_plain.encode(&options, plan, &transaction, &change, &out, records);
	tk_encoder_plain.free_plan(plan);
	CHECK(out.failed);
	CHECK_STR(relation.unfit, "c");
	tk_buffer_free(&out);
}

/* Checks the bytes of a value behind the schema's id and the message's index. */
static void
check_value(TkSpan value, const char *expected, int line, const char *what)
{
	char		hex[1000] = "";

	for (size_t i = 0; i < value.len; i++)
		sprintf(hex + 2 * i, "%02x", (unsigned char) out.data[value.at + i]);
	unit_check(strncmp(hex, "000102030400", 12) == 0, __FILE__, line, "the id of the schema");
	unit_check_str(hex + 12, expected, __FILE__, line, what);
}

static void
check_bytes(const TkEncoder *encoder, TkType type, TkScalars scalars, const char *text, const char *expected, int line)
{
	check_value(insert(encoder, type, scalars, text, text != NULL ? strlen(text) : 0), expected, line,
				text != NULL ? text : "NULL");
}

#define SCALAR(k) ((TkType) {.kind = TK_KIND_##k,.typmod = -1})
#define ARRAY_OF(k) ((TkType) {.kind = TK_KIND_ARRAY,.typmod = -1,.delimiter = ',',.element = &SCALAR(k)})
#define READABLE(type, text, expected) \
	check_bytes(&tk_encoder_plain, type, TK_SCALARS_READABLE, text, expected, __LINE__)
#define DEBEZIUM(type, text, expected) \
	check_bytes(&tk_encoder_plain, type, TK_SCALARS_DEBEZIUM, text, expected, __LINE__)

static void
scalars_have_the_bytes_of_the_specification(void)
{
	TkType		price = {.kind = TK_KIND_NUMERIC,.typmod = (10 << 16 | 2) + 4};
	static char long_text[101];

	READABLE(SCALAR(INTEGER), "0", "1800");
	READABLE(SCALAR(INTEGER), "150", "189601");
	READABLE(SCALAR(INTEGER), "-2", "18feffffffffffffffff01");
	READABLE(SCALAR(BIGINT), "9223372036854775807", "18ffffffffffffffff7f");
	READABLE(SCALAR(BIGINT), "-9223372036854775808", "1880808080808080808001");
	READABLE(SCALAR(BOOL), "t", "1801");
	READABLE(SCALAR(BOOL), "f", "1800");
	READABLE(SCALAR(TEXT), "testing", "1a0774657374696e67");
	READABLE(SCALAR(TEXT), "", "1a00");
	READABLE(SCALAR(TEXT), NULL, "");
	READABLE(SCALAR(TIMESTAMPTZ), "2016-11-04 11:51:30+00", "1a14323031362d31312d30345431313a35313a33305a");
	READABLE(SCALAR(FLOAT), "1.5", "19000000000000f83f");
	READABLE(SCALAR(FLOAT), "-Infinity", "19000000000000f0ff");
	READABLE(SCALAR(REAL), "0.1", "1dcdcccc3d");
	READABLE(SCALAR(BYTEA), "\\x00ff", "1a0200ff");
	READABLE(SCALAR(BYTEA), "\\x", "1a00");
	READABLE(price, "19.90", "1a0531392e3930");

	DEBEZIUM(SCALAR(DATE), "2016-11-04", "18d58501");
	DEBEZIUM(SCALAR(TIMESTAMPTZ), "2016-11-04 11:51:30+00", "1a1b323031362d31312d30345431313a35313a33302e3030303030305a");

	/* {value: 1990, scale: 2}, and NaN, which Debezium doesn't know */
	DEBEZIUM(price, "19.90", "1a060a0207c61802");
	DEBEZIUM(price, "NaN", "");

	/* Each byte becomes three, so the length needs more room than expected. */
	memset(long_text, '\xE9', sizeof(long_text) - 1);
	CHECK_INT(insert(&tk_encoder_plain, SCALAR(TEXT), TK_SCALARS_READABLE, long_text, 100).len, 6 + 3 + 300);
	CHECK_BYTES(out.data + 6, 6, "\x1a\xac\x02\xEF\xBF\xBD", 6);
}

static void
a_value_that_cannot_be_repeated_is_json(void)
{
	READABLE(ARRAY_OF(TEXT), "{a,\"b\\\"\xF0\x9F\x98\x80\"}", "1a0161" "1a066222f09f9880");
	READABLE(ARRAY_OF(INTEGER), "{1,150}", "1a03019601");
	READABLE(ARRAY_OF(INTEGER), "{}", "");
	READABLE(SCALAR(HSTORE), "\"a\"=>\"1\"", "1a060a0161120131");

	/* pg_json has the number 2000, and the entry {1: "c", 2: …} */
	READABLE(ARRAY_OF(INTEGER), NULL, "827d090a0163" "1204" "6e756c6c");
	READABLE(ARRAY_OF(INTEGER), "{1,NULL}", "827d0d0a0163" "1208" "5b312c6e756c6c5d");
	READABLE(ARRAY_OF(INTEGER), "{{1},{2}}", "827d0e0a0163" "1209" "5b5b315d2c5b325d5d");
	READABLE(SCALAR(HSTORE), "\"a\"=>NULL", "827d0f0a0163" "120a" "7b2261223a6e756c6c7d");
}

static void
an_event_has_the_fields_of_the_envelope(void)
{
	check_bytes(&tk_encoder_debezium, SCALAR(INTEGER), TK_SCALARS_READABLE, "7",
				"12021807"		/* after: {c: 7} */
				"1a45"			/* source: version, connector, name, ts_ms, snapshot, db, sequence, ts_us, … */
				"0a03312e31" "120a706f737467726573716c" "1a0473686f70" "2001"
				"2a0566616c7365" "32026462" "3a0c5b6e756c6c2c22323030225d" "40e907" "48a88c3d"
				"520173" "5a0174" "60db05" "68c801"
				"2a0163"		/* op */
				"3002" "38d20f" "40d0987a", __LINE__);

	origin = "e";
	check_bytes(&tk_encoder_debezium, SCALAR(INTEGER), TK_SCALARS_READABLE, "7",
				"12021807" "1a4b" "0a03312e31" "120a706f737467726573716c" "1a0473686f70" "2001"
				"2a0566616c7365" "32026462" "3a0c5b6e756c6c2c22323030225d" "40e907" "48a88c3d"
				"520173" "5a0174" "60db05" "68c801"
				"7a0165" "800105"	/* origin and origin_lsn */
				"2a0163" "3002" "38d20f" "40d0987a", __LINE__);
	origin = NULL;
}

static void
only_the_end_of_a_transaction_has_counts(void)
{
	TkRecordSchemas schemas = {.key = {.text = "",.id = 1},.value = {.text = "",.id = 0x01020304}};
	TkRelation	relation = {.schema = "public",.table = "t",.order_in = 300,.order = 4};
	TkRelation *relations[] = {&relation};
	TkTransaction transaction = {.xid = 7,.commit_lsn = 300,.commit_us = 5000,.total_order = 4};
	TkRecord	record;

	out.len = 0;
	tk_encode_transaction(&options, &schemas, &transaction, false, relations, 1, &out, &record);
	check_value(record.value, "0a05424547494e" "1205373a333030" "2805", __LINE__, "BEGIN");
	tk_encode_transaction(&options, &schemas, &transaction, true, relations, 1, &out, &record);
	check_value(record.value, "0a03454e44" "1205373a333030" "1804" "220c0a087075626c69632e741004" "2805", __LINE__, "END");
}

/* Reads a variable number of bytes.  Returns false if they have no end. */
static bool
read_varint(const unsigned char **p, const unsigned char *end, uint64_t *n)
{
	int			shift = 0;

	*n = 0;
	do
	{
		if (*p == end || shift > 63)
			return false;
		*n |= (uint64_t) (**p & 0x7F) << shift;
		shift += 7;
	} while (*(*p)++ >= 0x80);
	return true;
}

/* Tells whether the bytes are a message: fields with numbers and with lengths that fit. */
static bool
is_message(const unsigned char *p, const unsigned char *end)
{
	while (p < end)
	{
		uint64_t	tag;
		uint64_t	len = 0;

		if (!read_varint(&p, end, &tag) || tag >> 3 == 0)
			return false;
		switch (tag & 7)
		{
			case 0:
			case 2:
				if (!read_varint(&p, end, &len))
					return false;
				len = (tag & 7) == 0 ? 0 : len;
				break;
			case 1:
				len = 8;
				break;
			case 5:
				len = 4;
				break;
			default:
				return false;
		}
		if (len > (uint64_t) (end - p))
			return false;
		p += len;
	}
	return true;
}

static void
any_text_of_any_type_becomes_a_message(void)
{
	static const char characters[] = "\"\\{}(),=>[]<NULL0129.-+eE:xaftn\xC3\xA9\xF0\x9F\x98\x80 ";
	static TkAttribute parts[] = {{.name = "x",.number = 1,.type = {.kind = TK_KIND_TEXT}}, {.name = "y",.number = 2,.type = {.kind = TK_KIND_POINT}}};
	int			bad = 0;

	for (int round = 0; round < FUZZ_ROUNDS; round++)
	{
		TkKind		kind = (TkKind) (random_u32() % (TK_KIND_COMPOSITE + 1));
		TkType		element = {.kind = kind == TK_KIND_ARRAY ? TK_KIND_TEXT : kind,.typmod = -1,.nattributes = 2,.attributes = parts};
		TkType		array = {.kind = TK_KIND_ARRAY,.typmod = -1,.delimiter = ',',.element = &element};
		const TkEncoder *encoder = random_u32() % 2 ? &tk_encoder_plain : &tk_encoder_debezium;
		size_t		len = random_u32() % 24;
		char	   *text = malloc(len + 1);
		TkSpan		value;
		const unsigned char *p;

		for (size_t i = 0; i < len; i++)
			text[i] = characters[random_u32() % (sizeof(characters) - 1)];
		value = insert(encoder, random_u32() % 2 ? element : array, random_u32() % 2 ? TK_SCALARS_READABLE : TK_SCALARS_DEBEZIUM,
					   text, len);
		p = (unsigned char *) out.data + value.at;
		bad += out.failed || !is_message(p + 6, p + value.len);
		free(text);
	}
	CHECK_INT(bad, 0);
}

static void
decimals_can_have_confluents_type(void)
{
	TkType		price = {.kind = TK_KIND_NUMERIC,.typmod = (5 << 16 | 1) + 4};
	TkColumn	amounts[] = {
		{COLUMN(1, "id", INTEGER),.identity = true,.not_null = true},
		{.name = "total",.number = 2,.type = {.kind = TK_KIND_NUMERIC,.typmod = (10 << 16 | 3) + 4}},
		{.name = "prices",.number = 3,.type = {.kind = TK_KIND_ARRAY,.typmod = -1,.delimiter = ',',.element = &price}},
		{COLUMN(4, "fee", MONEY)}
	};
	TkRelation	former = table;

	table.columns = amounts;
	table.ncolumns = 4;
	options.scalars = TK_SCALARS_DEBEZIUM;
	options.confluent_decimal = true;
	check_schemas(&tk_encoder_plain,
				  FILE_HEAD
				  "message Key {\n"
				  "  optional int32 id = 1;\n"
				  "}\n",
				  "syntax = \"proto3\";\n"
				  "package shop.public.order_items;\n"
				  "option java_package = \"shop_public_order_items\";\n"
				  "import \"confluent/meta.proto\";\n"
				  "import \"confluent/type/decimal.proto\";\n"
				  "\n"
				  "message Value {\n"
				  "  optional int32 id = 1;\n"
				  "  optional .confluent.type.Decimal total = 2 [(confluent.field_meta) = "
				  "{params: [{key: \"precision\", value: \"10\"}, {key: \"scale\", value: \"3\"}]}];\n"
				  "  repeated .confluent.type.Decimal prices = 3 [(confluent.field_meta) = "
				  "{params: [{key: \"precision\", value: \"5\"}, {key: \"scale\", value: \"1\"}]}];\n"
				  "  optional .confluent.type.Decimal fee = 4 [(confluent.field_meta) = "
				  "{params: [{key: \"scale\", value: \"2\"}]}];\n"
				  "  map<string, string> pg_json = 2000;\n"
				  "}\n", __LINE__);
	options.confluent_decimal = false;
	options.scalars = TK_SCALARS_READABLE;
	table = former;
}

int
main(void)
{
	(void) unit_seed();
	schemas_have_valid_names_and_the_numbers_of_the_columns();
	decimals_can_have_confluents_type();
	scalars_have_the_bytes_of_the_specification();
	a_value_that_cannot_be_repeated_is_json();
	an_event_has_the_fields_of_the_envelope();
	only_the_end_of_a_transaction_has_counts();
	any_text_of_any_type_becomes_a_message();
	tk_buffer_free(&out);
	a_key_has_no_values_without_a_form();
	return unit_done();
}
