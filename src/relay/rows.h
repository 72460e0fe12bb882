/*
 * rows.h
 *	  The result of a query as text, whether the relay or its source has run it.
 */
#ifndef TK_RELAY_ROWS_H
#define TK_RELAY_ROWS_H

#include "postgres.h"

#include "utils/snapshot.h"

typedef struct TkTextRows
{
	int			nrows;
	int			ncolumns;
	char	  **values;			/* row after row; NULL: null */
} TkTextRows;

/* The arguments of a query, as text.  NULL is null. */
#define TK_ARGS(...) lengthof(((const char *[]) {__VA_ARGS__})), ((const char *[]) {__VA_ARGS__})
#define TK_NO_ARGS 0, NULL

extern TkTextRows tk_make_text_rows(int nrows, int ncolumns);
extern void tk_free_text_rows(TkTextRows rows);

/* A row that doesn't exist is null.  The last two functions take a null for false and 0. */
extern char *tk_text_at(TkTextRows rows, int row, int column);
extern bool tk_bool_at(TkTextRows rows, int row, int column);
extern int64 tk_int_at(TkTextRows rows, int row, int column);

/* Runs a statement in the relay's database, as a superuser.  Needs a transaction, but neither SPI nor a snapshot. */
#define tk_relay_query(...) tk_relay_query_as_of(NULL, __VA_ARGS__)

/* With a snapshot the statement can only read. */
extern TkTextRows tk_relay_query_as_of(Snapshot snapshot, const char *sql, int nargs, const char *const *args);

#endif							/* TK_RELAY_ROWS_H */
