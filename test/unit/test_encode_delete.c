/*
 * test_encode_delete.c
 *	  Tests that a DELETE made of a record's key has the records of a real one.
 */
#include "read_fixture.h"
#include "records/envelope/encode_delete.h"

/* Replaces the pipe's records.  Returns their number. */
static int
encode_delete(Pipe *p, const char *key, size_t len)
{
	TkTransaction transaction = {.xid = 7,.commit_lsn = COMMIT_LSN};
	TkChange	change = {.relation = &p->relation,.lsn = CHANGE_LSN};

	p->out.len = 0;
	p->nrecords = tk_encode_delete(p->envelope, &p->options, &transaction, &change, key, len, &p->out, p->records);
	CHECK(!p->out.failed);
	CHECK_INT(transaction.sequence, p->nrecords);
	CHECK((p->out.len == 0) == (p->nrecords == 0));
	return p->nrecords;
}

static void
compare_with_real_delete(int variant, const Sample *key, const char *text)
{
	const Sample columns[] = {*key, {"note", text_type, {NULL, NULL}, true}, {"n", integer_type, {"3", ""}, false}};
	TkBuffer	json = {0};
	TkBuffer	real;
	Pipe		p;
	int			n;

	describe_variant(&p, variant, columns, 3);
	p.columns[1].not_null = p.columns[2].not_null = p.columns[2].identity = true;
	p.keys[0] = 2;
	p.keys[p.relation.nkeys++] = 0;
	(void) open_pipe(&p);
	set_text(&p, 0, text);
	CHECK(tk_append_key_json(p.reader, encode_change(&p, TK_DELETE).key, &json));
	real = p.out;
	memset(&p.out, 0, sizeof(p.out));
	n = p.nrecords;
	if (!CHECK_INT(encode_delete(&p, json.data, json.len), n) ||
		!CHECK_BYTES(p.out.data, p.out.len, real.data, real.len))
		printf("\tvariant %d, key %.*s\n", variant, (int) json.len, json.data);
	tk_buffer_free(&json);
	tk_buffer_free(&real);
	close_pipe(&p);
}

static void
keys_of_all_types_give_the_bytes_of_a_real_delete(void)
{
	static const Sample numeric = {"v", TYPE(NUMERIC, -1), {"", ""}, false};

	for (int variant = 0; variant < NVARIANTS; variant++)
	{
		for (int i = 0; i < 2 * NSAMPLES; i++)
			compare_with_real_delete(variant, &samples[i / 2], samples[i / 2].texts[i % 2]);
		if (variant / 4 == FORM_JSON)
			compare_with_real_delete(variant, &numeric, "NaN");
		empty_registry();
	}
}

static void
keys_of_another_shape_are_refused(void)
{
	static const Sample columns[] = {
		{"id", TYPE(INTEGER, -1), {"", ""}, false}, {"d", DECIMAL(10, 2), {"", ""}, false}
	};
	static const char *const never[] = {
		"", "[]", "{}", "{\"id\":1}", "{\"id\":1,\"x\":\"AA==\"}", "{\"id\":1,\"d\":\"AA==\",\"x\":1}",
		"{\"id\":1,\"id\":1}", "{\"id\":1,\"d\":{\"scale\":3,\"value\":\"AA==\"}}"
	};
	static const char *const by_schema[] = {
		"{\"id\":\"x\",\"d\":\"AA==\"}", "{\"id\":null,\"d\":\"AA==\"}", "{\"id\":1,\"d\":[1]}"
	};
	static const char fitting[] = "{ \"d\": {\"value\": \"AA==\", \"scale\": 2}, \"id\": 1 }";

	for (int form = 0; form < NFORMS; form++)
	{
		Pipe		p;

		describe_pipe(&p, (Form) form, true, true, columns, 2);
		p.keys[p.relation.nkeys++] = 1;
		(void) open_pipe(&p);
		CHECK_INT(encode_delete(&p, fitting, strlen(fitting)), 2);
		for (int i = 0; i < COUNT(never); i++)
			CHECK_INT(encode_delete(&p, never[i], strlen(never[i])), 0);
		for (int i = 0; form != FORM_JSON && form != FORM_INLINE_JSON && i < COUNT(by_schema); i++)
			CHECK_INT(encode_delete(&p, by_schema[i], strlen(by_schema[i])), 0);
		close_pipe(&p);
	}
}

static bool
contains(TkBytes bytes, const char *text)
{
	for (size_t i = 0; i + strlen(text) <= bytes.len; i++)
	{
		if (memcmp(bytes.data + i, text, strlen(text)) == 0)
			return true;
	}
	return false;
}

/* Under the replica identity FULL a key may have NULL, and the schema of "before" requires all NOT NULL columns. */
static void
before_has_what_its_schema_requires(void)
{
	static const Sample columns[] = {
		{"id", TYPE(INTEGER, -1), {"", ""}, false}, {"s", TYPE(TEXT, -1), {"", ""}, false},
		{"n", TYPE(NUMERIC, -1), {"", ""}, false}, {"optional", TYPE(TEXT, -1), {"", ""}, false}
	};

	for (int form = 0; form < NFORMS; form++)
	{
		const char *before = form == FORM_CONNECT || form == FORM_JSON_SCHEMA ?
		"\"before\":{\"id\":null,\"s\":\"\",\"n\":{\"scale\":0,\"value\":\"AA==\"}}," : "\"before\":{\"id\":null},";
		Pipe		p;
		TkRawRecord raw;
		TkRowDigest digest;

		describe_pipe(&p, (Form) form, true, true, columns, 4);
		p.relation.replica_identity = 'f';
		p.columns[0].not_null = false;
		p.columns[1].not_null = p.columns[2].not_null = true;
		(void) open_pipe(&p);
		CHECK_INT(encode_delete(&p, "{\"id\":null}", 11), 2);
		raw = raw_record(&p, 0);
		CHECK_INT(tk_digest_row(p.reader, &raw, &digest), TK_RECORD_DELETE);
		if (p.options.format != TK_FORMAT_AVRO && p.options.format != TK_FORMAT_PROTOBUF)
			CHECK(contains(raw.value, before));
		close_pipe(&p);
	}
}

int
main(void)
{
	keys_of_all_types_give_the_bytes_of_a_real_delete();
	keys_of_another_shape_are_refused();
	before_has_what_its_schema_requires();
	return unit_done();
}
