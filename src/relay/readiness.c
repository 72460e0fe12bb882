/*
 * readiness.c
 *	  What a new relay needs of its source, and what could make it lose changes there.
 */
#include "postgres.h"

#include "executor/spi.h"
#include "fmgr.h"
#include "lib/stringinfo.h"
#include "utils/builtins.h"

#include "base/subtransaction.h"
#include "check/pattern_review.h"
#include "relay/claim.h"
#include "relay/given_publications.h"
#include "relay/note_keeping.h"
#include "relay/readiness.h"
#include "relay/releases.h"
#include "relay/source.h"
#include "relay/subscribers.h"

PG_FUNCTION_INFO_V1(tk_relay_finds_lost);
PG_FUNCTION_INFO_V1(tk_relay_list_source);
PG_FUNCTION_INFO_V1(tk_relay_list_lost_in_kafka);

/* The names as patterns see them */
#define LIST_NAMES(condition) \
	"ARRAY(" TK_SELECT_TABLE_NAMES " AND nspname !~ '^(pg_|kafka_relay_)' AND " condition ")"
#define LIST_SOURCE(notes, settings) \
	"SELECT jsonb_build_object('tables', " LIST_NAMES("NOT relispartition") ", " \
	"'partitions', " LIST_NAMES("relispartition") ", 'notes', " notes ", 'settings', " settings ")"
#define LIST_NOTES_OF(bodies, kinds) \
	"ARRAY(SELECT body -> 'note' || jsonb_build_object('seen_as', (" TK_SELECT_TABLE_NAMES " AND c.oid = " \
	"coalesce(pg_partition_root(id), id))) FROM " bodies ", CAST(body #>> '{note, oid}' AS oid) id " \
	"WHERE NOT body ? 'until' AND body #>> '{note, is}' IN (" kinds "))"
#define LIST_NOTES(kinds) LIST_NOTES_OF("kafka_relay_NAME.message", kinds)
#define LOST_KINDS "'relay', 'released', 'pipeline', 'table'"
#define LIST_LOST(settings) \
	LIST_SOURCE(LIST_NOTES(LOST_KINDS), settings) \
	" || jsonb_build_object('relay', (SELECT to_jsonb(h) -> 'relay' FROM kafka_relay_NAME.heartbeat h))"
#define FIND_LOST_NOTE \
	"SELECT body -> 'note' FROM kafka_relay_NAME.message WHERE NOT body ? 'until' AND body #>> '{note, is}' = 'relay'"
#define FIND_LOST_NOTE_IN_KAFKA \
	"SELECT jsonb_path_query($1::jsonb, '$.notes[*] ? (!exists (@.until)).note ? (@.\"is\" == \"relay\")')"

/* The result of kafka.relay_list_lost_in_kafka(), for the lost relay $1 and the slot's name $2 */
#define LIST_LOST_IN_KAFKA \
	"SELECT jsonb_build_object('relay', $1::jsonb #> '{head, id}', 'settings', $1::jsonb #> '{head, settings}', " \
	"'has_slot', EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $2 AND database = current_database()), " \
	"'notes', " LIST_NOTES_OF("jsonb_array_elements($1::jsonb -> 'notes') n (body)", LOST_KINDS) ")"

