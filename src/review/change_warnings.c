/*
 * change_warnings.c
 *	  The warnings that follow when a table's records change, whichever command or option has changed them.
 *
 *	ALTER TABLE orders ADD COLUMN state text DEFAULT 'new';				-- column_added
 *	SELECT kafka.set_table('shop', 'orders', '{"where": "id > 100"}');	-- redefined
 *
 * A change affects only later records.  A snapshot can send the rows and values that the topic then lacks, but doesn't
 * delete stale keys, so the kind of a warning says which remedy is needed.
 *
 * Some changes stand for an operation: a new default is like an UPDATE of all rows.  If the pipeline doesn't send that
 * operation anyway, there is no warning.
 */
#include "postgres.h"

#include "utils/builtins.h"

#include "own_catalog/oids.h"
#include "own_catalog/relay_copies.h"
#include "own_catalog/rows.h"
#include "pipelines/snapshot_state.h"
#include "publishing/definition_checks.h"
#include "review/change_warnings.h"
#include "tables/table_topic.h"
#include "topics/compaction.h"
#include "topics/topic_history.h"
#include "warnings/warnings.h"

/* What else must hold for a difference to leave something wrong in the topic */
typedef enum Condition
{
	ALWAYS,						/* nothing: whoever reports it has checked for rows */
	NOT_COPIED,					/* the pipeline makes no snapshots */
	SENDS_CHANGES,				/* the table is no outbox */
	HAS_ROWS,
	HAD_TOPIC,					/* HAS_ROWS, and it hasn't only joined and left in this transaction */
	HAS_SENT_ROWS,				/* it has rows, and no unfinished snapshot will send them all again */
	HAS_COPIED_ROWS,			/* it has rows, and a snapshot has sent them */
	HAS_SENT_KEYS,				/* the table has rows or stale keys, and the topic may have any of them */
	HAS_SPREAD_KEYS,			/* the same, and the topic may have several partitions */
	HAS_RECORDS					/* the topic has records, even if the table is empty by now */
} Condition;

/*
 * In the texts %t is the table, %s and %o are the detail's subject and other, %u is the pipeline's publication, and %p
 * is the same as a quoted identifier.
 */
typedef struct Rule
{
	int			differences;	/* the rule applies if any of these bits is set, ... */
	int			unless;			/* ... and none of these, whose own warning says enough */
	int			operations;		/* TK_OP_* bits that the pipeline must send */
	Condition	condition;
	TkWarningKind kind;
	const char *reason;
	const char *hint;			/* NULL: the usual hint for that kind of warning */
} Rule;

