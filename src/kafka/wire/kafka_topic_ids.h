/*
 * kafka_topic_ids.h
 *	  Asks for the ids of topics.  A topic that is deleted and created again has another one.
 *
 * It uses Metadata v10, which brokers know from 2.8 on, and has the results of kafka_rpc.h.
 */
#ifndef TK_KAFKA_TOPIC_IDS_H
#define TK_KAFKA_TOPIC_IDS_H

#include "kafka/wire/kafka_rpc.h"

#define TK_TOPIC_ID_SIZE 16

typedef struct TkTopicId
{
	const char *topic;			/* the caller's */
	bool		told;			/* false: we may not see the topic, or the cluster has no ids */
	unsigned char id[TK_TOPIC_ID_SIZE]; /* zeros: there is no such topic */
} TkTopicId;

/* Sorts the array by its topics, of which none may repeat, and fills in the rest if it returns OK. */
extern TkKafkaStatus tk_rpc_topic_ids(TkRpc *rpc, TkTopicId *ids, int n, const TkKafkaWait *wait, TkKafkaError *error);

/* Is this the id of a topic, and not zeros? */
extern bool tk_is_topic_id(const unsigned char id[TK_TOPIC_ID_SIZE]);

#endif							/* TK_KAFKA_TOPIC_IDS_H */
