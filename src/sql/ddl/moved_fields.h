/*
 * moved_fields.h
 *	  Warns when the records that a topic has already name their values differently from the next ones.
 */
#ifndef TK_MOVED_FIELDS_H
#define TK_MOVED_FIELDS_H

#include "postgres.h"

#include "records/change.h"
#include "sql/tables/sent.h"

/* Compares the shapes before and after a command, and marks the reused fields.  Needs SPI and privileges. */
extern void tk_check_moved_fields(const TkSentTable *table, const TkRelation *before, TkRelation *after);

#endif							/* TK_MOVED_FIELDS_H */
