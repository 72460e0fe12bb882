/*
 * encode_row.c
 *	  Writes keys, rows and headers for all envelopes and formats.
 *
 * No value is invented, unless a format or Debezium's conventions require one.
 *
 * In an old tuple of kind 'K' null means that a column
 * isn't logged, because the index of a replica identity has only NOT NULL
 * columns.  And a TOASTed value that an UPDATE didn't change is known only if
 * the old tuple contains it.  find_old_value() handles both cases.
 */

#include <stdlib.h>

#include "records/envelope/encode_row.h"
#include "records/envelope/rename.h"
#include "records/value/mask.h"
#include "records/value/value.h"

TkPiece
tk_cut_piece(const TkRowPlan *plan, size_t *start)
{
	TkPiece		piece = {*start, plan->text.len - *start};

	*start = plan->text.len;
	return piece;
}

static bool
is_key(const TkRelation *relation, int column)
{
	int			i;

	for (i = 0; i < relation->nkeys; i++)
		if (relation->keys[i] == column)
			return true;
	return false;
}

/*
 * Tells whether records have the column.  A key column is kept even if
 * Debezium would leave it out: without it, different rows would have the same
 * key.
 */
static bool
is_sent(const TkRowPlan *plan, const TkRelation *relation, int column)
{
	return !tk_is_omitted(&relation->columns[column]) &&
		((plan->style & TK_STYLE_DEBEZIUM) == 0 || tk_debezium_can_convert(&relation->columns[column].type) ||
		 is_key(relation, column));
}

const TkWriter *
tk_find_writer(const TkEncodeOptions *options)
{
	switch (options->format)
	{
		case TK_FORMAT_JSON:
			return &tk_json_writer;
		case TK_FORMAT_AVRO:
			return &tk_avro_writer;
		case TK_FORMAT_PROTOBUF:
			return options->confluent_decimal ? &tk_confluent_protobuf_writer : &tk_protobuf_writer;
		case TK_FORMAT_JSON_SCHEMA:
			return &tk_json_schema_writer;
	}
	return NULL;
}

/* Without a schema nothing says that the value must be a number. */
bool
tk_key_has_special_text(const TkEncodeOptions *options, const TkType *type)
{
	return type->kind == TK_KIND_NUMERIC && type->form == TK_FORM_USUAL && options->scalars == TK_SCALARS_DEBEZIUM &&
		options->format == TK_FORMAT_JSON && !options->schemas;
}

static TkPiece
add_schema(TkRowPlan *plan, const TkSchema *schema)
{
	size_t		start = plan->text.len;

	tk_append_connect_schema(&plan->text, schema);
	return tk_cut_piece(plan, &start);
}

TkRecordSchema
tk_describe_schema(const TkWriter *writer, TkSchemaPool *pool, const TkSchema *schema)
{
	TkRecordSchema result = {.name = schema->name};
	TkBuffer	text = {0};

	writer->schema(&text, schema);
	pool->failed = pool->failed || text.failed;
	result.text = tk_schema_copy(pool, text.data, text.len);
	tk_buffer_free(&text);
	return result;
}

/* Builds the schemas, and gives each column its own.  "renamed" has the columns as values name them. */
static void
plan_schemas(TkRowPlan *plan, const TkRelation *relation, const TkRelation *renamed, TkSchemaBuilder build)
{
	int			n = 0;
	int			i;

	build(plan, renamed);
	if (relation->nkeys > 0)
		tk_build_key_schema(plan, relation);
	if (plan->pool.failed)
	{
		plan->text.failed = true;
		return;
	}
	for (i = 0; i < relation->ncolumns; i++)
	{
		if (plan->columns[i].sent)
			plan->columns[i].schema = &plan->row_schema->children[n++];
	}
	n = 0;
	for (i = 0; i < relation->nkeys; i++)
	{
		if (plan->keys[i].sent)
			plan->keys[i].schema = &plan->key_schema.children[n++];
	}
	if (plan->writer->schema == NULL)
	{
		if (relation->nkeys > 0)
			plan->key_head = add_schema(plan, &plan->key_schema);
		plan->value_head = add_schema(plan, &plan->value_schema);
		return;
	}
	if (relation->nkeys > 0 && plan->layout.key_format == TK_KEY_LIKE_VALUE)
		plan->registered.key = tk_describe_schema(plan->writer, &plan->pool, &plan->key_schema);
	plan->registered.value = tk_describe_schema(plan->writer, &plan->pool, &plan->value_schema);
	plan->text.failed = plan->text.failed || plan->pool.failed;
}

