/*
 * visible.c
 *	  Since when consumers see what Kafka has committed, for kafka.wait_for().
 *
 * Kafka's answer to a commit says that the decision is made.  A read_committed
 * consumer sees the records of a partition once the transaction's marker is
 * written there.  The markers of an older checkpoint may come after those of a
 * newer one, so the last commit of each transactional id needs a proof.
 *
 * The watcher asks the coordinator for it, about one commit at a time, the oldest
 * first.  If that fails, librdkafka asks the leaders for their last stable offsets.
 * Nothing counts as visible without a proof.
 */

#include <string.h>

#include "kafka/wire/kafka_watcher.h"
#include "protocol/markers.h"
#include "protocol/outside.h"
#include "protocol/patience.h"
#include "protocol/pool.h"
#include "protocol/visible.h"

/* One question to the leaders gets so long, and the next one twice that where they are too far away for it. */
#define QUESTION_MS 50
#define QUESTION_MAX_MS 3200

/* The leaders can't prove everything, for example if a topic was deleted.  A start can, so it follows after so long. */
#define LEADERS_PATIENCE_US INT64_C(15000000)

/* If nobody needs a proof, it is sought after so long, because consumers would wait for a missing marker. */
#define UNASKED_US INT64_C(500000)

/* How long the process waits for the watcher at a time, if a session waits, and if it can do nothing else */
#define WANTED_MS 1
#define NEEDED_MS 100

/* The last transaction of a producer that Kafka has committed */
typedef struct Commit
{
	int64_t		number;			/* counts the commits of this process; 0: this one is proven */
	int64_t		committed_us;
	int64_t		doubted_us;		/* when the leaders first failed to prove it; 0: they haven't */
	int64_t		start_ms;
	uint64_t	covered;		/* Kafka had everything up to here before this commit */
	TkWritten  *written;
	int			nwritten;
	int			room;
} Commit;

static struct
{
	TkWatcher  *watcher;		/* NULL: not needed yet, or impossible */
	bool		leaders_only;	/* it is impossible */
	int64_t		watched;		/* number of the commit that the watcher was asked about; 0: none */
	int			question_ms;
	bool		stopping;
	TkKafkaError trouble;		/* why the latest attempt has proven nothing */
	int64_t		ncommits;
	Commit		commits[TK_PRODUCERS];
}			visible;

void
tk_visible_init(void)
{
	memset(&visible, 0, sizeof(visible));
	visible.question_ms = QUESTION_MS;
}

void
tk_visible_stop(void)
{
	visible.stopping = true;
}

void
tk_visible_end(void)
{
	if (visible.watcher != NULL)
		tk_watcher_destroy(visible.watcher, TK_EXIT_PATIENCE_MS);
	visible.watcher = NULL;
}

/* This commit proves the one before of the same id, which had to be complete before this transaction could begin. */
void
tk_note_committed(int producer, int64_t start_ms)
{
	Commit	   *commit = &visible.commits[producer];
	const TkWritten *written = tk_producer_written(tk_pool->producers[producer], &commit->nwritten);

	if (commit->nwritten > commit->room)
	{
		size_t		size = 2 * ((size_t) commit->nwritten + 2) * sizeof(TkWritten);

		commit->written = commit->room == 0 ? tk_allocate(size) : tk_reallocate(commit->written, size);
		commit->room = (int) (size / sizeof(TkWritten));
	}
	if (commit->nwritten > 0)
		memcpy(commit->written, written, (size_t) commit->nwritten * sizeof(TkWritten));
	commit->number = ++visible.ncommits;
	commit->committed_us = tk_now_us();
	commit->doubted_us = 0;
	commit->start_ms = start_ms;
	commit->covered = tk_position(TK_POSITION_COVERED);
}

void
tk_note_renewed(int producer)
{
	visible.commits[producer].number = 0;
}

/* Returns the producer with the oldest commit that isn't proven; -1: there is none. */
static int
find_oldest(void)
{
	int			oldest = -1;

	for (int i = 0; i < tk_pool->size; i++)
		if (visible.commits[i].number != 0 &&
			(oldest < 0 || visible.commits[i].number < visible.commits[oldest].number))
			oldest = i;
	return oldest;
}

/* Tells whether the last stable offsets have passed the commit's records. */
static bool
ask_leaders(int producer)
{
	Commit	   *commit = &visible.commits[producer];
	TkKafkaError error;

	if (tk_producer_stable(tk_pool->producers[producer], commit->written, commit->nwritten, visible.question_ms,
						   &error) == TK_KAFKA_OK)
		return true;
	if (error.cause == TK_CAUSE_TIMED_OUT && visible.question_ms < QUESTION_MAX_MS)
		visible.question_ms *= 2;
	if (commit->doubted_us == 0)
		commit->doubted_us = tk_now_us();
	if (visible.leaders_only && !visible.stopping && tk_now_us() - commit->doubted_us > LEADERS_PATIENCE_US)
		tk_restart("it can't find out whether consumers see its last checkpoint: %s", error.message);
	return false;
}

