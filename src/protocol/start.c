/*
 * start.c
 *	  Recovery: how a start finds out what Kafka holds, and goes on from there.
 *
 * There is no other way to start than recovery, and no other reaction to an
 * error than to start.  What Kafka holds is read from Kafka.  tk_recover() at the
 * end has the steps in their order; recovery.c has the rules by which steps 1 and 4
 * judge the progress record; src/README says why each step is safe to crash after.
 */

#include <stdio.h>
#include <string.h>

#include "protocol/closing.h"
#include "protocol/idle.h"
#include "protocol/markers.h"
#include "protocol/outside.h"
#include "protocol/patience.h"
#include "protocol/probe.h"
#include "protocol/start.h"
#include "protocol/task.h"
#include "protocol/visible.h"
#include "protocol/watermarks.h"

/* How long one step waits; fencing may have to wait for a transaction that is just being ended. */
#define STEP_PATIENCE_US INT64_C(60000000)

/*
 * How long the coordinator has to say what has become of a prepared transaction,
 * and to commit it; and the pause between two questions
 */
#define REDRIVE_PATIENCE_US INT64_C(20000000)
#define DECIDING_POLL_MS 20

/* Nobody tells when a standby has flushed something. */
#define STANDBY_POLL_MS 20

static struct
{
	bool		has_slot;
	uint64_t	settled_lsn;	/* as tk_pipeline's, or that of a slot that this start has made */
	uint64_t	awaited_lsn;	/* standbys must have the WAL up to here before the start record; 0: they needn't */
	bool		is_moving;		/* Kafka is empty, and the user has allowed the pipeline to begin anew there */
	TkProgressReader *reader;
	TkRpc	   *rpc;

	/* The re-drive */
	bool		redriven;		/* this start has committed a prepared checkpoint's Kafka transaction */
	int64_t		redriven_id;	/* that checkpoint, until its row says so; 0: none */
	char		reason[700];	/* why it hasn't; "": there was no need to */
	bool		judged;			/* the coordinator knew what had become of that transaction */
}			start;

bool
tk_has_slot(void)
{
	return start.has_slot;
}

bool
tk_is_moving(void)
{
	return start.is_moving;
}

int64_t
tk_redriven_checkpoint(void)
{
	return start.redriven_id;
}

void
tk_end_recovery(void)
{
	if (start.reader != NULL)
		(void) tk_progress_reader_destroy(start.reader, TK_EXIT_PATIENCE_MS);
	start.reader = NULL;
	if (start.rpc != NULL)
		tk_rpc_destroy(start.rpc);
	start.rpc = NULL;
}

/* ----------------------------------------------------------------
 * Step 0: the slot
 * ----------------------------------------------------------------
 */

/*
 * The slot is the mutual exclusion of this database's workers.  Returns why it is
 * lost, or NULL.  A crash after it was made, and before the catalog says so,
 * leaves a slot that the next start drops.
 */
static const char *
acquire_slot(void)
{
	const char *problem = NULL;

	if (!start.has_slot || (tk_pipeline->accepting && (tk_slot_problem() != NULL || tk_slot_is_unreadable())))
	{
		uint64_t	position = tk_make_slot();

		TK_FAILPOINT(AFTER_SLOT_CREATE);
		tk_catalog_slot(position);
		start.has_slot = true;
		start.settled_lsn = position;
	}
	else
	{
		problem = tk_slot_problem();
		if (problem == NULL)
			tk_take_slot();
	}
	tk_publish_slot(problem == NULL);
	return problem;
}

/* ----------------------------------------------------------------
 * Step 1: the progress record is read and judged
 * ----------------------------------------------------------------
 */