void
tk_check_field_names(TkRowPlan *plan, const TkRelation *relation, const char *const *added, int n)
{
	const char **names = tk_schema_alloc(&plan->pool, sizeof(char *) * (size_t) (relation->ncolumns + n));
	int			count = 0;

	for (int i = 0; names != NULL && plan->misfit == NULL && i < relation->ncolumns + n; i++)
	{
		if (i >= relation->ncolumns)
			names[count] = added[i - relation->ncolumns];
		else if (!plan->columns[i].sent)
			continue;
		else if (plan->columns[i].schema != NULL)
			names[count] = plan->columns[i].schema->field;
		else
			names[count] = tk_rename_field(&relation->renames, relation->columns[i].name);
		for (int other = 0; other < count; other++)
		{
			if (strcmp(names[other], names[count]) == 0)
				plan->misfit = tk_schema_join(&plan->pool, "its values would have two fields named ", names[count]);
		}
		count++;
	}
}

static void
add_key_plan(TkRowPlan *plan, const TkEncodeOptions *options, const TkRelation *relation, int style)
{
	plan->key_plan = tk_plan_keys(options, relation, style);
	if (plan->key_plan == NULL)
		plan->text.failed = true;
	else if (plan->misfit == NULL)
		plan->misfit = plan->key_plan->misfit;
}

/* Lists the columns that tk_find_row_loss() must look at.  In readable JSON these are only the ones with arrays. */
static void
plan_losses(TkRowPlan *plan, const TkEncodeOptions *options, const TkRelation *relation)
{
	plan->loss_style = plan->style | (options->format == TK_FORMAT_AVRO ? TK_STYLE_AVRO : 0) |
		(options->format == TK_FORMAT_JSON && options->schemas ? TK_STYLE_CONNECT : 0);
	plan->lossy = tk_schema_alloc(&plan->pool, sizeof(int) * (size_t) relation->ncolumns);
	for (int i = 0; plan->lossy != NULL && i < relation->ncolumns; i++)
	{
		const TkColumn *column = &relation->columns[i];

		if (column->mask == NULL && (!plan->columns[i].sent || tk_type_may_lose(&column->type, plan->loss_style)))
			plan->lossy[plan->nlossy++] = i;
	}
}

void
tk_row_plan_init(TkRowPlan *plan, const TkEncodeOptions *options, const TkRelation *relation, int style, bool omit,
				 TkSchemaBuilder build)
{
	TkRelation	renamed = tk_rename_columns(&plan->pool, relation);
	int			i;

	plan->layout = options->layout;
	plan->writer = tk_find_writer(options);
	if (plan->writer->schema != NULL)
		style = 0;				/* such formats have JSON as a string */
	plan->style = style | plan->writer->style;
	if (options->scalars == TK_SCALARS_DEBEZIUM)
		plan->style = (plan->style & ~TK_STYLE_LOGICAL) | TK_STYLE_DEBEZIUM;

	/* A table may have no columns, and calloc(0) may return NULL, so allocate for one more. */
	plan->columns = calloc((size_t) relation->ncolumns + 1, sizeof(TkColumnPlan));
	plan->keys = calloc((size_t) relation->nkeys + 1, sizeof(TkColumnPlan));
	plan->json = calloc((size_t) relation->ncolumns + 1, sizeof(int));
	if (plan->columns == NULL || plan->keys == NULL || plan->json == NULL)
	{
		plan->text.failed = true;
		return;
	}
	for (i = 0; i < relation->ncolumns; i++)
	{
		plan->columns[i].sent = is_sent(plan, relation, i);
		if ((style & TK_STYLE_INLINE_JSON) != 0 && relation->columns[i].type.kind == TK_KIND_JSON)
			plan->json[plan->njson++] = i;
	}
	for (i = 0; i < relation->nkeys; i++)
		plan->keys[i].sent = plan->columns[relation->keys[i]].sent;
	if (options->schemas || plan->writer->schema != NULL)
		plan_schemas(plan, relation, &renamed, build);
	if (plan->text.failed)
		return;

	for (i = 0; i < relation->nkeys; i++)
	{
		plan->keys[i].identifies = plan->writer->binary;
		plan->keys[i].special_text = tk_key_has_special_text(options, &relation->columns[relation->keys[i]].type);
		if (plan->keys[i].sent)
			tk_plan_column(plan, &relation->columns[relation->keys[i]], &plan->keys[i]);
	}
	if (relation->nkeys > 0 && relation->key_tag.field != NULL)
		tk_plan_key_tag(plan, relation);
	for (i = 0; i < relation->ncolumns; i++)
	{
		TkColumnPlan *column = &plan->columns[i];
		bool		has_placeholder = !omit || (column->schema != NULL && !column->schema->optional);

		if (column->sent)
			tk_plan_column(plan, &renamed.columns[i], column);
		column->cut_len = has_placeholder ? (uint32_t) column->placeholder.len : 0;
		if (omit)
			column->placeholder.len = 0;
	}
	plan_losses(plan, options, relation);
	if (relation->renames.n > 0)
		tk_check_field_names(plan, relation, NULL, 0);
	if (plan->layout.key_format != TK_KEY_LIKE_VALUE && relation->nkeys > 0)
		add_key_plan(plan, options, relation, style);
}

