/*
 * outside.c
 *	  PostgreSQL, as the protocol sees it: the worker's side of protocol/outside.h.
 *
 * The functions about errors are in trouble.c and refusal.c.
 */
#include "postgres.h"

#include <fcntl.h>
#include <stdarg.h>
#include <unistd.h>

#include "access/transam.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/interrupt.h"
#include "storage/latch.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "api/skipped.h"
#include "base/pg_compat.h"
#include "decode/relation.h"
#include "decode/wal_source.h"
#include "decode/wanted_rows.h"
#include "emit/encoding.h"
#include "emit/logical_message.h"
#include "emit/message.h"
#include "emit/skips.h"
#include "emit/tag_holders.h"
#include "emit/topics.h"
#include "emit/transaction.h"
#include "emit/used_schemas.h"
#include "emit/waiting.h"
#include "emit/warn.h"
#include "emit/written_tables.h"
#include "launcher/subscriptions.h"
#include "launcher/upgraded.h"
#include "options/properties.h"
#include "own_catalog/rows.h"
#include "pipelines/definitions.h"
#include "produce/produce.h"
#include "protocol/committable.h"
#include "protocol/outside.h"
#include "registry/entries.h"
#include "registry/repairer.h"
#include "review/eventless.h"
#include "review/upgrade_gap.h"
#include "slots/slot.h"
#include "snapshot/event_log.h"
#include "snapshot/lead.h"
#include "snapshot/scan.h"
#include "snapshot/scheduler.h"
#include "worker/awaited_topics.h"
#include "worker/churn.h"
#include "worker/connector_slot.h"
#include "worker/earlier_schemas.h"
#include "worker/failures.h"
#include "worker/identity_retry.h"
#include "worker/lastcall.h"
#include "worker/load.h"
#include "worker/pending_repairs.h"
#include "worker/producer_ids.h"
#include "worker/relayed.h"
#include "worker/restarts.h"
#include "worker/schema_watch.h"
#include "worker/standbys.h"
#include "worker/table_edits.h"
#include "worker/topic_ids.h"
#include "worker/trouble.h"
#include "worker/used_topics.h"
#include "worker/vacuumed.h"

/* Sessions are told of an open transaction that began so much WAL ago. */
#define OLD_TRANSACTION_WAL (UINT64CONST(1024) * 1024)

/* After so many WAL records the worker looks whether Kafka or the schema registry should be asked again. */
#define RECORDS_PER_WATCH 256

/* The end of a producer's task wakes the process by this pipe. */
static int	wake_pipe[2];

/* What wakes the process: its latch, the end of the postmaster, the pipe.  Kept, because making it costs six system calls. */
#define WAKERS 3
static WaitEventSet * wakers = NULL;

/* ----------------------------------------------------------------
 * The process
 * ----------------------------------------------------------------
 */

void *
tk_allocate(size_t size)
{
	return MemoryContextAlloc(tk_pipeline->context, size);
}

void *
tk_reallocate(void *memory, size_t size)
{
	return repalloc(memory, size);
}

int64_t
tk_timestamp(void)
{
	return GetCurrentTimestamp();
}

int
tk_wake_fd(void)
{
	if (wakers != NULL)
		return wake_pipe[1];
	if (pipe(wake_pipe) != 0 || fcntl(wake_pipe[0], F_SETFL, O_NONBLOCK) != 0 ||
		fcntl(wake_pipe[1], F_SETFL, O_NONBLOCK) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not make a pipe: %m")));
	wakers = tk_create_wait_event_set(WAKERS);
	AddWaitEventToSet(wakers, WL_LATCH_SET, PGINVALID_SOCKET, MyLatch, NULL);
	AddWaitEventToSet(wakers, WL_EXIT_ON_PM_DEATH, PGINVALID_SOCKET, NULL, NULL);
	AddWaitEventToSet(wakers, WL_SOCKET_READABLE, wake_pipe[0], NULL, NULL);
	return wake_pipe[1];
}

void
tk_sleep(long timeout, TkWaitKind awaited)
{
	WaitEvent	events[WAKERS];
	char		bytes[16];
	int			n;

	(void) tk_wake_fd();
	n = WaitEventSetWait(wakers, timeout, events, WAKERS, tk_wait_begin(awaited));
	tk_wait_end();
	for (int i = 0; i < n; i++)
	{
		if (events[i].events & WL_LATCH_SET)
			ResetLatch(MyLatch);
		else
			while (read(wake_pipe[0], bytes, sizeof(bytes)) == (ssize_t) sizeof(bytes))
				 /* all of them */ ;
	}
}

void
tk_sleep_briefly(long ms)
{
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, ms, PG_WAIT_EXTENSION);
	ResetLatch(MyLatch);
}

