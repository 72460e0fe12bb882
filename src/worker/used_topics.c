/*
 * used_topics.c
 *	  Warns of tables whose topics have records when their pipeline starts for the first time.
 *
 * Sessions know the topics of dropped pipelines (sql/warnings/topic_history.h), but that knowledge ends with the extension or the
 * database, and they know nothing of other producers.  Later starts can't ask, because the records may then be the
 * pipeline's own aborted ones.
 */
#include "postgres.h"

#include "lib/qunique.h"

#include "kafka/wire/kafka_markers.h"
#include "protocol/outside.h"
#include "protocol/patience.h"
#include "server/catalog/catalog.h"
#include "server/catalog/kept_keys.h"
#include "server/table/table_topic.h"
#include "sql/warnings/topic_history.h"

/* The pipeline starts without the answer after this time. */
static const TkKafkaWait patience = {15000, tk_is_interrupted};

static const char *
get_topic(const TkSentTable *table)
{
	return tk_topic_of_table(table->d, table->relid, table->entry);
}

static List *
list_tables(void)
{
	return tk_find_sent_tables(tk_pipeline->definition, tk_published_oids(tk_pipeline->definition));
}

/* Returns the sorted topics of the pipeline's tables, allocated in the given context. */
static TkTopicList
list_topics(MemoryContext context)
{
	List	   *tables = list_tables();
	const char **names = MemoryContextAlloc(context, sizeof(char *) * (list_length(tables) + 1));
	size_t		n = 0;
	TkTopicList topics;
	ListCell   *lc;

	foreach(lc, tables)
	{
		const TkSentTable *table = lfirst(lc);

		if (!table->entry->outbox && get_topic(table)[0] != '\0')
			names[n++] = MemoryContextStrdup(context, get_topic(table));
	}
	qsort((void *) names, n, sizeof(char *), pg_qsort_strcmp);
	topics.names = names;
	topics.n = (int) qunique((void *) names, n, sizeof(char *), pg_qsort_strcmp);
	return topics;
}

/* used: for each of the topics, whether it has records */
static void
warn_of_tables(const TkTopicList *topics, const bool *used)
{
	ListCell   *lc;

	foreach(lc, list_tables())
	{
		const TkSentTable *table = lfirst(lc);
		const char *topic = get_topic(table);
		const char **found = (const char **) bsearch((const void *) &topic, (const void *) topics->names, topics->n,
													 sizeof(char *), pg_qsort_strcmp);

		if (!table->entry->outbox && found != NULL && used[found - topics->names])
		{
			tk_keep_keys(table->d, table->relid, TK_LOSS_HISTORY);
			tk_warn_of_earlier_records(table);
		}
	}
}

/* A connector has kept the topics up to date until its takeover. */
void
tk_look_for_used_topics(TkRpc *rpc)
{
	MemoryContext context;
	TkTopicList topics;
	TkPartitionEnds ends = {0};
	TkKafkaError error;
	bool	   *used;
	bool		any = false;

	if (tk_pipeline->remembered.started || tk_pipeline->takeover != NULL)
		return;
	context = AllocSetContextCreate(tk_pipeline->context, "transactional_kafka used topics", ALLOCSET_SMALL_SIZES);
	tk_transaction_begin();
	topics = list_topics(context);
	(void) tk_catalog_commit();

	used = MemoryContextAllocZero(context, topics.n + 1);
	if (topics.n > 0 && tk_rpc_partition_ends(rpc, &topics, &patience, &ends, &error) != TK_KAFKA_OK)
		ereport(LOG,
				(errmsg("pipeline \"%s\" could not find out whether its topics have records already: %s",
						NameStr(tk_pipeline->entry->name), error.message)));
	for (int i = 0; i < ends.n; i++)
	{
		if (ends.ends[i].high > 0)
			any = used[ends.ends[i].topic] = true;
	}
	tk_partition_ends_free(&ends);
	if (any)
	{
		tk_transaction_begin();
		warn_of_tables(&topics, used);
		(void) tk_catalog_commit();
	}
	MemoryContextDelete(context);
}
