/*
 * blank_topics.c
 *	  Gives the settings of a new topic to one that a broker has created on a client's request.
 *
 * A consumer that starts before the pipeline asks for its topic, and by default the broker then creates it.  That topic
 * would lose the table's rows with the brokers' retention.  Kafka doesn't tell who has created a topic.  But a blank
 * topic, which has never had a record and has no setting of its own, has nothing that new settings could harm or
 * override.  So it counts as new, if the pipeline could have created it.  Only its replicas stay.
 *
 * One request sets all settings, and is the last change.  After an earlier crash the topic is still blank, and the next
 * start begins again.
 */
#include "postgres.h"

#include "base/clock.h"
#include "emit/blank_topics.h"
#include "emit/topic_creation.h"
#include "emit/topic_settings.h"
#include "kafka/wire/kafka_admin.h"
#include "kafka/wire/kafka_markers.h"
#include "protocol/control.h"
#include "protocol/patience.h"
#include "protocol/pipeline.h"

/* How long a request may take, and how long new leaders and settings may take to reach the brokers */
#define ANSWER_MS 30000
#define PROPAGATION_MS 5000
#define POLL_MS 20

static const TkKafkaWait patience = {ANSWER_MS, tk_is_interrupted};

/*
 * Tells whether a request must be made again, because an interrupt has cut it short.  An outage must not cost a topic
 * its settings, so it restarts the pipeline.  A refusal is left to the caller.
 */
static bool
must_ask_again(TkKafkaStatus status, const TkKafkaError *error)
{
	return tk_kafka_again(status == TK_KAFKA_RETRY ? status : TK_KAFKA_OK, error,
						  error->cause == TK_CAUSE_INTERRUPTED ? PG_INT64_MAX : 0, "setting up a new topic");
}

#define ASK(call, error) do {} while (must_ask_again(call, error))

/* What the leaders of a topic's partitions have told, in the order in which one partition overrules another */
typedef enum Use
{
	USE_UNKNOWN,				/* Kafka has listed no partition */
	USE_NONE,
	USE_UNTOLD,					/* a partition has no leader */
	USE_WRITTEN
} Use;

/* Asks whether the topics have had records.  Returns true if some answer is still missing. */
static bool
ask_for_uses(const TkTopicList *topics, Use *uses)
{
	TkPartitionEnds ends = {0};
	TkKafkaError error;
	bool		is_missing = false;

	ASK(tk_rpc_partition_ends(tk_settings_rpc(), topics, &patience, &ends, &error), &error);
	memset(uses, 0, topics->n * sizeof(Use));
	for (int i = 0; i < ends.n && error.status == TK_KAFKA_OK; i++)
	{
		const TkPartitionEnd *end = &ends.ends[i];
		Use			use = end->high == TK_UNTOLD ? USE_UNTOLD : end->high == 0 ? USE_NONE : USE_WRITTEN;

		uses[end->topic] = Max(uses[end->topic], use);
	}
	tk_partition_ends_free(&ends);
	for (int i = 0; i < topics->n; i++)
		is_missing |= uses[i] == USE_UNKNOWN || uses[i] == USE_UNTOLD;
	return is_missing && error.status == TK_KAFKA_OK;
}

/* Returns the names of the topics whose partitions all end at offset 0.  A topic that is just new may lack a leader. */
static List *
find_unwritten_topics(const List *names)
{
	TkTopicList topics = {palloc(list_length(names) * sizeof(char *)), list_length(names)};
	Use		   *uses = palloc(topics.n * sizeof(Use));
	int64		deadline = tk_deadline_in(PROPAGATION_MS);
	List	   *unwritten = NIL;

	for (int i = 0; i < topics.n; i++)
		topics.names[i] = list_nth(names, i);
	qsort((void *) topics.names, topics.n, sizeof(char *), pg_qsort_strcmp);
	while (ask_for_uses(&topics, uses) && tk_ms_until(deadline) > 0)
		tk_sleep_briefly(POLL_MS);
	for (int i = 0; i < topics.n; i++)
	{
		if (uses[i] == USE_NONE)
			unwritten = lappend(unwritten, unconstify(char *, topics.names[i]));
	}
	return unwritten;
}

