/*
 * rows.h
 *	  Reads and writes single rows of the extension's tables, as PostgreSQL does with its catalogs.
 *
 * These functions see what has committed, whatever the isolation level is.  They never wait for a row, take no part in
 * the conflicts of serializable transactions, and check no privileges.  They need no SPI.
 */
#ifndef TK_ROWS_H
#define TK_ROWS_H

#include "postgres.h"

#include "access/genam.h"
#include "access/htup.h"
#include "access/tupdesc.h"
#include "nodes/bitmapset.h"
#include "nodes/lockoptions.h"
#include "nodes/pg_list.h"
#include "utils/snapshot.h"

/* A column and its value.  A list of them ends with one that has no column. */
typedef struct TkCell
{
	const char *column;
	Datum		value;
	bool		isnull;
} TkCell;

#define TK_CELL(name, datum) {.column = (name), .value = (datum)}
#define TK_CELLS(...) ((const TkCell[]) {__VA_ARGS__, {.column = NULL}})
#define TK_OF_PIPELINE(id) TK_CELL("pipeline_id", Int32GetDatum(id))

typedef struct TkRow
{
	Oid			relid;
	TupleDesc	columns;
	HeapTuple	tuple;
	Bitmapset  *toasted;		/* the places of the values that are stored apart */
	Datum	   *values;
	bool	   *nulls;
} TkRow;

/*
 * Return copies of the rows of kafka.TABLE that have these values, or of any one of them.  Name the columns of an index
 * first, in its order.  Only another column can be asked to be null.  keys: NULL for all rows.
 */
extern List *tk_find_rows(const char *table, const TkCell *keys);
extern TkRow *tk_find_row(const char *table, const TkCell *keys);

/* Returns all rows of a table of any version (members.h), which can only be read.  NIL if that version lacks the table. */
extern List *tk_read_lasting_rows(const char *table);

/* Lets the functions below read a row of a query's result. */
extern TkRow *tk_make_row(HeapTuple tuple, TupleDesc columns);

/* A column that the catalog of an older version lacks counts as null.  For null these return 0 and NULL. */
extern bool tk_is_null(const TkRow *row, const char *column);
extern Datum tk_get_value(const TkRow *row, const char *column);
extern char *tk_get_text(const TkRow *row, const char *column);

/* Returns the elements (char *) of a value of the type text[] that has no nulls.  NIL for 0. */
extern List *tk_read_text_array(Datum array);

/* Is the value stored apart from its row, where decoding can't read it? */
extern bool tk_is_toasted(const TkRow *row, const char *column);

/* Returns a value for a column of the type name. */
extern Datum tk_make_name(const char *name);

/* Columns that aren't given are null.  No trigger fires. */
extern void tk_insert_row(const char *table, const TkCell *cells);

/* The same without ending the command, so that this transaction sees the row only later */
extern void tk_insert_unseen_row(const char *table, const TkCell *cells);

/* These return false if another transaction has locked or changed the row. */
extern bool tk_update_row(const TkRow *row, const TkCell *cells);
extern bool tk_delete_row(const TkRow *row);

/* Only this function waits.  It is like tk_find_row(), and locks the row as a query does at READ COMMITTED. */
extern TkRow *tk_lock_row(const char *table, const TkCell *keys, LockTupleMode mode);

/* A scan like that of systable_beginscan(), for callers that run amid decoding or amid a deletion */
typedef struct TkScan
{
	SysScanDesc scan;
	Snapshot	visible;		/* NULL: the scan returns only visible rows */
	SnapshotData versions;
} TkScan;

extern void tk_begin_scan(TkScan *scan, Relation rel, Oid index, int nkeys, ScanKey keys);
extern HeapTuple tk_scan_next(TkScan *scan);
extern void tk_end_scan(TkScan *scan);

/*
 * Return copies (HeapTuple) of the rows of any catalog that the keys find, or that have an OID in a column.  The index
 * may be InvalidOid, and the snapshot NULL for that of the catalogs.  These are plain scans by systable_beginscan().
 */
extern List *tk_read_catalog(Oid catalog, Oid index, Snapshot snapshot, int nkeys, ScanKey keys);
extern List *tk_read_by_oid(Oid catalog, Oid index, Snapshot snapshot, AttrNumber column, Oid oid);

#endif							/* TK_ROWS_H */
