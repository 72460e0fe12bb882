/*
 * kafka_survey.c
 *	  Asks a cluster what it is and what it allows us, and changes nothing there.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/ssl.h>

#include "kafka/wire/kafka_metadata.h"
#include "kafka/wire/kafka_survey.h"

#define BROKER_MS			2000	/* time for one of several brokers to answer */
#define VALIDATION_MS		5000	/* time for the controller to validate topics */

/* Kinds of resources in DescribeConfigs */
#define RESOURCE_TOPIC		2
#define RESOURCE_BROKER		4

#define MIN_INSYNC			"min.insync.replicas"

/* Kafka 4.0 has dropped older versions of Fetch than this. */
#define FETCH_SINCE_4_0		4

static const TkApi produce_api = {0, 3, false, "Produce", TK_LARGE_ANSWER};
static const TkApi fetch_api = {1, 4, false, "Fetch", TK_LARGE_ANSWER};
static const TkApi versions_api = {18, 0, false, "ApiVersions", TK_SMALL_ANSWER};
static const TkApi create_api = {19, 5, true, "CreateTopics", TK_LARGE_ANSWER};
static const TkApi add_partitions_api = {24, 0, false, "AddPartitionsToTxn", TK_SMALL_ANSWER};
static const TkApi configs_api = {32, 1, false, "DescribeConfigs", TK_LARGE_ANSWER};


/*
 * Brokers
 */

static TkConnection *
connect_briefly(TkCall *call, const TkBroker *broker)
{
	int			left = tk_call_left_ms(call);

	return tk_call_connect(call, &broker->server, left < BROKER_MS ? left : BROKER_MS);
}

static int
read_versions(TkAnswer *answer, void *result)
{
	TkBrokerSurvey *found = result;
	int			n;

	found->reached = tk_get_i16(answer) == 0;
	for (n = tk_get_count(answer, 6); n > 0 && !answer->bad; n--)
	{
		int			key = tk_get_i16(answer);
		int			lowest = tk_get_i16(answer);

		(void) tk_get_i16(answer);	/* highest */
		found->since_3_0 |= key == TK_FIRST_OF_3_0;
		found->since_4_0 |= key == fetch_api.key && lowest >= FETCH_SINCE_4_0;
	}
	return 0;
}

static void
survey_broker(TkCall *call, const TkBroker *broker, TkBrokerSurvey *found)
{
	TkClient   *trouble = &call->rpc->net.trouble;
	TkRequest	request = {.api = &versions_api,.read = read_versions,.result = found};

	memset(found, 0, sizeof(*found));
	snprintf(found->address, sizeof(found->address), "%s:%d", broker->server.host, broker->server.port);
	trouble->trouble_code = 0;
	if (tk_call_exchange(call, connect_briefly(call, broker), &request) != TK_STEP_DONE)
		found->reached = false;
	if (!found->reached)
		snprintf(found->problem, sizeof(found->problem), "%s", trouble->trouble_code ? trouble->trouble : "no answer");
}

typedef struct Brokers
{
	TkBrokerSurvey *found;
	int			room;
	int		   *n;
} Brokers;

static TkStep
survey_brokers(TkCall *call, void *arg)
{
	const Brokers *b = arg;
	TkMetadata	cluster = {.version = TK_METADATA_BASIC};
	TkStep		step = tk_metadata_ask(call, &cluster);
	int			n = 0;

	for (; step == TK_STEP_DONE && n < cluster.nbrokers && n < b->room && !tk_is_over(&call->deadline); n++)
		survey_broker(call, &cluster.brokers[n], &b->found[n]);
	*b->n = n;
	tk_metadata_free(&cluster);
	return step;
}

TkKafkaStatus
tk_survey_brokers(TkRpc *rpc, const TkKafkaWait *wait, TkBrokerSurvey *found, int room, int *n, TkKafkaError *error)
{
	Brokers		brokers = {found, room, n};

	return tk_call_run(rpc, "looking for the brokers", survey_brokers, &brokers, wait, error);
}

