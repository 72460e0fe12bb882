/*
 * table_functions.h
 *	  The tables of a pipeline, and what its publications have of them.
 *
 * All functions need SPI, and are called in a privileged section.
 */
#ifndef TK_TABLE_FUNCTIONS_H
#define TK_TABLE_FUNCTIONS_H

#include "postgres.h"

#include "pipelines/definitions.h"

/*
 * Puts a table into a pipeline that doesn't run yet, or changes the options of
 * a published one.  The caller has the rights of the table's owner, and has locked it.
 */
extern void tk_include_table(const TkDefinition *d, Oid relid, Jsonb *options, Oid caller);

/*
 * The same for a table that joins by itself, with the rights of the pipeline's owner.  The options may be those of another
 * table, and so may hide columns that this one lacks.  Those of its rule in table_rules are added.
 */
extern void tk_admit_table(const TkDefinition *d, Oid relid, Jsonb *options);

/* Only stores the options.  The pipeline must be locked. */
extern void tk_store_table_options(const TkDefinition *d, Oid relid, Jsonb *raw);

/* Likewise for some options.  The others are read under the row's lock, because RENAME COLUMN changes them too. */
extern void tk_change_table_options(const TkDefinition *d, Oid relid, Jsonb *change);

/* Locks the tables and those below them against writers.  Returns false, without a lock, unless the role owns them. */
extern bool tk_hold_up_writers(List *relids, Oid role);

/* Locks exactly these tables likewise, without waiting.  Otherwise it locks none, and returns one that is in use. */
extern Oid	tk_try_hold_up_writers(const List *tables);

/*
 * For kafka.check(): raises the error that tk_include_table() would raise for a table of a pipeline that doesn't exist.
 * Returns the row filter of its option where, or NULL.  This one is called outside of privileged sections.
 * by_rule: the table would join by itself, and has a rule in table_rules.
 */
extern Node *tk_check_choice(const TkDefinition *d, Oid relid, Jsonb *options, bool by_rule);

/*
 * Makes the pipeline's own publications agree with the options of its tables,
 * where the pipeline publishes these operations by default.  Tables that the caller doesn't own are left
 * as they are.
 */
extern void tk_arrange_publications(const TkDefinition *d, int default_operations, Oid caller);

/* The same for those of the entries that belong to the pipeline's owner, and may have missed new operations. */
extern void tk_arrange_own_tables(const TkDefinition *d, const List *entries);

/* The caller's tables (OIDs) that this would change */
extern List *tk_tables_to_arrange(const TkDefinition *d, int default_operations, Oid caller);

/*
 * Locks a pipeline that the caller may change, and tables of the caller's against writers.
 * Whoever has written to one of them may want to change the pipeline, too.  So nobody waits
 * for writers with the pipeline locked, nor for the pipeline with tables locked.  This one is
 * called outside of privileged sections.
 */
extern TkDefinition *tk_lock_with_tables(const char *pipeline, List *relids);

/* Checks the arguments and rights that the SQL functions for tables have in common.  The caller ends SPI. */
extern TkDefinition *tk_begin_table_call(FunctionCallInfo fcinfo, const char *function);

/* Carry out kafka.add_table() and kafka.set_table() after that. */
extern void tk_add_given_table(TkDefinition *d, Oid relid, Jsonb *given);
extern void tk_set_given_options(TkDefinition *d, Oid relid, Jsonb *change);

/* Takes the table out of the pipeline from the commit on.  Returns false if it was no part of it. */
extern bool tk_exclude_table(const TkDefinition *d, Oid relid);

/*
 * In an event trigger: these columns (names) were added to the table.  A pipeline
 * that sends all columns except some gets them, unless it leaves out their names.
 */
extern void tk_follow_columns(const TkDefinition *d, const TkTableEntry *entry, List *added);

/* Likewise: a column has another name.  The options "columns" and "where" may name it. */
extern void tk_follow_column_name(const TkDefinition *d, const TkTableEntry *entry, const char *old_name,
								  const char *new_name);

/*
 * In an event trigger: the table may have another replica identity.  Warns if PostgreSQL refuses its UPDATEs from now
 * on because of the options columns or where, unless the table's review can tell that (review/review_key.c).
 */
extern void tk_warn_of_identity(const TkDefinition *d, const TkTableEntry *entry);

/* Some children go to another topic now, or to none.  before: the set of those that were sent as this table. */
extern void tk_follow_children(const TkDefinition *d, Oid relid, const List *before);

#endif							/* TK_TABLE_FUNCTIONS_H */
