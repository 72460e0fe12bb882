/*
 * test_value.c
 *	  Tests that a typed value gives the same bytes as its text, and that damaged bytes do no harm.
 *
 * The texts come from the C library or are built beside the stored bytes.  records/typed_values.pl does the same with
 * PostgreSQL's own values.
 */
#include <stdlib.h>
#include <time.h>

#include "records/envelope/encode_row.h"
#include "records/value/value.h"
#include "records/value/value_form.h"
#include "unit.h"

#define ROUNDS			unit_rounds(5000)
#define TEXT_ROOM		400
#define NUMERIC_TYPMOD(precision, scale) (((precision) << 16 | (scale)) + 4)
#define US_PER_DAY		INT64_C(86400000000)

/* One value in both forms.  The typed one may point to "stored". */
typedef struct Sample
{
	TkValue		typed;
	TkBuffer	stored;
	TkBuffer	text;
} Sample;

static uint32_t
below(uint32_t n)
{
	return n > 0 ? random_u32() % n : 0;
}

static int64_t
any_magnitude(void)
{
	return (int64_t) random_u64() >> below(64);
}

#define append_printed(buffer, ...) \
	do { char printed[TEXT_ROOM]; tk_buffer_append(buffer, printed, (size_t) sprintf(printed, __VA_ARGS__)); } while (0)

static TkValue
bytes_value(char kind, const TkBuffer *bytes)
{
	TkValue		value = {.kind = kind,.len = (uint32_t) bytes->len,.data = bytes->len > 0 ? bytes->data : ""};

	return value;
}

static void
free_sample(Sample *sample)
{
	tk_buffer_free(&sample->stored);
	tk_buffer_free(&sample->text);
}

static void
make_integer(const TkType *type, Sample *sample)
{
	int64_t		n = type->kind == TK_KIND_BOOL ? below(2) : type->kind == TK_KIND_INTEGER ? (int32_t) any_magnitude() :
	any_magnitude();

	sample->typed.kind = TK_VALUE_INTEGER;
	sample->typed.integer = n;
	if (type->kind == TK_KIND_BOOL)
		tk_buffer_char(&sample->text, n != 0 ? 't' : 'f');
	else
		append_printed(&sample->text, "%lld", (long long) n);
}

static int
print_real(double number, char *text)
{
	return sprintf(text, "%.17g", number);
}

static void
make_real(const TkType *type, Sample *sample)
{
	double		number = (double) any_magnitude() / (double) (UINT64_C(1) << below(64));

	if (type->kind == TK_KIND_REAL)
		number = (float) number;
	sample->typed.kind = TK_VALUE_REAL;
	sample->typed.real.number = number;
	sample->typed.real.print = print_real;
	append_printed(&sample->text, "%.17g", number);
}

static void
make_time(const TkType *type, Sample *sample)
{
	static const int64_t units[] = {1, 10, 1000, 100000, 1000000};
	int64_t		days = (int64_t) below(below(2) ? 3000000 : 109000000) - 2451545;
	int64_t		us = (int64_t) (random_u64() % US_PER_DAY);
	time_t		seconds;
	struct tm	tm;

	us -= us % units[below(5)];
	seconds = (time_t) ((days + 10957) * 86400 + us / 1000000);
	gmtime_r(&seconds, &tm);
	tm.tm_year += 1900;
	sample->typed.kind = TK_VALUE_INTEGER;
	sample->typed.integer = type->kind == TK_KIND_DATE ? days :
		type->kind == TK_KIND_TIME ? us : days * US_PER_DAY + us;
	if (type->kind != TK_KIND_TIME)
		append_printed(&sample->text, "%04d-%02d-%02d%s", tm.tm_year > 0 ? tm.tm_year : 1 - tm.tm_year, tm.tm_mon + 1,
					   tm.tm_mday, type->kind == TK_KIND_DATE ? "" : " ");
	if (type->kind != TK_KIND_DATE)
	{
		append_printed(&sample->text, "%02d:%02d:%02d.%06d", tm.tm_hour, tm.tm_min, tm.tm_sec, (int) (us % 1000000));
		while (sample->text.data[sample->text.len - 1] == '0')
			sample->text.len--;
		sample->text.len -= sample->text.data[sample->text.len - 1] == '.';
	}
	if (type->kind == TK_KIND_TIMESTAMPTZ)
		tk_buffer_string(&sample->text, "+00");
	if (type->kind != TK_KIND_TIME && tm.tm_year <= 0)
		tk_buffer_string(&sample->text, " BC");
}

