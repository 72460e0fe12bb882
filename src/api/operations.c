/*
 * operations.c
 *	  Functions that send a request to a pipeline's worker and wait for the
 *	  answer: pause, resume, accept_position, checkpoint, wait_for.
 *
 * A request is a committed change of the definition, because the worker must see
 * it.  So the procedures commit before they wait.  The answer is the worker's state
 * in the registry.  If a procedure is cancelled while it waits, its request remains
 * in force.  The exception is create_pipeline(), which removes a pipeline that
 * doesn't capture yet.  Inside a transaction it waits for nothing (deferred.h).
 */
#include "postgres.h"

#include <limits.h>
#include <math.h>
#include <signal.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_publication.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/pg_lsn.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "api/operations.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "launcher/scout.h"
#include "launcher/shared_topics.h"
#include "launcher/upgraded.h"
#include "masks/dated_rules.h"
#include "masks/kept_masks.h"
#include "membership/concurrent.h"
#include "membership/identities.h"
#include "membership/restored.h"
#include "membership/swaps.h"
#include "options/permit.h"
#include "own_catalog/handover.h"
#include "own_catalog/members.h"
#include "pipelines/development.h"
#include "pipelines/removal.h"
#include "publishing/deferred.h"
#include "publishing/definition_checks.h"
#include "publishing/definition_row.h"
#include "publishing/publications.h"
#include "registry/entries.h"
#include "registry/lag_causes.h"
#include "review/eventless.h"
#include "review/lsn_keys.h"
#include "review/repair_notice.h"
#include "review/review.h"
#include "review/upgrade_gap.h"
#include "slots/slot.h"
#include "topics/cluster.h"
#include "topics/contents.h"

PG_FUNCTION_INFO_V1(tk_pause);
PG_FUNCTION_INFO_V1(tk_resume);
PG_FUNCTION_INFO_V1(tk_accept_position);
PG_FUNCTION_INFO_V1(tk_accept_cluster);
PG_FUNCTION_INFO_V1(tk_checkpoint);
PG_FUNCTION_INFO_V1(tk_wait_for);

/* Once the slot is durable, create_pipeline and resume wait so long for each further step of the worker. */
#define STEP_MS 10000

TkPipelineEntry *
tk_request(const TkDefinition *d, int64 generation, bool wanted, bool gone)
{
	TkPublication p;
	TkPipelineEntry *entry;

	tk_describe_for_registry(d, &p);
	p.generation = generation;
	p.wanted = wanted;
	p.gone = gone;
	entry = tk_registry_publish(&p);
	if (entry == NULL && wanted)
		tk_report_registry_full(ERROR, d->name);
	return entry;
}

bool
tk_may_see(Oid owner)
{
	return has_privs_of_role(GetUserId(), owner) || has_privs_of_role(GetUserId(), ROLE_PG_MONITOR);
}

/* The end of the hint if wait_for() waits for several pipelines, of which the caller may need only one */
#define NAME_ONE " Or wait for a single pipeline: SELECT kafka.wait_for(pipeline => '<name>')."

/* advice: "" or NAME_ONE */
static void
report_sticky(const TkEntryCopy *s, const TkExplanation *text, const char *advice)
{
	const char *name = NameStr(s->name);

	/* The reason may contain a record's key, so only show it to those who may see it. */
	if (!tk_may_see(s->owner))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pipeline \"%s\" has stopped (%s)", name, tk_state_name(s->state)),
				 advice[0] ? errhint("Ask the pipeline's owner to resume it.%s", advice) : 0));
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("pipeline \"%s\" has stopped (%s): %s", name, tk_state_name(s->state), text->reason),
			 text->hint[0] ? errhint("%s%s", text->hint, advice) : 0));
}

