/*
 * kafka_topic_ids.c
 *	  Asks for the ids of topics: see kafka_topic_ids.h.
 */
#include <stdlib.h>
#include <string.h>

#include "kafka/wire/kafka_metadata.h"
#include "kafka/wire/kafka_topic_ids.h"

static const unsigned char no_id[TK_TOPIC_ID_SIZE] = {0};

bool
tk_is_topic_id(const unsigned char id[TK_TOPIC_ID_SIZE])
{
	return memcmp(id, no_id, TK_TOPIC_ID_SIZE) != 0;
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
	TkMetadata	m = {.version = TK_METADATA_IDS,.names = &names};
	TkKafkaStatus status;

	if (names.names == NULL)
		return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
	qsort(ids, (size_t) n, sizeof(TkTopicId), compare_topics);
	for (int i = 0; i < n; i++)
		names.names[i] = ids[i].topic;
	status = tk_call_run(rpc, "asking for the ids of topics", tk_metadata_ask, &m, wait, error);
	for (int i = 0; i < n && status == TK_KAFKA_OK; i++)
	{
		memcpy(ids[i].id, m.topics[i].id, TK_TOPIC_ID_SIZE);
		ids[i].told = tk_is_topic_id(ids[i].id) || m.topics[i].code == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
	}
	tk_metadata_free(&m);
	free(names.names);
	return status;
}
