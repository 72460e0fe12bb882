/*
 * kept_hidden.h
 *	  The warning kept_hidden: DDL has turned the mask of a rule into a mask of the table.
 */
#ifndef TK_KEPT_HIDDEN_H
#define TK_KEPT_HIDDEN_H

#include "postgres.h"

#include "server/catalog/catalog.h"

/* Does the table's warning name this column? */
extern bool tk_is_kept_hidden(const TkDefinition *d, Oid relid, const char *column);

/* Adds columns (char *) to the table's warning, and takes out those that no longer need it.  "added" may be NIL. */
extern void tk_warn_of_kept_hidden(const TkDefinition *d, Oid relid, const List *added);

#endif							/* TK_KEPT_HIDDEN_H */
