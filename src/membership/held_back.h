/*
 * held_back.h
 *	  Keeps the tables out that may have excluded or filtered rows, and the scratch tables of migrations.
 *
 * No function needs SPI, but all need a privileged section unless they only answer a question.
 */
#ifndef TK_HELD_BACK_H
#define TK_HELD_BACK_H

#include "postgres.h"

#include "pipelines/definitions.h"
#include "publishing/touched.h"
#include "warnings/warnings.h"

/* The table was renamed or dropped.  If it was excluded, it stays so under its new name. */
extern void tk_follow_excluded(const TkDefinition *d, const TkTouched *table);

/* The table is new to the pipeline.  Remembers the excluded and filtered tables from which it is derived. */
extern void tk_follow_derived(const TkDefinition *d, Oid relid);

/*
 * Must the table stay out, because it may have the rows of such a table?  Then sets a given warning's reason and hint.
 */
extern bool tk_has_hidden_rows(const TkDefinition *d, Oid relid, TkWarning *warning);

/* The same for a scratch table that would be sent only because of a pattern, or a publication of many tables */
extern bool tk_is_scratch_table(const TkDefinition *d, Oid relid, TkWarning *warning);

/* Gives the NOTICE for a scratch table, and returns whether the table is one. */
extern bool tk_tell_of_scratch_table(const TkDefinition *d, Oid relid);

#endif							/* TK_HELD_BACK_H */
