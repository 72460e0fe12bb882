/*
 * repair_notice.h
 *	  Tells how much an automatic repair will read and send, and how to cancel it.
 */
#ifndef TK_REPAIR_NOTICE_H
#define TK_REPAIR_NOTICE_H

#include "postgres.h"

#include "warnings/repair_plan.h"

/*
 * To be called before the commit or PREPARE.  Gives the transaction's WARNINGs, and then one NOTICE for each pipeline
 * that will repair some of their tables.
 */
extern void tk_report_warnings_and_repairs(void);

/* Gives the NOTICE for all warnings of a pipeline that has just started. */
extern void tk_announce_first_repairs(int32 pipeline_id);

/* Writes the same to the log, for a repair that begins. */
extern void tk_log_repair(const TkDefinition *d, const TkRepairPlan *plan);

/* Returns the size of a table without waiting for its lock.  It is too low if a relay doesn't store the table. */
extern int64 tk_estimate_table_bytes(const TkDefinition *d, Oid table);

#endif							/* TK_REPAIR_NOTICE_H */
