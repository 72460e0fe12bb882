/*
 * rebuilt_changes.c
 *	  What kafka.rebuild() changes in its topic: settings, partitions, the end of segments, and the removal.
 *
 * Two steps need a setting for a moment: the end of the segments a short segment.ms, and DeleteRecords the policy
 * "delete".  An error or a cancelled call takes that setting back.  After a crash or an outage the worker resets
 * segment.ms (topics/short_segments.c).  The policy comes with an unlimited retention, so no row is lost if it stays.
 */
#include "postgres.h"

#include "base/process.h"
#include "kafka/wire/kafka_admin.h"
#include "kafka/wire/kafka_segments.h"
#include "rebuild/rebuilt_changes.h"
#include "rebuild/rebuilt_plan.h"
#include "topics/short_segments.h"

#define POLICY "cleanup.policy"
#define POLL_MS 50
#define KAFKAS_SEGMENT_MS INT64CONST(604800000)

/* The id of each Redpanda cluster begins so.  Redpanda accepts a short segment.ms, but goes by at least ten minutes. */
#define REDPANDA "redpanda."

/* Changes settings, and raises an error if Kafka refuses. */
static void
alter_settings(TkRebuiltTopic *topic, const TkTopicSpec *spec)
{
	TkKafkaError error = tk_ask_to_alter(topic, spec, false);

	tk_check_rebuilt_answer(topic, &error);
}

/* Takes back the settings that only one step has needed. */
static void
undo_settings(TkRebuiltTopic *topic)
{
	if (topic->undo.nconfigs > 0)
		alter_settings(topic, &topic->undo);
	topic->undo.nconfigs = 0;
}

/* Changes the policy from "compact" to the wanted one.  Kafka could not validate that before. */
static void
take_next_policy(TkRebuiltTopic *topic)
{
	const char *policy = topic->next_policy;
	int64		deadline = tk_deadline_in(TK_REBUILT_ANSWER_MS);
	TkTopicSurvey survey = {0};
	TkTopicSpec spec = {0};
	TkKafkaError error;

	for (tk_read_rebuilt_settings(topic, &survey); survey.settings.deletes; tk_read_rebuilt_settings(topic, &survey))
		tk_pause_rebuild(topic, deadline, "its new settings have not reached the brokers");
	tk_add_to_spec(&spec, POLICY, policy);
	error = tk_ask_to_alter(topic, &spec, false);
	if (tk_is_refused_alteration(&error))
	{
		ereport(NOTICE,
				(errmsg("topic \"%s\" gets the cleanup.policy \"compact\"", topic->name),
				 errdetail("Kafka refuses the policy \"%s\": %s.", policy, error.message)));
		return;
	}
	tk_check_rebuilt_answer(topic, &error);
	tk_note_topic_setting(&topic->settings, POLICY, strlen(POLICY), policy, strlen(policy));
}

void
tk_alter_rebuilt_topic(TkRebuiltTopic *topic)
{
	if (topic->spec.nconfigs == 0)
		return;
	alter_settings(topic, &topic->spec);
	if (topic->next_policy != NULL)
		take_next_policy(topic);
	tk_plan_removal(topic);
}

void
tk_widen_rebuilt_topic(TkRebuiltTopic *topic)
{
	TkKafkaError error;

	if (topic->spec.partitions == topic->partitions)
		return;
	TK_ASK_REBUILT(topic, tk_rpc_widen_topic(topic->cluster.rpc, topic->name, topic->spec.partitions, false, &wait,
											 &error));

	/* A repeated request finds the partitions there, and the wait for their leaders proves that. */
	if (!tk_is_invalid_partitions(error.code))
		tk_check_rebuilt_answer(topic, &error);
	topic->partitions = topic->spec.partitions;
	pfree(tk_find_rebuilt_ends(topic));
	ereport(NOTICE,
			(errmsg("topic \"%s\" has got more partitions", topic->name),
			 errdetail("A running consumer finds them within its metadata.max.age.ms. "
					   "It needs auto.offset.reset=earliest, or it skips their first records.")));
}

int64
tk_get_rebuilt_segment_time(const TkRebuiltTopic *topic)
{
	int64		by_default = topic->default_segment_ms > 0 ? topic->default_segment_ms : KAFKAS_SEGMENT_MS;

	return topic->settings.segment_ms == by_default && tk_find_in_spec(&topic->spec, "segment.ms") == NULL ? 0 :
		topic->settings.segment_ms;
}

