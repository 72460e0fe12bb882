/*
 * reads.c
 *	  Reads from the source in a short transaction, and stores or compares the result.  "Ranges" in ../README has the
 *	  argument.
 */
#include "postgres.h"

#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/process.h"
#include "registry/read_rate.h"
#include "relay/copy_rows.h"
#include "relay/descriptions.h"
#include "relay/ranges/applied.h"
#include "relay/ranges/fetch.h"
#include "relay/ranges/plans.h"
#include "relay/ranges/reads.h"
#include "relay/watch.h"
#include "tables/leaves.h"

/* How long a read waits at first for the source's queries to see what the relay has applied */
#define LEAST_PATIENCE_MS 200
#define MOST_PATIENCE_MS 12800

/*
 * The lock comes before the snapshot, which hence has the table's present columns and file.  If the connection goes
 * silent, the source releases both by itself.
 */
#define BEGIN_READ \
	"BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ; %s SET LOCAL lock_timeout = 100; " \
	"SET LOCAL idle_in_transaction_session_timeout = '10s'; SET LOCAL enable_seqscan = off; " \
	"SET LOCAL enable_bitmapscan = off; SET LOCAL enable_sort = off; SET LOCAL work_mem = '32MB'; " \
	"SET LOCAL enable_tidscan = on; SET LOCAL enable_indexscan = on; SET LOCAL constraint_exclusion = off; " \
	"LOCK TABLE ONLY %s IN ACCESS SHARE MODE NOWAIT; %s %s SELECT pg_current_snapshot(), pg_is_in_recovery()"

/* The rollback undoes what code of the table's owner has set, before the next statement of this transaction. */
#define FIND_BOUNDS "SAVEPOINT bounds; %s %s; ROLLBACK TO bounds"

/* A read whose transaction is open at the source */
typedef struct OpenRead
{
	const char *time_limit;		/* a statement that must come before the query */
	const char *query;
	const char *end;			/* the statements that must follow it */
	bool		has_place;		/* each row is followed by its place or its age */
} OpenRead;

/* Until the stream has passed a fetch, the copy may be ahead of any transaction. */
#define AHEAD_OF_ALL "FFFFFFFF/FFFFFFFF"

static TkRead *fetching;
static StringInfo received;

void
tk_watch_reads(void)
{
	(void) tk_collect_applied();
	tk_keep_watch();
}

/* Completes "until" in the request, for this range and the next ones. */
static void
find_bounds(TkRead *read, const char *time_limit)
{
	const char *query = tk_text_at(tk_relay_query("SELECT kafka.relay_compose_bounds($1::jsonb)", TK_ARGS(read->plan)),
								   0, 0);
	TkTextRows	found = tk_source_query(read->source, psprintf(FIND_BOUNDS, time_limit, query), TK_NO_ARGS);

	read->request = tk_text_at(tk_relay_query("SELECT $1::jsonb || jsonb_build_object('until', $2::text[])",
											  TK_ARGS(read->request, tk_text_at(found, 0, 0))), 0, 0);
	(void) tk_source_query(read->source, tk_compose_arguments(read->request, NULL), TK_NO_ARGS);
}

/* A meeting's snapshot is older than the read's lock, and a query goes by the table's present columns and file. */
static bool
has_changed_since_meeting(const TkRead *read)
{
	const char *digests;

	if (read->meeting == NULL)
		return false;
	digests = tk_read_digests(tk_control, read->doubt->relay, read->doubt->source_oid);
	return digests == NULL || strcmp(digests, read->digests) != 0;
}

/*
 * Begins a transaction that has locked the table, and sees the first "applied" transactions of the relay.  A meeting's
 * snapshot may lack the table's newer indexes, so these get a check of their own.
 */
static void
begin_transaction(TkRead *read, const TkPlanChecks *checks, int applied)
{
	static int	patience_ms = LEAST_PATIENCE_MS;
	int64		deadline = tk_deadline_in(patience_ms);
	const char *import = read->meeting == NULL ? "" :
	psprintf("SET TRANSACTION SNAPSHOT %s;", quote_literal_cstr(read->meeting));
	const char *sql = psprintf(BEGIN_READ, import, checks->name, checks->after_lock,
							   tk_compose_arguments(read->request, read->asked));

	if (read->meeting != NULL)
		(void) tk_source_query(read->source, checks->after_lock, TK_NO_ARGS);
	for (;;)
	{
		int64		begun_us = tk_now_us();
		TkTextRows	begun = tk_source_query(read->source, sql, TK_NO_ARGS);

		read->took_ms = (begun_us - tk_now_us()) / 1000;
		read->seen = DirectFunctionCall1(pg_snapshot_in, CStringGetDatum(tk_text_at(begun, 0, 0)));
		read->is_of_standby = tk_bool_at(begun, 0, 1);
		if (read->gaps != tk_count_applied_gaps())
			tk_raise_changed();
		if (tk_sees_applied(read->seen, applied))
			break;
		(void) tk_source_query(read->source, "ROLLBACK", TK_NO_ARGS);
		if (tk_ms_until(deadline) == 0)
		{
			patience_ms = Min(2 * patience_ms, MOST_PATIENCE_MS);
			tk_raise_changed();
		}
		tk_nap(TK_TICK_MS / 20);
	}
	patience_ms = LEAST_PATIENCE_MS;
}

