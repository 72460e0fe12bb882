/*
 * preflight.c
 *	  kafka.check(): looks at everything that a new pipeline needs, and returns a
 *	  row for each thing.
 *
 * create_pipeline() stops at the first error.  Here the same checks (definition_checks.c) run
 * each in a subtransaction, and an error becomes a row; planned_tables.c does that for
 * the tables.  What only Kafka knows is
 * asked with the caller's credentials, which would be the pipeline's, and without
 * changing anything there (kafka_survey.h).
 *
 * The cluster has some seconds for each answer.  After the first that doesn't come,
 * nothing more is asked.  create_pipeline() and alter_pipeline() ask the same questions about their own options.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/rel.h"

#include "base/pg_compat.h"
#include "base/subtransaction.h"
#include "check/advice.h"
#include "check/call_topics.h"
#include "check/erasure.h"
#include "check/giving_way.h"
#include "check/idle_options.h"
#include "check/lacking_requests.h"
#include "check/planned_keys.h"
#include "check/planned_records.h"
#include "check/planned_tables.h"
#include "check/planned_topics.h"
#include "check/preflight.h"
#include "kafka/schemas/schema_registry.h"
#include "kafka/wire/kafka_markers.h"
#include "kafka/wire/kafka_survey.h"
#include "launcher/outdated.h"
#include "masks/masked.h"
#include "masks/table_rules.h"
#include "membership/arguments.h"
#include "options/option_values.h"
#include "options/permit.h"
#include "options/properties.h"
#include "own_catalog/handover.h"
#include "own_catalog/relatives.h"
#include "pipelines/definitions.h"
#include "publishing/definition_checks.h"
#include "publishing/repeated_names.h"
#include "publishing/vacated.h"
#include "publishing/wanted.h"
#include "registry/entries.h"
#include "tables/sending.h"
#include "tables/table_key.h"
#include "takeover/start_point.h"
#include "topics/cluster.h"
#include "warnings/warning_hints.h"

PG_FUNCTION_INFO_V1(tk_check);

/* A session whose transaction has been idle for so long may be forgotten. */
#define FORGOTTEN "10 s"

/* A hint raises a limit by so much, because each change needs a restart. */
#define SPARE_PLACES 8

/* More brokers than this are not asked one by one. */
#define MAX_BROKERS 100

#define CHANGE_TOPIC_OPTION \
	"Change the option that Kafka objects to: topic_partitions, topic_replication_factor or topic_config."

typedef struct Survey
{
	TkCheckReport report;
	FunctionCallInfo fcinfo;	/* NULL: another call than kafka.check() asks */
	const char *server;
	const char *pipeline;		/* NULL: the caller has named none */
	ArrayType  *tables;			/* likewise */
	List	   *given;			/* their OIDs */
	Jsonb	   *raw_options;
	const TkPipelineOptions *options;
	TkPlannedPipeline plan;
	const TkDefinition *namesake;	/* the pipeline that has this name already, or NULL */
	TkState		state;			/* of plan.existing */
	bool		is_heir;		/* it continues a lost pipeline, whose prefix and progress topic "state" has */
	TkStartPoint *start;		/* NULL: it takes nothing over */
	void		(*check) (struct Survey *s);	/* the one that is running */
	TkCluster	cluster;
	TkSchemaRegistry *registry;
	int			brokers;
	unsigned	lacks;			/* the bits of TkLack that any broker has */
} Survey;

static void
add_row(const Survey *s, const char *item, const char *state, const char *found, const char *hint)
{
	(void) tk_report_row(s->plan.report, pstrdup(item), state, pstrdup(found), hint != NULL ? pstrdup(hint) : NULL);
}

static void
add_advice(Survey *s, const List *rows)
{
	s->report.rows = list_concat(s->report.rows, rows);
}

