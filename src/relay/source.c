/*
 * source.c
 *	  Creates, updates and removes the objects that a relay has at its source.
 *
 * The objects are created in one transaction, together with the relay's id, and the slot after them.  They are removed
 * in the opposite order.  So a slot of this name is the relay's if the id is there, whatever was interrupted.
 *
 * A relay whose role doesn't own the objects only stores and removes its id.  The administrator runs the rest.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/builtins.h"
#include "utils/varlena.h"

#include "base/clock.h"
#include "base/process.h"
#include "base/version.h"
#include "registry/remedies.h"
#include "relay/source.h"

#define PLACEHOLDER "kafka_relay_NAME"

/* A walsender notices within this time that its apply worker has ended. */
#define SLOT_RELEASE_MS 10000

#define DROP_SLOT "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots " \
	"WHERE slot_name = 'kafka_relay_NAME' AND database = current_database()"
#define RELEASE(arguments) "SELECT kafka_relay_NAME.release(" arguments ")"
#define PATIENTLY(statements) "BEGIN; SET LOCAL lock_timeout = '10s'; " statements "; COMMIT"
#define PUBLICATIONS_OF(kind) "kafka_relay_NAME_" kind "0, kafka_relay_NAME_" kind "1, kafka_relay_NAME_" kind "2, " \
	"kafka_relay_NAME_" kind "3, kafka_relay_NAME_" kind "4, kafka_relay_NAME_" kind "5, kafka_relay_NAME_" kind "6, " \
	"kafka_relay_NAME_" kind "7"
#define PUBLICATIONS PUBLICATIONS_OF("all") ", " PUBLICATIONS_OF("inserts")

/*
 * Gives tables their own replica identities back (at_source/publishing.sql, identities.sql).  DROP TABLE waits for the
 * open migrations, whose loans aren't visible yet.  The schema may be a stranger's, so none of its functions is called.
 */
#define END_LOANS "DROP TABLE IF EXISTS kafka_relay_NAME.message; DO $$DECLARE command text; BEGIN FOR command IN " \
	"SELECT 'ALTER TABLE ONLY ' || c.oid::regclass::text || ' REPLICA IDENTITY ' || " \
	"CASE WHEN proname ~ '^given|d$' THEN 'DEFAULT' ELSE 'NOTHING' END " \
	"FROM pg_proc JOIN pg_class c ON c.oid::text = split_part(proname::text, '_', 2) " \
	"WHERE pronamespace = to_regnamespace('kafka_relay_NAME')::oid AND CASE WHEN proname ~ '^loan' " \
	"THEN relreplident = 'f' ELSE proname = concat_ws('_', 'given', c.oid, " \
	"to_regclass('kafka_relay_NAME.heartbeat')::oid, relreplident) " \
	"AND NOT EXISTS (SELECT FROM pg_publication WHERE pubupdate OR pubdelete) END " \
	"AND pg_has_role(proowner, relowner, 'USAGE') LOOP EXECUTE command; END LOOP; END$$"
#define DROP_REST "DROP PUBLICATION IF EXISTS " PUBLICATIONS "; " END_LOANS "; " \
	"DROP SCHEMA IF EXISTS kafka_relay_NAME CASCADE"

/* Returns the role's name if it isn't the administrator. */
#define FIND_LIMITED_ROLE \
	"SELECT current_user WHERE NOT coalesce((SELECT pg_has_role(nspowner, 'USAGE') FROM pg_namespace " \
	"WHERE nspname = 'kafka_relay_NAME'), has_database_privilege(current_database(), 'CREATE'))"

/* The objects of each version have the function repeat(). */
#define FIND_OBJECTS \
	"SELECT bool_and(has_schema_privilege(pronamespace, 'USAGE') AND has_function_privilege(oid, 'EXECUTE')), " \
	"current_user, bool_or(proname = 'version') FROM pg_proc WHERE pronamespace = to_regnamespace($1) " \
	"AND proname IN ('repeat', 'version') HAVING bool_or(proname = 'repeat')"

#define IS_PREPARED \
	"SELECT FROM pg_proc WHERE oid = to_regproc('kafka_relay_NAME.claim') AND prosecdef " \
	"AND has_function_privilege(oid, 'EXECUTE')"

