/*
 * relations.c
 *	  Hands a Relation message to ../receiver/relations.sql, with what the source's catalog says of that table today.
 *
 * The source sends such a message before a table's first row, and again after any DDL on it.  It has no numbers of
 * columns, so it doesn't tell a dropped column from a renamed one.  Hence the catalog is asked if the message differs
 * from the copy's description, and always if a pipeline hides a column of the table.
 *
 * Before version 18 the source also repeats the messages of all tables whenever a new table is published.  So if a
 * message has shown nothing new, a hash of all that this finding depends on is kept.  While that hash stays the same,
 * one short query replaces the table's description.
 */
#include "postgres.h"

#include "catalog/pg_enum.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "fmgr.h"
#include "libpq/pqformat.h"
#include "nodes/value.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/json.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/failpoint.h"
#include "base/process.h"
#include "own_catalog/relatives.h"
#include "own_catalog/statement.h"
#include "publishing/sent_table.h"
#include "relay/descriptions.h"
#include "relay/source.h"
#include "relay/tap/relations.h"
#include "relay/tap/upstream.h"

PG_FUNCTION_INFO_V1(tk_relay_allow_new_labels);
PG_FUNCTION_INFO_V1(tk_relay_list_hidden);
PG_FUNCTION_INFO_V1(tk_relay_streamed_xid);

/*
 * A commit is in the stream before queries see it, and for long if it waits for a synchronous standby.  That matters if
 * the transaction has run DDL.  But if the relay counts as such a standby, the commit may be waiting for this worker.
 */
#define FIND_UNSEEN_DDL \
	"SELECT FROM pg_locks WHERE granted AND NOT " TK_AWAITS_RELAY " GROUP BY virtualtransaction " \
	"HAVING bool_or(transactionid = $1 AND mode = 'ExclusiveLock') AND bool_or(mode = 'AccessExclusiveLock')"

/* The transactions that have written the table's catalog rows.  No row: the query doesn't see transaction $2 yet. */
#define READ_WRITERS \
	"SELECT concat(xmin, ARRAY(SELECT a.xmin FROM pg_attribute a WHERE attrelid = c.oid ORDER BY attnum), " \
	"ARRAY(SELECT oid FROM pg_publication_rel WHERE prrelid = c.oid)) " \
	"FROM pg_class c, pg_current_snapshot() s WHERE oid = $1 " \
	"AND age($2::xid) > age(pg_snapshot_xmax(s)::xid) " \
	"AND NOT EXISTS (SELECT FROM pg_snapshot_xip(s) x WHERE x::xid = $2)"

#define READ_COPIES \
	"SELECT string_agg(concat(copy, earlier - '{partitions, digest}'::text[], kafka.relay_list_hidden(copy), " \
	"(SELECT placement FROM kafka.relay_placement WHERE source_oid = (earlier ->> 'oid')::oid)), '') " \
	"FROM kafka.relay_list_line($1::jsonb, '{}') WHERE EXISTS (SELECT FROM pg_class WHERE oid = copy OFFSET 0)"

/* A table whose last message has shown nothing new */
typedef struct Unchanged
{
	Oid			id;				/* at the source */
	uint64		hash;
} Unchanged;

static MemoryContext connection_context = NULL;
static TkSource *source = NULL;

void
tk_close_catalog_connection(void)
{
	if (source != NULL)
		MemoryContextDelete(connection_context);
	source = NULL;
}

static TkSource *
connect_for_catalog(void)
{
	if (source == NULL)
	{
		MemoryContext caller = CurrentMemoryContext;

		connection_context = AllocSetContextCreate(TopMemoryContext, "relay catalog", ALLOCSET_DEFAULT_SIZES);
		MemoryContextSwitchTo(connection_context);
		source = tk_connect_source(tk_tapped_relay->conninfo, tk_tapped_relay->login, false, NULL);
		MemoryContextSwitchTo(caller);
	}
	return source;
}

static TkTextRows
ask_source(const char *sql, int nargs, const char *const *args)
{
	return tk_ask_source(connect_for_catalog(), tk_tapped_relay, sql, nargs, args);
}

/* The relay is loaded again, because its patterns may have changed since this worker has started. */
static const char *
read_catalog(const char *relation)
{
	while (ask_source(FIND_UNSEEN_DDL, TK_ARGS(psprintf("%u", tk_streamed_xid))).nrows > 0)
		tk_nap(TK_TICK_MS / 2);
	return tk_describe_relation(connect_for_catalog(), tk_require_relay(tk_tapped_relay->name), relation);
}

/* Returns a hash of the message, and of what both servers know of its table.  0: one of them can't tell. */
static uint64
hash_table_state(Oid id, const char *relation)
{
	const char *table = psprintf("%u", id);
	const char *copies = tk_text_at(tk_relay_query(READ_COPIES, TK_ARGS(table)), 0, 0);
	const char *writers = tk_text_at(ask_source(READ_WRITERS, TK_ARGS(table, psprintf("%u", tk_streamed_xid))), 0, 0);
	const char *state;

	if (copies == NULL || writers == NULL)
		return 0;
	state = psprintf("%s%s%s", relation, copies, writers);
	return hash_bytes_extended((const unsigned char *) state, (int) strlen(state), 0);
}

