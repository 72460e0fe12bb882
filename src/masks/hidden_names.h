/*
 * hidden_names.h
 *	  Once a pipeline has hidden a column's name, that name stays hidden until somebody reveals it.
 *
 * The functions need SPI, in a privileged section, unless they say otherwise.
 */
#ifndef TK_HIDDEN_NAMES_H
#define TK_HIDDEN_NAMES_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "pipelines/definitions.h"

/* Remembers what the tables of this set hide, and warns of the columns that only the memory hides. */
extern void tk_follow_hidden_names(const TkDefinition *d, const List *relids);

/* Remembers the masks of all tables, also of removed and dropped ones.  That changes no record. */
extern void tk_remember_all_names(const TkDefinition *d);

/* Begins or ends the guessing, as the option omit_secrets says.  The columns that are sent at its begin stay so. */
extern void tk_follow_secrets_option(const TkDefinition *d);

/* The table's rows have had the name "from" until this command.  Its columns are sent as before. */
extern void tk_pass_on_names(const TkDefinition *d, Oid relid, const char *from);

/*
 * After RENAME COLUMN: a column that a dropped pipeline has hidden stays hidden for the next pipeline of that name.
 * Needs no SPI, and no pipeline in the database.
 */
extern void tk_rename_for_dropped_pipelines(const RenameStmt *stmt);

/* The memory no longer hides these columns (char *) of the table.  Call it before their masks are taken off. */
extern void tk_reveal_names(const TkDefinition *d, Oid relid, const List *columns);

/*
 * Before the commit: warns of the columns that a name of a concurrent transaction hides, and has their tables reviewed.
 * Needs no SPI.
 */
extern void tk_meet_concurrent_names(void (*review) (const TkDefinition *, const List *));

#endif							/* TK_HIDDEN_NAMES_H */
