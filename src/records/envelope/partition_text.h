/*
 * partition_text.h
 *	  The table option "partition_by": the text whose hash chooses a row's partition, and the updates that change it.
 */
#ifndef TK_PARTITION_TEXT_H
#define TK_PARTITION_TEXT_H

#include "records/envelope/encode_row.h"

/* Appends the text of the old or the new row.  Returns false if the WAL lacks one of its values. */
extern bool tk_append_partition_text(TkBuffer *out, const TkChange *change, bool old);

/* True if the change is an UPDATE of a column of that option, and has all that the delete of its old row needs. */
extern bool tk_row_moves(const TkChange *change);

/* True if the change is an UPDATE that is sent as the delete of its old row and the creation of its new one. */
static inline bool
tk_row_is_replaced(const TkChange *change)
{
	return tk_row_key_changed(change) || (change->relation->partition_by.n > 0 && tk_row_moves(change));
}

#endif							/* TK_PARTITION_TEXT_H */
