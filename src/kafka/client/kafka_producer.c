/*
 * kafka_producer.c
 *	  A transactional producer, and the topics it writes to.
 *
 * Acknowledgements: librdkafka reports each record once, as delivered or as
 * failed, within rd_kafka_poll() and similar calls.  The callback counts them
 * and keeps the first failure.  tk_producer_flush() succeeds only if all
 * records are reported and none has failed.  A commit can't bypass this
 * either, because librdkafka refuses to commit after a record of the
 * transaction has failed.
 *
 * The flush uses rd_kafka_flush() and not just rd_kafka_poll(), because only
 * rd_kafka_flush() makes librdkafka's threads ignore linger.ms.  So linger.ms
 * can be long enough for full batches under load, and a single record still
 * doesn't wait for it.
 *
 * Failures: if a whole transaction fails (a topic that we may not write to, a
 * lost epoch), librdkafka reports its records only as "purged".  The code gets
 * the real reason from rd_kafka_begin_transaction(): within a transaction this
 * call changes nothing and returns the error that made the transaction
 * abortable.
 *
 * A producer is used by one thread at a time: its caller, or from
 * tk_producer_start() until tk_producer_finished() returns true the producer's
 * own thread.  The mutex of that thread hands the producer over, so the other
 * fields need no protection.
 */
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "kafka/client/kafka_client.h"
#include "kafka/client/kafka_nap.h"
#include "kafka/client/kafka_producer.h"
#include "kafka/kafka_thread.h"
#include "records/assertion.h"

#define TOPIC_BUCKETS 64

#define LINGER_MS 20

/* See tk_producer_is_ahead(). */
#define BATCHES_AHEAD 3

/* See keep_batch_memory(). */
#define KEPT_BLOCK ((size_t) 4 * 1024 * 1024)

/* What a header usually needs in a batch besides its value */
#define HEADER_BYTES 8

/* With more partitions, too few records of a batch have the same one. */
#define SORTED_PARTITIONS_MAX 128

/*
 * After SILENCE_MS without an acknowledgement, ask a broker whether the
 * transaction's topics still exist, and wait ASK_MS for the answer.  A missing
 * topic may be created again at this moment, so it counts as deleted only
 * after ABSENCE_MS.  If a topic has too few partitions, the broker may not
 * know the new ones yet, but for no longer than FEWER_MS.  If a failed
 * transaction waits for that verdict, a slow broker gets CONFIRM_MS to answer.
 */
#define SILENCE_MS 1000
#define ASK_MS 500
#define ABSENCE_MS 10000
#define FEWER_MS 3000
#define CONFIRM_MS 5000

/* The numbers of these requests in Kafka's protocol */
#define ADD_PARTITIONS_TO_TXN 24
#define END_TXN 26

/* If the coordinator needs longer than this for an answer, ask it for the transaction's description earlier. */
#define DISTANT_US 3000

/* The thread needs little stack.  librdkafka formats log lines in buffers of a few kB. */
#define TASK_STACK (512 * 1024)

struct TkProducerTopic
{
	TkProducer *producer;
	rd_kafka_topic_t *handle;
	TkProducerTopic *next;

	/*
	 * Numbers of partitions; 0 = not known.  Atomic, because librdkafka's main thread calls choose_partition()
	 * too.
	 */
	int			told;			/* partitions that this handle of librdkafka knows */
	int			agreed;			/* partitions among which keys are distributed */

	int64_t		transaction;	/* number of the latest transaction that has written to this topic */
	int64_t		acknowledged;	/* number of the latest transaction with an acknowledged record here */
	int64_t    *offsets;		/* for each partition the offset after the latest acknowledged record; may be NULL */
	int		   *written;		/* for each partition its latest index in the producer's list "written" */
	int			noffsets;		/* length of both */
	bool		dated;			/* some records have brought their own timestamps */
	char		name[];
};

typedef enum TaskState
{
	NO_TASK,					/* the caller uses the producer */
	GIVEN,						/* the thread uses the producer */
	DONE						/* the caller may use the producer again after it has fetched the result */
} TaskState;

/* The producer's own thread, which is created when it is needed for the first time */
typedef struct Tasks
{
	bool		running;
	TkThread	thread;
	TaskState	state;
	TkProducerTask task;
	TkKafkaWait wait;
	int			wake_fd;
	TkKafkaStatus status;
	TkKafkaError error;
} Tasks;

struct TkProducer
{
	TkClient	client;			/* must be first, because librdkafka passes it to the callbacks */
	char	   *transactional_id;
	bool		open;			/* a transaction is open, and no commit of it has begun */
	long		unacknowledged;
	int64_t		acknowledged;	/* records since the producer was created */
	int			failure_code;	/* error of the first failed record of this transaction; 0 = none */
	char		failure[384];
	int64_t		sent;			/* records of this transaction so far */
	int64_t		refused_first;	/* numbers of records that the broker refused because of their content; 0 = none */
	int64_t		refused_last;
	const void *refused_topic;	/* they cover only the first refused batch, which was for this topic */
	int32_t		refused_partition;
	TkNap	   *nap;			/* NULL = librdkafka's main thread doesn't spin */
	TkDescriber *describer;		/* NULL = nobody asks for descriptions of transactions */
	int			first_description_ms;	/* how long the first description is awaited; 0 = that wait is over */
	bool		asked;			/* the describer was asked about this transaction */
	bool		asked_early;	/* likewise, by librdkafka's thread because the coordinator is distant; atomic */
	bool		watched;		/* the interceptors on_request() and on_response() are installed */
	int			ends;			/* EndTxn requests that were sent since the commit began; atomic */
	int			end_us;			/* how long the answer to the latest one has taken; atomic */
	size_t		queue_bytes;	/* the size of librdkafka's queue; a larger value never fits */
	long		queue_headed;	/* the most records that may wait when a record with headers is added */
	bool		compresses;
	size_t		batch_bytes;	/* batch.size */
	size_t		batch_records;	/* batch.num.messages */
	size_t		sent_bytes;		/* of the records that this transaction has sent in batches, roughly */
	size_t		partitions;		/* of this transaction's topics */
	int64_t		awaited_in_vain;	/* value of "acknowledged" when the broker was last awaited in vain; -1 =
									 * never */
	TkProducerTopic *topics[TOPIC_BUCKETS];
	int64_t		transaction;	/* number of the current transaction; the first is 1 */
	bool		lacking;		/* records wait for partitions that this handle doesn't know yet; atomic */
	int64_t		heard;			/* value of "acknowledged" at the latest check of is_silent() */
	int64_t		heard_ms;		/* time when "heard" last changed; 0 = not in this transaction */
	int64_t		absent_ms;		/* time since which a topic or partitions are missing; 0 = none are missing */
	TkProducerTopic *absent;	/* a topic that was missing in this transaction */
	bool		complete;		/* the latest answer lacked no topic and no partition */
	TkProducerTopic *failed_topic;	/* topic of the first failed record */
	int32_t		failed_partition;	/* and its partition */
	const rd_kafka_topic_t *run;	/* The latest acknowledgements are for consecutive records of this topic, */
	int32_t		run_partition;	/* partition, */
	int64_t		run_end;		/* and before this offset */
	TkProducerTopic *run_topic; /* the same topic; NULL if the broker didn't tell the real offsets */
	TkProducerTopic *remade;	/* a topic whose offsets started again at a lower value, or NULL */
	TkProducerTopic *torn;		/* the same, but within this transaction */
	TkWritten  *written;		/* the partitions of this transaction */
	int			nwritten;
	int			written_room;
	Tasks		tasks;
};

/*
 * Defaults that the user can replace.  They limit the queue to 64 MB of values
 * and 100,000 records.  Keys and bookkeeping need about 200 bytes a record
 * more, which queue.buffering.max.kbytes doesn't count.  If the queue is full,
 * the worker waits.
 */
#define QUEUE_KBYTES 65536

/* The default for message.max.bytes fits the queue.  The caller goes by each topic's limit. */
#define RECORD_BYTES "64000000"

/*
 * Headers need about 600 bytes a record more, in an allocation for each
 * header.  So fewer such records may wait.  librdkafka's limit of bytes doesn't count the values of headers either.
 */
#define QUEUE_HEADED 50000

static const TkDefault producer_defaults[] = {
	{"queue.buffering.max.messages", "100000", NULL},
	{"message.max.bytes", RECORD_BYTES, NULL},
	{"topic.metadata.propagation.max.ms", "10000", NULL},
	{"compression.codec", TK_DEFAULT_CODEC, "compression.type"},
};

/* A record's opaque pointer has its number within the transaction, and the slab of its headers. */
static inline void *
make_opaque(int64_t number, unsigned slab)
{
	return (void *) ((uintptr_t) number << TK_SLAB_BITS | slab);
}

static inline int64_t
number_of(const rd_kafka_message_t *message)
{
	return (int64_t) ((uintptr_t) message->_private >> TK_SLAB_BITS);
}

static inline unsigned
slab_of(const rd_kafka_message_t *message)
{
	return (uintptr_t) message->_private & ((1u << TK_SLAB_BITS) - 1);
}

static const char *
what_of(const TkProducer *p, const char *call, char *buffer, size_t size)
{
	snprintf(buffer, size, "transactional id \"%s\": %s", p->transactional_id, call);
	return buffer;
}

static bool
is_purged(int code)
{
	return code == RD_KAFKA_RESP_ERR__PURGE_QUEUE || code == RD_KAFKA_RESP_ERR__PURGE_INFLIGHT;
}

void
tk_describe_key(char *text, size_t size, const char *key, size_t len)
{
	static const char schema[] = "{\"schema\":{";
	static const char payload[] = "},\"payload\":";
	size_t		i;

	if (key == NULL)
	{
		snprintf(text, size, "no key");
		return;
	}

	/* A key with its schema would show only the beginning of that. */
	for (i = 0; len > strlen(schema) && memcmp(key, schema, strlen(schema)) == 0 && i + strlen(payload) < len; i++)
	{
		if (memcmp(key + i, payload, strlen(payload)) != 0)
			continue;
		key += i + strlen(payload);
		len -= i + strlen(payload) + 1;
		break;
	}
	snprintf(text, size, "key ");
	for (i = 0; i < len && i < 60; i++)
		snprintf(text + 4 + i, size - 4 - i, "%c", key[i] >= 0x20 && key[i] < 0x7f ? key[i] : '?');
	if (len > 60)
		snprintf(text + 4 + i, size - 4 - i, "...");
}

