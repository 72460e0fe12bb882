/*
 * outbox.c
 *	  Rows of outboxes become records.
 *
 * A row names its record's topic, and may name its partition and timestamp.  So any row may be one that can't be sent.
 */
#include "postgres.h"

#include "mb/pg_wchar.h"

#include "emit/encoding.h"
#include "emit/outbox.h"
#include "emit/transaction.h"
#include "emit/warn.h"
#include "options/topic_naming.h"
#include "protocol/pipeline.h"
#include "records/envelope/encode_outbox.h"
#include "records/envelope/encode_row.h"
#include "warnings/proposals.h"

/* Messages show so many bytes of a value. */
#define SHOWN_BYTES 60

static void
free_plan(void *relation)
{
	tk_outbox_free_plan(((TkRelation *) relation)->outbox.plan);
}

void
tk_plan_outbox(TkRelation *relation, const TkOutboxLayout *layout, MemoryContext context)
{
	const char *misfit;
	const TkOutboxPart *unfit = tk_outbox_find_unfit(layout, relation, &misfit);
	MemoryContextCallback *cleanup;

	if (unfit != NULL)
	{
		char	   *reason = misfit == NULL ?
		psprintf("has no column \"%s\", or it is not published, or a mask omits it", unfit->column) :
		psprintf("has the column \"%s\" with a type that doesn't fit. %s", unfit->column, misfit);

		relation->missing_outbox = MemoryContextStrdup(context, reason);
		return;
	}
	Assert(relation->outbox.plan == NULL);
	cleanup = MemoryContextAlloc(context, sizeof(MemoryContextCallback));
	cleanup->func = free_plan;
	cleanup->arg = relation;
	MemoryContextRegisterResetCallback(context, cleanup);
	if (!tk_outbox_plan(tk_encode_options, layout, relation))
		ereport(ERROR,
				(errcode(ERRCODE_OUT_OF_MEMORY),
				 errmsg("out of memory")));
}

static char *
quote_beginning(const TkValue *value)
{
	if (value->kind != TK_VALUE_TEXT)
		return pstrdup("null");
	return psprintf("\"%.*s\"", pg_encoding_mbcliplen(PG_UTF8, value->data, (int) value->len, SHOWN_BYTES),
					value->data);
}

/* Names a row by its id, and its value for this role. */
static char *
describe_value(const TkChange *change, TkOutboxRole role)
{
	const TkRelation *relation = change->relation;
	const char *column = tk_outbox_layout(relation)->parts[role].column;

	return psprintf("%s of outbox \"%s.%s\", id %s, at " TK_LSN,
					column == NULL ? "a row" :
					psprintf("%s %s", column, quote_beginning(tk_outbox_value(change, role))),
					relation->schema, relation->table, quote_beginning(tk_outbox_value(change, TK_OUTBOX_ID)),
					LSN_FORMAT_ARGS((XLogRecPtr) change->lsn));
}

/* Returns the obstacle for a row whose value for this role is of no use.  "error" begins with "no". */
static TkObstacle
blame_value(const TkChange *change, TkOutboxRole role, const char *error, const char *problem)
{
	const TkOutboxLayout *layout = tk_outbox_layout(change->relation);
	TkObstacle	obstacle = {.error = error};

	obstacle.diagnosis = TK_BECAUSE(EVENT_UNFIT);
	if (role == TK_OUTBOX_ROUTE_BY && layout->own_topic)
	{
		const char *call = tk_propose_table_options(tk_pipeline->definition, change->relation->relid,
													"{\"outbox\": <options>}");

		obstacle.diagnosis = TK_BECAUSE(TABLE_UNFIT, psprintf("Give the outbox another topic: %s.", call));
	}
	obstacle.reason = psprintf("%s, makes %s: %s", describe_value(change, role), error, problem);
	return obstacle;
}

/* Gives the delivery its route, timestamp and partition.  Returns the obstacle that they show, if any. */
static TkObstacle
address_record(TkDelivery *delivery, const TkChange *change)
{
	const char *problem;
	TkDiagnosis stop = TK_NO_CAUSE;

	delivery->route = tk_outbox_route(delivery->id, delivery->relid, delivery->topic,
									  tk_outbox_layout(change->relation)->own_topic, &problem, &stop);
	if (stop.cause != TK_BECAUSE_NOTHING)
		tk_stop_at_change(delivery->id, describe_value(change, TK_OUTBOX_ROUTE_BY), stop, problem);
	if (delivery->route == NULL)
		return blame_value(change, TK_OUTBOX_ROUTE_BY, "no topic", problem);
	if (!tk_outbox_timestamp(change, &delivery->timestamp_ms))
		return blame_value(change, TK_OUTBOX_TIMESTAMP, "no timestamp", "it is infinite, or not after 1970-01-01");
	if (delivery->timestamp_ms != 0)
		delivery->dated_by = tk_outbox_layout(change->relation)->parts[TK_OUTBOX_TIMESTAMP].column;
	if (!tk_outbox_partition(change, &delivery->partition))
		return blame_value(change, TK_OUTBOX_PARTITION, "no partition", "it is out of range");
	return tk_topic_obstacle(delivery->route, problem);
}

void
tk_emit_outbox(TkDelivery *delivery, const TkChange *change)
{
	TkRelation *relation = change->relation;
	TkTopicName name = {0};
	const char *problem = tk_outbox_topic(change, name.topic);
	TkRecord	record;

	Assert(change->operation == TK_INSERT);
	if (problem == NULL)
		problem = tk_apply_topic_rules(tk_outbox_layout(relation)->rules, &name);
	tk_begin_event(relation);
	if (problem != NULL)
	{
		delivery->obstacle = blame_value(change, TK_OUTBOX_ROUTE_BY, "no topic", problem);
		tk_record_init(&record, TK_NULL_SPAN, TK_NULL_SPAN);
	}
	else
	{
		TkBuffer   *buffer = tk_append_buffer();
		size_t		begin = buffer->len;
		int			column;
		TkLoss		loss;

		delivery->topic = name.topic;
		delivery->obstacle = address_record(delivery, change);
		tk_outbox_encode(tk_encode_options, tk_emitted, change, buffer, &record);
		tk_check_buffer(buffer, relation, begin);
		loss = tk_outbox_find_loss(change, &column);
		if (unlikely(loss != TK_LOSS_NONE))
			tk_warn_of_loss(relation, column, loss);
	}
	if (tk_deliver(delivery, &record, 1) && delivery->timestamp_ms != 0)
		tk_append_timestamp(delivery->timestamp_ms);
	delivery->topic = NULL;
	tk_end_event(relation);
}