static void
add_misreadings(const Survey *s, const List *misreadings)
{
	const ListCell *lc;

	foreach(lc, misreadings)
	{
		const TkMisreading *misreading = lfirst(lc);

		add_row(s, psprintf("option %s", misreading->option), TK_CHECK_WARNING, misreading->detail, misreading->hint);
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
	s->check = check;
	return tk_report_error(&s->report, item, tk_try_subtransaction(run_check, s));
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
	add_row(s, setting, used < limit ? TK_CHECK_OK : TK_CHECK_MISSING, psprintf("%d of %d are in use", Min(used, limit), limit),
			used < limit ? NULL : tk_propose_setting(setting, psprintf("%d", limit + SPARE_PLACES), true));
}

/* A pipeline starts without a place for its repairer, so the lack of that place is only advice. */
static void
look_at_workers(const Survey *s)
{
	const char *setting = "max_worker_processes";
	int			used = tk_count_background_workers();

	if (used + 1 != max_worker_processes)
		look_at_limit(s, setting, used, max_worker_processes);
	else
		add_row(s, setting, TK_CHECK_OK,
				psprintf("%d of %d are in use, so a new pipeline would leave none for automatic repairs",
						 used, max_worker_processes),
				tk_propose_setting(setting, psprintf("%d", max_worker_processes + SPARE_PLACES), true));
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
		"pg_catalog.format('COMMIT PREPARED %L, or ROLLBACK PREPARED %L, in database \"%s\".', gid, gid, database) "
		"FROM pg_catalog.pg_prepared_xacts UNION ALL "
		"SELECT pg_catalog.format('process %s has been idle in a transaction since %s', pid, state_change), "
		"pg_catalog.format('SELECT pg_terminate_backend(%s) rolls it back.', pid) FROM pg_catalog.pg_stat_activity WHERE backend_xid IS NOT NULL "
		"AND state IN ('idle in transaction', 'idle in transaction (aborted)') "
		"AND state_change < pg_catalog.clock_timestamp() - interval '" FORGOTTEN "'", 0, {0}, NULL
	};
	Privileged	saved;
	uint64		n;

	tk_begin_privileged(&saved);
	n = tk_execute(&statement, NULL, NULL, false);
	for (uint64 row = 0; row < n; row++)
		add_row(s, "open transactions", TK_CHECK_WARNING,
				psprintf("%s: create_pipeline() waits for its end", SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 1)),
				SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 2));
	tk_end_privileged(&saved);
}

static void
look_at_server(Survey *s)
{
	if (passes(s, "shared_preload_libraries", check_loaded))
	{
		add_row(s, "shared_preload_libraries", TK_CHECK_OK, "the library is loaded", NULL);
		look_at_limit(s, "transactional_kafka.max_pipelines", list_length(tk_copy_entries(InvalidOid)),
					  tk_shared->nentries);
	}
	if (tk_mode == TK_MODE_OFF)
		add_row(s, "transactional_kafka.mode", TK_CHECK_MISSING, TK_MODE_OFF_REASON,
				psprintf("Unless this server is a copy of another one: %s",
						 tk_propose_setting("transactional_kafka.mode", "'send'", false)));
	if (passes(s, "wal_level", check_wal_level))
		add_row(s, "wal_level", TK_CHECK_OK, GetConfigOption("wal_level", false, false), NULL);
	look_at_limit(s, "max_replication_slots", count_slots(), max_replication_slots);
	look_at_workers(s);
	add_row(s, "max_slot_wal_keep_size", TK_CHECK_OK, GetConfigOption("max_slot_wal_keep_size", false, false), NULL);
	if (passes(s, "role", check_role))
		add_row(s, "role", TK_CHECK_OK, psprintf("%s may create pipelines", GetUserNameFromId(GetUserId(), false)), NULL);
	look_at_transactions(s);
}

/* ----------------------------------------------------------------
 * The pipeline and its tables
 * ----------------------------------------------------------------
 */

/* The stored options are taken only for a caller who has the owner's privileges, because they tell what is masked. */
static void
find_namesake(Survey *s)
{
	TkPlannedPipeline *plan = &s->plan;
	const TkDefinition *d;
	Privileged	saved;
	bool		wants_stored = JB_ROOT_IS_OBJECT(s->raw_options) && JB_ROOT_COUNT(s->raw_options) == 0;
	bool		at_home;

	tk_begin_privileged(&saved);
	d = s->namesake = tk_definition_by_name(s->pipeline);
	at_home = d != NULL && tk_is_at_home(d->pipeline_id);
	if (at_home && wants_stored && !d->dropping && has_privs_of_role(saved.user, d->owner))
		tk_state_load(d, &s->state);
	s->is_heir = d != NULL ? tk_is_heir(d->pipeline_id) :
		tk_find_inherited_names(s->pipeline, &s->state.prefix, &s->state.progress_topic);
	plan->is_heir = d == NULL && s->is_heir;
	tk_end_privileged(&saved);
	if (d == NULL || d->dropping || !wants_stored)
		return;
	if (!has_privs_of_role(GetUserId(), d->owner))
	{
		add_row(s, "options", TK_CHECK_OK, "the default options are checked, because the pipeline belongs to another role",
				"To check its stored options, call as its owner.");
		return;
	}
	add_row(s, "options", TK_CHECK_OK, psprintf("the stored options of pipeline \"%s\" are checked", d->name), NULL);
	s->raw_options = d->raw_options;
	plan->existing = d;
	plan->d.owner = d->owner;

	/* The OIDs of a restored pipeline may be those of another database. */
	plan->keeps_tables = at_home &&
		(plan->d.publication == NULL || (d->publication != NULL && strcmp(plan->d.publication, d->publication) == 0));
}

