/*
 * former_keys.h
 *	  Tells the table's own records from others among those whose keys have other fields than its present key.
 */
#ifndef TK_FORMER_KEYS_H
#define TK_FORMER_KEYS_H

#include "verify/comparison.h"

/*
 * Is this record one of the table's, from the time of another key?  Call it in the order of each partition, for the
 * records whose key has another shape and that name no other table or server.
 */
extern bool tk_has_former_key(TkComparison *c, const TkRawRecord *raw, TkRecordKind kind, const TkRowDigest *row,
							  uint64 shape);

/* May a key that has the present shape be one with more fields? */
extern bool tk_may_hide_former_fields(const TkComparison *c, TkBytes key);

/* Has tk_has_former_key() found a key of this shape? */
extern bool tk_is_former_shape(const TkComparison *c, uint64 shape);

#endif							/* TK_FORMER_KEYS_H */
