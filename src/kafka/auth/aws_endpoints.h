/*
 * aws_endpoints.h
 *	  The endpoints that the server's environment names for AWS credentials, and whether they may be asked.
 */
#ifndef TK_AWS_ENDPOINTS_H
#define TK_AWS_ENDPOINTS_H

#include "kafka/http.h"

typedef struct TkAwsEndpoint
{
	char		url[TK_URL_MAX + 1];	/* scheme, host and port */
	const char *path;			/* with the query; it may contain a secret */
} TkAwsEndpoint;

/* Returns an environment variable, or "otherwise" if it is unset or empty. */
extern const char *tk_aws_variable(const char *name, const char *otherwise);

/* Tells whether the environment names a container's endpoint. */
extern bool tk_aws_in_container(void);

/* Finds the container's endpoint (ECS, EKS).  Fails if the container's token must not be sent there. */
extern TkKafkaStatus tk_aws_container_endpoint(TkAwsEndpoint *endpoint, TkKafkaError *error);

/* Finds the URL of the machine's endpoint (EC2).  Fails if the environment has disabled it. */
extern TkKafkaStatus tk_aws_machine_endpoint(const char **url, TkKafkaError *error);

#endif							/* TK_AWS_ENDPOINTS_H */
