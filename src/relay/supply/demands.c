/*
 * demands.c
 *	  Reads the rows that pipelines need of tables which the relay doesn't store.
 *
 * A "demand" is a snapshot that a pipeline has begun, or the keys that it has put into kafka.relay_wanted.
 * ../receiver/supply.sql lists the demands, and chooses their reads.  The supervisor serves them in "turns":
 *
 *	1. Make some reads at the source, and hold their rows in memory (held.c).
 *	2. Wait until the apply worker has applied all that these reads have seen.
 *	3. For each read, write its rows into the WAL and store the progress, in one transaction.
 *
 * So a crash leaves both the rows and the progress, or neither.  ../ranges/reader.h explains "range" and "plan".
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/standby.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/subtransaction.h"
#include "own_catalog/relatives.h"
#include "publishing/sent_table.h"
#include "registry/entries.h"
#include "registry/read_rate.h"
#include "relay/entry.h"
#include "relay/ranges/applied.h"
#include "relay/ranges/reader.h"
#include "relay/supply/demands.h"
#include "relay/supply/held.h"
#include "relay/supply/lost_values.h"
#include "relay/supply/wipe.h"
#include "relay/watch.h"
#include "slots/wal_reader.h"
#include "snapshot/event_order.h"
#include "warnings/warnings.h"

/* Changes queue behind these rows in the WAL.  So a read is small, and a snapshot is at most two turns ahead. */
#define STEP_BYTES (4 * 1024 * 1024)
#define TURNS_AHEAD 2

/* A pipeline gets no rows at all while it lags by more than this much WAL. */
#define LAG_MAX (UINT64CONST(64) * 1024 * 1024)

/* A slot frees WAL only up to a running-xacts record, which comes every 15 s.  We add one after this much WAL. */
#define FREED_BYTES (UINT64CONST(32) * 1024 * 1024)

/* The connection stays open this long after the last read, because each new one creates a function at the source. */
#define LINGER_MS TK_PAUSE(30000)

#define BEHIND_MS 5

/* A read costs the source about as much as 300 rows do.  So when all wanted keys are read, further ones gather. */
#define GATHER_MS TK_PAUSE(500)

/* A turn reads small tables for at most this time.  One round trip gets the plans of at most PLANS_MAX tables. */
#define SMALL_TABLES_MS 1000
#define PLANS_MAX 32

/* One read for one demand */
typedef struct Supply
{
	TkRead		read;			/* first, so that a step can cast its argument */
	TkSupplyHead head;
	const char *demand;			/* JSON */
	const char *source_key;		/* of the earlier reads, or NULL */
	TkTextRows	plans;			/* without rows: the read asks for its own plan */
	int			place;			/* this read's row in "plans" */
	TkHeldRows	held;
} Supply;

typedef struct Turn
{
	const TkRelay *relay;
	List	   *supplies;
	long		pause_ms;		/* -1: nothing waits */
	int			key_demands;	/* for wanted keys */
	int			met_key_demands;	/* whose keys it has all read */
} Turn;

/* The first reads of snapshots whose plans are asked for together */
typedef struct PlanGroup
{
	TkRead		reads[PLANS_MAX];	/* first, so that a step can cast its argument */
	int			n;
	TkTextRows	plans;
} PlanGroup;

/* Where the WAL ended after the latest turns that had rows of snapshots, the oldest first */
static XLogRecPtr turn_ends[TURNS_AHEAD];

/* The covered_lsn of a pipeline that lags, and the position from which it gets rows again */
static pg_atomic_uint64 *awaited_pipeline = NULL;
static XLogRecPtr awaited_lsn;

static int64 gathered_us = 0;

void
tk_announce_demand(void)
{
	TK_SET_RELAY_STATE(has_demand, true);
}

/* Returns the tables (TkSentTable) to whose topics the pipeline sends the rows.  Needs a privileged section. */
static List *
list_sent_tables(const Supply *supply)
{
	Oid			relid = supply->read.doubt->table.copy;
	List	   *tables = NIL;
	ListCell   *lc;

	foreach(lc, tk_find_sent_by_any(tk_tables_above(list_make1_oid(relid))))
	{
		const TkSentTable *table = lfirst(lc);

		if (table->d->pipeline_id == supply->head.pipeline_id && tk_sends_rows_of(table, relid))
			tables = lappend(tables, lfirst(lc));
	}
	return tables;
}

