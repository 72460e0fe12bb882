/*
 * source.c
 *	  Creates, updates and removes the objects that a relay has at its source.
 *
 * The objects are created in one transaction, together with the relay's id, and the slot after them.  They are removed
 * in the opposite order.  So a slot of this name is the relay's if the id is there, whatever was interrupted.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/builtins.h"
#include "utils/varlena.h"

#include "relay/entry.h"
#include "relay/source.h"
#include "server/runtime/clock.h"

#define PLACEHOLDER "kafka_relay_NAME"

/* A walsender notices within this time that its apply worker has ended. */
#define SLOT_RELEASE_MS 10000

#define DROP_SLOT "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots " \
	"WHERE slot_name = 'kafka_relay_NAME' AND database = current_database()"
#define DROP_TRIGGERS "DROP EVENT TRIGGER IF EXISTS kafka_relay_NAME_ddl; " \
	"DROP EVENT TRIGGER IF EXISTS kafka_relay_NAME_sql"
#define PUBLICATIONS_OF(kind) "kafka_relay_NAME_" kind "0, kafka_relay_NAME_" kind "1, kafka_relay_NAME_" kind "2, " \
	"kafka_relay_NAME_" kind "3, kafka_relay_NAME_" kind "4, kafka_relay_NAME_" kind "5, kafka_relay_NAME_" kind "6, " \
	"kafka_relay_NAME_" kind "7"
#define PUBLICATIONS PUBLICATIONS_OF("all") ", " PUBLICATIONS_OF("inserts")

/*
 * Gives tables their own replica identities back (at_source/publishing.sql).  DROP TABLE waits for the open migrations,
 * whose loans aren't visible yet.  The schema may be a stranger's, so none of its functions is called.
 */
#define END_LOANS "DROP TABLE IF EXISTS kafka_relay_NAME.message; DO $$DECLARE command text; BEGIN FOR command IN " \
	"SELECT 'ALTER TABLE ONLY ' || c.oid::regclass::text || ' REPLICA IDENTITY ' || " \
	"CASE WHEN proname ~ 'd$' THEN 'DEFAULT' ELSE 'NOTHING' END " \
	"FROM pg_proc JOIN pg_class c ON c.oid::text = split_part(proname::text, '_', 2) " \
	"WHERE pronamespace = to_regnamespace('kafka_relay_NAME')::oid AND relreplident = 'f' " \
	"AND pg_has_role(proowner, relowner, 'USAGE') LOOP EXECUTE command; END LOOP; END$$"
#define DROP_REST "DROP PUBLICATION IF EXISTS " PUBLICATIONS "; " END_LOANS "; " \
	"DROP SCHEMA IF EXISTS kafka_relay_NAME CASCADE"

/*
 * Any role that may create schemas can make one of this name, whose functions would run with the relay's rights.  So
 * its owner must have those rights anyway, or an administrator must have made the event trigger on its function.
 */
#define FIND_OWNER \
	"SELECT pg_has_role(nspowner, current_user, 'USAGE') OR EXISTS (SELECT FROM pg_event_trigger " \
	"WHERE evtname = 'kafka_relay_NAME_ddl' AND (SELECT pronamespace FROM pg_proc WHERE oid = evtfoid) = n.oid), " \
	"nspowner::regrole FROM pg_namespace n WHERE nspname = 'kafka_relay_NAME'"

#define FIND_FOREIGN_PUBLICATION \
	"SELECT pubname, pubowner::regrole FROM pg_publication, pg_namespace WHERE nspname = 'kafka_relay_NAME' " \
	"AND pubname ~ " TK_PUBLICATION_NAMES " AND NOT pg_has_role(pubowner, nspowner, 'USAGE') " \
	"AND NOT pg_has_role(pubowner, current_user, 'USAGE')"

/* The Makefile turns each line of at_source/ into a string. */
static const char *const script[] = {
#include "relay/source.inc"
};

char *
tk_fill_in_prefix(const TkRelay *relay, const char *sql)
{
	StringInfoData text;
	const char *found;

	initStringInfo(&text);
	for (; (found = strstr(sql, PLACEHOLDER)) != NULL; sql = found + strlen(PLACEHOLDER))
		appendStringInfo(&text, "%.*s%s", (int) (found - sql), sql, relay->prefix);
	appendStringInfoString(&text, sql);
	return text.data;
}

