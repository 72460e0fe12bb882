/*
 * shed_plan.c
 *	  Finds out how much of its oldest WAL a pipeline can give up, and which tables then need a repair.
 *
 * The disk may be nearly full, so no row is given to the reorder buffer, which could spill it.  In place of a
 * transaction's changes of a file, one small message is queued, a "mark".  PostgreSQL replays the marks of committed
 * transactions with the catalog of their time, which tells the table and whether it was sent.  Today's catalog then
 * tells whether the changes may be lost (review/lost_changes.c).  The plan ends before the first transaction whose
 * changes may not.
 *
 * A slot's beginning moves only at RUNNING_XACTS records, and never past an open transaction.  So the plan's steps are
 * at such records, and no change is given up unless that frees a segment.
 */
#include "postgres.h"

#include "access/heapam_xlog.h"
#include "access/xact.h"
#include "access/xlogutils.h"
#include "miscadmin.h"
#include "replication/decode.h"
#include "replication/logical.h"
#include "replication/message.h"
#include "replication/snapbuild.h"
#include "storage/standbydefs.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/resowner.h"

#include "base/invalidation.h"
#include "base/pg_compat.h"
#include "decode/plugin.h"
#include "decode/publication.h"
#include "decode/shed_plan.h"
#include "decode/supplied_rows.h"
#include "decode/wal_guess.h"
#include "decode/wal_source.h"
#include "options/dated_options.h"
#include "protocol/pipeline.h"
#include "records/message.h"
#include "registry/wal_room.h"
#include "review/lost_changes.h"
#include "review/restorable.h"
#include "slots/passed_rows.h"
#include "slots/slot.h"
#include "slots/wal_reader.h"
#include "tables/hypertables.h"

#define MARK_PREFIX "mark"

/* So many of the latest marks are remembered, so that they aren't queued again. */
#define RECENT_MARKS 256

/* Beside the TK_OP_* bits of rows */
#define OP_PRODUCED 16
#define OP_MESSAGE 32

typedef struct Mark
{
	TransactionId xid;
	TkRelationFile file;
	int			operation;
} Mark;

/* A file, as the catalog of some time describes it */
typedef struct KnownFile
{
	TkRelationFile file;		/* hash key */
	uint64		invalidations;	/* their number at that time */
	TkLostChanges table;		/* without an operation */
} KnownFile;

/* Changes of a sent table */
typedef struct Changes
{
	TkLostChanges key;			/* hash key */
	bool		are_lost;		/* they would have been sent; valid once they are judged */
} Changes;

static TkShedPlan plan;
static MemoryContext context;
static text * message_pattern = NULL;
static Mark recent[RECENT_MARKS];
static HTAB *files;
static HTAB *changes;
static uint64 invalidations = 1;
static List *unjudged = NIL;	/* the Changes that the last transaction was the first to have */
static bool has_lost_changes;	/* that transaction has others that count */
static TimestampTz committed_at;	/* its time */
static TimestampTz last_loss_at = 0;

static void
note_obstacle(const char *obstacle)
{
	if (plan.obstacle == NULL && obstacle != NULL)
		plan.obstacle = MemoryContextStrdup(context, obstacle);
}

/* ----------------------------------------------------------------
 * Records become marks
 * ----------------------------------------------------------------
 */

/* Takes the steps with which PostgreSQL queues a change. */
static void
queue_mark(ReorderBuffer *reorder, Mark mark, XLogRecPtr lsn)
{
	SnapBuild  *builder = ((LogicalDecodingContext *) reorder->private_data)->snapshot_builder;
	Mark	   *known = &recent[(mark.xid * 31 + mark.file.number * 7 + mark.operation) % RECENT_MARKS];

	ReorderBufferProcessXid(reorder, mark.xid, lsn);
	if (memcmp(known, &mark, sizeof(Mark)) == 0 || !SnapBuildProcessChange(builder, mark.xid, lsn))
		return;
	*known = mark;
	ReorderBufferQueueMessage(reorder, mark.xid, NULL, lsn, true, MARK_PREFIX, sizeof(Mark), (const char *) &mark);
}

