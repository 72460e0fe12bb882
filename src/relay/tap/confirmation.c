/*
 * confirmation.c
 *	  Keeps the source's slot before what the relay's standbys lack, and with "confirm": "kafka" before what Kafka
 *	  lacks.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "replication/worker_internal.h"
#include "utils/memutils.h"

#include "relay/entry.h"
#include "relay/source.h"
#include "relay/tap/confirmation.h"
#include "relay/tap/streamed.h"
#include "relay/tap/upstream.h"
#include "server/catalog/catalog.h"
#include "server/catalog/handover.h"
#include "server/pg_compat.h"
#include "server/runtime/clock.h"
#include "worker/standbys.h"

/* Returns the highest option standby_confirms, or -1 if there is no pipeline. */
static int
read_options(bool *confirms_kafka)
{
	MemoryContext caller = CurrentMemoryContext;
	bool		commits = !IsTransactionState() && !in_remote_transaction;
	int			standbys = -1;
	Privileged	saved;
	ListCell   *lc;

	tk_join_transaction();
	tk_begin_section(&saved);
	*confirms_kafka = tk_confirms_kafka();
	foreach(lc, tk_all_definitions())
		standbys = Max(standbys, tk_options_of(lfirst(lc))->standby_confirms);
	tk_end_section(&saved);
	if (commits)
		CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	return standbys;
}

/* Under load the standbys never have the newest position, so one position is awaited until they have it. */
static XLogRecPtr
limit_to_standbys(XLogRecPtr durable, int standbys)
{
	static TkAppliedPosition awaited;
	static XLogRecPtr reached = InvalidXLogRecPtr;
	TkAppliedPosition present = {durable, tk_flush_position(NULL)};
	XLogRecPtr	limit = standbys < 0 ? present.own : tk_find_standbys_position(standbys);

	if (limit >= awaited.own || reached == awaited.at_source)
	{
		reached = limit >= present.own ? durable : awaited.at_source;
		awaited = present;
		TK_SET_RELAY_STATE(awaits_standbys_us, reached < durable ? tk_now_us() : 0);
	}
	return reached;
}

/* The source's positions can go back between two workers, so one from before this worker's start doesn't count. */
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
	durable = limit_to_standbys(durable, read_options(&confirms_kafka));
	if (confirms_kafka)
		durable = state.in_kafka.own > started_at ? Min(durable, state.in_kafka.at_source) : InvalidXLogRecPtr;
	confirmed = Max(confirmed, durable);
	return confirmed;
}
