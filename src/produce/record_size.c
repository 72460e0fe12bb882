/*
 * record_size.c
 *	  Lets kafka.produce() refuse a record at which its pipeline would stop.
 *
 * A record that fits Kafka's usual limit, and the lowest one that the worker has met, passes without a request.  For a
 * larger record the session asks Kafka for the topic's limit, because the worker may be paused or may not know the
 * topic yet.  The answer admits records for a minute.  Each refusal asks again, so a raised limit counts at once.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/spi.h"
#include "foreign/foreign.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"

#include "base/clock.h"
#include "options/properties.h"
#include "pipelines/definitions.h"
#include "produce/record_size.h"
#include "produce/size_limits.h"
#include "topics/cluster.h"
#include "topics/topic_plan.h"

/* librdkafka allows no limit below 1000 bytes. */
#define ALWAYS_FITS 900

#define ANSWER_LASTS_MS 60000

/* While Kafka doesn't answer, a topic is taken to allow what the pipeline asks for its new topics. */
#define ASSUMED_MAX_BATCH ((size_t) 8 * 1024 * 1024)

typedef struct HeadersSize
{
	size_t		bytes;
	int			n;
} HeadersSize;

typedef struct ProducedSize
{
	TkSpan		key;
	TkSpan		value;
	HeadersSize headers;
} ProducedSize;

typedef struct TopicLimit
{
	char		name[TK_TOPIC_MAX + 32];	/* hash key: "<server's OID> <topic>" */
	bool		is_answered;
	size_t		max_batch;		/* 0: Kafka doesn't tell it to the pipeline */
	int64		lasts_until_us;
} TopicLimit;

/* A rollback to a savepoint brings earlier headers back, so the largest ones of the transaction count. */
static HeadersSize transaction_headers;
static FullTransactionId headers_xid;

static TkSpan
measure_bytes(TkMessageBytes bytes)
{
	TkSpan		span = {0, bytes.len};

	return bytes.data != NULL ? span : TK_NULL_SPAN;
}

static HeadersSize
measure_headers(const TkBuffer *headers, int n)
{
	HeadersSize size = {0, n};
	size_t		at = 0;

	for (int i = 0; i < n && !headers->failed; i++)
	{
		TkMessageBytes name;
		TkMessageBytes value;

		tk_message_header(headers->data, &at, &name, &value);
		size.bytes += tk_header_size(name.len, measure_bytes(value));
	}
	return size;
}

static HeadersSize
get_transaction_headers(void)
{
	HeadersSize none = {0};

	return FullTransactionIdEquals(headers_xid, GetTopFullTransactionIdIfAny()) ? transaction_headers : none;
}

void
tk_note_transaction_headers(const TkBuffer *headers, int n)
{
	HeadersSize earlier = get_transaction_headers();
	HeadersSize size = measure_headers(headers, n);

	transaction_headers.bytes = Max(earlier.bytes, size.bytes);
	transaction_headers.n = Max(earlier.n, size.n);
	headers_xid = GetTopFullTransactionId();
}

/* A topic that is missing has the limit with which the worker would create it.  Returns false without an answer. */
static bool
survey_topic(TkCluster *cluster, const TkDefinition *d, TkTopicSurvey *topic)
{
	const TkPipelineOptions *options = tk_options_of(d);
	TkKafkaStatus status;
	TkKafkaError error;
	TkTopicPlan *plan;

	if (!tk_cluster_open(cluster, &error))
		return false;
	TK_ASK(cluster, status, &error, tk_survey_reading_config(cluster->rpc, topic, 1, &wait, &error));
	if (status != TK_KAFKA_OK || topic->settings.max_batch > 0 || !topic->may_read_config)
		return status == TK_KAFKA_OK;
	if (!options->create_topics)
		return false;
	plan = tk_begin_topic_plan(topic->topic, tk_wish_for_topic(d, options, topic->topic));
	TK_ASK(cluster, status, &error, tk_settle_topic_plans(cluster->rpc, list_make1(plan), &wait, &error));
	topic->settings = plan->survey.settings;
	return status == TK_KAFKA_OK && topic->settings.max_batch > 0;
}

/* Without an answer the previous one stays. */
static void
ask_for_limit(const TkDefinition *d, const char *name, TopicLimit *limit)
{
	TkCluster  *cluster = palloc0(sizeof(TkCluster));
	TkTopicSurvey topic = {.topic = name};

	cluster->server = d->server;
	cluster->user = d->owner;
	PG_TRY();
	{
		if (tk_may_ask_cluster(d) && survey_topic(cluster, d, &topic))
		{
			limit->is_answered = true;
			limit->max_batch = (size_t) topic.settings.max_batch;
		}
	}
	PG_FINALLY();
	{
		tk_cluster_close(cluster);
	}
	PG_END_TRY();
	limit->lasts_until_us = tk_deadline_in(ANSWER_LASTS_MS);
}