void *
tk_row_plan_done(void *plan)
{
	static const char padding[TK_PIECE_ROOM];
	TkBuffer   *text = &((TkRowPlan *) plan)->text;

	tk_buffer_append(text, padding, sizeof(padding));
	if (!text->failed && !((TkRowPlan *) plan)->pool.failed)
		return plan;
	tk_row_plan_free(plan);
	return NULL;
}

TkRecordSchemas *
tk_row_plan_schemas(void *plan)
{
	TkRowPlan  *row = plan;

	return row->writer->schema != NULL ? &row->registered : NULL;
}

void
tk_row_plan_free(void *plan)
{
	TkRowPlan  *row = plan;

	if (plan == NULL)
		return;
	tk_row_plan_free(row->key_plan);
	tk_buffer_free(&row->text);
	tk_schema_free(&row->pool);
	free(row->columns);
	free(row->keys);
	free(row->json);
	free(plan);
}

/* A cut value is an unknown one with a mark, so known values need no further test. */
static const char cut_mark;
const TkValue tk_cut_value = {.kind = TK_VALUE_UNCHANGED,.data = &cut_mark};

static inline bool
is_cut(const TkValue *value)
{
	return value->kind == TK_VALUE_UNCHANGED && value->data == &cut_mark;
}

static TkPiece
get_cut_piece(const TkColumnPlan *column)
{
	TkPiece		cut = {column->placeholder.at, column->cut_len};

	return column->cut_len > 0 ? cut : column->unknown;
}

/* Returns a column's value in the old tuple, or NULL if the WAL doesn't have it. */
static inline const TkValue *
find_old_value(const TkChange *change, int column)
{
	if (change->old_kind == 0 ||
		(change->old_kind == 'K' && change->old[column].kind == TK_VALUE_NULL) ||
		change->old[column].kind == TK_VALUE_UNCHANGED)
		return NULL;
	return &change->old[column];
}

/*
 * Returns a column's value in the new tuple, or NULL if the WAL doesn't have
 * it.  A value that the UPDATE didn't change is taken from the old tuple.
 */
static inline const TkValue *
find_new_value(const TkChange *change, int column)
{
	if (__builtin_expect(change->new[column].kind != TK_VALUE_UNCHANGED, 1))
		return &change->new[column];
	return is_cut(&change->new[column]) ? NULL : find_old_value(change, column);
}

const TkValue *
tk_find_value(const TkChange *change, int column, bool old)
{
	return old ? find_old_value(change, column) : find_new_value(change, column);
}

bool
tk_lacks_new_value(const TkChange *change, int column)
{
	return find_new_value(change, column) == NULL;
}

TkLoss
tk_find_row_loss(const TkChange *change, int *column)
{
	const TkRowPlan *plan = change->relation->plan;
	TkLoss		worst = TK_LOSS_NONE;

	for (int i = 0; i < plan->nlossy; i++)
	{
		int			at = plan->lossy[i];
		const TkValue *value = &change->new[at];
		TkLoss		loss;

		if (value->kind == TK_VALUE_NULL)
			continue;
		loss = plan->columns[at].sent ? tk_find_loss(&change->relation->columns[at].type, value, plan->loss_style) :
			TK_LOSS_LEFT_OUT;
		if (loss > worst)
		{
			worst = loss;
			*column = at;
		}
	}
	return worst;
}

