/*
 * progress_topic.c
 *	  The settings with which a pipeline creates its progress topic, and kafka.check() validates them.
 *
 * The topic needs only cleanup.policy=compact.  Hosted clusters refuse other settings, each by its own rules, so after
 * a refusal all others are left out.
 *
 * The topic then has the cluster's segment size, and Kafka never compacts the newest segment.  That costs the broker
 * disk space, but a start no time: it reads only the last records, which the broker finds by its index.
 */
#include <librdkafka/rdkafka.h>

#include "kafka/client/progress_topic.h"

#define NECESSARY 1				/* the number of settings, from the first on, that the topic needs */

static const TkKafkaProperty settings[] = {
	{"cleanup.policy", "compact"},
	{"retention.ms", "-1"},
	{"retention.bytes", "-1"},
	{"segment.bytes", "1048576"},
	{"unclean.leader.election.enable", "false"}
};

TkTopicSpec
tk_progress_topic_spec(int replication_factor)
{
	TkTopicSpec spec = {1, replication_factor, sizeof(settings) / sizeof(settings[0]), settings};

	return spec;
}

bool
tk_progress_topic_reduce(TkTopicSpec *spec, int code)
{
	if (spec->nconfigs == NECESSARY ||
		(code != RD_KAFKA_RESP_ERR_POLICY_VIOLATION && code != RD_KAFKA_RESP_ERR_INVALID_CONFIG &&
		 code != RD_KAFKA_RESP_ERR_INVALID_REQUEST))
		return false;
	spec->nconfigs = NECESSARY;
	return true;
}
