/*
 * watch.h
 *	  What the supervisor does all the time, also while it waits for something else.
 */
#ifndef TK_RELAY_WATCH_H
#define TK_RELAY_WATCH_H

#include "postgres.h"

#include "base/causes.h"
#include "relay/connection.h"
#include "relay/definition.h"

/* The supervisor's connection for short statements, from tk_begin_watch() until its memory context ends */
extern TkSource *tk_control;

extern void tk_begin_watch(const TkRelay *relay);

/* Flushes what the apply worker has committed, and raises a cancellation if a session wants the relay's lock. */
extern void tk_serve_others(void);

/* The same, and sends a heartbeat if one is due or asked for.  It doesn't read the relay's database. */
extern void tk_keep_watch(void);

/* Sends a heartbeat now, and shows the state that the source reports with it. */
extern void tk_send_heartbeat(void);

/*
 * Returns the number of the last heartbeat that was sent.  Once the apply worker has applied a heartbeat with this
 * number or a greater one, the stream has passed all that the source's snapshots from before the sending have seen.
 */
extern int64 tk_last_heartbeat(void);

/*
 * Has the last heartbeat found that the stream can flow?  That the source has this relay's functions and publications?
 */
extern bool tk_is_stream_intact(void);
extern bool tk_has_source_objects(void);

/* Names the transaction that keeps the next comparison from beginning, for the state; NULL: none. */
extern void tk_show_relay_wait(const char *transaction);

/* Asks the source whether the relay lacks a right that it will need, for the state. */
extern void tk_check_rights(void);

/* Returns the hint for a table whose read has failed for lack of a right. */
extern const char *tk_propose_read_right(const char *source_oid);

/* Says in the state why the objects at the source can't be updated; NULL: they are up to date. */
extern void tk_show_failed_update(const char *cause);

/* Says in the state why the slot doesn't move, or (NULL) no longer. */
extern void tk_show_held_slot(const char *reason, TkDiagnosis diagnosis);

/* Did the last heartbeat find the slot, but invalidated? */
extern bool tk_is_slot_invalidated(void);

/* Says in the state slot_lost why the relay takes no new slot by itself.  NULL: nothing hinders it. */
extern void tk_show_renewal_obstacle(const char *obstacle);

/* Was the source a standby at the last heartbeat? */
extern bool tk_follows_standby(void);

#endif							/* TK_RELAY_WATCH_H */
