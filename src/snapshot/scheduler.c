/*
 * scheduler.c
 *	  Begins, orders and finishes the snapshots of tables.  kafka.snapshot has a row for each table whose snapshot is
 *	  asked for, under way, or done.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xlog.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "decode/wal_source.h"
#include "protocol/closing.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"
#include "protocol/snapshot_set.h"
#include "server/catalog.h"
#include "server/clock.h"
#include "server/failpoint.h"
#include "server/leaves.h"
#include "server/members.h"
#include "server/oids.h"
#include "server/pg_compat.h"
#include "server/registry.h"
#include "server/table_changes.h"
#include "snapshot/membership.h"
#include "snapshot/scheduler.h"
#include "snapshot/xids.h"

/* A definition that a session has locked is tried again after so long. */
#define DEFINITION_MS 100

/* Tables are noted as finished together.  While others are being copied that is done so often. */
#define NOTE_US INT64CONST(1000000)

/* Others don't wait longer than this for a table that is locked. */
#define LOCK_PATIENCE_US INT64CONST(2000000)

/* How often tables are looked for that have joined a publication */
#define LOOK_US INT64CONST(1000000)

/* The reader is close to the end of the WAL if no more than this is left. */
#define CLOSE_WAL_MAX (UINT64CONST(64) * 1024 * 1024)

/* The tables with lower numbers are finished, and their last rows are in that checkpoint. */
typedef struct Finished
{
	int64		number;			/* 0: there is nothing to note */
	int64		checkpoint;
	XLogRecPtr	horizon;		/* they rely on the WAL up to here */
} Finished;

static MemoryContext context;
static bool stream_begun;		/* this start has made the slot */
static bool requested;			/* there are tables whose copy is to begin */
static uint64 first_joined;		/* none of them can before all transactions before this one have ended */
static bool up_to_date;			/* the last look has found nothing, and this process has changed nothing since */
static int64 next_look_us;		/* when to look for new tables, and for requests */
static Finished newest;			/* not noted in the catalog yet ... */
static int64 definition_free_us;	/* a session has locked the definition: not to be tried before */
static Finished next_noted;		/* ... nor this, which is noted once Kafka has it */

static void
commit_transaction(void)
{
	tk_transaction_commit();
	MemoryContextSwitchTo(tk_pipeline->context);
}

/* Not before ALTER EXTENSION ... UPDATE. */
static bool
has_catalog(void)
{
	return OidIsValid(tk_own_table("snapshot")) && OidIsValid(tk_own_table("copy_request"));
}

/*
 * Has no session an open transaction that changes the pipeline?  Then this one may
 * write to kafka.snapshot.  Else nothing is written until definition_free_us.
 */
static bool
lock_definition(void)
{
	up_to_date = false;
	if (tk_try_lock_definition(tk_pipeline->definition->pipeline_id))
		return true;
	definition_free_us = tk_now_us() + DEFINITION_MS * 1000;
	return false;
}

/* Looks for tables that have joined or left the publications since the last look.  Returns whether there are any. */
static bool
request_missing(void)
{
	TkSurvey	now = tk_survey_now();
	bool		any = tk_has_membership_changed();

	if (any && !lock_definition())
		return true;
	if (any && tk_follow_membership())
	{
		requested = true;
		first_joined = 0;
	}
	tk_note_survey(now);
	return any;
}

/*
 * Gives the tables that have begun without a number the next ones.  A new slot is made
 * before this process knows how far Kafka is, and a number that Kafka is beyond would say
 * that the table is copied.
 */
static void
number_tables(void)
{
	static TkStatement number = {
		"UPDATE kafka.snapshot s SET number = n.number FROM ("
		"SELECT \"table\", pg_catalog.row_number() OVER (ORDER BY \"table\") + greatest($2, "
		"(SELECT pg_catalog.max(number) FROM kafka.snapshot WHERE pipeline_id = $1)) AS number "
		"FROM kafka.snapshot WHERE pipeline_id = $1 AND number IS NULL AND existing IS NOT NULL "
		"AND finished_at IS NULL) n "
		"WHERE s.pipeline_id = $1 AND s.\"table\" = n.\"table\"", 2, {INT4OID, INT8OID}, NULL
	};
	Datum		values[2] = {Int32GetDatum(tk_pipeline->definition->pipeline_id),
	Int64GetDatum(tk_current_checkpoint->copied.number)};

	tk_execute_join(&number, values, false);
}