static void
check_new_options(Survey *s)
{
	const char *name = s->plan.d.name;
	bool		has_publication = s->plan.d.publication != NULL;

	tk_check_repeated_names(s->fcinfo, 4);
	s->plan.choices = tk_take_table_choices(&s->raw_options, name);
	s->start = tk_take_start_point(&s->raw_options, name, has_publication);
	s->raw_options = tk_complete_new_options(s->raw_options, name);
	tk_check_patterns_have_tables(tk_parse_pipeline_options(s->raw_options, psprintf("pipeline \"%s\"", name)),
								  s->tables != NULL || has_publication, name);
}

/* Completes the pipeline as create_pipeline() would define it. */
static void
check_options(Survey *s)
{
	TkDefinition *d = &s->plan.d;

	if (s->plan.existing == NULL)
		check_new_options(s);
	s->options = s->plan.options = tk_parse_pipeline_options(s->raw_options, psprintf("pipeline \"%s\"", d->name));
	s->plan.given = s->raw_options;
	*d = *tk_with_options(d, s->raw_options);
	d->is_takeover = s->start != NULL;
}

/* A pipeline that exists has its transactional ids and its progress topic already. */
static void
check_name(Survey *s)
{
	tk_check_pipeline_name(s->pipeline);
	if (tk_shared == NULL || s->plan.existing != NULL)
		return;
	if (s->options->progress_topic != NULL && s->namesake == NULL)
		tk_check_new_progress_topic(s->options->progress_topic, s->pipeline);
	tk_check_prefix(s->options, s->pipeline, s->namesake != NULL ? s->namesake->pipeline_id : 0);
}

static void
check_routing(Survey *s)
{
	Privileged	saved;

	tk_begin_privileged(&saved);
	tk_check_routing(&s->plan.d, s->options);
	tk_check_column_rules(&s->plan.d);
	tk_check_table_rules(&s->plan.d);
	tk_end_privileged(&saved);
}

static void
look_at_name(Survey *s)
{
	if (!passes(s, "pipeline", check_name) || !passes(s, "options", check_routing))
		return;
	if (s->namesake != NULL)
		add_row(s, "pipeline", TK_CHECK_WARNING, psprintf("\"%s\" exists already", s->pipeline),
				"The view kafka.pipelines shows its state. For a new pipeline choose another name.");
	else
		add_row(s, "pipeline", TK_CHECK_OK, psprintf("the name \"%s\" is free", s->pipeline), NULL);
}

static void
check_given_tables(Survey *s)
{
	s->given = tk_list_given_tables(s->pipeline, s->tables);
}

static void
check_publication(Survey *s)
{
	s->plan.d.publication_oid = tk_check_publication(s->pipeline, s->plan.d.publication, s->tables != NULL);
}

/* Without its publication a pipeline would get only the tables that are given. */
static void
look_at_publication(Survey *s)
{
	TkDefinition *d = &s->plan.d;
	char	   *item = psprintf("publication %s", quote_identifier(d->publication));

	if (passes(s, item, check_publication))
		add_row(s, item, TK_CHECK_OK, psprintf("it has %d tables", list_length(tk_published_oids(d))), NULL);
	else
	{
		d->publication = NULL;
		d->patterns.include = NULL;
		s->plan.choices = s->tables != NULL ? s->plan.choices : NIL;
		s->plan.keeps_tables = false;
	}
}

static void
look_at_tables(Survey *s)
{
	TkPlannedPipeline *plan = &s->plan;

	if (plan->d.publication != NULL)
		look_at_publication(s);
	else if (plan->keeps_tables)
	{
		plan->d.publication = plan->existing->publication;
		plan->d.publication_oid = plan->existing->publication_oid;
	}
	if (s->tables == NULL || passes(s, "tables", check_given_tables))
		tk_plan_tables(plan, s->given);
}

/* ----------------------------------------------------------------
 * Kafka
 * ----------------------------------------------------------------
 */

static char *
begin_grant(const Survey *s)
{
	return psprintf(TK_GRANT_COMMAND, tk_name_bootstrap_servers(s->cluster.server));
}

