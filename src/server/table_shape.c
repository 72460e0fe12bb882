/*
 * table_shape.c
 *	  A table's own key, and the columns that a publication has of it.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_index.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "server/pg_compat.h"
#include "server/table_shape.h"

/*
 * Returns the numbers of an index's key columns, in its order.  RelationGetIdentityKeyBitmap() has no order, and needs a
 * historic snapshot.
 */
static List *
list_index_columns(Oid index)
{
	HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(index));
	List	   *numbers = NIL;
	Form_pg_index form;

	if (!HeapTupleIsValid(tuple))
		return NIL;
	form = (Form_pg_index) GETSTRUCT(tuple);
	for (int i = 0; i < form->indnkeyatts; i++)
	{
		if (form->indkey.values[i] <= 0)
			elog(ERROR, "index %u of a table's key has an expression", index);
		numbers = lappend_int(numbers, form->indkey.values[i]);
	}
	ReleaseSysCache(tuple);
	return numbers;
}

List *
tk_identity_columns(Relation relation)
{
	return list_index_columns(RelationGetReplicaIndex(relation));
}

List *
tk_key_columns(Relation relation)
{
	Oid			index = RelationGetReplicaIndex(relation);	/* this also sets rd_pkindex */

	return list_index_columns(OidIsValid(index) ? index : relation->rd_pkindex);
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
