/*
 * careful.c
 *	  The changes that decoding gives to pgoutput, one by one.
 *
 * This stands between the reorder buffer and pgoutput.  Normally it only numbers the
 * changes.  So each change has a name that is the same after a restart, and an
 * error can name the change that caused it.
 *
 * Some changes can never be decoded: a value whose text exceeds PostgreSQL's 1 GB,
 * or has a character that doesn't exist in UTF-8.  After the first error of this kind
 * the next start decodes carefully.  It runs pgoutput for each change in a
 * subtransaction, as PL/pgSQL runs a block with an exception handler, and a second
 * time if it fails.  If it fails again, the pipeline's option "undeliverable"
 * decides.  Such transactions seldom come alone, and a start may decode them again.
 * So all transactions are decoded carefully up to some distance behind the last one
 * that failed.  A crash of the server forgets this position, and then another error
 * is needed to learn it.
 *
 * An error outside of a change concerns the whole transaction, for example if a
 * spilled transaction can't be read.  Then the pipeline stops.
 *
 * Publications that were changed by hand may disagree on a table's columns.  Then
 * pgoutput refuses the table, even after they were corrected, because old WAL is
 * decoded with the old catalog.  Each of the pipeline's own publications publishes a
 * single operation, so for each change exactly one of them says which columns it has.
 * Until the publications agree again pgoutput gets only this one.  It forgets all
 * tables whenever the operation changes, which is slow but correct.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/sysattr.h"
#include "access/xact.h"
#include "catalog/partition.h"
#include "catalog/pg_index.h"
#include "miscadmin.h"
#include "nodes/bitmapset.h"
#include "replication/output_plugin.h"
#include "replication/reorderbuffer.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/relcache.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "decode/callbacks.h"
#include "protocol/outside.h"
#include "protocol/pipeline.h"
#include "server/catalog.h"
#include "server/failpoint.h"
#include "server/leaves.h"
#include "server/pg_compat.h"
#include "server/process.h"
#include "server/registry.h"
#include "worker/careful.h"
#include "worker/copies.h"
#include "worker/masks.h"
#include "worker/toasted.h"
#include "worker/wal_source.h"

/*
 * After so many changes the snapshot of the catalog is released, because it would keep others from vacuuming.  While
 * the worker waits, tk_wait_begin() does that.  And the process looks whether it is told to end: a transaction may take minutes.
 */
#define HORIZON_CHANGES 4096

/* So much WAL behind a transaction that could not be decoded is decoded carefully, too, because each error costs a start. */
#define CAREFUL_WAL ((uint64) 16 * 1024 * 1024)

/* So are so many copies, from that of a table with a row that could not be read. */
#define CAREFUL_COPIES 16

/* The arguments for one call of pgoutput */
typedef struct Call
{
	struct LogicalDecodingContext *ctx;
	ReorderBufferTXN *txn;
	XLogRecPtr	lsn;
	int			nrelations;		/* 0: a message */
	Relation   *relations;
	ReorderBufferChange *change;
	const char *prefix;
	Size		size;
	const char *message;
} Call;

static OutputPluginCallbacks pgoutput;
static List *exceptions;
static TkCaution *caution;
static bool may_publish_apart;
static void (*message_callback) (StringInfo, XLogRecPtr);

static MemoryContext large_values;	/* for one change */

static TkPlace place;
static bool handing_over;		/* our code is running, called by pgoutput */
static bool suspect;			/* decode this transaction with care */
static bool special;			/* some change of this transaction needs a closer look */

const TkPlace *
tk_place(void)
{
	return &place;
}

void
tk_place_described(void)
{
	place.described = true;
}

void
tk_careful_message(StringInfo message, XLogRecPtr lsn)
{
	handing_over = true;
	message_callback(message, lsn);
	handing_over = false;
}

static const TkException *
find_exception(XLogRecPtr commit_lsn, int64 number)
{
	ListCell   *lc;

	foreach(lc, exceptions)
	{
		const TkException *exception = (const TkException *) lfirst(lc);

		if (exception->commit_lsn == commit_lsn && exception->number == number)
			return exception;
	}
	return NULL;
}

bool
tk_place_enter_marker(int64 number, TkPlace *saved)
{
	const TkException *exception = find_exception(place.commit_lsn, number);

	*saved = place;
	memset(&place, 0, sizeof(place));
	place.commit_lsn = saved->commit_lsn;
	place.number = number;
	place.lsn = saved->commit_lsn;
	place.xid = saved->xid;
	place.op = 'm';
	if (exception != NULL)
		place.refused = exception->refused;
	return exception == NULL || exception->refused != NULL;
}

