/*
 * survey.c
 *	  kafka.check(): looks at everything that a new pipeline needs, and returns a
 *	  row for each thing.
 *
 * create_pipeline() stops at the first error.  Here the same checks (checks.c) run
 * each in a subtransaction, and an error becomes a row.  What only Kafka knows is
 * asked with the caller's credentials, which would be the pipeline's, and without
 * changing anything there (kafka_survey.h).
 *
 * The cluster has some seconds for each answer.  After the first that doesn't come,
 * nothing more is asked.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"

#include "kafka/client/progress_topic.h"
#include "kafka/schemas/schema_registry.h"
#include "kafka/wire/kafka_survey.h"
#include "records/route.h"
#include "server/catalog/catalog.h"
#include "server/catalog/warnings.h"
#include "server/oids.h"
#include "server/options/option_values.h"
#include "server/options/properties.h"
#include "server/pg_compat.h"
#include "server/runtime/entries.h"
#include "server/runtime/subscriptions.h"
#include "server/subtransaction.h"
#include "server/table/leaves.h"
#include "server/table/relatives.h"
#include "server/table/table_topic.h"
#include "sql/api/advice.h"
#include "sql/api/cluster.h"
#include "sql/api/functions.h"
#include "sql/api/planned_identities.h"
#include "sql/api/planned_keys.h"
#include "sql/auto_join/vacated.h"
#include "sql/auto_join/wanted.h"
#include "sql/tables/checks.h"
#include "sql/tables/tables.h"
#include "sql/takeover/start_point.h"
#include "sql/warnings/compaction.h"
#include "sql/warnings/review.h"

PG_FUNCTION_INFO_V1(tk_check);

/* A session whose transaction has been idle for so long may be forgotten. */
#define FORGOTTEN "10 s"

/* More brokers than this are not asked one by one. */
#define MAX_BROKERS 100

/* What the column "state" says */
#define STATE_OK "ok"
#define STATE_WARNING "warning"
#define STATE_MISSING "missing"

/* The topic that a table would have */
typedef struct PlannedTopic
{
	char		name[TK_TOPIC_MAX + 1];
	bool		given;			/* by the option "tables", or a shared rule */
} PlannedTopic;

typedef struct Survey
{
	ReturnSetInfo *rsinfo;
	const char *server;
	const char *pipeline;		/* NULL: the caller has named none */
	Jsonb	   *raw_options;
	TkPipelineOptions *options;
	List	   *choices;		/* of TkTableChoice */
	TkStartPoint *start;		/* NULL: it takes nothing over */
	ArrayType  *tables;			/* NULL: the caller has named none */
	char	   *publication;	/* likewise */
	Oid			publication_oid;
	List	   *planned;		/* the set of tables that its own publications would get */
	List	   *subscription_problems;	/* of TkSubscriptionProblem */
	Oid			table;			/* the one that is being looked at */
	void		(*check) (struct Survey *s);	/* the one that is running */
	bool		optional;		/* it only matches a pattern */
	bool		gets_identity;	/* the pipeline will set its replica identity */
	List	   *topics;			/* of PlannedTopic */
	HTAB	   *topics_by_name; /* those of tables; NULL: none yet */
	TkCluster	cluster;
	TkSchemaRegistry *registry;
	int			brokers;
	bool		old_broker;		/* before 3.0: it can't describe transactions */
} Survey;

static void
add_row(const Survey *s, const char *item, const char *state, const char *found, const char *hint)
{
	Datum		values[4] = {CStringGetTextDatum(item), CStringGetTextDatum(state), CStringGetTextDatum(found),
	hint != NULL ? CStringGetTextDatum(hint) : (Datum) 0};
	bool		nulls[4] = {false, false, false, hint == NULL};

	tuplestore_putvalues(s->rsinfo->setResult, s->rsinfo->setDesc, values, nulls);
}

static void
add_advice(const Survey *s, const List *rows)
{
	const ListCell *lc;

	foreach(lc, rows)
	{
		const TkAdvice *advice = lfirst(lc);

		add_row(s, advice->item, STATE_OK, advice->found, advice->hint);
	}
}

static bool
run_check(void *survey)
{
	((Survey *) survey)->check(survey);
	return true;
}

/* Runs a check that raises an error if something is missing, and makes a row of the error.  Returns whether it passed. */
static bool
passes(Survey *s, const char *item, void (*check) (Survey *s))
{
	const ErrorData *error;

	s->check = check;
	error = tk_try_subtransaction(run_check, s);
	if (error == NULL)
		return true;
	add_row(s, item, s->optional ? STATE_WARNING : STATE_MISSING,
			error->detail == NULL ? error->message : psprintf("%s. %s", error->message, error->detail),
			error->hint);
	return false;
}

/* ----------------------------------------------------------------
 * This server
 * ----------------------------------------------------------------
 */

static void
check_loaded(Survey *s)
{
	tk_check_server_ready("create_pipeline()");
}

static void
check_wal_level(Survey *s)
{
	tk_check_logical_decoding();
}

static void
check_role(Survey *s)
{
	tk_check_may_have_slot();
}

/* A limit of the server, and how much of it is in use */
static void
look_at_limit(const Survey *s, const char *setting, int used, int limit)
{
	add_row(s, setting, used < limit ? STATE_OK : STATE_MISSING, psprintf("%d of %d are in use", Min(used, limit), limit),
			used < limit ? NULL : psprintf("Raise %s in postgresql.conf and restart the server.", setting));
}

