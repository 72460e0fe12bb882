/*
 * columns.c
 *	  Describes the published columns and the key of a table for the encoders.
 */
#include "postgres.h"

#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "decode/columns.h"
#include "emit/topics.h"
#include "server/pg_compat.h"
#include "server/table_shape.h"

/* Returns the names of the key's columns: those that kafka.set_table() has set, or else the table's own. */
static List *
list_key_names(Relation root)
{
	const TkTableEntry *entry = tk_table_entry(RelationGetRelid(root));
	List	   *names = NIL;
	ListCell   *lc;

	for (int i = 0; entry != NULL && i < entry->settings.nkeys; i++)
		names = lappend(names, entry->settings.keys[i]);
	if (names != NIL || (entry != NULL && entry->settings.keyless))
		return names;
	foreach(lc, tk_key_columns(root))
		names = lappend(names, tk_copy_name(NameStr(TupleDescAttr(RelationGetDescr(root), lfirst_int(lc) - 1)->attname)));
	return names;
}

static void
describe_key(TkRelation *relation, Relation root)
{
	List	   *names = list_key_names(root);
	int		   *keys = palloc((list_length(names) + 1) * sizeof(int));

	relation->keys = keys;
	for (int i = 0; i < list_length(names); i++)
	{
		const char *name = list_nth(names, i);

		keys[i] = 0;
		while (keys[i] < relation->ncolumns && strcmp(relation->columns[keys[i]].name, name) != 0)
			keys[i]++;

		/* The column is generated, or the column list omits it. */
		if (keys[i] == relation->ncolumns)
		{
			relation->missing_key = name;
			return;
		}
	}
	relation->nkeys = list_length(names);
}

TkRelation *
tk_describe_columns(Relation root, const Bitmapset *columns, TkTypeContext *types)
{
	TupleDesc	descriptor = RelationGetDescr(root);
	TkRelation *relation = palloc0(sizeof(TkRelation));
	List	   *identity = tk_identity_columns(root);
	char	   *schema = get_namespace_name(RelationGetNamespace(root));

	if (schema == NULL)
		elog(ERROR, "cache lookup failed for namespace %u", RelationGetNamespace(root));
	relation->relid = RelationGetRelid(root);
	relation->schema = tk_copy_name(schema);
	relation->table = tk_copy_name(RelationGetRelationName(root));
	relation->replica_identity = root->rd_rel->relreplident;
	relation->columns = palloc0((bms_num_members(columns) + 1) * sizeof(TkColumn));
	for (int i = 0; i < descriptor->natts; i++)
	{
		Form_pg_attribute attribute = TupleDescAttr(descriptor, i);
		TkColumn   *column = &relation->columns[relation->ncolumns];

		if (attribute->attisdropped || !bms_is_member(attribute->attnum, columns))
			continue;
		column->name = tk_copy_name(NameStr(attribute->attname));
		column->number = attribute->attnum;
		column->identity = relation->replica_identity == REPLICA_IDENTITY_FULL || list_member_int(identity, attribute->attnum);

		/* A domain doesn't count: PostgreSQL can store NULL in it, although it is NOT NULL. */
		column->not_null = tk_never_null(descriptor, i);
		tk_describe_type(types, &column->type, attribute->atttypid, attribute->atttypmod);
		relation->ncolumns++;
	}
	describe_key(relation, root);
	return relation;
}
