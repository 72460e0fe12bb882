/*
 * calls.c
 *	  The procedures that create, alter, release, resync and drop a relay, and the functions that print a source's SQL
 *
 * A call takes the relay's lock from the supervisor, does its work, and then lets the supervisor go on.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "replication/worker_internal.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"

#include "api/drain.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "launcher/outdated.h"
#include "options/patterns.h"
#include "options/permit.h"
#include "own_catalog/handover.h"
#include "own_catalog/relay_copies.h"
#include "publishing/definition_checks.h"
#include "registry/registry.h"
#include "relay/attach.h"
#include "relay/descriptions.h"
#include "relay/entry.h"
#include "relay/given_publications.h"
#include "relay/publication_switch.h"
#include "relay/readiness.h"
#include "relay/source.h"
#include "relay/subscribers.h"
#include "relay/supervisor.h"
#include "relay/upgrade.h"
#include "relay/waits.h"

PG_FUNCTION_INFO_V1(tk_create_relay);
PG_FUNCTION_INFO_V1(tk_alter_relay);
PG_FUNCTION_INFO_V1(tk_relay_check_change);
PG_FUNCTION_INFO_V1(tk_release_source);
PG_FUNCTION_INFO_V1(tk_resync_relay);
PG_FUNCTION_INFO_V1(tk_drop_relay);
PG_FUNCTION_INFO_V1(tk_prepare_source_sql);
PG_FUNCTION_INFO_V1(tk_clean_source_sql);

/* The names of slots and publications begin with the relay's, and have room for a process id. */
#define NAME_MAX_LEN 40

/* Each row is something that the relay's own server or database lacks, with its remedy. */
#define FIND_OWN_LACKS \
	"SELECT reason, hint FROM (VALUES " \
	"(current_setting('max_logical_replication_workers')::int <= (SELECT count(*) FROM pg_stat_subscription " \
	"WHERE pid > 0), " \
	"'this server has no free logical replication worker', 'Raise max_logical_replication_workers, " \
	"and restart the server.'), " \
	"(EXISTS (SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace " \
	"WHERE relkind IN ('r', 'p', 'f', 'v', 'm') AND nspname !~ '^(pg_|information_schema$)' AND NOT EXISTS (" \
	"SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')), " \
	"'this database has tables or views', 'Create the relay in an empty database.'), " \
	"(EXISTS (SELECT FROM pg_roles r WHERE rolname = 'kafka_relay' AND (rolsuper OR rolcanlogin OR rolcreaterole " \
	"OR EXISTS (SELECT FROM pg_auth_members WHERE member = r.oid))), " \
	"'role kafka_relay, which is to own the copies, has privileges', 'ALTER ROLE kafka_relay RENAME TO " \
	"another_name.') " \
	") c (lacks, reason, hint) WHERE lacks"

static const char *
get_text(FunctionCallInfo fcinfo, int argument)
{
	return PG_ARGISNULL(argument) ? NULL : text_to_cstring(PG_GETARG_TEXT_PP(argument));
}

static void
require_superuser(const char *routine)
{
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to call %s", routine)));
}

/* The statement may have a password, which neither pg_stat_activity nor the log of an error shall show. */
static const char *
begin_call(FunctionCallInfo fcinfo, const char *procedure, bool contacts_source)
{
	debug_query_string = NULL;
	pgstat_report_activity(STATE_RUNNING, psprintf("CALL kafka.%s", procedure));
	require_superuser(procedure);
	if (contacts_source && tk_mode != TK_MODE_SEND)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s needs transactional_kafka.mode = send", procedure)));
	tk_check_server_ready(procedure);
	tk_require_current_signature(fcinfo);
	tk_check_not_atomic(fcinfo, procedure);
	SPI_connect_ext(SPI_OPT_NONATOMIC);
	return tk_required_name(fcinfo, 0, "relay");
}

static void
take_over_from_supervisor(void)
{
	while (!tk_try_lock_relay(TK_RELAY_WORK))
	{
		TK_SET_RELAY_STATE(yield, true);
		tk_nap(TK_TICK_MS / 5);
	}
}

static void
require_supervisor(void)
{
	if (!tk_start_supervisor())
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("no free background worker slot for the relay"),
				 errhint("Raise max_worker_processes and restart the server.")));
}

