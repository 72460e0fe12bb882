/*
 * readiness.h
 *	  Checks whether a source is ready for a new relay.
 */
#ifndef TK_RELAY_READINESS_H
#define TK_RELAY_READINESS_H

#include "postgres.h"

#include "relay/connection.h"
#include "relay/definition.h"

/* Raises an error that names all that the source lacks for a new relay.  Changes nothing. */
extern void tk_check_source(TkRelay *relay);	/* clears "adopts" if there is nothing to adopt */

/* Warns of those patterns of a call that match no table of the source.  Needs SPI. */
extern void tk_review_relay_patterns(TkSource *source, const TkRelay *relay, bool has_include, bool has_exclude);

/* Warns if the owners of the published tables lack a right that ranges need. */
extern void tk_check_table_owners(TkSource *source, const TkRelay *relay);

#endif							/* TK_RELAY_READINESS_H */
