/*
 * automatic.c
 *	  Asks the source whether tables have ranges and how large they are, for ../receiver/automatic.sql.
 *
 * With "store": "auto" these facts decide which tables the relay stores.  A table "has ranges" if the relay can read it
 * piecewise by a unique index.  One query covers all tables whose definition is new or has changed, and reads only the
 * catalog and the sizes of files.  A stored table's growth shows in its copy, so its size is not asked for again.
 *
 * ALTER ROLE ... BYPASSRLS or a GRANT can give a table ranges, and the relay is told of neither.  So once a minute the
 * query also covers the stored tables without ranges.  For an ordinary login it then covers the tables that have got an
 * index with code of their owner too.  Any other loss of ranges shows at the next read.
 */
#include "postgres.h"

#include "utils/lsyscache.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/subtransaction.h"
#include "relay/ranges/plans.h"
#include "relay/supply/automatic.h"
#include "relay/watch.h"

#define RECHECK_MS TK_PAUSE(60000)

/* $2 has the tables with code of their owners.  The facts about a table have some kilobytes, hence the limit. */
#define LIST_ASKED \
	"SELECT array_agg(source_oid), array_agg(xmin::text) FROM (SELECT source_oid, xmin FROM kafka.relay_table t " \
	"WHERE is_automatic AND CASE WHEN source_bytes IS NULL THEN kafka.relay_is_unmeasured(t) " \
	"ELSE $1::boolean AND is_stored AND NOT has_ranges OR has_ranges AND source_oid = ANY ($2::oid[]) END " \
	"ORDER BY random() LIMIT 2000) t"

#define CHECKS_FOR_CODE "SELECT FROM kafka.relay WHERE role IS NOT NULL AND NOT options ? 'trust_table_owners'"

static int64 ask_us = 0;
static int64 choose_us = 0;
static int64 recheck_us = 0;
static bool has_changed = false;

bool
tk_stores_automatically(void)
{
	return tk_relay_query("SELECT FROM kafka.relay WHERE kafka.relay_is_auto(store)", TK_NO_ARGS).nrows > 0;
}

/* Returns the arrays of the OIDs and the row versions of the tables to ask for.  They are null if there is none. */
static TkTextRows
list_asked_tables(void)
{
	bool		rechecks = tk_now_us() >= recheck_us;
	const char *with_code = NULL;

	if (rechecks)
		recheck_us = tk_deadline_in(RECHECK_MS);
	if (rechecks && tk_relay_query(CHECKS_FOR_CODE, TK_NO_ARGS).nrows > 0)
		with_code = tk_list_tables_with_code(tk_control);
	return tk_relay_query(LIST_ASKED, TK_ARGS(rechecks ? "t" : "f", with_code));
}

/* Returns the argument of kafka.relay_choose_stored(), or NULL if there is no news. */
static const char *
measure_tables(TkTextRows asked)
{
	TkPlanRequest request = {.tables = tk_text_at(asked, 0, 0),.forgotten = "0"};

	return tk_text_at(tk_relay_query("SELECT kafka.relay_measure_tables($1::jsonb, $2::text[])",
									 TK_ARGS(tk_read_plan_facts(tk_control, &request), tk_text_at(asked, 0, 1))), 0, 0);
}

/*
 * Measures the tables, and chooses the stored ones.  Both commit together, as a table with a size may be read at once.
 */
static bool
choose_stored(void *arg)
{
	TkTextRows	asked = {0};
	const char *answer = NULL;

	if (tk_now_us() >= ask_us)
		asked = list_asked_tables();
	if (tk_text_at(asked, 0, 0) != NULL)
	{
		answer = measure_tables(asked);
		ask_us = answer == NULL ? tk_deadline_in(TK_HEARTBEAT_MS / 2) : 0;
	}
	else if (tk_now_us() < choose_us)
		return true;
	choose_us = tk_deadline_in(TK_HEARTBEAT_MS);
	has_changed = tk_bool_at(tk_relay_query("SELECT kafka.relay_choose_stored($1::jsonb)", TK_ARGS(answer)), 0, 0);
	return true;
}

/* The apply worker changes a table's mode only at a heartbeat, so one is sent if the choice has changed. */
void
tk_choose_stored(const TkRelay *relay)
{
	ErrorData  *error = tk_try_subtransaction(choose_stored, NULL);

	if (error != NULL && error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE)
		ReThrowError(error);
	tk_relay_commit();
	if (has_changed)
		tk_send_heartbeat();
	has_changed = false;
}