static void
mark_if_admitted(ReorderBuffer *reorder, const TkLogicalMessage *message, TransactionId xid, XLogRecPtr start,
				 XLogRecPtr end)
{
	Mark		mark = {.xid = xid,.operation = OP_MESSAGE};

	if (message->transactional && tk_admit_message(message_pattern, message))
		queue_mark(reorder, mark, start);
}

static Size
want_no_content(void)
{
	return 0;
}

/* The signature isn't checked, because a forged message only makes the pipeline keep its WAL. */
static bool
is_produced(const TkLogicalMessage *message)
{
	TkProduced	produced;

	return message->transactional && strcmp(message->prefix, TK_MESSAGE_PREFIX) == 0 &&
		tk_message_parse(message->content, message->size, &produced) && !tk_message_sets_headers(&produced) &&
		tk_message_is_for(&produced, tk_pipeline->definition->pipeline_id);
}

static void
mark_message(ReorderBuffer *reorder, XLogReaderState *record)
{
	const		xl_logical_message *logged = (const xl_logical_message *) XLogRecGetData(record);
	TkLogicalMessage message = {
		.transactional = logged->transactional,.prefix = logged->message,
		.content = logged->message + logged->prefix_size,.size = logged->message_size
	};
	Mark		mark = {.xid = XLogRecGetXid(record),.operation = OP_PRODUCED};
	TkPassedHead head;
	StringInfoData rest;
	bool		is_passed = tk_open_passed_rows(record, &head, &rest);

	if (logged->dbId != MyDatabaseId)
		return;
	if (is_passed && head.kind != TK_PASSED_MESSAGE)
	{
		mark.file = (TkRelationFile)
		{
			head.tablespace, head.file
		};
		mark.operation = head.kind == 'U' ? TK_OP_UPDATE : head.kind == 'D' ? TK_OP_DELETE : TK_OP_INSERT;
		if (!tk_is_supply_of_others(&head, rest))
			queue_mark(reorder, mark, record->ReadRecPtr);
	}
	else if (is_produced(&message))
		queue_mark(reorder, mark, record->ReadRecPtr);
	else
	{
		if (is_passed)
			message = tk_unwrap_message(rest.data + rest.cursor, rest.len - rest.cursor);
		mark_if_admitted(reorder, &message, mark.xid, record->ReadRecPtr, record->EndRecPtr);
	}
}

/* Returns the TK_OP_* bit of a record with rows, 0 if it lacks what a pipeline would send, and -1 for other records. */
static int
find_operation(XLogReaderState *record)
{
	uint8		info = XLogRecGetInfo(record) & XLOG_HEAP_OPMASK;
	const void *data = XLogRecGetData(record);

	if (XLogRecGetRmid(record) == RM_HEAP2_ID && info == XLOG_HEAP2_MULTI_INSERT)
		return (((const xl_heap_multi_insert *) data)->flags & XLH_INSERT_CONTAINS_NEW_TUPLE) != 0 ? TK_OP_INSERT : 0;
	if (XLogRecGetRmid(record) != RM_HEAP_ID)
		return -1;
	switch (info)
	{
		case XLOG_HEAP_INSERT:
			return (((const xl_heap_insert *) data)->flags & XLH_INSERT_CONTAINS_NEW_TUPLE) != 0 ? TK_OP_INSERT : 0;
		case XLOG_HEAP_UPDATE:
		case XLOG_HEAP_HOT_UPDATE:
			return (((const xl_heap_update *) data)->flags & XLH_UPDATE_CONTAINS_NEW_TUPLE) != 0 ? TK_OP_UPDATE : 0;
		case XLOG_HEAP_DELETE:
			return (((const xl_heap_delete *) data)->flags & XLH_DELETE_CONTAINS_OLD) != 0 ? TK_OP_DELETE : 0;
		case XLOG_HEAP_CONFIRM:
			return 0;
		default:
			return -1;
	}
}

/* After such a record the next change of a file may be judged by another catalog, so it needs a mark of its own. */
static bool
changes_catalog(XLogReaderState *record)
{
	uint8		info = XLogRecGetInfo(record) & XLOG_XACT_OPMASK;
	xl_xact_parsed_commit commit;

	if (XLogRecGetRmid(record) != RM_XACT_ID)
		return false;
	if (info != XLOG_XACT_COMMIT && info != XLOG_XACT_COMMIT_PREPARED)
		return info == XLOG_XACT_INVALIDATIONS;
	ParseCommitRecord(XLogRecGetInfo(record), (xl_xact_commit *) XLogRecGetData(record), &commit);
	return commit.nmsgs > 0;
}

