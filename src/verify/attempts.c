/*
 * attempts.c
 *	  Records in kafka.warning what auto_repair has tried for a table, and when it will try again.
 *
 * An attempt is stored as a failure before it begins.  So it is repeated after a crash, but a table that keeps causing
 * crashes or errors is tried less and less often.  A table that can't be repaired is left alone until the signature of
 * its plan changes, as by ALTER TABLE, or until it gets another kind of warning.
 *
 * If a table gets a warning of a kind that it already has, the new row inherits the count of failures and the time of
 * the retry (warnings.c).  Otherwise the repair would trigger itself forever, because it warns of each row that it
 * can't send.
 */
#include "postgres.h"

#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "base/failpoint.h"
#include "protocol/pipeline.h"
#include "registry/healing.h"
#include "registry/verify_progress.h"
#include "review/repair_notice.h"
#include "verify/attempts.h"
#include "verify/overdue.h"
#include "warnings/warnings.h"

/* The delay after the first failure.  Each further failure makes it four times as long. */
#define RETRY_FIRST_MS 10000
#define RETRY_MOST_MS (INT64CONST(1000) * SECS_PER_DAY)

/* Give up on a table after so many attempts that have left differences, or had no verdict. */
#define FUTILE_MAX 2

typedef struct Attempt
{
	TkRepairPlan plan;			/* its list of warnings was freed with the transaction that planned it */
	TimestampTz newest_warning; /* of those that the attempt covers */
	bool		is_overdue;
} Attempt;

/* The attempts under way.  A free place has an invalid relid. */
static Attempt attempts[TK_GROUP_MAX];

static Attempt *
find_attempt(Oid relid)
{
	for (Attempt *attempt = attempts; attempt < attempts + TK_GROUP_MAX; attempt++)
	{
		if (attempt->plan.relid == relid)
			return attempt;
	}
	return NULL;
}

static TimestampTz
find_retry_time(int failures)
{
	int64		ms = RETRY_FIRST_MS;

	for (int i = 1; i < failures && ms < RETRY_MOST_MS; i++)
		ms *= 4;
	return TimestampTzPlusMilliseconds(GetCurrentTimestamp(), TK_PAUSE(Min(ms, RETRY_MOST_MS)));
}

static TimestampTz
get_latest(const TkRow *warning)
{
	return DatumGetTimestampTz(tk_get_value(warning, "latest"));
}

/* Stores the state of the attempt in these warnings.  Returns false if another transaction has locked one of them. */
static bool
mark_warnings(const Attempt *attempt, const List *warnings, int failures, TimestampTz retry_at, const char *outcome)
{
	TkCell		retry = {"retry_at", TimestampTzGetDatum(retry_at), retry_at == DT_NOEND};
	bool		all = true;
	const ListCell *lc;

	tk_recount_warnings_at_commit();
	foreach(lc, warnings)
		all &= tk_update_row(lfirst(lc), TK_CELLS(TK_CELL("tried_with", Int64GetDatum(attempt->plan.signature)),
												  TK_CELL("failures", Int32GetDatum(failures)), retry,
												  TK_CELL("auto_repair", CStringGetTextDatum(outcome))));
	return all;
}

static TkRepairPlan
plan_again(const Attempt *attempt)
{
	return tk_plan_repair(tk_pipeline->definition->pipeline_id, attempt->plan.relid);
}

/*
 * Stores the outcome in the table's remaining warnings.  If "failures" is 0, warnings that arose during the attempt are
 * skipped, so they stay due.  After a failure they are marked too, because the attempt itself may have caused them.
 */
static void
end_attempt(Attempt *attempt, int failures, TimestampTz retry_at, const char *outcome)
{
	List	   *warnings = plan_again(attempt).warnings;
	ListCell   *lc;

	foreach(lc, warnings)
	{
		if (failures == 0 && (tk_is_null(lfirst(lc), "tried_with") || get_latest(lfirst(lc)) > attempt->newest_warning))
			warnings = foreach_delete_current(warnings, lc);
	}
	(void) mark_warnings(attempt, warnings, failures, retry_at, outcome);
	tk_note_repair_event(tk_verified_entry, attempt->plan.relid,
						 failures == 0 && retry_at == DT_NOEND ? TK_REPAIR_SUCCESS : TK_REPAIR_SETBACK);
	attempt->plan.relid = InvalidOid;
}

static void
postpone_attempt(Attempt *attempt)
{
	end_attempt(attempt, attempt->plan.failures, find_retry_time(1), "the repair has given way to other work");
}

/*
 * The attempt is postponed if another transaction has locked one of the warnings.  That warning could be neither marked
 * nor settled, so the table would be read again and again.
 */
