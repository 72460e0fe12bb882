/*
 * kafka_progress.c
 *	  Writes the text of the progress record, and reads the newest record from
 *	  Kafka.
 *
 * The text is JSON, so that an operator can read it with any consumer.  But
 * the parser is no JSON parser: it accepts only what tk_progress_format()
 * writes, and it verifies its result by formatting it again.  So a position
 * that was edited or cut off is refused and not guessed.
 *
 * The newest committed record is the last one before the partition's last
 * stable offset, as a read_committed consumer sees it.  Kafka has no request
 * for this record, and its offset isn't known, because control records and
 * aborted records have offsets too.  So the reader starts a few offsets before
 * the end and reads up to the end.  If it finds no record, it starts again
 * further back.  It waits only in the consumer's own poll, because
 * rd_kafka_query_watermark_offsets() (2.0.2) can exceed its timeout if a
 * broker hangs.
 *
 * With a distant broker all this takes longer than one call.  So the reader
 * remembers its step, and the consumer stays assigned between the calls.
 *
 * The consumer joins no group and commits no offset.  librdkafka demands a
 * group.id for rd_kafka_assign(); errors that concern this group are ignored.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "kafka/client/kafka_client.h"
#include "kafka/client/kafka_progress.h"

#define FIRST_WINDOW	64		/* in offsets; half of them may be control records */
#define WINDOW_FACTOR	8
#define GRACE_MS		500		/* a new topic isn't known to all brokers at once */
#define VALUE_MAX		1024


/*
 * The record's text
 */

static bool
is_valid_prefix(const char *prefix, size_t len)
{
	size_t		i;

	if (len == 0 || len > TK_PREFIX_MAX)
		return false;
	for (i = 0; i < len; i++)
	{
		char		c = prefix[i];

		if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
			  c == '.' || c == '_' || c == '-'))
			return false;
	}
	return true;
}

/* Returns the oldest version of the format that has room for all fields. */
static int
choose_version(const TkProgress *progress)
{
	if (progress->events[0] != 0)
		return 4;
	return progress->highest_lsn != 0 ? 3 : progress->snapshot_number != 0 ? 2 : 1;
}

/*
 * Returns 0 if the prefix has characters that Kafka doesn't allow in names.
 * So nothing in the text needs to be escaped.
 */
size_t
tk_progress_format(const TkProgress *progress, char *value, size_t size)
{
	int			version = choose_version(progress);
	const uint64_t *words = progress->events;
	int			len;
	char		copied[80] = "";
	char		relayed[96] = "";
	char		events[128] = "";

	if (!is_valid_prefix(progress->prefix, strlen(progress->prefix)))
		return 0;
	if (version > 1)
		snprintf(copied, sizeof(copied), ",\"snapshot\":{\"number\":%" PRId64 ",\"block\":%" PRId64 "}",
				 progress->snapshot_number, progress->snapshot_block);
	if (version > 2)
		snprintf(relayed, sizeof(relayed), ",\"source_lsn\":\"%X/%X\",\"highest_lsn\":\"%X/%X\"",
				 (unsigned) (progress->source_lsn >> 32), (unsigned) progress->source_lsn,
				 (unsigned) (progress->highest_lsn >> 32), (unsigned) progress->highest_lsn);
	if (version > 3)
		snprintf(events, sizeof(events), ",\"events\":\"%" PRIX64 "/%" PRIX64 "/%" PRIX64 "/%" PRIX64 "/%" PRIX64 "\"",
				 words[0], words[1], words[2], words[3], words[4]);
	len = snprintf(value, size,
				   "{\"version\":%d,\"uuid\":\"%s\",\"system_identifier\":\"%" PRIu64 "\",\"database\":%" PRIu32
				   ",\"timeline\":%" PRIu32 ",\"instance\":\"%" PRIu64 "\",\"checkpoint\":%" PRId64
				   ",\"end_lsn\":\"%X/%X\",\"prefix\":\"%s\",\"pool_size\":%d,\"start\":%s%s%s%s}",
				   version, progress->uuid, progress->system_identifier, progress->database,
				   progress->timeline, progress->instance, progress->checkpoint,
				   (unsigned) (progress->end_lsn >> 32), (unsigned) progress->end_lsn, progress->prefix,
				   progress->pool_size, progress->start ? "true" : "false", copied, relayed, events);
	return len > 0 && (size_t) len < size ? (size_t) len : 0;
}

