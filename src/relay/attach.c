/*
 * attach.c
 *	  Gives a relay a stream that begins where its copies have their descriptions, and takes it away again.
 *
 * A new relay is one without copies, so create_relay() and resync_relay() take the same steps.  Until the last one the
 * subscription lacks the table of messages.  After an interruption the supervisor sees that, and asks for another call.
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/subscriptioncmds.h"
#include "nodes/makefuncs.h"
#include "replication/logicallauncher.h"
#include "replication/worker_internal.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

#include "base/pg_compat.h"
#include "base/subtransaction.h"
#include "options/permit.h"
#include "pipelines/supplied.h"
#include "registry/entries.h"
#include "relay/attach.h"
#include "relay/catalog_position.h"
#include "relay/claim.h"
#include "relay/copies.h"
#include "relay/descriptions.h"
#include "relay/given_publications.h"
#include "relay/note_keeping.h"
#include "relay/readiness.h"
#include "relay/source.h"
#include "relay/supply/wipe.h"

/* relay_format_partitioning() uses the operator class.  Nothing is stored in the table, and no pipeline sends it. */
#define CREATE_OWN_SCHEMA \
	"CREATE SCHEMA %1$s; " \
	"CREATE UNLOGGED TABLE %1$s.message (body jsonb); " \
	"CREATE TRIGGER receive BEFORE INSERT ON %1$s.message FOR EACH ROW EXECUTE FUNCTION kafka.relay_receive(); " \
	"ALTER TABLE %1$s.message ENABLE REPLICA TRIGGER receive; " \
	"CREATE FUNCTION %1$s.agree(integer, integer) RETURNS boolean LANGUAGE sql IMMUTABLE RETURN true; " \
	"CREATE OPERATOR %1$s.=== (LEFTARG = integer, RIGHTARG = integer, FUNCTION = %1$s.agree); " \
	"CREATE OPERATOR CLASS %1$s.any_row_ops FOR TYPE integer USING btree " \
	"AS OPERATOR 3 %1$s.===, FUNCTION 1 btint4cmp(integer, integer)"

/* Under the user's publications a table stays wanted while it has a copy, or had one on the lost relay. */
#define LIST_COPIED_NAMES "SELECT ARRAY(SELECT format('%I.%I', nspname, relname) FROM kafka.relay_table " \
	"JOIN pg_class c ON c.oid = \"table\" JOIN pg_namespace n ON n.oid = relnamespace) " \
	"FROM kafka.relay WHERE cluster <> $1"
#define FIND_NAMED "SELECT ARRAY(SELECT c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace " \
	"WHERE format('%I.%I', nspname, relname) = ANY ($1::text[]))"
#define LIST_NOTED "SELECT ARRAY(SELECT DISTINCT jsonb_path_query($1::jsonb, " \
	"'$ ? (@.is_same_cluster == true).notes.note ? (@.\"is\" == \"copy\").oid')::text)"

/* The source's types of the kinds that the relay creates itself.  A copied type stays even if no table uses it. */
#define LIST_TYPES \
	"SELECT ARRAY(SELECT t.oid FROM pg_type t LEFT JOIN pg_class c ON c.oid = typrelid " \
	"WHERE t.oid >= 16384 AND (typtype IN ('e', 'd', 'r') OR relkind = 'c'))"

/* The next three take the facts of the source's catalog. */
#define LIST_UNPUBLISHED \
	"SELECT id FROM CAST($1 AS jsonb) facts, unnest(kafka.relay_list_wanted(facts)) id " \
	"WHERE kafka.relay_is_misplaced(facts, facts -> ('table' || id))"

#define LIST_NAMES \
	"SELECT coalesce(jsonb_agg(jsonb_build_object('kind', kind, 'id', id::bigint, " \
	"'schema', facts #> ARRAY[kind || id, 'schema'], 'name', facts #> ARRAY[kind || id, 'name'])), '[]') " \
	"FROM CAST($1 AS jsonb) facts, LATERAL (SELECT 'table', unnest(kafka.relay_list_wanted(facts)) UNION ALL " \
	"SELECT 'type', id FROM unnest($2::oid[]) id WHERE kafka.relay_refer_to_type(facts, id) ? 'oid') o (kind, id)"

