/*
 * kafka_producer.h
 *	  A transactional producer: one handle of librdkafka with one
 *	  transactional id.
 *
 * Every handle has allow.auto.create.topics=false, enable.idempotence=true,
 * Java's partitioner for keys, and a callback for delivery reports.  Without
 * the callback rd_kafka_flush() would check only every 10 ms.
 */
#ifndef TK_KAFKA_PRODUCER_H
#define TK_KAFKA_PRODUCER_H

#include "kafka/client/kafka_headers.h"
#include "kafka/kafka_log.h"
#include "kafka/kafka_settings.h"
#include "kafka/wire/kafka_describer.h"

typedef struct TkProducer TkProducer;
typedef struct TkProducerTopic TkProducerTopic;

#define TK_PARTITION_BY_KEY (-1)

/* Creates the handle and its threads, without connecting to a broker.  Returns NULL on error. */
extern TkProducer *tk_producer_create(const TkKafkaConf *conf, const char *transactional_id,
									  int transaction_timeout_ms, TkKafkaError *error);

/*
 * Lets the describer ask the coordinator about each transaction, as soon as
 * the broker has acknowledged its first record.  The producer owns the
 * describer from now on and destroys it.
 */
extern void tk_producer_describe_by(TkProducer *p, TkDescriber *describer);

/*
 * Returns the answer about the open transaction, like tk_describer_answer().
 * Only a description tells the producer's id, which later proves who has
 * written its records.  So a producer's first call waits for up to a quarter
 * of the transaction timeout, even if timeout_ms is less.
 */
extern bool tk_producer_description(TkProducer *p, int timeout_ms, TkTransactionDescription *description,
									TkKafkaError *error);

/*
 * Fences all older producers with this transactional id and aborts the
 * transaction that they left open.  This function and tk_producer_commit()
 * block for the whole time that "wait" allows, even if interrupted() returns
 * true.  A process that must react meanwhile calls them by
 * tk_producer_start().
 */
extern TkKafkaStatus tk_producer_init(TkProducer *p, const TkKafkaWait *wait, TkKafkaError *error);

extern TkKafkaStatus tk_producer_begin(TkProducer *p, TkKafkaError *error);

/* Returns the handle of a topic, which lives as long as the producer.  NULL on error. */
extern TkProducerTopic *tk_producer_topic(TkProducer *p, const char *topic, TkKafkaError *error);

/*
 * A key's partition depends on the topic's number of partitions, and each
 * handle learns of new partitions at another time.  So the user of several
 * producers must choose one number for all of them: one that
 * tk_topic_partitions() returns for any of them (0 = not known yet).  It may
 * change the number only before the first record of a transaction, when all
 * earlier records are acknowledged.  A handle that knows fewer partitions asks
 * for the others.
 */
extern int	tk_topic_partitions(const TkProducerTopic *topic);
extern void tk_topic_agree(TkProducerTopic *topic, int partitions);

/*
 * Returns a topic whose offsets have started again at a lower value since the
 * previous call, or NULL.  Somebody has deleted the topic and created it
 * again, or its broker has lost records.
 */
extern const char *tk_producer_remade_topic(TkProducer *p);

/*
 * Appends a record to the open transaction, copying all bytes.  A key or value
 * of NULL is Kafka's null.  After RETRY (the queue is full) call tk_producer_poll()
 * and try again.  The cause is TK_CAUSE_OVERSIZE if the record is larger than
 * message.max.bytes.  timestamp_ms: since 1970; 0 = now.
 */
extern TkKafkaStatus tk_producer_send(TkProducer *p, TkProducerTopic *topic, int32_t partition,
									  const void *key, size_t key_len, const void *value, size_t value_len,
									  const TkRecordHeader *headers, int nheaders, int64_t timestamp_ms,
									  TkKafkaError *error);

#define TK_BATCH_MAX 512

