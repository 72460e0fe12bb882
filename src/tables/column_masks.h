/*
 * column_masks.h
 *	  Decides the mask of each column of a table, for the worker and for sessions.
 */
#ifndef TK_COLUMN_MASKS_H
#define TK_COLUMN_MASKS_H

#include "postgres.h"

#include "pipelines/definitions.h"
#include "tables/mask_values.h"
#include "tables/name_reach.h"

/* A pattern that matches this name of a table or column is taken to match any. */
#define TK_ANY_NAME "zqxj"

/* What has decided on a column, in the order of precedence */
typedef enum TkMaskOrigin
{
	TK_BY_MISSING_TYPE,			/* a relay lacks its type */
	TK_BY_COLUMNS,				/* the option columns, where no column list of a publication applies it */
	TK_BY_MASK,					/* the option mask of the table or of a relative */
	TK_BY_KEPT,					/* a kept mask, where it hides more than the mask or rule */
	TK_BY_RULE,
	TK_BY_NAME,					/* the pipeline has hidden a column of this name before */
	TK_BY_GENERATED,			/* the option generated_columns, where no publication applies it */
	TK_BY_DEFAULT
} TkMaskOrigin;

typedef struct TkColumnMask
{
	AttrNumber	number;
	char	   *name;			/* in the database's encoding */
	const TkMask *mask;			/* NULL: the column is sent in clear */
	TkMaskOrigin origin;
	const TkColumnRule *rule;	/* these two are set for TK_BY_RULE */
	int			rule_number;	/* from 1 */
	bool		is_guess;		/* for TK_BY_NAME: the name only looks like that of a secret */
	const char *omitter;		/* only from tk_decide_sent_columns(): what leaves it out before any mask */
} TkColumnMask;

/* All that the decision depends on, as of today or of an earlier time */
typedef struct TkMaskSources
{
	const TkDefinition *d;
	Oid			relid;
	const TkTableEntry *listing;	/* the options with "columns"; or NULL */
	bool		is_current;		/* the publications agree with these options */
	const List *masks;			/* of TkMask: the table's own, and then those of its relatives */
	int			own_masks;		/* so many of them are its own */
	const List *rules;			/* of TkColumnRule; NIL for an outbox */
	const List *names;			/* of TkRuledName: the table and its ancestors; NIL if nothing goes by names */
	const List *former_columns; /* of char *: the names of all columns before a RENAME COLUMN; otherwise NIL */
	const List *named;			/* of TkMask: with is_fixed, those that the memory gives to the columns */
	bool		is_fixed;
} TkMaskSources;

/* Returns an undecided TkColumnMask for each column.  Give one a former name to learn what held under that name. */
extern List *tk_list_columns(Oid relid);

/* Decides on these columns, and returns them.  It reads only the catalog caches, so decoding can call it. */
extern List *tk_decide_masks(const TkMaskSources *sources, List *columns);

/* Describes a table for the pipeline's memory, by today's catalog.  The second function is NULL if it is gone. */
extern TkNamedTable tk_name_table(const TkDefinition *d, Oid relid);
extern const char *tk_name_for_memory(Oid relid);

/* Do names decide on columns, by rules or because the pipeline has hidden them? */
extern bool tk_goes_by_names(const TkDefinition *d);

/*
 * Is a table with these columns left out while its key is hidden?  Otherwise a user has chosen that mask, and the
 * table's rows can't be sent.
 */
extern bool tk_spares_hidden_key(const List *rules, const List *columns);

/* Returns the TkRuledNames of those tables that still exist. */
extern List *tk_list_ruled_names(const List *relids);

/* Returns the pipeline's TkColumnRules. */
extern const List *tk_rules_of(const TkDefinition *d);

/* Returns the TkMasks that the stored options of these tables have. */
extern List *tk_load_masks(const TkDefinition *d, const List *relids);

/* These go by today's catalog, for a table with these options (NULL: none).  They are not for use amid decoding. */
extern TkMaskSources tk_load_mask_sources(const TkDefinition *d, Oid relid, const TkTableEntry *entry);
extern List *tk_find_column_masks(const TkDefinition *d, Oid relid, const TkTableEntry *entry);

/* Would records have a stored generated column of this name, if the table had it?  inputs: the names of columns. */
extern bool tk_would_send_generated(const TkDefinition *d, Oid relid, const TkTableEntry *entry, const char *name,
									const List *inputs);

/* Return a column of such a list.  For one that it lacks the result has no mask, and the number 0. */
extern const TkColumnMask *tk_column_by_name(const List *columns, const char *name);
extern const TkColumnMask *tk_column_by_number(const List *columns, int number);

/* Returns a column with only a number and a copy of this mask, which may be NULL. */
extern TkColumnMask *tk_make_column_mask(int number, const TkMask *mask);

#endif							/* TK_COLUMN_MASKS_H */
