/*
 * supplied.c
 *	  The pipelines' side of the tables kafka.relay_supply and kafka.relay_wanted.  relay/supply has the other side.
 *
 * A row of kafka.relay_supply tells how far the relay has read a table for a pipeline.  A row of kafka.relay_wanted has
 * the keys of rows that a pipeline asks for.  supplied.h explains the words.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/pg_lsn.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "base/warning_kinds.h"
#include "own_catalog/members.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "own_catalog/rows.h"
#include "pipelines/definitions.h"
#include "pipelines/supplied.h"
#include "slots/wal_reader.h"

#define OF_TABLE(relid) TK_CELL("table", ObjectIdGetDatum(relid))
#define OF_SNAPSHOT(pipeline_id, relid) \
	TK_CELLS(TK_OF_PIPELINE(pipeline_id), OF_TABLE(relid), TK_CELL("by_keys", BoolGetDatum(false)))

void		(*tk_supply_wanted_hook) (void) = NULL;

static const TkRow *
find_copy(Oid relid)
{
	return OidIsValid(tk_own_table("relay_table")) ? tk_find_row("relay_table", TK_CELLS(OF_TABLE(relid))) : NULL;
}

static const TkRow *
find_supplied(Oid relid)
{
	const TkRow *copy = find_copy(relid);

	return copy != NULL && DatumGetBool(tk_get_value(copy, "is_supplied")) ? copy : NULL;
}

bool
tk_has_supplied_tables(void)
{
	return OidIsValid(tk_own_table("relay_table")) &&
		tk_find_row("relay_table", TK_CELLS(TK_CELL("is_supplied", BoolGetDatum(true)))) != NULL;
}

bool
tk_has_wanted_rows(void)
{
	return tk_find_row("relay_wanted", NULL) != NULL;
}

bool
tk_is_supplied(Oid relid)
{
	return find_supplied(relid) != NULL;
}

bool
tk_may_have_supplied_rows(Oid relid)
{
	const TkRow *copy = find_supplied(relid);

	return copy != NULL && get_rel_relkind(relid) == RELKIND_RELATION &&
		(!DatumGetBool(tk_get_value(copy, "is_empty")) || DatumGetBool(tk_get_value(copy, "has_unseen_rows")) ||
		 tk_may_lack_source_rows(relid));
}

bool
tk_is_unstored(Oid relid)
{
	const TkRow *copy = find_copy(relid);

	return copy != NULL && !DatumGetBool(tk_get_value(copy, "is_stored"));
}

static bool
has_supply_key(Relation copy)
{
	return tk_find_supply_key(copy).n > 0;
}

bool
tk_lacks_ranges(Oid relid)
{
	const TkRow *copy = find_supplied(relid);

	return copy != NULL && !(tk_is_null(copy, "has_ranges") ? tk_test_relation(relid, has_supply_key) :
							 DatumGetBool(tk_get_value(copy, "has_ranges")));
}

static const char *
quote_relay(void)
{
	const TkRow *relay = tk_find_row("relay", NULL);

	return quote_literal_cstr(relay != NULL ? NameStr(*DatumGetName(tk_get_value(relay, "name"))) : "<relay>");
}

char *
tk_format_storing(Oid relid)
{
	return psprintf("CALL kafka.alter_relay(%s, options => jsonb_build_object('store', kafka.relay_extend_store(%s)))",
					quote_relay(), quote_literal_cstr(tk_qualified_name(relid)));
}

char *
tk_propose_storing(Oid relid)
{
	return psprintf(TK_STORING_HINT "%s; SELECT kafka.wait_for_relay(%s, '1 day').", tk_format_storing(relid),
					quote_relay());
}

/*
 * The relay can't read a table that is unlogged or has an obstacle (a reason why it can't be copied).  Its snapshot
 * counts as ended or refused.  When the cause is gone, the table gets a new snapshot or a warning.
 */
