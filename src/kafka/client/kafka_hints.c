/*
 * kafka_hints.c
 *	  Tells people what to write instead of a property that they can't set.
 *
 * Hosted services hand out a client.properties for Java.  Many of its names
 * differ from librdkafka's, and the most similar name is often the wrong one:
 * a truststore is no keystore.  So the tables below come first, and similarity
 * only finds typing errors.
 *
 * Java's names aren't accepted as aliases, because most values differ too, and
 * a JAAS line or a JKS file would have to be split between the server and the
 * user mapping.
 */
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "kafka/client/kafka_conf.h"
#include "kafka/client/kafka_hints.h"

#define LENGTHOF(array) (sizeof(array) / sizeof((array)[0]))

/* Longer names are cut.  PostgreSQL's identifiers are shorter. */
#define NAME_SIZE 128

typedef struct HintEntry
{
	const char *key;
	const char *text;
} HintEntry;

/* Names in other clients, and the property that takes the same value here */
static const HintEntry synonyms[] = {
	{"max.request.size", "message.max.bytes"},
	{"send.buffer.bytes", "socket.send.buffer.bytes"},
	{"receive.buffer.bytes", "socket.receive.buffer.bytes"},
	{"compression.gzip.level", "compression.level"},
	{"compression.lz4.level", "compression.level"},
	{"compression.zstd.level", "compression.level"},
	{"ssl.truststore.certificates", "ssl.ca.pem"},
	{"ssl.keystore.certificate.chain", "ssl.certificate.pem"},
	{"ssl.keystore.key", "ssl.key.pem"},
	{"schema.registry.ssl.truststore.certificates", "schema.registry.ssl.ca.pem"},
	{"schema.registry.ssl.keystore.certificate.chain", "schema.registry.ssl.certificate.pem"},
	{"schema.registry.ssl.keystore.key", "schema.registry.ssl.key.pem"},
	{"ssl.cafile", "ssl.ca.location"},
	{"ssl.certfile", "ssl.certificate.location"},
	{"ssl.keyfile", "ssl.key.location"},
	{"sasl.plain.username", "sasl.username"},
	{"sasl.plain.password", "sasl.password"},
	{"user", "sasl.username"},
	{"username", "sasl.username"},
	{"password", "sasl.password"},
	{"host", "bootstrap.servers"},
	{"brokers", "bootstrap.servers"},
};

#define LEAVE_OUT "Leave it out: "
#define NOT_NEEDED LEAVE_OUT "only Java's client has it."

