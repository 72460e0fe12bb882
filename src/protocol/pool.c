/*
 * pool.c
 *	  The pool of transactional ids: max_concurrent_checkpoints + 1 producers,
 *	  used in turn.
 *
 * While the Kafka transaction of one producer is on its way, that of the next
 * one is filled.  A second transaction on the same id right after a commit would
 * have to wait for the markers of the first.
 */

#include <stdio.h>
#include <string.h>

#include "protocol/outside.h"
#include "protocol/pool.h"

static TkPool pool;
const TkPool *const tk_pool = &pool;

static void
create_producer(int i)
{
	const TkPipeline *p = tk_pipeline;
	char		id[TK_TRANSACTIONAL_ID_MAX];
	TkKafkaError error;
	TkDescriber *describer;

	tk_transactional_id(id, p->prefix, i);
	pool.producers[i] = tk_producer_create(tk_producer_conf(), id, p->transaction_timeout, &error);
	if (pool.producers[i] == NULL)
		tk_kafka_failed("creating a producer", &error);
	pool.generations[i]++;
	describer = tk_describer_create(p->conf, id, &error);
	if (describer != NULL)
		tk_producer_describe_by(pool.producers[i], describer);
	else
		tk_no_redrive(&error);
}

static void
open_progress_topic(int i)
{
	TkKafkaError error;

	pool.progress_topics[i] = tk_producer_topic(pool.producers[i], tk_pipeline->progress_topic, &error);
	if (pool.progress_topics[i] == NULL)
		tk_kafka_failed("opening the progress topic", &error);
}

void
tk_transactional_id(char id[TK_TRANSACTIONAL_ID_MAX], const char *prefix, int i)
{
	snprintf(id, TK_TRANSACTIONAL_ID_MAX, "%s.%s.%d", prefix, tk_pipeline->name, i);
}

void
tk_pool_create(void)
{
	memset(&pool, 0, sizeof(pool));
	pool.size = tk_pipeline->pool_size;
	for (int i = 0; i < pool.size; i++)
		create_producer(i);
}

void
tk_pool_open_progress_topic(void)
{
	for (int i = 0; i < pool.size; i++)
		open_progress_topic(i);
}

void
tk_pool_destroy(int i, int abort_ms)
{
	if (pool.producers[i] != NULL)
		(void) tk_producer_destroy(pool.producers[i], abort_ms > 0, abort_ms > 0 ? abort_ms : TK_EXIT_PATIENCE_MS);
	pool.producers[i] = NULL;
}

void
tk_pool_replace(int i)
{
	tk_pool_destroy(i, 0);
	create_producer(i);
	open_progress_topic(i);
}

void
tk_begin_ahead(void)
{
	TkKafkaError error;

	if (pool.begun)
		return;
	if (tk_producer_begin(tk_current_producer(), &error) != TK_KAFKA_OK)
		tk_kafka_failed("beginning a transaction", &error);
	pool.begun = true;
}

void
tk_open_transaction(void)
{
	if (pool.open)
		return;
	tk_begin_ahead();
	pool.open = true;
	pool.opened_us = tk_now_us();
}

int
tk_pool_next(void)
{
	int			closed = pool.current;

	pool.open = false;
	pool.begun = false;
	pool.current = (pool.current + 1) % pool.size;
	return closed;
}

/* A producer may be in use by a thread of its own.  A number that is not up to date is read again soon. */
void
tk_note_queue(void)
{
	long		records = 0;

	for (int i = 0; i < pool.size; i++)
		if (pool.producers[i] != NULL)
			records += tk_producer_unacknowledged(pool.producers[i]);
	tk_stats_queued(records);
}

int64_t
tk_pool_acknowledged(void)
{
	int64_t		records = 0;

	for (int i = 0; i < pool.size; i++)
		if (pool.producers[i] != NULL)
			records += tk_producer_acknowledged(pool.producers[i]);
	return records;
}
