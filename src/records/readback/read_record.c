/*
 * read_record.c
 *	  Reads keys, rows and envelopes back into digests: see read_record.h.
 *
 * payload.c turns a record of any format into JSON, and digest.c digests the values in it.  This file finds the values.
 */
#include <stdlib.h>

#include "records/envelope/encode_row.h"
#include "records/envelope/rename.h"
#include "records/readback/digest.h"
#include "records/readback/payload.h"
#include "records/readback/read_key.h"
#include "records/readback/read_record.h"
#include "records/value/mask.h"
#include "records/value/value.h"

/* The memory for unescaped strings that is kept between records */
#define TEXT_KEPT	((size_t) 1024 * 1024)

/* A column's placeholder has one form with readable scalars, another with Debezium's, and a third as valid JSON. */
typedef struct Placeholders
{
	uint64_t	digests[3];
} Placeholders;

struct TkRecordReader
{
	bool		debezium;		/* the envelope */
	bool		flat_deletes;	/* the envelope "unwrapped": a value may be null, or say that its row is deleted */
	bool		schemas;		/* the option */
	bool		key_schemas;
	TkLayout	layout;
	bool		failed;
	uint64_t	absent;			/* the digest of a column that a record doesn't have */
	TkDigester	digester;
	TkPayloadReader payloads;
	TkPayload	payload;		/* of the key or value that is being read */
	TkBuffer	key;			/* the JSON of a key that has another form */
	TkBuffer	source[4];		/* the names in TkRowDigest, if they have escapes */

	/* The chosen columns */
	TkSchemaPool pool;
	TkDigestType row;			/* as values have them */
	TkDigestType columns;		/* as keys and headers have them, with their own names */
	TkKeyColumn *key_columns;
	const char *tag;			/* the field of TkKeyTag, or NULL */
	const char *deleted[2];		/* the name of TK_DELETED_FIELD, in JSON and in the binary formats */
	bool		is_deleted;		/* the latest row says so there */
	Placeholders *placeholders;
	uint64_t   *digests;
	bool		unwrapped[2];	/* for values and keys: see tk_find_payload() */
};

void
tk_note_raw_header(TkRawRecord *record, const char *name, TkBytes value)
{
	if (strncmp(name, "pg.", 3) != 0)
		return;
	name += 3;
	if (strcmp(name, "op") == 0)
		record->op = value;
	else if (strcmp(name, "lsn") == 0)
		record->lsn = value;
	else if (strcmp(name, "seq") == 0)
		record->seq = value;
	else if (strcmp(name, "source") == 0)
		record->source = value;
	else if (strcmp(name, "unavailable") == 0)
		record->unavailable = value;
	else if (strcmp(name, "json_null") == 0)
		record->json_null = value;
	else if (strcmp(name, "cut") == 0)
		record->cut = value;
}

static bool
has_field(const TkDigestType *type, const char *name, size_t len)
{
	for (int i = 0; i < type->nfields; i++)
	{
		const TkDigestField *field = &type->fields[i];

		if ((field->field.len == len && memcmp(field->field.data, name, len) == 0) ||
			has_field(&field->type, name, len))
			return true;
	}
	return false;
}

static bool
is_tag(const TkRecordReader *reader, const char *name, size_t len)
{
	return reader->tag != NULL && tk_text_equals(name, len, reader->tag);
}

static bool
is_chosen_field(const void *owner, const char *name, size_t len)
{
	const TkRecordReader *reader = owner;

	return has_field(&reader->row, name, len) || has_field(&reader->columns, name, len) || is_tag(reader, name, len);
}

