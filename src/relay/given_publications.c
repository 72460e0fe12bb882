/*
 * given_publications.c
 *	  Checks the publications that the option "publication" names.
 *
 * These belong to the user, so the relay never alters or drops them.  It only says what the administrator could run.
 * receiver/given_publications.sql judges how they have each table.
 */
#include "postgres.h"

#include "utils/builtins.h"

#include "relay/descriptions.h"
#include "relay/given_publications.h"

/*
 * Finds a publication that $1 has and $2 lacks, and that may be younger than a change in the slot $3.  The stream would
 * fail at that change, or from version 18 on skip it.
 */
#define FIND_YOUNG \
	"SELECT pubname FROM pg_publication p, pg_replication_slots " \
	"WHERE $1::jsonb ? pubname AND ($2::jsonb ? pubname) IS NOT TRUE AND slot_name = $3 " \
	"AND age(p.xmin) BETWEEN 0 AND age(catalog_xmin)"

/* Lists all tables that $1 publishes with updates or deletes, and that have no replica identity. */
#define LIST_UNWRITABLE \
	"SELECT DISTINCT c.oid::regclass::text FROM pg_publication p, pg_get_publication_tables(pubname) t " \
	"JOIN pg_class c ON c.oid = t.relid WHERE $1::jsonb ? pubname AND (pubupdate OR pubdelete) AND relreplident <> 'f' " \
	"AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisvalid AND indimmediate " \
	"AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END) ORDER BY 1"

/* Takes the facts of the source's catalog. */
#define LIST_INCOMPLETE \
	"SELECT format('%I.%I', t ->> 'schema', t ->> 'name'), coalesce(p ->> 'publishing_obstacle', " \
	"'the source does not publish its ' || (p ->> 'lacks_changes')), p ->> 'publishing_hint', " \
	"p ? 'publishing_obstacle' FROM CAST($1 AS jsonb) facts, unnest(kafka.relay_list_wanted(facts)) id, " \
	"jsonb_extract_path(facts, 'table' || id) t, jsonb_extract_path(t, 'publishing') p " \
	"WHERE p ? 'publishing_hint' ORDER BY 1"

/* Takes the facts too.  The hint for a table with an obstacle has its GRANT. */
#define LIST_PUBLISHED \
	"SELECT ARRAY(SELECT id FROM CAST($1 AS jsonb) facts, unnest(kafka.relay_list_wanted(facts)) id " \
	"WHERE NOT facts #> ARRAY['table' || id, 'publishing'] ? 'publishing_obstacle')"

/* Takes an answer of kafka.relay_ask_for_rights() and the tables that it was for.  Also returns the other tables. */
#define EXPLAIN_RIGHT \
	"SELECT reason, hint, array_remove($2::oid[], ($1::jsonb ->> 'oid')::oid) " \
	"FROM kafka.relay_explain_missing_right($1::jsonb) WHERE $1::jsonb ? 'oid'"

/* Each missing right takes a round trip, so only so many are named. */
#define NAMED_RIGHTS 20

const char *
tk_find_unfit_publication(TkSource *source, const TkRelay *relay, const char **hint)
{
	TkTextRows	unfit = tk_source_query(source, TK_LIST_UNFIT_PUBLICATIONS("$1"), TK_ARGS(relay->publications));
	const char *name = tk_text_at(unfit, 0, 0);

	if (name == NULL)
		return NULL;
	if (tk_bool_at(unfit, 0, 1))
	{
		*hint = psprintf("Correct the option \"publication\", or let the administrator run CREATE PUBLICATION %s "
						 "FOR TABLE <tables> at the source.", quote_identifier(name));
		return psprintf("the source has no publication \"%s\"", name);
	}
	*hint = psprintf("Name another publication. Unless a subscriber needs that setting, you can also run "
					 "ALTER PUBLICATION %s SET (publish_via_partition_root = false) at the source.",
					 quote_identifier(name));
	return psprintf("publication \"%s\" has publish_via_partition_root, and so lacks a partition's TRUNCATE", name);
}

void
tk_check_given_publications(TkSource *source, const TkRelay *relay)
{
	const char *hint;
	const char *unfit = tk_find_unfit_publication(source, relay, &hint);
	const TkRelay *stored = tk_load_relay();
	TkTextRows	young = {0};

	if (unfit != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s", unfit),
				 errhint("%s", hint)));
	if (stored != NULL)
		young = tk_source_query(source, FIND_YOUNG, TK_ARGS(relay->publications, stored->publications, relay->prefix));
	if (young.nrows > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("publication \"%s\" is younger than changes that the relay's slot has", tk_text_at(young, 0, 0)),
				 errdetail("The source can decode a change only with the publications that it had at that time."),
				 errhint("Repeat the call in a minute, while the relay and its pipelines run.")));
}

/* Warns of the tables that the relay's role can't read.  readiness.c reports a role that can't replicate. */
static void
review_rights(TkSource *source, const TkRelay *relay, const char *tables)
{
	const char *query = tk_text_at(tk_relay_query("SELECT kafka.relay_ask_for_rights()", TK_NO_ARGS), 0, 0);

	for (int i = 0; i < NAMED_RIGHTS; i++)
	{
		const char *answer = tk_text_at(tk_source_query(source, query, TK_ARGS(relay->prefix, NULL, tables)), 0, 0);
		TkTextRows	missing = {0};

		if (answer != NULL)
			missing = tk_relay_query(EXPLAIN_RIGHT, TK_ARGS(answer, tables));
		if (missing.nrows == 0)
			return;
		ereport(WARNING,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("%s", tk_text_at(missing, 0, 0)),
				 errhint("%s", tk_text_at(missing, 0, 1))));
		tables = tk_text_at(missing, 0, 2);
	}
}

void
tk_review_given_publications(TkSource *source, const TkRelay *relay)
{
	TkTextRows	unwritable = tk_source_query(source, LIST_UNWRITABLE, TK_ARGS(relay->publications));
	const char *facts = tk_read_all_facts(source, relay, "{}");
	TkTextRows	incomplete = tk_relay_query(LIST_INCOMPLETE, TK_ARGS(facts));

	review_rights(source, relay, tk_text_at(tk_relay_query(LIST_PUBLISHED, TK_ARGS(facts)), 0, 0));
	for (int i = 0; i < unwritable.nrows; i++)
		ereport(WARNING,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("updates and deletes of table %s fail at the source, because it is published without a replica "
						"identity", tk_text_at(unwritable, i, 0)),
				 errhint("At the source, give the table a primary key, or run ALTER TABLE %s REPLICA IDENTITY FULL.",
						 tk_text_at(unwritable, i, 0))));
	for (int i = 0; i < incomplete.nrows; i++)
		ereport(WARNING,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 tk_bool_at(incomplete, i, 3) ?
				 errmsg("table %s is not copied, because %s", tk_text_at(incomplete, i, 0), tk_text_at(incomplete, i, 1)) :
				 errmsg("the relay lacks changes of table %s, because %s", tk_text_at(incomplete, i, 0),
						tk_text_at(incomplete, i, 1)),
				 errhint("%s", tk_text_at(incomplete, i, 2))));
}
