/*
 * test_expand_json.c
 *	  Tests how the payload of an outbox is expanded.
 */
#include <stdio.h>

#include "records/envelope/expand_json.h"
#include "unit.h"

static const TkExpansion usual = {false, false};
static const TkExpansion keeping = {true, true};

/* Returns the result, or its schema, until the next call; "-" if the text isn't expanded. */
static const char *
expand(const char *text, TkExpansion expansion, bool wants_schema)
{
	static TkBuffer out;
	TkSchemaPool pool = {0};
	TkSchema	schema;

	tk_buffer_take_back(&out, 0);
	if (!tk_expand_json(&out, text, strlen(text), expansion, &pool, "payload", &schema))
		tk_buffer_char(&out, '-');
	else if (wants_schema)
	{
		out.len = 0;
		tk_append_connect_schema(&out, &schema);
	}
	tk_buffer_char(&out, '\0');
	tk_schema_free(&pool);
	return out.failed ? "failed" : out.data;
}

#define CHECK_EXPANDED(text, expected) CHECK_STR(expand(text, usual, false), expected)

static void
numbers_become_those_of_java(void)
{
	CHECK_EXPANDED("{\"a\": 19.90, \"b\": 1e2, \"c\": -0, \"d\": -0.0, \"e\": 12345678.9, \"f\": 0.0001}",
				   "{\"a\":19.9,\"b\":100.0,\"c\":0,\"d\":-0.0,\"e\":1.23456789E7,\"f\":1.0E-4}");
	CHECK_EXPANDED("{\"a\": 0.30000000000000004441, \"b\": 5e-324, \"c\": -1e400}",
				   "{\"a\":0.30000000000000004,\"b\":4.9E-324,\"c\":\"-Infinity\"}");
	CHECK_EXPANDED("{\"a\": -9223372036854775808}", "{\"a\":-9223372036854775808}");
	CHECK_EXPANDED("{\"a\": 9223372036854775808}", "-");
	CHECK_EXPANDED("{\"a\": [2147483647, -2147483648]}", "{\"a\":[2147483647,-2147483648]}");
	CHECK_EXPANDED("{\"a\": [2147483647, 2147483648]}", "-");
}

static void
strings_get_the_escapes_of_jackson(void)
{
	CHECK_EXPANDED("{\"\\u0061\": \"\\u00e9\\/\\u001f\\u000a\\u0022\\u0000\\ud83d\xF0\x9F\x90\x98\"}",
				   "{\"a\":\"\xC3\xA9/\\u001F\\n\\\"\\u0000\\uD83D\\uD83D\\uDC18\"}");
}

static void
members_without_a_type_are_left_out(void)
{
	CHECK_EXPANDED("{\"a\": null, \"b\": [], \"c\": {}, \"d\": [null, true]}", "{\"c\":{},\"d\":[null,true]}");
	CHECK_EXPANDED("{\"a\": [null]}", "-");
	CHECK_STR(expand("{\"a\": null, \"b\": [], \"c\": [null]}", keeping, false), "{\"a\":null,\"b\":[],\"c\":[null]}");
	CHECK_EXPANDED("{\"a\": 1, \"b\": 2, \"a\": \"last\"} and more", "{\"a\":\"last\",\"b\":2}");
}

static void
elements_share_a_schema(void)
{
	CHECK_EXPANDED("{\"a\": [{\"x\": 1, \"z\": null}, {\"y\": {\"p\": 1}}, {\"y\": {\"q\": 2}}]}",
				   "{\"a\":[{\"x\":1,\"y\":null},{\"x\":null,\"y\":{\"p\":1,\"q\":null}},"
				   "{\"x\":null,\"y\":{\"p\":null,\"q\":2}}]}");
	CHECK_STR(expand("{\"a\": [{\"x\": null}, {\"x\": []}, {\"x\": [1]}]}", keeping, false),
			  "{\"a\":[{\"x\":null},{\"x\":[]},{\"x\":[1]}]}");
	CHECK_EXPANDED("{\"a\": [[{\"x\": 1}], [{\"y\": 2}], []]}", "{\"a\":[[{\"x\":1}],[{\"x\":null}],[]]}");
	CHECK_EXPANDED("{\"a\": [{\"x\": 1}, {\"x\": \"1\"}]}", "-");
	CHECK_EXPANDED("{\"a\": [1, 1.5]}", "-");
	CHECK_STR(expand("{\"a\": [{\"b\": {}}, {}]}", usual, true),
			  "{\"schema\":{\"type\":\"struct\",\"fields\":[{\"type\":\"array\","
			  "\"items\":{\"type\":\"struct\",\"fields\":["
			  "{\"type\":\"struct\",\"fields\":[],\"optional\":true,\"name\":\"payload.a.b\",\"field\":\"b\"}],"
			  "\"optional\":false,\"name\":\"payload.a\"},\"optional\":true,\"field\":\"a\"}],\"optional\":true,"
			  "\"name\":\"payload\"},\"payload\":");
}

static void
all_else_is_not_expanded(void)
{
	static const char *const texts[] = {
		"", "[1]", " {}", "1", "{\"\": 1}", "{\"a\": 01}", "{\"a\": 1,}", "{\"a\": \"\xFF\"}"
	};
	const char *whole = "{\"a\": [{\"b\": \"\\u00e9\"}, {\"c\": -1.5e3}], \"d\": true}";
	char		part[64];

	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		CHECK_EXPANDED(texts[i], "-");
	for (int len = 0; len < (int) strlen(whole); len++)
	{
		snprintf(part, sizeof(part), "%.*s", len, whole);
		CHECK_EXPANDED(part, "-");
	}
}

/* Returns an object with so many levels. */
static char *
nest(TkBuffer *text, int levels)
{
	text->len = 0;
	for (int i = 0; i < levels; i++)
		tk_buffer_string(text, "{\"a\":");
	tk_buffer_char(text, '1');
	for (int i = 0; i < levels; i++)
		tk_buffer_char(text, '}');
	tk_buffer_char(text, '\0');
	return text->data;
}

static void
large_objects_are_no_danger(void)
{
	TkBuffer	text = {0};
	char		member[32];

	CHECK_EXPANDED(nest(&text, 100000), "-");
	(void) nest(&text, 1000);
	CHECK_EXPANDED(text.data, text.data);

	/* This would take minutes if each member were compared with all others. */
	text.len = 0;
	for (int i = 0; i < 100000; i++)
	{
		snprintf(member, sizeof(member), "%c\"m%d\":%d", i == 0 ? '{' : ',', i, i);
		tk_buffer_string(&text, member);
	}
	tk_buffer_append(&text, "}", 2);
	CHECK(strcmp(expand(text.data, usual, false), text.data) == 0);
	tk_buffer_free(&text);
}

int
main(void)
{
	numbers_become_those_of_java();
	strings_get_the_escapes_of_jackson();
	members_without_a_type_are_left_out();
	elements_share_a_schema();
	all_else_is_not_expanded();
	large_objects_are_no_danger();
	return unit_done();
}
