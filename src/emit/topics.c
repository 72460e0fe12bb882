/*
 * topics.c
 *	  The topics of a pipeline: which table has which, and that they exist.
 *
 * Names of tables are longer and freer than those of topics, so two tables may get
 * the same topic.  Defining a pipeline, renaming a table and altering a publication
 * fail in this case (publishing/definition_checks.c).  But a table can join a publication without any
 * of these: FOR ALL TABLES and FOR TABLES IN SCHEMA include new tables, and event
 * triggers can be switched off.  So the worker checks again, each time that a table
 * is described, and stops rather than mix two tables in one topic.
 *
 * It goes by the catalog at the time of the change: a topic passes from one table to
 * another if the first was dropped, renamed or removed from the publication before.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/partition.h"
#include "catalog/pg_publication.h"
#include "miscadmin.h"
#include "common/hashfn.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "base/clock.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "emit/blank_topics.h"
#include "emit/skips.h"
#include "emit/tag_holders.h"
#include "emit/topic_batches.h"
#include "emit/topic_creation.h"
#include "emit/topic_settings.h"
#include "emit/topics.h"
#include "emit/waiting.h"
#include "emit/warn.h"
#include "emit/written_tables.h"
#include "kafka/wire/kafka_survey.h"
#include "launcher/shared_topics.h"
#include "options/dated_options.h"
#include "pipelines/allowed_topics.h"
#include "protocol/control.h"
#include "protocol/patience.h"
#include "protocol/pipeline.h"
#include "protocol/task.h"
#include "protocol/watermarks.h"
#include "records/route.h"
#include "registry/registry.h"
#include "tables/sending.h"
#include "tables/table_topic.h"
#include "topics/compaction.h"

/* How long a topic may take to be described. */
#define TOPIC_PATIENCE_US INT64CONST(30000000)

/* How long a start waits for Kafka's first answer, before the launcher's backoff takes over */
#define REACH_PATIENCE_US INT64CONST(5000000)

/* How long the progress topic's configuration may take to be read */
#define POLICY_PATIENCE_US INT64CONST(60000000)

/* Kafka's answer that a topic or partition can't be used holds for at most so long. */
#define ANSWER_LASTS_US INT64CONST(10000000)

/* A question that Kafka has not answered is asked again after so long. */
#define UNABLE_MS 60000

/* The same question is not asked more often than this. */
#define ASK_PAUSE_US INT64CONST(100000)

/* After so long every broker knows of a new topic or partition. */
#define PROPAGATION_US INT64CONST(1000000)

/* How long a start waits for the limits of topics, and how many topics it asks about at a time */
#define LIMITS_PATIENCE_US INT64CONST(10000000)
#define LIMITS_AT_A_TIME 200

/* For fewer topics a batch isn't worth its own connection. */
#define BATCH_MIN_TOPICS 8

/* A topic that kafka.set_table() or a shared rule has given to tables */
typedef struct ChosenTopic
{
	char		topic[TK_TOPIC_MAX + 1];	/* hash key */
	List	   *tables;			/* their OIDs */
} ChosenTopic;

static HTAB *routes;
static HTAB *chosen_topics;
static TkClientLimits client_limits;
const TkClientLimits *const tk_client_limits = &client_limits;

/* The end of the WAL when this start had checked the topics of all tables; Invalid: it hasn't yet */
static XLogRecPtr claimed_until = InvalidXLogRecPtr;
static bool started = false;	/* the topics of all tables are there, and their limits have been asked for */

/* Names that Kafka takes for the same have one route, which has the spelling of the first of them. */
static int
match_topics(const void *a, const void *b, Size size)
{
	return tk_compare_topics((const char *) a, (const char *) b);
}

static uint32
hash_topic(const void *topic, Size size)
{
	char		unified[TK_TOPIC_MAX + 1];
	int			len = 0;

	for (const char *c = (const char *) topic; *c != '\0'; c++)
		unified[len++] = *c == '.' ? '_' : *c;
	return hash_bytes((unsigned char *) unified, len);
}

static void
note_chosen_topic(const char *topic, Oid relid)
{
	MemoryContext caller = MemoryContextSwitchTo(tk_pipeline->context);
	bool		found;
	ChosenTopic *chosen = hash_search(chosen_topics, topic, HASH_ENTER, &found);

	Assert(strlen(topic) <= TK_TOPIC_MAX);
	chosen->tables = list_append_unique_oid(found ? chosen->tables : NIL, relid);
	MemoryContextSwitchTo(caller);
}

void
tk_topics_init(void)
{
	HASHCTL		control = {0};
	ListCell   *lc;

	client_limits = tk_find_client_limits(tk_pipeline->conf, tk_wants_dead_letters());
	control.keysize = TK_TOPIC_MAX + 1;
	control.entrysize = sizeof(TkTopicRoute);
	control.hash = hash_topic;
	control.match = match_topics;
	control.hcxt = tk_pipeline->context;
	routes = hash_create("transactional_kafka topics", 64, &control, HASH_ELEM | HASH_FUNCTION | HASH_COMPARE | HASH_CONTEXT);

	control.entrysize = sizeof(ChosenTopic);
	control.keycopy = (HashCopyFunc) (pg_funcptr_t) strlcpy;
	chosen_topics = hash_create("transactional_kafka chosen topics", 64, &control,
								HASH_ELEM | HASH_FUNCTION | HASH_COMPARE | HASH_KEYCOPY | HASH_CONTEXT);
	foreach(lc, tk_pipeline->tables)
		tk_note_given_topic((const TkTableEntry *) lfirst(lc));
}

/*
 * The session that stored the option "topic" has checked that no other table had this topic then.  So older WAL isn't
 * compared with the option, as after a start.
 */
void
tk_note_given_topic(const TkTableEntry *entry)
{
	if (entry == NULL || entry->settings.topic == NULL)
		return;
	note_chosen_topic(entry->settings.topic, entry->relid);
	if (claimed_until != InvalidXLogRecPtr)
		claimed_until = tk_flush_position(NULL);
}

bool
tk_wants_dead_letters(void)
{
	return tk_pipeline->options->undeliverable == TK_UNDELIVERABLE_DEAD_LETTER;
}

size_t
tk_batch_limit(const TkTopicRoute *route)
{
	return tk_find_batch_limit(&client_limits, route->max_batch);
}

