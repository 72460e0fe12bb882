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
	{"min.compaction.lag.ms", offsetof(TkTopicSettings, min_lag_ms), 0},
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
tk_records_expire(const TkTopicSettings *settings)
{
	return settings->deletes && (settings->retention_ms >= 0 || settings->retention_bytes >= 0);
}
