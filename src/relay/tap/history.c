/*
 * history.c
 *	  The proof by positions and timelines that the relay has missed nothing.
 *
 * The relay's position is that of its subscription's origin, which commits together with the applied rows.  The worker
 * confirms no position before it is durable there.  So a slot that is further on was created again, or has served a
 * clone, or this relay before it was restored.
 *
 * A position means something only in a history: a system identifier and a timeline.  Each heartbeat stores the history
 * of its stream, as "proven".  After a failover the new timeline must have branched off after the relay's position.
 * A relay of version 1.4 has confirmed more than it has stored, so the proof begins with the first such heartbeat.
 *
 * A stream from a standby crosses timelines unseen, so its history may be outdated.  But a standby that still has its
 * slot has taken back nothing, because pg_rewind and a new base backup remove all slots.
 *
 * witness.c finds the one loss that positions and timelines don't show.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "replication/origin.h"
#include "replication/worker_internal.h"
#include "storage/ipc.h"
#include "utils/timestamp.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "base/subtransaction.h"
#include "relay/attach.h"
#include "relay/entry.h"
#include "relay/restored.h"
#include "relay/source.h"
#include "relay/tap/confirmation.h"
#include "relay/tap/history.h"
#include "relay/tap/upstream.h"
#include "relay/trouble.h"

/* A confirmation costs a flush of the relay's WAL, and maybe a transaction id. */
#define CONFIRMATION_MS 500

/* A standby's copy of the primary's slot can't be read. */
#define FIND_SLOT \
	"SELECT confirmed_flush_lsn, pg_is_in_recovery()::text FROM pg_replication_slots s " \
	"WHERE slot_name = 'kafka_relay_NAME' AND database = current_database() " \
	"AND NOT (pg_is_in_recovery() AND to_jsonb(s) @> '{\"synced\": true}')"

/* Where the source's present timeline has left the stored one */
typedef struct Fork
{
	WalReceiverConn *conn;
	const char *present;
	const char *stored;
	XLogRecPtr	position;		/* Invalid: it doesn't descend from that one, or doesn't tell */
} Fork;

static const char *history = NULL;
static const char *gap = NULL;	/* why the stream may lack transactions */
static XLogRecPtr slot_position = InvalidXLogRecPtr;

/* Each line of the file has an ancestor's timeline, a tab, and the position of its end. */
static bool
find_fork(void *arg)
{
	Fork	   *fork = (Fork *) arg;
	TkTextRows	answer = tk_ask_walsender(fork->conn, psprintf("TIMELINE_HISTORY %s", fork->present), 2);
	const char *file = tk_text_at(answer, 0, 1);

	fork->position = tk_parse_lsn(tk_text_at(tk_relay_query("SELECT substring($1 FROM '(?n)^' || $2 || '\\t(\\S+)')",
															TK_ARGS(file, fork->stored)), 0, 0));
	return true;
}

/* Without the last heartbeat's numbers and its witness, the same loss causes no second comparison. */
void
tk_doubt_all_copies(const char *why)
{
	ereport(WARNING,
			(errmsg("relay \"%s\" compares all tables with the source, because %s", tk_tapped_relay->name, why)));
	(void) tk_relay_query("UPDATE kafka.relay SET heartbeat = heartbeat - '{heartbeat, claim, position}'::text[]",
						  TK_NO_ARGS);
	(void) tk_relay_query("SELECT kafka.relay_doubt(NULL, $1, has_lost => true)", TK_ARGS(why));
}

/*
 * The new timeline's transactions before the relay's position would be skipped.  An origin moves outside transactions,
 * so the doubt is committed first.  This worker has read the old position, so the next one goes on.
 */
pg_noreturn static void
go_back_to(XLogRecPtr position)
{
	tk_doubt_all_copies("a failover of the source has taken back transactions");
	tk_forget_later_positions(tk_tapped_relay, position);
	(void) tk_relay_query(psprintf("SELECT pg_replication_origin_session_reset(); "
								   "SELECT pg_replication_origin_advance('pg_%u', '" TK_LSN "')",
								   tk_tapped_relay->subscription, LSN_FORMAT_ARGS(position)), TK_NO_ARGS);
	tk_relay_commit();
	TK_SET_RELAY_STATE(heartbeat, InvalidXLogRecPtr);
	TK_SET_RELAY_STATE(passed, InvalidXLogRecPtr);
	proc_exit(0);
}

/* The doubt is for the case that the source's WAL grows past the position before somebody acts. */
pg_noreturn static void
refuse_shorter_wal(void)
{
	tk_doubt_all_copies("the source was restored");
	tk_relay_commit();
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("the source's WAL ends before what the relay has applied, as after a restore or a failover"),
			 errhint("%s", tk_make_hint(tk_tapped_relay->name, TK_BECAUSE(STREAM_UNREADABLE)))));
}

