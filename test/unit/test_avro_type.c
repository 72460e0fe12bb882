/*
 * test_avro_type.c
 *	  Tests how JSON is written in Avro, by schemas of other programs.  The
 *	  expected bytes follow from Avro's specification; produce/serialize.pl lets
 *	  another program read them.
 */
#include <setjmp.h>
#include <stdlib.h>

#include "records/format/avro_type.h"
#include "unit.h"

static TkAvroCaller caller;

/* Returns the bytes in hex, or the reason why there are none.  Each input lies at the end of its memory. */
static const char *
write_bytes(const char *schema_text, size_t schema_len, const char *json, size_t json_len)
{
	static char result[10000];
	TkAvroSchema schema = {0};
	TkBuffer	out = {0};
	TkBuffer	again = {0};
	TkBuffer	why = {0};
	char	   *schema_copy = malloc(schema_len + !schema_len);
	char	   *json_copy = malloc(json_len + !json_len);
	bool		ok;
	size_t		i;

	memcpy(schema_copy, schema_text, schema_len);
	memcpy(json_copy, json, json_len);
	ok = tk_avro_read_schema(&schema, schema_copy, schema_len, &why);
	free(schema_copy);
	ok = ok && tk_avro_write_json(&out, &schema, json_copy, json_len, &caller, &why);
	if (ok)
	{
		/* The second time there are defaults that have been written before. */
		CHECK(tk_avro_write_json(&again, &schema, json_copy, json_len, &caller, &why));
		CHECK_BYTES(again.data, again.len, out.data, out.len);
	}
	free(json_copy);
	result[0] = '\0';
	for (i = 0; ok && i < out.len && i < 4000; i++)
		sprintf(result + 2 * i, "%02x", (unsigned char) out.data[i]);
	if (!ok)
		snprintf(result, sizeof(result), "%.*s", (int) why.len, why.len ? why.data : "");
	tk_schema_free(&schema.pool);
	tk_buffer_free(&out);
	tk_buffer_free(&again);
	tk_buffer_free(&why);
	return result;
}

static const char *
write_json(const char *schema, const char *json)
{
	return write_bytes(schema, strlen(schema), json, strlen(json));
}

static void
scalars_have_their_own_encoding(void)
{
	CHECK_STR(write_json("\"null\"", "null"), "");
	CHECK_STR(write_json("\"boolean\"", " true "), "01");
	CHECK_STR(write_json("\"boolean\"", "false"), "00");
	CHECK_STR(write_json("\"int\"", "-64"), "7f");
	CHECK_STR(write_json("\"int\"", "2147483647"), "feffffff0f");
	CHECK_STR(write_json("{\"type\": \"long\"}", "-9223372036854775808"), "ffffffffffffffffff01");
	CHECK_STR(write_json("\"long\"", "9007199254740993"), "8280808080808020");
	CHECK_STR(write_json("\"float\"", "1.5"), "0000c03f");
	CHECK_STR(write_json("\"double\"", "-2"), "00000000000000c0");
	CHECK_STR(write_json("\"double\"", "\"-Infinity\""), "000000000000f0ff");
	CHECK_STR(write_json("\"string\"", "\"a\\u00e9\\n\""), "0861c3a90a");
	CHECK_STR(write_json("\"bytes\"", "\"\\\\x00ff\""), "0400ff");
	CHECK_STR(write_json("\"bytes\"", "\"\\\\x\""), "00");
	CHECK_STR(write_json("{\"type\":\"fixed\",\"name\":\"f\",\"size\":2}", "\"\\\\x00ff\""), "00ff");
	CHECK_STR(write_json("{\"type\":\"enum\",\"name\":\"e\",\"symbols\":[\"A\",\"B\"]}", "\"B\""), "02");
}

