/*
 * aws_endpoints.c
 *	  The endpoints that the server's environment names for AWS credentials, and whether they may be asked.
 *
 * The rules are those of AWS's SDKs.  Nothing here opens a connection or looks up a name, so the rules can be tested
 * with any address.
 */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "kafka/auth/aws_endpoints.h"

#define ECS_HOST		"169.254.170.2"
#define EKS_HOST		"169.254.170.23"
#define EKS_HOST_IPV6	"fd00:ec2::23"
#define EC2_HOST		"169.254.169.254"

#define RELATIVE_URI	"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
#define FULL_URI		"AWS_CONTAINER_CREDENTIALS_FULL_URI"

const char *
tk_aws_variable(const char *name, const char *otherwise)
{
	const char *value = getenv(name);

	return value && value[0] != '\0' ? value : otherwise;
}

bool
tk_aws_in_container(void)
{
	return tk_aws_variable(RELATIVE_URI, tk_aws_variable(FULL_URI, NULL)) != NULL;
}

/* Tells whether a host is this machine or the agent of ECS or EKS, which may get the token without TLS. */
static bool
is_local_agent(const char *host)
{
	struct in_addr ipv4;
	struct in6_addr ipv6;
	struct in6_addr eks;

	if (inet_pton(AF_INET, host, &ipv4) == 1)
		return ntohl(ipv4.s_addr) >> 24 == 127 || strcmp(host, ECS_HOST) == 0 || strcmp(host, EKS_HOST) == 0;
	if (inet_pton(AF_INET6, host, &ipv6) == 1 && inet_pton(AF_INET6, EKS_HOST_IPV6, &eks) == 1)
		return IN6_IS_ADDR_LOOPBACK(&ipv6) || IN6_ARE_ADDR_EQUAL(&ipv6, &eks);
	return strcasecmp(host, "localhost") == 0;
}

static TkKafkaStatus
split_full_uri(const char *uri, TkAwsEndpoint *endpoint, TkKafkaError *error)
{
	const char *host = strstr(uri, "://");
	TkUrl		parsed[TK_URLS_MAX];
	char		why[200] = "It must be one URL.";

	endpoint->path = host ? host + 3 + strcspn(host + 3, "/?") : uri;
	snprintf(endpoint->url, sizeof(endpoint->url), "%.*s", (int) (endpoint->path - uri), uri);
	if (tk_urls_parse(endpoint->url, parsed, why, sizeof(why)) != 1)
		return tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_CONFIGURATION, 0, FULL_URI " is invalid: %s", why);
	if (strncasecmp(parsed[0].text, "https:", 6) != 0 && !is_local_agent(parsed[0].server.host))
		return tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_CONFIGURATION, 0,
					   FULL_URI " names host \"%s\", but without https only a loopback address, "
					   ECS_HOST ", " EKS_HOST " and " EKS_HOST_IPV6 " are allowed", parsed[0].server.host);
	return tk_ok(error);
}

TkKafkaStatus
tk_aws_container_endpoint(TkAwsEndpoint *endpoint, TkKafkaError *error)
{
	const char *relative = tk_aws_variable(RELATIVE_URI, NULL);

	if (relative == NULL)
		return split_full_uri(tk_aws_variable(FULL_URI, ""), endpoint, error);

	/* Any other first character would extend the host, as in "@example.com/". */
	if (relative[0] != '/')
		return tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_CONFIGURATION, 0, RELATIVE_URI " must begin with \"/\"");
	snprintf(endpoint->url, sizeof(endpoint->url), "http://" ECS_HOST);
	endpoint->path = relative;
	return tk_ok(error);
}

TkKafkaStatus
tk_aws_machine_endpoint(const char **url, TkKafkaError *error)
{
	if (strcasecmp(tk_aws_variable("AWS_EC2_METADATA_DISABLED", ""), "true") == 0)
		return tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_CONFIGURATION, 0,
					   "AWS_EC2_METADATA_DISABLED is true, and no other variable names a source");
	*url = tk_aws_variable("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://" EC2_HOST);
	return tk_ok(error);
}