typedef struct Scanner
{
	const char *at;
	const char *end;
	const char *expected;		/* what was expected and not found; NULL if there was no error */
} Scanner;

static bool
scan(Scanner *s, const char *literal)
{
	size_t		len = strlen(literal);

	if (s->expected)
		return false;
	if ((size_t) (s->end - s->at) < len || memcmp(s->at, literal, len) != 0)
	{
		s->expected = literal;
		return false;
	}
	s->at += len;
	return true;
}

static uint64_t
scan_number(Scanner *s, unsigned base, uint64_t max, const char *what)
{
	uint64_t	n = 0;
	const char *first = s->at;

	if (s->expected)
		return 0;
	for (; s->at < s->end; s->at++)
	{
		char		c = *s->at;
		unsigned	digit;

		if (c >= '0' && c <= '9')
			digit = (unsigned) (c - '0');
		else if (base == 16 && c >= 'A' && c <= 'F')
			digit = (unsigned) (c - 'A') + 10;
		else
			break;
		if (n > (max - digit) / base)
		{
			s->expected = what;
			return 0;
		}
		n = n * base + digit;
	}
	if (s->at == first)
		s->expected = what;
	return n;
}

static uint64_t
scan_lsn(Scanner *s, const char *before)
{
	uint64_t	high;

	scan(s, before);
	high = scan_number(s, 16, UINT32_MAX, "an LSN");
	scan(s, "/");
	return high << 32 | scan_number(s, 16, UINT32_MAX, "an LSN");
}

/* Copies the text up to the next quote. */
static void
scan_text(Scanner *s, char *text, size_t size, const char *what)
{
	size_t		len = 0;

	text[0] = '\0';
	if (s->expected)
		return;
	while (s->at + len < s->end && s->at[len] != '"')
		len++;
	if (len == 0 || len >= size || memchr(s->at, '\0', len))
	{
		s->expected = what;
		return;
	}
	memcpy(text, s->at, len);
	text[len] = '\0';
	s->at += len;
}

static bool
is_uuid(const char *uuid)
{
	size_t		i;

	if (strlen(uuid) != 36)
		return false;
	for (i = 0; i < 36; i++)
	{
		if (i == 8 || i == 13 || i == 18 || i == 23)
		{
			if (uuid[i] != '-')
				return false;
		}
		else if (!((uuid[i] >= '0' && uuid[i] <= '9') || (uuid[i] >= 'a' && uuid[i] <= 'f')))
			return false;
	}
	return true;
}

