/*
 * aws_token.c
 *	  Tokens by which Amazon MSK and RDS know an IAM user or role.
 *
 * A token is the URL of a request "kafka-cluster:Connect", signed with an access key,
 * and written in base64url without padding.  Nobody sends this request.  MSK checks the
 * signature, and so it knows who has made the token.  AWS publishes programs that make
 * the same tokens: aws-msk-iam-sasl-signer and aws-msk-iam-auth.
 *
 * A token for RDS is the URL of a request "connect" to the database, without "https://".
 */
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdarg.h>
#include <stdio.h>
#include <time.h>

#include "kafka/auth/aws_token.h"
#include "kafka/http.h"

#define ALGORITHM	"AWS4-HMAC-SHA256"
#define REQUEST		"aws4_request"
#define EMPTY_HASH	"e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"	/* SHA-256 of no bytes */

#define TEXT(number)	#number
#define IN_TEXT(number)	TEXT(number)

#define HASH_SIZE	32

/* What a signature is valid for.  The names are those of AWS's documents. */
typedef struct Scope
{
	const char *region;
	const char *service;
	const char *host;
	const char *action;			/* as a URL has it */
	const char *user;			/* of a database, or NULL */
	char		date[9];		/* 20261220 */
	char		time[17];		/* 20261220T013909Z */
} Scope;

static void append(TkBuffer *b,...) __attribute__((sentinel));

/* Appends strings until NULL. */
static void
append(TkBuffer *b,...)
{
	va_list		strings;
	const char *s;

	va_start(strings, b);
	while ((s = va_arg(strings, const char *)) != NULL)
		tk_buffer_string(b, s);
	va_end(strings);
}

static void
append_hex(TkBuffer *b, const unsigned char hash[HASH_SIZE])
{
	char		digits[3];
	int			i;

	for (i = 0; i < HASH_SIZE; i++)
	{
		snprintf(digits, sizeof(digits), "%02x", hash[i]);
		tk_buffer_string(b, digits);
	}
}


/*
 * AWS's Signature Version 4
 */

/* Replaces "key" by the code that it gives a text. */
static bool
authenticate(unsigned char key[HASH_SIZE], const char *text, size_t len)
{
	unsigned char code[HASH_SIZE];
	bool		ok = HMAC(EVP_sha256(), key, HASH_SIZE, (const unsigned char *) text, len, code, NULL) != NULL;

	memcpy(key, code, HASH_SIZE);
	OPENSSL_cleanse(code, HASH_SIZE);
	return ok;
}

bool
tk_aws_sign(const char *secret, const char *date, const char *region, const char *service, const TkBuffer *text,
			TkBuffer *signature)
{
	TkBuffer	first;
	unsigned char key[HASH_SIZE];
	bool		ok;

	memset(&first, 0, sizeof(first));
	append(&first, "AWS4", secret, NULL);
	ok = !first.failed && !text->failed &&
		HMAC(EVP_sha256(), first.data, (int) first.len, (const unsigned char *) date, strlen(date), key, NULL) != NULL &&
		authenticate(key, region, strlen(region)) &&
		authenticate(key, service, strlen(service)) &&
		authenticate(key, REQUEST, strlen(REQUEST)) &&
		authenticate(key, text->data, text->len);
	if (ok)
		append_hex(signature, key);
	OPENSSL_cleanse(key, sizeof(key));
	if (first.data)
		OPENSSL_cleanse(first.data, first.len);
	tk_buffer_free(&first);
	return ok && !signature->failed;
}


/*
 * Tokens
 */

bool
tk_aws_region_valid(const char *region)
{
	size_t		len = strlen(region);

	return len > 0 && len <= TK_AWS_REGION_MAX && strspn(region, "abcdefghijklmnopqrstuvwxyz0123456789-") == len;
}

/*
 * Appends the request's parameters.  The text that is signed has them sorted by name.
 * In the URL, AWS's own programs write the session token last.
 */
static void
append_parameters(TkBuffer *b, const TkAwsKey *key, const Scope *scope, bool sorted)
{
	static const char headers[] = "&X-Amz-SignedHeaders=host";

	append(b, "Action=", scope->action, NULL);
	if (scope->user)
	{
		append(b, "&DBUser=", NULL);
		tk_url_append(b, scope->user);
	}
	append(b, "&X-Amz-Algorithm=" ALGORITHM "&X-Amz-Credential=", NULL);
	tk_url_append(b, key->id);
	append(b, "%2F", scope->date, "%2F", scope->region, "%2F", scope->service, "%2F" REQUEST "&X-Amz-Date=",
		   scope->time, "&X-Amz-Expires=" IN_TEXT(TK_AWS_TOKEN_S), sorted ? "" : headers, NULL);
	if (key->session_token)
	{
		append(b, "&X-Amz-Security-Token=", NULL);
		tk_url_append(b, key->session_token);
	}
	append(b, sorted ? headers : "", NULL);
}

