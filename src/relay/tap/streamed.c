/*
 * streamed.c
 *	  Keeps for each table of the stream what its changes need to know of kafka.relay_table.
 *
 * The apply worker raises most doubts itself, by a message of the source.  It sees those of other processes after the
 * next heartbeat.  Whether the supervisor has settled a doubt is looked up in each transaction.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_subscription_rel.h"
#include "catalog/pg_type.h"
#include "libpq/pqformat.h"
#include "replication/logicalrelation.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "own_catalog/rows.h"
#include "relay/connection.h"
#include "relay/doubts.h"
#include "relay/tap/apply_limit.h"
#include "relay/tap/relations.h"
#include "relay/tap/streamed.h"
#include "relay/tap/upstream.h"

/* Another partition's message may have made an inherited column uncertain. */
#define LIST_UNCERTAIN \
	"WITH RECURSIVE line (id) AS (SELECT $1::oid UNION SELECT inhparent FROM line JOIN pg_inherits ON inhrelid = id) " \
	"SELECT c ->> 'name' FROM line, jsonb_array_elements((SELECT description -> 'columns' FROM kafka.relay_table " \
	"WHERE \"table\" = id)) c WHERE c ? 'uncertain'"

static HTAB *tables = NULL;
static uint64 generation = 1;

void
tk_join_transaction(void)
{
	MemoryContext caller = CurrentMemoryContext;

	if (IsTransactionState())
		return;
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	MemoryContextSwitchTo(caller);
}

void
tk_outdate_streamed_tables(void)
{
	generation++;
}

static bool
is_sent(void)
{
	return tk_streamed_commit < tk_tapped_relay->sent_until;
}

/* Sets the table's verdict for its Relation message and the present transaction (backlog.c). */
static void
judge_backlog(TkStreamedTable *table)
{
	const char *verdict = "follow";

	if (tk_is_backlog)
		verdict = tk_text_at(tk_relay_query("SELECT kafka.relay_judge_backlog($1::jsonb, $2::boolean)",
											TK_ARGS(tk_relation_as_json(table->relation, NULL),
													is_sent() ? "true" : "false")), 0, 0);
	table->verdict = strcmp(verdict, "follow") == 0 ? TK_FOLLOW : strcmp(verdict, "pass") == 0 ? TK_PASS : TK_LEAVE_OUT;
	table->was_sent = is_sent();
}

/* Has the stream left the part of the backlog for which the table's verdict holds? */
static bool
has_outdated_verdict(const TkStreamedTable *table)
{
	return table->verdict != TK_FOLLOW && (!tk_is_backlog || table->was_sent != is_sent());
}

/*
 * A migration that precedes all changes of its transaction commits by itself, so that pipelines see it before them, as
 * they do in the source.  That commit doesn't move the origin.  After a crash the message comes again, and fits.
 */
static void
follow_relation(TkStreamedTable *table)
{
	table->is_unfollowed = false;
	table->generation = 0;
	tk_join_transaction();
	judge_backlog(table);
	if (table->verdict == TK_FOLLOW && tk_follow_relation(table->relation, NULL))
	{
		if (tk_changing_xid != tk_streamed_xid)
			tk_relay_commit();
		tk_outdate_streamed_tables();
	}
}

void
tk_note_relation(StringInfo body, bool is_replayed)
{
	HASHCTL		control = {.keysize = sizeof(LogicalRepRelId),.entrysize = sizeof(TkStreamedTable)};
	StringInfoData rest = *body;
	LogicalRepRelId id = pq_getmsgint(&rest, 4);
	TkStreamedTable *table;
	bool		found;

	if (tables == NULL)
		tables = hash_create("relay tables", 64, &control, HASH_ELEM | HASH_BLOBS);
	table = hash_search(tables, &id, HASH_ENTER, &found);
	if (found)
		pfree(table->relation.data);
	else
		*table = (TkStreamedTable)
	{
		.id = id
	};
	table->relation = *body;
	table->relation.data = memcpy(MemoryContextAllocZero(TopMemoryContext, body->len + 1), body->data, body->len);
	table->is_unfollowed = true;
	if (!is_replayed)
		follow_relation(table);
}

