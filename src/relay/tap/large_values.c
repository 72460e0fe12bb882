/*
 * large_values.c
 *	  Completes the UPDATE of a table that isn't stored with the TOASTed values that it has left unchanged.
 *
 * pgoutput only marks such a value, so the relay can read only the value that the row has at the source now.  The tap
 * looks ahead in the stream, and gathers a "batch" of such UPDATEs.  One read serves all of a table's UPDATEs in it.
 *
 * The value that was read is "exact" if no change has replaced it between the UPDATE and the read.  The queue proves
 * that if it has all those changes (later_changes.c), and if the table has its old file, because no change tells of a
 * rewrite.  The queue has all those changes in two cases:
 *
 * 1. The row's xmin is the UPDATE's transaction, and the queue has the rest of that transaction, which has not
 *    migrated the table.
 * 2. The queue has all transactions that the read has seen, and none of them has migrated the table.
 *
 * Any other value may be a later one.  The change says so, and each pipeline decides whether it takes such a value
 * (../../decode/missing.c).  The change that has replaced the value follows in the stream, so a topic ends up right.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "libpq/pqformat.h"
#include "storage/sinval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "base/clock.h"
#include "base/subtransaction.h"
#include "masks/sent_columns.h"
#include "own_catalog/relatives.h"
#include "pipelines/gate.h"
#include "pipelines/supplied.h"
#include "publishing/sent_table.h"
#include "relay/formulas.h"
#include "relay/ranges/applied.h"
#include "relay/tap/large_values.h"
#include "relay/tap/later_changes.h"
#include "relay/tap/upstream.h"
#include "relay/tap/value_reads.h"
#include "tables/column_masks.h"
#include "topics/compaction.h"

/* A batch has at most so many UPDATEs, among so many bytes of the stream. */
#define BATCH_UPDATES 1000
#define BATCH_BYTES (1024 * 1024)

/* A further read first forgets the earlier ones if they take more memory than this. */
#define READS_BYTES ((Size) 32 * 1024 * 1024)

/* A row goes without its values if their text is longer than this. */
#define ROW_BYTES ((Size) 128 * 1024 * 1024)

/* How long an UPDATE waits for the stream to reach the position of its read */
#define PROOF_MS 20

/*
 * Lists the name and the source's number of each column, and the table's file.  The list is empty while the table is in
 * doubt and its description was inferred from a Relation message, because the numbers may then be guesses.  A refill, as
 * after a lost disk, is no such doubt.
 */
#define LIST_COLUMNS \
	"SELECT c ->> 'name', c ->> 'number', description ->> 'file' " \
	"FROM kafka.relay_table, jsonb_array_elements(description -> 'columns') c " \
	"WHERE \"table\" = $1::oid AND (doubt IS NULL OR doubt_kind <= 'refill' OR NOT description ? 'reading')"

/* A read for the UPDATEs of one table */
typedef struct Read
{
	TkValueRead at_source;
	const TkStreamedChange *change; /* only during the read */
	TkTextRows	columns;		/* of LIST_COLUMNS */
	Bitmapset  *read_columns;	/* the copy's columns whose values the result has, in that order */
	List	   *updates;		/* of Update: those that it was made for */
	int64		proof_ends_us;
} Read;

typedef struct Update
{
	TkQueuePlace place;
	TkUpdateMessage message;
	int			key_place;		/* of its key among those of the read, from 1 */
	Read	   *read;			/* NULL: it has had none */
	int			row;			/* in the read's result; -1: the source has no row with the key */
} Update;

static MemoryContext batch_context = NULL;
static MemoryContext reads_context = NULL;
static List *batch = NIL;		/* of Update */
static int	present = 0;		/* the index of the UPDATE that the worker applies */

/* ----------------------------------------------------------------
 * Which values are needed
 * ----------------------------------------------------------------
 */

