/*
 * upstream.c
 *	  Reads from the walsender, if need be a whole transaction ahead of the apply worker.
 *
 * A worker that rewrites a large copy doesn't answer the walsender, which ends after wal_sender_timeout.  If a part of
 * the transaction were still to come, the worker would fail, and repeat the rewrite without end.  So that part is first
 * read into a file.  Switching the timeout off would do harm, because a shutdown of the source waits for its
 * walsenders.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/tuptable.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "replication/logicalproto.h"
#include "replication/worker_internal.h"
#include "storage/buffile.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "base/failpoint.h"
#include "relay/tap/encoding.h"
#include "relay/tap/upstream.h"

/* 'w', two positions and a time */
#define HEADER_LEN 25

/* The place of that time */
#define SENT_AT 17

/* If the walsender sends a small transaction so long after its commit, the next messages get some time to gather. */
#define LATE_MS 1000
#define SMALL_BYTES 2048
#define GATHER_US 5000

WalReceiverFunctionsType *tk_receiver = NULL;
const TkRelay *tk_tapped_relay = NULL;
bool		tk_is_backlog = false;
TransactionId tk_streamed_xid = InvalidTransactionId;

static BufFile *ahead = NULL;	/* messages, each after its length */
static bool is_complete;		/* the file has the transaction's commit */
static char *replayed = NULL;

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

static void
store_message(TkStreamMessage message, char kind)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	if (ahead == NULL)
		ahead = BufFileCreateTemp(true);
	BufFileWrite(ahead, &message.len, sizeof(message.len));
	BufFileWrite(ahead, message.data, message.len);
	is_complete = kind == LOGICAL_REP_MSG_COMMIT;
	if (is_complete && BufFileSeek(ahead, 0, 0, SEEK_SET) != 0)
		elog(ERROR, "could not rewind the file of a transaction");
	MemoryContextSwitchTo(caller);
}

bool
tk_read_ahead(TkStreamMessage message)
{
	if (ahead != NULL)
		return false;
	store_message(message, 0);
	return true;
}

bool
tk_has_read_ahead(void)
{
	return ahead != NULL && is_complete;
}

static void
read_exactly(void *buffer, size_t len)
{
	if (BufFileRead(ahead, buffer, len) != len)
		elog(ERROR, "the file of a transaction ends before its commit");
}

static TkStreamMessage
replay_message(void)
{
	TkStreamMessage message;
	StringInfoData body;

	TK_FAILPOINT(RELAY_READ_AHEAD);
	if (replayed != NULL)
		pfree(replayed);
	read_exactly(&message.len, sizeof(message.len));
	message.data = replayed = MemoryContextAllocHuge(TopMemoryContext, (Size) message.len + 1);
	read_exactly(message.data, message.len);
	message.data[message.len] = '\0';
	if (tk_open_message(message, &body) == LOGICAL_REP_MSG_COMMIT)
	{
		BufFileClose(ahead);
		ahead = NULL;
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

/* For each message that is stored the worker gets a keepalive, so that it doesn't take the source for silent. */
TkStreamMessage
tk_read_stream(WalReceiverConn *conn, pgsocket *socket)
{
	TkStreamMessage message = {0};
	StringInfoData body;
	char		kind;

	if (tk_has_read_ahead())
		return replay_message();
	message.len = (tk_receiver->walrcv_receive) (conn, &message.data, socket);
	message = convert_message(message);
	gather_backlog(message);
	if (ahead == NULL || (kind = tk_open_message(message, &body)) == 0)
		return message;
	store_message(message, kind);
	return tk_make_keepalive(false);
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
