/*
 * invalid_bytes.h
 *	  Warns of values that reach the topic with other bytes than the table has.
 */
#ifndef TK_INVALID_BYTES_H
#define TK_INVALID_BYTES_H

#include "postgres.h"

#include "utils/relcache.h"

#include "records/change.h"

/* For a change in a database with the encoding SQL_ASCII, after its masks.  relation: the table that has the row. */
extern void tk_warn_of_invalid_bytes(const TkChange *change, Relation relation);

#endif							/* TK_INVALID_BYTES_H */