/* No record can be made of the change: this column has no value, but the format needs one. */
static void
refuse_change(const TkChange *change, int column, TkBuffer *out)
{
	change->relation->unfit = change->relation->columns[column].name;
	out->failed = true;
}

/* Appends a column's value, or NULL if the value has no form in this format. */
static inline __attribute__((always_inline))
void
append_column(const TkRowPlan *plan, const TkColumnPlan *column, const TkChange *change, int number,
			  const TkValue *value, TkBuffer *out)
{
	const TkType *type = &change->relation->columns[number].type;
	size_t		start = out->len;

	if (column->scalar.write != NULL && value->kind == column->scalar.kind)
	{
		char	   *w = tk_buffer_room(out, column->before.len + TK_PIECE_ROOM + TK_SCALAR_ROOM);

		if (w != NULL)
			tk_buffer_end_at(out, column->scalar.write(tk_write_piece(w, plan, column->before), type, value));
		return;
	}
	if (value->kind != TK_VALUE_NULL)
	{
		tk_append_piece(out, plan, column->before);
		if (plan->writer->value(out, column, type, value, plan->style))
			return;
		out->len = start;
	}
	if (column->required || (value->kind == TK_VALUE_NULL ? column->refuses_null : column->identifies))
		refuse_change(change, number, out);
	tk_append_piece(out, plan, column->null);
}

/* The same for a column of the key. */
static inline __attribute__((always_inline))
void
append_key_column(const TkRowPlan *plan, const TkColumnPlan *column, const TkChange *change, int number,
				  const TkValue *value, TkBuffer *out)
{
	int			scale;

	if (column->special_text && value->kind != TK_VALUE_NULL && !tk_least_scale(value, &scale))
	{
		tk_append_piece(out, plan, column->before);
		tk_json_value(out, &change->relation->columns[number].type, value, 0);
	}
	else
		append_column(plan, column, change, number, value, out);
}

/* Appends what takes the place of an unknown value.  Returns false if that doesn't say so. */
static bool
append_unknown(const TkRowPlan *plan, const TkColumnPlan *column, const TkChange *change, int number, TkBuffer *out)
{
	if (is_cut(&change->new[number]))
	{
		tk_append_piece(out, plan, get_cut_piece(column));
		return false;
	}
	if (column->placeholder.len > 0)
	{
		tk_append_piece(out, plan, column->placeholder);
		return !column->filled;
	}
	if (column->required || column->identifies)
		refuse_change(change, number, out);
	tk_append_piece(out, plan, column->unknown);
	return false;
}

void
tk_append_schema_id(TkBuffer *out, const TkWriter *writer, const TkRecordSchema *schema)
{
	char		head[5] = {0, (char) (schema->id >> 24), (char) (schema->id >> 16), (char) (schema->id >> 8), (char) schema->id};

	if (schema->text == NULL)
		return;
	tk_buffer_append(out, head, sizeof(head));
	if (writer->indexed)
		tk_buffer_char(out, 0); /* the first message */
}

/* Begins a key.  Returns where its columns begin. */
static size_t
begin_key(const TkRowPlan *plan, TkBuffer *out)
{
	tk_append_schema_id(out, plan->writer, &plan->registered.key);
	tk_append_piece(out, plan, plan->key_head);
	return out->len;
}

static TkSpan
end_key(const TkRowPlan *plan, TkBuffer *out, size_t start, size_t columns)
{
	tk_append_piece(out, plan, plan->key_tag);
	plan->writer->end_row(out, columns);
	if (plan->key_head.len > 0)
		tk_buffer_char(out, '}');
	return tk_span_since(out, start);
}

/* A bare string has no form for NULL but Kafka's null.  "row" is the old or the new tuple. */
static bool
is_null_string(const TkRowPlan *plan, const TkChange *change, const TkValue *row)
{
	return plan->layout.bare_key && plan->layout.key_format == TK_KEY_STRING &&
		row[change->relation->keys[0]].kind == TK_VALUE_NULL;
}