/*
 * The source's settings as claim() puts them in force.  The administrator's script may know neither of the relay's old
 * defaults, which are $4, nor of a takeover, which turns the default of set_replica_identity off.
 */
#define SOURCE_SETTINGS \
	"(SELECT s || ($4::jsonb - k) || CASE WHEN s -> k = 'null' AND $3::jsonb -> k = 'false' " \
	"THEN jsonb_build_object(k, false) ELSE '{}' END " \
	"FROM kafka_relay_NAME.settings() s, CAST('set_replica_identity' AS text) k)"
#define SETTINGS_OF(relay) TK_ARGS((relay)->include, (relay)->exclude, (relay)->options, (relay)->old_defaults)

#define SHOW_PATTERNS "format('include => %L, exclude => %L', s ->> 'include', s ->> 'exclude')"

#define SCRIPT_HEAD \
	"-- Prepares a source for the relay \"%s\" of transactional_kafka.  Run it in the source's database, as the\n" \
	"-- administrator.  It creates the schema %s and event triggers.  The relay adds publications and a slot.\n" \
	"BEGIN;\nSET LOCAL kafka_relay.settings = %s;\n\n%s"

/* So many requests to publish a table share a round trip. */
#define REQUESTS_MAX 50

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
	TkTextRows	owner = tk_source_query(source, tk_fill_in_prefix(relay, TK_FIND_OWNER), TK_NO_ARGS);

	if (owner.nrows > 0 && !tk_bool_at(owner, 0, 0))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("schema \"%s\" at the source does not belong to this relay, but to role %s", relay->prefix,
						tk_text_at(owner, 0, 1)),
				 relay->role != NULL ? errhint("If that role is the administrator, only its event triggers are "
											   "missing. %s", tk_propose_script(relay, relay->role)) :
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

void
tk_ask_for_publishing(TkSource *source, const TkRelay *relay, TkTextRows tables)
{
	StringInfo	sql = makeStringInfo();

	for (int i = 0; i < tables.nrows; i++)
	{
		appendStringInfo(sql, "BEGIN; SELECT kafka_relay_NAME.repeat('table', %s); COMMIT; ",
						 quote_literal_cstr(tk_text_at(tables, i, 0)));
		if ((i + 1) % REQUESTS_MAX != 0 && i + 1 < tables.nrows)
			continue;
		(void) tk_ask_source(source, relay, sql->data, TK_NO_ARGS);
		resetStringInfo(sql);
	}
}

char *
tk_propose_dropping_objects(const TkRelay *relay)
{
	return tk_fill_in_prefix(relay, TK_DROP_TRIGGERS "; " DROP_REST ";");
}

char *
tk_propose_removal(const TkRelay *relay)
{
	char	   *drop_slot = tk_fill_in_prefix(relay, DROP_SLOT ";");

	return relay->publications != NULL ? drop_slot : psprintf("%s %s", drop_slot, tk_propose_dropping_objects(relay));
}

char *
tk_propose_release(const TkRelay *relay)
{
	return tk_fill_in_prefix(relay, DROP_SLOT "; " RELEASE("") ";");
}

bool
tk_has_own_publications(TkSource *source, const TkRelay *relay)
{
	return tk_bool_at(tk_ask_source(source, relay, "SELECT " TK_HAS_PUBLICATIONS, TK_NO_ARGS), 0, 0);
}

List *
tk_list_source_publications(const TkRelay *relay)
{
	List	   *names = NIL;
	TkTextRows	given = {0};

	if (relay->publications != NULL)
		given = tk_relay_query("SELECT DISTINCT jsonb_array_elements_text('[]' || $1::jsonb)",
							   TK_ARGS(relay->publications));
	else
		(void) SplitIdentifierString(tk_fill_in_prefix(relay, PUBLICATIONS), ',', &names);
	for (int i = 0; i < given.nrows; i++)
		names = lappend(names, tk_text_at(given, i, 0));
	return names;
}

