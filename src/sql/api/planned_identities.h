/*
 * planned_identities.h
 *	  Tells kafka.check() which replica identities a table lacks.
 */
#ifndef TK_PLANNED_IDENTITIES_H
#define TK_PLANNED_IDENTITIES_H

#include "postgres.h"

#include "server/catalog/catalog.h"

typedef struct TkPlannedIdentity
{
	bool		fine;			/* the pipeline will set it, and the records will have a key */
	const char *found;
	const char *statement;		/* for the user to run; NULL: the pipeline does that */
} TkPlannedIdentity;

/*
 * Returns one for the table, or for each of its partitions, that has no identity and can have one.  *provided: the
 * pipeline will set all that are missing.  named: the table doesn't only match a pattern.  Needs SPI.
 */
extern List *tk_plan_identities(const TkDefinition *d, Oid relid, Jsonb *options, bool named, bool *provided);

#endif							/* TK_PLANNED_IDENTITIES_H */
