/*
 * value_reads.c
 *	  Reads some columns of some rows at the source, for the apply worker.
 *
 * The stream waits for such a read.  So the worker keeps its connection and the "plan" of each table
 * (../ranges/plans.h), and a read takes one round trip.  After a failure the table "rests": its changes go without
 * their values for twice the time that the attempt has taken.  So the stream keeps two thirds of the time, even if a
 * migration locks the table for hours.
 */
#include "postgres.h"

#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/process.h"
#include "base/subtransaction.h"
#include "registry/read_rate.h"
#include "relay/fence.h"
#include "relay/ranges/applied.h"
#include "relay/ranges/plans.h"
#include "relay/ranges/reader.h"
#include "relay/source.h"
#include "relay/tap/upstream.h"
#include "relay/tap/value_reads.h"

#define LEAST_REST_MS 1000
#define IDLE_MS TK_PAUSE(60000)

/* A read has rows with about so many bytes. */
#define READ_BYTES (2 * 1024 * 1024)

/* The stream doesn't wait for max_read_rate.  It goes without values while the reads are so far ahead of that rate. */
#define RATE_CREDIT_MS 1000

/* A commit is in the stream before queries see it.  A read waits so long for that, and asks at growing intervals. */
#define VISIBLE_MS 2000

/* The source is left alone for so many times as long as a read has taken, within this limit. */
#define GATHER_FACTOR 30
#define GATHER_US 100000

/* No row is read in a snapshot that doesn't see the transaction "writer" yet. */
#define SEES_WRITER \
	"pg_visible_in_snapshot((pg_snapshot_xmax(snapshot)::text::bigint + age(pg_snapshot_xmax(snapshot)::xid) - " \
	"age(writer))::text::xid8, snapshot)"

/*
 * The lock comes before the snapshot, in which the plan's check finds that the columns still have their names.  The
 * position is taken before the query can prune a page, because nobody flushes such a record.  On Aurora the insert
 * position need not be one of the stream.  The ROLLBACK undoes what code of the table's owner has set.
 */
#define READ_VALUES \
	"BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ; SET LOCAL statement_timeout = '10s'; " \
	"SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL constraint_exclusion = off; " \
	"LOCK TABLE ONLY %s IN ACCESS SHARE MODE; %s %s " \
	"SELECT r.*, snapshot, position, file FROM (SELECT snapshot, pg_relation_filenode(id) AS file, " \
	TK_AFTER_SNAPSHOT " AS position, " SEES_WRITER " AS sees_writer " \
	"FROM (VALUES (%u::oid, '%u'::xid)) t (id, writer), pg_current_snapshot() snapshot OFFSET 0) s " \
	"LEFT JOIN LATERAL (SELECT * FROM (%s OFFSET 0) r WHERE sees_writer OFFSET 0) r ON true; ROLLBACK; %s"

typedef struct TablePlan
{
	Oid			table;
	int64		rests_until_us;
	MemoryContext context;		/* has all that follows; NULL: the table has no plan on this connection */
	const char *text;
	TkPlanChecks checks;
	List	   *key_numbers;
	char	   *columns;		/* of the last read, or NULL */
	char	   *query;			/* for these columns */
} TablePlan;

static HTAB *plans = NULL;
static MemoryContext connection_context = NULL; /* the parent of the plans' contexts */
static TkSource *source = NULL;
static int64 all_rest_until_us = 0;
static int64 last_read_us = 0;
static int64 next_read_us = 0;

static TablePlan *
find_plan(Oid table)
{
	HASHCTL		control = {.keysize = sizeof(Oid),.entrysize = sizeof(TablePlan)};
	TablePlan  *plan;
	bool		found;

	if (plans == NULL)
		plans = hash_create("relay value plans", 16, &control, HASH_ELEM | HASH_BLOBS);
	plan = hash_search(plans, &table, HASH_ENTER, &found);
	if (!found)
		*plan = (TablePlan)
	{
		.table = table
	};
	return plan;
}

static void
close_connection(void)
{
	HASH_SEQ_STATUS status;
	TablePlan  *plan;

	if (connection_context == NULL)
		return;
	MemoryContextDelete(connection_context);
	connection_context = NULL;
	source = NULL;
	hash_seq_init(&status, plans);
	while ((plan = hash_seq_search(&status)) != NULL)
		plan->context = NULL;
}

