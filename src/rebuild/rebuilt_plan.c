/*
 * rebuilt_plan.c
 *	  Finds out what Kafka allows a rebuild, and changes nothing there.
 *
 * The topic is to get the settings of a new one, but hosted clusters allow less for a topic that exists.  Confluent
 * Cloud changes the policy "delete" to "compact,delete" only by way of "compact".  A tiered topic can't be compacted,
 * and MSK Serverless changes no policy at all.  So if Kafka refuses the settings as a whole, it is asked for the policy
 * first, and then for each other setting.  The topic keeps what Kafka won't change.
 */
#include "postgres.h"

#include "lib/stringinfo.h"

#include "kafka/wire/kafka_admin.h"
#include "kafka/wire/kafka_markers.h"
#include "rebuild/rebuilt_plan.h"
#include "topics/topic_plan.h"

#define POLICY "cleanup.policy"

/* These are chosen for a policy.  Without it they could let a topic lose rows, or keep deleted ones for ever. */
static const char *const settings_of_policy[] = {
	POLICY, "retention.ms", "retention.bytes", "min.compaction.lag.ms", NULL
};

/* The pipeline adds these only to a topic that is compacted. */
static const char *const settings_of_cleaner[] = {"max.compaction.lag.ms", "delete.retention.ms", "segment.ms", NULL};

/* Is the name in a list that ends with NULL? */
static bool
is_among(const char *name, const char *const *names)
{
	while (*names != NULL && strcmp(*names, name) != 0)
		names++;
	return *names != NULL;
}

/* Returns whether an ACL is missing.  Any other refusal is an error. */
static bool
is_denied(const TkRebuiltTopic *topic, TkKafkaError error)
{
	if (error.cause != TK_CAUSE_AUTHORIZATION)
		tk_check_rebuilt_answer(topic, &error);
	return error.cause == TK_CAUSE_AUTHORIZATION;
}

/* Returns Kafka's reason for refusing these settings, or NULL.  check_permissions() reports a missing ACL. */
static const char *
find_refusal(TkRebuiltTopic *topic, const TkTopicSpec *spec)
{
	TkKafkaError error = tk_ask_to_alter(topic, spec, true);

	if (tk_is_refused_alteration(&error))
		return pstrdup(error.message);
	(void) is_denied(topic, error);
	return NULL;
}

/* ----------------------------------------------------------------
 * The settings
 * ----------------------------------------------------------------
 */

/* Returns what a new topic of the table would get.  Kafka plans only for a name that no topic has. */
static TkTopicSpec
plan_new_topic(TkRebuiltTopic *topic, TkTopicWish wish)
{
	TkTopicPlan *plan = tk_begin_topic_plan(psprintf("%.*s.planned", TK_TOPIC_MAX - 8, topic->name), wish);
	TkKafkaError error;

	TK_ASK_REBUILT(topic, tk_settle_topic_plans(topic->cluster.rpc, list_make1(plan), &wait, &error));
	if (error.status != TK_KAFKA_OK && !tk_is_unsupported(error.code))
		tk_check_rebuilt_answer(topic, &error);
	if (error.status == TK_KAFKA_OK && tk_is_plan_accepted(plan) && !plan->survey.exists)
	{
		topic->default_segment_ms = plan->defaults.segment_ms;
		return plan->survey.spec;
	}
	ereport(NOTICE,
			(errmsg("topic \"%s\" gets only the settings of the option topic_config", topic->name),
			 errdetail("Kafka would not create a topic \"%s\", so it doesn't tell which other settings it allows.",
					   plan->survey.topic)));
	return wish.given;
}

/* Adds a setting to those that the topic is to get. */
static void
take_setting(TkRebuiltTopic *topic, const TkKafkaProperty *setting)
{
	tk_add_to_spec(&topic->spec, setting->name, setting->value);
	tk_note_topic_setting(&topic->settings, setting->name, strlen(setting->name), setting->value,
						  strlen(setting->value));
}

/* Adds all these settings to those that the topic is to get. */
static void
take_settings(TkRebuiltTopic *topic, const TkTopicSpec *spec)
{
	for (int i = 0; i < spec->nconfigs; i++)
		take_setting(topic, &spec->configs[i]);
}

/*
 * Returns the settings that the topic should get.  It keeps its replicas, so only the user may raise
 * min.insync.replicas.  And it keeps a limit of size that somebody has raised.
 */
static TkTopicSpec
list_wanted_settings(TkRebuiltTopic *topic, TkTopicWish wish, bool may_create)
{
	TkTopicSpec planned = may_create ? plan_new_topic(topic, wish) : wish.given;
	TkTopicSpec wanted = {0};

	for (int i = 0; i < planned.nconfigs; i++)
	{
		const char *name = planned.configs[i].name;
		const char *value = planned.configs[i].value;
		TkTopicSettings with = topic->settings;

		tk_note_topic_setting(&with, name, strlen(name), value, strlen(value));
		if (tk_find_in_spec(&wish.given, name) != NULL ||
			(with.min_insync == topic->settings.min_insync && with.max_batch >= topic->settings.max_batch))
			tk_add_to_spec(&wanted, name, value);
	}
	return wanted;
}

