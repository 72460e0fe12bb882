/*
 * kafka_batches.c
 *	  Asks a partition's leader which producers have written its records.
 *
 * Only the headers of batches are read, which no codec compresses.
 */
#include <stdlib.h>

#include "kafka/wire/kafka_batches.h"
#include "kafka/wire/kafka_metadata.h"

/* The broker exceeds this for a larger first batch. */
#define SCAN_BYTES (4 * 1024 * 1024)

#define BATCH_MAGIC 2			/* older formats have no producer id */
#define TRANSACTIONAL_BATCH 0x10
#define CONTROL_BATCH 0x20		/* the attribute of a transaction marker */

void
tk_write_fetch_head(TkQuestion *q, int topics, int32_t max_bytes)
{
	tk_put_i32(&q->body, -1);	/* this is no replica */
	tk_put_i32(&q->body, 0);	/* don't wait */
	tk_put_i32(&q->body, 0);
	tk_put_i32(&q->body, max_bytes);
	tk_put_i8(&q->body, 0);		/* read_uncommitted */
	if (q->dialect.version >= 7)
	{
		tk_put_i32(&q->body, 0);	/* no session ... */
		tk_put_i32(&q->body, -1);	/* ... and none is to be made */
	}
	tk_question_count(q, topics);
}

void
tk_write_fetched_partition(TkQuestion *q, const char *topic, int32_t partition, int64_t offset, int32_t max_bytes)
{
	tk_question_string(q, topic);
	tk_question_count(q, 1);
	tk_put_i32(&q->body, partition);
	if (q->dialect.version >= 9)
		tk_put_i32(&q->body, -1);	/* any leader epoch */
	tk_put_i64(&q->body, offset);
	if (q->dialect.version >= 12)
		tk_put_i32(&q->body, -1);	/* the epoch of the previous record */
	if (q->dialect.version >= 5)
		tk_put_i64(&q->body, -1);	/* a follower's log start offset */
	tk_put_i32(&q->body, max_bytes);
	tk_question_tags(q);
	tk_question_tags(q);
}

void
tk_write_fetch_tail(TkQuestion *q)
{
	if (q->dialect.version >= 7)
		tk_question_count(q, 0);	/* topics that leave the session */
	if (q->dialect.version >= 11)
		tk_question_string(q, "");	/* rack */
}

const char *
tk_read_fetched_partition(TkAnswer *answer, size_t *len)
{
	const char *batches;

	(void) tk_get_i64(answer);	/* high watermark */
	(void) tk_get_i64(answer);	/* last stable offset */
	if (answer->dialect.version >= 5)
		(void) tk_get_i64(answer);	/* log start offset */
	for (int aborted = tk_get_nullable_count(answer, 16); aborted > 0 && !answer->bad; aborted--)
	{
		(void) tk_get_bytes(answer, 16);
		tk_skip_tags(answer);
	}
	if (answer->dialect.version >= 11)
		(void) tk_get_i32(answer);	/* preferred replica */
	batches = tk_get_sized_bytes(answer, len);
	tk_skip_tags(answer);
	tk_skip_tags(answer);
	return batches;
}

/* Reads the next batch's header and skips its records.  Returns false at the end, which may cut a batch off. */
static bool
read_batch(TkAnswer *batches, TkBatchRun *run, bool *is_marker)
{
	int64_t		first = tk_get_i64(batches);
	int32_t		size = tk_get_i32(batches);
	TkAnswer	header = *batches;
	const char *magic;
	int			attributes = 0;
	int32_t		last = 0;

	(void) tk_get_i32(&header); /* leader epoch */
	magic = tk_get_bytes(&header, 1);
	run->producer_id = TK_NO_PRODUCER;
	if (magic != NULL && *magic == BATCH_MAGIC)
	{
		(void) tk_get_i32(&header); /* checksum */
		attributes = tk_get_i16(&header);
		last = tk_get_i32(&header);
		(void) tk_get_bytes(&header, 16);	/* timestamps */
		if ((attributes & TRANSACTIONAL_BATCH) != 0)
			run->producer_id = tk_get_i64(&header);
	}
	*is_marker = (attributes & CONTROL_BATCH) != 0;
	if (header.bad || size < header.at - batches->at || first < 0 || last < 0 || first >= INT64_MAX - last)
		return false;
	run->first = first;
	run->end = first + last + 1;
	(void) tk_get_bytes(batches, (size_t) size);
	return true;
}

