/*
 * demands.h
 *	  Reads the rows that pipelines need of tables which the relay doesn't store.
 */
#ifndef TK_RELAY_SUPPLY_DEMANDS_H
#define TK_RELAY_SUPPLY_DEMANDS_H

#include "postgres.h"

#include "relay/definition.h"

/* Makes one turn of reads, and commits.  Returns the milliseconds until the next turn; -1: nothing is due. */
extern long tk_supply_rows(const TkRelay *relay);

/* Lets the supervisor look for demands soon.  Any process may call this. */
extern void tk_announce_demand(void);

/*
 * Shortens a pause of "ms" while a lagging pipeline waits for rows, so that the caller polls this function, which runs
 * no query.  Returns 0 when that pipeline has caught up, and the next turn is due.
 */
extern long tk_limit_pause(long ms);

#endif							/* TK_RELAY_SUPPLY_DEMANDS_H */
