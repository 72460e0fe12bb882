/*
 * test_kafka_records.c
 *	  Tests that a real broker gets each record of a batch with its own bytes, headers and partition, and in order,
 *	  although the producer sorts batches and uses lists of headers again.  And that librdkafka doesn't spin.
 *
 * Environment: BROKER (host:port) and BROKER_PID (the test suspends the broker for a moment).
 */
#include <stdlib.h>

#include "kafka/client/kafka_producer.h"
#include "kafka/wire/kafka_rpc.h"

/* This test uses only some of the shared functions. */
#pragma GCC diagnostic ignored "-Wunused-function"
#include "broker.h"

#define HEADERS 3
#define PARTITIONS_MAX 5
#define ALL_LISTS 75000			/* more than the slabs of kafka_headers.c have */

typedef enum Kind
{
	NO_HEADERS,
	SAME_HEADERS,				/* few shapes, as the metadata headers have */
	MIXED						/* many shapes, and records without headers or keys */
} Kind;

/* A record that follows from its number alone, so that the consumer can make it again */
typedef struct Example
{
	char		key[16];
	char		value[16];
	char		name[16];
	char		texts[HEADERS][320];
	TkRecordHeader headers[HEADERS];
} Example;

static TkBatchRecord
make_record(Kind kind, int number, Example *example)
{
	TkBatchRecord record = {.key = example->key,.value = example->value,.headers = example->headers};
	int			phase = kind == MIXED ? number / 1500 % 8 : 0;

	record.key_len = (size_t) snprintf(example->key, sizeof(example->key), "%d", number % 1000);
	record.value_len = (size_t) snprintf(example->value, sizeof(example->value), "%d", number);
	record.nheaders = kind == NO_HEADERS || (phase == 1 && number % 7 < 4) ? 0 : HEADERS - (number % 100 != 0);

	/* The phases 2 and 3 have the same lengths as phase 0, but other names. */
	snprintf(example->name, sizeof(example->name), "h%d", phase == 2 ? 1 : phase == 3 ? number % 3 : 0);
	for (int i = 0; i < HEADERS; i++)
	{
		int			width = phase == 4 ? number % 40 : phase == 5 ? 300 : 6;

		example->headers[i].name = example->name;
		example->headers[i].value = example->texts[i];
		example->headers[i].len = (size_t) snprintf(example->texts[i], sizeof(example->texts[i]), "%0*d", width, number + i);
	}

	/* A null and an empty value have the same length. */
	if (phase == 6)
	{
		example->headers[0].len = 0;
		example->headers[0].value = number % 1500 < 1000 ? NULL : "";
	}
	if (phase == 7 && number % 700 == 0)
	{
		record.key = NULL;
		record.key_len = 0;
	}
	return record;
}

static bool
is_same(const void *a, size_t a_len, const void *b, size_t b_len)
{
	return (a == NULL) == (b == NULL) && a_len == b_len && (a == NULL || memcmp(a, b, a_len) == 0);
}

static bool
is_intact(const rd_kafka_message_t *message, const TkBatchRecord *record, int partitions)
{
	rd_kafka_headers_t *headers = NULL;

	if (!is_same(message->key, message->key_len, record->key, record->key_len) ||
		(record->key != NULL &&
		 message->partition != rd_kafka_msg_partitioner_murmur2(NULL, record->key, record->key_len, partitions, NULL, NULL)))
		return false;
	if (rd_kafka_message_headers(message, &headers) != 0)
		return record->nheaders == 0;
	for (int i = 0; i < record->nheaders; i++)
	{
		const char *name;
		const void *value;
		size_t		len;

		if (rd_kafka_header_get_all(headers, (size_t) i, &name, &value, &len) != 0 ||
			strcmp(name, record->headers[i].name) != 0 ||
			!is_same(value, len, record->headers[i].value, record->headers[i].len))
			return false;
	}
	return rd_kafka_header_cnt(headers) == (size_t) record->nheaders;
}

