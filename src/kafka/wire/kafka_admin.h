/*
 * kafka_admin.h
 *	  Changes a topic's settings and partitions, and removes its oldest records.
 *
 * Debian's librdkafka has only the AlterConfigs that resets all other settings, so these requests go over the
 * connections of kafka_rpc.h, and have its results.  Each of them may be repeated.
 */
#ifndef TK_KAFKA_ADMIN_H
#define TK_KAFKA_ADMIN_H

#include "kafka/client/kafka_producer.h"
#include "kafka/wire/kafka_rpc.h"

/* Sets spec->configs, and leaves the other settings alone.  A value of NULL resets a setting to the brokers' default. */
extern TkKafkaStatus tk_rpc_alter_topic(TkRpc *rpc, const char *topic, const TkTopicSpec *spec, bool validate_only,
										const TkKafkaWait *wait, TkKafkaError *error);

/* Adds partitions, so that the topic has this many. */
extern TkKafkaStatus tk_rpc_widen_topic(TkRpc *rpc, const char *topic, int partitions, bool validate_only,
										const TkKafkaWait *wait, TkKafkaError *error);

/*
 * Removes the records before offsets[i] from each of the first n partitions.  A topic whose cleanup.policy lacks
 * "delete" refuses that as a violation of policy, but only after the broker has checked the ACL.
 */
extern TkKafkaStatus tk_rpc_delete_records(TkRpc *rpc, const char *topic, const int64_t *offsets, int n,
										   const TkKafkaWait *wait, TkKafkaError *error);

#endif							/* TK_KAFKA_ADMIN_H */