/* Returns the names of the topics that the ACLs allow us to create.  Kafka checks those before it finds the topic. */
static List *
find_creatable_topics(const List *names)
{
	TkTopicSurvey *topics = palloc0(list_length(names) * sizeof(TkTopicSurvey));
	List	   *creatable = NIL;
	TkKafkaError error;

	for (int i = 0; i < list_length(names); i++)
	{
		topics[i].topic = list_nth(names, i);
		topics[i].spec.partitions = topics[i].spec.replication_factor = -1;
	}
	ASK(tk_survey_creating(tk_settings_rpc(), topics, list_length(names), &patience, &error), &error);
	for (int i = 0; i < list_length(names) && error.status == TK_KAFKA_OK; i++)
	{
		if (topics[i].may_create)
			creatable = lappend(creatable, list_nth(names, i));
	}
	return creatable;
}

List *
tk_find_blank_topics(const List *names)
{
	List	   *unwritten = names != NIL && tk_settings_rpc() != NULL ? find_unwritten_topics(names) : NIL;

	return unwritten != NIL ? find_creatable_topics(unwritten) : NIL;
}

/* Reads all settings of the topic.  Returns false if Kafka doesn't tell them. */
static bool
read_settings(TkTopicSurvey *topic)
{
	TkKafkaError error;

	topic->reads_all = true;
	ASK(tk_survey_reading_config(tk_settings_rpc(), topic, 1, &patience, &error), &error);
	return error.status == TK_KAFKA_OK && topic->settings.cleanup != TK_CLEANUP_UNKNOWN;
}

/* Tells the log why a blank topic stays as it is, and returns NULL. */
static const TkTopicPlan *
leave_topic(const TkTopicSurvey *topic, const char *reason)
{
	ereport(LOG,
			(errmsg("pipeline \"%s\" leaves the brokers' defaults to the empty topic \"%s\": %s", tk_pipeline->name,
					topic->topic, reason)));
	return NULL;
}

/* Adds the partitions that the option topic_partitions asks for.  No key moves, because the topic has none. */
static void
add_partitions(TkTopicSurvey *topic, int partitions)
{
	TkKafkaError error;

	if (partitions <= topic->partitions)
		return;
	ASK(tk_rpc_widen_topic(tk_settings_rpc(), topic->topic, partitions, false, &patience, &error), &error);
	if (error.status == TK_KAFKA_OK)
		topic->partitions = partitions;
	else
		ereport(LOG,
				(errmsg("pipeline \"%s\" can't give topic \"%s\" %d partitions: %s", tk_pipeline->name, topic->topic,
						partitions, error.message)));
}

/* Sets the plan's settings, and reads them back.  Returns false if Kafka refuses them. */
static bool
apply_plan(TkTopicSurvey *topic, TkTopicPlan *plan, TkKafkaError *error)
{
	int64		deadline;

	do
		ASK(tk_rpc_alter_topic(tk_settings_rpc(), topic->topic, &plan->survey.spec, false, &patience, error), error);
	while (error->status != TK_KAFKA_OK && tk_reduce_topic_plan(plan, error));
	if (error->status != TK_KAFKA_OK)
		return false;
	deadline = tk_deadline_in(PROPAGATION_MS);
	while (plan->survey.spec.nconfigs > 0 && !(read_settings(topic) && topic->settings.has_own) && tk_ms_until(deadline) > 0)
		tk_sleep_briefly(POLL_MS);
	return true;
}

const TkTopicPlan *
tk_set_up_blank_topic(TkTopicSurvey *topic, TkTopicWish wish)
{
	TkTopicPlan *plan = NULL;
	TkKafkaError error;

	if (!read_settings(topic) || topic->settings.has_own)
		return NULL;
	ASK(tk_survey_replicas(tk_settings_rpc(), topic, 1, &patience, &error), &error);
	if (error.status == TK_KAFKA_OK)
		ASK(tk_plan_alteration(tk_settings_rpc(), topic, wish, &patience, &plan, &error), &error);
	if (plan == NULL)
		return leave_topic(topic, error.message);
	if (!tk_is_plan_accepted(plan))
		return leave_topic(topic, plan->survey.may_create ? plan->survey.refusal : "it lacks the ACL AlterConfigs");
	if (plan->survey.spec.nconfigs == 0 && wish.given.partitions <= topic->partitions)
		return NULL;
	add_partitions(topic, wish.given.partitions);
	if (!apply_plan(topic, plan, &error))
		return leave_topic(topic, error.message);
	ereport(LOG,
			(errmsg("pipeline \"%s\" gave the empty topic \"%s\" the settings of a new one", tk_pipeline->name, topic->topic),
			 tk_errdetail_plan_costs(plan)));
	return plan;
}