void
tk_check_interrupts(void)
{
	tk_last_call_decide();
	CHECK_FOR_INTERRUPTS();
}

/* These are single words, which others write under a lock: a value that is not up to date is read again soon. */
bool
tk_stop_wanted(void)
{
	const TkPipelineEntry *entry = tk_pipeline->entry;

	return !entry->wanted || entry->altered || entry->generation > tk_pipeline->definition->generation;
}

bool
tk_is_interrupted(void)
{
	return InterruptPending || tk_stop_wanted();
}

bool
tk_is_called(void)
{
	return InterruptPending || ConfigReloadPending || tk_stop_wanted();
}

void
tk_follow_reload(void)
{
	if (!ConfigReloadPending)
		return;
	ConfigReloadPending = false;
	ProcessConfigFile(PGC_SIGHUP);
}

bool
tk_is_dying(void)
{
	tk_last_call_decide();
	return ProcDiePending;
}

void
tk_ignore_interrupts(void)
{
	tk_last_call_end();
	ProcDiePending = false;
	InterruptPending = false;
	SetConfigOption("lock_timeout", "1s", PGC_SUSET, PGC_S_OVERRIDE);
}

void
tk_restart(const char *reason,...)
{
	char		text[TK_REASON_MAX];
	va_list		args;

	va_start(args, reason);
	vsnprintf(text, sizeof(text), reason, args);
	va_end(args);
	ereport(LOG, (errmsg("pipeline \"%s\" restarts: %s", NameStr(tk_pipeline->entry->name), text)));
	tk_restart_logged = true;
	tk_restart_silently(text);
}

void
tk_restart_silently(const char *reason)
{
	tk_stopping = true;
	ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("%s", reason)));
	pg_unreachable();
}

/* ----------------------------------------------------------------
 * The WAL and the slot
 * ----------------------------------------------------------------
 */

/* *confirmed is the slot's position, if it has one. */
static const char *
find_slot_problem(XLogRecPtr *confirmed)
{
	switch (tk_slot_state(tk_pipeline->slot_name, confirmed))
	{
		case TK_SLOT_MISSING:
			return "its replication slot was dropped, or this server was promoted before it had one";
		case TK_SLOT_FOREIGN:
			return "its replication slot is not one of this database with plugin pgoutput";
		case TK_SLOT_LOST:
			return "its replication slot was invalidated: WAL or catalog rows that it needs may be gone (see max_slot_wal_keep_size, and the server's log)";
		case TK_SLOT_GOOD:
			break;
	}
	return NULL;
}

const char *
tk_slot_problem(void)
{
	XLogRecPtr	ignored;

	return find_slot_problem(&ignored);
}

void
tk_take_slot(void)
{
	if (!tk_slot_is_acquired()) /* a promoted standby has kept it */
		tk_slot_acquire(tk_pipeline->slot_name);
	tk_slot_share();
}

static uint64 next_before_slot; /* the next transaction id when the slot was about to be made */

uint64_t
tk_make_slot(void)
{
	int64		began = GetCurrentTimestamp();
	XLogRecPtr	position;

	next_before_slot = U64FromFullTransactionId(ReadNextFullTransactionId());
	tk_slot_release();
	tk_slot_drop(tk_pipeline->slot_name);
	if (tk_is_taking_over())
		return tk_copy_connector_slot();
	position = tk_slot_create(tk_pipeline->slot_name);
	tk_stats_settled(began);	/* what committed before the slot began isn't the pipeline's to send */
	return position;
}

bool
tk_slot_is_unreadable(void)
{
	return tk_pipeline->entry->caution.unreadable;
}

uint64_t
tk_slot_position(void)
{
	return tk_slot_is_acquired() ? tk_slot_confirmed() : InvalidXLogRecPtr;
}

void
tk_move_slot(uint64_t position)
{
	tk_slot_confirm(position);
	pg_atomic_write_u64(&tk_pipeline->entry->confirmed_lsn, tk_slot_confirmed());
}

uint64_t
tk_slot_frees(uint64_t position)
{
	return tk_slot_would_free(position);
}

uint64_t
tk_slot_may_keep(void)
{
	return max_slot_wal_keep_size_mb < 0 ? PG_UINT64_MAX : (uint64) max_slot_wal_keep_size_mb * 1024 * 1024;
}

