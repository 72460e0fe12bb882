/*
 * encode_delete.c
 *	  Encodes the DELETE of a row of which only a record's key is left: see encode_delete.h.
 *
 * The envelope does its usual work, but with a copy of the plan whose writer takes each value as the JSON that it is
 * already.  So the encoders need no case for this.
 */
#include "records/envelope/encode_delete.h"
#include "records/envelope/encode_row.h"
#include "records/format/avro.h"
#include "records/format/protobuf.h"
#include "records/json/json.h"
#include "records/readback/to_json.h"
#include "records/value/value.h"

/*
 * The key's JSON
 */

/* Finds an object's member by a name that may need escapes. */
static bool
find_member(TkJson object, const char *wanted, TkJson *value, TkBuffer *out)
{
	TkJson		inside = tk_json_inside(object);
	TkJson		quoted;
	TkBuffer	text = {0};
	bool		found = false;

	while (!found && tk_json_next(&inside, &quoted, value))
	{
		TkJsonScanner scanner = {.at = quoted.at,.end = quoted.end};
		TkJsonString name;

		tk_scan_string(&scanner, &name);
		if (name.escapes)
			tk_unescape_string(&name, &text);
		found = tk_text_equals(name.data, name.len, wanted);
	}
	out->failed = out->failed || text.failed;
	tk_buffer_free(&text);
	return found;
}

static int
count_members(TkJson object)
{
	TkJson		name;
	TkJson		value;
	int			n = 0;

	for (object = tk_json_inside(object); tk_json_next(&object, &name, &value);)
		n++;
	return n;
}

static void
append_json(TkBuffer *out, TkJson json)
{
	size_t		len = (size_t) (json.end - json.at);
	char	   *to = tk_buffer_room(out, len);

	if (to != NULL)
		tk_buffer_end_at(out, (char *) memcpy(to, json.at, len) + len);
}

/* Appends the unscaled number of a decimal, unless it has another scale than its type. */
static bool
append_unscaled(TkBuffer *out, const TkType *type, TkJson decimal)
{
	TkJson		scale = tk_json_member(decimal, "scale");
	TkJson		value = tk_json_member(decimal, "value");
	int64_t		n;

	if (scale.at == NULL || value.at == NULL || !tk_read_integer(scale.at, (size_t) (scale.end - scale.at), &n))
		return false;
	append_json(out, value);
	return n == tk_type_scale(type);
}

static bool append_fitted(TkBuffer *out, const TkType *type, const TkSchema *schema, TkJson json, int style);

/* Appends all fields of a struct in their order, as the binary formats need them. */
static bool
append_struct(TkBuffer *out, const TkType *type, const TkSchema *schema, TkJson json, int style)
{
	static const TkType part = {.kind = TK_KIND_OTHER};
	size_t		start = out->len;
	int			found = 0;

	for (int i = 0; i < schema->nchildren; i++)
	{
		const TkSchema *field = &schema->children[i];
		const TkAttribute *attribute = type->kind == TK_KIND_COMPOSITE ? &type->attributes[i] : NULL;
		const char *name = attribute != NULL ? attribute->name : field->field;
		TkJson		value;

		tk_begin_member(out, name, strlen(name));
		if (!find_member(json, field->field, &value, out) && !find_member(json, name, &value, out))
			append_literal(out, "null");
		else if (append_fitted(out, attribute != NULL ? &attribute->type : &part, field, value, style))
			found++;
		else
			return false;
	}
	tk_end_members(out, start, '{', '}');
	return found == count_members(json);
}

/* Appends a value of tk_append_key_json() as the encoders would write it.  "schema" is NULL if the format has none. */
static bool
append_fitted(TkBuffer *out, const TkType *type, const TkSchema *schema, TkJson json, int style)
{
	char		kind = tk_json_kind(json);
	size_t		start = out->len;
	TkJson		element;

	if (kind == '{' && tk_is_unscaled(type, style))
		return append_unscaled(out, type, json);
	if (kind == '{' && schema != NULL && schema->type == TK_SCHEMA_STRUCT)
		return append_struct(out, type, schema, json, style);
	if (kind != '[' || type->kind != TK_KIND_ARRAY || (schema != NULL && schema->type != TK_SCHEMA_ARRAY))
	{
		append_json(out, json);
		return true;
	}
	for (json = tk_json_inside(json); tk_json_next(&json, NULL, &element);)
	{
		tk_buffer_char(out, ',');
		if (!append_fitted(out, type->element, schema != NULL ? schema->children : NULL, element, style))
			return false;
	}
	tk_end_members(out, start, '[', ']');
	return true;
}

