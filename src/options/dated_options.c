/*
 * dated_options.c
 *	  Options of tables at the time of a change: see dated_options.h.
 *
 * kafka.pipeline_table is marked as a catalog, and whoever changes a table's options invalidates it
 * (tk_masks_change()).  The index isn't used, because decoding can't follow it into a new file.  So one scan
 * finds the tables with any of these options, and it parses no more of a row than it must.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/pg_lsn.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "base/invalidation.h"
#include "options/dated_options.h"
#include "options/option_values.h"
#include "options/options.h"
#include "own_catalog/members.h"
#include "own_catalog/oids.h"
#include "own_catalog/rows.h"
#include "own_catalog/takeover.h"
#include "records/route.h"

/* A table that has one of the options */
typedef struct Holder
{
	int32		pipeline_id;
	Oid			relid;
	bool		has_left;
	const char *topic;			/* NULL: it has none, or its options have to be parsed to tell */
	Jsonb	   *options;		/* only in the list "naming"; NULL: they are stored apart */
} Holder;

/* Lists of Holder */
typedef struct Holders
{
	List	   *masking;
	List	   *parents;		/* these have the option children, and have not left */
	List	   *refusing;		/* these have "children": false */
	List	   *known;			/* these have any option or have left, and were sent under their own names */
	List	   *routed;			/* these have the option topic or outbox */
	List	   *naming;			/* these have the option key, partition_by or route */
	List	   *waiting;		/* these have the unknown selection, and have not left */
} Holders;

static Oid	catalog = InvalidOid;	/* kafka.pipeline_table, when it was last read */
static uint64 invalidations = 0;	/* 0: they aren't counted yet */

static void
count_invalidation(Oid relid)
{
	if (!OidIsValid(relid) || !OidIsValid(catalog) || relid == catalog)
		invalidations++;
}

/* CommandCounterIncrement() carries out invalidations only if the command counts as one that has written. */
void
tk_invalidate_dated_options(void)
{
	CacheInvalidateRelcacheByRelid(tk_require_own_table("pipeline_table"));
	(void) GetCurrentCommandId(true);
	CommandCounterIncrement();
}

/* options: NULL if they are stored apart, where decoding can't read them */
static void
add_holder(Holders *holders, int32 pipeline_id, Oid relid, Jsonb *options, bool has_left, bool was_sent)
{
	Holder	   *holder = palloc(sizeof(Holder));
	const JsonbValue *topic = options != NULL ? tk_find_option(options, "topic") : NULL;
	bool		is_outbox = options == NULL || tk_has_option(options, "outbox");

	holder->pipeline_id = pipeline_id;
	holder->relid = relid;
	holder->has_left = has_left;
	holder->topic = topic != NULL && topic->type == jbvString ?
		pnstrdup(topic->val.string.val, topic->val.string.len) : NULL;
	if (was_sent)
		holders->known = lappend(holders->known, holder);
	if (holder->topic != NULL || is_outbox)
		holders->routed = lappend(holders->routed, holder);
	if (options == NULL || tk_has_option(options, "mask"))
		holders->masking = lappend(holders->masking, holder);
	if (options == NULL ||
		tk_has_option(options, "key") || tk_has_option(options, "partition_by") || tk_has_option(options, "route"))
	{
		holder->options = options != NULL ? DatumGetJsonbPCopy(JsonbPGetDatum(options)) : NULL;
		holders->naming = lappend(holders->naming, holder);
	}
	if (options != NULL && !has_left && tk_has_option(options, "where") &&
		tk_has_same_option(options, tk_make_unknown_selection(), "where"))
		holders->waiting = lappend(holders->waiting, holder);

	/* tk_check_stored_masks() refuses "children" in options that are stored apart. */
	if (options == NULL || has_left || !tk_has_option(options, "children"))
		return;
	if (tk_parse_table_options(options, "a table")->children)
		holders->parents = lappend(holders->parents, holder);
	else
		holders->refusing = lappend(holders->refusing, holder);
}

static void
scan_rows(Holders *holders, Relation rel)
{
	TupleDesc	columns = RelationGetDescr(rel);
	AttrNumber	pipeline_id = get_attnum(catalog, "pipeline_id");
	AttrNumber	table = get_attnum(catalog, "table");
	AttrNumber	options = get_attnum(catalog, "options");
	AttrNumber	dropped_at = get_attnum(catalog, "dropped_at");
	Size		empty = VARSIZE_ANY_EXHDR(tk_no_options());
	TkScan		scan;
	HeapTuple	row;

	tk_begin_scan(&scan, rel, InvalidOid, 0, NULL);
	while (HeapTupleIsValid(row = tk_scan_next(&scan)))
	{
		bool		isnull;
		bool		is_member;
		Datum		left_at = heap_getattr(row, dropped_at, columns, &is_member);
		Datum		stored = heap_getattr(row, options, columns, &isnull);

		if (isnull || DatumGetPointer(stored) == NULL ||
			(is_member && VARSIZE_ANY_EXHDR(DatumGetPointer(stored)) == empty))
			continue;

		/* A table that was never sent has the position 0/0. */
		add_holder(holders, DatumGetInt32(heap_getattr(row, pipeline_id, columns, &isnull)),
				   DatumGetObjectId(heap_getattr(row, table, columns, &isnull)),
				   VARATT_IS_EXTERNAL(DatumGetPointer(stored)) ? NULL : DatumGetJsonbP(stored),
				   !is_member, is_member || !XLogRecPtrIsInvalid(DatumGetLSN(left_at)));
	}
	tk_end_scan(&scan);
}

