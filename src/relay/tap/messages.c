/*
 * messages.c
 *	  Decides for each message of the stream what the tap does before PostgreSQL applies it.
 *
 * The worker applies a message before it asks for the next one.  In place of one that it must not apply, it gets a
 * keepalive.
 *
 * The changes of a copy that is not in doubt go straight to PostgreSQL.  If the copy is wrong after all, PostgreSQL
 * either misses the row, which shows afterwards, or fails.  Then the next worker begins with the same transaction.  So
 * each worker is careful until its first commit: it fits all changes, and reads the transaction ahead.
 */
#include "postgres.h"

#include "access/xact.h"
#include "libpq/pqformat.h"
#include "replication/origin.h"
#include "replication/worker_internal.h"
#include "utils/fmgrprotos.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "base/clock.h"
#include "relay/tap/apply_limit.h"
#include "relay/tap/backlog.h"
#include "relay/tap/change.h"
#include "relay/tap/changed_types.h"
#include "relay/tap/computed_values.h"
#include "relay/tap/direct.h"
#include "relay/tap/emitted.h"
#include "relay/tap/fit.h"
#include "relay/tap/heartbeats.h"
#include "relay/tap/history.h"
#include "relay/tap/large_values.h"
#include "relay/tap/messages.h"
#include "relay/tap/relations.h"
#include "relay/tap/reports.h"
#include "relay/tap/start.h"
#include "relay/tap/upstream.h"
#include "relay/tap/witness.h"
#include "slots/relay_writes.h"

/* The worker's feedback has 'r', the positions that it has received, flushed and applied, a time, and a request. */
#define FEEDBACK_LEN 34
#define RECEIVED_AT 1
#define FLUSHED_AT 9
#define TIME_AT 25
#define REQUEST_AT 33

/* This is longer than the time between two heartbeats. */
#define SILENCE_MS 3000

/* The keepalives that stand for passed changes would cause a feedback in each transaction. */
#define FEEDBACK_MS 100

static TkStreamMessage held;	/* a Begin that waits at the gate */
static bool is_careful = true;
static bool is_skipped = false; /* the transaction, by ALTER SUBSCRIPTION ... SKIP */
static bool is_asked = false;	/* the source wants feedback */
static RepOriginId own_origin = 0;
static LogicalRepRelId message_table = InvalidOid;
static List *truncated = NIL;	/* the tables (TkStreamedTable) of the last message */

/* The UPDATE or DELETE that PostgreSQL has got last, for a copy that was not in doubt */
static struct
{
	TkStreamedTable *table;		/* NULL: none */
	char		kind;
	StringInfoData body;
	int64		count;
}			unchecked;

static int64
count_changed_rows(Oid copy, char kind)
{
	return DatumGetInt64(DirectFunctionCall1(kind == LOGICAL_REP_MSG_UPDATE ? pg_stat_get_xact_tuples_updated :
											 pg_stat_get_xact_tuples_deleted, ObjectIdGetDatum(copy)));
}

static void
check_last_change(void)
{
	TkStreamedTable *table = unchecked.table;

	unchecked.table = NULL;
	if (table == NULL || count_changed_rows(table->copy, unchecked.kind) != unchecked.count)
		return;
	tk_note_wrong_copy(table, "a change of the source did not fit its copy", TK_COPY_KEYS);
	(void) tk_fit_change(table, unchecked.kind, unchecked.body);
}

/* A message may alter copies, and take long for that. */
static TkApplying
pass_own_message(TkStreamMessage message)
{
	tk_report_table(NULL);
	tk_close_catalog_connection();
	tk_tidy_large_values();
	tk_outdate_streamed_tables();
	return tk_has_descriptions(message) && tk_read_ahead(message) ? TK_APPLY_NOT : TK_APPLY;
}

/* An UPDATE that needs values of the source comes a second time, when the changes after it have been queued. */
static TkApplying
pass_unstored(TkStreamMessage message, TkStreamedTable *table, char kind, StringInfoData body)
{
	TkStreamedChange *change = tk_open_change(table, kind, body);
	bool		needs_values = tk_needs_large_values(change);

	if (table->uncertain != NULL)
		tk_note_wrong_copy(table, "a column may be a hidden one", TK_COPY_CHANGES);
	if (!needs_values || !tk_look_ahead(message))
	{
		if (needs_values)
			tk_add_large_values(change);
		tk_pass_change(change, NULL);
	}
	tk_close_change(change);
	return TK_APPLY_NOT;
}