static void
decode_record(LogicalDecodingContext *ctx)
{
	XLogReaderState *record = ctx->reader;
	Mark		mark = {.xid = XLogRecGetXid(record),.operation = find_operation(record)};

	if (mark.operation < 0 && XLogRecGetRmid(record) != RM_LOGICALMSG_ID)
	{
		if (changes_catalog(record))
			memset(recent, 0, sizeof(recent));
		LogicalDecodingProcessRecord(ctx, record);
		return;
	}
	if (TransactionIdIsValid(XLogRecGetTopXid(record)))
		ReorderBufferAssignChild(ctx->reorder, XLogRecGetTopXid(record), mark.xid, record->ReadRecPtr);
	ReorderBufferProcessXid(ctx->reorder, mark.xid, record->ReadRecPtr);
	if (mark.operation < 0)
		mark_message(ctx->reorder, record);
	else if (mark.operation > 0 && XLogRecGetOrigin(record) != TK_QUIET_ORIGIN &&
			 tk_find_record_file(record, &mark.file))
		queue_mark(ctx->reorder, mark, record->ReadRecPtr);
}

/* ----------------------------------------------------------------
 * The replay, by the catalog of its time
 * ----------------------------------------------------------------
 */

static void
count_table_invalidation(Oid relid)
{
	invalidations++;
}

static void
count_row_invalidation(int cache, uint32 hash)
{
	invalidations++;
}

static Oid
find_root(Relation relation)
{
	TkPublished published;

	if (!tk_is_delivered(relation))
		return InvalidOid;
	published = tk_find_published(relation, TK_ALL_PUBLICATIONS);
	return published.operations != 0 ? published.root : InvalidOid;
}

/* Stores the name that a table has at this point of the replay. */
static void
name_table(TkPastTable *table, Oid relid)
{
	const char *name = get_rel_name(relid);
	const char *schema = get_namespace_name(get_rel_namespace(relid));

	if (name == NULL || schema == NULL)
		elog(ERROR, "cache lookup failed for relation %u", relid);
	table->relid = relid;
	namestrcpy(&table->schema, schema);
	namestrcpy(&table->name, name);
}

/* Describes the changes of a table, without their operation.  The root is invalid if the table's rows aren't sent. */
static TkLostChanges
describe_table(Relation relation)
{
	TkLostChanges table = {0};
	Oid			root = find_root(relation);

	if (!OidIsValid(root))
		return table;
	name_table(&table.leaf, RelationGetRelid(relation));
	name_table(&table.root, root);
	table.of_outbox = tk_make_table_entry(root, tk_dated_naming_options(tk_pipeline->definition->pipeline_id, root),
										  tk_pipeline->name)->outbox;
	return table;
}

/* Describes the table of a file, and remembers that until the catalog changes. */
static const KnownFile *
describe_file(TkRelationFile file)
{
	bool		found;
	KnownFile  *known = hash_search(files, &file, HASH_ENTER, &found);
	Oid			leaf;
	Relation	relation;

	if (found && known->invalidations == invalidations)
		return known;
	known->invalidations = invalidations;
	leaf = RelidByRelfilenumber(file.tablespace, file.number);
	relation = OidIsValid(leaf) ? RelationIdGetRelation(leaf) : NULL;
	if (!RelationIsValid(relation))
		elog(ERROR, "could not find the table of file %u", file.number);
	known->table = describe_table(relation);
	RelationClose(relation);
	return known;
}

/* Notes that the transaction has such changes of a table, which are judged after its replay if they are the first. */
static void
note_changes(TkLostChanges key, int operation)
{
	bool		found;
	Changes    *entry;
	MemoryContext caller;

	if (!OidIsValid(key.root.relid))
		return;
	key.operation = (int16) operation;
	entry = hash_search(changes, &key, HASH_ENTER, &found);
	if (found)
	{
		has_lost_changes |= entry->are_lost;
		return;
	}
	entry->are_lost = false;
	caller = MemoryContextSwitchTo(context);
	unjudged = lappend(unjudged, entry);
	MemoryContextSwitchTo(caller);
}

