/*
 * survey.c
 *	  Finds the migrations that no event trigger has reported: see survey.h.
 *
 * A relay may have no event triggers, they can be disabled, and Supabase skips them for superusers.  So the supervisor
 * compares the digests of the descriptions on both sides, and has the source send those that differ.  A full survey
 * describes every table, which is slow.  So the brief surveys in between describe only the tables and types that have
 * new catalog rows.
 *
 * After a migration of many partitions all their digests differ until the relay has followed it.  Asking for each of
 * them would take quadratic time, because each comes with its parent's list of partitions.  So if many objects differ,
 * the stream must pass the survey first, and only the objects that it hasn't described are asked for.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/pg_compat.h"
#include "relay/source.h"
#include "relay/survey.h"
#include "relay/trouble.h"
#include "relay/watch.h"

/* The least time between two full surveys: usually, and while an event trigger is disabled */
#define SURVEY_MS TK_PAUSE(30000)
#define URGENT_SURVEY_MS TK_PAUSE(3000)

/* The same for surveys of what is new, and for the tables that wait for a description */
#define BRIEF_SURVEY_MS TK_PAUSE(1000)
#define RETRY_MS TK_PAUSE(2000)

#define MANY_DIFFERENCES 30

/* The second column is the oldest transaction whose catalog rows this survey may not see. */
#define LIST_OBJECTS \
	"SELECT coalesce(json_agg(o), '[]'), pg_snapshot_xmin(pg_current_snapshot())::xid, pg_current_wal_lsn() " \
	"FROM kafka_relay_NAME.list_objects($1) o"

/* Version 1.4 could detach a copy wrongly, so a copy has no digest here if it lacks the parent of its description. */
#define OWN_DIGESTS \
	"(SELECT 'table', t.source_oid, CASE WHEN p.source_oid IS NULL OR i.inhrelid IS NOT NULL " \
	"THEN t.description ->> 'digest' END FROM kafka.relay_table t " \
	"LEFT JOIN kafka.relay_table p ON p.source_oid = (t.description #>> '{parents, 0}')::oid " \
	"LEFT JOIN pg_inherits i ON i.inhrelid = t.\"table\" AND i.inhparent = p.\"table\" UNION ALL " \
	"SELECT 'type', source_oid, description ->> 'digest' FROM kafka.relay_type) r (kind, id, digest) "

#define GIVEN_OBJECTS \
	"ROWS FROM (jsonb_to_recordset($1::jsonb) AS (kind text, id oid, digest text, misplaced boolean)) " \
	"WITH ORDINALITY s (kind, id, digest, misplaced, place) "

/*
 * The objects whose descriptions differ or are missing on either side: dropped tables first, and dropped types last.
 * $2: whether the source has listed all its objects.
 */
#define FIND_DIFFERENCES \
	"SELECT kind, id, r.digest, misplaced FROM " GIVEN_OBJECTS "FULL JOIN " OWN_DIGESTS \
	"USING (kind, id) WHERE (kind = 'table' OR r.id IS NOT NULL) AND (place IS NOT NULL OR $2::boolean) " \
	"AND s.digest IS DISTINCT FROM r.digest ORDER BY coalesce(place, CASE kind WHEN 'table' THEN 0 END)"

#define DIFFERENCES_AS_JSON "SELECT coalesce(json_agg(d), '[]') FROM (" FIND_DIFFERENCES ") d"

/* These two take the differences as JSON.  A misplaced table can't wait, because its changes may fail or be lost. */
#define FIND_MISPLACED "SELECT kind, id FROM " GIVEN_OBJECTS "WHERE misplaced ORDER BY place"
#define FIND_UNDESCRIBED \
	"SELECT kind, id FROM " GIVEN_OBJECTS "LEFT JOIN " OWN_DIGESTS "USING (kind, id) " \
	"WHERE misplaced IS NOT TRUE AND s.digest IS NOT DISTINCT FROM r.digest ORDER BY place"

/*
 * The tables that the source couldn't publish, whose obstacle may have gone, whose missing type has come, that a
 * Relation message has altered, or that were too busy to get a replica identity
 */
#define FIND_WAITING \
	"SELECT 'table', source_oid FROM kafka.relay_table " \
	"WHERE doubt IS NOT NULL AND (obstacle IS NOT NULL OR NOT description ? 'membership') " \
	"OR obstacle_hint IS NOT NULL AND EXISTS (SELECT FROM jsonb_array_elements(description -> 'missing_types') t " \
	"WHERE kafka.relay_find_type(t) IS NOT NULL) " \
	"OR NOT description ? 'digest' OR description ? 'awaits_identity'"

