/*
 * copy_options.c
 *	  Lets the options key, partition_by and outbox of a relay's copy follow RENAME COLUMN.
 *
 * Other tables refuse that command, but the source has committed it already.  So the stored options get the new name.
 * Older unsent changes keep their names, which dated_entries.c translates.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_attribute.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "options/option_values.h"
#include "own_catalog/members.h"
#include "tables/copy_options.h"
#include "tables/table_key.h"

static const char *const naming_options[] = {"key", "partition_by", "outbox"};

/* Returns the rows (TkRow) of a catalog that are about a table, without this transaction's changes. */
static List *
read_committed_rows(Oid catalog, Oid index, const char *column, Oid relid)
{
	Relation	rel = table_open(catalog, AccessShareLock);
	TupleDesc	columns = CreateTupleDescCopyConstr(RelationGetDescr(rel));
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	List	   *rows = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;

	snapshot->curcid = FirstCommandId;
	ScanKeyInit(&key, get_attnum(catalog, column), BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(relid));
	scan = systable_beginscan(rel, index, OidIsValid(index), snapshot, 1, &key);
	while (HeapTupleIsValid(row = systable_getnext(scan)))
		rows = lappend(rows, tk_make_row(heap_copytuple(row), columns));
	systable_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(rel, AccessShareLock);
	return rows;
}

TkTableOptions *
tk_load_committed_options(int32 pipeline_id, Oid relid)
{
	Jsonb	   *options = tk_no_options();
	ListCell   *lc;

	foreach(lc, read_committed_rows(tk_require_own_table("pipeline_table"), InvalidOid, "table", relid))
	{
		if (DatumGetInt32(tk_get_value(lfirst(lc), "pipeline_id")) == pipeline_id)
			options = DatumGetJsonbP(tk_get_value(lfirst(lc), "options"));
	}
	return tk_parse_table_options(options, "a table");
}

List *
tk_list_committed_columns(Oid relid)
{
	List	   *names = NIL;
	ListCell   *lc;

	foreach(lc, read_committed_rows(AttributeRelationId, AttributeRelidNumIndexId, "attrelid", relid))
	{
		if (DatumGetInt16(tk_get_value(lfirst(lc), "attnum")) > 0)
			names = lappend(names, pstrdup(DatumGetBool(tk_get_value(lfirst(lc), "attisdropped")) ? "" :
										   NameStr(*DatumGetName(tk_get_value(lfirst(lc), "attname")))));
	}
	return names;
}

List *
tk_list_named_columns(const TkTableOptions *table, const char *option)
{
	List	   *names = NIL;

	if (strcmp(option, "outbox") != 0)
		return list_copy(strcmp(option, "key") == 0 ? table->keys : table->partition_by);
	for (int i = 0; table->layout != NULL && i < table->layout->nparts; i++)
	{
		if (table->layout->parts[i].column != NULL)
			names = lappend(names, tk_from_utf8(table->layout->parts[i].column));
	}
	return names;
}

static Jsonb *
parse_json(const char *json)
{
	return DatumGetJsonbP(DirectFunctionCall1(jsonb_in, CStringGetDatum(json)));
}

static Jsonb *
make_string(const char *string)
{
	JsonbValue	value = {.type = jbvString,.val.string = {(int) strlen(string), pstrdup(string)}};

	return JsonbValueToJsonb(&value);
}

static Jsonb *
append_to_option(Jsonb *options, const char *name, Jsonb *element)
{
	Jsonb	   *list = tk_has_option(options, name) ? tk_get_option(options, name) : parse_json("[]");
	Datum		longer = DirectFunctionCall2(jsonb_concat, JsonbPGetDatum(list), JsonbPGetDatum(element));

	return tk_set_option(options, name, DatumGetJsonbP(longer));
}

/* Headers and fields keep their names.  event_type_header can only mean the column "type", so it becomes a header. */
static Jsonb *
name_outbox_columns(const TkTableEntry *entry, const List *names)
{
	static const char *const members[] = {
		[TK_OUTBOX_ID] = "id",[TK_OUTBOX_ROUTE_BY] = "route_by",[TK_OUTBOX_KEY] = "key",[TK_OUTBOX_PAYLOAD] = "payload",
		[TK_OUTBOX_TIMESTAMP] = "timestamp",[TK_OUTBOX_PARTITION] = "partition",[TK_OUTBOX_HEADER] = "headers",
		[TK_OUTBOX_FIELD] = "fields"
	};
	Jsonb	   *outbox = tk_get_option(entry->options, "outbox");
	int			next = 0;

	outbox = tk_remove_option(tk_remove_option(outbox, "headers"), "fields");
	for (int i = 0; i < entry->layout->nparts; i++)
	{
		const TkOutboxPart *part = &entry->layout->parts[i];
		Jsonb	   *column;

		if (part->column == NULL)
			continue;
		column = make_string(list_nth(names, next++));
		if (part->role < TK_OUTBOX_HEADER)
			outbox = tk_set_option(outbox, members[part->role], column);
		else
			outbox = append_to_option(outbox, members[part->role],
									  tk_set_option(tk_no_options(), tk_from_utf8(part->name), column));
	}
	return outbox;
}

/* Adds an option to a change, with these names in the places of those of tk_list_named_columns(). */
static Jsonb *
name_columns(Jsonb *change, const TkTableEntry *entry, const char *option, const List *names)
{
	const ListCell *lc;

	if (strcmp(option, "outbox") == 0)
		return tk_set_option(tk_set_option(change, option, name_outbox_columns(entry, names)),
							 "event_type_header", parse_json("null"));
	foreach(lc, names)
		change = append_to_option(change, option, make_string(lfirst(lc)));
	return change;
}

Jsonb *
tk_rename_in_options(const TkTableEntry *entry, const char *old_name, const char *new_name)
{
	const TkTableOptions *table = tk_parse_table_options(entry->options, "a table");
	Jsonb	   *change = tk_no_options();
	ListCell   *lc;

	for (int i = 0; i < (int) lengthof(naming_options); i++)
	{
		List	   *names = tk_list_named_columns(table, naming_options[i]);

		if (!tk_has_column(names, old_name))
			continue;

		/* If the option has the new name from a dropped column, that column must stay missing. */
		foreach(lc, names)
		{
			if (strcmp(lfirst(lc), old_name) == 0)
				lfirst(lc) = pstrdup(new_name);
			else if (strcmp(lfirst(lc), new_name) == 0)
				lfirst(lc) = pstrdup(old_name);
		}
		change = name_columns(change, entry, naming_options[i], names);
	}
	return change;
}
