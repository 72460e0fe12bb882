/*
 * wrappers.h
 *	  Finds one connector in the JSON that Kafka Connect's REST API or Kubernetes returns.
 */
#ifndef TK_WRAPPERS_H
#define TK_WRAPPERS_H

#include "postgres.h"

#include "utils/jsonb.h"

/*
 * Returns the object that has the connector's member "config", or else the argument.  Of several connectors it takes
 * that of the current database, and raises an error unless there is exactly one.
 */
extern JsonbContainer *tk_find_connector(JsonbContainer *root);

/* Returns a member of an object if it is an object too, or NULL.  The argument may be NULL. */
extern JsonbContainer *tk_find_object(JsonbContainer *object, const char *name);

#endif							/* TK_WRAPPERS_H */
