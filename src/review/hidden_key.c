/*
 * hidden_key.c
 *	  Finds the tables that a pipeline doesn't send because a rule or a hidden name hides their key.
 *
 *	CREATE TABLE coupons (code text PRIMARY KEY);	-- no rule allows the column code
 *
 * Nobody has chosen a mask for such a table, so it must neither fail the migration nor stop the others.  The table
 * stays in the publications, which may be the user's, and the worker leaves out its changes (decode/relation.c).  When
 * the condition ends, by whatever call or command, the table is treated like one that returns to the pipeline.
 */
#include "postgres.h"

#include "own_catalog/journal.h"
#include "publishing/resync.h"
#include "review/review.h"
#include "tables/table_key.h"
#include "tables/table_topic.h"
#include "topics/topic_history.h"
#include "warnings/proposals.h"

/* A column that only chooses the partition may be truncated or replaced. */
static bool
is_unfit(const TkColumnMask *column, const List *key)
{
	return tk_spoils_key(column->mask) && (column->mask->kind == TK_MASK_OMIT || tk_has_column(key, column->name));
}

static void
add_generated_key(TkReview *review, const TkColumnMask *column)
{
	const TkSentTable *table = review->table;

	tk_add_finding_with(review, TK_WARNING_NOT_SENT, TK_TRAIT_HIDDEN_KEY,
						psprintf(TK_HIDDEN_KEY "%s needs column \"%s\", which is computed from a hidden column, "
								 "so the table is not sent", tk_qualified_name(table->relid), column->name),
						psprintf("A key can have the mask \"hash\". If all generated columns may be sent in clear, %s.",
								 tk_propose_pipeline_options(table->d, "{\"generated_columns\": true}")));
}

void
tk_review_hidden_key(TkReview *review, const List *key)
{
	const TkSentTable *table = review->table;
	List	   *ruled = NIL;
	List	   *masked = NIL;
	const char *remedy = NULL;
	ListCell   *lc;

	if (table->entry->outbox || !tk_goes_by_names(table->d) ||
		!tk_spares_hidden_key(tk_rules_of(table->d), tk_find_column_masks(table->d, table->relid, table->entry)))
		return;
	foreach(lc, list_concat_copy(key, table->entry->partition_by))
	{
		const TkColumnMask *column = tk_reviewed_column(review, lfirst(lc));

		if (is_unfit(column, key) && column->origin == TK_BY_RULE)
			ruled = list_append_unique_ptr(ruled, column->name);
		else if (is_unfit(column, key) && column->origin >= TK_BY_MASK && column->origin <= TK_BY_NAME)
			masked = list_append_unique_ptr(masked, column->name);
		else if (column->origin == TK_BY_GENERATED)
			add_generated_key(review, column);
	}
	if (ruled != NIL)
		remedy = tk_propose_allowing(table->d, table->relid, ruled);
	if (masked != NIL)
		remedy = psprintf("%s%s", remedy != NULL ? psprintf("%s. Then ", remedy) : "",
						  tk_propose_unmasking(table->d, table->relid, masked));
	if (remedy != NULL)
		tk_add_finding_with(review, TK_WARNING_NOT_SENT, TK_TRAIT_HIDDEN_KEY,
							psprintf(TK_HIDDEN_KEY "%s needs column \"%s\", which %s, "
									 "so the table is not sent",
									 tk_qualified_name(table->relid), (char *) linitial(ruled != NIL ? ruled : masked),
									 ruled != NIL ? "the option column_rules hides" :
									 tk_reviewed_column(review, linitial(masked))->origin == TK_BY_NAME ?
									 "has a hidden name" : "a mask hides"),
							psprintf("A key can have the mask \"hash\". If it may be sent in clear, %s.", remedy));
}

/*
 * A migration that widens a key may hide it between two commands.  Such tables are large, and need no snapshot if no
 * row was written meanwhile.  They still get the warning, because the new key may have other values.
 */
static bool
has_missed_no_rows(const TkSentTable *table)
{
	return tk_find_note(TK_NOTE_HIDDEN_KEY, table->relid, (Oid) table->d->pipeline_id) != NULL &&
		!tk_any_sent_leaf(table, tk_is_written_here);
}

void
tk_follow_allowed_key(const TkSentTable *table)
{
	const TkDefinition *d = table->d;
	TkWarning	warning = {.kind = TK_WARNING_ROWS_MISSING,.table = table->relid};
	bool		has_records = tk_find_written_topic(d, tk_topic_of_table(d, table->relid, table->entry)) != NULL;
	bool		is_copied = !(has_records && has_missed_no_rows(table));

	if (is_copied)
		tk_copy_returned(d, table->relid);
	warning.reason = psprintf("table %s has had a hidden key, and its topic may lack the changes of that time",
							  tk_qualified_name(table->relid));
	if (has_records)
		warning.kind = TK_WARNING_REDEFINED;
	else if ((is_copied && table->options->snapshot) || !tk_sends_any_rows(d, table->relid))
		return;
	tk_warn(d, &warning);
}
