/*
 * wal_source.c
 *	  Decodes the WAL behind the pipeline's slot into pgoutput's messages.
 *
 * Decoding runs in the worker itself, with PostgreSQL's own pgoutput.  So publications
 * select what is sent (tables, row filters, column lists, partition roots), and no
 * walsender, socket or second process stands between the WAL and Kafka.
 *
 * The process also writes to the database.  That is safe for two reasons:
 *
 *	- CreateDecodingContext runs inside a transaction.  Outside of one it sets
 *	  PROC_IN_LOGICAL_DECODING (logical.c, StartupDecodingContext), which hides
 *	  the xid and xmin of the process from all others, and rows that it commits
 *	  could vanish.
 *
 *	- The reader never sleeps, and never reads beyond the limit that it is given.
 *	  There the page-read callback returns -1, and XLogReadRecord returns NULL
 *	  without an error.  A later call goes on where this one stopped.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog_internal.h"
#include "access/xlogreader.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "replication/decode.h"
#include "replication/logical.h"
#include "replication/pgoutput.h"
#include "replication/slot.h"
#include "replication/syncrep.h"
#include "replication/walsender.h"
#include "replication/walsender_private.h"
#include "storage/proc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "decode/reorder.h"
#include "protocol/outside.h"
#include "server/failpoint.h"
#include "server/options.h"
#include "server/pg_compat.h"
#include "server/process.h"
#include "server/slot.h"
#include "worker/standbys.h"
#include "worker/wal_source.h"

/* If a large value makes pgoutput's message buffer grow beyond this, its memory is given back. */
#define MESSAGE_KEEP (1024 * 1024)

/* The log names standbys that are waited for after so long, and so often */
#define STANDBYS_LATE_US INT64CONST(1000000)
#define STANDBYS_TOLD_US INT64CONST(60000000)

static LogicalDecodingContext *decoding = NULL;
static TkWalMessage message_callback = NULL;
static XLogRecPtr read_limit = InvalidXLogRecPtr;
static ResourceOwner source_owner = NULL;
static MemoryContext source_context = NULL;
static XLogRecPtr start_lsn = InvalidXLogRecPtr;	/* transactions that end from here on are wanted */
static bool consistent = false; /* decoding has a snapshot of the catalog */
static bool reading = false;	/* a record is being read, not decoded */
static bool has_other_plugin = false;	/* see tk_wal_has_other_plugin() */
static LogicalDecodeChangeCB other_plugin_change;
static bool writing_row = false;	/* within tk_wal_write_row() */
static Snapshot describing = NULL;	/* see begin_description() */

/* The reader's callback: reads a page, but returns -1 if the bytes end beyond read_limit. */
static int
read_page(XLogReaderState *state, XLogRecPtr page, int reqLen, XLogRecPtr record, char *buffer)
{
	TimeLineID	timeline;
	XLogRecPtr	limit = read_limit;
	int			count;
	WALReadError problem;

	(void) tk_flush_position(&timeline);
	tk_determine_timeline(state, page, reqLen, timeline);

	/* WAL of an older timeline ends where the next one begins. */
	if (state->currTLI != timeline)
		limit = Min(limit, state->currTLIValidUntil);
	if (page + reqLen > limit)
		return -1;

	/* The reader keeps the bytes that this returns, so there must be none that can still change. */
	count = (int) Min((XLogRecPtr) XLOG_BLCKSZ, limit - page);
	if (!WALRead(state, buffer, page, count, state->currTLI, &problem))
		WALReadRaiseError(&problem);
	return count;
}

/*
 * pgoutput describes a table before its first row, and requires a historic snapshot for that: it opens the index of the
 * replica identity without a lock.  A row that doesn't come from the WAL has no such snapshot, so the present catalog
 * takes its place.  The row itself is written without it, because functions that types call may take new snapshots.
 * The snapshot belongs to the top transaction, because careful.c calls pgoutput in subtransactions that may fail.
 */
static void
begin_description(void)
{
	describing = RegisterSnapshotOnOwner(GetCatalogSnapshot(IndexRelationId), TopTransactionResourceOwner);
	SetupHistoricSnapshot(describing, NULL);
}

static void
end_description(void)
{
	if (describing == NULL)
		return;
	TeardownHistoricSnapshot(false);
	UnregisterSnapshotFromOwner(describing, TopTransactionResourceOwner);
	describing = NULL;
}

static void
end_row(void)
{
	end_description();
	writing_row = false;
}

