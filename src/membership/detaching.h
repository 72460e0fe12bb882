/*
 * detaching.h
 *	  Acts at the moment at which a partition loses its ancestors.
 */
#ifndef TK_DETACHING_H
#define TK_DETACHING_H

#include "postgres.h"

#include "nodes/nodes.h"

/*
 * DETACH PARTITION must remove the partition's stand-ins (withheld.c), and must not reveal the rows of an excluded
 * table.  Call the first function before a command, and the second before anything else looks at the detached table.
 * They need no SPI, and no pipeline in the database.
 */
extern void tk_note_detaching(const Node *stmt);
extern void tk_release_detached(void);

#endif							/* TK_DETACHING_H */
