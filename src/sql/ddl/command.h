/*
 * command.h
 *	  Reads the parse tree of a utility command: which tables it concerns, and in which way.
 */
#ifndef TK_COMMAND_H
#define TK_COMMAND_H

#include "postgres.h"

#include "nodes/parsenodes.h"

typedef struct TkCommand
{
	Node	   *stmt;
	bool		lasting;		/* it is DDL that may concern a pipeline */
	bool		unlocked;		/* it concerns tables that it doesn't lock */
	bool		reshapes;		/* it may change columns or keys */
	bool		cascades;		/* it drops objects, and may take columns along */
	bool		relabels;		/* a label of an enum is renamed */
	bool		rekeys;			/* it changes a user mapping, which has the secret of hashes */
	bool		reroutes;		/* it sets the options of a publication, such as publish_via_partition_root */
	const		RangeVar *moved;	/* the table that gets or loses a parent; or NULL */
	const		RenameStmt *rename; /* of a column; or NULL */
	List	   *retyped;		/* names in UTF-8 of the columns that get a type */
	List	   *computed;		/* those of them whose values USING computes, if it rewrites */
	List	   *altered;		/* the set of tables and types whose own definitions may change, once they are
								 * found */
} TkCommand;

/* Reads no catalog. */
extern void tk_classify(Node *stmt, TkCommand *command);

/*
 * For a command that reshapes: returns the relations that it names.  If it may change columns, its relation is locked
 * with the command's own mode and check of the owner, so that nobody changes it in between.
 */
extern List *tk_find_altered(const TkCommand *command);

/* Returns the set of tables whose records may change with these relations. */
extern List *tk_find_concerned(const List *altered);

/* Returns the set of the only tables that ALTER PUBLICATION adds or drops; NIL if it may concern any. */
extern List *tk_find_republished(const Node *stmt);

#endif							/* TK_COMMAND_H */
