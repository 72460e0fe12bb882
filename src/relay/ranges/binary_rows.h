/*
 * binary_rows.h
 *	  Turns a read's result in COPY's binary format into rows of a copy, which aren't stored.
 */
#ifndef TK_RELAY_RANGES_BINARY_ROWS_H
#define TK_RELAY_RANGES_BINARY_ROWS_H

#include "postgres.h"

#include "commands/copy.h"

/* The row and the current memory context last only for the call. */
typedef void (*TkTakeRow) (HeapTuple row, void *arg);

/*
 * Returns a statement that copies the result of a read's query.  types: those of the table's columns at the source,
 * as a List of OIDs.  has_place: the query has "blocks" or "ages".
 */
extern char *tk_compose_binary_copy(const char *query, const List *types, bool has_place);

/*
 * Parses that statement's output into rows of the copy with these columns (String), and calls "take" for each.  A key
 * that the source didn't find gives no row.  Returns where the last row lies in a read by blocks, or else NULL.
 * In a read with "ages", each row has the source's xmin and ctid.
 */
extern char *tk_parse_binary_rows(Relation copy, const List *columns, const List *types, copy_data_source_cb read,
								  TkTakeRow take, void *arg);

#endif							/* TK_RELAY_RANGES_BINARY_ROWS_H */
