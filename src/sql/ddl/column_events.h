/*
 * column_events.h
 *	  Remembers for later transactions what has happened to a column.  Catalogs before version 1.6 remember nothing.
 */
#ifndef TK_COLUMN_EVENTS_H
#define TK_COLUMN_EVENTS_H

#include "postgres.h"

#include "server/catalog/catalog.h"

/* The key had a column of this name, in clear.  The warning rule_lost is about the column with this number. */
#define TK_LEFT_KEY "left_key"
#define TK_LOST_RULE "lost_rule"

extern void tk_store_column_event(const TkDefinition *d, Oid relid, const char *event, const char *column);
extern bool tk_has_column_event(const TkDefinition *d, Oid relid, const char *event, const char *column);

/* Returns the columns (char *) that had the event.  NULL stands for all events. */
extern List *tk_take_column_events(const TkDefinition *d, Oid relid, const char *event);

#endif							/* TK_COLUMN_EVENTS_H */