static int
count_slots(void)
{
	int			n = 0;

	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots; i++)
		n += ReplicationSlotCtl->replication_slots[i].in_use;
	LWLockRelease(ReplicationSlotControlLock);
	return n;
}

/* create_pipeline() waits for all transactions that have written.  These may never end by themselves. */
static void
look_at_transactions(const Survey *s)
{
	static TkStatement statement = {
		"SELECT pg_catalog.format('prepared transaction %L is open', gid), "
		"pg_catalog.format('COMMIT PREPARED %L, or ROLLBACK PREPARED %L.', gid, gid) FROM pg_catalog.pg_prepared_xacts UNION ALL "
		"SELECT pg_catalog.format('process %s has been idle in a transaction since %s', pid, state_change), "
		"'End it, for example by pg_terminate_backend().' FROM pg_catalog.pg_stat_activity WHERE backend_xid IS NOT NULL "
		"AND state IN ('idle in transaction', 'idle in transaction (aborted)') "
		"AND state_change < pg_catalog.clock_timestamp() - interval '" FORGOTTEN "'", 0, {0}, NULL
	};
	Privileged	saved;
	uint64		n;

	tk_begin_privileged(&saved);
	n = tk_execute(&statement, NULL, NULL, false);
	for (uint64 row = 0; row < n; row++)
		add_row(s, "open transactions", STATE_WARNING,
				psprintf("%s: create_pipeline() waits for its end", SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 1)),
				SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 2));
	tk_end_privileged(&saved);
}

/* Older versions have stored values that are refused now. */
static void
look_at_properties(const Survey *s)
{
	ListCell   *lc;

	foreach(lc, tk_find_server_misreadings(s->cluster.server))
	{
		const TkMisreading *misreading = lfirst(lc);

		add_row(s, psprintf("option %s", misreading->option), STATE_WARNING, misreading->detail, misreading->hint);
	}
}

static void
find_subscription_problems(Survey *s)
{
	Privileged	saved;

	tk_begin_privileged(&saved);
	s->subscription_problems = tk_find_subscription_problems();
	tk_end_privileged(&saved);
}

static void
look_at_server(Survey *s)
{
	if (passes(s, "shared_preload_libraries", check_loaded))
	{
		add_row(s, "shared_preload_libraries", STATE_OK, "the library is loaded", NULL);
		look_at_limit(s, "transactional_kafka.max_pipelines", list_length(tk_copy_entries(InvalidOid)),
					  tk_shared->nentries);
	}
	if (passes(s, "wal_level", check_wal_level))
		add_row(s, "wal_level", STATE_OK, GetConfigOption("wal_level", false, false), NULL);
	look_at_limit(s, "max_replication_slots", count_slots(), max_replication_slots);
	look_at_limit(s, "max_worker_processes", tk_count_background_workers(), max_worker_processes);
	if (max_slot_wal_keep_size_mb < 0)
		add_row(s, "max_slot_wal_keep_size", STATE_WARNING, "while Kafka is away, the server keeps all WAL until the disk is full",
				"Set a limit. A pipeline that needs more WAL than that stops as slot_lost.");
	else
		add_row(s, "max_slot_wal_keep_size", STATE_OK, GetConfigOption("max_slot_wal_keep_size", false, false), NULL);
	if (passes(s, "role", check_role))
		add_row(s, "role", STATE_OK, psprintf("%s may create pipelines", GetUserNameFromId(GetUserId(), false)), NULL);
	look_at_transactions(s);
}

/* ----------------------------------------------------------------
 * The pipeline and its tables
 * ----------------------------------------------------------------
 */

static void
check_options(Survey *s)
{
	char	   *what = psprintf("pipeline \"%s\"", s->pipeline != NULL ? s->pipeline : "");

	s->choices = tk_take_table_choices(&s->raw_options, s->pipeline != NULL ? s->pipeline : "");
	s->start = tk_take_start_point(&s->raw_options, s->pipeline != NULL ? s->pipeline : "", s->publication != NULL);
	tk_check_pipeline_options(s->raw_options, what);
	s->options = tk_parse_pipeline_options(s->raw_options, what);
	tk_check_version_of_options(s->raw_options);
	tk_check_patterns_have_tables(s->options, s->tables != NULL || s->publication != NULL,
								  s->pipeline != NULL ? s->pipeline : "");
}

static void
check_name(Survey *s)
{
	tk_check_pipeline_name(s->pipeline);
	if (tk_shared != NULL)
		tk_check_prefix(s->options, s->pipeline, 0);
}

static TkDefinition planned_definition(const Survey *s);

static void
check_routing(Survey *s)
{
	TkDefinition d = planned_definition(s);
	Privileged	saved;

	tk_begin_privileged(&saved);
	tk_check_routing(&d, s->options);
	tk_end_privileged(&saved);
}

static void
look_at_name(Survey *s)
{
	Privileged	saved;
	bool		exists;

	if (!passes(s, "pipeline", check_name) || !passes(s, "options", check_routing))
		return;
	tk_begin_privileged(&saved);
	exists = tk_definition_by_name(s->pipeline) != NULL;
	tk_end_privileged(&saved);
	if (exists)
		add_row(s, "pipeline", STATE_WARNING, psprintf("\"%s\" exists already", s->pipeline),
				"The view kafka.pipelines shows its state. For a new pipeline choose another name.");
	else
		add_row(s, "pipeline", STATE_OK, psprintf("the name \"%s\" is free", s->pipeline), NULL);
}

