/*
 * definition.c
 *	  create_pipeline and alter_pipeline, which write a pipeline's definition.
 *
 * First they check the caller's rights, as the caller (definition_checks.c).  Then they
 * write the catalog as the bootstrap superuser, with a search_path of their own
 * (a "privileged section").  So the caller needs no rights on the catalog, and the
 * caller's objects can't replace PostgreSQL's.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_publication.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"

#include "api/operations.h"
#include "base/pg_compat.h"
#include "base/subtransaction.h"
#include "changes/comparison.h"
#include "changes/description.h"
#include "check/idle_options.h"
#include "check/preflight.h"
#include "launcher/shared_topics.h"
#include "masks/dated_rules.h"
#include "masks/hidden_names.h"
#include "masks/kept_masks.h"
#include "masks/masked.h"
#include "masks/masked_relatives.h"
#include "masks/table_rules.h"
#include "membership/arguments.h"
#include "membership/concurrent.h"
#include "membership/identities.h"
#include "membership/matching.h"
#include "membership/swaps.h"
#include "membership/table_functions.h"
#include "membership/withheld.h"
#include "options/dated_options.h"
#include "options/option_values.h"
#include "options/permit.h"
#include "own_catalog/handover.h"
#include "own_catalog/members.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/development.h"
#include "pipelines/removal.h"
#include "publishing/deferred.h"
#include "publishing/definition_checks.h"
#include "publishing/publications.h"
#include "publishing/repeated_names.h"
#include "publishing/resync.h"
#include "publishing/vacated.h"
#include "publishing/wanted.h"
#include "review/review.h"
#include "tables/children.h"
#include "tables/generated_columns.h"
#include "tables/sending.h"
#include "takeover/start_point.h"
#include "topics/compaction.h"
#include "topics/topic_history.h"
#include "warnings/proposals.h"

PG_FUNCTION_INFO_V1(tk_create_pipeline);
PG_FUNCTION_INFO_V1(tk_create_pipeline_if_not_exists);
PG_FUNCTION_INFO_V1(tk_alter_pipeline);

/*
 * Returns the number of a new pipeline, whose row was just inserted.  Other
 * roles may have created publications with the names that belong to this
 * number.  Then the pipeline gets the next free number.
 */
static int32
take_free_number(int32 pipeline_id)
{
	static TkStatement renumber = {
		"UPDATE kafka.pipeline SET pipeline_id = DEFAULT WHERE pipeline_id = $1 RETURNING pipeline_id", 1, {INT4OID}, NULL
	};

	for (int i = 0; i < TK_OPERATIONS; i++)
	{
		Datum		value = Int32GetDatum(pipeline_id);

		if (!OidIsValid(get_publication_oid(tk_owned_publication(pipeline_id, i), true)))
			continue;
		CHECK_FOR_INTERRUPTS();
		(void) tk_execute(&renumber, &value, NULL, false);
		pipeline_id = DatumGetInt32(tk_result_value(0, 1));
		SPI_freetuptable(SPI_tuptable);
		i = -1;
	}
	return pipeline_id;
}

/* Warns if a user's publication makes PostgreSQL refuse UPDATEs and DELETEs of some tables. */
static void
warn_of_publication(const TkDefinition *d)
{
	Publication *publication = tk_publication(d->publication_oid);
	StringInfoData names;
	ListCell   *lc;

	if (publication == NULL || (!publication->pubactions.pubupdate && !publication->pubactions.pubdelete))
		return;
	initStringInfo(&names);
	foreach(lc, tk_published_tables(d))
	{
		TkTableName *table = (TkTableName *) lfirst(lc);

		if (OidIsValid(tk_without_replica_identity(table->relid)))
			appendStringInfo(&names, "%s%s", names.len ? ", " : "", table->qualified);
	}
	if (names.len > 0)
		ereport(WARNING,
				(errmsg("publication \"%s\" has tables without a replica identity: %s", d->publication, names.data),
				 errdetail("PostgreSQL refuses their UPDATEs and DELETEs while it publishes them."),
				 tk_has_relay() ? errhint("Give them a primary key or REPLICA IDENTITY FULL at the source.") :
				 errhint("If they can't get a primary key, %s gives them another replica identity.",
						 tk_propose_pipeline_options(d, "{\"set_replica_identity\": true}"))));
}

