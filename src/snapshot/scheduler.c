/*
 * scheduler.c
 *	  Decides when the snapshots of tables begin, give way and finish.  pipelines/snapshot_rules.h has their states.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "catalog/pg_type.h"
#include "replication/slot.h"
#include "utils/memutils.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/pg_compat.h"
#include "decode/announced.h"
#include "decode/kept_events.h"
#include "decode/wal_source.h"
#include "emit/waiting.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "pipelines/definitions.h"
#include "protocol/closing.h"
#include "protocol/control.h"
#include "protocol/pipeline.h"
#include "registry/table_changes.h"
#include "review/review.h"
#include "snapshot/begin.h"
#include "snapshot/event_log.h"
#include "snapshot/membership.h"
#include "snapshot/scheduler.h"
#include "snapshot/xids.h"
#include "tables/leaves.h"
#include "tables/sending.h"
#include "tables/snapshot_request.h"
#include "warnings/refill.h"
#include "warnings/warnings.h"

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

/* A start looks for commits in no more WAL than this. */
#define LISTED_WAL_MAX (UINT64CONST(256) * 1024 * 1024)

static MemoryContext context;
static bool stream_begun;		/* this start has made the slot */
static bool up_to_date;			/* the last look has found nothing, and this process has changed nothing since */
static bool awaits_look;		/* DDL has let tables join or leave since the last look */
static int64 earliest_look_us;	/* when such DDL may cause the next look */
static int64 next_look_us;		/* when to look for new tables, and for requests */
static int64 definition_free_us;	/* a session has locked the definition: not to be tried before */
static TkFinishing finishing;

static void
commit_transaction(void)
{
	tk_transaction_commit();
	MemoryContextSwitchTo(tk_pipeline->context);
}

/* What a session has asked for together with a new definition must wait until the worker has that definition. */
static bool
has_current_definition(void)
{
	static TkStatement find = {
		"SELECT FROM kafka.pipeline WHERE pipeline_id = $1 AND generation = $2", 2, {INT4OID, INT8OID}, NULL
	};
	const TkDefinition *d = tk_pipeline->definition;
	Datum		values[2] = {Int32GetDatum(d->pipeline_id), Int64GetDatum(d->generation)};
	bool		announced = TransactionIdIsValid(tk_pipeline->entry->altered_by);

	/* DDL leaves the generation alone.  Its session withdraws the announcement only after raising table_edits. */
	pg_read_barrier();
	return !announced && !tk_pipeline->entry->altered && tk_pipeline->entry->table_edits == tk_pipeline->table_edits &&
		tk_execute(&find, values, NULL, false) > 0;
}

/*
 * Has no session an open transaction that changes the pipeline?  Then this one may
 * write to kafka.snapshot.  Else nothing is written until definition_free_us.
 */
static bool
lock_definition(void)
{
	up_to_date = false;
	if (tk_try_lock_definition(tk_pipeline->definition->pipeline_id) && has_current_definition())
		return true;
	definition_free_us = tk_now_us() + DEFINITION_MS * 1000;
	return false;
}

/* Returns a snapshot that has begun, as the scan needs it.  outboxes: the set of tk_list_outboxes(). */
static TkCopiedTable *
describe_snapshot(const TkSnapshot *snapshot, const List *outboxes)
{
	const char *name = tk_qualified_name(snapshot->table);
	TkCopiedTable *table = MemoryContextAllocZero(context, sizeof(TkCopiedTable));

	table->number = snapshot->number;
	table->relid = snapshot->table;
	table->name = MemoryContextStrdup(context, name);
	table->outbox = tk_oid_set_has(outboxes, snapshot->table) ? tk_find_outbox(snapshot->table) : InvalidOid;
	table->filenode = snapshot->bounds.file;
	table->last_row = (uint64) snapshot->bounds.last_row;
	table->overlaps_stream = snapshot->repetition != TK_REPEAT_NONE && snapshot->repetition != TK_REPEAT_RESYNC;
	tk_parse_set(snapshot->bounds.set, &table->set);
	return table;
}