bool
tk_progress_parse(const char *value, size_t len, TkProgress *progress, char *why, size_t size)
{
	Scanner		s = {value, value + len, NULL};
	uint64_t	version;
	char		again[VALUE_MAX];

	memset(progress, 0, sizeof(*progress));
	scan(&s, "{\"version\":");
	version = scan_number(&s, 10, INT32_MAX, "a version");
	if (s.expected == NULL && (version < 1 || version > TK_PROGRESS_VERSION))
	{
		snprintf(why, size, "the progress record has format version %" PRIu64 ", this build knows %d",
				 version, TK_PROGRESS_VERSION);
		return false;
	}
	scan(&s, ",\"uuid\":\"");
	scan_text(&s, progress->uuid, sizeof(progress->uuid), "a uuid");
	if (s.expected == NULL && !is_uuid(progress->uuid))
		s.expected = "a uuid";
	scan(&s, "\",\"system_identifier\":\"");
	progress->system_identifier = scan_number(&s, 10, UINT64_MAX, "a system identifier");
	scan(&s, "\",\"database\":");
	progress->database = (uint32_t) scan_number(&s, 10, UINT32_MAX, "a database oid");
	scan(&s, ",\"timeline\":");
	progress->timeline = (uint32_t) scan_number(&s, 10, UINT32_MAX, "a timeline");
	scan(&s, ",\"instance\":\"");
	progress->instance = scan_number(&s, 10, UINT64_MAX, "an instance");
	scan(&s, "\",\"checkpoint\":");
	progress->checkpoint = (int64_t) scan_number(&s, 10, INT64_MAX, "a checkpoint id");
	progress->end_lsn = scan_lsn(&s, ",\"end_lsn\":\"");
	scan(&s, "\",\"prefix\":\"");
	scan_text(&s, progress->prefix, sizeof(progress->prefix), "a prefix");
	if (s.expected == NULL && !is_valid_prefix(progress->prefix, strlen(progress->prefix)))
		s.expected = "a prefix";
	scan(&s, "\",\"pool_size\":");
	progress->pool_size = (int) scan_number(&s, 10, TK_POOL_MAX, "a pool size");
	scan(&s, ",\"start\":");
	progress->start = s.expected == NULL && s.at < s.end && *s.at == 't';
	scan(&s, progress->start ? "true" : "false");
	if (version > 1)
	{
		scan(&s, ",\"snapshot\":{\"number\":");
		progress->snapshot_number = (int64_t) scan_number(&s, 10, INT64_MAX, "a number of a snapshot");
		scan(&s, ",\"block\":");
		progress->snapshot_block = (int64_t) scan_number(&s, 10, INT64_MAX, "a block");
		scan(&s, "}");
	}
	if (version > 2)
	{
		progress->source_lsn = scan_lsn(&s, ",\"source_lsn\":\"");
		progress->highest_lsn = scan_lsn(&s, "\",\"highest_lsn\":\"");
		scan(&s, "\"");
	}
	if (version > 3)
	{
		for (int i = 0; i < TK_PROGRESS_EVENT_WORDS; i++)
		{
			scan(&s, i == 0 ? ",\"events\":\"" : "/");
			progress->events[i] = scan_number(&s, 16, UINT64_MAX, "a position in an outbox");
		}
		scan(&s, "\"");
	}
	scan(&s, "}");
	if (s.expected)
	{
		snprintf(why, size, "the progress record has no %s at byte %ld", s.expected, (long) (s.at - value));
		return false;
	}
	if (tk_progress_format(progress, again, sizeof(again)) != len || memcmp(again, value, len) != 0)
	{
		snprintf(why, size, "the progress record is not in the form this build writes");
		return false;
	}
	return true;
}


/*
 * Reading
 */

/* A consumer of the topic's partition */
typedef struct Consumer
{
	TkClient	client;			/* must be first, because librdkafka passes it to the callbacks */
	rd_kafka_topic_t *topic;	/* for requests of metadata */
	bool		has_topic;		/* the present search has seen that the topic exists */
	bool		reading;		/* it is assigned, and has not reached the end yet */
	rd_kafka_message_t *newest; /* of the records that it has read so far */
} Consumer;

/* What a call was doing when its time was over */
typedef enum Search
{
	SEARCH_NONE,
	SEARCH_RECORD,
	SEARCH_STABLE
} Search;

struct TkProgressReader
{
	Consumer   *committed;
	Consumer   *uncommitted;	/* NULL until the high watermark is needed */
	char	   *name;
	Search		search;
	int64_t		missing_ms;		/* since when the brokers say that there is no topic; 0: they don't */
	int64_t		high;			/* the high watermark; -1: not known yet */
	int64_t		stable;			/* the last stable offset; -1: not known yet */
	int64_t		from;			/* where the present attempt starts */
	int64_t		window;			/* how many offsets before the end the next attempt starts */
	bool		strangers;		/* there are records with other keys */
	TkKafkaConf user;			/* a copy, for creating the consumers */
};