bool
tk_begin_attempt(const TkRepairPlan *plan, bool is_overdue)
{
	Attempt    *attempt = find_attempt(InvalidOid);
	int			failures = plan->failures + 1;
	ListCell   *lc;

	attempt->plan = *plan;
	attempt->is_overdue = is_overdue;
	attempt->newest_warning = DT_NOBEGIN;
	foreach(lc, plan->warnings)
		attempt->newest_warning = Max(attempt->newest_warning, get_latest(lfirst(lc)));
	if (!plan->compares)
		(void) mark_warnings(attempt, plan->warnings, 0, DT_NOEND, plan->limit);
	else if (mark_warnings(attempt, plan->warnings, failures, find_retry_time(failures), "a repair has begun"))
	{
		tk_log_repair(tk_pipeline->definition, plan);
		return true;
	}
	else
		postpone_attempt(attempt);
	attempt->plan.relid = InvalidOid;
	return false;
}

/* Compares all that the signatures of these plans have, apart from the table's catalog rows. */
static bool
have_same_actions(const TkRepairPlan *a, const TkRepairPlan *b)
{
	return a->compares == b->compares && a->deletes == b->deletes && a->sparing == b->sparing &&
		a->limit == b->limit && a->signature_of_options == b->signature_of_options;
}

void
tk_check_attempt(Oid relid)
{
	const Attempt *attempt = find_attempt(relid);
	TkRepairPlan plan = plan_again(attempt);

	if (attempt->is_overdue ? !have_same_actions(&plan, &attempt->plan) : plan.signature != attempt->plan.signature)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("table %s was changed while it was repaired", tk_qualified_name(relid))));
}

void
tk_check_attempt_size(const TkComparison *c, int64 blocks, int64 rows)
{
	if (c->request->automatic && !tk_is_silent(c->request) && find_attempt(c->relid)->is_overdue &&
		!tk_may_be_overdue(blocks * BLCKSZ, rows))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("table %s is too large to be repaired amid its DDL", tk_qualified_name(c->relid))));
}

bool
tk_may_attempt_resend(Oid relid)
{
	Attempt    *attempt = find_attempt(relid);
	bool		resends = attempt->plan.resends;

	attempt->plan.resends = false;
	return resends;
}

TkSparing
tk_get_attempt_sparing(Oid relid)
{
	return find_attempt(relid)->plan.sparing;
}

void
tk_finish_attempt(const TkComparison *c, const char *reason)
{
	Attempt    *attempt = find_attempt(c->relid);
	const int64 *keys = c->found.keys;
	int			failures = attempt->plan.failures + 1;
	int64		undeleted = attempt->plan.deletes ? keys[TK_FOUND_STALE] - c->found.protected_keys : 0;
	int64		unmended = tk_count_lacking_rows(c) + undeleted;
	bool		futile = (c->no_verdict != NULL && !c->resent) || unmended > 0;

	ereport(LOG,
			(errmsg("auto_repair of pipeline \"%s\" has %s table %s; rows sent: " INT64_FORMAT
					", keys deleted: " INT64_FORMAT,
					tk_pipeline->name, c->resent ? "resent" : c->no_verdict != NULL ? "no verdict for" : "compared",
					tk_qualified_name(c->relid), c->repaired, c->deleted)));
	if (!futile && (keys[TK_FOUND_STALE] > 0 || c->resent) && attempt->plan.limit != NULL)
		reason = attempt->plan.limit;
	if (reason == NULL)
		reason = "the repair has not settled this warning";

	if (futile)
		end_attempt(attempt, failures, failures < FUTILE_MAX ? find_retry_time(failures) : DT_NOEND, reason);
	else if (keys[TK_FOUND_UNSETTLED] > 0)
		end_attempt(attempt, failures, find_retry_time(failures), reason);
	else
	{
		if (!tk_pipeline->options->resend_history && attempt->plan.sparing != TK_SPARE_VALUES)
			attempt->plan.signature = attempt->plan.signature_of_options;
		end_attempt(attempt, 0, DT_NOEND, reason);
	}
}

void
tk_postpone_attempts(void)
{
	for (Attempt *attempt = attempts; attempt < attempts + TK_GROUP_MAX; attempt++)
	{
		if (OidIsValid(attempt->plan.relid))
			postpone_attempt(attempt);
	}
}

void
tk_fail_attempt(Oid relid, const char *error)
{
	Attempt    *attempt = OidIsValid(relid) ? find_attempt(relid) : NULL;

	if (attempt != NULL)
		end_attempt(attempt, attempt->plan.failures + 1, find_retry_time(attempt->plan.failures + 1),
					psprintf("the repair has failed: %s", error));
}
