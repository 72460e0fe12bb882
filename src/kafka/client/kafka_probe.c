/*
 * kafka_probe.c
 *	  Writes and reads the probes of the progress topic, and their answers.
 *
 *	  probe		{"instance":"4711","after":-1,"server":"staging:5432"}
 *	  answer	{"instance":"4711","after":815,"server":"db1:5432"}
 *
 * An answer names the offset of its probe.  So it proves that the instance was running after that probe was written,
 * however late it arrives.  The last words of a crashed server can't stop its successor.
 *
 * The answer of a relay's pipeline ends with "now" and "accepted", the fields of TkHeartbeatTimes.
 *
 * Both sides read uncommitted, because an open transaction would hide all later records.  They use librdkafka's simple
 * consumer, which never looks for the coordinator of a group.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>

#include "kafka/client/kafka_client.h"
#include "kafka/client/kafka_probe.h"
#include "kafka/kafka_log.h"
#include "kafka/kafka_thread.h"

#define PROBE_KEY		"probe"
#define ANSWER_KEY		"answer"
#define VALUE_SIZE		512

#define RESPONDER_MS	500		/* how often the thread looks at what was fetched */
#define CLOSE_MS		2000	/* how long a handle gets to end after an error */
#define NO_OFFSET		(-1)

/* The value of a probe or an answer */
typedef struct Note
{
	uint64_t	instance;
	int64_t		after;			/* the offset of the probe that is answered */
	char		server[300];
	TkHeartbeatTimes times;
} Note;

/* The two handles by which one side writes and reads the topic */
typedef struct Channel
{
	TkClient	producer;		/* must be first, because librdkafka passes it to on_delivery() */
	TkClient	consumer;
	rd_kafka_topic_t *topic;	/* the consumer's */
	bool		reading;
	const TkKafkaConf *conf;
	const char *topic_name;
	const char *server;
	int64_t		written_offset; /* by the latest delivery report */
	int			write_error;	/* likewise */
} Channel;

struct TkProber
{
	Channel		channel;
	bool		probing;		/* a probe was written, and has not been read yet */
	int64_t		first_offset;	/* of the first probe */
	Note		answer;
};

struct TkResponder
{
	Channel		channel;
	TkThread	thread;
	uint64_t	instances[2];	/* under the thread's mutex */
};

static TkHeartbeatTimes (*read_times) (void) = NULL;

/* ----------------------------------------------------------------
 * Both sides
 * ----------------------------------------------------------------
 */

static bool
open_consumer(Channel *channel, const TkKafkaConf *own, TkKafkaError *error)
{
	int			code;

	if (!tk_client_open_consumer(&channel->consumer, own, channel->conf, error))
		return false;
	channel->topic = rd_kafka_topic_new(channel->consumer.rk, channel->topic_name, NULL);
	if (channel->topic != NULL)
		return true;
	code = rd_kafka_last_error();
	tk_fail(error, TK_KAFKA_FATAL, tk_cause(code), code, "topic \"%s\": %s", channel->topic_name,
			rd_kafka_err2str(code));
	return false;
}

static TkKafkaStatus
fail_reading(const Channel *channel, int code, TkKafkaError *error)
{
	return tk_fail(error, TK_KAFKA_FATAL, tk_cause(code), code, "reading topic \"%s\": %s%s", channel->topic_name,
				   rd_kafka_err2str(code), TK_NEEDS(code, "Read on the topic"));
}

static TkKafkaStatus
fail_writing(const Channel *channel, int code, TkKafkaError *error)
{
	return tk_fail(error, TK_KAFKA_FATAL, tk_cause(code), code, "writing to topic \"%s\": %s%s", channel->topic_name,
				   rd_kafka_err2str(code), TK_NEEDS(code, "Write on the topic"));
}

static bool
start_reading(Channel *channel, int64_t offset, TkKafkaError *error)
{
	channel->reading = rd_kafka_consume_start(channel->topic, 0, offset) == 0;
	if (!channel->reading)
		(void) fail_reading(channel, rd_kafka_last_error(), error);
	return channel->reading;
}

