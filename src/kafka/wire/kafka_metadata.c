/*
 * kafka_metadata.c
 *	  Writes the request Metadata and reads its answer.
 */
#include <stdlib.h>

#include "kafka/wire/kafka_metadata.h"

/* An entry takes more memory here than in the answer, so limit the number.  No real cluster has this many brokers. */
#define BROKERS_MAX 10000

/* The versions that have changed the messages */
#define OFFLINE_REPLICAS		5
#define LEADER_EPOCHS			7
#define PERMISSIONS				8
#define TOPIC_IDS				10
#define NO_CLUSTER_PERMISSIONS	11

typedef struct Reader
{
	TkMetadata *metadata;
	TkAnswer   *answer;
	bool		impossible;		/* a broker has an impossible address */
	TkKafkaError *error;
} Reader;

int
tk_find_listed_topic(const TkTopicList *topics, const char *name, size_t len)
{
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
	return -1;
}

static int
count_names(const TkMetadata *m)
{
	return m->names != NULL ? m->names->n : 0;
}

static bool
has_cluster_permissions(int version)
{
	return version >= PERMISSIONS && version < NO_CLUSTER_PERMISSIONS;
}

static void
write_request(TkQuestion *q, const void *metadata)
{
	static const char no_id[TK_TOPIC_ID_SIZE] = {0};
	const TkMetadata *m = metadata;

	tk_question_count(q, m->all_names != NULL ? -1 : count_names(m));
	for (int i = 0; i < count_names(m); i++)
	{
		if (q->dialect.version >= TOPIC_IDS)
			tk_buffer_append(&q->body, no_id, TK_TOPIC_ID_SIZE);
		tk_question_string(q, m->names->names[i]);
		tk_question_tags(q);
	}
	tk_put_i8(&q->body, 0);		/* don't create topics */
	if (has_cluster_permissions(q->dialect.version))
		tk_put_i8(&q->body, 0); /* don't tell our permissions on the cluster */
	if (q->dialect.version >= PERMISSIONS)
		tk_put_i8(&q->body, 0); /* nor on the topics */
}

/* Skips an array of brokers' ids, and returns its length. */
static int
skip_ids(const Reader *r)
{
	int			n = tk_get_count(r->answer, 4);

	(void) tk_get_bytes(r->answer, 4 * (size_t) n);
	return n;
}