/* Reads the newest committed progress record.  NULL: there is none. */
static const TkProgress *
read_progress(TkProgress *progress)
{
	const TkPipeline *p = tk_pipeline;
	int64_t		deadline = tk_now_us() + STEP_PATIENCE_US;
	TkKafkaStatus status;
	TkKafkaError error;
	bool		found = false;

	if (start.reader == NULL)
		start.reader = tk_progress_reader_create(p->conf, p->progress_topic, &error);
	if (start.reader == NULL)
		tk_kafka_failed("creating a consumer", &error);
	do
	{
		status = tk_progress_read(start.reader, &tk_kafka_slice, progress, &found, &error);
		if (status != TK_KAFKA_OK && error.cause == TK_CAUSE_NO_TOPIC)
			return NULL;

		/* The newest record can't be read as one of ours. */
		if (status == TK_KAFKA_FATAL && error.cause == TK_CAUSE_OTHER)
		{
			if (p->accepting && p->remembered.started)
				return NULL;
			tk_stop_sticky(TK_STATE_DIVERGED, TK_BECAUSE(PROGRESS_UNREADABLE), "%s", error.message);
		}
	} while (tk_kafka_again(status, &error, deadline, "reading the progress topic"));

	/* An ordinary topic that the option progress_topic names would be closed to everybody else. */
	if (!found && !p->remembered.started && tk_progress_has_strangers(start.reader))
		tk_stop_sticky(TK_STATE_FAILED, TK_BECAUSE(PROGRESS_TOPIC_FOREIGN),
					   "topic \"%s\" can't be its progress topic: it has records that no pipeline has written",
					   p->progress_topic);
	return found ? progress : NULL;
}

/* Returns up to where the slot or the catalog says that nothing is left to send. */
static uint64_t
find_settled_position(void)
{
	return tk_slot_position() > start.settled_lsn ? tk_slot_position() : start.settled_lsn;
}

/* Reads what this server knows, also of the checkpoint of that record (NULL: there is none). */
static void
remember(const TkProgress *progress, TkRemembered *mine, TkCommittables *rows)
{
	tk_catalog_rows(progress != NULL ? progress->checkpoint : 0, rows);
	*mine = tk_pipeline->remembered;
	mine->newest = rows->newest;
	mine->committed = rows->committed;

	/*
	 * Before the first checkpoint there is no row, and the record has the slot's position.  If a shedder had moved the
	 * slot there, a crash may have taken it back.
	 */
	mine->earliest_end = mine->latest_end = rows->held_end;
	if (progress != NULL && progress->checkpoint == 0)
		mine->latest_end = tk_slot_position() != 0 ? find_settled_position() : 0;
}

/*
 * The worker proposes the end of what this server has sent.  But Kafka may have more than that after a promotion, and
 * so may a cluster that the pipeline has left with a prepared checkpoint.
 */
static TkDiagnosis
diagnose_divergence(const TkProgress *progress, const TkRemembered *mine)
{
	uint64_t	fork = progress != NULL && strcmp(progress->uuid, mine->uuid) == 0 ?
	tk_timeline_end(mine, progress->timeline) : 0;

	if (progress != NULL && progress->checkpoint < mine->committed && progress->end_lsn == mine->latest_end &&
		progress->end_lsn > tk_slot_position())
		return TK_BECAUSE(KAFKA_DIFFERS,.position = progress->end_lsn);
	if (fork == 0 || progress->end_lsn < fork)
		return TK_BECAUSE(KAFKA_DIFFERS);
	return TK_BECAUSE(KAFKA_AHEAD,.position = fork);
}

/*
 * accept_position() was called on the old primary.  That may have carried it out, and sent more since.  And whoever
 * has called it has looked at the old primary's slot and WAL, not at this server's.  So the question is asked again.
 */
static void
ask_for_position_again(const TkProgress *progress)
{
	static const char before[] = "kafka.accept_position() was called before this server was promoted, and may have been carried out";
	const TkRemembered *mine = &tk_pipeline->remembered;
	uint64_t	fork;
	uint64_t	held_end;

	if (progress == NULL)
		tk_stop_sticky(TK_STATE_DIVERGED, TK_BECAUSE(POSITION_UNKNOWN),
					   "%s; the progress topic holds no record", before);
	fork = tk_timeline_end(mine, progress->timeline);
	if (fork == 0)
		tk_stop_sticky(TK_STATE_DIVERGED, TK_BECAUSE(POSITION_UNKNOWN),
					   "%s; the progress record was written on timeline %u, which is no ancestor of this server's timeline %u",
					   before, progress->timeline, mine->timeline);
	held_end = progress->end_lsn > fork ? fork : progress->end_lsn;
	tk_stop_sticky(TK_STATE_DIVERGED, TK_BECAUSE(ACCEPTED_ELSEWHERE,.position = held_end),
				   "%s; Kafka has everything up to %X/%0*X%s", before,
				   (unsigned) (held_end >> 32), mine->lsn_width, (unsigned) held_end,
				   progress->end_lsn > held_end ? ", and transactions that this server lacks" : "");
}

