/*
 * confirmation.c
 *	  Decides how far the apply worker confirms the source's slot.
 *
 * The slot must keep the changes that the relay's awaited standbys lack.  With "confirm": "kafka" it also keeps those
 * that Kafka lacks, so that a new relay can send them if this one is lost.
 *
 * A relay whose claim is in Kafka confirms nothing until Kafka has shown that no other relay has got the slot since its
 * last stream.
 *
 * The second rule has an exception.  If the source invalidates the slot, changes are lost for certain, whereas those on
 * the relay's disk are lost only with that disk.  So above half of the source's max_slot_wal_keep_size the relay
 * confirms what its disk has: it "relies on its disk".  The other half is for the time that the source takes to release
 * the WAL, because restart_lsn follows a confirmation only at the next running-xacts record.  If the relay is lost
 * meanwhile, a new one notices the gap, because the slot is after the position in the progress record.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "replication/worker_internal.h"
#include "utils/memutils.h"

#include "base/clock.h"
#include "base/pg_compat.h"
#include "own_catalog/handover.h"
#include "pipelines/definitions.h"
#include "relay/entry.h"
#include "relay/source.h"
#include "relay/tap/confirmation.h"
#include "relay/tap/streamed.h"
#include "relay/tap/upstream.h"
#include "worker/standbys.h"

#define NO_PIPELINE (-2)

/* Returns the strictest option standby_confirms.  Its default, -1, is stricter than 0. */
static int
read_options(bool *confirms_kafka)
{
	MemoryContext caller = CurrentMemoryContext;
	bool		commits = !IsTransactionState() && !in_remote_transaction;
	int			standbys = NO_PIPELINE;
	Privileged	saved;
	ListCell   *lc;

	tk_join_transaction();
	tk_begin_section(&saved);
	*confirms_kafka = tk_confirms_kafka();
	foreach(lc, tk_all_definitions())
	{
		int			confirms = tk_options_of(lfirst(lc))->standby_confirms;

		if (standbys == NO_PIPELINE || standbys == 0 || (confirms != 0 && confirms > standbys))
			standbys = confirms;
	}
	tk_end_section(&saved);
	if (commits)
		CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	return standbys;
}

/*
 * Returns the source's position up to which the standbys have the relay's commits.  Under load they never have the
 * newest commit.  So one position is remembered until they have reached it, and only then the next one.
 */
static XLogRecPtr
limit_to_standbys(XLogRecPtr durable, int standbys)
{
	static TkAppliedPosition awaited;
	static XLogRecPtr reached = InvalidXLogRecPtr;
	TkAppliedPosition present = {durable, tk_flush_position(NULL)};
	XLogRecPtr	limit = standbys == NO_PIPELINE ? present.own : tk_find_standbys_position(standbys);

	if (limit >= awaited.own || reached == awaited.at_source)
	{
		reached = limit >= present.own ? durable : awaited.at_source;
		awaited = present;
		TK_SET_RELAY_STATE(awaits_standbys_us, reached < durable ? tk_now_us() : 0);
	}
	return reached;
}

/*
 * Does the slot retain more than half of its limit, and would it help to confirm the WAL from "confirmed" to "durable"?
 * An open transaction at the source retains WAL however much is confirmed.  So those bytes must also exceed a quarter
 * of the room left under the limit, which is much more than pipelines lag while they keep up.
 */
static bool
endangers_slot(const TkRelayState *state, XLogRecPtr confirmed, XLogRecPtr durable)
{
	int64		held = (int64) (durable - Max(confirmed, state->slot_confirmed));
	int64		retained = Max(state->retained_wal, held);

	return state->wal_limit > 0 && held > 0 && retained > state->wal_limit / 2 &&
		held > (state->wal_limit - retained) / 4;
}

/*
 * Returns the position to confirm with "confirm": "kafka", and begins or ends the reliance on the disk.  Kafka is
 * always some seconds behind the disk, so it would never catch up with a slot that follows the disk.  The slot
 * therefore stops as soon as Kafka's position moves again.  in_kafka is Invalid while that position isn't known.
 */
static XLogRecPtr
limit_to_kafka(const TkRelayState *state, XLogRecPtr confirmed, XLogRecPtr durable, XLogRecPtr in_kafka)
{
	static XLogRecPtr stalled_at = InvalidXLogRecPtr;

	if (endangers_slot(state, Max(confirmed, in_kafka), durable))
	{
		stalled_at = in_kafka;
		if (!state->relies_on_disk)
			TK_SET_RELAY_STATE(relies_on_disk, true);
		return durable;
	}
	if (state->relies_on_disk && !XLogRecPtrIsInvalid(in_kafka) && in_kafka >= confirmed)
		TK_SET_RELAY_STATE(relies_on_disk, false);
	else if (state->relies_on_disk && in_kafka <= stalled_at)
		return durable;
	return Min(durable, in_kafka);
}

/* state.in_kafka counts only if it is from after this worker's start, because the source may have failed over. */
XLogRecPtr
tk_find_confirmable(XLogRecPtr durable)
{
	static XLogRecPtr started_at = InvalidXLogRecPtr;
	static XLogRecPtr confirmed = InvalidXLogRecPtr;
	bool		confirms_kafka;
	TkRelayState state;

	if (durable <= confirmed)
		return confirmed;
	if (XLogRecPtrIsInvalid(started_at))
		started_at = GetXLogInsertRecPtr();
	(void) tk_read_relay_state(&state);
	if (state.is_replaced)
		tk_raise_replaced(tk_tapped_relay);
	if (tk_tapped_relay->publications != NULL && !state.has_claim)
		return confirmed;
	durable = limit_to_standbys(durable, read_options(&confirms_kafka));
	if (confirms_kafka)
		durable = limit_to_kafka(&state, confirmed, durable,
								 state.in_kafka.own > started_at ? state.in_kafka.at_source : InvalidXLogRecPtr);
	else if (state.relies_on_disk)
		TK_SET_RELAY_STATE(relies_on_disk, false);
	confirmed = Max(confirmed, durable);
	return confirmed;
}