void
tk_place_leave_marker(const TkPlace *saved)
{
	place = *saved;
}

bool
tk_place_is_skipped_table(Oid relid, XLogRecPtr commit_lsn)
{
	ListCell   *lc;

	foreach(lc, exceptions)
	{
		const TkException *exception = (const TkException *) lfirst(lc);

		if (exception->number == TK_PLACE_OF_TABLE(relid) && commit_lsn < exception->lsn)
			return true;
	}
	return false;
}

static bool
has_exceptions(XLogRecPtr commit_lsn)
{
	ListCell   *lc;

	foreach(lc, exceptions)
		if (((const TkException *) lfirst(lc))->commit_lsn == commit_lsn)
		return true;
	return false;
}

/* Will the same data cause this error again?  Errors of the machine, of Kafka, and orders to end are not about data. */
static bool
is_about_data(int sqlerrcode)
{
	switch (ERRCODE_TO_CATEGORY(sqlerrcode))
	{
		case ERRCODE_TO_CATEGORY(ERRCODE_CONNECTION_EXCEPTION):
		case ERRCODE_TO_CATEGORY(ERRCODE_TRANSACTION_ROLLBACK):
		case ERRCODE_TO_CATEGORY(ERRCODE_INSUFFICIENT_RESOURCES):
		case ERRCODE_TO_CATEGORY(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE):
		case ERRCODE_TO_CATEGORY(ERRCODE_OPERATOR_INTERVENTION):
		case ERRCODE_TO_CATEGORY(ERRCODE_IO_ERROR):
		case ERRCODE_TO_CATEGORY(ERRCODE_CONFIG_FILE_ERROR):
		case ERRCODE_TO_CATEGORY(ERRCODE_FDW_ERROR):
			return false;
		default:
			break;
	}

	/* Of the errors of our own code, only a row that is too large for memory is about data. */
	return !handing_over || sqlerrcode == ERRCODE_PROGRAM_LIMIT_EXCEEDED;
}

/* The transaction in work has a change that can't be decoded. */
static void
stay_careful(void)
{
	if (place.commit_lsn < TK_PLACE_COPIED_END)
		caution->careful_copies = Max(caution->careful_copies, place.commit_lsn + CAREFUL_COPIES);
	else
		caution->careful_until = Max(caution->careful_until, place.commit_lsn + CAREFUL_WAL);
}

bool
tk_careful_failed(int sqlerrcode, bool *again)
{
	if (caution == NULL || XLogRecPtrIsInvalid(place.commit_lsn) || !is_about_data(sqlerrcode))
		return false;
	if (place.op == 0)
		place.number = 0;
	*again = suspect && caution->failed == place.commit_lsn;
	caution->failed = place.commit_lsn;
	stay_careful();
	return true;
}

bool
tk_careful_conceal(ErrorData *error)
{
	if (caution == NULL || XLogRecPtrIsInvalid(place.commit_lsn) || handing_over || !is_about_data(error->sqlerrcode) ||
		!tk_masks_any())
		return false;
	error->message = tk_masks_error(error);
	error->detail = error->hint = NULL;
	return true;
}

/* ----------------------------------------------------------------
 * One change
 * ----------------------------------------------------------------
 */

static void send_row(struct LogicalDecodingContext *ctx, ReorderBufferTXN * txn, Relation relation, ReorderBufferChange * change);

static void
call_pgoutput(const Call *call)
{
	if (call->nrelations == 0)
		pgoutput.message_cb(call->ctx, call->txn, call->lsn, true, call->prefix, call->size, call->message);
	else if (call->change->action == REORDER_BUFFER_CHANGE_TRUNCATE)
		pgoutput.truncate_cb(call->ctx, call->txn, call->nrelations, call->relations, call->change);
	else
		send_row(call->ctx, call->txn, call->relations[0], call->change);
}

/*
 * Calls pgoutput in a subtransaction.  Returns its error if that is about data, and
 * raises any other.  The subtransaction has written nothing and is always rolled
 * back, which releases its locks and its references to relations and catalog entries.
 * pgoutput leaves some even if it succeeds (pgoutput_ensure_entry_cxt), because
 * PostgreSQL aborts the transaction in which it decodes.  The historic snapshot isn't
 * affected.  After an error pgoutput can be called again: it describes the table anew
 * unless it had finished that, and begins a new message.
 */