static void
describe_failure(TkProducer *p, int code, const char *topic, int32_t partition, const char *key, size_t key_len,
				 size_t value_len, bool dated)
{
	char		key_text[80];

	p->failure_code = code;
	tk_describe_key(key_text, sizeof(key_text), key, key_len);
	snprintf(p->failure, sizeof(p->failure), "topic \"%s\" partition %d (%s, %zu bytes): %s%s%s",
			 topic, (int) partition, key_text, key_len + value_len, rd_kafka_err2str(code),
			 TK_NEEDS(code, "Write on the topic"),
			 dated ? "; the record's own timestamp is beyond the topic's message.timestamp.* limits" :
			 code == RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP ?
			 "; compare the clocks of this server and the broker, and see the topic's message.timestamp.* settings" :
			 tk_is_codec_refused(code) && p->compresses ?
			 "; set another compression.type: Event Hubs takes only gzip or none" :
			 tk_cause(code) != TK_CAUSE_OVERSIZE ? "" :
			 "; the topic's max.message.bytes must hold a record and a batch (batch.size)");
}

static void
note_refusal(TkProducer *p, const rd_kafka_message_t *message)
{
	int64_t		number = number_of(message);

	if (p->refused_first == 0)
	{
		p->refused_first = p->refused_last = number;
		p->refused_topic = message->rkt;
		p->refused_partition = message->partition;
	}
	if (message->rkt != p->refused_topic || message->partition != p->refused_partition)
		return;
	if (number < p->refused_first)
		p->refused_first = number;
	if (number > p->refused_last)
		p->refused_last = number;
}

bool
tk_producer_refused(const TkProducer *p, int64_t *first, int64_t *last)
{
	*first = p->refused_first;
	*last = p->refused_last;
	return p->refused_first != 0;
}

/* Stores the partition's offset at the end of a series of consecutive records. */
static void
end_run(TkProducer *p)
{
	if (p->run_topic != NULL)
	{
		TkWritten  *written = &p->written[p->run_topic->written[p->run_partition]];

		p->run_topic->offsets[p->run_partition] = p->run_end;
		if (written->end >= 0)
			written->end = p->run_end;
	}
	p->run_topic = NULL;
	p->run = NULL;
}

/* Makes room for the partition's offset.  Returns false if there is no memory. */
static bool
has_offsets(TkProducerTopic *topic, int32_t partition)
{
	size_t		n = (size_t) partition + 1;
	int64_t    *offsets;
	int		   *written;

	if (partition < topic->noffsets)
		return true;
	if ((offsets = realloc(topic->offsets, n * sizeof(int64_t))) == NULL)
		return false;
	topic->offsets = offsets;
	if ((written = realloc(topic->written, n * sizeof(int))) == NULL)
		return false;
	topic->written = written;
	memset(offsets + topic->noffsets, 0, (n - (size_t) topic->noffsets) * sizeof(int64_t));
	memset(written + topic->noffsets, 0, (n - (size_t) topic->noffsets) * sizeof(int));
	topic->noffsets = partition + 1;
	return true;
}

/* Adds a partition to those of the transaction, unless it is there.  Returns false if there is no memory. */
static bool
note_written(TkProducer *p, TkProducerTopic *topic, int32_t partition, int64_t offset)
{
	int			at = topic->written[partition];

	/* The index may be that of an earlier transaction. */
	if (at >= p->nwritten || p->written[at].topic != topic->name || p->written[at].partition != partition)
	{
		if (p->nwritten == p->written_room)
		{
			int			room = 2 * p->written_room + 8;
			TkWritten  *written = realloc(p->written, (size_t) room * sizeof(TkWritten));

			if (written == NULL)
				return false;
			p->written = written;
			p->written_room = room;
		}
		at = topic->written[partition] = p->nwritten++;
		p->written[at].topic = topic->name;
		p->written[at].partition = partition;
		p->written[at].offset = -1;
		p->written[at].end = 0;
	}
	if (offset < 0)
		p->written[at].end = -1;
	if (offset > p->written[at].offset)
		p->written[at].offset = offset;
	return true;
}

const TkWritten *
tk_producer_written(const TkProducer *p, int *n)
{
	*n = p->nwritten;
	return p->written;
}

/*
 * Handles an acknowledged record that doesn't directly follow the previous
 * one.
 *
 * The offsets of a partition only increase, unless somebody has deleted the
 * topic and created it again, or a broker has lost records.  Nothing else
 * reveals either event.  If it happens within a transaction, the transaction's
 * first records are lost, so the transaction must not be committed.
 */
static void
begin_run(TkProducer *p, const rd_kafka_message_t *message)
{
	TkProducerTopic *topic = rd_kafka_topic_opaque(message->rkt);
	int32_t		partition = message->partition;

	end_run(p);
	p->run = message->rkt;
	p->run_partition = partition;
	p->run_end = message->offset;
	if (topic == NULL || partition < 0)
		return;
	if (!has_offsets(topic, partition) || !note_written(p, topic, partition, message->offset))
	{
		describe_failure(p, RD_KAFKA_RESP_ERR__CRIT_SYS_RESOURCE, topic->name, partition, NULL, 0, message->len,
						 false);
		return;
	}

	/*
	 * If the broker has received a batch twice, it may not tell the offset.  Then librdkafka counts from a
	 * negative number.
	 */
	if (message->offset < 0)
		return;
	p->run_topic = topic;
	if (message->offset < topic->offsets[partition])
	{
		if (topic->acknowledged == p->transaction)
			p->torn = topic;
		else
			p->remade = topic;
		memset(topic->offsets, 0, (size_t) topic->noffsets * sizeof(int64_t));
	}
	topic->acknowledged = p->transaction;
}

const char *
tk_producer_remade_topic(TkProducer *p)
{
	TkProducerTopic *topic = p->remade;

	p->remade = NULL;
	return topic ? topic->name : NULL;
}

/* Was the record refused for a timestamp that is part of its data?  Then no clock is to blame. */
static bool
has_refused_date(const rd_kafka_message_t *message)
{
	const TkProducerTopic *topic = message->rkt != NULL ? rd_kafka_topic_opaque(message->rkt) : NULL;

	return message->err == RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP && topic != NULL && topic->dated;
}

/*
 * librdkafka reports a batch that waits for a retry as delivered, without an offset, as soon as a later batch of the
 * partition succeeds.  It trusts the broker to refuse a gap in the sequence numbers.  But a partition takes any number
 * from a producer that it doesn't know yet, so the batch may be missing, and the transaction must not be committed.
 */
static void
note_unacknowledged(TkProducer *p, const rd_kafka_message_t *message)
{
	if (p->failure_code != 0 && !is_purged(p->failure_code))
		return;
	p->failure_code = RD_KAFKA_RESP_ERR__INCONSISTENT;
	p->failed_topic = rd_kafka_topic_opaque(message->rkt);
	p->failed_partition = message->partition;
	snprintf(p->failure, sizeof(p->failure),
			 "topic \"%s\" partition %d has accepted a batch of records, but has not acknowledged an earlier one",
			 rd_kafka_topic_name(message->rkt), (int) message->partition);
}

/* Called for every record, about a million times a second. */
static void
on_delivery(rd_kafka_t *rk, const rd_kafka_message_t *message, void *opaque)
{
	TkProducer *p = opaque;
	rd_kafka_headers_t *headers;

	(void) rk;
	if (slab_of(message) != 0 && rd_kafka_message_detach_headers((rd_kafka_message_t *) message, &headers) == 0)
		tk_headers_return(slab_of(message));
	p->unacknowledged--;
	if (message->err == 0 && message->offset == RD_KAFKA_OFFSET_INVALID)
	{
		note_unacknowledged(p, message);
		return;
	}
	if (message->err == 0)
	{
		p->acknowledged++;
		if (message->offset != p->run_end || message->partition != p->run_partition || message->rkt != p->run)
			begin_run(p, message);
		p->run_end++;
		if (!p->asked)
		{
			p->asked = true;
			if (p->describer && !__atomic_load_n(&p->asked_early, __ATOMIC_SEQ_CST))
				tk_describer_ask(p->describer);
		}
		return;
	}
	if (tk_kafka_verdict(message->err) == TK_REFUSES_RECORD || has_refused_date(message))
		note_refusal(p, message);

	/* Keep the first failure, but replace "purged" by a real reason. */
	if (p->failure_code != 0 && !(is_purged(p->failure_code) && !is_purged(message->err)))
		return;
	p->failed_topic = message->rkt ? rd_kafka_topic_opaque(message->rkt) : NULL;
	p->failed_partition = message->partition;
	describe_failure(p, message->err, message->rkt ? rd_kafka_topic_name(message->rkt) : "?", message->partition,
					 message->key, message->key_len, message->len, has_refused_date(message));
	if (has_refused_date(message))
		p->failure_code = RD_KAFKA_RESP_ERR_INVALID_RECORD;
}

/* Called by librdkafka's threads when they have written a whole request to a socket. */
static rd_kafka_resp_err_t
on_request(rd_kafka_t *rk, int socket, const char *broker, int32_t broker_id, int16_t kind, int16_t version,
		   int32_t correlation, size_t size, void *opaque)
{
	TkProducer *p = opaque;

	if (kind == END_TXN)
		__atomic_fetch_add(&p->ends, 1, __ATOMIC_SEQ_CST);
	return RD_KAFKA_RESP_ERR_NO_ERROR;
}

static _Thread_local bool is_librdkafka_main;

static rd_kafka_resp_err_t
on_thread_start(rd_kafka_t *rk, rd_kafka_thread_type_t type, const char *name, void *opaque)
{
	is_librdkafka_main = type == RD_KAFKA_THREAD_MAIN;
	return RD_KAFKA_RESP_ERR_NO_ERROR;
}

/*
 * Called twice for an answer to AddPartitionsToTxn: by the thread that has read
 * it, and then by librdkafka's main thread, which is about to handle it and to
 * start a timer.
 *
 * Once a partition has been added, the transaction is open, and the
 * coordinator's description of it won't change any more.  If the coordinator
 * is distant, ask for the description now.  This saves the commit a round
 * trip, but may cost another request if more partitions are added later.
 */
