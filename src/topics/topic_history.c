/*
 * topic_history.c
 *	  Warns when a table gets a topic that has records already.
 *
 *	SELECT kafka.remove_table('shop', 'orders');
 *	DELETE FROM orders WHERE id = 1;
 *	SELECT kafka.add_table('shop', 'orders');
 *
 * The topic has missed the DELETE.  The new snapshot sends the rows that the topic lacks, but deletes no key, so the
 * table gets the warning "replaced".  The same holds if the records are another table's, or those of a dropped
 * pipeline.
 *
 * kafka.written_topic lists the topics that a worker has written.  But the worker may lag, so that a topic is empty now
 * and still gets the old changes.  Therefore a table that leaves also stores a "departure" with its WAL position.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "catalog/pg_class.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/pg_lsn.h"
#include "utils/timestamp.h"

#include "options/dated_options.h"
#include "own_catalog/handover.h"
#include "own_catalog/journal.h"
#include "own_catalog/oids.h"
#include "own_catalog/relatives.h"
#include "own_catalog/relay_copies.h"
#include "publishing/vacated.h"
#include "tables/field_names.h"
#include "tables/leaves.h"
#include "tables/table_topic.h"
#include "topics/topic_history.h"
#include "warnings/kept_keys.h"
#include "warnings/warning_hints.h"
#include "warnings/warning_messages.h"
#include "warnings/warnings.h"

#define UNKNOWN_POSITION PG_UINT64_MAX

/* Has another table of the pipeline this topic by its option "topic"? */
static bool
is_given_to_other(const TkDefinition *d, Oid relid, const char *topic)
{
	ListCell   *lc;

	foreach(lc, tk_tables_with_given_topic(d->pipeline_id, topic))
	{
		const TkTableEntry *entry = lfirst_oid(lc) != relid ? tk_load_table_entry(d, lfirst_oid(lc)) : NULL;

		if (entry != NULL && !entry->removed && entry->settings.topic != NULL &&
			strcmp(entry->settings.topic, topic) == 0)
			return true;
	}
	return false;
}

const TkRow *
tk_find_written_topic(const TkDefinition *d, const char *topic)
{
	return tk_find_row("written_topic",
					   TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("topic", CStringGetTextDatum(topic))));
}

bool
tk_has_just_joined(const TkDefinition *d, Oid relid)
{
	return tk_find_note(TK_NOTE_MATCHED, relid, (Oid) d->pipeline_id) != NULL ||
		tk_find_note(TK_NOTE_OWN_TOPIC, relid, (Oid) d->pipeline_id) != NULL;
}

static List *
find_dropped_writers(const char *topic)
{
	List	   *rows = tk_find_rows("written_topic", TK_CELLS(TK_CELL("topic", CStringGetTextDatum(topic))));
	ListCell   *lc;

	foreach(lc, rows)
	{
		const TkDefinition *writer = tk_definition_by_id(DatumGetInt32(tk_get_value(lfirst(lc), "pipeline_id")));

		if (writer != NULL && !writer->dropping)
			rows = foreach_delete_current(rows, lc);
	}
	return rows;
}

/* Has a dropped pipeline written to the topic, and this one not yet? */
static bool
is_abandoned(const TkDefinition *d, const char *topic)
{
	return find_dropped_writers(topic) != NIL && tk_find_written_topic(d, topic) == NULL;
}

List *
tk_list_abandoned_topics(void)
{
	static TkStatement find = {
		"SELECT topic FROM kafka.written_topic "
		"WHERE pipeline_id NOT IN (SELECT pipeline_id FROM kafka.pipeline WHERE NOT dropping)", 0, {0}, NULL
	};
	uint64		n = tk_execute(&find, NULL, NULL, false);
	List	   *topics = NIL;

	for (uint64 i = 0; i < n; i++)
		topics = lappend(topics, SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1));
	return topics;
}

/* A row from before version 1.3 names no cluster, and counts for any. */
void
tk_forget_abandoned_topic(const char *topic, const char *cluster)
{
	ListCell   *lc;

	foreach(lc, find_dropped_writers(topic))
	{
		const char *its = tk_get_text(lfirst(lc), "cluster");

		if (its == NULL || its[0] == '\0' || strcmp(its, cluster) == 0)
			(void) tk_delete_row(lfirst(lc));
	}
}

