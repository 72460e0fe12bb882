/*
 * topic_ids.c
 *	  Notices that a topic was deleted, has got more partitions or has another cleanup.policy.
 *
 * A producer notices a deletion only if it writes to the topic before and after, and the other changes look harmless to
 * it.  So the topic's id, partitions and policy are stored with its first records.  A thread asks for them from time to
 * time.  A start also waits for ids and partitions, because it is about to create missing topics and to spread keys.
 * New values are stored in the same transaction as their warnings, so a crash loses none of them.
 *
 * An id means something only in its cluster, so the cluster's id is stored too.  A start that finds another cluster has
 * written nothing there yet, and so can tell a copy, as MirrorMaker makes it, from a new topic by its records.  Only
 * kafka.verify() can tell whether the copy is complete.
 *
 * A broker without topic ids still shows all of this, except that a topic was created again between two questions.
 *
 * The thread also asks for the settings by which records are refused before they are sent.  These matter for topics
 * without a record too, because that may be the reason why they have none.
 *
 * If the settings show the short segment.ms of a rebuild that was cut off, the worker resets it.
 *
 * Between these polls the thread asks only whether Kafka answers and where the partitions end, for blockages.c.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/uuid.h"

#include "base/failpoint.h"
#include "emit/topics.h"
#include "kafka/wire/kafka_admin.h"
#include "kafka/wire/kafka_markers.h"
#include "kafka/wire/kafka_segments.h"
#include "kafka/wire/kafka_topic_ids.h"
#include "protocol/outside.h"
#include "protocol/patience.h"
#include "protocol/start.h"
#include "protocol/watermarks.h"
#include "publishing/sent_table.h"
#include "tables/table_topic.h"
#include "topics/short_segments.h"
#include "worker/blockages.h"
#include "worker/topic_ids.h"
#include "worker/topic_warnings.h"

/* How often the topics are asked about, unless the server has the option topic.metadata.refresh.interval.ms */
#define REFRESH_MS TK_PAUSE(45000)

/* How long a start waits for the answer */
#define START_PATIENCE_US INT64CONST(30000000)

/* For so long after a topic has got a new id, missing answers are blamed on that. */
#define REMADE_US INT64CONST(60000000)

typedef struct WrittenTopic
{
	char		name[TK_TOPIC_MAX + 1]; /* hash key */
	bool		told;			/* the id is known */
	pg_uuid_t	id;				/* zeros: the topic was found deleted */
	char		cluster[TK_CLUSTER_ID_SIZE];	/* where it has that id; "": not known */
	int			partitions;		/* 0: not known */
	TkCleanup	cleanup;
	bool		knows_expiry;
	bool		expires;		/* it had a retention when it was last asked about */
	bool		config_denied;	/* brokers log each refusal, so this process doesn't ask again */
	TkTopicChange change;		/* until that is stored */
} WrittenTopic;

static TkRpc *rpc = NULL;		/* NULL: Kafka can't be asked */
static HTAB *written = NULL;
static List *unstored = NIL;	/* of WrittenTopic, in the pipeline's context; it may have one twice */
static int64 due_us = PG_INT64_MAX;
static int64 ends_due_us = PG_INT64_MAX;
static bool has_new_loss = false;	/* a producer has found one */
static const WrittenTopic *remade = NULL;	/* the last topic that has got a new id while the worker ran */
static int64 remade_us;			/* when the worker saw that id */

static TkTopicPoll topic_poll;	/* "ids" is not NULL while its thread has not been joined */
static bool poll_is_outdated;	/* newer answers were taken since it began */

static WrittenTopic *
enter_topic(const char *name)
{
	HASHCTL		control = {.keysize = TK_TOPIC_MAX + 1,.entrysize = sizeof(WrittenTopic),.hcxt = tk_pipeline->context};
	WrittenTopic *topic;
	bool		found;

	if (written == NULL)
		written = hash_create("transactional_kafka topic ids", 16, &control, HASH_ELEM | HASH_STRINGS | HASH_CONTEXT);
	topic = hash_search(written, name, HASH_ENTER, &found);
	if (!found)
		memset((char *) topic + sizeof(topic->name), 0, sizeof(WrittenTopic) - sizeof(topic->name));
	return topic;
}

