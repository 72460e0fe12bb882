/*
 * rounds.c
 *	  Compares a table with its topic while the application writes, without a false alarm.
 *
 * A round notes the topic's end A, reads the table under one MVCC snapshot S, waits for the pipeline, and reads the
 * topic up to its new end B.  If nothing was lost, the records of a key are the versions of its row in commit order,
 * and:
 *
 * - S sees each transaction that has a record before A.  Its commit was in the WAL when A was noted.  But a commit
 *   becomes visible only later, with a synchronous standby much later, so the round waits for that before it takes S.
 *
 * - Each transaction that S sees has its records before B, because the round has waited for the pipeline.
 *
 * So the version that S sees is the one that the topic has at A, or after one of the key's records between A and B.  If
 * it is none of these, the topic differs.  That also holds for keys that are written all the time.
 *
 * The premise fails for a moment when the pipeline has yet to notice something, such as an attached partition whose
 * rows need a snapshot.  So a difference counts only if the next round, which first waits for snapshots, finds it too,
 * and if the key has got no record since the first of the two rounds began.  The other mismatches are "unsettled".
 * Later rounds read only the new part of the topic.
 *
 * For kafka.verify() they read the table again.  A repair or a silent comparison "carries" each suspect's row instead:
 * it applies to the row's digests the changes between A and B, which the pipeline has just made from the table.  That
 * gives the row as it was at B, so the next round takes B for its A, and needs no read.  It reads all the same:
 *
 * - if a suspect has got another version, and the topic has records between A and B that aren't provably the
 *   pipeline's (writers.c).  Another program's tombstone, for example, doesn't mean that the row has gone;
 * - to confirm a stale key, because its delete can't be undone;
 * - if the table has other partitions or files, or was truncated, because then rows come and go without their records;
 * - if an attempt of the repair has left rows, whose versions may have been replaced (repair.c).
 *
 * After a TRUNCATE most keys are stale, and sorting them all for a second round would only confirm that.  So the repair
 * of a large topic begins with a "preview", which takes the steps of a round, but reads only the table's keys.  A key
 * that has a row neither then nor in the first round, and no record since the preview began, has failed both.
 *
 * The leaves that a relay supplies are read at its source, and each range has a snapshot of its own.  The argument is
 * one for each key by itself, so it still holds.  Each read sees all that the relay had applied after A was noted.
 * Before B the round waits for the relay, for the pipeline, and for the whole rows that follow placeholders.  But a
 * pass is sure to find a row once only if that row keeps its place in the ranges from A to B.  Otherwise it may find
 * the row twice, or never, as when the row lies beyond the bound of the pass:
 *
 * - If the row is new, has a new key or is in another partition, its key had no row at some moment between A and B.  So
 *   "no row" is one of the topic's versions.
 *
 * - If the ranges go by other columns than the key, an UPDATE has moved the row, and has its record between A and B.
 *   So the key is not found stale.  It counts as matching if that record has all values.  If the pipeline may leave
 *   such an UPDATE out, a key without a row stays unsettled.
 *
 * - Two rows with one key are taken for versions of one row if the key has a record between A and B.
 *
 * Later rounds read only the suspects' rows, by the keys of their ranges.  A row that is not found so may have moved.
 * Hence a key is stale only after two whole passes without its row, and without a record since the first one began.
 * If the key of the ranges has a collation, its index may skip rows, so one of these passes reads the table by blocks.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "miscadmin.h"
#include "utils/snapmgr.h"

#include "api/operations.h"
#include "base/pg_compat.h"
#include "base/running_transactions.h"
#include "base/warning_kinds.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"
#include "registry/verify_progress.h"
#include "slots/wal_reader.h"
#include "verify/group.h"
#include "verify/judge.h"
#include "verify/rounds.h"
#include "verify/spared_rows.h"
#include "verify/supplied_leaves.h"
#include "verify/table.h"
#include "verify/topic.h"

#define ROUNDS_MAX 4
#define POLL_MS 2

/* A smaller topic gets no preview, so that its deletes are read back. */
#define PREVIEW_OFFSETS 20000

static void
nap(void)
{
	tk_sleep_briefly(POLL_MS);
	CHECK_FOR_INTERRUPTS();
}

/* Waits until a new snapshot sees each commit that is in the WAL now.  Open transactions aren't waited for. */
static void
await_commits(void)
{
	int			n;
	VirtualTransactionId *committing = tk_list_committing(&n);
	TransactionId *committed;

	tk_enter_phase(TK_PHASE_COMMITS);
	while (n > 0 && tk_are_committing(committing, n))
		nap();
	committed = tk_list_unseen_commits(&n);
	for (int i = 0; i < n; i++)
	{
		while (TransactionIdIsInProgress(committed[i]))
			nap();
	}
}

