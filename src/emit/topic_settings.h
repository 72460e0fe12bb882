/*
 * topic_settings.h
 *	  Asks for the settings of topics.
 *
 * After RETRY the caller may ask again.  If the broker lacks DescribeConfigs, tk_is_unsupported() holds for the error.
 */
#ifndef TK_TOPIC_SETTINGS_H
#define TK_TOPIC_SETTINGS_H

#include "kafka/client/kafka_producer.h"
#include "kafka/wire/kafka_rpc.h"

/* Returns our own connections for questions about settings, or NULL if they don't support the login. */
extern TkRpc *tk_settings_rpc(void);

/* As tk_topic_settings() */
extern TkKafkaStatus tk_ask_topic_settings(const char *const *topics, int n, TkTopicSettings *settings,
										   TkKafkaError *error);

extern TkKafkaStatus tk_ask_cleanup_policy(const char *topic, char *policy, size_t size, TkKafkaError *error);

#endif							/* TK_TOPIC_SETTINGS_H */
