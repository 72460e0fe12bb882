/*
 * moved_masks.h
 *	  What becomes of masks when columns get other names, and when tables leave their parents.
 */
#ifndef TK_MOVED_MASKS_H
#define TK_MOVED_MASKS_H

#include "postgres.h"

#include "nodes/nodes.h"

/* Notes for tk_follow_masks() what is above a table that is being dropped. */
extern void tk_note_dropped_table(Oid relid);

/* After a utility command: keeps the masks if it has renamed a column, or detached or dropped a partition. */
extern void tk_follow_masks(Node *stmt);

#endif							/* TK_MOVED_MASKS_H */
