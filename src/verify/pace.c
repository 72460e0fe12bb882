/*
 * pace.c
 *	  Keeps an automatic repair to its rate, and ends it when its warnings are dismissed.
 *
 * Nobody has chosen the moment of such a repair, so it must leave the disks to the application.  This file paces the
 * repairer's own scans.  The worker paces the rows that it sends (snapshot/repair_rows.c), and a relay's scanner the ranges
 * that it reads, both by registry/read_rate.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "postmaster/interrupt.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

#include "base/clock.h"
#include "base/process.h"
#include "base/subtransaction.h"
#include "protocol/pipeline.h"
#include "registry/healing.h"
#include "registry/read_rate.h"
#include "registry/verify_progress.h"
#include "verify/pace.h"
#include "warnings/warnings.h"

#define LOOK_MS 1000
#define NAP_MS 100

static bool
check_warnings(void *relid)
{
	if (tk_list_warnings(tk_pipeline->definition, "table", *(Oid *) relid, tk_verifiable_kinds()) == NIL)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("table %s has no warning left to repair", tk_qualified_name(*(Oid *) relid))));
	return false;
}

/* The subtransaction is rolled back, so that the repairer keeps no lock on the catalog while it waits for Kafka. */
void
tk_check_for_dismissal(const TkComparison *c)
{
	static int64 next_us = 0;
	Oid			relid = c->relid;

	if (!c->request->automatic || tk_is_silent(c->request) || tk_now_us() < next_us)
		return;
	next_us = tk_deadline_in(LOOK_MS);
	tk_note_repair_event(tk_verified_entry, relid, TK_REPAIR_PROGRESS);
	(void) tk_run_subtransaction(check_warnings, &relid);
	InvalidateCatalogSnapshot();
}

static void
await_rate(const TkComparison *c)
{
	tk_check_for_dismissal(c);
	while (tk_await_read_rate() > 0)
	{
		tk_nap(Min(tk_await_read_rate(), NAP_MS));
		tk_check_for_dismissal(c);
		if (!ConfigReloadPending)
			continue;
		ConfigReloadPending = false;
		ProcessConfigFile(PGC_SIGHUP);
	}
}

/* A block without visible rows has been read too.  A scan may begin in the middle of the table, and wrap around. */
void
tk_pace_scan(const TkComparison *c, Relation leaf, HeapTuple row, BlockNumber *block)
{
	BlockNumber its = ItemPointerGetBlockNumber(&row->t_self);
	int64		bytes;

	if (!c->request->automatic)
		return;
	bytes = (int64) (its >= *block ? its - *block : 1) * BLCKSZ;
	*block = its;
	if (c->round > 0 && !c->is_previewing && HeapTupleHasExternal(row))
		bytes += tk_measure_toasted_values(leaf, row);
	if (bytes == 0)
		return;
	tk_count_read_bytes(bytes, tk_now_us() - TK_RATE_CREDIT_US);
	await_rate(c);
}

void
tk_pace_supplied_rows(const TkComparison *c, int64 bytes)
{
	if (!tk_has_default_repair_rate())
		return;
	await_rate(c);
	tk_count_read_bytes(bytes, tk_now_us());
}
