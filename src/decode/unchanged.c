/*
 * unchanged.c
 *	  Compares the rows of an UPDATE, for the options skip_unchanged, changed_header and unchanged_header.
 *
 * Rows are compared as consumers would get them: by the texts of the sent columns, after the masks.  Otherwise a record
 * or its header would tell that a hidden value has changed.
 *
 * A skipped change is left out before emit/ counts it, so the numbers of a transaction's records have no gaps, and the
 * last one that is sent says that it is the last.
 */
#include "postgres.h"

#include "decode/copies.h"
#include "decode/masks.h"
#include "decode/unchanged.h"
#include "protocol/pipeline.h"
#include "records/envelope/encode_row.h"
#include "records/value/value.h"

/* A new value that has stayed in TOAST is the old one.  An old value that a relay doesn't know may have changed. */
static bool
is_column_changed(const TkChange *change, int column)
{
	const TkValue *old = &change->old[column];
	const TkValue *new = &change->new[column];

	return old->kind == TK_VALUE_UNCHANGED || (new->kind != TK_VALUE_UNCHANGED && !tk_values_equal(old, new));
}

/* Compares either the columns with masks, or the others. */
static bool
has_changed_column(const TkChange *change, bool masked)
{
	const TkRelation *relation = change->relation;
	const TkRowPlan *plan = relation->plan;

	for (int i = 0; i < relation->ncolumns; i++)
	{
		if (plan->columns[i].sent && (relation->columns[i].mask != NULL) == masked && is_column_changed(change, i))
			return true;
	}
	return false;
}

bool
tk_changes_nothing(const TkTuples *tuples, const TkChange *change)
{
	TkChange	masked = *change;

	if (change->operation != TK_UPDATE || change->old_kind != 'O' || change->relation->plan == NULL ||
		tuples->unknown != NULL)
		return false;

	/* A snapshot or repair leaves the new version of a row to the stream, and may not have sent the old one. */
	if (tk_copies_has(RelationGetRelid(tuples->relation)) || tk_is_repairing(&tk_pipeline->entry->verifying) ||
		has_changed_column(change, false))
		return false;

	/* Hashes take time, and equal values need none. */
	if (!has_changed_column(change, true))
		return true;
	tk_apply_masks(&masked);
	return !has_changed_column(&masked, true);
}

/* Debezium also compares an old row that has only the replica identity, and null in its other columns. */
const bool *
tk_find_changed_columns(const TkChange *change)
{
	bool	   *changed;

	if (change->operation != TK_UPDATE || change->old_kind == 0 ||
		(change->old_kind == 'K' && !tk_pipeline->options->layout.like_debezium))
		return NULL;
	changed = palloc(change->relation->ncolumns * sizeof(bool));
	for (int i = 0; i < change->relation->ncolumns; i++)
		changed[i] = is_column_changed(change, i);
	return changed;
}
