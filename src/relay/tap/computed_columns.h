/*
 * computed_columns.h
 *	  Adds the generated columns that the relay computes to a Relation message.
 */
#ifndef TK_RELAY_TAP_COMPUTED_COLUMNS_H
#define TK_RELAY_TAP_COMPUTED_COLUMNS_H

#include "postgres.h"

#include "replication/logicalproto.h"

/* The arrays go by the numbers of the copy's columns, and are set only for the formulas' columns and inputs. */
typedef struct TkComputedColumns
{
	MemoryContext context;
	List	   *formulas;		/* TkFormula, in the order in which the columns are appended */
	int			natts;
	FormData_pg_attribute *attributes;
	int		   *places;			/* in the source's messages; -1: these lack the column */
} TkComputedColumns;

/*
 * Appends the copy's computed columns to the message, and replaces *columns by them, or by NULL if there are none.
 * A column that is computed from an uncertain one is added to *uncertain.  Both results are in TopMemoryContext.
 */
extern void tk_map_computed_columns(Oid copy, LogicalRepRelation *relation, TkComputedColumns **columns,
									Bitmapset **uncertain);

#endif							/* TK_RELAY_TAP_COMPUTED_COLUMNS_H */
