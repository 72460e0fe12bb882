/*
 * jwt.h
 *	  The JSON Web Tokens that librdkafka makes by itself, from the same properties.
 */
#ifndef TK_JWT_H
#define TK_JWT_H

#include "kafka/client/kafka_conf.h"
#include "records/buffer.h"

/*
 * Appends the token of enable.sasl.oauthbearer.unsecure.jwt, and the SASL extensions that "config" (the property
 * sasl.oauthbearer.config) names, as "name=value" with the byte 1 after each.  Both get a NUL.  Returns false on error.
 */
extern bool tk_jwt_unsecured(const char *config, TkBuffer *token, TkBuffer *extensions, TkKafkaError *error);

/* What a client presents to an identity provider instead of a secret (RFC 7523) */
typedef struct TkAssertion TkAssertion;

/* Reads the properties sasl.oauthbearer.assertion.*, with their key and template.  Returns NULL on error. */
extern TkAssertion *tk_assertion_create(const TkKafkaConf *conf, TkKafkaError *error);

/* Appends a fresh assertion, without a NUL.  Returns false on error. */
extern bool tk_assertion_append(TkAssertion *assertion, TkBuffer *to, TkKafkaError *error);
extern void tk_assertion_destroy(TkAssertion *assertion);

#endif							/* TK_JWT_H */
