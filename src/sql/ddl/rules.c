/*
 * rules.c
 *	  What follows when a table's description changes: warnings, and snapshots that begin again.
 *
 * A new definition holds for later records only.  A snapshot can bring the rows and values that the topic then lacks, but
 * doesn't delete the keys that it has too many.
 */
#include "postgres.h"

#include "nodes/parsenodes.h"

#include "server/catalog/gate.h"
#include "server/catalog/snapshot_state.h"
#include "server/oids.h"
#include "server/table/leaves.h"
#include "server/table/table_topic.h"
#include "sql/ddl/rules.h"
#include "sql/tables/resync.h"
#include "sql/warnings/topic_history.h"

/* When a difference leaves something wrong in the topic */
typedef enum Condition
{
	HAS_ROWS,
	HAS_SENT_ROWS,				/* ... that no unfinished snapshot will send again */
	HAS_COPIED_ROWS,			/* ... and the pipeline makes snapshots */
	HAS_SENT_KEYS,				/* the table has rows, and the topic may have any of them */
	HAS_RECORDS					/* the topic has; a table without rows may have lost them meanwhile */
} Condition;

typedef struct Rule
{
	int			differences;	/* any of these bits, ... */
	int			unless;			/* ... and none of these, whose warning says enough */
	int			operations;		/* that must be sent */
	Condition	condition;
	TkWarningKind kind;
	const char *text;
} Rule;

static const Rule rules[] = {
	{TK_DIFF_TOPIC, 0, 0, HAS_COPIED_ROWS, TK_WARNING_ROWS_MISSING,
	"has a new topic, which lacks the rows that it has"},
	{TK_DIFF_KEY_BYTES, 0, 0, HAS_SENT_KEYS, TK_WARNING_REDEFINED,
	"has a new key, but its rows stay in its topic under the old one"},
	{TK_DIFF_FILTER_SET, TK_DIFF_KEY_BYTES, TK_OP_DELETE, HAS_SENT_KEYS, TK_WARNING_REDEFINED,
	"has a new row filter, but rows that don't pass it stay in its topic"},
	{TK_DIFF_CHILDREN_LEFT, 0, 0, HAS_RECORDS, TK_WARNING_REDEFINED,
	"is sent without its children from now on, but their rows stay in its topic"},
	{TK_DIFF_GENERATED, 0, 0, HAS_ROWS, TK_WARNING_COLUMN_ADDED,
	"has its generated columns sent from now on, but the rows in its topic lack them"},
	{TK_DIFF_VALUE_FORM, TK_DIFF_KEY_BYTES | TK_DIFF_GENERATED, 0, HAS_SENT_ROWS, TK_WARNING_ROWS_MISSING,
	"has other fields or values sent from now on, but its topic keeps the old ones"},
	{TK_DIFF_FILTER_LIFTED | TK_DIFF_MASK_LIFTED, 0, 0, HAS_SENT_ROWS, TK_WARNING_ROWS_MISSING,
	"has other columns or rows sent from now on, but its topic keeps what it has"},
	{TK_DIFF_MORE_DELETES, 0, 0, HAS_RECORDS, TK_WARNING_REDEFINED,
	"has its deletes sent from now on, but its topic lacks the earlier ones"},
	{TK_DIFF_MORE_WRITES, 0, 0, HAS_SENT_ROWS, TK_WARNING_ROWS_MISSING,
	"has more operations sent from now on, but its topic lacks the earlier changes"},
};

/* After these, the rows that an unfinished snapshot has sent would differ from the rest. */
#define OTHER_RECORDS (TK_DIFF_TOPIC | TK_DIFF_KEY_BYTES | TK_DIFF_VALUE_FORM | TK_DIFF_MASKS)

static bool
has_finished_snapshot(const TkSentTable *table)
{
	ListCell   *lc;

	foreach(lc, tk_sent_leaves(table))
	{
		if (tk_load_snapshot(table->d, lfirst_oid(lc))->state == TK_SNAPSHOT_DONE)
			return true;
	}
	return false;
}