static void
hand_over_to_supervisor(void)
{
	tk_forget_stream_state();
	tk_unlock_relay(TK_RELAY_WORK);
	require_supervisor();
}

/* Unlike a pipeline's patterns, these aren't joined with others, and so may have back references. */
static void
check_pattern(const char *pattern, const char *option)
{
	if (pattern != NULL && !tk_has_back_reference(pattern))
		tk_check_patterns(list_make1(pstrdup(pattern)), option, "a relay");
	(void) tk_relay_query("SELECT '' ~ $1, '' ~ ('^(?:' || $1 || ')$')", TK_ARGS(pattern));
}

static void
check_patterns(const TkRelay *relay)
{
	if (relay->include == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("argument \"include\" must not be null")));
	check_pattern(relay->include, "include");
	check_pattern(relay->exclude, "exclude");
}

static TkRelay *
make_named_relay(const char *name)
{
	size_t		len = strlen(name);

	if (len == 0 || len > NAME_MAX_LEN || strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_") != len)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_NAME),
				 errmsg("invalid name of a relay: \"%s\"", name),
				 errhint("Use up to %d lower case letters, digits and underscores.", NAME_MAX_LEN)));
	return tk_make_relay(name);
}

/* NULL keeps a value, and an empty "exclude" removes that pattern. */
static void
change_patterns(TkRelay *relay, const char *include, const char *exclude)
{
	if (include != NULL)
		relay->include = include;
	if (exclude != NULL)
		relay->exclude = exclude[0] != '\0' ? exclude : NULL;
	check_patterns(relay);
}

/*
 * Returns the other options, which the source knows too.  A mere word, such as "false" in quotes or a name without its
 * schema, would match no table.
 */
static const char *
take_store(TkRelay *relay, const char *given)
{
	TkTextRows	parts = tk_relay_query("SELECT $1::jsonb - 'store', s, "
									   "jsonb_typeof(s) <> 'boolean' AND (jsonb_typeof(s) <> 'string' "
									   "OR s #>> '{}' ~ '^(?!auto$)[[:alnum:]_|, ]*$'), s #>> '{}', "
									   "s #>> '{}' ~* '^auto($|[|])' AND s #>> '{}' !~ '^auto' "
									   "FROM jsonb_extract_path($1::jsonb, 'store') s", TK_ARGS(given));

	if (tk_text_at(parts, 0, 1) != NULL)
		relay->store = tk_text_at(parts, 0, 1);
	if (tk_bool_at(parts, 0, 2) || tk_bool_at(parts, 0, 4))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid value for option \"store\" of a relay: %s", relay->store),
				 tk_bool_at(parts, 0, 4) ? errhint("Write \"auto\" in lower case.") :
				 errhint("Use true or false without quotes, \"auto\", or a regular expression for the whole of "
						 "schema.table, such as \"public[.](orders|users)\".")));
	check_pattern(tk_text_at(parts, 0, 3), "store");
	return tk_text_at(parts, 0, 0);
}

/* Returns the other options. */
static const char *
take_handover(TkRelay *relay, const char *given)
{
	TkTextRows	parts = tk_relay_query("SELECT o - 'confirm' - 'adopt', o -> 'confirm' = '\"kafka\"', o -> 'adopt', "
									   "CASE WHEN o ->> 'confirm' NOT IN ('disk', 'kafka') THEN 'confirm' "
									   "WHEN jsonb_typeof(o -> 'adopt') <> 'boolean' THEN 'adopt' END "
									   "FROM CAST($1 AS jsonb) o", TK_ARGS(given));

	if (tk_text_at(parts, 0, 3) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid value for option \"%s\" of a relay", tk_text_at(parts, 0, 3)),
				 errhint("Write \"confirm\": \"kafka\" or \"disk\", and \"adopt\": true or false.")));
	if (tk_text_at(parts, 0, 1) != NULL)
		relay->confirms_kafka = tk_bool_at(parts, 0, 1);
	if (relay->id == NULL && tk_text_at(parts, 0, 2) != NULL)
		relay->adopts = tk_bool_at(parts, 0, 2);
	return tk_text_at(parts, 0, 0);
}