/* Decoding can't write to tables. */
static void
store_notes(void)
{
	tk_store_written_tables();
	tk_store_waiting_tables();
	tk_store_claimed_tags();
	tk_store_used_schemas();
	tk_store_noted_warnings();
	if (tk_current_checkpoint->state != TK_CHECKPOINT_OPEN)
		tk_store_wanted_rows();
}

/* The main loop comes by tk_serve_server() only when it has read a backlog, which can take hours. */
static void
watch_amid_backlog(void)
{
	static uint32 records = 0;

	if (++records % RECORDS_PER_WATCH != 0)
		return;
	tk_watch_topic_ids();
	tk_adopt_earlier_schemas();
	tk_watch_schemas();
}

bool
tk_read_wal(uint64_t limit)
{
	if (unlikely(tk_has_lead()))
	{
		tk_follow_table_edits();
		tk_advance_lead();
		store_notes();
		return true;
	}
	switch (tk_wal_next(limit))
	{
		case TK_WAL_RECORD:
			tk_snapshot_note_repeated();
			store_notes();
			watch_amid_backlog();
			tk_adapt_interval_to_lag(tk_measure_emit_lag());
			break;
		case TK_WAL_DRY:
			tk_follow_table_edits();	/* snapshots and repairs read today's tables next */
			return false;
		case TK_WAL_FORGERY:
			tk_reject_message(InvalidTransactionId);
			break;
		case TK_WAL_NO_SNAPSHOT:
			tk_stop_sticky(TK_STATE_SLOT_LOST, TK_BECAUSE(SLOT_UNREADABLE, tk_pipeline->slot_name),
						   "its replication slot can't decode all transactions from its position on: it was copied without its snapshot");
	}
	return true;
}

uint64_t
tk_wal_read_limit(void)
{
	return tk_find_read_limit();
}

size_t
tk_wal_held(void)
{
	return tk_wal_reordered();
}

void
tk_flush_wal(uint64_t position)
{
	XLogFlush(position);
}

TkWaitKind
tk_unread_commits(uint64_t limit)
{
	XLogRecPtr	flushed = tk_flush_position(NULL);

	/* Nobody tells when an asynchronous commit is flushed, or when a standby has flushed it. */
	if (GetXLogInsertRecPtr() > flushed)
		return TK_WAIT_WAL_FLUSH;
	return flushed > limit ? TK_WAIT_STANDBY : TK_WAIT_COMMITS;
}

void
tk_listen_to_commits(bool listen)
{
	tk_set_waiting(tk_pipeline->entry, listen);
}

/* ----------------------------------------------------------------
 * The catalog
 * ----------------------------------------------------------------
 */

void
tk_catalog_begin(void)
{
	tk_transaction_begin();
	MemoryContextSwitchTo(tk_pipeline->context);
}

uint64_t
tk_catalog_commit(void)
{
	tk_transaction_commit();
	MemoryContextSwitchTo(tk_pipeline->context);
	return XactLastCommitEnd;
}

static int32
pipeline_id(void)
{
	return tk_pipeline->definition->pipeline_id;
}

static int
retained(void)
{
	return tk_pipeline->options->retained_checkpoints;
}

void
tk_catalog_slot(uint64_t position)
{
	tk_catalog_begin();

	/* The former slot may have been lost only after accept_position() had looked.  judge_history() keeps keys. */
	if (tk_pipeline->accepting && tk_pipeline->slot_created)
		tk_warn_of_skipped(tk_pipeline->definition, InvalidOid, !tk_pipeline->remembered.started,
						   "accept_position() has made a new slot");
	else if (tk_pipeline->slot_left_behind)
		(void) tk_warn_of_upgrade_gap(tk_pipeline->definition);
	if (!tk_state_slot_created(pipeline_id(), tk_pipeline->progress_topic, position))
		tk_slot_discard(tk_pipeline->slot_name);	/* the pipeline was dropped meanwhile */
	tk_snapshot_begin_stream(position, next_before_slot);
	tk_catalog_commit();
	tk_pipeline->entry->caution.unreadable = false;
}

bool
tk_catalog_prepared(TkPrepared *row)
{
	bool		any;

	tk_catalog_begin();
	any = tk_committable_prepared(pipeline_id(), row);
	tk_catalog_commit();
	return any;
}

