/*
 * toasted.h
 *	  Reads TOASTed values of which a row has only a pointer: those of existing rows, and those that an UPDATE has left
 *	  alone, so that the WAL doesn't have them.
 */
#ifndef TK_TOASTED_H
#define TK_TOASTED_H

#include "postgres.h"

#include "decode/tuple_reader.h"

/* Why a value that an UPDATE has left alone is not sent */
typedef enum TkMiss
{
	TK_MISS_NONE,
	TK_MISS_DROPPED,			/* the table is gone */
	TK_MISS_SUPERSEDED,			/* a later change has replaced the value or deleted the row, and the chunks are
								 * gone */
	TK_MISS_REWRITTEN,			/* ALTER TABLE has given the table another TOAST table */
	TK_MISS_MOVED,				/* the TOAST table has a new file without it: by VACUUM FULL, CLUSTER or TRUNCATE */
	TK_MISS_UNPROVEN,			/* the chunks with its OID may be younger than the UPDATE */
	TK_MISS_LOCKED,				/* a session has locked the TOAST table for long */
	TK_MISS_UNKNOWN,			/* a relay didn't know it, and its pointer leads nowhere */
	TK_MISS_UNDELIVERABLE		/* the record couldn't be sent with it */
} TkMiss;

/*
 * Returns the value that an on-disk pointer in the new tuple of a decoded change stands for.  It may be compressed.
 * NULL: it can't be had, and *miss says why.
 */
extern struct varlena *tk_fetch_toasted(const TkTuples *tuples, Datum pointer, TkMiss *miss);

/*
 * Returns the new tuple with the TOASTed values that are sent or that a row filter may need.  An existing row must have
 * them.  A decoded change gets those that can be had.
 */
extern HeapTuple tk_add_toasted(const TkTable *table, const TkTuples *tuples);

/* Is there still an ordinary table with this OID?  The caller has locked it. */
extern bool tk_exists_today(Oid relid);

/* May a relation of the past be read?  The caller has locked it. */
extern bool tk_has_same_file_today(Relation relation);

/* Raises ERRCODE_PROGRAM_LIMIT_EXCEEDED if a row's TOASTed values have more bytes than a record can have. */
extern void tk_check_toasted_size(Relation relation, uint64 size);

#endif							/* TK_TOASTED_H */