/* An outbox makes no event of an UPDATE. */
static bool
sends_unchanged_values(const TkSentTable *sent, Oid copy)
{
	TkToastMode mode = sent->options->toast;

	return (sent->operations & TK_OP_UPDATE) != 0 && !sent->entry->outbox && tk_sends_rows_of(sent, copy) &&
		(mode == TK_TOAST_FETCH || (mode == TK_TOAST_BY_TOPIC && tk_is_known_as_compacted(sent)));
}

static const List *
list_formulas(const TkStreamedTable *table)
{
	return table->computed != NULL ? table->computed->formulas : NIL;
}

/* A column that the relay computes needs its inputs, even if no pipeline sends these. */
static Bitmapset *
add_inputs(const TkStreamedTable *table, Bitmapset *needed)
{
	const ListCell *lc;

	foreach(lc, list_formulas(table))
	{
		const TkFormula *formula = lfirst(lc);
		const ListCell *input;

		foreach(input, bms_is_member(formula->column, needed) ? formula->inputs : NIL)
			needed = bms_add_member(needed, lfirst_int(input));
	}
	return needed;
}

static void
find_needed_columns(TkStreamedTable *table)
{
	MemoryContext caller = CurrentMemoryContext;
	Bitmapset  *needed = NULL;
	Privileged	saved;
	ListCell   *lc;

	tk_begin_section(&saved);
	foreach(lc, tk_find_sent_by_any(tk_tables_above(list_make1_oid(table->copy))))
	{
		const TkSentTable *sent = lfirst(lc);
		ListCell   *cell;

		if (!sends_unchanged_values(sent, table->copy))
			continue;
		foreach(cell, tk_decide_sent_columns(sent->d, sent->relid, sent->entry))
		{
			const TkColumnMask *column = lfirst(cell);

			if (column->mask == NULL || column->mask->kind != TK_MASK_OMIT)
				needed = bms_add_member(needed, Max(get_attnum(table->copy, column->name), 0));
		}
	}
	needed = add_inputs(table, needed);
	bms_free(table->needed);
	MemoryContextSwitchTo(TopMemoryContext);
	table->needed = bms_copy(needed);
	tk_end_section(&saved);
	MemoryContextSwitchTo(caller);
}

bool
tk_needs_large_values(const TkStreamedChange *change)
{
	TkStreamedTable *table = change->table;
	uint64		state[lengthof(table->needed_in)];

	if (likely(change->unknown == NULL) || change->kind != LOGICAL_REP_MSG_UPDATE || !table->is_supplied ||
		table->uncertain != NULL || !tk_may_read_values(table->id))
		return false;
	state[0] = table->generation;
	state[1] = SharedInvalidMessageCounter;
	state[2] = tk_definitions_version();
	if (memcmp(state, table->needed_in, sizeof(state)) != 0)
		find_needed_columns(table);
	memcpy(table->needed_in, state, sizeof(state));
	return bms_overlap(change->unknown, table->needed);
}

/* ----------------------------------------------------------------
 * The batch and its reads
 * ----------------------------------------------------------------
 */

static void
forget_batch(void)
{
	MemoryContextReset(batch_context);
	MemoryContextReset(reads_context);
	batch = NIL;
	present = 0;
}

void
tk_tidy_large_values(void)
{
	if (batch_context == NULL || !tk_is_queue_empty())
		return;
	forget_batch();
	tk_forget_later_changes();
	tk_close_idle_value_reader();
}

/*
 * Makes a batch of the queued UPDATEs.  It ends before a Relation message, after which the places of a table's columns
 * may be others.  Returns whether it has room for UPDATEs that are still to come.
 */
