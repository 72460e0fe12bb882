/*
 * drop.c
 *	  kafka.drop_pipeline()
 *
 * The call first waits for Kafka (drain.c).  Outside a transaction it then stops the worker and drops the slot.  Inside
 * one it leaves that to the commit (deferred.h).
 */
#include "postgres.h"

#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "tcop/utility.h"
#include "utils/acl.h"

#include "api/drain.h"
#include "api/operations.h"
#include "check/advice.h"
#include "options/permit.h"
#include "pipelines/development.h"
#include "pipelines/removal.h"
#include "produce/producers.h"
#include "publishing/deferred.h"
#include "publishing/definition_checks.h"
#include "publishing/definition_row.h"
#include "topics/cluster.h"
#include "warnings/warnings.h"

PG_FUNCTION_INFO_V1(tk_drop_pipeline);
PG_FUNCTION_INFO_V1(tk_drop_pipeline_if_exists);

/*
 * Tells whether another server may use the pipeline's progress topic.  A pipeline that doesn't run would not have
 * noticed a copy of this server.  A relay that is cut off from its source doesn't notice its successor either.  The
 * role shows a relay even after drop_relay().
 */
static bool
may_run_elsewhere(const TkDefinition *d)
{
	return tk_shared == NULL || tk_mode != TK_MODE_SEND || !tk_is_in_state(d->pipeline_id, TK_STATE_RUNNING) ||
		OidIsValid(get_role_oid("kafka_relay", true));
}

/*
 * Kafka keeps the topics.  The progress topic isn't deleted here: a copy of this
 * server may run the same pipeline, and would lose its position.
 */
static void
tell_of_progress_topic(const TkDefinition *d, const TkState *state, bool elsewhere)
{
	if (!state->started || state->progress_topic == NULL)
		return;
	ereport(NOTICE,
			(errmsg("the topics of pipeline \"%s\" stay in Kafka", d->name),
			 errdetail("The progress topic \"%s\" has only the pipeline's position.", state->progress_topic),
			 elsewhere ? errhint("Keep that topic if a clone or a new relay may run the pipeline.") :
			 errhint("Unless another server runs the pipeline, you can delete that topic: "
					 "kafka-topics.sh --bootstrap-server %s --delete --topic %s",
					 tk_name_bootstrap_servers(d->server), state->progress_topic)));
}

/* Names the tables whose topics may differ from them, because the view that says so loses their warnings. */
static void
tell_of_warnings(const TkDefinition *d)
{
	List	   *names = NIL;
	ListCell   *lc;

	foreach(lc, tk_find_warned_tables(d, tk_verifiable_kinds()))
		names = lappend(names, tk_qualified_name(lfirst_oid(lc)));
	if (names != NIL)
		ereport(NOTICE,
				(errmsg("pipeline \"%s\" leaves topics that may differ from their tables", d->name),
				 errdetail("The warnings of these tables are dropped with the pipeline: %s.", tk_join_first_names(names))));
}

/* Removes a pipeline that is marked as "dropping" within this transaction.  The slot goes after the commit. */
static void
remove_at_commit(const TkDefinition *d, const TkState *state, int64 generation)
{
	Privileged	saved;

	tk_defer_drop(d, generation);
	tk_begin_privileged(&saved);
	tk_delete_definition(d);
	if (!state->exists || tk_shared == NULL)
		tk_delete_state_rows(d->pipeline_id);	/* there is no worker */
	tk_end_privileged(&saved);
}

static void
begin_drop(FunctionCallInfo fcinfo)
{
	tk_check_may_define("drop_pipeline()");
	PreventCommandIfReadOnly("drop_pipeline()");
	SPI_connect_ext(tk_is_atomic(fcinfo) ? 0 : SPI_OPT_NONATOMIC);
}

static void
drop_pipeline(FunctionCallInfo fcinfo)
{
	TkDefinition *d = tk_owned_definition(tk_required_name(fcinfo, 0, "pipeline"));
	Privileged	saved;
	TkState		state;
	int64		generation;
	bool		at_commit = tk_is_atomic(fcinfo) || tk_shared == NULL;
	bool		force = !PG_ARGISNULL(1) && PG_GETARG_BOOL(1);
	bool		elsewhere;

	if (at_commit)
		tk_check_no_production(d);

	/* The lock holds up the commits of produce(), so the long wait comes before it. */
	if (!force)
		tk_drain_pipeline(d);
	tk_lock_production(d->pipeline_id, !at_commit);
	if (!force)
		tk_drain_commits(d);
	tk_begin_privileged(&saved);
	tk_state_load(d, &state);
	elsewhere = may_run_elsewhere(d);
	if (state.started)
		tell_of_warnings(d);
	generation = tk_update_definition(d->pipeline_id, "dropping = true, enabled = false", true);
	tk_end_privileged(&saved);
	if (at_commit)
		remove_at_commit(d, &state, generation);
	else
	{
		tk_remove_pipeline(d, generation);
		tk_unlock_production(d->pipeline_id);
	}
	tell_of_progress_topic(d, &state, elsewhere);
}

/* SQL: CALL kafka.drop_pipeline(pipeline, force) */
Datum
tk_drop_pipeline(PG_FUNCTION_ARGS)
{
	begin_drop(fcinfo);
	drop_pipeline(fcinfo);
	SPI_finish();
	PG_RETURN_VOID();
}

/* SQL: CALL kafka.drop_pipeline_if_exists(pipeline, force) */
Datum
tk_drop_pipeline_if_exists(PG_FUNCTION_ARGS)
{
	begin_drop(fcinfo);
	if (tk_begin_conditional(fcinfo, "kafka.drop_pipeline(name, boolean)") == NULL)
		ereport(NOTICE, (errmsg("pipeline \"%s\" does not exist, skipping", NameStr(*PG_GETARG_NAME(0)))));
	else
		drop_pipeline(fcinfo);
	SPI_finish();
	PG_RETURN_VOID();
}
