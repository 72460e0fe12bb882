/*
 * databases.h
 *	  Makes workers leave a database that is dropped, or is the template of a new one.
 *
 * PostgreSQL refuses both while a worker is connected, and DROP DATABASE even with FORCE, because of the active slot.
 * So the command's own lock on the database is taken early, and the workers are told to restart.  Their successors
 * wait for that lock when they connect.  However the command ends, they then continue, or find the database gone.
 */
#ifndef TK_DATABASES_H
#define TK_DATABASES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * To be called before a utility command runs.  Does nothing for a caller whom PostgreSQL will refuse.  Returns what
 * the next function reports after the command has succeeded.
 */
extern List *tk_vacate_database(const Node *stmt, bool top_level);
extern void tk_warn_of_unsent(const List *unsent);

/* After the commit: tells the launcher of the databases that the transaction has dropped or altered. */
extern void tk_announce_databases(void);

#endif							/* TK_DATABASES_H */
