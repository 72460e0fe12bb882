/*
 * begin.c
 *	  Gives waiting snapshots their sets and their numbers: see begin.h.
 *
 * The set of a table that has joined is fixed before the stream has passed its transactions, and the stream may have
 * older versions of its rows to send.  So such a snapshot begins at a gate: the end of the WAL at a moment when the
 * table had joined and all transactions of its set had ended.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xlog.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "base/pg_compat.h"
#include "decode/wal_source.h"
#include "emit/repetition.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/supplied.h"
#include "protocol/append.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"
#include "snapshot/begin.h"
#include "snapshot/xids.h"
#include "tables/leaves.h"
#include "tables/snapshot_request.h"
#include "warnings/warnings.h"

typedef struct Gate
{
	XLogRecPtr	position;		/* Invalid: there is no gate */
	uint64		ended;			/* all transactions before this one had ended */
	List	   *tables;			/* these had joined: a set of OIDs */
} Gate;

/* The transactions that have committed before a position.  They are found when a table first needs them. */
typedef struct Committed
{
	XLogRecPtr	position;
	char	   *set;
} Committed;

static bool has_ungated;		/* some waiting snapshots need no gate */
static List *joined_tables;		/* the others, in TopMemoryContext */
static uint64 first_joined;		/* none of those can begin before all transactions before this one have ended */
static Gate gate;

static char *
find_committed(Committed *committed)
{
	if (committed->set == NULL)
		committed->set = tk_snapshot_existing(committed->position);
	return committed->set;
}

/* Returns the transaction that has last written the table's row in pg_class, and the file that it names. */
static TransactionId
find_class_writer(Oid relid, Oid *file)
{
	HeapTuple	row = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	TransactionId writer;

	*file = InvalidOid;
	if (!HeapTupleIsValid(row))
		return InvalidTransactionId;
	writer = HeapTupleHeaderGetRawXmin(row->t_data);
	*file = ((Form_pg_class) GETSTRUCT(row))->relfilenode;
	ReleaseSysCache(row);
	return writer;
}

/*
 * Chooses a snapshot's set: the transactions whose rows it sends.  No row is lost if the stream sends the rows of all
 * other transactions.  The set depends on the snapshot's state:
 *
 * - REQUESTED: the table was published already, so the set has what committed before the reader's position.
 * - JOINING: the set has the transactions that began before the table was found to be published.  But old minor
 *   releases may also leave later ones out of the stream (tk_publishes_late), so there the set is as for REQUESTED.
 * - MOVED: the set also gets what committed before the reader's position, which was sent under the old options.
 *
 * In five cases the stream doesn't send all other rows, or not in their present form.  Then the table joins again,
 * which gives it a later set.  In the order of the code:
 *
 * 1. The table has another file than the one noted for the snapshot, so it was rewritten.  A rewrite can give all rows
 *    the id of its own transaction, which the set may lack, and the stream sends none of these rows.
 * 2. Other catalog rows publish the table than when the snapshot was asked for.  So the table may have been unpublished
 *    in between, and the stream lacks the changes of that time.
 * 3. The set lacks a transaction that has published the table, and the stream lacks what was written before that one.
 *    Or the set lacks a rewrite.  A REQUESTED snapshot has no noted file for case 1, so we test the last writer of the
 *    table's row in pg_class.  Each rewrite updates that row, and this set goes by the order of commits.  So if the set
 *    has the last writer, it has every rewrite.
 * 4. The snapshot is a resync, and the set lacks DDL that has caused a warning.  The stream would send the rows written
 *    between the set and that DDL in their old form, which the resync is meant to replace.
 * 5. The table is a relay's copy, and the set lacks the end of its last doubt.  The stream doesn't send the rows that
 *    the relay has written quietly until then.
 *
 * The file is stored with the set, so a later rewrite is noticed too, and lets the snapshot begin again.
 */
static void
prepare_snapshot(TkSnapshot *snapshot, Committed *committed)
{
	const TkDefinition *d = tk_pipeline->definition;
	const TkSnapshotBounds *before = &snapshot->bounds;
	TkSnapshotEvent event = {.kind = TK_ON_PREPARE};
	TransactionId writer = find_class_writer(snapshot->table, &event.bounds.file);
	bool		requested = snapshot->state == TK_SNAPSHOT_REQUESTED;
	TkPublishers publishers;

	if (!OidIsValid(event.bounds.file))
	{
		tk_forget_snapshot(d, snapshot);
		return;
	}
	if (snapshot->state == TK_SNAPSHOT_MOVED)
		event.bounds.set = tk_unite_sets(before->set, find_committed(committed));
	else if (requested || (d->publication != NULL && tk_publishes_late()))
		event.bounds.set = find_committed(committed);
	else
		event.bounds.set = psprintf(UINT64_FORMAT ":" UINT64_FORMAT ":", before->joined, before->joined);
	tk_find_publishers(d, snapshot->table, &publishers);
	event.bounds.publishers = (uintptr_t) publishers.sent;

	if (!requested && before->file != event.bounds.file)
		tk_request_joined(d, snapshot->table, TK_REPEAT_REWRITE);
	else if (before->publishers != 0 && !tk_same_publishers((Datum) before->publishers, publishers.sent) &&
			 !tk_same_publishers((Datum) before->publishers, publishers.published))
		tk_request_joined(d, snapshot->table, TK_REPEAT_AWAY);
	else if (snapshot->state != TK_SNAPSHOT_MOVED &&
			 !tk_set_has_writers(event.bounds.set, requested ? writer : InvalidTransactionId, publishers.sent))
		tk_request_joined(d, snapshot->table, TK_REPEAT_WRITERS);
	else if (requested && snapshot->repetition != TK_REPEAT_NONE &&
			 tk_has_later_warning(d, snapshot->table, event.bounds.set))
		tk_request_joined(d, snapshot->table, snapshot->repetition);
	else if (requested && !tk_set_has_writers(event.bounds.set, tk_find_copy_writer(snapshot->table), publishers.sent))
		tk_request_joined(d, snapshot->table, TK_REPEAT_WRITERS);
	else
		(void) tk_change_snapshot(d, snapshot, &event);
}

