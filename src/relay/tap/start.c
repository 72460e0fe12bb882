/*
 * start.c
 *	  Gives the stream the settings and options that a relay needs, and a time limit for its start.
 */
#include "postgres.h"

#include "access/xact.h"
#include "mb/pg_wchar.h"
#include "nodes/value.h"
#include "replication/worker_internal.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/timeout.h"

#include "base/subtransaction.h"
#include "own_catalog/relay_copies.h"
#include "relay/aws_login.h"
#include "relay/conninfo.h"
#include "relay/entry.h"
#include "relay/settings.h"
#include "relay/source.h"
#include "relay/tap/emitted.h"
#include "relay/tap/encoding.h"
#include "relay/tap/history.h"
#include "relay/tap/reports.h"
#include "relay/tap/start.h"
#include "relay/tap/upstream.h"
#include "relay/tap/witness.h"

/* Bounds of wal_receiver_timeout, and its value if it is switched off */
#define LEAST_TIMEOUT_MS 5000
#define MOST_TIMEOUT_MS 3600000
#define USUAL_TIMEOUT_MS 60000

#define MOST_DOUBLINGS 8

static int	timeout_ms;
static int	doublings;

static void
set_receiver_timeout(int64 extra_ms)
{
	static int	pinned_ms = 0;
	int			ms = (int) Min(((int64) timeout_ms << doublings) + extra_ms, PG_INT32_MAX);

	if (ms != pinned_ms)
		SetConfigOption("wal_receiver_timeout", psprintf("%d", ms), PGC_SIGHUP, PGC_S_OVERRIDE);
	pinned_ms = ms;
}

/*
 * Before version 16 a walsender is silent while it decodes the rewrite of a table, however long that takes, and a new
 * walsender would begin again.  So the timeout counts from when the supervisor has last seen the walsender at work.
 */
void
tk_bear_silence(void)
{
	TkRelayEntry *entry = tk_lock_relay_entry();
	TimestampTz worked_at;

	if (entry == NULL)
		return;
	worked_at = entry->state.sender_worked_at;
	tk_unlock_relay_entry();
	set_receiver_timeout(Max(worked_at - MyLogicalRepWorker->last_recv_time, 0) / 1000);
}

/* The supervisor may not see the walsender, so the timeout doubles with each stream that has ended without a commit. */
static void
begin_patience(void)
{
	TkRelayState state;

	(void) tk_read_relay_state(&state);
	timeout_ms = wal_receiver_timeout == 0 ? USUAL_TIMEOUT_MS :
		Min(Max(wal_receiver_timeout, LEAST_TIMEOUT_MS), MOST_TIMEOUT_MS);
	doublings = Min(state.error.cut_streams, MOST_DOUBLINGS);
	set_receiver_timeout(0);
}

void
tk_end_patience(void)
{
	doublings = 0;
	set_receiver_timeout(0);
}

/* Each attempt to connect and the start of the stream read the relay's present definition. */
static void
begin_with_relay(void)
{
	StartTransactionCommand();
	MemoryContextSwitchTo(TopMemoryContext);
	tk_tapped_relay = tk_require_relay(MySubscription->name + strlen(TK_RELAY_PREFIX));
}

/*
 * PostgreSQL would wait for ever for a host that accepts the connection and doesn't answer.  That timeout is an error,
 * unless the caller has other hosts and so gives is_cut_off.
 */
static WalReceiverConn *
connect_with_timeout(const char *conninfo, TK_CONNECT_FLAGS(bool), const char *name, char **error, bool *is_cut_off)
{
	MemoryContext caller = CurrentMemoryContext;
	WalReceiverConn *volatile conn = NULL;

	enable_timeout_after(STATEMENT_TIMEOUT, TK_CONNECT_MS);
	PG_TRY();
	{
		conn = (tk_receiver->walrcv_connect) (conninfo, TK_CONNECT_FLAGS(), name, error);
	}
	PG_CATCH();
	{
		if (is_cut_off == NULL || geterrcode() != ERRCODE_QUERY_CANCELED)
			PG_RE_THROW();
		MemoryContextSwitchTo(caller);
		FlushErrorState();
		*is_cut_off = true;
	}
	PG_END_TRY();
	return conn;
}

