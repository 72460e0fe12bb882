/*
 * scans.c
 *	  Reads a table that the relay doesn't store at the source, in the process that needs its rows.
 *
 * This implements pipelines/source_scan.h, for comparisons and for kafka.resync_where().  A scan is a series of
 * "steps".  Each step makes one short read in a subtransaction, and is repeated after an error.
 *
 * The copy is locked only after a read's result has arrived.  So a migration in the stream never waits for the source
 * or for max_read_rate.  One process scans at a time, so callers can't use up the connections of the relay's role.
 *
 * A new connection costs the source far more than the read of a small table, because its caches are empty.  So one
 * background worker of the database keeps its connection between scans until it ends.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_subscription.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/process.h"
#include "base/subtransaction.h"
#include "pipelines/definitions.h"
#include "pipelines/source_scan.h"
#include "registry/read_rate.h"
#include "relay/ranges/reader.h"
#include "relay/settings.h"
#include "relay/supply/scans.h"
#include "relay/trouble.h"
#include "relay/waits.h"

#define MOST_BYTES (4 * 1024 * 1024)

/* A read that keeps failing is given up after this time.  One that waits for a lock is not, if lock_timeout is 0. */
#define PATIENCE_MS 60000
#define RETRY_MS TK_PAUSE(500)

/* How far a scan has come.  The texts are JSON. */
typedef struct TkScanCursor
{
	char	   *plan;
	char	   *source_key;
	char	   *place;			/* "after" and "until" of the next request, or its "blocks" */
	char	   *sizes;			/* see ../receiver/sizes.sql */
	int64		gaps;
} TkScanCursor;

typedef struct Step
{
	TkSourceScan *scan;
	TkTakeRows	take;			/* NULL: the step only plans */
	void	   *arg;
	const List *asked;			/* NIL: the step reads a range */
	int			answered;
	TkRead		read;
	int			limit;			/* of that read */
	bool		must_plan;
	bool		is_taking;		/* "take" was called, so an error is not retried */
	bool		is_full;
	MemoryContext context;
	List	   *rows;
} Step;

static MemoryContext context;
static MemoryContext kept_context;	/* NULL: the connection ends with "context" */
static TkSource *source;		/* NULL: none yet */
static const TkRelay *relay;	/* as it was when that connection was made */
static LOCKTAG turn;

static void
nap(long ms)
{
	InvalidateCatalogSnapshot();
	tk_nap(ms);
	if (!ConfigReloadPending)
		return;
	ConfigReloadPending = false;
	ProcessConfigFile(PGC_SIGHUP);
}

/* The lock ends with the process. */
static bool
may_keep_connection(void)
{
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, MyDatabaseId, SubscriptionRelationId, InvalidOid, 1);
	return MyBgworkerEntry != NULL && LockAcquire(&tag, ExclusiveLock, true, true) != LOCKACQUIRE_NOT_AVAIL;
}

static bool
begin_scans(bool waits)
{
	SET_LOCKTAG_OBJECT(turn, MyDatabaseId, SubscriptionRelationId, InvalidOid, 0);
	while (LockAcquire(&turn, ExclusiveLock, true, true) == LOCKACQUIRE_NOT_AVAIL)
	{
		if (!waits)
			return false;
		nap(TK_TICK_MS);
	}
	context = AllocSetContextCreate(CurrentMemoryContext, "relay scans", ALLOCSET_DEFAULT_SIZES);
	if (kept_context != NULL)
		return true;
	source = NULL;
	if (may_keep_connection())
		kept_context = AllocSetContextCreate(TopMemoryContext, "relay scans' connection", ALLOCSET_SMALL_SIZES);
	return true;
}

static void
end_scans(void)
{
	MemoryContextDelete(context);
	LockRelease(&turn, ExclusiveLock, true);
}

static const char *
check_scan(TkSourceScan *scan)
{
	const TkRow *copy = tk_find_row("relay_table", TK_CELLS(TK_CELL("table", ObjectIdGetDatum(scan->leaf))));

	if (copy != NULL && !scan->is_planned)
		scan->doubts = DatumGetInt64(tk_get_value(copy, "doubts"));
	scan->is_outdated |= copy == NULL || !DatumGetBool(tk_get_value(copy, "is_supplied")) ||
		!tk_is_null(copy, "doubt") || !tk_is_null(copy, "obstacle") ||
		scan->doubts != DatumGetInt64(tk_get_value(copy, "doubts"));
	return scan->is_outdated ? NULL : scan->refusal != NULL ? scan->refusal : tk_get_text(copy, "failure");
}