/* The pipeline as create_pipeline() would define it */
static TkDefinition
planned_definition(const Survey *s)
{
	return (TkDefinition)
	{
		.name = unconstify(char *, s->pipeline),.owner = GetUserId(),.server = s->cluster.server,
			.server_name = unconstify(char *, s->server),.raw_options = s->raw_options,
			.patterns = tk_parse_patterns(s->raw_options),
			.routing = tk_parse_routing(s->raw_options, unconstify(char *, s->pipeline)),
			.publication = s->publication,.publication_oid = s->publication_oid
	};
}

static void
check_table(Survey *s)
{
	TkDefinition d = planned_definition(s);
	Jsonb	   *options = tk_chosen_options(s->choices, s->table);

	/* Of the caller's publication every table may be looked at. */
	if (s->tables != NULL || s->publication == NULL)
		tk_check_table(s->pipeline, s->table);

	/* Only updates and deletes need the identity that it doesn't have yet. */
	if (s->gets_identity)
		options = tk_merge_options(options, DatumGetJsonbP(DirectFunctionCall1(jsonb_in, CStringGetDatum("{\"operations\": \"insert\"}"))));
	(void) tk_check_choice(&d, s->table, options);
	tk_check_records_key(&d, s->table, tk_make_table_entry(s->table, options, s->pipeline));
}

/* Names that differ only in "." and "_" are the same key, as they are for Kafka. */
static uint32
hash_topic(const void *key, Size size)
{
	uint32		hash = 0;

	for (const char *c = (const char *) key; *c != '\0'; c++)
		hash = hash_combine(hash, *c == '.' ? '_' : (unsigned char) *c);
	return murmurhash32(hash);
}

static int
match_topics(const void *a, const void *b, Size size)
{
	return tk_compare_topics((const char *) a, (const char *) b);
}

static HTAB *
create_topic_table(void)
{
	HASHCTL		control = {
		.keysize = TK_TOPIC_MAX + 1,.entrysize = sizeof(PlannedTopic),.hash = hash_topic,.match = match_topics,
		.hcxt = CurrentMemoryContext
	};

	return hash_create("transactional_kafka planned topics", 64, &control,
					   HASH_ELEM | HASH_FUNCTION | HASH_COMPARE | HASH_CONTEXT);
}

/* Notes the table's topic, unless it is an outbox whose rows name theirs. */
static void
note_topic(Survey *s)
{
	TkTableEntry *entry = tk_make_table_entry(s->table, tk_chosen_options(s->choices, s->table), s->pipeline);
	PlannedTopic *planned = palloc0(sizeof(PlannedTopic));
	char	   *table = get_rel_name(s->table);
	char	   *schema = table != NULL ? get_namespace_name(get_rel_namespace(s->table)) : NULL;
	TkDefinition d = planned_definition(s);
	TkTopicName name;
	TkTopicName transactions;
	const char *problem;
	PlannedTopic *other;
	bool		found;

	if ((entry->outbox && tk_given_topic(entry) == NULL) || schema == NULL)
		return;					/* without a schema it was dropped just now */
	problem = tk_name_table_topic(&d.routing.naming, tk_to_utf8(schema), tk_to_utf8(table), tk_given_topic(entry),
								  &name);
	strlcpy(planned->name, name.topic, sizeof(planned->name));
	planned->given = name.chosen;
	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_NAME),
				 errmsg("the table has no legal topic: %s", problem),
				 errhint("Give it one: options => '{\"tables\": {\"%s\": {\"topic\": \"...\"}}}'.", tk_qualified_name(s->table))));
	if (s->options->transaction_metadata && tk_name_transaction_topic(&d.routing.naming, &transactions) == NULL &&
		tk_compare_topics(name.topic, transactions.topic) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("the table would share the topic \"%s\" with the transaction metadata", name.topic)));
	if (s->topics_by_name == NULL)
		s->topics_by_name = create_topic_table();
	other = (PlannedTopic *) hash_search(s->topics_by_name, planned->name, HASH_ENTER, &found);
	if (found)
	{
		if (other->given && planned->given && strcmp(other->name, planned->name) == 0)
			return;				/* both tables shall have it */
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("the table would share the topic \"%s\" with another one", other->name),
				 errhint("Give one of them another topic by the option \"tables\".")));
	}
	other->given = planned->given;
	s->topics = lappend(s->topics, planned);
}

/* Will PostgreSQL refuse UPDATEs and DELETEs of the table because a user's publication has it? */
static bool
lacks_identity(const Survey *s, Oid relid)
{
	const Publication *publication = s->publication != NULL ? tk_publication(s->publication_oid) : NULL;

	return publication != NULL && (publication->pubactions.pubupdate || publication->pubactions.pubdelete) &&
		OidIsValid(tk_without_replica_identity(relid));
}