/* Applies the rules of recovery.c.  Returns GO or ADOPT; every other verdict ends the start. */
static TkVerdict
judge(const TkProgress *progress, const TkRemembered *mine, bool settled)
{
	char		reason[TK_REASON_MAX];
	TkVerdict	verdict;

	if (tk_pipeline->accepted_elsewhere && settled)
		ask_for_position_again(progress);
	if (tk_pipeline->accepting || tk_pipeline->accepted_elsewhere || (start.is_moving && progress == NULL))
		return TK_VERDICT_GO;
	verdict = tk_judge(progress, mine, settled, reason, sizeof(reason));
	if (verdict == TK_VERDICT_DIVERGED && tk_pipeline->relayed != NULL && progress != NULL)
		tk_pipeline->relayed->is_outrun = progress->checkpoint >= mine->committed ||
			strcmp(progress->uuid, mine->uuid) != 0;
	if (verdict == TK_VERDICT_DIVERGED)
		tk_stop_sticky(TK_STATE_DIVERGED, diagnose_divergence(progress, mine), "%s", reason);
	if (verdict == TK_VERDICT_FENCED)
		tk_stop_sticky(TK_STATE_FENCED, TK_BECAUSE(TAKEN_OVER), "%s", reason);
	return verdict;
}

/* Judges what the record says before any transactional id is touched.  Returns the record; NULL: there is none. */
static const TkProgress *
judge_before_fencing(TkProgress *progress)
{
	TkRemembered mine;
	TkCommittables rows;
	const TkProgress *found = read_progress(progress);

	tk_catalog_begin();
	remember(found, &mine, &rows);
	tk_catalog_commit();
	(void) judge(found, &mine, false);
	TK_FAILPOINT(AFTER_PROGRESS_READ);
	return found;
}

/* A relay's heir probes in its own way, because the relay that it replaces may still answer (worker/successor.c). */
static bool
is_inheriting(void)
{
	return tk_pipeline->accepting && tk_pipeline->relayed != NULL && tk_pipeline->relayed->inherits;
}

/* kafka.accept_position() overrules any record, but no server that still has the pipeline. */
static bool
may_be_copy(const TkProgress *progress)
{
	const TkRemembered *mine = &tk_pipeline->remembered;

	return progress != NULL && !is_inheriting() &&
		(tk_may_be_copy(progress, mine) || (tk_pipeline->accepting && !tk_knows_instance(progress, mine)));
}

/*
 * The pipeline has run, but Kafka shows no record of that.  In an empty cluster the start changes nothing without the
 * user's permission, so a wrong address does no harm.  Step 4 judges any other cluster.
 */
static void
judge_missing_record(const char *lost)
{
	const TkPipeline *p = tk_pipeline;

	if (p->accepting && !tk_is_site_of_last_start(&p->remembered))
		tk_rule_out_instance(p->remembered.instances[1]);
	if (p->accepting || p->accepted_elsewhere || lost != NULL || !tk_is_cluster_empty())
		return;
	if (!p->may_move)
		tk_stop_sticky(TK_STATE_FAILED, TK_BECAUSE(CLUSTER_EMPTY),
					   "the Kafka cluster has neither its position nor any of its records");
	start.is_moving = true;
	snprintf(start.reason, sizeof(start.reason), "the pipeline has moved to another cluster");
}

/*
 * This server runs the pipeline from now on, also while the newest record is still that of an earlier start.  A missing
 * marker may have hidden the last start's record so far.
 */
static void
answer_for_record(const TkProgress *progress)
{
	uint64_t	instances[2] = {progress != NULL ? progress->instance : 0, tk_pipeline->remembered.instances[1]};

	tk_answer_probes(instances);
}

/* ----------------------------------------------------------------
 * Step 2: the re-drive
 * ----------------------------------------------------------------
 */

/*
 * Asks the coordinator what has become of the prepared row's transaction, until
 * that is decided, and returns what is to be done about it.
 */
