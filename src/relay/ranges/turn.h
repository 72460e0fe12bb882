/*
 * turn.h
 *	  Compares and copies the tables that are in doubt by ranges of their keys, while the stream goes on.
 */
#ifndef TK_RELAY_RANGES_TURN_H
#define TK_RELAY_RANGES_TURN_H

#include "postgres.h"

#include "relay/definition.h"

/* Forgets the last round of the supervisor.  The connection for reads lasts at most as long as the memory context. */
extern void tk_begin_ranges(void);

/* Works for a fraction of a second, and commits.  Returns the milliseconds until the next turn; -1: nothing is due. */
extern long tk_take_turn(const TkRelay *relay);

/* Has the source had no long transaction at the last turn?  A meeting would keep the ranges waiting for its end. */
extern bool tk_is_source_calm(void);

#endif							/* TK_RELAY_RANGES_TURN_H */
