/*
 * eventless.c
 *	  Warns of changes to a table's rows for which its topic gets no events.
 *
 * Such a change stands for inserts, updates or deletes.  If the pipeline wouldn't have sent these either, nothing is lost.
 */
#include "postgres.h"

#include "utils/rel.h"

#include "server/catalog/warnings.h"
#include "server/oids.h"
#include "server/pg_compat.h"
#include "server/table/children.h"
#include "server/table/leaves.h"
#include "server/table/relatives.h"
#include "sql/ddl/eventless.h"
#include "sql/tables/sent.h"

typedef struct Description
{
	TkWarningKind kind;
	int			stands_for;		/* a TK_OP_* bit */
	const char *reason;			/* a format for the table that was changed, and the one that is sent */
} Description;

static const Description descriptions[] = {
	{TK_WARNING_TRUNCATED, TK_OP_DELETE, "TRUNCATE of %s is not sent, so its rows stay in the topic of table %s"},
	{TK_WARNING_PARTITION_REMOVED, TK_OP_DELETE, "%s was detached or dropped, but its rows stay in the topic of table %s"},
	{TK_WARNING_UNLOGGED, TK_OP_DELETE, "%s is unlogged, so rows that it loses stay in the topic of table %s"},
	{TK_WARNING_ROWS_MISSING, TK_OP_INSERT, "%s was attached, but its rows are not in the topic of table %s"},
	{TK_WARNING_REWRITTEN, TK_OP_UPDATE, "%s was rewritten, but the new values are not in the topic of table %s"},
	{TK_WARNING_COLUMN_ADDED, TK_OP_UPDATE,
	"%s has a new column with a default, but its values are not in the topic of table %s"},
	{TK_WARNING_LABEL_RENAMED, TK_OP_UPDATE,
	"%s has an enum whose label was renamed, but the old one stays in the topic of table %s"},
};

/* Does the topic get an event for it after all, or a snapshot by itself? */
static bool
is_made_good(const TkSentTable *table, TkWarningKind kind, const List *truncated)
{
	if (kind == TK_WARNING_TRUNCATED)
		return (table->operations & TK_OP_TRUNCATE) != 0 && tk_oid_set_has(truncated, table->relid) &&
			!tk_has_children_beyond(table->d->pipeline_id, table->relid, truncated);
	if (kind == TK_WARNING_ROWS_MISSING)
		return table->options->snapshot;
	return (kind == TK_WARNING_REWRITTEN || kind == TK_WARNING_COLUMN_ADDED) && table->options->resync_after_rewrite;
}

/* events: those that concern the table */
static void
warn_of_kind(const TkSentTable *table, const Description *description, const List *events)
{
	TkWarning	warning = {.kind = description->kind,.table = table->relid};
	const TkEventless *first = NULL;
	List	   *members = NIL;
	const ListCell *lc;

	foreach(lc, events)
	{
		const TkEventless *event = (const TkEventless *) lfirst(lc);

		if (event->kind != description->kind)
			continue;
		first = first != NULL ? first : event;
		members = lappend_oid(members, event->relid);
	}
	if (first == NULL)
		return;
	members = tk_make_oid_set(members);
	if (tk_warning_remedy(warning.kind) == TK_REMEDY_RESYNC)
		warning.members = members;
	warning.reason = psprintf(description->reason,
							  list_length(members) == 1 ? first->name :
							  psprintf("%s (and %d more)", first->name, list_length(members) - 1),
							  tk_qualified_name(table->relid));
	tk_warn(table->d, &warning);
}

void
tk_warn_of_eventless(const TkDefinition *d, const List *events, const List *truncated)
{
	List	   *concerned = NIL;
	const ListCell *lc;
	ListCell   *sent;

	foreach(lc, events)
		concerned = list_concat(concerned, ((const TkEventless *) lfirst(lc))->above);
	foreach(sent, tk_find_sent_tables(d, tk_make_oid_set(concerned)))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(sent);
		List	   *its = NIL;

		foreach(lc, table->entry->outbox ? NIL : events)
		{
			const TkEventless *event = (const TkEventless *) lfirst(lc);

			if (tk_oid_set_has(event->above, table->relid) && tk_sends_rows_of(table, event->relid))
				its = lappend(its, lfirst(lc));
		}
		for (int i = 0; i < (int) lengthof(descriptions); i++)
		{
			if ((table->operations & descriptions[i].stands_for) != 0 && !is_made_good(table, descriptions[i].kind, truncated))
				warn_of_kind(table, &descriptions[i], its);
		}
		list_free(its);
	}
}

/*
 * The caller gets one WARNING, however many tables there are, and one more for outboxes, whose remedy is another.
 * reported: the two flags for that.
 */
static void
warn_of_gap(const TkSentTable *table, TkWarningKind kind, const char *what, bool *reported)
{
	bool		outbox = table->entry->outbox;
	TkWarning	warning = {.kind = outbox ? TK_WARNING_SKIPPED : kind,.table = table->relid};

	if ((table->entry->ignored_warnings & TK_WARNING_BIT(warning.kind)) != 0)
		return;
	warning.reason = psprintf(outbox ? "Kafka may lack events of outbox %s, because %s" :
							  "table %s may differ from its topic, because %s", tk_qualified_name(table->relid), what);
	(void) tk_store_warning(table->d, &warning);
	if (!reported[outbox])
		tk_report_warning(table->d, &warning);
	reported[outbox] = true;
}

void
tk_warn_of_skipped(const TkDefinition *d, Oid relid, bool deletes, const char *what)
{
	List	   *relids = OidIsValid(relid) ? tk_tables_above(list_make1_oid(relid)) : tk_published_oids(d);
	bool		reported[2] = {false, false};
	ListCell   *lc;

	foreach(lc, tk_find_sent_tables(d, relids))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);
		bool		stale = deletes && (table->operations & (TK_OP_DELETE | TK_OP_TRUNCATE)) != 0;

		if (!OidIsValid(relid) || tk_sends_rows_of(table, relid))
			warn_of_gap(table, stale ? TK_WARNING_SKIPPED : TK_WARNING_ROWS_MISSING, what, reported);
	}
}

/* A snapshot removes no keys, and lacks the events that were deleted from an outbox before it. */
void
tk_warn_of_restored(const TkDefinition *d)
{
	const char *what = "the pipeline was restored or cloned (dismiss this if its topics are new)";
	bool		reported[2] = {false, false};
	ListCell   *lc;

	foreach(lc, tk_find_sent_tables(d, tk_published_oids(d)))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);

		if (table->entry->outbox || (table->operations & (TK_OP_DELETE | TK_OP_TRUNCATE)) != 0)
			warn_of_gap(table, TK_WARNING_REPLACED, what, reported);
		else if (!table->options->snapshot)
			warn_of_gap(table, TK_WARNING_ROWS_MISSING, what, reported);
	}
}