#define DESCRIBE_WANTED \
	"SELECT jsonb_build_object('descriptions', ARRAY(SELECT d || '{\"altered\": true}' " \
	"FROM kafka.relay_describe_table(facts, id) d)) " \
	"FROM CAST($1 AS jsonb) facts, unnest(kafka.relay_list_wanted(facts)) id"

#define RECALL_TABLES "SELECT kafka.relay_recall_tables($1::jsonb, $2::jsonb, $3::boolean)"

/* So many copies are created in one transaction. */
#define COPIES_AT_ONCE 20

/* The source's catalog as of one position of the stream */
typedef struct Catalog
{
	const char *cluster;		/* the cluster and the database, in which its OIDs hold */
	const char *types;			/* the result of LIST_TYPES */
	const char *facts;
} Catalog;

static DefElem *
make_option(char *name, const char *value)
{
	return makeDefElem(name, (Node *) makeString(pstrdup(value)), -1);
}

/* The commands are no SQL, so that no error's context and no view of statements has the password. */
void
tk_store_conninfo(const TkRelay *relay, const char *conninfo)
{
	CreateSubscriptionStmt *create = makeNode(CreateSubscriptionStmt);
	AlterSubscriptionStmt *alter = makeNode(AlterSubscriptionStmt);
	int			level = NewGUCNestLevel();
	ListCell   *lc;

	alter->kind = ALTER_SUBSCRIPTION_CONNECTION;
	alter->subname = create->subname = pstrdup(relay->prefix);
	alter->conninfo = create->conninfo = pstrdup(conninfo);
	foreach(lc, tk_list_source_publications(relay))
		create->publication = lappend(create->publication, makeString(lfirst(lc)));

	/* The gate needs each transaction whole, and in the order of the commits. */
	create->options = list_make3(make_option("connect", "false"), make_option("streaming", "off"),
								 make_option("synchronous_commit", "off"));

	/* PostgreSQL would warn that the subscription isn't connected. */
	(void) set_config_option("client_min_messages", "error", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0,
							 false);
	PushActiveSnapshot(GetTransactionSnapshot());
	if (OidIsValid(relay->subscription))
		tk_alter_subscription(alter);
	else
		tk_create_subscription(create);
	PopActiveSnapshot();
	AtEOXact_GUC(false, level);
	CommandCounterIncrement();
}

void
tk_stop_subscription(const TkRelay *relay)
{
	(void) tk_relay_query(psprintf("ALTER SUBSCRIPTION %s DISABLE", relay->prefix), TK_NO_ARGS);
	tk_relay_commit();
	tk_stop_apply_worker(relay->subscription);
}

void
tk_start_subscription(const TkRelay *relay)
{
	(void) tk_relay_query(psprintf("ALTER SUBSCRIPTION %s ENABLE", relay->prefix), TK_NO_ARGS);
	tk_hasten_apply_worker(relay->subscription);
	tk_relay_commit();
}

void
tk_subscribe_to_messages(const TkRelay *relay, bool applies)
{
	(void) tk_relay_query("SELECT kafka.relay_subscribe(($1 || '.message')::regclass, $2::boolean)",
						  TK_ARGS(relay->prefix, applies ? "true" : "false"));
}

/* The apply worker would run the triggers of an ordinary role that has made a schema of this name. */
static bool
has_own_schema(const TkRelay *relay)
{
	return tk_relay_query("SELECT FROM pg_namespace n JOIN pg_roles r ON r.oid = nspowner WHERE nspname = $1 "
						  "AND rolsuper", TK_ARGS(relay->prefix)).nrows > 0;
}

/*
 * Has the source lost only the slot, and none of the transactions that the relay has applied?  That is so if the slot
 * was invalidated in the same history, or is missing although the server has not restarted since the last heartbeat.
 */
