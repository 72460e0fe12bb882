/*
 * sim_table.c
 *	  Two small tables in the simulated world, and the copy of the rows that they
 *	  had when the stream began.
 *
 * Each record of the source is a change of a row.  What it leaves is a version of
 * the row.  A version belongs to the copy if its transaction had committed before the
 * stream began, and else to the stream.
 *
 * The copy follows the rules of snapshot/scan.c and copies.c, which need a server.
 * What it calls of the protocol is real: the open checkpoint, the position in the
 * progress record, and the horizon that holds a checkpoint back.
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

static bool
is_deleted(int version)
{
	return version >= ROWS && sim.record_deletes[version - ROWS];
}

/* Returns the row's version that a snapshot of these transactions finds, which may be a deleted one; -1: there is none. */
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
}

/* A copied row must be the first that is seen of it: each version comes once, and none after a newer one. */
static void
see_copied(int version)
{
	int			row = version < ROWS ? version : sim.record_row[version - ROWS];
	int			seen = sim.seen_versions[row];

	HAPPENED(COPIED);
	if (sim.table_given_up)
		return;
	if (version >= ROWS && sim.source[sim.record_source[version - ROWS]].end_lsn > sim.origin)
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

/* The copy begins, or goes on, in a new process: earlier ones may have sent what isn't visible yet. */
static void
load_copy(void)
{
	int64_t		number = tk_current_checkpoint->copied.number;

	sim.copy_unseen = mutation == FORGET_ENDING ? 0 : committed_up_to(sim.wal_end) & ~visible_transactions();
	sim.copy_newest_table = sim.copy_noted_table = 0;
	if (number > 0 && number <= TABLES)
		HAPPENED(COPY_CONTINUED);
	if (number <= sim.catalog.finished_tables)
		return;
	tk_catalog_begin();
	sim.catalog.finished_tables = number;
	tk_catalog_commit();
}

/* The stream has sent this transaction. */
static void
note_sent(int transaction)
{
	if (sim.catalog.finished_tables <= TABLES)
		sim.copy_unseen |= 1u << transaction;
}

/* Notes in the catalog that tables are finished, once Kafka has their last rows. */
static void
finish_tables(void)
{
	if (sim.copy_noted_table == 0)
	{
		sim.copy_noted_table = sim.copy_newest_table;
		sim.copy_noted_checkpoint = sim.copy_newest_checkpoint;
		sim.copy_newest_table = 0;
	}
	if (sim.copy_noted_table == 0)
		return;
	if (mutation != FINISH_BEFORE_COMMIT && sim.published_checkpoint < sim.copy_noted_checkpoint &&
		(tk_current_checkpoint->state != TK_CHECKPOINT_NONE || tk_closing->n > 0))
		return;
	tk_catalog_begin();
	sim.catalog.finished_tables = sim.copy_noted_table;
	tk_catalog_commit();
	sim.copy_noted_table = 0;
	TK_FAILPOINT(SNAPSHOT_FINISHED);
}

static void
copy_row(int row, uint32_t snapshot)
{
	int			version = find_version(row, snapshot);
	int			payload = COPIED_PAYLOAD + version;
	TkBuffer   *buffer = tk_append_buffer();
	TkSpan		value = {buffer->len, sizeof(payload)};

	if (version < 0 || is_deleted(version))
		return;
	if (version >= ROWS && (sim.catalog.existing & 1u << sim.record_source[version - ROWS]) == 0)
		return;
	if (tk_current_checkpoint->state != TK_CHECKPOINT_OPEN)
		tk_open_checkpoint(sim.now);
	tk_buffer_append(buffer, (const char *) &payload, sizeof(payload));
	tk_append(&sim.destinations[row % DATA_PARTITIONS], TK_PARTITION_BY_KEY, TK_NULL_SPAN, value);
	tk_append_done(false);
}

/* Copies a block of the table, if there is one left.  False: a commit that was sent is not visible yet. */
static bool
copy_block(int64_t number, int64_t block)
{
	uint32_t	snapshot = visible_transactions();
	uint64_t	horizon = sim.wal_end;
	TkCopied	copied = {number, block + 1};
	int			first = (int) ((number - 1) * BLOCKS + block) * BLOCK_ROWS;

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
	return tk_current_checkpoint->copied.number <= TABLES && sim.catalog.finished_tables <= TABLES;
}

bool
tk_copy_rows(long *timeout)
{
	TkCopied	copied;
	TkCopied	next = {0, 0};

	finish_tables();
	copied = tk_current_checkpoint->copied;
	if (copied.number < sim.catalog.finished_tables)
	{
		copied.number = sim.catalog.finished_tables;
		copied.block = 0;
	}
	if (copied.number > TABLES)
		return false;
	if (!tk_may_send())
	{
		*timeout = 1;
		return false;
	}
	if (!copy_block(copied.number, copied.block))
	{
		HAPPENED(COPY_WAITED);
		*timeout = 2;
		return false;
	}
	if (copied.block + 1 < BLOCKS)
		return true;

	/* The next table's turn */
	next.number = copied.number + 1;
	tk_append_copied(&next, 0);
	sim.copy_newest_table = next.number;
	sim.copy_newest_checkpoint = tk_current_checkpoint->id;
	return true;
}
