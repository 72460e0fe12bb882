/*
 * kafka_settings.c
 *	  The settings of a topic that matter to a pipeline, as a broker tells them.
 *
 * DescribeConfigs tells them of a topic that exists, and CreateTopics of one that would be created.  Both answers are
 * read here, whether librdkafka or a connection of our own has brought them.
 */
#include <stdlib.h>
#include <string.h>

#include "kafka/kafka_result.h"
#include "kafka/kafka_settings.h"

#define POLICY "cleanup.policy"
#define MIN_LAG "min.compaction.lag.ms"

/* Kafka writes "unlimited" as the largest number.  A sum of a few times below this one can't overflow. */
#define CENTURY_MS INT64_C(3155760000000)

static const struct
{
	const char *name;
	size_t		offset;
	int64_t		least;
}			numbers[TK_TOPIC_SETTINGS - 1] = {
	{"max.message.bytes", offsetof(TkTopicSettings, max_batch), 0},
	{"min.insync.replicas", offsetof(TkTopicSettings, min_insync), 0},
	{"retention.ms", offsetof(TkTopicSettings, retention_ms), -1},
	{"retention.bytes", offsetof(TkTopicSettings, retention_bytes), -1},
	{MIN_LAG, offsetof(TkTopicSettings, min_lag_ms), 0},
	{"max.compaction.lag.ms", offsetof(TkTopicSettings, max_lag_ms), 0},
	{"delete.retention.ms", offsetof(TkTopicSettings, tombstone_ms), 0},
	{"segment.ms", offsetof(TkTopicSettings, segment_ms), 0}
};

const char *
tk_name_topic_setting(int i)
{
	return i == 0 ? POLICY : numbers[i - 1].name;
}

static bool
is_named(const char *name, size_t len, const char *wanted)
{
	return len == strlen(wanted) && memcmp(name, wanted, len) == 0;
}

void
tk_note_topic_setting(TkTopicSettings *settings, const char *name, size_t name_len, const char *value, size_t len)
{
	char		text[64];

	if (name == NULL || value == NULL)
		return;
	tk_printable(text, sizeof(text), value, len);
	if (is_named(name, name_len, POLICY))
	{
		settings->cleanup = strstr(text, "compact") != NULL ? TK_CLEANUP_COMPACT : TK_CLEANUP_DELETE;
		settings->deletes = strstr(text, "delete") != NULL;
	}
	settings->has_min_lag |= is_named(name, name_len, MIN_LAG);
	for (int i = 0; i < TK_TOPIC_SETTINGS - 1; i++)
	{
		int64_t		number;

		if (!is_named(name, name_len, numbers[i].name))
			continue;
		number = strtoll(text, NULL, 10);
		*(int64_t *) ((char *) settings + numbers[i].offset) = number > numbers[i].least ? number : numbers[i].least;
	}
}

bool
tk_are_same_settings(const TkTopicSettings *a, const TkTopicSettings *b)
{
	for (int i = 0; i < TK_TOPIC_SETTINGS - 1; i++)
	{
		if (memcmp((const char *) a + numbers[i].offset, (const char *) b + numbers[i].offset, sizeof(int64_t)) != 0)
			return false;
	}
	return a->cleanup == b->cleanup && a->deletes == b->deletes;
}

bool
tk_records_expire(const TkTopicSettings *settings)
{
	return settings->deletes && (settings->retention_ms >= 0 || settings->retention_bytes >= 0);
}

/* The cleaner's limit also ends the segments of a compacted topic. */
int64_t
tk_marker_interval(const TkTopicSettings *settings)
{
	if (settings->cleanup != TK_CLEANUP_COMPACT || settings->max_lag_ms <= 0 || settings->max_lag_ms >= CENTURY_MS)
		return 0;
	return settings->segment_ms > 0 && settings->segment_ms < settings->max_lag_ms ? settings->segment_ms :
		settings->max_lag_ms;
}

/*
 * Retention takes a segment when its newest record has expired.  Compaction needs two cleanings.  The first removes the
 * row and dates its tombstone, which has the key.  The second follows delete.retention.ms later, but only when a segment
 * that the first has left is due.  Each may wait for the end of a segment.
 */
int64_t
tk_erasure_deadline(const TkTopicSettings *settings, bool has_tombstones)
{
	int64_t		interval = tk_marker_interval(settings);
	int64_t		deadline = TK_NO_DEADLINE;
	int64_t		by_cleaner;

	if (settings->deletes && settings->retention_ms >= 0 && settings->retention_ms < CENTURY_MS &&
		settings->segment_ms < CENTURY_MS)
		deadline = settings->retention_ms + settings->segment_ms;
	if (!has_tombstones || interval == 0 || settings->tombstone_ms >= CENTURY_MS)
		return deadline;
	by_cleaner = 2 * settings->max_lag_ms - settings->min_lag_ms + settings->tombstone_ms + 4 * interval;
	return by_cleaner < deadline ? by_cleaner : deadline;
}
