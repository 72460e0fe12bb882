/*
 * kafka_groups.c
 *	  Finds the consumer groups and share groups that have offsets in a topic.
 *
 * No request lists the groups of a topic.  So each broker lists the groups that it coordinates, and is then asked for
 * their offsets, for many groups at a time.  OffsetFetch knows nothing of share groups, which have a request of their
 * own.  Its answer has nearly the same form.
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
#define OFFSETS_STABLE		7
#define OFFSETS_OF_MANY		8
#define SHARES_WITH_LAG		1

/* One request asks about so many groups, or fewer if they would have more partitions together. */
#define GROUPS_AT_A_TIME		500
#define PARTITIONS_AT_A_TIME	20000

typedef struct Search
{
	const char *topic;
	int			partitions;
	TkConsumerGroups *found;
	TkConsumerGroup *asked;		/* the groups whose offsets are being read, sorted, and all of one type */
	int			nasked;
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

/* Does a string of an answer, which may be NULL, have this text? */
static bool
has_text(const char *string, size_t len, const char *text)
{
	return string != NULL && len == strlen(text) && memcmp(string, text, len) == 0;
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
		const char *protocol = tk_get_string(answer, &len);
		TkConsumerGroup group = {.is_share = has_text(protocol, len, "share")};
		const char *state = answer->dialect.version >= LIST_WITH_STATES ? tk_get_string(answer, &len) : NULL;

		tk_skip_tags(answer);
		answer->bad |= name == NULL;
		if (answer->bad)
			break;
		group.has_members = state != NULL && !has_text(state, len, "Empty") && !has_text(state, len, "Dead");
		if ((group.name = strndup(name, name_len)) == NULL)
			return fail_for_memory(search);
		groups[found->n++] = group;
	}
	return code;
}

/* Sorts groups by their type, and then by their name. */
static int
compare_groups(const void *a, const void *b)
{
	const TkConsumerGroup *one = a;
	const TkConsumerGroup *other = b;

	return one->is_share != other->is_share ? one->is_share - other->is_share : strcmp(one->name, other->name);
}

/* Can the request in this dialect ask about several groups of the type that the search is at? */
static bool
takes_many(const Search *search, TkDialect dialect)
{
	return search->asked->is_share || dialect.version >= OFFSETS_OF_MANY;
}

/* Writes the topic and its partitions, for one group. */
static void
write_partitions(TkQuestion *q, const Search *search)
{
	tk_question_count(q, 1);
	tk_question_string(q, search->topic);
	tk_question_count(q, search->partitions);
	for (int i = 0; i < search->partitions; i++)
		tk_put_i32(&q->body, i);
	tk_question_tags(q);
}

/*
 * Writes OffsetFetch or DescribeShareGroupOffsets.  A share group is asked for all its topics, because only that tells
 * one that has acknowledged no record yet from one that doesn't read the topic.
 */
static void
write_offsets(TkQuestion *q, const void *subject)
{
	const Search *search = subject;
	bool		has_many = takes_many(search, q->dialect);

	if (has_many)
		tk_question_count(q, search->nasked);
	for (int i = 0; i < search->nasked; i++)
	{
		tk_question_string(q, search->asked[i].name);
		if (search->asked->is_share)
			tk_question_count(q, -1);
		else
			write_partitions(q, search);
		if (has_many)
			tk_question_tags(q);
	}
	if (!search->asked->is_share && q->dialect.version >= OFFSETS_STABLE)
		tk_put_i8(&q->body, 0); /* don't wait for offsets in open transactions */
}