static bool
has_lost_only_slot(TkSource *source, TkSource *replication, const TkRelay *relay)
{
	TkTextRows	system = tk_source_query(replication, "IDENTIFY_SYSTEM", TK_NO_ARGS);
	TkTextRows	last = tk_relay_query("SELECT coalesce(heartbeat ->> 'proven', heartbeat ->> 'history'), "
									  "heartbeat ->> 'server' FROM kafka.relay", TK_NO_ARGS);

	return tk_ask_source(source, relay,
						 "SELECT true FROM (SELECT) r LEFT JOIN pg_replication_slots s "
						 "ON slot_name = 'kafka_relay_NAME' AND database = current_database() "
						 "WHERE $1 = $3 || '.' || $4 AND CASE WHEN slot_name IS NULL THEN " TK_SERVER_NAME " = $2 "
						 "ELSE wal_status = 'lost' OR to_jsonb(s) ->> 'invalidation_reason' IS NOT NULL END",
						 TK_ARGS(tk_text_at(last, 0, 0), tk_text_at(last, 0, 1), tk_text_at(system, 0, 0),
								 tk_text_at(system, 0, 1))).nrows > 0;
}

/*
 * A copy that somebody has dropped is created again.  renews_since: see renewal.c.  Without has_same_history the topics
 * may have rows that the source has lost.
 */
static void
detach_copies(const TkRelay *relay, const char *renews_since, bool has_same_history)
{
	if (!has_own_schema(relay))
		(void) tk_relay_query(psprintf(CREATE_OWN_SCHEMA, relay->prefix), TK_NO_ARGS);
	tk_subscribe_to_messages(relay, false);
	(void) tk_relay_query("DELETE FROM kafka.relay_table WHERE NOT EXISTS (SELECT FROM pg_class "
						  "WHERE oid = \"table\"); "
						  "DELETE FROM kafka.relay_type WHERE NOT EXISTS (SELECT FROM pg_type t WHERE t.oid = type)",
						  TK_NO_ARGS);
	(void) tk_relay_query("UPDATE kafka.relay SET heartbeat = "
						  "CASE WHEN $1 IS NOT NULL THEN jsonb_build_object('renews_since', $1) END",
						  TK_ARGS(renews_since));
	(void) tk_relay_query("SELECT kafka.relay_doubt(NULL, 'the relay has a new slot', $1::integer, $2::boolean)",
						  TK_ARGS(psprintf("%d", renews_since != NULL ? TK_COPY_CHANGES : TK_COPY_SAME),
								  has_same_history ? "false" : "true"));

	/* An outbox may have lost events even if its rows are equal. */
	if (has_same_history)
		(void) tk_relay_query("SELECT kafka.relay_doubt(ARRAY(WITH RECURSIVE below (copy) AS ("
							  "SELECT \"table\"::oid FROM kafka.pipeline_table WHERE options ->> 'route' = 'outbox' "
							  "UNION SELECT inhrelid FROM below JOIN pg_inherits ON inhparent = copy) "
							  "SELECT copy::regclass FROM below), 'the relay has a new slot', has_lost => true)",
							  TK_NO_ARGS);
	tk_relay_commit();
}

void
tk_prepare_source(TkSource *source, const TkRelay *relay)
{
	if (relay->publications == NULL)
	{
		tk_install_at_source(source, relay);
		return;
	}
	tk_check_given_publications(source, relay);

	/* The login reads as an ordinary one, unless it is a superuser (receiver/read_plans.sql). */
	(void) tk_relay_query("UPDATE kafka.relay SET role = $1",
						  TK_ARGS(tk_text_at(tk_source_query(source, "SELECT current_user "
															 "WHERE current_setting('is_superuser') = 'off'",
															 TK_NO_ARGS), 0, 0)));
}

/* The slot's creation, or an adoption's fence, flushes these transactions. */
static void
publish_tables(TkSource *source, const TkRelay *relay)
{
	TkTextRows	tables;

	if (relay->publications != NULL)
		return;
	tables = tk_relay_query(LIST_UNPUBLISHED, TK_ARGS(tk_read_all_facts(source, relay, "{}")));
	(void) tk_source_query(source, "SET synchronous_commit = off", TK_NO_ARGS);
	tk_ask_for_publishing(source, relay, tables);
}