static void
add_failure(const Survey *s, const char *item, const TkKafkaError *error)
{
	const char *hint = "Check bootstrap.servers and security.protocol, and that the brokers run and can be reached from this server.";
	bool		no_account = error->code == TK_CODE_NO_ACCOUNT;
	bool		no_key = error->code == TK_CODE_NO_AWS_OPTION;

	if (no_account)
		hint = psprintf("CREATE USER MAPPING FOR %s SERVER %s OPTIONS (\"sasl.username\" '<user>', \"sasl.password\" '<password>').",
						quote_identifier(GetUserNameFromId(GetUserId(), false)), quote_identifier(s->server));
	else if (no_key || error->cause == TK_CAUSE_AUTHENTICATION)
		hint = "Check the options of the server, and the user mapping of this role.";
	else if (error->cause == TK_CAUSE_AUTHORIZATION)
		hint = "Grant it in Kafka's ACLs.";
	else if (error->cause == TK_CAUSE_CONFIGURATION)
		hint = "Only a pipeline can connect like this. Its state shows whether it can, after create_pipeline().";
	add_row(s, item, error->cause == TK_CAUSE_CONFIGURATION && !no_account && !no_key ? TK_CHECK_WARNING : TK_CHECK_MISSING, error->message, hint);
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

	TK_ASK(&s->cluster, status, &error, tk_survey_brokers(c->rpc, &wait, brokers, MAX_BROKERS, &n, &error));
	if (status != TK_KAFKA_OK)
	{
		add_failure(s, "Kafka", &error);
		return false;
	}
	for (int i = 0; i < n; i++)
	{
		reached += brokers[i].reached;
		s->lacks |= brokers[i].lacks;
		new |= brokers[i].since_4_0;
		if (!brokers[i].reached)
			add_row(s, "Kafka", TK_CHECK_MISSING, psprintf("broker %s can't be reached: %s", brokers[i].address, brokers[i].problem),
					"Clients use the addresses in the brokers' advertised.listeners. This server must be able to resolve and reach them.");
	}
	if (reached == 0)
		return false;
	s->brokers = n;
	add_row(s, "Kafka", TK_CHECK_OK, psprintf("%d of %d brokers answer", reached, n), NULL);
	if ((s->lacks & TK_LACKS_DESCRIBE_TRANSACTIONS) == 0)
		add_row(s, "Kafka's version", TK_CHECK_OK, new ? "4.0 or later" : "3.0 or later", NULL);
	tk_report_lacking_requests(&s->report, s->lacks);
	return true;
}

/* Our own login has succeeded, so the password is right. */
static void
look_at_scram(Survey *s)
{
	TkKafkaStatus status;
	TkKafkaError error;

	if (!tk_survey_doubts_scram(s->cluster.rpc))
		return;
	tk_cluster_extend(&s->cluster);
	TK_ASK(&s->cluster, status, &error, tk_survey_old_scram(s->cluster.rpc, &wait, &error));
	if (status != TK_KAFKA_OK && error.cause == TK_CAUSE_AUTHENTICATION)
		add_row(s, "librdkafka", TK_CHECK_MISSING, "its SCRAM is refused by brokers from 4.0 on, as if the password were wrong",
				"Install librdkafka 2.6.1 or later, or use PLAIN over TLS, or client certificates.");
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

	TK_ASK(&s->cluster, status, &error,
		   tk_survey_broker_config(c->rpc, "transaction.max.timeout.ms", &wait, value, sizeof(value), &error));
	if (status != TK_KAFKA_OK && (status == TK_KAFKA_RETRY || !tk_is_answer(error.code)))
	{
		if (s->fcinfo != NULL)
			add_failure(s, "transaction.max.timeout.ms", &error);
		return false;
	}

	/* Few accounts may read the limit, hosted clusters hide it, and no pipeline needs to know it. */
	limit = status == TK_KAFKA_OK ? strtoll(value, NULL, 10) : 0;
	if (limit <= 0)
		return true;

	/* The default follows the limit (worker/refusal.c), unless no checkpoint would fit. */
	if (limit <= s->options->checkpoint_interval)
		add_row(s, "transaction.max.timeout.ms", TK_CHECK_MISSING,
				psprintf("the broker's limit is " INT64_FORMAT " ms, and the option checkpoint_interval %d ms", limit,
						 s->options->checkpoint_interval),
				tk_propose_option(&s->plan, InvalidOid, "checkpoint_interval", "null"));
	else if (limit < s->options->transaction_timeout &&
			 tk_find_option(s->plan.d.raw_options, "transaction_timeout") != NULL)
		add_row(s, "transaction.max.timeout.ms", TK_CHECK_MISSING,
				psprintf("the broker's limit is " INT64_FORMAT " ms, and the option transaction_timeout %d ms", limit,
						 s->options->transaction_timeout),
				tk_propose_option(&s->plan, InvalidOid, "transaction_timeout", psprintf("\"" INT64_FORMAT "ms\"", limit)));
	else
		add_row(s, "transaction.max.timeout.ms", TK_CHECK_OK, value, NULL);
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

	TK_ASK(&s->cluster, status, &error, tk_rpc_may_add(c->rpc, id, &wait, &error));
	if (error.cause == TK_CAUSE_AUTHORIZATION)
	{
		add_row(s, "transactional ids", TK_CHECK_MISSING, "the ACL is missing for: Write",
				psprintf("%s --resource-pattern-type prefixed --transactional-id %s. --operation Write", begin_grant(s),
						 tk_transactional_ids(prefix, s->pipeline)));
		return true;
	}
	if (status == TK_KAFKA_OK && (s->lacks & TK_LACKS_DESCRIBE_TRANSACTIONS) == 0)
	{
		tk_cluster_extend(c);
		TK_ASK(&s->cluster, status, &error, tk_rpc_describe(c->rpc, id, &wait, &found, &error));
	}
	if (status == TK_KAFKA_OK)
		add_row(s, "transactional ids", TK_CHECK_OK, psprintf("%s.* may be used", tk_transactional_ids(prefix, s->pipeline)), NULL);
	else
		add_row(s, "transactional ids", TK_CHECK_MISSING, error.message,
				"A new cluster needs some seconds to get a transaction coordinator. If it doesn't get one: with fewer than three brokers, set the brokers' transaction.state.log.replication.factor and transaction.state.log.min.isr.");
	return status == TK_KAFKA_OK;
}

