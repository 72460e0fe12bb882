/*
 * first_rows.c
 *	  Keeps the snapshot of a newly filled copy from repeating rows, which for an outbox are events.
 *
 * Until it is filled, a copy has only rows that the stream has inserted, and so has sent.  A snapshot sends the rows of
 * the transactions that had an id when it was asked for (../snapshot/README).  So after that request a new
 * subtransaction writes the stream's rows once more, quietly.
 */
#include "postgres.h"

#include "nodes/value.h"
#include "replication/origin.h"

#include "relay/first_rows.h"
#include "server/catalog/snapshot_request.h"
#include "server/pg_compat.h"
#include "server/relay_writes.h"
#include "server/subtransaction.h"
#include "sql/tables/joining.h"

/* So many fit into a value of jsonb.  The snapshot repeats the others. */
#define ROWS_MAX "3000000"

typedef struct Sparing
{
	const char *sql;
	const char *streamed;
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

/* If the table has joined the pipeline when it had rows, the stream has not sent these. */
static bool
owes_rows(const TkDefinition *d, Oid relid)
{
	const TkSnapshot *snapshot = tk_load_snapshot(d, relid);

	return tk_has_copy_request(d, relid) || list_member_oid(tk_locked_request_tables(d), relid) ||
		(snapshot->state != TK_SNAPSHOT_NONE && snapshot->state != TK_SNAPSHOT_DONE && snapshot->bounds.last_row != 0);
}

/* With the user's own publication a table can join unnoticed. */
void
tk_request_first_rows(const TkDefinition *d, Oid relid)
{
	List	   *tables = list_make1_oid(relid);

	if (owes_rows(d, relid) || (d->publication != NULL && tk_load_snapshot(d, relid)->state != TK_SNAPSHOT_DONE) ||
		tk_request_locked_joins(d, tables, TK_REPEAT_AWAY) != NIL)
		tk_request_later(d, tables, TK_REQUEST_COPY, TK_REPEAT_AWAY);
}

static bool
write_again(void *arg)
{
	Sparing    *sparing = (Sparing *) arg;

	tk_write_origin = TK_QUIET_ORIGIN;
	PG_TRY();
	{
		sparing->has_all = tk_bool_at(tk_relay_query(sparing->sql, TK_ARGS(sparing->streamed)), 0, 0);
	}
	PG_FINALLY();
	{
		tk_write_origin = 0;
	}
	PG_END_TRY();
	return true;
}

/* A row that has a twin may be an older one.  A publication can forbid the UPDATE, and then the rows are repeated. */
bool
tk_spare_streamed_rows(const TkSummedTable *table, const char *streamed)
{
	Sparing		sparing = {.streamed = streamed};
	const ErrorData *error;

	sparing.sql = psprintf("WITH found (place, twins) AS (SELECT min(ctid), count(*) FROM ONLY %1$s "
						   "WHERE CASE WHEN $1::jsonb ? %3$s THEN $1::jsonb ->> %3$s = %4$s END GROUP BY %3$s), "
						   "written AS (UPDATE ONLY %1$s SET %2$s = %2$s "
						   "WHERE ctid = ANY (ARRAY(SELECT place FROM found WHERE twins = 1))) "
						   "SELECT count(*) = (SELECT count(*) FROM jsonb_object_keys($1::jsonb)) FROM found",
						   tk_qualified_name(table->copy),
						   tk_quote_names(list_make1(linitial(table->columns))), make_key_digest(table),
						   make_digest(table->columns));
	if ((error = tk_try_subtransaction(write_again, &sparing)) != NULL)
		ereport(LOG,
				(errmsg("the snapshot of table %s repeats rows: %s", tk_qualified_name(table->copy), error->message)));
	return sparing.has_all;
}