/*
 * Begins the copies that were asked for: from "position" on the stream sends
 * what is written to these tables.  ended: the stream has passed the ends of all
 * transactions before this one.
 *
 * Rewriting a table gives all rows the id of the transaction that does it, and the
 * stream sends none of them.  So that transaction must be in the set, or the table joins
 * once more.  The file of a table that has joined was noted then: all that had written it is in
 * the set.  For other tables the row in pg_class tells, which has the file's name.  Its last writer isn't older than
 * the file in the order of commits, which such a set goes by.  Both are read before the set is made: a table that is
 * rewritten in between is found to be another, and begun again.
 *
 * If it is doubtful whether the stream has sent all since the table joined, the set has what committed until now, too.
 *
 * A table also joins once more if something else publishes it than when its copy was asked
 * for, or since a moment after the set: the stream lacks what was written before.
 */
static void
begin_requested(XLogRecPtr position, uint64 ended)
{
	static TkStatement find = {
		"SELECT s.\"table\", c.relfilenode, s.joined::pg_catalog.text, s.attached, "
		"CASE WHEN s.joined IS NULL THEN c.xmin END, "
		"s.joined IS NOT NULL AND s.filenode IS DISTINCT FROM c.relfilenode FROM kafka.snapshot s "
		"LEFT JOIN pg_catalog.pg_class c ON c.oid = s.\"table\" WHERE s.pipeline_id = $1 AND s.existing IS NULL "
		"AND (s.joined IS NULL OR s.joined <= $2::pg_catalog.xid8) ORDER BY 1", 2, {INT4OID, TEXTOID}, NULL
	};
	static TkStatement begin = {
		"UPDATE kafka.snapshot SET existing = $3::pg_catalog.pg_snapshot, filenode = $4, attached = $5, number = NULL, "
		"began_at = pg_catalog.now(), finished_at = NULL WHERE pipeline_id = $1 AND \"table\" = $2",
		5, {INT4OID, OIDOID, TEXTOID, OIDOID, XIDARRAYOID}, NULL
	};
	static TkStatement forget = {
		"DELETE FROM kafka.snapshot WHERE pipeline_id = $1 AND \"table\" = $2", 2, {INT4OID, OIDOID}, NULL
	};
	Datum		values[5] = {Int32GetDatum(tk_pipeline->definition->pipeline_id),
	CStringGetTextDatum(psprintf(UINT64_FORMAT, ended))};
	uint64		n = tk_execute(&find, values, NULL, false);
	SPITupleTable *found = SPI_tuptable;
	bool		doubtful = tk_pipeline->definition->publication != NULL && tk_publishes_late();
	char	   *set;

	if (n == 0)
		return;
	set = tk_snapshot_existing(position);
	for (uint64 row = 0; row < n; row++)
	{
		char	   *joined = SPI_getvalue(found->vals[row], found->tupdesc, 3);
		char	   *existing = joined != NULL && !doubtful ? psprintf("%s:%s:", joined, joined) : set;
		TkPublishers publishers;
		Oid			relid;
		Datum		before;
		TransactionId writer;
		bool		rewritten;
		bool		fresh;
		bool		isnull;

		values[1] = SPI_getbinval(found->vals[row], found->tupdesc, 1, &isnull);
		relid = DatumGetObjectId(values[1]);
		values[2] = CStringGetTextDatum(existing);
		before = SPI_getbinval(found->vals[row], found->tupdesc, 4, &fresh);
		writer = DatumGetTransactionId(SPI_getbinval(found->vals[row], found->tupdesc, 5, &isnull));
		rewritten = DatumGetBool(SPI_getbinval(found->vals[row], found->tupdesc, 6, &isnull));
		values[3] = SPI_getbinval(found->vals[row], found->tupdesc, 2, &isnull);
		if (isnull)
		{
			tk_execute(&forget, values, NULL, false);
			continue;
		}
		tk_find_publishers(tk_pipeline->definition, relid, &publishers);
		values[4] = publishers.sent;
		if (!rewritten &&
			(fresh || tk_same_publishers(before, publishers.sent) ||
			 tk_same_publishers(before, publishers.published)) &&
			tk_set_has_writers(existing, writer, publishers.sent))
			tk_execute(&begin, values, NULL, false);
		else
			tk_request_joined(tk_pipeline->definition, relid);
	}
}

