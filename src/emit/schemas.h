/*
 * schemas.h
 *	  The schemas of records in the schema registry.
 */
#ifndef TK_SCHEMAS_H
#define TK_SCHEMAS_H

#include "postgres.h"

#include "emit/stop.h"
#include "records/envelope/encode.h"

/*
 * To be called at a start, before anything is decoded.  Waits for the registry if it
 * has ended the last process.
 */
extern void tk_schemas_init(void);

/* Makes the plan of a relation that has its topic.  It is freed with the context, which must hold the relation. */
extern void tk_plan_records(TkRelation *relation, MemoryContext context);

/*
 * Gets the ids of a relation's schemas, and sets relation->schemas to NULL.  This may replace its plan.  If the registry
 * refuses a schema, *trouble says why.
 */
extern void tk_register_table(TkRelation *relation, TkTableTrouble *trouble);

/* Gives a relation the plan that the function above would, as far as the registry has its schemas, and registers none. */
extern void tk_follow_used_schemas(TkRelation *relation);

/*
 * For schemas that never change.  Fills in the ids of the schemas of a topic's records, and registers those that are
 * new.  Returns false if the registry refuses one, and *trouble says why.
 */
extern bool tk_schemas_register(TkRecordSchemas *schemas, const char *topic, TkTableTrouble *trouble);

/* Lets a relation's keys begin with the id that their schema has already.  Returns false if it has none; registers nothing. */
extern bool tk_use_registered_key(TkRelation *relation);

#endif							/* TK_SCHEMAS_H */
