/*
 * handover.c
 *	  The supervisor's work for the case that this relay is lost and replaced, and for the end of such a replacement.
 *
 * A new relay would have only Kafka, the source's slot, and the "notes" that this file keeps up to date:
 * the pipelines with their masks, warnings and unfinished work ("A lost relay" in README).  So with "confirm": "kafka"
 * the slot may pass a change only when Kafka or the notes have all that follows from it.  For that a position of the
 * source goes through two "rounds", each of which lasts until every pipeline has committed a later checkpoint:
 *
 *	1. The pipelines send the changes up to the position.  They store the warnings that these cause, and the
 *	   "wanted keys" of rows that the relay must read at the source for them.  Then the notes are written.
 *	2. The pipelines send the rows that the relay had read for them before those notes were written.
 *
 * The position then becomes in_kafka, up to which the apply worker confirms the slot (tap/confirmation.c).
 *
 * The notes contain no keys.  If they only said that a table has wanted keys, a new relay would have to read that whole
 * table.  So round 1 also waits until the rows of its wanted keys have been read.  Until then the slot has the changes,
 * from which a new relay would get the same keys.  Only a table whose keys take too long gets such a note.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "replication/worker_internal.h"
#include "utils/builtins.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/pg_compat.h"
#include "base/process.h"
#include "base/subtransaction.h"
#include "relay/entry.h"
#include "relay/handover.h"
#include "relay/note_keeping.h"
#include "relay/restored.h"
#include "relay/source.h"
#include "relay/watch.h"
#include "slots/wal_reader.h"

/* Unless a process waits for them, the notes are written at most every NOTES_MS, and take 1/20 of a core at most. */
#define NOTES_SHARE 20
#define NOTES_MS 500

/* If the slot is held back for this long, kafka.relays shows the reason. */
#define LATE_MS (TK_PAUSE(10000) + 3 * TK_HEARTBEAT_MS)

/* Kafka is asked for the notes at least this often, because somebody may delete their topic. */
#define CHECK_MS TK_PAUSE(300000)

/* After Kafka has failed, the supervisor does its other work for this time. */
#define FAILURE_MS TK_PAUSE(10000)

/* Round 1 waits at most this long for wanted keys. */
#define WANTED_MS TK_PAUSE(120000)

#define FIND_AWAITED_KEYS \
	"SELECT FROM kafka.relay_wanted, kafka.relay WHERE is_in_slot AND noted_at > wanted_passed " \
	"AND noted_at <= $1::pg_lsn LIMIT 1"

#define FIND_LATE_PIPELINE \
	"SELECT name FROM kafka.pipeline p WHERE NOT dropping AND NOT EXISTS (SELECT FROM kafka.checkpoint c " \
	"WHERE c.pipeline_id = p.pipeline_id AND state = 'committed' AND end_lsn >= $1::pg_lsn) ORDER BY 1"

static char stamp[40];			/* kafka.relay_stamp_notes() when the notes were last written */
static uint64 digest;			/* of these notes */
static int64 check_us;			/* when they are compared with Kafka's, even if they are the same */
static int64 retry_us;			/* Kafka has failed, and isn't asked before this time */
static char failure[512];
static int64 due_us;
static TkAppliedPosition in_round[2];
static int64 late_us;

/* Round 1 waits for the keys that were stored up to this position of the relay's WAL.  Invalid: not known yet. */
static XLogRecPtr keys_until;
static int64 keys_due_us;

static bool stored_reliance;

void
tk_begin_handover(void)
{
	stored_reliance = tk_bool_at(tk_relay_query("SELECT relies_on_disk FROM kafka.relay", TK_NO_ARGS), 0, 0);
	if (stored_reliance)
		TK_SET_RELAY_STATE(relies_on_disk, true);
	stamp[0] = '\0';
	digest = 0;
	due_us = check_us = retry_us = 0;
	late_us = tk_deadline_in(LATE_MS);
}

/*
 * Stores and logs that the slot has passed changes which only the relay's disk has, or that this has ended.  After a
 * restart nothing else would tell, if a pipeline is stopped.  If a crash comes first, kafka.relays lacks that state
 * until the slot nears its limit again.  A new relay's warning of the gap doesn't depend on it.
 */
static void
store_reliance(const TkRelay *relay, bool relies_on_disk)
{
	(void) tk_relay_query("UPDATE kafka.relay SET relies_on_disk = $1::boolean",
						  TK_ARGS(relies_on_disk ? "true" : "false"));
	tk_relay_commit();
	stored_reliance = relies_on_disk;
	if (relies_on_disk)
		ereport(LOG, (errmsg("relay \"%s\": %s", relay->name, TK_DISK_MATTERS)));
	else if (relay->confirms_kafka)
		ereport(LOG, (errmsg("relay \"%s\": the source again keeps each change until Kafka has it", relay->name)));
}