void
tk_prepare_snapshots(TkSnapshotState state, XLogRecPtr position)
{
	Committed	committed = {position, NULL};
	ListCell   *lc;

	foreach(lc, tk_load_unfinished_snapshots(tk_pipeline->definition))
	{
		if (((TkSnapshot *) lfirst(lc))->state == state)
			prepare_snapshot(lfirst(lc), &committed);
	}
}

void
tk_prepare_requested(const List *relids, XLogRecPtr position)
{
	Committed	committed = {position, NULL};
	const ListCell *lc;

	foreach(lc, relids)
	{
		TkSnapshot *snapshot = tk_load_snapshot(tk_pipeline->definition, lfirst_oid(lc));

		if (snapshot->state == TK_SNAPSHOT_REQUESTED)
			prepare_snapshot(snapshot, &committed);
	}
}

/* The number of an outbox's dropped partition isn't free either, because the position among its events holds for that. */
int64
tk_find_snapshot_number(void)
{
	const TkCopied *copied = &tk_current_checkpoint->copied;

	return tk_next_snapshot_number(Max(copied->number, (int64) copied->events.last),
								   tk_last_snapshot_number(tk_pipeline->definition));
}

static void
begin_snapshot(TkSnapshot *snapshot, int64 *number)
{
	TkSnapshotEvent event = {.kind = TK_ON_BEGIN,.number = *number};

	if (!tk_change_snapshot(tk_pipeline->definition, snapshot, &event))
		return;
	(*number)++;
	tk_reset_supply(tk_pipeline->definition->pipeline_id, snapshot->table);

	/* A snapshot that waits for a relay's fill sends no row, because it begins again at the end of that fill. */
	if (snapshot->repetition != TK_REPEAT_NONE && !tk_awaits_older_events(tk_pipeline->definition, snapshot->table))
		tk_count_repetition(tk_qualified_name(snapshot->table), tk_repetition_name(snapshot->repetition));
}

List *
tk_list_outboxes(void)
{
	List	   *tables = NIL;
	const ListCell *lc;

	foreach(lc, tk_pipeline->tables)
	{
		const TkTableEntry *entry = (const TkTableEntry *) lfirst(lc);

		if (entry->outbox)
			tables = lappend_oid(tables, entry->relid);
	}
	tables = tk_tables_below(tables);
	return tk_oids_not_in_set(tables, tk_without_outboxes(tk_pipeline->definition, tables));
}

/* The highest table counts, so that all partitions have the same. */
Oid
tk_find_outbox(Oid relid)
{
	const TkTableEntry *entry = tk_find_table_entry(tk_pipeline->tables, relid);
	ListCell   *lc;

	foreach(lc, tk_parents_of(relid))
	{
		Oid			outbox = tk_find_outbox(lfirst_oid(lc));

		if (OidIsValid(outbox))
			return outbox;
	}
	return entry != NULL && entry->outbox ? relid : InvalidOid;
}

/* Returns these snapshots (TkSnapshot) so that those of each outbox are adjacent, because they are read together. */
static List *
group_by_outbox(const List *snapshots)
{
	List	   *outboxes = NIL;
	List	   *grouped = NIL;
	const ListCell *lc;

	foreach(lc, snapshots)
		outboxes = lappend_oid(outboxes, tk_find_outbox(((const TkSnapshot *) lfirst(lc))->table));
	foreach(lc, tk_make_oid_set(list_copy(outboxes)))
	{
		for (int i = 0; i < list_length(snapshots); i++)
		{
			if (list_nth_oid(outboxes, i) == lfirst_oid(lc))
				grouped = lappend(grouped, list_nth(snapshots, i));
		}
	}
	return grouped;
}

/*
 * Returns the unfinished snapshots in the order in which they begin.  Those of outboxes come first, because an event is
 * lost if the outbox's clean-up deletes its row before the snapshot gets there.
 */