static void
keep_text(char **kept, const char *text)
{
	if (*kept != NULL)
		pfree(*kept);
	*kept = text != NULL ? MemoryContextStrdup(context, text) : NULL;
}

static void
connect_to_source(void)
{
	MemoryContext caller = MemoryContextSwitchTo(kept_context != NULL ? kept_context : context);

	relay = tk_load_relay();
	if (relay == NULL || relay->conninfo == NULL)
		tk_raise_changed();
	source = tk_connect_source(relay->conninfo, relay->login, false, NULL);
	MemoryContextSwitchTo(caller);
}

static TkRead
prepare_read(const TkSourceScan *scan)
{
	TkRead		read = {.step = "read",.plan = scan->cursor->plan,.gaps = scan->cursor->gaps};
	List	   *copies;

	if (!tk_is_source_open(source))
		connect_to_source();
	if ((copies = tk_list_readable(relay, psprintf("\"table\" = %u::oid", scan->leaf))) == NIL)
		tk_raise_changed();
	read.doubt = linitial(copies);
	read.source = source;
	return read;
}

/* Asks the source how to read the table.  If it chooses another index now, the cursor is void and the scan outdated. */
static void
make_plan(TkSourceScan *scan, TkRead *read)
{
	TkScanCursor *cursor = scan->cursor;
	const char *writer = tk_plan_read(read, cursor->source_key, NULL);
	TkSupplyKey key;
	TkTextRows	found;

	if (writer != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("a read of table %s waits for %s at the source", tk_qualified_name(scan->leaf), writer)));
	key = tk_map_planned_key(read);
	found = tk_relay_query("SELECT p -> 'key', p -> 'rows', coalesce($2::jsonb, kafka.relay_request_bounds(NULL)), "
						   "coalesce(p -> 'key', 'null') <> $3::jsonb, p ? 'index_files' "
						   "FROM (VALUES ($1::jsonb)) v (p)",
						   TK_ARGS(read->plan, cursor->place, cursor->source_key));
	scan->is_outdated |= tk_bool_at(found, 0, 3) || (scan->is_planned && memcmp(&key, &scan->key, sizeof(key)) != 0);
	scan->is_planned = true;
	scan->key = key;
	scan->has_collation = tk_bool_at(found, 0, 4);
	scan->rows = tk_int_at(found, 0, 1);
	keep_text(&cursor->plan, read->plan);
	keep_text(&cursor->source_key, tk_text_at(found, 0, 0));
	keep_text(&cursor->place, tk_text_at(found, 0, 2));
	cursor->gaps = read->gaps;
}

/* Composes the next read.  max_read_rate doesn't shrink the first one, because a sample consists of only that read. */
static void
make_request(Step *step, TkRead *read)
{
	const TkScanCursor *cursor = step->scan->cursor;
	int64		bytes = strcmp(cursor->sizes, "{}") == 0 ? MOST_BYTES : tk_limit_read_bytes(MOST_BYTES);
	TkTextRows	made = tk_relay_query("SELECT jsonb_build_object('key', $1::jsonb, 'limit', n, 'rows', true) || "
									  "$2::jsonb, n FROM kafka.relay_choose_size($3::jsonb, $4, 50000, $5::bigint) n",
									  TK_ARGS(cursor->source_key, step->asked != NIL ? "{}" : cursor->place,
											  cursor->sizes, read->step, psprintf(INT64_FORMAT, bytes)));
	StringInfo	keys = makeStringInfo();

	read->request = tk_text_at(made, 0, 0);
	step->limit = (int) tk_int_at(made, 0, 1);
	for (int i = step->answered; i < Min(step->answered + step->limit, list_length(step->asked)); i++)
		appendStringInfo(keys, "%c%s", keys->len == 0 ? '{' : ',', (const char *) list_nth(step->asked, i));
	read->asked = keys->len > 0 ? psprintf("%s}", keys->data) : NULL;
}

