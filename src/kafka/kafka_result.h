/*
 * kafka_result.h
 *	  What a call to Kafka returns: a status, and an error that says why.
 *
 * Nothing in this room includes postgres.h, calls ereport() or jumps out of a
 * function, because librdkafka's frames may be on the stack.  Each function
 * returns a TkKafkaStatus and fills a TkKafkaError instead.
 */
#ifndef TK_KAFKA_RESULT_H
#define TK_KAFKA_RESULT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef enum TkKafkaStatus
{
	TK_KAFKA_OK,
	TK_KAFKA_RETRY,				/* not done yet, or a temporary problem: the same call may be made again */
	TK_KAFKA_ABORT,				/* the open transaction can only be aborted */
	TK_KAFKA_FENCED,			/* another producer has taken over this transactional id, or the broker aborted
								 * the transaction because it was open for too long */
	TK_KAFKA_FATAL				/* this handle can't be used any more */
} TkKafkaStatus;

/* The cause of an error, as far as the caller treats it in its own way or an operator must do something. */
typedef enum TkKafkaCause
{
	TK_CAUSE_OTHER,
	TK_CAUSE_TIMED_OUT,			/* the time limit of the call has passed, and nothing else is known */
	TK_CAUSE_INTERRUPTED,		/* wait->interrupted() returned true */
	TK_CAUSE_QUEUE_FULL,
	TK_CAUSE_THROTTLED,			/* a broker delays our requests because we have exceeded a quota */
	TK_CAUSE_ID_EXPIRED,		/* the coordinator had forgotten the transactional id before the transaction began */
	TK_CAUSE_UNREACHABLE,		/* no broker answers, or its name can't be resolved */
	TK_CAUSE_AUTHENTICATION,
	TK_CAUSE_AUTHORIZATION,
	TK_CAUSE_NO_TOPIC,
	TK_CAUSE_TOPIC_DELETED,		/* the topic was deleted while records were written to it */
	TK_CAUSE_TOPIC_REMADE,		/* the topic was deleted and created again while records were written to it */
	TK_CAUSE_OVERSIZE,			/* a record is larger than the client or the broker allows */
	TK_CAUSE_CONFIGURATION,		/* librdkafka or the broker refuses a property */
	TK_CAUSE_OUT_OF_MEMORY
} TkKafkaCause;

/* What Kafka has refused definitely.  Only such a verdict may make a dead letter. */
typedef enum TkKafkaVerdict
{
	TK_REFUSES_NOTHING,			/* the error is about the cluster, the network, a clock or the producer */
	TK_REFUSES_RECORD,			/* a record of the batch, because of its content */
	TK_REFUSES_TOPIC			/* the topic: its name, its settings, or our access to it */
} TkKafkaVerdict;

/* Codes of our own for TK_CAUSE_CONFIGURATION, below those of librdkafka */
#define TK_CODE_NO_ACCOUNT		(-1001) /* the name or password for SASL is missing */
#define TK_CODE_NO_AWS_OPTION	(-1002) /* the region or the access key is missing */

typedef struct TkKafkaError
{
	TkKafkaStatus status;
	TkKafkaCause cause;
	int			code;			/* rd_kafka_resp_err_t or one of those; 0 = none */
	char		message[512];	/* names the topic, transactional id or broker, and never contains a secret */
} TkKafkaError;

/* Clears "error", which may be NULL, and returns TK_KAFKA_OK. */
extern TkKafkaStatus tk_ok(TkKafkaError *error);

/* Fills "error", which may be NULL, and returns "status". */
extern TkKafkaStatus tk_fail(TkKafkaError *error, TkKafkaStatus status, TkKafkaCause cause, int code,
							 const char *fmt,...) __attribute__((format(printf, 5, 6)));

/* Copies text that came from outside as one line of printable ASCII, for use in a message. */
extern void tk_printable(char *to, size_t size, const void *from, size_t len);

/* Returns the cause that an error code of librdkafka or of a broker stands for. */
extern TkKafkaCause tk_cause(int code);

/* Returns what an error code refuses definitely. */
extern TkKafkaVerdict tk_kafka_verdict(int code);

/* Tells whether a broker has sent this error code, so that Kafka does answer. */
extern bool tk_is_answer(int code);

/* Tells whether an error code means that the broker knows no version of a request that the client knows. */
extern bool tk_is_unsupported(int code);

/* Tells whether an error code for a compressed batch means that the broker lacks the codec. */
extern bool tk_is_codec_refused(int code);

/* Tells whether an error code means that another producer has taken over the transactional id. */
extern bool tk_is_fenced(int code);

/* If a broker refused a request for lack of a permission: the end of a message, with the ACL to grant.  Else "". */
#define TK_NEEDS(code, acl) \
	(tk_cause(code) == TK_CAUSE_AUTHORIZATION ? " (needs the ACL " acl ")" : "")

/* The same for a code that a transactional producer can get for its topics or for its transactional id. */
extern const char *tk_producer_needs(int code);

/* Does Kafka refuse to create a topic because of one of its settings, or because of its number of partitions? */
extern bool tk_is_invalid_config(int code);
extern bool tk_is_invalid_partitions(int code);
extern bool tk_is_invalid_replicas(int code);
extern bool tk_is_policy_violation(int code);

/* Might CreateTopics succeed without some of the topic's settings, or with other replicas? */
extern bool tk_may_refuse_setting(int code);

#endif							/* TK_KAFKA_RESULT_H */