static TkApplying
pass_change(TkStreamMessage message, char kind, StringInfoData body)
{
	StringInfoData rest = body;
	LogicalRepRelId id = pq_getmsgint(&rest, 4);
	TkStreamedTable *table;
	TkApplying	applying = TK_APPLY;

	if (id == message_table)
		return pass_own_message(message);
	tk_changed_table = id;
	table = tk_get_streamed_table(id);
	tk_report_table(table);
	if (is_skipped)
		tk_note_wrong_copy(table, "a transaction was skipped", TK_COPY_CHANGES);
	else if (table->verdict != TK_FOLLOW && !tk_admit_from_backlog(table, kind, body))
		return TK_APPLY_NOT;
	if (is_skipped || table->is_ignored || (table->inserts_only && kind != LOGICAL_REP_MSG_INSERT))
		return TK_APPLY_NOT;
	if (table->changeable != NULL && table->verdict == TK_FOLLOW)
		tk_follow_changed_types(table, body);
	body = tk_add_computed_values(table, kind, body);
	if (table->is_supplied)
		tk_note_supplied_change(table);
	if (!table->keeps_rows)
		return pass_unstored(message, table, kind, body);
	if (table->is_doubted || table->is_supplied || is_careful)
		applying = tk_fit_change(table, kind, body);
	if (applying == TK_APPLY_NOT || tk_apply_directly(table, kind, body, applying == TK_APPLY_QUIETLY))
		return TK_APPLY_NOT;
	if (applying == TK_APPLY && kind != LOGICAL_REP_MSG_INSERT)
	{
		unchecked.table = table;
		unchecked.kind = kind;
		unchecked.body = body;
		unchecked.count = count_changed_rows(table->copy, kind);
	}
	return applying;
}

static TkApplying
pass_relation(StringInfo body, bool is_replayed)
{
	StringInfoData rest = *body;
	const LogicalRepRelation *relation = logicalrep_read_rel(&rest);

	/* The user's publication may have a stranger's table of this name. */
	if (tk_tapped_relay->publications == NULL && strcmp(relation->nspname, tk_tapped_relay->prefix) == 0 &&
		strcmp(relation->relname, "message") == 0)
	{
		message_table = relation->remoteid;
		return TK_APPLY;
	}
	tk_note_relation(body, is_replayed);
	return TK_APPLY_NOT;
}

static void
map_truncated_tables(StringInfo body)
{
	bool		ignored;
	ListCell   *lc;

	foreach(lc, logicalrep_read_truncate(body, &ignored, &ignored))
	{
		TkStreamedTable *table = lfirst_oid(lc) != message_table ? tk_get_streamed_table(lfirst_oid(lc)) : NULL;

		tk_report_table(table);
		if (table != NULL && is_skipped)
			tk_note_wrong_copy(table, "a transaction was skipped", TK_COPY_CHANGES);
		else if (table != NULL && table->verdict == TK_FOLLOW)
		{
			MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

			truncated = lappend(truncated, table);
			MemoryContextSwitchTo(caller);
		}
	}
}

/* This follows the TRUNCATE, whose warnings depend on whether the tables have had rows. */
static void
note_truncations(void)
{
	for (; truncated != NIL; truncated = list_delete_last(truncated))
		tk_note_truncation(llast(truncated));
}

static TkApplying
pass_begin(TkStreamMessage message, StringInfo body)
{
	LogicalRepBeginData begin;

	if (is_careful && tk_read_ahead(message))
		return TK_APPLY_NOT;
	logicalrep_read_begin(body, &begin);
	held = message;
	if (!tk_pass_gate(begin.final_lsn))
		return TK_APPLY_NOT;
	held.len = 0;
	tk_streamed_xid = begin.xid;
	if (tk_is_backlog && begin.final_lsn >= tk_tapped_relay->backlog_end)
		tk_outdate_streamed_tables();
	tk_is_backlog = begin.final_lsn < tk_tapped_relay->backlog_end;
	is_skipped = tk_skipped_commit() == begin.final_lsn;
	return TK_APPLY;
}

static void
end_care(void)
{
	if (is_careful)
		tk_end_patience();
	is_careful = false;
}

/* A transaction that writes nothing doesn't move the origin, so the next worker may get it again. */
static void
note_commit(void)
{
	tk_report_table(NULL);
	if (TransactionIdIsValid(GetTopTransactionIdIfAny()))
		end_care();
}

