/*
 * shedder.c
 *	  The process that gives up a pipeline's oldest WAL, when that has no more room (registry/wal_room.c).
 *
 * The shedder takes the place of the pipeline's worker for a moment, also if the pipeline is paused or stopped.  It
 * needs no Kafka, and leaves the pipeline's state as it is.  src/README, "Giving way", says why a crash may follow each
 * of its steps:
 *
 *	  1 plan    It reads the WAL up to the goal, or to the first change that no repair restores (decode/shed_plan.c).
 *	  2 store   One transaction stores the new position, and the warnings that ask for the repairs.
 *	  3 move    It moves the slot there.
 *
 * On a standby it only takes step 3, to the position that the primary has stored.  That is for a paused or stopped
 * pipeline, which has no keeper.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "replication/slot.h"
#include "storage/ipc.h"
#include "tcop/tcopprot.h"
#include "utils/memutils.h"

#include "base/failpoint.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "decode/shed_plan.h"
#include "decode/wal_source.h"
#include "pipelines/definitions.h"
#include "protocol/committable.h"
#include "protocol/pipeline.h"
#include "registry/wal_room.h"
#include "review/lost_changes.h"
#include "slots/slot.h"
#include "slots/spill_files.h"
#include "worker/load.h"
#include "worker/vacuumed.h"

/* The pipeline's next worker waits for this process. */
#define SHEDDER_LOCK_TIMEOUT "2s"

PGDLLEXPORT void tk_shedder_main(Datum arg);

/* What the catalog says */
static struct
{
	XLogRecPtr	sent;			/* nothing that has committed before is left to send */
	XLogRecPtr	highest;		/* the pipeline has never moved its slot further */
}			stored;

static void
shedder_exit(int code, Datum arg)
{
	LWLockReleaseAll();
	tk_remove_spill_files();
	tk_slot_release();
	tk_end_shedding(tk_pipeline->entry);
}

/* Acquires the slot first, so that no worker changes the positions.  Returns false if the pipeline has no slot. */
static bool
load_pipeline(void)
{
	const TkPipeline *p = tk_pipeline;
	TkCommittables rows;
	XLogRecPtr	confirmed;
	bool		has_slot;

	if (tk_slot_state(tk_slot_name(MyDatabaseId, p->entry->pipeline_id), &confirmed) != TK_SLOT_GOOD)
		return false;
	tk_slot_acquire(tk_slot_name(MyDatabaseId, p->entry->pipeline_id));
	tk_transaction_begin();
	MemoryContextSwitchTo(p->context);
	has_slot = tk_pipeline_load_for_shedding();
	if (has_slot)
	{
		tk_committables_load(p->entry->pipeline_id, InvalidXLogRecPtr, 0, &rows);
		stored.sent = tk_committable_end(p->entry->pipeline_id);
		stored.sent = Max(stored.sent, p->settled_lsn);
		stored.highest = Max(rows.end_lsn, p->settled_lsn);
	}
	tk_transaction_commit();
	MemoryContextSwitchTo(p->context);
	return has_slot;
}

/* A new position would hide the gaps for which a start stops as slot_lost. */
static const char *
find_gap(XLogRecPtr start)
{
	const TkPipeline *p = tk_pipeline;
	XLogRecPtr	promoted = tk_last_promotion(&p->remembered);

	if (tk_slot_confirmed() > stored.highest)
		return "its replication slot is beyond the pipeline's last position";
	if (TK_INVALIDATES_SLOTS || MyReplicationSlot->data.restart_lsn >= promoted)
		return NULL;
	tk_wal_open(p->context, start, p->publications, NULL);
	MemoryContextSwitchTo(p->context);
	return start < tk_find_readable_wal(promoted) ? "the catalogs lack rows that decoding needs" : NULL;
}

/* Returns the first step that reaches the goal, or else the last one. */
static const TkShedStep *
choose_step(const TkShedPlan *plan, XLogRecPtr goal)
{
	const TkShedStep *step = NULL;
	XLogRecPtr	restart = MyReplicationSlot->data.restart_lsn;

	for (int i = 0; i < list_length(plan->steps) && restart < goal; i++)
	{
		step = list_nth(plan->steps, i);
		restart = step->restart;
	}
	return step;
}

