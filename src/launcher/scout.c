/*
 * scout.c
 *	  Publishes a database's pipelines in the registry.
 *
 * The launcher has no database, so it sends a short-lived process, the scout, to read the catalog of each.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/table.h"
#include "access/xlog.h"
#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "base/locks.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "launcher/scout.h"
#include "own_catalog/members.h"
#include "own_catalog/oids.h"
#include "registry/entries.h"
#include "registry/healing.h"
#include "registry/wal_room.h"
#include "slots/slot.h"
#include "tables/leaves.h"
#include "tables/sending.h"
#include "tables/unfinished_snapshots.h"
#include "warnings/repair_plan.h"
#include "warnings/warning_messages.h"
#include "warnings/warnings.h"

/* How long a session waits for a scout.  A scout that couldn't get a lock is repeated after 2 s and more. */
#define SCOUT_PATIENCE_MS 10000

void
tk_describe_for_registry(const TkDefinition *d, TkPublication *p)
{
	XLogRecPtr	confirmed;

	memset(p, 0, sizeof(TkPublication));
	p->database = MyDatabaseId;
	p->catalog = tk_catalog_oid();
	p->pipeline_id = d->pipeline_id;
	p->name = d->name;
	p->owner = d->owner;
	p->server = d->server;
	p->slot_ready = tk_slot_state(tk_slot_name(MyDatabaseId, d->pipeline_id), &confirmed) == TK_SLOT_GOOD;
	p->generation = d->generation;
	p->state = TK_STATE_STOPPED;
}

/* Sets awaits_snapshot in those of the TkHealingTables whose snapshot is unfinished. */
static void
mark_unfinished_tables(const TkDefinition *d, const List *tables)
{
	List	   *unfinished = tables != NIL ? tk_list_unfinished_leaves(d) : NIL;
	const ListCell *lc;

	if (unfinished == NIL)
		return;
	foreach(lc, tables)
	{
		TkHealingTable *table = lfirst(lc);

		table->awaits_snapshot = tk_oids_in_set(tk_sent_leaves_of(d, table->table), unfinished) != NIL;
	}
}

/* Counts the pipeline's rows in the view kafka.warnings, and for each table those that a repair is to settle. */
static void
publish_warnings(const TkDefinition *d, TkPipelineEntry *entry)
{
	static TkStatement find = {
		"SELECT \"table\", kind, pg_catalog.min(since) AS since FROM kafka.warning "
		"WHERE pipeline_id = $1 AND NOT dismissed GROUP BY 1, 2 ORDER BY 1, 3", 1, {INT4OID}, NULL
	};
	Datum		value = Int32GetDatum(d->pipeline_id);
	uint32		count = (uint32) tk_execute(&find, &value, NULL, false);
	SPITupleTable *rows = SPI_tuptable;
	List	   *tables = NIL;
	TkHealingTable *last = NULL;
	Oid			planned = InvalidOid;
	uint64		healing = 0;

	for (uint32 i = 0; i < count; i++)
	{
		const TkRow *row = tk_make_row(rows->vals[i], rows->tupdesc);
		Oid			table = DatumGetObjectId(tk_get_value(row, "table"));
		uint64		kind = TK_WARNING_BIT(tk_find_warning_kind(tk_get_text(row, "kind")));

		if ((kind & tk_verifiable_kinds()) == 0)
			continue;
		if (table != planned)
			healing = tk_find_healing_kinds(d, table);
		planned = table;
		if ((kind & healing) == 0)
			continue;
		if (last == NULL || last->table != table)
		{
			last = palloc0(sizeof(TkHealingTable));
			last->table = table;
			last->progressed_at = DatumGetTimestampTz(tk_get_value(row, "since"));
			tables = lappend(tables, last);
		}
		last->warnings++;
	}
	mark_unfinished_tables(d, tables);
	tk_publish_warnings(entry, count, tables);
}

/* A dismissal accepts that some changes are missing, but a table with a hidden key sends none at all. */
static bool
leaves_out_changes(const TkRow *warning)
{
	const char *kind = tk_get_text(warning, "kind");
	int			traits = tk_load_traits(warning);

	if (DatumGetBool(tk_get_value(warning, "dismissed")))
		return (traits & TK_TRAIT_HIDDEN_KEY) != 0;
	if (strcmp(kind, tk_warning_name(TK_WARNING_NOT_SENT)) == 0)
		return (traits & TK_TRAIT_OF_COLUMN) == 0;
	return strcmp(kind, tk_warning_name(TK_WARNING_PARTITION_NOT_SENT)) == 0 || (traits & TK_TRAIT_WITHHELD) != 0;
}

