/*
 * test_read_record.c
 *	  Tests that records of all formats are read back into digests that are equal just if the values are.
 */
#include "read_fixture.h"
#include "records/schema/evolution.h"
#include "records/value/mask.h"

#define LITERAL(text) (text), sizeof(text) - 1

typedef struct Digests
{
	uint64_t	columns[NSAMPLES];
} Digests;

static TkRecordKind
read_kind(Pipe *p, TkBytes value)
{
	TkRawRecord raw = {.value = value};
	TkRowDigest digest;

	return tk_digest_row(p->reader, &raw, &digest);
}

/* Reads a record that must be a row, with the n columns of this reader. */
static Digests
read_row(Pipe *p, int n, TkRawRecord raw)
{
	Digests		result = {0};
	TkRowDigest digest;

	if (CHECK_INT(tk_digest_row(p->reader, &raw, &digest), TK_RECORD_ROW))
		memcpy(result.columns, digest.columns, sizeof(uint64_t) * (size_t) n);
	return result;
}

static Digests
read_json_row(Pipe *p, const char *json)
{
	TkRawRecord raw = {.value = text_bytes(json)};

	return read_row(p, p->relation.ncolumns, raw);
}

static bool
are_equal(Digests a, Digests b)
{
	return memcmp(&a, &b, sizeof(a)) == 0;
}

static int
find_sample(const char *name)
{
	int			i = 0;

	while (strcmp(samples[i].name, name) != 0)
		i++;
	return i;
}

#define CHECK_COLUMN(condition, variant, name) \
	(void) (CHECK(condition) || printf("\tvariant %d, column %s\n", (variant), (name)))

static void
check_column(Pipe *p, int variant, int n, int c, Digests first)
{
	const char *name = tk_read_column_name(p->reader, c);
	int			i = find_sample(name);
	Digests		other;

	CHECK_COLUMN(first.columns[c] != TK_DIGEST_NULL && (first.columns[c] & TK_DIGEST_UNKNOWN) == 0, variant, name);
	set_text(p, i, samples[i].texts[1]);
	other = read_row(p, n, encode_change(p, TK_UPDATE));
	CHECK_COLUMN(other.columns[c] != first.columns[c], variant, name);
	CHECK_COLUMN(other.columns[c] != TK_DIGEST_NULL && (other.columns[c] & TK_DIGEST_UNKNOWN) == 0, variant, name);
	other.columns[c] = first.columns[c];
	CHECK_COLUMN(are_equal(other, first), variant, name);
	if (!p->columns[i].not_null)
	{
		set_text(p, i, NULL);
		CHECK_COLUMN(read_row(p, n, encode_change(p, TK_UPDATE)).columns[c] == TK_DIGEST_NULL, variant, name);
	}
	if (samples[i].toasted)
	{
		p->values[i].kind = TK_VALUE_UNCHANGED;
		other = read_row(p, n, encode_change(p, TK_UPDATE));
		CHECK_COLUMN((other.columns[c] & TK_DIGEST_UNKNOWN) != 0, variant, name);
		other.columns[c] = first.columns[c];
		CHECK_COLUMN(are_equal(other, first), variant, name);
	}
	set_text(p, i, samples[i].texts[0]);
}

static void
a_changed_column_changes_only_its_digest(void)
{
	for (int variant = 0; variant < 2 * NVARIANTS; variant++)
	{
		Pipe		p;
		Digests		first;
		int			n;

		describe_variant(&p, variant % NVARIANTS, samples, NSAMPLES);
		for (int i = 1; i < NSAMPLES; i++)
			p.columns[i].not_null = variant >= NVARIANTS;
		n = open_pipe(&p);
		CHECK_INT(n, p.options.scalars == TK_SCALARS_DEBEZIUM ? NSAMPLES - 3 : NSAMPLES);
		first = read_row(&p, n, encode_change(&p, TK_INSERT));
		for (int c = 0; c < n; c++)
			check_column(&p, variant, n, c, first);
		close_pipe(&p);
	}
}

