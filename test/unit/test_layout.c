/*
 * test_layout.c
 *	  Tests the envelope "unwrapped" and the options of records/envelope/layout.h: their bytes, and that they can be read back.
 */
#include "read_fixture.h"
#include "records/envelope/encode_delete.h"
#include "records/envelope/encode_row.h"

static const Sample order[] = {
	{"id", TYPE(INTEGER, -1), {"1", "2"}, false},
	{"note", TYPE(TEXT, -1), {"a\"b", ""}, true},
	{"total", DECIMAL(10, 2), {"1.50", ""}, false}
};

/* The note is NOT NULL. */
static void
describe_orders(Pipe *p, Form form, const TkEncoder *envelope)
{
	describe_pipe(p, form, true, true, order, COUNT(order));
	p->envelope = envelope;
	p->options.metadata_headers = false;
	p->options.run_id = "run";
	p->columns[1].not_null = true;
}

/* Opens a pipe whose keys may have no registered schema. */
static void
open_layout(Pipe *p)
{
	static const TkReaderHooks hooks = {hash_bytes, find_schema};
	TkRecordSchemas *schemas;

	p->relation.plan = p->envelope->plan(&p->options, &p->relation);
	schemas = p->envelope->schemas(p->relation.plan);
	if (schemas != NULL)
	{
		CHECK((schemas->key.text != NULL) == (p->options.layout.key_format == TK_KEY_LIKE_VALUE));
		if (schemas->key.text != NULL)
			schemas->key.id = register_schema(schemas->key.text, p->options.format);
		schemas->value.id = register_schema(schemas->value.text, p->options.format);
	}
	p->reader = tk_create_record_reader(&p->options, p->envelope, 42, &hooks);
	(void) tk_choose_read_columns(p->reader, &p->relation);
}

/* A DELETE, or an UPDATE that gives the row the key 2.  The old tuple has only the first column. */
static void
encode_with_old_key(Pipe *p, TkOperation operation)
{
	TkTransaction transaction = {.xid = 7,.commit_lsn = COMMIT_LSN,.commit_us = 5000,.position = CHANGE_LSN};
	TkValue		old[3] = {p->values[0], {.kind = TK_VALUE_NULL}, {.kind = TK_VALUE_NULL}};
	TkValue		new[3] = {{.kind = TK_VALUE_TEXT,.len = 1,.data = "2"}, p->values[1], p->values[2]};
	TkChange	change = {operation, &p->relation, 'K', old, new, CHANGE_LSN, NULL, NULL};

	transaction.id_has_position = p->options.layout.like_debezium;
	p->out.len = 0;
	p->nrecords = p->envelope->encode(&p->options, p->relation.plan, &transaction, &change, &p->out, p->records);
	CHECK(!p->out.failed);
}

static void
append_span(TkBuffer *text, const Pipe *p, TkSpan span)
{
	if (tk_span_is_null(span))
		tk_buffer_char(text, '-');
	else
		tk_buffer_append(text, p->out.data + span.at, span.len);
}

/* Returns the records as "key value name=header; ...".  Kafka's null is "-". */
static const char *
show_records(const Pipe *p)
{
	static TkBuffer text;

	text.len = 0;
	for (const TkRecord *record = p->records; record < p->records + p->nrecords; record++)
	{
		if (record > p->records)
			tk_buffer_string(&text, "; ");
		append_span(&text, p, record->key);
		tk_buffer_char(&text, ' ');
		append_span(&text, p, record->value);
		for (int i = 0; i < record->nheaders; i++)
		{
			tk_buffer_char(&text, ' ');
			tk_buffer_string(&text, record->headers[i].name);
			tk_buffer_char(&text, '=');
			append_span(&text, p, record->headers[i].value);
		}
	}
	tk_buffer_char(&text, '\0');
	return text.data;
}

#define CHECK_RECORDS(p, expected) CHECK_BYTES(show_records(p), strlen(show_records(p)), expected, strlen(expected))
#define CHECK_TEXT(bytes, expected) CHECK_BYTES((bytes).data, (bytes).len, expected, strlen(expected))

#define NEW_ROW "{\"id\":2} {\"id\":2,\"note\":\"a\\\"b\",\"total\":\"AJY=\""
#define OLD_KEY " __debezium.oldkey={\"id\":1}"
#define NEW_KEY " __debezium.newkey={\"id\":2}"

