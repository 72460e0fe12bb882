/*
 * lost_changes.c
 *	  Judges the changes that a pipeline is about to give up, asks for their repair, and warns of them.
 *
 * A change belongs to the topic of the name that its table had at the time.  So the table that needs the repair is the
 * one that has this topic now:
 *
 *	  the table has kept its topic      It is repaired.  If no repair would restore it, the pipeline keeps its WAL.
 *	  a successor has the name          The successor is repaired, and not the old table, which may be an archive now.
 *	  the table has only a new name     It is repaired in its new topic, if it is still sent.
 *	  the table is gone, or isn't sent  No repair is possible, so the table gets a warning that outlasts it.
 *
 * A partition that has left its root gets that warning too.  A table that has left its topic hinders only by its options,
 * which say that consumers need each change, as those of an outbox do.  Otherwise one migration during an outage would
 * fill the disk.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "own_catalog/oids.h"
#include "publishing/vacated.h"
#include "review/lost_changes.h"
#include "review/restorable.h"
#include "tables/table_topic.h"
#include "topics/topic_history.h"
#include "warnings/warning_hints.h"
#include "warnings/warnings.h"

#define LOST_VERSIONS TK_WARNING_BIT(TK_WARNING_VERSIONS_LOST)

#define SHED_CAUSE "the pipeline has given up WAL that had no more room"

/* When the lost changes have committed, and why they are lost */
typedef struct Gap
{
	TimestampTz since;
	TimestampTz until;
	const char *cause;
} Gap;

/* Returns the table's former name, with its schema and with quotes where SQL needs them. */
static const char *
quote_past_name(const TkPastTable *table)
{
	return quote_qualified_identifier(NameStr(table->schema), NameStr(table->name));
}

/* Returns the topic to which the table's changes go under its former name. */
static const TkTopicName *
find_past_topic(const TkDefinition *d, const TkPastTable *table)
{
	return tk_names_of_former_table(d, NameStr(table->schema), NameStr(table->name),
									tk_given_topic(tk_load_table_entry(d, table->relid)));
}

/* Has a sent table the topic and the tag that it had under its former name? */
static bool
has_kept_topic(const TkDefinition *d, const TkPastTable *table)
{
	const TkTopicName *before = find_past_topic(d, table);
	const TkTopicName *now = tk_names_of_table(d, table->relid, tk_load_table_entry(d, table->relid));

	return strcmp(before->topic, now->topic) == 0 && tk_is_same_tag(&before->key_tag, &now->key_tag);
}

/* Returns the table whose repair makes up for lost changes of this root, or InvalidOid. */
static Oid
find_table_to_repair(const TkDefinition *d, const TkPastTable *root)
{
	Oid			own = tk_publishes_table(d, root->relid) ? root->relid : InvalidOid;
	Oid			namesake = get_relname_relid(NameStr(root->name), get_namespace_oid(NameStr(root->schema), true));

	if (OidIsValid(own) && has_kept_topic(d, root))
		return own;
	return OidIsValid(namesake) && tk_find_table_with_topic(d, namesake) != NULL ? namesake : own;
}

/* The options of a table that has left are stored until the pipeline has passed its changes. */
const char *
tk_judge_lost_changes(const TkDefinition *d, const TkLostChanges *changes, const List *topics)
{
	const TkSentTable *table = tk_load_sent_table(d, changes->root.relid);
	const char *obstacle;

	if (changes->of_outbox)
		obstacle = TK_OUTBOX_OBSTACLE;
	else if (find_table_to_repair(d, &changes->root) == table->relid)
		obstacle = tk_judge_restoring(table, changes->operation != TK_OP_INSERT, topics, NULL);
	else
		obstacle = tk_judge_restoring_options(table);
	return tk_describe_obstacle(quote_past_name(&changes->root), obstacle);
}

/*
 * Stores the warning versions_lost.  A table has one, whose columns "since" and "latest" span all of its losses.
 * what: the beginning of the reason.
 */
