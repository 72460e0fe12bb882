/*
 * update_locks.h
 *	  Takes the locks of ALTER EXTENSION UPDATE at once, to avoid deadlocks.
 */
#ifndef TK_UPDATE_LOCKS_H
#define TK_UPDATE_LOCKS_H

#include "postgres.h"

/*
 * Locks the tables and views that the outstanding update scripts alter.  The
 * caller has proved that all objects in the schema are the extension's.
 */
extern void tk_lock_for_update(Oid schema);

#endif							/* TK_UPDATE_LOCKS_H */