/* Returns the other options.  The source doesn't know this one, so a change of it needs no administrator. */
static const char *
take_login(TkRelay *relay, const char *given)
{
	TkTextRows	parts = tk_relay_query("SELECT o - 'login', o ? 'login', o ->> 'login' = 'aws', "
									   "o ->> 'login' NOT IN ('password', 'aws') FROM CAST($1 AS jsonb) o",
									   TK_ARGS(given));

	if (tk_bool_at(parts, 0, 3))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid value for option \"%s\" of a relay", "login"),
				 errhint("Write \"login\": \"aws\" or \"password\".")));
	if (tk_bool_at(parts, 0, 1))
		relay->login = tk_bool_at(parts, 0, 2) ? TK_LOGIN_AWS : TK_LOGIN_PASSWORD;
	return tk_text_at(parts, 0, 0);
}

/* Returns the other options.  The source doesn't know this one either. */
static const char *
take_trust(TkRelay *relay, const char *given)
{
	TkTextRows	parts = tk_relay_query("SELECT $1::jsonb - 'trust_table_owners', t, jsonb_typeof(t) <> 'boolean' "
									   "FROM jsonb_extract_path($1::jsonb, 'trust_table_owners') t", TK_ARGS(given));

	if (tk_bool_at(parts, 0, 2))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid value for option \"%s\" of a relay", "trust_table_owners"),
				 errhint("Write true or false without quotes.")));
	if (tk_text_at(parts, 0, 1) != NULL)
		relay->trusts_owners = tk_bool_at(parts, 0, 1);
	return tk_text_at(parts, 0, 0);
}

/*
 * Takes an option with names of publications out of the options.  Returns a row with the other options, whether the
 * option was given, and its value, or null for a JSON null.  is_strict also refuses "", [] and nested arrays.
 */
static TkTextRows
split_publication_names(const char *given, const char *option, bool is_strict)
{
	TkTextRows	parts = tk_relay_query("SELECT $1::jsonb - $2::text, p IS NOT NULL, nullif(p, 'null'), "
									   "p <> 'null' AND p @? '$[*] ? (@.type() != \"string\")' OR $3::boolean AND "
									   "(p = '[]' OR p @? '$[*] ? (@ == \"\")' "
									   "OR p @? 'strict $[*] ? (@.type() == \"array\")') "
									   "FROM jsonb_extract_path($1::jsonb, $2::text) p",
									   TK_ARGS(given, option, is_strict ? "true" : "false"));

	if (tk_bool_at(parts, 0, 3))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid value for option \"%s\" of a relay", option),
				 errhint("Write the name of a publication, or an array of such names.")));
	return parts;
}

/* Returns the other options.  Only a new relay looks at this one, so it isn't stored. */
static const char *
take_allowed_publications(TkRelay *relay, const char *given)
{
	TkTextRows	parts = split_publication_names(given, "allow_publications", false);

	relay->allowed_publications = tk_text_at(parts, 0, 2);
	return tk_text_at(parts, 0, 0);
}

/* Returns the other options.  An existing relay can get the option, but can't lose it. */
static const char *
take_given_publications(TkRelay *relay, const char *given)
{
	TkTextRows	parts = split_publication_names(given, "publication", true);

	if (!tk_bool_at(parts, 0, 1))
		return tk_text_at(parts, 0, 0);
	if (relay->id != NULL && relay->publications != NULL && tk_text_at(parts, 0, 2) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("relay \"%s\" has the option \"publication\", and that cannot be changed", relay->name),
				 errhint("Remove the relay and create it again. Its pipelines then send their tables anew.")));
	relay->publications = tk_text_at(parts, 0, 2);
	return tk_text_at(parts, 0, 0);
}

/* Sets the options that only the relay knows, and returns the other options.  A null stands for the default. */
static const char *
take_own_options(TkRelay *relay, const char *given)
{
	TkTextRows	filled = tk_relay_query("SELECT $1::jsonb || coalesce(jsonb_object_agg(key, value), '{}') "
										"FROM jsonb_each($2::jsonb) WHERE $1::jsonb -> key = 'null'",
										TK_ARGS(given, TK_RELAY_OWN_DEFAULTS));

	given = take_trust(relay, take_allowed_publications(relay, take_given_publications(relay, tk_text_at(filled, 0, 0))));
	return take_login(relay, take_handover(relay, take_store(relay, given)));
}

