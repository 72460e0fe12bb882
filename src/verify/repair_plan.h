/*
 * repair_plan.h
 *	  What the option auto_repair does about a table's warnings, and when.
 */
#ifndef TK_REPAIR_PLAN_H
#define TK_REPAIR_PLAN_H

#include "postgres.h"

#include "server/catalog/catalog.h"

typedef struct TkRepairPlan
{
	Oid			relid;
	List	   *warnings;		/* the rows of kafka.warning that it is about; NIL: there is nothing to do */
	bool		compares;		/* a repair can do something about them */
	bool		deletes;
	bool		resends;		/* it may send all rows instead of comparing them */
	const char *limit;			/* why it does less than they ask for, a static text; NULL: it doesn't */

	/* Changes with these two, with each DDL on the table, and with its options or the pipeline's */
	int64		signature;

	int			failures;		/* attempts with this signature that have not mended the topic */
	TimestampTz due_at;			/* DT_NOEND: all that can be done is done */
} TkRepairPlan;

/*
 * Both functions need SPI and a snapshot.  The first returns the tables that may have a plan, and none if the pipeline
 * is gone or hasn't the option.
 */
extern List *tk_list_tables_to_repair(int32 pipeline_id);
extern TkRepairPlan tk_plan_repair(int32 pipeline_id, Oid relid);

/* Is a repair of any table due, under way, or to be repeated?  A pause only delays it.  Needs SPI too. */
extern bool tk_has_pending_repair(int32 pipeline_id);

#endif							/* TK_REPAIR_PLAN_H */
