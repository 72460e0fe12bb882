/*
 * history.h
 *	  Proves that the stream goes on where the relay has stopped, or puts all copies in doubt.
 */
#ifndef TK_RELAY_TAP_HISTORY_H
#define TK_RELAY_TAP_HISTORY_H

#include "postgres.h"

#include "replication/walreceiver.h"

/*
 * Both run in a transaction, before and after the start of the stream.  They may commit, and end the worker.  The first
 * one returns false if it has found a gap, and tells the slot's position.
 */
extern bool tk_prove_history(WalReceiverConn *conn, XLogRecPtr *confirmed);
extern void tk_adopt_history(void);

/* The stream may lack transactions.  "why" completes a warning. */
extern void tk_doubt_all_copies(const char *why);

/* Returns how much of a position the worker may confirm.  is_urgent: the source waits for the answer. */
extern XLogRecPtr tk_limit_confirmation(XLogRecPtr position, bool is_urgent);

#endif							/* TK_RELAY_TAP_HISTORY_H */
