/*
 * whole_tables.c
 *	  Compares a table with its copy, and copies it again, at a meeting (meeting.c).
 *
 * A meeting gives an exact result however much the application writes.  A comparison needs only a snapshot of the
 * relay, so the stream goes on beside it.  New rows must be there before the next change is applied, so the stream
 * waits for them.  After a crash the table is still in doubt, and all is repeated.
 *
 * The source's snapshot doesn't hold for its catalog: a query goes by the present names and files.  So a result counts
 * only if the table's description is the same in the snapshot, and after the query while the table is still locked.
 */
#include "postgres.h"

#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/subtransaction.h"
#include "own_catalog/relay_copies.h"
#include "relay/computed_rows.h"
#include "relay/descriptions.h"
#include "relay/doubts.h"
#include "relay/entry.h"
#include "relay/first_rows.h"
#include "relay/meeting.h"
#include "relay/ranges/plans.h"
#include "relay/tap/apply_limit.h"
#include "relay/watch.h"
#include "relay/whole_tables.h"

/* The indexes of a table that was read in this time are built in less than a second. */
#define SHORT_READ_MS 100

#define HAS_NO_RANGES \
	"EXISTS (SELECT FROM kafka.relay_range r WHERE (r.\"table\", r.doubts) = (t.\"table\", t.doubts) AND key IS NULL)"

/* With this mark tk_take_turn() leaves the awaited transaction in the relay's state. */
#define MARK_POSTPONED \
	"UPDATE kafka.relay_table SET retry_at = now(), waits_for = NULL " \
	"WHERE \"table\" = ANY (ARRAY(SELECT \"table\" " \
	"FROM kafka.relay_table t WHERE doubt IS NOT NULL AND retry_at IS NULL AND " HAS_NO_RANGES \
	" FOR UPDATE SKIP LOCKED))"

/* If the connection goes silent, the source releases the table's lock by itself. */
#define BEGIN_ATTEMPT \
	"SAVEPOINT locked; SET LOCAL idle_in_transaction_session_timeout = '30s'; SET LOCAL constraint_exclusion = off"

/* Returns the shape and the file of a copy that has these digests, and whether it has generated columns. */
#define DESCRIBE_FITTING \
	"SELECT jsonb_build_array(d -> 'columns', d -> 'membership'), d -> 'file', d @? '$.columns.inputs.type()' " \
	"FROM (SELECT description FROM kafka.relay_table WHERE \"table\" = $1::oid) t (d) " \
	"WHERE kafka.relay_fits_read($1::oid, $2::jsonb)"

typedef struct Attempt
{
	TkDoubt    *doubt;			/* as of the meeting */
	const char *digests;		/* in the meeting's snapshot */
	const char *file;
	bool		is_query;		/* the rows come from a query, and not from a plain COPY */
	Snapshot	snapshot;
	int64		begun_us;
	bool		is_last;		/* of its meeting */
} Attempt;

static TkSource *reader;
static const Attempt *copied;	/* the table whose rows are being read */
static TkComputedRows *computed;	/* NULL: the source sends all columns of the present table */

/* differing: the copies that are known to differ, and otherwise the others */
static List *
list_attempts(const TkRelay *relay, bool differing)
{
	List	   *doubts = tk_list_doubts(relay, psprintf("difference %s %d AND %s ORDER BY retry_at NULLS FIRST, 1",
														differing ? ">" : "=", TK_COPY_SAME,
														HAS_NO_RANGES));
	ListCell   *lc;

	foreach(lc, doubts)
	{
		Attempt    *attempt = palloc0(sizeof(Attempt));

		attempt->doubt = lfirst(lc);
		attempt->is_last = lnext(doubts, lc) == NULL;
		lfirst(lc) = attempt;
	}
	return doubts;
}

/* Names code of the table's owner that could run with the relay's rights when a query is planned, or returns NULL. */
static const char *
find_untrusted_code(const TkDoubt *doubt)
{
	if (doubt->relay->role != NULL && doubt->relay->trusts_owners)
		return NULL;
	return tk_find_owners_code(tk_control, doubt->source_oid);
}

static void
refuse_owners_code(const TkDoubt *doubt)
{
	bool		is_ordinary = doubt->relay->role != NULL;
	const char *code = find_untrusted_code(doubt);

	if (code != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("reading the generated columns of table %s could run code of its owner in %s", doubt->name,
						code),
				 errhint("CALL kafka.alter_relay(%s, options => '{\"generated_columns\": false}') leaves such columns "
						 "out.%s", quote_literal_cstr(doubt->relay->name),
						 is_ordinary ? " The option \"trust_table_owners\": true allows the read." : "")));
}

