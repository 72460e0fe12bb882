/*
 * subscribers.c
 *	  Keeps a new relay from stopping the other subscribers of its source.
 *
 * A publication FOR ALL TABLES gets the relay's two tables too, and a subscription stops at the first row of a table
 * that it lacks.  The source can't tell who uses a publication: a subscriber may be disconnected, and its slot looks
 * like a connector's.  So each such publication must be in the option allow_publications.  A connector doesn't stop, so
 * Debezium's default name is always allowed, and the container adds the names of the connectors that it takes over.
 *
 * The administrator's script creates the tables, and DDL writes to them from then on, so the script checks too.
 */
#include "postgres.h"

#include "utils/builtins.h"

#include "relay/source.h"
#include "relay/subscribers.h"

#define CREATE_AT_SUBSCRIBER "CREATE SCHEMA kafka_relay_NAME; CREATE TABLE kafka_relay_NAME.message (body jsonb); " \
	"CREATE TABLE kafka_relay_NAME.heartbeat (relay uuid, number bigint);"

/* It takes the relay's name, and the option as a literal.  Returns no row if the source has no such publication. */
#define FIND_PUBLISHED_ALL \
	"SELECT bool_or(NOT is_allowed) AS is_refused, format('publication \"%%s\" at the source is FOR ALL TABLES, and " \
	"so gets the two tables of relay \"%s\"', (array_agg(pubname ORDER BY is_allowed, pubname))[1]) AS message, " \
	"CASE WHEN bool_or(NOT is_allowed) THEN 'A subscription to it would stop at their first row.' " \
	"ELSE 'A connector sends them unless it excludes their schema, and a subscription stops.' END AS detail, " \
	"CASE WHEN bool_or(NOT is_allowed) THEN format('Give the relay the option \"allow_publications\": %%s. " \
	"Before that, on', jsonb_agg(pubname ORDER BY pubname)) ELSE 'On' END || ' each subscriber of such a " \
	"publication, run: " CREATE_AT_SUBSCRIBER "' AS hint " \
	"FROM pg_publication, LATERAL (SELECT pubname = 'dbz_publication' OR %s::jsonb ? pubname) a (is_allowed) " \
	"WHERE puballtables HAVING count(*) > 0"

static char *
make_query(const TkRelay *relay)
{
	return psprintf(FIND_PUBLISHED_ALL, relay->name,
					quote_literal_cstr(relay->allowed_publications != NULL ? relay->allowed_publications : "[]"));
}

void
tk_check_other_subscribers(TkSource *source, const TkRelay *relay)
{
	TkTextRows	found = tk_source_query(source, tk_fill_in_prefix(relay, make_query(relay)), TK_NO_ARGS);

	if (found.nrows > 0)
		ereport(tk_bool_at(found, 0, 0) ? ERROR : WARNING,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg_internal("%s", tk_text_at(found, 0, 1)),
				 errdetail_internal("%s", tk_text_at(found, 0, 2)),
				 errhint("%s", tk_text_at(found, 0, 3))));
}

/* A relay that has its row in "heartbeat" isn't new. */
char *
tk_make_subscribers_guard(const TkRelay *relay)
{
	char	   *body = psprintf("DECLARE\n\trefusal record;\nBEGIN\n\tFOR refusal IN %s LOOP\n"
								"\t\tIF refusal.is_refused AND NOT EXISTS (TABLE kafka_relay_NAME.heartbeat) THEN\n"
								"\t\t\tRAISE object_not_in_prerequisite_state\n"
								"\t\t\t\tUSING MESSAGE = refusal.message, DETAIL = refusal.detail, "
								"HINT = refusal.hint;\n"
								"\t\tEND IF;\n\tEND LOOP;\nEND", make_query(relay));

	return psprintf("DO %s;\n", quote_literal_cstr(body));
}
