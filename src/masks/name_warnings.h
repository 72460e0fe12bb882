/*
 * name_warnings.h
 *	  The warnings hidden_name and kept_hidden, which name the columns that only the pipeline's memory hides.
 *
 * The functions need SPI, in a privileged section.
 */
#ifndef TK_NAME_WARNINGS_H
#define TK_NAME_WARNINGS_H

#include "postgres.h"

#include "pipelines/definitions.h"

/*
 * Bring the table's warning up to date, and return whether it has a new column.  columns: the TkColumnMasks that its
 * names hide, or for which it keeps a mask.
 */
extern bool tk_warn_of_hidden_names(const TkDefinition *d, Oid relid, const List *columns);
extern bool tk_warn_of_kept_masks(const TkDefinition *d, Oid relid, const List *columns);

/* The warning kept_hidden shall not name this column. */
extern void tk_spare_kept_warning(const TkDefinition *d, Oid relid, const char *column);

extern bool tk_has_kept_warning(const TkDefinition *d, Oid relid);

/* Returns an object with a key for each column with a kept mask.  The value is true if the warning names the column. */
extern Jsonb *tk_describe_kept_warning(const TkDefinition *d, Oid relid);

/* The table is about to succeed one with that result.  Its warning shall not name the columns that were dismissed. */
extern void tk_inherit_kept_warning(const TkDefinition *d, Oid relid, Jsonb *described);

#endif							/* TK_NAME_WARNINGS_H */
