/*
 * test_kafka_broker.c
 *	  Tests the producer, topics and the reader of the progress topic against
 *	  a real broker.
 *
 * Environment: BROKER (host:port) and BROKER_PID (the test suspends the broker
 * for a while).
 *
 * "test_kafka_broker bench N BYTES TXN [property value]…" measures instead of
 * testing: N records of BYTES bytes in transactions of TXN records over two
 * alternating producers, and then transactions of a single record.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include <librdkafka/rdkafka.h>

#include "kafka/client/kafka_conf.h"
#include "kafka/client/kafka_producer.h"
#include "kafka/client/kafka_progress.h"
#include "kafka/wire/kafka_describer.h"
#include "broker.h"

static TkKafkaProperty properties[32];
static TkKafkaConf conf = {1, properties};

/* A producer whose memory is never freed, because its thread was left behind.  Here the leak sanitizer finds it. */
TkProducer *left_behind;

static bool aborts_linger;		/* atomic */

/* Takes the place of librdkafka's function, so that a test can keep the calling thread from ending. */
rd_kafka_error_t *
rd_kafka_abort_transaction(rd_kafka_t *rk, int timeout_ms)
{
	rd_kafka_error_t *(*real) (rd_kafka_t *, int);
	rd_kafka_error_t *result;

	*(void **) &real = dlsym(RTLD_NEXT, "rd_kafka_abort_transaction");
	result = real(rk, timeout_ms);
	while (__atomic_load_n(&aborts_linger, __ATOMIC_SEQ_CST))
		usleep(2000);
	return result;
}

static TkProducer *stalled;
static int	stall_ms;
static int	asked_after_failure;

/* This replaces librdkafka's function.  The broker hangs at the second call after a record of "stalled" fails. */
rd_kafka_resp_err_t
rd_kafka_metadata(rd_kafka_t *rk, int all, rd_kafka_topic_t *only, const struct rd_kafka_metadata **result,
				  int timeout_ms)
{
	rd_kafka_resp_err_t (*real) (rd_kafka_t *, int, rd_kafka_topic_t *, const struct rd_kafka_metadata **, int);
	pid_t		pid;

	*(void **) &real = dlsym(RTLD_NEXT, "rd_kafka_metadata");
	if (stalled == NULL || tk_producer_unacknowledged(stalled) > 0 || ++asked_after_failure != 2)
		return real(rk, all, only, result, timeout_ms);
	pid = (pid_t) unit_setting("BROKER_PID", 0);
	suspend_process(pid);
	CHECK_INT(real(rk, all, only, result, timeout_ms < stall_ms ? timeout_ms : stall_ms), RD_KAFKA_RESP_ERR__TIMED_OUT);
	kill(pid, SIGCONT);
	return timeout_ms > stall_ms ? real(rk, all, only, result, timeout_ms - stall_ms) : RD_KAFKA_RESP_ERR__TIMED_OUT;
}

static TkProducer *
producer(const char *id)
{
	TkKafkaError error;
	TkProducer *p = tk_producer_create(&conf, id, TRANSACTION_MS, &error);

	if (!CHECK(p != NULL))
	{
		printf("\t%s\n", error.message);
		exit(1);
	}
	OK(tk_producer_init(p, &patient, &error));
	return p;
}

/* Aborts the open transaction as the extension does, by destroying the producer, and returns a new producer. */
static TkProducer *
abort_and_renew(TkProducer *p)
{
	char		id[200];

	snprintf(id, sizeof(id), "%s", tk_producer_transactional_id(p));
	CHECK(tk_producer_destroy(p, true, PATIENT_MS));
	return producer(id);
}

static void
make_topic(TkProducer *p, const char *topic, int partitions)
{
	TkTopicSpec spec = {partitions, 1, 0, NULL};
	TkKafkaError error;

	OK(tk_topic_create(p, topic, &spec, &patient, &error));
}

static TkKafkaStatus
put(TkProducer *p, const char *topic, const char *key, const char *value, TkKafkaError *error)
{
	TkProducerTopic *t = tk_producer_topic(p, topic, error);

	return tk_producer_send(p, t, TK_PARTITION_BY_KEY, key, key ? strlen(key) : 0,
							value, value ? strlen(value) : 0, NULL, 0, 0, error);
}

static rd_kafka_t *
open_consumer(const char *isolation)
{
	char		why[300];
	rd_kafka_conf_t *c = rd_kafka_conf_new();

	rd_kafka_conf_set(c, "bootstrap.servers", broker, why, sizeof(why));
	rd_kafka_conf_set(c, "isolation.level", isolation, why, sizeof(why));
	return rd_kafka_new(RD_KAFKA_CONSUMER, c, why, sizeof(why));
}

/* Returns the offset up to which this consumer can read partition 0, or -1. */
static int64_t
ask_end_offset(rd_kafka_t *consumer, const char *topic)
{
	int64_t		low;
	int64_t		high;

	return rd_kafka_query_watermark_offsets(consumer, topic, 0, &low, &high, PATIENT_MS) == 0 ? high : -1;
}

/*
 * Returns the committed values after all transactions in the topic have their markers, because a commit is acknowledged
 * before it is visible.  So no further record can appear later.
 */
static const char *
settled(const char *topic)
{
	rd_kafka_t *all = open_consumer("read_uncommitted");
	rd_kafka_t *stable = open_consumer("read_committed");
	int64_t		end = -1;
	bool		is_stable = false;

	AWAIT((end = ask_end_offset(all, topic)) >= 0);
	AWAIT(is_stable = ask_end_offset(stable, topic) >= end);
	rd_kafka_destroy(all);
	rd_kafka_destroy(stable);
	return end >= 0 && is_stable ? committed(topic) : "a transaction stays open";
}

