/*
 * inherited.h
 *	  The options that a table inherits with a vacated name, joined with those that it has kept itself.
 */
#ifndef TK_INHERITED_H
#define TK_INHERITED_H

#include "postgres.h"

#include "publishing/vacated.h"

/* Like tk_read_vacated(), but a table that gets its own name back has the options that it was given meanwhile. */
extern TkVacated *tk_find_vacated(const TkDefinition *d, Oid relid);

/* The table is now sent under its present name: it inherits the kept keys, and the name isn't vacated. */
extern void tk_occupy_name(const TkDefinition *d, Oid relid);

/* Returns the masks with "omit" for this column. */
extern Jsonb *tk_add_omission(Jsonb *masks, const char *column);

/* Did the options keep any values or rows from consumers? */
extern bool tk_hides_anything(const TkVacated *vacated);

/* Returns "vacated", or a copy whose option where has this table's name for a column that the other has renamed. */
extern const TkVacated *tk_respell_filter(const TkDefinition *d, Oid relid, const TkVacated *vacated);

/* Returns the table's own or kept options, with the masks that it inherits added.  May give a WARNING. */
extern Jsonb *tk_gather_own_options(const TkDefinition *d, Oid relid, const TkVacated *vacated);

/* Add to that result ("own") the inherited option columns, or all inherited options. */
extern Jsonb *tk_inherit_columns(Jsonb *own, const TkVacated *vacated);
extern Jsonb *tk_inherit_options(Jsonb *own, const TkVacated *vacated);

/* For add_table(): returns the table's selection and masks, with the options of a vacated name (or NULL). */
extern Jsonb *tk_find_kept_options(const TkDefinition *d, Oid relid, const TkVacated *vacated);

/* For a hint: returns the add_table() that hides what the table has kept or inherited, with "change" applied. */
extern char *tk_propose_return(const TkDefinition *d, Oid relid, const TkVacated *vacated, Jsonb *change);

#endif							/* TK_INHERITED_H */
