/*
 * large_values.h
 *	  Completes the UPDATE of a table that isn't stored with the TOASTed values that it has left unchanged.
 */
#ifndef TK_RELAY_TAP_LARGE_VALUES_H
#define TK_RELAY_TAP_LARGE_VALUES_H

#include "postgres.h"

#include "relay/tap/change.h"

/* Does the change lack a value that a pipeline sends, and that the source can be asked for? */
extern bool tk_needs_large_values(const TkStreamedChange *change);

/* Puts such values into the change's new row, if they can be had.  tk_look_ahead() must have returned false. */
extern void tk_add_large_values(TkStreamedChange *change);

/* Frees the memory of past UPDATEs, and closes the connection for reads if it has been idle for long. */
extern void tk_tidy_large_values(void);

#endif							/* TK_RELAY_TAP_LARGE_VALUES_H */
