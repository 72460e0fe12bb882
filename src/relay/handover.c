/*
 * handover.c
 *	  The supervisor's part in replacing a relay: it keeps the notes at the source, tells the apply worker what Kafka
 *	  has, and ends an adoption.
 *
 * A position of the source may be confirmed after two rounds of checkpoints.  After the first round the pipelines have
 * stored the warnings and wanted keys of its changes, so the notes have these.  After the second one Kafka also has the
 * rows that were supplied before the notes were made.
 *
 * The notes name no key, so a successor would have to read each table that has wanted keys.  The first round therefore
 * lasts until its keys are served, and a successor finds those that are still wanted in the slot.  Only the tables
 * whose keys take too long get a note.
 */
#include "postgres.h"

#include "utils/builtins.h"

#include "relay/entry.h"
#include "relay/handover.h"
#include "relay/source.h"
#include "relay/watch.h"
#include "server/failpoint.h"
#include "server/pg_compat.h"
#include "server/runtime/clock.h"
#include "server/runtime/process.h"
#include "server/runtime/wal_reader.h"
#include "server/subtransaction.h"

/* Unless somebody waits for the notes, they take at most this part of a core. */
#define NOTES_SHARE 20
#define NOTES_MS 500

/* The state says after this time why the slot doesn't move. */
#define LATE_MS (TK_PAUSE(10000) + 3 * TK_HEARTBEAT_MS)

/* The slot waits so long for wanted keys. */
#define WANTED_MS TK_PAUSE(120000)

#define FIND_AWAITED_KEYS \
	"SELECT FROM kafka.relay_wanted, kafka.relay WHERE is_in_slot AND noted_at > wanted_passed " \
	"AND noted_at <= $1::pg_lsn LIMIT 1"

#define FIND_LATE_PIPELINE \
	"SELECT name FROM kafka.pipeline p WHERE NOT dropping AND NOT EXISTS (SELECT FROM kafka.checkpoint c " \
	"WHERE c.pipeline_id = p.pipeline_id AND state = 'committed' AND end_lsn >= $1::pg_lsn) ORDER BY 1"

/* The exporters' queries in doc/ look for "disk now matters". */
const TkRelayTrouble tk_disk_matters = {
	.reason = "the relay's disk now matters: the source no longer keeps all that a new relay would need, because the "
	"slot had reached half of its max_slot_wal_keep_size",
	.hint = "Keep the relay's disk until the pipelines have caught up."
};

static char stamp[40];			/* of the notes that the source has */
static int64 due_us;
static TkAppliedPosition in_round[2];
static int64 late_us;

/* The keys of the first round were noted up to here.  Invalid: a pipeline may still note some. */
static XLogRecPtr keys_until;
static int64 keys_due_us;

/* A catalog before version 1.7 lacks the columns relies_on_disk and wanted_passed of kafka.relay. */
static bool has_slot_columns;
static bool stored_reliance;

void
tk_begin_handover(void)
{
	TkTextRows	stored = tk_relay_query("SELECT (to_jsonb(r) -> 'relies_on_disk')::boolean FROM kafka.relay r",
										TK_NO_ARGS);

	has_slot_columns = tk_text_at(stored, 0, 0) != NULL;
	stored_reliance = tk_bool_at(stored, 0, 0);
	if (stored_reliance)
		TK_SET_RELAY_STATE(relies_on_disk, true);
	stamp[0] = '\0';
	due_us = 0;
	late_us = tk_deadline_in(LATE_MS);
}

/*
 * Lets the state outlast a restart, after which nothing else tells how far a stopped pipeline has got.  If a crash
 * comes first, the state is missing until the slot is in danger again.  A successor's warning doesn't depend on it.
 */
static void
store_reliance(const TkRelay *relay, bool relies_on_disk)
{
	if (has_slot_columns)
		(void) tk_relay_query("UPDATE kafka.relay SET relies_on_disk = $1::boolean",
							  TK_ARGS(relies_on_disk ? "true" : "false"));
	tk_relay_commit();
	stored_reliance = relies_on_disk;
	if (relies_on_disk)
		ereport(LOG, (errmsg("relay \"%s\": %s", relay->name, tk_disk_matters.reason)));
	else if (relay->confirms_kafka)
		ereport(LOG, (errmsg("relay \"%s\": the source again keeps each change until Kafka has it", relay->name)));
}