size_t
tk_record_limit(const TkTopicRoute *route)
{
	return tk_find_record_limit(&client_limits, route->max_batch);
}

size_t
tk_largest_record(const TkTopicRoute *route)
{
	return tk_batch_limit(route) > 0 ? Min(tk_batch_limit(route), client_limits.record) : tk_record_limit(route);
}

/* The topic was asked for its limits: precomputes the size up to which a record needs no closer look. */
static void
note_limit(TkTopicRoute *route)
{
	size_t		limit = Min(tk_largest_record(route), client_limits.queue);

	route->easy = limit > TK_SIZE_MARGIN ? limit - TK_SIZE_MARGIN : 0;
}

const TkTableEntry *
tk_table_entry(Oid relid)
{
	return tk_find_table_entry(tk_pipeline->tables, relid);
}

/*
 * Does an earlier answer hold for this change, or with NULL for the start?  It doesn't if the transaction has committed later, because
 * somebody may have created the topic just before.
 */
static bool
answer_holds(const TkChangeId *id, const TkAsked *asked)
{
	return asked->us != 0 && (id == NULL || id->commit_lsn < asked->lsn) && tk_now_us() - asked->us < ANSWER_LASTS_US;
}

static void
note_asking(TkAsked *asked)
{
	while (asked->us != 0 && tk_now_us() < asked->us + ASK_PAUSE_US)
		tk_sleep_briefly(tk_ms_until(asked->us + ASK_PAUSE_US));
	asked->lsn = tk_flush_position(NULL);
	asked->us = tk_now_us();
}

/* Does every broker know by now what was created before the change committed?  A backlog waits only once. */
static bool
has_propagated(const TkChangeId *id)
{
	static TkAsked first;

	if (!answer_holds(id, &first))
		note_asking(&first);
	return tk_now_us() - first.us >= PROPAGATION_US;
}

static bool
is_verdict(TkKafkaStatus status, const TkKafkaError *error)
{
	return status != TK_KAFKA_OK && tk_kafka_verdict(error->code) == TK_REFUSES_TOPIC;
}

/*
 * Asks how many partitions a topic has; 0: it doesn't exist.  Returns false if Kafka refuses the topic.  With fewer
 * than "expected", asks until the broker must know the truth.
 */
static bool
count_partitions(const TkChangeId *id, const char *topic, int64 expected, const char *doing, int *partitions, TkKafkaError *error)
{
	TkProducer *producer = tk_current_producer();	/* threads may be using the others */
	int64		deadline = tk_now_us() + TOPIC_PATIENCE_US;
	TkKafkaStatus status;

	for (;;)
	{
		bool		certain = expected == 0 || has_propagated(id);

		do
		{
			status = tk_topic_describe(producer, topic, &tk_kafka_slice, partitions, error);
		} while (tk_kafka_again(is_verdict(status, error) ? TK_KAFKA_OK : status, error, deadline, doing));
		if (status != TK_KAFKA_OK || certain || *partitions >= expected)
			return status == TK_KAFKA_OK;
		tk_sleep_briefly(ASK_PAUSE_US / 1000);
	}
}

/* One broker is enough for the tool, and a hint has limited room. */
char *
tk_propose_topic_setting(const char *topic, const char *setting)
{
	const TkKafkaConf *conf = tk_pipeline->conf;
	const char *brokers = "<broker>";

	for (int i = 0; i < conf->nproperties; i++)
	{
		if (strcmp(conf->properties[i].name, "bootstrap.servers") == 0)
			brokers = conf->properties[i].value + strspn(conf->properties[i].value, ", ");
	}
	return psprintf("kafka-configs.sh --bootstrap-server %.*s --alter --topic %s --add-config %s",
					(int) strcspn(brokers, ", "), brokers, topic, setting);
}

static char *
describe_refusal(const char *doing, const TkKafkaError *error, bool has_config, TkStateCause *cause)
{
	bool		denied = error->cause == TK_CAUSE_AUTHORIZATION;

	if (cause == NULL)
		tk_kafka_failed(doing, error);
	if (denied)
		*cause = TK_BECAUSE_ACL_MISSING;
	else if (tk_is_invalid_config(error->code) && has_config)
		*cause = TK_BECAUSE_TOPIC_CONFIG_REFUSED;
	else if (tk_is_invalid_partitions(error->code))
		*cause = TK_BECAUSE_TOPIC_PARTITIONS_REFUSED;
	return psprintf("%s while %s: %s", denied ? "not authorized" : "refused configuration", doing, error->message);
}

/*
 * Looks for a topic.  If it can't be used, or is missing and must not be created, the pipeline stops; or, with "cause",
 * that is set, and the reason is returned (palloc'd).
 * *partitions: how many the topic has, 0 if it is missing.  expected: see count_partitions().
 */
static char *
find_topic(const TkChangeId *id, const char *topic, int expected, TkStateCause *cause, int *partitions)
{
	TkKafkaError error;
	char		doing[TK_TOPIC_MAX + 32];

	if (cause != NULL)
		*cause = TK_BECAUSE_TOPIC_MISSING;
	snprintf(doing, sizeof(doing), "looking for topic \"%s\"", topic);
	if (!count_partitions(id, topic, expected, doing, partitions, &error))
		return describe_refusal(doing, &error, false, cause);
	if (*partitions > 0 || tk_pipeline->options->create_topics)
		return NULL;
	if (cause == NULL)
		tk_stop_sticky(TK_STATE_FAILED, TK_BECAUSE(TOPIC_MISSING),
					   "topic \"%s\" does not exist and create_topics is false", topic);
	return psprintf("topic \"%s\" does not exist and create_topics is false", topic);
}

/* A broker may not know a new topic yet when the worker asks for its settings, so the planned ones hold until then. */
static void
note_plan(TkTopicRoute *route, const TkTopicPlan *plan)
{
	if (plan->survey.exists)
		return;
	route->max_batch = (size_t) plan->survey.settings.max_batch;
	route->planned_history = tk_planned_history(plan);
	route->compacted = route->keeps_history = route->planned_history > 0;
}

