/*
 * kafka_topic_ids.c
 *	  Asks for the ids, partitions, ends and settings of topics.
 *
 * One Metadata request tells the ids and partitions of all topics.  The settings are asked for in batches.
 */
#include <stdlib.h>
#include <string.h>

#include "kafka/wire/kafka_markers.h"
#include "kafka/wire/kafka_metadata.h"
#include "kafka/wire/kafka_segments.h"
#include "kafka/wire/kafka_topic_ids.h"

#define SETTINGS_AT_A_TIME	200
#define POLL_REQUEST_MS		10000
#define LOOKS_IN_INTERVAL	8
#define THREAD_STACK		((size_t) 512 * 1024)

static const unsigned char no_id[TK_TOPIC_ID_SIZE] = {0};

/* This is stored in kafka.written_topic, so it must not change. */
static const unsigned char placeholder[TK_TOPIC_ID_SIZE] = {0xff};

bool
tk_is_topic_id(const unsigned char id[TK_TOPIC_ID_SIZE])
{
	return memcmp(id, no_id, TK_TOPIC_ID_SIZE) != 0;
}

bool
tk_is_placeholder_id(const unsigned char id[TK_TOPIC_ID_SIZE])
{
	return memcmp(id, placeholder, TK_TOPIC_ID_SIZE) == 0;
}

static int
compare_topics(const void *a, const void *b)
{
	return strcmp(((const TkTopicId *) a)->topic, ((const TkTopicId *) b)->topic);
}

TkKafkaStatus
tk_rpc_topic_ids(TkRpc *rpc, TkTopicId *ids, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkTopicList names = {calloc((size_t) n + 1, sizeof(char *)), n};
	TkMetadata	m = {.api = &tk_api_metadata_ids,.names = &names};
	TkKafkaStatus status;

	if (names.names == NULL)
		return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
	qsort(ids, (size_t) n, sizeof(TkTopicId), compare_topics);
	for (int i = 0; i < n; i++)
		names.names[i] = ids[i].topic;
	status = tk_call_run(rpc, "asking for the ids of topics", tk_metadata_ask, &m, wait, error);
	for (int i = 0; i < n && status == TK_KAFKA_OK; i++)
	{
		bool		lacks_id = m.topics[i].code == 0 && m.topics[i].partitions > 0 && !tk_is_topic_id(m.topics[i].id);

		memcpy(ids[i].id, lacks_id ? placeholder : m.topics[i].id, TK_TOPIC_ID_SIZE);
		memcpy(ids[i].cluster, m.cluster, TK_CLUSTER_ID_SIZE);
		ids[i].partitions = m.topics[i].partitions;
		ids[i].told = tk_is_topic_id(ids[i].id) || m.topics[i].code == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
	}
	tk_metadata_free(&m);
	free(names.names);
	return status;
}

TkKafkaStatus
tk_rpc_topic_names(TkRpc *rpc, TkBuffer *names, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkMetadata	m = {.api = &tk_api_metadata_ids,.all_names = names};
	TkKafkaStatus status = tk_call_run(rpc, "listing topics", tk_metadata_ask, &m, wait, error);

	tk_metadata_free(&m);
	return names->failed ? tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory") : status;
}

/* Asks for the settings of the next topics from *next on.  Returns false if Kafka doesn't answer. */
static bool
ask_for_settings(const TkTopicPoll *poll, int *next, const TkKafkaWait *wait)
{
	TkTopicSurvey surveys[SETTINGS_AT_A_TIME] = {0};
	TkTopicId  *asked[SETTINGS_AT_A_TIME];
	int			n = 0;

	for (; *next < poll->n && n < SETTINGS_AT_A_TIME; (*next)++)
	{
		asked[n] = &poll->ids[*next];
		if (!tk_is_topic_id(asked[n]->id) || asked[n]->config_denied)
			continue;
		surveys[n].topic = asked[n]->topic;
		surveys[n++].may_read_config = true;
	}
	if (n > 0 && tk_survey_reading_config(poll->rpc, surveys, n, wait, NULL) != TK_KAFKA_OK)
		return false;
	for (int i = 0; i < n; i++)
	{
		asked[i]->config_denied = !surveys[i].may_read_config;
		asked[i]->settings = surveys[i].settings;
	}
	return true;
}

static void
ask_for_ends(TkTopicPoll *poll, const TkKafkaWait *wait)
{
	TkTopicList topics = {calloc((size_t) poll->n + 1, sizeof(char *)), poll->n};

	if (topics.names == NULL)
		return;
	for (int i = 0; i < poll->n; i++)
		topics.names[i] = poll->ids[i].topic;
	if (tk_rpc_partition_ends(poll->rpc, &topics, wait, &poll->ends, NULL) != TK_KAFKA_OK)
		tk_partition_ends_free(&poll->ends);
	free((void *) topics.names);
}

/* Lists the written topics with the least interval of markers above "above", and returns it.  0: there is none. */
static int64_t
list_next_interval(const TkTopicPoll *poll, int64_t above, TkTopicList *topics)
{
	int64_t		least = 0;

	for (const TkTopicId *id = poll->ids; id < poll->ids + poll->n; id++)
	{
		int64_t		interval = id->is_written ? tk_marker_interval(&id->settings) : 0;

		if (interval <= above || (least != 0 && interval > least))
			continue;
		if (interval != least)
			topics->n = 0;
		least = interval;
		topics->names[topics->n++] = id->topic;
	}
	return least;
}

/* With the default settings this asks Kafka every three hours.  After a failure the next poll tries again. */
static void
mark_idle_partitions(TkTopicPoll *poll, const TkKafkaWait *wait)
{
	TkTopicList topics = {calloc((size_t) poll->n + 1, sizeof(char *)), 0};
	int64_t		interval = topics.names != NULL ? list_next_interval(poll, 0, &topics) : 0;

	if (interval > 0 && (poll->marked_ms == 0 || tk_now_ms() - poll->marked_ms >= interval / LOOKS_IN_INTERVAL))
	{
		while (interval > 0 &&
			   tk_rpc_mark_idle_partitions(poll->rpc, poll->marker_id, &topics, interval, wait,
										   &poll->marker_error) == TK_KAFKA_OK)
			interval = list_next_interval(poll, interval, &topics);
		if (interval == 0 || poll->marker_error.cause == TK_CAUSE_AUTHORIZATION)
			poll->marked_ms = tk_now_ms();
	}
	free((void *) topics.names);
}

static void
run_poll(void *data)
{
	static const TkKafkaWait wait = {POLL_REQUEST_MS, NULL};
	TkTopicPoll *poll = data;
	bool		answers = true;

	tk_partition_ends_free(&poll->ends);
	(void) tk_ok(&poll->error);
	if (tk_rpc_topic_ids(poll->rpc, poll->ids, poll->n, &wait, &poll->error) != TK_KAFKA_OK)
		return;
	for (int next = 0; poll->asks_settings && answers && next < poll->n;)
		answers = ask_for_settings(poll, &next, &wait);
	ask_for_ends(poll, &wait);
	if (poll->asks_settings && answers)
		mark_idle_partitions(poll, &wait);
}

bool
tk_begin_poll(TkTopicPoll *poll)
{
	return tk_thread_start(&poll->thread, THREAD_STACK, run_poll, NULL, poll) == 0;
}

bool
tk_end_poll(TkTopicPoll *poll)
{
	return tk_thread_await(&poll->thread, 0) && tk_thread_end(&poll->thread, 0);
}