static void
make_bytes(const TkType *type, Sample *sample)
{
	bool		uuid = type->kind == TK_KIND_UUID;
	uint32_t	len = uuid ? 16 : below(200);

	if (!uuid)
		tk_buffer_string(&sample->text, "\\x");
	for (uint32_t i = 0; i < len; i++)
	{
		uint32_t	byte = below(256);

		tk_buffer_char(&sample->stored, (char) byte);
		append_printed(&sample->text, "%s%02x", uuid && i >= 4 && i <= 10 && i % 2 == 0 ? "-" : "", byte);
	}
	sample->typed = bytes_value(TK_VALUE_BYTES, &sample->stored);
}

static void
append_half_word(TkBuffer *out, int n)
{
	uint16_t	word = (uint16_t) n;

	tk_buffer_append(out, (const char *) &word, sizeof(word));
}

/* Appends the text and the stored bytes of a finite numeric, in the short or the long form. */
static void
add_numeric(TkBuffer *text, TkBuffer *stored)
{
	static const int powers[] = {1, 10, 100, 1000};
	int			groups[16] = {0};	/* eight before the point, and eight after it */
	int			whole = (int) below(33);
	int			scale = (int) below(33);
	uint32_t	zeros = below(8);
	bool		negative = whole > 0 && below(2);
	int			first = 0;
	int			end = 16;

	if (negative || whole == 0)
		tk_buffer_char(text, negative ? '-' : '0');
	for (int i = 32 - whole; i < 32 + scale; i++)
	{
		int			digit = whole > 0 && i == 32 - whole ? 1 + (int) below(9) : below(7) < zeros ? 0 : (int) below(10);

		append_printed(text, "%s%d", i == 32 ? "." : "", digit);
		groups[i / 4] += digit * powers[3 - i % 4];
	}
	while (first < end && groups[first] == 0)
		first++;
	while (end > first && groups[end - 1] == 0)
		end--;
	if (first == end)
		first = end = 7;
	if (below(2))
		append_half_word(stored, 0x8000 | negative << 13 | scale << 7 | ((7 - first) & 0x7F));
	else
	{
		append_half_word(stored, negative << 14 | scale);
		append_half_word(stored, 7 - first);
	}
	for (int i = first; i < end; i++)
		append_half_word(stored, groups[i]);
}

static void
make_numeric(const TkType *type, Sample *sample)
{
	static const char *const specials[] = {"NaN", "Infinity", NULL, "-Infinity"};
	uint32_t	special = below(40);

	if (special < 4 && specials[special] != NULL)
	{
		tk_buffer_string(&sample->text, specials[special]);
		append_half_word(&sample->stored, (int) (0xC000 | special << 12));
	}
	else
		add_numeric(&sample->text, &sample->stored);
	sample->typed = bytes_value(TK_VALUE_NUMERIC, &sample->stored);
}

/*
 * jsonb
 */
static uint32_t add_jsonb(TkBuffer *text, TkBuffer *stored, int depth);

