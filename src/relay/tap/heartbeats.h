/*
 * heartbeats.h
 *	  Commits the supervisor's heartbeats at their places in the stream.
 */
#ifndef TK_RELAY_TAP_HEARTBEATS_H
#define TK_RELAY_TAP_HEARTBEATS_H

#include "postgres.h"

#include "relay/tap/queue.h"

/*
 * Applies the heartbeats that come before this message, which the worker is about to get.  The message may be empty.
 * Returns whether there was one.
 */
extern bool tk_apply_heartbeats(TkStreamMessage next);

#endif							/* TK_RELAY_TAP_HEARTBEATS_H */
