/*
 * probe.c
 *	  Keeps a copy of the server from taking over a pipeline that the original is running.
 *
 * If the original has written no progress record since the disk snapshot, the copy looks like the original after a
 * crash.  So a start that may be a copy asks for the instance of the newest record, before it touches a transactional
 * id.  A thread of each worker answers.  That needs neither the WAL nor the main loop, so an idle original answers as
 * well as one that is amid a large transaction.
 *
 * Silence proves nothing, because the original may be paused or cut off.  But a new container on the same volume must
 * go on by itself, and it gets the same silence.  Exactly once doesn't rest on probes: the fence still decides.
 */

#include <stddef.h>

#include "kafka/client/kafka_probe.h"
#include "protocol/outside.h"
#include "protocol/patience.h"
#include "protocol/pool.h"
#include "protocol/probe.h"

/*
 * The probes are counted, and not the time, because an outage of Kafka keeps the original from answering too.  The last
 * one only shows that all answers so far have been read.
 */
#define PROBES 5
#define PROBE_INTERVAL_US INT64_C(2000000)

/* How long Kafka gets for one probe */
#define PROBE_PATIENCE_US INT64_C(60000000)

static TkProber *prober;
static TkResponder *responder;

void
tk_probes_init(void)
{
	prober = NULL;
	responder = NULL;
}

void
tk_probes_end(void)
{
	if (prober != NULL)
		tk_prober_destroy(prober, TK_EXIT_PATIENCE_MS);
	if (responder != NULL)
		tk_responder_destroy(responder, TK_EXIT_PATIENCE_MS);
	tk_probes_init();
}

static void
await_answers(void)
{
	int64_t		until = tk_now_us() + PROBE_INTERVAL_US;

	for (int64_t left; (left = until - tk_now_us()) > 0;)
	{
		tk_check_interrupts();
		if (tk_stop_wanted())
			tk_stop_waiting("asking whether another server runs it", 0);
		tk_sleep((long) (left / 1000 + 1), TK_WAIT_REQUEST);
	}
}

/* A copy without the slot, as from pg_basebackup, has the same state whether or not the original answers. */
static void
stop_as_copy(const char *original, const char *lost)
{
	if (lost != NULL)
		tk_stop_sticky(TK_STATE_SLOT_LOST, TK_BECAUSE(CLONE_WITHOUT_SLOT),
					   "%s, and this server is a copy of \"%s\", which is running it", lost, original);
	tk_stop_sticky(TK_STATE_FENCED, TK_BECAUSE(CLONE),
				   "another live instance of this database owns the pipeline: "
				   "this server is a copy of \"%s\", which is running it", original);
}

static void
send_probe(uint64_t instance, const char *lost)
{
	int64_t		deadline = tk_now_us() + PROBE_PATIENCE_US;
	const char *answerer;
	TkKafkaError error;

	while (tk_kafka_again(tk_probe(prober, instance, &tk_kafka_slice, &answerer, &error), &error, deadline,
						  "asking whether another server runs it"))
		continue;
	if (answerer != NULL)
		stop_as_copy(answerer, lost);
}

void
tk_probe_for_original(uint64_t instance, const char *lost)
{
	TkKafkaError error;

	prober = tk_prober_create(tk_pipeline->conf, tk_pipeline->progress_topic, tk_pipeline->server, &error);
	if (prober == NULL)
		tk_kafka_failed("creating a consumer", &error);
	tk_report_probing(true);
	send_probe(instance, lost);
	for (int i = 1; i < PROBES; i++)
	{
		await_answers();
		send_probe(instance, lost);
	}
	tk_prober_destroy(prober, TK_EXIT_PATIENCE_MS);
	prober = NULL;
	tk_report_probing(false);
}

void
tk_answer_probes(const uint64_t instances[2])
{
	TkKafkaError error;

	if (responder == NULL)
		responder = tk_responder_create(tk_pipeline->conf, tk_pipeline->progress_topic, tk_pipeline->server, &error);
	if (responder == NULL)
		tk_kafka_failed("creating a consumer", &error);
	tk_responder_set_instances(responder, instances);
}
