/*
 * verify_progress.c
 *	  The verifier's place in the registry, and what it tells there.
 *
 * A pipeline may be dropped while it is verified, and its entry may go to another one.  That clears the verifier's pid
 * there, so each access checks the pid first.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "base/process.h"
#include "registry/entries.h"
#include "registry/healing.h"
#include "registry/verify_progress.h"

#define CLAIM_POLL_MS 10

TkVerifyProgress tk_progress;
TkPipelineEntry *tk_verified_entry;

static uint64 alterations_at_start;

void
tk_release_verification(void)
{
	LWLockReleaseAll();
	tk_progress.verifier = 0;
	tk_publish_progress();
}

static void
release_claim(int code, Datum arg)
{
	tk_release_verification();
}

/* The copy shows the verifier that was there before, if any.  It stays as it is if the pipeline is gone. */
static void
try_claim(const TkVerifyRequest *request, TkPipelineEntry *copy)
{
	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	tk_verified_entry = tk_registry_find(request->database, request->catalog, request->pipeline_id);
	if (tk_verified_entry != NULL)
	{
		memcpy(copy, tk_verified_entry, sizeof(TkPipelineEntry));
		if (copy->verifying.verifier == 0)
			tk_verified_entry->verifying = tk_progress;
	}
	LWLockRelease(tk_shared->lock);
}

TkPipelineEntry *
tk_claim_verification(const TkVerifyRequest *request)
{
	static TkPipelineEntry *copy = NULL;

	if (copy == NULL)
	{
		copy = MemoryContextAllocZero(TopMemoryContext, sizeof(TkPipelineEntry));
		before_shmem_exit(release_claim, 0);
	}
	tk_progress.verifier = MyProcPid;
	tk_progress.caller = request->caller;
	tk_progress.repair = request->repair && !request->automatic;
	tk_progress.automatic = request->automatic;
	tk_progress.rebuild = request->rebuild;
	tk_progress.started_at = GetCurrentTimestamp();

	try_claim(request, copy);
	while (tk_verified_entry != NULL && copy->verifying.verifier != 0 &&
		   (request->automatic || copy->verifying.automatic))
	{
		tk_nap(CLAIM_POLL_MS);
		try_claim(request, copy);
	}

	if (tk_verified_entry == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("the pipeline was dropped")));
	if (copy->verifying.verifier != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 copy->verifying.rebuild ? errmsg("a topic of pipeline \"%s\" is being rebuilt", NameStr(copy->name)) :
				 errmsg("pipeline \"%s\" is being verified already", NameStr(copy->name)),
				 errdetail("Process %d has called kafka.%s().", (int) copy->verifying.caller,
						   tk_name_verify_command(&copy->verifying)),
				 errhint("Wait for that call, or cancel it. The view kafka.stat_progress_verify shows how far it is.")));
	alterations_at_start = copy->alterations;
	return copy;
}

bool
tk_is_redefined(void)
{
	bool		redefined;

	LWLockAcquire(tk_shared->lock, LW_SHARED);
	redefined = tk_verified_entry->verifying.verifier != MyProcPid || !tk_verified_entry->wanted ||
		tk_verified_entry->alterations != alterations_at_start;
	LWLockRelease(tk_shared->lock);
	return redefined;
}

void
tk_restart_verified_worker(void)
{
	TkPipelineEntry *entry = tk_verified_entry;
	pid_t		former = entry->pid;

	TK_SET_FIELD(entry->altered, true);
	tk_wake_worker(entry);
	while ((entry->pid == former || entry->pid == 0 || entry->state == TK_STATE_STARTING) &&
		   entry->state != TK_STATE_RETRYING && entry->state != TK_STATE_OFF && !tk_state_is_sticky(entry->state) &&
		   !tk_is_redefined())
		tk_nap(CLAIM_POLL_MS);
}

void
tk_publish_progress(void)
{
	bool		has_read = false;

	if (tk_verified_entry == NULL)
		return;
	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	if (tk_verified_entry->verifying.verifier == MyProcPid)
	{
		has_read = tk_progress.records_read > tk_verified_entry->verifying.records_read;
		tk_verified_entry->verifying = tk_progress;
	}
	LWLockRelease(tk_shared->lock);
	if (has_read && tk_progress.automatic)
		tk_note_repair_event(tk_verified_entry, tk_progress.table, TK_REPAIR_PROGRESS);
}

void
tk_enter_phase(TkVerifyPhase phase)
{
	tk_progress.phase = phase;
	tk_publish_progress();
}