void
tk_close_idle_value_reader(void)
{
	if (tk_now_us() - last_read_us > IDLE_MS * INT64CONST(1000))
		close_connection();
}

/* The host's name may lead to a clone by now, whose rows have other values. */
static void
open_connection(void)
{
	MemoryContext caller = CurrentMemoryContext;
	TkSource   *opened;

	connection_context = AllocSetContextCreate(TopMemoryContext, "relay value reader", ALLOCSET_SMALL_SIZES);
	MemoryContextSwitchTo(connection_context);
	opened = tk_connect_source(tk_tapped_relay->conninfo, tk_tapped_relay->login, false, NULL);
	MemoryContextSwitchTo(caller);
	if (strcmp(tk_text_at(tk_source_query(opened, TK_NAME_SERVER, TK_NO_ARGS), 0, 0), tk_streaming_server) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg("the connection string now leads to another server than the one whose changes the relay gets")));
	source = opened;
}

static void
forget_plan(TablePlan *plan)
{
	if (plan->context != NULL)
		MemoryContextDelete(plan->context);
	plan->context = NULL;
}

/* Returns false if the table can't be read by its keys. */
static bool
make_plan(TablePlan *plan)
{
	TkPlanRequest request = {.tables = psprintf("{%u}", plan->table),.forgotten = "0"};
	const char *text = tk_text_at(tk_make_plans(source, &request), 0, TK_PLAN);
	TkTextRows	key = tk_relay_query("SELECT jsonb_array_elements($1::jsonb -> 'key') -> 'number'", TK_ARGS(text));
	TkPlanChecks checks;
	MemoryContext caller;

	if (key.nrows == 0)
		return false;
	checks = tk_compose_plan_checks(text, NULL);
	plan->context = AllocSetContextCreate(connection_context, "relay value plan", ALLOCSET_SMALL_SIZES);
	caller = MemoryContextSwitchTo(plan->context);
	plan->text = pstrdup(text);
	plan->checks.name = pstrdup(checks.name);
	plan->checks.after_lock = pstrdup(checks.after_lock);
	plan->checks.after_rollback = pstrdup(checks.after_rollback);
	plan->columns = NULL;
	plan->key_numbers = NIL;
	for (int i = 0; i < key.nrows; i++)
		plan->key_numbers = lappend_int(plan->key_numbers, (int) tk_int_at(key, i, 0));
	MemoryContextSwitchTo(caller);
	return true;
}

/* Sets plan->query for these columns.  Most reads of a table have the same columns as the one before. */
static void
compose_query(TablePlan *plan, const char *columns)
{
	TkTextRows	composed;

	if (plan->columns != NULL && strcmp(plan->columns, columns) == 0)
		return;
	composed = tk_relay_query("SELECT kafka.relay_compose_values($1::jsonb, $2::jsonb)", TK_ARGS(plan->text, columns));
	if (plan->columns != NULL)
	{
		pfree(plan->columns);
		pfree(plan->query);
	}
	plan->columns = MemoryContextStrdup(plan->context, columns);
	plan->query = MemoryContextStrdup(plan->context, tk_text_at(composed, 0, 0));
}

/* Returns all statements of a read. */
static char *
compose_read(const TkValueRead *read, TablePlan *plan, const char *keys)
{
	const char *request = psprintf("{\"bytes\": %d}", (int) Max(tk_limit_read_bytes(READ_BYTES), 1));

	compose_query(plan, read->columns);
	return psprintf(READ_VALUES, plan->checks.name, plan->checks.after_lock, tk_compose_arguments(request, keys),
					plan->table, tk_streamed_xid, plan->query, plan->checks.after_rollback);
}