static ErrorData *
try_pgoutput(const Call *call)
{
	MemoryContext caller = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	ErrorData  *volatile error = NULL;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(caller);
	PG_TRY();
	{
		call_pgoutput(call);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(caller);
		error = CopyErrorData();
		FlushErrorState();
	}
	PG_END_TRY();
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(caller);
	CurrentResourceOwner = owner;
	if (error != NULL && !is_about_data(error->sqlerrcode))
		ReThrowError(error);
	handing_over = false;
	return error;
}

/* Returns the columns of the key that a row's record has by default. */
static Bitmapset *
key_columns(Relation relation)
{
	Oid			identity = RelationGetReplicaIndex(relation);
	Bitmapset  *columns = NULL;
	HeapTuple	index;

	/* RelationGetIdentityKeyBitmap() needs a historic snapshot, which the rows of a table's snapshot don't have. */
	index = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(OidIsValid(identity) ? identity : relation->rd_pkindex));
	if (!HeapTupleIsValid(index))
		return NULL;
	for (int i = 0; i < ((Form_pg_index) GETSTRUCT(index))->indnkeyatts; i++)
		columns = bms_add_member(columns, ((Form_pg_index) GETSTRUCT(index))->indkey.values[i] -
								 FirstLowInvalidHeapAttributeNumber);
	ReleaseSysCache(index);
	return columns;
}

/* Has pgoutput write a DELETE with the row's key, because the other columns can't be decoded. */
static void
send_key(const Call *call)
{
	Relation	relation = call->relations[0];
	TupleDesc	descriptor = RelationGetDescr(relation);
	HeapTuple	tuple = tk_changed_tuple(call->change);
	Bitmapset  *key = key_columns(relation);
	Datum	   *values;
	bool	   *nulls;
	ReorderBufferChange change = *call->change;
	Call		deletion = *call;

	if (tuple == NULL || bms_is_empty(key) || relation->rd_rel->relreplident == REPLICA_IDENTITY_NOTHING)
		return;
	values = palloc(descriptor->natts * sizeof(Datum));
	nulls = palloc(descriptor->natts * sizeof(bool));
	heap_deform_tuple(tuple, descriptor, values, nulls);
	for (int i = 0; i < descriptor->natts; i++)
		if (!bms_is_member(i + 1 - FirstLowInvalidHeapAttributeNumber, key))
			nulls[i] = true;
	tk_make_deletion(&change, heap_form_tuple(descriptor, values, nulls));
	deletion.change = &change;
	(void) try_pgoutput(&deletion);
}

/* A change has failed twice in a row. */
static void
give_up(const Call *call, const ErrorData *error)
{
	Call		nothing = {call->ctx, call->txn, call->lsn, 0, NULL, NULL, "", 0, ""};
	char		message[TK_REASON_MAX]; /* cut, because it may repeat a value of any length */

	stay_careful();
	tk_copy_text(message, sizeof(message), tk_masks_error(error));
	place.refused = tk_to_utf8(message);
	place.undecodable = true;
	if (call->nrelations > 0)
	{
		place.schema = tk_to_utf8(get_namespace_name(RelationGetNamespace(call->relations[0])));
		place.table = tk_to_utf8(RelationGetRelationName(call->relations[0]));
	}
	if (call->nrelations > 0 && call->change->action != REORDER_BUFFER_CHANGE_TRUNCATE)
		send_key(call);

	/* A message makes pgoutput begin the transaction if it hasn't yet. */
	if (!place.described)
		call_pgoutput(&nothing);
}

/* Lets pgoutput use only the publication of this operation. */
static void
publish_apart(void)
{
	static const char ops[] = "cudt";
	const char *op = strchr(ops, place.op == 'r' ? 'c' : place.op);

	if (op != NULL && place.op != 0)
		tk_wal_publish((int) (op - ops));
}

static bool
is_disagreement(const ErrorData *error)
{
	return may_publish_apart && !caution->apart && error->sqlerrcode == ERRCODE_FEATURE_NOT_SUPPORTED;
}

