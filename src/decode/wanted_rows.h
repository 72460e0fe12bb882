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

/* Remembers the key of the change's new row, so that the relay reads that row.  Returns false if it has no key. */
extern bool tk_note_wanted_row(const TkTuples *tuples);

/* Writes these keys to kafka.relay_wanted.  Call it outside transactions, before their changes can be confirmed. */
extern void tk_store_wanted_rows(void);

#endif							/* TK_DECODE_WANTED_ROWS_H */
