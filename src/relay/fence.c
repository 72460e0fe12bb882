/*
 * fence.c
 *	  Finds a position of the source's stream that comes after all transactions which a snapshot sees.
 *
 * Such a position is a "fence".  It must be late enough, and the stream must reach it even if nobody writes any more.
 *
 * A commit record is inserted before any snapshot sees its transaction, so the insert position after the snapshot is
 * late enough.  The flush position is not, because an asynchronous commit is visible before it is flushed.  But the
 * stream has only flushed WAL, and an idle server may leave its last records unflushed for 15 seconds.  So if the
 * insert position is after the flush position, an empty transaction commits, and the WAL writer flushes that within
 * wal_writer_delay.
 *
 * While no transaction ends, the last fence still holds.  So an idle source gets no commit, and neither does one where
 * queries only prune pages.  A snapshot tells how many transactions have ended: xmax, less the running ones before it.
 * For example, 100:104:100,102 gives 102.
 *
 * A standby can commit nothing, and needn't: its stream reaches all that it has replayed.
 *
 * On Aurora the insert position need not be a position of the stream.  There a transaction with an empty logical
 * message commits, which flushes all earlier commits, and the flush position is the fence.
 */
#include "postgres.h"

#include "base/process.h"
#include "relay/fence.h"

/* The size of a page of WAL is a multiple of this. */
#define LEAST_WAL_PAGE 1024

#define POLL_MS 20

/* The order of TK_FENCE_COLUMNS */
enum
{
	ENDED, INSERTED, FLUSHED, IS_AURORA
};

static XLogRecPtr
read_flush_position(TkSource *source)
{
	const char *query = "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() "
	"ELSE pg_current_wal_flush_lsn() END";

	return tk_parse_lsn(tk_text_at(tk_source_query(source, query, TK_NO_ARGS), 0, 0));
}

/*
 * A fence that still holds moves on to the flush position, so that it also comes after a commit that is in the stream
 * but waits for a synchronous standby.  At the end of a page that position may be amid a record, where no stream gets.
 */
void
tk_move_fence(TkFence *fence, TkSource *source, TkTextRows answer, int first, bool covers_messages)
{
	TkFence		next = {tk_parse_lsn(tk_text_at(answer, 0, first + INSERTED)), tk_int_at(answer, 0, first + ENDED)};
	XLogRecPtr	flushed = tk_parse_lsn(tk_text_at(answer, 0, first + FLUSHED));
	bool		holds = next.ended == fence->ended;

	if (XLogRecPtrIsInvalid(flushed))	/* the source is a standby */
		next.ended = -1;
	else if (tk_bool_at(answer, 0, first + IS_AURORA))
	{
		if (holds)
			return;
		(void) tk_source_query(source, "SELECT pg_logical_emit_message(true, '" TK_FENCE_PREFIX "', '')", TK_NO_ARGS);
		next.position = read_flush_position(source);
		next.ended++;
	}
	else if (holds && (!covers_messages || next.position == fence->position))
		next.position = flushed % LEAST_WAL_PAGE != 0 ? Max(flushed, fence->position) : fence->position;
	else if (next.position > flushed)
	{
		(void) tk_source_query(source, "SELECT pg_current_xact_id()", TK_NO_ARGS);
		next.ended++;
	}
	*fence = next;
}

XLogRecPtr
tk_await_durable_fence(TkSource *source)
{
	TkFence		fence = {0};

	tk_move_fence(&fence, source, tk_source_query(source, "SELECT " TK_FENCE_COLUMNS, TK_NO_ARGS), 0, false);
	while (read_flush_position(source) < fence.position)
		tk_nap(POLL_MS);
	return fence.position;
}
