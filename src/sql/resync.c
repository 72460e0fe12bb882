/*
 * resync.c
 *	  Asks for the copy of existing rows, or ends it: the SQL functions, and
 *	  ALTER TABLE for pipelines that want it.
 *
 * All write to the table kafka.snapshot.  The pipeline's process starts anew when
 * the caller's transaction commits, and then finds there what to do.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"

#include "server/leaves.h"
#include "server/members.h"
#include "server/oids.h"
#include "server/options.h"
#include "server/registry.h"
#include "sql/checks.h"
#include "sql/functions.h"
#include "sql/resync.h"

PG_FUNCTION_INFO_V1(tk_resync);
PG_FUNCTION_INFO_V1(tk_cancel_snapshot);

/* Returns the pipeline that the first argument names, which the caller must own. */
static TkDefinition *
find_pipeline(FunctionCallInfo fcinfo, const char *function)
{
	TkDefinition *d;

	tk_check_server_ready(function);
	PreventCommandIfReadOnly(function);
	SPI_connect();
	d = tk_owned_definition(tk_required_name(fcinfo, 0, "pipeline"));
	if (!OidIsValid(tk_own_table("snapshot")))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("existing rows can't be copied by version 1.0 of the extension"),
				 errhint("ALTER EXTENSION transactional_kafka UPDATE.")));
	return d;
}

/* Returns the tables that the second argument means: all of the pipeline's, or one with its partitions. */
static List *
find_tables(FunctionCallInfo fcinfo, const TkDefinition *d)
{
	List	   *tables = tk_published_leaves(d);

	if (PG_ARGISNULL(1))
		return tables;
	tables = tk_oids_in_set(tk_leaves_of(PG_GETARG_OID(1)), tables);
	if (tables == NIL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("table %s is not part of pipeline \"%s\"", tk_qualified_name(PG_GETARG_OID(1)), d->name)));
	return tables;
}

/* Says which rows Kafka lacks from now on. */
static void
tell_of_missing_rows(const TkDefinition *d, Oid relid)
{
	Oid			catalog = tk_catalog_oid();
	TkPipelineEntry *entry;
	uint64		done = 0;
	uint64		blocks = 0;		/* 0: its turn has not come, or the table is locked */

	LWLockAcquire(tk_shared->lock, LW_SHARED);
	entry = tk_registry_find(MyDatabaseId, catalog, d->pipeline_id);
	if (entry != NULL && pg_atomic_read_u32(&entry->copied_table) == relid)
	{
		done = pg_atomic_read_u64(&entry->copied_block);
		blocks = pg_atomic_read_u64(&entry->copied_blocks);
	}
	LWLockRelease(tk_shared->lock);
	ereport(NOTICE,
			(errmsg("pipeline \"%s\" leaves out the existing rows of table %s that it has not copied yet", d->name,
					tk_qualified_name(relid)),
			 blocks > 0 ? errdetail("It has read " UINT64_FORMAT " of " UINT64_FORMAT " blocks.", done, blocks) : 0));
}

/* Takes back what was asked for without the pipeline's lock.  Returns whether there was anything. */
static bool
withdraw_requests(const TkDefinition *d, Oid relid)
{
	static TkStatement withdraw = {
		"DELETE FROM kafka.copy_request WHERE pipeline_id = $1 AND \"table\" = $2", 2, {INT4OID, OIDOID}, NULL
	};
	Datum		values[2] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(relid)};

	(void) tk_require_own_table("copy_request");
	return tk_execute(&withdraw, values, NULL, false) > 0;
}

/* The table stays as it is in Kafka, and counts as copied. */
static void
cancel_copy(const TkDefinition *d, Oid relid)
{
	static TkStatement cancel = {
		"UPDATE kafka.snapshot SET finished_at = pg_catalog.now(), existing = coalesce(existing, '1:1:'), "
		"attached = $3 WHERE pipeline_id = $1 AND \"table\" = $2 AND finished_at IS NULL",
		3, {INT4OID, OIDOID, XIDARRAYOID}, NULL
	};
	Datum		values[3] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(relid), tk_published_by(d, relid)};
	bool		requested = withdraw_requests(d, relid);

	if (tk_execute(&cancel, values, NULL, false) > 0 || requested)
		tell_of_missing_rows(d, relid);
}