static void
note_unstored(WrittenTopic *topic)
{
	MemoryContext caller = MemoryContextSwitchTo(tk_pipeline->context);

	if (unstored == NIL || llast(unstored) != topic)
		unstored = lappend(unstored, topic);
	MemoryContextSwitchTo(caller);
}

/* ----------------------------------------------------------------
 * Asking
 * ----------------------------------------------------------------
 */

static void
log_missing_ids(void)
{
	static bool logged = false;

	if (!logged)
		ereport(LOG,
				(errmsg("pipeline \"%s\" gets no ids of topics from Kafka",
						NameStr(tk_pipeline->entry->name)),
				 errdetail("That needs version 10 of the request Metadata. "
						   "The pipeline may not notice that a topic was deleted and created again.")));
	logged = true;
}

/*
 * A topic that was found deleted has its warning already when it is created again.  While brokers are upgraded, some
 * tell ids and others don't, so a placeholder matches every id.
 */
static void
note_id(WrittenTopic *topic, const TkTopicId *answer)
{
	if (tk_is_placeholder_id(answer->id))
	{
		log_missing_ids();
		if (topic->told && tk_is_topic_id(topic->id.data))
			return;
	}
	else if (topic->told && tk_is_placeholder_id(topic->id.data) && tk_is_topic_id(answer->id))
		topic->told = false;
	if (topic->told && memcmp(topic->id.data, answer->id, UUID_LEN) == 0)
		return;
	if (!tk_is_topic_id(answer->id))
		topic->change.loss = "was deleted";
	else if (topic->told && tk_is_topic_id(topic->id.data))
		topic->change.loss = "was deleted and created again";
	if (topic->told && tk_is_topic_id(answer->id) && tk_is_running())
	{
		remade = topic;
		remade_us = tk_now_us();
	}
	if (topic->told || topic->change.loss != NULL)
	{
		topic->partitions = 0;
		topic->cleanup = TK_CLEANUP_UNKNOWN;
		tk_forget_offsets(topic->name);
	}
	topic->told = true;
	memcpy(topic->id.data, answer->id, UUID_LEN);
	note_unstored(topic);
}

static void
note_cluster(WrittenTopic *topic, const char *cluster)
{
	if (strcmp(topic->cluster, cluster) == 0)
		return;
	strlcpy(topic->cluster, cluster, sizeof(topic->cluster));
	note_unstored(topic);
}

/*
 * A topic never loses partitions, so a lower number comes from a broker that is late.  The producers take the new
 * number with the next checkpoint.  If they waited for their own metadata, keys could move after a repair has settled
 * the warning.
 */
static void
note_partitions(WrittenTopic *topic, TkTopicRoute *route, int partitions)
{
	if (partitions <= topic->partitions)
		return;
	topic->change.had_partitions = topic->partitions;
	topic->partitions = partitions;
	if (route != NULL)
		route->to.partitions = Max(route->to.partitions, partitions);
	note_unstored(topic);
}

/* The rows of a release before 2.0 don't tell whether a compacted topic has a retention too. */
static void
note_cleanup(WrittenTopic *topic, const TkTopicId *answer)
{
	bool		kept_rows = topic->cleanup == TK_CLEANUP_COMPACT &&
	(topic->knows_expiry ? !topic->expires : answer->settings.cleanup == TK_CLEANUP_DELETE);

	if (answer->settings.cleanup == TK_CLEANUP_UNKNOWN)
		return;
	topic->change.newly_compacted |= topic->cleanup == TK_CLEANUP_DELETE &&
		answer->settings.cleanup == TK_CLEANUP_COMPACT;
	topic->change.newly_expires |= kept_rows && tk_records_expire(&answer->settings);
	if (answer->settings.cleanup != topic->cleanup || !topic->knows_expiry ||
		topic->expires != tk_records_expire(&answer->settings))
		note_unstored(topic);
	topic->cleanup = answer->settings.cleanup;
	topic->expires = tk_records_expire(&answer->settings);
	topic->knows_expiry = true;
}