static void
a_changed_key_is_deleted_as_the_option_says(void)
{
	static const char *const expected[] = {
		[TK_DELETES_TOMBSTONE] = "{\"id\":1} -" NEW_KEY "; " NEW_ROW "}" OLD_KEY,
		[TK_DELETES_NULL] = "{\"id\":1} null" NEW_KEY "; " NEW_ROW "}" OLD_KEY,
		[TK_DELETES_REWRITE] = "{\"id\":1} {\"id\":1,\"note\":\"\",\"total\":null,\"__deleted\":\"true\"}" NEW_KEY
		"; {\"id\":1} -" NEW_KEY "; " NEW_ROW ",\"__deleted\":\"false\"}" OLD_KEY,
		[TK_DELETES_DROP] = NEW_ROW "}" OLD_KEY
	};

	for (int deletes = 0; deletes < COUNT(expected); deletes++)
	{
		Pipe		p;

		describe_orders(&p, FORM_JSON, &tk_encoder_unwrapped);
		p.options.layout.deletes = (TkDeletes) deletes;
		p.options.layout.like_debezium = true;
		open_layout(&p);
		encode_with_old_key(&p, TK_UPDATE);
		CHECK_RECORDS(&p, expected[deletes]);
		encode_with_old_key(&p, TK_DELETE);
		CHECK_INT(p.nrecords, deletes == TK_DELETES_DROP ? 0 : deletes == TK_DELETES_REWRITE ? 2 : 1);
		encode_with_old_key(&p, TK_TRUNCATE);
		CHECK_INT(p.nrecords, 0);
		close_pipe(&p);
	}
}

static void
fields_of_the_envelope_follow_the_columns_or_are_headers(void)
{
	TkAddition	fields[] = {
		{tk_find_event_field("op"), "__op"}, {tk_find_event_field("source.ts_ms"), "at"},
		{tk_find_event_field("table"), "t"}, {tk_find_event_field("transaction.id"), "tx"},
		{tk_find_event_field("snapshot"), "s"}
	};
	TkAddition	headers[] = {{tk_find_event_field("lsn"), "__lsn"}, {tk_find_event_field("xmin"), "__xmin"}};
	TkRename	renames[] = {{"id", "orderId"}, {"__deleted", "gone"}, {"t", "table"}};
	Pipe		p;

	CHECK_INT(tk_find_event_field("source.op"), -1);
	CHECK(tk_find_event_field("ts_ms") != tk_find_event_field("source.ts_ms"));
	describe_orders(&p, FORM_JSON, &tk_encoder_unwrapped);
	p.options.tombstones = false;
	p.options.transaction_metadata = p.options.layout.context_headers = true;
	p.options.layout.deletes = TK_DELETES_REWRITE;
	p.options.layout.fields.items = fields;
	p.options.layout.fields.n = COUNT(fields);
	p.options.layout.headers.items = headers;
	p.options.layout.headers.n = COUNT(headers);
	p.relation.renames.items = renames;
	p.relation.renames.n = COUNT(renames);
	open_layout(&p);
	encode_with_old_key(&p, TK_DELETE);
	CHECK_RECORDS(&p, "{\"id\":1} {\"orderId\":1,\"gone\":\"true\",\"__op\":\"d\",\"at\":5,\"table\":\"it\\\\ems\","
				  "\"tx\":\"7:2000\",\"s\":null} __debezium.context.connectorLogicalName=shop "
				  "__debezium.context.taskId=0 __debezium.context.connectorName=postgresql "
				  "__debezium.context.runId=run __lsn=1000 __xmin=-");
	close_pipe(&p);
}

static void
a_tombstone_has_room_for_all_headers(void)
{
	TkAddition	headers[TK_ADDED_HEADERS_MAX];
	Pipe		p;

	for (int i = 0; i < TK_ADDED_HEADERS_MAX; i++)
	{
		headers[i].field = tk_find_event_field("op");
		headers[i].name = "__op";
	}
	describe_orders(&p, FORM_JSON, &tk_encoder_unwrapped);
	p.options.tombstones = p.options.metadata_headers = true;
	p.options.source_name = "shard";
	p.options.layout.context_headers = p.options.layout.like_debezium = true;
	p.options.layout.deletes = TK_DELETES_REWRITE;
	p.options.layout.headers.items = headers;
	p.options.layout.headers.n = COUNT(headers);
	p.options.layout.changed_header = "changed";
	p.options.layout.unchanged_header = "unchanged";
	open_layout(&p);
	encode_with_old_key(&p, TK_UPDATE);
	CHECK_INT(p.records[1].nheaders, TK_MAX_HEADERS);
	close_pipe(&p);
}

