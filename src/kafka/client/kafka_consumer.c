/*
 * kafka_consumer.c
 *	  Reads ranges of a topic's partitions as a read_committed consumer without a group.
 *
 * It uses librdkafka's simple consumer, which needs no group.id and so never looks for a coordinator.  All partitions
 * deliver to one queue.  Memory is bounded by the limits of this queue and by one response of each leader, whatever the
 * number of partitions.  A broker returns the first batch of a response even if it is larger than we ask for.
 *
 * The last offsets of a range often have no record that we see: they are markers, aborted or compacted away.  A range
 * is read as soon as any of these is at or after its end: a record, librdkafka's position (which markers advance too),
 * or the last stable offset that librdkafka reports as the partition's end.
 *
 * librdkafka waits forever for a topic that was deleted, and for offsets that a shorter log no longer has.  So while
 * nothing arrives, the consumer asks the leaders from time to time whether the ranges still exist.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "kafka/client/kafka_client.h"
#include "kafka/client/kafka_consumer.h"
#include "kafka/wire/kafka_offsets.h"

/* librdkafka fetches while its queue has less than this.  It counts only the bytes of values. */
#define QUEUE_RECORDS	20000
#define QUEUE_KB		8192

#define CHECK_MS		500		/* after this long without a record, check that the ranges exist */

/* The first version of librdkafka that has fetch.queue.backoff.ms */
#define HAS_QUEUE_BACKOFF 0x020200ff

#define QUOTE(number)	#number
#define TEXT(number)	QUOTE(number)

typedef struct Partition
{
	bool		reading;		/* librdkafka fetches it, and its range isn't read yet */
	int64_t		first;
	int64_t		next;			/* the records before this offset have been returned */
	int64_t		end;
	int64_t		stable;			/* the last stable offset, if reading has stopped there; else -1 */
} Partition;

struct TkConsumer
{
	TkClient	client;
	TkOffsetFinder *finder;
	bool		asking;			/* tk_consumer_offsets() has returned RETRY, and the finder works for it */
	TkOffsetRange *offsets;		/* its latest result */

	/* The ranges that were begun */
	rd_kafka_topic_t *topic;
	rd_kafka_queue_t *queue;
	Partition  *partitions;
	int			npartitions;
	int			nreading;
	rd_kafka_message_t *message;	/* has the bytes of "record" */
	TkConsumed	record;

	int64_t		check_ms;		/* when to check that the ranges exist; 0: no wait has been in vain since the
								 * latest record */
	int			taken_records;	/* from the queue, since wake_fetchers() */
	size_t		taken_bytes;
};


/*
 * The handle
 */

/* librdkafka unpacks a whole response at once, so ask for less if the pipeline compresses its records. */
static const char *
choose_fetch_bytes(const TkKafkaConf *conf)
{
	return tk_conf_compresses(conf) ? "262144" : "1048576";
}

TkConsumer *
tk_consumer_create(const TkKafkaConf *conf, bool stable, TkKafkaError *error)
{
	const TkKafkaProperty settings[] = {
		{"isolation.level", "read_committed"},
		{"auto.offset.reset", "error"},

		/* The first fetch of new ranges waits behind the last one of the former ranges, which finds no data. */
		{"fetch.wait.max.ms", "5"},
		{"queued.min.messages", TEXT(QUEUE_RECORDS)},
		{"queued.max.messages.kbytes", TEXT(QUEUE_KB)},

		/*
		 * librdkafka demands that fetch.max.bytes is at least message.max.bytes, which is meant for the
		 * producers.
		 */
		{"fetch.max.bytes", choose_fetch_bytes(conf)},
		{"message.max.bytes", choose_fetch_bytes(conf)},
		{"receive.message.max.bytes", "1073741824"},

		/* This must be the last one. */
		{"fetch.queue.backoff.ms", "2"},
	};
	TkKafkaConf own = {sizeof(settings) / sizeof(settings[0]), settings};
	TkConsumer *consumer = calloc(1, sizeof(TkConsumer));

	if (consumer == NULL)
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return NULL;
	}
	if (rd_kafka_version() < HAS_QUEUE_BACKOFF)
		own.nproperties--;
	if (tk_client_open_consumer(&consumer->client, &own, conf, error))
		consumer->finder = tk_offsets_create(conf, stable, error);
	if (consumer->finder != NULL)
		return consumer;
	(void) tk_consumer_destroy(consumer, 1000);
	return NULL;
}

