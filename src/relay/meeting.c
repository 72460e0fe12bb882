/*
 * meeting.c
 *	  Finds a snapshot at the source and a moment of the relay that have the same transactions.
 *
 * The snapshot of a new replication slot has exactly the transactions that commit before the slot's position.  That
 * position is known only afterwards, so the gate is closed first.  The slot's creation waits for open transactions,
 * which may take hours.  While it does, its position can only come after the present end of the WAL, so the gate moves
 * there and the stream goes on.  The result is checked all the same.
 *
 * A standby doesn't show whether the creation still waits.  There the gate follows the end of the WAL as of the
 * previous look, because a slot that was ready by then would have been reported since.
 *
 * The supervisor supplies no rows during that wait, so a meeting can also be deferred.  Each further attempt waits
 * twice as long, because a source may always have a long transaction.
 */
#include "postgres.h"

#include "miscadmin.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "base/subtransaction.h"
#include "relay/entry.h"
#include "relay/meeting.h"
#include "relay/ranges/reader.h"
#include "relay/source.h"
#include "relay/tap/apply_limit.h"
#include "relay/watch.h"

/* The state names a transaction that has been awaited for so long. */
#define PATIENCE_MS TK_PAUSE(5000)

/*
 * The position is read first.  The second column names the transaction for which the reader waits.  The third says
 * whether anybody waits for the meeting's locks or snapshot.
 */
#define LOOK_AT_READER \
	"SELECT " TK_WAL_END ", " TK_FIND_AWAITED ", " \
	"EXISTS (SELECT FROM pg_locks WHERE NOT granted AND $1 = ANY (pg_blocking_pids(pid)))"

#define FIRST_ATTEMPT_MS 1000
#define FIRST_ATTEMPT_ON_STANDBY_MS 35000

/* A standby can take no transaction id, and has no locks that would tell when the older transactions have ended. */
#define FIND_HORIZON "SELECT CASE WHEN pg_is_in_recovery() THEN '3' ELSE pg_current_xact_id() END"

#define FIND_OLDER \
	"SELECT " TK_NAME_TRANSACTION("pid", "gid") " " \
	"FROM pg_locks LEFT JOIN pg_prepared_xacts ON transaction = transactionid WHERE granted " \
	"AND mode = 'ExclusiveLock' AND age(transactionid) > age($1::xid8::xid) ORDER BY age(transactionid) DESC LIMIT 1"

#define READER_NAME "'kafka_relay_NAME reader'"

static TkSource *reader = NULL;
static bool creates_slot = false;
static XLogRecPtr earlier_end;	/* of the source's WAL, at the previous look */
static int64 look_due_us = 0;
static int64 patience_us = 0;

static struct
{
	int			count;			/* of the attempts in a row that were given up */
	int64		due_us;			/* when the present attempt is given up; 0: never */
	char		horizon[24];	/* the transactions before this id must end first; empty: none */
}			deferral;

/* A process that computes doesn't notice a closed connection. */
pg_noreturn static void
give_way(const char *pid)
{
	(void) tk_source_query(tk_control, "SELECT pg_terminate_backend($1)", TK_ARGS(pid));
	tk_close_source(reader);
	ereport(ERROR,
			(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
			 errmsg("the relay gives way to a statement at the source")));
}

void
tk_watch_meeting(void)
{
	char		pid[16];
	TkTextRows	look;

	tk_keep_watch();
	if (!tk_is_source_open(reader) || tk_now_us() < look_due_us)
		return;
	snprintf(pid, sizeof(pid), "%d", tk_source_pid(reader));
	look = tk_source_query(tk_control, LOOK_AT_READER, TK_ARGS(pid));
	look_due_us = tk_deadline_in(TK_TICK_MS);
	if (tk_bool_at(look, 0, 2))
		give_way(pid);
	if (creates_slot && tk_text_at(look, 0, 1) != NULL)
	{
		tk_show_relay_wait(tk_now_us() >= patience_us ? tk_text_at(look, 0, 1) : NULL);
		tk_set_gate(tk_follows_standby() ? earlier_end : tk_parse_lsn(tk_text_at(look, 0, 0)));
		earlier_end = tk_parse_lsn(tk_text_at(look, 0, 0));
		if (deferral.due_us != 0 && tk_now_us() >= deferral.due_us)
		{
			strlcpy(deferral.horizon, tk_text_at(tk_source_query(tk_control, FIND_HORIZON, TK_NO_ARGS), 0, 0),
					sizeof(deferral.horizon));
			give_way(pid);
		}
	}
	tk_free_text_rows(look);
}