bool
tk_survey_scram_fails(const TkRpc *rpc)
{
	return (rpc->net.sasl == TK_SASL_SCRAM_SHA_256 || rpc->net.sasl == TK_SASL_SCRAM_SHA_512) &&
		rd_kafka_version() < TK_SCRAM_MENDED;
}

TkSecuritySurvey
tk_survey_security(const TkRpc *rpc)
{
	const TkNet *net = &rpc->net;
	TkSecuritySurvey found = {
		.encrypts = net->tls != NULL,.verifies_chain = net->verify_chain,.verifies_host = net->verify_host,
		.has_sasl = net->sasl != TK_SASL_NONE,
		.has_certificate = net->tls != NULL && SSL_CTX_get0_certificate(net->tls) != NULL
	};

	return found;
}


/*
 * Permissions
 */

typedef struct Topics
{
	TkTopicSurvey *topics;
	int			n;
} Topics;

/* Finds the topic that an answer is about; NULL: we haven't asked for it. */
static TkTopicSurvey *
find_topic(const Topics *asked, const char *name, size_t len)
{
	TkTopicSurvey *topics = asked->topics;

	for (int i = 0; i < asked->n; i++)
		if (name != NULL && strlen(topics[i].topic) == len && memcmp(topics[i].topic, name, len) == 0)
			return &topics[i];
	return NULL;
}

static bool
is_denied(int code)
{
	return tk_cause(code) == TK_CAUSE_AUTHORIZATION;
}

static int
read_added(TkAnswer *answer, void *unused)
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
	return code == RD_KAFKA_RESP_ERR_TRANSACTIONAL_ID_AUTHORIZATION_FAILED ? code : 0;
}

/* No producer has the id -1, so the coordinator refuses the request after the broker has checked the permission. */
TkKafkaStatus
tk_survey_transactional_id(TkRpc *rpc, const char *id, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkRequest	request = {.api = &add_partitions_api,.read = read_added,.acl = "Write on the transactional id"};
	char		what[300];

	snprintf(what, sizeof(what), "asking for transactional id \"%s\"", id);
	tk_put_string(&request.body, id);
	tk_put_i64(&request.body, -1);	/* producer id */
	tk_put_i16(&request.body, -1);	/* epoch */
	tk_put_i32(&request.body, 1);
	tk_put_string(&request.body, "transactional_kafka");	/* a topic, which need not exist */
	tk_put_i32(&request.body, 1);
	tk_put_i32(&request.body, 0);
	return tk_call_request(rpc, what, &request, wait, error);
}

