/*
 * descriptions.h
 *	  Describes the source's tables and types from its catalog.
 *
 * The functions work on any connection, inside or outside a transaction of the source.  They need a transaction of the
 * relay.  "tables" and "types" are arrays of the source's OIDs, such as "{16384,16390}".
 */
#ifndef TK_RELAY_DESCRIPTIONS_H
#define TK_RELAY_DESCRIPTIONS_H

#include "postgres.h"

#include "relay/connection.h"
#include "relay/definition.h"

/* A JSON object, and the source's snapshot in which it was read */
typedef struct TkCatalogPart
{
	char	   *snapshot;
	char	   *json;
} TkCatalogPart;

/* Returns the rows of queries/catalog_facts.sql as one JSON object, for receiver/describe_tables.sql. */
extern char *tk_read_facts(TkSource *source, const TkRelay *relay, const char *tables, const char *types);

/* Returns the result of queries/catalog_versions.sql.  tables may be NULL: all that the relay may want. */
extern TkCatalogPart tk_read_versions(TkSource *source, const TkRelay *relay, const char *tables, const char *types);

/* Returns the facts about these types, and about all tables that the relay may want. */
extern char *tk_read_all_facts(TkSource *source, const TkRelay *relay, const char *types);

/*
 * Returns the digests of a table and of its types, as the connection's transaction sees them.  The result is a JSON
 * object such as {"table16384": "1f0c", "type16390": "77ab"}, or NULL if the table is gone.
 */
extern const char *tk_read_digests(TkSource *source, const TkRelay *relay, const char *source_oid);

/* Returns the argument "catalog" of kafka.relay_follow_relation().  relation: that function's other argument. */
extern const char *tk_describe_relation(TkSource *source, const TkRelay *relay, const char *relation);

/* Before a Relation message with a new name: lets pipelines hide the names that other tables have got meanwhile. */
extern void tk_foresee_names(TkSource *source, const TkRelay *relay, const char *relation);

/* Returns the OIDs of the tables that are wanted under any name.  NULL: the relay's own publications tell. */
extern const char *tk_list_kept_tables(const TkRelay *relay);

#endif							/* TK_RELAY_DESCRIPTIONS_H */
