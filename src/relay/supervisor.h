/*
 * supervisor.h
 *	  The background worker that looks after the relay of a database.
 */
#ifndef TK_RELAY_SUPERVISOR_H
#define TK_RELAY_SUPERVISOR_H

#include "postgres.h"

/* Called by _PG_init(): sets up all that the relay needs of a server that preloads the library. */
extern void tk_relay_init(void);

/* Starts it, unless it runs or the database has no relay.  Returns false if no worker slot is free. */
extern bool tk_start_supervisor(void);

#endif							/* TK_RELAY_SUPERVISOR_H */
