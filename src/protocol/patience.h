/*
 * patience.h
 *	  How long the worker waits for Kafka.
 */
#ifndef TK_PATIENCE_H
#define TK_PATIENCE_H

#include "kafka/client/kafka_producer.h"
#include "kafka/kafka_result.h"
#include "kafka/kafka_wait.h"

/* At a start: nothing has been waited for yet. */
extern void tk_patience_init(void);

/* How long one call to Kafka waits before tk_kafka_again() is asked. */
extern const TkKafkaWait tk_kafka_slice;

/*
 * To be asked with the result of each call to Kafka that may take long.  True:
 * make the call again.  False: it has succeeded.  Raises an error when it has
 * failed for good, when the deadline (µs) has passed, or when the process is to
 * stop and has waited long enough.  doing: for people, as "committing a transaction".
 */
extern bool tk_kafka_again(TkKafkaStatus status, const TkKafkaError *error, int64_t deadline_us, const char *doing);

/* A deadline that begins anew with each acknowledgement, so that a slow broker or a quota aborts nothing */
typedef struct TkAckDeadline
{
	int64_t		at_us;
	int			patience_ms;
	int64_t		acknowledged;	/* so many of the producer's records were acknowledged when it began */
} TkAckDeadline;

extern TkAckDeadline tk_begin_deadline(const TkProducer *producer, int patience_ms);

/* Returns the deadline (µs), which is later than before if Kafka has acknowledged more records meanwhile. */
extern int64_t tk_renew_deadline(TkAckDeadline *deadline, const TkProducer *producer);

/* The checkpoint is prepared, and Kafka is asked to commit it: a stop waits longer for that.  0: there is none. */
extern void tk_note_prepared(int64_t checkpoint_id);

/*
 * From now on (or not any more) the caller has locked something.  So an outage ends the process instead of being waited for:
 * the next start waits for Kafka without locks.
 */
extern void tk_note_locks(bool locked);

/* Returns when the state said last that Kafka doesn't answer; 0: never. */
extern int64_t tk_last_outage(void);

#endif							/* TK_PATIENCE_H */
