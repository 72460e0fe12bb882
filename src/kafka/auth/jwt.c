/*
 * jwt.c
 *	  The JSON Web Tokens that librdkafka makes by itself, from the same properties.
 *
 * librdkafka doesn't tell anybody its tokens, and our own connections must be let in as the same principal.
 */
#include <cjson/cJSON.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>

#include "kafka/auth/aws_token.h"
#include "kafka/auth/jwt.h"
#include "kafka/wire/kafka_tls.h"

#define PREFIX			"sasl.oauthbearer.assertion."
#define FILE_MAX		(1024 * 1024)
#define SIGNATURE_MAX	2048
#define ES256_HALF		32		/* bytes of each of the signature's two numbers */

/* librdkafka's defaults */
#define UNSECURED_LIFE_S	3600
#define EXPIRES_S			300
#define NOT_BEFORE_S		60

struct TkAssertion
{
	char	   *file;			/* another program keeps an assertion there; the other fields are unused then */
	EVP_PKEY   *key;
	bool		elliptic;
	cJSON	   *header;
	cJSON	   *claims;
	long		expires_s;
	long		not_before_s;
	bool		has_id;
};

static bool
refuse(TkKafkaError *error, const char *property, const char *why)
{
	tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, 0, "property \"%s\": %s", property, why);
	ERR_clear_error();
	return false;
}

static bool
report_no_memory(TkKafkaError *error)
{
	tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
	return false;
}

/* Sets a member of an object, which takes over the value.  Returns false if either is NULL. */
static bool
set_member(cJSON *object, const char *name, cJSON *value)
{
	cJSON_DeleteItemFromObjectCaseSensitive(object, name);
	if (cJSON_AddItemToObject(object, name, value))
		return true;
	cJSON_Delete(value);
	return false;
}

static bool
append_json(TkBuffer *to, const cJSON *json)
{
	char	   *text = cJSON_PrintUnformatted(json);
	bool		ok = text != NULL && tk_append_base64url(to, text, strlen(text));

	cJSON_free(text);
	return ok;
}


/*
 * Unsecured tokens
 */

typedef struct Unsecured
{
	const char *principal_claim;
	const char *principal;
	const char *scope_claim;
	char	   *scopes;
	long		life_s;
} Unsecured;

/* Reads words of the form name=value.  The result points into "config", which is changed. */
static bool
parse_unsecured(char *config, Unsecured *u, TkBuffer *extensions)
{
	static const char extension[] = "extension_";
	char	   *value;

	while ((value = strsep(&config, " ")) != NULL)
	{
		const char *name = strsep(&value, "=");

		if (value == NULL && name[0] == '\0')
			continue;
		if (strncmp(name, extension, strlen(extension)) == 0)
		{
			tk_buffer_string(extensions, name + strlen(extension));
			tk_buffer_char(extensions, '=');
			tk_buffer_string(extensions, value ? value : "");
			tk_buffer_char(extensions, '\001');
		}
		else if (value != NULL && strcmp(name, "principalClaimName") == 0)
			u->principal_claim = value;
		else if (value != NULL && strcmp(name, "principal") == 0)
			u->principal = value;
		else if (value != NULL && strcmp(name, "scopeClaimName") == 0)
			u->scope_claim = value;
		else if (value != NULL && strcmp(name, "scope") == 0)
			u->scopes = value;
		else if (value != NULL && strcmp(name, "lifeSeconds") == 0)
			u->life_s = strtol(value, NULL, 10);
		else
			return false;
	}
	tk_buffer_char(extensions, '\0');
	return u->principal != NULL && u->life_s > 0;
}

static bool
append_unsecured(Unsecured *u, TkBuffer *token)
{
	static const char header[] = "{\"alg\":\"none\"}";
	cJSON	   *claims = cJSON_CreateObject();
	double		now = (double) time(NULL);
	bool		ok = set_member(claims, u->principal_claim, cJSON_CreateString(u->principal)) &&
	set_member(claims, "iat", cJSON_CreateNumber(now)) &&
	set_member(claims, "exp", cJSON_CreateNumber(now + (double) u->life_s));
	cJSON	   *scopes = u->scopes ? cJSON_AddArrayToObject(claims, u->scope_claim) : NULL;
	const char *scope;

	while (ok && (scope = strsep(&u->scopes, ",")) != NULL)
		ok = scope[0] == '\0' || (scopes != NULL && cJSON_AddItemToArray(scopes, cJSON_CreateString(scope)));
	ok = ok && tk_append_base64url(token, header, strlen(header));
	tk_buffer_char(token, '.');
	ok = ok && append_json(token, claims);
	tk_buffer_append(token, ".", 2);
	cJSON_Delete(claims);
	return ok && !token->failed;
}