static bool
fill_batch(void)
{
	TkQueuePlace next = tk_taken_place;
	MemoryContext caller;
	TkStreamMessage message;
	bool		has_room = false;

	forget_batch();
	caller = MemoryContextSwitchTo(batch_context);
	while (list_length(batch) < BATCH_UPDATES && next - tk_taken_place < BATCH_BYTES)
	{
		Update		update = {.place = next};
		StringInfoData body = {0};
		char		kind;

		has_room = !tk_peek_queued(&next, &message);
		if (has_room || (kind = tk_open_message(message, &body)) == LOGICAL_REP_MSG_RELATION)
			break;
		if (kind == LOGICAL_REP_MSG_UPDATE)
			tk_read_update_message(body, &update.message);
		if (tk_list_lacking_places(&update.message) != NULL)
			batch = lappend(batch, memcpy(palloc(sizeof(Update)), &update, sizeof(Update)));
		pfree(message.data);
	}
	MemoryContextSwitchTo(caller);
	return has_room;
}

/* A read costs the source the same for one row as for many.  So soon after a read, a small batch waits for more. */
static void
gather_batch(void)
{
	if (batch_context == NULL)
	{
		batch_context = AllocSetContextCreate(TopMemoryContext, "relay batch", ALLOCSET_DEFAULT_SIZES);
		reads_context = AllocSetContextCreate(TopMemoryContext, "relay values", ALLOCSET_DEFAULT_SIZES);
	}
	(void) tk_queue_more(0);
	if (!fill_batch() || tk_ms_until(tk_get_next_value_read()) == 0)
		return;
	while (tk_queue_more(tk_get_next_value_read()) && tk_ms_until(tk_get_next_value_read()) > 0)
		continue;
	(void) fill_batch();
}

/* Returns the UPDATE that the worker applies, or NULL if its message lacks no value. */
static Update *
find_present_update(void)
{
	Update	   *update;

	while (present < list_length(batch) && ((const Update *) list_nth(batch, present))->place < tk_taken_place)
		present++;
	if (present == list_length(batch))
		gather_batch();
	update = present < list_length(batch) ? list_nth(batch, present) : NULL;
	return update != NULL && update->place == tk_taken_place ? update : NULL;
}

static int
find_place(const TkStreamedChange *change, int column)
{
	return column > 0 ? change->map->attrmap->attnums[column - 1] : -1;
}

/* Returns the copy's column for a row of LIST_COLUMNS. */
static int
find_column(const Read *read, int row)
{
	return get_attnum(read->change->table->copy, tk_text_at(read->columns, row, 0));
}

/* Returns the key of the UPDATE's new row as the text of an array, or NULL if the message lacks a part of it. */
static char *
print_key(const Update *update, const List *places)
{
	StringInfo	key = makeStringInfo();
	const ListCell *lc;

	foreach(lc, places)
	{
		const char *text = tk_find_new_text(&update->message, lfirst_int(lc));

		if (text == NULL)
			return NULL;
		tk_append_key_part(key, text);
	}
	appendStringInfoChar(key, '}');
	return key->data;
}

/* Returns NIL unless the key is the replica identity, by which later_changes.c follows a row. */
static List *
list_key_places(const Read *read, const List *numbers)
{
	const Bitmapset *identity = read->change->map->remoterel.attkeys;
	List	   *places = NIL;
	const ListCell *lc;

	foreach(lc, numbers)
	{
		int			place = -1;

		for (int i = 0; i < read->columns.nrows; i++)
		{
			if (tk_int_at(read->columns, i, 1) == lfirst_int(lc))
				place = find_place(read->change, find_column(read, i));
		}
		if (place < 0 || !bms_is_member(place, identity))
			return NIL;
		places = lappend_int(places, place);
	}
	return list_length(places) == bms_num_members(identity) ? places : NIL;
}

