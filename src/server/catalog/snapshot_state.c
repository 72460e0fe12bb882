/*
 * snapshot_state.c
 *	  The only writer of kafka.snapshot.
 *
 * A row has no column for its state, because this library also runs on the table of version 1.1.  The state is the
 * pattern of its nulls, and only this file and the view kafka.stat_progress_snapshots know that:
 *
 *				  finished_at	existing	joined	number	began_at
 *	  REQUESTED	  null			null		null
 *	  JOINING	  null			null		set
 *	  MOVED		  null			set					null	null
 *	  READY		  null			set					null	set
 *	  COPYING	  null			set					set
 *	  DONE		  set
 *
 * That table lacks last_row, repetition and cancelled.  Without the first two a snapshot may send more rows, and isn't
 * counted.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"
#include "utils/xid8.h"

#include "server/catalog/members.h"
#include "server/catalog/snapshot_state.h"
#include "server/catalog/statement.h"

/* Version 1.1 has given a snapshot that ended without a set this empty one. */
#define NO_TRANSACTIONS "1:1:"

#define OLD_BOUNDS_COLUMNS "existing, joined, filenode, attached"

#define LOAD(bounds, condition) \
	"SELECT \"table\", number, began_at, finished_at, " bounds " FROM kafka.snapshot WHERE pipeline_id = $1 " \
	condition " ORDER BY number, \"table\""

#define OLD_LOAD(condition) LOAD(OLD_BOUNDS_COLUMNS ", NULL, NULL, false", condition)
#define NEW_LOAD(condition) LOAD(TK_BOUNDS_COLUMNS ", cancelled", condition)

/* $4: its set is fixed; $5: that was so before; $6: it is finished; $14: since when it is fixed */
#define STORE(columns, values, updates) \
	"INSERT INTO kafka.snapshot AS s (pipeline_id, \"table\", number, began_at, finished_at, " columns ") " \
	"VALUES ($1, $2, $3, CASE WHEN $4 THEN $14 END, CASE WHEN $6 THEN pg_catalog.now() END, " \
	"$7::pg_catalog.pg_snapshot, $8, $9, $10" values ") ON CONFLICT (pipeline_id, \"table\") DO UPDATE " \
	"SET number = $3, began_at = CASE WHEN $5 AND s.began_at IS NOT NULL THEN s.began_at ELSE excluded.began_at END, " \
	"finished_at = CASE WHEN $6 THEN coalesce(s.finished_at, excluded.finished_at) END, " \
	"existing = excluded.existing, joined = $8, filenode = $9, attached = $10" updates

#define STORE_TYPES 14, {INT4OID, OIDOID, INT8OID, BOOLOID, BOOLOID, BOOLOID, TK_BOUNDS_TYPES, BOOLOID, TIMESTAMPTZOID}

bool
tk_has_snapshots(void)
{
	return OidIsValid(tk_own_table("snapshot")) && OidIsValid(tk_own_table("copy_request"));
}

bool
tk_stores_all_bounds(void)
{
	return get_attnum(tk_own_table("snapshot"), "last_row") != InvalidAttrNumber;
}

/* Returns 0 for null. */
static Datum
read_column(HeapTuple row, TupleDesc desc, int column)
{
	bool		isnull;
	Datum		value = SPI_getbinval(row, desc, column, &isnull);

	return isnull ? (Datum) 0 : value;
}

static bool
is_null(HeapTuple row, TupleDesc desc, int column)
{
	bool		isnull;

	(void) SPI_getbinval(row, desc, column, &isnull);
	return isnull;
}

TkRepetition
tk_read_bounds(HeapTuple row, TupleDesc desc, int column, TkSnapshotBounds *bounds)
{
	Datum		publishers = read_column(row, desc, column + 3);

	bounds->set = SPI_getvalue(row, desc, column);
	bounds->joined = is_null(row, desc, column + 1) ? 0 :
		U64FromFullTransactionId(DatumGetFullTransactionId(read_column(row, desc, column + 1)));
	bounds->file = DatumGetObjectId(read_column(row, desc, column + 2));
	bounds->publishers = publishers != (Datum) 0 ? (uintptr_t) DatumGetArrayTypePCopy(publishers) : 0;
	bounds->last_row = is_null(row, desc, column + 4) ? TK_ALL_ROWS : DatumGetInt64(read_column(row, desc, column + 4));
	return tk_find_repetition(SPI_getvalue(row, desc, column + 5));
}

