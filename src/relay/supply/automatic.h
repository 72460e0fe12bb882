/*
 * automatic.h
 *	  The value "auto" of the option "store".
 */
#ifndef TK_RELAY_SUPPLY_AUTOMATIC_H
#define TK_RELAY_SUPPLY_AUTOMATIC_H

#include "postgres.h"

#include "relay/definition.h"

/* Does the catalog know "auto", as it does from version 1.7 on?  Does the relay's option have that value? */
extern bool tk_knows_auto(void);
extern bool tk_stores_automatically(void);

/* Returns a condition on kafka.relay_table t: the table's mode may be about to change. */
extern const char *tk_format_awaits_mode(void);

/* Measures the tables that have a new description, and chooses the stored tables.  Commits. */
extern void tk_choose_stored(const TkRelay *relay);

#endif							/* TK_RELAY_SUPPLY_AUTOMATIC_H */
