/*
 * format_protobuf.c
 *	  Writes keys and values in Protocol Buffers: see protobuf.h.
 *
 * A field that is NULL or unknown is left out.  The numbers of the envelope's
 * fields are their places in its schema (encode_schema.c).
 */
#include <stdlib.h>

#include "records/envelope/encode_row.h"
#include "records/envelope/placeholder.h"
#include "records/format/binary.h"
#include "records/format/protobuf.h"
#include "records/value/value.h"

/*
 * Values
 */

/* Appends a value whose schema is a number or a boolean, without a tag.  Returns false if its type isn't a common one. */
static bool
append_number(TkBuffer *out, const TkType *type, const TkValue *value, int style)
{
	int64_t		n;

	switch (type->kind)
	{
		case TK_KIND_BOOL:
			n = tk_value_is_true(value);
			break;
		case TK_KIND_SMALLINT:
		case TK_KIND_INTEGER:
		case TK_KIND_BIGINT:
		case TK_KIND_OID:
			if (!tk_value_integer(value, &n))
				return false;
			break;
		case TK_KIND_REAL:
		case TK_KIND_FLOAT:
			return tk_append_real_value(out, value, type->kind == TK_KIND_REAL);
		default:
			if (!tk_read_number(type, value, style, &n))
				return false;
	}
	tk_protobuf_varint(out, (uint64_t) n);
	return true;
}

static void
append_bytes(TkBuffer *out, int number, const unsigned char *bytes, size_t len)
{
	TkProtobufPart part = tk_protobuf_begin(out, number, len);

	tk_buffer_append(out, (const char *) bytes, len);
	tk_protobuf_end(out, part);
}

static bool
append_bytea(TkBuffer *out, int number, const TkValue *value)
{
	TkProtobufPart part;
	bool		done;

	if (value->kind == TK_VALUE_BYTES)
	{
		append_bytes(out, number, (const unsigned char *) value->data, value->len);
		return true;
	}
	part = tk_protobuf_begin(out, number, value->len / 2);
	done = tk_append_bytea(out, value->data, value->len);
	tk_protobuf_end(out, part);
	return done;
}

static void
append_jsonb(TkBuffer *out, int number, const TkValue *value)
{
	TkProtobufPart part = tk_protobuf_begin(out, number, value->len);

	tk_append_jsonb(out, value, TK_ESCAPE_NONE);
	tk_protobuf_end(out, part);
}

static void
append_fixed_scale_digits(TkBuffer *out, const unsigned char *bytes, size_t len)
{
	append_bytes(out, TK_DECIMAL_VALUE, bytes, len);
}

static void
append_variable_scale_digits(TkBuffer *out, const unsigned char *bytes, size_t len)
{
	append_bytes(out, 2, bytes, len);
}

/* Appends one of the two messages that Debezium has for a numeric. */
static bool
append_decimal(TkBuffer *out, const TkSchema *schema, int number, const TkType *type, const TkValue *value)
{
	TkProtobufPart part = tk_protobuf_begin(out, number, 20);
	int			scale;

	if (schema->logical == TK_LOGICAL_DECIMAL)
	{
		if (!tk_append_decimal(out, type, value, append_fixed_scale_digits))
			return false;
		tk_protobuf_number(out, TK_DECIMAL_SCALE, tk_type_scale(type));
	}
	else
	{
		if (!tk_least_scale(value, &scale))
			return false;
		tk_protobuf_number(out, 1, scale);
		(void) tk_append_unscaled(out, value, scale, append_variable_scale_digits);
	}
	tk_protobuf_end(out, part);
	return true;
}

/*
 * Appends a field of a common type.  Returns false if the type or the value is another one.  Then the caller removes
 * what was appended, and the value's JSON decides.
 */
static bool
append_field(TkBuffer *out, const TkSchema *schema, int number, const TkType *type, const TkValue *value, int style)
{
	TkWireType	wire_type = tk_protobuf_wire_type(schema);

	if (wire_type != TK_WIRE_LENGTH)
	{
		tk_protobuf_tag(out, number, wire_type);
		return append_number(out, type, value, style);
	}
	if (value->kind == TK_VALUE_TEXT && (type->kind <= TK_KIND_ENUM || type->kind == TK_KIND_JSON))
		tk_protobuf_string(out, number, value->data, value->len);
	else if (value->kind == TK_VALUE_JSONB)
		append_jsonb(out, number, value);
	else if (type->kind == TK_KIND_BYTEA && schema->type == TK_SCHEMA_BYTES)
		return append_bytea(out, number, value);
	else if (schema->type == TK_SCHEMA_STRING)
	{
		tk_protobuf_tag(out, number, TK_WIRE_LENGTH);
		return tk_append_short_string(out, type, value, style, 0);
	}
	else
		return (type->kind == TK_KIND_NUMERIC || type->kind == TK_KIND_MONEY) &&
			append_decimal(out, schema, number, type, value);
	return true;
}

