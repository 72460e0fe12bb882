/*
 * checkpoint.c
 *	  The states of a checkpoint, and the policy that decides when to take
 *	  one.
 *
 * A single function changes the state, and only along a table of legal moves.
 * So a mistake in the code that runs the protocol can't change its order
 * (flush before the committable, committable before the Kafka commit, Kafka
 * commit before the slot): the illegal move fails here.  There is no state for
 * a failure, because a failure ends the process, and recovery begins a new
 * checkpoint.
 */

#include <stddef.h>

#include "protocol/checkpoint.h"

/*
 * A checkpoint is closed before all WAL is read only after the reader has been
 * at it for so long.  Otherwise a backlog would have one for each transaction
 * with checkpoint_interval = 0, and with another interval the commits that have
 * come during it would have to wait for the next one.
 */
#define BACKLOG_US 20000

/*
 * With an interval that adapts, the CPU time that the pipeline has used must be paid for with a multiple of elapsed time.
 * A pipeline whose checkpoints have single transactions may use a quarter of a core, which is enough to send each at
 * once.  Many transactions in a checkpoint show a busy server, whose sessions need the CPU and the disk.  So the share
 * shrinks to a twentieth, and a stream that needs more than that for decoding alone has the longest interval.
 */
#define LEAST_MULTIPLE 4
#define MOST_MULTIPLE 20
#define TRANSACTIONS_PER_MULTIPLE 4

/*
 * A wait helps the sessions only if they can use the CPU time that it saves.  So the longest interval is short until
 * they wait for a CPU most of the time, and then grows to that of the policy.  Two cores have these pressures when a
 * quarter and a tenth of their time is idle.
 */
#define SPARE_INTERVAL_US 9000
#define SPARE_PRESSURE 60
#define SATURATED_PRESSURE 70

/*
 * A Kafka transaction costs the broker as much as thousands of records, so fewer of them end a backlog earlier.  The
 * longest interval is this part of the lag, up to a bound.
 */
#define LAG_PARTS 10
#define LAG_INTERVAL_MOST_US 500000

/*
 * A snapshot shares its checkpoints with the stream, so it is paced in round trips to the broker.  It can send nothing for
 * three or four of them in each checkpoint, so the interval is several times that.  A commit waits until the snapshot's
 * records before it are acknowledged, so there are only as many of them as the broker takes in a few round trips.  With a
 * broker nearby the two least times apply.
 */
#define COPY_INTERVAL_TRIPS 12
#define COPY_INTERVAL_LEAST_US 10000
#define COPY_INTERVAL_MOST_US 2000000
#define COPY_FLUSH_TRIPS 5
#define COPY_FLUSH_LEAST_US 5000
#define COPY_WINDOW_LEAST 1000
#define COPY_WINDOW_MOST 20000

/* Shorter ones make no difference. */
#define ROUND_TRIP_LEAST_US 500

/* The estimate of the round trip rises only if so many commits in a row have taken longer. */
#define ROUND_TRIP_COMMITS 16

/* legal[from] has a bit for each state that may follow "from". */
#define BIT(state) (1u << (state))

static const unsigned legal[TK_CHECKPOINT_STATES] = {
	[TK_CHECKPOINT_NONE] = BIT(TK_CHECKPOINT_OPEN),
	[TK_CHECKPOINT_OPEN] = BIT(TK_CHECKPOINT_TRIGGERED),
	[TK_CHECKPOINT_TRIGGERED] = BIT(TK_CHECKPOINT_ACKNOWLEDGED),
	[TK_CHECKPOINT_ACKNOWLEDGED] = BIT(TK_CHECKPOINT_PREPARED),
	[TK_CHECKPOINT_PREPARED] = BIT(TK_CHECKPOINT_COMMITTED),
	[TK_CHECKPOINT_COMMITTED] = BIT(TK_CHECKPOINT_NONE)
};

bool
tk_checkpoint_move(TkCheckpoint *checkpoint, TkCheckpointState to, int64_t now_us)
{
	if ((legal[checkpoint->state] & BIT(to)) == 0)
		return false;
	checkpoint->state = to;
	switch (to)
	{
		case TK_CHECKPOINT_OPEN:
			checkpoint->first_record_us = now_us;
			break;
		case TK_CHECKPOINT_TRIGGERED:
			checkpoint->triggered_us = now_us;
			break;
		case TK_CHECKPOINT_ACKNOWLEDGED:
			checkpoint->acknowledged_us = now_us;
			break;
		case TK_CHECKPOINT_PREPARED:
			checkpoint->prepared_us = now_us;
			break;
		case TK_CHECKPOINT_COMMITTED:
			checkpoint->committed_us = now_us;
			break;
		case TK_CHECKPOINT_NONE:
			break;
	}
	return true;
}

const char *
tk_checkpoint_state_name(TkCheckpointState state)
{
	static const char *const names[TK_CHECKPOINT_STATES] = {
		[TK_CHECKPOINT_NONE] = "none",
		[TK_CHECKPOINT_OPEN] = "open",
		[TK_CHECKPOINT_TRIGGERED] = "triggered",
		[TK_CHECKPOINT_ACKNOWLEDGED] = "acknowledged",
		[TK_CHECKPOINT_PREPARED] = "prepared",
		[TK_CHECKPOINT_COMMITTED] = "committed"
	};

	return names[state];
}

void
tk_checkpoint_next(TkCheckpoint *checkpoint)
{
	TkCheckpoint next = {0};

	next.state = TK_CHECKPOINT_NONE;
	next.id = checkpoint->id + 1;
	next.attempt = 1;
	next.start_lsn = checkpoint->end_lsn;
	next.end_lsn = checkpoint->end_lsn;
	next.copied = checkpoint->copied;
	*checkpoint = next;
}