static bool
has_reason(const TkKafkaError *error, TkKafkaCause cause, const char *text)
{
	return error->cause == cause && strstr(error->message, text) != NULL;
}

static void
what_is_committed_is_visible_and_what_is_aborted_is_not(void)
{
	const char *topic = name("visible");
	TkProducer *p = producer(name("tx-visible"));
	TkKafkaError error;
	TkRecordHeader headers[] = {{"a", "1", 1}, {"empty", "", 0}, {"none", NULL, 0}};

	make_topic(p, topic, 1);
	CHECK_STR(tk_producer_transactional_id(p), name("tx-visible"));

	OK(tk_producer_begin(p, &error));
	OK(put(p, topic, "k", "one", &error));
	OK(put(p, topic, NULL, "two", &error));
	OK(put(p, topic, "k", NULL, &error));
	OK(tk_producer_send(p, tk_producer_topic(p, topic, &error), 0, "k", 1, "three", 5, headers, 3, 0, &error));
	CHECK(tk_producer_unacknowledged(p) > 0);
	OK(tk_producer_flush(p, &patient, &error));
	CHECK_INT(tk_producer_unacknowledged(p), 0);
	CHECK_INT(tk_producer_acknowledged(p), 4);
	CHECK_STR(committed(topic), "");
	OK(tk_producer_commit(p, &patient, &error));
	CHECK_STR(settled(topic), "one,two,null,three");

	OK(tk_producer_begin(p, &error));
	OK(put(p, topic, "k", "lost", &error));
	OK(tk_producer_flush(p, &patient, &error));
	p = abort_and_renew(p);

	/* records that were still in the queue are aborted too */
	OK(tk_producer_begin(p, &error));
	OK(put(p, topic, "k", "lost too", &error));
	p = abort_and_renew(p);
	CHECK_INT(tk_producer_unacknowledged(p), 0);

	/* and the next transaction isn't affected */
	OK(tk_producer_begin(p, &error));
	OK(tk_producer_health(p, &error));
	OK(put(p, topic, "k", "four", &error));
	OK(tk_producer_flush(p, &patient, &error));
	OK(tk_producer_commit(p, &patient, &error));
	CHECK_STR(settled(topic), "one,two,null,three,four");

	/* an empty transaction can be committed and aborted */
	OK(tk_producer_begin(p, &error));
	OK(tk_producer_flush(p, &patient, &error));
	OK(tk_producer_commit(p, &patient, &error));
	OK(tk_producer_begin(p, &error));
	p = abort_and_renew(p);

	/* destroying the producer aborts its transaction, so it doesn't block a consumer */
	OK(tk_producer_begin(p, &error));
	OK(put(p, topic, "k", "left", &error));
	OK(tk_producer_flush(p, &patient, &error));
	CHECK(tk_producer_destroy(p, true, PATIENT_MS));
	p = producer(name("tx-after"));
	OK(tk_producer_begin(p, &error));
	OK(put(p, topic, "k", "five", &error));
	OK(tk_producer_flush(p, &patient, &error));
	OK(tk_producer_commit(p, &patient, &error));
	CHECK_STR(settled(topic), "one,two,null,three,four,five");

	CHECK(tk_producer_destroy(p, false, PATIENT_MS));
	CHECK(!tk_kafka_threads_left());
}

static void
two_producers_in_turn_keep_the_order(void)
{
	const char *topic = name("turns");
	TkProducer *pool[2];
	TkKafkaError error;
	char		expected[1024] = "";
	int			i;

	pool[0] = producer(name("tx-turns.0"));
	pool[1] = producer(name("tx-turns.1"));
	make_topic(pool[0], topic, 1);
	for (i = 0; i < 40; i++)
	{
		TkProducer *p = pool[i % 2];
		char		value[16];

		snprintf(value, sizeof(value), "%d", i);
		snprintf(expected + strlen(expected), sizeof(expected) - strlen(expected), "%s%d", i ? "," : "", i);
		OK(tk_producer_begin(p, &error));
		OK(put(p, topic, "k", value, &error));
		OK(tk_producer_flush(p, &patient, &error));
		OK(tk_producer_commit(p, &patient, &error));
	}
	CHECK_STR(settled(topic), expected);
	CHECK(tk_producer_destroy(pool[0], false, PATIENT_MS));
	CHECK(tk_producer_destroy(pool[1], false, PATIENT_MS));
}

static void
a_second_producer_of_the_same_id_fences_the_first(void)
{
	const char *topic = name("fence");
	const char *id = name("tx-fence");
	TkProducer *old = producer(id);
	TkProducer *new;
	TkKafkaError error;

	make_topic(old, topic, 1);
	OK(tk_producer_begin(old, &error));
	OK(put(old, topic, "k", "zombie", &error));
	OK(tk_producer_flush(old, &patient, &error));

	new = producer(id);
	OK(tk_producer_begin(new, &error));
	OK(put(new, topic, "k", "new", &error));
	OK(tk_producer_flush(new, &patient, &error));

	/* the fenced producer can't commit records that it flushed before */
	CHECK_INT(tk_producer_commit(old, &patient, &error), TK_KAFKA_FENCED);
	CHECK(strstr(error.message, id) != NULL);
	CHECK_INT(tk_producer_begin(old, &error), TK_KAFKA_FENCED);
	OK(tk_producer_commit(new, &patient, &error));
	CHECK(tk_producer_destroy(old, false, PATIENT_MS));

	/* and it can't send a record */
	OK(tk_producer_begin(new, &error));
	OK(put(new, topic, "k", "half", &error));
	OK(tk_producer_flush(new, &patient, &error));
	old = new;
	new = producer(id);
	OK(put(old, topic, "k", "late", &error));
	CHECK_INT(tk_producer_flush(old, &patient, &error), TK_KAFKA_FENCED);
	printf("fenced: %s\n", error.message);
	CHECK_STR(settled(topic), "new");
	CHECK(tk_producer_destroy(old, false, PATIENT_MS));
	CHECK(tk_producer_destroy(new, false, PATIENT_MS));
	CHECK(!tk_kafka_threads_left());
}

