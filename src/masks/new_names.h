/*
 * new_names.h
 *	  Finds what a pipeline hides, and its memory of hidden names still lacks.
 *
 * The functions need SPI, in a privileged section.
 */
#ifndef TK_NEW_NAMES_H
#define TK_NEW_NAMES_H

#include "postgres.h"

#include "tables/column_masks.h"

/* What the memory lacks of one column */
typedef struct TkNewName
{
	char	   *name;			/* folded */
	const TkMask *everywhere;	/* a stricter mask for all tables; or NULL */
	List	   *originals;		/* of TkOriginal */
	bool		is_fresh;		/* the name wasn't hidden until now */
	bool		is_first;		/* it has a mask for all tables, and gets its first original */
} TkNewName;

/* The next three functions add to a list of TkNewName, which has each name once, and return it. */

/* Adds a table's hidden columns (TkColumnMask).  They may be generated ones that no record has. */
extern List *tk_add_hidden_columns(List *news, const TkNamedTable *table, const List *columns);

/* Adds the TkMasks of a table that may be gone.  name: without the schema.  columns: of char *; NIL if unknown. */
extern List *tk_add_masks_of_table(List *news, const TkDefinition *d, const char *name, const List *columns,
								   const List *masks);

/*
 * Adds the generated columns that "relid" has beyond the sent columns of a table: itself, or one that it inherits from.
 */
extern List *tk_add_unsent_generated(List *news, const TkDefinition *d, const List *sent, Oid relid);

/* Is this column's name among the TkNewNames, and wasn't hidden until now? */
extern bool tk_is_fresh_name(const List *news, const char *column);

/* Returns a copy that suffices for tk_find_reached_tables(). */
extern TkNewName *tk_copy_new_name(const TkNewName *name);

/* Returns the set of relations with a column that these TkNewNames may reach. */
extern List *tk_find_reached_tables(const List *news);

extern void tk_remember_new_names(const TkDefinition *d, const List *news);

#endif							/* TK_NEW_NAMES_H */
