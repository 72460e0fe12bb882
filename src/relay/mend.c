/*
 * mend.c
 *	  The answer to whatever the stream can't give: compare, and copy again.
 *
 * Both happen at a meeting (meeting.c), and so have an exact result however much the application writes.  A comparison
 * needs only a snapshot of the relay, so the stream goes on beside it.  New rows must be there before the next change
 * is applied, so the stream waits for them.  After a crash the table is still in doubt, and all is repeated.
 *
 * The source's snapshot doesn't hold for its catalog: a query goes by the present names and files.  So a result counts
 * only if the table's description is the same in the snapshot, and after the query while the table is still locked.
 */
#include "postgres.h"

#include "access/xact.h"
#include "mb/pg_wchar.h"
#include "nodes/value.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/varlena.h"

#include "relay/as_owner.h"
#include "relay/checksum.h"
#include "relay/copies.h"
#include "relay/entry.h"
#include "relay/first_rows.h"
#include "relay/meeting.h"
#include "relay/mend.h"
#include "relay/source.h"
#include "relay/tap/gate.h"
#include "relay/trouble.h"
#include "relay/watch.h"
#include "server/catalog/catalog.h"
#include "server/catalog/members.h"
#include "server/failpoint.h"
#include "server/pg_compat.h"
#include "server/runtime/clock.h"
#include "server/subtransaction.h"

/* A table that DDL has locked or changed is tried again soon, and one that has failed later. */
#define BUSY_RETRY_MS 500
#define FAILURE_RETRY_MS TK_PAUSE(10000)

/* The indexes of a table that was read in this time are built in less than a second. */
#define SHORT_READ_MS 100

/* $1: whether copies are listed that are known to differ.  Without an index, all columns identify a row. */
#define LIST_DOUBTED \
	"SELECT \"table\"::oid, source_oid, doubts, doubt, difference, NOT filled, lost, " \
	"jsonb_build_array(description -> 'columns', description -> 'membership'), " \
	"(SELECT kafka.relay_list_names(jsonb_agg(c -> 'name')) FROM jsonb_array_elements(description -> 'columns') c), " \
	"kafka.relay_list_names(coalesce(description -> 'identity_index', description -> 'primary_key') -> 'columns') " \
	"FROM kafka.relay_table WHERE doubt IS NOT NULL AND obstacle IS NULL AND (difference > 0) = $1::boolean " \
	"AND description ? 'membership' AND coalesce(retry_at <= clock_timestamp(), true) ORDER BY retry_at NULLS FIRST, 1"

#define DIGEST_OF(table) "(SELECT string_agg(d ->> 'digest', '') FROM kafka_relay_NAME.describe_table(" table ") d)"

/* If the connection goes silent, the source releases the table's lock by itself. */
#define DESCRIBE_IN_SNAPSHOT \
	"SAVEPOINT locked; SET LOCAL idle_in_transaction_session_timeout = '30s'; " \
	"SELECT format('%%I.%%I', d ->> 'schema', d ->> 'name'), " DIGEST_OF("%1$s") ", d -> 'file', " \
	"getdatabaseencoding(), " \
	"jsonb_build_array(d -> 'columns', d -> 'membership') " \
	"FROM kafka_relay_NAME.describe_table(%1$s) d WHERE d ->> 'is' = 'table'"

/* A copy that is in doubt, as of the meeting */
typedef struct Doubt
{
	const TkRelay *relay;
	Oid			relid;
	const char *source_oid;
	const char *count;			/* of its doubts so far */
	const char *why;
	TkCopyDifference difference;
	bool		first;
	bool		lost;
	const char *shape;			/* the parts of its description on which rows depend */
	TkSummedTable table;

	/* What the source says */
	const char *name;
	const char *digest;
	const char *file;

	/* The attempt */
	Snapshot	snapshot;
	const ErrorData *error;
	int64		begun_us;
	int64		took_ms;
	bool		is_last;		/* of its meeting */
} Doubt;

static TkSource *reader;
static const Doubt *copied;		/* the table whose rows are being read */