static int
read_produced(TkAnswer *answer, void *asked)
{
	int			count;
	size_t		len;

	for (count = tk_get_count(answer, 6); count > 0 && !answer->bad; count--)
	{
		const char *name = tk_get_string(answer, &len);
		TkTopicSurvey *topic = find_topic(asked, name, len);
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
	return 0;
}

/* A request without a record is never valid, so an existing topic doesn't change. */
TkKafkaStatus
tk_survey_writing(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	Topics		asked = {topics, n};
	TkRequest	request = {.api = &produce_api,.read = read_produced,.result = &asked};
	int			i;

	tk_put_i16(&request.body, -1);	/* no transactional id */
	tk_put_i16(&request.body, -1);	/* acknowledged by all replicas */
	tk_put_i32(&request.body, 1000);
	tk_put_i32(&request.body, n);
	for (i = 0; i < n; i++)
	{
		tk_put_string(&request.body, topics[i].topic);
		tk_put_i32(&request.body, 1);
		tk_put_i32(&request.body, 0);	/* partition */
		tk_put_i32(&request.body, 0);	/* length of the records */
	}
	return tk_call_request(rpc, "asking for topics to write to", &request, wait, error);
}

static int
read_fetched(TkAnswer *answer, void *asked)
{
	int			count;
	size_t		len;

	(void) tk_get_i32(answer);	/* throttle time */
	for (count = tk_get_count(answer, 6); count > 0 && !answer->bad; count--)
	{
		const char *name = tk_get_string(answer, &len);
		TkTopicSurvey *topic = find_topic(asked, name, len);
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
	return 0;
}

/* No topic has such an offset, so no record is read. */
TkKafkaStatus
tk_survey_reading(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	Topics		asked = {topics, n};
	TkRequest	request = {.api = &fetch_api,.read = read_fetched,.result = &asked};
	int			i;

	tk_put_i32(&request.body, -1);	/* this is no replica */
	tk_put_i32(&request.body, 0);	/* don't wait */
	tk_put_i32(&request.body, 0);
	tk_put_i32(&request.body, 1);	/* bytes at most */
	tk_put_i8(&request.body, 0);
	tk_put_i32(&request.body, n);
	for (i = 0; i < n; i++)
	{
		tk_put_string(&request.body, topics[i].topic);
		tk_put_i32(&request.body, 1);
		tk_put_i32(&request.body, 0);	/* partition */
		tk_put_i64(&request.body, INT64_MAX);
		tk_put_i32(&request.body, 1);
	}
	return tk_call_request(rpc, "asking for topics to read", &request, wait, error);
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

/* A question for one entry in the configuration of some topics */
typedef struct TopicEntries
{
	Topics		asked;
	const char *entry;

	/* Gets the error code and the entry's value of each topic */
	void		(*note) (TkTopicSurvey *topic, int code, const char *value, size_t len);
} TopicEntries;

static int
read_topic_entries(TkAnswer *answer, void *result)
{
	const TopicEntries *entries = result;
	int			count;

	(void) tk_get_i32(answer);	/* throttle time */
	for (count = tk_get_count(answer, 11); count > 0 && !answer->bad; count--)
	{
		const char *name;
		const char *value;
		size_t		name_len;
		size_t		value_len;
		int			code = read_configs(answer, &name, &name_len, &value, &value_len);
		TkTopicSurvey *topic = find_topic(&entries->asked, name, name_len);

		if (topic != NULL)
			entries->note(topic, code, value, value_len);
	}
	return 0;
}

static TkKafkaStatus
ask_for_entries(TkRpc *rpc, const char *what, TopicEntries *entries, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkRequest	request = {.api = &configs_api,.read = read_topic_entries,.result = entries};

	tk_put_i32(&request.body, entries->asked.n);
	for (int i = 0; i < entries->asked.n; i++)
		put_config_request(&request.body, RESOURCE_TOPIC, entries->asked.topics[i].topic, entries->entry);
	tk_put_i8(&request.body, 0);	/* no synonyms */
	return tk_call_request(rpc, what, &request, wait, error);
}

static void
note_cleanup(TkTopicSurvey *topic, int code, const char *value, size_t len)
{
	char		policy[64];

	topic->may_read_config = !is_denied(code);
	tk_printable(policy, sizeof(policy), value, len);
	topic->cleanup = code != 0 || value == NULL ? TK_CLEANUP_UNKNOWN :
		strstr(policy, "compact") != NULL ? TK_CLEANUP_COMPACT : TK_CLEANUP_DELETE;
	topic->expires = topic->cleanup != TK_CLEANUP_UNKNOWN && strstr(policy, "delete") != NULL;
}

TkKafkaStatus
tk_survey_reading_config(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	TopicEntries entries = {{topics, n}, "cleanup.policy", note_cleanup};

	return ask_for_entries(rpc, "asking for the configuration of topics", &entries, wait, error);
}

/* Returns 0 if the value is no number of replicas. */
static int
parse_replicas(const char *value, size_t len)
{
	char		digits[16];
	long		n;

	tk_printable(digits, sizeof(digits), value, len);
	n = strtol(digits, NULL, 10);
	return n > 0 && n <= INT16_MAX ? (int) n : 0;
}

static void
note_min_insync(TkTopicSurvey *topic, int code, const char *value, size_t len)
{
	if (code == 0 && value != NULL)
		topic->min_insync = parse_replicas(value, len);
}

/* This fills "min_insync" for the topics that exist, and tk_survey_creating() for the others. */
TkKafkaStatus
tk_survey_min_insync(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	TopicEntries entries = {{topics, n}, MIN_INSYNC, note_min_insync};

	return ask_for_entries(rpc, "asking for " MIN_INSYNC " of topics", &entries, wait, error);
}

static void
note_max_batch(TkTopicSurvey *topic, int code, const char *value, size_t len)
{
	char		digits[16];

	tk_printable(digits, sizeof(digits), value, len);
	topic->max_batch = code == 0 && digits[0] != '-' ? strtoul(digits, NULL, 10) : 0;
}

TkKafkaStatus
tk_survey_max_batch(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	TopicEntries entries = {{topics, n}, "max.message.bytes", note_max_batch};

	return ask_for_entries(rpc, "asking for the limits of topics", &entries, wait, error);
}

typedef struct BrokerConfig
{
	const char *entry;
	char	   *value;
	size_t		size;
} BrokerConfig;

static int
read_broker_config(TkAnswer *answer, void *arg)
{
	const BrokerConfig *config = arg;
	const char *name;
	const char *found;
	size_t		name_len;
	size_t		len;
	int			code;

	(void) tk_get_i32(answer);	/* throttle time */
	if (tk_get_count(answer, 11) != 1)
		answer->bad = true;
	code = read_configs(answer, &name, &name_len, &found, &len);
	if (found != NULL)
		tk_printable(config->value, config->size, found, len);
	return code;
}

/* Only a broker itself answers for its configuration.  The first one that is up stands for all. */
static TkStep
ask_broker_config(TkCall *call, void *config)
{
	TkMetadata	cluster = {.version = TK_METADATA_BASIC};
	TkStep		step = tk_metadata_ask(call, &cluster);
	int			n = step == TK_STEP_DONE ? cluster.nbrokers : 0;

	for (int i = 0; i < n && (i == 0 || step == TK_STEP_AGAIN); i++)
	{
		TkRequest	request = {
			.api = &configs_api,.read = read_broker_config,.result = config,.acl = "DescribeConfigs on the cluster"
		};
		char		id[16];

		snprintf(id, sizeof(id), "%d", cluster.brokers[i].id);
		tk_put_i32(&request.body, 1);
		put_config_request(&request.body, RESOURCE_BROKER, id, ((const BrokerConfig *) config)->entry);
		tk_put_i8(&request.body, 0);	/* no synonyms */
		step = tk_call_exchange(call, connect_briefly(call, &cluster.brokers[i]), &request);
		tk_buffer_free(&request.body);
	}
	tk_metadata_free(&cluster);
	return step;
}

TkKafkaStatus
tk_survey_broker_config(TkRpc *rpc, const char *entry, const TkKafkaWait *wait, char *value, size_t size,
						TkKafkaError *error)
{
	BrokerConfig config = {entry, value, size};
	char		what[100];

	value[0] = '\0';
	snprintf(what, sizeof(what), "asking for the broker's %s", entry);
	return tk_call_run(rpc, what, ask_broker_config, &config, wait, error);
}


/*
 * Replicas
 */

static int
compare_names(const void *a, const void *b)
{
	return strcmp(*(const char *const *) a, *(const char *const *) b);
}

/* This fills "replicas" for the topics that exist, and tk_survey_creating() for the others. */
TkKafkaStatus
tk_survey_replicas(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkTopicList names = {calloc((size_t) n + 1, sizeof(char *)), 0};
	TkMetadata	m = {.version = TK_METADATA_BASIC,.names = &names};
	TkKafkaStatus status;

	if (names.names == NULL)
		return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
	for (int i = 0; i < n; i++)
		names.names[i] = topics[i].topic;
	qsort(names.names, (size_t) n, sizeof(char *), compare_names);
	for (int i = 0; i < n; i++)
		if (i == 0 || strcmp(names.names[i], names.names[names.n - 1]) != 0)
			names.names[names.n++] = names.names[i];
	status = tk_call_run(rpc, "asking for the replicas of topics", tk_metadata_ask, &m, wait, error);
	for (int i = 0; i < n && status == TK_KAFKA_OK; i++)
	{
		int			index = tk_find_listed_topic(&names, topics[i].topic, strlen(topics[i].topic));
		int			replicas = m.topics[index].replicas;

		if (replicas > 0 && (topics[i].replicas == 0 || replicas < topics[i].replicas))
			topics[i].replicas = replicas;
	}
	tk_metadata_free(&m);
	free(names.names);
	return status;
}


/*
 * New topics
 */

/* Reads the configuration that a new topic would have, and returns its min.insync.replicas.  The array may be null. */
static int
read_new_configs(TkAnswer *answer)
{
	uint32_t	count;
	int			min_insync = 0;

	for (count = tk_get_uvarint(answer); count > 1 && !answer->bad; count--)
	{
		size_t		name_len;
		size_t		len;
		const char *name = tk_get_compact_string(answer, &name_len);
		const char *value = tk_get_compact_string(answer, &len);

		if (name != NULL && value != NULL && name_len == strlen(MIN_INSYNC) && memcmp(name, MIN_INSYNC, name_len) == 0)
			min_insync = parse_replicas(value, len);
		(void) tk_get_bytes(answer, 3); /* read-only, source, sensitive */
		tk_skip_tags(answer);
	}
	return min_insync;
}

static int
read_creations(TkAnswer *answer, void *asked)
{
	int			count;

	(void) tk_get_i32(answer);	/* throttle time */
	for (count = tk_get_compact_count(answer, 12); count > 0 && !answer->bad; count--)
	{
		size_t		len;
		const char *name = tk_get_compact_string(answer, &len);
		TkTopicSurvey *topic = find_topic(asked, name, len);
		int			code = tk_get_i16(answer);
		const char *why = tk_get_compact_string(answer, &len);
		int			replicas;
		int			min_insync;

		(void) tk_get_i32(answer);	/* partitions */
		replicas = tk_get_i16(answer);	/* -1 without the ACL DescribeConfigs */
		min_insync = read_new_configs(answer);
		tk_skip_tags(answer);
		if (topic == NULL)
			continue;
		if (replicas <= 0)
			replicas = topic->spec.replication_factor;
		if (code == 0 && replicas > 0)
			topic->replicas = replicas;
		if (code == 0)
			topic->min_insync = min_insync;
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
	return 0;
}

static TkStep
ask_controller(TkCall *call, void *request)
{
	TkMetadata	cluster = {.version = TK_METADATA_BASIC};
	TkStep		step = tk_metadata_ask(call, &cluster);
	TkConnection *c = NULL;

	for (int i = 0; i < cluster.nbrokers && step == TK_STEP_DONE; i++)
		if (cluster.brokers[i].id == cluster.controller || (c == NULL && i + 1 == cluster.nbrokers))
			c = tk_call_connect(call, &cluster.brokers[i].server, tk_call_left_ms(call));
	tk_metadata_free(&cluster);
	return step == TK_STEP_DONE ? tk_call_exchange(call, c, request) : step;
}

TkKafkaStatus
tk_survey_creating(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	Topics		asked = {topics, n};
	TkRequest	request = {.api = &create_api,.read = read_creations,.result = &asked};
	TkKafkaStatus status;
	int			i;
	int			j;

	tk_put_uvarint(&request.body, (uint32_t) n + 1);
	for (i = 0; i < n; i++)
	{
		const TkTopicSpec *spec = &topics[i].spec;

		tk_put_compact_string(&request.body, topics[i].topic);
		tk_put_i32(&request.body, spec->partitions);
		tk_put_i16(&request.body, (int16_t) spec->replication_factor);
		tk_put_uvarint(&request.body, 1);	/* an empty array: the cluster assigns the replicas */
		tk_put_uvarint(&request.body, (uint32_t) spec->nconfigs + 1);
		for (j = 0; j < spec->nconfigs; j++)
		{
			tk_put_compact_string(&request.body, spec->configs[j].name);
			tk_put_compact_string(&request.body, spec->configs[j].value);
			tk_put_uvarint(&request.body, 0);	/* no tags */
		}
		tk_put_uvarint(&request.body, 0);
	}
	tk_put_i32(&request.body, VALIDATION_MS);
	tk_put_i8(&request.body, 1);	/* validate only */
	tk_put_uvarint(&request.body, 0);

	status = tk_call_run(rpc, "asking for topics to create", ask_controller, &request, wait, error);
	tk_buffer_free(&request.body);
	return status;
}