TkRecordReader *
tk_create_record_reader(const TkEncodeOptions *options, const TkEncoder *envelope, uint64_t seed,
						const TkReaderHooks *hooks)
{
	TkRecordReader *reader = calloc(1, sizeof(TkRecordReader));

	if (reader == NULL)
		return NULL;
	reader->debezium = envelope == &tk_encoder_debezium;
	reader->flat_deletes = envelope == &tk_encoder_unwrapped;
	reader->schemas = options->schemas;
	reader->key_schemas = tk_key_options(options).schemas;
	reader->layout = options->layout;
	reader->payloads.bare_keys = options->layout.bare_key;
	reader->digester.hash = hooks->hash;
	reader->digester.seed = seed;
	reader->payloads.find_schema = hooks->find_schema;
	reader->payloads.decoder.is_field = is_chosen_field;
	reader->payloads.decoder.owner = reader;
	return reader;
}

/* A verifier keeps its reader until it exits.  Unit tests free theirs, so that the sanitizer can find leaks. */
#ifdef TK_UNIT_TEST
void
tk_free_record_reader(TkRecordReader *reader)
{
	tk_forget_schemas(&reader->payloads);
	tk_buffer_free(&reader->payloads.decoder.json);
	tk_buffer_free(&reader->payloads.decoder.fields);
	tk_buffer_free(&reader->digester.text);
	tk_buffer_free(&reader->key);
	for (size_t i = 0; i < sizeof(reader->source) / sizeof(reader->source[0]); i++)
		tk_buffer_free(&reader->source[i]);
	tk_schema_free(&reader->pool);
	free(reader);
}
#endif

bool
tk_record_reader_failed(TkRecordReader *reader)
{
	bool		failed = reader->failed || reader->payloads.failed || reader->digester.text.failed;

	if (failed)
	{
		/* A schema may have been noted as unreadable only for lack of memory. */
		tk_forget_schemas(&reader->payloads);
		tk_buffer_free(&reader->digester.text);
		reader->failed = reader->payloads.failed = false;
	}
	return failed;
}

/* Lets the digester read a text, and returns its first character. */
static char
begin_json(TkRecordReader *reader, const char *at, const char *end, bool binary)
{
	TkDigester *d = &reader->digester;

	if (d->text.cap > TEXT_KEPT && !d->text.failed)
		tk_buffer_free(&d->text);
	memset(&d->json, 0, sizeof(d->json));
	d->json.at = at;
	d->json.end = end;
	d->binary = binary;
	d->scale = -1;
	return tk_scan_peek(&d->json);
}

static char
begin_payload(TkRecordReader *reader)
{
	return begin_json(reader, reader->payload.json.at, reader->payload.json.end, reader->payload.binary);
}

static bool
find_payload(TkRecordReader *reader, TkBytes bytes, bool key)
{
	return bytes.data != NULL &&
		tk_find_payload(&reader->payloads, bytes.data, bytes.len, key, reader->unwrapped[key], &reader->payload);
}

/* The same for a key.  One that is bare or a string becomes an object. */
static bool
find_key(TkRecordReader *reader, TkBytes key)
{
	const TkKeyColumn *columns = reader->key_columns;
	TkBuffer   *json = &reader->key;
	bool		converted;

	if (columns == NULL || key.data == NULL)
		return find_payload(reader, key, true);
	tk_buffer_reset(json, TEXT_KEPT);
	if (reader->layout.key_format == TK_KEY_STRING)
	{
		converted = reader->layout.bare_key ? tk_read_bare_string(columns, key.data, key.len, json) :
			tk_read_struct_text(columns, key.data, key.len, json);
		if (!converted)
			return find_payload(reader, key, true);
	}
	else if (!find_payload(reader, key, true))
		return false;
	else if (!reader->layout.bare_key || key.len == 0 || key.data[0] == '\0' ||
			 !tk_read_bare_json(columns, reader->payload.json, json))
		return true;
	reader->failed = reader->failed || json->failed;
	memset(&reader->payload, 0, sizeof(reader->payload));
	reader->payload.json.at = json->data;
	reader->payload.json.end = json->data + json->len;
	return !json->failed;
}

