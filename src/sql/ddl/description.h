/*
 * description.h
 *	  What a pipeline makes of a table's rows, and how two such descriptions differ.
 */
#ifndef TK_DESCRIPTION_H
#define TK_DESCRIPTION_H

#include "postgres.h"

#include "sql/ddl/command.h"
#include "sql/ddl/retyped.h"
#include "sql/ddl/rules.h"

/* Describing all of a table takes long and needs much memory, so a caller asks for what can change. */
typedef enum TkAspect
{
	TK_ASPECT_PRESENCE,			/* whether it has a topic of its own */
	TK_ASPECT_OPTIONS,			/* what the options make of the same columns */
	TK_ASPECT_COLUMNS			/* what the same options make of its columns and key */
} TkAspect;

typedef struct TkDescription
{
	TkAspect	aspect;
	int32		pipeline_id;
	Oid			relid;
	const TkSentTable *table;	/* its definition lasts only until the end of the transaction */

	/* TK_ASPECT_PRESENCE */
	bool		present;

	/* TK_ASPECT_OPTIONS */
	const char *topic;			/* "": its rows aren't sent as changes, and the rest is not set */
	int			operations;		/* those that make records */
	Bitmapset  *sent;			/* the numbers of the columns that have fields */
	const char *filter;			/* of the option "where", as a node tree; NULL: all rows pass */
	bool		has_children;	/* whose rows are sent as its own */
	uint64		key;			/* digests of how keys and values are written */
	uint64		values;
	uint64		unmasked_values;	/* the same without the table's masks */
	uint64		masks;			/* of the columns that have fields */
	uint64		selection;		/* of the options that apply to a row when it is written, not when it is sent */
	uint64		records;		/* of all that tk_diff() compares */
	const char *secret;			/* of its hashes; NULL: it has none, or they can't be made */
	bool		hashed_key;

	/* TK_ASPECT_COLUMNS */
	TkRelation *shape;			/* NULL: its rows aren't sent as changes */
	TkStorage	storage;
} TkDescription;

/*
 * Describes the table by today's catalog, without a lock.  The result refers to its argument.  command: needed only for
 * TK_ASPECT_COLUMNS.  If it renames a column, the names of the fields are stored (server/table/field_names.h).
 */
extern TkDescription *tk_describe(const TkSentTable *table, TkAspect aspect, const TkCommand *command);

/* Compares two descriptions of the same aspect.  Needs SPI and privileges, because lost keys are noted. */
extern TkDiff tk_diff(const TkDescription *before, const TkDescription *after, const TkCommand *command);

/* Gives a WARNING if new options give a field a type that a schema registry refuses. */
extern void tk_check_field_types(const TkDescription *before, const TkDescription *after);

/* Return the TkDifference bits for a change of only these parts.  Filters are node trees, or NULL. */
extern int	tk_diff_operations(int before, int after);
extern int	tk_diff_filters(const char *before, const char *after);

#endif							/* TK_DESCRIPTION_H */
