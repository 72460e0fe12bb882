/*
 * rebuild.c
 *	  kafka.rebuild(): renews a table's topic under its own name.
 *
 *	  1 plan		Kafka confirms the settings and the ACLs.
 *	  2 compare		A verifier reads table and topic.  It refuses, or deletes the stale keys (verify/rebuilding.c).
 *	  3 alter		The topic gets its settings and partitions.
 *	  4 order		If keys have moved to other partitions, the groups read all that the topic has.
 *	  5 cut			The segments end, and the topic's ends are noted.
 *	  6 send		A snapshot sends all rows.
 *	  7 remove		When the groups have read up to the cut, the records before it go.
 *
 * The snapshot is requested after the cut.  So it has each row whose last record is before the cut, unless the stream
 * replaces or deletes that row after the cut.  The records from the cut on are therefore the table, and a consumer that
 * has read the earlier ones has seen each delete.  That fails only if the snapshot has left a row out, or keys have
 * become stale since step 2.  Both leave a warning or a row in kafka.kept_keys, for which step 7 looks.
 *
 * Step 2 has judged only the records before it.  So step 7 also needs that no other producer has written between that
 * step and the cut.
 *
 * Each step only adds to the topic, until step 7.  So no state is stored, and an interrupted call begins again.
 *
 * A cluster may let no record be removed, as from a compacted topic whose policy can't change.  Then steps 4, 5 and 7
 * are left out, and the cleaner removes what the snapshot has replaced.  That works only if each key is where it was.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "api/snapshot_wait.h"
#include "api/verify.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "kafka/wire/kafka_segments.h"
#include "options/properties.h"
#include "pipelines/snapshot_state.h"
#include "produce/size_limits.h"
#include "publishing/definition_checks.h"
#include "rebuild/readers.h"
#include "rebuild/rebuilt_changes.h"
#include "rebuild/rebuilt_plan.h"
#include "registry/verify_progress.h"
#include "tables/leaves.h"
#include "tables/table_topic.h"
#include "topics/left_topics.h"
#include "topics/short_segments.h"
#include "topics/topic_history.h"
#include "warnings/kept_keys.h"
#include "warnings/proposals.h"
#include "warnings/warning_hints.h"
#include "warnings/warnings.h"

PG_FUNCTION_INFO_V1(tk_rebuild);

/* A whole snapshot settles these warnings, so one that is left says that the snapshot was not whole. */
#define KINDS_OF_UNSENT_ROWS (TK_WARNING_BIT(TK_WARNING_ROWS_MISSING) | TK_WARNING_BIT(TK_WARNING_VALUE_MISSING))

/* An automatic repair that waits for its turn asks more often than this. */
#define YIELD_MS 50

/* It is static, because a FATAL error must find the topic. */
static struct
{
	const TkDefinition *d;
	Oid			table;
	const char *name;			/* of the table */
	const char *progress_topic;
	const char *proposed_move;	/* the hint that gives the table a new topic */
	bool		is_forced;
	bool		sends_deletes;
	TkVerifyRequest request;
	TkRebuiltTopic topic;
	List	   *seen;			/* the times (TimestampTz *) of the table's warnings and kept keys before step 2 */
	int64	   *compared;		/* the topic's ends before the latest comparison */
	int			compared_partitions;
	List	   *leaves;			/* whose snapshots step 6 has requested */
	TimestampTz started_at;
}			rebuild;

static void
refuse_rebuild(const char *detail, const char *hint)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot rebuild the topic of table %s", rebuild.name),
			 errdetail_internal("%s", detail),
			 errhint("%s", hint)));
}

/* ----------------------------------------------------------------
 * The catalog
 * ----------------------------------------------------------------
 */

/* Runs a step with the rights for our tables.  The commit releases its locks, because a wait for Kafka follows. */
static void
run_in_catalog(void (*step) (void *arg), void *arg)
{
	Privileged	saved;

	tk_begin_privileged(&saved);
	step(arg);
	tk_end_privileged(&saved);
	tk_spi_commit();
	InvalidateCatalogSnapshot();
}

