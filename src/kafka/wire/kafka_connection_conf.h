/*
 * kafka_connection_conf.h
 *	  Applies librdkafka's properties to our own connections.
 */
#ifndef TK_KAFKA_CONNECTION_CONF_H
#define TK_KAFKA_CONNECTION_CONF_H

#include "kafka/wire/kafka_connection.h"

/* Returns false if a property can't be applied.  The caller must call tk_net_free() also in that case. */
extern bool tk_net_configure(TkNet *net, const TkKafkaConf *conf, TkKafkaError *error);

#endif							/* TK_KAFKA_CONNECTION_CONF_H */
