/*
 * own_identity.h
 *	  Writes a table's replica identity, and tells the extension's settings from those of users.
 *
 * No function needs SPI or privileges.
 */
#ifndef TK_OWN_IDENTITY_H
#define TK_OWN_IDENTITY_H

#include "postgres.h"

#include "nodes/nodes.h"
#include "utils/relcache.h"

typedef struct TkIdentity
{
	char		kind;			/* REPLICA_IDENTITY_* */
	Oid			index;			/* for REPLICA_IDENTITY_INDEX */
} TkIdentity;

/* Not before the update to version 1.3. */
extern bool tk_remembers_identities(void);

/* Has the extension set the identity that this table has?  Has it set any? */
extern bool tk_is_own_identity(Relation table);
extern bool tk_has_own_identities(void);

/* Returns the set of tables that may have such a setting, and forgets the settings that are gone. */
extern List *tk_list_own_identities(void);

/*
 * Gives the table this identity as a setting of ours, or with DEFAULT takes that back.  The caller keeps writers out.
 * Returns false if another transaction has changed a row of the catalogs.  The caller must roll back then.
 */
extern bool tk_write_identity(Relation table, TkIdentity identity);

/* From now on the table's setting counts as its owner's. */
extern void tk_forget_identity(Oid relid);

/* Lets the settings follow the tables that were renamed or dropped, by the notes of touched.h, which it leaves. */
extern void tk_follow_identity_names(void);

/* To be called before a utility command, when its tables have been described.  It may lock these. */
extern void tk_yield_identities(Node *stmt);

/* Returns the ALTER TABLE command that has the effect of tk_write_identity(). */
extern char *tk_format_identity(Oid relid, TkIdentity identity);

#endif							/* TK_OWN_IDENTITY_H */