/* Sends a NOTICE for each transaction for which the creation of the slot waits, once. */
static void
report_blocker(const char *name, pid_t worker, TransactionId *reported)
{
	static TkStatement statement = {
		"SELECT w.transactionid, h.pid FROM pg_catalog.pg_locks w JOIN pg_catalog.pg_locks h "
		"ON h.locktype = 'transactionid' AND h.transactionid = w.transactionid AND h.granted "
		"WHERE w.pid = $1 AND w.locktype = 'transactionid' AND NOT w.granted LIMIT 1", 1, {INT4OID}, NULL
	};
	Privileged	saved;
	Datum		value = Int32GetDatum((int32) worker);
	TransactionId xid = InvalidTransactionId;
	char	   *holder = NULL;
	const char *remedy;

	tk_begin_privileged(&saved);
	if (tk_execute(&statement, &value, NULL, false) > 0)
	{
		xid = DatumGetTransactionId(tk_result_value(0, 1));
		holder = SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 2);
	}
	SPI_freetuptable(SPI_tuptable);
	tk_end_privileged(&saved);
	if (!TransactionIdIsValid(xid) || xid == *reported)
		return;
	*reported = xid;

	/* Only a prepared transaction holds a lock without a process. */
	remedy = holder ? "" : psprintf("%s ", tk_propose_end_of_prepared(xid));
	ereport(NOTICE,
			(errmsg("pipeline \"%s\" waits for transaction %u to end", name, xid),
			 holder ? errdetail("It is running in process %s.", holder) : errdetail("It is prepared."),
			 errhint("%sA replication slot can be created only after the end of all transactions that have written.",
					 remedy)));
}

/*
 * Waits until the pipeline's slot is durable, and then until the pipeline runs.
 * With many topics or a distant cluster that takes long, so only the time between
 * two steps is limited.  Raises an error if the pipeline has stopped, and a
 * warning if the worker reports trouble or stands still.
 */
void
tk_await_start(TkPipelineEntry *entry, const TkDefinition *d)
{
	TransactionId reported = InvalidTransactionId;
	int64		give_up = 0;
	uint32		steps = 0;
	TkEntryCopy s = {.entry = entry,.database = MyDatabaseId,.pipeline_id = d->pipeline_id};
	TkExplanation text;

	for (;;)
	{
		bool		exists;

		ConditionVariablePrepareToSleep(&entry->changed);
		exists = tk_refresh_copy(&s, &text);

		/* A scout clears "wanted" when it finds a sticky state, so that state must be looked at first. */
		if (exists && tk_state_is_sticky(s.state))
			report_sticky(&s, &text, "");
		if (exists && !s.wanted && !s.gone && tk_is_heir(d->pipeline_id))
		{
			ereport(WARNING,
					(errmsg("pipeline \"%s\" is paused", d->name),
					 errdetail("A new relay keeps the pauses of the lost one."),
					 errhint("CALL kafka.resume(%s).", quote_literal_cstr(d->name))));
			break;
		}
		if (!exists || !s.wanted)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("pipeline \"%s\" was paused or dropped meanwhile", d->name)));
		if (s.state == TK_STATE_RUNNING && text.cause != TK_BECAUSE_NOTHING && tk_is_inheriting(d->pipeline_id))
			ereport(tk_choose_wait_level(d->name),
					(errmsg("pipeline \"%s\" %s", d->name, text.reason), errhint("%s", text.hint)));
		if (s.state == TK_STATE_RUNNING)
			break;
		if (s.no_worker && !s.has_process)
			ereport(ERROR,
					(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
					 errmsg("no free background worker slot for pipeline \"%s\"", d->name),
					 errdetail("The pipeline starts when a slot is free."),
					 errhint("Raise max_worker_processes and restart the server.")));
		if (s.state == TK_STATE_RETRYING && !s.slot_ready)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("pipeline \"%s\" could not start: %s", d->name, text.reason),
					 errdetail("The pipeline continues to try."),
					 text.hint[0] ? errhint("%s", text.hint) :
					 errhint("See the view kafka.stat_pipelines.")));
		if (s.slot_ready && (give_up == 0 || steps != pg_atomic_read_u32(&entry->steps)))
		{
			steps = pg_atomic_read_u32(&entry->steps);
			give_up = tk_deadline_in(STEP_MS);
		}
		if (give_up != 0 && (s.state == TK_STATE_RETRYING || tk_ms_until(give_up) == 0))
		{
			ereport(WARNING,
					(errcode(ERRCODE_CONNECTION_FAILURE),
					 errmsg("pipeline \"%s\" captures changes, but does not send them yet", d->name),
					 text.reason[0] ? errdetail("%s", text.reason) : 0,
					 errhint("The pipeline keeps trying, and then sends all that it has captured. "
							 "To find the cause, SELECT * FROM kafka.check(%s, %s).",
							 quote_literal_cstr(d->server_name), quote_literal_cstr(d->name))));
			break;
		}
		if (ConditionVariableTimedSleep(&entry->changed, 500, PG_WAIT_EXTENSION))
		{
			ConditionVariableCancelSleep();
			if (tk_refresh_copy(&s, NULL) && !s.slot_ready && s.pid != 0)
				report_blocker(d->name, s.pid, &reported);
		}
	}
	ConditionVariableCancelSleep();
}

