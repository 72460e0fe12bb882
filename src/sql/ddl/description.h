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
	int			ncolumns;
	uint64		key;			/* digests of how keys and values are written */
	uint64		values;
	uint64		unmasked_values;	/* the same without the table's masks */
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

/* Compares two descriptions of the same aspect.  Needs SPI and privileges, because lost keys and fields are noted. */
extern TkDiff tk_diff(const TkDescription *before, const TkDescription *after, const TkCommand *command);

/* Return the TkDifference bits for a change of only these parts. */
extern int	tk_diff_operations(int before, int after);
extern int	tk_diff_filters(const char *before, const char *after);

#endif							/* TK_DESCRIPTION_H */
