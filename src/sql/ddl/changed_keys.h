/*
 * changed_keys.h
 *	  Finds out whether DDL gives the keys of a table's rows other bytes.
 */
#ifndef TK_CHANGED_KEYS_H
#define TK_CHANGED_KEYS_H

#include "postgres.h"

#include "records/change.h"
#include "sql/ddl/rules.h"

/* What a command has done to a table */
typedef struct TkKeyChange
{
	const TkRelation *before;
	const TkRelation *after;
	const List *altered;		/* set of the tables and composite types whose own definitions may have changed */
	bool		relabelled;		/* a label of an enum was renamed */
	const List *computed;		/* names of the columns that have got new values, in UTF-8 */
} TkKeyChange;

/* Adds TK_DIFF_KEY_COLUMNS, or leaves a note TK_NOTE_LOST_KEY, which needs change->before until the commit. */
extern void tk_diff_keys(const TkSentTable *table, const TkKeyChange *change, TkDiff *diff);

/* Before the commit: warns of the tables that have lost their key, and have got no other. */
extern void tk_judge_lost_keys(void);

#endif							/* TK_CHANGED_KEYS_H */
