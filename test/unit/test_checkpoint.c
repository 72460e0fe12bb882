/*
 * test_checkpoint.c
 *	  Tests which state may follow which, and when a checkpoint is taken.
 */
#include "protocol/checkpoint.h"
#include "unit.h"

#define MS INT64_C(1000)
#define SECOND INT64_C(1000000)

/* A clock value as on a server that has been running for a while */
#define NOW (INT64_C(1000) * SECOND)

/* There has been WAL to read for a long time. */
#define BEHIND 0

/*
 * The legal moves, written by hand a second time.  Rows are "from" and columns
 * are "to", both in the order none, open, triggered, acknowledged, prepared,
 * committed.
 */
static const char *const legal_moves[TK_CHECKPOINT_STATES] = {
	[TK_CHECKPOINT_NONE] = ".x....",
	[TK_CHECKPOINT_OPEN] = "..x...",
	[TK_CHECKPOINT_TRIGGERED] = "...x..",
	[TK_CHECKPOINT_ACKNOWLEDGED] = "....x.",
	[TK_CHECKPOINT_PREPARED] = ".....x",
	[TK_CHECKPOINT_COMMITTED] = "x....."
};

static void
every_move_is_legal_or_refused_without_a_trace(void)
{
	for (int from = 0; from < TK_CHECKPOINT_STATES; from++)
		for (int to = 0; to < TK_CHECKPOINT_STATES; to++)
		{
			TkCheckpoint checkpoint = {0};
			TkCheckpoint before;
			bool		legal = legal_moves[from][to] == 'x';
			bool		moved;

			checkpoint.state = (TkCheckpointState) from;
			checkpoint.id = 7;
			before = checkpoint;
			moved = tk_checkpoint_move(&checkpoint, (TkCheckpointState) to, NOW);
			if (!CHECK_INT(moved, legal))
				printf("\tfrom %s to %s\n", tk_checkpoint_state_name((TkCheckpointState) from),
					   tk_checkpoint_state_name((TkCheckpointState) to));
			CHECK_INT(checkpoint.state, legal ? to : from);
			CHECK_INT(checkpoint.id, 7);
			if (!moved)
				CHECK(memcmp(&checkpoint, &before, sizeof(before)) == 0);
		}
}

static void
a_checkpoint_goes_through_all_steps_and_notes_when(void)
{
	TkCheckpoint checkpoint = {0};

	checkpoint.id = 5;
	checkpoint.start_lsn = 100;
	CHECK(tk_checkpoint_move(&checkpoint, TK_CHECKPOINT_OPEN, NOW + 1));
	checkpoint.end_lsn = 200;
	checkpoint.read_lsn = 250;
	checkpoint.transactions = 3;
	checkpoint.records = 10;
	checkpoint.bytes = 1000;
	CHECK(tk_checkpoint_move(&checkpoint, TK_CHECKPOINT_TRIGGERED, NOW + 2));
	CHECK(tk_checkpoint_move(&checkpoint, TK_CHECKPOINT_ACKNOWLEDGED, NOW + 3));
	CHECK(tk_checkpoint_move(&checkpoint, TK_CHECKPOINT_PREPARED, NOW + 4));
	CHECK(tk_checkpoint_move(&checkpoint, TK_CHECKPOINT_COMMITTED, NOW + 5));
	CHECK_INT(checkpoint.first_record_us, NOW + 1);
	CHECK_INT(checkpoint.triggered_us, NOW + 2);
	CHECK_INT(checkpoint.acknowledged_us, NOW + 3);
	CHECK_INT(checkpoint.prepared_us, NOW + 4);
	CHECK_INT(checkpoint.committed_us, NOW + 5);

	/* the next checkpoint is empty and begins where this one ended */
	tk_checkpoint_next(&checkpoint);
	CHECK_INT(checkpoint.state, TK_CHECKPOINT_NONE);
	CHECK_INT(checkpoint.id, 6);
	CHECK_INT(checkpoint.start_lsn, 200);
	CHECK_INT(checkpoint.end_lsn, 200);
	CHECK_INT(checkpoint.transactions, 0);
	CHECK_INT(checkpoint.records, 0);
	CHECK_INT(checkpoint.bytes, 0);
	CHECK_INT(checkpoint.first_record_us, 0);
	CHECK_INT(checkpoint.committed_us, 0);
}