static List *
list_left_out(const TkDefinition *d)
{
	List	   *tables = NIL;
	ListCell   *lc;

	foreach(lc, tk_find_rows("warning", TK_CELLS(TK_OF_PIPELINE(d->pipeline_id))))
	{
		if (leaves_out_changes(lfirst(lc)))
			tables = lappend_oid(tables, DatumGetObjectId(tk_get_value(lfirst(lc), "table")));
	}
	return tables != NIL ? tk_published_among(d, tk_make_oid_set(tables)) : NIL;
}

/* Names the sent tables whose changes are left out, for the pipeline's reason and for an alert. */
static void
publish_left_out(const TkDefinition *d, TkPipelineEntry *entry)
{
	char		names[TK_REASON_MAX] = "";
	List	   *tables = list_left_out(d);
	int			named = 0;

	/* The rest of the room suffices for any name, and for the words of the reason. */
	for (; named < list_length(tables) && strlen(names) < TK_REASON_MAX / 3; named++)
	{
		strlcat(names, named == 0 ? "" : ", ", TK_REASON_MAX);
		strlcat(names, tk_qualified_name(list_nth_oid(tables, named)), TK_REASON_MAX);
	}
	if (named < list_length(tables))
		strlcat(names, psprintf(" and %d more", list_length(tables) - named), TK_REASON_MAX);
	tk_publish_left_out(entry, names);
}

/* Sums up the pipeline's rows in the view kafka.verifications. */
static void
publish_verifications(const TkDefinition *d, TkPipelineEntry *entry)
{
	static TkStatement sum = {
		"SELECT coalesce(sum(missing + stale + different), 0)::bigint, min(started_at) FROM kafka.verification "
		"WHERE pipeline_id = $1 AND result <> 'no verdict' AND \"table\" IN (SELECT oid FROM pg_catalog.pg_class)",
		1, {INT4OID}, NULL
	};
	Datum		value = Int32GetDatum(d->pipeline_id);

	(void) tk_execute(&sum, &value, NULL, false);
	tk_publish_verified(entry, DatumGetInt64(tk_result_value(0, 1)), DatumGetTimestampTz(tk_result_value(0, 2)));
}

static void
publish_lost_versions(const TkDefinition *d, TkPipelineEntry *entry)
{
	static TkStatement span = {
		"SELECT min(since), max(latest) FROM kafka.warning WHERE pipeline_id = $1 AND kind = 'versions_lost'",
		1, {INT4OID}, NULL
	};
	Datum		value = Int32GetDatum(d->pipeline_id);

	(void) tk_execute(&span, &value, NULL, false);
	tk_publish_lost_versions(entry, DatumGetTimestampTz(tk_result_value(0, 1)), DatumGetTimestampTz(tk_result_value(0, 2)));
}

/* Publishes the definition of one pipeline in the registry. */
static void
publish_definition(const TkDefinition *d)
{
	TkPublication p;
	TkPipelineEntry *entry;
	TkState		state;

	tk_state_load(d, &state);
	tk_describe_for_registry(d, &p);
	p.progress_topic = state.started ? state.progress_topic : NULL;
	if (state.prefix != NULL)
		p.transactional_ids = tk_transactional_ids(state.prefix, d->name);
	p.slot_ready = p.slot_ready && state.slot_created;
	p.caught_up_at = state.caught_up_at;
	if (!state.exists)
	{
		/*
		 * The database was restored or cloned.  The state belongs to another database, with its own slot and
		 * position in Kafka.
		 */
		p.restored = true;
		p.reason = "this definition was restored or cloned into this database";
		p.diagnosis = TK_BECAUSE(RESTORED);
	}
	else if (state.sticky_state != NULL)
	{
		p.state = tk_state_find(state.sticky_state);
		p.reason = state.sticky_reason;
		p.diagnosis = state.sticky_diagnosis;
	}
	else if (RecoveryInProgress() && tk_server_copies_slots())
	{
		p.state = TK_STATE_STANDBY;
		p.reason = "PostgreSQL copies its replication slot to this standby (sync_replication_slots)";
		p.diagnosis = TK_BECAUSE(STANDBY_SYNCS_SLOT);
	}
	else
		p.wanted = d->enabled && !d->dropping;
	entry = tk_registry_publish(&p);
	if (entry == NULL)
		tk_report_registry_full(RecoveryInProgress() ? DEBUG1 : LOG, d->name);
	else if (!state.exists)
		tk_publish_warnings(entry, 0, NIL);
	if (entry == NULL || !state.exists)
		return;
	publish_warnings(d, entry);
	publish_left_out(d, entry);
	publish_verifications(d, entry);
	publish_lost_versions(d, entry);
}

