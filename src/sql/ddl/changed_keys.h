/*
 * changed_keys.h
 *	  Warns when DDL gives the keys of a table's rows other bytes.
 */
#ifndef TK_CHANGED_KEYS_H
#define TK_CHANGED_KEYS_H

#include "postgres.h"

#include "nodes/nodes.h"

#include "records/change.h"
#include "sql/tables/sent.h"

/* What a command has done to a table */
typedef struct TkKeyChange
{
	const TkRelation *before;
	const TkRelation *after;
	const List *altered;		/* set of the tables and composite types whose own definitions may have changed */
	bool		relabelled;		/* a label of an enum was renamed */
	const List *computed;		/* names of the columns that have got new values, in UTF-8 */
} TkKeyChange;

/* Returns the columns whose values a command computes by USING, if it rewrites the table. */
extern List *tk_list_computed_columns(const Node *stmt);

/* Needs SPI and privileges.  Returns true if it needs change->before until the end of the transaction. */
extern bool tk_check_key_change(const TkSentTable *table, const TkKeyChange *change);

/* Gives the warning key_changed.  Needs SPI and privileges. */
extern void tk_warn_of_changed_keys(const TkDefinition *d, Oid relid);

/* Before the commit: warns of the tables that have lost their key, and have got no other. */
extern void tk_judge_lost_keys(void);

#endif							/* TK_CHANGED_KEYS_H */
