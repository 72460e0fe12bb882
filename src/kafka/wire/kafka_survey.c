/*
 * kafka_survey.c
 *	  Asks a cluster what it is and what it allows us, and changes nothing there.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/ssl.h>

#include "kafka/wire/kafka_batches.h"
#include "kafka/wire/kafka_metadata.h"
#include "kafka/wire/kafka_survey.h"

#define BROKER_MS			2000	/* time for one of several brokers to answer */
#define VALIDATION_MS		5000	/* time for the controller to validate topics */

/* Kinds of resources in DescribeConfigs */
#define RESOURCE_TOPIC		2
#define RESOURCE_BROKER		4

/* The source of a setting that a topic has itself */
#define SOURCE_TOPIC		1

#define END_TXN_SINCE_4_0	5

/* Before version 2.1 librdkafka knows no higher versions of these requests. */
#define LIBRDKAFKA_2_1		0x020100ff
#define OLD_METADATA		4
#define OLD_LIST_OFFSETS	2

/* Before version 2.11.1 librdkafka recognizes a broker's features only by the versions that introduced them. */
#define LIBRDKAFKA_2_11_1	0x020b01ff
#define BATCHES_PRODUCE		3
#define BATCHES_FETCH		4


/*
 * Brokers
 */

static TkConnection *
connect_briefly(TkCall *call, const TkBroker *broker)
{
	int			left = tk_call_left_ms(call);

	return tk_call_connect(call, &broker->server, left < BROKER_MS ? left : BROKER_MS);
}

static bool
lacks(const TkVersions *versions, const TkApi *api)
{
	return tk_choose_version(versions, api) == TK_NO_VERSION;
}

/* The features that a pipeline needs are record batches, producer ids, and the handshake of a login by SASL. */
static bool
needs_newer_librdkafka(const TkVersions *v, bool has_sasl)
{
	if (rd_kafka_version() < LIBRDKAFKA_2_1 &&
		(v->lowest[tk_api_metadata.key] > OLD_METADATA || v->lowest[tk_api_list_offsets.key] > OLD_LIST_OFFSETS))
		return true;
	return rd_kafka_version() < LIBRDKAFKA_2_11_1 &&
		(v->lowest[tk_api_produce.key] > BATCHES_PRODUCE || v->lowest[tk_api_fetch.key] > BATCHES_FETCH ||
		 v->lowest[tk_api_init_producer_id.key] > 0 || (has_sasl && v->lowest[tk_api_sasl_handshake.key] > 0));
}

static unsigned
find_lacks(const TkVersions *v, bool has_sasl)
{
	unsigned	found = 0;

	if (lacks(v, &tk_api_init_producer_id) || lacks(v, &tk_api_add_partitions) || lacks(v, &tk_api_end_txn))
		found |= TK_LACKS_TRANSACTIONS;
	if (lacks(v, &tk_api_describe_transactions))
		found |= TK_LACKS_DESCRIBE_TRANSACTIONS;
	if (lacks(v, &tk_api_list_transactions))
		found |= TK_LACKS_LIST_TRANSACTIONS;
	if (tk_choose_version(v, &tk_api_metadata_ids) < tk_api_metadata_ids.preferred)
		found |= TK_LACKS_TOPIC_IDS;
	if (lacks(v, &tk_api_describe_configs))
		found |= TK_LACKS_DESCRIBE_CONFIGS;
	if (lacks(v, &tk_api_create_topics))
		found |= TK_LACKS_CREATE_TOPICS;
	if (needs_newer_librdkafka(v, has_sasl))
		found |= TK_LACKS_OLD_VERSIONS;

	/* Up to version 2.17 at least, librdkafka knows only version 0 of AddPartitionsToTxn. */
	if (v->lowest[tk_api_add_partitions.key] > 0)
		found |= TK_LACKS_FIRST_ADD_PARTITIONS;
	return found;
}