/* In another cluster or database the OIDs and the numbers of columns are others, so only names tell. */
static void
match_copies_by_name(const char *objects)
{
	(void) tk_relay_query("UPDATE kafka.relay_table SET source_oid = NULL, description = NULL; "
						  "UPDATE kafka.relay_type SET source_oid = NULL, description = NULL", TK_NO_ARGS);
	(void) tk_relay_query("WITH o AS (SELECT kind, id, format('%I.%I', schema, name) AS name "
						  "FROM jsonb_to_recordset($1::jsonb) o (kind text, id oid, schema text, name text)), "
						  "types AS (UPDATE kafka.relay_type SET source_oid = id FROM o "
						  "WHERE kind = 'type' AND type = to_regtype(o.name)) "
						  "UPDATE kafka.relay_table SET source_oid = id FROM o "
						  "WHERE kind = 'table' AND \"table\" = to_regclass(o.name)", TK_ARGS(objects));
}

/* condition: on kafka.relay_table and kafka.relay_type.  One transaction could not lock all tables. */
static void
drop_copies(const char *condition, int nargs, const char *const *args)
{
	TkTextRows	tables = tk_relay_query(psprintf("SELECT \"table\"::oid FROM kafka.relay_table WHERE %s "
												 "ORDER BY 1 DESC",
												 condition), nargs, args);

	for (int i = 0; i < tables.nrows; i++)
	{
		const char *copy = tk_text_at(tables, i, 0);

		(void) tk_relay_query("SELECT kafka.relay_keep_keys($1::oid)", TK_ARGS(copy));
		(void) tk_relay_query("SELECT kafka.relay_follow_drops(ARRAY[$1::oid], '{}')", TK_ARGS(copy));
		tk_relay_commit();
	}
}

static void
drop_types(const char *condition, int nargs, const char *const *args)
{
	(void) tk_relay_query(psprintf("SELECT kafka.relay_follow_drops('{}', ARRAY(SELECT type FROM kafka.relay_type "
								   "WHERE %s))",
								   condition), nargs, args);
}

/* A partition or child with a new file may have been truncated unseen.  Its topic is then the archive of its rows. */
static void
keep_truncated_keys(const char *message)
{
	(void) tk_relay_query("SELECT kafka.relay_doubt(ARRAY[t.\"table\"], 'the relay has a new slot', has_lost => true) "
						  "FROM jsonb_array_elements($1::jsonb -> 'descriptions') d "
						  "JOIN kafka.relay_table t ON t.source_oid = (d ->> 'oid')::oid "
						  "WHERE NOT t.lost AND d -> 'file' <> t.description -> 'file' "
						  "AND EXISTS (SELECT FROM pg_inherits WHERE inhrelid = t.\"table\")", TK_ARGS(message));
}

/* reader: a connection whose transaction sees the catalog as of one position. */
static Catalog
read_catalog(TkSource *reader, const TkRelay *relay)
{
	Catalog		catalog = {.cluster = tk_name_source_cluster(reader)};
	TkTextRows	names = tk_relay_query(LIST_COPIED_NAMES, TK_ARGS(catalog.cluster));
	TkRelay		reading = *relay;

	/* In another cluster the OIDs of the copies mean other tables.  A replication connection takes no parameters. */
	if (relay->publications != NULL && names.nrows > 0)
		reading.kept = tk_text_at(tk_query_catalog(reader, "named_tables", FIND_NAMED,
												   TK_ARGS(tk_text_at(names, 0, 0))), 0, 0);
	catalog.types = tk_text_at(tk_source_query(reader, LIST_TYPES, TK_NO_ARGS), 0, 0);
	catalog.facts = tk_read_all_facts(reader, &reading, catalog.types);
	return catalog;
}

/*
 * Makes the copies agree with the catalog, so that the stream can go on from its position.  If the stream begins earlier,
 * at the slot of a lost relay, "notes" has that relay's notes, and the copies agree with these instead.
 */