/* Without a slot the stream fails to start, and the supervisor says why. */
bool
tk_prove_history(WalReceiverConn *conn, XLogRecPtr *confirmed)
{
	TkTextRows	slot = tk_ask_walsender(conn, tk_fill_in_prefix(tk_tapped_relay, FIND_SLOT), 2);
	TkTextRows	present = tk_ask_walsender(conn, "IDENTIFY_SYSTEM", 4);
	TkTextRows	stored = tk_relay_query("SELECT split_part(h, '.', 1), split_part(h, '.', 2), heartbeat ? 'on_standby' "
										"FROM kafka.relay, jsonb_extract_path_text(heartbeat, 'proven') h "
										"WHERE h IS NOT NULL", TK_NO_ARGS);
	XLogRecPtr	position = replorigin_session_get_progress(false);
	Fork		fork = {conn, tk_text_at(present, 0, 1), tk_text_at(stored, 0, 1), InvalidXLogRecPtr};

	history = psprintf("%s.%s", tk_text_at(present, 0, 0), fork.present);
	*confirmed = slot_position = tk_parse_lsn(tk_text_at(slot, 0, 0));
	tk_streams_from_standby = tk_bool_at(slot, 0, 1);
	if (slot.nrows == 0 || (tk_streams_from_standby && tk_tapped_relay->publications == NULL))
	{
		*confirmed = slot_position = InvalidXLogRecPtr;
		return false;
	}
	if (tk_streams_from_standby && position > tk_parse_lsn(tk_text_at(present, 0, 2)))
		ereport(ERROR,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("the source is a standby that has yet to replay what the relay has applied")));
	if (stored.nrows > 0 && strcmp(tk_text_at(stored, 0, 0), tk_text_at(present, 0, 0)) != 0)
		gap = "the source was upgraded, or is another cluster";
	else if (stored.nrows > 0 && strcmp(fork.stored, fork.present) != 0 && !tk_bool_at(stored, 0, 2))
	{
		if (tk_try_subtransaction(find_fork, &fork) != NULL || XLogRecPtrIsInvalid(fork.position))
			gap = "the source's timeline is not known to continue the earlier one";
		else if (fork.position < position)
			go_back_to(fork.position);
	}
	if (position > tk_parse_lsn(tk_text_at(present, 0, 2)))
		refuse_shorter_wal();
	if (stored.nrows > 0 && gap == NULL && slot_position > position)
	{
		tk_refuse_if_restored(tk_tapped_relay);
		gap = "the relay's slot has passed transactions that the relay lacks";
	}
	return gap == NULL;
}

/*
 * An origin moves only forward, and only by a transaction with an id.  Pipelines take an origin's time for the source's
 * (decode/times.c), unless it is before the year 2000.  Zero won't do, because the commit would replace it by our time.
 */
static void
store_position(XLogRecPtr position)
{
	(void) GetTopTransactionId();
	tk_origin_commit_end() = position;
	tk_origin_commit_time() = SetEpochTimestamp();
}

/* The doubt commits together with the position and the history that have shown its cause. */
void
tk_adopt_history(void)
{
	if (gap != NULL)
		tk_doubt_all_copies(gap);
	(void) tk_relay_query("UPDATE kafka.relay SET heartbeat = heartbeat || jsonb_build_object('proven', $1) "
						  "WHERE heartbeat ->> 'proven' <> $1", TK_ARGS(history));
	if (slot_position > replorigin_session_get_progress(false))
		store_position(slot_position);
	tk_relay_commit();
	tk_pin_setting("kafka_relay.history", history);
}

/*
 * PostgreSQL also confirms WAL that has brought no change.  A walsender's shutdown asks until it gets that position as
 * flushed.  If it gets no flushed position at all, it goes by the received one, and leaves the slot where it is.
 */
XLogRecPtr
tk_limit_confirmation(XLogRecPtr position, bool is_urgent)
{
	static XLogRecPtr confirmable = InvalidXLogRecPtr;
	static int64 due_us = 0;
	MemoryContext caller = CurrentMemoryContext;

	if (position <= confirmable || (!is_urgent && tk_now_us() < due_us))
		return Min(position, confirmable);
	if (!in_remote_transaction && !IsTransactionState() && position > replorigin_session_get_progress(false))
	{
		StartTransactionCommand();
		store_position(position);
		CommitTransactionCommand();
		MemoryContextSwitchTo(caller);
	}
	confirmable = tk_find_confirmable(replorigin_session_get_progress(true));
	TK_FAILPOINT(RELAY_POSITION_STORED);
	due_us = tk_deadline_in(CONFIRMATION_MS);
	return is_urgent && confirmable < position ? InvalidXLogRecPtr : Min(position, confirmable);
}
