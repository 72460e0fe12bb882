/*
 * snapshot_request.c
 *	  Asks for the snapshots of tables: see snapshot_request.h.
 *
 * Event triggers must not lock the pipeline, because DDL may go on for hours.  So they write to kafka.copy_request,
 * which has no key and makes nobody wait.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "server/catalog/snapshot_request.h"
#include "server/catalog/statement.h"
#include "server/oids.h"
#include "server/runtime/table_changes.h"
#include "server/table/leaves.h"

/* Requests with bounds come first, and of these the newest last.  All others ask for more rows, so they must win. */
#define TAKE(bounds, condition, order) \
	"WITH r AS (DELETE FROM kafka.copy_request WHERE pipeline_id = $1 " condition " RETURNING *) " \
	"SELECT \"table\", kind, " bounds " FROM r" order

/* A statement for the table of version 1.1, and one for that of today */
#define TAKES(condition) { \
	{TAKE("NULL, NULL, NULL, NULL, NULL, NULL, NULL", condition, ""), 2, {INT4OID, OIDOID}, NULL}, \
	{TAKE(TK_BOUNDS_COLUMNS ", fixed_at", condition, " ORDER BY locked_at NULLS LAST"), 2, {INT4OID, OIDOID}, NULL} \
}

void
tk_request_joined(const TkDefinition *d, Oid relid, TkRepetition repetition)
{
	TkSnapshotEvent event = {.kind = TK_ON_JOIN,.repetition = repetition};
	TkPublishers publishers;

	/*
	 * First what publishes the table, then the transaction id: transactions that begin later know it.  The file
	 * is read before the id for the same reason.  If the snapshot finds another one, the transaction that has
	 * made it may have begun later.
	 */
	tk_find_publishers(d, relid, &publishers);
	event.bounds.publishers = (uintptr_t) publishers.sent;
	event.bounds.file = tk_file_of_table(relid);
	event.bounds.joined = U64FromFullTransactionId(ReadNextFullTransactionId());
	(void) tk_change_snapshot(d, tk_load_snapshot(d, relid), &event);
}

/* A request may be about something else than the change, and then it is not enough. */
void
tk_request_noticed(const TkDefinition *d, Oid relid, TkRepetition repetition)
{
	TkPublishers publishers;
	const TkSnapshot *snapshot;

	if (tk_carry_out_requests(d, relid))
	{
		snapshot = tk_load_snapshot(d, relid);
		tk_find_publishers(d, relid, &publishers);
		if (tk_same_publishers((Datum) snapshot->bounds.publishers,
							   snapshot->state == TK_SNAPSHOT_DONE ? publishers.published : publishers.sent))
			return;
	}
	tk_request_joined(d, relid, repetition);
}

void
tk_request_copy(const TkDefinition *d, Oid relid, TkRepetition repetition)
{
	TkSnapshot *snapshot = tk_load_snapshot(d, relid);
	bool		known = snapshot->state != TK_SNAPSHOT_NONE;

	/*
	 * ALTER PUBLICATION may have added the table just now, or operations, amid open transactions.  So all tables
	 * of a user's publication join.  add_table() and set_table() hold up writers.
	 */
	if (d->publication == NULL && tk_restart_snapshot(d, snapshot, TK_ON_REQUEST, repetition))
		return;
	tk_request_joined(d, relid, repetition);

	/* A snapshot leaves out what the stream has sent since the table joined.  So that must be after this commit. */
	if (known)
		tk_request_later(d, list_make1_oid(relid), TK_REQUEST_JOIN, repetition);
}

void
tk_request_later(const TkDefinition *d, const List *relids, const char *kind, TkRepetition repetition)
{
	static TkStatement request[2] = {
		{"INSERT INTO kafka.copy_request (pipeline_id, \"table\", kind) SELECT $1, pg_catalog.unnest($2), $3",
		4, {INT4OID, OIDARRAYOID, TEXTOID, TEXTOID}, NULL},
		{"INSERT INTO kafka.copy_request (pipeline_id, \"table\", kind, repetition) "
		"SELECT $1, pg_catalog.unnest($2), $3, $4", 4, {INT4OID, OIDARRAYOID, TEXTOID, TEXTOID}, NULL}
	};
	Datum		values[4] = {Int32GetDatum(d->pipeline_id), tk_make_oid_array(relids), CStringGetTextDatum(kind)};

	if (relids == NIL)
		return;
	Assert(repetition != TK_REPEAT_NONE);
	values[3] = CStringGetTextDatum(tk_repetition_name(repetition));
	(void) tk_execute(&request[tk_stores_all_bounds()], values, NULL, false);
	tk_note_table_change();
}

void
tk_request_locked(const TkDefinition *d, Oid relid, const TkSnapshotEvent *event)
{
	static TkStatement request = {
		"INSERT INTO kafka.copy_request (pipeline_id, \"table\", kind, locked_at, fixed_at, " TK_BOUNDS_COLUMNS ") "
		"VALUES ($1, $2, '" TK_REQUEST_COPY "', pg_catalog.pg_current_wal_insert_lsn(), pg_catalog.clock_timestamp(), "
		"$3::pg_catalog.pg_snapshot, $4, $5, $6, $7, $8)",
		8, {INT4OID, OIDOID, TK_BOUNDS_TYPES}, NULL
	};
	Datum		values[8] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(relid)};
	char		nulls[8] = {' ', ' '};

	Assert(event->kind == TK_ON_JOIN_LOCKED);
	tk_write_bounds(&event->bounds, event->repetition, values + 2, nulls + 2);
	(void) tk_execute(&request, values, nulls, false);
	tk_note_table_change();
}

