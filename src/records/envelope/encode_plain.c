/*
 * encode_plain.c
 *	  The envelope "plain": the value is the row, and a delete is a tombstone.
 *
 * A consumer that has read the last record of a key must know the key's row.
 * Therefore a changed key first sends a tombstone for the old key.  And a
 * column whose value the WAL doesn't have is left out and named in a header,
 * because null would be a wrong value.  A truncate, or a delete without a key,
 * is a record with neither key nor value, so these two always have the header
 * pg.op, which tells them apart.
 */

#include <stdlib.h>

#include "records/envelope/encode_row.h"
#include "records/envelope/partition_text.h"

static void *
plain_plan(const TkEncodeOptions *options, const TkRelation *relation)
{
	TkRowPlan  *plan = calloc(1, sizeof(TkRowPlan));
	bool		as_string = options->json == TK_JSON_STRING || options->schemas;

	if (plan == NULL)
		return NULL;
	tk_row_plan_init(plan, options, relation, as_string ? 0 : TK_STYLE_INLINE_JSON, true, tk_build_plain_schema);
	return tk_row_plan_done(plan);
}

static void
add_record(const TkEncodeOptions *options, TkTransaction *transaction, char op,
		   TkSpan key, TkSpan value, TkBuffer *out, TkRecord *record)
{
	transaction->sequence++;
	tk_record_init(record, key, value);
	if (options->metadata_headers)
		tk_record_add_metadata(record, op, options, transaction, out);
	else if (tk_span_is_null(key) && tk_span_is_null(value))
		tk_record_add_op(record, op, out);
}

/* Adds a record with the new row, under its key. */
static void
add_row(const TkEncodeOptions *options, const TkRowPlan *plan, TkTransaction *transaction, char op,
		const TkChange *change, TkBuffer *out, TkRecord *record)
{
	TkSpan		key = tk_append_new_key(plan, change, out);
	size_t		start = tk_begin_value(plan, out);
	int			unknown = tk_append_new_row(plan, change, out);

	add_record(options, transaction, op, key, tk_end_value(plan, out, start), out, record);
	tk_add_change_headers(&options->layout, change, op, out, record);
	tk_add_row_headers(plan, change, unknown, out, record);
}

static int
plain_encode(const TkEncodeOptions *options, const void *plan, TkTransaction *transaction,
			 const TkChange *change, TkBuffer *out, TkRecord *records)
{
	const TkRowPlan *row = plan;
	int			n = 0;

	tk_count_event(transaction, change->relation);
	switch (change->operation)
	{
		case TK_INSERT:
			add_row(options, row, transaction, transaction->copied ? 'r' : 'c', change, out, &records[n++]);
			break;
		case TK_UPDATE:
			if (tk_row_is_replaced(change))
			{
				TkSpan		old_key = tk_append_old_key(row, change, out);

				add_record(options, transaction, 'd', old_key, TK_NULL_SPAN, out, &records[n++]);
				add_row(options, row, transaction, 'c', change, out, &records[n++]);
			}
			else
				add_row(options, row, transaction, 'u', change, out, &records[n++]);
			break;
		case TK_DELETE:
			add_record(options, transaction, 'd', tk_append_old_key(row, change, out), TK_NULL_SPAN,
					   out, &records[n++]);
			break;
		case TK_TRUNCATE:
			add_record(options, transaction, 't', TK_NULL_SPAN, TK_NULL_SPAN, out, &records[n++]);
			break;
	}
	return n;
}

TkSpan
tk_encode_json_key(const TkEncodeOptions *options, const TkChange *change, TkBuffer *out)
{
	TkEncodeOptions json = *options;
	TkRowPlan  *plan;
	TkSpan		key = TK_NULL_SPAN;

	json.format = TK_FORMAT_JSON;
	json.schemas = false;
	memset(&json.layout, 0, sizeof(json.layout));
	plan = plain_plan(&json, change->relation);
	if (plan == NULL)
		out->failed = true;
	else if (change->operation == TK_DELETE)
		key = tk_append_old_key(plan, change, out);
	else if (change->operation != TK_TRUNCATE)
		key = tk_append_new_key(plan, change, out);
	tk_row_plan_free(plan);
	return key;
}

const TkEncoder tk_encoder_plain = {
	.name = "plain",
	.metadata_headers = true,
	.plan = plain_plan,
	.free_plan = tk_row_plan_free,
	.schemas = tk_row_plan_schemas,
	.encode = plain_encode
};
