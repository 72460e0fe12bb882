/*
 * identity_retry.h
 *	  Sets the replica identities that sessions have left, with the option set_replica_identity.
 */
#ifndef TK_IDENTITY_RETRY_H
#define TK_IDENTITY_RETRY_H

#include "postgres.h"

/* To be called often, between two WAL records.  If a table joins, tk_stop_wanted() is true afterwards. */
extern void tk_watch_identities(void);

#endif							/* TK_IDENTITY_RETRY_H */
