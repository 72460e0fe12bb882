/*
 * group.h
 *	  Comparisons of small tables that take each step together.  A group is a List of TkComparison.
 */
#ifndef TK_VERIFY_GROUP_H
#define TK_VERIFY_GROUP_H

#include "verify/comparison.h"

/* Returns false if the comparison is outdated, or can have no verdict. */
extern bool tk_can_go_on(TkComparison *c);

/* Returns the members that can go on. */
extern List *tk_list_going_on(const List *group);

/* Makes this comparison the one whose rows and records are read, and whose progress is shown.  Returns it. */
extern TkComparison *tk_turn_to(TkComparison *c);

/* Sets c->outdated if the table has so many blocks, rows or offsets that it must be compared alone. */
extern void tk_check_group_size(TkComparison *c, int64 blocks, int64 rows, int64 offsets);

/* Waits for the snapshots of the members, and for the rows that the pipeline has wanted from a relay's source. */
extern void tk_await_group_snapshots(const List *group);

#endif							/* TK_VERIFY_GROUP_H */
