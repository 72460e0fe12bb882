/*
 * sim_table.c
 *	  Two small tables in the simulated world, and the copy of the rows that they
 *	  had when the stream began.
 *
 * Each record of the source is a change of a row.  What it leaves is a version of
 * the row.  A version belongs to the copy if its transaction had committed before the
 * stream began, and else to the stream.
 *
 * The states of the snapshots and the rule for their end are the real ones (pipelines/snapshot_rules.c).  So is all that
 * is called of the protocol: the open checkpoint, the position in the progress record, and the horizon that holds a
 * checkpoint back.  This file has what needs a server: rows, their visibility, and the choice of the next event.
 *
 * A transaction commits in the WAL first, and others see it some time later.  But
 * whoever changes the same row has to wait until then, because the row is locked.
 */
#include "sim_world.h"

/* A set of source transactions has a bit for each. */
static uint32_t
committed_up_to(uint64_t lsn)
{
	uint32_t	set = 0;

	for (int i = 0; i < sim.committed; i++)
		if (sim.source[i].end_lsn <= lsn)
			set |= 1u << i;
	return set;
}

/* The end of the last transaction that is in the WAL; those behind it were lost. */
static uint64_t
last_commit(void)
{
	int			n = sim.committed;

	while (n > 0 && sim.source[n - 1].end_lsn > sim.wal_end)
		n--;
	return n > 0 ? sim.source[n - 1].end_lsn : 0;
}

/* A snapshot of now */
static uint32_t
visible_transactions(void)
{
	uint32_t	set = 0;

	for (int i = 0; i < sim.committed; i++)
		if (sim.source[i].visible_at <= sim.now)
			set |= 1u << i;
	return set;
}

/* After a crash of the server there is nobody who is just committing. */
static void
all_become_visible(void)
{
	for (int i = 0; i < sim.committed; i++)
		if (sim.source[i].visible_at > sim.now)
			sim.source[i].visible_at = sim.now;
}

static int
row_of_version(int version)
{
	return version < ROWS ? version : sim.record_row[version - ROWS];
}

static bool
is_deleted(int version)
{
	return version >= ROWS && sim.record_deletes[version - ROWS];
}

/*
 * Returns the row's version that a snapshot of these transactions finds, which may be a deleted one; -1: there is none.
 */
static int
find_version(int row, uint32_t snapshot)
{
	for (int record = sim.nrecords - 1; record >= 0; record--)
	{
		int			source = sim.record_source[record];

		/* A transaction that was lost has no records any more. */
		if (sim.record_row[record] == row && (snapshot & 1u << source) != 0 && sim.source[source].nrecords > 0)
			return ROWS + record;
	}
	return sim.has_row[row] ? row : -1;
}

/* ----------------------------------------------------------------
 * What a consumer sees of the rows
 * ----------------------------------------------------------------
 */

/* A record of the stream replaces what was seen of its row. */
static void
see_streamed(int record)
{
	sim.seen_versions[(int) sim.record_row[record]] = (short) (ROWS + record);
	sim.damaged[(int) sim.record_row[record]] = false;
}

/* No version comes after a newer one.  Without a resync a copied row is the first that is seen of it. */
static void
see_copied(int version)
{
	int			row = row_of_version(version);
	int			seen = sim.seen_versions[row];

	HAPPENED(COPIED);
	sim.damaged[row] = false;
	if (sim.table_given_up)
		return;
	if (sim.resynced[row / (BLOCKS * BLOCK_ROWS)] && seen <= version)
		seen = -1;
	else if (version >= ROWS && sim.source[sim.record_source[version - ROWS]].end_lsn > sim.origin)
		violated("version %d of row %d is copied, and the stream sends it, too", version, row);
	if (seen >= 0)
		violated("version %d of row %d is copied %s", version, row, seen == version ? "a second time" :
				 is_deleted(seen) ? "after the row was deleted" : "after a newer one");
	sim.seen_versions[row] = (short) version;
}

/* In the end a consumer has the table. */
static void
check_tables(void)
{
	for (int row = 0; row < ROWS && !sim.table_given_up; row++)
	{
		int			version = find_version(row, UINT32_MAX);

		/* Nobody hears of a row that was deleted before the stream began. */
		if (is_deleted(version) && sim.source[sim.record_source[version - ROWS]].end_lsn <= sim.origin)
			version = -1;
		if (sim.seen_versions[row] != version)
			violated("row %d has version %d, but consumers have seen version %d", row, version,
					 sim.seen_versions[row]);
	}
}

/* ----------------------------------------------------------------
 * The copy
 * ----------------------------------------------------------------
 */