/* With readable scalars, only Avro has numbers for these. */
static bool
has_logical_type(const TkType *type)
{
	if (type->kind == TK_KIND_ARRAY)
		return has_logical_type(type->element);
	return type->kind == TK_KIND_DATE || type->kind == TK_KIND_TIME || type->kind == TK_KIND_TIMESTAMP ||
		type->kind == TK_KIND_TIMESTAMPTZ || type->kind == TK_KIND_MONEY ||
		(type->kind == TK_KIND_NUMERIC && type->typmod >= 0);
}

/* One reader gets the records of all formats, as from a topic whose pipeline has changed its format. */
static void
compare_with_all_formats(Pipe *p, int variant, int n, int text)
{
	Digests		own;

	for (int i = 0; i < NSAMPLES; i++)
		set_text(p, i, samples[i].texts[text]);
	own = read_row(p, n, encode_change(p, TK_INSERT));
	for (int form = 0; form < FORM_INLINE_JSON; form++)
	{
		bool		logical = (variant & 2) == 0 && (form == FORM_AVRO) != (variant / 4 == FORM_AVRO);
		Pipe		writer;
		Digests		other;

		describe_pipe(&writer, (Form) form, variant & 1, variant & 2, samples, NSAMPLES);
		(void) open_pipe(&writer);
		memcpy(writer.values, p->values, sizeof(p->values));
		other = read_row(p, n, encode_change(&writer, TK_INSERT));
		for (int c = 0; c < n; c++)
		{
			const Sample *sample = &samples[find_sample(tk_read_column_name(p->reader, c))];

			if (!logical || !has_logical_type(&sample->type))
				CHECK_COLUMN(other.columns[c] == own.columns[c], variant * 100 + form, sample->name);
		}
		close_pipe(&writer);
	}
}

static void
all_formats_have_the_same_digests(void)
{
	for (int variant = 0; variant < 4 * FORM_INLINE_JSON; variant++)
	{
		Pipe		p;
		int			n;

		describe_variant(&p, variant, samples, NSAMPLES);
		n = open_pipe(&p);
		compare_with_all_formats(&p, variant, n, 0);
		compare_with_all_formats(&p, variant, n, 1);
		close_pipe(&p);
	}
}

static bool
has_text(TkBytes bytes, const char *text)
{
	return bytes.data != NULL && bytes.len == strlen(text) && memcmp(bytes.data, text, bytes.len) == 0;
}

static void
records_tell_their_kind_position_and_source(void)
{
	for (int variant = 0; variant < NVARIANTS; variant++)
	{
		bool		debezium = variant & 1;
		Pipe		p;
		TkRawRecord raw;
		TkRowDigest digest;

		describe_variant(&p, variant, samples, 3);
		(void) open_pipe(&p);
		raw = encode_change(&p, TK_INSERT);
		CHECK_INT(tk_digest_row(p.reader, &raw, &digest), TK_RECORD_ROW);
		CHECK_INT(digest.position[0], debezium ? CHANGE_LSN : COMMIT_LSN);
		CHECK_INT(digest.position[1], !debezium);
		CHECK(has_text(digest.name, "the \"east\""));
		CHECK(debezium ? has_text(digest.database, "db") : digest.database.data == NULL);
		CHECK(debezium ? has_text(digest.schema, "public") : digest.schema.data == NULL);
		CHECK(debezium ? has_text(digest.table, "it\\ems") : digest.table.data == NULL);

		(void) encode_change(&p, TK_DELETE);
		CHECK_INT(p.nrecords, 1 + debezium);
		for (int i = 0; i < p.nrecords; i++)
		{
			raw = raw_record(&p, i);
			CHECK_INT(tk_digest_row(p.reader, &raw, &digest), TK_RECORD_DELETE);
		}
		raw = encode_change(&p, TK_TRUNCATE);
		CHECK_INT(tk_digest_row(p.reader, &raw, &digest), TK_RECORD_TRUNCATE);
		CHECK_INT(digest.position[0], debezium ? CHANGE_LSN : COMMIT_LSN);
		close_pipe(&p);
	}
}

