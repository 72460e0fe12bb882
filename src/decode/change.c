/*
 * change.c
 *	  The way of a row from PostgreSQL's tuples to emit/, for the stream and for snapshots.
 *
 * A row is described (relation.c), is read (tuple_reader.c, or pgoutput_reader.c where that can't), gets the TOASTed values
 * that an UPDATE has left alone (missing.c) and is masked (masks.c).  All memory for it is freed before the next one.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "mb/pg_wchar.h"
#include "port/pg_bitutils.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/process.h"
#include "decode/blame.h"
#include "decode/change.h"
#include "decode/compression.h"
#include "decode/copies.h"
#include "decode/invalid_bytes.h"
#include "decode/kept_events.h"
#include "decode/key.h"
#include "decode/key_holders.h"
#include "decode/masks.h"
#include "decode/missing.h"
#include "decode/pgoutput_reader.h"
#include "decode/plugin.h"
#include "decode/retry.h"
#include "decode/sent_events.h"
#include "decode/toasted.h"
#include "decode/unchanged.h"
#include "decode/unknown_values.h"
#include "decode/wanted_rows.h"
#include "emit/logical_message.h"
#include "emit/message.h"
#include "emit/row.h"
#include "emit/skips.h"
#include "emit/transaction.h"
#include "emit/trial.h"
#include "emit/warn.h"
#include "pipelines/definitions.h"
#include "pipelines/repair_queue.h"
#include "protocol/pipeline.h"

static MemoryContext change_context = NULL;
static bool always_pgoutput;
static bool any_bytes;			/* the database's texts needn't be valid in any encoding */

/* The transaction or block in work */
static TkChangeId whole;
static TimestampTz whole_commit_time;
static bool has_begun;			/* emit/ knows of it */

static void
begin_whole(const TkChangeId *id)
{
	if (change_context == NULL)
	{
		change_context = AllocSetContextCreate(tk_pipeline->context, "transactional_kafka change", ALLOCSET_DEFAULT_SIZES);
		always_pgoutput = tk_needs_pgoutput();
		any_bytes = GetDatabaseEncoding() == PG_SQL_ASCII;
	}
	Assert(tk_error_scope.id == NULL);
	whole = *id;
	tk_error_scope.id = &whole;
	tk_error_scope.retry = tk_needs_retry_mode(id);
}

void
tk_begin_changes(TkChangeId id, TimestampTz commit_time)
{
	begin_whole(&id);
	whole_commit_time = commit_time;
	has_begun = false;
}

void
tk_end_changes(XLogRecPtr end_lsn)
{
	if (has_begun)
	{
		MemoryContext caller = MemoryContextSwitchTo(change_context);

		tk_error_scope.emitting = true;
		if (tk_emit_commit(end_lsn))
			tk_copies_sent(whole.xid);
		tk_error_scope.emitting = false;
		MemoryContextSwitchTo(caller);
		MemoryContextReset(change_context);
		tk_reset_key_holders();
	}
	tk_error_scope.id = NULL;
}

bool
tk_begin_block(TkChangeId id)
{
	if (tk_is_skipped(&id))
	{
		if (tk_pass_skipped(&id))
			tk_warn_of_left_out(tk_copies_in_work()->relid, false, "a block of existing rows was skipped");
		return false;
	}
	begin_whole(&id);
	has_begun = true;
	return true;
}

void
tk_end_block(void)
{
	tk_error_scope.id = NULL;
}

/*
 * Tells emit/ of the transaction at its first published change.  That change needn't be one that this process would send,
 * because the transaction itself may have changed the pipeline's definition.
 */
static inline void
begin_emitting(void)
{
	tk_error_scope.emitting = true;
	if (has_begun)
		return;
	tk_emit_begin(whole.xid, whole.commit_lsn, whole_commit_time);
	has_begun = true;
}

static inline void
mask_and_emit(const TkTuples *tuples, const TkChange *change)
{
	TkRowChange row = {tuples->id, tuples->as_snapshot, *change, RelationGetRelid(tuples->relation)};

	if (row.change.relation->masked)
		tk_apply_masks(&row.change);
	row.change.changed = unlikely(tk_has_change_headers(&tk_pipeline->options->layout)) ?
		tk_find_changed_columns(&row.change) : NULL;
	if (unlikely(any_bytes))
		tk_warn_of_invalid_bytes(&row.change, tuples->relation);
	tk_emit_row(&row);
}