static TkRedrive
judge_prepared(const TkPrepared *row)
{
	const TkKafkaTransaction *transaction = &row->transaction;
	TkVote		vote = {transaction->described, transaction->producer_id, transaction->epoch, transaction->start_ms};
	uint32_t	timeline = tk_pipeline->remembered.timeline;
	int64_t		deadline = tk_now_us() + REDRIVE_PATIENCE_US;
	TkTransactionDescription found;
	TkKafkaError error;

	for (;;)
	{
		TkKafkaStatus status = tk_rpc_describe(start.rpc, transaction->transactional_id, &tk_kafka_slice, &found, &error);
		TkRedrive	todo = TK_REDRIVE_NOTHING;

		start.judged = status == TK_KAFKA_OK && vote.known && row->timeline == timeline;
		if (status == TK_KAFKA_OK)
			todo = tk_redrive(&vote, row->timeline, timeline, &found, start.reason, sizeof(start.reason));
		else
			snprintf(start.reason, sizeof(start.reason), "the coordinator could not be asked: %s", error.message);
		if (status == TK_KAFKA_OK ? todo != TK_REDRIVE_WAIT : status != TK_KAFKA_RETRY)
			return todo;
		if (tk_now_us() >= deadline)
		{
			if (status == TK_KAFKA_OK)
				snprintf(start.reason, sizeof(start.reason), "the transaction is being ended: %s",
						 tk_transaction_state_name(found.state));
			return TK_REDRIVE_NOTHING;
		}
		if (status == TK_KAFKA_RETRY)
		{
			(void) tk_kafka_again(status, &error, INT64_MAX, "asking about a prepared transaction");
			tk_rpc_resume(start.rpc);
		}
		else
		{
			tk_check_interrupts();
			tk_sleep(DECIDING_POLL_MS, TK_WAIT_REQUEST);
		}
	}
}

/* Commits the transaction.  False: the outcome is not known, or Kafka refuses. */
static bool
commit_prepared(const TkKafkaTransaction *transaction, TkKafkaError *error)
{
	int64_t		deadline = tk_now_us() + REDRIVE_PATIENCE_US;
	TkKafkaStatus status;

	for (;;)
	{
		status = tk_rpc_end(start.rpc, transaction->transactional_id, transaction->producer_id,
							(int16_t) transaction->epoch, true, &tk_kafka_slice, error);
		if (status != TK_KAFKA_RETRY || tk_now_us() >= deadline)
			return status == TK_KAFKA_OK;
		(void) tk_kafka_again(status, error, INT64_MAX, "committing a prepared transaction");
		tk_rpc_resume(start.rpc);
	}
}

/*
 * If the prepared row's Kafka transaction is still open, it is committed over
 * another connection, before step 3 would abort it.  Only a transaction with the
 * same producer id, epoch and start is that one.  This gives no verdict: step 4
 * reads from Kafka what has become of the checkpoint.  Where it can't be done,
 * the range is produced again: slower, and as right.  An EndTxn that is still on
 * its way can't meet a later transaction, because step 3 takes a new epoch.
 */
static void
redrive(const TkProgress *progress)
{
	TkPrepared	row;
	TkKafkaError error;

	if (!tk_catalog_prepared(&row) || (progress != NULL && progress->checkpoint >= row.checkpoint_id))
		return;

	/* The transaction belongs to the former cluster. */
	if (start.is_moving)
		return;

	/* What accept_position() sends anew must not be committed as well: step 3 aborts it. */
	if (tk_pipeline->accepting && tk_pipeline->accept_lsn < row.end_lsn && tk_slot_position() < row.end_lsn)
		return;
	start.rpc = tk_rpc_create(tk_pipeline->conf, &error);
	if (start.rpc == NULL)
	{
		tk_no_redrive(&error);
		snprintf(start.reason, sizeof(start.reason), "%s", error.message);
		return;
	}
	if (judge_prepared(&row) == TK_REDRIVE_COMMIT)
	{
		TK_FAILPOINT(BEFORE_REDRIVE);
		start.redriven = commit_prepared(&row.transaction, &error);
		if (start.redriven)
			start.redriven_id = row.checkpoint_id;
		else
			snprintf(start.reason, sizeof(start.reason), "Kafka did not commit the transaction: %s", error.message);
		TK_FAILPOINT(AFTER_REDRIVE);
	}
	tk_rpc_destroy(start.rpc);
	start.rpc = NULL;
	tk_report_redrive(row.checkpoint_id, start.redriven ? NULL : start.reason);
}

