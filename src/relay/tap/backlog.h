/*
 * backlog.h
 *	  Checks the changes that an adopted slot has from before the copies were created.
 */
#ifndef TK_RELAY_TAP_BACKLOG_H
#define TK_RELAY_TAP_BACKLOG_H

#include "postgres.h"

#include "relay/tap/streamed.h"

/* Returns whether the change fits today's copy.  Otherwise the pipelines that lack it are warned. */
extern bool tk_admit_from_backlog(TkStreamedTable *table, char kind, StringInfoData body);

/* Takes the INSERT of table descriptions in the backlog.  Warns of new outbox tables that have come with rows. */
extern void tk_note_backlog_descriptions(StringInfoData body);

#endif							/* TK_RELAY_TAP_BACKLOG_H */
