/*
 * kafka_result.c
 *	  What a call to Kafka returns: a status, and an error that says why.
 */
#include <librdkafka/rdkafka.h>
#include <stdarg.h>
#include <stdio.h>

#include "kafka/kafka_result.h"

TkKafkaStatus
tk_ok(TkKafkaError *error)
{
	if (error)
	{
		error->status = TK_KAFKA_OK;
		error->cause = TK_CAUSE_OTHER;
		error->code = 0;
		error->message[0] = '\0';
	}
	return TK_KAFKA_OK;
}

TkKafkaStatus
tk_fail(TkKafkaError *error, TkKafkaStatus status, TkKafkaCause cause, int code, const char *fmt,...)
{
	va_list		args;

	if (error)
	{
		error->status = status;
		error->cause = cause;
		error->code = code;
		va_start(args, fmt);
		vsnprintf(error->message, sizeof(error->message), fmt, args);
		va_end(args);
	}
	return status;
}

bool
tk_is_unsupported(int code)
{
	return code == RD_KAFKA_RESP_ERR_UNSUPPORTED_VERSION || code == RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE;
}

/* Event Hubs answers a codec that it lacks as an old broker answers a new format of records. */
bool
tk_is_codec_refused(int code)
{
	return code == RD_KAFKA_RESP_ERR_UNSUPPORTED_FOR_MESSAGE_FORMAT ||
		code == RD_KAFKA_RESP_ERR_UNSUPPORTED_COMPRESSION_TYPE;
}

bool
tk_is_fenced(int code)
{
	return code == RD_KAFKA_RESP_ERR_INVALID_PRODUCER_EPOCH ||
		code == RD_KAFKA_RESP_ERR_PRODUCER_FENCED ||
		code == RD_KAFKA_RESP_ERR__FENCED;
}

void
tk_printable(char *to, size_t size, const void *from, size_t len)
{
	const unsigned char *bytes = from;
	size_t		i;

	for (i = 0; i < len && i + 1 < size; i++)
		to[i] = bytes[i] >= ' ' && bytes[i] <= '~' ? (char) bytes[i] : '?';
	to[i] = '\0';
}

TkKafkaCause
tk_cause(int code)
{
	switch (code)
	{
		case RD_KAFKA_RESP_ERR__TRANSPORT:
		case RD_KAFKA_RESP_ERR__RESOLVE:
		case RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN:
			return TK_CAUSE_UNREACHABLE;

		case RD_KAFKA_RESP_ERR__AUTHENTICATION:
		case RD_KAFKA_RESP_ERR__SSL:
		case RD_KAFKA_RESP_ERR_SASL_AUTHENTICATION_FAILED:
		case RD_KAFKA_RESP_ERR_UNSUPPORTED_SASL_MECHANISM:
		case RD_KAFKA_RESP_ERR_ILLEGAL_SASL_STATE:
			return TK_CAUSE_AUTHENTICATION;

		case RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED:
		case RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED:
		case RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED:
		case RD_KAFKA_RESP_ERR_TRANSACTIONAL_ID_AUTHORIZATION_FAILED:
			return TK_CAUSE_AUTHORIZATION;

		case RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART:
		case RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC:
		case RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION:
			return TK_CAUSE_NO_TOPIC;

		case RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE:
		case RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE:
			return TK_CAUSE_OVERSIZE;

		case RD_KAFKA_RESP_ERR_INVALID_TRANSACTION_TIMEOUT:
		case RD_KAFKA_RESP_ERR_INVALID_CONFIG:
		case RD_KAFKA_RESP_ERR_INVALID_PARTITIONS:
		case RD_KAFKA_RESP_ERR_POLICY_VIOLATION:
		case RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION:
		case RD_KAFKA_RESP_ERR_UNSUPPORTED_VERSION:
		case RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE:
		case RD_KAFKA_RESP_ERR__INVALID_ARG:
			return TK_CAUSE_CONFIGURATION;

		case RD_KAFKA_RESP_ERR__TIMED_OUT:
		case RD_KAFKA_RESP_ERR__TIMED_OUT_QUEUE:
		case RD_KAFKA_RESP_ERR__MSG_TIMED_OUT:
		case RD_KAFKA_RESP_ERR_REQUEST_TIMED_OUT:
			return TK_CAUSE_TIMED_OUT;

		case RD_KAFKA_RESP_ERR__QUEUE_FULL:
			return TK_CAUSE_QUEUE_FULL;

		case RD_KAFKA_RESP_ERR_THROTTLING_QUOTA_EXCEEDED:
			return TK_CAUSE_THROTTLED;

		case RD_KAFKA_RESP_ERR__CRIT_SYS_RESOURCE:
			return TK_CAUSE_OUT_OF_MEMORY;

		default:
			return TK_CAUSE_OTHER;
	}
}

/*
 * This is the only list of verdicts.  These codes look like verdicts and are none:
 *
 * INVALID_TIMESTAMP: a record has the time at which it is sent, so one of two clocks is wrong.  (Where records bring
 * their own timestamps, the producer reports INVALID_RECORD instead.)
 * INVALID_REPLICATION_FACTOR: a broker that is down causes the same answer as a factor that is too high.
 * UNKNOWN_TOPIC_OR_PARTITION: the broker that was asked may not know the topic yet.
 * UNSUPPORTED_VERSION, UNSUPPORTED_FOR_MESSAGE_FORMAT: a broker is old, or is being upgraded.
 * CLUSTER_ and TRANSACTIONAL_ID_AUTHORIZATION_FAILED: they refuse every record alike.
 */
TkKafkaVerdict
tk_kafka_verdict(int code)
{
	switch (code)
	{
		case RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE:
		case RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE:
		case RD_KAFKA_RESP_ERR_INVALID_RECORD:
			return TK_REFUSES_RECORD;

		case RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED:
		case RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION:
		case RD_KAFKA_RESP_ERR_POLICY_VIOLATION:
		case RD_KAFKA_RESP_ERR_INVALID_CONFIG:
		case RD_KAFKA_RESP_ERR_INVALID_PARTITIONS:
			return TK_REFUSES_TOPIC;

		default:
			return TK_REFUSES_NOTHING;
	}
}

/* librdkafka's own codes are below UNKNOWN_SERVER_ERROR, which is -1. */
bool
tk_is_answer(int code)
{
	return code != 0 && code >= RD_KAFKA_RESP_ERR_UNKNOWN;
}

const char *
tk_producer_needs(int code)
{
	return code == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED ? TK_NEEDS(code, "Write on the topic") :
		code == RD_KAFKA_RESP_ERR_TRANSACTIONAL_ID_AUTHORIZATION_FAILED ?
		TK_NEEDS(code, "Write on the transactional id") : "";
}

bool
tk_is_invalid_config(int code)
{
	return code == RD_KAFKA_RESP_ERR_INVALID_CONFIG;
}

bool
tk_is_invalid_partitions(int code)
{
	return code == RD_KAFKA_RESP_ERR_INVALID_PARTITIONS;
}

bool
tk_is_invalid_replicas(int code)
{
	return code == RD_KAFKA_RESP_ERR_INVALID_REPLICATION_FACTOR;
}

bool
tk_is_policy_violation(int code)
{
	return code == RD_KAFKA_RESP_ERR_POLICY_VIOLATION;
}

/* MSK Serverless answers INVALID_REQUEST beyond its limit of compacted partitions. */
bool
tk_may_refuse_setting(int code)
{
	return tk_is_policy_violation(code) || tk_is_invalid_config(code) || tk_is_invalid_replicas(code) ||
		code == RD_KAFKA_RESP_ERR_INVALID_REQUEST;
}