static void
replay_mark(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, XLogRecPtr lsn, bool transactional, const char *prefix,
			Size size, const char *content)
{
	Mark		mark;

	memcpy(&mark, content, sizeof(Mark));
	if (mark.operation == OP_PRODUCED)
		note_obstacle("it has a record of kafka.produce() to send, which no repair restores");
	else if (mark.operation == OP_MESSAGE)
		note_obstacle("it has a logical message to send, which no repair restores");
	else
		note_changes(describe_file(mark.file)->table, mark.operation);
}

/* After a replicated TRUNCATE of a partition only the worker would keep its keys from being deleted (emit/warn.h). */
static void
replay_truncation(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, int n, Relation relations[],
				  ReorderBufferChange *change)
{
	for (int i = 0; i < n; i++)
	{
		TkLostChanges table = describe_table(relations[i]);

		if (table.root.relid != table.leaf.relid && change->origin_id != 0)
			note_obstacle(psprintf("it has to follow a replicated TRUNCATE of partition %s",
								   tk_qualified_name(table.leaf.relid)));
		note_changes(table, TK_OP_TRUNCATE);
	}
}

static void
replay_begin(LogicalDecodingContext *ctx, ReorderBufferTXN *txn)
{
	committed_at = tk_commit_time(txn);
}

static void
replay_commit(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, XLogRecPtr lsn)
{
}

/* Only the decoder of another extension can queue a row. */
static void
replay_row(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, Relation relation, ReorderBufferChange *change)
{
	note_changes(describe_table(relation), TK_OP_UPDATE);
}

/* ----------------------------------------------------------------
 * The plan, by today's catalog
 * ----------------------------------------------------------------
 */

/* Adds the changes to the plan, and notes an obstacle if they must not be lost. */
static void
judge_changes(Changes *entry)
{
	static List *topics = NIL;
	const TkDefinition *d = tk_pipeline->definition;
	const TkTableEntry *table = tk_load_table_entry(d, entry->key.root.relid);
	MemoryContext caller;

	/* An outbox has no events for the rows that are cleared from it. */
	if (table != NULL && table->outbox && (entry->key.operation & (TK_OP_DELETE | TK_OP_TRUNCATE)) != 0)
		return;
	entry->are_lost = has_lost_changes = true;
	caller = MemoryContextSwitchTo(context);
	if (topics == NIL)
		topics = tk_list_used_topics();
	MemoryContextSwitchTo(context);
	plan.changes = lappend(plan.changes, &entry->key);
	MemoryContextSwitchTo(caller);
	note_obstacle(tk_judge_lost_changes(d, &entry->key, topics));
}

/* To be called after each record, which may have been a commit. */
static void
judge_transaction(void)
{
	ListCell   *lc;

	if (unjudged != NIL)
	{
		tk_transaction_begin();
		foreach(lc, unjudged)
			judge_changes(lfirst(lc));
		tk_transaction_commit();
		list_free(unjudged);
		unjudged = NIL;
	}
	if (!has_lost_changes)
		return;
	has_lost_changes = false;
	plan.since = plan.since != 0 ? Min(plan.since, committed_at) : committed_at;
	last_loss_at = Max(last_loss_at, committed_at);
}

/* Returns where the slot would begin after this record.  That follows SnapBuildProcessRunningXacts(). */
static XLogRecPtr
add_step(LogicalDecodingContext *ctx, XLogRecPtr before)
{
	const ReorderBufferTXN *oldest;
	TkShedStep	step = {ctx->reader->EndRecPtr, InvalidXLogRecPtr, list_length(plan.changes), last_loss_at};

	if (XLogRecGetRmid(ctx->reader) != RM_STANDBY_ID ||
		(XLogRecGetInfo(ctx->reader) & ~XLR_INFO_MASK) != XLOG_RUNNING_XACTS || !DecodingContextReady(ctx))
		return before;
	oldest = ReorderBufferGetOldestTXN(ctx->reorder);
	step.restart = oldest != NULL ? oldest->restart_decoding_lsn : ctx->reorder->current_restart_decoding_lsn;
	if (tk_segment_start(step.restart) <= before)
		return before;
	plan.steps = lappend(plan.steps, memcpy(palloc(sizeof(step)), &step, sizeof(step)));
	return step.restart;
}

