/*
 * tuple_reader.h
 *	  Reads the values of a change straight from its tuples.
 */
#ifndef TK_TUPLE_READER_H
#define TK_TUPLE_READER_H

#include "postgres.h"

#include "access/htup.h"
#include "utils/rel.h"

#include "base/change_id.h"
#include "base/checkpoint_data.h"
#include "decode/relation.h"
#include "slots/relay_writes.h"

/* A change of a row as PostgreSQL has it, from the WAL or from a snapshot */
typedef struct TkTuples
{
	TkChangeId	id;
	Relation	relation;
	TkOperation operation;
	bool		as_snapshot;	/* see TkRowChange */
	bool		left_out;		/* the option "origin" leaves it out, unless it replaces a row of a snapshot */
	bool		is_sent;		/* by a lost pipeline, which may not have got to the row's missing values */
	bool		may_move;		/* TimescaleDB may only be moving the row: see compression.h */
	bool		is_supplied;	/* an existing row that comes through the WAL: see supplied_rows.h */
	AttrNumber	unique_column;	/* of such a row, as in TkSupplyHead */
	TkEventRank rank;			/* of such a row of an outbox; zero if the relay has given it none */
	XLogRecPtr	lsn;			/* the position that its records name */
	HeapTuple	old;			/* NULL: the WAL has none */
	HeapTuple	new;			/* NULL: a DELETE */
	HeapTuple	replaced;		/* with as_snapshot, the UPDATE's old row; or NULL */
	const TkUnknownValues *unknown; /* NULL: each null of the tuples is one */
} TkTuples;

/* Returns TkChange.old_kind for a change with an old row.  The table that holds the row decides that, and not its root. */
static inline char
tk_old_kind(const TkTuples *tuples)
{
	return tuples->relation->rd_rel->relreplident == REPLICA_IDENTITY_FULL ? 'O' : 'K';
}

/*
 * Fills in "change", whose values are valid until the next call, or until the current memory context is reset.  Returns
 * false if the values are so large that pgoutput shall decide about them.
 */
extern bool tk_read_tuples(const TkTable *table, const TkTuples *tuples, TkChange *change);

/* The same with only the columns of the key, as the new row of an INSERT.  Returns false if there is no such key. */
extern bool tk_read_key(const TkTable *table, const TkTuples *tuples, TkChange *change);

#endif							/* TK_TUPLE_READER_H */