/* ----------------------------------------------------------------
 * Step 3: fencing
 * ----------------------------------------------------------------
 */

/* Takes over an id, unless it is one of the first "done" ids. */
static void
fence(char *const *ids, int done)
{
	TkProducer *other;
	TkKafkaError error;

	for (int i = 0; i < done; i++)
		if (strcmp(ids[i], ids[done]) == 0)
			return;
	other = tk_producer_create(tk_pipeline->conf, ids[done], tk_pipeline->transaction_timeout, &error);
	if (other == NULL)
		tk_kafka_failed("creating a producer", &error);
	tk_take_id(other);
	(void) tk_producer_destroy(other, false, TK_EXIT_PATIENCE_MS);
}

static void
add_ids(char **ids, int *n, const char *prefix, int pool_size)
{
	for (int i = 0; i < pool_size; i++)
	{
		ids[*n] = tk_allocate(TK_TRANSACTIONAL_ID_MAX);
		tk_transactional_id(ids[(*n)++], prefix, i);
	}
}

/*
 * Takes over every transactional id that may have a transaction open: the pool's,
 * and those that rows, the start before or the progress record name.  A crash here
 * has only fenced; the next start does it again.
 */
static void
fence_transactional_ids(const TkProgress *found)
{
	const TkPipeline *p = tk_pipeline;
	char	  **recorded;
	int			nrecorded = tk_catalog_ids(&recorded);
	char	  **ids = tk_allocate((tk_pool->size + nrecorded + p->last_pool_size + TK_POOL_MAX) * sizeof(char *));
	int			n = 0;

	add_ids(ids, &n, p->prefix, tk_pool->size);
	for (int i = 0; i < nrecorded; i++)
		ids[n++] = recorded[i];
	if (p->last_prefix != NULL)
		add_ids(ids, &n, p->last_prefix, p->last_pool_size);
	if (found != NULL)
		add_ids(ids, &n, found->prefix, found->pool_size);

	tk_markers_settle(ids, n, tk_pool->size);
	for (int i = 0; i < tk_pool->size; i++)
		tk_take_id(tk_pool->producers[i]);
	for (int i = tk_pool->size; i < n; i++)
		fence(ids, i);
	TK_FAILPOINT(AFTER_INIT_TRANSACTIONS);
}

/* ----------------------------------------------------------------
 * Step 4: the decision
 * ----------------------------------------------------------------
 */

/* Waits until no transaction is open in the progress topic. */
static void
await_stable_progress(void)
{
	int64_t		deadline = tk_now_us() + STEP_PATIENCE_US;
	TkKafkaStatus status;
	TkKafkaError error;

	do
	{
		status = tk_progress_wait_stable(start.reader, &tk_kafka_slice, &error);
		if (status != TK_KAFKA_OK && error.cause == TK_CAUSE_NO_TOPIC)
			return;
	} while (tk_kafka_again(status, &error, deadline, "waiting for the progress topic's open transactions"));
}

/*
 * The slot is never moved beyond a position that the catalog had before: the end
 * of a checkpoint, or what an idle pipeline has recorded.  A slot that was made
 * anew stands behind all WAL that there was, so behind every such position.
 * known: the highest one, but for the recorded one.
 *
 * Version 1.0 recorded its position only when it stopped in order.
 */
static void
check_slot_position(uint64_t known)
{
	uint64_t	limit = known > start.settled_lsn ? known : start.settled_lsn;
	uint64_t	position = tk_slot_position();
	int			width = tk_pipeline->remembered.lsn_width;

	if (tk_pipeline->accepting || tk_pipeline->accepted_elsewhere || start.settled_lsn == 0 || position <= limit)
		return;
	tk_stop_sticky(TK_STATE_SLOT_LOST, TK_BECAUSE(SLOT_ADVANCED),
				   "its replication slot stands at %X/%0*X, beyond %X/%0*X, the last position of the pipeline: somebody has advanced it or created it again",
				   (unsigned) (position >> 32), width, (unsigned) position, (unsigned) (limit >> 32), width, (unsigned) limit);
}

