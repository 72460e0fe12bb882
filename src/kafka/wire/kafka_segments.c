/*
 * kafka_segments.c
 *	  Lets brokers end the newest segments of partitions, by a transaction without records.
 *
 * Neither the cleaner nor DeleteRecords touches a partition's newest segment, and a broker ends that segment only at a
 * write that comes after segment.ms.  So a partition that gets no further record would keep a deleted row for ever.  A
 * transaction's marker counts as such a write, and no consumer sees it.
 *
 * The transactional id never writes a record.  So its transactions hold up no consumer, their outcome doesn't matter,
 * and any process may fence it.
 */
#include <time.h>

#include "kafka/wire/kafka_segments.h"

#define TRANSACTION_MS 10000

TkKafkaStatus
tk_rpc_mark_partitions(TkRpc *rpc, const char *id, const TkTopicList *topics, const TkPartitionEnds *partitions,
					   const TkKafkaWait *wait, TkKafkaError *error)
{
	TkProducerId producer;
	TkKafkaStatus status = tk_rpc_init(rpc, id, TRANSACTION_MS, wait, &producer, error);

	if (status == TK_KAFKA_OK)
		status = tk_rpc_add(rpc, id, producer, topics, partitions, wait, error);
	return status == TK_KAFKA_OK ? tk_rpc_end(rpc, id, producer.id, producer.epoch, true, wait, error) : status;
}

/* "old" has the same partitions as "ends", but each ends at its first recent record or marker. */
static void
keep_idle(TkPartitionEnds *ends, const TkPartitionEnds *old)
{
	int			kept = 0;

	for (int i = 0; i < ends->n && ends->n == old->n; i++)
	{
		if (ends->ends[i].high > ends->ends[i].low && old->ends[i].high >= ends->ends[i].high)
			ends->ends[kept++] = ends->ends[i];
	}
	ends->n = kept;
}

/* Kafka itself tells when a partition was last written, so a restart neither repeats nor postpones a marker. */
TkKafkaStatus
tk_rpc_mark_idle_partitions(TkRpc *rpc, const char *id, const TkTopicList *topics, int64_t idle_ms,
							const TkKafkaWait *wait, TkKafkaError *error)
{
	int64_t		since_ms = (int64_t) time(NULL) * 1000 - idle_ms;
	TkPartitionEnds ends = {0};
	TkPartitionEnds old = {0};
	TkKafkaStatus status = tk_rpc_partition_ranges(rpc, topics, 0, wait, &ends, error);

	if (status == TK_KAFKA_OK && since_ms > 0)
		status = tk_rpc_partition_ranges(rpc, topics, since_ms, wait, &old, error);
	keep_idle(&ends, &old);
	if (status == TK_KAFKA_OK && ends.n > 0)
		status = tk_rpc_mark_partitions(rpc, id, topics, &ends, wait, error);
	tk_partition_ends_free(&ends);
	tk_partition_ends_free(&old);
	return status;
}
