/*
 * missing.c
 *	  Completes a change with the TOASTed values that its UPDATE has left alone.
 *
 * Such a value is needed if no earlier record has it: the row has a new key, or its snapshot is still to come and will
 * leave the new version to the stream.  It is then a part of the record like any other.
 *
 * Otherwise it is an extra, which lets the record replace the earlier one.  "toast": "placeholder" does without extras,
 * and "by_topic" has them only for a compacted topic, where the earlier record goes.
 * An extra never keeps a record from being sent.  It is left out if the record would be too large with it, if the
 * format has no form for it, or if it can't be decoded.
 *
 * A relay that doesn't store the table reads such values at its source (../relay/tap/large_values.c).  They never
 * stop the pipeline, and so are extras unless they can be cut.  If the relay has no value, or one that the pipeline
 * can't take, the whole row follows later (wanted_rows.c).
 *
 * All this happens after either reader, so it costs nothing for a row that a filter leaves out, and before the masks.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "base/clock.h"
#include "base/process.h"
#include "decode/attribute.h"
#include "decode/copies.h"
#include "decode/masks.h"
#include "decode/missing.h"
#include "decode/retry.h"
#include "decode/toasted.h"
#include "decode/unknown_values.h"
#include "decode/wanted_rows.h"
#include "emit/topics.h"
#include "emit/trial.h"
#include "emit/warn.h"
#include "own_catalog/copy_marks.h"
#include "protocol/pipeline.h"
#include "registry/stats.h"

/* No more than this is read of a row's extras.  It bounds the memory for values that masks make small. */
#define EXTRAS_MAX ((Size) 128 * 1024 * 1024)

/* A record takes at least this part of what a value takes in memory, such as an array of small bigints. */
#define SHRINKAGE 8

typedef struct Gap
{
	int			column;
	Datum		pointer;
	bool		is_relayed;		/* "pointer" is the value itself, which a relay has read at its source */
	bool		is_null;		/* such a value is null, as a generated one may be */
	Size		size;			/* of the value without compression */
	TkMiss		miss;
} Gap;

/* The latest change for which extras were read, and whether it is to go without them */
static TkChangeId extras_of;
static bool forgone = false;

static int
compare_sizes(const ListCell *a, const ListCell *b)
{
	const Gap  *x = (const Gap *) lfirst(a);
	const Gap  *y = (const Gap *) lfirst(b);

	return x->size < y->size ? -1 : x->size > y->size ? 1 : x->column - y->column;
}

Datum
tk_find_pointer(const TkTable *table, const TkTuples *tuples, int column)
{
	static char nowhere[TOAST_POINTER_SIZE];
	bool		isnull;
	Datum		pointer = tk_get_attribute(table, column, tuples->relation, tuples->new, &isnull);

	if (tuples->unknown != NULL && tk_is_unknown_value(table, tuples, column))
	{
		SET_VARTAG_EXTERNAL(nowhere, VARTAG_ONDISK);
		return PointerGetDatum(nowhere);
	}
	if (isnull || !VARATT_IS_EXTERNAL_ONDISK(DatumGetPointer(pointer)))
		elog(ERROR, "column %d of relation %u is unchanged, but not in TOAST", table->relation->columns[column].number,
			 table->relation->relid);
	return pointer;
}

/* Returns the values that the records would lack, the smallest first.  tuples: NULL if they have their pointers. */
static List *
find_gaps(const TkTable *table, const TkTuples *tuples, const TkChange *change)
{
	List	   *gaps = NIL;

	for (int i = 0; i < change->relation->ncolumns; i++)
	{
		Gap		   *gap;

		if (!tk_records_lack(change, i))
			continue;
		gap = palloc0(sizeof(Gap));
		gap->column = i;
		gap->pointer = tuples != NULL ? tk_find_pointer(table, tuples, i) : PointerGetDatum(change->new[i].data);
		gap->size = toast_raw_datum_size(gap->pointer);
		gaps = lappend(gaps, gap);
	}
	list_sort(gaps, compare_sizes);
	return gaps;
}

/*
 * A value may be that of a later change.  That change may have made the row fail a filter, which must then hold the
 * value back.  And a consumer that goes by watermarks must not get a value before its transaction.
 *
 * A lost pipeline may have sent the change without its values, so then the whole row is asked for.
 */
