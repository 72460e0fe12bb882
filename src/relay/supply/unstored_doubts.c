/*
 * unstored_doubts.c
 *	  Turns the doubts of the tables that the relay doesn't store into warnings.
 *
 * A table has a "doubt" if its rows may have changed outside the replication stream, as by a rewrite or while it was
 * not published.  A stored copy is then compared with the source.  Here there is no copy to compare, so the pipelines
 * are warned of the worst case.  If the only cause is a new file, the topic is compared instead (verify/silent.c).
 *
 * No row is read.  The source only tells whether the table has blocks, whether it can be read by ranges, and whether a
 * transaction is still open that wrote to it before it was published.  The doubt stays until that transaction has
 * ended, because a snapshot or a repair would miss its rows.  A new relay has a doubt for each table, so up to
 * GROUP_MAX tables share each query at the source.
 */
#include "postgres.h"

#include "base/subtransaction.h"
#include "own_catalog/relatives.h"
#include "pipelines/supplied.h"
#include "publishing/sent_table.h"
#include "relay/ranges/reader.h"
#include "relay/ranges/turn.h"
#include "relay/supply/automatic.h"
#include "relay/supply/unstored_doubts.h"
#include "relay/watch.h"
#include "verify/silent.h"
#include "warnings/warnings.h"

#define GROUP_MAX 32

/*
 * The doubts to settle.  A table waits while it or an ancestor has an "uncertain" column, which may have the values of
 * a hidden one.  The apply worker leaves out those values only while the table is in doubt.
 */
#define IS_DUE \
	"doubt IS NOT NULL AND is_supplied AND (doubt_kind > 'refill' OR NOT keeps_rows) AND NOT EXISTS (" \
	"WITH RECURSIVE line (id) AS (SELECT t.\"table\"::oid UNION SELECT inhparent FROM line JOIN pg_inherits " \
	"ON inhrelid = id) SELECT FROM line WHERE (SELECT description @? '$.columns.uncertain' FROM kafka.relay_table " \
	"WHERE \"table\" = id)) LIMIT " CppAsString2(GROUP_MAX)

#define OF_DOUBT " WHERE \"table\" = $1::oid AND doubts = $2::bigint "

/* The tables that are being settled, and the source's latest answer about them */
static struct
{
	TkRead	   *reads;
	int			n;
	const char *horizons[GROUP_MAX];	/* from when each table was published; NULL: no writer matters */
	TkTextRows	plans;
}			group;

static bool
ask_source(void *arg)
{
	group.plans = tk_ask_for_plans(group.reads, group.n, group.horizons);
	return true;
}

/*
 * Stores whether the table has ranges, and the "horizon" of a newly published table: a transaction id at the source
 * that is later than those of all its writers so far.  Later attempts use the same horizon, because a busy table always
 * has a writer that is older than a new one.  A lack of ranges is not stored if a GRANT would end it, because the relay
 * is not told of a GRANT.
 */
static bool
note_horizon(void *arg)
{
	TkRead	   *read = (TkRead *) arg;
	const TkDoubt *doubt = read->doubt;
	TkTextRows	noted;

	(void) tk_take_plan(read, group.plans, (int) (read - group.reads));
	noted = tk_relay_query("UPDATE kafka.relay_table "
						   "SET has_ranges = CASE WHEN NOT $3::jsonb ? 'grant' THEN $3::jsonb ? 'key' END, "
						   "published = CASE WHEN trusted_membership IS DISTINCT FROM "
						   "(description ->> 'membership')::oid "
						   "THEN coalesce(published, ($3::jsonb ->> 'horizon')::xid8) END"
						   OF_DOUBT "RETURNING published",
						   TK_ARGS(doubt->copy_oid, doubt->count, read->plan));
	group.horizons[read - group.reads] = tk_text_at(noted, 0, 0);
	return true;
}

/* Returns whether the table has no blocks.  Raises an error while a writer from before its horizon is running. */
static bool
probe_source(TkRead *read)
{
	int			row = (int) (read - group.reads);
	const char *writer = group.horizons[row] != NULL ? tk_take_plan(read, group.plans, row) : NULL;

	if (writer != NULL)
	{
		tk_show_relay_wait(writer);
		tk_raise_changed();
	}
	return group.plans.nrows > 0 && tk_is_planned_as_empty(group.plans, row);
}

/*
 * If the stream has had all inserts, a row that the topic lacks is an old one.  Returns true if the pipeline holds such
 * rows back, and so has got a warning that limits its repair.
 */
static bool
warn_of_known_rows(const TkSentTable *table, const TkDoubt *doubt)
{
	TkWarning	warning = {.kind = TK_WARNING_SKIPPED,.table = table->relid,.loses_no_rows = true};

	if (strcmp(doubt->kind, "only_inserts") != 0 || doubt->first || doubt->lost || table->entry->outbox ||
		!tk_holds_old_rows(table->options))
		return false;
	warning.members = TK_ONLY_REWRITTEN;
	warning.reason = psprintf("the topic of table %s may lack values and deletes, because %s",
							  tk_qualified_name(table->relid), doubt->why);
	tk_warn(table->d, &warning);
	return true;
}

/*
 * Warns each pipeline that sends the table.  If a snapshot is under way, a rewrite may have moved rows, or an outbox's
 * events, into the part that was read already.  So that counts as lost changes.  Their warning "skipped" outlasts any
 * snapshot, so the running one need not begin again.  is_empty: the table had no rows before, and has none now.
 */
