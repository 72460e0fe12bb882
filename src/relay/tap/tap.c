/*
 * tap.c
 *	  Puts the tap between a relay's apply worker and libpqwalreceiver.
 *
 * The worker calls that library through the table WalReceiverFunctions.  A relay's worker, and no other process, gets a
 * table with some functions of ours.  "The tap" in ../README lists what this relies on.
 */
#include "postgres.h"

#include "access/xact.h"
#include "libpq/pqformat.h"
#include "postmaster/interrupt.h"
#include "replication/logicalproto.h"
#include "replication/logicalworker.h"
#include "replication/origin.h"
#include "replication/worker_internal.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "relay/entry.h"
#include "relay/tap/gate.h"
#include "relay/tap/reports.h"
#include "relay/tap/start.h"
#include "relay/tap/tap.h"
#include "relay/tap/upstream.h"
#include "server/catalog/members.h"
#include "server/catalog/relay_copies.h"
#include "server/catalog/rows.h"
#include "server/runtime/permit.h"

#define DESCRIPTIONS "\"descriptions\""

static WalReceiverFunctionsType tapped;

static TkStreamMessage held;	/* a Begin that waits at the gate */
static bool has_committed = false;
static RepOriginId own_origin = 0;
static LogicalRepRelId message_table = InvalidOid;

/* A clone of the relay must not take changes from the original's slot. */
static void
await_mode(void)
{
	while (tk_mode != TK_MODE_SEND)
	{
		tk_relay_nap(1000);
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			ProcessConfigFile(PGC_SIGHUP);
		}
	}
}

/* The last worker may have lost its connection because its transaction was slow, so the first one is read ahead. */
static TkStreamMessage
begin_transaction(TkStreamMessage message, StringInfo body)
{
	LogicalRepBeginData begin;

	await_mode();
	if (!has_committed && tk_read_ahead(message))
		return tk_make_keepalive(false);
	logicalrep_read_begin(body, &begin);
	held = message;
	if (!tk_pass_gate(begin.final_lsn))
		return tk_make_keepalive(true);
	held.len = 0;
	return message;
}

/* Returns what the worker gets for a message of the source. */
static TkStreamMessage
inspect_message(TkStreamMessage message)
{
	StringInfoData body;
	const LogicalRepRelation *relation;

	switch (tk_open_message(message, &body))
	{
		case LOGICAL_REP_MSG_BEGIN:
			return begin_transaction(message, &body);
		case LOGICAL_REP_MSG_RELATION:
			relation = logicalrep_read_rel(&body);
			if (strcmp(relation->nspname, tk_tapped_relay->prefix) == 0)
				message_table = relation->remoteid;
			break;
		case LOGICAL_REP_MSG_INSERT:
			if (pq_getmsgint(&body, 4) == message_table &&
				memmem(message.data, message.len, DESCRIPTIONS, strlen(DESCRIPTIONS)) != NULL && tk_read_ahead(message))
				return tk_make_keepalive(false);
			break;
		case LOGICAL_REP_MSG_COMMIT:
			if (has_committed || !TransactionIdIsValid(GetTopTransactionIdIfAny()))
				break;
			tk_end_patience();
			has_committed = true;
			break;
		default:
			break;
	}
	return message;
}

/* Releases before 16.9 and 17.5 forget the origin at an error that is caught, and would repeat transactions. */
static int
receive_message(WalReceiverConn *conn, char **buffer, pgsocket *socket)
{
	static MemoryContext context = NULL;
	MemoryContext caller;
	TkStreamMessage message;

	if (context == NULL)
	{
		context = AllocSetContextCreate(TopMemoryContext, "relay tap", ALLOCSET_DEFAULT_SIZES);
		own_origin = tk_write_origin;
	}
	tk_write_origin = own_origin;
	MemoryContextReset(context);
	caller = MemoryContextSwitchTo(context);
	message = inspect_message(held.len > 0 ? held : tk_read_stream(conn, socket));
	MemoryContextSwitchTo(caller);
	*buffer = message.data;
	return message.len;
}

/* A subscription that was made by hand may have a name like a relay's. */
static bool
is_relay_worker(void)
{
	Datum		name = tk_make_name(MySubscription->name + strlen(TK_RELAY_PREFIX));

	return MyLogicalRepWorker->relid == InvalidOid && OidIsValid(tk_own_table("relay")) &&
		tk_find_row("relay", TK_CELLS(TK_CELL("name", name))) != NULL;
}

static void
install_tap(void)
{
	tk_receiver = WalReceiverFunctions;
	tapped = *tk_receiver;
	tapped.walrcv_connect = tk_connect_stream;
	tapped.walrcv_startstreaming = tk_start_stream;
	tapped.walrcv_receive = receive_message;
	WalReceiverFunctions = &tapped;
	tk_begin_reports();
}

/* The worker reads its subscription in a transaction, after it has loaded the library and before it connects. */
static void
notice_apply_worker(XactEvent event, void *arg)
{
	static bool is_noticed = false;

	if (!IsLogicalWorker() || event != XACT_EVENT_PRE_COMMIT || MySubscription == NULL || is_noticed)
		return;
	is_noticed = true;
	if (!tk_is_relay_subscription(MySubscription->name))
		return;
	await_mode();
	if (is_relay_worker())
		install_tap();
}

void
tk_tap_init(void)
{
	RegisterXactCallback(notice_apply_worker, NULL);
}
