/*
 * format_json.c
 *	  Writes keys and values as JSON.
 *
 * Each column is a constant piece (,"name":) followed by the value.  Columns may
 * be left out, so it isn't known beforehand which column comes first.
 * Therefore every piece begins with a comma, and at the end the first comma is
 * overwritten by the opening brace.
 *
 * Most of an event is the same for every row of a table.  The plan holds these
 * parts as a few pieces of JSON, and the values that change are written
 * between them.
 */
#include "records/envelope/encode_row.h"
#include "records/envelope/placeholder.h"
#include "records/format/binary.h"
#include "records/value/encode_value.h"

static void
append_json(TkBuffer *out, const char *s, int style)
{
	tk_json_text(out, s, strlen(s), style);
}

static TkPiece
plan_name(TkRowPlan *plan, const TkColumn *column)
{
	size_t		start = plan->text.len;

	tk_buffer_char(&plan->text, ',');
	append_json(&plan->text, column->name, plan->style);
	tk_buffer_char(&plan->text, ':');
	return tk_cut_piece(plan, &start);
}

static TkPiece
plan_placeholder(TkRowPlan *plan, const TkColumn *column, TkColumnPlan *result)
{
	size_t		start = plan->text.len;

	(void) plan_name(plan, column);
	if (result->schema == NULL)
		tk_append_unavailable(&plan->text, &column->type, plan->style | tk_placeholder_style(plan));
	else if (!tk_append_placeholder(&plan->text, plan, &column->type, result))
		plan->text.len = start;
	return tk_cut_piece(plan, &start);
}

static void
json_plan_column(TkRowPlan *plan, const TkColumn *column, TkColumnPlan *result)
{
	result->scalar = tk_find_json_scalar(&column->type, plan->style);
	result->before = plan_name(plan, column);
	result->null = plan_name(plan, column);
	append_literal(&plan->text, "null");
	result->null.len += 4;
	result->placeholder = plan_placeholder(plan, column, result);
}

static bool
json_value(TkBuffer *out, const TkColumnPlan *column, const TkType *type, const TkValue *value, int style)
{
	tk_json_value(out, type, value, style);
	return true;
}

/* Turns the columns that were appended since "start" into a JSON object. */
static void
json_end_row(TkBuffer *out, size_t start)
{
	if (out->len > start)
		out->data[start] = '{';
	else
		tk_buffer_char(out, '{');
	tk_buffer_char(out, '}');
}

static void
append_to_sequence(TkBuffer *text, const char *snapshot, const TkEncodeOptions *options, int style)
{
	append_literal(text, ",\"snapshot\":");
	if (snapshot != NULL)
		append_json(text, snapshot, style);
	else
		append_literal(text, "null");
	append_literal(text, ",\"db\":");
	append_json(text, options->database, style);
	append_literal(text, ",\"sequence\":\"[");
}

static void
json_plan_event(TkEventPlan *plan, const TkEncodeOptions *options, const TkRelation *relation)
{
	TkBuffer   *text = &plan->row.text;
	int			style = plan->row.style;
	size_t		start = text->len;

	append_literal(text, ",\"source\":{\"version\":");
	append_json(text, options->version, style);
	append_literal(text, ",\"connector\":\"postgresql\",\"name\":");
	append_json(text, options->source_name != NULL ? options->source_name : options->pipeline, style);
	append_literal(text, ",\"ts_ms\":");
	plan->to_ts_ms = tk_cut_piece(&plan->row, &start);
	append_to_sequence(text, tk_streaming_word(options), options, style);
	plan->to_sequence = tk_cut_piece(&plan->row, &start);
	append_to_sequence(text, tk_snapshot_word(options), options, style);
	plan->copied_to_sequence = tk_cut_piece(&plan->row, &start);
	append_literal(text, "]\",\"ts_us\":");
	plan->to_ts_us = tk_cut_piece(&plan->row, &start);
	append_literal(text, ",\"schema\":");
	append_json(text, relation->schema, style);
	append_literal(text, ",\"table\":");
	append_json(text, relation->table, style);
	append_literal(text, ",\"txId\":");
	plan->to_xid = tk_cut_piece(&plan->row, &start);
	append_literal(text, ",\"xmin\":null,\"origin\":null,\"origin_lsn\":null},\"transaction\":");
	plan->to_transaction = tk_cut_piece(&plan->row, &start);
}

/*
 * The envelope has each time in three units.  All three use the digits of the microseconds: the milliseconds have three
 * digits less, and the nanoseconds have three zeros more.  Nanoseconds are not computed, because they may not fit into
 * 64 bits.
 */
static inline char *
write_ms(char *w, TkDigits *last, int64_t us)
{
	if (us < 1000)
		return tk_write_signed(w, tk_to_ms(us));
	return tk_write_repeated(w, last, (uint64_t) us) - 3;
}