static Consumer *
open_consumer(const TkKafkaConf *user, const char *topic, const char *isolation, TkKafkaError *error)
{
	const TkKafkaProperty settings[] = {
		{"group.id", topic},
		{"isolation.level", isolation},
		{"auto.offset.reset", "earliest"},
		{"fetch.wait.max.ms", "10"},
		{"queued.max.messages.kbytes", "4096"},
	};
	const TkKafkaConf own = {sizeof(settings) / sizeof(settings[0]), settings};
	Consumer   *consumer = calloc(1, sizeof(Consumer));

	if (consumer == NULL)
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return NULL;
	}
	if (!tk_client_open_consumer(&consumer->client, &own, user, error))
	{
		free(consumer);
		return NULL;
	}
	consumer->topic = rd_kafka_topic_new(consumer->client.rk, topic, NULL);
	if (consumer->topic == NULL)
	{
		int			code = rd_kafka_last_error();

		tk_fail(error, TK_KAFKA_FATAL, tk_cause(code), code, "topic \"%s\": %s", topic, rd_kafka_err2str(code));
		if (tk_client_close(&consumer->client, false, 1000))
			free(consumer);
		return NULL;
	}
	return consumer;
}

static void
stop_reading(Consumer *consumer)
{
	if (consumer->reading)
		rd_kafka_assign(consumer->client.rk, NULL);
	consumer->reading = false;
	if (consumer->newest)
		rd_kafka_message_destroy(consumer->newest);
	consumer->newest = NULL;
}

static bool
close_consumer(Consumer *consumer, int timeout_ms)
{
	if (consumer == NULL)
		return true;
	stop_reading(consumer);
	rd_kafka_topic_destroy(consumer->topic);
	if (!tk_client_close(&consumer->client, false, timeout_ms))
		return false;
	free(consumer);
	return true;
}

static void
free_reader(TkProgressReader *reader)
{
	TkKafkaProperty *properties = (TkKafkaProperty *) reader->user.properties;
	int			i;

	for (i = 0; properties && i < reader->user.nproperties; i++)
	{
		free((char *) properties[i].name);
		free((char *) properties[i].value);
	}
	free(properties);
	free(reader->name);
	free(reader);
}

/*
 * Copies the configuration, because the second consumer is created later, when
 * the caller may have freed its own.
 */
static bool
copy_conf(const TkKafkaConf *from, TkKafkaConf *to)
{
	TkKafkaProperty *properties = calloc(from->nproperties > 0 ? from->nproperties : 1, sizeof(TkKafkaProperty));
	int			i;

	to->properties = properties;
	to->nproperties = 0;
	if (properties == NULL)
		return false;
	for (i = 0; i < from->nproperties; i++)
	{
		TkKafkaProperty *copy = &properties[to->nproperties];

		to->nproperties++;
		copy->name = strdup(from->properties[i].name);
		copy->value = strdup(from->properties[i].value);
		if (copy->name == NULL || copy->value == NULL)
			return false;
	}
	return true;
}

TkProgressReader *
tk_progress_reader_create(const TkKafkaConf *user, const char *topic, TkKafkaError *error)
{
	TkProgressReader *reader = calloc(1, sizeof(TkProgressReader));

	if (reader == NULL)
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return NULL;
	}
	reader->name = strdup(topic);
	if (reader->name == NULL || !copy_conf(user, &reader->user))
	{
		free_reader(reader);
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return NULL;
	}
	reader->committed = open_consumer(&reader->user, topic, "read_committed", error);
	if (reader->committed == NULL)
	{
		free_reader(reader);
		return NULL;
	}
	return reader;
}

bool
tk_progress_reader_destroy(TkProgressReader *reader, int timeout_ms)
{
	bool		done;

	if (reader == NULL)
		return true;
	done = close_consumer(reader->committed, timeout_ms / 2);
	done = close_consumer(reader->uncommitted, timeout_ms / 2) && done;
	free_reader(reader);
	return done;
}

static void
reset_consumer(Consumer *consumer)
{
	if (consumer == NULL)
		return;
	stop_reading(consumer);
	consumer->has_topic = false;
}

/* Continues the search of the previous call if that was the same, or else starts anew. */
static void
switch_search(TkProgressReader *reader, Search search)
{
	if (reader->search == search)
		return;
	reader->search = search;
	reader->missing_ms = 0;
	reader->high = -1;
	reader->stable = -1;
	reader->window = FIRST_WINDOW;
	reader->from = RD_KAFKA_OFFSET_TAIL(FIRST_WINDOW);
	reset_consumer(reader->committed);
	reset_consumer(reader->uncommitted);
}

