/*
 * task.h
 *	  What producers do by threads of their own, while the worker waits or reads on.
 */
#ifndef TK_TASK_H
#define TK_TASK_H

#include "kafka/client/kafka_producer.h"

/* How long the worker sleeps at most while a thread is at work; how often it looks at deadlines and wishes to stop */
#define TK_TASK_SLICE_MS 200
#define TK_TASK_LOOK_US INT64_C(200000)

/* Has the producer's thread do the task until the deadline (µs).  Its end ends tk_sleep(). */
extern void tk_start_task(TkProducer *producer, TkProducerTask task, int64_t deadline);

/* InitProducerId: fences what used the producer's id before, and aborts what it left open. */
extern void tk_take_id(TkProducer *producer);

/* Destroys a producer of the pool and takes its id anew, with a new epoch. */
extern void tk_renew_producer(int i);

#endif							/* TK_TASK_H */