/* Returns a List of String. */
static List *
split_names(char *quoted)
{
	List	   *names = NIL;
	ListCell   *lc;

	if (quoted != NULL)
		(void) SplitIdentifierString(quoted, ',', &names);
	foreach(lc, names)
		lfirst(lc) = makeString(lfirst(lc));
	return names;
}

static List *
list_doubts(const TkRelay *relay, bool differing)
{
	TkTextRows	rows = tk_relay_query(LIST_DOUBTED, TK_ARGS(differing ? "true" : "false"));
	List	   *doubts = NIL;

	for (int i = 0; i < rows.nrows; i++)
	{
		Doubt	   *doubt = palloc0(sizeof(Doubt));

		*doubt = (Doubt)
		{
			.relay = relay,.relid = (Oid) tk_int_at(rows, i, 0),.source_oid = tk_text_at(rows, i, 1),
				.count = tk_text_at(rows, i, 2),.why = tk_text_at(rows, i, 3),.difference = tk_int_at(rows, i, 4),
				.first = tk_bool_at(rows, i, 5),.lost = tk_bool_at(rows, i, 6),.shape = tk_text_at(rows, i, 7)
		};
		doubt->table.columns = split_names(tk_text_at(rows, i, 8));
		doubt->table.key = split_names(tk_text_at(rows, i, 9));
		doubt->table.copy = doubt->relid;
		doubts = lappend(doubts, doubt);
	}
	return doubts;
}

pg_noreturn static void
raise_changed(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("the table has changed at the source")));
}

/* If the snapshot has another description than the copy, an event trigger has missed a command. */
static void
lock_at_source(Doubt *doubt)
{
	TkTextRows	found = tk_ask_source(reader, doubt->relay, psprintf(DESCRIBE_IN_SNAPSHOT, doubt->source_oid),
									  TK_NO_ARGS);

	if (found.nrows == 0 || strcmp(tk_text_at(found, 0, 4), doubt->shape) != 0)
	{
		TK_SET_RELAY_STATE(survey, true);
		raise_changed();
	}
	doubt->name = tk_text_at(found, 0, 0);
	doubt->digest = tk_text_at(found, 0, 1);
	doubt->file = tk_text_at(found, 0, 2);
	doubt->table.has_our_encoding = strcmp(tk_text_at(found, 0, 3), GetDatabaseEncodingName()) == 0;
	if (tk_source_query(reader, psprintf("LOCK TABLE ONLY %s IN ACCESS SHARE MODE NOWAIT; "
										 "SELECT WHERE to_regclass(%s)::oid = %s", doubt->name,
										 quote_literal_cstr(doubt->name), doubt->source_oid), TK_NO_ARGS).nrows == 0)
		raise_changed();
}

static bool
has_changed_at_source(const Doubt *doubt)
{
	const char *digest = tk_text_at(tk_ask_source(tk_control, doubt->relay, "SELECT " DIGEST_OF("$1"),
												  TK_ARGS(doubt->source_oid)),
									0, 0);

	return doubt->digest != NULL && (digest == NULL || strcmp(digest, doubt->digest) != 0);
}

static void
unlock_at_source(const Doubt *doubt)
{
	if (has_changed_at_source(doubt))
		raise_changed();
	(void) tk_source_query(reader, "ROLLBACK TO locked; RELEASE locked", TK_NO_ARGS);
}

/* This form of COPY plans no query and refuses a view, so it runs no code of the table's owner. */
static void
begin_reading(const Doubt *doubt)
{
	const char *columns = doubt->table.columns != NIL ? psprintf("(%s)", tk_quote_names(doubt->table.columns)) : "";

	tk_begin_source_copy(reader, psprintf("COPY %s %s TO STDOUT", doubt->name, columns));
}

static int
read_text(void *buffer, int least, int most)
{
	tk_watch_meeting();
	return tk_read_source_copy(reader, buffer, most);
}

