/*
 * eventless.h
 *	  Warns of changes to a table's rows for which its topic gets no records.
 */
#ifndef TK_EVENTLESS_H
#define TK_EVENTLESS_H

#include "postgres.h"

#include "pipelines/definitions.h"
#include "review/change_warnings.h"

typedef struct TkEventless
{
	TkDifference kind;
	Oid			relid;			/* a table that had rows; it may be gone */
	char	   *name;
	List	   *above;			/* the set of tables that these rows counted for, or count for now */
	List	   *columns;		/* UTF-8 names of the columns that may have changed; NIL: any */
	bool		unlogged;		/* an unlogged partition, whose rows need no further warning */
} TkEventless;

/*
 * Gives one warning for each sent table and kind of event.  truncated: the set of all tables that the command has
 * truncated.  Needs SPI, in a privileged section, as do the functions below.
 */
extern void tk_warn_of_eventless(const TkDefinition *d, const List *events, const List *truncated);

/* The topic of a table, or of any table if relid is invalid, may have the only copy of rows.  These must stay. */
extern void tk_keep_keys_of_other_history(const TkDefinition *d, Oid relid);

/* The pipeline skips changes of such tables.  Without keeps_keys a later step decides on the function above. */
extern void tk_warn_of_skipped(const TkDefinition *d, Oid relid, bool keeps_keys, const char *what);

/* For resume() of a restored or cloned pipeline, whose topics may have what the original has sent since the backup. */
extern void tk_warn_of_restored(const TkDefinition *d);

#endif							/* TK_EVENTLESS_H */
