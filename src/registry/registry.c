/*
 * registry.c
 *	  Shared memory: the running pipelines and their positions.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "storage/lwlock.h"
#include "storage/shmem.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/timestamp.h"

#include "base/locks.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "options/permit.h"
#include "own_catalog/members.h"
#include "records/route.h"
#include "registry/registry.h"
#include "slots/slot.h"

#define TRANCHE_NAME "transactional_kafka"

TkShared   *tk_shared = NULL;

static int	max_pipelines = 64;
int			tk_retained_wal_warning = 1024;
static char *default_pipeline = NULL;

/*
 * What this transaction changes: the definitions of these pipelines (ids);
 * objects that these pipelines use; something that concerns all of the
 * database.  The lists live in the transaction's memory.
 */
static List *redefined_pipelines = NIL;
static List *affected_pipelines = NIL;
static bool all_affected = false;
static bool redefined_by_call = false;
static TransactionId announced_xid = InvalidTransactionId;

static XLogRecPtr last_commit_seen = InvalidXLogRecPtr;
static bool quiet = false;

static shmem_startup_hook_type previous_startup_hook = NULL;
#ifdef TK_HAVE_SHMEM_REQUEST_HOOK
static shmem_request_hook_type previous_request_hook = NULL;
#endif

static const char *const state_names[] = {
	[TK_STATE_STOPPED] = "stopped",
	[TK_STATE_STARTING] = "starting",
	[TK_STATE_RUNNING] = "running",
	[TK_STATE_RETRYING] = "retrying",
	[TK_STATE_STANDBY] = "standby",
	[TK_STATE_OFF] = "off",
	[TK_STATE_DEVELOPMENT] = "development",
	[TK_STATE_DIVERGED] = "diverged",
	[TK_STATE_FENCED] = "fenced",
	[TK_STATE_SLOT_LOST] = "slot_lost",
	[TK_STATE_UPGRADED] = "upgraded",
	[TK_STATE_FAILED] = "failed"
};

static Size
shared_size(void)
{
	return add_size(offsetof(TkShared, entries), mul_size(max_pipelines, sizeof(TkPipelineEntry)));
}

static void
request_shared_memory(void)
{
#ifdef TK_HAVE_SHMEM_REQUEST_HOOK
	if (previous_request_hook)
		previous_request_hook();
#endif
	RequestAddinShmemSpace(add_size(shared_size(), tk_stats_size(max_pipelines)));
	RequestNamedLWLockTranche(TRANCHE_NAME, 1);
}

/*
 * Fields that other processes use without the lock are initialized only once.
 * For example, a process can still be waiting on the condition variable of the
 * entry's previous owner.
 */
static void
init_entry(TkPipelineEntry *entry)
{
	pg_atomic_init_u32(&entry->waiting, 0);
	pg_atomic_init_u64(&entry->wanted_lsn, 0);
	pg_atomic_init_u64(&entry->read_lsn, 0);
	pg_atomic_init_u64(&entry->covered_lsn, 0);
	pg_atomic_init_u64(&entry->visible_lsn, 0);
	pg_atomic_init_u64(&entry->visible_wanted, 0);
	pg_atomic_init_u64(&entry->confirmed_lsn, 0);
	pg_atomic_init_u64(&entry->checkpoint_id, 0);
	pg_atomic_init_u64(&entry->rejected, 0);
	pg_atomic_init_u32(&entry->signing_key, 0);
	pg_atomic_init_u32(&entry->settled_key, 0);
	pg_atomic_init_u32(&entry->table_changes, 0);
	pg_atomic_init_u32(&entry->owes_rows, 0);
	pg_atomic_init_u64(&entry->kept_until_us, 0);
	pg_atomic_init_u32(&entry->withdrawals, 0);
	pg_atomic_init_u32(&entry->steps, 0);
	pg_atomic_init_u32(&entry->copied_table, 0);
	pg_atomic_init_u32(&entry->copy_waits, 0);
	pg_atomic_init_u64(&entry->copied_block, 0);
	pg_atomic_init_u64(&entry->copied_blocks, 0);
	pg_atomic_init_u64(&entry->copied_rows, 0);
	pg_atomic_init_u64(&entry->copying_since, 0);
	pg_atomic_init_u64(&entry->copied_first, 0);
	ConditionVariableInit(&entry->changed);
}