static void
a_value_of_another_type_is_refused(void)
{
	CHECK_STR(write_json("\"null\"", "0"), "expected null, found a number");
	CHECK_STR(write_json("\"boolean\"", "null"), "expected a boolean, found null");
	CHECK_STR(write_json("\"int\"", "2147483648"), "expected an integer of 32 bits, found a number");
	CHECK_STR(write_json("\"int\"", "1.0"), "expected an integer of 32 bits, found a number");
	CHECK_STR(write_json("\"int\"", "\"1\""), "expected an integer of 32 bits, found a string");
	CHECK_STR(write_json("\"long\"", "9223372036854775808"), "expected an integer of 64 bits, found a number");
	CHECK_STR(write_json("\"float\"", "1e39"), "expected a number of 32 bits, found a number");
	CHECK_STR(write_json("\"double\"", "\"inf\""), "expected a number of 64 bits, found a string");
	CHECK_STR(write_json("\"string\"", "1"), "expected a string, found a number");
	CHECK_STR(write_json("\"bytes\"", "\"00\""), "expected bytes like \"\\\\x00ff\", found a string");
	CHECK_STR(write_json("\"bytes\"", "\"\\\\x0\""), "expected bytes like \"\\\\x00ff\", found a string");
	CHECK_STR(write_json("{\"type\":\"fixed\",\"name\":\"f\",\"size\":2}", "\"\\\\x00\""),
			  "expected 2 bytes like \"\\\\x00ff\", found a string");
	CHECK_STR(write_json("{\"type\":\"enum\",\"name\":\"e\",\"namespace\":\"n\",\"symbols\":[\"A\",\"B\"]}", "\"C\""),
			  "expected a symbol of n.e, found a string");
	CHECK_STR(write_json("\"string\"", "\"x"), "it isn't JSON, or nested too deeply");
	CHECK_STR(write_json("\"string\"", ""), "it isn't JSON, or nested too deeply");
}

static void
decimals_keep_their_value(void)
{
	const char *decimal = "{\"type\":\"bytes\",\"logicalType\":\"decimal\",\"precision\":5,\"scale\":2}";
	const char *fixed = "{\"type\":\"fixed\",\"name\":\"m\",\"size\":4,\"logicalType\":\"decimal\",\"precision\":9,\"scale\":2}";
	const char *misfit = "expected a decimal with at most 3 digits before the point and 2 behind it, found a number";

	CHECK_STR(write_json(decimal, "12.5"), "0404e2");
	CHECK_STR(write_json(decimal, "\"-0.01\""), "02ff");
	CHECK_STR(write_json(decimal, "999.9900"), "0601869f");
	CHECK_STR(write_json(decimal, "1000"), misfit);
	CHECK_STR(write_json(decimal, "0.125"), misfit);
	CHECK_STR(write_json(fixed, "12.5"), "000004e2");
	CHECK_STR(write_json(fixed, "-1"), "ffffff9c");
	CHECK_STR(write_json("{\"type\":\"fixed\",\"name\":\"m\",\"size\":1,\"logicalType\":\"decimal\",\"precision\":9}", "200"),
			  "expected a decimal with at most 9 digits before the point and 0 behind it, found a number");
	/* Avro's libraries ignore a logical type that makes no sense. */
	CHECK_STR(write_json("{\"type\":\"bytes\",\"logicalType\":\"decimal\",\"precision\":1,\"scale\":2}", "\"\\\\x01\""), "0201");
}

static void
dates_and_times_are_read_as_postgresql_writes_them(void)
{
	CHECK_STR(write_json("{\"type\":\"int\",\"logicalType\":\"date\"}", "\"1970-01-11\""), "14");
	CHECK_STR(write_json("{\"type\":\"int\",\"logicalType\":\"date\"}", "10"), "14");
	CHECK_STR(write_json("{\"type\":\"int\",\"logicalType\":\"date\"}", "\"2023-02-29\""), "expected a date, found a string");
	CHECK_STR(write_json("{\"type\":\"int\",\"logicalType\":\"date\"}", "\"infinity\""), "expected a date, found a string");
	CHECK_STR(write_json("{\"type\":\"int\",\"logicalType\":\"time-millis\"}", "\"00:00:00.064\""), "8001");
	CHECK_STR(write_json("{\"type\":\"long\",\"logicalType\":\"time-micros\"}", "\"00:00:00.000001\""), "02");
	CHECK_STR(write_json("{\"type\":\"long\",\"logicalType\":\"time-micros\"}", "\"24:00:01\""), "expected a time, found a string");
	CHECK_STR(write_json("{\"type\":\"long\",\"logicalType\":\"timestamp-millis\"}", "\"1970-01-01T02:00:00.0019+02:00\""), "02");
	CHECK_STR(write_json("{\"type\":\"long\",\"logicalType\":\"timestamp-millis\"}", "\"1969-12-31T23:59:59.9999+00:00\""), "01");
	CHECK_STR(write_json("{\"type\":\"long\",\"logicalType\":\"timestamp-micros\"}", "\"1970-01-01T00:00:00.000001\""), "02");
	CHECK_STR(write_json("{\"type\":\"long\",\"logicalType\":\"timestamp-micros\"}", "\"1970-01-01T00:00:00+999999999999999999\""),
			  "expected a timestamp, found a string");
	CHECK_STR(write_json("{\"type\":\"long\",\"logicalType\":\"local-timestamp-micros\"}", "\"1970-01-01T00:00:00.000001\""), "02");
	CHECK_STR(write_json("{\"type\":\"long\",\"logicalType\":\"local-timestamp-micros\"}", "\"1970-01-01T00:00:00+00:00\""),
			  "expected a timestamp without time zone, found a string");
}