/* Appends the text to sign: what the signature is for, and the hash of the request. */
static bool
append_text(TkBuffer *b, const TkAwsKey *key, const Scope *scope)
{
	TkBuffer	request;
	unsigned char hash[HASH_SIZE];
	bool		ok;

	memset(&request, 0, sizeof(request));
	append(&request, "GET\n/\n", NULL);
	append_parameters(&request, key, scope, true);
	append(&request, "\nhost:", scope->host, "\n\nhost\n" EMPTY_HASH, NULL);
	ok = !request.failed && EVP_Digest(request.data, request.len, hash, NULL, EVP_sha256(), NULL) == 1;
	tk_buffer_free(&request);

	append(b, ALGORITHM "\n", scope->time, "\n", scope->date, "/", scope->region, "/", scope->service,
		   "/" REQUEST "\n", NULL);
	if (ok)
		append_hex(b, hash);
	return ok;
}

/* Appends the signed URL from its host on. */
static bool
append_url(TkBuffer *url, const TkAwsKey *key, Scope *scope, time_t now)
{
	struct tm	utc;
	TkBuffer	text;
	bool		ok;

	if (gmtime_r(&now, &utc) == NULL || strftime(scope->date, sizeof(scope->date), "%Y%m%d", &utc) == 0 ||
		strftime(scope->time, sizeof(scope->time), "%Y%m%dT%H%M%SZ", &utc) == 0)
		return false;
	append(url, scope->host, "/?", NULL);
	append_parameters(url, key, scope, false);
	append(url, "&X-Amz-Signature=", NULL);
	memset(&text, 0, sizeof(text));
	ok = append_text(&text, key, scope) &&
		tk_aws_sign(key->secret, scope->date, scope->region, scope->service, &text, url);
	tk_buffer_free(&text);
	return ok;
}

bool
tk_append_base64url(TkBuffer *to, const void *bytes, size_t len)
{
	size_t		start = to->len;

	if (to->failed || !tk_buffer_reserve(to, (len + 2) / 3 * 4 + 1))
		return false;
	to->len += (size_t) EVP_EncodeBlock((unsigned char *) to->data + start, bytes, (int) len);
	while (to->len > start && to->data[to->len - 1] == '=')
		to->data[--to->len] = '\0';
	for (size_t i = start; i < to->len; i++)
		to->data[i] = to->data[i] == '+' ? '-' : to->data[i] == '/' ? '_' : to->data[i];
	return true;
}

bool
tk_aws_token(const TkAwsKey *key, const char *region, time_t now, TkBuffer *token)
{
	char		host[TK_AWS_REGION_MAX + sizeof("kafka..amazonaws.com")];
	Scope		scope = {.region = region,.service = "kafka-cluster",.host = host,.action = "kafka-cluster%3AConnect"};
	TkBuffer	url;
	bool		ok;

	snprintf(host, sizeof(host), "kafka.%s.amazonaws.com", region);
	memset(&url, 0, sizeof(url));
	append(&url, "https://", NULL);
	ok = append_url(&url, key, &scope, now);
	append(&url, "&User-Agent=transactional_kafka", NULL);
	ok = ok && !url.failed && tk_append_base64url(token, url.data, url.len);
	tk_buffer_free(&url);
	return ok;
}

bool
tk_rds_token(const TkAwsKey *key, const char *region, const char *address, const char *user, time_t now,
			 TkBuffer *token)
{
	Scope		scope = {.region = region,.service = "rds-db",.host = address,.action = "connect",.user = user};
	bool		ok = append_url(token, key, &scope, now);

	tk_buffer_char(token, '\0');
	return ok && !token->failed;
}

/* China has names such as shop.a1b2c3.rds.cn-north-1.amazonaws.com.cn.  A global database has "global" for a region. */
bool
tk_rds_region(const char *host, char region[TK_AWS_REGION_MAX + 1])
{
	const char *end = strstr(host, ".rds.amazonaws.com");
	const char *start;

	if (end == NULL && (end = strstr(host, ".amazonaws.com.cn")) == NULL)
		return false;
	for (start = end; start > host && start[-1] != '.';)
		start--;
	snprintf(region, TK_AWS_REGION_MAX + 1, "%.*s", (int) (end - start), start);
	return tk_aws_region_valid(region) && strcmp(region, "global") != 0;
}