/* Calls that name no pipeline were written when there was only one. */
static void
tell_of_other_pipeline(const TkDefinition *d)
{
	static TkStatement statement = {
		"SELECT name FROM kafka.pipeline WHERE pipeline_id <> $1 AND NOT dropping ORDER BY pipeline_id LIMIT 1", 1, {INT4OID}, NULL
	};
	Datum		id = Int32GetDatum(d->pipeline_id);

	if (tk_execute(&statement, &id, NULL, false) > 0)
		ereport(NOTICE,
				(errmsg("this database has more pipelines than \"%s\"", d->name),
				 errdetail("kafka.produce() still uses \"%s\" if a call names no pipeline. kafka.wait_for() then waits for all of them, and fails while one is paused.",
						   SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1)),
				 errhint("Name the pipeline in these calls, or set transactional_kafka.default_pipeline.")));
}

/* These timeouts are allowed, but probably a mistake. */
static void
tell_of_timeouts(const TkPipelineOptions *options, const char *name)
{
	if (options->transaction_timeout < options->checkpoint_timeout)
		ereport(NOTICE,
				(errmsg("transaction_timeout (%d ms) of pipeline \"%s\" is shorter than checkpoint_timeout (%d ms)",
						options->transaction_timeout, name, options->checkpoint_timeout),
				 errdetail("Kafka aborts a transaction that is open for longer. The pipeline then repeats the checkpoint.")));
}

/* The lock keeps others from altering or dropping a table until it is published.  Only an owner gets the lock. */
static void
lock_given_tables(const char *pipeline, const List *tables)
{
	const ListCell *lc;

	foreach(lc, tables)
	{
		tk_check_table(pipeline, lfirst_oid(lc));
		LockRelationOid(lfirst_oid(lc), ShareUpdateExclusiveLock);
		tk_check_table(pipeline, lfirst_oid(lc));
	}
}

/* Gives a new pipeline its tables, with their options. */
static void
include_tables(const TkDefinition *d, List *tables, List *choices, Oid owner)
{
	ListCell   *lc;

	foreach(lc, tables)
	{
		Jsonb	   *options = tk_add_ruled_options(d, lfirst_oid(lc), tk_chosen_options(choices, lfirst_oid(lc)));

		tk_include_table(d, lfirst_oid(lc), options, owner);
		if (tk_is_keyless_and_compacted(d, lfirst_oid(lc), options))
			tk_warn_of_compaction(d, lfirst_oid(lc));
	}
}

/* The tables that a user's publication has, and for which there are options. */
static List *
chosen_tables(const TkDefinition *d, List *tables, List *choices)
{
	List	   *published = d->publication != NULL ? tk_published_oids(d) : tk_make_oid_set(list_copy(tables));
	List	   *result = NIL;
	ListCell   *lc;

	foreach(lc, choices)
	{
		const TkTableChoice *choice = (const TkTableChoice *) lfirst(lc);
		Oid			relid = choice->relid;

		if (tk_choice_adds_table(d, published, relid, choice->options))
			tables = lappend_oid(tables, relid);
		result = lappend_oid(result, relid);
	}
	return d->publication != NULL ? result : tables;
}

static bool
is_being_dropped(const char *name)
{
	TkDefinition *d = tk_definition_by_name(name);

	return d != NULL && d->dropping;
}

/* PostgreSQL warns of each publication if wal_level is too low, which it may be for development. */
static void
create_publications(int32 pipeline_id)
{
	int			level = NewGUCNestLevel();

	if (tk_is_developing())
		(void) set_config_option("client_min_messages", "error", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0,
								 false);
	tk_create_publications(pipeline_id);
	AtEOXact_GUC(true, level);
}