static void
states_have_names(void)
{
	CHECK_STR(tk_checkpoint_state_name(TK_CHECKPOINT_NONE), "none");
	CHECK_STR(tk_checkpoint_state_name(TK_CHECKPOINT_OPEN), "open");
	CHECK_STR(tk_checkpoint_state_name(TK_CHECKPOINT_TRIGGERED), "triggered");
	CHECK_STR(tk_checkpoint_state_name(TK_CHECKPOINT_ACKNOWLEDGED), "acknowledged");
	CHECK_STR(tk_checkpoint_state_name(TK_CHECKPOINT_PREPARED), "prepared");
	CHECK_STR(tk_checkpoint_state_name(TK_CHECKPOINT_COMMITTED), "committed");
}

static const TkCheckpointPolicy usual = {.interval_us = 100 * MS,.max_records = 1000,.max_bytes = 1000000};

/* Returns a checkpoint with a few records that has been open since "since". */
static TkCheckpoint
open_since(int64_t since)
{
	TkCheckpoint checkpoint = {0};

	checkpoint.id = 1;
	tk_checkpoint_move(&checkpoint, TK_CHECKPOINT_OPEN, since);
	checkpoint.records = 3;
	checkpoint.bytes = 300;
	return checkpoint;
}

static void
only_an_open_checkpoint_comes_due(void)
{
	TkCheckpoint checkpoint = open_since(NOW);

	for (int state = 0; state < TK_CHECKPOINT_STATES; state++)
	{
		bool		open = state == TK_CHECKPOINT_OPEN;

		checkpoint.state = (TkCheckpointState) state;
		checkpoint.records = 5000;
		CHECK_INT(tk_checkpoint_due(&checkpoint, &usual, 0, NOW + SECOND, TK_DRY, true, false), open);
		CHECK_INT(tk_checkpoint_due(&checkpoint, &usual, 0, NOW + SECOND, BEHIND, false, false), open);
		CHECK_INT(tk_checkpoint_delay(&checkpoint, &usual, NOW, NOW), open ? 100 * MS : -1);
	}
}

static void
a_lone_commit_is_sent_at_once(void)
{
	TkCheckpoint checkpoint = open_since(NOW);

	/* the first checkpoint of all */
	CHECK(tk_checkpoint_due(&checkpoint, &usual, 0, NOW, TK_DRY, false, false));
	CHECK_INT(tk_checkpoint_delay(&checkpoint, &usual, 0, NOW), 0);

	/* the previous checkpoint was an interval ago, so this one needs no delay */
	CHECK(tk_checkpoint_due(&checkpoint, &usual, NOW - 100 * MS, NOW, TK_DRY, false, false));
	CHECK_INT(tk_checkpoint_delay(&checkpoint, &usual, NOW - 100 * MS, NOW), 0);
	CHECK_INT(tk_checkpoint_delay(&checkpoint, &usual, NOW - SECOND, NOW), 0);
}

static void
commits_in_quick_succession_wait_for_the_interval(void)
{
	TkCheckpoint checkpoint = open_since(NOW);

	CHECK(!tk_checkpoint_due(&checkpoint, &usual, NOW - 1, NOW, TK_DRY, false, false));
	CHECK_INT(tk_checkpoint_delay(&checkpoint, &usual, NOW - 1, NOW), 100 * MS - 1);
	CHECK(!tk_checkpoint_due(&checkpoint, &usual, NOW - 1, NOW + 100 * MS - 2, TK_DRY, false, false));
	CHECK_INT(tk_checkpoint_delay(&checkpoint, &usual, NOW - 1, NOW + 100 * MS - 2), 1);
	CHECK(tk_checkpoint_due(&checkpoint, &usual, NOW - 1, NOW + 100 * MS - 1, TK_DRY, false, false));
	CHECK_INT(tk_checkpoint_delay(&checkpoint, &usual, NOW - 1, NOW + 100 * MS - 1), 0);
}

