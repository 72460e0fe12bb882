/*
 * formulas.h
 *	  Computes the stored generated columns that the stream of a source before version 18 lacks.
 */
#ifndef TK_RELAY_FORMULAS_H
#define TK_RELAY_FORMULAS_H

#include "postgres.h"

#include "nodes/execnodes.h"

/* Columns have the numbers of the copy. */
typedef struct TkFormula
{
	AttrNumber	column;
	List	   *inputs;
	ExprState  *state;			/* NULL: the relay refuses the source's expression */
	ExprContext *context;
} TkFormula;

/* Returns a TkFormula for each computed column of a copy.  Needs a transaction, and takes no lock on the copy. */
extern List *tk_load_formulas(Oid copy);

/* Sets the formula's column in a row of the copy.  Returns false if the expression is refused or fails. */
extern bool tk_compute_column(const TkFormula *formula, Datum *values, bool *nulls);

#endif							/* TK_RELAY_FORMULAS_H */