/* Each row is something that the source lacks, with its remedy.  $1: the relay needs objects there. */
#define FIND_LACKS \
	"SELECT reason, hint FROM (SELECT current_setting('max_replication_slots')::int, " \
	"(SELECT count(*) FROM pg_replication_slots WHERE slot_name <> 'kafka_relay_NAME'), " \
	"current_setting('max_wal_senders')::int, " \
	"(SELECT count(*) FROM pg_stat_replication)) n (slots, used_slots, senders, used_senders), LATERAL (VALUES " \
	"(current_setting('server_version_num')::int < 140000, 'Its version is older than 14.', 'Upgrade the source.'), " \
	"(pg_is_in_recovery() AND ($1::boolean OR current_setting('server_version_num')::int < 160000), " \
	"'It is a standby.', 'Connect to the primary. A standby needs version 16, and the relay''s option \"publication\".'), " \
	"(pg_is_in_recovery() AND NOT $1 AND current_setting('hot_standby_feedback') = 'off', " \
	"'Its hot_standby_feedback is off, so a VACUUM on the primary would invalidate the slot.', " \
	"'Set hot_standby_feedback = on, and reload the source.'), " \
	"(pg_is_in_recovery() AND NOT $1 AND current_setting('primary_slot_name') = '', " \
	"'It has no primary_slot_name, so the primary could invalidate the slot while the two are apart.', " \
	"'Create a physical replication slot on the primary, name it in primary_slot_name, and reload the source.'), " \
	"(current_setting('wal_level') <> 'logical' AND (current_setting('wal_level') <> 'replica' " \
	"OR current_setting('server_version_num')::int < 190000), 'Its wal_level is not logical.', " \
	"'Set wal_level = logical (rds.logical_replication = 1 at Amazon, cloudsql.logical_decoding = on at Google), " \
	"and restart the source.'), " \
	"(current_setting('synchronous_standby_names') ~ '[*]', " \
	"'Its synchronous_standby_names has *, so its commits could wait for the relay.', " \
	"'Name the standbys in synchronous_standby_names.'), " \
	"(slots < used_slots + 2, 'It has fewer than two free replication slots.', " \
	"format('Set max_replication_slots = %s, and restart the source.', used_slots + 2)), " \
	"(senders < used_senders + 2, 'It has fewer than two free WAL senders.', " \
	"format('Set max_wal_senders = %s, and restart the source.', used_senders + 2)), " \
	"($1::boolean AND NOT has_database_privilege(current_database(), 'CREATE') " \
	"AND to_regnamespace('kafka_relay_NAME') IS NULL, " \
	"format('Role %I may not create schemas and publications.', current_user), " \
	"format('If that role is the administrator, run GRANT CREATE ON DATABASE %I TO %I.', current_database(), " \
	"current_user))" \
	") c (lacks, reason, hint) WHERE lacks"

/*
 * Each row is a reason why the slot would not survive a failover.  A standby shows by its slot or by its walsender, and
 * its settings by their effects.  Neon's storage has two physical slots and a walsender.
 */
#define FIND_FAILOVER_RISKS \
	"WITH standbys AS (SELECT s.* FROM pg_replication_slots s FULL JOIN pg_stat_replication w ON w.pid = active_pid " \
	"WHERE coalesce(slot_type = 'physical' AND NOT temporary, " \
	"(SELECT datid IS NULL FROM pg_stat_get_activity(w.pid))) " \
	"AND coalesce(application_name, '') !~ '^(pg_basebackup|pg_receivewal|barman|walproposer)' " \
	"AND coalesce(slot_name, '') NOT IN ('wal_proposer_slot', 'wal_retention_slot')) " \
	"SELECT reason, hint FROM current_setting('synchronized_standby_slots', true) awaited, LATERAL (VALUES " \
	"(awaited IS NULL, 'Before version 17, PostgreSQL does not copy slots to standbys.', " \
	"'Upgrade the source, unless its provider, Patroni or pg_failover_slots copies the slot.'), " \
	"(awaited IS NOT NULL AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE application_name ~ 'slotsync worker$'), " \
	"'No standby synchronizes slots.', 'On the standby, set sync_replication_slots = on, hot_standby_feedback = on " \
	"and primary_slot_name, and put a dbname into primary_conninfo (rds.logical_slot_sync_dbname at Amazon).'), " \
	"(awaited = '', 'The relay can get ahead of the standby.', " \
	"'At the source, set synchronized_standby_slots to ' || " \
	"coalesce((SELECT quote_literal(string_agg(slot_name, ', ')) FROM standbys WHERE active), " \
	"'the slot of the standby') || '. Name only standbys that you would promote, because the relay waits for each.')" \
	") c (lacks, reason, hint) WHERE lacks AND EXISTS (TABLE standbys) AND NOT pg_is_in_recovery()"

