/*
 * automatic.h
 *	  The value "auto" of the option "store".
 */
#ifndef TK_RELAY_SUPPLY_AUTOMATIC_H
#define TK_RELAY_SUPPLY_AUTOMATIC_H

#include "postgres.h"

#include "relay/definition.h"

/* Has the relay's option "store" the value "auto"? */
extern bool tk_stores_automatically(void);

/* A condition on kafka.relay_table t: the table's mode may be about to change. */
#define TK_AWAITS_MODE "(t.is_automatic AND kafka.relay_awaits_mode(t))"

/* Measures the tables that have a new description, and chooses the stored tables.  Commits. */
extern void tk_choose_stored(const TkRelay *relay);

#endif							/* TK_RELAY_SUPPLY_AUTOMATIC_H */