static void
a_null_value_has_the_schema_of_after(void)
{
	Pipe		p;

	describe_orders(&p, FORM_CONNECT, &tk_encoder_unwrapped);
	p.relation.ncolumns = 1;
	p.options.layout.deletes = TK_DELETES_NULL;
	p.options.layout.key_format = TK_KEY_JSON;
	open_layout(&p);
	encode_with_old_key(&p, TK_DELETE);
	CHECK_RECORDS(&p, "{\"id\":1} {\"schema\":{\"type\":\"struct\",\"fields\":[{\"type\":\"int32\",\"optional\":false,"
				  "\"field\":\"id\"}],\"optional\":true,\"name\":\"shop.items.Value\"},\"payload\":null}");
	close_pipe(&p);
}

static void
debeziums_conventions_fill_before_and_number_by_position(void)
{
	static const TkValue fallback = {.kind = TK_VALUE_TEXT,.len = 1,.data = "x"};
	Pipe		p;

	describe_orders(&p, FORM_JSON, &tk_encoder_debezium);
	p.options.transaction_metadata = p.options.layout.like_debezium = true;
	p.columns[1].default_value = &fallback;
	p.columns[2].not_null = true;
	open_layout(&p);
	encode_with_old_key(&p, TK_DELETE);
	CHECK(strstr(show_records(&p), "{\"before\":{\"id\":1,\"note\":\"x\",\"total\":\"AA==\"},\"after\":null,") != NULL);
	CHECK(strstr(show_records(&p), "\"transaction\":{\"id\":\"7:1000\",") != NULL);
	close_pipe(&p);
}

/* Each type must have a zero that its schema takes, because consumers read "before" by it. */
static void
unlogged_columns_of_all_types_can_be_read(void)
{
	for (int form = 0; form < NFORMS; form++)
	{
		TkTransaction transaction = {.xid = 7,.commit_lsn = COMMIT_LSN};
		TkRowDigest digest;
		TkRawRecord raw;
		Pipe		p;
		TkChange	change = {TK_DELETE, &p.relation, 'K', p.values, NULL, CHANGE_LSN, NULL, NULL};

		describe_pipe(&p, (Form) form, true, true, samples, NSAMPLES);
		p.options.layout.like_debezium = true;
		for (int i = 1; i < NSAMPLES; i++)
		{
			p.columns[i].not_null = true;
			set_text(&p, i, NULL);
		}
		open_layout(&p);
		CHECK_INT(p.envelope->encode(&p.options, p.relation.plan, &transaction, &change, &p.out, p.records), 2);
		raw = raw_record(&p, 0);
		CHECK_INT(tk_digest_row(p.reader, &raw, &digest), TK_RECORD_DELETE);
		close_pipe(&p);
	}
}

static void
key_headers_are_those_of_connects_header_converter(void)
{
	Pipe		p;

	describe_orders(&p, FORM_CONNECT, &tk_encoder_debezium);
	p.options.layout.like_debezium = true;
	p.keys[1] = 2;
	p.relation.nkeys = 2;
	open_layout(&p);
	{
		TkChange	change = {TK_INSERT, &p.relation, 0, NULL, p.values, CHANGE_LSN, NULL, NULL};
		TkSpan		key = tk_append_new_key(p.relation.plan, &change, &p.out);
		TkBytes		header = span_bytes(&p, tk_key_for_header(p.relation.plan, &change, false, key, &p.out));

		CHECK_TEXT(header, "{\"id\":1,\"total\":1.50}");
	}
	close_pipe(&p);
}

/*
 * Keys
 */
static void
choose_key(Pipe *p, TkKeyFormat format, bool schemas, bool bare, int first, int n)
{
	p->options.layout.key_format = format;
	p->options.layout.key_schemas = schemas;
	p->options.layout.bare_key = bare;
	p->keys[0] = first;
	p->keys[1] = first + 1;
	p->relation.nkeys = n;
}

