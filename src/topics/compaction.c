/*
 * compaction.c
 *	  Warns of tables without a key whose topic is compacted.
 *
 *	CREATE TABLE clicks (url text);
 *	SELECT kafka.add_table('shop', 'clicks', '{"operations": "insert"}');
 *
 * A topic with cleanup.policy=compact refuses every record without a key, so no row of this table could be sent.
 *
 * Somebody else may have created the topic, and then only Kafka knows its policy.  So the session asks Kafka, unless
 * the pipeline is failing (Kafka may be unavailable) or must not contact Kafka from this server.
 */
#include "postgres.h"

#include "utils/rel.h"

#include "own_catalog/relay_copies.h"
#include "tables/leaves.h"
#include "tables/table_key.h"
#include "tables/table_topic.h"
#include "topics/cluster.h"
#include "topics/compaction.h"
#include "topics/topic_history.h"
#include "topics/topic_wish.h"

bool
tk_asks_for_compaction(const TkSentTable *table)
{
	const char *policy = tk_find_topic_config(table->options, table->entry, "cleanup.policy");

	return policy != NULL && strstr(policy, "compact") != NULL;
}

const char *
tk_describe_keyless_rows(const TkSentTable *table)
{
	if (table->options->undeliverable == TK_UNDELIVERABLE_DEAD_LETTER)
		return "Each such row becomes a dead letter.";
	if (tk_chooses_cleanup(table->options, table->entry))
		return "Such rows are left out if a pipeline has compacted the topic. Otherwise the first one stops the pipeline.";
	return "The first such row stops the pipeline.";
}

bool
tk_is_known_as_compacted(const TkSentTable *table)
{
	const TkRow *row = tk_find_written_topic(table->d, tk_topic_of_table(table->d, table->relid, table->entry));

	if (row != NULL && !tk_is_null(row, "compacted"))
		return DatumGetBool(tk_get_value(row, "compacted"));
	return tk_asks_for_compaction(table);
}

bool
tk_lacks_key(const TkSentTable *table)
{
	bool		has_given_key = table->entry->outbox || table->entry->settings.nkeys > 0;
	Relation	root = has_given_key ? NULL : RelationIdGetRelation(table->relid);
	bool		primary = table->d->routing.primary_key;
	bool		lacks;
	List	   *leaves;

	if (!RelationIsValid(root))
		return false;
	lacks = tk_own_key(root, primary) == NIL;
	leaves = lacks ? tk_leaves_of(table->relid) : NIL;
	for (int i = 0; i < list_length(leaves) && (i == 0 || !lacks); i++)
	{
		Relation	leaf = RelationIdGetRelation(list_nth_oid(leaves, i));

		lacks = RelationIsValid(leaf) && tk_leaf_key(root, leaf, table->operations, primary) == NIL;
		if (RelationIsValid(leaf))
			RelationClose(leaf);
	}
	RelationClose(root);
	return lacks;
}

/* Connects, and asks for the settings of these topics. */
static void
ask_for_policies(TkCluster *cluster, TkTopicSurvey *topics, int n)
{
	TkKafkaError error;
	TkKafkaStatus status;

	if (!tk_cluster_open(cluster, &error))
		return;
	TK_ASK(cluster, status, &error, tk_survey_reading_config(cluster->rpc, topics, n, &wait, &error));
}

/* See compaction.h. */
void
tk_survey_cleanups(const TkDefinition *d, TkTopicSurvey *topics, int n)
{
	TkCluster  *cluster = palloc0(sizeof(TkCluster));

	cluster->server = d->server;
	cluster->user = d->owner;
	PG_TRY();
	{
		ask_for_policies(cluster, topics, n);
	}
	PG_FINALLY();
	{
		tk_cluster_close(cluster);
	}
	PG_END_TRY();
}

/* See compaction.h. */
TkCleanup
tk_ask_for_cleanup(const TkDefinition *d, const char *name)
{
	TkTopicSurvey topic = {.topic = name};

	if (name[0] != '\0' && tk_may_ask_cluster(d))
		tk_survey_cleanups(d, &topic, 1);
	return topic.settings.cleanup;
}

/* Goes by Kafka's answer, or else by what is known. */
static bool
is_compacted(const TkSentTable *table)
{
	TkCleanup	cleanup = tk_ask_for_cleanup(table->d, tk_topic_of_table(table->d, table->relid, table->entry));

	return cleanup == TK_CLEANUP_UNKNOWN ? tk_is_known_as_compacted(table) : cleanup == TK_CLEANUP_COMPACT;
}

bool
tk_is_keyless_and_compacted(const TkDefinition *d, Oid relid, Jsonb *options)
{
	const TkSentTable *table;

	/* Parse the options here first, so that an error in them names the table. */
	(void) tk_parse_table_options(options, psprintf("table %s of pipeline \"%s\"", tk_qualified_name(relid), d->name));
	table = tk_make_sent_table(d, relid, tk_make_table_entry(relid, options, d->name));
	return tk_lacks_key(table) && is_compacted(table);
}

/* Checks for a key again, because the option set_replica_identity may have given the table one meanwhile. */
void
tk_warn_of_compaction(const TkDefinition *d, Oid relid)
{
	const TkSentTable *table = tk_load_sent_table(d, relid);

	if (tk_lacks_key(table))
		ereport(WARNING,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table %s has no key, and its topic \"%s\" is compacted", tk_qualified_name(relid),
						tk_topic_of_table(d, relid, table->entry)),
				 errdetail(TK_KEYLESS_DETAIL " %s", tk_describe_keyless_rows(table)),
				 errhint("%s", tk_direct_hint_to_source(relid, TK_KEYLESS_HINT))));
}