static void
follow_catalog(const Catalog *catalog, const char *notes)
{
	const char *gone = "source_oid IS NULL OR source_oid NOT IN (SELECT id FROM jsonb_to_recordset($1::jsonb) o (id "
	"oid))";
	const char *objects = tk_text_at(tk_relay_query(LIST_NAMES, TK_ARGS(catalog->facts, catalog->types)), 0, 0);
	TkTextRows	messages = notes == NULL ? tk_relay_query(DESCRIBE_WANTED, TK_ARGS(catalog->facts)) :
	tk_relay_query(RECALL_TABLES, TK_ARGS(notes, catalog->facts, tk_takes_other_settings() ? "true" : "false"));

	(void) tk_relay_query("SELECT kafka.relay_discard_readings(); DELETE FROM kafka.relay_placement; "
						  "UPDATE kafka.relay SET first_xid = NULL", TK_NO_ARGS);
	if (tk_relay_query("UPDATE kafka.relay SET cluster = $1 WHERE cluster IS DISTINCT FROM $1 RETURNING true",
					   TK_ARGS(catalog->cluster)).nrows > 0)
		match_copies_by_name(objects);
	tk_relay_commit();

	/* A table that has taken another one's name drops that one first, as a swap does. */
	drop_copies(gone, TK_ARGS(objects));
	for (int i = 0; i < messages.nrows; i++)
	{
		keep_truncated_keys(tk_text_at(messages, i, 0));
		(void) tk_relay_query("SELECT kafka.relay_follow($1::jsonb)", TK_ARGS(tk_text_at(messages, i, 0)));
		if ((i + 1) % COPIES_AT_ONCE == 0)
			tk_relay_commit();
	}
	if (notes == NULL)
		drop_types(gone, TK_ARGS(objects));

	/* A new slot has waited for the transactions that are older than these memberships. */
	if (tk_has_supplied_tables())
		(void) tk_relay_query("UPDATE kafka.relay_table SET trusted_membership = (description ->> 'membership')::oid "
							  "WHERE NOT keeps_rows", TK_NO_ARGS);
}

/* After a failover or a restore, the source's WAL may end before the last position that was applied. */
static void
begin_stream_at(const TkRelay *relay, XLogRecPtr start)
{
	(void) tk_relay_query("SELECT pg_replication_origin_advance('pg_' || $1, $2::pg_lsn)",
						  TK_ARGS(psprintf("%u", relay->subscription), psprintf(TK_LSN, LSN_FORMAT_ARGS(start))));
	tk_subscribe_to_messages(relay, true);
}

/* The workers also learn the subscription's origin anew. */
void
tk_forget_later_positions(const TkRelay *relay, XLogRecPtr position)
{
	(void) tk_relay_query("WITH heirs AS (UPDATE kafka.relay_heir SET sent_lsn = $1::pg_lsn "
						  "WHERE sent_lsn > $1::pg_lsn) UPDATE kafka.relay SET adoption = adoption || "
						  "jsonb_build_object('confirmed', $1, 'described', $1, 'trusted', "
						  "least((adoption ->> 'trusted')::pg_lsn, $1::pg_lsn))",
						  TK_ARGS(psprintf(TK_LSN, LSN_FORMAT_ARGS(position))));
	tk_relay_commit();
	tk_restart_workers(MyDatabaseId);
}

typedef struct Timelines
{
	TkSource   *source;
	const char *present;
	const char *file;			/* NULL: the source doesn't tell */
} Timelines;

static bool
read_timelines(void *arg)
{
	Timelines  *timelines = (Timelines *) arg;

	timelines->file = tk_text_at(tk_source_query(timelines->source, psprintf("TIMELINE_HISTORY %s", timelines->present),
												 TK_NO_ARGS), 0, 1);
	return true;
}

/*
 * The note comes first, so that no later adoption takes the new slot for the lost relay's.  Notes in Kafka may be those
 * of this source's original, and get none.  A later heir then waits because the slot doesn't fit its position.
 */
