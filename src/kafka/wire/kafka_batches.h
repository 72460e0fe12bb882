/*
 * kafka_batches.h
 *	  Asks a partition's leader which producers have written its records.
 *
 * Each batch of records has its producer's id in its header, also after compaction.  librdkafka doesn't show that id to
 * a consumer, so this file sends Fetch over the connections of kafka_rpc.h.  It needs the ACL Read on the topic.
 */
#ifndef TK_KAFKA_BATCHES_H
#define TK_KAFKA_BATCHES_H

#include "kafka/wire/kafka_rpc.h"
#include "kafka/wire/kafka_wire.h"

#define TK_NO_PRODUCER INT64_C(-1)

/* Adjacent batches of one producer, with the offsets from "first" up to before "end" */
typedef struct TkBatchRun
{
	int64_t		first;
	int64_t		end;
	int64_t		producer_id;	/* TK_NO_PRODUCER: they are in no transaction, and so no pipeline's */
} TkBatchRun;

typedef struct TkBatchScan
{
	const char *topic;
	int32_t		partition;
	int64_t		next;			/* the first offset that no call has covered */
	int			nruns;			/* found by the latest call; transaction markers are left out */
	TkBatchRun	runs[4096];
} TkBatchScan;

/*
 * Reads some batches from scan->next on, committed or not, and advances that offset.  If it stays, the partition has no
 * further batch.  The results are those of kafka_rpc.h, and an offset that retention has removed is FATAL.
 */
extern TkKafkaStatus tk_rpc_scan_batches(TkRpc *rpc, TkBatchScan *scan, const TkKafkaWait *wait, TkKafkaError *error);

/* The parts of a Fetch, in their order.  The request has "topics" partitions, each of another topic. */
extern void tk_write_fetch_head(TkQuestion *q, int topics, int32_t max_bytes);
extern void tk_write_fetched_partition(TkQuestion *q, const char *topic, int32_t partition, int64_t offset,
									   int32_t max_bytes);
extern void tk_write_fetch_tail(TkQuestion *q);

/* Reads what follows a partition's error code in the answer, and returns its batches. */
extern const char *tk_read_fetched_partition(TkAnswer *answer, size_t *len);

#endif							/* TK_KAFKA_BATCHES_H */
