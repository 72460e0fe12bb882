/*
 * topic_plan.c
 *	  Finds the settings with which a cluster creates a topic.
 *
 * Each hosted cluster refuses, caps or ignores other settings, and only a rebuild alters a topic that has records.  So
 * the settings are found by requests that only validate, whose answers have the settings that the topic would get.
 *
 * 1. The first request has only the user's options.  Its answer tells the cluster's defaults.
 * 2. The next one adds all extras that improve on those defaults.  No extra lowers a default or replaces a setting of
 *	  the user.  If the defaults are not told, an extra could do harm, so the topic gets none that depends on them.
 * 3. If that request is refused, or its answer lacks an extra, the extras are added one by one.
 *
 * Redpanda answers each such request with its defaults.  So the first answer that differs from its question is followed
 * by a question with an odd retention.  If that gets the same answer, only the error codes count from then on, and the
 * worker reads the settings back from the new topic (emit/topics.c).  The same holds for a topic that exists, because
 * the answer to an alteration has no settings.
 *
 * Compaction and its least lag are one extra, so no topic is compacted without its history.
 */
#include "postgres.h"

#include "kafka/wire/kafka_admin.h"
#include "topics/topic_plan.h"

#define BIT(extra) (1U << (extra))
#define REPLICATION (BIT(TK_EXTRA_REPLICAS) | BIT(TK_EXTRA_IN_SYNC))
#define COMPACTION (BIT(TK_EXTRA_COMPACTION) | BIT(TK_EXTRA_MERE_COMPACTION))
#define CLEANING (BIT(TK_EXTRA_MAX_LAG) | BIT(TK_EXTRA_TOMBSTONES) | BIT(TK_EXTRA_SEGMENTS))

#define REPLICAS 3
#define IN_SYNC 2
#define MAX_MESSAGE_BYTES INT64CONST(8388608)	/* the most that Confluent Cloud allows on all clusters */

#define DAY_MS INT64CONST(86400000)
#define WEEK_MS (7 * DAY_MS)

/* No cluster has this retention as its default. */
#define ODD_RETENTION_MS (WEEK_MS - 13)

/* Some write "unlimited" as a large number.  This is a century. */
#define UNLIMITED_MS (WEEK_MS * 5200)

#define MIN_LAG "min.compaction.lag.ms"
#define MIN_IN_SYNC "min.insync.replicas"

#define LOSES_ROWS "rows that don't change expire with the brokers' retention"

/* This is no refusal of a setting, and kafka.check() has its own row about topics with one replica. */
static const char too_few_brokers[] = "";

static const struct
{
	const char *name;
	const char *cost;
}			extras[TK_TOPIC_EXTRAS] = {
	[TK_EXTRA_REPLICAS] = {"3 replicas", "fewer brokers have each record"},
	[TK_EXTRA_IN_SYNC] = {"min.insync.replicas=2", "it may acknowledge records that only one broker has"},
	[TK_EXTRA_SIZE] = {"max.message.bytes=8388608", "records above the brokers' limit can't be sent"},
	[TK_EXTRA_MERE_COMPACTION] = {"compaction with " MIN_LAG, LOSES_ROWS},
	[TK_EXTRA_MAX_LAG] = {"max.compaction.lag.ms", "old values and deleted rows may stay until half of the topic is new"},
	[TK_EXTRA_TOMBSTONES] = {"delete.retention.ms", "a consumer or replica that falls behind may miss deletes"},
	[TK_EXTRA_SEGMENTS] = {"segment.ms", "compaction begins later"}
};

/* Every change stays for as long as the brokers' retention would have kept it.  0: that is unlimited, or not told. */
static int64
choose_history(const TkTopicPlan *plan)
{
	if (plan->wish.use != TK_TOPIC_OF_ROWS || plan->defaults.retention_ms <= 0 ||
		plan->defaults.retention_ms >= UNLIMITED_MS)
		return 0;
	if (tk_find_in_spec(&plan->wish.given, MIN_LAG) != NULL)
		return Max(Min(plan->defaults.min_lag_ms, UNLIMITED_MS), 1);
	return Max(plan->defaults.retention_ms, Min(plan->defaults.min_lag_ms, UNLIMITED_MS));
}