int
tk_catalog_ids(char ***ids)
{
	List	   *list;
	ListCell   *lc;
	int			n = 0;

	tk_catalog_begin();
	list = tk_committable_transactional_ids(pipeline_id());
	tk_catalog_commit();
	*ids = palloc((list_length(list) + 1) * sizeof(char *));
	foreach(lc, list)
		(*ids)[n++] = (char *) lfirst(lc);
	return n;
}

void
tk_catalog_rows(int64_t held, TkCommittables *rows)
{
	/* The slot that pg_upgrade has brought says nothing about the old server's checkpoints. */
	tk_committables_load(pipeline_id(), tk_pipeline->remembered.upgraded_from != 0 ? InvalidXLogRecPtr : tk_slot_position(), held,
						 rows);
}

void
tk_catalog_adopt(int64_t checkpoint_id, uint64_t end_lsn)
{
	tk_committable_adopt(pipeline_id(), retained(), checkpoint_id, end_lsn, tk_pipeline->remembered.timeline);
}

/* Has this server prepared the newest checkpoint that Kafka holds, on its present timeline? */
static bool knows_held_checkpoint;

/*
 * A checkpoint's row is durable before Kafka commits.  So if the record is of one of our starts and we have its row,
 * this server has each transaction that Kafka has, and each stale key is a real delete.  Otherwise accept_position()
 * may follow a restore or a failover, and the topics may have the only copies of rows.  A first start, such as an
 * heir's, judges its topics itself.
 */
static void
judge_history(uint64_t instance_of_record)
{
	const TkPipeline *p = tk_pipeline;
	TkProgress	record = {.instance = instance_of_record};

	if (p->accepting && p->remembered.started &&
		!(knows_held_checkpoint && tk_knows_instance(&record, &p->remembered)))
		tk_keep_keys_of_other_history(p->definition, InvalidOid);
}

void
tk_catalog_settle(int64_t held, bool redriven, const char *reason)
{
	const TkRow *row = !tk_pipeline->accepting ? NULL :
	tk_find_row("checkpoint", TK_CELLS(TK_OF_PIPELINE(pipeline_id()), TK_CELL("checkpoint_id", Int64GetDatum(held))));

	knows_held_checkpoint = row != NULL && strcmp(tk_get_text(row, "state"), "aborted") != 0 &&
		(TimeLineID) DatumGetInt32(tk_get_value(row, "timeline")) == tk_pipeline->remembered.timeline;
	tk_committable_settle(pipeline_id(), held, tk_slot_position(), redriven, tk_pipeline->accepting || tk_pipeline->slot_left_behind,
						  tk_pipeline->accepting ? "kafka.accept_position() went on without it" :
						  tk_pipeline->slot_left_behind ? "pg_upgrade has not brought its WAL" : reason);
}

void
tk_catalog_arrange(void)
{
	tk_committable_rearrange(pipeline_id(), retained());
}

void
tk_catalog_instances(const uint64_t instances[2])
{
	judge_history(instances[0]);
	tk_state_instances(pipeline_id(), instances, tk_pipeline->prefix, tk_pipeline->pool_size);
}

uint64_t
tk_catalog_started(uint64_t position)
{
	tk_catalog_begin();
	tk_state_started(pipeline_id(), tk_pipeline->remembered.upgraded_from != 0, tk_pipeline->accepted_resumes, position);
	tk_forget_dropped_tables(pipeline_id(), position);
	if (tk_pipeline->accepting)
		tk_snapshot_accept();
	return tk_catalog_commit();
}

uint64_t
tk_catalog_position(uint64_t position)
{
	tk_catalog_begin();
	tk_state_settled(pipeline_id(), position);
	return tk_catalog_commit();
}

uint64_t
tk_catalog_stop(uint64_t position, int64_t checkpoint_id, int64_t committed_at)
{
	tk_catalog_begin();
	if (committed_at != 0)
		tk_committable_mark(pipeline_id(), retained(), checkpoint_id, committed_at);
	tk_state_settled(pipeline_id(), position);
	if (tk_has_drained())
		tk_note_drained(pipeline_id());
	return tk_catalog_commit();
}

void
tk_catalog_prepare(const TkCheckpoint *checkpoint, const TkKafkaTransaction *transaction, int64_t triggered_at,
				   int64_t committed_at)
{
	tk_store_sent_events(checkpoint->id);
	tk_store_wanted_rows();
	if (transaction->described)
		tk_store_producer_id(transaction->producer_id);
	tk_write_begin();
	tk_committable_prepare(pipeline_id(), retained(), checkpoint, transaction, tk_pipeline->remembered.timeline,
						   triggered_at, committed_at);
	tk_write_commit();
	MemoryContextSwitchTo(tk_pipeline->context);
}

