/*
 * topic_plan.h
 *	  Finds the settings with which a cluster creates a topic.  Workers create topics by them, and kafka.check() reports
 *	  them.
 */
#ifndef TK_TOPIC_PLAN_H
#define TK_TOPIC_PLAN_H

#include "postgres.h"

#include "kafka/wire/kafka_survey.h"
#include "topics/topic_wish.h"

/* What a topic gets beyond the user's options if the cluster allows it, in the order in which that is tried */
typedef enum TkTopicExtra
{
	TK_EXTRA_REPLICAS,
	TK_EXTRA_IN_SYNC,
	TK_EXTRA_SIZE,
	TK_EXTRA_COMPACTION,		/* "compact,delete" without a retention, so that records can be deleted on request */
	TK_EXTRA_MERE_COMPACTION,	/* "compact" in its place */
	TK_EXTRA_MAX_LAG,
	TK_EXTRA_TOMBSTONES,
	TK_EXTRA_SEGMENTS,
	TK_EXTRA_PROGRESS
} TkTopicExtra;

#define TK_TOPIC_EXTRAS (TK_EXTRA_PROGRESS + 1)

/* Do the cluster's answers have the settings that were asked for? */
typedef enum TkEcho
{
	TK_ECHO_ASSUMED,			/* no answer has differed from its question */
	TK_ECHO_DOUBTED,			/* one has, and the next question decides */
	TK_ECHO_GIVEN,				/* they have, so a difference means that the cluster caps or ignores a setting */
	TK_ECHO_NONE				/* they have the same settings, whatever was asked for */
} TkEcho;

typedef struct TkTopicPlan
{
	TkTopicWish wish;
	bool		is_settled;

	/*
	 * Once the plan is settled, survey.spec is what to create.  If may_create is false or refusal_code is not 0,
	 * the cluster has refused the wish itself, or could not judge it.  If "exists" is true, nothing was planned.
	 */
	TkTopicSurvey survey;

	/* The rest is private.  Sets of extras have the bits 1 << TkTopicExtra. */
	bool		has_defaults;
	TkTopicSettings defaults;	/* what the topic would have without extras */
	int			default_replicas;
	unsigned	taken;
	unsigned	tried;			/* those of the next question, which include the taken ones */
	bool		tries_singly;
	TkEcho		echo;
	TkTopicSettings doubted;	/* the answer that has caused TK_ECHO_DOUBTED */
	const char *refusals[TK_TOPIC_EXTRAS];	/* Kafka's reason; NULL: it has not refused this one */
} TkTopicPlan;

/* The plan and all that it gets later are in the memory context that is current at each call. */
extern TkTopicPlan *tk_begin_topic_plan(const char *topic, TkTopicWish wish);

/*
 * Asks the cluster until all plans of the list are settled, and changes nothing there.  No topic may repeat.  Results
 * are as in kafka_rpc.h, and another call goes on where this one has failed.
 */
extern TkKafkaStatus tk_settle_topic_plans(TkRpc *rpc, const List *plans, const TkKafkaWait *wait, TkKafkaError *error);

/*
 * Settles a plan for a topic that exists, by alterations that only validate, and returns it in *settled.  "topic" needs
 * its settings and replicas.  The plan's may_create tells whether the topic may be altered, and its survey.spec what to
 * set.  Results are as in kafka_rpc.h.
 */
extern TkKafkaStatus tk_plan_alteration(TkRpc *rpc, const TkTopicSurvey *topic, TkTopicWish wish, const TkKafkaWait *wait,
										TkTopicPlan **settled, TkKafkaError *error);

/* Settles a plan for a cluster that can't be asked. */
extern void tk_settle_plan_blindly(TkTopicPlan *plan);

/* Has the cluster agreed to create the topic? */
extern bool tk_is_plan_accepted(const TkTopicPlan *plan);

/* The creation has failed with this error.  Returns true if the plan has given up extras that may be the cause. */
extern bool tk_reduce_topic_plan(TkTopicPlan *plan, const TkKafkaError *error);

/* Returns for how many milliseconds the topic is to keep each change before compaction; 0: we don't compact it. */
extern int64 tk_planned_history(const TkTopicPlan *plan);

/* Does a topic with these settings keep the last record of each key, and each change for so long? */
extern bool tk_keeps_table(const TkTopicSettings *settings, int64 history_ms);

/* Returns what the topic goes without, why, and what that costs: a List of sentences without capital and full stop. */
extern List *tk_list_plan_costs(const TkTopicPlan *plan);

#endif							/* TK_TOPIC_PLAN_H */
