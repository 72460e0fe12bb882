/*
 * table_shape.h
 *	  The columns that a publication has of a table.
 *
 * Workers describe tables by these functions, and sessions check definitions by them, so both have the same answer.  They go
 * by the catalog that is current in the process, and take no lock.
 */
#ifndef TK_TABLE_SHAPE_H
#define TK_TABLE_SHAPE_H

#include "postgres.h"

#include "catalog/pg_publication.h"
#include "nodes/bitmapset.h"
#include "nodes/pg_list.h"
#include "utils/relcache.h"

/* Returns the TK_OP_* bits that a publication has. */
extern int	tk_publication_operations(const Publication *publication);

/* Returns the numbers of the published columns.  list: the table's column list.  Both it and "publication" may be NULL. */
extern Bitmapset *tk_published_columns(Relation relation, const Publication *publication, const int2vector * list);

#endif							/* TK_TABLE_SHAPE_H */