/* Reads the value of a column or key field. */
static uint64_t
digest_field(TkRecordReader *reader, const TkDigestField *field)
{
	reader->digester.scale = field->type.decimal ? tk_find_field_scale(&reader->payload, field->name) : -1;
	return tk_digest_value(&reader->digester, &field->type);
}

/*
 * The chosen columns
 */
static uint64_t
digest_placeholder(TkRecordReader *reader, const TkType *type, const TkDigestField *field, int style)
{
	TkBuffer	json = {0};
	uint64_t	digest = 0;

	tk_append_unavailable(&json, type, style);
	if (!json.failed && begin_json(reader, json.data, json.data + json.len, false) != '\0')
		digest = tk_digest_value(&reader->digester, &field->type);
	reader->failed = reader->failed || json.failed;
	tk_buffer_free(&json);
	return digest;
}

static bool
are_connect_names(const char *a, const char *b)
{
	return (strcmp(a, "schema") == 0 && strcmp(b, "payload") == 0) ||
		(strcmp(a, "payload") == 0 && strcmp(b, "schema") == 0);
}

/* Only the options can tell a record with just the columns "schema" and "payload" from one of Kafka Connect. */
static void
note_connect_names(TkRecordReader *reader, const TkRelation *relation)
{
	const TkDigestField *fields = reader->row.fields;
	const TkColumn *columns = relation->columns;

	reader->unwrapped[false] = !reader->schemas && !reader->debezium && reader->row.nfields == 2 &&
		are_connect_names(fields[0].name.data, fields[1].name.data);
	reader->unwrapped[true] = !reader->key_schemas && relation->nkeys == 2 &&
		are_connect_names(columns[relation->keys[0]].name, columns[relation->keys[1]].name);
}

static void
describe_columns(TkRecordReader *reader, const TkRelation *relation, const bool *sent)
{
	const TkRowPlan *plan = relation->plan;
	TkRelation	renamed = tk_rename_columns(&reader->pool, relation);
	const char *deleted = tk_rename_field(&relation->renames, TK_DELETED_FIELD);

	reader->columns = reader->row = tk_describe_row(&reader->digester, &reader->pool, &renamed, sent, plan->style);
	if (relation->renames.n > 0 || plan->key_plan != NULL)
		reader->columns = tk_describe_row(&reader->digester, &reader->pool, relation, sent,
										  plan->key_plan != NULL ? plan->key_plan->style : plan->style);
	reader->deleted[false] = tk_schema_copy(&reader->pool, deleted, strlen(deleted));
	reader->deleted[true] = tk_field_identifier(&reader->pool, reader->deleted[false]);
	tk_note_key_columns(&reader->pool, relation, &reader->key_columns);
	if (relation->key_tag.field != NULL)
		reader->tag = tk_schema_copy(&reader->pool, relation->key_tag.field, strlen(relation->key_tag.field));
	if (reader->pool.failed)
		reader->columns.nfields = reader->row.nfields = 0;
}

