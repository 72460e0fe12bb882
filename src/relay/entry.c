/*
 * entry.c
 *	  The relays' shared memory: an entry for each background worker that could be a supervisor.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "storage/shmem.h"

#include "base/pg_compat.h"
#include "relay/entry.h"

#define SHMEM_NAME "transactional_kafka relays"

typedef struct Relays
{
	LWLock	   *lock;
	TkRelayEntry entries[FLEXIBLE_ARRAY_MEMBER];
} Relays;

static Relays *relays = NULL;
static shmem_startup_hook_type previous_startup_hook = NULL;
#ifdef TK_HAVE_SHMEM_REQUEST_HOOK
static shmem_request_hook_type previous_request_hook = NULL;
#endif

static Size
measure_relays(void)
{
	return add_size(offsetof(Relays, entries), mul_size(max_worker_processes, sizeof(TkRelayEntry)));
}

static void
request_relays(void)
{
#ifdef TK_HAVE_SHMEM_REQUEST_HOOK
	if (previous_request_hook != NULL)
		previous_request_hook();
#endif
	RequestAddinShmemSpace(measure_relays());
	RequestNamedLWLockTranche(SHMEM_NAME, 1);
}

static void
attach_relays(void)
{
	bool		found;

	if (previous_startup_hook != NULL)
		previous_startup_hook();
	LWLockAcquire(AddinShmemInitLock, LW_EXCLUSIVE);
	relays = ShmemInitStruct(SHMEM_NAME, measure_relays(), &found);
	if (!found)
	{
		memset(relays, 0, measure_relays());
		relays->lock = &GetNamedLWLockTranche(SHMEM_NAME)->lock;
		for (int i = 0; i < max_worker_processes; i++)
			ConditionVariableInit(&relays->entries[i].changed);
	}
	LWLockRelease(AddinShmemInitLock);
}

void
tk_relay_entries_init(void)
{
#ifdef TK_HAVE_SHMEM_REQUEST_HOOK
	previous_request_hook = shmem_request_hook;
	shmem_request_hook = request_relays;
#else
	request_relays();
#endif
	previous_startup_hook = shmem_startup_hook;
	shmem_startup_hook = attach_relays;
}

static TkRelayEntry *
find_entry(Oid database)
{
	for (int i = 0; i < max_worker_processes; i++)
	{
		if (relays->entries[i].database == database)
			return &relays->entries[i];
	}
	return NULL;
}

TkRelayEntry *
tk_lock_relay_entry(void)
{
	TkRelayEntry *entry;

	if (relays == NULL || !OidIsValid(MyDatabaseId))
		return NULL;
	LWLockAcquire(relays->lock, LW_EXCLUSIVE);
	if ((entry = find_entry(MyDatabaseId)) == NULL)
		LWLockRelease(relays->lock);
	return entry;
}

void
tk_unlock_relay_entry(void)
{
	LWLockRelease(relays->lock);
}

/*
 * The fences of an earlier server are dropped, because a crash may have taken their positions back.  A full queue loses
 * its newest heartbeat, whose waiters are content with a later one.
 */
void
tk_queue_heartbeat(TkHeartbeat heartbeat, const char *server)
{
	TkRelayEntry *entry = tk_lock_relay_entry();
	TkHeartbeats *sent;
	int			kept = 0;

	if (entry == NULL)
		return;
	sent = &entry->heartbeats;
	if (strcmp(sent->server, server) != 0)
		sent->count = 0;
	strlcpy(sent->server, server, sizeof(sent->server));
	for (int i = 0; i < sent->count && kept < TK_HEARTBEATS_MAX - 1; i++)
	{
		if (sent->queue[i].number > entry->state.heartbeat_number)
			sent->queue[kept++] = sent->queue[i];
	}
	sent->queue[kept] = heartbeat;
	sent->count = kept + 1;
	if (entry->apply_worker != NULL)
		SetLatch(entry->apply_worker);
	tk_unlock_relay_entry();
}

void
tk_forget_stream_state(void)
{
	TkRelayEntry *entry = tk_lock_relay_entry();

	if (entry != NULL)
	{
		entry->heartbeats.count = 0;
		entry->state.passed = InvalidXLogRecPtr;
		entry->state.committed_at = entry->state.applied_at = 0;
		entry->state.heartbeat = entry->state.error.sqlerrcode = 0;
		entry->state.trouble = (TkRelayTrouble)
		{
			.state = "starting",.cause = TK_BECAUSE_RELAY_STARTING
		};
		entry->state.survey = entry->state.yield = true;
		entry->state.is_replaced = entry->state.has_claim = false;
		tk_unlock_relay_entry();
	}
}

bool
tk_read_relay_state(TkRelayState *state)
{
	const TkRelayEntry *entry = tk_lock_relay_entry();

	memset(state, 0, sizeof(TkRelayState));
	if (entry == NULL)
		return false;
	*state = entry->state;
	tk_unlock_relay_entry();
	return true;
}

uint32
tk_peek_accepted_time(void)
{
	const volatile TkRelayEntry *entry = find_entry(MyDatabaseId);

	return entry != NULL ? entry->state.accepted_s : 0;
}

/* Without an entry the gate is open. */
static void
free_entry(int code, Datum arg)
{
	TkRelayEntry *entry = tk_lock_relay_entry();

	if (entry == NULL)
		return;
	entry->database = InvalidOid;
	tk_unlock_relay_entry();
	ConditionVariableBroadcast(&entry->changed);
}

bool
tk_take_relay_entry(void)
{
	TkRelayEntry *entry;

	LWLockAcquire(relays->lock, LW_EXCLUSIVE);
	entry = find_entry(MyDatabaseId) == NULL ? find_entry(InvalidOid) : NULL;
	if (entry != NULL)
	{
		entry->database = MyDatabaseId;
		entry->supervisor = MyLatch;
		entry->apply_worker = NULL;
		entry->heartbeats.count = 0;
		entry->applied.worker = 0;
		entry->applied.count = 0;
		entry->state = (TkRelayState)
		{
			.limit = TK_GATE_OPEN,.trouble =
			{
				.state = "starting",.cause = TK_BECAUSE_RELAY_STARTING
			}
		};
	}
	LWLockRelease(relays->lock);
	if (entry != NULL)
		before_shmem_exit(free_entry, 0);
	return entry != NULL;
}