/* A replica that is away for longer than this can miss tombstones and markers. */
static int64
choose_tombstone_time(const TkTopicPlan *plan)
{
	return Max(choose_history(plan), WEEK_MS);
}

/*
 * The cleaner takes only whole segments, and never the newest.  A week of history has a segment for each day.  So has a
 * shorter one, because its segments wait for the cleaner for days too.
 */
static int64
choose_segment_time(const TkTopicPlan *plan)
{
	return Max(choose_history(plan) / 7, DAY_MS);
}

static bool
is_free(const TkTopicPlan *plan, const char *setting)
{
	return tk_find_in_spec(&plan->wish.given, setting) == NULL;
}

/* Is the default told, and lower? */
static bool
is_raised(int64 by_default, int64 wanted)
{
	return by_default > 0 && by_default < wanted;
}

/* Would the extra improve a topic that has this set of other ones? */
static bool
is_wanted(const TkTopicPlan *plan, TkTopicExtra extra, unsigned others)
{
	const TkTopicSettings *defaults = &plan->defaults;
	bool		is_progress = plan->wish.use == TK_TOPIC_OF_PROGRESS;
	bool		compacts = (others & COMPACTION) != 0;

	switch (extra)
	{
		case TK_EXTRA_REPLICAS:
			return plan->wish.given.replication_factor < 0 && is_raised(plan->default_replicas, REPLICAS);
		case TK_EXTRA_IN_SYNC:
			return ((others & BIT(TK_EXTRA_REPLICAS)) != 0 || plan->default_replicas >= REPLICAS) &&
				is_free(plan, MIN_IN_SYNC) && is_raised(defaults->min_insync, IN_SYNC);
		case TK_EXTRA_SIZE:
			return !is_progress && is_free(plan, "max.message.bytes") && is_raised(defaults->max_batch, MAX_MESSAGE_BYTES);
		case TK_EXTRA_COMPACTION:
		case TK_EXTRA_MERE_COMPACTION:
			return !compacts && choose_history(plan) > 0;
		case TK_EXTRA_MAX_LAG:
			return compacts && is_free(plan, "max.compaction.lag.ms");
		case TK_EXTRA_TOMBSTONES:
			return (compacts || is_progress) && is_free(plan, "delete.retention.ms") &&
				is_raised(defaults->tombstone_ms, choose_tombstone_time(plan));
		case TK_EXTRA_SEGMENTS:
			return compacts && is_free(plan, "segment.ms") && defaults->segment_ms > choose_segment_time(plan);
		case TK_EXTRA_PROGRESS:
			return is_progress;
	}
	return false;
}

static void
add_number(TkTopicSpec *spec, const char *name, int64 value)
{
	tk_add_to_spec(spec, name, psprintf(INT64_FORMAT, value));
}

static TkTopicSpec
make_spec(const TkTopicPlan *plan, unsigned set)
{
	TkTopicSpec spec = plan->wish.given;
	int64		history = choose_history(plan);

	if ((set & BIT(TK_EXTRA_REPLICAS)) != 0)
		spec.replication_factor = REPLICAS;
	if ((set & BIT(TK_EXTRA_IN_SYNC)) != 0)
		add_number(&spec, MIN_IN_SYNC, IN_SYNC);
	if ((set & BIT(TK_EXTRA_SIZE)) != 0)
		add_number(&spec, "max.message.bytes", MAX_MESSAGE_BYTES);
	if ((set & COMPACTION) != 0)
	{
		tk_add_to_spec(&spec, "cleanup.policy", (set & BIT(TK_EXTRA_COMPACTION)) != 0 ? "compact,delete" : "compact");
		add_number(&spec, MIN_LAG, history);
	}
	if ((set & (BIT(TK_EXTRA_COMPACTION) | BIT(TK_EXTRA_PROGRESS))) != 0)
	{
		add_number(&spec, "retention.ms", -1);
		add_number(&spec, "retention.bytes", -1);
	}

	/* Each cleaning rewrites a partition, so the lags are at least three days apart. */
	if ((set & BIT(TK_EXTRA_MAX_LAG)) != 0)
		add_number(&spec, "max.compaction.lag.ms", history + 3 * choose_segment_time(plan));
	if ((set & BIT(TK_EXTRA_TOMBSTONES)) != 0)
		add_number(&spec, "delete.retention.ms", choose_tombstone_time(plan));
	if ((set & BIT(TK_EXTRA_SEGMENTS)) != 0)
		add_number(&spec, "segment.ms", choose_segment_time(plan));

	/* Larger segments cost the broker disk space, but a start no time: it reads only the last records. */
	if ((set & BIT(TK_EXTRA_PROGRESS)) != 0)
	{
		add_number(&spec, "segment.bytes", 1048576);
		tk_add_to_spec(&spec, "unclean.leader.election.enable", "false");
	}
	return spec;
}

