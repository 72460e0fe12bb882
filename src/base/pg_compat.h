/*
 * pg_compat.h
 *	  Differences between PostgreSQL 14 and 19.  Only this file asks for the
 *	  version.
 *
 * Functions here have the name and the meaning of the newest version, if
 * PostgreSQL has such a function.
 */
#ifndef TK_PG_COMPAT_H
#define TK_PG_COMPAT_H

#include "access/attmap.h"
#if PG_VERSION_NUM < 160000
#include "access/heapam_xlog.h"
#endif
#include "access/htup_details.h"
#if PG_VERSION_NUM < 160000
#include "access/nbtxlog.h"
#endif
#include "access/xact.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogreader.h"
#if PG_VERSION_NUM >= 150000
#include "access/xlogrecovery.h"
#endif
#include "access/xlogutils.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_foreign_server.h"
#include "catalog/pg_publication.h"
#if PG_VERSION_NUM >= 150000
#include "catalog/pg_publication_namespace.h"
#endif
#include "catalog/pg_publication_rel.h"
#if PG_VERSION_NUM < 160000
#include "catalog/storage_xlog.h"
#endif
#include "executor/spi.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "pgstat.h"
#if PG_VERSION_NUM >= 170000
#include "postmaster/walsummarizer.h"
#endif
#if PG_VERSION_NUM >= 190000
#include "replication/logicalctl.h"
#endif
#include "replication/message.h"
#include "replication/reorderbuffer.h"
#include "replication/slot.h"
#if PG_VERSION_NUM >= 170000
#include "replication/slotsync.h"
#endif
#include "replication/snapbuild.h"
#include "replication/syncrep.h"
#include "replication/walsender.h"
#include "replication/walsender_private.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/standby.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/jsonb.h"
#include "utils/lsyscache.h"
#include "utils/pg_lsn.h"
#include "utils/rel.h"
#if PG_VERSION_NUM >= 160000
#include "utils/relfilenumbermap.h"
#else
#include "utils/relfilenodemap.h"
#endif
#include "utils/syscache.h"
#include "utils/tuplesort.h"
#include "utils/tuplestore.h"
#include "utils/wait_event.h"

#if PG_VERSION_NUM < 140000
#error "transactional_kafka needs PostgreSQL 14 or later"
#endif

/* to be written before the declaration */
#if PG_VERSION_NUM < 180000
#define pg_noreturn pg_attribute_noreturn()
#endif

#if PG_VERSION_NUM < 190000
#define pg_fallthrough __attribute__((fallthrough))
#endif

/* The arguments by which one handler of a signal calls another */
#if PG_VERSION_NUM >= 190000
#define TK_SIGNAL postgres_signal_arg, pg_siginfo
#else
#define TK_SIGNAL postgres_signal_arg
#endif

/*
 * How the server's messages show a position in the WAL.  TK_LSN_WIDTH is for
 * code that knows no server: the least number of digits of the lower half.
 */
#if PG_VERSION_NUM >= 190000
#define TK_LSN "%X/%08X"
#define TK_LSN_WIDTH 8
#else
#define TK_LSN "%X/%X"
#define TK_LSN_WIDTH 0
#endif

/* Returns how far the WAL is flushed; on a standby: replayed. */
static inline XLogRecPtr
tk_flush_position(TimeLineID *timeline)
{
	if (RecoveryInProgress())
		return GetXLogReplayRecPtr(timeline);
#if PG_VERSION_NUM >= 150000
	return GetFlushRecPtr(timeline);
#else
	if (timeline != NULL)
		*timeline = ThisTimeLineID;
	return GetFlushRecPtr();
#endif
}

static inline TimeLineID
tk_current_timeline(void)
{
#if PG_VERSION_NUM >= 150000
	return GetWALInsertionTimeLine();
#else
	(void) RecoveryInProgress();	/* sets ThisTimeLineID */
	return ThisTimeLineID;
#endif
}

/*
 * From 17 on the slot is one that standbys with sync_replication_slots copy, but a standby itself can't create such a
 * slot.  From 19 on the first logical slot switches on what decoding needs in the WAL.
 */
static inline void
tk_slot_create_ephemeral(const char *name)
{
#if PG_VERSION_NUM >= 190000
	ReplicationSlotCreate(name, true, RS_EPHEMERAL, false, false, !RecoveryInProgress(), false);
	EnsureLogicalDecodingEnabled();
#elif PG_VERSION_NUM >= 170000
	ReplicationSlotCreate(name, true, RS_EPHEMERAL, false, !RecoveryInProgress(), false);
#else
	ReplicationSlotCreate(name, true, RS_EPHEMERAL, false);
#endif
}

/* Tells whether all standbys of synchronized_standby_slots have the WAL up to a position.  "loud" logs a warning. */
static inline bool
tk_standbys_have(XLogRecPtr position, bool loud)
{
#if PG_VERSION_NUM >= 170000
	return StandbySlotsHaveCaughtup(position, loud ? WARNING : DEBUG1);
#else
	return true;
#endif
}

/* Does this standby copy the primary's slots by itself?  Then it tolerates no others of the same names. */
static inline bool
tk_server_copies_slots(void)
{
#if PG_VERSION_NUM >= 170000
	return sync_replication_slots;
#else
	return false;
#endif
}

/* Is this a copy of the primary's slot, which only the server may change before the promotion? */
static inline bool
tk_slot_is_copy(const ReplicationSlotPersistentData *data)
{
#if PG_VERSION_NUM >= 170000
	return data->synced && RecoveryInProgress();
#else
	return false;
#endif
}