static int
read_source_text(void *buffer, int least, int most)
{
	tk_watch_meeting();
	return tk_read_source_copy(reader, buffer, most);
}

/*
 * If the snapshot has other digests than the copy, the relay has yet to learn of a migration.  The plain form of COPY
 * plans no query and refuses a view, so it runs no code of the table's owner.  But it can't return generated columns.
 */
static void
begin_reading(Attempt *attempt)
{
	const TkDoubt *doubt = attempt->doubt;
	const char *name = doubt->name;
	List	   *columns = doubt->table.columns;
	const char *digests;
	TkTextRows	found;

	(void) tk_source_query(reader, BEGIN_ATTEMPT, TK_NO_ARGS);
	digests = tk_read_digests(reader, doubt->relay, doubt->source_oid);
	found = tk_relay_query(DESCRIBE_FITTING, TK_ARGS(doubt->copy_oid, digests));
	if (found.nrows == 0 || strcmp(tk_text_at(found, 0, 0), doubt->shape) != 0)
	{
		TK_SET_RELAY_STATE(survey, true);
		tk_raise_changed();
	}
	attempt->digests = digests;
	attempt->file = tk_text_at(found, 0, 1);
	attempt->is_query = tk_bool_at(found, 0, 2);
	if (tk_source_query(reader, psprintf("LOCK TABLE ONLY %s IN ACCESS SHARE MODE NOWAIT; "
										 "SELECT WHERE to_regclass(%s)::oid = %s", name, quote_literal_cstr(name),
										 doubt->source_oid), TK_NO_ARGS).nrows == 0)
		tk_raise_changed();
	computed = attempt->is_query && find_untrusted_code(doubt) != NULL ?
		tk_plan_computed_rows(&doubt->table, read_source_text, &columns) : NULL;
	if (computed != NULL)
		attempt->is_query = false;
	if (attempt->is_query)
	{
		refuse_owners_code(doubt);
		tk_begin_source_copy(reader, psprintf("COPY (SELECT %s FROM ONLY %s) TO STDOUT", tk_quote_names(columns), name));
	}
	else
		tk_begin_source_copy(reader, psprintf("COPY %s %s TO STDOUT", name,
											  columns == NIL ? "" : psprintf("(%s)", tk_quote_names(columns))));
}

static bool
has_changed_at_source(const Attempt *attempt)
{
	const char *digests = tk_read_digests(tk_control, attempt->doubt->relay, attempt->doubt->source_oid);

	return attempt->digests != NULL && (digests == NULL || strcmp(digests, attempt->digests) != 0);
}

static void
unlock_at_source(const Attempt *attempt)
{
	if (has_changed_at_source(attempt))
		tk_raise_changed();
	if (attempt->is_query)
		refuse_owners_code(attempt->doubt);
	(void) tk_source_query(reader, "ROLLBACK TO locked; RELEASE locked", TK_NO_ARGS);
}

static int
read_text(void *buffer, int least, int most)
{
	return computed != NULL ? tk_read_computed_rows(computed, buffer, most) : read_source_text(buffer, least, most);
}

/*
 * The copy is locked first.  If the source's table has had no DDL by the end of its query, then the copy has had none
 * since its snapshot either.  Returns false, so that the lock is released.
 */
static bool
compare_table(void *arg)
{
	Attempt    *attempt = (Attempt *) arg;
	TkDoubt    *doubt = attempt->doubt;
	TkChecksum	theirs;
	TkChecksum	ours;

	LockRelationOid(doubt->table.copy, AccessShareLock);
	begin_reading(attempt);
	theirs = tk_sum_copy_text(&doubt->table, read_text);
	unlock_at_source(attempt);
	PushActiveSnapshot(attempt->snapshot);
	ours = tk_sum_copy(&doubt->table, attempt->snapshot, tk_watch_meeting);
	PopActiveSnapshot();
	if (ours.rows != theirs.rows)
		doubt->difference = doubt->table.key != NIL && ours.keys == theirs.keys ? TK_COPY_VALUES : TK_COPY_CHANGES;
	return false;
}

/*
 * The supervisor keeps no watch while it builds the indexes, so it could not give way then.  Hence it first releases
 * the table's lock.  After a long read it releases the snapshot too, for which CREATE INDEX CONCURRENTLY would wait,
 * and leaves the remaining tables to the next meeting.
 */
