/*
 * blame.h
 *	  Finds the column that keeps a change from being decoded.
 */
#ifndef TK_BLAME_H
#define TK_BLAME_H

#include "postgres.h"

#include "decode/tuple_reader.h"

/* Returns the name of the first column whose value alone raises this error, in UTF-8, or NULL.  Needs retry mode. */
extern const char *tk_blame_column(const TkTuples *tuples, int sqlerrcode);

#endif							/* TK_BLAME_H */
