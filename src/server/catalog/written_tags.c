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

/* Returns the row of the table's tag if it names another table, or else NULL. */
static const TkRow *
find_tag_of_other(const TkDefinition *d, Oid table, const char *topic)
{
	const TkKeyTag *tag = &tk_names_of_table(d, table, tk_load_table_entry(d, table))->key_tag;
	const TkRow *row = tag->field != NULL ? find_tag(d, topic, tag->value) : NULL;

	return is_of_other(row, table) ? row : NULL;
}

bool
tk_has_tag_of_other(const TkDefinition *d, Oid table, const char *topic)
{
	return find_tag_of_other(d, table, topic) != NULL;
}

void
tk_adopt_tag(const TkDefinition *d, Oid table, const char *topic)
{
	const TkRow *row = find_tag_of_other(d, table, topic);

	if (row != NULL)
		give_tag(row, table);
}
