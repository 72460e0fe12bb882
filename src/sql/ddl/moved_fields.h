/*
 * moved_fields.h
 *	  Finds out whether the records that a topic has already name their values differently from the next ones.
 */
#ifndef TK_MOVED_FIELDS_H
#define TK_MOVED_FIELDS_H

#include "postgres.h"

#include "records/change.h"
#include "sql/ddl/rules.h"

/*
 * Warns of what the transaction has done to the fields so far, given the shapes before and after its latest command.
 * If that has renamed columns, it also warns of what follows for keys, and takes these bits out of the command's diff.
 * Needs SPI, in a privileged section.
 */
extern void tk_follow_fields(const TkSentTable *table, const TkRelation *before, TkRelation *after, TkDiff *diff);

#endif							/* TK_MOVED_FIELDS_H */
