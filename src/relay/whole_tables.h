/*
 * whole_tables.h
 *	  Compares and copies, each in one piece, the tables that are in doubt and have no ranges.
 */
#ifndef TK_RELAY_WHOLE_TABLES_H
#define TK_RELAY_WHOLE_TABLES_H

#include "postgres.h"

#include "relay/definition.h"

/*
 * Commits, and returns whether there was anything to do.  Tables with ranges are left to tk_take_turn().
 * is_awaited: pipelines may need rows or notes from the supervisor, so it must not wait for the source's open
 * transactions.
 */
extern bool tk_mend_whole_tables(const TkRelay *relay, bool is_awaited);

#endif							/* TK_RELAY_WHOLE_TABLES_H */
