/*
 * column_events.h
 *	  Remembers for later transactions what has happened to a column.
 */
#ifndef TK_COLUMN_EVENTS_H
#define TK_COLUMN_EVENTS_H

#include "postgres.h"

#include "server/catalog/catalog.h"

/*
 * The events.  TK_LEFT_KEY: a column of this name was in the table's key, without a mask.  TK_LOST_RULE: the warning
 * rule_lost names this column, which is given by its attnum as text.
 */
#define TK_LEFT_KEY "left_key"
#define TK_LOST_RULE "lost_rule"

extern void tk_store_column_event(const TkDefinition *d, Oid relid, const char *event, const char *column);
extern bool tk_has_column_event(const TkDefinition *d, Oid relid, const char *event, const char *column);

/* Deletes the table's events of this kind, or all if "event" is NULL.  Returns their columns (char *). */
extern List *tk_take_column_events(const TkDefinition *d, Oid relid, const char *event);

#endif							/* TK_COLUMN_EVENTS_H */
