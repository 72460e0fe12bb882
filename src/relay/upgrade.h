/*
 * upgrade.h
 *	  Releases a relay's source for an upgrade, and ends that state.
 */
#ifndef TK_RELAY_UPGRADE_H
#define TK_RELAY_UPGRADE_H

#include "postgres.h"

#include "relay/definition.h"

/*
 * Waits until Kafka has all that the source has committed.  Raises an error if a pipeline can't send, or if the
 * application writes.  Returns the time of tk_now_us() since which the stream has brought no change.
 */
extern int64 tk_await_end_of_writes(const TkRelay *relay);

/* For the other functions the caller holds TK_RELAY_WORK.  This one commits, and may be repeated. */
extern void tk_release_relay(const TkRelay *relay, int64 quiet_since_us);

/* Gives a released relay a new slot, and commits.  is_unchanged: the user vouches that nobody has written. */
extern void tk_end_release(const TkRelay *relay, bool is_unchanged);

/* Shows the state in kafka.relays. */
extern void tk_show_release(const TkRelay *relay);

#endif							/* TK_RELAY_UPGRADE_H */
