/*
 * kafka_opener.h
 *	  Opens a connection to a broker in the background.
 */
#ifndef TK_KAFKA_OPENER_H
#define TK_KAFKA_OPENER_H

#include "kafka/wire/kafka_connection.h"

/* Begins to open "c", which must be closed, and sets c->opener.  Returns false after a problem. */
extern bool tk_opener_start(TkNet *net, TkConnection *c, const TkServer *server);

/* Returns when the opening of "c" began, by tk_now_ms(). */
extern int64_t tk_opener_started_ms(const TkConnection *c);

/* Tells whether the opening has ended so long ago that its result says nothing about the present. */
extern bool tk_opener_is_outdated(const TkConnection *c);

/*
 * Waits until end_ms at most.  Returns true if "c" is open now.  Otherwise net->trouble has the reason, and c->opener
 * is NULL if the opening has failed.  If it is still set, the opening goes on.
 */
extern bool tk_opener_await(TkNet *net, TkConnection *c, const TkDeadline *deadline, int64_t end_ms);

/* Gives up the opening of "c", if there is one.  A thread that doesn't end within timeout_ms is left behind. */
extern void tk_opener_cancel(TkConnection *c, int timeout_ms);

#endif							/* TK_KAFKA_OPENER_H */
