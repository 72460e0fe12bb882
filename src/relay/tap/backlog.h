/*
 * backlog.h
 *	  Handles the changes of an adopted slot that the copies can't or needn't follow.
 */
#ifndef TK_RELAY_TAP_BACKLOG_H
#define TK_RELAY_TAP_BACKLOG_H

#include "postgres.h"

#include "relay/tap/streamed.h"

/* Sets the table's verdict for its Relation message and the present transaction. */
extern void tk_judge_backlog(TkStreamedTable *table);

/* Has the stream left the part of the backlog for which the table's verdict holds? */
extern bool tk_has_outdated_verdict(const TkStreamedTable *table);

/* For a copy that doesn't follow: returns whether the change fits it.  Otherwise the pipelines that lack it are warned. */
extern bool tk_admit_from_backlog(TkStreamedTable *table, char kind, StringInfoData body);

#endif							/* TK_RELAY_TAP_BACKLOG_H */
