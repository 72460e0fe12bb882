/*
 * kafka_admin.c
 *	  The requests IncrementalAlterConfigs, CreatePartitions and DeleteRecords, each for one topic.
 */
#include <stdio.h>
#include <string.h>

#include "kafka/wire/kafka_admin.h"
#include "kafka/wire/kafka_markers.h"
#include "kafka/wire/kafka_metadata.h"

#define RESOURCE_TOPIC	2
#define CONFIG_SET		0
#define CONFIG_DELETE	1

/* How long a broker may wait for the other ones before it answers */
#define BROKER_MS		10000

typedef struct Change
{
	const char *topic;
	const TkTopicSpec *spec;
	bool		validate_only;
	char		reason[256];	/* the broker's text for a refusal */
} Change;

static int
read_verdict(TkAnswer *answer, Change *change)
{
	int			code = tk_get_i16(answer);
	size_t		len;
	const char *reason = tk_get_string(answer, &len);

	tk_printable(change->reason, sizeof(change->reason), reason, reason != NULL ? len : 0);
	return code;
}

static TkKafkaStatus
request_change(TkRpc *rpc, const char *doing, TkRequest *request, const TkKafkaWait *wait, TkKafkaError *error)
{
	const Change *change = request->subject;
	char		what[300];
	size_t		len;

	snprintf(what, sizeof(what), "%s topic \"%s\"", doing, change->topic);
	if (tk_call_run(rpc, what, tk_ask_controller, request, wait, error) == TK_KAFKA_OK || change->reason[0] == '\0')
		return error->status;
	len = strlen(error->message);
	snprintf(error->message + len, sizeof(error->message) - len, ": %s", change->reason);
	return error->status;
}

static void
write_settings(TkQuestion *q, const void *subject)
{
	const Change *change = subject;

	tk_question_count(q, 1);
	tk_put_i8(&q->body, RESOURCE_TOPIC);
	tk_question_string(q, change->topic);
	tk_question_count(q, change->spec->nconfigs);
	for (int i = 0; i < change->spec->nconfigs; i++)
	{
		const TkKafkaProperty *setting = &change->spec->configs[i];

		tk_question_string(q, setting->name);
		tk_put_i8(&q->body, setting->value != NULL ? CONFIG_SET : CONFIG_DELETE);
		tk_question_string(q, setting->value);
		tk_question_tags(q);
	}
	tk_question_tags(q);
	tk_put_i8(&q->body, change->validate_only ? 1 : 0);
}

static int
read_altered(TkAnswer *answer, void *change)
{
	size_t		len;
	int			code;

	(void) tk_get_i32(answer);	/* throttle time */
	answer->bad |= tk_get_count(answer, 5) != 1;
	code = read_verdict(answer, change);
	(void) tk_get_bytes(answer, 1); /* kind of resource */
	(void) tk_get_string(answer, &len);
	tk_skip_tags(answer);
	return code;
}

TkKafkaStatus
tk_rpc_alter_topic(TkRpc *rpc, const char *topic, const TkTopicSpec *spec, bool validate_only, const TkKafkaWait *wait,
				   TkKafkaError *error)
{
	Change		change = {topic, spec, validate_only, ""};
	TkRequest	request = {
		.api = &tk_api_alter_configs,.write = write_settings,.subject = &change,.read = read_altered,.result = &change,
		.acl = "AlterConfigs on the topic"
	};

	return request_change(rpc, "changing the settings of", &request, wait, error);
}

static void
write_partitions(TkQuestion *q, const void *subject)
{
	const Change *change = subject;

	tk_question_count(q, 1);
	tk_question_string(q, change->topic);
	tk_put_i32(&q->body, change->spec->partitions);
	tk_question_count(q, -1);	/* null: the cluster assigns the replicas */
	tk_question_tags(q);
	tk_put_i32(&q->body, BROKER_MS);
	tk_put_i8(&q->body, change->validate_only ? 1 : 0);
}

static int
read_widened(TkAnswer *answer, void *change)
{
	size_t		len;
	int			code;

	(void) tk_get_i32(answer);	/* throttle time */
	answer->bad |= tk_get_count(answer, 4) != 1;
	(void) tk_get_string(answer, &len);
	code = read_verdict(answer, change);
	tk_skip_tags(answer);
	return code;
}

