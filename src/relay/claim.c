/*
 * claim.c
 *	  Keeps an adoption from taking the slot of a relay that is alive.
 *
 * The "claim" is the relay's id in the table "heartbeat" at the source.  Only the relay with the claim may use the slot
 * and write notes.  A second relay of the same name may be a mistake, so it must prove that the first one is lost:
 *
 *	1. The slot stays free and no heartbeat is sent for WATCH_MS.  A relay sends heartbeats whenever it can reach its
 *	   source, even if its subscription is disabled, its apply worker fails, or its pipelines are paused.  Each
 *	   heartbeat changes the application_name of its connection, which all roles can see.  A relay of version 2.0 or
 *	   earlier raises the number in the table instead.
 *	2. A relay that is only down looks like a lost one.  So the new relay keeps the former id as the key "former" of
 *	   kafka.relay.adoption, and returns the claim if the former relay asks for it, or if the new relay is dropped.
 *
 * Step 2 is safe while the new relay has touched neither Kafka nor the slot nor the notes.  So it ends when the stream
 * begins, or when an heir is about to fence the lost pipeline and removes the key (../worker/successor.c).  The lock on the
 * relay's row orders that removal and a return.  Afterwards the heir checks that its relay still has the claim.
 *
 * The former relay asks by the application_name of its connection.  That needs no right and no object at the source.
 *
 * With the option "publication" the claim is in Kafka (note_keeping.c).  The new relay then takes it only at the end of
 * step 2, so it has nothing to return.  It just gives way if the former relay shows a sign of life.
 */
#include "postgres.h"

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/process.h"
#include "relay/claim.h"
#include "relay/entry.h"
#include "relay/note_keeping.h"
#include "relay/rows.h"
#include "relay/source.h"

/* This outlasts a lost connection, and a quick restart of either server. */
#define WATCH_MS (TK_HEARTBEAT_MS + TK_PAUSE(13000))

/* The new relay's supervisor looks for a request several times within this time. */
#define ANSWER_MS 3000

/* With a relay's id this has 62 bytes, and so fits into application_name. */
#define REQUEST "'transactional_kafka relay ' || $1"

/* A sign of life has the first characters of the relay's id, and a digit.  Monitors keep a series per name. */
#define SIGN_OF_LIFE "transactional_kafka relay %.23s %d"
#define SIGNS 3

/* Returns the signs of life of a relay that aren't among $1.  A dead connection keeps its sign, and then vanishes. */
#define LIST_NEW_SIGNS(id) \
	"nullif(ARRAY(SELECT pid || application_name FROM pg_stat_activity WHERE datname = current_database() " \
	"AND starts_with(application_name, 'transactional_kafka relay ' || left(" id "::text, 23) || ' ') " \
	"EXCEPT SELECT unnest($1::text[])), '{}')"
#define READ_CLAIM "SELECT relay, relay || ' ' || number, " LIST_NEW_SIGNS("relay") " FROM kafka_relay_NAME.heartbeat"
#define READ_SIGNS "SELECT $2::text, $2::text, " LIST_NEW_SIGNS("$2")
#define FIND_FORMER \
	"SELECT adoption ->> 'former' FROM kafka.relay WHERE adoption ? 'former' AND NOT adoption ? 'streams'"
#define FIND_RETURNED "SELECT FROM kafka.relay WHERE adoption ? 'returned'"

#define ALIVE_HINT "Choose another name, or another source. To replace that relay, stop it, and repeat the call."

void
tk_require_free_slot(TkSource *source, const TkRelay *relay)
{
	TkTextRows	user = tk_ask_source(source, relay, "SELECT active_pid FROM pg_replication_slots "
									 "WHERE slot_name = 'kafka_relay_NAME' AND active", TK_NO_ARGS);

	if (user.nrows > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("the source already has a relay \"%s\", and process %s there uses its slot", relay->name,
						tk_text_at(user, 0, 0)),
				 errdetail("If that relay is lost, the source ends the process after wal_sender_timeout."),
				 errhint(ALIVE_HINT)));
}

const char *
tk_make_sign_of_life(const TkRelay *relay)
{
	static int	sign = 0;

	sign = (sign + 1) % SIGNS;
	return psprintf(SIGN_OF_LIFE, relay->id, sign);
}

/* Returns a row with the id of the relay that is taken for lost, a text that its heartbeats may change, and new signs. */
static TkTextRows
observe_former(TkSource *source, const TkRelay *relay, const char *known_signs)
{
	TkTextRows	lost;

	if (relay->publications == NULL)
		return tk_ask_source(source, relay, READ_CLAIM, TK_ARGS(known_signs));
	lost = tk_relay_query("SELECT adoption #>> '{lost, head, id}' FROM kafka.relay", TK_NO_ARGS);
	return tk_source_query(source, READ_SIGNS, TK_ARGS(known_signs, tk_text_at(lost, 0, 0)));
}