/* Returns the source's position up to which the apply worker has committed. */
static const char *
find_applied(const TkRelay *relay)
{
	return tk_text_at(tk_relay_query("SELECT pg_replication_origin_progress('pg_' || $1, false)",
									 TK_ARGS(psprintf("%u", relay->subscription))), 0, 0);
}

/*
 * Must Kafka be asked, even if the notes are the same?  Its answer also confirms the claim, which a new stream needs
 * before it moves the slot, and a pipeline before it sends.
 */
static bool
needs_check(const TkRelay *relay)
{
	TkRelayState state;

	(void) tk_read_relay_state(&state);
	return relay->publications != NULL &&
		(!state.has_claim || state.notes_wanted_us > state.noted_us || tk_now_us() >= check_us);
}

/* Acts on what the source or Kafka has said of the claim.  A replaced relay must leave the slot to its successor. */
static void
note_claim(const TkRelay *relay, bool has_claim)
{
	if (!has_claim && relay->publications != NULL)
	{
		TK_SET_RELAY_STATE(is_replaced, true);
		tk_stop_apply_worker(relay->subscription);
		tk_send_heartbeat();
	}
	if (!has_claim)
		tk_raise_replaced(relay);
	TK_SET_RELAY_STATE(has_claim, true);
	check_us = tk_deadline_in(CHECK_MS);
}

/* Writes the notes, unless they are unchanged. */
static bool
write_notes(void *arg)
{
	const TkRelay *relay = (const TkRelay *) arg;
	const char *present = tk_text_at(tk_relay_query("SELECT kafka.relay_stamp_notes()", TK_NO_ARGS), 0, 0);
	bool		is_due = needs_check(relay);
	const char *notes;
	uint64		hash;

	if (strcmp(present, stamp) == 0 && !is_due)
		return true;
	notes = tk_text_at(tk_relay_query("SELECT json_agg(n) FROM kafka.relay_list_notes() n", TK_NO_ARGS), 0, 0);
	hash = hash_bytes_extended((const unsigned char *) notes, (int) strlen(notes), 0);
	if (hash != digest || is_due || relay->publications == NULL)
	{
		/* A write that fails may have been committed all the same. */
		stamp[0] = '\0';
		digest = 0;
		note_claim(relay, tk_keep_notes(tk_control, relay, notes, NULL, tk_keep_watch));
	}
	strlcpy(stamp, present, sizeof(stamp));
	digest = hash;
	return true;
}

/* Amid an adoption the lost relay's notes stay.  They only become this relay's, if an heir is about to fence. */
static bool
take_notes_over(void *relay)
{
	note_claim(relay, tk_keep_notes(tk_control, relay, NULL, NULL, tk_keep_watch));
	return true;
}

/* A relay that may have been restored writes no notes.  But it may also be one that was replaced. */
static bool
check_claim(void *relay)
{
	note_claim(relay, !tk_has_lost_claim_in_kafka(tk_keep_watch));
	return true;
}

/* Returns why one of the last three functions has failed, or NULL. */
static const ErrorData *
try_notes(bool (*write) (void *relay), const TkRelay *relay)
{
	static ErrorData earlier = {.message = failure};
	const ErrorData *error = tk_now_us() < retry_us ? &earlier : tk_try_subtransaction(write, (void *) relay);

	if (error != NULL && error != &earlier && relay->publications != NULL)
	{
		tk_copy_text(failure, sizeof(failure), error->message);
		retry_us = tk_deadline_in(FAILURE_MS);
	}
	return error;
}

/*
 * Returns whether round 1 must go on for wanted keys, after all pipelines have passed its position.  After WANTED_MS it
 * gives up and sets wanted_passed, so that the tables of the remaining keys get a note.
 */
static bool
awaits_keys(void)
{
	const char *until;

	if (XLogRecPtrIsInvalid(keys_until))
	{
		keys_until = tk_wal_end();
		keys_due_us = tk_deadline_in(WANTED_MS);
	}
	until = psprintf(TK_LSN, LSN_FORMAT_ARGS(keys_until));
	if (tk_relay_query(FIND_AWAITED_KEYS, TK_ARGS(until)).nrows == 0)
		return false;
	if (tk_now_us() < keys_due_us)
		return true;
	(void) tk_relay_query("UPDATE kafka.relay SET wanted_passed = $1::pg_lsn", TK_ARGS(until));
	tk_relay_commit();
	return false;
}

/*
 * Writes the notes, and moves each position on to its next round if all pipelines have passed in_round[0].  Otherwise
 * shows why the slot is held back.  The checkpoints are read first, so that the notes are newer than they are.
 */
