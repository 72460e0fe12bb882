/*
 * owed_repairs.c
 *	  Finds the automatic repairs that a pipeline owes its topics.
 *
 * After a TRUNCATE, or after the pipeline has given way, a warning is all that is left of committed changes.  It goes
 * with the pipeline, so a drop waits for its repair (api/drain.c).  That wait must be able to end, so no repair is owed:
 *
 * - if auto_repair plans none, has given up, or can't compare the table, as one without a key;
 * - for what the caller's own transaction has done, because the repairer doesn't see that;
 * - for what happens after the drop has begun, as when a job truncates a table every second.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "nodes/value.h"
#include "utils/timestamp.h"

#include "review/owed_repairs.h"
#include "review/restorable.h"
#include "tables/table_topic.h"
#include "warnings/kept_keys.h"
#include "warnings/warning_hints.h"

List *
tk_list_topics_to_empty(int32 pipeline_id)
{
	const TkDefinition *d = OidIsValid(tk_lock_catalog()) ? tk_definition_by_id(pipeline_id) : NULL;
	List	   *topics = d != NULL && d->enabled ? tk_list_scratch_topics(d) : NIL;
	ListCell   *lc;

	foreach(lc, topics != NIL ? tk_list_used_topics() : NIL)
		topics = list_delete(topics, makeString(((TkTopicName *) lfirst(lc))->topic));
	return topics;
}

const TkRow *
tk_find_verification(const TkRepairPlan *plan)
{
	return tk_find_row("verification", TK_CELLS(TK_OF_PIPELINE(plan->pipeline_id),
												TK_CELL("table", ObjectIdGetDatum(plan->relid))));
}

/* Does the time in this column of a row tell of another transaction's event before "until"? */
static bool
is_earlier_event(const TkRow *row, const char *column, TimestampTz until)
{
	if (TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetRawXmin(row->tuple->t_data)))
		until = Min(until, GetCurrentTransactionStartTimestamp());
	return DatumGetTimestampTz(tk_get_value(row, column)) < until;
}

/*
 * Has the plan a warning from before this time that the repairer will act on?  If the repairer is done with a warning,
 * DDL makes it due again.  But that DDL may be the caller's own.
 */
static bool
has_earlier_warning(const TkRepairPlan *plan, TimestampTz until)
{
	bool		has_written = TransactionIdIsValid(GetTopTransactionIdIfAny());
	const ListCell *lc;

	foreach(lc, plan->warnings)
	{
		bool		is_done = !tk_is_null(lfirst(lc), "tried_with") && tk_is_null(lfirst(lc), "retry_at");

		if (is_earlier_event(lfirst(lc), "since", until) && !(is_done && has_written))
			return true;
	}
	return false;
}

/* Has a comparison that began after this time found no difference?  Its warnings stay if they have happened again. */
static bool
was_equal_since(const TkRepairPlan *plan, TimestampTz time)
{
	const TkRow *last = tk_find_verification(plan);
	const char *result = last != NULL ? tk_get_text(last, "result") : "";

	return (strcmp(result, "equal") == 0 || strcmp(result, "incomplete") == 0) &&
		DatumGetTimestampTz(tk_get_value(last, "started_at")) > time;
}

/* Adds the table if its repair is owed. */
static void
add_table(TkOwedRepairs *owed, const TkDefinition *d, Oid table, TimestampTz until)
{
	TkRepairPlan plan = tk_plan_repair(d->pipeline_id, table);

	if (!plan.compares || plan.due_at == DT_NOEND || !has_earlier_warning(&plan, until) ||
		was_equal_since(&plan, until) || !tk_is_comparable(d, table))
		return;
	owed->tables = lappend_oid(owed->tables, table);
	if (plan.due_at < owed->due_at)
		return;
	owed->due_at = plan.due_at;
	owed->subject = psprintf("the topic of table %s", tk_qualified_name(table));
	owed->outcome = tk_get_text(linitial(plan.warnings), "auto_repair");
}

/* Adds a topic that a swap has left, if that was before this time. */
static void
add_scratch_topic(TkOwedRepairs *owed, const TkDefinition *d, const char *topic, TimestampTz until)
{
	bool		is_earlier = false;
	const ListCell *lc;

	foreach(lc, tk_find_scratch_rows(d, topic))
		is_earlier |= is_earlier_event(lfirst(lc), "latest", until);
	if (!is_earlier)
		return;
	owed->tables = lappend_oid(owed->tables, InvalidOid);
	if (owed->subject == NULL)
		owed->subject = psprintf("topic \"%s\", which a swap has left", topic);
}

TkOwedRepairs
tk_find_owed_repairs(const TkDefinition *d, TimestampTz until)
{
	TkOwedRepairs owed = {.due_at = DT_NOBEGIN};
	const ListCell *lc;

	foreach(lc, tk_list_tables_to_repair(d->pipeline_id))
		add_table(&owed, d, lfirst_oid(lc), until);
	foreach(lc, tk_list_topics_to_empty(d->pipeline_id))
		add_scratch_topic(&owed, d, strVal(lfirst(lc)), until);
	return owed;
}
