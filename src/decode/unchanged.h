/*
 * unchanged.h
 *	  Compares the rows of an UPDATE, for the options skip_unchanged, changed_header and unchanged_header.
 */
#ifndef TK_UNCHANGED_H
#define TK_UNCHANGED_H

#include "postgres.h"

#include "decode/tuple_reader.h"

/* Would the change's record tell consumers nothing new?  Its masks must not be applied yet. */
extern bool tk_changes_nothing(const TkTuples *tuples, const TkChange *change);

/* Returns the value for TkChange.changed.  The change's masks must be applied already. */
extern const bool *tk_find_changed_columns(const TkChange *change);

#endif							/* TK_UNCHANGED_H */
