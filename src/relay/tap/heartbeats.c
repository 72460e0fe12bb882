/*
 * heartbeats.c
 *	  Commits the supervisor's heartbeats at their places in the stream.
 *
 * A heartbeat comes through shared memory, and has a fence (../fence.c).  The stream has "reached" a position when the
 * worker has applied all transactions that commit before it.  Once it has reached the fence, the heartbeat becomes a
 * transaction of the relay, between two of the source's.  That transaction has the subscription's origin, with the
 * reached position and the source's time.  So pipelines take it for a transaction of the stream, and an idle one learns
 * the source's position and time from it.
 *
 * The tap commits that transaction itself.  If the worker got a Begin and a Commit, it would take a dead connection for
 * a living one, and would forget the position of ALTER SUBSCRIPTION ... SKIP.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_type.h"
#include "pgstat.h"
#include "replication/origin.h"
#include "replication/worker_internal.h"
#include "utils/json.h"
#include "utils/timestamp.h"

#include "base/pg_compat.h"
#include "relay/tap/apply_limit.h"
#include "relay/tap/heartbeats.h"
#include "relay/tap/large_values.h"
#include "relay/tap/relations.h"
#include "relay/tap/reports.h"
#include "relay/tap/streamed.h"
#include "relay/tap/upstream.h"
#include "relay/tap/witness.h"

static XLogRecPtr reached = InvalidXLogRecPtr;
static LogicalRepCommitData last_commit;

/* Returns the argument of kafka.relay_follow_heartbeat(). */
static const char *
describe_heartbeat(const TkHeartbeat *heartbeat)
{
	StringInfo	json = makeStringInfo();

	appendStringInfo(json, "{\"number\": " INT64_FORMAT ", \"claim\": " INT64_FORMAT ", \"at\": \"%s\", ",
					 heartbeat->number, heartbeat->claim,
					 JsonEncodeDateTime(NULL, TimestampTzGetDatum(heartbeat->at), TIMESTAMPTZOID, NULL));
	appendStringInfo(json, "%s, \"server\": ", tk_describe_witness(reached));
	escape_json(json, tk_streaming_server);
	appendStringInfoString(json, tk_streams_from_standby ? ", \"on_standby\": true}" : "}");
	return json->data;
}

/*
 * Commits a heartbeat, together with the logical messages that have come outside transactions.  Neither the origin's
 * position nor its time may go back, although a later transaction may have overtaken the heartbeat at the gate.
 */
static void
commit_heartbeat(const TkHeartbeat *heartbeat)
{
	MemoryContext caller = CurrentMemoryContext;

	tk_await_mode();
	tk_close_catalog_connection();
	tk_tidy_large_values();
	tk_outdate_streamed_tables();
	tk_is_backlog = false;
	reached = Max(reached, replorigin_session_get_progress(false));
	tk_streamed_commit = Max(reached - 1, tk_tapped_relay->backlog_end);	/* the next commit may be at "reached" */
	tk_join_transaction();
	(void) tk_relay_query("SELECT kafka.relay_follow_heartbeat($1::jsonb)", TK_ARGS(describe_heartbeat(heartbeat)));
	tk_origin_commit_end() = reached;
	tk_origin_commit_time() = last_commit.end_lsn > heartbeat->fence ? Max(heartbeat->at, last_commit.committime) :
		heartbeat->at;
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	tk_report_heartbeat(heartbeat->number);
	pgstat_report_stat(false);
}

/* A successor's heartbeats are younger than the backlog of its slot, so none comes amid it. */
bool
tk_apply_heartbeats(TkStreamMessage next)
{
	TkHeartbeat heartbeat;
	StringInfoData body;
	bool		has_applied = false;

	if (XLogRecPtrIsInvalid(reached))
		reached = replorigin_session_get_progress(false);
	if (!in_remote_transaction)
	{
		reached = Max(reached, tk_find_position_before(next));
		while (reached >= tk_tapped_relay->backlog_end && tk_find_due_heartbeat(reached, &heartbeat))
		{
			commit_heartbeat(&heartbeat);
			has_applied = true;
		}
	}
	reached = Max(reached, tk_find_position_after(next));
	if (tk_open_message(next, &body) == LOGICAL_REP_MSG_COMMIT)
		logicalrep_read_commit(&body, &last_commit);
	return has_applied;
}
