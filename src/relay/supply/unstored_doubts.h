/*
 * unstored_doubts.h
 *	  Settles the doubts of the tables that aren't stored.
 */
#ifndef TK_RELAY_SUPPLY_UNSTORED_DOUBTS_H
#define TK_RELAY_SUPPLY_UNSTORED_DOUBTS_H

#include "postgres.h"

#include "relay/definition.h"

/* Settles one group of doubts, and commits.  Returns whether there may be more to do at once. */
extern bool tk_settle_unstored_doubts(const TkRelay *relay);

#endif							/* TK_RELAY_SUPPLY_UNSTORED_DOUBTS_H */
