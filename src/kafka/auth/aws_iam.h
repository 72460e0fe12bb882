/*
 * aws_iam.h
 *	  An identity for Amazon MSK: the key and region of a server's and user's options,
 *	  and tokens that are made of them.
 */
#ifndef TK_AWS_IAM_H
#define TK_AWS_IAM_H

#include "kafka/client/kafka_conf.h"
#include "kafka/kafka_wait.h"
#include "records/buffer.h"

/* Only one thread at a time may use it. */
typedef struct TkIam TkIam;

/* Copies what it needs of the properties.  Returns NULL on error. */
extern TkIam *tk_iam_create(const TkKafkaConf *conf, TkKafkaError *error);

/*
 * Replaces "token" by a new token, with a NUL behind its end.  *expires_ms: when it
 * expires, in ms since 1970.  Returns RETRY if there is none now.
 */
extern TkKafkaStatus tk_iam_token(TkIam *iam, const TkKafkaWait *wait, TkBuffer *token, int64_t *expires_ms,
								  TkKafkaError *error);

extern void tk_iam_destroy(TkIam *iam);

#endif							/* TK_AWS_IAM_H */
