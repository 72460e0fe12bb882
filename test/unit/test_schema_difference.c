/*
 * test_schema_difference.c
 *	  Tests how the difference of two schemas is told.
 */
#include "kafka/schemas/schema_difference.h"
#include "unit.h"

#define ROW(fields)	"{\"type\":\"record\",\"name\":\"Row\",\"fields\":[" fields "]}"
#define FIELD(name, type)	"{\"name\":\"" name "\",\"type\":" type "}"
#define ENVELOPE(row)	"{\"type\":\"record\",\"name\":\"E\",\"fields\":[" FIELD("before", "[\"null\"," row "]") "," \
	FIELD("after", "[\"null\",\"Row\"]") "]}"

static void
differences_are_named(void)
{
	static const struct
	{
		const char *old;
		const char *new;
		const char *difference;
	}			cases[] = {
		{ROW(FIELD("a", "\"int\"")), ROW(FIELD("a", "\"int\"")), ""},
		{ROW(FIELD("a", "\"int\"")), ROW(FIELD("a", "\"int\"") "," FIELD("b", "\"int\"") "," FIELD("c", "\"int\"")), "added b, c"},
		{ROW(FIELD("a", "\"int\"") "," FIELD("b", "\"int\"")), ROW(FIELD("b", "\"long\"") "," FIELD("c", "\"int\"")),
		"changed b; added c; removed a"},
		{ENVELOPE(ROW(FIELD("a", "\"int\""))), ENVELOPE(ROW(FIELD("a", "[\"null\",\"int\"]"))), "changed before.a"},
		{"{\"type\":\"object\",\"properties\":{\"a\":{\"type\":\"integer\"}}}",
		"{\"type\":\"object\",\"properties\":{\"a\":{\"type\":\"string\"},\"b\":{\"type\":\"string\"}}}", "changed a; added b"},
		{"{\"type\":\"object\",\"properties\":{\"row\":{\"type\":\"object\",\"properties\":{\"a\":{}}}}}",
		"{\"type\":\"object\",\"properties\":{\"row\":{\"type\":\"object\",\"properties\":{\"z\":{}}}}}", "added row.z; removed row.a"},
		{ROW("{\"name\":\"a\\u00e9\\n\"}"), ROW(""), "removed a???"},
		{"\"int\"", "\"long\"", ""},
		{"syntax = \"proto3\";", "message A {}", ""},
		{ROW("7,[],{}"), ROW("null"), ""},
	};
	char		out[100];
	size_t		i;

	for (i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
	{
		tk_schema_difference(cases[i].old, cases[i].new, out, sizeof(out));
		CHECK_STR(out, cases[i].difference);
	}

	/* Fields with a default do no harm, so they come last. */
	tk_schema_difference(ROW(FIELD("a", "1") "," FIELD("gone", "1")),
						 ROW(FIELD("harmless", "1,\"default\":null") "," FIELD("a", "2") "," FIELD("required", "1")),
						 out, sizeof(out));
	CHECK_STR(out, "changed a; added required; removed gone; added harmless");

	/* Names that don't fit are left out. */
	tk_schema_difference(ROW(""), ROW(FIELD("first", "1") "," FIELD("second", "1") "," FIELD("x", "1")), out, 15);
	CHECK_STR(out, "added first, x");
	tk_schema_difference(ROW(""), ROW(FIELD("first", "1")), out, 5);
	CHECK_STR(out, "");
}

int
main(void)
{
	differences_are_named();
	return unit_done();
}
