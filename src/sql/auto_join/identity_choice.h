/*
 * identity_choice.h
 *	  Chooses the replica identity that the option set_replica_identity gives a table.
 */
#ifndef TK_IDENTITY_CHOICE_H
#define TK_IDENTITY_CHOICE_H

#include "postgres.h"

#include "server/catalog/catalog.h"
#include "sql/auto_join/own_identity.h"

/* What a caller knows and the catalogs don't.  Zeros stand for nothing. */
typedef struct TkIdentityCase
{
	const TkDefinition *d;		/* this is what a pipeline is about to be */
	Oid			relid;			/* it is to send this table ... */
	Jsonb	   *options;		/* ... with these options */
	bool		named;			/* the table doesn't join by itself */
	bool		advice;			/* choose as if the pipeline had the option, and its owner the table */
	bool		releases;		/* take back a setting that nobody needs */
} TkIdentityCase;

typedef struct TkIdentityChoice
{
	TkIdentity	identity;
	bool		keyless;		/* records have no key with it */
	bool		may_wait;		/* no write fails and no row is lost if it is set only at the commit */
} TkIdentityChoice;

extern bool tk_sets_identities(const TkDefinition *d);

/* Is it a table that has no identity, or one that may be ours?  This reads only the caches. */
extern bool tk_may_need_identity(Oid relid);

/*
 * Returns false if the table is to stay as it is.  It takes no lock against DDL.  Needs SPI, in a privileged section.
 */
extern bool tk_choose_identity(Oid relid, const TkIdentityCase *given, TkIdentityChoice *choice);

#endif							/* TK_IDENTITY_CHOICE_H */