WalReceiverConn *
tk_connect_stream(const char *conninfo, TK_CONNECT_FLAGS(bool), const char *name, char **error)
{
	MemoryContext caller = CurrentMemoryContext;
	const char *other_hosts = tk_skip_first_host(conninfo);
	bool		is_cut_off = false;
	WalReceiverConn *conn;

	tk_pin_apply_worker();
	begin_with_relay();
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	conn = connect_with_timeout(tk_tapped_relay->login == TK_LOGIN_AWS ? tk_sign_conninfo(conninfo) : conninfo,
								TK_CONNECT_FLAGS(), name, error, other_hosts != NULL ? &is_cut_off : NULL);

	/* After a refusal libpq has tried the other hosts itself, unless it had a token and so only the first host. */
	if (conn == NULL && other_hosts != NULL && (is_cut_off || tk_tapped_relay->login == TK_LOGIN_AWS))
	{
		disable_timeout(STATEMENT_TIMEOUT, false);
		return tk_connect_stream(other_hosts, TK_CONNECT_FLAGS(), name, error);
	}
	enable_timeout_after(STATEMENT_TIMEOUT, 2 * TK_CONNECT_MS);
	return conn;
}

/* The slot may be older than its source's upgrade, or than version 1.5.  Only an idle slot can be altered. */
static bool
make_failover_slot(void *conn)
{
	const char *find = "SELECT slot_name FROM pg_replication_slots WHERE slot_name = 'kafka_relay_NAME' "
	"AND database = current_database() AND NOT failover AND NOT active AND invalidation_reason IS NULL "
	"AND NOT pg_is_in_recovery()";

	if (walrcv_server_version(conn) >= TK_FAILOVER_SLOT_VERSION &&
		tk_ask_walsender(conn, tk_fill_in_prefix(tk_tapped_relay, find), 1).nrows > 0)
		(void) tk_ask_walsender(conn, psprintf("ALTER_REPLICATION_SLOT %s (FAILOVER)", tk_tapped_relay->prefix), 0);
	return true;
}

/* Returns the version of the objects at the source, which are proved to be the relay's. */
static const char *
read_source_version(WalReceiverConn *conn)
{
	const char *find = "SELECT 'found'::text WHERE to_regproc('kafka_relay_NAME.version') IS NOT NULL";

	if (tk_ask_walsender(conn, tk_fill_in_prefix(tk_tapped_relay, find), 1).nrows == 0)
		return TK_FIRST_SOURCE_VERSION;
	return tk_text_at(tk_ask_walsender(conn, psprintf("SELECT %s.version()", tk_tapped_relay->prefix), 1), 0, 0);
}

/* The supervisor has the answer for a claim that is in Kafka, and asks anew for each stream (../handover.c). */
static void
refuse_if_replaced(void)
{
	TkRelayState state;

	if (tk_read_relay_state(&state) && state.is_replaced)
		tk_raise_replaced(tk_tapped_relay);
	TK_SET_RELAY_STATE(has_claim, false);
}

/* The schema may be missing, or a stranger's.  Neither keeps the stream from flowing. */
static bool
check_objects(void *conn)
{
	const char *find = psprintf("SELECT relay FROM %s.heartbeat WHERE relay <> %s", tk_tapped_relay->prefix,
								quote_literal_cstr(tk_tapped_relay->id));

	if (!tk_bool_at(tk_ask_walsender(conn, tk_fill_in_prefix(tk_tapped_relay, TK_FIND_OWNER), 2), 0, 0))
		return true;
	if (tk_ask_walsender(conn, find, 1).nrows > 0)
		tk_raise_replaced(tk_tapped_relay);
	if (tk_is_outdated_source(read_source_version(conn)))
		tk_raise_outdated_source(tk_tapped_relay, NULL);
	return true;
}

/* Whatever ALTER SUBSCRIPTION has chosen, transactions of all origins come whole, at their commits, and as text. */
static WalRcvStreamOptions
choose_options(const WalRcvStreamOptions *options)
{
	WalRcvStreamOptions chosen;
	List	   *publications = NIL;
	ListCell   *lc;

	if (tk_tapped_relay->publications == NULL)
		publications = list_copy(options->proto.logical.publication_names);
	foreach(lc, tk_list_source_publications(tk_tapped_relay))
		publications = list_append_unique(publications, makeString(lfirst(lc)));
	memset(&chosen, 0, sizeof(chosen));
	chosen.logical = true;
	chosen.slotname = pstrdup(tk_tapped_relay->prefix);
	chosen.proto.logical.proto_version = options->proto.logical.proto_version;
	chosen.proto.logical.publication_names = publications;
	return chosen;
}

