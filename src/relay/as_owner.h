/*
 * as_owner.h
 *	  Runs a query on a table at the source with only the rights of the table's owner.
 */
#ifndef TK_RELAY_AS_OWNER_H
#define TK_RELAY_AS_OWNER_H

#include "postgres.h"

#include "relay/connection.h"

/* Prepares the session for these tables (OIDs at the source, as the text of an array), outside a transaction. */
extern void tk_prepare_reads_as_owner(TkSource *reader, const char *tables);

/*
 * Returns a statement for the reader that selects "targets" from the table.  "results" declares them, as in "n bigint".
 * NULL: the owner can't read all rows.  The reader must have locked the table, which "control" sees as it is now.  Its
 * transaction must be read-only, and must roll the statement back before it runs another one.
 */
extern char *tk_select_as_owner(TkSource *reader, TkSource *control, const char *table_oid, const char *targets,
								const char *results);

#endif							/* TK_RELAY_AS_OWNER_H */
