/*
 * messages.h
 *	  The messages between the source and a relay's apply worker.
 */
#ifndef TK_RELAY_TAP_MESSAGES_H
#define TK_RELAY_TAP_MESSAGES_H

#include "postgres.h"

#include "replication/walreceiver.h"

/* These two replace walrcv_receive() and walrcv_send(). */
extern int	tk_receive_message(WalReceiverConn *conn, char **buffer, pgsocket *socket);
extern void tk_send_feedback(WalReceiverConn *conn, const char *buffer, int len);

#endif							/* TK_RELAY_TAP_MESSAGES_H */