/* Adds what kafka.warnings would show of the table.  Returns whether there is anything. */
static bool
add_findings(const Survey *s, const char *item, Oid relid)
{
	TkDefinition d = planned_definition(s);
	TkTableEntry *entry = tk_make_table_entry(relid, tk_chosen_options(s->choices, relid), s->pipeline);
	TkSentTable *table = tk_make_sent_table(&d, s->options, relid, entry);
	List	   *findings;
	ListCell   *lc;

	table->planned = s->planned;
	findings = tk_list_findings(table);
	foreach(lc, findings)
		add_row(s, item, STATE_WARNING, ((TkWarning *) lfirst(lc))->reason, ((TkWarning *) lfirst(lc))->hint);
	if (tk_creates_compacted_topics(s->options) && tk_lacks_key(table))
	{
		add_row(s, item, STATE_WARNING, "it has no key, and the option topic_config asks for compaction. " TK_KEYLESS_DETAIL,
				TK_KEYLESS_HINT);
		return true;
	}
	if ((table->operations & TK_OP_TRUNCATE) == 0 || entry->outbox || !tk_creates_compacted_topics(s->options))
		return findings != NIL;
	add_row(s, item, STATE_WARNING,
			"its TRUNCATEs can't be sent, because a compacted topic takes no record without a key",
			"Use DELETE instead, or take cleanup.policy=compact out of the option topic_config.");
	return true;
}

static void
add_subscription_problems(const Survey *s, const char *item, Oid relid)
{
	TkTableEntry *entry = tk_make_table_entry(relid, tk_chosen_options(s->choices, relid), s->pipeline);
	ListCell   *lc;

	foreach(lc, s->subscription_problems)
	{
		const TkSubscriptionProblem *problem = lfirst(lc);

		if ((entry->ignored_warnings & TK_WARNING_BIT(problem->kind)) == 0 &&
			tk_problem_concerns(problem, entry->children ? tk_tables_below(list_make1_oid(relid)) : tk_leaves_of(relid)))
			add_row(s, item, STATE_WARNING, problem->reason, problem->hint);
	}
}

static void
look_at_table(Survey *s, Oid relid)
{
	char	   *item = psprintf("table %s", tk_qualified_name(relid));
	TkDefinition d = planned_definition(s);
	ListCell   *lc;

	foreach(lc, tk_plan_identities(&d, relid, tk_chosen_options(s->choices, relid), !s->optional, &s->gets_identity))
	{
		const TkPlannedIdentity *planned = (const TkPlannedIdentity *) lfirst(lc);

		add_row(s, "replica identity", planned->fine ? STATE_OK : STATE_WARNING, planned->found, planned->statement);
	}
	s->table = relid;
	if (!passes(s, item, check_table) | !passes(s, item, note_topic))
		return;
	if (s->gets_identity)
		add_row(s, item, STATE_OK, "it can be published", NULL);
	else if (lacks_identity(s, relid))
		add_row(s, item, STATE_WARNING, "it has no replica identity, so PostgreSQL refuses its UPDATEs and DELETEs while it publishes them",
				"Give it a primary key or ALTER TABLE ... REPLICA IDENTITY.");
	else if (!add_findings(s, item, relid))
		add_row(s, item, STATE_OK, "it can be published", NULL);
	if (s->subscription_problems != NIL)
		add_subscription_problems(s, item, relid);
}

static List *
list_named_tables(const Survey *s)
{
	List	   *tables = NIL;
	Datum	   *elements;
	bool	   *nulls;
	int			n = 0;

	if (s->tables != NULL)
		deconstruct_array(s->tables, REGCLASSOID, sizeof(Oid), true, TYPALIGN_INT, &elements, &nulls, &n);
	for (int i = 0; i < n; i++)
		if (!nulls[i] && get_rel_name(DatumGetObjectId(elements[i])) != NULL)
			tables = lappend_oid(tables, DatumGetObjectId(elements[i]));
	return tables;
}

/* Will the table go to the topic of a table that it inherits from? */
static bool
is_planned_child(const Survey *s, Oid relid)
{
	ListCell   *lc;

	foreach(lc, s->choices != NIL ? tk_tables_above(tk_parents_of(relid)) : NIL)
	{
		if (tk_make_table_entry(lfirst_oid(lc), tk_chosen_options(s->choices, lfirst_oid(lc)), s->pipeline)->children)
			return true;
	}
	return false;
}

/* A table that only matches a pattern doesn't make create_pipeline() fail. */
static void
look_at_tables(Survey *s)
{
	TkDefinition d = planned_definition(s);
	List	   *named = list_named_tables(s);
	List	   *matching = tk_oids_not_in_set(tk_tables_wanted_by_patterns(&d), tk_make_oid_set(list_copy(named)));
	ListCell   *lc;

	s->planned = tk_make_oid_set(list_concat_copy(named, matching));
	foreach(lc, named)
		look_at_table(s, lfirst_oid(lc));
	foreach(lc, matching)
	{
		Jsonb	   *options = tk_chosen_options(s->choices, lfirst_oid(lc));

		s->optional = JB_ROOT_COUNT(options) == 0;
		if (!is_planned_child(s, lfirst_oid(lc)))
			look_at_table(s, lfirst_oid(lc));
	}
	s->optional = false;
}

static void
check_publication(Survey *s)
{
	s->publication_oid = tk_check_publication(s->pipeline, s->publication, s->tables != NULL);
}

static void
look_at_publication(Survey *s)
{
	char	   *item = psprintf("publication %s", quote_identifier(s->publication));
	TkDefinition d;
	List	   *tables;
	ListCell   *lc;

	if (!passes(s, item, check_publication))
		return;
	d = planned_definition(s);
	tables = tk_published_tables(&d);
	add_row(s, item, STATE_OK, psprintf("it has %d tables", list_length(tables)), NULL);
	foreach(lc, tables)
	{
		if (!is_planned_child(s, ((TkTableName *) lfirst(lc))->relid))
			look_at_table(s, ((TkTableName *) lfirst(lc))->relid);
	}
}

