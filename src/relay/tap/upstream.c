/*
 * upstream.c
 *	  Reads from the walsender, if need be a whole transaction ahead of the apply worker.
 *
 * A worker that rewrites a large copy doesn't answer the walsender, which ends after wal_sender_timeout.  If a part of
 * the transaction were still to come, the worker would fail, and repeat the rewrite without end.  So that part is first
 * queued (queue.c).  Switching the timeout off would do harm, because a shutdown of the source waits for its
 * walsenders.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/tuptable.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "replication/logicalproto.h"
#include "replication/worker_internal.h"
#include "storage/latch.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"
#include "utils/wait_event.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "relay/tap/encoding.h"
#include "relay/tap/upstream.h"

#define DESCRIPTIONS "\"descriptions\""
#define PLACEMENTS "\"placements\""

/* 'w', two positions and a time */
#define HEADER_LEN 25

/* The place of that time */
#define SENT_AT 17

/* If the walsender sends a small transaction so long after its commit, the next messages get some time to gather. */
#define LATE_MS 1000
#define SMALL_BYTES 2048
#define GATHER_US 5000

/* The limits of tk_look_ahead() and of tk_queue_more() */
#define LOOK_AHEAD_BYTES ((int64) 64 * 1024 * 1024)
#define MORE_BYTES ((int64) 4 * 1024 * 1024)

WalReceiverFunctionsType *tk_receiver = NULL;
const char *tk_streaming_server = NULL;
bool		tk_streams_from_standby = false;
const TkRelay *tk_tapped_relay = NULL;
bool		tk_is_backlog = false;
TransactionId tk_streamed_xid = InvalidTransactionId;
TransactionId tk_changing_xid = InvalidTransactionId;

static WalReceiverConn *connection;
static int	queued_commits = 0;
static bool is_filling = false; /* the worker gets no queued message until more have come */
static bool needs_commit = false;	/* tk_read_ahead() was called in the present transaction */
static bool has_ended = false;	/* the queue has the end of the stream */

char
tk_open_message(TkStreamMessage message, StringInfo body)
{
	if (message.len <= HEADER_LEN || message.data[0] != 'w')
		return 0;
	body->data = message.data;
	body->len = body->maxlen = message.len;
	body->cursor = HEADER_LEN + 1;
	return message.data[HEADER_LEN];
}

/* The tap's own keepalives have no position. */
XLogRecPtr
tk_find_position_before(TkStreamMessage message)
{
	StringInfoData body = {.data = message.data,.len = message.len,.cursor = 1};

	if ((message.len > 0 && message.data[0] == 'k') || tk_open_message(message, &body) == LOGICAL_REP_MSG_BEGIN)
		return pq_getmsgint64(&body);
	return InvalidXLogRecPtr;
}

/* A logical message outside a transaction has the position of its end. */
XLogRecPtr
tk_find_position_after(TkStreamMessage message)
{
	StringInfoData body;
	char		kind = tk_open_message(message, &body);
	LogicalRepCommitData commit;

	if (kind == LOGICAL_REP_MSG_MESSAGE && (pq_getmsgbyte(&body) & TK_TRANSACTIONAL) == 0)
		return pq_getmsgint64(&body);
	if (kind != LOGICAL_REP_MSG_COMMIT)
		return InvalidXLogRecPtr;
	logicalrep_read_commit(&body, &commit);
	return commit.end_lsn;
}

bool
tk_has_descriptions(TkStreamMessage message)
{
	return memmem(message.data, message.len, DESCRIPTIONS, strlen(DESCRIPTIONS)) != NULL ||
		memmem(message.data, message.len, PLACEMENTS, strlen(PLACEMENTS)) != NULL;
}

TkStreamMessage
tk_make_keepalive(bool asks)
{
	static char data[18] = "k"; /* then a position, a time, and the request */
	uint64		now = pg_hton64(GetCurrentTimestamp());
	TkStreamMessage message = {data, sizeof(data)};

	memcpy(data + 9, &now, sizeof(now));
	data[17] = asks;
	return message;
}

static bool
is_commit(TkStreamMessage message)
{
	StringInfoData body;

	return tk_open_message(message, &body) == LOGICAL_REP_MSG_COMMIT;
}

static bool
take_back(TkStreamMessage message)
{
	tk_requeue_message(message);
	is_filling = true;
	return true;
}

bool
tk_read_ahead(TkStreamMessage message)
{
	needs_commit = true;
	return queued_commits == 0 && !has_ended && take_back(message);
}

bool
tk_has_read_ahead(void)
{
	return needs_commit && queued_commits > 0;
}

bool
tk_look_ahead(TkStreamMessage message)
{
	return queued_commits == 0 && !has_ended && tk_count_queued_bytes() < LOOK_AHEAD_BYTES && take_back(message);
}

