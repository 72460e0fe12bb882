/*
 * toasted.c
 *	  Large values that an UPDATE has left alone: see toasted.h.
 *
 * Of such a value the WAL has only the pointer into the table's TOAST table.
 * Most consumers have the value, from an earlier record of the row.  They don't if
 * there is none: because the row has a new key, or because its copy is still to
 * come, and will find the new version, which is the stream's to send.  So the
 * value is read here, by that pointer.
 *
 * It is there as long as any version of the row needs it.  Where VACUUM has
 * removed it, the row was deleted or got another value since, and the stream will
 * say so; then the value is left out, as ever.
 *
 * Decoding sees the catalog of the past.  The TOAST table may have another file by
 * now, and REINDEX CONCURRENTLY gives it another index.  So both are looked up in the
 * catalog of today, and locks keep them in place meanwhile.  The relation cache
 * knows only the index of the past, but all indexes of TOAST tables are made alike, so
 * that one is told to read the file of today's.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/genam.h"
#include "access/heaptoast.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "catalog/indexing.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "miscadmin.h"
#include "nodes/bitmapset.h"
#include "storage/lmgr.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "decode/plugin.h"
#include "decode/toasted.h"
#include "server/clock.h"
#include "server/pg_compat.h"

/*
 * VACUUM locks a TOAST table for a moment when it cuts off its end; who rewrites or empties it does so for longer.  Who
 * has waited in vain waits for nobody for some time: there may be many rows, and many partitions.
 */
#define LOCK_TRIES 200
#define LOCK_SLEEP_US 5000
#define IMPATIENT_US INT64CONST(10000000)

static bool
lock_briefly(Oid relid)
{
	static int64 patient_us = PG_INT64_MIN; /* from then on */
	int			tries = tk_now_us() < patient_us ? 1 : LOCK_TRIES;

	for (int i = 0; i < tries; i++)
	{
		if (ConditionalLockRelationOid(relid, AccessShareLock))
			return true;
		CHECK_FOR_INTERRUPTS();
		if (tries > 1)
			pg_usleep(LOCK_SLEEP_US);
	}
	if (tries > 1)
		patient_us = tk_now_us() + IMPATIENT_US;
	return false;
}