/* Writes the rows of a new pipeline and makes its publications. */
static TkDefinition *
insert_definition(const TkDefinition *planned, const TkCall *call)
{
	static TkStatement insert = {
		"INSERT INTO kafka.pipeline (name, owner, server, server_oid, publication, publication_oid, options, old_defaults) "
		"VALUES ($1, $2::regrole, $3, $4, $5, $6, $7, '{}') ON CONFLICT (name) DO NOTHING", 7,
		{NAMEOID, OIDOID, NAMEOID, OIDOID, NAMEOID, OIDOID, JSONBOID}, NULL
	};
	const char *name = planned->name;
	const char *publication = planned->publication;
	Jsonb	   *options = call->given;
	Datum		values[7];
	NameData	names[3];
	TkDefinition *d;

	namestrcpy(&names[0], name);
	namestrcpy(&names[1], planned->server_name);
	values[0] = NameGetDatum(&names[0]);
	values[1] = ObjectIdGetDatum(planned->owner);
	values[2] = NameGetDatum(&names[1]);
	values[3] = ObjectIdGetDatum(planned->server);
	if (publication != NULL)
		namestrcpy(&names[2], publication);
	values[4] = NameGetDatum(&names[2]);
	values[5] = ObjectIdGetDatum(planned->publication_oid);
	values[6] = JsonbPGetDatum(options);
	if (tk_execute(&insert, values, publication ? NULL : "    nn ", false) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("pipeline \"%s\" already exists", name),
				 is_being_dropped(name) ?
				 errhint("It is being dropped. CALL kafka.drop_pipeline('%s') ends that.", name) :
				 errhint("Choose another name. To replace the pipeline, first CALL kafka.drop_pipeline('%s'), "
						 "which discards its unsent changes.", name)));
	d = tk_definition_by_name(name);
	d->is_takeover = planned->is_takeover;
	if (publication == NULL)
		d->pipeline_id = take_free_number(d->pipeline_id);
	tk_delete_foreign_state(d->pipeline_id);
	tk_state_create(d->pipeline_id);
	if (tk_is_developing())
		tk_state_sticky(d, tk_state_name(TK_STATE_DEVELOPMENT), TK_DEVELOPMENT_REASON, TK_BECAUSE(DEVELOPMENT));
	if (publication == NULL)
		create_publications(d->pipeline_id);
	if (publication == NULL && tk_sends_generated(d))
		tk_publish_generated(d->pipeline_id, true);
	tk_check_routing(d, tk_parse_pipeline_options(options, psprintf("pipeline \"%s\"", name)));
	tk_check_column_rules(d);
	tk_check_table_rules(d);
	tk_store_dated_rules(d);
	include_tables(d, chosen_tables(d, list_copy(call->tables), call->choices), call->choices, planned->owner);
	tk_apply_patterns(NULL, d);
	if (d->patterns.include != NULL && tk_published_oids(d) == NIL && tk_tables_wanted_by_patterns(d) == NIL)
		ereport(NOTICE,
				(errmsg("no table matches the patterns of pipeline \"%s\" yet", name),
				 errhint("A pattern is a regular expression for the whole of schema.table, such as public[.]orders.")));
	tk_check_topics(d, InvalidOid);
	tk_check_default_keys(d, InvalidOid);
	tk_resume_kept_masks(d);
	tk_follow_secrets_option(d);
	tk_review_pipeline(d);
	return d;
}

/* A relay must ask its source for messages before it applies a later transaction (relay/tap/emitted.c). */
static void
announce_messages(Jsonb *options)
{
	if (tk_has_option(options, "messages"))
		CacheInvalidateRelcacheByRelid(tk_own_table("pipeline"));
}

/* The caller of a pipeline that starts later would not learn that it can't. */
static void
check_may_start_later(const TkStartPoint *start, const char *name)
{
	if (start != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 tk_is_developing() ?
				 errmsg("option \"start_slot\" can't be used while transactional_kafka.mode is development") :
				 errmsg("option \"start_slot\" can't be used inside a transaction block"),
				 errdetail("Pipeline \"%s\" must copy the slot before the connector can move or drop it.", name),
				 errhint("Repeat the call outside of BEGIN ... COMMIT, with the mode send.")));
	if (tk_mode == TK_MODE_OFF)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pipeline \"%s\" could not start: %s", name, TK_MODE_OFF_REASON),
				 errhint("Set it to send, or to development for a pipeline without a slot.")));
}

/* Leaves the rest to the commit.  atomic: that is the caller's, so others may write before the slot exists. */
static void
start_at_commit(const TkDefinition *d, const TkPipelineOptions *options, bool atomic)
{
	Privileged	saved;

	tk_defer_creation(d);
	tk_begin_privileged(&saved);
	if (atomic && !options->snapshot)
		tk_check_may_omit_snapshots(d);
	if (atomic)
		tk_check_snapshot_suffices(d, InvalidOid);
	tk_end_privileged(&saved);
	if (tk_is_developing())
		ereport(NOTICE,
				(errmsg("pipeline \"%s\" sends nothing, because transactional_kafka.mode is development", d->name),
				 errhint("The view kafka.produced has the records of produce().")));
	else
		ereport(NOTICE,
				(errmsg("pipeline \"%s\" starts when this transaction has committed", d->name),
				 errdetail("Its snapshot sends the rows from before its replication slot, "
						   "and produce() fails until the slot exists."),
				 errhint("After the commit, SELECT kafka.wait_for(pipeline => '%s') waits for that.", d->name)));
	if (!atomic)
		tk_spi_commit();
}