static void
init_shared_memory(void)
{
	bool		found;

	if (previous_startup_hook)
		previous_startup_hook();

	LWLockAcquire(AddinShmemInitLock, LW_EXCLUSIVE);
	tk_shared = ShmemInitStruct("transactional_kafka", shared_size(), &found);
	if (!found)
	{
		memset(tk_shared, 0, shared_size());
		tk_shared->lock = &GetNamedLWLockTranche(TRANCHE_NAME)->lock;
		pg_atomic_init_u32(&tk_shared->nwaiting, 0);
		pg_atomic_init_u64(&tk_shared->next_read_us, 0);
		pg_atomic_init_u64(&tk_shared->read_rate, 0);
		tk_shared->nentries = max_pipelines;

		/*
		 * Recovery has not begun.  Its end removes these files, before anybody can see that it has ended. Without
		 * restore_command PostgreSQL refuses it.
		 */
		tk_shared->restored = access(RECOVERY_SIGNAL_FILE, F_OK) == 0 && access(STANDBY_SIGNAL_FILE, F_OK) != 0 &&
			GetConfigOption("restore_command", false, false)[0] != '\0';
		if (tk_shared->restored)
			tk_drop_restored_slots();
		for (int i = 0; i < max_pipelines; i++)
			init_entry(&tk_shared->entries[i]);
	}
	tk_stats_init(max_pipelines, tk_shared->lock->tranche);
	LWLockRelease(AddinShmemInitLock);
}

/* Must any pipeline read its definition again? */
static bool
has_changes(void)
{
	return redefined_pipelines != NIL || affected_pipelines != NIL || all_affected;
}

static void
forget_changes(void)
{
	redefined_pipelines = affected_pipelines = NIL;
	all_affected = redefined_by_call = false;
	announced_xid = InvalidTransactionId;
}

/*
 * Tells the workers which transaction is changing their definitions, before its
 * commit record is written: see tk_prepare_for_commit() in worker/table_edits.c.
 *
 * An entry has room for one transaction.  So that holds a lock, which PostgreSQL releases after announce_changes().
 */
void
tk_announce_commit(void)
{
	ListCell   *lc;

	if (redefined_pipelines == NIL)
		return;
	list_sort(redefined_pipelines, list_int_cmp);
	foreach(lc, redefined_pipelines)
		LockDatabaseObject(tk_own_table("pipeline"), (Oid) lfirst_int(lc), TK_LOCK_ANNOUNCEMENT, ExclusiveLock);
	announced_xid = GetTopTransactionIdIfAny();
	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	tk_foreach_entry(entry, MyDatabaseId)
	{
		if (!list_member_int(redefined_pipelines, entry->pipeline_id))
			continue;
		entry->altered_by = announced_xid;
		tk_wake_worker(entry);
	}
	LWLockRelease(tk_shared->lock);
}

/* The lock is held. */
static void
withdraw_transaction(TkPipelineEntry *entry)
{
	if (TransactionIdIsValid(announced_xid) && entry->altered_by == announced_xid)
		entry->altered_by = InvalidTransactionId;
}

/* The transaction was rolled back. */
static void
withdraw_changes(void)
{
	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	for (int i = 0; i < tk_shared->nentries; i++)
		withdraw_transaction(&tk_shared->entries[i]);
	LWLockRelease(tk_shared->lock);
}

/*
 * The transaction may have changed definitions.  If a savepoint was rolled
 * back, it hasn't, and a worker restarts for nothing.
 */
static void
announce_changes(void)
{
	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	tk_foreach_entry(entry, MyDatabaseId)
	{
		if (all_affected || list_member_int(affected_pipelines, entry->pipeline_id))
		{
			entry->altered = true;
			entry->alterations++;
		}
		else if (list_member_int(redefined_pipelines, entry->pipeline_id))
			entry->table_edits++;
		else
			continue;
		pg_write_barrier();		/* the worker reads altered_by first */
		withdraw_transaction(entry);
		tk_wake_worker(entry);
	}
	LWLockRelease(tk_shared->lock);
	if (all_affected || affected_pipelines != NIL)
		tk_request_scout(MyDatabaseId);
}

