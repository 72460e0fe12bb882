/*
 * encode_unwrapped.c
 *	  The envelope "unwrapped": what Debezium's transformation ExtractNewRecordState makes of its records.
 *
 * The value is the row, as in the envelope "plain".  Everything else is as in the envelope "debezium": placeholders,
 * the headers of a changed key, and the way events are counted.  Fields of that envelope can follow the columns, or be
 * headers.  A TRUNCATE has no record.
 */
#include <stdlib.h>

#include "records/assertion.h"
#include "records/envelope/event_field.h"
#include "records/envelope/partition_text.h"

/* In Protocol Buffers the further fields have numbers that no column can have, below TK_PG_JSON. */
#define DELETED_NUMBER 1700

/* A field that follows the columns */
typedef struct AddedField
{
	TkType		type;
	TkColumnPlan column;
} AddedField;

typedef struct TkUnwrappedPlan
{
	const TkWriter *writer;		/* of these fields; encode_delete.c replaces that of the columns */
	TkPiece		null_value;		/* for TK_DELETES_NULL */
	int			nfields;
	AddedField	fields[];		/* TK_DELETED_FIELD, if there is one, and then TkLayout.fields */
} TkUnwrappedPlan;

/*
 * Plans
 */
static int
count_added_fields(const TkLayout *layout)
{
	return (layout->deletes == TK_DELETES_REWRITE) + layout->fields.n;
}

/* Returns the schema of the i-th field after the columns. */
static TkSchema
describe_added_field(TkRowPlan *plan, const TkRelation *relation, int i)
{
	int			place = i - (plan->layout.deletes == TK_DELETES_REWRITE);
	TkSchema	schema = {.type = TK_SCHEMA_STRING,.optional = true,.field = TK_DELETED_FIELD};

	if (place >= 0)
	{
		schema = tk_event_field_schema(plan->layout.fields.items[place].field);
		schema.field = plan->layout.fields.items[place].name;
	}
	schema.field = tk_rename_field(&relation->renames, schema.field);
	if (plan->writer->binary)
		schema.field = tk_field_identifier(&plan->pool, schema.field);
	schema.number = DELETED_NUMBER + 1 + place;
	return schema;
}

static void
build_schema(TkRowPlan *plan, const TkRelation *relation)
{
	TkSchema	row = tk_build_row_schema(plan, relation, plan->layout.deletes == TK_DELETES_REWRITE);
	int			added = count_added_fields(&plan->layout);
	TkSchema   *fields = tk_schema_alloc(&plan->pool, sizeof(TkSchema) * (size_t) (row.nchildren + added));

	if (fields == NULL)
		return;
	for (int i = 0; i < row.nchildren; i++)
		fields[i] = row.children[i];
	for (int i = 0; i < added; i++)
		fields[row.nchildren++] = describe_added_field(plan, relation, i);
	row.children = fields;
	tk_set_value_schema(plan, relation, row);
	plan->row_schema = &plan->value_schema;
}

static void
plan_added_fields(TkRowPlan *plan, const TkRelation *relation, TkUnwrappedPlan *unwrapped)
{
	const char *names[1 + TK_ADDED_FIELDS_MAX];
	int			n = count_added_fields(&plan->layout);

	assert(plan->layout.fields.n <= TK_ADDED_FIELDS_MAX);
	for (int i = 0; i < n; i++)
	{
		AddedField *field = &unwrapped->fields[unwrapped->nfields++];
		TkSchema	schema = describe_added_field(plan, relation, i);
		TkColumn	column = {.name = schema.field};

		field->type.kind = schema.type == TK_SCHEMA_STRING ? TK_KIND_TEXT : TK_KIND_BIGINT;
		column.type = field->type;
		if (plan->row_schema != NULL)
			field->column.schema = &plan->row_schema->children[plan->row_schema->nchildren - n + i];
		plan->writer->plan_column(plan, &column, &field->column);
		names[i] = schema.field;
	}
	if (n > 0)
		tk_check_field_names(plan, relation, names, n);
}