/* The worker must see the definition, so this commits.  After a crash from then on the pipeline starts by itself. */
static void
start_now(const TkDefinition *d, MemoryContext context)
{
	Privileged	saved;

	tk_spi_commit();
	PG_TRY();
	{
		tk_await_start(tk_request(d, d->generation, true, false), d);
	}
	PG_CATCH();
	{
		tk_creation_failed(d, context);
	}
	PG_END_TRY();
	tk_begin_privileged(&saved);
	tk_report_abandoned_topics(d);
	tk_end_privileged(&saved);
}

static void
begin_creation(FunctionCallInfo fcinfo)
{
	tk_check_may_define("create_pipeline()");
	PreventCommandIfReadOnly("create_pipeline()");
	if (!tk_is_developing())
		tk_check_logical_decoding();
	SPI_connect_ext(tk_is_atomic(fcinfo) ? 0 : SPI_OPT_NONATOMIC);
}

typedef struct Creation
{
	const TkDefinition *planned;
	TkCall	   *call;
	const TkPipelineOptions *options;

	/* The results */
	TkDefinition *defined;
	bool		is_heir;
} Creation;

/* Reads the tables that match the patterns before it locks them, so a DROP TABLE can make it fail. */
static bool
define_pipeline(void *arg)
{
	Creation   *creation = (Creation *) arg;
	const TkPipelineOptions *options = creation->options;
	Privileged	saved;
	TkDefinition *d;

	lock_given_tables(creation->planned->name, creation->call->tables);

	tk_begin_privileged(&saved);
	d = insert_definition(creation->planned, creation->call);
	if (options->include != NIL || options->expect != NIL || options->table_rules != NIL)
		tk_note_redefinition(NULL, d);
	if (d->publication != NULL)
		warn_of_publication(d);

	/* An heir has the patterns of the lost pipeline, or it is held back. */
	creation->is_heir = tk_begin_heir(d->pipeline_id);
	tk_review_given_options(d, creation->call, creation->is_heir ? options : NULL);
	if (creation->is_heir)
		d = tk_definition_by_id(d->pipeline_id);
	tell_of_other_pipeline(d);
	if (!tk_is_developing())
		tk_warn_of_shared_topics(d, NIL);
	tk_end_privileged(&saved);
	creation->defined = d;
	return true;
}

static void
create_pipeline(FunctionCallInfo fcinfo)
{
	bool		atomic = tk_is_atomic(fcinfo);
	bool		later = atomic || tk_is_developing();
	char	   *name;
	char	   *publication = NULL;
	Oid			publication_oid = InvalidOid;
	Oid			server;
	Jsonb	   *raw_options;
	TkPipelineOptions *options;
	List	   *tables = NIL;
	List	   *choices;
	TkStartPoint *start;
	TkDefinition *d;
	MemoryContext context = CurrentMemoryContext;
	TkDefinition planned = {.owner = GetUserId()};
	TkCall		call = {0};
	Creation	creation = {.planned = &planned,.call = &call};

	name = planned.name = tk_required_name(fcinfo, 0, "pipeline");
	planned.server_name = tk_required_name(fcinfo, 1, "server");
	tk_check_pipeline_name(name);
	tk_check_may_have_slot();
	server = planned.server = tk_check_kafka_server(planned.server_name);
	tk_check_repeated_names(fcinfo, 4);
	raw_options = PG_ARGISNULL(4) ? tk_no_options() : PG_GETARG_JSONB_P(4);
	choices = tk_take_table_choices(&raw_options, name);
	start = tk_take_start_point(&raw_options, name, !PG_ARGISNULL(3));
	if (later)
		check_may_start_later(start, name);
	raw_options = tk_complete_new_options(raw_options, name);
	options = tk_parse_pipeline_options(raw_options, psprintf("pipeline \"%s\"", name));
	tk_check_registry(options, server, name);
	if (options->progress_topic != NULL)
		tk_check_new_progress_topic(options->progress_topic, name);
	tk_check_prefix(options, name, tk_find_dropped_here(name));
	if (!PG_ARGISNULL(3))
	{
		publication = pstrdup(NameStr(*PG_GETARG_NAME(3)));
		publication_oid = tk_check_publication(name, publication, !PG_ARGISNULL(2));
	}
	announce_messages(raw_options);
	tk_check_patterns_have_tables(options, publication != NULL || !PG_ARGISNULL(2), name);
	if (!PG_ARGISNULL(2))
		tables = tk_list_given_tables(name, PG_GETARG_ARRAYTYPE_P(2));
	tk_warn_of_refused_options(&planned, raw_options);
	call.given = raw_options;
	call.choices = choices;
	call.tables = tables;
	planned.publication = publication;
	planned.publication_oid = publication_oid;
	planned.is_takeover = start != NULL;
	tk_survey_topics_of_call(&planned, &call);
	creation.options = options;
	tk_retry_beside_ddl(define_pipeline, &creation);
	d = creation.defined;
	if (creation.is_heir)
		start = NULL;			/* the lost pipeline has taken over from the connector */
	if (start != NULL)
		tk_set_start_point(start, d, choices);

	tell_of_timeouts(options, name);

	if (later)
		start_at_commit(d, options, atomic);
	else
		start_now(d, context);
	if (start != NULL)
		tk_tell_of_start_point(start, name);
}