/* Returns how many records are intact and follow those with lower numbers in their partition. */
static int
count_intact(const char *topic, int partitions, Kind kind, int expected)
{
	char		why[300];
	rd_kafka_conf_t *conf = rd_kafka_conf_new();
	rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(partitions);
	rd_kafka_t *consumer;
	int			next[PARTITIONS_MAX] = {0};
	int			intact = 0;
	double		end = now() + PATIENT_MS / 1e3;

	rd_kafka_conf_set(conf, "bootstrap.servers", broker, why, sizeof(why));
	rd_kafka_conf_set(conf, "group.id", "test", why, sizeof(why));
	rd_kafka_conf_set(conf, "enable.auto.commit", "false", why, sizeof(why));
	rd_kafka_conf_set(conf, "fetch.wait.max.ms", "10", why, sizeof(why));
	consumer = rd_kafka_new(RD_KAFKA_CONSUMER, conf, why, sizeof(why));
	for (int i = 0; i < partitions; i++)
		rd_kafka_topic_partition_list_add(list, topic, i)->offset = RD_KAFKA_OFFSET_BEGINNING;
	rd_kafka_assign(consumer, list);
	rd_kafka_topic_partition_list_destroy(list);
	while (expected > 0 && now() < end)
	{
		rd_kafka_message_t *message = rd_kafka_consumer_poll(consumer, 100);

		if (message != NULL && message->err == 0)
		{
			Example		example;
			TkBatchRecord record;
			int			number;

			snprintf(why, sizeof(why), "%.*s", (int) message->len, (const char *) message->payload);
			number = (int) strtol(why, NULL, 10);
			record = make_record(kind, number, &example);
			intact += number >= next[message->partition] && is_intact(message, &record, partitions);
			next[message->partition] = number + 1;
			expected--;
		}
		if (message != NULL)
			rd_kafka_message_destroy(message);
	}
	rd_kafka_destroy(consumer);
	return intact;
}

/* queue: the most records that may wait, or NULL for the default */
static TkProducer *
open_producer(const char *topic, int partitions, const char *queue)
{
	TkKafkaProperty properties[] = {{"bootstrap.servers", broker}, {"queue.buffering.max.messages", queue}};
	TkKafkaConf conf = {queue == NULL ? 1 : 2, properties};
	TkTopicSpec spec = {partitions, 1, 0, NULL};
	TkKafkaError error;
	TkProducer *p = tk_producer_create(&conf, topic, TRANSACTION_MS, &error);

	if (!CHECK(p != NULL))
		exit(1);
	OK(tk_producer_init(p, &patient, &error));
	OK(tk_topic_create(p, topic, &spec, &patient, &error));
	return p;
}

/* Returns how often the queue was full. */
static int
send_batch(TkProducer *p, const char *topic, Kind kind, int first, int n)
{
	static Example examples[TK_BATCH_MAX];
	TkBatchRecord batch[TK_BATCH_MAX];
	TkKafkaError error;
	TkProducerTopic *handle = tk_producer_topic(p, topic, &error);
	int			full = 0;

	for (int i = 0; i < n; i++)
		batch[i] = make_record(kind, first + i, &examples[i]);
	for (int sent = 0, taken; sent < n; sent += taken)
	{
		if (tk_producer_send_batch(p, handle, batch + sent, n - sent, &taken, &error) == TK_KAFKA_OK)
			continue;
		if (!CHECK_INT(error.cause, TK_CAUSE_QUEUE_FULL))
			exit(1);
		full++;
		tk_producer_poll(p, 10);
	}
	return full;
}

static void
commit(TkProducer *p)
{
	TkKafkaError error;

	OK(tk_producer_flush(p, &patient, &error));
	OK(tk_producer_commit(p, &patient, &error));
}

/* Nothing is polled, so no record leaves the queue. */
static void
the_values_of_headers_fill_the_queue(void)
{
	static const char value[4096];
	const char *topic = name("headed");
	TkKafkaProperty properties[] = {{"bootstrap.servers", broker}, {"queue.buffering.max.kbytes", "64"}};
	TkKafkaConf conf = {2, properties};
	TkTopicSpec spec = {1, 1, 0, NULL};
	TkRecordHeader header = {"large", value, sizeof(value)};
	TkKafkaError error;
	TkProducer *p = tk_producer_create(&conf, topic, TRANSACTION_MS, &error);
	int			sent = 0;

	if (!CHECK(p != NULL))
		exit(1);
	OK(tk_producer_init(p, &patient, &error));
	OK(tk_topic_create(p, topic, &spec, &patient, &error));
	OK(tk_producer_begin(p, &error));
	for (int taken = 1; taken == 1 && sent < 100; sent += taken)
	{
		TkBatchRecord record = {.value = "v",.value_len = 1,.headers = &header,.nheaders = 1};

		(void) tk_producer_send_batch(p, tk_producer_topic(p, topic, &error), &record, 1, &taken, &error);
	}
	CHECK_INT(sent, 64 / 4 + 1);
	CHECK_INT(error.cause, TK_CAUSE_QUEUE_FULL);
	commit(p);
	CHECK(tk_producer_destroy(p, false, PATIENT_MS));
}

