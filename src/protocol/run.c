/*
 * run.c
 *	  The main loop of a pipeline: reads the WAL, and decides when to take a
 *	  checkpoint.
 *
 * The way of a checkpoint from there to the slot is in closing.c.
 */

#include "protocol/closing.h"
#include "protocol/idle.h"
#include "protocol/outside.h"
#include "protocol/repair_requests.h"
#include "protocol/run.h"
#include "protocol/start.h"
#include "protocol/visible.h"
#include "protocol/watermarks.h"

/*
 * Above this much data of transactions that haven't ended a large one may follow.
 * Nothing can be prepared while a transaction is decoded, so the closing
 * checkpoint is prepared first.
 */
#define LARGE_HELD ((size_t) 1024 * 1024)

/* When the process is told to end, how long it waits for a commit that is under way, and how often it looks */
#define DYING_PATIENCE_US INT64_C(500000)
#define DYING_POLL_MS 50

/* How long the worker sleeps if no commit wakes it */
#define IDLE_MS 1000

/* How long it sleeps before it asks again whether markers are written */
#define MARKERS_MS 1

/*
 * Nobody signals that WAL was flushed, here or on a standby, so the worker polls.  A standby that answers does so soon.  If
 * it doesn't, the worker polls less and less often.
 */
#define UNFLUSHED_MS 10
#define STANDBY_MS 50

/* How long it sleeps at most while the server is shut down: nobody tells when the last client is gone */
#define LAST_CALL_MS 5

/* How long it sleeps at most without listening to commits */
#define NAP_MS 100

/* How long it sleeps while a checkpoint waits for the flush of the WAL that copied rows rely on */
#define UNCOVERED_MS 2

/*
 * While existing rows are copied, a checkpoint without anything else stays open so long, because nobody waits for it.
 * The first transaction that joins it closes it after tk_copy_interval(), and by then the brokers have most of its
 * records.  With a short transaction_timeout it is a quarter of that.
 */
#define COPY_INTERVAL_US INT64_C(1000000)

static struct
{
	uint64_t	dry_limit;		/* all WAL up to here was read */
	int64_t		dry_at;			/* that WAL has everything that had committed at this time */
	int64_t		reading_us;		/* when the reader went on after it had run dry; TK_DRY: it hasn't yet */
	uint64_t	slot_wanted;	/* somebody waits for the slot to come up to here; 0: nobody does */
	bool		uncovered;		/* the open checkpoint is due once the reader has passed what was copied into it */
	uint64_t	standby_limit;	/* standbys have the WAL up to here … */
	long		standby_ms;		/* … and this is how long the worker has slept since then, at a time */
}			loop;

/* Does somebody wait in kafka.checkpoint() for what has been read up to here? */
static bool
checkpoint_wanted(uint64_t position)
{
	uint64_t	wanted = tk_position(TK_POSITION_WANTED);

	return wanted > tk_position(TK_POSITION_COVERED) && position >= wanted;
}

/*
 * Has the reader passed what the rows rely on that were copied into the open
 * checkpoint?  It must also have passed the end of the checkpoint before: one that
 * ended where another one does would look committed as soon as that one is.
 */
static bool
is_covered(const TkCheckpoint *checkpoint)
{
	uint64_t	position = tk_wal_position();

	return checkpoint->horizon == 0 ||
		((position >= checkpoint->horizon || loop.dry_limit >= checkpoint->horizon) && position > checkpoint->start_lsn);
}

/* When the open checkpoint is to be closed */
static TkCheckpointPolicy
current_policy(void)
{
	TkCheckpointPolicy policy = tk_pipeline->policy;
	int64_t		copy_us = tk_pipeline->transaction_timeout * INT64_C(1000) / 4;

	policy.backlog_us = policy.interval_us;
	policy.interval_us = tk_closing->interval_us;
	if (copy_us > COPY_INTERVAL_US)
		copy_us = COPY_INTERVAL_US;
	if (tk_current_checkpoint->transactions > 0 || copy_us < tk_closing->copy_interval_us)
		copy_us = tk_closing->copy_interval_us;
	if (policy.interval_us < copy_us && tk_is_copying())
		policy.interval_us = copy_us;
	return policy;
}

