/*
 * descriptions.c
 *	  Describes the source's tables and types from its catalog.
 *
 * The source answers plain queries with the facts of its catalog (queries/), and the relay's own functions make the
 * descriptions (receiver/describe_tables.sql).  So the source needs no function of ours for that, and does little work.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/hsearch.h"
#include "utils/json.h"
#include "utils/memutils.h"

#include "relay/descriptions.h"
#include "relay/source.h"

#define LIST_TABLES \
	"SELECT ARRAY(SELECT substr(key, 6) FROM jsonb_object_keys($1::jsonb) key WHERE key ^@ 'table')"

#define LIST_DIGESTS \
	"SELECT jsonb_object_agg(concat(d ->> 'is', d ->> 'oid'), d -> 'digest'), $1::jsonb #>> '{source, snapshot}' " \
	"FROM kafka.relay_describe_table($1::jsonb, $2::oid) d"

#define LIST_OIDS_OF_RELATION \
	"SELECT $1::jsonb ->> 'oid', ARRAY(SELECT jsonb_path_query($1::jsonb, '$.columns.type')), " \
	"kafka.relay_list_related($1::jsonb)"

static const char catalog_facts[] =
#include "relay/queries/catalog_facts.inc"
		   ;

static const char catalog_versions[] =
#include "relay/queries/catalog_versions.inc"
		   ;

static const char table_history[] =
#include "relay/queries/table_history.inc"
		   ;

static const char recent_columns[] =
#include "relay/queries/recent_columns.inc"
		   ;

/* The digests that this process has last read for a table, and the versions to which they belong */
typedef struct KnownDigests
{
	Oid			table;
	char	   *versions;		/* NULL: none */
	char	   *digests;
} KnownDigests;

/*
 * Returns the relay's patterns and options as JSON, in the form of the source's settings().  Under the option
 * "publication" no table gets a replica identity.  Of two equal keys the later one counts.
 */
static char *
format_settings(const TkRelay *relay)
{
	StringInfo	json = makeStringInfo();

	appendStringInfoString(json, "{\"include\": ");
	escape_json(json, relay->include);
	if (relay->exclude != NULL && relay->exclude[0] != '\0')
	{
		appendStringInfoString(json, ", \"exclude\": ");
		escape_json(json, relay->exclude);
	}
	appendStringInfo(json, ", %.*s", (int) strlen(relay->options) - 2, relay->options + strlen("{"));
	if (relay->publications != NULL)
		appendStringInfo(json, ", \"publication\": %s, \"set_replica_identity\": false", relay->publications);
	appendStringInfoChar(json, '}');
	return json->data;
}

/* relation: the Relation message for which the facts are read, or NULL */
static char *
read_facts(TkSource *source, const TkRelay *relay, const char *tables, const char *types, const char *relation)
{
	TkTextRows	rows = tk_query_catalog(source, "catalog_facts", tk_fill_in_prefix(relay, catalog_facts),
										TK_ARGS(tables, types, format_settings(relay)));
	StringInfo	facts = makeStringInfo();

	for (int i = 0; i < rows.nrows; i++)
		appendStringInfo(facts, "%c\"%s\": %s", i == 0 ? '{' : ',', tk_text_at(rows, i, 0), tk_text_at(rows, i, 1));
	appendStringInfoChar(facts, '}');
	tk_free_text_rows(rows);
	if (relay->publications == NULL)
		return facts->data;
	return tk_text_at(tk_relay_query("SELECT kafka.relay_judge_publications($1::jsonb, $2::oid[], $3::jsonb)",
									 TK_ARGS(facts->data, relay->kept, relation)), 0, 0);
}

char *
tk_read_facts(TkSource *source, const TkRelay *relay, const char *tables, const char *types)
{
	return read_facts(source, relay, tables, types, NULL);
}

const char *
tk_list_kept_tables(const TkRelay *relay)
{
	if (relay->publications == NULL || relay->kept != NULL)
		return relay->kept;
	return tk_text_at(tk_relay_query("SELECT kafka.relay_list_kept(NULL)", TK_NO_ARGS), 0, 0);
}