static bool
waits_for_lock(pid_t pid)
{
	const PGPROC *process = BackendPidGetProc(pid);

	return process != NULL && process->waitStatus == PROC_WAIT_STATUS_WAITING;
}

/*
 * Waits until the pipeline has no worker.  A worker that creates its slot
 * waits for other transactions and doesn't react to requests.  So its query is
 * cancelled, and PostgreSQL drops the unfinished slot.  The same is done if it waits
 * for a lock: decoding a composite value needs one, which ALTER TYPE may hold.
 *
 * On return the worker's background worker slot is free, unless another session has resumed the pipeline meanwhile.
 */
static void
await_stop(TkPipelineEntry *entry, int32 pipeline_id)
{
	TkEntryCopy s = {.entry = entry,.database = MyDatabaseId,.pipeline_id = pipeline_id};
	pid_t		cancelled = 0;

	if (entry == NULL)
		return;					/* there was no room for it */
	ConditionVariablePrepareToSleep(&entry->changed);
	while (tk_refresh_copy(&s, NULL) && s.has_process && !s.wanted)
	{
		if (s.pid != 0 && s.pid != cancelled && (!s.slot_ready || waits_for_lock(s.pid)))
		{
			cancelled = s.pid;
			(void) kill(cancelled, SIGINT);
		}
		(void) ConditionVariableTimedSleep(&entry->changed, 1000, PG_WAIT_EXTENSION);
	}
	ConditionVariableCancelSleep();
}

void
tk_delete_definition(const TkDefinition *d)
{
	if (d->publication == NULL)
		tk_drop_publications(d->pipeline_id);
	tk_forget_restore(d->pipeline_id);
	tk_delete_definition_rows(d->pipeline_id);
	tk_release_identities();
}

/*
 * Removes a pipeline whose definition is marked as "dropping" with this
 * generation.  Runs in its own transactions.  After a crash the definition is
 * still there, no worker starts for it, and another drop_pipeline() completes
 * the work.
 */
void
tk_remove_pipeline(const TkDefinition *d, int64 generation)
{
	Privileged	saved;

	tk_spi_commit();
	await_stop(tk_request(d, generation, false, false), d->pipeline_id);

	/*
	 * Drop the slot first.  If only the rows are left, the pipeline can be dropped again, but a slot without rows
	 * would retain WAL.
	 */
	tk_slot_drop(tk_slot_name(MyDatabaseId, d->pipeline_id));
	tk_begin_privileged(&saved);
	tk_delete_state_rows(d->pipeline_id);
	tk_delete_definition(d);
	tk_end_privileged(&saved);
	tk_spi_commit();

	/* A scout that has read the rows before they were deleted would enter the pipeline in the registry again. */
	tk_lock_scouting(true);
	(void) tk_request(d, generation, false, true);
	tk_unlock_scouting(true);	/* the caller's transaction may go on for long, and others drop pipelines too */
}

/* Marks a new pipeline as "dropping".  Returns its generation, or 0 if somebody else has changed the pipeline. */
static int64
give_up_definition(const TkDefinition *d)
{
	Privileged	saved;
	int64		generation = 0;

	tk_begin_privileged(&saved);
	(void) tk_require_own_table("pipeline");
	tk_utility(psprintf("UPDATE kafka.pipeline SET dropping = true, enabled = false, generation = generation + 1 "
						"WHERE pipeline_id = %d AND generation = " INT64_FORMAT " RETURNING generation",
						d->pipeline_id, d->generation));
	if (SPI_processed == 1)
		generation = DatumGetInt64(tk_result_value(0, 1));
	tk_end_privileged(&saved);
	return generation;
}

void
tk_creation_failed(const TkDefinition *d, MemoryContext context)
{
	ErrorData  *error;

	MemoryContextSwitchTo(context);
	error = CopyErrorData();
	FlushErrorState();
	tk_spi_rollback();
	if (tk_captures(d->pipeline_id))
	{
		error->detail = "The pipeline was created, and keeps all changes from now on until it can send them.";
		if (error->sqlerrcode != ERRCODE_QUERY_CANCELED)
			error->hint = psprintf("%s%sSELECT * FROM kafka.check(%s, %s) shows whether more is missing.",
								   error->hint ? error->hint : "", error->hint ? " " : "",
								   quote_literal_cstr(d->server_name), quote_literal_cstr(d->name));
	}
	else
	{
		int64		generation = give_up_definition(d);

		if (generation != 0)
		{
			tk_remove_pipeline(d, generation);
			error->detail = "The pipeline was not created.";
		}
	}
	ReThrowError(error);
}