static rd_kafka_resp_err_t
on_response(rd_kafka_t *rk, int socket, const char *broker, int32_t broker_id, int16_t kind, int16_t version,
			int32_t correlation, size_t size, int64_t microseconds, rd_kafka_resp_err_t error, void *opaque)
{
	TkProducer *p = opaque;

	if (kind == END_TXN && error == 0 && !is_librdkafka_main && microseconds < INT_MAX)
		__atomic_store_n(&p->end_us, (int) microseconds, __ATOMIC_RELAXED);
	if (kind != ADD_PARTITIONS_TO_TXN || error != 0)
		return RD_KAFKA_RESP_ERR_NO_ERROR;
	if (is_librdkafka_main)
	{
		tk_nap_begin(p->nap);
		return RD_KAFKA_RESP_ERR_NO_ERROR;
	}
	tk_nap_end(p->nap);
	if (microseconds < DISTANT_US || p->describer == NULL)
		return RD_KAFKA_RESP_ERR_NO_ERROR;
	__atomic_store_n(&p->asked_early, true, __ATOMIC_SEQ_CST);
	tk_describer_ask(p->describer);
	return RD_KAFKA_RESP_ERR_NO_ERROR;
}

static rd_kafka_resp_err_t
watch_requests(rd_kafka_t *rk, const rd_kafka_conf_t *conf, void *opaque, char *why, size_t size)
{
	TkProducer *p = opaque;

	(void) rd_kafka_interceptor_add_on_thread_start(rk, "transactional_kafka", on_thread_start, p);
	p->watched = rd_kafka_interceptor_add_on_request_sent(rk, "transactional_kafka", on_request, p) == 0 &&
		rd_kafka_interceptor_add_on_response_received(rk, "transactional_kafka", on_response, p) == 0;
	return RD_KAFKA_RESP_ERR_NO_ERROR;
}

size_t
tk_producer_max_record(const TkKafkaConf *user)
{
	const char *bytes = tk_conf_value(user, "message.max.bytes");

	return (size_t) strtoul(bytes != NULL ? bytes : RECORD_BYTES, NULL, 0);
}

/* By default librdkafka's queue can hold the largest allowed record. */
size_t
tk_producer_max_queue(const TkKafkaConf *user)
{
	const char *given = tk_conf_value(user, "queue.buffering.max.kbytes");
	size_t		needed = tk_producer_max_record(user) / 1024 + 1;

	if (given != NULL)
		return (size_t) strtoul(given, NULL, 0) * 1024;
	return (needed > QUEUE_KBYTES ? needed : QUEUE_KBYTES) * 1024;
}

static bool
make_room(rd_kafka_conf_t *conf, const TkKafkaConf *user, TkKafkaError *error)
{
	return tk_conf_set_int(conf, "queue.buffering.max.kbytes", (int) (tk_producer_max_queue(user) / 1024), error);
}

/* message.max.bytes limits batches too.  Our default for it is meant for single records, so batches keep the usual limit. */
static bool
limit_batches(rd_kafka_conf_t *conf, const TkKafkaConf *user, TkKafkaError *error)
{
	const char *batch_size = tk_conf_value(user, "batch.size");

	return tk_conf_has(user, "message.max.bytes") || batch_size == NULL || strtol(batch_size, NULL, 0) <= TK_USUAL_RECORD ||
		tk_conf_set_int(conf, "batch.size", TK_USUAL_RECORD, error);
}

/*
 * librdkafka sends nothing more to a partition while a batch is on its way there.  If a record waits longer than
 * linger.ms for that reason, the broker's thread spins until the answer comes.  So linger.ms is longer than a
 * broker nearby needs.  A checkpoint doesn't wait for it, but its flush has to send all that lingers, so it isn't much
 * longer.  A small queue would be full, and the worker idle, before it is over.
 */
static bool
set_linger(rd_kafka_conf_t *conf, const TkKafkaConf *user, TkKafkaError *error)
{
	bool		own_queue = tk_conf_has(user, "queue.buffering.max.messages") ||
	tk_conf_has(user, "queue.buffering.max.kbytes");

	if (tk_conf_has(user, "linger.ms") || tk_conf_has(user, "queue.buffering.max.ms"))
		return true;

	/* Records without a key move on to the next partition as often as with librdkafka's defaults. */
	return tk_conf_set_int(conf, "linger.ms", own_queue ? 5 : LINGER_MS, error) &&
		tk_conf_set(conf, "sticky.partitioning.linger.ms", "10", error);
}

/*
 * For each batch librdkafka allocates and frees a megabyte, and with compression another one or more.  glibc gives free
 * memory back to the kernel if it is twice the largest block that was ever freed (see mallopt(3)), so each batch would
 * fault its pages in again.  Freeing one larger block prevents that.  mallopt() would also do, but then the limit would
 * no longer rise for large rows.
 */
static void
keep_batch_memory(void)
{
	void	   *volatile block = malloc(KEPT_BLOCK);

	free(block);
}

/* Returns a property that is a number, or SIZE_MAX if librdkafka doesn't know it. */
static size_t
conf_size(const TkProducer *p, const char *property)
{
	char		value[32];
	size_t		size = sizeof(value);

	if (rd_kafka_conf_get(rd_kafka_conf(p->client.rk), property, value, &size) != RD_KAFKA_CONF_OK)
		return SIZE_MAX;
	return (size_t) strtoul(value, NULL, 10);
}

size_t
tk_producer_batch_size(const TkProducer *p)
{
	return p->batch_bytes;
}

TkProducer *
tk_producer_create(const TkKafkaConf *user, const char *transactional_id, int transaction_timeout_ms,
				   TkKafkaError *error)
{
	TkProducer *p = calloc(1, sizeof(TkProducer));
	rd_kafka_conf_t *conf;
	int			request_timeout = transaction_timeout_ms / 2;

	if (p == NULL || (p->transactional_id = strdup(transactional_id)) == NULL)
	{
		free(p);
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return NULL;
	}

	/*
	 * By default librdkafka waits for an answer as long as the transaction may live, before it tries another
	 * connection.  Don't wait that long.
	 */
	if (request_timeout > 30000)
		request_timeout = 30000;

	/*
	 * Let a record wait as long as its transaction may live, so that the transaction survives a shorter outage of
	 * the broker.
	 */
	conf = rd_kafka_conf_new();
	if (!tk_conf_defaults(conf, producer_defaults, sizeof(producer_defaults) / sizeof(producer_defaults[0]),
						  user, error) ||
		!make_room(conf, user, error) ||
		!limit_batches(conf, user, error) ||
		!set_linger(conf, user, error) ||
		!tk_conf_set_int(conf, "socket.timeout.ms", request_timeout, error) ||
		!tk_conf_set(conf, "transactional.id", transactional_id, error) ||
		!tk_conf_set_int(conf, "transaction.timeout.ms", transaction_timeout_ms, error) ||
		!tk_conf_set_int(conf, "message.timeout.ms", transaction_timeout_ms, error) ||
		!tk_conf_set(conf, "enable.idempotence", "true", error) ||
		!tk_conf_set(conf, "acks", "all", error) ||
		!tk_conf_set(conf, "retry.backoff.ms", "100", error) ||
		!tk_conf_set(conf, "partitioner", "murmur2_random", error))
	{
		rd_kafka_conf_destroy(conf);
		free(p->transactional_id);
		free(p);
		return NULL;
	}
	rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
	(void) rd_kafka_conf_interceptor_add_on_new(conf, "transactional_kafka", watch_requests, p);
	if (!tk_client_open(&p->client, RD_KAFKA_PRODUCER, conf, user, error))
	{
		free(p->transactional_id);
		free(p);
		return NULL;
	}
	keep_batch_memory();
	p->nap = tk_nap_create(p->client.rk);
	p->queue_bytes = tk_producer_max_queue(user);
	p->compresses = tk_conf_compresses(user);
	p->batch_bytes = conf_size(p, "batch.size");
	p->batch_records = conf_size(p, "batch.num.messages");
	p->awaited_in_vain = -1;
	p->first_description_ms = transaction_timeout_ms / 4;
	p->queue_headed = tk_conf_has(user, "queue.buffering.max.messages") ? LONG_MAX : QUEUE_HEADED;
	return p;
}

const char *
tk_producer_transactional_id(const TkProducer *p)
{
	return p->transactional_id;
}

void
tk_producer_describe_by(TkProducer *p, TkDescriber *describer)
{
	p->describer = describer;
}

bool
tk_producer_description(TkProducer *p, int timeout_ms, TkTransactionDescription *description, TkKafkaError *error)
{
	if (p->describer == NULL || !p->asked)
	{
		tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_OTHER, 0, "nobody asked");
		return false;
	}
	if (timeout_ms < p->first_description_ms)
		timeout_ms = p->first_description_ms;
	p->first_description_ms = 0;
	return tk_describer_answer(p->describer, timeout_ms, description, error);
}

/*
 * Makes one of librdkafka's transactional calls.  Repeats it after a temporary
 * error.
 *
 * The call gets all of the remaining time at once.  librdkafka's documentation
 * says that the caller may use a short timeout and then call again.  But if
 * librdkafka's main thread is slow, an answer that comes after such a timeout
 * is taken for the answer to the next request.  Then a commit fails in a state
 * that it was never in, and the following assertion can abort() the process
 * (2.0.2, rd_kafka_txn_op_req0).
 */
static TkKafkaStatus
call_until(TkProducer *p, rd_kafka_error_t *(*call) (rd_kafka_t *rk, int timeout_ms), const char *name,
		   const TkKafkaWait *wait, TkKafkaError *error)
{
	TkDeadline	deadline = tk_deadline(wait);
	char		what[400];

	what_of(p, name, what, sizeof(what));
	for (;;)
	{
		rd_kafka_error_t *result = call(p->client.rk, tk_slice(&deadline, INT_MAX));
		TkKafkaStatus status;

		if (result == NULL)
		{
			tk_client_healthy(&p->client);
			return tk_ok(error);
		}
		if (rd_kafka_error_code(result) == RD_KAFKA_RESP_ERR__TIMED_OUT && tk_is_over(&deadline))
		{
			rd_kafka_error_destroy(result);
			rd_kafka_poll(p->client.rk, 0); /* fetch the reason */
			return tk_gave_up(&p->client, &deadline, what, error);
		}
		status = tk_fail_from(&p->client, result, what, error);
		if (status != TK_KAFKA_RETRY || tk_is_over(&deadline))
			return status;
		/* The error may have come at once, so pause before the next attempt. */
		rd_kafka_poll(p->client.rk, tk_slice(&deadline, TK_SLICE_MS / 4));
	}
}

TkKafkaStatus
tk_producer_init(TkProducer *p, const TkKafkaWait *wait, TkKafkaError *error)
{
	return call_until(p, rd_kafka_init_transactions, "init_transactions", wait, error);
}

