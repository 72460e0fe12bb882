/*
 * expand_json.h
 *	  Writes a JSON object as Debezium's outbox event router does when it expands a payload.  Pure C.
 */
#ifndef TK_EXPAND_JSON_H
#define TK_EXPAND_JSON_H

#include "records/schema/schema.h"

/* What becomes of the members whose values don't tell their type.  Without these they are left out. */
typedef struct TkExpansion
{
	bool		keep_nulls;
	bool		keep_empty_arrays;
} TkExpansion;

/*
 * Appends the object that "text" begins with.  Returns false, and appends nothing, if there is none, or if no schema
 * describes it.  Running out of memory fails the buffer.
 *
 * "schema" receives that schema unless it is NULL.  Its name is "name".  Its parts are in the pool, which the caller
 * frees in any case.
 */
extern bool tk_expand_json(TkBuffer *out, const char *text, size_t len, TkExpansion expansion, TkSchemaPool *pool,
						   const char *name, TkSchema *schema);

#endif							/* TK_EXPAND_JSON_H */
