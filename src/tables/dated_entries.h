/*
 * dated_entries.h
 *	  Fits the options that name columns to the columns that a table had at the time of a change.
 */
#ifndef TK_DATED_ENTRIES_H
#define TK_DATED_ENTRIES_H

#include "postgres.h"

#include "pipelines/definitions.h"
#include "records/change.h"

/* For a worker, in the transaction that has loaded these entries of its pipeline.  Notes which columns they mean. */
extern void tk_load_named_columns(const TkDefinition *d, const List *entries);

/* Is it a relay's copy with masks, or with one of the options key, partition_by and route? */
extern bool tk_is_loaded_copy(Oid relid);

/*
 * The functions below go by the catalog that is current in this process, and allocate in the current memory context.
 * "entry" is a loaded one or NULL, and "relation" has its columns and masks.
 */

/* Returns the entry with the options key, partition_by, route and outbox that hold for the change. */
extern const TkTableEntry *tk_date_entry(const TkTableEntry *entry, const TkRelation *relation);

/* Is that entry an outbox?  The answer doesn't depend on masks. */
extern bool tk_is_dated_outbox(const TkTableEntry *entry);

/* Has the option key or partition_by named this column (UTF-8) when the change was made? */
extern bool tk_has_named_column(const TkTableEntry *entry, const char *option, const char *column);

/* Returns copies of the loaded masks (TkMask) whose columns had other names at that time, with these names. */
extern List *tk_list_former_masks(Oid relid, const List *masks);

/* Returns the renames without those that would take the name of a column which the table has lost since. */
extern TkRenames tk_date_renames(TkRenames renames, const TkRelation *relation);

#endif							/* TK_DATED_ENTRIES_H */