/* ----------------------------------------------------------------
 * Kafka
 * ----------------------------------------------------------------
 */

/* The beginning of the command that grants an ACL */
#define GRANT_BY "kafka-acls.sh --bootstrap-server ... --add --allow-principal User:... "

#define ASK(s, status, call) \
	do \
	{ \
		TkKafkaWait wait = tk_cluster_wait(&(s)->cluster); \
		\
		status = call; \
	} while (tk_cluster_interrupted(&(s)->cluster, status, &error))

static void
add_failure(const Survey *s, const char *item, const TkKafkaError *error)
{
	const char *hint = "Check bootstrap.servers and security.protocol, and that the brokers run and can be reached from this server.";
	bool		no_account = strstr(error->message, "sasl.username") != NULL;
	bool		no_key = strstr(error->message, "\"aws.") != NULL;

	if (no_account)
		hint = psprintf("CREATE USER MAPPING FOR %s SERVER %s OPTIONS (\"sasl.username\" '...', \"sasl.password\" '...').",
						quote_identifier(GetUserNameFromId(GetUserId(), false)), quote_identifier(s->server));
	else if (no_key || error->cause == TK_CAUSE_AUTHENTICATION)
		hint = "Check the options of the server, and the user mapping of this role.";
	else if (error->cause == TK_CAUSE_AUTHORIZATION)
		hint = "Grant it in Kafka's ACLs.";
	else if (error->cause == TK_CAUSE_CONFIGURATION)
		hint = "Only a pipeline can connect like this. Its state shows whether it can, after create_pipeline().";
	add_row(s, item, error->cause == TK_CAUSE_CONFIGURATION && !no_account && !no_key ? STATE_WARNING : STATE_MISSING, error->message, hint);
}

/* Returns false if no broker answers. */
static bool
look_at_brokers(Survey *s)
{
	TkCluster  *c = &s->cluster;
	TkBrokerSurvey *brokers = palloc(sizeof(TkBrokerSurvey) * MAX_BROKERS);
	TkKafkaStatus status;
	TkKafkaError error;
	int			n = 0;
	int			reached = 0;
	bool		new = false;

	ASK(s, status, tk_survey_brokers(c->rpc, &wait, brokers, MAX_BROKERS, &n, &error));
	if (status != TK_KAFKA_OK)
	{
		add_failure(s, "Kafka", &error);
		return false;
	}
	for (int i = 0; i < n; i++)
	{
		reached += brokers[i].reached;
		s->old_broker |= brokers[i].reached && !brokers[i].since_3_0;
		new |= brokers[i].since_4_0;
		if (!brokers[i].reached)
			add_row(s, "Kafka", STATE_MISSING, psprintf("broker %s can't be reached: %s", brokers[i].address, brokers[i].problem),
					"Clients use the addresses in the brokers' advertised.listeners. This server must be able to resolve and reach them.");
	}
	if (reached == 0)
		return false;
	s->brokers = n;
	add_row(s, "Kafka", STATE_OK, psprintf("%d of %d brokers answer", reached, n), NULL);
	if (s->old_broker)
		add_row(s, "Kafka's version", STATE_WARNING, "it is older than 3.0",
				"After a crash a prepared checkpoint is sent again and not committed, and kafka.kafka_transactions doesn't work.");
	else
		add_row(s, "Kafka's version", STATE_OK, new ? "4.0 or later" : "3.0 or later", NULL);
	if (new && tk_survey_scram_fails(c->rpc))
		add_row(s, "librdkafka", STATE_MISSING, "its SCRAM is refused by brokers from 4.0 on, as if the password were wrong",
				"Install librdkafka 2.6.1 or later, or use PLAIN over TLS, or client certificates.");
	return true;
}

/* The broker aborts transactions that are open for longer than its limit, and refuses a longer transaction_timeout. */
static bool
look_at_timeout(Survey *s)
{
	TkCluster  *c = &s->cluster;
	char		value[32];
	TkKafkaStatus status;
	TkKafkaError error;
	int64		limit;

	ASK(s, status, tk_survey_broker_config(c->rpc, "transaction.max.timeout.ms", &wait, value, sizeof(value), &error));
	if (status != TK_KAFKA_OK && (status == TK_KAFKA_RETRY || !tk_is_answer(error.code)))
	{
		add_failure(s, "transaction.max.timeout.ms", &error);
		return false;
	}

	/* Few accounts may read the limit, hosted clusters hide it, and no pipeline needs to know it. */
	limit = status == TK_KAFKA_OK ? strtoll(value, NULL, 10) : 0;
	if (limit <= 0)
		return true;
	if (limit < s->options->transaction_timeout)
		add_row(s, "transaction.max.timeout.ms", STATE_MISSING,
				psprintf("the broker's limit is " INT64_FORMAT " ms, and the option transaction_timeout %d ms", limit,
						 s->options->transaction_timeout),
				psprintf("Create the pipeline with the option \"transaction_timeout\": \"" INT64_FORMAT "ms\", or raise the broker's limit.", limit));
	else
		add_row(s, "transaction.max.timeout.ms", STATE_OK, value, NULL);
	return true;
}

