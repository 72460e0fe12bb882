/*
 * name_memory.h
 *	  Reads and writes kafka.hidden_name: all that a pipeline remembers of the columns that it has hidden.
 *
 * No function needs SPI.  A table is given as "schema.table" without quotes, and names are in the database's encoding.
 * The readers go by the catalog that is current in the process: in decoding, that of the change.
 */
#ifndef TK_NAME_MEMORY_H
#define TK_NAME_MEMORY_H

#include "postgres.h"

#include "pipelines/definitions.h"

/* In place of a table: the mask that the name has in all tables that lack an entry of their own */
#define TK_ANY_TABLE ""

/* How one column of a table is sent, or all columns of one name */
typedef struct TkNameEntry
{
	const TkMask *mask;			/* NULL: in clear */
	bool		is_kept;		/* DDL would have revealed the column, so the mask holds against the rules too */
} TkNameEntry;

/* The "original" of a hidden name: a table in which a column of that name was hidden */
typedef struct TkOriginal
{
	const char *stem;			/* of the table's name (scratch_names.h) */
	const List *columns;		/* the digests (int) of the names of the table's columns, sorted */
	const TkMask *mask;
	bool		is_guess;		/* only the option omit_secrets has hidden the column */
} TkOriginal;

/* Returns the spelling under which a hidden name is stored: its ASCII letters are in lower case. */
extern char *tk_fold_name(const char *column);

/* Does the pipeline remember anything?  Any original or kept mask?  Does it omit what looks like a secret? */
extern bool tk_has_hidden_names(const TkDefinition *d);
extern bool tk_has_originals(const TkDefinition *d);
extern bool tk_has_kept_masks(const TkDefinition *d);
extern bool tk_guesses_secrets(const TkDefinition *d);

/* Has this name an original, or a mask for all tables? */
extern bool tk_is_hidden_name(const TkDefinition *d, const char *column);

/* Returns a copy of an entry, or NULL. */
extern const TkNameEntry *tk_recall_entry(const TkDefinition *d, const char *table, const char *column);

/* Is the table's entry for this column a kept mask?  table: NULL for one that is gone. */
extern bool tk_keeps_mask(const TkDefinition *d, const char *table, const char *column);

/* Returns the TkOriginals of a name.  They are valid only until the next access to a catalog. */
extern const List *tk_recall_originals(const TkDefinition *d, const char *column);

/* Returns the names (char *) of the pipelines, also of dropped ones, that remember anything. */
extern List *tk_list_remembering_pipelines(void);

/* These replace an entry or delete it, add an original, and begin or end the guessing. */
extern void tk_remember_entry(const TkDefinition *d, const char *table, const char *column, const TkMask *mask,
							  bool is_kept);
extern void tk_forget_entry(const TkDefinition *d, const char *table, const char *column);
extern void tk_remember_original(const TkDefinition *d, const char *column, const TkOriginal *original);
extern void tk_remember_guessing(const TkDefinition *d, bool guesses);

/* Deletes all entries and originals of a name in each spelling, except for kept masks. */
extern void tk_forget_hidden_name(const TkDefinition *d, const char *column);

/* To be called after the last of these writes.  Until then the readers don't see them. */
extern void tk_name_memory_changes(void);

#endif							/* TK_NAME_MEMORY_H */
