/*
 * reader.c
 *	  The supervisor's connection for reads, and the steps that each of its reads needs.
 */
#include "postgres.h"

#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "base/clock.h"
#include "base/process.h"
#include "base/subtransaction.h"
#include "registry/read_rate.h"
#include "relay/entry.h"
#include "relay/ranges/applied.h"
#include "relay/ranges/plans.h"
#include "relay/ranges/reader.h"
#include "relay/source.h"
#include "relay/watch.h"

/* The supervisor has other duties, so it gives up a turn that the stream has not passed after this time. */
#define STREAM_PATIENCE_MS 90000

/* Marks the key of a table's cursors, so that its reads begin anew.  See kafka.relay_judge_index(). */
#define MARK_CURSORS(table) \
	"UPDATE kafka." table " SET source_key = jsonb_set(source_key, '{0, unsound}', " \
	"coalesce($2::jsonb -> 'index_files', source_key #> '{0, unsound}', 'true')) " \
	"WHERE \"table\" = $1::oid AND coalesce($2::jsonb ? 'index_files', true)"

static MemoryContext round_context;
static MemoryContext reader_context;
static TkSource *reader;		/* NULL: none */

/*
 * The apply worker records which transactions it has applied, but that record has gaps, as after a restart (applied.c).
 * "forgotten" is a transaction id at the source from after the last gap: see ../queries/read_facts.sql.
 */
static char forgotten[24];
static int64 known_gaps = -1;

void
tk_begin_reader(void)
{
	round_context = CurrentMemoryContext;
	reader = NULL;
}

void
tk_close_reader(void)
{
	if (reader != NULL)
		MemoryContextDelete(reader_context);
	reader = NULL;
}

TkSource *
tk_open_reader(const TkRelay *relay)
{
	MemoryContext caller = CurrentMemoryContext;

	if (tk_is_source_open(reader))
		return reader;
	tk_close_reader();
	reader_context = AllocSetContextCreate(round_context, "relay reader", ALLOCSET_DEFAULT_SIZES);
	MemoryContextSwitchTo(reader_context);
	reader = tk_connect_source(relay->conninfo, relay->login, false, tk_watch_reads);
	MemoryContextSwitchTo(caller);
	return reader;
}

int64
tk_limit_read_bytes(int64 bytes)
{
	return tk_max_read_rate > 0 ? Min(tk_max_read_rate * (int64) TK_STEP_MS / 1000, bytes) : bytes;
}

char *
tk_describe_cost(const TkRead *read)
{
	return psprintf("{\"step\": \"%s\", \"bytes\": " INT64_FORMAT ", \"ms\": " INT64_FORMAT ", \"goal_ms\": %d}",
					read->step, read->bytes, read->took_ms, TK_STEP_MS);
}

TkSupplyKey
tk_map_planned_key(const TkRead *read)
{
	TkTextRows	columns = tk_relay_query("SELECT unnest(kafka.relay_map_key($1::oid, $2::jsonb -> 'key'))",
										 TK_ARGS(read->doubt->copy_oid, read->plan));
	TkSupplyKey key = {.n = Min(columns.nrows, INDEX_MAX_KEYS)};

	for (int i = 0; i < key.n; i++)
		key.columns[i] = (AttrNumber) tk_int_at(columns, i, 0);
	return key;
}

static bool
is_server_of_heartbeat(const char *server)
{
	return tk_relay_query("SELECT FROM kafka.relay WHERE heartbeat ->> 'server' IS NOT DISTINCT FROM $1",
						  TK_ARGS(server)).nrows > 0;
}

/*
 * Raises an error unless "server" is the one from which the stream comes, which each heartbeat names.  A restart of the
 * source changes that name.  So the supervisor first waits for a new heartbeat.  Other processes wait for one before
 * they try again.
 */
static void
require_server(const TkRelay *relay, const char *server)
{
	if (is_server_of_heartbeat(server))
		return;
	if (tk_control != NULL && !tk_await_stream(relay))
		tk_raise_changed();
	if (!is_server_of_heartbeat(server))
		ereport(ERROR,
				(errcode(TK_OTHER_SERVER),
				 errmsg("the connection string now leads to another server than the one whose changes the relay gets"),
				 errhint("Let its host name lead only to the source's primary, or CALL kafka.alter_relay(%s, "
						 "source => '<connection string>').", quote_literal_cstr(relay->name))));
}

void
tk_prove_server(TkSource *source, const TkRelay *relay)
{
	TkTextRows	named = tk_source_query(source, TK_NAME_SERVER, TK_NO_ARGS);

	require_server(relay, tk_text_at(named, 0, 0));
}