/* The coordinator exists only if Kafka could create the topic of its transactions. */
static bool
look_at_coordinator(Survey *s, const char *prefix)
{
	TkCluster  *c = &s->cluster;
	char	   *id = psprintf("%s.0", tk_transactional_ids(prefix, s->pipeline));
	TkTransactionDescription found;
	TkKafkaStatus status;
	TkKafkaError error;

	ASK(s, status, tk_survey_transactional_id(c->rpc, id, &wait, &error));
	if (error.cause == TK_CAUSE_AUTHORIZATION)
	{
		add_row(s, "transactional ids", STATE_MISSING, "the ACL is missing for: Write",
				psprintf(GRANT_BY "--resource-pattern-type prefixed --transactional-id %s. --operation Write",
						 tk_transactional_ids(prefix, s->pipeline)));
		return true;
	}
	if (status == TK_KAFKA_OK && !s->old_broker)
	{
		tk_cluster_extend(c);
		ASK(s, status, tk_rpc_describe(c->rpc, id, &wait, &found, &error));
	}
	if (status == TK_KAFKA_OK)
		add_row(s, "transactional ids", STATE_OK, psprintf("%s.* may be used", tk_transactional_ids(prefix, s->pipeline)), NULL);
	else
		add_row(s, "transactional ids", STATE_MISSING, error.message,
				"A new cluster needs some seconds to get a transaction coordinator. If it doesn't get one: with fewer than three brokers, set the brokers' transaction.state.log.replication.factor and transaction.state.log.min.isr.");
	return status == TK_KAFKA_OK;
}

static void
need_acl(StringInfo names, StringInfo command, const char *operation)
{
	appendStringInfo(names, "%s%s", names->len > 0 ? ", " : "", operation);
	appendStringInfo(command, " --operation %s", operation);
}

/* ids: the beginning of the pipeline's transactional ids, and of its progress topic's name */
static void
look_at_topic(const Survey *s, const TkTopicSurvey *t, const char *ids, bool progress)
{
	char	   *item = psprintf("topic %s", t->topic);
	char	   *common = psprintf("%s.", progress ? ids : planned_definition(s).routing.naming.prefix);
	StringInfoData acls;
	StringInfoData grant;

	initStringInfo(&acls);
	initStringInfo(&grant);
	if (strncmp(t->topic, common, strlen(common)) == 0)
		appendStringInfo(&grant, GRANT_BY "--resource-pattern-type prefixed --topic %s", common);
	else
		appendStringInfo(&grant, GRANT_BY "--topic %s", t->topic);
	if (!t->may_write)
		need_acl(&acls, &grant, "Write");
	if (progress && !t->may_read)
		need_acl(&acls, &grant, "Read");
	if (!t->exists && !t->may_create && s->options->create_topics)
		need_acl(&acls, &grant, "Create");
	if (!t->may_read_config)
		need_acl(&acls, &grant, "DescribeConfigs");
	if (acls.len > 0)
	{
		/*
		 * Without DescribeConfigs on a table's topic the pipeline runs, and finds a record that is too large by
		 * sending it.
		 */
		bool		runs = !progress && t->may_write && (t->exists || t->may_create);

		add_row(s, item, runs ? STATE_WARNING : STATE_MISSING, psprintf("the ACL is missing for: %s", acls.data), grant.data);
	}
	else if (!t->exists && !s->options->create_topics)
		add_row(s, item, STATE_MISSING, "it does not exist, and the option create_topics is false",
				progress ? "Create a topic with one partition and cleanup.policy=compact, and name it in the option progress_topic." :
				"Create the topic.");
	else if (!t->exists && t->refusal[0] != '\0')
		add_row(s, item, STATE_MISSING, psprintf("Kafka would not create it: %s", t->refusal),
				progress ? "Change the option topic_replication_factor. Or create a topic with one partition and cleanup.policy=compact, and name it in the option progress_topic." :
				"Change the options topic_partitions, topic_replication_factor and topic_config, or create the topic.");
	else
		add_row(s, item, STATE_OK, t->exists ? "it exists" : "it will be created", NULL);
}

/* Kafka acknowledges the records of a topic with one replica before they are on a disk. */
static void
look_at_replicas(const Survey *s, const TkTopicSurvey *topics, int n)
{
	List	   *single = NIL;

	for (int i = 0; i < n; i++)
	{
		const TkTopicSurvey *t = &topics[i];
		int			replicas = t->replicas;

		if (!t->exists && (!s->options->create_topics || !t->may_create || t->refusal_code != 0))
			continue;
		if (replicas == 0 && s->brokers == 1)
			replicas = 1;
		if (replicas == 1)
			single = lappend(single, unconstify(char *, t->topic));
	}
	if (single != NIL)
		add_row(s, "replicas", STATE_WARNING,
				psprintf("topics with only one replica lose committed records if their broker's machine fails: %s",
						 tk_join_first_names(single)),
				"Use three brokers, and create the pipeline with the option \"topic_replication_factor\": 3. Add replicas to existing topics with kafka-reassign-partitions.sh.");
}

/* Either policy can be right, so this is no warning.  The policy of an existing topic is somebody's choice. */
static void
look_at_retention(const Survey *s, const TkTopicSurvey *topics)
{
	bool		creates = false;

	for (int i = 0; i < list_length(s->topics); i++)
		creates |= !topics[i].exists && s->topics_by_name != NULL &&
			hash_search(s->topics_by_name, topics[i].topic, HASH_FIND, NULL) != NULL;
	if (creates && s->options->create_topics && !tk_creates_compacted_topics(s->options))
		add_row(s, "retention", STATE_OK,
				"the option topic_config doesn't ask for compaction, so records of new topics may expire",
				"If later consumers or kafka.verify() need every row, and all tables have keys, set the option "
				"\"topic_config\": {\"cleanup.policy\": \"compact\"}. Keep retention if consumers need every change.");
}