/* Makes an ordinary slot of the acquired copy. */
static inline void
tk_slot_unmark_copy(void)
{
#if PG_VERSION_NUM >= 170000
	SpinLockAcquire(&MyReplicationSlot->mutex);
	MyReplicationSlot->data.synced = false;
	SpinLockRelease(&MyReplicationSlot->mutex);
	ReplicationSlotMarkDirty();
	ReplicationSlotSave();
#endif
}

/*
 * Writes a RUNNING_XACTS record, from which decoding can start, and returns its end.  From 16 on there is an SQL
 * function for that.
 */
static inline XLogRecPtr
tk_log_running_transactions(void)
{
#if PG_VERSION_NUM >= 160000
	return DatumGetLSN(OidFunctionCall0(F_PG_LOG_STANDBY_SNAPSHOT));
#else
	return LogStandbySnapshot();
#endif
}

static inline bool
tk_slot_is_active(const ReplicationSlot *slot)
{
#if PG_VERSION_NUM >= 190000
	return slot->active_proc != INVALID_PROC_NUMBER;
#else
	return slot->active_pid != 0;
#endif
}

/*
 * The function by which pg_upgrade asks the old server whether a slot has consumed all WAL; Invalid: slots don't come
 * along to the new server
 */
#if PG_VERSION_NUM >= 190000
#define TK_CAUGHT_UP_FUNCTION F_BINARY_UPGRADE_CHECK_LOGICAL_SLOT_PENDING_WAL
#elif PG_VERSION_NUM >= 170000
#define TK_CAUGHT_UP_FUNCTION F_BINARY_UPGRADE_LOGICAL_SLOT_HAS_CAUGHT_UP
#else
#define TK_CAUGHT_UP_FUNCTION InvalidOid
#endif

/* The lowest wal_level that allows logical slots */
#if PG_VERSION_NUM >= 190000
#define TK_LEAST_WAL_LEVEL WAL_LEVEL_REPLICA
#define TK_LEAST_WAL_LEVEL_NAME "replica"
#else
#define TK_LEAST_WAL_LEVEL WAL_LEVEL_LOGICAL
#define TK_LEAST_WAL_LEVEL_NAME "logical"
#endif

/*
 * For files that include replication/logical.h.  Before version 16 PostgreSQL's check refuses every standby, but only
 * its SQL functions and walsenders ask it.  Decoding itself works there.
 */
#if PG_VERSION_NUM < 160000
#define tk_check_standby_requirements() CheckSlotRequirements()
#else
#define tk_check_standby_requirements() tk_check_decoding_requirements()
#endif

/* Before version 16 a walker of node trees has the type "bool (*) ()", which in C23 has no parameters. */
#if PG_VERSION_NUM < 160000
#define TK_WALKER(function) ((void *) (function))
#else
#define TK_WALKER(function) (function)
#endif

#if PG_VERSION_NUM >= 190000
#define tk_check_decoding_requirements() CheckLogicalDecodingRequirements(false)
#define tk_create_init_context(plugin, routine, prepare, write) \
	CreateInitDecodingContext(plugin, NIL, false, false, InvalidXLogRecPtr, routine, prepare, write, NULL)
#else
#define tk_check_decoding_requirements() CheckLogicalDecodingRequirements()
#define tk_create_init_context(plugin, routine, prepare, write) \
	CreateInitDecodingContext(plugin, NIL, false, InvalidXLogRecPtr, routine, prepare, write, NULL)
#endif

/* Raises an error (object in use) if another process has acquired the slot. */
static inline void
tk_slot_acquire(const char *name)
{
#if PG_VERSION_NUM >= 180000
	ReplicationSlotAcquire(name, true, false);
#else
	ReplicationSlotAcquire(name, true);
#endif
}

/*
 * From 17 on, lets standbys copy the acquired slot.  Those that version 1.0 of the extension or a standby has made
 * aren't copied yet.
 */
static inline void
tk_slot_share(void)
{
#if PG_VERSION_NUM >= 170000
	if (MyReplicationSlot->data.failover)
		return;
	SpinLockAcquire(&MyReplicationSlot->mutex);
	MyReplicationSlot->data.failover = true;
	SpinLockRelease(&MyReplicationSlot->mutex);
	ReplicationSlotMarkDirty();
	ReplicationSlotSave();
#endif
}

/*
 * Tells whether the server has removed WAL that the slot needs.  Up to version
 * 15 it then only clears the restart position.
 */
static inline bool
tk_slot_is_invalidated(const ReplicationSlotPersistentData *data)
{
#if PG_VERSION_NUM >= 160000
	if (data->invalidated != RS_INVAL_NONE)
		return true;
#endif
	return data->restart_lsn == InvalidXLogRecPtr;
}

/* Does replay invalidate a standby's slot when it removes rows of the catalogs that the slot needs? */
#define TK_INVALIDATES_SLOTS (PG_VERSION_NUM >= 160000)

/*
 * For versions where it doesn't: returns the newest transaction whose deleted rows the record removes from a file of this
 * database, or may remove; Invalid: it removes none.
 */