/* Creates a topic.  A refusal is treated as in find_topic().  route: NULL for the progress topic. */
static char *
create_topic(const char *topic, TkTopicWish wish, TkTopicRoute *route, TkStateCause *cause)
{
	TkKafkaError error;
	char		doing[TK_TOPIC_MAX + 32];
	const TkTopicPlan *plan;

	snprintf(doing, sizeof(doing), "creating topic \"%s\"", topic);
	plan = tk_create_topic(topic, wish, doing, &error);
	if (plan == NULL)
		return describe_refusal(doing, &error, wish.given.nconfigs > 0, cause);
	if (route != NULL)
		note_plan(route, plan);
	return NULL;
}

/* Returns the route of a topic, which may not exist yet. */
static TkTopicRoute *
route_entry(const char *topic)
{
	char		key[TK_TOPIC_MAX + 1] = {0};
	TkTopicRoute *route;
	bool		found;

	strlcpy(key, topic, sizeof(key));
	route = hash_search(routes, key, HASH_ENTER, &found);
	if (!found)
		memset((char *) route + sizeof(key), 0, sizeof(TkTopicRoute) - sizeof(key));
	return route;
}

/* Some services accept a setting when they validate it, and cap or ignore it when they create the topic. */
static void
check_planned_history(TkTopicRoute *route, const TkTopicSettings *settings)
{
	if (route->planned_history > 0 && OidIsValid(route->user) && !tk_keeps_table(settings, route->planned_history))
		tk_warn_later(TK_WARNING_TOPIC_EXPIRES, route->user,
					  psprintf("Kafka has created topic \"%s\" with other settings than it had accepted, so the topic %s",
							   route->to.topic,
							   tk_records_expire(settings) ? "loses the rows that don't change within its retention" :
							   "may be compacted before consumers have read each change"),
					  psprintf("Run %s.",
							   tk_propose_topic_setting(route->to.topic,
														psprintf("cleanup.policy=compact,min.compaction.lag.ms="
																 INT64_FORMAT, route->planned_history))));
	route->planned_history = 0;
}

void
tk_note_cleanup(TkTopicRoute *route, const TkTopicSettings *settings)
{
	if (settings->cleanup == TK_CLEANUP_UNKNOWN)
		return;
	route->compacted = settings->cleanup == TK_CLEANUP_COMPACT;
	route->keeps_history = tk_keeps_table(settings, 1);
	route->knows_expiry = true;
	route->expires = tk_records_expire(settings);
	check_planned_history(route, settings);
}

/*
 * Kafka doesn't tell who has created a topic, so its settings and the options do.  That also holds for a successor.  The
 * option operations doesn't count, because a table that has lost its key often gets "insert" there.
 */
bool
tk_is_compacted_by_default(const TkTopicRoute *route, Oid relid)
{
	return route->keeps_history && tk_chooses_cleanup(tk_pipeline->options, tk_table_entry(relid));
}

/* Among the tables that share a topic, the first with options for its creation decides.  Needs a transaction. */
static TkTopicWish
wish_for_table_route(const TkTopicRoute *route)
{
	const ChosenTopic *chosen = hash_search(chosen_topics, route->to.topic, HASH_FIND, NULL);
	Oid			creator = route->user;
	bool		is_shared = false;

	for (int i = chosen != NULL ? list_length(chosen->tables) - 1 : -1; i >= 0; i--)
	{
		Oid			other = list_nth_oid(chosen->tables, i);

		is_shared |= other != route->user;
		if (tk_has_topic_options(tk_table_entry(other)))
			creator = other;
	}
	return tk_wish_for_table_topic(tk_make_sent_table(tk_pipeline->definition, creator, tk_table_entry(creator)), is_shared);
}

/* While a transaction is decoded, this goes by the catalog at the time of the change. */
static TkTopicWish
wish_for_route(const TkTopicRoute *route)
{
	MemoryContext caller = CurrentMemoryContext;
	TkTopicWish wish;

	if (!OidIsValid(route->user))
		return tk_wish_for_topic(tk_pipeline->definition, tk_pipeline->options, route->to.topic);
	if (IsTransactionState())
		return wish_for_table_route(route);
	tk_transaction_begin();
	MemoryContextSwitchTo(caller);
	wish = wish_for_table_route(route);
	tk_transaction_commit();
	MemoryContextSwitchTo(caller);
	return wish;
}

/*
 * Gives the blank ones among these topics the settings of a new topic, and replaces their entries in "settings".  Only a
 * topic that this process has found, and hasn't used yet, can be blank.
 */
