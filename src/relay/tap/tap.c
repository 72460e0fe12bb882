/*
 * tap.c
 *	  Puts the tap between a relay's apply worker and libpqwalreceiver.
 *
 * The worker calls that library through the table WalReceiverFunctions.  A relay's worker, and no other process, gets a
 * table with some functions of ours.  "The tap" in ../README lists what this relies on.
 */
#include "postgres.h"

#include "access/xact.h"
#include "replication/logicalworker.h"
#include "replication/worker_internal.h"

#include "relay/tap/gate.h"
#include "relay/tap/messages.h"
#include "relay/tap/reports.h"
#include "relay/tap/start.h"
#include "relay/tap/tap.h"
#include "relay/tap/upstream.h"
#include "server/catalog/members.h"
#include "server/catalog/relay_copies.h"
#include "server/catalog/rows.h"

static WalReceiverFunctionsType tapped;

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
	tapped.walrcv_receive = tk_receive_message;
	tapped.walrcv_send = tk_send_feedback;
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
	tk_await_mode();
	if (is_relay_worker())
		install_tap();
}

void
tk_tap_init(void)
{
	RegisterXactCallback(notice_apply_worker, NULL);
}
