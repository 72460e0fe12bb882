/*
 * descriptions.h
 *	  Describes the source's tables and types from its catalog.
 */
#ifndef TK_RELAY_DESCRIPTIONS_H
#define TK_RELAY_DESCRIPTIONS_H

#include "postgres.h"

#include "relay/connection.h"
#include "relay/definition.h"

/*
 * Returns the digests of a table and of its types, as the connection's transaction sees them.  The result is a JSON
 * object such as {"table16384": "1f0c", "type16390": "77ab"}, or NULL if the table is gone.
 */
extern const char *tk_read_digests(TkSource *source, const TkRelay *relay, const char *source_oid);

#endif							/* TK_RELAY_DESCRIPTIONS_H */
