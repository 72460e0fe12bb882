/*
 * survey.c
 *	  Finds the source's migrations in its catalog, and has the copies follow them.
 *
 * The stream shows a migration only if a row follows it, and then only in part.  So about once a second the supervisor
 * takes these steps, each of which is usually the last:
 *
 *	1. Ask for the source's snapshot.  If no transaction has ended since the last survey, the catalog is the same.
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

#include "utils/memutils.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/pg_compat.h"
#include "relay/descriptions.h"
#include "relay/source.h"
#include "relay/survey.h"
#include "relay/trouble.h"
#include "relay/watch.h"

/* The pause between two surveys is at least SURVEY_MS, and so many times as long as the source works for one. */
#define SURVEY_MS TK_PAUSE(1000)
#define PAUSE_FACTOR 50

/* The least time between two attempts for the tables that have an obstacle, or that the source couldn't publish */
#define RETRY_MS TK_PAUSE(2000)

/* A survey lists only the excluded tables that are new or altered.  After this time it lists all of them. */
#define ALL_EXCLUDED_MS TK_PAUSE(30000)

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

/* $1 is TkApplyError.label. */
#define FIND_MISSING_LABEL \
	"SELECT format('ALTER TYPE %s ADD VALUE %L', type, label), source_oid FROM kafka.relay_type, " \
	"left(substr($1, length(type::text) + 4), -1) label WHERE starts_with($1, type || ': \"') " \
	"AND NOT EXISTS (SELECT FROM pg_enum WHERE enumtypid = type AND enumlabel = label)"
#define DOUBT_USERS_OF_TYPE \
	"SELECT kafka.relay_doubt(ARRAY(SELECT \"table\" FROM kafka.relay_table WHERE source_oid = $1::oid " \
	"OR description -> 'columns' @> format('[{\"type\": {\"oid\": %s}}]', $2)::jsonb), " \
	"'a row has come with a label that the source has renamed')"

#define FOLLOW_BOUND \
	"SELECT kafka.relay_follow(jsonb_build_object('late', true, 'descriptions', jsonb_build_array(" \
	"description - '{parents, bound, digest}'::text[] || (SELECT coalesce(jsonb_object_agg(key, value), '{}') " \
	"FROM kafka.relay_describe_table($2::jsonb, source_oid) d, jsonb_each(d) WHERE key IN ('parents', 'bound'))))) " \
	"FROM kafka.relay_table WHERE source_oid = $1::oid AND description ? 'bound'"

static const char excluded_tables[] =
#include "relay/queries/excluded_tables.inc"
;

/* What a survey has read at the source */
typedef struct Survey
{
	const TkRelay *relay;
	bool		retries;		/* it also describes the tables whose obstacles may have gone */
	TkCatalogPart versions;
	const char *tables;			/* the stale ones, as an array of OIDs */
	const char *types;
	const char *facts;			/* NULL: nothing is stale */
} Survey;

/* What the earlier surveys have left.  The texts are in TopMemoryContext, and NULL before the first survey. */
static struct
{
	char	   *snapshot;		/* NULL also after a new round has begun */
	char	   *versions;
	char	   *known;			/* see receiver/survey.sql */
	int64		messages;		/* the stream had brought so many */
	int64		took_ms[2];		/* for reading the versions: the last time, and the time before */
	int64		due_us;
	int64		retry_us;
	int64		all_excluded_us;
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

void
tk_begin_surveys(void)
{
	(void) tk_relay_query("SELECT kafka.relay_discard_readings()", TK_NO_ARGS);
	keep_text(&last.snapshot, NULL);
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

/* Has no transaction ended at the source since the last survey, and do the copies still agree with that survey? */
static bool
is_all_unchanged(Survey *survey, bool has_new_messages)
{
	if (last.snapshot == NULL || strcmp(last.snapshot, tk_text_at(tk_source_query(tk_control,
																				  "SELECT pg_current_snapshot()",
																				  TK_NO_ARGS), 0, 0)) != 0)
		return false;
	return !(has_new_messages || survey->retries) || !find_stale(survey, last.versions);
}

/* Reads the versions, and in the same snapshot the facts about the stale objects. */
static void
read_catalog(Survey *survey)
{
	const char *types = tk_text_at(tk_relay_query(LIST_COPIED_TYPES, TK_NO_ARGS), 0, 0);
	int64		begun_us;

	(void) tk_source_query(tk_control, "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ", TK_NO_ARGS);
	begun_us = tk_now_us();
	survey->versions = tk_read_versions(tk_control, survey->relay, NULL, types);
	last.took_ms[1] = last.took_ms[0];
	last.took_ms[0] = (tk_now_us() - begun_us) / 1000;
	survey->facts = find_stale(survey, survey->versions.json) ?
		tk_read_facts(tk_control, survey->relay, survey->tables, survey->types) : NULL;
	(void) tk_source_query(tk_control, "COMMIT", TK_NO_ARGS);
}

/* Has the source publish the stale tables that need it.  Returns whether there were any. */
static bool
publish_stale_tables(const Survey *survey)
{
	TkTextRows	tables = tk_relay_query(LIST_UNPUBLISHED,
										TK_ARGS(survey->facts, survey->tables, get_known(), survey->versions.json));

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
												survey->versions.json, survey->retries ? "true" : "false",
												psprintf(INT64_FORMAT, tk_last_heartbeat()),
												replaces_discarded ? "true" : "false"));