static uint32_t
add_string(TkBuffer *text, TkBuffer *stored)
{
	static const char *const pieces[][2] = {
		{"a", "a"}, {"sixteen letters.", "sixteen letters."}, {"word", "word"}, {"\"", "\\\""}, {"\\", "\\\\"},
		{"\n", "\\n"}, {"\x1f", "\\u001f"}, {"\xc3\xa9", "\xc3\xa9"}, {"\xf0\x9f\x90\x98", "\xf0\x9f\x90\x98"},
		{"\xff", "\xff"}
	};
	uint32_t	choice = below(2) ? 3 : sizeof(pieces) / sizeof(pieces[0]);

	tk_buffer_char(text, '"');
	for (uint32_t n = below(6); n > 0; n--)
	{
		uint32_t	i = below(choice);

		tk_buffer_string(stored, pieces[i][0]);
		tk_buffer_string(text, pieces[i][1]);
	}
	tk_buffer_char(text, '"');
	return 0;
}

static void
align(TkBuffer *stored)
{
	while (stored->len % 4 != 0)
		tk_buffer_char(stored, 0);
}

/* Adds a container.  The flags are those of its header.  Beyond "depth" 3 it has one child, so that it gets deep. */
static void
add_container(TkBuffer *text, TkBuffer *stored, uint32_t flags, int depth)
{
	bool		object = flags == 0x20000000;
	bool		scalar = flags == 0x50000000;
	uint32_t	count = scalar || depth > 3 ? 1 : below(5);
	uint32_t	children = object ? 2 * count : count;
	uint32_t	words[9] = {flags | count};
	TkBuffer	texts[8] = {{0}};
	TkBuffer	data = {0};

	for (uint32_t i = 0; i < children; i++)
	{
		size_t		start = data.len;

		words[1 + i] = object && i < count ? add_string(&texts[i], &data) : add_jsonb(&texts[i], &data, depth - 1);
		words[1 + i] |= (uint32_t) (below(3) == 0 ? 0x80000000 | data.len : data.len - start);
	}
	tk_buffer_append(stored, (const char *) words, sizeof(uint32_t) * (1 + children));
	if (data.len > 0)
		tk_buffer_append(stored, data.data, data.len);
	tk_buffer_free(&data);

	if (!scalar)
		tk_buffer_char(text, object ? '{' : '[');
	for (uint32_t i = 0; i < count; i++)
	{
		if (i > 0)
			tk_buffer_string(text, ", ");
		for (uint32_t k = i; k < children; k += count)
		{
			if (k > i)
				tk_buffer_string(text, ": ");
			tk_buffer_append(text, texts[k].data, texts[k].len);
			tk_buffer_free(&texts[k]);
		}
	}
	if (!scalar)
		tk_buffer_char(text, object ? '}' : ']');
}

/* Adds a child of a container, and returns the type for its entry. */
static uint32_t
add_jsonb(TkBuffer *text, TkBuffer *stored, int depth)
{
	static const char *const words[] = {"false", "true", "null"};
	uint32_t	type = depth > 3 ? 5 : below(depth > 0 ? 6 : 5);

	if (type == 0)
		return add_string(text, stored);
	if (type == 1)
	{
		align(stored);
		tk_buffer_append(stored, below(4) ? "\0\0\0\0" : "\x81", 1);
		if (stored->data[stored->len - 1] == 0)
			tk_buffer_append(stored, "\0\0\0", 3);
		add_numeric(text, stored);
	}
	else if (type == 5)
	{
		align(stored);
		add_container(text, stored, below(2) ? 0x20000000 : 0x40000000, depth);
	}
	else
		tk_buffer_string(text, words[type - 2]);
	return type << 28;
}

static void
make_jsonb(const TkType *type, Sample *sample)
{
	if (below(4) == 0)
		add_container(&sample->text, &sample->stored, 0x50000000, 0);
	else
		add_container(&sample->text, &sample->stored, below(2) ? 0x20000000 : 0x40000000, below(20) ? 3 : 50);
	sample->typed = bytes_value(TK_VALUE_JSONB, &sample->stored);
}

/*
 * The tests
 */
typedef struct Maker
{
	TkKind		kind;
	int32_t		typmod;
	void		(*make) (const TkType *type, Sample *sample);
} Maker;