/* After pg_upgrade only the statistics tell which tables are written to before the slot exists: see upgrade_gap.c. */
static void
report_uncaptured_writes(void)
{
	tk_foreach_entry(entry, MyDatabaseId)
	{
		if (!entry->slot_ready)
			tk_report_statistics_soon();
	}
}

/*
 * Called when a transaction of this backend ends.
 *
 * If it has written WAL, wakes the sleeping workers of its database.  COMMIT
 * PREPARED has no transaction id, so the commit's position decides.  If it has
 * changed a definition, also wakes the launcher.  An asynchronous commit is
 * flushed only after this, and then the worker finds it after a timeout.
 */
void
tk_announce_end(bool committed)
{
	if (committed && has_changes())
		announce_changes();
	else if (TransactionIdIsValid(announced_xid))
		withdraw_changes();
	forget_changes();
	if (!committed || XactLastCommitEnd == last_commit_seen)
		return;
	last_commit_seen = XactLastCommitEnd;
	if (tk_shared->upgraded)
		report_uncaptured_writes();
	if (!quiet)
		tk_wake_waiting_workers();
}

void
tk_wake_waiting_workers(void)
{
	if (pg_atomic_read_u32(&tk_shared->nwaiting) == 0)
		return;
	for (int i = 0; i < tk_shared->nentries; i++)
	{
		TkPipelineEntry *entry = &tk_shared->entries[i];

		if (entry->database == MyDatabaseId && pg_atomic_read_u32(&entry->waiting) != 0)
			tk_wake_worker(entry);
	}
}

/* No session of ours sees COMMIT PREPARED, but its WAL record has the invalidations: see decode/prepared_ddl.c. */
void
tk_announce_prepare(void)
{
	if (redefined_by_call || all_affected)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that has changed a pipeline of transactional_kafka")));
	if (has_changes())
		CacheInvalidateRelcacheByRelid(tk_require_own_table("pipeline"));
}

void
tk_registry_init(void)
{
	DefineCustomIntVariable("transactional_kafka.max_pipelines",
							"How many pipelines this server can have, over all databases.",
							NULL, &max_pipelines, 64, 1, 10000, PGC_POSTMASTER, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("transactional_kafka.retained_wal_warning",
							"Warns in the server's log when a pipeline's slot keeps this much WAL, and at each doubling.",
							"-1 means never.", &tk_retained_wal_warning, 1024, -1, INT_MAX, PGC_SIGHUP,
							GUC_UNIT_MB, NULL, NULL, NULL);

#ifdef TK_HAVE_SHMEM_REQUEST_HOOK
	previous_request_hook = shmem_request_hook;
	shmem_request_hook = request_shared_memory;
#else
	request_shared_memory();
#endif
	previous_startup_hook = shmem_startup_hook;
	shmem_startup_hook = init_shared_memory;
}

void
tk_define_default_setting(void)
{
	/*
	 * If everybody could set it, a caller could send the records of a SECURITY DEFINER function to another
	 * cluster.
	 */
	DefineCustomStringVariable("transactional_kafka.default_pipeline",
							   "The pipeline that kafka.produce() and kafka.wait_for() use if a call names none.",
							   "Without it produce() uses the database's oldest pipeline, and wait_for() waits for all.",
							   &default_pipeline, "", PGC_SUSET, 0, NULL, NULL, NULL);
}

const char *
tk_chosen_default(void)
{
	return default_pipeline == NULL || default_pipeline[0] == '\0' ? NULL : default_pipeline;
}

const char *
tk_state_name(TkPipelineStateKind state)
{
	return state_names[state];
}

TkPipelineStateKind
tk_state_find(const char *name)
{
	for (int i = 0; i < (int) lengthof(state_names); i++)
		if (strcmp(state_names[i], name) == 0)
			return (TkPipelineStateKind) i;
	return TK_STATE_STOPPED;
}

void
tk_require_preloaded(void)
{
	if (tk_shared == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("transactional_kafka must be loaded via shared_preload_libraries"),
				 errhint("Add transactional_kafka to shared_preload_libraries in postgresql.conf%s "
						 "and restart the server.%s", wal_level < TK_LEAST_WAL_LEVEL && !tk_is_developing() ?
						 ", set wal_level to " TK_LEAST_WAL_LEVEL_NAME "," : "", tk_is_developing() ? "" :
						 " For tests without Kafka, set transactional_kafka.mode to development.")));
}

