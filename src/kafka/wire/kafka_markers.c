/*
 * kafka_markers.c
 *	  The requests by which missing transaction markers are found and written.
 *
 * The versions of InitProducerId and AddPartitionsToTxn are those of the older transaction protocol, which librdkafka
 * uses too.  With it a producer keeps its epoch from one transaction to the next.
 */
#include <stdlib.h>

#include "kafka/wire/kafka_call.h"
#include "kafka/wire/kafka_markers.h"

#define LATEST_OFFSET	(-1)
#define CLIENT_REPLICA	(-1)	/* the replica id of a request that isn't a follower's */

static const TkApi list_offsets_api = {2, 2, false, "ListOffsets", TK_BUFFER_MAX};
static const TkApi metadata_api = {3, 7, false, "Metadata", TK_BUFFER_MAX};
static const TkApi init_api = {22, 1, false, "InitProducerId", TK_SMALL_ANSWER};
static const TkApi add_api = {24, 1, false, "AddPartitionsToTxn", TK_BUFFER_MAX};

/* What an answer to Metadata is read into */
typedef struct Leaders
{
	const TkTopicList *topics;
	int64_t    *epochs;			/* may be NULL */
	TkPartitionEnds *ends;		/* may be NULL; then the brokers aren't kept either */
	TkBroker   *brokers;
	int			nbrokers;
} Leaders;

