/*
 * withheld.h
 *	  Keeps a table that has joined by itself writable while it has no replica identity.
 *
 * Unless a function says otherwise, it needs SPI, in a privileged section.
 */
#ifndef TK_WITHHELD_H
#define TK_WITHHELD_H

#include "postgres.h"

#include "nodes/nodes.h"

#include "server/catalog/catalog.h"

/* Stores whether the table is in the pipeline because somebody has named it.  The caller has just stored its row. */
extern void tk_store_named(const TkDefinition *d, Oid relid, bool named);

/* Is it in the pipeline only because the patterns want it? */
extern bool tk_has_joined_by_itself(const TkDefinition *d, Oid relid);

/* Would the table's updates and deletes rather be withheld than refused?  operations: those that it is to have. */
extern bool tk_may_withhold(const TkDefinition *d, Oid relid, int operations);

/* Returns those of the operations for which the table itself is to be in the pipeline's own publications. */
extern int	tk_publishable_operations(const TkDefinition *d, Oid relid, int operations);

/* Returns the operations in which the partitions that stand in for the table differ from these. */
extern int	tk_misfit_of_stand_ins(const TkDefinition *d, Oid relid, int operations);

/* These tables, or those below them, may have got or lost a replica identity.  Lets the publications follow. */
extern void tk_fit_publications(const TkDefinition *d, const List *changed);

/* The same for tables that may have lost their last partition without an identity. */
extern void tk_restore_publications(const TkDefinition *d, const List *parents);

/* Takes the partitions that stand in for this table, or for one above it, out of the publications. */
extern void tk_remove_stand_ins(const TkDefinition *d, Oid relid);

/* To be called before a command, and before anything else looks at a detached partition.  They need no SPI. */
extern void tk_note_detaching(const Node *stmt);
extern void tk_release_detached(void);

#endif							/* TK_WITHHELD_H */
