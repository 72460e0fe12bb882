/*
 * kafka_survey.c
 *	  Asks a cluster what it is and what it allows us, and changes nothing there.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "kafka/wire/kafka_call.h"
#include "kafka/wire/kafka_survey.h"

#define BROKER_MS			2000	/* time for one of several brokers to answer */
#define VALIDATION_MS		5000	/* time for the controller to validate topics */

/* Kinds of resources in DescribeConfigs */
#define RESOURCE_TOPIC		2
#define RESOURCE_BROKER		4

/* Kafka 4.0 has dropped older versions of Fetch than this. */
#define FETCH_SINCE_4_0		4

static const TkApi produce_api = {0, 3, false, "Produce", TK_LARGE_ANSWER};
static const TkApi fetch_api = {1, 4, false, "Fetch", TK_LARGE_ANSWER};
static const TkApi metadata_api = {3, 4, false, "Metadata", TK_LARGE_ANSWER};
static const TkApi versions_api = {18, 0, false, "ApiVersions", TK_SMALL_ANSWER};
static const TkApi create_api = {19, 5, true, "CreateTopics", TK_LARGE_ANSWER};
static const TkApi add_partitions_api = {24, 0, false, "AddPartitionsToTxn", TK_SMALL_ANSWER};
static const TkApi configs_api = {32, 1, false, "DescribeConfigs", TK_LARGE_ANSWER};


/*
 * Brokers
 */

static bool
ask_versions(TkCall *call, TkConnection *c, TkBrokerSurvey *found)
{
	TkAnswer	answer;
	int			code;
	int			n;

	tk_buffer_reset(&call->rpc->body, TK_SMALL_ANSWER);
	if (!tk_call_send(call, c, &versions_api, &answer))
		return false;
	code = tk_get_i16(&answer);
	for (n = tk_get_count(&answer, 6); n > 0 && !answer.bad; n--)
	{
		int			key = tk_get_i16(&answer);
		int			lowest = tk_get_i16(&answer);

		(void) tk_get_i16(&answer); /* highest */
		found->since_3_0 |= key == TK_FIRST_OF_3_0;
		found->since_4_0 |= key == fetch_api.key && lowest >= FETCH_SINCE_4_0;
	}
	return tk_call_accept(call, c, &versions_api, &answer) && code == 0;
}

static void
survey_broker(TkCall *call, const TkBroker *broker, TkBrokerSurvey *found)
{
	TkClient   *trouble = &call->rpc->net.trouble;
	int			left = tk_call_left_ms(call);
	TkConnection *c;

	snprintf(found->address, sizeof(found->address), "%s:%d", broker->server.host, broker->server.port);
	trouble->trouble_code = 0;
	c = tk_call_connect(call, &broker->server, left < BROKER_MS ? left : BROKER_MS);
	found->reached = c != NULL && ask_versions(call, c, found);
	if (!found->reached)
		snprintf(found->problem, sizeof(found->problem), "%s", trouble->trouble_code ? trouble->trouble : "no answer");
}

TkKafkaStatus
tk_survey_brokers(TkRpc *rpc, const TkKafkaWait *wait, TkBrokerSurvey *found, int room, int *n, TkKafkaError *error)
{
	TkCall		call;
	TkBroker   *brokers = NULL;
	int			nbrokers = 0;
	int32_t		controller;
	TkStep		step;

	tk_call_begin(&call, rpc, "looking for the brokers", wait, error);
	do
	{
		free(brokers);
		brokers = NULL;
		step = tk_call_brokers(&call, &brokers, &nbrokers, &controller);
	} while (step == TK_STEP_AGAIN && tk_call_again(&call));
	*n = 0;
	while (step == TK_STEP_DONE && *n < nbrokers && *n < room && !tk_is_over(&call.deadline))
	{
		memset(&found[*n], 0, sizeof(TkBrokerSurvey));
		survey_broker(&call, &brokers[*n], &found[*n]);
		(*n)++;
	}
	free(brokers);
	return call.error->status;
}