static TkStreamMessage
replay_message(void)
{
	TkStreamMessage message;

	if (needs_commit)
		TK_FAILPOINT(RELAY_READ_AHEAD);
	message = tk_take_queued();
	if (is_commit(message))
	{
		queued_commits--;
		needs_commit = false;
	}
	return message;
}

/* Both times are by the source's clock. */
static bool
is_sent_late(StringInfoData begin_message)
{
	LogicalRepBeginData begin;

	logicalrep_read_begin(&begin_message, &begin);
	begin_message.cursor = SENT_AT;
	return TimestampDifferenceExceeds(begin.committime, pq_getmsgint64(&begin_message), LATE_MS);
}

/*
 * The worker passes changes faster than a walsender sends them, so in a backlog it would be woken for most messages.
 * Large transactions get no pause, because they could fill the socket meanwhile and hold the walsender up.
 */
static void
gather_backlog(TkStreamMessage message)
{
	static int64 room = 0;		/* bytes until the late transaction is large */
	StringInfoData body;

	room -= message.len;
	if (tk_open_message(message, &body) == LOGICAL_REP_MSG_BEGIN)
		room = is_sent_late(body) ? SMALL_BYTES : 0;
	else if (message.len == 0 && room > 0 && !in_remote_transaction)
	{
		room = 0;
		pg_usleep(GATHER_US);
	}
}

static TkStreamMessage
convert_message(TkStreamMessage message)
{
	StringInfoData body = {0};
	char		kind = tk_open_message(message, &body);
	StringInfo	converted = tk_convert_message(kind, body);

	return converted != NULL ? (TkStreamMessage)
	{
		converted->data, converted->len
	} : message;
}

static TkStreamMessage
receive_message(pgsocket *socket)
{
	TkStreamMessage message = {0};

	message.len = (tk_receiver->walrcv_receive) (connection, &message.data, socket);
	message = convert_message(message);
	gather_backlog(message);
	return message;
}

static void
queue_message(TkStreamMessage message)
{
	tk_queue_message(message);
	queued_commits += is_commit(message);
	has_ended = message.len < 0;
}

/* For each message that is queued the worker gets a keepalive, so that it doesn't take the source for silent. */
TkStreamMessage
tk_read_stream(WalReceiverConn *conn, pgsocket *socket)
{
	TkStreamMessage message;
	StringInfoData body;

	connection = conn;
	if (!is_filling && !tk_is_queue_empty())
		return replay_message();
	message = receive_message(socket);
	if (!is_filling || tk_open_message(message, &body) == 0)
		return message;
	queue_message(message);
	is_filling = queued_commits == 0 && (needs_commit || tk_count_queued_bytes() < LOOK_AHEAD_BYTES);
	return tk_make_keepalive(false);
}

/*
 * The source's keepalives are queued too.  Their positions lie after queued transactions, which the worker would
 * otherwise confirm before it has applied them.  A transaction of tk_read_ahead() must not touch the connection, which
 * may have ended.
 */
bool
tk_queue_more(int64 deadline_us)
{
	bool		has_queued = false;

	while (!has_ended && !needs_commit && tk_count_queued_bytes() < MORE_BYTES)
	{
		pgsocket	socket;
		TkStreamMessage message = receive_message(&socket);
		long		timeout = (long) tk_ms_until(deadline_us);

		if (message.len != 0)
			queue_message(message);
		else if (has_queued || timeout == 0)
			break;
		else
			(void) WaitLatchOrSocket(NULL, WL_SOCKET_READABLE | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, socket, timeout,
									 PG_WAIT_EXTENSION);
		has_queued |= message.len != 0;
	}
	return has_queued;
}

TkTextRows
tk_ask_walsender(WalReceiverConn *conn, const char *sql, int ncolumns)
{
	static const Oid types[] = {TEXTOID, TEXTOID, TEXTOID, TEXTOID};
	WalRcvExecResult *result;
	TupleTableSlot *row;
	TkTextRows	rows;

	Assert(ncolumns <= (int) lengthof(types));
	result = walrcv_exec(conn, sql, ncolumns, types);
	if (result->status == WALRCV_ERROR)
		ereport(ERROR,
				(errcode(result->sqlstate != 0 ? result->sqlstate : ERRCODE_CONNECTION_FAILURE),
				 errmsg("the source answers: %s", result->err)));
	if (result->status != WALRCV_OK_TUPLES)
		return tk_make_text_rows(0, 0);
	rows = tk_make_text_rows((int) tuplestore_tuple_count(result->tuplestore), ncolumns);
	row = MakeSingleTupleTableSlot(result->tupledesc, &TTSOpsMinimalTuple);
	for (char **value = rows.values; tuplestore_gettupleslot(result->tuplestore, true, false, row);)
	{
		slot_getallattrs(row);
		for (int i = 0; i < ncolumns; i++)
			*value++ = row->tts_isnull[i] ? NULL : TextDatumGetCString(row->tts_values[i]);
	}
	ExecDropSingleTupleTableSlot(row);
	walrcv_clear_result(result);
	return rows;
}