bool
tk_keeps_table(const TkTopicSettings *settings, int64 history_ms)
{
	return settings->cleanup == TK_CLEANUP_COMPACT && !tk_records_expire(settings) && settings->min_lag_ms >= history_ms;
}

/* Does the answer have the tried extras, as far as rows or changes would be lost without them? */
static bool
has_applied_extras(const TkTopicPlan *plan)
{
	const TkTopicSettings *told = &plan->survey.settings;

	return ((plan->tried & BIT(TK_EXTRA_IN_SYNC)) == 0 || !is_raised(told->min_insync, IN_SYNC)) &&
		((plan->tried & BIT(TK_EXTRA_SIZE)) == 0 || told->max_batch > plan->defaults.max_batch) &&
		((plan->tried & COMPACTION) == 0 ||
		 tk_keeps_table(told, is_free(plan, MIN_LAG) ? choose_history(plan) : plan->defaults.min_lag_ms));
}

static void
refuse_extras(TkTopicPlan *plan, unsigned set, const char *reason)
{
	for (int extra = 0; extra < TK_TOPIC_EXTRAS; extra++)
	{
		if ((set & BIT(extra)) != 0)
			plan->refusals[extra] = pstrdup(reason);
	}
}

/* Chooses the next question, or settles the plan if none is left. */
static void
choose_extras(TkTopicPlan *plan)
{
	plan->tried = plan->taken;
	for (int extra = 0; extra < TK_TOPIC_EXTRAS && (!plan->tries_singly || plan->tried == plan->taken); extra++)
	{
		if ((plan->taken & BIT(extra)) == 0 && plan->refusals[extra] == NULL && is_wanted(plan, extra, plan->tried))
			plan->tried |= BIT(extra);
	}
	plan->is_settled = plan->tried == plan->taken;
	plan->survey.spec = make_spec(plan, plan->tried);
}

/* A policy may demand the replicas in each request.  The defaults are then taken from a request that has them. */
static void
note_defaults(TkTopicPlan *plan, TkTopicSurvey *answer)
{
	bool		is_first = plan->tried == 0;

	if (is_first || answer->refusal_code == 0)
	{
		answer->spec = plan->survey.spec;
		plan->survey = *answer;
	}
	if (answer->refusal_code == 0)
	{
		plan->has_defaults = true;
		plan->defaults = answer->settings;
		plan->default_replicas = answer->replicas;
		plan->taken = plan->tried;
		choose_extras(plan);
		return;
	}
	plan->tried = is_first && tk_is_policy_violation(answer->refusal_code) &&
		plan->wish.given.replication_factor < 0 ? REPLICATION : 0;
	plan->is_settled = plan->tried == 0;
	plan->survey.spec = make_spec(plan, plan->tried);
}

static void
note_extras(TkTopicPlan *plan, const TkTopicSurvey *answer)
{
	unsigned	added = plan->tried & ~plan->taken;
	TkTopicSurvey accepted = plan->survey;

	plan->survey = *answer;
	if (answer->refusal_code == 0 && has_applied_extras(plan))
	{
		plan->taken = plan->tried;
		accepted = *answer;
	}
	else if (tk_is_invalid_replicas(answer->refusal_code) && (added & BIT(TK_EXTRA_REPLICAS)) != 0)
		refuse_extras(plan, BIT(TK_EXTRA_REPLICAS), too_few_brokers);
	else if ((added & (added - 1)) == 0)
		refuse_extras(plan, added, answer->refusal_code != 0 ? answer->refusal : "it would use other values");
	else
		plan->tries_singly = true;
	plan->survey = accepted;
	choose_extras(plan);
}

