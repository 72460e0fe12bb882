/*
 * changed_types.h
 *	  Alters the relay's enums and composite types when a change has a value that they don't accept yet.
 */
#ifndef TK_RELAY_TAP_CHANGED_TYPES_H
#define TK_RELAY_TAP_CHANGED_TYPES_H

#include "postgres.h"

#include "relay/tap/streamed.h"

/* Takes the body of an INSERT, UPDATE or DELETE of a table that has "changeable" columns. */
extern void tk_follow_changed_types(TkStreamedTable *table, StringInfoData body);

#endif							/* TK_RELAY_TAP_CHANGED_TYPES_H */
