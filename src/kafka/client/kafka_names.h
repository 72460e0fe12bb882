/*
 * kafka_names.h
 *	  Makes librdkafka 2.4 to 2.9 know topics only by their names.
 *
 * Only files of this layer include this header, because it needs rdkafka.h.
 */
#ifndef TK_KAFKA_NAMES_H
#define TK_KAFKA_NAMES_H

#include <librdkafka/rdkafka.h>

/* Call this before a handle is made from the configuration.  It does nothing in other versions of librdkafka. */
extern void tk_conf_names_only(rd_kafka_conf_t *conf);

#endif							/* TK_KAFKA_NAMES_H */