TkSpan
tk_append_new_key(const TkRowPlan *plan, const TkChange *change, TkBuffer *out)
{
	const TkRelation *relation = change->relation;
	size_t		start = out->len;
	size_t		columns;
	int			i;

	if (relation->nkeys == 0)
		return TK_NULL_SPAN;
	if (plan->key_plan != NULL)
		return is_null_string(plan, change, change->new) ? TK_NULL_SPAN : tk_append_new_key(plan->key_plan, change, out);

	columns = begin_key(plan, out);
	for (i = 0; i < relation->nkeys; i++)
	{
		const TkColumnPlan *column = &plan->keys[i];
		const TkValue *value = find_new_value(change, relation->keys[i]);

		/*
		 * The value of a key column can be unknown only if the UPDATE left it unchanged and the server is older
		 * than the bug fix that made PostgreSQL log such values in the old tuple.  The placeholder then stands in
		 * the key as it does in the row.
		 */
		if (column->sent && value != NULL)
			append_key_column(plan, column, change, relation->keys[i], value, out);
		else if (column->sent)
			(void) append_unknown(plan, column, change, relation->keys[i], out);
	}
	return end_key(plan, out, start, columns);
}

/* A part of a key would be the key of no row, or that of another one. */
static inline bool
has_old_key(const TkChange *change)
{
	for (int i = 0; i < change->relation->nkeys; i++)
	{
		if (find_old_value(change, change->relation->keys[i]) == NULL)
			return false;
	}
	return change->relation->nkeys > 0;
}

bool
tk_has_old_key(const TkChange *change)
{
	return has_old_key(change);
}

TkSpan
tk_append_old_key(const TkRowPlan *plan, const TkChange *change, TkBuffer *out)
{
	const TkRelation *relation = change->relation;
	size_t		start = out->len;
	size_t		columns;
	int			i;

	if (!has_old_key(change))
		return TK_NULL_SPAN;
	if (plan->key_plan != NULL)
		return is_null_string(plan, change, change->old) ? TK_NULL_SPAN : tk_append_old_key(plan->key_plan, change, out);

	columns = begin_key(plan, out);
	for (i = 0; i < relation->nkeys; i++)
	{
		if (plan->keys[i].sent)
			append_key_column(plan, &plan->keys[i], change, relation->keys[i], &change->old[relation->keys[i]], out);
	}
	return end_key(plan, out, start, columns);
}

TkSpan
tk_key_for_header(const TkRowPlan *plan, const TkChange *change, bool old, TkSpan key, TkBuffer *out)
{
	const TkRelation *relation = change->relation;
	size_t		start = out->len;
	int			i;

	if (plan->key_plan == NULL &&
		((plan->writer->schema == NULL && !plan->layout.like_debezium) || tk_span_is_null(key)))
		return key;
	for (i = 0; i < relation->nkeys; i++)
	{
		const TkColumn *column = &relation->columns[relation->keys[i]];
		const TkValue *value = old ? find_old_value(change, relation->keys[i]) : find_new_value(change, relation->keys[i]);

		if (!plan->keys[i].sent || value == NULL)
			continue;
		tk_buffer_char(out, ',');
		tk_json_text(out, column->name, strlen(column->name), plan->style);
		tk_buffer_char(out, ':');
		if (plan->layout.like_debezium)
			tk_append_header_value(out, &column->type, value, plan->style);
		else
			tk_json_value(out, &column->type, value, plan->style & ~TK_STYLE_LOGICAL);
	}

	/* Debezium's router adds its field to the key, and leaves these headers alone. */
	if (relation->key_tag.field != NULL && !plan->layout.like_debezium)
		tk_append_json_tag(out, &relation->key_tag);
	tk_json_writer.end_row(out, start);
	return tk_span_since(out, start);
}

bool
tk_row_key_changed(const TkChange *change)
{
	const TkRelation *relation = change->relation;
	int			i;

	if (change->operation != TK_UPDATE || !has_old_key(change))
		return false;
	for (i = 0; i < relation->nkeys; i++)
	{
		const TkValue *before = &change->old[relation->keys[i]];
		const TkValue *after = &change->new[relation->keys[i]];

		if (after->kind == TK_VALUE_UNCHANGED)
			continue;

		/*
		 * Compare the texts, not by the type's equality operator.  The consumer's key is the text, so changing
		 * 1.0 to 1.00 changes the key.
		 */
		if (!tk_values_equal(before, after))
			return true;
	}
	return false;
}