/* Adds a topic that the pipeline itself writes to. */
static void
note_own_topic(Survey *s, const char *topic)
{
	PlannedTopic *planned = palloc0(sizeof(PlannedTopic));
	ListCell   *lc;

	strlcpy(planned->name, topic, sizeof(planned->name));
	foreach(lc, s->topics)
		if (strcmp(((const PlannedTopic *) lfirst(lc))->name, planned->name) == 0)
		return;					/* Kafka refuses a request that names a topic twice */
	s->topics = lappend(s->topics, planned);
}

/* All topics that a start creates.  The one for the pipeline's position comes first. */
static void
look_at_topics(Survey *s, const char *prefix)
{
	TkCluster  *c = &s->cluster;
	int			n;
	TkTopicSurvey *topics;
	TkKafkaStatus status;
	TkKafkaError error;
	ListCell   *lc;
	int			i = 1;
	TkNaming	naming = planned_definition(s).routing.naming;
	TkTopicName transactions;

	if (s->options->transaction_metadata && tk_name_transaction_topic(&naming, &transactions) == NULL)
		note_own_topic(s, transactions.topic);
	if (s->options->undeliverable == TK_UNDELIVERABLE_DEAD_LETTER)
		note_own_topic(s, tk_own_topic(&naming, "dead_letter"));
	if (s->options->watermark_interval > 0)
		note_own_topic(s, tk_own_topic(&naming, "watermark"));
	n = list_length(s->topics) + 1;
	topics = palloc0(sizeof(TkTopicSurvey) * n);
	topics[0].topic = s->options->progress_topic != NULL ? s->options->progress_topic :
		psprintf("%s.00000000.progress", tk_transactional_ids(prefix, s->pipeline));
	topics[0].spec = tk_progress_topic_spec(s->options->topic_replication_factor);
	foreach(lc, s->topics)
	{
		topics[i].topic = ((PlannedTopic *) lfirst(lc))->name;
		topics[i].spec.partitions = s->options->topic_partitions;
		topics[i].spec.replication_factor = s->options->topic_replication_factor;
		topics[i].spec.nconfigs = s->options->ntopic_configs;
		topics[i++].spec.configs = s->options->topic_configs;
	}

	ASK(s, status, tk_survey_writing(c->rpc, topics, n, &wait, &error));
	if (status == TK_KAFKA_OK)
		ASK(s, status, tk_survey_reading(c->rpc, topics, 1, &wait, &error));
	if (status == TK_KAFKA_OK)
		ASK(s, status, tk_survey_reading_config(c->rpc, topics, n, &wait, &error));
	if (status == TK_KAFKA_OK)
		ASK(s, status, tk_survey_replicas(c->rpc, topics, n, &wait, &error));
	tk_cluster_extend(c);
	if (status == TK_KAFKA_OK)
		ASK(s, status, tk_survey_creating(c->rpc, topics, n, &wait, &error));
	if (status == TK_KAFKA_OK && tk_progress_topic_reduce(&topics[0].spec, topics[0].refusal_code))
		ASK(s, status, tk_survey_creating(c->rpc, topics, 1, &wait, &error));
	if (status != TK_KAFKA_OK)
	{
		add_failure(s, "topics", &error);
		return;
	}
	for (i = 0; i < n; i++)
		look_at_topic(s, &topics[i], tk_transactional_ids(prefix, s->pipeline), i == 0);
	look_at_replicas(s, topics, n);
	look_at_retention(s, topics + 1);

	/* This only serves advice, so it comes last, and its failure is no row. */
	tk_cluster_extend(c);
	ASK(s, status, tk_survey_min_insync(c->rpc, topics, n, &wait, &error));
	if (status == TK_KAFKA_OK)
		add_advice(s, tk_advise_on_min_insync(topics, n));
}

static void
look_at_kafka(Survey *s)
{
	TkKafkaError error;
	const char *prefix = s->options->transactional_id_prefix != NULL ? s->options->transactional_id_prefix : tk_default_prefix();

	if (!tk_cluster_open(&s->cluster, &error))
	{
		add_failure(s, "Kafka", &error);
		return;
	}
	if (!look_at_brokers(s))
		return;
	add_advice(s, tk_advise_on_connection(s->server, s->cluster.rpc));
	tk_cluster_extend(&s->cluster);
	if (!look_at_timeout(s) || s->pipeline == NULL)
		return;
	tk_cluster_extend(&s->cluster);
	if (!look_at_coordinator(s, prefix))
		return;
	tk_cluster_extend(&s->cluster);
	look_at_topics(s, prefix);
}

/* ----------------------------------------------------------------
 * The schema registry
 * ----------------------------------------------------------------
 */

static void
check_registry(Survey *s)
{
	tk_check_registry(s->options, s->cluster.server, s->pipeline != NULL ? s->pipeline : "");
}

static void
add_registry_failure(const Survey *s, const TkKafkaError *error)
{
	add_row(s, "schema registry", STATE_MISSING, error->message, error->cause == TK_CAUSE_AUTHENTICATION ?
			"Check schema.registry.ssl.* of the server, and schema.registry.basic.auth.* or schema.registry.bearer.auth.* of the user mapping of this role." :
			tk_schema_registry_remedy(error));
}