int
tk_choose_read_columns(TkRecordReader *reader, const TkRelation *relation)
{
	const TkRowPlan *plan = relation->plan;
	size_t		most = (size_t) relation->ncolumns;
	bool	   *sent;

	/* The ids of schemas that aren't registered may stand for others from now on. */
	tk_forget_schemas(&reader->payloads);
	tk_schema_free(&reader->pool);
	memset(&reader->pool, 0, sizeof(reader->pool));
	memset(&reader->row, 0, sizeof(reader->row));
	reader->columns = reader->row;
	reader->key_columns = NULL;
	reader->tag = NULL;
	reader->deleted[false] = reader->deleted[true] = TK_DELETED_FIELD;
	reader->digests = tk_schema_alloc(&reader->pool, sizeof(uint64_t) * most);
	reader->placeholders = tk_schema_alloc(&reader->pool, sizeof(Placeholders) * most);
	sent = tk_schema_alloc(&reader->pool, sizeof(bool) * most);
	for (int i = 0; sent != NULL && i < relation->ncolumns; i++)
		sent[i] = plan->columns[i].sent || tk_is_omitted(&relation->columns[i]);
	if (!reader->pool.failed)
		describe_columns(reader, relation, sent);
	reader->failed = reader->failed || reader->pool.failed;

	for (int i = 0, n = 0; sent != NULL && n < reader->row.nfields; i++)
	{
		const TkType *type = &relation->columns[i].type;
		const TkDigestField *field = &reader->row.fields[n];

		if (!sent[i])
			continue;
		reader->placeholders[n].digests[0] = digest_placeholder(reader, type, field, 0);
		reader->placeholders[n].digests[1] = digest_placeholder(reader, type, field, TK_STYLE_DEBEZIUM);
		reader->placeholders[n++].digests[2] = digest_placeholder(reader, type, field, TK_STYLE_DEBEZIUM | TK_STYLE_QUOTED);
	}
	note_connect_names(reader, relation);
	return reader->row.nfields;
}

void
tk_tell_absent_from_null(TkRecordReader *reader, bool tell)
{
	reader->absent = tell ? TK_DIGEST_NULL + 2 : TK_DIGEST_NULL;
}

const char *
tk_read_column_name(const TkRecordReader *reader, int column)
{
	return reader->columns.fields[column].name.data;
}

/*
 * Keys
 */

static const TkDigestType any_type;

/* Returns the column that a field of a key stands for, or NULL.  Another column may have the name of the tag. */
static const TkDigestField *
find_key_field(const TkRecordReader *reader, TkJsonString name, int *next)
{
	return is_tag(reader, name.data, name.len) ? NULL :
		tk_find_digest_field(&reader->columns, name, reader->digester.binary, next);
}

uint64_t
tk_digest_tag(TkRecordReader *reader, const TkKeyTag *tag)
{
	TkBuffer	json = {0};
	uint64_t	digest = 0;

	tk_json_string(&json, tag->value, strlen(tag->value));
	if (!json.failed && begin_json(reader, json.data, json.data + json.len, false) != '\0')
		digest = tk_digest_value(&reader->digester, &any_type);
	reader->failed = reader->failed || json.failed;
	tk_buffer_free(&json);
	return digest;
}

/* A field counts by the name of its column, so that a key is the same in all formats. */
static uint64_t
digest_key_name(const TkRecordReader *reader, const TkDigestField *field, TkJsonString name)
{
	return field != NULL ? field->hash : reader->digester.hash(name.data, name.len, reader->digester.seed);
}

uint64_t
tk_key_shape(TkRecordReader *reader, const TkRelation *relation)
{
	const TkRowPlan *plan = relation->plan;
	TkSchemaPool pool = {0};
	TkDigestType row = tk_describe_row(&reader->digester, &pool, relation, NULL, plan->style);
	bool		binary = plan->writer->binary && plan->key_plan == NULL;
	const char *tag = relation->key_tag.field;
	uint64_t	shape = 0;
	int			next = 0;

	for (int i = 0; i < relation->nkeys && !pool.failed; i++)
	{
		const TkDigestField *key = &row.fields[relation->keys[i]];
		TkJsonString name = binary ? key->field : key->name;
		const TkDigestField *chosen = tk_find_digest_field(&reader->columns, name, binary, &next);

		if (plan->keys[i].sent)
			shape += tk_mix_bits(digest_key_name(reader, chosen, name));
	}
	if (tag != NULL)
		shape += tk_mix_bits(reader->digester.hash(tag, strlen(tag), reader->digester.seed));
	tk_note_key_columns(&reader->pool, relation, &reader->key_columns);
	reader->failed = reader->failed || pool.failed || reader->pool.failed;
	tk_schema_free(&pool);
	return shape;
}

