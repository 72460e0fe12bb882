/*
 * spared_rows.h
 *	  The rows that an automatic repair doesn't send, because the option resend_history is false.
 */
#ifndef TK_SPARED_ROWS_H
#define TK_SPARED_ROWS_H

#include "verify/comparison.h"

/* Ends the comparison, and sets c->may_have_new_keys, if the last round shows that a rewrite may have changed keys. */
extern void tk_check_spared_keys(TkComparison *c);

/* After such a comparison: makes the next repair send all rows.  It writes, so commit before waiting for anything. */
extern void tk_stop_sparing(const TkComparison *c);

/* Returns the number of keys with this finding, including the spared rows. */
extern int64 tk_count_found(const TkComparison *c, TkFinding finding);

/* Returns the kinds of warnings that a repair may settle, although it has spared rows. */
extern uint64 tk_kinds_despite_spared(const TkComparison *c);

/* Returns a text for the column "reason", or NULL if no row was spared. */
extern const char *tk_explain_spared(const TkComparison *c);

#endif							/* TK_SPARED_ROWS_H */