/* SQL: CALL kafka.create_pipeline(pipeline, server, tables, publication, options) */
Datum
tk_create_pipeline(PG_FUNCTION_ARGS)
{
	begin_creation(fcinfo);
	create_pipeline(fcinfo);
	SPI_finish();
	PG_RETURN_VOID();
}

/*
 * SQL: CALL kafka.create_pipeline_if_not_exists(pipeline, server, tables, publication, options)
 *
 * Another argument would change the signature of create_pipeline(), which the grants in older dumps name.
 */
Datum
tk_create_pipeline_if_not_exists(PG_FUNCTION_ARGS)
{
	const TkDefinition *d;

	begin_creation(fcinfo);
	tk_check_may_have_slot();
	d = tk_begin_conditional(fcinfo, "kafka.create_pipeline(name, name, regclass[], name, jsonb)");
	if (d != NULL && !d->dropping)
		ereport(NOTICE,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("pipeline \"%s\" already exists, skipping", d->name)));
	else
		create_pipeline(fcinfo);
	SPI_finish();
	PG_RETURN_VOID();
}

/* New table_rules count too, because they may let a waiting table join. */
static bool
changes_patterns(Jsonb *change)
{
	return tk_has_option(change, "include") || tk_has_option(change, "exclude") || tk_has_option(change, "expect") ||
		tk_has_option(change, "table_rules");
}

/* The set of tables whose publications have to change if the pipeline's options change like this */
static List *
find_affected_tables(const char *name, Jsonb *change)
{
	TkDefinition *d = tk_owned_definition(name);
	Jsonb	   *merged = tk_merge_options(d->raw_options, change);
	TkPipelineOptions *after = tk_parse_pipeline_options(merged, psprintf("pipeline \"%s\"", name));
	Privileged	saved;
	List	   *result = NIL;

	if (d->publication != NULL)
		return NIL;
	tk_begin_privileged(&saved);
	if (tk_has_option(change, "operations"))
		result = tk_tables_to_arrange(d, after->operations, saved.user);
	if (changes_patterns(change))
		result = tk_make_oid_set(list_concat(result, tk_tables_to_match(d, tk_with_options(d, merged))));
	tk_end_privileged(&saved);
	return result;
}

typedef struct Locking
{
	const char *name;
	Jsonb	   *change;
	List	   *tables;
	TkDefinition *d;
} Locking;

/* Returns false if more tables are affected by now. */
static bool
lock_known_tables(void *arg)
{
	Locking    *locking = (Locking *) arg;
	List	   *locked = locking->tables;

	locking->d = tk_lock_with_tables(locking->name, locked);
	locking->tables = find_affected_tables(locking->name, locking->change);
	return tk_oids_not_in_set(locking->tables, locked) == NIL;
}

/*
 * Locks the pipeline, and the tables whose publications change with its options.  Others may
 * change these until the lock is there.  Then the subtransaction is rolled back, which
 * releases all locks, and others are tried.
 */
