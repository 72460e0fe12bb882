/*
 * writers.c
 *	  Proves that a record is this pipeline's, by the id of its Kafka producer.
 *
 * Nothing in a record proves that: two shards with the same pipeline name write the same "source".  But a Kafka cluster
 * gives each transactional id a producer id that it never gives to another, and each batch of records has that id.
 *
 * The coordinator tells the present ids.  It forgets a transactional id that has been idle for a week, so the worker
 * also stores each id that it has used (worker/producer_ids.c).  An id that neither knows only keeps keys in the
 * topic, and so does a cluster that doesn't answer our own requests.
 *
 * A restored dump is different, because its snapshot writes all keys of the original again, and the original may still
 * run.  So no record of a restored pipeline counts as long as the topic has any record of another producer.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "base/process.h"
#include "kafka/client/kafka_consumer.h"
#include "kafka/wire/kafka_batches.h"
#include "kafka/wire/kafka_markers.h"
#include "own_catalog/rows.h"
#include "protocol/pipeline.h"
#include "protocol/pool.h"
#include "topics/producers.h"
#include "topics/topic_history.h"
#include "verify/writers.h"

#define ANSWER_MS 30000

/* The offsets of a partition that are ours.  A range also spans markers, and records that compaction has removed. */
typedef struct OwnOffsets
{
	TkOffsetRange *ranges;		/* sorted */
	size_t		n;
	size_t		room;
	int64		scanned;		/* up to before this offset */
	bool		is_open;		/* no other producer's batch has followed the last range */
} OwnOffsets;

typedef struct TkWriters
{
	List	   *producers;		/* of int64 * */
	bool		is_restored;
	bool		has_others;		/* the scanned part of the topic has a batch of another producer */
	int			round;			/* that has scanned last */
	int			npartitions;
	OwnOffsets *partitions;
} TkWriters;

static const TkKafkaWait patience = {ANSWER_MS, tk_is_interrupt_pending};

bool
tk_is_own_producer(const TkComparison *c, int64 id)
{
	return c->writers != NULL && tk_has_producer(c->writers->producers, id);
}

static void
add_producer(TkWriters *writers, int64 id)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);

	if (id != TK_NO_PRODUCER)
		writers->producers = tk_add_producer(writers->producers, id);
	MemoryContextSwitchTo(caller);
}

/* Adds what the catalog knows of the pipeline's producers to *writers, which is NULL at first. */
static void
load_producers(TkWriters **writers)
{
	const TkRow *state = tk_find_row("pipeline_state", TK_CELLS(TK_OF_PIPELINE(tk_pipeline->definition->pipeline_id)));
	const TkRow *stored = tk_find_written_topic(tk_pipeline->definition, tk_pipeline->progress_topic);
	Datum	   *ids;
	int			n;

	if (*writers == NULL)
		*writers = MemoryContextAllocZero(TopTransactionContext, sizeof(TkWriters));
	(*writers)->is_restored = state == NULL || !tk_is_null(state, "restored_at");
	if (stored == NULL || tk_is_null(stored, "producers") ||
		strcmp(tk_get_text(stored, "producers_cluster"), tk_get_text(stored, "cluster")) != 0)
		return;
	deconstruct_array(DatumGetArrayTypeP(tk_get_value(stored, "producers")), INT8OID, sizeof(int64), FLOAT8PASSBYVAL,
					  TYPALIGN_DOUBLE, &ids, NULL, &n);
	for (int i = 0; i < n; i++)
		add_producer(*writers, DatumGetInt64(ids[i]));
}

void
tk_load_own_producers(TkComparison *c)
{
	load_producers(&c->writers);
}

void
tk_load_carriers(TkComparison *c)
{
	load_producers(&c->carriers);
}

/* Returns whether Kafka has answered.  Raises an error unless the cluster doesn't know the request. */
static bool
check_answer(const TkComparison *c, TkKafkaStatus status, const TkKafkaError *error)
{
	CHECK_FOR_INTERRUPTS();
	if (status != TK_KAFKA_OK && !tk_is_unsupported(error->code))
		ereport(ERROR,
				(errcode(status == TK_KAFKA_RETRY ? ERRCODE_CONNECTION_FAILURE : ERRCODE_FDW_ERROR),
				 errmsg("could not tell who has written topic \"%s\": %s", c->topic, error->message),
				 errhint("kafka.check('%s') looks for the cause.", tk_pipeline->definition->server_name)));
	return status == TK_KAFKA_OK;
}

static void
add_present_producers(const TkComparison *c, TkWriters *writers, TkRpc *rpc)
{
	for (int i = 0; i < tk_pipeline->pool_size; i++)
	{
		char		id[TK_TRANSACTIONAL_ID_MAX];
		TkTransactionDescription found;
		TkKafkaError error;

		tk_transactional_id(id, tk_pipeline->prefix, i);
		if (check_answer(c, tk_rpc_describe(rpc, id, &patience, &found, &error), &error) && found.found)
			add_producer(writers, found.producer_id);
	}
}