static inline TransactionId
tk_removed_until(XLogReaderState *record, Oid *file)
{
	TransactionId newest = InvalidTransactionId;
#if PG_VERSION_NUM < 160000
	const char *data = XLogRecGetData(record);
	uint8		info = XLogRecGetInfo(record) & ~XLR_INFO_MASK;
	RelFileNode node;

	if (XLogRecGetRmid(record) == RM_HEAP2_ID && (info & XLOG_HEAP_OPMASK) == XLOG_HEAP2_PRUNE)
		newest = ((const xl_heap_prune *) data)->latestRemovedXid;
	else if (XLogRecGetRmid(record) == RM_HEAP2_ID && (info & XLOG_HEAP_OPMASK) == XLOG_HEAP2_VISIBLE)
		newest = ((const xl_heap_visible *) data)->cutoff_xid;
	else if (XLogRecGetRmid(record) == RM_HEAP2_ID && (info & XLOG_HEAP_OPMASK) == XLOG_HEAP2_FREEZE_PAGE)
	{
		newest = ((const xl_heap_freeze_page *) data)->cutoff_xid;
		TransactionIdRetreat(newest);
	}
	else if (XLogRecGetRmid(record) == RM_BTREE_ID && info == XLOG_BTREE_DELETE)
		newest = ((const xl_btree_delete *) data)->latestRemovedXid;
	if (!TransactionIdIsValid(newest))
		return newest;
	XLogRecGetBlockTag(record, 0, &node, NULL, NULL);
	if (node.dbNode != MyDatabaseId)
		return InvalidTransactionId;
	*file = node.relNode;
#endif
	return newest;
}

/* For the same versions: returns the file of this database that the record creates; Invalid: none. */
static inline Oid
tk_created_file(XLogReaderState *record)
{
#if PG_VERSION_NUM < 160000
	const		xl_smgr_create *create = (const xl_smgr_create *) XLogRecGetData(record);

	if (XLogRecGetRmid(record) == RM_SMGR_ID && (XLogRecGetInfo(record) & ~XLR_INFO_MASK) == XLOG_SMGR_CREATE &&
		create->rnode.dbNode == MyDatabaseId)
		return create->rnode.relNode;
#endif
	return InvalidOid;
}

/* For the same versions: returns the i-th file that a transaction drops; Invalid: it is one of another database. */
static inline Oid
tk_dropped_file(const xl_xact_parsed_commit * commit, int i)
{
#if PG_VERSION_NUM < 160000
	if (commit->xnodes[i].dbNode == MyDatabaseId)
		return commit->xnodes[i].relNode;
#endif
	return InvalidOid;
}

/* Creates a set that lasts as long as the process. */
static inline WaitEventSet *
tk_create_wait_event_set(int events)
{
#if PG_VERSION_NUM >= 170000
	return CreateWaitEventSet(NULL, events);
#else
	return CreateWaitEventSet(TopMemoryContext, events);
#endif
}

/* Empties all catalog caches of this process. */
static inline void
tk_forget_catalog_caches(void)
{
	InvalidateSystemCaches();
}

static inline void
tk_determine_timeline(XLogReaderState *state, XLogRecPtr page, uint32 len, TimeLineID timeline)
{
#if PG_VERSION_NUM >= 150000
	XLogReadDetermineTimeline(state, page, len, timeline);
#else
	XLogReadDetermineTimeline(state, page, len);
#endif
}

/* Prepares a set-returning function that fills rsinfo->setResult with rows of the declared type. */
static inline void
tk_begin_set(FunctionCallInfo fcinfo)
{
#if PG_VERSION_NUM >= 160000
	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
#elif PG_VERSION_NUM >= 150000
	SetSingleFuncCall(fcinfo, SRF_SINGLE_USE_EXPECTED);
#else
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	MemoryContext caller;

	if (rsinfo == NULL || !IsA(rsinfo, ReturnSetInfo) || (rsinfo->allowedModes & SFRM_Materialize) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("set-valued function called in context that cannot accept a set")));
	caller = MemoryContextSwitchTo(rsinfo->econtext->ecxt_per_query_memory);
	rsinfo->returnMode = SFRM_Materialize;
	rsinfo->setDesc = CreateTupleDescCopy(rsinfo->expectedDesc);
	rsinfo->setResult = tuplestore_begin_heap((rsinfo->allowedModes & SFRM_Materialize_Random) != 0, false, work_mem);
	MemoryContextSwitchTo(caller);
#endif
}

/* Lets this session report its statistics before it answers the client.  No server is upgraded to version 14. */
static inline void
tk_report_statistics_soon(void)
{
#if PG_VERSION_NUM >= 150000
	pgstat_force_next_flush();
#endif
}

/* Returns how many background workers run, as far as they report to pg_stat_activity. */
static inline int
tk_count_background_workers(void)
{
	int			n = 0;

	for (int i = 1; i <= pgstat_fetch_stat_numbackends(); i++)
	{
#if PG_VERSION_NUM >= 160000
		LocalPgBackendStatus *process = pgstat_get_local_beentry_by_index(i);
#else
		LocalPgBackendStatus *process = pgstat_fetch_stat_local_beentry(i);
#endif

		n += process != NULL && process->backendStatus.st_backendType == B_BG_WORKER;
	}
	return n;
}

/* The wait event of our processes in pg_stat_activity.  Before version 17 all extensions share one event. */
static inline uint32
tk_wait_event_new(const char *name)
{
#if PG_VERSION_NUM >= 170000
	return WaitEventExtensionNew(name);
#else
	return PG_WAIT_EXTENSION;
#endif
}

/* Writes a transactional logical message, which is flushed with its transaction's commit. */
static inline void
tk_log_message(const char *prefix, const char *message, size_t len)
{
#if PG_VERSION_NUM >= 170000
	(void) LogLogicalMessage(prefix, message, len, true, false);
#else
	(void) LogLogicalMessage(prefix, message, len, true);
#endif
}

/* Commits within a procedure and starts a new transaction. */
static inline void
tk_spi_commit(void)
{
	SPI_commit();
#if PG_VERSION_NUM < 150000
	SPI_start_transaction();
#endif
}

/* Rolls back within a procedure and starts a new transaction. */
static inline void
tk_spi_rollback(void)
{
	SPI_rollback();
#if PG_VERSION_NUM < 150000
	SPI_start_transaction();
#endif
}