static TkDefinition *
lock_with_affected_tables(const char *name, Jsonb *change)
{
	Locking		locking = {.name = name,.change = change,.tables = find_affected_tables(name, change)};

	if (tk_has_option(change, "column_rules"))
	{
		const TkDefinition *d = tk_owned_definition(name);

		tk_lock_newly_hidden(d, tk_with_options(d, tk_merge_options(d->raw_options, change)));
	}
	while (!tk_run_subtransaction(lock_known_tables, &locking))
		CHECK_FOR_INTERRUPTS();
	return locking.d;
}

static void
check_progress_topic_unchanged(const TkPipelineOptions *before, const TkPipelineOptions *after, const char *name)
{
	const char *a = before->progress_topic ? before->progress_topic : "";
	const char *b = after->progress_topic ? after->progress_topic : "";

	if (strcmp(a, b) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the progress topic of pipeline \"%s\" can't be changed", name),
				 errdetail("It is a progress topic, which stores a pipeline's position.")));
}

/* The topic of a partitioned table would keep rows that nothing deletes, and its partitions would lose its options. */
static void
check_partitions_unchanged(const TkPipelineOptions *before, const TkPipelineOptions *after, const char *name)
{
	if (before->routing.leaves != after->routing.leaves)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("option \"partitions\" of pipeline \"%s\" can't be changed", name),
				 errhint("Create another pipeline.")));
}

/* described: the TkDescription of each table from before the change */
static void
follow_unmatched_children(const TkDefinition *d, const List *described)
{
	const ListCell *lc;

	foreach(lc, described)
	{
		const TkDescription *before = (const TkDescription *) lfirst(lc);

		if (!equal(before->children, tk_sent_children(d, before->relid)))
			tk_follow_children(d, before->relid, before->children);
	}
}

/* Checks for each table what set_table() checks for a new topic or key. */
static void
follow_routing(const TkDefinition *old, const TkDefinition *d)
{
	List	   *entries = tk_table_entries(d);
	ListCell   *lc;

	tk_check_topics(d, InvalidOid);
	tk_check_default_keys(d, InvalidOid);
	foreach(lc, tk_published_oids(d))
	{
		const TkTableEntry *entry = tk_find_table_entry(entries, lfirst_oid(lc));

		if (entry != NULL && old->routing.primary_key != d->routing.primary_key)
			tk_check_sent_key(d, entry->relid, tk_parse_table_options(entry->options, d->name), ERROR);
	}
}

/* Without any rule a hidden key would stop the pipeline, so the last rule can't go while a table's mask hides one. */
static void
follow_column_rules(const TkDefinition *old, const TkDefinition *d)
{
	ListCell   *lc;

	tk_check_column_rules(d);
	tk_store_dated_rules(d);
	tk_tighten_ruled_masks(old, d);
	tk_prefer_stricter_rules(d, tk_tables_above_and_below(tk_tables_with_masks(d->pipeline_id)), tk_rules_of(old));
	foreach(lc, tk_find_sent_tables(d, tk_find_warned_tables(d, TK_WARNING_BIT(TK_WARNING_NOT_SENT))))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);

		tk_check_sent_key(d, table->relid, tk_parse_table_options(table->entry->options, d->name), ERROR);
	}
}

typedef struct Alteration
{
	const char *name;
	const char *what;			/* the pipeline, for messages */
	TkCall		call;
} Alteration;

