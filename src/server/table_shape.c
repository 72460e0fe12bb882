/*
 * table_shape.c
 *	  The columns that a publication has of a table.
 */
#include "postgres.h"

#include "utils/rel.h"

#include "server/pg_compat.h"
#include "server/table_shape.h"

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
