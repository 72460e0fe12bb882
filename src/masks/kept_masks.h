/*
 * kept_masks.h
 *	  Kept masks: a column that DDL would have revealed keeps its mask, even against a rule that allows it.
 *
 * The functions need SPI, in a privileged section, unless they say otherwise.
 */
#ifndef TK_KEPT_MASKS_H
#define TK_KEPT_MASKS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "pipelines/definitions.h"

/*
 * Lets the table keep the masks of these columns (TkColumnMask).  warns: the warning kept_hidden shall name them.  Call
 * tk_follow_kept_masks() after the last table.
 */
extern void tk_keep_masks(const TkDefinition *d, Oid relid, const List *columns, bool warns);
extern void tk_follow_kept_masks(const TkDefinition *d, const List *relids);

/* Both steps for one table, with masks as the option mask spells them */
extern void tk_keep_given_masks(const TkDefinition *d, Oid relid, Jsonb *masks, bool warns);

/* Returns those of these columns (char *) for which the table of this name keeps a mask.  Needs no SPI. */
extern List *tk_list_kept_columns(const TkDefinition *d, const char *table, const List *columns);

/* No table has this name any more, and none is expected.  columns: those (char *) of its last table. */
extern void tk_forget_kept_masks(const TkDefinition *d, const char *table, const List *columns);

/* A user is about to set these options.  Another mask for a column takes the place of its kept one. */
extern void tk_note_chosen_masks(const TkDefinition *d, Oid relid, Jsonb *options);

/* For a new or restored pipeline: a mask that came before the rules in an earlier one of its name does so again. */
extern void tk_resume_kept_masks(const TkDefinition *d);

/* Remembers all that the pipeline hides, also what a release before 3.0 has stored otherwise.  No record changes. */
extern void tk_complete_name_memory(const TkDefinition *d);

/* Call that function where it is due: before a command in a restored database, and after ALTER EXTENSION.  No SPI. */
extern void tk_remember_restored_names(const Node *stmt);
extern void tk_remember_updated_names(void);

#endif							/* TK_KEPT_MASKS_H */