static const char *
get_options(FunctionCallInfo fcinfo, int argument)
{
	if (PG_ARGISNULL(argument))
		return "{}";
	return DatumGetCString(DirectFunctionCall1(jsonb_out, PG_GETARG_DATUM(argument)));
}

/* A null gives an option its default. */
static void
change_options(TkRelay *relay, const char *given)
{
	if (given[0] == '{')
		given = take_own_options(relay, given);
	if (given[0] != '{' || tk_relay_query("SELECT FROM jsonb_each($1::jsonb) WHERE NOT $2::jsonb ? key "
										  "OR jsonb_typeof(value) NOT IN ('boolean', 'null')",
										  TK_ARGS(given, TK_RELAY_DEFAULT_OPTIONS)).nrows > 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid options of a relay: %s", given),
				 errhint("Besides \"store\", \"confirm\", \"adopt\", \"allow_publications\", \"login\", "
						 "\"publication\" and \"trust_table_owners\" there are these options, each true or false, with their "
						 "defaults: %s", TK_RELAY_DEFAULT_OPTIONS)));
	relay->options = tk_text_at(tk_relay_query("SELECT $1::jsonb || jsonb_strip_nulls($2::jsonb || $3::jsonb)",
											   TK_ARGS(TK_RELAY_DEFAULT_OPTIONS, relay->options, given)), 0, 0);
	if (relay->publications != NULL && strstr(relay->options, "\"set_replica_identity\": true") != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("a relay with the option \"publication\" cannot have \"set_replica_identity\""),
				 errdetail("Such a relay alters no table at its source."),
				 errhint("Leave that option out, and let the owners of the tables set their replica identities.")));
	relay->old_defaults = tk_text_at(tk_relay_query("SELECT $1::jsonb - ARRAY(SELECT jsonb_object_keys($2::jsonb))",
													TK_ARGS(relay->old_defaults, given)), 0, 0);
}

static void
store_options(const TkRelay *relay)
{
	const TkRelay *stored = tk_require_relay(relay->name);
	bool		has_new_options = strcmp(relay->options, stored->options) != 0;

	if (relay->store != NULL)
		(void) tk_relay_query("SELECT kafka.relay_set_store($1::jsonb)", TK_ARGS(relay->store));
	if (relay->confirms_kafka != tk_confirms_kafka())
	{
		(void) tk_relay_query("UPDATE kafka.relay SET confirm = $1", TK_ARGS(relay->confirms_kafka ? "kafka" : "disk"));
		tk_all_definitions_change();
	}
	if (has_new_options || relay->login != stored->login || relay->trusts_owners != stored->trusts_owners ||
		relay->publications != NULL)
		(void) tk_relay_query("UPDATE kafka.relay SET options = $1::jsonb || jsonb_strip_nulls(jsonb_build_object("
							  "'login', $2, 'trust_table_owners', $3::boolean, 'publication', $4::jsonb))",
							  TK_ARGS(relay->options, relay->login == TK_LOGIN_AWS ? "aws" : NULL,
									  relay->trusts_owners ? "true" : NULL, relay->publications));

	/* "store": "auto" then asks again which tables have ranges. */
	if (relay->trusts_owners != stored->trusts_owners)
		(void) tk_relay_query("UPDATE kafka.relay_table SET source_bytes = NULL WHERE is_automatic", TK_NO_ARGS);
	if (has_new_options && relay->publications == NULL && !tk_uses_event_triggers(relay))
		ereport(WARNING,
				(errmsg("relay \"%s\" has no event triggers, and finds some migrations only after seconds",
						relay->name),
				 errdetail("If a table loses its key, its UPDATEs and DELETEs fail until then, or for as long as the "
						   "relay is down. The first rows of a new table come by a snapshot."),
				 errhint("Replace a key in one statement.")));
}