void
tk_snapshot_begin_stream(XLogRecPtr position, uint64 next)
{
	static TkStatement forget = {
		"DELETE FROM kafka.snapshot WHERE pipeline_id = $1 AND NOT $2", 2, {INT4OID, BOOLOID}, NULL
	};
	static TkStatement repeat = {
		"UPDATE kafka.snapshot SET existing = NULL, joined = NULL, attached = NULL "
		"WHERE pipeline_id = $1 AND finished_at IS NULL",
		1, {INT4OID}, NULL
	};
	Datum		values[2] = {Int32GetDatum(tk_pipeline->definition->pipeline_id),
	BoolGetDatum(tk_pipeline->slot_created)};

	if (!has_catalog())
		return;

	/*
	 * Rows of a pipeline that never had a slot came with a clone of its database.  With a slot that is made anew
	 * transactions have been left out, so a copy under way begins again.
	 */
	tk_execute(&forget, values, NULL, false);
	tk_execute(&repeat, values, NULL, false);
	if (tk_pipeline->options->snapshot)
		tk_request_all_tables(next);
	tk_store_survey(tk_pipeline->definition, tk_survey_now());
	begin_requested(position, 0);
	stream_begun = true;
	TK_FAILPOINT(SNAPSHOT_BEGUN);
}

void
tk_snapshot_accept(void)
{
	/* A table that has joined joins once more: the stream leaves out what was written since. */
	static TkStatement repeat = {
		"UPDATE kafka.snapshot SET existing = NULL, joined = CASE WHEN joined IS NOT NULL THEN $2::pg_catalog.xid8 END "
		"WHERE pipeline_id = $1 AND finished_at IS NULL", 2, {INT4OID, TEXTOID}, NULL
	};
	TkSurvey	now = tk_survey_now();
	Datum		values[2] = {Int32GetDatum(tk_pipeline->definition->pipeline_id)};

	if (stream_begun || !has_catalog())
		return;
	values[1] = CStringGetTextDatum(psprintf(UINT64_FORMAT, now.next));
	tk_execute(&repeat, values, NULL, false);
	tk_store_survey(tk_pipeline->definition, now);
}

/*
 * Notes that the tables with lower numbers are finished: Kafka has all that was copied
 * of them.  A table joins once more if it was away meanwhile, or something else is published
 * of it now.  all: look also at those that are still being copied.  False: it has to be tried again.
 */
static bool
note_finished(int64 number, bool all)
{
	static TkStatement find = {
		"SELECT \"table\", attached, number < $2 FROM kafka.snapshot WHERE pipeline_id = $1 AND (number < $2 OR $3) "
		"AND existing IS NOT NULL AND finished_at IS NULL", 3, {INT4OID, INT8OID, BOOLOID}, NULL
	};
	static TkStatement finish = {
		"UPDATE kafka.snapshot SET finished_at = pg_catalog.now(), attached = $3 "
		"WHERE pipeline_id = $1 AND \"table\" = $2",
		3, {INT4OID, OIDOID, XIDARRAYOID}, NULL
	};
	Datum		values[3] = {Int32GetDatum(tk_pipeline->definition->pipeline_id), Int64GetDatum(number),
	BoolGetDatum(all)};
	SPITupleTable *found;
	uint64		n;

	if (!lock_definition())
		return false;
	n = tk_execute(&find, values, NULL, false);
	found = SPI_tuptable;
	for (uint64 row = 0; row < n; row++)
	{
		bool		isnull;
		Oid			relid = DatumGetObjectId(SPI_getbinval(found->vals[row], found->tupdesc, 1, &isnull));
		TkPublishers publishers;

		tk_find_publishers(tk_pipeline->definition, relid, &publishers);
		values[1] = ObjectIdGetDatum(relid);
		values[2] = publishers.published;
		if (!tk_same_publishers(SPI_getbinval(found->vals[row], found->tupdesc, 2, &isnull), publishers.sent))
			tk_request_joined(tk_pipeline->definition, relid);
		else if (DatumGetBool(SPI_getbinval(found->vals[row], found->tupdesc, 3, &isnull)) && !isnull)
			tk_execute(&finish, values, NULL, false);
	}
	return true;
}

