/*
 * test_aws_endpoints.c
 *	  Tests which endpoints may be asked for AWS credentials.  The functions under test open no connection.
 */
#include <stdlib.h>

#include "kafka/auth/aws_endpoints.h"
#include "unit.h"

#define RELATIVE_URI	"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
#define FULL_URI		"AWS_CONTAINER_CREDENTIALS_FULL_URI"

/* Returns "URL PATH" of the container's endpoint, or NULL if it is refused by a message that names the variable. */
static const char *
find_container(const char *variable, const char *value)
{
	static char text[2 * TK_URL_MAX];
	TkAwsEndpoint endpoint;
	TkKafkaError error;
	bool		allowed;

	setenv(variable, value, 1);
	CHECK(tk_aws_in_container());
	allowed = tk_aws_container_endpoint(&endpoint, &error) == TK_KAFKA_OK;
	if (allowed)
		snprintf(text, sizeof(text), "%s %s", endpoint.url, endpoint.path);
	else
		CHECK(strstr(error.message, variable) != NULL && strstr(error.message, "secret") == NULL);
	unsetenv(variable);
	return allowed ? text : NULL;
}

static void
the_token_goes_to_the_agent_or_over_tls(void)
{
	CHECK(!tk_aws_in_container());
	CHECK_STR(find_container(RELATIVE_URI, "/v2/credentials/1"), "http://169.254.170.2 /v2/credentials/1");
	CHECK_STR(find_container(RELATIVE_URI, "/?to=http://agent.invalid/"), "http://169.254.170.2 /?to=http://agent.invalid/");
	CHECK_STR(find_container(FULL_URI, "http://169.254.170.2/v2"), "http://169.254.170.2 /v2");
	CHECK_STR(find_container(FULL_URI, "http://169.254.170.23/v1?a=b"), "http://169.254.170.23 /v1?a=b");
	CHECK_STR(find_container(FULL_URI, "http://[fd00:ec2:0::23]/v1"), "http://[fd00:ec2:0::23] /v1");
	CHECK_STR(find_container(FULL_URI, "http://127.8.0.1:81?a"), "http://127.8.0.1:81 ?a");
	CHECK_STR(find_container(FULL_URI, "http://[::1]:81/"), "http://[::1]:81 /");
	CHECK_STR(find_container(FULL_URI, "http://localhost"), "http://localhost ");
	CHECK_STR(find_container(FULL_URI, "https://agent.invalid/v1"), "https://agent.invalid /v1");
}

static void
the_token_goes_nowhere_else(void)
{
	static const char *const full[] = {
		"http://agent.invalid/secret", "http://192.0.2.1/", "http://169.254.170.24/", "http://[2001:db8::23]/",
		"http://127.0.0.1.invalid/", "http://localhost.invalid/", "http://127.0.0.1:secret@agent.invalid/",
		"http://agent.invalid#@127.0.0.1/", "http://127.0.0.1,agent.invalid/", "ftp://127.0.0.1/", "/v1/secret"
	};
	static const char *const relative[] = {"@agent.invalid/secret", ".agent.invalid/", "4/", "http://agent.invalid/"};

	for (size_t i = 0; i < sizeof(full) / sizeof(full[0]); i++)
		CHECK_STR(find_container(FULL_URI, full[i]), NULL);
	for (size_t i = 0; i < sizeof(relative) / sizeof(relative[0]); i++)
		CHECK_STR(find_container(RELATIVE_URI, relative[i]), NULL);
}

static const char *
find_machine(const char *disabled)
{
	const char *url;
	TkKafkaError error;

	setenv("AWS_EC2_METADATA_DISABLED", disabled, 1);
	return tk_aws_machine_endpoint(&url, &error) == TK_KAFKA_OK ? url : NULL;
}

static void
the_endpoint_of_the_machine_can_be_disabled(void)
{
	unsetenv("AWS_EC2_METADATA_SERVICE_ENDPOINT");
	CHECK_STR(find_machine(""), "http://169.254.169.254");
	CHECK_STR(find_machine("true"), NULL);
	setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://127.0.0.1:1", 1);
	CHECK_STR(find_machine("false"), "http://127.0.0.1:1");
	CHECK_STR(find_machine("TRUE"), NULL);
}

int
main(void)
{
	unsetenv(RELATIVE_URI);
	unsetenv(FULL_URI);
	the_token_goes_to_the_agent_or_over_tls();
	the_token_goes_nowhere_else();
	the_endpoint_of_the_machine_can_be_disabled();
	return unit_done();
}
