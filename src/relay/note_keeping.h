/*
 * note_keeping.h
 *	  Stores a relay's notes for a successor, and finds those of a lost relay in Kafka.
 */
#ifndef TK_RELAY_NOTE_KEEPING_H
#define TK_RELAY_NOTE_KEEPING_H

#include "postgres.h"

#include "relay/connection.h"
#include "relay/definition.h"

/*
 * Makes the JSON arrays "notes" and "more" the relay's current notes.  If "notes" is NULL, the current ones stay, but for
 * that of a release.  Returns false, and changes nothing, if another relay has the claim.  "more" and "tick" may be NULL.
 */
extern bool tk_keep_notes(TkSource *source, const TkRelay *relay, const char *notes, const char *more, TkTick tick);

/* The following functions are for a relay with the option "publication". */

/* Asks Kafka whether another relay has the claim. */
extern bool tk_has_lost_claim_in_kafka(TkTick tick);

/* Deletes the relay's records, so that the next relay of its name begins anew. */
extern void tk_withdraw_notes(const TkRelay *relay);

/* Returns the result of kafka.relay_choose_lost() for all of Kafka's clusters, or NULL. */
extern const char *tk_find_lost_in_kafka(const char *relay_name, const char *conninfo, TkLogin login);

#endif							/* TK_RELAY_NOTE_KEEPING_H */
