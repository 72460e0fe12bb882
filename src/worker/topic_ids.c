/*
 * topic_ids.c
 *	  Notices that a topic was deleted: see topic_ids.h.
 *
 * A producer notices that only if it writes to the topic before and after.  So the topic's id is stored with its first
 * records, and is compared at each start and from time to time.  A new id is stored in the same transaction as its
 * warnings, so a crash loses none of them.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/uuid.h"

#include "emit/topics.h"
#include "kafka/wire/kafka_topic_ids.h"
#include "protocol/outside.h"
#include "protocol/patience.h"
#include "server/catalog/warnings.h"
#include "server/table/table_topic.h"
#include "sql/tables/sent.h"
#include "worker/topic_ids.h"

/* librdkafka's default for topic.metadata.refresh.interval.ms, which says how often the ids are compared */
#define REFRESH_MS 300000

/* How long a start waits for the answer */
#define START_PATIENCE_US INT64CONST(30000000)

typedef struct WrittenTopic
{
	char		name[TK_TOPIC_MAX + 1]; /* hash key */
	bool		told;			/* the id is known */
	pg_uuid_t	id;				/* zeros: the topic was found deleted */
	const char *loss;			/* what has happened to it, until that is stored; NULL: nothing */
} WrittenTopic;

static TkRpc *rpc = NULL;		/* NULL: Kafka can't be asked */
static HTAB *written = NULL;
static List *unstored = NIL;	/* of WrittenTopic, in the pipeline's context; it may have one twice */
static int64 due_us = PG_INT64_MAX;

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
	{
		topic->told = false;
		topic->loss = NULL;
	}
	return topic;
}

static void
note_unstored(WrittenTopic *topic)
{
	MemoryContext caller = MemoryContextSwitchTo(tk_pipeline->context);

	unstored = lappend(unstored, topic);
	MemoryContextSwitchTo(caller);
}

/* ----------------------------------------------------------------
 * Asking
 * ----------------------------------------------------------------
 */