/* Returns copies of the rows that a catalog has today, with this OID in the column; the index begins with it. */
static List *
read_catalog(Oid catalog, Oid index, AttrNumber column, Oid value)
{
	Relation	rel = table_open(catalog, AccessShareLock);
	List	   *result = NIL;
	Snapshot	snapshot;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	InvalidateCatalogSnapshot();
	snapshot = RegisterSnapshot(GetNonHistoricCatalogSnapshot(catalog));
	ScanKeyInit(&key, column, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(value));
	scan = systable_beginscan(rel, index, true, snapshot, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		result = lappend(result, heap_copytuple(tuple));
	systable_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(rel, AccessShareLock);
	return result;
}

/* Where a relation is stored */
typedef struct StoredFile
{
	Oid			tablespace;
	Oid			number;
} StoredFile;

/* Finds the file that a relation has today.  False: it was dropped. */
static bool
find_file(Oid relid, StoredFile *file)
{
	List	   *rows = read_catalog(RelationRelationId, ClassOidIndexId, Anum_pg_class_oid, relid);
	Form_pg_class form;

	if (rows == NIL)
		return false;
	form = (Form_pg_class) GETSTRUCT((HeapTuple) linitial(rows));
	file->tablespace = form->reltablespace;
	file->number = form->relfilenode;
	return true;
}

static void
use_file(Relation rel, const StoredFile *file)
{
	RelationCloseSmgr(rel);
	tk_set_file(rel, file->tablespace, file->number);
}

/* Returns the index that a TOAST table has today. */
static Oid
find_index(Oid toast)
{
	ListCell   *lc;

	foreach(lc, read_catalog(IndexRelationId, IndexIndrelidIndexId, Anum_pg_index_indrelid, toast))
	{
		Form_pg_index index = (Form_pg_index) GETSTRUCT((HeapTuple) lfirst(lc));

		if (index->indisvalid)
			return index->indexrelid;
	}
	return InvalidOid;
}

/* The same, and locks it.  Invalid: somebody else has locked it. */
static Oid
lock_index(Oid toast)
{
	for (;;)
	{
		Oid			index = find_index(toast);

		if (!OidIsValid(index) || !lock_briefly(index))
			return InvalidOid;

		/* It may have been replaced before it was locked. */
		if (find_index(toast) == index)
			return index;
		UnlockRelationOid(index, AccessShareLock);
	}
}

/* Returns an index that the TOAST table had in the past. */
static Relation
open_old_index(Relation toast)
{
	ListCell   *lc;

	foreach(lc, RelationGetIndexList(toast))
	{
		Relation	index;

		RelationCacheInvalidateEntry(lfirst_oid(lc));
		index = RelationIdGetRelation(lfirst_oid(lc));
		if (RelationIsValid(index))
			return index;
	}
	return NULL;
}

static void
close_old(Relation rel)
{
	Oid			relid = RelationGetRelid(rel);

	RelationCloseSmgr(rel);
	RelationClose(rel);
	RelationCacheInvalidateEntry(relid);
}

/* Reads the chunks in their order; false: some are missing. */
static bool
read_chunks(Relation toast, Relation index, Oid value, struct varlena *result, Size size)
{
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	Size		done = 0;
	int32		expected = 0;

	/* Whatever has become of them: these are the chunks of this value and no other. */
	ScanKeyInit(&key, 1, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(value));
	scan = systable_beginscan_ordered(toast, index, SnapshotAny, 1, &key);
	while ((tuple = systable_getnext_ordered(scan, ForwardScanDirection)) != NULL)
	{
		bool		isnull;
		int32		number = DatumGetInt32(heap_getattr(tuple, 2, RelationGetDescr(toast), &isnull));
		struct varlena *chunk = (struct varlena *) DatumGetPointer(heap_getattr(tuple, 3, RelationGetDescr(toast), &isnull));
		Size		len = VARSIZE_ANY_EXHDR(chunk);

		if (number != expected++ || len > size - done)
			break;
		memcpy(VARDATA(result) + done, VARDATA_ANY(chunk), len);
		done += len;
	}
	systable_endscan_ordered(scan);
	return done == size;
}

/*
 * Reads the value from these files of the TOAST table and its index, which are locked.  NULL: it is not there.  From
 * use_file() on no other relation is opened, because that would bring invalidations, and with them the files of the past.
 */
static struct varlena *
read_files(const struct varatt_external *pointer, const StoredFile *storage, const StoredFile *index_storage)
{
	Size		size = VARATT_EXTERNAL_GET_EXTSIZE(*pointer);
	struct varlena *result = NULL;
	Relation	toast;
	Relation	index;

	RelationCacheInvalidateEntry(pointer->va_toastrelid);
	toast = RelationIdGetRelation(pointer->va_toastrelid);
	if (!RelationIsValid(toast))
		return NULL;
	index = open_old_index(toast);
	if (index != NULL)
	{
		result = palloc(size + VARHDRSZ);
		if (VARATT_EXTERNAL_IS_COMPRESSED(*pointer))
			SET_VARSIZE_COMPRESSED(result, size + VARHDRSZ);
		else
			SET_VARSIZE(result, size + VARHDRSZ);
		use_file(toast, storage);
		use_file(index, index_storage);
		if (!read_chunks(toast, index, pointer->va_valueid, result, size))
		{
			pfree(result);
			result = NULL;
		}
		close_old(index);
	}
	close_old(toast);
	return result;
}

/* The same for a TOAST table that is locked.  If the value may still be somewhere, *lost says why it can't be had. */
static struct varlena *
read_locked(const struct varatt_external *pointer, TkLostValues *lost)
{
	struct varlena *result;
	StoredFile	storage;
	StoredFile	index_storage;
	Oid			index;

	if (!find_file(pointer->va_toastrelid, &storage))
	{
		*lost = Max(*lost, TK_LOST_REWRITTEN);
		return NULL;
	}
	index = lock_index(pointer->va_toastrelid);
	if (!OidIsValid(index) || !find_file(index, &index_storage))
	{
		*lost = TK_LOST_LOCKED;
		return NULL;
	}
	result = read_files(pointer, &storage, &index_storage);
	UnlockRelationOid(index, AccessShareLock);
	return result;
}

/* A value as it was stored; NULL: it can't be had. */
static struct varlena *
read_value(const struct varatt_external *pointer, TkLostValues *lost)
{
	struct varlena *result;

	if (!lock_briefly(pointer->va_toastrelid))
	{
		*lost = TK_LOST_LOCKED;
		return NULL;
	}
	result = read_locked(pointer, lost);
	UnlockRelationOid(pointer->va_toastrelid, AccessShareLock);
	return result;
}

/* Finds the TOASTed values that are needed, as indexes of the row's attributes. */
static Bitmapset *
find_needed(const TkTable *table, TupleDesc descriptor, const Datum *values, const bool *nulls)
{
	/* Another plugin may send the row as that of another table, and a row filter may need other columns. */
	bool		all = tk_has_other_plugin() || table->filtered;
	int			n = all ? descriptor->natts : table->relation->ncolumns;
	Bitmapset  *result = NULL;

	for (int column = 0; column < n; column++)
	{
		int			i = all ? column : table->attributes[column];
		Form_pg_attribute attribute = TupleDescAttr(descriptor, i);

		if (!attribute->attisdropped && attribute->attlen == -1 && !nulls[i] &&
			VARATT_IS_EXTERNAL_ONDISK(DatumGetPointer(values[i])))
			result = bms_add_member(result, i);
	}
	return result;
}

/* Each value has up to 1 GB, and a row may have any number of them.  So their size is looked at before they are read. */
static void
check_size(Relation relation, const Datum *values, const Bitmapset *found)
{
	uint64		size = 0;

	for (int i = -1; (i = bms_next_member(found, i)) >= 0;)
	{
		struct varatt_external pointer;

		VARATT_EXTERNAL_GET_POINTER(pointer, DatumGetPointer(values[i]));
		size += pointer.va_rawsize;
	}
	if (size > MaxAllocSize)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("a row of table \"%s.%s\" has large values of " UINT64_FORMAT " bytes, which is more than a record can have",
						get_namespace_name(RelationGetNamespace(relation)), RelationGetRelationName(relation), size)));
}