/* Returns when each partition has got a marker, or a record in its place. */
static void
write_markers(TkRebuiltTopic *topic)
{
	static const TkKafkaWait wait = {TK_REBUILT_ANSWER_MS, tk_is_interrupt_pending};
	TkTopicList names = {&topic->name, 1};
	int64		deadline = tk_deadline_in(TK_REBUILT_ANSWER_MS);
	int64	   *before = tk_find_rebuilt_ends(topic);
	TkKafkaError error;

	/* The worker uses the same id, and may fence us. */
	while (tk_rpc_mark_partitions(topic->cluster.rpc, topic->marker_id, &names, &topic->ends, &wait,
								  &error) != TK_KAFKA_OK)
		tk_pause_rebuild(topic, error.cause == TK_CAUSE_AUTHORIZATION ? 0 : deadline, error.message);
	for (int i = 0; i < topic->partitions; i++)
	{
		while (topic->ends.ends[i].high == before[i])
		{
			tk_pause_rebuild(topic, deadline, "a partition has not got its transaction marker");
			pfree(tk_find_rebuilt_ends(topic));
		}
	}
}

/* Gives the topic the short segment.ms, and waits until the brokers have it.  Returns why they don't, or NULL. */
static const char *
shorten_segments(TkRebuiltTopic *topic, int64 usual_ms)
{
	int64		deadline = tk_deadline_in(TK_REBUILT_ANSWER_MS);
	TkTopicSpec brief = tk_make_segment_spec(TK_SHORT_SEGMENT_MS);
	TkTopicSurvey survey = {0};
	TkKafkaError error;

	if (strncmp(topic->identity.cluster, REDPANDA, strlen(REDPANDA)) == 0)
		return "Redpanda ignores a short segment.ms";
	topic->undo = tk_make_segment_spec(usual_ms);
	error = tk_ask_to_alter(topic, &brief, false);
	if (tk_is_refused_alteration(&error))
	{
		topic->undo.nconfigs = 0;
		return pstrdup(error.message);
	}
	tk_check_rebuilt_answer(topic, &error);
	for (tk_read_rebuilt_settings(topic, &survey); survey.settings.segment_ms != TK_SHORT_SEGMENT_MS;
		 tk_read_rebuilt_settings(topic, &survey))
	{
		if (tk_now_us() >= deadline)
			return psprintf("it goes by a segment.ms of " INT64_FORMAT, (int64) survey.settings.segment_ms);
		tk_nap(POLL_MS);
	}
	return NULL;
}

/*
 * A broker frees only whole segments, and its cleaner ignores the tombstones before a partition's start.  So without
 * this step a deleted row would stay on the disk beside the new records.  No request ends a segment: a broker does that
 * only for a write that comes after segment.ms.
 */
void
tk_end_rebuilt_segments(TkRebuiltTopic *topic, int64 usual_ms)
{
	const char *obstacle = shorten_segments(topic, usual_ms);

	if (obstacle == NULL)
	{
		for (int64 old_us = tk_deadline_in(TK_SHORT_SEGMENT_MS + POLL_MS); tk_now_us() < old_us;)
			tk_nap(POLL_MS);
		write_markers(topic);
	}
	else
		ereport(WARNING,
				(errmsg("the brokers' files may keep the removed records of topic \"%s\"", topic->name),
				 errdetail("Kafka frees only whole segments, and refuses to end the newest ones: %s.", obstacle)));
	undo_settings(topic);
}

void
tk_remove_rebuilt_records(TkRebuiltTopic *topic, const int64 *offsets)
{
	const TkTopicSpec *deleting = &topic->deleting;
	int64		deadline = tk_deadline_in(TK_REBUILT_ANSWER_MS);
	TkKafkaError error;

	if (deleting->nconfigs > 0)
	{
		tk_add_to_spec(&topic->undo, POLICY, "compact");
		for (int i = 0; i < deleting->nconfigs; i++)
			tk_add_to_spec(&topic->undo, deleting->configs[i].name,
						   tk_find_in_spec(&topic->spec, deleting->configs[i].name));
		alter_settings(topic, deleting);
	}
	for (;;)
	{
		TK_ASK_REBUILT(topic, tk_rpc_delete_records(topic->cluster.rpc, topic->name, offsets, topic->partitions, &wait,
													&error));
		if (!tk_is_policy_violation(error.code))
			break;
		tk_pause_rebuild(topic, deadline, error.message);
	}
	tk_check_rebuilt_answer(topic, &error);
	undo_settings(topic);
}
