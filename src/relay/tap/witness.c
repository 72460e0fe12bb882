/*
 * witness.c
 *	  Proves that a source which has restarted still has the WAL that the relay has applied.
 *
 * A source that is restored from a copy of its disk keeps its timeline and its slot.  Once it has written as much WAL
 * again, positions show no loss (history.c).  But the WAL has other transactions.  So each heartbeat stores what the
 * stream has brought last:
 *
 *	witness		the position, id and time of the last commit that has changed a published table
 *	quiet_from	no other such commit lies between this position and the heartbeat's
 *
 * If the server's name has changed, the stream begins at the witness, or at the slot if that is further on.  Up to the
 * origin's position it is a "replay", of which nothing is applied.  The witness must come again, and the quiet part
 * must be quiet, or all copies are put in doubt.  A restored slot is never further on than the copy of the disk.  So if
 * the slot has passed the witness, the source still has that transaction.
 *
 * Transactions without changes don't count, because the option "messages" and the source's version decide whether they
 * come.  Nothing is proved about the transactions after the last heartbeat, which are those of at most two seconds.
 */
#include "postgres.h"

#include "access/xact.h"
#include "replication/logicalproto.h"

#include "base/pg_compat.h"
#include "relay/connection.h"
#include "relay/tap/history.h"
#include "relay/tap/streamed.h"
#include "relay/tap/upstream.h"
#include "relay/tap/witness.h"

#define READ_TESTIMONY \
	"SELECT h #>> '{witness, position}', h #>> '{witness, xid}', h #>> '{witness, time}', h ->> 'quiet_from', " \
	"h ->> 'position', h ->> 'server' = $1 FROM (SELECT heartbeat FROM kafka.relay) r (h) WHERE h ? 'position'"

typedef struct Testimony
{
	LogicalRepBeginData witness;	/* without a position: there is none */
	XLogRecPtr	quiet_from;
} Testimony;

/* What the next heartbeat stores */
static Testimony present;

static LogicalRepBeginData transaction; /* the last one that has begun */
static bool has_changes = false;

static struct
{
	XLogRecPtr	end;			/* Invalid: there is no replay, or no longer */
	Testimony	stored;
	XLogRecPtr	quiet_until;
	bool		awaits_witness;
	bool		has_stranger;	/* a transaction has come in the quiet part */
}			replay;

/* The previous worker may have applied transactions after its last heartbeat, so the quiet part then begins anew. */
XLogRecPtr
tk_plan_replay(XLogRecPtr slot, XLogRecPtr applied, bool is_trusted)
{
	TkTextRows	row = tk_relay_query(READ_TESTIMONY, TK_ARGS(tk_streaming_server));
	XLogRecPtr	heartbeat = tk_parse_lsn(tk_text_at(row, 0, 4));
	Testimony	stored = {0};
	XLogRecPtr	start;

	present.quiet_from = Max(applied, slot);
	if (row.nrows == 0 || !is_trusted || heartbeat > applied)
		return applied;
	stored.witness.final_lsn = tk_parse_lsn(tk_text_at(row, 0, 0));
	stored.witness.xid = (TransactionId) tk_int_at(row, 0, 1);
	stored.witness.committime = tk_int_at(row, 0, 2);
	stored.quiet_from = tk_parse_lsn(tk_text_at(row, 0, 3));
	present.witness = stored.witness;
	if (heartbeat == applied)
		present.quiet_from = stored.quiet_from;
	start = stored.witness.final_lsn >= slot ? stored.witness.final_lsn : Max(stored.quiet_from, slot);
	if (tk_bool_at(row, 0, 5) || start >= heartbeat)
		return applied;
	replay.end = applied;
	replay.stored = stored;
	replay.quiet_until = heartbeat;
	replay.awaits_witness = start == stored.witness.final_lsn;
	return start;
}

bool
tk_is_replaying(void)
{
	return !XLogRecPtrIsInvalid(replay.end);
}

/* Compares a replayed transaction that has changes with the stored testimony. */
static void
check_replayed_commit(void)
{
	const LogicalRepBeginData *witness = &replay.stored.witness;

	if (transaction.final_lsn == witness->final_lsn && transaction.xid == witness->xid &&
		transaction.committime == witness->committime)
		replay.awaits_witness = false;
	else if (transaction.final_lsn >= replay.stored.quiet_from && transaction.final_lsn < replay.quiet_until)
		replay.has_stranger = true;
}

/* Gives the verdict.  The slot has not moved yet, so after a crash before this commit the next worker replays again. */
static void
end_replay(void)
{
	MemoryContext caller = CurrentMemoryContext;

	if (replay.awaits_witness || replay.has_stranger)
	{
		tk_join_transaction();
		tk_doubt_all_copies("the source was restored");
		ForceSyncCommit();
		CommitTransactionCommand();
		MemoryContextSwitchTo(caller);
		memset(&present, 0, sizeof(present));
		present.quiet_from = replay.end;
	}
	replay.end = InvalidXLogRecPtr;
}

/* Does the message come after the replay?  In a restored source the replay's end may lie amid a commit record. */
static bool
is_after_replay(TkStreamMessage message, char kind)
{
	return tk_find_position_before(message) >= replay.end ||
		(kind == LOGICAL_REP_MSG_MESSAGE && tk_find_position_after(message) > replay.end);
}

bool
tk_witness_message(TkStreamMessage message)
{
	StringInfoData body;
	char		kind = tk_open_message(message, &body);

	if (tk_is_replaying() && is_after_replay(message, kind))
		end_replay();
	if (kind == LOGICAL_REP_MSG_BEGIN)
	{
		logicalrep_read_begin(&body, &transaction);
		has_changes = false;
	}
	else if (kind == LOGICAL_REP_MSG_INSERT || kind == LOGICAL_REP_MSG_UPDATE || kind == LOGICAL_REP_MSG_DELETE ||
			 kind == LOGICAL_REP_MSG_TRUNCATE)
		has_changes = true;
	else if (kind == LOGICAL_REP_MSG_COMMIT && has_changes)
	{
		if (tk_is_replaying())
			check_replayed_commit();
		present.witness = transaction;
		present.quiet_from = transaction.final_lsn + 1;
	}
	return tk_is_replaying() && kind != 0;
}

const char *
tk_describe_witness(XLogRecPtr position)
{
	const char *quiet = psprintf("\"position\": \"" TK_LSN "\", \"quiet_from\": \"" TK_LSN "\"",
								 LSN_FORMAT_ARGS(position), LSN_FORMAT_ARGS(present.quiet_from));

	if (XLogRecPtrIsInvalid(present.witness.final_lsn))
		return quiet;
	return psprintf("%s, \"witness\": {\"position\": \"" TK_LSN "\", \"xid\": %u, \"time\": " INT64_FORMAT "}", quiet,
					LSN_FORMAT_ARGS(present.witness.final_lsn), present.witness.xid, present.witness.committime);
}