/* The tables that the relay excludes, with their columns.  $2: only those that are new since this horizon; or NULL. */
#define LIST_EXCLUDED \
	"SELECT json_agg(t) FROM (SELECT n.nspname AS schema, c.relname AS table, c.oid AS source_oid, ARRAY(" \
	"SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) AS columns " \
	"FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'p') " \
	"AND NOT c.relispartition AND c.relpersistence <> 't' AND (age(c.xmin) <= age($2::xid)) IS NOT FALSE " \
	"AND n.nspname || '.' || c.relname ~* ('^(?:' || $1 || ')$')) t"

#define DESCRIBE_TYPES \
	"SELECT jsonb_build_object('descriptions', ARRAY(SELECT d || '{\"altered\": true}' " \
	"FROM kafka_relay_NAME.describe_table($1) d WHERE d ->> 'is' = 'type'))"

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
	"description - '{parents, bound, digest}'::text[] || $2::jsonb))) FROM kafka.relay_table " \
	"WHERE source_oid = $1::oid AND description ? 'bound'"
#define DESCRIBE_BOUND \
	"SELECT coalesce(jsonb_object_agg(key, value), '{}') FROM kafka_relay_NAME.describe_table($1) d, jsonb_each(d) " \
	"WHERE key IN ('parents', 'bound')"

/* When a kind of survey has last ended, and how long the source has worked for it */
typedef struct Survey
{
	int64		ended_us;
	int64		took_ms[2];		/* the last time, and the time before */
	char	   *postponed;		/* differences as JSON, or NULL */
	XLogRecPtr	position;		/* ... which wait until the stream is here */
} Survey;

static Survey full;
static Survey brief;
static XLogRecPtr wal_end;		/* of the source, at the last survey */
static char horizon[16] = "";	/* a transaction id of the source; all older DDL has been surveyed */

/* The new descriptions come through the stream, so one that was on its way already does no harm. */
static void
ask_for_descriptions(const TkRelay *relay, TkTextRows objects)
{
	tk_relay_commit();
	tk_ask_for_descriptions(tk_control, relay, objects);
}

static void
postpone_differences(const TkRelay *relay, Survey *survey, const char *objects)
{
	const char *differences = tk_text_at(tk_relay_query(DIFFERENCES_AS_JSON,
														TK_ARGS(objects, survey == &full ? "true" : "false")), 0, 0);

	if (survey->postponed == NULL)
	{
		survey->postponed = MemoryContextStrdup(TopMemoryContext, differences);
		survey->position = wal_end;
	}
	ask_for_descriptions(relay, tk_relay_query(FIND_MISPLACED, TK_ARGS(differences)));
}

/* After a failover or an upgrade the source may not come to the position for long, and its WAL then ends earlier. */
static void
resume_differences(const TkRelay *relay, Survey *survey)
{
	TkRelayState state;
	TkTextRows	undescribed;

	(void) tk_read_relay_state(&state);
	if (survey->postponed == NULL || (state.heartbeat < survey->position && survey->position <= wal_end))
		return;
	undescribed = tk_relay_query(FIND_UNDESCRIBED, TK_ARGS(survey->postponed));
	pfree(survey->postponed);
	survey->postponed = NULL;
	ask_for_descriptions(relay, undescribed);
}

/* Pipelines must know the excluded tables, to hold back what a migration makes of them (publishing/originals.c). */
static void
note_excluded_tables(const TkRelay *relay, bool is_full)
{
	TkTextRows	found = tk_ask_source(tk_control, relay, LIST_EXCLUDED, TK_ARGS(relay->exclude, is_full ? NULL : horizon));

	if (tk_text_at(found, 0, 0) != NULL)
		(void) tk_relay_query("SELECT kafka.relay_note_excluded($1::jsonb)", TK_ARGS(tk_text_at(found, 0, 0)));
}