typedef struct TkBatchRecord
{
	const void *key;
	size_t		key_len;
	const void *value;
	size_t		value_len;
	const TkRecordHeader *headers;
	int			nheaders;
	int32_t		partition;		/* for the producer's own use */
	int64_t		number;			/* likewise; the caller sets it to 0 */
	int64_t		timestamp_ms;	/* since 1970; 0 = now.  In a batch only a record with headers may have one. */
	int			advance;		/* the caller sends it so many places before its turn; negative = after it */
} TkBatchRecord;

/*
 * The same for up to TK_BATCH_MAX records whose keys decide their partitions.
 * This is cheaper than single calls.  It may reorder the array, but not the
 * records of a partition.  *sent is the number of accepted records, from the
 * first on.  After RETRY, pass the rest of the array as it is.
 */
extern TkKafkaStatus tk_producer_send_batch(TkProducer *p, TkProducerTopic *topic, TkBatchRecord *records, int n,
											int *sent, TkKafkaError *error);

/*
 * Tells whether the caller is so far ahead of the broker that it had better call
 * tk_producer_await_broker() before the next batch.  That waits for an
 * acknowledgement, but only for some milliseconds.
 */
extern bool tk_producer_is_ahead(const TkProducer *p);
extern void tk_producer_await_broker(TkProducer *p);

/* librdkafka's default for message.max.bytes.  Without that property a producer takes far larger records. */
#define TK_USUAL_RECORD 1000000

/* The limits of a producer with these properties: message.max.bytes, and the queue's size in bytes */
extern size_t tk_producer_max_record(const TkKafkaConf *user);
extern size_t tk_producer_max_queue(const TkKafkaConf *user);

/* Returns the handle's batch.size. */
extern size_t tk_producer_batch_size(const TkProducer *p);

/* Describes a key for a message, by its first characters in printable form.  The key may be NULL. */
extern void tk_describe_key(char *text, size_t size, const char *key, size_t len);

/* Runs librdkafka's callbacks for at most timeout_ms; 0 = only those that are ready. */
extern void tk_producer_poll(TkProducer *p, int timeout_ms);

/* Returns the first error of this transaction, or OK. */
extern TkKafkaStatus tk_producer_health(TkProducer *p, TkKafkaError *error);

/*
 * Waits until the broker has acknowledged all records of the transaction.  If
 * one failed, returns its error, whose message names the topic.
 */
extern TkKafkaStatus tk_producer_flush(TkProducer *p, const TkKafkaWait *wait, TkKafkaError *error);

/*
 * Tells whether the broker refused records of this transaction because of
 * their content.  *first and *last are the range of their numbers, which begin
 * at 1 in each transaction.  The broker refuses whole batches, so the range
 * can contain others.  Not allowed while a task is running.
 */
extern bool tk_producer_refused(const TkProducer *p, int64_t *first, int64_t *last);

/* Number of records that were sent and neither acknowledged nor refused yet */
extern long tk_producer_unacknowledged(const TkProducer *p);

/* Number of acknowledged records since the producer was created */
extern int64_t tk_producer_acknowledged(const TkProducer *p);

extern TkKafkaStatus tk_producer_commit(TkProducer *p, const TkKafkaWait *wait, TkKafkaError *error);

/* A partition that has records of a transaction */
typedef struct TkWritten
{
	const char *topic;			/* lives as long as the producer */
	int32_t		partition;
	int64_t		offset;			/* of one of these records; -1: the broker hasn't told any */
	int64_t		end;			/* the offset after the last one, once they are flushed; -1: it isn't known */
} TkWritten;

/* Returns the partitions that have acknowledged records of the latest transaction.  Valid until the next one begins. */
extern const TkWritten *tk_producer_written(const TkProducer *p, int *n);

/*
 * Asks the leaders whether read_committed consumers have got past these records.  Returns RETRY if they haven't, or if
 * that isn't known in time.  This may be called while a task is running.
 */
extern TkKafkaStatus tk_producer_stable(TkProducer *p, const TkWritten *written, int n, int timeout_ms,
										TkKafkaError *error);

