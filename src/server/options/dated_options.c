/*
 * dated_options.c
 *	  Options of tables at the time of a change: see dated_options.h.
 *
 * kafka.pipeline_table is marked as a catalog, and whoever changes a table's options invalidates it
 * (tk_masks_change()).  The index isn't used, because decoding can't follow it into a new file.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/catalog.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "server/catalog/members.h"
#include "server/catalog/rows.h"
#include "server/catalog/takeover.h"
#include "server/invalidation.h"
#include "server/oids.h"
#include "server/options/dated_options.h"
#include "server/options/options.h"

/* A table that has an option */
typedef struct Holder
{
	int32		pipeline_id;
	Oid			relid;
	const TkTableOptions *options;	/* NULL: they don't count for decoding */
} Holder;

/* All tables that have it */
typedef struct Holders
{
	const char *option;
	MemoryContext context;
	List	   *list;			/* of Holder */
	uint64		read;			/* "invalidations" when it was read */
} Holders;

static Oid	catalog = InvalidOid;	/* kafka.pipeline_table, when it was last read */
static uint64 invalidations = 0;	/* 0: they aren't counted yet */
static Holders topics = {.option = "topic"};

static void
count_invalidation(Oid relid)
{
	if (!OidIsValid(relid) || !OidIsValid(catalog) || relid == catalog)
		invalidations++;
}

static Datum
get_column(Relation rel, HeapTuple row, const char *name, bool *isnull)
{
	return heap_getattr(row, get_attnum(RelationGetRelid(rel), name), RelationGetDescr(rel), isnull);
}

/* Returns NULL if the row hasn't got the option. */
static Holder *
parse_row(Relation rel, HeapTuple row, const char *option)
{
	bool		isnull;
	Datum		stored = get_column(rel, row, "options", &isnull);
	bool		apart;
	Holder	   *holder;

	if (isnull || DatumGetPointer(stored) == NULL)
		return NULL;

	/* Decoding can't read options that are stored apart.  tk_check_stored_masks() refuses those with "children". */
	apart = VARATT_IS_EXTERNAL(DatumGetPointer(stored));
	if (!apart && !tk_has_option(DatumGetJsonbP(stored), option))
		return NULL;
	holder = palloc(sizeof(Holder));
	holder->pipeline_id = DatumGetInt32(get_column(rel, row, "pipeline_id", &isnull));
	holder->relid = DatumGetObjectId(get_column(rel, row, "table", &isnull));
	(void) get_column(rel, row, "dropped_at", &isnull);
	holder->options = isnull && !apart ? tk_parse_table_options(DatumGetJsonbP(stored), "a table") : NULL;
	return holder;
}

/* first: of TkFirstOptions */
static List *
find_first_holders(const List *first, const char *option)
{
	List	   *result = NIL;
	const ListCell *lc;

	foreach(lc, first)
	{
		const TkFirstOptions *table = (const TkFirstOptions *) lfirst(lc);
		Holder		holder = {table->pipeline_id, table->relid, NULL};

		if (!tk_has_option(table->options, option))
			continue;
		holder.options = tk_parse_table_options(table->options, "a table");
		result = lappend(result, memcpy(palloc(sizeof(Holder)), &holder, sizeof(Holder)));
	}
	return result;
}

static List *
read_rows(const char *option)
{
	List	   *result = NIL;
	const List *first;
	Relation	rel;

	catalog = tk_own_table("pipeline_table");
	if (tk_precedes_pipeline(&first))
		return find_first_holders(first, option);
	if (!OidIsValid(catalog))
		return NIL;
	rel = table_open(catalog, AccessShareLock);

	/* Before the update to version 1.1 the table was no catalog. */
	if (!HistoricSnapshotActive() || RelationIsAccessibleInLogicalDecoding(rel))
	{
		TkScan		scan;
		HeapTuple	row;

		tk_begin_scan(&scan, rel, InvalidOid, 0, NULL);
		while (HeapTupleIsValid(row = tk_scan_next(&scan)))
		{
			Holder	   *holder = parse_row(rel, row, option);

			if (holder != NULL)
				result = lappend(result, holder);
		}
		tk_end_scan(&scan);
	}
	table_close(rel, AccessShareLock);
	return result;
}

static const List *
list_holders(Holders *holders)
{
	MemoryContext caller;
	uint64		seen;

	if (invalidations == 0)
	{
		tk_listen_to_relcache(count_invalidation);
		invalidations = 1;
	}
	seen = invalidations;		/* before the rows are read, so that no change is missed */
	if (holders->read == seen)
		return holders->list;
	if (holders->context == NULL)
		holders->context = AllocSetContextCreate(TopMemoryContext, "transactional_kafka dated options",
												 ALLOCSET_SMALL_SIZES);
	MemoryContextReset(holders->context);
	caller = MemoryContextSwitchTo(holders->context);
	holders->list = read_rows(holders->option);
	MemoryContextSwitchTo(caller);
	holders->read = seen;
	return holders->list;
}

bool
tk_sends_children(int32 pipeline_id, Oid relid)
{
	static Holders parents = {.option = "children"};
	const List *list = list_holders(&parents);
	const ListCell *lc;

	foreach(lc, list)
	{
		const Holder *holder = (const Holder *) lfirst(lc);

		if (holder->pipeline_id == pipeline_id && (holder->relid == relid || !OidIsValid(relid)) &&
			holder->options != NULL && holder->options->children)
			return true;
	}
	return false;
}

char *
tk_dated_topic(int32 pipeline_id, Oid relid)
{
	const List *list = list_holders(&topics);
	const ListCell *lc;

	foreach(lc, list)
	{
		const Holder *holder = (const Holder *) lfirst(lc);

		if (holder->pipeline_id == pipeline_id && holder->relid == relid && holder->options != NULL &&
			holder->options->topic != NULL)
			return pstrdup(holder->options->topic);
	}
	return NULL;
}

static List *
add_tables(List *relids, int32 pipeline_id, Holders *holders)
{
	const ListCell *lc;

	foreach(lc, list_holders(holders))
	{
		if (((const Holder *) lfirst(lc))->pipeline_id == pipeline_id)
			relids = lappend_oid(relids, ((const Holder *) lfirst(lc))->relid);
	}
	return relids;
}

List *
tk_tables_with_masks(int32 pipeline_id)
{
	static Holders masks = {.option = "mask"};

	return tk_make_oid_set(add_tables(NIL, pipeline_id, &masks));
}

List *
tk_tables_with_given_topics(int32 pipeline_id)
{
	static Holders outboxes = {.option = "outbox"};

	return tk_make_oid_set(add_tables(add_tables(NIL, pipeline_id, &topics), pipeline_id, &outboxes));
}
