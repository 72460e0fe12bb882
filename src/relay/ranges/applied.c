/*
 * applied.c
 *	  Knows which of the relay's transactions stands for which transaction of the source.
 *
 * A snapshot of the source corresponds to no position in its stream.  A commit is in the stream before queries see it,
 * and for long if it waits for a synchronous standby.  Later commits can overtake it meanwhile.  So the apply worker
 * writes both ids of each transaction into a ring, and the supervisor goes by these.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/fmgrprotos.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/xid8.h"

#include "relay/entry.h"
#include "relay/ranges/applied.h"

static TkAppliedIds *known = NULL;
static int	nknown = 0;
static int	capacity = 0;
static uint64 collected = 0;
static int64 gaps = 0;
static pid_t worker = 0;

void
tk_note_applied(TransactionId source_xid)
{
	TransactionId own = GetTopTransactionIdIfAny();
	TkRelayEntry *entry = TransactionIdIsValid(own) ? tk_lock_relay_entry() : NULL;

	if (entry == NULL)
		return;
	if (entry->applied.worker != MyProcPid)
		entry->applied.count = 0;
	entry->applied.worker = MyProcPid;
	entry->applied.ring[entry->applied.count++ % TK_APPLIED_RING] = (TkAppliedIds)
	{
		source_xid, own
	};
	tk_unlock_relay_entry();
}

/* Another worker may follow another history of the source, in which the earlier ids mean nothing. */
int
tk_collect_applied(void)
{
	TkRelayEntry *entry;

	if (capacity < nknown + TK_APPLIED_RING)
	{
		Size		size = 2 * (nknown + TK_APPLIED_RING) * sizeof(TkAppliedIds);

		known = known == NULL ? MemoryContextAlloc(TopMemoryContext, size) : repalloc(known, size);
		capacity = (int) (size / sizeof(TkAppliedIds));
	}
	if ((entry = tk_lock_relay_entry()) == NULL)
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE), errmsg("the relay's supervisor does not run")));
	if (entry->applied.worker != worker || entry->applied.count - collected > TK_APPLIED_RING)
	{
		gaps++;
		nknown = 0;
		worker = entry->applied.worker;
		collected = entry->applied.count - Min(entry->applied.count, TK_APPLIED_RING);
	}
	while (collected < entry->applied.count)
		known[nknown++] = entry->applied.ring[collected++ % TK_APPLIED_RING];
	tk_unlock_relay_entry();
	return nknown;
}

int64
tk_count_applied_gaps(void)
{
	return gaps;
}

uint64
tk_find_unseen_xid(Datum seen)
{
	return U64FromFullTransactionId(DatumGetFullTransactionId(DirectFunctionCall1(pg_snapshot_xmax, seen)));
}

bool
tk_sees_transaction(Datum seen, TransactionId xid)
{
	uint64		xmax = tk_find_unseen_xid(seen);
	FullTransactionId full = FullTransactionIdFromU64(xmax + (int32) (xid - (uint32) xmax));

	return DatumGetBool(DirectFunctionCall2(pg_visible_in_snapshot, FullTransactionIdGetDatum(full), seen));
}

bool
tk_sees_applied(Datum seen, int count)
{
	for (int i = 0; i < Min(count, nknown); i++)
	{
		if (!tk_sees_transaction(seen, known[i].at_source))
			return false;
	}
	return true;
}

void
tk_forget_applied(Datum seen)
{
	int			kept = 0;

	for (int i = 0; i < nknown; i++)
	{
		if (!tk_sees_transaction(seen, known[i].at_source))
			known[kept++] = known[i];
	}
	nknown = kept;
}

/* A snapshot may take a committed transaction for a running one, because PostgreSQL then sets no hint bit. */
Snapshot
tk_translate_snapshot(Datum seen)
{
	Snapshot	latest = RegisterSnapshot(GetLatestSnapshot());
	Snapshot	made = memcpy(palloc(sizeof(SnapshotData)), latest, sizeof(SnapshotData));

	made->copied = false;
	made->xip = palloc((latest->xcnt + tk_collect_applied()) * sizeof(TransactionId));
	for (uint32 i = 0; i < latest->xcnt; i++)
		made->xip[i] = latest->xip[i];
	for (int i = 0; i < nknown; i++)
	{
		if (tk_sees_transaction(seen, known[i].at_source) || !TransactionIdPrecedes(known[i].own, made->xmax))
			continue;
		made->xip[made->xcnt++] = known[i].own;
		if (TransactionIdPrecedes(known[i].own, made->xmin))
			made->xmin = known[i].own;
	}
	made = RegisterSnapshot(made);
	UnregisterSnapshot(latest);
	return made;
}
