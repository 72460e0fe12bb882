/*
 * call_topics.c
 *	  Asks Kafka which topics are compacted, for a call that wants TRUNCATE to be sent.
 *
 *	SELECT kafka.alter_pipeline('shop', '{"operations": ["insert", "update", "delete", "truncate"]}');
 *
 * The record of a TRUNCATE has no key, so a compacted topic doesn't get it, and idle_options.c warns of that.  The
 * worker has stored the policies only of the topics that have its records.  Only Kafka knows that of an empty table's
 * topic, or of a topic that is older than the pipeline.  The call asks before it locks tables, so that no writer waits
 * for Kafka.
 */
#include "postgres.h"

#include "utils/rel.h"

#include "base/subtransaction.h"
#include "check/advice.h"
#include "check/call_topics.h"
#include "check/planned_pipeline.h"
#include "membership/arguments.h"
#include "options/option_values.h"
#include "options/permit.h"
#include "own_catalog/members.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "publishing/wanted.h"
#include "tables/table_topic.h"
#include "topics/compaction.h"

typedef struct CallSurvey
{
	const TkDefinition *d;
	TkCall	   *call;
} CallSurvey;

/* A copy of a server or of a database must not contact the original's Kafka. */
bool
tk_may_contact_kafka(const TkDefinition *d)
{
	return tk_mode == TK_MODE_SEND && tk_describe_other_host(tk_options_of(d)->hosts) == NULL &&
		(d->pipeline_id == 0 || tk_is_at_home(d->pipeline_id));
}

/* Has this transaction created the table? */
static bool
is_new_table(Relation relation)
{
	return relation->rd_createSubid != InvalidSubTransactionId;
}

/* Waiting for Kafka must neither hold up others by the transaction's locks, nor let the call run into a timeout. */
bool
tk_may_wait_for_kafka(void)
{
	static TkStatement locked = {
		"SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND relation >= 16384 AND NOT EXISTS ("
		"SELECT FROM pg_class WHERE oid = relation AND (relkind NOT IN ('r', 'p') OR relpersistence = 't' "
		"OR relnamespace = to_regnamespace('kafka')))", 0, {0}, NULL
	};
	static TkStatement short_timeouts = {
		"SELECT name FROM unnest('{statement_timeout, transaction_timeout}'::text[]) name "
		"WHERE current_setting(name, true)::interval BETWEEN '1ms' AND '10s'", 0, {0}, NULL
	};
	ListCell   *lc;

	foreach(lc, tk_fetch_names(&locked))
	{
		if (!tk_test_relation(atooid(lfirst(lc)), is_new_table))
			return false;
	}
	return tk_fetch_names(&short_timeouts) == NIL;
}

/* Returns the set of the tables whose operations the call may change.  "d" has the call's options. */
static List *
list_concerned_tables(const TkDefinition *d, const TkCall *call)
{
	List	   *relids = NIL;
	ListCell   *lc;

	if (tk_has_option(call->given, "operations"))
		relids = list_concat(list_concat_copy(call->tables, tk_tables_wanted_by_patterns(d)),
							 d->pipeline_id != 0 || d->publication != NULL ? tk_published_oids(d) : NIL);
	foreach(lc, call->choices)
	{
		const TkTableChoice *choice = (const TkTableChoice *) lfirst(lc);

		if (tk_has_option(choice->options, "operations"))
			relids = lappend_oid(relids, choice->relid);
	}
	return tk_make_oid_set(relids);
}

/* Returns the topic that a table will have, if its TRUNCATE is to be sent.  Otherwise the result is empty. */
static const char *
find_truncated_topic(const TkDefinition *d, const TkCall *call, Oid relid)
{
	const TkTableEntry *stored = d->pipeline_id != 0 ? tk_load_table_entry(d, relid) : NULL;
	Jsonb	   *options = tk_merge_options(stored != NULL && !stored->removed ? stored->options : tk_no_options(),
										   tk_chosen_options(call->choices, relid));
	const TkSentTable *table = tk_make_sent_table(d, relid, tk_make_table_entry(relid, options, d->name));

	return (table->operations & TK_OP_TRUNCATE) != 0 ? tk_topic_of_table(d, relid, table->entry) : "";
}

/* Asks about all these topics at once.  Returns false, which releases the locks on the extension's tables. */
static bool
survey_topics(void *arg)
{
	TkCall	   *call = ((CallSurvey *) arg)->call;
	const TkDefinition *old = ((CallSurvey *) arg)->d;
	const TkDefinition *d = tk_with_options(old, tk_merge_options(old->pipeline_id != 0 ? old->raw_options :
																  tk_no_options(), call->given));
	TkTopicSurvey *surveys;
	List	   *relids;
	Privileged	saved;
	int			n = 0;

	tk_begin_privileged(&saved);
	relids = list_concerned_tables(d, call);
	surveys = palloc0((list_length(relids) + 1) * sizeof(TkTopicSurvey));
	for (int i = 0; i < list_length(relids); i++)
	{
		surveys[n].topic = find_truncated_topic(d, call, list_nth_oid(relids, i));
		n += surveys[n].topic[0] != '\0';
	}
	tk_end_privileged(&saved);
	if (n > 0 && tk_may_contact_kafka(d) && tk_may_wait_for_kafka())
		tk_survey_cleanups(d, surveys, n);
	for (int i = 0; i < n; i++)
	{
		TkPlannedTopic *topic;

		if (surveys[i].settings.cleanup == TK_CLEANUP_UNKNOWN)
			continue;
		topic = palloc0(sizeof(TkPlannedTopic));
		strlcpy(topic->name, surveys[i].topic, sizeof(topic->name));
		topic->exists = true;
		topic->cleanup = surveys[i].settings.cleanup;
		call->topics = lappend(call->topics, topic);
	}
	return false;
}

/* The call itself reports a mistake in its options later. */
void
tk_survey_topics_of_call(const TkDefinition *d, TkCall *call)
{
	CallSurvey	survey = {d, call};

	if (call->choices != NIL || tk_has_option(call->given, "operations"))
		(void) tk_try_subtransaction(survey_topics, &survey);
}