bool
tk_is_in_state(int32 pipeline_id, TkPipelineStateKind state)
{
	TkEntryCopy copy = tk_copy_entry(tk_catalog_oid(), pipeline_id);

	return copy.wanted && copy.state == state;
}

/* In development there is no worker to pause or resume.  Returns true after the checks that the call would make. */
static bool
is_idle_request(FunctionCallInfo fcinfo, const char *procedure)
{
	if (!tk_is_development_only())
		return false;
	tk_check_not_atomic(fcinfo, procedure);
	SPI_connect();
	(void) tk_owned_definition(tk_required_name(fcinfo, 0, "pipeline"));
	SPI_finish();
	ereport(NOTICE, (errmsg("%s does nothing, because transactional_kafka.mode is development", procedure)));
	return true;
}

/* A definition that was restored or cloned into this database captures nothing before resume(). */
static bool
is_waited_for(const TkEntryCopy *copy)
{
	return !copy->gone && !copy->restored;
}

static int
count_waited_for(void)
{
	List	   *copies = tk_copy_entries(MyDatabaseId);
	int			n = 0;
	ListCell   *lc;

	foreach(lc, copies)
		n += is_waited_for(lfirst(lc));
	list_free_deep(copies);
	return n;
}

static void
pause_pipeline(const TkDefinition *d)
{
	Privileged	saved;
	int64		generation;

	tk_begin_privileged(&saved);
	generation = tk_update_definition(d->pipeline_id, "enabled = false", false);
	tk_end_privileged(&saved);
	tk_spi_commit();
	await_stop(tk_request(d, generation, false, false), d->pipeline_id);
}

/* SQL: CALL kafka.pause(pipeline) */
Datum
tk_pause(PG_FUNCTION_ARGS)
{
	TkDefinition *d;

	if (is_idle_request(fcinfo, "pause()"))
		PG_RETURN_VOID();
	d = tk_begin_request(fcinfo, "pause()", false);
	if (!d->enabled)
		ereport(NOTICE, (errmsg("pipeline \"%s\" is paused already", d->name)));
	pause_pipeline(d);
	if (tk_chosen_default() == NULL && count_waited_for() > 1)
		ereport(NOTICE,
				(errmsg("while pipeline \"%s\" is paused, calls of kafka.wait_for() that name no pipeline fail", d->name),
				 errhint("Name the pipeline in these calls, or set transactional_kafka.default_pipeline.")));
	SPI_finish();
	PG_RETURN_VOID();
}

/* The records of produce() belong to no table, so no row of kafka.warnings tells of them. */
static void
tell_of_new_slot(const TkDefinition *d, bool drained)
{
	ereport(drained ? NOTICE : WARNING,
			(errmsg("pipeline \"%s\" sends what commits from now on, because pg_upgrade has brought no replication slot",
					d->name),
			 drained ? errdetail("The old server has sent everything.") :
			 errdetail("The changes and the records of produce() that the old server may not have sent are lost.")));
}

/*
 * Makes a pipeline of this database from a definition that was restored or
 * cloned.  The OIDs in it may belong to another database, so objects are
 * looked up by their names.
 */
static TkDefinition *
adopt_definition(const TkDefinition *d)
{
	/* Setting the owner fires the trigger that notes it, because pg_upgrade copies the rows without this note. */
	static TkStatement statement = {
		"UPDATE kafka.pipeline SET server_oid = $2, publication_oid = $3, owner = owner WHERE pipeline_id = $1",
		3, {INT4OID, OIDOID, OIDOID}, NULL
	};
	Oid			server = tk_check_kafka_server(d->server_name);
	Oid			publication = d->publication ? get_publication_oid(d->publication, false) : InvalidOid;
	Privileged	saved;
	Datum		values[3];
	TkDefinition *adopted;

	tk_check_may_have_slot();
	if (OidIsValid(publication) && !tk_owns_publication(publication, GetUserId()))
		aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_PUBLICATION, d->publication);
	tk_begin_privileged(&saved);
	values[0] = Int32GetDatum(d->pipeline_id);
	values[1] = ObjectIdGetDatum(server);
	values[2] = ObjectIdGetDatum(publication);
	tk_execute(&statement, values, NULL, false);
	tk_delete_foreign_state(d->pipeline_id);
	tk_state_create(d->pipeline_id);
	adopted = tk_definition_by_id(d->pipeline_id);
	tk_store_time_of_restore(adopted);
	tk_store_dated_rules(adopted);
	tk_check_restored_options(adopted);
	tk_complete_name_memory(adopted);
	tk_match_restored(adopted);
	if (adopted->patterns.include != NULL)
		tk_note_redefinition(adopted, adopted);
	tk_review_pipeline(adopted);
	tk_warn_of_restored(adopted);
	tk_warn_of_shared_topics(adopted, NIL);
	tk_end_privileged(&saved);
	return adopted;
}

