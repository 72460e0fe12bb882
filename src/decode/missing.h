/*
 * missing.h
 *	  Completes a change with the TOASTed values that its UPDATE has left alone: the option "toast".
 */
#ifndef TK_MISSING_H
#define TK_MISSING_H

#include "postgres.h"

#include "access/htup_details.h"

#include "decode/tuple_reader.h"

/* A quick test that most rows fail. */
static inline bool
tk_may_lack_values(const TkTuples *tuples)
{
	if (tuples->new == NULL || tuples->unknown != NULL)
		return tuples->new != NULL;
	return HeapTupleHasExternal(tuples->new) && (tuples->operation == TK_UPDATE || tuples->as_snapshot);
}

/*
 * Adds the values that are wanted and can be had, in clear.  Counts the others, and sees to it that the topic gets them
 * later or that there is a warning.  emit/ must know of the transaction.
 */
extern void tk_add_missing_values(const TkTable *table, const TkTuples *tuples, TkChange *change);

/* Returns the TOAST pointer that the new tuple has for an unchanged value. */
extern Datum tk_find_pointer(const TkTable *table, const TkTuples *tuples, int column);

/*
 * Completes a row that the transaction of "tuples" has written earlier, and whose unchanged values have such pointers
 * as their "data".  Returns false if a value is still missing.
 */
extern bool tk_add_values_by_pointers(const TkTable *table, const TkTuples *tuples, TkChange *change);

/*
 * Decoding this change has failed.  Returns true if a value may be the reason that only the option has asked for.  The
 * next attempt then goes without these values.
 */
extern bool tk_forgo_values(const TkChangeId *id);

#endif							/* TK_MISSING_H */
