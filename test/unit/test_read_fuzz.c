/*
 * test_read_fuzz.c
 *	  Passes damaged keys, values, headers and schemas of all formats to the reader of kafka.verify().
 *
 * It runs with the sanitizers, and each input lies in an allocation of exactly its size.
 *
 * TK_FUZZ_ROUNDS sets another number of rounds.
 */
#include <ctype.h>

#include "mutate.h"
#include "read_fixture.h"
#include "records/envelope/encode_delete.h"
#include "records/json/json.h"

#define DEFAULT_ROUNDS	40000
#define ROUNDS_PER_TABLE 200

static long kinds[TK_RECORD_DAMAGED + 1];
static long keys_read;
static long deletes;
static long wrong;

/* Changes of single bytes seldom make another valid text, so words of the languages are put in, too. */
static void
replace_word(TkBuffer *b)
{
	static const char *const words[] = {
		"null", "true", "-0.0e-99999999999999999999", "[", "]", "{", "}", "{}", "[]", "\"\"", "\\u0000",
		"\\ud800", "\\n", "bytes", "2000",
		"schema", "payload", "after", "id", "id_1", "Value", "Key", "int", "long", "float", "double", "boolean",
		"string", "array", "map", "record", "int32", "int64", "bool", "optional", "repeated", "message", "option",
		"1", "Decimal", "pg_json", "scale", "items", "oneOf", "\x80\x80\x80\x80\x80\x80\x80\x80\x20"
	};
	const char *word = words[random_u32() % COUNT(words)];
	size_t		len = strlen(word);
	size_t		start = random_u32() % (b->len + 1);
	size_t		end = start;

	while (start > 0 && isalnum((unsigned char) b->data[start - 1]))
		start--;
	while (end < b->len && isalnum((unsigned char) b->data[end]))
		end++;
	if (tk_buffer_room(b, len) == NULL || b->data == NULL)
		abort();
	memmove(b->data + start + len, b->data + end, b->len - end);
	memcpy(b->data + start, word, len);
	b->len = b->len + len - (end - start);
}

/* Returns a copy that the caller must free, perhaps with some damage. */
static TkBytes
copy_bytes(TkBytes bytes, bool damaged)
{
	TkBuffer	b = {0};

	if (bytes.data == NULL)
		return bytes;
	if (bytes.len > 0)
		tk_buffer_append(&b, bytes.data, bytes.len);
	if (damaged && random_u32() % 2 == 0)
		replace_word(&b);
	else if (damaged)
		mutate(&b);
	bytes.data = exact_copy(&b);
	bytes.len = b.len;
	tk_buffer_free(&b);
	return bytes;
}

static void
free_bytes(TkBytes bytes)
{
	free((void *) bytes.data);
}

/* A key that has a digest can be written as JSON, and that is either refused as a DELETE or encoded. */
static void
read_key(Pipe *p, TkBytes key)
{
	TkTransaction transaction = {0};
	TkChange	change = {.relation = &p->relation};
	TkKeyDigest digest;
	TkBuffer	json = {0};
	TkBytes		copy;
	bool		read = tk_digest_key(p->reader, key, &digest);

	wrong += tk_append_key_json(p->reader, key, &json) != read;
	if (read)
	{
		keys_read++;
		copy.data = exact_copy(&json);
		copy.len = json.len;
		wrong += !tk_digest_key(p->reader, copy, &digest);
		p->out.len = 0;
		deletes += tk_encode_delete(p->envelope, &p->options, &transaction, &change, copy.data, copy.len,
									&p->out, p->records) > 0;
		wrong += p->out.failed;
		free_bytes(copy);
	}
	tk_buffer_free(&json);
}

static void
read_damaged_record(Pipe *p, bool damaged)
{
	TkRawRecord raw = encode_change(p, TK_UPDATE);
	TkRawRecord copy = {0};
	TkRowDigest digest;
	TkRecordKind kind;
	TkJson		json;

	copy.key = copy_bytes(raw.key, damaged);
	copy.value = copy_bytes(raw.value, damaged);
	copy.lsn = copy_bytes(raw.lsn, damaged);
	copy.unavailable = copy_bytes(raw.unavailable, random_u32() % 8 == 0);
	copy.json_null = copy_bytes(raw.json_null, random_u32() % 8 == 0);
	kind = tk_digest_row(p->reader, &copy, &digest);
	kinds[kind]++;

	/* Nothing but JSON is read as JSON. */
	if (kind != TK_RECORD_DAMAGED && copy.value.data[0] != '\0')
		wrong += !tk_json_read(copy.value.data, copy.value.len, &json);
	read_key(p, copy.key);
	free_bytes(copy.key);
	free_bytes(copy.value);
	free_bytes(copy.lsn);
	free_bytes(copy.unavailable);
	free_bytes(copy.json_null);
}

static void
read_with_damaged_schema(Pipe *p)
{
	int			i = (int) (random_u32() % (uint32_t) nregistered);
	char	   *text = registry[i].text;
	TkBytes		damaged = copy_bytes(text_bytes(text), true);

	registry[i].text = strndup(damaged.data, damaged.len);
	(void) tk_choose_read_columns(p->reader, &p->relation);
	read_damaged_record(p, random_u32() % 4 == 0);
	free(registry[i].text);
	free_bytes(damaged);
	registry[i].text = text;
	(void) tk_choose_read_columns(p->reader, &p->relation);
}

/* Few columns make it likely that damage hits each part of a record. */
static void
fuzz_random_table(void)
{
	int			n = 1 + (int) (random_u32() % 6);
	const Sample *columns = &samples[random_u32() % (uint32_t) (NSAMPLES - n + 1)];
	Pipe		p;

	describe_variant(&p, (int) (random_u32() % NVARIANTS), columns, n);
	(void) open_pipe(&p);
	for (int round = 0; round < ROUNDS_PER_TABLE; round++)
	{
		for (int i = 0; i < n; i++)
		{
			set_text(&p, i, i > 0 && random_u32() % 8 == 0 ? NULL : columns[i].texts[random_u32() % 2]);
			if (i > 0 && columns[i].toasted && random_u32() % 8 == 0)
				p.values[i].kind = TK_VALUE_UNCHANGED;
		}
		if (nregistered > 0 && round % 3 == 0)
			read_with_damaged_schema(&p);
		else
			read_damaged_record(&p, true);
	}
	close_pipe(&p);
	empty_registry();
}

int
main(void)
{
	long		rounds = unit_setting("TK_FUZZ_ROUNDS", unit_rounds(DEFAULT_ROUNDS));

	(void) unit_seed();
	for (long done = 0; done < rounds; done += ROUNDS_PER_TABLE)
		fuzz_random_table();
	printf("# %ld rows, %ld foreign, %ld damaged; %ld keys read, %ld deleted\n",
		   kinds[TK_RECORD_ROW], kinds[TK_RECORD_FOREIGN], kinds[TK_RECORD_DAMAGED], keys_read, deletes);
	CHECK_INT(wrong, 0);

	/* The damage is neither always nor never noticed. */
	CHECK(kinds[TK_RECORD_ROW] > rounds / 20 && kinds[TK_RECORD_DAMAGED] > rounds / 20 && kinds[TK_RECORD_FOREIGN] > 0);
	CHECK(deletes > rounds / 20 && deletes < keys_read);
	return unit_done();
}
