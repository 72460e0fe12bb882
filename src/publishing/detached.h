/*
 * detached.h
 *	  Remembers whose rows a table has, for the pipelines that exclude or filter these rows.
 *
 * No function needs SPI or a pipeline in the database.
 */
#ifndef TK_DETACHED_H
#define TK_DETACHED_H

#include "postgres.h"

#include "pipelines/definitions.h"

/* A table from which another one was renamed or derived */
typedef struct TkRowSource
{
	const char *table;			/* "schema.table", without quotes */
	const char *filtered_by;	/* the pipeline in which it had the option "where"; NULL: it was excluded */
} TkRowSource;

/* These store and return the TkRowSources of the table with this name, which needn't exist yet. */
extern void tk_remember_row_source(const char *schema, const char *name, const char *table, const char *filtered_by);
extern List *tk_list_row_sources(const char *schema, const char *name);

/* The table has just left this parent. */
extern void tk_remember_detach(Oid relid, Oid parent);

/* Follows renamed and dropped tables.  Reads the notes of touched.h without taking them. */
extern void tk_follow_detached_names(void);

/* Does the pipeline's option exclude match a table from which this one was detached? */
extern bool tk_has_left_excluded(const TkDefinition *d, Oid relid);

#endif							/* TK_DETACHED_H */