/*
 * The stream begins: the rows of these transactions are copied.  PostgreSQL has only
 * a snapshot of now, which lacks some of them and has others.
 */
static uint32_t
make_set(uint64_t position)
{
	uint32_t	set = committed_up_to(position);

	if (mutation == SET_WITHOUT_ENDING)
		set &= visible_transactions();
	if (mutation == SET_WITH_LATER)
		set |= visible_transactions();
	return set;
}

static void
change_snapshot(TkSnapshot *snapshot, TkSnapshotEventKind kind, int64_t number)
{
	TkSnapshotEvent event = {.kind = kind,.number = number};

	if (!tk_apply_snapshot_event(snapshot, &event))
		violated("a snapshot in state %d has no event %d", (int) snapshot->state, (int) kind);
}

static bool
has_state(TkSnapshotState state)
{
	for (int i = 0; i < TABLES; i++)
		if (sim.catalog.tables[i].state == state)
			return true;
	return false;
}

static bool
are_snapshots_done(void)
{
	return !has_state(TK_SNAPSHOT_REQUESTED) && !has_state(TK_SNAPSHOT_READY) && !has_state(TK_SNAPSHOT_COPYING);
}

static void
prepare_snapshots(uint64_t position)
{
	for (int i = 0; i < TABLES; i++)
	{
		if (sim.catalog.tables[i].state != TK_SNAPSHOT_REQUESTED)
			continue;
		change_snapshot(&sim.catalog.tables[i], TK_ON_PREPARE, 0);
		sim.catalog.existing[i] = make_set(position);
	}
}

/* The slot was made. */
static void
request_snapshots(uint64_t position)
{
	for (int i = 0; i < TABLES; i++)
		change_snapshot(&sim.catalog.tables[i], TK_ON_REQUEST, 0);
	prepare_snapshots(position);
}

static int64_t
next_number(void)
{
	int64_t		stored = 0;

	for (int i = 0; i < TABLES; i++)
		if (sim.catalog.tables[i].number > stored)
			stored = sim.catalog.tables[i].number;
	return tk_next_snapshot_number(mutation == NUMBER_BY_CATALOG ? 0 : tk_current_checkpoint->copied.number, stored);
}

static void
begin_snapshots(void)
{
	for (int i = 0; i < TABLES; i++)
		if (sim.catalog.tables[i].state == TK_SNAPSHOT_READY)
			change_snapshot(&sim.catalog.tables[i], TK_ON_BEGIN, next_number());
}

static void
finish_snapshots(int64_t number)
{
	for (int i = 0; i < TABLES; i++)
		if (sim.catalog.tables[i].state == TK_SNAPSHOT_COPYING && sim.catalog.tables[i].number < number)
			change_snapshot(&sim.catalog.tables[i], TK_ON_FINISH, 0);
}

/* The copy begins, or goes on, in a new process: earlier ones may have sent what isn't visible yet. */
static void
load_copy(void)
{
	int			resynced = !sim.calm && chance(100) ? (int) between(0, TABLES - 1) : -1;

	sim.copy_unseen = mutation == FORGET_ENDING ? 0 : committed_up_to(sim.wal_end) & ~visible_transactions();
	memset(&sim.finishing, 0, sizeof(sim.finishing));
	if (tk_current_checkpoint->copied.number > 0 && has_state(TK_SNAPSHOT_COPYING))
		HAPPENED(COPY_CONTINUED);
	if (resynced < 0 && are_snapshots_done())
		return;
	tk_catalog_begin();
	if (resynced >= 0)
	{
		HAPPENED(COPY_RESTARTED);
		sim.resynced[resynced] = true;
		change_snapshot(&sim.catalog.tables[resynced], TK_ON_REQUEST, 0);
	}
	finish_snapshots(tk_current_checkpoint->copied.number);
	begin_snapshots();
	tk_catalog_commit();
}

/* The stream has sent this transaction. */
static void
note_sent(int transaction)
{
	sim.copy_unseen |= 1u << transaction;
}

/* Finishes the snapshots of which Kafka has the last rows, and begins those that are asked for. */
static void
serve_snapshots(void)
{
	int64_t		number = tk_find_finished(&sim.finishing,
										  mutation == FINISH_BEFORE_COMMIT ? INT64_MAX : sim.published_checkpoint,
										  tk_current_checkpoint->state == TK_CHECKPOINT_NONE && tk_closing->n == 0,
										  sim.position_lsn);

	if (number != 0)
	{
		tk_catalog_begin();
		finish_snapshots(number);
		tk_catalog_commit();
		sim.finishing.next.number = 0;
		TK_FAILPOINT(SNAPSHOT_FINISHED);
	}
	if (has_state(TK_SNAPSHOT_REQUESTED))
	{
		tk_catalog_begin();
		prepare_snapshots(sim.position_lsn);
		begin_snapshots();
		tk_catalog_commit();
	}
}