static void
a_stream_that_never_runs_dry_is_cut_an_interval_after_its_first_record(void)
{
	TkCheckpoint checkpoint = open_since(NOW);

	CHECK(!tk_checkpoint_due(&checkpoint, &usual, NOW - SECOND, NOW, BEHIND, false, false));
	CHECK(!tk_checkpoint_due(&checkpoint, &usual, NOW - SECOND, NOW + 100 * MS - 1, BEHIND, false, false));
	CHECK(tk_checkpoint_due(&checkpoint, &usual, NOW - SECOND, NOW + 100 * MS, BEHIND, false, false));

	/* the same for the first checkpoint of all, before which none was triggered */
	CHECK(!tk_checkpoint_due(&checkpoint, &usual, 0, NOW + 100 * MS - 1, BEHIND, false, false));
	CHECK(tk_checkpoint_due(&checkpoint, &usual, 0, NOW + 100 * MS, BEHIND, false, false));

	/* but not before the interval has passed */
	CHECK(!tk_checkpoint_due(&checkpoint, &usual, NOW + 50 * MS, NOW + 120 * MS, BEHIND, false, false));
	CHECK(tk_checkpoint_due(&checkpoint, &usual, NOW + 50 * MS, NOW + 150 * MS, BEHIND, false, false));
}

/*
 * Simulates a steady stream with a transaction each ms for 10 s. It makes at
 * most one checkpoint in each interval.
 */
static void
a_busy_stream_makes_at_most_one_checkpoint_an_interval(void)
{
	for (int dry_every = 0; dry_every <= 10; dry_every += 5)	/* 0: never */
	{
		TkCheckpoint checkpoint = {0};
		int64_t		last = 0;
		int			taken = 0;

		for (int64_t ms = 0; ms < 10000; ms++)
		{
			int64_t		now = NOW + ms * MS;
			bool		dry = dry_every > 0 && ms % dry_every == 0;

			if (checkpoint.state == TK_CHECKPOINT_NONE)
				tk_checkpoint_move(&checkpoint, TK_CHECKPOINT_OPEN, now);
			checkpoint.records++;
			if (tk_checkpoint_due(&checkpoint, &usual, last, now, dry ? TK_DRY : BEHIND, false, false))
			{
				CHECK(last == 0 || now - last >= 100 * MS);
				last = now;
				taken++;
				tk_checkpoint_move(&checkpoint, TK_CHECKPOINT_TRIGGERED, now);
				tk_checkpoint_move(&checkpoint, TK_CHECKPOINT_ACKNOWLEDGED, now);
				tk_checkpoint_move(&checkpoint, TK_CHECKPOINT_PREPARED, now);
				tk_checkpoint_move(&checkpoint, TK_CHECKPOINT_COMMITTED, now);
				tk_checkpoint_next(&checkpoint);
			}
		}

		/*
		 * Checkpoints are triggered at ms 100, 201, and so on, each opened a ms after the previous one; or when
		 * all WAL is read.
		 */
		CHECK_INT(taken, dry_every == 0 ? 99 : 100);
	}
}

static void
a_large_checkpoint_is_closed_early(void)
{
	TkCheckpoint checkpoint = open_since(NOW);

	checkpoint.records = 999;
	CHECK(!tk_checkpoint_due(&checkpoint, &usual, NOW, NOW, BEHIND, false, false));
	checkpoint.records = 1000;
	CHECK(tk_checkpoint_due(&checkpoint, &usual, NOW, NOW, BEHIND, false, false));

	checkpoint.records = 1;
	checkpoint.bytes = 999999;
	CHECK(!tk_checkpoint_due(&checkpoint, &usual, NOW, NOW, BEHIND, false, false));
	checkpoint.bytes = 1000000;
	CHECK(tk_checkpoint_due(&checkpoint, &usual, NOW, NOW, BEHIND, false, false));
	checkpoint.bytes = 5000000;
	CHECK(tk_checkpoint_due(&checkpoint, &usual, NOW, NOW, TK_DRY, false, false));
}

static void
a_wanted_checkpoint_does_not_wait_for_the_interval(void)
{
	TkCheckpoint checkpoint = open_since(NOW);

	CHECK(tk_checkpoint_due(&checkpoint, &usual, NOW, NOW, TK_DRY, true, false));
	CHECK(tk_checkpoint_due(&checkpoint, &usual, NOW, NOW, BEHIND, true, false));

	/* without a record there is no checkpoint to take */
	tk_checkpoint_move(&checkpoint, TK_CHECKPOINT_TRIGGERED, NOW);
	CHECK(!tk_checkpoint_due(&checkpoint, &usual, NOW, NOW, TK_DRY, true, false));
}