bool
tk_jwt_unsecured(const char *config, TkBuffer *token, TkBuffer *extensions, TkKafkaError *error)
{
	Unsecured	u = {"sub", NULL, "scope", NULL, UNSECURED_LIFE_S};
	char	   *copy = strdup(config);
	bool		ok;

	if (copy == NULL)
		return report_no_memory(error);
	if (!parse_unsecured(copy, &u, extensions))
		ok = refuse(error, "sasl.oauthbearer.config", "it must look like \"principal=shop lifeSeconds=600\"");
	else
		ok = (append_unsecured(&u, token) && !extensions->failed) || report_no_memory(error);
	free(copy);
	return ok;
}


/*
 * Assertions
 */

/* Appends the text of a file, without white space at its end.  Returns false if it is empty or can't be read. */
static bool
append_file(TkBuffer *to, const char *path)
{
	FILE	   *file = fopen(path, "re");
	size_t		start = to->len;
	char		block[4096];
	size_t		n = sizeof(block);
	bool		ok;

	if (file == NULL)
		return false;
	while (n == sizeof(block) && !to->failed && to->len - start <= FILE_MAX)
	{
		n = fread(block, 1, sizeof(block), file);
		tk_buffer_append(to, block, n);
	}
	ok = feof(file) && !to->failed;
	(void) fclose(file);
	OPENSSL_cleanse(block, sizeof(block));
	while (ok && to->len > start && (unsigned char) to->data[to->len - 1] <= ' ')
		to->len--;
	return ok && to->len > start;
}

static bool
read_key(TkAssertion *a, const TkKafkaConf *conf, TkKafkaError *error)
{
	const char *pem = tk_conf_value(conf, PREFIX "private.key.pem");
	const char *file = tk_conf_value(conf, PREFIX "private.key.file");
	const char *passphrase = tk_conf_value(conf, PREFIX "private.key.passphrase");
	const char *algorithm = tk_conf_value(conf, PREFIX "algorithm");
	BIO		   *bio = pem ? BIO_new_mem_buf(pem, -1) : file ? BIO_new_file(file, "r") : NULL;

	a->key = bio ? PEM_read_bio_PrivateKey(bio, NULL, tk_give_password, (void *) passphrase) : NULL;
	a->elliptic = algorithm != NULL && strcasecmp(algorithm, "ES256") == 0;
	BIO_free(bio);
	if (a->key == NULL)
		return refuse(error, pem || !file ? PREFIX "private.key.pem" : PREFIX "private.key.file",
					  pem || file ? "no private key can be read with this passphrase" : "it is not set");
	return EVP_PKEY_is_a(a->key, a->elliptic ? "EC" : "RSA") ||
		refuse(error, PREFIX "algorithm", "the private key is of another kind");
}

static bool
read_template(TkAssertion *a, const char *path, TkKafkaError *error)
{
	TkBuffer	text = {0};
	cJSON	   *json = append_file(&text, path) ? cJSON_ParseWithLength(text.data, text.len) : NULL;

	a->header = cJSON_DetachItemFromObject(json, "header");
	a->claims = cJSON_DetachItemFromObject(json, "payload");
	cJSON_Delete(json);
	tk_buffer_free(&text);
	return (cJSON_IsObject(a->header) && cJSON_IsObject(a->claims)) ||
		refuse(error, PREFIX "jwt.template.file", "it must be a JSON file with the objects \"header\" and \"payload\"");
}

static bool
read_claims(TkAssertion *a, const TkKafkaConf *conf, TkKafkaError *error)
{
	static const char *const claims[][2] = {
		{"sub", PREFIX "claim.sub"}, {"iss", PREFIX "claim.iss"}, {"aud", PREFIX "claim.aud"}
	};
	const char *template = tk_conf_value(conf, PREFIX "jwt.template.file");
	const char *expires = tk_conf_value(conf, PREFIX "claim.exp.seconds");
	const char *not_before = tk_conf_value(conf, PREFIX "claim.nbf.seconds");
	const char *has_id = tk_conf_value(conf, PREFIX "claim.jti.include");
	bool		ok;

	a->expires_s = expires ? strtol(expires, NULL, 0) : EXPIRES_S;
	a->not_before_s = not_before ? strtol(not_before, NULL, 0) : NOT_BEFORE_S;
	a->has_id = has_id != NULL && (has_id[0] == 't' || has_id[0] == 'T' || has_id[0] == '1');
	if (template == NULL)
	{
		a->header = cJSON_CreateObject();
		a->claims = cJSON_CreateObject();
	}
	else if (!read_template(a, template, error))
		return false;
	ok = set_member(a->header, "alg", cJSON_CreateString(a->elliptic ? "ES256" : "RS256")) &&
		set_member(a->header, "typ", cJSON_CreateString("JWT"));
	for (size_t i = 0; ok && i < sizeof(claims) / sizeof(claims[0]); i++)
	{
		const char *value = tk_conf_value(conf, claims[i][1]);

		ok = value == NULL || set_member(a->claims, claims[i][0], cJSON_CreateString(value));
	}
	return ok || report_no_memory(error);
}