static void
warn_pipelines(const TkDoubt *doubt, bool is_empty)
{
	Oid			relid = doubt->table.copy;
	Privileged	saved;
	ListCell   *lc;

	tk_begin_section(&saved);
	foreach(lc, tk_find_sent_by_any(tk_tables_above(list_make1_oid(relid))))
	{
		const TkSentTable *table = lfirst(lc);
		bool		is_outbox = table->entry->outbox;
		TkCopyDifference difference = Max(doubt->difference, TK_COPY_KEYS);
		TkSupply	supply;

		if (!tk_sends_rows_of(table, relid) || (is_empty && !is_outbox) || warn_of_known_rows(table, doubt))
			continue;
		if (tk_find_supply(table->d->pipeline_id, relid, &supply) && supply.has_begun &&
			XLogRecPtrIsInvalid(supply.ended_at))
			difference = TK_COPY_CHANGES;
		tk_report_to_pipeline(table, relid, difference, doubt->first, doubt->lost, doubt->why);
		if (doubt->first && doubt->had_wrong_rows && !is_outbox)
			tk_report_to_pipeline(table, relid, difference, false, doubt->lost, doubt->why);
	}
	tk_end_section(&saved);
}

static bool
settle_doubt(void *arg)
{
	TkRead	   *read = (TkRead *) arg;
	TkDoubt    *doubt = read->doubt;
	bool		is_empty = probe_source(read);
	TkTextRows	known = tk_relay_query("SELECT is_empty AND NOT has_unseen_rows, had_wrong_rows, keeps_rows, "
									   "description -> 'old_toasted' = to_jsonb(doubts), "
									   "description -> 'vouched' = to_jsonb(doubts) "
									   "FROM kafka.relay_table" OF_DOUBT "FOR UPDATE",
									   TK_ARGS(doubt->copy_oid, doubt->count));
	bool		was_empty = tk_bool_at(known, 0, 0);

	if (known.nrows == 0)
		return true;
	(void) tk_relay_query("UPDATE kafka.relay_table SET has_unseen_rows = $2::boolean, had_wrong_rows = false "
						  "WHERE \"table\" = $1::oid", TK_ARGS(doubt->copy_oid, is_empty ? "false" : "true"));
	(void) tk_clear_doubt(doubt, NULL);
	doubt->had_wrong_rows = tk_bool_at(known, 0, 1);
	if (strcmp(doubt->kind, "new_file") == 0)
		tk_request_silent_comparison(doubt->table.copy, doubt->difference == TK_COPY_VALUES,
									 tk_bool_at(known, 0, 4) ? TK_TRUST_USER :
									 tk_bool_at(known, 0, 3) ? TK_TRUST_TOASTED : TK_TRUST_NOTHING);
	else if (strcmp(doubt->kind, "refill") != 0)
		warn_pipelines(doubt, is_empty && was_empty);
	if (tk_bool_at(known, 0, 2))
		(void) tk_relay_query("SELECT kafka.relay_refill($1::oid)", TK_ARGS(doubt->copy_oid));
	tk_review_copy(doubt->table.copy);
	return true;
}

static bool
postpone_doubt(void *arg)
{
	tk_postpone_read((const TkRead *) arg);
	return true;
}

/* Asks the source about all tables of the group.  Returns false if a query fails; the first read has the error. */
static bool
plan_group(const TkRelay *relay)
{
	bool		has_horizon = false;

	for (int i = 0; i < group.n; i++)
		group.reads[i].source = tk_open_reader(relay);
	if (!tk_attempt_read(ask_source, group.reads))
		return false;
	for (int i = 0; i < group.n; i++)
	{
		group.reads[i].doubt->error = tk_try_subtransaction(note_horizon, &group.reads[i]);
		has_horizon |= group.horizons[i] != NULL;
	}
	tk_commit_step();
	if (has_horizon)
	{
		const ErrorData *error = group.reads->doubt->error;

		if (!tk_attempt_read(ask_source, group.reads))
			return false;
		group.reads->doubt->error = error;
	}
	return true;
}

/* Settles or postpones these doubts.  If the common query fails, each table is tried alone, so that only one fails. */
static void
settle_group(const TkRelay *relay, const List *doubts)
{
	memset(&group, 0, sizeof(group));
	group.n = list_length(doubts);
	group.reads = palloc0(group.n * sizeof(TkRead));
	for (int i = 0; i < group.n; i++)
		group.reads[i].doubt = list_nth(doubts, i);
	if (!plan_group(relay) && group.n > 1)
	{
		for (int i = 0; i < list_length(doubts); i++)
		{
			settle_group(relay, list_make1(list_nth(doubts, i)));
			tk_watch_reads();
		}
		return;
	}
	for (TkRead *read = group.reads; read < group.reads + group.n; read++)
	{
		if (read->doubt->error == NULL)
			read->doubt->error = tk_try_subtransaction(settle_doubt, read);
		if (read->doubt->error != NULL)
			(void) tk_try_subtransaction(postpone_doubt, read);
		if (read->doubt->error != NULL && read->doubt->error->sqlerrcode == TK_OTHER_SERVER)
			tk_close_reader();
		tk_relay_commit();
	}
}

bool
tk_settle_unstored_doubts(const TkRelay *relay)
{
	List	   *doubts = tk_list_readable(relay, "NOT " TK_AWAITS_MODE " AND " IS_DUE);

	if (doubts != NIL)
		settle_group(relay, doubts);
	return doubts != NIL;
}
