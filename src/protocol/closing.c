/*
 * closing.c
 *	  A checkpoint's way from its trigger to the slot:
 *
 *	  1 trigger, 2 flush, 3 prepare, 4 Kafka's commit, 5 slot
 *
 * The steps of one checkpoint are strictly one after the other.  Several
 * checkpoints may be on their way, up to max_concurrent_checkpoints.  For them
 * holds:
 *
 *	  A checkpoint's records are sent only after the broker has acknowledged all
 *	  records of the checkpoint before (2), so only the newest can be in 2.
 *	  A checkpoint is prepared (3) only after the one before has gone through 5,
 *	  so only the oldest can be in 3 to 5, and at most one row is prepared.
 *
 * A crash at any point therefore finds at most one prepared checkpoint to
 * judge.  All behind it are open Kafka transactions, which the next start aborts.
 *
 * 2 and 4 wait for the broker.  A thread of the checkpoint's producer does that,
 * or this process when there is nothing to read meanwhile; every decision is
 * made here.  3 and 5 write, so they are done between two WAL records only.
 */

#include <string.h>

#include "protocol/closing.h"
#include "protocol/markers.h"
#include "protocol/outside.h"
#include "protocol/patience.h"
#include "protocol/task.h"
#include "protocol/visible.h"
#include "protocol/watermarks.h"

/* How long the commit of a start record may take */
#define START_PATIENCE_MS 60000

/* How long a checkpoint waits for its transaction's description.  Without it a crash before the commit means a replay. */
#define DESCRIPTION_PATIENCE_MS 500

/* Records that are held are sent all the same when so many bytes have gathered: one block may have many large rows. */
#define HOLD_MOST ((size_t) 32 * 1024 * 1024)

/*
 * With nothing to read meanwhile the process itself waits for the broker first,
 * for so long, because a thread takes time and CPU.
 */
#define HERE_MS 20

static TkClosingQueue queue;
const TkClosingQueue *const tk_closing = &queue;
static bool holding;			/* records gather, up to HOLD_MOST */

void
tk_closing_init(void)
{
	memset(&queue, 0, sizeof(queue));
	holding = false;
}

/* ----------------------------------------------------------------
 * Waiting for a closing checkpoint's Kafka transaction
 * ----------------------------------------------------------------
 */

void
tk_await(TkWaitKind awaited, long timeout)
{
	if (queue.n > 0)
		awaited = queue.checkpoints[0].checkpoint.state == TK_CHECKPOINT_PREPARED ? TK_WAIT_COMMIT :
			TK_WAIT_ACKNOWLEDGEMENTS;
	tk_sleep(timeout, awaited);
}

/* The current Kafka transaction gets no more records. */
static TkClosing *
begin_closing(int patience_ms)
{
	TkClosing  *closing = &queue.checkpoints[queue.n++];

	memset(closing, 0, sizeof(*closing));
	closing->opened_us = tk_pool->opened_us;
	closing->producer = tk_pool_next();
	closing->deadline = tk_begin_deadline(tk_pool->producers[closing->producer], patience_ms);
	return closing;
}

/* The oldest is through. */
static void
end_closing(void)
{
	queue.n--;
	memmove(&queue.checkpoints[0], &queue.checkpoints[1], queue.n * sizeof(TkClosing));
}

static TkProducer *
producer_of(const TkClosing *closing)
{
	return tk_pool->producers[closing->producer];
}

/*
 * To be told what a task has come to, or that it is still at work (RETRY).  True:
 * it is not done.  Raises an error when it has failed, when its time is over, or
 * when somebody wants the process to stop.
 */
static bool
task_again(TkClosing *closing, TkProducerTask task, TkKafkaStatus status, const TkKafkaError *error)
{
	if (!tk_kafka_again(status, error, tk_renew_deadline(&closing->deadline, producer_of(closing)),
						task == TK_PRODUCER_FLUSH ? "waiting for acknowledgements" : "committing a transaction"))
		return false;
	tk_wait_end();				/* the process may have to wait now, or not */
	return true;
}

static void
begin_task(TkClosing *closing, TkProducerTask task)
{
	closing->looked_us = tk_now_us();
	tk_start_task(producer_of(closing), task, closing->deadline.at_us);
}