static void
records_arrive_as_they_were_given(const char *label, Kind kind, int partitions, const char *queue, int records)
{
	const char *topic = name(label);
	TkProducer *p = open_producer(topic, partitions, queue);
	TkKafkaError error;
	int			full = 0;

	OK(tk_producer_begin(p, &error));
	for (int sent = 0, n; sent < records; sent += n)
	{
		n = 1 + (sent * 7) % TK_BATCH_MAX;
		n = n < records - sent ? n : records - sent;
		full += send_batch(p, topic, kind, sent, n);

		/* At first no list comes back, so that all slabs are in use if there are enough records.  Later they do. */
		if (sent > (records > ALL_LISTS ? ALL_LISTS : records / 2))
			tk_producer_poll(p, 0);
	}
	commit(p);
	CHECK(tk_producer_destroy(p, false, PATIENT_MS));
	CHECK_INT(full > 0, queue != NULL && strtol(queue, NULL, 10) < records);
	CHECK_INT(count_intact(topic, partitions, kind, records), records);
}

/* The broker is suspended, so it acknowledges nothing.  A batch has 10,000 records. */
static void
a_caller_that_is_three_batches_ahead_waits_once(pid_t broker_pid)
{
	const char *topic = name("ahead");
	TkProducer *p = open_producer(topic, 1, NULL);
	TkKafkaError error;

	OK(tk_producer_begin(p, &error));
	CHECK(!tk_producer_is_ahead(p));
	suspend_process(broker_pid);
	for (int sent = 0; sent < 30000; sent += 500)
		(void) send_batch(p, topic, NO_HEADERS, sent, 500);
	CHECK(!tk_producer_is_ahead(p));
	(void) send_batch(p, topic, NO_HEADERS, 30000, 1);
	CHECK(tk_producer_is_ahead(p));
	tk_producer_await_broker(p);
	CHECK(!tk_producer_is_ahead(p));
	kill(broker_pid, SIGCONT);
	commit(p);
	CHECK(tk_producer_destroy(p, false, PATIENT_MS));
}

/* Returns the CPU time of the only thread with this name, in microseconds; -1 if the system doesn't tell it. */
static long
thread_cpu_us(const char *wanted)
{
	DIR		   *dir = opendir("/proc/self/task");
	const struct dirent *thread;
	long		us = -1;

	while (dir != NULL && (thread = readdir(dir)) != NULL)
	{
		char		lines[2][64] = {"", ""};

		for (int i = 0; i < 2; i++)
		{
			char		path[320];
			FILE	   *file;

			snprintf(path, sizeof(path), "/proc/self/task/%s/%s", thread->d_name, i == 0 ? "comm" : "schedstat");
			if ((file = fopen(path, "r")) == NULL)
				continue;
			if (fgets(lines[i], sizeof(lines[i]), file) == NULL)
				lines[i][0] = '\0';
			fclose(file);
		}
		if (strcmp(lines[0], wanted) == 0 && lines[1][0] != '\0')
			us = (long) (strtoll(lines[1], NULL, 10) / 1000);
	}
	if (dir != NULL)
		closedir(dir);
	return us;
}

/* Until the coordinator has written the markers, the id's next transaction has to retry. */
static bool
await_markers(TkRpc *rpc, const char *transactional_id)
{
	TkTransactionDescription description = {0};
	TkKafkaError error;

	AWAIT(tk_rpc_describe(rpc, transactional_id, &patient, &description, &error) == TK_KAFKA_OK &&
		  description.state == TK_TRANSACTION_COMPLETE_COMMIT);
	return description.state == TK_TRANSACTION_COMPLETE_COMMIT;
}

/*
 * A thread that spins uses 2 ms of CPU time for a transaction, on a machine of any speed, and one that sleeps a fraction of
 * that.  Not all transactions need to be cheap, because a retry starts more timers.  A busy machine makes more of
 * them expensive, so the test goes on until enough were cheap.
 */
