/*
 * other_pipelines.c
 *	  Finds out whether another pipeline has written to the compared topic, and whether it still runs.
 *
 * Two shards with the same names write the same records, so only the ids of their producers tell them apart.  A
 * producer belongs to the pipeline in whose progress topic it has written too.  That pipeline is then probed, as a copy
 * of a server probes its original (protocol/probe.c).  Its worker answers, or its sentry while it is paused.
 *
 * A producer stays unknown if its progress topic was deleted, is hidden from us, or has a name that doesn't end as the
 * default does.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/memutils.h"

#include "base/clock.h"
#include "base/process.h"
#include "kafka/client/kafka_probe.h"
#include "kafka/client/kafka_progress.h"
#include "kafka/wire/kafka_topic_ids.h"
#include "options/permit.h"
#include "protocol/pipeline.h"
#include "topics/producers.h"
#include "verify/other_pipelines.h"
#include "verify/writers.h"

#define ANSWER_MS 30000
#define CLOSE_MS 1000

/* The last probe only shows that all answers so far have been read. */
#define PROBES 5
#define PROBE_INTERVAL_MS 2000

#define PROGRESS_SUFFIX ".progress"

static const TkKafkaWait patience = {ANSWER_MS, tk_is_interrupt_pending};

/* Returns whether a request has succeeded.  Raises an error if Kafka hasn't answered, which says nothing of others. */
static bool
check_answer(const char *topic, const TkKafkaError *error)
{
	CHECK_FOR_INTERRUPTS();
	if (error->status == TK_KAFKA_RETRY && error->cause != TK_CAUSE_AUTHORIZATION && error->cause != TK_CAUSE_NO_TOPIC)
		ereport(ERROR,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg("could not tell whether another pipeline shares topic \"%s\": %s", topic, error->message),
				 errhint("kafka.check('%s') looks for the cause.", tk_pipeline->definition->server_name)));
	return error->status == TK_KAFKA_OK;
}

/* Probes for some seconds.  An error ends the process, and with it the prober. */
static TkOtherPipeline
probe_instance(const TkComparison *c, const char *progress_topic, uint64 instance)
{
	TkOtherPipeline found = TK_OTHER_SILENT;
	const char *answerer;
	TkKafkaError error;
	const char *server = MemoryContextStrdup(TopMemoryContext, tk_name_server());
	TkProber   *prober = tk_prober_create(tk_pipeline->conf, progress_topic, server, &error);

	if (prober == NULL)
		return TK_OTHER_UNKNOWN;
	for (int i = 0; i < PROBES && found == TK_OTHER_SILENT; i++)
	{
		for (int64 until_us = tk_deadline_in(i > 0 ? PROBE_INTERVAL_MS : 0); tk_now_us() < until_us;)
			tk_nap(tk_ms_until(until_us) + 1);
		(void) tk_probe(prober, instance, &patience, &answerer, &error);
		if (!check_answer(c->topic, &error))
			found = TK_OTHER_UNKNOWN;
		else if (answerer != NULL)
			found = TK_OTHER_LIVING;
	}
	tk_prober_destroy(prober, CLOSE_MS);
	return found;
}

/* Reads the instance that has written the newest progress record.  Returns false if there is no such record. */
static bool
read_instance(const TkComparison *c, TkProgressReader *reader, uint64 *instance)
{
	TkProgress	progress;
	TkKafkaError error;
	bool		found;

	(void) tk_progress_read(reader, &patience, &progress, &found, &error);
	if (!check_answer(c->topic, &error) || !found)
		return false;
	*instance = progress.instance;
	return true;
}

