/*
 * survey.c
 *	  Finds the source's migrations in its catalog, and has the copies follow them.
 *
 * The stream shows a migration only if a row follows it, and then only in part.  So about once a second the supervisor
 * takes these steps, each of which is usually the last:
 *
 *	1. Ask whether a transaction has ended at the source, and then whether its catalog has another checksum.
 *	2. Read a version of each table and type, which changes with its catalog rows (queries/catalog_versions.sql).
 *	3. Read the facts about those that have a new version, or whose copies have changed (receiver/survey.sql).
 *	4. If the source must publish one of these tables, have it do so, and go back to step 2.
 *	5. Queue the descriptions that differ, and send a heartbeat, at which the apply worker follows them
 *	   (receiver/readings.sql).
 *
 * Steps 2 and 3 share a snapshot, so a reading has a migration either whole or not at all.  A survey compares present
 * states, and its memory only spares work.  So nothing is lost if a reading is discarded, or if this process ends.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "utils/memutils.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/pg_compat.h"
#include "relay/descriptions.h"
#include "relay/fence.h"
#include "relay/source.h"
#include "relay/survey.h"
#include "relay/trouble.h"
#include "relay/watch.h"

/*
 * The pause between two surveys is at least SURVEY_MS.  It is longer for a large catalog, so that the checksums use at
 * most 2 % of one of the source's cores, and the versions 10 % during a series of migrations.
 */
#define SURVEY_MS 1000
#define CHECKSUM_FACTOR 50
#define VERSIONS_FACTOR 10

/* The least time between two attempts for the tables that have an obstacle, or that the source couldn't publish */
#define RETRY_MS TK_PAUSE(2000)

/* The note on an excluded table must be renewed, even if no migration happens. */
#define EXCLUDED_MS (3600 * 1000)

/* A standby's snapshot stays the same when a transaction between its xmin and its xmax ends. */
#define READ_MOMENT \
	"SELECT s, concat(s, CASE WHEN pg_is_in_recovery() THEN " TK_AFTER_SNAPSHOT " END) FROM pg_current_snapshot() s"

#define DELETE_DISCARDED "DELETE FROM kafka.relay_reading WHERE is_discarded RETURNING true"

#define LIST_COPIED_TYPES \
	"SELECT ARRAY(SELECT source_oid FROM kafka.relay_type WHERE source_oid IS NOT NULL " \
	"UNION SELECT source_oid FROM kafka.relay_reading WHERE kind = 'type')"

#define LIST_UNPUBLISHED \
	"SELECT unnest(kafka.relay_list_unpublished($1::jsonb, $2::oid[], $3::jsonb, $4::jsonb))"

#define LIST_STILL_UNPUBLISHED \
	"SELECT substr(key, 6) FROM jsonb_each($1::jsonb) WHERE value -> 'needs_publishing' = 'true'"

#define QUEUE_READING \
	"SELECT * FROM kafka.relay_queue_reading($1::jsonb, $2::oid[], $3::oid[], $4::jsonb, $5::jsonb, $6::boolean, " \
	"$7::bigint, $8::boolean)"

#define FOLLOW_BOUND \
	"SELECT kafka.relay_follow(jsonb_build_object('late', true, 'descriptions', jsonb_build_array(" \
	"description - '{parents, bound, digest}'::text[] || (SELECT coalesce(jsonb_object_agg(key, value), '{}') " \
	"FROM kafka.relay_describe_table($2::jsonb, source_oid) d, jsonb_each(d) WHERE key IN ('parents', 'bound'))))) " \
	"FROM kafka.relay_table WHERE source_oid = $1::oid AND description ? 'bound'"

static const char catalog_checksum[] =
#include "relay/queries/catalog_checksum.inc"
		   ;

static const char excluded_tables[] =
#include "relay/queries/excluded_tables.inc"
		   ;

