/*
 * positions.h
 *	  The WAL position that the record of a copied row names.
 */
#ifndef TK_SNAPSHOT_POSITIONS_H
#define TK_SNAPSHOT_POSITIONS_H

#include "postgres.h"

#include "access/xlogdefs.h"

#include "snapshot/block.h"

/* To be called before blocks of the snapshot with this number are read.  "reached" is the reader's position. */
extern void tk_begin_positions(int64 number, XLogRecPtr reached);

/*
 * Returns a position after all changes of the row that were sent, and before all that are still to come.  It needs the
 * snapshot with which the row was found.
 */
extern XLogRecPtr tk_find_row_position(Relation rel, const TkBlockRow *row);

#endif							/* TK_SNAPSHOT_POSITIONS_H */