/* Returns the tables of these snapshots.  resyncs: also of those that are waiting to send all events again. */
static List *
list_tables(const List *snapshots, bool resyncs)
{
	List	   *result = NIL;
	const ListCell *lc;

	foreach(lc, snapshots)
	{
		const TkSnapshot *snapshot = (const TkSnapshot *) lfirst(lc);

		if (resyncs || !tk_is_snapshot_waiting(snapshot) || snapshot->repetition != TK_REPEAT_RESYNC)
			result = lappend_oid(result, snapshot->table);
	}
	return result;
}

/*
 * Tells the stream and the scan of the snapshots that are not finished.  A request is in the WAL, then in its table,
 * and then in kafka.snapshot.  They are read in this order, so that none is missed.
 */
static void
load_tables(void)
{
	const TkDefinition *d = tk_pipeline->definition;
	List	   *awaited = tk_list_announced();
	List	   *snapshots;
	List	   *outboxes;
	List	   *tables = NIL;
	ListCell   *lc;

	awaited = list_concat(awaited, tk_locked_request_tables(d));
	snapshots = tk_load_unfinished_snapshots(d);
	outboxes = snapshots != NIL ? tk_list_outboxes() : NIL;
	foreach(lc, snapshots)
	{
		const TkSnapshot *snapshot = (const TkSnapshot *) lfirst(lc);

		if (snapshot->state == TK_SNAPSHOT_COPYING)
		{
			TkCopiedTable *table = describe_snapshot(snapshot, outboxes);
			MemoryContext caller = MemoryContextSwitchTo(context);

			tables = lappend(tables, table);
			MemoryContextSwitchTo(caller);
		}
		else if (snapshot->bounds.last_row != 0)
			awaited = lappend_oid(awaited, snapshot->table);
	}
	pg_atomic_write_u32(&tk_pipeline->entry->owes_rows, snapshots != NIL || awaited != NIL ||
						tk_published_leaves_among(d, tk_list_leaves_without_topic(d)) != NIL);
	tk_copies_set(tables);
	tk_allow_kept_events(tk_has_relay());
	foreach(lc, awaited)
		tk_copies_await(lfirst_oid(lc));
	tk_note_waiting_snapshots(snapshots);
	tk_keep_sent_events(tk_make_oid_set(list_concat(awaited, list_tables(snapshots, true))));
}

/* Looks for tables that have joined or left the publications since the last look.  Returns whether there are any. */
static bool
request_missing(void)
{
	TkSurvey	now = tk_survey_now();
	bool		any = tk_has_membership_changed();

	if (any && !lock_definition())
		return true;
	if (any)
	{
		tk_follow_membership();
		load_tables();
	}
	tk_note_survey(now);
	return any;
}

void
tk_snapshot_begin_stream(XLogRecPtr position, uint64 next)
{
	const TkDefinition *d = tk_pipeline->definition;
	ListCell   *lc;

	/*
	 * Rows of a pipeline that never had a slot came with a clone of its database.  With a slot that is made anew
	 * transactions have been left out, so a snapshot under way begins again.  No request may stay, because it
	 * relies on the stream for the rows that were written since.
	 */
	(void) tk_carry_out_requests(d, InvalidOid);
	foreach(lc, tk_load_snapshots(d))
	{
		if (tk_pipeline->slot_created)
			(void) tk_restart_snapshot(d, lfirst(lc), TK_ON_NEW_SLOT, TK_REPEAT_GAP);
		else
			tk_forget_snapshot(d, lfirst(lc));
	}
	tk_discard_sent_events();
	if (tk_pipeline->options->snapshot)
		tk_request_all_tables(next);
	tk_store_survey(d, tk_survey_now());
	tk_prepare_snapshots(TK_SNAPSHOT_REQUESTED, position);
	stream_begun = true;
	TK_FAILPOINT(SNAPSHOT_BEGUN);
}

