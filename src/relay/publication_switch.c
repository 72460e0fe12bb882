/*
 * publication_switch.c
 *	  Moves a relay from its own publications to those that the option "publication" names.
 *
 * The relay keeps its slot, and its next stream decodes the same WAL with the user's publications.  That stream has no
 * gap if these have had each sent table since before the slot's oldest change.  The steps are:
 *
 *	1. alter_relay() proves that, and gives each copy the membership that the next survey will find.
 *	2. The supervisor writes the notes to Kafka.  Until then a successor needs the notes at the source, which are still
 *	   valid, because no pipeline sends before its notes are written.
 *	3. The supervisor removes the relay's publications and notes from the source, and all other objects if it may.
 */
#include "postgres.h"

#include "relay/descriptions.h"
#include "relay/entry.h"
#include "relay/publication_switch.h"
#include "relay/source.h"
#include "relay/survey.h"

#define FIND_OWN_NAME "SELECT name FROM jsonb_array_elements_text('[]' || $1::jsonb) name WHERE name ^@ 'kafka_relay_'"

#define HAS_NOTES_IN_KAFKA "SELECT FROM kafka.relay WHERE notes_place IS NOT NULL OR kafka.relay_place_notes() IS NULL"

/* Returns the facts of the source's catalog, as the user's publications have the tables. */
static const char *
check_switch(TkSource *source, const TkRelay *relay)
{
	const char *own = tk_text_at(tk_relay_query(FIND_OWN_NAME, TK_ARGS(relay->publications)), 0, 0);
	const char *facts;
	TkTextRows	gap;

	if (own != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("publication \"%s\" has the name of a relay's own publication", own),
				 errhint("Name a publication that the administrator keeps.")));
	if (relay->adopts)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("relay \"%s\" cannot get the option \"publication\" before it has replaced the lost relay",
						relay->name),
				 errhint("Repeat the call when the view kafka.relays shows that the relay runs.")));
	if (tk_belongs_to_other(source, tk_require_relay(relay->name)))
		tk_raise_replaced(tk_require_relay(relay->name));
	facts = tk_read_all_facts(source, relay, "{}");
	gap = tk_relay_query("SELECT * FROM kafka.relay_list_switch_gaps($1::jsonb)", TK_ARGS(facts));
	if (gap.nrows > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("with the option \"publication\" relay \"%s\" would lose changes of table %s", relay->name,
						tk_text_at(gap, 0, 0)),
				 errdetail("With that option, %s.", tk_text_at(gap, 0, 1)),
				 errhint("%s", tk_text_at(gap, 0, 2))));
	return facts;
}

void
tk_check_publication_switch(TkSource *source, const TkRelay *relay)
{
	(void) check_switch(source, relay);
}

void
tk_switch_publications(TkSource *source, const TkRelay *relay)
{
	(void) tk_relay_query("SELECT kafka.relay_switch_memberships($1::jsonb)", TK_ARGS(check_switch(source, relay)));
	if (tk_find_limited_role(source, relay) != NULL)
		ereport(NOTICE,
				(errmsg("relay \"%s\" drops its publications, but only the administrator can remove its other objects",
						relay->name),
				 errhint("Once the source has no publication \"%s_all0\", let the administrator run this there: %s",
						 relay->prefix, tk_propose_dropping_objects(relay))));
}

bool
tk_leave_own_publications(TkSource *source, const TkRelay *relay)
{
	TkRelayState state;

	if (tk_is_standby(source) ||
		tk_ask_source(source, relay, "SELECT FROM pg_publication WHERE pubname ~ " TK_PUBLICATION_NAMES,
					  TK_NO_ARGS).nrows == 0)
		return true;
	if (!tk_read_relay_state(&state) || !state.has_claim || relay->adopts ||
		tk_relay_query(HAS_NOTES_IN_KAFKA, TK_NO_ARGS).nrows == 0)
		return false;

	/* Only the objects tell which tables were detached from an excluded one. */
	tk_note_excluded_tables(relay);
	(void) tk_drop_source_objects(source, relay);
	ereport(LOG, (errmsg("relay \"%s\" has removed its own publications from the source", relay->name)));
	return true;
}
