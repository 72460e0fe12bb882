/*
 * blockages.c
 *	  Gives a running pipeline a reason while something outside keeps its consumers from reading.
 *
 * Sending doesn't show these faults.  An idle pipeline needs no broker, one that has its ids needs no schema registry,
 * and Kafka commits our transactions although an earlier one of another producer is open.  So the worker's polls tell
 * of them.  The reason is only in shared memory, and goes with the first poll that doesn't find the fault.
 *
 * A transaction holds a partition if the last stable offset stays at the same record below the high watermark.  That
 * record was there at the first poll, so it isn't ours once all transactions that we had begun by then have ended.
 */
#include "postgres.h"

#include "base/clock.h"
#include "protocol/closing.h"
#include "protocol/pipeline.h"
#include "protocol/pool.h"
#include "registry/entries.h"
#include "worker/blockages.h"

/* A fault counts when so many polls in a row have found it, and for so long. */
#define LASTING_POLLS 3
#define LASTING_MS TK_PAUSE(25000)

#define BLOCKED "consumers may be blocked, because "
#define KAFKA_IS_SILENT BLOCKED "Kafka doesn't answer"

/* The latest polls that have all found a fault */
typedef struct Streak
{
	int			polls;
	int64		first_us;
	bool		lasts;
} Streak;

typedef struct Outage
{
	Streak		streak;
	char		failure[TK_REASON_MAX];
} Outage;

/* A partition in which a transaction is open */
typedef struct HeldPartition
{
	const char *topic;
	int32		partition;
	int64		offset;			/* of the transaction's first record */
	Streak		streak;
} HeldPartition;

static Outage kafka_outage;
static Outage registry_outage;
static HeldPartition *held = NULL;	/* sorted by compare_partitions() */
static int	nheld = 0;

static void
extend_streak(Streak *streak)
{
	if (streak->polls == 0)
		streak->first_us = tk_now_us();
	streak->polls = Min(streak->polls + 1, LASTING_POLLS);
	streak->lasts = streak->polls == LASTING_POLLS && tk_now_us() - streak->first_us >= LASTING_MS * INT64CONST(1000);
}

static void
note_outage(Outage *outage, const char *failure)
{
	if (failure == NULL)
	{
		memset(outage, 0, sizeof(Outage));
		return;
	}
	extend_streak(&outage->streak);
	strlcpy(outage->failure, failure, sizeof(outage->failure));
}

static int
compare_partitions(const void *a, const void *b)
{
	const HeldPartition *first = a;
	const HeldPartition *second = b;
	int			order = strcmp(first->topic, second->topic);

	return order != 0 ? order : first->partition - second->partition;
}

/* Returns when the oldest Kafka transaction of this process that is still open has begun. */
static int64
find_own_begin_us(void)
{
	if (tk_closing->n > 0)
		return tk_closing->checkpoints[0].opened_us;
	return tk_pool->open ? tk_pool->opened_us : PG_INT64_MAX;
}

static void
note_held_partitions(const TkTopicPoll *poll)
{
	HeldPartition *found = palloc(poll->ends.n * sizeof(HeldPartition));
	int			n = 0;

	for (int i = 0; i < poll->ends.n; i++)
	{
		const TkPartitionEnd *end = &poll->ends.ends[i];
		HeldPartition now = {.topic = poll->ids[end->topic].topic,.partition = end->partition,.offset = end->stable};
		const HeldPartition *before;

		if (!poll->ids[end->topic].is_written || end->stable == TK_UNTOLD || end->stable >= end->high)
			continue;
		before = nheld > 0 ? bsearch(&now, held, nheld, sizeof(HeldPartition), compare_partitions) : NULL;
		if (before != NULL && before->offset == now.offset)
			now.streak = before->streak;
		if (find_own_begin_us() <= now.streak.first_us)
			now.streak.polls = 0;
		extend_streak(&now.streak);
		found[n++] = now;
	}
	if (held != NULL)
		pfree(held);
	held = n > 0 ? MemoryContextAlloc(tk_pipeline->context, n * sizeof(HeldPartition)) : NULL;
	for (nheld = 0; nheld < n; nheld++)
		held[nheld] = found[nheld];
	pfree(found);
}