static List *
list_outboxes_first(void)
{
	List	   *outboxes = tk_list_outboxes();
	List	   *first = NIL;
	List	   *others = NIL;
	ListCell   *lc;

	foreach(lc, tk_load_unfinished_snapshots(tk_pipeline->definition))
	{
		List	  **part = tk_oid_set_has(outboxes, ((TkSnapshot *) lfirst(lc))->table) ? &first : &others;

		*part = lappend(*part, lfirst(lc));
	}
	return list_concat(group_by_outbox(first), others);
}

void
tk_begin_prepared_snapshots(void)
{
	int64		number = tk_find_snapshot_number();
	ListCell   *lc;

	foreach(lc, list_outboxes_first())
	{
		if (((TkSnapshot *) lfirst(lc))->bounds.joined == 0)
			begin_snapshot(lfirst(lc), &number);
	}
}

/* Gives new numbers to the snapshots of ordinary tables that have begun, but have sent no row yet. */
static void
postpone_tables(int64 number)
{
	const TkCopied *copied = &tk_current_checkpoint->copied;
	List	   *outboxes = tk_list_outboxes();
	ListCell   *lc;

	foreach(lc, tk_load_unfinished_snapshots(tk_pipeline->definition))
	{
		TkSnapshot *snapshot = (TkSnapshot *) lfirst(lc);
		TkSnapshotEvent event = {.kind = TK_ON_POSTPONE,.number = number};

		if (snapshot->number >= copied->number && tk_may_postpone_snapshot(snapshot->number, copied) &&
			!tk_oid_set_has(outboxes, snapshot->table) && tk_change_snapshot(tk_pipeline->definition, snapshot, &event))
			number++;
	}
}

void
tk_begin_before_gate(const List *outboxes)
{
	int64		first = tk_find_snapshot_number();
	int64		number = first;
	List	   *snapshots = NIL;
	const ListCell *lc;

	foreach(lc, outboxes)
		snapshots = lappend(snapshots, tk_load_snapshot(tk_pipeline->definition, lfirst_oid(lc)));
	foreach(lc, group_by_outbox(snapshots))
	{
		if (((TkSnapshot *) lfirst(lc))->repetition == TK_REPEAT_NONE)
			begin_snapshot(lfirst(lc), &number);
	}
	if (number > first)
		postpone_tables(number);
}

void
tk_note_waiting_snapshots(const List *snapshots)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
	const ListCell *lc;

	list_free(joined_tables);
	joined_tables = NIL;
	has_ungated = false;
	first_joined = PG_UINT64_MAX;
	foreach(lc, snapshots)
	{
		const TkSnapshot *snapshot = (const TkSnapshot *) lfirst(lc);

		if (!tk_is_snapshot_waiting(snapshot))
			continue;
		if (snapshot->bounds.joined == 0 || snapshot->state == TK_SNAPSHOT_MOVED)
			has_ungated = true;
		else
		{
			joined_tables = lappend_oid(joined_tables, snapshot->table);
			first_joined = Min(first_joined, snapshot->bounds.joined);
		}
	}
	MemoryContextSwitchTo(caller);
}

bool
tk_has_waiting_snapshots(void)
{
	return has_ungated || joined_tables != NIL;
}

static bool
is_gate_open(void)
{
	return !XLogRecPtrIsInvalid(gate.position) && tk_wal_position() >= gate.position;
}

/* A transaction may stay open for hours, so the wait for it must not read the catalogs. */
bool
tk_has_due_snapshots(void)
{
	if (joined_tables != NIL && XLogRecPtrIsInvalid(gate.position))
	{
		gate.ended = tk_snapshot_oldest_running();
		if (gate.ended >= first_joined)
		{
			MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

			gate.tables = tk_make_oid_set(list_copy(joined_tables));
			MemoryContextSwitchTo(caller);
			gate.position = tk_wal_end();
			XLogFlush(gate.position);	/* The reader gets only WAL that is flushed. */
		}
	}
	return has_ungated || is_gate_open();
}

static void
forget_gate(void)
{
	list_free(gate.tables);
	memset(&gate, 0, sizeof(gate));
}

void
tk_hold_back_at_gate(const List *relids)
{
	ListCell   *lc;

	foreach(lc, gate.tables)
	{
		if (tk_oid_set_has(relids, lfirst_oid(lc)))
			gate.tables = foreach_delete_current(gate.tables, lc);
	}
}

static bool
is_due(const TkSnapshot *snapshot)
{
	return snapshot->bounds.joined == 0 ||
		(is_gate_open() && snapshot->bounds.joined <= gate.ended && tk_oid_set_has(gate.tables, snapshot->table));
}

void
tk_begin_due_snapshots(void)
{
	Committed	committed = {tk_wal_position(), NULL};
	int64		number = tk_find_snapshot_number();
	ListCell   *lc;

	foreach(lc, list_outboxes_first())
	{
		TkSnapshot *snapshot = (TkSnapshot *) lfirst(lc);

		if (!tk_is_snapshot_waiting(snapshot) || (snapshot->state != TK_SNAPSHOT_MOVED && !is_due(snapshot)))
			continue;
		if (snapshot->state != TK_SNAPSHOT_READY)
			prepare_snapshot(snapshot, &committed);
		if (is_due(snapshot))
			begin_snapshot(snapshot, &number);
	}
	if (is_gate_open())
		forget_gate();
}
