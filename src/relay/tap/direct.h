/*
 * direct.h
 *	  Applies a change to the relay's copy of its table, in place of PostgreSQL's code for that.
 */
#ifndef TK_RELAY_TAP_DIRECT_H
#define TK_RELAY_TAP_DIRECT_H

#include "postgres.h"

#include "relay/tap/streamed.h"

/*
 * Returns false if the change is left to PostgreSQL.  kind and body: those of an Insert, Update or Delete message.
 * is_quiet: the pipelines have the change already.
 */
extern bool tk_apply_directly(const TkStreamedTable *table, char kind, StringInfoData body, bool is_quiet);

#endif							/* TK_RELAY_TAP_DIRECT_H */