/* Every role can see the names of Patroni's sessions.  Its configuration is not in the database. */
#define FIND_PATRONI "SELECT FROM pg_stat_activity WHERE application_name ~ '^Patroni( |$)'"

#define FIND_NAMESAKES(more) \
	"SELECT active OR database <> current_database() FROM pg_replication_slots WHERE slot_name = 'kafka_relay_NAME' " \
	"UNION ALL SELECT false FROM pg_publication WHERE pubname ~ " TK_PUBLICATION_NAMES \
	" UNION ALL SELECT false FROM " more " ORDER BY 1 DESC"

/*
 * Returns the GRANT for the owners as which the login would read (queries/create_reader.sql), and which may not have
 * temporary objects.  A superuser can give them a function anyway.
 */
#define PROPOSE_TEMPORARY \
	"SELECT format('GRANT TEMPORARY ON DATABASE %I TO ', current_database()) || string_agg(owner::regrole::text, ', ') " \
	"FROM (SELECT DISTINCT relowner FROM pg_publication p JOIN pg_publication_rel ON prpubid = p.oid " \
	"JOIN pg_class c ON c.oid = prrelid WHERE pubname ~ " TK_PUBLICATION_NAMES ") o (owner) " \
	"WHERE pg_has_role(owner, 'USAGE') AND NOT pg_has_role(owner, current_user, 'MEMBER') " \
	"AND NOT has_database_privilege(owner, current_database(), 'TEMPORARY') AND current_setting('is_superuser') = 'off'"

/* One step of the check, which may raise an error */
typedef struct Trial
{
	const TkRelay *relay;
	TkSource   *source;
	List	   *tables;			/* the names (char *) that patterns can match */
} Trial;

static bool
try_replication(void *arg)
{
	const TkRelay *relay = ((Trial *) arg)->relay;

	tk_close_source(tk_connect_source(relay->conninfo, relay->login, true, NULL));
	return true;
}

/* Providers give this right in ways of their own, so only a trial shows it.  The transaction is never committed. */
static bool
try_event_trigger(void *arg)
{
	const Trial *trial = (Trial *) arg;
	const char *sql = "BEGIN; CREATE SCHEMA kafka_relay_NAME; "
	"CREATE FUNCTION kafka_relay_NAME.trial() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END'; "
	"CREATE EVENT TRIGGER kafka_relay_NAME_ddl ON sql_drop EXECUTE FUNCTION kafka_relay_NAME.trial(); ROLLBACK";

	(void) tk_source_query(trial->source, tk_fill_in_prefix(trial->relay, sql), TK_NO_ARGS);
	return true;
}

/* A slot in another database belongs to the original of this database, whose relay isn't lost. */
static bool
has_claimed_objects(TkSource *source, const TkRelay *relay)
{
	return tk_read_source_version(source, relay) != NULL &&
		tk_ask_source(source, relay, "SELECT FROM kafka_relay_NAME.heartbeat WHERE NOT EXISTS ("
					  "SELECT FROM pg_replication_slots WHERE slot_name = 'kafka_relay_NAME' "
					  "AND database <> current_database())", TK_NO_ARGS).nrows > 0;
}

/* The second and third arguments of the call are a connection string and a value of the option "login". */
static TkLogin
get_login(FunctionCallInfo fcinfo)
{
	return strcmp(text_to_cstring(PG_GETARG_TEXT_PP(2)), "aws") == 0 ? TK_LOGIN_AWS : TK_LOGIN_PASSWORD;
}

static TkSource *
connect_as_given(FunctionCallInfo fcinfo)
{
	return tk_connect_source(text_to_cstring(PG_GETARG_TEXT_PP(1)), get_login(fcinfo), false, NULL);
}

