/*
 * apply_limit.c
 *	  The gate, which holds the apply worker between two transactions.
 *
 * The worker applies one transaction after the other, in the order of their commits at the source.  So while it waits
 * before the first one that commits after some position, the copies have exactly the transactions before that position,
 * and the worker has no lock on them.  On an idle source it suffices that the stream has reached the position.
 *
 * A heartbeat may alter copies, so none is applied while the worker counts as waiting.  Only those pass a closed gate
 * that were sent before it was set, and whose fence isn't after it.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "utils/guc.h"
#include "utils/wait_event.h"

#include "base/clock.h"
#include "base/process.h"
#include "options/permit.h"
#include "relay/entry.h"
#include "relay/tap/apply_limit.h"
#include "relay/tap/upstream.h"

/* The worker answers the source after each wait, well within the least wal_sender_timeout. */
#define WAIT_MS 250

/*
 * A shutdown of the source waits for a walsender that gets answers.  A supervisor that builds an index would not notice
 * that shutdown, so the answers stop when heartbeats have stopped for this time.
 */
#define UNWATCHED_MS 10000

XLogRecPtr	tk_streamed_commit = InvalidXLogRecPtr;

/* A clone of the relay must not take changes from the original's slot. */
void
tk_await_mode(void)
{
	while (tk_mode != TK_MODE_SEND)
	{
		tk_nap(1000);
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			ProcessConfigFile(PGC_SIGHUP);
		}
	}
}

bool
tk_pass_gate(XLogRecPtr commit)
{
	TkRelayEntry *entry;
	bool		passes = true;

	tk_await_mode();
	tk_streamed_commit = commit;
	while ((entry = tk_lock_relay_entry()) != NULL)
	{
		int64		answered_us = entry->state.answered_us;

		passes = commit < entry->state.limit;
		entry->state.passed = passes ? commit : entry->state.passed;
		entry->state.waiting = passes ? InvalidXLogRecPtr : commit;
		if (!passes)
			SetLatch(entry->supervisor);
		tk_unlock_relay_entry();
		if (passes || (ConditionVariableTimedSleep(&entry->changed, WAIT_MS, PG_WAIT_EXTENSION) &&
					   tk_now_us() - answered_us < UNWATCHED_MS * INT64CONST(1000)))
			break;
	}
	ConditionVariableCancelSleep();
	return passes;
}

static bool
may_pass_gate(const TkHeartbeat *heartbeat, const TkRelayState *state)
{
	return state->limit == TK_GATE_OPEN || (XLogRecPtrIsInvalid(state->waiting) && heartbeat->fence <= state->limit &&
											heartbeat->number <= state->limit_heartbeat);
}

/* The supervisor's connection may have reached a clone of the source, whose positions mean nothing in this stream. */
bool
tk_find_due_heartbeat(XLogRecPtr reached, TkHeartbeat *due)
{
	TkRelayEntry *entry = tk_lock_relay_entry();
	bool		is_found = false;

	if (entry == NULL)
		return false;
	entry->apply_worker = MyLatch;
	for (int i = 0; i < entry->heartbeats.count && entry->heartbeats.queue[i].fence <= reached; i++)
	{
		const TkHeartbeat *heartbeat = &entry->heartbeats.queue[i];

		if (heartbeat->number > entry->state.heartbeat_number && may_pass_gate(heartbeat, &entry->state) &&
			strcmp(entry->heartbeats.server, tk_streaming_server) == 0)
		{
			*due = *heartbeat;
			is_found = true;
		}
	}
	if (!is_found && reached >= entry->state.limit && XLogRecPtrIsInvalid(entry->state.waiting))
	{
		entry->state.waiting = reached;
		SetLatch(entry->supervisor);
	}
	tk_unlock_relay_entry();
	return is_found;
}

void
tk_set_gate(XLogRecPtr limit)
{
	TkRelayEntry *entry = tk_lock_relay_entry();

	if (entry == NULL)
		return;
	if (entry->apply_worker != NULL)
		SetLatch(entry->apply_worker);
	entry->state.limit = limit;
	entry->state.limit_heartbeat = entry->heartbeats.count > 0 ?
		entry->heartbeats.queue[entry->heartbeats.count - 1].number : 0;
	entry->state.waiting = InvalidXLogRecPtr;	/* a worker that still waits says so again */
	tk_unlock_relay_entry();
	ConditionVariableBroadcast(&entry->changed);
}
