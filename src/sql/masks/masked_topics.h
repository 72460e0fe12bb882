/*
 * masked_topics.h
 *	  Warns when a table takes over a topic in which a column was masked, and has no mask for it.
 */
#ifndef TK_MASKED_TOPICS_H
#define TK_MASKED_TOPICS_H

#include "postgres.h"

#include "nodes/nodes.h"

#include "server/catalog/catalog.h"
#include "sql/auto_join/touched.h"

/* Call this when the pipeline's tables, topics or masks may have changed.  Needs a privileged section. */
extern void tk_compare_masked_topics(const TkDefinition *d);

/* The same if only these tables have changed. */
extern void tk_compare_masked_tables(const TkDefinition *d, const List *relids);

/*
 * Does the same for all pipelines after a utility command that may have given a topic a new table or column.  Also
 * checks for copies of masked columns.  sources: from tk_find_source_tables().
 */
extern void tk_follow_masked_topics(Node *stmt, const List *sources);

/* A table that isn't sent now has lost a mask without a WARNING.  Arranges for one if the table gets its topic back. */
extern void tk_warn_at_return(const TkDefinition *d, Oid relid, const char *column);

/* Call this before a table leaves the pipeline.  The columns outside its column list count as masked in its topic. */
extern void tk_remember_left_out(const TkDefinition *d, Oid relid);

/* The same for a table of a user's publication that was dropped or renamed.  columns: all its column names (char *). */
extern void tk_remember_unlisted(const TkDefinition *d, const TkTouched *table, const List *columns);

/*
 * Call this before a command.  A dump lacks kafka.masked_topic, but a table that replaces a masked one needs the masks
 * that the old table had from its ancestors and descendants.  So before a DROP or RENAME this stores the masks of the
 * restored pipelines that wait for resume().  Needs no SPI.
 */
extern void tk_remember_restored_masks(const Node *stmt);

#endif							/* TK_MASKED_TOPICS_H */