TkPipelineEntry *
tk_next_entry(Oid database, const TkPipelineEntry *previous)
{
	for (int i = previous != NULL ? tk_entry_index(previous) + 1 : 0; i < tk_shared->nentries; i++)
	{
		TkPipelineEntry *entry = &tk_shared->entries[i];

		if (entry->in_use && (!OidIsValid(database) || entry->database == database))
			return entry;
	}
	return NULL;
}

TkPipelineEntry *
tk_registry_find(Oid database, Oid catalog, int32 pipeline_id)
{
	tk_foreach_entry(entry, database)
	{
		if (entry->catalog == catalog && entry->pipeline_id == pipeline_id)
			return entry;
	}
	return NULL;
}

bool
tk_has_process(const TkPipelineEntry *entry)
{
	return entry->launched_us != 0 || entry->pid != 0 || entry->exiting_pid != 0;
}

/* Remove pipelines of this database whose extension was dropped. */
static void
dismiss_strangers(Oid database, Oid catalog)
{
	tk_foreach_entry(entry, database)
	{
		if (entry->catalog == catalog)
			continue;
		entry->wanted = false;
		entry->gone = true;
		ConditionVariableBroadcast(&entry->changed);
		tk_wake_worker(entry);
	}
}

/* Initializes a free entry for a pipeline.  Returns NULL if all are in use. */
static TkPipelineEntry *
take_entry(const TkPublication *p)
{
	dismiss_strangers(p->database, p->catalog);
	for (int i = 0; i < tk_shared->nentries; i++)
	{
		TkPipelineEntry *entry = &tk_shared->entries[i];

		if (entry->in_use)
			continue;
		memset(entry, 0, offsetof(TkPipelineEntry, waiting));
		entry->database = p->database;
		entry->catalog = p->catalog;
		entry->pipeline_id = p->pipeline_id;
		namestrcpy(&entry->name, p->name);
		entry->generation = p->generation;
		entry->caught_up_at = GetCurrentTimestamp();
		pg_atomic_write_u64(&entry->wanted_lsn, 0);
		pg_atomic_write_u64(&entry->read_lsn, 0);
		pg_atomic_write_u64(&entry->covered_lsn, 0);
		pg_atomic_write_u64(&entry->visible_lsn, 0);
		pg_atomic_write_u64(&entry->visible_wanted, 0);
		pg_atomic_write_u64(&entry->confirmed_lsn, 0);
		pg_atomic_write_u64(&entry->checkpoint_id, 0);
		pg_atomic_write_u64(&entry->rejected, 0);
		pg_atomic_write_u32(&entry->signing_key, 0);
		pg_atomic_write_u32(&entry->settled_key, 0);
		tk_stats_clear(i);
		entry->in_use = true;
		return entry;
	}
	return NULL;
}

static bool
is_trying(TkPipelineStateKind state)
{
	return state == TK_STATE_STARTING || state == TK_STATE_RETRYING;
}

void
tk_move_state(TkPipelineEntry *entry, TkPipelineStateKind state)
{
	if (!is_trying(state) && state != TK_STATE_RUNNING)
		entry->failure.lasts = false;
	if (entry->failure.lasts)
		state = TK_STATE_RETRYING;
	if (entry->since == 0 || (entry->state != state && !(is_trying(entry->state) && is_trying(state))))
		entry->since = GetCurrentTimestamp();
	entry->state = state;
	tk_shared->upgraded |= state == TK_STATE_UPGRADED;
}