static bool
may_take_relayed(const TkTable *table, const TkTuples *tuples, const TkRowChange *row)
{
	return tk_can_be_supplied(tuples) && !tuples->is_sent && tk_route_of_row(row) != NULL &&
		((tuples->unknown->flags & TK_HAS_LATER_VALUES) == 0 ||
		 (!table->filtered && tk_pipeline->options->watermark_interval == 0));
}

/* Gives the gaps the values that a relay has read.  Returns false, and gives none, unless it has read them all. */
static bool
take_relayed(const TkTable *table, const TkTuples *tuples, List *gaps)
{
	ListCell   *lc;

	foreach(lc, gaps)
	{
		if (!tk_is_relayed_value(table, tuples, ((const Gap *) lfirst(lc))->column))
			return false;
	}
	foreach(lc, gaps)
	{
		Gap		   *gap = (Gap *) lfirst(lc);

		gap->pointer = tk_get_attribute(table, gap->column, tuples->relation, tuples->new, &gap->is_null);
		gap->is_relayed = true;
		if (!gap->is_null &&
			TupleDescAttr(RelationGetDescr(tuples->relation), table->attributes[gap->column])->attlen == -1)
			gap->size = toast_raw_datum_size(gap->pointer);
	}
	list_sort(gaps, compare_sizes);
	return true;
}

static const bool *
mark_later_columns(const TkChange *change, const List *gaps)
{
	bool	   *later = palloc0(change->relation->ncolumns * sizeof(bool));
	const ListCell *lc;

	foreach(lc, gaps)
		later[((const Gap *) lfirst(lc))->column] = true;
	return later;
}

/* A column that a relay computes may have changed if only some of its inputs are unknown. */
static bool
lacks_changed_value(const TkTuples *tuples)
{
	List	   *unknown = NIL;
	ListCell   *lc;

	for (int i = 0; i < tuples->unknown->ncolumns; i++)
		unknown = lappend_int(unknown, abs(tuples->unknown->columns[i]));
	foreach(lc, tk_list_copied_generated(RelationGetRelid(tuples->relation)))
	{
		const TkGeneratedColumn *column = lfirst(lc);
		int			known = list_length(list_difference_int(column->inputs, unknown));

		if (list_member_int(unknown, column->number) && known > 0 && known < list_length(column->inputs))
			return true;
	}
	return false;
}

static bool
needs_values(const TkTuples *tuples)
{
	return tuples->operation == TK_INSERT || tuples->old != NULL || tk_copies_has(RelationGetRelid(tuples->relation)) ||
		(tuples->unknown != NULL && lacks_changed_value(tuples));
}

static bool
wants_extras(const TkRowChange *row)
{
	TkToastMode mode = tk_pipeline->options->toast;
	const TkTopicRoute *route = mode != TK_TOAST_PLACEHOLDER ? tk_route_of_row(row) : NULL;

	return route != NULL && (mode == TK_TOAST_FETCH || route->compacted);
}

static void
check_needed_size(const TkTuples *tuples, const List *gaps)
{
	uint64		size = 0;
	ListCell   *lc;

	foreach(lc, gaps)
		size += ((const Gap *) lfirst(lc))->size;
	tk_check_toasted_size(tuples->relation, size);
}

static bool
is_latest_with_extras(const TkChangeId *id)
{
	return id->op != 'r' && id->commit_lsn == extras_of.commit_lsn && id->number == extras_of.number;
}

/* Marks the extras that are not worth reading. */
static void
choose_extras(const TkRowChange *row, const List *gaps)
{
	Size		total = 0;
	ListCell   *lc;

	forgone = forgone && is_latest_with_extras(&row->id);
	extras_of = row->id;
	foreach(lc, gaps)
	{
		Gap		   *gap = (Gap *) lfirst(lc);
		const TkColumn *column = &row->change.relation->columns[gap->column];
		bool		keeps_size = column->type.kind == TK_KIND_TEXT || column->type.kind == TK_KIND_BYTEA;
		Size		least = column->mask != NULL ? 0 : keeps_size ? gap->size : gap->size / SHRINKAGE;

		if (forgone || least > tk_largest_record(row->change.relation->route) || gap->size > EXTRAS_MAX - total)
			gap->miss = TK_MISS_UNDELIVERABLE;
		else
			total += gap->size;
	}
}

bool
tk_forgo_values(const TkChangeId *id)
{
	forgone = is_latest_with_extras(id);
	return forgone;
}