/* Returns false if librdkafka may still use the channel. */
static bool
close_channel(Channel *channel, int timeout_ms)
{
	bool		closed;

	if (channel->reading)
		(void) rd_kafka_consume_stop(channel->topic, 0);
	if (channel->topic != NULL)
		rd_kafka_topic_destroy(channel->topic);
	closed = tk_client_close(&channel->consumer, false, timeout_ms / 2);
	return tk_client_close(&channel->producer, false, timeout_ms / 2) && closed;
}

static void
on_delivery(rd_kafka_t *rk, const rd_kafka_message_t *message, void *opaque)
{
	Channel    *channel = opaque;

	channel->written_offset = message->offset;
	channel->write_error = message->err == 0 && message->offset < 0 ? RD_KAFKA_RESP_ERR__BAD_MSG : message->err;
}

/* The producer is created for the first record, because most responders never write one. */
static bool
write_note(Channel *channel, const char *key, uint64_t instance, int64_t after, TkKafkaError *error)
{
	char		value[VALUE_SIZE];
	char		heartbeats[64] = "";
	int			code;

	if (channel->producer.rk == NULL)
	{
		rd_kafka_conf_t *conf = rd_kafka_conf_new();

		rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
		if (!tk_client_open(&channel->producer, RD_KAFKA_PRODUCER, conf, channel->conf, error))
			return false;
	}
	if (after != NO_OFFSET && read_times != NULL)
	{
		TkHeartbeatTimes times = read_times();

		snprintf(heartbeats, sizeof(heartbeats), ",\"now\":%" PRIu32 ",\"accepted\":%" PRIu32, times.now_s,
				 times.accepted_s);
	}
	snprintf(value, sizeof(value), "{\"instance\":\"%" PRIu64 "\",\"after\":%" PRId64 ",\"server\":\"%s\"%s}",
			 instance, after, channel->server, heartbeats);
	channel->written_offset = NO_OFFSET;
	channel->write_error = 0;
	code = rd_kafka_producev(channel->producer.rk, RD_KAFKA_V_TOPIC(channel->topic_name), RD_KAFKA_V_PARTITION(0),
							 RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY), RD_KAFKA_V_KEY(key, strlen(key)),
							 RD_KAFKA_V_VALUE(value, strlen(value)), RD_KAFKA_V_END);
	if (code != 0)
		(void) fail_writing(channel, code, error);
	return code == 0;
}

/* Returns false for errors, and for records with another key or a value that write_note() doesn't write. */
static bool
parse_note(const rd_kafka_message_t *message, const char *key, Note *note)
{
	char		value[VALUE_SIZE];

	if (message->err != 0 || message->key_len != strlen(key) || memcmp(message->key, key, message->key_len) != 0 ||
		message->payload == NULL)
		return false;
	tk_printable(value, sizeof(value), message->payload, message->len);
	note->times.now_s = note->times.accepted_s = 0;
	return sscanf(value, "{\"instance\":\"%19" SCNu64 "\",\"after\":%18" SCNd64 ",\"server\":\"%299[^\"]\","
				  "\"now\":%10" SCNu32 ",\"accepted\":%10" SCNu32,
				  &note->instance, &note->after, note->server, &note->times.now_s, &note->times.accepted_s) >= 3;
}

/* ----------------------------------------------------------------
 * The side that asks
 * ----------------------------------------------------------------
 */

TkProber *
tk_prober_create(const TkKafkaConf *conf, const char *topic, const char *server, TkKafkaError *error)
{
	static const TkKafkaProperty settings[] = {
		{"isolation.level", "read_uncommitted"},
		{"auto.offset.reset", "error"},
		{"queued.max.messages.kbytes", "4096"},
	};
	static const TkKafkaConf own = {sizeof(settings) / sizeof(settings[0]), settings};
	TkProber   *prober = calloc(1, sizeof(TkProber));

	if (prober == NULL)
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return NULL;
	}
	prober->channel = (Channel)
	{
		.conf = conf,.topic_name = topic,.server = server
	};
	if (open_consumer(&prober->channel, &own, error))
		return prober;
	tk_prober_destroy(prober, CLOSE_MS);
	return NULL;
}