static void
one_that_has_to_wait_for_another_is_closed_only_when_full(void)
{
	const TkCheckpointPolicy at_once = {.max_records = 1000,.max_bytes = 1000000};
	TkCheckpoint checkpoint = open_since(NOW);

	CHECK(!tk_checkpoint_due(&checkpoint, &at_once, 0, NOW + SECOND, TK_DRY, true, true));
	checkpoint.records = 1000;
	CHECK(tk_checkpoint_due(&checkpoint, &at_once, 0, NOW + SECOND, BEHIND, false, true));
}

static void
interval_0_is_as_soon_as_the_one_before_is_done(void)
{
	const TkCheckpointPolicy at_once = {.max_records = 1000,.max_bytes = 1000000};
	TkCheckpoint checkpoint = open_since(NOW);

	CHECK(tk_checkpoint_due(&checkpoint, &at_once, 0, NOW, TK_DRY, false, false));
	CHECK(tk_checkpoint_due(&checkpoint, &at_once, NOW, NOW, TK_DRY, false, false));
	CHECK_INT(tk_checkpoint_delay(&checkpoint, &at_once, NOW, NOW), 0);

	/* A stream without a pause isn't cut after every transaction, but it never waits long. */
	CHECK(!tk_checkpoint_due(&checkpoint, &at_once, NOW - SECOND, NOW, BEHIND, false, false));
	CHECK(tk_checkpoint_due(&checkpoint, &at_once, NOW - SECOND, NOW + 50 * MS, BEHIND, false, false));
	checkpoint.records = 1000;
	CHECK(tk_checkpoint_due(&checkpoint, &at_once, NOW, NOW, BEHIND, false, false));
}

static const TkCheckpointPolicy adapting = {.interval_us = 100 * MS,.adapts = true,.max_records = 1000,.max_bytes = 1000000};

/* Returns the interval that a steady stream of commits settles at.  A checkpoint needs 1.2 ms, a transaction 15 us. */
static int64_t
settled_interval(int64_t commits_per_second, int pressure)
{
	int64_t		gap = SECOND / commits_per_second;
	int64_t		owed = 0;
	int64_t		interval = 0;

	for (int i = 0; i < 1000; i++)
	{
		int64_t		elapsed = interval > gap ? interval : gap;

		interval = tk_checkpoint_interval(&adapting, &owed, elapsed, 1200 + 15 * (elapsed / gap), elapsed / gap,
										  pressure);
	}
	return interval;
}

static void
an_interval_that_adapts_follows_the_load(void)
{
	int64_t		owed = 0;

	CHECK_INT(settled_interval(1, 100), 0);
	CHECK_INT(settled_interval(100, 100), 0);
	CHECK_INT(settled_interval(200, 100), 0);
	CHECK_INT(settled_interval(300, 100), 4 * 1215);
	CHECK(settled_interval(1000, 100) > 5 * MS && settled_interval(1000, 100) < 10 * MS);
	CHECK(settled_interval(2000, 100) > 10 * MS && settled_interval(2000, 100) < 100 * MS);
	CHECK_INT(settled_interval(3000, 100), 100 * MS);

	/* after a pause, although the process has done this and that meanwhile */
	owed = 100 * MS;
	CHECK_INT(tk_checkpoint_interval(&adapting, &owed, 60 * SECOND, 100 * MS, 1, 100), 0);

	/* The pause has earned credit for 25 checkpoints of 1 ms, and no more. */
	for (int i = 0; i < 25; i++)
		CHECK_INT(tk_checkpoint_interval(&adapting, &owed, 0, MS, 1, 100), 0);
	CHECK_INT(tk_checkpoint_interval(&adapting, &owed, 0, MS, 1, 100), 4 * MS);

	/* a stream of large transactions, and the time after it */
	CHECK_INT(tk_checkpoint_interval(&adapting, &owed, 100 * MS, 150 * MS, 1, 100), 100 * MS);
	CHECK_INT(tk_checkpoint_interval(&adapting, &owed, 100 * MS, 400, 1, 100), 1600);

	CHECK_INT(tk_checkpoint_interval(&usual, &owed, SECOND, 400, 1, 100), 100 * MS);
}

