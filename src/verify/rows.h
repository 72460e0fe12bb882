/*
 * rows.h
 *	  Turns the rows of a table into items of a comparison.
 */
#ifndef TK_VERIFY_ROWS_H
#define TK_VERIFY_ROWS_H

#include "postgres.h"

#include "utils/relcache.h"

#include "verify/comparison.h"

/* Adds the rows of a locked table that the active snapshot sees, and that the pipeline would send. */
extern void tk_read_compared_rows(TkComparison *c, Relation leaf);

/* Notes a row that a repair is to send. */
extern void tk_add_lacking_row(TkComparison *c, const TkMendRow *row);

#endif							/* TK_VERIFY_ROWS_H */
