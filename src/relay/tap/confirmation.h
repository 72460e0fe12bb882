/*
 * confirmation.h
 *	  How far the source's slot may move.
 */
#ifndef TK_RELAY_TAP_CONFIRMATION_H
#define TK_RELAY_TAP_CONFIRMATION_H

#include "postgres.h"

#include "access/xlogdefs.h"

/* Returns the position to confirm, which never goes back.  durable: the relay's disk has the stream up to here. */
extern XLogRecPtr tk_find_confirmable(XLogRecPtr durable);

#endif							/* TK_RELAY_TAP_CONFIRMATION_H */
