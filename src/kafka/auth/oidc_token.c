/*
 * oidc_token.c
 *	  Tokens that an identity provider gives for a client's id and secret (OpenID
 *	  Connect), for an assertion, or to a machine in Azure.
 *
 * librdkafka has its own client of such providers, with the same properties.  But it
 * doesn't tell anybody its tokens, and our own connections need one too.
 */
#include <cjson/cJSON.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>

#include "kafka/auth/jwt.h"
#include "kafka/auth/oidc_token.h"
#include "kafka/client/kafka_list.h"
#include "kafka/http.h"

#define JWT_BEARER	"urn:ietf:params:oauth:grant-type:jwt-bearer"
#define AZURE_URL	"http://169.254.169.254/metadata/identity/oauth2/token"
#define URL_PROPERTY	"sasl.oauthbearer.token.endpoint.url"

/* The lifetime of a token whose provider doesn't tell it, and the longest one that is believed */
#define UNKNOWN_LIFETIME_S	60
#define LIFETIME_MAX_S		86400

struct TkOidc
{
	TkHttp	   *http;
	TkUrl		url;
	TkBuffer	body;			/* of the request, without an assertion; empty for a GET */
	TkAssertion *assertion;		/* NULL: the request has none */
	TkBuffer	token;			/* the latest one */
	int64_t		renew_ms;		/* when it is to be replaced; 0: there is none */
};

static bool
has_value(const TkKafkaConf *conf, const char *name, const char *expected)
{
	const char *value = tk_conf_value(conf, name);

	return value != NULL && strcasecmp(value + strspn(value, " \t\r\n"), expected) == 0;
}

/* With the type aws_iam, librdkafka gets no token either. */
bool
tk_oidc_is_used(const TkKafkaConf *conf)
{
	return has_value(conf, "sasl.oauthbearer.method", "oidc") &&
		!has_value(conf, "sasl.oauthbearer.metadata.authentication.type", "aws_iam");
}

static const char *
either(const TkKafkaConf *conf, const char *name, const char *other)
{
	const char *value = tk_conf_value(conf, name);

	return value ? value : tk_conf_value(conf, other);
}

static TkHttp *
create_client(const TkOidcConf *conf, TkKafkaError *error)
{
	TkHttpConf	http;
	TkHttp	   *client = NULL;
	TkBuffer	account;

	memset(&account, 0, sizeof(account));
	if (conf->client_id)
	{
		tk_buffer_string(&account, conf->client_id);
		tk_buffer_char(&account, ':');
		tk_buffer_string(&account, conf->client_secret ? conf->client_secret : "");
		tk_buffer_char(&account, '\0');
	}
	memset(&http, 0, sizeof(http));
	http.user_info = account.data;
	http.ca_location = conf->ca_location;
	http.ca_pem = conf->ca_pem;
	http.content_type = "application/x-www-form-urlencoded";
	http.uses_proxy = true;
	if (account.failed)
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
	else
		client = tk_http_create(&http, error);
	if (account.data)
		OPENSSL_cleanse(account.data, account.len);
	tk_buffer_free(&account);
	return client;
}

/* "grant" is NULL for a provider that is asked by a GET. */
static TkOidc *
open_provider(const TkOidcConf *conf, const char *grant, TkKafkaError *error)
{
	TkUrl		url;
	char		why[200] = "it is not set";
	TkOidc	   *oidc;

	if (conf->url == NULL || !tk_url_parse_whole(conf->url, &url, why, sizeof(why)))
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, 0, "property \"%s\": %s", conf->url_property, why);
		return NULL;
	}
	oidc = calloc(1, sizeof(TkOidc));
	if (oidc)
		oidc->url = url;
	if (oidc && grant)
	{
		tk_buffer_string(&oidc->body, "grant_type=");
		tk_buffer_string(&oidc->body, grant);
		if (conf->scope && conf->scope[0] != '\0')
		{
			tk_buffer_string(&oidc->body, "&scope=");
			if (conf->scope_is_encoded)
				tk_buffer_string(&oidc->body, conf->scope);
			else
				tk_url_append(&oidc->body, conf->scope);
		}
	}
	if (oidc == NULL || oidc->body.failed)
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
	else if ((oidc->http = create_client(conf, error)) != NULL)
		return oidc;
	tk_oidc_destroy(oidc);
	return NULL;
}