static const char *
find_applied(const TkRelay *relay)
{
	return tk_text_at(tk_relay_query("SELECT pg_replication_origin_progress('pg_' || $1, false)",
									 TK_ARGS(psprintf("%u", relay->subscription))), 0, 0);
}

/* The source may still have the objects of an older version. */
static bool
write_notes(void *arg)
{
	const TkRelay *relay = (const TkRelay *) arg;
	const char *present = tk_text_at(tk_relay_query("SELECT kafka.relay_stamp_notes()", TK_NO_ARGS), 0, 0);
	const char *notes;

	if (strcmp(present, stamp) == 0 || !tk_has_source_function(tk_control, relay, "keep_notes"))
		return true;
	notes = tk_text_at(tk_relay_query("SELECT json_agg(n) FROM kafka.relay_list_notes() n", TK_NO_ARGS), 0, 0);
	if (!tk_bool_at(tk_ask_source(tk_control, relay, "SELECT kafka_relay_NAME.keep_notes($1, $2)",
								  TK_ARGS(relay->id, notes)), 0, 0))
		tk_raise_replaced(relay);
	strlcpy(stamp, present, sizeof(stamp));
	return true;
}

/* The pipelines have passed the first round's position.  Must that round go on for the keys that they want? */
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
	if (!has_slot_columns || tk_relay_query(FIND_AWAITED_KEYS, TK_ARGS(until)).nrows == 0)
		return false;
	if (tk_now_us() < keys_due_us)
		return true;
	(void) tk_relay_query("UPDATE kafka.relay SET wanted_passed = $1::pg_lsn", TK_ARGS(until));
	tk_relay_commit();
	return false;
}

/* The pipelines are looked at first, so that the notes are newer than their checkpoints. */
static void
pass_round(const TkRelay *relay, bool relies_on_disk)
{
	int64		began_us = tk_now_us();
	int64		cpu_us = tk_cpu_us();
	const char *late = !relay->confirms_kafka ? NULL :
	tk_text_at(tk_relay_query(FIND_LATE_PIPELINE, TK_ARGS(psprintf(TK_LSN, LSN_FORMAT_ARGS(in_round[0].own)))), 0, 0);
	bool		goes_on = relay->confirms_kafka && late == NULL && awaits_keys();
	const ErrorData *error = tk_try_subtransaction(write_notes, (void *) relay);

	due_us = tk_now_us() + Max(NOTES_SHARE * (tk_cpu_us() - cpu_us), NOTES_MS * 1000);
	if (error == NULL)
		TK_SET_RELAY_STATE(noted_us, began_us);
	if (error == NULL && late == NULL)
	{
		late_us = due_us + (int64) LATE_MS * 1000;
		tk_show_held_slot(NULL, NULL);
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
		tk_show_held_slot(psprintf("it can't keep its notes for a successor at the source: %s", error->message),
						  error->hint != NULL ? error->hint : "The relay tries again by itself.");
	else if (late != NULL && relies_on_disk)
		tk_show_held_slot(psprintf("pipeline \"%s\" is behind", late),
						  "The view kafka.pipelines says what that pipeline waits for.");
	else if (began_us > late_us)
		tk_show_held_slot(psprintf("the source keeps its WAL until pipeline \"%s\" has committed it in Kafka", late),
						  psprintf("The view kafka.pipelines says what that pipeline waits for. To let the relay's "
								   "disk keep the changes instead, CALL kafka.alter_relay(%s, options => "
								   "'{\"confirm\": \"disk\"}').", quote_literal_cstr(relay->name)));
}

/* Until all heirs have their positions, the source keeps the notes of the lost relay. */
void
tk_tend_handover(const TkRelay *relay, const TkRelayState *state)
{
	TkTextRows	wait = {0};

	if (state->relies_on_disk != stored_reliance)
		store_reliance(relay, state->relies_on_disk);
	if (!relay->keeps_notes || !tk_has_source_objects())
		return;
	if (relay->adopts)
		wait = tk_relay_query("SELECT * FROM kafka.relay_tend_adoption($1::pg_lsn) WHERE reason IS NOT NULL",
							  TK_ARGS(find_applied(relay)));
	if (wait.nrows > 0)
	{
		tk_show_held_slot(tk_text_at(wait, 0, 0), tk_text_at(wait, 0, 1));
		if (state->notes_wanted_us > state->noted_us)
			tk_send_heartbeat();	/* tells whether another relay has adopted the slot */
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
