/*
 * standbys.h
 *	  What a pipeline does for standbys: the option standby_confirms, and help for new ones.
 */
#ifndef TK_STANDBYS_H
#define TK_STANDBYS_H

#include "postgres.h"

#include "access/xlogdefs.h"

/* Returns up to where the WAL may be read: what is flushed here, and by all standbys that must have it. */
extern XLogRecPtr tk_find_read_limit(void);

/* The same in any process, for this value of standby_confirms */
extern XLogRecPtr tk_find_standbys_position(int confirms);

/* Returns a position that the pipeline shall record for new standbys once it has nothing to send before it; 0: none. */
extern XLogRecPtr tk_help_standbys(void);

#endif							/* TK_STANDBYS_H */