static TkProgress
position(int64_t checkpoint)
{
	TkProgress	p;

	memset(&p, 0, sizeof(p));
	strcpy(p.uuid, "0123abcd-89ef-4abc-8def-0123456789ab");
	p.system_identifier = 7;
	p.database = 5;
	p.timeline = 1;
	p.instance = 99;
	p.checkpoint = checkpoint;
	p.end_lsn = 0x1000 + (uint64_t) checkpoint;
	strcpy(p.prefix, "pg.7.5");
	p.pool_size = 2;
	return p;
}

static void
put_position(TkProducer *p, const char *topic, int64_t checkpoint)
{
	TkProgress	progress = position(checkpoint);
	TkKafkaError error;
	char		text[1024];

	CHECK(tk_progress_format(&progress, text, sizeof(text)) > 0);
	OK(put(p, topic, TK_PROGRESS_KEY, text, &error));
}

static void
write_position(TkProducer *p, const char *topic, int64_t checkpoint)
{
	TkKafkaError error;

	OK(tk_producer_begin(p, &error));
	put_position(p, topic, checkpoint);
	OK(tk_producer_flush(p, &patient, &error));
}

/* Returns the checkpoint in the newest committed record, or -1 if there is none. */
static int64_t
read_position(TkProgressReader *reader)
{
	TkKafkaError error;
	TkProgress	progress;
	bool		found;

	OK(tk_progress_wait_stable(reader, &patient, &error));
	if (!OK(tk_progress_read(reader, &patient, &progress, &found, &error)))
		return -2;
	return found ? progress.checkpoint : -1;
}

static void
the_newest_committed_position_is_read(void)
{
	static const TkKafkaProperty compact[] = {{"cleanup.policy", "compact"}};
	const char *topic = name("progress");
	TkTopicSpec spec = {1, 1, 1, compact};
	TkProducer *p = producer(name("tx-progress"));
	TkProgressReader *reader;
	TkKafkaError error;
	char		value[100];
	int			partitions;
	double		start;
	int			i;

	OK(tk_topic_describe(p, topic, &patient, &partitions, &error));
	CHECK_INT(partitions, 0);
	OK(tk_topic_create(p, topic, &spec, &patient, &error));
	OK(tk_topic_create(p, topic, &spec, &patient, &error));
	OK(tk_topic_describe(p, topic, &patient, &partitions, &error));
	CHECK_INT(partitions, 1);
	OK(tk_topic_config(p, topic, "cleanup.policy", &patient, value, sizeof(value), &error));
	CHECK_STR(value, "compact");
	CHECK_INT(tk_topic_config(p, topic, "no.such.entry", &patient, value, sizeof(value), &error), TK_KAFKA_FATAL);

	reader = tk_progress_reader_create(&conf, topic, &error);
	CHECK(reader != NULL);
	CHECK_INT(read_position(reader), -1);

	write_position(p, topic, 0);
	OK(tk_producer_commit(p, &patient, &error));
	CHECK_INT(read_position(reader), 0);

	for (i = 1; i <= 100; i++)
	{
		write_position(p, topic, i);
		OK(tk_producer_commit(p, &patient, &error));
	}
	CHECK_INT(read_position(reader), 100);

	/* more aborted records than the reader's first window has */
	write_position(p, topic, 101);
	for (i = 102; i < 200; i++)
		put_position(p, topic, i);
	OK(tk_producer_flush(p, &patient, &error));
	p = abort_and_renew(p);
	CHECK_INT(read_position(reader), 100);
	start = now();
	CHECK_INT(read_position(reader), 100);
	printf("reading the position behind 100 aborted offsets: %.0f ms\n", (now() - start) * 1e3);

	/* a record in an open transaction isn't found, and the partition isn't stable */
	write_position(p, topic, 200);
	WITH_MORE_TIME_UNTIL(strstr(error.message, "open transaction") != NULL)
		CHECK_INT(tk_progress_wait_stable(reader, &wait, &error), TK_KAFKA_RETRY);
	CHECK(strstr(error.message, "open transaction") != NULL);
	{
		TkProgress	progress;
		bool		found = false;

		OK(tk_progress_read(reader, &patient, &progress, &found, &error));
		CHECK(found && progress.checkpoint == 100);
	}
	OK(tk_producer_commit(p, &patient, &error));
	CHECK_INT(read_position(reader), 200);

	/* an interrupt comes before any other result */
	{
		TkProgress	progress;
		bool		found;

		CHECK_INT(tk_progress_read(reader, &interrupted, &progress, &found, &error), TK_KAFKA_RETRY);
		CHECK_INT(error.cause, TK_CAUSE_INTERRUPTED);
	}

	/* a record that can't be parsed */
	OK(tk_producer_begin(p, &error));
	OK(put(p, topic, TK_PROGRESS_KEY, "{}", &error));
	OK(tk_producer_flush(p, &patient, &error));
	OK(tk_producer_commit(p, &patient, &error));
	OK(tk_progress_wait_stable(reader, &patient, &error));
	{
		TkProgress	progress;
		bool		found;

		CHECK_INT(tk_progress_read(reader, &patient, &progress, &found, &error), TK_KAFKA_FATAL);
		CHECK(strstr(error.message, topic) != NULL);
	}

	CHECK(tk_progress_reader_destroy(reader, PATIENT_MS));
	CHECK(tk_producer_destroy(p, false, PATIENT_MS));
	CHECK(!tk_kafka_threads_left());
}

