/*
 * excuses.c
 *	  The differences between a table and its topic that the options explain, for a silent comparison.
 *
 * With auto_repair a false finding sends all rows that the topic lacks.  So each key is checked for an excuse:
 *
 *	the key has					it is excused if
 *	a row, and no record		the table has had no whole snapshot, or the topic has lost its oldest records
 *	other values than its row	no updates are sent.  Then a reported rewrite gives no warning either (review/change_warnings.c)
 *	a placeholder for a value	the same, or: the pipeline fetches no values, the record with the value was never sent
 *								or may be gone, and no value may have been cut, lost or rewritten
 *	a record, and no row		no deletes are sent
 *
 * An excuse is no proof that the row is unchanged.  Consumers may have read a record that has expired since, so
 * silent.c warns if such a row may have been rewritten.
 *
 * Stale keys are also expected after a dropped partition, and while the warning "truncated" stands or is ignored.
 * They are counted all the same, because silent.c reports them if rows differ too.
 *
 * Nothing excuses a row whose last record is a delete, is damaged or has a cut value.  A row that was left out as
 * undeliverable is missing too.  If an UPDATE that isn't sent changes a key, or moves a row across the table's filter,
 * that looks exactly like a lost INSERT or DELETE, and so counts as one.
 *
 * The other options cause no difference, because rows are filtered, masked and encoded as the worker does it, and each
 * form of a delete is read as one.  An excused key is passed on to no further round.  No warning is settled for it.
 */
#include "postgres.h"

#include "pipelines/snapshot_state.h"
#include "protocol/pipeline.h"
#include "tables/leaves.h"
#include "topics/archives.h"
#include "topics/topic_history.h"
#include "verify/excuses.h"

/* Has a compared leaf had its snapshot cancelled, or been detached while the option resend_history was false? */
static bool
has_cancelled_snapshot(const TkComparison *c)
{
	const TkDefinition *d = tk_pipeline->definition;
	List	   *leaves = c->chosen_leaves != NIL ? c->chosen_leaves : tk_sent_leaves_of(d, c->relid);
	ListCell   *lc;

	foreach(lc, leaves)
	{
		if (tk_load_snapshot(d, lfirst_oid(lc))->cancelled)
			return true;
	}
	return false;
}

bool
tk_has_whole_snapshot(const TkComparison *c)
{
	return tk_pipeline->options->snapshot && !has_cancelled_snapshot(c) && !tk_is_archive(tk_pipeline->definition, c->relid);
}

/* Has the table lost rows whose keys were meant to stay, or may it have had a TRUNCATE that was not sent? */
static bool
expects_stale_keys(const TkComparison *c)
{
	const TkTableEntry *entry = tk_load_table_entry(tk_pipeline->definition, c->relid);
	uint64		kinds = c->warned_kinds | (entry != NULL ? entry->ignored_warnings : 0);

	return c->seen_kept_keys != NIL || (kinds & TK_WARNING_BIT(TK_WARNING_TRUNCATED)) != 0;
}

void
tk_choose_excuses(TkComparison *c, bool may_be_rewritten)
{
	const TkRow *topic = tk_find_written_topic(tk_pipeline->definition, c->topic);
	bool		is_compacted = topic != NULL && DatumGetBool(tk_get_value(topic, "compacted"));
	TkToastMode toast = tk_pipeline->options->toast;
	TkExcuses  *excuses = &c->excuses;

	excuses->has_no_snapshot = !tk_has_whole_snapshot(c);
	excuses->may_be_compacted = is_compacted || topic == NULL || tk_is_null(topic, "compacted");
	excuses->allows_placeholders = (toast == TK_TOAST_PLACEHOLDER || (toast == TK_TOAST_BY_TOPIC && !is_compacted)) &&
		!may_be_rewritten && (c->warned_kinds & TK_WARNING_BIT(TK_WARNING_VALUE_MISSING)) == 0;
	excuses->may_be_rewritten = may_be_rewritten;
	excuses->expects_stale_keys = expects_stale_keys(c);
}

static bool
are_values_excused(const TkComparison *c, const TkItem *row, const TkItem *record)
{
	const TkExcuses *excuses = &c->excuses;
	bool		lacks_earlier = excuses->has_no_snapshot || excuses->may_be_compacted || c->lost_records;

	for (int i = 0; i < record->ncolumns; i++)
	{
		uint64		value = record->columns[i];

		if (value == TK_DIGEST_CUT)
			return false;
		if (value == row->columns[i] || (c->operations & TK_OP_UPDATE) == 0)
			continue;
		if ((value & TK_DIGEST_UNKNOWN) == 0 || !excuses->allows_placeholders || !lacks_earlier)
			return false;
	}
	return true;
}

bool
tk_excuse_key(TkComparison *c, const TkItem *row, const TkItem *last)
{
	if (!tk_is_silent(c->request))
		return false;
	if (row == NULL)
		return (c->operations & TK_OP_DELETE) == 0;
	if (last != NULL)
		return row->kind == TK_ITEM_ROW && last->kind == TK_ITEM_RECORD && are_values_excused(c, row, last);
	if (!c->excuses.has_no_snapshot && !c->lost_records)
		return false;
	c->excuses.has_excused_rows = true;
	return true;
}
