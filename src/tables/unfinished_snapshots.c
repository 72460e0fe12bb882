/*
 * unfinished_snapshots.c
 *	  Finds the tables whose snapshot is not over, for sessions and for the worker.
 *
 * The worker notices some tables only a second after they have joined.  So kafka.snapshot is compared with the
 * publications, as the worker will do.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "utils/inval.h"
#include "utils/snapmgr.h"

#include "own_catalog/oids.h"
#include "tables/leaves.h"
#include "tables/unfinished_snapshots.h"

static void
read_snapshots(const TkDefinition *d, const TkPipelineOptions *options, TkUnfinished *found)
{
	static TkStatement load = {
		"SELECT \"table\", finished_at IS NOT NULL, attached, cancelled FROM kafka.snapshot WHERE pipeline_id = $1",
		1, {INT4OID}, NULL
	};
	Datum		id = Int32GetDatum(d->pipeline_id);
	uint64		n = tk_execute(&load, &id, NULL, true);
	SPITupleTable *rows = SPI_tuptable;

	for (uint64 i = 0; i < n; i++)
	{
		bool		isnull;
		Oid			relid = DatumGetObjectId(SPI_getbinval(rows->vals[i], rows->tupdesc, 1, &isnull));
		Datum		publishers = SPI_getbinval(rows->vals[i], rows->tupdesc, 3, &isnull);

		found->known = lappend_oid(found->known, relid);
		if (!DatumGetBool(SPI_getbinval(rows->vals[i], rows->tupdesc, 2, &isnull)))
			found->begun = lappend_oid(found->begun, relid);
		else if (options->snapshot && tk_oid_set_has(found->published, relid) &&
				 !tk_same_publishers(publishers, tk_published_by(d, relid)))
			found->expected = lappend_oid(found->expected, relid);
		else if (DatumGetBool(SPI_getbinval(rows->vals[i], rows->tupdesc, 4, &isnull)))
			found->cancelled = lappend_oid(found->cancelled, relid);
	}
	found->known = tk_make_oid_set(found->known);
	found->begun = tk_make_oid_set(found->begun);
	found->cancelled = tk_make_oid_set(found->cancelled);
}

/*
 * A DROP commits before the catalog caches learn of it, so the publications may still have a table whose row in
 * kafka.snapshot is gone.  Only a new snapshot of pg_class is sure to be no older than both.
 */
static List *
list_existing(const List *relids)
{
	static TkStatement find = {"SELECT oid FROM pg_class WHERE oid = ANY ($1)", 1, {OIDARRAYOID}, NULL};
	Datum		array;

	if (relids == NIL)
		return NIL;
	array = tk_make_oid_array(relids);
	PushActiveSnapshot(GetLatestSnapshot());
	tk_execute(&find, &array, NULL, true);
	PopActiveSnapshot();
	return tk_result_oids();
}

static void
add_expected(const TkDefinition *d, const TkPipelineOptions *options, TkUnfinished *found)
{
	static TkStatement load = {"SELECT \"table\" FROM kafka.copy_request WHERE pipeline_id = $1", 1, {INT4OID}, NULL};
	Datum		id = Int32GetDatum(d->pipeline_id);

	tk_execute(&load, &id, NULL, true);
	found->expected = list_concat(found->expected, tk_oids_in_set(tk_result_oids(), found->published));
	if (options->snapshot)
		found->expected = list_concat(found->expected, tk_oids_not_in_set(found->published, found->known));
	found->expected = list_existing(found->expected);
}

static void
compare_ends(const TkDefinition *d, const TkPipelineOptions *options, TkUnfinished *found)
{
	static TkStatement load = {"SELECT \"table\" FROM kafka.snapshot_end WHERE pipeline_id = $1", 1, {INT4OID}, NULL};
	Datum		id = Int32GetDatum(d->pipeline_id);
	List	   *resting = NIL;	/* no snapshot of theirs has begun */
	List	   *told;
	ListCell   *lc;

	tk_execute(&load, &id, NULL, true);
	told = tk_result_oids();
	foreach(lc, tk_make_oid_set(tk_published_oids(d)))
	{
		Oid			relid = lfirst_oid(lc);
		List	   *leaves = tk_sent_leaves_of(d, relid);

		if (tk_oids_in_set(leaves, found->begun) != NIL)
			continue;
		resting = lappend_oid(resting, relid);
		if (!tk_oid_set_has(told, relid) && tk_oids_in_set(leaves, found->expected) == NIL &&
			(options->snapshot || tk_oids_in_set(leaves, found->known) != NIL))
			found->untold = lappend_oid(found->untold, relid);
	}
	found->outdated = tk_oids_not_in_set(told, resting);
}

TkUnfinished
tk_find_unfinished(const TkDefinition *d, const TkPipelineOptions *options)
{
	TkUnfinished found = {0};

	/* One snapshot for all statements, because the worker moves a request from one table to another. */
	PushActiveSnapshot(GetLatestSnapshot());
	AcceptInvalidationMessages();
	InvalidateCatalogSnapshot();
	found.published = tk_published_leaves(d);
	read_snapshots(d, options, &found);
	add_expected(d, options, &found);
	if (options->snapshot_metadata)
		compare_ends(d, options, &found);
	PopActiveSnapshot();
	return found;
}

List *
tk_list_unfinished_leaves(const TkDefinition *d)
{
	TkUnfinished found = tk_find_unfinished(d, tk_options_of(d));

	return tk_make_oid_set(list_concat(found.begun, found.expected));
}
