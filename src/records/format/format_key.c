/*
 * format_key.c
 *	  Keys that are not written like values: in JSON beside another format, as a bare column, or as a string.
 *
 * Such keys have a plan of their own.  It begins as that of the format JSON, and then gets other pieces and another
 * writer.
 *
 * Kafka Connect's StringConverter escapes nothing, so Struct{a=x,b=y,b=z} could be the key of two rows.  A change is
 * refused if a value of its key contains what would begin another field.
 */
#include <stdlib.h>

#include "records/envelope/encode_row.h"
#include "records/format/binary.h"
#include "records/json/json_scanner.h"

/*
 * Values
 */
static bool
append_json_value(TkBuffer *out, const TkColumnPlan *column, const TkType *type, const TkValue *value, int style)
{
	tk_json_value(out, type, value, style);
	return true;
}

/* Replaces the JSON string from "start" to the buffer's end by its text. */
static void
unquote_string(TkBuffer *out, size_t start)
{
	TkJsonScanner scanner = {.at = out->data + start,.end = out->data + out->len};
	TkJsonString string;
	TkBuffer	text = {0};

	tk_scan_string(&scanner, &string);
	if (string.escapes)
		tk_unescape_string(&string, &text);
	if (text.failed)
		out->failed = true;
	else
	{
		if (string.len > 0)
			memmove(out->data + start, string.data, string.len);
		out->len = start + string.len;
	}
	tk_buffer_free(&text);
}

static bool
contains_text(const char *text, size_t len, const char *part)
{
	size_t		part_len = strlen(part);

	for (size_t i = 0; i + part_len <= len; i++)
	{
		if (text[i] == part[0] && memcmp(text + i, part, part_len) == 0)
			return true;
	}
	return false;
}

static bool
append_string_value(TkBuffer *out, const TkColumnPlan *column, const TkType *type, const TkValue *value, int style)
{
	size_t		start = out->len;

	tk_json_value(out, type, value, style);
	if (out->failed || out->data[start] != '"')
		return out->failed || out->data[start] != 'n';
	unquote_string(out, start);
	for (const char *const *other = column->separators; other != NULL && *other != NULL; other++)
	{
		if (contains_text(out->data + start, out->len - start, *other))
			return false;
	}
	return true;
}

void
tk_append_header_value(TkBuffer *out, const TkType *type, const TkValue *value, int style)
{
	bool		decimal = tk_is_unscaled(type, style);
	TkBuffer	text = {0};

	tk_json_value(&text, type, value, decimal ? 0 : style);
	if (!text.failed && text.data[0] == '"')
	{
		bool		quoted = !decimal && type->kind != TK_KIND_REAL && type->kind != TK_KIND_FLOAT;

		unquote_string(&text, 0);
		if (quoted)
			tk_buffer_char(out, '"');
		for (size_t i = 0; i < text.len; i++)
		{
			if (text.data[i] == '"' || text.data[i] == '\\')
				tk_buffer_char(out, '\\');
			tk_buffer_char(out, text.data[i]);
		}
		if (quoted)
			tk_buffer_char(out, '"');
	}
	else if (!text.failed)
		tk_buffer_append(out, text.data, text.len);
	out->failed = out->failed || text.failed;
	tk_buffer_free(&text);
}

/*
 * Writers
 */
static void
end_bare_key(TkBuffer *out, size_t start)
{
}

/* The closing brace follows, as it does after each head. */
static void
end_struct_text(TkBuffer *out, size_t start)
{
	if (out->len > start)
		out->data[start] = '{';
	else
		tk_buffer_char(out, '{');
}

static const TkWriter bare_json_writer = {.value = append_json_value,.end_row = end_bare_key};
static const TkWriter bare_string_writer = {.value = append_string_value,.end_row = end_bare_key};
static const TkWriter struct_text_writer = {.value = append_string_value,.end_row = end_struct_text};

/*
 * Plans
 */
static TkPiece
plan_text(TkRowPlan *plan, const char *text)
{
	size_t		start = plan->text.len;

	tk_buffer_string(&plan->text, text);
	return tk_cut_piece(plan, &start);
}

/* Java's text of other values is the address of an object, or depends on its time zone or on rules for exponents. */
static bool
has_java_text(const TkSchema *schema)
{
	static const char connect[] = "org.apache.kafka.connect.";

	return schema->type < TK_SCHEMA_BYTES &&
		(schema->name == NULL || strncmp(schema->name, connect, sizeof(connect) - 1) != 0);
}

