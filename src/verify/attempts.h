/*
 * attempts.h
 *	  Notes in a table's warnings what the option auto_repair has tried, and when it tries again.
 *
 * A process makes one attempt at a time.  All functions need SPI and a snapshot.
 */
#ifndef TK_ATTEMPTS_H
#define TK_ATTEMPTS_H

#include "verify/comparison.h"
#include "verify/repair_plan.h"

/* Returns whether the table is to be repaired now.  The caller commits before that. */
extern bool tk_begin_attempt(const TkRepairPlan *plan);

/* Raises a serialization failure unless the attempt's plan still holds. */
extern void tk_check_attempt(void);

/* May the attempt send all rows without comparing them?  The answer is true only once.  This needs no SPI. */
extern bool tk_may_attempt_resend(void);

/* The attempt has a result, and has settled the warnings that it could.  reason: as in kafka.verifications. */
extern void tk_finish_attempt(const TkComparison *c, const char *reason);

/* It has none, because it had to give way, or because of an error.  These do nothing if no attempt is under way. */
extern void tk_postpone_attempt(void);
extern void tk_fail_attempt(const char *error);

#endif							/* TK_ATTEMPTS_H */