#define LOGICAL(type, logical) "{\"type\":\"" type "\",\"logicalType\":\"" logical "\"}"

static void
timestamps_may_have_the_forms_of_iso_8601(void)
{
	static const char *const zoned[] = {
		"\"2026-12-20T10:11:12Z\"", "\"2026-12-20t10:11:12z\"", "\"2026-12-20 10:11:12Z\"",
		"\"2026-12-20T10:11:12.000000000Z\"", "\"2026-12-20T15:41:12+0530\"", "\"2026-12-20T09:11:12-0100\"",
		"\"2026-12-20 11:11:12+01\"", "\"2026-12-20 09:11:12-01:00\""
	};
	const char *local = "expected a timestamp without time zone, found a string";
	char		expected[30];

	snprintf(expected, sizeof(expected), "%s", write_json("\"long\"", "1797761472000"));
	for (size_t i = 0; i < sizeof(zoned) / sizeof(zoned[0]); i++)
	{
		CHECK_STR(write_json(LOGICAL("long", "timestamp-millis"), zoned[i]), expected);
		CHECK_STR(write_json(LOGICAL("long", "local-timestamp-millis"), zoned[i]), local);
		CHECK_STR(write_json(LOGICAL("long", "local-timestamp-micros"), zoned[i]), local);
	}
	CHECK_STR(write_json(LOGICAL("long", "local-timestamp-millis"), "\"2026-12-20 10:11:12\""), expected);
	CHECK_STR(write_json(LOGICAL("long", "timestamp-millis"), "\"2026-12-20T10:11:12Z+01\""),
			  "expected a timestamp, found a string");
	CHECK_STR(write_json(LOGICAL("long", "timestamp-millis"), "\"2026-12-20T10:11:12Z0100\""),
			  "expected a timestamp, found a string");
}

static void
a_value_must_fit_its_logical_type(void)
{
	const char *fixed = "{\"type\":\"fixed\",\"name\":\"u\",\"size\":16,\"logicalType\":\"uuid\"}";
	const char *uuid = "\"123e4567-E89B-12d3-a456-426614174000\"";
	const char *misfit = "expected a uuid, found a string";
	char		expected[100];

	snprintf(expected, sizeof(expected), "%s", write_json("\"string\"", uuid));
	CHECK_STR(write_json(LOGICAL("string", "uuid"), uuid), expected);
	CHECK_STR(write_json(LOGICAL("string", "uuid"), "\"n/a\""), misfit);
	CHECK_STR(write_json(LOGICAL("string", "uuid"), "\"123e4567-e89b-12d3-a456-42661417400g\""), misfit);
	CHECK_STR(write_json(LOGICAL("string", "uuid"), "\"123e4567e-89b-12d3-a456-426614174000\""), misfit);
	CHECK_STR(write_json("[\"null\"," LOGICAL("string", "uuid") "]", "\"n/a\""),
			  "expected one of null, uuid, found a string");
	CHECK_STR(write_json(fixed, uuid), "123e4567e89b12d3a456426614174000");
	CHECK_STR(write_json(fixed, "\"\\\\x123e4567e89b12d3a456426614174000\""), "123e4567e89b12d3a456426614174000");
	CHECK_STR(write_json(fixed, "\"n/a\""), misfit);
	CHECK_STR(write_json(LOGICAL("int", "time-millis"), "86400000"), "80f0b252");
	CHECK_STR(write_json(LOGICAL("int", "time-millis"), "86400001"), "expected a time, found a number");
	CHECK_STR(write_json(LOGICAL("long", "time-micros"), "-1"), "expected a time, found a number");
	CHECK_STR(write_json(LOGICAL("int", "date"), "\"9999999-01-01\""), "expected a date, found a string");
}