static void
keys_have_their_own_format_and_are_read_back(void)
{
	static const struct
	{
		TkKeyFormat format;
		bool		schemas;
		bool		bare;
		int			first;
		int			n;
		const char *bytes;
		const char *json;
	}			cases[] = {
		{TK_KEY_JSON, false, false, 0, 1, "{\"id\":1}", "{\"id\":1}"},
		{TK_KEY_JSON, false, true, 0, 1, "1", "{\"id\":1}"},
		{TK_KEY_JSON, false, true, 1, 1, "\"a\\\"b\"", "{\"note\":\"a\\\"b\"}"},
		{TK_KEY_JSON, true, true, 0, 1, "{\"schema\":{\"type\":\"int32\",\"optional\":false},\"payload\":1}",
		"{\"id\":1}"},
		{TK_KEY_STRING, false, true, 0, 1, "1", "{\"id\":1}"},
		{TK_KEY_STRING, false, true, 1, 1, "a\"b", "{\"note\":\"a\\\"b\"}"},
		{TK_KEY_STRING, false, false, 0, 1, "Struct{id=1}", "{\"id\":1}"},
		{TK_KEY_STRING, false, false, 0, 2, "Struct{id=1,note=a\"b}", "{\"id\":1,\"note\":\"a\\\"b\"}"}
	};

	for (int i = 0; i < COUNT(cases) * NFORMS; i++)
	{
		int			c = i / NFORMS;
		TkBuffer	json = {0};
		TkKeyDigest digest;
		TkRawRecord raw;
		Pipe		p;

		describe_orders(&p, (Form) (i % NFORMS), &tk_encoder_debezium);
		choose_key(&p, cases[c].format, cases[c].schemas, cases[c].bare, cases[c].first, cases[c].n);
		open_layout(&p);
		raw = encode_change(&p, TK_INSERT);
		CHECK_TEXT(raw.key, cases[c].bytes);
		CHECK(tk_append_key_json(p.reader, raw.key, &json));
		CHECK_TEXT(json, cases[c].json);
		CHECK(tk_digest_key(p.reader, raw.key, &digest) && digest.shape == tk_key_shape(p.reader, &p.relation));

		/* What is cut off is read without harm. */
		while (raw.key.len-- > 0)
			(void) tk_digest_key(p.reader, raw.key, &digest);
		tk_buffer_free(&json);
		close_pipe(&p);
	}
}

static void
a_string_that_could_be_another_rows_key_is_refused(void)
{
	static const Sample pair[] = {
		{"a", TYPE(TEXT, -1), {"x,c=y,a=", ""}, false}, {"b", TYPE(TEXT, -1), {"z", ""}, false}
	};
	TkBuffer	json = {0};
	Pipe		p;
	TkChange	change = {TK_INSERT, &p.relation, 0, NULL, p.values, CHANGE_LSN, NULL, NULL};

	describe_pipe(&p, FORM_JSON, true, true, pair, 2);
	choose_key(&p, TK_KEY_STRING, false, false, 0, 2);
	open_layout(&p);
	CHECK(tk_append_key_json(p.reader, encode_change(&p, TK_INSERT).key, &json));
	CHECK_TEXT(json, "{\"a\":\"x,c=y,a=\",\"b\":\"z\"}");
	set_text(&p, 1, NULL);
	CHECK_TEXT(encode_change(&p, TK_INSERT).key, "Struct{a=x,c=y,a=}");

	set_text(&p, 0, "x,b=y");
	(void) tk_append_new_key(p.relation.plan, &change, &p.out);
	CHECK(p.out.failed && strcmp(p.relation.unfit, "a") == 0);
	tk_buffer_free(&json);
	close_pipe(&p);
}

static void
check_misfit(Pipe *p, const char *expected)
{
	const char *misfit;

	open_layout(p);
	misfit = ((const TkRowPlan *) p->relation.plan)->misfit;
	CHECK(misfit != NULL && strstr(misfit, expected) != NULL);

	/* A dead letter is made of the records. */
	(void) encode_change(p, TK_INSERT);
	close_pipe(p);
}

static void
tables_that_dont_fit_have_a_reason(void)
{
	TkAddition	field = {tk_find_event_field("op"), "note"};
	TkRename	renamed = {"total", "note"};

	for (int form = 0; form < NFORMS; form++)
	{
		Pipe		p;

		describe_orders(&p, (Form) form, &tk_encoder_unwrapped);
		choose_key(&p, TK_KEY_STRING, false, true, 0, 2);
		check_misfit(&p, "several columns");
		describe_orders(&p, (Form) form, &tk_encoder_unwrapped);
		choose_key(&p, TK_KEY_STRING, false, false, 2, 1);
		check_misfit(&p, "key column total");
		describe_orders(&p, (Form) form, &tk_encoder_unwrapped);
		p.options.layout.fields.items = &field;
		p.options.layout.fields.n = 1;
		check_misfit(&p, "two fields named note");
		describe_orders(&p, (Form) form, &tk_encoder_plain);
		for (int i = 0; i < COUNT(order); i++)
			p.columns[i].field = p.columns[i].name;
		p.relation.renames.items = &renamed;
		p.relation.renames.n = 1;
		check_misfit(&p, "two fields named note");
	}
}

