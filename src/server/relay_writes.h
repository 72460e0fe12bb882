/*
 * relay_writes.h
 *	  What a relay's writes to its copies tell decoding.  Both are stored in the WAL, so neither may change.
 */
#ifndef TK_RELAY_WRITES_H
#define TK_RELAY_WRITES_H

#include "postgres.h"

#include "access/attnum.h"

/*
 * The origin of a quiet write, which is no change of the source, and which decoding leaves out.  No catalog has this
 * origin, because PostgreSQL gives out the lowest free id.  The highest one is PostgreSQL's DoNotReplicateId.
 */
#define TK_QUIET_ORIGIN (PG_UINT16_MAX - 1)

/* A transactional message says that some nulls of the next change stand for values which the relay doesn't know. */
#define TK_UNKNOWN_VALUES_PREFIX "transactional_kafka unknown values"

typedef struct TkUnknownValues
{
	Oid			relid;
	int16		lacks_old_row;	/* not 0: the source has sent at most its key */
	int16		ncolumns;
	AttrNumber	columns[FLEXIBLE_ARRAY_MEMBER];
} TkUnknownValues;

#define TK_UNKNOWN_VALUES_SIZE(ncolumns) (offsetof(TkUnknownValues, columns) + (ncolumns) * sizeof(AttrNumber))

#endif							/* TK_RELAY_WRITES_H */
