/*
 * notes_topic.c
 *	  Reads and writes a topic in which relays keep their notes.
 *
 * The topic has one partition, and is compacted.  receiver/topic_notes.sql decides what it has.  A write is one Kafka
 * transaction, so a successor never finds half of a change.  Each relay has a transactional id of its own, so that the
 * relay of a clone fences nobody.
 *
 * Kafka's clients live only for one call.  A process remembers what it has read, and then reads only the newer records.
 */
#include "postgres.h"

#include "foreign/foreign.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"

#include "base/clock.h"
#include "base/process.h"
#include "kafka/client/kafka_consumer.h"
#include "kafka/client/kafka_producer.h"
#include "kafka/wire/kafka_topic_ids.h"
#include "relay/notes_topic.h"
#include "topics/cluster.h"

/* Kafka has this time for each request of a session, and less for one of the supervisor, which has other work. */
#define PATIENCE_MS 30000
#define TICKING_PATIENCE_MS 8000

/* If a relay is lost amid a write, its successor's read waits this long. */
#define TRANSACTION_MS 10000

#define CLOSE_MS 1000

/* A key is a relay's id, perhaps with a space and an MD5. */
#define KEY_SIZE 70
#define KEY_CHARACTERS "0123456789abcdef- "

/* One call's use of a topic */
typedef struct Access
{
	const char *server;
	const char *topic;
	int			replicas;
	const TkKafkaConf *conf;
	TkTick		tick;
	TkKafkaError error;
} Access;

typedef struct Stored
{
	char		key[KEY_SIZE];
	char	   *value;
} Stored;

/* What this process has read of the last topic */
static struct
{
	MemoryContext context;
	char	   *place;			/* NULL: nothing */
	HTAB	   *records;
	int64		end;
}			known;

static const TkKafkaWait slice = {2 * TK_TICK_MS, tk_is_interrupt_pending};

static Access
begin_access(const char *place, TkTick tick)
{
	TkTextRows	parts = tk_relay_query("SELECT p ->> 'server', p ->> 'user', p ->> 'topic', "
									   "coalesce(p ->> 'replicas', '-1') FROM CAST($1 AS jsonb) p", TK_ARGS(place));
	Access		access = {.server = tk_text_at(parts, 0, 0),.topic = tk_text_at(parts, 0, 2),.tick = tick};
	TkCluster	cluster = {.server = get_foreign_server_oid(access.server, false)};

	cluster.user = get_role_oid(tk_text_at(parts, 0, 1), false);
	access.replicas = (int) tk_int_at(parts, 0, 3);
	access.conf = tk_cluster_conf(&cluster);
	return access;
}

pg_noreturn static void
raise_failure(const Access *access)
{
	ereport(ERROR,
			(errcode(ERRCODE_CONNECTION_FAILURE),
			 access->topic != NULL ?
			 errmsg("could not use topic \"%s\" for the relay's notes: %s", access->topic, access->error.message) :
			 errmsg("could not look for the notes of a lost relay on server \"%s\": %s", access->server,
					access->error.message),
			 errhint("SELECT * FROM kafka.check(%s) looks for the cause.", quote_literal_cstr(access->server))));
}

/* Returns whether a request must be repeated.  Raises an error if it has failed, or if its time is over. */
static bool
must_repeat(Access *access, TkKafkaStatus status, int64 begun_us)
{
	if (status == TK_KAFKA_OK)
		return false;
	CHECK_FOR_INTERRUPTS();
	if (status != TK_KAFKA_RETRY || access->error.cause == TK_CAUSE_AUTHORIZATION ||
		access->error.cause == TK_CAUSE_AUTHENTICATION ||
		tk_now_us() - begun_us > 1000 * (int64) (access->tick != NULL ? TICKING_PATIENCE_MS : PATIENCE_MS))
		raise_failure(access);
	if (access->tick != NULL)
		access->tick();
	tk_nap(TK_TICK_MS / 10);
	return true;
}

#define ASK(access, request) \
	for (int64 begun_us = tk_now_us(); must_repeat(access, request, begun_us);) \
		continue

List *
tk_list_notes_topics(const char *place, const char *relay_name)
{
	static TkBuffer names;
	Access		access = begin_access(place, NULL);
	const char *suffix = psprintf(".%s" TK_NOTES_SUFFIX, relay_name);
	TkKafkaWait patience = {PATIENCE_MS, tk_is_interrupt_pending};
	TkRpc	   *rpc = tk_rpc_create(access.conf, &access.error);
	List	   *topics = NIL;
	TkKafkaStatus status;

	if (rpc == NULL)
		raise_failure(&access);
	status = tk_rpc_topic_names(rpc, &names, &patience, &access.error);
	tk_rpc_destroy(rpc);
	CHECK_FOR_INTERRUPTS();
	if (status != TK_KAFKA_OK)
		raise_failure(&access);
	for (size_t at = 0; at < names.len; at += strlen(names.data + at) + 1)
	{
		const char *name = names.data + at;

		if (strlen(name) > strlen(suffix) && strcmp(name + strlen(name) - strlen(suffix), suffix) == 0)
			topics = lappend(topics, pstrdup(name));
	}
	return topics;
}

static void
forget_records(const char *place)
{
	HASHCTL		control = {.keysize = KEY_SIZE,.entrysize = sizeof(Stored)};

	if (known.context == NULL)
		known.context = AllocSetContextCreate(TopMemoryContext, "relay notes", ALLOCSET_DEFAULT_SIZES);
	known.place = NULL;
	MemoryContextReset(known.context);
	control.hcxt = known.context;
	known.records = hash_create("relay notes", 256, &control, HASH_ELEM | HASH_STRINGS | HASH_CONTEXT);
	known.end = 0;
	known.place = MemoryContextStrdup(known.context, place);
}

