/*
 * placement.h
 *	  With the table option "partition_by", a key counts as another one in each partition.
 */
#ifndef TK_PLACEMENT_H
#define TK_PLACEMENT_H

#include "postgres.h"

#include "decode/tuple_reader.h"
#include "verify/comparison.h"

/* Makes the digest of a key that of the key in this partition.  Does nothing without the option. */
extern void tk_place_key(const TkComparison *c, int32 partition, TkKeyDigest *key);

/*
 * The same for the partition that a row belongs in.  Returns false if a column that decides it is TOASTed.  The values
 * that were read last from a tuple are lost.
 */
extern bool tk_place_row(TkComparison *c, const TkTable *table, const TkTuples *tuples, TkKeyDigest *key);

#endif							/* TK_PLACEMENT_H */