/* Returns the query for the read's request, and sets read->types.  Raises an error unless the table fits its copy. */
static const char *
compose_query(TkRead *read)
{
	TkTextRows	composed = tk_relay_query("SELECT * FROM kafka.relay_compose_read($1::oid, $2::jsonb, "
										  "$3::jsonb || $4::jsonb, $5::jsonb)",
										  TK_ARGS(read->doubt->copy_oid, read->plan, read->request,
												  read->asked != NULL ? "{\"keys\": true}" : "{}", read->digests));

	read->types = NIL;
	for (char *next = tk_text_at(composed, 0, 1); *next != '\0';)
		read->types = lappend_oid(read->types, (Oid) strtoul(next, &next, 10));
	return tk_text_at(composed, 0, 0);
}

/* Makes all steps of a read that come before its query.  A single row may take any time. */
static OpenRead
open_read(TkRead *read, int applied)
{
	TkPlanChecks checks = tk_compose_plan_checks(read->plan, read->request);
	TkTextRows	asks = tk_relay_query("SELECT q ->> 'limit' = '1', q ?| '{blocks, ages}', q -> 'until' @> 'null' "
									  "FROM CAST($1 AS jsonb) q", TK_ARGS(read->request));
	OpenRead	open = {.end = psprintf("ROLLBACK; %s", checks.after_rollback),.has_place = tk_bool_at(asks, 0, 1)};

	open.time_limit = tk_bool_at(asks, 0, 0) ? "" : "SET LOCAL statement_timeout = 750;";
	begin_transaction(read, &checks, applied);
	read->digests = tk_read_digests(read->source, read->doubt->relay, read->doubt->source_oid);
	if (read->digests == NULL || has_changed_since_meeting(read))
		tk_raise_changed();
	if (tk_bool_at(asks, 0, 2))
		find_bounds(read, open.time_limit);
	open.query = compose_query(read);
	return open;
}

/* Begins to receive rows that won't be stored. */
static void
begin_binary_copy(TkRead *read, const OpenRead *open)
{
	const char *copy = tk_compose_binary_copy(open->query, read->types, open->has_place);

	tk_begin_source_copy(read->source, psprintf("%s %s; %s", open->time_limit, copy, open->end));
}

List *
tk_list_fitting_columns(const TkRead *read)
{
	TkTextRows	found = tk_relay_query("SELECT " TK_COLUMN_NAMES " FROM kafka.relay_table "
									   "WHERE \"table\" = $1::oid AND doubts = $3::bigint "
									   "AND kafka.relay_fits_read(\"table\", $2::jsonb)",
									   TK_ARGS(read->doubt->copy_oid, read->digests, read->doubt->count));

	if (found.nrows == 0)
		tk_raise_changed();
	return tk_split_names(tk_text_at(found, 0, 0));
}

static int
read_text(void *buffer, int least, int most)
{
	int			len = tk_read_source_copy(fetching->source, buffer, most);

	fetching->bytes += len;
	tk_watch_reads();
	return len;
}

/* If a failover takes back rows of a range, their keys are still noted, and so these rows are fetched again. */
void
tk_fetch_rows(TkRead *read)
{
	Oid			copy = read->doubt->table.copy;
	bool		may_skip = tk_bool_at(tk_relay_query("SELECT $1::jsonb ? 'may_skip'", TK_ARGS(read->request)), 0, 0);
	OpenRead	open;
	TkTextRows	noted;
	TkFetched	fetched;
	List	   *columns;
	int64		begun_us;

	tk_lock_out_ranges(copy, ExclusiveLock);
	if (!ConditionalLockRelationOid(copy, RowExclusiveLock))
		tk_raise_changed();
	open = open_read(read, tk_collect_applied());
	columns = tk_list_fitting_columns(read);
	begun_us = tk_now_us();
	fetching = read;
	tk_begin_source_copy(read->source, psprintf("%s COPY (%s) TO STDOUT; %s", open.time_limit, open.query, open.end));
	PushActiveSnapshot(GetTransactionSnapshot());
	fetched = tk_store_fetched_rows(copy, columns, read->asked != NULL, may_skip, read_text);
	PopActiveSnapshot();
	tk_count_read_bytes(read->bytes, begun_us);
	TK_FAILPOINT(RELAY_RANGE_FETCHED);
	noted = tk_relay_query("UPDATE kafka.relay_range SET ahead_until = $2::pg_lsn WHERE \"table\" = $1::oid RETURNING "
						   "jsonb_strip_nulls(jsonb_build_object('rows', $3::bigint, 'last', $4::text[], "
						   "'difference', $5::integer)), "
						   "$6::text[] || array_remove(ARRAY[kafka.relay_queue_keys(\"table\", 'f', $7::text[])], "
						   "NULL)",
						   TK_ARGS(read->doubt->copy_oid, AHEAD_OF_ALL,
								   psprintf(INT64_FORMAT, fetched.rows), fetched.last,
								   fetched.has_displaced ? psprintf("%d", TK_COPY_KEYS) : NULL, read->notes,
								   fetched.keys));
	read->verdict = tk_text_at(noted, 0, 0);
	read->notes = tk_text_at(noted, 0, 1);
	read->took_ms += (tk_now_us() - begun_us) / 1000;
}