/* SQL: CALL kafka.resume(pipeline) */
Datum
tk_resume(PG_FUNCTION_ARGS)
{
	Privileged	saved;
	TkDefinition *d;
	TkState		state;
	TkPipelineEntry *entry;
	int64		generation;

	if (is_idle_request(fcinfo, "resume()"))
		PG_RETURN_VOID();
	d = tk_begin_request(fcinfo, "resume()", true);
	if (d->enabled && tk_is_in_state(d->pipeline_id, TK_STATE_RUNNING))
	{
		ereport(NOTICE, (errmsg("pipeline \"%s\" is running already", d->name)));
		SPI_finish();
		PG_RETURN_VOID();
	}

	/* The update locks the row, so if two sessions resume a clone, only one creates its state. */
	tk_begin_privileged(&saved);
	tk_take_over_upgraded();	/* the scout may not have been here yet */
	generation = tk_update_definition(d->pipeline_id, "enabled = true, resumes = resumes + 1", false);
	d = tk_definition_by_id(d->pipeline_id);
	tk_state_load(d, &state);
	if (TK_PADS_LSNS && state.upgraded_from != 0)
		tk_warn_of_lsn_keys(d);
	if (state.upgraded_from != 0 && XLogRecPtrIsInvalid(state.settled_lsn))
		tell_of_new_slot(d, tk_warn_of_upgrade_gap(d));
	tk_end_privileged(&saved);
	if (!state.exists)
		d = adopt_definition(d);
	tk_spi_commit();
	entry = tk_request(d, generation, true, false);
	tk_await_start(entry, d);
	if (!state.exists || state.upgraded_from != 0)
		tk_announce_first_repairs(d->pipeline_id);
	SPI_finish();
	PG_RETURN_VOID();
}

/* Returns the latest checkpoint that Kafka has committed.  Its row may not say so yet. */
static int64
newest_checkpoint(int32 pipeline_id)
{
	TkEntryCopy copy = tk_copy_entry(tk_catalog_oid(), pipeline_id);
	uint64		id = copy.entry != NULL ? pg_atomic_read_u64(&copy.entry->checkpoint_id) : 0;

	return tk_refresh_copy(&copy, NULL) ? (int64) id : 0;
}

/*
 * Tells the user which transactions the position skips or repeats, as far as
 * this server knows.  Decoding can't begin before the slot's position.
 *
 * After a lost slot, Kafka's record tells whether stale keys are real deletes, so the start decides (worker/outside.c).
 */
