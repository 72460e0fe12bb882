/*
 * backlog.h
 *	  Handles the changes of an adopted slot that the copies can't or needn't follow.
 */
#ifndef TK_RELAY_TAP_BACKLOG_H
#define TK_RELAY_TAP_BACKLOG_H

#include "postgres.h"

#include "relay/tap/streamed.h"

/* For a copy that doesn't follow: returns whether the change fits it.  Otherwise the pipelines that lack it are warned. */
extern bool tk_admit_from_backlog(TkStreamedTable *table, char kind, StringInfoData body);

#endif							/* TK_RELAY_TAP_BACKLOG_H */