static bool
creates_topics(const Survey *s)
{
	return s->options->create_topics && (s->lacks & TK_LACKS_CREATE_TOPICS) == 0;
}

static void
need_acl(StringInfo names, StringInfo command, const char *operation)
{
	appendStringInfo(names, "%s%s", names->len > 0 ? ", " : "", operation);
	appendStringInfo(command, " --operation %s", operation);
}

/* Would Kafka create the topic of a future table?  The request only validates.  A failure gives no row. */
static void
look_at_topic_options(Survey *s)
{
	const char *name = tk_own_topic(&s->plan.d.routing.naming, "public.future-table");
	TkTopicPlan *plan = tk_begin_topic_plan(name, tk_wish_for_topic(&s->plan.d, s->options, name));
	const TkTopicSurvey *topic = &plan->survey;
	TkKafkaStatus status;
	TkKafkaError error;

	TK_ASK(&s->cluster, status, &error, tk_settle_topic_plans(s->cluster.rpc, list_make1(plan), &wait, &error));
	if (status == TK_KAFKA_OK && topic->refusal_code != 0)
		add_row(s, "new topics", TK_CHECK_OK, psprintf("Kafka would not create them: %s", topic->refusal),
				topic->refused == NULL ? CHANGE_TOPIC_OPTION :
				psprintf("Correct the option %s, or go by the brokers' default: %s", topic->refused,
						 tk_propose_option(&s->plan, InvalidOid, topic->refused, "null")));
}

static bool
gives_topic_options(const Survey *s)
{
	return creates_topics(s) &&
		(tk_has_option(s->plan.given, "topic_partitions") || tk_has_option(s->plan.given, "topic_config") ||
		 tk_has_option(s->plan.given, "topic_replication_factor"));
}

/* Do automatic repairs read the topic at this place of list_topics(), counted from 1? */
static bool
is_repaired(const Survey *s, int place)
{
	return s->options->auto_repair != TK_AUTO_REPAIR_OFF && place <= list_length(s->plan.topics) &&
		!((const TkPlannedTopic *) list_nth(s->plan.topics, place - 1))->first->outbox;
}

/* ids: the beginning of the pipeline's transactional ids, and of its progress topic's name, whose place is 0 */
static void
look_at_topic(const Survey *s, const TkTopicSurvey *t, const char *ids, int place)
{
	bool		progress = place == 0;
	char	   *item = psprintf("topic %s", t->topic);
	char	   *common = psprintf("%s.", progress ? ids : s->plan.d.routing.naming.prefix);
	bool		has_prefix = strncmp(t->topic, common, strlen(common)) == 0;
	const char *brokers = tk_name_bootstrap_servers(s->cluster.server);
	StringInfoData acls;
	StringInfoData grant;

	initStringInfo(&acls);
	initStringInfo(&grant);

	/*
	 * A topic that is denied has ACLs already, or needs them.  Other topics with its prefix may still be open to
	 * all.
	 */
	if (has_prefix && progress)
		appendStringInfo(&grant, "%s --resource-pattern-type prefixed --topic %s", begin_grant(s), common);
	else
		appendStringInfo(&grant, "%s --topic %s", begin_grant(s), t->topic);
	if (!t->may_write)
		need_acl(&acls, &grant, "Write");
	if ((progress || is_repaired(s, place)) && !t->may_read)
		need_acl(&acls, &grant, "Read");
	if (!t->exists && !t->may_create && creates_topics(s))
		need_acl(&acls, &grant, "Create");
	if (!t->may_read_config && (s->lacks & TK_LACKS_DESCRIBE_CONFIGS) == 0)
		need_acl(&acls, &grant, "DescribeConfigs");
	if (acls.len > 0)
	{
		/*
		 * Without DescribeConfigs on a table's topic the pipeline runs, and finds a record that is too large by
		 * sending it.  Without Read it runs too, but can't repair the topic.
		 */
		bool		runs = !progress && t->may_write && (t->exists || t->may_create);

		if (has_prefix && !progress)
			appendStringInfo(&grant, " # \"--resource-pattern-type prefixed --topic %s\" covers all tables, but locks "
							 "other clients out if the brokers have allow.everyone.if.no.acl.found, as MSK's do.",
							 common);
		add_row(s, item, runs ? TK_CHECK_WARNING : TK_CHECK_MISSING, psprintf("the ACL is missing for: %s", acls.data), grant.data);
	}
	else if (!t->exists && !creates_topics(s))
		add_row(s, item, TK_CHECK_MISSING, s->options->create_topics ?
				"it does not exist, and the brokers lack the request CreateTopics" :
				"it does not exist, and the option create_topics is false",
				progress ? "Create a topic with one partition and cleanup.policy=compact, and name it in the option progress_topic." :
				psprintf("kafka-topics.sh --bootstrap-server %s --create --topic %s", brokers, t->topic));
	else if (progress && t->exists && t->settings.cleanup == TK_CLEANUP_DELETE)
		add_row(s, item, TK_CHECK_MISSING, "it is not compacted, so Kafka would delete the pipeline's position",
				psprintf("If nothing else uses it: kafka-configs.sh --bootstrap-server %s --alter --topic %s --add-config cleanup.policy=compact",
						 brokers, t->topic));
	else if (!t->exists && t->refusal[0] != '\0')
		add_row(s, item, TK_CHECK_MISSING, psprintf("Kafka would not create it: %s", t->refusal),
				s->options->topic_replication_factor > s->brokers ?
				psprintf("Set the option \"topic_replication_factor\": %d, or add brokers.", s->brokers) :
				progress ? "Create a topic with one partition and cleanup.policy=compact, and name it in the option progress_topic." :
				CHANGE_TOPIC_OPTION);
	else
		tk_report_row(s->plan.report, item, TK_CHECK_OK, t->exists ? "it exists" : "it will be created", NULL)->kind =
			t->exists ? "existing_topic" : "new_topic";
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
		add_row(s, "replicas", TK_CHECK_WARNING,
				psprintf("topics with only one replica lose committed records if their broker's machine fails: %s",
						 tk_join_first_names(single)),
				"Use three brokers, and no lower topic_replication_factor. Add replicas to existing topics with kafka-reassign-partitions.sh.");
}