static inline char *
write_us_and_ns(char *w, TkDigits *last, int64_t us)
{
	w = tk_write_repeated_signed(w, last, us);
	w = write_literal(w, ",\"ts_ns\":");
	w = tk_write_repeated_signed(w, last, us);
	return us != 0 ? write_literal(w, "000") : w;
}

static char *
write_source(char *w, const TkEventPlan *plan, TkTransaction *transaction, const TkChange *change)
{
	TkRepeated *last = &transaction->repeated;
	TkDigits	lsn = {0};

	w = tk_write_piece(w, &plan->row, plan->to_ts_ms);
	w = write_ms(w, &last->commit_us, transaction->commit_us);
	w = tk_write_piece(w, &plan->row, transaction->copied ? plan->copied_to_sequence : plan->to_sequence);

	/* This is a JSON array within a JSON string: [null,"23"] or ["12","23"]. */
	if (transaction->previous_commit_lsn == 0)
		w = write_literal(w, "null,\\\"");
	else
	{
		w = write_literal(w, "\\\"");
		w = tk_write_repeated(w, &last->previous_commit_lsn, transaction->previous_commit_lsn);
		w = write_literal(w, "\\\",\\\"");
	}
	w = tk_write_repeated(w, &lsn, tk_shift_lsn(transaction, change->lsn));
	w = write_literal(w, "\\\"");
	w = tk_write_piece(w, &plan->row, plan->to_ts_us);
	w = write_us_and_ns(w, &last->commit_us, transaction->commit_us);
	w = tk_write_piece(w, &plan->row, plan->to_xid);
	w = tk_write_repeated(w, &last->xid, transaction->xid);
	w = write_literal(w, ",\"lsn\":");
	w = tk_write_repeated(w, &lsn, tk_shift_lsn(transaction, change->lsn));
	return w;
}

/* Appends what takes the place of the piece to_transaction if the transaction has an origin. */
static void
append_origin(const TkEventPlan *plan, const TkTransaction *transaction, TkBuffer *out)
{
	char		digits[TK_DIGITS_ROOM];

	append_literal(out, ",\"xmin\":null,\"origin\":");
	append_json(out, transaction->origin, plan->row.style);
	append_literal(out, ",\"origin_lsn\":");
	tk_buffer_append(out, digits, (size_t) (tk_write_signed(digits, (int64_t) transaction->origin_lsn) - digits));
	append_literal(out, "},\"transaction\":");
}

static char *
write_block(char *w, TkTransaction *transaction, const TkRelation *relation)
{
	w = write_literal(w, "{\"id\":\"");
	w = tk_write_repeated(w, &transaction->repeated.xid, transaction->xid);
	*w++ = ':';
	w = tk_write_repeated(w, &transaction->repeated.commit_lsn, tk_transaction_id_lsn(transaction));
	w = write_literal(w, "\",\"total_order\":");
	w = tk_write_unsigned(w, transaction->total_order);
	w = write_literal(w, ",\"data_collection_order\":");
	w = tk_write_unsigned(w, relation->order);
	*w++ = '}';
	return w;
}

/* Room for what follows the rows of an event, apart from the plan's pieces: 14 numbers, and less than 200 other bytes */
#define EVENT_ROOM	(14 * TK_DIGITS_ROOM + 200 + TK_PIECE_ROOM)

/* Writes the fields "source" and "transaction".  Returns their end, with room for the other fields; or NULL. */
static inline __attribute__((always_inline))
char *
write_source_and_block(const TkEventPlan *plan, const TkEvent *event, TkBuffer *out)
{
	TkTransaction *transaction = event->transaction;
	size_t		pieces = plan->to_transaction.at + plan->to_transaction.len - plan->to_ts_ms.at;
	char	   *w = tk_buffer_room(out, pieces + EVENT_ROOM);

	if (w == NULL)
		return NULL;
	w = write_source(w, plan, transaction, event->change);
	if (transaction->origin == NULL)
		w = tk_write_piece(w, &plan->row, plan->to_transaction);
	else
	{
		tk_buffer_end_at(out, w);
		append_origin(plan, transaction, out);
		if ((w = tk_buffer_room(out, EVENT_ROOM)) == NULL)
			return NULL;
	}
	return event->numbered ? write_block(w, transaction, event->change->relation) : write_literal(w, "null");
}

/* Appends all fields that follow the rows. */
static void
append_after_rows(const TkEventPlan *plan, const TkEvent *event, TkBuffer *out)
{
	TkTransaction *transaction = event->transaction;
	char	   *w = write_source_and_block(plan, event, out);

	if (w == NULL)
		return;
	w = write_literal(w, ",\"op\":\"");
	*w++ = event->op;
	w = write_literal(w, "\",\"ts_ms\":");
	w = write_ms(w, &transaction->repeated.processing_us, transaction->processing_us);
	w = write_literal(w, ",\"ts_us\":");
	w = write_us_and_ns(w, &transaction->repeated.processing_us, transaction->processing_us);
	*w++ = '}';
	tk_buffer_end_at(out, w);
}

