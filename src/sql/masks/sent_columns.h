/*
 * sent_columns.h
 *	  Says which existing columns a call or a migration reveals or hides.
 */
#ifndef TK_SENT_COLUMNS_H
#define TK_SENT_COLUMNS_H

#include "postgres.h"

#include "server/catalog/catalog.h"

/* Returns a TkColumnMask for each of the table's rows in kafka.pipeline_columns. */
extern List *tk_decide_sent_columns(const TkDefinition *d, Oid relid, const TkTableEntry *entry);

/* Notes how a set of tables is sent, before a change.  is_migration: the change's author may not think of that. */
extern void tk_note_sent_columns(const TkDefinition *d, const List *relids, bool is_migration);

/* Reports the differences since these notes.  A call does that at its end, and a migration at its commit. */
extern void tk_compare_sent_columns(void);

#endif							/* TK_SENT_COLUMNS_H */