static void
other_records_are_foreign_or_damaged(void)
{
	static const char *const foreign[] = {"{}", "[]", "1", " \"id\" ", "null", "{\"x\":{\"id\":1}}"};
	static const char *const damaged[] = {
		"", " ", "hello", "{\"id\":1", "{\"id\":1}x", "{\"id\":01}", "{\"id\":1,}", "{\"id\":1,\"x\":tru}",
		"{\"id\" 1}",
		"{\"id\":\"\xff\"}", "{\"id\":\"\n\"}", "{\"id\":\"\\x\"}", "{\"id\":\"\\u12\"}", "{\"id\":[1}}", "{\"id\":1e}"
	};

	for (int debezium = 0; debezium < 2; debezium++)
	{
		Pipe		p;
		Pipe		other;

		describe_pipe(&p, FORM_JSON, debezium, false, samples, 3);
		(void) open_pipe(&p);
		for (int i = 0; i < COUNT(foreign); i++)
			CHECK_COLUMN(read_kind(&p, text_bytes(foreign[i])) == TK_RECORD_FOREIGN, debezium, foreign[i]);
		for (int i = 0; i < COUNT(damaged); i++)
			CHECK_COLUMN(read_kind(&p, text_bytes(damaged[i])) == TK_RECORD_DAMAGED, debezium, damaged[i]);
		CHECK_INT(read_kind(&p, text_bytes("{\"after\":{\"x\":1},\"op\":\"c\"}")), TK_RECORD_FOREIGN);
		CHECK_INT(read_kind(&p, text_bytes("{\"after\":{\"id\":1},\"op\":\"m\"}")), TK_RECORD_FOREIGN);
		for (int form = 0; form < NFORMS; form++)
		{
			describe_pipe(&other, (Form) form, !debezium, false, samples, 3);
			(void) open_pipe(&other);
			CHECK_INT(read_kind(&p, encode_change(&other, TK_INSERT).value), TK_RECORD_FOREIGN);
			close_pipe(&other);
		}
		close_pipe(&p);
	}
}

/* Compares two values of a column with this type. */
static bool
are_same_values(TkType type, const char *a, const char *b)
{
	Sample		column = {"v", type, {"", ""}, false};
	const char *texts[] = {a, b};
	Digests		digests[2];
	TkBuffer	json = {0};
	Pipe		p;

	describe_pipe(&p, FORM_INLINE_JSON, false, false, &column, 1);
	(void) open_pipe(&p);
	for (int i = 0; i < 2; i++)
	{
		json.len = 0;
		tk_buffer_string(&json, "{\"v\":");
		tk_buffer_string(&json, texts[i]);
		tk_buffer_append(&json, "}", 2);
		digests[i] = read_json_row(&p, json.data);
	}
	tk_buffer_free(&json);
	close_pipe(&p);
	return are_equal(digests[0], digests[1]);
}

