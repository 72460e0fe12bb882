/*
 * unchanged.c
 *	  Finds the UPDATEs that the option skip_unchanged leaves out.
 *
 * Rows are compared as consumers would get them: by the texts of the sent columns, after the masks.  Otherwise a record
 * would tell that a hidden value has changed.  The change is left out before emit/ counts it, so the numbers of a
 * transaction's records have no gaps, and the last one that is sent says that it is the last.
 */
#include "postgres.h"

#include "decode/copies.h"
#include "decode/masks.h"
#include "decode/unchanged.h"
#include "protocol/pipeline.h"
#include "records/envelope/encode_row.h"
#include "records/value/value.h"

/* Compares either the columns with masks, or the others.  A value that has stayed in TOAST is the old one. */
static bool
has_changed_column(const TkChange *change, bool masked)
{
	const TkRelation *relation = change->relation;
	const TkRowPlan *plan = relation->plan;

	for (int i = 0; i < relation->ncolumns; i++)
	{
		if (plan->columns[i].sent && (relation->columns[i].mask != NULL) == masked &&
			change->new[i].kind != TK_VALUE_UNCHANGED && !tk_values_equal(&change->old[i], &change->new[i]))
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
