/*
 * subscribers.h
 *	  Keeps a new relay from stopping the other subscribers of its source.
 */
#ifndef TK_RELAY_SUBSCRIBERS_H
#define TK_RELAY_SUBSCRIBERS_H

#include "postgres.h"

#include "relay/connection.h"
#include "relay/definition.h"

/* Raises an error if the source has a publication FOR ALL TABLES that isn't allowed, and warns of one that is. */
extern void tk_check_other_subscribers(TkSource *source, const TkRelay *relay);

/* Returns a statement that raises the same error in the administrator's script.  It has kafka_relay_NAME in it. */
extern char *tk_make_subscribers_guard(const TkRelay *relay);

#endif							/* TK_RELAY_SUBSCRIBERS_H */