/* Gives a change to pgoutput, in a transaction in which some change needs a closer look. */
static void
deliver(const Call *call)
{
	const TkException *exception = find_exception(place.commit_lsn, place.number);
	ErrorData  *error;

	if (exception != NULL && exception->lsn != place.lsn)
		exception = NULL;
	if (exception != NULL && exception->refused == NULL)
		return;
	if (exception != NULL)
		place.refused = exception->refused;
	if (caution->apart)
		publish_apart();
	if (!suspect)
	{
		call_pgoutput(call);
		return;
	}
	error = try_pgoutput(call);
	if (error != NULL && is_disagreement(error))
	{
		ereport(LOG,
				(errmsg("the publications of a pipeline disagree: %s", error->message),
				 errdetail("Until they agree again, each operation uses its own publication, which is slower.")));
		caution->apart = true;
		publish_apart();
	}
	if (error != NULL)
		error = try_pgoutput(call);
	if (error != NULL)
		give_up(call, error);
}

static inline void
enter(char op, XLogRecPtr lsn)
{
	if (++place.number % HORIZON_CHANGES == 0)
	{
		InvalidateCatalogSnapshot();
		tk_check_interrupts();
	}
	place.lsn = lsn;
	place.op = op;
}

void
tk_count_dropped_changes(int64 n)
{
	place.number += n;
}

static inline void
leave(void)
{
	place.op = 0;
	place.refused = NULL;
	place.undecodable = false;
	place.schema = place.table = NULL;
	place.described = false;
	place.existing = false;
}

/* ----------------------------------------------------------------
 * What decoding calls
 * ----------------------------------------------------------------
 */

static void
begin_transaction(struct LogicalDecodingContext *ctx, ReorderBufferTXN * txn)
{
	leave();
	place.commit_lsn = tk_wal_record(&place.xid);
	place.number = 0;
	place.lsn = place.commit_lsn;
	suspect = place.commit_lsn < caution->careful_until;
	special = suspect || caution->apart || has_exceptions(place.commit_lsn);
	pgoutput.begin_cb(ctx, txn);
}

static void
end_transaction(struct LogicalDecodingContext *ctx, ReorderBufferTXN * txn, XLogRecPtr commit_lsn)
{
	if (place.number > 0)
		TK_FAILPOINT(TRANSACTION_DECODED);
	pgoutput.commit_cb(ctx, txn, commit_lsn);
	place.commit_lsn = InvalidXLogRecPtr;
}

/*
 * An outbox is updated during its copy.  If the row was not copied yet, its event is
 * missing: the copy leaves out the new version.  It can't be sent here, because the event
 * may have been sent, by the copy or when the row was inserted.  The WAL doesn't tell.
 */
static void
warn_of_outbox(Relation relation)
{
	static Oid	warned = InvalidOid;

	if (warned == RelationGetRelid(relation))
		return;
	warned = RelationGetRelid(relation);
	ereport(WARNING,
			(errmsg("pipeline \"%s\": outbox \"%s\" is updated while its existing rows are copied",
					NameStr(tk_pipeline->entry->name), RelationGetRelationName(relation)),
			 errdetail("The events of rows that were updated before they were copied are not sent.")));
}

/* Does the stream send updates of a table that is being copied?  An outbox has none: its rows are events. */
static bool
updates_are_sent(Relation relation)
{
	const TkDefinition *definition = tk_pipeline->definition;
	List	   *relids = list_make1_oid(RelationGetRelid(relation));
	int			operations = tk_pipeline->options->operations;
	ListCell   *lc;

	if (relation->rd_rel->relispartition)
		relids = list_concat(relids, get_partition_ancestors(RelationGetRelid(relation)));
	foreach(lc, tk_pipeline->tables)
	{
		const TkTableEntry *entry = (const TkTableEntry *) lfirst(lc);

		if (!list_member_oid(relids, entry->relid))
			continue;
		if (entry->outbox)
		{
			warn_of_outbox(relation);
			return true;
		}
		if (entry->operations != 0)
			operations = entry->operations;
	}
	if (definition->publication != NULL)
	{
		Publication *publication = tk_publication(definition->publication_oid);

		if (publication != NULL && !publication->pubactions.pubupdate)
			return false;
	}
	return (operations & TK_OP_UPDATE) != 0;
}

/*
 * Adds the large values that the change of a row has left alone.  If some can't be had, the row is to come once more, as
 * an existing one.  After ALTER TABLE has written the table anew that is for the option resync_after_rewrite to decide.
 */
