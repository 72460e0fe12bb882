/*
 * source.h
 *	  A relay's objects at its source.
 */
#ifndef TK_RELAY_SOURCE_H
#define TK_RELAY_SOURCE_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "relay/connection.h"
#include "relay/definition.h"

/* For statements at the source: a pattern for the publications, and whether these publish what they must */
#define TK_PUBLICATION_NAMES "'^kafka_relay_NAME_(all|inserts)[0-7]$'"
#define TK_HAS_PUBLICATIONS \
	"(SELECT count(*) = 16 AND bool_or(EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = p.oid " \
	"AND prrelid = to_regclass('kafka_relay_NAME' || '.message'))) " \
	"FROM pg_publication p WHERE pubname ~ " TK_PUBLICATION_NAMES \
	" AND pubinsert AND pubtruncate AND NOT pubviaroot AND (pubupdate AND pubdelete OR pubname !~ '_all.$'))"

/* Replaces kafka_relay_NAME by the relay's prefix. */
extern char *tk_fill_in_prefix(const TkRelay *relay, const char *sql);

/* Runs a statement with that name.  If it uses an object in the relay's schema, first proves whose that schema is. */
extern TkTextRows tk_ask_source(TkSource *source, const TkRelay *relay, const char *sql, int nargs,
								const char *const *args);

/* Returns the names (char *) of the relay's publications at the source. */
extern List *tk_list_source_publications(const TkRelay *relay);

/* Creates or replaces the objects of at_source/, in one transaction. */
extern void tk_install_at_source(TkSource *source, const TkRelay *relay);

/* The same if the objects are older than relay->version.  An event trigger that was disabled or dropped stays so. */
extern void tk_update_source(TkSource *source, const TkRelay *relay);

/* Waits a little for the slot's last user to leave.  Raises an error if the slot stays in use. */
extern void tk_drop_source_slot(TkSource *source, const TkRelay *relay);

/* Removes the slot and all other objects, unless they belong to another relay. */
extern void tk_remove_from_source(const TkRelay *relay);

/* Returns the statements that do the same by hand. */
extern char *tk_propose_removal(const TkRelay *relay);

#endif							/* TK_RELAY_SOURCE_H */