/* Reads the payload as a key, and leaves the second hash 0.  Returns false if it is no object. */
static bool
digest_key_fields(TkRecordReader *reader, TkKeyDigest *digest)
{
	TkDigester *d = &reader->digester;
	int			next = 0;

	memset(digest, 0, sizeof(*digest));
	if (begin_payload(reader) != '{')
		return false;
	d->in_key = true;
	for (bool more = tk_scan_open(&d->json, '}'); more; more = tk_scan_more(&d->json, '}'))
	{
		TkJsonString name = tk_digest_name(d);
		const TkDigestField *field = find_key_field(reader, name, &next);
		bool		tag = is_tag(reader, name.data, name.len);
		uint64_t	named = digest_key_name(reader, field, name);
		uint64_t	value = field != NULL ? digest_field(reader, field) : tk_digest_value(d, &any_type);

		digest->shape += tk_mix_bits(named);
		digest->hash[0] += tk_combine_digests(named, value);
		if (tag)
			digest->tag = value;
	}
	d->in_key = false;
	return tk_scan_end(&d->json);
}

bool
tk_digest_key(TkRecordReader *reader, TkBytes key, TkKeyDigest *digest)
{
	TkKeyDigest second;

	if (!find_key(reader, key) || !digest_key_fields(reader, digest))
		return false;

	/* Among a billion keys, 64 bits would be equal too often.  Another seed gives 64 more. */
	reader->digester.seed = ~reader->digester.seed;
	(void) digest_key_fields(reader, &second);
	digest->hash[1] = second.hash[0];
	reader->digester.seed = ~reader->digester.seed;
	return true;
}

/* Appends a value of the key.  A decimal gets its scale if only the schema has it. */
static void
append_key_value(TkRecordReader *reader, const TkDigestField *field, TkBuffer *out)
{
	TkJsonScanner *json = &reader->digester.json;
	bool		string = tk_scan_peek(json) == '"';
	int			scale = string && field != NULL ? tk_find_field_scale(&reader->payload, field->name) : -1;
	const char *start = json->at;

	tk_scan_value(json, 0);
	if (scale >= 0)
	{
		append_literal(out, "{\"scale\":");
		tk_decimal(out, scale);
		append_literal(out, ",\"value\":");
	}
	tk_buffer_append(out, start, (size_t) (json->at - start));
	if (scale >= 0)
		tk_buffer_char(out, '}');
}

bool
tk_append_key_json(TkRecordReader *reader, TkBytes key, TkBuffer *out)
{
	TkDigester *d = &reader->digester;
	size_t		start = out->len;
	int			next = 0;

	if (!find_key(reader, key) || begin_payload(reader) != '{')
		return false;
	for (bool more = tk_scan_open(&d->json, '}'); more; more = tk_scan_more(&d->json, '}'))
	{
		TkJsonString name = tk_digest_name(d);
		const TkDigestField *field = find_key_field(reader, name, &next);

		if (field != NULL)
			name = field->name;
		tk_begin_member(out, name.data, name.len);
		append_key_value(reader, field, out);
	}
	tk_end_members(out, start, '{', '}');
	if (tk_scan_end(&d->json))
		return true;
	if (!out->failed)
		out->len = start;
	return false;
}

/*
 * Rows
 */

/* Makes room for the bit TK_DIGEST_UNKNOWN in the digest of a value. */
static uint64_t
finish_digest(uint64_t digest)
{
	digest &= ~TK_DIGEST_UNKNOWN;
	return digest != TK_DIGEST_NULL ? digest : ~TK_DIGEST_UNKNOWN;
}

/* Skips a field that is no column, and notes what it says of a delete. */
static void
skip_field(TkRecordReader *reader, TkJsonString name)
{
	TkJsonScanner *json = &reader->digester.json;
	const char *deleted = reader->deleted[reader->digester.binary];
	TkJsonString text;

	if (reader->flat_deletes && tk_text_equals(name.data, name.len, deleted) && tk_scan_peek(json) == '"')
	{
		tk_scan_string(json, &text);
		reader->is_deleted = tk_string_is(text, "true");
	}
	else
		tk_scan_value(json, 0);
}