/* Patterns of names that have no such property.  The first one that matches counts. */
static const HintEntry advice[] = {
	{"ssl.truststore.location",
	"Give the CA certificates in PEM format: their text as the server's option \"ssl.ca.pem\", or their file as \"ssl.ca.location\". \"keytool -list -rfc -keystore FILE\" prints those of a truststore. Without both options the system's CAs are trusted."},
	{"ssl.truststore.*", LEAVE_OUT "the server's option \"ssl.ca.pem\" takes the place of a truststore."},
	{"ssl.keystore.type",
	LEAVE_OUT "\"ssl.keystore.location\" must be a PKCS#12 file. \"keytool -importkeystore -deststoretype PKCS12\" converts a JKS file. For PEM use the server's option \"ssl.certificate.pem\" and the user mapping's option \"ssl.key.pem\"."},
	{"schema.registry.ssl.truststore.*",
	"Give the CA certificates in PEM format as the server's option \"schema.registry.ssl.ca.pem\". Without it the system's CAs are trusted."},
	{"schema.registry.ssl.keystore.*",
	"Give the certificate in PEM format as the server's option \"schema.registry.ssl.certificate.pem\", and its key as the user mapping's option \"schema.registry.ssl.key.pem\"."},
	{"*ssl.protocol", LEAVE_OUT "the version of TLS is negotiated."},
	{"*ssl.enabled.protocols", LEAVE_OUT "the version of TLS is negotiated."},
	{"schema.registry.ssl.endpoint.identification.algorithm", LEAVE_OUT "the registry's host name is always verified."},
	{"*ssl.*manager.algorithm", NOT_NEEDED},
	{"*ssl.provider", NOT_NEEDED},

	{"*basic.auth.credentials.source",
	LEAVE_OUT "the user mapping's option \"schema.registry.basic.auth.user.info\" ('name:password') is enough."},
	{"*bearer.auth.credentials.source", LEAVE_OUT "the other options \"schema.registry.bearer.auth.*\" are enough."},
	{"sasl.*.callback.handler.class",
	LEAVE_OUT "for Amazon MSK set \"sasl.mechanism\" to 'AWS_MSK_IAM', and for an identity provider set \"sasl.oauthbearer.method\" to 'oidc'."},
	{"sasl.login.*", NOT_NEEDED},

	{"buffer.memory", "Divide the value by 1024, and set it as the server's option \"queue.buffering.max.kbytes\"."},
	{"max.block.ms", LEAVE_OUT "a pipeline waits for Kafka as long as its option \"checkpoint_timeout\" allows."},
	{"delivery.timeout.ms", "Use the pipeline's option \"transaction_timeout\"."},
	{"message.timeout.ms", "Use the pipeline's option \"transaction_timeout\"."},
	{"transaction.timeout.ms", "Use the pipeline's option \"transaction_timeout\"."},
	{"transactional.id", "Use the pipeline's option \"transactional_id_prefix\"."},
	{"allow.auto.create.topics", "Use the pipeline's option \"create_topics\"."},
	{"auto.register.schemas", "Use the pipeline's option \"register_schemas\"."},
	{"*.subject.name.strategy", "Use the pipeline's option \"subject_strategy\"."},
	{"*.serializer", "Use the pipeline's option \"format\"."},
	{"*.converter", "Use the pipeline's option \"format\"."},
	{"*.deserializer", LEAVE_OUT "only consumers need it."},
	{"partitioner.*", LEAVE_OUT "a key gets the same partition as from Java's default partitioner."},
	{"default.api.timeout.ms", NOT_NEEDED},
	{"metadata.max.idle.ms", NOT_NEEDED},
	{"socket.connection.setup.timeout.max.ms", NOT_NEEDED},
	{"interceptor.classes", NOT_NEEDED},
	{"metric*.*", NOT_NEEDED},
};

#define WITH_PASSWORD \
	"Give its username and password to CREATE USER MAPPING, as the options \"sasl.username\" and \"sasl.password\". "

/* Login modules in sasl.jaas.config.  The last entry matches every value. */
static const HintEntry login_modules[] = {
	{"PlainLoginModule", WITH_PASSWORD "Set the server's option \"sasl.mechanism\" to 'PLAIN'."},
	{"ScramLoginModule", WITH_PASSWORD "Set the server's option \"sasl.mechanism\" to 'SCRAM-SHA-256' or 'SCRAM-SHA-512'."},
	{"IAMLoginModule",
	"Set the server's option \"sasl.mechanism\" to 'AWS_MSK_IAM'. Give \"aws.access.key.id\" and \"aws.secret.access.key\" to CREATE USER MAPPING, or set the server's option \"aws.credentials\" to 'environment'."},
	{"OAuthBearerLoginModule",
	"Give its clientId and clientSecret to CREATE USER MAPPING, as \"sasl.oauthbearer.client.id\" and \"sasl.oauthbearer.client.secret\". Set the server's option \"sasl.oauthbearer.method\" to 'oidc', its scope as \"sasl.oauthbearer.scope\", and each extension_NAME in \"sasl.oauthbearer.extensions\" ('NAME=value,NAME=value'). For Amazon MSK set \"sasl.mechanism\" to 'AWS_MSK_IAM' instead."},
	{"Krb5LoginModule",
	"Set its keyTab and principal as the server's options \"sasl.kerberos.keytab\" and \"sasl.kerberos.principal\"."},
	{"", WITH_PASSWORD "The server's option \"sasl.mechanism\" says how they are sent."},
};

/* What Kafka Connect, Debezium, Flink, Spring and containers put before the name of a client's property */
static const char *const prefixes[] = {
	"spring.", "debezium.sink.", "connect.", "kafka.", "producer.", "override.", "properties.", "key.converter.",
	"value.converter."
};