/* Shall the open checkpoint be closed now?  dry: all WAL that may be read was read. */
static bool
checkpoint_due(bool dry, bool wanted)
{
	TkCheckpointPolicy policy = current_policy();

	loop.uncovered = false;
	if (tk_is_keeping_gathered())
		return false;
	if (!tk_checkpoint_due(tk_current_checkpoint, &policy, tk_closing->last_triggered_us, tk_now_us(),
						   dry ? TK_DRY : loop.reading_us, wanted, tk_closing_is_full()))
		return false;
	if (is_covered(tk_current_checkpoint))
		return true;
	loop.uncovered = true;
	tk_note_uncovered();
	tk_flush_wal(tk_current_checkpoint->horizon);	/* an asynchronous commit would take its time */
	return false;
}

/*
 * Decodes the WAL up to "limit", and takes the checkpoints that come due on the
 * way.  Returns true when the reader has run dry, and false when something else
 * wants attention.
 */
static bool
read_until_dry(uint64_t limit)
{
	if (loop.reading_us == TK_DRY)
		loop.reading_us = tk_now_us();
	for (;;)
	{
		/* Look before anything is read: what commits after a changed definition goes by the new one. */
		if (tk_is_called())
			return false;
		if (tk_closing->n > 0)
		{
			if (tk_wal_held() > LARGE_HELD)
				tk_advance_closing(1, true);
			else
				tk_step_closing();
		}
		if (!tk_read_wal(limit))
			break;
		if (tk_is_at_boundary())
		{
			if (checkpoint_due(false, checkpoint_wanted(tk_wal_position())))
				tk_trigger_checkpoint(tk_wal_position(), false);
			if (tk_has_chores())
				return false;
		}
	}
	loop.reading_us = TK_DRY;
	return true;
}

/* Returns how long the worker may sleep, in ms, if no commit wakes it.  *awaited: what for. */
static long
sleep_ms(uint64_t limit, TkWaitKind *awaited)
{
	long		timeout = IDLE_MS;

	*awaited = tk_unread_commits(limit);
	if (*awaited == TK_WAIT_WAL_FLUSH)
		timeout = UNFLUSHED_MS;
	else if (*awaited == TK_WAIT_STANDBY)
	{
		loop.standby_ms = limit != loop.standby_limit ? 1 : loop.standby_ms < STANDBY_MS / 2 ? 2 * loop.standby_ms : STANDBY_MS;
		loop.standby_limit = limit;
		timeout = loop.standby_ms;
	}

	/* With as many checkpoints on their way as may be, the next one waits until one ends. */
	if (!tk_closing_is_full() && !tk_is_keeping_gathered())
	{
		TkCheckpointPolicy policy = current_policy();
		int64_t		delay = tk_checkpoint_delay(tk_current_checkpoint, &policy, tk_closing->last_triggered_us, tk_now_us());

		if (delay >= 0 && (delay + 999) / 1000 < timeout)
			timeout = (long) ((delay + 999) / 1000);
	}
	return timeout;
}

static void
sleep_until_commit(uint64_t limit, long most)
{
	int64_t		last = tk_closing->last_triggered_us;
	int64_t		nap = last == 0 ? 0 : (last + tk_closing->interval_us - tk_now_us()) / 1000;

	tk_begin_ahead();

	/*
	 * What commits now can't be sent before the interval is over.  Reading all of it at once then costs a
	 * fraction of the CPU.
	 */
	if (nap > 0)
	{
		if (most > NAP_MS)
			most = NAP_MS;
		tk_await(TK_WAIT_INTERVAL, nap < most ? (long) nap : most);
		return;
	}

	/* Announce the sleep first, then look again: one or the other notices a commit in between. */
	tk_listen_to_commits(true);
	if (tk_wal_read_limit() <= limit)
	{
		TkWaitKind	awaited;
		long		timeout = sleep_ms(limit, &awaited);

		if (timeout > 0)
			tk_await(awaited, timeout < most ? timeout : most);
	}
	tk_listen_to_commits(false);
}

