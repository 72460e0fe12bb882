/*
 * rows.h
 *	  Turns the rows of a table into items of a comparison.
 */
#ifndef TK_VERIFY_ROWS_H
#define TK_VERIFY_ROWS_H

#include "postgres.h"

#include "utils/relcache.h"

#include "decode/relation.h"
#include "verify/comparison.h"

/* Returns why the table's records can't be compared by key, or NULL. */
extern const char *tk_find_obstacle(const TkTable *table, bool holds_rows);

/* Adds the rows of a locked table that the active snapshot sees, and that the pipeline would send. */
extern void tk_read_compared_rows(TkComparison *c, Relation leaf);

/* The same for rows (HeapTuple) of a relay's source, with their keys (char *) in the columns "by" */
extern void tk_add_supplied_rows(TkComparison *c, Relation leaf, const TkSupplyKey *by, const List *rows,
								 const List *keys);

/* Notes a row that is to be sent, or to be read again. */
extern void tk_list_row(TkItemSort *sort, const TkMendRow *row, TkBytes supply_key);

#endif							/* TK_VERIFY_ROWS_H */