static const char *
find_misfit(TkRowPlan *plan, const TkLayout *layout, const TkRelation *relation)
{
	if (layout->bare_key && relation->nkeys > 1)
		return "its key has several columns, and the option bare_key is set";
	for (int i = 0; i < relation->nkeys; i++)
	{
		const char *name = relation->columns[relation->keys[i]].name;

		if (!plan->keys[i].sent)
			return tk_schema_join(&plan->pool, "a mask omits its key column ", name);
		if (layout->key_format == TK_KEY_STRING && !has_java_text(plan->keys[i].schema))
			return tk_schema_join(&plan->pool, "the key_format \"string\" has no text for the type of its key column ",
								  name);
	}
	return NULL;
}

/* A key whose value is unknown, or has no form, would be that of other rows. */
static void
plan_key_column(TkRowPlan *plan, TkColumnPlan *column, const char *before, const char *null)
{
	column->before = plan_text(plan, before);
	column->null = plan_text(plan, null);
	column->scalar.write = NULL;
	column->placeholder.len = 0;
	column->identifies = true;
}

static void
plan_bare_json(TkRowPlan *plan)
{
	plan->writer = &bare_json_writer;
	plan_key_column(plan, &plan->keys[0], "", "null");
	if (plan->keys[0].schema != NULL)
	{
		TkSchema	schema = *plan->keys[0].schema;
		size_t		start = plan->text.len;

		schema.field = NULL;
		tk_append_connect_schema(&plan->text, &schema);
		plan->key_head = tk_cut_piece(plan, &start);
	}
}

static void
plan_bare_string(TkRowPlan *plan)
{
	plan->writer = &bare_string_writer;
	plan_key_column(plan, &plan->keys[0], "", "");
	plan->key_head.len = 0;
}

static void
plan_struct_text(TkRowPlan *plan, const TkRelation *relation)
{
	const TkKeyTag *tag = &relation->key_tag;
	int			n = relation->nkeys + (tag->field != NULL);
	const char **separators = tk_schema_alloc(&plan->pool, sizeof(char *) * (size_t) (n * n));

	plan->writer = &struct_text_writer;
	plan->key_head = plan_text(plan, TK_STRUCT_WORD);
	for (int i = 0; separators != NULL && i < n; i++)
	{
		const char *name = i < relation->nkeys ? relation->columns[relation->keys[i]].name : tag->field;
		const char *before = tk_schema_join(&plan->pool, tk_schema_join(&plan->pool, ",", name), "=");

		/* Each field has a list of the n - 1 others, and NULL. */
		for (int other = 0; other < n; other++)
		{
			if (other != i)
				separators[other * n + i - (i > other)] = before;
		}
		if (i == relation->nkeys)
			plan->key_tag = plan_text(plan, tk_schema_join(&plan->pool, before, tag->value));
		else
		{
			plan_key_column(plan, &plan->keys[i], before, "");
			plan->keys[i].separators = separators + i * n;
		}
	}
}

TkRowPlan *
tk_plan_keys(const TkEncodeOptions *options, const TkRelation *relation, int style)
{
	const TkLayout *layout = &options->layout;
	TkEncodeOptions json = tk_key_options(options);
	TkRelation	own = *relation;
	TkRowPlan  *plan = calloc(1, sizeof(TkRowPlan));

	if (plan == NULL)
		return NULL;

	/* The schema tells which columns have a text. */
	json.schemas = json.schemas || layout->key_format == TK_KEY_STRING;
	own.former = NULL;
	own.renames.n = 0;
	tk_row_plan_init(plan, &json, &own, json.schemas ? 0 : style, false, tk_build_plain_schema);
	if (plan->text.failed || plan->misfit != NULL || (plan->misfit = find_misfit(plan, layout, relation)) != NULL)
		return tk_row_plan_done(plan);
	if (layout->key_format == TK_KEY_STRING && layout->bare_key)
		plan_bare_string(plan);
	else if (layout->key_format == TK_KEY_STRING)
		plan_struct_text(plan, relation);
	else if (layout->bare_key)
		plan_bare_json(plan);
	return tk_row_plan_done(plan);
}

void
tk_append_transaction_key(const TkLayout *layout, const TkTransaction *transaction, TkBuffer *out)
{
	static const TkSchema bare = {.type = TK_SCHEMA_STRING};
	char		id[TK_ID_MAX];
	size_t		len = tk_write_transaction_id(id, transaction);

	if (layout->key_format == TK_KEY_STRING)
	{
		if (!layout->bare_key)
			append_literal(out, TK_STRUCT_WORD "{id=");
		tk_buffer_append(out, id, len);
		if (!layout->bare_key)
			tk_buffer_char(out, '}');
		return;
	}
	if (layout->key_schemas)
		tk_append_connect_schema(out, layout->bare_key ? &bare : &tk_transaction_key_schema);
	if (layout->bare_key)
		tk_json_string(out, id, len);
	else
		tk_json_writer.transaction_key(transaction, out);
	if (layout->key_schemas)
		tk_buffer_char(out, '}');
}