bool
tk_belongs_to_other(TkSource *source, const TkRelay *relay)
{
	return has_own_schema(source, relay) &&
		tk_ask_source(source, relay, "SELECT WHERE to_regclass('kafka_relay_NAME.heartbeat') IS NOT NULL",
					  TK_NO_ARGS).nrows > 0 &&
		tk_ask_source(source, relay, "SELECT FROM kafka_relay_NAME.heartbeat WHERE relay <> $1",
					  TK_ARGS(relay->id)).nrows > 0;
}

const char *
tk_read_source_version(TkSource *source, const TkRelay *relay)
{
	TkTextRows	found = tk_source_query(source, FIND_OBJECTS, TK_ARGS(relay->prefix));

	if (found.nrows == 0 || !has_own_schema(source, relay))
		return NULL;
	if (!tk_bool_at(found, 0, 0))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("role \"%s\" may not call the functions of schema \"%s\" at the source",
						tk_text_at(found, 0, 1), relay->prefix),
				 errhint("%s", tk_propose_script(relay, tk_text_at(found, 0, 1))),
				 tk_errscript(tk_text_at(found, 0, 1))));
	if (!tk_bool_at(found, 0, 2))
		return TK_FIRST_SOURCE_VERSION;
	return tk_text_at(tk_ask_source(source, relay, "SELECT kafka_relay_NAME.version()", TK_NO_ARGS), 0, 0);
}

bool
tk_has_source_settings(const char *version)
{
	return version != NULL && strcmp(version, TK_FIRST_SOURCE_VERSION) != 0;
}

bool
tk_is_outdated_source(const char *version)
{
	return version != NULL && strverscmp(version, TK_OLDEST_SOURCE_VERSION) < 0;
}

/* Without "failure" somebody must act, and the code lets the supervisor show the state "failed" and its remedy. */
void
tk_raise_outdated_source(const TkRelay *relay, const char *failure)
{
	ereport(ERROR,
			(errcode(failure != NULL ? ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE : ERRCODE_UNDEFINED_FUNCTION),
			 errmsg("the objects of relay \"%s\" at the source are older than version %s%s%s", relay->name,
					TK_OLDEST_SOURCE_VERSION, failure != NULL ? ", and their update fails: " : "",
					failure != NULL ? failure : ""),
			 errdetail("The source keeps all changes until the objects are updated."),
			 tk_errcause(relay->name, TK_BECAUSE(SOURCE_OUTDATED, tk_propose_update(relay)))));
}

char *
tk_propose_update(const TkRelay *relay)
{
	if (relay->publications != NULL)
		return psprintf("Let the administrator run this at the source: %s", tk_propose_dropping_objects(relay));
	if (relay->role != NULL)
		return tk_propose_script(relay, relay->role);
	return psprintf("The relay tries the update by itself. If its role lacks a right, make that role the owner of "
					"schema %s and of all objects in it.", relay->prefix);
}

const char *
tk_find_limited_role(TkSource *source, const TkRelay *relay)
{
	return tk_text_at(tk_ask_source(source, relay, FIND_LIMITED_ROLE, TK_NO_ARGS), 0, 0);
}

char *
tk_propose_script(const TkRelay *relay, const char *role)
{
	return psprintf("On the relay, SELECT kafka.prepare_source_sql(%s, %s, include => %s, exclude => %s, "
					"options => %s) prints a script. Let the administrator run it in the source's database.",
					quote_literal_cstr(relay->name), quote_literal_cstr(role), quote_literal_cstr(relay->include),
					quote_literal_cstr(relay->exclude != NULL ? relay->exclude : ""),
					quote_literal_cstr(relay->options));
}

int
tk_errscript(const char *role)
{
	(void) err_generic_string(PG_DIAG_CONSTRAINT_NAME, "prepared_source");
	return err_generic_string(PG_DIAG_COLUMN_NAME, role);
}

void
tk_require_prepared_source(TkSource *source, const TkRelay *relay, const char *role)
{
	bool		is_prepared = has_own_schema(source, relay) &&
	tk_ask_source(source, relay, IS_PREPARED, TK_NO_ARGS).nrows > 0 &&
	!tk_is_outdated_source(tk_read_source_version(source, relay));

	if (!is_prepared || tk_ask_source(source, relay, "SELECT WHERE " SOURCE_SETTINGS " = " TK_SETTINGS,
									  SETTINGS_OF(relay)).nrows == 0)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 is_prepared ? errmsg("the source is prepared for other patterns or options") :
				 errmsg("the source is not prepared for relay \"%s\" with role \"%s\"", relay->name, role),
				 errhint("%s Then repeat this call.", tk_propose_script(relay, role)), tk_errscript(role)));
}

