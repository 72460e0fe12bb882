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

/* Returns the names (char *) in the table's option mask that its warning names, or that are among "added". */
extern List *tk_list_kept_names(const TkDefinition *d, Oid relid, const List *added);

/* Adds columns (char *) to the table's warning, and takes out those that have no mask any more.  "added" may be NIL. */
extern void tk_warn_of_kept_hidden(const TkDefinition *d, Oid relid, const List *added);

/* A column was renamed, and its mask was copied to the new name. */
extern void tk_rename_kept_hidden(const TkDefinition *d, Oid relid, const char *from, const char *to);

/* The rules have changed.  Nobody has chosen a kept mask, so it gives way to a new rule that is stricter. */
extern void tk_tighten_kept_masks(const TkDefinition *before, const TkDefinition *d);

/* Adds the kept masks to new masks in a change of options, whose author may not know of them. */
extern Jsonb *tk_spare_kept_masks(const TkDefinition *d, Oid relid, Jsonb *change);

#endif							/* TK_KEPT_HIDDEN_H */
