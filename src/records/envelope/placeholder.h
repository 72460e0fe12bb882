/*
 * placeholder.h
 *	  What takes the place of a TOASTed value that the WAL doesn't have, in records that have a schema.
 */
#ifndef TK_PLACEHOLDER_H
#define TK_PLACEHOLDER_H

#include "records/envelope/encode_row.h"

/* Returns TK_STYLE_QUOTED if a json column is sent as a string that a sink may parse, and otherwise 0. */
extern int	tk_placeholder_style(const TkRowPlan *plan);

/*
 * Appends JSON that fits the column's schema: Debezium's placeholder for the type, or else, if the field needs a value,
 * one of our own, and sets column->filled.  Returns false, and appends nothing, if the field is to have no value.
 */
extern bool tk_append_placeholder(TkBuffer *out, const TkRowPlan *plan, const TkType *type, TkColumnPlan *column);

/* Returns Debezium's value for a NOT NULL column without a default that an old tuple doesn't have. */
extern TkValue tk_zero_value(const TkType *type);

#endif							/* TK_PLACEHOLDER_H */
