/*
 * test_aws_iam.c
 *	  Tests which region and key a token for Amazon MSK gets.  Needs no network.
 */
#include <openssl/evp.h>
#include <stdlib.h>

#include "kafka/auth/aws_iam.h"
#include "unit.h"
#include "waits.h"

#define SERVERS "b-1.shop.a1b2c3.c2.kafka.eu-central-1.amazonaws.com:9098"
#define KEY "aws.access.key.id", "AKIASHOP", "aws.secret.access.key", "secret"

/* Returns the URL in the token that these properties make, or what is wrong with them. */
static const char *
url_of(const char *const *properties)
{
	static char text[2000];
	TkKafkaProperty list[8];
	TkKafkaConf conf = {0, list};
	time_t		before = time(NULL);
	TkKafkaError error;
	TkBuffer	token = {0};
	TkIam	   *iam;
	int64_t		expires_ms;
	size_t		i;

	for (; *properties; properties += 2, conf.nproperties++)
		list[conf.nproperties] = (TkKafkaProperty)
	{
		properties[0], properties[1]
	};
	iam = tk_iam_create(&conf, &error);
	if (iam && tk_iam_token(iam, &patient, &token, &expires_ms, &error) == TK_KAFKA_OK)
	{
		CHECK(expires_ms / 1000 > before + 890 && expires_ms / 1000 <= time(NULL) + 900);
		for (i = 0; i < token.len; i++)
			token.data[i] = token.data[i] == '-' ? '+' : token.data[i] == '_' ? '/' : token.data[i];
		while (token.len % 4 != 0)
			tk_buffer_char(&token, '=');
		text[EVP_DecodeBlock((unsigned char *) text, (unsigned char *) token.data, (int) token.len)] = '\0';
	}
	else
		snprintf(text, sizeof(text), "%s", error.message);
	tk_buffer_free(&token);
	tk_iam_destroy(iam);
	return text;
}

static void
check_url(const char *expected, const char *const *properties, int line)
{
	const char *url = url_of(properties);

	if (!unit_check(strstr(url, expected) != NULL, __FILE__, line, expected))
		printf("\tactual: %s\n", url);
}

#define CHECK_URL(expected, ...) \
	check_url((expected), (const char *const[]) {__VA_ARGS__, NULL}, __LINE__)

static void
the_region_is_that_of_the_brokers_unless_it_is_set(void)
{
	CHECK_URL("https://kafka.eu-central-1.amazonaws.com/", "bootstrap.servers", SERVERS, KEY);
	CHECK_URL("https://kafka.us-gov-west-1.amazonaws.com/", "bootstrap.servers",
			  "boot-x1.c3.kafka-serverless.us-gov-west-1.amazonaws.com:9098,other:1", KEY);
	CHECK_URL("https://kafka.cn-north-1.amazonaws.com/", "bootstrap.servers",
			  "b-1.x.kafka.cn-north-1.amazonaws.com.cn:9098", KEY);
	CHECK_URL("https://kafka.us-east-2.amazonaws.com/", "bootstrap.servers", SERVERS, "aws.region", "us-east-2", KEY);
	CHECK_URL("set the server's option \"aws.region\"", "bootstrap.servers", "kafka.example:9098", KEY);
	CHECK_URL("set the server's option \"aws.region\"", "bootstrap.servers", ".amazonaws.com", KEY);
}

static void
the_key_is_that_of_the_user_mapping(void)
{
	CHECK_URL("&X-Amz-Credential=AKIASHOP%2F", "bootstrap.servers", SERVERS, KEY);
	CHECK_URL("&X-Amz-Security-Token=session%3D&", "bootstrap.servers", SERVERS, KEY, "aws.session.token", "session=");
	CHECK_URL("there is no access key of AWS", "bootstrap.servers", SERVERS);
	CHECK_URL("there is no access key of AWS", "bootstrap.servers", SERVERS, "aws.access.key.id", "AKIASHOP");
}

/* A server whose owner may use the environment's key lets users have their own. */
static void
the_environment_is_asked_only_if_that_is_allowed(void)
{
	setenv("AWS_ACCESS_KEY_ID", "AKIASERVER", 1);
	setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
	CHECK_URL("there is no access key of AWS", "bootstrap.servers", SERVERS);
	CHECK_URL("&X-Amz-Credential=AKIASERVER%2F", "bootstrap.servers", SERVERS, "aws.credentials", "environment");
	CHECK_URL("&X-Amz-Credential=AKIASHOP%2F", "bootstrap.servers", SERVERS, "aws.credentials", "environment", KEY);
	CHECK_URL("there is no access key of AWS", "bootstrap.servers", SERVERS, "aws.credentials", "environment",
			  "aws.access.key.id", "AKIASHOP");
}

int
main(void)
{
	the_region_is_that_of_the_brokers_unless_it_is_set();
	the_key_is_that_of_the_user_mapping();
	the_environment_is_asked_only_if_that_is_allowed();
	return unit_done();
}