/* Kafka Connect writes the null in "after" with the schema of that field, to which nothing is done. */
static TkPiece
plan_null_value(TkRowPlan *plan, const TkRelation *relation)
{
	size_t		start = plan->text.len;

	assert(plan->writer->schema == NULL);
	if (plan->row_schema != NULL)
	{
		TkSchema	after = tk_build_row_schema(plan, relation, false);

		after.optional = true;
		tk_append_connect_schema(&plan->text, &after);
	}
	tk_buffer_string(&plan->text, plan->row_schema != NULL ? "null}" : "null");
	return tk_cut_piece(plan, &start);
}

static void *
unwrapped_plan(const TkEncodeOptions *options, const TkRelation *relation)
{
	TkRowPlan  *plan = calloc(1, sizeof(TkRowPlan));
	size_t		size = sizeof(TkUnwrappedPlan) + sizeof(AddedField) * (size_t) count_added_fields(&options->layout);
	TkUnwrappedPlan *unwrapped;

	if (plan == NULL)
		return NULL;
	tk_row_plan_init(plan, options, relation, options->json == TK_JSON_INLINE ? TK_STYLE_INLINE_JSON : 0, false,
					 build_schema);
	plan->unwrapped = unwrapped = tk_schema_alloc(&plan->pool, size);
	if (unwrapped != NULL && !plan->text.failed)
	{
		unwrapped->writer = plan->writer;
		plan_added_fields(plan, relation, unwrapped);
		if (options->layout.deletes == TK_DELETES_NULL)
			unwrapped->null_value = plan_null_value(plan, relation);
	}
	return tk_row_plan_done(plan);
}

/*
 * Records
 */
static void
append_added_field(const TkRowPlan *plan, const AddedField *field, TkValue value, TkBuffer *out)
{
	if (value.kind == TK_VALUE_NULL)
		tk_append_piece(out, plan, field->column.null);
	else
	{
		tk_append_piece(out, plan, field->column.before);
		(void) plan->unwrapped->writer->value(out, &field->column, &field->type, &value, plan->style);
	}
}

static void
append_added_fields(const TkEncodeOptions *options, const TkRowPlan *plan, const TkEvent *event, TkBuffer *out)
{
	const AddedField *field = plan->unwrapped->fields;
	const TkAdditions *added = &plan->layout.fields;
	char		room[TK_ID_MAX];

	if (plan->layout.deletes == TK_DELETES_REWRITE)
	{
		const char *text = event->op == 'd' ? "true" : "false";
		TkValue		deleted = {.kind = TK_VALUE_TEXT,.len = (uint32_t) strlen(text),.data = text};

		append_added_field(plan, field++, deleted, out);
	}
	for (int i = 0; i < added->n; i++)
		append_added_field(plan, field++, tk_event_field_value(added->items[i].field, options, event, room), out);
}

/* *unknown receives the number of values that a header must name. */
static TkSpan
append_value(const TkEncodeOptions *options, const TkRowPlan *plan, const TkEvent *event, TkBuffer *out, int *unknown)
{
	size_t		start = out->len;
	size_t		columns;

	if (event->op == 'd' && plan->layout.deletes == TK_DELETES_TOMBSTONE)
		return TK_NULL_SPAN;
	if (event->op == 'd' && plan->layout.deletes == TK_DELETES_NULL)
	{
		tk_append_piece(out, plan, plan->unwrapped->null_value);
		return tk_span_since(out, start);
	}
	(void) tk_begin_value(plan, out);
	columns = out->len;
	if (event->op == 'd')
		tk_append_old_columns(plan, event->change, out);
	else
		*unknown = tk_append_new_columns(plan, event->change, out);
	append_added_fields(options, plan, event, out);
	plan->writer->end_row(out, columns);
	return tk_end_value(plan, out, start);
}

/* The values are texts without quotes, as Kafka Connect's SimpleHeaderConverter writes them. */
static void
add_headers(const TkEncodeOptions *options, const TkEvent *event, bool only_op, TkBuffer *out, TkRecord *record)
{
	const TkAdditions *headers = &options->layout.headers;
	char		room[TK_ID_MAX];

	for (int i = 0; i < headers->n; i++)
	{
		size_t		start = out->len;
		TkValue		value;

		if (only_op && !tk_is_op_field(headers->items[i].field))
			continue;
		value = tk_event_field_value(headers->items[i].field, options, event, room);
		if (value.kind == TK_VALUE_TEXT)
			tk_buffer_append(out, value.data, value.len);
		else if (value.kind == TK_VALUE_INTEGER)
			tk_decimal(out, value.integer);
		tk_record_add_header(record, headers->items[i].name,
							 value.kind == TK_VALUE_NULL ? TK_NULL_SPAN : tk_span_since(out, start));
	}
}

