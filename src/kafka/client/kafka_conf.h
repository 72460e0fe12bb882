/*
 * kafka_conf.h
 *	  librdkafka's properties: who may set which, and how they are set.
 */
#ifndef TK_KAFKA_CONF_H
#define TK_KAFKA_CONF_H

#include "kafka/kafka_result.h"

typedef struct TkKafkaProperty
{
	const char *name;
	const char *value;
} TkKafkaProperty;

/* The options of a server and a user mapping, as librdkafka's properties.  The arrays belong to the caller. */
typedef struct TkKafkaConf
{
	int			nproperties;
	const TkKafkaProperty *properties;
} TkKafkaConf;

/* Who may set a property, and where.  A property that kafka_conf.c doesn't list is UNKNOWN and refused. */
typedef enum TkPropertyClass
{
	TK_PROPERTY_UNKNOWN,
	TK_PROPERTY_SERVER,			/* CREATE SERVER, by the server's owner */
	TK_PROPERTY_SECRET,			/* CREATE USER MAPPING only */
	TK_PROPERTY_SUPERUSER,		/* CREATE SERVER by a superuser, because it reads files, loads code or runs
								 * commands */
	TK_PROPERTY_RESERVED		/* the extension sets it, for example transactional.id and enable.idempotence */
} TkPropertyClass;

extern TkPropertyClass tk_kafka_property_class(const char *name);

/* What the value of a property measures */
typedef enum TkNumberKind
{
	TK_NUMBER_NONE,				/* it is no number, or users can't set it */
	TK_NUMBER_COUNT,
	TK_NUMBER_BYTES,
	TK_NUMBER_KILOBYTES,
	TK_NUMBER_MS,
	TK_NUMBER_FRACTIONAL_MS,	/* the only kind that isn't an int */
	TK_NUMBER_SECONDS
} TkNumberKind;

extern TkNumberKind tk_kafka_property_number(const char *name);

/* Tells whether this is one of the names of sasl.mechanism. */
extern bool tk_conf_is_mechanism(const char *name);

/* Finds the allowed name that is most like "name", for a hint.  Returns NULL if none is similar. */
extern const char *tk_kafka_property_closest(const char *name);

/* Returns the longest value that a property may have, in bytes. */
extern size_t tk_kafka_property_max(const char *name);

/* Checks a value, mostly by librdkafka.  Needs no broker and starts no thread.  "why" receives the reason of a refusal. */
extern bool tk_kafka_property_check(const char *name, const char *value, char *why, size_t size);

/*
 * For the other files of this room: setting properties on a configuration of
 * librdkafka.  "struct rd_kafka_conf_s" is rd_kafka_conf_t; written like this
 * it doesn't need rdkafka.h, which no other room includes.
 */
struct rd_kafka_conf_s;

/* A property that the extension sets unless the user has set it */
typedef struct TkDefault
{
	const char *name;
	const char *value;
	const char *unless;			/* another property that also replaces the default, or NULL */
} TkDefault;

extern bool tk_conf_set(struct rd_kafka_conf_s *conf, const char *name, const char *value, TkKafkaError *error);
extern bool tk_conf_set_int(struct rd_kafka_conf_s *conf, const char *name, int value, TkKafkaError *error);
extern bool tk_conf_defaults(struct rd_kafka_conf_s *conf, const TkDefault *defaults, int n, const TkKafkaConf *user,
							 TkKafkaError *error);

/* Sets the user's properties, for a consumer without those that only a producer has. */
extern bool tk_conf_user(struct rd_kafka_conf_s *conf, const TkKafkaConf *user, bool for_consumer,
						 TkKafkaError *error);

/* Returns the user's value of a property, or NULL. */
extern const char *tk_conf_value(const TkKafkaConf *user, const char *name);
extern bool tk_conf_has(const TkKafkaConf *user, const char *name);

/* Returns the codec that the user has chosen, or NULL.  Producers then use TK_DEFAULT_CODEC. */
extern const char *tk_conf_codec(const TkKafkaConf *user);

#define TK_DEFAULT_CODEC "lz4"

/* Does a producer with these properties compress its batches? */
extern bool tk_conf_compresses(const TkKafkaConf *user);

/*
 * The mechanism's name for Amazon MSK with IAM, as other programs have it.  For
 * librdkafka it is OAUTHBEARER, with tokens that aws_iam.c makes.
 */
#define TK_MSK_IAM "AWS_MSK_IAM"

extern bool tk_conf_uses_iam(const TkKafkaConf *user);

/*
 * Returns a copy of a property's value, which the caller frees.  NULL if the
 * property isn't set, is empty, or this version of librdkafka doesn't know it.
 */
extern char *tk_conf_get(const struct rd_kafka_conf_s *conf, const char *name);

#endif							/* TK_KAFKA_CONF_H */
