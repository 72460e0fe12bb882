/*
 * claim.h
 *	  Keeps an adoption from taking the slot of a relay that is alive.
 */
#ifndef TK_RELAY_CLAIM_H
#define TK_RELAY_CLAIM_H

#include "postgres.h"

#include "relay/connection.h"
#include "relay/definition.h"

/* Raises an error if a process at the source uses the slot. */
extern void tk_require_free_slot(TkSource *source, const TkRelay *relay);

/* Returns the next application_name of the supervisor's connection, which shows other relays that this one lives. */
extern const char *tk_make_sign_of_life(const TkRelay *relay);

/* Watches the relay that has the claim for some seconds, and raises an error if it is alive.  Changes nothing there. */
extern void tk_prove_relay_lost(TkSource *source, const TkRelay *relay);

/* For a relay that was taken for lost: asks the new relay for the claim, and waits a moment for its answer. */
extern void tk_ask_for_claim(TkSource *source, const TkRelay *relay, TkTick tick);

/* Has another relay the claim?  Raises an error if the source, or Kafka, doesn't tell. */
extern bool tk_has_lost_claim(TkSource *source, const TkRelay *relay);

/* For a relay amid its adoption: leaves the claim to the relay that was taken for lost, if that one is back. */
extern void tk_give_way_to_former(TkSource *source, const TkRelay *relay);

/* Returns the claim in any case, before the relay is dropped. */
extern void tk_return_claim(TkSource *source, const TkRelay *relay);

#endif							/* TK_RELAY_CLAIM_H */