/* SQL: kafka.relay_finds_lost(relay name, source text, login text) returns boolean */
Datum
tk_relay_finds_lost(PG_FUNCTION_ARGS)
{
	TkSource   *source;
	bool		is_claimed;

	SPI_connect();
	source = connect_as_given(fcinfo);
	is_claimed = has_claimed_objects(source, tk_make_relay(NameStr(*PG_GETARG_NAME(0))));
	tk_close_source(source);
	SPI_finish();
	PG_RETURN_BOOL(is_claimed);
}

/*
 * SQL: kafka.relay_list_source(relay name, source text, login text, with_notes boolean) returns jsonb
 *
 * Returns the names of the source's "tables" and "partitions", also of those that the relay excludes.  With
 * "with_notes", "notes" has the current notes of a lost relay on itself, its pipelines and their tables, "relay" has
 * its id, and "settings" has its patterns and options.  A table's note gets "seen_as", the name that patterns see now.
 * If no relay has the objects, "notes" has at most the note of a removal.
 */
Datum
tk_relay_list_source(PG_FUNCTION_ARGS)
{
	const TkRelay *relay;
	TkSource   *source;
	const char *version;
	const char *sql;
	Datum		listing;

	SPI_connect();
	relay = tk_make_relay(NameStr(*PG_GETARG_NAME(0)));
	source = connect_as_given(fcinfo);
	version = PG_GETARG_BOOL(3) ? tk_read_source_version(source, relay) : NULL;
	if (version == NULL)
		sql = LIST_SOURCE("'[]'::jsonb", "NULL");
	else if (!has_claimed_objects(source, relay))
		sql = LIST_SOURCE(LIST_NOTES("'removed'"), "NULL");
	else if (tk_has_source_settings(version))
		sql = LIST_LOST("kafka_relay_NAME.settings()");
	else
		sql = LIST_LOST("NULL");
	listing = DirectFunctionCall1(jsonb_in,
								  CStringGetDatum(tk_text_at(tk_ask_source(source, relay, sql, TK_NO_ARGS), 0, 0)));
	listing = SPI_datumTransfer(listing, false, -1);
	tk_close_source(source);
	SPI_finish();
	return listing;
}

/*
 * SQL: kafka.relay_list_lost_in_kafka(relay name, source text, login text, with_notes boolean) returns jsonb
 *
 * Returns "has_slot", and with "with_notes" the "relay", "notes" and "settings" that the last function returns.
 */
Datum
tk_relay_list_lost_in_kafka(PG_FUNCTION_ARGS)
{
	const TkRelay *relay;
	const char *lost = NULL;
	TkSource   *source;
	TkTextRows	found;
	Datum		listing;

	SPI_connect();
	relay = tk_make_relay(NameStr(*PG_GETARG_NAME(0)));
	source = connect_as_given(fcinfo);
	if (PG_GETARG_BOOL(3))
		lost = tk_find_lost_in_kafka(relay->name, text_to_cstring(PG_GETARG_TEXT_PP(1)), get_login(fcinfo));
	found = tk_source_query(source, LIST_LOST_IN_KAFKA, TK_ARGS(lost, relay->prefix));
	listing = SPI_datumTransfer(DirectFunctionCall1(jsonb_in, CStringGetDatum(tk_text_at(found, 0, 0))), false, -1);
	tk_close_source(source);
	SPI_finish();
	return listing;
}

/* Returns the lost relay's note.  If it has left none, the source's settings tell its options. */
static const char *
describe_lost_relay(TkSource *source, const TkRelay *relay)
{
	const char *note = tk_text_at(relay->lost == NULL ? tk_ask_source(source, relay, FIND_LOST_NOTE, TK_NO_ARGS) :
								  tk_relay_query(FIND_LOST_NOTE_IN_KAFKA, TK_ARGS(relay->lost)), 0, 0);

	if (note != NULL)
		return note;
	if (!tk_has_source_settings(tk_read_source_version(source, relay)))
		return "{\"options\": {}}";
	return tk_text_at(tk_ask_source(source, relay, "SELECT jsonb_build_object('options', kafka_relay_NAME.settings())",
									TK_NO_ARGS), 0, 0);
}