static const Maker makers[] = {
	{TK_KIND_BOOL, -1, make_integer}, {TK_KIND_INTEGER, -1, make_integer}, {TK_KIND_BIGINT, -1, make_integer},
	{TK_KIND_REAL, -1, make_real}, {TK_KIND_FLOAT, -1, make_real},
	{TK_KIND_DATE, -1, make_time}, {TK_KIND_TIME, -1, make_time}, {TK_KIND_TIME, 3, make_time},
	{TK_KIND_TIMESTAMP, -1, make_time}, {TK_KIND_TIMESTAMP, 2, make_time},
	{TK_KIND_TIMESTAMPTZ, -1, make_time}, {TK_KIND_TIMESTAMPTZ, 0, make_time},
	{TK_KIND_UUID, -1, make_bytes}, {TK_KIND_BYTEA, -1, make_bytes},
	{TK_KIND_NUMERIC, -1, make_numeric}, {TK_KIND_NUMERIC, NUMERIC_TYPMOD(50, 0), make_numeric},
	{TK_KIND_NUMERIC, NUMERIC_TYPMOD(50, 7), make_numeric}, {TK_KIND_NUMERIC, NUMERIC_TYPMOD(1000, 700), make_numeric},
	{TK_KIND_JSON, -1, make_jsonb}
};

/* Makes an array of up to three values.  Its text has each of them in quotes. */
static void
make_array(const Maker *maker, const TkType *element, Sample *array, Sample *samples, TkValue *elements)
{
	array->typed.kind = TK_VALUE_ARRAY;
	array->typed.len = below(4);
	array->typed.elements = elements;
	tk_buffer_char(&array->text, '{');
	for (uint32_t i = 0; i < array->typed.len; i++)
	{
		elements[i].kind = TK_VALUE_NULL;
		if (i > 0)
			tk_buffer_char(&array->text, ',');
		if (below(8) == 0)
		{
			tk_buffer_string(&array->text, "NULL");
			continue;
		}
		maker->make(element, &samples[i]);
		elements[i] = samples[i].typed;
		tk_buffer_char(&array->text, '"');
		for (size_t k = 0; k < samples[i].text.len; k++)
		{
			if (samples[i].text.data[k] == '"' || samples[i].text.data[k] == '\\')
				tk_buffer_char(&array->text, '\\');
			tk_buffer_char(&array->text, samples[i].text.data[k]);
		}
		tk_buffer_char(&array->text, '"');
	}
	tk_buffer_char(&array->text, '}');
}

/* Returns all bytes of the record for a row, with its headers. */
static TkBuffer
encode_row(const TkEncodeOptions *options, TkRelation *relation, TkValue one, TkValue many)
{
	TkValue		row[] = {one, many};
	TkTransaction transaction = {0};
	TkChange	change = {.operation = TK_INSERT,.relation = relation,.new = row};
	TkRecord	records[TK_MAX_RECORDS];
	TkBuffer	out = {0};

	(void) tk_encoder_plain.encode(options, relation->plan, &transaction, &change, &out, records);
	return out;
}