/*
 * kafka.verify() and kafka.repair()
 */
static void
check_row_and_delete(Form form, TkDeletes deletes, bool like_debezium)
{
	TkAddition	fields[] = {{tk_find_event_field("op"), "__op"}, {tk_find_event_field("lsn"), "the lsn"}};
	TkRename	renames[] = {{"id", "note"}, {"note", "the id"}, {"__deleted", "is gone"}};
	TkTransaction transaction = {.xid = 7,.commit_lsn = COMMIT_LSN};
	TkRowDigest digest;
	TkRawRecord raw;
	TkBuffer	real = {0};
	uint64_t	note;
	Pipe		p;
	TkChange	change = {.relation = &p.relation,.lsn = CHANGE_LSN};

	describe_orders(&p, form, &tk_encoder_unwrapped);
	p.options.layout.deletes = deletes;
	p.options.layout.like_debezium = like_debezium;
	p.options.layout.fields.items = fields;
	p.options.layout.fields.n = COUNT(fields);
	p.relation.renames.items = renames;
	p.relation.renames.n = COUNT(renames);
	open_layout(&p);
	CHECK(strcmp(tk_read_column_name(p.reader, 1), "note") == 0);

	raw = encode_change(&p, TK_INSERT);
	CHECK_INT(tk_digest_row(p.reader, &raw, &digest), TK_RECORD_ROW);
	note = digest.columns[1];
	p.values[1].kind = TK_VALUE_UNCHANGED;
	raw = encode_change(&p, TK_UPDATE);
	CHECK_INT(tk_digest_row(p.reader, &raw, &digest), TK_RECORD_ROW);
	CHECK(note != TK_DIGEST_NULL && (note & TK_DIGEST_UNKNOWN) == 0 && (digest.columns[1] & TK_DIGEST_UNKNOWN) != 0);

	encode_with_old_key(&p, TK_DELETE);
	raw = raw_record(&p, 0);
	CHECK_INT(tk_digest_row(p.reader, &raw, &digest), TK_RECORD_DELETE);
	real = p.out;
	memset(&p.out, 0, sizeof(p.out));
	CHECK_INT(tk_encode_delete(p.envelope, &p.options, &transaction, &change, "{\"id\":1}", 8, &p.out, p.records),
			  p.nrecords);
	CHECK_BYTES(p.out.data, p.out.len, real.data, real.len);
	tk_buffer_free(&real);
	close_pipe(&p);
}

static void
unwrapped_records_are_read_back_and_deleted_by_their_key(void)
{
	for (int i = 0; i < 2 * NFORMS; i++)
	{
		Form		form = (Form) (i / 2);

		check_row_and_delete(form, TK_DELETES_TOMBSTONE, i % 2);
		check_row_and_delete(form, TK_DELETES_REWRITE, i % 2);
		if (form == FORM_JSON || form == FORM_CONNECT)
			check_row_and_delete(form, TK_DELETES_NULL, i % 2);
	}
}

static void
transactions_have_keys_like_those_of_rows(void)
{
	static const TkRecordSchemas none;
	TkTransaction transaction = {.xid = 7,.commit_lsn = COMMIT_LSN};
	Pipe		p;

	describe_orders(&p, FORM_JSON, &tk_encoder_debezium);
	for (int i = 0; i < 3; i++)
	{
		static const char *const expected[] = {"Struct{id=7:2000}", "7:2000", "\"7:2000\""};

		choose_key(&p, i < 2 ? TK_KEY_STRING : TK_KEY_JSON, false, i > 0, 0, 1);
		tk_encode_transaction(&p.options, &none, &transaction, false, NULL, 0, &p.out, p.records);
		CHECK_TEXT(span_bytes(&p, p.records[0].key), expected[i]);
	}
	tk_buffer_free(&p.out);
}

int
main(void)
{
	a_changed_key_is_deleted_as_the_option_says();
	fields_of_the_envelope_follow_the_columns_or_are_headers();
	a_tombstone_has_room_for_all_headers();
	a_null_value_has_the_schema_of_after();
	debeziums_conventions_fill_before_and_number_by_position();
	unlogged_columns_of_all_types_can_be_read();
	key_headers_are_those_of_connects_header_converter();
	keys_have_their_own_format_and_are_read_back();
	a_string_that_could_be_another_rows_key_is_refused();
	tables_that_dont_fit_have_a_reason();
	unwrapped_records_are_read_back_and_deleted_by_their_key();
	transactions_have_keys_like_those_of_rows();
	empty_registry();
	return unit_done();
}