/* Returns less than 0 if the objects are older than the library or missing, and more if they are newer. */
static int
compare_versions(TkSource *source, const TkRelay *relay)
{
	const char *version = tk_read_source_version(source, relay);

	return version != NULL ? strverscmp(version, TK_VERSION) : -1;
}

void
tk_raise_replaced(const TkRelay *relay)
{
	if (relay->publications != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("another relay \"%s\" has the slot", relay->name),
				 tk_errcause(relay->name, TK_BECAUSE(SLOT_ADOPTED))));
	ereport(ERROR,
			(errcode(ERRCODE_DUPLICATE_OBJECT),
			 errmsg("schema \"%s\" at the source does not belong to this relay", relay->prefix),
			 errdetail("Another relay of this name has created or adopted it."),
			 errhint("Check the connection string. Only if the other relay is gone for good, run this at the "
					 "source: DELETE FROM %s.heartbeat;", relay->prefix)));
}

/*
 * Other patterns would send tables that the lost relay has left out, or lose changes that the slot has.  Another
 * publication may be younger than these changes, so not even a container's review allows that.
 */
void
tk_require_same_settings(TkSource *source, const TkRelay *relay)
{
	TkTextRows	other = {0};

	if (relay->lost != NULL)
		other = tk_relay_query("SELECT " SHOW_PATTERNS ", s - 'include' - 'exclude' || jsonb_build_object('publication', p) "
							   "FROM jsonb_to_record($4::jsonb -> 'head') h (settings jsonb, publication jsonb), "
							   "LATERAL (SELECT settings, publication) o (s, p) "
							   "WHERE s <> " TK_SETTINGS " AND NOT $6::boolean OR '[]' || p <> '[]' || $5::jsonb",
							   TK_ARGS(relay->include, relay->exclude, relay->options, relay->lost, relay->publications,
									   tk_takes_other_settings() ? "true" : "false"));
	else if (!tk_takes_other_settings() && tk_has_source_settings(tk_read_source_version(source, relay)))
		other = tk_ask_source(source, relay, "SELECT " SHOW_PATTERNS ", s - 'include' - 'exclude' FROM " SOURCE_SETTINGS " o (s) "
							  "WHERE s <> " TK_SETTINGS, SETTINGS_OF(relay));
	if (other.nrows > 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the source already has a relay \"%s\", which had other patterns or options", relay->name),
				 errhint("Choose another name, unless that relay is lost. To replace it, repeat the call with %s, and "
						 "with %s among the options. You can change them afterwards.",
						 tk_text_at(other, 0, 0), tk_text_at(other, 0, 1))));
}

static void
check_installation(TkSource *source, const TkRelay *relay)
{
	if ((relay->created || !relay->adopts) && tk_belongs_to_other(source, relay))
		tk_raise_replaced(relay);
	if (compare_versions(source, relay) > 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the objects of relay \"%s\" at the source are newer than version %s", relay->name,
						TK_VERSION),
				 errhint("Install the newest version on the relay, and restart it.")));
}

/* guard_tables() may lock out the descriptions of DDL, so it comes just before the commit. */
static char *
make_script(const TkRelay *relay, const char *role, const char *calls)
{
	TkTextRows	settings = tk_relay_query("SELECT jsonb_pretty(" TK_SETTINGS " || "
										  "jsonb_build_object('version', $4, 'role', $5))",
										  TK_ARGS(relay->include, relay->exclude, relay->options, TK_VERSION,
												  role));
	StringInfo	sql = makeStringInfo();

	for (int i = 0; i < (int) lengthof(script); i++)
		appendStringInfoString(sql, script[i]);
	appendStringInfo(sql, "\n%sSELECT kafka_relay_NAME.guard_tables();\nCOMMIT;", calls);
	return psprintf(SCRIPT_HEAD, relay->name, relay->prefix, quote_literal_cstr(tk_text_at(settings, 0, 0)),
					tk_fill_in_prefix(relay, sql->data));
}

