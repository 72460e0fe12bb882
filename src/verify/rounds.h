/*
 * rounds.h
 *	  Compares a table with its topic while the application writes.
 */
#ifndef TK_ROUNDS_H
#define TK_ROUNDS_H

#include "verify/comparison.h"

/*
 * Makes rounds until each key matches or is confirmed to differ, or until more rounds aren't worth their time.  After a
 * repair it goes on with the keys that were found before.
 */
extern void tk_compare_in_rounds(TkComparison *c);

/* Puts all rows into c->lacking_rows without encoding them, and waits until the pipeline has passed their writers. */
extern void tk_list_all_rows(TkComparison *c);

/* May the comparison go on? */
extern bool tk_can_go_on(TkComparison *c);

#endif							/* TK_ROUNDS_H */
