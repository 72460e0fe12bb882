/*
 * first_rows.c
 *	  Keeps the snapshot of a newly filled copy from repeating rows, which for an outbox are events.
 *
 * A snapshot sends the rows of the transactions that had an id when it was asked for (../snapshot/README).  So after
 * that request a new subtransaction writes the rows that the stream has inserted once more, quietly.  Before a meeting
 * these are all rows of the copy.  Beside ranges the tap notes their keys.
 */
#include "postgres.h"

#include "access/table.h"
#include "miscadmin.h"
#include "nodes/value.h"
#include "replication/origin.h"
#include "storage/lmgr.h"

#include "relay/copy_rows.h"
#include "relay/first_rows.h"
#include "server/catalog/members.h"
#include "server/catalog/rows.h"
#include "server/catalog/snapshot_request.h"
#include "server/pg_compat.h"
#include "server/relay_writes.h"
#include "server/subtransaction.h"
#include "sql/tables/joining.h"

/* So many fit into a value of jsonb.  The snapshot repeats the others. */
#define ROWS_MAX "3000000"

/* The stream waits while rows are written again.  Beyond this number, only the events of an outbox are worth that. */
#define NOTED_ROWS_MAX "20000"

/* PostgreSQL would cancel autovacuum only after deadlock_timeout, for which the stream would wait too. */
#define CANCEL_AUTOVACUUM \
	"SELECT pg_cancel_backend(pid) FROM pg_locks JOIN pg_stat_get_activity(NULL) USING (pid) WHERE relation = $1::oid " \
	"AND database = datid AND datid = $2::oid AND backend_type = 'autovacuum worker' AND query !~ 'wraparound'"

/* Since the last tk_spare_noted_rows(): a snapshot was asked for, and one of an outbox */
static bool has_request = false;
static bool has_outbox = false;

typedef struct Sparing
{
	const char *sql;
	const char *argument;
	bool		has_all;
} Sparing;

static char *
make_digest(const List *columns)
{
	return psprintf("encode(substr(sha256(textsend(ROW(%s)::text)), 1, 18), 'base64')", tk_quote_names(columns));
}

/* The digest of the key saves reading the TOASTed values of all other rows. */
static char *
make_key_digest(const TkSummedTable *table)
{
	return make_digest(table->key != NIL ? table->key : table->columns);
}

/* A snapshot ends the warning value_missing, so it must bring the values. */
bool
tk_has_sent_placeholder(Oid relid)
{
	return OidIsValid(tk_own_table("relay_key")) &&
		tk_find_row("relay_key", TK_CELLS(TK_CELL("table", ObjectIdGetDatum(relid)),
										  TK_CELL("kind", CharGetDatum('p')))) != NULL;
}

const char *
tk_list_streamed_rows(const TkSummedTable *table)
{
	if (table->columns == NIL)
		return NULL;
	return tk_text_at(tk_relay_query(psprintf("SELECT json_object_agg(k, r) FROM (SELECT %s, %s FROM ONLY %s "
											  "LIMIT " ROWS_MAX ") t (k, r)", make_key_digest(table),
											  make_digest(table->columns), tk_qualified_name(table->copy)),
									 TK_NO_ARGS), 0, 0);
}

/*
 * If the table has joined the pipeline when it had rows, the stream has not sent these.  The tap's notes tell which rows
 * a snapshot with a set owes.
 */
static bool
owes_unknown_rows(const TkDefinition *d, Oid relid, bool has_notes)
{
	const TkSnapshot *snapshot = tk_load_snapshot(d, relid);
	bool		has_set = snapshot->state == TK_SNAPSHOT_READY || snapshot->state == TK_SNAPSHOT_COPYING;

	return tk_has_copy_request(d, relid) || list_member_oid(tk_locked_request_tables(d), relid) ||
		(snapshot->state != TK_SNAPSHOT_NONE && snapshot->state != TK_SNAPSHOT_DONE && snapshot->bounds.last_row != 0 &&
		 !(has_notes && has_set));
}

static bool
has_noted_rows(Oid relid)
{
	Relation	copy = table_open(relid, AccessShareLock);
	bool		has_ranges = tk_find_ranges(copy) != NULL;

	table_close(copy, NoLock);
	return has_ranges;
}

/* With the user's own publication a table can join unnoticed. */
void
tk_request_first_rows(const TkDefinition *d, Oid relid, bool is_outbox)
{
	List	   *tables = list_make1_oid(relid);

	if (!ConditionalLockRelationOid(relid, ShareLock))
	{
		(void) tk_relay_query(CANCEL_AUTOVACUUM, TK_ARGS(psprintf("%u", relid), psprintf("%u", MyDatabaseId)));
		LockRelationOid(relid, ShareLock);
	}
	if (owes_unknown_rows(d, relid, has_noted_rows(relid)) ||
		(d->publication != NULL && tk_load_snapshot(d, relid)->state != TK_SNAPSHOT_DONE) ||
		tk_request_locked_joins(d, tables, TK_REPEAT_AWAY) != NIL)
		tk_request_later(d, tables, TK_REQUEST_COPY, TK_REPEAT_AWAY);
	has_request = true;
	has_outbox |= is_outbox;
}

static bool
write_again(void *arg)
{
	Sparing    *sparing = (Sparing *) arg;

	tk_write_origin = TK_QUIET_ORIGIN;
	PG_TRY();
	{
		sparing->has_all = tk_bool_at(tk_relay_query(sparing->sql, TK_ARGS(sparing->argument)), 0, 0);
	}
	PG_FINALLY();
	{
		tk_write_origin = 0;
	}
	PG_END_TRY();
	return true;
}

/* A publication can forbid the UPDATE, and then the rows are repeated. */
static bool
try_sparing(Oid relid, Sparing *sparing)
{
	const ErrorData *error = tk_try_subtransaction(write_again, sparing);

	if (error != NULL)
		ereport(LOG, (errmsg("the snapshot of table %s repeats rows: %s", tk_qualified_name(relid), error->message)));
	return sparing->has_all;
}

void
tk_spare_noted_rows(Oid relid)
{
	Sparing		sparing = {psprintf("SELECT kafka.relay_spare_rows(%u, $1::bigint)", relid),
	has_outbox ? NULL : NOTED_ROWS_MAX, false};

	if (has_request && has_noted_rows(relid) && (has_outbox || !tk_has_sent_placeholder(relid)))
		(void) try_sparing(relid, &sparing);
	has_request = has_outbox = false;
}

/* A row that has a twin may be an older one. */
bool
tk_spare_streamed_rows(const TkSummedTable *table, const char *streamed)
{
	Sparing		sparing = {.argument = streamed};

	sparing.sql = psprintf("WITH found (place, twins) AS (SELECT min(ctid), count(*) FROM ONLY %1$s "
						   "WHERE CASE WHEN $1::jsonb ? %3$s THEN $1::jsonb ->> %3$s = %4$s END GROUP BY %3$s), "
						   "written AS (UPDATE ONLY %1$s SET %2$s = %2$s "
						   "WHERE ctid = ANY (ARRAY(SELECT place FROM found WHERE twins = 1))) "
						   "SELECT count(*) = (SELECT count(*) FROM jsonb_object_keys($1::jsonb)) FROM found",
						   tk_qualified_name(table->copy),
						   tk_quote_names(list_make1(linitial(table->columns))), make_key_digest(table),
						   make_digest(table->columns));
	return try_sparing(table->copy, &sparing);
}
