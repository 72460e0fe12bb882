/*
 * spared_rows.c
 *	  The rows that an automatic repair doesn't send, because the option resend_history is false.
 *
 *	ALTER TABLE orders ADD COLUMN urgent boolean DEFAULT false;		-- only the orders in the topic are sent again
 *
 * A row is "spared" if the topic has no record with its key.  repair_plan.c decides whether a repair spares rows.
 * judge.c then counts each such row, and leaves it out of later rounds.  A key whose last record is a delete or has a
 * placeholder is in the topic, so its row is sent.  But a repair that is only to delete the keys of a removed partition
 * or a TRUNCATE spares a row with placeholders too, because nothing has changed their values.
 */
#include "postgres.h"

#include "protocol/pipeline.h"
#include "verify/spared_rows.h"
#include "warnings/warnings.h"

#define KIND(name) TK_WARNING_BIT(TK_WARNING_##name)

/* A stale key may be the old key of a spared row, and must not be deleted unless that row is sent. */
void
tk_check_spared_keys(TkComparison *c)
{
	c->may_have_new_keys = c->sparing == TK_SPARE_IF_SAME_KEYS && c->spared > 0 && c->found.keys[TK_FOUND_STALE] > 0;
	c->outdated |= c->may_have_new_keys;
}

/*
 * The warning becomes an ordinary "skipped", which changes the plan and ends this attempt.  That is committed before
 * any key is deleted, because after an interruption no stale key would be left to show that the keys have changed.
 */
void
tk_stop_sparing(const TkComparison *c)
{
	ListCell   *lc;

	foreach(lc, tk_list_warnings(tk_pipeline->definition, "table", c->relid, KIND(SKIPPED)))
		(void) tk_update_row(lfirst(lc), TK_CELLS(TK_CELL("member", ObjectIdGetDatum(c->relid))));
}

/* A spared row counts as missing, and so raises an alert, only if the topic was meant to have it. */
int64
tk_count_found(const TkComparison *c, TkFinding finding)
{
	TkFinding	of_spared = c->lost_records || !tk_pipeline->options->snapshot ? TK_FOUND_EXPIRED : TK_FOUND_MISSING;

	return c->found.keys[finding] + (finding == of_spared ? c->spared : 0);
}

/*
 * Consumers may still have a row whose record has expired, with the values from before the migration.  Without expired
 * records they have never got a spared row, but a rewrite may have let that row pass the table's filter.  Spared rows
 * don't matter for a warning of stale keys, if the repair was allowed to delete those.
 */
uint64
tk_kinds_despite_spared(const TkComparison *c)
{
	if (c->spared == 0)
		return PG_UINT64_MAX;
	if (c->lost_records)
		return 0;
	return KIND(COLUMN_ADDED) | KIND(LABEL_RENAMED) | KIND(FIELD_MOVED) | KIND(FIELD_REUSED) |
		(c->is_filtered ? 0 : KIND(REWRITTEN) | KIND(SKIPPED)) |
		(c->request->delete_stale ? TK_WARNINGS_OF_KEYS_ONLY : 0);
}

const char *
tk_explain_spared(const TkComparison *c)
{
	if (c->spared == 0)
		return NULL;
	return psprintf(INT64_FORMAT " rows were not sent, because the topic lacks their keys%s and the option "
					"resend_history is false", c->spared, c->sparing == TK_SPARE_VALUES ? " or TOASTed values," : "");
}