static void
nobody_waits_long_while_cores_are_idle(void)
{
	int64_t		owed = 100 * MS;

	CHECK_INT(settled_interval(100, 10), 0);
	CHECK_INT(settled_interval(300, 10), 4 * 1215);
	CHECK_INT(settled_interval(10000, 10), 9 * MS);
	CHECK_INT(settled_interval(10000, 60), 9 * MS);
	CHECK_INT(settled_interval(10000, 64), 45400);
	CHECK_INT(settled_interval(10000, 70), 100 * MS);

	/* The debts of a saturated time end with it, and an explicit interval is what it says. */
	CHECK_INT(tk_checkpoint_interval(&adapting, &owed, 100 * MS, 20 * MS, 100, 30), 9 * MS);
	CHECK_INT(tk_checkpoint_interval(&usual, &owed, 100 * MS, 20 * MS, 100, 30), 100 * MS);
}

static int64_t
interval_with_lag(TkCheckpointPolicy policy, int64_t lag_us, int64_t most_us)
{
	tk_follow_lag(&policy, 60 * SECOND, most_us);	/* an earlier backlog leaves no trace */
	tk_follow_lag(&policy, lag_us, most_us);
	return policy.interval_us;
}

static void
a_pipeline_that_lags_gathers_longer(void)
{
	CHECK_INT(interval_with_lag(adapting, SECOND, 60 * SECOND), 100 * MS);
	CHECK_INT(interval_with_lag(adapting, 3 * SECOND, 60 * SECOND), 300 * MS);
	CHECK_INT(interval_with_lag(adapting, 60 * SECOND, 60 * SECOND), 500 * MS);

	/* a short transaction_timeout, a source whose clock is ahead, and an explicit interval */
	CHECK_INT(interval_with_lag(adapting, 60 * SECOND, 250 * MS), 250 * MS);
	CHECK_INT(interval_with_lag(adapting, -3 * SECOND, 60 * SECOND), 100 * MS);
	CHECK_INT(interval_with_lag(usual, 3 * SECOND, 60 * SECOND), 100 * MS);
}

static void
what_has_committed_during_the_interval_is_in_its_checkpoint(void)
{
	TkCheckpoint checkpoint = open_since(NOW);
	int64_t		end = NOW + 100 * MS;

	CHECK(!tk_checkpoint_due(&checkpoint, &usual, NOW, end + 5 * MS, end, false, false));
	CHECK(tk_checkpoint_due(&checkpoint, &usual, NOW, end + 5 * MS, TK_DRY, false, false));

	/* unless that turns out to be a backlog */
	CHECK(tk_checkpoint_due(&checkpoint, &usual, NOW, end + 20 * MS, end, false, false));
}

static void
a_backlog_has_large_checkpoints_although_cores_are_idle(void)
{
	const TkCheckpointPolicy shortened = {.interval_us = 10 * MS,.backlog_us = 100 * MS,.max_records = 9,.max_bytes = 999};
	TkCheckpoint checkpoint = open_since(NOW);

	CHECK(!tk_checkpoint_due(&checkpoint, &shortened, NOW, NOW + 99 * MS, BEHIND, false, false));
	CHECK(tk_checkpoint_due(&checkpoint, &shortened, NOW, NOW + 100 * MS, BEHIND, false, false));
	CHECK(tk_checkpoint_due(&checkpoint, &shortened, NOW, NOW + 10 * MS, TK_DRY, false, false));
}

/* Lets the pace learn from a checkpoint that a snapshot has shared with the stream. */
static void
learn(TkCopyPace *pace, int64_t flush_us, int64_t commit_us)
{
	TkCheckpoint checkpoint = {
		.transactions = 1,.horizon = 1,.triggered_us = NOW,.acknowledged_us = NOW + flush_us
	};

	tk_adapt_copy_pace(pace, &checkpoint, commit_us);
}