HeapTuple
tk_add_toasted(const TkTable *table, Relation relation, HeapTuple row, TkLostValues *lost)
{
	TupleDesc	descriptor = RelationGetDescr(relation);
	Datum	   *values = palloc(descriptor->natts * sizeof(Datum));
	bool	   *nulls = palloc(descriptor->natts * sizeof(bool));
	Bitmapset  *found;
	bool		added = false;
	HeapTuple	result;

	if (lost != NULL)
		*lost = TK_LOST_NONE;
	heap_deform_tuple(row, descriptor, values, nulls);
	found = find_needed(table, descriptor, values, nulls);
	check_size(relation, values, found);
	for (int i = -1; (i = bms_next_member(found, i)) >= 0;)
	{
		struct varatt_external pointer;
		struct varatt_indirect redirect;

		VARATT_EXTERNAL_GET_POINTER(pointer, DatumGetPointer(values[i]));
		redirect.pointer = lost == NULL ? detoast_external_attr((struct varlena *) DatumGetPointer(values[i])) :
			read_value(&pointer, lost);
		if (redirect.pointer == NULL)
			continue;

		/* As decoding itself puts in those that the WAL has. */
		values[i] = PointerGetDatum(palloc0(INDIRECT_POINTER_SIZE));
		SET_VARTAG_EXTERNAL(DatumGetPointer(values[i]), VARTAG_INDIRECT);
		memcpy(VARDATA_EXTERNAL(DatumGetPointer(values[i])), &redirect, sizeof(redirect));
		added = true;
	}
	if (!added)
		return row;
	result = heap_form_tuple(descriptor, values, nulls);
	result->t_self = row->t_self;
	result->t_tableOid = row->t_tableOid;
	return result;
}