/* The change is sent, or changes nothing.  If it has deleted a key that another row holds, that row must follow. */
static pg_noinline void
guard_key(const TkTuples *tuples, const TkTable *table, const TkChange *change)
{
	TkChange	holder;

	tk_check_row_key(table->key_risks, table->relid, change);
	if (table->key_risks->shared && tk_track_key(table, tuples, change, &holder))
		mask_and_emit(tuples, &holder);
}

/* Is the row an event that the snapshot of its outbox could send too?  The change must be one that is sent. */
static inline bool
is_contested_event(const TkTable *table, const TkTuples *tuples)
{
	return table->relation->outbox.routed && tuples->new != NULL && tk_copies_has(table->relid);
}

/* An event without one of its values is wrong for good.  A snapshot sends it later, or there is a warning. */
static pg_noinline void
emit_contested_event(const TkTuples *tuples, const TkTable *table, const TkChange *change)
{
	for (int i = 0; i < change->relation->ncolumns; i++)
	{
		if (tk_records_lack(change, i))
			return;
	}
	tk_begin_kept_event(table->relid);
	mask_and_emit(tuples, change);
	tk_end_kept_event(tuples);
	tk_note_sent_event(table, tuples);
}

static inline void
note_if_unkeyed(const TkTable *table, const TkTuples *tuples)
{
	if (unlikely(table->unkeyed != 0) && (table->unkeyed & tk_operation_bit(tuples->operation)) != 0)
		tk_note_unkeyed_change(table->relation->relid, tuples->new == NULL || tuples->old != NULL);
}

/* Both readers end here. */
static inline void
emit_change(const TkTuples *tuples, const TkTable *table, const TkChange *change)
{
	if (unlikely(tuples->unknown != NULL) && tk_deletes_unknown_key(tuples, change))
		return;
	begin_emitting();
	if (unlikely(tuples->unknown != NULL))
		change = tk_mark_unknown_values(table, tuples, change);
	if ((table->sent & tk_operation_bit(change->operation)) != 0)
	{
		bool		unchanged = unlikely(tk_pipeline->options->skip_unchanged) && tk_changes_nothing(tuples, change);
		TkChange	completed;

		if (unlikely(tk_may_lack_values(tuples)) && !unchanged)
		{
			completed = *change;
			tk_add_missing_values(table, tuples, &completed);
			change = &completed;
		}
		if (unlikely(is_contested_event(table, tuples)))
			emit_contested_event(tuples, table, change);
		else if (!unchanged && !tuples->is_sent)
			mask_and_emit(tuples, change);
		if (unlikely(table->key_risks != NULL))
			guard_key(tuples, table, change);
		if (unlikely(table->remasked) && tuples->new != NULL)
			tk_note_remasked_row(table->relation, table->serial);
	}
	else
		note_if_unkeyed(table, tuples);
	tk_error_scope.emitting = false;
}

/*
 * A snapshot leaves out rows that were updated since it began, because the stream sends their new versions.  If the stream
 * sends no updates, it must send such a row in the snapshot's place.  Returns true in this case.
 */
static inline bool
replaces_snapshot(const TkTable *table, const TkTuples *tuples)
{
	return ((table->sent & TK_OP_UPDATE) == 0 || tuples->left_out) && table->relation != NULL &&
		tk_copies_has(table->relid);
}

/*
 * Such a row must be whole.  A supplied snapshot has updated rows too, unless they have moved to a range that was read.
 * Only its snapshot knows which events an outbox has sent.
 */
static pg_noinline void
leave_to_supply(const TkTable *table, const TkTuples *tuples)
{
	if (tuples->old != NULL && (table->relation->outbox.routed || !tk_note_wanted_row(tuples)))
		(void) tk_copies_repeat(table->relid);
}

static void
read_by_pgoutput(const TkTable *table, const TkTuples *tuples)
{
	int			choice = table->choice;

	/* Only the other plugin knows the table that it sends, whose publications may disagree. */
	if (tk_has_other_plugin() && tk_error_scope.retry && tk_pipeline->definition->publication == NULL)
		choice = pg_rightmost_one_pos32(tk_operation_bit(tuples->operation));
	tk_read_by_pgoutput(tuples, choice, emit_change);
}

/* Is there a record for the change, by the pipeline's definition? */
static inline bool
is_sent(const TkTable *table, const TkTuples *tuples)
{
	if ((table->sent & tk_operation_bit(tuples->operation)) == 0)
		return false;
	if (tuples->operation == TK_TRUNCATE)
		return table->relation->relid == table->relid;	/* only that of a root is one of all its rows */
	return tuples->new != NULL || tuples->old != NULL;
}

