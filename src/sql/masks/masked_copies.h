/*
 * masked_copies.h
 *	  Warns when a new table or column evidently copies a masked column, and is sent in clear.
 */
#ifndef TK_MASKED_COPIES_H
#define TK_MASKED_COPIES_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "server/catalog/catalog.h"

/* Returns the source tables of CREATE TABLE ... LIKE or AS.  Call it before the command, which consumes its LIKEs. */
extern List *tk_find_source_tables(const Node *stmt);

/*
 * Call both after the command, in a privileged section.  remembered: the names (String) of the columns that
 * kafka.masked_topic lists for the new table's topic.
 */
extern void tk_warn_of_copied_table(const TkDefinition *d, Oid relid, const List *sources, const List *remembered);
extern void tk_warn_of_copied_columns(const TkDefinition *d, const AlterTableStmt *stmt, Oid relid);

/* Before the commit: stores a warning for each copy that is still sent in clear.  Needs no SPI. */
extern void tk_store_clear_copies(void);

#endif							/* TK_MASKED_COPIES_H */