static const Rule rules[] = {
	{TK_DIFF_TOPIC, 0, 0, HAS_COPIED_ROWS, TK_WARNING_ROWS_MISSING,
	"table %t has a new topic, which lacks the rows that exist already", NULL},
	{TK_DIFF_LEFT, 0, 0, HAD_TOPIC, TK_WARNING_TABLE_GONE,
	"table %t is no longer sent under its own name, but its rows stay in its topic", NULL},
	{TK_DIFF_UNPUBLISHED, 0, 0, ALWAYS, TK_WARNING_NOT_SENT,
		"table %t has left publication \"%u\" with a column of its list or filter, and is not sent",
	"Use ALTER PUBLICATION %p ADD TABLE %t (<columns>), with the row filter that it is to have."},

	{TK_DIFF_KEY_BYTES, 0, 0, HAS_SENT_KEYS, TK_WARNING_REDEFINED,
	"table %t has a new key, but its rows stay in its topic under the old one", NULL},
	{TK_DIFF_PARTITIONS, TK_DIFF_KEY_BYTES, 0, HAS_SPREAD_KEYS, TK_WARNING_REDEFINED,
	"table %t has its rows sent to other partitions from now on, but its topic keeps them in the old ones", NULL},
	{TK_DIFF_FILTER_SET, TK_DIFF_KEY_BYTES, TK_OP_DELETE, HAS_SENT_KEYS, TK_WARNING_REDEFINED,
	"table %t has a new row filter, but rows that don't pass it stay in its topic", NULL},
	{TK_DIFF_CHILDREN_LEFT, 0, 0, HAS_RECORDS, TK_WARNING_REDEFINED,
	"table %t is sent without its children from now on, but their rows stay in its topic", NULL},
	{TK_DIFF_GENERATED, 0, 0, HAS_ROWS, TK_WARNING_COLUMN_ADDED,
	"table %t has its generated columns sent from now on, but the rows in its topic lack them", NULL},
	{TK_DIFF_VALUE_FORM, TK_DIFF_KEY_BYTES | TK_DIFF_GENERATED, 0, HAS_SENT_ROWS, TK_WARNING_ROWS_MISSING,
	"table %t has other fields or values sent from now on, but its topic keeps the old ones", NULL},

	/* The table may be so new that the catalog doesn't show yet that the worker has sent its rows. */
	{TK_DIFF_MASK_LIFTED, 0, 0, HAD_TOPIC, TK_WARNING_ROWS_MISSING,
	"table %t has other columns or rows sent from now on, but its topic keeps what it has", NULL},
	{TK_DIFF_FILTER_LIFTED, TK_DIFF_MASK_LIFTED, 0, HAS_SENT_ROWS, TK_WARNING_ROWS_MISSING,
	"table %t has other columns or rows sent from now on, but its topic keeps what it has", NULL},
	{TK_DIFF_MORE_DELETES, 0, 0, HAS_RECORDS, TK_WARNING_REDEFINED,
	"table %t has its deletes sent from now on, but its topic lacks the earlier ones", NULL},
	{TK_DIFF_MORE_WRITES, 0, 0, HAS_SENT_ROWS, TK_WARNING_ROWS_MISSING,
	"table %t has more operations sent from now on, but its topic lacks the earlier changes", NULL},

	{TK_DIFF_FIELD_MOVED, 0, 0, HAS_ROWS, TK_WARNING_FIELD_MOVED,
	"field \"%o\" of table %t is named \"%s\" from now on, but its topic's earlier records have the old name", NULL},
	{TK_DIFF_FIELD_REUSED, 0, 0, HAS_ROWS, TK_WARNING_FIELD_REUSED,
	"the earlier records of table %t have the values of another column in field \"%s\"", NULL},
	{TK_DIFF_COLUMN_FORM, 0, TK_OP_UPDATE, SENDS_CHANGES, TK_WARNING_REWRITTEN,
	"column \"%s\" of table %t is sent in another form from now on, but the old one stays in its topic", NULL},
	{TK_DIFF_REWRITTEN, 0, TK_OP_UPDATE, SENDS_CHANGES, TK_WARNING_REWRITTEN,
	"column \"%s\" of table %t was rewritten, but the new values are not in its topic", NULL},
	{TK_DIFF_COLUMN_ADDED, 0, TK_OP_UPDATE, SENDS_CHANGES, TK_WARNING_COLUMN_ADDED,
	"column \"%s\" of table %t is sent from now on, but the rows in its topic lack it", NULL},
	{TK_DIFF_KEY_COLUMNS, 0, 0, ALWAYS, TK_WARNING_KEY_CHANGED,
		"the keys of table %t are different in Kafka from now on, so a row's next record doesn't replace its "
	"earlier ones, and may go to another partition", NULL},

	{TK_DIFF_TRUNCATED, 0, TK_OP_DELETE, ALWAYS, TK_WARNING_TRUNCATED,
	"TRUNCATE of %s is not sent, so its rows stay in the topic of table %t", NULL},
	{TK_DIFF_DETACHED, 0, TK_OP_DELETE, ALWAYS, TK_WARNING_PARTITION_REMOVED,
	"%s was detached or dropped, but its rows stay in the topic of table %t", NULL},
	{TK_DIFF_UNLOGGED, 0, TK_OP_DELETE, ALWAYS, TK_WARNING_UNLOGGED,
	"%s is unlogged, so rows that it loses stay in the topic of table %t", NULL},
	{TK_DIFF_ATTACHED, 0, TK_OP_INSERT, NOT_COPIED, TK_WARNING_ROWS_MISSING,
	"%s was attached, but its rows are not in the topic of table %t", NULL},
	{TK_DIFF_DEFAULT_ADDED, 0, TK_OP_UPDATE, SENDS_CHANGES, TK_WARNING_COLUMN_ADDED,
	"%s has a new column with a default, but the existing rows lack that column in the topic of table %t", NULL},
	{TK_DIFF_RELABELLED, 0, TK_OP_UPDATE, ALWAYS, TK_WARNING_LABEL_RENAMED,
	"%s has an enum whose label was renamed, but the old one stays in the topic of table %t", NULL},
};

static TkDetail *
find_detail(const TkDiff *diff, int bits)
{
	const ListCell *lc;

	foreach(lc, diff->details)
	{
		if ((((TkDetail *) lfirst(lc))->difference & bits) != 0)
			return (TkDetail *) lfirst(lc);
	}
	return NULL;
}

TkDetail *
tk_add_difference(TkDiff *diff, TkDifference difference, const char *subject, const char *other, const List *members)
{
	TkDetail   *detail = find_detail(diff, difference);

	if (detail == NULL)
	{
		detail = palloc0(sizeof(TkDetail));
		detail->difference = difference;
		detail->subject = subject;
		detail->other = other;
		diff->details = lappend(diff->details, detail);
	}
	detail->members = tk_make_oid_set(list_concat(detail->members, members));
	diff->bits |= difference;
	return detail;
}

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
has_records(const TkSentTable *table)
{
	return tk_find_written_topic(table->d, tk_topic_of_table(table->d, table->relid, table->entry)) != NULL;
}

/* Goes by what the worker saw last.  If the topic has got more partitions since, the worker warns of that itself. */
static bool
has_single_partition(const TkSentTable *table)
{
	const TkRow *row = tk_find_written_topic(table->d, tk_topic_of_table(table->d, table->relid, table->entry));

	return row != NULL && DatumGetInt32(tk_get_value(row, "partitions")) == 1;
}