/* Tells whether a class of objects is that of "tables of a schema" in publications. */
static inline bool
tk_is_publication_of_schema(Oid classId)
{
#if PG_VERSION_NUM >= 150000
	return classId == PublicationNamespaceRelationId;
#else
	return false;
#endif
}

/* True if tables can be hidden from logical decoding without harm.  See tk_hide_own_tables(). */
#define TK_CAN_HIDE_TABLES (PG_VERSION_NUM < 190000)

/* True if the text of a pg_lsn has leading zeros. */
#define TK_PADS_LSNS (PG_VERSION_NUM >= 190000)

/* Returns the publications that name a table, as a List of OIDs. */
static inline List *
tk_table_publications(Oid relid)
{
#if PG_VERSION_NUM >= 190000
	return GetRelationIncludedPublications(relid);
#else
	return GetRelationPublications(relid);
#endif
}

/* True if a publication FOR ALL TABLES can exclude some. */
#define TK_PUBLICATIONS_EXCEPT (PG_VERSION_NUM >= 190000)

/* Tells whether a publication FOR ALL TABLES excludes this table.  EXCEPT can't name partitions, only their root. */
static inline bool
tk_publication_excepts(Oid publication, Oid relid)
{
#if PG_VERSION_NUM >= 190000
	List	   *ancestors = get_rel_relispartition(relid) ? get_partition_ancestors(relid) : NIL;

	/* A partition that is being detached has no ancestors any more. */
	return list_member_oid(GetRelationExcludedPublications(ancestors != NIL ? llast_oid(ancestors) : relid), publication);
#else
	return false;
#endif
}

/* Returns the tables (RangeVar) of ALTER PUBLICATION ... ADD TABLE or DROP TABLE; NIL if it does anything else. */
static inline List *
tk_added_or_dropped_tables(const AlterPublicationStmt * stmt)
{
#if PG_VERSION_NUM >= 150000
	List	   *tables = NIL;
	const ListCell *lc;

	foreach(lc, stmt->pubobjects)
	{
		const		PublicationObjSpec *object = (const PublicationObjSpec *) lfirst(lc);

		if (stmt->action == AP_SetObjects || object->pubobjtype != PUBLICATIONOBJ_TABLE)
			return NIL;
		tables = lappend(tables, object->pubtable->relation);
	}
	return tables;
#else
	return stmt->tableAction != DEFELEM_SET ? stmt->tables : NIL;
#endif
}

/* Is this ALTER PUBLICATION ... DROP? */
static inline bool
tk_drops_from_publication(const AlterPublicationStmt *stmt)
{
#if PG_VERSION_NUM >= 150000
	return stmt->action == AP_DropObjects;
#else
	return stmt->tableAction == DEFELEM_DROP;
#endif
}

/* Returns all tables of a publication FOR ALL TABLES, as a List of OIDs. */
static inline List *
tk_all_tables(const Publication *publication)
{
#if PG_VERSION_NUM >= 190000
	return GetAllPublicationRelations(publication->oid, RELKIND_RELATION, publication->pubviaroot);
#else
	return GetAllTablesPublicationRelations(publication->pubviaroot);
#endif
}

/* Returns the tables that a publication names, as a List of OIDs. */
static inline List *
tk_named_tables(Oid publication, PublicationPartOpt part)
{
#if PG_VERSION_NUM >= 190000
	return GetIncludedPublicationRelations(publication, part);
#else
	return GetPublicationRelations(publication, part);
#endif
}

/* Looks up the row that makes a schema's tables part of a publication.  The caller releases it; NULL: there is none. */
static inline HeapTuple
tk_schema_in_publication(Oid schema, Oid publication)
{
#if PG_VERSION_NUM >= 150000
	return SearchSysCache2(PUBLICATIONNAMESPACEMAP, ObjectIdGetDatum(schema), ObjectIdGetDatum(publication));
#else
	return NULL;
#endif
}

/* Finds the schema and the publication of such a row by its OID.  Returns false if there is none. */
static inline bool
tk_find_published_schema(Oid object, Oid *schema, Oid *publication)
{
#if PG_VERSION_NUM >= 150000
	HeapTuple	row = SearchSysCache1(PUBLICATIONNAMESPACE, ObjectIdGetDatum(object));

	if (!HeapTupleIsValid(row))
		return false;
	*schema = ((Form_pg_publication_namespace) GETSTRUCT(row))->pnnspid;
	*publication = ((Form_pg_publication_namespace) GETSTRUCT(row))->pnpubid;
	ReleaseSysCache(row);
	return true;
#else
	return false;
#endif
}

/* Returns the publications that contain all tables of a schema, as a List of OIDs. */
static inline List *
tk_schema_publications(Oid schema)
{
#if PG_VERSION_NUM >= 150000
	return GetSchemaPublications(schema);
#else
	return NIL;
#endif
}

/* Returns the tables that a publication contains because of FOR TABLES IN SCHEMA, as a List of OIDs. */
static inline List *
tk_schema_tables(Oid publication, PublicationPartOpt part)
{
#if PG_VERSION_NUM >= 150000
	return GetAllSchemaPublicationRelations(publication, part);
#else
	return NIL;
#endif
}

/*
 * Tells whether a publication without a column list publishes stored generated
 * columns.  No version before 18 does.
 */
static inline bool
tk_publishes_generated(const Publication *publication)
{
#if PG_VERSION_NUM >= 180000
	return publication->pubgencols_type == PUBLISH_GENCOLS_STORED;
#else
	return false;
#endif
}

/* Can a publication have them, also in a column list? */
#define TK_PUBLISHES_GENERATED (PG_VERSION_NUM >= 180000)

/* Sets this option in a copy of a publication's row. */
static inline void
tk_set_publishes_generated(Form_pg_publication publication, bool publishes)
{
#if PG_VERSION_NUM >= 180000
	publication->pubgencols = publishes ? PUBLISH_GENCOLS_STORED : PUBLISH_GENCOLS_NONE;
#endif
}

