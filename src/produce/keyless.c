/*
 * keyless.c
 *	  Lets kafka.produce() refuse a record without a key for a compacted topic.
 *
 *	SELECT kafka.produce('shop.public.orders', '{"type": "day closed"}');
 *
 * Kafka takes no such record, so it would stop the pipeline with all its tables.  Most topics of records without a key
 * aren't compacted, and their callers must not wait for Kafka.  So the session asks Kafka only if the pipeline has
 * found the topic compacted, or creates it that way.  Each refusal asks again, so a new cleanup.policy counts at once.
 */
#include "postgres.h"

#include "executor/spi.h"
#include "utils/hsearch.h"

#include "base/clock.h"
#include "base/subtransaction.h"
#include "own_catalog/members.h"
#include "produce/keyless.h"
#include "tables/namesakes.h"
#include "topics/compaction.h"
#include "topics/topic_history.h"
#include "topics/topic_wish.h"

/* How long a topic stays admitted without another look at the catalog, and without another request to Kafka */
#define LOOK_LASTS_MS 1000
#define ANSWER_LASTS_MS 60000

/* A session that names more topics forgets them all. */
#define MAX_ADMISSIONS 10000

typedef struct Admission
{
	char		name[TK_TOPIC_MAX + 32];	/* hash key: "<pipeline's id> <topic>" */
	int32		pipeline_id;
	const char *topic;			/* only during a call */
	int64		lasts_until_us;
} Admission;

/* Does a wish lead to a compacted topic? */
static bool
is_wished_compacted(const TkTopicWish *wish)
{
	const char *policy = tk_find_in_spec(&wish->given, "cleanup.policy");

	return policy != NULL ? strstr(policy, "compact") != NULL : wish->use == TK_TOPIC_OF_ROWS;
}

/* Goes by the policy that the worker has stored.  For a topic without records it has none, and the options tell. */
static bool
is_expected_compacted(const TkDefinition *d, const char *topic)
{
	const TkRow *row = tk_find_written_topic(d, topic);
	const List *senders;
	TkTopicWish wish;

	if (row != NULL && !tk_is_null(row, "compacted"))
		return DatumGetBool(tk_get_value(row, "compacted"));
	if (!tk_options_of(d)->create_topics)
		return false;
	senders = tk_find_senders(d, topic);
	wish = senders == NIL ? tk_wish_for_topic(d, tk_options_of(d), topic) :
		tk_wish_for_table_topic(tk_load_sent_table(d, linitial_oid(senders)), list_length(senders) > 1);
	return is_wished_compacted(&wish);
}

/*
 * Raises the error, or returns for how many ms the topic takes such records.  A pipeline with dead letters doesn't
 * stop, and its owner has chosen them for such records.
 */
static int
admit_topic(const TkDefinition *d, const char *topic)
{
	if (d == NULL || tk_options_of(d)->undeliverable == TK_UNDELIVERABLE_DEAD_LETTER ||
		!is_expected_compacted(d, topic))
		return LOOK_LASTS_MS;
	if (tk_ask_for_cleanup(d, topic) != TK_CLEANUP_DELETE)
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("key must not be null for topic \"%s\" of pipeline \"%s\"", topic, d->name),
				 errdetail("The topic is compacted, so Kafka takes no record without a key."),
				 errhint("Give the record a key, or send it to another topic.")));
	return ANSWER_LASTS_MS;
}

/* Returns this session's entry for a topic.  A new one has expired. */
static Admission *
enter_admission(int32 pipeline_id, const char *topic)
{
	static HTAB *admissions = NULL;
	HASHCTL		control = {.keysize = sizeof(((Admission *) NULL)->name),.entrysize = sizeof(Admission)};
	Admission  *admission;
	bool		found;

	if (admissions != NULL && hash_get_num_entries(admissions) >= MAX_ADMISSIONS)
	{
		hash_destroy(admissions);
		admissions = NULL;
	}
	if (admissions == NULL)
		admissions = hash_create("transactional_kafka keyless topics", 8, &control, HASH_ELEM | HASH_STRINGS);
	admission = hash_search(admissions, psprintf("%d %s", pipeline_id, topic), HASH_ENTER, &found);
	if (!found)
		admission->lasts_until_us = 0;
	admission->pipeline_id = pipeline_id;
	admission->topic = topic;
	return admission;
}

/* Judges a topic again.  Returns false, so that the caller's transaction keeps no lock on the extension's tables. */
static bool
renew_admission(void *arg)
{
	Admission  *admission = (Admission *) arg;
	Privileged	saved;

	tk_begin_privileged(&saved);
	admission->lasts_until_us =
		tk_deadline_in(admit_topic(tk_definition_by_id(admission->pipeline_id), admission->topic));
	tk_end_privileged(&saved);
	return false;
}

/* See keyless.h. */
void
tk_check_keyless_record(const TkEntryCopy *pipeline, const char *topic)
{
	Admission  *admission = enter_admission(pipeline->pipeline_id, topic);

	/* produce() must work until an older catalog is updated, although nothing can be read from that. */
	if (tk_now_us() < admission->lasts_until_us || tk_is_catalog_outdated())
		return;
	SPI_connect();
	(void) tk_run_subtransaction(renew_admission, admission);
	SPI_finish();
}
