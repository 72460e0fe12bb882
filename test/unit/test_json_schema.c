/*
 * test_json_schema.c
 *	  Tests schemas in the language JSON Schema, and records that fit them.
 *	  formats/protobuf.pl has them checked by a validator.
 */
#include "records/envelope/encode.h"
#include "records/schema/schema.h"
#include "unit.h"

static void
the_schema_says_what_confluent_s_converter_would_say(void)
{
	static const TkSchema string = {.type = TK_SCHEMA_STRING,.optional = true};
	static const TkSchemaParameter scale[] = {{"scale", "2"}};
	static const TkSchema columns[] = {
		{.type = TK_SCHEMA_INT32,.field = "id"},
		{.type = TK_SCHEMA_DOUBLE,.field = "ratio"},
		{.type = TK_SCHEMA_ARRAY,.field = "tags",.optional = true,.nchildren = 1,.children = &string},
		{.type = TK_SCHEMA_MAP,.field = "\"m\"",.nchildren = 1,.children = &string},
		{
			.type = TK_SCHEMA_BYTES,.field = "total",.name = "Decimal",.version = 1,.doc = "a number",
			.default_value = "\"AA==\"", TK_SCHEMA_PARAMETERS(scale)
		}
	};
	static const TkSchema row = {.type = TK_SCHEMA_STRUCT,.name = "shop.Value", TK_SCHEMA_FIELDS(columns)};
	const char *expected =
	"{\"$schema\":\"http://json-schema.org/draft-07/schema#\",\"type\":\"object\",\"title\":\"shop.Value\",\"properties\":{"
	"\"id\":{\"type\":\"integer\",\"connect.type\":\"int32\",\"connect.index\":0},"
	"\"ratio\":{\"oneOf\":[{\"type\":\"null\"},{\"type\":\"number\",\"connect.type\":\"float64\"}],\"connect.index\":1},"
	"\"tags\":{\"oneOf\":[{\"type\":\"null\"},{\"type\":\"array\",\"items\":"
	"{\"oneOf\":[{\"type\":\"null\"},{\"type\":\"string\"}]}}],\"connect.index\":2},"
	"\"\\\"m\\\"\":{\"type\":\"object\",\"connect.type\":\"map\",\"additionalProperties\":"
	"{\"oneOf\":[{\"type\":\"null\"},{\"type\":\"string\"}]},\"connect.index\":3},"
	"\"total\":{\"type\":\"string\",\"title\":\"Decimal\",\"description\":\"a number\",\"default\":\"AA==\","
	"\"connect.type\":\"bytes\",\"connect.version\":1,\"connect.parameters\":{\"scale\":\"2\"},\"connect.index\":4}"
	"},\"additionalProperties\":false}";
	TkBuffer	out = {0};

	tk_json_schema(&out, &row);
	CHECK_BYTES(out.data, out.len, expected, strlen(expected));
	tk_buffer_free(&out);
}

/* Encodes an UPDATE of a row whose only column "c" is NOT NULL, and checks the new row. */
static void
check_row(TkType type, TkValue value, const char *expected, int line)
{
	TkEncodeOptions options = {.pipeline = "p",.database = "d",.version = "1",.format = TK_FORMAT_JSON_SCHEMA};
	TkColumn	column = {.name = "c",.number = 1,.type = type,.not_null = true};
	TkRelation	relation = {.schema = "s",.table = "t",.replica_identity = 'd',.ncolumns = 1,.columns = &column,.topic = "p.s.t"};
	TkTransaction transaction = {.xid = 1};
	TkChange	change = {.operation = TK_UPDATE,.relation = &relation,.new = &value};
	TkRecord	records[TK_MAX_RECORDS];
	TkBuffer	out = {0};
	void	   *plan = tk_encoder_debezium.plan(&options, &relation);
	const char *row;

	tk_encoder_debezium.schemas(plan)->value.id = 0x01020304;
	(void) tk_encoder_debezium.encode(&options, plan, &transaction, &change, &out, records);
	CHECK(!out.failed);
	tk_buffer_char(&out, '\0');
	CHECK_BYTES(out.data, 5, "\0\1\2\3\4", 5);
	row = strstr(out.data + 5, "\"after\":") + 8;
	unit_check_bytes(row, (size_t) (strstr(row, ",\"source\"") - row), expected, strlen(expected), __FILE__, line, expected);
	tk_encoder_debezium.free_plan(plan);
	tk_buffer_free(&out);
}

#define SCALAR(k) ((TkType) {.kind = TK_KIND_##k,.typmod = -1})
#define ARRAY_OF(k) ((TkType) {.kind = TK_KIND_ARRAY,.typmod = -1,.delimiter = ',',.element = &SCALAR(k)})
#define ROW(type, text, expected) check_row(type, (TkValue) {TK_VALUE_TEXT, strlen(text), text}, expected, __LINE__)
#define UNCHANGED(type, expected) check_row(type, (TkValue) {.kind = TK_VALUE_UNCHANGED}, expected, __LINE__)

static void
each_value_has_the_type_that_the_schema_says(void)
{
	ROW(SCALAR(INTEGER), "1", "{\"c\":1}");
	ROW(SCALAR(FLOAT), "1.5", "{\"c\":1.5}");
	ROW(SCALAR(FLOAT), "NaN", "{\"c\":null}");
	ROW(ARRAY_OF(REAL), "{1,-Infinity}", "{\"c\":[1,null]}");
	ROW(ARRAY_OF(INTEGER), "{{1},{2}}", "{\"c\":[null,null]}");
	ROW(SCALAR(JSON), "null", "{\"c\":\"null\"}");

	UNCHANGED(SCALAR(TEXT), "{\"c\":\"__debezium_unavailable_value\"}");
	UNCHANGED(SCALAR(BYTEA), "{\"c\":\"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==\"}");
	UNCHANGED(ARRAY_OF(TEXT), "{\"c\":[\"__debezium_unavailable_value\"]}");
	UNCHANGED(SCALAR(HSTORE), "{\"c\":{\"__debezium_unavailable_value\":\"__debezium_unavailable_value\"}}");
	UNCHANGED(ARRAY_OF(BOOL), "{\"c\":[false]}");
}

int
main(void)
{
	the_schema_says_what_confluent_s_converter_would_say();
	each_value_has_the_type_that_the_schema_says();
	return unit_done();
}