/* Can a publication choose columns and rows of a table? */
#define TK_CAN_SELECT (PG_VERSION_NUM >= 150000)

/*
 * Puts a table into a publication that does not have it.  columns: a List of
 * String; NIL: all.  filter: an analysed condition; NULL: all rows.  PostgreSQL
 * checks no privileges here, and the caller holds a lock on the table.
 */
static inline void
tk_publish_relation(Oid publication, Relation rel, List *columns, Node *filter)
{
#if PG_VERSION_NUM >= 150000
	PublicationRelInfo table = {.relation = rel,.whereClause = filter,.columns = columns};

#if PG_VERSION_NUM >= 190000
	(void) publication_add_relation(publication, &table, false, NULL);
#else
	(void) publication_add_relation(publication, &table, false);
#endif
#else
	(void) publication_add_relation(publication, rel, false);
#endif
}

/* The row filter of a table in a publication, as PostgreSQL stores it; NULL: it has none. */
static inline char *
tk_row_filter(Oid relid, Oid publication)
{
	char	   *filter = NULL;
#if PG_VERSION_NUM >= 150000
	HeapTuple	tuple = SearchSysCache2(PUBLICATIONRELMAP, ObjectIdGetDatum(relid), ObjectIdGetDatum(publication));
	Datum		value;
	bool		isnull;

	if (!HeapTupleIsValid(tuple))
		return NULL;
	value = SysCacheGetAttr(PUBLICATIONRELMAP, tuple, Anum_pg_publication_rel_prqual, &isnull);
	if (!isnull)
		filter = TextDatumGetCString(value);
	ReleaseSysCache(tuple);
#endif
	return filter;
}

/* Returns a table's column list in a publication, an int2vector, or NULL if it has none. */
static inline int2vector *
tk_column_list(Oid relid, Oid publication)
{
	int2vector *columns = NULL;
#if PG_VERSION_NUM >= 150000
	HeapTuple	tuple = SearchSysCache2(PUBLICATIONRELMAP, ObjectIdGetDatum(relid), ObjectIdGetDatum(publication));
	Datum		value;
	bool		isnull;

	if (!HeapTupleIsValid(tuple))
		return NULL;
	value = SysCacheGetAttr(PUBLICATIONRELMAP, tuple, Anum_pg_publication_rel_prattrs, &isnull);
	if (!isnull)
		columns = (int2vector *) PG_DETOAST_DATUM_COPY(value);
	ReleaseSysCache(tuple);
#endif
	return columns;
}

/*
 * Tells whether a column has a NOT NULL constraint that holds for all rows.
 * From version 18 on there are constraints that are NOT VALID.
 */
static inline bool
tk_never_null(TupleDesc descriptor, int i)
{
#if PG_VERSION_NUM >= 180000
	return TupleDescCompactAttr(descriptor, i)->attnullability == ATTNULLABLE_VALID;
#else
	return TupleDescAttr(descriptor, i)->attnotnull;
#endif
}

/* Does a unique index, given by its row of pg_index, take any number of rows with a null? */
#if PG_VERSION_NUM >= 150000
#define tk_nulls_are_distinct(index) (!(index)->indnullsnotdistinct)
#else
#define tk_nulls_are_distinct(index) true
#endif

/* Do two LockInstanceData belong to the same transaction? */
#if PG_VERSION_NUM >= 170000
#define TK_HAVE_SAME_VXID(a, b) VirtualTransactionIdEquals((a)->vxid, (b)->vxid)
#else
#define TK_HAVE_SAME_VXID(a, b) ((a)->backend == (b)->backend && (a)->lxid == (b)->lxid)
#endif

/* A tuple as a decoded change has it, and back.  Both take NULL. */
#if PG_VERSION_NUM >= 170000
#define tk_wrap_tuple(tuple) (tuple)
#define tk_unwrap_tuple(wrapped) (wrapped)
#else
static inline ReorderBufferTupleBuf *
tk_wrap_tuple(HeapTuple tuple)
{
	ReorderBufferTupleBuf *wrapped = tuple != NULL ? palloc0(sizeof(ReorderBufferTupleBuf)) : NULL;

	if (wrapped != NULL)
		wrapped->tuple = *tuple;
	return wrapped;
}

static inline HeapTuple
tk_unwrap_tuple(ReorderBufferTupleBuf * wrapped)
{
	return wrapped != NULL ? &wrapped->tuple : NULL;
}
#endif

static inline TimestampTz
tk_commit_time(const ReorderBufferTXN * txn)
{
#if PG_VERSION_NUM >= 150000 && PG_VERSION_NUM < 190000
	return txn->xact_time.commit_time;
#else
	return txn->commit_time;
#endif
}

static inline AttrMap *
tk_build_attrmap_by_name(TupleDesc from, TupleDesc to)
{
#if PG_VERSION_NUM >= 160000
	return build_attrmap_by_name(from, to, false);
#else
	return build_attrmap_by_name(from, to);
#endif
}

/* The catalog cache that says which schemas a publication has, or one that is watched anyway */
#if PG_VERSION_NUM >= 150000
#define TK_PUBLICATION_SCHEMA_CACHE PUBLICATIONNAMESPACEMAP
#else
#define TK_PUBLICATION_SCHEMA_CACHE PUBLICATIONRELMAP
#endif