TkKafkaStatus
tk_producer_begin(TkProducer *p, TkKafkaError *error)
{
	rd_kafka_error_t *result = rd_kafka_begin_transaction(p->client.rk);
	char		what[400];

	if (result)
		return tk_fail_from(&p->client, result, what_of(p, "begin_transaction", what, sizeof(what)), error);
	p->open = true;
	p->failure_code = 0;
	p->sent = 0;
	p->sent_bytes = p->partitions = 0;
	p->nwritten = 0;
	p->refused_first = p->refused_last = 0;
	p->failed_topic = NULL;
	p->asked = false;
	__atomic_store_n(&p->asked_early, false, __ATOMIC_SEQ_CST);
	p->transaction++;
	end_run(p);
	p->torn = NULL;
	p->heard_ms = 0;
	p->absent = NULL;
	p->absent_ms = 0;
	p->client.refused[0] = '\0';
	return tk_ok(error);
}

/*
 * Chooses the partition of a record with a key, by the same hash as Java's
 * producers.
 *
 * The hash is taken modulo the number of partitions that the pool has agreed
 * on, not modulo the number that this handle knows.  After a topic gets more
 * partitions, each handle learns this at another time, and otherwise a key
 * would alternate between two partitions.  librdkafka keeps a record without a
 * partition, in its order, until it knows more partitions; check_topics()
 * makes it ask.
 *
 * Called by the thread that sends the record, or by librdkafka's main thread
 * for records that were sent before it knew the topic.  librdkafka chooses the
 * partition of records without a key, and fills one partition after the other.
 */
static int32_t
choose_partition(const rd_kafka_topic_t *handle, const void *key, size_t key_len, int32_t partitions, void *opaque,
				 void *record)
{
	TkProducerTopic *topic = opaque;
	int			agreed = __atomic_load_n(&topic->agreed, __ATOMIC_RELAXED);

	if (key == NULL)
		return rd_kafka_msg_partitioner_random(handle, key, key_len, partitions, opaque, record);
	if (__atomic_load_n(&topic->told, __ATOMIC_RELAXED) != partitions)
		__atomic_store_n(&topic->told, partitions, __ATOMIC_RELAXED);
	if (agreed == 0)
	{
		agreed = partitions;
		__atomic_store_n(&topic->agreed, agreed, __ATOMIC_RELAXED);
	}
	if (partitions < agreed)
	{
		__atomic_store_n(&topic->producer->lacking, true, __ATOMIC_SEQ_CST);
		return RD_KAFKA_PARTITION_UA;
	}
	return rd_kafka_msg_partitioner_murmur2(handle, key, key_len, agreed, opaque, record);
}

int
tk_topic_partitions(const TkProducerTopic *topic)
{
	return __atomic_load_n(&topic->told, __ATOMIC_RELAXED);
}

void
tk_topic_agree(TkProducerTopic *topic, int partitions)
{
	__atomic_store_n(&topic->agreed, partitions, __ATOMIC_RELAXED);
}

/* Returns NULL if the producer doesn't know the topic yet.  Then *bucket is the place to insert it. */
static TkProducerTopic *
find_topic(TkProducer *p, const char *name, TkProducerTopic ***bucket)
{
	unsigned	hash = 5381;
	TkProducerTopic *topic;
	const char *c;

	for (c = name; *c; c++)
		hash = hash * 33 + (unsigned char) *c;
	*bucket = &p->topics[hash % TOPIC_BUCKETS];
	for (topic = **bucket; topic; topic = topic->next)
		if (strcmp(topic->name, name) == 0)
			return topic;
	return NULL;
}

TkProducerTopic *
tk_producer_topic(TkProducer *p, const char *name, TkKafkaError *error)
{
	size_t		len = strlen(name);
	TkProducerTopic **bucket;
	TkProducerTopic *topic = find_topic(p, name, &bucket);
	rd_kafka_topic_conf_t *conf;

	if (topic)
		return topic;
	topic = calloc(1, sizeof(TkProducerTopic) + len + 1);
	if (topic == NULL)
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return NULL;
	}
	memcpy(topic->name, name, len + 1);
	topic->producer = p;
	conf = rd_kafka_default_topic_conf_dup(p->client.rk);
	rd_kafka_topic_conf_set_partitioner_cb(conf, choose_partition);
	rd_kafka_topic_conf_set_opaque(conf, topic);
	topic->handle = rd_kafka_topic_new(p->client.rk, name, conf);
	if (topic->handle == NULL)
	{
		int			code = rd_kafka_last_error();

		tk_fail(error, TK_KAFKA_FATAL, tk_cause(code), code, "topic \"%s\": %s", name, rd_kafka_err2str(code));
		free(topic);
		return NULL;
	}
	topic->next = *bucket;
	*bucket = topic;
	return topic;
}

/*
 * librdkafka fails the transaction before it reports the batch that the broker has refused.  Only that report tells
 * which records are to blame.
 */
static void
await_refused_batch(TkProducer *p, int code)
{
	if (tk_kafka_verdict(code) != TK_REFUSES_RECORD && code != RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP)
		return;
	for (int waited = 0; waited < ASK_MS && p->refused_first == 0 && p->unacknowledged > 0; waited += 10)
		rd_kafka_poll(p->client.rk, 10);
}

/*
 * Finds the error of the whole transaction, if there is one.  This turns
 * "purged" and "not allowed now" into the real reason.
 */
static TkKafkaStatus
transaction_error(TkProducer *p, const char *where, TkKafkaError *error)
{
	char		what[700];
	char		why[400] = "";
	int			code = rd_kafka_fatal_error(p->client.rk, why, sizeof(why));
	rd_kafka_error_t *result;

	if (where == NULL && p->client.refused[0])
		where = p->client.refused;
	snprintf(what, sizeof(what), "transactional id \"%s\"%s%s", p->transactional_id, where ? ": " : "",
			 where ? where : "");
	if (code)
		return tk_fail(error, tk_is_fenced(code) ? TK_KAFKA_FENCED : TK_KAFKA_FATAL, tk_cause(code), code,
					   "%s: %s%s", what, why, tk_producer_needs(code));
	if (!p->open)
		return TK_KAFKA_OK;
	result = rd_kafka_begin_transaction(p->client.rk);
	if (result && rd_kafka_error_txn_requires_abort(result))
	{
		await_refused_batch(p, rd_kafka_error_code(result));
		return tk_fail_from(&p->client, result, what, error);
	}
	if (result)
		rd_kafka_error_destroy(result);
	return TK_KAFKA_OK;
}

/*
 * Asks a broker for the transaction's topics.  librdkafka uses the answer too
 * and sends the records that waited for it.  Returns RETRY, with the reason,
 * if a topic or partitions are missing.  Returns OK also if no broker answers.
 */
static TkKafkaStatus
ask_for_topics(TkProducer *p, int timeout_ms, TkKafkaError *error)
{
	const struct rd_kafka_metadata *metadata;
	TkKafkaStatus status = TK_KAFKA_OK;
	int			i;

	/* This asks for all topics that the handle knows, in one request. */
	if (rd_kafka_metadata(p->client.rk, 0, NULL, &metadata, timeout_ms) != 0)
		return TK_KAFKA_OK;
	for (i = 0; i < metadata->topic_cnt && status == TK_KAFKA_OK; i++)
	{
		const struct rd_kafka_metadata_topic *found = &metadata->topics[i];
		TkProducerTopic **ignored;
		TkProducerTopic *topic = find_topic(p, found->topic, &ignored);
		int			agreed;

		if (topic == NULL || topic->transaction != p->transaction)
			continue;
		agreed = __atomic_load_n(&topic->agreed, __ATOMIC_RELAXED);
		if (tk_cause(found->err) == TK_CAUSE_NO_TOPIC)
		{
			p->absent = topic;
			status = tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_TOPIC_DELETED, found->err, "topic \"%s\" was deleted",
							 topic->name);
		}
		if (found->err != 0)
			continue;
		__atomic_store_n(&topic->told, found->partition_cnt, __ATOMIC_RELAXED);
		if (found->partition_cnt < agreed)
			status = tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_TOPIC_REMADE, 0,
							 "topic \"%s\" was deleted and created again with %d partitions instead of %d",
							 topic->name, found->partition_cnt, agreed);
	}
	rd_kafka_metadata_destroy(metadata);
	p->complete = status == TK_KAFKA_OK;
	return status;
}

/*
 * Checks whether the transaction's topics still exist.  Returns ABORT if a
 * topic is missing, or has fewer partitions, for longer than can be temporary.
 * With "wait", returns only when this is certain, or no broker answers.
 */
static TkKafkaStatus
check_topics(TkProducer *p, bool wait, TkKafkaError *error)
{
	for (;;)
	{
		TkKafkaStatus status;

		__atomic_store_n(&p->lacking, false, __ATOMIC_SEQ_CST);
		status = ask_for_topics(p, wait && p->absent_ms != 0 ? CONFIRM_MS : ASK_MS, error);
		if (status == TK_KAFKA_OK)
		{
			p->absent_ms = 0;
			return status;
		}
		if (p->absent_ms == 0)
			p->absent_ms = tk_now_ms();
		if (tk_now_ms() - p->absent_ms >= (error->cause == TK_CAUSE_TOPIC_DELETED ? ABSENCE_MS : FEWER_MS))
			return error->status = TK_KAFKA_ABORT;
		tk_client_note_trouble(&p->client, RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART, error->message);
		if (!wait)
			return TK_KAFKA_OK; /* not certain yet */
		rd_kafka_poll(p->client.rk, TK_SLICE_MS);
	}
}

/* Tells whether to call check_topics(): records wait for partitions, or none was acknowledged for some time. */
static bool
is_silent(TkProducer *p)
{
	int64_t		now;

	if (__atomic_load_n(&p->lacking, __ATOMIC_SEQ_CST))
		return true;
	if (p->unacknowledged == 0)
		return false;
	now = tk_now_ms();
	if (p->heard_ms == 0 || p->heard != p->acknowledged)
	{
		p->heard = p->acknowledged;
		p->heard_ms = now;
	}
	if (now - p->heard_ms < SILENCE_MS)
		return false;
	p->heard_ms = now;			/* next check after the same time */
	return true;
}