/* Reads the copies that are under way. */
static void
load_tables(void)
{
	static TkStatement load = {
		"SELECT number, \"table\", existing::pg_catalog.text, filenode, joined FROM kafka.snapshot "
		"WHERE pipeline_id = $1 AND finished_at IS NULL ORDER BY number", 1, {INT4OID}, NULL
	};
	Datum		value = Int32GetDatum(tk_pipeline->definition->pipeline_id);
	List	   *tables = NIL;
	List	   *awaited = NIL;
	ListCell   *lc;
	uint64		n;

	requested = false;
	first_joined = PG_UINT64_MAX;
	n = tk_execute(&load, &value, NULL, false);
	for (uint64 row = 0; row < n; row++)
	{
		HeapTuple	tuple = SPI_tuptable->vals[row];
		TupleDesc	desc = SPI_tuptable->tupdesc;
		char	   *existing = SPI_getvalue(tuple, desc, 3);
		const char *name;
		MemoryContext caller;
		TkCopiedTable *table;
		int64		number;
		bool		isnull;

		number = DatumGetInt64(SPI_getbinval(tuple, desc, 1, &isnull));
		if (existing == NULL || isnull)
		{
			const char *joined = existing == NULL ? SPI_getvalue(tuple, desc, 5) : NULL;
			uint64		xid = joined != NULL ? strtoull(joined, NULL, 10) : 0;

			first_joined = Min(first_joined, xid);
			requested = true;
			awaited = lappend_oid(awaited, DatumGetObjectId(SPI_getbinval(tuple, desc, 2, &isnull)));
			continue;
		}
		name = tk_qualified_name(DatumGetObjectId(SPI_getbinval(tuple, desc, 2, &isnull)));
		caller = MemoryContextSwitchTo(context);
		table = palloc0(sizeof(TkCopiedTable));
		table->number = number;
		table->relid = DatumGetObjectId(SPI_getbinval(tuple, desc, 2, &isnull));
		table->name = pstrdup(name);
		table->filenode = DatumGetObjectId(SPI_getbinval(tuple, desc, 4, &isnull));
		tables = lappend(tables, table);
		MemoryContextSwitchTo(caller);
		if (!tk_snapshot_set_parse(existing, &table->set))
			elog(ERROR, "the snapshot of table %s can't be read", table->name);
	}
	tk_copies_set(tables);
	foreach(lc, awaited)
		tk_copies_await(lfirst_oid(lc));
}

void
tk_snapshot_load(void)
{
	context = AllocSetContextCreate(tk_pipeline->context, "transactional_kafka snapshot", ALLOCSET_DEFAULT_SIZES);
	tk_transaction_begin();
	pg_atomic_write_u32(&tk_pipeline->entry->copied_table, 0);
	if (has_catalog())
	{
		/* If a session has locked the definition, finish_tables() and take_up_requests() do this later. */
		if (note_finished(tk_current_checkpoint->copied.number, true))
			number_tables();
		else
			newest.number = tk_current_checkpoint->copied.number;
		load_tables();

		tk_snapshot_note_ending();
	}
	commit_transaction();
}

/* May something wait until the reader has read what is in the WAL by now? */
static bool
is_close_to_end(void)
{
	return GetXLogInsertRecPtr() - tk_wal_position() <= CLOSE_WAL_MAX;
}

/*
 * Begins the copies that were asked for.  False: the reader is too far behind, open transactions hold up all of them,
 * or a session changes the pipeline.
 */
