/*
 * mask.h
 *	  The table option "mask": what consumers get instead of a column's values.
 *
 * A masked column is a string for everybody behind, whatever its type is.  Null
 * stays null, and a value that the WAL doesn't have stays unavailable.
 */
#ifndef TK_MASK_H
#define TK_MASK_H

#include "records/change.h"

typedef enum TkMaskKind
{
	TK_MASK_OMIT,				/* the column is left out */
	TK_MASK_HASH,				/* equal values have equal hashes, so that joins and keys still work */
	TK_MASK_REPLACE,			/* a constant text */
	TK_MASK_TRUNCATE			/* the first characters of the value's text */
} TkMaskKind;

typedef struct TkMask
{
	const char *column;
	TkMaskKind	kind;
	const char *text;			/* of TK_MASK_REPLACE */
	uint32_t	length;			/* of TK_MASK_TRUNCATE, in characters */
} TkMask;

/* Writes the keyed hash of a value's text as hex digits.  There is room for TK_HASH_DIGITS. */
#define TK_HASH_DIGITS 64
typedef void (*TkHashText) (const char *text, size_t len, char *digits);

/* Returns what takes the value's place.  A hash is written to "digits"; the result may refer to it, and to the value's bytes. */
extern TkValue tk_mask_value(const TkMask *mask, const TkValue *value, TkHashText hash, char *digits);

/* Gives a column its mask, and the type that its values have from then on. */
extern void tk_mask_column(TkColumn *column, const TkMask *mask);

/* Records have no trace of such a column. */
static inline bool
tk_is_omitted(const TkColumn *column)
{
	return column->mask != NULL && column->mask->kind == TK_MASK_OMIT;
}

#endif							/* TK_MASK_H */