/* A verification compares copies against which nothing speaks, so their TOASTed values count as right. */
static void
read_state(TkStreamedTable *table)
{
	const TkRow *row;
	XLogRecPtr	ignored;

	tk_join_transaction();
	row = tk_find_row("relay_table", TK_CELLS(TK_CELL("source_oid", ObjectIdGetDatum(table->id))));
	table->read_in = tk_streamed_xid;
	table->ranges_in = InvalidTransactionId;
	table->copy = row != NULL ? DatumGetObjectId(tk_get_value(row, "table")) : InvalidOid;
	table->inserts_only = row != NULL && DatumGetBool(tk_get_value(row, "inserts_only"));
	table->is_supplied = row != NULL && DatumGetBool(tk_get_value(row, "is_supplied"));
	table->keeps_rows = !table->is_supplied || (!tk_is_backlog && DatumGetBool(tk_get_value(row, "keeps_rows")));
	table->is_empty = table->is_supplied && DatumGetBool(tk_get_value(row, "is_empty"));
	table->is_unfilled = row != NULL && !DatumGetBool(tk_get_value(row, "filled"));
	table->differs = row != NULL && DatumGetInt32(tk_get_value(row, "difference")) >= TK_COPY_KEYS;
	table->is_doubted = row != NULL && !tk_is_null(row, "doubt") &&
		(!tk_is_verification(row) || DatumGetInt32(tk_get_value(row, "difference")) != TK_COPY_SAME);

	/* PostgreSQL raises an error for a copy that is missing, and the next worker or the supervisor creates it. */
	table->is_ignored = row == NULL ||
		(get_rel_name(table->copy) != NULL &&
		 GetSubscriptionRelState(tk_tapped_relay->subscription, table->copy, &ignored) == SUBREL_STATE_UNKNOWN);
}

static void
read_uncertain_columns(TkStreamedTable *table)
{
	TkTextRows	names = {0};
	MemoryContext caller;

	if (table->is_doubted)
		names = tk_relay_query(LIST_UNCERTAIN, TK_ARGS(psprintf("%u", table->copy)));
	bms_free(table->uncertain);
	table->uncertain = NULL;
	caller = MemoryContextSwitchTo(TopMemoryContext);
	for (int i = 0; i < names.nrows; i++)
		table->uncertain = bms_add_member(table->uncertain, get_attnum(table->copy, tk_text_at(names, i, 0)));
	MemoryContextSwitchTo(caller);
}

/* Is this type, or that of its elements, one whose values ALTER TYPE can extend? */
static bool
can_change(Oid type)
{
	Oid			base = getBaseType(type);
	Oid			element = get_element_type(base);

	if (base < FirstNormalObjectId)
		return false;
	return OidIsValid(element) ? can_change(element) : get_typtype(base) != TYPTYPE_BASE;
}

/* Sets table->changeable for the columns of this Relation message. */
static void
find_changeable_types(TkStreamedTable *table, const LogicalRepRelation *relation)
{
	if (table->changeable != NULL)
		pfree(table->changeable);
	table->changeable = NULL;
	for (int i = 0; i < relation->natts && OidIsValid(table->copy); i++)
	{
		AttrNumber	column = get_attnum(table->copy, relation->attnames[i]);
		Oid			type = get_atttype(table->copy, column);

		if (type < FirstNormalObjectId || !can_change(type))
			continue;
		if (table->changeable == NULL)
			table->changeable = MemoryContextAllocZero(TopMemoryContext, relation->natts * sizeof(AttrNumber));
		table->changeable[i] = column;
	}
}

/* PostgreSQL finds a copy by the message's name, which can be outdated after ALTER SCHEMA. */
static void
map_to_copy(TkStreamedTable *table)
{
	StringInfoData body = table->relation;
	LogicalRepRelation *relation = logicalrep_read_rel(&body);
	char	   *name = get_rel_name(table->copy);

	if (name != NULL)
	{
		relation->nspname = get_namespace_name(get_rel_namespace(table->copy));
		relation->relname = name;
	}
	else if (!OidIsValid(table->copy))
	{
		/* The TRUNCATE of a table without a copy must neither fail nor empty a namesake.  This table has no rows. */
		relation->nspname = pstrdup(tk_tapped_relay->prefix);
		relation->relname = "message";
	}
	find_changeable_types(table, relation);
	tk_map_computed_columns(table->copy, relation, &table->computed, &table->uncertain);
	if (table->verdict == TK_LEAVE_OUT || !OidIsValid(table->copy))
		relation->natts = 0;
	logicalrep_relmap_update(relation);
}

