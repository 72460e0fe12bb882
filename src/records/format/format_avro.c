/*
 * format_avro.c
 *	  Writes keys and values in Avro's binary encoding.
 *
 * A record has the fields of its schema one after the other, without names.  An
 * optional one begins with its index in the union ["null", …].
 */
#include "records/envelope/encode_row.h"
#include "records/envelope/placeholder.h"
#include "records/format/avro.h"
#include "records/format/binary.h"
#include "records/value/value.h"

#define append_constant(out, s) tk_avro_string(out, s, strlen(s))

/*
 * Values
 */
static bool
append_bytea(TkBuffer *out, const TkValue *value)
{
	if (value->kind == TK_VALUE_BYTES)
	{
		tk_avro_bytes(out, (const unsigned char *) value->data, value->len);
		return true;
	}
	tk_avro_long(out, (int64_t) value->len / 2 - 1);
	return tk_append_bytea(out, value->data, value->len);
}

static void
append_jsonb(TkBuffer *out, const TkValue *value)
{
	size_t		start = tk_avro_begin_sized(out);

	tk_append_jsonb(out, value, TK_ESCAPE_NONE);
	tk_avro_end_sized(out, start, out->len - start);
}

/* Appends Debezium's record for a numeric whose type has no scale. */
static bool
append_variable_scale(TkBuffer *out, const TkValue *value)
{
	int			scale;

	if (!tk_least_scale(value, &scale))
		return false;
	tk_avro_long(out, scale);
	return tk_append_unscaled(out, value, scale, tk_avro_bytes);
}

static bool append_value(TkBuffer *out, const TkSchema *schema, const TkType *type, const TkValue *value, int style);

/* Appends a typed array.  Returns false, and appends nothing, if an element has no form: then its JSON decides. */
static bool
append_elements(TkBuffer *out, const TkSchema *element, const TkType *type, const TkValue *array, int style)
{
	size_t		start = out->len;

	if (array->len > 0)
		tk_avro_long(out, array->len);
	for (uint32_t i = 0; i < array->len; i++)
	{
		const TkValue *value = &array->elements[i];

		if (value->kind == TK_VALUE_NULL && element->optional)
			tk_buffer_char(out, TK_AVRO_NULL);
		else if (value->kind == TK_VALUE_NULL || !append_value(out, element, type, value, style | TK_STYLE_ELEMENT))
		{
			out->len = start;
			return false;
		}
	}
	tk_avro_long(out, 0);
	return true;
}

static bool
append_value(TkBuffer *out, const TkSchema *schema, const TkType *type, const TkValue *value, int style)
{
	int64_t		n;

	if (schema->optional)
		tk_buffer_char(out, tk_avro_branch(schema, false));
	switch (type->kind)
	{
		case TK_KIND_BOOL:
			tk_buffer_char(out, tk_value_is_true(value));
			return true;
		case TK_KIND_SMALLINT:
		case TK_KIND_INTEGER:
		case TK_KIND_BIGINT:
		case TK_KIND_OID:
			if (type->form == TK_FORM_STRING)
				break;
			if (!tk_value_integer(value, &n))
				return false;
			tk_avro_long(out, n);
			return true;
		case TK_KIND_REAL:
		case TK_KIND_FLOAT:
			return tk_append_real_value(out, value, type->kind == TK_KIND_REAL);
		case TK_KIND_TEXT:
		case TK_KIND_OTHER:
		case TK_KIND_NAME:
		case TK_KIND_UUID:
		case TK_KIND_XML:
		case TK_KIND_TSVECTOR:
		case TK_KIND_LTREE:
		case TK_KIND_ENUM:
		case TK_KIND_JSON:
			if (value->kind == TK_VALUE_TEXT)
				tk_avro_string(out, value->data, value->len);
			else if (value->kind == TK_VALUE_JSONB)
				append_jsonb(out, value);
			else
				break;
			return true;
		case TK_KIND_BYTEA:
			if (schema->type == TK_SCHEMA_BYTES)
				return append_bytea(out, value);
			break;
		case TK_KIND_DATE:
		case TK_KIND_TIME:
		case TK_KIND_TIMESTAMP:
		case TK_KIND_TIMESTAMPTZ:
		case TK_KIND_INTERVAL:
			if (tk_read_number(type, value, style, &n))
			{
				tk_avro_long(out, n);
				return true;
			}
			break;
		case TK_KIND_NUMERIC:
		case TK_KIND_MONEY:
			if (schema->type == TK_SCHEMA_BYTES)
				return tk_append_decimal(out, type, value, tk_avro_bytes);
			if (schema->type == TK_SCHEMA_STRUCT)
				return append_variable_scale(out, value);
			break;
		case TK_KIND_ARRAY:
			if (value->kind == TK_VALUE_ARRAY && schema->type == TK_SCHEMA_ARRAY &&
				append_elements(out, schema->children, type->element, value, style))
				return true;
			break;
		default:
			break;
	}
	if (schema->type == TK_SCHEMA_STRING && tk_append_short_string(out, type, value, style, 1))
		return true;
	return tk_append_by_json(out, schema, type, value, style, tk_avro_from_json);
}