void
tk_prober_destroy(TkProber *prober, int timeout_ms)
{
	if (close_channel(&prober->channel, timeout_ms))
		free(prober);
}

static TkKafkaStatus
await_delivery(Channel *channel, const TkDeadline *deadline, TkKafkaError *error)
{
	while (channel->written_offset < 0 && channel->write_error == 0)
	{
		if (tk_is_over(deadline) || tk_is_hopeless(&channel->producer))
			return tk_gave_up(&channel->producer, deadline, "writing to the progress topic", error);
		(void) rd_kafka_flush(channel->producer.rk, tk_slice(deadline, TK_SLICE_MS));
	}
	if (channel->write_error != 0)
		return fail_writing(channel, channel->write_error, error);
	tk_client_healthy(&channel->producer);
	return tk_ok(error);
}

/* Reads up to the latest probe, or to an answer.  librdkafka gets past most errors by itself. */
static TkKafkaStatus
read_back(TkProber *prober, uint64_t instance, const TkDeadline *deadline, const char **answerer, TkKafkaError *error)
{
	Channel    *channel = &prober->channel;

	while (prober->probing)
	{
		rd_kafka_message_t *message;
		int			code;

		if (tk_is_over(deadline) || tk_is_hopeless(&channel->consumer))
			return tk_gave_up(&channel->consumer, deadline, "reading the progress topic", error);
		rd_kafka_poll(channel->consumer.rk, 0);
		message = rd_kafka_consume(channel->topic, 0, tk_slice(deadline, TK_SLICE_MS));
		if (message == NULL)
			continue;
		code = message->err;
		if (parse_note(message, ANSWER_KEY, &prober->answer) && prober->answer.instance == instance &&
			prober->answer.after >= prober->first_offset)
			*answerer = prober->answer.server;
		prober->probing = *answerer == NULL && (code != 0 || message->offset < channel->written_offset);
		rd_kafka_message_destroy(message);
		if (tk_cause(code) == TK_CAUSE_AUTHORIZATION || code == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET)
			return fail_reading(channel, code, error);
	}
	tk_client_healthy(&channel->consumer);
	return tk_ok(error);
}

TkKafkaStatus
tk_probe(TkProber *prober, uint64_t instance, const TkKafkaWait *wait, const char **answerer, TkKafkaError *error)
{
	Channel    *channel = &prober->channel;
	TkDeadline	deadline = tk_deadline(wait);
	TkKafkaStatus status;

	*answerer = NULL;
	if (!prober->probing && !write_note(channel, PROBE_KEY, instance, NO_OFFSET, error))
		return TK_KAFKA_FATAL;
	prober->probing = true;
	status = await_delivery(channel, &deadline, error);
	if (status != TK_KAFKA_OK)
		return status;
	if (!channel->reading)
	{
		prober->first_offset = channel->written_offset;
		if (!start_reading(channel, prober->first_offset, error))
			return TK_KAFKA_FATAL;
	}
	return read_back(prober, instance, &deadline, answerer, error);
}

TkHeartbeatTimes
tk_get_answered_times(const TkProber *prober)
{
	return prober->answer.times;
}

/* ----------------------------------------------------------------
 * The side that answers
 * ----------------------------------------------------------------
 */

void
tk_answer_with_times(TkHeartbeatTimes (*read) (void))
{
	read_times = read;
}

static bool
is_own_instance(TkResponder *responder, uint64_t instance)
{
	bool		own;

	pthread_mutex_lock(&responder->thread.mutex);
	own = instance != 0 && (instance == responder->instances[0] || instance == responder->instances[1]);
	pthread_mutex_unlock(&responder->thread.mutex);
	return own;
}

