/*
 * confirmation.h
 *	  How far the source's slot may move.
 */
#ifndef TK_RELAY_TAP_CONFIRMATION_H
#define TK_RELAY_TAP_CONFIRMATION_H

#include "postgres.h"

#include "access/xlogdefs.h"

/* Takes the source's position up to which the relay's own disk has all.  The result never goes back. */
extern XLogRecPtr tk_find_confirmable(XLogRecPtr durable);

#endif							/* TK_RELAY_TAP_CONFIRMATION_H */