static void
describe_table(void *wish)
{
	const TkDefinition *d = rebuild.d;
	const TkSentTable *table = tk_load_sent_table(d, rebuild.table);
	const TkRow *state = tk_find_row("pipeline_state", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id)));

	if (table->entry->outbox)
		refuse_rebuild("The table is an outbox, whose rows are events. Consumers would get each event again.",
					   "Let the retention of its topics remove old events.");
	if (table->options->undeliverable == TK_UNDELIVERABLE_DEAD_LETTER &&
		(table->entry->ignored_warnings & TK_WARNING_BIT(TK_WARNING_ROWS_MISSING)) != 0)
		refuse_rebuild("The table ignores the warning rows_missing, so the call would not notice a row that becomes a "
					   "dead letter.", "Take rows_missing out of the table's option ignore_warnings.");
	if (!rebuild.request.delete_archived && tk_has_topic_of_original(d, rebuild.table))
		refuse_rebuild("The topic has records from before this database was restored.",
					   psprintf("%s If that database is gone for good, see \"Rebuild a topic\" in the manual.",
								tk_propose_leaving_original(d, rebuild.table)));
	rebuild.topic.name = pstrdup(tk_topic_of_table(d, rebuild.table, table->entry));
	if (rebuild.topic.name[0] == '\0' || state == NULL || tk_is_null(state, "prefix"))
		refuse_rebuild("The pipeline has no topic for the table yet.", "The view kafka.pipelines says why.");
	rebuild.topic.marker_id = psprintf(TK_SEGMENTS_ID, tk_get_text(state, "prefix"), d->name);
	rebuild.progress_topic = tk_get_text(state, "progress_topic");
	rebuild.proposed_move = psprintf("Move the table and its consumers to a new topic: %s.",
									 tk_propose_new_topic(d, rebuild.table));
	rebuild.sends_deletes = (table->operations & TK_OP_DELETE) != 0;
	*(TkTopicWish *) wish = tk_wish_for_table_topic(table, false);
	tk_open_rebuilt_topic(&rebuild.topic);
}

static List *
list_warnings(uint64 kinds)
{
	return tk_list_warnings(rebuild.d, "table", rebuild.table, kinds);
}

static List *
list_kept_keys(void)
{
	return tk_find_kept_keys(rebuild.d, rebuild.table, rebuild.topic.name);
}

static TimestampTz
get_time(const TkRow *event)
{
	return DatumGetTimestampTz(tk_get_value(event, "latest"));
}

static void
note_events(void *unused)
{
	ListCell   *lc;

	rebuild.seen = NIL;
	foreach(lc, list_concat(list_warnings(TK_ALL_WARNINGS), list_kept_keys()))
	{
		TimestampTz *time = palloc(sizeof(TimestampTz));

		*time = get_time(lfirst(lc));
		rebuild.seen = lappend(rebuild.seen, time);
	}
}

/* An earlier time doesn't prove that the comparison has seen an event, which may have committed later. */
static bool
was_seen(const TkRow *event)
{
	ListCell   *lc;

	foreach(lc, rebuild.seen)
	{
		if (*(const TimestampTz *) lfirst(lc) == get_time(event))
			return true;
	}
	return false;
}

/* Returns why the records from the cut on may not be all that consumers need, or NULL. */
static const char *
find_disturbance(void)
{
	const TkDefinition *d = tk_definition_by_id(rebuild.d->pipeline_id);
	List	   *unsent = list_warnings(KINDS_OF_UNSENT_ROWS);
	ListCell   *lc;

	if (d == NULL || !tk_publishes_table(d, rebuild.table) ||
		strcmp(tk_topic_of_table(d, rebuild.table, tk_load_table_entry(d, rebuild.table)), rebuild.topic.name) != 0)
		return "the table has left the topic";
	if (unsent != NIL)
		return tk_get_text(linitial(unsent), "reason");
	foreach(lc, rebuild.leaves)
	{
		const TkSnapshot *snapshot = tk_load_snapshot(d, lfirst_oid(lc));

		if (snapshot->state != TK_SNAPSHOT_DONE || snapshot->cancelled)
			return "the table's snapshot was cancelled or has begun again";
	}
	foreach(lc, list_warnings(tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE)))
	{
		if (!was_seen(lfirst(lc)))
			return tk_get_text(lfirst(lc), "reason");
	}
	foreach(lc, list_kept_keys())
	{
		if (!was_seen(lfirst(lc)))
			return "the table has lost rows without sending their deletes";
	}
	return NULL;
}

