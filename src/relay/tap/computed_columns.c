/*
 * computed_columns.c
 *	  Adds the generated columns that the relay computes to a Relation message.
 *
 * computed_values.c appends their values to each row.  So PostgreSQL and the rest of the tap treat these columns like
 * those that a source of version 18 publishes.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "relay/formulas.h"
#include "relay/tap/computed_columns.h"

static int
find_place(const LogicalRepRelation *relation, const char *name)
{
	for (int place = 0; place < relation->natts; place++)
	{
		if (strcmp(relation->attnames[place], name) == 0)
			return place;
	}
	return -1;
}

/* The copy must not be locked before its ranges are (fit.c), so this reads the catalog. */
static void
map_column(TkComputedColumns *computed, Oid copy, AttrNumber number, const LogicalRepRelation *relation)
{
	HeapTuple	row = SearchSysCacheCopyAttNum(copy, number);

	if (row == NULL)
		elog(ERROR, "cache lookup failed for attribute %d of relation %u", number, copy);
	memcpy(&computed->attributes[number - 1], GETSTRUCT(row), ATTRIBUTE_FIXED_PART_SIZE);
	computed->places[number - 1] = find_place(relation, NameStr(computed->attributes[number - 1].attname));
}

static TkComputedColumns *
prepare_columns(Oid copy, const LogicalRepRelation *relation)
{
	TkComputedColumns *computed = palloc0(sizeof(TkComputedColumns));
	List	   *formulas = tk_load_formulas(copy);
	List	   *numbers = NIL;
	ListCell   *lc;

	computed->context = CurrentMemoryContext;
	foreach(lc, formulas)
		numbers = lappend_int(list_concat(numbers, ((TkFormula *) lfirst(lc))->inputs),
							  ((TkFormula *) lfirst(lc))->column);
	foreach(lc, numbers)
		computed->natts = Max(computed->natts, lfirst_int(lc));
	computed->attributes = palloc0(computed->natts * sizeof(FormData_pg_attribute));
	computed->places = palloc0(computed->natts * sizeof(int));
	foreach(lc, numbers)
		map_column(computed, copy, (AttrNumber) lfirst_int(lc), relation);
	foreach(lc, formulas)
	{
		if (computed->places[((TkFormula *) lfirst(lc))->column - 1] < 0)
			computed->formulas = lappend(computed->formulas, lfirst(lc));
	}
	return computed;
}

static void
append_column(LogicalRepRelation *relation, FormData_pg_attribute *attribute)
{
	int			place = relation->natts++;

	relation->attnames = repalloc(relation->attnames, relation->natts * sizeof(char *));
	relation->atttyps = repalloc(relation->atttyps, relation->natts * sizeof(Oid));
	relation->attnames[place] = NameStr(attribute->attname);
	relation->atttyps[place] = attribute->atttypid;
	if (relation->replident == REPLICA_IDENTITY_FULL)
		relation->attkeys = bms_add_member(relation->attkeys, place);
}

void
tk_map_computed_columns(Oid copy, LogicalRepRelation *relation, TkComputedColumns **columns, Bitmapset **uncertain)
{
	MemoryContext caller = CurrentMemoryContext;
	TkComputedColumns *computed;
	ListCell   *lc;

	if (*columns != NULL)
		MemoryContextDelete((*columns)->context);
	*columns = NULL;
	MemoryContextSwitchTo(AllocSetContextCreate(caller, "relay formulas", ALLOCSET_SMALL_SIZES));
	computed = prepare_columns(copy, relation);
	MemoryContextSwitchTo(caller);
	if (computed->formulas == NIL)
	{
		MemoryContextDelete(computed->context);
		return;
	}
	MemoryContextSetParent(computed->context, TopMemoryContext);
	*columns = computed;
	foreach(lc, computed->formulas)
	{
		const TkFormula *formula = lfirst(lc);

		append_column(relation, &computed->attributes[formula->column - 1]);
		MemoryContextSwitchTo(TopMemoryContext);
		if (bms_overlap_list(*uncertain, formula->inputs))
			*uncertain = bms_add_member(*uncertain, formula->column);
		MemoryContextSwitchTo(caller);
	}
}
