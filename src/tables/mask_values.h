/*
 * mask_values.h
 *	  Copies, spells and compares masks.
 */
#ifndef TK_MASK_VALUES_H
#define TK_MASK_VALUES_H

#include "postgres.h"

#include "pipelines/definitions.h"

/* These read and write a mask as the options spell it. */
extern const TkMask *tk_parse_mask(Jsonb *mask);
extern Jsonb *tk_format_mask(const TkMask *mask);

/* Returns a copy that lasts as long as the current memory context.  column: its name, in UTF-8. */
extern TkMask *tk_copy_mask(const TkMask *mask, const char *column);

/* These compare two masks, where NULL stands for none.  Do the records have the same values? */
extern bool tk_masks_alike(const TkMask *a, const TkMask *b);

/* Does a come before b in the order omit, replace, hash, truncate by its length, and none? */
extern bool tk_is_stricter(const TkMask *a, const TkMask *b);

/* Is the old mask stricter, and does the new one show characters of a value? */
extern bool tk_reveals(const TkMask *old, const TkMask *new);

/* Would different rows get the same key if a column of the key had this mask? */
static inline bool
tk_spoils_key(const TkMask *mask)
{
	return mask != NULL && mask->kind != TK_MASK_HASH;
}

#endif							/* TK_MASK_VALUES_H */