static int
json_event(const TkEventPlan *plan, const TkEvent *event, TkBuffer *out)
{
	int			unknown = 0;

	append_literal(out, "{\"before\":");
	if (event->before)
		tk_append_old_row(&plan->row, event->change, out);
	else
		append_literal(out, "null");
	append_literal(out, ",\"after\":");
	if (event->after)
		unknown = tk_append_new_row(&plan->row, event->change, out);
	else
		append_literal(out, "null");
	append_after_rows(plan, event, out);
	return unknown;
}

static void
json_message(const TkEventPlan *plan, const TkEvent *event, TkBuffer *out)
{
	char	   *w;

	append_literal(out, "{\"op\":\"m\",\"ts_ms\":");
	tk_decimal(out, tk_to_ms(event->transaction->processing_us));
	if ((w = write_source_and_block(plan, event, out)) == NULL)
		return;
	tk_buffer_end_at(out, write_literal(w, ",\"message\":"));
	(void) tk_append_new_row(&plan->row, event->change, out);
	tk_buffer_char(out, '}');
}

/* Appends "id":"xid:lsn". */
static void
append_transaction_id(TkBuffer *out, const TkTransaction *transaction)
{
	append_literal(out, "\"id\":\"");
	tk_unsigned(out, transaction->xid);
	tk_buffer_char(out, ':');
	tk_unsigned(out, tk_transaction_id_lsn(transaction));
	tk_buffer_char(out, '"');
}

static void
json_transaction_key(const TkTransaction *transaction, TkBuffer *out)
{
	tk_buffer_char(out, '{');
	append_transaction_id(out, transaction);
	tk_buffer_char(out, '}');
}

/* Appends an element of "data_collections": the number of the transaction's events in this table. */
static void
append_collection(TkBuffer *out, const TkTransaction *transaction, const TkRelation *relation, bool first, int style)
{
	size_t		dot;

	if (!first)
		tk_buffer_char(out, ',');
	append_literal(out, "{\"data_collection\":");

	/*
	 * Join two JSON strings by a dot: remove the closing quote of the first, append the second in its place, and
	 * replace the second's opening quote by the dot.
	 */
	append_json(out, relation->schema, style);
	if (out->failed)
		return;
	dot = --out->len;
	append_json(out, relation->table, style);
	if (!out->failed)
		out->data[dot] = '.';
	append_literal(out, ",\"event_count\":");
	tk_unsigned(out, relation->order_in == transaction->commit_lsn ? relation->order : 0);
	tk_buffer_char(out, '}');
}

static void
json_transaction(const TkTransaction *transaction, bool end, TkRelation *const *collections, int ncollections,
				 int style, TkBuffer *out)
{
	int			i;

	append_literal(out, "{\"status\":\"");
	tk_buffer_string(out, end ? "END" : "BEGIN");
	append_literal(out, "\",");
	append_transaction_id(out, transaction);
	append_literal(out, ",\"event_count\":");
	if (end)
	{
		tk_unsigned(out, transaction->total_order);
		append_literal(out, ",\"data_collections\":[");
		for (i = 0; i < ncollections; i++)
			append_collection(out, transaction, collections[i], i == 0, style);
		tk_buffer_char(out, ']');
	}
	else
		append_literal(out, "null,\"data_collections\":null");
	append_literal(out, ",\"ts_ms\":");
	tk_decimal(out, tk_to_ms(transaction->commit_us));
	tk_buffer_char(out, '}');
}

const TkWriter tk_json_writer = {
	.plan_column = json_plan_column,
	.plan_event = json_plan_event,
	.value = json_value,
	.end_row = json_end_row,
	.event = json_event,
	.message = json_message,
	.transaction_key = json_transaction_key,
	.transaction = json_transaction
};

/*
 * With JSON Schema the same JSON is written, but each value must have the type
 * that the schema says.
 */
static void
json_schema_plan_column(TkRowPlan *plan, const TkColumn *column, TkColumnPlan *result)
{
	json_plan_column(plan, column, result);
	result->required = !tk_json_schema_allows_null(result->schema);
}

static bool
json_schema_value(TkBuffer *out, const TkColumnPlan *column, const TkType *type, const TkValue *value, int style)
{
	size_t		start = out->len;

	tk_json_value(out, type, value, style);
	return out->failed || out->data[start] != 'n';
}

const TkWriter tk_json_schema_writer = {
	.schema = tk_json_schema,
	.style = TK_STYLE_TYPED,
	.plan_column = json_schema_plan_column,
	.plan_event = json_plan_event,
	.value = json_schema_value,
	.end_row = json_end_row,
	.event = json_event,
	.message = json_message,
	.transaction_key = json_transaction_key,
	.transaction = json_transaction
};