/* Ends the call before the removal. */
static void
report_disturbance(const char *disturbance)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("the rebuild of topic \"%s\" was disturbed, and has removed no record", rebuild.topic.name),
			 errdetail("Meanwhile %s.", disturbance),
			 errhint("See the view kafka.warnings, and repeat the call.")));
}

static void
check_undisturbed(void *unused)
{
	const char *disturbance = find_disturbance();

	if (disturbance != NULL)
		report_disturbance(disturbance);
}

/* Stores and returns the segment.ms that the topic must get back.  An earlier call may have left the short one. */
static void
store_segment_time(void *result)
{
	const TkRebuiltTopic *topic = &rebuild.topic;
	int64		ms = tk_get_rebuilt_segment_time(topic);

	if (ms == TK_SHORT_SEGMENT_MS)
		ms = tk_find_usual_segment_time(rebuild.d, topic->name, &topic->settings);
	tk_store_segment_time(rebuild.d, topic->name, ms);
	*(int64 *) result = ms;
}

static void
count_known_partitions(void *partitions)
{
	const TkRow *row = tk_find_written_topic(rebuild.d, rebuild.topic.name);

	if (row != NULL && DatumGetInt32(tk_get_value(row, "partitions")) > 0)
		*(int *) partitions = DatumGetInt32(tk_get_value(row, "partitions"));
}

/* The snapshot restarts the worker, which must not take the new policy for somebody else's change. */
static void
store_policy(void)
{
	static TkStatement update = {
		"UPDATE kafka.written_topic SET compacted = $3 WHERE pipeline_id = $1 AND topic = $2",
		3, {INT4OID, TEXTOID, BOOLOID}, NULL
	};
	Datum		values[] = {Int32GetDatum(rebuild.d->pipeline_id), CStringGetTextDatum(rebuild.topic.name),
	BoolGetDatum(rebuild.topic.settings.cleanup == TK_CLEANUP_COMPACT)};

	(void) tk_execute(&update, values, NULL, false);
}

static void
note_snapshot(void *unused)
{
	rebuild.leaves = list_copy(tk_sent_leaves_of(rebuild.d, rebuild.table));
	store_policy();
}

/* This commits before the removal, so that no verification takes the topic's new start for the work of retention. */
static void
store_cut(void *cut)
{
	static TkStatement update = {
		"UPDATE kafka.written_topic SET rebuilt_offsets = $3 WHERE pipeline_id = $1 AND topic = $2",
		3, {INT4OID, TEXTOID, INT8ARRAYOID}, NULL
	};
	Datum	   *offsets = palloc(rebuild.topic.partitions * sizeof(Datum));
	Datum		values[3] = {Int32GetDatum(rebuild.d->pipeline_id), CStringGetTextDatum(rebuild.topic.name)};

	check_undisturbed(NULL);
	for (int i = 0; i < rebuild.topic.partitions; i++)
		offsets[i] = Int64GetDatum(((const int64 *) cut)[i]);
	values[2] = PointerGetDatum(construct_array(offsets, rebuild.topic.partitions, INT8OID, sizeof(int64),
												FLOAT8PASSBYVAL, TYPALIGN_DOUBLE));
	(void) tk_execute(&update, values, NULL, false);
}

/*
 * Forgets all that was known of the old records.  The snapshot has settled the warnings about rows and values.  If the
 * records stay, so does the warning late_mask, until Kafka has dropped them (worker/old_records.c).
 */
