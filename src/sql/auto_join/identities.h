/*
 * identities.h
 *	  The option set_replica_identity: when tables get an identity, get another one, or lose it.
 *
 * A table that has got one joins by the next tk_follow_tables(), and tk_report_ddl() does the rest.
 */
#ifndef TK_IDENTITIES_H
#define TK_IDENTITIES_H

#include "postgres.h"

#include "server/catalog/catalog.h"
#include "sql/ddl/command.h"

/* To be called after a command, before anybody takes its notes. */
extern void tk_follow_identities(const TkCommand *command);

/* To be called before the commit.  Returns whether a table has changed. */
extern bool tk_settle_identities(void);

/*
 * The other functions need SPI, in a privileged section.
 *
 * For a table that is about to get these options.  named: it is being added, so an error tells if it is busy.
 */
extern void tk_provide_identity(const TkDefinition *d, Oid relid, Jsonb *options, bool named);

/* For all tables of a pipeline that is about to be like this.  Its worker gets those that are busy. */
extern void tk_provide_identities(const TkDefinition *d, bool is_new);

/* The same for the worker.  Returns false if it has left tables for another transaction. */
extern bool tk_retry_identities(void);

/* A pipeline has been dropped. */
extern void tk_release_identities(void);

#endif							/* TK_IDENTITIES_H */