/* Returns false if the pipeline was changed or dropped since the plan was made. */
static bool
store_step(const TkShedPlan *plan, const TkShedStep *step)
{
	const TkDefinition *d;
	bool		is_same;

	tk_transaction_begin();
	d = tk_definition_by_id(tk_pipeline->entry->pipeline_id);
	is_same = d != NULL && !d->dropping && d->generation == tk_pipeline->definition->generation;
	if (is_same)
	{
		tk_committable_give_way(d->pipeline_id, tk_slot_confirmed());
		tk_state_settled(d->pipeline_id, Max(step->position, tk_pipeline->settled_lsn));
		tk_warn_of_shed_changes(d, list_truncate(list_copy(plan->changes), step->nchanges), plan->since, step->until);
	}
	tk_transaction_commit();
	MemoryContextSwitchTo(tk_pipeline->context);
	return is_same;
}

static bool
goes_on(void)
{
	return !tk_pipeline->entry->gone;
}

/* PostgreSQL moves a slot's beginning at once only while it decodes WAL that is confirmed already. */
static void
move_slot(XLogRecPtr position)
{
	TkPipelineEntry *entry = tk_pipeline->entry;
	XLogRecPtr	before = MyReplicationSlot->data.restart_lsn;

	tk_slot_confirm(position);
	pg_atomic_write_u64(&entry->confirmed_lsn, tk_slot_confirmed());
	(void) tk_slot_follow(position, goes_on);

	/* PostgreSQL does this by itself only if the slot's xmin has moved too. */
	ReplicationSlotsComputeRequiredLSN();
	TK_FAILPOINT(SHED_MOVED);
	if (tk_segment_start(MyReplicationSlot->data.restart_lsn) <= before)
		return;
	ereport(LOG,
			(errmsg("pipeline \"%s\" has given up the WAL from " TK_LSN " to " TK_LSN, NameStr(entry->name),
					LSN_FORMAT_ARGS(before), LSN_FORMAT_ARGS(MyReplicationSlot->data.restart_lsn))));
	tk_free_shed_wal();
}

static void
shed_on_standby(XLogRecPtr goal)
{
	XLogRecPtr	restart;

	move_slot(stored.sent);
	restart = MyReplicationSlot->data.restart_lsn;
	(void) tk_offer_wal(tk_pipeline->entry, restart, restart < goal ? "the primary's pipeline still needs it" : NULL);
}

/* After accept_position() the next start may send again what Kafka has had. */
static void
shed_on_primary(XLogRecPtr goal)
{
	const TkPipeline *p = tk_pipeline;
	XLogRecPtr	start = p->accepting || p->accepted_elsewhere ? tk_slot_confirmed() :
	Max(stored.sent, tk_slot_confirmed());
	const char *gap = find_gap(start);
	const TkShedPlan *plan;
	const TkShedStep *step;

	if (gap != NULL)
	{
		(void) tk_offer_wal(p->entry, InvalidXLogRecPtr, gap);
		return;
	}
	MemoryContextSwitchTo(p->context);
	plan = tk_plan_shedding(start, goal);
	TK_FAILPOINT(SHED_PLANNED);
	step = plan->steps != NIL ? llast(plan->steps) : NULL;
	step = choose_step(plan, tk_offer_wal(p->entry, step != NULL ? step->restart : InvalidXLogRecPtr, plan->obstacle));
	if (step == NULL || !store_step(plan, step))
		return;
	TK_FAILPOINT(SHED_STORED);
	move_slot(step->position);
}

static void
shed(void)
{
	XLogRecPtr	goal = tk_read_wal_goal(tk_pipeline->entry);

	tk_pin_encoding();
	MemoryContextSwitchTo(tk_pipeline->context);
	if (!load_pipeline())
		(void) tk_offer_wal(tk_pipeline->entry, InvalidXLogRecPtr, "its replication slot is not in use yet");
	else if (RecoveryInProgress())
		shed_on_standby(goal);
	else
		shed_on_primary(goal);
}

void
tk_shedder_main(Datum arg)
{
	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	tk_pipeline_attach(tk_attach_shedder(DatumGetInt32(arg)));
	before_shmem_exit(shedder_exit, 0);
	tk_pin_settings();
	tk_pin_setting("lock_timeout", SHEDDER_LOCK_TIMEOUT);
	tk_connect_process(tk_pipeline->entry->database);
	tk_catch_up_with_reload();
	tk_pipeline_set_context(AllocSetContextCreate(TopMemoryContext, "transactional_kafka shedder",
												  ALLOCSET_DEFAULT_SIZES));
	PG_TRY();
	{
		shed();
	}
	PG_CATCH();
	{
		const ErrorData *error;

		MemoryContextSwitchTo(tk_pipeline->context);
		error = CopyErrorData();
		EmitErrorReport();
		FlushErrorState();
		LWLockReleaseAll();
		AbortOutOfAnyTransaction();
		(void) tk_offer_wal(tk_pipeline->entry, InvalidXLogRecPtr, error->message);
	}
	PG_END_TRY();
	proc_exit(0);
}