/* Returns the keys of the read's UPDATEs, each key once, and tells each UPDATE the place of its key. */
static const char *
print_keys(const List *numbers, void *arg)
{
	const Read *read = (const Read *) arg;
	const List *places = list_key_places(read, numbers);
	StringInfo	text = makeStringInfo();
	char	  **keys = palloc(list_length(read->updates) * sizeof(char *));
	int			nkeys = 0;
	ListCell   *lc;

	foreach(lc, read->updates)
	{
		Update	   *update = lfirst(lc);

		if (places == NIL || (keys[nkeys] = print_key(update, places)) == NULL)
			return NULL;
		for (update->key_place = 1; strcmp(keys[update->key_place - 1], keys[nkeys]) != 0;)
			update->key_place++;
		if (update->key_place <= nkeys)
			continue;
		appendStringInfo(text, "%c%s", nkeys == 0 ? '{' : ',', keys[nkeys]);
		nkeys++;
	}
	appendStringInfoChar(text, '}');
	return text->data;
}

/* Gives the read the batch's remaining UPDATEs of its table, and the needed columns that these lack. */
static void
choose_updates(Read *read)
{
	const TkStreamedTable *table = read->change->table;
	ListCell   *lc;

	for_each_from(lc, batch, present)
	{
		Update	   *update = lfirst(lc);
		const Bitmapset *lacking = update->message.table == table->id ? tk_list_lacking_places(&update->message) : NULL;
		bool		is_chosen = false;

		for (int column = -1; lacking != NULL && (column = bms_next_member(table->needed, column)) >= 0;)
		{
			int			place = find_place(read->change, column);

			if (place < 0 || !bms_is_member(place, lacking))
				continue;
			read->read_columns = bms_add_member(read->read_columns, column);
			is_chosen = true;
		}
		if (is_chosen)
			read->updates = lappend(read->updates, update);
	}
}

/* Returns the source's numbers of the read's columns as a JSON array, or NULL if one isn't known. */
static const char *
print_numbers(const Read *read)
{
	StringInfo	text = makeStringInfo();

	for (int column = -1; (column = bms_next_member(read->read_columns, column)) >= 0;)
	{
		int			row = 0;

		while (row < read->columns.nrows && find_column(read, row) != column)
			row++;
		if (row == read->columns.nrows)
			return NULL;
		appendStringInfo(text, "%c%s", text->len == 0 ? '[' : ',', tk_text_at(read->columns, row, 1));
	}
	return text->len > 0 ? psprintf("%s]", text->data) : NULL;
}

/* An UPDATE whose row was beyond the read's limit of bytes gets a later read. */
static void
distribute_rows(Read *read)
{
	TkTextRows	rows = read->at_source.rows;
	int		   *row_of_key = palloc0((list_length(read->updates) + 1) * sizeof(int));
	ListCell   *lc;

	for (int row = 0; row < rows.nrows; row++)
		row_of_key[Min((uint64) tk_int_at(rows, row, TK_VALUES_PLACE), (uint64) list_length(read->updates))] = row + 1;
	foreach(lc, read->updates)
	{
		Update	   *update = lfirst(lc);

		update->row = row_of_key[update->key_place] - 1;
		update->read = update->row < 0 || tk_bool_at(rows, update->row, TK_VALUES_IS_READ) ? read : NULL;
	}
}

static void
forget_reads(void)
{
	ListCell   *lc;

	foreach(lc, batch)
		((Update *) lfirst(lc))->read = NULL;
	MemoryContextReset(reads_context);
}

static void
read_for_table(const TkStreamedChange *change)
{
	MemoryContext caller;
	Read	   *read;

	if (MemoryContextMemAllocated(reads_context, true) > READS_BYTES)
		forget_reads();
	caller = MemoryContextSwitchTo(reads_context);
	read = palloc0(sizeof(Read));
	read->change = change;
	read->columns = tk_relay_query(LIST_COLUMNS, TK_ARGS(psprintf("%u", change->table->copy)));
	choose_updates(read);
	read->at_source = (TkValueRead)
	{
		.table = change->table->id,.columns = print_numbers(read),.print_keys = print_keys,.arg = read
	};
	if (read->at_source.columns != NULL && tk_read_values(&read->at_source))
		distribute_rows(read);
	read->proof_ends_us = tk_deadline_in(PROOF_MS);
	MemoryContextSwitchTo(caller);
}