/* Is the task done?  look: also see whether it takes too long.  The clock is too slow to ask at each WAL record. */
static bool
task_done(TkClosing *closing, TkProducerTask task, bool look)
{
	TkProducer *producer = producer_of(closing);
	TkKafkaStatus status;
	TkKafkaError error;

	if (tk_producer_finished(producer, &status, &error))
	{
		if (!task_again(closing, task, status, &error))
			return true;
		tk_start_task(producer, task, closing->deadline.at_us);
	}
	else if (look && tk_now_us() - closing->looked_us >= TK_TASK_LOOK_US)
	{
		closing->looked_us = tk_now_us();
		tk_producer_trouble(producer, task, &error);
		(void) task_again(closing, task, TK_KAFKA_RETRY, &error);
	}
	return false;
}

static void
do_task(TkClosing *closing, TkProducerTask task)
{
	begin_task(closing, task);
	while (!task_done(closing, task, true))
	{
		tk_check_interrupts();
		tk_await(TK_WAIT_NOTHING, TK_TASK_SLICE_MS);
	}
}

/*
 * Is the flush done in a moment?  If it isn't, or if it has failed, the task that
 * follows finds that out again.  (A commit must not be given up and made again:
 * see kafka_producer.c.)
 */
static bool
flush_here(const TkClosing *closing)
{
	static const TkKafkaWait here = {HERE_MS, NULL};
	TkKafkaStatus status;
	TkKafkaError ignored;

	(void) tk_wait_begin(TK_WAIT_ACKNOWLEDGEMENTS);
	status = tk_producer_flush(producer_of(closing), &here, &ignored);
	tk_wait_end();
	return status == TK_KAFKA_OK;
}

/*
 * The start record and a heartbeat are Kafka transactions of their own, but no checkpoints.  They have the states of
 * one, so that an end of the process treats them like one.
 */
static void
commit_without_row(int patience_ms)
{
	TkClosing  *closing = begin_closing(patience_ms);
	int			producer;
	bool		repeated;

	closing->checkpoint = *tk_current_checkpoint;
	closing->checkpoint.state = TK_CHECKPOINT_TRIGGERED;
	do
		do_task(closing, TK_PRODUCER_FLUSH);
	while (tk_send_watermark(producer_of(closing)));
	tk_markers_before_commit(closing->producer, 0);
	TK_FAILPOINT(BEFORE_KAFKA_COMMIT);
	closing->checkpoint.state = TK_CHECKPOINT_PREPARED;
	tk_note_prepared(queue.heartbeat ? 0 : closing->checkpoint.id);
	do_task(closing, TK_PRODUCER_COMMIT);
	tk_note_prepared(0);

	/* Otherwise the estimate would begin with a checkpoint, for which a snapshot may keep the broker busy. */
	tk_adapt_copy_pace(&queue.pace, &closing->checkpoint, tk_producer_round_trip_us(producer_of(closing)));
	producer = closing->producer;
	repeated = tk_producer_repeated_end(producer_of(closing));
	tk_note_committed(producer, 0);
	end_closing();
	if (!queue.heartbeat)
		TK_FAILPOINT(AFTER_START_RECORD);
	if (repeated)
		tk_renew_producer(producer);
}

void
tk_commit_start_record(void)
{
	tk_pool_open_progress_topic();
	tk_open_transaction();
	tk_append_progress(tk_current_checkpoint->id - 1, true);
	commit_without_row(START_PATIENCE_MS);
}

bool
tk_is_idle(void)
{
	return tk_current_checkpoint->state == TK_CHECKPOINT_NONE && queue.n == 0;
}

/*
 * A checkpoint would write WAL in an idle database.  And its progress record would name a position that an asynchronous
 * standby may lack, which would then stop as diverged although it has all that Kafka has.
 */
bool
tk_commit_heartbeat(bool stopping)
{
	if (!tk_is_idle() || !tk_plan_watermark(stopping))
		return false;
	tk_await_markers(tk_pool->current);
	tk_open_transaction();
	(void) tk_send_watermark(tk_current_producer());
	queue.heartbeat = true;
	commit_without_row(tk_pipeline->checkpoint_timeout);
	queue.heartbeat = false;
	return true;
}

/* ----------------------------------------------------------------
 * The steps
 * ----------------------------------------------------------------
 */

/*
 * Step 2: all records are in Kafka's logs, so those of the next checkpoint come behind them.  A watermark needs their
 * offsets, so it is sent only now, and the step is repeated for it.
 */
