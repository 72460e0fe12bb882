/*
 * upstream.h
 *	  The apply worker's connection to the source, as the tap uses it.
 */
#ifndef TK_RELAY_TAP_UPSTREAM_H
#define TK_RELAY_TAP_UPSTREAM_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "replication/walreceiver.h"

#include "relay/connection.h"
#include "relay/definition.h"
#include "relay/rows.h"
#include "relay/tap/queue.h"

/* In the flags of pgoutput's Message */
#define TK_TRANSACTIONAL 1

/* The functions of libpqwalreceiver, which the tap has replaced */
extern WalReceiverFunctionsType *tk_receiver;

/* The relay as of the worker's start */
extern const TkRelay *tk_tapped_relay;

/* TK_SERVER_NAME on the stream's connection */
extern const char *tk_streaming_server;
extern bool tk_streams_from_standby;	/* as of the stream's start */

/* The source's id of the transaction that the worker applies */
extern TransactionId tk_streamed_xid;

/* The same id once that transaction has brought a change, a placement or a logical message */
extern TransactionId tk_changing_xid;

/* That transaction comes from an adopted slot, and is older than the copies' descriptions. */
extern bool tk_is_backlog;

/* Returns the kind of pgoutput's message, and in *body what follows it.  0: it is none, but a keepalive, say. */
extern char tk_open_message(TkStreamMessage message, StringInfo body);

/*
 * These return a position such that the stream has brought all earlier commits, before the message is applied and
 * afterwards.  Invalid: the message doesn't tell.
 */
extern XLogRecPtr tk_find_position_before(TkStreamMessage message);
extern XLogRecPtr tk_find_position_after(TkStreamMessage message);

/* May this change of the source's table of messages have descriptions? */
extern bool tk_has_descriptions(TkStreamMessage message);

/* Returns a keepalive that names no position.  With "asks" the worker answers the source. */
extern TkStreamMessage tk_make_keepalive(bool asks);

extern TkStreamMessage tk_read_stream(WalReceiverConn *conn, pgsocket *socket);

/*
 * Takes back the message that was just read.  tk_read_stream() returns it again when the source has sent the rest of
 * its transaction.  Returns false, and does nothing, if that has happened already.
 */
extern bool tk_read_ahead(TkStreamMessage message);

/* Has tk_read_ahead() got the rest of the present transaction, which therefore needs no more of the connection? */
extern bool tk_has_read_ahead(void);

/*
 * Like tk_read_ahead(), for a look at the changes that follow.  It stops early in a transaction of more than 64 MB.  If
 * it returns false, the message has the place tk_taken_place in the queue.
 */
extern bool tk_look_ahead(TkStreamMessage message);

/*
 * After tk_look_ahead() has returned false: queues what the source has sent meanwhile, and waits until the deadline if
 * that is nothing.  Returns false if it has queued nothing, as it also does once the queue has had some megabytes.
 */
extern bool tk_queue_more(int64 deadline_us);

/* Before the stream, and in a transaction: runs a statement whose result has this number of columns. */
extern TkTextRows tk_ask_walsender(WalReceiverConn *conn, const char *sql, int ncolumns);

#endif							/* TK_RELAY_TAP_UPSTREAM_H */