static TkTextRows
ask_for_plans(TkRead *reads, int n, const char *preferred, const char *const *published)
{
	StringInfo	tables = makeStringInfo();
	StringInfo	horizons = makeStringInfo();
	TkPlanRequest request = {.preferred = preferred};

	(void) tk_collect_applied();
	for (int i = 0; i < n; i++)
	{
		reads[i].gaps = tk_count_applied_gaps();
		appendStringInfo(tables, "%c%s", i == 0 ? '{' : ',', reads[i].doubt->source_oid);
		appendStringInfo(horizons, "%c%s", i == 0 ? '{' : ',', published[i] != NULL ? published[i] : "NULL");
	}
	appendStringInfoChar(tables, '}');
	appendStringInfoChar(horizons, '}');
	request.tables = tables->data;
	request.published = horizons->data;
	request.forgotten = reads->gaps == known_gaps ? forgotten : NULL;
	return tk_make_plans(reads->source, &request);
}

TkTextRows
tk_ask_for_plans(TkRead *reads, int n, const char *const *published)
{
	return ask_for_plans(reads, n, NULL, published);
}

const char *
tk_take_plan(TkRead *read, TkTextRows plans, int row)
{
	require_server(read->doubt->relay, tk_text_at(plans, row, TK_PLAN_SERVER));
	if (tk_text_at(plans, row, TK_PLAN_UNSOUND) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INDEX_CORRUPTED),
				 errmsg_internal("%s", tk_text_at(plans, row, TK_PLAN_UNSOUND)),
				 errhint("%s", tk_text_at(plans, row, TK_PLAN_HINT))));
	if (read->gaps != known_gaps)
		strlcpy(forgotten, tk_text_at(plans, row, TK_PLAN_HORIZON), sizeof(forgotten));
	known_gaps = read->gaps;
	read->plan = tk_text_at(plans, row, TK_PLAN);
	return tk_text_at(plans, row, TK_PLAN_WRITER);
}

bool
tk_is_planned_as_empty(TkTextRows plans, int row)
{
	return tk_bool_at(plans, row, TK_PLAN_IS_EMPTY);
}

const char *
tk_plan_read(TkRead *read, const char *preferred, const char *published)
{
	return tk_take_plan(read, ask_for_plans(read, 1, preferred, &published), 0);
}

/*
 * Some errors need a new connection: the table's owner may have altered the session's function for reads, or the
 * connection has reached a standby or another server.
 */
bool
tk_attempt_read(bool (*step) (void *arg), TkRead *read)
{
	const ErrorData *error = read->doubt->error = tk_try_subtransaction(step, read);

	if (error == NULL)
		return true;
	if (error->sqlerrcode == ERRCODE_INSUFFICIENT_PRIVILEGE || error->sqlerrcode == TK_OTHER_SERVER ||
		error->sqlerrcode == ERRCODE_READ_ONLY_SQL_TRANSACTION)
		tk_close_source(read->source);
	else
		tk_abort_at_source(read->source);
	return false;
}

/* Makes all reads of the table begin again, because its corrupt index may have skipped rows in earlier ones. */
static void
void_cursors(const TkRead *read)
{
	(void) tk_relay_query(MARK_CURSORS("relay_range"), TK_ARGS(read->doubt->copy_oid, read->plan));
	(void) tk_relay_query(MARK_CURSORS("relay_supply"), TK_ARGS(read->doubt->copy_oid, read->plan));
}

/* A first data exception counts as DDL in the way: the value may be an enum label that the stream has yet to bring. */
void
tk_postpone_read(const TkRead *read)
{
	int			code = read->doubt->error->sqlerrcode;

	if (code == ERRCODE_INDEX_CORRUPTED)
		void_cursors(read);
	tk_postpone_doubt(read->doubt,
					  (ERRCODE_TO_CATEGORY(code) == ERRCODE_DATA_EXCEPTION && !read->doubt->was_postponed) ||
					  code == ERRCODE_UNDEFINED_TABLE || code == ERRCODE_UNDEFINED_SCHEMA ||
					  code == ERRCODE_UNDEFINED_FUNCTION);
}

/* Sends a heartbeat, and waits until the apply worker has applied it. */
bool
tk_await_stream(const TkRelay *relay)
{
	int64		deadline = tk_deadline_in(STREAM_PATIENCE_MS);
	int64		number;
	TkRelayState state;

	tk_send_heartbeat();
	number = tk_last_heartbeat();
	while (tk_read_relay_state(&state) && state.heartbeat_number < number)
	{
		if (!tk_is_stream_intact() || tk_ms_until(deadline) == 0)
			return false;
		tk_nap(TK_TICK_MS);
		tk_watch_reads();
	}
	return true;
}

void
tk_commit_step(void)
{
	(void) set_config_option("synchronous_commit", "off", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0, false);
	tk_relay_commit();
}