static void
drop_message(TkConsumer *consumer)
{
	if (consumer->message != NULL)
		rd_kafka_message_destroy(consumer->message);
	consumer->message = NULL;
}

/* This waits only for librdkafka's main thread, not for a broker.  The partition's queued records are dropped. */
static void
stop_partition(TkConsumer *consumer, int partition)
{
	if (!consumer->partitions[partition].reading)
		return;
	(void) rd_kafka_consume_stop(consumer->topic, partition);
	consumer->partitions[partition].reading = false;
	consumer->nreading--;
}

static void
drop_ranges(TkConsumer *consumer)
{
	drop_message(consumer);
	for (int i = 0; i < consumer->npartitions; i++)
		stop_partition(consumer, i);
	if (consumer->queue != NULL)
		rd_kafka_queue_destroy(consumer->queue);
	if (consumer->topic != NULL)
		rd_kafka_topic_destroy(consumer->topic);
	free(consumer->partitions);
	consumer->queue = NULL;
	consumer->topic = NULL;
	consumer->partitions = NULL;
	consumer->npartitions = 0;
}

bool
tk_consumer_destroy(TkConsumer *consumer, int timeout_ms)
{
	bool		done;

	if (consumer == NULL)
		return true;
	drop_ranges(consumer);
	free(consumer->offsets);
	done = consumer->finder == NULL || tk_offsets_destroy(consumer->finder, timeout_ms / 2);
	if (!tk_client_close(&consumer->client, false, timeout_ms / 2))
		return false;
	free(consumer);
	return done;
}

TkKafkaStatus
tk_consumer_offsets(TkConsumer *consumer, const char *topic, const TkKafkaWait *wait, const TkOffsetRange **ranges,
					int *partitions, TkKafkaError *error)
{
	TkDeadline	deadline = tk_deadline(wait);
	const TkWatermarks *found;
	TkKafkaStatus status;

	/* The result must not be older than this call. */
	if (!consumer->asking)
		tk_offsets_forget(consumer->finder);
	status = tk_offsets_find(consumer->finder, topic, &deadline, &found, error);
	consumer->asking = status == TK_KAFKA_RETRY;
	if (status != TK_KAFKA_OK)
		return status;

	free(consumer->offsets);
	consumer->offsets = calloc((size_t) found->partitions + 1, sizeof(TkOffsetRange));
	if (consumer->offsets == NULL)
		return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
	for (int i = 0; i < found->partitions; i++)
	{
		consumer->offsets[i].first = found->low[i];
		consumer->offsets[i].end = found->high[i];
	}
	*ranges = consumer->offsets;
	*partitions = found->partitions;
	return TK_KAFKA_OK;
}


/*
 * Fetching
 */

/* Asks for the topic's metadata without waiting.  By itself librdkafka learns of new partitions only after minutes. */
static void
refresh_metadata(TkConsumer *consumer)
{
	const struct rd_kafka_metadata *metadata;

	if (rd_kafka_metadata(consumer->client.rk, 0, consumer->topic, &metadata, 0) == 0)
		rd_kafka_metadata_destroy(metadata);
}

bool
tk_consumer_begin(TkConsumer *consumer, const char *topic, const TkOffsetRange *ranges, int partitions,
				  TkKafkaError *error)
{
	bool		ok;
	int			code;

	drop_ranges(consumer);
	consumer->asking = false;
	consumer->check_ms = 0;
	consumer->partitions = calloc((size_t) partitions + 1, sizeof(Partition));
	if (consumer->partitions == NULL)
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return false;
	}
	consumer->npartitions = partitions;
	consumer->queue = rd_kafka_queue_new(consumer->client.rk);
	consumer->topic = rd_kafka_topic_new(consumer->client.rk, topic, NULL);
	ok = consumer->topic != NULL;
	for (int i = 0; ok && i < partitions; i++)
	{
		if (ranges[i].first >= ranges[i].end)
			continue;
		ok = rd_kafka_consume_start_queue(consumer->topic, i, ranges[i].first, consumer->queue) == 0;
		consumer->partitions[i].reading = ok;
		consumer->partitions[i].first = consumer->partitions[i].next = ranges[i].first;
		consumer->partitions[i].end = ranges[i].end;
		consumer->partitions[i].stable = -1;
		consumer->nreading += ok;
	}
	if (ok)
	{
		if (consumer->nreading > 0)
			refresh_metadata(consumer);
		return true;
	}
	code = rd_kafka_last_error();
	tk_fail(error, TK_KAFKA_FATAL, tk_cause(code), code, "reading topic \"%s\": %s", topic, rd_kafka_err2str(code));
	drop_ranges(consumer);
	return false;
}