const TkSentTable *
tk_find_table_with_topic(const TkDefinition *d, Oid relid)
{
	List	   *tables = tk_find_sent_tables(d, list_make1_oid(relid));

	return tables != NIL && !((const TkSentTable *) linitial(tables))->entry->outbox ? linitial(tables) : NULL;
}

void
tk_warn_of_table(const TkSentTable *table, TkWarningKind kind, const char *what)
{
	TkWarning	warning = {.kind = kind,.table = table->relid};

	warning.reason = psprintf("table %s %s", tk_qualified_name(table->relid), what);
	tk_warn(table->d, &warning);
}

static void
warn_of_uncopied(const TkSentTable *table, const List *leaves)
{
	TkWarning	warning = {.kind = TK_WARNING_ROWS_MISSING,.table = table->relid};
	const ListCell *lc;

	if (table->options->snapshot || table->entry->outbox || (table->operations & TK_OP_INSERT) == 0)
		return;
	foreach(lc, leaves)
	{
		if (tk_sends_rows_of(table, lfirst_oid(lc)) && tk_has_rows(lfirst_oid(lc)))
			warning.members = lappend_oid(warning.members, lfirst_oid(lc));
	}
	warning.traits = tk_holds_old_rows(table->options) ? TK_TRAIT_CHOSEN : 0;
	warning.reason = psprintf("the rows of table %s are not copied, because the option snapshot is \"none\"",
							  tk_qualified_name(table->relid));
	if (warning.members != NIL)
		tk_warn(table->d, &warning);
}

/* Searches the table's relatives too, because a user's publication may send its partitions under their own names. */
void
tk_warn_of_uncopied(const TkDefinition *d, Oid relid)
{
	List	   *below = tk_tables_below(list_make1_oid(relid));
	List	   *related = tk_make_oid_set(list_concat(tk_tables_above(list_make1_oid(relid)), below));
	ListCell   *lc;

	foreach(lc, tk_find_sent_tables(d, related))
	{
		const TkSentTable *table = (const TkSentTable *) lfirst(lc);

		warn_of_uncopied(table, tk_oids_in_set(tk_sent_leaves(table), below));
	}
}

/* relhassubclass is not enough, because ANALYZE clears it when the last child is gone.  So the option counts too. */
bool
tk_may_have_had_members(Oid relid, Jsonb *options)
{
	return get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE || tk_may_have_children(relid) ||
		(options != NULL && tk_parse_table_options(options, "a table")->children);
}

void
tk_keep_keys_of_members(const TkDefinition *d, Oid relid, const TkTableEntry *entry)
{
	if ((entry == NULL || !entry->outbox) && tk_may_have_had_members(relid, entry != NULL ? entry->options : NULL))
		tk_keep_keys(d, relid, TK_LOSS_PARTITION);
}

/*
 * Has the table just taken the name of another sent table?  With a user's publication we can't tell, because a table
 * can join that without claiming its row in kafka.vacated_name.
 */
static bool
is_successor(const TkSentTable *table)
{
	const TkVacated *vacated;

	if (table->d->publication != NULL)
		return false;
	vacated = tk_read_vacated(table->d, table->relid);
	return vacated != NULL && OidIsValid(vacated->relid) && vacated->relid != table->relid;
}

/* Returns the warning "replaced" for a topic that has records already. */
static TkWarning
describe_earlier_records(const TkSentTable *table, List *members)
{
	TkWarning	warning = {.kind = TK_WARNING_REPLACED,.table = table->relid,.members = members};

	warning.reason = psprintf("table %s gets a topic that has records already, perhaps with keys that the table lacks",
							  tk_qualified_name(table->relid));
	return warning;
}

/*
 * Gives the warning "replaced", and protects the topic's keys from auto_repair.  The records may be this table's own,
 * from before it lost a partition, unless it is known to replace another table.  The keys are protected even if the
 * pipeline sends no deletes and so gives no warning, because that option may change.  members: NIL, or TK_PRESUMED_USE.
 */