/* pgoutput begins to write a message.  All messages before the last one of a row describe types and tables. */
static void
prepare_write(LogicalDecodingContext *ctx, XLogRecPtr lsn, TransactionId xid, bool last_write)
{
	resetStringInfo(ctx->out);
	end_description();			/* of a message that has failed */
	if (writing_row && !last_write)
		begin_description();
}

/* pgoutput has written a message. */
static void
write_message(LogicalDecodingContext *ctx, XLogRecPtr lsn, TransactionId xid, bool last_write)
{
	end_description();
	message_callback(ctx->out, lsn);
	if (ctx->out->maxlen > MESSAGE_KEEP)
	{
		MemoryContext caller = MemoryContextSwitchTo(GetMemoryChunkContext(ctx->out->data));

		pfree(ctx->out->data);
		initStringInfo(ctx->out);
		MemoryContextSwitchTo(caller);
	}
}

/*
 * The part of the WAL below "end" that all standbys of synchronized_standby_slots have: one of them will be promoted,
 * and must not lack what Kafka has.  Core answers for one position only.  Under load the end is always ahead of the
 * standbys, so the position that was asked for stays the same until they have it.
 */
static XLogRecPtr
standbys_limit(XLogRecPtr end)
{
	static XLogRecPtr reached = InvalidXLogRecPtr;
	static XLogRecPtr asked = InvalidXLogRecPtr;
	static int64 asked_us = 0;	/* since when */
	static int64 told_us = 0;
	int64		now;
	bool		tell;

	if (tk_standbys_have(end, false))
	{
		reached = end;
		return end;
	}
	now = tk_now_us();
	if (asked <= reached || asked > end)
	{
		asked = end;
		asked_us = now;
	}
	tell = now - asked_us >= STANDBYS_LATE_US && now - told_us >= STANDBYS_TOLD_US;
	if (tk_standbys_have(asked, tell))
		reached = asked;
	else if (tell)
		told_us = now;
	return Min(reached, end);
}

/*
 * A failover can lose WAL that synchronous standbys have not flushed.  Kafka must not
 * have more than they do, so this WAL isn't read yet.  The position in WalSndCtl is
 * the one up to which waiting commits return (syncrep.c).  SyncRepRequested() can't
 * be used, because it goes by this process's own synchronous_commit.
 */
uint64_t
tk_wal_read_limit(void)
{
	XLogRecPtr	limit = tk_flush_position(NULL);

	if (tk_synchronous_standbys())
	{
		XLogRecPtr	standby;

		LWLockAcquire(SyncRepLock, LW_SHARED);
		standby = WalSndCtl->lsn[SYNC_REP_WAIT_FLUSH];
		LWLockRelease(SyncRepLock);
		limit = Min(limit, standby);
	}
	return standbys_limit(tk_standbys_confirmed(limit));
}

/* ----------------------------------------------------------------
 * What pgoutput doesn't notice
 *
 * Up to version 15 it doesn't notice that a schema was renamed, and would use the old
 * name until the table itself changes.  In version 15 it describes its tables anew if
 * it is told that a publication has changed.
 *
 * Version 14 describes a table anew only when the table itself has changed, and never
 * asks again whether a table is published because of the partitioned table above it.
 * So rows of a table that was attached would be missing.  Here each table becomes new
 * to pgoutput at its first change after any change of a schema or a table.
 *
 * The first transaction of DETACH PARTITION CONCURRENTLY leaves a table that is marked as
 * a partition, but has no ancestors.  With a publication FOR ALL TABLES that goes by the
 * root, older minor versions read the last of them and crash.  Newer ones treat the table
 * as one of its own, and so do older ones if they don't see the mark.
 * ----------------------------------------------------------------
 */

static uint64 catalog_changes = 1;
static LogicalDecodeChangeCB pgoutput_change;
static LogicalDecodeTruncateCB pgoutput_truncate;

static void
schema_changes(Datum arg, int cache, uint32 hash)
{
	if (TK_PGOUTPUT_KNOWS_PARTITIONS)
		CallSyscacheCallbacks(PUBLICATIONRELMAP, 0);
	else
		catalog_changes++;
}

static void
table_changes(Datum arg, Oid relid)
{
	catalog_changes++;
}

/* Makes the table new to pgoutput. */
static void
forget_table(Oid relid)
{
	static uint64 publications = 0; /* catalog_changes when pgoutput has last forgotten what is published */
	uint64		now = catalog_changes;
	SharedInvalidationMessage message = {0};

	if (publications != now)
		CallSyscacheCallbacks(PUBLICATIONRELMAP, 0);
	publications = now;
	message.rc.id = SHAREDINVALRELCACHE_ID;
	message.rc.dbId = MyDatabaseId;
	message.rc.relId = relid;
	LocalExecuteInvalidationMessage(&message);
	catalog_changes = now;		/* this message was our own */
}