/* One attempt, which changes scan->next only if it succeeds */
typedef struct Fetch
{
	TkBatchScan *scan;
	TkMetadata	metadata;
	int64_t		next;
	int			code;			/* the partition's error, if another attempt may not get it */
} Fetch;

static void
note_batches(Fetch *fetch, const char *bytes, size_t len)
{
	TkBatchScan *scan = fetch->scan;
	TkAnswer	batches = {.at = (const unsigned char *) bytes,.end = (const unsigned char *) bytes + len};
	TkBatchRun	run;
	bool		is_marker;

	while (scan->nruns < (int) (sizeof(scan->runs) / sizeof(run)) && read_batch(&batches, &run, &is_marker))
	{
		if (run.end <= fetch->next)
			continue;
		fetch->next = run.end;
		if (is_marker)
			continue;
		if (scan->nruns > 0 && scan->runs[scan->nruns - 1].producer_id == run.producer_id)
			scan->runs[scan->nruns - 1].end = run.end;
		else
			scan->runs[scan->nruns++] = run;
	}
}

static void
write_scan(TkQuestion *q, const void *subject)
{
	const TkBatchScan *scan = subject;

	tk_write_fetch_head(q, 1, SCAN_BYTES);
	tk_write_fetched_partition(q, scan->topic, scan->partition, scan->next, SCAN_BYTES);
	tk_write_fetch_tail(q);
}

static int
read_scan(TkAnswer *answer, void *arg)
{
	Fetch	   *fetch = arg;
	const char *batches;
	size_t		len;
	int			code;

	(void) tk_get_i32(answer);	/* throttle time */
	if (answer->dialect.version >= 7)
		(void) tk_get_bytes(answer, 6); /* the session's error and id */

	/* A quota makes the broker answer without the topic. */
	fetch->code = RD_KAFKA_RESP_ERR_THROTTLING_QUOTA_EXCEEDED;
	if (tk_get_count(answer, 6) == 0)
		return 0;
	(void) tk_get_string(answer, &len);
	answer->bad |= tk_get_count(answer, 6) != 1;
	answer->bad |= tk_get_i32(answer) != fetch->scan->partition;
	code = tk_get_i16(answer);
	batches = tk_read_fetched_partition(answer, &len);
	if (code == 0 && batches != NULL)
		note_batches(fetch, batches, len);
	fetch->code = code;
	return code == RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE || tk_cause(code) == TK_CAUSE_AUTHORIZATION ? code : 0;
}

static const TkBroker *
find_leader(const TkMetadata *m, int32_t partition)
{
	for (int i = 0; i < m->ends->n; i++)
	{
		for (int b = 0; b < m->nbrokers && m->ends->ends[i].partition == partition; b++)
		{
			if (m->brokers[b].id == m->ends->ends[i].leader)
				return &m->brokers[b];
		}
	}
	return NULL;
}

static TkStep
fetch_from_leader(TkCall *call, void *arg)
{
	Fetch	   *fetch = arg;
	TkRequest	request = {
		.api = &tk_api_fetch_batches,.write = write_scan,.subject = fetch->scan,.read = read_scan,.result = fetch,
		.acl = "Read on the topic"
	};
	TkStep		step = tk_metadata_ask(call, &fetch->metadata);
	const TkBroker *leader = step == TK_STEP_DONE ? find_leader(&fetch->metadata, fetch->scan->partition) : NULL;

	fetch->next = fetch->scan->next;
	fetch->scan->nruns = 0;
	fetch->code = RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE;
	if (leader != NULL)
		step = tk_call_exchange(call, tk_call_connect(call, &leader->server, tk_call_left_ms(call)), &request);
	if (step != TK_STEP_DONE || fetch->code == 0)
		return step;
	(void) tk_trouble(&call->rpc->net, NULL, fetch->code, "Fetch: %s", rd_kafka_err2str(fetch->code));
	return TK_STEP_AGAIN;
}

TkKafkaStatus
tk_rpc_scan_batches(TkRpc *rpc, TkBatchScan *scan, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkTopicList topics = {&scan->topic, 1};
	TkPartitionEnds ends = {0};
	Fetch		fetch = {.scan = scan,.metadata = {.api = &tk_api_metadata_epochs,.names = &topics,.ends = &ends}};
	TkKafkaStatus status = tk_call_run(rpc, "asking for the producers of records", fetch_from_leader, &fetch, wait,
									   error);

	if (status == TK_KAFKA_OK)
		scan->next = fetch.next;
	tk_metadata_free(&fetch.metadata);
	free(ends.ends);
	return status;
}
