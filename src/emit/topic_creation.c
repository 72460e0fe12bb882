/*
 * topic_creation.c
 *	  Creates a topic with the settings that the cluster allows.
 *
 * A connection of our own finds the settings (topics/topic_plan.c), because librdkafka drops the part of the answer
 * that has them.  librdkafka creates the topic, because it supports every kind of login.
 */
#include "postgres.h"

#include "lib/stringinfo.h"

#include "base/clock.h"
#include "emit/topic_creation.h"
#include "emit/topic_settings.h"
#include "protocol/control.h"
#include "protocol/patience.h"
#include "protocol/pipeline.h"
#include "protocol/pool.h"

/* How long a topic may take to be created */
#define CREATION_PATIENCE_US INT64CONST(30000000)

/* The pause after an answer that may pass, such as a quota */
#define PAUSE_MS 100

/* How long the stream waits for each answer about topics that have no record yet */
static const TkKafkaWait order_patience = {5000, tk_is_interrupted};

static TkKafkaStatus
settle_plans(const List *plans, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkRpc	   *rpc = tk_settings_rpc();
	TkKafkaStatus status = rpc != NULL ? tk_settle_topic_plans(rpc, plans, wait, error) : TK_KAFKA_FATAL;
	const ListCell *lc;

	if (rpc != NULL && (status == TK_KAFKA_OK || !tk_is_unsupported(error->code)))
		return status;
	foreach(lc, plans)
		tk_settle_plan_blindly(lfirst(lc));
	return tk_ok(error);
}

/* Waits until the cluster has accepted a plan, or has refused the topic for good. */
static TkTopicPlan *
await_plan(const char *topic, TkTopicWish wish, int64 deadline, const char *doing)
{
	for (;;)
	{
		TkTopicPlan *plan = tk_begin_topic_plan(topic, wish);
		TkKafkaError error;
		int			code;

		while (settle_plans(list_make1(plan), &tk_kafka_slice, &error) != TK_KAFKA_OK &&
			   tk_kafka_again(error.status, &error, deadline, doing))
			tk_rpc_resume(tk_settings_rpc());
		code = plan->survey.refusal_code;
		if (code == 0 || tk_kafka_verdict(code) == TK_REFUSES_TOPIC)
			return plan;
		(void) tk_fail(&error, TK_KAFKA_RETRY, tk_cause(code) == TK_CAUSE_THROTTLED ? TK_CAUSE_THROTTLED : TK_CAUSE_OTHER,
					   code, "%s: %s", doing, plan->survey.refusal);
		(void) tk_kafka_again(TK_KAFKA_RETRY, &error, deadline, doing);
		tk_sleep_briefly(PAUSE_MS);
	}
}

/* A plan that is refused is tried all the same, because librdkafka's error names the missing ACL. */
const TkTopicPlan *
tk_create_topic(const char *topic, TkTopicWish wish, const char *doing, TkKafkaError *error)
{
	int64		deadline = tk_now_us() + CREATION_PATIENCE_US;
	TkTopicPlan *plan = await_plan(topic, wish, deadline, doing);
	TkKafkaStatus status;

	do
	{
		do
			status = tk_topic_create(tk_current_producer(), topic, &plan->survey.spec, &tk_kafka_slice, error);
		while (status != TK_KAFKA_OK && tk_reduce_topic_plan(plan, error));
		if (status != TK_KAFKA_OK && tk_kafka_verdict(error->code) == TK_REFUSES_TOPIC)
			status = TK_KAFKA_OK;
	} while (tk_kafka_again(status, error, deadline, doing));
	if (error->status != TK_KAFKA_OK)
		return NULL;
	tk_log_created_topic(plan);
	return plan;
}

void
tk_order_planned_topics(const List *plans)
{
	TkKafkaError error;
	const ListCell *lc;

	if (plans != NIL)
		(void) settle_plans(plans, &order_patience, &error);
	foreach(lc, plans)
	{
		const TkTopicPlan *plan = lfirst(lc);

		if (!tk_is_plan_accepted(plan) || plan->survey.exists)
			continue;
		tk_topic_order(tk_current_producer(), plan->survey.topic, &plan->survey.spec);
		tk_log_created_topic(plan);
	}
}

int
tk_errdetail_plan_costs(const TkTopicPlan *plan)
{
	StringInfoData costs;
	ListCell   *lc;

	initStringInfo(&costs);
	foreach(lc, tk_list_plan_costs(plan))
		appendStringInfo(&costs, "%s%s.", costs.len > 0 ? " " : "", (const char *) lfirst(lc));
	return costs.len > 0 ? errdetail_internal("%s", costs.data) : 0;
}

void
tk_log_created_topic(const TkTopicPlan *plan)
{
	if (!plan->survey.exists)
		ereport(LOG,
				(errmsg("pipeline \"%s\" created topic \"%s\"", tk_pipeline->name, plan->survey.topic),
				 tk_errdetail_plan_costs(plan)));
}
