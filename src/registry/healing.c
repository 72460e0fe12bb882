/*
 * healing.c
 *	  Tells the warnings that need a person from those that auto_repair is settling.
 *
 * The metric "warnings" raises an alert, so it leaves out a warning whose repair is planned or under way.  A repair can
 * be stuck in many ways: no free worker, a pipeline that fails, DDL that never pauses.  None of them is detected here.
 * Instead a table's warnings count again when its own repair has not progressed for some time, whatever the repairer
 * does for other tables.  The metric's reader looks at the clock, so that needs no process.
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "base/failpoint.h"
#include "registry/healing.h"

#define STUCK_MS TK_PAUSE(10 * 60 * 1000)

/* A repair that begins again and again is busy, but doesn't progress. */
#define MOST_SETBACKS 20

/* Returns the table's own place, or else the one that all other tables share. */
static TkHealingTable *
find_table(TkHealing *healing, Oid table)
{
	for (int i = 0; i < healing->ntables; i++)
	{
		if (healing->tables[i].table == table)
			return &healing->tables[i];
	}
	return &healing->others;
}

/* Sorts TkHealingTables, so that the longest-waiting one comes first. */
static int
compare_waits(const ListCell *a, const ListCell *b)
{
	return timestamp_cmp_internal(((const TkHealingTable *) lfirst(a))->progressed_at,
								  ((const TkHealingTable *) lfirst(b))->progressed_at);
}

/* Passes what the repairer has noted of a table on to the scout's new description of it. */
static void
inherit_progress(TkHealingTable *table, const TkHealingTable *known)
{
	if (known->table != table->table)
		return;
	table->progressed_at = Max(table->progressed_at, known->progressed_at);
	table->setbacks = table->warnings > 0 ? known->setbacks : 0;
}

void
tk_publish_warnings(TkPipelineEntry *entry, uint32 warnings, List *tables)
{
	TkHealing	healing = {.warnings = warnings};
	const ListCell *lc;

	list_sort(tables, compare_waits);
	foreach(lc, tables)
	{
		const TkHealingTable *table = lfirst(lc);

		if (healing.ntables < TK_HEALING_TABLES)
		{
			healing.tables[healing.ntables++] = *table;
			continue;
		}
		if (healing.others.warnings == 0)
			healing.others.progressed_at = table->progressed_at;
		healing.others.warnings += table->warnings;
		healing.others.awaits_snapshot |= table->awaits_snapshot;
	}
	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	for (int i = 0; i < healing.ntables; i++)
		inherit_progress(&healing.tables[i], find_table(&entry->healing, healing.tables[i].table));
	inherit_progress(&healing.others, &entry->healing.others);
	entry->healing = healing;
	LWLockRelease(tk_shared->lock);
}

void
tk_note_repair_event(TkPipelineEntry *entry, Oid table, TkRepairEvent event)
{
	TimestampTz now = GetCurrentTimestamp();
	TkHealingTable *found;

	LWLockAcquire(tk_shared->lock, LW_EXCLUSIVE);
	found = find_table(&entry->healing, table);
	if (event != TK_REPAIR_PROGRESS)
		found->setbacks = event == TK_REPAIR_SUCCESS ? 0 : found->setbacks + 1;
	if (event != TK_REPAIR_SETBACK && found->setbacks < MOST_SETBACKS)
		found->progressed_at = now;
	LWLockRelease(tk_shared->lock);
}

TimestampTz
tk_find_repair_progress(TkPipelineEntry *entry, const List *tables)
{
	TimestampTz latest = 0;
	const ListCell *lc;

	LWLockAcquire(tk_shared->lock, LW_SHARED);
	foreach(lc, tables)
		latest = Max(latest, find_table(&entry->healing, lfirst_oid(lc))->progressed_at);
	LWLockRelease(tk_shared->lock);
	return latest;
}

/* This is a single word, so it needs no lock. */
bool
tk_expects_repair(const TkPipelineEntry *entry)
{
	return entry->healing.ntables > 0;
}

/*
 * Returns the number of the table's warnings that raise no alert.  A repair waits for the snapshot of its table, which
 * may settle the warning itself.
 */
static uint32
count_healing(const TkHealingTable *table, bool has_snapshot_under_way)
{
	bool		is_stuck = !(table->awaits_snapshot && has_snapshot_under_way) &&
	TimestampDifferenceExceeds(table->progressed_at, GetCurrentTimestamp(), STUCK_MS);

	return is_stuck ? 0 : table->warnings;
}

uint32
tk_count_open_warnings(TkPipelineEntry *entry)
{
	const TkHealing *healing = &entry->healing;
	bool		has_snapshot_under_way = OidIsValid(pg_atomic_read_u32(&entry->copied_table));
	uint32		open = healing->warnings - count_healing(&healing->others, has_snapshot_under_way);

	for (int i = 0; i < healing->ntables; i++)
		open -= count_healing(&healing->tables[i], has_snapshot_under_way);
	return open;
}