/* Returns a producer whose records wait this long for a missing topic before they fail. */
static TkProducer *
producer_awaiting_topics(const char *id, const char *ms)
{
	TkProducer *p;

	properties[1].name = "topic.metadata.propagation.max.ms";
	properties[1].value = ms;
	conf.nproperties = 2;
	p = producer(id);
	conf.nproperties = 1;
	return p;
}

static void
a_missing_topic_is_named(void)
{
	const char *topic = name("missing");
	TkProgressReader *reader;
	TkProgress	progress;
	bool		found;
	TkKafkaWait wait = {1400, NULL};
	TkKafkaError error;
	TkProducer *p;
	TkProducer *q;

	/* A producer whose topic is missing for a moment */
	q = producer_awaiting_topics(name("tx-missing.q"), "600000");
	OK(tk_producer_begin(q, &error));
	OK(put(q, name("late"), "k", "v", &error));
	CHECK_INT(tk_producer_flush(q, &wait, &error), TK_KAFKA_RETRY);
	make_topic(q, name("late"), 1);
	OK(tk_producer_flush(q, &patient, &error));
	OK(tk_producer_commit(q, &patient, &error));

	reader = tk_progress_reader_create(&conf, topic, &error);
	CHECK(reader != NULL);
	CHECK_INT(tk_progress_read(reader, &endless, &progress, &found, &error), TK_KAFKA_FATAL);
	CHECK_INT(error.cause, TK_CAUSE_NO_TOPIC);
	CHECK(strstr(error.message, topic) != NULL);
	CHECK(tk_progress_reader_destroy(reader, PATIENT_MS));

	p = producer_awaiting_topics(name("tx-missing"), "1000");
	OK(tk_producer_begin(p, &error));
	OK(put(p, topic, "k", "v", &error));
	CHECK_INT(tk_producer_flush(p, &patient, &error), TK_KAFKA_ABORT);
	CHECK_INT(error.cause, TK_CAUSE_TOPIC_DELETED);
	CHECK(strstr(error.message, topic) != NULL);
	CHECK(tk_producer_destroy(p, true, PATIENT_MS));

	/* By now that was long ago, and another absence begins anew. */
	OK(tk_producer_begin(q, &error));
	OK(put(q, topic, "k", "v", &error));
	CHECK_INT(tk_producer_flush(q, &wait, &error), TK_KAFKA_RETRY);
	CHECK(tk_producer_destroy(q, true, PATIENT_MS));
}

static TkKafkaCause
cause_with_stalled_broker(int ms)
{
	TkKafkaError error;
	TkProducer *p;

	p = producer_awaiting_topics(name("tx-stalled"), "1000");
	OK(tk_producer_begin(p, &error));
	OK(put(p, name("stalled"), "k", "v", &error));
	stalled = p;
	stall_ms = ms;
	asked_after_failure = 0;
	CHECK_INT(tk_producer_flush(p, &patient, &error), TK_KAFKA_ABORT);
	CHECK(strstr(error.message, name("stalled")) != NULL);
	CHECK((strstr(error.message, "no broker answers") != NULL) == (error.cause == TK_CAUSE_OTHER));
	stalled = NULL;
	CHECK(tk_producer_destroy(p, true, PATIENT_MS));
	return error.cause;
}

static void
silence_does_not_bring_a_topic_back(void)
{
	CHECK_INT(cause_with_stalled_broker(1000), TK_CAUSE_TOPIC_DELETED);

	/* Without an answer nothing is certain, so the pipeline tries again. */
	CHECK_INT(cause_with_stalled_broker(PATIENT_MS), TK_CAUSE_OTHER);
}

/* Uses clients of its own, so that the test's producer still believes in the topic. */
static void
delete_topic(const char *topic)
{
	TkProducer *asker = producer(name("tx-asker"));
	rd_kafka_t *rk = open_consumer("read_committed");
	rd_kafka_queue_t *queue = rd_kafka_queue_new(rk);
	rd_kafka_DeleteTopic_t *request = rd_kafka_DeleteTopic_new(topic);
	rd_kafka_event_t *event;
	double		end = now() + PATIENT_MS / 1000.0;
	int			partitions = 1;
	TkKafkaError error;

	rd_kafka_DeleteTopics(rk, &request, 1, NULL, queue);
	event = rd_kafka_queue_poll(queue, PATIENT_MS);
	CHECK(event != NULL && rd_kafka_event_error(event) == 0);
	rd_kafka_event_destroy(event);
	rd_kafka_DeleteTopic_destroy(request);
	rd_kafka_queue_destroy(queue);
	rd_kafka_destroy(rk);
	while (tk_topic_describe(asker, topic, &patient, &partitions, &error) == TK_KAFKA_OK && partitions > 0 && now() < end)
		usleep(2000);
	CHECK_INT(partitions, 0);
	CHECK(tk_producer_destroy(asker, true, PATIENT_MS));
}