/* What a survey has read at the source */
typedef struct Survey
{
	const TkRelay *relay;
	bool		retries;		/* it also describes the tables whose obstacles may have gone */
	int64		latency_us;		/* of a query that costs nothing */
	int64		pause_us;		/* until the next survey */
	const char *snapshot;
	const char *moment;			/* changes whenever a transaction ends at the source */
	XLogRecPtr	read_at;		/* see receiver/readings.sql */
	const char *checksum;
	const char *versions;
	const char *tables;			/* the stale ones, as an array of OIDs */
	const char *types;
	const char *facts;			/* NULL: nothing is stale */
} Survey;

/* What the earlier surveys have left.  The texts are in TopMemoryContext, and NULL before the first survey. */
static struct
{
	char	   *moment;			/* these two are NULL also after a new round has begun */
	char	   *checksum;
	char	   *versions;
	char	   *known;			/* see receiver/survey.sql */
	int64		messages;		/* the stream had brought so many */
	int64		pause_us;
	int64		due_us;
	int64		retry_us;
	int64		excluded_us;	/* when the excluded tables are noted again */
}			last;

static void
keep_text(char **kept, const char *text)
{
	char	   *earlier = *kept;

	*kept = text != NULL ? MemoryContextStrdup(TopMemoryContext, text) : NULL;
	if (earlier != NULL)
		pfree(earlier);
}

static const char *
get_known(void)
{
	return last.known != NULL ? last.known : "{}";
}

/* The tap has the present patterns by now, so it passes over no change of a wanted table that is created from now on. */
static void
note_first_transaction(void)
{
	if (tk_relay_query("SELECT FROM kafka.relay WHERE first_xid IS NULL", TK_NO_ARGS).nrows > 0)
	{
		TkTextRows	next = tk_source_query(tk_control, "SELECT pg_snapshot_xmax(pg_current_snapshot())", TK_NO_ARGS);

		(void) tk_relay_query("UPDATE kafka.relay SET first_xid = $1::xid8", TK_ARGS(tk_text_at(next, 0, 0)));
	}
}

void
tk_begin_surveys(const TkRelay *relay)
{
	if (relay->publications != NULL)
		note_first_transaction();
	(void) tk_relay_query("SELECT kafka.relay_discard_readings()", TK_NO_ARGS);
	keep_text(&last.moment, NULL);
	keep_text(&last.checksum, NULL);
	TK_SET_RELAY_STATE(survey, true);
}

long
tk_ms_until_survey(const TkRelayState *state)
{
	return state->survey ? 0 : tk_ms_until(last.due_us);
}

/* Sets the survey's tables and types to those whose facts it must read.  Returns whether there are any. */
static bool
find_stale(Survey *survey, const char *versions)
{
	TkTextRows	stale = tk_relay_query("SELECT * FROM kafka.relay_list_stale($1::jsonb, $2::jsonb, $3::boolean)",
									   TK_ARGS(get_known(), versions, survey->retries ? "true" : "false"));

	survey->tables = tk_text_at(stale, 0, 0);
	survey->types = tk_text_at(stale, 0, 1);
	return strcmp(survey->tables, "{}") != 0 || strcmp(survey->types, "{}") != 0;
}

static bool
is_same(const char *earlier, const char *present)
{
	return earlier != NULL && strcmp(earlier, present) == 0;
}

/* Lengthens the pause for a query that has just ended.  The time on the network costs the source nothing. */
static void
add_pause(Survey *survey, int64 begun_us, int factor)
{
	survey->pause_us += factor * Max(tk_now_us() - begun_us - survey->latency_us, 0);
}

static const char *
read_checksum(void)
{
	return tk_text_at(tk_query_catalog(tk_control, "catalog_checksum", catalog_checksum, TK_NO_ARGS), 0, 0);
}

