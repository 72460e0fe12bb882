/*
 * state_hints.h
 *	  Gives the statements in the hint of a state their arguments, so that they run as they stand.
 */
#ifndef TK_STATE_HINTS_H
#define TK_STATE_HINTS_H

#include "postgres.h"

#include "access/xlogdefs.h"

#define TK_PAUSED_HINT "CALL kafka.resume() continues from there. " \
	"kafka.drop_pipeline() releases the WAL, and gives up what is not sent."

/* Completes "CALL kafka.resume()", and likewise skip() and drop_pipeline(). */
extern const char *tk_complete_hint(const char *hint, const char *pipeline);

/* Completes "CALL kafka.accept_position()". */
extern const char *tk_add_position_to_hint(const char *hint, const char *pipeline, XLogRecPtr position);

#endif							/* TK_STATE_HINTS_H */