/*
 * PostgreSQL logs no key for the DELETE of a child without a replica identity.  The warning child_identity ends when the
 * child gets one, so another warning must have the keys deleted then.
 */
static pg_noinline void
warn_of_keyless_delete(const TkTable *table, const TkTuples *tuples)
{
	if ((table->sent & TK_OP_DELETE) != 0 && table->relation->relid != table->relid && table->relation->nkeys > 0 &&
		!tuples->relation->rd_rel->relispartition && !tk_is_warning_noted(TK_WARNING_KEY_MISSING, table->relid))
		tk_warn_later(TK_WARNING_KEY_MISSING, table->relid,
					  psprintf("a DELETE of table %s was not sent, because the table had no replica identity",
							   tk_qualified_name(table->relid)), NULL);
}

static inline TkFilterVerdict
apply_filter(const TkTable *table, const TkTuples *tuples, bool sent)
{
	if (likely(!table->filtered))
		return TK_FILTER_PASSES;
	if (table->filter == NULL || !sent || tuples->operation == TK_TRUNCATE)
		return TK_FILTER_UNDECIDED;
	return tk_apply_row_filter(table->filter, tuples->relation, tuples->old, tuples->new);
}

static inline void
decode_row(TkTuples *tuples)
{
	const TkTable *table = tk_get_table(tuples->relation, tk_operation_bit(tuples->operation));
	bool		sent;
	TkFilterVerdict verdict;
	TkChange	change;

	note_if_unkeyed(table, tuples);
	if (tuples->operation == TK_UPDATE && unlikely(replaces_snapshot(table, tuples)))
	{
		if (tk_can_be_supplied(tuples))
		{
			leave_to_supply(table, tuples);
			return;
		}
		tuples->operation = TK_INSERT;
		tuples->as_snapshot = true;
		tuples->replaced = tuples->old;
		tuples->old = NULL;
		tuples->id.op = 'c';
		table = tk_get_table(tuples->relation, TK_OP_INSERT);
	}
	else if (unlikely(tuples->left_out))
		return;
	if (unlikely(tuples->may_move || table->holds_batches) && tk_follow_compression(table, tuples))
		return;
	tk_review_key_holders(table);
	sent = is_sent(table, tuples);
	if (unlikely(!sent) && tuples->operation == TK_DELETE)
		warn_of_keyless_delete(table, tuples);

	/* An existing row needs its TOASTed values now.  So does a row filter for inserts, which may name any column. */
	if (tuples->new != NULL && HeapTupleHasExternal(tuples->new) &&
		(tuples->id.op == 'r' || (tuples->as_snapshot && (table->filtered || tk_has_other_plugin()))) &&
		(sent || (tk_has_other_plugin() && table->published == 0)))
		tuples->new = tk_add_toasted(table, tuples);
	if (sent && unlikely(is_contested_event(table, tuples)) && tk_skip_sent_event(table, tuples))
		return;

	verdict = unlikely(always_pgoutput) ? TK_FILTER_UNDECIDED : apply_filter(table, tuples, sent);
	if (verdict == TK_FILTER_HIDES)
		return;
	if (verdict == TK_FILTER_UNDECIDED)
		read_by_pgoutput(table, tuples);
	else if (!sent)
	{
		if ((table->published & tk_operation_bit(tuples->operation)) != 0)
			begin_emitting();
		tk_error_scope.emitting = false;
	}
	else if (tuples->operation == TK_TRUNCATE)
	{
		TkChange	truncation = {.operation = TK_TRUNCATE,.relation = table->relation,.lsn = tuples->lsn};

		emit_change(tuples, table, &truncation);
	}
	else if (likely(tk_read_tuples(table, tuples, &change)))
		emit_change(tuples, table, &change);
	else
		read_by_pgoutput(table, tuples);
}

static bool
try_row(void *original)
{
	TkTuples	tuples = *(const TkTuples *) original;

	decode_row(&tuples);
	return false;
}

/* What can be found out about a change that can't be decoded */
typedef struct Remains
{
	const TkTuples *tuples;
	bool		unwanted;
	TkRowChange row;
} Remains;

