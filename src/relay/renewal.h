/*
 * renewal.h
 *	  Gives a relay a new slot when the source has invalidated its slot, if automatic repairs make up for the gap.
 */
#ifndef TK_RELAY_RENEWAL_H
#define TK_RELAY_RENEWAL_H

#include "postgres.h"

#include "relay/definition.h"

/* For the supervisor, after a heartbeat.  Returns true if the relay has a new stream, and so another definition. */
extern bool tk_renew_invalidated_slot(const TkRelay *relay);

#endif							/* TK_RELAY_RENEWAL_H */