/* The same for a typed array.  Numbers stand in one part, one after the other. */
static bool
append_elements(TkBuffer *out, const TkSchema *schema, const TkType *type, const TkValue *array, int style)
{
	bool		packed = array->len > 0 && tk_protobuf_wire_type(schema->children) != TK_WIRE_LENGTH;
	TkProtobufPart part = {0, 0};

	if (packed)
		part = tk_protobuf_begin(out, schema->number, array->len);
	for (uint32_t i = 0; i < array->len; i++)
	{
		const TkValue *value = &array->elements[i];

		if (value->kind == TK_VALUE_NULL)
			return false;
		if (packed ? !append_number(out, type, value, style) :
			!append_field(out, schema->children, schema->number, type, value, style))
			return false;
	}
	if (packed)
		tk_protobuf_end(out, part);
	return true;
}

static bool
protobuf_value(TkBuffer *out, const TkColumnPlan *column, const TkType *type, const TkValue *value, int style)
{
	const TkSchema *schema = column->schema;
	size_t		start = out->len;

	if (value->kind != TK_VALUE_ARRAY ? append_field(out, schema, schema->number, type, value, style) :
		schema->type == TK_SCHEMA_ARRAY && append_elements(out, schema, type->element, value, style | TK_STYLE_ELEMENT))
		return true;
	out->len = start;
	return tk_append_by_json(out, schema, type, value, style, tk_protobuf_from_json);
}

/*
 * Columns
 */

/* Writes a column with this JSON.  The piece is empty if the schema has no form for it. */
static TkPiece
plan_json(TkRowPlan *plan, const TkSchema *schema, TkBuffer *json)
{
	size_t		start = plan->text.len;

	if (!tk_protobuf_from_json(&plan->text, schema, json->data, json->len))
		plan->text.len = start;
	plan->text.failed = plan->text.failed || json->failed;
	tk_buffer_free(json);
	return tk_cut_piece(plan, &start);
}

static void
protobuf_plan_column(TkRowPlan *plan, const TkColumn *column, TkColumnPlan *result)
{
	TkBuffer	json = {0};

	append_literal(&json, "null");
	result->null = plan_json(plan, result->schema, &json);

	/* The placeholder is always Debezium's, because it has the form of the type. */
	tk_append_unavailable(&json, &column->type, TK_STYLE_DEBEZIUM | tk_placeholder_style(plan));
	result->placeholder = plan_json(plan, result->schema, &json);
}

/* Nothing stands around the fields. */
static void
protobuf_end_row(TkBuffer *out, size_t start)
{
}

/*
 * The envelope "debezium"
 */
static void
append_string(TkBuffer *out, int number, const char *s)
{
	tk_protobuf_string(out, number, s, strlen(s));
}

static void
protobuf_plan_event(TkEventPlan *plan, const TkEncodeOptions *options, const TkRelation *relation)
{
	TkBuffer   *text = &plan->row.text;
	size_t		start = text->len;

	append_string(text, 1, options->version);
	append_string(text, 2, "postgresql");
	append_string(text, 3, options->source_name != NULL ? options->source_name : options->pipeline);
	plan->to_ts_ms = tk_cut_piece(&plan->row, &start);
	append_string(text, 5, "false");
	append_string(text, 6, options->database);
	plan->to_sequence = tk_cut_piece(&plan->row, &start);
	append_string(text, 5, tk_snapshot_word(options));
	append_string(text, 6, options->database);
	plan->copied_to_sequence = tk_cut_piece(&plan->row, &start);
	append_string(text, 10, relation->schema);
	append_string(text, 11, relation->table);
	plan->to_xid = tk_cut_piece(&plan->row, &start);
}

static void
append_transaction_id(const TkTransaction *transaction, TkBuffer *out)
{
	char		id[TK_ID_MAX];

	tk_protobuf_string(out, 1, id, tk_write_transaction_id(id, transaction));
}

