/*
 * schema_registry.c
 *	  A client of a schema registry with Confluent's API.
 *
 * All requests can be repeated: registering a schema that is there already returns
 * its id.
 */
#include <cjson/cJSON.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "kafka/auth/oidc_token.h"
#include "kafka/http.h"
#include "kafka/schemas/schema_registry.h"
#include "kafka/wire/kafka_connection.h"

/* The end of the path to which a subject's next version is sent */
#define VERSIONS "/versions"

#define ISSUER_URL		"schema.registry.bearer.auth.issuer.endpoint.url"
#define CLIENT_ID		"schema.registry.bearer.auth.client.id"
#define CLIENT_SECRET	"schema.registry.bearer.auth.client.secret"

struct TkSchemaRegistry
{
	TkHttp	   *http;
	TkOidc	   *provider;		/* of tokens; NULL: the account needs none */
	int			nurls;
	int			current;		/* index of the URL to ask first: the one that has answered last */
	TkUrl		urls[TK_URLS_MAX];
};


/*
 * The configuration
 */

/* Returns the value of an option, or NULL if it isn't set or empty. */
static const char *
option(const TkKafkaConf *conf, const char *name)
{
	const char *value = tk_conf_value(conf, name);

	return value != NULL && value[0] != '\0' ? value : NULL;
}

bool
tk_schema_registry_is_set(const TkKafkaConf *conf)
{
	return option(conf, "schema.registry.url") != NULL;
}

/* Adds a header whose value is that of an option, if this is set. */
static bool
add_header(TkHttp *http, const TkKafkaConf *conf, const char *name, const char *header, TkKafkaError *error)
{
	const char *value = option(conf, name);
	char		line[1000];

	if (value == NULL)
		return true;
	if (strpbrk(value, "\r\n") != NULL || snprintf(line, sizeof(line), "%s: %s", header, value) >= (int) sizeof(line))
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, 0, "option \"%s\" is too long or has a line break", name);
		return false;
	}
	tk_http_add_header(http, line);
	return true;
}

/*
 * Adds the headers of Confluent's clients.  Confluent Cloud needs the last two to know for
 * which registry, and with whose rights, a token is meant.
 */
static bool
add_headers(TkHttp *http, const TkKafkaConf *conf, TkKafkaError *error)
{
	tk_http_add_header(http, "Confluent-Accept-Unknown-Properties: true");
	return add_header(http, conf, "schema.registry.bearer.auth.logical.cluster", "target-sr-cluster", error) &&
		add_header(http, conf, "schema.registry.bearer.auth.identity.pool.id", "Confluent-Identity-Pool-Id", error);
}

/*
 * Prepares requests for tokens, if the user mapping has an account for them.  As in
 * Confluent's clients, the provider is trusted by the same authorities as the registry.
 */
static bool
open_provider(TkSchemaRegistry *registry, const TkKafkaConf *conf, const TkHttpConf *http, TkKafkaError *error)
{
	TkOidcConf	provider = {
		.url = option(conf, ISSUER_URL),
		.url_property = ISSUER_URL,
		.client_id = option(conf, CLIENT_ID),
		.client_secret = option(conf, CLIENT_SECRET),
		.scope = option(conf, "schema.registry.bearer.auth.scope"),
		.ca_location = http->ca_location,
		.ca_pem = http->ca_pem
	};

	if (provider.client_id == NULL && provider.client_secret == NULL)
		return true;
	if (provider.client_id == NULL || provider.client_secret == NULL)
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, 0, "options \"%s\" and \"%s\" are not both set",
				CLIENT_ID, CLIENT_SECRET);
	else if (http->token != NULL || http->user_info != NULL)
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, 0, "options \"%s\" and \"%s\" exclude each other", CLIENT_ID,
				http->token != NULL ? "schema.registry.bearer.auth.token" : "schema.registry.basic.auth.user.info");
	else
		registry->provider = tk_oidc_open(&provider, error);
	return registry->provider != NULL;
}