/* Reports what has become of the checkpoint that was found prepared (0: there was none). */
static void
report_outcome(int64_t prepared, bool sent_again)
{
	if (prepared != 0)
		tk_stats_resolved(prepared, sent_again ? TK_OUTCOME_REPLAYED :
						  start.redriven ? TK_OUTCOME_REDRIVEN : TK_OUTCOME_ALREADY_COMMITTED);
	if (sent_again && start.judged)
		tk_stats_alarm();
}

/*
 * Does this start use a transactional id that the record doesn't name?  The catalog can't tell, because an earlier
 * start may have stored the ids and ended before the standbys had them.
 */
static bool
has_new_ids(const TkProgress *progress)
{
	return strcmp(progress->prefix, tk_pipeline->prefix) != 0 || progress->pool_size < tk_pool->size;
}

/* Returns up to where the former cluster is known to have everything.  committed: its newest checkpoint. */
static uint64_t
find_sent_position(int64_t committed)
{
	TkCommittables rows;
	uint64_t	position = find_settled_position();

	tk_catalog_rows(committed, &rows);
	return rows.held_end > position ? rows.held_end : position;
}

/*
 * Nobody but this process can write now, so what the progress topic holds is
 * final.  The verdict on the prepared row, what a promoted server adopts, and the
 * two instances that may stand in Kafka from now on are one transaction.  A crash
 * after it finds the older of the two.
 */
static void
decide(void)
{
	TkProgress	progress;
	const TkProgress *found;
	TkRemembered mine;
	TkCommittables rows;
	uint64_t	instances[2];
	uint64_t	committed;
	bool		new_branch;
	bool		moves;
	int64_t		held;
	int64_t		prepared;
	bool		sent_again;
	uint64_t	held_end;

	/* From here on nobody else may write there; what somebody has written before is read now. */
	tk_claim_progress();
	await_stable_progress();
	found = read_progress(&progress);
	TK_FAILPOINT(BEFORE_DECIDE);

	moves = start.is_moving && found == NULL;
	new_branch = found == NULL || found->timeline != tk_pipeline->remembered.timeline || tk_pipeline->accepting;
	instances[0] = found != NULL ? found->instance : 0;
	instances[1] = tk_next_instance(new_branch ? tk_new_branch() : instances[0], instances[0],
									tk_pipeline->remembered.site);
	tk_answer_probes(instances);

	tk_catalog_begin();
	remember(found, &mine, &rows);
	held = found != NULL ? found->checkpoint : 0;
	held_end = found != NULL ? found->end_lsn : tk_slot_position();

	/* First against all rows, since a slot made anew would make Kafka look as if it had lost the newest one. */
	check_slot_position(found != NULL && held_end > rows.end_lsn ? held_end : rows.end_lsn);
	if (judge(found, &mine, true) == TK_VERDICT_ADOPT)
		tk_catalog_adopt(found->checkpoint, found->end_lsn);
	if (moves)
	{
		held = mine.committed;
		held_end = find_sent_position(held);
	}
	check_slot_position(found != NULL || moves ? held_end : 0);
	prepared = mine.newest > mine.committed ? mine.newest : 0;
	tk_catalog_settle(held, start.redriven, start.reason[0] != '\0' ? start.reason : NULL);
	sent_again = prepared > held;
	if (tk_pipeline->accepting || moves)
	{
		/* Above all ids that were ever in use, so that nothing older is taken for newer. */
		held = (held > mine.newest ? held : mine.newest) + 1;
		held_end = moves ? held_end : tk_pipeline->accept_lsn;
		tk_catalog_adopt(held, held_end);
	}
	if (moves)
		tk_catalog_move(held_end);
	tk_catalog_arrange();
	remember(found, &mine, &rows);
	tk_catalog_instances(instances);
	committed = tk_catalog_commit();
	if (new_branch || has_new_ids(found))
		start.awaited_lsn = committed;

	start.redriven_id = 0;
	tk_append_init(instances[1], held + 1, rows.next_attempt, held_end);
	if (found != NULL && strcmp(found->uuid, mine.uuid) == 0)
	{
		TkCopied	copied = {.number = found->snapshot_number,.block = found->snapshot_block};

		memcpy(&copied.events, found->events, sizeof(copied.events));
		tk_append_copied(&copied, 0);
	}
	if (found != NULL && tk_pipeline->relayed != NULL)
	{
		tk_pipeline->relayed->source_lsn = found->source_lsn;
		tk_pipeline->relayed->highest_lsn = found->highest_lsn != 0 ? found->highest_lsn : found->end_lsn;
	}
	tk_publish_held(held);
	report_outcome(prepared, sent_again);
	TK_FAILPOINT(AFTER_DECIDE);
}

