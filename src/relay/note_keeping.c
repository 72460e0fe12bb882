/*
 * note_keeping.c
 *	  Stores a relay's notes for a successor, and finds those of a lost relay in Kafka.
 *
 * A relay with objects at its source has its notes and its claim there (at_source/notes.sql).  A relay with the option
 * "publication" has both in a topic.  Each write first reads that topic, and so also tells whether the relay still has
 * the claim.  "Notes in Kafka" in README has the argument.
 */
#include "postgres.h"

#include "lib/stringinfo.h"

#include "relay/note_keeping.h"
#include "relay/notes_topic.h"
#include "relay/source.h"

/* $2: the notes.  $3: further notes, or null. */
#define KEEP_AT_SOURCE "SELECT kafka_relay_NAME.keep_notes($1, $2::jsonb || coalesce($3::jsonb, '[]'))"

/* Only this query needs SELECT on the table, which a source may have revoked. */
#define READ_AT_SOURCE \
	"SELECT to_jsonb(ARRAY(SELECT body -> 'note' FROM kafka_relay_NAME.message " \
	"WHERE NOT body ? 'until' AND body #>> '{note, is}' <> 'released'))"

#define READ_POSITIONS \
	"SELECT " TK_WAL_END ", (SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = $1)"

#define LIST_CHANGES \
	"SELECT * FROM kafka.relay_list_note_changes($4::jsonb, " TK_SETTINGS ", $5::jsonb, $6::jsonb, $7::pg_lsn, " \
	"$8::pg_lsn)"

static const char *
find_place(void)
{
	return tk_text_at(tk_relay_query("SELECT kafka.relay_place_notes()", TK_NO_ARGS), 0, 0);
}

static bool
is_replaced(const char *stored)
{
	return tk_bool_at(tk_relay_query("SELECT kafka.relay_is_replaced($1::jsonb)", TK_ARGS(stored)), 0, 0);
}

/* A relay that has had no pipeline yet knows no cluster, and has nothing that a successor could continue. */
static bool
keep_in_kafka(TkSource *source, const TkRelay *relay, const char *notes, const char *more, TkTick tick)
{
	const char *place = find_place();
	const char *stored;
	TkTextRows	positions;
	TkTextRows	changes;

	if (place == NULL)
		return true;
	stored = tk_read_notes_topic(place, tick);
	if (is_replaced(stored))
		return false;
	positions = tk_source_query(source, READ_POSITIONS, TK_ARGS(relay->prefix));
	changes = tk_relay_query(LIST_CHANGES, TK_ARGS(relay->include, relay->exclude, relay->options, stored, notes, more,
												   tk_text_at(positions, 0, 0), tk_text_at(positions, 0, 1)));
	if (changes.nrows > 0)
	{
		tk_write_notes_topic(place, relay->id, changes, tick);

		/* Another successor may have written at the same time. */
		if (is_replaced(tk_read_notes_topic(place, tick)))
			return false;
	}
	(void) tk_relay_query("UPDATE kafka.relay SET notes_place = $1::jsonb WHERE notes_place IS DISTINCT FROM $1::jsonb",
						  TK_ARGS(place));
	return true;
}

bool
tk_keep_notes(TkSource *source, const TkRelay *relay, const char *notes, const char *more, TkTick tick)
{
	if (relay->publications != NULL)
		return keep_in_kafka(source, relay, notes, more, tick);
	if (notes == NULL)
		notes = tk_text_at(tk_ask_source(source, relay, READ_AT_SOURCE, TK_NO_ARGS), 0, 0);
	return tk_bool_at(tk_ask_source(source, relay, KEEP_AT_SOURCE, TK_ARGS(relay->id, notes, more)), 0, 0);
}

bool
tk_has_lost_claim_in_kafka(TkTick tick)
{
	const char *place = find_place();

	return place != NULL && is_replaced(tk_read_notes_topic(place, tick));
}

void
tk_withdraw_notes(const TkRelay *relay)
{
	const char *place = find_place();
	TkTextRows	keys;

	if (place == NULL)
		return;
	keys = tk_relay_query("SELECT $2 || key, NULL FROM kafka.relay_list_stored($1::jsonb, $2)",
						  TK_ARGS(tk_read_notes_topic(place, NULL), relay->id));
	if (keys.nrows > 0)
		tk_write_notes_topic(place, relay->id, keys, NULL);
}

/* The source's cluster is named as in kafka.relay.cluster.  Only a replication connection is sure to tell it. */
const char *
tk_find_lost_in_kafka(const char *relay_name, const char *conninfo, TkLogin login)
{
	TkTextRows	servers = tk_relay_query("SELECT kafka.relay_list_searched_places()", TK_NO_ARGS);
	StringInfo	topics = makeStringInfo();
	TkSource   *source;
	const char *cluster;
	ListCell   *lc;

	for (int i = 0; i < servers.nrows; i++)
	{
		foreach(lc, tk_list_notes_topics(tk_text_at(servers, i, 0), relay_name))
		{
			const char *place = tk_text_at(tk_relay_query("SELECT $1::jsonb || jsonb_build_object('topic', $2)",
														  TK_ARGS(tk_text_at(servers, i, 0), lfirst(lc))), 0, 0);

			appendStringInfo(topics, ", {\"place\": %s, \"stored\": %s}", place, tk_read_notes_topic(place, NULL));
		}
	}
	if (topics->len == 0)
		return NULL;
	source = tk_connect_source(conninfo, login, true, NULL);
	cluster = tk_name_source_cluster(source);
	tk_close_source(source);
	return tk_text_at(tk_relay_query("SELECT kafka.relay_choose_lost($1::jsonb, $2, kafka.relay_digest_address($3))",
									 TK_ARGS(psprintf("[%s]", topics->data + 1), cluster, conninfo)), 0, 0);
}