/* Returns the settings that a topic would have with "spec".  A cluster that doesn't tell of the least lag ignores it. */
static TkTopicSettings
apply_spec(const TkTopicSettings *told, const TkTopicSpec *spec)
{
	TkTopicSettings settings = *told;

	if (told->cleanup == TK_CLEANUP_UNKNOWN)
		return settings;
	for (const TkKafkaProperty *each = spec->configs; each < spec->configs + spec->nconfigs; each++)
	{
		if (told->has_min_lag || strcmp(each->name, MIN_LAG) != 0)
			tk_note_topic_setting(&settings, each->name, strlen(each->name), each->value, strlen(each->value));
	}
	return settings;
}

/*
 * Finds out whether the cluster's answers repeat their questions, and completes an answer that doesn't.  Returns false
 * if the answer only serves that purpose, and has set the next question then.
 */
static bool
judge_echo(TkTopicPlan *plan, TkTopicSurvey *answer)
{
	TkTopicSettings asked = apply_spec(&answer->settings, &plan->survey.spec);

	if (plan->echo == TK_ECHO_DOUBTED)
	{
		plan->echo = tk_are_same_settings(&answer->settings, &plan->doubted) ? TK_ECHO_NONE : TK_ECHO_GIVEN;
		plan->survey.spec = make_spec(plan, plan->tried);
		return false;
	}
	if (plan->echo == TK_ECHO_ASSUMED && !tk_are_same_settings(&answer->settings, &asked))
	{
		plan->echo = TK_ECHO_DOUBTED;
		plan->doubted = answer->settings;
		plan->survey.spec.nconfigs = 0;
		add_number(&plan->survey.spec, "retention.ms", ODD_RETENTION_MS);
		return false;
	}
	if (plan->echo == TK_ECHO_NONE)
		answer->settings = asked;
	return true;
}

/* An error that may pass, such as a quota, must not cost a topic its settings.  So it ends the plan as refused. */
static void
note_answer(TkTopicPlan *plan, TkTopicSurvey *answer)
{
	if (answer->exists || !answer->may_create ||
		(answer->refusal_code != 0 && !tk_may_refuse_setting(answer->refusal_code)))
	{
		plan->survey = *answer;
		plan->survey.spec = plan->wish.given;
		plan->taken = 0;
		plan->is_settled = true;
		return;
	}
	if (!judge_echo(plan, answer))
		return;
	if (plan->has_defaults)
		note_extras(plan, answer);
	else
		note_defaults(plan, answer);
}

TkTopicPlan *
tk_begin_topic_plan(const char *topic, TkTopicWish wish)
{
	TkTopicPlan *plan = palloc0(sizeof(TkTopicPlan));

	plan->wish = wish;
	plan->survey.topic = topic;
	plan->survey.spec = wish.given;
	return plan;
}

TkKafkaStatus
tk_settle_topic_plans(TkRpc *rpc, const List *plans, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkTopicSurvey *questions = palloc((list_length(plans) + 1) * sizeof(TkTopicSurvey));
	TkKafkaStatus status = tk_ok(error);

	for (;;)
	{
		int			n = 0;
		const ListCell *lc;

		foreach(lc, plans)
		{
			const TkTopicPlan *plan = lfirst(lc);
			TkTopicSurvey question = {.topic = plan->survey.topic,.spec = plan->survey.spec};

			if (!plan->is_settled)
				questions[n++] = question;
		}
		if (n == 0 || (status = tk_survey_creating(rpc, questions, n, wait, error)) != TK_KAFKA_OK)
			break;
		n = 0;
		foreach(lc, plans)
		{
			if (!((TkTopicPlan *) lfirst(lc))->is_settled)
				note_answer(lfirst(lc), &questions[n++]);
		}
	}
	pfree(questions);
	return status;
}

