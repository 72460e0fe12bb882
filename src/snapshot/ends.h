/*
 * ends.h
 *	  The option snapshot_metadata: a record tells consumers of the end of a table's snapshot.
 */
#ifndef TK_SNAPSHOT_ENDS_H
#define TK_SNAPSHOT_ENDS_H

/* To be called often, and between each change of the list of copies and the next chunk. */
extern void tk_tell_snapshot_ends(void);

#endif							/* TK_SNAPSHOT_ENDS_H */