static void
check_new_relay(TkRelay *relay)
{
	const TkRelay *existing = tk_load_relay();
	TkTextRows	lacks;

	if (relay->conninfo == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("argument \"source\" must not be null")));
	if (existing != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("this database already has the relay \"%s\"", existing->name),
				 errhint("Create another database for another source.")));
	lacks = tk_relay_query(FIND_OWN_LACKS, TK_NO_ARGS);
	if (lacks.nrows > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot create relay \"%s\", because %s", relay->name, tk_text_at(lacks, 0, 0)),
				 errhint("%s", tk_text_at(lacks, 0, 1))));
}

/* The row is durable before anything is made at the source, so that somebody can always remove that. */
static void
define_relay(const TkRelay *relay)
{
	(void) tk_relay_query("INSERT INTO kafka.relay (name, include, exclude, old_defaults) "
						  "VALUES ($1, $2, $3, $4::jsonb)",
						  TK_ARGS(relay->name, relay->include, relay->exclude, relay->inherited));
	store_options(relay);
	if (relay->adopts)
		(void) tk_relay_query("UPDATE kafka.relay SET adoption = jsonb_strip_nulls("
							  "jsonb_build_object('lost', $1::jsonb - 'notes'))", TK_ARGS(relay->lost));
	if (tk_relay_query("SELECT FROM pg_roles WHERE rolname = 'kafka_relay'", TK_NO_ARGS).nrows == 0)
		(void) tk_relay_query("CREATE ROLE kafka_relay", TK_NO_ARGS);
	tk_store_conninfo(relay, relay->conninfo);
	tk_relay_commit();
	XLogFlush(XactLastCommitEnd);
}

static void
warn_of_generated_columns(const char *name)
{
	TkTextRows	tables = tk_relay_query("SELECT string_agg(format('%s: %s', \"table\", description ->> 'generated'), "
										"E'\\n' ORDER BY \"table\"::text) FROM kafka.relay_table "
										"WHERE description ? 'generated' AND NOT description ? 'bound'", TK_NO_ARGS);

	if (tk_text_at(tables, 0, 0) != NULL)
		ereport(WARNING,
				(errmsg("relay \"%s\" does not copy generated columns", name),
				 errdetail_internal("%s", tk_text_at(tables, 0, 0)),
				 errhint(TK_GENERATED_HINT)));
}

static void
mark_unfinished(bool is_unfinished)
{
	(void) tk_relay_query("UPDATE kafka.relay SET unfinished = $1::boolean", TK_ARGS(is_unfinished ? "on" : "off"));
	tk_relay_commit();
}

/* Has an earlier call with the same arguments lost its session, as in a restart? */
static bool
is_repeated_call(const TkRelay *relay)
{
	const TkRelay *existing = tk_load_relay();

	return existing != NULL && existing->created && existing->conninfo != NULL && relay->conninfo != NULL &&
		strcmp(existing->conninfo, relay->conninfo) == 0 && existing->login == relay->login &&
		existing->trusts_owners == relay->trusts_owners &&
		tk_relay_query("SELECT FROM kafka.relay WHERE unfinished AND store = $4::jsonb "
					   "AND (name, include, exclude) IS NOT DISTINCT FROM ($1, $2, $3) "
					   "AND $5::jsonb || $6::jsonb = $7::jsonb",
					   TK_ARGS(relay->name, relay->include, relay->exclude, relay->store, relay->options,
							   existing->old_defaults, existing->options)).nrows > 0;
}

static void
tell_that_relay_stays(void *name)
{
	if (geterrcode() == ERRCODE_ADMIN_SHUTDOWN)
		errcontext("The relay goes on copying. Repeat the call to wait for it, or CALL kafka.drop_relay(%s).",
				   quote_literal_cstr(name));
}

static void
finish_creation(const char *name, bool is_repeated)
{
	ErrorContextCallback context = {error_context_stack, tell_that_relay_stays, (void *) name};

	if (is_repeated)
		ereport(NOTICE,
				(errmsg("relay \"%s\" exists from an interrupted call, and stays if you cancel this one", name),
				 errhint("CALL kafka.drop_relay(%s) removes it.", quote_literal_cstr(name))));
	error_context_stack = &context;
	tk_await_copies(name, is_repeated);
	error_context_stack = context.previous;
	warn_of_generated_columns(name);
	mark_unfinished(false);
}