/* Reads a topic's name, and returns its index in the list.  An answer that names another topic is bad. */
static int
read_topic(TkAnswer *answer, const TkTopicList *topics)
{
	size_t		len;
	const char *name = tk_get_string(answer, &len);
	int			low = 0;
	int			high = name != NULL && memchr(name, '\0', len) == NULL ? topics->n : 0;

	while (low < high)
	{
		int			middle = low + (high - low) / 2;
		int			order = strncmp(topics->names[middle], name, len);

		if (order == 0 && topics->names[middle][len] == '\0')
			return middle;
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	answer->bad = true;
	return 0;
}

static TkStep
fail_memory(TkCall *call)
{
	tk_fail(call->error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
	return TK_STEP_STOP;
}


/*
 * Metadata
 */

static void
put_topics(TkBuffer *body, const TkTopicList *topics)
{
	tk_put_i32(body, topics->n);
	for (int i = 0; i < topics->n; i++)
		tk_put_string(body, topics->names[i]);
	tk_put_i8(body, 0);			/* don't create topics */
}

/* Returns false if there is no memory. */
static bool
read_brokers(TkAnswer *answer, Leaders *leaders)
{
	int			n = tk_get_count(answer, 12);

	if (leaders->ends != NULL && (leaders->brokers = calloc((size_t) n + 1, sizeof(TkBroker))) == NULL)
		return false;
	for (int i = 0; i < n && !answer->bad; i++)
	{
		TkBroker	broker;
		size_t		len;
		const char *host;

		broker.id = tk_get_i32(answer);
		host = tk_get_string(answer, &len);
		answer->bad |= !tk_call_read_server(&broker.server, host, len, tk_get_i32(answer));
		(void) tk_get_string(answer, &len); /* rack */
		if (leaders->brokers != NULL)
			leaders->brokers[leaders->nbrokers++] = broker;
	}
	return true;
}

/* Reads the partitions of a topic.  Returns false if there is no memory. */
static bool
read_partitions(TkAnswer *answer, int topic, Leaders *leaders)
{
	TkPartitionEnds *ends = leaders->ends;
	int			n = tk_get_count(answer, 26);
	int64_t		sum = n > 0 ? 0 : TK_UNTOLD;

	if (ends != NULL && n > 0)
	{
		TkPartitionEnd *grown = realloc(ends->ends, ((size_t) ends->n + (size_t) n) * sizeof(TkPartitionEnd));

		if (grown == NULL)
			return false;
		ends->ends = grown;
	}
	for (int i = 0; i < n && !answer->bad; i++)
	{
		TkPartitionEnd end = {topic, 0, 0, TK_UNTOLD, TK_UNTOLD};
		int32_t		epoch;

		(void) tk_get_i16(answer);	/* an error, which the leader shows too */
		end.partition = tk_get_i32(answer);
		end.leader = tk_get_i32(answer);
		epoch = tk_get_i32(answer);
		for (int list = 0; list < 3; list++)	/* all replicas, those in sync, those offline */
			(void) tk_get_bytes(answer, 4 * (size_t) tk_get_count(answer, 4));
		sum = sum == TK_UNTOLD || end.leader < 0 || epoch < 0 ? TK_UNTOLD : sum + epoch + 1;
		if (ends != NULL)
			ends->ends[ends->n++] = end;
	}
	if (leaders->epochs != NULL)
		leaders->epochs[topic] = sum;
	return true;
}

static TkStep
read_leaders(TkCall *call, TkConnection *c, TkAnswer *answer, Leaders *leaders)
{
	size_t		len;
	int			n;
	int			unready = 0;

	(void) tk_get_i32(answer);	/* throttle time */
	if (!read_brokers(answer, leaders))
		return fail_memory(call);
	(void) tk_get_string(answer, &len); /* cluster id */
	(void) tk_get_i32(answer);	/* controller */
	n = tk_get_count(answer, 9);
	answer->bad |= n != leaders->topics->n;
	for (int i = 0; i < n && !answer->bad; i++)
	{
		int			code = tk_get_i16(answer);
		int			topic = read_topic(answer, leaders->topics);

		(void) tk_get_bytes(answer, 1); /* is it internal? */
		if (!answer->bad && !read_partitions(answer, topic, leaders))
			return fail_memory(call);
		if (code != 0 && code != RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART &&
			code != RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED)
			unready = code;
	}
	if (!tk_call_accept(call, c, &metadata_api, answer))
		return TK_STEP_AGAIN;
	if (unready == 0)
		return TK_STEP_DONE;
	(void) tk_trouble(&call->rpc->net, NULL, unready, "Metadata: %s", rd_kafka_err2str(unready));
	return TK_STEP_AGAIN;
}

TkKafkaStatus
tk_rpc_leader_epochs(TkRpc *rpc, const char *id, const TkTopicList *topics, const TkKafkaWait *wait, int64_t *epochs,
					 TkKafkaError *error)
{
	Leaders		leaders = {topics, epochs, NULL, NULL, 0};
	TkBuffer	body = {0};
	TkCall		call;
	TkStep		step;

	for (int i = 0; i < topics->n; i++)
		epochs[i] = TK_UNTOLD;
	put_topics(&body, topics);
	tk_call_begin(&call, rpc, "asking for the leaders of topics", wait, error);
	do
	{
		TkConnection *c;
		TkAnswer	answer;

		step = tk_call_ask_coordinator(&call, id, &metadata_api, &body, &c, &answer);
		if (step == TK_STEP_DONE)
			step = read_leaders(&call, c, &answer, &leaders);
	} while (step == TK_STEP_AGAIN && tk_call_again(&call));
	tk_buffer_free(&body);
	return call.error->status;
}


/*
 * Lists of partitions in requests
 */

/* Returns the index after the last partition of the topic that ends->ends[first] belongs to. */
static int
skip_topic(const TkPartitionEnds *ends, int first)
{
	int			i = first;

	while (i < ends->n && ends->ends[i].topic == ends->ends[first].topic)
		i++;
	return i;
}

/* Appends the partitions, grouped by topic.  For ListOffsets each is followed by the offset that is wanted. */
static void
put_partitions(TkBuffer *body, const TkTopicList *topics, const TkPartitionEnds *ends, bool latest)
{
	int			ntopics = 0;

	for (int i = 0; i < ends->n; i = skip_topic(ends, i))
		ntopics++;
	tk_put_i32(body, ntopics);
	for (int i = 0; i < ends->n;)
	{
		int			next = skip_topic(ends, i);

		tk_put_string(body, topics->names[ends->ends[i].topic]);
		tk_put_i32(body, next - i);
		for (; i < next; i++)
		{
			tk_put_i32(body, ends->ends[i].partition);
			if (latest)
				tk_put_i64(body, LATEST_OFFSET);
		}
	}
}


/*
 * ListOffsets
 */

static int
compare_partitions(const void *a, const void *b)
{
	const TkPartitionEnd *x = a;
	const TkPartitionEnd *y = b;

	if (x->topic != y->topic)
		return x->topic < y->topic ? -1 : 1;
	return (x->partition > y->partition) - (x->partition < y->partition);
}

static int
compare_leaders(const void *a, const void *b)
{
	const TkPartitionEnd *x = a;
	const TkPartitionEnd *y = b;

	if (x->leader != y->leader)
		return x->leader < y->leader ? -1 : 1;
	return compare_partitions(a, b);
}

/* Asks a broker for the high watermarks, or the last stable offsets, of the partitions that it leads. */
static TkStep
list_offsets(TkCall *call, const TkBroker *broker, const TkTopicList *topics, const TkPartitionEnds *its, bool stable)
{
	TkBuffer   *body = &call->rpc->body;
	TkConnection *c = tk_call_connect(call, &broker->server, tk_call_left_ms(call));
	TkAnswer	answer;

	if (c == NULL)
		return TK_STEP_AGAIN;
	tk_buffer_reset(body, TK_SMALL_ANSWER);
	tk_put_i32(body, CLIENT_REPLICA);
	tk_put_i8(body, stable ? 1 : 0);	/* isolation level */
	put_partitions(body, topics, its, true);
	if (!tk_call_send(call, c, &list_offsets_api, &answer))
		return TK_STEP_AGAIN;
	(void) tk_get_i32(&answer); /* throttle time */
	for (int t = tk_get_count(&answer, 6); t > 0 && !answer.bad; t--)
	{
		TkPartitionEnd key = {read_topic(&answer, topics), 0, 0, 0, 0};

		for (int p = tk_get_count(&answer, 22); p > 0 && !answer.bad; p--)
		{
			TkPartitionEnd *end;
			int			code;
			int64_t		offset;

			key.partition = tk_get_i32(&answer);
			code = tk_get_i16(&answer);
			(void) tk_get_i64(&answer); /* timestamp */
			offset = tk_get_i64(&answer);
			end = bsearch(&key, its->ends, (size_t) its->n, sizeof(key), compare_partitions);
			if (end == NULL || code != 0 || offset < 0)
				continue;
			if (!stable)
				end->high = offset;
			else if (end->high != TK_UNTOLD)
				end->stable = offset;
		}
	}
	return tk_call_accept(call, c, &list_offsets_api, &answer) ? TK_STEP_DONE : TK_STEP_AGAIN;
}

static TkStep
ask_leaders(TkCall *call, const Leaders *leaders)
{
	TkPartitionEnds *ends = leaders->ends;
	TkStep		step = TK_STEP_DONE;

	if (ends->n == 0)
		return step;
	qsort(ends->ends, (size_t) ends->n, sizeof(TkPartitionEnd), compare_leaders);
	for (int b = 0; b < leaders->nbrokers && step == TK_STEP_DONE; b++)
	{
		const TkBroker *broker = &leaders->brokers[b];
		TkPartitionEnds its = {NULL, 0};

		for (int i = 0; i < ends->n; i++)
			if (ends->ends[i].leader == broker->id && its.n++ == 0)
				its.ends = &ends->ends[i];
		if (its.n == 0)
			continue;
		step = list_offsets(call, broker, leaders->topics, &its, false);
		if (step == TK_STEP_DONE)
			step = list_offsets(call, broker, leaders->topics, &its, true);
	}
	qsort(ends->ends, (size_t) ends->n, sizeof(TkPartitionEnd), compare_partitions);
	return step;
}

static TkStep
find_ends_once(TkCall *call, const TkTopicList *topics, TkPartitionEnds *ends)
{
	TkRpc	   *rpc = call->rpc;
	Leaders		leaders = {topics, NULL, ends, NULL, 0};
	TkConnection *c;
	TkAnswer	answer;
	TkStep		step;

	ends->n = 0;
	tk_buffer_reset(&rpc->body, TK_SMALL_ANSWER);
	put_topics(&rpc->body, topics);
	c = tk_call_ask_any(call, &metadata_api, &answer);
	if (c == NULL)
		return TK_STEP_AGAIN;
	step = read_leaders(call, c, &answer, &leaders);
	if (step == TK_STEP_DONE)
		step = ask_leaders(call, &leaders);
	free(leaders.brokers);
	return step;
}

TkKafkaStatus
tk_rpc_partition_ends(TkRpc *rpc, const TkTopicList *topics, const TkKafkaWait *wait, TkPartitionEnds *ends,
					  TkKafkaError *error)
{
	TkCall		call;

	tk_call_begin(&call, rpc, "asking for the ends of partitions", wait, error);
	while (find_ends_once(&call, topics, ends) == TK_STEP_AGAIN && tk_call_again(&call))
		continue;
	return call.error->status;
}

void
tk_partition_ends_free(TkPartitionEnds *ends)
{
	free(ends->ends);
	ends->ends = NULL;
	ends->n = 0;
}


/*
 * InitProducerId and AddPartitionsToTxn
 */

static TkStep
init_once(TkCall *call, const char *id, const TkBuffer *body, TkProducerId *producer)
{
	TkConnection *c;
	TkAnswer	answer;
	int			code;
	TkStep		step = tk_call_ask_coordinator(call, id, &init_api, body, &c, &answer);

	if (step != TK_STEP_DONE)
		return step;
	(void) tk_get_i32(&answer); /* throttle time */
	code = tk_get_i16(&answer);
	producer->id = tk_get_i64(&answer);
	producer->epoch = tk_get_i16(&answer);
	if (!tk_call_accept(call, c, &init_api, &answer))
		return TK_STEP_AGAIN;
	if (code == 0)
		return TK_STEP_DONE;
	return tk_call_coordinator_refused(call, id, c, &init_api, code, "Write on the transactional id");
}

TkKafkaStatus
tk_rpc_init(TkRpc *rpc, const char *id, int timeout_ms, const TkKafkaWait *wait, TkProducerId *producer,
			TkKafkaError *error)
{
	TkBuffer	body = {0};
	TkCall		call;

	tk_put_string(&body, id);
	tk_put_i32(&body, timeout_ms);
	tk_call_begin(&call, rpc, "fencing", wait, error);
	if (init_once(&call, id, &body, producer) == TK_STEP_AGAIN)
		tk_gave_up(&rpc->net.trouble, &call.deadline, call.what, call.error);
	tk_buffer_free(&body);
	return call.error->status;
}

static TkStep
add_once(TkCall *call, const char *id, const TkBuffer *body)
{
	TkConnection *c;
	TkAnswer	answer;
	size_t		len;
	int			code = 0;
	TkStep		step = tk_call_ask_coordinator(call, id, &add_api, body, &c, &answer);

	if (step != TK_STEP_DONE)
		return step;
	(void) tk_get_i32(&answer); /* throttle time */
	for (int t = tk_get_count(&answer, 6); t > 0 && !answer.bad; t--)
	{
		(void) tk_get_string(&answer, &len);
		for (int p = tk_get_count(&answer, 6); p > 0 && !answer.bad; p--)
		{
			int			its;

			(void) tk_get_i32(&answer);
			its = tk_get_i16(&answer);

			/* If one partition fails, the others say only that they weren't tried. */
			if (its != 0 && (code == 0 || code == RD_KAFKA_RESP_ERR_OPERATION_NOT_ATTEMPTED))
				code = its;
		}
	}
	if (!tk_call_accept(call, c, &add_api, &answer))
		return TK_STEP_AGAIN;
	if (code == 0)
		return TK_STEP_DONE;
	return tk_call_coordinator_refused(call, id, c, &add_api, code, "Write on the topic");
}

TkKafkaStatus
tk_rpc_add(TkRpc *rpc, const char *id, TkProducerId producer, const TkTopicList *topics,
		   const TkPartitionEnds *partitions, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkBuffer	body = {0};
	TkCall		call;

	tk_put_string(&body, id);
	tk_put_i64(&body, producer.id);
	tk_put_i16(&body, producer.epoch);
	put_partitions(&body, topics, partitions, false);
	tk_call_begin(&call, rpc, "opening a transaction without records", wait, error);
	while (add_once(&call, id, &body) == TK_STEP_AGAIN && tk_call_again(&call))
		continue;
	tk_buffer_free(&body);
	return call.error->status;
}