static HeapTuple
add_toasted(Relation relation, HeapTuple row)
{
	static int64 logged_us = 0;
	Oid			relid = RelationGetRelid(relation);
	TkLostValues lost;
	HeapTuple	result = tk_add_toasted(relation, row, &lost);

	if (lost != TK_LOST_NONE && !tk_is_outbox(tk_pipeline->tables, relid) &&
		(tk_copies_has(relid) || (lost == TK_LOST_LOCKED && updates_are_sent(relation))) &&
		tk_copies_repeat(relid) && tk_minute_has_passed(&logged_us))
		ereport(LOG,
				(errmsg("pipeline \"%s\" will copy the existing rows of table \"%s.%s\", because large values could not be read",
						NameStr(tk_pipeline->entry->name), get_namespace_name(RelationGetNamespace(relation)),
						RelationGetRelationName(relation)),
				 errdetail(lost == TK_LOST_LOCKED ? "A session has locked the table, or its TOAST table, for long." : "The table was rewritten.")));
	return result;
}

/*
 * The copy of a table leaves out rows that were updated since it began, because the stream
 * sends their new versions.  If it sends no updates, such a row is sent here as an existing one.
 */
static ReorderBufferChange *
insert_row(ReorderBufferChange * change, ReorderBufferChange * inserted)
{
	HeapTuple	row = tk_changed_tuple(change);

	if (row == NULL)
		return change;
	*inserted = *change;
	inserted->data.tp.oldtuple = NULL;
	tk_make_insertion(inserted, row);
	place.op = 'c';
	place.existing = true;
	return inserted;
}

/*
 * Returns the change with the large values that must be sent with it.  Of a value that is stored apart the row has only a
 * pointer, and pgoutput takes this for a value that has not changed.  That is right for most updates, because consumers
 * have the value from an earlier record of the row.  There is none if the row has a new key (then there is an old one), or
 * was not copied yet, or is just being copied.
 */
static ReorderBufferChange *
complete_row(Relation relation, ReorderBufferChange * change, ReorderBufferChange * completed)
{
	HeapTuple	row = tk_changed_tuple(change);

	if (row == NULL || !HeapTupleHasExternal(row))
		return change;
	if (place.op == 'r')
		row = tk_add_toasted(relation, row, NULL);
	else if (place.existing || (relation->rd_rel->relreplident != REPLICA_IDENTITY_FULL &&
								(change->data.tp.oldtuple != NULL || tk_copies_has(RelationGetRelid(relation)))))
		row = add_toasted(relation, row);
	else
		return change;
	if (row == NULL)
		return change;
	*completed = *change;
	tk_set_new_row(completed, row);
	return completed;
}

/* Gives a row's change to pgoutput, with large values if it needs them.  These take memory only until then. */
static void
send_row(struct LogicalDecodingContext *ctx, ReorderBufferTXN * txn, Relation relation, ReorderBufferChange * change)
{
	ReorderBufferChange completed;

	if (change->action == REORDER_BUFFER_CHANGE_UPDATE ||
		(change->action == REORDER_BUFFER_CHANGE_INSERT && (place.op == 'r' || place.existing)))
	{
		MemoryContext caller = MemoryContextSwitchTo(large_values);

		MemoryContextReset(large_values);
		change = complete_row(relation, change, &completed);
		MemoryContextSwitchTo(caller);
	}
	pgoutput.change_cb(ctx, txn, relation, change);
	MemoryContextReset(large_values);
}

/*
 * What a change needs is made in a context of its own.  That of decoding grows until
 * the end of the transaction, which may have changed any number of rows.
 */
static void
change_row(struct LogicalDecodingContext *ctx, ReorderBufferTXN * txn, Relation relation, ReorderBufferChange * change)
{
	static MemoryContext context = NULL;
	MemoryContext caller;
	ReorderBufferChange inserted;

	if (context == NULL)
		context = AllocSetContextCreate(TopMemoryContext, "transactional_kafka changed row", ALLOCSET_DEFAULT_SIZES);
	caller = MemoryContextSwitchTo(context);
	enter(change->action == REORDER_BUFFER_CHANGE_INSERT ? 'c' :
		  change->action == REORDER_BUFFER_CHANGE_UPDATE ? 'u' : 'd', change->lsn);
	tk_masks_refresh();
	if (place.op == 'u' && tk_copies_has(RelationGetRelid(relation)) && !updates_are_sent(relation))
		change = insert_row(change, &inserted);
	if (special)
	{
		Call		call = {ctx, txn, change->lsn, 1, &relation, change, NULL, 0, NULL};

		deliver(&call);
	}
	else
		send_row(ctx, txn, relation, change);
	leave();
	MemoryContextSwitchTo(caller);
	MemoryContextReset(context);
}

