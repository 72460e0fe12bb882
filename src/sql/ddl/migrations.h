/*
 * migrations.h
 *	  DDL that changes the columns or the key of a table that is sent.
 */
#ifndef TK_MIGRATIONS_H
#define TK_MIGRATIONS_H

#include "postgres.h"

#include "nodes/nodes.h"

typedef struct TkMigration TkMigration;

/* To be called before a utility command.  It may lock the command's table.  NULL: the command changes no records. */
extern TkMigration *tk_begin_migration(Node *stmt);

/* To be called with that result after the command. */
extern void tk_end_migration(TkMigration *migration);

/* To be called by the object-access hook before any object is dropped. */
extern void tk_prepare_column_drop(Oid class, Oid object, int column);

#endif							/* TK_MIGRATIONS_H */
