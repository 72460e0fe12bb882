/*
 * test_mask.c
 *	  Tests what takes the place of a masked value, and what records show of
 *	  such a column.
 */
#include "records/envelope/encode.h"
#include "records/value/mask.h"
#include "unit.h"

/* No hash, but it shows which bytes it got: their number in all digits but the first, which is the first byte. */
static void
fake_hash(const char *text, size_t len, char *digits)
{
	memset(digits, '0' + (char) len, TK_HASH_DIGITS);
	digits[0] = text[0];
}

static const TkMask omitted = {.kind = TK_MASK_OMIT};
static const TkMask hashed = {.kind = TK_MASK_HASH};
static const TkMask replaced = {.kind = TK_MASK_REPLACE,.text = "***"};
static const TkMask cut = {.kind = TK_MASK_TRUNCATE,.length = 3};
static const TkMask *const masks[] = {&omitted, &hashed, &replaced, &cut};

#define LENGTH(array) (sizeof(array) / sizeof((array)[0]))

static TkValue
text_value(const char *text)
{
	TkValue		value = {TK_VALUE_TEXT, (uint32_t) strlen(text), text};

	return value;
}

static void
check_masked(const TkMask *mask, const char *text, const char *expected)
{
	char		digits[TK_HASH_DIGITS];
	TkValue		value = text_value(text);
	TkValue		masked = tk_mask_value(mask, &value, fake_hash, digits);

	CHECK_INT(masked.kind, TK_VALUE_TEXT);
	CHECK_BYTES(masked.data, masked.len, expected, strlen(expected));
}

static void
a_text_is_cut_between_characters(void)
{
	check_masked(&cut, "", "");
	check_masked(&cut, "ab", "ab");
	check_masked(&cut, "abc", "abc");
	check_masked(&cut, "abcd", "abc");
	check_masked(&cut, "Zo\xC3\xAB Meier", "Zo\xC3\xAB");
	check_masked(&cut, "\xF0\x9F\x90\x98\xE2\x82\xAC\xC3\xA9x", "\xF0\x9F\x90\x98\xE2\x82\xAC\xC3\xA9");
	check_masked(&cut, "\xC3\xC3\xC3\xC3", "\xC3\xC3\xC3");
}

static void
other_texts_take_its_place(void)
{
	static const TkMask nothing = {.kind = TK_MASK_REPLACE,.text = ""};
	char		expected[TK_HASH_DIGITS + 1];

	check_masked(&replaced, "secret", "***");
	check_masked(&nothing, "secret", "");
	memset(expected, '6', TK_HASH_DIGITS);
	expected[0] = 's';
	expected[TK_HASH_DIGITS] = '\0';
	check_masked(&hashed, "secret", expected);
}

static void
nothing_is_made_of_null_and_of_what_is_missing(void)
{
	static const char kinds[] = {TK_VALUE_NULL, TK_VALUE_UNCHANGED};

	for (size_t i = 0; i < LENGTH(masks); i++)
		for (size_t j = 0; j < LENGTH(kinds); j++)
		{
			TkValue		value = {kinds[j], 0, NULL};
			TkValue		masked = tk_mask_value(masks[i], &value, fake_hash, NULL);

			CHECK_INT(masked.kind, kinds[j]);
			CHECK(masked.data == NULL);
		}
}

static void
an_omitted_value_is_gone_even_where_somebody_asks_for_it(void)
{
	TkValue		value = text_value("secret");
	TkValue		masked = tk_mask_value(&omitted, &value, fake_hash, NULL);

	CHECK_INT(masked.kind, TK_VALUE_NULL);
	CHECK(masked.data == NULL);
}

/* Encodes an INSERT of (1, 42, {"a":1}, x), with masks for the last three columns. */
static void
check_record(const TkEncoder *encoder, TkEncodeOptions options, const char *expected_key, const char *expected_part)
{
	static const int keys[] = {0, 1};
	TkColumn	columns[] = {
		{.name = "id",.type = {.kind = TK_KIND_INTEGER},.identity = true,.not_null = true},
		{.name = "person",.type = {.kind = TK_KIND_INTEGER},.identity = true,.not_null = true},
		{.name = "notes",.type = {.kind = TK_KIND_JSON}},
		{.name = "secret",.type = {.kind = TK_KIND_TEXT}}
	};
	TkRelation	relation = {
		.schema = "public",.table = "t",.topic = "t",.replica_identity = 'd',
		.ncolumns = 4,.columns = columns,.nkeys = 2,.keys = keys
	};
	TkValue		row[] = {text_value("1"), text_value("ab12"), text_value("***"), text_value("x")};
	TkChange	change = {.operation = TK_INSERT,.relation = &relation,.new = row};
	TkTransaction transaction = {.commit_lsn = 1};
	TkRecord	records[TK_MAX_RECORDS];
	TkBuffer	out = {0};
	void	   *plan;

	tk_mask_column(&columns[1], &hashed);
	tk_mask_column(&columns[2], &replaced);
	tk_mask_column(&columns[3], &omitted);
	plan = encoder->plan(&options, &relation);
	CHECK_INT(encoder->encode(&options, plan, &transaction, &change, &out, records), 1);
	CHECK_BYTES(out.data + records[0].key.at, records[0].key.len, expected_key, strlen(expected_key));
	tk_buffer_char(&out, '\0');
	if (!CHECK(strstr(out.data + records[0].value.at, expected_part) != NULL))
		printf("\t%s\n", out.data + records[0].value.at);
	CHECK(strstr(out.data, "secret") == NULL);
	encoder->free_plan(plan);
	tk_buffer_free(&out);
}

static void
masked_columns_are_strings_and_omitted_ones_leave_no_trace(void)
{
	TkEncodeOptions options = {.pipeline = "p",.database = "d",.version = "1"};

	check_record(&tk_encoder_plain, options, "{\"id\":1,\"person\":\"ab12\"}", "{\"id\":1,\"person\":\"ab12\",\"notes\":\"***\"}");
	check_record(&tk_encoder_debezium, options, "{\"id\":1,\"person\":\"ab12\"}",
				 "\"after\":{\"id\":1,\"person\":\"ab12\",\"notes\":\"***\"}");
	options.scalars = TK_SCALARS_DEBEZIUM;
	options.schemas = true;
	check_record(&tk_encoder_debezium, options,
				 "{\"schema\":{\"type\":\"struct\",\"fields\":[{\"type\":\"int32\",\"optional\":false,\"field\":\"id\"},"
				 "{\"type\":\"string\",\"optional\":false,\"field\":\"person\"}],\"optional\":false,\"name\":\"t.Key\"},"
				 "\"payload\":{\"id\":1,\"person\":\"ab12\"}}",
				 "{\"type\":\"string\",\"optional\":false,\"field\":\"person\"},"
				 "{\"type\":\"string\",\"optional\":true,\"field\":\"notes\"}],\"optional\":true,\"name\":\"t.Value\",\"field\":\"after\"}");
}

int
main(void)
{
	a_text_is_cut_between_characters();
	other_texts_take_its_place();
	nothing_is_made_of_null_and_of_what_is_missing();
	an_omitted_value_is_gone_even_where_somebody_asks_for_it();
	masked_columns_are_strings_and_omitted_ones_leave_no_trace();
	return unit_done();
}