/* Checks that the topic exists.  Reports TK_CAUSE_NO_TOPIC only if it is still missing after GRACE_MS. */
static TkKafkaStatus
require_topic(TkProgressReader *reader, Consumer *consumer, const TkDeadline *deadline, TkKafkaError *error)
{
	while (!consumer->has_topic)
	{
		int			partitions;
		bool		has_leaders;
		TkKafkaStatus status = tk_client_topic(&consumer->client, consumer->topic, deadline, &partitions,
											   &has_leaders, error);

		consumer->has_topic = status == TK_KAFKA_OK && partitions > 0;
		if (status != TK_KAFKA_OK || consumer->has_topic)
			return status;
		if (reader->missing_ms == 0)
			reader->missing_ms = tk_now_ms();
		if (tk_now_ms() - reader->missing_ms >= GRACE_MS)
			return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_NO_TOPIC, RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART,
						   "topic \"%s\" does not exist", reader->name);
		if (tk_is_over(deadline))
			return tk_gave_up(&consumer->client, deadline, "reading the progress topic", error);
		rd_kafka_poll(consumer->client.rk, 50);
	}
	return TK_KAFKA_OK;
}

/*
 * Handles an error that the consumer reports.  Most errors are temporary, so
 * the caller continues to poll until its deadline.
 */
static TkKafkaStatus
handle_consumer_error(TkProgressReader *reader, Consumer *consumer, int code, const char *text, TkKafkaError *error)
{
	if (code == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED)
		return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_AUTHORIZATION, code, "reading topic \"%s\": %s%s",
					   reader->name, text, TK_NEEDS(code, "Read on the topic"));

	/* The topic may have been deleted meanwhile, so the next call looks for it again. */
	if (tk_cause(code) == TK_CAUSE_NO_TOPIC)
		consumer->has_topic = false;
	return TK_KAFKA_OK;
}

static TkKafkaStatus
start_reading(TkProgressReader *reader, Consumer *consumer, int64_t from, TkKafkaError *error)
{
	rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
	int			code;

	rd_kafka_topic_partition_list_add(list, reader->name, 0)->offset = from;
	code = rd_kafka_assign(consumer->client.rk, list);
	rd_kafka_topic_partition_list_destroy(list);
	if (code)
		return tk_fail(error, TK_KAFKA_FATAL, tk_cause(code), code, "reading topic \"%s\": %s", reader->name,
					   rd_kafka_err2str(code));
	consumer->reading = true;
	return TK_KAFKA_OK;
}

/*
 * Reads the partition from the offset "from" (which may be one of librdkafka's
 * logical offsets) to its end as this consumer sees it.  After RETRY the next call
 * continues.  With OK, *end is set, and *newest is the newest record, which the
 * caller must destroy, or NULL if there was none.  "newest" may be NULL.
 */
static TkKafkaStatus
read_to_end(TkProgressReader *reader, Consumer *consumer, int64_t from, const TkDeadline *deadline,
			rd_kafka_message_t **newest, int64_t *end, TkKafkaError *error)
{
	TkKafkaStatus status = require_topic(reader, consumer, deadline, error);
	bool		at_end = false;

	if (status == TK_KAFKA_OK && !consumer->reading)
		status = start_reading(reader, consumer, from, error);
	while (status == TK_KAFKA_OK && !at_end)
	{
		rd_kafka_message_t *message = rd_kafka_consumer_poll(consumer->client.rk, tk_slice(deadline, TK_SLICE_MS));

		rd_kafka_poll(consumer->client.rk, 0);
		if (message && message->err == 0 &&
			message->key_len == strlen(TK_PROGRESS_KEY) &&
			memcmp(message->key, TK_PROGRESS_KEY, message->key_len) == 0)
		{
			if (consumer->newest)
				rd_kafka_message_destroy(consumer->newest);
			consumer->newest = message;
			message = NULL;
		}
		else if (message && message->err == 0)
			reader->strangers = true;
		if (message)
		{
			if (message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF)
			{
				*end = message->offset;
				at_end = true;
			}
			else if (message->err)
				status = handle_consumer_error(reader, consumer, message->err, rd_kafka_message_errstr(message), error);
			rd_kafka_message_destroy(message);
		}
		if (status == TK_KAFKA_OK && !at_end && tk_is_over(deadline))
			status = tk_gave_up(&consumer->client, deadline, "reading the progress topic", error);
	}
	if (!at_end)
		return status;
	tk_client_healthy(&consumer->client);
	if (newest)
	{
		*newest = consumer->newest;
		consumer->newest = NULL;
	}
	stop_reading(consumer);
	return status;
}

