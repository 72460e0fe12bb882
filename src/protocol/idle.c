/*
 * idle.c
 *	  The position of a pipeline that has nothing to send.
 *
 * Without checkpoints the slot would stay where it is, and the server would keep
 * all WAL that others write.  So the position is recorded in the catalog from time to
 * time, and the slot follows.
 */

#include "protocol/closing.h"
#include "protocol/idle.h"
#include "protocol/outside.h"

/*
 * An idle pipeline records its position when so much WAL has come since, or could
 * go by that.  After some minutes less is enough, but more than what all pipelines
 * write for it.
 */
#define IDLE_WAL (UINT64_C(16) * 1024 * 1024)
#define IDLE_WAL_LATER (UINT64_C(64) * 1024)
#define IDLE_LATER_US (INT64_C(300) * 1000000)

/* An idle pipeline writes "committed" into its last row so long after the commit. */
#define MARK_AFTER_US INT64_C(1000000)

/* The position that the catalog has */
static struct
{
	uint64_t	position;
	uint64_t	end_lsn;		/* the end of the transaction that has recorded it */
	int64_t		recorded_us;	/* when */
}			recorded;

static void
note_recorded(uint64_t position, uint64_t end_lsn)
{
	recorded.position = position;
	recorded.end_lsn = end_lsn;
	recorded.recorded_us = tk_now_us();
}

void
tk_idle_init(uint64_t position, uint64_t end_lsn)
{
	note_recorded(position, end_lsn);
}

/* Returns the highest position up to which the catalog or the slot says that nothing is left to send. */
static uint64_t
known_position(void)
{
	uint64_t	confirmed = tk_slot_position();

	return recorded.position > confirmed ? recorded.position : confirmed;
}

uint64_t
tk_settled_position(void)
{
	uint64_t	known = known_position();
	uint64_t	read = tk_wal_position();

	return tk_is_idle() && read > known ? read : known;
}

/* Has the position moved by so much that it is worth a write? */
static bool
is_worth_recording(uint64_t position, uint64_t wanted)
{
	uint64_t	known = known_position();
	uint64_t	most = IDLE_WAL;

	if (position <= known)
		return false;
	if (wanted > known && position >= wanted)
		return true;

	/* The slot may not be allowed to keep that much; but the pipelines' own writes must not be enough. */
	if (tk_slot_may_keep() / 4 < most)
		most = tk_slot_may_keep() / 4;
	if (most < IDLE_WAL_LATER)
		most = IDLE_WAL_LATER;
	if (tk_slot_frees(position) >= most)
		return true;
	if (position - known <= IDLE_WAL_LATER)
		return false;
	return position - known >= most || tk_now_us() - recorded.recorded_us >= IDLE_LATER_US;
}

/*
 * The position is recorded first, and the slot is moved once that record has been
 * read: then it is durable here, and on synchronous standbys too.  So wherever
 * the slot is found later, the position is found as well (see
 * check_slot_position() in start.c).  A crash in between leaves a slot that stands
 * earlier, and a start that begins at the recorded position.
 */
static void
move_idle_slot(uint64_t wanted)
{
	uint64_t	position = tk_settled_position();

	/* Behind a standby that always lags, the slot would never move if each record replaced an unread record. */
	if (tk_wal_position() < recorded.end_lsn)
		return;
	tk_move_slot(recorded.position);
	if (!is_worth_recording(position, wanted))
		return;
	note_recorded(position, tk_catalog_position(position));
	TK_FAILPOINT(POSITION_RECORDED);
}

void
tk_settle_idle(uint64_t limit, uint64_t wanted, int64_t read_at)
{
	if (!tk_is_idle())
		return;
	move_idle_slot(wanted);
	if (limit > tk_position(TK_POSITION_COVERED))
		tk_publish_position(TK_POSITION_COVERED, limit);
	tk_stats_settled(read_at);
	if (tk_closing->committed_at != 0 && tk_now_us() - tk_closing->last_triggered_us >= MARK_AFTER_US)
		tk_mark_committed();
}

/* As in move_idle_slot(), the slot moves only if the standbys have the position.  Otherwise the next start moves it. */
void
tk_settle_stop(void)
{
	uint64_t	position = tk_settled_position();
	uint64_t	end_lsn = tk_catalog_stop(position, tk_current_checkpoint->id - 1, tk_closing->committed_at);

	TK_FAILPOINT(POSITION_RECORDED);
	if (tk_wal_read_limit() >= end_lsn)
		tk_move_slot(position);
}