static void
settle_old_records(void *unused)
{
	static TkStatement forget = {
		"WITH earlier AS (UPDATE kafka.written_topic SET first_offsets = NULL WHERE pipeline_id = $1 AND topic = $2) "
		"DELETE FROM kafka.verification WHERE pipeline_id = $1 AND topic = $2", 2, {INT4OID, TEXTOID}, NULL
	};
	Datum		values[] = {Int32GetDatum(rebuild.d->pipeline_id), CStringGetTextDatum(rebuild.topic.name)};
	uint64		kinds = tk_kinds_with_remedy(TK_REMEDY_DELETE_STALE);
	List	   *kept = NIL;
	ListCell   *lc;

	if (rebuild.topic.keeps_records == NULL)
		kinds |= TK_WARNING_BIT(TK_WARNING_LATE_MASK);
	if (!tk_records_expire(&rebuild.topic.settings))
		kinds |= TK_WARNING_BIT(TK_WARNING_TOPIC_EXPIRES);
	foreach(lc, list_warnings(kinds))
	{
		if (was_seen(lfirst(lc)) && strcmp(tk_get_text(lfirst(lc), "topic"), rebuild.topic.name) == 0)
			(void) tk_delete_row(lfirst(lc));
	}
	foreach(lc, list_kept_keys())
	{
		if (was_seen(lfirst(lc)))
			kept = lappend(kept, lfirst(lc));
	}
	tk_forget_kept_keys(rebuild.d, rebuild.table, rebuild.topic.name, kept);
	(void) tk_execute(&forget, values, NULL, false);
	tk_recount_warnings_at_commit();
	foreach(lc, tk_list_left_topics(rebuild.d, rebuild.table))
		ereport(WARNING,
				(errmsg("former topic \"%s\" of table %s keeps its records", strVal(lfirst(lc)), rebuild.name),
				 errhint("To erase them, delete that topic unless another table uses it.")));
}

/* ----------------------------------------------------------------
 * The steps
 * ----------------------------------------------------------------
 */

/* Takes the verifier's place in the registry, which shows the progress and keeps repairs from sending the same rows. */
static void
claim_pipeline(void)
{
	TkVerifyRequest request = rebuild.request;

	request.repair = false;
	(void) tk_claim_verification(&request);
	tk_progress.started_at = rebuild.started_at;
}

/* A group may take days, so the automatic repairs of other tables get their turn. */
static void
pause_for_groups(long ms)
{
	tk_nap(ms);
	if (tk_verified_entry->repairer == 0)
		return;
	tk_release_verification();
	tk_nap(YIELD_MS);
	claim_pipeline();
}

static void
compare_keys(void)
{
	run_in_catalog(note_events, NULL);
	rebuild.compared = tk_find_rebuilt_ends(&rebuild.topic);
	rebuild.compared_partitions = rebuild.topic.partitions;
	tk_release_verification();
	rebuild.request.done_until = InvalidOid;
	tk_have_request_served(rebuild.d->name, &rebuild.request);
	memset(&tk_progress, 0, sizeof(tk_progress));
	tk_progress.table = rebuild.table;
	tk_progress.tables_total = 1;
	tk_progress.phase = TK_PHASE_ALTERING;
	claim_pipeline();
}

/* Refuses if the old records must stay although no new record would replace some of them. */
static void
check_replaceable(void)
{
	const TkRebuiltTopic *topic = &rebuild.topic;

	if (topic->keeps_records != NULL &&
		(topic->spec.partitions > topic->partitions || rebuild.request.rebuilt.have_keys_moved ||
		 rebuild.request.rebuilt.has_former_keys || (rebuild.request.delete_archived && !rebuild.sends_deletes)))
		refuse_rebuild(psprintf("Topic \"%s\" would keep records that no new one replaces, as after a new key or with "
								"more partitions, because Kafka removes none on request: %s.", topic->name,
								topic->keeps_records), rebuild.proposed_move);
}

/* Returns whether the worker had to learn of more partitions.  It then warns of moved keys, until the rebuild ends. */
static bool
alter_topic(void)
{
	int			known = rebuild.topic.partitions;

	run_in_catalog(count_known_partitions, &known);
	check_replaceable();
	tk_alter_rebuilt_topic(&rebuild.topic);
	check_replaceable();
	tk_widen_rebuilt_topic(&rebuild.topic);
	if (known >= rebuild.topic.partitions)
		return false;
	tk_restart_verified_worker();
	return true;
}

static void
await_all_read(void)
{
	if (rebuild.is_forced)
		return;
	tk_enter_phase(TK_PHASE_GROUPS);
	tk_await_readers(&rebuild.topic, tk_find_rebuilt_ends(&rebuild.topic), pause_for_groups);
}