/* librdkafka may name a topic that isn't the cause, or a partition that exists again. */
static void
blame_right_topic(TkProducer *p, TkKafkaError *error)
{
	TkKafkaError absence;
	const TkProducerTopic *topic = p->failed_topic;

	if (check_topics(p, true, &absence) != TK_KAFKA_OK)
		*error = absence;
	else if (p->absent && p->complete)
		tk_fail(error, TK_KAFKA_ABORT, TK_CAUSE_TOPIC_REMADE, 0,
				"topic \"%s\" was deleted and created again with %d partitions",
				p->absent->name, tk_topic_partitions(p->absent));
	else if (p->absent)
		tk_fail(error, TK_KAFKA_ABORT, TK_CAUSE_OTHER, 0, "topic \"%s\" was missing, and now no broker answers",
				p->absent->name);
	else if (error->cause == TK_CAUSE_NO_TOPIC && (topic == NULL || p->failed_partition < tk_topic_partitions(topic)))
		error->cause = TK_CAUSE_OTHER;
}

/* Corrects the reason of a failed transaction, whichever call has found it. */
static TkKafkaStatus
explain(TkProducer *p, TkKafkaStatus status, TkKafkaError *error)
{
	if (status == TK_KAFKA_ABORT && error->cause != TK_CAUSE_OVERSIZE && error->cause != TK_CAUSE_AUTHORIZATION)
		blame_right_topic(p, error);

	/*
	 * The id had expired while it was idle.  If the broker has acknowledged a record of this transaction, the id
	 * was known then, and the transaction itself took too long.
	 */
	if (error->code == RD_KAFKA_RESP_ERR_INVALID_PRODUCER_ID_MAPPING && !p->asked)
		error->cause = TK_CAUSE_ID_EXPIRED;
	return status;
}

/* Explains why librdkafka didn't accept a record. */
static TkKafkaStatus
refused(TkProducer *p, TkProducerTopic *topic, int code, int32_t partition, const void *key, size_t key_len,
		size_t value_len, TkKafkaError *error)
{
	char		where[300];
	char		key_text[80];
	TkKafkaStatus status;

	if (code == RD_KAFKA_RESP_ERR__QUEUE_FULL && value_len <= p->queue_bytes)
	{
		char		text[TK_TROUBLE_SIZE];
		bool		throttled = tk_cause(tk_client_trouble(&p->client, text)) == TK_CAUSE_THROTTLED;

		return tk_fail(error, TK_KAFKA_RETRY, throttled ? TK_CAUSE_THROTTLED : TK_CAUSE_QUEUE_FULL, code,
					   "transactional id \"%s\": the send queue is full%s%s", p->transactional_id, throttled ? ": " : "",
					   throttled ? text : "");
	}

	snprintf(where, sizeof(where), "topic \"%s\"", topic->name);
	status = transaction_error(p, where, error);
	if (status != TK_KAFKA_OK)
		return explain(p, status, error);

	tk_describe_key(key_text, sizeof(key_text), key, key_len);
	if (code == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE || code == RD_KAFKA_RESP_ERR__QUEUE_FULL)
		return tk_fail(error, TK_KAFKA_ABORT, TK_CAUSE_OVERSIZE, code,
					   "topic \"%s\": a record (%s) of %zu bytes is larger than %s",
					   topic->name, key_text, key_len + value_len,
					   code == RD_KAFKA_RESP_ERR__QUEUE_FULL ? "queue.buffering.max.kbytes" : "message.max.bytes");
	if (code == RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION)
	{
		static const TkKafkaWait wait = {ASK_MS, NULL};
		int			partitions;

		/* The partition may be newer than this handle's metadata.  The request has refreshed them. */
		if (tk_topic_describe(p, topic->name, &wait, &partitions, error) != TK_KAFKA_OK || partitions > partition)
			return tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_OTHER, code, "topic \"%s\": partition %d is new",
						   topic->name, (int) partition);

		/* A topic that has had this partition was deleted. */
		if (partition < __atomic_load_n(&topic->agreed, __ATOMIC_RELAXED) &&
			(status = check_topics(p, true, error)) != TK_KAFKA_OK)
			return status;
		return tk_fail(error, TK_KAFKA_ABORT, TK_CAUSE_NO_TOPIC, code, "topic \"%s\" has no partition %d",
					   topic->name, (int) partition);
	}
	if (code == RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC)
	{
		status = check_topics(p, true, error);
		if (status != TK_KAFKA_OK)
			return status;
		return tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_OTHER, code, "topic \"%s\" is there again", topic->name);
	}
	return tk_fail(error, TK_KAFKA_ABORT, tk_cause(code), code, "topic \"%s\": %s%s", topic->name,
				   rd_kafka_err2str(code), TK_NEEDS(code, "Write on the topic"));
}

/* The transaction's first record in a topic starts librdkafka's timer for AddPartitionsToTxn. */
static inline void
join_transaction(TkProducer *p, TkProducerTopic *topic)
{
	if (topic->transaction == p->transaction)
		return;
	topic->transaction = p->transaction;
	p->partitions += tk_topic_partitions(topic) > 0 ? (size_t) tk_topic_partitions(topic) : 1;
	tk_nap_begin(p->nap);
}

/* Takes the waiting records for ones with the same headers, as those of a large transaction are. */
static bool
has_room_for_headers(const TkProducer *p, const TkBatchRecord *record)
{
	size_t		bytes = 0;

	for (int i = 0; i < record->nheaders; i++)
		bytes += record->headers[i].len;
	return p->unacknowledged < p->queue_headed && (size_t) p->unacknowledged * bytes <= p->queue_bytes;
}

/* Returns librdkafka's error, or 0.  now_ms: 0 = librdkafka reads the clock. */
static int
produce_one(TkProducer *p, TkProducerTopic *topic, int32_t partition, const TkBatchRecord *record, int64_t now_ms)
{
	unsigned	slab = 0;
	rd_kafka_headers_t *list = NULL;
	rd_kafka_vu_t vu[8];
	rd_kafka_error_t *result;
	int			code;

	if (record->nheaders > 0 && !has_room_for_headers(p, record))
		return RD_KAFKA_RESP_ERR__QUEUE_FULL;
	if (record->nheaders > 0)
		list = tk_headers_make(record->headers, record->nheaders, &slab);
	vu[0].vtype = RD_KAFKA_VTYPE_RKT;
	vu[0].u.rkt = topic->handle;
	vu[1].vtype = RD_KAFKA_VTYPE_PARTITION;
	vu[1].u.i32 = partition;
	vu[2].vtype = RD_KAFKA_VTYPE_MSGFLAGS;
	vu[2].u.i = RD_KAFKA_MSG_F_COPY;
	vu[3].vtype = RD_KAFKA_VTYPE_KEY;
	vu[3].u.mem.ptr = (void *) record->key;
	vu[3].u.mem.size = record->key_len;
	vu[4].vtype = RD_KAFKA_VTYPE_VALUE;
	vu[4].u.mem.ptr = (void *) record->value;
	vu[4].u.mem.size = record->value_len;
	vu[5].vtype = RD_KAFKA_VTYPE_OPAQUE;
	vu[5].u.ptr = make_opaque(record->number, slab);
	vu[6].vtype = RD_KAFKA_VTYPE_TIMESTAMP;
	vu[6].u.i64 = now_ms;
	if (record->timestamp_ms != 0)
	{
		vu[6].u.i64 = record->timestamp_ms;
		topic->dated = true;
	}
	vu[7].vtype = RD_KAFKA_VTYPE_HEADERS;
	vu[7].u.headers = list;
	result = rd_kafka_produceva(p->client.rk, vu, list != NULL ? 8 : 7);
	if (result == NULL)
	{
		p->unacknowledged++;
		p->sent++;
		return 0;
	}
	code = rd_kafka_error_code(result);
	rd_kafka_error_destroy(result);

	/* After a failure librdkafka doesn't have the list. */
	if (slab != 0)
		tk_headers_return(slab);
	else if (list != NULL)
		rd_kafka_headers_destroy(list);
	return code;
}

TkKafkaStatus
tk_producer_send(TkProducer *p, TkProducerTopic *topic, int32_t partition, const void *key, size_t key_len,
				 const void *value, size_t value_len, const TkRecordHeader *headers, int nheaders,
				 int64_t timestamp_ms, TkKafkaError *error)
{
	const TkBatchRecord record = {
		key, key_len, value, value_len, headers, nheaders, partition, p->sent + 1, timestamp_ms, 0
	};
	int			code;

	join_transaction(p, topic);
	code = produce_one(p, topic, partition, &record, 0);
	return code == 0 ? TK_KAFKA_OK : refused(p, topic, code, partition, key, key_len, value_len, error);
}

/*
 * Sorts the records by the partitions that choose_partition() will choose, and keeps the order within each.  librdkafka
 * then takes many records with one lock.  And it reads and frees neighbours in memory, which halves its CPU time.
 */
static void
sort_by_partition(const TkProducerTopic *topic, TkBatchRecord *records, int n)
{
	int			agreed = __atomic_load_n(&topic->agreed, __ATOMIC_RELAXED);
	TkBatchRecord unsorted[TK_BATCH_MAX];
	int			next[SORTED_PARTITIONS_MAX + 1] = {0};

	if (agreed == 1 && tk_topic_partitions(topic) == 1)
	{
		for (int i = 0; i < n; i++)
			records[i].partition = 0;
		return;
	}
	if (agreed == 0 || agreed > SORTED_PARTITIONS_MAX)
		return;

	/* Nobody knows yet which partition a record without a key will get. */
	for (int i = 0; i < n; i++)
		if (records[i].key == NULL)
			return;
	for (int i = 0; i < n; i++)
	{
		unsorted[i] = records[i];
		unsorted[i].partition =
			rd_kafka_msg_partitioner_murmur2(topic->handle, records[i].key, records[i].key_len, agreed, NULL, NULL);
		next[unsorted[i].partition + 1]++;
	}
	for (int partition = 1; partition < agreed; partition++)
		next[partition] += next[partition - 1];
	for (int i = 0; i < n; i++)
		records[next[unsorted[i].partition]++] = unsorted[i];
}

/* Sends the first records that have headers.  Returns their number, and in *code why the next one was refused. */
static int
produce_with_headers(TkProducer *p, TkProducerTopic *topic, const TkBatchRecord *records, int n, int *code)
{
	struct timespec now;
	int64_t		timestamp_ms;
	int			taken = 0;

	clock_gettime(CLOCK_REALTIME, &now);
	timestamp_ms = (int64_t) now.tv_sec * 1000 + now.tv_nsec / 1000000;
	while (taken < n && records[taken].nheaders > 0 &&
		   (*code = produce_one(p, topic, RD_KAFKA_PARTITION_UA, &records[taken], timestamp_ms)) == 0)
		taken++;
	return taken;
}