/*
 * Removes the mark of a partition from this process's cached copy of the table's row in pg_class.  An invalidation removes
 * this copy, and it can arrive whenever a catalog is read: DETACH sends one at its end.  So what pgoutput asks for before the
 * mark is put into the cache first.
 */
static void
hide_detached(Oid relid)
{
	uint64		now;

	do
	{
		HeapTuple	class;

		now = catalog_changes;
		list_free(tk_table_publications(relid));
		list_free(tk_schema_publications(get_rel_namespace(relid)));
		class = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
		((Form_pg_class) GETSTRUCT(class))->relispartition = false;
		ReleaseSysCache(class);
	} while (catalog_changes != now);
}

/* Lets pgoutput see the table as it is, if the catalog has changed since the table's last change. */
static void
bring_up_to_date(Relation relation)
{
	typedef struct Known
	{
		Oid			relid;
		uint64		catalog;	/* catalog_changes at the table's last change */
	} Known;
	static HTAB *tables = NULL;
	Oid			relid = RelationGetRelid(relation);
	Known	   *known;
	uint64		now;
	bool		detached;
	bool		found;

	if (TK_PGOUTPUT_KNOWS_PARTITIONS && !relation->rd_rel->relispartition)
		return;
	if (tables == NULL)
	{
		HASHCTL		ctl = {.keysize = sizeof(Oid),.entrysize = sizeof(Known),.hcxt = source_context};

		tables = hash_create("tables that pgoutput knows", 64, &ctl, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	}
	known = hash_search(tables, &relid, HASH_ENTER, &found);
	if (found && known->catalog == catalog_changes)
		return;
	known->catalog = 0;			/* in case of an error */
	now = catalog_changes;
	detached = relation->rd_rel->relispartition && get_partition_ancestors(relid) == NIL;
	if (!TK_PGOUTPUT_KNOWS_PARTITIONS || detached)
		forget_table(relid);
	if (detached)
		hide_detached(relid);
	known->catalog = now;
}

static void
change_up_to_date(struct LogicalDecodingContext *ctx, ReorderBufferTXN * txn, Relation relation, ReorderBufferChange * change)
{
	bring_up_to_date(relation);
	pgoutput_change(ctx, txn, relation, change);
}

static void
truncate_up_to_date(struct LogicalDecodingContext *ctx, ReorderBufferTXN * txn, int n, Relation relations[],
					ReorderBufferChange * change)
{
	for (int i = 0; i < n; i++)
		bring_up_to_date(relations[i]);
	pgoutput_truncate(ctx, txn, n, relations, change);
}

/* To be called once pgoutput has begun, and before others take its callbacks. */
static void
watch_catalog(void)
{
	if (!TK_PGOUTPUT_KNOWS_SCHEMAS)
		CacheRegisterSyscacheCallback(NAMESPACEOID, schema_changes, (Datum) 0);
	CacheRegisterRelcacheCallback(table_changes, (Datum) 0);
	pgoutput_change = decoding->callbacks.change_cb;
	pgoutput_truncate = decoding->callbacks.truncate_cb;
	decoding->callbacks.change_cb = change_up_to_date;
	decoding->callbacks.truncate_cb = truncate_up_to_date;
}

/*
 * The plugin is looked for in dynamic_library_path.  Citus puts a library there that is named pgoutput as well, and that
 * gives PostgreSQL's pgoutput another table than the one that was changed.
 */
static bool
is_other_plugin(const OutputPluginCallbacks * callbacks)
{
	OutputPluginCallbacks core = {0};
	LogicalOutputPluginInit init;

	/* From version 18 on, "$libdir/pgoutput" is looked for in dynamic_library_path, too. */
	init = (LogicalOutputPluginInit) load_external_function(psprintf("%s/pgoutput", pkglib_path), "_PG_output_plugin_init", true, NULL);
	init(&core);
	return callbacks->change_cb != core.change_cb;
}

/*
 * Such a plugin may replace the rows of a change; Citus does, if a column was dropped.
 * Decoding frees the rows that it has made, and counts their memory, so the plugin gets
 * a copy.
 */
static void
change_copied(struct LogicalDecodingContext *ctx, ReorderBufferTXN * txn, Relation relation, ReorderBufferChange * change)
{
	TkChangeCopy copy;

	other_plugin_change(ctx, txn, relation, tk_copy_change(&copy, change));
}

static void
watch_other_plugin(void)
{
	has_other_plugin = is_other_plugin(&decoding->callbacks);
	if (!has_other_plugin)
		return;
	other_plugin_change = decoding->callbacks.change_cb;
	decoding->callbacks.change_cb = change_copied;
}

void
tk_wal_open(MemoryContext context, XLogRecPtr start, const char *publications, TkWalMessage callback)
{
	Assert(decoding == NULL);

	message_callback = callback;
	start_lsn = Max(start, MyReplicationSlot->data.confirmed_flush);
	source_context = context;
	StartTransactionCommand();
	MemoryContextSwitchTo(context);
	decoding = CreateDecodingContext(start, tk_plugin_options(publications), false,
									 XL_ROUTINE(.page_read = read_page,
												.segment_open = wal_segment_open,
												.segment_close = wal_segment_close),
									 prepare_write, write_message, NULL);
	watch_other_plugin();
	CommitTransactionCommand();
	watch_catalog();
	tk_reorder_init(decoding, has_other_plugin);
	Assert((MyProc->statusFlags & PROC_IN_LOGICAL_DECODING) == 0);

	source_owner = ResourceOwnerCreate(NULL, "transactional_kafka decoding");
	XLogBeginRead(decoding->reader, MyReplicationSlot->data.restart_lsn);
}

/*
 * Does decoding see everything of the record that was read last?  Until it has a
 * consistent snapshot of the catalog, PostgreSQL silently omits the transactions that
 * commit, and those that are open at that time.  A slot that was made here has its
 * snapshot before its start position: decoding restores the one that was written at
 * restart_lsn, or finds the point again where the slot was made.  A slot whose state
 * file was copied from another server may lack it.  RUNNING_XACTS records bring the
 * snapshot; the first one, at restart_lsn, may be at the start position itself.  So may the
 * checkpoint of a shutdown, to which pg_upgrade --check moves restart_lsn.  Neither has a change.
 */
static bool
is_decoded_whole(void)
{
	if (!consistent && DecodingContextReady(decoding))
		consistent = true;
	return consistent || decoding->reader->ReadRecPtr < start_lsn ||
		XLogRecGetRmid(decoding->reader) == RM_STANDBY_ID || XLogRecGetRmid(decoding->reader) == RM_XLOG_ID;
}

/* ----------------------------------------------------------------
 * Reading
 * ----------------------------------------------------------------
 */

bool
tk_wal_has_reached_start(void)
{
	return decoding->reader->EndRecPtr >= start_lsn;
}

bool
tk_wal_is_open(void)
{
	return decoding != NULL;
}

bool
tk_wal_is_reading(void)
{
	return reading;
}

TkWalResult
tk_wal_next(XLogRecPtr limit)
{
	XLogRecord *record;
	char	   *problem = NULL;
	TkWalResult result;

	read_limit = limit;
	CurrentResourceOwner = source_owner;
	MemoryContextSwitchTo(source_context);
	reading = true;
	TK_FAILPOINT(READING_WAL);
	result = tk_skip_large_messages(decoding->reader, decoding->reorder, limit);
	if (result != TK_WAL_RECORD)
	{
		reading = false;
		return result;
	}
	record = XLogReadRecord(decoding->reader, &problem);
	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("could not read WAL at " TK_LSN ": %s",
						LSN_FORMAT_ARGS(decoding->reader->EndRecPtr), problem)));
	reading = false;
	if (record == NULL)
		return TK_WAL_DRY;
	if (!is_decoded_whole())
		return TK_WAL_NO_SNAPSHOT;
	tk_reorder_record(decoding);
	tk_shrink_reader(decoding->reader);
	return TK_WAL_RECORD;
}