static void
truncate_tables(struct LogicalDecodingContext *ctx, ReorderBufferTXN * txn, int nrelations, Relation relations[],
				ReorderBufferChange * change)
{
	enter('t', change->lsn);
	if (special && nrelations > 0)
	{
		Call		call = {ctx, txn, change->lsn, nrelations, relations, change, NULL, 0, NULL};

		deliver(&call);
	}
	else
		pgoutput.truncate_cb(ctx, txn, nrelations, relations, change);
	leave();
}

static void
pass_message(struct LogicalDecodingContext *ctx, ReorderBufferTXN * txn, XLogRecPtr lsn, bool transactional,
			 const char *prefix, Size size, const char *message)
{
	/* A message that isn't transactional has no number. */
	if (!transactional)
	{
		pgoutput.message_cb(ctx, txn, lsn, transactional, prefix, size, message);
		return;
	}
	enter('m', lsn);
	if (special)
	{
		Call		call = {ctx, txn, lsn, 0, NULL, NULL, prefix, size, message};

		deliver(&call);
	}
	else
		pgoutput.message_cb(ctx, txn, lsn, transactional, prefix, size, message);
	leave();
}

static void
copy_row(struct LogicalDecodingContext *ctx, ReorderBufferTXN * txn, Relation relation, ReorderBufferChange * change)
{
	Call		call = {ctx, txn, change->lsn, 1, &relation, change, NULL, 0, NULL};

	deliver(&call);
}

static void
enter_existing(int64 copy, BlockNumber block, OffsetNumber offset, TransactionId xid)
{
	memset(&place, 0, sizeof(place));
	place.commit_lsn = place.lsn = Min(copy, TK_PLACE_COPIED_END - 1);
	place.number = TK_PLACE_OF_ROW(block, offset);
	place.op = 'r';
	place.xid = xid;
	suspect = place.commit_lsn < caution->careful_copies;
}

bool
tk_careful_begin_block(BlockNumber block, int64 copy)
{
	enter_existing(copy, block, InvalidOffsetNumber, InvalidTransactionId);
	if (exceptions == NIL || find_exception(place.commit_lsn, place.number) == NULL)
		return true;
	tk_careful_end_block();
	return false;
}

void
tk_careful_end_block(void)
{
	leave();
	place.commit_lsn = InvalidXLogRecPtr;
}

void
tk_careful_copy(Relation relation, HeapTuple tuple, TransactionId xid, XLogRecPtr lsn, int64 copy, TkSendRow send)
{
	enter_existing(copy, ItemPointerGetBlockNumber(&tuple->t_self), ItemPointerGetOffsetNumber(&tuple->t_self), xid);
	if (suspect || caution->apart || exceptions != NIL || !send(relation, tuple, lsn))
		tk_wal_write_row(copy_row, relation, tuple, lsn);
	leave();
	place.commit_lsn = InvalidXLogRecPtr;
}

/*
 * Decoding asks this for each record.  At a commit the answer decides whether the
 * whole transaction is skipped; its changes of the catalog still take effect.
 */
static bool
is_left_out(struct LogicalDecodingContext *ctx, uint16 origin)
{
	TransactionId ignored;

	if (exceptions != NIL && find_exception(tk_wal_record(&ignored), 0) != NULL)
		return true;
	return pgoutput.filter_by_origin_cb != NULL && pgoutput.filter_by_origin_cb(ctx, origin);
}

void
tk_careful_leave_out(List *left_out)
{
	exceptions = left_out;
}

void
tk_careful_init(TkCaution *learned, bool apart, void (*message) (StringInfo, XLogRecPtr))
{
	OutputPluginCallbacks *callbacks = tk_wal_callbacks();

	caution = learned;
	may_publish_apart = apart;
	message_callback = message;
	caution->apart = caution->apart && apart;
	large_values = AllocSetContextCreate(TopMemoryContext, "transactional_kafka large values", ALLOCSET_DEFAULT_SIZES);

	pgoutput = *callbacks;
	callbacks->begin_cb = begin_transaction;
	callbacks->commit_cb = end_transaction;
	callbacks->change_cb = change_row;
	callbacks->truncate_cb = truncate_tables;
	callbacks->message_cb = pass_message;
	callbacks->filter_by_origin_cb = is_left_out;
}

void
tk_careful_together(void)
{
	caution->apart = false;
	tk_wal_publish(TK_OPERATIONS);
}
