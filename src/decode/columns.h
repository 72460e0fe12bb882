/*
 * columns.h
 *	  Describes the published columns of a table for the encoders.
 */
#ifndef TK_COLUMNS_H
#define TK_COLUMNS_H

#include "postgres.h"

#include "nodes/bitmapset.h"
#include "utils/relcache.h"

#include "server/table/types.h"

/* Returns a description without masks, key or plan, in the current memory context.  columns: numbers of attributes. */
extern TkRelation *tk_describe_columns(Relation root, const Bitmapset *columns, TkTypeContext *types);

#endif							/* TK_COLUMNS_H */