void
tk_wal_look_through(XLogRecPtr end, void (*visit) (XLogReaderState *record, void *arg), void *arg)
{
	XLogReaderState *reader = decoding->reader;
	TkWalResult result;

	MemoryContextSwitchTo(source_context);
	read_limit = end;
	reading = true;
	while ((result = tk_skip_large_messages(reader, NULL, end)) != TK_WAL_DRY)
	{
		char	   *problem = NULL;

		CHECK_FOR_INTERRUPTS();
		if (tk_stop_wanted())
		{
			reading = false;	/* the WAL is readable */
			tk_stop_waiting("reading the old primary's WAL", 0);
		}
		if (result == TK_WAL_FORGERY)
			continue;
		if (XLogReadRecord(reader, &problem) != NULL)
			visit(reader, arg);
		else if (problem == NULL)
			break;
		else
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg("could not read WAL at " TK_LSN ": %s", LSN_FORMAT_ARGS(reader->EndRecPtr), problem)));
	}
	reading = false;
	tk_shrink_reader(reader);

	/* PostgreSQL's reader doesn't notice that an earlier page may be of an earlier timeline than this one. */
	reader->currTLI = 0;
	reader->currTLIValidUntil = InvalidXLogRecPtr;
	XLogBeginRead(reader, MyReplicationSlot->data.restart_lsn);
}

