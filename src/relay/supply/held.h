/*
 * held.h
 *	  Holds rows of the source until the stream has passed their read, and then passes them to a pipeline.
 */
#ifndef TK_RELAY_SUPPLY_HELD_H
#define TK_RELAY_SUPPLY_HELD_H

#include "postgres.h"

#include "pipelines/supplied.h"
#include "relay/ranges/reads.h"
#include "slots/passed_rows.h"

typedef struct TkHeldRows
{
	MemoryContext context;
	XLogRecPtr	since;			/* the read sees all changes that the relay's WAL has before this position */
	Oid			file;			/* of the copy */
	TkSupplyKey key;			/* by which the source reads; the caller sets it */
	Oid			outbox;			/* whose existing events these are, or Invalid; the caller sets it and the next
								 * field */
	AttrNumber	order_column;	/* of tk_choose_order_column() */
	List	   *rows;			/* of HeapTuple; NULL: the row was deleted */
	bool		has_left_key;	/* a change has deleted one of the rows, or given it another key */
	Size		bytes;
	char	   *last;			/* the key or place of a range's last row, as an array's text; NULL: none */
} TkHeldRows;

/* Reads the rows.  The locks that this takes should be released before the caller waits for the stream. */
extern void tk_hold_rows(TkRead *read, TkHeldRows *held);

/* Updates the rows, and writes them into the WAL.  The stream must have passed the read, and waits for our commit. */
extern void tk_pass_held_rows(const TkRead *read, TkHeldRows *held, TkSupplyHead head);

#endif							/* TK_RELAY_SUPPLY_HELD_H */
