/*
 * source.h
 *	  Checks a source, and creates and removes a relay's objects there.
 */
#ifndef TK_RELAY_SOURCE_H
#define TK_RELAY_SOURCE_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "relay/connection.h"
#include "relay/definition.h"

/* Runs a statement in which kafka_relay_NAME stands for the relay's prefix. */
extern TkTextRows tk_ask_source(TkSource *source, const TkRelay *relay, const char *sql, int nargs,
								const char *const *args);

/* Returns the names (char *) of the relay's publications at the source. */
extern List *tk_list_source_publications(const TkRelay *relay);

/* Raises an error that names all that the source lacks for a new relay.  Changes nothing. */
extern void tk_check_source(const TkRelay *relay);

/* Creates or replaces the objects of at_source/, in one transaction. */
extern void tk_install_at_source(TkSource *source, const TkRelay *relay);

/* Waits a little for the slot's last user to leave.  Raises an error if the slot stays in use. */
extern void tk_drop_source_slot(TkSource *source, const TkRelay *relay);

/* Removes the slot and all other objects, unless they belong to another relay. */
extern void tk_remove_from_source(const TkRelay *relay);

/* Returns the statements that do the same by hand. */
extern char *tk_propose_removal(const TkRelay *relay);

#endif							/* TK_RELAY_SOURCE_H */
