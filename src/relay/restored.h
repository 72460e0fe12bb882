/*
 * restored.h
 *	  Keeps a relay that may have been restored from a backup away from the slot and the notes at the source.
 */
#ifndef TK_RELAY_RESTORED_H
#define TK_RELAY_RESTORED_H

#include "postgres.h"

#include "relay/connection.h"
#include "relay/definition.h"

/* For the apply worker, if the slot has passed the relay's position.  Raises an error if the stream must not begin. */
extern void tk_refuse_if_restored(const TkRelay *relay);

/* For the supervisor, which must not write its notes while this is true.  Needs a transaction. */
extern bool tk_may_be_restored(TkSource *source, const TkRelay *relay);

#endif							/* TK_RELAY_RESTORED_H */