/* Chooses the order of an outbox's existing events.  Waiting for a lock could deadlock with the apply worker. */
static void
choose_order(Supply *supply, const TkSentTable *outbox)
{
	Oid			relid = supply->read.doubt->table.copy;
	Relation	copy;

	if (!ConditionalLockRelationOid(outbox->relid, AccessShareLock) ||
		!ConditionalLockRelationOid(relid, AccessShareLock) || (copy = try_table_open(relid, NoLock)) == NULL)
		tk_raise_changed();
	supply->held.outbox = outbox->relid;
	supply->held.order_column = tk_choose_order_column(outbox->relid, outbox->entry, copy);
	table_close(copy, AccessShareLock);
	UnlockRelationOid(outbox->relid, AccessShareLock);
}

/* Returns what kafka.relay_choose_supply() must know of the pipeline, as JSON.  Chooses an outbox's order too. */
static const char *
study_sending(Supply *supply)
{
	bool		lacks_updates = false;
	Privileged	saved;
	ListCell   *lc;

	tk_begin_section(&saved);
	foreach(lc, list_sent_tables(supply))
	{
		const TkSentTable *table = lfirst(lc);

		if (table->entry->outbox)
			choose_order(supply, table);
		lacks_updates |= (table->operations & TK_OP_UPDATE) == 0;
	}
	tk_end_section(&saved);
	if (OidIsValid(supply->held.outbox))
		return "{\"is_outbox\": true}";
	return lacks_updates ? "{\"lacks_updates\": true}" : "{}";
}

/* Warns that the pipeline won't get the rows of this demand, for example because the table has no unique index. */
static void
warn_of_refusal(const Supply *supply, const char *why, const char *hint)
{
	Oid			relid = supply->read.doubt->table.copy;
	bool		by_keys = supply->head.snapshot == 0;
	Privileged	saved;
	ListCell   *lc;

	tk_begin_section(&saved);
	foreach(lc, list_sent_tables(supply))
	{
		const TkSentTable *table = lfirst(lc);
		TkWarning	warning = {.kind = by_keys ? TK_WARNING_VALUE_MISSING : TK_WARNING_ROWS_MISSING,.hint = hint};

		warning.table = table->relid;
		warning.members = list_make1_oid(relid);
		warning.traits = hint != NULL ? TK_TRAIT_KEYLESS_HINT : 0;	/* the hint stores the table */
		warning.reason = psprintf("the topic of table %s lacks %s, because %s", tk_qualified_name(table->relid),
								  by_keys ? "TOASTed values" : "existing rows", why);
		tk_warn(table->d, &warning);
	}
	tk_end_section(&saved);
}

/* Gets the table's plan from the source, and chooses the next read.  read->request is NULL if there is none. */
static bool
plan_supply(void *arg)
{
	Supply	   *supply = (Supply *) arg;
	TkRead	   *read = &supply->read;
	const char *sending = supply->head.snapshot != 0 ? study_sending(supply) : "{}";
	TkTextRows	chosen;

	read->doubt->writer = supply->plans.nrows > 0 ? tk_take_plan(read, supply->plans, supply->place) :
		tk_plan_read(read, supply->source_key, NULL);
	if (read->doubt->writer != NULL)
		tk_raise_changed();
	chosen = tk_relay_query("SELECT request, keys, state, refusal, hint "
							"FROM kafka.relay_choose_supply($1::jsonb || $2::jsonb, $3::jsonb, $4::bigint)",
							TK_ARGS(supply->demand, sending, read->plan,
									psprintf(INT64_FORMAT, tk_limit_read_bytes(STEP_BYTES))));
	read->request = tk_text_at(chosen, 0, 0);
	read->asked = tk_text_at(chosen, 0, 1);
	read->notes = tk_text_at(chosen, 0, 2);
	supply->held.key = tk_map_planned_key(read);
	if (tk_text_at(chosen, 0, 3) != NULL)
		warn_of_refusal(supply, tk_text_at(chosen, 0, 3), tk_text_at(chosen, 0, 4));
	return true;
}

/* Reads the rows into memory.  Returns false to roll the subtransaction back, which releases the copy's lock. */
static bool
hold_rows(void *arg)
{
	Supply	   *supply = (Supply *) arg;

	tk_hold_rows(&supply->read, &supply->held);
	return false;
}

