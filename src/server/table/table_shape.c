/*
 * table_shape.c
 *	  The columns that a publication has of a table.
 */
#include "postgres.h"

#include "utils/rel.h"

#include "server/options/options.h"
#include "server/pg_compat.h"
#include "server/table/table_shape.h"

int
tk_publication_operations(const Publication *publication)
{
	const		PublicationActions *actions = &publication->pubactions;

	return (actions->pubinsert ? TK_OP_INSERT : 0) | (actions->pubupdate ? TK_OP_UPDATE : 0) |
		(actions->pubdelete ? TK_OP_DELETE : 0) | (actions->pubtruncate ? TK_OP_TRUNCATE : 0);
}

Bitmapset *
tk_published_columns(Relation relation, const Publication *publication, const int2vector * list)
{
	TupleDesc	descriptor = RelationGetDescr(relation);
	Bitmapset  *columns = NULL;

	for (int i = 0; list != NULL && i < list->dim1; i++)
		columns = bms_add_member(columns, list->values[i]);
	for (int i = 0; list == NULL && i < descriptor->natts; i++)
	{
		Form_pg_attribute attribute = TupleDescAttr(descriptor, i);

		if (!attribute->attisdropped &&
			(!attribute->attgenerated ||
			 (attribute->attgenerated == ATTRIBUTE_GENERATED_STORED && publication != NULL &&
			  tk_publishes_generated(publication))))
			columns = bms_add_member(columns, attribute->attnum);
	}
	return columns;
}