static void
spelling_does_not_matter_but_values_do(void)
{
	/* The values of a line are the same, and differ from those of all other lines. */
	static const char *const values[][5] = {
		{"10000000", "1.0E7", "1e+7", "0.001e10", "100000000e-1"},
		{"1", "1.000", "10e-1"}, {"-1", "-1.0"}, {"10"}, {"0.1", "1e-1", "0.10"}, {"0.01"}, {"1.01"}, {"101"}, {"10.1"},
		{"0", "-0", "0.0", "0e9"}, {"9007199254740993"}, {"9007199254740992"}, {"18446744073709551617"},
		{"123456789012345678901234567890", "1.2345678901234567890123456789e29"}, {"123456789012345678901234567891"},
		{"100000000000000000001"}, {"1000000000000000000001"}, {"1000000000000000000001e-1"}, {"1e400"}, {"1e401"},
		{"\"1\"", "\"\\u0031\""}, {"\"\""}, {"\"\\u0000\""}, {"\"\\\\u0000\""}, {"\"\\ud800\""}, {"\"true\""},
		{"\"\xf0\x9f\x90\x98/\\n\"", "\"\\uD83D\\uDC18\\/\\u000a\""},
		{"true"}, {"false"}, {"null"}, {"[]", "[ ]"}, {"{}", " { } "}, {"[[]]"}, {"[null]"}, {"[null,null]"}, {"[0]"},
		{"[1,2]", "[ 1 ,\n2.0\t]"}, {"[2,1]"}, {"[[1],2]"}, {"[1,[2]]"}, {"{\"a\":null}"}, {"{\"b\":null}"},
		{"{\"a\":1,\"b\":2}", "{ \"b\" : 2 , \"\\u0061\" : 1 }"}, {"{\"a\":2,\"b\":1}"}, {"{\"a\":{\"b\":2}}"},
		{"{\"a\":\"b\"}"}, {"{\"b\":\"a\"}"}, {"{\"a\":\"a\"}"}, {"{\"b\":\"b\"}"}
	};
	const TkType json = TYPE(JSON, -1);
	const TkType float8 = TYPE(FLOAT, -1);

	for (int i = 0; i < COUNT(values); i++)
	{
		for (int j = 1; j < 5 && values[i][j] != NULL; j++)
			CHECK_COLUMN(are_same_values(json, values[i][0], values[i][j]), i, values[i][j]);
		for (int j = 0; j < i; j++)
			CHECK_COLUMN(!are_same_values(json, values[i][0], values[j][0]), i, values[j][0]);
	}

	/* Java before version 19 has these digits. */
	CHECK(are_same_values(float8, "2e+23", "1.9999999999999998E23"));
	CHECK(!are_same_values(float8, "1.1", "1.100000023841858"));
	CHECK(are_same_values(real_type, "1.1", "1.100000023841858"));
	CHECK(are_same_values(address_type, "{\"height\":1,\"floors\":null}", "{\"dropped\":2,\"height\":1.0}"));
	CHECK(!are_same_values(address_type, "{\"floors\":[]}", "{}"));
	CHECK(!are_same_values(address_type, "null", "{}"));
}

static void
json_may_be_nested_deeply(void)
{
	const TkType json = TYPE(JSON, -1);
	TkBuffer	texts[2] = {0};

	for (int i = 0; i < 2; i++)
	{
		for (int level = 0; level < 100000; level++)
			tk_buffer_string(&texts[i], "[{\"]\":");
		tk_decimal(&texts[i], i);
		for (int level = 0; level < 100000; level++)
			tk_buffer_string(&texts[i], "}]");
		tk_buffer_char(&texts[i], '\0');
	}
	CHECK(are_same_values(json, texts[0].data, texts[0].data));
	CHECK(!are_same_values(json, texts[0].data, texts[1].data));
	tk_buffer_free(&texts[0]);
	tk_buffer_free(&texts[1]);
}

static void
columns_may_be_named_schema_and_payload(void)
{
	static const Sample columns[] = {
		{"schema", TYPE(JSON, -1), {"{\"type\":\"struct\",\"fields\":[]}", ""}, false},
		{"payload", TYPE(JSON, -1), {"{\"id\":1}", ""}, false},
		{"id", TYPE(INTEGER, -1), {"2", ""}, false}
	};

	for (int i = 0; i < 4; i++)
	{
		int			n = 2 + i % 2;
		Pipe		p;
		Digests		digests;
		TkKeyDigest key;

		describe_pipe(&p, i < 2 ? FORM_INLINE_JSON : FORM_CONNECT, false, false, columns, n);
		p.keys[p.relation.nkeys++] = 1;
		(void) open_pipe(&p);
		digests = read_row(&p, n, encode_change(&p, TK_INSERT));
		for (int c = 0; c < n; c++)
			CHECK(digests.columns[c] != TK_DIGEST_NULL);
		CHECK(tk_digest_key(p.reader, raw_record(&p, 0).key, &key) && key.shape == tk_key_shape(p.reader, &p.relation));
		if (n == 3)
			CHECK(are_equal(read_json_row(&p, "{\"id\":1}"),
							read_json_row(&p, " { \"payload\": {\"id\":1}, "
										  "\"schema\": {\"fields\":[],\"type\":\"struct\"} } ")));
		close_pipe(&p);
	}
}