void
tk_snapshot_accept(void)
{
	const TkDefinition *d = tk_pipeline->definition;
	ListCell   *lc;

	if (stream_begun)
		return;
	(void) tk_carry_out_requests(d, InvalidOid);

	/* A table that has joined joins once more: the stream leaves out what was written since. */
	foreach(lc, tk_load_unfinished_snapshots(d))
	{
		TkSnapshot *snapshot = (TkSnapshot *) lfirst(lc);

		if (snapshot->bounds.joined != 0 || !tk_restart_snapshot(d, snapshot, TK_ON_REQUEST, TK_REPEAT_GAP))
			tk_request_joined(d, snapshot->table, TK_REPEAT_GAP);
	}
	tk_discard_sent_events();
	tk_store_survey(d, tk_survey_now());
}

/*
 * An unfinished snapshot begins again even if it is an outbox's, because its position is in the former cluster.  A table
 * that may have joined amid open transactions joins once more.
 */
void
tk_snapshot_move(XLogRecPtr position)
{
	const TkDefinition *d = tk_pipeline->definition;
	List	   *leaves = tk_pipeline->options->snapshot ? tk_without_outboxes(d, tk_published_leaves(d)) : NIL;
	ListCell   *lc;

	(void) tk_carry_out_requests(d, InvalidOid);
	foreach(lc, tk_make_oid_set(list_concat(leaves, list_tables(tk_load_unfinished_snapshots(d), true))))
	{
		TkSnapshot *snapshot = tk_load_snapshot(d, lfirst_oid(lc));
		bool		may_have_joined = snapshot->state == TK_SNAPSHOT_NONE ? d->publication != NULL :
		snapshot->state != TK_SNAPSHOT_DONE && snapshot->bounds.joined != 0;

		if (may_have_joined || !tk_restart_snapshot(d, snapshot, TK_ON_REQUEST, TK_REPEAT_NONE))
			tk_request_joined(d, snapshot->table, TK_REPEAT_WRITERS);
	}
	tk_discard_sent_events();
	tk_prepare_snapshots(TK_SNAPSHOT_REQUESTED, position);
	tk_begin_refill(d);
}

/*
 * Finishes the snapshots with lower numbers, of which Kafka has all rows.  A table joins once more if it was away
 * meanwhile, or something else is published of it now.  all: look also at those that are still being read.  False: it
 * has to be tried again.
 */
static bool
finish_snapshots(int64 number, bool all)
{
	const TkDefinition *d = tk_pipeline->definition;
	bool		has_ended = false;
	ListCell   *lc;

	if (!lock_definition())
		return false;
	foreach(lc, tk_load_unfinished_snapshots(d))
	{
		TkSnapshot *snapshot = (TkSnapshot *) lfirst(lc);
		TkPublishers publishers;

		if (snapshot->state != TK_SNAPSHOT_COPYING || (snapshot->number >= number && !all))
			continue;
		tk_find_publishers(d, snapshot->table, &publishers);
		if (!tk_same_publishers((Datum) snapshot->bounds.publishers, publishers.sent))
			tk_request_noticed(d, snapshot->table, TK_REPEAT_AWAY);
		else if (snapshot->number < number && tk_end_snapshot(d, snapshot, TK_ON_FINISH, publishers.published))
		{
			tk_settle_warnings(d, snapshot->table, snapshot->bounds.set, snapshot->fixed_at);
			has_ended = true;
		}
	}
	if (has_ended && tk_is_refilling(d) && tk_load_unfinished_snapshots(d) == NIL)
		tk_end_refill(d);
	return true;
}

/* Reads the WAL from the slot's beginning, so it must not be long. */
static bool
can_list_commits(void)
{
	return GetXLogInsertRecPtr() - MyReplicationSlot->data.restart_lsn <= LISTED_WAL_MAX;
}

/* Returns the set of sent leaves whose rows were left out for want of a topic, and whose tables don't wait any more. */
static List *
list_ended_waits(void)
{
	const TkDefinition *d = tk_pipeline->definition;
	List	   *ended = NIL;
	ListCell   *lc;

	foreach(lc, tk_published_leaves_among(d, tk_list_leaves_without_topic(d)))
	{
		if (tk_find_wait_reason(tk_find_sending(d, lfirst_oid(lc)).root) == NULL)
			ended = lappend_oid(ended, lfirst_oid(lc));
	}
	return ended;
}