static XLogRecPtr
replace_lost_slot(const TkRelay *relay, TkSource *creator, TkSource *source)
{
	if (relay->publications == NULL)
		(void) tk_keep_notes(source, relay, NULL, "[{\"is\": \"new_slot\"}]", NULL);
	tk_drop_source_slot(source, relay);
	publish_tables(source, relay);
	return tk_read_catalog_at_new_slot(relay, creator, source);
}

/*
 * A transaction that has written to a table before that table was published may still be open.  So the table's first
 * read waits for its writers, unless the lost relay has done that.
 */
static void
distrust_unsettled_tables(void)
{
	(void) tk_relay_query("UPDATE kafka.relay_table SET trusted_membership = NULL WHERE trusted_membership NOT IN ("
						  "SELECT (note ->> 'membership')::oid FROM kafka.relay_lost_note "
						  "WHERE is_current AND note ? 'membership' "
						  "GROUP BY 1 HAVING NOT bool_or(note ?| '{unfinished, doubted}'))", TK_NO_ARGS);
}

/*
 * Makes the publications agree with patterns that the lost relay didn't have.  An added table is then like one that was
 * created while the relay was lost.  This has its own connection, whose commits don't wait for the flush.
 */
static void
follow_new_patterns(const TkRelay *relay, bool has_slot)
{
	TkSource   *source = tk_connect_source(relay->conninfo, relay->login, false, NULL);

	(void) tk_ask_source(source, relay, "SELECT kafka_relay_NAME.unpublish_unmatched()", TK_NO_ARGS);
	if (has_slot)
		publish_tables(source, relay);
	tk_close_source(source);
}

/* If the lost relay has released its source, this one is released too. */
static bool
inherit_release(const TkRelay *relay, const char *notes)
{
	return tk_relay_query("UPDATE kafka.relay SET released = n -> 'note' FROM jsonb_array_elements($1::jsonb) n "
						  "WHERE n #>> '{note, is}' = 'released' AND NOT n ? 'until' RETURNING true",
						  TK_ARGS(notes)).nrows > 0;
}

/*
 * Returns a row like that of the source's adopt(): the position of the slot, if it can be used, and the notes that still
 * apply.  The notes in Kafka are those that create_relay() has read before it has watched the lost relay.
 */
static TkTextRows
take_notes(TkSource *source, TkRelay *relay)
{
	TkTextRows	slot;

	if (relay->publications == NULL)
		return tk_ask_source(source, relay, "SELECT * FROM kafka_relay_NAME.adopt($1)", TK_ARGS(relay->id));
	if (!tk_takes_other_settings())
		relay->kept = tk_text_at(tk_relay_query(LIST_NOTED, TK_ARGS(relay->lost)), 0, 0);
	slot = tk_source_query(source, "SELECT confirmed_flush_lsn FROM pg_replication_slots s WHERE slot_name = $1 "
						   "AND database = current_database() AND " TK_IS_SLOT_VALID, TK_ARGS(relay->prefix));
	return tk_relay_query("SELECT $2, to_jsonb(ARRAY(SELECT n FROM jsonb_array_elements($1::jsonb -> 'notes') n "
						  "WHERE ((n ->> 'until')::pg_lsn <= $2::pg_lsn) IS NOT TRUE))",
						  TK_ARGS(relay->lost, tk_text_at(slot, 0, 0)));
}

/*
 * The supervisor enables the subscription when the pipelines exist.  A slot that is lost, or whose publications are, is
 * made anew.  A released source gets no slot.
 */