static void
look_at_registry(Survey *s)
{
	const TkKafkaConf *conf = tk_cluster_conf(&s->cluster);
	char		mode[40];
	TkKafkaStatus status;
	TkKafkaError error;

	if (!passes(s, "schema registry", check_registry) || conf == NULL || !tk_schema_registry_is_set(conf))
		return;
	s->registry = tk_schema_registry_create(conf, &error);
	if (s->registry == NULL)
	{
		add_registry_failure(s, &error);
		return;
	}
	tk_cluster_extend(&s->cluster);
	ASK(s, status, tk_schema_registry_ping(s->registry, &wait, &error));
	if (status == TK_KAFKA_OK)
		ASK(s, status, tk_schema_registry_mode(s->registry, &wait, mode, sizeof(mode), &error));
	if (status == TK_KAFKA_OK)
		add_row(s, "schema registry", STATE_OK, psprintf("it answers, and the compatibility mode is %s", mode), NULL);
	else if (error.cause == TK_CAUSE_AUTHORIZATION)
		add_row(s, "schema registry", STATE_WARNING, psprintf("it answers, and denies a request: %s", error.message),
				"A pipeline needs to read and write its subjects. Only kafka.check() reads the compatibility mode.");
	else
		add_registry_failure(s, &error);
}

/* ----------------------------------------------------------------
 * A takeover
 * ----------------------------------------------------------------
 */

static void
check_start_rights(Survey *s)
{
	tk_check_server_ready("create_pipeline()");
	tk_check_start_rights(s->start);
}

static void
check_start_point(Survey *s)
{
	TkDefinition d = planned_definition(s);

	tk_check_start_point(s->start, &d, s->choices);
}

static void
look_at_start_point(Survey *s, const char *item)
{
	TkDefinition d = planned_definition(s);
	ListCell   *lc;

	if (!passes(s, item, check_start_point))
		return;
	foreach(lc, s->start->missed)
		add_row(s, "DDL since the starting point", STATE_WARNING, ((const TkWarning *) lfirst(lc))->reason,
				tk_warning_hint(&d, lfirst(lc)));
	if (s->start->slot.active)
		add_row(s, item, STATE_WARNING, "it is active", "Stop the connector before create_pipeline(), and read its offset afterwards.");
	else
		add_row(s, item, STATE_OK, psprintf("the pipeline would begin at " TK_LSN, LSN_FORMAT_ARGS(s->start->takeover.sent.lsn)),
				NULL);
}

/* Keys are shown, so they are compared only for a caller who may have them sent. */
static void
look_at_takeover(Survey *s)
{
	char	   *item = psprintf("slot %s", quote_identifier(s->start->takeover.slot));
	TkDefinition d = planned_definition(s);
	ListCell   *lc;

	if (!OidIsValid(s->publication_oid) || !passes(s, item, check_start_rights))
		return;
	look_at_start_point(s, item);
	foreach(lc, s->brokers > 0 ? tk_compare_planned_keys(&d, s->choices) : NIL)
	{
		const TkCheckRow *row = (const TkCheckRow *) lfirst(lc);

		add_row(s, row->item, row->state, row->found, row->hint[0] != '\0' ? row->hint : NULL);
	}
}

static void
close_connections(Survey *s)
{
	if (s->registry != NULL)
		tk_schema_registry_destroy(s->registry);
	tk_cluster_close(&s->cluster);
}

/*
 * SQL: kafka.check(server name, pipeline name, tables regclass[], publication name,
 *		options jsonb) → setof record
 */
Datum
tk_check(PG_FUNCTION_ARGS)
{
	Survey	   *s = palloc0(sizeof(Survey));

	s->server = tk_required_name(fcinfo, 0, "server");
	s->cluster.server = tk_check_kafka_server(s->server);
	s->cluster.user = GetUserId();
	if (!PG_ARGISNULL(1))
		s->pipeline = tk_required_name(fcinfo, 1, "pipeline");
	else if (!PG_ARGISNULL(2) || !PG_ARGISNULL(3))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("tables can be checked only for a named pipeline"),
				 errdetail("The names of their topics begin with the pipeline's name.")));
	if (!PG_ARGISNULL(2))
		s->tables = PG_GETARG_ARRAYTYPE_P(2);
	if (!PG_ARGISNULL(3))
		s->publication = pstrdup(NameStr(*PG_GETARG_NAME(3)));
	tk_begin_set(fcinfo);
	s->rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	SPI_connect();
	s->raw_options = PG_ARGISNULL(4) ? tk_no_options() : PG_GETARG_JSONB_P_COPY(4);

	look_at_server(s);
	look_at_properties(s);
	find_subscription_problems(s);
	if (passes(s, "options", check_options))
	{
		add_advice(s, tk_advise_on_server(s->server, s->publication, s->options));
		if (s->pipeline != NULL)
			look_at_name(s);
		if (s->tables != NULL || (s->pipeline != NULL && s->options->include != NIL))
			look_at_tables(s);
		if (s->publication != NULL)
			look_at_publication(s);
		PG_TRY();
		{
			look_at_kafka(s);
			look_at_registry(s);
		}
		PG_CATCH();
		{
			close_connections(s);
			PG_RE_THROW();
		}
		PG_END_TRY();
		close_connections(s);
		if (s->start != NULL)
			look_at_takeover(s);
	}
	SPI_finish();
	return (Datum) 0;
}
