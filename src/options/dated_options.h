/*
 * dated_options.h
 *	  Options of tables as the catalog has them that is current in this process: in decoding, at the time of the change.
 *
 * No function needs SPI.  Tables that have left their pipeline don't count.
 */
#ifndef TK_DATED_OPTIONS_H
#define TK_DATED_OPTIONS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/jsonb.h"

/* Stored options have changed.  This session reads them again at once, and decoding does before the next change. */
extern void tk_invalidate_dated_options(void);

/* Has the table the option "children"?  With InvalidOid: has any table of the pipeline? */
extern bool tk_sends_children(int32 pipeline_id, Oid relid);

/* Has the table "children": false? */
extern bool tk_refuses_children(int32 pipeline_id, Oid relid);

/* For a table that is in no publication: has it been a part of the pipeline?  Here those that have left count. */
extern bool tk_had_own_topic(int32 pipeline_id, Oid relid);

/* Only for a pipeline with a user's publication: returns the set of tables that table_rules keeps out. */
extern List *tk_tables_awaiting_rules(int32 pipeline_id);

/* Returns a copy of the table's option "topic", or NULL. */
extern char *tk_dated_topic(int32 pipeline_id, Oid relid);

/*
 * Returns a copy of the table's options if they have key, partition_by or route, and otherwise empty ones.  NULL: they
 * are too long to be read by decoding.
 */
extern Jsonb *tk_dated_naming_options(int32 pipeline_id, Oid relid);

/*
 * Return the set of tables that may have masks, or whose options may give them a topic that Kafka takes for this one.
 * Here those that have left count too.
 */
extern List *tk_tables_with_masks(int32 pipeline_id);
extern List *tk_tables_with_given_topic(int32 pipeline_id, const char *topic);

/* The same without the tables whose option "topic" is exactly this one */
extern List *tk_tables_with_similar_topic(int32 pipeline_id, const char *topic);

#endif							/* TK_DATED_OPTIONS_H */