TkSchemaRegistry *
tk_schema_registry_create(const TkKafkaConf *conf, TkKafkaError *error)
{
	const char *urls = option(conf, "schema.registry.url");
	TkHttpConf	http = {
		.user_info = option(conf, "schema.registry.basic.auth.user.info"),
		.token = option(conf, "schema.registry.bearer.auth.token"),
		.ca_location = option(conf, "schema.registry.ssl.ca.location"),
		.ca_pem = option(conf, "schema.registry.ssl.ca.pem"),
		.certificate_location = option(conf, "schema.registry.ssl.certificate.location"),
		.certificate_pem = option(conf, "schema.registry.ssl.certificate.pem"),
		.key_location = option(conf, "schema.registry.ssl.key.location"),
		.key_pem = option(conf, "schema.registry.ssl.key.pem"),
		.key_password = option(conf, "schema.registry.ssl.key.password")
	};
	TkSchemaRegistry *registry = calloc(1, sizeof(TkSchemaRegistry));
	char		why[200];

	if (registry == NULL)
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
		return NULL;
	}
	registry->nurls = tk_urls_parse(urls ? urls : "", registry->urls, why, sizeof(why));
	if (registry->nurls == 0)
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, 0, "option \"schema.registry.url\": %s", why);
	else
		registry->http = tk_http_create(&http, error);
	if (registry->http != NULL && add_headers(registry->http, conf, error) && open_provider(registry, conf, &http, error))
		return registry;
	tk_schema_registry_destroy(registry);
	return NULL;
}

void
tk_schema_registry_destroy(TkSchemaRegistry *registry)
{
	tk_oidc_destroy(registry->provider);
	tk_http_destroy(registry->http);
	free(registry);
}


/*
 * Requests and answers
 */

typedef struct Request
{
	const char *path;
	const char *body;			/* NULL: it is a GET */
	bool		registers;
} Request;

/* Gives the next request a valid token, if the account needs one. */
static TkKafkaStatus
renew_token(TkSchemaRegistry *registry, const TkDeadline *deadline, TkKafkaError *error)
{
	TkKafkaWait rest = {tk_slice(deadline, INT_MAX), deadline->wait->interrupted};
	TkBuffer	token = {0};
	TkKafkaStatus status;

	if (registry->provider == NULL)
		return tk_ok(error);
	status = tk_oidc_token(registry->provider, &rest, &token, error);
	if (status == TK_KAFKA_OK)
		tk_http_set_token(registry->http, token.data);
	tk_buffer_free(&token);
	return status;
}

/*
 * Asks the registry, at one URL after the other until one of them can answer.  Each
 * but the last may take half of the remaining time.
 */
static TkKafkaStatus
ask_in_turn(TkSchemaRegistry *registry, const Request *request, const TkDeadline *deadline, TkHttpAnswer *answer,
			TkKafkaError *error)
{
	TkKafkaStatus status = renew_token(registry, deadline, error);
	int			i;

	if (status != TK_KAFKA_OK)
		return status;
	for (i = 1; i <= registry->nurls; i++)
	{
		const TkUrl *url = &registry->urls[registry->current];
		int64_t		now_ms = tk_now_ms();

		status = tk_http_request(registry->http, url, request->path, request->body, deadline,
								 i < registry->nurls ? now_ms + (deadline->end_ms - now_ms) / 2 : deadline->end_ms, answer, error);
		if (status == TK_KAFKA_OK)
			status = tk_schema_judge_answer(url, answer, request->registers, error);
		if (status != TK_KAFKA_RETRY || tk_is_over(deadline))
			break;
		registry->current = (registry->current + 1) % registry->nurls;
	}
	return status;
}

/* The same.  A token can be revoked before its time, so one that is refused is replaced, once. */
static TkKafkaStatus
ask(TkSchemaRegistry *registry, const Request *request, const TkKafkaWait *wait, TkHttpAnswer *answer,
	TkKafkaError *error)
{
	TkDeadline	deadline = tk_deadline(wait);
	TkKafkaStatus status = ask_in_turn(registry, request, &deadline, answer, error);

	if (registry->provider == NULL || status != TK_KAFKA_RETRY || error->code != TK_REGISTRY_UNAUTHORIZED)
		return status;
	tk_oidc_forget(registry->provider);
	return ask_in_turn(registry, request, &deadline, answer, error);
}

/* The same; *json receives the answer, which the caller deletes. */
static TkKafkaStatus
ask_json(TkSchemaRegistry *registry, const Request *request, const TkKafkaWait *wait, cJSON **json, TkKafkaError *error)
{
	TkHttpAnswer answer;
	TkKafkaStatus status = ask(registry, request, wait, &answer, error);

	*json = status == TK_KAFKA_OK ? cJSON_Parse(answer.body) : NULL;
	return status;
}

static TkKafkaStatus
fail_memory(TkKafkaError *error)
{
	return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory");
}

