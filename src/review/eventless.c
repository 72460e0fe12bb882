/*
 * eventless.c
 *	  Warns of changes to a table's rows for which its topic gets no records.
 *
 *	ALTER TABLE orders DETACH PARTITION orders_2025;
 *	ALTER TABLE orders ADD COLUMN state text DEFAULT 'new';
 *	TRUNCATE orders_2026;		-- a partition, which isn't sent under its own name
 *
 * These change what SELECT returns, but logical decoding yields no row changes for them.  ddl_notes.c notes an event
 * for each leaf with rows, and this file groups the events by the table that is sent.  Transactions that the pipeline
 * has skipped, or lost by a restore, have the same effect.
 */
#include "postgres.h"

#include "utils/rel.h"

#include "base/pg_compat.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "publishing/sent_table.h"
#include "publishing/shapes.h"
#include "publishing/vacated.h"
#include "review/eventless.h"
#include "review/outdated_columns.h"
#include "tables/children.h"
#include "tables/sending.h"
#include "tables/table_key.h"
#include "topics/topic_history.h"
#include "warnings/kept_keys.h"
#include "warnings/warnings.h"

/* Does the topic get a TRUNCATE record after all?  The sent table must be truncated as a whole. */
static bool
sends_truncation(const TkSentTable *table, const List *truncated)
{
	return (table->operations & TK_OP_TRUNCATE) != 0 && tk_oid_set_has(truncated, table->relid) &&
		!tk_has_children_beyond(table->d, table->relid, truncated);
}

static bool
concerns_table(const TkEventless *event, const TkSentTable *table, TkDifference kind)
{
	return event->kind == kind && tk_oid_set_has(event->above, table->relid) && tk_sends_rows_of(table, event->relid);
}

static bool
has_event(const TkSentTable *table, const List *events, TkDifference kind)
{
	const ListCell *lc;

	foreach(lc, events)
	{
		if (concerns_table((const TkEventless *) lfirst(lc), table, kind))
			return true;
	}
	return false;
}

/* The stream of a relay or subscription names only the partitions of a truncated table. */
static bool
is_truncated_whole(const TkSentTable *table, const List *truncated)
{
	return tk_oid_set_has(truncated, table->relid) || tk_oids_not_in_set(tk_sent_leaves(table), truncated) == NIL;
}

/* Protects the keys of archived rows even if no deletes are sent and so no warning is given: that option may change. */
static void
keep_archived_keys(const TkSentTable *table, const List *events, const List *truncated)
{
	if (has_event(table, events, TK_DIFF_DETACHED) ||
		(has_event(table, events, TK_DIFF_TRUNCATED) && !is_truncated_whole(table, truncated)))
		tk_keep_keys(table->d, table->relid, TK_LOSS_PARTITION);
}

/*
 * Does the event change a column that is sent?  If it names columns, their numbers are added to *columns.  *shape
 * caches the table's shape, and is NULL at first.
 */
static bool
changes_sent_column(const TkEventless *event, const TkSentTable *table, const TkRelation **shape, List **columns)
{
	bool		changes = false;

	if (event->columns == NIL || (*shape == NULL && (*shape = tk_describe_shape(table)) == NULL))
		return true;
	for (int i = 0; i < (*shape)->ncolumns; i++)
	{
		const TkColumn *column = &(*shape)->columns[i];

		if (!tk_has_field(table, column) || !tk_has_column(event->columns, column->name))
			continue;
		*columns = list_append_unique_int(*columns, column->number);
		changes = true;
	}
	return changes;
}

/* Adds one difference for all events of this kind that concern the table. */
static void
add_events(TkDiff *diff, const TkSentTable *table, TkDifference kind, const List *events)
{
	const TkRelation *shape = NULL;
	const char *name = NULL;
	List	   *members = NIL;
	List	   *columns = NIL;
	const ListCell *lc;

	foreach(lc, events)
	{
		const TkEventless *event = (const TkEventless *) lfirst(lc);

		if (event->unlogged || !concerns_table(event, table, kind) ||
			!changes_sent_column(event, table, &shape, &columns))
			continue;
		name = name != NULL ? name : event->name;
		members = lappend_oid(members, event->relid);
	}
	members = tk_make_oid_set(members);
	if (list_length(members) > 1)
		name = psprintf("%s (and %d more)", name, list_length(members) - 1);
	if (members != NIL)
		tk_add_difference(diff, kind, name, NULL, members)->columns = kind == TK_DIFF_DEFAULT_ADDED ? columns : NIL;
}