/* Raises an error if the schema is there, and is not the relay's. */
static bool
has_own_schema(TkSource *source, const TkRelay *relay)
{
	TkTextRows	owner = tk_source_query(source, tk_fill_in_prefix(relay, FIND_OWNER), TK_NO_ARGS);

	if (owner.nrows > 0 && !tk_bool_at(owner, 0, 0))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("schema \"%s\" at the source does not belong to this relay, but to role %s", relay->prefix,
						tk_text_at(owner, 0, 1)),
				 errhint("At the source, run ALTER SCHEMA %1$s RENAME TO %1$s_old. Then CALL kafka.alter_relay(%2$s).",
						 relay->prefix, quote_literal_cstr(relay->name))));
	return owner.nrows > 0;
}

TkTextRows
tk_ask_source(TkSource *source, const TkRelay *relay, const char *sql, int nargs, const char *const *args)
{
	if (strstr(sql, PLACEHOLDER ".") != NULL && !has_own_schema(source, relay))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_SCHEMA),
				 errmsg("the source has no schema \"%s\"", relay->prefix)));
	return tk_source_query(source, tk_fill_in_prefix(relay, sql), nargs, args);
}

char *
tk_propose_removal(const TkRelay *relay)
{
	return tk_fill_in_prefix(relay, DROP_SLOT "; " DROP_TRIGGERS "; " DROP_REST ";");
}

List *
tk_list_source_publications(const TkRelay *relay)
{
	List	   *names;

	(void) SplitIdentifierString(tk_fill_in_prefix(relay, PUBLICATIONS), ',', &names);
	return names;
}

static bool
belongs_to_other(TkSource *source, const TkRelay *relay)
{
	return has_own_schema(source, relay) &&
		tk_ask_source(source, relay, "SELECT WHERE to_regclass('kafka_relay_NAME.heartbeat') IS NOT NULL",
					  TK_NO_ARGS).nrows > 0 &&
		tk_ask_source(source, relay, "SELECT FROM kafka_relay_NAME.heartbeat WHERE relay <> $1",
					  TK_ARGS(relay->id)).nrows > 0;
}

/* As with a pipeline's patterns, a pattern is for the whole of "schema.table", and case doesn't matter. */
static char *
make_match(const char *pattern)
{
	return pattern == NULL ? "false" : psprintf("name ~* %s", quote_literal_cstr(psprintf("^(?:%s)$", pattern)));
}

/* Returns less than 0 if the objects are older than relay->version, and more if they are newer. */
static int
compare_versions(TkSource *source, const TkRelay *relay)
{
	bool		has_version = tk_ask_source(source, relay, "SELECT WHERE to_regproc('kafka_relay_NAME.version') "
											"IS NOT NULL", TK_NO_ARGS).nrows > 0;

	return strverscmp(!has_version ? "1.4" :
					  tk_text_at(tk_ask_source(source, relay, "SELECT kafka_relay_NAME.version()", TK_NO_ARGS), 0, 0),
					  relay->version);
}

static void
check_installation(TkSource *source, const TkRelay *relay)
{
	TkTextRows	foreign = tk_ask_source(source, relay, FIND_FOREIGN_PUBLICATION, TK_NO_ARGS);

	if (belongs_to_other(source, relay))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("schema \"%s\" at the source does not belong to this relay", relay->prefix),
				 errdetail("Another relay of this name has created it."),
				 errhint("Check the connection string. Only if the other relay is gone for good, run this at the "
						 "source: DELETE FROM %s.heartbeat;", relay->prefix)));
	if (foreign.nrows > 0)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("publication \"%s\" at the source belongs to role %s", tk_text_at(foreign, 0, 0),
						tk_text_at(foreign, 0, 1)),
				 errhint("As the relay's role at the source, run ALTER PUBLICATION %s OWNER TO CURRENT_USER.",
						 tk_text_at(foreign, 0, 0))));
	if (compare_versions(source, relay) > 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the objects of relay \"%s\" at the source are newer than version %s", relay->name,
						relay->version),
				 errhint("Install the newest version on the relay, and run ALTER EXTENSION transactional_kafka "
						 "UPDATE.")));
}