/* Returns the table whose turn it is, or -1. */
static int
find_current(void)
{
	const TkSnapshot *tables = sim.catalog.tables;
	int			current = -1;

	for (int i = 0; i < TABLES; i++)
		if (tables[i].state == TK_SNAPSHOT_COPYING && tables[i].number >= tk_current_checkpoint->copied.number &&
			(current < 0 || tables[i].number < tables[current].number))
			current = i;
	return current;
}

/* Appends a record of the row that doesn't come from the WAL. */
static void
append_payload(int row, int payload)
{
	TkBuffer   *buffer = tk_append_buffer();
	TkSpan		value = {buffer->len, sizeof(payload)};

	if (tk_current_checkpoint->state != TK_CHECKPOINT_OPEN)
		tk_open_checkpoint(sim.now);
	tk_buffer_append(buffer, (const char *) &payload, sizeof(payload));
	tk_append(&sim.destinations[row % DATA_PARTITIONS], TK_PARTITION_BY_KEY, TK_NULL_SPAN, value);
	tk_append_done(false);
}

static void
copy_row(int row, uint32_t snapshot)
{
	int			version = find_version(row, snapshot);

	if (version < 0 || is_deleted(version))
		return;
	if (version >= ROWS &&
		(sim.catalog.existing[row / (BLOCKS * BLOCK_ROWS)] & 1u << sim.record_source[version - ROWS]) == 0)
		return;
	append_payload(row, COPIED_PAYLOAD + version);
}

/* Copies a block of the table, if there is one left.  False: a commit that was sent is not visible yet. */
static bool
copy_block(int table, int64_t block)
{
	uint32_t	snapshot = visible_transactions();
	uint64_t	horizon = sim.wal_end;
	TkCopied	copied = {.number = sim.catalog.tables[table].number,.block = block + 1};
	int			first = (int) (table * BLOCKS + block) * BLOCK_ROWS;

	sim.copy_unseen &= ~snapshot;
	if (sim.copy_unseen != 0 && mutation != COPY_BEFORE_VISIBLE)
		return false;
	tk_hold_records(true);
	for (int row = first; row < first + BLOCK_ROWS && block < BLOCKS; row++)
		copy_row(row, snapshot);
	work(10, 500);
	tk_hold_records(false);
	tk_append_copied(&copied, horizon);
	tk_append_all();
	if (mutation == CURSOR_IN_CATALOG)
	{
		tk_catalog_begin();
		sim.catalog.copied = copied;
		tk_catalog_commit();
	}
	TK_FAILPOINT(SNAPSHOT_CHUNK);
	return true;
}

bool
tk_is_copying(void)
{
	return find_current() >= 0;
}

/* The next table's turn */
static void
leave_table(const TkSnapshot *snapshot)
{
	TkCopied	next = {.number = snapshot->number + 1};

	tk_append_copied(&next, 0);
	sim.finishing.newest.number = next.number;
	sim.finishing.newest.checkpoint = tk_current_checkpoint->id;
	sim.finishing.newest.horizon = sim.wal_end;
}

/* Somebody has locked the table. */
static bool
postpone(TkSnapshot *snapshot)
{
	if (sim.calm || !chance(50) ||
		(mutation != POSTPONE_MIDWAY && !tk_may_postpone_snapshot(snapshot->number, &tk_current_checkpoint->copied)))
		return false;
	HAPPENED(COPY_POSTPONED);
	tk_catalog_begin();
	change_snapshot(snapshot, TK_ON_POSTPONE, next_number());
	tk_catalog_commit();
	return true;
}

bool
tk_copy_rows(long *timeout)
{
	TkSnapshot *snapshot;
	int64_t		block;
	int			table;

	if (sim.position_lsn < sim.decode_from)
		return false;
	serve_snapshots();
	table = find_current();
	if (table < 0)
		return false;
	snapshot = &sim.catalog.tables[table];
	block = tk_current_checkpoint->copied.number == snapshot->number ? tk_current_checkpoint->copied.block : 0;
	if (!tk_may_send())
	{
		*timeout = 1;
		return false;
	}
	if (postpone(snapshot))
		return true;
	if (!copy_block(table, block))
	{
		HAPPENED(COPY_WAITED);
		*timeout = 2;
		return false;
	}
	if (block + 1 >= BLOCKS)
		leave_table(snapshot);
	return true;
}