static Holders
read_holders(void)
{
	Holders		holders = {0};
	const List *first;
	const ListCell *lc;

	catalog = tk_own_table("pipeline_table");
	if (tk_precedes_pipeline(&first))
	{
		foreach(lc, first)
		{
			const TkFirstOptions *table = (const TkFirstOptions *) lfirst(lc);

			add_holder(&holders, table->pipeline_id, table->relid, table->options, false, true);
		}
	}
	else if (OidIsValid(catalog))
	{
		Relation	rel = table_open(catalog, AccessShareLock);

		/* A change in the backlog may be from version 1.0, where the table was no catalog. */
		if (!HistoricSnapshotActive() || RelationIsAccessibleInLogicalDecoding(rel))
			scan_rows(&holders, rel);
		table_close(rel, AccessShareLock);
	}
	return holders;
}

static const Holders *
get_holders(void)
{
	static MemoryContext context = NULL;
	static Holders holders;
	static uint64 read = 0;		/* "invalidations" when they were read */
	MemoryContext caller;
	uint64		seen;

	if (context == NULL)
	{
		tk_listen_to_relcache(count_invalidation);
		invalidations = 1;
		context = AllocSetContextCreate(TopMemoryContext, "transactional_kafka dated options", ALLOCSET_SMALL_SIZES);
	}
	seen = invalidations;		/* before the rows are read, so that no change is missed */
	if (read == seen)
		return &holders;
	MemoryContextReset(context);
	caller = MemoryContextSwitchTo(context);
	holders = read_holders();
	MemoryContextSwitchTo(caller);
	read = seen;
	return &holders;
}

/* With InvalidOid: any table of the pipeline */
static const Holder *
find_holder(const List *holders, int32 pipeline_id, Oid relid)
{
	const ListCell *lc;

	foreach(lc, holders)
	{
		const Holder *holder = (const Holder *) lfirst(lc);

		if (holder->pipeline_id == pipeline_id && (holder->relid == relid || !OidIsValid(relid)))
			return holder;
	}
	return NULL;
}

bool
tk_sends_children(int32 pipeline_id, Oid relid)
{
	return find_holder(get_holders()->parents, pipeline_id, relid) != NULL;
}

bool
tk_refuses_children(int32 pipeline_id, Oid relid)
{
	return find_holder(get_holders()->refusing, pipeline_id, relid) != NULL;
}

bool
tk_had_own_topic(int32 pipeline_id, Oid relid)
{
	return find_holder(get_holders()->known, pipeline_id, relid) != NULL;
}

char *
tk_dated_topic(int32 pipeline_id, Oid relid)
{
	const Holder *holder = find_holder(get_holders()->routed, pipeline_id, relid);

	return holder != NULL && !holder->has_left && holder->topic != NULL ? pstrdup(holder->topic) : NULL;
}

Jsonb *
tk_dated_naming_options(int32 pipeline_id, Oid relid)
{
	const Holder *holder = find_holder(get_holders()->naming, pipeline_id, relid);

	if (holder == NULL)
		return tk_no_options();
	return holder->options != NULL ? DatumGetJsonbPCopy(JsonbPGetDatum(holder->options)) : NULL;
}

/* topic: NULL for all */
static List *
list_tables(const List *holders, int32 pipeline_id, const char *topic, bool equal_too)
{
	List	   *relids = NIL;
	const ListCell *lc;

	foreach(lc, holders)
	{
		const Holder *holder = (const Holder *) lfirst(lc);

		if (holder->pipeline_id == pipeline_id &&
			(topic == NULL || holder->topic == NULL ||
			 (strcmp(holder->topic, topic) == 0 ? equal_too : tk_compare_topics(holder->topic, topic) == 0)))
			relids = lappend_oid(relids, holder->relid);
	}
	return tk_make_oid_set(relids);
}

List *
tk_tables_with_masks(int32 pipeline_id)
{
	return list_tables(get_holders()->masking, pipeline_id, NULL, true);
}

List *
tk_tables_awaiting_rules(int32 pipeline_id)
{
	return list_tables(get_holders()->waiting, pipeline_id, NULL, true);
}

List *
tk_tables_with_given_topic(int32 pipeline_id, const char *topic)
{
	return list_tables(get_holders()->routed, pipeline_id, topic, true);
}

List *
tk_tables_with_similar_topic(int32 pipeline_id, const char *topic)
{
	return list_tables(get_holders()->routed, pipeline_id, topic, false);
}