static void
the_main_thread_of_librdkafka_sleeps_through_its_timers(void)
{
	const char *topic = name("timers");
	TkProducer *p = open_producer(topic, 1, NULL);
	TkKafkaProperty address = {"bootstrap.servers", broker};
	TkKafkaConf conf = {1, &address};
	TkKafkaError error;
	TkRpc	   *rpc = tk_rpc_create(&conf, &error);
	int			cheap = 0;

	for (int i = 0; i < 500 && cheap < 10; i++)
	{
		long		before = thread_cpu_us("rdk:main\n");

		OK(tk_producer_begin(p, &error));
		(void) send_batch(p, topic, NO_HEADERS, i, 1);
		commit(p);
		cheap += thread_cpu_us("rdk:main\n") - before < 1000;
		CHECK(await_markers(rpc, topic));
	}
	CHECK_INT(cheap, 10);
	tk_rpc_destroy(rpc);
	CHECK(tk_producer_destroy(p, false, PATIENT_MS));
}

static void
a_refused_record_is_known_when_a_later_one_fails(void)
{
	static const TkKafkaProperty small[] = {{"max.message.bytes", "20000"}};
	static char value[30000];
	const char *topic = name("refusing");
	TkTopicSpec spec = {1, 1, 1, small};
	TkProducer *p = open_producer(name("beside-refusing"), 1, NULL);
	TkKafkaStatus status = TK_KAFKA_OK;
	TkProducerTopic *handle;
	TkKafkaError error;
	int64_t		first;
	int64_t		last;
	size_t		len = sizeof(value);

	/* The broker's limit applies after compression. */
	(void) unit_seed();
	for (size_t i = 0; i < len; i++)
		value[i] = (char) random_u32();
	OK(tk_topic_create(p, topic, &spec, &patient, &error));

	/*
	 * A partition takes any sequence number from a producer that it doesn't know yet.  So the second batch could
	 * be accepted while the first one waits for a retry, and then the broker would never see the large record
	 * again.
	 */
	OK(tk_producer_begin(p, &error));
	(void) send_batch(p, topic, NO_HEADERS, 0, 1);
	commit(p);

	OK(tk_producer_begin(p, &error));
	handle = tk_producer_topic(p, topic, &error);
	for (double end = now() + PATIENT_MS / 1e3; status == TK_KAFKA_OK && now() < end; len = 1)
	{
		status = tk_producer_send(p, handle, 0, "k", 1, value, len, NULL, 0, 0, &error);
		usleep(2000);
	}
	CHECK_INT(error.cause, TK_CAUSE_OVERSIZE);
	CHECK(tk_producer_refused(p, &first, &last));
	CHECK_INT(first, 1);
	CHECK(tk_producer_destroy(p, true, PATIENT_MS));
}

int
main(void)
{
	const char *broker_pid = getenv("BROKER_PID");

	setvbuf(stdout, NULL, _IOLBF, 0);
	broker = getenv("BROKER");
	if (broker == NULL || broker_pid == NULL)
	{
		fprintf(stderr, "BROKER or BROKER_PID is not set\n");
		return 2;
	}
	snprintf(run, sizeof(run), "%ld-%d", (long) time(NULL), (int) getpid());

	the_main_thread_of_librdkafka_sleeps_through_its_timers();
	records_arrive_as_they_were_given("one", NO_HEADERS, 1, NULL, 5000);
	records_arrive_as_they_were_given("sorted", NO_HEADERS, 5, NULL, 5000);
	records_arrive_as_they_were_given("sorted-full", NO_HEADERS, 5, "300", 5000);
	records_arrive_as_they_were_given("same", SAME_HEADERS, 1, "1000000", unit_runs_all() ? 150000 : 85000);
	records_arrive_as_they_were_given("mixed", MIXED, 5, NULL, unit_runs_all() ? 36000 : 12000);
	records_arrive_as_they_were_given("mixed-full", MIXED, 3, "300", 12000);
	the_values_of_headers_fill_the_queue();
	a_refused_record_is_known_when_a_later_one_fails();
	a_caller_that_is_three_batches_ahead_waits_once((pid_t) strtol(broker_pid, NULL, 10));
	return unit_done();
}
