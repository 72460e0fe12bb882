/*
 * overdue.c
 *	  Decides when auto_repair repairs a small table although its DDL doesn't pause.
 *
 *		BEGIN; TRUNCATE prices; INSERT INTO prices ...; COMMIT;		-- every three seconds
 *
 * A repair waits until its table has had no DDL for some seconds (auto_repair.c), which never happens to this table.
 * So after OVERDUE_MS the repair is "overdue": it begins anyway, and further DDL ends it only if that changes what the
 * repair may do (attempts.c).  The comparison itself is right amid any DDL, as that of kafka.repair() is.
 *
 * Such repairs repeat for as long as the DDL goes on, so they must be cheap.  A large table is never overdue, and its
 * warning raises the alert instead.  A small table may still have a long topic, so the pause after a comparison also
 * grows with the time that the comparison has taken.
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "base/failpoint.h"
#include "own_catalog/rows.h"
#include "protocol/pipeline.h"
#include "review/owed_repairs.h"
#include "review/repair_notice.h"
#include "verify/overdue.h"

/* With the repairer's wait for a pause, this makes about two repairs a minute. */
#define OVERDUE_MS TK_PAUSE(20000)

/* The pause after a comparison is at least so many times as long as the comparison. */
#define PAUSE_FACTOR TK_PAUSE(10)

#define SMALL_BYTES (8 * 1024 * 1024)
#define SMALL_ROWS 100000

bool
tk_may_be_overdue(int64 bytes, int64 rows)
{
	return bytes <= SMALL_BYTES && rows <= SMALL_ROWS;
}

/* Returns the time before which the table's last comparison is too recent for another one. */
static TimestampTz
find_end_of_pause(const TkRepairPlan *plan)
{
	const TkRow *last = tk_find_verification(plan);
	TimestampTz finished_at;
	int64		took_us;

	if (last == NULL)
		return DT_NOBEGIN;
	finished_at = DatumGetTimestampTz(tk_get_value(last, "finished_at"));
	took_us = finished_at - DatumGetTimestampTz(tk_get_value(last, "started_at"));
	return finished_at + Max(OVERDUE_MS * INT64CONST(1000), PAUSE_FACTOR * took_us);
}

/* A warning that happens again keeps its "since", even if a repair was under way. */
bool
tk_is_overdue(const TkRepairPlan *plan)
{
	TimestampTz now = GetCurrentTimestamp();
	bool		has_waited = false;
	const ListCell *lc;

	foreach(lc, plan->warnings)
		has_waited |= TimestampDifferenceExceeds(DatumGetTimestampTz(tk_get_value(lfirst(lc), "since")), now,
												 OVERDUE_MS);
	return plan->compares && plan->due_at <= now && has_waited && find_end_of_pause(plan) <= now &&
		tk_may_be_overdue(tk_estimate_table_bytes(tk_pipeline->definition, plan->relid), 0);
}
