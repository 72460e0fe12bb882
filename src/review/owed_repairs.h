/*
 * owed_repairs.h
 *	  Finds the automatic repairs that a pipeline owes its topics.
 */
#ifndef TK_OWED_REPAIRS_H
#define TK_OWED_REPAIRS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "own_catalog/rows.h"
#include "warnings/repair_plan.h"

typedef struct TkOwedRepairs
{
	List	   *tables;			/* OIDs, and an invalid one for each topic that a swap has left */

	/* These describe the repair whose next attempt is furthest away. */
	TimestampTz due_at;
	const char *subject;		/* such as "the topic of table public.orders" */
	const char *outcome;		/* of its last attempt, as in the column auto_repair; or NULL */
} TkOwedRepairs;

/*
 * Returns the repairs that are due, under way or to be repeated for what other transactions have done up to this time.
 * A paused pipeline has none.  Needs SPI, a snapshot and a privileged section.
 */
extern TkOwedRepairs tk_find_owed_repairs(const TkDefinition *d, TimestampTz until);

/* Returns the topics (String) that a swap has left, and that auto_repair is to empty now.  Needs SPI. */
extern List *tk_list_topics_to_empty(int32 pipeline_id);

/* Returns the row of kafka.verification for the plan's table, or NULL. */
extern const TkRow *tk_find_verification(const TkRepairPlan *plan);

#endif							/* TK_OWED_REPAIRS_H */
