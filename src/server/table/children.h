/*
 * children.h
 *	  The table option "children": which tables are sent as a table that they inherit from.
 *
 * The answers are those of the catalog that is current in this process.  In decoding that is the catalog of the time of
 * the change, also for the option itself.  No function needs SPI or locks a user's table.
 */
#ifndef TK_CHILDREN_H
#define TK_CHILDREN_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "server/options/dated_options.h"

/*
 * Returns the table as whose rows those of a child are sent: the topmost one with the option, along the first line of
 * parents that has one.  Invalid if there is none, and for a partition.  The child then is not sent under its own name,
 * whatever the publications say.
 */
extern Oid	tk_sending_parent(int32 pipeline_id, Oid relid);

/* Returns the tables from the child's parent up to that one, as get_partition_ancestors() does; NIL: there is none. */
extern List *tk_sending_ancestors(int32 pipeline_id, Oid relid);

/* Returns the set (oids.h) of the logged tables that are sent as this one. */
extern List *tk_sent_children(int32 pipeline_id, Oid parent);

/* Is one of them not in this set?  Then a TRUNCATE of the set has left rows that are in the parent's topic. */
extern bool tk_has_children_beyond(int32 pipeline_id, Oid parent, const List *relids);

/*
 * The pipeline that kafka.check() plans has the id 0, and no stored options.  From now on this set of tables has the
 * option in it.  The caller must take that back by NIL, also after an error.
 */
extern void tk_assume_sending_parents(const List *parents);

#endif							/* TK_CHILDREN_H */
