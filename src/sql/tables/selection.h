/*
 * selection.h
 *	  Protects what the table options "columns" and "where" hide, while the table isn't sent under its own name.
 */
#ifndef TK_SELECTION_H
#define TK_SELECTION_H

#include "postgres.h"

#include "sql/tables/sent.h"

/*
 * A table must not join by a pattern if it has left the pipeline or a parent while the option columns or where held for
 * it, or if nobody knows what it has to hide.  The first function tells which is the case, or returns NULL.
 * add_table() ends each of these.
 */
extern const char *tk_find_reason_to_hold_back(const TkDefinition *d, Oid relid);
extern void tk_store_unknown_selection(const TkDefinition *d, Oid relid);

/* For a hint: returns the add_table() that hides what the table has kept or inherited, with "change" applied. */
extern char *tk_propose_return(const TkDefinition *d, Oid relid, Jsonb *inherited, Jsonb *change);

/* Gives a WARNING for each member whose option columns or where has no effect, because it is sent as this root. */
extern void tk_warn_of_overruled_selections(const TkSentTable *root, const List *members);

#endif							/* TK_SELECTION_H */
