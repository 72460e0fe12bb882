/*
 * unsent.h
 *	  The tables and columns that consumers don't get, although no option leaves them out.
 */
#ifndef TK_UNSENT_H
#define TK_UNSENT_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Returns the set of tables that the pipeline should send, and doesn't.  published: those that it sends.  Needs SPI. */
extern List *tk_list_unsent_tables(const List *published);

/*
 * Says which column's values no record of the table has, or returns NULL.  members: the table and the partitions or
 * children that are sent as it, which must be locked.  Needs SPI.
 */
extern const char *tk_explain_unsent_values(Oid relid, const List *members);

#endif							/* TK_UNSENT_H */