/* The slot's creation has flushed the WAL up to the position, so the stream gets there even if the source is idle. */
static bool
await_apply_worker(XLogRecPtr position)
{
	TkRelayState state;

	tk_set_gate(position);
	while (tk_read_relay_state(&state) && state.passed < position && tk_is_stream_intact())
	{
		if (state.waiting >= position)
			return true;
		tk_nap(TK_TICK_MS);
		tk_watch_meeting();
	}
	return false;
}

TkSource *
tk_meet_source(const TkRelay *relay)
{
	XLogRecPtr	position;

	reader = NULL;
	creates_slot = false;
	reader = tk_connect_source(relay->conninfo, relay->login, true, tk_watch_meeting);
	(void) tk_ask_source(reader, relay, "SET application_name = " READER_NAME, TK_NO_ARGS);
	tk_prove_server(reader, relay);
	look_due_us = tk_deadline_in(TK_TICK_MS / 5);
	patience_us = tk_deadline_in(PATIENCE_MS);
	earlier_end = tk_parse_lsn(tk_text_at(tk_source_query(tk_control, "SELECT " TK_WAL_END, TK_NO_ARGS), 0, 0));
	tk_set_gate(earlier_end);
	creates_slot = true;
	position = tk_create_source_slot(reader, psprintf("%s_%d", relay->prefix, tk_source_pid(reader)), true);
	creates_slot = false;
	tk_show_relay_wait(NULL);
	return await_apply_worker(position) ? reader : NULL;
}

static bool
attempt_meeting(void *arg)
{
	if (tk_meet_source((const TkRelay *) arg) == NULL)
		tk_end_meeting();
	return true;
}

TkSource *
tk_meet_or_defer(const TkRelay *relay)
{
	int64		first_ms = tk_follows_standby() ? FIRST_ATTEMPT_ON_STANDBY_MS : FIRST_ATTEMPT_MS;
	ErrorData  *error;

	deferral.due_us = tk_deadline_in(first_ms << Min(deferral.count, 16));
	error = tk_try_subtransaction(attempt_meeting, (void *) relay);
	if (error != NULL && deferral.horizon[0] == '\0')
		ReThrowError(error);
	deferral.count = error != NULL ? deferral.count + 1 : 0;
	return error == NULL ? reader : NULL;
}

bool
tk_is_meeting_deferred(void)
{
	if (deferral.horizon[0] != '\0' && tk_now_us() >= look_due_us)
	{
		const char *older = tk_text_at(tk_source_query(tk_control, FIND_OLDER, TK_ARGS(deferral.horizon)), 0, 0);

		look_due_us = tk_deadline_in(TK_HEARTBEAT_MS / 4);
		tk_show_relay_wait(older);
		if (older == NULL)
			deferral.horizon[0] = '\0';
	}
	return deferral.horizon[0] != '\0';
}

void
tk_end_meeting(void)
{
	deferral.due_us = 0;
	if (reader != NULL)
		tk_close_source(reader);
	reader = NULL;
	tk_show_relay_wait(NULL);
	tk_set_gate(TK_GATE_OPEN);
}

void
tk_end_earlier_meetings(const TkRelay *relay)
{
	deferral.horizon[0] = '\0';
	(void) tk_ask_source(tk_control, relay, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
						 "WHERE application_name = " READER_NAME " AND backend_type = 'walsender' "
						 "AND usename = current_user AND datname = current_database()", TK_NO_ARGS);
}
