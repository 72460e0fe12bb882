/*
 * patience.c
 *	  How long the worker waits for Kafka.
 *
 * All waiting for Kafka goes through tk_kafka_again(): one call waits for at most
 * a second, then interrupts are served here, outside of librdkafka's functions.
 * When Kafka doesn't answer for a while the state says so, though the process
 * goes on waiting: what is open in Kafka may live through a short outage.
 */

#include <string.h>

#include "protocol/outside.h"
#include "protocol/patience.h"
#include "protocol/pool.h"

/*
 * How long a stop waits for a checkpoint under way.  It waits longer for one that
 * is prepared: if the process left it alone, its Kafka transaction would hold
 * consumers up until the next start.
 */
#define STOP_PATIENCE_US INT64_C(4000000)
#define PREPARED_PATIENCE_US INT64_C(30000000)

/* Without an answer or an acknowledgement for so long, the state is "retrying". */
#define OUTAGE_AFTER_US INT64_C(5000000)

/* The same for a process that has locked something: it ends.  One record may take some seconds on a slow line. */
#define LOCKED_PATIENCE_US INT64_C(10000000)

/* A wait is looked at each second or two.  If that was longer ago, the wait had come to its end. */
#define SAME_WAIT_US INT64_C(4000000)

/* How long the process sleeps between two calls that return at once because it is to stop */
#define STOP_PAUSE_MS 10

static struct
{
	int64_t		prepared;		/* the checkpoint that Kafka is asked to commit; 0: none */
	int64_t		stop_wanted_since;
	bool		locked;			/* others may have to wait for this process */

	/* The wait under way */
	int64_t		silent_since;	/* there is no sign of Kafka since then; 0: no wait */
	int64_t		looked_us;		/* when the wait was looked at last */
	int64_t		acknowledged;	/* how many records Kafka had acknowledged by then */

	bool		outage;			/* the state says that Kafka doesn't answer */
	int64_t		outage_us;		/* when that began or ended last */
	bool		throttled;		/* the state gives a quota as the reason */
}			patience;

const TkKafkaWait tk_kafka_slice = {1000, tk_is_interrupted};

void
tk_patience_init(void)
{
	memset(&patience, 0, sizeof(patience));
}

void
tk_note_prepared(int64_t checkpoint_id)
{
	patience.prepared = checkpoint_id;
}

void
tk_note_locks(bool locked)
{
	patience.locked = locked;
}

int64_t
tk_last_outage(void)
{
	return patience.outage_us;
}

TkAckDeadline
tk_begin_deadline(const TkProducer *producer, int patience_ms)
{
	TkAckDeadline deadline = {tk_deadline_in(patience_ms), patience_ms, tk_producer_acknowledged(producer)};

	return deadline;
}

int64_t
tk_renew_deadline(TkAckDeadline *deadline, const TkProducer *producer)
{
	if (tk_producer_acknowledged(producer) != deadline->acknowledged)
		*deadline = tk_begin_deadline(producer, deadline->patience_ms);
	return deadline->at_us;
}

/* Kafka has answered. */
static void
end_silence(void)
{
	patience.silent_since = 0;
	if (!patience.outage)
		return;
	patience.outage = false;
	patience.outage_us = tk_now_us();
	tk_outage_ends();
}

/*
 * Kafka has not answered yet.  Acknowledgements are signs of life too: a long
 * flush to a slow broker is no outage.  But fewer records under way are none,
 * because librdkafka gives up records that it could not send.
 */
static void
note_silence(const TkKafkaError *error, const char *doing, int64_t now)
{
	int64_t		acknowledged = tk_pool_acknowledged();
	bool		same_wait = patience.silent_since != 0 && (patience.outage || now - patience.looked_us < SAME_WAIT_US);
	bool		alive = !same_wait || acknowledged > patience.acknowledged;
	bool		throttled = error->cause == TK_CAUSE_THROTTLED;

	patience.looked_us = now;
	patience.acknowledged = acknowledged;
	tk_note_queue();
	if (alive)
	{
		end_silence();
		patience.silent_since = now;
		return;
	}
	if (error->cause == TK_CAUSE_INTERRUPTED)
		return;
	if (patience.locked && now - patience.silent_since >= LOCKED_PATIENCE_US)
		tk_kafka_failed(doing, error);

	/* A broker can fail while it throttles us, so the reason may have to be corrected. */
	if (patience.outage ? patience.throttled == throttled : now - patience.silent_since < OUTAGE_AFTER_US)
		return;
	patience.throttled = throttled;
	patience.outage = true;
	patience.outage_us = now;
	tk_outage_begins(doing, error);
}

/* Somebody wants the process to stop: returns while there is time left for the wait. */
static void
wait_before_stop(const char *doing, int64_t now)
{
	int64_t		most = patience.prepared != 0 ? PREPARED_PATIENCE_US : STOP_PATIENCE_US;

	if (patience.stop_wanted_since == 0)
		patience.stop_wanted_since = now;
	if (now - patience.stop_wanted_since > most || !tk_is_running())
		tk_stop_waiting(doing, patience.prepared);
	tk_sleep_briefly(STOP_PAUSE_MS);
}

bool
tk_kafka_again(TkKafkaStatus status, const TkKafkaError *error, int64_t deadline_us, const char *doing)
{
	int64_t		now;

	tk_forward_logs();
	if (status == TK_KAFKA_OK)
	{
		tk_wait_end();
		tk_count_step();
		end_silence();
		return false;
	}
	tk_check_interrupts();
	if (status != TK_KAFKA_RETRY || error->cause == TK_CAUSE_AUTHENTICATION)
		tk_kafka_failed(doing, error);

	now = tk_now_us();
	note_silence(error, doing, now);
	if (tk_stop_wanted())
		wait_before_stop(doing, now);
	if (now >= deadline_us)
		tk_kafka_failed(doing, error);
	(void) tk_wait_begin(TK_WAIT_REQUEST);	/* the caller calls again at once */
	return true;
}