static bool
has_rows(const TkSentTable *table)
{
	return tk_sends_any_rows(table->d, table->relid);
}

static bool
holds(Condition condition, const TkSentTable *table)
{
	switch (condition)
	{
		case ALWAYS:
			return true;
		case NOT_COPIED:
			return !table->options->snapshot;
		case SENDS_CHANGES:
			return !table->entry->outbox;
		case HAS_ROWS:
			return !table->entry->outbox && has_rows(table);
		case HAD_TOPIC:
			return holds(HAS_ROWS, table) &&
				(!tk_has_just_joined(table->d, table->relid) || tk_any_sent_leaf(table, tk_is_written_here) ||
				 has_records(table));
		case HAS_SENT_ROWS:
			return has_rows(table) &&
				(has_finished_snapshot(table) || (!table->options->snapshot && has_records(table)));
		case HAS_COPIED_ROWS:
			return has_rows(table) && table->options->snapshot && has_finished_snapshot(table);
		case HAS_SENT_KEYS:
			return tk_has_any_keys(table->d, table->relid) && (has_finished_snapshot(table) || has_records(table));
		case HAS_SPREAD_KEYS:
			return holds(HAS_SENT_KEYS, table) && !has_single_partition(table);
		case HAS_RECORDS:
			return has_records(table);
	}
	pg_unreachable();
}

static const char *
fill_in(const char *text, const TkSentTable *table, const TkDetail *detail)
{
	const char *const letters = "tsoup";
	const char *const values[] = {
		tk_qualified_name(table->relid), detail->subject, detail->other, table->d->publication,
		table->d->publication != NULL ? quote_identifier(table->d->publication) : NULL
	};
	StringInfoData result;

	initStringInfo(&result);
	for (; *text != '\0'; text++)
	{
		if (*text == '%')
			appendStringInfoString(&result, values[strchr(letters, *++text) - letters]);
		else
			appendStringInfoChar(&result, *text);
	}
	return result.data;
}

/* Do the rows get other keys or Kafka partitions?  A key that goes and returns may be the same, which a repair sees. */
static bool
has_new_key(const TkDiff *diff)
{
	return (diff->bits & (TK_DIFF_KEY_BYTES | TK_DIFF_PARTITIONS)) != 0 ||
		(diff->bits & (TK_DIFF_KEY_COLUMNS | TK_DIFF_KEYLESS)) == TK_DIFF_KEY_COLUMNS;
}

static void
warn_by_rule(const TkSentTable *table, const Rule *rule, const TkDetail *detail, const TkDiff *diff)
{
	TkWarning	warning = {.kind = rule->kind,.table = table->relid,.reason = fill_in(rule->reason, table, detail)};

	if (tk_warning_remedy(rule->kind) == TK_REMEDY_RESYNC)
		warning.members = detail->members;
	if (rule->kind == TK_WARNING_KEY_CHANGED && (diff->bits & TK_DIFF_KEY_SCHEMA) != 0)
		warning.needs_new_topic = holds(HAS_ROWS, table);
	if ((TK_WARNING_BIT(rule->kind) & TK_WARNINGS_OF_NEW_KEYS) != 0)
		warning.loses_no_rows = !has_new_key(diff);
	warning.has_whole_hint = diff->remedy != NULL;
	warning.traits = diff->remedy != NULL ? TK_TRAIT_SECOND_FORMAT : 0;
	if (rule->condition == NOT_COPIED && tk_holds_old_rows(table->options))
		warning.traits |= TK_TRAIT_CHOSEN;
	if (diff->remedy != NULL)
		warning.hint = diff->remedy;
	else if (rule->hint != NULL)
		warning.hint = fill_in(rule->hint, table, detail);
	else if (rule->kind == TK_WARNING_KEY_CHANGED && OidIsValid(tk_without_replica_identity(table->relid)))
		warning.hint = psprintf("Give the table a key again%s%s.", tk_where_to_alter(table->relid),
								tk_is_known_as_compacted(table) ?
								" before it gets a row, because a compacted topic takes none without a key" : "");
	tk_warn(table->d, &warning);
}

void
tk_apply_rules(const TkSentTable *table, const TkDiff *diff)
{
	static const TkDetail nothing = {.subject = "",.other = ""};

	for (const Rule *rule = rules; rule < rules + lengthof(rules); rule++)
	{
		const TkDetail *detail = find_detail(diff, rule->differences);

		if ((diff->bits & rule->differences) != 0 && (diff->bits & rule->unless) == 0 &&
			(rule->operations & ~table->operations) == 0 && holds(rule->condition, table))
			warn_by_rule(table, rule, detail != NULL ? detail : &nothing, diff);
	}
}

void
tk_apply_bits(const TkSentTable *table, int bits)
{
	TkDiff		diff = {.bits = bits};

	tk_apply_rules(table, &diff);
}