static void
records_have_their_fields_in_the_order_of_the_schema(void)
{
	const char *schema = "{\"type\":\"record\",\"name\":\"r\",\"fields\":["
	"{\"name\":\"a\",\"type\":\"int\"},{\"name\":\"b\",\"type\":\"string\",\"default\":\"x\"},"
	"{\"name\":\"c\",\"type\":{\"type\":\"array\",\"items\":{\"type\":\"map\",\"values\":\"int\"}},\"default\":[]}]}";

	CHECK_STR(write_json(schema, "{\"c\": [{}, {\"k\": 3}], \"b\": \"\", \"a\": 1}"), "02" "00" "04" "00" "02" "026b" "06" "00" "00");
	CHECK_STR(write_json(schema, "{\"a\": 1}"), "02" "0278" "00");
	CHECK_STR(write_json(schema, "{}"), "the field \"a\" is missing and has no default");
	CHECK_STR(write_json(schema, "{\"a\": 1, \"d\": 2}"), "the schema has no field \"d\"");
	CHECK_STR(write_json(schema, "{\"a\": 1, \"c\": [{}, {\"k\": \"v\"}]}"),
			  "c[1].k: expected an integer of 32 bits, found a string");
	CHECK_STR(write_json(schema, "[]"), "expected an object for r, found an array");
	CHECK_STR(write_json("{\"type\":\"record\",\"name\":\"r\",\"fields\":[]}", "{}"), "");
}

static void
defaults_have_forms_of_their_own(void)
{
#define WITH_DEFAULT(type, value) \
	"{\"type\":\"record\",\"name\":\"r\",\"fields\":[{\"name\":\"a\",\"type\":" type ",\"default\":" value "}]}"

	CHECK_STR(write_json(WITH_DEFAULT("\"bytes\"", "\"\\u0000\\u00ff\xc3\xbf\\n\\\\z\""), "{}"), "0c00ffff0a5c7a");
	CHECK_STR(write_json(WITH_DEFAULT("{\"type\":\"bytes\",\"logicalType\":\"decimal\",\"precision\":4}", "\"\\u0001\""), "{}"), "0201");
	CHECK_STR(write_json(WITH_DEFAULT("\"bytes\"", "\"\\u0100\""), "{}"),
			  "a: expected bytes like \"\\\\x00ff\", found a string");
	CHECK_STR(write_json(WITH_DEFAULT("[\"string\",\"null\"]", "null"), "{}"), "02");
	CHECK_STR(write_json(WITH_DEFAULT(LOGICAL("string", "uuid"), "\"\""), "{}"), "00");
	/* A default that doesn't fit matters only if it is needed. */
	CHECK_STR(write_json(WITH_DEFAULT("\"int\"", "null"), "{\"a\": 1}"), "02");
	CHECK_STR(write_json(WITH_DEFAULT("\"int\"", "null"), "{}"), "a: expected an integer of 32 bits, found null");
	CHECK_STR(write_json(WITH_DEFAULT("\"r\"", "{}"), "{}"), "a.a: the default contains itself");
	CHECK_STR(write_json(WITH_DEFAULT("{\"type\":\"record\",\"name\":\"s\",\"fields\":[{\"name\":\"b\",\"type\":\"int\",\"default\":5}]}", "{}"),
						 "{}"), "0a");
}