static void
explain_position(const TkDefinition *d, const TkState *state, XLogRecPtr lsn)
{
	static TkStatement statement = {
		"SELECT max(end_lsn) FILTER (WHERE state = 'committed' OR checkpoint_id <= $2), "
		"max(end_lsn) FILTER (WHERE state = 'prepared' AND checkpoint_id > $2) FROM kafka.checkpoint WHERE pipeline_id = $1",
		2, {INT4OID, INT8OID}, NULL
	};
	Datum		keys[2] = {Int32GetDatum(d->pipeline_id), Int64GetDatum(newest_checkpoint(d->pipeline_id))};
	XLogRecPtr	known;
	XLogRecPtr	prepared;
	XLogRecPtr	confirmed = InvalidXLogRecPtr;
	XLogRecPtr	settled;
	XLogRecPtr	start;
	bool		keeps_keys = !state->started || state->sticky_state == NULL ||
	tk_state_find(state->sticky_state) != TK_STATE_SLOT_LOST;

	tk_execute(&statement, keys, NULL, false);
	known = DatumGetLSN(tk_result_value(0, 1));
	prepared = DatumGetLSN(tk_result_value(0, 2));

	/* An idle pipeline has sent everything up to this position. */
	settled = Max(known, state->settled_lsn);
	if (tk_slot_state(tk_slot_name(MyDatabaseId, d->pipeline_id), &confirmed) != TK_SLOT_GOOD ||
		tk_copy_entry(tk_catalog_oid(), d->pipeline_id).unreadable)
	{
		ereport(NOTICE,
				(errmsg("pipeline \"%s\" gets a new replication slot", d->name),
				 errdetail("Transactions that commit after " TK_LSN " and before the slot is ready are skipped, unless Kafka has them.",
						   LSN_FORMAT_ARGS(settled))));
		tk_warn_of_skipped(d, InvalidOid, keeps_keys, "accept_position() has made a new slot");
		return;
	}
	start = Max(lsn, confirmed);
	if (XLogRecPtrIsInvalid(settled))
		settled = confirmed;	/* nothing was sent yet */
	if (start > settled)
		ereport(NOTICE,
				(errmsg("transactions that committed between " TK_LSN " and " TK_LSN " are skipped, unless Kafka has them",
						LSN_FORMAT_ARGS(settled), LSN_FORMAT_ARGS(start)),
				 start > lsn ? errdetail("The replication slot is at " TK_LSN " and can't go back.", LSN_FORMAT_ARGS(start)) : 0));
	else if (start < known)
		ereport(NOTICE,
				(errmsg("transactions that committed between " TK_LSN " and " TK_LSN " are sent again",
						LSN_FORMAT_ARGS(start), LSN_FORMAT_ARGS(known))));
	if (start > settled)
		tk_warn_of_skipped(d, InvalidOid, keeps_keys, "accept_position() has skipped transactions");
	else if (state->sticky_state != NULL && (tk_state_find(state->sticky_state) == TK_STATE_DIVERGED ||
											 tk_state_find(state->sticky_state) == TK_STATE_FENCED))
		tk_warn_of_skipped(d, InvalidOid, true, "accept_position() has overruled what Kafka says of its position");
	if (start < prepared)
		ereport(NOTICE,
				(errmsg("transactions that committed between " TK_LSN " and " TK_LSN " are sent, and so a second time if Kafka has committed them already",
						LSN_FORMAT_ARGS(Max(start, known)), LSN_FORMAT_ARGS(prepared))));
}

/* SQL: CALL kafka.accept_position(pipeline, lsn) */
Datum
tk_accept_position(PG_FUNCTION_ARGS)
{
	XLogRecPtr	lsn;
	Privileged	saved;
	TkDefinition *d;
	TkState		state;
	int64		generation;

	d = tk_begin_request(fcinfo, "accept_position()", true);
	if (PG_ARGISNULL(1))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("lsn must not be null")));
	lsn = PG_GETARG_LSN(1);
	if (XLogRecPtrIsInvalid(lsn) || lsn > tk_flush_position(NULL))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("position " TK_LSN " is not in this server's WAL", LSN_FORMAT_ARGS(lsn)),
				 errdetail("Its WAL ends at " TK_LSN ".", LSN_FORMAT_ARGS(tk_flush_position(NULL)))));

	tk_begin_privileged(&saved);
	tk_state_load(d, &state);
	if (!state.exists || (state.sticky_state == NULL && !tk_is_in_state(d->pipeline_id, TK_STATE_RETRYING)))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pipeline \"%s\" does not ask for a position", d->name),
				 errdetail("accept_position() answers the states diverged, fenced and slot_lost, and failed or retrying where nothing else helps."),
				 errhint("See the view kafka.pipelines.")));
	explain_position(d, &state, lsn);
	generation = tk_update_definition(d->pipeline_id,
									  psprintf("enabled = true, resumes = resumes + 1, accept_resumes = resumes + 1, "
											   "accept_lsn = '%X/%X', accept_timeline = %u", LSN_FORMAT_ARGS(lsn),
											   tk_current_timeline()),
									  false);
	tk_end_privileged(&saved);
	tk_spi_commit();
	tk_await_start(tk_request(d, generation, true, false), d);
	SPI_finish();
	PG_RETURN_VOID();
}

/*
 * SQL: CALL kafka.accept_position(pipeline)
 *
 * A worker that began before this call is about to stop for want of it, and its state must not count as the answer.
 */
