/*
 * computed_values.h
 *	  Appends the values of the generated columns that the relay computes to the rows of the stream.
 */
#ifndef TK_RELAY_TAP_COMPUTED_VALUES_H
#define TK_RELAY_TAP_COMPUTED_VALUES_H

#include "postgres.h"

#include "relay/tap/streamed.h"
#include "relay/tap/upstream.h"

/* Returns the body of an Insert, Update or Delete message with those values.  It is valid until the next call. */
extern StringInfoData tk_add_computed_values(TkStreamedTable *table, char kind, StringInfoData body);

/* Returns the stream's last message as PostgreSQL must apply it.  Call this once for each message. */
extern TkStreamMessage tk_take_completed_message(TkStreamMessage message);

#endif							/* TK_RELAY_TAP_COMPUTED_VALUES_H */