/*
 * Reads a record of a table's former columns.  The present schema follows the former one if the format has a registry.
 * Returns a bit for each column whose digest differs from that of a present record.
 */
static int
compare_with_former(int variant, const Sample *former, int nformer, const Sample *present, int n, const TkMask *mask)
{
	Pipe		old;
	Pipe		p;
	TkFormerSchemas followed = {0};
	Digests		then;
	Digests		now;
	int			differences = 0;

	describe_variant(&old, variant, former, nformer);
	(void) open_pipe(&old);
	describe_variant(&p, variant, present, n);
	if (mask != NULL)
		tk_mask_column(&p.columns[1], mask);
	if (p.options.format != TK_FORMAT_JSON)
	{
		followed.format = p.options.format;
		followed.value.text = old.envelope->schemas(old.relation.plan)->value.text;
		p.relation.former = &followed;
	}
	(void) open_pipe(&p);
	then = read_row(&p, n, encode_change(&old, TK_INSERT));
	now = read_row(&p, n, encode_change(&p, TK_INSERT));
	for (int i = 0; i < n; i++)
	{
		CHECK_COLUMN((now.columns[i] == TK_DIGEST_NULL) == (present[i].texts[0] == NULL), variant, present[i].name);
		differences |= (then.columns[i] != now.columns[i]) << i;
	}
	close_pipe(&p);
	close_pipe(&old);
	return differences;
}

#define ONE(name, type, text) {(name), type, {(text), NULL}, false}
#define ID ONE("id", TYPE(INTEGER, -1), "1")

static void
older_records_are_read_by_their_own_schemas(void)
{
	static const TkMask mask = {.column = "n",.kind = TK_MASK_TRUNCATE,.length = 5};
	static const Sample narrow[] = {
		ID, ONE("n", TYPE(INTEGER, -1), "5"), ONE("n_3", TYPE(TEXT, -1), "x"),
		ONE("list", ARRAY_OF(smallint_type), "{1,NULL}")
	};
	static const Sample wide[] = {
		ID, ONE("n", TYPE(BIGINT, -1), "5"), ONE("list", ARRAY_OF(real_type), "{1,NULL}"),
		ONE("new", ARRAY_OF(text_type), NULL), ONE("filled", TYPE(INTEGER, -1), "0")
	};
	static const Sample cents[] = {ID, ONE("d", DECIMAL(10, 2), "12.50"), ONE("e", DECIMAL(10, 2), "12.50")};
	static const Sample mills[] = {ID, ONE("d", DECIMAL(10, 3), "1.250"), ONE("e", DECIMAL(12, 2), "12.50")};

	for (int variant = 0; variant < NVARIANTS; variant++)
	{
		bool		tells_scale = (variant & 2) == 0 || (variant / 4 != FORM_JSON && variant / 4 != FORM_INLINE_JSON);

		CHECK_INT(compare_with_former(variant, narrow, 4, wide, 5, NULL), 1 << 4);
		CHECK_INT(compare_with_former(variant, narrow, 4, narrow, 4, &mask), 1 << 1);
		if (tells_scale)
			CHECK_INT(compare_with_former(variant, cents, 3, mills, 3, NULL), 1 << 1);
	}
}