void
tk_append_old_columns(const TkRowPlan *plan, const TkChange *change, TkBuffer *out)
{
	int			i;

	for (i = 0; i < change->relation->ncolumns; i++)
	{
		const TkColumnPlan *column = &plan->columns[i];
		const TkValue *value = find_old_value(change, i);

		if (column->sent && value != NULL)
			append_column(plan, column, change, i, value, out);
		else if (column->sent)
			tk_append_piece(out, plan, change->old_kind != 0 && is_cut(&change->old[i]) ? get_cut_piece(column) :
							column->unlogged);
	}
}

void
tk_append_old_row(const TkRowPlan *plan, const TkChange *change, TkBuffer *out)
{
	size_t		start = out->len;

	tk_append_old_columns(plan, change, out);
	plan->writer->end_row(out, start);
}

int
tk_append_new_columns(const TkRowPlan *plan, const TkChange *change, TkBuffer *out)
{
	int			unknown = 0;
	int			i;

	for (i = 0; i < change->relation->ncolumns; i++)
	{
		const TkColumnPlan *column = &plan->columns[i];
		const TkValue *value = find_new_value(change, i);

		if (!column->sent)
			continue;
		if (value != NULL)
			append_column(plan, column, change, i, value, out);
		else if (!append_unknown(plan, column, change, i, out))
			unknown++;
	}
	return unknown;
}

int
tk_append_new_row(const TkRowPlan *plan, const TkChange *change, TkBuffer *out)
{
	size_t		start = out->len;
	int			unknown = tk_append_new_columns(plan, change, out);

	plan->writer->end_row(out, start);
	return unknown;
}

size_t
tk_begin_value(const TkRowPlan *plan, TkBuffer *out)
{
	size_t		start = out->len;

	tk_append_schema_id(out, plan->writer, &plan->registered.value);
	tk_append_piece(out, plan, plan->value_head);
	return start;
}

TkSpan
tk_end_value(const TkRowPlan *plan, TkBuffer *out, size_t start)
{
	if (plan->value_head.len > 0)
		tk_buffer_char(out, '}');
	return tk_span_since(out, start);
}

/*
 * Appends the name of a column to a JSON array.  The array begins at "start".
 */
static void
append_name(TkBuffer *out, size_t start, const char *name)
{
	tk_buffer_char(out, out->len > start ? ',' : '[');
	tk_json_string(out, name, strlen(name));
}

/* Adds the header with the array that begins at "start", unless no name was appended. */
static void
add_names(TkBuffer *out, size_t start, const char *header, TkRecord *record)
{
	if (out->len == start)
		return;
	tk_buffer_char(out, ']');
	tk_record_add_header(record, header, tk_span_since(out, start));
}

void
tk_add_row_headers(const TkRowPlan *plan, const TkChange *change, int unknown, TkBuffer *out, TkRecord *record)
{
	const TkRelation *relation = change->relation;
	size_t		start = out->len;
	int			i;

	for (i = 0; unknown > 0 && i < relation->ncolumns; i++)
	{
		const TkColumnPlan *column = &plan->columns[i];

		if (column->sent && (column->placeholder.len == 0 || column->filled) && find_new_value(change, i) == NULL)
			append_name(out, start, relation->columns[i].name);
	}
	add_names(out, start, "pg.unavailable", record);

	start = out->len;
	for (i = 0; i < plan->njson; i++)
	{
		const TkValue *value = find_new_value(change, plan->json[i]);

		if (value != NULL && tk_is_json_null(value))
			append_name(out, start, relation->columns[plan->json[i]].name);
	}
	add_names(out, start, "pg.json_null", record);

	start = out->len;
	for (i = 0; change->later != NULL && i < relation->ncolumns; i++)
	{
		if (change->later[i] && find_new_value(change, i) != NULL)
			append_name(out, start, relation->columns[i].name);
	}
	add_names(out, start, "pg.later", record);
}

/* Names the sent columns whose entries in "changed" have the wanted value.  Without entries the array is empty. */
static void
add_change_header(const TkRelation *relation, const bool *changed, bool wanted, const char *header, TkBuffer *out,
				  TkRecord *record)
{
	const TkRowPlan *plan = relation->plan;
	size_t		start = out->len;

	for (int i = 0; changed != NULL && i < relation->ncolumns; i++)
	{
		if (plan->columns[i].sent && changed[i] == wanted)
			append_name(out, start, relation->columns[i].name);
	}
	if (out->len == start)
		tk_buffer_char(out, '[');
	add_names(out, start, header, record);
}

