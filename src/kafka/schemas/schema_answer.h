/*
 * schema_answer.h
 *	  Tells a schema registry's verdict about a schema from all other answers.
 */
#ifndef TK_SCHEMA_ANSWER_H
#define TK_SCHEMA_ANSWER_H

#include "kafka/http.h"

/* The HTTP statuses that callers treat in their own ways */
#define TK_REGISTRY_UNAUTHORIZED	401
#define TK_REGISTRY_DENIED			403
#define TK_REGISTRY_NOT_FOUND		404
#define TK_REGISTRY_INCOMPATIBLE	409
#define TK_REGISTRY_INVALID			422

/*
 * Returns OK for a success, FATAL for a verdict, and RETRY for any other answer.  The
 * error's "code" is the HTTP status.  "registers": the request adds a version.
 */
extern TkKafkaStatus tk_schema_judge_answer(const TkUrl *url, const TkHttpAnswer *answer, bool registers,
											TkKafkaError *error);

/* Tells whether a request was turned down without a verdict: it was denied, or didn't reach a registry's API. */
extern bool tk_schema_request_rejected(const TkKafkaError *error);

/* Tells whether the registry itself has answered with an internal error that has no code. */
extern bool tk_is_registry_exception(const TkKafkaError *error);

/* Returns what an operator can check after an error with the status RETRY, as sentences. */
extern const char *tk_schema_registry_remedy(const TkKafkaError *error);

#endif							/* TK_SCHEMA_ANSWER_H */
