/*
 * auto_repair.c
 *	  The steps of the process that carries out the option auto_repair.
 *
 * A repair in the middle of a migration would be wasted.  So the process plans each table that has a warning, waits for
 * QUIET_MS, and plans the table again.  If both plans have the same signature, the table has had no DDL in between, and
 * is repaired as by kafka.repair_expired().  The other tables are left to the next process, unless their repair is
 * overdue (overdue.c).
 *
 * First attempts are made in groups (group.c).  An error in a group counts against no table.  It postpones all members,
 * and each is then tried alone, so a table that keeps failing or giving way delays the others only once.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/timestamp.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "own_catalog/oids.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"
#include "registry/read_rate.h"
#include "registry/repairer.h"
#include "registry/verify_progress.h"
#include "review/owed_repairs.h"
#include "tables/leaves.h"
#include "tables/unfinished_snapshots.h"
#include "verify/attempts.h"
#include "verify/auto_repair.h"
#include "verify/give_way.h"
#include "verify/overdue.h"
#include "verify/scratch_topics.h"
#include "verify/silent.h"
#include "verify/tables.h"

/* A table is repaired only when it has had no DDL for so long. */
#define QUIET_MS TK_PAUSE(5000)

/*
 * Polling intervals.  Nothing notifies us when a snapshot ends, when DDL makes a table repairable, or when the cause of
 * an error goes away.
 */
#define SNAPSHOT_LOOK_MS TK_PAUSE(10000)
#define FAILED_LOOK_MS TK_PAUSE(60000)

#define NAP_MS 100

/* Does tk_verify_group() run? */
static bool is_in_group = false;

/* The longest-due table comes first, so that one which keeps failing or giving way doesn't starve the others. */
static int
compare_due_times(const ListCell *a, const ListCell *b)
{
	const TkRepairPlan *x = lfirst(a);
	const TkRepairPlan *y = lfirst(b);

	return x->due_at != y->due_at ? timestamp_cmp_internal(x->due_at, y->due_at) : x->deletes - y->deletes;
}

/* Returns the plans that are due.  Lowers *next_us to the time when the other tables must be planned again. */
static List *
list_due_plans(int32 pipeline_id, int64 *next_us)
{
	List	   *due = NIL;
	List	   *tried;
	ListCell   *lc;

	foreach(lc, tk_list_tables_to_repair(pipeline_id))
	{
		TkRepairPlan plan = tk_plan_repair(pipeline_id, lfirst_oid(lc));
		TimestampTz now = GetCurrentTimestamp();

		if (plan.due_at <= now)
			due = lappend(due, memcpy(palloc(sizeof(plan)), &plan, sizeof(plan)));
		else if (plan.due_at != DT_NOEND)
			*next_us = Min(*next_us, tk_now_us() + (plan.due_at - now));
		if (plan.failures > 0)
			*next_us = Min(*next_us, tk_deadline_in(FAILED_LOOK_MS));
	}
	list_sort(due, compare_due_times);
	foreach(lc, tk_list_silent_comparisons(pipeline_id, &tried))
	{
		TkRepairPlan plan = {.relid = lfirst_oid(lc),.is_silent = true};

		plan.due_at = tk_oid_set_has(tried, plan.relid) ? GetCurrentTimestamp() : DT_NOBEGIN;
		due = lappend(due, memcpy(palloc(sizeof(plan)), &plan, sizeof(plan)));
	}
	return due;
}

/* Skips tables whose snapshot is unfinished.  It may settle their warnings, and a repair would have to wait for it. */
static List *
drop_unfinished_tables(int32 pipeline_id, List *plans, int64 *next_us)
{
	const TkDefinition *d = plans != NIL ? tk_definition_by_id(pipeline_id) : NULL;
	List	   *unfinished;
	ListCell   *lc;

	if (d == NULL)
		return NIL;
	unfinished = tk_list_unfinished_leaves(d);
	foreach(lc, plans)
	{
		if (tk_oids_in_set(tk_sent_leaves_of(d, ((const TkRepairPlan *) lfirst(lc))->relid), unfinished) == NIL)
			continue;
		plans = foreach_delete_current(plans, lc);
		*next_us = Min(*next_us, tk_deadline_in(SNAPSHOT_LOOK_MS));
	}
	return plans;
}

