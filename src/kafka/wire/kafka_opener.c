/*
 * kafka_opener.c
 *	  Opens a connection to a broker in the background.
 *
 * A connection with TLS and SASL takes seven round trips, and a token can take several more.  With a distant broker
 * that is longer than most callers wait at a time.  So a thread does all of it, and a later call finds the result.
 *
 * The thread has its own connection, its own buffers and a reference to the configuration.  So it can be left behind
 * at any time.
 */
#include <stdlib.h>
#include <string.h>

#include "kafka/kafka_thread.h"
#include "kafka/wire/kafka_opener.h"
#include "kafka/wire/kafka_sasl.h"

#define OUTDATED_MS 5000

struct TkOpener
{
	TkThread	thread;
	int64_t		started_ms;
	bool		cancelled;		/* atomic */

	/* The owner reads these only after the thread has ended, except for connection.stage. */
	TkNet		net;
	TkConnection connection;
	int64_t		ended_ms;
};

/* The function of a TkKafkaWait has no argument, so it finds its opener here. */
static _Thread_local TkOpener *current;

static bool
is_cancelled(void)
{
	return __atomic_load_n(&current->cancelled, __ATOMIC_SEQ_CST);
}

static void
run_opener(void *data)
{
	TkOpener   *opener = data;
	TkNet	   *net = &opener->net;
	TkConnection *c = &opener->connection;
	const TkKafkaWait wait = {net->setup_ms, is_cancelled};
	TkDeadline	deadline = tk_deadline(&wait);

	current = opener;
	if (!tk_connection_open(net, c, &deadline, deadline.end_ms) ||
		(net->sasl != TK_SASL_NONE && !tk_sasl_authenticate(net, c, &deadline, deadline.end_ms)))
		tk_connection_close(c);
	opener->ended_ms = tk_now_ms();
	current = NULL;
}

static void
free_opener(void *data)
{
	TkOpener   *opener = data;

	tk_connection_close(&opener->connection);
	tk_net_free(&opener->net);
	free(opener);
}

bool
tk_opener_start(TkNet *net, TkConnection *c, const TkServer *server)
{
	TkOpener   *opener = calloc(1, sizeof(TkOpener));
	int			failed;

	if (opener == NULL)
		return tk_trouble(net, NULL, RD_KAFKA_RESP_ERR__CRIT_SYS_RESOURCE, "out of memory");
	opener->started_ms = tk_now_ms();
	opener->connection.fd = -1;
	opener->connection.server = *server;
	tk_net_share(net, &opener->net);
	failed = tk_thread_start(&opener->thread, 0, run_opener, free_opener, opener);
	if (failed)
	{
		free_opener(opener);
		return tk_trouble(net, NULL, RD_KAFKA_RESP_ERR__TRANSPORT, "no thread to connect to %s:%d: %s", server->host,
						  server->port, strerror(failed));
	}
	c->server = *server;
	c->opener = opener;
	return true;
}

int64_t
tk_opener_started_ms(const TkConnection *c)
{
	return c->opener->started_ms;
}

bool
tk_opener_is_outdated(const TkConnection *c)
{
	return tk_thread_await(&c->opener->thread, 0) && tk_now_ms() - c->opener->ended_ms > OUTDATED_MS;
}

static bool
report_unfinished(TkNet *net, const TkConnection *c)
{
	const char *stage = __atomic_load_n(&c->opener->connection.stage, __ATOMIC_SEQ_CST);

	if (stage == NULL && !tk_is_address(c->server.host))
		return tk_trouble(net, NULL, RD_KAFKA_RESP_ERR__RESOLVE, "the lookup of host name \"%s\" does not return",
						  c->server.host);
	return tk_trouble(net, NULL, RD_KAFKA_RESP_ERR__TIMED_OUT, "%s:%d: no answer to %s", c->server.host, c->server.port,
					  stage ? stage : "the request for a connection");
}

bool
tk_opener_await(TkNet *net, TkConnection *c, const TkDeadline *deadline, int64_t end_ms)
{
	TkOpener   *opener = c->opener;
	const TkClient *trouble = &opener->net.trouble;

	for (;;)
	{
		int64_t		until_ms = tk_now_ms() + tk_slice(deadline, TK_SLICE_MS);

		if (tk_thread_await(&opener->thread, until_ms < end_ms ? until_ms : end_ms))
			break;
		if (tk_is_over(deadline) || tk_now_ms() >= end_ms)
			return report_unfinished(net, c);
	}
	c->opener = NULL;
	(void) tk_thread_end(&opener->thread, 0);
	if (opener->connection.fd >= 0)
	{
		tk_connection_move(&opener->connection, c);
		c->setup_ms = (int) (opener->ended_ms - opener->started_ms);
	}
	else
		tk_trouble(net, NULL, trouble->trouble_code, "%s", trouble->trouble);
	free_opener(opener);
	return c->fd >= 0;
}

void
tk_opener_cancel(TkConnection *c, int timeout_ms)
{
	TkOpener   *opener = c->opener;

	if (opener == NULL)
		return;
	c->opener = NULL;
	__atomic_store_n(&opener->cancelled, true, __ATOMIC_SEQ_CST);
	if (tk_thread_end(&opener->thread, timeout_ms))
		free_opener(opener);
}