/*
 * A consumer may read a key's old partition after its new one.  So the rows must wait until the groups have read the
 * old records, and the deletes of stale keys.  A row that was deleted in the meantime has its delete only in the new
 * partition, so the keys are compared once more.
 */
static void
restore_order(void)
{
	int64		deleted = rebuild.request.rebuilt.deleted;

	await_all_read();
	compare_keys();
	if (rebuild.request.rebuilt.deleted > deleted)
		await_all_read();
}

/* Ends the topic's segments, and returns the offsets at which the new ones begin. */
static int64 *
cut_topic(void)
{
	int64		usual_ms;

	tk_enter_phase(TK_PHASE_ALTERING);
	run_in_catalog(store_segment_time, &usual_ms);
	tk_end_rebuilt_segments(&rebuild.topic, usual_ms);
	return tk_find_rebuilt_ends(&rebuild.topic);
}

/* Raises an error if another producer has written after the comparison began, and before the cut. */
static void
check_unshared(const int64 *cut)
{
	TkOffsetRange *ranges = palloc(rebuild.topic.partitions * sizeof(TkOffsetRange));

	for (int i = 0; i < rebuild.topic.partitions; i++)
	{
		ranges[i].first = i < rebuild.compared_partitions ? rebuild.compared[i] : 0;
		ranges[i].end = cut[i];
	}
	if (tk_has_foreign_records(&rebuild.topic, rebuild.progress_topic, ranges))
		report_disturbance("another producer has written to the topic");
}

