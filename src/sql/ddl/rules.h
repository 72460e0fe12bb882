/*
 * rules.h
 *	  What follows when a table's description changes: warnings, and snapshots that begin again.
 *
 * Unless a function says otherwise, it needs SPI, in a privileged section.
 */
#ifndef TK_RULES_H
#define TK_RULES_H

#include "postgres.h"

#include "nodes/nodes.h"

#include "sql/ddl/description.h"

/* Gives the warnings that these TkDifference bits call for. */
extern void tk_apply_rules(const TkSentTable *table, int differences);

/* Describes a table again, and applies the rules.  Returns whether a snapshot under way must begin again. */
extern bool tk_compare_table(const TkDefinition *d, const TkDescription *before);

/* The same for all tables of a pipeline.  The second function returns the set of those whose snapshots must. */
extern List *tk_describe_pipeline(const TkDefinition *d);
extern List *tk_compare_pipeline(const TkDefinition *d, const List *before);

/* For commands on user mappings, which have the secret of hashes: before and after any command.  They need no SPI. */
extern List *tk_describe_hashed_tables(const Node *stmt);
extern void tk_compare_hashed_tables(const List *before);

#endif							/* TK_RULES_H */