static void
keys_are_the_same_in_all_formats(void)
{
	Pipe		p;
	TkKeyDigest own;
	TkKeyDigest other;
	TkBuffer	json = {0};

	describe_pipe(&p, FORM_JSON, false, true, samples + 1, 4);
	p.keys[0] = 3;
	p.keys[p.relation.nkeys++] = 1;
	(void) open_pipe(&p);
	CHECK(tk_digest_key(p.reader, text_bytes("{\"a_b\":\"1\", \"say \\\"x\\\"\":-3.2768e4}"), &own));
	CHECK(own.shape == tk_key_shape(p.reader, &p.relation));
	for (int variant = 0; variant < NVARIANTS; variant++)
	{
		Pipe		writer;

		describe_variant(&writer, variant, samples + 1, 4);
		memcpy(writer.keys, p.keys, sizeof(p.keys));
		writer.relation.nkeys = 2;
		(void) open_pipe(&writer);
		CHECK(tk_digest_key(p.reader, encode_change(&writer, TK_INSERT).key, &other));
		CHECK(memcmp(&own, &other, sizeof(own)) == 0);
		CHECK(own.shape == tk_key_shape(p.reader, &writer.relation));
		json.len = 0;
		CHECK(tk_append_key_json(p.reader, raw_record(&writer, 0).key, &json));
		CHECK_BYTES(json.data, json.len, "{\"say \\\"x\\\"\":-32768,\"a_b\":\"1\"}", 30);

		/* NULL is a value, and leaves the shape as it is. */
		set_text(&writer, 1, NULL);
		CHECK(tk_digest_key(p.reader, encode_change(&writer, TK_INSERT).key, &other));
		CHECK(own.shape == other.shape && own.hash[0] != other.hash[0] && own.hash[1] != other.hash[1]);
		close_pipe(&writer);
	}
	CHECK(tk_digest_key(p.reader, text_bytes("{\"a_b\":\"1\"}"), &other) && own.shape != other.shape);
	CHECK(!tk_digest_key(p.reader, text_bytes(NULL), &other) && !tk_digest_key(p.reader, text_bytes("7"), &other));
	json.len = 0;
	CHECK(!tk_append_key_json(p.reader, text_bytes("{\"a\":1,\"b\":\"\xff\"}"), &json) && json.len == 0);
	tk_buffer_free(&json);
	close_pipe(&p);
}

/* Makes a record whose value has this schema.  The result is valid until the next call. */
static TkRawRecord
make_registered(TkFormat format, const char *schema, const char *bytes, size_t len)
{
	static TkBuffer value;
	TkRawRecord raw = {0};

	begin_registered(&value, register_schema(schema, format));
	tk_buffer_append(&value, bytes, len);
	raw.value.data = value.data;
	raw.value.len = value.len;
	return raw;
}