static void
warn_of_earlier_records(const TkSentTable *table, List *members)
{
	TkWarning	warning = describe_earlier_records(table, members);

	if (tk_is_inheriting(table->d->pipeline_id))
		return;					/* the notes tell whose the records are */
	tk_keep_keys(table->d, table->relid, TK_LOSS_TABLE);
	if (!is_successor(table))
		tk_keep_keys_of_members(table->d, table->relid, table->entry);
	if ((table->operations & TK_OP_DELETE) != 0)
		tk_warn(table->d, &warning);
}

static void
warn_of_absence(const TkSentTable *table, List *members)
{
	warn_of_uncopied(table, tk_sent_leaves(table));
	warn_of_earlier_records(table, members);
}

void
tk_warn_of_absence(const TkSentTable *table)
{
	warn_of_absence(table, NIL);
}

/* Had an earlier table of this name rows for this topic?  The pipeline may not have written them yet. */
static bool
has_name_with_rows(const TkSentTable *table)
{
	const TkVacated *vacated = tk_read_vacated(table->d, table->relid);

	return vacated != NULL && vacated->had_rows && !tk_has_option(vacated->options, "topic") &&
		table->entry->settings.topic == NULL;
}

/* Has a shared topic rule chosen the table's topic? */
static bool
is_ruled(const TkSentTable *table, const TkTopicName *name)
{
	return name->chosen && table->entry->settings.topic == NULL;
}

/*
 * Would earlier records in the topic be taken for this table's?  Not if tables share the topic on purpose, by a rule or
 * by the option topic, unless a tag marks the keys of this table.
 */
static bool
owns_records(const TkSentTable *table, const TkTopicName *name)
{
	if (is_ruled(table, name))
		return name->key_tag.field != NULL && !name->shared_tag;
	return !is_given_to_other(table->d, table->relid, name->topic);
}

static bool
has_written_records(const TkSentTable *table, const TkTopicName *name)
{
	return tk_find_written_topic(table->d, name->topic) != NULL &&
		(!is_ruled(table, name) || name->key_tag.field == NULL ||
		 tk_is_tag_written(table->d, name->topic, name->key_tag.value));
}

/*
 * Stores two facts that can't be found out when the table returns.  One is that it has had children.  The other is
 * whether the pipeline has yet to send its first rows.  No WAL position bounds those, because open transactions may
 * have written them, so the departure gets UNKNOWN_POSITION.
 */
void
tk_note_departure(const TkSentTable *table, bool is_new)
{
	const TkTopicName *name;
	bool		has_past;
	bool		awaits_rows;

	if (table == NULL || table->entry->outbox)
		return;
	name = tk_names_of_table(table->d, table->relid, table->entry);
	has_past = tk_find_kept_keys(table->d, table->relid, name->topic) != NIL;
	if ((is_new || tk_has_just_joined(table->d, table->relid)) && !has_past &&
		!tk_any_sent_leaf(table, tk_is_written_here))
		return;
	awaits_rows = !has_written_records(table, name) && (has_past || tk_any_sent_leaf(table, tk_has_had_rows));
	tk_keep_keys_of_members(table->d, table->relid, table->entry);
	tk_store_departure(table->d, table->relid, awaits_rows ? UNKNOWN_POSITION : GetXLogInsertRecPtr());
}

/* At ALTER PUBLICATION the vacated name is gone, and a pipeline that lags has not noted the topic as written. */
void
tk_note_filled_predecessor(const TkDefinition *d, Oid relid)
{
	const TkSentTable *table = tk_load_sent_table(d, relid);

	if (!table->entry->outbox && !has_written_records(table, tk_names_of_table(d, relid, table->entry)))
		tk_store_departure(d, relid, UNKNOWN_POSITION);
}

/*
 * Warns a table that has got its topic: for certain if unsent changes may still reach the topic, and as TK_PRESUMED_USE
 * if only the catalog says that it has records.  is_back: the table returns to this topic, and the pipeline may not
 * have written its earlier changes yet.
 */