/* other_key: for the header of a changed key; null: the key is the same */
static void
make_record(const TkEncodeOptions *options, const TkEvent *event, TkSpan key, TkSpan other_key, TkSpan value,
			TkBuffer *out, TkRecord *record)
{
	event->transaction->sequence++;
	tk_record_init(record, key, value);
	if (options->metadata_headers)
		tk_record_add_metadata(record, event->op, options, event->transaction, out);
	if (!tk_span_is_null(other_key))
		tk_record_add_header(record, event->op == 'd' ? "__debezium.newkey" : "__debezium.oldkey", other_key);
	tk_record_add_context(record, options, out);
	tk_add_change_headers(&options->layout, event->change, event->op, out, record);
	add_headers(options, event, false, out, record);
}

/* Counts one event, and makes its records.  Returns their number. */
static int
encode_event(const TkEncodeOptions *options, const TkRowPlan *plan, TkTransaction *transaction, const TkChange *change,
			 char op, TkSpan key, TkSpan other_key, TkBuffer *out, TkRecord *records)
{
	TkEvent		event = {.transaction = transaction,.change = change,.op = op};
	int			unknown = 0;

	event.numbered = options->transaction_metadata && !transaction->copied;
	tk_count_event(transaction, change->relation);
	make_record(options, &event, key, other_key, append_value(options, plan, &event, out, &unknown), out, &records[0]);
	if (op != 'd')
		tk_add_row_headers(plan, change, unknown, out, &records[0]);
	if (op != 'd' || plan->layout.deletes != TK_DELETES_REWRITE || !tk_needs_tombstone(options, key))
		return 1;

	/* Debezium's tombstone shares the headers of its delete, and then gets the operation once more. */
	make_record(options, &event, key, other_key, TK_NULL_SPAN, out, &records[1]);
	add_headers(options, &event, true, out, &records[1]);
	return 2;
}

static int
encode_key_change(const TkEncodeOptions *options, const TkRowPlan *plan, TkTransaction *transaction,
				  const TkChange *change, TkBuffer *out, TkRecord *records)
{
	TkSpan		old_key = tk_append_old_key(plan, change, out);
	TkSpan		new_key = tk_append_new_key(plan, change, out);
	TkSpan		old_header = tk_key_for_header(plan, change, true, old_key, out);
	TkSpan		new_header = tk_key_for_header(plan, change, false, new_key, out);
	int			n = 0;

	if (plan->layout.deletes != TK_DELETES_DROP)
		n = encode_event(options, plan, transaction, change, 'd', old_key, new_header, out, records);
	return n + encode_event(options, plan, transaction, change, 'c', new_key, old_header, out, records + n);
}

static int
unwrapped_encode(const TkEncodeOptions *options, const void *plan, TkTransaction *transaction, const TkChange *change,
				 TkBuffer *out, TkRecord *records)
{
	char		op = change->operation == TK_UPDATE ? 'u' : transaction->copied ? 'r' : 'c';

	if (!tk_has_records(&tk_encoder_unwrapped, options, change->operation))
		return 0;
	if (tk_row_is_replaced(change))
		return encode_key_change(options, plan, transaction, change, out, records);
	if (change->operation == TK_DELETE)
		return encode_event(options, plan, transaction, change, 'd', tk_append_old_key(plan, change, out), TK_NULL_SPAN,
							out, records);
	return encode_event(options, plan, transaction, change, op, tk_append_new_key(plan, change, out), TK_NULL_SPAN, out,
						records);
}

const TkEncoder tk_encoder_unwrapped = {
	.name = "unwrapped",
	.metadata_headers = false,
	.plan = unwrapped_plan,
	.free_plan = tk_row_plan_free,
	.schemas = tk_row_plan_schemas,
	.encode = unwrapped_encode
};
