/*
 * schema_difference.h
 *	  Tells people in which fields two schemas differ.
 */
#ifndef TK_SCHEMA_DIFFERENCE_H
#define TK_SCHEMA_DIFFERENCE_H

#include <stddef.h>

/*
 * Writes, for example, "changed id; added note; removed address.zip".  "": that
 * isn't known.  Both schemas are texts in Avro's language or in JSON Schema.  "out"
 * gets the names as far as there is room, first those that can make schemas incompatible.
 */
extern void tk_schema_difference(const char *old, const char *new, char *out, size_t size);

#endif							/* TK_SCHEMA_DIFFERENCE_H */