/*
 * Asks for the snapshots of these leaves.  With the position at which the stream begins, a snapshot has only the rows
 * that the stream doesn't send.  With Invalid it may repeat some.
 */
static void
end_waits(const List *leaves, XLogRecPtr start)
{
	const ListCell *lc;

	if (leaves == NIL)
		return;
	foreach(lc, leaves)
		tk_end_topic_request(tk_pipeline->definition, lfirst_oid(lc),
							 XLogRecPtrIsInvalid(start) ? TK_REPEAT_WRITERS : TK_REPEAT_NONE);
	if (!XLogRecPtrIsInvalid(start))
		tk_prepare_requested(leaves, start);
	tk_hold_back_at_gate(leaves);
	tk_doubt_later_snapshots();
	tk_review_tables(tk_pipeline->definition, leaves);
	TK_FAILPOINT(TOPIC_FOUND);
}

/* A running worker leaves these requests alone, because it can't tell a dropped table from one that isn't visible yet. */
static void
forget_waits_of_left_tables(void)
{
	const TkDefinition *d = tk_pipeline->definition;
	List	   *leaves = tk_list_leaves_without_topic(d);
	ListCell   *lc;

	foreach(lc, tk_oids_not_in_set(leaves, tk_published_leaves_among(d, leaves)))
		tk_withdraw_topic_request(d, lfirst_oid(lc));
}

void
tk_snapshot_load(XLogRecPtr start)
{
	const TkDefinition *d = tk_pipeline->definition;
	List	   *unfinished;

	context = AllocSetContextCreate(tk_pipeline->context, "transactional_kafka snapshot", ALLOCSET_DEFAULT_SIZES);
	start = Max(start, MyReplicationSlot->data.confirmed_flush);
	tk_transaction_begin();
	pg_atomic_write_u32(&tk_pipeline->entry->copied_table, 0);
	unfinished = list_tables(tk_load_unfinished_snapshots(d), false);
	tk_find_request_file();
	tk_load_sent_events(list_concat(unfinished, tk_locked_request_tables(d)), start);

	/* If a session has locked the definition, finish_tables() and begin_tables() do this later. */
	if (finish_snapshots(tk_current_checkpoint->copied.number, true))
	{
		/* From here on the records of a table that has moved are those of its new options. */
		if (can_list_commits())
			tk_prepare_snapshots(TK_SNAPSHOT_MOVED, start);
		end_waits(list_ended_waits(), can_list_commits() ? start : InvalidXLogRecPtr);
		forget_waits_of_left_tables();
		tk_begin_prepared_snapshots();
	}
	else
		finishing.newest.number = tk_current_checkpoint->copied.number;
	load_tables();
	tk_snapshot_note_ending();
	commit_transaction();
}

void
tk_snapshot_reload(const List *relids)
{
	if (context == NULL)
		return;					/* tk_snapshot_load() reads the snapshots later */
	tk_hold_back_at_gate(tk_tables_below(relids));
	load_tables();
	up_to_date = false;
	awaits_look = true;
	next_look_us = Min(next_look_us, earliest_look_us);
}

/* May something wait until the reader has read what is in the WAL by now? */
static bool
is_close_to_end(void)
{
	return GetXLogInsertRecPtr() - tk_wal_position() <= CLOSE_WAL_MAX;
}

/* Commits the transaction that may have begun snapshots, and then loads them.  Returns "locked". */
static bool
commit_beginnings(bool locked)
{
	commit_transaction();
	if (!locked)
		return false;
	TK_FAILPOINT(SNAPSHOT_BEGUN);
	tk_transaction_begin();
	load_tables();
	commit_transaction();
	return true;
}

/* Begins the snapshots whose time has come.  False: some have to be tried again. */
static bool
begin_tables(void)
{
	static int64 next_us = 0;
	bool		locked;

	if (!tk_has_waiting_snapshots())
		return true;
	if (tk_now_us() < next_us)
		return false;
	next_us = tk_now_us() + DEFINITION_MS * 1000;
	if (!tk_has_due_snapshots())
		return false;
	tk_transaction_begin();
	locked = lock_definition();
	if (locked)
		tk_begin_due_snapshots();
	return commit_beginnings(locked) && !tk_has_waiting_snapshots();
}

