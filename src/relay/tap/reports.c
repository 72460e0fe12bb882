/*
 * reports.c
 *	  Writes the apply worker's commits and errors into the relay's shared memory.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "fmgr.h"
#include "replication/origin.h"
#include "replication/worker_internal.h"
#include "utils/timestamp.h"

#include "base/clock.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "registry/registry.h"
#include "relay/entry.h"
#include "relay/tap/encoding.h"
#include "relay/tap/reports.h"

PG_FUNCTION_INFO_V1(tk_relay_note);

/* PostgreSQL tells the type and the label only in this message, which settings.c keeps in English. */
#define NO_LABEL "invalid input value for enum "

/* A transaction that is so late can wait for the supervisor's next tick. */
#define BACKLOG_MS 1000

/* So many starts may fail because of an earlier error. */
#define AFTERMATH_STARTS 3

Oid			tk_changed_table = InvalidOid;

static emit_log_hook_type previous_log_hook = NULL;
static bool has_stream = false;
static XLogRecPtr reported = InvalidXLogRecPtr; /* the origin's position */

/* The present transaction has followed a message of the source. */
static bool has_message = false;

/*
 * The commit is asynchronous.  The supervisor flushes it together with those that follow meanwhile, and then wakes the
 * pipelines.  In a backlog it does so only once a tick, because each flush costs an fsync and a Kafka transaction.
 *
 * heartbeat: its number, or 0.  A transaction without an id doesn't move the origin, so a worker may repeat it and then
 * fail again.
 */
static void
store_commit(int64 heartbeat, bool has_id)
{
	TimestampTz now = GetCurrentTimestamp();
	TkRelayEntry *entry = tk_lock_relay_entry();
	bool		has_news = has_message || heartbeat != 0;

	has_message = false;
	if (entry == NULL)
		return;
	entry->state.written = XactLastCommitEnd;
	entry->state.committed_at = tk_origin_commit_time();
	entry->state.applied_at = now;
	entry->state.messages += has_news;
	if (heartbeat != 0)
	{
		entry->state.heartbeat = tk_origin_commit_end();
		entry->state.heartbeat_number = heartbeat;
	}
	if (has_id)
		entry->state.error.sqlerrcode = entry->state.error.cut_streams = 0;
	if (has_news || !TimestampDifferenceExceeds(entry->state.committed_at - entry->state.clock_offset, now, BACKLOG_MS))
		SetLatch(entry->supervisor);
	tk_unlock_relay_entry();
}

/* The worker also commits when it reads its subscription again, and the origin's position is then unchanged. */
static void
report_commit(XactEvent event, void *arg)
{
	if (event != XACT_EVENT_COMMIT || !in_remote_transaction || tk_origin_commit_end() == reported)
		return;
	reported = tk_origin_commit_end();
	store_commit(0, TransactionIdIsValid(GetTopTransactionIdIfAny()));
}

void
tk_report_heartbeat(int64 number)
{
	reported = tk_origin_commit_end();
	store_commit(number, true);
}

/* The message of a data exception may quote a value, which a mask should hide.  Its context names table and column. */
static const char *
describe_error(const ErrorData *error)
{
	const char *place = error->context != NULL ? error->context : "";

	if (strrchr(place, '\n') != NULL)
		place = strrchr(place, '\n') + 1;
	if (ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_DATA_EXCEPTION || error->message == NULL)
		return psprintf("a value does not fit its column, in %s", place);
	if (error->sqlerrcode == ERRCODE_QUERY_CANCELED && !has_stream)
		return "the source does not answer";
	/* An error of the walsender has the stream's encoding. */
	return error->sqlerrcode == ERRCODE_PROTOCOL_VIOLATION ?
		tk_convert_leniently(error->message, (int) strlen(error->message)) : error->message;
}

/*
 * A worker can start while its failed predecessor still has the origin or the slot.  That error must not hide the first
 * one, unless it keeps coming.
 */