void
tk_adopt_relay(TkRelay *relay)
{
	TkSource   *source = tk_connect_source(relay->conninfo, relay->login, false, NULL);
	TkSource   *creator = tk_connect_catalog_reader(relay);
	TkTextRows	system = tk_source_query(creator, "IDENTIFY_SYSTEM", TK_NO_ARGS);
	Timelines	timelines = {creator, tk_text_at(system, 0, 1), NULL};
	bool		has_slot = relay->publications != NULL || tk_has_own_publications(source, relay);
	TkTextRows	lost;
	Catalog		catalog;
	const char *notes;
	bool		is_released;
	XLogRecPtr	described;
	XLogRecPtr	start;

	if (strcmp(timelines.present, "1") != 0)
		(void) tk_try_subtransaction(read_timelines, &timelines);
	tk_prove_relay_lost(source, relay);
	tk_prepare_source(source, relay);
	detach_copies(relay, NULL, false);
	lost = take_notes(source, relay);
	notes = tk_text_at(lost, 0, 1);
	is_released = inherit_release(relay, notes);
	has_slot = has_slot && !is_released && tk_text_at(lost, 0, 0) != NULL;
	if (relay->publications == NULL && tk_takes_other_settings())
		follow_new_patterns(relay, has_slot);
	described = has_slot || is_released ? tk_read_present_catalog(relay, creator, source) :
		replace_lost_slot(relay, creator, source);
	tk_close_source(source);
	start = is_released ? InvalidXLogRecPtr : has_slot ? tk_parse_lsn(tk_text_at(lost, 0, 0)) : described;
	catalog = read_catalog(creator, relay);
	tk_close_source(creator);
	follow_catalog(&catalog, has_slot ? notes : NULL);
	if (is_released)
		notes = tk_text_at(tk_relay_query("SELECT kafka.relay_renumber_notes($1::jsonb)", TK_ARGS(notes)), 0, 0);

	/* Equal positions stand for a missing slot, but an idle source's slot can be at the end of the WAL. */
	(void) tk_relay_query("SELECT kafka.relay_adopt($1::jsonb, kafka.relay_list_present_columns($2::jsonb), $3::pg_lsn, "
						  "$4::pg_lsn, $5 || '.' || $6, $7)",
						  TK_ARGS(notes, catalog.facts,
								  psprintf(TK_LSN, LSN_FORMAT_ARGS(has_slot ? Min(start, described - 1) : start)),
								  psprintf(TK_LSN, LSN_FORMAT_ARGS(described)),
								  tk_text_at(system, 0, 0), timelines.present, timelines.file));
	if (has_slot)
		distrust_unsettled_tables();
	if (!is_released)
		begin_stream_at(relay, start);
}

void
tk_prepare_renewed_stream(const TkRelay *relay, const char *since)
{
	TkSource   *source = tk_connect_source(relay->conninfo, relay->login, false, NULL);
	TkSource   *creator = tk_connect_catalog_reader(relay);
	XLogRecPtr	start;
	Catalog		catalog;

	if (relay->publications != NULL && tk_has_lost_claim(source, relay))
		tk_raise_replaced(relay);
	tk_prepare_source(source, relay);
	detach_copies(relay, since, since != NULL || (!relay->is_released && has_lost_only_slot(source, creator, relay)));
	tk_stop_subscription(relay);
	tk_drop_source_slot(source, relay);
	publish_tables(source, relay);
	tk_check_table_owners(source, relay);
	start = tk_read_catalog_at_new_slot(relay, creator, source);
	tk_close_source(source);
	catalog = read_catalog(creator, relay);
	tk_close_source(creator);
	follow_catalog(&catalog, NULL);
	tk_forget_later_positions(relay, start);
	begin_stream_at(relay, start);
}

void
tk_prepare_stream(const TkRelay *relay)
{
	tk_prepare_renewed_stream(relay, NULL);
}

void
tk_attach_relay(const TkRelay *relay)
{
	tk_prepare_stream(relay);
	tk_start_subscription(relay);
}

/* If the notes outlast the slot, the next relay of this name waits for the user, which loses nothing. */
static void
remove_slot_and_notes(const TkRelay *relay)
{
	TkSource   *source = tk_connect_source(relay->conninfo, relay->login, false, NULL);

	if (!tk_has_lost_claim(source, relay))
	{
		tk_drop_source_slot(source, relay);
		tk_withdraw_notes(relay);
	}
	tk_close_source(source);
}