/*
 * The same for the first records without headers.  All go to this partition, or librdkafka chooses.  (With a partition
 * for each record it would leak one whose partition it doesn't know.)  If the queue is full, it also refuses all records
 * that follow, so their order is kept.
 */
static int
produce_without_headers(TkProducer *p, TkProducerTopic *topic, int32_t partition, const TkBatchRecord *records, int n,
						int *code)
{
	rd_kafka_message_t batch[TK_BATCH_MAX];
	int			size;
	int			taken;

	for (size = 0; size < n && records[size].nheaders == 0; size++)
	{
		if (partition != RD_KAFKA_PARTITION_UA && records[size].partition != partition)
			break;
		batch[size].key = (void *) records[size].key;
		batch[size].key_len = records[size].key_len;
		batch[size].payload = (void *) records[size].value;
		batch[size].len = records[size].value_len;
		batch[size].partition = partition;
		batch[size].err = 0;
		batch[size]._private = make_opaque(records[size].number, 0);
	}
	taken = rd_kafka_produce_batch(topic->handle, partition, RD_KAFKA_MSG_F_COPY, batch, size);
	p->unacknowledged += taken;
	p->sent += taken;
	for (int i = 0; taken < size; i++)
		if ((*code = batch[i].err) != 0)
			return i;
	return size;
}

/*
 * With several batches waiting in each partition, more records wouldn't be sent any earlier.  They would only leave the
 * caches, and make the broker's thread spin (set_linger).  A broker that needs longer than linger.ms isn't waited for, so
 * the queue still bridges its pauses.
 */
bool
tk_producer_is_ahead(const TkProducer *p)
{
	double		per_batch;

	if (p->partitions == 0 || p->awaited_in_vain == p->acknowledged)
		return false;
	per_batch = (double) p->unacknowledged / (double) (BATCHES_AHEAD * p->partitions);
	return per_batch > (double) p->batch_records ||
		per_batch * (double) p->sent_bytes > (double) p->batch_bytes * (double) p->sent;
}

void
tk_producer_await_broker(TkProducer *p)
{
	int64_t		before = p->acknowledged;

	rd_kafka_poll(p->client.rk, LINGER_MS);
	if (p->acknowledged == before)
		p->awaited_in_vain = before;
}

static inline size_t
record_bytes(const TkBatchRecord *record)
{
	size_t		bytes = record->key_len + record->value_len;

	for (int i = 0; i < record->nheaders; i++)
		bytes += HEADER_BYTES + record->headers[i].len;
	return bytes;
}

/*
 * The first record always passes choose_partition(), which notices if the handle knows fewer partitions than were
 * agreed.  Then records wait for a partition, and the others must not overtake them.  Otherwise librdkafka is told the
 * partition, which saves it a third of its work.
 */
TkKafkaStatus
tk_producer_send_batch(TkProducer *p, TkProducerTopic *topic, TkBatchRecord *records, int n, int *sent,
					   TkKafkaError *error)
{
	int			code = 0;

	assert(n > 0 && n <= TK_BATCH_MAX);
	join_transaction(p, topic);
	if (records[0].number == 0)
	{
		for (int i = 0; i < n; i++)
		{
			p->sent_bytes += record_bytes(&records[i]);
			records[i].number = p->sent + i + 1 + records[i].advance;
			records[i].partition = RD_KAFKA_PARTITION_UA;
		}
		if (n > 1)
			sort_by_partition(topic, records, n);
	}
	for (*sent = 0; *sent < n && code == 0;)
	{
		const TkBatchRecord *next = &records[*sent];
		int			left = n - *sent;
		bool		lacking = tk_topic_partitions(topic) < __atomic_load_n(&topic->agreed, __ATOMIC_RELAXED);

		if (next->nheaders > 0)
			*sent += produce_with_headers(p, topic, next, left, &code);
		else if (*sent == 0 || lacking || next->partition == RD_KAFKA_PARTITION_UA)
			*sent += produce_without_headers(p, topic, RD_KAFKA_PARTITION_UA, next, *sent == 0 ? 1 : left, &code);
		else
		{
			*sent += produce_without_headers(p, topic, next->partition, next, left, &code);

			/* The handle has just forgotten the partition, and has refused all of these records. */
			if (code == RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION)
			{
				code = 0;
				*sent += produce_without_headers(p, topic, RD_KAFKA_PARTITION_UA, next, left, &code);
			}
		}
	}
	if (code == 0)
		return TK_KAFKA_OK;
	records += *sent;
	return refused(p, topic, code, TK_PARTITION_BY_KEY, records->key, records->key_len, records->value_len, error);
}

void
tk_producer_poll(TkProducer *p, int timeout_ms)
{
	rd_kafka_poll(p->client.rk, timeout_ms);
}

long
tk_producer_unacknowledged(const TkProducer *p)
{
	return p->unacknowledged;
}

int64_t
tk_producer_acknowledged(const TkProducer *p)
{
	return p->acknowledged;
}

/* Reports the transaction's first failure with the most useful explanation. */
static TkKafkaStatus
first_failure(TkProducer *p, TkKafkaError *error)
{
	TkKafkaStatus status;
	char		text[TK_TROUBLE_SIZE];
	int			trouble;

	/* Prefer the error of the whole transaction, unless that of the record says more. */
	if (p->failure_code == 0 || is_purged(p->failure_code) || rd_kafka_fatal_error(p->client.rk, NULL, 0) != 0)
	{
		status = transaction_error(p, is_purged(p->failure_code) || p->failure_code == 0 ? NULL : p->failure, error);
		if (status != TK_KAFKA_OK)
			return status;
	}
	if (tk_is_fenced(p->failure_code))
		return tk_fail(error, TK_KAFKA_FENCED, TK_CAUSE_OTHER, p->failure_code, "transactional id \"%s\": %s",
					   p->transactional_id, p->failure);
	if (tk_cause(p->failure_code) == TK_CAUSE_TIMED_OUT && (trouble = tk_client_trouble(&p->client, text)) != 0)
		return tk_fail(error, TK_KAFKA_ABORT, tk_cause(trouble), p->failure_code, "%s: %s", p->failure, text);
	return tk_fail(error, TK_KAFKA_ABORT, tk_cause(p->failure_code), p->failure_code, "%s", p->failure);
}

TkKafkaStatus
tk_producer_health(TkProducer *p, TkKafkaError *error)
{
	if (p->torn != NULL)
		return tk_fail(error, TK_KAFKA_ABORT, TK_CAUSE_TOPIC_REMADE, 0,
					   "topic \"%s\" was deleted and created again, or its broker has lost records, in the middle of a transaction",
					   p->torn->name);
	if (p->failure_code == 0 && rd_kafka_fatal_error(p->client.rk, NULL, 0) == 0)
		return is_silent(p) ? check_topics(p, false, error) : TK_KAFKA_OK;
	return explain(p, first_failure(p, error), error);
}

TkKafkaStatus
tk_producer_flush(TkProducer *p, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkDeadline	deadline = tk_deadline(wait);
	char		what[400];
	char		call[64];
	TkKafkaStatus status;

	if (__atomic_load_n(&p->lacking, __ATOMIC_SEQ_CST))
		(void) check_topics(p, false, error);
	for (;;)
	{
		rd_kafka_flush(p->client.rk, tk_slice(&deadline, TK_SLICE_MS));
		status = tk_producer_health(p, error);
		if (status != TK_KAFKA_OK)
			return status;
		if (p->unacknowledged == 0)
		{
			end_run(p);
			tk_client_healthy(&p->client);
			return tk_ok(error);
		}
		if (tk_is_over(&deadline))
		{
			snprintf(call, sizeof(call), "%ld records not acknowledged", p->unacknowledged);
			return tk_gave_up(&p->client, &deadline, what_of(p, call, what, sizeof(what)), error);
		}
	}
}

/*
 * Without any record, librdkafka sends no EndTxn.  So such a commit succeeds
 * even if another producer has taken over the transactional id.
 */
TkKafkaStatus
tk_producer_commit(TkProducer *p, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkKafkaStatus status;

	p->open = false;
	__atomic_store_n(&p->ends, 0, __ATOMIC_SEQ_CST);
	tk_nap_end(p->nap);
	status = call_until(p, rd_kafka_commit_transaction, "commit_transaction", wait, error);
	if (status == TK_KAFKA_ABORT)
		p->open = true;
	return status;
}

/*
 * on_request() counts the EndTxn requests that were written to a socket
 * completely; an incomplete one can't reach the broker.  If librdkafka repeats
 * the request, after a broken connection or a timeout, it writes the
 * repetition before the commit returns.  So after a single EndTxn no other one
 * is still on its way.
 */
bool
tk_producer_repeated_end(const TkProducer *p)
{
	return !p->watched || __atomic_load_n(&p->ends, __ATOMIC_SEQ_CST) > 1;
}

int64_t
tk_producer_round_trip_us(const TkProducer *p)
{
	return __atomic_load_n(&p->end_us, __ATOMIC_RELAXED);
}

/* A producer's handle has librdkafka's default isolation.level, so the "end" of a partition is its last stable offset. */
TkKafkaStatus
tk_producer_stable(TkProducer *p, const TkWritten *written, int n, int timeout_ms, TkKafkaError *error)
{
	rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(n);
	TkKafkaStatus status = tk_ok(error);
	int			code;

	for (int i = 0; i < n; i++)
		rd_kafka_topic_partition_list_add(list, written[i].topic, written[i].partition)->offset = RD_KAFKA_OFFSET_END;
	code = n > 0 ? rd_kafka_offsets_for_times(p->client.rk, list, timeout_ms) : 0;
	if (code != 0)
		status = tk_fail(error, TK_KAFKA_RETRY, tk_cause(code), code, "last stable offsets: %s", rd_kafka_err2str(code));
	for (int i = 0; i < n && status == TK_KAFKA_OK; i++)
	{
		const		rd_kafka_topic_partition_t *found =
		rd_kafka_topic_partition_list_find(list, written[i].topic, written[i].partition);

		if (found->err != 0 || written[i].offset < 0 || found->offset <= written[i].offset)
			status = tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_OTHER, 0, "topic \"%s\" partition %d has an open transaction",
							 written[i].topic, (int) written[i].partition);
	}
	rd_kafka_topic_partition_list_destroy(list);
	return status;
}