void
tk_lock_scouting(bool exclusive)
{
	if (RecoveryInProgress())
		return;					/* no session changes a definition there, and such a lock is forbidden */
	LockDatabaseObject(RelationRelationId, tk_catalog_oid(), TK_LOCK_SCOUTING, exclusive ? ExclusiveLock : ShareLock);
}

void
tk_unlock_scouting(bool exclusive)
{
	UnlockDatabaseObject(RelationRelationId, tk_catalog_oid(), TK_LOCK_SCOUTING, exclusive ? ExclusiveLock : ShareLock);
}

void
tk_catalog_scout(void)
{
	List	   *definitions = NIL;
	List	   *defined = NIL;
	List	   *known;			/* both are read before the snapshot: a pipeline that is too new for it */
	List	   *slots;			/* must not be taken for dropped, nor its slot for an orphan */
	Oid			catalog = InvalidOid;
	MemoryContext transaction;
	ListCell   *lc;

	known = tk_copy_entries(MyDatabaseId);
	slots = tk_list_own_slots();
	tk_transaction_begin();
	transaction = CurrentMemoryContext;
	if (OidIsValid(get_extension_oid("transactional_kafka", true)))
	{
		catalog = tk_catalog_oid();
		if (!OidIsValid(catalog))
		{
			/*
			 * If the definitions can't be read, leave workers and slots alone.  On a standby scouts come every
			 * few seconds.
			 */
			ereport(RecoveryInProgress() ? DEBUG1 : WARNING,
					(errmsg("the pipelines of database \"%s\" can't be started", get_database_name(MyDatabaseId)),
					 errdetail("The tables of the extension transactional_kafka are not in schema kafka, or a role that is not a superuser owns them."),
					 errhint("Correct this, then CALL kafka.resume('<pipeline>') for each pipeline.")));
			tk_transaction_commit();
			return;
		}
		tk_lock_scouting(false);
		definitions = tk_all_definitions();
	}
	foreach(lc, definitions)
	{
		MemoryContextSwitchTo(TopMemoryContext);	/* the list is used after the transaction */
		defined = lappend_int(defined, ((TkDefinition *) lfirst(lc))->pipeline_id);
		MemoryContextSwitchTo(transaction);
	}

	/* Remove entries first, to make room for new ones. */
	foreach(lc, known)
	{
		TkEntryCopy *copy = lfirst(lc);

		if (copy->catalog == catalog && list_member_int(defined, copy->pipeline_id))
			continue;
		*copy = tk_copy_entry(copy->catalog, copy->pipeline_id);	/* its generation may have risen */
		tk_publish_gone(copy);
	}
	foreach(lc, definitions)
		publish_definition((TkDefinition *) lfirst(lc));
	tk_transaction_commit();
	tk_drop_orphaned_slots(slots, defined);
}

/* Tells whether the registry has every pipeline of this database whose definition is committed. */
static bool
registry_is_complete(void)
{
	Oid			catalog = tk_require_lasting_table("pipeline");
	bool		complete = true;
	AttrNumber	id;
	AttrNumber	dropping;
	Relation	rel;
	Snapshot	snapshot;
	SysScanDesc scan;
	HeapTuple	tuple;

	id = get_attnum(catalog, "pipeline_id");
	dropping = get_attnum(catalog, "dropping");
	rel = table_open(catalog, AccessShareLock);
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	snapshot->curcid = FirstCommandId;	/* It is a copy, and shall see no change of this transaction. */
	scan = systable_beginscan(rel, InvalidOid, false, snapshot, 0, NULL);
	while (complete && HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		bool		isnull;
		int32		pipeline_id = DatumGetInt32(heap_getattr(tuple, id, RelationGetDescr(rel), &isnull));

		if (!DatumGetBool(heap_getattr(tuple, dropping, RelationGetDescr(rel), &isnull)))
			complete = tk_copy_entry(catalog, pipeline_id).entry != NULL;
	}
	systable_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(rel, AccessShareLock);
	return complete;
}

void
tk_await_scout(void)
{
	static bool complete = false;	/* This stays true, because a session that defines a pipeline also publishes
									 * it. */
	int64		give_up;

	if (complete)
		return;
	give_up = tk_deadline_in(SCOUT_PATIENCE_MS);
	while (!registry_is_complete())
	{
		if (tk_ms_until(give_up) == 0)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the pipelines of this database are not known yet"),
					 errdetail("After the server's start a background worker reads their definitions. It has not done so within %d s.",
							   SCOUT_PATIENCE_MS / 1000),
					 errhint("See the server's log; raise max_worker_processes or transactional_kafka.max_pipelines if it asks for that.")));
		tk_request_scout(MyDatabaseId);
		tk_nap(20);
	}
	complete = true;
}