/* Was a row that was asked for by key missing at the source, or has it been deleted or got another key since? */
static bool
lacks_wanted_row(const Supply *supply)
{
	if (supply->read.asked == NULL)
		return false;
	return supply->held.has_left_key ||
		tk_int_at(tk_relay_query("SELECT array_length($1::text[], 1)", TK_ARGS(supply->read.asked)), 0, 0) >
		list_length(supply->held.rows);
}

/*
 * Writes the rows into the WAL, and stores the progress.  Returns false, to roll back, if the snapshot has restarted.
 */
static bool
pass_rows(void *arg)
{
	Supply	   *supply = (Supply *) arg;
	TkRead	   *read = &supply->read;

	read->bytes = Max(read->bytes, (int64) supply->held.bytes);
	tk_pass_held_rows(read, &supply->held, supply->head);
	TK_FAILPOINT(RELAY_SUPPLY_WRITTEN);
	if (lacks_wanted_row(supply))
		tk_warn_of_lost_values(supply->head.pipeline_id, read->doubt->table.copy);
	return tk_bool_at(tk_relay_query("SELECT kafka.relay_conclude_supply($1::jsonb || $2::jsonb || $3::jsonb || "
									 "$4::jsonb || jsonb_build_object('rows', $5::integer), $6::text[])",
									 TK_ARGS(supply->demand, read->request, read->notes, tk_describe_cost(read),
											 psprintf("%d", list_length(supply->held.rows)), supply->held.last)), 0, 0);
}

/*
 * Schedules another attempt after an error, with fewer rows if the read was too large.  If a repeated attempt fails
 * with a data exception before any row has come, a migration has made the stored position or keys invalid, as by
 * changing the key's type.  They are given up then.
 */
static bool
postpone_supply(void *arg)
{
	const Supply *supply = (const Supply *) arg;
	const TkRead *read = &supply->read;
	int			code = read->doubt->error->sqlerrcode;

	if (read->request != NULL && code == ERRCODE_OPERATOR_INTERVENTION)
		(void) tk_relay_query("UPDATE kafka.relay_supply SET sizes = sizes || " TK_SHRUNK_SIZES
							  " WHERE \"table\" = $3::oid AND pipeline_id = ($4::jsonb ->> 'pipeline')::integer",
							  TK_ARGS(read->step, read->request, read->doubt->copy_oid, supply->demand));
	if (ERRCODE_TO_CATEGORY(code) == ERRCODE_DATA_EXCEPTION && read->doubt->was_postponed && read->bytes == 0)
		(void) tk_relay_query("SELECT kafka.relay_void_supply($1::jsonb)", TK_ARGS(supply->demand));
	tk_postpone_read(read);
	return true;
}

static void
shorten_pause(Turn *turn, long ms)
{
	turn->pause_ms = turn->pause_ms < 0 ? ms : Min(turn->pause_ms, ms);
}

/* Returns the Supply for a row of kafka.relay_list_demands(), or NULL if the table can't be read now. */
static Supply *
make_supply(const Turn *turn, int32 pipeline_id, TkTextRows demands, int row)
{
	List	   *copies = tk_list_readable(turn->relay, psprintf("\"table\" = %s::oid AND is_supplied AND "
																"(doubt IS NULL OR keeps_rows)",
																tk_text_at(demands, row, 0)));
	Supply	   *supply = palloc0(sizeof(Supply));

	if (copies == NIL)
		return NULL;
	supply->head.pipeline_id = pipeline_id;
	supply->head.snapshot = (int32) Min(tk_int_at(demands, row, 1), PG_INT32_MAX);
	supply->demand = tk_text_at(demands, row, 2);
	supply->source_key = tk_text_at(demands, row, 3);
	supply->read.step = "read";
	supply->read.doubt = linitial(copies);
	return supply;
}

static bool
ask_for_plans(void *arg)
{
	PlanGroup  *group = (PlanGroup *) arg;
	const char *const published[PLANS_MAX] = {0};

	group->plans = tk_ask_for_plans(group->reads, group->n, published);
	return true;
}

/*
 * Returns the Supplies for the next due demands, and moves *row past them.  Up to "most" snapshots that have had no
 * read yet are returned together, with plans from one round trip.  If that query fails, each read asks for its own
 * plan, so that only the faulty table fails.
 */
