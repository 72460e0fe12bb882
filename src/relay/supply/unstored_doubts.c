/*
 * unstored_doubts.c
 *	  Settles the doubts of supplied tables.  There is no copy to compare, so the pipelines are warned of the worst.
 *
 * No row is read.  The source only tells whether the table has blocks and ranges, and whether a transaction is still
 * open that has written to it before it was published.  A snapshot or a repair would miss that transaction.
 * A new relay has a doubt for each table, so a group of tables shares each question.
 */
#include "postgres.h"

#include "relay/ranges/reader.h"
#include "relay/ranges/turn.h"
#include "relay/supply/automatic.h"
#include "relay/supply/unstored_doubts.h"
#include "relay/watch.h"
#include "server/relayed/supplied.h"
#include "server/subtransaction.h"
#include "server/table/relatives.h"
#include "sql/tables/sent.h"
#include "verify/silent.h"

#define GROUP_MAX 32

/* The tap withholds the values of an uncertain column only while its table is in doubt. */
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
	TkTextRows	plans;			/* without rows while the source has the objects of version 1.4 */
}			group;

static bool
ask_source(void *arg)
{
	group.plans = tk_ask_for_plans(group.reads, group.n, group.horizons);
	return true;
}

/*
 * The horizon is stored, because a busy table always has a writer that is older than the present.  A lack of ranges is
 * not stored if a GRANT would end it, because no description reports that GRANT.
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

/* Returns whether the table has no blocks. */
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
 * No snapshot settles the warning "skipped", so one that is under way goes on.  A rewrite may have moved rows behind
 * its cursor, which for an outbox are events.  is_empty: the table has had no rows before, and has none now.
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

		if (!tk_sends_rows_of(table, relid) || (is_empty && !is_outbox))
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

/* Returns false if the source has refused a question.  The first read has the error then. */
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

/* An error of one table must not hold up the others, so after a refusal each table is asked for alone. */
static void
settle_group(const TkRelay *relay, const List *doubts)
{
	memset(&group, 0, sizeof(group));
	group.n = list_length(doubts);
	group.reads = palloc0(group.n * sizeof(TkRead));
	for (int i = 0; i < group.n; i++)
		group.reads[i].doubt = list_nth(doubts, i);
	if (tk_has_ranges(relay) && !plan_group(relay) && group.n > 1)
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
	List	   *doubts = tk_list_readable(relay, psprintf("NOT %s AND " IS_DUE, tk_format_awaits_mode()));

	if (doubts != NIL)
		settle_group(relay, doubts);
	return doubts != NIL;
}