void
tk_note_state(TkPipelineEntry *entry, TkPipelineStateKind state, const char *reason, TkDiagnosis diagnosis)
{
	tk_move_state(entry, state);
	if (entry->failure.lasts && diagnosis.cause == TK_BECAUSE_NOTHING)
		entry->why = entry->failure.why;
	else
		entry->why = tk_explain(NameStr(entry->name), reason, diagnosis);
}

/* Copies the catalog's definition into an entry.  The caller holds the lock. */
static void
apply_publication(TkPipelineEntry *entry, const TkPublication *p, bool news)
{
	entry->generation = p->generation;
	entry->owner = p->owner;
	entry->server = p->server;
	if (p->progress_topic != NULL)
		strlcpy(entry->progress_topic, p->progress_topic, sizeof(entry->progress_topic));
	if (p->transactional_ids != NULL && entry->pid == 0)
		strlcpy(entry->transactional_ids, p->transactional_ids, sizeof(entry->transactional_ids));
	entry->slot_ready = entry->pid != 0 ? entry->slot_ready || p->slot_ready : p->slot_ready;
	entry->wanted = p->wanted;
	entry->gone = p->gone;
	entry->restored = p->restored || (entry->restored && !p->wanted);	/* until resume() */
	if (p->caught_up_at != 0)
		entry->caught_up_at = p->caught_up_at;
	if (news)
	{
		bool		failing = entry->failure.lasts;

		/* Somebody has changed the pipeline, so don't wait because of an earlier failure. */
		entry->failure.lasts = false;
		entry->failures = 0;
		entry->retry_us = 0;
		entry->no_worker = false;
		entry->batch_limit = 0; /* the topics' limits may be higher now, so the worker must ask again */
		entry->refusal.oversize = 0;
		entry->refusal.ntopics = 0; /* and we may have the permission to write to them */
		entry->refusal.codec = false;
		entry->refusal.timeout = 0;
		if (entry->pid == 0 || (p->wanted && (failing || tk_state_is_sticky(entry->state))))
			tk_note_state(entry, p->wanted ? TK_STATE_STARTING : p->state, p->reason, p->diagnosis);
	}
	else if (!p->wanted && p->state != TK_STATE_STOPPED && p->state != entry->state)
	{
		/* A standby learns from the catalog alone that the primary's pipeline has stopped. */
		tk_note_state(entry, p->state, p->reason, p->diagnosis);
	}
	if (entry->gone && !tk_has_process(entry))
		entry->in_use = false;
}

void
tk_report_registry_full(int elevel, const char *name)
{
	ereport(elevel,
			(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
			 errmsg("no room for pipeline \"%s\": this server can have %d pipelines", name, max_pipelines),
			 errdetail("The pipeline starts when there is room."),
			 errhint("Raise transactional_kafka.max_pipelines and restart the server.")));
}

TkPipelineEntry *
tk_registry_publish(const TkPublication *p)
{
	TkPipelineEntry *entry;
	bool		known;
	bool		freed;

	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	entry = tk_registry_find(p->database, p->catalog, p->pipeline_id);
	known = entry != NULL;
	if (!known && !p->gone)
		entry = take_entry(p);
	if (entry != NULL && p->generation >= entry->generation)
		apply_publication(entry, p, !known || p->generation > entry->generation);
	freed = entry != NULL && !entry->in_use;
	LWLockRelease(tk_shared->lock);

	if (entry == NULL)
		return NULL;

	/*
	 * The worker may have released the slot after the scout, which publishes this, had listed the slots without a
	 * process.
	 */
	if (freed)
		tk_request_scout(p->database);
	ConditionVariableBroadcast(&entry->changed);
	tk_wake_worker(entry);
	tk_wake_launcher();
	return entry;
}

/*
 * Tells whether a topic has the default name of a progress topic,
 * "<prefix>.<pipeline>.<8 hex digits>.progress".
 */
static bool
is_default_progress_topic(const char *topic)
{
	static const char end[] = ".progress";
	size_t		len = strlen(topic);
	const char *digits = topic + len - (sizeof(end) - 1) - 8;

	return len > sizeof(end) + 8 && strcmp(digits + 8, end) == 0 && digits[-1] == '.' &&
		strspn(digits, "0123456789abcdef") == 8;
}