void
tk_await_sent_commits(void)
{
	tk_enter_phase(TK_PHASE_PIPELINE);
	InvalidateCatalogSnapshot();
	XLogFlush(tk_wal_end());
	(void) tk_await_all_sent(tk_pipeline->name, 0);
}

/* Notes the end A of each topic.  Returns the members that can go on. */
static List *
begin_round(const List *group)
{
	const TkComparison *first = tk_turn_to(linitial(group));
	const ListCell *lc;

	tk_progress.rows_read = tk_progress.offsets_total = tk_progress.records_read = 0;

	/*
	 * Before the first read tables.c has waited.  The worker may have registered a schema since then.
	 */
	if (first->before.offsets != NULL)
	{
		tk_enter_phase(TK_PHASE_SNAPSHOTS);
		tk_await_group_snapshots(group);
		tk_forget_catalog_caches();
	}
	tk_await_sent_commits();
	foreach(lc, group)
	{
		TkComparison *c = tk_turn_to(lfirst(lc));

		c->earlier = c->before;
		c->before = tk_find_topic_end(c);
	}
	return tk_list_going_on(group);
}

static void
judge_round(TkComparison *c)
{
	if (c->is_carried)
		c->before = c->read;
	tk_enter_phase(TK_PHASE_TOPIC);
	tk_read_compared_topic(c);
	if (!tk_can_go_on(c))
		return;
	tk_enter_phase(TK_PHASE_COMPARING);
	tk_judge_keys(c);
	tk_check_spared_keys(c);
	c->needs_read |= c->truncated_in == c->round &&
		c->truncated_offset >= tk_offset_in(&c->before, c->truncated_partition);
}

static bool
needs_preview(const TkComparison *c)
{
	return c->round == 1 && c->group_size == 1 && c->request->delete_stale && !c->request->rebuild &&
		(c->warned_kinds & TK_WARNINGS_OF_KEYS_ONLY) != 0 && c->offsets >= PREVIEW_OFFSETS;
}

/* Takes the place of a round that has begun, and begins the next one. */
static List *
make_preview(const List *group)
{
	TkComparison *c = linitial(group);

	c->is_previewing = c->has_preview = true;
	await_commits();
	tk_read_compared_tables(group);
	c->is_previewing = false;
	if (!tk_can_go_on(c))
		return NIL;
	tk_await_sent_commits();
	return begin_round(group);
}

static void
make_round(const List *group)
{
	const ListCell *lc;

	foreach(lc, group)
		((TkComparison *) lfirst(lc))->round++;
	group = begin_round(group);
	if (group != NIL && needs_preview(linitial(group)))
		group = make_preview(group);
	if (group == NIL)
		return;
	await_commits();
	tk_read_compared_tables(group);
	foreach(lc, group)
	{
		TkComparison *c = lfirst(lc);

		if (c->unkeyed_rows > 0)
			c->no_verdict = "the keys of some rows have no form in the pipeline's format";
	}
	if ((group = tk_list_going_on(group)) == NIL)
		return;
	tk_await_sent_commits();
	tk_await_wanted_rows(group);
	foreach(lc, group)
		judge_round(tk_turn_to(lfirst(lc)));
}

void
tk_list_all_rows(TkComparison *c)
{
	c->lacking_rows = tk_begin_items(TK_SORT_KB(c));
	await_commits();
	tk_read_compared_tables(list_make1(c));
	tk_await_sent_commits();
}

/*
 * A busy table has a few unsettled keys after most rounds, and each further round would wait for the pipeline.  So a
 * repair begins once the second round has confirmed differences, and its own check settles those keys.  Only a key
 * that may yet prove stale can't wait for that check, because deletes must precede the rows (repair.c).  Retired keys
 * must be deleted before the next round, which would forget them.  No row is sent with them.
 */
static bool
needs_further_round(TkComparison *c)
{
	bool		may_repair = c->retired_keys > 0 || (c->round == 2 && c->mendable > 0 && !c->found.needs_whole_pass);

	return tk_can_go_on(c) && c->found.keys[TK_FOUND_UNSETTLED] > 0 && !may_repair;
}

void
tk_compare_in_rounds(const List *group)
{
	List	   *unsettled = tk_list_going_on(group);
	ListCell   *lc;

	foreach(lc, unsettled)
	{
		TkComparison *c = lfirst(lc);

		if (c->items == NULL)
			c->items = tk_begin_items(TK_SORT_KB(c));
	}
	for (int i = 0; i < ROUNDS_MAX && unsettled != NIL; i++)
	{
		make_round(unsettled);
		foreach(lc, unsettled)
		{
			if (!needs_further_round(lfirst(lc)))
				unsettled = foreach_delete_current(unsettled, lc);
		}
	}
}