static void
pass_round(const TkRelay *relay, bool relies_on_disk)
{
	int64		began_us = tk_now_us();
	int64		cpu_us = tk_cpu_us();
	const char *late = !relay->confirms_kafka ? NULL :
	tk_text_at(tk_relay_query(FIND_LATE_PIPELINE, TK_ARGS(psprintf(TK_LSN, LSN_FORMAT_ARGS(in_round[0].own)))), 0, 0);
	bool		goes_on = relay->confirms_kafka && late == NULL && awaits_keys();
	const ErrorData *error = try_notes(write_notes, relay);

	due_us = tk_now_us() + Max(NOTES_SHARE * (tk_cpu_us() - cpu_us), NOTES_MS * 1000);
	if (error == NULL)
		TK_SET_RELAY_STATE(noted_us, began_us);
	if (error == NULL && late == NULL)
	{
		late_us = due_us + (int64) LATE_MS * 1000;
		tk_show_held_slot(NULL, TK_NO_CAUSE);
		if (!relay->confirms_kafka)
			return;
		TK_SET_RELAY_STATE(in_kafka, in_round[1]);
		if (goes_on)
			return;
		keys_until = InvalidXLogRecPtr;
		in_round[1] = in_round[0];
		in_round[0].at_source = tk_parse_lsn(find_applied(relay));
		in_round[0].own = tk_wal_end();
	}
	else if (began_us > late_us && error != NULL)
		tk_show_held_slot(psprintf("it can't keep its notes for a successor: %s", error->message),
						  TK_BECAUSE(NOTES_FAIL,.hint = error->hint));
	else if (late != NULL && relies_on_disk)
		tk_show_held_slot(psprintf("pipeline \"%s\" is behind", late), TK_BECAUSE(PIPELINE_BEHIND));
	else if (began_us > late_us)
		tk_show_held_slot(psprintf("the source keeps its WAL until pipeline \"%s\" has committed it in Kafka", late),
						  TK_BECAUSE(PIPELINE_HOLDS_WAL));
}

/* The supervisor's copy of the state may be older than its last look for the former relay (claim.c). */
static bool
is_replaced(void)
{
	TkRelayState state;

	return tk_read_relay_state(&state) && state.is_replaced;
}

/*
 * Takes the next step of the rounds, or of an "adoption", in which this relay replaces a lost one.  No notes are
 * written until each lost pipeline has been continued here, because they would replace those of the lost relay.
 */
void
tk_tend_handover(const TkRelay *relay, const TkRelayState *state)
{
	TkTextRows	wait = {0};

	if (tk_may_be_restored(tk_control, relay))
	{
		if (relay->publications != NULL && !state->has_claim && !state->is_replaced)
			(void) try_notes(check_claim, relay);
		return;
	}
	if (state->relies_on_disk != stored_reliance)
		store_reliance(relay, state->relies_on_disk);
	if (!tk_has_source_objects() || is_replaced())
		return;
	if (relay->adopts)
		wait = tk_relay_query("SELECT * FROM kafka.relay_tend_adoption($1::pg_lsn) WHERE reason IS NOT NULL",
							  TK_ARGS(find_applied(relay)));
	if (wait.nrows > 0)
	{
		tk_show_held_slot(tk_text_at(wait, 0, 0), TK_BECAUSE(AWAITS_PIPELINES, tk_text_at(wait, 0, 1)));
		if (state->notes_wanted_us <= state->noted_us)
			return;

		/* Either step tells whether another relay has adopted the slot. */
		if (relay->publications == NULL)
			tk_send_heartbeat();
		else if (try_notes(take_notes_over, relay) != NULL)
			return;
		TK_SET_RELAY_STATE(noted_us, state->notes_wanted_us);
	}
	else if (tk_now_us() >= due_us || state->notes_wanted_us > state->noted_us)
		pass_round(relay, state->relies_on_disk);
}

TkNotesState
tk_ask_for_notes(int64 since_us)
{
	TkRelayEntry *entry = tk_lock_relay_entry();
	TkNotesState result;

	if (entry == NULL)
		return TK_NOTES_UNKNOWN;
	if (entry->state.answered_us == 0 && entry->state.trouble.reason[0] == '\0')
		result = TK_NOTES_UNKNOWN;
	else
		result = entry->state.is_replaced ? TK_NOTES_OF_SUCCESSOR :
			entry->state.noted_us >= since_us ? TK_NOTES_WRITTEN : TK_NOTES_PENDING;
	if (entry->state.notes_wanted_us < since_us)
	{
		entry->state.notes_wanted_us = since_us;
		entry->state.has_demand = true;
		SetLatch(entry->supervisor);
	}
	tk_unlock_relay_entry();
	return result;
}