/* Changes the copies of the tables that the caller has named. */
static void
change_copies(FunctionCallInfo fcinfo, const char *function, void (*change) (const TkDefinition *d, Oid relid))
{
	TkDefinition *d = find_pipeline(fcinfo, function);
	Privileged	saved;
	ListCell   *lc;

	d = tk_locked_definition(d->name);
	tk_begin_privileged(&saved);

	/* First, because that locks the pipeline: see tk_try_lock_definition(). */
	(void) tk_update_definition(d->pipeline_id, "enabled = enabled", false);
	foreach(lc, find_tables(fcinfo, d))
		change(d, lfirst_oid(lc));
	tk_definition_changes(d->pipeline_id);
	tk_end_privileged(&saved);
	SPI_finish();
}

/* SQL: kafka.resync(pipeline name, "table" regclass) → void */
Datum
tk_resync(PG_FUNCTION_ARGS)
{
	change_copies(fcinfo, "resync()", tk_request_copy);
	PG_RETURN_VOID();
}

void
tk_forget_copy(const TkDefinition *d, Oid relid)
{
	static TkStatement forget = {
		"DELETE FROM kafka.snapshot WHERE pipeline_id = $1 AND \"table\" = $2", 2, {INT4OID, OIDOID}, NULL
	};
	List	   *tables = list_make1_oid(relid);
	ListCell   *lc;

	if (!OidIsValid(tk_own_table("snapshot")))
		return;					/* not before ALTER EXTENSION … UPDATE */
	if (get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE)
		tables = find_all_inheritors(relid, NoLock, NULL);
	foreach(lc, tables)
	{
		Datum		values[2] = {Int32GetDatum(d->pipeline_id), ObjectIdGetDatum(lfirst_oid(lc))};

		tk_execute(&forget, values, NULL, false);
	}
}

void
tk_forget_copy_later(const TkDefinition *d, Oid relid)
{
	if (OidIsValid(tk_own_table("copy_request")))
		tk_request_all_later(d, tk_leaves_of(relid), TK_REQUEST_FORGET);
}

void
tk_follow_rewrite(const TkDefinition *d, const List *relids, bool persistence)
{
	const TkPipelineOptions *options = tk_parse_pipeline_options(d->raw_options, psprintf("pipeline \"%s\"", d->name));
	List	   *published = NIL;
	const ListCell *lc;

	if ((!persistence && !options->resync_after_rewrite) || !OidIsValid(tk_own_table("copy_request")))
		return;
	foreach(lc, relids)
	{
		if (tk_publishes_leaf(d, lfirst_oid(lc)))
			published = lappend_oid(published, lfirst_oid(lc));
	}
	if (persistence)
		tk_request_all_later(d, published, TK_REQUEST_FORGET);
	else						/* The events of an outbox are what they were. */
		tk_request_all_later(d, tk_without_outboxes(d, published), TK_REQUEST_COPY);
}

/* SQL: kafka.cancel_snapshot(pipeline name, "table" regclass) → void */
Datum
tk_cancel_snapshot(PG_FUNCTION_ARGS)
{
	change_copies(fcinfo, "cancel_snapshot()", cancel_copy);
	PG_RETURN_VOID();
}

void
tk_copy_joined(const TkDefinition *d, Oid relid)
{
	const TkPipelineOptions *options = tk_parse_pipeline_options(d->raw_options, psprintf("pipeline \"%s\"", d->name));
	ListCell   *lc;

	if (!OidIsValid(tk_own_table("snapshot")))
		return;
	foreach(lc, tk_leaves_of(relid))
	{
		(void) withdraw_requests(d, lfirst_oid(lc));	/* one may be to forget this table */
		if (options->snapshot)
			tk_request_joined(d, lfirst_oid(lc));
		else
			tk_forget_copy(d, lfirst_oid(lc));
	}
}

void
tk_copy_returned(const TkDefinition *d, Oid relid)
{
	const TkPipelineOptions *options = tk_parse_pipeline_options(d->raw_options, psprintf("pipeline \"%s\"", d->name));

	if (options->snapshot && OidIsValid(tk_own_table("copy_request")))
		tk_request_all_later(d, tk_leaves_of(relid), TK_REQUEST_COPY);
}

void
tk_follow_options(const TkDefinition *d, Oid relid)
{
	ListCell   *lc;

	if (!OidIsValid(tk_own_table("snapshot")))
		return;
	foreach(lc, tk_leaves_of(relid))
		tk_repeat_unfinished_copy(d, lfirst_oid(lc));
}

void
tk_forget_unfinished_copies(const TkDefinition *d)
{
	static TkStatement forget = {
		"DELETE FROM kafka.snapshot WHERE pipeline_id = $1 AND finished_at IS NULL", 1, {INT4OID}, NULL
	};
	Datum		value = Int32GetDatum(d->pipeline_id);

	if (OidIsValid(tk_own_table("snapshot")))
		tk_execute(&forget, &value, NULL, false);
}
