/*
 * rename.h
 *	  Gives the fields of values other names than their columns have.
 */
#ifndef TK_RENAME_H
#define TK_RENAME_H

#include "records/change.h"
#include "records/schema/schema.h"

/* Returns a copy of the relation whose columns have the names of their fields in values.  Keys keep the old ones. */
extern TkRelation tk_rename_columns(TkSchemaPool *pool, const TkRelation *relation);

#endif							/* TK_RENAME_H */