static void
store_lasting_warning(const TkDefinition *d, TkWarning warning, const char *what, Gap gap)
{
	const TkTableEntry *entry = tk_load_table_entry(d, warning.table);
	ListCell   *lc;

	if (entry != NULL && (entry->ignored_warnings & LOST_VERSIONS) != 0)
		return;
	foreach(lc, tk_list_warnings(d, "table", warning.table, LOST_VERSIONS))
		gap.since = Min(gap.since, DatumGetTimestampTz(tk_get_value(lfirst(lc), "since")));
	warning.kind = TK_WARNING_VERSIONS_LOST;
	warning.reason = psprintf("%s from %s", what, timestamptz_to_str(gap.since));
	warning.reason = psprintf("%s to %s, because %s", warning.reason, timestamptz_to_str(gap.until), gap.cause);
	if (warning.has_whole_hint)
		warning.hint = tk_make_nameless_hint(d, warning.kind, warning.reason);
	(void) tk_store_warning(d, &warning);
	foreach(lc, tk_list_warnings(d, "table", warning.table, LOST_VERSIONS))
		(void) tk_update_row(lfirst(lc), TK_CELLS(TK_CELL("since", TimestampTzGetDatum(gap.since)),
												  TK_CELL("latest", TimestampTzGetDatum(gap.until))));
	tk_recount_warnings_at_commit();
}

void
tk_store_lost_versions(const TkDefinition *d, const List *tables, TimestampTz since, TimestampTz until,
					   const char *cause)
{
	const Gap	gap = {since, until, cause};
	const ListCell *lc;

	foreach(lc, tables)
	{
		TkWarning	warning = {.table = lfirst_oid(lc)};

		warning.hint = "An automatic repair sends the present rows and deletes. Tell the consumers that need each change.";
		store_lasting_warning(d, warning, psprintf("the topic of table %s may lack versions of rows",
												   tk_qualified_name(warning.table)), gap);
	}
}

void
tk_log_lost_versions(const TkDefinition *d, TimestampTz since, TimestampTz until, const char *cause)
{
	const char *from = pstrdup(timestamptz_to_str(since));

	ereport(WARNING,
			(errmsg("pipeline \"%s\" will not send the changes from %s to %s, because %s", d->name, from,
					timestamptz_to_str(until), cause),
			 errdetail("The tables have the warning versions_lost. "
					   "An automatic repair restores the present rows of those that are still sent.")));
}

/* Warns of a table or partition whose changes no repair will send, because it has left the topic of this root. */
static void
warn_of_departed(const TkDefinition *d, const TkPastTable *table, const TkPastTable *root, Gap gap)
{
	TkWarning	warning = {.table = table->relid,.topic = find_past_topic(d, root)->topic,.has_whole_hint = true};

	store_lasting_warning(d, warning, psprintf("table %s has left topic \"%s\", which lacks its changes",
											   quote_past_name(table), warning.topic), gap);
}

/* The table and the topic have the same history, so each stale key that the gap has left is a real delete. */
static void
ask_for_repair(const TkDefinition *d, Oid table)
{
	TkWarning	warning = {.kind = TK_WARNING_SKIPPED,.table = table,.loses_no_rows = true};

	warning.reason = psprintf("table %s may differ from its topic, because " SHED_CAUSE, tk_qualified_name(table));
	(void) tk_store_warning(d, &warning);
}

/*
 * A table that was empty when it gave up its name has left no keys, unless its deletes are lost.  A successor that comes
 * later must then get a repair, so the vacated name has to tell.
 */
static void
prepare_for_successor(const TkDefinition *d, const TkLostChanges *changes)
{
	if (changes->operation != TK_OP_INSERT &&
		!tk_presume_rows_of_vacated(d, NameStr(changes->root.schema), NameStr(changes->root.name)))
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("a transaction that is still open replaces table %s", quote_past_name(&changes->root))));
}

/* DDL may have committed since the changes were judged, so the tables to repair are chosen anew. */
void
tk_warn_of_shed_changes(const TkDefinition *d, const List *changes, TimestampTz since, TimestampTz until)
{
	const Gap	gap = {since, until, SHED_CAUSE};
	List	   *repaired = NIL;
	const ListCell *lc;

	foreach(lc, changes)
	{
		const TkLostChanges *lost = lfirst(lc);
		Oid			table = find_table_to_repair(d, &lost->root);

		prepare_for_successor(d, lost);
		if (OidIsValid(table))
			repaired = lappend_oid(repaired, table);
		if (!OidIsValid(table))
			warn_of_departed(d, &lost->root, &lost->root, gap);
		else if (table == lost->root.relid && tk_find_sending(d, lost->leaf.relid).root != table)
			warn_of_departed(d, &lost->leaf, &lost->root, gap);
	}
	repaired = tk_make_oid_set(repaired);
	foreach(lc, repaired)
		ask_for_repair(d, lfirst_oid(lc));
	tk_store_lost_versions(d, repaired, since, until, SHED_CAUSE);
	if (changes != NIL)
		tk_log_lost_versions(d, since, until, SHED_CAUSE);
}