void
tk_warn_of_eventless(const TkDefinition *d, const List *events, const List *truncated)
{
	List	   *concerned = NIL;
	int			kinds = 0;
	const ListCell *lc;

	foreach(lc, events)
	{
		concerned = list_concat(concerned, ((const TkEventless *) lfirst(lc))->above);
		kinds |= ((const TkEventless *) lfirst(lc))->kind;
	}
	foreach(lc, tk_find_sent_tables(d, tk_make_oid_set(concerned)))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);
		TkDiff		diff = {0};

		if (table->entry->outbox)
			continue;
		keep_archived_keys(table, events, truncated);
		for (int kind = TK_DIFF_TRUNCATED; kind <= kinds; kind <<= 1)
		{
			if ((kinds & kind) != 0 && (kind != TK_DIFF_TRUNCATED || !sends_truncation(table, truncated)))
				add_events(&diff, table, (TkDifference) kind, events);
		}
		tk_apply_rules_of_columns(table, &diff);
	}
}

/*
 * Stores a warning for each table, but the client gets only one WARNING for all tables, and one for all outboxes, which
 * have another remedy.  reported[] says which of the two it has got.  The caller protects the keys.
 */
static void
warn_of_gap(const TkSentTable *table, TkWarningKind kind, const char *what, bool *reported)
{
	bool		outbox = table->entry->outbox;
	TkWarning	warning = {.kind = outbox ? TK_WARNING_SKIPPED : kind,.table = table->relid,.loses_no_rows = true};

	/* If the topic turns out to be empty, the snapshot makes it equal to the table, and the warning can go. */
	if (warning.kind == TK_WARNING_REPLACED && table->options->snapshot)
		warning.members = TK_PRESUMED_USE;
	if ((table->entry->ignored_warnings & TK_WARNING_BIT(warning.kind)) != 0)
		return;
	warning.reason = psprintf(outbox ? "Kafka may lack events of outbox %s, because %s" :
							  "table %s may differ from its topic, because %s", tk_qualified_name(table->relid), what);
	(void) tk_store_warning(table->d, &warning);
	if (!reported[outbox])
		tk_report_warning(table->d, &warning);
	reported[outbox] = true;
}

/* Returns the sent tables that have the rows of this one, or all if it is invalid. */
static List *
list_concerned_tables(const TkDefinition *d, Oid relid)
{
	List	   *tables = tk_find_sent_tables(d, OidIsValid(relid) ? tk_tables_above(list_make1_oid(relid)) :
											 tk_published_oids(d));
	ListCell   *lc;

	foreach(lc, tables)
	{
		if (OidIsValid(relid) && !tk_sends_rows_of(lfirst(lc), relid))
			tables = foreach_delete_current(tables, lc);
	}
	return tables;
}

/* A table that isn't sent now gets no warning.  But it may return to its topic, so its keys are protected too. */
void
tk_keep_keys_of_other_history(const TkDefinition *d, Oid relid)
{
	ListCell   *lc;

	tk_keep_keys_of_vacated(d, OidIsValid(relid) ? tk_tables_above(list_make1_oid(relid)) : NIL, TK_LOSS_HISTORY);
	if (!OidIsValid(relid))
		tk_keep_keys_of_former_topics(d, NIL);
	foreach(lc, list_concerned_tables(d, relid))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);

		if (!table->entry->outbox)
			tk_keep_keys(d, table->relid, TK_LOSS_HISTORY);
	}
}

void
tk_warn_of_skipped(const TkDefinition *d, Oid relid, bool keeps_keys, const char *what)
{
	bool		reported[2] = {false, false};
	ListCell   *lc;

	if (keeps_keys)
		tk_keep_keys_of_other_history(d, relid);
	foreach(lc, list_concerned_tables(d, relid))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);
		bool		stale = (table->operations & (TK_OP_DELETE | TK_OP_TRUNCATE)) != 0;

		warn_of_gap(table, stale ? TK_WARNING_SKIPPED : TK_WARNING_ROWS_MISSING, what, reported);
	}
}

/* The new snapshot doesn't suffice: it deletes no keys, and lacks the events that an outbox no longer has. */
void
tk_warn_of_restored(const TkDefinition *d)
{
	const char *what = "the pipeline was restored or cloned";
	bool		reported[2] = {false, false};
	ListCell   *lc;

	tk_keep_keys_of_other_history(d, InvalidOid);
	foreach(lc, list_concerned_tables(d, InvalidOid))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);

		if (table->entry->outbox || (table->operations & (TK_OP_DELETE | TK_OP_TRUNCATE)) != 0)
			warn_of_gap(table, TK_WARNING_REPLACED, what, reported);
		else if (!table->options->snapshot)
			warn_of_gap(table, TK_WARNING_ROWS_MISSING, what, reported);
	}
}