bool
tk_snapshot_begin_early(const List *outboxes)
{
	bool		locked;
	const ListCell *lc;

	tk_transaction_begin();
	locked = lock_definition();
	if (locked)
	{
		foreach(lc, outboxes)
			tk_hold_back_at_gate(tk_carry_out_requests(tk_pipeline->definition, lfirst_oid(lc)));
		tk_begin_before_gate(outboxes);
	}
	return commit_beginnings(locked);
}

/* An outbox that was empty when it joined has only rows whose events the stream sends, whatever file has them now. */
static bool
keep_empty_snapshot(TkSnapshot *snapshot, Oid file)
{
	const TkDefinition *d = tk_pipeline->definition;
	TkSnapshotEvent event = {.kind = TK_ON_JOIN_LOCKED,.repetition = snapshot->repetition,.bounds = snapshot->bounds};

	event.bounds.file = file;
	return snapshot->bounds.last_row == 0 && file != snapshot->bounds.file &&
		tk_without_outboxes(d, list_make1_oid(snapshot->table)) == NIL && tk_change_snapshot(d, snapshot, &event);
}

/* One command can rewrite thousands of partitions, so later tables that have another file begin again, too. */
bool
tk_snapshot_begin_again(const TkCopiedTable *table)
{
	const TkDefinition *d = tk_pipeline->definition;
	bool		locked;
	ListCell   *lc;

	if (tk_now_us() < definition_free_us)
		return false;
	tk_transaction_begin();
	locked = lock_definition();
	foreach(lc, locked ? tk_load_unfinished_snapshots(d) : NIL)
	{
		TkSnapshot *snapshot = (TkSnapshot *) lfirst(lc);
		Oid			file = tk_file_of_table(snapshot->table);

		if (snapshot->state != TK_SNAPSHOT_COPYING || snapshot->number < table->number ||
			(snapshot->number > table->number && (file == snapshot->bounds.file || !OidIsValid(file))) ||
			keep_empty_snapshot(snapshot, file))
			continue;
		(void) tk_restart_snapshot(d, snapshot, TK_ON_REQUEST, TK_REPEAT_REWRITE);
		ereport(LOG,
				(errmsg("pipeline \"%s\" begins the copy of table %s again: it was changed as a whole",
						NameStr(tk_pipeline->entry->name), tk_qualified_name(snapshot->table))));
	}
	if (locked)
		load_tables();
	commit_transaction();
	return locked;
}

bool
tk_snapshot_gather(const List *relids)
{
	const TkDefinition *d = tk_pipeline->definition;
	bool		locked;

	if (tk_now_us() < definition_free_us)
		return false;
	tk_transaction_begin();
	locked = lock_definition();
	if (locked)
	{
		TkSnapshotEvent event = {.kind = TK_ON_POSTPONE,.number = tk_find_snapshot_number()};

		for (int i = 0; i < list_length(relids); i++, event.number++)
			(void) tk_change_snapshot(d, tk_load_snapshot(d, list_nth_oid(relids, i)), &event);
		load_tables();
	}
	commit_transaction();
	return locked;
}

void
tk_snapshot_postpone(const TkCopiedTable *table, int64 last)
{
	static int64 number = 0;
	static int64 since_us;
	List	   *alone;

	if (number != table->number)
	{
		number = table->number;
		since_us = tk_now_us();
	}
	if (tk_now_us() - since_us < LOCK_PATIENCE_US ||
		!tk_may_postpone_snapshot(number, &tk_current_checkpoint->copied) || !tk_copies_has_later(last))
		return;
	alone = list_make1_oid(table->relid);
	(void) tk_snapshot_gather(alone);
	list_free(alone);
}