TkCatalogPart
tk_read_versions(TkSource *source, const TkRelay *relay, const char *tables, const char *types)
{
	TkTextRows	rows = tk_query_catalog(source, "catalog_versions", tk_fill_in_prefix(relay, catalog_versions),
										TK_ARGS(tables, types, format_settings(relay),
												tables == NULL ? tk_list_kept_tables(relay) : NULL));
	TkCatalogPart versions = {tk_text_at(rows, 0, 0), tk_text_at(rows, 0, 1)};

	return versions;
}

char *
tk_read_all_facts(TkSource *source, const TkRelay *relay, const char *types)
{
	TkTextRows	tables = tk_relay_query(LIST_TABLES, TK_ARGS(tk_read_versions(source, relay, NULL, "{}").json));

	return tk_read_facts(source, relay, tk_text_at(tables, 0, 0), types);
}

static KnownDigests *
find_known_digests(Oid table)
{
	static HTAB *tables = NULL;
	HASHCTL		control = {.keysize = sizeof(Oid),.entrysize = sizeof(KnownDigests)};
	KnownDigests *known;
	bool		found;

	if (tables == NULL)
		tables = hash_create("relay digests", 64, &control, HASH_ELEM | HASH_BLOBS);
	known = hash_search(tables, &table, HASH_ENTER, &found);
	if (!found)
		known->versions = known->digests = NULL;
	return known;
}

static void
remember_digests(KnownDigests *known, const char *versions, const char *digests)
{
	if (known->versions != NULL)
	{
		pfree(known->versions);
		pfree(known->digests);
		known->versions = NULL;
	}
	known->digests = MemoryContextStrdup(TopMemoryContext, digests);
	known->versions = MemoryContextStrdup(TopMemoryContext, versions);
}

/*
 * Each read of a range asks, so the digests are made only if the table has a new version.  Outside a transaction a
 * migration can commit between the two queries.  Their snapshots then differ, and the digests aren't remembered.
 */
const char *
tk_read_digests(TkSource *source, const TkRelay *relay, const char *source_oid)
{
	const char *tables = psprintf("{%s}", source_oid);
	TkCatalogPart versions = tk_read_versions(source, relay, tables, "{}");
	KnownDigests *known = find_known_digests(atooid(source_oid));
	TkTextRows	made;

	if (known->versions != NULL && strcmp(known->versions, versions.json) == 0)
		return pstrdup(known->digests);
	made = tk_relay_query(LIST_DIGESTS, TK_ARGS(tk_read_facts(source, relay, tables, "{}"), source_oid));
	if (tk_text_at(made, 0, 0) != NULL && strcmp(tk_text_at(made, 0, 1), versions.snapshot) == 0)
		remember_digests(known, versions.json, tk_text_at(made, 0, 0));
	return tk_text_at(made, 0, 0);
}

const char *
tk_describe_relation(TkSource *source, const TkRelay *relay, const char *relation)
{
	TkTextRows	oids = tk_relay_query(LIST_OIDS_OF_RELATION, TK_ARGS(relation));
	const char *table = tk_text_at(oids, 0, 0);
	const char *facts = read_facts(source, relay, tk_text_at(oids, 0, 2), tk_text_at(oids, 0, 1), relation);
	TkTextRows	history = tk_query_catalog(source, "table_history", tk_fill_in_prefix(relay, table_history),
										   TK_ARGS(table));

	return tk_text_at(tk_relay_query("SELECT kafka.relay_describe_relation($1::jsonb, $2::jsonb, $3::jsonb)",
									 TK_ARGS(facts, relation, tk_text_at(history, 0, 0))), 0, 0);
}

void
tk_foresee_names(TkSource *source, const TkRelay *relay, const char *relation)
{
	TkTextRows	table = tk_relay_query("SELECT $1::jsonb ->> 'oid' WHERE kafka.relay_brings_names($1::jsonb)",
									   TK_ARGS(relation));
	TkTextRows	columns;

	if (table.nrows == 0)
		return;
	columns = tk_ask_source(source, relay, recent_columns, TK_ARGS(tk_text_at(table, 0, 0)));
	(void) tk_relay_query("SELECT kafka.relay_foresee_names($1::jsonb)", TK_ARGS(tk_text_at(columns, 0, 0)));
}