static void
inherit_old_defaults(TkSource *source, TkRelay *relay)
{
	TkTextRows	kept = tk_relay_query("SELECT old_defaults FROM kafka.convert_options('relay', $1::jsonb, $2::jsonb)",
									  TK_ARGS(relay->given, describe_lost_relay(source, relay)));

	relay->inherited = tk_text_at(kept, 0, 0);
	tk_keep_old_defaults(relay, relay->inherited);
}

/* Raises an error unless the relay can take the place of a lost one. */
static void
check_adoption(TkSource *source, TkRelay *relay)
{
	tk_require_free_slot(source, relay);
	if (tk_relay_query("SELECT FROM kafka.pipeline", TK_NO_ARGS).nrows > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot adopt relay \"%s\", because this database has pipelines", relay->name),
				 errhint("Create the relay in an empty database, and its pipelines afterwards.")));
	inherit_old_defaults(source, relay);
	tk_require_same_settings(source, relay);
}

/*
 * The same as check_name_is_free() for a relay with the option "publication".  Without notes nothing tells what the
 * relay of an existing slot has hidden, so that slot is not adopted.
 */
static void
check_name_in_kafka(TkSource *source, TkRelay *relay)
{
	TkTextRows	slot = tk_source_query(source, "SELECT database = current_database() FROM pg_replication_slots "
									   "WHERE slot_name = $1", TK_ARGS(relay->prefix));

	if (slot.nrows > 0 && !tk_bool_at(slot, 0, 0))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("another database of the source has a relay \"%s\"", relay->name),
				 errhint("Choose another name.")));
	tk_require_free_slot(source, relay);
	relay->lost = tk_find_lost_in_kafka(relay->name, relay->conninfo, relay->login);
	if (relay->lost == NULL && has_claimed_objects(source, relay))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("the source has the objects of a relay \"%s\" without the option \"publication\"", relay->name),
				 errhint("Choose another name. To replace that relay, leave the option out, and add it afterwards. If no "
						 "relay needs these objects, run this at the source: %s",
						 tk_propose_removal(tk_make_relay(relay->name)))));
	if (relay->lost == NULL && slot.nrows > 0)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("the source already has the slot of a relay \"%s\", but Kafka has no notes of it", relay->name),
				 errdetail("Without these notes a new relay could send what that one has hidden."),
				 errhint("To replace that relay, first let a superuser create the foreign server and the user mapping for "
						 "its Kafka cluster. To give up the changes that the slot has, run this at the source: %s",
						 tk_propose_removal(relay))));
	if (relay->lost != NULL && !relay->adopts)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("Kafka has the notes of a relay \"%s\"", relay->name),
				 errhint("If that relay is lost, leave \"adopt\": false out of the options, and this one goes on from "
						 "its slot. Otherwise choose another name.")));
	relay->adopts = relay->lost != NULL;
	if (relay->adopts)
		check_adoption(source, relay);
}

/* Returns whether the source has objects for this relay: from the administrator's script, or those of a lost relay. */
static bool
check_name_is_free(TkSource *source, TkRelay *relay)
{
	bool		may_adopt = relay->adopts;
	bool		is_prepared = tk_has_source_settings(tk_read_source_version(source, relay)) &&
	tk_ask_source(source, relay, "SELECT WHERE kafka_relay_NAME.reader() IS NOT NULL", TK_NO_ARGS).nrows > 0;
	TkTextRows	found = tk_ask_source(source, relay, is_prepared ? FIND_NAMESAKES("kafka_relay_NAME.heartbeat") :
									  FIND_NAMESAKES("pg_namespace WHERE nspname = 'kafka_relay_NAME'"), TK_NO_ARGS);

	relay->adopts = may_adopt && has_claimed_objects(source, relay);
	if (relay->adopts)
		check_adoption(source, relay);
	if (found.nrows > 0 && !relay->adopts)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("the source already has a relay \"%s\"", relay->name),
				 errdetail("It has a replication slot, a schema or publications named \"%s\".", relay->prefix),
				 tk_bool_at(found, 0, 0) ? errhint("Choose another name.") :
				 errhint("%s On a clone of that relay's source, or to give up the changes that the slot has, run this "
						 "in its database at the source: %s", may_adopt ? "Choose another name." :
						 "If that relay is lost, leave \"adopt\": false out of the options, and this one goes on from "
						 "its slot. Otherwise choose another name.",
						 is_prepared ? tk_propose_release(relay) : tk_propose_removal(relay))));
	return is_prepared || relay->adopts;
}