/* The failure of a transaction may first show at a record, and that may be one for a topic that exists. */
static void
a_record_names_the_deleted_topic_of_its_transaction(void)
{
	TkProducer *p = producer(name("tx-deleted"));
	const char *deleted = name("deleted");
	const char *other = name("other");
	double		end;
	TkKafkaError error;
	TkKafkaStatus status;

	make_topic(p, deleted, 1);
	make_topic(p, other, 1);
	OK(tk_producer_begin(p, &error));
	OK(put(p, deleted, "k", "v", &error));
	OK(put(p, other, "k", "v", &error));
	OK(tk_producer_flush(p, &patient, &error));
	OK(tk_producer_commit(p, &patient, &error));

	delete_topic(deleted);
	end = now() + PATIENT_MS / 1000.0;
	OK(tk_producer_begin(p, &error));
	OK(put(p, deleted, "k", "v", &error));

	/* If the producer happens to have newer metadata, no record fails, and only its health tells. */
	while ((status = put(p, other, "k", "v", &error)) == TK_KAFKA_OK &&
		   (status = tk_producer_health(p, &error)) == TK_KAFKA_OK && now() < end)
	{
		tk_producer_poll(p, 0);
		usleep(20000);
	}
	CHECK_INT(status, TK_KAFKA_ABORT);
	CHECK_INT(error.cause, TK_CAUSE_TOPIC_DELETED);
	CHECK(strstr(error.message, deleted) != NULL);
	CHECK(tk_producer_destroy(p, true, PATIENT_MS));
}

/* Returns false if the machine was so slow that one of the describer's own periods of 10 s may have ended. */
static bool
describe_late(pid_t pid)
{
	double		start = now();
	TkKafkaError error;
	TkDescriber *d = tk_describer_create(&conf, name("tx-described"), &error);
	TkTransactionDescription description;
	bool		prompt;
	bool		late;
	bool		next;
	bool		valid;

	tk_describer_ask(d);
	prompt = tk_describer_answer(d, ENDLESS_MS, &description, &error);
	suspend_process(pid);
	tk_describer_ask(d);
	CHECK(!tk_describer_answer(d, 50, &description, &error));
	kill(pid, SIGCONT);
	late = tk_describer_answer(d, ENDLESS_MS, &description, &error);
	tk_describer_ask(d);
	next = tk_describer_answer(d, ENDLESS_MS, &description, &error);
	valid = now() - start < 10;
	if (valid)
	{
		CHECK(prompt);
		CHECK(late);
		CHECK(!next);
		CHECK(strstr(error.message, "no answer") != NULL);
	}
	CHECK(tk_describer_destroy(d, PATIENT_MS));
	return valid;
}

static void
a_late_description_is_not_that_of_the_next_transaction(pid_t pid)
{
	TkProducer *p = producer(name("tx-described"));

	while (!describe_late(pid))
		printf("too slow for the describer; once more\n");
	CHECK(tk_producer_destroy(p, false, PATIENT_MS));
	CHECK(await_threads());
}

static void
a_record_that_is_too_large_is_named(void)
{
	static const TkKafkaProperty small[] = {{"max.message.bytes", "20000"}};
	const char *topic = name("large");
	TkTopicSpec spec = {1, 1, 1, small};
	TkProducer *p = producer(name("tx-large"));
	TkKafkaError error;
	size_t		len = 64000000;
	char	   *value = calloc(len, 1);
	int			i;

	/* The broker's limit applies after compression. */
	(void) unit_seed();
	for (i = 0; i < 30000; i++)
		value[i] = (char) random_u32();
	OK(tk_topic_create(p, topic, &spec, &patient, &error));

	/* a record beyond the client's limit is refused, and the transaction continues without it */
	OK(tk_producer_begin(p, &error));
	CHECK_INT(tk_producer_send(p, tk_producer_topic(p, topic, &error), TK_PARTITION_BY_KEY, "large-key", 9,
							   value, len, NULL, 0, 0, &error), TK_KAFKA_ABORT);
	CHECK_INT(error.cause, TK_CAUSE_OVERSIZE);
	CHECK(strstr(error.message, topic) && strstr(error.message, "large-key") && strstr(error.message, "64000009"));
	OK(put(p, topic, "k", "small", &error));
	OK(tk_producer_flush(p, &patient, &error));
	OK(tk_producer_commit(p, &patient, &error));

	/* a record beyond the broker's limit */
	OK(tk_producer_begin(p, &error));
	OK(tk_producer_send(p, tk_producer_topic(p, topic, &error), TK_PARTITION_BY_KEY, "large-key", 9,
						value, 30000, NULL, 0, 0, &error));
	CHECK_INT(tk_producer_flush(p, &patient, &error), TK_KAFKA_ABORT);
	CHECK_INT(tk_producer_unacknowledged(p), 0);
	CHECK_INT(tk_producer_acknowledged(p), 1);
	CHECK_INT(error.cause, TK_CAUSE_OVERSIZE);
	CHECK(strstr(error.message, topic) && strstr(error.message, "large-key") && strstr(error.message, "30009"));
	printf("oversize: %s\n", error.message);
	CHECK(tk_producer_commit(p, &patient, &error) != TK_KAFKA_OK);
	p = abort_and_renew(p);
	OK(tk_producer_begin(p, &error));
	OK(put(p, topic, "k", "after", &error));
	OK(tk_producer_flush(p, &patient, &error));
	OK(tk_producer_commit(p, &patient, &error));
	CHECK_STR(settled(topic), "small,after");

	/* a partition that doesn't exist */
	OK(tk_producer_begin(p, &error));
	CHECK_INT(tk_producer_send(p, tk_producer_topic(p, topic, &error), 5, "k", 1, "v", 1, NULL, 0, 0, &error),
			  TK_KAFKA_ABORT);
	CHECK(strstr(error.message, "no partition 5") != NULL);
	CHECK(tk_producer_destroy(p, true, PATIENT_MS));
	free(value);
}

