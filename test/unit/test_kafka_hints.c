/*
 * test_kafka_hints.c
 *	  Tests the hints for properties of other clients.
 */
#include <stdlib.h>

#include "kafka/client/kafka_conf.h"
#include "kafka/client/kafka_hints.h"
#include "unit.h"

#define JAAS(module) "org.example." module " required username=\"hush\" password=\"hush\";"

static const struct
{
	const char *name;
	const char *value;
	const char *expected;		/* a part of the hint */
}			cases[] = {
	{"sasl.jaas.config", JAAS("PlainLoginModule"), "\"sasl.mechanism\" to 'PLAIN'"},
	{"sasl.jaas.config", JAAS("ScramLoginModule"), "'SCRAM-SHA-512'"},
	{"sasl.jaas.config", JAAS("IAMLoginModule"), "'AWS_MSK_IAM'"},
	{"sasl.jaas.config", JAAS("OAuthBearerLoginModule"), "\"sasl.oauthbearer.client.secret\""},
	{"sasl.jaas.config", JAAS("Krb5LoginModule"), "\"sasl.kerberos.keytab\""},
	{"sasl.jaas.config", "hush", "\"sasl.username\" and \"sasl.password\""},
	{"sasl.client.callback.handler.class", "hush", "'AWS_MSK_IAM'"},
	{"sasl.login.callback.handler.class", "hush", "'oidc'"},
	{"ssl.truststore.location", "hush", "\"ssl.ca.pem\""},
	{"ssl.truststore.password", "hush", "Leave it out"},
	{"ssl.truststore.type", "hush", "Leave it out"},
	{"ssl.truststore.certificates", "hush", "Use the option \"ssl.ca.pem\" instead"},
	{"ssl.keystore.type", "hush", "PKCS#12"},
	{"ssl.keystore.key", "hush", "\"ssl.key.pem\" of a user mapping"},
	{"ssl.keystore.certificate.chain", "hush", "\"ssl.certificate.pem\" instead"},
	{"ssl.protocol", "hush", "Leave it out"},
	{"ssl.enabled.protocols", "hush", "Leave it out"},
	{"basic.auth.user.info", "hush", "\"schema.registry.basic.auth.user.info\" of a user mapping"},
	{"basic.auth.credentials.source", "hush", "Leave it out"},
	{"bearer.auth.token", "hush", "\"schema.registry.bearer.auth.token\" of a user mapping"},
	{"bearer.auth.logical.cluster", "hush", "\"schema.registry.bearer.auth.logical.cluster\" instead"},
	{"schema.registry.ssl.truststore.location", "hush", "\"schema.registry.ssl.ca.pem\""},
	{"schema.registry.ssl.keystore.location", "hush", "\"schema.registry.ssl.certificate.pem\""},
	{"max.request.size", "hush", "Use the option \"message.max.bytes\" instead"},
	{"send.buffer.bytes", "hush", "\"socket.send.buffer.bytes\""},
	{"receive.buffer.bytes", "hush", "\"socket.receive.buffer.bytes\""},
	{"buffer.memory", "hush", "by 1024"},
	{"max.block.ms", "hush", "\"checkpoint_timeout\""},
	{"key.serializer", "hush", "\"format\""},
	{"value.subject.name.strategy", "hush", "\"subject_strategy\""},
	{"transaction.timeout.ms", "hush", "\"transaction_timeout\""},
	{"acks", "hush", "Leave it out."},
	{"session.timeout.ms", "hush", "Leave it out."},
	{"log_level", "hush", "Leave it out."},
	{"KAFKA_BOOTSTRAP_SERVERS", "hush", "\"bootstrap.servers\" instead"},
	{"spring.kafka.bootstrap-servers", "hush", "\"bootstrap.servers\" instead"},
	{"spring.kafka.properties.sasl.jaas.config", JAAS("PlainLoginModule"), "'PLAIN'"},
	{"producer.override.max.request.size", "hush", "\"message.max.bytes\" instead"},
	{"value.converter.basic.auth.user.info", "hush", "\"schema.registry.basic.auth.user.info\""},
	{"sasl_plain_password", "hush", "\"sasl.password\" of a user mapping"},
	{"sasl.pasword", "hush", "Perhaps you meant the option \"sasl.password\" of a user mapping."},
	{"colour", "hush", "Options are librdkafka's"},
	{"", "hush", "Options are librdkafka's"},
};

/* Each name with a dot that a hint has in double quotes must be a property that users can set. */
static void
check_named_properties(char *hint)
{
	while (strsep(&hint, "\"") != NULL && hint != NULL)
	{
		const char *name = strsep(&hint, "\"");
		TkPropertyClass class = tk_kafka_property_class(name);

		if (strchr(name, '.') != NULL && !CHECK(class != TK_PROPERTY_UNKNOWN && class != TK_PROPERTY_RESERVED))
			printf("\tproperty: %s\n", name);
	}
}

static void
a_hint_names_the_replacement_and_no_secret(void)
{
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
	{
		char		hint[TK_HINT_SIZE];

		tk_kafka_property_hint(cases[i].name, cases[i].value, false, hint);
		if (!CHECK(strstr(hint, cases[i].expected) != NULL && strstr(hint, "hush") == NULL && hint[strlen(hint) - 1] == '.'))
			printf("\t%s: %s\n", cases[i].name, hint);
		check_named_properties(hint);
	}
}

static void
a_hint_names_the_place_if_it_is_another(void)
{
	char		hint[TK_HINT_SIZE];

	tk_kafka_property_hint("basic.auth.user.info", "", true, hint);
	CHECK_STR(hint, "Use the option \"schema.registry.basic.auth.user.info\" instead.");
	tk_kafka_property_hint("max.request.size", "", true, hint);
	CHECK_STR(hint, "Use the option \"message.max.bytes\" of the server instead.");
}

static void
a_hint_translates_values_of_java(void)
{
	CHECK_STR(tk_kafka_value_hint("socket.send.buffer.bytes", "-1"), "Write 0 for the system's default.");
	CHECK_STR(tk_kafka_value_hint("connections.max.idle.ms", "-1"), "Write 0 to keep idle connections open.");
	CHECK_STR(tk_kafka_value_hint("message.max.bytes", "-1"), NULL);
}

static void
a_name_may_have_any_length(void)
{
	char		name[1000];
	char		hint[TK_HINT_SIZE];

	memset(name, '.', sizeof(name) - 1);
	name[sizeof(name) - 1] = '\0';
	tk_kafka_property_hint(name, "", false, hint);
	CHECK_STR(hint, "Options are librdkafka's configuration properties.");
}

int
main(void)
{
	a_hint_names_the_replacement_and_no_secret();
	a_hint_names_the_place_if_it_is_another();
	a_hint_translates_values_of_java();
	a_name_may_have_any_length();
	return unit_done();
}