static void
a_union_takes_the_first_type_that_fits(void)
{
	const char *events = "[{\"type\":\"record\",\"name\":\"n.Paid\",\"fields\":[{\"name\":\"id\",\"type\":\"int\"}]},"
	"{\"type\":\"record\",\"name\":\"n.Sent\",\"fields\":[{\"name\":\"id\",\"type\":\"int\"},"
	"{\"name\":\"by\",\"type\":\"string\",\"default\":\"\"}]},\"null\",\"string\",\"long\"]";

	CHECK_STR(write_json(events, "null"), "04");
	CHECK_STR(write_json(events, "\"x\""), "060278");
	CHECK_STR(write_json(events, "7"), "080e");
	CHECK_STR(write_json(events, "{\"id\": 1}"), "0002");
	CHECK_STR(write_json(events, "{\"id\": 1, \"by\": \"x\"}"), "02020278");
	CHECK_STR(write_json(events, "{\"n.Sent\": {\"id\": 1}}"), "020200");
	CHECK_STR(write_json(events, "{\"long\": 7}"), "080e");
	CHECK_STR(write_json(events, "{\"id\": \"x\"}"), "id: expected an integer of 32 bits, found a string");
	CHECK_STR(write_json(events, "{\"ids\": 1}"), "expected one of n.Paid, n.Sent, null, string, long, found an object");
	CHECK_STR(write_json("[\"null\",{\"type\":\"record\",\"name\":\"r\",\"fields\":[]}]", "{\"x\": 1}"), "the schema has no field \"x\"");
	CHECK_STR(write_json("[\"int\",\"long\",\"double\"]", "4294967296"), "028080808020");
	CHECK_STR(write_json("[\"int\",\"long\",\"double\"]", "0.5"), "04000000000000e03f");
	CHECK_STR(write_json("[\"null\",{\"type\":\"map\",\"values\":\"int\"}]", "{\"map\": 1}"), "0202066d61700200");
}

static void
a_union_does_not_round_a_number_that_it_can_hold(void)
{
	const char *wide = "[\"null\",\"double\",\"long\"]";
	const char *reals = "[\"float\",\"double\"]";

	CHECK_STR(write_json(wide, "9007199254740993"), "04" "8280808080808020");
	CHECK_STR(write_json(wide, "-9007199254740993"), "04" "8180808080808020");
	CHECK_STR(write_json(wide, "1152921504606847000"), "04" "b08080808080808020");
	CHECK_STR(write_json(wide, "9007199254740992"), "02" "0000000000004043");
	CHECK_STR(write_json(wide, "1"), "02" "000000000000f03f");
	CHECK_STR(write_json(wide, "18446744073709551617"), "02" "000000000000f043");
	CHECK_STR(write_json("[\"float\",\"int\"]", "16777217"), "02" "82808010");
	CHECK_STR(write_json(reals, "16777217"), "02" "0000001000007041");
	CHECK_STR(write_json(reals, "0.1000"), "00" "cdcccc3d");
	CHECK_STR(write_json(reals, "2.0"), "00" "00000040");
	CHECK_STR(write_json(reals, "0.1000000000000000000001"), "02" "9a9999999999b93f");
	CHECK_STR(write_json("[\"double\",{\"type\":\"bytes\",\"logicalType\":\"decimal\",\"precision\":19,\"scale\":1}]",
						 "900719925474099300.1"), "02" "10" "7d000000000003e9");
}

static void
parts_are_found_by_their_whole_names(void)
{
	const char *schema = "{\"type\":\"enum\",\"name\":\"e\",\"symbols\":[\"AB\",\"B\",\"A\",\"ABC\",\"B\"]}";

	CHECK_STR(write_json(schema, "\"AB\""), "00");
	CHECK_STR(write_json(schema, "\"B\""), "02");
	CHECK_STR(write_json(schema, "\"A\""), "04");
	CHECK_STR(write_json(schema, "\"ABC\""), "06");
	CHECK_STR(write_json(schema, "\"ABCD\""), "expected a symbol of e, found a string");
	CHECK_STR(write_json(schema, "\"\""), "expected a symbol of e, found a string");
	CHECK_STR(write_json(schema, "1"), "expected a symbol of e, found a number");
}

static jmp_buf cancelled;
static int	checks_left;

static void
cancel_in_time(void)
{
	if (checks_left-- == 0)
		longjmp(cancelled, 1);
}