bool
tk_survey_scram_fails(const TkRpc *rpc)
{
	return (rpc->net.sasl == TK_SASL_SCRAM_SHA_256 || rpc->net.sasl == TK_SASL_SCRAM_SHA_512) &&
		rd_kafka_version() < TK_SCRAM_MENDED;
}


/*
 * Permissions
 */

/* Finds the topic that an answer is about; NULL: we haven't asked for it. */
static TkTopicSurvey *
find_topic(TkTopicSurvey *topics, int n, const char *name, size_t len)
{
	int			i;

	for (i = 0; i < n; i++)
		if (name != NULL && strlen(topics[i].topic) == len && memcmp(topics[i].topic, name, len) == 0)
			return &topics[i];
	return NULL;
}

static bool
is_denied(int code)
{
	return tk_cause(code) == TK_CAUSE_AUTHORIZATION;
}

/* Sends a request that rpc->body contains, and that any broker can answer. */
static TkStep
ask_any(TkCall *call, const TkApi *api, const TkBuffer *body, TkConnection **c, TkAnswer *answer)
{
	TkRpc	   *rpc = call->rpc;

	*c = tk_call_connect_any(call);
	if (*c == NULL)
		return TK_STEP_AGAIN;
	tk_buffer_reset(&rpc->body, TK_SMALL_ANSWER);
	tk_buffer_append(&rpc->body, body->data, body->len);
	if (tk_call_send(call, *c, api, answer))
		return TK_STEP_DONE;
	rpc->next_server = (rpc->next_server + 1) % rpc->net.nservers;
	return TK_STEP_AGAIN;
}

typedef TkStep (*ReadAnswer) (TkCall *call, TkConnection *c, TkAnswer *answer, TkTopicSurvey *topics, int n);

/* Makes a call whose request "body" any broker can answer, and frees the body. */
static TkKafkaStatus
call_any(TkRpc *rpc, const char *what, const TkApi *api, TkBuffer *body, ReadAnswer read, TkTopicSurvey *topics, int n,
		 const TkKafkaWait *wait, TkKafkaError *error)
{
	TkCall		call;
	TkConnection *c;
	TkAnswer	answer;
	TkStep		step;

	tk_call_begin(&call, rpc, what, wait, error);
	do
	{
		step = ask_any(&call, api, body, &c, &answer);
		if (step == TK_STEP_DONE)
			step = read(&call, c, &answer, topics, n);
	} while (step == TK_STEP_AGAIN && tk_call_again(&call));
	tk_buffer_free(body);
	return call.error->status;
}

