/*
 * pool.h
 *	  The pool of producers, each with a transactional id.
 */
#ifndef TK_POOL_H
#define TK_POOL_H

#include "kafka/client/kafka_producer.h"
#include "protocol/checkpoint.h"

/* max_concurrent_checkpoints is at most TK_MAX_CONCURRENT_CHECKPOINTS; one producer more is filled meanwhile. */
#define TK_PRODUCERS (TK_MAX_CONCURRENT_CHECKPOINTS + 1)

/* How long the process's end, or the end of a producer, waits for an abort and for librdkafka's threads */
#define TK_EXIT_PATIENCE_MS 700

typedef struct TkPool
{
	int			size;
	TkProducer *producers[TK_PRODUCERS];
	TkProducerTopic *progress_topics[TK_PRODUCERS];
	unsigned	generations[TK_PRODUCERS];	/* changes with the producer: handles of topics are void then */
	int			current;		/* the producer whose transaction is being filled */
	bool		begun;			/* librdkafka has begun the transaction */
	bool		open;			/* the transaction has a record, so Kafka knows of it */
	int64_t		opened_us;		/* when it was opened */
} TkPool;

/* To read; only pool.c changes it. */
extern const TkPool *const tk_pool;

/* Returns the producer whose transaction is being filled. */
static inline TkProducer *
tk_current_producer(void)
{
	return tk_pool->producers[tk_pool->current];
}

/* "<prefix>.<pipeline>.<i>" */
#define TK_TRANSACTIONAL_ID_MAX 512
extern void tk_transactional_id(char id[TK_TRANSACTIONAL_ID_MAX], const char *prefix, int i);

/* Makes the producers.  No transactional id is touched by that. */
extern void tk_pool_create(void);

/*
 * Makes all producers ask for the leader of the progress topic, which must exist by now.  A producer that doesn't find
 * a topic asks again only once a second, and its first checkpoint would wait for that.
 */
extern void tk_pool_open_progress_topic(void);

/* At the end of the process; abort_ms: the time for aborting its open transaction, or 0 for no abort. */
extern void tk_pool_destroy(int i, int abort_ms);

/* Makes a new producer in the place of one; tk_renew_producer() takes its id, too. */
extern void tk_pool_replace(int i);

/* Begins the current producer's Kafka transaction, unless it is open. */
extern void tk_open_transaction(void);

/*
 * Begins only librdkafka's transaction, of which Kafka doesn't hear yet.  Called
 * while the worker is idle, this saves the next commit 0.1 ms.
 */
extern void tk_begin_ahead(void);

/* The current transaction gets no more records.  Returns its producer; the next one's turn begins. */
extern int	tk_pool_next(void);

/* Tells the statistics how many records are with Kafka's client. */
extern void tk_note_queue(void);

/* Returns how many records Kafka has acknowledged so far. */
extern int64_t tk_pool_acknowledged(void);

#endif							/* TK_POOL_H */