static int
read_rows(void *buffer, int least, int most)
{
	int			len = copied != NULL ? read_text(buffer, least, most) : 0;

	if (len > 0 || copied == NULL)
		return len;
	unlock_at_source(copied);
	if (copied->is_last || tk_now_us() - copied->begun_us > SHORT_READ_MS * 1000)
		tk_close_source(reader);
	TK_FAILPOINT(RELAY_ROWS_READ);
	copied = NULL;
	return 0;
}

/* If ranges have written to the copy before the table lost its index, nothing tells which rows the stream has sent. */
static bool
copy_table(void *arg)
{
	Attempt    *attempt = (Attempt *) arg;
	TkDoubt    *doubt = attempt->doubt;
	Oid			relid = doubt->table.copy;
	const char *streamed;
	uint64		rows;

	LockRelationOid(relid, AccessExclusiveLock);
	doubt->had_wrong_rows = tk_has_fetched_ranges(relid) || tk_has_sent_placeholder(relid);
	streamed = doubt->first && !doubt->had_wrong_rows ? tk_list_streamed_rows(&doubt->table) : NULL;
	begin_reading(attempt);
	copied = attempt;
	rows = tk_replace_rows(relid, doubt->table.columns, read_rows);
	tk_subscribe_to_copy(doubt->relay->subscription, relid, true);
	if (!tk_settle_doubt(doubt, attempt->file, (int64) rows))
		tk_raise_changed();
	if (streamed != NULL && !tk_spare_streamed_rows(&doubt->table, streamed))
		tk_report_mended_copy(relid, TK_COPY_KEYS, false, doubt->lost, doubt->why);
	TK_FAILPOINT(RELAY_ROWS_STORED);
	return true;
}

/* After an error the source's transaction is of no more use, so the meeting ends. */
static bool
try_attempt(bool (*step) (void *arg), Attempt *attempt)
{
	attempt->begun_us = tk_now_us();
	attempt->doubt->error = tk_try_subtransaction(step, attempt);
	attempt->doubt->took_ms = (tk_now_us() - attempt->begun_us) / 1000;
	if (attempt->doubt->error != NULL)
		tk_end_meeting();
	return attempt->doubt->error == NULL;
}

static void
postpone(const Attempt *attempt)
{
	tk_postpone_doubt(attempt->doubt, has_changed_at_source(attempt));
}

/* The results are stored afterwards, because the apply worker may need a table's row meanwhile. */
static void
compare_tables(const List *attempts)
{
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	int			compared = 0;

	tk_set_gate(TK_GATE_OPEN);
	while (compared < list_length(attempts))
	{
		Attempt    *attempt = list_nth(attempts, compared++);

		attempt->snapshot = snapshot;
		if (!try_attempt(compare_table, attempt))
			break;
	}
	UnregisterSnapshot(snapshot);
	tk_end_meeting();
	TK_FAILPOINT(RELAY_COMPARED);
	for (int i = 0; i < compared; i++)
	{
		const Attempt *attempt = list_nth(attempts, i);
		const TkDoubt *doubt = attempt->doubt;

		if (doubt->error != NULL)
			postpone(attempt);
		else if (doubt->difference == TK_COPY_SAME)
			(void) tk_settle_doubt(doubt, attempt->file, 0);
		else
			tk_confirm_doubt(doubt);
		tk_relay_commit();
	}
}

static void
copy_tables(const List *attempts)
{
	const ListCell *lc;

	foreach(lc, attempts)
	{
		if (!try_attempt(copy_table, lfirst(lc)))
			postpone(lfirst(lc));
		tk_relay_commit();
		if (!tk_is_source_open(reader))
			break;
	}
}

bool
tk_mend_whole_tables(const TkRelay *relay, bool is_awaited)
{
	bool		has_worked = false;

	for (int differing = 0; differing < 2; differing++)
	{
		bool		is_needed = list_attempts(relay, differing) != NIL;

		tk_relay_commit();
		if (!is_needed)
			continue;
		has_worked = true;
		if (is_awaited && tk_is_meeting_deferred())
		{
			(void) tk_relay_query(MARK_POSTPONED, TK_NO_ARGS);
			break;
		}
		reader = is_awaited ? tk_meet_or_defer(relay) : tk_meet_source(relay);
		if (reader != NULL)
			(differing ? copy_tables : compare_tables) (list_attempts(relay, differing));
		tk_end_meeting();
	}
	return has_worked;
}
