/*
 * columns.c
 *	  Describes the published columns of a table for the encoders.
 */
#include "postgres.h"

#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "decode/columns.h"
#include "server/pg_compat.h"
#include "server/table/table_key.h"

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
		column->identity = relation->replica_identity == REPLICA_IDENTITY_FULL ||
			tk_has_column(identity, NameStr(attribute->attname));

		/* PostgreSQL can store NULL in a domain that is NOT NULL, so that is left to tk_apply_domains(). */
		column->not_null = tk_never_null(descriptor, i);
		tk_describe_type(types, &column->type, attribute->atttypid, attribute->atttypmod);
		relation->ncolumns++;
	}
	return relation;
}