static void
a_full_queue_is_served_and_taken_up_again(void)
{
	const char *topic = name("full");
	TkProducer *p;
	TkProducerTopic *t;
	TkKafkaError error;
	int			full = 0;
	int			i;

	properties[1].name = "queue.buffering.max.messages";
	properties[1].value = "1000";
	conf.nproperties = 2;
	p = producer(name("tx-full"));
	conf.nproperties = 1;
	make_topic(p, topic, 3);
	t = tk_producer_topic(p, topic, &error);
	OK(tk_producer_begin(p, &error));
	for (i = 0; i < 20000; i++)
	{
		TkKafkaStatus status;

		while ((status = tk_producer_send(p, t, TK_PARTITION_BY_KEY, &i, sizeof(i), "v", 1, NULL, 0, 0, &error)) ==
			   TK_KAFKA_RETRY && error.cause == TK_CAUSE_QUEUE_FULL)
		{
			full++;
			tk_producer_poll(p, 100);
		}
		if (status != TK_KAFKA_OK)
			break;
	}
	CHECK_INT(i, 20000);
	CHECK(full > 0);
	OK(tk_producer_flush(p, &patient, &error));
	OK(tk_producer_commit(p, &patient, &error));
	CHECK(tk_producer_destroy(p, false, PATIENT_MS));
}

static void
bad_topic_settings_are_named(void)
{
	static const TkKafkaProperty bad[] = {{"no.such.config", "1"}};
	TkTopicSpec spec = {1, 1, 1, bad};
	TkTopicSpec many = {1, 7, 0, NULL};
	TkProducer *p = producer(name("tx-bad"));
	TkKafkaError error;

	CHECK_INT(tk_topic_create(p, name("bad"), &spec, &patient, &error), TK_KAFKA_FATAL);
	CHECK_INT(error.cause, TK_CAUSE_CONFIGURATION);
	CHECK(strstr(error.message, "no.such.config") != NULL);
	CHECK_INT(tk_topic_create(p, name("bad"), &many, &patient, &error), TK_KAFKA_RETRY);	/* brokers may be down */
	CHECK(strstr(error.message, "replication factor") != NULL);
	CHECK_INT(tk_topic_create(p, "bad name", &many, &patient, &error), TK_KAFKA_FATAL);
	CHECK_INT(error.cause, TK_CAUSE_CONFIGURATION);
	CHECK(tk_producer_destroy(p, false, PATIENT_MS));
}

static void
a_timeout_over_the_brokers_limit_is_named(void)
{
	TkKafkaError error;
	TkProducer *p = tk_producer_create(&conf, name("tx-timeout"), 2000000000, &error);

	CHECK(p != NULL);
	CHECK_INT(tk_producer_init(p, &patient, &error), TK_KAFKA_FATAL);
	CHECK_INT(error.cause, TK_CAUSE_CONFIGURATION);
	printf("timeout: %s\n", error.message);
	CHECK(tk_producer_destroy(p, false, PATIENT_MS));
}

/* Lets the producer's thread try in vain.  Returns whether the reason was known before the thread had given up. */
static bool
is_reported_meanwhile(TkProducer *p, int timeout_ms, const int *wake, const char *reason, TkKafkaError *error)
{
	TkKafkaError trouble;
	TkKafkaStatus status = TK_KAFKA_OK;
	bool		finished;
	char		byte;

	CHECK(tk_producer_start(p, TK_PRODUCER_INIT, timeout_ms, wake[1]));
	do
	{
		usleep(2000);
		tk_producer_trouble(p, TK_PRODUCER_INIT, &trouble);
		finished = tk_producer_finished(p, &status, error);
	} while (!finished && !has_reason(&trouble, TK_CAUSE_UNREACHABLE, reason));

	/* the thread reports its end through the pipe */
	CHECK_INT(read(wake[0], &byte, 1), 1);
	CHECK(finished || tk_producer_finished(p, &status, error));
	CHECK_INT(status, TK_KAFKA_RETRY);
	return !finished;
}

static void
unreachable_with(const char *servers, const char *reason)
{
	TkKafkaProperty away[] = {{"bootstrap.servers", servers}};
	TkKafkaConf away_conf = {1, away};
	TkKafkaError error;
	TkProducer *p;
	TkProgressReader *reader;
	TkProgress	progress;
	bool		found;
	bool		reported = false;
	int			partitions;
	int			wake[2];

	p = tk_producer_create(&away_conf, "tx-away", TRANSACTION_MS, &error);
	CHECK(p != NULL);
	WITH_MORE_TIME_UNTIL(has_reason(&error, TK_CAUSE_UNREACHABLE, reason))
		CHECK_INT(tk_producer_init(p, &wait, &error), TK_KAFKA_RETRY);
	if (!CHECK(has_reason(&error, TK_CAUSE_UNREACHABLE, reason)))
		printf("\t%s\n", error.message);
	WITH_MORE_TIME_UNTIL(error.cause == TK_CAUSE_UNREACHABLE)
		CHECK_INT(tk_topic_describe(p, "x", &wait, &partitions, &error), TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_UNREACHABLE);
	CHECK(tk_producer_destroy(p, false, PATIENT_MS));

	/* The producer's thread tries for all of its time, but reports the problem in the meantime. */
	p = tk_producer_create(&away_conf, "tx-away", TRANSACTION_MS, &error);
	CHECK(p != NULL);
	CHECK_INT(pipe(wake), 0);
	WITH_MORE_TIME_UNTIL(reported)
		reported = is_reported_meanwhile(p, wait.timeout_ms, wake, reason, &error);
	CHECK(reported);
	CHECK_INT(error.cause, TK_CAUSE_UNREACHABLE);

	/* A thread that is still busy after the timeout is abandoned.  This one ends in time. */
	CHECK(tk_producer_start(p, TK_PRODUCER_INIT, 500, wake[1]));
	CHECK(tk_producer_destroy(p, false, ENDLESS_MS));
	close(wake[0]);
	close(wake[1]);

	reader = tk_progress_reader_create(&away_conf, "x", &error);
	CHECK(reader != NULL);
	WITH_MORE_TIME_UNTIL(error.cause == TK_CAUSE_UNREACHABLE)
		CHECK_INT(tk_progress_read(reader, &wait, &progress, &found, &error), TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_UNREACHABLE);
	CHECK(tk_progress_reader_destroy(reader, PATIENT_MS));
	CHECK(!tk_kafka_threads_left());
}