Datum
tk_accept_cluster(PG_FUNCTION_ARGS)
{
	const TkDefinition *d = tk_begin_request(fcinfo, "accept_position()", true);
	Privileged	saved;
	int64		generation;

	tk_require_empty_cluster(d);
	ereport(NOTICE,
			(errmsg("pipeline \"%s\" moves to an empty cluster, and %s", d->name,
					tk_options_of(d)->snapshot ? "sends its tables again" : "sends only changes there"),
			 errdetail("Earlier changes and events stay in the old cluster.")));
	pause_pipeline(d);
	tk_begin_privileged(&saved);
	generation = tk_update_definition(d->pipeline_id, "enabled = true, resumes = resumes + 1, "
									  "accept_resumes = resumes + 1, accept_lsn = NULL", false);
	tk_end_privileged(&saved);
	tk_spi_commit();
	tk_await_start(tk_request(d, generation, true, false), d);
	SPI_finish();
	PG_RETURN_VOID();
}

/* Converts a timeout to ms. */
static int64
timeout_ms(const Interval *interval)
{
	double		ms = interval->time / 1000.0 + (interval->day + (double) interval->month * DAYS_PER_MONTH) * SECS_PER_DAY * 1000;

	/* Limit it to one year, which can still be added to a timestamp. */
	return (int64) Max(0, Min(ceil(ms), 365.0 * SECS_PER_DAY * 1000));
}

/* Returns a flushed position behind all commits on this server so far, including this session's last one. */
static XLogRecPtr
flushed_now(void)
{
	if (XactLastCommitEnd > tk_flush_position(NULL))
		XLogFlush(XactLastCommitEnd);
	return tk_flush_position(NULL);
}

/* A transaction that has written would wait for its own commit. */
static void
check_no_xid(const char *what)
{
	if (TransactionIdIsValid(GetTopTransactionIdIfAny()))
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("%s cannot run in a transaction that has written", what),
				 errdetail("Its own changes reach Kafka only after its COMMIT."),
				 errhint("COMMIT first.")));
}

static void
raise_lsn(pg_atomic_uint64 *lsn, XLogRecPtr to)
{
	uint64		old = pg_atomic_read_u64(lsn);

	while (old < to && !pg_atomic_compare_exchange_u64(lsn, &old, to))
		 /* another session moved it */ ;
}

void
tk_ask_to_send(TkPipelineEntry *entry, XLogRecPtr position)
{
	raise_lsn(&entry->wanted_lsn, position);
	raise_lsn(&entry->visible_wanted, position);
	tk_wake_worker(entry);
}

/*
 * Waits until everything up to "target" is visible in Kafka.  Returns false at
 * the timeout.  give_up: 0 = no timeout.  advice: "" or NAME_ONE.
 */
static bool
await_visible(TkEntryCopy s, XLogRecPtr target, int64 give_up, const char *advice)
{
	TkPipelineEntry *entry = s.entry;
	const char *name = NameStr(s.name);
	bool		visible = false;
	bool		asked = false;

	ConditionVariablePrepareToSleep(&entry->changed);
	for (;;)
	{
		TkExplanation text;
		long		ms = -1;

		if (!tk_refresh_copy(&s, &text))
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_OBJECT),
					 errmsg("pipeline \"%s\" was dropped", name)));
		visible = pg_atomic_read_u64(&entry->visible_lsn) >= target;
		if (visible)
			break;

		/*
		 * One request is enough: a worker that starts later reads it, and each change of the entry wakes this
		 * session.  For a position that is still to come the worker would ask Kafka after each checkpoint, for
		 * ever.
		 */
		if (!asked && target <= tk_flush_position(NULL))
		{
			raise_lsn(&entry->visible_wanted, target);
			tk_wake_worker(entry);
			asked = true;
		}
		if (tk_state_is_sticky(s.state))
			report_sticky(&s, &text, advice);

		/* Just after a promotion the entry still has the standby's state, until a scout has read the catalog. */
		if (!s.wanted && (s.state != TK_STATE_STANDBY || RecoveryInProgress()))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("pipeline \"%s\" is not running", name),
					 text.reason[0] && tk_may_see(s.owner) ? errdetail("%s", text.reason) : errdetail("It is paused."),
					 errhint("CALL kafka.resume(%s).%s", quote_literal_cstr(name), advice)));
		if (give_up != 0)
		{
			/* PostgreSQL sleeps for at most INT_MAX ms at a time. */
			ms = Min(tk_ms_until(give_up), INT_MAX);
			if (ms <= 0)
				break;
		}
		(void) ConditionVariableTimedSleep(&entry->changed, ms, PG_WAIT_EXTENSION);
	}
	ConditionVariableCancelSleep();
	return visible;
}

