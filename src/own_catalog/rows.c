/*
 * rows.c
 *	  Reads and writes single rows of the extension's tables, for the hooks around the application's DDL.
 *
 * A query would do harm there.  It costs more than many a command.  And at SERIALIZABLE it takes predicate locks, so
 * two migrations of different tables would conflict in our tables.  PostgreSQL exempts its own catalogs, and scans
 * without an MVCC snapshot.  So at that level a scan reads all versions of a row and tests their visibility itself, as
 * CLUSTER does.
 */
#include "postgres.h"

#include "access/heaptoast.h"
#include "access/htup_details.h"
#include "access/relscan.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/indexing.h"
#include "catalog/pg_index.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "own_catalog/members.h"
#include "own_catalog/rows.h"

#define MAX_KEYS 5

void
tk_begin_scan(TkScan *scan, Relation rel, Oid index, int nkeys, ScanKey keys)
{
	scan->visible = NULL;
	if (IsolationIsSerializable() && !HistoricSnapshotActive())
	{
		scan->visible = RegisterSnapshot(GetCatalogSnapshot(RelationGetRelid(rel)));
		memset(&scan->versions, 0, sizeof(SnapshotData));
		InitNonVacuumableSnapshot(scan->versions, GlobalVisTestFor(rel));
	}
	scan->scan = systable_beginscan(rel, index, OidIsValid(index), scan->visible != NULL ? &scan->versions : NULL,
									nkeys, keys);
}

HeapTuple
tk_scan_next(TkScan *scan)
{
	for (;;)
	{
		HeapTuple	tuple = systable_getnext(scan->scan);

		if (tuple == NULL || scan->visible == NULL ||
			table_tuple_satisfies_snapshot(scan->scan->heap_rel, scan->scan->slot, scan->visible))
			return tuple;
	}
}

void
tk_end_scan(TkScan *scan)
{
	systable_endscan(scan->scan);
	if (scan->visible != NULL)
		UnregisterSnapshot(scan->visible);
}

/* Returns the column's index, or -1. */
static int
find_column(TupleDesc columns, const char *name)
{
	for (int i = 0; i < columns->natts; i++)
	{
		if (strcmp(NameStr(TupleDescAttr(columns, i)->attname), name) == 0)
			return i;
	}
	return -1;
}

/* Returns the number of keys. */
static int
make_scan_keys(Relation rel, const TkCell *cells, ScanKey keys)
{
	int			n = 0;

	for (; cells != NULL && cells[n].column != NULL; n++)
	{
		int			place = find_column(RelationGetDescr(rel), cells[n].column);
		Form_pg_attribute column;

		if (place < 0 || n == MAX_KEYS)
			elog(ERROR, "table kafka.%s can't be searched by column \"%s\"", RelationGetRelationName(rel),
				 cells[n].column);
		column = TupleDescAttr(RelationGetDescr(rel), place);
		ScanKeyEntryInitializeWithInfo(&keys[n], cells[n].isnull ? SK_ISNULL : 0, column->attnum, BTEqualStrategyNumber,
									   InvalidOid, column->attcollation,
									   &lookup_type_cache(column->atttypid, TYPECACHE_EQ_OPR_FINFO)->eq_opr_finfo,
									   cells[n].value);
	}
	return n;
}

/* Returns the index that begins with the most of the first keys, and sets their number. */
static Oid
choose_index(Relation rel, const ScanKeyData *keys, int nkeys, int *indexed)
{
	List	   *indexes = nkeys > 0 ? RelationGetIndexList(rel) : NIL;
	Oid			best = InvalidOid;
	ListCell   *lc;

	*indexed = 0;
	foreach(lc, indexes)
	{
		HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(lfirst_oid(lc)));
		Form_pg_index index;
		int			n = 0;

		if (!HeapTupleIsValid(tuple))
			continue;
		index = (Form_pg_index) GETSTRUCT(tuple);
		while (index->indisvalid && n < Min(nkeys, index->indnkeyatts) && index->indkey.values[n] == keys[n].sk_attno)
			n++;
		ReleaseSysCache(tuple);
		if (n > *indexed)
		{
			best = lfirst_oid(lc);
			*indexed = n;
		}
	}
	list_free(indexes);
	return best;
}

static bool
passes_keys(HeapTuple tuple, TupleDesc columns, ScanKey keys, int nkeys)
{
	for (ScanKey key = keys; key < keys + nkeys; key++)
	{
		bool		isnull;
		Datum		value = heap_getattr(tuple, key->sk_attno, columns, &isnull);

		if (isnull != ((key->sk_flags & SK_ISNULL) != 0) ||
			(!isnull && !DatumGetBool(FunctionCall2Coll(&key->sk_func, key->sk_collation, value, key->sk_argument))))
			return false;
	}
	return true;
}