/* Returns a pipeline other than "mine" that has this progress topic.  The caller holds the lock. */
static const TkPipelineEntry *
find_progress_topic(const char *topic, const TkPipelineEntry *mine)
{
	tk_foreach_entry(entry, InvalidOid)
	{
		if (entry != mine && tk_compare_topics(entry->progress_topic, topic) == 0)
			return entry;
	}
	return NULL;
}

static void
refuse_progress_topic(const char *topic, const char *what, const char *owner)
{
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("topic \"%s\" can't be used for %s", topic, what),
			 owner != NULL ?
			 errdetail("It is the progress topic of pipeline \"%s\" of this server, which stores the pipeline's position.",
					   owner) :
			 errdetail("Topics with such a name are progress topics, which store a pipeline's position.")));
}

/*
 * Check the name too.  After the server's start the registry doesn't have all
 * pipelines yet, and it never has those of other servers.  "owner" is empty for these.
 */
static bool
is_progress_topic(const char *topic, NameData *owner)
{
	const TkPipelineEntry *found;

	NameStr(*owner)[0] = '\0';
	if (tk_shared == NULL)
		return is_default_progress_topic(topic);
	LWLockAcquire(tk_shared->lock, LW_SHARED);
	found = find_progress_topic(topic, NULL);
	if (found != NULL)
		*owner = found->name;
	LWLockRelease(tk_shared->lock);
	return found != NULL || is_default_progress_topic(topic);
}

bool
tk_is_progress_topic(const char *topic)
{
	NameData	owner;

	return is_progress_topic(topic, &owner);
}

void
tk_check_not_progress_topic(const char *topic, const char *what)
{
	NameData	owner;

	if (is_progress_topic(topic, &owner))
		refuse_progress_topic(topic, what, NameStr(owner)[0] != '\0' ? NameStr(owner) : NULL);
}

void
tk_check_new_progress_topic(const char *topic, const char *pipeline)
{
	NameData	owner;
	bool		taken = false;

	tk_check_not_progress_topic(topic, psprintf("pipeline \"%s\"", pipeline));
	if (tk_shared == NULL)
		return;
	LWLockAcquire(tk_shared->lock, LW_SHARED);
	for (int i = 0; i < tk_shared->nentries && !taken; i++)
	{
		TkPipelineEntry *entry = &tk_shared->entries[i];
		size_t		len = strlen(NameStr(entry->name));

		taken = entry->in_use && !entry->gone && strncmp(topic, NameStr(entry->name), len) == 0 && topic[len] == '.';
		if (taken)
			owner = entry->name;
	}
	LWLockRelease(tk_shared->lock);
	if (taken && strcmp(NameStr(owner), pipeline) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("topic \"%s\" can't be the progress topic of pipeline \"%s\"", topic, pipeline),
				 errdetail("Topics with such a name belong to pipeline \"%s\" of this server.", NameStr(owner))));
}

void
tk_claim_progress_topic(TkPipelineEntry *mine, const char *topic)
{
	const TkPipelineEntry *found;
	NameData	owner;

	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	found = find_progress_topic(topic, mine);
	if (found != NULL)
		owner = found->name;
	else
		strlcpy(mine->progress_topic, topic, sizeof(mine->progress_topic));
	LWLockRelease(tk_shared->lock);
	if (found != NULL)
		refuse_progress_topic(topic, psprintf("pipeline \"%s\"", NameStr(mine->name)), NameStr(owner));
}

/* Returns another pipeline that has these transactional ids.  The caller holds the lock. */
static const TkPipelineEntry *
find_transactional_ids(const char *ids, Oid database, int32 pipeline_id)
{
	tk_foreach_entry(entry, InvalidOid)
	{
		if (!entry->gone && strcmp(entry->transactional_ids, ids) == 0 &&
			(entry->database != database || entry->pipeline_id != pipeline_id))
			return entry;
	}
	return NULL;
}

