/*
 * table_topic.c
 *	  The topic that a table has by today's catalog: see table_topic.h.
 */
#include "postgres.h"

#include "utils/lsyscache.h"

#include "records/envelope/outbox_layout.h"
#include "server/table/leaves.h"
#include "server/table/relatives.h"
#include "server/table/table_topic.h"
#include "server/table/types.h"

/* The application's DDL asks too, so a name that isn't valid in UTF-8 must not raise an error. */
TkTopicName *
tk_names_of_table(const TkDefinition *d, Oid relid, const TkTableEntry *entry)
{
	char	   *table = get_rel_name(relid);
	char	   *schema = table != NULL ? get_namespace_name(get_rel_namespace(relid)) : NULL;
	TkTopicName *name = palloc0(sizeof(TkTopicName));

	if (schema != NULL && (entry == NULL || !entry->outbox))
		(void) tk_name_table_topic(&d->routing.naming, tk_copy_name(schema), tk_copy_name(table),
								   entry != NULL ? entry->settings.topic : NULL, name);
	return name;
}

char *
tk_topic_of_table(const TkDefinition *d, Oid relid, const TkTableEntry *entry)
{
	return pstrdup(tk_names_of_table(d, relid, entry)->topic);
}

const char *
tk_given_topic(const TkTableEntry *entry)
{
	if (entry == NULL)
		return NULL;
	return entry->outbox ? tk_outbox_constant_topic(entry->layout) : entry->settings.topic;
}

/* A publication may name a table that has become a partition of another one in it. */
List *
tk_tables_with_topics(const TkDefinition *d, const List *relids)
{
	List	   *result = NIL;
	const ListCell *lc;
	ListCell   *above;

	foreach(lc, relids != NIL ? relids : tk_published_oids(d))
	{
		bool		has_topic = relids == NIL || tk_publishes_table(d, lfirst_oid(lc));

		foreach(above, has_topic && get_rel_relispartition(lfirst_oid(lc)) ? tk_tables_above(list_make1_oid(lfirst_oid(lc))) : NIL)
			has_topic &= lfirst_oid(above) == lfirst_oid(lc) || !tk_publishes_table(d, lfirst_oid(above));
		if (has_topic)
			result = lappend_oid(result, lfirst_oid(lc));
	}
	return result;
}