TkOidc *
tk_oidc_open(const TkOidcConf *conf, TkKafkaError *error)
{
	return open_provider(conf, "client_credentials", error);
}

/* The entry "query" of sasl.oauthbearer.config is added to the URL, which has a default then. */
static TkOidc *
open_azure(TkOidcConf *provider, const char *config, TkKafkaError *error)
{
	static const char name[] = "query=";
	char	   *copy = strdup(config ? config : "");
	char	   *rest = copy;
	const char *entry;
	char		url[TK_URL_MAX + 2];
	TkOidc	   *oidc;

	if (copy == NULL)
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return NULL;
	}
	do
		entry = tk_next_item(&rest);
	while (entry != NULL && strncmp(entry, name, strlen(name)) != 0);
	if (entry != NULL)
	{
		const char *base = provider->url ? provider->url : AZURE_URL;
		size_t		len = strcspn(base, "#");

		snprintf(url, sizeof(url), "%.*s%c%s", (int) len, base, memchr(base, '?', len) ? '&' : '?', entry + strlen(name));
		provider->url = url;
	}
	free(copy);
	oidc = open_provider(provider, NULL, error);
	provider->url = NULL;
	if (oidc)
		tk_http_add_header(oidc->http, "Metadata: true");
	return oidc;
}

static TkOidc *
open_with_assertion(const TkOidcConf *provider, const TkKafkaConf *conf, TkKafkaError *error)
{
	TkOidc	   *oidc = open_provider(provider, JWT_BEARER, error);

	if (oidc == NULL || (oidc->assertion = tk_assertion_create(conf, error)) != NULL)
		return oidc;
	tk_oidc_destroy(oidc);
	return NULL;
}

TkOidc *
tk_oidc_create(const TkKafkaConf *conf, TkKafkaError *error)
{
	const char *ca = tk_conf_value(conf, "https.ca.location");
	TkOidcConf	provider = {
		.url = tk_conf_value(conf, URL_PROPERTY),
		.url_property = URL_PROPERTY,
		.scope = tk_conf_value(conf, "sasl.oauthbearer.scope"),
		.ca_location = ca && strcmp(ca, "probe") != 0 ? ca : NULL,
		.ca_pem = tk_conf_value(conf, "https.ca.pem"),
	};

	if (has_value(conf, "sasl.oauthbearer.metadata.authentication.type", "azure_imds"))
		return open_azure(&provider, tk_conf_value(conf, "sasl.oauthbearer.config"), error);
	if (has_value(conf, "sasl.oauthbearer.grant.type", JWT_BEARER))
		return open_with_assertion(&provider, conf, error);
	provider.client_id = either(conf, "sasl.oauthbearer.client.id", "sasl.oauthbearer.client.credentials.client.id");
	provider.client_secret = either(conf, "sasl.oauthbearer.client.secret",
									"sasl.oauthbearer.client.credentials.client.secret");
	provider.scope_is_encoded = true;
	if (provider.url != NULL && (provider.client_id == NULL || provider.client_secret == NULL))
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, 0, "properties \"%s\" and \"%s\" are not both set",
				"sasl.oauthbearer.client.id", "sasl.oauthbearer.client.secret");
		return NULL;
	}
	return tk_oidc_open(&provider, error);
}

static const char *
get_text(const cJSON *json, const char *name)
{
	return cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(json, name));
}

/*
 * Reports what the provider says: the error of RFC 6749, or else the beginning of its answer.  An answer that isn't an
 * error is not quoted, because it may contain other tokens.
 */
static TkKafkaStatus
report_no_token(const TkOidc *oidc, const TkHttpAnswer *answer, const cJSON *json, TkKafkaError *error)
{
	const char *code = get_text(json, "error");
	const char *description = get_text(json, "error_description");
	bool		temporary = answer->status >= 500 || answer->status == 408 || answer->status == 429;
	char		says[240];
	char		why[240];

	if (code != NULL || description != NULL)
		snprintf(says, sizeof(says), "%s%s%s", code ? code : "", code && description ? ": " : "",
				 description ? description : "");
	else
		snprintf(says, sizeof(says), "%s", answer->status >= 300 && answer->body[0] != '\0' ? answer->body : "no token");
	tk_printable(why, sizeof(why), says, strlen(says));
	return tk_fail(error, TK_KAFKA_RETRY, temporary ? TK_CAUSE_UNREACHABLE : TK_CAUSE_AUTHENTICATION, 0,
				   "%.100s answered with HTTP status %d: %s", oidc->url.text, answer->status, why);
}