static List *
take_demands(const Turn *turn, int32 pipeline_id, TkTextRows demands, int *row, int most)
{
	PlanGroup  *group = palloc0(sizeof(PlanGroup));
	List	   *supplies = NIL;
	ListCell   *lc;

	for (; *row < demands.nrows && tk_bool_at(demands, *row, 4) && group->n < most; ++*row)
	{
		bool		has_key = tk_text_at(demands, *row, 3) != NULL;
		Supply	   *supply;

		if (has_key && supplies != NIL)
			break;
		if ((supply = make_supply(turn, pipeline_id, demands, *row)) == NULL)
			continue;
		supplies = lappend(supplies, supply);
		group->reads[group->n++] = supply->read;
		most = has_key ? 1 : most;
	}
	if (group->n < 2)
		return supplies;
	group->reads->source = tk_open_reader(turn->relay);
	(void) tk_attempt_read(ask_for_plans, group->reads);
	foreach(lc, supplies)
	{
		Supply	   *supply = lfirst(lc);

		supply->plans = group->plans;
		supply->place = foreach_current_index(lc);
		supply->read.gaps = group->reads[supply->place].gaps;
	}
	return supplies;
}

/* Plans and makes one read.  Returns the size of the rows that are held for it. */
static Size
begin_supply(Turn *turn, Supply *supply)
{
	supply->read.source = tk_open_reader(turn->relay);
	turn->supplies = lappend(turn->supplies, supply);
	(void) tk_attempt_read(plan_supply, &supply->read);
	tk_commit_step();
	if (supply->read.doubt->error == NULL && supply->read.request != NULL)
		(void) tk_attempt_read(hold_rows, &supply->read);
	if (supply->read.doubt->error == NULL && supply->read.asked != NULL)
		turn->met_key_demands += tk_bool_at(tk_relay_query("SELECT $1::jsonb @> '{\"is_full\": false}'",
														   TK_ARGS(supply->read.notes)), 0, 0);
	return supply->held.bytes;
}

/*
 * Makes this turn's reads for one pipeline, either for its wanted keys or for its snapshots.  Each kind has its own
 * share of the turn, so that neither can starve the other.  A plan that the turn doesn't use is wasted, so plans are
 * fetched for about as many tables as the last turn has read.
 *
 * A pipeline that awaits an outbox's existing events ends no checkpoint.  So it gets only these, but without a pause,
 * and as far as its reader has come.
 */
static void
serve_demands(Turn *turn, const TkEntryCopy *pipeline, bool by_keys)
{
	static int	last_reads = 0;
	bool		leads = !by_keys && tk_now_us() < (int64) pg_atomic_read_u64(&pipeline->entry->kept_until_us);
	TkTextRows	demands = tk_relay_query("SELECT * FROM kafka.relay_list_demands($1::integer, $2::boolean) "
										 "WHERE NOT $3::boolean OR demand -> 'is_urgent' = 'true'",
										 TK_ARGS(psprintf("%d", pipeline->pipeline_id), by_keys ? "true" : "false",
												 leads ? "true" : "false"));
	XLogRecPtr	paced = by_keys || leads ? InvalidXLogRecPtr : turn_ends[0];
	XLogRecPtr	needed = Max(Max(tk_wal_end(), LAG_MAX) - LAG_MAX, paced);
	pg_atomic_uint64 *reached = leads ? &pipeline->entry->read_lsn : &pipeline->entry->covered_lsn;
	int64		deadline = tk_deadline_in(by_keys ? TK_STEP_MS : SMALL_TABLES_MS);
	int			most = by_keys ? 1 : Min(last_reads + 2, PLANS_MAX);
	List	   *supplies = NIL;
	Size		bytes = 0;
	int			row = 0;

	if (demands.nrows == 0 && !leads)
		return;
	shorten_pause(turn, TK_TICK_MS);
	if (by_keys && tk_now_us() < gathered_us)
		return;
	turn->key_demands += by_keys ? demands.nrows : 0;
	if (pg_atomic_read_u64(reached) < needed)
	{
		awaited_pipeline = reached;
		awaited_lsn = needed;
		return;
	}
	for (int reads = 1;; reads++)
	{
		if (supplies == NIL && (supplies = take_demands(turn, pipeline->pipeline_id, demands, &row, most)) == NIL)
			return;
		bytes += begin_supply(turn, linitial(supplies));
		supplies = list_delete_first(supplies);
		last_reads = by_keys ? last_reads : reads;
		if (!by_keys || bytes >= STEP_BYTES / 16 || tk_ms_until(deadline) == 0)
			turn->pause_ms = 0;
		if (bytes >= STEP_BYTES / 16 || tk_ms_until(deadline) == 0 || tk_await_read_rate() > 0)
			return;
	}
}

