/*
 * mend.h
 *	  Has the pipeline's worker send what a comparison has found lacking, and delete stale keys.
 */
#ifndef TK_VERIFY_MEND_H
#define TK_VERIFY_MEND_H

#include "verify/comparison.h"

/* Mends the confirmed differences and compares their keys again, until none is left or no attempt helps. */
extern void tk_mend_topic(TkComparison *c);

/* Sends all rows before any round.  If the topic is sure to have them then, c->resent ends the comparison. */
extern void tk_resend_rows(TkComparison *c);

#endif							/* TK_VERIFY_MEND_H */