static void
schemas_of_other_programs_are_read(void)
{
	static const Sample columns[] = {
		ID, ONE("s", TYPE(TEXT, -1), ""), ONE("list", ARRAY_OF(integer_type), ""), ONE("b", TYPE(BYTEA, -1), "")
	};
	static const char avro[] =
	"{\"type\":\"record\",\"name\":\"V\",\"fields\":["
	"{\"name\":\"s\",\"type\":[{\"type\":\"enum\",\"name\":\"E\",\"symbols\":[\"x\",\"y\"]},\"null\"]},"
	"{\"name\":\"list\",\"type\":{\"type\":\"array\",\"items\":\"long\"}},"
	"{\"name\":\"b\",\"type\":{\"type\":\"fixed\",\"name\":\"F\",\"size\":1}},"
	"{\"name\":\"next\",\"type\":[\"null\",\"V\"]},"
	"{\"name\":\"id\",\"type\":{\"type\":\"int\",\"connect.default\":0},\"default\":0}]}";
	static const char protobuf[] =
	"syntax = \"proto3\"; package p; import \"confluent/meta.proto\";\n"
	"message Value { option (confluent.message_meta) = {doc: \"a;b\"}; reserved 9;\n"
	"  int32 id = 1 [(confluent.field_meta) = {params: [{key: \"connect.type\", value: \"int16\"}]}];\n"
	"  string s = 2; repeated int32 list = 3; optional bytes b = 4; }";
	Pipe		p;

	describe_pipe(&p, FORM_JSON, false, false, columns, 4);
	(void) open_pipe(&p);

	/* The array has a block with its size, and one without. */
	CHECK(are_equal(read_row(&p, 4, make_registered(TK_FORMAT_AVRO, avro, LITERAL("\0\2\1\2\2\2\4\0\xff\0\6"))),
					read_json_row(&p, "{\"id\":3,\"s\":\"y\",\"list\":[1,2],\"b\":\"/w==\"}")));
	CHECK(are_equal(read_row(&p, 4, make_registered(TK_FORMAT_PROTOBUF, protobuf, LITERAL("\0"))),
					read_json_row(&p, "{\"id\":0,\"s\":\"\"}")));

	/* The long form of the message's index; a list in three parts; an unknown field; and the last id counts. */
	CHECK(are_equal(read_row(&p, 4, make_registered(TK_FORMAT_PROTOBUF, protobuf,
													LITERAL("\2\0\x18\1\x08\1\x1a\2\2\3\x48\1\x08\7\x18\4"))),
					read_json_row(&p, "{\"id\":7,\"s\":\"\",\"list\":[1,2,3,4]}")));
	CHECK_INT(read_kind(&p, make_registered(TK_FORMAT_PROTOBUF, protobuf, LITERAL("\2\2\x08\1")).value),
			  TK_RECORD_DAMAGED);
	close_pipe(&p);
}

#define AVRO_ROW(type) "{\"type\":\"record\",\"name\":\"V\",\"fields\":[{\"name\":\"id\",\"type\":" type "}]}"
#define HUGE_COUNT "\x80\x80\x80\x80\x80\x80\x80\x80\x20"
#define PROTOBUF_ROW "message V { repeated int32 id = 1; map<string, string> pg_json = 2000; }"