/* Stores an offset.  A group gets its array with its first one, so a group that doesn't read the topic has none. */
static void
note_offset(const Search *search, TkConsumerGroup *group, int32_t partition, int64_t offset)
{
	if ((offset < 0 && !group->is_share) || partition < 0 || partition >= search->partitions)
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

/* Reads what follows a partition's offset, and returns its error code. */
static int
read_partition_end(TkAnswer *answer, bool is_share)
{
	size_t		len;
	int			code;

	if (is_share || answer->dialect.version >= OFFSETS_WITH_EPOCHS)
		(void) tk_get_i32(answer);	/* leader epoch */
	if (!is_share)
		(void) tk_get_string(answer, &len); /* the consumer's own text */
	else if (answer->dialect.version >= SHARES_WITH_LAG)
		(void) tk_get_i64(answer);
	code = tk_get_i16(answer);
	if (is_share)
		(void) tk_get_string(answer, &len); /* the error's message */
	tk_skip_tags(answer);
	return code;
}

/*
 * Reads the offsets of one group, and returns its error code.  A share group has no offset for a partition without a
 * leader, and so seems to lag there.  Kafka doesn't find a group that was deleted since the listing.
 */
static int
read_group(TkAnswer *answer, const Search *search, TkConsumerGroup *group)
{
	size_t		len;
	int			code = 0;
	int			of_group;

	for (int t = tk_get_count(answer, 3); t > 0 && !answer->bad; t--)
	{
		const char *topic = tk_get_string(answer, &len);
		bool		is_wanted = has_text(topic, len, search->topic);

		if (group->is_share)
			(void) tk_get_bytes(answer, TK_TOPIC_ID_SIZE);
		for (int p = tk_get_count(answer, 16); p > 0 && !answer->bad; p--)
		{
			int32_t		partition = tk_get_i32(answer);
			int64_t		offset = tk_get_i64(answer);
			int			its = read_partition_end(answer, group->is_share);

			if (is_wanted)
				note_offset(search, group, partition, its == 0 ? offset : TK_UNTOLD);
			if (its != 0 && its != RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART && !group->is_share)
				code = its;
		}
		tk_skip_tags(answer);
	}
	of_group = tk_get_i16(answer);
	if (group->is_share)
		(void) tk_get_string(answer, &len); /* the error's message */
	code = of_group != 0 ? of_group : code;

	/* A share group can't read while the cluster has turned that feature off. */
	return code == RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND || (group->is_share && tk_is_unsupported(code)) ? 0 : code;
}

/* Reads a group's name, and returns that group.  An answer that names a group that wasn't asked about is bad. */
static TkConsumerGroup *
read_group_name(TkAnswer *answer, const Search *search)
{
	size_t		len;
	const char *name = tk_get_string(answer, &len);

	for (int i = 0; i < search->nasked; i++)
	{
		if (has_text(name, len, search->asked[i].name))
			return &search->asked[i];
	}
	answer->bad = true;
	return search->asked;
}

/* Reads the answer to write_offsets(), and returns the first error of a group. */
static int
read_offsets(TkAnswer *answer, void *arg)
{
	const Search *search = arg;
	int			code = 0;

	(void) tk_get_i32(answer);	/* throttle time */
	if (!takes_many(search, answer->dialect))
		return read_group(answer, search, search->asked);
	answer->bad |= tk_get_count(answer, 5) != search->nasked;
	for (int i = 0; i < search->nasked && !answer->bad; i++)
	{
		int			its = read_group(answer, search, read_group_name(answer, search));

		code = code != 0 ? code : its;
		tk_skip_tags(answer);
	}
	return code;
}

/* Reads the answer about ANY_GROUP.  A broker checks the ACL before it notices that it isn't the coordinator. */
static int
read_permission(TkAnswer *answer, void *search)
{
	int			code = read_offsets(answer, search);

	return tk_cause(code) == TK_CAUSE_AUTHORIZATION ? code : 0;
}

/* Fails unless we may describe any group. */
static TkStep
check_permission(TkCall *call, const Search *search)
{
	char		name[] = ANY_GROUP;
	TkConsumerGroup any = {.name = name};
	Search		trial = {.topic = search->topic,.partitions = 1,.asked = &any,.nasked = 1,.error = search->error};
	TkRequest	request = {
		.api = &tk_api_offset_fetch,.write = write_offsets,.subject = &trial,.read = read_permission,.result = &trial,
		.acl = GROUP_ACL
	};
	TkStep		step = tk_call_ask(call, &request);

	free(any.offsets);
	return step;
}

/* Asks for the offsets of the next groups from search->asked on, and sets search->nasked to their number. */
static TkStep
ask_for_offsets(TkCall *call, const TkBroker *broker, Search *search)
{
	const TkConsumerGroup *end = search->found->groups + search->found->n;
	const TkApi *api = search->asked->is_share ? &tk_api_share_offsets : &tk_api_offset_fetch;
	TkRequest	request = {
		.api = api,.write = write_offsets,.subject = search,.read = read_offsets,.result = search,.acl = GROUP_ACL
	};
	TkConnection *c = tk_call_connect(call, &broker->server, tk_call_left_ms(call));
	bool		has_many = c != NULL && takes_many(search, tk_dialect(api, tk_choose_version(&c->versions, api)));
	int64_t		asked_ms = tk_now_ms();
	TkStep		step;

	search->nasked = 1;
	while (has_many && search->nasked < GROUPS_AT_A_TIME &&
		   search->nasked < PARTITIONS_AT_A_TIME / search->partitions &&
		   search->asked + search->nasked < end && search->asked[search->nasked].is_share == search->asked->is_share)
		search->nasked++;
	step = tk_call_exchange(call, c, &request);

	/* The caller's time limits the brokers' silence, and not the number of groups. */
	if (step == TK_STEP_DONE)
		call->deadline.end_ms += tk_now_ms() - asked_ms;
	return step;
}

/* Appends the groups that a broker coordinates to search->found, with their offsets. */
static TkStep
search_broker(TkCall *call, const TkBroker *broker, Search *search)
{
	TkConsumerGroups *found = search->found;
	TkRequest	listing = {
		.api = &tk_api_list_groups,.write = write_listing,.read = read_listing,.result = search,.acl = GROUP_ACL
	};
	int			next = found->n;
	TkConnection *c = tk_call_connect(call, &broker->server, tk_call_left_ms(call));
	TkStep		step = tk_call_exchange(call, c, &listing);

	if (step == TK_STEP_DONE && found->n > next)
		qsort(found->groups + next, (size_t) (found->n - next), sizeof(TkConsumerGroup), compare_groups);
	for (; step == TK_STEP_DONE && next < found->n; next += search->nasked)
	{
		search->asked = &found->groups[next];
		step = ask_for_offsets(call, broker, search);
	}
	return step;
}

/* Makes one attempt at the whole search. */
static TkStep
search_brokers(TkCall *call, void *arg)
{
	Search	   *search = arg;
	TkMetadata	cluster = {.api = &tk_api_metadata};
	TkStep		step = tk_metadata_ask(call, &cluster);

	tk_free_groups(search->found);
	search->error = call->error;
	if (step == TK_STEP_DONE)
		step = check_permission(call, search);
	for (int b = 0; step == TK_STEP_DONE && b < cluster.nbrokers; b++)
		step = search_broker(call, &cluster.brokers[b], search);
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
