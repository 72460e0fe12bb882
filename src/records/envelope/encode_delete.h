/*
 * encode_delete.h
 *	  Encodes the DELETE of a row of which only a record's key is left, for kafka.repair().
 */
#ifndef TK_ENCODE_DELETE_H
#define TK_ENCODE_DELETE_H

#include "records/envelope/encode.h"

/*
 * Does what TkEncoder.encode does for a DELETE under the default replica identity.  "change" needs only its relation,
 * which has a plan, and its lsn.  "key" is a result of tk_append_key_json().
 *
 * The records' keys are written like values, whatever the layout is: the caller has the bytes that they need.
 *
 * Returns the number of records.  It is 0, and nothing is appended or counted, if the key has other fields than the
 * relation's, or a value that doesn't fit its schema.  The caller must check out->failed.
 */
extern int	tk_encode_delete(const TkEncoder *envelope, const TkEncodeOptions *options, TkTransaction *transaction,
							 const TkChange *change, const char *key, size_t len, TkBuffer *out, TkRecord *records);

#endif							/* TK_ENCODE_DELETE_H */
