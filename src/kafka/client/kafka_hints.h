/*
 * kafka_hints.h
 *	  Tells people what to write instead of a property that they can't set.
 */
#ifndef TK_KAFKA_HINTS_H
#define TK_KAFKA_HINTS_H

#include <stdbool.h>
#include <stddef.h>

#define TK_HINT_SIZE 512

/*
 * Writes a hint for a property that is unknown or reserved.  The hint never
 * contains the value, which may be a secret.  in_mapping: the property was
 * given to a user mapping, and not to a server.
 */
extern void tk_kafka_property_hint(const char *name, const char *value, bool in_mapping, char hint[TK_HINT_SIZE]);

/* Returns a hint for a value that Java's client accepts and librdkafka refuses, or NULL. */
extern const char *tk_kafka_value_hint(const char *name, const char *value);

#endif							/* TK_KAFKA_HINTS_H */
