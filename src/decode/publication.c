/*
 * publication.c
 *	  What the pipeline's publications say about a table.
 *
 * The answers must be those of get_rel_sync_entry() in pgoutput.c, because a table's rows may take either way.  Like
 * pgoutput, this file looks publications up by name, in the catalog of the time of the change.  records/both_ways.pl
 * compares the two.  The pipeline's own options come on top: its patterns take tables away from a user's publication,
 * and a child is published as its parent is if that has the option "children".
 */
#include "postgres.h"

#include "catalog/partition.h"
#include "catalog/pg_publication.h"
#include "common/hashfn.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "decode/publication.h"
#include "protocol/pipeline.h"
#include "server/catalog/catalog.h"
#include "server/pg_compat.h"
#include "server/table/children.h"
#include "server/table/relatives.h"
#include "server/table/table_shape.h"

static List *
list_names(int choice)
{
	const TkDefinition *definition = tk_pipeline->definition;
	List	   *names = NIL;

	if (definition->publication != NULL)
		return list_make1(definition->publication);
	for (int i = 0; i < TK_OPERATIONS; i++)
	{
		if (choice == TK_ALL_PUBLICATIONS || choice == i)
			names = lappend(names, tk_owned_publication(definition->pipeline_id, i));
	}
	return names;
}

bool
tk_publications_exist(void)
{
	ListCell   *lc;

	foreach(lc, list_names(TK_ALL_PUBLICATIONS))
	{
		if (!OidIsValid(get_publication_oid(lfirst(lc), true)))
			return false;
	}
	return true;
}

bool
tk_publishes_schema(Oid schema)
{
	ListCell   *lc;

	/* A child may lie in any schema. */
	if (tk_sends_children(tk_pipeline->definition->pipeline_id, InvalidOid))
		return true;
	foreach(lc, list_names(TK_ALL_PUBLICATIONS))
	{
		const Publication *publication = GetPublicationByName(lfirst(lc), true);

		if (publication == NULL || publication->alltables ||
			list_member_oid(tk_schema_publications(schema), publication->oid))
			return true;
	}
	return false;
}

static bool
names_table(const Publication *publication, Oid relid)
{
	return SearchSysCacheExists2(PUBLICATIONRELMAP, ObjectIdGetDatum(relid), ObjectIdGetDatum(publication->oid)) ||
		list_member_oid(tk_schema_publications(get_rel_namespace(relid)), publication->oid);
}

/* Returns how many levels above the table its root is in this publication; -1 if the table isn't published. */
static int
find_level(const Publication *publication, Relation relation, const List *ancestors)
{
	Oid			relid = RelationGetRelid(relation);
	int			level = list_length(ancestors);

	if (relation->rd_rel->relkind == RELKIND_PARTITIONED_TABLE && !publication->pubviaroot)
		return -1;
	if (publication->alltables)
	{
		if (tk_publication_excepts(publication->oid, relid))
			return -1;
	}
	else
	{
		while (level >= 0 && !names_table(publication, level > 0 ? list_nth_oid(ancestors, level - 1) : relid))
			level--;
	}
	return publication->pubviaroot ? level : Min(level, 0);
}

/* Finds the columns and rows that these publications have of a root. */
static void
find_selection(const List *publications, Relation relation, TkPublished *published)
{
	bool		listed = false;
	ListCell   *lc;

	foreach(lc, publications)
	{
		const Publication *publication = (const Publication *) lfirst(lc);
		int2vector *list = tk_column_list(published->root, publication->oid);
		Bitmapset  *columns = tk_published_columns(relation, publication, list);
		const char *filter = tk_row_filter(published->root, publication->oid);

		/* PostgreSQL 15 may take a list of all columns for something else than no list. */
		if (foreach_current_index(lc) > 0 && (listed != (list != NULL) || !bms_equal(columns, published->columns)))
			published->disagree = true;
		listed = list != NULL;
		published->columns = columns;
		if (filter == NULL)
			continue;
		published->filtered = true;
		published->filter_hash = hash_bytes((const unsigned char *) filter, (int) strlen(filter));
	}
	if (publications == NIL)
		published->columns = tk_published_columns(relation, NULL, NULL);
}

List *
tk_list_ancestors(Relation relation)
{
	Oid			relid = RelationGetRelid(relation);

	if (relation->rd_rel->relispartition)
		return get_partition_ancestors(relid);
	return list_delete_oid(tk_tables_above(list_make1_oid(relid)), relid);
}

static TkPublished
ask_publications(Relation relation, const List *ancestors, int choice)
{
	TkPublished published = {.root = RelationGetRelid(relation)};
	List	   *publications = NIL;
	int			top = 0;
	ListCell   *lc;

	Assert(choice >= 0 && choice <= TK_ALL_PUBLICATIONS);
	if (!is_publishable_relation(relation))
		return published;
	foreach(lc, list_names(choice))
	{
		Publication *publication = GetPublicationByName(lfirst(lc), false);
		int			level = find_level(publication, relation, ancestors);

		if (level < 0)
			continue;
		publications = lappend(publications, publication);
		published.operations |= tk_publication_operations(publication);
		top = Max(top, level);
	}
	if (top > 0 && ancestors != NIL)
		published.root = list_nth_oid(ancestors, top - 1);
	else
		find_selection(publications, relation, &published);
	return published;
}

static TkPublished
ask_parent(Oid relid, int choice)
{
	Relation	parent = RelationIdGetRelation(relid);
	TkPublished published = {.root = relid};

	if (!RelationIsValid(parent))
		elog(ERROR, "could not open relation with OID %u", relid);
	published.operations = ask_publications(parent, NIL, choice).operations;
	RelationClose(parent);
	return published;
}

/* The pipeline's own publications have only tables that it wants. */
TkPublished
tk_find_published(Relation relation, const List *ancestors, int choice)
{
	const TkDefinition *d = tk_pipeline->definition;
	bool		inherits = ancestors != NIL && !relation->rd_rel->relispartition;
	Oid			parent = inherits ? tk_sending_parent(d->pipeline_id, RelationGetRelid(relation)) : InvalidOid;
	TkPublished published = OidIsValid(parent) ? ask_parent(parent, choice) :
	ask_publications(relation, inherits ? NIL : ancestors, choice);

	if (published.operations != 0 && d->publication != NULL && !tk_selects_table(&d->patterns, published.root))
		published.operations = 0;
	return published;
}
