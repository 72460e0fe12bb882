/*
 * pgoutput_compat.h
 *	  Tells pgoutput about changes of the catalog that older versions don't notice.
 */
#ifndef TK_PGOUTPUT_COMPAT_H
#define TK_PGOUTPUT_COMPAT_H

#include "postgres.h"

#include "access/htup.h"
#include "utils/relcache.h"

/* To be called once, when pgoutput has started. */
extern void tk_watch_catalog_for_pgoutput(void);

/* Lets pgoutput see the table as it is.  To be called before pgoutput gets a change of it. */
extern void tk_refresh_pgoutput(Relation relation);

/* Returns the tuple with a value for each column that was added after it was written.  NULL stays NULL. */
extern HeapTuple tk_complete_for_pgoutput(HeapTuple tuple, Relation relation);

#endif							/* TK_PGOUTPUT_COMPAT_H */
