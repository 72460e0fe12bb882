/*
 * fetch.c
 *	  Parses the rows of a read, and replaces those of a copy, quietly and by their keys.
 *
 * The source's order may be another than the relay's, so no row is removed for lying between two keys.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/nbtree.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xlog.h"
#include "executor/spi.h"
#include "nodes/value.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "relay/copy_rows.h"
#include "relay/ranges/fetch.h"

/* Rows are inserted in batches of at most this size, as by COPY. */
#define BATCH_ROWS 1000
#define BATCH_BYTES 65536

typedef struct Column
{
	Form_pg_attribute attribute;
	FmgrInfo	input;
	Oid			parameter;
} Column;

typedef struct Fetch
{
	Relation	copy;
	Relation	index;
	TkRanges   *ranges;
	bool		may_skip;
	Column	   *columns;
	int			key_fields[INDEX_MAX_KEYS];
	TupleTableSlot *batch[BATCH_ROWS];
	int			nbatch;
	Size		bytes;
	MemoryContext batch_context;

	/* No older row of the copy has a first key column in this interval, without its end.  It lasts for a batch. */
	bool		has_gap;
	Datum		gap_begin;
	Datum		gap_end;
	bool		is_gap_endless;
} Fetch;

static int
compare_first_columns(const Fetch *fetch, Datum a, Datum b)
{
	return DatumGetInt32(FunctionCall2Coll(index_getprocinfo(fetch->index, 1, BTORDER_PROC),
										   fetch->index->rd_indcollation[0], a, b));
}

static void
find_gap(Fetch *fetch, Datum value)
{
	Oid			type = fetch->index->rd_opcintype[0];
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	next;

	ScanKeyEntryInitialize(&key, 0, fetch->ranges->key[0], BTGreaterEqualStrategyNumber, InvalidOid,
						   fetch->index->rd_indcollation[0],
						   get_opcode(get_opfamily_member(fetch->index->rd_opfamily[0], type, type,
														  BTGreaterEqualStrategyNumber)), value);
	scan = systable_beginscan_ordered(fetch->copy, fetch->index, SnapshotSelf, 1, &key);
	next = heap_copytuple(systable_getnext_ordered(scan, fetch->index->rd_indoption[0] & INDOPTION_DESC ?
												   BackwardScanDirection : ForwardScanDirection));
	systable_endscan_ordered(scan);
	fetch->has_gap = fetch->is_gap_endless = true;
	fetch->gap_begin = value;
	if (next != NULL)
		fetch->gap_end = heap_getattr(next, fetch->ranges->key[0], RelationGetDescr(fetch->copy),
									  &fetch->is_gap_endless);
}

/* Most rows of a first copy have no predecessor, and two comparisons show that faster than the index does. */
static bool
is_in_gap(Fetch *fetch, Datum value)
{
	if (!fetch->has_gap || compare_first_columns(fetch, value, fetch->gap_begin) < 0 ||
		(!fetch->is_gap_endless && compare_first_columns(fetch, value, fetch->gap_end) > 0))
		find_gap(fetch, value);
	return fetch->is_gap_endless || compare_first_columns(fetch, value, fetch->gap_end) < 0;
}

static void
insert_batch(Fetch *fetch)
{
	if (fetch->nbatch > 0)
		tk_insert_quietly(fetch->copy, fetch->batch, fetch->nbatch);

	/* The WAL writer flushes meanwhile, so that neither the stream nor the next range has to wait for that. */
	XLogSetAsyncXactLSN(XactLastRecEnd);
	while (fetch->nbatch > 0)
		ExecClearTuple(fetch->batch[--fetch->nbatch]);
	fetch->bytes = 0;
	fetch->has_gap = false;
	MemoryContextReset(fetch->batch_context);
}

/* Reads the fields at these places, or with NULL the first "count" fields.  All other columns are null. */
static void
fill_slot(Fetch *fetch, TupleTableSlot *slot, char **texts, const int *places, int count)
{
	ExecClearTuple(slot);
	memset(slot->tts_isnull, true, slot->tts_tupleDescriptor->natts);
	for (int i = 0; i < count; i++)
	{
		Column	   *column = &fetch->columns[places != NULL ? places[i] : i];

		if (texts[i] == NULL)
			continue;
		slot->tts_isnull[column->attribute->attnum - 1] = false;
		slot->tts_values[column->attribute->attnum - 1] =
			InputFunctionCall(&column->input, texts[i], column->parameter, column->attribute->atttypmod);
	}
	ExecStoreVirtualTuple(slot);
}

static void
append_key(StringInfo keys, const Fetch *fetch, char **fields)
{
	for (int i = 0; i < fetch->ranges->nkeys; i++)
	{
		appendStringInfoString(keys, i == 0 ? "{\"" : "\",\"");
		for (const char *c = fields[fetch->key_fields[i]]; *c != '\0'; c++)
		{
			if (*c == '"' || *c == '\\')
				appendStringInfoCharMacro(keys, '\\');
			appendStringInfoCharMacro(keys, *c);
		}
	}
	appendStringInfoString(keys, "\"}");
}