static Unchanged *
find_unchanged(StringInfoData message)
{
	static HTAB *tables = NULL;
	HASHCTL		control = {.keysize = sizeof(Oid),.entrysize = sizeof(Unchanged)};
	Oid			id = pq_getmsgint(&message, 4);
	Unchanged  *table;
	bool		found;

	if (tables == NULL)
		tables = hash_create("relay unchanged tables", 64, &control, HASH_ELEM | HASH_BLOBS);
	table = hash_search(tables, &id, HASH_ENTER, &found);
	if (!found)
		table->hash = 0;
	return table;
}

/* logicalrep_read_rel() would skip the modifiers of the types. */
const char *
tk_relation_as_json(StringInfoData body, const Bitmapset *nullable)
{
	StringInfo	message = &body;
	StringInfo	json = makeStringInfo();
	int			ncolumns;

	appendStringInfo(json, "{\"oid\": %u, \"schema\": ", pq_getmsgint(message, 4));
	escape_json(json, pq_getmsgrawstring(message));
	appendStringInfoString(json, ", \"name\": ");
	escape_json(json, pq_getmsgrawstring(message));
	appendStringInfo(json, ", \"identity\": \"%c\", \"columns\": [", pq_getmsgbyte(message));
	ncolumns = (int) pq_getmsgint(message, 2);
	for (int i = 0; i < ncolumns; i++)
	{
		appendStringInfo(json, "%s{\"nullable\": %s, \"key\": %s, \"name\": ", i > 0 ? ", " : "",
						 bms_is_member(i, nullable) ? "true" : "false", pq_getmsgbyte(message) & 1 ? "true" : "false");
		escape_json(json, pq_getmsgrawstring(message));
		appendStringInfo(json, ", \"type\": %u", pq_getmsgint(message, 4));
		appendStringInfo(json, ", \"typmod\": %d}", (int) pq_getmsgint(message, 4));
	}
	appendStringInfoString(json, "]}");
	return json->data;
}

const char *
tk_read_table_catalog(StringInfoData message)
{
	return read_catalog(tk_relation_as_json(message, NULL));
}

bool
tk_follow_relation(StringInfoData message, const Bitmapset *nullable)
{
	Unchanged  *unchanged = find_unchanged(message);
	const char *relation = tk_relation_as_json(message, nullable);
	const char *catalog;
	uint64		hash;

	(void) tk_relay_query("SELECT kafka.relay_note_streamed(ARRAY[$1::oid])", TK_ARGS(psprintf("%u", unchanged->id)));
	if (tk_relay_query("SELECT WHERE kafka.relay_trusts_relation($1::jsonb)", TK_ARGS(relation)).nrows > 0)
		return false;
	hash = hash_table_state(unchanged->id, relation);
	if (hash != 0 && hash == unchanged->hash)
		return false;
	catalog = read_catalog(relation);
	tk_foresee_names(connect_for_catalog(), tk_tapped_relay, relation);
	if (tk_relay_query("SELECT WHERE kafka.relay_follow_relation($1::jsonb, $2::jsonb)",
					   TK_ARGS(relation, catalog)).nrows == 0)
	{
		unchanged->hash = hash;
		return false;
	}
	tk_close_catalog_connection();
	TK_FAILPOINT(RELAY_RELATION_FOLLOWED);
	return true;
}

/* SQL: kafka.relay_list_hidden(copy regclass) returns text[] */
Datum
tk_relay_list_hidden(PG_FUNCTION_ARGS)
{
	Oid			relid = PG_GETARG_OID(0);
	ArrayBuildState *names = initArrayResult(TEXTOID, CurrentMemoryContext, false);
	List	   *hidden = NIL;
	Privileged	saved;
	ListCell   *lc;

	/* A table that is not sent at present may keep masks, and a partition is sent with the columns of its root. */
	tk_begin_section(&saved);
	foreach(lc, tk_all_definitions())
		hidden = list_concat(hidden, tk_hidden_columns(lfirst(lc), relid));
	foreach(lc, tk_find_sent_by_any(list_delete_oid(tk_tables_above(list_make1_oid(relid)), relid)))
	{
		const TkSentTable *root = lfirst(lc);

		hidden = list_concat(hidden, tk_hidden_columns(root->d, root->relid));
	}
	foreach(lc, hidden)
		(void) accumArrayResult(names, CStringGetTextDatum(lfirst(lc)), false, TEXTOID, names->mcontext);
	tk_end_section(&saved);
	PG_RETURN_DATUM(makeArrayResult(names, CurrentMemoryContext));
}

/* SQL: kafka.relay_streamed_xid() returns bigint.  It is 0 outside the apply worker. */
Datum
tk_relay_streamed_xid(PG_FUNCTION_ARGS)
{
	PG_RETURN_INT64(tk_streamed_xid);
}

/*
 * SQL: kafka.relay_allow_new_labels() returns void
 *
 * PostgreSQL refuses an uncommitted label, because a rollback could leave it in an index.  But a transaction that
 * follows readings writes no row of a copy.
 */
Datum
tk_relay_allow_new_labels(PG_FUNCTION_ARGS)
{
	AtEOXact_Enum();
	PG_RETURN_VOID();
}