/* Returns the wanted settings that the topic doesn't have yet.  A cluster may refuse even to repeat a setting. */
static TkTopicSpec
list_changed_settings(TkRebuiltTopic *topic, const TkTopicSpec *wanted)
{
	TkTopicSurvey survey = {.spec = *wanted,.told = palloc0(wanted->nconfigs * sizeof(TkToldSetting))};
	TkTopicSpec changed = {0};

	tk_read_rebuilt_settings(topic, &survey);
	for (int i = 0; i < wanted->nconfigs; i++)
	{
		if (!survey.told[i].is_told || strcmp(survey.told[i].value, wanted->configs[i].value) != 0)
			tk_add_to_spec(&changed, wanted->configs[i].name, wanted->configs[i].value);
	}
	return changed;
}

/* Returns this policy together with those of the changed settings that belong to a policy. */
static TkTopicSpec
make_policy_spec(const char *policy, const TkTopicSpec *changed)
{
	TkTopicSpec spec = {0};

	tk_add_to_spec(&spec, POLICY, policy);
	for (int i = 0; i < changed->nconfigs; i++)
	{
		if (is_among(changed->configs[i].name, settings_of_policy))
			tk_add_to_spec(&spec, changed->configs[i].name, changed->configs[i].value);
	}
	return spec;
}

/* Takes a new policy with its settings if Kafka allows that, at once or by way of "compact". */
static void
choose_policy(TkRebuiltTopic *topic, const char *policy, const TkTopicSpec *changed)
{
	TkTopicSpec direct = make_policy_spec(policy, changed);
	TkTopicSpec detour = make_policy_spec("compact", changed);
	const char *refusal = find_refusal(topic, &direct);

	if (refusal == NULL)
		take_settings(topic, &direct);
	else if (topic->settings.cleanup != TK_CLEANUP_COMPACT && strstr(policy, "compact") != NULL &&
			 find_refusal(topic, &detour) == NULL)
	{
		take_settings(topic, &detour);
		topic->next_policy = policy;
	}
	else
		ereport(WARNING,
				(errmsg("topic \"%s\" keeps its cleanup.policy and its retention", topic->name),
				 errdetail("Kafka refuses the policy \"%s\": %s.", policy, refusal),
				 tk_records_expire(&topic->settings) ? errhint("Rows that don't change still expire. "
															   "Only a new topic can keep them.") : 0));
}

/* Takes one more setting if Kafka allows it.  is_given: the user has asked for it, so a refusal is an error. */
static void
choose_setting(TkRebuiltTopic *topic, const TkKafkaProperty *setting, bool is_given)
{
	TkTopicSpec with = topic->spec;
	const char *refusal;

	tk_add_to_spec(&with, setting->name, setting->value);
	if ((refusal = find_refusal(topic, &with)) == NULL)
		take_setting(topic, setting);
	else if (is_given)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("cannot rebuild topic \"%s\" with %s=%s", topic->name, setting->name, setting->value),
				 errdetail("Kafka refuses that: %s.", refusal),
				 errhint("Correct the option topic_config, and repeat the call.")));
	else
		ereport(NOTICE,
				(errmsg("topic \"%s\" keeps its %s", topic->name, setting->name),
				 errdetail("Kafka refuses the value %s: %s.", setting->value, refusal)));
}

/* Takes as many of the wanted settings as Kafka allows. */
static void
choose_settings(TkRebuiltTopic *topic, const TkTopicSpec *wanted, const TkTopicSpec *given)
{
	TkTopicSpec changed;
	const char *policy;

	if (wanted->nconfigs == 0 || find_refusal(topic, wanted) == NULL)
	{
		take_settings(topic, wanted);
		return;
	}
	changed = list_changed_settings(topic, wanted);
	if ((policy = tk_find_in_spec(&changed, POLICY)) != NULL)
		choose_policy(topic, policy, &changed);
	for (const TkKafkaProperty *setting = changed.configs; setting < changed.configs + changed.nconfigs; setting++)
	{
		bool		is_given = tk_find_in_spec(given, setting->name) != NULL;

		if (policy != NULL && is_among(setting->name, settings_of_policy))
			continue;
		if (is_given || topic->settings.cleanup == TK_CLEANUP_COMPACT || !is_among(setting->name, settings_of_cleaner))
			choose_setting(topic, setting, is_given);
	}
}

/* A topic that is only compacted refuses DeleteRecords, so it needs another policy for a moment. */
void
tk_plan_removal(TkRebuiltTopic *topic)
{
	static const char *const policies[] = {"compact,delete", "delete"};

	topic->deleting.nconfigs = 0;
	topic->keeps_records = topic->refused_removal;
	if (topic->keeps_records != NULL || topic->settings.deletes || topic->settings.cleanup != TK_CLEANUP_COMPACT)
		return;
	for (int i = 0; i < (int) lengthof(policies); i++)
	{
		TkTopicSpec spec = {0};

		tk_add_to_spec(&spec, POLICY, policies[i]);
		tk_add_to_spec(&spec, "retention.ms", "-1");
		tk_add_to_spec(&spec, "retention.bytes", "-1");
		if ((topic->keeps_records = find_refusal(topic, &spec)) == NULL)
		{
			topic->deleting = spec;
			return;
		}
	}
}

