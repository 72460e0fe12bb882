/*
 * catalog_position.c
 *	  Begins a transaction at the source that sees its catalog as of a known position of the stream.
 *
 * Copies get their first descriptions from that transaction.  So it must see each migration that has committed before
 * the position, and no other one.  The snapshot of a new slot does that, but PostgreSQL creates a slot only when all
 * open writers of the cluster have ended.  An adoption can't wait for hours, so it takes these steps instead:
 *
 *	1. Take a snapshot.
 *	2. Take a fence (fence.c).  All that the snapshot sees has committed before that position.
 *	3. Look for the locks of open migrations.
 *	4. Compare the catalog by a new snapshot with the catalog by the first one.
 *
 * A migration that commits before the position, and that the first snapshot lacks, either still has its locks in step
 * 3, or is visible in step 4.  The steps are repeated until neither finds one.
 */
#include "postgres.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/process.h"
#include "relay/catalog_position.h"
#include "relay/fence.h"
#include "relay/meeting.h"
#include "relay/source.h"
#include "relay/trouble.h"

/* After this time kafka.relays and a NOTICE name the transaction for which the call waits. */
#define PATIENCE_MS TK_PAUSE(5000)

/* Finds an open migration: our event trigger has written to "message" in it, or it has locked a table of the relay. */
#define FIND_MIGRATION \
	"SELECT " TK_NAME_TRANSACTION("min(l.pid)", "min(p.gid)") " " \
	"FROM pg_locks l LEFT JOIN pg_prepared_xacts p ON p.transaction = l.transactionid WHERE l.granted " \
	"GROUP BY l.virtualtransaction HAVING bool_or(CASE " \
	"WHEN l.database <> (SELECT oid FROM pg_database WHERE datname = current_database()) THEN false " \
	"WHEN l.mode = 'RowExclusiveLock' THEN l.relation = to_regclass('kafka_relay_NAME' || '.message') " \
	"WHEN l.mode = 'AccessExclusiveLock' AND l.locktype = 'relation' " \
	"THEN " TK_IS_RELAYED("l.relation") " END) ORDER BY 1 LIMIT 1"

/* The result changes with each catalog row from which descriptions are made.  Temporary tables don't count. */
#define DIGEST_CATALOG \
	"WITH lasting AS (SELECT oid, xmin FROM pg_class WHERE oid >= 16384 AND relpersistence <> 't') " \
	"SELECT sum(hashtextextended(xmin::text, 0)) FROM (SELECT xmin FROM lasting " \
	"UNION ALL SELECT xmin FROM pg_attribute WHERE attnum > 0 AND attrelid IN (SELECT oid FROM lasting) " \
	"UNION ALL SELECT xmin FROM pg_index WHERE indrelid IN (SELECT oid FROM lasting) " \
	"UNION ALL SELECT xmin FROM pg_inherits WHERE inhrelid IN (SELECT oid FROM lasting) " \
	"UNION ALL SELECT xmin FROM pg_type WHERE typtype IN ('e', 'd', 'r') UNION ALL SELECT xmin FROM pg_enum " \
	"UNION ALL SELECT xmin FROM pg_namespace UNION ALL SELECT xmin FROM pg_publication_rel) r"

/* The wait of the present call */
static struct
{
	const TkRelay *relay;
	TkSource   *control;		/* NULL: no slot is being created */
	char		reader_pid[16];
	int64		due_us;
	bool		is_told;
}			wait;

static void
begin_wait(const TkRelay *relay)
{
	wait.relay = relay;
	wait.due_us = tk_deadline_in(PATIENCE_MS);
	wait.is_told = false;
}

static void
show_wait(const char *transaction)
{
	if (transaction == NULL || tk_now_us() < wait.due_us)
		return;
	wait.due_us = tk_deadline_in(PATIENCE_MS / 5);
	tk_show_relay_state(wait.relay, "starting", psprintf("it waits for %s at the source", transaction),
						TK_BECAUSE(SOURCE_TRANSACTION));
	if (!wait.is_told)
		ereport(NOTICE,
				(errmsg("the relay waits for %s at the source", transaction),
				 tk_errcause(wait.relay->name, TK_BECAUSE(SOURCE_TRANSACTION))));
	wait.is_told = true;
}

static void
end_wait(void)
{
	if (wait.is_told)
		tk_show_relay_state(wait.relay, "starting", NULL, TK_BECAUSE(RELAY_STARTING));
}

static void
watch_slot_creation(void)
{
	if (wait.control != NULL && tk_now_us() >= wait.due_us)
		show_wait(tk_text_at(tk_source_query(wait.control, "SELECT " TK_FIND_AWAITED, TK_ARGS(wait.reader_pid)), 0, 0));
}

/* wait.control is reset first, because an error may have ended the previous call during its wait. */
TkSource *
tk_connect_catalog_reader(const TkRelay *relay)
{
	wait.control = NULL;
	return tk_connect_source(relay->conninfo, relay->login, true, watch_slot_creation);
}

XLogRecPtr
tk_read_catalog_at_new_slot(const TkRelay *relay, TkSource *reader, TkSource *control)
{
	XLogRecPtr	position;

	begin_wait(relay);
	snprintf(wait.reader_pid, sizeof(wait.reader_pid), "%d", tk_source_pid(reader));
	wait.control = control;
	position = tk_create_source_slot(reader, relay->prefix, false);
	wait.control = NULL;
	end_wait();
	return position;
}

static bool
has_open_migration(const TkRelay *relay, TkSource *control)
{
	TkTextRows	found = tk_ask_source(control, relay, FIND_MIGRATION, TK_ARGS(relay->include, relay->exclude));
	bool		is_open = found.nrows > 0;

	show_wait(tk_text_at(found, 0, 0));
	tk_free_text_rows(found);
	return is_open;
}

/* Takes the four steps once.  Returns Invalid if a migration has come between them. */
static XLogRecPtr
try_snapshot(const TkRelay *relay, TkSource *reader, TkSource *control)
{
	XLogRecPtr	position;

	(void) tk_source_query(reader, "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ; SELECT", TK_NO_ARGS);
	TK_FAILPOINT(RELAY_CATALOG_SNAPSHOT);
	position = tk_await_durable_fence(control);
	if (!has_open_migration(relay, control))
	{
		const char *present = tk_text_at(tk_source_query(control, DIGEST_CATALOG, TK_NO_ARGS), 0, 0);

		if (strcmp(present, tk_text_at(tk_source_query(reader, DIGEST_CATALOG, TK_NO_ARGS), 0, 0)) == 0)
			return position;
	}
	(void) tk_source_query(reader, "ROLLBACK", TK_NO_ARGS);
	return InvalidXLogRecPtr;
}

XLogRecPtr
tk_read_present_catalog(const TkRelay *relay, TkSource *reader, TkSource *control)
{
	XLogRecPtr	position = InvalidXLogRecPtr;

	begin_wait(relay);
	while (XLogRecPtrIsInvalid(position))
	{
		if (has_open_migration(relay, control))
			tk_nap(TK_TICK_MS);
		else
			position = try_snapshot(relay, reader, control);
	}
	end_wait();
	return position;
}