/* Reads a value.  Tells whether it is an object with one of the chosen columns. */
static bool
digest_columns(TkRecordReader *reader)
{
	TkDigester *d = &reader->digester;
	bool		found = false;
	int			next = 0;

	if (tk_scan_peek(&d->json) != '{')
	{
		tk_scan_value(&d->json, 0);
		return false;
	}
	for (int i = 0; i < reader->row.nfields; i++)
		reader->digests[i] = reader->absent;
	for (bool more = tk_scan_open(&d->json, '}'); more; more = tk_scan_more(&d->json, '}'))
	{
		TkJsonString name = tk_digest_name(d);
		const TkDigestField *field = tk_find_digest_field(&reader->row, name, d->binary, &next);
		const uint64_t *placeholders;
		uint64_t	digest;

		if (field == NULL)
		{
			skip_field(reader, name);
			continue;
		}
		placeholders = reader->placeholders[next - 1].digests;
		digest = digest_field(reader, field);
		if (digest == placeholders[0] || digest == placeholders[1] || digest == placeholders[2])
			digest = finish_digest(digest) | TK_DIGEST_UNKNOWN;
		else if (digest != 0)
			digest = finish_digest(digest);
		reader->digests[next - 1] = digest;
		found = true;
	}
	return found;
}

/* Gives this digest to the columns that a header names.  Returns false if the header is no array of strings. */
static bool
apply_header(TkRecordReader *reader, TkBytes header, uint64_t digest)
{
	TkDigester *d = &reader->digester;
	int			next = 0;

	if (header.data == NULL)
		return true;
	if (begin_json(reader, header.data, header.data + header.len, false) != '[')
		return false;
	for (bool more = tk_scan_open(&d->json, ']'); more; more = tk_scan_more(&d->json, ']'))
	{
		TkJsonString name;

		tk_scan_string(&d->json, &name);
		if (name.escapes)
			tk_unescape_string(&name, &d->text);
		if (tk_find_digest_field(&reader->columns, name, false, &next) != NULL &&
			(digest == TK_DIGEST_UNKNOWN || digest == TK_DIGEST_CUT || reader->digests[next - 1] == TK_DIGEST_NULL))
			reader->digests[next - 1] = digest;
	}
	return tk_scan_end(&d->json);
}

/* Returns 0 if the text is no position. */
static uint64_t
read_position(const char *text, size_t len)
{
	int64_t		n;

	return text != NULL && tk_read_integer(text, len, &n) ? (uint64_t) n : 0;
}

/*
 * Debezium's envelope
 */

/* Reads a value, and returns its text if it is a string. */
static TkBytes
read_text(TkRecordReader *reader, TkBuffer *unescaped)
{
	TkJsonScanner *json = &reader->digester.json;
	TkJsonString string = {0};
	TkBytes		text;

	if (tk_scan_peek(json) == '"')
		tk_scan_string(json, &string);
	else
		tk_scan_value(json, 0);
	if (string.escapes)
	{
		reader->failed = reader->failed || unescaped->failed;
		tk_buffer_reset(unescaped, TEXT_KEPT);
		tk_unescape_string(&string, unescaped);
		reader->failed = reader->failed || unescaped->failed;
	}
	text.data = string.data;
	text.len = string.len;
	return text;
}

