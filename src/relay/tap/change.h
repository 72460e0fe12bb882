/*
 * change.h
 *	  Builds the rows of a change from its pgoutput message, and passes them to the pipelines.
 */
#ifndef TK_RELAY_TAP_CHANGE_H
#define TK_RELAY_TAP_CHANGE_H

#include "postgres.h"

#include "replication/logicalrelation.h"

#include "relay/tap/streamed.h"

typedef struct TkStreamedChange
{
	TkStreamedTable *table;
	char		kind;			/* of an Insert, Update or Delete message */
	bool		has_old;
	LogicalRepTupleData old_data;
	LogicalRepTupleData new_data;

	LogicalRepRelMapEntry *map;
	Relation	copy;
	int			column;			/* the one that is being read */
	HeapTuple	old;			/* at least the replica identity; NULL: an INSERT, or nothing needs it */
	HeapTuple	new;			/* NULL: a DELETE */
	Bitmapset  *unknown;		/* columns whose values the message lacks */
	Bitmapset  *read;			/* those of them that large_values.c has filled; the others are null */
	bool		has_later_values;	/* the values that were read may be those of a later change */
} TkStreamedChange;

/* Returns the value of a copy's column for its text in a message. */
extern Datum tk_read_streamed_value(Form_pg_attribute column, char *text);

/* Reads the body of the message, and opens the copy.  A snapshot is active until the change is closed. */
extern TkStreamedChange *tk_open_change(TkStreamedTable *table, char kind, StringInfoData body);
extern void tk_close_change(TkStreamedChange *change);

/* Gives the change to the pipelines, and writes nothing to the copy.  own: the copy's old row, or NULL. */
extern void tk_pass_change(const TkStreamedChange *change, HeapTuple own);

#endif							/* TK_RELAY_TAP_CHANGE_H */