static bool
change_options(void *arg)
{
	static TkStatement statement = {
		"UPDATE kafka.pipeline SET options = $2, generation = generation + 1, "
		"old_defaults = old_defaults - ARRAY(SELECT pg_catalog.jsonb_object_keys($3)) WHERE pipeline_id = $1",
		3, {INT4OID, JSONBOID, JSONBOID}, NULL
	};
	Alteration *alteration = (Alteration *) arg;
	const char *name = alteration->name;
	Jsonb	   *change = alteration->call.given;
	TkDefinition *d;
	const TkDefinition *old;
	const TkPipelineOptions *before;
	TkPipelineOptions *after;
	Jsonb	   *merged;
	List	   *described;
	Privileged	saved;
	Datum		values[3];
	ListCell   *lc;

	d = lock_with_affected_tables(name, change);
	merged = tk_merge_options(d->raw_options, change);
	before = tk_options_of(d);
	after = tk_parse_pipeline_options(merged, alteration->what);
	tell_of_timeouts(after, d->name);
	tk_check_registry(after, d->server, name);
	check_progress_topic_unchanged(before, after, name);
	check_partitions_unchanged(before, after, name);
	if (strcmp(tk_prefix_of(before), tk_prefix_of(after)) != 0)
		tk_check_prefix(after, name, d->pipeline_id);

	tk_begin_privileged(&saved);
	if (d->publication == NULL && tk_has_option(change, "include"))
		tk_give_up_unmatched_names(d, tk_with_options(d, merged));
	tk_provide_identities(tk_with_options(d, merged), false);
	described = tk_describe_pipeline(d);
	values[0] = Int32GetDatum(d->pipeline_id);
	values[1] = JsonbPGetDatum(merged);
	values[2] = JsonbPGetDatum(change);
	tk_execute(&statement, values, NULL, false);
	if (d->publication == NULL)
	{
		foreach(lc, tk_table_entries(d))
		{
			TkTableEntry *entry = (TkTableEntry *) lfirst(lc);
			int			operations = entry->operations ? entry->operations : after->operations;

			if (!entry->removed && tk_is_table_of(entry->relid, saved.user))
				tk_check_replica_identity(name, entry->relid, tk_publishable_operations(d, entry->relid, operations));
		}
		tk_arrange_publications(d, after->operations, saved.user);
	}
	if (before->snapshot && !after->snapshot)
	{
		tk_check_may_omit_snapshots(d);
		tk_forget_unfinished_copies(d);
	}
	old = d;
	d = tk_with_options(old, merged);
	tk_check_routing(d, after);
	if (tk_has_option(change, "table_rules"))
		tk_check_table_rules(d);
	tk_follow_secrets_option(d);
	if (tk_has_option(change, "column_rules"))
		follow_column_rules(old, d);
	if (changes_patterns(change) || after->follow_name != before->follow_name ||
		(after->operations != before->operations && (after->include != NIL || after->follow_name)))
		tk_note_redefinition(old, d);
	if (tk_has_option(change, "follow") || tk_has_option(change, "table_rules") ||
		(changes_patterns(change) && tk_is_at_home(d->pipeline_id)))
		tk_follow_waiting_tables(d);
	if (changes_patterns(change))
		tk_apply_patterns(old, d);
	if (after->operations != before->operations || changes_patterns(change))
		tk_check_snapshot_suffices(d, InvalidOid);
	if (tk_has_routing_option(change))
		follow_routing(old, d);
	else if (tk_options_of_keys(before).format != tk_options_of_keys(after).format)
		tk_check_key_fields(d);
	if (d->publication == NULL && tk_has_option(change, "generated_columns"))
		tk_publish_generated(d->pipeline_id, after->generated_columns);
	if (before->generated_columns && !after->generated_columns)
		tk_check_default_keys(d, InvalidOid);
	tk_check_reserved_topics(d);
	tk_fit_publications(d, tk_published_oids(d));
	foreach(lc, tk_compare_pipeline(d, described))
		tk_follow_options(d, lfirst_oid(lc), false);
	if (tk_has_option(change, "children") || changes_patterns(change))
		follow_unmatched_children(d, described);
	tk_review_pipeline(d);
	tk_review_given_options(d, &alteration->call, before);
	tk_end_privileged(&saved);
	tk_definition_changes(d->pipeline_id);
	return true;
}

/* SQL: kafka.alter_pipeline(pipeline name, options jsonb) → void */
Datum
tk_alter_pipeline(PG_FUNCTION_ARGS)
{
	Alteration	alteration = {0};
	Jsonb	   *change;
	const TkDefinition *d;

	tk_check_may_define("alter_pipeline()");
	PreventCommandIfReadOnly("alter_pipeline()");
	tk_check_repeated_names(fcinfo, 1);
	SPI_connect();
	alteration.name = tk_required_name(fcinfo, 0, "pipeline");
	if (PG_ARGISNULL(1))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("options must not be null")));
	alteration.what = psprintf("pipeline \"%s\"", alteration.name);
	change = alteration.call.given = tk_take_start_offset(PG_GETARG_JSONB_P(1), alteration.name);

	/* Check the names in the change itself, because null for an unknown option is a mistake too. */
	tk_check_pipeline_options(change, alteration.what);
	announce_messages(change);
	d = tk_owned_definition(alteration.name);
	tk_warn_of_refused_options(d, change);
	tk_survey_topics_of_call(d, &alteration.call);

	/* The call reads all tables of the pipeline, but locks only those that it changes.  Others may be dropped. */
	tk_retry_beside_ddl(change_options, &alteration);
	SPI_finish();
	PG_RETURN_VOID();
}