void
tk_wal_list_commits(XLogRecPtr from, XLogRecPtr to, void (*visit) (TransactionId xid, void *arg), void *arg)
{
	XLogReaderState *reader = XLogReaderAllocate(wal_segment_size, NULL,
												 XL_ROUTINE(.page_read = read_page,
															.segment_open = wal_segment_open,
															.segment_close = wal_segment_close), NULL);
	char	   *problem = NULL;

	if (reader == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OUT_OF_MEMORY),
				 errmsg("out of memory")));
	read_limit = to;
	XLogBeginRead(reader, tk_wal_next_record(from));
	while (XLogReadRecord(reader, &problem) != NULL)
	{
		uint8		info = XLogRecGetInfo(reader) & XLOG_XACT_OPMASK;
		xl_xact_parsed_commit commit;

		CHECK_FOR_INTERRUPTS();
		if (XLogRecGetRmid(reader) != RM_XACT_ID || (info != XLOG_XACT_COMMIT && info != XLOG_XACT_COMMIT_PREPARED))
			continue;
		ParseCommitRecord(XLogRecGetInfo(reader), (xl_xact_commit *) XLogRecGetData(reader), &commit);
		visit(info == XLOG_XACT_COMMIT_PREPARED ? commit.twophase_xid : XLogRecGetXid(reader), arg);
		for (int i = 0; i < commit.nsubxacts; i++)
			visit(commit.subxacts[i], arg);
	}
	if (problem != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("could not read WAL at " TK_LSN ": %s", LSN_FORMAT_ARGS(reader->EndRecPtr), problem)));
	XLogReaderFree(reader);
}

/*
 * Core's wrapper around pgoutput does the same with a change that it has decoded.
 * Of the transaction pgoutput wants to know whether it has begun: an empty one
 * says that there is nothing to begin.  Its structure has grown in minor
 * versions, so there is more room than this one needs.
 */
void
tk_wal_write_row(TkWriteChange write, Relation relation, HeapTuple tuple, XLogRecPtr lsn)
{
	static union
	{
		ReorderBufferTXN transaction;
		char		room[sizeof(ReorderBufferTXN) + 1024];
	}			none;
	ReorderBufferChange change;

	memset(&change, 0, sizeof(change));
	tk_make_insertion(&change, tuple);
	change.lsn = lsn;
	change.txn = &none.transaction;
	decoding->accept_writes = true;
	decoding->write_xid = InvalidTransactionId;
	decoding->write_location = lsn;
	writing_row = true;
	PG_TRY();
	{
		write(decoding, &none.transaction, relation, &change);
	}
	PG_CATCH();
	{
		end_row();
		PG_RE_THROW();
	}
	PG_END_TRY();
	end_row();
	decoding->accept_writes = false;
}

struct OutputPluginCallbacks *
tk_wal_callbacks(void)
{
	return &decoding->callbacks;
}

bool
tk_wal_has_other_plugin(void)
{
	return has_other_plugin;
}

XLogRecPtr
tk_wal_record(TransactionId *xid)
{
	*xid = decoding->write_xid;
	return decoding->reader->ReadRecPtr;
}

void
tk_wal_publish(int n)
{
	static List *all = NIL;
	static List *each[TK_OPERATIONS];
	static int	told = TK_OPERATIONS;
	PGOutputData *data = (PGOutputData *) decoding->output_plugin_private;

	if (n == told)
		return;
	if (all == NIL)
	{
		MemoryContext caller = MemoryContextSwitchTo(source_context);

		all = data->publication_names;
		Assert(list_length(all) == TK_OPERATIONS);
		for (int i = 0; i < TK_OPERATIONS; i++)
			each[i] = list_make1(list_nth(all, i));
		MemoryContextSwitchTo(caller);
	}
	data->publication_names = n == TK_OPERATIONS ? all : each[n];
	told = n;

	/*
	 * The first callback makes pgoutput forget the publications.  One of the others makes it forget its tables;
	 * which one depends on the version.
	 */
	CallSyscacheCallbacks(PUBLICATIONOID, 0);
	CallSyscacheCallbacks(PUBLICATIONRELMAP, 0);
	CallSyscacheCallbacks(NAMESPACEOID, 0);
}

size_t
tk_wal_held(void)
{
	return decoding->reorder->size;
}

uint64_t
tk_wal_position(void)
{
	return decoding->reader->EndRecPtr;
}