	keep_text(&last.known, tk_text_at(result, 0, 0));
	return tk_bool_at(result, 0, 1);
}

/* Pipelines must know the excluded tables, to hold back what a migration makes of them (publishing/originals.c). */
static void
note_excluded_tables(const TkRelay *relay, bool is_asked)
{
	bool		lists_all = is_asked || tk_now_us() >= last.all_excluded_us;
	TkTextRows	found = tk_source_query(tk_control, excluded_tables,
										TK_ARGS(relay->exclude, lists_all ? NULL : last.snapshot));

	if (tk_text_at(found, 0, 0) != NULL)
		(void) tk_relay_query("SELECT kafka.relay_note_excluded($1::jsonb)", TK_ARGS(tk_text_at(found, 0, 0)));
	if (lists_all)
		last.all_excluded_us = tk_deadline_in(ALL_EXCLUDED_MS);
}

/* Takes the steps 2 to 5, but for the heartbeat.  Returns whether a reading was queued. */
static bool
compare_catalogs(Survey *survey, bool is_asked, bool replaces_discarded)
{
	bool		has_queued;

	read_catalog(survey);
	if (survey->facts != NULL && publish_stale_tables(survey))
		read_catalog(survey);
	if (survey->relay->exclude != NULL)
		note_excluded_tables(survey->relay, is_asked);
	tk_check_rights();
	has_queued = survey->facts != NULL && queue_reading(survey, replaces_discarded);
	(void) tk_relay_query("SELECT kafka.relay_forget_streamed($1::pg_snapshot)", TK_ARGS(survey->versions.snapshot));
	keep_text(&last.versions, survey->versions.json);
	keep_text(&last.snapshot, survey->versions.snapshot);
	return has_queued;
}

/*
 * The discarded rows are deleted in the transaction that queues their replacements, so a waiting session sees the one
 * or the other.  One slow answer of the source may be an outage, and must not suspend the surveys for an hour.
 */
void
tk_survey_source(const TkRelay *relay, bool is_current)
{
	bool		is_retry_due = tk_now_us() >= last.retry_us;
	Survey		survey = {.relay = relay,.retries = is_retry_due && is_current};
	TkRelayState state;
	bool		has_discarded;
	bool		has_queued = false;

	(void) tk_read_relay_state(&state);
	if (state.survey)
		TK_SET_RELAY_STATE(survey, false);
	if (is_retry_due)
		retry_publishing(relay);
	has_discarded = tk_relay_query(DELETE_DISCARDED, TK_NO_ARGS).nrows > 0;
	if (has_discarded || !is_all_unchanged(&survey, state.messages != last.messages))
		has_queued = compare_catalogs(&survey, state.survey, has_discarded);
	tk_relay_commit();
	last.messages = state.messages;
	last.due_us = tk_deadline_in(Max(SURVEY_MS, PAUSE_FACTOR * Min(last.took_ms[0], last.took_ms[1])));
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
 * RENAME VALUE doesn't wait for writers, so rows with the old label can follow it.  Their records must have that label,
 * as those of a pipeline in the source do, and so the relay's enum gets it back.
 */
static void
add_missing_label(const char *table, const char *label)
{
	TkTextRows	missing = tk_relay_query(FIND_MISSING_LABEL, TK_ARGS(label));

	if (missing.nrows == 0)
		return;
	(void) tk_relay_query(tk_text_at(missing, 0, 0), TK_NO_ARGS);
	(void) tk_relay_query(DOUBT_USERS_OF_TYPE, TK_ARGS(table, tk_text_at(missing, 0, 1)));
}

/*
 * A Relation message shows neither the labels and attributes of types nor the bound of a partition.  A reading would
 * be followed only after the change at which the apply worker fails, so these descriptions don't wait in the queue.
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
	else if (ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_DATA_EXCEPTION)
		(void) tk_relay_query("SELECT kafka.relay_follow($1::jsonb)",
							  TK_ARGS(tk_describe_types_of(tk_control, relay, table)));
	add_missing_label(table, error->label);
}