static void
an_unreachable_broker_is_named(void)
{
	unreachable_with(closed_address(), "Connection refused");
	unreachable_with("no-such-host.invalid:9092", "no-such-host.invalid");
}

/* The broker stays suspended until all calls have returned. */
static void
a_broker_that_hangs_holds_nobody_up(pid_t pid)
{
	const char *topic = name("hang");
	TkKafkaWait wait = {500, NULL};
	TkProgressReader *reader;
	TkProgress	progress;
	TkProducer *p = producer(name("tx-hang"));
	TkProducer *q = producer(name("tx-hang.q"));
	TkProducer *r = producer(name("tx-hang.r"));
	TkKafkaError error;
	bool		found;

	make_topic(p, topic, 1);
	reader = tk_progress_reader_create(&conf, topic, &error);
	OK(tk_progress_read(reader, &patient, &progress, &found, &error));

	OK(tk_producer_begin(p, &error));
	OK(put(p, topic, "k", "p", &error));
	OK(tk_producer_flush(p, &patient, &error));
	OK(tk_producer_begin(q, &error));
	OK(put(q, topic, "k", "q", &error));
	OK(tk_producer_flush(q, &patient, &error));
	OK(tk_producer_begin(r, &error));
	suspend_process(pid);

	CHECK_INT(tk_producer_commit(p, &wait, &error), TK_KAFKA_RETRY);
	printf("hanging broker: %s\n", error.message);

	/*
	 * Neither can a transaction be aborted.  The thread that tries it has nearly the caller's time limit, so
	 * either may give up first.  The result only tells whether the thread has ended.  Here it is the slower one,
	 * so it must be left behind.
	 */
	left_behind = q;
	__atomic_store_n(&aborts_linger, true, __ATOMIC_SEQ_CST);
	CHECK(!tk_producer_destroy(q, true, wait.timeout_ms));
	__atomic_store_n(&aborts_linger, false, __ATOMIC_SEQ_CST);

	for (int i = 0; i < 100; i++)
		OK(put(r, topic, "k", "r", &error));
	CHECK_INT(tk_producer_flush(r, &wait, &error), TK_KAFKA_RETRY);
	CHECK_INT(tk_progress_read(reader, &wait, &progress, &found, &error), TK_KAFKA_RETRY);

	/* Without an abort nothing waits for the broker, not even with records that are sent or in the queue. */
	CHECK(tk_producer_destroy(r, false, PATIENT_MS));
	CHECK(tk_progress_reader_destroy(reader, PATIENT_MS));
	CHECK(tk_kafka_threads_left()); /* at least those of the first producer */

	/* the interrupted commit can be continued, and the next start aborts what was left open */
	kill(pid, SIGCONT);
	OK(tk_producer_commit(p, &patient, &error));
	q = producer(name("tx-hang.q"));
	r = producer(name("tx-hang.r"));
	CHECK_STR(settled(topic), "p");
	CHECK(tk_producer_destroy(p, false, PATIENT_MS));
	CHECK(tk_producer_destroy(q, false, PATIENT_MS));
	CHECK(tk_producer_destroy(r, false, PATIENT_MS));
	CHECK(await_threads());
}

/* Returns the user and system time of this process with all its threads. */
static double
cpu_seconds(void)
{
	struct rusage r;

	getrusage(RUSAGE_SELF, &r);
	return (double) (r.ru_utime.tv_sec + r.ru_stime.tv_sec) +
		(double) (r.ru_utime.tv_usec + r.ru_stime.tv_usec) / 1e6;
}

static int
compare(const void *a, const void *b)
{
	double		x = *(const double *) a;
	double		y = *(const double *) b;

	return (x > y) - (x < y);
}

static void
measure_latency(int nproducers, int n)
{
	const char *topic = name("latency");
	TkProducer *pool[2];
	TkKafkaError error;
	double	   *flush = calloc(n, sizeof(double));
	double	   *total = calloc(n, sizeof(double));
	double		cpu;
	int			i;

	pool[0] = producer(name("tx-latency.0"));
	pool[1] = producer(name("tx-latency.1"));
	make_topic(pool[0], topic, 1);
	cpu = cpu_seconds();
	for (i = -10; i < n; i++)
	{
		TkProducer *p = pool[(i + 10) % nproducers];
		double		start = now();
		double		flushed;

		OK(tk_producer_begin(p, &error));
		OK(put(p, topic, "k", "a small value", &error));
		OK(tk_producer_flush(p, &patient, &error));
		flushed = now();
		OK(tk_producer_commit(p, &patient, &error));
		if (i >= 0)
		{
			flush[i] = (flushed - start) * 1e3;
			total[i] = (now() - start) * 1e3;
		}
		else if (i == -10)
			printf("first transaction on a new topic: %.1f ms\n", (now() - start) * 1e3);
		usleep(5000);
	}
	cpu = cpu_seconds() - cpu;
	qsort(flush, n, sizeof(double), compare);
	qsort(total, n, sizeof(double), compare);
	printf("one-record transactions, %d producers: flush p50 %.2f ms, "
		   "begin to committed p50 %.2f p95 %.2f p99 %.2f ms, cpu %.2f ms each\n", nproducers, flush[n / 2],
		   total[n / 2], total[n * 95 / 100], total[n * 99 / 100],
		   cpu * 1e3 / (n + 10));
	tk_producer_destroy(pool[0], false, PATIENT_MS);
	tk_producer_destroy(pool[1], false, PATIENT_MS);
	free(flush);
	free(total);
}