/* Asks whether the pipeline of a progress topic runs.  One that has started again meanwhile does. */
static TkOtherPipeline
ask_pipeline(const TkComparison *c, const char *progress_topic)
{
	TkOtherPipeline found = TK_OTHER_UNKNOWN;
	TkKafkaError error;
	TkProgressReader *reader = tk_progress_reader_create(tk_pipeline->conf, progress_topic, &error);
	uint64		instance;
	uint64		later;

	if (reader == NULL)
		return found;
	if (read_instance(c, reader, &instance))
		found = probe_instance(c, progress_topic, instance);
	if (found == TK_OTHER_SILENT && read_instance(c, reader, &later) && later != instance)
		found = TK_OTHER_LIVING;
	(void) tk_progress_reader_destroy(reader, CLOSE_MS);
	return found;
}

/* Takes the producers that have written to a progress topic out of *producers.  Returns whether there were any. */
static bool
strike_producers(const TkComparison *c, TkRpc *rpc, const char *progress_topic, List **producers)
{
	TkProducerSearch search = {.topic = progress_topic,.sought = *producers};
	TkKafkaError error;
	ListCell   *lc;

	if (*producers == NIL)
		return false;
	(void) tk_search_producers(rpc, &search, &error);
	(void) check_answer(c->topic, &error);
	foreach(lc, *producers)
	{
		if (tk_has_producer(search.found, *(const int64 *) lfirst(lc)))
			*producers = foreach_delete_current(*producers, lc);
	}
	return search.found != NIL;
}

/* Asks the pipelines of these producers. */
static TkOtherPipeline
ask_producers(const TkComparison *c, TkRpc *rpc, List *producers)
{
	static TkBuffer names;
	TkOtherPipeline found = TK_OTHER_NONE;
	TkKafkaError error;

	(void) tk_rpc_topic_names(rpc, &names, &patience, &error);
	if (!check_answer(c->topic, &error))
		return TK_OTHER_UNKNOWN;
	for (size_t at = 0; at < names.len && found != TK_OTHER_LIVING; at += strlen(names.data + at) + 1)
	{
		const char *name = names.data + at;
		const char *suffix = strrchr(name, '.');

		if (suffix != NULL && strcmp(suffix, PROGRESS_SUFFIX) == 0 && strcmp(name, c->topic) != 0 &&
			strike_producers(c, rpc, name, &producers))
		{
			/* Kafka's client may use the name until the process ends. */
			TkOtherPipeline its = ask_pipeline(c, MemoryContextStrdup(TopMemoryContext, name));

			found = Max(found, its);
		}
	}
	return producers != NIL ? Max(found, TK_OTHER_UNKNOWN) : found;
}

/* Lists the topic's producers that are not ours, and asks their pipelines. */
static TkOtherPipeline
search_topic(const TkComparison *c, TkRpc *rpc)
{
	TkProducerSearch search = {.topic = c->topic};
	List	   *others = NIL;
	TkKafkaError error;
	ListCell   *lc;

	(void) tk_search_producers(rpc, &search, &error);
	if (!check_answer(c->topic, &error))
		return TK_OTHER_UNKNOWN;
	foreach(lc, search.found)
	{
		int64		id = *(const int64 *) lfirst(lc);

		if (id != TK_NO_PRODUCER && !tk_is_own_producer(c, id))
			others = tk_add_producer(others, id);
	}

	/* Not every cluster tells us the ids of our own producers. */
	(void) strike_producers(c, rpc, tk_pipeline->progress_topic, &others);
	return others != NIL ? ask_producers(c, rpc, others) : TK_OTHER_NONE;
}

/* A verifier compares one table after the other, so it remembers only the latest topic. */
TkOtherPipeline
tk_find_other_pipeline(const TkComparison *c)
{
	static char topic[TK_TOPIC_MAX + 1];
	static TkOtherPipeline found;
	static TkRpc *rpc;
	TkKafkaError error;

	if (strcmp(topic, c->topic) == 0)
		return found;
	if (rpc == NULL)
		rpc = tk_rpc_create(tk_pipeline->conf, &error);
	found = rpc != NULL ? search_topic(c, rpc) : TK_OTHER_UNKNOWN;
	strlcpy(topic, c->topic, sizeof(topic));
	return found;
}