static void
flushed(TkClosing *closing)
{
	const char *remade = tk_producer_remade_topic(producer_of(closing));

	if (remade != NULL)
		tk_warn_of_remade_topic(remade);
	if (tk_send_watermark(producer_of(closing)))
	{
		begin_task(closing, TK_PRODUCER_FLUSH);
		return;
	}
	tk_move_checkpoint(&closing->checkpoint, TK_CHECKPOINT_ACKNOWLEDGED);
	TK_FAILPOINT(AFTER_FLUSH);
}

/* Which Kafka transaction would a start have to commit?  The coordinator was asked while records were acknowledged. */
static void
identify_transaction(TkProducer *producer, TkKafkaTransaction *transaction)
{
	TkTransactionDescription found;
	TkKafkaError error;
	bool		any;

	memset(transaction, 0, sizeof(*transaction));
	transaction->transactional_id = tk_producer_transactional_id(producer);
	(void) tk_wait_begin(TK_WAIT_REQUEST);
	any = tk_producer_description(producer, DESCRIPTION_PATIENCE_MS, &found, &error);
	tk_wait_end();
	if (!any || !found.found || found.state != TK_TRANSACTION_ONGOING)
		return;
	transaction->described = true;
	transaction->producer_id = found.producer_id;
	transaction->epoch = found.epoch;
	transaction->start_ms = found.start_ms;
}

/* Step 3: durable before visible.  A crash after it leaves a prepared row, which the next start judges. */
static void
prepare(TkClosing *closing)
{
	TkKafkaTransaction transaction;

	tk_markers_before_commit(closing->producer, closing->checkpoint.id);
	TK_FAILPOINT(BEFORE_PREPARE_COMMIT);
	identify_transaction(producer_of(closing), &transaction);
	closing->start_ms = transaction.start_ms;
	tk_catalog_prepare(&closing->checkpoint, &transaction, closing->triggered_at, queue.committed_at);
	tk_move_checkpoint(&closing->checkpoint, TK_CHECKPOINT_PREPARED);
	tk_note_prepared(closing->checkpoint.id);
	TK_FAILPOINT(AFTER_PREPARE_COMMIT);
}

/* Step 4: visible.  A crash after it finds the progress record. */
static void
committed(TkClosing *closing)
{
	tk_move_checkpoint(&closing->checkpoint, TK_CHECKPOINT_COMMITTED);
	tk_adapt_copy_pace(&queue.pace, &closing->checkpoint, tk_producer_round_trip_us(producer_of(closing)));
	tk_note_prepared(0);
	closing->repeated = tk_producer_repeated_end(producer_of(closing));
	queue.committed_at = tk_timestamp();
	TK_FAILPOINT(AFTER_KAFKA_COMMIT);
}

/* Step 5: only now may the WAL go.  After a crash before it the next start skips by the progress record. */
static void
confirm(TkClosing *closing)
{
	int			producer = closing->producer;
	bool		repeated = closing->repeated;

	tk_move_slot(closing->checkpoint.end_lsn);
	TK_FAILPOINT(AFTER_SLOT_CONFIRM);

	tk_note_committed(producer, closing->start_ms);
	tk_publish_checkpoint(&closing->checkpoint);
	tk_move_checkpoint(&closing->checkpoint, TK_CHECKPOINT_NONE);
	end_closing();
	(void) tk_publish_visible();

	/* The request that got no answer may still come, and would end the next transaction of this epoch. */
	if (repeated)
		tk_renew_producer(producer);
}

void
tk_mark_committed(void)
{
	TK_FAILPOINT(BEFORE_MARK);
	tk_catalog_mark(tk_current_checkpoint->id - 1, queue.committed_at);
	queue.committed_at = 0;
	TK_FAILPOINT(AFTER_MARK);
}

/* ----------------------------------------------------------------
 * All closing checkpoints
 * ----------------------------------------------------------------
 */

/* Has the broker all records of the newest? */
static bool
newest_acknowledged(bool look)
{
	TkClosing  *newest;

	if (queue.n == 0)
		return true;
	newest = &queue.checkpoints[queue.n - 1];
	if (newest->checkpoint.state == TK_CHECKPOINT_TRIGGERED && task_done(newest, TK_PRODUCER_FLUSH, look))
		flushed(newest);
	return newest->checkpoint.state != TK_CHECKPOINT_TRIGGERED;
}

