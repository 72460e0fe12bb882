/*
 * unchanged.h
 *	  Finds the UPDATEs that the option skip_unchanged leaves out.
 */
#ifndef TK_UNCHANGED_H
#define TK_UNCHANGED_H

#include "postgres.h"

#include "decode/tuple_reader.h"

/* Would the change's record tell consumers nothing new?  Its masks must not be applied yet. */
extern bool tk_changes_nothing(const TkTuples *tuples, const TkChange *change);

#endif							/* TK_UNCHANGED_H */