static bool
take_up_requests(void)
{
	static int64 next_us = 0;
	static uint64 ended = 0;	/* all transactions before this one had ended ... */
	static XLogRecPtr ended_lsn = InvalidXLogRecPtr;	/* ... when the WAL ended here */
	XLogRecPtr	position = tk_wal_position();
	bool		locked;

	if (tk_now_us() < next_us || !is_close_to_end())
		return false;
	next_us = tk_now_us() + DEFINITION_MS * 1000;

	/* A transaction may stay open for hours, so the wait for it must not read the catalogs. */
	if (ended < first_joined)
	{
		ended = tk_snapshot_oldest_running();
		ended_lsn = tk_wal_end();
		if (ended >= first_joined)
			XLogFlush(ended_lsn);	/* The reader gets only WAL that is flushed. */
	}
	if (first_joined > (position >= ended_lsn ? ended : 0))
		return false;
	tk_transaction_begin();
	locked = lock_definition();
	if (locked)
	{
		begin_requested(position, position >= ended_lsn ? ended : 0);
		number_tables();
	}
	commit_transaction();
	if (!locked)
		return false;
	TK_FAILPOINT(SNAPSHOT_BEGUN);
	tk_transaction_begin();
	load_tables();
	commit_transaction();
	return true;
}

/* One command can rewrite thousands of partitions, so later tables that have another file begin again, too. */
bool
tk_snapshot_begin_again(const TkCopiedTable *table)
{
	static TkStatement request = {
		"UPDATE kafka.snapshot s SET existing = NULL, joined = NULL WHERE pipeline_id = $1 AND (\"table\" = $2 "
		"OR number > $3 AND existing IS NOT NULL AND finished_at IS NULL "
		"AND filenode <> (SELECT relfilenode FROM pg_catalog.pg_class WHERE oid = s.\"table\")) RETURNING \"table\"",
		3, {INT4OID, OIDOID, INT8OID}, NULL
	};
	Datum		values[3] = {Int32GetDatum(tk_pipeline->definition->pipeline_id), ObjectIdGetDatum(table->relid),
	Int64GetDatum(table->number)};
	bool		locked;
	ListCell   *lc;

	if (tk_now_us() < definition_free_us)
		return false;
	tk_transaction_begin();
	locked = lock_definition();
	if (locked)
	{
		tk_execute(&request, values, NULL, false);
		foreach(lc, tk_result_oids())
			ereport(LOG,
					(errmsg("pipeline \"%s\" begins the copy of table %s again: it was changed as a whole",
							NameStr(tk_pipeline->entry->name), tk_qualified_name(lfirst_oid(lc)))));
		load_tables();
	}
	commit_transaction();
	return locked;
}

/* A table of which Kafka has some rows keeps its place: there is one position only. */
void
tk_snapshot_postpone(const TkCopiedTable *table)
{
	static TkStatement postpone = {
		"UPDATE kafka.snapshot SET number = 1 + "
		"(SELECT pg_catalog.max(number) FROM kafka.snapshot WHERE pipeline_id = $1) "
		"WHERE pipeline_id = $1 AND \"table\" = $2", 2, {INT4OID, OIDOID}, NULL
	};
	static int64 number = 0;
	static int64 since_us;
	Datum		values[2] = {Int32GetDatum(tk_pipeline->definition->pipeline_id), ObjectIdGetDatum(table->relid)};

	if (number != table->number)
	{
		number = table->number;
		since_us = tk_now_us();
	}
	if (tk_now_us() - since_us < LOCK_PATIENCE_US ||
		(tk_current_checkpoint->copied.number == number && tk_current_checkpoint->copied.block > 0) ||
		!tk_copies_has_others(table) || tk_now_us() < definition_free_us)
		return;
	tk_transaction_begin();
	if (lock_definition())
	{
		tk_execute(&postpone, values, NULL, false);
		load_tables();
	}
	commit_transaction();
}

void
tk_snapshot_finished(const TkCopiedTable *table)
{
	newest.number = table->number + 1;
	newest.checkpoint = tk_current_checkpoint->id;
	newest.horizon = table->horizon;
}

/* Tables whose last rows Kafka has by now are finished. */
static void
finish_tables(void)
{
	static int64 next_us = 0;
	int64		begun;
	bool		noted;

	if (tk_now_us() < next_us && tk_copies_current() != NULL)
		return;
	if (next_noted.number == 0)
	{
		next_noted = newest;
		newest.number = 0;
	}
	if (next_noted.number == 0)
		return;

	/*
	 * The last blocks may have had nothing to send, and so no checkpoint.  Then the stream must have what their
	 * snapshot has seen: after a crash it would not know any more that the table was being copied.
	 */
	if ((int64) pg_atomic_read_u64(&tk_pipeline->entry->checkpoint_id) < next_noted.checkpoint &&
		(tk_current_checkpoint->state != TK_CHECKPOINT_NONE || tk_closing->n > 0 ||
		 tk_wal_position() < next_noted.horizon))
		return;
	begun = tk_thread_cpu_us();
	tk_transaction_begin();
	noted = note_finished(next_noted.number, false);
	if (noted)
		load_tables();
	commit_transaction();
	if (!noted)
		return;

	/* All tables that are still to come were read, which shall take at most a twentieth of the time. */
	next_us = tk_now_us() + Max(NOTE_US, 20 * (tk_thread_cpu_us() - begun));
	next_noted.number = 0;
	TK_FAILPOINT(SNAPSHOT_FINISHED);
}