/* The horizon stays while differences are postponed, because the stream may bring only some of a table's DDL. */
static void
compare_catalogs(const TkRelay *relay, Survey *survey, bool may_postpone)
{
	int64		begun_us = tk_now_us();
	TkTextRows	found = tk_ask_source(tk_control, relay, LIST_OBJECTS, TK_ARGS(survey == &full ? NULL : horizon));
	const char *objects = tk_text_at(found, 0, 0);
	TkTextRows	differences = {0};

	tk_check_rights();
	survey->took_ms[1] = survey->took_ms[0];
	survey->took_ms[0] = (tk_now_us() - begun_us) / 1000;
	wal_end = tk_parse_lsn(tk_text_at(found, 0, 2));
	if (relay->exclude != NULL)
		note_excluded_tables(relay, survey == &full);
	if (survey == &full || strcmp(objects, "[]") != 0)
		differences = tk_relay_query(FIND_DIFFERENCES, TK_ARGS(objects, survey == &full ? "true" : "false"));
	if (may_postpone && differences.nrows >= MANY_DIFFERENCES)
		postpone_differences(relay, survey, objects);
	else
	{
		ask_for_descriptions(relay, differences);
		strlcpy(horizon, tk_text_at(found, 0, 1), sizeof(horizon));
	}
	survey->ended_us = tk_now_us();
}

/*
 * A survey that pauses "factor" times as long as it takes uses this fraction of one of the source's cores.  One slow
 * answer may be an outage, which must not suspend the surveys for an hour.
 */
static bool
is_due(const Survey *survey, int64 least_ms, int factor)
{
	int64		took_ms = Min(survey->took_ms[0], survey->took_ms[1]);

	return survey->ended_us == 0 || tk_now_us() >= survey->ended_us + Max(least_ms, factor * took_ms) * 1000;
}

static bool
is_full_survey_due(void)
{
	return tk_are_triggers_enabled() ? is_due(&full, SURVEY_MS, 100) : is_due(&full, URGENT_SURVEY_MS, 10);
}

/*
 * While the stream is stalled or far behind, a full survey would ask for the same descriptions again and again.  Brief
 * surveys go on, because the source's UPDATEs fail until a table without a replica identity has been found.
 */
void
tk_survey_source(const TkRelay *relay, bool is_asked, bool is_current)
{
	static int64 retry_us = 0;

	if (is_asked || horizon[0] == '\0' || (is_current && is_full_survey_due()))
	{
		TK_SET_RELAY_STATE(survey, false);
		compare_catalogs(relay, &full, !is_asked && horizon[0] != '\0');
	}
	else if (is_due(&brief, BRIEF_SURVEY_MS, 50))
		compare_catalogs(relay, &brief, true);
	resume_differences(relay, &full);
	resume_differences(relay, &brief);
	if (is_current && tk_now_us() >= retry_us)
	{
		int64		begun_us = tk_now_us();

		ask_for_descriptions(relay, tk_relay_query(FIND_WAITING, TK_NO_ARGS));
		retry_us = tk_deadline_in(Max(RETRY_MS, (tk_now_us() - begun_us) / 100));
	}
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
 * A Relation message shows neither the labels and attributes of types nor the bound of a partition.  A description in
 * the stream would come only after the change at which the apply worker fails, so these go past the stream.
 */
void
tk_follow_failed_table(const TkRelay *relay, const TkApplyError *error)
{
	const char *table = psprintf("%u", error->table);
	TkTextRows	messages = {0};

	if (!OidIsValid(error->table) || error->sqlerrcode == 0 || tk_is_passing_error(error->sqlerrcode))
		return;
	if (error->sqlerrcode == ERRCODE_CHECK_VIOLATION)
	{
		const char *bound = tk_text_at(tk_ask_source(tk_control, relay, DESCRIBE_BOUND, TK_ARGS(table)), 0, 0);

		(void) tk_relay_query(FOLLOW_BOUND, TK_ARGS(table, bound));
	}
	else if (error->sqlerrcode == ERRCODE_PROGRAM_LIMIT_EXCEEDED)
		(void) tk_relay_query("SELECT kafka.relay_drop_range_indexes(ARRAY[\"table\"], NULL) FROM kafka.relay_table "
							  "WHERE source_oid = $1::oid", TK_ARGS(table));
	else if (ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_DATA_EXCEPTION)
		messages = tk_ask_source(tk_control, relay, DESCRIBE_TYPES, TK_ARGS(table));
	for (int i = 0; i < messages.nrows; i++)
		(void) tk_relay_query("SELECT kafka.relay_follow($1::jsonb)", TK_ARGS(tk_text_at(messages, i, 0)));
	add_missing_label(table, error->label);
}
