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
#include "relay/ranges/reads.h"
#include "relay/source.h"
#include "relay/watch.h"
#include "tables/leaves.h"

/* How long a read waits at first for the source's queries to see what the relay has applied */
#define LEAST_PATIENCE_MS 200
#define MOST_PATIENCE_MS 12800

#define REQUEST "'kafka_relay.request'"
#define SET_REQUEST(request, keys) \
	"set_config(" REQUEST ", (" request " || jsonb_strip_nulls(jsonb_build_object('keys', " keys "::text)))::text, " \
	"true) IS NULL"

/*
 * The lock comes before the snapshot, which hence has the table's present columns and file.  If the connection goes
 * silent, the source releases both by itself.  A single row may take any time.
 *
 * pg_stat_statements keeps the literals of a COPY, so each read would get an entry there, with its keys.  A read
 * therefore takes its request from a setting.
 */
#define BEGIN_READ \
	"BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ; %s SET LOCAL lock_timeout = 100; " \
	"SET LOCAL idle_in_transaction_session_timeout = '10s'; SET LOCAL enable_seqscan = off; " \
	"SET LOCAL enable_bitmapscan = off; SET LOCAL enable_sort = off; SET LOCAL work_mem = '32MB'; " \
	"SET LOCAL enable_tidscan = on; SET LOCAL enable_indexscan = on; LOCK TABLE ONLY %s IN ACCESS SHARE MODE NOWAIT; " \
	"SELECT b.snapshot, b.digests, b.call, b.rest, q -> 'until' @> 'null', q ?| '{blocks, ages}', " \
	"array_to_string(ARRAY(SELECT atttypid FROM pg_attribute JOIN %s.list_read_columns(relid) ON number = attnum " \
	"WHERE attrelid = relid ORDER BY attnum), ' '), " \
	"set_config('statement_timeout', CASE q ->> 'limit' WHEN '1' THEN '0' ELSE '750' END, true), " \
	SET_REQUEST("q", "%s") " " \
	"FROM (VALUES (%s::jsonb, %s::oid)) v (q, relid), %s.begin_read(relid, %s::jsonb ->> 'reader', q) b"

/* The columns of BEGIN_READ */
enum
{
	SNAPSHOT, DIGESTS, CALL, REST_OF_CALL, LACKS_BOUNDS, HAS_PLACE, TYPES
};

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

/*
 * Completes "until" in the request, for the next ranges.  The code of the table's owner may have changed settings by
 * then, and the next statement of this transaction relies on two of them.
 */
