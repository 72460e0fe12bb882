/*
 * moved_fields.h
 *	  Finds out whether the records that a topic has already name their values differently from the next ones.
 */
#ifndef TK_MOVED_FIELDS_H
#define TK_MOVED_FIELDS_H

#include "postgres.h"

#include "records/change.h"
#include "sql/ddl/rules.h"

/* Compares the shapes before and after a command, and marks the reused fields of the later one.  Needs privileges. */
extern void tk_diff_fields(const TkSentTable *table, const TkRelation *before, TkRelation *after, TkDiff *diff);

#endif							/* TK_MOVED_FIELDS_H */