static void
append_source(const TkEventPlan *plan, TkTransaction *transaction, const TkChange *change, TkBuffer *out)
{
	char		sequence[TK_ID_MAX];

	tk_append_piece(out, &plan->row, plan->to_ts_ms);
	tk_protobuf_number(out, 4, tk_to_ms(transaction->commit_us));
	tk_append_piece(out, &plan->row, transaction->copied ? plan->copied_to_sequence : plan->to_sequence);
	tk_protobuf_string(out, 7, sequence, tk_write_sequence(sequence, transaction, change));
	tk_protobuf_number(out, 8, transaction->commit_us);
	tk_protobuf_number(out, 9, tk_to_ns(transaction->commit_us));
	tk_append_piece(out, &plan->row, plan->to_xid);
	tk_protobuf_number(out, 12, transaction->xid);
	tk_protobuf_number(out, 13, (int64_t) tk_shift_lsn(transaction, change->lsn));
	if (transaction->origin == NULL)
		return;
	append_string(out, 15, transaction->origin);
	tk_protobuf_number(out, 16, (int64_t) transaction->origin_lsn);
}

/* Changes and messages have the same numbers for these two fields. */
static inline void
append_source_and_block(const TkEventPlan *plan, const TkEvent *event, TkBuffer *out)
{
	TkProtobufPart part = tk_protobuf_begin(out, 3, 200);

	append_source(plan, event->transaction, event->change, out);
	tk_protobuf_end(out, part);
	if (event->numbered)
	{
		part = tk_protobuf_begin(out, 4, 20);
		append_transaction_id(event->transaction, out);
		tk_protobuf_number(out, 2, (int64_t) event->transaction->total_order);
		tk_protobuf_number(out, 3, (int64_t) event->change->relation->order);
		tk_protobuf_end(out, part);
	}
}

static int
protobuf_event(const TkEventPlan *plan, const TkEvent *event, TkBuffer *out)
{
	TkProtobufPart part;
	int			unknown = 0;

	if (event->before)
	{
		part = tk_protobuf_begin(out, 1, 200);
		tk_append_old_row(&plan->row, event->change, out);
		tk_protobuf_end(out, part);
	}
	if (event->after)
	{
		part = tk_protobuf_begin(out, 2, 200);
		unknown = tk_append_new_row(&plan->row, event->change, out);
		tk_protobuf_end(out, part);
	}
	append_source_and_block(plan, event, out);
	tk_protobuf_string(out, 5, &event->op, 1);
	tk_protobuf_number(out, 6, tk_to_ms(event->transaction->processing_us));
	tk_protobuf_number(out, 7, event->transaction->processing_us);
	tk_protobuf_number(out, 8, tk_to_ns(event->transaction->processing_us));
	return unknown;
}

static void
protobuf_message(const TkEventPlan *plan, const TkEvent *event, TkBuffer *out)
{
	TkProtobufPart part;

	append_string(out, 1, "m");
	tk_protobuf_number(out, 2, tk_to_ms(event->transaction->processing_us));
	append_source_and_block(plan, event, out);
	part = tk_protobuf_begin(out, 5, 200);
	(void) tk_append_new_row(&plan->row, event->change, out);
	tk_protobuf_end(out, part);
}

/*
 * Transaction metadata
 */
static void
append_collection(TkBuffer *out, const TkTransaction *transaction, const TkRelation *relation)
{
	TkProtobufPart collection = tk_protobuf_begin(out, 4, 40);
	TkProtobufPart name = tk_protobuf_begin(out, 1, 30);

	tk_buffer_string(out, relation->schema);
	tk_buffer_char(out, '.');
	tk_buffer_string(out, relation->table);
	tk_protobuf_end(out, name);
	tk_protobuf_number(out, 2, relation->order_in == transaction->commit_lsn ? (int64_t) relation->order : 0);
	tk_protobuf_end(out, collection);
}

static void
protobuf_transaction(const TkTransaction *transaction, bool end, TkRelation *const *collections, int ncollections,
					 int style, TkBuffer *out)
{
	char		id[TK_ID_MAX];
	int			i;

	append_string(out, 1, end ? "END" : "BEGIN");
	tk_protobuf_string(out, 2, id, tk_write_transaction_id(id, transaction));
	if (end)
		tk_protobuf_number(out, 3, (int64_t) transaction->total_order);
	for (i = 0; end && i < ncollections; i++)
		append_collection(out, transaction, collections[i]);
	tk_protobuf_number(out, 5, tk_to_ms(transaction->commit_us));
}

/* The two writers differ only in their schemas. */
#define PROTOBUF_RECORDS \
	.binary = true, \
	.indexed = true, \
	.plan_column = protobuf_plan_column, \
	.plan_event = protobuf_plan_event, \
	.value = protobuf_value, \
	.end_row = protobuf_end_row, \
	.event = protobuf_event, \
	.message = protobuf_message, \
	.transaction_key = append_transaction_id, \
	.transaction = protobuf_transaction

const TkWriter tk_protobuf_writer = {PROTOBUF_RECORDS,.schema = tk_protobuf_schema};
const TkWriter tk_confluent_protobuf_writer = {PROTOBUF_RECORDS,.schema = tk_confluent_protobuf_schema};
