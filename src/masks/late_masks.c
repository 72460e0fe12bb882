/*
 * late_masks.c
 *	  Acts on a mask that comes when the table's topic has records already.
 *
 *	SELECT kafka.set_table('shop', 'users', '{"mask": {"email": "hash"}}');		-- users has been sent for a year
 *
 * Kafka changes no record.  So the rows are sent again, which replaces the clear values in consumers' copies, and lets
 * compaction remove the old records.  The warning late_mask stays until the topic has no record from before the mask
 * (worker/old_records.c).  After a mask on the key or on partition_by no record replaces an old one.  Only
 * kafka.rebuild() helps then.
 *
 * Nothing replaces the records in a topic that the table has left, as by a rename.  So each such topic has its own
 * row of the warning, which stays until the topic is deleted.
 */
#include "postgres.h"

#include "masks/late_masks.h"
#include "publishing/definition_checks.h"
#include "registry/table_changes.h"
#include "tables/column_masks.h"
#include "tables/snapshot_request.h"
#include "tables/table_key.h"
#include "tables/table_topic.h"
#include "topics/compaction.h"
#include "topics/left_topics.h"
#include "warnings/warning_hints.h"
#include "warnings/warnings.h"

/*
 * A snapshot replaces the record of each key, also of a row that a repair finds equal because its value is null.
 * Without compaction or snapshots the topic may lack old rows on purpose, and a repair spares these.  It also waits
 * while a warning says that the rows may show too much.
 */
static void
send_rows_again(const TkSentTable *table)
{
	TkWarning	warning = {.kind = TK_WARNING_REWRITTEN,.table = table->relid};
	uint64		doubts = TK_WARNING_BIT(TK_WARNING_UNMASKED_COPY) | TK_WARNING_BIT(TK_WARNING_RULE_LOST);
	ListCell   *lc;

	if (!tk_sends_any_rows(table->d, table->relid))
		return;
	if (table->options->auto_repair == TK_AUTO_REPAIR_OFF || !table->options->snapshot ||
		!tk_is_known_as_compacted(table) || tk_has_caused_warning(table->d, table->relid, doubts))
	{
		warning.reason = psprintf("table %s has new masks, but the last records of its rows lack them",
								  tk_qualified_name(table->relid));
		tk_warn(table->d, &warning);
		return;
	}
	foreach(lc, tk_sent_leaves(table))
	{
		/* tk_follow_options() has begun an unfinished snapshot anew. */
		if (!tk_is_unfinished(table->d, lfirst_oid(lc)))
			tk_request_copy(table->d, lfirst_oid(lc), TK_REPEAT_OPTIONS);
	}
}

/* Returns the warning without its reason.  is_left: the table doesn't have this topic any more. */
static TkWarning
describe_old_records(Oid relid, const char *topic, bool is_left)
{
	TkWarning	warning = {.kind = TK_WARNING_LATE_MASK,.table = relid,.topic = topic};

	if (is_left)
	{
		warning.traits = TK_TRAIT_LEFT_TOPIC;
		warning.has_whole_hint = true;
		warning.hint = "No rebuild reaches that topic, so delete it unless another table uses it.";
	}
	return warning;
}

static void
warn_of_left_topic(const TkSentTable *table, const char *topic, const char *columns)
{
	TkWarning	warning = describe_old_records(table->relid, topic, true);

	warning.reason = psprintf("former topic \"%s\" of table %s may keep its records from before the mask of %s until "
							  "you delete that topic", topic, tk_qualified_name(table->relid), columns);
	tk_warn(table->d, &warning);
}

void
tk_follow_late_masks(const TkSentTable *table, const char *topic, const List *columns)
{
	const TkDefinition *d = table->d;
	TkWarning	warning = describe_old_records(table->relid, topic, false);
	List	   *key = tk_parse_table_options(table->entry->options, d->name)->keys;
	bool		is_left = strcmp(topic, tk_topic_of_table(d, table->relid, table->entry)) != 0;
	bool		has_new_key = false;
	StringInfo	names = makeStringInfo();
	const ListCell *lc;

	if (key == NIL)
		key = tk_default_key(d, table->relid, table->operations);
	foreach(lc, columns)
	{
		const char *name = ((const TkColumnMask *) lfirst(lc))->name;

		appendStringInfo(names, "%s\"%s\"", names->len > 0 ? ", " : "", name);
		has_new_key |= tk_has_column(key, name) || tk_has_column(table->entry->partition_by, name);
	}

	/* These come first, because they would replace the row of the present topic, and the view shows the last. */
	foreach(lc, tk_list_left_topics(d, table->relid))
	{
		if (strcmp(strVal(lfirst(lc)), topic) != 0)
			warn_of_left_topic(table, strVal(lfirst(lc)), names->data);
	}
	warning.reason = psprintf("topic \"%s\" has records of table %s from before the mask of %s%s", topic,
							  tk_qualified_name(table->relid), names->data,
							  has_new_key ? ", whose keys no later record replaces" : "");
	tk_warn(d, &warning);
	tk_note_table_change();
	if (!is_left && !has_new_key && key != NIL)
		send_rows_again(table);
}

/* The row keeps its time, because that tells which records are from before the mask. */
void
tk_readdress_late_masks(const TkDefinition *d, Oid former, Oid relid)
{
	Datum		table = ObjectIdGetDatum(relid);
	ListCell   *lc;

	foreach(lc, tk_list_warnings(d, "table", former, TK_WARNING_BIT(TK_WARNING_LATE_MASK)))
	{
		const char *topic = tk_get_text(lfirst(lc), "topic");
		bool		is_left = strcmp(topic, tk_topic_of_table(d, relid, tk_load_table_entry(d, relid))) != 0;
		TkWarning	warning = describe_old_records(relid, topic, is_left);
		TkAdvice	advice = tk_choose_remedy(d, &warning);

		if (former == relid || !is_left)
			(void) tk_update_row(lfirst(lc), TK_CELLS(TK_CELL("table", table), TK_CELL("member", table),
													  TK_ADVICE_CELLS(advice)));
	}
}