static void
judge_arrival(const TkSentTable *table, bool is_back)
{
	const TkTopicName *name = tk_names_of_table(table->d, table->relid, table->entry);
	bool		owns = owns_records(table, name);
	List	   *departures = tk_take_departures(table->d, table->relid, owns);
	bool		awaits_rows = owns && has_name_with_rows(table);
	ListCell   *lc;

	foreach(lc, departures)
	{
		awaits_rows |= DatumGetLSN(tk_get_value(lfirst(lc), "lsn")) == UNKNOWN_POSITION;
		is_back |= tk_may_follow_unsent_changes(table->d, lfirst(lc));
	}
	tk_inherit_kept_keys(table->d, table->relid);
	if (awaits_rows || (is_back && tk_any_sent_leaf(table, tk_has_had_rows)))
		tk_warn_of_absence(table);
	else if (((owns || departures != NIL) && has_written_records(table, name)) || is_abandoned(table->d, name->topic))
		warn_of_absence(table, TK_PRESUMED_USE);
	else if (departures != NIL)
		warn_of_uncopied(table, tk_sent_leaves(table));
}

void
tk_warn_of_used_topic(const TkDefinition *d, Oid relid)
{
	const TkSentTable *table = tk_find_table_with_topic(d, relid);

	if (table != NULL)
		judge_arrival(table, false);
}

/*
 * The snapshot of a new outbox sends each row as an event.  It can't leave out those that the predecessor has sent,
 * because nothing tells them from events that only the successor has got.  An empty predecessor proves nothing, since
 * its rows may have been moved.  Nor does a relay's empty copy that is new or in doubt: its rows may come later.
 */
void
tk_warn_of_repeated_events(const TkDefinition *d, Oid relid, bool created)
{
	const TkTableEntry *entry = tk_load_table_entry(d, relid);
	TkWarning	warning = {.kind = TK_WARNING_REPLACED,.table = relid,.has_whole_hint = true,.loses_no_rows = true};

	if (entry == NULL || !entry->outbox || !tk_options_of(d)->snapshot)
		return;
	if (!tk_sends_any_rows(d, relid) &&
		!(created ? tk_may_fill_new_copy() : tk_has_doubted_copy(tk_sent_leaves_of(d, relid))))
		return;
	warning.reason = psprintf("Kafka may get events of outbox %s twice, because all its rows are sent after a swap",
							  tk_qualified_name(relid));
	warning.hint = psprintf("Let consumers skip the events whose ids they know. Then %s.",
							tk_propose_dismissal(d, warning.kind, relid));
	tk_warn(d, &warning);
}

/*
 * Warns a table whose topic had records before this pipeline's first one, as that of a second shard has.  Their offsets
 * protect these records one by one (verify/protected_keys.c), so no event is stored, which would keep our keys too.
 */
static void
warn_of_earlier_writer(const TkSentTable *table)
{
	TkWarning	warning = describe_earlier_records(table, TK_PRESUMED_USE);

	warning.loses_no_rows = true;
	if ((table->operations & TK_OP_DELETE) != 0)
		tk_warn(table->d, &warning);
}

/* With "confirm": "kafka" an heir knows the history of a lost pipeline's topic from the notes and the slot. */
void
tk_warn_at_first_start(const TkSentTable *table, TkTopicUse use)
{
	const char *topic = tk_topic_of_table(table->d, table->relid, table->entry);
	bool		is_heir = tk_is_inheriting(table->d->pipeline_id);
	bool		is_written = tk_find_written_topic(table->d, topic) != NULL;

	if (use == TK_TOPIC_USED && !is_heir && !is_written && !is_abandoned(table->d, topic) &&
		!tk_has_topic_of_original(table->d, table->relid))
	{
		warn_of_earlier_writer(table);
		return;
	}
	if (use == TK_TOPIC_USED && !(is_heir && is_written && tk_confirms_kafka()))
		tk_keep_keys(table->d, table->relid, TK_LOSS_HISTORY);
	if (is_abandoned(table->d, topic))
		warn_of_absence(table, TK_PRESUMED_USE);
	else if (use == TK_TOPIC_USED)
		warn_of_earlier_records(table, TK_PRESUMED_USE);
}

/*
 * The warning may have been given and dismissed.  Its row in kafka.kept_keys still shows that, because only a
 * verification removes that row.
 */
