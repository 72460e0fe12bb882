/*
 * description.h
 *	  What a pipeline makes of a table's rows, and how two such descriptions differ.
 */
#ifndef TK_DESCRIPTION_H
#define TK_DESCRIPTION_H

#include "postgres.h"

#include "sql/tables/sent.h"

typedef struct TkDescription
{
	const TkSentTable *table;
	const char *topic;			/* "": its rows aren't sent as changes, and the rest is not set */
	int			operations;		/* those that make records */
	int			ncolumns;
	uint64		key;			/* digests of how keys and values are written */
	uint64		values;
	uint64		unmasked_values;	/* the same without the table's masks */
	const char *secret;			/* of its hashes; NULL: it has none, or they can't be made */
	bool		hashed_key;
} TkDescription;

typedef enum TkDifference
{
	TK_DIFF_TOPIC = 1 << 0,		/* no other bit is set with this one */
	TK_DIFF_KEY_BYTES = 1 << 1,
	TK_DIFF_VALUE_FORM = 1 << 2,
	TK_DIFF_GENERATED = 1 << 3, /* generated columns are added */
	TK_DIFF_MASKS = 1 << 4,
	TK_DIFF_MASK_LIFTED = 1 << 5,	/* records show what a mask has hidden */
	TK_DIFF_FILTER_SET = 1 << 6,	/* another filter sets both this bit and the next */
	TK_DIFF_FILTER_LIFTED = 1 << 7,
	TK_DIFF_CHILDREN_LEFT = 1 << 8,
	TK_DIFF_MORE_DELETES = 1 << 9,
	TK_DIFF_MORE_WRITES = 1 << 10	/* inserts or updates */
} TkDifference;

/* Describes the table by today's catalog, without a lock.  The result refers to its argument. */
extern TkDescription *tk_describe(const TkSentTable *table);

/* Returns TkDifference bits. */
extern int	tk_diff(const TkDescription *before, const TkDescription *after);

/* Return the bits for a change of only these parts. */
extern int	tk_diff_operations(int before, int after);
extern int	tk_diff_filters(const char *before, const char *after);

#endif							/* TK_DESCRIPTION_H */
