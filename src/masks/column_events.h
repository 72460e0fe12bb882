/*
 * column_events.h
 *	  Remembers for later transactions what has happened to a column.
 */
#ifndef TK_COLUMN_EVENTS_H
#define TK_COLUMN_EVENTS_H

#include "postgres.h"

#include "pipelines/definitions.h"

/* An event: a column of this name was in the table's key, without a mask.  name_warnings.c has the other events. */
#define TK_LEFT_KEY "left_key"

extern void tk_store_column_event(const TkDefinition *d, Oid relid, const char *event, const char *column);
extern bool tk_has_column_event(const TkDefinition *d, Oid relid, const char *event, const char *column);

/* Return the columns (char *) of the table's events of this kind (NULL: of all).  Taking deletes the events. */
extern List *tk_list_column_events(const TkDefinition *d, Oid relid, const char *event);
extern List *tk_take_column_events(const TkDefinition *d, Oid relid, const char *event);

#endif							/* TK_COLUMN_EVENTS_H */
