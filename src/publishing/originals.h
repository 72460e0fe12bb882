/*
 * originals.h
 *	  Finds the tables from which a table is derived, as sessions_new is from sessions.
 *
 * No function needs SPI or locks a table.
 */
#ifndef TK_ORIGINALS_H
#define TK_ORIGINALS_H

#include "postgres.h"

#include "pipelines/definitions.h"

/* A table from which another one is derived.  It may be gone. */
typedef struct TkOriginalTable
{
	const char *schema;
	const char *name;
	bool		adds_word;		/* the other table's name adds a scratch word, and not only digits */
	Jsonb	   *filter;			/* its option "where", as an object with that member; NULL: it has had none */
} TkOriginalTable;

/* Returns the TkOriginalTables of a table.  A partition has none. */
extern List *tk_list_original_tables(const TkDefinition *d, Oid relid);

/* Does the pipeline's option exclude match this "schema.table", or that of the database's relay? */
extern bool tk_is_excluded_name(const TkDefinition *d, const char *table);

/* Does the first name only add a scratch word, and perhaps digits, to the second? */
extern bool tk_adds_scratch_word(const char *schema, const char *name, const char *base_schema, const char *base_name);

/* Does the option include spell out what the table adds to this original?  Then the user wants that table. */
extern bool tk_spells_out_table(const TkDefinition *d, Oid relid, const TkOriginalTable *original);

/* Returns the name of the table for which this one is a scratch table, which no pattern sends.  NULL: it is none. */
extern const char *tk_find_scratch_original(const TkDefinition *d, Oid relid);

/* An excluded table has given up this name.  Remembers its columns (char *) for a month. */
extern void tk_remember_excluded(const char *schema, const char *name, const List *columns);

#endif							/* TK_ORIGINALS_H */
