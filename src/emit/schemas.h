/*
 * schemas.h
 *	  The schemas of records in the schema registry.
 */
#ifndef TK_SCHEMAS_H
#define TK_SCHEMAS_H

#include "postgres.h"

#include "emit/stop.h"
#include "records/encode.h"

/*
 * To be called at a start, before anything is decoded.  Waits for the registry if it
 * has ended the last process.
 */
extern void tk_schemas_init(void);

/*
 * Fills in the ids of the schemas of a topic's records, and registers those that are
 * new.  Returns false if the registry refuses one, and *trouble says why.
 */
extern bool tk_schemas_register(TkRecordSchemas *schemas, const char *topic, TkTableTrouble *trouble);

#endif							/* TK_SCHEMAS_H */