/* Lets an open relation read another file; its storage must be closed. */
static inline void
tk_set_file(Relation relation, Oid tablespace, Oid file)
{
#if PG_VERSION_NUM >= 160000
	relation->rd_locator.spcOid = OidIsValid(tablespace) ? tablespace : MyDatabaseTableSpace;
	relation->rd_locator.relNumber = file;
#else
	relation->rd_node.spcNode = OidIsValid(tablespace) ? tablespace : MyDatabaseTableSpace;
	relation->rd_node.relNode = file;
#endif
}

/* Gets the next Datum of a sort, as a copy that the caller frees. */
static inline bool
tk_copy_sorted_datum(Tuplesortstate *sort, Datum *value, bool *isnull)
{
#if PG_VERSION_NUM >= 160000
	return tuplesort_getdatum(sort, true, true, value, isnull, NULL);
#else
	return tuplesort_getdatum(sort, true, value, isnull, NULL);
#endif
}

#if PG_VERSION_NUM >= 190000
#define tk_begin_table_scan(relation, snapshot) table_beginscan(relation, snapshot, 0, NULL, 0)
#else
#define tk_begin_table_scan(relation, snapshot) table_beginscan(relation, snapshot, 0, NULL)
#endif

/* Replaces virtual generated columns in a row filter by their expressions.  The caller includes rewriteHandler.h. */
#if PG_VERSION_NUM >= 180000
#define tk_expand_generated(filter, relation) expand_generated_columns_in_expr(filter, relation, 1)
#else
#define tk_expand_generated(filter, relation) (filter)
#endif

/* Transactions whose commit may be in the WAL while others can't know of it yet; palloc'd */
static inline VirtualTransactionId *
tk_list_committing(int *n)
{
#if PG_VERSION_NUM >= 150000
	return GetVirtualXIDsDelayingChkpt(n, DELAY_CHKPT_START);
#else
	return GetVirtualXIDsDelayingChkpt(n);
#endif
}

static inline bool
tk_are_committing(VirtualTransactionId * transactions, int n)
{
#if PG_VERSION_NUM >= 150000
	return HaveVirtualXIDsDelayingChkpt(transactions, n, DELAY_CHKPT_START);
#else
	return HaveVirtualXIDsDelayingChkpt(transactions, n);
#endif
}

/*
 * Before version 16 pgoutput doesn't notice that a schema was renamed.  In
 * version 14 it doesn't notice either that a table it knows was attached to a
 * partitioned table, or detached.
 */
#define TK_PGOUTPUT_KNOWS_SCHEMAS (PG_VERSION_NUM >= 160000)
#define TK_PGOUTPUT_KNOWS_PARTITIONS (PG_VERSION_NUM >= 150000)

/*
 * Older minor releases have a fault.  When pgoutput has decoded a transaction that is older than an ALTER PUBLICATION, it goes
 * on by the old publications for later transactions, too.
 */
static inline bool
tk_publishes_late(void)
{
	int			version = atoi(GetConfigOption("server_version_num", false, false));

	return version < (version >= 170000 ? 170005 : version >= 160000 ? 160009 : version >= 150000 ? 150013 : 140018);
}

/* Does the first block of a WAL record belong to this file of the current database? */
static inline bool
tk_record_changes_file(XLogReaderState *record, Oid file)
{
#if PG_VERSION_NUM >= 160000
	RelFileLocator locator;

	XLogRecGetBlockTag(record, 0, &locator, NULL, NULL);
	return locator.relNumber == file && locator.dbOid == MyDatabaseId;
#else
	RelFileNode node;

	XLogRecGetBlockTag(record, 0, &node, NULL, NULL);
	return node.relNode == file && node.dbNode == MyDatabaseId;
#endif
}

/* Has the current transaction created the table, or given it another file? */
static inline bool
tk_has_new_file(Relation rel)
{
#if PG_VERSION_NUM >= 160000
	return rel->rd_createSubid != InvalidSubTransactionId || rel->rd_firstRelfilelocatorSubid != InvalidSubTransactionId;
#else
	return rel->rd_createSubid != InvalidSubTransactionId || rel->rd_firstRelfilenodeSubid != InvalidSubTransactionId;
#endif
}

/* Checks of privileges, by class of object */
static inline bool
tk_owns_publication(Oid publication, Oid role)
{
#if PG_VERSION_NUM >= 160000
	return object_ownercheck(PublicationRelationId, publication, role);
#else
	return pg_publication_ownercheck(publication, role);
#endif
}

static inline bool
tk_owns_server(Oid server, Oid role)
{
#if PG_VERSION_NUM >= 160000
	return object_ownercheck(ForeignServerRelationId, server, role);
#else
	return pg_foreign_server_ownercheck(server, role);
#endif
}

static inline AclResult
tk_server_usage(Oid server, Oid role)
{
#if PG_VERSION_NUM >= 160000
	return object_aclcheck(ForeignServerRelationId, server, role, ACL_USAGE);
#else
	return pg_foreign_server_aclcheck(server, role, ACL_USAGE);
#endif
}

/*
 * Tells whether synchronous standbys are active.  After a start, before the
 * checkpointer has evaluated the setting, the setting decides; newer minor
 * versions have a bit that tells this.
 */
static inline bool
tk_synchronous_standbys(void)
{
	if (max_wal_senders <= 0)
		return false;
#ifdef SYNC_STANDBY_DEFINED
	if ((WalSndCtl->sync_standbys_status & SYNC_STANDBY_INIT) == 0)
		return SyncRepStandbyNames != NULL && SyncRepStandbyNames[0] != '\0';
	return (WalSndCtl->sync_standbys_status & SYNC_STANDBY_DEFINED) != 0;
#else
	return WalSndCtl->sync_standbys_defined;
#endif
}

/* Has the process with this pid acquired the slot? */
static inline bool
tk_slot_is_of(const ReplicationSlot *slot, pid_t pid)
{
#if PG_VERSION_NUM >= 190000
	return slot->active_proc != INVALID_PROC_NUMBER && GetPGProcByNumber(slot->active_proc)->pid == pid;
#else
	return slot->active_pid == pid;
#endif
}