/* Returns whether the source's catalog has changed since the last survey.  Any transaction may also revoke a right. */
static bool
check_for_migration(Survey *survey)
{
	int64		begun_us = tk_now_us();
	TkTextRows	present = tk_source_query(tk_control, READ_MOMENT, TK_NO_ARGS);

	survey->snapshot = tk_text_at(present, 0, 0);
	survey->moment = tk_text_at(present, 0, 1);
	survey->latency_us = tk_now_us() - begun_us;
	survey->checksum = last.checksum;
	if (is_same(last.moment, survey->moment))
		return false;
	begun_us = tk_now_us();
	survey->checksum = read_checksum();
	add_pause(survey, begun_us, CHECKSUM_FACTOR);
	tk_check_rights();
	return !is_same(last.checksum, survey->checksum);
}

/*
 * Reads the versions, and in the same snapshot the facts about the stale objects.  The checksum must be of that
 * snapshot too.  An older one would hide the DROP of a table that was created in between.
 */
static void
read_catalog(Survey *survey)
{
	const char *types = tk_text_at(tk_relay_query(LIST_COPIED_TYPES, TK_NO_ARGS), 0, 0);
	TkCatalogPart versions;
	int64		begun_us;

	survey->read_at = GetXLogInsertRecPtr();
	(void) tk_source_query(tk_control, "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ", TK_NO_ARGS);
	begun_us = tk_now_us();
	versions = tk_read_versions(tk_control, survey->relay, NULL, types);
	add_pause(survey, begun_us, VERSIONS_FACTOR);
	survey->versions = versions.json;
	if (!is_same(survey->moment, versions.snapshot))
		survey->checksum = read_checksum();
	survey->facts = find_stale(survey, survey->versions) ?
		tk_read_facts(tk_control, survey->relay, survey->tables, survey->types) : NULL;
	(void) tk_source_query(tk_control, "COMMIT", TK_NO_ARGS);
}

/* Has the source publish the stale tables that need it.  Returns whether there were any. */
static bool
publish_stale_tables(const Survey *survey)
{
	TkTextRows	tables = tk_relay_query(LIST_UNPUBLISHED,
										TK_ARGS(survey->facts, survey->tables, get_known(), survey->versions));

	tk_ask_for_publishing(tk_control, survey->relay, tables);
	return tables.nrows > 0;
}

/* Tries again for the tables that were locked, or for which a right was missing.  Their UPDATEs may fail meanwhile. */
static void
retry_publishing(const TkRelay *relay)
{
	int64		begun_us = tk_now_us();

	tk_ask_for_publishing(tk_control, relay, tk_relay_query(LIST_STILL_UNPUBLISHED, TK_ARGS(get_known())));
	last.retry_us = tk_deadline_in(Max(RETRY_MS, (tk_now_us() - begun_us) / 100));
}

/* Returns whether anything differs. */
static bool
queue_reading(const Survey *survey, bool replaces_discarded)
{
	TkTextRows	result = tk_relay_query(QUEUE_READING,
										TK_ARGS(survey->facts, survey->tables, survey->types, get_known(),
												survey->versions, survey->retries ? "true" : "false",
												psprintf(INT64_FORMAT, tk_last_heartbeat()),
												replaces_discarded ? "true" : "false"));

	if (tk_follows_standby())
		(void) tk_relay_query("UPDATE kafka.relay_reading SET read_at = $1::pg_lsn WHERE heartbeat = $2::bigint",
							  TK_ARGS(psprintf(TK_LSN, LSN_FORMAT_ARGS(survey->read_at)),
									  psprintf(INT64_FORMAT, tk_last_heartbeat())));
	keep_text(&last.known, tk_text_at(result, 0, 0));
	return tk_bool_at(result, 0, 1);
}

/* Pipelines must know the excluded tables, to hold back what a migration makes of them (publishing/originals.c). */
void
tk_note_excluded_tables(const TkRelay *relay)
{
	const char *with_partitions = relay->publications != NULL ? "true" : "false";
	const char *tables = tk_text_at(tk_source_query(tk_control, tk_fill_in_prefix(relay, excluded_tables),
													TK_ARGS(relay->exclude, with_partitions)), 0, 0);

	if (tables != NULL)
		(void) tk_relay_query("SELECT kafka.relay_note_excluded($1::jsonb)", TK_ARGS(tables));
	last.excluded_us = tk_deadline_in(EXCLUDED_MS);
}