static bool
avro_value(TkBuffer *out, const TkColumnPlan *column, const TkType *type, const TkValue *value, int style)
{
	return append_value(out, column->schema, type, value, style);
}

/*
 * Columns
 */

static TkPiece
plan_zero(TkRowPlan *plan, const TkColumn *column, const TkColumnPlan *result)
{
	TkValue		zero = tk_zero_value(&column->type);
	size_t		start = plan->text.len;

	(void) avro_value(&plan->text, result, &column->type, &zero, plan->style);
	return tk_cut_piece(plan, &start);
}

static TkPiece
plan_placeholder(TkRowPlan *plan, const TkColumn *column, TkColumnPlan *result)
{
	size_t		start = plan->text.len;
	TkBuffer	json = {0};

	if (result->schema->optional)
		tk_buffer_char(&plan->text, tk_avro_branch(result->schema, false));
	if (!tk_append_placeholder(&json, plan, &column->type, result) ||
		!tk_avro_from_json(&plan->text, result->schema, json.data, json.len))
		plan->text.len = start;
	plan->text.failed = plan->text.failed || json.failed;
	tk_buffer_free(&json);
	return tk_cut_piece(plan, &start);
}

static void
avro_plan_column(TkRowPlan *plan, const TkColumn *column, TkColumnPlan *result)
{
	size_t		start = plan->text.len;

	if (result->schema->optional)
	{
		tk_buffer_char(&plan->text, tk_avro_branch(result->schema, true));
		result->null = tk_cut_piece(plan, &start);
		result->unknown = result->null;
	}
	else
	{
		result->required = true;
		result->unknown = plan_zero(plan, column, result);
	}
	result->placeholder = plan_placeholder(plan, column, result);
}

/* Nothing stands around the fields. */
static void
avro_end_row(TkBuffer *out, size_t start)
{
}

/*
 * The envelope "debezium"
 */
static void
append_snapshot(TkBuffer *text, const char *snapshot, const TkEncodeOptions *options)
{
	tk_avro_long(text, snapshot != NULL ? 0 : 1);	/* this union has the string first */
	if (snapshot != NULL)
		append_constant(text, snapshot);
	append_constant(text, options->database);
	tk_buffer_char(text, TK_AVRO_VALUE);
}

static void
avro_plan_event(TkEventPlan *plan, const TkEncodeOptions *options, const TkRelation *relation)
{
	TkBuffer   *text = &plan->row.text;
	size_t		start = text->len;

	append_constant(text, options->version);
	append_constant(text, "postgresql");
	append_constant(text, options->source_name != NULL ? options->source_name : options->pipeline);
	plan->to_ts_ms = tk_cut_piece(&plan->row, &start);
	append_snapshot(text, tk_streaming_word(options), options);
	plan->to_sequence = tk_cut_piece(&plan->row, &start);
	append_snapshot(text, tk_snapshot_word(options), options);
	plan->copied_to_sequence = tk_cut_piece(&plan->row, &start);
	append_constant(text, relation->schema);
	append_constant(text, relation->table);
	tk_buffer_char(text, TK_AVRO_VALUE);
	plan->to_xid = tk_cut_piece(&plan->row, &start);
	tk_buffer_char(text, TK_AVRO_NULL); /* xmin */
	tk_buffer_char(text, TK_AVRO_NULL); /* origin */
	tk_buffer_char(text, TK_AVRO_NULL); /* origin_lsn */
	plan->to_transaction = tk_cut_piece(&plan->row, &start);
}

static void
append_optional_long(TkBuffer *out, int64_t n)
{
	tk_buffer_char(out, TK_AVRO_VALUE);
	tk_avro_long(out, n);
}

static void
append_us_and_ns(TkBuffer *out, int64_t us)
{
	append_optional_long(out, us);
	append_optional_long(out, tk_to_ns(us));
}

static void
append_transaction_id(const TkTransaction *transaction, TkBuffer *out)
{
	char		id[TK_ID_MAX];

	tk_avro_bytes(out, (const unsigned char *) id, tk_write_transaction_id(id, transaction));
}

