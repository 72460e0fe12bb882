/*
 * meeting.h
 *	  Brings the relay and a transaction at the source to the same position, so that their rows must be equal.
 */
#ifndef TK_RELAY_MEETING_H
#define TK_RELAY_MEETING_H

#include "postgres.h"

#include "relay/connection.h"
#include "relay/definition.h"

/* An expression of SQL that names an open transaction at the source, by its process or else as a prepared one */
#define TK_NAME_TRANSACTION(pid, gid) \
	"coalesce('the open transaction of process ' || " pid ", " \
	"'the prepared transaction ' || quote_literal(" gid "), 'a prepared transaction')"

/*
 * Names what the source's process $1 waits for while it creates a slot, or is null.  On a standby a slot always needs the
 * primary's next record of its running transactions, which comes within 15 seconds of any write.
 */
#define TK_FIND_AWAITED \
	"CASE WHEN pg_is_in_recovery() THEN 'the next pg_log_standby_snapshot() of the primary' " \
	"ELSE (SELECT " TK_NAME_TRANSACTION("nullif(blocker, 0)", "gid") " FROM unnest(pg_blocking_pids($1)) blocker " \
	"LEFT JOIN (pg_prepared_xacts JOIN pg_locks ON transactionid = transaction) ON pid = $1 AND NOT granted LIMIT 1) END"

/*
 * Returns a connection whose transaction sees exactly what the apply worker has committed.  The worker waits at the
 * gate until the caller opens it.  NULL: the stream doesn't get there.
 *
 * If a session at the source waits for that transaction, the connection is closed, and its user gets the error
 * lock_not_available.
 */
extern TkSource *tk_meet_source(const TkRelay *relay);

/*
 * The same, but returns NULL soon if the source has an open transaction.  The meeting is then deferred until the
 * transactions of that moment have ended, and the relay's state names the oldest one.
 */
extern TkSource *tk_meet_or_defer(const TkRelay *relay);
extern bool tk_is_meeting_deferred(void);

/* For long work of the relay itself during a meeting: keeps watch, and gives way likewise. */
extern void tk_watch_meeting(void);

/* Closes the connection and opens the gate. */
extern void tk_end_meeting(void);

/* Behind a proxy, the source's process for a supervisor that has ended may still have its snapshot. */
extern void tk_end_earlier_meetings(const TkRelay *relay);

#endif							/* TK_RELAY_MEETING_H */