static int64_t
clamp(int64_t value, int64_t least, int64_t most)
{
	if (value < least)
		value = least;
	return value < most ? value : most;
}

static int64_t
longest_interval(const TkCheckpointPolicy *policy, int pressure)
{
	int64_t		short_us = clamp(SPARE_INTERVAL_US, 0, policy->interval_us);
	int64_t		range = SATURATED_PRESSURE - SPARE_PRESSURE;

	return short_us + (policy->interval_us - short_us) * clamp(pressure - SPARE_PRESSURE, 0, range) / range;
}

int64_t
tk_checkpoint_interval(const TkCheckpointPolicy *policy, int64_t *owed_us, int64_t elapsed_us, int64_t cpu_us,
					   int64_t transactions, int pressure)
{
	int64_t		multiple = clamp(LEAST_MULTIPLE + transactions / TRANSACTIONS_PER_MULTIPLE, 0, MOST_MULTIPLE);

	if (!policy->adapts)
		return policy->interval_us;

	/* Some credit is kept, so that commits which happen to come close together don't wait. */
	*owed_us = clamp(*owed_us + multiple * cpu_us - elapsed_us, -policy->interval_us,
					 longest_interval(policy, pressure));
	return *owed_us > 0 ? *owed_us : 0;
}

void
tk_follow_lag(TkCheckpointPolicy *policy, int64_t lag_us, int64_t most_us)
{
	if (policy->adapts)
		policy->interval_us = clamp(clamp(lag_us / LAG_PARTS, 0, most_us), TK_DEFAULT_INTERVAL_US, LAG_INTERVAL_MOST_US);
}

int64_t
tk_copy_interval(TkCopyPace *pace, int64_t now_us, int64_t most_us)
{
	int64_t		trips_us = clamp(COPY_INTERVAL_TRIPS * pace->round_trip_us, 0, COPY_INTERVAL_MOST_US);
	int64_t		waited_us = pace->uncovered_us != 0 ? now_us - pace->uncovered_us : 0;

	/* Nothing is copied while a checkpoint waits for a standby.  One long wait is an outage, and two are a lag. */
	int64_t		lag_us = clamp(waited_us, 0, pace->waited_us);

	pace->waited_us = waited_us;
	pace->uncovered_us = 0;
	return clamp(trips_us + lag_us, COPY_INTERVAL_LEAST_US, most_us);
}

/*
 * A broker that the snapshot keeps busy answers late.  If that counted as distance, the snapshot would get a longer
 * interval and more records, and commits would wait a multiple of the delay.  So the estimate is the fastest recent
 * answer.
 */
static void
learn_round_trip(TkCopyPace *pace, int64_t commit_us)
{
	if (pace->late_commits == 0 || commit_us < pace->least_late_us)
		pace->least_late_us = commit_us;
	if (pace->round_trip_us == 0 || commit_us <= pace->round_trip_us || ++pace->late_commits == ROUND_TRIP_COMMITS)
	{
		pace->round_trip_us = pace->least_late_us;
		pace->late_commits = 0;
	}
}

void
tk_adapt_copy_pace(TkCopyPace *pace, const TkCheckpoint *checkpoint, int64_t round_trip_us)
{
	int64_t		flush_us = clamp(checkpoint->acknowledged_us - checkpoint->triggered_us, 1, INT32_MAX);
	int64_t		window = tk_copy_window(pace, true);
	int64_t		wanted_us;

	learn_round_trip(pace, clamp(round_trip_us, ROUND_TRIP_LEAST_US, INT32_MAX));
	if (checkpoint->horizon == 0 || checkpoint->transactions == 0)
		return;
	wanted_us = clamp(COPY_FLUSH_TRIPS * pace->round_trip_us, COPY_FLUSH_LEAST_US, INT32_MAX);
	pace->window = clamp(clamp(window * wanted_us / flush_us, window / 2, 2 * window), COPY_WINDOW_LEAST, COPY_WINDOW_MOST);
}

int64_t
tk_copy_window(const TkCopyPace *pace, bool shared)
{
	if (!shared)
		return COPY_WINDOW_MOST;
	return pace->window != 0 ? pace->window : 2 * COPY_WINDOW_LEAST;
}

bool
tk_checkpoint_due(const TkCheckpoint *checkpoint, const TkCheckpointPolicy *policy,
				  int64_t last_us, int64_t now_us, int64_t reading_us, bool wanted, bool busy)
{
	int64_t		open_us = now_us - checkpoint->first_record_us;

	if (checkpoint->state != TK_CHECKPOINT_OPEN)
		return false;
	if (checkpoint->records >= policy->max_records || checkpoint->bytes >= policy->max_bytes)
		return true;
	if (busy)
		return false;
	if (wanted)
		return true;
	if (last_us != 0 && now_us - last_us < policy->interval_us)
		return false;
	if (reading_us == TK_DRY)
		return true;
	return now_us - reading_us >= BACKLOG_US && open_us >= BACKLOG_US && open_us >= policy->interval_us &&
		open_us >= policy->backlog_us;
}

int64_t
tk_checkpoint_delay(const TkCheckpoint *checkpoint, const TkCheckpointPolicy *policy,
					int64_t last_us, int64_t now_us)
{
	int64_t		left;

	if (checkpoint->state != TK_CHECKPOINT_OPEN)
		return -1;
	left = last_us == 0 ? 0 : last_us + policy->interval_us - now_us;
	return left > 0 ? left : 0;
}