/* The broker enforces a lower limit, and the start after its refusal asks for it (refusal.c). */
static void
update_route(TkTopicRoute *route, const TkTopicId *answer)
{
	tk_note_cleanup(route, &answer->settings);
	if (route->max_batch == 0 || (size_t) answer->settings.max_batch <= route->max_batch)
		return;
	ereport(LOG,
			(errmsg("topic \"%s\" of pipeline \"%s\" has max.message.bytes %zu instead of %zu", answer->topic,
					NameStr(tk_pipeline->entry->name), (size_t) answer->settings.max_batch, route->max_batch)));
	route->max_batch = (size_t) answer->settings.max_batch;
	tk_pipeline->entry->refusal.oversize = 0;
}

static void
note_answers(const TkTopicId *answers, int n)
{
	for (const TkTopicId *answer = answers; answer < answers + n; answer++)
	{
		TkTopicRoute *route = tk_existing_route(answer->topic);
		WrittenTopic *topic;

		if (route != NULL)
			update_route(route, answer);
		if (!answer->told || !answer->is_written)
			continue;
		topic = enter_topic(answer->topic);
		note_id(topic, answer);
		note_cluster(topic, answer->cluster);
		note_partitions(topic, route, answer->partitions);
		note_cleanup(topic, answer);
		topic->config_denied |= answer->config_denied;
	}
}

/* Without an answer the ids stay as they are, until the next comparison. */
static void
ask_for_ids(TkTopicId *ids, int n, bool patient)
{
	/* A stop doesn't cut this short, or the topic of the last checkpoint before a pause would have no id. */
	static const TkKafkaWait second = {1000, NULL};
	int64		deadline = tk_now_us() + START_PATIENCE_US;
	TkKafkaError error;

	if (rpc == NULL || n == 0)
		return;
	while (tk_rpc_topic_ids(rpc, ids, n, &second, &error) == TK_KAFKA_RETRY && patient &&
		   tk_kafka_again(TK_KAFKA_RETRY, &error, deadline, "asking for the ids of topics"))
		tk_rpc_resume(rpc);
	if (patient)
		(void) tk_kafka_again(TK_KAFKA_OK, &error, deadline, "asking for the ids of topics");
}

static bool
has_moved(const TkTopicId *answer)
{
	const WrittenTopic *topic = enter_topic(answer->topic);

	return answer->told && topic->told && tk_is_topic_id(topic->id.data) &&
		topic->cluster[0] != '\0' && answer->cluster[0] != '\0' && strcmp(topic->cluster, answer->cluster) != 0;
}

/* A copy takes the place of its original, with whose partitions and policy it is then compared. */
static void
note_move(const TkTopicId *answer, bool has_records)
{
	WrittenTopic *topic = enter_topic(answer->topic);

	if (!tk_is_topic_id(answer->id))
		topic->change.loss = "is missing in the new cluster";
	else if (!has_records)
		topic->change.loss = "is empty in the new cluster";
	else if (answer->partitions < topic->partitions)
		topic->change.loss = "has fewer partitions in the new cluster";
	if (topic->change.loss != NULL)
	{
		topic->partitions = 0;
		topic->cleanup = TK_CLEANUP_UNKNOWN;
	}
	else
		ereport(LOG,
				(errmsg("pipeline \"%s\" continues in a copy of topic \"%s\" in another cluster",
						NameStr(tk_pipeline->entry->name), topic->name),
				 errhint("CALL kafka.verify(%s) tells whether the copy is complete.",
						 quote_literal_cstr(NameStr(tk_pipeline->entry->name)))));
	memcpy(topic->id.data, answer->id, UUID_LEN);
	tk_forget_offsets(topic->name);
	note_unstored(topic);
}

