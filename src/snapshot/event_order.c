/*
 * event_order.c
 *	  Chooses the order of an outbox's existing events, and gives a row its rank in that order.
 *
 * A table stores no order of commits, and later rows fill the gaps that VACUUM has left.  So the order is that of the best
 * witness that the rows have: a key that a sequence fills, else the column of the outbox's option "timestamp".  Equal
 * values, and an outbox without such a column, go by the age of the rows' xmin.
 *
 * A version of a row never changes its rank, because freezing keeps the xmin.  So a new process finds the same order.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/pg_type.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "own_catalog/relay_copies.h"
#include "records/envelope/outbox_layout.h"
#include "snapshot/event_order.h"
#include "tables/table_key.h"
#include "tables/value_modes.h"

#define SIGN_BIT (UINT64CONST(1) << 63)
#define EPOCH (UINT64CONST(1) << 32)

/* Returns the column's type, or that below its domain; InvalidOid if there is no such column. */
static Oid
find_type(Relation relation, const char *name)
{
	AttrNumber	column = name != NULL ? get_attnum(RelationGetRelid(relation), name) : InvalidAttrNumber;

	return column > 0 ? getBaseType(get_atttype(RelationGetRelid(relation), column)) : InvalidOid;
}

/* Is it the type of an integer? */
static bool
is_integer(Oid type)
{
	return type == INT2OID || type == INT4OID || type == INT8OID;
}

/* Is it the type of a point in time? */
static bool
is_timestamp(Oid type)
{
	return type == TIMESTAMPOID || type == TIMESTAMPTZOID;
}

/* Is it an identity column, or one whose default calls nextval()?  A relay's copy has the source's default as a string. */
static bool
has_sequence(Relation relation, const char *name)
{
	AttrNumber	number = get_attnum(RelationGetRelid(relation), name);
	Form_pg_attribute column = number > 0 ? TupleDescAttr(RelationGetDescr(relation), number - 1) : NULL;
	const char *expression;

	if (column == NULL)
		return false;
	expression = tk_print_default(RelationGetDescr(relation), number);
	return column->attidentity != '\0' || (expression != NULL && strstr(expression, "nextval(") != NULL);
}

/* Returns an integer column with a sequence in the leaf's primary key, or else in another unique index; or NULL. */
static const char *
find_sequence_key(Relation root, Relation leaf)
{
	List	   *columns = tk_primary_key(leaf);
	ListCell   *lc;

	foreach(lc, tk_list_unique_indexes(leaf))
		columns = list_concat(columns, ((const TkUniqueIndex *) lfirst(lc))->columns);
	foreach(lc, columns)
	{
		if (is_integer(find_type(root, lfirst(lc))) && (has_sequence(root, lfirst(lc)) || has_sequence(leaf, lfirst(lc))))
			return lfirst(lc);
	}
	return NULL;
}

/* Returns the column of the option "timestamp", or NULL. */
static const char *
find_timestamp(Relation root, const TkTableEntry *entry)
{
	const char *name = entry != NULL && entry->layout != NULL ? entry->layout->parts[TK_OUTBOX_TIMESTAMP].column : NULL;

	name = name != NULL ? tk_from_utf8(name) : NULL;
	return is_timestamp(find_type(root, name)) ? name : NULL;
}

/*
 * Returns the first integer column in the key of a relay's copy, or NULL.  A copy doesn't tell an identity column from
 * another, and its rows have only the age of their arrival.  So any such column is a better witness.
 */
static const char *
find_copied_key(Relation root, Relation leaf)
{
	ListCell   *lc;

	if (!tk_is_relay_copy(RelationGetRelid(leaf)))
		return NULL;
	foreach(lc, tk_own_key(leaf, true))
	{
		if (is_integer(find_type(root, lfirst(lc))))
			return lfirst(lc);
	}
	return NULL;
}

AttrNumber
tk_choose_order_column(Oid outbox, const TkTableEntry *entry, Relation leaf)
{
	Relation	root = RelationIdGetRelation(outbox);
	const char *name;

	if (!RelationIsValid(root))
		return InvalidAttrNumber;
	name = find_sequence_key(root, leaf);
	if (name == NULL)
		name = find_timestamp(root, entry);
	if (name == NULL)
		name = find_copied_key(root, leaf);
	RelationClose(root);
	return name != NULL ? get_attnum(outbox, name) : InvalidAttrNumber;
}

AttrNumber
tk_find_order_column(Oid outbox, AttrNumber column, Relation leaf)
{
	const char *name = get_attname(outbox, column, true);
	Oid			type = find_type(leaf, name);

	return is_integer(type) || is_timestamp(type) ? get_attnum(RelationGetRelid(leaf), name) : InvalidAttrNumber;
}

/* Returns the column's value as an unsigned number with the same order.  NULL comes last. */
static uint64
read_value(HeapTuple row, TupleDesc descriptor, AttrNumber column)
{
	int			size = TupleDescAttr(descriptor, column - 1)->attlen;
	bool		isnull;
	Datum		value = heap_getattr(row, column, descriptor, &isnull);

	if (isnull)
		return PG_UINT64_MAX;
	return (uint64) (size == sizeof(int16) ? DatumGetInt16(value) :
					 size == sizeof(int32) ? DatumGetInt32(value) : DatumGetInt64(value)) ^ SIGN_BIT;
}

/* The xmin gets its epoch from "xmax".  One more epoch keeps it positive. */
TkEventRank
tk_rank_event(HeapTuple row, Relation leaf, AttrNumber column, uint64 xmax)
{
	TransactionId xmin = HeapTupleHeaderGetRawXmin(row->t_data);
	TkEventRank rank = {.xid = xmin};

	if (TransactionIdIsNormal(xmin))
		rank.xid = EPOCH + xmax - (uint32) ((uint32) xmax - xmin);
	rank.place = (uint64) ItemPointerGetBlockNumberNoCheck(&row->t_self) << TK_RANK_BLOCK_SHIFT |
		ItemPointerGetOffsetNumberNoCheck(&row->t_self);
	if (column != InvalidAttrNumber)
		rank.value = read_value(row, RelationGetDescr(leaf), column);
	return rank;
}