/*
 * Tells whether the latest commit sent its EndTxn request more than once.  One
 * of them may still be on its way, and it would end the next transaction,
 * because all transactions of a producer have the same epoch.
 */
extern bool tk_producer_repeated_end(const TkProducer *p);

/* Returns the time from the latest commit's request to its answer, however late the caller has noticed that. */
extern int64_t tk_producer_round_trip_us(const TkProducer *p);

/*
 * Makes one of these calls in the producer's own thread, while the caller does
 * something else.  Until tk_producer_finished() returns true, the caller may
 * only call that function, tk_producer_trouble() and tk_producer_destroy().
 * The call is made with timeout_ms and without interrupted(). At its end a
 * byte is written to wake_fd, which must not block.  tk_producer_start()
 * returns false if no thread can be created.
 */
typedef enum TkProducerTask
{
	TK_PRODUCER_INIT,
	TK_PRODUCER_FLUSH,
	TK_PRODUCER_COMMIT
} TkProducerTask;

extern bool tk_producer_start(TkProducer *p, TkProducerTask task, int timeout_ms, int wake_fd);
extern bool tk_producer_finished(TkProducer *p, TkKafkaStatus *status, TkKafkaError *error);

/* Reports what a running task is waiting for, as an error with the status RETRY. */
extern void tk_producer_trouble(TkProducer *p, TkProducerTask task, TkKafkaError *error);

/*
 * Destroys the producer.  With abort_open, aborts its open transaction first,
 * so that it doesn't hold up consumers until it times out.  Takes at most
 * timeout_ms.  Returns false if librdkafka's threads are still running; then
 * the memory is not freed.
 */
extern bool tk_producer_destroy(TkProducer *p, bool abort_open, int timeout_ms);

extern const char *tk_producer_transactional_id(const TkProducer *p);

/*
 * Topics, over the producer's own connections (Admin API).
 */
typedef struct TkTopicSpec
{
	int			partitions;		/* -1: the broker's default */
	int			replication_factor; /* -1: likewise */
	int			nconfigs;
	const TkKafkaProperty *configs; /* the topic's configuration, for example cleanup.policy */
} TkTopicSpec;

/* *partitions is the number of the topic's partitions, or 0 if there is no such topic. */
extern TkKafkaStatus tk_topic_describe(TkProducer *p, const char *topic, const TkKafkaWait *wait,
									   int *partitions, TkKafkaError *error);

/* Creates a topic and waits until it has leaders.  An existing topic is no error. */
extern TkKafkaStatus tk_topic_create(TkProducer *p, const char *topic, const TkTopicSpec *spec,
									 const TkKafkaWait *wait, TkKafkaError *error);

typedef struct TkNewTopic
{
	const char *name;			/* these two are the caller's */
	const TkTopicSpec *spec;
	bool		exists;			/* the cluster has created it, now or earlier */
} TkNewTopic;

/* Creates topics in one request, and doesn't wait for their leaders.  The result is that of the first failure. */
extern TkKafkaStatus tk_topics_create(TkProducer *p, TkNewTopic *topics, int n, const TkKafkaWait *wait,
									  TkKafkaError *error);

/* Asks for the creation of a topic, and neither waits for the answer nor learns it. */
extern void tk_topic_order(TkProducer *p, const char *name, const TkTopicSpec *spec);

/* Asks for the settings of existing topics in one request.  They are zeros if we may not read them. */
extern TkKafkaStatus tk_topic_settings(TkProducer *p, const char *const *topics, int n, const TkKafkaWait *wait,
									   TkTopicSettings *settings, TkKafkaError *error);

/* Copies the value of one configuration entry of an existing topic. */
extern TkKafkaStatus tk_topic_config(TkProducer *p, const char *topic, const char *entry, const TkKafkaWait *wait,
									 char *value, size_t size, TkKafkaError *error);

#endif							/* TK_KAFKA_PRODUCER_H */
