/*
 * pace.h
 *	  Keeps an automatic repair to its rate, and ends it when its warnings are dismissed.
 */
#ifndef TK_PACE_H
#define TK_PACE_H

#include "postgres.h"

#include "utils/rel.h"

#include "verify/comparison.h"

/* Counts a row that a scan has read, and waits if need be.  *block is that of the previous row, and at first invalid. */
extern void tk_pace_scan(const TkComparison *c, Relation leaf, HeapTuple row, BlockNumber *block);

/* Waits likewise, and counts bytes that a relay is about to read for the repair without knowing its rate. */
extern void tk_pace_supplied_rows(const TkComparison *c, int64 bytes);

/* Raises an error if the user has cancelled the automatic repair.  It is cheap, and looks only once a second. */
extern void tk_check_for_dismissal(const TkComparison *c);

#endif							/* TK_PACE_H */