/* If the table's owner can't compute the sums, all rows have to cross the network. */
static TkChecksum
sum_at_source(const Doubt *doubt)
{
	const char *query = tk_select_as_owner(reader, tk_control, doubt->source_oid, tk_make_sum_targets(&doubt->table),
										   "of_rows numeric, of_keys numeric");
	TkChecksum	sum = {0};
	TkTextRows	sums;

	if (query == NULL)
	{
		begin_reading(doubt);
		return tk_sum_copy_text(&doubt->table, read_text);
	}
	sums = tk_source_query(reader, query, TK_NO_ARGS);
	if (tk_text_at(sums, 0, 0) == NULL || tk_text_at(sums, 0, 1) == NULL)
		elog(ERROR, "the source has returned no checksum");
	sum.rows = strtoull(tk_text_at(sums, 0, 0), NULL, 10);
	sum.keys = strtoull(tk_text_at(sums, 0, 1), NULL, 10);
	return sum;
}

/*
 * The copy is locked first.  If the source's table has had no DDL by the end of its query, then the copy has had none
 * since its snapshot either.  Returns false, so that the lock is released.
 */
static bool
compare_table(void *arg)
{
	Doubt	   *doubt = (Doubt *) arg;
	TkChecksum	theirs;
	TkChecksum	ours;

	LockRelationOid(doubt->relid, AccessShareLock);
	lock_at_source(doubt);
	theirs = sum_at_source(doubt);
	unlock_at_source(doubt);
	PushActiveSnapshot(doubt->snapshot);
	ours = tk_sum_copy(&doubt->table, doubt->snapshot, tk_watch_meeting);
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
static void
finish_reading(const Doubt *doubt)
{
	unlock_at_source(doubt);
	if (doubt->is_last || tk_now_us() - doubt->begun_us > SHORT_READ_MS * 1000)
		tk_close_source(reader);
	TK_FAILPOINT(RELAY_ROWS_READ);
}

static int
read_rows(void *buffer, int least, int most)
{
	int			len;

	if (copied == NULL)
		return 0;
	len = read_text(buffer, least, most);
	if (len == 0)
	{
		finish_reading(copied);
		copied = NULL;
	}
	return len;
}

/* Nothing is settled if the apply worker has raised another doubt since the meeting. */
static bool
settle_doubt(const Doubt *doubt)
{
	if (tk_relay_query("UPDATE kafka.relay_table SET doubt = NULL, difference = 0, filled = true, lost = false, "
					   "failure = NULL, "
					   "retry_at = NULL, description = jsonb_set(description, '{file}', $3::jsonb) "
					   "WHERE \"table\" = $1::oid AND doubts = $2::bigint RETURNING true",
					   TK_ARGS(psprintf("%u", doubt->relid), doubt->count, doubt->file)).nrows == 0)
		return false;
	tk_report_mended_copy(doubt->relid, doubt->difference, doubt->first, doubt->lost, doubt->why);
	tk_review_copy(doubt->relid);
	return true;
}

static bool
copy_table(void *arg)
{
	Doubt	   *doubt = (Doubt *) arg;
	const char *streamed;
	uint64		rows;

	LockRelationOid(doubt->relid, AccessExclusiveLock);
	streamed = doubt->first ? tk_list_streamed_rows(&doubt->table) : NULL;
	lock_at_source(doubt);
	begin_reading(doubt);
	copied = doubt;
	rows = tk_replace_rows(doubt->relid, doubt->table.columns, read_rows);
	tk_subscribe_to_copy(doubt->relay->subscription, doubt->relid, true);
	if (!settle_doubt(doubt))
		raise_changed();
	if (streamed != NULL && !tk_spare_streamed_rows(&doubt->table, streamed))
		tk_report_mended_copy(doubt->relid, TK_COPY_KEYS, false, doubt->lost, doubt->why);
	TK_FAILPOINT(RELAY_ROWS_STORED);
	ereport(LOG,
			(errmsg("relay \"%s\" has copied table %s, because %s; rows: " UINT64_FORMAT, doubt->relay->name,
					tk_qualified_name(doubt->relid), doubt->why, rows)));
	return true;
}

/* After an error the source's transaction is of no more use, so the meeting ends. */
static bool
attempt(bool (*step) (void *arg), Doubt *doubt)
{
	doubt->begun_us = tk_now_us();
	doubt->error = tk_try_subtransaction(step, doubt);
	doubt->took_ms = (tk_now_us() - doubt->begun_us) / 1000;
	if (doubt->error != NULL)
		tk_end_meeting();
	return doubt->error == NULL;
}

/* DDL was in the way, or the connection was cut. */
static bool
is_passing(const Doubt *doubt)
{
	int			code = doubt->error->sqlerrcode;

	return code == ERRCODE_LOCK_NOT_AVAILABLE || code == ERRCODE_IDLE_IN_TRANSACTION_SESSION_TIMEOUT ||
		tk_is_passing_error(code) || has_changed_at_source(doubt);
}

/* The stream has waited for a failed copy, so the next try comes only after ten times as long. */
static void
postpone(const Doubt *doubt)
{
	int			code = doubt->error->sqlerrcode;
	bool		is_busy = is_passing(doubt);
	const char *cause = ERRCODE_TO_CATEGORY(code) == ERRCODE_DATA_EXCEPTION ? "a value does not fit its column" :
	doubt->error->message;
	const char *failure = is_busy ? NULL : psprintf("table %s can't be copied: %s", tk_qualified_name(doubt->relid),
													cause);

	if (failure != NULL)
		ereport(LOG, (errmsg("relay \"%s\": %s", doubt->relay->name, failure)));
	(void) tk_relay_query("UPDATE kafka.relay_table SET failure = $2, retry_at = clock_timestamp() + $3::bigint * "
						  "interval '1ms' "
						  "WHERE \"table\" = $1::oid",
						  TK_ARGS(psprintf("%u", doubt->relid), failure,
								  psprintf(INT64_FORMAT, is_busy ? Max(BUSY_RETRY_MS, doubt->took_ms) :
										   Max(FAILURE_RETRY_MS, 10 * doubt->took_ms))));
	tk_review_copy(doubt->relid);
}

/* The results are stored afterwards, because the apply worker may need a table's row meanwhile. */
static void
compare_tables(const TkRelay *relay)
{
	List	   *doubts = list_doubts(relay, false);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	int			compared = 0;

	tk_set_gate(TK_GATE_OPEN);
	while (compared < list_length(doubts))
	{
		Doubt	   *doubt = list_nth(doubts, compared++);

		doubt->snapshot = snapshot;
		if (!attempt(compare_table, doubt))
			break;
	}
	UnregisterSnapshot(snapshot);
	tk_end_meeting();
	TK_FAILPOINT(RELAY_COMPARED);
	for (int i = 0; i < compared; i++)
	{
		const Doubt *doubt = list_nth(doubts, i);

		if (doubt->error != NULL)
			postpone(doubt);
		else if (doubt->difference == TK_COPY_SAME)
			(void) settle_doubt(doubt);
		else
			(void) tk_relay_query("SELECT kafka.relay_doubt(ARRAY[$1::oid], $2, $3::integer)",
								  TK_ARGS(psprintf("%u", doubt->relid), doubt->why, psprintf("%d", doubt->difference)));
		tk_relay_commit();
	}
}

static void
copy_tables(const TkRelay *relay)
{
	List	   *doubts = list_doubts(relay, true);
	ListCell   *lc;

	foreach(lc, doubts)
	{
		Doubt	   *doubt = lfirst(lc);

		doubt->is_last = doubt == llast(doubts);
		if (!attempt(copy_table, doubt))
			postpone(doubt);
		tk_relay_commit();
		if (!tk_is_source_open(reader))
			break;
	}
}

static void
prepare_comparisons(TkSource *source)
{
	TkTextRows	tables = tk_relay_query("SELECT ARRAY(SELECT source_oid FROM kafka.relay_table "
										"WHERE doubt IS NOT NULL AND difference = 0)", TK_NO_ARGS);

	tk_relay_commit();
	tk_prepare_reads_as_owner(source, tk_text_at(tables, 0, 0));
}

bool
tk_mend_copies(const TkRelay *relay)
{
	bool		has_worked = false;

	for (int differing = 0; differing < 2; differing++)
	{
		bool		is_needed = list_doubts(relay, differing) != NIL;

		tk_relay_commit();
		if (!is_needed)
			continue;
		has_worked = true;
		reader = tk_meet_source(relay, differing ? NULL : prepare_comparisons);
		if (reader != NULL && differing)
			copy_tables(relay);
		else if (reader != NULL)
			compare_tables(relay);
		tk_end_meeting();
	}
	return has_worked;
}