bool
tk_may_send(void)
{
	return newest_acknowledged(false);
}

static void
await_acknowledged(void)
{
	while (!newest_acknowledged(true))
	{
		tk_check_interrupts();
		tk_await(TK_WAIT_NOTHING, TK_TASK_SLICE_MS);
	}
}

/* Takes the closing checkpoints on as far as they go without waiting. */
static void
advance(bool look)
{
	while (queue.n > 0)
	{
		TkClosing  *oldest = &queue.checkpoints[0];

		(void) newest_acknowledged(look);
		if (oldest->checkpoint.state == TK_CHECKPOINT_ACKNOWLEDGED)
		{
			tk_append_all();	/* what has gathered is on its way while the row is written */
			prepare(oldest);
			TK_FAILPOINT(BEFORE_KAFKA_COMMIT);
			begin_task(oldest, TK_PRODUCER_COMMIT);
		}
		if (oldest->checkpoint.state == TK_CHECKPOINT_PREPARED && task_done(oldest, TK_PRODUCER_COMMIT, look))
			committed(oldest);
		if (oldest->checkpoint.state != TK_CHECKPOINT_COMMITTED)
			return;
		confirm(oldest);
	}
}

void
tk_step_closing(void)
{
	advance(false);
}

void
tk_advance_closing(int most, bool prepared)
{
	for (;;)
	{
		advance(true);
		if (queue.n <= most &&
			(!prepared || queue.n == 0 || queue.checkpoints[0].checkpoint.state >= TK_CHECKPOINT_PREPARED))
			return;
		tk_check_interrupts();
		tk_await(TK_WAIT_NOTHING, TK_TASK_SLICE_MS);
	}
}

bool
tk_closing_is_full(void)
{
	return queue.n > tk_pool->size - 2;
}

/* Waits until there is a transactional id for the next checkpoint. */
static void
await_free_id(void)
{
	advance(true);
	if (!tk_closing_is_full())
		return;
	tk_stats_pool_wait();
	while (tk_closing_is_full())
	{
		tk_check_interrupts();
		tk_sleep(TK_TASK_SLICE_MS, TK_WAIT_TRANSACTIONAL_ID);
		advance(true);
	}
}

void
tk_note_uncovered(void)
{
	if (queue.pace.uncovered_us == 0)
		queue.pace.uncovered_us = tk_now_us();
}

/*
 * A checkpoint is triggered, so from now on the interval counts.  A snapshot uses all the CPU time that it gets.  If that
 * were charged to the checkpoints, each commit would wait for the longest interval.
 */
static void
begin_interval(void)
{
	int64_t		now = tk_now_us();
	int64_t		cpu_us = tk_cpu_us();
	bool		copies = tk_current_checkpoint->horizon != 0;
	int64_t		copy_us = tk_copy_interval(&queue.pace, now, tk_pipeline->transaction_timeout * INT64_C(1000) / 8);

	queue.copy_interval_us = copies ? copy_us : 0;
	queue.interval_us = tk_checkpoint_interval(&tk_pipeline->policy, &queue.owed_us, now - queue.last_triggered_us,
											   copies ? 0 : cpu_us - queue.cpu_us, tk_current_checkpoint->transactions,
											   tk_pipeline->policy.adapts ? tk_cpu_pressure() : 0);
	queue.cpu_us = cpu_us;
	queue.last_triggered_us = now;
}

void
tk_trigger_checkpoint(uint64_t read_lsn, bool dry)
{
	TkClosing  *closing;
	int64_t		triggered_at;

	/* The next checkpoint needs an id; and this one's records go behind those of the one before. */
	await_free_id();
	await_acknowledged();

	/* 1: the checkpoint has nothing but whole transactions up to its end_lsn. */
	begin_interval();
	triggered_at = tk_timestamp();
	if (tk_current_checkpoint->horizon > queue.horizon)
		queue.horizon = tk_current_checkpoint->horizon;
	tk_close_checkpoint(read_lsn);
	(void) tk_plan_watermark(false);
	TK_FAILPOINT(CHECKPOINT_TRIGGERED);

	/* 2: a crash here, or before, leaves an open Kafka transaction, which the next start aborts. */
	tk_append_all();
	tk_append_progress(tk_current_checkpoint->id, false);
	TK_FAILPOINT(AFTER_PROGRESS_APPEND);

	closing = begin_closing(tk_pipeline->checkpoint_timeout);
	closing->checkpoint = tk_take_checkpoint();
	closing->triggered_at = triggered_at;
	tk_seek_next_proof();
	if (dry && flush_here(closing))
		flushed(closing);
	else
		begin_task(closing, TK_PRODUCER_FLUSH);
	advance(false);
}