/* An open connection has the broker's answer to ApiVersions. */
static void
survey_broker(TkCall *call, const TkBroker *broker, TkBrokerSurvey *found)
{
	TkClient   *trouble = &call->rpc->net.trouble;
	const TkConnection *c;

	memset(found, 0, sizeof(*found));
	snprintf(found->address, sizeof(found->address), "%s:%d", broker->server.host, broker->server.port);
	trouble->trouble_code = 0;
	c = connect_briefly(call, broker);
	found->reached = c != NULL;
	if (c == NULL)
	{
		snprintf(found->problem, sizeof(found->problem), "%s", trouble->trouble_code ? trouble->trouble : "no answer");
		return;
	}
	found->lacks = find_lacks(&c->versions, call->rpc->net.sasl != TK_SASL_NONE);
	found->since_4_0 = c->versions.beyond[tk_api_end_txn.key] > END_TXN_SINCE_4_0;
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
	TkMetadata	cluster = {.api = &tk_api_metadata};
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
tk_survey_doubts_scram(const TkRpc *rpc)
{
	return (rpc->net.sasl == TK_SASL_SCRAM_SHA_256 || rpc->net.sasl == TK_SASL_SCRAM_SHA_512) &&
		rd_kafka_version() < TK_SCRAM_MENDED;
}

/* A broker's versions don't tell whether it checks the whole nonce, so this tries it. */
TkKafkaStatus
tk_survey_old_scram(const TkRpc *rpc, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkRpc	   *other = tk_rpc_clone(rpc);
	TkMetadata	cluster = {.api = &tk_api_metadata};
	TkKafkaStatus status;

	if (other == NULL)
		return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
	other->net.repeats_nonce = true;
	other->next_server = rpc->next_server;
	status = tk_call_run(other, "logging in as librdkafka does", tk_metadata_ask, &cluster, wait, error);
	tk_metadata_free(&cluster);
	tk_rpc_destroy(other);
	return status;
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

/* A request without a record is never valid, so an existing topic doesn't change. */
static void
write_produce(TkQuestion *q, const void *subject)
{
	const Topics *asked = subject;

	tk_question_string(q, NULL);	/* no transactional id */
	tk_put_i16(&q->body, -1);	/* acknowledged by all replicas */
	tk_put_i32(&q->body, 1000);
	tk_question_count(q, asked->n);
	for (int i = 0; i < asked->n; i++)
	{
		tk_question_string(q, asked->topics[i].topic);
		tk_question_count(q, 1);
		tk_put_i32(&q->body, 0);	/* partition */
		tk_question_bytes(q, "", 0);	/* records */
		tk_question_tags(q);
		tk_question_tags(q);
	}
}

/* Reads what an answer says about a topic and its only partition up to the error code.  NULL: the answer is bad. */
static TkTopicSurvey *
read_only_partition(TkAnswer *answer, const Topics *asked, int *code)
{
	size_t		len;
	const char *name = tk_get_string(answer, &len);
	TkTopicSurvey *topic = find_topic(asked, name, len);

	answer->bad |= tk_get_count(answer, 22) != 1 || topic == NULL;
	(void) tk_get_i32(answer);	/* partition */
	*code = tk_get_i16(answer);
	return answer->bad ? NULL : topic;
}

static void
skip_record_errors(TkAnswer *answer)
{
	size_t		len;

	for (int n = tk_get_count(answer, 6); n > 0 && !answer->bad; n--)
	{
		(void) tk_get_i32(answer);	/* the record's index */
		(void) tk_get_string(answer, &len);
		tk_skip_tags(answer);
	}
	(void) tk_get_string(answer, &len); /* a message for all of them */
}

static int
read_produced(TkAnswer *answer, void *asked)
{
	for (int count = tk_get_count(answer, 6); count > 0; count--)
	{
		int			code;
		TkTopicSurvey *topic = read_only_partition(answer, asked, &code);

		if (topic == NULL)
			break;
		(void) tk_get_i64(answer);	/* offset */
		(void) tk_get_i64(answer);	/* append time */
		if (answer->dialect.version >= 5)
			(void) tk_get_i64(answer);	/* log start offset */
		if (answer->dialect.version >= 8)
			skip_record_errors(answer);
		tk_skip_tags(answer);
		tk_skip_tags(answer);
		topic->may_write = !is_denied(code);
		topic->exists = topic->may_write && tk_cause(code) != TK_CAUSE_NO_TOPIC;
	}
	(void) tk_get_i32(answer);	/* throttle time */
	return 0;
}

TkKafkaStatus
tk_survey_writing(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	Topics		asked = {topics, n};
	TkRequest	request = {
		.api = &tk_api_produce,.write = write_produce,.subject = &asked,.read = read_produced,.result = &asked
	};

	return tk_call_request(rpc, "asking for topics to write to", &request, wait, error);
}

/* No topic has such an offset, so no record is read. */
static void
write_fetch(TkQuestion *q, const void *subject)
{
	const Topics *asked = subject;

	tk_write_fetch_head(q, asked->n, 1);
	for (int i = 0; i < asked->n; i++)
		tk_write_fetched_partition(q, asked->topics[i].topic, 0, INT64_MAX, 1);
	tk_write_fetch_tail(q);
}

static int
read_fetched(TkAnswer *answer, void *asked)
{
	(void) tk_get_i32(answer);	/* throttle time */
	if (answer->dialect.version >= 7)
		(void) tk_get_bytes(answer, 6); /* the session's error and id */
	for (int count = tk_get_count(answer, 6); count > 0; count--)
	{
		int			code;
		TkTopicSurvey *topic = read_only_partition(answer, asked, &code);
		size_t		len;

		if (topic == NULL)
			break;
		topic->may_read = !is_denied(code);
		(void) tk_read_fetched_partition(answer, &len);
	}
	return 0;
}

TkKafkaStatus
tk_survey_reading(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	Topics		asked = {topics, n};
	TkRequest	request = {
		.api = &tk_api_fetch,.write = write_fetch,.subject = &asked,.read = read_fetched,.result = &asked
	};

	return tk_call_request(rpc, "asking for topics to read", &request, wait, error);
}


/*
 * Configurations
 */

/* A string in an answer */
typedef struct Text
{
	const char *data;
	size_t		len;
} Text;

static int
count_asked_settings(const TkTopicSurvey *topic)
{
	return topic != NULL && topic->told != NULL ? topic->spec.nconfigs : 0;
}

/* A value that is secret or too long stays untold. */
static void
note_asked_setting(TkTopicSurvey *topic, Text name, Text value)
{
	for (int i = 0; i < count_asked_settings(topic); i++)
	{
		const char *asked = topic->spec.configs[i].name;
		TkToldSetting *told = &topic->told[i];

		if (name.data == NULL || name.len != strlen(asked) || memcmp(name.data, asked, name.len) != 0)
			continue;
		told->is_told = value.data != NULL && value.len < sizeof(told->value);
		if (told->is_told)
			tk_printable(told->value, sizeof(told->value), value.data, value.len);
	}
}

/*
 * Reads one result into *settings.  *first: the value of its first entry, whose data may be NULL.  asked: NULL for a
 * broker's result.
 */
static int
read_configs(TkAnswer *answer, const Topics *asked, Text *resource, Text *first, TkTopicSettings *settings)
{
	int			code = tk_get_i16(answer);
	TkTopicSurvey *topic;
	size_t		len;
	int			n;

	first->data = NULL;
	first->len = 0;
	(void) tk_get_string(answer, &len); /* the error's message */
	(void) tk_get_bytes(answer, 1); /* kind of resource */
	resource->data = tk_get_string(answer, &resource->len);
	topic = asked != NULL ? find_topic(asked, resource->data, resource->len) : NULL;
	for (n = tk_get_count(answer, 9); n > 0 && !answer->bad; n--)
	{
		Text		name;
		Text		value;
		const char *flags;
		int			synonyms;

		name.data = tk_get_string(answer, &name.len);
		value.data = tk_get_string(answer, &value.len);
		if (first->data == NULL)
			*first = value;
		if (code == 0)
		{
			tk_note_topic_setting(settings, name.data, name.len, value.data, value.len);
			note_asked_setting(topic, name, value);
		}
		flags = tk_get_bytes(answer, 3);	/* read-only, source, sensitive */
		settings->has_own |= flags != NULL && flags[1] == SOURCE_TOPIC;
		for (synonyms = tk_get_count(answer, 4); synonyms > 0 && !answer->bad; synonyms--)
		{
			(void) tk_get_string(answer, &len);
			(void) tk_get_string(answer, &len);
			(void) tk_get_bytes(answer, 1);
			tk_skip_tags(answer);
		}
		if (answer->dialect.version >= 3)
		{
			(void) tk_get_bytes(answer, 1); /* type */
			(void) tk_get_string(answer, &len); /* documentation */
		}
		tk_skip_tags(answer);
	}
	tk_skip_tags(answer);
	return code;
}

static void
write_no_extras(TkQuestion *q)
{
	tk_put_i8(&q->body, 0);		/* no synonyms */
	if (q->dialect.version >= 3)
		tk_put_i8(&q->body, 0); /* no documentation */
}

/* Writes the names of the settings that are asked for.  A null array asks for all. */
static void
write_setting_names(TkQuestion *q, const TkTopicSurvey *topic)
{
	if (topic->reads_all)
	{
		tk_question_count(q, -1);
		return;
	}
	tk_question_count(q, TK_TOPIC_SETTINGS + count_asked_settings(topic));
	for (int i = 0; i < TK_TOPIC_SETTINGS; i++)
		tk_question_string(q, tk_name_topic_setting(i));
	for (int i = 0; i < count_asked_settings(topic); i++)
		tk_question_string(q, topic->spec.configs[i].name);
}

static void
write_topic_configs(TkQuestion *q, const void *subject)
{
	const Topics *asked = subject;

	tk_question_count(q, asked->n);
	for (int i = 0; i < asked->n; i++)
	{
		tk_put_i8(&q->body, RESOURCE_TOPIC);
		tk_question_string(q, asked->topics[i].topic);
		write_setting_names(q, &asked->topics[i]);
		tk_question_tags(q);
	}
	write_no_extras(q);
}

static int
read_topic_configs(TkAnswer *answer, void *asked)
{
	int			count;

	(void) tk_get_i32(answer);	/* throttle time */
	for (count = tk_get_count(answer, 7); count > 0 && !answer->bad; count--)
	{
		Text		name;
		Text		first;
		TkTopicSettings settings = {0};
		int			code = read_configs(answer, asked, &name, &first, &settings);
		TkTopicSurvey *topic = find_topic(asked, name.data, name.len);

		if (topic == NULL)
			continue;
		topic->may_read_config = !is_denied(code);
		topic->settings = settings;
	}
	return 0;
}

TkKafkaStatus
tk_survey_reading_config(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	Topics		asked = {topics, n};
	TkRequest	request = {
		.api = &tk_api_describe_configs,.write = write_topic_configs,.subject = &asked,
		.read = read_topic_configs,.result = &asked
	};

	return tk_call_request(rpc, "asking for the configuration of topics", &request, wait, error);
}

typedef struct BrokerConfig
{
	const char *entry;
	char	   *value;
	size_t		size;
	int32_t		broker;			/* the one that is asked */
} BrokerConfig;

static void
write_broker_config(TkQuestion *q, const void *subject)
{
	const BrokerConfig *config = subject;
	char		id[16];

	snprintf(id, sizeof(id), "%d", config->broker);
	tk_question_count(q, 1);
	tk_put_i8(&q->body, RESOURCE_BROKER);
	tk_question_string(q, id);
	tk_question_count(q, 1);
	tk_question_string(q, config->entry);
	tk_question_tags(q);
	write_no_extras(q);
}

static int
read_broker_config(TkAnswer *answer, void *arg)
{
	const BrokerConfig *config = arg;
	Text		name;
	Text		value;
	TkTopicSettings unused = {0};
	int			code;

	(void) tk_get_i32(answer);	/* throttle time */
	if (tk_get_count(answer, 7) != 1)
		answer->bad = true;
	code = read_configs(answer, NULL, &name, &value, &unused);
	if (value.data != NULL)
		tk_printable(config->value, config->size, value.data, value.len);
	return code;
}

/* Only a broker itself answers for its configuration.  The first one that is up stands for all. */
static TkStep
ask_broker_config(TkCall *call, void *config)
{
	TkMetadata	cluster = {.api = &tk_api_metadata};
	TkStep		step = tk_metadata_ask(call, &cluster);
	int			n = step == TK_STEP_DONE ? cluster.nbrokers : 0;

	for (int i = 0; i < n && (i == 0 || step == TK_STEP_AGAIN); i++)
	{
		TkRequest	request = {
			.api = &tk_api_describe_configs,.write = write_broker_config,.subject = config,
			.read = read_broker_config,.result = config,.acl = "DescribeConfigs on the cluster"
		};

		((BrokerConfig *) config)->broker = cluster.brokers[i].id;
		step = tk_call_exchange(call, connect_briefly(call, &cluster.brokers[i]), &request);
	}
	tk_metadata_free(&cluster);
	return step;
}

TkKafkaStatus
tk_survey_broker_config(TkRpc *rpc, const char *entry, const TkKafkaWait *wait, char *value, size_t size,
						TkKafkaError *error)
{
	BrokerConfig config = {entry, value, size, 0};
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
	TkMetadata	m = {.api = &tk_api_metadata,.names = &names};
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

		topics[i].partitions = m.topics[index].partitions;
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

/* Reads the configuration that a new topic would have.  The array may be null. */
static void
read_new_configs(TkAnswer *answer, TkTopicSettings *settings)
{
	for (int count = tk_get_nullable_count(answer, 6); count > 0 && !answer->bad; count--)
	{
		size_t		name_len;
		size_t		len;
		const char *name = tk_get_string(answer, &name_len);
		const char *value = tk_get_string(answer, &len);

		tk_note_topic_setting(settings, name, name_len, value, len);
		(void) tk_get_bytes(answer, 3); /* read-only, source, sensitive */
		tk_skip_tags(answer);
	}
}

static int
read_creations(TkAnswer *answer, void *asked)
{
	int			count;

	(void) tk_get_i32(answer);	/* throttle time */
	for (count = tk_get_count(answer, 6); count > 0 && !answer->bad; count--)
	{
		size_t		len;
		const char *name = tk_get_string(answer, &len);
		TkTopicSurvey *topic = find_topic(asked, name, len);
		int			code;
		const char *why;
		int			partitions = -1;
		int			replicas = -1;
		TkTopicSettings settings = {0};

		if (answer->dialect.version >= 7)
			(void) tk_get_bytes(answer, TK_TOPIC_ID_SIZE);
		code = tk_get_i16(answer);
		why = tk_get_string(answer, &len);
		if (answer->dialect.version >= 5)
		{
			partitions = tk_get_i32(answer);
			replicas = tk_get_i16(answer);	/* -1 without the ACL DescribeConfigs */
			read_new_configs(answer, &settings);
		}
		tk_skip_tags(answer);
		if (topic == NULL)
			continue;
		if (replicas <= 0)
			replicas = topic->spec.replication_factor;
		if (code == 0 && replicas > 0)
			topic->replicas = replicas;
		if (code == 0)
		{
			topic->partitions = partitions > 0 ? partitions : topic->spec.partitions;
			topic->settings = settings;
		}
		topic->exists |= code == RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS;
		topic->may_create = !is_denied(code);
		topic->refusal[0] = '\0';
		topic->refusal_code = 0;
		if (code == 0 || is_denied(code) || code == RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS)
			continue;
		topic->refusal_code = code;
		topic->refused = code == RD_KAFKA_RESP_ERR_INVALID_REPLICATION_FACTOR ? "topic_replication_factor" :
			code == RD_KAFKA_RESP_ERR_INVALID_PARTITIONS ? "topic_partitions" :
			code == RD_KAFKA_RESP_ERR_INVALID_CONFIG ? "topic_config" : NULL;
		if (why != NULL && len > 0)
			tk_printable(topic->refusal, sizeof(topic->refusal), why, len);
		else
			snprintf(topic->refusal, sizeof(topic->refusal), "%s", rd_kafka_err2str(code));
	}
	return 0;
}

static void
write_creations(TkQuestion *q, const void *subject)
{
	const Topics *asked = subject;

	tk_question_count(q, asked->n);
	for (int i = 0; i < asked->n; i++)
	{
		const TkTopicSpec *spec = &asked->topics[i].spec;

		tk_question_string(q, asked->topics[i].topic);
		tk_put_i32(&q->body, spec->partitions);
		tk_put_i16(&q->body, (int16_t) spec->replication_factor);
		tk_question_count(q, 0);	/* the cluster assigns the replicas */
		tk_question_count(q, spec->nconfigs);
		for (int j = 0; j < spec->nconfigs; j++)
		{
			tk_question_string(q, spec->configs[j].name);
			tk_question_string(q, spec->configs[j].value);
			tk_question_tags(q);
		}
		tk_question_tags(q);
	}
	tk_put_i32(&q->body, VALIDATION_MS);
	tk_put_i8(&q->body, 1);		/* validate only */
}

TkKafkaStatus
tk_survey_creating(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait, TkKafkaError *error)
{
	Topics		asked = {topics, n};
	TkRequest	request = {
		.api = &tk_api_create_topics,.write = write_creations,.subject = &asked,.read = read_creations,.result = &asked
	};

	return tk_call_run(rpc, "asking for topics to create", tk_ask_controller, &request, wait, error);
}