/*
 * Writes the rows of a read into the WAL, or postpones it after an error.  has_passed: the stream has passed the read.
 * The commit is flushed, because a session that sees its wanted keys gone then waits only for the flushed WAL.
 */
static void
conclude_supply(Supply *supply, bool has_passed)
{
	TkRead	   *read = &supply->read;

	if (read->seen != (Datum) 0)
		tk_forget_applied(read->seen);
	if (read->doubt->error == NULL && read->request != NULL && has_passed)
		read->doubt->error = tk_try_subtransaction(pass_rows, supply);
	if (read->doubt->error != NULL)
		(void) tk_try_subtransaction(postpone_supply, supply);
	tk_relay_commit();
	TK_FAILPOINT(RELAY_SUPPLY_COMMITTED);
}

/* Takes steps 2 and 3 of the turn. */
static void
conclude_turn(const Turn *turn)
{
	static XLogRecPtr freed = InvalidXLogRecPtr;
	bool		has_ranges = false;
	bool		has_passed;
	ListCell   *lc;

	TK_FAILPOINT(RELAY_SUPPLY_HELD);
	has_passed = tk_await_stream(turn->relay);
	foreach(lc, turn->supplies)
	{
		conclude_supply(lfirst(lc), has_passed);
		has_ranges |= ((const Supply *) lfirst(lc))->head.snapshot != 0;
	}
	if (has_ranges)
	{
		memmove(turn_ends, turn_ends + 1, sizeof(turn_ends) - sizeof(XLogRecPtr));
		turn_ends[TURNS_AHEAD - 1] = XactLastCommitEnd;
	}
	if (tk_wal_end() - freed > FREED_BYTES)
		freed = LogStandbySnapshot();
}

static void
tidy_up(bool is_idle)
{
	(void) tk_relay_query("SELECT kafka.relay_tidy_supply($1::boolean)", TK_ARGS(is_idle ? "true" : "false"));
	tk_relay_commit();
	if (!is_idle)
		return;
	tk_wipe_if_empty("relay_supply");
	tk_wipe_if_empty("relay_wanted");
	tk_relay_commit();
}

long
tk_limit_pause(long ms)
{
	if (awaited_pipeline == NULL)
		return ms;
	if (pg_atomic_read_u64(awaited_pipeline) < awaited_lsn)
		return Min(ms, BEHIND_MS);
	awaited_pipeline = NULL;
	return 0;
}

/* A demand may be blocked for hours, so the pause between turns grows with the time since the last read. */
long
tk_supply_rows(const TkRelay *relay)
{
	static int64 read_us = PG_INT64_MIN / 2;
	Turn		turn = {.relay = relay,.pause_ms = -1};
	bool		has_tables = tk_has_supplied_tables();
	List	   *pipelines = has_tables ? tk_copy_entries(MyDatabaseId) : NIL;
	int64		idle_ms;
	ListCell   *lc;

	awaited_pipeline = NULL;
	if (!has_tables && tk_is_wiped("relay_supply") && tk_is_wiped("relay_wanted"))
		return -1;
	if (pipelines != NIL && tk_await_read_rate() > 0)
		return Min(tk_await_read_rate() + 1, TK_TICK_MS);
	foreach(lc, pipelines)
	{
		if (((const TkEntryCopy *) lfirst(lc))->pid == 0)
			continue;
		serve_demands(&turn, lfirst(lc), true);
		serve_demands(&turn, lfirst(lc), false);
	}
	tk_relay_commit();
	if (turn.supplies != NIL)
	{
		conclude_turn(&turn);
		read_us = tk_now_us();
	}
	if (turn.key_demands > 0 && turn.met_key_demands == turn.key_demands)
		gathered_us = tk_deadline_in(GATHER_MS);
	idle_ms = (tk_now_us() - read_us) / 1000;
	awaited_pipeline = idle_ms < TK_HEARTBEAT_MS ? awaited_pipeline : NULL;
	tidy_up(idle_ms >= LINGER_MS);
	if (turn.pause_ms < 0)
		return idle_ms < LINGER_MS ? TK_HEARTBEAT_MS : -1;
	return turn.pause_ms + Min(idle_ms / 10, TK_HEARTBEAT_MS / 4);
}