bool
tk_snapshot_cancel(const TkCopiedTable *table)
{
	const TkDefinition *d = tk_pipeline->definition;
	bool		locked;

	tk_transaction_begin();
	locked = lock_definition();
	if (locked)
	{
		(void) tk_end_snapshot(d, tk_load_snapshot(d, table->relid), TK_ON_CANCEL, tk_published_by(d, table->relid));
		load_tables();
	}
	commit_transaction();
	return locked;
}

void
tk_snapshot_finished(const TkCopiedTable *table)
{
	finishing.newest.number = table->number + 1;
	finishing.newest.checkpoint = tk_current_checkpoint->id;
	finishing.newest.horizon = table->horizon;
}

/* Tables whose last rows Kafka has by now are finished. */
static void
finish_tables(void)
{
	static int64 next_us = 0;
	int64		number;
	int64		begun;
	bool		noted;

	if (tk_now_us() < next_us && tk_copies_current() != NULL)
		return;
	number = tk_find_finished(&finishing, (int64) pg_atomic_read_u64(&tk_pipeline->entry->checkpoint_id),
							  tk_current_checkpoint->state == TK_CHECKPOINT_NONE && tk_closing->n == 0,
							  tk_wal_position());
	if (number == 0)
		return;
	begun = tk_thread_cpu_us();
	tk_transaction_begin();
	noted = finish_snapshots(number, false);
	if (noted)
		load_tables();
	commit_transaction();
	if (!noted)
		return;

	/* All tables that are still to come were read, which shall take at most a twentieth of the time. */
	next_us = tk_now_us() + Max(NOTE_US, 20 * (tk_thread_cpu_us() - begun));
	finishing.next.number = 0;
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

	if (unlikely(tk_has_announced()) && tk_is_announcement_void(tk_wal_has_reached_start()))
	{
		tk_transaction_begin();
		load_tables();
		commit_transaction();
	}
	if (tables == NIL)
		return;
	tk_transaction_begin();
	foreach(lc, tables)
	{
		if (tk_has_copy_request(tk_pipeline->definition, lfirst_oid(lc)))
			continue;
		tk_request_later(tk_pipeline->definition, list_make1_oid(lfirst_oid(lc)), TK_REQUEST_COPY, TK_REPEAT_VALUES);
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
	if (!tk_has_requests(tk_pipeline->definition) && list_ended_waits() == NIL)
		return false;
	if (lock_definition())
	{
		tk_hold_back_at_gate(tk_carry_out_requests(tk_pipeline->definition, InvalidOid));
		end_waits(list_ended_waits(), InvalidXLogRecPtr);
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
	int64		spent;
	bool		any = false;

	if (tk_now_us() < next_look_us)
		return;
	tk_copies_forget_ended();
	now = tk_survey_now();
	changes = tk_count_table_changes(tk_pipeline->entry);
	if (up_to_date && changes == seen && !tk_has_announced() && !tk_is_survey_due(now))
	{
		tk_renew_survey(now);
		next_look_us = tk_now_us() + LOOK_US;
		return;
	}
	begun = tk_thread_cpu_us();
	tk_transaction_begin();
	tk_find_request_file();
	any = take_requests();
	any |= tk_pipeline->options->snapshot && request_missing();

	/* A request may have been carried out before it was decoded, or withdrawn. */
	if (tk_has_announced())
		load_tables();
	commit_transaction();
	seen = changes;
	up_to_date = !any;
	awaits_look &= tk_now_us() < definition_free_us;
	spent = tk_thread_cpu_us() - begun;
	earliest_look_us = tk_now_us() + Min(LOOK_US, 50 * spent);
	next_look_us = awaits_look ? earliest_look_us : tk_now_us() + (any ? LOOK_US : Max(LOOK_US, 100 * spent));
}

void
tk_snapshot_serve(long *timeout)
{
	tk_snapshot_note_repeated();
	if (tk_now_us() >= definition_free_us)
	{
		finish_tables();
		look_for_tables();

		/* DDL may have left a request too.  Carrying that request out would repeat a snapshot that began now. */
		if (awaits_look || !begin_tables())
			*timeout = Min(*timeout, DEFINITION_MS);
	}
	if (tk_now_us() < definition_free_us)
		*timeout = Min(*timeout, DEFINITION_MS);
}