static void
run_tasks(void *data)
{
	TkProducer *p = data;
	Tasks	   *tasks = &p->tasks;

	pthread_mutex_lock(&tasks->thread.mutex);
	for (;;)
	{
		TkKafkaStatus status = TK_KAFKA_FATAL;
		ssize_t		ignored;

		while (tasks->state != GIVEN && !tasks->thread.quit)
			pthread_cond_wait(&tasks->thread.changed, &tasks->thread.mutex);
		if (tasks->thread.quit)
			break;
		pthread_mutex_unlock(&tasks->thread.mutex);

		switch (tasks->task)
		{
			case TK_PRODUCER_INIT:
				status = tk_producer_init(p, &tasks->wait, &tasks->error);
				break;
			case TK_PRODUCER_FLUSH:
				status = tk_producer_flush(p, &tasks->wait, &tasks->error);
				break;
			case TK_PRODUCER_COMMIT:
				status = tk_producer_commit(p, &tasks->wait, &tasks->error);
				break;
		}

		pthread_mutex_lock(&tasks->thread.mutex);
		tasks->status = status;
		__atomic_store_n(&tasks->state, DONE, __ATOMIC_RELEASE);

		/* If the pipe is full, the reader wakes up anyway. */
		ignored = write(tasks->wake_fd, "", 1);
		(void) ignored;
	}
	pthread_mutex_unlock(&tasks->thread.mutex);
}

bool
tk_producer_start(TkProducer *p, TkProducerTask task, int timeout_ms, int wake_fd)
{
	Tasks	   *tasks = &p->tasks;

	/* If this thread is left behind, it still needs the producer.  So nothing frees the producer then. */
	if (!tasks->running)
		tasks->running = tk_thread_start(&tasks->thread, TASK_STACK, run_tasks, NULL, p) == 0;
	if (!tasks->running)
		return false;
	pthread_mutex_lock(&tasks->thread.mutex);
	tasks->task = task;
	tasks->wait.timeout_ms = timeout_ms;
	tasks->wait.interrupted = NULL;
	tasks->wake_fd = wake_fd;
	tasks->state = GIVEN;
	pthread_cond_broadcast(&tasks->thread.changed);
	pthread_mutex_unlock(&tasks->thread.mutex);
	return true;
}

bool
tk_producer_finished(TkProducer *p, TkKafkaStatus *status, TkKafkaError *error)
{
	Tasks	   *tasks = &p->tasks;

	/* This is called for each WAL record, so it takes the mutex only when there is a result. */
	if (__atomic_load_n(&tasks->state, __ATOMIC_ACQUIRE) != DONE)
		return false;
	pthread_mutex_lock(&tasks->thread.mutex);
	*status = tasks->status;
	*error = tasks->error;
	tasks->state = NO_TASK;
	pthread_mutex_unlock(&tasks->thread.mutex);
	return true;
}

/*
 * During init and commit nobody else runs the callbacks.  No record is being
 * sent then, so they can only report problems of connections.
 */
void
tk_producer_trouble(TkProducer *p, TkProducerTask task, TkKafkaError *error)
{
	char		text[TK_TROUBLE_SIZE];
	int			trouble;

	if (task != TK_PRODUCER_FLUSH)
		rd_kafka_poll(p->client.rk, 0);
	tk_client_restore_brokers(&p->client);
	trouble = tk_client_trouble(&p->client, text);
	if (trouble != 0)
		tk_fail(error, TK_KAFKA_RETRY, tk_cause(trouble), trouble, "transactional id \"%s\": %s",
				p->transactional_id, text);
	else
		tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_TIMED_OUT, RD_KAFKA_RESP_ERR__TIMED_OUT,
				"transactional id \"%s\": no answer yet", p->transactional_id);
}

bool
tk_producer_destroy(TkProducer *p, bool abort_open, int timeout_ms)
{
	const TkKafkaWait wait = {timeout_ms, NULL};
	TkDeadline	deadline = tk_deadline(&wait);
	TkProducerTopic *topic;
	int			i;

	if (p == NULL)
		return true;
	if (p->tasks.running && !tk_thread_end(&p->tasks.thread, timeout_ms))
		return false;
	tk_nap_close(p->nap);

	/* rd_kafka_destroy() waits until all topic handles are released.  librdkafka uses our topics until then. */
	for (i = 0; i < TOPIC_BUCKETS; i++)
		for (topic = p->topics[i]; topic; topic = topic->next)
			rd_kafka_topic_destroy(topic->handle);
	if (!tk_client_close(&p->client, abort_open, tk_slice(&deadline, timeout_ms)))
		return false;			/* not freed, because librdkafka may still use it */

	/* Only now, because librdkafka's threads used them. */
	tk_nap_free(p->nap);
	(void) tk_describer_destroy(p->describer, tk_slice(&deadline, timeout_ms));
	for (i = 0; i < TOPIC_BUCKETS; i++)
	{
		while ((topic = p->topics[i]) != NULL)
		{
			p->topics[i] = topic->next;
			free(topic->offsets);
			free(topic->written);
			free(topic);
		}
	}
	free(p->written);
	free(p->transactional_id);
	free(p);
	return true;
}


/*
 * Topics
 */

TkKafkaStatus
tk_topic_describe(TkProducer *p, const char *name, const TkKafkaWait *wait, int *partitions, TkKafkaError *error)
{
	TkDeadline	deadline = tk_deadline(wait);
	TkProducerTopic *topic = tk_producer_topic(p, name, error);
	bool		has_leaders;

	*partitions = 0;
	if (topic == NULL)
		return TK_KAFKA_FATAL;
	return tk_client_topic(&p->client, topic->handle, &deadline, partitions, &has_leaders, error);
}

/*
 * Waits for the answer to an administrative request.  If the answer comes too
 * late, librdkafka drops it with the queue.
 */
static rd_kafka_event_t *
admin_answer(TkProducer *p, rd_kafka_queue_t *queue, const TkDeadline *deadline)
{
	for (;;)
	{
		rd_kafka_event_t *event = rd_kafka_queue_poll(queue, tk_slice(deadline, TK_SLICE_MS));

		rd_kafka_poll(p->client.rk, 0);
		if (event || tk_is_over(deadline))
			return event;
	}
}

/* Returns NULL if librdkafka refuses the options.  Then the caller uses the defaults. */
static rd_kafka_AdminOptions_t *
admin_options(TkProducer *p, rd_kafka_admin_op_t op, const TkDeadline *deadline)
{
	rd_kafka_AdminOptions_t *options = rd_kafka_AdminOptions_new(p->client.rk, op);
	char		ignored[200];

	if (options)
		rd_kafka_AdminOptions_set_request_timeout(options, tk_slice(deadline, 300000), ignored, sizeof(ignored));
	return options;
}

/* Fills "error" for an administrative request that failed, and tells by the status whether to repeat it. */
static TkKafkaStatus
admin_failed(TkProducer *p, int code, const char *text, const char *needs, const char *what, TkKafkaError *error)
{
	TkKafkaCause cause = tk_cause(code);
	char		reason[TK_TROUBLE_SIZE];
	int			trouble;

	if (cause == TK_CAUSE_TIMED_OUT && (trouble = tk_client_trouble(&p->client, reason)) != 0)
		return tk_fail(error, TK_KAFKA_RETRY, tk_cause(trouble), trouble, "%s: %s: %s", what, text, reason);

	if (tk_kafka_verdict(code) == TK_REFUSES_TOPIC || code == RD_KAFKA_RESP_ERR__INVALID_ARG)
		return tk_fail(error, TK_KAFKA_FATAL, cause, code, "%s: %s%s", what, text,
					   cause == TK_CAUSE_AUTHORIZATION ? needs : "");

	/* Every other error may pass by itself, so it must not stop a pipeline.  The caller asks again at once. */
	if (cause == TK_CAUSE_AUTHORIZATION || cause == TK_CAUSE_CONFIGURATION)
		cause = TK_CAUSE_OTHER;
	if (cause != TK_CAUSE_TIMED_OUT)
		(void) poll(NULL, 0, TK_SLICE_MS);
	return tk_fail(error, TK_KAFKA_RETRY, cause, code, "%s: %s", what, text);
}

#define NEEDS_CREATE " (needs the ACL Create on the topic)"

/* Notes which topics exist now.  The results have no documented order. */
static TkKafkaStatus
read_creations(TkProducer *p, rd_kafka_event_t *event, TkNewTopic *topics, int n, TkKafkaError *error)
{
	const rd_kafka_CreateTopics_result_t *result = rd_kafka_event_CreateTopics_result(event);
	size_t		nresults = 0;
	const rd_kafka_topic_result_t **results = result ? rd_kafka_CreateTopics_result_topics(result, &nresults) : NULL;
	TkKafkaStatus status = tk_ok(error);

	for (int i = 0; i < n; i++)
	{
		int			code = RD_KAFKA_RESP_ERR__BAD_MSG;
		const char *text = NULL;
		char		what[300];

		for (size_t j = 0; j < nresults; j++)
		{
			if (strcmp(rd_kafka_topic_result_name(results[j]), topics[i].name) != 0)
				continue;
			code = rd_kafka_topic_result_error(results[j]);
			text = rd_kafka_topic_result_error_string(results[j]);
		}
		topics[i].exists = code == 0 || code == RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS;
		if (topics[i].exists || status != TK_KAFKA_OK)
			continue;
		snprintf(what, sizeof(what), "creating topic \"%s\"", topics[i].name);
		status = admin_failed(p, code, text ? text : rd_kafka_err2str(code), NEEDS_CREATE, what, error);
	}
	return status;
}

