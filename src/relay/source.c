/*
 * source.c
 *	  What a relay needs of its source, and what it leaves there.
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
#include "server/subtransaction.h"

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
#define DROP_REST "DROP PUBLICATION IF EXISTS " PUBLICATIONS "; DROP SCHEMA IF EXISTS kafka_relay_NAME CASCADE"

/* The Makefile turns each line of at_source/ into a string. */
static const char *const script[] = {
#include "relay/source.inc"
};

/* Each row is something that the source lacks, with its remedy. */
#define FIND_LACKS \
	"SELECT reason, hint FROM (SELECT current_setting('max_replication_slots')::int, " \
	"(SELECT count(*) FROM pg_replication_slots), current_setting('max_wal_senders')::int, " \
	"(SELECT count(*) FROM pg_stat_replication)) n (slots, used_slots, senders, used_senders), LATERAL (VALUES " \
	"(current_setting('server_version_num')::int < 140000, 'Its version is older than 14.', 'Upgrade the source.'), " \
	"(pg_is_in_recovery(), 'It is a standby.', 'Connect to the primary.'), " \
	"(current_setting('wal_level') <> 'logical', 'Its wal_level is not logical.', " \
	"'Set wal_level = logical (rds.logical_replication = 1 at Amazon, cloudsql.logical_decoding = on at Google), " \
	"and restart the source.'), " \
	"(current_setting('synchronous_standby_names') ~ '[*]', " \
	"'Its synchronous_standby_names has *, so its commits could wait for the relay.', " \
	"'Name the standbys in synchronous_standby_names.'), " \
	"(slots < used_slots + 2, 'It has fewer than two free replication slots.', " \
	"format('Set max_replication_slots = %s, and restart the source.', used_slots + 2)), " \
	"(senders < used_senders + 2, 'It has fewer than two free WAL senders.', " \
	"format('Set max_wal_senders = %s, and restart the source.', used_senders + 2)), " \
	"(NOT has_database_privilege(current_database(), 'CREATE'), " \
	"format('Role %I may not create schemas and publications.', current_user), " \
	"format('Run GRANT CREATE ON DATABASE %I TO %I.', current_database(), current_user))" \
	") c (lacks, reason, hint) WHERE lacks"

/*
 * A publication FOR ALL TABLES gets the relay's tables too, and a subscription stops at a table that it lacks.  Its
 * walsender has the name of its slot, unlike that of a connector.
 */
#define FIND_PUBLISHED_ALL \
	"SELECT pubname, (SELECT min(slot_name) FROM pg_replication_slots s " \
	"JOIN pg_stat_replication w ON w.pid = s.active_pid AND w.application_name = s.slot_name " \
	"WHERE s.database = current_database() AND s.plugin = 'pgoutput' AND s.slot_name !~ '^kafka_relay_') " \
	"FROM pg_publication WHERE puballtables ORDER BY 1"
#define CREATE_AT_SUBSCRIBER "CREATE SCHEMA kafka_relay_NAME; CREATE TABLE kafka_relay_NAME.message (body jsonb); " \
	"CREATE TABLE kafka_relay_NAME.heartbeat (relay uuid, number bigint);"

/* One step of the check, which may raise an error */
typedef struct Trial
{
	const TkRelay *relay;
	TkSource   *source;
} Trial;

static char *
fill_in_prefix(const TkRelay *relay, const char *sql)
{
	StringInfoData text;
	const char *found;

	initStringInfo(&text);
	for (; (found = strstr(sql, PLACEHOLDER)) != NULL; sql = found + strlen(PLACEHOLDER))
		appendStringInfo(&text, "%.*s%s", (int) (found - sql), sql, relay->prefix);
	appendStringInfoString(&text, sql);
	return text.data;
}

TkTextRows
tk_ask_source(TkSource *source, const TkRelay *relay, const char *sql, int nargs, const char *const *args)
{
	return tk_source_query(source, fill_in_prefix(relay, sql), nargs, args);
}

