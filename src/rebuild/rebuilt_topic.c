/*
 * rebuilt_topic.c
 *	  The connection of kafka.rebuild() to Kafka, and its questions about the topic.
 */
#include "postgres.h"

#include "miscadmin.h"

#include "base/process.h"
#include "kafka/wire/kafka_admin.h"
#include "kafka/wire/kafka_markers.h"
#include "rebuild/rebuilt_topic.h"
#include "topics/producers.h"

#define CLOSE_MS 3000
#define POLL_MS 50

/* How long an open transaction is waited for, before it counts as a record */
#define OPEN_TRANSACTION_MS 5000

void
tk_check_rebuilt_answer(const TkRebuiltTopic *topic, const TkKafkaError *error)
{
	if (error->status != TK_KAFKA_OK)
		ereport(ERROR,
				(errcode(error->cause == TK_CAUSE_AUTHORIZATION ? ERRCODE_INSUFFICIENT_PRIVILEGE :
						 error->status == TK_KAFKA_RETRY ? ERRCODE_CONNECTION_FAILURE : ERRCODE_FDW_ERROR),
				 errmsg("could not rebuild topic \"%s\": %s", topic->name, error->message),
				 errhint("Repeat the call when the cause is gone.")));
}

void
tk_pause_rebuild(const TkRebuiltTopic *topic, int64 deadline, const char *problem)
{
	TkKafkaError error;

	(void) tk_fail(&error, TK_KAFKA_RETRY, TK_CAUSE_TIMED_OUT, 0, "%s", problem);
	if (tk_now_us() >= deadline)
		tk_check_rebuilt_answer(topic, &error);
	tk_nap(POLL_MS);
}

void
tk_open_rebuilt_topic(TkRebuiltTopic *topic)
{
	TkKafkaError error;

	if (!tk_cluster_open(&topic->cluster, &error))
		tk_check_rebuilt_answer(topic, &error);
	topic->conf = tk_cluster_conf(&topic->cluster);
}

void
tk_close_rebuilt_topic(TkRebuiltTopic *topic)
{
	static const TkKafkaWait wait = {CLOSE_MS, NULL};
	TkKafkaError error;

	if (topic->undo.nconfigs > 0)
		(void) tk_rpc_alter_topic(topic->cluster.rpc, topic->name, &topic->undo, false, &wait, &error);
	(void) tk_consumer_destroy(topic->consumer, CLOSE_MS);
	tk_free_groups(&topic->groups);
	tk_partition_ends_free(&topic->ends);
	tk_cluster_close(&topic->cluster);
	memset(topic, 0, sizeof(*topic));
}

/* ----------------------------------------------------------------
 * Questions
 * ----------------------------------------------------------------
 */

TkTopicId
tk_find_rebuilt_id(TkRebuiltTopic *topic)
{
	TkTopicId	found = {.topic = topic->name};
	TkKafkaError error;

	TK_ASK_REBUILT(topic, tk_rpc_topic_ids(topic->cluster.rpc, &found, 1, &wait, &error));
	tk_check_rebuilt_answer(topic, &error);
	return found;
}

void
tk_check_rebuilt_topic(TkRebuiltTopic *topic)
{
	TkTopicId	found = tk_find_rebuilt_id(topic);

	if (memcmp(found.id, topic->identity.id, TK_TOPIC_ID_SIZE) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("topic \"%s\" was deleted during its rebuild", topic->name),
				 errhint("See the view kafka.warnings.")));
}

static bool
has_all_ends(const TkRebuiltTopic *topic)
{
	for (int i = 0; i < topic->partitions; i++)
	{
		if (i == topic->ends.n || topic->ends.ends[i].high == TK_UNTOLD || topic->ends.ends[i].low == TK_UNTOLD)
			return false;
	}
	return true;
}

