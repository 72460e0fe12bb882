/*
 * toasted.h
 *	  Large values of which a row has only a pointer: those of existing rows, and
 *	  those that an UPDATE has left alone, so that the WAL doesn't have them.
 */
#ifndef TK_TOASTED_H
#define TK_TOASTED_H

#include "postgres.h"

#include "access/htup.h"

#include "decode/relation.h"

/* Why some values can't be had though the row may still have them; what is worse comes later. */
typedef enum TkLostValues
{
	TK_LOST_NONE,
	TK_LOST_REWRITTEN,			/* ALTER TABLE has written the table anew, or it was dropped */
	TK_LOST_LOCKED				/* somebody has locked the TOAST table for long */
} TkLostValues;

/*
 * Returns the row with the large values that the pipeline sends, as far as they can be had.
 * Called in decoding, or with lost = NULL for an existing row, whose values must be there.
 *
 * An error (ERRCODE_PROGRAM_LIMIT_EXCEEDED) says that the row has more than a record can have.
 */
extern HeapTuple tk_add_toasted(const TkTable *table, Relation relation, HeapTuple row, TkLostValues *lost);

#endif							/* TK_TOASTED_H */