/* What can be converted to Avro has the form of the schema.  Protobuf also has arrays of several dimensions. */
static bool
fits_schema(const TkRowPlan *plan, const TkSchema *schema, TkBuffer *json)
{
	TkBuffer	converted = {0};
	bool		fits;

	if (schema == NULL || json->failed)
		return true;
	if (tk_text_equals(json->data, json->len, "null"))
		return schema->optional || (!plan->writer->binary && tk_json_schema_allows_null(schema));
	if (plan->writer->indexed)
		fits = tk_protobuf_from_json(&converted, schema, json->data, json->len);
	else
		fits = tk_avro_from_json(&converted, schema, json->data, json->len);
	json->failed = converted.failed;
	tk_buffer_free(&converted);
	return fits;
}

/*
 * The old tuple
 */

/* A key may have these numerics as strings where a row has null.  Without their quotes the encoders treat them so. */
static bool
is_special_number(const char *text, size_t len)
{
	return tk_text_equals(text, len, "NaN") || tk_text_equals(text, len, "Infinity") ||
		tk_text_equals(text, len, "-Infinity");
}

/* Makes a value of the JSON in a buffer, and frees the buffer. */
static TkValue
make_value(TkSchemaPool *pool, TkBuffer *json)
{
	TkValue		value = {.kind = TK_VALUE_NULL};

	pool->failed = pool->failed || json->failed;
	if (!pool->failed && !tk_text_equals(json->data, json->len, "null"))
	{
		value.kind = TK_VALUE_TEXT;
		value.data = tk_schema_copy(pool, json->data, json->len);
		value.len = (uint32_t) json->len;
	}
	tk_buffer_free(json);
	return value;
}

/* An event for a key with another tag would name a row that the table may still have. */
static bool
has_tag(TkJson key, const TkKeyTag *tag)
{
	TkJson		value;

	if (tag->field == NULL)
		return true;
	value = tk_json_member(key, tag->field);
	return value.at != NULL && tk_json_equals(value, tag->value);
}

/* Gives the key's columns their values.  Returns false if the key doesn't fit. */
static bool
fill_key(TkSchemaPool *pool, const TkRelation *relation, TkJson key, TkValue *old)
{
	const TkRowPlan *plan = relation->plan;
	const TkKeyTag *tag = &relation->key_tag;
	int			nfields = 0;

	for (int i = 0; i < relation->nkeys; i++)
	{
		const TkColumn *column = &relation->columns[relation->keys[i]];
		const TkSchema *schema = plan->keys[i].schema;
		TkBuffer	json = {0};
		TkJson		value;
		bool		fits;

		old[relation->keys[i]].kind = TK_VALUE_NULL;
		if (!plan->keys[i].sent)
			continue;
		nfields++;
		fits = find_member(key, column->name, &value, &json);
		if (fits && plan->keys[i].special_text && tk_json_kind(value) == '"' &&
			is_special_number(value.at + 1, (size_t) (value.end - value.at) - 2))
			append_json(&json, tk_json_inside(value));
		else if (fits)
			fits = append_fitted(&json, &column->type, schema, value, plan->style) && fits_schema(plan, schema, &json);
		old[relation->keys[i]] = make_value(pool, &json);
		if (!fits)
			return false;
	}
	return nfields > 0 && nfields + (tag->field != NULL) == count_members(key) && has_tag(key, tag);
}

static void
append_zero(TkBuffer *out, const TkSchema *schema)
{
	size_t		start = out->len;

	if (schema->type == TK_SCHEMA_STRUCT)
	{
		for (int i = 0; i < schema->nchildren; i++)
		{
			if (schema->children[i].optional)
				continue;
			tk_begin_member(out, schema->children[i].field, strlen(schema->children[i].field));
			append_zero(out, &schema->children[i]);
		}
		tk_end_members(out, start, '{', '}');
	}
	else if (schema->type == TK_SCHEMA_ARRAY || schema->type == TK_SCHEMA_MAP)
		tk_buffer_string(out, schema->type == TK_SCHEMA_ARRAY ? "[]" : "{}");
	else if (schema->type == TK_SCHEMA_STRING)
		append_literal(out, "\"\"");
	else if (schema->type == TK_SCHEMA_BYTES)
		append_literal(out, "\"AA==\"");	/* a decimal needs at least one byte */
	else
		tk_buffer_string(out, schema->type == TK_SCHEMA_BOOLEAN ? "false" : "0");
}

