/*
 * aws_token.h
 *	  Tokens by which Amazon MSK and RDS know an IAM user or role.
 */
#ifndef TK_AWS_TOKEN_H
#define TK_AWS_TOKEN_H

#include <time.h>

#include "records/buffer.h"

#define TK_AWS_TOKEN_S	900		/* a token is valid for so many seconds, as AWS's own programs make it */
#define TK_AWS_REGION_MAX 40	/* longest name of a region, in bytes */

/* Tells whether a text can be the name of a region, and so a part of a host name. */
extern bool tk_aws_region_valid(const char *region);

/* An access key of AWS.  Only a temporary key has a session token; otherwise that is NULL. */
typedef struct TkAwsKey
{
	char	   *id;
	char	   *secret;
	char	   *session_token;
} TkAwsKey;

/*
 * Writes the token for a region into an empty buffer, with a NUL behind its end.
 * Returns false if memory is missing or OpenSSL fails.
 */
extern bool tk_aws_token(const TkAwsKey *key, const char *region, time_t now, TkBuffer *token);

/* The same for a user of RDS or Aurora.  "address" is host:port, in lower case. */
extern bool tk_rds_token(const TkAwsKey *key, const char *region, const char *address, const char *user, time_t now,
						 TkBuffer *token);

/* Takes the region from a name such as shop.a1b2c3.eu-central-1.rds.amazonaws.com.  Returns false if it has none. */
extern bool tk_rds_region(const char *host, char region[TK_AWS_REGION_MAX + 1]);

/* Appends the signature that AWS's Signature Version 4 gives a text.  "date" has the form 20261220. */
extern bool tk_aws_sign(const char *secret, const char *date, const char *region, const char *service,
						const TkBuffer *text, TkBuffer *signature);

/* Appends bytes in base64url, without padding and with a NUL behind the end.  Returns false if memory is missing. */
extern bool tk_append_base64url(TkBuffer *to, const void *bytes, size_t len);

#endif							/* TK_AWS_TOKEN_H */
