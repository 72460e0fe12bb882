/*
 * kept_keys.c
 *	  The table kafka.kept_keys, which says of a topic that it may have the only copy of some keys.
 *
 * A repair can't tell why a key is stale.  Without these rows, a TRUNCATE would let auto_repair delete the keys of a
 * partition that was dropped a year ago.  Warnings can't prevent that, because users dismiss and ignore them, and
 * because they end with their table.  So a row stays until a verification has found no stale key in the topic.
 *
 * If tags tell apart the tables of a topic, a verification sees the keys of only one tag.  So each tag has rows of its
 * own, which count for whichever table has it.  Another row is for the tables that were absent when the pipeline lost
 * transactions.  No verification of a single table ends that one, and it counts only for the tables that come to the
 * topic later.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "server/catalog/kept_keys.h"
#include "server/catalog/members.h"
#include "server/table/table_topic.h"

/* Like TK_WHOLE_TOPIC, no table has this in the column "tag", because tags are made like the names of topics. */
#define ABSENT_TABLES "*"

bool
tk_remembers_kept_keys(void)
{
	return !IsBinaryUpgrade && OidIsValid(tk_own_table("kept_keys"));
}

/* Returns the column "tag" of the rows that the table writes. */
static const char *
find_share(const TkDefinition *d, Oid table)
{
	const TkKeyTag *tag = &tk_names_of_table(d, table, tk_load_table_entry(d, table))->key_tag;

	return tag->field != NULL ? tag->value : TK_WHOLE_TOPIC;
}

static bool
is_whole(const char *share)
{
	return strcmp(share, TK_WHOLE_TOPIC) == 0;
}

List *
tk_find_kept_keys_with_tag(const TkDefinition *d, const char *topic, const char *tag)
{
	return tk_find_rows("kept_keys",
						TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("topic", CStringGetTextDatum(topic)),
								 TK_CELL("tag", CStringGetTextDatum(tag))));
}

/* The whole topic includes the rows of all tags. */
static List *
find_rows_of_share(const TkDefinition *d, const char *topic, const char *share)
{
	if (!tk_remembers_kept_keys())
		return NIL;
	if (!is_whole(share))
		return tk_find_kept_keys_with_tag(d, topic, share);
	return tk_find_rows("kept_keys",
						TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("topic", CStringGetTextDatum(topic))));
}

List *
tk_find_kept_keys(const TkDefinition *d, Oid table, const char *topic)
{
	const char *share = find_share(d, table);
	List	   *rows = find_rows_of_share(d, topic, share);

	if (is_whole(share) || !tk_remembers_kept_keys())
		return rows;
	return list_concat(rows, tk_find_kept_keys_with_tag(d, topic, TK_WHOLE_TOPIC));
}

int
tk_causes_of_kept_keys(const List *rows)
{
	int			causes = 0;
	const ListCell *lc;

	foreach(lc, rows)
		causes |= DatumGetInt32(tk_get_value(lfirst(lc), "causes"));
	return causes;
}

/* The row is always a new one, because a verification that is under way may be about to delete the older ones. */
static void
add_causes(const TkDefinition *d, const char *share, const char *topic, int causes)
{
	List	   *older = find_rows_of_share(d, topic, share);
	ListCell   *lc;

	foreach(lc, older)
		(void) tk_delete_row(lfirst(lc));
	tk_insert_row("kept_keys",
				  TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("topic", CStringGetTextDatum(topic)),
						   TK_CELL("tag", CStringGetTextDatum(share)),
						   TK_CELL("causes", Int32GetDatum(causes | tk_causes_of_kept_keys(older))),
						   TK_CELL("latest", TimestampTzGetDatum(GetCurrentTimestamp()))));
}

void
tk_keep_keys(const TkDefinition *d, Oid table, TkKeyLoss cause)
{
	if (tk_remembers_kept_keys())
		add_causes(d, find_share(d, table), tk_topic_of_table(d, table, tk_load_table_entry(d, table)), (int) cause);
}

void
tk_keep_keys_with_tag(const TkDefinition *d, const char *topic, const char *tag)
{
	if (tk_remembers_kept_keys())
		add_causes(d, tag, topic, TK_LOSS_TABLE);
}

void
tk_keep_keys_of_absent(const TkDefinition *d, const char *topic)
{
	if (tk_remembers_kept_keys())
		add_causes(d, ABSENT_TABLES, topic, TK_LOSS_HISTORY);
}

void
tk_keep_keys_of_written_topics(const TkDefinition *d)
{
	ListCell   *lc;

	if (!tk_remembers_kept_keys())
		return;
	foreach(lc, tk_find_rows("written_topic", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id))))
		tk_keep_keys_of_absent(d, tk_get_text(lfirst(lc), "topic"));
}

/* A table without a tag needs nothing, because all rows of its topic count for it. */
void
tk_inherit_kept_keys(const TkDefinition *d, Oid table)
{
	const char *share = tk_remembers_kept_keys() ? find_share(d, table) : TK_WHOLE_TOPIC;
	const char *topic;
	int			causes;

	if (is_whole(share))
		return;
	topic = tk_topic_of_table(d, table, tk_load_table_entry(d, table));
	causes = tk_causes_of_kept_keys(tk_find_kept_keys_with_tag(d, topic, ABSENT_TABLES));
	if (causes != 0)
		add_causes(d, share, topic, causes);
}

/* The table may have had another tag in the old topic. */
void
tk_pass_on_kept_keys(const TkDefinition *d, Oid table, const char *old_topic, const char *topic)
{
	int			causes = tk_causes_of_kept_keys(find_rows_of_share(d, old_topic, TK_WHOLE_TOPIC));

	if (causes != 0)
		add_causes(d, find_share(d, table), topic, causes);
}

static TimestampTz
get_time(const TkRow *row)
{
	return DatumGetTimestampTz(tk_get_value(row, "latest"));
}

void
tk_forget_kept_keys(const TkDefinition *d, Oid table, const char *topic, const List *seen)
{
	const ListCell *row;
	const ListCell *lc;

	foreach(row, find_rows_of_share(d, topic, find_share(d, table)))
	{
		foreach(lc, seen)
		{
			if (get_time(lfirst(lc)) == get_time(lfirst(row)))
				(void) tk_delete_row(lfirst(row));
		}
	}
}