/* Lists the partitions that are being read.  The caller destroys the list. */
static rd_kafka_topic_partition_list_t *
list_reading(const TkConsumer *consumer)
{
	rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(consumer->nreading);

	for (int i = 0; i < consumer->npartitions; i++)
		if (consumer->partitions[i].reading)
			rd_kafka_topic_partition_list_add(list, rd_kafka_topic_name(consumer->topic), i)->offset =
				RD_KAFKA_OFFSET_END;
	return list;
}

/*
 * In librdkafka before 2.2, a broker's thread that finds the queue full sleeps for a second, unless it has another
 * request to send.  So send each leader a cheap one, and don't wait for the answer.  A seek would wake the thread too,
 * but it drops the queued records.
 */
static void
wake_fetchers(TkConsumer *consumer)
{
	consumer->taken_records = 0;
	consumer->taken_bytes = 0;
	if (rd_kafka_version() < HAS_QUEUE_BACKOFF && consumer->nreading > 0)
	{
		rd_kafka_topic_partition_list_t *list = list_reading(consumer);

		(void) rd_kafka_offsets_for_times(consumer->client.rk, list, 0);
		rd_kafka_topic_partition_list_destroy(list);
	}
	rd_kafka_poll(consumer->client.rk, 0);
}

/* Stops the partitions whose ranges have ended in a marker.  The report of the partition's end costs another fetch. */
static void
stop_read_partitions(TkConsumer *consumer)
{
	rd_kafka_topic_partition_list_t *list = list_reading(consumer);

	if (rd_kafka_position(consumer->client.rk, list) == 0)
		for (int i = 0; i < list->cnt; i++)
			if (list->elems[i].offset >= consumer->partitions[list->elems[i].partition].end)
				stop_partition(consumer, list->elems[i].partition);
	rd_kafka_topic_partition_list_destroy(list);
}


/*
 * Errors
 */

static TkKafkaStatus
fail_removed(const TkConsumer *consumer, int partition, int code, TkKafkaError *error)
{
	return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_NO_TOPIC, code,
				   "records of topic \"%s\", partition %d were removed before they were read",
				   rd_kafka_topic_name(consumer->topic), partition);
}

/*
 * Tells whether librdkafka fetches the same offset again after this error, and may succeed.  After an error of its own,
 * such as a wrong checksum, it can continue with the next batch.
 */
static bool
is_temporary(int code)
{
	TkKafkaCause cause = tk_cause(code);

	if (cause == TK_CAUSE_AUTHORIZATION || code == RD_KAFKA_RESP_ERR_INVALID_MSG ||
		code == RD_KAFKA_RESP_ERR_UNSUPPORTED_COMPRESSION_TYPE)
		return false;
	return tk_is_answer(code) || cause == TK_CAUSE_NO_TOPIC || cause == TK_CAUSE_UNREACHABLE ||
		cause == TK_CAUSE_TIMED_OUT;
}

/*
 * librdkafka drops the records of a former range, but still reports that the broker lacks that range's offset, and then
 * stops fetching.  Returns true if the message is such a report, and the partition is being fetched again.
 */
static bool
resume_after_late_refusal(TkConsumer *consumer, const rd_kafka_message_t *message)
{
	Partition  *partition = &consumer->partitions[message->partition];

	/* The report of a truncated log has no offset. */
	if (message->offset < 0 || message->offset >= partition->first)
		return false;
	stop_partition(consumer, message->partition);
	partition->reading =
		rd_kafka_consume_start_queue(consumer->topic, message->partition, partition->next, consumer->queue) == 0;
	consumer->nreading += partition->reading;
	return partition->reading;
}

