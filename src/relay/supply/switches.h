/*
 * switches.h
 *	  Ends a table's switch between stored and not stored.
 */
#ifndef TK_RELAY_SUPPLY_SWITCHES_H
#define TK_RELAY_SUPPLY_SWITCHES_H

#include "postgres.h"

#include "relay/definition.h"

/* Ends the switches that are due, and commits.  Returns whether there may be more to do at once. */
extern bool tk_finish_switches(const TkRelay *relay);

#endif							/* TK_RELAY_SUPPLY_SWITCHES_H */
