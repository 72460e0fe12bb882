/*
 * kafka_nap.c
 *	  Lets the main thread of an old librdkafka sleep where it would spin.
 *
 * Before version 2.4 that thread rounds the time until its next timer down to whole milliseconds, so it spins through
 * the last one.  Each transaction starts a timer of 1 ms twice: at its first record, and at the answer to
 * AddPartitionsToTxn.  That is two thirds of the CPU time of a small checkpoint.
 *
 * No property changes this, but the thread can be made to run a function of ours.  An administrative request with a
 * timeout of 0 fails in that thread before anything is sent.  The failure is put into a queue, and the queue's callback
 * sleeps until the timer is due.  A nap that isn't needed delays the thread's other work by at most 1 ms.
 *
 * librdkafka's manual asks callbacks not to wait, and interceptors not to use the handle.  Both are safe in the versions
 * that spin, which won't change any more: the interceptor holds no lock, and the callback only that of our own queue.
 * Delete this file when 2.4 is the oldest supported version.
 */
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <time.h>

#include "kafka/client/kafka_nap.h"
#include "records/assertion.h"

#define SPINNING_FIXED 0x02040000

/* A little less than the timer, because the kernel wakes a thread about 50 us late. */
#define NAP_NS 950000
#define SECOND_NS 1000000000

struct TkNap
{
	rd_kafka_t *rk;
	rd_kafka_AdminOptions_t *options;
	pthread_mutex_t mutex;		/* protects the fields below */
	pthread_cond_t ended;
	rd_kafka_queue_t *queue;	/* NULL: closed */
	bool		requested;		/* a request is on its way, or its callback runs */
	bool		sleepy;			/* nobody has ended this nap early */
	struct timespec until;
};

/* Runs in librdkafka's main thread, which holds the queue's lock. */
static void
sleep_until_timer(rd_kafka_t *rk, void *opaque)
{
	TkNap	   *nap = opaque;

	pthread_mutex_lock(&nap->mutex);
	assert(nap->requested);
	while (nap->sleepy && pthread_cond_timedwait(&nap->ended, &nap->mutex, &nap->until) == 0)
		continue;
	nap->requested = false;
	pthread_mutex_unlock(&nap->mutex);
}

TkNap *
tk_nap_create(rd_kafka_t *rk)
{
	pthread_condattr_t clock;
	char		ignored[200];
	TkNap	   *nap;

	if (rd_kafka_version() >= SPINNING_FIXED || (nap = calloc(1, sizeof(TkNap))) == NULL)
		return NULL;
	nap->rk = rk;
	nap->options = rd_kafka_AdminOptions_new(rk, RD_KAFKA_ADMIN_OP_DESCRIBECONFIGS);
	if (rd_kafka_AdminOptions_set_request_timeout(nap->options, 0, ignored, sizeof(ignored)) != 0)
	{
		rd_kafka_AdminOptions_destroy(nap->options);
		free(nap);
		return NULL;
	}
	pthread_mutex_init(&nap->mutex, NULL);
	pthread_condattr_init(&clock);
	pthread_condattr_setclock(&clock, CLOCK_MONOTONIC);
	pthread_cond_init(&nap->ended, &clock);
	pthread_condattr_destroy(&clock);
	nap->queue = rd_kafka_queue_new(rk);
	rd_kafka_queue_cb_event_enable(nap->queue, sleep_until_timer, nap);
	return nap;
}

/*
 * This takes the queue's lock under our mutex, and the callback takes them in the other order.  They can't meet, because
 * the callback needs the mutex only while "requested" is set.
 */
void
tk_nap_begin(TkNap *nap)
{
	if (nap == NULL)
		return;
	pthread_mutex_lock(&nap->mutex);
	if (nap->queue != NULL && !nap->requested)
	{
		/* The callback runs only if the queue was empty. */
		rd_kafka_event_t *previous = rd_kafka_queue_poll(nap->queue, 0);

		if (previous != NULL)
			rd_kafka_event_destroy(previous);
		clock_gettime(CLOCK_MONOTONIC, &nap->until);
		nap->until.tv_nsec += NAP_NS;
		nap->until.tv_sec += nap->until.tv_nsec / SECOND_NS;
		nap->until.tv_nsec %= SECOND_NS;
		nap->requested = nap->sleepy = true;
		rd_kafka_DescribeConfigs(nap->rk, NULL, 0, nap->options, nap->queue);
	}
	pthread_mutex_unlock(&nap->mutex);
}

void
tk_nap_end(TkNap *nap)
{
	if (nap == NULL)
		return;
	pthread_mutex_lock(&nap->mutex);
	nap->sleepy = false;
	pthread_cond_signal(&nap->ended);
	pthread_mutex_unlock(&nap->mutex);
}

void
tk_nap_close(TkNap *nap)
{
	rd_kafka_queue_t *queue;

	if (nap == NULL)
		return;
	pthread_mutex_lock(&nap->mutex);
	queue = nap->queue;
	nap->queue = NULL;
	pthread_mutex_unlock(&nap->mutex);
	assert(queue != NULL);
	tk_nap_end(nap);
	rd_kafka_queue_cb_event_enable(queue, NULL, NULL);
	rd_kafka_queue_destroy(queue);
	rd_kafka_AdminOptions_destroy(nap->options);
}

void
tk_nap_free(TkNap *nap)
{
	if (nap == NULL)
		return;
	assert(nap->queue == NULL);
	pthread_cond_destroy(&nap->ended);
	pthread_mutex_destroy(&nap->mutex);
	free(nap);
}