static TkValue *
copy_new_row(TkChange *change)
{
	Size		size = change->relation->ncolumns * sizeof(TkValue);
	TkValue    *values = memcpy(palloc(size), change->new, size);

	change->new = values;
	return values;
}

/* An error here is one of decoding, so retry mode gets past it, and its message is concealed if there are masks. */
static void
fill_gaps(const TkTable *table, const TkTuples *tuples, const List *gaps, TkChange *change)
{
	static const TkValue null = {.kind = TK_VALUE_NULL};
	TkValue    *values = copy_new_row(change);
	uint64		size = 0;
	ListCell   *lc;

	tk_error_scope.emitting = false;
	foreach(lc, gaps)
	{
		Gap		   *gap = (Gap *) lfirst(lc);
		Datum		value = gap->pointer;

		if (gap->miss == TK_MISS_NONE && !gap->is_relayed)
			value = PointerGetDatum(tk_fetch_toasted(tuples, gap->pointer, &gap->miss));
		if (gap->miss != TK_MISS_NONE)
			continue;
		values[gap->column] = null;
		if (!gap->is_null)
			tk_read_attribute(table, gap->column, value, &values[gap->column]);

		/* The text of a value can be many times larger than the value. */
		size += values[gap->column].len;
		tk_check_toasted_size(tuples->relation, size);
	}
	tk_error_scope.emitting = true;
}

/* Takes extras out again, the largest first, until the records can be sent. */
static void
make_deliverable(TkRowChange *row, const List *gaps)
{
	static const TkValue unchanged = {.kind = TK_VALUE_UNCHANGED};
	Size		extras = 0;
	ListCell   *lc;

	foreach(lc, gaps)
		extras += ((const Gap *) lfirst(lc))->miss == TK_MISS_NONE ? ((const Gap *) lfirst(lc))->size : 0;
	for (int i = list_length(gaps) - 1; i >= 0; i--)
	{
		Gap		   *gap = (Gap *) list_nth(gaps, i);
		TkRowChange masked = *row;

		if (gap->miss != TK_MISS_NONE)
			continue;
		if (masked.change.relation->masked)
			tk_apply_masks(&masked.change);
		if (tk_try_row(&masked, extras))
			return;
		extras -= gap->size;
		copy_new_row(&row->change)[gap->column] = unchanged;
		gap->miss = TK_MISS_UNDELIVERABLE;
	}
}

/* ----------------------------------------------------------------
 * Misses
 * ----------------------------------------------------------------
 */

static const char *const causes[] = {
	[TK_MISS_SUPERSEDED] = "VACUUM had removed it, and the pipeline does not send all later changes of the row",
	[TK_MISS_REWRITTEN] = "the table was rewritten before the change was sent",
	[TK_MISS_MOVED] = "the table was rewritten or emptied before the change was sent",
	[TK_MISS_UNPROVEN] = "the value that is stored in its place was written after the change, as by VACUUM FULL",
	[TK_MISS_LOCKED] = "a session has locked the table, or its TOAST table, for long",
	[TK_MISS_UNKNOWN] = "the relay's copy of the table may have differed from the source",
	[TK_MISS_UNDELIVERABLE] = "the record would be too large with it, or it can't be converted"
};

static void
repeat_snapshot(Relation relation, TkMiss miss)
{
	static int64 logged_us = 0;

	if (tk_copies_repeat(RelationGetRelid(relation)) && tk_minute_has_passed(&logged_us))
		ereport(LOG,
				(errmsg("pipeline \"%s\" will copy the existing rows of table \"%s.%s\", "
						"because large values could not be read",
						NameStr(tk_pipeline->entry->name), get_namespace_name(RelationGetNamespace(relation)),
						RelationGetRelationName(relation)),
				 errdetail("A value is missing because %s.", causes[miss])));
}

static void
warn_of_miss(const TkRelation *sent, Relation relation, const Gap *gap)
{
	if (tk_is_warning_noted(TK_WARNING_VALUE_MISSING, RelationGetRelid(relation)))
		return;
	tk_warn_later(TK_WARNING_VALUE_MISSING, RelationGetRelid(relation),
				  psprintf(gap->miss == TK_MISS_UNKNOWN ?
						   "a row of table \"%s.%s\" was sent without the value of column \"%s\", because %s" :
						   "an UPDATE of table \"%s.%s\" was sent without the TOASTed value of column \"%s\", "
						   "because %s",
						   tk_shown(sent->schema), tk_shown(sent->table), tk_shown(sent->columns[gap->column].name),
						   causes[gap->miss]),
				  gap->miss != TK_MISS_UNDELIVERABLE ? NULL :
				  psprintf("Run %s for the topic%s.", tk_propose_topic_setting(sent->topic, "max.message.bytes=<bytes>"),
						   tk_client_limits->follows_topics ? "" : ", and raise the server's option message.max.bytes"));
}

