/*
 * eventless.h
 *	  Warns of changes to a table's rows for which its topic gets no events.
 */
#ifndef TK_EVENTLESS_H
#define TK_EVENTLESS_H

#include "postgres.h"

#include "server/catalog/catalog.h"
#include "sql/ddl/rules.h"

typedef struct TkEventless
{
	TkDifference kind;
	Oid			relid;			/* a table that had rows; it may be gone */
	char	   *name;
	List	   *above;			/* the set of tables among whose rows these were, or are now */
	List	   *columns;		/* the names in UTF-8 of the only ones whose values may have changed; NIL: any */
	bool		unlogged;		/* the topic has none of its rows, or has got a warning of them already */
} TkEventless;

/*
 * Gives one warning for each sent table and kind.  truncated: the set of all tables that the command has truncated.  Needs
 * SPI, in a privileged section, as do the functions below.
 */
extern void tk_warn_of_eventless(const TkDefinition *d, const List *events, const List *truncated);

/* The pipeline leaves out changes of a table, or of any table if relid is invalid.  They may include deletes, or not. */
extern void tk_warn_of_skipped(const TkDefinition *d, Oid relid, bool deletes, const char *what);

/* resume() starts a restored or cloned definition.  Its topics may have what the original has sent after the copy. */
extern void tk_warn_of_restored(const TkDefinition *d);

#endif							/* TK_EVENTLESS_H */
