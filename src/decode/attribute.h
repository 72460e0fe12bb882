/*
 * attribute.h
 *	  Reads single values from the tuples of a change that either reader has read already.
 */
#ifndef TK_ATTRIBUTE_H
#define TK_ATTRIBUTE_H

#include "postgres.h"

#include "decode/tuple_reader.h"

/*
 * Returns what a tuple of "relation" has for a column of "table".  Another plugin may send a row as that of any table,
 * so that needn't be the description of "relation".
 */
extern Datum tk_get_attribute(const TkTable *table, int column, Relation relation, HeapTuple tuple, bool *isnull);

/* Makes a value of that column, in UTF-8.  The Datum must be neither null nor a pointer into a TOAST table. */
extern void tk_read_attribute(const TkTable *table, int column, Datum datum, TkValue *value);

/* Reads the columns that pgoutput has left out, which the option generated_columns adds, into a row of its message. */
extern void tk_read_generated(const TkTable *table, Relation relation, HeapTuple tuple, TkValue *values);

#endif							/* TK_ATTRIBUTE_H */