static void
refuse_transactional_ids(const char *ids, const char *pipeline, const char *owner)
{
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("transactional ids \"%s.*\" can't be used for pipeline \"%s\"", ids, pipeline),
			 errdetail("They belong to pipeline \"%s\" of this server, which would be fenced.", owner),
			 errhint("Choose another transactional_id_prefix.")));
}

void
tk_check_transactional_ids(const char *ids, int32 pipeline_id, const char *pipeline)
{
	const TkPipelineEntry *found;
	NameData	owner;

	LWLockAcquire(tk_shared->lock, LW_SHARED);
	found = find_transactional_ids(ids, MyDatabaseId, pipeline_id);
	if (found != NULL)
		owner = found->name;
	LWLockRelease(tk_shared->lock);
	if (found != NULL)
		refuse_transactional_ids(ids, pipeline, NameStr(owner));
}

void
tk_claim_transactional_ids(TkPipelineEntry *mine, const char *ids)
{
	const TkPipelineEntry *found;
	NameData	owner;

	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	found = find_transactional_ids(ids, mine->database, mine->pipeline_id);
	if (found != NULL)
		owner = found->name;
	else
		strlcpy(mine->transactional_ids, ids, sizeof(mine->transactional_ids));
	LWLockRelease(tk_shared->lock);
	if (found != NULL)
		refuse_transactional_ids(ids, NameStr(mine->name), NameStr(owner));
}

void
tk_commit_quietly(void)
{
	quiet = true;
}

void
tk_wake_worker(TkPipelineEntry *entry)
{
	/* The latch is in shared memory.  At worst this wakes another process for nothing. */
	Latch	   *latch = entry->latch;

	if (latch != NULL)
		SetLatch(latch);
}

void
tk_wake_launcher(void)
{
	Latch	   *latch = tk_shared->launcher_latch;

	if (latch != NULL)
		SetLatch(latch);
}

void
tk_request_scout(Oid database)
{
	bool		known = false;

	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	for (int i = 0; i < Min(tk_shared->nrequests, TK_MAX_SCOUT_REQUESTS); i++)
		known |= tk_shared->requests[i] == database;
	if (!known && tk_shared->nrequests < TK_MAX_SCOUT_REQUESTS)
		tk_shared->requests[tk_shared->nrequests] = database;
	if (!known && tk_shared->nrequests <= TK_MAX_SCOUT_REQUESTS)
		tk_shared->nrequests++;
	LWLockRelease(tk_shared->lock);
	tk_wake_launcher();
}

/* Adds a pipeline to one of the lists of this transaction. */
static void
note_pipeline(List **pipelines, int32 pipeline_id)
{
	MemoryContext caller;

	/* If the library isn't preloaded, no pipeline runs, and nobody would forget the list with its memory. */
	if (tk_shared == NULL)
		return;
	caller = MemoryContextSwitchTo(TopTransactionContext);
	*pipelines = list_append_unique_int(*pipelines, pipeline_id);
	MemoryContextSwitchTo(caller);
}

void
tk_definition_changes(int32 pipeline_id)
{
	redefined_by_call = true;
	tk_used_object_changes(pipeline_id);
	tk_definition_follows(pipeline_id);
}

void
tk_definition_follows(int32 pipeline_id)
{
	note_pipeline(&redefined_pipelines, pipeline_id);
}

void
tk_used_object_changes(int32 pipeline_id)
{
	note_pipeline(&affected_pipelines, pipeline_id);
}

void
tk_all_definitions_change(void)
{
	all_affected = true;
}

void
tk_set_waiting(TkPipelineEntry *entry, bool waiting)
{
	if (pg_atomic_exchange_u32(&entry->waiting, waiting ? 1 : 0) == (waiting ? 1 : 0))
		return;
	if (waiting)
		pg_atomic_fetch_add_u32(&tk_shared->nwaiting, 1);
	else
		pg_atomic_fetch_sub_u32(&tk_shared->nwaiting, 1);
}

void
tk_set_state(TkPipelineEntry *entry, TkPipelineStateKind state, const char *reason, TkDiagnosis diagnosis)
{
	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	tk_note_state(entry, state, reason, diagnosis);
	LWLockRelease(tk_shared->lock);
	ConditionVariableBroadcast(&entry->changed);
}
