/*
 * kafka_groups.c
 *	  Finds the consumer groups that have committed offsets in a topic.
 *
 * No request lists the groups of a topic.  So each broker lists the groups that it coordinates, and is then asked for
 * the offsets of each of them.
 */
#include <stdlib.h>
#include <string.h>

#include "kafka/wire/kafka_groups.h"
#include "kafka/wire/kafka_metadata.h"

/* Only an ACL for all groups covers this name. */
#define ANY_GROUP "~any group"
#define GROUP_ACL "Describe on all groups"

/* The versions that have changed the messages */
#define LIST_WITH_STATES	4
#define OFFSETS_WITH_EPOCHS	5

typedef struct Search
{
	const char *topic;
	int			partitions;
	TkConsumerGroups *found;
	TkConsumerGroup *asked;		/* whose offsets are being read */
	TkKafkaError *error;
} Search;

static void
free_group(TkConsumerGroup *group)
{
	free(group->name);
	free(group->offsets);
}

void
tk_free_groups(TkConsumerGroups *found)
{
	for (int i = 0; i < found->n; i++)
		free_group(&found->groups[i]);
	free(found->groups);
	found->groups = NULL;
	found->n = 0;
}

static int
fail_for_memory(const Search *search)
{
	(void) tk_fail(search->error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
	return 0;
}

static void
write_listing(TkQuestion *q, const void *unused)
{
	if (q->dialect.version >= LIST_WITH_STATES)
		tk_question_count(q, 0);	/* all states */
}

static bool
is_state(const char *state, size_t len, const char *name)
{
	return len == strlen(name) && memcmp(state, name, len) == 0;
}

/* Appends the broker's groups to search->found. */
static int
read_listing(TkAnswer *answer, void *arg)
{
	const Search *search = arg;
	TkConsumerGroups *found = search->found;
	TkConsumerGroup *groups;
	int			code;
	int			count;

	(void) tk_get_i32(answer);	/* throttle time */
	code = tk_get_i16(answer);
	count = tk_get_count(answer, 3);
	if ((groups = realloc(found->groups, ((size_t) found->n + (size_t) count + 1) * sizeof(TkConsumerGroup))) == NULL)
		return fail_for_memory(search);
	found->groups = groups;
	for (; count > 0 && !answer->bad; count--)
	{
		size_t		name_len;
		size_t		len;
		const char *name = tk_get_string(answer, &name_len);
		const char *state;
		TkConsumerGroup group = {0};

		(void) tk_get_string(answer, &len); /* type of protocol */
		state = answer->dialect.version >= LIST_WITH_STATES ? tk_get_string(answer, &len) : NULL;
		tk_skip_tags(answer);
		answer->bad |= name == NULL;
		if (answer->bad)
			break;
		group.has_members = state != NULL && !is_state(state, len, "Empty") && !is_state(state, len, "Dead");
		if ((group.name = strndup(name, name_len)) == NULL)
			return fail_for_memory(search);
		groups[found->n++] = group;
	}
	return code;
}

static void
write_offsets(TkQuestion *q, const void *subject)
{
	const Search *search = subject;

	tk_question_string(q, search->asked != NULL ? search->asked->name : ANY_GROUP);
	tk_question_count(q, 1);
	tk_question_string(q, search->topic);
	tk_question_count(q, search->partitions);
	for (int i = 0; i < search->partitions; i++)
		tk_put_i32(&q->body, i);
	tk_question_tags(q);
}

/* A group gets its array with its first offset, so one without any in the topic has none. */
static void
note_offset(const Search *search, int32_t partition, int64_t offset)
{
	TkConsumerGroup *group = search->asked;

	if (group == NULL || offset < 0 || partition < 0 || partition >= search->partitions)
		return;
	if (group->offsets == NULL)
	{
		if ((group->offsets = calloc((size_t) search->partitions, sizeof(int64_t))) == NULL)
		{
			(void) fail_for_memory(search);
			return;
		}
		for (int i = 0; i < search->partitions; i++)
			group->offsets[i] = TK_UNTOLD;
	}
	group->offsets[partition] = offset;
}

/* Kafka doesn't find a group that was deleted since the listing, or that is a share group. */
static int
read_offsets(TkAnswer *answer, void *arg)
{
	const Search *search = arg;
	size_t		len;
	int			code = 0;
	int			of_group;

	(void) tk_get_i32(answer);	/* throttle time */
	for (int t = tk_get_count(answer, 3); t > 0 && !answer->bad; t--)
	{
		(void) tk_get_string(answer, &len);
		for (int p = tk_get_count(answer, 16); p > 0 && !answer->bad; p--)
		{
			int32_t		partition = tk_get_i32(answer);
			int			its;

			note_offset(search, partition, tk_get_i64(answer));
			if (answer->dialect.version >= OFFSETS_WITH_EPOCHS)
				(void) tk_get_i32(answer);
			(void) tk_get_string(answer, &len); /* the consumer's own text */
			its = tk_get_i16(answer);
			code = its != 0 && its != RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART ? its : code;
			tk_skip_tags(answer);
		}
		tk_skip_tags(answer);
	}
	of_group = tk_get_i16(answer);
	code = of_group != 0 ? of_group : code;

	/* A broker checks the ACL before it notices that it isn't the coordinator of ANY_GROUP. */
	if (search->asked == NULL)
		return tk_cause(code) == TK_CAUSE_AUTHORIZATION ? code : 0;
	return code == RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND ? 0 : code;
}

static TkStep
ask_broker(TkCall *call, const TkBroker *broker, TkRequest *request)
{
	return tk_call_exchange(call, tk_call_connect(call, &broker->server, tk_call_left_ms(call)), request);
}

static TkStep
search_brokers(TkCall *call, void *arg)
{
	Search	   *search = arg;
	TkConsumerGroups *found = search->found;
	TkMetadata	cluster = {.api = &tk_api_metadata};
	TkRequest	listing = {
		.api = &tk_api_list_groups,.write = write_listing,.read = read_listing,.result = search,.acl = GROUP_ACL
	};
	TkRequest	offsets = {
		.api = &tk_api_offset_fetch,.write = write_offsets,.subject = search,.read = read_offsets,.result = search,
		.acl = GROUP_ACL
	};
	TkStep		step = tk_metadata_ask(call, &cluster);

	tk_free_groups(found);
	search->error = call->error;
	search->asked = NULL;
	if (step == TK_STEP_DONE)
		step = tk_call_ask(call, &offsets);
	for (int b = 0; step == TK_STEP_DONE && b < cluster.nbrokers; b++)
	{
		int			first = found->n;

		step = ask_broker(call, &cluster.brokers[b], &listing);
		for (int i = first; step == TK_STEP_DONE && i < found->n; i++)
		{
			search->asked = &found->groups[i];
			step = ask_broker(call, &cluster.brokers[b], &offsets);
		}
	}
	tk_metadata_free(&cluster);
	return step;
}

TkKafkaStatus
tk_rpc_find_groups(TkRpc *rpc, const char *topic, int partitions, const TkKafkaWait *wait, TkConsumerGroups *found,
				   TkKafkaError *error)
{
	Search		search = {.topic = topic,.partitions = partitions,.found = found};
	TkKafkaStatus status = tk_call_run(rpc, "asking for the offsets of consumer groups", search_brokers, &search, wait,
									   error);
	int			kept = 0;

	for (int i = 0; i < found->n; i++)
	{
		if (found->groups[i].offsets != NULL)
			found->groups[kept++] = found->groups[i];
		else
			free_group(&found->groups[i]);
	}
	found->n = kept;
	return status;
}