bool
tk_has_requests(const TkDefinition *d)
{
	static TkStatement find = {"SELECT FROM kafka.copy_request WHERE pipeline_id = $1 LIMIT 1", 1, {INT4OID}, NULL};
	Datum		value = Int32GetDatum(d->pipeline_id);

	return tk_execute(&find, &value, NULL, false) > 0;
}

#define FIND_COPY \
	"SELECT FROM kafka.copy_request WHERE pipeline_id = $1 AND \"table\" = $2 AND kind = '" TK_REQUEST_COPY "'"

bool
tk_has_copy_request(const TkDefinition *d, Oid relid)
{
	static TkStatement find[2] = {
		{FIND_COPY, 2, {INT4OID, OIDOID}, NULL},
		{FIND_COPY " AND locked_at IS NULL", 2, {INT4OID, OIDOID}, NULL}
	};
	Datum		values[2] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(relid)};

	return tk_execute(&find[tk_stores_all_bounds()], values, NULL, false) > 0;
}

List *
tk_locked_request_tables(const TkDefinition *d)
{
	static TkStatement find = {
		"SELECT \"table\" FROM kafka.copy_request WHERE pipeline_id = $1 AND locked_at IS NOT NULL "
		"AND last_row IS DISTINCT FROM 0", 1, {INT4OID}, NULL
	};
	Datum		value = Int32GetDatum(d->pipeline_id);

	if (!tk_stores_all_bounds())
		return NIL;
	(void) tk_execute(&find, &value, NULL, false);
	return tk_result_oids();
}

List *
tk_own_request_tables(const TkDefinition *d, TkRepetition repetition)
{
	static TkStatement find = {
		"SELECT \"table\" FROM kafka.copy_request WHERE pipeline_id = $1 AND repetition = $2 AND xmin = $3",
		3, {INT4OID, TEXTOID, XIDOID}, NULL
	};
	Datum		values[3] = {Int32GetDatum(d->pipeline_id), CStringGetTextDatum(tk_repetition_name(repetition)),
	TransactionIdGetDatum(GetCurrentTransactionIdIfAny())};

	if (!tk_stores_all_bounds())
		return NIL;
	(void) tk_execute(&find, values, NULL, false);
	return tk_result_oids();
}

/* The bounds hold only if nothing else has published the table since. */
static void
join_locked(const TkDefinition *d, TkSnapshot *snapshot, TkSnapshotEvent *event)
{
	TkPublishers publishers;

	tk_find_publishers(d, snapshot->table, &publishers);
	if (event->repetition == TK_REPEAT_NONE && snapshot->state != TK_SNAPSHOT_NONE && event->bounds.last_row != 0)
		event->repetition = TK_REPEAT_AWAY;
	if (tk_same_publishers((Datum) event->bounds.publishers, publishers.sent) &&
		((event->bounds.last_row == 0 && tk_file_of_table(snapshot->table) == event->bounds.file &&
		  tk_end_snapshot(d, snapshot, TK_ON_BORN, publishers.published)) || tk_change_snapshot(d, snapshot, event)))
		return;
	tk_request_joined(d, snapshot->table, event->repetition != TK_REPEAT_NONE ? event->repetition : TK_REPEAT_WRITERS);
}

static void
carry_out(const TkDefinition *d, Oid relid, const char *kind, TkSnapshotEvent *event)
{
	TkSnapshot *snapshot = tk_load_snapshot(d, relid);
	bool		copies = strcmp(kind, TK_REQUEST_COPY) == 0;

	if (event->bounds.set != NULL)
		join_locked(d, snapshot, event);
	else if (strcmp(kind, TK_REQUEST_FORGET) == 0)
		tk_forget_snapshot(d, snapshot);
	else if (copies && d->publication == NULL && tk_restart_snapshot(d, snapshot, TK_ON_REQUEST, event->repetition))
		return;
	else if (copies || snapshot->state != TK_SNAPSHOT_NONE)
		tk_request_joined(d, relid, event->repetition);
}

bool
tk_carry_out_requests(const TkDefinition *d, Oid relid)
{
	static TkStatement take_all[2] = TAKES("");
	static TkStatement take_one[2] = TAKES("AND \"table\" = $2");
	Datum		values[2] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(relid)};
	uint64		n = tk_execute(&(OidIsValid(relid) ? take_one : take_all)[tk_stores_all_bounds()], values, NULL, false);
	SPITupleTable *taken = SPI_tuptable;

	for (uint64 row = 0; row < n; row++)
	{
		TkSnapshotEvent event = {.kind = TK_ON_JOIN_LOCKED};
		bool		isnull;
		Datum		fixed_at = SPI_getbinval(taken->vals[row], taken->tupdesc, 9, &isnull);

		event.fixed_at = isnull ? 0 : DatumGetTimestampTz(fixed_at);
		event.repetition = tk_read_bounds(taken->vals[row], taken->tupdesc, 3, &event.bounds);
		carry_out(d, DatumGetObjectId(SPI_getbinval(taken->vals[row], taken->tupdesc, 1, &isnull)),
				  SPI_getvalue(taken->vals[row], taken->tupdesc, 2), &event);
	}
	SPI_freetuptable(taken);
	return n > 0;
}

bool
tk_withdraw_requests(const TkDefinition *d, Oid relid)
{
	static TkStatement withdraw = {
		"DELETE FROM kafka.copy_request WHERE pipeline_id = $1 AND \"table\" = $2", 2, {INT4OID, OIDOID}, NULL
	};
	Datum		values[2] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(relid)};

	return tk_execute(&withdraw, values, NULL, false) > 0;
}