/* guard_tables() may lock out the descriptions of DDL, so it comes just before the commit. */
static void
install_objects(TkSource *source, const TkRelay *relay, bool with_triggers)
{
	StringInfo	sql = makeStringInfo();

	(void) tk_ask_source(source, relay, "BEGIN; CREATE SCHEMA IF NOT EXISTS kafka_relay_NAME", TK_NO_ARGS);
	check_installation(source, relay);
	(void) tk_source_query(source, psprintf("CREATE OR REPLACE FUNCTION %1$s.version() RETURNS text "
											"LANGUAGE sql STABLE RETURN %2$s; "
											"CREATE OR REPLACE FUNCTION %1$s.matches(name text) RETURNS boolean "
											"LANGUAGE sql IMMUTABLE RETURN %3$s AND NOT %4$s",
											relay->prefix, quote_literal_cstr(relay->version),
											make_match(relay->include), make_match(relay->exclude)), TK_NO_ARGS);
	for (int i = 0; i < (int) lengthof(script); i++)
		appendStringInfoString(sql, script[i]);
	appendStringInfo(sql, "INSERT INTO kafka_relay_NAME.heartbeat SELECT %s, 0 "
					 "WHERE NOT EXISTS (SELECT FROM kafka_relay_NAME.heartbeat);", quote_literal_cstr(relay->id));
	if (with_triggers)
		appendStringInfoString(sql, "SELECT kafka_relay_NAME.enable_triggers();");
	appendStringInfoString(sql, "SELECT kafka_relay_NAME.guard_tables(); COMMIT");
	(void) tk_ask_source(source, relay, sql->data, TK_NO_ARGS);
}

void
tk_install_at_source(TkSource *source, const TkRelay *relay)
{
	if (tk_bool_at(tk_source_query(source, "SELECT pg_is_in_recovery()", TK_NO_ARGS), 0, 0))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the source of relay \"%s\" is a standby", relay->name),
				 errhint("Connect to the primary, or promote this standby first.")));
	install_objects(source, relay, true);
}

void
tk_update_source(TkSource *source, const TkRelay *relay)
{
	if (compare_versions(source, relay) >= 0)
		return;
	install_objects(source, relay, false);
	ereport(LOG,
			(errmsg("relay \"%s\" has updated its objects at the source to version %s", relay->name, relay->version)));
}

/* A walsender that is still creating the slot waits for a transaction, and doesn't notice that its client has gone. */
void
tk_drop_source_slot(TkSource *source, const TkRelay *relay)
{
	int64		deadline = tk_deadline_in(SLOT_RELEASE_MS);
	const char *user;

	(void) tk_ask_source(source, relay, "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots "
						 "WHERE slot_name = 'kafka_relay_NAME' AND database = current_database() "
						 "AND confirmed_flush_lsn IS NULL", TK_NO_ARGS);
	while ((user = tk_text_at(tk_ask_source(source, relay, "SELECT active_pid FROM pg_replication_slots "
											"WHERE slot_name = 'kafka_relay_NAME'", TK_NO_ARGS), 0, 0)) != NULL)
	{
		if (tk_ms_until(deadline) == 0)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("replication slot \"%s\" at the source is in use by process %s", relay->prefix, user),
					 errdetail("That may be a copy of this server, or its original."),
					 errhint("If no other server runs the relay, run SELECT pg_terminate_backend(%s) at the source.",
							 user)));
		tk_relay_nap(TK_TICK_MS);
	}
	(void) tk_ask_source(source, relay, DROP_SLOT, TK_NO_ARGS);
}

/* Once the triggers are gone, no new DDL needs the schema, whose removal may wait for older DDL. */
void
tk_remove_from_source(const TkRelay *relay)
{
	TkSource   *source = tk_connect_source(relay->conninfo, false, NULL);

	if (!belongs_to_other(source, relay))
	{
		tk_drop_source_slot(source, relay);
		(void) tk_ask_source(source, relay, DROP_TRIGGERS, TK_NO_ARGS);
		(void) tk_ask_source(source, relay, "SET lock_timeout = '10s'; " DROP_REST, TK_NO_ARGS);
	}
	tk_close_source(source);
}