/* Adds a plan for each topic that a swap has left. */
static List *
add_scratch_topics(int32 pipeline_id, List *plans)
{
	ListCell   *lc;

	foreach(lc, tk_list_topics_to_empty(pipeline_id))
	{
		TkRepairPlan plan = {.scratch_topic = strVal(lfirst(lc))};

		plans = lappend(plans, memcpy(palloc(sizeof(plan)), &plan, sizeof(plan)));
	}
	return plans;
}

List *
tk_await_due_repairs(int32 pipeline_id)
{
	int64		next_us = PG_INT64_MAX;
	int64		quiet_until;
	List	   *plans;

	tk_transaction_begin();
	MemoryContextSwitchTo(tk_pipeline->context);
	plans = drop_unfinished_tables(pipeline_id, list_due_plans(pipeline_id, &next_us), &next_us);
	plans = add_scratch_topics(pipeline_id, plans);
	tk_transaction_commit();
	if (plans == NIL)
		tk_schedule_repairer(next_us);

	quiet_until = tk_deadline_in(QUIET_MS);
	while (plans != NIL && tk_may_repairer_stay() && tk_ms_until(quiet_until) > 0)
	{
		tk_sleep_briefly(NAP_MS);
		CHECK_FOR_INTERRUPTS();
	}
	return tk_may_repairer_stay() ? plans : NIL;
}

/* Returns false if no attempt begins.  Sets *is_changed if the table's plan differs from the earlier one. */
static bool
begin_repair(int32 pipeline_id, const TkRepairPlan *earlier, bool *is_changed)
{
	TkRepairPlan plan;

	if (earlier->is_silent)
		return tk_begin_silent_comparison(earlier->relid);
	plan = tk_plan_repair(pipeline_id, earlier->relid);
	*is_changed = plan.signature != earlier->signature;
	return plan.due_at != DT_NOEND && !*is_changed && tk_begin_attempt(&plan, false);
}

/* The members of a group share one request. */
static bool
may_share_group(const TkRepairPlan *a, const TkRepairPlan *b)
{
	return a == b || (a->due_at == DT_NOBEGIN && b->due_at == DT_NOBEGIN && a->is_silent == b->is_silent &&
					  a->deletes == b->deletes);
}

/*
 * Begins the attempts of the plans from *next on that may form a group, and moves *next on.  Returns their tables.  The
 * plans of tables that have had DDL meanwhile are added to *late.
 */
static List *
begin_repairs(TkVerifyRequest *request, const List *plans, int *next, List **late)
{
	const TkRepairPlan *first = list_nth(plans, *next);
	int			end = Min(*next + TK_GROUP_MAX, list_length(plans));
	List	   *relids = NIL;

	request->table = request->done_until = InvalidOid;
	request->repair = !first->is_silent;
	request->delete_stale = first->deletes;
	for (; *next < end && may_share_group(first, list_nth(plans, *next)); (*next)++)
	{
		TkRepairPlan *plan = list_nth(plans, *next);
		bool		is_changed = false;
		bool		begun;

		tk_transaction_begin();
		begun = begin_repair(request->pipeline_id, plan, &is_changed);
		tk_transaction_commit();
		MemoryContextSwitchTo(tk_pipeline->context);
		if (begun)
			relids = lappend_oid(relids, plan->relid);
		else if (is_changed)
			*late = lappend(*late, plan);
	}
	if (list_length(relids) == 1)
		request->table = linitial_oid(relids);
	return relids;
}

static void
postpone_repairs(void)
{
	tk_transaction_begin();
	tk_postpone_attempts();
	tk_transaction_commit();
}

static void
empty_topic(TkVerifyRequest *request, const char *topic)
{
	request->table = InvalidOid;
	request->repair = true;
	tk_begin_giving_way();
	if (!tk_empty_scratch_topic(request, topic))
		tk_schedule_repairer(tk_deadline_in(FAILED_LOOK_MS));
	(void) tk_end_giving_way();
}

/*
 * Makes the attempts that have begun for these tables.  Returns false if the pipeline's definition has changed.  An
 * attempt is also left without a result if its table has left the pipeline.
 */
static bool
repair_tables(TkVerifyRequest *request, const List *relids)
{
	bool		goes_on;

	if (relids == NIL)
		return true;
	tk_progress.repair = request->repair;
	tk_publish_progress();
	tk_begin_giving_way();
	is_in_group = list_length(relids) > 1;
	goes_on = is_in_group ? tk_verify_group(request, relids) : tk_verify_tables(request);
	is_in_group = false;
	(void) tk_end_giving_way();
	postpone_repairs();
	return goes_on;
}