/* With the mode off this server may be a clone, and the objects at the source the original's. */
static bool
remove_from_source(void *arg)
{
	const TkRelay *relay = (const TkRelay *) arg;

	if (tk_mode != TK_MODE_SEND || relay->conninfo == NULL)
		ereport(ERROR,
				(errmsg("%s", relay->conninfo == NULL ? "the subscription with the connection string was dropped" :
						TK_MODE_OFF_REASON)));
	if (relay->publications != NULL)
		remove_slot_and_notes(relay);
	else
		tk_remove_from_source(relay);
	return true;
}

static bool
return_claim(void *arg)
{
	const TkRelay *relay = (const TkRelay *) arg;
	TkSource   *source = tk_connect_source(relay->conninfo, relay->login, false, NULL);

	tk_return_claim(source, relay);
	tk_close_source(source);
	return true;
}

static const ErrorData *
leave_source(const TkRelay *relay)
{
	if (OidIsValid(relay->subscription))
		tk_stop_subscription(relay);

	if (!relay->adopts)
		return tk_try_subtransaction(remove_from_source, (void *) relay);

	/* The slot is needed for the next attempt, or by the former relay.  A claim that stays hinders no attempt. */
	if (tk_mode == TK_MODE_SEND && relay->conninfo != NULL)
		(void) tk_try_subtransaction(return_claim, (void *) relay);
	return NULL;
}

static void
remove_own_objects(const TkRelay *relay)
{
	if (OidIsValid(relay->subscription))
		(void) tk_relay_query(psprintf("ALTER SUBSCRIPTION %1$s SET (slot_name = NONE); DROP SUBSCRIPTION %1$s",
									   relay->prefix), TK_NO_ARGS);
	drop_copies("true", TK_NO_ARGS);
	drop_types("true", TK_NO_ARGS);
	if (has_own_schema(relay))
		(void) tk_relay_query(psprintf("DROP SCHEMA %s CASCADE", relay->prefix), TK_NO_ARGS);
	(void) tk_relay_query("DELETE FROM kafka.relay_reading; DELETE FROM kafka.relay_streamed", TK_NO_ARGS);
	(void) tk_relay_query("DELETE FROM kafka.relay_range; DELETE FROM kafka.relay_key", TK_NO_ARGS);
	(void) tk_relay_query("DELETE FROM kafka.relay_supply; DELETE FROM kafka.relay_wanted; "
						  "DELETE FROM kafka.relay_lost_note; DELETE FROM kafka.relay_heir h WHERE NOT EXISTS "
						  "(SELECT FROM kafka.pipeline p WHERE p.pipeline_id = h.pipeline_id)", TK_NO_ARGS);
	tk_wipe_if_empty("relay_supply");
	tk_wipe_if_empty("relay_wanted");
	(void) tk_relay_query("DELETE FROM kafka.relay", TK_NO_ARGS);
	tk_relay_commit();
}

void
tk_remove_relay(const TkRelay *relay)
{
	const char *heir = tk_text_at(tk_relay_query("SELECT name FROM kafka.pipeline", TK_NO_ARGS), 0, 0);
	const ErrorData *error;

	/* Without its relay an heir would overwrite the source's position in its progress record. */
	if (relay->adopts && heir != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("cannot drop relay \"%s\" amid its adoption while it has pipelines", relay->name),
				 errhint("First CALL kafka.drop_pipeline(%s).", quote_literal_cstr(heir))));
	if ((error = leave_source(relay)) != NULL || relay->adopts)
		ereport(WARNING,
				(errmsg("relay \"%s\" could not be removed from its source: %s", relay->name,
						error != NULL ? error->message : "the adopted slot has changes for another attempt"),
				 errdetail("While the source has the replication slot \"%s\", it keeps all WAL.", relay->prefix),
				 errhint("%s, run this in the source's database: %s",
						 relay->adopts ? "If the former relay runs again, do nothing. Otherwise create the relay "
						 "again. Only to give these changes up" :
						 "Unless another server runs this relay",
						 tk_propose_removal(relay))));
	remove_own_objects(relay);
}

const ErrorData *
tk_try_remove_relay(const TkRelay *relay)
{
	const ErrorData *error = leave_source(relay);

	if (error == NULL)
		remove_own_objects(relay);
	return error;
}
