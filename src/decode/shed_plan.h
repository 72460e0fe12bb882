/*
 * shed_plan.h
 *	  Finds out how much of its oldest WAL a pipeline can give up, and which tables then need a repair.
 */
#ifndef TK_SHED_PLAN_H
#define TK_SHED_PLAN_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "datatype/timestamp.h"
#include "nodes/pg_list.h"

/* A position at which the slot would keep fewer segments than at the one before */
typedef struct TkShedStep
{
	XLogRecPtr	position;
	XLogRecPtr	restart;		/* the slot would keep the WAL from here on */
	int			nchanges;		/* so many of the plan's changes occur before the position */
	TimestampTz until;			/* when the last of these changes has committed */
} TkShedStep;

typedef struct TkShedPlan
{
	List	   *steps;			/* of TkShedStep, in the order of their positions */
	List	   *changes;		/* of TkLostChanges, in the order in which they first occur */
	TimestampTz since;			/* when the first change has committed */
	const char *obstacle;		/* why the steps end before the goal; NULL: they don't */
} TkShedPlan;

/*
 * Reads the transactions of the acquired slot that commit from "start" on, until a step has its "restart" at the goal
 * or after it.  Doesn't move the slot.  To be called once, outside a transaction, in a lasting memory context.
 */
extern const TkShedPlan *tk_plan_shedding(XLogRecPtr start, XLogRecPtr goal);

#endif							/* TK_SHED_PLAN_H */