/* Begins an attempt for a table that has had DDL lately, if its repair is overdue.  Returns that table, or NIL. */
static List *
begin_overdue_repair(TkVerifyRequest *request, Oid relid)
{
	TkRepairPlan plan;
	bool		begun;

	tk_transaction_begin();
	plan = tk_plan_repair(request->pipeline_id, relid);
	begun = tk_is_overdue(&plan) && tk_begin_attempt(&plan, true);
	tk_transaction_commit();
	MemoryContextSwitchTo(tk_pipeline->context);
	request->table = relid;
	request->done_until = InvalidOid;
	request->repair = true;
	request->delete_stale = plan.deletes;
	return begun ? list_make1_oid(relid) : NIL;
}

/*
 * Any error ends the process, and neither an overdue table nor a scratch topic gets a back-off that lets others pass.
 * So these are "late": they come after all other tables, and each process begins with another one of them.
 */
void
tk_make_due_repairs(TkVerifyRequest *request, const List *plans)
{
	List	   *late = NIL;
	bool		goes_on = true;

	tk_read_for_repair(true);
	for (int next = 0; goes_on && next < list_length(plans);)
	{
		if (((const TkRepairPlan *) list_nth(plans, next))->scratch_topic != NULL)
			late = lappend(late, list_nth(plans, next++));
		else
			goes_on = repair_tables(request, begin_repairs(request, plans, &next, &late));
	}
	for (int i = 0, first = (int) (MyStartTimestamp % PG_INT16_MAX); goes_on && i < list_length(late); i++)
	{
		const TkRepairPlan *plan = list_nth(late, (first + i) % list_length(late));

		if (plan->scratch_topic != NULL)
			empty_topic(request, plan->scratch_topic);
		else
			goes_on = repair_tables(request, begin_overdue_repair(request, plan->relid));
	}
}

/* Has the repair failed only because the table was locked or altered, or the pipeline was changed or stopped? */
static bool
is_disturbance(const TkVerifyRequest *request)
{
	return request->outcome == TK_VERIFIER_AGAIN || request->sqlerrcode == ERRCODE_LOCK_NOT_AVAILABLE ||
		ERRCODE_TO_CATEGORY(request->sqlerrcode) == ERRCODE_TRANSACTION_ROLLBACK || !tk_may_repairer_stay();
}

void
tk_note_repair_error(const TkVerifyRequest *request, bool has_given_way)
{
	bool		is_of_group = is_in_group && !OidIsValid(request->table);
	const char *cause = has_given_way ? "another process has waited for it" : request->message;

	/* Silent attempts are limited, and the warning after the last one can't tell what has ended the others. */
	if (is_of_group)
		ereport(LOG,
				(errcode(request->sqlerrcode),
				 errmsg("the comparison of a group of tables was interrupted, and each is tried alone: %s", cause)));
	else if (tk_is_silent(request))
		ereport(LOG,
				(errcode(request->sqlerrcode),
				 errmsg("the comparison of a table with a new file (OID %u) was interrupted: %s", request->table,
						cause)));
	if (is_of_group || has_given_way || is_disturbance(request))
	{
		postpone_repairs();
		return;
	}
	if (tk_is_silent(request) && OidIsValid(request->table))
	{
		tk_transaction_begin();
		if (ERRCODE_TO_CATEGORY(request->sqlerrcode) != ERRCODE_CONNECTION_EXCEPTION)
			tk_fail_silent_comparison(request->table, request->message);
		tk_transaction_commit();
		return;
	}
	if (!OidIsValid(request->table))
		tk_schedule_repairer(tk_deadline_in(FAILED_LOOK_MS));
	ereport(LOG,
			(errcode(request->sqlerrcode),
			 errmsg("auto_repair has failed, and tries again later: %s", request->message),
			 request->detail[0] != '\0' ? errdetail_internal("%s", request->detail) : 0,
			 request->hint[0] != '\0' ? errhint("%s", request->hint) : 0));
	tk_transaction_begin();
	tk_fail_attempt(request->table, request->message);
	tk_postpone_attempts();
	tk_transaction_commit();
}
