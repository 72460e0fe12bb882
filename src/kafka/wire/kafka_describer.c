/*
 * kafka_describer.c
 *	  Asks the coordinator about a transaction while the transaction's records
 *	  are being acknowledged.
 *
 * Questions are numbered, and only the answer to the newest question counts.
 * After a question that wasn't answered in time no further question is sent
 * for a while.  So a coordinator that doesn't answer delays one transaction
 * and not each of them.
 *
 * The thread connects to the coordinator before the first question, and it waits
 * for an answer longer than its owner does.  So the next question finds an open
 * connection, also if opening one takes seconds.
 */
#include <stdlib.h>
#include <string.h>

#include "kafka/kafka_thread.h"
#include "kafka/wire/kafka_describer.h"

/* Time limit of a question, and the pause after a question without an answer */
#define ASK_MS 10000
#define SILENCE_MS 10000

#define THREAD_STACK (512 * 1024)

struct TkDescriber
{
	TkRpc	   *rpc;
	char	   *transactional_id;
	TkThread	thread;			/* its mutex protects the fields below */
	unsigned	asked;			/* number of the newest question */
	unsigned	answered;		/* number of the newest question that is answered or was given up */
	int64_t		silent_until_ms;
	TkKafkaStatus status;
	TkKafkaError error;
	TkTransactionDescription description;
};

/* Asks until there is an answer, the time is over, or nobody wants the answer any more. */
static TkKafkaStatus
describe(TkDescriber *d, unsigned question, TkTransactionDescription *description, TkKafkaError *error)
{
	static const TkKafkaWait slice = {TK_SLICE_MS, NULL};
	int64_t		end_ms = tk_now_ms() + ASK_MS;

	for (;;)
	{
		TkKafkaStatus status = tk_rpc_describe(d->rpc, d->transactional_id, &slice, description, error);
		bool		wanted;

		if (status != TK_KAFKA_RETRY || error->cause == TK_CAUSE_AUTHENTICATION || tk_now_ms() >= end_ms)
			return status;
		pthread_mutex_lock(&d->thread.mutex);
		wanted = !d->thread.quit && (d->asked == question || d->asked == d->answered);
		pthread_mutex_unlock(&d->thread.mutex);
		if (!wanted)
			return status;
		tk_rpc_resume(d->rpc);
	}
}

static void
run_describer(void *data)
{
	TkDescriber *d = data;
	TkKafkaError error;
	TkTransactionDescription description;

	(void) describe(d, 0, &description, &error);
	pthread_mutex_lock(&d->thread.mutex);
	for (;;)
	{
		unsigned	question;
		TkKafkaStatus status;

		while (d->asked == d->answered && !d->thread.quit)
			pthread_cond_wait(&d->thread.changed, &d->thread.mutex);
		if (d->thread.quit)
			break;
		question = d->asked;
		pthread_mutex_unlock(&d->thread.mutex);

		status = describe(d, question, &description, &error);

		pthread_mutex_lock(&d->thread.mutex);
		if (question != d->asked || question == d->answered)
			continue;
		d->status = status;
		if (status == TK_KAFKA_OK)
			d->description = description;
		else
		{
			d->error = error;
			d->silent_until_ms = tk_now_ms() + SILENCE_MS;
		}
		d->answered = question;
		pthread_cond_broadcast(&d->thread.changed);
	}
	pthread_mutex_unlock(&d->thread.mutex);
}

static void
free_describer(void *data)
{
	TkDescriber *d = data;

	tk_rpc_destroy(d->rpc);
	free(d->transactional_id);
	free(d);
}

TkDescriber *
tk_describer_create(const TkKafkaConf *conf, const char *transactional_id, TkKafkaError *error)
{
	TkRpc	   *rpc = tk_rpc_create(conf, error);
	TkDescriber *d;
	int			failed;

	if (rpc == NULL)
		return NULL;
	d = calloc(1, sizeof(TkDescriber));
	if (d == NULL || (d->transactional_id = strdup(transactional_id)) == NULL)
	{
		free(d);
		tk_rpc_destroy(rpc);
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return NULL;
	}
	d->rpc = rpc;
	failed = tk_thread_start(&d->thread, THREAD_STACK, run_describer, free_describer, d);
	if (failed)
	{
		free_describer(d);
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "could not start a thread: %s", strerror(failed));
		return NULL;
	}
	return d;
}

void
tk_describer_ask(TkDescriber *d)
{
	pthread_mutex_lock(&d->thread.mutex);
	d->asked++;
	if (tk_now_ms() >= d->silent_until_ms)
		pthread_cond_broadcast(&d->thread.changed);
	else
	{
		/*
		 * The previous failure is the answer.  If its own answer has come since, it was about another
		 * transaction.
		 */
		d->answered = d->asked;
		d->status = TK_KAFKA_RETRY;
	}
	pthread_mutex_unlock(&d->thread.mutex);
}

bool
tk_describer_answer(TkDescriber *d, int timeout_ms, TkTransactionDescription *description, TkKafkaError *error)
{
	int64_t		until_ms = tk_now_ms() + timeout_ms;
	bool		found;

	pthread_mutex_lock(&d->thread.mutex);
	while (d->answered != d->asked && tk_thread_wait(&d->thread, until_ms))
		 /* something else has changed */ ;
	if (d->answered != d->asked)
	{
		d->silent_until_ms = tk_now_ms() + SILENCE_MS;
		tk_fail(&d->error, TK_KAFKA_RETRY, TK_CAUSE_TIMED_OUT, 0, "no answer after %d ms", timeout_ms);
		*error = d->error;
		found = false;
	}
	else
	{
		found = d->status == TK_KAFKA_OK;
		if (found)
			*description = d->description;
		else
			*error = d->error;
	}
	pthread_mutex_unlock(&d->thread.mutex);
	return found;
}

bool
tk_describer_destroy(TkDescriber *d, int timeout_ms)
{
	if (d == NULL)
		return true;
	if (!tk_thread_end(&d->thread, timeout_ms))
		return false;
	free_describer(d);
	return true;
}
