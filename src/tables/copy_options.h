/*
 * copy_options.h
 *	  The options key, partition_by and outbox of a relay's copies, whose columns the source may rename.
 */
#ifndef TK_COPY_OPTIONS_H
#define TK_COPY_OPTIONS_H

#include "postgres.h"

#include "pipelines/definitions.h"

/* These ignore this transaction's changes.  The names (char *) are ordered by number, and a dropped column's is "". */
extern TkTableOptions *tk_load_committed_options(int32 pipeline_id, Oid relid);
extern List *tk_list_committed_columns(Oid relid);

/* Returns the columns (char *) that one of these options names, for an outbox also by default. */
extern List *tk_list_named_columns(const TkTableOptions *table, const char *option);

/* Returns the change of these options that gives a column its new name. */
extern Jsonb *tk_rename_in_options(const TkTableEntry *entry, const char *old_name, const char *new_name);

#endif							/* TK_COPY_OPTIONS_H */