/*
 * Does this walsender, which has this pid, serve a standby (or pg_receivewal), and
 * neither a reader of decoded changes nor a running pg_basebackup?  The latter has a
 * temporary slot of this name.
 */
static inline bool
tk_serves_standby(const WalSnd * sender, pid_t pid)
{
	bool		other = false;

#if PG_VERSION_NUM >= 160000
	if (sender->kind != REPLICATION_KIND_PHYSICAL)
		return false;
#endif
	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots; i++)
	{
		const ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];

		other |= slot->in_use && tk_slot_is_of(slot, pid) &&
			(SlotIsLogical(slot) || strncmp(NameStr(slot->data.name), "pg_basebackup_", 14) == 0);
	}
	LWLockRelease(ReplicationSlotControlLock);
	return !other;
}

/* Is this one of the processes that CountDBConnections() counts?  Walsenders no longer are since early 2025. */
static inline bool
tk_counts_as_connection(const PGPROC * process)
{
#if PG_VERSION_NUM >= 190000
	return process->backendType == B_BACKEND;
#elif PG_VERSION_NUM >= 180000
	return process->isRegularBackend;
#else
	return !process->isBackgroundWorker;
#endif
}

/* A jsonb value that is built step by step */
#if PG_VERSION_NUM >= 190000
typedef JsonbInState TkJsonb;
#else
typedef struct TkJsonb
{
	JsonbParseState *state;
	JsonbValue *result;
}			TkJsonb;
#endif

static inline void
tk_push_jsonb(TkJsonb * jsonb, JsonbIteratorToken token, JsonbValue *value)
{
#if PG_VERSION_NUM >= 190000
	pushJsonbValue(jsonb, token, value);
#else
	jsonb->result = pushJsonbValue(&jsonb->state, token, value);
#endif
}

#if PG_VERSION_NUM >= 190000
#define RepOriginId ReplOriginId
#endif

/* The module's name and version, for pg_get_loaded_modules() */
#if PG_VERSION_NUM >= 180000
#define TK_MODULE_MAGIC(module, release) PG_MODULE_MAGIC_EXT(.name = module, .version = release)
#else
#define TK_MODULE_MAGIC(module, release) PG_MODULE_MAGIC
#endif

#if PG_VERSION_NUM >= 150000
#define TK_HAVE_SHMEM_REQUEST_HOOK
#endif

/*
 * The reorder buffer, and the files that WAL records name
 */
#if PG_VERSION_NUM < 180000
#define ReorderBufferAllocChange ReorderBufferGetChange
#define ReorderBufferFreeChange ReorderBufferReturnChange
#define ReorderBufferAllocTupleBuf ReorderBufferGetTupleBuf
#define ReorderBufferAllocRelids ReorderBufferGetRelids
#endif

#if PG_VERSION_NUM < 160000
#define RelidByRelfilenumber RelidByRelfilenode
#define SnapBuildGetOrBuildSnapshot(builder) SnapBuildGetOrBuildSnapshot(builder, InvalidTransactionId)
#endif

#if PG_VERSION_NUM < 190000
#define CHECKPOINT_FAST CHECKPOINT_IMMEDIATE
#endif

/* The old or the new row of a change */
#if PG_VERSION_NUM >= 170000
typedef HeapTuple TkTupleBuf;
#else
typedef ReorderBufferTupleBuf * TkTupleBuf;
#endif

/* The file of a relation of this database */
typedef struct TkRelationFile
{
	Oid			tablespace;
	Oid			number;
} TkRelationFile;

/* Finds the file of a WAL record's first block.  Returns false if that is of another database. */
static inline bool
tk_find_record_file(XLogReaderState *record, TkRelationFile *file)
{
#if PG_VERSION_NUM >= 160000
	RelFileLocator locator;

	XLogRecGetBlockTag(record, 0, &locator, NULL, NULL);
	file->tablespace = locator.spcOid;
	file->number = locator.relNumber;
	return locator.dbOid == MyDatabaseId;
#else
	RelFileNode node;

	XLogRecGetBlockTag(record, 0, &node, NULL, NULL);
	file->tablespace = node.spcNode;
	file->number = node.relNode;
	return node.dbNode == MyDatabaseId;
#endif
}

/* Returns the file that the change of a row has changed. */
static inline TkRelationFile
tk_changed_file(const ReorderBufferChange * change)
{
#if PG_VERSION_NUM >= 160000
	return (TkRelationFile)
	{
		change->data.tp.rlocator.spcOid, change->data.tp.rlocator.relNumber
	};
#else
	return (TkRelationFile)
	{
		change->data.tp.relnode.spcNode, change->data.tp.relnode.relNode
	};
#endif
}

static inline void
tk_set_changed_file(ReorderBufferChange * change, Oid database, TkRelationFile file)
{
#if PG_VERSION_NUM >= 160000
	change->data.tp.rlocator = (RelFileLocator)
	{
		file.tablespace, database, file.number
	};
#else
	change->data.tp.relnode = (RelFileNode)
	{
		file.tablespace, database, file.number
	};
#endif
}

/* Is this member of a transaction's list "tuplecids" about a row of that catalog? */
static inline bool
tk_is_tuplecid_of(const ReorderBufferChange * change, Relation catalog)
{
#if PG_VERSION_NUM >= 160000
	return RelFileLocatorEquals(change->data.tuplecid.locator, catalog->rd_locator);
#else
	return RelFileNodeEquals(change->data.tuplecid.node, catalog->rd_node);
#endif
}

