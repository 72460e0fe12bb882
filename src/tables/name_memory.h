/*
 * name_memory.h
 *	  Reads and writes kafka.hidden_name: the names of the columns that a pipeline has hidden.
 *
 * No function needs SPI.  A table is given as "schema.table" without quotes, and names are in the database's encoding.
 */
#ifndef TK_NAME_MEMORY_H
#define TK_NAME_MEMORY_H

#include "postgres.h"

#include "pipelines/definitions.h"

/* In place of a table: the mask of the name itself, which holds where no table has an entry of its own */
#define TK_ANY_TABLE ""

/* Returns the spelling under which a name is stored for TK_ANY_TABLE: its ASCII letters are in lower case. */
extern char *tk_fold_name(const char *column);

/* These go by the catalog that is current in the process: in decoding, that of the change.  *mask is NULL for clear. */
extern bool tk_has_hidden_names(const TkDefinition *d);
extern bool tk_is_hidden_name(const TkDefinition *d, const char *column);
extern bool tk_recall_mask(const TkDefinition *d, const char *table, const char *column, const TkMask **mask);

/* Returns the names (char *) of the pipelines, also of dropped ones, for which this is a hidden name. */
extern List *tk_list_pipelines_hiding(const char *column);

/* Replaces an entry.  mask: NULL for a column that is sent in clear.  Call the second function after the last one. */
extern void tk_remember_mask(const TkDefinition *d, const char *table, const char *column, const TkMask *mask);
extern void tk_name_memory_changes(void);

/* Deletes all entries of a name, in each spelling. */
extern void tk_forget_hidden_name(const TkDefinition *d, const char *column);

#endif							/* TK_NAME_MEMORY_H */