/*
 * If the replica identity is more than the key, the schema of "before" may require other columns, and Kafka Connect
 * refuses JSON without them.  They get zeros, as in Debezium's records.  Avro's plan has such zeros already,
 * and so has each plan with Debezium's conventions.
 */
static void
fill_required_columns(TkSchemaPool *pool, const TkRelation *relation, TkValue *old)
{
	const TkRowPlan *plan = relation->plan;
	const TkSchema *field;

	if (plan->row_schema == NULL || plan->writer->binary || plan->layout.like_debezium)
		return;
	field = plan->unwrapped != NULL ? plan->row_schema->children : plan->value_schema.children[0].children;
	for (int i = 0; i < relation->ncolumns; i++)
	{
		TkBuffer	json = {0};

		if (!plan->columns[i].sent)
			continue;
		if (old[i].kind == TK_VALUE_UNCHANGED && !field->optional)
		{
			append_zero(&json, field);
			old[i] = make_value(pool, &json);
		}
		field++;
	}
}

/*
 * The records
 */
static bool
write_as_json(TkBuffer *out, const TkColumnPlan *column, const TkType *type, const TkValue *value, int style)
{
	tk_buffer_append(out, value->data, value->len);
	return !is_special_number(value->data, value->len);
}

static bool
write_as_avro(TkBuffer *out, const TkColumnPlan *column, const TkType *type, const TkValue *value, int style)
{
	if (column->schema->optional)
		tk_buffer_char(out, tk_avro_branch(column->schema, false));
	return tk_avro_from_json(out, column->schema, value->data, value->len);
}

static bool
write_as_protobuf(TkBuffer *out, const TkColumnPlan *column, const TkType *type, const TkValue *value, int style)
{
	return tk_protobuf_from_json(out, column->schema, value->data, value->len);
}

/* "keys" has room for the plans of the key's columns. */
static int
encode_json_values(const TkEncoder *envelope, const TkEncodeOptions *options, TkTransaction *transaction,
				   const TkChange *change, TkColumnPlan *keys, TkBuffer *out, TkRecord *records)
{
	TkEventPlan plan = {0};
	TkWriter	writer;

	memcpy(&plan, change->relation->plan, envelope == &tk_encoder_debezium ? sizeof(TkEventPlan) : sizeof(TkRowPlan));
	writer = *plan.row.writer;
	writer.value = !writer.binary ? write_as_json : writer.indexed ? write_as_protobuf : write_as_avro;
	for (int i = 0; i < change->relation->nkeys; i++)
	{
		const TkValue *value = &change->old[change->relation->keys[i]];

		keys[i] = plan.row.keys[i];
		keys[i].special_text = value->kind == TK_VALUE_TEXT && is_special_number(value->data, value->len);
	}
	plan.row.writer = &writer;
	plan.row.keys = keys;
	plan.row.key_plan = NULL;
	return envelope->encode(options, &plan, transaction, change, out, records);
}

int
tk_encode_delete(const TkEncoder *envelope, const TkEncodeOptions *options, TkTransaction *transaction,
				 const TkChange *change, const char *key, size_t len, TkBuffer *out, TkRecord *records)
{
	TkRelation *relation = change->relation;
	TkSchemaPool pool = {0};
	TkValue    *old = tk_schema_alloc(&pool, sizeof(TkValue) * (size_t) relation->ncolumns);
	TkColumnPlan *keys = tk_schema_alloc(&pool, sizeof(TkColumnPlan) * (size_t) relation->nkeys);

	/* A whole old tuple can have NULL in its key, and lacks the values that are marked as unchanged. */
	TkChange	deletion = {.operation = TK_DELETE,.relation = relation,.old_kind = 'O',.old = old,.lsn = change->lsn};
	TkJson		json;
	int			n = 0;

	for (int i = 0; old != NULL && i < relation->ncolumns; i++)
		old[i].kind = TK_VALUE_UNCHANGED;
	if (old != NULL && keys != NULL && tk_json_read(key, len, &json) && tk_json_kind(json) == '{' &&
		fill_key(&pool, relation, json, old))
	{
		if (envelope != &tk_encoder_plain)
			fill_required_columns(&pool, relation, old);
		if (!pool.failed)
			n = encode_json_values(envelope, options, transaction, &deletion, keys, out, records);
	}
	out->failed = out->failed || pool.failed;
	tk_schema_free(&pool);
	return n;
}