void
tk_write_bounds(const TkSnapshotBounds *bounds, TkRepetition repetition, Datum *values, char *nulls)
{
	const char *name = tk_repetition_name(repetition);
	bool		present[] = {bounds->set != NULL, bounds->joined != 0, OidIsValid(bounds->file),
	bounds->publishers != 0, bounds->last_row != TK_ALL_ROWS, name != NULL};

	values[0] = CStringGetTextDatum(bounds->set != NULL ? bounds->set : "");
	values[1] = FullTransactionIdGetDatum(FullTransactionIdFromU64(bounds->joined));
	values[2] = ObjectIdGetDatum(bounds->file);
	values[3] = (Datum) bounds->publishers;
	values[4] = Int64GetDatum(bounds->last_row);
	values[5] = CStringGetTextDatum(name != NULL ? name : "");
	for (int i = 0; i < (int) lengthof(present); i++)
		nulls[i] = present[i] ? ' ' : 'n';
}

static TkSnapshot *
read_snapshot(HeapTuple row, TupleDesc desc)
{
	TkSnapshot *snapshot = palloc0(sizeof(TkSnapshot));

	snapshot->table = DatumGetObjectId(read_column(row, desc, 1));
	snapshot->number = is_null(row, desc, 2) ? 0 : DatumGetInt64(read_column(row, desc, 2));
	snapshot->repetition = tk_read_bounds(row, desc, 5, &snapshot->bounds);
	snapshot->fixed_at = is_null(row, desc, 3) ? 0 : DatumGetTimestampTz(read_column(row, desc, 3));
	snapshot->cancelled = DatumGetBool(read_column(row, desc, 11));
	if (!is_null(row, desc, 4))
		snapshot->state = TK_SNAPSHOT_DONE;
	else if (snapshot->bounds.set == NULL)
		snapshot->state = snapshot->bounds.joined != 0 ? TK_SNAPSHOT_JOINING : TK_SNAPSHOT_REQUESTED;
	else if (snapshot->number == 0)
		snapshot->state = is_null(row, desc, 3) ? TK_SNAPSHOT_MOVED : TK_SNAPSHOT_READY;
	else
		snapshot->state = TK_SNAPSHOT_COPYING;
	return snapshot;
}

/* statements: one for the table of version 1.1, and one for that of today */
static List *
load_snapshots(TkStatement statements[2], const TkDefinition *d, Oid relid)
{
	Datum		values[2] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(relid)};
	uint64		n = tk_execute(&statements[tk_stores_all_bounds()], values, NULL, false);
	List	   *result = NIL;

	for (uint64 row = 0; row < n; row++)
		result = lappend(result, read_snapshot(SPI_tuptable->vals[row], SPI_tuptable->tupdesc));
	SPI_freetuptable(SPI_tuptable);
	return result;
}

TkSnapshot *
tk_load_snapshot(const TkDefinition *d, Oid relid)
{
	static TkStatement load[2] = {
		{OLD_LOAD("AND \"table\" = $2"), 2, {INT4OID, OIDOID}, NULL},
		{NEW_LOAD("AND \"table\" = $2"), 2, {INT4OID, OIDOID}, NULL}
	};
	List	   *found = load_snapshots(load, d, relid);
	TkSnapshot *snapshot;

	if (found != NIL)
		return linitial(found);
	snapshot = palloc0(sizeof(TkSnapshot));
	snapshot->table = relid;
	snapshot->bounds.last_row = TK_ALL_ROWS;
	return snapshot;
}

List *
tk_load_snapshots(const TkDefinition *d)
{
	static TkStatement load[2] = {
		{OLD_LOAD(""), 1, {INT4OID}, NULL},
		{NEW_LOAD(""), 1, {INT4OID}, NULL}
	};

	return load_snapshots(load, d, InvalidOid);
}

