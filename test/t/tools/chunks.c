/*
 * chunks.c
 *	  For tables/children.pl: creates and drops a child table without a command, as TimescaleDB does with its chunks.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_class.h"
#include "commands/tablecmds.h"
#include "fmgr.h"
#include "nodes/makefuncs.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

PG_MODULE_MAGIC;

PG_FUNCTION_INFO_V1(create_chunk);
PG_FUNCTION_INFO_V1(drop_chunk);

/* SQL: create_chunk(parent regclass, name text) */
Datum
create_chunk(PG_FUNCTION_ARGS)
{
	char	   *schema = get_namespace_name(get_rel_namespace(PG_GETARG_OID(0)));
	CreateStmt *stmt = makeNode(CreateStmt);

	stmt->relation = makeRangeVar(schema, text_to_cstring(PG_GETARG_TEXT_PP(1)), -1);
	stmt->inhRelations = list_make1(makeRangeVar(schema, get_rel_name(PG_GETARG_OID(0)), -1));
	(void) DefineRelation(stmt, RELKIND_RELATION, InvalidOid, NULL, NULL);
	CommandCounterIncrement();
	PG_RETURN_VOID();
}

/* SQL: drop_chunk(regclass) */
Datum
drop_chunk(PG_FUNCTION_ARGS)
{
	ObjectAddress chunk;

	ObjectAddressSet(chunk, RelationRelationId, PG_GETARG_OID(0));
	performDeletion(&chunk, DROP_RESTRICT, 0);
	PG_RETURN_VOID();
}