/* ----------------------------------------------------------------
 * The records of the open checkpoint
 *
 * They may be sent once the broker has all of the checkpoint before.
 * ----------------------------------------------------------------
 */

/* Notices in a long transaction that Kafka has committed the oldest checkpoint. */
static void
tend_closing(void)
{
	TkClosing  *oldest = &queue.checkpoints[0];

	if (queue.n > 0 && oldest->checkpoint.state == TK_CHECKPOINT_PREPARED &&
		task_done(oldest, TK_PRODUCER_COMMIT, false))
		committed(oldest);
}

static void
send_records(bool keep_last)
{
	if (!tk_send_gathered(keep_last))
		return;
	tend_closing();
	tk_check_interrupts();
}

void
tk_hold_records(bool hold)
{
	holding = hold;
	tk_note_locks(hold);
}

void
tk_send_or_hold(bool keep_last)
{
	/* Only so many suspects are remembered, so they don't wait. */
	if (holding && tk_append_suspects() == 0 && tk_append_buffer()->len < HOLD_MOST)
		return;
	if (!newest_acknowledged(false))
	{
		if (!tk_is_too_much())
			return;
		await_acknowledged();
	}
	send_records(keep_last);
}

void
tk_append_all(void)
{
	if (newest_acknowledged(false))
		send_records(false);
}

/* A closing checkpoint's producer may be in use by its thread. */
void
tk_poll_producers(void)
{
	for (int i = 0; i < tk_pool->size; i++)
	{
		bool		closing = false;

		for (int j = 0; j < queue.n; j++)
			closing |= queue.checkpoints[j].producer == i;
		if (!closing)
			tk_producer_poll(tk_pool->producers[i], 0);
	}
	tk_note_queue();
}

/* ----------------------------------------------------------------
 * When something has gone wrong
 * ----------------------------------------------------------------
 */

const TkCheckpoint *
tk_find_outlived(int64_t since)
{
	const TkClosing *oldest = queue.n > 0 ? &queue.checkpoints[0] : NULL;
	int64_t		opened = oldest != NULL ? oldest->opened_us : tk_pool->opened_us;

	if ((oldest == NULL && !tk_pool->open) || opened < since ||
		tk_now_us() - opened < (int64_t) tk_pipeline->transaction_timeout * 1000)
		return NULL;
	return oldest != NULL ? &oldest->checkpoint : tk_current_checkpoint;
}

/* Returns the checkpoint whose records the producer has, or NULL. */
static const TkCheckpoint *
checkpoint_of(int producer)
{
	for (int i = 0; i < queue.n; i++)
		if (queue.checkpoints[i].producer == producer)
			return &queue.checkpoints[i].checkpoint;
	return producer == tk_pool->current ? tk_current_checkpoint : NULL;
}

bool
tk_find_refused(uint64_t *start_lsn, int64_t *first, int64_t *last)
{
	for (int i = 0; i < tk_pool->size; i++)
	{
		const TkCheckpoint *checkpoint = checkpoint_of(i);

		if (tk_pool->producers[i] == NULL || checkpoint == NULL ||
			!tk_producer_refused(tk_pool->producers[i], first, last))
			continue;
		*start_lsn = checkpoint->start_lsn;

		/* Existing rows are among its records, and the next start will copy others. */
		if (checkpoint->horizon != 0)
			*first = 1;
		return true;
	}
	return false;
}

/*
 * An open transaction is aborted through the handle that opened it.  One that is
 * prepared may be committed already: recovery finds that out.
 */
void
tk_abandon_transactions(int abort_ms)
{
	for (int i = 0; i < tk_pool->size; i++)
	{
		bool		abort_open = tk_pool->open && i == tk_pool->current;

		for (int j = 0; j < queue.n; j++)
			if (i == queue.checkpoints[j].producer)
				abort_open = queue.checkpoints[j].checkpoint.state < TK_CHECKPOINT_PREPARED;
		tk_pool_destroy(i, abort_open ? abort_ms : 0);
	}
	tk_visible_end();
}
