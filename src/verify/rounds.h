/*
 * rounds.h
 *	  Compares a table with its topic while the application writes.
 */
#ifndef TK_ROUNDS_H
#define TK_ROUNDS_H

#include "verify/comparison.h"

/*
 * Runs rounds for the group's members that can go on, until each key matches or is confirmed to differ, but at most
 * ROUNDS_MAX.  A member with something to repair may stop earlier.  A further call, after the repair, compares only the
 * keys that did not match.
 */
extern void tk_compare_in_rounds(const List *group);

/* Puts all rows into c->lacking_rows without encoding them, and waits until their transactions have been sent. */
extern void tk_list_all_rows(TkComparison *c);

/* Waits until consumers see each transaction that has committed, also asynchronously. */
extern void tk_await_sent_commits(void);

#endif							/* TK_ROUNDS_H */