/* A topic that was found deleted has its warning already when it is created again. */
static void
note_answer(const TkTopicId *answer)
{
	WrittenTopic *topic = enter_topic(answer->topic);

	if (!answer->told || (topic->told && memcmp(topic->id.data, answer->id, UUID_LEN) == 0))
		return;
	if (!tk_is_topic_id(answer->id))
		topic->loss = "was deleted";
	else if (topic->told && tk_is_topic_id(topic->id.data))
		topic->loss = "was deleted and created again";
	topic->told = true;
	memcpy(topic->id.data, answer->id, UUID_LEN);
	note_unstored(topic);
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

static void
ask_for_all_ids(bool patient)
{
	TkTopicId  *ids;
	HASH_SEQ_STATUS status;
	const WrittenTopic *topic;
	int			n = 0;

	if (written == NULL)
		return;
	ids = palloc0((hash_get_num_entries(written) + 1) * sizeof(TkTopicId));
	hash_seq_init(&status, written);
	while ((topic = hash_seq_search(&status)) != NULL)
		ids[n++].topic = topic->name;
	ask_for_ids(ids, n, patient);
	for (int i = 0; i < n; i++)
		note_answer(&ids[i]);
	pfree(ids);
}

/* These topics have just acknowledged records, so a broker that doesn't know one is merely late. */
void
tk_learn_topic_ids(const char *const *topics, int n)
{
	TkTopicId  *ids = palloc0((n + 1) * sizeof(TkTopicId));
	int			unknown = 0;

	for (int i = 0; i < n; i++)
	{
		if (strcmp(topics[i], tk_pipeline->progress_topic) != 0 && !enter_topic(topics[i])->told)
			ids[unknown++].topic = topics[i];
	}
	ask_for_ids(ids, unknown, false);
	for (int i = 0; i < unknown; i++)
	{
		if (tk_is_topic_id(ids[i].id))
			note_answer(&ids[i]);
	}
	pfree(ids);
}

/* ----------------------------------------------------------------
 * Storing
 * ----------------------------------------------------------------
 */

/* The rows that are deleted by now are missed by nobody. */
static void
warn_of_table(const TkSentTable *table)
{
	const WrittenTopic *topic = hash_search(written, tk_topic_of_table(table->d, table->relid, table->entry), HASH_FIND,
											NULL);
	TkWarning	warning = {.kind = TK_WARNING_ROWS_MISSING,.table = table->relid};
	ListCell   *lc;

	if (topic == NULL || topic->loss == NULL || (table->operations & (TK_OP_INSERT | TK_OP_UPDATE)) == 0)
		return;
	foreach(lc, tk_sent_leaves(table))
	{
		if (tk_has_rows(lfirst_oid(lc)))
			warning.members = lappend_oid(warning.members, lfirst_oid(lc));
	}
	warning.reason = psprintf("topic \"%s\" %s, so it lacks rows of table %s", topic->name, topic->loss,
							  tk_qualified_name(table->relid));
	if (warning.members != NIL)
		tk_warn(table->d, &warning);
}

static void
store_id(WrittenTopic *topic)
{
	static TkStatement update = {
		"UPDATE kafka.written_topic SET id = $3 WHERE pipeline_id = $1 AND topic = $2",
		3, {INT4OID, TEXTOID, UUIDOID}, NULL
	};
	Datum		values[3] = {Int32GetDatum(tk_pipeline->definition->pipeline_id), CStringGetTextDatum(topic->name),
	UUIDPGetDatum(&topic->id)};

	if (topic->loss != NULL)
		ereport(LOG,
				(errmsg("topic \"%s\" of pipeline \"%s\" %s", topic->name, NameStr(tk_pipeline->entry->name),
						topic->loss)));
	topic->loss = NULL;
	if (topic->told)
		(void) tk_execute(&update, values, NULL, false);
}

void
tk_store_topic_ids(void)
{
	const TkDefinition *d = tk_pipeline->definition;
	bool		any_loss = false;
	ListCell   *lc;

	foreach(lc, unstored)
		any_loss |= ((const WrittenTopic *) lfirst(lc))->loss != NULL;
	foreach(lc, any_loss ? tk_find_sent_tables(d, tk_published_oids(d)) : NIL)
		warn_of_table((const TkSentTable *) lfirst(lc));
	foreach(lc, unstored)
		store_id((WrittenTopic *) lfirst(lc));
	list_free(unstored);
	unstored = NIL;
}

void
tk_forget_topic_ids(const char *const *topics, int n)
{
	Assert(unstored == NIL);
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

static void
compare_ids(bool patient)
{
	ask_for_all_ids(patient);
	due_us = tk_now_us() + find_interval_us();
	if (unstored == NIL)
		return;
	tk_transaction_begin();
	tk_store_topic_ids();
	(void) tk_catalog_commit();
}

/* The progress topic has its own checks (protocol/recovery.c). */
void
tk_compare_topic_ids(TkRpc *connections)
{
	static TkStatement load = {
		"SELECT topic, id FROM kafka.written_topic WHERE pipeline_id = $1 AND topic <> $2", 2, {INT4OID, TEXTOID}, NULL
	};
	Datum		values[2] = {Int32GetDatum(tk_pipeline->definition->pipeline_id)};
	uint64		n;

	rpc = connections;
	tk_transaction_begin();
	values[1] = CStringGetTextDatum(tk_pipeline->progress_topic);
	n = tk_execute(&load, values, NULL, false);
	for (uint64 row = 0; row < n; row++)
	{
		WrittenTopic *topic = enter_topic(SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 1));
		bool		isnull;
		Datum		id = SPI_getbinval(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 2, &isnull);

		topic->told = !isnull;
		if (topic->told)
			topic->id = *DatumGetUUIDP(id);
	}
	(void) tk_catalog_commit();
	compare_ids(true);
}

void
tk_note_lost_topic(const char *name)
{
	WrittenTopic *topic = enter_topic(name);

	topic->loss = "has lost records";
	note_unstored(topic);
	due_us = 0;
}

void
tk_watch_topic_ids(void)
{
	if (unlikely(tk_now_us() >= due_us))
		compare_ids(false);
}