/* ----------------------------------------------------------------
 * The permissions
 * ----------------------------------------------------------------
 */

/* Returns whether the ACL for DeleteRecords is missing, and notes if the cluster refuses that request to everybody. */
static bool
is_removal_denied(TkRebuiltTopic *topic, const TkTopicSettings *present)
{
	int64		start = 0;
	TkKafkaError error;

	TK_ASK_REBUILT(topic, tk_rpc_delete_records(topic->cluster.rpc, topic->name, &start, 1, &wait, &error));
	if (!tk_is_policy_violation(error.code) && !tk_is_unsupported(error.code))
		return is_denied(topic, error);
	if (present->deletes || tk_is_unsupported(error.code))
		topic->refused_removal = pstrdup(error.message);
	return false;
}

/* Returns the operations on the topic that Kafka denies.  No request here changes anything. */
static List *
list_denied_operations(TkRebuiltTopic *topic, const TkTopicSurvey *survey)
{
	List	   *denied = NIL;
	TkKafkaError error;

	if (!survey->may_read)
		denied = lappend(denied, "Read");
	if (!survey->may_read_config)
		denied = lappend(denied, "DescribeConfigs");
	if (tk_ask_to_alter(topic, &topic->spec, true).cause == TK_CAUSE_AUTHORIZATION)
		denied = lappend(denied, "AlterConfigs");
	if (topic->spec.partitions > topic->partitions)
	{
		TK_ASK_REBUILT(topic, tk_rpc_widen_topic(topic->cluster.rpc, topic->name, topic->spec.partitions, true, &wait,
												 &error));
		if (is_denied(topic, error))
			denied = lappend(denied, "Alter");
	}
	if (is_removal_denied(topic, &survey->settings))
		denied = lappend(denied, "Delete");
	return denied;
}

/* One error names all that is missing, because each grant may need a ticket. */
static void
check_permissions(TkRebuiltTopic *topic, const TkTopicSurvey *survey)
{
	List	   *denied = list_denied_operations(topic, survey);
	char	   *grant = psprintf(TK_GRANT_COMMAND, tk_name_bootstrap_servers(topic->cluster.server));
	StringInfo	names = makeStringInfo();
	StringInfo	commands = makeStringInfo();
	TkKafkaError error;
	ListCell   *lc;

	if (denied != NIL)
		appendStringInfo(commands, "\n%s --topic %s", grant, topic->name);
	foreach(lc, denied)
	{
		appendStringInfo(names, ", %s on the topic", (const char *) lfirst(lc));
		appendStringInfo(commands, " --operation %s", (const char *) lfirst(lc));
	}
	if (is_denied(topic, tk_ask_for_groups(topic)))
	{
		appendStringInfoString(names, ", Describe on all groups");
		appendStringInfo(commands, "\n%s --group '*' --operation Describe", grant);
	}
	TK_ASK_REBUILT(topic, tk_rpc_may_add(topic->cluster.rpc, topic->marker_id, &wait, &error));
	if (is_denied(topic, error))
	{
		appendStringInfo(names, ", Write on transactional id \"%s\"", topic->marker_id);
		appendStringInfo(commands, "\n%s --transactional-id %s --operation Write", grant, topic->marker_id);
	}
	if (names->len > 0)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("cannot rebuild topic \"%s\" without these ACLs: %s", topic->name, names->data + 2),
				 errhint("Grant them to the account in the user mapping of the pipeline's owner:%s", commands->data)));
}

bool
tk_plan_rebuilt_topic(TkRebuiltTopic *topic, TkTopicWish wish, bool may_create)
{
	TkTopicSurvey survey = {.topic = topic->name};
	TkTopicSpec wanted;
	TkKafkaError error;

	topic->identity = tk_find_rebuilt_id(topic);
	if ((topic->partitions = topic->identity.partitions) <= 0)
		return false;
	TK_ASK_REBUILT(topic, tk_survey_reading(topic->cluster.rpc, &survey, 1, &wait, &error));
	tk_check_rebuilt_answer(topic, &error);
	tk_read_rebuilt_settings(topic, &survey);
	topic->settings = survey.settings;
	topic->spec.partitions = Max(wish.given.partitions, topic->partitions);
	if (wish.given.partitions > 0 && wish.given.partitions < topic->partitions)
		ereport(NOTICE,
				(errmsg("topic \"%s\" keeps its %d partitions, because Kafka can't remove any", topic->name,
						topic->partitions)));
	wanted = list_wanted_settings(topic, wish, may_create);
	choose_settings(topic, &wanted, &wish.given);
	check_permissions(topic, &survey);
	tk_plan_removal(topic);
	return true;
}