/* A later record brings the value, or a snapshot does, or there is a warning. */
static void
settle_miss(const TkTable *table, Relation relation, const Gap *gap)
{
	const int	changes = TK_OP_UPDATE | TK_OP_DELETE;
	bool		in_snapshot = tk_copies_has(RelationGetRelid(relation));

	switch (gap->miss)
	{
		case TK_MISS_NONE:
		case TK_MISS_DROPPED:
			return;
		case TK_MISS_SUPERSEDED:
			if ((table->sent & changes) == changes)
				return;
			break;
		case TK_MISS_REWRITTEN:
		case TK_MISS_MOVED:
			if (!in_snapshot)
				break;
			repeat_snapshot(relation, gap->miss);
			return;
		case TK_MISS_UNPROVEN:
		case TK_MISS_LOCKED:
			repeat_snapshot(relation, gap->miss);
			return;
		case TK_MISS_UNKNOWN:
			/* change.c holds the event back, and the row's new version is not in the present snapshot. */
			if (in_snapshot && table->relation->outbox.routed && !tk_copies_is_supplying())
				repeat_snapshot(relation, gap->miss);
			break;
		case TK_MISS_UNDELIVERABLE:
			break;
	}
	warn_of_miss(table->relation, relation, gap);
}

static void
settle_gaps(const TkTable *table, Relation relation, const List *gaps)
{
	int			misses = 0;
	ListCell   *lc;

	foreach(lc, gaps)
	{
		const Gap  *gap = (const Gap *) lfirst(lc);

		misses += gap->miss != TK_MISS_NONE;
		settle_miss(table, relation, gap);
	}
	tk_stats_toast(list_length(gaps) - misses, misses);
}

void
tk_add_missing_values(const TkTable *table, const TkTuples *tuples, TkChange *change)
{
	TkRowChange row = {tuples->id, tuples->as_snapshot, *change, RelationGetRelid(tuples->relation)};
	bool		needed = needs_values(tuples);
	List	   *gaps;

	/* A row filter can turn an UPDATE into a DELETE. */
	if (change->operation == TK_DELETE || (!needed && !wants_extras(&row)))
		return;
	gaps = find_gaps(table, tuples, change);
	if (gaps == NIL)
		return;
	if (may_take_relayed(table, tuples, &row) && take_relayed(table, tuples, gaps))
	{
		needed = needed && tk_pipeline->options->cut_large_values;
		if ((tuples->unknown->flags & TK_HAS_LATER_VALUES) != 0)
			row.change.later = mark_later_columns(change, gaps);
	}
	else if (tk_can_be_supplied(tuples) && (table->sent & TK_OP_INSERT) != 0 && tk_note_wanted_row(tuples))
	{
		tk_stats_toast(list_length(gaps), 0);
		return;
	}
	if (needed)
		check_needed_size(tuples, gaps);
	else
		choose_extras(&row, gaps);
	fill_gaps(table, tuples, gaps, &row.change);
	if (!needed)
		make_deliverable(&row, gaps);
	settle_gaps(table, tuples->relation, gaps);
	*change = row.change;
}

/* Retry mode would send the change again whose record comes before this one.  So nothing may fail there. */
bool
tk_add_values_by_pointers(const TkTable *table, const TkTuples *tuples, TkChange *change)
{
	TkRowChange row = {tuples->id, tuples->as_snapshot, *change, RelationGetRelid(tuples->relation)};
	List	   *gaps = tk_route_of_row(&row) != NULL ? find_gaps(table, NULL, change) : NIL;
	int			misses = 0;
	ListCell   *lc;

	if (gaps == NIL || tk_error_scope.retry)
		return gaps == NIL;
	choose_extras(&row, gaps);
	fill_gaps(table, tuples, gaps, &row.change);
	make_deliverable(&row, gaps);
	foreach(lc, gaps)
		misses += ((const Gap *) lfirst(lc))->miss != TK_MISS_NONE;
	tk_stats_toast(list_length(gaps) - misses, misses);
	*change = row.change;
	return misses == 0;
}
