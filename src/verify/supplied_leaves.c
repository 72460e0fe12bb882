/*
 * supplied_leaves.c
 *	  Reads the leaves that a relay doesn't store at its source, for a comparison, and has their rows sent for a repair.
 *
 * Such a "supplied" leaf is read in ranges, each with its own snapshot (pipelines/source_scan.h).  rounds.c says
 * why that raises no false alarm.  A repair names the rows by their keys, and the relay reads them again for the
 * pipeline.  comparison.h explains "round", "pass", "item", "suspect" and "group".
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pipelines/source_scan.h"
#include "registry/read_rate.h"
#include "registry/verify_progress.h"
#include "verify/attempts.h"
#include "verify/edited.h"
#include "verify/group.h"
#include "verify/pace.h"
#include "verify/rows.h"
#include "verify/space.h"
#include "verify/supplied_leaves.h"

/* A table's repair has at most one such batch of keys in kafka.relay_wanted. */
#define BATCH_BYTES ((Size) 1024 * 1024)

/* Reading a row by its key costs about this many times as much as reading it in a range. */
#define KEY_COST 3

/* A guess, for the estimate of the temporary files */
#define KEY_BYTES 12

typedef struct Reading
{
	TkComparison *comparison;
	TkSourceScan *scan;
} Reading;

/* The members of a group share one connection in each round.  An error ends the process. */
static bool is_connected = false;

static TkSourceScan *
find_scan(const TkComparison *c, Oid leaf)
{
	ListCell   *lc;

	foreach(lc, c->scans)
	{
		if (((const TkSourceScan *) lfirst(lc))->leaf == leaf)
			return lfirst(lc);
	}
	return NULL;
}

/* A leaf that is new in a later round has no suspects yet, so it makes that round read all ranges. */
List *
tk_set_supplied_apart(TkComparison *c, const List *members)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	List	   *others = NIL;
	const ListCell *lc;

	foreach(lc, members)
	{
		TkSourceScan scan = {.root = c->relid,.leaf = lfirst_oid(lc)};

		if (find_scan(c, scan.leaf) != NULL)
			continue;
		if (get_rel_relkind(scan.leaf) != RELKIND_RELATION || !tk_is_supplied(scan.leaf))
		{
			others = lappend_oid(others, scan.leaf);
			continue;
		}
		c->scans = lappend(c->scans, memcpy(palloc(sizeof(scan)), &scan, sizeof(scan)));
		c->found.needs_whole_pass = true;
	}
	MemoryContextSwitchTo(caller);
	return others;
}

/*
 * Returns whether the comparison can go on.  For auto_repair a refusal of the scan becomes an error, because
 * auto_repair tries again after an error, but would give up after a comparison without a verdict.
 */
static bool
may_go_on(TkComparison *c, TkSourceScan *scan)
{
	if (scan->refusal != NULL && c->request->automatic && !tk_is_silent(c->request))
		ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg_internal("%s", scan->refusal)));
	if (c->no_verdict == NULL && scan->refusal != NULL)
	{
		c->no_verdict = scan->refusal;
		c->remedy_at = scan->remedy_at;
	}
	c->outdated |= scan->is_outdated || tk_has_old_definition(c);
	return !c->outdated && c->no_verdict == NULL;
}

static void
check_scans(TkComparison *c)
{
	ListCell   *lc;

	foreach(lc, c->scans)
	{
		const char *failure = tk_source_scanner->check(lfirst(lc));

		if (may_go_on(c, lfirst(lc)))
			c->no_verdict = failure;
	}
}

/* Returns a batch of one leaf's keys, from *item on, and moves *item past them. */
static List *
take_keys(TkItemSort *sort, const TkItem **item, int64 most)
{
	Oid			leaf = (*item)->row.leaf;
	List	   *keys = NIL;

	for (Size bytes = 0; *item != NULL && (*item)->row.leaf == leaf && bytes < BATCH_BYTES &&
		 list_length(keys) < most;
		 *item = tk_next_sorted_item(sort))
	{
		TkBytes		key = tk_item_supply_key(*item);

		keys = lappend(keys, pnstrdup(key.data, key.len));
		bytes += key.len;
	}
	return keys;
}

static void
take_rows(Relation leaf, const List *rows, const List *keys, void *arg)
{
	const Reading *reading = (const Reading *) arg;

	tk_add_supplied_rows(reading->comparison, leaf, &reading->scan->key, rows, keys);
}

static void
read_suspects(TkComparison *c)
{
	const TkItem *item = tk_next_sorted_item(c->suspect_rows);

	while (item != NULL && !c->outdated && c->no_verdict == NULL)
	{
		Reading		reading = {c, find_scan(c, item->row.leaf)};
		List	   *keys = take_keys(c->suspect_rows, &item, PG_INT64_MAX);

		if (reading.scan->cursor == NULL)
			tk_source_scanner->plan(reading.scan);
		if (may_go_on(c, reading.scan))
			tk_source_scanner->read_keys(reading.scan, keys, take_rows, &reading);
		list_free_deep(keys);
	}
}

