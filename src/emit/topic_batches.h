/*
 * topic_batches.h
 *	  Looks for many topics at once, and creates the missing ones together.
 */
#ifndef TK_TOPIC_BATCHES_H
#define TK_TOPIC_BATCHES_H

#include "postgres.h"

#include "kafka/client/kafka_producer.h"
#include "kafka/wire/kafka_rpc.h"

#define TK_TOPIC_BATCH_MAX 100

typedef struct TkWantedTopic
{
	const char *name;			/* these two are the caller's */
	TkTopicSpec spec;

	bool		ready;			/* it exists; false: the caller must ask about this topic alone */
	int			partitions;		/* if it was there before; otherwise 0 */
} TkWantedTopic;

/*
 * Makes as many of the topics ready as it can, and raises no error about the others.  No name may repeat.
 * in_order: the first topic that can't be used will stop the pipeline, so no later one is created.
 */
extern void tk_ensure_topic_batch(TkRpc *rpc, TkWantedTopic *topics, int n, bool in_order);

#endif							/* TK_TOPIC_BATCHES_H */
