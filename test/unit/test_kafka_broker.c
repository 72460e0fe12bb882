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
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include <librdkafka/rdkafka.h>

#include "kafka/kafka_conf.h"
#include "kafka/kafka_describer.h"
#include "kafka/kafka_producer.h"
#include "kafka/kafka_progress.h"
#include "broker.h"

static TkKafkaProperty properties[32];
static TkKafkaConf conf = {1, properties};

/* A producer whose memory is never freed, because its thread was left behind.  Here the leak sanitizer finds it. */
TkProducer *left_behind;

static TkProducer *
producer(const char *id)
{
	TkKafkaError error;
	TkProducer *p = tk_producer_create(&conf, id, 60000, &error);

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
	CHECK(tk_producer_destroy(p, true, 5000));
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

/* Waits until the consumer sees the expected values, because a commit is acknowledged before it is visible. */
static bool
becomes(const char *topic, const char *expected)
{
	double		end = now() + 10;
	const char *got = committed(topic);

	while (strcmp(got, expected) != 0 && now() < end)
		got = committed(topic);
	return CHECK_STR(got, expected);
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
	becomes(topic, "one,two,null,three");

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
	becomes(topic, "one,two,null,three,four");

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
	CHECK(tk_producer_destroy(p, true, 5000));
	p = producer(name("tx-after"));
	OK(tk_producer_begin(p, &error));
	OK(put(p, topic, "k", "five", &error));
	OK(tk_producer_flush(p, &patient, &error));
	OK(tk_producer_commit(p, &patient, &error));
	becomes(topic, "one,two,null,three,four,five");

	CHECK(tk_producer_destroy(p, false, 5000));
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
	becomes(topic, expected);
	CHECK(tk_producer_destroy(pool[0], false, 5000));
	CHECK(tk_producer_destroy(pool[1], false, 5000));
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
	CHECK(tk_producer_destroy(old, false, 5000));

	/* and it can't send a record */
	OK(tk_producer_begin(new, &error));
	OK(put(new, topic, "k", "half", &error));
	OK(tk_producer_flush(new, &patient, &error));
	old = new;
	new = producer(id);
	OK(put(old, topic, "k", "late", &error));
	CHECK_INT(tk_producer_flush(old, &patient, &error), TK_KAFKA_FENCED);
	printf("fenced: %s\n", error.message);
	becomes(topic, "new");
	CHECK(tk_producer_destroy(old, false, 5000));
	CHECK(tk_producer_destroy(new, false, 5000));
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
	TkKafkaWait short_wait = {1000, NULL};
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
	CHECK_INT(tk_progress_wait_stable(reader, &short_wait, &error), TK_KAFKA_RETRY);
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
		TkKafkaWait wait = {10000, always};
		TkProgress	progress;
		bool		found;

		start = now();
		CHECK_INT(tk_progress_read(reader, &wait, &progress, &found, &error), TK_KAFKA_RETRY);
		CHECK_INT(error.cause, TK_CAUSE_INTERRUPTED);
		CHECK(now() - start < 1);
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

	CHECK(tk_progress_reader_destroy(reader, 10000));
	CHECK(tk_producer_destroy(p, false, 5000));
	CHECK(!tk_kafka_threads_left());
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
	double		start;

	/* A producer whose topic is missing for a moment */
	q = producer(name("tx-missing.q"));
	OK(tk_producer_begin(q, &error));
	OK(put(q, name("late"), "k", "v", &error));
	CHECK_INT(tk_producer_flush(q, &wait, &error), TK_KAFKA_RETRY);
	make_topic(q, name("late"), 1);
	OK(tk_producer_flush(q, &patient, &error));
	OK(tk_producer_commit(q, &patient, &error));

	start = now();
	reader = tk_progress_reader_create(&conf, topic, &error);
	CHECK(reader != NULL);
	CHECK_INT(tk_progress_read(reader, &patient, &progress, &found, &error), TK_KAFKA_FATAL);
	CHECK_INT(error.cause, TK_CAUSE_NO_TOPIC);
	CHECK(strstr(error.message, topic) != NULL);
	CHECK(now() - start < 3);
	CHECK(tk_progress_reader_destroy(reader, 10000));

	properties[1].name = "topic.metadata.propagation.max.ms";
	properties[1].value = "1000";
	conf.nproperties = 2;
	p = producer(name("tx-missing"));
	conf.nproperties = 1;
	OK(tk_producer_begin(p, &error));
	OK(put(p, topic, "k", "v", &error));
	CHECK_INT(tk_producer_flush(p, &patient, &error), TK_KAFKA_ABORT);
	CHECK_INT(error.cause, TK_CAUSE_TOPIC_DELETED);
	CHECK(strstr(error.message, topic) != NULL);
	CHECK(tk_producer_destroy(p, true, 5000));

	/* By now that was long ago, and another absence begins anew. */
	OK(tk_producer_begin(q, &error));
	OK(put(q, topic, "k", "v", &error));
	CHECK_INT(tk_producer_flush(q, &wait, &error), TK_KAFKA_RETRY);
	CHECK(tk_producer_destroy(q, true, 5000));
}

static void
a_late_description_is_not_that_of_the_next_transaction(void)
{
	pid_t		pid = getenv("BROKER_PID") ? (pid_t) atoi(getenv("BROKER_PID")) : 0;
	TkProducer *p = producer(name("tx-described"));
	TkDescriber *d;
	TkTransactionDescription description;
	TkKafkaError error;

	d = tk_describer_create(&conf, name("tx-described"), &error);
	tk_describer_ask(d);
	CHECK(tk_describer_answer(d, 5000, &description, &error));
	if (CHECK(pid != 0))
	{
		suspend_process(pid);
		tk_describer_ask(d);
		CHECK(!tk_describer_answer(d, 50, &description, &error));
		kill(pid, SIGCONT);
		usleep(300000);
		tk_describer_ask(d);
		CHECK(!tk_describer_answer(d, 5000, &description, &error));
		CHECK(strstr(error.message, "no answer") != NULL);
	}
	CHECK(tk_describer_destroy(d, 5000));
	CHECK(tk_producer_destroy(p, false, 5000));
}

static void
a_record_that_is_too_large_is_named(void)
{
	static const TkKafkaProperty small[] = {{"max.message.bytes", "20000"}};
	const char *topic = name("large");
	TkTopicSpec spec = {1, 1, 1, small};
	TkProducer *p = producer(name("tx-large"));
	TkKafkaError error;
	size_t		len = 2000000;
	char	   *value = malloc(len);
	int			i;

	for (i = 0; (size_t) i < len; i++)
		value[i] = (char) ('a' + i * 7 % 26);
	OK(tk_topic_create(p, topic, &spec, &patient, &error));

	/* a record beyond the client's limit is refused, and the transaction continues without it */
	OK(tk_producer_begin(p, &error));
	CHECK_INT(tk_producer_send(p, tk_producer_topic(p, topic, &error), TK_PARTITION_BY_KEY, "large-key", 9,
							   value, len, NULL, 0, 0, &error), TK_KAFKA_ABORT);
	CHECK_INT(error.cause, TK_CAUSE_OVERSIZE);
	CHECK(strstr(error.message, topic) && strstr(error.message, "large-key") && strstr(error.message, "2000009"));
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
	becomes(topic, "small,after");

	/* a partition that doesn't exist */
	OK(tk_producer_begin(p, &error));
	CHECK_INT(tk_producer_send(p, tk_producer_topic(p, topic, &error), 5, "k", 1, "v", 1, NULL, 0, 0, &error),
			  TK_KAFKA_ABORT);
	CHECK(strstr(error.message, "no partition 5") != NULL);
	CHECK(tk_producer_destroy(p, true, 5000));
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
	CHECK(tk_producer_destroy(p, false, 5000));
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
	CHECK(tk_producer_destroy(p, false, 5000));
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
	CHECK(tk_producer_destroy(p, false, 5000));
}

static void
unreachable_with(const char *servers, const char *reason)
{
	static TkKafkaProperty away[] = {{"bootstrap.servers", NULL}};
	TkKafkaConf away_conf = {1, away};
	TkKafkaWait wait = {3000, NULL};
	TkKafkaError error;
	TkKafkaStatus status;
	TkProducer *p;
	TkProgressReader *reader;
	TkProgress	progress;
	bool		found;
	int			partitions;
	int			wake[2];
	char		byte;
	double		start = now();

	away[0].value = servers;
	p = tk_producer_create(&away_conf, "tx-away", 60000, &error);
	CHECK(p != NULL);
	CHECK_INT(tk_producer_init(p, &wait, &error), TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_UNREACHABLE);
	if (!CHECK(strstr(error.message, reason) != NULL))
		printf("\t%s\n", error.message);
	CHECK(now() - start < 4);
	CHECK_INT(tk_topic_describe(p, "x", &wait, &partitions, &error), TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_UNREACHABLE);
	CHECK(tk_producer_destroy(p, false, 5000));

	/* The producer's thread tries for the whole 2 s, but reports the problem in the meantime. */
	p = tk_producer_create(&away_conf, "tx-away", 60000, &error);
	CHECK(p != NULL);
	CHECK_INT(pipe(wake), 0);
	start = now();
	CHECK(tk_producer_start(p, TK_PRODUCER_INIT, 2000, wake[1]));
	do
		tk_producer_trouble(p, TK_PRODUCER_INIT, &error);
	while (error.cause != TK_CAUSE_UNREACHABLE && now() - start < 2);
	CHECK_INT(error.cause, TK_CAUSE_UNREACHABLE);
	if (!CHECK(strstr(error.message, reason) != NULL))
		printf("\t%s\n", error.message);
	CHECK(!tk_producer_finished(p, &status, &error));

	/* the thread reports its end through the pipe */
	CHECK_INT(read(wake[0], &byte, 1), 1);
	CHECK(tk_producer_finished(p, &status, &error));
	CHECK_INT(status, TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_UNREACHABLE);

	/* A thread that is still busy after the timeout is abandoned.  This one ends in time. */
	CHECK(tk_producer_start(p, TK_PRODUCER_INIT, 500, wake[1]));
	start = now();
	CHECK(tk_producer_destroy(p, false, 5000));
	CHECK(now() - start < 4);
	close(wake[0]);
	close(wake[1]);

	reader = tk_progress_reader_create(&away_conf, "x", &error);
	CHECK(reader != NULL);
	CHECK_INT(tk_progress_read(reader, &wait, &progress, &found, &error), TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_UNREACHABLE);
	CHECK(tk_progress_reader_destroy(reader, 5000));
	CHECK(!tk_kafka_threads_left());
}

static void
an_unreachable_broker_is_named_within_the_bound(void)
{
	unreachable_with("127.0.0.1:1", "Connection refused");
	unreachable_with("no-such-host.invalid:9092", "no-such-host.invalid");
}

static void
a_broker_that_hangs_holds_nobody_up(void)
{
	const char *topic = name("hang");
	pid_t		pid = getenv("BROKER_PID") ? (pid_t) atoi(getenv("BROKER_PID")) : 0;
	TkKafkaWait wait = {1500, NULL};
	TkProgressReader *reader;
	TkProgress	progress;
	TkProducer *p;
	TkProducer *q;
	TkProducer *r;
	TkKafkaError error;
	bool		found;
	double		start;
	bool		gone;
	int			i;

	if (!CHECK(pid != 0))
		return;
	p = producer(name("tx-hang"));
	q = producer(name("tx-hang.q"));
	r = producer(name("tx-hang.r"));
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

	start = now();
	CHECK_INT(tk_producer_commit(p, &wait, &error), TK_KAFKA_RETRY);
	printf("hanging broker: %s\n", error.message);
	CHECK(now() - start < 2);

	/* neither can a transaction be aborted; the thread that tries it gives up at the same time, or is left behind */
	start = now();
	left_behind = q;
	(void) tk_producer_destroy(q, true, wait.timeout_ms);
	CHECK(now() - start < 2);
	for (i = 0; i < 100; i++)
		OK(put(r, topic, "k", "r", &error));
	start = now();
	CHECK_INT(tk_producer_flush(r, &wait, &error), TK_KAFKA_RETRY);
	CHECK_INT(tk_progress_read(reader, &wait, &progress, &found, &error), TK_KAFKA_RETRY);
	CHECK(now() - start < 4.5);

	/* with records that are sent or in the queue */
	start = now();
	gone = tk_producer_destroy(r, false, 3000);
	printf("destroying a producer with records in flight: %s after %.0f ms\n", gone ? "done" : "given up",
		   (now() - start) * 1e3);
	CHECK(now() - start < 3.5);
	CHECK(tk_kafka_threads_left()); /* at least those of the other producers */
	start = now();
	(void) tk_progress_reader_destroy(reader, 3000);
	CHECK(now() - start < 3.5);
	printf("destroying the reader too: %.0f ms\n", (now() - start) * 1e3);

	/* the interrupted commit can be continued, and the next start aborts what was left open */
	kill(pid, SIGCONT);
	OK(tk_producer_commit(p, &patient, &error));
	q = producer(name("tx-hang.q"));
	becomes(topic, "p");
	CHECK(tk_producer_destroy(p, false, 5000));
	CHECK(tk_producer_destroy(q, false, 5000));
	for (i = 0; i < 100 && tk_kafka_threads_left(); i++)
		usleep(100000);
	CHECK(!tk_kafka_threads_left());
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
	tk_producer_destroy(pool[0], false, 5000);
	tk_producer_destroy(pool[1], false, 5000);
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
	tk_producer_destroy(pool[0], false, 5000);
	tk_producer_destroy(pool[1], false, 5000);
	free(value);
	measure_latency(2, 200);
	measure_latency(1, 200);
	return unit_done();
}

int
main(int argc, char **argv)
{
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

	what_is_committed_is_visible_and_what_is_aborted_is_not();
	two_producers_in_turn_keep_the_order();
	a_second_producer_of_the_same_id_fences_the_first();
	the_newest_committed_position_is_read();
	a_missing_topic_is_named();
	a_late_description_is_not_that_of_the_next_transaction();
	a_record_that_is_too_large_is_named();
	a_full_queue_is_served_and_taken_up_again();
	bad_topic_settings_are_named();
	a_timeout_over_the_brokers_limit_is_named();
	an_unreachable_broker_is_named_within_the_bound();
	a_broker_that_hangs_holds_nobody_up();
	measure_latency(2, 100);
	while (tk_kafka_next_log(&level, line, sizeof(line)))
		printf("log %d: %s\n", level, line);
	return unit_done();
}