/* Without an answer the start fails, because the pipeline's own records would make any topic look like a copy. */
static void
ask_for_ends(const TkTopicList *topics, TkPartitionEnds *ends)
{
	int64		deadline = tk_now_us() + START_PATIENCE_US;
	TkKafkaError error;

	while (tk_kafka_again(tk_rpc_partition_ends(rpc, topics, &tk_kafka_slice, ends, &error), &error, deadline,
						  "asking for the ends of topics"))
		tk_rpc_resume(rpc);
}

/* Judges the topics that were last seen in another cluster.  The answers are sorted. */
static void
note_moves(const TkTopicId *answers, int n)
{
	TkTopicList moved = {palloc((n + 1) * sizeof(char *)), 0};
	bool	   *has_records = palloc0(n + 1);
	TkPartitionEnds ends = {0};

	for (int i = 0; i < n; i++)
	{
		if (has_moved(&answers[i]))
			moved.names[moved.n++] = answers[i].topic;
	}
	if (moved.n > 0)
		ask_for_ends(&moved, &ends);
	for (int i = 0; i < ends.n; i++)
		has_records[ends.ends[i].topic] |= ends.ends[i].high > 0;
	for (int i = 0, next = 0; i < n; i++)
	{
		if (has_moved(&answers[i]))
			note_move(&answers[i], has_records[next++]);
	}
	tk_partition_ends_free(&ends);
	pfree(has_records);
	pfree((void *) moved.names);
}

/* Is kafka.rebuild() at work on one of the pipeline's topics? */
static bool
is_rebuilding(void)
{
	return tk_pipeline->entry->verifying.verifier != 0 && tk_pipeline->entry->verifying.rebuild;
}

/* Returns the questions about all written topics, in memory that outlasts transactions and has room for more. */
static TkTopicId *
list_questions(int *n, int more)
{
	long		count = written != NULL ? hash_get_num_entries(written) : 0;
	TkTopicId  *ids = MemoryContextAllocZero(tk_pipeline->context, (count + more + 1) * sizeof(TkTopicId));
	HASH_SEQ_STATUS status;
	WrittenTopic *topic;

	*n = 0;
	if (count == 0)
		return ids;
	hash_seq_init(&status, written);
	while ((topic = hash_seq_search(&status)) != NULL)
	{
		/* A rebuild needs that ACL, so somebody may just have granted it. */
		if (is_rebuilding())
			topic->config_denied = false;
		ids[*n].topic = topic->name;
		ids[*n].is_written = true;
		ids[(*n)++].config_denied = topic->config_denied;
	}
	return ids;
}

/* These topics have just acknowledged records, so a broker that doesn't know one is merely late. */
void
tk_learn_topic_ids(const char *const *topics, int n)
{
	TkTopicId  *ids = palloc0((n + 1) * sizeof(TkTopicId));
	int			unknown = 0;

	for (int i = 0; i < n; i++)
	{
		WrittenTopic *topic = strcmp(topics[i], tk_pipeline->progress_topic) != 0 ? enter_topic(topics[i]) : NULL;
		const TkTopicRoute *route = tk_existing_route(topics[i]);

		if (topic == NULL || topic->told)
			continue;
		ids[unknown].is_written = true;
		ids[unknown++].topic = topics[i];

		/* What counts is how these records were made, and the topic may have changed since its route was made. */
		if (route != NULL && topic->cleanup == TK_CLEANUP_UNKNOWN)
		{
			topic->partitions = route->to.partitions;
			topic->cleanup = route->compacted ? TK_CLEANUP_COMPACT : TK_CLEANUP_DELETE;
			topic->knows_expiry = route->knows_expiry || route->keeps_history;
			topic->expires = route->expires;
		}
	}
	ask_for_ids(ids, unknown, false);
	for (int i = 0; i < unknown; i++)
	{
		if (tk_is_topic_id(ids[i].id))
			note_answers(&ids[i], 1);
	}
	pfree(ids);
}

/* ----------------------------------------------------------------
 * Storing
 * ----------------------------------------------------------------
 */

static void
log_change(const WrittenTopic *topic, const char *change)
{
	ereport(LOG,
			(errmsg("topic \"%s\" of pipeline \"%s\" %s", topic->name, NameStr(tk_pipeline->entry->name), change)));
}