static void
small_inputs_cause_little_work(void)
{
	static const struct
	{
		TkFormat	format;
		const char *schema;
		const char *bytes;
		size_t		len;
	}			inputs[] = {
		{TK_FORMAT_AVRO, AVRO_ROW("{\"type\":\"array\",\"items\":\"null\"}"), LITERAL(HUGE_COUNT "\0")},
		{TK_FORMAT_AVRO, AVRO_ROW("{\"type\":\"array\",\"items\":\"null\"}"),
		LITERAL("\xff\xff\xff\xff\xff\xff\xff\xff\xff\1\0\0")},
		{TK_FORMAT_AVRO, AVRO_ROW("\"V\""), LITERAL("")},
		{TK_FORMAT_AVRO, AVRO_ROW("\"string\""), LITERAL(HUGE_COUNT "x")},
		{TK_FORMAT_AVRO, AVRO_ROW("\"bytes\""), LITERAL("\1x")},
		{TK_FORMAT_AVRO, AVRO_ROW("[\"null\",\"int\"]"), LITERAL("\4")},
		{TK_FORMAT_AVRO, AVRO_ROW("\"int\""), LITERAL("\2\2")},
		{TK_FORMAT_AVRO, AVRO_ROW("\"int\""), LITERAL(HUGE_COUNT)},
		{TK_FORMAT_AVRO, AVRO_ROW("\"boolean\""), LITERAL("\2")},
		{TK_FORMAT_AVRO, "no schema", LITERAL("\2")},
		{TK_FORMAT_PROTOBUF, PROTOBUF_ROW, LITERAL("\0\x0a" HUGE_COUNT)},
		{TK_FORMAT_PROTOBUF, PROTOBUF_ROW, LITERAL("\0\x0d\0\0\0\0")},
		{TK_FORMAT_PROTOBUF, PROTOBUF_ROW, LITERAL("\0\x82\x7d\x0d\x0a\2id\x12\x07" "1,\"x\":2")},
		{TK_FORMAT_PROTOBUF, "message V { V id = 1; }", LITERAL("\0")},
		{TK_FORMAT_JSON_SCHEMA, "{}", LITERAL("{\"id\":1}\0")}
	};
	TkBuffer	schema = {0};
	Pipe		p;

	describe_pipe(&p, FORM_JSON, false, false, samples, 1);
	(void) open_pipe(&p);
	for (int i = 0; i < COUNT(inputs); i++)
	{
		TkRawRecord raw = make_registered(inputs[i].format, inputs[i].schema, inputs[i].bytes, inputs[i].len);

		CHECK_COLUMN(read_kind(&p, raw.value) == TK_RECORD_DAMAGED, i, inputs[i].schema);
	}

	/* Each level has the one below it twice, so no bytes at all stand for 2^60 records. */
	for (int level = 60; level >= 0; level--)
	{
		tk_buffer_string(&schema, "{\"type\":\"record\",\"name\":\"R");
		tk_decimal(&schema, level);
		tk_buffer_string(&schema, level > 0 ? "\",\"fields\":[{\"name\":\"id\",\"type\":" : "\",\"fields\":[]}");
	}
	for (int level = 0; level < 60; level++)
	{
		tk_buffer_string(&schema, "},{\"name\":\"b\",\"type\":\"R");
		tk_decimal(&schema, level);
		tk_buffer_string(&schema, "\"}]}");
	}
	tk_buffer_char(&schema, '\0');
	CHECK_INT(read_kind(&p, make_registered(TK_FORMAT_AVRO, schema.data, "", 0).value), TK_RECORD_DAMAGED);

	/* Each use of a type's name needs memory for its namespace. */
	schema.len = 0;
	tk_buffer_string(&schema, "{\"type\":\"record\",\"name\":\"");
	for (int i = 0; i < 400000; i++)
		tk_buffer_char(&schema, 'n');
	tk_buffer_string(&schema, ".V\",\"fields\":[{\"name\":\"id\",\"type\":[\"null\"");
	for (int i = 0; i < 100000; i++)
		tk_buffer_string(&schema, ",\"V\"");
	tk_buffer_append(&schema, "]}]}", 5);
	CHECK_INT(read_kind(&p, make_registered(TK_FORMAT_AVRO, schema.data, "", 1).value), TK_RECORD_DAMAGED);
	tk_buffer_free(&schema);
	close_pipe(&p);
}

static void
schemas_are_asked_for_once(void)
{
	TkBuffer	value = {0};
	TkBytes		unknown;
	Pipe		p;

	describe_pipe(&p, FORM_AVRO, false, false, samples, 1);
	(void) open_pipe(&p);
	nlookups = 0;
	for (int i = 0; i < 3000; i++)
	{
		/* The first thousand records have one unknown id, and the others have one each. */
		if (i == 1000)
			CHECK_INT(nlookups, 2);
		begin_registered(&value, i < 1000 ? 1 : i);
		unknown.data = value.data;
		unknown.len = value.len;
		CHECK(read_kind(&p, unknown) == TK_RECORD_DAMAGED &&
			  read_kind(&p, encode_change(&p, TK_INSERT).value) == TK_RECORD_ROW);
	}
	CHECK(nlookups < 2100);
	tk_buffer_free(&value);
	close_pipe(&p);
}

int
main(void)
{
	a_changed_column_changes_only_its_digest();
	all_formats_have_the_same_digests();
	records_tell_their_kind_position_and_source();
	other_records_are_foreign_or_damaged();
	spelling_does_not_matter_but_values_do();
	json_may_be_nested_deeply();
	columns_may_be_named_schema_and_payload();
	older_records_are_read_by_their_own_schemas();
	keys_are_the_same_in_all_formats();
	schemas_of_other_programs_are_read();
	small_inputs_cause_little_work();
	schemas_are_asked_for_once();
	return unit_done();
}