static void
both_forms_give_the_same_bytes(const Maker *maker, const TkEncodeOptions *options, const TkValueModes *modes)
{
	TkType		type = {.kind = maker->kind,.typmod = maker->typmod};
	TkColumn	columns[] = {
		{.name = "one",.number = 1,.type = type},
		{.name = "many",.number = 2,.type = {.kind = TK_KIND_ARRAY,.typmod = -1,.delimiter = ',',.element = &type}}
	};
	TkRelation	relation = {.schema = "s",.table = "t",.ncolumns = 2,.columns = columns,.topic = "p.s.t"};
	bool		same = true;

	tk_choose_form(&columns[0].type, modes);
	tk_choose_form(&columns[1].type, modes);
	relation.plan = tk_encoder_plain.plan(options, &relation);
	for (int round = 0; round < ROUNDS / 10 && same; round++)
	{
		Sample		samples[5] = {0};
		TkValue		elements[3];
		TkBuffer	typed;
		TkBuffer	text;

		maker->make(&type, &samples[0]);
		make_array(maker, &type, &samples[1], samples + 2, elements);
		typed = encode_row(options, &relation, samples[0].typed, samples[1].typed);
		text = encode_row(options, &relation, bytes_value(TK_VALUE_TEXT, &samples[0].text),
						  bytes_value(TK_VALUE_TEXT, &samples[1].text));
		same = !typed.failed && typed.len == text.len && memcmp(typed.data, text.data, text.len) == 0;
		if (!same)
			printf("kind %d, format %d, scalars %d: %.*s and %.*s\n", (int) type.kind, (int) options->format,
				   (int) options->scalars, (int) samples[0].text.len, samples[0].text.data,
				   (int) samples[1].text.len, samples[1].text.data);
		tk_buffer_free(&typed);
		tk_buffer_free(&text);
		for (int i = 0; i < 5; i++)
			free_sample(&samples[i]);
	}
	CHECK(same);
	tk_encoder_plain.free_plan(relation.plan);
}

/* The sanitizers see a read outside the value, because its memory has exactly its size. */
static void
damaged_bytes_are_read_within_their_bounds(void)
{
	static const int styles[] = {0, TK_STYLE_INLINE_JSON, TK_STYLE_DEBEZIUM};
	int			refused = 0;

	for (int round = 0; round < 10 * ROUNDS; round++)
	{
		TkType		type = {.kind = below(20) ? TK_KIND_JSON : TK_KIND_NUMERIC,.typmod = -1};
		Sample		sample = {0};
		TkBuffer	out = {0};
		char	   *exact;

		if (!tk_buffer_grow(&sample.text, 1) || !tk_buffer_grow(&sample.stored, 1))
			abort();
		(type.kind == TK_KIND_JSON ? make_jsonb : make_numeric) (&type, &sample);
		for (uint32_t n = below(4); n > 0; n--)
			sample.stored.data[below(sample.typed.len)] ^= (char) (1 << below(8));
		if (below(4) == 0)
			sample.typed.len = below(sample.typed.len);
		exact = malloc(sample.typed.len > 0 ? sample.typed.len : 1);
		sample.typed.data = memcpy(exact, sample.stored.data, sample.typed.len);
		tk_json_value(&out, &type, &sample.typed, styles[below(3)]);
		refused += out.failed && !tk_is_json_null(&sample.typed);
		free(exact);
		free_sample(&sample);
		tk_buffer_free(&out);
	}
	CHECK(refused > ROUNDS);
}

static void
values_are_equal_if_their_texts_are(void)
{
	/* 1.0 in the short and in the long form, and 1.00 */
	static const uint16_t stored[][3] = {{0x8080, 1}, {0x0001, 0, 1}, {0x8100, 1}};
	TkValue		numerics[] = {
		{.kind = TK_VALUE_NUMERIC,.len = 4,.data = (const char *) stored[0]},
		{.kind = TK_VALUE_NUMERIC,.len = 6,.data = (const char *) stored[1]},
		{.kind = TK_VALUE_NUMERIC,.len = 4,.data = (const char *) stored[2]}
	};
	TkValue		arrays[] = {
		{.kind = TK_VALUE_ARRAY,.len = 1,.elements = numerics},
		{.kind = TK_VALUE_ARRAY,.len = 1,.elements = numerics + 1},
		{.kind = TK_VALUE_ARRAY,.len = 1,.elements = numerics + 2},
		{.kind = TK_VALUE_ARRAY,.len = 2,.elements = numerics}
	};
	TkValue		zero = {.kind = TK_VALUE_REAL,.real = {0.0, print_real}};
	TkValue		minus_zero = {.kind = TK_VALUE_REAL,.real = {-0.0, print_real}};
	TkValue		null = {.kind = TK_VALUE_NULL};

	CHECK(tk_values_equal(&numerics[0], &numerics[1]));
	CHECK(!tk_values_equal(&numerics[0], &numerics[2]));
	CHECK(tk_values_equal(&arrays[0], &arrays[1]));
	CHECK(!tk_values_equal(&arrays[0], &arrays[2]));
	CHECK(!tk_values_equal(&arrays[0], &arrays[3]));
	CHECK(!tk_values_equal(&arrays[3], &arrays[0]));
	CHECK(tk_values_equal(&zero, &zero));
	CHECK(!tk_values_equal(&zero, &minus_zero));
	CHECK(tk_values_equal(&null, &null));
	CHECK(!tk_values_equal(&null, &zero));
}