char *
tk_propose_removal(const TkRelay *relay)
{
	return fill_in_prefix(relay, DROP_SLOT "; " DROP_TRIGGERS "; " DROP_REST ";");
}

List *
tk_list_source_publications(const TkRelay *relay)
{
	List	   *names;

	(void) SplitIdentifierString(fill_in_prefix(relay, PUBLICATIONS), ',', &names);
	return names;
}

static bool
try_replication(void *arg)
{
	tk_close_source(tk_connect_source(((Trial *) arg)->relay->conninfo, true, NULL));
	return true;
}

/* Providers give this right in ways of their own, so only a trial shows it.  The transaction is never committed. */
static bool
try_event_trigger(void *arg)
{
	const Trial *trial = (Trial *) arg;

	(void) tk_ask_source(trial->source, trial->relay, "BEGIN; CREATE SCHEMA kafka_relay_NAME; "
						 "CREATE FUNCTION kafka_relay_NAME.trial() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN "
						 "END'; "
						 "CREATE EVENT TRIGGER kafka_relay_NAME_ddl ON sql_drop EXECUTE FUNCTION "
						 "kafka_relay_NAME.trial(); "
						 "ROLLBACK", TK_NO_ARGS);
	return true;
}

static void
check_name_is_free(TkSource *source, const TkRelay *relay)
{
	if (tk_ask_source(source, relay, "SELECT FROM pg_namespace WHERE nspname = 'kafka_relay_NAME' UNION ALL "
					  "SELECT FROM pg_replication_slots WHERE slot_name = 'kafka_relay_NAME'", TK_NO_ARGS).nrows > 0)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("the source already has a relay \"%s\"", relay->name),
				 errdetail("It has a replication slot or a schema \"%s\".", relay->prefix),
				 errhint("Choose another name. If that relay is gone for good, run this in its database at the source: "
						 "%s",
						 tk_propose_removal(relay))));
}

static void
check_other_subscribers(TkSource *source, const TkRelay *relay)
{
	TkTextRows	found = tk_source_query(source, FIND_PUBLISHED_ALL, TK_NO_ARGS);
	const char *subscription = tk_text_at(found, 0, 1);

	if (found.nrows > 0)
		ereport(subscription != NULL ? ERROR : WARNING,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("publication \"%s\" at the source is FOR ALL TABLES, and so gets the two tables of relay "
						"\"%s\"",
						tk_text_at(found, 0, 0), relay->name),
				 subscription != NULL ? errdetail("Subscription \"%s\" may stop at their first row.", subscription) :
				 errdetail("A connector sends them unless it excludes their schema, and a subscription stops."),
				 errhint("%sOn each subscriber of this publication, run: %s",
						 subscription != NULL ? "Disable that subscription until the relay is created. " : "",
						 fill_in_prefix(relay, CREATE_AT_SUBSCRIBER))));
}

void
tk_check_source(const TkRelay *relay)
{
	Trial		trial = {relay, tk_connect_source(relay->conninfo, false, NULL)};
	TkTextRows	lacks = tk_source_query(trial.source, FIND_LACKS, TK_NO_ARGS);
	const char *role = tk_text_at(tk_source_query(trial.source, "SELECT quote_ident(current_user)", TK_NO_ARGS), 0, 0);
	StringInfo	reasons = makeStringInfo();
	StringInfo	hints = makeStringInfo();
	const ErrorData *error;

	check_name_is_free(trial.source, relay);
	check_other_subscribers(trial.source, relay);
	for (int i = 0; i < lacks.nrows; i++)
	{
		appendStringInfo(reasons, "\n%s", tk_text_at(lacks, i, 0));
		appendStringInfo(hints, "\n%s", tk_text_at(lacks, i, 1));
	}
	if ((error = tk_try_subtransaction(try_replication, &trial)) != NULL)
	{
		appendStringInfo(reasons, "\nRole %s can't replicate: %s.", role, error->message);
		appendStringInfo(hints, "\nRun ALTER ROLE %s REPLICATION, or at Amazon GRANT rds_replication TO %s.", role,
						 role);
	}
	if ((error = tk_try_subtransaction(try_event_trigger, &trial)) != NULL)
	{
		appendStringInfo(reasons, "\nRole %s can't create an event trigger: %s.", role, error->message);
		appendStringInfoString(hints, "\nConnect as a superuser, or as the provider's administrator. If the provider "
							   "allows no event triggers, see \"A relay made by hand\" in managed.md.");
	}
	tk_close_source(trial.source);
	if (reasons->len > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the source is not ready for relay \"%s\"", relay->name),
				 errdetail_internal("%s", reasons->data + 1),
				 errhint("%s", hints->data + 1)));
}

