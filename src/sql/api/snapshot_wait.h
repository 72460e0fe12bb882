/*
 * snapshot_wait.h
 *	  Waits for the snapshots of a pipeline.
 */
#ifndef TK_SNAPSHOT_WAIT_H
#define TK_SNAPSHOT_WAIT_H

#include "postgres.h"

/*
 * Waits as kafka.wait_for_snapshots() does, in a transaction.  relid: Invalid for all tables.  Returns false at the
 * deadline; 0: there is none.
 */
extern bool tk_await_snapshots(const char *name, Oid relid, int64 give_up);

#endif							/* TK_SNAPSHOT_WAIT_H */