/* ----------------------------------------------------------------
 * The values of one UPDATE
 * ----------------------------------------------------------------
 */

static bool
has_described_file(const Read *read)
{
	return read->at_source.file == (Oid) tk_int_at(read->columns, 0, 2);
}

/* An adopted slot's backlog is older than the described file, so there only the row's xmin can rule out a rewrite. */
static bool
has_exact_values(const Update *update)
{
	const Read *read = update->read;
	bool		is_own_version = tk_int_at(read->at_source.rows, update->row, TK_VALUES_WRITER) == tk_streamed_xid;

	if (!has_described_file(read) || (tk_is_backlog && !is_own_version))
		return false;
	for (;;)
	{
		TkLaterChanges later = tk_find_later_changes(&update->message);

		if (later.has_replaced || later.has_own_migration || !later.has_commit)
			return false;
		if (is_own_version || (!later.has_migration && later.complete_until >= read->at_source.position))
			return true;
		if (later.has_migration || tk_ms_until(read->proof_ends_us) == 0 || !tk_queue_more(read->proof_ends_us))
			return false;
	}
}

typedef struct Filling
{
	TkStreamedChange *change;
	const Update *update;
} Filling;

static bool
fill_row(void *arg)
{
	TkStreamedChange *change = ((const Filling *) arg)->change;
	const Update *update = ((const Filling *) arg)->update;
	TupleDesc	columns = RelationGetDescr(change->copy);
	Datum	   *values = palloc(columns->natts * sizeof(Datum));
	bool	   *nulls = palloc(columns->natts * sizeof(bool));
	int			place = TK_VALUES_FIRST;
	Size		size = 0;
	Bitmapset  *lacking = bms_copy(change->unknown);
	const ListCell *lc;

	heap_deform_tuple(change->new, columns, values, nulls);
	for (int column = -1; (column = bms_next_member(update->read->read_columns, column)) >= 0; place++)
	{
		char	   *text = tk_text_at(update->read->at_source.rows, update->row, place);

		if (text == NULL || !bms_is_member(column, change->unknown) || (size += strlen(text)) > ROW_BYTES)
			continue;
		values[column - 1] = tk_read_streamed_value(TupleDescAttr(columns, column - 1), text);
		nulls[column - 1] = false;
		lacking = bms_del_member(lacking, column);
	}
	foreach(lc, list_formulas(change->table))
	{
		const TkFormula *formula = lfirst(lc);

		if (bms_is_member(formula->column, lacking) && !bms_overlap_list(lacking, formula->inputs) &&
			tk_compute_column(formula, values, nulls))
			lacking = bms_del_member(lacking, formula->column);
	}
	change->new = heap_form_tuple(columns, values, nulls);
	change->read = bms_difference(change->unknown, lacking);
	return true;
}

static bool
lacks_only_builtin_types(const TkStreamedChange *change)
{
	for (int column = -1; (column = bms_next_member(change->unknown, column)) >= 0;)
	{
		if (TupleDescAttr(RelationGetDescr(change->copy), column - 1)->atttypid >= FirstGenbkiObjectId)
			return false;
	}
	return true;
}

/*
 * The source prints a value by today's type.  So the copy may refuse it after a rewrite, or after a change of a user's
 * type, such as a new label of an enum.  The UPDATE then goes without its values.
 */
void
tk_add_large_values(TkStreamedChange *change)
{
	Update	   *update = find_present_update();
	Filling		filling = {change, update};

	if (update == NULL)
		return;
	if (update->read != NULL && !tk_sees_transaction(update->read->at_source.seen, tk_streamed_xid))
		update->read = NULL;
	if (update->read == NULL)
		read_for_table(change);
	if (update->read == NULL || update->row < 0)
		return;
	change->has_later_values = !has_exact_values(update);
	if (!change->has_later_values && lacks_only_builtin_types(change))
		(void) fill_row(&filling);
	else
		(void) tk_try_subtransaction(fill_row, &filling);
}