/* The answer lacks what was asked for. */
static TkKafkaStatus
fail_malformed(const TkSchemaRegistry *registry, TkKafkaError *error)
{
	return tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_OTHER, 0, "%s does not answer as a schema registry does",
				   registry->urls[registry->current].text);
}

/* Reads an id or a version.  Returns 0 if there is none. */
static int32_t
read_number(const cJSON *json, const char *name)
{
	const cJSON *n = cJSON_GetObjectItemCaseSensitive(json, name);

	return cJSON_IsNumber(n) && n->valuedouble >= 1 && n->valuedouble <= INT32_MAX ? (int32_t) n->valuedouble : 0;
}

/* Returns a path with a subject in it, which may have any characters.  The caller frees it; NULL: there is no memory. */
static char *
make_path(const char *before, const char *subject, const char *behind)
{
	TkBuffer	path = {0};

	tk_buffer_string(&path, before);
	tk_url_append(&path, subject);
	tk_buffer_append(&path, behind, strlen(behind) + 1);
	if (path.failed)
		tk_buffer_free(&path);
	return path.data;
}

const char *
tk_registry_format_name(TkFormat format)
{
	return format == TK_FORMAT_PROTOBUF ? "PROTOBUF" : format == TK_FORMAT_JSON_SCHEMA ? "JSON" : "AVRO";
}

TkFormat
tk_registry_format(const char *name)
{
	if (name != NULL && strcmp(name, "PROTOBUF") == 0)
		return TK_FORMAT_PROTOBUF;
	return name != NULL && strcmp(name, "JSON") == 0 ? TK_FORMAT_JSON_SCHEMA : TK_FORMAT_AVRO;
}

/* Returns the description of a schema in a request.  The caller frees it; NULL: there is no memory. */
static char *
make_body(TkFormat format, const char *text)
{
	cJSON	   *json = cJSON_CreateObject();
	bool		ok = cJSON_AddStringToObject(json, "schema", text) != NULL;
	char	   *body;

	/* Avro is the default, and the only type that old registries know. */
	if (format == TK_FORMAT_PROTOBUF || format == TK_FORMAT_JSON_SCHEMA)
		ok &= cJSON_AddStringToObject(json, "schemaType", tk_registry_format_name(format)) != NULL;
	body = ok ? cJSON_PrintUnformatted(json) : NULL;
	cJSON_Delete(json);
	return body;
}

/* Sends a schema to a path that belongs to a subject; *json receives the answer. */
static TkKafkaStatus
send_schema(TkSchemaRegistry *registry, const char *before, const char *subject, const char *behind, TkFormat format,
			const char *text, const TkKafkaWait *wait, cJSON **json, TkKafkaError *error)
{
	char	   *path = make_path(before, subject, behind);
	char	   *body = make_body(format, text);
	Request		request = {path, body, strcmp(behind, VERSIONS) == 0};
	TkKafkaStatus status;

	*json = NULL;
	if (path != NULL && body != NULL)
		status = ask_json(registry, &request, wait, json, error);
	else
		status = fail_memory(error);
	free(path);
	free(body);
	return status;
}


/*
 * Calls
 */

TkKafkaStatus
tk_schema_registry_ping(TkSchemaRegistry *registry, const TkKafkaWait *wait, TkKafkaError *error)
{
	Request		request = {.path = "/schemas/types"};
	cJSON	   *types;
	TkKafkaStatus status = ask_json(registry, &request, wait, &types, error);

	if (status == TK_KAFKA_OK && !cJSON_IsArray(types))
		status = fail_malformed(registry, error);
	cJSON_Delete(types);
	return status;
}

TkKafkaStatus
tk_schema_registry_mode(TkSchemaRegistry *registry, const TkKafkaWait *wait, char *mode, size_t size, TkKafkaError *error)
{
	Request		request = {.path = "/config"};
	cJSON	   *config;
	TkKafkaStatus status = ask_json(registry, &request, wait, &config, error);
	const char *text = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(config, "compatibilityLevel"));

	mode[0] = '\0';
	if (text != NULL)
		tk_printable(mode, size, text, strlen(text));
	else if (status == TK_KAFKA_OK)
		status = fail_malformed(registry, error);
	cJSON_Delete(config);
	return status;
}

static int
compare_names(const void *a, const void *b)
{
	return strcmp(*(const char *const *) a, *(const char *const *) b);
}

/* In a context the names begin with it, as in ":.staging:orders-value". */
static const char *
skip_context(const char *name)
{
	const char *end = strncmp(name, ":.", 2) == 0 ? strchr(name + 2, ':') : NULL;

	return end != NULL ? end + 1 : name;
}

