/*
 * kafka_topic_ids.c
 *	  Asks for the ids of topics: see kafka_topic_ids.h.
 */
#include <stdlib.h>
#include <string.h>

#include "kafka/wire/kafka_call.h"
#include "kafka/wire/kafka_topic_ids.h"

/* Kafka allows no longer name. */
#define NAME_MAX_LENGTH 249

static const TkApi metadata_api = {3, 10, true, "Metadata", TK_BUFFER_MAX};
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

static void
put_request(TkBuffer *body, const TkTopicId *ids, int n)
{
	tk_buffer_reset(body, TK_SMALL_ANSWER);
	tk_put_uvarint(body, (uint32_t) n + 1);
	for (int i = 0; i < n; i++)
	{
		tk_buffer_append(body, (const char *) no_id, sizeof(no_id));
		tk_put_compact_string(body, ids[i].topic);
		tk_put_uvarint(body, 0);	/* no tags */
	}
	tk_put_i8(body, 0);			/* don't create topics */
	tk_put_i8(body, 0);			/* don't list our permissions on the cluster, */
	tk_put_i8(body, 0);			/* nor those on the topics */
	tk_put_uvarint(body, 0);
}

static void
skip_brokers(TkAnswer *answer)
{
	size_t		len;

	for (int n = tk_get_compact_count(answer, 11); n > 0 && !answer->bad; n--)
	{
		(void) tk_get_i32(answer);	/* id */
		(void) tk_get_compact_string(answer, &len); /* host */
		(void) tk_get_i32(answer);	/* port */
		(void) tk_get_compact_string(answer, &len); /* rack */
		tk_skip_tags(answer);
	}
}

static void
skip_partitions(TkAnswer *answer)
{
	for (int n = tk_get_compact_count(answer, 18); n > 0 && !answer->bad; n--)
	{
		(void) tk_get_bytes(answer, 14);	/* error, number, leader and its epoch */
		for (int list = 0; list < 3; list++)	/* all replicas, those in sync, those offline */
			(void) tk_get_bytes(answer, 4 * (size_t) tk_get_compact_count(answer, 4));
		tk_skip_tags(answer);
	}
}

/* Reads a topic's name, and returns its entry.  An answer that names another topic is bad. */
static TkTopicId *
read_name(TkAnswer *answer, TkTopicId *ids, int n)
{
	char		copy[NAME_MAX_LENGTH + 1] = {0};
	TkTopicId	key = {.topic = copy};
	size_t		len;
	const char *name = tk_get_compact_string(answer, &len);
	TkTopicId  *found;

	if (name != NULL && len < sizeof(copy))
		memcpy(copy, name, len);
	found = bsearch(&key, ids, (size_t) n, sizeof(TkTopicId), compare_topics);
	answer->bad |= found == NULL;
	return found;
}

static void
read_topic(TkAnswer *answer, TkTopicId *ids, int n)
{
	int			code = tk_get_i16(answer);
	TkTopicId  *topic = read_name(answer, ids, n);
	const char *id = tk_get_bytes(answer, TK_TOPIC_ID_SIZE);

	(void) tk_get_bytes(answer, 1); /* is it internal? */
	skip_partitions(answer);
	(void) tk_get_i32(answer);	/* permissions */
	tk_skip_tags(answer);
	if (topic == NULL || answer->bad)
		return;
	memcpy(topic->id, code == 0 ? (const unsigned char *) id : no_id, TK_TOPIC_ID_SIZE);
	topic->told = tk_is_topic_id(topic->id) || code == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
}

static TkStep
ask_once(TkCall *call, TkTopicId *ids, int n)
{
	TkConnection *c;
	TkAnswer	answer;
	size_t		len;

	for (int i = 0; i < n; i++)
		ids[i].told = false;
	put_request(&call->rpc->body, ids, n);
	c = tk_call_ask_any(call, &metadata_api, &answer);
	if (c == NULL)
		return TK_STEP_AGAIN;
	(void) tk_get_i32(&answer); /* throttle time */
	skip_brokers(&answer);
	(void) tk_get_compact_string(&answer, &len);	/* cluster id */
	(void) tk_get_i32(&answer); /* controller */
	for (int left = tk_get_compact_count(&answer, 26); left > 0 && !answer.bad; left--)
		read_topic(&answer, ids, n);
	(void) tk_get_i32(&answer); /* permissions */
	tk_skip_tags(&answer);
	return tk_call_accept(call, c, &metadata_api, &answer) ? TK_STEP_DONE : TK_STEP_AGAIN;
}

TkKafkaStatus
tk_rpc_topic_ids(TkRpc *rpc, TkTopicId *ids, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkCall		call;

	qsort(ids, (size_t) n, sizeof(TkTopicId), compare_topics);
	tk_call_begin(&call, rpc, "asking for the ids of topics", wait, error);
	while (ask_once(&call, ids, n) == TK_STEP_AGAIN && tk_call_again(&call))
		continue;
	for (int i = 0; i < n && call.error->status != TK_KAFKA_OK; i++)
		ids[i].told = false;
	return call.error->status;
}