static void
keep_row(HeapTuple row, void *arg)
{
	Step	   *step = (Step *) arg;
	MemoryContext caller = MemoryContextSwitchTo(step->context);

	step->rows = lappend(step->rows, heap_copytuple(row));
	MemoryContextSwitchTo(caller);
}

/* Sets step->rows, and returns their keys. */
static List *
parse_rows(Step *step, TkRead *read, Relation copy, StringInfo text)
{
	int			level = tk_pin_formats();
	List	   *keys = NIL;
	ListCell   *lc;

	step->rows = NIL;
	tk_parse_received_rows(read, copy, text, keep_row, step);
	foreach(lc, step->rows)
	{
		keys = lappend(keys, tk_print_supply_key(copy, &step->scan->key, lfirst(lc)));
		if (llast(keys) == NULL)
			tk_raise_changed();
	}
	AtEOXact_GUC(true, level);
	return keys;
}

static void
move_cursor(Step *step, const TkRead *read, const List *keys)
{
	TkScanCursor *cursor = step->scan->cursor;
	TkTextRows	next;

	step->answered += step->limit;
	step->is_full = step->asked != NIL ? step->answered <= list_length(step->asked) : list_length(keys) >= step->limit;
	next = tk_relay_query("SELECT kafka.relay_adapt_sizes($1::jsonb, o), jsonb_strip_nulls(jsonb_build_object("
						  "'after', o -> 'last', 'until', kafka.relay_keep_bounds(o))) FROM (SELECT $2::jsonb || "
						  "$3::jsonb || jsonb_build_object('rows', $4::int, 'is_full', $5::bool, 'last', $6::text[])) "
						  "v (o)",
						  TK_ARGS(cursor->sizes, read->request, tk_describe_cost(read),
								  psprintf("%d", list_length(keys)), step->is_full ? "true" : "false",
								  keys != NIL ? llast(keys) : NULL));
	keep_text(&cursor->sizes, tk_text_at(next, 0, 0));
	if (step->is_full && step->asked == NIL)
		keep_text(&cursor->place,
				  step->scan->by_blocks ? psprintf("{\"blocks\": \"%s\"}", read->place) : tk_text_at(next, 0, 1));
}

/* Makes one read, and hands its rows over.  It waits for no lock, because a deadlock could end the apply worker. */
static void
read_rows(Step *step, TkRead *read)
{
	StringInfo	text;
	Relation	copy;
	List	   *keys;

	make_request(step, read);
	InvalidateCatalogSnapshot();
	text = tk_receive_rows(read);
	if (!ConditionalLockRelationOid(step->scan->root, AccessShareLock) ||
		!ConditionalLockRelationOid(step->scan->leaf, AccessShareLock) ||
		(copy = try_table_open(step->scan->leaf, NoLock)) == NULL)
		tk_raise_changed();
	PushActiveSnapshot(GetTransactionSnapshot());
	keys = parse_rows(step, read, copy, text);
	step->is_taking = true;
	if (keys != NIL)
		step->take(copy, step->rows, keys, step->arg);
	MemoryContextSwitchTo(step->context);
	PopActiveSnapshot();
	table_close(copy, NoLock);
	move_cursor(step, read, keys);
}

/* Makes one attempt at a step.  Returns false to roll the subtransaction back, which releases the locks. */
static bool
attempt_step(void *arg)
{
	Step	   *step = (Step *) arg;

	step->read.request = NULL;
	(void) check_scan(step->scan);
	if (step->scan->is_outdated || step->scan->refusal != NULL)
		return false;
	step->read = prepare_read(step->scan);
	if (step->must_plan)
		make_plan(step->scan, &step->read);
	if (step->take != NULL && !step->scan->is_outdated)
		read_rows(step, &step->read);
	return false;
}

/*
 * Ends the scan after an error.  A corrupt index or a wrong server sets scan->refusal, which is used inside sentences
 * and so has no final full stop.  Other errors are raised.  The text of a data exception in the read is replaced,
 * because it may quote a value that a mask hides.
 */