static TkStreamedTable *
find_table(LogicalRepRelId id)
{
	return tables != NULL ? hash_search(tables, &id, HASH_FIND, NULL) : NULL;
}

const StringInfoData *
tk_find_streamed_relation(LogicalRepRelId id)
{
	const TkStreamedTable *table = find_table(id);

	return table != NULL ? &table->relation : NULL;
}

TkStreamedTable *
tk_get_streamed_table(LogicalRepRelId id)
{
	TkStreamedTable *table = find_table(id);

	if (table == NULL)
		elog(ERROR, "the source has sent a change of table %u without its Relation message", id);
	if (table->is_unfollowed || has_outdated_verdict(table))
		follow_relation(table);
	if (table->generation != generation)
	{
		/* From version 17 on, a source lets a transaction use the new labels of an enum that it has created. */
		AtEOXact_Enum();
		read_state(table);
		read_uncertain_columns(table);
		map_to_copy(table);
		table->has_checked_old_rows = false;
		table->generation = generation;
	}
	else if (table->is_doubted && table->read_in != tk_streamed_xid)
		read_state(table);
	return table;
}

void
tk_note_placeholder(TkStreamedTable *table)
{
	if (!table->is_unfilled || table->has_sent_placeholder)
		return;
	(void) tk_relay_query("INSERT INTO kafka.relay_key VALUES ($1::oid, 'p', 0, '{}')",
						  TK_ARGS(psprintf("%u", table->copy)));
	table->has_sent_placeholder = true;
}

void
tk_note_difference(TkStreamedTable *table, TkCopyDifference difference)
{
	if (!table->differs)
		(void) tk_relay_query("SELECT kafka.relay_note_difference($1::oid, $2::integer)",
							  TK_ARGS(psprintf("%u", table->copy), psprintf("%d", difference)));
	table->differs = true;
}

/* A change that the copy doesn't get may be in a range that has been read, so each such transaction counts. */
void
tk_note_wrong_copy(TkStreamedTable *table, const char *why, TkCopyDifference difference)
{
	if (table->differs && (difference != TK_COPY_CHANGES || table->doubted_in == tk_streamed_xid))
		return;
	table->doubted_in = tk_streamed_xid;
	tk_join_transaction();
	(void) tk_relay_query("SELECT kafka.relay_doubt(ARRAY[$1::oid], $2, $3::integer)",
						  TK_ARGS(psprintf("%u", table->copy), why, psprintf("%d", difference)));
	table->is_doubted = table->differs = true;
}

/*
 * A copy gets REPLICA IDENTITY FULL before it has its rows if that is the way past a migration.  A row filter then
 * lacks old values.  A doubt would let the ranges begin anew without end.
 */
void
tk_warn_of_old_rows(TkStreamedTable *table)
{
	if (table->has_checked_old_rows || !table->is_supplied || (table->keeps_rows && !table->is_doubted))
		return;
	table->has_checked_old_rows = true;
	if (tk_relay_query("SELECT FROM kafka.relay_table t WHERE \"table\" = $1::oid AND kafka.relay_needs_old_rows(t)",
					   TK_ARGS(psprintf("%u", table->copy))).nrows > 0)
		tk_report_mended_copy(table->copy, TK_COPY_KEYS, false, false, "the relay has not stored its old rows");
}

void
tk_note_supplied_change(TkStreamedTable *table)
{
	if (!table->is_empty)
		return;
	tk_join_transaction();
	(void) tk_relay_query("UPDATE kafka.relay_table SET is_empty = false WHERE \"table\" = $1::oid",
						  TK_ARGS(psprintf("%u", table->copy)));
	table->is_empty = false;
}

void
tk_note_truncation(TkStreamedTable *table)
{
	if (!table->is_supplied || table->is_ignored)
		return;
	(void) tk_relay_query("UPDATE kafka.relay_table SET is_empty = true, has_unseen_rows = false, "
						  "description = description || '{\"truncated\": true}' WHERE \"table\" = $1::oid",
						  TK_ARGS(psprintf("%u", table->copy)));
	table->is_empty = true;
}