static void
find_bounds(TkRead *read, const char *call)
{
	const char *sql = psprintf("SELECT $1::jsonb || to_jsonb(r), " SET_REQUEST("$1::jsonb || to_jsonb(r)", "$2") ", "
							   "set_config('search_path', 'pg_catalog, pg_temp', true) "
							   "FROM %s$1::jsonb || '{\"bounds\": true}', NULL::%s[]) r (until text[])",
							   call, read->doubt->name);

	read->request = tk_text_at(tk_source_query(read->source, sql, TK_ARGS(read->request, read->asked)), 0, 0);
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

/* Returns the answer of begin_read(), in a transaction that sees the first "applied" transactions of the relay. */
static TkTextRows
begin_read(TkRead *read, int applied)
{
	static int	patience_ms = LEAST_PATIENCE_MS;
	int64		deadline = tk_deadline_in(patience_ms);
	const char *request = read->asked == NULL ? read->request : psprintf("{\"keys\": \"\", %s", read->request + 1);
	const char *import = read->meeting == NULL ? "" :
	psprintf("SET TRANSACTION SNAPSHOT %s;", quote_literal_cstr(read->meeting));
	const char *sql = psprintf(BEGIN_READ, import, read->doubt->name, read->doubt->relay->prefix,
							   read->asked != NULL ? quote_literal_cstr(read->asked) : "NULL",
							   quote_literal_cstr(request), read->doubt->source_oid, read->doubt->relay->prefix,
							   quote_literal_cstr(read->plan));

	for (;;)
	{
		int64		begun_us = tk_now_us();
		TkTextRows	begun = tk_source_query(read->source, sql, TK_NO_ARGS);

		read->took_ms = (begun_us - tk_now_us()) / 1000;
		read->seen = DirectFunctionCall1(pg_snapshot_in, CStringGetDatum(tk_text_at(begun, 0, SNAPSHOT)));
		read->digests = tk_text_at(begun, 0, DIGESTS);
		if (read->gaps != tk_count_applied_gaps() || has_changed_since_meeting(read))
			tk_raise_changed();
		if (tk_sees_applied(read->seen, applied))
		{
			patience_ms = LEAST_PATIENCE_MS;
			if (tk_bool_at(begun, 0, LACKS_BOUNDS))
				find_bounds(read, tk_text_at(begun, 0, CALL));
			return begun;
		}
		(void) tk_source_query(read->source, "ROLLBACK", TK_NO_ARGS);
		if (tk_ms_until(deadline) == 0)
		{
			patience_ms = Min(2 * patience_ms, MOST_PATIENCE_MS);
			tk_raise_changed();
		}
		tk_nap(TK_TICK_MS / 20);
	}
}

static char *
make_query(TkTextRows begun)
{
	return psprintf("SELECT r.* FROM %scurrent_setting(" REQUEST ")::jsonb%s", tk_text_at(begun, 0, CALL),
					tk_text_at(begun, 0, REST_OF_CALL));
}

/* Begins to receive rows that won't be stored. */
static void
begin_binary_copy(TkRead *read, TkTextRows begun)
{
	const char *copy;

	read->types = NIL;
	for (char *next = (char *) tk_text_at(begun, 0, TYPES); *next != '\0';)
		read->types = lappend_oid(read->types, (Oid) strtoul(next, &next, 10));
	copy = tk_compose_binary_copy(make_query(begun), read->types, tk_bool_at(begun, 0, HAS_PLACE));
	tk_begin_source_copy(read->source, psprintf("%s; ROLLBACK", copy));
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
	TkTextRows	begun;
	TkFetched	fetched;
	List	   *columns;
	int64		begun_us;

	tk_lock_out_ranges(copy, ExclusiveLock);
	if (!ConditionalLockRelationOid(copy, RowExclusiveLock))
		tk_raise_changed();
	begun = begin_read(read, tk_collect_applied());
	columns = tk_list_fitting_columns(read);
	begun_us = tk_now_us();
	fetching = read;
	tk_begin_source_copy(read->source, psprintf("COPY (%s) TO STDOUT; ROLLBACK", make_query(begun)));
	PushActiveSnapshot(GetTransactionSnapshot());
	fetched = tk_store_fetched_rows(copy, columns, read->asked != NULL, may_skip, read_text);
	PopActiveSnapshot();
	tk_count_read_bytes(read->bytes, begun_us);
	TK_FAILPOINT(RELAY_RANGE_FETCHED);
	begun = tk_relay_query("UPDATE kafka.relay_range SET ahead_until = $2::pg_lsn WHERE \"table\" = $1::oid RETURNING "
						   "jsonb_strip_nulls(jsonb_build_object('rows', $3::bigint, 'last', $4::text[], "
						   "'difference', $5::integer)), "
						   "$6::text[] || array_remove(ARRAY[kafka.relay_queue_keys(\"table\", 'f', $7::text[])], "
						   "NULL)",
						   TK_ARGS(read->doubt->copy_oid, AHEAD_OF_ALL,
								   psprintf(INT64_FORMAT, fetched.rows), fetched.last,
								   fetched.has_displaced ? psprintf("%d", TK_COPY_KEYS) : NULL, read->notes,
								   fetched.keys));
	read->verdict = tk_text_at(begun, 0, 0);
	read->notes = tk_text_at(begun, 0, 1);
	read->took_ms += (tk_now_us() - begun_us) / 1000;
}

void
tk_read_rows(TkRead *read, Relation copy, int applied, TkTakeRow take, void *arg)
{
	TkTextRows	begun = begin_read(read, applied);
	List	   *columns = tk_list_fitting_columns(read);
	int64		begun_us = tk_now_us();

	fetching = read;
	begin_binary_copy(read, begun);
	PushActiveSnapshot(GetTransactionSnapshot());
	read->place = tk_parse_binary_rows(copy, columns, read->types, read_text, take, arg);
	PopActiveSnapshot();
	tk_count_read_bytes(read->bytes, begun_us);
	read->took_ms += (tk_now_us() - begun_us) / 1000;
}

StringInfo
tk_receive_rows(TkRead *read)
{
	TkTextRows	begun = begin_read(read, PG_INT32_MAX);
	int64		begun_us = tk_now_us();
	StringInfo	text = makeStringInfo();
	char		buffer[BLCKSZ];
	int			len;

	tk_forget_applied(read->seen);
	begin_binary_copy(read, begun);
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
	TkTextRows	begun;
	TkTextRows	listed;
	int64		begun_us;

	read->file = tk_file_of_table(read->doubt->table.copy);
	begun = begin_read(read, applied);
	begun_us = tk_now_us();
	listed = tk_source_query(read->source, make_query(begun), TK_NO_ARGS);
	read->took_ms += (tk_now_us() - begun_us) / 1000;
	(void) tk_source_query(read->source, "ROLLBACK", TK_NO_ARGS);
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