static void
read_source(TkRecordReader *reader, TkRowDigest *digest)
{
	TkJsonScanner *json = &reader->digester.json;

	for (bool more = tk_scan_open(json, '}'); more; more = tk_scan_more(json, '}'))
	{
		TkJsonString name = tk_digest_name(&reader->digester);

		if (tk_string_is(name, "name"))
			digest->name = read_text(reader, &reader->source[0]);
		else if (tk_string_is(name, "db"))
			digest->database = read_text(reader, &reader->source[1]);
		else if (tk_string_is(name, "schema"))
			digest->schema = read_text(reader, &reader->source[2]);
		else if (tk_string_is(name, "table"))
			digest->table = read_text(reader, &reader->source[3]);
		else if (tk_string_is(name, "lsn") && tk_scan_peek(json) != '\0')
		{
			const char *start = json->at;

			tk_scan_value(json, 0);
			digest->position[0] = read_position(start, (size_t) (json->at - start));
		}
		else
			tk_scan_value(json, 0);
	}
}

static TkRecordKind
digest_event(TkRecordReader *reader, TkRowDigest *digest)
{
	TkDigester *d = &reader->digester;
	bool		has_row = false;
	char		op = '\0';

	for (bool more = tk_scan_open(&d->json, '}'); more; more = tk_scan_more(&d->json, '}'))
	{
		TkJsonString name = tk_digest_name(d);

		if (tk_string_is(name, "after"))
			has_row = digest_columns(reader);
		else if (tk_string_is(name, "source") && tk_scan_peek(&d->json) == '{')
			read_source(reader, digest);
		else if (tk_string_is(name, "op"))
		{
			TkBytes		text = read_text(reader, &d->text);

			op = text.len == 1 ? text.data[0] : '\0';
		}
		else
			tk_scan_value(&d->json, 0);
	}
	if (op == 'c' || op == 'u' || op == 'r')
		return has_row ? TK_RECORD_ROW : TK_RECORD_FOREIGN;
	return op == 'd' ? TK_RECORD_DELETE : op == 't' ? TK_RECORD_TRUNCATE : TK_RECORD_FOREIGN;
}

static TkRecordKind
digest_record_value(TkRecordReader *reader, TkBytes value, TkRowDigest *digest)
{
	TkRecordKind kind;
	char		first;

	if (!find_payload(reader, value, false))
		return TK_RECORD_DAMAGED;
	first = begin_payload(reader);
	if (first != '{')
	{
		tk_scan_value(&reader->digester.json, 0);
		kind = first == 'n' && reader->flat_deletes ? TK_RECORD_DELETE : TK_RECORD_FOREIGN;
	}
	else if (reader->debezium)
		kind = digest_event(reader, digest);
	else
	{
		reader->is_deleted = false;
		kind = digest_columns(reader) ? TK_RECORD_ROW : TK_RECORD_FOREIGN;
		if (reader->is_deleted)
			kind = TK_RECORD_DELETE;
	}
	return tk_scan_end(&reader->digester.json) ? kind : TK_RECORD_DAMAGED;
}

TkRecordKind
tk_digest_row(TkRecordReader *reader, const TkRawRecord *record, TkRowDigest *digest)
{
	TkRecordKind kind;

	memset(digest, 0, sizeof(*digest));
	digest->name = record->source;

	/* In Debezium's envelope pg.lsn, which is that of the commit, can't be compared with source.lsn. */
	if (!reader->debezium)
	{
		digest->position[0] = read_position(record->lsn.data, record->lsn.len);
		digest->position[1] = read_position(record->seq.data, record->seq.len);
	}
	if (record->value.data == NULL)
		return record->op.len == 1 && record->op.data[0] == 't' ? TK_RECORD_TRUNCATE : TK_RECORD_DELETE;
	kind = digest_record_value(reader, record->value, digest);
	if (kind != TK_RECORD_ROW)
		return kind;
	if (!apply_header(reader, record->json_null, finish_digest(tk_combine_digests(~reader->digester.seed, 0))) ||
		!apply_header(reader, record->unavailable, TK_DIGEST_UNKNOWN) ||
		!apply_header(reader, record->cut, TK_DIGEST_CUT))
		return TK_RECORD_DAMAGED;
	digest->columns = reader->digests;
	return TK_RECORD_ROW;
}
