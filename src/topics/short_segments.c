/*
 * short_segments.c
 *	  Takes back the short segment.ms with which kafka.rebuild() ends a topic's segments.
 *
 * With that setting a busy partition gets two segments a second, and its broker runs out of memory maps within hours.
 * A crash or an outage can keep the session from taking it back.  But only a worker's records make segments, and each
 * worker asks for its topics' settings from time to time.  So the worker resets the setting wherever it finds it
 * (worker/topic_ids.c), to the value that the session has stored before the change.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "utils/builtins.h"

#include "own_catalog/rows.h"
#include "own_catalog/statement.h"
#include "tables/table_topic.h"
#include "topics/short_segments.h"
#include "topics/topic_history.h"
#include "topics/topic_wish.h"

/* What a new compacted topic gets with Kafka's default retention */
#define COMPACTED_SEGMENT_MS INT64CONST(86400000)

TkTopicSpec
tk_make_segment_spec(int64 ms)
{
	TkTopicSpec spec = {0};

	tk_add_to_spec(&spec, "segment.ms", ms > 0 ? psprintf(INT64_FORMAT, ms) : NULL);
	return spec;
}

void
tk_store_segment_time(const TkDefinition *d, const char *topic, int64 ms)
{
	static TkStatement update = {
		"UPDATE kafka.written_topic SET segment_ms = $3 WHERE pipeline_id = $1 AND topic = $2",
		3, {INT4OID, TEXTOID, INT8OID}, NULL
	};
	Datum		values[] = {Int32GetDatum(d->pipeline_id), CStringGetTextDatum(topic), Int64GetDatum(ms)};

	(void) tk_execute(&update, values, NULL, false);
}

/* Returns the segment.ms that the option topic_config has for a table in this topic, or NULL. */
static const char *
find_given_time(const TkDefinition *d, const char *topic)
{
	ListCell   *lc;

	foreach(lc, tk_find_sent_tables(d, tk_published_oids(d)))
	{
		const TkSentTable *table = lfirst(lc);

		if (strcmp(tk_topic_of_table(d, table->relid, table->entry), topic) == 0)
			return tk_find_topic_config(table->options, table->entry, "segment.ms");
	}
	return NULL;
}

/* Nothing is stored if version 2.0 has left the setting, or if a relay has lost its disk since. */
int64
tk_find_usual_segment_time(const TkDefinition *d, const char *topic, const TkTopicSettings *settings)
{
	const TkRow *row = tk_find_written_topic(d, topic);
	const char *given;

	if (row != NULL && !tk_is_null(row, "segment_ms"))
		return DatumGetInt64(tk_get_value(row, "segment_ms"));
	if ((given = find_given_time(d, topic)) != NULL)
		return strtoll(given, NULL, 10);
	return tk_marker_interval(settings) > 0 ? COMPACTED_SEGMENT_MS : 0;
}
