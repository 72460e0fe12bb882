/*
 * kafka_metadata.h
 *	  The request Metadata, within an attempt of a call (kafka_call.h).  Only files of this directory use this header.
 */
#ifndef TK_KAFKA_METADATA_H
#define TK_KAFKA_METADATA_H

#include "kafka/wire/kafka_call.h"
#include "kafka/wire/kafka_topics.h"

typedef struct TkBroker
{
	int32_t		id;
	TkServer	server;
} TkBroker;

typedef struct TkTopicMetadata
{
	int			code;
	unsigned char id[TK_TOPIC_ID_SIZE]; /* zeros if the broker doesn't tell it */
	int			partitions;
	int			replicas;		/* the fewest that a partition has */
	int64_t		epochs;			/* as tk_rpc_leader_epochs() describes it */
} TkTopicMetadata;

typedef struct TkMetadata
{
	/* The question */
	const TkApi *api;			/* tk_api_metadata, or one of its variants */
	const TkTopicList *names;	/* NULL: only the brokers */
	TkBuffer   *all_names;		/* instead of "names": receives those of all topics, each with a terminator */
	const char *transactional_id;	/* its coordinator is asked; NULL: any broker */
	TkPartitionEnds *ends;		/* receives the partitions and their leaders; may be NULL */

	/* The answer */
	TkBroker   *brokers;
	int			nbrokers;		/* at least 1 */
	int32_t		controller;
	char		cluster[TK_CLUSTER_ID_SIZE];	/* "": the cluster has no id, or none of printable ASCII that fits */
	TkTopicMetadata *topics;	/* one for each name */
} TkMetadata;

/* Asks once, and creates no topic.  The answer replaces an earlier one, and must be freed also after a problem. */
extern TkStep tk_metadata_ask(TkCall *call, void *metadata);
extern void tk_metadata_free(TkMetadata *metadata);

/* Sends a TkRequest once to the controller, or to any broker if the cluster names none. */
extern TkStep tk_ask_controller(TkCall *call, void *request);

/* Returns the index of a name in the list, or -1.  The name may be NULL, and needs no terminator. */
extern int	tk_find_listed_topic(const TkTopicList *topics, const char *name, size_t len);

#endif							/* TK_KAFKA_METADATA_H */
