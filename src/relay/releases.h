/*
 * releases.h
 *	  The minor releases of PostgreSQL with which a relay can lose changes.
 */
#ifndef TK_RELAY_RELEASES_H
#define TK_RELAY_RELEASES_H

#include "postgres.h"

/* Returns what is wrong with the release of the source or of this server, and sets *hint.  NULL: nothing. */
extern const char *tk_find_faulty_release(int source_version, const char **hint);

#endif							/* TK_RELAY_RELEASES_H */
