/*
 * table.h
 *	  The table's side of a comparison.
 */
#ifndef TK_VERIFY_TABLE_H
#define TK_VERIFY_TABLE_H

#include "verify/comparison.h"

/*
 * Both functions may set c->no_verdict or c->outdated.  They hold locks and a snapshot only while they run.
 *
 * tk_describe_compared_table() fills in the table's part of the comparison.  tk_read_compared_tables() checks for each
 * member of a group that this description still holds, and adds an item for each row that the pipeline would send.
 */
extern void tk_describe_compared_table(TkComparison *c);
extern void tk_read_compared_tables(const List *group);

#endif							/* TK_VERIFY_TABLE_H */
