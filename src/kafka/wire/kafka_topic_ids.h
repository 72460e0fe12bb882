/*
 * kafka_topic_ids.h
 *	  Asks for what can change in a topic without our doing: its id, its number of partitions and its
 *	  settings.  A topic that is deleted and created again has another id.  A poll also asks where the
 *	  partitions end, and writes a marker into those that need one.
 *
 * Topics have ids from Metadata 10 on, which is Kafka 2.8.  With other brokers every topic that exists gets the same
 * placeholder as its id.  Results are as in kafka_rpc.h.
 */
#ifndef TK_KAFKA_TOPIC_IDS_H
#define TK_KAFKA_TOPIC_IDS_H

#include "kafka/wire/kafka_survey.h"
#include "kafka/wire/kafka_topics.h"
#include "records/buffer.h"

typedef struct TkTopicId
{
	const char *topic;			/* the caller's */
	bool		told;			/* false: we may not see the topic */
	unsigned char id[TK_TOPIC_ID_SIZE]; /* zeros: there is no such topic */
	int			partitions;
	char		cluster[TK_CLUSTER_ID_SIZE];	/* the id of the cluster that has answered; "": it has none */

	/* Only a poll asks for the settings. */
	bool		config_denied;	/* the ACL DescribeConfigs is missing; if the caller sets this, it isn't tried */
	TkTopicSettings settings;

	bool		is_written;		/* the caller's */
} TkTopicId;

/* A thread that asks about topics, so that its owner never waits for Kafka */
typedef struct TkTopicPoll
{
	TkRpc	   *rpc;			/* nobody else may use it meanwhile */
	TkTopicId  *ids;
	int			n;
	bool		asks_settings;
	TkKafkaError error;			/* of the question about the ids */
	TkPartitionEnds ends;		/* of the topics in "ids", sorted; none if a leader hasn't answered */
	const char *marker_id;		/* for the markers in idle partitions of written topics (kafka_segments.h) */
	int64_t		marked_ms;		/* when a poll has last looked for such partitions; 0: never */
	TkKafkaError marker_error;
	TkThread	thread;
} TkTopicPoll;

/* Sorts the array by its topics, of which none may repeat, and fills in the rest if it returns OK. */
extern TkKafkaStatus tk_rpc_topic_ids(TkRpc *rpc, TkTopicId *ids, int n, const TkKafkaWait *wait, TkKafkaError *error);

/* Replaces the buffer's contents by the names of all topics that we may see, each with a terminator. */
extern TkKafkaStatus tk_rpc_topic_names(TkRpc *rpc, TkBuffer *names, const TkKafkaWait *wait, TkKafkaError *error);

/*
 * Starts the thread, and returns false if that fails.  The poll, its array and the names must stay until tk_end_poll()
 * has returned true, which it does without waiting.  What Kafka has not told by then is left as it was.
 */
extern bool tk_begin_poll(TkTopicPoll *poll);
extern bool tk_end_poll(TkTopicPoll *poll);

/* Is this the id of a topic, and not zeros? */
extern bool tk_is_topic_id(const unsigned char id[TK_TOPIC_ID_SIZE]);

/* Does this stand for an id that the broker hasn't told? */
extern bool tk_is_placeholder_id(const unsigned char id[TK_TOPIC_ID_SIZE]);

#endif							/* TK_KAFKA_TOPIC_IDS_H */