static void
warn_of_risks(TkSource *source, const TkRelay *relay)
{
	TkTextRows	risks = tk_source_query(source, FIND_FAILOVER_RISKS, TK_NO_ARGS);
	const char *hint;
	const char *fault = tk_find_faulty_release(tk_source_version(source), &hint);

	for (int i = 0; i < risks.nrows; i++)
		ereport(WARNING,
				(errmsg("the source has a standby, and the slot of relay \"%s\" would not survive a failover",
						relay->name),
				 errdetail_internal("%s", tk_text_at(risks, i, 0)),
				 errhint("%s", tk_text_at(risks, i, 1))));
	if (tk_source_query(source, FIND_PATRONI, TK_NO_ARGS).nrows > 0)
		ereport(WARNING,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("Patroni manages the source, and may drop the slot of relay \"%s\"", relay->name),
				 errdetail("Patroni drops inactive slots that its configuration lacks, so a restart can lose changes."),
				 errhint("Unless that configuration covers the slot, add {name: %s} to ignore_slots with "
						 "patronictl edit-config.", relay->prefix)));
	if (fault != NULL)
		ereport(WARNING, (errmsg("relay \"%s\": %s", relay->name, fault), errhint("%s", hint)));
}

/* This fails if the relay's encoding lacks a character of some name. */
static bool
try_listing_tables(void *arg)
{
	Trial	   *trial = (Trial *) arg;
	TkTextRows	names = tk_source_query(trial->source, TK_SELECT_TABLE_NAMES " AND NOT relispartition", TK_NO_ARGS);

	for (int i = 0; i < names.nrows; i++)
		trial->tables = lappend(trial->tables, tk_text_at(names, i, 0));
	return true;
}

static TkPatternReview
make_review(const Trial *trial, const char *item, const char *pattern)
{
	TkPatternReview review = {.item = item,.patterns = list_make1(pstrdup(pattern)),.names = trial->tables};

	return review;
}

/* A successor is compared with the lost relay instead. */
static void
review_exclude(TkCheckReport *report, const Trial *trial)
{
	TkTextRows	stored = tk_relay_query("SELECT exclude FROM kafka.relay", TK_NO_ARGS);
	const char *applied = stored.nrows > 0 ? tk_text_at(stored, 0, 0) : trial->relay->adopts ? trial->relay->exclude : NULL;
	TkPatternReview review = make_review(trial, "argument exclude", trial->relay->exclude);
	text	   *include = tk_join_patterns(list_make1(pstrdup(trial->relay->include)));
	text	   *exclude = tk_join_patterns(review.patterns);
	ListCell   *lc;

	review.may_refuse = true;
	review.applied = applied != NULL ? list_make1(pstrdup(applied)) : NIL;
	foreach(lc, trial->tables)
	{
		if (tk_text_matches(include, lfirst(lc)) && !tk_text_matches(exclude, lfirst(lc)))
			review.exposed = lappend(review.exposed, lfirst(lc));
	}
	tk_review_patterns(report, review);
}