static void
tell_of_heirs(const char *name)
{
	const char *heirs = tk_text_at(tk_relay_query("SELECT string_agg(name, ', ' ORDER BY name) FROM kafka.relay_heir",
												  TK_NO_ARGS), 0, 0);

	ereport(NOTICE,
			(errmsg("relay \"%s\" has taken the place of the lost relay", name),
			 heirs != NULL ? errhint("It waits until you create these pipelines with their former options: %s", heirs) :
			 0));
}

/* The supervisor runs from the start, so that it can clean up if this session is ended. */
static void
build_relay(const char *name, const char *lost)
{
	TkRelay    *relay = tk_require_relay(name);

	relay->lost = lost;
	require_supervisor();
	if (relay->adopts)
		tk_adopt_relay(relay);
	else
		tk_attach_relay(relay);

	/* From here on the relay outlasts this session.  The supervisor reads the row under the lock that we have. */
	(void) tk_relay_query("UPDATE kafka.relay SET created = true", TK_NO_ARGS);
	mark_unfinished(!relay->adopts);
	hand_over_to_supervisor();
	if (relay->adopts)
		tell_of_heirs(name);
	else
		finish_creation(name, false);
}

/* The rollback releases the locks, so the supervisor may remove the relay first. */
pg_noreturn static void
undo_creation(MemoryContext context)
{
	const TkRelay *relay;
	ErrorData  *error;

	MemoryContextSwitchTo(context);
	error = CopyErrorData();
	FlushErrorState();
	tk_spi_rollback();
	MemoryContextSwitchTo(context);
	take_over_from_supervisor();
	(void) tk_relay_query("UPDATE kafka.relay SET created = false", TK_NO_ARGS);
	tk_relay_commit();
	if ((relay = tk_load_relay()) != NULL && tk_try_remove_relay(relay) != NULL)
		ereport(WARNING,
				(errmsg("relay \"%s\" could not be removed from its source yet", relay->name),
				 errdetail("The relay tries again by itself, and kafka.relays shows it until the source is clean."),
				 errhint("If this server won't run until then, run this in the source's database: %s",
						 tk_propose_removal(relay))));
	ReThrowError(error);
}

/* SQL: CALL kafka.create_relay(relay name, source text, include text, exclude text, options jsonb) */
Datum
tk_create_relay(PG_FUNCTION_ARGS)
{
	const char *name = begin_call(fcinfo, "create_relay()", true);
	MemoryContext context = CurrentMemoryContext;
	TkRelay    *relay = make_named_relay(name);

	relay->given = get_options(fcinfo, 4);
	(void) take_own_options(relay, TK_RELAY_OWN_DEFAULTS);
	relay->conninfo = get_text(fcinfo, 1);
	relay->include = get_text(fcinfo, 2);
	change_patterns(relay, NULL, get_text(fcinfo, 3));
	change_options(relay, relay->given);
	if (is_repeated_call(relay))
	{
		finish_creation(name, true);
		SPI_finish();
		PG_RETURN_VOID();
	}
	take_over_from_supervisor();
	check_new_relay(relay);
	tk_check_source(relay);
	(void) take_own_options(relay, relay->inherited);
	if (!tk_try_lock_relay(TK_RELAY_CREATOR))
		elog(ERROR, "another session is creating a relay");
	define_relay(relay);
	PG_TRY();
	{
		build_relay(name, relay->lost);
	}
	PG_CATCH();
	{
		undo_creation(context);
	}
	PG_END_TRY();
	tk_unlock_relay(TK_RELAY_CREATOR);
	SPI_finish();
	PG_RETURN_VOID();
}

/* The next survey drops the copies of the tables that new patterns don't match, also those of renamed ones. */
static void
leave_unmatched_tables(TkSource *source, TkRelay *relay)
{
	if (relay->publications == NULL)
	{
		(void) tk_ask_source(source, relay, "SELECT kafka_relay_NAME.unpublish_unmatched()", TK_NO_ARGS);
		return;
	}
	relay->kept = "{}";
	(void) tk_relay_query("SELECT kafka.relay_mark_leaving($1::jsonb)", TK_ARGS(tk_read_all_facts(source, relay, "{}")));
}