static void
prepare_columns(Fetch *fetch, const List *names)
{
	TupleDesc	descriptor = RelationGetDescr(fetch->copy);
	const ListCell *lc;

	fetch->columns = palloc(list_length(names) * sizeof(Column));
	foreach(lc, names)
	{
		Column	   *column = &fetch->columns[foreach_current_index(lc)];
		Oid			function;

		column->attribute = TupleDescAttr(descriptor, SPI_fnumber(descriptor, strVal(lfirst(lc))) - 1);
		getTypeInputInfo(column->attribute->atttypid, &function, &column->parameter);
		fmgr_info(function, &column->input);
		for (int i = 0; i < fetch->ranges->nkeys; i++)
		{
			if (fetch->ranges->key[i] == column->attribute->attnum)
				fetch->key_fields[i] = foreach_current_index(lc);
		}
	}
}

/* Returns flags TK_HELD_*.  Two keys that were asked for can be the same row, so then each row is a batch. */
static int
store_row(Fetch *fetch, char **fields, int ncolumns, bool by_keys)
{
	TupleTableSlot *slot = fetch->batch[fetch->nbatch];
	MemoryContext caller = MemoryContextSwitchTo(fetch->batch_context);
	int			found = 0;

	if (by_keys)
	{
		HeapTuple	holder;

		fill_slot(fetch, slot, fields + ncolumns, fetch->key_fields, fetch->ranges->nkeys);
		while ((holder = tk_find_holder(fetch->copy, fetch->ranges->index, ExecCopySlotHeapTuple(slot))) != NULL)
		{
			if (fetch->may_skip && fields[fetch->key_fields[0]] == NULL)
			{
				tk_note_key(fetch->copy, fetch->ranges, holder, TK_KEY_MOVED);
				break;
			}
			tk_delete_quietly(fetch->copy, holder);
		}
	}
	if (fields[fetch->key_fields[0]] != NULL)
	{
		bool		is_free;

		fill_slot(fetch, slot, fields, NULL, ncolumns);
		is_free = !by_keys && is_in_gap(fetch, slot->tts_values[fetch->ranges->key[0] - 1]);
		found = tk_make_room(fetch->copy, fetch->ranges, ExecFetchSlotHeapTuple(slot, true, NULL), NULL, is_free);
		fetch->bytes += ExecFetchSlotHeapTuple(slot, true, NULL)->t_len;
		fetch->nbatch++;
	}
	if (by_keys || fetch->nbatch == BATCH_ROWS || fetch->bytes >= BATCH_BYTES)
		insert_batch(fetch);
	MemoryContextSwitchTo(caller);
	return found;
}

TkFetched
tk_store_fetched_rows(Oid copy, List *columns, bool by_keys, bool may_skip, copy_data_source_cb read)
{
	Fetch		fetch = {.copy = table_open(copy, NoLock),.may_skip = may_skip};
	CopyFromState input = BeginCopyFrom(NULL, fetch.copy, NULL, NULL, false, read, columns, NIL);
	TkFetched	fetched = {0};
	StringInfo	keys = makeStringInfo();
	int			last = 0;
	char	  **fields;
	int			nfields;

	fetch.ranges = tk_find_ranges(fetch.copy);
	if (fetch.ranges == NULL || !OidIsValid(fetch.ranges->index))
		ereport(ERROR, (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE), errmsg("the copy has lost its index")));
	fetch.index = index_open(fetch.ranges->index, RowExclusiveLock);
	fetch.batch_context = AllocSetContextCreate(CurrentMemoryContext, "relay batch", ALLOCSET_DEFAULT_SIZES);
	prepare_columns(&fetch, columns);
	while (NextCopyFromRawFields(input, &fields, &nfields))
	{
		if (nfields != list_length(columns) + (by_keys ? fetch.ranges->nkeys : 0) ||
			(!by_keys && fields[fetch.key_fields[0]] == NULL))
			elog(ERROR, "the source has sent a row that doesn't fit its table");
		if (fetch.batch[fetch.nbatch] == NULL)
			fetch.batch[fetch.nbatch] = table_slot_create(fetch.copy, NULL);
		fetched.has_displaced |= (store_row(&fetch, fields, list_length(columns), by_keys) & TK_HELD_OTHER_INDEX) != 0;
		fetched.rows++;
		if (by_keys)
			continue;
		appendStringInfoChar(keys, keys->len == 0 ? '{' : ',');
		last = keys->len;
		append_key(keys, &fetch, fields);
	}
	insert_batch(&fetch);
	for (int i = 0; i < BATCH_ROWS && fetch.batch[i] != NULL; i++)
		ExecDropSingleTupleTableSlot(fetch.batch[i]);
	EndCopyFrom(input);
	index_close(fetch.index, NoLock);
	table_close(fetch.copy, NoLock);
	if (keys->len > 0)
	{
		fetched.last = pstrdup(keys->data + last);
		fetched.keys = psprintf("%s}", keys->data);
	}
	return fetched;
}