static void
send_rows(void)
{
	Oid			types[] = {NAMEOID, REGCLASSOID};
	Datum		values[] = {tk_make_name(rebuild.d->name), ObjectIdGetDatum(rebuild.table)};

	tk_enter_phase(TK_PHASE_SENDING);
	if (SPI_execute_with_args("SELECT kafka.resync($1, $2)", 2, types, values, NULL, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not request a snapshot");
	run_in_catalog(note_snapshot, NULL);
	tk_await_table_snapshots(rebuild.d->name, list_make1_oid(rebuild.table));
	run_in_catalog(check_undisturbed, NULL);
}

static void
remove_old_records(int64 *cut)
{
	const int64 *offsets;

	check_unshared(cut);
	tk_enter_phase(TK_PHASE_GROUPS);
	offsets = rebuild.is_forced ? cut : tk_await_removal(&rebuild.topic, cut, pause_for_groups);
	tk_enter_phase(TK_PHASE_REMOVING);
	tk_check_rebuilt_topic(&rebuild.topic);
	run_in_catalog(store_cut, cut);
	ereport(LOG,
			(errmsg("rebuild of pipeline \"%s\" removes the old records of topic \"%s\"", rebuild.d->name,
					rebuild.topic.name)));
	tk_remove_rebuilt_records(&rebuild.topic, offsets);
	run_in_catalog(settle_old_records, NULL);
}

/* Ends the call for a topic whose old records can't be removed. */
static void
leave_old_records(void)
{
	run_in_catalog(settle_old_records, NULL);
	ereport(WARNING,
			(errmsg("topic \"%s\" keeps its old records until Kafka compacts them, or they expire", rebuild.topic.name),
			 errdetail("Kafka removes none on request: %s.", rebuild.topic.keeps_records),
			 errhint("%s Then delete this topic, if its old values must go at once.", rebuild.proposed_move)));
}

/* With a codec that the user has chosen, only the broker knows whether a record fits (emit/topics.c). */
static void
plan_rebuild(void)
{
	const TkPipelineOptions *options = tk_options_of(rebuild.d);
	TkRebuiltTopic *topic = &rebuild.topic;
	TkTopicWish wish;

	run_in_catalog(describe_table, &wish);
	if (!tk_plan_rebuilt_topic(topic, wish, options->create_topics))
		refuse_rebuild(psprintf("Topic \"%s\" does not exist.", topic->name),
					   psprintf("CALL kafka.repair(%s) sends all rows.", tk_quote_arguments(rebuild.d, rebuild.table)));
	if (!tk_find_client_limits(tk_apply_compression(topic->conf, options),
							   options->undeliverable == TK_UNDELIVERABLE_DEAD_LETTER).counts_compressed)
		rebuild.request.record_limit = topic->settings.max_batch;
	ereport(NOTICE,
			(errmsg("rebuilding topic \"%s\" from table %s", topic->name, rebuild.name),
			 errdetail("%s It can't see consumers that keep their offsets elsewhere, such as Spark. "
					   "If they lag when the old records go, they may miss deletes.",
					   rebuild.is_forced ? "The call is forced, so it waits for no consumer group." :
					   "The call waits for the consumer groups that commit offsets."),
			 errhint("The view kafka.stat_progress_verify shows the progress. "
					 "If you cancel the call, you can repeat it.")));
}

static void
report_rebuild(void)
{
	if (rebuild.request.rebuilt.has_former_keys)
		ereport(WARNING,
				(errmsg("topic \"%s\" had records with another key, and has removed them without deletes",
						rebuild.topic.name),
				 errhint("Let consumers discard the rows that they have under the old key.")));
	if (rebuild.request.rebuilt.may_miss_stale_keys)
		ereport(WARNING,
				(errmsg("records of topic \"%s\" had expired or stayed in a former cluster, "
						"so consumers may have keys that got no delete",
						rebuild.topic.name),
				 errhint("Let consumers delete the rows that the table lacks.")));
	ereport(NOTICE,
			(errmsg("topic \"%s\" is rebuilt; partitions: %d, stale keys deleted: " INT64_FORMAT, rebuild.topic.name,
					rebuild.topic.partitions, rebuild.request.rebuilt.deleted)));
}

static void
take_steps(void)
{
	bool		has_grown;

	plan_rebuild();				/* 1 */
	compare_keys();				/* 2 */
	has_grown = alter_topic();	/* 3 */
	if (rebuild.topic.keeps_records != NULL)
	{
		send_rows();			/* 6 */
		leave_old_records();
	}
	else
	{
		int64	   *cut;

		if (has_grown || (rebuild.request.rebuilt.have_keys_moved && tk_has_readers(&rebuild.topic)))
			restore_order();	/* 4 */
		cut = cut_topic();		/* 5 */
		send_rows();			/* 6 */
		remove_old_records(cut);	/* 7 */
	}
	report_rebuild();
}

static void
end_rebuild(int code, Datum arg)
{
	tk_release_verification();
	tk_close_rebuilt_topic(&rebuild.topic);
}

/* SQL: CALL kafka.rebuild(pipeline name, "table" regclass, delete_archived boolean, force boolean) */
Datum
tk_rebuild(PG_FUNCTION_ARGS)
{
	const TkDefinition *d = tk_begin_request(fcinfo, "rebuild()", false);

	PreventCommandIfReadOnly("rebuild()");
	if (PG_ARGISNULL(1))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("table must not be null"),
				 errhint("A rebuild takes one table at a time. The view kafka.pipeline_tables lists them.")));
	memset(&rebuild, 0, sizeof(rebuild));
	rebuild.d = d;
	rebuild.table = PG_GETARG_OID(1);
	rebuild.is_forced = !PG_ARGISNULL(3) && PG_GETARG_BOOL(3);
	rebuild.started_at = GetCurrentTimestamp();
	rebuild.topic.cluster.server = d->server;
	rebuild.topic.cluster.user = d->owner;
	rebuild.request = tk_make_verify_request(d, fcinfo);
	rebuild.request.rebuild = rebuild.request.repair = rebuild.request.delete_stale = true;
	rebuild.request.delete_archived = !PG_ARGISNULL(2) && PG_GETARG_BOOL(2);
	tk_admit_verify_request(d, &rebuild.request);
	rebuild.name = tk_qualified_name(rebuild.table);

	/*
	 * A claim registers its release for the process's end, and an error's cleanup must be the latest such
	 * callback.
	 */
	claim_pipeline();
	PG_ENSURE_ERROR_CLEANUP(end_rebuild, 0);
	take_steps();
	PG_END_ENSURE_ERROR_CLEANUP(end_rebuild, 0);
	end_rebuild(0, 0);
	SPI_finish();
	PG_RETURN_VOID();
}