/*
 * Lets the open checkpoint wait until the reader has passed the requests to copy these tables.  is_new says that a
 * request was just written.  The checkpoint waits only once for each request, or a reader behind a lagging standby
 * would never arrive.
 */
static void
await_requests(List *tables, bool is_new)
{
	static List *known = NIL;
	static int64 checkpoint = 0;	/* the checkpoint that waits for the known tables' requests */
	MemoryContext caller;
	int			before;

	if (checkpoint != tk_current_checkpoint->id)
	{
		list_free(known);
		known = NIL;
		checkpoint = tk_current_checkpoint->id;
	}
	before = list_length(known);
	caller = MemoryContextSwitchTo(TopMemoryContext);
	known = tk_make_oid_set(list_concat(known, tables));
	MemoryContextSwitchTo(caller);
	if (is_new || list_length(known) > before)
		tk_append_copied(&tk_current_checkpoint->copied, tk_wal_end());
}

void
tk_snapshot_note_repeated(void)
{
	List	   *tables = tk_copies_take_repeated();
	bool		is_new = false;
	ListCell   *lc;

	if (tables == NIL)
		return;
	tk_transaction_begin();
	foreach(lc, has_catalog() ? tables : NIL)
	{
		if (tk_has_request(tk_pipeline->definition, lfirst_oid(lc)))
			continue;
		tk_request_later(tk_pipeline->definition, lfirst_oid(lc), TK_REQUEST_COPY);
		is_new = true;
	}
	commit_transaction();

	/* Amid a backlog the checkpoint would have to hold all of it. */
	if (is_close_to_end())
		await_requests(tables, is_new);
	list_free(tables);
	next_look_us = 0;
}

/* Carries out what was asked for without the pipeline's lock.  Returns whether there is anything. */
static bool
take_requests(void)
{
	if (!tk_has_request(tk_pipeline->definition, InvalidOid))
		return false;
	if (lock_definition())
	{
		tk_carry_out_requests(tk_pipeline->definition);
		load_tables();
	}
	return true;
}

/*
 * Tables join a publication by ALTER PUBLICATION, and when they are created or attached.  The catalogs are read only
 * after such commands.  Looks that find nothing take at most a hundredth of a processor.
 */
static void
look_for_tables(void)
{
	static uint32 seen = 0;
	TkSurvey	now;
	uint32		changes;
	int64		begun;
	bool		any = false;

	if (tk_now_us() < next_look_us)
		return;
	tk_copies_forget_ended();
	now = tk_survey_now();
	changes = tk_count_table_changes(tk_pipeline->entry);
	if (up_to_date && changes == seen)
	{
		tk_renew_survey(now);
		next_look_us = tk_now_us() + LOOK_US;
		return;
	}
	begun = tk_thread_cpu_us();
	tk_transaction_begin();
	if (has_catalog())
		any = take_requests() | (tk_pipeline->options->snapshot && request_missing());
	commit_transaction();
	seen = changes;
	up_to_date = !any;
	next_look_us = tk_now_us() + (any ? LOOK_US : Max(LOOK_US, 100 * (tk_thread_cpu_us() - begun)));
}

void
tk_snapshot_serve(long *timeout)
{
	tk_snapshot_note_repeated();
	if (tk_now_us() >= definition_free_us)
	{
		finish_tables();
		look_for_tables();
		if (requested && !take_up_requests())
			*timeout = Min(*timeout, DEFINITION_MS);
	}
	if (tk_now_us() < definition_free_us)
		*timeout = Min(*timeout, DEFINITION_MS);
}