/* Cancels at each possible moment.  The sanitizers would report lost memory. */
static void
the_caller_can_cancel_at_each_member(void)
{
	static const char text[] = "{\"type\":\"array\",\"items\":{\"type\":\"record\",\"name\":\"r\",\"fields\":["
	"{\"name\":\"a\",\"type\":\"int\"},{\"name\":\"b\",\"type\":[\"null\",\"int\"],\"default\":null}]}}";
	static const char json[] = "[{\"a\":1},{\"a\":2},{\"a\":3}]";
	static TkAvroCaller impatient = {.check_interrupts = cancel_in_time};
	static TkAvroSchema schema;
	static TkBuffer out;
	static TkBuffer why;
	static int	cancels;

	CHECK(tk_avro_read_schema(&schema, text, strlen(text), &why));
	if (setjmp(cancelled) != 0)
		cancels++;
	checks_left = cancels;
	out.len = 0;
	CHECK(tk_avro_write_json(&out, &schema, json, strlen(json), &impatient, &why));
	CHECK_INT(cancels, 7);
	CHECK_BYTES(out.data, out.len, "\6\2\0\4\0\6\0\0", 8);
	tk_schema_free(&schema.pool);
	tk_buffer_free(&out);
}

static void
types_can_refer_to_each_other(void)
{
	const char *tree = "{\"type\":\"record\",\"name\":\"Tree\",\"namespace\":\"a.b\",\"fields\":["
	"{\"name\":\"left\",\"type\":[\"null\",\"Tree\"],\"default\":null},"
	"{\"name\":\"right\",\"type\":[\"null\",\"a.b.Tree\"],\"default\":null}]}";
	const char *spaces = "{\"type\":\"record\",\"name\":\"x.R\",\"fields\":["
	"{\"name\":\"a\",\"type\":{\"type\":\"enum\",\"name\":\"E\",\"symbols\":[\"S\"]}},"
	"{\"name\":\"b\",\"type\":{\"type\":\"enum\",\"name\":\"E\",\"namespace\":\"y\",\"symbols\":[\"T\",\"U\"]}},"
	"{\"name\":\"c\",\"type\":\"E\"},{\"name\":\"d\",\"type\":\"y.E\"}]}";

	CHECK_STR(write_json(tree, "{\"left\": {\"right\": {}}}"), "02" "00" "02" "00" "00" "00");
	CHECK_STR(write_json(tree, "{\"left\": {\"right\": {\"left\": 1}}}"),
			  "left.right.left: expected one of null, a.b.Tree, found a number");
	CHECK_STR(write_json(spaces, "{\"a\":\"S\",\"b\":\"U\",\"c\":\"S\",\"d\":\"T\"}"), "00020000");
	CHECK_STR(write_json(spaces, "{\"a\":\"S\",\"b\":\"U\",\"c\":\"T\",\"d\":\"T\"}"), "c: expected a symbol of x.E, found a string");
}

static void
a_wrong_schema_is_refused(void)
{
	CHECK_STR(write_json("", "1"), "it isn't JSON, or nested too deeply");
	CHECK_STR(write_json("{\"type\":\"int\"", "1"), "it isn't JSON, or nested too deeply");
	CHECK_STR(write_json("\"Money\"", "1"), "it doesn't define the type \"Money\"");
	CHECK_STR(write_json("1", "1"), "a type is no name");
	CHECK_STR(write_json("{}", "1"), "a schema has no type");
	CHECK_STR(write_json("{\"type\":\"record\",\"fields\":[]}", "1"), "a type has no name");
	CHECK_STR(write_json("{\"type\":\"record\",\"name\":\"r\"}", "1"), "a type lacks the list \"fields\"");
	CHECK_STR(write_json("{\"type\":\"record\",\"name\":\"r\",\"fields\":[1]}", "1"), "a field has no name in \"r\"");
	CHECK_STR(write_json("{\"type\":\"record\",\"name\":\"r\",\"fields\":[{\"name\":\"a\"}]}", "1"), "a field, array or map has no type");
	CHECK_STR(write_json("{\"type\":\"enum\",\"name\":\"e\",\"symbols\":[1]}", "1"), "a symbol is no name in \"e\"");
	CHECK_STR(write_json("{\"type\":\"fixed\",\"name\":\"f\",\"size\":-1}", "1"), "there is no size for \"f\"");
	CHECK_STR(write_json("{\"type\":\"fixed\",\"name\":\"f\",\"size\":99999999999999999999}", "1"), "there is no size for \"f\"");
	CHECK_STR(write_json("{\"type\":\"array\"}", "1"), "a field, array or map has no type");
	CHECK_STR(write_json("[\"int\",[\"int\"]]", "1"), "a union is directly in another one");
	CHECK_STR(write_json("[{\"type\":\"fixed\",\"name\":\"f\",\"size\":1},{\"type\":\"fixed\",\"name\":\"f\",\"size\":2}]", "1"),
			  "there are two types with the name \"f\"");
}