TkRow *
tk_make_row(HeapTuple tuple, TupleDesc columns)
{
	TkRow	   *row = palloc0(sizeof(TkRow));

	row->columns = columns;
	row->tuple = tuple;
	row->values = palloc(columns->natts * sizeof(Datum));
	row->nulls = palloc(columns->natts * sizeof(bool));
	heap_deform_tuple(tuple, columns, row->values, row->nulls);
	return row;
}

/* Only the relation's own descriptor has the defaults of columns that were added later.  columns: a copy of it. */
static TkRow *
copy_row(Relation rel, TupleDesc columns, HeapTuple tuple)
{
	bool		toasted = HeapTupleHasExternal(tuple);
	TkRow	   *row = tk_make_row(toasted ? toast_flatten_tuple(tuple, RelationGetDescr(rel)) : heap_copytuple(tuple),
								  RelationGetDescr(rel));

	row->relid = RelationGetRelid(rel);
	row->columns = columns;
	for (int i = 0; toasted && i < columns->natts; i++)
	{
		bool		isnull;
		Datum		stored = heap_getattr(tuple, i + 1, RelationGetDescr(rel), &isnull);

		if (!isnull && TupleDescAttr(columns, i)->attlen == -1 && VARATT_IS_EXTERNAL(DatumGetPointer(stored)))
			row->toasted = bms_add_member(row->toasted, i);
	}
	return row;
}

static List *
scan_rows(const char *table, const TkCell *cells, bool all)
{
	Relation	rel;
	ScanKeyData keys[MAX_KEYS];
	int			nkeys;
	int			indexed;
	Oid			index;
	TupleDesc	columns = NULL;
	List	   *rows = NIL;
	TkScan		scan;
	HeapTuple	tuple;

	CommandCounterIncrement();
	rel = table_open(tk_require_own_table(table), AccessShareLock);
	nkeys = make_scan_keys(rel, cells, keys);
	index = choose_index(rel, keys, nkeys, &indexed);
	tk_begin_scan(&scan, rel, index, indexed, keys);
	while ((all || rows == NIL) && (tuple = tk_scan_next(&scan)) != NULL)
	{
		if (!passes_keys(tuple, RelationGetDescr(rel), keys + indexed, nkeys - indexed))
			continue;
		if (columns == NULL)
			columns = CreateTupleDescCopy(RelationGetDescr(rel));
		rows = lappend(rows, copy_row(rel, columns, tuple));
	}
	tk_end_scan(&scan);
	table_close(rel, NoLock);
	return rows;
}

List *
tk_find_rows(const char *table, const TkCell *keys)
{
	return scan_rows(table, keys, true);
}

TkRow *
tk_find_row(const char *table, const TkCell *keys)
{
	List	   *rows = scan_rows(table, keys, false);

	return rows != NIL ? linitial(rows) : NULL;
}

bool
tk_is_null(const TkRow *row, const char *column)
{
	int			place = find_column(row->columns, column);

	return place < 0 || row->nulls[place];
}

Datum
tk_get_value(const TkRow *row, const char *column)
{
	int			place = find_column(row->columns, column);

	return place < 0 || row->nulls[place] ? (Datum) 0 : row->values[place];
}

char *
tk_get_text(const TkRow *row, const char *column)
{
	int			place = find_column(row->columns, column);
	Oid			output;
	bool		varlena;

	if (place < 0 || row->nulls[place])
		return NULL;
	getTypeOutputInfo(TupleDescAttr(row->columns, place)->atttypid, &output, &varlena);
	return OidOutputFunctionCall(output, row->values[place]);
}

List *
tk_read_text_array(Datum array)
{
	List	   *texts = NIL;
	Datum	   *elements;
	int			n;

	if (array == (Datum) 0)
		return NIL;
	deconstruct_array(DatumGetArrayTypeP(array), TEXTOID, -1, false, TYPALIGN_INT, &elements, NULL, &n);
	for (int i = 0; i < n; i++)
		texts = lappend(texts, TextDatumGetCString(elements[i]));
	return texts;
}

bool
tk_is_toasted(const TkRow *row, const char *column)
{
	int			place = find_column(row->columns, column);

	return place >= 0 && bms_is_member(place, row->toasted);
}

Datum
tk_make_name(const char *name)
{
	return DirectFunctionCall1(namein, CStringGetDatum(name));
}

/* old: NULL for a new row */
static HeapTuple
form_row(Relation rel, const TkRow *old, const TkCell *cells)
{
	TupleDesc	columns = RelationGetDescr(rel);
	Datum	   *values = palloc(columns->natts * sizeof(Datum));
	bool	   *nulls = palloc(columns->natts * sizeof(bool));

	for (int i = 0; i < columns->natts; i++)
	{
		values[i] = old != NULL ? old->values[i] : (Datum) 0;
		nulls[i] = old == NULL || old->nulls[i];
	}
	for (const TkCell *cell = cells; cell->column != NULL; cell++)
	{
		int			place = find_column(columns, cell->column);

		if (place < 0)
			continue;
		values[place] = cell->value;
		nulls[place] = cell->isnull;
	}
	return heap_form_tuple(columns, values, nulls);
}

