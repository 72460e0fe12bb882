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

#include "pipelines/definitions.h"

/* Stores whether a user has added the table by name.  The caller has just stored its row in kafka.pipeline_table. */
extern void tk_store_named(const TkDefinition *d, Oid relid, bool named);

/* Is the table in the pipeline only because the patterns want it? */
extern bool tk_has_joined_by_itself(const TkDefinition *d, Oid relid);

/*
 * Without a replica identity, would the table's updates and deletes be withheld instead of failing?  operations: those
 * that the table is to have.
 */
extern bool tk_may_withhold(const TkDefinition *d, Oid relid, int operations);

/* Returns those of the operations for which the table itself is to be in the pipeline's own publications. */
extern int	tk_publishable_operations(const TkDefinition *d, Oid relid, int operations);

/* Returns the TK_OP_* bits in which the table's stand-ins are published differently from "operations". */
extern int	tk_misfit_of_stand_ins(const TkDefinition *d, Oid relid, int operations);

/* These tables or their descendants may have got or lost a replica identity.  Updates the publications for that. */
extern void tk_fit_publications(const TkDefinition *d, const List *changed);

/* The same for tables that may have lost their last partition without an identity. */
extern void tk_restore_publications(const TkDefinition *d, const List *parents);

/* Takes the stand-ins (withheld.c) at or below this table out of the publications. */
extern void tk_remove_stand_ins(const TkDefinition *d, Oid relid);

#endif							/* TK_WITHHELD_H */
