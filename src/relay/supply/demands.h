/*
 * demands.h
 *	  Reads the rows that pipelines need of tables which the relay doesn't store.
 */
#ifndef TK_RELAY_SUPPLY_DEMANDS_H
#define TK_RELAY_SUPPLY_DEMANDS_H

#include "postgres.h"

#include "relay/definition.h"

/* Works for a fraction of a second, and commits.  Returns the milliseconds until the next turn; -1: nothing is due. */
extern long tk_supply_rows(const TkRelay *relay);

/* Lets the supervisor look for demands soon.  Any process may call this. */
extern void tk_announce_demand(void);

/*
 * Returns how much of a pause may pass before the next call.  0: a pipeline that was behind can take rows again.
 * Unlike a turn, this runs no query.
 */
extern long tk_limit_pause(long ms);

#endif							/* TK_RELAY_SUPPLY_DEMANDS_H */
