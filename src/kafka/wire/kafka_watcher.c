/*
 * kafka_watcher.c
 *	  Waits, with a thread and connections of its own, until the coordinator has completed a committed transaction.
 *
 * The question and its answer belong to the thread while "asked" is set, and to the caller otherwise.  The thread's
 * mutex hands them over.
 */
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "kafka/wire/kafka_watcher.h"
#include "records/buffer.h"

/* A request may take so long, and a transaction is watched so long before the caller hears that it isn't complete. */
#define REQUEST_MS		5000
#define WATCH_MS		1000

/* The pause between two descriptions doubles up to this. */
#define PAUSE_MAX_MS	32

#define THREAD_STACK	((size_t) 512 * 1024)
#define NAMES_KEPT		4096	/* a larger buffer is freed before the next question */

struct TkWatcher
{
	TkRpc	   *rpc;
	TkThread	thread;
	bool		asked;

	TkBuffer	names;			/* the transactional id and the topics, each with its NUL */
	int64_t		start_ms;
	TkTopicList topics;			/* they point into "names" */
	int64_t    *epochs;
	TkKafkaError error;
};

/* A TkKafkaWait has no argument for its function, and each watcher has a thread of its own. */
static _Thread_local TkWatcher *current;

static bool
is_told_to_quit(void)
{
	bool		quit;

	pthread_mutex_lock(&current->thread.mutex);
	quit = current->thread.quit;
	pthread_mutex_unlock(&current->thread.mutex);
	return quit;
}

/* An id can't begin another transaction before the last one is complete. */
static bool
is_complete(const TkTransactionDescription *found, int64_t start_ms)
{
	return !found->found || (found->state != TK_TRANSACTION_PREPARE_COMMIT &&
							 (found->state != TK_TRANSACTION_ONGOING || found->start_ms != start_ms));
}

static void
watch(TkWatcher *w)
{
	static const TkKafkaWait wait = {REQUEST_MS, is_told_to_quit};
	const char *id = w->names.data;
	int64_t		until_ms = tk_now_ms() + WATCH_MS;
	int			pause_ms = 1;
	TkTransactionDescription found;

	while (tk_rpc_describe(w->rpc, id, &wait, &found, &w->error) == TK_KAFKA_OK)
	{
		if (is_complete(&found, w->start_ms))
		{
			if (w->topics.n > 0)
				(void) tk_rpc_leader_epochs(w->rpc, id, &w->topics, &wait, w->epochs, &w->error);
			return;
		}
		if (tk_now_ms() >= until_ms || is_told_to_quit())
		{
			tk_fail(&w->error, TK_KAFKA_RETRY, TK_CAUSE_TIMED_OUT, 0,
					"transactional id \"%s\": %d partitions have no marker yet", id, found.partitions);
			return;
		}
		(void) poll(NULL, 0, pause_ms);
		if (pause_ms < PAUSE_MAX_MS)
			pause_ms *= 2;
	}
}

static void
run_watcher(void *data)
{
	TkWatcher  *w = data;

	current = w;
	pthread_mutex_lock(&w->thread.mutex);
	for (;;)
	{
		while (!w->asked && !w->thread.quit)
			pthread_cond_wait(&w->thread.changed, &w->thread.mutex);
		if (w->thread.quit)
			break;
		pthread_mutex_unlock(&w->thread.mutex);
		watch(w);
		pthread_mutex_lock(&w->thread.mutex);
		w->asked = false;
		pthread_cond_broadcast(&w->thread.changed);
	}
	pthread_mutex_unlock(&w->thread.mutex);
}

static void
free_watcher(void *data)
{
	TkWatcher  *w = data;

	if (w->rpc != NULL)
		tk_rpc_destroy(w->rpc);
	tk_buffer_free(&w->names);
	free(w->topics.names);
	free(w->epochs);
	free(w);
}

TkWatcher *
tk_watcher_create(const TkKafkaConf *conf, TkKafkaError *error)
{
	TkWatcher  *w = calloc(1, sizeof(TkWatcher));

	if (w == NULL)
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return NULL;
	}
	w->rpc = tk_rpc_create(conf, error);
	if (w->rpc != NULL)
	{
		int			failed = tk_thread_start(&w->thread, THREAD_STACK, run_watcher, free_watcher, w);

		if (failed == 0)
			return w;
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "could not start a thread: %s", strerror(failed));
	}
	free_watcher(w);
	return NULL;
}

/* Returns false if there is no memory. */
static bool
copy_question(TkWatcher *w, const char *id, const TkTopicList *topics)
{
	const char *name;

	tk_buffer_reset(&w->names, NAMES_KEPT);
	tk_buffer_append(&w->names, id, strlen(id) + 1);
	for (int i = 0; i < topics->n; i++)
		tk_buffer_append(&w->names, topics->names[i], strlen(topics->names[i]) + 1);
	free(w->topics.names);
	free(w->epochs);
	w->topics.names = calloc((size_t) topics->n + 1, sizeof(char *));
	w->epochs = calloc((size_t) topics->n + 1, sizeof(int64_t));
	if (w->names.failed || w->topics.names == NULL || w->epochs == NULL)
		return false;
	name = w->names.data;
	for (w->topics.n = 0; w->topics.n < topics->n; w->topics.n++)
	{
		name += strlen(name) + 1;
		w->topics.names[w->topics.n] = name;
	}
	return true;
}

void
tk_watcher_ask(TkWatcher *w, const char *id, int64_t start_ms, const TkTopicList *topics)
{
	w->start_ms = start_ms;
	if (!copy_question(w, id, topics))
	{
		tk_fail(&w->error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return;
	}
	pthread_mutex_lock(&w->thread.mutex);
	w->asked = true;
	pthread_cond_broadcast(&w->thread.changed);
	pthread_mutex_unlock(&w->thread.mutex);
}

bool
tk_watcher_answer(TkWatcher *w, int timeout_ms, const int64_t **epochs, TkKafkaError *error)
{
	bool		answered;

	pthread_mutex_lock(&w->thread.mutex);
	if (w->asked && timeout_ms > 0)
	{
		/* The clock's current millisecond is partly over. */
		int64_t		until_ms = tk_now_ms() + timeout_ms + 1;

		while (w->asked && tk_thread_wait(&w->thread, until_ms))
			continue;
	}
	answered = !w->asked;
	pthread_mutex_unlock(&w->thread.mutex);
	if (answered)
	{
		*epochs = w->epochs;
		*error = w->error;
	}
	return answered;
}

void
tk_watcher_destroy(TkWatcher *w, int timeout_ms)
{
	if (w != NULL && tk_thread_end(&w->thread, timeout_ms))
		free_watcher(w);
}