static void
give_up(const Step *step, ErrorData *error)
{
	if (!step->is_taking && error->hint != NULL &&
		(error->sqlerrcode == ERRCODE_INDEX_CORRUPTED || error->sqlerrcode == TK_OTHER_SERVER))
	{
		char	   *text = psprintf("%s. %.*s", error->message, (int) strlen(error->hint) - 1, error->hint);

		step->scan->refusal = MemoryContextStrdup(TopTransactionContext, text);
		step->scan->remedy_at = (int) strlen(error->message) + 2;
		return;
	}
	if (step->is_taking || ERRCODE_TO_CATEGORY(error->sqlerrcode) != ERRCODE_DATA_EXCEPTION)
		ReThrowError(error);
	ereport(ERROR,
			(errcode(error->sqlerrcode),
			 errmsg("a value of table %s at the source does not fit its column", tk_qualified_name(step->scan->leaf))));
}

/*
 * Prepares the next attempt after an error, or gives up.  Most errors can come from a migration that the stream has not
 * brought yet.  So the scan waits for the stream, and such an error ends it only at the third failure.
 */
static void
prepare_retry(Step *step, ErrorData *error, int failures, int64 deadline)
{
	TkScanCursor *cursor = step->scan->cursor;
	int			code = error->sqlerrcode;
	bool		is_locked = code == ERRCODE_LOCK_NOT_AVAILABLE;

	if (step->is_taking || code == ERRCODE_INDEX_CORRUPTED ||
		(failures > 2 && !is_locked && !tk_is_passing_error(code)) ||
		(tk_ms_until(deadline) == 0 && (!is_locked || LockTimeout > 0)))
		give_up(step, error);
	if (source != NULL && (is_locked || code == ERRCODE_T_R_SERIALIZATION_FAILURE))
		tk_abort_at_source(source);
	else if (source != NULL)
		tk_close_source(source);
	step->scan->is_outdated |= step->scan->is_sample;
	if (step->scan->is_outdated || step->scan->refusal != NULL)
		return;
	if (code == ERRCODE_OPERATOR_INTERVENTION && step->read.request != NULL)
		keep_text(&cursor->sizes,
				  tk_text_at(tk_relay_query("SELECT $3::jsonb || " TK_SHRUNK_SIZES,
											TK_ARGS(step->read.step, step->read.request, cursor->sizes)), 0, 0));
	nap(RETRY_MS);
	if (!is_locked)
		tk_await_applied(failures > 1);
	step->must_plan = true;
}

static void
make_step(Step *step)
{
	MemoryContext caller = CurrentMemoryContext;
	ErrorData  *error;
	int64		deadline;
	int			failures = 0;

	nap(0);
	while (!step->scan->is_sample && tk_await_read_rate() > 0)
		nap(Min(tk_await_read_rate(), TK_TICK_MS));
	deadline = tk_deadline_in(PATIENCE_MS);
	step->context = AllocSetContextCreate(context, "relay scan", ALLOCSET_DEFAULT_SIZES);
	MemoryContextSwitchTo(step->context);
	while ((error = tk_try_subtransaction(attempt_step, step)) != NULL)
	{
		prepare_retry(step, error, ++failures, deadline);
		MemoryContextReset(step->context);
	}
	step->must_plan = step->is_taking = false;
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(step->context);
}

static void
plan_scan(TkSourceScan *scan)
{
	Step		step = {.scan = scan,.must_plan = true};

	scan->cursor = MemoryContextAllocZero(context, sizeof(TkScanCursor));
	keep_text(&scan->cursor->sizes, "{}");
	keep_text(&scan->cursor->place, scan->by_blocks ? "{\"blocks\": \"\"}" : NULL);
	make_step(&step);
}

static bool
read_range(TkSourceScan *scan, TkTakeRows take, void *arg)
{
	Step		step = {.scan = scan,.take = take,.arg = arg};

	make_step(&step);
	return step.is_full;
}

static void
read_keys(TkSourceScan *scan, const List *keys, TkTakeRows take, void *arg)
{
	Step		step = {.scan = scan,.take = take,.arg = arg,.asked = keys};

	while (step.answered < list_length(keys) && !scan->is_outdated && scan->refusal == NULL)
		make_step(&step);
}

static void
await_stream(void)
{
	tk_await_applied(false);
}

void
tk_source_scans_init(void)
{
	static const TkSourceScanner scanner = {
		begin_scans, end_scans, plan_scan, read_range, read_keys, await_stream, tk_await_doubts, check_scan
	};

	tk_source_scanner = &scanner;
}
