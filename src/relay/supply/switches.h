/*
 * switches.h
 *	  Takes the last step when a table changes its mode.
 */
#ifndef TK_RELAY_SUPPLY_SWITCHES_H
#define TK_RELAY_SUPPLY_SWITCHES_H

#include "postgres.h"

#include "relay/definition.h"

/* Returns whether there may be more to do at once. */
extern bool tk_finish_switches(const TkRelay *relay);

#endif							/* TK_RELAY_SUPPLY_SWITCHES_H */
