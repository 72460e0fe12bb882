/*
 * kafka_metadata.c
 *	  Writes the request Metadata and reads its answer, in versions 4, 7 and 10.
 *
 * Version 7 adds the leader's epoch and the offline replicas to a partition.  Version 10 adds the ids of topics and our
 * permissions, and is flexible: it has compact strings and arrays, and tags after each structure.
 */
#include <stdlib.h>

#include "kafka/wire/kafka_metadata.h"

/* An entry takes more memory here than in the answer, so limit the number.  No real cluster has this many brokers. */
#define BROKERS_MAX 10000

typedef struct Reader
{
	TkMetadata *metadata;
	TkAnswer   *answer;
	bool		flexible;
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

static void
put_request(TkBuffer *body, const TkMetadata *m, bool flexible)
{
	static const char zeros[TK_TOPIC_ID_SIZE] = {0};

	if (flexible)
		tk_put_uvarint(body, (uint32_t) count_names(m) + 1);
	else
		tk_put_i32(body, count_names(m));
	for (int i = 0; i < count_names(m); i++)
	{
		if (flexible)
		{
			tk_buffer_append(body, zeros, TK_TOPIC_ID_SIZE);
			tk_put_compact_string(body, m->names->names[i]);
			tk_put_uvarint(body, 0);	/* no tags */
		}
		else
			tk_put_string(body, m->names->names[i]);
	}
	tk_put_i8(body, 0);			/* don't create topics */
	if (flexible)
		tk_buffer_append(body, zeros, 3);	/* no permissions on the cluster or on topics, and no tags */
}

static int
get_count(const Reader *r, size_t element_min)
{
	return r->flexible ? tk_get_compact_count(r->answer, element_min) : tk_get_count(r->answer, element_min);
}

static const char *
get_string(const Reader *r, size_t *len)
{
	return r->flexible ? tk_get_compact_string(r->answer, len) : tk_get_string(r->answer, len);
}

/* Skips the end of a structure in the flexible version: some bytes, and the tags. */
static void
skip_end(const Reader *r, size_t bytes)
{
	if (!r->flexible)
		return;
	(void) tk_get_bytes(r->answer, bytes);
	tk_skip_tags(r->answer);
}

/* Skips an array of brokers' ids, and returns its length. */
static int
skip_ids(const Reader *r)
{
	int			n = get_count(r, 4);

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
	int			n = get_count(r, 11);

	r->answer->bad |= n > BROKERS_MAX;
	if (!r->answer->bad)
		m->brokers = check_memory(r, calloc((size_t) n + 1, sizeof(TkBroker)));
	while (m->nbrokers < n && !r->answer->bad)
	{
		TkBroker   *broker = &m->brokers[m->nbrokers++];
		const char *host;
		size_t		len;

		broker->id = tk_get_i32(r->answer);
		host = get_string(r, &len);
		r->impossible |= !tk_call_read_server(&broker->server, host, len, tk_get_i32(r->answer));
		(void) get_string(r, &len); /* rack */
		skip_end(r, 0);
	}
}

static void
read_partitions(const Reader *r, int index)
{
	TkTopicMetadata *topic = &r->metadata->topics[index];
	TkPartitionEnds *ends = r->metadata->ends;
	bool		has_epochs = r->metadata->version >= TK_METADATA_EPOCHS;
	int			n = get_count(r, 18);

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
		epoch = has_epochs ? tk_get_i32(r->answer) : -1;
		replicas = skip_ids(r);
		(void) skip_ids(r);		/* those that are in sync */
		if (has_epochs)
			(void) skip_ids(r); /* those that are offline */
		skip_end(r, 0);
		if (topic->replicas == 0 || replicas < topic->replicas)
			topic->replicas = replicas;
		if (topic->epochs != TK_UNTOLD)
			topic->epochs = end.leader < 0 || epoch < 0 ? TK_UNTOLD : topic->epochs + epoch + 1;
		if (ends != NULL)
			ends->ends[ends->n++] = end;
	}
}

/* An answer that names another topic is bad. */
static void
read_topic(const Reader *r)
{
	int			code = tk_get_i16(r->answer);
	size_t		len;
	const char *name = get_string(r, &len);
	int			index = tk_find_listed_topic(r->metadata->names, name, len);
	const char *id = r->metadata->version >= TK_METADATA_IDS ? tk_get_bytes(r->answer, TK_TOPIC_ID_SIZE) : NULL;

	r->answer->bad |= index < 0;
	if (r->answer->bad)
		return;
	r->metadata->topics[index].code = code;
	if (id != NULL && code == 0)
		memcpy(r->metadata->topics[index].id, id, TK_TOPIC_ID_SIZE);
	(void) tk_get_bytes(r->answer, 1);	/* is it internal? */
	read_partitions(r, index);
	skip_end(r, 4);				/* permissions */
}

static void
read_cluster(Reader *r)
{
	char	   *cluster = r->metadata->cluster;
	size_t		len;
	const char *id = get_string(r, &len);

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
	if (get_count(r, 9) != n)
		answer->bad = true;
	for (int i = 0; i < n && m->topics != NULL && !answer->bad; i++)
		read_topic(r);
	skip_end(r, 4);				/* permissions */
	return 0;
}

TkStep
tk_metadata_ask(TkCall *call, void *metadata)
{
	TkMetadata *m = metadata;
	Reader		reader = {.metadata = m,.flexible = m->version >= TK_METADATA_IDS,.error = call->error};
	TkApi		api = {3, m->version, reader.flexible, "Metadata", TK_BUFFER_MAX};
	TkRequest	request = {.api = &api,.transactional_id = m->transactional_id,.read = read_metadata,.result = &reader};
	TkStep		step;

	if (m->version == TK_METADATA_BASIC)
		api.answer_max = TK_LARGE_ANSWER;
	tk_metadata_free(m);
	if (m->ends != NULL)
		m->ends->n = 0;
	put_request(&request.body, m, reader.flexible);
	step = tk_call_ask(call, &request);
	tk_buffer_free(&request.body);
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
		tk_bad_answer(&call->rpc->net, request.answered_by, &api, "an impossible address");
	return TK_STEP_AGAIN;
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