/* Kafka refuses a request that names a topic twice. */
static List *
add_own_topic(List *topics, const char *topic)
{
	return tk_has_column(topics, topic) ? topics : lappend(topics, pstrdup(topic));
}

/* Returns the names of the tables' topics, and then of those that the pipeline itself writes to. */
static List *
list_topics(const Survey *s)
{
	const TkNaming *naming = &s->plan.d.routing.naming;
	List	   *topics = NIL;
	ListCell   *lc;

	foreach(lc, s->plan.topics)
		topics = lappend(topics, ((TkPlannedTopic *) lfirst(lc))->name);
	foreach(lc, tk_list_event_topics(s->options, naming))
		topics = add_own_topic(topics, lfirst(lc));
	if (tk_has_dead_letters(s->options))
		topics = add_own_topic(topics, tk_own_topic(naming, "dead_letter"));
	if (s->options->snapshot_metadata)
		topics = add_own_topic(topics, tk_own_topic(naming, "snapshot"));
	if (s->options->watermark_interval > 0)
		topics = add_own_topic(topics, tk_own_topic(naming, "watermark"));
	return topics;
}

/* All topics that a start creates.  The one for the pipeline's position comes first. */
static void
look_at_topics(Survey *s, const char *prefix)
{
	TkCluster  *c = &s->cluster;
	List	   *names = list_topics(s);
	int			n = list_length(names) + 1;
	TkTopicSurvey *topics = palloc0(sizeof(TkTopicSurvey) * n);
	List	   *plans = NIL;
	const TkTopicWish *wishes;
	TkKafkaStatus status;
	TkKafkaError error;
	ListCell   *lc;
	int			i = 1;

	topics[0].topic = s->state.progress_topic != NULL ? s->state.progress_topic :
		s->options->progress_topic != NULL ? s->options->progress_topic :
		psprintf("%s.00000000.progress", tk_transactional_ids(prefix, s->pipeline));
	foreach(lc, names)
		topics[i++].topic = (const char *) lfirst(lc);

	TK_ASK(&s->cluster, status, &error, tk_survey_writing(c->rpc, topics, n, &wait, &error));
	if (status == TK_KAFKA_OK)
		TK_ASK(&s->cluster, status, &error, tk_survey_reading(c->rpc, topics, n, &wait, &error));
	wishes = tk_wish_for_existing_topics(&s->plan, topics, n);
	if (status == TK_KAFKA_OK && (s->lacks & TK_LACKS_DESCRIBE_CONFIGS) == 0)
		TK_ASK(&s->cluster, status, &error, tk_survey_reading_config(c->rpc, topics, n, &wait, &error));
	if (status == TK_KAFKA_OK)
		TK_ASK(&s->cluster, status, &error, tk_survey_replicas(c->rpc, topics, n, &wait, &error));
	tk_cluster_extend(c);
	if (status == TK_KAFKA_OK && (s->lacks & TK_LACKS_CREATE_TOPICS) == 0)
	{
		plans = tk_plan_missing_topics(&s->plan, topics, n);
		TK_ASK(&s->cluster, status, &error, tk_settle_topic_plans(c->rpc, plans, &wait, &error));
		tk_take_planned_topics(topics, n, plans);
	}
	if (status != TK_KAFKA_OK)
	{
		add_failure(s, "topics", &error);
		return;
	}
	for (i = 0; i < n; i++)
		look_at_topic(s, &topics[i], tk_transactional_ids(prefix, s->pipeline), i);
	foreach(lc, s->plan.topics)
	{
		((TkPlannedTopic *) lfirst(lc))->exists = topics[foreach_current_index(lc) + 1].exists;
		((TkPlannedTopic *) lfirst(lc))->cleanup = topics[foreach_current_index(lc) + 1].settings.cleanup;
		((TkPlannedTopic *) lfirst(lc))->partitions = topics[foreach_current_index(lc) + 1].partitions;
		((TkPlannedTopic *) lfirst(lc))->settings = &topics[foreach_current_index(lc) + 1].settings;
	}
	look_at_replicas(s, topics, n);
	if (creates_topics(s))
		tk_advise_on_new_topics(&s->plan, plans);
	tk_advise_on_existing_topics(&s->plan, topics, wishes, n);
	tk_advise_on_erasure(&s->plan, &topics[1]);
	add_advice(s, tk_advise_on_min_insync(s->cluster.server, topics, n));
	tk_cluster_extend(c);
	if (topics[n - 1].refusal_code == 0 && gives_topic_options(s))
		look_at_topic_options(s);
}