int64 *
tk_find_rebuilt_ends(TkRebuiltTopic *topic)
{
	TkTopicList names = {&topic->name, 1};
	int64		deadline = tk_deadline_in(TK_REBUILT_ANSWER_MS);
	int64	   *ends = palloc(topic->partitions * sizeof(int64));
	TkKafkaError error;

	for (;;)
	{
		TK_ASK_REBUILT(topic, tk_rpc_partition_ranges(topic->cluster.rpc, &names, 0, &wait, &topic->ends, &error));
		tk_check_rebuilt_answer(topic, &error);
		if (has_all_ends(topic))
			break;
		tk_pause_rebuild(topic, deadline, "a partition is missing or has no leader");
	}
	for (int i = 0; i < topic->partitions; i++)
		ends[i] = topic->ends.ends[i].high;
	return ends;
}

TkKafkaError
tk_ask_for_groups(TkRebuiltTopic *topic)
{
	TkKafkaError error;

	TK_ASK_REBUILT(topic, tk_rpc_find_groups(topic->cluster.rpc, topic->name, topic->partitions, &wait,
											 &topic->groups, &error));
	return error;
}

void
tk_find_rebuilt_groups(TkRebuiltTopic *topic)
{
	TkKafkaError error = tk_ask_for_groups(topic);

	tk_check_rebuilt_answer(topic, &error);
}

bool
tk_has_rebuilt_records(TkRebuiltTopic *topic, int partition, int64 first, int64 end)
{
	static const TkKafkaWait wait = {OPEN_TRANSACTION_MS, tk_is_interrupt_pending};
	TkOffsetRange *ranges;
	const TkConsumed *record;
	TkKafkaError error;
	bool		found;

	if ((first = Max(first, topic->ends.ends[partition].low)) >= end)
		return false;
	if (topic->consumer == NULL && (topic->consumer = tk_consumer_create(topic->conf, false, &error)) == NULL)
		tk_check_rebuilt_answer(topic, &error);
	ranges = palloc0(topic->partitions * sizeof(TkOffsetRange));
	ranges[partition].first = first;
	ranges[partition].end = end;
	if (!tk_consumer_begin(topic->consumer, topic->name, ranges, topic->partitions, &error))
		tk_check_rebuilt_answer(topic, &error);
	found = tk_consumer_next(topic->consumer, &wait, &record, &error) != TK_KAFKA_OK || record != NULL;
	if (error.cause == TK_CAUSE_AUTHORIZATION)
		tk_check_rebuilt_answer(topic, &error);

	/* Empty ranges stop the fetching. */
	ranges[partition].end = first;
	(void) tk_consumer_begin(topic->consumer, topic->name, ranges, topic->partitions, &error);
	pfree(ranges);
	return found;
}

/* A pipeline commits each record together with a progress record, so its progress topic has all its producers. */
bool
tk_has_foreign_records(TkRebuiltTopic *topic, const char *progress_topic, const TkOffsetRange *ranges)
{
	TkProducerSearch written = {.topic = topic->name,.ranges = ranges,.nranges = topic->partitions};
	TkProducerSearch own = {.topic = progress_topic};
	TkKafkaError error;

	if (!tk_search_producers(topic->cluster.rpc, &written, &error))
		tk_check_rebuilt_answer(topic, &error);
	if (written.found == NIL || tk_has_producer(written.found, TK_NO_PRODUCER))
		return written.found != NIL;
	own.sought = written.found;
	if (!tk_search_producers(topic->cluster.rpc, &own, &error))
		tk_check_rebuilt_answer(topic, &error);
	return list_length(own.found) < list_length(own.sought);
}

void
tk_read_rebuilt_settings(TkRebuiltTopic *topic, TkTopicSurvey *survey)
{
	TkKafkaError error;

	survey->topic = topic->name;
	TK_ASK_REBUILT(topic, tk_survey_reading_config(topic->cluster.rpc, survey, 1, &wait, &error));
	tk_check_rebuilt_answer(topic, &error);
}

TkKafkaError
tk_ask_to_alter(TkRebuiltTopic *topic, const TkTopicSpec *spec, bool validate_only)
{
	TkKafkaError error;

	TK_ASK_REBUILT(topic, tk_rpc_alter_topic(topic->cluster.rpc, topic->name, spec, validate_only, &wait, &error));
	return error;
}

bool
tk_is_refused_alteration(const TkKafkaError *error)
{
	return error->status != TK_KAFKA_OK && (tk_may_refuse_setting(error->code) || tk_is_unsupported(error->code));
}
