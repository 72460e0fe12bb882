/*
 * topic_settings.c
 *	  Asks for the settings of topics.
 *
 * librdkafka is asked first, because it supports every kind of login.  But it knows only the oldest versions of
 * DescribeConfigs.  If a broker has dropped these, a connection of our own asks.
 */
#include "postgres.h"

#include "emit/topic_settings.h"
#include "kafka/wire/kafka_survey.h"
#include "protocol/control.h"
#include "protocol/patience.h"
#include "protocol/pipeline.h"
#include "protocol/pool.h"

/* The pause before the caller asks again about a topic that the broker doesn't know yet */
#define PAUSE_MS 100

static const TkKafkaWait patience = {10000, tk_is_interrupted};

TkRpc *
tk_settings_rpc(void)
{
	static TkRpc *rpc = NULL;

	if (rpc == NULL)
		rpc = tk_rpc_create(tk_pipeline->conf, NULL);
	return rpc;
}

/* "error" must be librdkafka's, which stays if our own connections don't support the login. */
static TkKafkaStatus
survey_settings(TkTopicSurvey *topics, int n, TkKafkaError *error)
{
	TkRpc	   *rpc = tk_settings_rpc();

	if (rpc == NULL)
		return error->status = TK_KAFKA_FATAL;
	if (tk_survey_reading_config(rpc, topics, n, &patience, error) != TK_KAFKA_OK)
		return error->status;
	for (int i = 0; i < n; i++)
	{
		if (topics[i].may_read_config && topics[i].settings.cleanup == TK_CLEANUP_UNKNOWN)
		{
			tk_sleep_briefly(PAUSE_MS);
			return tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_OTHER, 0,
						   "Kafka has not told the cleanup.policy of topic \"%s\"", topics[i].topic);
		}
	}
	return TK_KAFKA_OK;
}

TkKafkaStatus
tk_ask_topic_settings(const char *const *topics, int n, TkTopicSettings *settings, TkKafkaError *error)
{
	TkKafkaStatus status = tk_topic_settings(tk_current_producer(), topics, n, &tk_kafka_slice, settings, error);
	TkTopicSurvey *surveys;

	if (status == TK_KAFKA_OK || !tk_is_unsupported(error->code))
		return status;
	surveys = palloc0(n * sizeof(TkTopicSurvey));
	for (int i = 0; i < n; i++)
		surveys[i].topic = topics[i];
	status = survey_settings(surveys, n, error);
	for (int i = 0; i < n; i++)
		settings[i] = surveys[i].settings;
	pfree(surveys);
	return status;
}

TkKafkaStatus
tk_ask_cleanup_policy(const char *topic, char *policy, size_t size, TkKafkaError *error)
{
	TkKafkaStatus status = tk_topic_config(tk_current_producer(), topic, "cleanup.policy", &tk_kafka_slice, policy,
										   size, error);
	TkTopicSurvey survey = {.topic = topic};

	if (status == TK_KAFKA_OK || !tk_is_unsupported(error->code))
		return status;
	if (survey_settings(&survey, 1, error) != TK_KAFKA_OK)
		return error->status;
	if (!survey.may_read_config)
		return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_AUTHORIZATION, 0,
					   "configuration of topic \"%s\" (needs the ACL DescribeConfigs on the topic)", topic);
	if (survey.settings.cleanup == TK_CLEANUP_DELETE)
		strlcpy(policy, "delete", size);
	else
		strlcpy(policy, survey.settings.deletes ? "compact,delete" : "compact", size);
	return TK_KAFKA_OK;
}