static TkKafkaStatus
create_topics(TkProducer *p, TkNewTopic *topics, int n, const char *what, const TkDeadline *deadline, TkKafkaError *error)
{
	rd_kafka_NewTopic_t **requests = calloc((size_t) n + 1, sizeof(*requests));
	char		why[300] = "";
	TkKafkaStatus status;
	int			made;

	if (requests == NULL)
		return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
	for (made = 0; made < n; made++)
	{
		const TkTopicSpec *spec = topics[made].spec;

		requests[made] = rd_kafka_NewTopic_new(topics[made].name, spec->partitions, spec->replication_factor, why, sizeof(why));
		if (requests[made] == NULL)
			break;
		for (int i = 0; i < spec->nconfigs; i++)
			rd_kafka_NewTopic_set_config(requests[made], spec->configs[i].name, spec->configs[i].value);
	}
	if (made < n)
		status = tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, RD_KAFKA_RESP_ERR__INVALID_ARG, "%s: %s", what, why);
	else if (deadline == NULL)
	{
		rd_kafka_queue_t *queue = rd_kafka_queue_new(p->client.rk);

		rd_kafka_CreateTopics(p->client.rk, requests, (size_t) n, NULL, queue);
		rd_kafka_queue_destroy(queue);	/* librdkafka drops the answer */
		status = tk_ok(error);
	}
	else
	{
		rd_kafka_queue_t *queue = rd_kafka_queue_new(p->client.rk);
		rd_kafka_AdminOptions_t *options = admin_options(p, RD_KAFKA_ADMIN_OP_CREATETOPICS, deadline);
		rd_kafka_event_t *event;

		rd_kafka_CreateTopics(p->client.rk, requests, (size_t) n, options, queue);
		event = admin_answer(p, queue, deadline);
		if (event == NULL)
			status = tk_gave_up(&p->client, deadline, what, error);
		else if (rd_kafka_event_error(event))
			status = admin_failed(p, rd_kafka_event_error(event), rd_kafka_event_error_string(event), NEEDS_CREATE, what, error);
		else
			status = read_creations(p, event, topics, n, error);
		if (event)
			rd_kafka_event_destroy(event);
		if (options)
			rd_kafka_AdminOptions_destroy(options);
		rd_kafka_queue_destroy(queue);
	}
	rd_kafka_NewTopic_destroy_array(requests, (size_t) made);
	free(requests);
	return status;
}

TkKafkaStatus
tk_topics_create(TkProducer *p, TkNewTopic *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkDeadline	deadline = tk_deadline(wait);

	return create_topics(p, topics, n, "creating topics", &deadline, error);
}

void
tk_topic_order(TkProducer *p, const char *name, const TkTopicSpec *spec)
{
	TkNewTopic	request = {name, spec, false};
	TkKafkaError ignored;

	(void) create_topics(p, &request, 1, "creating a topic", NULL, &ignored);
}

TkKafkaStatus
tk_topic_create(TkProducer *p, const char *name, const TkTopicSpec *spec, const TkKafkaWait *wait,
				TkKafkaError *error)
{
	TkDeadline	deadline = tk_deadline(wait);
	TkProducerTopic *topic = tk_producer_topic(p, name, error);
	TkNewTopic	request = {name, spec, false};
	char		what[300];
	TkKafkaStatus status;

	if (topic == NULL)
		return TK_KAFKA_FATAL;
	snprintf(what, sizeof(what), "creating topic \"%s\"", name);
	status = create_topics(p, &request, 1, what, &deadline, error);
	if (status != TK_KAFKA_OK && tk_is_unsupported(error->code))
		return tk_fail(error, status, error->cause, error->code,
					   "the brokers lack the request CreateTopics, so somebody else must create topic \"%s\"", name);

	/* The brokers learn of a new topic one after the other, and its leaders are elected a moment later. */
	while (status == TK_KAFKA_OK)
	{
		int			partitions;
		bool		has_leaders;

		status = tk_client_topic(&p->client, topic->handle, &deadline, &partitions, &has_leaders, error);
		if (status == TK_KAFKA_OK && has_leaders)
			return tk_ok(error);
		if (status == TK_KAFKA_OK && tk_is_over(&deadline))
			return tk_gave_up(&p->client, &deadline, what, error);
		rd_kafka_poll(p->client.rk, tk_slice(&deadline, 10));
	}
	return status;
}

/*
 * Asks for the configurations of topics, with this entry, or if it is NULL with those of
 * TkTopicSettings.  "needs" names the required ACL for an error
 * message.  Returns NULL, with *status and *error, on failure.
 */
static rd_kafka_event_t *
describe_configs(TkProducer *p, const char *const *topics, int n, const char *entry, const char *needs,
				 const char *what, const TkDeadline *deadline, TkKafkaStatus *status, TkKafkaError *error)
{
	rd_kafka_ConfigResource_t **requests = calloc((size_t) n + 1, sizeof(*requests));
	rd_kafka_AdminOptions_t *options;
	rd_kafka_queue_t *queue;
	rd_kafka_event_t *event = NULL;
	int			made;

	if (requests == NULL)
	{
		*status = tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return NULL;
	}
	for (made = 0; made < n; made++)
	{
		requests[made] = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, topics[made]);
		if (requests[made] == NULL)
			break;
		for (int i = 0; i < (entry != NULL ? 1 : TK_TOPIC_SETTINGS); i++)
			rd_kafka_ConfigResource_set_config(requests[made], entry != NULL ? entry : tk_name_topic_setting(i), "");
	}
	if (made < n)
		*status = tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, RD_KAFKA_RESP_ERR__INVALID_ARG,
						  "%s: no such name is possible", what);
	else
	{
		queue = rd_kafka_queue_new(p->client.rk);
		options = admin_options(p, RD_KAFKA_ADMIN_OP_DESCRIBECONFIGS, deadline);
		rd_kafka_DescribeConfigs(p->client.rk, requests, (size_t) n, options, queue);
		event = admin_answer(p, queue, deadline);
		if (event == NULL)
			*status = tk_gave_up(&p->client, deadline, what, error);
		else if (rd_kafka_event_error(event))
		{
			*status = admin_failed(p, rd_kafka_event_error(event), rd_kafka_event_error_string(event), needs, what, error);
			rd_kafka_event_destroy(event);
			event = NULL;
		}
		if (options)
			rd_kafka_AdminOptions_destroy(options);
		rd_kafka_queue_destroy(queue);
	}
	rd_kafka_ConfigResource_destroy_array(requests, (size_t) made);
	free(requests);
	return event;
}

static const rd_kafka_ConfigResource_t **
config_resources(rd_kafka_event_t *event, size_t *n)
{
	const rd_kafka_DescribeConfigs_result_t *result = rd_kafka_event_DescribeConfigs_result(event);

	*n = 0;
	return result ? rd_kafka_DescribeConfigs_result_resources(result, n) : NULL;
}

/* Returns NULL if there is no such entry. */
static const char *
config_value(const rd_kafka_ConfigResource_t *resource, const char *entry)
{
	size_t		n = 0;
	const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(resource, &n);
	size_t		i;

	for (i = 0; i < n; i++)
	{
		const char *value;

		if (strcmp(rd_kafka_ConfigEntry_name(entries[i]), entry) != 0)
			continue;
		value = rd_kafka_ConfigEntry_value(entries[i]);
		return value ? value : "";
	}
	return NULL;
}

TkKafkaStatus
tk_topic_config(TkProducer *p, const char *name, const char *entry, const TkKafkaWait *wait,
				char *value, size_t size, TkKafkaError *error)
{
	TkDeadline	deadline = tk_deadline(wait);
	const char *needs = " (needs the ACL DescribeConfigs on the topic)";
	char		what[300];
	rd_kafka_event_t *event;
	const rd_kafka_ConfigResource_t **resources;
	TkKafkaStatus status = TK_KAFKA_OK;
	size_t		n;
	int			code;

	snprintf(what, sizeof(what), "configuration of topic \"%s\"", name);
	event = describe_configs(p, &name, 1, entry, needs, what, &deadline, &status, error);
	if (event == NULL)
		return status;
	resources = config_resources(event, &n);
	code = n == 1 ? rd_kafka_ConfigResource_error(resources[0]) : RD_KAFKA_RESP_ERR__BAD_MSG;
	if (code)
	{
		const char *text = n == 1 ? rd_kafka_ConfigResource_error_string(resources[0]) : NULL;

		status = admin_failed(p, code, text ? text : rd_kafka_err2str(code), needs, what, error);
	}
	else
	{
		const char *text = config_value(resources[0], entry);

		if (text == NULL)
			status = tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, 0, "%s has no entry \"%s\"", what, entry);
		else
			snprintf(value, size, "%s", text);
	}
	rd_kafka_event_destroy(event);
	if (status != TK_KAFKA_OK)
		return status;
	tk_client_healthy(&p->client);
	return tk_ok(error);
}

/* Takes all entries of a broker's answer about a topic. */
static void
read_settings(const rd_kafka_ConfigResource_t *resource, TkTopicSettings *settings)
{
	size_t		n = 0;
	const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(resource, &n);

	for (size_t i = 0; i < n; i++)
	{
		const char *name = rd_kafka_ConfigEntry_name(entries[i]);
		const char *value = rd_kafka_ConfigEntry_value(entries[i]);

		tk_note_topic_setting(settings, name, strlen(name), value, value != NULL ? strlen(value) : 0);
		settings->has_own |= rd_kafka_ConfigEntry_source(entries[i]) == RD_KAFKA_CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG;
	}
}

TkKafkaStatus
tk_topic_settings(TkProducer *p, const char *const *topics, int n, const TkKafkaWait *wait, TkTopicSettings *settings,
				  TkKafkaError *error)
{
	TkDeadline	deadline = tk_deadline(wait);
	TkKafkaStatus status = TK_KAFKA_OK;
	rd_kafka_event_t *event;
	const rd_kafka_ConfigResource_t **resources;
	size_t		nresources;
	size_t		i;
	int			j;

	for (j = 0; j < n; j++)
		memset(&settings[j], 0, sizeof(TkTopicSettings));
	event = describe_configs(p, topics, n, NULL, " (needs the ACL DescribeConfigs on the topics)",
							 "configuration of topics", &deadline, &status, error);
	if (event == NULL)
		return status;
	resources = config_resources(event, &nresources);
	for (i = 0; i < nresources; i++)
	{
		int			code = rd_kafka_ConfigResource_error(resources[i]);

		/* The broker that was asked may not know a new topic yet. */
		if (tk_cause(code) == TK_CAUSE_NO_TOPIC)
			status = tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_NO_TOPIC, code, "configuration of topic \"%s\": %s",
							 rd_kafka_ConfigResource_name(resources[i]), rd_kafka_err2str(code));

		/*
		 * The results are probably in the order of the topics, but this isn't documented.  So start there and
		 * search.
		 */
		for (j = 0; j < n && code == 0; j++)
		{
			int			at = (int) ((i + (size_t) j) % (size_t) n);

			if (strcmp(rd_kafka_ConfigResource_name(resources[i]), topics[at]) != 0)
				continue;
			read_settings(resources[i], &settings[at]);
			break;
		}
	}
	rd_kafka_event_destroy(event);
	tk_client_healthy(&p->client);
	return status == TK_KAFKA_OK ? tk_ok(error) : status;
}
