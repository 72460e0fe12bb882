/*
 * kafka_segments.h
 *	  Lets brokers end the newest segments of partitions, by a transaction without records.
 *
 * Results are as in kafka_rpc.h, but a call that has returned RETRY can't be resumed.
 */
#ifndef TK_KAFKA_SEGMENTS_H
#define TK_KAFKA_SEGMENTS_H

#include "kafka/wire/kafka_markers.h"

/* The pipeline's transactional id for these transactions is made of its prefix and its name. */
#define TK_SEGMENTS_ID "%s.%s.segments"

/* Has a marker written into each of these partitions.  The markers may follow a moment after the return. */
extern TkKafkaStatus tk_rpc_mark_partitions(TkRpc *rpc, const char *transactional_id, const TkTopicList *topics,
											const TkPartitionEnds *partitions, const TkKafkaWait *wait,
											TkKafkaError *error);

/* The same for those partitions of the topics that aren't empty, and have got nothing for so long. */
extern TkKafkaStatus tk_rpc_mark_idle_partitions(TkRpc *rpc, const char *transactional_id, const TkTopicList *topics,
												 int64_t idle_ms, const TkKafkaWait *wait, TkKafkaError *error);

#endif							/* TK_KAFKA_SEGMENTS_H */