/* Lets the source convert nothing from now on (encoding.c), and returns the next command in the source's encoding. */
static const char *
take_over_conversion(WalReceiverConn *conn, const char *command)
{
	const char *set = "SELECT pg_catalog.set_config('client_encoding', pg_catalog.getdatabaseencoding(), false)";
	int			at_source;

	if (GetDatabaseEncoding() == PG_SQL_ASCII)
		return command;
	at_source = pg_char_to_encoding(tk_text_at(tk_ask_walsender(conn, set, 1), 0, 0));
	tk_expect_encoding(at_source);
	return pg_server_to_any(command, (int) strlen(command), at_source);
}

/*
 * libpqwalreceiver can't ask for logical messages, but it runs any command.  The error is the one that it would raise.
 * The walsender's grammar has no E'' strings, and doubles only quotes.
 */
static bool
start_with_messages(WalReceiverConn *conn, const WalRcvStreamOptions *options)
{
	StringInfo	command = makeStringInfo();
	WalRcvExecResult *result;
	ListCell   *lc;

	appendStringInfo(command, "START_REPLICATION SLOT \"%s\" LOGICAL " TK_LSN " (proto_version '%u', messages 'true', "
					 "publication_names '", options->slotname, LSN_FORMAT_ARGS(options->startpoint),
					 options->proto.logical.proto_version);
	foreach(lc, options->proto.logical.publication_names)
	{
		for (const char *c = quote_identifier(strVal(lfirst(lc))); *c != '\0'; c++)
			appendStringInfo(command, *c == '\'' ? "'%c" : "%c", *c);
		appendStringInfoString(command, lnext(options->proto.logical.publication_names, lc) != NULL ? "," : "')");
	}
	result = walrcv_exec(conn, take_over_conversion(conn, command->data), 0, NULL);
	if (result->status == WALRCV_ERROR)
		ereport(ERROR,
				(errcode(ERRCODE_PROTOCOL_VIOLATION),
				 errmsg("could not start WAL streaming: %s", result->err)));
	return result->status == WALRCV_OK_COPY_BOTH;
}

bool
tk_start_stream(WalReceiverConn *conn, const WalRcvStreamOptions *options)
{
	MemoryContext caller = CurrentMemoryContext;
	WalRcvStreamOptions chosen;
	ErrorData  *error;
	XLogRecPtr	confirmed;
	bool		is_proven;
	bool		has_begun;

	begin_patience();
	begin_with_relay();
	if (!tk_tapped_relay->attached)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the subscription of relay \"%s\" has no tables, and would discard all changes",
						tk_tapped_relay->name)));
	if (tk_tapped_relay->awaits_heirs)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("relay \"%s\" waits for the pipelines of the lost relay", tk_tapped_relay->name)));
	chosen = choose_options(options);
	(void) tk_ask_walsender(conn, tk_pin_walsender(timeout_ms), 1);
	if (tk_tapped_relay->publications != NULL)
		refuse_if_replaced();
	else if ((error = tk_try_subtransaction(check_objects, conn)) != NULL &&
			 (error->sqlerrcode == ERRCODE_DUPLICATE_OBJECT || error->sqlerrcode == ERRCODE_UNDEFINED_FUNCTION))
		ReThrowError(error);
	if ((error = tk_try_subtransaction(make_failover_slot, conn)) != NULL)
		ereport(WARNING,
				(errmsg("relay \"%s\" could not make its slot a failover slot: %s", tk_tapped_relay->name,
						error->message)));
	tk_streaming_server = MemoryContextStrdup(TopMemoryContext,
											  tk_text_at(tk_ask_walsender(conn, TK_NAME_SERVER, 1), 0, 0));
	is_proven = tk_prove_history(conn, &confirmed);
	chosen.startpoint = tk_plan_replay(confirmed, options->startpoint, is_proven);
	has_begun = tk_wants_emitted_messages() ? start_with_messages(conn, &chosen) :
		(tk_receiver->walrcv_startstreaming) (conn, &chosen);
	disable_timeout(STATEMENT_TIMEOUT, false);
	tk_adopt_history();
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	tk_report_stream();
	return has_begun;
}