/* A record that no relay can have written is passed over. */
static void
remember_record(const TkConsumed *record)
{
	char		key[KEY_SIZE] = "";
	Stored	   *stored;
	char	   *value;

	if (record->key != NULL && record->key_len < KEY_SIZE)
		memcpy(key, record->key, record->key_len);
	if (key[0] == '\0' || strspn(key, KEY_CHARACTERS) != record->key_len)
		return;
	if ((stored = hash_search(known.records, key, HASH_REMOVE, NULL)) != NULL)
		pfree(stored->value);
	if (record->value == NULL)
		return;
	value = memcpy(MemoryContextAllocZero(known.context, record->value_len + 1), record->value, record->value_len);
	((Stored *) hash_search(known.records, key, HASH_ENTER, NULL))->value = value;
}

/* A topic that ends before what was read has been created again, or is in another cluster. */
static void
read_new_records(Access *access, TkConsumer *consumer, const char *place)
{
	const TkOffsetRange *ranges;
	const TkConsumed *record;
	TkOffsetRange unread = {0};
	int			partitions;

	ASK(access, tk_consumer_offsets(consumer, access->topic, &slice, &ranges, &partitions, &access->error));
	if (partitions > 0)
		unread = ranges[0];
	if (known.place == NULL || strcmp(known.place, place) != 0 || unread.end < known.end || unread.first > known.end)
		forget_records(place);
	unread.first = Max(unread.first, known.end);
	if (unread.first >= unread.end)
		return;
	if (!tk_consumer_begin(consumer, access->topic, &unread, 1, &access->error))
		raise_failure(access);
	do
	{
		ASK(access, tk_consumer_next(consumer, &slice, &record, &access->error));
		if (record != NULL)
			remember_record(record);
		known.end = record != NULL ? record->offset + 1 : unread.end;
	} while (record != NULL);
}

const char *
tk_read_notes_topic(const char *place, TkTick tick)
{
	Access		access = begin_access(place, tick);
	TkConsumer *consumer = tk_consumer_create(access.conf, false, &access.error);
	StringInfo	json = makeStringInfo();
	HASH_SEQ_STATUS scan;
	const Stored *stored;

	if (consumer == NULL)
		raise_failure(&access);
	PG_TRY();
	{
		read_new_records(&access, consumer, place);
	}
	PG_FINALLY();
	{
		(void) tk_consumer_destroy(consumer, CLOSE_MS);
	}
	PG_END_TRY();
	appendStringInfoChar(json, '{');
	hash_seq_init(&scan, known.records);
	while ((stored = hash_seq_search(&scan)) != NULL)
		appendStringInfo(json, "%s\"%s\": %s", json->len > 1 ? ", " : "", stored->key, stored->value);
	appendStringInfoChar(json, '}');
	return tk_from_utf8(json->data);
}

static void
create_missing_topic(Access *access, TkProducer *producer)
{
	static const TkKafkaProperty compaction = {"cleanup.policy", "compact"};
	TkTopicSpec spec = {.partitions = 1,.replication_factor = access->replicas,.nconfigs = 1,.configs = &compaction};
	int			partitions;

	ASK(access, tk_topic_describe(producer, access->topic, &slice, &partitions, &access->error));
	if (partitions == 0)
		ASK(access, tk_topic_create(producer, access->topic, &spec, &slice, &access->error));
}

/* The producer's queue may be full, and only a poll empties it. */
static TkKafkaStatus
send_record(Access *access, TkProducer *producer, TkProducerTopic *topic, const char *key, const char *value)
{
	tk_producer_poll(producer, 0);
	return tk_producer_send(producer, topic, 0, key, strlen(key), value, value != NULL ? strlen(value) : 0, NULL, 0, 0,
							&access->error);
}

static void
commit_records(Access *access, TkProducer *producer, TkTextRows records)
{
	TkProducerTopic *topic;

	create_missing_topic(access, producer);
	ASK(access, tk_producer_init(producer, &slice, &access->error));
	ASK(access, tk_producer_begin(producer, &access->error));
	if ((topic = tk_producer_topic(producer, access->topic, &access->error)) == NULL)
		raise_failure(access);
	for (int i = 0; i < records.nrows; i++)
	{
		const char *value = tk_text_at(records, i, 1) != NULL ? tk_to_utf8(tk_text_at(records, i, 1)) : NULL;

		ASK(access, send_record(access, producer, topic, tk_text_at(records, i, 0), value));
	}
	ASK(access, tk_producer_flush(producer, &slice, &access->error));
	ASK(access, tk_producer_commit(producer, &slice, &access->error));
}

void
tk_write_notes_topic(const char *place, const char *relay_id, TkTextRows records, TkTick tick)
{
	Access		access = begin_access(place, tick);
	TkProducer *producer = tk_producer_create(access.conf, psprintf("%s.%.8s", access.topic, relay_id), TRANSACTION_MS,
											  &access.error);

	if (producer == NULL)
		raise_failure(&access);
	PG_TRY();
	{
		commit_records(&access, producer, records);
	}
	PG_FINALLY();
	{
		(void) tk_producer_destroy(producer, true, CLOSE_MS);
	}
	PG_END_TRY();
}
