/*
 * kafka_topics.h
 *	  Topics and partitions, as our own requests take and return them.
 */
#ifndef TK_KAFKA_TOPICS_H
#define TK_KAFKA_TOPICS_H

#include <stdint.h>

#define TK_TOPIC_ID_SIZE 16

/* With the terminator.  Kafka's own ids have 22 characters, but a cluster may be given any text. */
#define TK_CLUSTER_ID_SIZE 64

/* A leader epoch or an offset that Kafka hasn't told */
#define TK_UNTOLD INT64_C(-1)

/* The names are sorted by strcmp(), and have no duplicates. */
typedef struct TkTopicList
{
	const char **names;
	int			n;
} TkTopicList;

typedef struct TkPartitionEnd
{
	int			topic;			/* index in the list of topics */
	int32_t		partition;
	int32_t		leader;			/* broker id; -1: none */
	int64_t		high;			/* high watermark, or TK_UNTOLD */
	int64_t		stable;			/* last stable offset, read after "high"; TK_UNTOLD if either is */
	int64_t		low;			/* log start offset, or TK_UNTOLD; only tk_rpc_partition_ranges() asks */
} TkPartitionEnd;

typedef struct TkPartitionEnds
{
	TkPartitionEnd *ends;		/* those of one topic are adjacent */
	int			n;
} TkPartitionEnds;

#endif							/* TK_KAFKA_TOPICS_H */