/* ----------------------------------------------------------------
 * Step 5: the start record
 * ----------------------------------------------------------------
 */

/* Returns where decoding begins: nothing of before is left to send, or accept_position() has given it up. */
static uint64_t
start_position(void)
{
	uint64_t	position = tk_current_checkpoint->end_lsn;

	if (position < tk_slot_position())
		position = tk_slot_position();
	if (position < start.settled_lsn && !tk_pipeline->accepting)
		position = start.settled_lsn;
	return position;
}

/*
 * A standby that is promoted next must know the branch of this instance, or it would take the start record for that of
 * a stranger.  It must also know the transactional ids, or it would neither fence them nor write their missing markers.
 * Synchronous standbys, those of synchronized_standby_slots and those of the option standby_confirms are waited for.
 * After a failover these settings may name standbys that are gone, until somebody corrects them.
 */
static void
await_standbys(void)
{
	if (tk_wal_read_limit() < start.awaited_lsn)
		tk_report_standby_wait();
	while (tk_wal_read_limit() < start.awaited_lsn)
	{
		tk_check_interrupts();
		tk_follow_reload();
		if (tk_stop_wanted())
			tk_stop_waiting("waiting for standbys", 0);
		tk_sleep(STANDBY_POLL_MS, TK_WAIT_STANDBY);
	}
}

/*
 * Says in Kafka that this instance runs.  A crash before the catalog says that the
 * pipeline has started is harmless: the record stands, and an empty topic would not be held
 * against the next start.
 */
static void
write_start_record(uint64_t position)
{
	await_standbys();
	tk_commit_start_record();
	tk_idle_init(position, tk_catalog_started(position));
	TK_FAILPOINT(AFTER_STARTED);
}

void
tk_recover(void)
{
	TkProgress	progress;
	const TkProgress *found;
	const char *lost;
	uint64_t	position;

	memset(&start, 0, sizeof(start));
	start.has_slot = tk_pipeline->slot_created && !tk_pipeline->slot_left_behind;
	start.settled_lsn = tk_pipeline->settled_lsn;
	tk_patience_init();
	tk_closing_init();
	tk_visible_init();
	tk_probes_init();
	TK_FAILPOINT(RECOVERY_START);

	lost = acquire_slot();		/* 0 */
	if (is_inheriting())
		tk_await_inheritance();
	if (tk_pipeline->dumped_topic != NULL)
		tk_rule_out_dumped_original();
	tk_pool_create();
	tk_check_progress_topic();
	found = judge_before_fencing(&progress);	/* 1 */
	if (may_be_copy(found))
		found = tk_rule_out_original(&progress, judge_before_fencing, lost);
	if (found == NULL && tk_pipeline->remembered.started)
		judge_missing_record(lost);
	redrive(found);				/* 2 */
	if (lost != NULL)
		tk_stop_sticky(TK_STATE_SLOT_LOST, TK_BECAUSE(SLOT_GONE), "%s", lost);
	answer_for_record(found);
	fence_transactional_ids(found); /* 3 */
	decide();					/* 4 */
	tk_markers_settled(tk_current_checkpoint->id);
	tk_watermarks_init();
	position = start_position();
	tk_begin_stream(position);
	write_start_record(position);	/* 5 */
	tk_end_recovery();			/* nothing more to recover */
	tk_begin_decoding(position);
	tk_stats_restored(tk_current_checkpoint->id - 1, tk_current_checkpoint->end_lsn);
}
