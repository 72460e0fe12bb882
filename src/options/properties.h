/*
 * properties.h
 *	  Makes properties for Kafka's clients of the options of servers and user mappings.
 */
#ifndef TK_PROPERTIES_H
#define TK_PROPERTIES_H

#include "postgres.h"

#include "kafka/client/kafka_conf.h"
#include "options/misreading.h"
#include "options/options.h"

/* Tells whether an option of a server or user mapping is a property, and not one of those in options.h. */
extern bool tk_is_property(const char *name);

/* Returns the value as Kafka's clients get it. */
extern const char *tk_normalize_property(const char *name, const char *value);

/* Returns the properties among the options (a List of DefElem), allocated by palloc. */
extern TkKafkaConf *tk_make_properties(const List *options);

/* Replaces or adds a property, in a new array. */
extern void tk_set_property(TkKafkaConf *conf, const char *name, const char *value);

/* Returns a server's properties with the codec of a pipeline's option "compression".  NULL stays NULL. */
extern const TkKafkaConf *tk_apply_compression(const TkKafkaConf *conf, const TkPipelineOptions *options);

/* Returns NULL unless the property is a number, and is read as another one than its value says. */
extern TkMisreading *tk_find_misread_property(const char *name, const char *value, const char *owner);

/* Returns a List of TkMisreading for the options (a List of DefElem) of the server with this name. */
extern List *tk_find_misread_properties(const List *options, const char *server);

/* The same for the stored options of a server.  NIL if it doesn't exist. */
extern List *tk_find_server_misreadings(Oid server);

#endif							/* TK_PROPERTIES_H */