/* SQL: CALL kafka.alter_relay(relay name, source text, include text, exclude text, options jsonb) */
Datum
tk_alter_relay(PG_FUNCTION_ARGS)
{
	const char *name = begin_call(fcinfo, "alter_relay()", true);
	const char *conninfo = get_text(fcinfo, 1);
	const char *given = get_options(fcinfo, 4);
	TkRelay    *relay;
	TkSource   *source;
	const char *former_publications;
	bool		has_new_patterns;
	bool		has_new_publications;

	take_over_from_supervisor();
	relay = tk_require_relay(name);
	if (conninfo == NULL && relay->conninfo == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("argument \"source\" is needed, because the relay's subscription was dropped")));
	change_options(relay, given);
	former_publications = tk_require_relay(name)->publications;
	has_new_publications = relay->publications != NULL &&
		(former_publications == NULL || strcmp(relay->publications, former_publications) != 0);
	source = tk_connect_source(conninfo != NULL ? conninfo : relay->conninfo, relay->login, false, NULL);

	/* The doubt is committed first, because nothing shows its cause once the publications are mended. */
	if (relay->publications != NULL)
		tk_check_given_publications(source, relay);
	else if (!tk_has_own_publications(source, relay))
	{
		(void) tk_relay_query("SELECT kafka.relay_doubt(NULL, 'the publications at the source were dropped or "
							  "altered', has_lost => true)", TK_NO_ARGS);
		tk_relay_commit();
	}
	if (has_new_publications && former_publications == NULL)
		tk_switch_publications(source, relay);
	if (conninfo != NULL && (relay->conninfo == NULL || strcmp(conninfo, relay->conninfo) != 0))
		tk_store_conninfo(relay, conninfo);
	change_patterns(relay, get_text(fcinfo, 2), get_text(fcinfo, 3));
	tk_review_relay_patterns(source, relay, !PG_ARGISNULL(2), !PG_ARGISNULL(3));
	store_options(relay);
	(void) tk_relay_query("UPDATE kafka.relay SET old_defaults = old_defaults - named "
						  "FROM (SELECT ARRAY(SELECT jsonb_object_keys($1::jsonb))) n (named) "
						  "WHERE old_defaults ?| named", TK_ARGS(given));
	has_new_patterns = tk_relay_query("UPDATE kafka.relay SET include = $1, exclude = $2 "
									  "WHERE (include, exclude) IS DISTINCT FROM ($1, $2) RETURNING true",
									  TK_ARGS(relay->include, relay->exclude)).nrows > 0;
	tk_prepare_source(source, relay);
	if (has_new_patterns)
		leave_unmatched_tables(source, relay);
	if (has_new_patterns || has_new_publications)
		(void) tk_relay_query("UPDATE kafka.relay SET first_xid = NULL", TK_NO_ARGS);
	tk_close_source(source);
	tk_relay_commit();
	if (has_new_publications && OidIsValid(relay->subscription))
		tk_stop_apply_worker(relay->subscription);
	hand_over_to_supervisor();
	SPI_finish();
	PG_RETURN_VOID();
}

/*
 * SQL: kafka.relay_check_change(relay name, options jsonb, source text, include text, exclude text) returns void
 *
 * Raises the errors of alter_relay() with these arguments, and changes nothing.  The image reviews "exclude" itself.
 */
Datum
tk_relay_check_change(PG_FUNCTION_ARGS)
{
	TkRelay    *relay;
	TkSource   *source;

	require_superuser("relay_check_change()");
	SPI_connect();
	relay = tk_require_relay(NameStr(*PG_GETARG_NAME(0)));
	change_options(relay, get_options(fcinfo, 1));
	change_patterns(relay, get_text(fcinfo, 3), get_text(fcinfo, 4));
	source = tk_connect_source(get_text(fcinfo, 2), relay->login, false, NULL);
	tk_review_relay_patterns(source, relay, true, false);
	if (relay->publications != NULL)
	{
		tk_check_given_publications(source, relay);
		if (tk_require_relay(relay->name)->publications == NULL)
			tk_check_publication_switch(source, relay);
		tk_review_given_publications(source, relay);
	}
	else
		(void) tk_check_installable(source, relay);
	tk_close_source(source);
	SPI_finish();
	PG_RETURN_VOID();
}

