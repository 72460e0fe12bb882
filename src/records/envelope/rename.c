/*
 * rename.c
 *	  Gives the fields of values other names than their columns have: see rename.h.
 */
#include <string.h>

#include "records/envelope/rename.h"

const char *
tk_rename_field(const TkRenames *renames, const char *name)
{
	for (int i = 0; i < renames->n; i++)
	{
		if (strcmp(renames->items[i].from, name) == 0)
			return renames->items[i].to;
	}
	return name;
}

TkRelation
tk_rename_columns(TkSchemaPool *pool, const TkRelation *relation)
{
	TkRelation	renamed = *relation;
	TkColumn   *columns;

	if (relation->renames.n == 0 ||
		(columns = tk_schema_alloc(pool, sizeof(TkColumn) * (size_t) relation->ncolumns)) == NULL)
		return renamed;
	for (int i = 0; i < relation->ncolumns; i++)
	{
		columns[i] = relation->columns[i];
		columns[i].name = tk_rename_field(&relation->renames, columns[i].name);
		if (columns[i].name != relation->columns[i].name && columns[i].field != NULL)
			columns[i].field = tk_field_identifier(pool, columns[i].name);
	}
	renamed.columns = columns;
	return renamed;
}