static void
run_read(TkValueRead *read, const char *sql)
{
	int64		begun_us = tk_now_us();
	int64		bytes = 0;
	int			last;

	read->rows = tk_source_query(source, sql, TK_NO_ARGS);
	last = read->rows.ncolumns - 1;
	read->seen = DirectFunctionCall1(pg_snapshot_in, CStringGetDatum(tk_text_at(read->rows, 0, last - 2)));
	read->position = tk_parse_lsn(tk_text_at(read->rows, 0, last - 1));
	read->file = (Oid) tk_int_at(read->rows, 0, last);
	for (int i = 0; i < read->rows.nrows * read->rows.ncolumns; i++)
		bytes += read->rows.values[i] != NULL ? strlen(read->rows.values[i]) : 0;
	tk_count_read_bytes(bytes, begun_us);
	next_read_us = tk_now_us() + Min(GATHER_FACTOR * (tk_now_us() - begun_us), GATHER_US);
}

/* A snapshot that doesn't see the transaction could have older values than the change. */
static bool
attempt_read(void *arg)
{
	TkValueRead *read = (TkValueRead *) arg;
	TablePlan  *plan = find_plan(read->table);
	const char *keys;
	int64		deadline_us;

	read->seen = (Datum) 0;
	if (source == NULL)
		open_connection();
	if ((plan->context == NULL && !make_plan(plan)) ||
		(keys = read->print_keys(plan->key_numbers, read->arg)) == NULL)
		return false;
	deadline_us = tk_deadline_in(VISIBLE_MS);
	for (long pause_ms = 1;; pause_ms *= 2)
	{
		run_read(read, compose_read(read, plan, keys));
		if (tk_sees_transaction(read->seen, tk_streamed_xid))
			return true;
		read->seen = (Datum) 0;
		if (tk_ms_until(deadline_us) == 0 ||
			tk_bool_at(tk_ask_source(source, tk_tapped_relay, "SELECT " TK_AWAITS_RELAY, TK_NO_ARGS), 0, 0))
			return false;
		tk_free_text_rows(read->rows);
		tk_nap(Min(pause_ms, tk_ms_until(deadline_us)));
	}
}

static bool
end_transaction(void *arg)
{
	tk_abort_at_source(source);
	return true;
}

/*
 * Returns the error of an attempt, or NULL.  The table's owner may have altered the session's function, which shows as
 * a lack of privileges.
 */
static const ErrorData *
try_read(TkValueRead *read)
{
	const ErrorData *error = tk_try_subtransaction(attempt_read, read);

	if (error != NULL)
		read->seen = (Datum) 0;
	if (read->seen == (Datum) 0)
		forget_plan(find_plan(read->table));
	if (error != NULL &&
		(!tk_is_source_open(source) || error->sqlerrcode == ERRCODE_INSUFFICIENT_PRIVILEGE ||
		 tk_try_subtransaction(end_transaction, NULL) != NULL))
		close_connection();
	return error;
}

bool
tk_may_read_values(Oid table)
{
	return tk_now_us() >= Max(all_rest_until_us, find_plan(table)->rests_until_us) &&
		tk_await_read_rate() < RATE_CREDIT_MS;
}

int64
tk_get_next_value_read(void)
{
	return next_read_us;
}

/* A kept connection may have ended, and a kept plan may have the table's former name or key.  So they get another try. */
bool
tk_read_values(TkValueRead *read)
{
	static int64 logged_us = 0;
	TablePlan  *plan = find_plan(read->table);
	bool		was_connected = source != NULL;
	int64		begun_us = tk_now_us();
	const ErrorData *error;

	if (!tk_may_read_values(read->table))
		return false;
	error = try_read(read);
	if (error != NULL && was_connected && error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE &&
		error->sqlerrcode != ERRCODE_OPERATOR_INTERVENTION)
		error = try_read(read);
	last_read_us = tk_now_us();
	if (read->seen != (Datum) 0)
		return true;

	plan->rests_until_us = last_read_us + Max(2 * (last_read_us - begun_us), LEAST_REST_MS * INT64CONST(1000));
	if (error != NULL && ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_CONNECTION_EXCEPTION)
		all_rest_until_us = plan->rests_until_us;
	if (error != NULL && tk_minute_has_passed(&logged_us))
		ereport(LOG,
				(errmsg("relay \"%s\" could not read the large values of an UPDATE: %s", tk_tapped_relay->name,
						error->message),
				 errdetail("The record has placeholders, and the whole row follows.")));
	return false;
}
