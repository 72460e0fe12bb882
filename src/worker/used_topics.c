/*
 * used_topics.c
 *	  Asks Kafka whether topics have earlier records, for the warning "replaced".
 *
 * A pipeline's first start warns of each table whose topic has records.  Later starts can't do that, because the
 * records may then be the pipeline's own aborted ones.  For a table that gets its topic later, a session goes by what
 * the catalog remembers (sql/warnings/topic_history.h).  So the first start also lets the catalog forget the topics of
 * dropped pipelines that are empty or gone, and each start withdraws the sessions' warnings about such topics.
 */
#include "postgres.h"

#include "lib/qunique.h"

#include "kafka/wire/kafka_markers.h"
#include "kafka/wire/kafka_topic_ids.h"
#include "protocol/outside.h"
#include "server/catalog/catalog.h"
#include "server/table/table_topic.h"
#include "sql/warnings/topic_history.h"

/* The pipeline starts without the answer after this time. */
static const TkKafkaWait patience = {15000, tk_is_interrupted};

typedef struct Answers
{
	TkTopicList topics;
	TkTopicUse *uses;			/* one for each topic */
	TkTopicId  *ids;			/* likewise */
} Answers;

static const char *
get_topic(const TkSentTable *table)
{
	return tk_topic_of_table(table->d, table->relid, table->entry);
}

/* A connector has kept the topics up to date until its takeover. */
static bool
judges_all_tables(void)
{
	return !tk_pipeline->remembered.started && tk_pipeline->takeover == NULL;
}

static List *
list_tables(void)
{
	const TkDefinition *d = tk_pipeline->definition;
	List	   *relids = judges_all_tables() ? tk_published_oids(d) : tk_list_presumed_used(d);

	return relids != NIL ? tk_find_sent_tables(d, relids) : NIL;
}

/* Returns the sorted topics to ask about, allocated in the given context. */
static TkTopicList
list_topics(MemoryContext context)
{
	List	   *found = judges_all_tables() ? tk_list_abandoned_topics() : NIL;
	const char **names;
	size_t		n = 0;
	ListCell   *lc;

	foreach(lc, list_tables())
	{
		const TkSentTable *table = lfirst(lc);

		if (!table->entry->outbox && get_topic(table)[0] != '\0')
			found = lappend(found, pstrdup(get_topic(table)));
	}
	names = (const char **) MemoryContextAlloc(context, sizeof(char *) * (list_length(found) + 1));
	foreach(lc, found)
		names[n++] = MemoryContextStrdup(context, lfirst(lc));
	qsort((void *) names, n, sizeof(char *), pg_qsort_strcmp);
	n = qunique((void *) names, n, sizeof(char *), pg_qsort_strcmp);
	return (TkTopicList)
	{
		names, (int) n
	};
}

/* Only the request for ids tells a missing topic from one that we may not see. */
static void
ask_kafka(TkRpc *rpc, const Answers *answers)
{
	TkPartitionEnds ends = {0};
	TkKafkaError error;
	bool		answered;

	for (int i = 0; i < answers->topics.n; i++)
		answers->ids[i].topic = answers->topics.names[i];
	answered = tk_rpc_topic_ids(rpc, answers->ids, answers->topics.n, &patience, &error) == TK_KAFKA_OK &&
		tk_rpc_partition_ranges(rpc, &answers->topics, &patience, &ends, &error) == TK_KAFKA_OK;
	if (!answered)
		ereport(LOG,
				(errmsg("pipeline \"%s\" could not find out whether its topics have records already: %s",
						NameStr(tk_pipeline->entry->name), error.message)));
	for (int i = 0; i < answers->topics.n; i++)
		answers->uses[i] = answered && answers->ids[i].told ? TK_TOPIC_EMPTY : TK_TOPIC_UNKNOWN;
	for (int i = 0; i < ends.n; i++)
	{
		const TkPartitionEnd *end = &ends.ends[i];

		if (end->high > Max(end->low, 0))
			answers->uses[end->topic] = TK_TOPIC_USED;
		else if (end->high == TK_UNTOLD && answers->uses[end->topic] != TK_TOPIC_USED)
			answers->uses[end->topic] = TK_TOPIC_UNKNOWN;
	}
	tk_partition_ends_free(&ends);
}

/* The table may have got another topic since the question. */
static TkTopicUse
find_use(const Answers *answers, const char *topic)
{
	const char **found = (const char **) bsearch((const void *) &topic, (const void *) answers->topics.names,
												 answers->topics.n, sizeof(char *), pg_qsort_strcmp);

	return found != NULL ? answers->uses[found - answers->topics.names] : TK_TOPIC_UNKNOWN;
}

static void
store_answers(const Answers *answers)
{
	ListCell   *lc;

	foreach(lc, list_tables())
	{
		const TkSentTable *table = lfirst(lc);
		TkTopicUse	use = find_use(answers, get_topic(table));

		if (table->entry->outbox)
			continue;
		if (use == TK_TOPIC_EMPTY)
			tk_withdraw_presumed_use(table);
		else if (judges_all_tables())
			tk_warn_at_first_start(table, use);
	}
	for (int i = 0; i < answers->topics.n; i++)
	{
		if (answers->uses[i] == TK_TOPIC_EMPTY)
			tk_forget_abandoned_topic(answers->topics.names[i], answers->ids[i].cluster);
	}
}

void
tk_look_for_used_topics(TkRpc *rpc)
{
	MemoryContext context;
	Answers		answers;

	context = AllocSetContextCreate(tk_pipeline->context, "transactional_kafka used topics", ALLOCSET_SMALL_SIZES);
	tk_transaction_begin();
	answers.topics = list_topics(context);
	(void) tk_catalog_commit();
	if (answers.topics.n > 0)
	{
		answers.uses = MemoryContextAlloc(context, answers.topics.n * sizeof(TkTopicUse));
		answers.ids = MemoryContextAllocZero(context, answers.topics.n * sizeof(TkTopicId));
		ask_kafka(rpc, &answers);
		tk_count_step();
		tk_transaction_begin();
		store_answers(&answers);
		(void) tk_catalog_commit();
	}
	MemoryContextDelete(context);
}
