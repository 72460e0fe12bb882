/*
 * pending_repairs.c
 *	  Tells watermarks whether the option auto_repair owes consumers a repair at the reader's position.
 *
 * A warning is stored by the transaction that causes it, or by the worker that decodes that transaction.  It is settled
 * only when consumers have the repair.  So today's warnings nearly give the answer, but they can differ from those at
 * the reader's position in two ways:
 *
 *	  The reader has passed a commit that no snapshot sees yet, as while the commit waits for a synchronous standby.  A
 *	  dirty scan finds the warnings of such a transaction.
 *
 *	  A transaction that the reader has not reached has withdrawn a warning, for example by dropping its table.  So when
 *	  the last pending repair goes, or when any warning was withdrawn, the answer stays true up to the end of the WAL of
 *	  that moment.  The registry remembers this position.  After a restart of the server nobody knows what was withdrawn,
 *	  so the same is done once.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xlog.h"
#include "common/hashfn.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "decode/committed.h"
#include "emit/warn.h"
#include "own_catalog/members.h"
#include "own_catalog/rows.h"
#include "protocol/outside.h"
#include "registry/table_changes.h"
#include "review/owed_repairs.h"
#include "slots/wal_reader.h"
#include "warnings/kept_keys.h"
#include "warnings/repair_plan.h"
#include "worker/pending_repairs.h"

/*
 * Has the reader passed the commit of a warning that no snapshot sees yet?  If not, *version gets a number that changes
 * with the visible rows of kafka.warning.
 */
static bool
has_unseen_warning(uint64 *version)
{
	Relation	rel = table_open(tk_require_own_table("warning"), AccessShareLock);
	SnapshotData dirty;
	SysScanDesc scan;
	HeapTuple	tuple;
	bool		found = false;

	InitDirtySnapshot(dirty);
	scan = systable_beginscan(rel, InvalidOid, false, &dirty, 0, NULL);
	*version = 0;
	while (!found && (tuple = systable_getnext(scan)) != NULL)
	{
		/* The scan sets xmin if the row's transaction is still in progress. */
		if (!TransactionIdIsValid(dirty.xmin))
			*version += hash_bytes_uint32_extended(HeapTupleHeaderGetRawXmin(tuple->t_data), 0);
		else if (tk_had_ended(dirty.xmin))
			found = tk_may_ask_for_repair(tk_pipeline->definition->pipeline_id,
										  tk_make_row(tuple, RelationGetDescr(rel)));
	}
	systable_endscan(scan);
	table_close(rel, NoLock);
	return found;
}

/* Warnings that auto_repair has given up may stay for ever, so their tables are planned again only after a change. */
static bool
is_pending_today(void)
{
	static bool pending = true;
	static uint64 planned_version;
	static uint32 planned_changes;
	uint32		changes = tk_count_table_changes(tk_pipeline->entry);
	uint64		version;

	if (has_unseen_warning(&version))
		return true;
	if (pending || version != planned_version || changes != planned_changes)
		pending = tk_has_pending_repair(tk_pipeline->definition->pipeline_id);
	planned_version = version;
	planned_changes = changes;
	return pending;
}

static bool
read_pending(void)
{
	bool		pending;

	tk_transaction_begin();
	pending = is_pending_today();
	(void) tk_catalog_commit();
	return pending;
}

bool
tk_has_repairable_warnings(void)
{
	bool		found;

	tk_transaction_begin();
	found = tk_list_tables_to_repair(tk_pipeline->definition->pipeline_id) != NIL ||
		tk_list_topics_to_empty(tk_pipeline->definition->pipeline_id) != NIL;
	(void) tk_catalog_commit();
	return found;
}

/* A session counts a withdrawal before it commits, so the count after the scan has each one that the scan has seen. */
bool
tk_owes_repair(void)
{
	TkPipelineEntry *entry = tk_pipeline->entry;
	uint32		withdrawals = pg_atomic_read_u32(&entry->withdrawals);

	if (tk_pipeline->options->auto_repair == TK_AUTO_REPAIR_OFF)
		return false;
	if (read_pending() || (tk_store_warnings_now(tk_verifiable_kinds()) && read_pending()))
	{
		entry->repaired_lsn = InvalidXLogRecPtr;
		return true;
	}
	if (XLogRecPtrIsInvalid(entry->repaired_lsn) ||
		entry->repaired_withdrawals != pg_atomic_read_u32(&entry->withdrawals))
	{
		entry->repaired_lsn = tk_wal_end();
		entry->repaired_withdrawals = withdrawals;
		XLogFlush(entry->repaired_lsn); /* the reader gets only flushed WAL */
	}
	return tk_wal_position() < entry->repaired_lsn;
}
