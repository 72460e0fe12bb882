/*
 * cut.h
 *	  The option cut_large_values.
 */
#ifndef TK_CUT_H
#define TK_CUT_H

#include "records/envelope/encode.h"
#include "server/change_id.h"

/*
 * Encodes the n records of a row again, with placeholders, if that makes them fit.  Their bytes are the buffer's last,
 * from "begin" on, and the encoder has counted "events" for them.  The table or partition "leaf" gets the warnings.
 * The caller must check the buffer.
 */
extern void tk_cut_large_values(const TkChangeId *id, const TkChange *change, Oid leaf, TkRecord *records, int n,
								size_t begin, uint64 events);

#endif							/* TK_CUT_H */