static void
store_topic(WrittenTopic *topic)
{
	static TkStatement update = {
		"UPDATE kafka.written_topic SET id = $3, partitions = $4, compacted = $5, cluster = $6, expires = $7, "
		"rebuilt_offsets = CASE WHEN id = $3 THEN rebuilt_offsets END WHERE pipeline_id = $1 AND topic = $2",
		7, {INT4OID, TEXTOID, UUIDOID, INT4OID, BOOLOID, TEXTOID, BOOLOID}, NULL
	};
	Datum		values[7] = {Int32GetDatum(tk_pipeline->definition->pipeline_id), CStringGetTextDatum(topic->name),
		UUIDPGetDatum(&topic->id), Int32GetDatum(topic->partitions), BoolGetDatum(topic->cleanup == TK_CLEANUP_COMPACT),
	CStringGetTextDatum(topic->cluster), BoolGetDatum(topic->expires)};
	const char *nulls = topic->cleanup == TK_CLEANUP_UNKNOWN ? "    n n" : !topic->knows_expiry ? "      n" : NULL;

	if (topic->change.loss != NULL)
		log_change(topic, topic->change.loss);
	if (topic->change.had_partitions > 0)
		log_change(topic,
				   psprintf("has %d partitions instead of %d", topic->partitions, topic->change.had_partitions));
	if (topic->change.newly_compacted)
		log_change(topic, "has become compacted");
	if (topic->change.newly_expires)
		log_change(topic, "has got a retention");
	memset(&topic->change, 0, sizeof(topic->change));
	if (topic->told)
		(void) tk_execute(&update, values, nulls, false);
}

static void
warn_of_table(const TkSentTable *table)
{
	const char *name = tk_topic_of_table(table->d, table->relid, table->entry);
	const WrittenTopic *topic = hash_search(written, name, HASH_FIND, NULL);

	if (topic != NULL)
		tk_warn_of_changed_topic(table, name, topic->partitions, &topic->change);
}

void
tk_store_topic_ids(void)
{
	const TkDefinition *d = tk_pipeline->definition;
	bool		any_change = false;
	ListCell   *lc;

	foreach(lc, unstored)
	{
		const WrittenTopic *topic = lfirst(lc);

		any_change |= topic->change.loss != NULL || topic->change.had_partitions > 0 ||
			topic->change.newly_compacted || topic->change.newly_expires;
	}
	if (any_change)
	{
		foreach(lc, tk_find_sent_tables(d, tk_published_oids(d)))
			warn_of_table((const TkSentTable *) lfirst(lc));
	}
	foreach(lc, unstored)
		store_topic((WrittenTopic *) lfirst(lc));
	list_free(unstored);
	unstored = NIL;
}

void
tk_forget_topic_ids(const char *const *topics, int n)
{
	Assert(unstored == NIL && topic_poll.ids == NULL);
	for (int i = 0; i < n && written != NULL; i++)
		(void) hash_search(written, topics[i], HASH_REMOVE, NULL);
}

/* ----------------------------------------------------------------
 * When
 * ----------------------------------------------------------------
 */

static int64
find_interval_us(void)
{
	const TkKafkaConf *conf = tk_pipeline->conf;
	int64		ms = 0;

	for (int i = 0; i < conf->nproperties; i++)
	{
		if (strcmp(conf->properties[i].name, "topic.metadata.refresh.interval.ms") == 0)
			ms = strtoll(conf->properties[i].value, NULL, 0);
	}
	return (ms > 0 ? Max(ms, 1000) : REFRESH_MS) * 1000;
}