static long
rss_anon_kb(void)
{
	FILE	   *f = fopen("/proc/self/status", "r");
	char		line[200];
	long		kb = -1;

	while (f && fgets(line, sizeof(line), f))
		if (sscanf(line, "RssAnon: %ld", &kb) == 1)
			break;
	if (f)
		fclose(f);
	return kb;
}

static int
bench(int argc, char **argv)
{
	long		n = atol(argv[0]);
	size_t		bytes = (size_t) atol(argv[1]);
	long		txn = atol(argv[2]);
	const char *topic;
	TkProducer *pool[2];
	TkProducerTopic *topics[2];
	TkKafkaError error;
	char	   *value = malloc(bytes + 100);
	long		i;
	int			turn = 0;
	double		start;
	double		elapsed;
	long		rss = 0;
	double		cpu;

	for (i = 3; i + 1 < argc; i += 2)
	{
		properties[conf.nproperties].name = argv[i];
		properties[conf.nproperties++].value = argv[i + 1];
	}
	topic = name("bench");
	for (i = 0; i < 2; i++)
	{
		char		id[100];

		snprintf(id, sizeof(id), "bench-%s.%ld", run, i);
		pool[i] = producer(id);
		if (i == 0)
			make_topic(pool[0], topic, 1);
		topics[i] = tk_producer_topic(pool[i], topic, &error);
	}
	for (i = 0; (size_t) i < bytes; i++)
		value[i] = (char) ('a' + (i * i + i / 7) % 26);
	cpu = cpu_seconds();
	start = now();
	for (i = 0; i < n;)
	{
		TkProducer *p = pool[turn];
		long		until = i + txn < n ? i + txn : n;

		OK(tk_producer_begin(p, &error));
		for (; i < until; i++)
		{
			char		key[24];
			int			key_len = snprintf(key, sizeof(key), "{\"id\":%ld}", i);

			memcpy(value, key, key_len);
			while (tk_producer_send(p, topics[turn], TK_PARTITION_BY_KEY, key, key_len, value, bytes, NULL, 0, 0,
									&error) == TK_KAFKA_RETRY)
				tk_producer_poll(p, 100);
			if (i % 1000 == 0)
				tk_producer_poll(p, 0);
			if (i % 50000 == 0 && rss_anon_kb() > rss)
				rss = rss_anon_kb();
		}
		OK(tk_producer_flush(p, &patient, &error));
		OK(tk_producer_commit(p, &patient, &error));
		turn = !turn;
	}
	elapsed = now() - start;
	cpu = cpu_seconds() - cpu;
	printf("%ld records of %zu bytes: %.2f M/s, client cpu %.2f us each, RssAnon %ld MB\n", n, bytes,
		   (double) n / elapsed / 1e6,
		   cpu * 1e6 / (double) n, rss / 1024);
	tk_producer_destroy(pool[0], false, PATIENT_MS);
	tk_producer_destroy(pool[1], false, PATIENT_MS);
	free(value);
	measure_latency(2, 200);
	measure_latency(1, 200);
	return unit_done();
}

int
main(int argc, char **argv)
{
	pid_t		pid = (pid_t) unit_setting("BROKER_PID", 0);
	char		line[600];
	int			level;

	setvbuf(stdout, NULL, _IOLBF, 0);
	broker = getenv("BROKER");
	if (broker == NULL)
	{
		fprintf(stderr, "BROKER is not set\n");
		return 2;
	}
	snprintf(run, sizeof(run), "%ld-%d", (long) time(NULL), (int) getpid());
	properties[0].name = "bootstrap.servers";
	properties[0].value = broker;
	if (argc >= 5 && strcmp(argv[1], "bench") == 0)
		return bench(argc - 2, argv + 2);
	if (pid == 0)
	{
		fprintf(stderr, "BROKER_PID is not set\n");
		return 2;
	}

	what_is_committed_is_visible_and_what_is_aborted_is_not();
	two_producers_in_turn_keep_the_order();
	a_second_producer_of_the_same_id_fences_the_first();
	the_newest_committed_position_is_read();
	a_missing_topic_is_named();
	silence_does_not_bring_a_topic_back();
	a_record_names_the_deleted_topic_of_its_transaction();
	a_late_description_is_not_that_of_the_next_transaction(pid);
	a_record_that_is_too_large_is_named();
	a_full_queue_is_served_and_taken_up_again();
	bad_topic_settings_are_named();
	a_timeout_over_the_brokers_limit_is_named();
	an_unreachable_broker_is_named();
	a_broker_that_hangs_holds_nobody_up(pid);
	measure_latency(2, unit_rounds(100));
	while (tk_kafka_next_log(&level, line, sizeof(line)))
		printf("log %d: %s\n", level, line);
	return unit_done();
}