TkKafkaStatus
tk_rpc_widen_topic(TkRpc *rpc, const char *topic, int partitions, bool validate_only, const TkKafkaWait *wait,
				   TkKafkaError *error)
{
	TkTopicSpec spec = {.partitions = partitions};
	Change		change = {topic, &spec, validate_only, ""};
	TkRequest	request = {
		.api = &tk_api_create_partitions,.write = write_partitions,.subject = &change,.read = read_widened,
		.result = &change,.acl = "Alter on the topic"
	};

	return request_change(rpc, "adding partitions to", &request, wait, error);
}

typedef struct Deletion
{
	TkMetadata	metadata;
	const int64_t *offsets;
	int			n;
	int32_t		leader;			/* that is being asked */
	int			asked;			/* partitions, in this attempt */
	bool		has_moved;		/* one of them has another leader by now */
} Deletion;

static bool
is_asked(const Deletion *deletion, const TkPartitionEnd *end)
{
	return end->leader == deletion->leader && end->partition >= 0 && end->partition < deletion->n;
}

static int
count_asked(const Deletion *deletion)
{
	int			n = 0;

	for (int i = 0; i < deletion->metadata.ends->n; i++)
		n += is_asked(deletion, &deletion->metadata.ends->ends[i]);
	return n;
}

static void
write_deletion(TkQuestion *q, const void *subject)
{
	const Deletion *deletion = subject;
	const TkPartitionEnds *ends = deletion->metadata.ends;

	tk_question_count(q, 1);
	tk_question_string(q, deletion->metadata.names->names[0]);
	tk_question_count(q, count_asked(deletion));
	for (int i = 0; i < ends->n; i++)
	{
		if (!is_asked(deletion, &ends->ends[i]))
			continue;
		tk_put_i32(&q->body, ends->ends[i].partition);
		tk_put_i64(&q->body, deletion->offsets[ends->ends[i].partition]);
		tk_question_tags(q);
	}
	tk_question_tags(q);
	tk_put_i32(&q->body, BROKER_MS);
}

static int
read_deleted(TkAnswer *answer, void *arg)
{
	Deletion   *deletion = arg;
	size_t		len;
	int			code = 0;

	(void) tk_get_i32(answer);	/* throttle time */
	answer->bad |= tk_get_count(answer, 3) != 1;
	(void) tk_get_string(answer, &len);
	for (int p = tk_get_count(answer, 14); p > 0 && !answer->bad; p--)
	{
		int			its;

		(void) tk_get_i32(answer);	/* partition */
		(void) tk_get_i64(answer);	/* its new start */
		its = tk_get_i16(answer);
		tk_skip_tags(answer);
		if (its == RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION || its == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART)
			deletion->has_moved = true;
		else if (its != 0)
			code = its;
	}
	tk_skip_tags(answer);
	return code;
}

static TkStep
delete_at_leaders(TkCall *call, void *arg)
{
	Deletion   *deletion = arg;
	TkMetadata *m = &deletion->metadata;
	TkStep		step = tk_metadata_ask(call, m);

	deletion->asked = 0;
	deletion->has_moved = false;
	for (int b = 0; step == TK_STEP_DONE && b < m->nbrokers; b++)
	{
		TkRequest	request = {
			.api = &tk_api_delete_records,.write = write_deletion,.subject = deletion,.read = read_deleted,
			.result = deletion,.acl = "Delete on the topic"
		};

		deletion->leader = m->brokers[b].id;
		deletion->asked += count_asked(deletion);
		if (count_asked(deletion) > 0)
			step = tk_call_exchange(call, tk_call_connect(call, &m->brokers[b].server, tk_call_left_ms(call)), &request);
	}
	if (step != TK_STEP_DONE || (deletion->asked == deletion->n && !deletion->has_moved))
		return step;
	(void) tk_trouble(&call->rpc->net, NULL, RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE, "a partition has no leader");
	return TK_STEP_AGAIN;
}

TkKafkaStatus
tk_rpc_delete_records(TkRpc *rpc, const char *topic, const int64_t *offsets, int n, const TkKafkaWait *wait,
					  TkKafkaError *error)
{
	TkTopicList names = {&topic, 1};
	TkPartitionEnds ends = {0};
	Deletion	deletion = {.metadata = {.api = &tk_api_metadata,.names = &names,.ends = &ends},.offsets = offsets,.n = n};
	char		what[300];
	TkKafkaStatus status;

	snprintf(what, sizeof(what), "removing records of topic \"%s\"", topic);
	status = tk_call_run(rpc, what, delete_at_leaders, &deletion, wait, error);
	tk_metadata_free(&deletion.metadata);
	tk_partition_ends_free(&ends);
	return status;
}