static bool
is_aftermath(TkApplyError *last, const ErrorData *error)
{
	bool		finds_in_use = error->sqlerrcode == ERRCODE_OBJECT_IN_USE ||
	error->sqlerrcode == ERRCODE_PROTOCOL_VIOLATION;

	if (has_stream || !finds_in_use || last->sqlerrcode == 0 || last->is_at_start)
		return false;
	return ++last->failed_starts <= AFTERMATH_STARTS;
}

static void
store_error(TkApplyError *last, const ErrorData *error)
{
	bool		lacks_label = error->message != NULL && strncmp(error->message, NO_LABEL, strlen(NO_LABEL)) == 0;
	bool		is_same = last->sqlerrcode == error->sqlerrcode && last->is_at_start != has_stream;

	last->repeats = is_same ? last->repeats + 1 : 1;
	last->cut_streams += has_stream && error->sqlerrcode == ERRCODE_CONNECTION_FAILURE;
	last->is_at_start = !has_stream;
	last->sqlerrcode = error->sqlerrcode;
	last->count++;
	last->table = tk_changed_table;
	tk_copy_text(last->label, sizeof(last->label), lacks_label ? error->message + strlen(NO_LABEL) : "");
	tk_copy_text(last->message, sizeof(last->message), describe_error(error));
	tk_copy_text(last->hint, sizeof(last->hint), error->hint != NULL ? error->hint : "");
	last->failed_starts = 0;
}

/* An error ends the apply worker. */
static void
report_error(ErrorData *error)
{
	TkRelayEntry *entry = error->elevel == ERROR ? tk_lock_relay_entry() : NULL;

	if (entry != NULL)
	{
		if (!is_aftermath(&entry->state.error, error))
			store_error(&entry->state.error, error);
		SetLatch(entry->supervisor);
		tk_unlock_relay_entry();
	}

	/* The log must not have a row's values either. */
	if (ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_DATA_EXCEPTION && OidIsValid(tk_changed_table))
	{
		error->message = pstrdup("a value does not fit its column");
		error->detail = NULL;
	}
	if (ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_INTEGRITY_CONSTRAINT_VIOLATION)
		error->detail = NULL;

	/* The context of a migration's warning has its statement, with the value that a new column has in all rows. */
	if (error->elevel < ERROR)
		error->hide_ctx = true;

	/* From version 18 on PostgreSQL logs a row that it misses, with its values.  The tap passes that change on. */
	if (error->elevel == LOG && error->funcname != NULL && strcmp(error->funcname, "ReportApplyConflict") == 0)
		error->output_to_server = false;
	else if (previous_log_hook != NULL)
		previous_log_hook(error);
}

void
tk_begin_reports(void)
{
	tk_commit_quietly();
	RegisterXactCallback(report_commit, NULL);
	previous_log_hook = emit_log_hook;
	emit_log_hook = report_error;
}

void
tk_report_stream(void)
{
	has_stream = true;
	TK_SET_RELAY_STATE(changing_since, 0);
}

/* A Relation message has the table's id, and then its schema and its name. */
void
tk_report_table(const TkStreamedTable *table)
{
	static const TkStreamedTable *reported = NULL;
	TkRelayEntry *entry = table != reported ? tk_lock_relay_entry() : NULL;

	if (entry == NULL)
		return;
	if (table == NULL || entry->state.changing_since == 0)
		entry->state.changing_since = table != NULL ? GetCurrentTimestamp() : 0;
	if (table != NULL)
	{
		const char *schema = table->relation.data + table->relation.cursor + sizeof(LogicalRepRelId);

		snprintf(entry->state.changed_table, sizeof(entry->state.changed_table), "%s.%s", schema,
				 schema + strlen(schema) + 1);
		entry->state.changed_us = tk_now_us();
	}
	reported = table;
	tk_unlock_relay_entry();
}

/* SQL: kafka.relay_note() returns void */
Datum
tk_relay_note(PG_FUNCTION_ARGS)
{
	has_message = true;
	PG_RETURN_VOID();
}
