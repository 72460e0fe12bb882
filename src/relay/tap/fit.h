/*
 * fit.h
 *	  Makes a change of the source reach the pipelines, whatever rows its copy has.
 */
#ifndef TK_RELAY_TAP_FIT_H
#define TK_RELAY_TAP_FIT_H

#include "postgres.h"

#include "relay/tap/streamed.h"

/* What is left for PostgreSQL to do with the change */
typedef enum TkApplying
{
	TK_APPLY,
	TK_APPLY_QUIETLY,			/* the pipelines have the change already */
	TK_APPLY_NOT
} TkApplying;

/* kind and body: those of an Insert, Update or Delete message */
extern TkApplying tk_fit_change(TkStreamedTable *table, char kind, StringInfoData body);

#endif							/* TK_RELAY_TAP_FIT_H */