void
tk_catalog_mark(int64_t checkpoint_id, int64_t committed_at)
{
	tk_write_begin();
	tk_committable_mark(pipeline_id(), retained(), checkpoint_id, committed_at);
	tk_write_commit();
	MemoryContextSwitchTo(tk_pipeline->context);
}

/* ----------------------------------------------------------------
 * Sessions
 * ----------------------------------------------------------------
 */

static pg_atomic_uint64 *
find_position(TkPosition which)
{
	TkPipelineEntry *entry = tk_pipeline->entry;

	switch (which)
	{
		case TK_POSITION_READ:
			return &entry->read_lsn;
		case TK_POSITION_COVERED:
			return &entry->covered_lsn;
		case TK_POSITION_VISIBLE:
			return &entry->visible_lsn;
		case TK_POSITION_WANTED:
			return &entry->wanted_lsn;
		case TK_POSITION_VISIBLE_WANTED:
			break;
	}
	return &entry->visible_wanted;
}

uint64_t
tk_position(TkPosition which)
{
	return pg_atomic_read_u64(find_position(which));
}

void
tk_publish_position(TkPosition which, uint64_t position)
{
	pg_atomic_write_u64(find_position(which), position);
	if (which == TK_POSITION_COVERED)
		tk_check_recovery(NULL);
	if (which != TK_POSITION_READ)
		ConditionVariableBroadcast(&tk_pipeline->entry->changed);
}

void
tk_publish_checkpoint(const TkCheckpoint *checkpoint)
{
	TkPipelineEntry *entry = tk_pipeline->entry;

	pg_atomic_write_u64(&entry->checkpoint_id, (uint64) checkpoint->id);
	if (checkpoint->horizon != 0)
		entry->refusal.first = 0;
	pg_atomic_write_u64(&entry->covered_lsn, Max(pg_atomic_read_u64(&entry->covered_lsn), checkpoint->read_lsn));
	if (entry->failed_checkpoints != 0 || entry->outlived_checkpoint != 0 || entry->refusal.topic)
		tk_clear_failed_checkpoints(entry);
	tk_check_recovery(checkpoint);
	ConditionVariableBroadcast(&entry->changed);
}

void
tk_publish_held(int64_t checkpoint_id)
{
	pg_atomic_write_u64(&tk_pipeline->entry->checkpoint_id, (uint64) checkpoint_id);
}

/* Lets sessions know whether what they write for the pipeline is captured. */
void
tk_publish_slot(bool ready)
{
	TkPipelineEntry *entry = tk_pipeline->entry;
	XLogRecPtr	confirmed = InvalidXLogRecPtr;

	(void) find_slot_problem(&confirmed);
	pg_atomic_write_u64(&entry->confirmed_lsn, confirmed);
	TK_SET_FIELD(entry->slot_ready, ready);
	ConditionVariableBroadcast(&entry->changed);
}

/* ----------------------------------------------------------------
 * What the worker does beside the protocol
 * ----------------------------------------------------------------
 */

uint64_t
tk_new_branch(void)
{
	uint64		instance;

	do
	{
		if (!pg_strong_random(&instance, sizeof(instance)))
			ereport(ERROR,
					(errcode(ERRCODE_INTERNAL_ERROR),
					 errmsg("could not generate a random instance number")));
		instance &= PG_INT64_MAX;	/* it is stored as a bigint */
	} while (instance == 0);
	return instance;
}

/*
 * Returns the server's properties, but with batches that the brokers take.  librdkafka has one batch.size for all
 * topics, and a broker refuses a batch that is over its topic's max.message.bytes.
 */
const TkKafkaConf *
tk_producer_conf(void)
{
	static TkKafkaConf conf;
	int64		limit = tk_pipeline->entry->batch_limit;
	const char *batch_size = tk_conf_value(tk_pipeline->conf, "batch.size");

	conf = *tk_pipeline->conf;
	if (limit != 0 && (batch_size == NULL || strtoll(batch_size, NULL, 10) > limit))
		tk_set_property(&conf, "batch.size", psprintf(INT64_FORMAT, limit));
	if (tk_pipeline->entry->refusal.codec && tk_conf_codec(&conf) == NULL)
		tk_set_property(&conf, "compression.type", "none");
	return &conf;
}

void
tk_check_progress_topic(void)
{
	tk_ensure_progress_topic();
}

