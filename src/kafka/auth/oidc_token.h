/*
 * oidc_token.h
 *	  Tokens that an identity provider gives for a client's id and secret (OpenID
 *	  Connect), for an assertion, or to a machine in Azure.
 */
#ifndef TK_OIDC_TOKEN_H
#define TK_OIDC_TOKEN_H

#include "kafka/client/kafka_conf.h"
#include "kafka/kafka_wait.h"
#include "records/buffer.h"

/* Only one thread at a time may use it. */
typedef struct TkOidc TkOidc;

/* A provider, and the client's account there; NULL: not set */
typedef struct TkOidcConf
{
	const char *url;			/* used as it is, through the proxy of the environment */
	const char *url_property;	/* names the URL in messages */
	const char *client_id;		/* NULL: the request has no account in its header */
	const char *client_secret;
	const char *scope;
	bool		scope_is_encoded;	/* the scope is sent as it is, as librdkafka does */
	const char *ca_location;
	const char *ca_pem;
} TkOidcConf;

/* Creates a client of a provider, which copies the configuration.  Returns NULL on error. */
extern TkOidc *tk_oidc_open(const TkOidcConf *conf, TkKafkaError *error);

/* Tells whether librdkafka's properties describe such a provider. */
extern bool tk_oidc_is_used(const TkKafkaConf *conf);

/* Like tk_oidc_open(), for the provider of librdkafka's properties. */
extern TkOidc *tk_oidc_create(const TkKafkaConf *conf, TkKafkaError *error);

/*
 * Replaces "token" by a valid token, with a NUL behind its end.  The provider is asked only if 80 % of the latest
 * token's lifetime are over.  Returns RETRY if there is no token now; the cause is TK_CAUSE_AUTHENTICATION if the
 * provider has refused the request.
 */
extern TkKafkaStatus tk_oidc_token(TkOidc *oidc, const TkKafkaWait *wait, TkBuffer *token, TkKafkaError *error);

/* Makes the next tk_oidc_token() ask the provider, because a server has refused the latest token. */
extern void tk_oidc_forget(TkOidc *oidc);

extern void tk_oidc_destroy(TkOidc *oidc);

#endif							/* TK_OIDC_TOKEN_H */
