/*
 * copy_rows.h
 *	  Finds, removes and inserts single rows of a copy, unseen by pipelines.  The tap and the ranges share this.
 */
#ifndef TK_RELAY_COPY_ROWS_H
#define TK_RELAY_COPY_ROWS_H

#include "postgres.h"

#include "access/htup.h"
#include "access/xlogdefs.h"
#include "executor/tuptable.h"
#include "storage/lockdefs.h"
#include "utils/relcache.h"

/* The kinds of kafka.relay_key that C writes */
#define TK_KEY_FETCH 'f'
#define TK_KEY_MOVED 'm'
#define TK_KEY_STREAMED 's'

/* What kafka.relay_range says of a copy that is being read by ranges */
typedef struct TkRanges
{
	int			nkeys;
	AttrNumber	key[INDEX_MAX_KEYS];
	Oid			index;			/* on those columns; Invalid: a migration has just dropped it */
	XLogRecPtr	ahead_until;
} TkRanges;

/* What was in the way of a row */
#define TK_HELD_KEY 1			/* a row with its key */
#define TK_HELD_OTHER_INDEX 2	/* a row with another key, which is noted to be fetched again */

/*
 * The tap takes this lock in RowExclusiveLock for a copy in doubt, and a range in ExclusiveLock.  A lock on the table
 * would also have to wait for autovacuum.
 */
extern void tk_lock_out_ranges(Oid copy, LOCKMODE mode);

/* The same lock for all supplied tables.  In ExclusiveLock it is held between two transactions that change them. */
#define tk_lock_out_supply(mode) tk_lock_out_ranges(InvalidOid, mode)

/* Returns NULL if the copy is not being read by ranges. */
extern TkRanges *tk_find_ranges(Relation copy);

/* Returns a row that has the same values as "row" in this index.  NULL: there is none. */
extern HeapTuple tk_find_holder(Relation copy, Oid index, HeapTuple row);

/*
 * Writes to a copy don't end their command (tap/direct.c says why).  A row that the present command has written can be
 * changed only after this call.
 */
extern void tk_end_command_of(HeapTuple row);

extern void tk_delete_quietly(Relation copy, HeapTuple row);

/* Inserts rows with their index entries.  Their keys must be free. */
extern void tk_insert_quietly(Relation copy, TupleTableSlot **rows, int nrows);

/*
 * Removes the rows but "own" that hold one of the row's unique keys, and returns flags TK_HELD_*.  ranges and own may
 * be NULL.  is_key_free: the index of the ranges needs no look.
 */
extern int	tk_make_room(Relation copy, const TkRanges *ranges, HeapTuple row, HeapTuple own, bool is_key_free);

/* Adds the row's key to kafka.relay_key. */
extern void tk_note_key(Relation copy, const TkRanges *ranges, HeapTuple row, char kind);

/* Adds the old and the new key as one note, if they differ. */
extern void tk_note_move(Relation copy, const TkRanges *ranges, HeapTuple old, HeapTuple new);

#endif							/* TK_RELAY_COPY_ROWS_H */