/* Fits a wish to a topic that keeps its replicas.  With a higher min.insync.replicas the topic would take no record. */
static TkTopicWish
fit_wish_to_replicas(TkTopicWish wish, int replicas)
{
	TkTopicSpec given = wish.given;

	wish.given.replication_factor = replicas;
	wish.given.nconfigs = 0;
	for (const TkKafkaProperty *each = given.configs; each < given.configs + given.nconfigs; each++)
	{
		if (strcmp(each->name, MIN_IN_SYNC) != 0 || strtol(each->value, NULL, 10) <= replicas)
			tk_add_to_spec(&wish.given, each->name, each->value);
	}
	return wish;
}

TkKafkaStatus
tk_plan_alteration(TkRpc *rpc, const TkTopicSurvey *topic, TkTopicWish wish, const TkKafkaWait *wait,
				   TkTopicPlan **settled, TkKafkaError *error)
{
	TkTopicPlan *plan = tk_begin_topic_plan(topic->topic, fit_wish_to_replicas(wish, topic->replicas));

	plan->echo = TK_ECHO_NONE;
	while (!plan->is_settled)
	{
		TkTopicSurvey answer = {.topic = topic->topic,.settings = topic->settings,.replicas = topic->replicas};

		if (tk_rpc_alter_topic(rpc, topic->topic, &plan->survey.spec, true, wait, error) == TK_KAFKA_RETRY)
			return TK_KAFKA_RETRY;
		answer.may_create = error->cause != TK_CAUSE_AUTHORIZATION;
		if (error->status != TK_KAFKA_OK && answer.may_create)
		{
			if (!tk_may_refuse_setting(error->code))
				return error->status;
			answer.refusal_code = error->code;
			strlcpy(answer.refusal, error->message, sizeof(answer.refusal));
		}
		note_answer(plan, &answer);
	}
	*settled = plan;
	return tk_ok(error);
}

void
tk_settle_plan_blindly(TkTopicPlan *plan)
{
	choose_extras(plan);
	plan->taken = plan->tried;
	plan->is_settled = true;
	plan->survey.may_create = true;
}

bool
tk_is_plan_accepted(const TkTopicPlan *plan)
{
	return plan->is_settled && plan->survey.may_create && plan->survey.refusal_code == 0;
}

/* A cluster may have a limit of compacted partitions that its validation doesn't count. */
bool
tk_reduce_topic_plan(TkTopicPlan *plan, const TkKafkaError *error)
{
	unsigned	lost = plan->taken;

	if (!tk_may_refuse_setting(error->code))
		return false;
	if (tk_is_invalid_replicas(error->code))
		lost &= (lost & BIT(TK_EXTRA_REPLICAS)) != 0 ? REPLICATION : 0;
	else if ((lost & COMPACTION) != 0)
		lost &= COMPACTION | CLEANING;
	refuse_extras(plan, (lost & COMPACTION) != 0 ? COMPACTION : lost, error->message);
	plan->taken &= ~lost;
	plan->survey.spec = make_spec(plan, plan->taken);
	return lost != 0;
}

int64
tk_planned_history(const TkTopicPlan *plan)
{
	return (plan->taken & COMPACTION) != 0 && is_free(plan, MIN_LAG) ? choose_history(plan) : 0;
}

List *
tk_list_plan_costs(const TkTopicPlan *plan)
{
	List	   *costs = NIL;

	if (!tk_is_plan_accepted(plan) || plan->survey.exists)
		return NIL;
	if (plan->defaults.cleanup == TK_CLEANUP_UNKNOWN)
		return list_make1(psprintf("Kafka doesn't tell its defaults, which needs the ACL DescribeConfigs and a login "
								   "other than Kerberos, so they decide on replicas and size%s",
								   plan->wish.use == TK_TOPIC_OF_ROWS ? ", and " LOSES_ROWS : ""));
	for (int extra = 0; extra < TK_TOPIC_EXTRAS; extra++)
	{
		if (plan->refusals[extra] != NULL && plan->refusals[extra][0] != '\0' && extras[extra].cost != NULL)
			costs = lappend(costs, psprintf("Kafka refuses %s (%s), so %s", extras[extra].name, plan->refusals[extra],
											extras[extra].cost));
	}
	return costs;
}
