/*
 * unstored_doubts.c
 *	  Settles the doubts of supplied tables.  There is no copy to compare, so the pipelines are warned of the worst.
 *
 * No row is read.  The source only tells whether the table has blocks and ranges, and whether a transaction is still
 * open that has written to it before it was published.  A snapshot or a repair would miss that transaction.
 */
#include "postgres.h"

#include "relay/ranges/reader.h"
#include "relay/ranges/turn.h"
#include "relay/source.h"
#include "relay/supply/unstored_doubts.h"
#include "relay/watch.h"
#include "server/catalog/supplied.h"
#include "server/runtime/clock.h"
#include "server/subtransaction.h"
#include "server/table/relatives.h"
#include "sql/tables/sent.h"
#include "verify/silent.h"

/* The tap withholds the values of an uncertain column only while its table is in doubt. */
#define IS_DUE \
	"doubt IS NOT NULL AND is_supplied AND (doubt_kind > 'refill' OR NOT keeps_rows) AND NOT EXISTS (" \
	"WITH RECURSIVE line (id) AS (SELECT t.\"table\"::oid UNION SELECT inhparent FROM line JOIN pg_inherits " \
	"ON inhrelid = id) SELECT FROM line WHERE (SELECT description @? '$.columns.uncertain' FROM kafka.relay_table " \
	"WHERE \"table\" = id)) LIMIT 100"

#define OF_DOUBT " WHERE \"table\" = $1::oid AND doubts = $2::bigint "

/*
 * The horizon is stored, because a busy table always has a writer that is older than the present.  A lack of ranges is
 * not stored if a GRANT would end it, because no description reports that GRANT.
 */
static bool
note_horizon(void *arg)
{
	TkRead	   *read = (TkRead *) arg;
	const TkDoubt *doubt = read->doubt;

	(void) tk_plan_read(read, NULL, NULL);
	read->notes = tk_text_at(tk_relay_query("UPDATE kafka.relay_table SET has_ranges = "
											"CASE WHEN NOT $3::jsonb ? 'grant' THEN $3::jsonb ? 'key' END, published = "
											"CASE WHEN trusted_membership IS DISTINCT FROM (description ->> "
											"'membership')::oid THEN coalesce(published, ($3::jsonb ->> "
											"'horizon')::xid8) END" OF_DOUBT "RETURNING published",
											TK_ARGS(doubt->copy_oid, doubt->count, read->plan)), 0, 0);
	return true;
}

/* Returns whether the table has no blocks.  While the source has the objects of version 1.4, nothing is asked. */
static bool
probe_source(TkRead *read)
{
	const char *writer = read->notes != NULL ? tk_plan_read(read, NULL, read->notes) : NULL;

	if (writer != NULL)
	{
		tk_show_relay_wait(writer);
		tk_raise_changed();
	}
	return read->plan != NULL &&
		tk_bool_at(tk_ask_source(read->source, read->doubt->relay, "SELECT kafka_relay_NAME.is_empty($1)",
								 TK_ARGS(read->doubt->source_oid)), 0, 0);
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

bool
tk_settle_unstored_doubts(const TkRelay *relay)
{
	List	   *doubts = tk_list_readable(relay, IS_DUE);
	int64		deadline = tk_deadline_in(TK_STEP_MS);

	for (int i = 0; i < list_length(doubts) && tk_ms_until(deadline) > 0; i++)
	{
		TkRead		read = {.doubt = list_nth(doubts, i),.source = tk_open_reader(relay)};
		bool		is_planned = !tk_has_ranges(relay) || tk_attempt_read(note_horizon, &read);

		tk_commit_step();
		if (!is_planned || !tk_attempt_read(settle_doubt, &read))
			(void) tk_try_subtransaction(postpone_doubt, &read);
		tk_relay_commit();
	}
	return doubts != NIL;
}