/* Returns the pace that settles with a broker that takes so many records in a round trip. */
static TkCopyPace
settled_pace(int64_t round_trip_us, int64_t records)
{
	TkCopyPace	pace = {0};

	for (int i = 0; i < 100; i++)
		learn(&pace, round_trip_us + round_trip_us * tk_copy_window(&pace, true) / records, round_trip_us);
	return pace;
}

static void
a_snapshot_is_paced_in_round_trips(void)
{
	TkCopyPace	near = settled_pace(MS, 500);
	TkCopyPace	far = settled_pace(60 * MS, 2000);
	TkCopyPace	wide = settled_pace(60 * MS, 50000);
	TkCopyPace	slow = settled_pace(MS, 10);

	CHECK_INT(tk_copy_interval(&near, NOW, 60 * SECOND), 12 * MS);
	CHECK_INT(tk_copy_window(&near, true), 2000);
	CHECK_INT(tk_copy_window(&near, false), 20000);
	CHECK_INT(tk_copy_interval(&far, NOW, 60 * SECOND), 720 * MS);
	CHECK_INT(tk_copy_interval(&far, NOW, 125 * MS), 125 * MS);
	CHECK(tk_copy_window(&far, true) > 7900 && tk_copy_window(&far, true) <= 8000);
	CHECK_INT(tk_copy_window(&wide, true), 20000);
	CHECK_INT(tk_copy_window(&slow, true), 1000);

	/* One late answer changes little. */
	learn(&near, 10 * SECOND, 10 * SECOND);
	CHECK_INT(tk_copy_interval(&near, NOW, 60 * SECOND), 12 * MS);
	CHECK_INT(tk_copy_window(&near, true), 1000);

	/* A busy broker isn't taken for a distant one while it sometimes answers at once. */
	for (int i = 0; i < 100; i++)
	{
		learn(&near, 10 * MS, i % 16 == 0 ? MS : 8 * MS);
		CHECK_INT(tk_copy_interval(&near, NOW, 60 * SECOND), 12 * MS);
	}

	/* The coordinator moves far away. */
	learn(&near, MS, MS);
	for (int i = 0; i < 16; i++)
		learn(&near, 200 * MS, i == 5 ? 60 * MS : 70 * MS);
	CHECK_INT(tk_copy_interval(&near, NOW, 60 * SECOND), 720 * MS);

	/* A broker on the same machine has the least interval. */
	learn(&near, MS, 20);
	CHECK_INT(tk_copy_interval(&near, NOW, 60 * SECOND), 10 * MS);
}

static void
a_snapshot_makes_up_for_a_lag_but_not_for_an_outage(void)
{
	TkCopyPace	pace = settled_pace(MS / 2, 500);

	pace.uncovered_us = NOW;
	CHECK_INT(tk_copy_interval(&pace, NOW + 30 * SECOND, 60 * SECOND), 10 * MS);
	pace.uncovered_us = NOW;
	CHECK_INT(tk_copy_interval(&pace, NOW + 2 * SECOND, 60 * SECOND), 2 * SECOND + 6 * MS);
	CHECK_INT(tk_copy_interval(&pace, NOW + 5 * SECOND, 60 * SECOND), 10 * MS);
}

int
main(void)
{
	every_move_is_legal_or_refused_without_a_trace();
	a_checkpoint_goes_through_all_steps_and_notes_when();
	states_have_names();
	only_an_open_checkpoint_comes_due();
	an_interval_that_adapts_follows_the_load();
	nobody_waits_long_while_cores_are_idle();
	a_pipeline_that_lags_gathers_longer();
	what_has_committed_during_the_interval_is_in_its_checkpoint();
	a_backlog_has_large_checkpoints_although_cores_are_idle();
	a_snapshot_is_paced_in_round_trips();
	a_snapshot_makes_up_for_a_lag_but_not_for_an_outage();
	a_lone_commit_is_sent_at_once();
	commits_in_quick_succession_wait_for_the_interval();
	a_stream_that_never_runs_dry_is_cut_an_interval_after_its_first_record();
	a_busy_stream_makes_at_most_one_checkpoint_an_interval();
	a_large_checkpoint_is_closed_early();
	a_wanted_checkpoint_does_not_wait_for_the_interval();
	one_that_has_to_wait_for_another_is_closed_only_when_full();
	interval_0_is_as_soon_as_the_one_before_is_done();
	return unit_done();
}