/* The coordinator can't be asked.  Without its answers the markers can't be guarded, so a start must decide anew. */
static void
give_up_watcher(void)
{
	if (tk_markers_are_guarded())
		tk_kafka_failed("waiting for transaction markers", &visible.trouble);
	tk_no_redrive(&visible.trouble);
	visible.leaders_only = true;
}

/* Asks the watcher about a commit, unless it is busy.  Returns false if there can't be a watcher. */
static bool
watch_commit(int producer)
{
	const Commit *commit = &visible.commits[producer];

	if (visible.watcher == NULL && !visible.leaders_only &&
		(visible.watcher = tk_watcher_create(tk_pipeline->conf, &visible.trouble)) == NULL)
		give_up_watcher();
	if (visible.leaders_only)
		return false;
	if (visible.watched == 0)
	{
		tk_watcher_ask(visible.watcher, tk_producer_transactional_id(tk_pool->producers[producer]), commit->start_ms,
					   tk_markers_topics(producer));
		visible.watched = commit->number;
	}
	return true;
}

void
tk_seek_next_proof(void)
{
	if (tk_markers_are_guarded() && visible.commits[tk_pool->current].number != 0)
		(void) watch_commit(find_oldest());
}

/* Takes the proof of a commit one step further, and waits for the watcher at most timeout_ms.  True: it is proven. */
static bool
seek_proof(int producer, int timeout_ms)
{
	const Commit *commit = &visible.commits[producer];
	const int64_t *epochs;
	int64_t		answered;

	if (!watch_commit(producer))
		return ask_leaders(producer);
	if (!tk_watcher_answer(visible.watcher, timeout_ms, &epochs, &visible.trouble))
		return false;
	answered = visible.watched;
	visible.watched = 0;
	if (visible.trouble.status == TK_KAFKA_OK)
		return answered == commit->number &&
			tk_markers_prove(producer, epochs, commit->written, commit->nwritten, !visible.stopping);
	if (visible.trouble.status != TK_KAFKA_RETRY)
		give_up_watcher();
	return !tk_markers_are_guarded() && ask_leaders(producer);
}

static bool
is_wanted(const Commit *commit)
{
	return tk_position(TK_POSITION_VISIBLE_WANTED) > commit->covered &&
		tk_position(TK_POSITION_VISIBLE_WANTED) > tk_position(TK_POSITION_VISIBLE);
}

/*
 * A proof that nobody waits for is sought as late as possible, when the id is the next to be used.  The markers are
 * written by then, so that one question is enough.
 */
static bool
is_due(int producer)
{
	return tk_markers_are_guarded() && !visible.stopping &&
		(producer == tk_pool->current || visible.watched != 0 ||
		 tk_now_us() - visible.commits[producer].committed_us >= UNASKED_US);
}

bool
tk_publish_visible(void)
{
	uint64_t	position = tk_position(TK_POSITION_COVERED);
	bool		wanted = false;
	int			oldest;

	while ((oldest = find_oldest()) >= 0)
	{
		Commit	   *commit = &visible.commits[oldest];

		wanted = is_wanted(commit);
		if (!(wanted || is_due(oldest)) || !seek_proof(oldest, wanted ? WANTED_MS : 0))
		{
			position = commit->covered;
			break;
		}
		commit->number = 0;
	}
	if (position > tk_position(TK_POSITION_VISIBLE))
		tk_publish_position(TK_POSITION_VISIBLE, position);
	return oldest >= 0 && wanted;
}

void
tk_await_markers(int producer)
{
	int64_t		deadline;

	if (visible.commits[producer].number == 0 || !tk_markers_are_guarded())
		return;
	deadline = tk_deadline_in(tk_pipeline->checkpoint_timeout);
	while (visible.commits[producer].number != 0)
	{
		int			oldest = find_oldest();
		TkKafkaError silence = {TK_KAFKA_RETRY, TK_CAUSE_TIMED_OUT, 0, "no answer yet"};

		(void) tk_wait_begin(TK_WAIT_MARKERS);
		if (seek_proof(oldest, NEEDED_MS))
			visible.commits[oldest].number = 0;
		else
			(void) tk_kafka_again(TK_KAFKA_RETRY, visible.trouble.status == TK_KAFKA_OK ? &silence : &visible.trouble,
								  deadline, "waiting for transaction markers");
	}
	(void) tk_kafka_again(TK_KAFKA_OK, &visible.trouble, deadline, "waiting for transaction markers");
}