static TkApplying
pass_message(TkStreamMessage message)
{
	StringInfoData body = {0};
	char		kind = tk_open_message(message, &body);

	tk_changed_table = InvalidOid;
	if (tk_witness_message(message))
		return kind == LOGICAL_REP_MSG_RELATION ? pass_relation(&body, true) : TK_APPLY_NOT;
	if (!tk_is_replaying() && tk_apply_heartbeats(message))
		end_care();
	if (kind == LOGICAL_REP_MSG_INSERT || kind == LOGICAL_REP_MSG_UPDATE || kind == LOGICAL_REP_MSG_DELETE)
	{
		TkApplying	applying = pass_change(message, kind, body);

		tk_changing_xid = tk_streamed_xid;
		return applying;
	}
	if (kind == LOGICAL_REP_MSG_BEGIN)
		return pass_begin(message, &body);
	if (kind == LOGICAL_REP_MSG_RELATION)
		return pass_relation(&body, false);
	if (kind == LOGICAL_REP_MSG_MESSAGE)
	{
		if (!is_skipped || !in_remote_transaction)
			tk_pass_emitted_message(&body);
		tk_changing_xid = tk_streamed_xid;
		return TK_APPLY_NOT;
	}
	if (kind == LOGICAL_REP_MSG_COMMIT)
		note_commit();
	else if (kind == LOGICAL_REP_MSG_TRUNCATE)
	{
		map_truncated_tables(&body);
		tk_changing_xid = tk_streamed_xid;
	}
	else if (message.len > 0 && message.data[0] == 'k')
		is_asked |= message.data[message.len - 1] != 0;
	return TK_APPLY;
}

/*
 * The origin is set anew for each message.  That also helps releases before 16.9 and 17.5, which forget it at an error
 * that is caught, and would then repeat transactions.
 */
int
tk_receive_message(WalReceiverConn *conn, char **buffer, pgsocket *socket)
{
	static MemoryContext context = NULL;
	MemoryContext caller;
	TkStreamMessage message;
	TkApplying	applying;

	if (context == NULL)
	{
		context = AllocSetContextCreate(TopMemoryContext, "relay tap", ALLOCSET_DEFAULT_SIZES);
		own_origin = tk_write_origin;
	}
	tk_write_origin = own_origin;
	caller = MemoryContextSwitchTo(context);
	check_last_change();
	note_truncations();
	message = held.len > 0 ? held : tk_read_stream(conn, socket);
	if (message.len == 0)
		tk_bear_silence();
	tk_follow_message_options();
	applying = pass_message(message);
	message = tk_take_completed_message(message);
	MemoryContextSwitchTo(caller);
	MemoryContextReset(context);
	if (applying == TK_APPLY_NOT)
		message = tk_make_keepalive(held.len > 0);
	else if (message.len > 0 && message.data[0] == 'w' && IsTransactionState())
		CommandCounterIncrement();	/* PostgreSQL must see what the tap has written */
	tk_write_origin = applying == TK_APPLY_QUIETLY ? TK_QUIET_ORIGIN : own_origin;
	*buffer = message.data;
	return message.len;
}

/*
 * A walsender that decodes a long rewrite reads feedback only once in half of its timeout, and speaks only if asked.
 * PostgreSQL's worker asks after half of its own timeout.  So the answer would come just as the worker gives up, and
 * the next walsender would decode the rewrite again.
 */
static bool
needs_answer(void)
{
	return TimestampDifferenceExceeds(MyLogicalRepWorker->last_recv_time, GetCurrentTimestamp(),
									  Min(wal_receiver_timeout / 4, SILENCE_MS));
}

/*
 * A transaction that was read ahead must commit even if the connection has ended meanwhile.  During a replay the
 * feedback has no positions.  So the slot stays, and the walsender tells its position as soon as it has caught up.
 */
void
tk_send_feedback(WalReceiverConn *conn, const char *buffer, int len)
{
	static int64 due_us = 0;
	char		feedback[FEEDBACK_LEN];
	uint64		flushed;

	if (in_remote_transaction && (tk_has_read_ahead() || (!is_asked && tk_now_us() < due_us)))
		return;
	due_us = tk_deadline_in(FEEDBACK_MS);
	if (len == FEEDBACK_LEN && buffer[0] == 'r')
	{
		buffer = memcpy(feedback, buffer, len);
		if (tk_is_replaying())
			memset(feedback + RECEIVED_AT, 0, TIME_AT - RECEIVED_AT);
		memcpy(&flushed, feedback + FLUSHED_AT, sizeof(flushed));
		flushed = pg_hton64(tk_limit_confirmation(pg_ntoh64(flushed), is_asked));
		memcpy(feedback + FLUSHED_AT, &flushed, sizeof(flushed));
		if (needs_answer())
			feedback[REQUEST_AT] = true;
		is_asked = false;
	}
	(tk_receiver->walrcv_send) (conn, buffer, len);
}