/* An empty array says that no column has changed.  Debezium writes it also where it has not compared any. */
void
tk_add_change_headers(const TkLayout *layout, const TkChange *change, char op, TkBuffer *out, TkRecord *record)
{
	const bool *changed = op == 'u' ? change->changed : NULL;

	if (changed == NULL && !layout->like_debezium)
		return;
	if (layout->changed_header != NULL)
		add_change_header(change->relation, changed, true, layout->changed_header, out, record);
	if (layout->unchanged_header != NULL)
		add_change_header(change->relation, changed, false, layout->unchanged_header, out, record);
}

void
tk_add_cut_header(const TkRelation *relation, const TkValue *row, const char *header, TkBuffer *out, TkRecord *record)
{
	size_t		start = out->len;

	for (int i = 0; i < relation->ncolumns; i++)
	{
		if (is_cut(&row[i]))
			append_name(out, start, relation->columns[i].name);
	}
	add_names(out, start, header, record);
}

void
tk_count_event(TkTransaction *transaction, TkRelation *relation)
{
	transaction->total_order++;
	if (relation->order_in != transaction->commit_lsn)
	{
		relation->order_in = transaction->commit_lsn;
		relation->order = 0;
	}
	relation->order++;
}

void
tk_record_init(TkRecord *record, TkSpan key, TkSpan value)
{
	record->key = key;
	record->value = value;
	record->nheaders = 0;
}

void
tk_record_add_header(TkRecord *record, const char *name, TkSpan value)
{
	TkHeader   *header = &record->headers[record->nheaders++];

	header->name = name;
	header->value = value;
}

void
tk_record_add_op(TkRecord *record, char op, TkBuffer *out)
{
	size_t		start = out->len;

	tk_buffer_char(out, op);
	tk_record_add_header(record, "pg.op", tk_span_since(out, start));
}

/* Adds the header whose value was written from the buffer's end up to "end".  Returns that end. */
static inline char *
add_written_header(TkRecord *record, const char *name, char *end, TkBuffer *out)
{
	size_t		start = out->len;

	tk_buffer_end_at(out, end);
	tk_record_add_header(record, name, tk_span_since(out, start));
	return end;
}

void
tk_record_add_metadata(TkRecord *record, char op, const TkEncodeOptions *options, TkTransaction *transaction,
					   TkBuffer *out)
{
	TkRepeated *last = &transaction->repeated;
	char	   *w = tk_buffer_room(out, 2 + 4 * TK_DIGITS_ROOM);
	size_t		start;

	if (w == NULL)
		return;
	*w = op;
	w = add_written_header(record, "pg.op", w + 1, out);
	w = add_written_header(record, "pg.xid", tk_write_repeated(w, &last->xid, transaction->xid), out);
	w = tk_write_repeated(w, &last->commit_lsn, tk_shift_lsn(transaction, transaction->commit_lsn));
	w = add_written_header(record, "pg.lsn", w, out);
	w = add_written_header(record, "pg.seq", tk_write_unsigned(w, transaction->sequence), out);
	(void) add_written_header(record, "pg.ts", tk_write_repeated_signed(w, &last->commit_us, transaction->commit_us), out);
	if (options->source_name == NULL)
		return;
	start = out->len;
	tk_buffer_string(out, options->source_name);
	tk_record_add_header(record, "pg.source", tk_span_since(out, start));
}

static void
add_text_header(TkRecord *record, const char *name, const char *text, TkBuffer *out)
{
	size_t		start = out->len;

	tk_buffer_string(out, text);
	tk_record_add_header(record, name, tk_span_since(out, start));
}

void
tk_record_add_context(TkRecord *record, const TkEncodeOptions *options, TkBuffer *out)
{
	if (!options->layout.context_headers)
		return;
	add_text_header(record, "__debezium.context.connectorLogicalName", options->pipeline, out);
	add_text_header(record, "__debezium.context.taskId", "0", out);
	add_text_header(record, "__debezium.context.connectorName", "postgresql", out);
	add_text_header(record, "__debezium.context.runId", options->run_id, out);
}