/* Tells whether a block that the WAL record names is one of this relation, and which. */
static inline bool
tk_is_block_of(XLogReaderState *record, uint8 id, Relation rel, BlockNumber * block)
{
#if PG_VERSION_NUM >= 160000
	RelFileLocator file;

	XLogRecGetBlockTag(record, id, &file, NULL, block);
	return RelFileLocatorEquals(file, rel->rd_locator);
#else
	RelFileNode file;

	(void) XLogRecGetBlockTag(record, id, &file, NULL, block);
	return RelFileNodeEquals(file, rel->rd_node);
#endif
}

/* Has an extension its own kind of WAL records that logical decoding reads? */
static inline bool
tk_has_custom_decoder(void)
{
#if PG_VERSION_NUM >= 150000
	for (int id = RM_MIN_CUSTOM_ID; id <= RM_MAX_CUSTOM_ID; id++)
		if (RmgrIdExists(id) && GetRmgr(id).rm_decode != NULL)
			return true;
#endif
	return false;
}

/*
 * For the relay.  These are macros, so that only their users include the headers of subscriptions and rewrites.
 */
#if PG_VERSION_NUM >= 190000
#define tk_write_origin replorigin_xact_state.origin
#define tk_find_apply_worker(subscription) logicalrep_worker_find(WORKERTYPE_APPLY, subscription, InvalidOid, true)
#define tk_origin_commit_end() replorigin_xact_state.origin_lsn
#define tk_origin_commit_time() replorigin_xact_state.origin_timestamp
#define tk_stop_apply_worker(subscription) logicalrep_worker_stop(WORKERTYPE_APPLY, subscription, InvalidOid)
#define TK_REWRITE_HEADER "commands/repack.h"
#define tk_swap_heaps(old, new, persistence) \
	finish_heap_swap(old, new, false, false, true, true, true, RecentXmin, ReadNextMultiXactId(), persistence)
#else
#define ALTER_SUBSCRIPTION_REFRESH_PUBLICATION ALTER_SUBSCRIPTION_REFRESH
#define tk_write_origin replorigin_session_origin
#define tk_find_apply_worker(subscription) logicalrep_worker_find(subscription, InvalidOid, true)
#define tk_origin_commit_end() replorigin_session_origin_lsn
#define tk_origin_commit_time() replorigin_session_origin_timestamp
#define tk_stop_apply_worker(subscription) logicalrep_worker_stop(subscription, InvalidOid)
#define TK_REWRITE_HEADER "commands/cluster.h"
#define tk_swap_heaps(old, new, persistence) \
	finish_heap_swap(old, new, false, false, true, true, RecentXmin, ReadNextMultiXactId(), persistence)
#endif

#if PG_VERSION_NUM >= 170000
#define tk_add_subscribed_table(subscription, relid) \
	AddSubscriptionRelState(subscription, relid, SUBREL_STATE_READY, InvalidXLogRecPtr, false)
#else
#define tk_add_subscribed_table(subscription, relid) \
	AddSubscriptionRelState(subscription, relid, SUBREL_STATE_READY, InvalidXLogRecPtr)
#endif

/* What walrcv_connect() takes between the connection string and the application's name */
#if PG_VERSION_NUM >= 170000
#define TK_CONNECT_FLAGS(type) type replication, type logical, type must_use_password
#elif PG_VERSION_NUM >= 160000
#define TK_CONNECT_FLAGS(type) type logical, type must_use_password
#else
#define TK_CONNECT_FLAGS(type) type logical
#endif

/* The commit that ALTER SUBSCRIPTION ... SKIP has named */
#if PG_VERSION_NUM >= 150000
#define tk_skipped_commit() (MySubscription->skiplsn)
#else
#define tk_skipped_commit() InvalidXLogRecPtr
#endif

/* Lets the launcher start an apply worker at once.  Before version 16 it starts one every wal_retrieve_retry_interval. */
#if PG_VERSION_NUM >= 160000
#define tk_hasten_apply_worker(subscription) (ApplyLauncherForgetWorkerStartTime(subscription), ApplyLauncherWakeupAtCommit())
#else
#define tk_hasten_apply_worker(subscription) ((void) 0)
#endif

#if PG_VERSION_NUM >= 150000
#define tk_create_subscription(stmt) CreateSubscription(make_parsestate(NULL), stmt, false)
#define tk_alter_subscription(stmt) AlterSubscription(make_parsestate(NULL), stmt, false)
#define tk_make_new_heap(rel) \
	make_new_heap(RelationGetRelid(rel), (rel)->rd_rel->reltablespace, (rel)->rd_rel->relam, \
				  (rel)->rd_rel->relpersistence, AccessExclusiveLock)
#else
#define tk_create_subscription(stmt) CreateSubscription(stmt, false)
#define tk_alter_subscription(stmt) AlterSubscription(stmt, false)
#define tk_make_new_heap(rel) \
	make_new_heap(RelationGetRelid(rel), (rel)->rd_rel->reltablespace, (rel)->rd_rel->relpersistence, AccessExclusiveLock)
#endif

/* The length of the array of slots.  From 19 on those of REPACK CONCURRENTLY follow the ordinary ones. */
#if PG_VERSION_NUM >= 190000
#define TK_ALL_SLOTS (max_replication_slots + max_repack_replication_slots)
#else
#define TK_ALL_SLOTS max_replication_slots
#endif

/* Returns the oldest WAL that the summarizer of incremental backups still needs; Invalid: none. */
#if PG_VERSION_NUM >= 170000
#define tk_find_unsummarized_wal() GetOldestUnsummarizedLSN(NULL, NULL)
#else
#define tk_find_unsummarized_wal() InvalidXLogRecPtr
#endif

#endif							/* TK_PG_COMPAT_H */
