/*
 * schema_answer.c
 *	  Tells a schema registry's verdict about a schema from all other answers.
 *
 * A verdict can turn rows into dead letters.  An HTTP status alone is never one: a
 * proxy says 404 while its routes change, and a registry says 404 for a wrong path,
 * 403 until an ACL arrives, and 422 while it is read-only.  So a verdict is a status
 * together with an "error_code" of the list below, and everything else is retried.
 */
#include <cjson/cJSON.h>
#include <string.h>

#include "kafka/schemas/schema_answer.h"

#define NO_CODE			(-1)
#define CODE_READ_ONLY	42205
#define CODE_EXCEPTION	0		/* Apicurio's, for an error that has no code of its own */
#define SERVER_ERROR	500

/* Confluent's registry, Karapace and Apicurio's use the same codes, unless a comment names one. */
static const struct
{
	int			status;
	int			code;
}			verdicts[] = {
	{TK_REGISTRY_NOT_FOUND, 40401}, /* no such subject */
	{TK_REGISTRY_NOT_FOUND, 40402}, /* no such version */
	{TK_REGISTRY_NOT_FOUND, 40403}, /* no such schema */
	{TK_REGISTRY_NOT_FOUND, 40404}, /* the subject was deleted */
	{TK_REGISTRY_NOT_FOUND, 40406}, /* the version was deleted */
	{TK_REGISTRY_INCOMPATIBLE, 409},
	{TK_REGISTRY_INCOMPATIBLE, 40901},	/* newer versions of Confluent's */
	{TK_REGISTRY_INCOMPATIBLE, 42203},	/* Apicurio's: the schema violates a rule.  Its quotas have code 0. */
	{TK_REGISTRY_INVALID, 42201},	/* invalid schema */
	{TK_REGISTRY_INVALID, 44201},	/* the same in older versions of Karapace */
	{TK_REGISTRY_INVALID, 42208},	/* invalid name of a subject */
	{TK_REGISTRY_INVALID, 42209},	/* the schema is too large */
	{TK_REGISTRY_INVALID, 0},	/* Apicurio's: its check of compatibility can't parse the schema */
};

static bool
is_verdict(int status, int code)
{
	for (size_t i = 0; i < sizeof(verdicts) / sizeof(verdicts[0]); i++)
		if (verdicts[i].status == status && verdicts[i].code == code)
			return true;
	return false;
}

/* Reads an error in the form of Confluent's API.  Returns its code, or NO_CODE. */
static int
read_error(const char *body, char *message, size_t size)
{
	cJSON	   *json = cJSON_Parse(body);
	const cJSON *number = cJSON_GetObjectItemCaseSensitive(json, "error_code");
	const char *text = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(json, "message"));
	int			code = cJSON_IsNumber(number) ? number->valueint : NO_CODE;

	message[0] = '\0';
	if (text != NULL)
		tk_printable(message, size, text, strlen(text));
	cJSON_Delete(json);
	return code;
}

static TkKafkaCause
find_cause(int status, int code)
{
	if (status == SERVER_ERROR && code == CODE_EXCEPTION)
		return TK_CAUSE_OTHER;
	if (status < 400 || status == 408 || status == 429 || status >= 500)
		return TK_CAUSE_UNREACHABLE;
	if (status == TK_REGISTRY_DENIED || code == CODE_READ_ONLY || is_verdict(status, code))
		return TK_CAUSE_AUTHORIZATION;
	return TK_CAUSE_CONFIGURATION;
}

TkKafkaStatus
tk_schema_judge_answer(const TkUrl *url, const TkHttpAnswer *answer, bool registers, TkKafkaError *error)
{
	int			status = answer->status;
	char		message[400];
	int			code;

	if (status >= 200 && status < 300)
		return tk_ok(error);
	if (status == TK_REGISTRY_UNAUTHORIZED)
		return tk_fail(error, TK_KAFKA_RETRY, TK_CAUSE_AUTHENTICATION, status,
					   "%s does not accept the account (HTTP status 401)", url->text);
	code = read_error(answer->body, message, sizeof(message));

	/*
	 * Registering creates the subject.  If it is "not found", Karapace hides that the account may not write to
	 * it.
	 */
	if (is_verdict(status, code) && !(registers && status == TK_REGISTRY_NOT_FOUND))
		return tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, status, "%s (HTTP status %d)",
					   message[0] ? message : url->text, status);
	return tk_fail(error, TK_KAFKA_RETRY, find_cause(status, code), status, "%s: HTTP status %d%s%s", url->text, status,
				   message[0] ? ": " : "", message);
}

bool
tk_schema_request_rejected(const TkKafkaError *error)
{
	return error->status == TK_KAFKA_RETRY &&
		(error->cause == TK_CAUSE_AUTHORIZATION || error->cause == TK_CAUSE_CONFIGURATION);
}

bool
tk_is_registry_exception(const TkKafkaError *error)
{
	return error->code == SERVER_ERROR && error->cause == TK_CAUSE_OTHER;
}

const char *
tk_schema_registry_remedy(const TkKafkaError *error)
{
	if (error->code == SERVER_ERROR)
		return "The registry has an internal error, whose cause is in its own log.";
	switch (error->cause)
	{
		case TK_CAUSE_AUTHENTICATION:
			return "Check the options schema.registry.ssl.*, schema.registry.basic.auth.* and "
				"schema.registry.bearer.auth.* of the server and of the user mapping of the pipeline's owner.";
		case TK_CAUSE_AUTHORIZATION:
			return "Let the account read the subject. To register a schema it must also write to it, and the registry "
				"must not be read-only.";
		case TK_CAUSE_CONFIGURATION:
			return "Check the path in schema.registry.url (Apicurio's ends with /apis/ccompat/v7), any proxy before "
				"the registry, and the registry's limits.";
		default:
			return "Check schema.registry.url, and that the registry runs and can be reached from this server.";
	}
}
