/*
 * wanted_rows.h
 *	  Asks a relay for the whole rows of changes that have lacked TOASTed values.
 */
#ifndef TK_DECODE_WANTED_ROWS_H
#define TK_DECODE_WANTED_ROWS_H

#include "postgres.h"

#include "decode/tuple_reader.h"

/* Does the change lack only values that the relay can read at its source? */
static inline bool
tk_can_be_supplied(const TkTuples *tuples)
{
	return tuples->unknown != NULL && (tuples->unknown->flags & TK_CAN_BE_SUPPLIED) != 0;
}

/* Notes the key of such a change's new row.  Returns false if it has none. */
extern bool tk_note_wanted_row(const TkTuples *tuples);

/* Stores the noted keys.  To be called outside transactions, and before the pipeline can confirm their changes. */
extern void tk_store_wanted_rows(void);

#endif							/* TK_DECODE_WANTED_ROWS_H */