static bool
holds(Condition condition, const TkSentTable *table)
{
	bool		has_records = tk_is_topic_written(table->d, tk_topic_of_table(table->d, table->relid, table->entry));

	if (condition == HAS_RECORDS)
		return has_records;
	if (!tk_has_snapshots() || !tk_sends_any_rows(table->d, table->relid))
		return false;
	if (condition == HAS_COPIED_ROWS)
		return table->options->snapshot && has_finished_snapshot(table);
	return condition == HAS_ROWS || has_finished_snapshot(table) ||
		(has_records && (condition == HAS_SENT_KEYS || !table->options->snapshot));
}

void
tk_apply_rules(const TkSentTable *table, int differences)
{
	for (const Rule *rule = rules; rule < rules + lengthof(rules); rule++)
	{
		if ((differences & rule->differences) != 0 && (differences & rule->unless) == 0 &&
			(rule->operations & ~table->operations) == 0 && holds(rule->condition, table))
			tk_warn_of_table(table, rule->kind, rule->text);
	}
}

/* A partitioned table that isn't sent itself may have masks for its partitions. */
bool
tk_compare_table(const TkDefinition *d, const TkDescription *before)
{
	Oid			relid = before->table->relid;
	const TkDescription *after = tk_describe(tk_make_sent_table(d, NULL, relid, tk_load_table_entry(d, relid)));
	int			differences = tk_diff(before, after);

	if (after->topic[0] != '\0' && tk_publishes_table(d, relid))
	{
		tk_apply_rules(after->table, differences);
		if (differences == TK_DIFF_TOPIC)
		{
			tk_pass_on_fields(after->table, before->topic, after->topic);
			tk_warn_of_used_topic(d, relid);
		}
	}
	return (differences & OTHER_RECORDS) != 0;
}

List *
tk_describe_pipeline(const TkDefinition *d)
{
	List	   *descriptions = NIL;
	ListCell   *lc;

	foreach(lc, tk_find_sent_tables(d, tk_published_oids(d)))
		descriptions = lappend(descriptions, tk_describe((const TkSentTable *) lfirst(lc)));
	return descriptions;
}

List *
tk_compare_pipeline(const TkDefinition *d, const List *before)
{
	List	   *changed = NIL;
	const ListCell *lc;

	foreach(lc, before)
	{
		const TkDescription *old = (const TkDescription *) lfirst(lc);

		if (tk_publishes_table(d, old->table->relid) && tk_compare_table(d, old))
			changed = lappend_oid(changed, old->table->relid);
	}
	return changed;
}

List *
tk_describe_hashed_tables(const Node *stmt)
{
	MemoryContext caller = CurrentMemoryContext;
	List	   *descriptions = NIL;
	Privileged	saved;
	ListCell   *lc;

	if (!IsA(stmt, AlterUserMappingStmt) && !IsA(stmt, CreateUserMappingStmt) && !IsA(stmt, DropUserMappingStmt))
		return NIL;
	tk_begin_section(&saved);
	MemoryContextSwitchTo(caller);
	foreach(lc, tk_definitions_at_home())
	{
		if (tk_mask_key(lfirst(lc)) != NULL)
			descriptions = list_concat(descriptions, tk_describe_pipeline(lfirst(lc)));
	}
	tk_end_section(&saved);
	return descriptions;
}

void
tk_compare_hashed_tables(const List *before)
{
	Privileged	saved;
	const ListCell *lc;

	if (before == NIL)
		return;
	tk_begin_section(&saved);
	foreach(lc, before)
	{
		const TkDescription *old = (const TkDescription *) lfirst(lc);
		const TkSentTable *table = old->table;

		if (old->secret != NULL && tk_compare_table(table->d, old) && tk_sent_leaves(table) != NIL)
			tk_follow_rename(table->d, tk_sent_leaves(table));
	}
	tk_end_section(&saved);
}