/* Answers the newest of the probes that were fetched.  After a failure the next probe is another chance. */
static void
answer_probes(TkResponder *responder)
{
	Channel    *channel = &responder->channel;
	rd_kafka_message_t *message;
	Note		newest = {.after = NO_OFFSET};
	TkKafkaError error;
	char		line[sizeof(newest.server) + sizeof(error.message) + 64];

	while ((message = rd_kafka_consume(channel->topic, 0, 0)) != NULL)
	{
		Note		probe;

		if (parse_note(message, PROBE_KEY, &probe) && is_own_instance(responder, probe.instance))
		{
			newest = probe;
			newest.after = message->offset;
		}
		rd_kafka_message_destroy(message);
	}
	if (newest.after == NO_OFFSET)
		return;
	if (write_note(channel, ANSWER_KEY, newest.instance, newest.after, &error))
	{
		/* This ends the user's linger.ms. */
		(void) rd_kafka_flush(channel->producer.rk, TK_SLICE_MS);
		snprintf(line, sizeof(line), "told a copy of this server (%s) that the pipeline runs here", newest.server);
	}
	else
		snprintf(line, sizeof(line), "could not answer a copy of this server (%s): %s", newest.server, error.message);
	tk_kafka_add_log(LOG_NOTICE, "", "PROBE", line);
}

static void
serve_handle(TkClient *client)
{
	if (client->rk == NULL)
		return;
	rd_kafka_poll(client->rk, 0);
	tk_client_restore_brokers(client);
}

/* Sleeps, and returns false if the thread is to end. */
static bool
pause_responder(TkThread *thread)
{
	bool		quit;

	pthread_mutex_lock(&thread->mutex);
	if (!thread->quit)
		(void) tk_thread_wait(thread, tk_now_ms() + RESPONDER_MS);
	quit = thread->quit;
	pthread_mutex_unlock(&thread->mutex);
	return !quit;
}

static void
run_responder(void *data)
{
	TkResponder *responder = data;

	while (pause_responder(&responder->thread))
	{
		answer_probes(responder);
		serve_handle(&responder->channel.consumer);
		serve_handle(&responder->channel.producer);
	}
}

TkResponder *
tk_responder_create(const TkKafkaConf *conf, const char *topic, const char *server, TkKafkaError *error)
{
	static const TkKafkaProperty settings[] = {
		{"isolation.level", "read_uncommitted"},
		{"auto.offset.reset", "latest"},
		{"queued.max.messages.kbytes", "4096"},

		/* One fetch a second, and not one for each checkpoint */
		{"fetch.min.bytes", "1000000"},
		{"fetch.wait.max.ms", "1000"},
		{"fetch.error.backoff.ms", "500"},

		/* The producers tell the log of the same outages. */
		{"log_level", "2"},
	};
	static const TkKafkaConf own = {sizeof(settings) / sizeof(settings[0]), settings};
	TkResponder *responder = calloc(1, sizeof(TkResponder));

	if (responder == NULL)
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return NULL;
	}
	responder->channel = (Channel)
	{
		.conf = conf,.topic_name = topic,.server = server
	};
	if (open_consumer(&responder->channel, &own, error) &&
		start_reading(&responder->channel, RD_KAFKA_OFFSET_END, error))
	{
		if (tk_thread_start(&responder->thread, 0, run_responder, NULL, responder) == 0)
			return responder;
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "could not start a thread");
	}
	if (close_channel(&responder->channel, CLOSE_MS))
		free(responder);
	return NULL;
}

void
tk_responder_set_instances(TkResponder *responder, const uint64_t instances[2])
{
	pthread_mutex_lock(&responder->thread.mutex);
	memcpy(responder->instances, instances, sizeof(responder->instances));
	pthread_mutex_unlock(&responder->thread.mutex);
}

void
tk_responder_destroy(TkResponder *responder, int timeout_ms)
{
	if (tk_thread_end(&responder->thread, timeout_ms / 2) && close_channel(&responder->channel, timeout_ms / 2))
		free(responder);
}