/* The caller commits the former id before it takes the claim, so that a failed call can return the claim too. */
void
tk_prove_relay_lost(TkSource *source, const TkRelay *relay)
{
	TkTextRows	first = observe_former(source, relay, "{}");
	int64		deadline = tk_deadline_in(WATCH_MS);

	do
	{
		TkTextRows	last;

		tk_nap(2 * TK_TICK_MS);
		tk_require_free_slot(source, relay);
		last = observe_former(source, relay, tk_text_at(first, 0, 2));
		if (first.nrows == 0 || last.nrows == 0 || strcmp(tk_text_at(first, 0, 1), tk_text_at(last, 0, 1)) != 0 ||
			tk_text_at(last, 0, 2) != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("the source already has a relay \"%s\", which is alive", relay->name),
					 errdetail("That relay has just sent a heartbeat."),
					 errhint(ALIVE_HINT)));
	} while (tk_ms_until(deadline) > 0);

	/* Other patterns change the publications, from which the former relay would get tables that it must not send. */
	if (relay->publications != NULL || !tk_takes_other_settings())
		(void) tk_relay_query("UPDATE kafka.relay SET adoption = adoption || jsonb_build_object('former', $1::text, "
							  "'signs', $2::text)", TK_ARGS(tk_text_at(first, 0, 0), tk_text_at(first, 0, 2)));
}

bool
tk_has_lost_claim(TkSource *source, const TkRelay *relay)
{
	if (relay->publications == NULL)
		return tk_belongs_to_other(source, relay);
	return tk_relay_query(FIND_RETURNED, TK_NO_ARGS).nrows > 0 || tk_has_lost_claim_in_kafka(NULL);
}

/* An error closes the connection, and so ends the request too. */
void
tk_ask_for_claim(TkSource *source, const TkRelay *relay, TkTick tick)
{
	int64		deadline = tk_deadline_in(ANSWER_MS);

	(void) tk_source_query(source, "SELECT set_config('application_name', " REQUEST ", false)", TK_ARGS(relay->id));
	while (tk_ms_until(deadline) > 0 && tk_belongs_to_other(source, relay))
	{
		tk_nap(2 * TK_TICK_MS);
		tick();
	}
	(void) tk_source_query(source, "RESET application_name", TK_NO_ARGS);
}

void
tk_return_claim(TkSource *source, const TkRelay *relay)
{
	const char *former = tk_text_at(tk_relay_query(FIND_FORMER " FOR UPDATE", TK_NO_ARGS), 0, 0);

	if (former != NULL && relay->publications == NULL &&
		tk_ask_source(source, relay, "SELECT (kafka_relay_NAME.adopt($1)).confirmed FROM kafka_relay_NAME.heartbeat "
					  "WHERE relay = $2", TK_ARGS(former, relay->id)).nrows > 0)
		ereport(LOG,
				(errmsg("relay \"%s\" has returned the slot to the relay that it has taken for lost", relay->name)));
}

/* The former relay may go on to send and to write notes, so this one must never use what it has adopted. */
static void
notice_return(TkSource *source, const TkRelay *relay)
{
	TkTextRows	watch = tk_relay_query("SELECT adoption ->> 'signs' FROM kafka.relay WHERE notes_place IS NULL",
									   TK_NO_ARGS);

	if (watch.nrows > 0 && tk_text_at(observe_former(source, relay, tk_text_at(watch, 0, 0)), 0, 2) != NULL)
		(void) tk_relay_query("UPDATE kafka.relay SET adoption = adoption || '{\"returned\": true}'", TK_NO_ARGS);
	if (tk_relay_query(FIND_RETURNED, TK_NO_ARGS).nrows > 0)
		TK_SET_RELAY_STATE(is_replaced, true);
}

void
tk_give_way_to_former(TkSource *source, const TkRelay *relay)
{
	const char *former = tk_text_at(tk_relay_query(FIND_FORMER, TK_NO_ARGS), 0, 0);

	if (relay->publications != NULL)
		notice_return(source, relay);
	else if (former != NULL &&
			 tk_source_query(source, "SELECT FROM pg_stat_activity WHERE datname = current_database() "
							 "AND application_name = " REQUEST, TK_ARGS(former)).nrows > 0)
		tk_return_claim(source, relay);
}