static TkStep
read_added(TkCall *call, TkConnection *c, TkAnswer *answer, TkTopicSurvey *topics, int n)
{
	size_t		len;
	int			code;

	(void) tk_get_i32(answer);	/* throttle time */
	if (tk_get_count(answer, 6) != 1)
		answer->bad = true;
	(void) tk_get_string(answer, &len);
	if (tk_get_count(answer, 6) != 1)
		answer->bad = true;
	(void) tk_get_i32(answer);	/* partition */
	code = tk_get_i16(answer);
	if (!tk_call_accept(call, c, &add_partitions_api, answer))
		return TK_STEP_AGAIN;
	if (code == RD_KAFKA_RESP_ERR_TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
		return tk_call_refused(call, c, &add_partitions_api, code, "Write on the transactional id");
	return TK_STEP_DONE;
}

/* No producer has the id -1, so the coordinator refuses the request after the broker has checked the permission. */
TkKafkaStatus
tk_survey_transactional_id(TkRpc *rpc, const char *id, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkBuffer	body;
	char		what[300];

	snprintf(what, sizeof(what), "asking for transactional id \"%s\"", id);
	memset(&body, 0, sizeof(body));
	tk_put_string(&body, id);
	tk_put_i64(&body, -1);		/* producer id */
	tk_put_i16(&body, -1);		/* epoch */
	tk_put_i32(&body, 1);
	tk_put_string(&body, "transactional_kafka");	/* a topic, which need not exist */
	tk_put_i32(&body, 1);
	tk_put_i32(&body, 0);
	return call_any(rpc, what, &add_partitions_api, &body, read_added, NULL, 0, wait, error);
}

static TkStep
read_produced(TkCall *call, TkConnection *c, TkAnswer *answer, TkTopicSurvey *topics, int n)
{
	int			count;
	size_t		len;

	for (count = tk_get_count(answer, 6); count > 0 && !answer->bad; count--)
	{
		const char *name = tk_get_string(answer, &len);
		TkTopicSurvey *topic = find_topic(topics, n, name, len);
		int			code;

		if (tk_get_count(answer, 22) != 1 || topic == NULL)
		{
			answer->bad = true;
			break;
		}
		(void) tk_get_i32(answer);	/* partition */
		code = tk_get_i16(answer);
		(void) tk_get_i64(answer);	/* offset */
		(void) tk_get_i64(answer);	/* append time */
		topic->may_write = !is_denied(code);
		topic->exists = topic->may_write && tk_cause(code) != TK_CAUSE_NO_TOPIC;
	}
	(void) tk_get_i32(answer);	/* throttle time */
	return tk_call_accept(call, c, &produce_api, answer) ? TK_STEP_DONE : TK_STEP_AGAIN;
}

/* A request without a record is never valid, so an existing topic doesn't change. */
TkKafkaStatus
tk_survey_writing(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkBuffer	body;
	int			i;

	memset(&body, 0, sizeof(body));
	tk_put_i16(&body, -1);		/* no transactional id */
	tk_put_i16(&body, -1);		/* acknowledged by all replicas */
	tk_put_i32(&body, 1000);
	tk_put_i32(&body, n);
	for (i = 0; i < n; i++)
	{
		tk_put_string(&body, topics[i].topic);
		tk_put_i32(&body, 1);
		tk_put_i32(&body, 0);	/* partition */
		tk_put_i32(&body, 0);	/* length of the records */
	}
	return call_any(rpc, "asking for topics to write to", &produce_api, &body, read_produced, topics, n, wait, error);
}

static TkStep
read_fetched(TkCall *call, TkConnection *c, TkAnswer *answer, TkTopicSurvey *topics, int n)
{
	int			count;
	size_t		len;

	(void) tk_get_i32(answer);	/* throttle time */
	for (count = tk_get_count(answer, 6); count > 0 && !answer->bad; count--)
	{
		const char *name = tk_get_string(answer, &len);
		TkTopicSurvey *topic = find_topic(topics, n, name, len);
		int32_t		aborted;
		int32_t		size;

		if (tk_get_count(answer, 30) != 1 || topic == NULL)
		{
			answer->bad = true;
			break;
		}
		(void) tk_get_i32(answer);	/* partition */
		topic->may_read = !is_denied(tk_get_i16(answer));
		(void) tk_get_i64(answer);	/* high watermark */
		(void) tk_get_i64(answer);	/* last stable offset */
		for (aborted = tk_get_i32(answer); aborted > 0 && !answer->bad; aborted--)
			(void) tk_get_bytes(answer, 16);
		size = tk_get_i32(answer);
		if (size > 0)
			(void) tk_get_bytes(answer, (size_t) size);
	}
	return tk_call_accept(call, c, &fetch_api, answer) ? TK_STEP_DONE : TK_STEP_AGAIN;
}

/* No topic has such an offset, so no record is read. */
TkKafkaStatus
tk_survey_reading(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkBuffer	body;
	int			i;

	memset(&body, 0, sizeof(body));
	tk_put_i32(&body, -1);		/* this is no replica */
	tk_put_i32(&body, 0);		/* don't wait */
	tk_put_i32(&body, 0);
	tk_put_i32(&body, 1);		/* bytes at most */
	tk_put_i8(&body, 0);
	tk_put_i32(&body, n);
	for (i = 0; i < n; i++)
	{
		tk_put_string(&body, topics[i].topic);
		tk_put_i32(&body, 1);
		tk_put_i32(&body, 0);	/* partition */
		tk_put_i64(&body, INT64_MAX);
		tk_put_i32(&body, 1);
	}
	return call_any(rpc, "asking for topics to read", &fetch_api, &body, read_fetched, topics, n, wait, error);
}


/*
 * Configurations
 */

/* Reads one result.  *value: that of the first entry, or NULL. */
static int
read_configs(TkAnswer *answer, const char **name, size_t *name_len, const char **value, size_t *value_len)
{
	int			code = tk_get_i16(answer);
	size_t		len;
	int			n;

	*value = NULL;
	*value_len = 0;
	(void) tk_get_string(answer, &len); /* the error's message */
	(void) tk_get_bytes(answer, 1); /* kind of resource */
	*name = tk_get_string(answer, name_len);
	for (n = tk_get_count(answer, 11); n > 0 && !answer->bad; n--)
	{
		const char *found;
		int			synonyms;

		(void) tk_get_string(answer, &len);
		found = tk_get_string(answer, &len);
		if (*value == NULL)
		{
			*value = found;
			*value_len = len;
		}
		(void) tk_get_bytes(answer, 3); /* read-only, source, sensitive */
		for (synonyms = tk_get_count(answer, 5); synonyms > 0 && !answer->bad; synonyms--)
		{
			(void) tk_get_string(answer, &len);
			(void) tk_get_string(answer, &len);
			(void) tk_get_bytes(answer, 1);
		}
	}
	return code;
}

static void
put_config_request(TkBuffer *body, int8_t kind, const char *name, const char *entry)
{
	tk_put_i8(body, kind);
	tk_put_string(body, name);
	tk_put_i32(body, 1);
	tk_put_string(body, entry);
}

static TkStep
read_topic_configs(TkCall *call, TkConnection *c, TkAnswer *answer, TkTopicSurvey *topics, int n)
{
	int			count;

	(void) tk_get_i32(answer);	/* throttle time */
	for (count = tk_get_count(answer, 11); count > 0 && !answer->bad; count--)
	{
		const char *name;
		const char *value;
		size_t		name_len;
		size_t		value_len;
		int			code = read_configs(answer, &name, &name_len, &value, &value_len);
		TkTopicSurvey *topic = find_topic(topics, n, name, name_len);

		if (topic != NULL)
			topic->may_read_config = !is_denied(code);
	}
	return tk_call_accept(call, c, &configs_api, answer) ? TK_STEP_DONE : TK_STEP_AGAIN;
}

TkKafkaStatus
tk_survey_reading_config(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkBuffer	body;
	int			i;

	memset(&body, 0, sizeof(body));
	tk_put_i32(&body, n);
	for (i = 0; i < n; i++)
		put_config_request(&body, RESOURCE_TOPIC, topics[i].topic, "max.message.bytes");
	tk_put_i8(&body, 0);		/* no synonyms */
	return call_any(rpc, "asking for the configuration of topics", &configs_api, &body, read_topic_configs, topics, n, wait,
					error);
}

/* Only the broker itself answers for its configuration. */
static TkStep
ask_broker_config(TkCall *call, const TkBroker *broker, const char *entry, char *value, size_t size)
{
	int			left = tk_call_left_ms(call);
	TkConnection *c = tk_call_connect(call, &broker->server, left < BROKER_MS ? left : BROKER_MS);
	TkAnswer	answer;
	const char *name;
	const char *found;
	size_t		name_len;
	size_t		len;
	char		id[16];
	int			code;

	if (c == NULL)
		return TK_STEP_AGAIN;
	snprintf(id, sizeof(id), "%d", broker->id);
	tk_buffer_reset(&call->rpc->body, TK_SMALL_ANSWER);
	tk_put_i32(&call->rpc->body, 1);
	put_config_request(&call->rpc->body, RESOURCE_BROKER, id, entry);
	tk_put_i8(&call->rpc->body, 0); /* no synonyms */
	if (!tk_call_send(call, c, &configs_api, &answer))
		return TK_STEP_AGAIN;
	(void) tk_get_i32(&answer); /* throttle time */
	if (tk_get_count(&answer, 11) != 1)
		answer.bad = true;
	code = read_configs(&answer, &name, &name_len, &found, &len);
	if (found != NULL)
		tk_printable(value, size, found, len);
	if (!tk_call_accept(call, c, &configs_api, &answer))
		return TK_STEP_AGAIN;
	return code == 0 ? TK_STEP_DONE : tk_call_refused(call, c, &configs_api, code, "DescribeConfigs on the cluster");
}

TkKafkaStatus
tk_survey_broker_config(TkRpc *rpc, const char *entry, const TkKafkaWait *wait, char *value, size_t size,
						TkKafkaError *error)
{
	TkCall		call;
	TkStep		step;
	char		what[100];

	value[0] = '\0';
	snprintf(what, sizeof(what), "asking for the broker's %s", entry);
	tk_call_begin(&call, rpc, what, wait, error);
	do
	{
		TkBroker   *brokers = NULL;
		int			n = 0;
		int32_t		controller;
		int			i;

		step = tk_call_brokers(&call, &brokers, &n, &controller);
		for (i = 0; i < n; i++)
		{
			step = ask_broker_config(&call, &brokers[i], entry, value, size);
			if (step != TK_STEP_AGAIN)
				break;			/* else this broker is down */
		}
		free(brokers);
	} while (step == TK_STEP_AGAIN && tk_call_again(&call));
	return call.error->status;
}


/*
 * Replicas
 */

/* Reads an array of brokers' ids, and returns its length. */
static int
count_ids(TkAnswer *answer)
{
	int			n = tk_get_count(answer, 4);

	(void) tk_get_bytes(answer, (size_t) n * 4);
	return n;
}

static TkStep
read_replicas(TkCall *call, TkConnection *c, TkAnswer *answer, TkTopicSurvey *topics, int n)
{
	int			count;
	size_t		len;

	(void) tk_get_i32(answer);	/* throttle time */
	for (count = tk_get_count(answer, 12); count > 0 && !answer->bad; count--)
	{
		(void) tk_get_i32(answer);	/* a broker's id */
		(void) tk_get_string(answer, &len); /* host */
		(void) tk_get_i32(answer);	/* port */
		(void) tk_get_string(answer, &len); /* rack */
	}
	(void) tk_get_string(answer, &len); /* cluster id */
	(void) tk_get_i32(answer);	/* controller */
	for (count = tk_get_count(answer, 9); count > 0 && !answer->bad; count--)
	{
		const char *name;
		TkTopicSurvey *topic;
		int			partitions;

		(void) tk_get_i16(answer);	/* a topic with an error has no partitions */
		name = tk_get_string(answer, &len);
		topic = find_topic(topics, n, name, len);
		(void) tk_get_bytes(answer, 1); /* internal */
		for (partitions = tk_get_count(answer, 18); partitions > 0 && !answer->bad; partitions--)
		{
			int			replicas;

			(void) tk_get_bytes(answer, 10);	/* error, number, leader */
			replicas = count_ids(answer);
			(void) count_ids(answer);	/* those that are in sync */
			if (topic != NULL && (topic->replicas == 0 || replicas < topic->replicas))
				topic->replicas = replicas;
		}
	}
	return tk_call_accept(call, c, &metadata_api, answer) ? TK_STEP_DONE : TK_STEP_AGAIN;
}

/* This fills "replicas" for the topics that exist, and tk_survey_creating() for the others. */
TkKafkaStatus
tk_survey_replicas(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkBuffer	body;
	int			i;

	memset(&body, 0, sizeof(body));
	tk_put_i32(&body, n);
	for (i = 0; i < n; i++)
		tk_put_string(&body, topics[i].topic);
	tk_put_i8(&body, 0);		/* don't create them */
	return call_any(rpc, "asking for the replicas of topics", &metadata_api, &body, read_replicas, topics, n, wait, error);
}


/*
 * New topics
 */

/* Skips the configuration that a new topic would have.  The array may be null. */
static void
skip_new_configs(TkAnswer *answer)
{
	uint32_t	count;
	size_t		len;

	for (count = tk_get_uvarint(answer); count > 1 && !answer->bad; count--)
	{
		(void) tk_get_compact_string(answer, &len);
		(void) tk_get_compact_string(answer, &len);
		(void) tk_get_bytes(answer, 3); /* read-only, source, sensitive */
		tk_skip_tags(answer);
	}
}

static void
read_creations(TkAnswer *answer, TkTopicSurvey *topics, int n)
{
	int			count;

	(void) tk_get_i32(answer);	/* throttle time */
	for (count = tk_get_compact_count(answer, 12); count > 0 && !answer->bad; count--)
	{
		size_t		len;
		const char *name = tk_get_compact_string(answer, &len);
		TkTopicSurvey *topic = find_topic(topics, n, name, len);
		int			code = tk_get_i16(answer);
		const char *why = tk_get_compact_string(answer, &len);
		int			replicas;

		(void) tk_get_i32(answer);	/* partitions */
		replicas = tk_get_i16(answer);	/* -1 without the ACL DescribeConfigs */
		skip_new_configs(answer);
		tk_skip_tags(answer);
		if (topic == NULL)
			continue;
		if (replicas <= 0)
			replicas = topic->spec.replication_factor;
		if (code == 0 && replicas > 0)
			topic->replicas = replicas;
		topic->may_create = !is_denied(code);
		topic->refusal[0] = '\0';
		topic->refusal_code = 0;
		if (code == 0 || is_denied(code) || code == RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS)
			continue;
		topic->refusal_code = code;
		if (why != NULL && len > 0)
			tk_printable(topic->refusal, sizeof(topic->refusal), why, len);
		else
			snprintf(topic->refusal, sizeof(topic->refusal), "%s", rd_kafka_err2str(code));
	}
	tk_skip_tags(answer);
}

static TkStep
ask_controller(TkCall *call, const TkBuffer *body, TkTopicSurvey *topics, int n)
{
	TkBroker   *brokers = NULL;
	int			nbrokers = 0;
	int32_t		controller;
	TkStep		step = tk_call_brokers(call, &brokers, &nbrokers, &controller);
	TkConnection *c = NULL;
	TkAnswer	answer;
	int			i;

	for (i = 0; i < nbrokers && step == TK_STEP_DONE; i++)
		if (brokers[i].id == controller || (c == NULL && i + 1 == nbrokers))
			c = tk_call_connect(call, &brokers[i].server, tk_call_left_ms(call));
	free(brokers);
	if (step != TK_STEP_DONE || c == NULL)
		return step == TK_STEP_DONE ? TK_STEP_AGAIN : step;
	tk_buffer_reset(&call->rpc->body, TK_SMALL_ANSWER);
	tk_buffer_append(&call->rpc->body, body->data, body->len);
	if (!tk_call_send(call, c, &create_api, &answer))
		return TK_STEP_AGAIN;
	read_creations(&answer, topics, n);
	return tk_call_accept(call, c, &create_api, &answer) ? TK_STEP_DONE : TK_STEP_AGAIN;
}

TkKafkaStatus
tk_survey_creating(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkCall		call;
	TkBuffer	body;
	TkStep		step;
	int			i;
	int			j;

	memset(&body, 0, sizeof(body));
	tk_put_uvarint(&body, (uint32_t) n + 1);
	for (i = 0; i < n; i++)
	{
		const TkTopicSpec *spec = &topics[i].spec;

		tk_put_compact_string(&body, topics[i].topic);
		tk_put_i32(&body, spec->partitions);
		tk_put_i16(&body, (int16_t) spec->replication_factor);
		tk_put_uvarint(&body, 1);	/* an empty array: the cluster assigns the replicas */
		tk_put_uvarint(&body, (uint32_t) spec->nconfigs + 1);
		for (j = 0; j < spec->nconfigs; j++)
		{
			tk_put_compact_string(&body, spec->configs[j].name);
			tk_put_compact_string(&body, spec->configs[j].value);
			tk_put_uvarint(&body, 0);	/* no tags */
		}
		tk_put_uvarint(&body, 0);
	}
	tk_put_i32(&body, VALIDATION_MS);
	tk_put_i8(&body, 1);		/* validate only */
	tk_put_uvarint(&body, 0);

	tk_call_begin(&call, rpc, "asking for topics to create", wait, error);
	do
		step = ask_controller(&call, &body, topics, n);
	while (step == TK_STEP_AGAIN && tk_call_again(&call));
	tk_buffer_free(&body);
	return call.error->status;
}