/* The digits that a transaction keeps must follow its numbers. */
static void
repeated_numbers_are_written_as_printf_would(void)
{
	TkDigits	last = {0};
	int64_t		n = 0;
	int			different = 0;

	for (int round = 0; round < 20 * ROUNDS; round++)
	{
		char		written[TK_DIGITS_ROOM + 1];
		char		expected[TK_DIGITS_ROOM];

		*tk_write_repeated_signed(written, &last, n) = '\0';
		snprintf(expected, sizeof(expected), "%lld", (long long) n);
		different += strcmp(written, expected) != 0;
		n = below(3) == 0 ? n : below(2) ? (int64_t) -(uint64_t) n : any_magnitude();
	}
	CHECK_INT(different, 0);
}

/* Short texts are copied by words and long ones by blocks, and the last of these overlaps. */
static void
an_escape_is_found_at_each_place_of_each_length(void)
{
	static const char *const specials[][2] = {
		{"\"", "\\\""}, {"\\", "\\\\"}, {"\x1f", "\\u001f"}, {"\xff", "\xef\xbf\xbd"}
	};
	static const char plain[] = "abcdefghijklmnopqrstuvwxyz !#[]~\x7f" "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ";
	int			different = 0;

	for (int len = 1; len <= 4 * TK_BLOCK; len++)
	{
		for (int i = 0; i < 4 * len; i++)
		{
			int			at = i / 4;
			char	   *text = memcpy(malloc((size_t) len), plain, (size_t) len);
			TkBuffer	out = {0};
			char		expected[TEXT_ROOM];

			text[at] = specials[i % 4][0][0];
			tk_json_string(&out, text, (size_t) len);
			snprintf(expected, sizeof(expected), "\"%.*s%s%.*s\"", at, plain, specials[i % 4][1],
					 len - at - 1, plain + at + 1);
			different += !tk_text_equals(out.data, out.len, expected);
			free(text);
			tk_buffer_free(&out);
		}
	}
	CHECK_INT(different, 0);
}

int
main(void)
{
	(void) unit_seed();
	for (size_t i = 0; i < sizeof(makers) / sizeof(makers[0]); i++)
	{
		for (int variant = 0; variant < 10; variant++)
		{
			TkEncodeOptions options = {.scalars = (TkScalars) (variant % 2),.format = (TkFormat) (variant / 2 % 4)};
			TkValueModes usual = {0};
			TkValueModes other = {.decimals = 1 + below(2),.times = 1 + below(5),.binaries = 1 + below(3)};
			TkValueModes bigints = {.string_bigints = true};

			options.json = variant < 8 ? TK_JSON_DEFAULT : TK_JSON_STRING;
			both_forms_give_the_same_bytes(&makers[i], &options, &usual);
			if (makers[i].kind == TK_KIND_BIGINT)
				both_forms_give_the_same_bytes(&makers[i], &options, &bigints);
			if (options.scalars == TK_SCALARS_DEBEZIUM && makers[i].kind != TK_KIND_JSON)
				both_forms_give_the_same_bytes(&makers[i], &options, &other);
		}
	}
	damaged_bytes_are_read_within_their_bounds();
	values_are_equal_if_their_texts_are();
	repeated_numbers_are_written_as_printf_would();
	an_escape_is_found_at_each_place_of_each_length();
	return unit_done();
}