static bool
try_key(void *arg)
{
	Remains    *remains = (Remains *) arg;
	const TkTuples *tuples = remains->tuples;
	const TkTable *table = tk_get_table(tuples->relation, tk_operation_bit(tuples->operation));
	TkChange	change;

	remains->unwanted = !is_sent(table, tuples) && (table->published != 0 || !tk_has_other_plugin()) &&
		!(tuples->operation == TK_UPDATE && replaces_snapshot(table, tuples));

	/* Another plugin may send the row as that of a table with other masks. */
	if (table->relation == NULL || table->relation->plan == NULL || (tk_has_other_plugin() && tk_has_masks()) ||
		!tk_read_key(table, tuples, &change))
		return false;
	if (change.relation->masked)
		tk_apply_masks(&change);
	remains->row.change = change;
	return false;
}

static void
give_up_row(const TkTuples *tuples, const ErrorData *error)
{
	Remains		remains = {.tuples = tuples,.row.id = tuples->id};
	char		message[TK_REASON_MAX]; /* cut, because it may repeat a value of any length */
	const char *column = tk_blame_column(tuples, error->sqlerrcode);

	tk_extend_retry_mode();
	tk_doubt_key_holders(tuples);
	tk_copy_text(message, sizeof(message), tk_mask_error(error));
	(void) tk_try_decoding(try_key, &remains);
	begin_emitting();
	if (!remains.unwanted)
		tk_emit_undecodable(&remains.row, RelationGetRelid(tuples->relation),
							tk_to_utf8(get_namespace_name(RelationGetNamespace(tuples->relation))),
							tk_to_utf8(RelationGetRelationName(tuples->relation)),
							column != NULL ? psprintf("column \"%s\": %s", column, tk_to_utf8(message)) :
							tk_to_utf8(message));
	tk_error_scope.emitting = false;
}

static pg_noinline void
retry_row(TkTuples *tuples)
{
	ErrorData  *error;

	if (tk_try_decoding(try_row, tuples) == NULL)
		return;
	MemoryContextReset(change_context);
	error = tk_try_decoding(try_row, tuples);
	if (error != NULL && tk_forgo_values(&tuples->id))
	{
		tk_extend_retry_mode();
		MemoryContextReset(change_context);
		error = tk_try_decoding(try_row, tuples);
	}
	if (error != NULL)
		give_up_row(tuples, error);
}

void
tk_decode_row(TkTuples *tuples)
{
	MemoryContext caller;

	Assert(tk_error_scope.id == &whole && tuples->id.commit_lsn == whole.commit_lsn);
	caller = MemoryContextSwitchTo(change_context);
	tk_refresh_masks();
	if (unlikely(tk_is_skipped(&tuples->id)))
	{
		tk_doubt_key_holders(tuples);
		if (tk_pass_skipped(&tuples->id))
			tk_warn_of_left_out(RelationGetRelid(tuples->relation), tuples->new == NULL || tuples->old != NULL,
								"it was skipped");
	}
	else if (unlikely(tk_error_scope.retry))
		retry_row(tuples);
	else
		decode_row(tuples);
	MemoryContextSwitchTo(caller);
	MemoryContextReset(change_context);
}

typedef struct Run
{
	TkTuples   *next;
	TkTuples   *end;
} Run;

static bool
try_run(void *arg)
{
	Run		   *run = (Run *) arg;

	MemoryContextSwitchTo(change_context);
	for (; run->next < run->end; run->next++)
	{
		tk_refresh_masks();
		(void) try_row(run->next);
		MemoryContextReset(change_context);
	}
	return false;
}

/* A subtransaction costs about as much as a row.  So mended rows share one, and only a row that fails gets its own. */
void
tk_decode_rows(TkTuples *rows, int n)
{
	Run			run = {rows, rows + n};

	while (run.next < run.end)
	{
		if (tk_is_mended(&whole))
		{
			ErrorData  *error = tk_try_decoding(try_run, &run);

			if (error == NULL)
				return;
			FreeErrorData(error);
			MemoryContextReset(change_context);
		}
		tk_decode_row(run.next++);
	}
}

void
tk_decode_message(TkChangeId id, const char *content, Size size)
{
	MemoryContext caller;

	if (tk_is_skipped(&id))
		return;
	caller = MemoryContextSwitchTo(change_context);
	begin_emitting();
	if (tk_is_logical_message(&id))
		tk_emit_logical_message(&id, tk_unwrap_message(content, size));
	else
		tk_emit_message(&id, content, size);
	tk_error_scope.emitting = false;
	MemoryContextSwitchTo(caller);
	MemoryContextReset(change_context);
}