static TkEntryCopy
entry_by_name(const char *name)
{
	TkEntryCopy result = tk_copy_named_entry(name);

	if (result.entry == NULL)
	{
		tk_await_scout();
		result = tk_copy_named_entry(name);
	}
	if (result.entry == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("pipeline \"%s\" does not exist", name)));
	return result;
}

/*
 * Test frameworks wrap a test in one transaction, where the application commits before it waits.  So an ordinary write
 * is no reason to fail.  A dump of the schema alone has no pipeline, and then any name will do.
 */
bool
tk_skip_waiting(FunctionCallInfo fcinfo, const char *function, int pipeline)
{
	Privileged	saved;
	bool		unknown;

	if (!tk_is_development_only())
		return false;
	if (tk_has_deferred_changes())
		check_no_xid(function);
	if (PG_ARGISNULL(pipeline))
		return true;
	SPI_connect();
	tk_begin_privileged(&saved);
	unknown = tk_definition_by_name(NameStr(*PG_GETARG_NAME(pipeline))) == NULL && tk_all_definitions() != NIL;
	tk_end_privileged(&saved);
	SPI_finish();
	if (unknown)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("pipeline \"%s\" does not exist", NameStr(*PG_GETARG_NAME(pipeline)))));
	return true;
}

int64
tk_begin_waiting(FunctionCallInfo fcinfo, const char *function, int timeout)
{
	tk_check_server_ready(function);
	check_no_xid(function);
	return PG_ARGISNULL(timeout) ? 0 : tk_deadline_in(timeout_ms(PG_GETARG_INTERVAL_P(timeout)));
}

bool
tk_await_all_sent(const char *name, int64 give_up)
{
	TkEntryCopy copy = entry_by_name(name);

	return await_visible(copy, flushed_now(), give_up, "");
}

void
tk_await_position(const char *name, XLogRecPtr position)
{
	(void) await_visible(entry_by_name(name), position, 0, "");
}

/* SQL: kafka.checkpoint(pipeline name, timeout interval) → bigint */
Datum
tk_checkpoint(PG_FUNCTION_ARGS)
{
	int64		give_up;
	char	   *name;
	TkEntryCopy copy;
	XLogRecPtr	target;

	if (tk_skip_waiting(fcinfo, "checkpoint()", 0))
		PG_RETURN_INT64(0);
	give_up = tk_begin_waiting(fcinfo, "checkpoint()", 1);
	name = tk_required_name(fcinfo, 0, "pipeline");
	copy = entry_by_name(name);
	if (!has_privs_of_role(GetUserId(), copy.owner))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be owner of pipeline \"%s\"", name)));

	target = flushed_now();
	tk_ask_to_send(copy.entry, target);
	if (!await_visible(copy, target, give_up, ""))
		ereport(ERROR,
				(errcode(ERRCODE_QUERY_CANCELED),
				 errmsg("checkpoint of pipeline \"%s\" was not committed within the timeout", name),
				 errhint("It continues. See the view kafka.stat_pipelines.")));
	PG_RETURN_INT64((int64) pg_atomic_read_u64(&copy.entry->checkpoint_id));
}

/* Waits for all pipelines of this database, one after the other. */
static bool
await_all_pipelines(XLogRecPtr target, int64 give_up)
{
	TkEntryCopy copy = {0};
	const char *advice;

	tk_await_scout();
	advice = count_waited_for() > 1 ? NAME_ONE : "";
	while (tk_copy_next_entry(MyDatabaseId, &copy))
		if (is_waited_for(&copy) && !await_visible(copy, target, give_up, advice))
			return false;
	return true;
}

/* SQL: kafka.wait_for(lsn pg_lsn, pipeline name, timeout interval) → boolean */
Datum
tk_wait_for(PG_FUNCTION_ARGS)
{
	const char *name = PG_ARGISNULL(1) ? tk_chosen_default() : NameStr(*PG_GETARG_NAME(1));
	int64		give_up;
	XLogRecPtr	target;

	if (tk_skip_waiting(fcinfo, "wait_for()", 1))
		PG_RETURN_BOOL(true);
	give_up = tk_begin_waiting(fcinfo, "wait_for()", 2);
	target = PG_ARGISNULL(0) ? flushed_now() : PG_GETARG_LSN(0);
	if (name != NULL)
		PG_RETURN_BOOL(await_visible(entry_by_name(name), target, give_up, ""));
	PG_RETURN_BOOL(await_all_pipelines(target, give_up));
}