bool
tk_find_supply(int32 pipeline_id, Oid relid, TkSupply *supply)
{
	const TkRow *copy = find_supplied(relid);
	const TkRow *row;
	FormData_pg_class form;
	bool		is_unreadable;
	double		rows;

	memset(supply, 0, sizeof(TkSupply));
	if (copy == NULL)
		return false;
	supply->is_stalled = !tk_is_null(copy, "retry_at") ||
		(!tk_is_null(copy, "doubt") && !DatumGetBool(tk_get_value(copy, "keeps_rows")));
	is_unreadable = !tk_is_null(copy, "obstacle") ||
		(tk_read_class(relid, &form) && form.relpersistence == RELPERSISTENCE_UNLOGGED);
	if (is_unreadable)
		supply->ended_at = InvalidXLogRecPtr + 1;
	if ((row = tk_find_row("relay_supply", OF_SNAPSHOT(pipeline_id, relid))) == NULL)
		return true;
	rows = (double) DatumGetInt64(tk_get_value(row, "rows_done"));
	supply->has_begun = true;
	supply->is_refused = DatumGetBool(tk_get_value(row, "is_refused")) || is_unreadable;
	supply->ended_at = DatumGetLSN(tk_get_value(row, "ended_at"));
	supply->blocks_total = DatumGetInt64(tk_get_value(row, "bytes_total")) / BLCKSZ;
	supply->blocks_done = (int64) ((double) supply->blocks_total * rows /
								   Max((double) DatumGetInt64(tk_get_value(row, "rows_total")), rows + 1));
	return true;
}

void
tk_reset_supply(int32 pipeline_id, Oid relid)
{
	const TkRow *row = tk_lock_row("relay_supply", OF_SNAPSHOT(pipeline_id, relid), LockTupleExclusive);

	if (row != NULL)
		(void) tk_delete_row(row);
}

TkSupplyKey
tk_find_supply_key(Relation copy)
{
	Oid			index = RelationGetReplicaIndex(copy);
	HeapTuple	row = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(OidIsValid(index) ? index : copy->rd_pkindex));
	TkSupplyKey key = {0};
	Form_pg_index form;

	if (!HeapTupleIsValid(row))
		return key;
	form = (Form_pg_index) GETSTRUCT(row);
	key.n = form->indimmediate ? form->indnkeyatts : 0;
	memcpy(key.columns, form->indkey.values, key.n * sizeof(AttrNumber));
	ReleaseSysCache(row);
	return key;
}

void
tk_append_key_part(StringInfo key, const char *value)
{
	appendStringInfoString(key, key->len == 0 ? "{\"" : ",\"");
	for (; *value != '\0'; value++)
	{
		if (*value == '"' || *value == '\\')
			appendStringInfoCharMacro(key, '\\');
		appendStringInfoCharMacro(key, *value);
	}
	appendStringInfoCharMacro(key, '"');
}

char *
tk_print_supply_key(Relation copy, const TkSupplyKey *key, HeapTuple row)
{
	StringInfoData text;
	char	   *printed;

	initStringInfo(&text);
	for (int i = 0; i < key->n; i++)
	{
		const char *value = SPI_getvalue(row, RelationGetDescr(copy), key->columns[i]);

		if (value == NULL)
			return NULL;
		tk_append_key_part(&text, value);
	}
	appendStringInfoChar(&text, '}');
	printed = key->n > 0 ? pstrdup(text.data) : NULL;
	pfree(text.data);
	return printed;
}

void
tk_want_rows(int32 pipeline_id, Oid relid, const TkSupplyKey *key, const List *keys, bool is_in_slot)
{
	Datum	   *texts = palloc(list_length(keys) * sizeof(Datum));
	Datum		columns[INDEX_MAX_KEYS];
	const ListCell *lc;

	for (int i = 0; i < key->n; i++)
		columns[i] = Int16GetDatum(key->columns[i]);
	foreach(lc, keys)
		texts[foreach_current_index(lc)] = CStringGetTextDatum(lfirst(lc));
	tk_insert_row("relay_wanted",
				  TK_CELLS(TK_OF_PIPELINE(pipeline_id), OF_TABLE(relid), TK_CELL("noted_at", LSNGetDatum(tk_wal_end())),
						   TK_CELL("is_in_slot", BoolGetDatum(is_in_slot)),
						   TK_CELL("key", PointerGetDatum(construct_array(columns, key->n, INT2OID, sizeof(int16), true,
																		  TYPALIGN_SHORT))),
						   TK_CELL("keys", PointerGetDatum(construct_array(texts, list_length(keys), TEXTOID, -1, false,
																		   TYPALIGN_INT)))));
}
