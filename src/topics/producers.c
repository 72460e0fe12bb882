/*
 * producers.c
 *	  Finds the Kafka producers that have written to a topic.
 *
 * A pipeline commits its records together with a progress record.  So the producers of a progress topic are those of
 * its pipeline, apart from former ones whose progress records the cleaner has removed.
 */
#include "postgres.h"

#include "miscadmin.h"

#include "base/process.h"
#include "kafka/wire/kafka_markers.h"
#include "topics/producers.h"

#define ANSWER_MS 30000

static const TkKafkaWait patience = {ANSWER_MS, tk_is_interrupt_pending};

bool
tk_has_producer(const List *producers, int64 id)
{
	const ListCell *lc;

	foreach(lc, producers)
	{
		if (*(const int64 *) lfirst(lc) == id)
			return true;
	}
	return false;
}

List *
tk_add_producer(List *producers, int64 id)
{
	return tk_has_producer(producers, id) ? producers : lappend(producers, memcpy(palloc(sizeof(id)), &id, sizeof(id)));
}

/* Serves interrupts after a request.  Returns whether one that has ended nothing has cut the request short. */
static bool
must_repeat(TkKafkaStatus status, const TkKafkaError *error)
{
	CHECK_FOR_INTERRUPTS();
	return status == TK_KAFKA_RETRY && error->cause == TK_CAUSE_INTERRUPTED;
}

/* Has the search found all producers that it seeks? */
static bool
is_complete(const TkProducerSearch *search)
{
	return search->sought != NIL && list_length(search->found) == list_length(search->sought);
}

/* Notes the producers in a range of one partition.  The result is in *error. */
static void
search_partition(TkRpc *rpc, TkProducerSearch *search, int32 partition, TkOffsetRange range, TkKafkaError *error)
{
	static TkBatchScan scan;

	scan.topic = search->topic;
	scan.partition = partition;
	for (scan.next = range.first; range.first < range.end && !is_complete(search); range.first = scan.next)
	{
		while (must_repeat(tk_rpc_scan_batches(rpc, &scan, &patience, error), error))
			continue;
		if (error->status != TK_KAFKA_OK || scan.next == range.first)
			return;
		for (const TkBatchRun *run = scan.runs; run < scan.runs + scan.nruns && run->first < range.end; run++)
		{
			if (search->sought == NIL || tk_has_producer(search->sought, run->producer_id))
				search->found = tk_add_producer(search->found, run->producer_id);
		}
	}
}

bool
tk_search_producers(TkRpc *rpc, TkProducerSearch *search, TkKafkaError *error)
{
	static TkPartitionEnds ends;	/* an error must not leak its memory */
	TkTopicList topics = {&search->topic, 1};

	while (must_repeat(tk_rpc_partition_ranges(rpc, &topics, 0, &patience, &ends, error), error))
		continue;
	for (const TkPartitionEnd *end = ends.ends; end < ends.ends + ends.n && error->status == TK_KAFKA_OK; end++)
	{
		TkOffsetRange range = {end->low, end->high};

		if (end->low == TK_UNTOLD || end->high == TK_UNTOLD)
			(void) tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_TIMED_OUT, 0, "a partition of topic \"%s\" has no leader",
						   search->topic);
		else if (search->ranges == NULL)
			search_partition(rpc, search, end->partition, range, error);
		else if (end->partition >= 0 && end->partition < search->nranges)
		{
			range.first = Max(range.first, search->ranges[end->partition].first);
			range.end = Min(range.end, search->ranges[end->partition].end);
			search_partition(rpc, search, end->partition, range, error);
		}
	}
	return error->status == TK_KAFKA_OK;
}