/* Some providers send the number as a string. */
static double
get_lifetime_s(const cJSON *json)
{
	const cJSON *item = cJSON_GetObjectItemCaseSensitive(json, "expires_in");
	double		seconds = UNKNOWN_LIFETIME_S;

	if (cJSON_IsNumber(item))
		seconds = item->valuedouble;
	else if (cJSON_IsString(item))
		seconds = (double) strtol(item->valuestring, NULL, 10);
	return seconds < 0 ? 0 : seconds < LIFETIME_MAX_S ? seconds : LIFETIME_MAX_S;
}

/* A line break in a token would begin another header of HTTP, and the byte 1 another field of SASL. */
static bool
is_token(const char *text)
{
	if (text == NULL || *text == '\0')
		return false;
	while (*text >= ' ' && *text <= '~')
		text++;
	return *text == '\0';
}

static TkKafkaStatus
ask_provider(TkOidc *oidc, const TkDeadline *deadline, TkHttpAnswer *answer, TkKafkaError *error)
{
	TkBuffer	body = {0};

	if (oidc->body.len == 0)
		return tk_http_request(oidc->http, &oidc->url, "", NULL, deadline, deadline->end_ms, answer, error);
	tk_buffer_append(&body, oidc->body.data, oidc->body.len);
	if (oidc->assertion)
		tk_buffer_string(&body, "&assertion=");
	if (oidc->assertion == NULL || tk_assertion_append(oidc->assertion, &body, error))
	{
		tk_buffer_char(&body, '\0');
		if (body.failed)
			tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		else
			tk_http_request(oidc->http, &oidc->url, "", body.data, deadline, deadline->end_ms, answer, error);
	}
	if (body.data)
		OPENSSL_cleanse(body.data, body.len);
	tk_buffer_free(&body);
	return error->status;
}

static TkKafkaStatus
fetch_token(TkOidc *oidc, const TkKafkaWait *wait, TkKafkaError *error)
{
	TkDeadline	deadline = tk_deadline(wait);
	TkHttpAnswer answer = {0, ""};
	cJSON	   *json;
	const char *text;

	tk_oidc_forget(oidc);
	if (ask_provider(oidc, &deadline, &answer, error) != TK_KAFKA_OK)
		return error->status;
	json = cJSON_Parse(answer.body);
	text = get_text(json, "access_token");
	if (text == NULL && oidc->assertion != NULL)
		text = get_text(json, "id_token");
	if (answer.status < 300 && is_token(text))
	{
		tk_buffer_append(&oidc->token, text, strlen(text) + 1);
		oidc->renew_ms = deadline.start_ms + (int64_t) (get_lifetime_s(json) * 800);
	}
	else
		report_no_token(oidc, &answer, json, error);
	cJSON_Delete(json);
	return error->status;
}

TkKafkaStatus
tk_oidc_token(TkOidc *oidc, const TkKafkaWait *wait, TkBuffer *token, TkKafkaError *error)
{
	if (tk_now_ms() >= oidc->renew_ms && fetch_token(oidc, wait, error) != TK_KAFKA_OK)
		return error->status;
	tk_buffer_reset(token, TK_BUFFER_MAX);
	if (!oidc->token.failed)
		tk_buffer_append(token, oidc->token.data, oidc->token.len);
	if (!oidc->token.failed && !token->failed)
		return tk_ok(error);
	tk_oidc_forget(oidc);
	return tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
}

void
tk_oidc_forget(TkOidc *oidc)
{
	if (oidc->token.data)
		OPENSSL_cleanse(oidc->token.data, oidc->token.len);
	tk_buffer_reset(&oidc->token, TK_BUFFER_MAX);
	oidc->renew_ms = 0;
}

void
tk_oidc_destroy(TkOidc *oidc)
{
	if (oidc == NULL)
		return;
	tk_oidc_forget(oidc);
	tk_assertion_destroy(oidc->assertion);
	tk_http_destroy(oidc->http);
	tk_buffer_free(&oidc->token);
	tk_buffer_free(&oidc->body);
	free(oidc);
}
