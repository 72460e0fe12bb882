/*
 * overdue.h
 *	  Decides when auto_repair repairs a small table although its DDL doesn't pause.
 */
#ifndef TK_OVERDUE_H
#define TK_OVERDUE_H

#include "postgres.h"

#include "warnings/repair_plan.h"

/* Is a table of this size small enough for that? */
extern bool tk_may_be_overdue(int64 bytes, int64 rows);

/* Has this repair waited long enough for a pause, and does its table seem small?  Needs SPI. */
extern bool tk_is_overdue(const TkRepairPlan *plan);

#endif							/* TK_OVERDUE_H */
