/*
 * attribute.c
 *	  Reads single values from the tuples of a change that either reader has read already.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/htup_details.h"
#include "mb/pg_wchar.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "decode/attribute.h"
#include "decode/toasted.h"

static AttrNumber
find_by_name(const TkRelation *sent, int column, Relation relation)
{
	AttrNumber	sent_number = (AttrNumber) sent->columns[column].number;
	const char *name = get_attname(sent->relid, sent_number, false);
	AttrNumber	number = get_attnum(RelationGetRelid(relation), name);

	if (number <= 0 ||
		TupleDescAttr(RelationGetDescr(relation), number - 1)->atttypid != get_atttype(sent->relid, sent_number))
		elog(ERROR, "relation %u is sent as relation %u, but lacks its column \"%s\"", RelationGetRelid(relation),
			 sent->relid, name);
	return number;
}

Datum
tk_get_attribute(const TkTable *table, int column, Relation relation, HeapTuple tuple, bool *isnull)
{
	int			number = table->relid == RelationGetRelid(relation) ? table->attributes[column] + 1 :
	find_by_name(table->relation, column, relation);

	return heap_getattr(tuple, number, RelationGetDescr(relation), isnull);
}

void
tk_read_attribute(const TkTable *table, int column, Datum datum, TkValue *value)
{
	tk_read_datum(&table->readers[column], datum, value);

	/* In these encodings all values are read as text. */
	if (GetDatabaseEncoding() != PG_UTF8)
	{
		Assert(value->kind == TK_VALUE_TEXT);
		value->data = pg_server_to_client(pnstrdup(value->data, value->len), (int) value->len);
		value->len = strlen(value->data);
	}
}

void
tk_read_generated(const TkTable *table, Relation relation, HeapTuple tuple, TkValue *values)
{
	uint64		size = 0;

	for (int i = 0; i < table->relation->ncolumns; i++)
	{
		bool		isnull;
		Datum		datum;

		if (!tk_is_added(table, i))
			continue;
		datum = tk_get_attribute(table, i, relation, tuple, &isnull);
		if (isnull)
			values[i].kind = TK_VALUE_NULL;
		else if (table->readers[i].is_varlena && VARATT_IS_EXTERNAL_ONDISK(DatumGetPointer(datum)))
			values[i].kind = TK_VALUE_UNCHANGED;
		else
		{
			/* pgoutput refuses a message of more than 1 GB, and these values must not get around that. */
			tk_check_toasted_size(relation, size + (table->readers[i].is_varlena ? toast_raw_datum_size(datum) : 0));
			tk_read_attribute(table, i, datum, &values[i]);
			size += values[i].len;
		}
	}
}
