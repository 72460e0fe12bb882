/*
 * rebuilding.h
 *	  The comparison with which kafka.rebuild() begins.
 */
#ifndef TK_REBUILDING_H
#define TK_REBUILDING_H

#include "verify/comparison.h"

/* Reads whether the topic may have archived rows.  Call this in each round, after it has taken its snapshot. */
extern void tk_load_archiving(TkComparison *c);

/* Takes note of a record that is alive although its key has no row.  Returns whether the key needs a delete. */
extern bool tk_judge_leftover(TkComparison *c, const TkItem *record);

/* Raises an error if the comparison has shown so far that the topic must not be rebuilt. */
extern void tk_check_rebuilding(TkComparison *c);

/* The same at the end, when the stale keys must be gone.  Passes the findings on to the session. */
extern void tk_finish_rebuilding(TkComparison *c, TkVerifyRequest *request);

#endif							/* TK_REBUILDING_H */
