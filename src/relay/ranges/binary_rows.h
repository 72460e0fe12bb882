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
 * as a List of OIDs.  has_place: the query reads by blocks.
 */
extern char *tk_compose_binary_copy(const char *query, const List *types, bool has_place);

/*
 * Reads that statement's data into these columns (String).  A key that was asked for in vain gives no row.  Returns the
 * place of the last row, or NULL.
 */
extern char *tk_parse_binary_rows(Relation copy, const List *columns, const List *types, copy_data_source_cb read,
								  TkTakeRow take, void *arg);

#endif							/* TK_RELAY_RANGES_BINARY_ROWS_H */