void
tk_claim_progress(void)
{
	tk_claim_progress_topic(tk_pipeline->entry, tk_pipeline->progress_topic);
}

/* The slot stays, because it can decode what has committed behind that position. */
static void
stop_without_catalog(XLogRecPtr readable)
{
	static const char lost[] = "the old primary had lost its replication slot, and VACUUM has removed rows of the catalogs that are needed to decode";

	if (readable == TK_WAL_UNREADABLE)
		tk_stop_sticky(TK_STATE_SLOT_LOST, TK_BECAUSE(PREPARED_UNREADABLE), "%s a prepared transaction", lost);
	tk_stop_sticky(TK_STATE_SLOT_LOST, TK_BECAUSE(CATALOG_VACUUMED,.position = readable),
				   "%s transactions that committed before " TK_LSN, lost, LSN_FORMAT_ARGS(readable));
}

/* Changes that are to be left out are known before the topics are asked for: tables of theirs need none. */
void
tk_begin_stream(uint64_t start)
{
	tk_catalog_begin();
	tk_skips_init(tk_skipped_load(pipeline_id(), start));
	tk_load_written_tables(start);
	MemoryContextSwitchTo(tk_pipeline->context);
	tk_encoding_init();
	tk_relations_init();
	tk_note_surroundings();
	tk_catalog_commit();
	tk_begin_schema_watch();
	tk_find_unwatched_subjects();
	tk_emit_init();
	tk_logical_messages_init();
	tk_follow_table_edits();
	tk_ensure_table_topics();
	tk_store_written_tables();
	tk_store_waiting_tables();
}

void
tk_begin_decoding(uint64_t start)
{
	XLogRecPtr	readable;

	tk_wal_open(tk_pipeline->context, start, tk_pipeline->publications, tk_prepare_for_commit);
	readable = tk_find_readable_wal(tk_last_promotion(&tk_pipeline->remembered));
	if (start < readable)
		stop_without_catalog(readable);
	MemoryContextSwitchTo(tk_pipeline->context);
	tk_follow_table_edits();
	tk_snapshot_load(start);
}

/* A verifier also talks to Kafka, but that says nothing of the worker. */
void
tk_count_step(void)
{
	if (tk_pipeline->entry->pid == MyProcPid)
		(void) pg_atomic_fetch_add_u32(&tk_pipeline->entry->steps, 1);
}

void
tk_begin_running(void)
{
	tk_await_recovery();
	tk_request_first_subscription_look(tk_pipeline->entry);
	tk_last_call_begin();
	tk_churn_run();
}

bool
tk_copy_rows(long *timeout)
{
	bool		copied = tk_scan_tables(timeout);

	store_notes();
	return copied;
}

bool
tk_is_copying(void)
{
	return tk_copies_current() != NULL;
}

bool
tk_has_chores(void)
{
	return tk_churn_is_due();
}

void
tk_do_chores(void)
{
	tk_check_churn();
}

uint64_t
tk_serve_sessions(bool dry)
{
	XLogRecPtr	standbys = tk_help_standbys();

	return Max(tk_produce_settle_keys(tk_pipeline->entry), standbys);
}

/* Short transactions are left out, so that the registry's lock is seldom needed. */
static void
publish_oldest_open(void)
{
	TkOpenTransaction oldest = {tk_wal_oldest_xid(), tk_wal_oldest_open()};

	if (oldest.first_lsn + OLD_TRANSACTION_WAL > tk_wal_position())
		oldest.xid = InvalidTransactionId;
	if (oldest.xid != tk_pipeline->entry->oldest_open.xid)
		tk_write_field(&tk_pipeline->entry->oldest_open, &oldest, sizeof(oldest));
}

void
tk_serve_server(bool dry)
{
	TkPipelineEntry *entry = tk_pipeline->entry;

	tk_follow_reload();
	tk_forward_logs();
	tk_watch_topic_ids();
	tk_adopt_earlier_schemas();
	tk_watch_schemas();
	tk_watch_identities();
	tk_watch_dropped_tables();
	tk_finish_table_edits();
	tk_watch_awaited_topics();
	if (tk_pipeline->options->auto_repair != TK_AUTO_REPAIR_OFF && !tk_is_last_call())
		tk_tend_repairer(entry, tk_has_repairable_warnings);
	tk_check_recovery(NULL);
	publish_oldest_open();
	if (!dry)
		return;
	tk_commit_idle_position();
	(void) pgstat_report_stat(false);	/* autovacuum goes by it */
}