static void
note_run(TkWriters *writers, OwnOffsets *own, const TkBatchRun *run)
{
	bool		was_open = own->is_open;

	own->is_open = tk_has_producer(writers->producers, run->producer_id);
	writers->has_others |= !own->is_open;
	if (!own->is_open)
		return;
	if (own->n == own->room)
	{
		own->room = Max(2 * own->room, 16);
		own->ranges = own->ranges == NULL ?
			MemoryContextAlloc(TopTransactionContext, own->room * sizeof(TkOffsetRange)) :
			repalloc_huge(own->ranges, own->room * sizeof(TkOffsetRange));
	}
	if (!was_open)
		own->ranges[own->n++].first = run->first;
	own->ranges[own->n - 1].end = run->end;
}

/* Notes who has written this range of the partition, but skips the part that an earlier call has scanned. */
static void
scan_partition(const TkComparison *c, TkWriters *writers, TkRpc *rpc, int32 partition, TkOffsetRange range)
{
	static TkBatchScan scan;
	OwnOffsets *own = &writers->partitions[partition];
	TkKafkaError error;

	scan.topic = c->topic;
	scan.partition = partition;
	own->is_open &= own->scanned >= range.first;
	scan.next = own->scanned = Max(own->scanned, range.first);
	while (own->scanned < range.end &&
		   check_answer(c, tk_rpc_scan_batches(rpc, &scan, &patience, &error), &error) && scan.next > own->scanned)
	{
		for (int i = 0; i < scan.nruns; i++)
			note_run(writers, own, &scan.runs[i]);
		own->scanned = scan.next;
	}
}

/* Scans each partition between these offsets, as far as the cluster allows it. */
static void
scan_topic(const TkComparison *c, TkWriters *writers, const TkOffsets *from, const TkOffsets *until)
{
	static TkRpc *rpc;
	static TkPartitionEnds ends;
	const char *topic = c->topic;
	TkTopicList topics = {&topic, 1};
	TkKafkaError error;

	if (rpc == NULL && (rpc = tk_rpc_create(tk_pipeline->conf, &error)) == NULL)
		return;
	add_present_producers(c, writers, rpc);
	if (!check_answer(c, tk_rpc_partition_ranges(rpc, &topics, 0, &patience, &ends, &error), &error))
		return;
	if (writers->partitions == NULL)
	{
		writers->npartitions = ends.n;
		writers->partitions = MemoryContextAllocZero(TopTransactionContext, (ends.n + 1) * sizeof(OwnOffsets));
	}
	for (int i = 0; i < ends.n; i++)
	{
		int32		partition = ends.ends[i].partition;
		TkOffsetRange range;

		if (partition < 0 || partition >= writers->npartitions)
			continue;
		range.first = Max(ends.ends[i].low, tk_offset_in(from, partition));
		range.end = tk_offset_in(until, partition);
		scan_partition(c, writers, rpc, partition, range);
	}
}

static int
compare_with_range(const void *offset, const void *range)
{
	return *(const int64 *) offset < ((const TkOffsetRange *) range)->first ? -1 :
		*(const int64 *) offset >= ((const TkOffsetRange *) range)->end;
}

/*
 * Compaction may have removed another producer's record between our reading it and the scan, so that it seems ours.
 * But then its key has a later record, for which repair.c spares it.
 *
 * A stale key has no record from this round's start on, so the scan ends there.
 */
bool
tk_is_own_record(TkComparison *c, const TkItem *record)
{
	static const TkOffsets beginning = {0};
	TkWriters  *writers = c->writers;
	int64		offset = tk_item_offset(record);
	const OwnOffsets *own;

	if (writers->round != c->round)
		scan_topic(c, writers, &beginning, &c->before);
	writers->round = c->round;
	if (tk_item_partition(record) >= writers->npartitions || (writers->is_restored && writers->has_others))
		return false;
	own = &writers->partitions[tk_item_partition(record)];
	return own->n > 0 && bsearch(&offset, own->ranges, own->n, sizeof(TkOffsetRange), compare_with_range) != NULL;
}

bool
tk_has_interloper(const TkComparison *c, const TkItem *record)
{
	int64		offset = tk_item_offset(record);
	const OwnOffsets *own;

	if (tk_item_partition(record) >= c->writers->npartitions)
		return false;
	own = &c->writers->partitions[tk_item_partition(record)];
	return own->n > 0 && own->ranges[0].first < offset &&
		bsearch(&offset, own->ranges, own->n, sizeof(TkOffsetRange), compare_with_range) == NULL;
}

/* Once another producer has written amid a comparison, the answer stays no, and nothing is scanned any more. */
bool
tk_is_own_window(const TkComparison *c)
{
	TkWriters  *writers = c->carriers;

	if (writers->round == c->round || writers->has_others)
		return !writers->has_others;
	writers->round = c->round;
	scan_topic(c, writers, &c->before, &c->read);
	for (int i = 0; i < c->read.partitions; i++)
		writers->has_others |= i >= writers->npartitions || writers->partitions[i].scanned < c->read.offsets[i];
	return !writers->has_others;
}
