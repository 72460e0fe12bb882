/*
 * attempts.h
 *	  Records in kafka.warning what auto_repair has tried for a table, and when it will try again.
 *
 * A process has up to TK_GROUP_MAX attempts under way.  All functions need SPI and a snapshot.
 */
#ifndef TK_ATTEMPTS_H
#define TK_ATTEMPTS_H

#include "verify/comparison.h"
#include "warnings/repair_plan.h"

/*
 * Returns whether the table is to be repaired now.  The caller must commit before it begins the repair.  is_overdue: see
 * overdue.c.
 */
extern bool tk_begin_attempt(const TkRepairPlan *plan, bool is_overdue);

/*
 * Raises a serialization failure if the table or its options have changed since the attempt was planned.  For an
 * overdue attempt a change of the table counts only if it changes what the repair may do.
 */
extern void tk_check_attempt(Oid relid);

/* Raises that error too if the comparison is an overdue attempt, and its table proves to be large.  Needs no SPI. */
extern void tk_check_attempt_size(const TkComparison *c, int64 blocks, int64 rows);

/* May the attempt send all rows without comparing them?  Only an attempt's first call can say yes.  Needs no SPI. */
extern bool tk_may_attempt_resend(Oid relid);

/* Returns which rows the attempt leaves out.  Needs no SPI. */
extern TkSparing tk_get_attempt_sparing(Oid relid);

/* Ends an attempt that has a result, after its warnings were settled.  reason: as in kafka.verifications. */
extern void tk_finish_attempt(const TkComparison *c, const char *reason);

/* These end attempts without a result, if they are under way: all, which have given way, or one that has failed. */
extern void tk_postpone_attempts(void);
extern void tk_fail_attempt(Oid relid, const char *error);

#endif							/* TK_ATTEMPTS_H */