void
tk_read_rows(TkRead *read, Relation copy, int applied, TkTakeRow take, void *arg)
{
	OpenRead	open = open_read(read, applied);
	List	   *columns = tk_list_fitting_columns(read);
	int64		begun_us = tk_now_us();

	fetching = read;
	begin_binary_copy(read, &open);
	PushActiveSnapshot(GetTransactionSnapshot());
	read->place = tk_parse_binary_rows(copy, columns, read->types, read_text, take, arg);
	PopActiveSnapshot();
	tk_count_read_bytes(read->bytes, begun_us);
	read->took_ms += (tk_now_us() - begun_us) / 1000;
}

StringInfo
tk_receive_rows(TkRead *read)
{
	OpenRead	open = open_read(read, PG_INT32_MAX);
	int64		begun_us = tk_now_us();
	StringInfo	text = makeStringInfo();
	char		buffer[BLCKSZ];
	int			len;

	tk_forget_applied(read->seen);
	begin_binary_copy(read, &open);
	while ((len = tk_read_source_copy(read->source, buffer, sizeof(buffer))) > 0)
		appendBinaryStringInfo(text, buffer, len);
	read->bytes = text->len;
	tk_count_read_bytes(read->bytes, begun_us);
	read->took_ms += (tk_now_us() - begun_us) / 1000;
	return text;
}

static int
read_received(void *buffer, int least, int most)
{
	int			len = Min(most, received->len - received->cursor);

	memcpy(buffer, received->data + received->cursor, len);
	received->cursor += len;
	return len;
}

void
tk_parse_received_rows(TkRead *read, Relation copy, StringInfo text, TkTakeRow take, void *arg)
{
	received = text;
	read->place = tk_parse_binary_rows(copy, tk_list_fitting_columns(read), read->types, read_received, take, arg);
}

void
tk_list_hashes(TkRead *read, int applied)
{
	OpenRead	open;
	TkTextRows	listed;
	int64		begun_us;

	read->file = tk_file_of_table(read->doubt->table.copy);
	open = open_read(read, applied);
	begun_us = tk_now_us();
	listed = tk_source_query(read->source, psprintf("%s %s; %s", open.time_limit, open.query, open.end), TK_NO_ARGS);
	read->took_ms += (tk_now_us() - begun_us) / 1000;
	read->bytes = tk_int_at(listed, 0, 1);
	read->keys = tk_text_at(listed, 0, 2);
	read->hashes = tk_text_at(listed, 0, 3);
	tk_count_read_bytes(read->bytes, begun_us);
}

/* A snapshot doesn't hold for a TRUNCATE or a migration of the copy, and these show in its file or its description. */
void
tk_compare_hashes(TkRead *read)
{
	int64		begun_us = tk_now_us();
	Snapshot	snapshot;
	TkTextRows	found;

	LockRelationOid(read->doubt->table.copy, AccessShareLock);
	(void) tk_list_fitting_columns(read);
	snapshot = tk_translate_snapshot(read->seen);
	if (read->file != tk_file_of_table(read->doubt->table.copy) || read->gaps != tk_count_applied_gaps())
		tk_raise_changed();
	found = tk_relay_query_as_of(snapshot, "SELECT * FROM kafka.relay_compare_rows($1::oid, $2::jsonb || "
								 "jsonb_strip_nulls(jsonb_build_object('keys', $3)), $4::text[], $5::bigint[])",
								 TK_ARGS(read->doubt->copy_oid, read->request, read->asked, read->keys, read->hashes));
	UnregisterSnapshot(snapshot);
	read->verdict = tk_text_at(found, 0, 0);
	read->differing = tk_text_at(found, 0, 1);
	read->suspects = tk_text_at(found, 0, 2);
	read->took_ms = Max(read->took_ms, (tk_now_us() - begun_us) / 1000);
}
