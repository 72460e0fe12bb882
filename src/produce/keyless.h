/*
 * keyless.h
 *	  Lets kafka.produce() refuse a record without a key for a compacted topic.
 */
#ifndef TK_KEYLESS_H
#define TK_KEYLESS_H

#include "postgres.h"

#include "registry/entries.h"

/* Raises an error if a record without a key would stop the pipeline at this topic.  It may ask Kafka. */
extern void tk_check_keyless_record(const TkEntryCopy *pipeline, const char *topic);

#endif							/* TK_KEYLESS_H */