/* Without memory the call fails, and the answer becomes bad, so that all loops end. */
static void *
check_memory(const Reader *r, void *allocated)
{
	if (allocated == NULL)
	{
		tk_fail(r->error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		r->answer->bad = true;
	}
	return allocated;
}

static void
read_brokers(Reader *r)
{
	TkMetadata *m = r->metadata;
	int			n = tk_get_count(r->answer, 11);

	r->answer->bad |= n > BROKERS_MAX;
	if (!r->answer->bad)
		m->brokers = check_memory(r, calloc((size_t) n + 1, sizeof(TkBroker)));
	while (m->nbrokers < n && !r->answer->bad)
	{
		TkBroker   *broker = &m->brokers[m->nbrokers++];
		const char *host;
		size_t		len;

		broker->id = tk_get_i32(r->answer);
		host = tk_get_string(r->answer, &len);
		r->impossible |= !tk_call_read_server(&broker->server, host, len, tk_get_i32(r->answer));
		(void) tk_get_string(r->answer, &len);	/* rack */
		tk_skip_tags(r->answer);
	}
}

static void
read_partitions(const Reader *r, int index)
{
	TkTopicMetadata *topic = &r->metadata->topics[index];
	TkPartitionEnds *ends = r->metadata->ends;
	int			version = r->answer->dialect.version;
	int			n = tk_get_count(r->answer, 14);

	topic->partitions = n;
	topic->epochs = n > 0 ? 0 : TK_UNTOLD;
	if (ends != NULL && n > 0)
	{
		size_t		size = ((size_t) ends->n + (size_t) n) * sizeof(TkPartitionEnd);
		TkPartitionEnd *grown = check_memory(r, realloc(ends->ends, size));

		if (grown == NULL)
			return;
		ends->ends = grown;
	}
	for (int i = 0; i < n && !r->answer->bad; i++)
	{
		TkPartitionEnd end = {index, 0, 0, TK_UNTOLD, TK_UNTOLD, TK_UNTOLD};
		int32_t		epoch;
		int			replicas;

		(void) tk_get_i16(r->answer);	/* an error, which the leader shows too */
		end.partition = tk_get_i32(r->answer);
		end.leader = tk_get_i32(r->answer);
		epoch = version >= LEADER_EPOCHS ? tk_get_i32(r->answer) : -1;
		replicas = skip_ids(r);
		(void) skip_ids(r);		/* those that are in sync */
		if (version >= OFFLINE_REPLICAS)
			(void) skip_ids(r); /* those that are offline */
		tk_skip_tags(r->answer);
		if (topic->replicas == 0 || replicas < topic->replicas)
			topic->replicas = replicas;
		if (topic->epochs != TK_UNTOLD)
			topic->epochs = end.leader < 0 ? TK_UNTOLD : topic->epochs + (epoch < 0 ? 0 : (int64_t) epoch + 1);
		if (ends != NULL)
			ends->ends[ends->n++] = end;
	}
}

/* Reads one topic of the answer.  An answer that names a topic that wasn't asked for is bad. */
static void
read_topic(const Reader *r)
{
	TkMetadata *m = r->metadata;
	int			code = tk_get_i16(r->answer);
	size_t		len;
	const char *name = tk_get_string(r->answer, &len);
	int			index = m->all_names != NULL ? 0 : tk_find_listed_topic(m->names, name, len);
	const char *id = r->answer->dialect.version >= TOPIC_IDS ? tk_get_bytes(r->answer, TK_TOPIC_ID_SIZE) : NULL;

	r->answer->bad |= index < 0 || name == NULL;
	if (r->answer->bad)
		return;
	if (m->all_names != NULL)
	{
		tk_buffer_append(m->all_names, name, len);
		tk_buffer_append(m->all_names, "", 1);
	}
	m->topics[index].code = code;
	if (id != NULL && code == 0)
		memcpy(m->topics[index].id, id, TK_TOPIC_ID_SIZE);
	(void) tk_get_bytes(r->answer, 1);	/* is it internal? */
	read_partitions(r, index);
	if (r->answer->dialect.version >= PERMISSIONS)
		(void) tk_get_i32(r->answer);
	tk_skip_tags(r->answer);
}

static void
read_cluster(Reader *r)
{
	char	   *cluster = r->metadata->cluster;
	size_t		len;
	const char *id = tk_get_string(r->answer, &len);

	cluster[0] = '\0';
	if (id == NULL || len >= TK_CLUSTER_ID_SIZE)
		return;
	for (size_t i = 0; i < len; i++)
	{
		if (id[i] < ' ' || id[i] > '~')
			return;
	}
	memcpy(cluster, id, len);
	cluster[len] = '\0';
}

static int
read_metadata(TkAnswer *answer, void *reader)
{
	Reader	   *r = reader;
	TkMetadata *m = r->metadata;
	int			n = count_names(m);

	r->answer = answer;
	m->topics = check_memory(r, calloc((size_t) n + 1, sizeof(TkTopicMetadata)));
	for (int i = 0; i < n && m->topics != NULL; i++)
		m->topics[i].epochs = TK_UNTOLD;
	(void) tk_get_i32(answer);	/* throttle time */
	read_brokers(r);
	read_cluster(r);
	m->controller = tk_get_i32(answer);
	if (m->all_names != NULL)
		n = tk_get_count(r->answer, 9);
	else if (tk_get_count(r->answer, 9) != n)
		answer->bad = true;
	for (int i = 0; i < n && m->topics != NULL && !answer->bad; i++)
		read_topic(r);
	if (has_cluster_permissions(answer->dialect.version))
		(void) tk_get_i32(answer);
	return 0;
}

TkStep
tk_metadata_ask(TkCall *call, void *metadata)
{
	TkMetadata *m = metadata;
	Reader		reader = {.metadata = m,.error = call->error};
	TkRequest	request = {
		.api = m->api,.transactional_id = m->transactional_id,.write = write_request,.subject = m,
		.read = read_metadata,.result = &reader
	};
	TkStep		step;

	tk_metadata_free(m);
	if (m->ends != NULL)
		m->ends->n = 0;
	if (m->all_names != NULL)
		tk_buffer_take_back(m->all_names, 0);
	step = tk_call_ask(call, &request);
	if (step != TK_STEP_DONE || (m->nbrokers > 0 && !reader.impossible))
		return step;

	/*
	 * Brokers that are fenced, or have just started, aren't listed.  Such a broker may not know the topics
	 * either.
	 */
	if (m->nbrokers == 0)
		(void) tk_trouble(&call->rpc->net, NULL, RD_KAFKA_RESP_ERR_BROKER_NOT_AVAILABLE,
						  "%s:%d: Metadata: no broker is in service", request.answered_by->server.host,
						  request.answered_by->server.port);
	else
		tk_bad_answer(&call->rpc->net, request.answered_by, m->api, "an impossible address");
	return TK_STEP_AGAIN;
}

TkStep
tk_ask_controller(TkCall *call, void *request)
{
	TkMetadata	cluster = {.api = &tk_api_metadata};
	TkStep		step = tk_metadata_ask(call, &cluster);
	TkConnection *c = NULL;

	for (int i = 0; i < cluster.nbrokers && step == TK_STEP_DONE; i++)
		if (cluster.brokers[i].id == cluster.controller || (c == NULL && i + 1 == cluster.nbrokers))
			c = tk_call_connect(call, &cluster.brokers[i].server, tk_call_left_ms(call));
	tk_metadata_free(&cluster);
	return step == TK_STEP_DONE ? tk_call_exchange(call, c, request) : step;
}

void
tk_metadata_free(TkMetadata *m)
{
	free(m->brokers);
	free(m->topics);
	m->brokers = NULL;
	m->topics = NULL;
	m->nbrokers = 0;
}