static void
append_source(const TkEventPlan *plan, TkTransaction *transaction, const TkChange *change, TkBuffer *out)
{
	char		sequence[TK_ID_MAX];

	tk_append_piece(out, &plan->row, plan->to_ts_ms);
	tk_avro_long(out, tk_to_ms(transaction->commit_us));
	tk_append_piece(out, &plan->row, transaction->copied ? plan->copied_to_sequence : plan->to_sequence);
	tk_avro_bytes(out, (const unsigned char *) sequence, tk_write_sequence(sequence, transaction, change));
	append_us_and_ns(out, transaction->commit_us);
	tk_append_piece(out, &plan->row, plan->to_xid);
	tk_avro_long(out, transaction->xid);
	append_optional_long(out, (int64_t) tk_shift_lsn(transaction, change->lsn));
	if (transaction->origin == NULL)
	{
		tk_append_piece(out, &plan->row, plan->to_transaction);
		return;
	}
	tk_buffer_char(out, TK_AVRO_NULL);	/* xmin */
	tk_buffer_char(out, TK_AVRO_VALUE);
	append_constant(out, transaction->origin);
	append_optional_long(out, (int64_t) transaction->origin_lsn);
}

static inline void
append_block(const TkEvent *event, TkBuffer *out)
{
	tk_buffer_char(out, event->numbered ? TK_AVRO_VALUE : TK_AVRO_NULL);
	if (event->numbered)
	{
		append_transaction_id(event->transaction, out);
		tk_avro_long(out, (int64_t) event->transaction->total_order);
		tk_avro_long(out, (int64_t) event->change->relation->order);
	}
}

static int
avro_event(const TkEventPlan *plan, const TkEvent *event, TkBuffer *out)
{
	TkTransaction *transaction = event->transaction;
	int			unknown = 0;

	tk_buffer_char(out, event->before ? TK_AVRO_VALUE : TK_AVRO_NULL);
	if (event->before)
		tk_append_old_row(&plan->row, event->change, out);
	tk_buffer_char(out, event->after ? TK_AVRO_VALUE : TK_AVRO_NULL);
	if (event->after)
		unknown = tk_append_new_row(&plan->row, event->change, out);

	append_source(plan, transaction, event->change, out);
	append_block(event, out);
	tk_avro_bytes(out, (const unsigned char *) &event->op, 1);
	append_optional_long(out, tk_to_ms(transaction->processing_us));
	append_us_and_ns(out, transaction->processing_us);
	return unknown;
}

static void
avro_message(const TkEventPlan *plan, const TkEvent *event, TkBuffer *out)
{
	append_constant(out, "m");
	append_optional_long(out, tk_to_ms(event->transaction->processing_us));
	append_source(plan, event->transaction, event->change, out);
	append_block(event, out);
	(void) tk_append_new_row(&plan->row, event->change, out);
}

/*
 * Transaction metadata
 */
static void
append_collection(TkBuffer *out, const TkTransaction *transaction, const TkRelation *relation)
{
	TkBuffer	name = {0};

	tk_buffer_string(&name, relation->schema);
	tk_buffer_char(&name, '.');
	tk_buffer_string(&name, relation->table);
	tk_buffer_char(out, TK_AVRO_VALUE);
	tk_avro_string(out, name.data, name.len);
	out->failed = out->failed || name.failed;
	tk_buffer_free(&name);
	tk_avro_long(out, relation->order_in == transaction->commit_lsn ? (int64_t) relation->order : 0);
}

static void
avro_transaction(const TkTransaction *transaction, bool end, TkRelation *const *collections, int ncollections,
				 int style, TkBuffer *out)
{
	int			i;

	append_constant(out, end ? "END" : "BEGIN");
	append_transaction_id(transaction, out);
	if (end)
	{
		append_optional_long(out, (int64_t) transaction->total_order);
		tk_buffer_char(out, TK_AVRO_VALUE);
		if (ncollections > 0)
			tk_avro_long(out, ncollections);
		for (i = 0; i < ncollections; i++)
			append_collection(out, transaction, collections[i]);
		tk_avro_long(out, 0);
	}
	else
	{
		tk_buffer_char(out, TK_AVRO_NULL);	/* event_count */
		tk_buffer_char(out, TK_AVRO_NULL);	/* data_collections */
	}
	tk_avro_long(out, tk_to_ms(transaction->commit_us));
}

const TkWriter tk_avro_writer = {
	.binary = true,
	.style = TK_STYLE_LOGICAL,
	.schema = tk_avro_schema,
	.plan_column = avro_plan_column,
	.plan_event = avro_plan_event,
	.value = avro_value,
	.end_row = avro_end_row,
	.event = avro_event,
	.message = avro_message,
	.transaction_key = append_transaction_id,
	.transaction = avro_transaction
};