/* Appends a text n times. */
static void
repeat(TkBuffer *b, const char *text, int n)
{
	while (n-- > 0)
		tk_buffer_string(b, text);
}

static void
neither_depth_nor_size_can_exhaust_the_stack_or_memory(void)
{
	TkBuffer	b = {0};
	int			i;

	repeat(&b, "[", 1000000);
	CHECK_STR(write_bytes(b.data, b.len, "1", 1), "it isn't JSON, or nested too deeply");
	CHECK_STR(write_bytes("\"int\"", 5, b.data, b.len), "it isn't JSON, or nested too deeply");

	/* Types that refer to each other are deeper than their text, and their defaults double with each of them. */
	b.len = 0;
	tk_buffer_string(&b, "[{\"type\":\"record\",\"name\":\"r\",\"fields\":[{\"name\":\"f0\",\"type\":"
					 "{\"type\":\"record\",\"name\":\"r0\",\"fields\":[{\"name\":\"a\",\"type\":\"boolean\",\"default\":true}]}}");
	for (i = 1; i <= 1000; i++)
	{
		char		field[300];

		snprintf(field, sizeof(field), ",{\"name\":\"f%d\",\"default\":{},\"type\":{\"type\":\"record\",\"name\":\"r%d\",\"fields\":["
				 "{\"name\":\"a\",\"type\":\"r%d\",\"default\":{}},{\"name\":\"b\",\"type\":\"r%d\",\"default\":{}}]}}", i, i, i - 1, i - 1);
		tk_buffer_string(&b, field);
	}
	tk_buffer_string(&b, "]},\"r1000\"]");
	CHECK(strstr(write_bytes(b.data, b.len, "{\"f0\": {}}", 10), ": the schema's defaults are too large") != NULL);
	CHECK(strstr(write_bytes(b.data, b.len, "{}", 2), ".a: it is nested too deeply") != NULL);

	b.len = 0;
	repeat(&b, " ", 1024 * 1024);
	tk_buffer_string(&b, "\"int\"");
	CHECK_STR(write_bytes(b.data, b.len, "1", 1), "it is too long");
	tk_buffer_free(&b);
}

static void
a_buffer_that_can_not_grow_is_an_error(void)
{
	/* A buffer that is full but for these bytes.  It has no others, because nobody reads what was written before. */
	char		end[8];
	TkBuffer	out = {(char *) ((uintptr_t) end - (TK_BUFFER_MAX - sizeof(end))), TK_BUFFER_MAX - sizeof(end), TK_BUFFER_MAX, false};
	TkAvroSchema schema = {0};
	TkBuffer	why = {0};

	CHECK(tk_avro_read_schema(&schema, "\"string\"", 8, &why));
	CHECK(!tk_avro_write_json(&out, &schema, "\"longer than that\"", 18, &caller, &why));
	CHECK_BYTES(why.data, why.len, "there is not enough memory", 26);
	tk_schema_free(&schema.pool);
	tk_buffer_free(&why);
}

int
main(void)
{
	scalars_have_their_own_encoding();
	a_value_of_another_type_is_refused();
	decimals_keep_their_value();
	dates_and_times_are_read_as_postgresql_writes_them();
	timestamps_may_have_the_forms_of_iso_8601();
	a_value_must_fit_its_logical_type();
	records_have_their_fields_in_the_order_of_the_schema();
	defaults_have_forms_of_their_own();
	a_union_takes_the_first_type_that_fits();
	a_union_does_not_round_a_number_that_it_can_hold();
	parts_are_found_by_their_whole_names();
	the_caller_can_cancel_at_each_member();
	types_can_refer_to_each_other();
	a_wrong_schema_is_refused();
	neither_depth_nor_size_can_exhaust_the_stack_or_memory();
	a_buffer_that_can_not_grow_is_an_error();
	return unit_done();
}