/*
 * Raises an error if the temporary files can't fit.  The estimate is low, so that it refuses nothing that would fit.
 * The offsets are only an upper limit for the records, because compaction leaves gaps.  With a row filter, only as many
 * rows are counted as there are records.
 */
static void
check_estimate(const TkComparison *c, int64 rows)
{
	int64		records = 0;

	for (int i = 0; i < c->before.partitions; i++)
		records = Min(records + c->before.offsets[i], rows);
	tk_check_estimated_space(((c->is_filtered ? records : rows) + records) *
							 (int64) (offsetof(TkItem, columns) + c->ncolumns * sizeof(uint64) + KEY_BYTES),
							 TK_SORT_KB(c));
}

/*
 * Makes one pass over all supplied leaves.  A key is stale after two passes in a row without its row.  An index with a
 * collation may skip rows, as after an update of glibc, so one of these passes reads by blocks instead.
 */
static void
read_all_ranges(TkComparison *c)
{
	bool		avoids_indexes = c->found.needs_whole_pass && !c->is_by_blocks;
	int64		rows = 0;
	int64		bytes = tk_get_read_bytes();
	ListCell   *lc;

	c->is_by_blocks = false;
	foreach(lc, c->scans)
	{
		TkSourceScan *scan = lfirst(lc);

		scan->by_blocks = avoids_indexes && scan->has_collation;
		c->is_by_blocks |= scan->by_blocks;
		tk_source_scanner->plan(scan);
		if (may_go_on(c, scan) && scan->key.n == 0)
			c->no_verdict = tk_explain_lack_of_ranges(scan->leaf);
		if (!may_go_on(c, scan))
			return;
		rows += scan->rows;
	}
	tk_check_group_size(c, 0, rows, 0);
	tk_check_attempt_size(c, 0, rows);
	if (c->round == 1 && !c->outdated)
		check_estimate(c, rows);
	foreach(lc, c->scans)
	{
		Reading		reading = {c, lfirst(lc)};

		while (may_go_on(c, reading.scan) && tk_source_scanner->read_range(reading.scan, take_rows, &reading))
		{
			tk_publish_progress();
			tk_check_for_dismissal(c);
			tk_check_attempt_size(c, (tk_get_read_bytes() - bytes) / BLCKSZ, tk_progress.rows_read);
		}
	}
	c->rows_of_pass = tk_progress.rows_read;
	c->bytes_of_row = (tk_get_read_bytes() - bytes) / Max(c->rows_of_pass, 1);
}

void
tk_read_supplied_leaves(TkComparison *c)
{
	ListCell   *lc;

	check_scans(c);
	if (c->outdated || c->no_verdict != NULL)
		return;
	c->is_by_keys = !c->found.needs_whole_pass && !c->moves_unseen &&
		c->found.suspect_rows * KEY_COST <= c->rows_of_pass;
	is_connected = is_connected || tk_source_scanner->connect(true);
	if (c->is_by_keys)
		read_suspects(c);
	else
		read_all_ranges(c);
	foreach(lc, c->scans)
		((TkSourceScan *) lfirst(lc))->cursor = NULL;
}

void
tk_end_supplied_reads(const List *group)
{
	const ListCell *lc;

	if (!is_connected)
		return;
	tk_source_scanner->disconnect();
	is_connected = false;
	tk_enter_phase(TK_PHASE_PIPELINE);
	tk_source_scanner->await_stream();
	foreach(lc, group)
		check_scans(lfirst(lc));
}

void
tk_await_wanted_rows(const List *group)
{
	List	   *supplied = NIL;
	const ListCell *lc;

	foreach(lc, group)
	{
		if (((const TkComparison *) lfirst(lc))->scans != NIL)
			supplied = lappend(supplied, lfirst(lc));
	}
	tk_await_group_snapshots(supplied);
	foreach(lc, supplied)
		check_scans(lfirst(lc));
}

const TkItem *
tk_send_supplied_batch(TkComparison *c, const TkItem *item)
{
	const TkSourceScan *scan = find_scan(c, item->row.leaf);
	int64		rows_a_second = TK_REPAIR_READ_RATE / Max(c->bytes_of_row, 1) + 1;
	List	   *keys = take_keys(c->lacking_rows, &item, tk_has_default_repair_rate() ? rows_a_second : PG_INT64_MAX);

	tk_pace_supplied_rows(c, list_length(keys) * c->bytes_of_row);
	tk_mend_supplied_rows(tk_verified_entry, scan->leaf, &scan->key, keys);
	list_free_deep(keys);
	if (item != NULL)
		tk_await_wanted_rows(list_make1(c));
	return item;
}