static const TkRelay *
require_subscribed_relay(const char *name)
{
	const TkRelay *relay = tk_require_relay(name);

	if (relay->conninfo == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the subscription of relay \"%s\" was dropped", name),
				 errhint("First CALL kafka.alter_relay(%s, source => '<connection string>').",
						 quote_literal_cstr(name))));
	return relay;
}

/* SQL: CALL kafka.release_source(relay name) */
Datum
tk_release_source(PG_FUNCTION_ARGS)
{
	const char *name = begin_call(fcinfo, "release_source()", true);
	const TkRelay *relay = require_subscribed_relay(name);
	int64		quiet_since_us = relay->is_released ? 0 : tk_await_end_of_writes(relay);

	take_over_from_supervisor();
	relay = require_subscribed_relay(name);
	tk_release_relay(relay, quiet_since_us);
	hand_over_to_supervisor();
	tk_show_release(relay);
	SPI_finish();
	PG_RETURN_VOID();
}

/* SQL: CALL kafka.resync_relay(relay name, unchanged boolean) */
Datum
tk_resync_relay(PG_FUNCTION_ARGS)
{
	const char *name = begin_call(fcinfo, "resync_relay()", true);
	bool		is_unchanged = !PG_ARGISNULL(1) && PG_GETARG_BOOL(1);
	const TkRelay *relay;

	take_over_from_supervisor();
	relay = require_subscribed_relay(name);
	if (is_unchanged && !relay->is_released)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("relay \"%s\" has not released its source", name),
				 errdetail("Only kafka.release_source() makes sure that Kafka has all changes of the old slot."),
				 errhint("If the view kafka.relays shows that the relay runs, no call is needed. Otherwise follow the "
						 "hint in that view.")));
	if (relay->is_released)
		tk_end_release(relay, is_unchanged);
	else
		tk_attach_relay(relay);
	hand_over_to_supervisor();
	if (relay->is_released && relay->awaits_heirs)
		ereport(NOTICE,
				(errmsg("relay \"%s\" has a new slot, and goes on when its pipelines have continued the lost ones",
						name)));
	else if (is_unchanged)
		tk_await_first_heartbeat(name);
	else
		tk_await_copies(name, false);
	SPI_finish();
	PG_RETURN_VOID();
}

/* SQL: CALL kafka.drop_relay(relay name) */
Datum
tk_drop_relay(PG_FUNCTION_ARGS)
{
	const char *name = begin_call(fcinfo, "drop_relay()", false);

	/* The supervisor must still work, because a repair may need the source's rows. */
	tk_drain_relay(tk_require_relay(name)->name);
	take_over_from_supervisor();
	tk_remove_relay(tk_require_relay(name));
	tk_unlock_relay(TK_RELAY_WORK);
	TK_SET_RELAY_STATE(yield, true);
	SPI_finish();
	PG_RETURN_VOID();
}

/* SQL: kafka.prepare_source_sql(relay name, role name, include text, exclude text, options jsonb) returns text */
Datum
tk_prepare_source_sql(PG_FUNCTION_ARGS)
{
	const char *name;
	TkRelay    *relay;

	require_superuser("prepare_source_sql()");
	name = tk_required_name(fcinfo, 0, "relay");
	relay = tk_load_relay();
	if (relay == NULL || strcmp(relay->name, name) != 0)
		relay = make_named_relay(name);
	if (relay->role == NULL || !PG_ARGISNULL(1))
		relay->role = tk_required_name(fcinfo, 1, "role");
	change_patterns(relay, get_text(fcinfo, 2), get_text(fcinfo, 3));
	change_options(relay, get_options(fcinfo, 4));
	if (relay->publications != NULL)
		PG_RETURN_TEXT_P(cstring_to_text("-- A relay with the option \"publication\" needs no script.  "
										 "Its role needs REPLICATION, and SELECT on its tables."));
	PG_RETURN_TEXT_P(cstring_to_text(tk_make_source_script(relay, tk_make_subscribers_guard(relay))));
}

/* SQL: kafka.clean_source_sql(relay name) returns text */
Datum
tk_clean_source_sql(PG_FUNCTION_ARGS)
{
	require_superuser("clean_source_sql()");
	PG_RETURN_TEXT_P(cstring_to_text(tk_propose_removal(make_named_relay(tk_required_name(fcinfo, 0, "relay")))));
}