char *
tk_make_source_script(const TkRelay *relay, const char *guard)
{
	return make_script(relay, relay->role, psprintf("%s" TK_ENABLE_TRIGGERS "\n", guard));
}

const char *
tk_check_installable(TkSource *source, const TkRelay *relay)
{
	const char *role = tk_find_limited_role(source, relay);

	if (tk_is_standby(source))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the source of relay \"%s\" is a standby", relay->name),
				 errhint("Connect to the primary, or promote this standby first.")));
	check_installation(source, relay);
	if (role != NULL)
		tk_require_prepared_source(source, relay, role);
	return role;
}

void
tk_install_at_source(TkSource *source, const TkRelay *relay)
{
	const char *role = tk_check_installable(source, relay);
	const char *claim = psprintf("SELECT kafka_relay_NAME.claim(%s, %s);", quote_literal_cstr(relay->id),
								 quote_literal_cstr(relay->options));

	if (role == NULL)
		(void) tk_source_query(source, make_script(relay, NULL, psprintf("%s" TK_ENABLE_TRIGGERS "\n", claim)),
							   TK_NO_ARGS);
	else if (compare_versions(source, relay) < 0)	/* an older script allows nothing that we must turn off */
		(void) tk_ask_source(source, relay, "SELECT kafka_relay_NAME.claim($1)", TK_ARGS(relay->id));
	else
		(void) tk_ask_source(source, relay, claim, TK_NO_ARGS);

	/* Another relay may have been quicker. */
	check_installation(source, relay);
	if (role != NULL || relay->role != NULL)
		(void) tk_relay_query("UPDATE kafka.relay SET role = $1", TK_ARGS(role));
}

void
tk_update_source(TkSource *source, const TkRelay *relay)
{
	if (compare_versions(source, relay) >= 0)
		return;
	if (relay->role != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("that needs the administrator")));
	check_installation(source, relay);
	(void) tk_source_query(source, make_script(relay, NULL, ""), TK_NO_ARGS);
	ereport(LOG,
			(errmsg("relay \"%s\" has updated its objects at the source to version %s", relay->name, TK_VERSION)));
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
		tk_nap(TK_TICK_MS);
	}
	(void) tk_ask_source(source, relay, DROP_SLOT, TK_NO_ARGS);
}

/*
 * A role that doesn't own the objects only releases them.  After a failed creation they serve the next attempt.  Those
 * of an older version can leave no note.
 *
 * Once the triggers are gone, no new DDL needs the schema, whose removal may wait for older DDL.
 */
bool
tk_drop_source_objects(TkSource *source, const TkRelay *relay)
{
	bool		leaves_note;

	if (tk_find_limited_role(source, relay) == NULL || !has_own_schema(source, relay))
	{
		(void) tk_ask_source(source, relay, TK_DROP_TRIGGERS, TK_NO_ARGS);
		(void) tk_ask_source(source, relay, PATIENTLY(DROP_REST), TK_NO_ARGS);
		return true;
	}
	leaves_note = relay->created && relay->publications == NULL && compare_versions(source, relay) >= 0;
	(void) tk_ask_source(source, relay, leaves_note ? PATIENTLY(RELEASE("is_removed => true")) : PATIENTLY(RELEASE("")),
						 TK_NO_ARGS);
	return false;
}

void
tk_remove_from_source(const TkRelay *relay)
{
	TkSource   *source = tk_connect_source(relay->conninfo, relay->login, false, NULL);

	if (!tk_belongs_to_other(source, relay))
	{
		tk_drop_source_slot(source, relay);
		if (!tk_drop_source_objects(source, relay) && relay->created)
			ereport(WARNING,
					(errmsg("only the administrator can remove the schema and the event triggers of relay \"%s\"",
							relay->name),
					 errdetail("The slot and the publications are dropped, and the other objects do nothing."),
					 errhint("As the administrator, run this in the source's database: %s", tk_propose_removal(relay))));
	}
	tk_close_source(source);
}
