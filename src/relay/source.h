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

/*
 * For statements at the source: may commits wait for the relay, as for a synchronous standby?  A role without
 * pg_read_all_stats sees no sync_state, and so goes by the setting.
 */
#define TK_AWAITS_RELAY \
	"EXISTS (SELECT FROM pg_stat_replication WHERE application_name = 'kafka_relay_NAME' " \
	"AND coalesce(sync_state IN ('sync', 'quorum'), " \
	"current_setting('synchronous_standby_names') ~ '[*]|kafka_relay_NAME'))"

/*
 * For statements at the source whose $1 and $2 are the relay's patterns: does the relay send this table, or is it about
 * to?  A partition counts by its root.
 */
#define TK_IS_RELAYED(table) \
	"EXISTS (SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace " \
	"WHERE c.oid IN (" table ", pg_partition_root(" table ")) AND c.relkind IN ('r', 'p') AND c.relpersistence = 'p' " \
	"AND n.nspname !~ '^(pg_|kafka_relay_|(kafka|information_schema|repack)$)' " \
	"AND (EXISTS (SELECT FROM pg_publication_rel r JOIN pg_publication u ON u.oid = r.prpubid " \
	"WHERE r.prrelid = c.oid AND u.pubname ~ " TK_PUBLICATION_NAMES ") " \
	"OR NOT c.relispartition AND n.nspname || '.' || c.relname ~* ('^(?:' || $1 || ')$') " \
	"AND (n.nspname || '.' || c.relname ~* ('^(?:' || $2 || ')$')) IS NOT TRUE " \
	"AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')))"

/* The administrator's statements for the event triggers */
#define TK_ENABLE_TRIGGERS "SELECT kafka_relay_NAME.enable_triggers();"
#define TK_DROP_TRIGGERS "DROP EVENT TRIGGER IF EXISTS kafka_relay_NAME_ddl; " \
	"DROP EVENT TRIGGER IF EXISTS kafka_relay_NAME_sql; DROP EVENT TRIGGER IF EXISTS kafka_relay_NAME_pre"

/*
 * Any role that may create schemas can make one of this name, whose functions would run with the relay's rights.  So
 * its owner must have those rights anyway, or an administrator must have made the event trigger on its function.
 * at_source/settings.sql asks the same.
 */
#define TK_FIND_OWNER \
	"SELECT pg_has_role(nspowner, current_user, 'MEMBER') OR EXISTS (SELECT FROM pg_event_trigger " \
	"WHERE evtname = 'kafka_relay_NAME_ddl' AND (SELECT pronamespace FROM pg_proc WHERE oid = evtfoid) = n.oid), " \
	"nspowner::regrole FROM pg_namespace n WHERE nspname = 'kafka_relay_NAME'"

/* SQL: the source has not invalidated the slot in the row "s" of pg_replication_slots */
#define TK_IS_SLOT_VALID "s.wal_status <> 'lost' AND to_jsonb(s) ->> 'invalidation_reason' IS NULL"

/* The relay's patterns and options as JSON, from "include", "exclude" and "options" in $1 to $3 */
#define TK_SETTINGS "jsonb_build_object('include', $1::text, 'exclude', nullif($2, '')) || $3::jsonb"

/* Replaces kafka_relay_NAME by the relay's prefix. */
extern char *tk_fill_in_prefix(const TkRelay *relay, const char *sql);

/* Runs a statement with that name.  If it uses an object in the relay's schema, first proves whose that schema is. */
extern TkTextRows tk_ask_source(TkSource *source, const TkRelay *relay, const char *sql, int nargs,
								const char *const *args);

/*
 * Has the source publish these tables, which are given by their OIDs, and give them their replica identities.  Each
 * gets a transaction of its own, so that no DDL waits for long.
 */
extern void tk_ask_for_publishing(TkSource *source, const TkRelay *relay, TkTextRows tables);

/* Do the relay's own publications exist, and publish what they must? */
extern bool tk_has_own_publications(TkSource *source, const TkRelay *relay);

/* Returns the names (char *) of the publications that the relay reads: the user's, or else its own. */
extern List *tk_list_source_publications(const TkRelay *relay);

/* The oldest objects with which the library works.  It takes today's functions and their arguments for granted. */
#define TK_OLDEST_SOURCE_VERSION "1.8"

/* The objects of this version lack the functions version(), settings() and reader(). */
#define TK_FIRST_SOURCE_VERSION "1.4"

/* Returns the version of the objects, or NULL if there are none.  Raises an error if the role may not call them. */
extern const char *tk_read_source_version(TkSource *source, const TkRelay *relay);

/* Do objects of this version have the functions settings() and reader()?  NULL: no. */
extern bool tk_has_source_settings(const char *version);

/* Must objects of this version be updated before the relay can use them?  The second function raises that error. */
extern bool tk_is_outdated_source(const char *version);
extern void tk_raise_outdated_source(const TkRelay *relay, const char *failure);

/* Returns the session's role, unless that role may install the objects itself. */
extern const char *tk_find_limited_role(TkSource *source, const TkRelay *relay);

/*
 * Returns the script with which the administrator prepares the source for relay->role, and a hint that asks for it.
 * guard: statements that may refuse the source before the script commits.
 */
extern char *tk_make_source_script(const TkRelay *relay, const char *guard);
extern char *tk_propose_script(const TkRelay *relay, const char *role);

/* Returns the hint for older objects. */
extern char *tk_propose_update(const TkRelay *relay);

/* In an ereport(): tells programs that the role needs that script.  An error has no field for a role. */
extern int	tk_errscript(const char *role);

/* Raises an error unless that script has run, with the relay's patterns and options. */
extern void tk_require_prepared_source(TkSource *source, const TkRelay *relay, const char *role);

/* Raises an error unless the relay that is to be adopted has had the same patterns and options. */
extern void tk_require_same_settings(TkSource *source, const TkRelay *relay);

/* Raises the error for a relay whose claim another one has (claim.c). */
extern void tk_raise_replaced(const TkRelay *relay);

/* Do the objects belong to another relay? */
extern bool tk_belongs_to_other(TkSource *source, const TkRelay *relay);

/* Raises the errors with which the next function begins.  Returns the result of tk_find_limited_role(). */
extern const char *tk_check_installable(TkSource *source, const TkRelay *relay);

/* Creates or replaces the objects of at_source/, in one transaction.  A limited role only claims them. */
extern void tk_install_at_source(TkSource *source, const TkRelay *relay);

/* The same if the objects are older than the library.  An event trigger that was disabled or dropped stays so. */
extern void tk_update_source(TkSource *source, const TkRelay *relay);

/* Waits a little for the slot's last user to leave.  Raises an error if the slot stays in use. */
extern void tk_drop_source_slot(TkSource *source, const TkRelay *relay);

/* Removes all objects but the slot.  Returns false if it has left some that only the administrator can drop. */
extern bool tk_drop_source_objects(TkSource *source, const TkRelay *relay);
extern char *tk_propose_dropping_objects(const TkRelay *relay);

/* Removes the slot and all other objects, unless they belong to another relay. */
extern void tk_remove_from_source(const TkRelay *relay);

/* Return the statements that do the same by hand, and those that leave the source prepared for a new relay. */
extern char *tk_propose_removal(const TkRelay *relay);
extern char *tk_propose_release(const TkRelay *relay);

#endif							/* TK_RELAY_SOURCE_H */