List *
tk_load_unfinished_snapshots(const TkDefinition *d)
{
	static TkStatement load[2] = {
		{OLD_LOAD("AND finished_at IS NULL"), 1, {INT4OID}, NULL},
		{NEW_LOAD("AND finished_at IS NULL"), 1, {INT4OID}, NULL}
	};

	return load_snapshots(load, d, InvalidOid);
}

int64
tk_last_snapshot_number(const TkDefinition *d)
{
	static TkStatement find = {
		"SELECT coalesce(pg_catalog.max(number), 0) FROM kafka.snapshot WHERE pipeline_id = $1", 1, {INT4OID}, NULL
	};
	Datum		value = Int32GetDatum(d->pipeline_id);

	(void) tk_execute(&find, &value, NULL, false);
	return DatumGetInt64(read_column(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1));
}

static void
store_snapshot(const TkDefinition *d, const TkSnapshot *snapshot, bool keeps_begin, TimestampTz fixed_at)
{
	static TkStatement store[2] = {
		{STORE(OLD_BOUNDS_COLUMNS, "", ""), STORE_TYPES, NULL},
		{STORE(TK_BOUNDS_COLUMNS ", cancelled", ", $11, $12, $13",
			   ", last_row = $11, repetition = $12, cancelled = $13"),
		STORE_TYPES, NULL}
	};
	TkSnapshotBounds bounds = snapshot->bounds;
	Datum		values[14] = {
		Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(snapshot->table), Int64GetDatum(snapshot->number),
		BoolGetDatum(snapshot->state == TK_SNAPSHOT_JOINING || snapshot->state == TK_SNAPSHOT_READY),
		BoolGetDatum(keeps_begin), BoolGetDatum(snapshot->state == TK_SNAPSHOT_DONE),
		[12] = BoolGetDatum(snapshot->cancelled), TimestampTzGetDatum(fixed_at)
	};
	char		nulls[14] = {' ', ' ', snapshot->number != 0 ? ' ' : 'n', ' ', ' ', ' ',[12] = ' ', ' '};

	if (snapshot->state == TK_SNAPSHOT_DONE && bounds.set == NULL)
		bounds.set = NO_TRANSACTIONS;
	tk_write_bounds(&bounds, snapshot->repetition, values + 6, nulls + 6);
	(void) tk_execute(&store[tk_stores_all_bounds()], values, nulls, false);
}

bool
tk_change_snapshot(const TkDefinition *d, TkSnapshot *snapshot, const TkSnapshotEvent *event)
{
	static TkStatement forget = {
		"DELETE FROM kafka.snapshot WHERE pipeline_id = $1 AND \"table\" = $2", 2, {INT4OID, OIDOID}, NULL
	};
	Datum		values[2] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(snapshot->table)};
	bool		fixes_set = event->kind == TK_ON_JOIN || event->kind == TK_ON_JOIN_LOCKED ||
	(event->kind == TK_ON_PREPARE && snapshot->state != TK_SNAPSHOT_JOINING);

	if (!tk_apply_snapshot_event(snapshot, event))
		return false;
	if (snapshot->state == TK_SNAPSHOT_NONE)
		(void) tk_execute(&forget, values, NULL, false);
	else
		store_snapshot(d, snapshot,
					   !fixes_set && snapshot->state != TK_SNAPSHOT_REQUESTED && snapshot->state != TK_SNAPSHOT_MOVED,
					   event->fixed_at != 0 ? event->fixed_at : GetCurrentTransactionStartTimestamp());
	return true;
}

bool
tk_restart_snapshot(const TkDefinition *d, TkSnapshot *snapshot, TkSnapshotEventKind kind, TkRepetition repetition)
{
	TkSnapshotEvent event = {.kind = kind,.repetition = repetition};

	return tk_change_snapshot(d, snapshot, &event);
}

bool
tk_end_snapshot(const TkDefinition *d, TkSnapshot *snapshot, TkSnapshotEventKind kind, Datum publishers)
{
	TkSnapshotEvent event = {.kind = kind,.bounds.publishers = (uintptr_t) publishers};

	return tk_change_snapshot(d, snapshot, &event);
}

void
tk_forget_snapshot(const TkDefinition *d, TkSnapshot *snapshot)
{
	(void) tk_restart_snapshot(d, snapshot, TK_ON_FORGET, TK_REPEAT_NONE);
}