TkKafkaStatus
tk_progress_read(TkProgressReader *reader, const TkKafkaWait *wait, TkProgress *progress, bool *found,
				 TkKafkaError *error)
{
	TkDeadline	deadline = tk_deadline(wait);
	rd_kafka_message_t *newest = NULL;
	int64_t		end = 0;
	char		why[256];
	bool		ok;
	TkKafkaStatus status;

	*found = false;
	switch_search(reader, SEARCH_RECORD);
	for (;;)
	{
		status = read_to_end(reader, reader->committed, reader->from, &deadline, &newest, &end, error);
		if (status != TK_KAFKA_OK || newest || reader->window >= end)
			break;
		reader->window *= WINDOW_FACTOR;
		reader->from = end > reader->window ? end - reader->window : 0;
	}
	if (status != TK_KAFKA_RETRY)
		switch_search(reader, SEARCH_NONE);
	if (status != TK_KAFKA_OK)
		return status;
	if (newest == NULL)
		return tk_ok(error);

	if (newest->payload == NULL)
	{
		snprintf(why, sizeof(why), "somebody deleted the progress record");
		ok = false;
	}
	else
		ok = tk_progress_parse(newest->payload, newest->len, progress, why, sizeof(why));
	if (ok)
	{
		*found = true;
		status = tk_ok(error);
	}
	else
		status = tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OTHER, 0, "topic \"%s\", offset %" PRId64 ": %s",
						 reader->name, newest->offset, why);
	rd_kafka_message_destroy(newest);
	return status;
}

bool
tk_progress_has_strangers(const TkProgressReader *reader)
{
	return reader->strangers;
}

/*
 * Reads the high watermark first and then, repeatedly, the last stable offset.
 * Once that has reached the high watermark, all transactions that were open at
 * the beginning have ended.
 */
static TkKafkaStatus
await_stable_offset(TkProgressReader *reader, const TkDeadline *deadline, TkKafkaError *error)
{
	TkKafkaStatus status = TK_KAFKA_OK;

	if (reader->high < 0)
		status = read_to_end(reader, reader->uncommitted, RD_KAFKA_OFFSET_END, deadline, NULL, &reader->high, error);
	while (status == TK_KAFKA_OK)
	{
		status = read_to_end(reader, reader->committed, RD_KAFKA_OFFSET_END, deadline, NULL, &reader->stable, error);
		if (status != TK_KAFKA_OK)
			break;
		if (reader->stable >= reader->high)
			return tk_ok(error);
		if (tk_is_over(deadline))
			status = tk_gave_up(&reader->committed->client, deadline, "reading the progress topic", error);
		else
			rd_kafka_poll(reader->committed->client.rk, 20);
	}
	if (status == TK_KAFKA_RETRY && error->cause == TK_CAUSE_TIMED_OUT && reader->stable >= 0)
		return tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_TIMED_OUT, RD_KAFKA_RESP_ERR__TIMED_OUT,
					   "topic \"%s\" has an open transaction: its last stable offset is %" PRId64
					   ", its high watermark %" PRId64, reader->name, reader->stable, reader->high);
	return status;
}

TkKafkaStatus
tk_progress_wait_stable(TkProgressReader *reader, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkDeadline	deadline = tk_deadline(wait);
	TkKafkaStatus status;

	if (reader->uncommitted == NULL)
	{
		reader->uncommitted = open_consumer(&reader->user, reader->name, "read_uncommitted", error);
		if (reader->uncommitted == NULL)
			return TK_KAFKA_FATAL;
	}
	switch_search(reader, SEARCH_STABLE);
	status = await_stable_offset(reader, &deadline, error);
	if (status != TK_KAFKA_RETRY)
		switch_search(reader, SEARCH_NONE);
	return status;
}