static TopicLimit *
enter_limit(Oid server, const char *topic)
{
	static HTAB *limits = NULL;
	HASHCTL		control = {.keysize = sizeof(((TopicLimit *) NULL)->name),.entrysize = sizeof(TopicLimit)};
	TopicLimit *limit;
	bool		found;

	if (limits == NULL)
		limits = hash_create("transactional_kafka limits of topics", 8, &control, HASH_ELEM | HASH_STRINGS);
	limit = hash_search(limits, psprintf("%u %s", server, topic), HASH_ENTER, &found);
	if (!found)
	{
		limit->is_answered = false;
		limit->max_batch = 0;
		limit->lasts_until_us = 0;
	}
	return limit;
}

static TkExcess
judge_size(const ProducedSize *size, const TkClientLimits *client, size_t max_batch, bool has_last)
{
	return tk_find_excess(client, max_batch, size->key, size->value, size->headers.bytes, size->headers.n, has_last);
}

static TkExcess
judge_by_limit(const ProducedSize *size, const TkDefinition *d, const TkClientLimits *client, const TopicLimit *limit)
{
	size_t		max_batch = limit->is_answered || !client->follows_topics ? limit->max_batch : ASSUMED_MAX_BATCH;

	return judge_size(size, client, max_batch, tk_options_of(d)->metadata_headers);
}

static const char *
propose_higher_limit(const TkDefinition *d, const char *topic, const TkClientLimits *client, const TopicLimit *limit,
					 TkExcess excess)
{
	size_t		needed = excess.size + TK_SIZE_MARGIN;

	if (excess.limit == client->record || excess.limit == client->queue)
		return psprintf("Send a smaller record, or raise the option \"%s\" of server %s.", excess.name,
						quote_identifier(d->server_name));
	if (!limit->is_answered)
		return psprintf("Kafka has not told the topic's limit. If the topic takes such records, set the option "
						"\"message.max.bytes\" of server %s to at least %zu.", quote_identifier(d->server_name), needed);
	if (limit->max_batch == 0)
		return "Send a smaller record, or let the pipeline read the topic's limit: it needs the ACL DescribeConfigs.";
	return psprintf("Send a smaller record, or give topic \"%s\" a max.message.bytes of at least %zu.", topic, needed);
}

/* Does the record fit Kafka's usual limit, or the lowest one that the worker has met? */
static bool
fits_known_limit(const ProducedSize *size, const TkClientLimits *client, const TkEntryCopy *pipeline)
{
	size_t		lowest = (size_t) pipeline->entry->batch_limit;

	return judge_size(size, client, lowest > 0 ? lowest : TK_USUAL_RECORD, true).name == NULL;
}

/* A pipeline with dead letters doesn't stop, and its owner has chosen them for such records. */
static void
check_large_record(const TkEntryCopy *pipeline, const TkKafkaConf *conf, const char *topic, const ProducedSize *size)
{
	const TkDefinition *d = tk_definition_by_id(pipeline->pipeline_id);
	TkClientLimits client;
	TopicLimit *limit;
	TkExcess	excess;

	if (d == NULL || tk_options_of(d)->undeliverable == TK_UNDELIVERABLE_DEAD_LETTER)
		return;
	client = tk_find_client_limits(tk_apply_compression(conf, tk_options_of(d)), false);
	if (fits_known_limit(size, &client, pipeline))
		return;
	limit = enter_limit(d->server, topic);
	if (tk_now_us() >= limit->lasts_until_us || judge_by_limit(size, d, &client, limit).name != NULL)
		ask_for_limit(d, topic, limit);
	excess = judge_by_limit(size, d, &client, limit);
	if (excess.name != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("the record is too large for topic \"%s\" of pipeline \"%s\"", topic, d->name),
				 errdetail("It has %zu bytes without Kafka's framing, and %s is %zu.", excess.size, excess.name,
						   excess.limit),
				 errhint("%s", propose_higher_limit(d, topic, &client, limit, excess))));
}

void
tk_check_record_size(const TkEntryCopy *pipeline, const char *topic, const TkProduced *message, const TkBuffer *headers)
{
	ProducedSize size = {measure_bytes(message->key), measure_bytes(message->value), get_transaction_headers()};
	HeadersSize own = measure_headers(headers, message->nheaders);
	const TkKafkaConf *conf;
	TkClientLimits client;
	Privileged	saved;

	size.headers.bytes += own.bytes;
	size.headers.n += own.n;
	if (size.key.len + size.value.len + size.headers.bytes <= ALWAYS_FITS)
		return;

	/*
	 * A record that fits uncompressed passes whichever codec the pipeline has, so it needs no look at the
	 * options.
	 */
	conf = tk_make_properties(GetForeignServer(pipeline->server)->options);
	client = tk_find_client_limits(conf, false);
	client.counts_compressed = false;
	if (fits_known_limit(&size, &client, pipeline))
		return;
	SPI_connect();
	tk_begin_privileged(&saved);
	check_large_record(pipeline, conf, topic, &size);
	tk_end_privileged(&saved);
	SPI_finish();
}
