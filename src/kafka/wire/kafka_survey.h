/*
 * kafka_survey.h
 *	  Asks a cluster what it is and what it allows us, and changes nothing there.
 *
 * No request of Kafka lists one's own permissions, except for topics that exist.
 * So each function sends a request that needs the permission and can't succeed, or
 * that says "validate only".  A broker checks the permission first, and its answer
 * tells the rest: whether the topic exists, or could be created.
 *
 * It uses CreateTopics, DescribeConfigs, Fetch, Metadata and Produce.
 * Results are as in kafka_rpc.h.
 */
#ifndef TK_KAFKA_SURVEY_H
#define TK_KAFKA_SURVEY_H

#include "kafka/client/kafka_producer.h"
#include "kafka/wire/kafka_rpc.h"

/* The beginning of the command that grants an ACL at some brokers.  Only they know the principal of a login. */
#define TK_GRANT_COMMAND "kafka-acls.sh --bootstrap-server %s --add --allow-principal User:<user>"

/* What a broker can't do, by its versions of requests */
typedef enum TkLack
{
	TK_LACKS_TRANSACTIONS = 1 << 0,
	TK_LACKS_DESCRIBE_TRANSACTIONS = 1 << 1,
	TK_LACKS_LIST_TRANSACTIONS = 1 << 2,
	TK_LACKS_TOPIC_IDS = 1 << 3,
	TK_LACKS_DESCRIBE_CONFIGS = 1 << 4,
	TK_LACKS_CREATE_TOPICS = 1 << 5,
	TK_LACKS_OLD_VERSIONS = 1 << 6, /* of requests, which the loaded librdkafka needs */
	TK_LACKS_FIRST_ADD_PARTITIONS = 1 << 7	/* version 0 of AddPartitionsToTxn, likewise */
} TkLack;

typedef struct TkBrokerSurvey
{
	char		address[272];	/* as the cluster advertises it, host:port */
	bool		reached;
	char		problem[384];	/* why it can't be reached */
	unsigned	lacks;			/* bits of TkLack */
	bool		since_4_0;		/* it knows the transaction protocol that Kafka 4.0 has brought */
} TkBrokerSurvey;

/*
 * Connects to each broker by the address that clients get from the cluster, and
 * fills an array of "room" elements.  *n: how many brokers were asked.
 */
extern TkKafkaStatus tk_survey_brokers(TkRpc *rpc, const TkKafkaWait *wait, TkBrokerSurvey *found, int room, int *n,
									   TkKafkaError *error);

/* Does the login use SCRAM, with a librdkafka that some brokers refuse (TK_SCRAM_MENDED)? */
extern bool tk_survey_doubts_scram(const TkRpc *rpc);

/* Logs in once more, as that librdkafka does.  Fails with TK_CAUSE_AUTHENTICATION if the broker refuses it. */
extern TkKafkaStatus tk_survey_old_scram(const TkRpc *rpc, const TkKafkaWait *wait, TkKafkaError *error);

/* How the connections are protected */
typedef struct TkSecuritySurvey
{
	bool		encrypts;
	bool		verifies_chain;
	bool		verifies_host;
	bool		has_sasl;
	bool		has_certificate;	/* one of the client */
} TkSecuritySurvey;

extern TkSecuritySurvey tk_survey_security(const TkRpc *rpc);

/* Copies the value of a broker's configuration entry; "" if the broker has left it out. */
extern TkKafkaStatus tk_survey_broker_config(TkRpc *rpc, const char *entry, const TkKafkaWait *wait, char *value,
											 size_t size, TkKafkaError *error);

/* The value of a setting, as a broker has told it */
typedef struct TkToldSetting
{
	bool		is_told;
	char		value[256];
} TkToldSetting;

typedef struct TkTopicSurvey
{
	const char *topic;			/* these four are the caller's */
	TkTopicSpec spec;
	TkToldSetting *told;		/* NULL, or room in which tk_survey_reading_config() answers each setting of "spec" */
	bool		reads_all;		/* tk_survey_reading_config() asks for all settings, so that has_own covers them */

	bool		exists;			/* false also if we may neither write nor create */
	bool		may_write;
	bool		may_create;
	bool		may_read;
	bool		may_read_config;
	TkTopicSettings settings;	/* those that it has (tk_survey_reading_config) or would have (tk_survey_creating) */
	char		refusal[256];	/* why it can't be created, if that isn't a permission; "" = it can */
	int			refusal_code;
	const char *refused;		/* with a refusal: the pipeline's option that has caused it, or NULL */
	int			replicas;		/* the fewest that a partition has, or would have; 0 = not known */
	int			partitions;		/* that it has or would have; 0 or less = not known */
} TkTopicSurvey;

/* Each of these fills some fields of all topics: exists and may_write, may_create and refusal, ... */
extern TkKafkaStatus tk_survey_writing(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait,
									   TkKafkaError *error);
extern TkKafkaStatus tk_survey_creating(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait,
										TkKafkaError *error);
extern TkKafkaStatus tk_survey_reading(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait,
									   TkKafkaError *error);
extern TkKafkaStatus tk_survey_reading_config(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait,
											  TkKafkaError *error);
extern TkKafkaStatus tk_survey_replicas(TkRpc *rpc, TkTopicSurvey *topics, int n, const TkKafkaWait *wait,
										TkKafkaError *error);

#endif							/* TK_KAFKA_SURVEY_H */