/* Takes back the short segment.ms, unless a rebuild still needs it.  After a failure the next poll tries again. */
static void
reset_segment_time(const TkTopicId *answer)
{
	static const TkKafkaWait second = {1000, NULL};
	MemoryContext context;
	MemoryContext caller;
	TkTopicSpec spec;
	TkKafkaError error;
	int64		ms;

	if (is_rebuilding() && tk_pipeline->entry->verifying.phase == TK_PHASE_ALTERING)
		return;
	tk_transaction_begin();
	ms = tk_find_usual_segment_time(tk_pipeline->definition, answer->topic, &answer->settings);
	(void) tk_catalog_commit();
	if (ms == TK_SHORT_SEGMENT_MS)
		return;
	context = AllocSetContextCreate(tk_pipeline->context, "transactional_kafka segment time", ALLOCSET_SMALL_SIZES);
	caller = MemoryContextSwitchTo(context);
	spec = tk_make_segment_spec(ms);
	if (tk_rpc_alter_topic(rpc, answer->topic, &spec, false, &second, &error) == TK_KAFKA_OK)
		ereport(LOG,
				(errmsg("pipeline \"%s\" has reset the short segment.ms that a rebuild had left on topic \"%s\"",
						NameStr(tk_pipeline->entry->name), answer->topic)));
	else
		ereport(WARNING,
				(errmsg("pipeline \"%s\" could not reset the short segment.ms that a rebuild has left on "
						"topic \"%s\": %s",
						NameStr(tk_pipeline->entry->name), answer->topic, error.message),
				 errdetail("The topic gets up to two segments a second in each partition.")));
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(context);
}

/* Acts on the answers, and frees them.  The next start stops if Kafka would delete the pipeline's position. */
static void
take_answers(TkTopicId *ids, int n)
{
	note_answers(ids, n);
	if (unstored != NIL)
	{
		tk_transaction_begin();
		tk_store_topic_ids();
		(void) tk_catalog_commit();
	}
	for (int i = 0; i < n; i++)
	{
		if (ids[i].settings.segment_ms == TK_SHORT_SEGMENT_MS)
			reset_segment_time(&ids[i]);
		if (ids[i].settings.deletes && strcmp(ids[i].topic, tk_pipeline->progress_topic) == 0)
			tk_restart("the cleanup.policy of progress topic \"%s\" has changed", ids[i].topic);
	}
	pfree(ids);
}

static void
compare_ids(bool at_start)
{
	int			n;
	TkTopicId  *ids = list_questions(&n, 0);

	ask_for_ids(ids, n, at_start);
	if (at_start)
		note_moves(ids, n);
	take_answers(ids, n);
	poll_is_outdated = true;
	due_us = tk_now_us() + find_interval_us();
	ends_due_us = tk_deadline_in(TK_BLOCKAGE_POLL_MS);
}

/* A route without a limit is that of a topic whose settings we may not read. */
static void
list_poll_questions(void)
{
	List	   *routes = tk_list_existing_routes();
	ListCell   *lc;

	topic_poll.ids = list_questions(&topic_poll.n, list_length(routes) + 1);
	topic_poll.ids[topic_poll.n++].topic = tk_pipeline->progress_topic;
	foreach(lc, routes)
	{
		const TkTopicRoute *route = (const TkTopicRoute *) lfirst(lc);
		bool		is_listed = strcmp(route->to.topic, tk_pipeline->progress_topic) == 0 ||
		(written != NULL && hash_search(written, route->to.topic, HASH_FIND, NULL) != NULL);

		if (!is_listed && route->max_batch > 0)
			topic_poll.ids[topic_poll.n++].topic = route->to.topic;
	}
	list_free(routes);
}

/* Without memory or a thread the next poll tries again. */
static void
begin_poll(void)
{
	topic_poll.asks_settings = tk_now_us() >= due_us;
	if (topic_poll.asks_settings)
		due_us = tk_now_us() + find_interval_us();
	ends_due_us = tk_deadline_in(TK_BLOCKAGE_POLL_MS);
	if (topic_poll.rpc == NULL && rpc != NULL)
		topic_poll.rpc = tk_rpc_clone(rpc);
	list_poll_questions();
	poll_is_outdated = false;
	if (topic_poll.rpc != NULL && tk_begin_poll(&topic_poll))
		return;
	pfree(topic_poll.ids);
	topic_poll.ids = NULL;
}