/* Writing TOASTed values needs an active snapshot, and a procedure has none after its COMMIT. */
void
tk_insert_unseen_row(const char *table, const TkCell *cells)
{
	Relation	rel = table_open(tk_require_own_table(table), RowExclusiveLock);

	PushActiveSnapshot(GetCatalogSnapshot(RelationGetRelid(rel)));
	CatalogTupleInsert(rel, form_row(rel, NULL, cells));
	PopActiveSnapshot();
	table_close(rel, NoLock);
}

void
tk_insert_row(const char *table, const TkCell *cells)
{
	tk_insert_unseen_row(table, cells);
	CommandCounterIncrement();
}

/* Tells whether the row is still in its place, which VACUUM may have given to another one.  The slot then pins it. */
static bool
pin_row(Relation rel, const TkRow *row, ItemPointer place, TupleTableSlot *slot)
{
	return table_tuple_fetch_row_version(rel, place, SnapshotAny, slot) &&
		HeapTupleHeaderGetRawXmin(ExecFetchSlotHeapTuple(slot, false, NULL)->t_data) ==
		HeapTupleHeaderGetRawXmin(row->tuple->t_data);
}

/* Returns false if the row is no longer the newest version, or if it is locked and the policy is to skip it. */
static bool
lock_row(Relation rel, const TkRow *row, LockTupleMode mode, LockWaitPolicy policy)
{
	TupleTableSlot *pinned = table_slot_create(rel, NULL);
	TupleTableSlot *slot = table_slot_create(rel, NULL);
	ItemPointerData place = row->tuple->t_self;
	TM_FailureData failure;
	bool		locked = pin_row(rel, row, &place, pinned) &&
	table_tuple_lock(rel, &place, SnapshotAny, slot, GetCurrentCommandId(true), mode, policy, 0, &failure) == TM_Ok;

	ExecDropSingleTupleTableSlot(slot);
	ExecDropSingleTupleTableSlot(pinned);
	return locked;
}

/* cells: NULL to delete the row */
static bool
change_row(const TkRow *row, const TkCell *cells)
{
	Relation	rel = table_open(row->relid, RowExclusiveLock);
	ItemPointerData place = row->tuple->t_self;
	bool		locked;

	PushActiveSnapshot(GetCatalogSnapshot(row->relid));
	locked = lock_row(rel, row, cells != NULL ? LockTupleNoKeyExclusive : LockTupleExclusive, LockWaitSkip);
	if (locked && cells != NULL)
		CatalogTupleUpdate(rel, &place, form_row(rel, row, cells));
	else if (locked)
		CatalogTupleDelete(rel, &place);
	PopActiveSnapshot();
	table_close(rel, NoLock);
	CommandCounterIncrement();
	return locked;
}

bool
tk_update_row(const TkRow *row, const TkCell *cells)
{
	return change_row(row, cells);
}

bool
tk_delete_row(const TkRow *row)
{
	return change_row(row, NULL);
}

TkRow *
tk_lock_row(const char *table, const TkCell *keys, LockTupleMode mode)
{
	Relation	rel = table_open(tk_require_own_table(table), RowShareLock);
	TkRow	   *row;

	while ((row = tk_find_row(table, keys)) != NULL && !lock_row(rel, row, mode, LockWaitBlock))
		CHECK_FOR_INTERRUPTS();
	table_close(rel, NoLock);
	return row;
}

List *
tk_read_catalog(Oid catalog, Oid index, Snapshot snapshot, int nkeys, ScanKey keys)
{
	Relation	rel = table_open(catalog, AccessShareLock);
	SysScanDesc scan = systable_beginscan(rel, index, OidIsValid(index), snapshot, nkeys, keys);
	List	   *rows = NIL;
	HeapTuple	row;

	while (HeapTupleIsValid(row = systable_getnext(scan)))
		rows = lappend(rows, heap_copytuple(row));
	systable_endscan(scan);
	table_close(rel, AccessShareLock);
	return rows;
}

List *
tk_read_by_oid(Oid catalog, Oid index, Snapshot snapshot, AttrNumber column, Oid oid)
{
	ScanKeyData key;

	ScanKeyInit(&key, column, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(oid));
	return tk_read_catalog(catalog, index, snapshot, 1, &key);
}

List *
tk_read_lasting_rows(const char *table)
{
	Oid			relid = tk_lasting_table(table);
	Relation	rel = OidIsValid(relid) ? try_table_open(relid, AccessShareLock) : NULL;
	TupleDesc	columns;
	List	   *rows;
	ListCell   *lc;

	if (rel == NULL)
		return NIL;
	columns = CreateTupleDescCopy(RelationGetDescr(rel));
	rows = tk_read_catalog(relid, InvalidOid, NULL, 0, NULL);
	foreach(lc, rows)
		lfirst(lc) = tk_make_row((HeapTuple) lfirst(lc), columns);
	table_close(rel, AccessShareLock);
	return rows;
}