/* The process was told to end: checkpoints on their way get a moment for that. */
static void
finish_before_death(void)
{
	int64_t		until = tk_now_us() + DYING_PATIENCE_US;

	while (tk_closing->n > 0 && tk_now_us() < until)
	{
		tk_advance_closing(tk_closing->n, false);
		if (tk_closing->n > 0)
			tk_await(TK_WAIT_NOTHING, DYING_POLL_MS);
	}
	if (tk_closing->n > 0)
		tk_check_interrupts();
}

static void
stop_orderly(void)
{
	int64_t		until = tk_now_us() + DYING_PATIENCE_US;

	tk_ignore_interrupts();
	tk_visible_stop();
	while (tk_publish_visible() && tk_now_us() < until)
		tk_await(TK_WAIT_MARKERS, MARKERS_MS);
	TK_FAILPOINT(ORDERLY_STOP);
	tk_settle_stop();
}

void
tk_run(void)
{
	loop.dry_limit = loop.slot_wanted = 0;
	loop.dry_at = 0;
	loop.reading_us = TK_DRY;
	loop.uncovered = false;
	tk_mend_init();
	tk_begin_running();
	for (;;)
	{
		bool		last = tk_is_last_round();
		int64_t		limit_at = tk_timestamp();	/* before the limit is read: what had committed is below it */
		uint64_t	limit = tk_limit_by_hold(tk_wal_read_limit());
		bool		dry = read_until_dry(limit);
		bool		stop;
		bool		asking;
		long		timeout = tk_is_last_call() ? LAST_CALL_MS : IDLE_MS;

		tk_do_chores();
		stop = tk_stop_wanted() || (last && dry && tk_unread_commits(limit) != TK_WAIT_STANDBY);
		if (dry && !tk_is_held())
		{
			loop.dry_limit = limit;
			loop.dry_at = limit_at;
			tk_advance_watermark_time(limit);
		}
		tk_publish_position(TK_POSITION_READ, tk_wal_position());
		tk_advance_closing(stop ? 0 : tk_closing->n, false);
		if (dry || stop)
		{
			uint64_t	position = tk_wal_position();

			if (checkpoint_due(true, stop || checkpoint_wanted(limit) || tk_mend_wants_checkpoint()))
				tk_trigger_checkpoint(dry && limit > position ? limit : position, true);
			else
				tk_append_all();
			if (stop)
				tk_advance_closing(0, false);
			tk_settle_idle(loop.dry_limit, loop.slot_wanted, loop.dry_at);
		}
		loop.slot_wanted = tk_serve_sessions(dry);
		asking = tk_publish_visible();
		if (tk_is_dying())
			finish_before_death();
		else if (stop)
			(void) tk_commit_heartbeat(true);
		if (stop || tk_is_dying())
		{
			stop_orderly();
			return;
		}
		tk_check_interrupts();
		tk_poll_producers();
		tk_serve_server(dry);
		if (!dry)
			continue;

		/* What is copied now would only make the checkpoint wait longer. */
		if (loop.uncovered)
			timeout = UNCOVERED_MS;
		else if (!tk_is_last_call() && (tk_is_mending() ? tk_mend(limit, &timeout) : tk_copy_rows(&timeout)))
			continue;

		/* The waits of a heartbeat may have swallowed a wake-up call, so another round comes before the sleep. */
		if (tk_commit_heartbeat(false))
			continue;
		if (tk_is_idle())
			timeout = tk_ms_until_watermark(timeout);
		if (asking)
			tk_await(TK_WAIT_MARKERS, MARKERS_MS);
		else if (tk_is_held())
			tk_await(TK_WAIT_NOTHING, timeout);
		else
			sleep_until_commit(limit, timeout);
	}
}