/* A start has its own checks of the progress topic (protocol/recovery.c). */
void
tk_compare_topic_ids(TkRpc *connections)
{
	static TkStatement load = {
		"SELECT topic, id, partitions, compacted, cluster, expires FROM kafka.written_topic "
		"WHERE pipeline_id = $1 AND topic <> $2",
		2, {INT4OID, TEXTOID}, NULL
	};
	Datum		values[2] = {Int32GetDatum(tk_pipeline->definition->pipeline_id)};
	uint64		n;

	rpc = connections;
	tk_transaction_begin();
	topic_poll.marker_id = MemoryContextStrdup(tk_pipeline->context,
											   psprintf(TK_SEGMENTS_ID, tk_pipeline->prefix, tk_pipeline->name));
	values[1] = CStringGetTextDatum(tk_pipeline->progress_topic);
	n = tk_is_moving() ? 0 : tk_execute(&load, values, NULL, false);
	for (uint64 row = 0; row < n; row++)
	{
		HeapTuple	tuple = SPI_tuptable->vals[row];
		WrittenTopic *topic = enter_topic(SPI_getvalue(tuple, SPI_tuptable->tupdesc, 1));
		Datum		columns[6];
		bool		nulls[6];

		heap_deform_tuple(tuple, SPI_tuptable->tupdesc, columns, nulls);
		topic->told = !nulls[1];
		if (topic->told)
			topic->id = *DatumGetUUIDP(columns[1]);
		topic->partitions = DatumGetInt32(columns[2]);
		if (!nulls[3])
			topic->cleanup = DatumGetBool(columns[3]) ? TK_CLEANUP_COMPACT : TK_CLEANUP_DELETE;
		topic->knows_expiry = !nulls[5];
		topic->expires = DatumGetBool(columns[5]);
		text_to_cstring_buffer(DatumGetTextPP(columns[4]), topic->cluster, sizeof(topic->cluster));
	}
	(void) tk_catalog_commit();
	compare_ids(true);
}

void
tk_note_lost_topic(const char *name)
{
	WrittenTopic *topic = enter_topic(name);

	topic->change.loss = "has lost records";
	note_unstored(topic);
	has_new_loss = true;
}

/*
 * librdkafka may never report the records that were on their way when their topic was deleted.  A producer notices a
 * topic that stays missing, but not one that is back at once.  Only new producers end the wait then.
 */
static void
restart_if_stranded(void)
{
	if (tk_now_us() - remade_us > REMADE_US)
		remade = NULL;
	else if (tk_last_outage() != 0 && tk_pipeline->entry->state == TK_STATE_RETRYING)
		tk_restart("topic \"%s\" was deleted and created again, and Kafka's answers are missing", remade->name);
}

static void
log_refused_markers(void)
{
	if (topic_poll.marker_error.cause == TK_CAUSE_AUTHORIZATION)
		ereport(LOG,
				(errmsg("pipeline \"%s\" can't end the segments of idle partitions with transactional id \"%s\": %s",
						NameStr(tk_pipeline->entry->name), topic_poll.marker_id, topic_poll.marker_error.message),
				 errdetail("Deleted rows stay in Kafka until their partition gets another record.")));
	(void) tk_ok(&topic_poll.marker_error);
}

/* Only a loss that is known already waits for an answer, so that its warning is stored once, with the new id. */
void
tk_watch_topic_ids(void)
{
	if (unlikely(remade != NULL))
		restart_if_stranded();
	if (unlikely(has_new_loss))
	{
		has_new_loss = false;
		compare_ids(false);
	}
	else if (topic_poll.ids == NULL && unlikely(tk_now_us() >= Min(due_us, ends_due_us)))
		begin_poll();
	else if (topic_poll.ids != NULL && tk_end_poll(&topic_poll))
	{
		TkTopicId  *ids = topic_poll.ids;

		tk_note_kafka_poll(&topic_poll);
		log_refused_markers();
		topic_poll.ids = NULL;
		take_answers(ids, topic_poll.asks_settings && !poll_is_outdated ? topic_poll.n : 0);
	}
}