TkKafkaStatus
tk_schema_subjects(TkSchemaRegistry *registry, const TkKafkaWait *wait, TkSubjects *subjects, TkKafkaError *error)
{
	Request		request = {.path = "/subjects"};
	TkKafkaStatus status = ask_json(registry, &request, wait, &subjects->answer, error);
	const cJSON *name;

	if (status != TK_KAFKA_OK)
		return status;
	subjects->n = 0;
	subjects->names = calloc((size_t) cJSON_GetArraySize(subjects->answer) + 1, sizeof(char *));
	if (subjects->names == NULL || !cJSON_IsArray(subjects->answer))
	{
		status = subjects->names == NULL ? fail_memory(error) : fail_malformed(registry, error);
		tk_free_subjects(subjects);
		return status;
	}
	cJSON_ArrayForEach(name, subjects->answer)
	{
		if (cJSON_IsString(name))
			subjects->names[subjects->n++] = skip_context(name->valuestring);
	}
	qsort(subjects->names, (size_t) subjects->n, sizeof(char *), compare_names);
	return status;
}

bool
tk_has_subject(const TkSubjects *subjects, const char *name)
{
	return bsearch(&name, subjects->names, (size_t) subjects->n, sizeof(char *), compare_names) != NULL;
}

void
tk_free_subjects(TkSubjects *subjects)
{
	cJSON_Delete(subjects->answer);
	free(subjects->names);
}

/* Reads all but the text from an answer, which may be NULL. */
static void
read_schema(const cJSON *json, TkRegistered *schema)
{
	schema->id = read_number(json, "id");
	schema->version = read_number(json, "version");
	schema->format = tk_registry_format(cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(json, "schemaType")));
	schema->text = NULL;
	tk_schema_find_rule(json, &schema->rule);
}

static TkKafkaStatus
ask_for_id(TkSchemaRegistry *registry, const char *subject, const char *behind, TkFormat format, const char *text,
		   const TkKafkaWait *wait, TkRegistered *schema, TkKafkaError *error)
{
	cJSON	   *json;
	TkKafkaStatus status = send_schema(registry, "/subjects/", subject, behind, format, text, wait, &json, error);

	read_schema(json, schema);
	if (status == TK_KAFKA_OK && schema->id == 0)
		status = fail_malformed(registry, error);
	cJSON_Delete(json);
	return status;
}

TkKafkaStatus
tk_schema_find(TkSchemaRegistry *registry, const char *subject, TkFormat format, const char *text,
			   const TkKafkaWait *wait, TkRegistered *schema, TkKafkaError *error)
{
	return ask_for_id(registry, subject, "", format, text, wait, schema, error);
}

TkKafkaStatus
tk_schema_find_again(TkSchemaRegistry *registry, const char *subject, TkFormat format, const char *text,
					 bool deleted_too, const TkKafkaWait *wait, TkRegistered *schema, TkKafkaError *error)
{
	cJSON	   *json;
	TkKafkaStatus status = send_schema(registry, "/subjects/", subject, deleted_too ? "?deleted=true" : "?deleted=false",
									   format, text, wait, &json, error);
	const char *spelling = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(json, "schema"));

	read_schema(json, schema);
	if (status == TK_KAFKA_OK && schema->id == 0)
		status = fail_malformed(registry, error);
	else if (spelling != NULL && (schema->text = strdup(spelling)) == NULL)
		status = fail_memory(error);
	cJSON_Delete(json);
	return status;
}

/*
 * Apicurio's registry parses the subject's latest version in the format of the new one, in any compatibility mode.  If
 * the formats differ, it has the same exception each time, so that is a verdict.
 */
static TkKafkaStatus
judge_exception(TkSchemaRegistry *registry, const char *subject, TkFormat format, const TkKafkaWait *wait,
				TkKafkaError *error)
{
	TkRegistered latest;
	TkKafkaError ignored;

	if (tk_schema_latest(registry, subject, wait, &latest, &ignored) != TK_KAFKA_OK)
		return error->status;
	free(latest.text);
	if (latest.format == format)
		return error->status;
	return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, TK_REGISTRY_INCOMPATIBLE,
				   "its latest version has the type %s", tk_registry_format_name(latest.format));
}