void
tk_warn_of_unjudged_topic(const TkSentTable *table)
{
	bool		judged = tk_find_row("verification", TK_CELLS(TK_OF_PIPELINE(table->d->pipeline_id),
															  TK_CELL("table", ObjectIdGetDatum(table->relid))));
	ListCell   *lc;

	foreach(lc, tk_find_kept_keys(table->d, table->relid, NULL))
		judged |= OidIsValid(DatumGetObjectId(tk_get_value(lfirst(lc), "table")));
	if (!judged && !table->entry->outbox)
		tk_warn_at_first_start(table, TK_TOPIC_USED);
}

void
tk_report_abandoned_topics(const TkDefinition *d)
{
	ListCell   *lc;

	foreach(lc, tk_find_rows("warning", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id))))
	{
		const TkRow *row = lfirst(lc);
		TkWarningKind kind = tk_find_warning_kind(tk_get_text(row, "kind"));

		if ((kind == TK_WARNING_REPLACED || kind == TK_WARNING_ROWS_MISSING) &&
			find_dropped_writers(tk_get_text(row, "topic")) != NIL)
			tk_queue_warning_message(d, kind, DatumGetObjectId(tk_get_value(row, "table")), tk_get_text(row, "reason"),
									 tk_get_text(row, "hint"), false, false);
	}
}

/* The warning "skipped" has the same members for another reason: see TK_ONLY_REWRITTEN. */
#define PRESUMED_KINDS (TK_ALL_WARNINGS & ~(TK_WARNING_BIT(TK_WARNING_SKIPPED) | TK_WARNING_BIT(TK_WARNING_TABLE_GONE)))

List *
tk_list_presumed_used(const TkDefinition *d)
{
	List	   *relids = NIL;
	ListCell   *lc;

	foreach(lc, tk_list_warnings(d, "member", InvalidOid, PRESUMED_KINDS))
		relids = lappend_oid(relids, DatumGetObjectId(tk_get_value(lfirst(lc), "table")));
	return tk_make_oid_set(relids);
}

/* The topic is empty, so drop the rows of kafka.kept_keys up to the warning.  Later ones may be for unsent changes. */
static void
forget_earlier_keys(const TkSentTable *table, const TkRow *warning)
{
	const char *topic = tk_topic_of_table(table->d, table->relid, table->entry);
	List	   *kept = tk_find_kept_keys(table->d, table->relid, topic);
	TimestampTz warned_at = DatumGetTimestampTz(tk_get_value(warning, "latest"));
	ListCell   *lc;

	foreach(lc, kept)
	{
		if (DatumGetTimestampTz(tk_get_value(lfirst(lc), "latest")) > warned_at)
			kept = foreach_delete_current(kept, lc);
	}
	tk_forget_kept_keys(table->d, table->relid, topic, kept);
}

void
tk_withdraw_presumed_use(const TkSentTable *table)
{
	const TkRow *warning = NULL;
	ListCell   *lc;

	foreach(lc, tk_list_warnings(table->d, "table", table->relid, PRESUMED_KINDS))
	{
		if (!OidIsValid(DatumGetObjectId(tk_get_value(lfirst(lc), "member"))))
			warning = lfirst(lc);
	}
	if (warning == NULL || !tk_delete_row(warning))
		return;
	tk_recount_warnings_at_commit();
	if (!tk_has_stale_keys(table->d, table->relid))
		forget_earlier_keys(table, warning);
}

void
tk_pass_on_fields(const TkSentTable *table, const char *old_topic, const char *topic)
{
	if (topic[0] != '\0' && tk_find_written_topic(table->d, topic) == NULL)
		tk_pass_on_field_names(table->d->pipeline_id, old_topic, topic);
}

/* Until the pipeline has passed the removal, it sends the table's changes by the old options, to the old topic. */
void
tk_warn_of_return(const TkDefinition *d, const TkTableEntry *old)
{
	const TkSentTable *table = tk_find_table_with_topic(d, old->relid);
	const char *old_topic = tk_topic_of_table(d, old->relid, old);
	const char *topic;

	if (table == NULL)
		return;
	topic = tk_topic_of_table(d, old->relid, table->entry);
	tk_pass_on_fields(table, old_topic, topic);
	judge_arrival(table, strcmp(old_topic, topic) == 0);
}