static const HeldPartition *
find_blocked_partition(void)
{
	for (int i = 0; i < nheld; i++)
	{
		if (held[i].streak.lasts)
			return &held[i];
	}
	return NULL;
}

static TkExplanation
explain_transaction(const HeldPartition *blocked)
{
	const char *servers = tk_conf_value(tk_pipeline->conf, "bootstrap.servers");
	char		reason[TK_REASON_MAX];
	char		command[TK_HINT_MAX];

	snprintf(reason, sizeof(reason),
			 BLOCKED "another producer's transaction stays open at offset " INT64_FORMAT
			 " of topic \"%s\", partition %d", blocked->offset, blocked->topic, blocked->partition);
	snprintf(command, sizeof(command),
			 "kafka-transactions.sh --bootstrap-server %s describe-producers --topic %s --partition %d",
			 servers != NULL ? servers : "<broker>", blocked->topic, blocked->partition);
	return tk_explain(tk_pipeline->name, reason, TK_BECAUSE(BLOCKED_BY_PRODUCER, command));
}

static TkExplanation
explain_outage(const Outage *outage, const char *beginning, TkDiagnosis diagnosis)
{
	char		reason[TK_REASON_MAX];

	strlcpy(reason, beginning, sizeof(reason));
	strlcat(reason, outage->failure, sizeof(reason));
	return tk_explain(tk_pipeline->name, reason, diagnosis);
}

/* Of several faults the reason names the one that blocks the most. */
static void
publish_blockage(void)
{
	TkExplanation *shown = &tk_pipeline->entry->blockage;
	const HeldPartition *blocked = find_blocked_partition();
	TkExplanation text = {0};

	if (kafka_outage.streak.lasts)
		text = explain_outage(&kafka_outage, KAFKA_IS_SILENT ": ", TK_BECAUSE(BLOCKED_BY_KAFKA));
	else if (registry_outage.streak.lasts)
		text = explain_outage(&registry_outage, BLOCKED "the schema registry fails: ", TK_BECAUSE(BLOCKED_BY_REGISTRY));
	else if (blocked != NULL)
		text = explain_transaction(blocked);
	if (text.cause != TK_BECAUSE_NOTHING && shown->cause == TK_BECAUSE_NOTHING)
		ereport(LOG,
				(errmsg("pipeline \"%s\" runs, but %s", tk_pipeline->name, text.reason),
				 errhint("%s", text.hint)));
	tk_write_field(shown, &text, sizeof(text));
}

/*
 * A poll that has begun in an outage may end after it, so its failure doesn't count if Kafka has acknowledged records
 * since the previous poll.  The next failure does, because one broker may be silent while others take records.
 */
static bool
is_outdated(bool is_silent)
{
	static int64 acknowledged = 0;
	static bool was_outdated = false;

	was_outdated = is_silent && !was_outdated && tk_pool_acknowledged() != acknowledged;
	acknowledged = tk_pool_acknowledged();
	return was_outdated;
}

/* A broker that refuses the request or our login does answer, and may well serve consumers. */
void
tk_note_kafka_poll(const TkTopicPoll *poll)
{
	bool		is_silent = poll->error.status == TK_KAFKA_RETRY && poll->error.cause != TK_CAUSE_AUTHENTICATION;

	if (is_outdated(is_silent))
		return;
	note_outage(&kafka_outage, is_silent ? poll->error.message : NULL);
	note_held_partitions(poll);
	publish_blockage();
}

void
tk_note_registry_poll(const char *failure)
{
	note_outage(&registry_outage, failure);
	publish_blockage();
}