static LogicalDecodingContext *
begin_decoding(XLogRecPtr start)
{
	static const int caches[] = {NAMESPACEOID, PUBLICATIONOID, PUBLICATIONRELMAP, TK_PUBLICATION_SCHEMA_CACHE};
	HASHCTL		of_files = {.keysize = sizeof(TkRelationFile),.entrysize = sizeof(KnownFile)};
	HASHCTL		of_changes = {.keysize = sizeof(TkLostChanges),.entrysize = sizeof(Changes)};
	LogicalDecodingContext *ctx;

	files = hash_create("transactional_kafka shed files", 64, &of_files, HASH_ELEM | HASH_BLOBS);
	changes = hash_create("transactional_kafka shed changes", 64, &of_changes, HASH_ELEM | HASH_BLOBS);
	tk_listen_to_relcache(count_table_invalidation);
	for (int i = 0; i < (int) lengthof(caches); i++)
		tk_listen_to_syscache(caches[i], count_row_invalidation);

	StartTransactionCommand();
	MemoryContextSwitchTo(context);
	if (tk_finds_other_plugin())
		note_obstacle("another library takes the place of pgoutput, so no repair has a verdict");
	if (tk_pipeline->options->messages != NIL)
	{
		message_pattern = tk_join_patterns(tk_pipeline->options->messages);
		tk_want_large_messages(want_no_content, mark_if_admitted);
	}
	ctx = tk_create_decoding(start, tk_pipeline->publications, read_local_xlog_page);
	CommitTransactionCommand();
	ctx->callbacks.begin_cb = replay_begin;
	ctx->callbacks.commit_cb = replay_commit;
	ctx->callbacks.change_cb = replay_row;
	ctx->callbacks.truncate_cb = replay_truncation;
	ctx->callbacks.message_cb = replay_mark;
	ctx->callbacks.filter_by_origin_cb = NULL;
	return ctx;
}

/* Returns false at the end.  Without a snapshot of the catalog PostgreSQL would silently omit transactions. */
static bool
read_record(LogicalDecodingContext *ctx, XLogRecPtr start, XLogRecPtr end)
{
	TkWalResult next = tk_skip_large_messages(ctx->reader, ctx->reorder, end);
	char	   *problem = NULL;

	if (next != TK_WAL_RECORD)
		return next != TK_WAL_DRY;
	if (XLogReadRecord(ctx->reader, &problem) == NULL)
		elog(ERROR, "could not read WAL at " TK_LSN ": %s", LSN_FORMAT_ARGS(ctx->reader->EndRecPtr),
			 problem != NULL ? problem : "it ends early");
	if (!tk_is_decoded_whole(ctx, start))
		elog(ERROR, "the replication slot lacks its snapshot");
	decode_record(ctx);
	tk_shrink_reader(ctx->reader);
	return true;
}

const TkShedPlan *
tk_plan_shedding(XLogRecPtr start, XLogRecPtr goal)
{
	ResourceOwner owner = ResourceOwnerCreate(NULL, "transactional_kafka shedding");
	XLogRecPtr	restart = MyReplicationSlot->data.restart_lsn;
	XLogRecPtr	end = tk_log_running_transactions();
	LogicalDecodingContext *ctx;

	context = CurrentMemoryContext;
	XLogFlush(end);
	ctx = begin_decoding(start);
	while (restart < goal && plan.obstacle == NULL && !tk_pipeline->entry->gone)
	{
		CHECK_FOR_INTERRUPTS();
		CurrentResourceOwner = owner;
		MemoryContextSwitchTo(context);
		if (!read_record(ctx, start, end))
		{
			note_obstacle("a transaction that is still open needs its oldest WAL");
			break;
		}
		judge_transaction();
		MemoryContextSwitchTo(context);
		restart = add_step(ctx, restart);
	}
	CurrentResourceOwner = NULL;
	MemoryContextSwitchTo(context);
	return &plan;
}
