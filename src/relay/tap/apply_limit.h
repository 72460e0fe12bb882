/*
 * apply_limit.h
 *	  Lets the supervisor hold a relay's apply worker at an exact position of the source's WAL.
 */
#ifndef TK_RELAY_TAP_APPLY_LIMIT_H
#define TK_RELAY_TAP_APPLY_LIMIT_H

#include "postgres.h"

#include "access/xlogdefs.h"

#include "relay/entry.h"

/* Where the transaction that the worker applies commits at the source, or where its heartbeat is */
extern XLogRecPtr tk_streamed_commit;

/* The apply worker may begin the transactions that commit before this position.  TK_GATE_OPEN: all. */
extern void tk_set_gate(XLogRecPtr limit);

/* Waits while transactional_kafka.mode is off. */
extern void tk_await_mode(void);

/* For the apply worker.  Returns false after a short wait, if the transaction with this commit may not begin yet. */
extern bool tk_pass_gate(XLogRecPtr commit);

/*
 * For the apply worker between two transactions, when the stream has reached this position: finds the newest heartbeat
 * that it may apply.  If there is none, and the position is at the gate, the worker counts as waiting there.
 */
extern bool tk_find_due_heartbeat(XLogRecPtr reached, TkHeartbeat *due);

#endif							/* TK_RELAY_TAP_APPLY_LIMIT_H */