static void
look_at_kafka(Survey *s)
{
	TkKafkaError error;
	const char *prefix = s->options->transactional_id_prefix != NULL ? s->options->transactional_id_prefix :
	s->is_heir && s->state.prefix != NULL ? s->state.prefix :
	s->state.exists ? tk_kept_prefix(&s->state) : tk_default_prefix();

	if (!tk_cluster_open(&s->cluster, &error))
	{
		add_failure(s, "Kafka", &error);
		return;
	}
	if (!look_at_brokers(s))
		return;
	look_at_scram(s);
	add_advice(s, tk_advise_on_connection(s->server, s->cluster.rpc));
	tk_cluster_extend(&s->cluster);
	if (!look_at_timeout(s) || s->pipeline == NULL || (s->lacks & TK_LACKS_TRANSACTIONS) != 0)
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
	add_row(s, "schema registry", TK_CHECK_MISSING, error->message, error->cause == TK_CAUSE_AUTHENTICATION ?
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
	TK_ASK(&s->cluster, status, &error, tk_schema_registry_ping(s->registry, &wait, &error));
	if (status == TK_KAFKA_OK)
		TK_ASK(&s->cluster, status, &error, tk_schema_registry_mode(s->registry, &wait, mode, sizeof(mode), &error));
	if (status == TK_KAFKA_OK)
		add_row(s, "schema registry", TK_CHECK_OK, psprintf("it answers, and the compatibility mode is %s", mode), NULL);
	else if (error.cause == TK_CAUSE_AUTHORIZATION)
		add_row(s, "schema registry", TK_CHECK_WARNING, psprintf("it answers, and denies a request: %s", error.message),
				"A pipeline needs to read and write its subjects. Only this check reads the compatibility mode.");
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
	tk_check_start_point(s->start, &s->plan.d, s->plan.choices);
}

static void
look_at_start_point(Survey *s, const char *item)
{
	ListCell   *lc;

	if (!passes(s, item, check_start_point))
		return;
	foreach(lc, s->start->missed)
		add_row(s, "DDL since the starting point", TK_CHECK_WARNING, ((const TkWarning *) lfirst(lc))->reason,
				tk_make_warning_hint(&s->plan.d, lfirst(lc)));
	if (s->start->waits)
		add_row(s, item, TK_CHECK_OK, "the pipeline would wait for the connector's offset", NULL);
	else if (s->start->slot.active)
		add_row(s, item, TK_CHECK_WARNING, "it is active", "Stop the connector before create_pipeline(), and read its offset afterwards.");
	else
		add_row(s, item, TK_CHECK_OK, psprintf("the pipeline would begin at " TK_LSN, LSN_FORMAT_ARGS(s->start->takeover.sent.lsn)),
				NULL);
}

static void
look_at_keys(Survey *s, const TkDefinition *d, const List *choices)
{
	ListCell   *lc;

	foreach(lc, s->brokers > 0 ? tk_compare_planned_keys(d, choices) : NIL)
	{
		const TkCheckRow *row = (const TkCheckRow *) lfirst(lc);

		add_row(s, row->item, row->state, row->found, row->hint[0] != '\0' ? row->hint : NULL);
	}
}

/*
 * Keys are shown, so they are compared only for a caller who may have them sent.  A pipeline with its own
 * publications must exist for that.
 */
static void
look_at_takeover(Survey *s)
{
	char	   *item = psprintf("slot %s", quote_identifier(s->start->takeover.slot));

	if (s->start->waits)
		look_at_start_point(s, item);
	if (!OidIsValid(s->plan.d.publication_oid) || !passes(s, item, check_start_rights))
		return;
	look_at_start_point(s, item);
	look_at_keys(s, &s->plan.d, s->plan.choices);
}

static void
end_survey(Survey *s)
{
	tk_forget_assumptions();
	if (s->registry != NULL)
		tk_schema_registry_destroy(s->registry);
	tk_cluster_close(&s->cluster);
}

/* Kafka knows which topics are compacted, so records and options are judged after its answers. */
static void
look_at_pipeline(Survey *s)
{
	PG_TRY();
	{
		if (s->pipeline != NULL)
		{
			look_at_name(s);
			look_at_tables(s);
		}
		look_at_kafka(s);
		look_at_registry(s);
		tk_plan_records_of_tables(&s->plan);
		tk_advise_on_giving_way(&s->plan);
		tk_advise_on_idle_options(&s->plan);
	}
	PG_CATCH();
	{
		end_survey(s);
		PG_RE_THROW();
	}
	PG_END_TRY();
	end_survey(s);
}

/* Both questions together have the time of one answer. */
static bool
ask_about_options(void *survey)
{
	Survey	   *s = (Survey *) survey;
	TkKafkaError error;

	PG_TRY();
	{
		if (tk_cluster_open(&s->cluster, &error) &&
			(!tk_has_option(s->plan.given, "transaction_timeout") || look_at_timeout(s)) && gives_topic_options(s))
			look_at_topic_options(s);
	}
	PG_CATCH();
	{
		end_survey(s);
		PG_RE_THROW();
	}
	PG_END_TRY();
	end_survey(s);
	return true;
}

void
tk_warn_of_refused_options(const TkDefinition *d, Jsonb *given)
{
	Survey		s = {.cluster = {.server = d->server,.user = d->owner},.plan.existing = d->pipeline_id != 0 ? d : NULL};

	s.plan.report = &s.report;
	s.plan.given = tk_merge_options(tk_no_options(), given);
	s.plan.d = *tk_with_options(d, d->pipeline_id != 0 ? tk_merge_options(d->raw_options, given) : given);
	s.options = tk_options_of(&s.plan.d);
	if (!tk_has_option(s.plan.given, "transaction_timeout") && !gives_topic_options(&s))
		return;
	if (!tk_may_contact_kafka(&s.plan.d))
		return;
	if (tk_may_wait_for_kafka())
		(void) tk_try_subtransaction(ask_about_options, &s);
	else
		ereport(NOTICE,
				(errmsg("Kafka is not asked whether it accepts the options of pipeline \"%s\"", d->name),
				 errdetail("This transaction has locked tables, or has a short timeout."),
				 errhint("After the commit, run SELECT * FROM kafka.check(%s, %s).",
						 quote_literal_cstr(d->server_name), quote_literal_cstr(d->name))));
	tk_warn_of_rows(&s.report, "pipeline", d->name);
}

/*
 * SQL: kafka.check(server name, pipeline name, tables regclass[], publication name,
 *		options jsonb) → setof record
 */
Datum
tk_check(PG_FUNCTION_ARGS)
{
	Survey	   *s = palloc0(sizeof(Survey));

	tk_require_current_catalog();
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
	s->fcinfo = fcinfo;
	s->plan.report = &s->report;
	s->plan.d = (TkDefinition)
	{
		.name = pstrdup(s->pipeline != NULL ? s->pipeline : ""),.owner = GetUserId(),.server = s->cluster.server,
			.server_name = pstrdup(s->server),.publication = PG_ARGISNULL(3) ? NULL : pstrdup(NameStr(*PG_GETARG_NAME(3)))
	};
	tk_begin_set(fcinfo);
	SPI_connect();
	s->raw_options = PG_ARGISNULL(4) ? tk_no_options() : PG_GETARG_JSONB_P_COPY(4);

	look_at_server(s);

	/* Older versions have stored values that are refused now. */
	add_misreadings(s, tk_find_server_misreadings(s->cluster.server));
	if (s->pipeline != NULL)
		find_namesake(s);
	if (passes(s, "options", check_options))
	{
		add_misreadings(s, s->options->misreadings);
		add_advice(s, tk_advise_on_old_defaults(&s->plan));
		add_advice(s, tk_advise_on_server(&s->plan));
		look_at_pipeline(s);
		if (s->start != NULL)
			look_at_takeover(s);
		else if (s->plan.existing != NULL && tk_awaits_offset(s->plan.existing->pipeline_id))
			look_at_keys(s, s->plan.existing, NIL);
	}
	tk_return_rows(&s->report, fcinfo);
	SPI_finish();
	return (Datum) 0;
}