static TkKafkaStatus
handle_error(TkConsumer *consumer, const rd_kafka_message_t *message, TkKafkaError *error)
{
	int			code = message->err;

	if (code == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET)
		return resume_after_late_refusal(consumer, message) ? TK_KAFKA_OK :
			fail_removed(consumer, message->partition, code, error);
	if (!is_temporary(code))
		return tk_fail(error, TK_KAFKA_FATAL, tk_cause(code), code, "reading topic \"%s\", partition %d: %s%s",
					   rd_kafka_topic_name(consumer->topic), (int) message->partition, rd_kafka_message_errstr(message),
					   TK_NEEDS(code, "Read on the topic"));

	/* This handle's metadata may be old, so check_ranges() decides whether the topic is gone. */
	if (tk_cause(code) != TK_CAUSE_NO_TOPIC)
		tk_client_note_trouble(&consumer->client, code, rd_kafka_message_errstr(message));
	return TK_KAFKA_OK;
}

/* Continues the check that the ranges still exist, without waiting.  Returns OK also if that isn't known yet. */
static TkKafkaStatus
check_ranges(TkConsumer *consumer, TkKafkaError *error)
{
	static const TkKafkaWait no_wait = {0, NULL};
	TkDeadline	deadline = tk_deadline(&no_wait);
	const char *topic = rd_kafka_topic_name(consumer->topic);
	const TkWatermarks *found;
	TkKafkaStatus status = tk_offsets_find(consumer->finder, topic, &deadline, &found, error);

	consumer->asking = false;

	/* librdkafka doesn't report that a partition which it should fetch has no leader. */
	if (status == TK_KAFKA_RETRY && tk_is_answer(error->code))
		tk_client_note_trouble(&consumer->client, error->code, error->message);
	if (status != TK_KAFKA_OK)
		return status == TK_KAFKA_RETRY ? TK_KAFKA_OK : status;
	if (found->partitions == 0)
		return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_NO_TOPIC, RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART,
					   "topic \"%s\" was deleted before it was read", topic);
	for (int i = 0; i < consumer->npartitions; i++)
		if (consumer->partitions[i].reading && (i >= found->partitions || found->high[i] < consumer->partitions[i].end))
			return fail_removed(consumer, i, RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE, error);
	if (!tk_is_hopeless(&consumer->client))
		tk_client_healthy(&consumer->client);
	refresh_metadata(consumer);
	consumer->check_ms = tk_now_ms() + CHECK_MS;
	return TK_KAFKA_OK;
}

static TkKafkaStatus
give_up(TkConsumer *consumer, const TkDeadline *deadline, TkKafkaError *error)
{
	char		what[300];

	snprintf(what, sizeof(what), "reading topic \"%s\"", rd_kafka_topic_name(consumer->topic));
	tk_gave_up(&consumer->client, deadline, what, error);
	for (int i = 0; i < consumer->npartitions && error->cause == TK_CAUSE_TIMED_OUT; i++)
		if (consumer->partitions[i].reading && consumer->partitions[i].stable >= 0)
			return tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_TIMED_OUT, RD_KAFKA_RESP_ERR__TIMED_OUT,
						   "%s: partition %d has an open transaction at offset %" PRId64, what, i,
						   consumer->partitions[i].stable);
	return TK_KAFKA_RETRY;
}


/*
 * Records
 */

/* Makes the message the consumer's record. */
static void
keep_message(TkConsumer *consumer, rd_kafka_message_t *message)
{
	TkConsumed *record = &consumer->record;

	consumer->message = message;
	record->partition = message->partition;
	record->offset = message->offset;
	record->timestamp = rd_kafka_message_timestamp(message, NULL);
	record->key = message->key;
	record->key_len = message->key_len;
	record->value = message->payload;
	record->value_len = message->len;

	if (consumer->check_ms != 0)
		tk_client_healthy(&consumer->client);
	consumer->check_ms = 0;
	consumer->partitions[message->partition].next = message->offset + 1;
	consumer->partitions[message->partition].stable = -1;

	/* Wake the fetchers before the queue is empty, so that they work while the caller does. */
	consumer->taken_bytes += message->len;
	if (++consumer->taken_records >= QUEUE_RECORDS / 2 || consumer->taken_bytes >= (size_t) QUEUE_KB * 1024 / 2)
		wake_fetchers(consumer);
}

