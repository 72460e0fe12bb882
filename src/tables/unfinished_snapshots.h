/*
 * unfinished_snapshots.h
 *	  Finds the tables whose snapshot is not over, for sessions and for the worker.
 */
#ifndef TK_UNFINISHED_SNAPSHOTS_H
#define TK_UNFINISHED_SNAPSHOTS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "options/options.h"
#include "pipelines/definitions.h"

/* All members are sets of OIDs (oids.h). */
typedef struct TkUnfinished
{
	List	   *published;		/* tables that hold rows */
	List	   *known;			/* kafka.snapshot has a row for these tables */
	List	   *begun;			/* that row says that the snapshot is not finished */
	List	   *cancelled;		/* or that it was cancelled */
	List	   *expected;		/* published tables for which the worker has yet to notice a request or a change */

	/* The rest is empty without the option snapshot_metadata.  These are the tables that records name. */
	List	   *untold;			/* their snapshot is over, and kafka.snapshot_end doesn't say so yet */
	List	   *outdated;		/* it says so, but they have a new snapshot or have left */
} TkUnfinished;

/* Reads what is committed now, at any isolation level.  It needs SPI, and the right to read the extension's tables. */
extern TkUnfinished tk_find_unfinished(const TkDefinition *d, const TkPipelineOptions *options);

/* Returns "begun" and "expected" of that as one set. */
extern List *tk_list_unfinished_leaves(const TkDefinition *d);

#endif							/* TK_UNFINISHED_SNAPSHOTS_H */