static void
set_up_blank_topics(TkTopicRoute **asked, TkTopicSettings *settings, int n)
{
	MemoryContext planning = AllocSetContextCreate(CurrentMemoryContext, "transactional_kafka topic plans",
												   ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(planning);
	List	   *names = NIL;

	for (int i = 0; i < n; i++)
	{
		if (!asked[i]->asked && asked[i]->to.partitions > 0 && settings[i].cleanup != TK_CLEANUP_UNKNOWN &&
			!settings[i].has_own)
			names = lappend(names, asked[i]->to.topic);
	}
	names = tk_find_blank_topics(names);
	for (int i = 0; i < n; i++)
	{
		TkTopicSurvey topic = {.topic = asked[i]->to.topic};
		const TkTopicPlan *plan;

		if (!list_member_ptr(names, topic.topic) || (plan = tk_set_up_blank_topic(&topic, wish_for_route(asked[i]))) == NULL)
			continue;
		note_plan(asked[i], plan);
		asked[i]->to.partitions = Max(asked[i]->to.partitions, topic.partitions);
		settings[i] = topic.settings;
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(planning);
}

/*
 * Asks for the topics' max.message.bytes.  If Kafka doesn't tell, only the broker's
 * refusal of a record will.
 */
static void
ask_limits(TkTopicRoute **asked, int n)
{
	int64		deadline = tk_now_us() + LIMITS_PATIENCE_US;
	const char *topics[LIMITS_AT_A_TIME];
	TkTopicSettings limits[LIMITS_AT_A_TIME];
	TkKafkaStatus status;
	TkKafkaError error;

	for (int i = 0; i < n; i++)
		topics[i] = asked[i]->to.topic;
	while ((status = tk_ask_topic_settings(topics, n, limits, &error)) == TK_KAFKA_RETRY &&
		   tk_now_us() < deadline)
		(void) tk_kafka_again(status, &error, PG_INT64_MAX, "reading the limits of topics");
	tk_wait_end();
	if (status == TK_KAFKA_OK)
		(void) tk_kafka_again(status, &error, PG_INT64_MAX, "reading the limits of topics");
	else
		ereport(LOG,
				(errmsg("pipeline \"%s\" can't ask for the limits of its topics: %s",
						NameStr(tk_pipeline->entry->name), error.message),
				 errdetail("A record that is too large for its topic is noticed only when Kafka refuses it.")));
	if (status == TK_KAFKA_OK && tk_pipeline->options->create_topics)
		set_up_blank_topics(asked, limits, n);
	for (int i = 0; i < n; i++)
	{
		static bool said = false;

		asked[i]->asked = true;
		if (limits[i].max_batch > 0)
			asked[i]->max_batch = (size_t) limits[i].max_batch;
		tk_note_cleanup(asked[i], &limits[i]);
		note_limit(asked[i]);
		if (status != TK_KAFKA_OK || asked[i]->max_batch > 0 || said)
			continue;
		said = true;
		ereport(LOG,
				(errmsg("pipeline \"%s\" may not ask for the max.message.bytes of topic \"%s\", and perhaps others",
						NameStr(tk_pipeline->entry->name), asked[i]->to.topic),
				 errdetail("A record that is too large for it is noticed only when Kafka refuses it."),
				 errhint("Grant the ACL DescribeConfigs on the topic.")));
	}
}

void
tk_look_for_higher_limit(TkTopicRoute *route)
{
	TkTopicRoute copy = *route; /* without an answer the route must keep what it knows */
	TkTopicRoute *asked = &copy;

	if (route->max_batch > 0 && route->max_batch < client_limits.record + TK_SIZE_MARGIN)
		ask_limits(&asked, 1);
	if (copy.max_batch > route->max_batch)
		tk_pipeline->entry->refusal.oversize = 0;
	route->max_batch = Max(route->max_batch, copy.max_batch);
}

/* Are the producers' batches too large for the topic?  Then notes how large they may be, for the next start. */
static bool
batches_too_large(const TkTopicRoute *route)
{
	TkPipelineEntry *entry = tk_pipeline->entry;

	if (route->max_batch == 0 || route->max_batch >= tk_producer_batch_size(tk_current_producer()))
		return false;
	if (entry->batch_limit == 0 || (int64) route->max_batch < entry->batch_limit)
		entry->batch_limit = (int64) route->max_batch;
	return true;
}

/* Asks for the limits of all topics that exist, before the start begins its first transaction. */
static void
ask_all_limits(void)
{
	List	   *existing = tk_list_existing_routes();
	TkTopicRoute *asked[LIMITS_AT_A_TIME];
	int			n = 0;
	bool		renew = false;
	HASH_SEQ_STATUS status;
	TkTopicRoute *route;
	ListCell   *lc;

	foreach(lc, existing)
	{
		route = lfirst(lc);
		if (route->asked)
			continue;
		asked[n++] = route;
		if (n == LIMITS_AT_A_TIME)
		{
			ask_limits(asked, n);
			n = 0;
		}
	}
	if (n > 0)
		ask_limits(asked, n);
	list_free(existing);

	hash_seq_init(&status, routes);
	while ((route = hash_seq_search(&status)) != NULL)
		renew |= batches_too_large(route);
	if (renew)
	{
		for (int i = 0; i < tk_pool->size; i++)
			tk_renew_producer(i);
	}
	started = true;
}

/*
 * Returns why the topic can't exist beside the one that has the route, or NULL.
 * Kafka refuses to create a topic whose name is too like another's.  A table's new
 * name in the WAL can ask for one, and anybody's call of produce().
 */
static char *
spelling_problem(const TkTopicRoute *route, const char *topic)
{
	if (strcmp(route->to.topic, topic) == 0)
		return NULL;
	return psprintf("topic \"%s\" can't exist beside \"%s\": Kafka refuses names that differ only in \".\" and \"_\"", topic,
					route->to.topic);
}

static void
note_problem(TkTopicRoute *route, char *problem)
{
	if (route->problem != NULL)
		pfree(route->problem);
	route->problem = problem == NULL ? NULL : MemoryContextStrdup(tk_pipeline->context, problem);
	if (problem != NULL)
		pfree(problem);
}

static void
note_existence(TkTopicRoute *route)
{
	route->exists = true;
	tk_forget_offsets(route->to.topic);
	tk_note_own_topic(tk_pipeline->entry, tk_pipeline->conf, route->to.topic);
}

/* Makes sure that the route's topic exists.  forgiving: the route notes why it can't be used, for a while. */
static void
ensure_route(const TkChangeId *id, TkTopicRoute *route, bool forgiving)
{
	TkStateCause *cause = forgiving ? &route->cause : NULL;
	bool		expected;

	if (route->exists || (forgiving && route->problem != NULL && answer_holds(id, &route->problem_asked)))
		return;

	/* A topic's absence is doubted when it is news, and would make dead letters. */
	expected = route->problem == NULL && !tk_pipeline->options->create_topics && tk_wants_dead_letters();
	note_asking(&route->problem_asked);
	note_problem(route, find_topic(id, route->to.topic, expected ? 1 : 0, cause, &route->to.partitions));
	if (route->problem == NULL && route->to.partitions == 0)
		note_problem(route, create_topic(route->to.topic, wish_for_route(route), route, cause));
	if (route->problem != NULL)
		return;
	note_existence(route);
	if (!started)
		return;
	ask_limits(&route, 1);

	/*
	 * A transaction may be open, so the producers can't be replaced now.  The next start does that; this is no
	 * failure.
	 */
	if (batches_too_large(route))
	{
		ereport(LOG,
				(errmsg("pipeline \"%s\" restarts with smaller batches: topic \"%s\" allows at most %zu bytes",
						NameStr(tk_pipeline->entry->name), route->to.topic, route->max_batch)));
		tk_restart_silently(psprintf("batches are larger than topic \"%s\" allows", route->to.topic));
	}
}

/*
 * Asks whether we may write to a topic by now.  librdkafka could find that out only at the cost of a transaction, so our
 * own connection asks.  If that fails, Kafka's earlier refusal stands for a minute.
 */
static bool
may_write_again(const char *topic)
{
	static const TkKafkaWait wait = {TOPIC_PATIENCE_US / 1000, tk_is_interrupted};
	static TkRpc *rpc = NULL;
	static bool unable = false;
	static int64 retry_us = 0;
	TkTopicSurvey survey = {.topic = topic};
	TkKafkaError error;

	if (unable && tk_now_us() < retry_us)
		return false;
	unable = false;
	if (rpc == NULL)
		unable = (rpc = tk_rpc_create(tk_pipeline->conf, &error)) == NULL;
	while (!unable && tk_survey_writing(rpc, &survey, 1, &wait, &error) != TK_KAFKA_OK)
	{
		unable = error.cause != TK_CAUSE_INTERRUPTED;
		if (!unable)
			(void) tk_kafka_again(TK_KAFKA_RETRY, &error, PG_INT64_MAX, "asking for the ACLs of a topic");
	}
	retry_us = tk_deadline_in(UNABLE_MS);
	return !unable && survey.may_write;
}

/* Kafka has refused an earlier start's record for the topic.  remembered: the topic's entry in shared memory. */
static void
check_denied(const TkChangeId *id, TkTopicRoute *route, char *remembered)
{
	if (route->problem != NULL && answer_holds(id, &route->problem_asked))
		return;
	note_asking(&route->problem_asked);
	if (!may_write_again(route->to.topic))
	{
		note_problem(route, psprintf("topic \"%s\" may not be written: it needs the ACL Write", route->to.topic));
		route->cause = TK_BECAUSE_ACL_MISSING;
		return;
	}
	note_problem(route, NULL);
	remembered[0] = '\0';
}

/* Makes the route of a topic that a record names.  Returns why the topic can't be used, or NULL. */
static const char *
ensure_chosen_route(const TkChangeId *id, TkTopicRoute *route)
{
	TkRefusal  *refusal = &tk_pipeline->entry->refusal;

	if (!route->chosen_by_data)
		route->chosen_by_data = !OidIsValid(route->table) && !route->reserved;
	if (!route->exists)
		ensure_route(id, route, true);
	for (int i = 0; i < Min(refusal->ntopics, TK_REFUSED_TOPICS) && route->exists; i++)
		if (strcmp(refusal->topics[i], route->to.topic) == 0)
			check_denied(id, route, refusal->topics[i]);
	return route->problem;
}

TkTopicRoute *
tk_existing_route(const char *topic)
{
	TkTopicRoute *route = routes != NULL ? hash_search(routes, topic, HASH_FIND, NULL) : NULL;

	return route != NULL && route->exists && strcmp(route->to.topic, topic) == 0 ? route : NULL;
}

List *
tk_list_existing_routes(void)
{
	List	   *existing = NIL;
	HASH_SEQ_STATUS status;
	TkTopicRoute *route;

	hash_seq_init(&status, routes);
	while ((route = hash_seq_search(&status)) != NULL)
	{
		if (route->exists)
			existing = lappend(existing, route);
	}
	return existing;
}

bool
tk_topics_chosen_by_data(void)
{
	HASH_SEQ_STATUS status;
	TkTopicRoute *route;
	bool		any = false;

	if (routes == NULL)
		return false;			/* the start has not made any route yet */
	hash_seq_init(&status, routes);
	while ((route = hash_seq_search(&status)) != NULL)
		any |= route->chosen_by_data;
	return any;
}

TkTopicRoute *
tk_find_route(const TkChangeId *id, const char *topic, const char **problem)
{
	TkTopicRoute *route = route_entry(topic);

	*problem = tk_topic_problem(topic);
	if (*problem == NULL)
		*problem = spelling_problem(route, topic);
	if (*problem == NULL)
		*problem = ensure_chosen_route(id, route);
	return route;
}

bool
tk_has_partition(const TkChangeId *id, TkTopicRoute *route, int partition)
{
	bool		news = route->partitions_asked.us == 0;
	TkKafkaError error;
	char		doing[TK_TOPIC_MAX + 32];

	if (partition < route->known_partitions)
		return true;
	if (answer_holds(id, &route->partitions_asked))
		return false;

	/* The topic may have got more partitions. */
	note_asking(&route->partitions_asked);
	snprintf(doing, sizeof(doing), "looking for topic \"%s\"", route->to.topic);
	if (!count_partitions(id, route->to.topic, news ? (int64) partition + 1 : 0, doing, &route->known_partitions, &error))
		tk_kafka_failed(doing, &error);
	if (partition >= route->known_partitions && route->known_partitions > 0)
		return false;

	/* An unknown topic says nothing of the partition.  If the topic was deleted, the producer finds that out. */
	route->partitions_asked.us = 0;
	return true;
}

/*
 * Returns the plan for the topic of a table that has joined, or NULL if that topic must not be ordered.  Migrations often
 * add the key in a later transaction, so a table without one gets its topic with its first row.
 */
static TkTopicPlan *
plan_ordered_topic(Oid relid, const List *earlier)
{
	const TkSentTable *table = tk_make_sent_table(tk_pipeline->definition, relid, tk_table_entry(relid));
	TkTopicRoute route = {.user = relid};
	char	   *topic = tk_topic_of_table(table->d, relid, table->entry);
	const ListCell *lc;

	if (topic[0] == '\0' || tk_existing_route(topic) != NULL ||
		(tk_options_allow_compaction(table->options, table->entry) && tk_lacks_key(table)))
		return NULL;
	foreach(lc, earlier)
	{
		if (tk_compare_topics(((const TkTopicPlan *) lfirst(lc))->survey.topic, topic) == 0)
			return NULL;
	}
	strlcpy(route.to.topic, topic, sizeof(route.to.topic));
	return tk_begin_topic_plan(topic, wish_for_table_route(&route));
}

void
tk_order_table_topics(const List *relids)
{
	MemoryContext caller = CurrentMemoryContext;
	MemoryContext planning = AllocSetContextCreate(caller, "transactional_kafka topic plans", ALLOCSET_DEFAULT_SIZES);
	List	   *plans = NIL;
	const ListCell *lc;

	tk_transaction_begin();
	MemoryContextSwitchTo(planning);
	foreach(lc, relids)
	{
		TkTopicPlan *plan = plan_ordered_topic(lfirst_oid(lc), plans);

		if (plan != NULL)
			plans = lappend(plans, plan);
	}
	tk_transaction_commit();
	MemoryContextSwitchTo(planning);
	tk_order_planned_topics(plans);
	foreach(lc, plans)
	{
		const TkTopicPlan *plan = lfirst(lc);

		if (tk_planned_history(plan) > 0)
			note_plan(route_entry(plan->survey.topic), plan);
		if (tk_is_plan_accepted(plan) || plan->survey.exists)
			tk_note_own_topic(tk_pipeline->entry, tk_pipeline->conf, plan->survey.topic);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(planning);
}

bool
tk_is_topic_deleted(const char *topic)
{
	TkKafkaError error;
	char		doing[TK_TOPIC_MAX + 32];
	int			partitions;

	snprintf(doing, sizeof(doing), "looking for topic \"%s\"", topic);
	return count_partitions(NULL, topic, 0, doing, &partitions, &error) && partitions == 0;
}

TkTopicRoute *
tk_reserved_route(const char *topic)
{
	TkTopicRoute *route = route_entry(topic);

	ensure_route(NULL, route, false);
	route->reserved = true;
	return route;
}

/* ----------------------------------------------------------------
 * Tables
 * ----------------------------------------------------------------
 */

/*
 * Returns the table's option "topic", or NULL.  A table that has left its topic to a successor may still be published, and
 * its changes from before the swap belong there.
 */
static const char *
given_topic(Oid relid)
{
	const TkTableEntry *entry = tk_table_entry(relid);

	if (entry != NULL && entry->settings.topic == NULL && tk_pipeline->options->follow_name && HistoricSnapshotActive())
		return tk_dated_topic(tk_pipeline->definition->pipeline_id, relid);
	return entry != NULL ? entry->settings.topic : NULL;
}

const char *
tk_table_topic(Oid relid, const char *schema, const char *table, TkTopicName *name)
{
	const TkNaming *naming = &tk_pipeline->definition->routing.naming;
	const char *problem = tk_name_table_topic(naming, schema, table, given_topic(relid), name);

	if (problem != NULL)
		return psprintf("topic of table \"%s.%s\": %s", schema, table, problem);
	if (tk_compare_topics(name->topic, tk_pipeline->progress_topic) == 0)
		return psprintf("topic of table \"%s.%s\": \"%s\" is the progress topic", schema, table, name->topic);
	return NULL;
}

/* Is this the topic that the table gets by its name? */
static bool
has_default_topic(Oid relid, const char *topic)
{
	char	   *table = get_rel_name(relid);
	char	   *schema = table != NULL ? get_namespace_name(get_rel_namespace(relid)) : NULL;
	TkTopicName its;

	if (schema == NULL)
		return false;
	return tk_table_topic(relid, tk_to_utf8(schema), tk_to_utf8(table), &its) == NULL &&
		tk_compare_topics(its.topic, topic) == 0;
}

/* Returns another table that has a right to the topic; Invalid: there is none. */
static Oid
rival_of(Oid relid, const TkTopicRoute *route, bool given)
{
	const ChosenTopic *chosen;
	ListCell   *lc;

	if (OidIsValid(route->table) && route->table != relid && tk_publishes_table(tk_pipeline->definition, route->table) &&
		has_default_topic(route->table, route->to.topic))
		return route->table;
	if (given)
		return InvalidOid;
	if (OidIsValid(route->outbox) && route->outbox != relid &&
		tk_publishes_table(tk_pipeline->definition, route->outbox))
		return route->outbox;

	/*
	 * kafka.set_table() and each start compare the settings with the tables' names of that time.  WAL from before
	 * has other names, so only tables that were created since are compared here.
	 */
	if (claimed_until != InvalidXLogRecPtr && tk_wal_position() <= claimed_until)
		return InvalidOid;
	chosen = hash_search(chosen_topics, route->to.topic, HASH_FIND, NULL);
	foreach(lc, chosen != NULL ? chosen->tables : NIL)
	{
		if (lfirst_oid(lc) != relid && tk_publishes_table(tk_pipeline->definition, lfirst_oid(lc)) &&
			has_default_topic(lfirst_oid(lc), route->to.topic))
			return lfirst_oid(lc);
	}
	return InvalidOid;
}

static void
warn_of_rival(Oid relid, const TkTopicRoute *route)
{
	tk_warn_later(TK_WARNING_REPLACED, relid,
				  psprintf("topic \"%s\" also has records of a table with another name, perhaps with the same keys",
						   route->to.topic), NULL);
}

/*
 * The catalog of a change's time lacks the names that other transactions have given between the change and its commit.
 * So it doesn't prove that the table which has had the topic has given it up, unless the new one has the same name.
 * A start judges by today's catalog, and stops if both tables have the topic.  Otherwise either may be left with it.
 */
static void
hand_over(TkTopicRoute *route, Oid relid, const char *schema, const char *table)
{
	uint32		name = hash_combine(hash_bytes((const unsigned char *) schema, (int) strlen(schema)),
									hash_bytes((const unsigned char *) table, (int) strlen(table)));

	if (OidIsValid(route->table) && route->table != relid && route->table_name != name &&
		claimed_until != InvalidXLogRecPtr)
	{
		if (tk_wal_position() > claimed_until && !tk_wants_dead_letters())
			tk_restart("topic \"%s\" passes to a table of another name", route->to.topic);
		warn_of_rival(route->table, route);
		warn_of_rival(relid, route);
	}
	route->table = relid;
	route->table_name = name;
}

/* table: its qualified name, in UTF-8 like all texts of a stop */
static TkDiagnosis
propose_other_topic(const char *table)
{
	return TK_BECAUSE(TABLE_UNFIT,
					  psprintf("Give the table another topic: "
							   "SELECT kafka.set_table(%s, %s, '{\"topic\": \"<topic>\"}').",
							   quote_literal_cstr(tk_pipeline->name), quote_literal_cstr(table)));
}

/* Gives the table its topic; or returns NULL, and *trouble says why. */
static TkTopicRoute *
try_to_claim(Oid relid, const char *schema, const char *table, TkTableTrouble *trouble)
{
	TkTopicName name;
	TkTopicRoute *route;
	Oid			rival;

	trouble->is_of_topic = trouble->is_refused = false;
	trouble->reason = tk_table_topic(relid, schema, table, &name);
	if (trouble->reason != NULL)
		return NULL;
	route = route_entry(name.topic);
	if (route->reserved)
	{
		trouble->reason = psprintf("topic of table \"%s.%s\": \"%s\" is for what the pipeline itself writes", schema, table,
								   route->to.topic);
		return NULL;
	}
	rival = rival_of(relid, route, name.chosen);
	if (!OidIsValid(rival))
		rival = tk_claim_key_tag(relid, &name);
	if (OidIsValid(rival))
	{
		trouble->reason = psprintf("tables %s and \"%s.%s\" would share the topic \"%s\"%s",
								   tk_to_utf8(tk_qualified_name(rival)), schema, table, route->to.topic,
								   name.key_tag.field != NULL ? " without different values in a key_field" : "");
		return NULL;
	}
	trouble->reason = spelling_problem(route, name.topic);
	trouble->is_of_topic = trouble->reason != NULL;
	if (trouble->reason != NULL)
		return NULL;
	if (!name.chosen)
		hand_over(route, relid, schema, table);
	else if (given_topic(relid) == NULL)
		note_chosen_topic(name.topic, relid);
	route->user = relid;
	return route;
}

/* The same with a diagnosis. */
static TkTopicRoute *
claim(Oid relid, const char *schema, const char *table, TkTableTrouble *trouble)
{
	TkTopicRoute *route = try_to_claim(relid, schema, table, trouble);

	if (route == NULL)
		trouble->diagnosis = propose_other_topic(quote_qualified_identifier(schema, table));
	return route;
}

/* Makes sure that the topic exists; or returns false, and *trouble says why it doesn't. */
static bool
ensure_table_route(const TkChangeId *id, TkTopicRoute *route, TkTableTrouble *trouble)
{
	ensure_route(id, route, true);
	trouble->reason = route->problem;
	trouble->diagnosis = (TkDiagnosis)
	{
		.cause = route->cause
	};
	trouble->is_of_topic = trouble->is_refused = route->problem != NULL;
	return route->problem == NULL;
}

TkTopicRoute *
tk_table_route(const TkChangeId *id, Oid relid, const char *schema, const char *table, TkTableTrouble *trouble)
{
	TkTableTrouble wait = {tk_find_wait_reason(relid), TK_BECAUSE(TOPIC_UNUSABLE), true, true};
	TkTopicRoute *route;

	/* Only a start ends a wait, because the snapshot must have exactly the rows that were left out. */
	if (wait.reason != NULL)
	{
		*trouble = wait;
		return NULL;
	}
	route = claim(relid, schema, table, trouble);
	if (HistoricSnapshotActive())
		tk_note_named_table(relid, given_topic(relid) != NULL);
	if (route == NULL || !ensure_table_route(id, route, trouble))
		return NULL;
	tk_note_written_table(relid);
	return route;
}

/* Returns why the outbox must not write to the topic, as kafka.produce() must not; NULL: it may. */
static const char *
find_prohibition(const char *topic, bool own_topic)
{
	if (tk_is_progress_topic(topic))
		return psprintf("\"%s\" is a progress topic, which stores a pipeline's position", topic);
	if (tk_pipeline->allowed_topics != NULL && own_topic && !tk_is_topic_allowed(tk_pipeline->allowed_topics, topic))
		return psprintf("\"%s\" is not among the allowed_topics of the pipeline's owner", topic);
	return NULL;
}

TkTopicRoute *
tk_outbox_route(const TkChangeId *id, Oid relid, const char *topic, bool own_topic, const char **problem,
				TkDiagnosis *stop)
{
	TkTopicRoute *route = route_entry(topic);
	Oid			rival;

	*problem = spelling_problem(route, topic);
	if (*problem != NULL || route->outbox == relid)
		return route;
	if (route->reserved || tk_compare_topics(topic, tk_pipeline->progress_topic) == 0)
	{
		*stop = TK_BECAUSE(EVENT_UNFIT);
		*problem = psprintf("outbox %s: the topic \"%s\" is for what the pipeline itself writes",
							tk_to_utf8(tk_qualified_name(relid)), topic);
		return NULL;
	}
	*problem = find_prohibition(topic, own_topic);
	if (*problem != NULL)
		return NULL;

	/* Several outboxes may share a topic, because their rows name it. */
	rival = rival_of(relid, route, true);
	if (OidIsValid(rival))
	{
		*stop = propose_other_topic(tk_to_utf8(tk_qualified_name(rival)));
		*problem = psprintf("table %s and outbox %s would share the topic \"%s\"", tk_to_utf8(tk_qualified_name(rival)),
							tk_to_utf8(tk_qualified_name(relid)), topic);
		return NULL;
	}
	if (!route->exists)
		route->user = relid;
	*problem = ensure_chosen_route(id, route);
	if (*problem == NULL)
		route->outbox = relid;
	return route;
}

/*
 * A table has no topic at a start: stops the pipeline, unless the table's rows are left out or become dead letters.
 * In this case each row decides again.
 */
static void
judge_trouble(const TkTableName *table, const TkTableTrouble *trouble)
{
	/* DDL may have changed the table's options since they were loaded.  The table's first row checks again. */
	if (tk_pipeline->table_edits != tk_pipeline->entry->table_edits)
		return;
	if (!tk_wants_dead_letters() && !tk_is_table_skipped(table->relid, InvalidXLogRecPtr))
		tk_stop_at_table(NULL, table->relid, table->schema, table->table, trouble);
	ereport(WARNING,
			(errmsg("pipeline \"%s\" has no topic for table %s: %s", NameStr(tk_pipeline->entry->name), table->qualified,
					tk_shown(trouble->reason)),
			 errhint("%s", tk_shown(tk_make_hint(tk_pipeline->name, trouble->diagnosis)))));
}

/* Begins the plans of the missing topics, in the current memory context.  batch: their routes, in the same order. */
static void
plan_missing_topics(const List *batch, TkWantedTopic *topics)
{
	MemoryContext caller = CurrentMemoryContext;

	tk_transaction_begin();
	MemoryContextSwitchTo(caller);
	for (int i = 0; i < list_length(batch); i++)
	{
		if (topics[i].missing)
			topics[i].plan = tk_begin_topic_plan(topics[i].name, wish_for_route(list_nth(batch, i)));
	}
	tk_transaction_commit();
	MemoryContextSwitchTo(caller);
}

/* Asks about the next routes from "first" on together.  Returns the index after the last of them. */
static int
ensure_route_batch(TkRpc *rpc, const List *theirs, int first)
{
	MemoryContext planning = AllocSetContextCreate(CurrentMemoryContext, "transactional_kafka topic plans",
												   ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(planning);
	TkWantedTopic topics[TK_TOPIC_BATCH_MAX] = {0};
	List	   *batch = NIL;
	int			next = first;

	for (; next < list_length(theirs) && list_length(batch) < TK_TOPIC_BATCH_MAX; next++)
	{
		TkTopicRoute *route = list_nth(theirs, next);

		if (route == NULL || route->exists || route->problem != NULL || list_member_ptr(batch, route))
			continue;
		topics[list_length(batch)].name = route->to.topic;
		batch = lappend(batch, route);
	}
	if (batch != NIL)
		tk_find_topic_batch(rpc, topics, list_length(batch), !tk_wants_dead_letters());
	if (batch != NIL && tk_pipeline->options->create_topics)
	{
		plan_missing_topics(batch, topics);
		tk_create_topic_batch(rpc, topics, list_length(batch), !tk_wants_dead_letters());
	}
	MemoryContextSwitchTo(caller);
	for (int i = 0; i < list_length(batch); i++)
	{
		TkTopicRoute *route = list_nth(batch, i);

		if (!topics[i].ready)
			continue;
		if (topics[i].plan != NULL)
			note_plan(route, topics[i].plan);
		route->to.partitions = topics[i].partitions;
		note_existence(route);
	}
	MemoryContextDelete(planning);
	return next;
}

/* theirs: the route of each table, or NULL.  With Kerberos we have no connections of our own, and so no batches. */
static void
ensure_routes(const List *tables, const List *theirs)
{
	TkKafkaError error;
	TkRpc	   *rpc = hash_get_num_entries(routes) >= BATCH_MIN_TOPICS ? tk_rpc_create(tk_pipeline->conf, &error) : NULL;
	int			next_batch = 0;
	TkTableTrouble trouble;

	for (int i = 0; i < list_length(theirs); i++)
	{
		TkTopicRoute *route = list_nth(theirs, i);

		if (rpc != NULL && i == next_batch)
			next_batch = ensure_route_batch(rpc, theirs, i);
		if (route != NULL && !ensure_table_route(NULL, route, &trouble) &&
			!tk_let_table_wait_from_start(((const TkTableName *) list_nth(tables, i))->relid, trouble.reason))
			judge_trouble(list_nth(tables, i), &trouble);
	}
	if (rpc != NULL)
		tk_rpc_destroy(rpc);
}

void
tk_ensure_table_topics(void)
{
	List	   *tables;
	List	   *theirs = NIL;
	ListCell   *lc;
	TkTableTrouble trouble;

	/* Each table claims its topic before the first one is created.  The older table has the older right. */
	tk_transaction_begin();
	MemoryContextSwitchTo(tk_pipeline->context);
	tables = tk_published_tables(tk_pipeline->definition);
	foreach(lc, tables)
	{
		TkTableName *table = (TkTableName *) lfirst(lc);
		const TkTableEntry *entry = tk_table_entry(table->relid);
		TkTopicRoute *route = NULL;

		if (entry == NULL || !entry->outbox)
		{
			route = claim(table->relid, table->schema, table->table, &trouble);
			if (route == NULL)
				judge_trouble(table, &trouble);
		}
		theirs = lappend(theirs, route);
		tk_count_step();
	}
	claimed_until = tk_flush_position(NULL);
	tk_transaction_commit();
	MemoryContextSwitchTo(tk_pipeline->context);

	ensure_routes(tables, theirs);
	ask_all_limits();
	tk_note_first_tables(tables);
	list_free(theirs);
	list_free_deep(tables);
}

/* ----------------------------------------------------------------
 * The progress topic
 * ----------------------------------------------------------------
 */

/* The progress topic has one partition and is compacted.  The first start creates it. */
void
tk_ensure_progress_topic(void)
{
	const TkPipeline *p = tk_pipeline;
	int64		began = tk_now_us();
	int64		deadline;
	TkKafkaStatus status;
	int			partitions = 0;
	char		policy[64] = "";
	TkKafkaError error;

	/*
	 * This is the first call that needs an answer from Kafka.  Without an error it waits longer, because
	 * librdkafka opens two connections in a row, each of which takes seconds with a distant broker.
	 */
	do
		status = tk_topic_describe(tk_current_producer(), p->progress_topic, &tk_kafka_slice, &partitions, &error);
	while (tk_kafka_again(status, &error, began + (error.cause == TK_CAUSE_TIMED_OUT ? TOPIC_PATIENCE_US : REACH_PATIENCE_US),
						  "looking for the progress topic"));
	if (partitions == 0)
	{
		/* If the topic was used before, step 4 judges what its absence means. */
		if (p->remembered.started && !p->accepting && !p->may_move)
			return;
		(void) find_topic(NULL, p->progress_topic, 0, NULL, &partitions);
		if (partitions == 0)
			(void) create_topic(p->progress_topic, tk_wish_for_progress_topic(p->options), NULL, NULL);
		tk_claim_progress_topic(p->entry, p->progress_topic);
		return;
	}
	if (partitions != 1)
		tk_stop_sticky(TK_STATE_FAILED,
					   p->remembered.started ? TK_BECAUSE(PROGRESS_TOPIC_WIDENED) :
					   TK_BECAUSE(PROGRESS_TOPIC_UNFIT, "delete it"),
					   "progress topic \"%s\" has %d partitions instead of 1", p->progress_topic, partitions);

	deadline = tk_now_us() + POLICY_PATIENCE_US;
	do
		status = tk_ask_cleanup_policy(p->progress_topic, policy, sizeof(policy), &error);
	while (tk_kafka_again(tk_is_unsupported(error.code) ? TK_KAFKA_OK : status, &error, deadline,
						  "reading the progress topic's configuration"));
	if (status != TK_KAFKA_OK)
		ereport(LOG,
				(errmsg("pipeline \"%s\" can't check that its progress topic is compacted: %s", p->name, error.message),
				 errdetail("If retention deletes the pipeline's position, its next start stops.")));
	else if (strcmp(policy, "compact") != 0)
		tk_stop_sticky(TK_STATE_FAILED,
					   TK_BECAUSE(PROGRESS_TOPIC_UNFIT,
								  psprintf("run %s", tk_propose_topic_setting(p->progress_topic,
																			  "cleanup.policy=compact"))),
					   "progress topic \"%s\" has cleanup.policy \"%s\": Kafka would delete the pipeline's position",
					   p->progress_topic, policy);
}
