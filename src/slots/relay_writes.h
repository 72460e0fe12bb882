/*
 * relay_writes.h
 *	  What a relay's writes to its copies tell decoding.  All of it is stored in the WAL, so none may change.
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

/* The origin of passed rows (passed_rows.h).  No catalog has it either, so no SQL can write a record with it. */
#define TK_PASSED_ORIGIN (PG_UINT16_MAX - 2)

/*
 * A note says that some nulls of a change stand for values which the stream lacks.  A passed row contains its note.
 * A negative number in it says that the relay has read that column's value at the source, so the row has it.
 * Version 1.5 wrote the note as a transactional message with this prefix, before the change.
 */
#define TK_UNKNOWN_VALUES_PREFIX "transactional_kafka unknown values"

#define TK_LACKS_OLD_ROW 1		/* the source has sent at most the old key */
#define TK_CAN_BE_SUPPLIED 2	/* all are unchanged TOASTed values, and the relay can read the row at its source */
#define TK_LACKS_OWN_ROW 4		/* with TK_LACKS_OLD_ROW: the copy of a supplied table lacks the old row too */
#define TK_HAS_LATER_VALUES 8	/* the values that were read at the source may be those of a later change */

typedef struct TkUnknownValues
{
	Oid			relid;
	int16		flags;
	int16		ncolumns;
	AttrNumber	columns[FLEXIBLE_ARRAY_MEMBER];
} TkUnknownValues;

#define TK_UNKNOWN_VALUES_SIZE(ncolumns) (offsetof(TkUnknownValues, columns) + (ncolumns) * sizeof(AttrNumber))

#endif							/* TK_RELAY_WRITES_H */
