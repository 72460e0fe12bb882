/*
 * rebuilt_topic.h
 *	  The connection of kafka.rebuild() to Kafka, and its questions about the topic.
 *
 * These functions and those of rebuilt_plan.h and rebuilt_changes.h wait for Kafka, so the caller must hold no lock or
 * snapshot.  They raise an error if Kafka refuses, or doesn't answer.
 */
#ifndef TK_REBUILT_TOPIC_H
#define TK_REBUILT_TOPIC_H

#include "postgres.h"

#include "base/clock.h"
#include "kafka/client/kafka_consumer.h"
#include "kafka/wire/kafka_groups.h"
#include "kafka/wire/kafka_topic_ids.h"
#include "topics/cluster.h"

#define TK_REBUILT_ANSWER_MS 30000

typedef struct TkRebuiltTopic
{
	/* The caller sets these, and zeroes the rest. */
	const char *name;
	const char *marker_id;		/* the transactional id of kafka_segments.h */
	TkCluster	cluster;		/* its server and user */

	TkKafkaConf *conf;
	TkTopicId	identity;		/* as the plan has found it */
	int			partitions;		/* that it has */
	TkTopicSpec spec;			/* the partitions and settings that it is to get */
	TkTopicSettings settings;	/* with those of "spec" */
	const char *next_policy;	/* that it gets after the one of "spec"; NULL: none */
	int64		default_segment_ms;
	TkTopicSpec deleting;		/* the settings that it needs while its records are removed */
	const char *keeps_records;	/* Kafka's reason why they can't be removed; NULL: they can */
	const char *refused_removal;	/* the same if no policy would help */
	TkTopicSpec undo;			/* what takes back a setting that only one step needs */
	TkPartitionEnds ends;		/* as tk_find_rebuilt_ends() has found them last */
	TkConsumerGroups groups;	/* as tk_find_rebuilt_groups() has */
	TkConsumer *consumer;		/* NULL: none was needed yet */
} TkRebuiltTopic;

/* Connects.  tk_close_rebuilt_topic() must follow, also after an error, and raises none. */
extern void tk_open_rebuilt_topic(TkRebuiltTopic *topic);
extern void tk_close_rebuilt_topic(TkRebuiltTopic *topic);

/* Makes a request, which can use "wait" and "error".  An interrupt that ends nothing lets it go on. */
#define TK_ASK_REBUILT(topic, call) \
	do \
	{ \
		(topic)->cluster.until_us = tk_deadline_in(TK_REBUILT_ANSWER_MS); \
		TK_ASK(&(topic)->cluster, error.status, &error, call); \
	} while (0)

/* Raises an error if the request has failed. */
extern void tk_check_rebuilt_answer(const TkRebuiltTopic *topic, const TkKafkaError *error);

/* Pauses before the next question about something that takes a moment to reach all brokers.  Fails at the deadline. */
extern void tk_pause_rebuild(const TkRebuiltTopic *topic, int64 deadline, const char *problem);

/* These two leave the answer to the caller. */
extern TkKafkaError tk_ask_for_groups(TkRebuiltTopic *topic);
extern TkKafkaError tk_ask_to_alter(TkRebuiltTopic *topic, const TkTopicSpec *spec, bool validate_only);

/* Does this answer to an alteration say that the cluster allows it to nobody? */
extern bool tk_is_refused_alteration(const TkKafkaError *error);

extern TkTopicId tk_find_rebuilt_id(TkRebuiltTopic *topic);
extern void tk_read_rebuilt_settings(TkRebuiltTopic *topic, TkTopicSurvey *survey);

/* Returns a new array with the high watermark of each partition. */
extern int64 *tk_find_rebuilt_ends(TkRebuiltTopic *topic);
extern void tk_find_rebuilt_groups(TkRebuiltTopic *topic);

/* Has the partition a committed record from "first" up to before "end"?  Also true while a transaction is open there. */
extern bool tk_has_rebuilt_records(TkRebuiltTopic *topic, int partition, int64 first, int64 end);

/* Raises an error if the topic was deleted since the plan, because its offsets then name other records. */
extern void tk_check_rebuilt_topic(TkRebuiltTopic *topic);

/* Has another producer than this progress topic's written in these ranges?  There is one for each partition. */
extern bool tk_has_foreign_records(TkRebuiltTopic *topic, const char *progress_topic, const TkOffsetRange *ranges);

#endif							/* TK_REBUILT_TOPIC_H */