TkAssertion *
tk_assertion_create(const TkKafkaConf *conf, TkKafkaError *error)
{
	const char *file = tk_conf_value(conf, PREFIX "file");
	TkAssertion *a = calloc(1, sizeof(TkAssertion));

	if (a == NULL || (file != NULL && (a->file = strdup(file)) == NULL))
		report_no_memory(error);
	else if (file != NULL || (read_key(a, conf, error) && read_claims(a, conf, error)))
		return a;
	tk_assertion_destroy(a);
	return NULL;
}

/* Sets the claims that differ between two assertions.  The id is a random UUID. */
static bool
renew_claims(TkAssertion *a)
{
	double		now = (double) time(NULL);
	uint16_t	r[8];
	char		id[40];

	if (a->has_id)
	{
		if (RAND_bytes((unsigned char *) r, sizeof(r)) != 1)
			return false;
		(void) snprintf(id, sizeof(id), "%04x%04x-%04x-4%03x-%04x-%04x%04x%04x", r[0], r[1], r[2], r[3] & 0xfff,
						0x8000 | (r[4] & 0x3fff), r[5], r[6], r[7]);
		if (!set_member(a->claims, "jti", cJSON_CreateString(id)))
			return false;
	}
	return set_member(a->claims, "iat", cJSON_CreateNumber(now)) &&
		set_member(a->claims, "exp", cJSON_CreateNumber(now + (double) a->expires_s)) &&
		set_member(a->claims, "nbf", cJSON_CreateNumber(now - (double) a->not_before_s));
}

/* OpenSSL writes the two numbers of an elliptic signature in DER, but RFC 7518 wants them side by side. */
static bool
flatten_signature(unsigned char *signature, size_t *len)
{
	const unsigned char *at = signature;
	ECDSA_SIG  *numbers = d2i_ECDSA_SIG(NULL, &at, (long) *len);
	bool		ok = numbers != NULL && BN_bn2binpad(ECDSA_SIG_get0_r(numbers), signature, ES256_HALF) > 0 &&
	BN_bn2binpad(ECDSA_SIG_get0_s(numbers), signature + ES256_HALF, ES256_HALF) > 0;

	ECDSA_SIG_free(numbers);
	*len = (size_t) 2 * ES256_HALF;
	return ok;
}

/* Signs the text from the offset "start" on. */
static bool
append_signature(const TkAssertion *a, TkBuffer *to, size_t start)
{
	EVP_MD_CTX *signer = EVP_MD_CTX_new();
	unsigned char signature[SIGNATURE_MAX];
	size_t		len = sizeof(signature);
	bool		ok = signer != NULL && EVP_DigestSignInit(signer, NULL, EVP_sha256(), NULL, a->key) == 1 &&
	EVP_DigestSign(signer, signature, &len, (const unsigned char *) to->data + start, to->len - start) == 1 &&
	(!a->elliptic || flatten_signature(signature, &len));

	EVP_MD_CTX_free(signer);
	tk_buffer_char(to, '.');
	return ok && tk_append_base64url(to, signature, len);
}

bool
tk_assertion_append(TkAssertion *a, TkBuffer *to, TkKafkaError *error)
{
	size_t		start = to->len;
	bool		ok;

	if (a->file != NULL)
		return append_file(to, a->file) || refuse(error, PREFIX "file", "it is empty or can't be read");
	ok = renew_claims(a) && append_json(to, a->header);
	tk_buffer_char(to, '.');
	return (ok && append_json(to, a->claims) && append_signature(a, to, start)) ||
		refuse(error, PREFIX "algorithm", "the assertion can't be signed with this key");
}

void
tk_assertion_destroy(TkAssertion *a)
{
	if (a == NULL)
		return;
	free(a->file);
	EVP_PKEY_free(a->key);
	cJSON_Delete(a->header);
	cJSON_Delete(a->claims);
	free(a);
}
