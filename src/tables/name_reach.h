/*
 * name_reach.h
 *	  Tells which columns of which tables the pipeline's memory of hidden names reaches.
 *
 * The functions read only the catalog caches and that memory (name_memory.h), so decoding can call them.
 */
#ifndef TK_NAME_REACH_H
#define TK_NAME_REACH_H

#include "postgres.h"

#include "tables/name_memory.h"

/* A name by which rules and the memory know a table */
typedef struct TkRuledName
{
	Oid			relid;
	char	   *schema;
	char	   *qualified;		/* "schema.table", without quotes */
} TkRuledName;

/* A table of which the memory is asked.  The caller sets the first five fields, and zeroes the others. */
typedef struct TkNamedTable
{
	const TkDefinition *d;
	Oid			relid;
	const List *names;			/* of TkRuledName: the table and its ancestors */
	const TkTableEntry *entry;	/* its options, or NULL */
	const List *former_columns; /* of char *: these count instead of today's columns; or NIL */

	List	   *stems;			/* of char *: those of the originals from which its name may be derived */
	List	   *columns;		/* as in TkOriginal */
	List	   *key;			/* of char *: the columns that no guess may hide */
} TkNamedTable;

/* What the memory says of a column */
typedef struct TkRecalledMask
{
	const TkMask *mask;			/* NULL: it is sent in clear */
	bool		is_guess;		/* only the option omit_secrets hides it */
	bool		is_of_table;	/* this table, or one of its stem, has hidden that name itself */
} TkRecalledMask;

/* Returns the mask that a column gets by its name, if no option or rule decides on it. */
extern TkRecalledMask tk_find_mask_of_name(TkNamedTable *table, const char *column);

/* Returns the strictest mask that the table or an ancestor keeps for a column, or NULL. */
extern const TkMask *tk_find_kept_mask(const TkNamedTable *table, const char *column);

/* Is it a name such as id or status, which says nothing about a column's values? */
extern bool tk_is_common_name(const char *column);

/* Describes a table with these columns (char *) as the original of a name.  The caller sets the mask. */
extern TkOriginal tk_describe_original(const char *table, const List *columns);

/* Does the original reach the table of the other, and hide as much there? */
extern bool tk_covers_original(const TkOriginal *original, const TkOriginal *other);

/* Returns the number by which an original knows a column. */
extern int	tk_digest_column_name(const char *column);

#endif							/* TK_NAME_REACH_H */