TkKafkaStatus
tk_schema_register(TkSchemaRegistry *registry, const char *subject, TkFormat format, const char *text,
				   const TkKafkaWait *wait, TkRegistered *schema, TkKafkaError *error)
{
	TkDeadline	deadline = tk_deadline(wait);
	TkKafkaWait rest = *wait;
	TkKafkaStatus status = ask_for_id(registry, subject, VERSIONS, format, text, wait, schema, error);

	rest.timeout_ms = tk_slice(&deadline, wait->timeout_ms);
	if (status == TK_KAFKA_RETRY && tk_is_registry_exception(error))
		return judge_exception(registry, subject, format, &rest, error);
	if (status != TK_KAFKA_FATAL || error->code != TK_REGISTRY_INCOMPATIBLE)
		return status;

	/* Apicurio's registry gives the same answer if another client creates the subject at this moment. */
	return ask_for_id(registry, subject, VERSIONS, format, text, &rest, schema, error);
}

/* Asks for a schema with its text, and frees the path.  id: 0 if the answer must tell it */
static TkKafkaStatus
ask_for_text(TkSchemaRegistry *registry, char *path, int32_t id, const TkKafkaWait *wait, TkRegistered *schema,
			 TkKafkaError *error)
{
	Request		request = {.path = path};
	cJSON	   *json = NULL;
	TkKafkaStatus status = path != NULL ? ask_json(registry, &request, wait, &json, error) : fail_memory(error);
	const char *text = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(json, "schema"));

	read_schema(json, schema);
	if (id != 0)
		schema->id = id;
	if (status == TK_KAFKA_OK && (text == NULL || schema->id == 0))
		status = fail_malformed(registry, error);
	else if (status == TK_KAFKA_OK && (schema->text = strdup(text)) == NULL)
		status = fail_memory(error);
	cJSON_Delete(json);
	free(path);
	return status;
}

TkKafkaStatus
tk_schema_by_id(TkSchemaRegistry *registry, const char *context, int32_t id, const TkKafkaWait *wait,
				TkRegistered *schema, TkKafkaError *error)
{
	char		before[50];

	snprintf(before, sizeof(before), "/schemas/ids/%d%s", (int) id, context[0] != '\0' ? "?subject=" : "");
	return ask_for_text(registry, make_path(before, context, ""), id, wait, schema, error);
}

TkKafkaStatus
tk_schema_latest(TkSchemaRegistry *registry, const char *subject, const TkKafkaWait *wait, TkRegistered *schema,
				 TkKafkaError *error)
{
	return ask_for_text(registry, make_path("/subjects/", subject, VERSIONS "/latest"), 0, wait, schema, error);
}

TkKafkaStatus
tk_schema_version(TkSchemaRegistry *registry, const char *subject, int version, const TkKafkaWait *wait,
				  TkRegistered *schema, TkKafkaError *error)
{
	char		behind[30];

	snprintf(behind, sizeof(behind), VERSIONS "/%d", version);
	return ask_for_text(registry, make_path("/subjects/", subject, behind), 0, wait, schema, error);
}

/* Joins the registry's reasons: Confluent's has a list of them, Apicurio's a single one. */
static void
join_reasons(const cJSON *answer, char *why, size_t size)
{
	const cJSON *messages = cJSON_GetObjectItemCaseSensitive(answer, "messages");
	const char *reason = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(answer, "reason"));
	const cJSON *message;
	size_t		len = 0;

	tk_printable(why, size, reason ? reason : "", reason ? strlen(reason) : 0);
	cJSON_ArrayForEach(message, messages)
	{
		const char *text = cJSON_GetStringValue(message);

		if (text == NULL || len + 3 >= size)
			continue;
		if (len > 0)
			len += (size_t) sprintf(why + len, "; ");
		tk_printable(why + len, size - len, text, strlen(text));
		len += strlen(why + len);
	}
}

TkKafkaStatus
tk_schema_is_compatible(TkSchemaRegistry *registry, const char *subject, TkFormat format, const char *text,
						const TkKafkaWait *wait, bool *compatible, char *why, size_t size, TkKafkaError *error)
{
	cJSON	   *json;
	TkKafkaStatus status = send_schema(registry, "/compatibility/subjects/", subject, "/versions/latest?verbose=true", format,
									   text, wait, &json, error);
	const cJSON *verdict = cJSON_GetObjectItemCaseSensitive(json, "is_compatible");

	*compatible = cJSON_IsTrue(verdict);
	join_reasons(json, why, size);
	if (status == TK_KAFKA_OK && !cJSON_IsBool(verdict))
		status = fail_malformed(registry, error);
	cJSON_Delete(json);
	return status;
}