void
tk_review_relay_patterns(TkSource *source, const TkRelay *relay, bool has_include, bool has_exclude)
{
	TkTextRows	store = tk_relay_query("SELECT $1::jsonb #>> '{}' WHERE jsonb_typeof($1::jsonb) = 'string'",
									   TK_ARGS(relay->store));
	Trial		trial = {relay, source, NIL};
	TkCheckReport report = {NIL};

	if (tk_try_subtransaction(try_listing_tables, &trial) != NULL)
		return;
	if (has_include)
		tk_review_patterns(&report, make_review(&trial, "argument include", relay->include));
	if (has_exclude && relay->exclude != NULL)
		review_exclude(&report, &trial);
	if (store.nrows > 0)
		tk_review_patterns(&report, make_review(&trial, "option store", tk_text_at(store, 0, 0)));
	tk_raise_pattern_rows(&report, "relay", relay->name);
}

/* Returns whether the source has objects for this relay, and so needs no trial of the rights to create them. */
static bool
check_objects(TkSource *source, TkRelay *relay, const char *limited_role)
{
	bool		is_prepared = check_name_is_free(source, relay);

	if (is_prepared && limited_role != NULL)
		tk_require_prepared_source(source, relay, limited_role);
	if (!relay->adopts)
		tk_check_other_subscribers(source, relay);
	return is_prepared;
}

void
tk_check_source(TkRelay *relay)
{
	Trial		trial = {relay, tk_connect_source(relay->conninfo, relay->login, false, NULL), NIL};
	bool		needs_objects = relay->publications == NULL;
	TkTextRows	lacks = tk_ask_source(trial.source, relay, FIND_LACKS, TK_ARGS(needs_objects ? "true" : "false"));
	const char *user = tk_text_at(tk_source_query(trial.source, "SELECT current_user", TK_NO_ARGS), 0, 0);
	const char *role = quote_identifier(user);
	bool		is_limited = needs_objects && tk_find_limited_role(trial.source, relay) != NULL;
	bool		is_prepared = !needs_objects || check_objects(trial.source, relay, is_limited ? user : NULL);
	StringInfo	reasons = makeStringInfo();
	StringInfo	hints = makeStringInfo();
	const ErrorData *error;

	if (!needs_objects)
	{
		tk_check_given_publications(trial.source, relay);
		check_name_in_kafka(trial.source, relay);
		tk_review_given_publications(trial.source, relay);
	}
	tk_review_relay_patterns(trial.source, relay, true, true);
	if (lacks.nrows == 0)
		warn_of_risks(trial.source, relay);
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
		if (relay->login == TK_LOGIN_AWS)
			appendStringInfoString(hints, " Set rds.iam_auth_for_replication to 1 in the parameter group.");
	}
	error = is_prepared || !tk_uses_event_triggers(relay) ? NULL : tk_try_subtransaction(try_event_trigger, &trial);
	if (error != NULL)
	{
		appendStringInfo(reasons, "\nRole %s can't create an event trigger: %s.", role, error->message);
		appendStringInfoString(hints, "\nIf not even the administrator may create event triggers, "
							   "call this again with options => '{\"event_triggers\": false}'.");
	}
	if (error != NULL || (is_limited && !is_prepared))
		appendStringInfo(hints, "\n%s", tk_propose_script(relay, user));
	tk_close_source(trial.source);
	if (reasons->len > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the source is not ready for relay \"%s\"", relay->name),
				 errdetail_internal("%s", reasons->data + 1),
				 errhint("%s", hints->data + 1),
				 error != NULL || (is_limited && !is_prepared) ? tk_errscript(user) : 0));
}

void
tk_check_table_owners(TkSource *source, const TkRelay *relay)
{
	const char *grant = tk_text_at(tk_ask_source(source, relay, PROPOSE_TEMPORARY, TK_NO_ARGS), 0, 0);

	if (grant != NULL)
		ereport(WARNING,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("relay \"%s\" cannot read tables by ranges, because their owners may not create temporary "
						"objects", relay->name),
				 errdetail("All changes wait while such a table is copied, and one that is not stored gets no "
						   "snapshot."),
				 errhint("At the source, run %s.", grant)));
}
