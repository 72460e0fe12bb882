/*
 * written_tags.c
 *	  The table kafka.written_tag: see written_tags.h.
 */
#include "postgres.h"

#include "utils/builtins.h"

#include "server/catalog/kept_keys.h"
#include "server/catalog/members.h"
#include "server/catalog/written_tags.h"
#include "server/table/table_topic.h"

static TkRow *
find_tag(const TkDefinition *d, const char *topic, const char *tag)
{
	if (!tk_remembers_kept_keys())
		return NULL;
	return tk_find_row("written_tag",
					   TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("topic", CStringGetTextDatum(topic)),
								TK_CELL("tag", CStringGetTextDatum(tag))));
}

static bool
is_of_other(const TkRow *row, Oid table)
{
	return row != NULL && DatumGetObjectId(tk_get_value(row, "table")) != table;
}

/* If the row is locked, the tag stays the other table's, which only protects its keys for longer. */
static void
give_tag(const TkRow *row, Oid table)
{
	(void) tk_update_row(row, TK_CELLS(TK_CELL("table", ObjectIdGetDatum(table))));
}

void
tk_store_written_tag(const TkDefinition *d, const char *topic, const char *tag, Oid table)
{
	const TkRow *row = find_tag(d, topic, tag);

	if (is_of_other(row, table))
	{
		tk_keep_keys_with_tag(d, topic, tag);
		give_tag(row, table);
	}
	else if (row == NULL && tk_remembers_kept_keys())
		tk_insert_row("written_tag",
					  TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("topic", CStringGetTextDatum(topic)),
							   TK_CELL("tag", CStringGetTextDatum(tag)), TK_CELL("table", ObjectIdGetDatum(table))));
}

bool
tk_is_tag_written(const TkDefinition *d, const char *topic, const TkKeyTag *tag)
{
	return tag->field != NULL && find_tag(d, topic, tag->value) != NULL;
}

static List *
find_tags(const TkDefinition *d, const char *topic)
{
	if (!tk_remembers_kept_keys())
		return NIL;
	return tk_find_rows("written_tag",
						TK_CELLS(TK_OF_PIPELINE(d->pipeline_id), TK_CELL("topic", CStringGetTextDatum(topic))));
}

/* Returns the rows that name another table, among those of the table's keys.  Without a tag it has the whole topic. */
static List *
find_tags_of_others(const TkDefinition *d, Oid table, const char *topic)
{
	const TkKeyTag *tag = &tk_names_of_table(d, table, tk_load_table_entry(d, table))->key_tag;
	List	   *rows = tag->field == NULL ? find_tags(d, topic) : list_make1(find_tag(d, topic, tag->value));
	List	   *others = NIL;
	ListCell   *lc;

	foreach(lc, rows)
	{
		if (is_of_other(lfirst(lc), table))
			others = lappend(others, lfirst(lc));
	}
	return others;
}

bool
tk_has_tag_of_other(const TkDefinition *d, Oid table, const char *topic)
{
	return find_tags_of_others(d, table, topic) != NIL;
}

void
tk_adopt_tag(const TkDefinition *d, Oid table, const char *topic)
{
	ListCell   *lc;

	foreach(lc, find_tags_of_others(d, table, topic))
		give_tag(lfirst(lc), table);
}

List *
tk_find_protected_tags(const TkDefinition *d, Oid table, const char *topic, int causes)
{
	List	   *tags = NIL;
	ListCell   *lc;

	foreach(lc, find_tags(d, topic))
	{
		char	   *tag = tk_get_text(lfirst(lc), "tag");

		if ((is_of_other(lfirst(lc), table) && (causes & TK_LOSS_TABLE) != 0) ||
			(tk_causes_of_kept_keys(tk_find_kept_keys_with_tag(d, topic, tag)) & causes) != 0)
			tags = lappend(tags, tag);
	}
	return tags;
}