/* Keeps a record of a range, and destroys any other message. */
static TkKafkaStatus
handle_message(TkConsumer *consumer, rd_kafka_message_t *message, TkKafkaError *error)
{
	int			number = message->partition;
	Partition  *partition = number >= 0 && number < consumer->npartitions ? &consumer->partitions[number] : NULL;
	TkKafkaStatus status = TK_KAFKA_OK;

	if (partition == NULL || !partition->reading)
		 /* an error that came after the range's end */ ;
	else if (message->err != 0 && message->err != RD_KAFKA_RESP_ERR__PARTITION_EOF)
		status = handle_error(consumer, message, error);
	else if (message->offset >= partition->end)
		stop_partition(consumer, number);
	else if (message->err != 0)
	{
		partition->stable = message->offset;
		tk_client_healthy(&consumer->client);
	}
	else
	{
		keep_message(consumer, message);
		if (message->offset == partition->end - 1)
			stop_partition(consumer, number);
		return TK_KAFKA_OK;
	}
	rd_kafka_message_destroy(message);
	return status;
}

/* Waits one slice for a message, after the queue was found empty. */
static TkKafkaStatus
await_message(TkConsumer *consumer, const TkDeadline *deadline, TkKafkaError *error)
{
	rd_kafka_message_t *message;

	stop_read_partitions(consumer);
	if (consumer->nreading == 0)
		return TK_KAFKA_OK;
	message = rd_kafka_consume_queue(consumer->queue, tk_slice(deadline, TK_SHORT_SLICE_MS));
	if (message != NULL)
		return handle_message(consumer, message, error);
	rd_kafka_poll(consumer->client.rk, 0);
	if (consumer->check_ms != 0)
		return tk_now_ms() >= consumer->check_ms ? check_ranges(consumer, error) : TK_KAFKA_OK;

	/* The queue may have been full of what we don't count: markers, and records after the end of a range. */
	wake_fetchers(consumer);

	/* Offsets that were asked for before the ranges were known would prove nothing. */
	tk_offsets_forget(consumer->finder);
	consumer->check_ms = tk_now_ms() + CHECK_MS;
	return TK_KAFKA_OK;
}

TkKafkaStatus
tk_consumer_next(TkConsumer *consumer, const TkKafkaWait *wait, const TkConsumed **record, TkKafkaError *error)
{
	TkDeadline	deadline = {NULL, 0, 0};	/* most calls find a record, and need no clock */
	TkKafkaStatus status = TK_KAFKA_OK;

	drop_message(consumer);
	while (status == TK_KAFKA_OK && consumer->message == NULL && consumer->nreading > 0)
	{
		rd_kafka_message_t *message = rd_kafka_consume_queue(consumer->queue, 0);

		if (message != NULL)
			status = handle_message(consumer, message, error);
		else if (deadline.wait != NULL && (tk_is_over(&deadline) || tk_is_hopeless(&consumer->client)))
			status = give_up(consumer, &deadline, error);
		else
		{
			if (deadline.wait == NULL)
				deadline = tk_deadline(wait);
			status = await_message(consumer, &deadline, error);
		}
	}
	*record = consumer->message != NULL ? &consumer->record : NULL;
	return status == TK_KAFKA_OK ? tk_ok(error) : status;
}

bool
tk_consumer_header(TkConsumer *consumer, int index, const char **name, const char **value, size_t *len)
{
	rd_kafka_headers_t *headers;
	const void *bytes;

	if (consumer->message == NULL || rd_kafka_message_headers(consumer->message, &headers) != 0 ||
		rd_kafka_header_get_all(headers, (size_t) index, name, &bytes, len) != 0)
		return false;
	*value = bytes;
	return true;
}

int32_t
tk_partition_of_key(const char *key, size_t len, int partitions)
{
	return rd_kafka_msg_partitioner_murmur2(NULL, key, len, partitions, NULL, NULL);
}