static bool
belongs_to_other(TkSource *source, const TkRelay *relay)
{
	return tk_bool_at(tk_ask_source(source, relay, "SELECT to_regclass('kafka_relay_NAME.heartbeat') IS NOT NULL",
									TK_NO_ARGS),
					  0, 0) &&
		tk_ask_source(source, relay, "SELECT FROM kafka_relay_NAME.heartbeat WHERE relay <> $1",
					  TK_ARGS(relay->id)).nrows > 0;
}

/* As with a pipeline's patterns, a pattern is for the whole of "schema.table", and case doesn't matter. */
static char *
make_match(const char *pattern)
{
	return pattern == NULL ? "false" : psprintf("name ~* %s", quote_literal_cstr(psprintf("^(?:%s)$", pattern)));
}

/* A schema that another role has made under this name could hold that role's functions. */
void
tk_install_at_source(TkSource *source, const TkRelay *relay)
{
	StringInfoData sql;

	if (tk_bool_at(tk_source_query(source, "SELECT pg_is_in_recovery()", TK_NO_ARGS), 0, 0))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the source of relay \"%s\" is a standby", relay->name),
				 errhint("Connect to the primary, or promote this standby first.")));
	if (belongs_to_other(source, relay) ||
		tk_ask_source(source, relay, "SELECT FROM pg_namespace WHERE nspname = 'kafka_relay_NAME' "
					  "AND NOT (pg_has_role(nspowner, 'USAGE') AND to_regclass('kafka_relay_NAME.heartbeat') IS NOT "
					  "NULL)",
					  TK_NO_ARGS).nrows > 0)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("schema \"%s\" at the source does not belong to this relay", relay->prefix),
				 errhint("If no other relay uses it, run this at the source: %s", tk_propose_removal(relay))));
	initStringInfo(&sql);
	appendStringInfoString(&sql, "BEGIN;");
	for (int i = 0; i < (int) lengthof(script); i++)
		appendStringInfoString(&sql, script[i]);
	(void) tk_ask_source(source, relay, sql.data, TK_NO_ARGS);
	(void) tk_source_query(source, psprintf("CREATE OR REPLACE FUNCTION %s.matches(name text) RETURNS boolean "
											"LANGUAGE sql IMMUTABLE RETURN %s AND NOT %s", relay->prefix,
											make_match(relay->include), make_match(relay->exclude)), TK_NO_ARGS);
	(void) tk_ask_source(source, relay, "INSERT INTO kafka_relay_NAME.heartbeat SELECT $1, 0 "
						 "WHERE NOT EXISTS (SELECT FROM kafka_relay_NAME.heartbeat)", TK_ARGS(relay->id));
	(void) tk_source_query(source, "COMMIT", TK_NO_ARGS);
}

/* A walsender that is still creating the slot waits for a transaction, and doesn't notice that its client has gone. */
void
tk_drop_source_slot(TkSource *source, const TkRelay *relay)
{
	int64		deadline = tk_deadline_in(SLOT_RELEASE_MS);
	const char *user;

	(void) tk_ask_source(source, relay, "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots "
						 "WHERE slot_name = 'kafka_relay_NAME' AND confirmed_flush_lsn IS NULL", TK_NO_ARGS);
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