/* Takes the steps 2 to 5, but for the heartbeat.  Returns whether a reading was queued. */
static bool
compare_catalogs(Survey *survey, bool replaces_discarded)
{
	read_catalog(survey);
	if (survey->facts != NULL && publish_stale_tables(survey))
		read_catalog(survey);
	keep_text(&last.versions, survey->versions);
	return survey->facts != NULL && queue_reading(survey, replaces_discarded);
}

/* One slow answer of the source may be an outage, and must not suspend the surveys for an hour. */
static void
plan_next_survey(const Survey *survey)
{
	last.due_us = tk_deadline_in(TK_PAUSE(Max(SURVEY_MS, Min(survey->pause_us, last.pause_us) / 1000)));
	last.pause_us = survey->pause_us;
}

/*
 * The discarded rows are deleted in the transaction that queues their replacements, so a waiting session sees the one
 * or the other.  An error ends the round, and so the next survey compares the catalogs in any case.
 */
void
tk_survey_source(const TkRelay *relay, bool is_current)
{
	bool		is_retry_due = tk_now_us() >= last.retry_us;
	Survey		survey = {.relay = relay,.retries = is_retry_due && is_current};
	TkRelayState state;
	bool		has_discarded;
	bool		has_migrated;
	bool		has_queued = false;

	(void) tk_read_relay_state(&state);
	if (state.survey)
		TK_SET_RELAY_STATE(survey, false);
	if (is_retry_due)
		retry_publishing(relay);
	has_discarded = tk_relay_query(DELETE_DISCARDED, TK_NO_ARGS).nrows > 0;
	has_migrated = check_for_migration(&survey);
	if (has_migrated || has_discarded ||
		((state.messages != last.messages || survey.retries) && find_stale(&survey, last.versions)))
		has_queued = compare_catalogs(&survey, has_discarded);
	if (relay->exclude != NULL && (has_migrated || tk_now_us() >= last.excluded_us))
		tk_note_excluded_tables(relay);
	if (state.messages != last.messages)
		(void) tk_relay_query("SELECT kafka.relay_forget_streamed($1::pg_snapshot)", TK_ARGS(survey.snapshot));
	tk_relay_commit();

	keep_text(&last.moment, survey.moment);
	keep_text(&last.checksum, survey.checksum);
	last.messages = state.messages;
	plan_next_survey(&survey);
	if (has_queued)
		tk_send_heartbeat();
}

bool
tk_is_survey_followed(void)
{
	TkTextRows	overdue = tk_relay_query("SELECT FROM kafka.relay_reading WHERE is_overdue LIMIT 1", TK_NO_ARGS);

	tk_free_text_rows(overdue);
	return overdue.nrows == 0;
}

/*
 * A Relation message doesn't show a partition's bound, which the source may have changed without its event triggers.  A
 * reading would be followed only after the change at which the apply worker fails, so this bound skips the queue.
 */
void
tk_follow_failed_table(const TkRelay *relay, const TkApplyError *error)
{
	const char *table = psprintf("%u", error->table);

	if (!OidIsValid(error->table) || error->sqlerrcode == 0 || tk_is_passing_error(error->sqlerrcode))
		return;
	if (error->sqlerrcode == ERRCODE_CHECK_VIOLATION)
		(void) tk_relay_query(FOLLOW_BOUND,
							  TK_ARGS(table, tk_read_facts(tk_control, relay, psprintf("{%s}", table), "{}")));
	else if (error->sqlerrcode == ERRCODE_PROGRAM_LIMIT_EXCEEDED)
		(void) tk_relay_query("SELECT kafka.relay_drop_range_indexes(ARRAY[\"table\"], NULL) FROM kafka.relay_table "
							  "WHERE source_oid = $1::oid", TK_ARGS(table));
}
