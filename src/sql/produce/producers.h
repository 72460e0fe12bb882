/*
 * producers.h
 *	  Transactions that have called produce(), and the drop of their pipeline.
 *
 * A message names its pipeline by id, so nobody sends it if that pipeline is dropped before the transaction commits.
 * Such a transaction fails at its commit.  A prepared one can't fail any more, so it holds a lock for which the drop
 * waits.  What commits before the drop has ended is part of the pipeline's backlog, like any other change.
 */
#ifndef TK_PRODUCERS_H
#define TK_PRODUCERS_H

#include "postgres.h"

#include "server/catalog/catalog.h"

/* Notes that the current subtransaction has produced a record. */
extern void tk_note_production(Oid catalog, int32 pipeline_id, const char *name);

/* Raises an error if this transaction has a record for the pipeline, which it is about to drop. */
extern void tk_check_no_production(const TkDefinition *d);

/*
 * Waits for the prepared transactions that have records for the pipeline, and makes others wait at their PREPARE.
 * session: the lock outlasts commits, until the second function or an error releases it.
 */
extern void tk_lock_production(int32 pipeline_id, bool session);
extern void tk_unlock_production(int32 pipeline_id);

/* Before the commit or PREPARE: raises an error if a pipeline for which it has produced was dropped. */
extern void tk_check_productions(bool preparing);

#endif							/* TK_PRODUCERS_H */