/* Spells a name as properties are spelled, in small letters with dots, and removes other programs' prefixes. */
static const char *
normalize_name(const char *name, char buffer[NAME_SIZE])
{
	snprintf(buffer, NAME_SIZE, "%s", name);
	for (char *c = buffer; *c != '\0'; c++)
	{
		if (*c == '_' || *c == '-')
			*c = '.';
		else if (*c >= 'A' && *c <= 'Z')
			*c = (char) (*c - 'A' + 'a');
	}
	for (size_t i = 0; i < LENGTHOF(prefixes); i++)
		if (strncmp(buffer, prefixes[i], strlen(prefixes[i])) == 0)
			buffer += strlen(prefixes[i]);
	return buffer;
}

static const char *
find_by_name(const HintEntry *entries, size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (fnmatch(entries[i].key, name, 0) == 0)
			return entries[i].text;
	return NULL;
}

/* Returns the advice for a name, or NULL. */
static const char *
find_advice(const char *name, const char *value)
{
	for (size_t i = 0; strcmp(name, "sasl.jaas.config") == 0 && i < LENGTHOF(login_modules); i++)
		if (strstr(value, login_modules[i].key) != NULL)
			return login_modules[i].text;
	return find_by_name(advice, LENGTHOF(advice), name);
}

static bool
is_settable(const char *name)
{
	TkPropertyClass class = tk_kafka_property_class(name);

	return class != TK_PROPERTY_UNKNOWN && class != TK_PROPERTY_RESERVED;
}

/* Returns the property that is the same as the name, or NULL.  Confluent's serializers leave out "schema.registry.". */
static const char *
find_replacement(const char *name, char buffer[2 * NAME_SIZE])
{
	if (is_settable(name))
		return name;
	snprintf(buffer, (size_t) 2 * NAME_SIZE, "schema.registry.%s", name);
	if (strchr(name, '.') != NULL && is_settable(buffer))
		return buffer;
	return find_by_name(synonyms, LENGTHOF(synonyms), name);
}

/* Tells where a property belongs, if that isn't where the user is setting options. */
static const char *
describe_place(const char *property, bool in_mapping)
{
	bool		secret = tk_kafka_property_class(property) == TK_PROPERTY_SECRET;

	if (secret == in_mapping)
		return "";
	return secret ? " of a user mapping" : " of the server";
}

void
tk_kafka_property_hint(const char *name, const char *value, bool in_mapping, char hint[TK_HINT_SIZE])
{
	char		name_buffer[NAME_SIZE];
	char		replacement_buffer[2 * NAME_SIZE];
	const char *normal = normalize_name(name, name_buffer);
	const char *replacement = find_replacement(normal, replacement_buffer);
	const char *text = find_advice(normal, value);
	const char *closest = tk_kafka_property_closest(normal);

	if (replacement != NULL)
		snprintf(hint, TK_HINT_SIZE, "Use the option \"%s\"%s instead.", replacement, describe_place(replacement, in_mapping));
	else if (text != NULL)
		snprintf(hint, TK_HINT_SIZE, "%s", text);
	else if (tk_kafka_property_class(normal) == TK_PROPERTY_RESERVED || tk_kafka_property_class(name) == TK_PROPERTY_RESERVED)
		snprintf(hint, TK_HINT_SIZE, "Leave it out.");
	else if (closest != NULL)
		snprintf(hint, TK_HINT_SIZE, "Perhaps you meant the option \"%s\"%s.", closest, describe_place(closest, in_mapping));
	else
		snprintf(hint, TK_HINT_SIZE, "Options are librdkafka's configuration properties.");
}

const char *
tk_kafka_value_hint(const char *name, const char *value)
{
	if (strcmp(name, "ssl.endpoint.identification.algorithm") == 0 && value[0] == '\0')
		return "Write 'none' if the brokers' host names are not to be verified.";
	if (fnmatch("socket.*.buffer.bytes", name, 0) == 0 && strcmp(value, "-1") == 0)
		return "Write 0 for the system's default.";
	if (strcmp(name, "connections.max.idle.ms") == 0 && strcmp(value, "-1") == 0)
		return "Write 0 to keep idle connections open.";
	return NULL;
}
