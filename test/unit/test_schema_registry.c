/*
 * test_schema_registry.c
 *	  Tests the client of schema registries against a server that sends whatever
 *	  the test wants.  test/t has tests with a real registry.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <openssl/ssl.h>

#include "kafka/http.h"
#include "kafka/kafka_thread.h"
#include "kafka/schemas/schema_registry.h"
#include "unit.h"
#include "waits.h"

#define OK(call)	CHECK_STR((call) == TK_KAFKA_OK ? "" : error.message, "")
#define SAYS(text)	CHECK_STR(strstr(error.message, (text)) ? (text) : error.message, (text))


/*
 * A false registry
 */

#define SILENCE	"silence"		/* instead of a reply: the request is never answered */
#define FLOOD	"flood"			/* an answer that doesn't end */
#define REPLY(status, body)	"HTTP/1.1 " status " x\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n" body

typedef struct Registry
{
	int			listener;
	int			port;
	SSL_CTX    *tls;			/* NULL: plain HTTP */
	const char *volatile reply;
	volatile int requests;
	char		request[65536]; /* the latest one */
	pthread_t	thread;
}			Registry;

static int
transfer(SSL *ssl, int fd, char *data, size_t len, bool out)
{
	if (ssl)
		return out ? SSL_write(ssl, data, (int) len) : SSL_read(ssl, data, (int) len);
	return (int) (out ? send(fd, data, len, MSG_NOSIGNAL) : recv(fd, data, len, 0));
}

/* Reads a request with its body.  Returns false if there is none. */
static bool
read_request(Registry * r, SSL *ssl, int fd)
{
	size_t		len = 0;

	for (;;)
	{
		const char *body = strstr(r->request, "\r\n\r\n");
		const char *announced = strstr(r->request, "Content-Length: ");
		int			n;

		if (len > 0 && body && len >= (size_t) (body + 4 - r->request) + (announced ? (size_t) atoi(announced + 16) : 0))
			return true;
		n = transfer(ssl, fd, r->request + len, sizeof(r->request) - 1 - len, false);
		if (n <= 0)
			return false;
		len += (size_t) n;
		r->request[len] = '\0';
	}
}

static void
serve(Registry * r, SSL *ssl, int fd)
{
	char		block[65536];
	const char *reply = r->reply;

	r->request[0] = '\0';
	if (!read_request(r, ssl, fd))
		return;
	r->requests++;
	if (strcmp(reply, SILENCE) == 0)
		(void) transfer(ssl, fd, block, sizeof(block), false);	/* until the client gives up */
	else if (strcmp(reply, FLOOD) == 0)
	{
		memset(block, ' ', sizeof(block));
		memcpy(block, REPLY("200", ""), strlen(REPLY("200", "")));
		while (transfer(ssl, fd, block, sizeof(block), true) > 0)
			memset(block, ' ', 100);
	}
	else
		(void) transfer(ssl, fd, (char *) reply, strlen(reply), true);
}

static void *
run_registry(void *arg)
{
	Registry   *r = arg;
	int			fd;

	while ((fd = accept(r->listener, NULL, NULL)) >= 0)
	{
		SSL		   *ssl = r->tls ? SSL_new(r->tls) : NULL;

		if (ssl)
			SSL_set_fd(ssl, fd);
		if (ssl == NULL || SSL_accept(ssl) == 1)
			serve(r, ssl, fd);
		if (ssl)
		{
			SSL_shutdown(ssl);	/* the end of the response, for clients that insist on it */
			SSL_free(ssl);
		}
		close(fd);
	}
	return NULL;
}

static void
start_registry(Registry * r, SSL_CTX *tls)
{
	struct sockaddr_in address = {.sin_family = AF_INET,.sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t	size = sizeof(address);

	memset(r, 0, sizeof(*r));
	r->tls = tls;
	r->listener = socket(AF_INET, SOCK_STREAM, 0);
	CHECK(bind(r->listener, (struct sockaddr *) &address, size) == 0 && listen(r->listener, 5) == 0 &&
		  getsockname(r->listener, (struct sockaddr *) &address, &size) == 0);
	r->port = ntohs(address.sin_port);
	CHECK(pthread_create(&r->thread, NULL, run_registry, r) == 0);
}

static void
stop_registry(Registry * r)
{
	shutdown(r->listener, SHUT_RDWR);
	pthread_join(r->thread, NULL);
	close(r->listener);
}

/* Returns a port on which nobody listens. */
static int
closed_port(void)
{
	Registry	r;

	start_registry(&r, NULL);
	stop_registry(&r);
	return r.port;
}

/* Creates a client.  The properties are pairs of name and value, ended by NULL; their names begin with schema.registry. */
static TkSchemaRegistry *
create(TkKafkaError *error, const char *url,...)
{
	TkKafkaProperty properties[8];
	TkKafkaConf conf = {1, properties};
	char		names[8][60];
	const char *name;
	va_list		args;

	properties[0].name = "schema.registry.url";
	properties[0].value = url;
	va_start(args, url);
	while ((name = va_arg(args, const char *)) != NULL)
	{
		snprintf(names[conf.nproperties], sizeof(names[0]), "schema.registry.%s", name);
		properties[conf.nproperties].name = names[conf.nproperties];
		properties[conf.nproperties++].value = va_arg(args, const char *);
	}
	va_end(args);
	return tk_schema_registry_create(&conf, error);
}

static TkSchemaRegistry *
client(const char *scheme, int port)
{
	TkKafkaError error;
	char		url[60];
	TkSchemaRegistry *c;

	snprintf(url, sizeof(url), "%s://localhost:%d", scheme, port);
	c = create(&error, url, NULL);
	if (!CHECK(c != NULL))
		exit(1);
	return c;
}


/*
 * Host names.  The client must look them up itself, and within its time.
 */

static pthread_mutex_t hang_mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t hang_over = PTHREAD_COND_INITIALIZER;
static bool let_go;
static int	hangs;
static int	names_looked_up;

int
getaddrinfo(const char *node, const char *service, const struct addrinfo *hints, struct addrinfo **result)
{
	static int	(*real) (const char *, const char *, const struct addrinfo *, struct addrinfo **);

	if (real == NULL)
		*(void **) &real = dlsym(RTLD_NEXT, "getaddrinfo");
	if (hints->ai_flags & AI_NUMERICHOST)
		return real(node, service, hints, result);
	__atomic_fetch_add(&names_looked_up, 1, __ATOMIC_SEQ_CST);
	if (strncmp(node, "hang", 4) == 0)
	{
		pthread_mutex_lock(&hang_mutex);
		hangs++;
		while (!let_go)
			pthread_cond_wait(&hang_over, &hang_mutex);
		hangs--;
		pthread_mutex_unlock(&hang_mutex);
		node = "127.0.0.1";
	}
	else if (strncmp(node, "fqdn", 4) == 0)
		node = "127.0.0.1";
	return real(node, service, hints, result);
}


/*
 * Tests
 */

static void
urls_are_checked(void)
{
	static const struct
	{
		const char *list;
		const char *text;		/* of the first URL; NULL: the list is refused */
		const char *host;
		int			port;
		int			n;
	}			cases[] = {
		{"http://registry:8081", "http://registry:8081", "registry", 8081, 1},
		{"https://registry.example/", "https://registry.example", "registry.example", 443, 1},
		{"http://registry", "http://registry", "registry", 80, 1},
		{"http://registry:8080/apis/ccompat/v7//", "http://registry:8080/apis/ccompat/v7", "registry", 8080, 1},
		{"http://[::1]:8081", "http://[::1]:8081", "::1", 8081, 1},
		{"http://a:1,https://b:2, http://c:3", "http://a:1", "a", 1, 3},
		{"", NULL, NULL, 0, 0},
		{" , ", NULL, NULL, 0, 0},
		{"registry:8081", NULL, NULL, 0, 0},
		{"file:///etc/passwd", NULL, NULL, 0, 0},
		{"ftp://registry", NULL, NULL, 0, 0},
		{"http://", NULL, NULL, 0, 0},
		{"http://registry:99999", NULL, NULL, 0, 0},
		{"http://user:secret@registry", NULL, NULL, 0, 0},
		{"http://user@registry", NULL, NULL, 0, 0},
		{"http://registry?x=1", NULL, NULL, 0, 0},
		{"http://registry#x", NULL, NULL, 0, 0},
		{"http://regi\nstry", NULL, NULL, 0, 0},
		{"http://r\xc3\xa9gistre", NULL, NULL, 0, 0},
		{"http://good,bad", NULL, NULL, 0, 0},
	};
	TkUrl		urls[TK_URLS_MAX];
	char		long_list[20 * (TK_URL_MAX + 20)];
	char		why[100];
	size_t		i;

	for (i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
	{
		why[0] = '\0';
		if (!CHECK_INT(tk_urls_parse(cases[i].list, urls, why, sizeof(why)), cases[i].n))
			printf("\t%s: %s\n", cases[i].list, why);
		CHECK((why[0] != '\0') == (cases[i].n == 0));
		CHECK(strstr(why, "secret") == NULL);
		if (cases[i].n == 0)
			continue;
		CHECK_STR(urls[0].text, cases[i].text);
		CHECK_STR(urls[0].server.host, cases[i].host);
		CHECK_INT(urls[0].server.port, cases[i].port);
	}

	memset(long_list, 'a', sizeof(long_list));
	memcpy(long_list, "http://", 7);
	long_list[TK_URL_MAX + 1] = '\0';
	CHECK_INT(tk_urls_parse(long_list, urls, why, sizeof(why)), 0);
	long_list[TK_HOST_MAX + 8] = '\0';
	CHECK_INT(tk_urls_parse(long_list, urls, why, sizeof(why)), 0);
	long_list[TK_HOST_MAX + 7] = '\0';
	CHECK_INT(tk_urls_parse(long_list, urls, why, sizeof(why)), 1);
	for (long_list[0] = '\0', i = 0; i <= TK_URLS_MAX; i++)
		strcat(long_list, "http://a,");
	CHECK_INT(tk_urls_parse(long_list, urls, why, sizeof(why)), 0);
}

static void
schemas_are_found_and_registered(void)
{
	Registry	r;
	TkSchemaRegistry *c;
	TkKafkaError error;
	TkRegistered schema;

	start_registry(&r, NULL);
	c = client("http", r.port);
	r.reply = REPLY("200", "{\"subject\":\"t-value\",\"version\":3,\"id\":7,\"schema\":\"\\\"int\\\"\"}");
	OK(tk_schema_find(c, "shop.public.orders-value", TK_FORMAT_AVRO, "\"int\"", &patient, &schema, &error));
	CHECK_INT(schema.id, 7);
	CHECK(strncmp(r.request, "POST /subjects/shop.public.orders-value HTTP/1.1\r\n", 50) == 0);
	CHECK_STR(strstr(r.request, "\r\n\r\n") + 4, "{\"schema\":\"\\\"int\\\"\"}");
	CHECK(strstr(r.request, "Authorization") == NULL);

	r.reply = REPLY("200", "{\"id\":2147483647}");
	OK(tk_schema_register(c, "a b/\xc3\xa9?-key", TK_FORMAT_PROTOBUF, "x", &patient, &schema, &error));
	CHECK_INT(schema.id, 2147483647);
	CHECK(strncmp(r.request, "POST /subjects/a%20b%2F%C3%A9%3F-key/versions HTTP/1.1\r\n", 55) == 0);
	CHECK_STR(strstr(r.request, "\r\n\r\n") + 4, "{\"schema\":\"x\",\"schemaType\":\"PROTOBUF\"}");
	OK(tk_schema_register(c, "j", TK_FORMAT_JSON_SCHEMA, "{}", &patient, &schema, &error));
	CHECK_STR(strstr(r.request, "\r\n\r\n") + 4, "{\"schema\":\"{}\",\"schemaType\":\"JSON\"}");
	tk_schema_registry_destroy(c);
	stop_registry(&r);
}

static void
schemas_are_read(void)
{
	Registry	r;
	TkSchemaRegistry *c;
	TkKafkaError error;
	char		mode[20];
	TkRegistered schema;

	start_registry(&r, NULL);
	c = client("http", r.port);
	r.reply = REPLY("200", "{\"schema\":\"\\\"long\\\"\"}");
	OK(tk_schema_by_id(c, "", 12, &patient, &schema, &error));
	CHECK_INT(schema.format, TK_FORMAT_AVRO);
	CHECK_STR(schema.text, "\"long\"");
	free(schema.text);
	CHECK(strncmp(r.request, "GET /schemas/ids/12 HTTP/1.1\r\n", 30) == 0);

	OK(tk_schema_by_id(c, ":.staging:", 12, &patient, &schema, &error));
	CHECK_INT(schema.id, 12);
	free(schema.text);
	CHECK(strstr(r.request, "GET /schemas/ids/12?subject=%3A.staging%3A HTTP/1.1\r\n") == r.request);

	/* The newest version of a subject must have an id. */
	CHECK_INT(tk_schema_latest(c, "s", &patient, &schema, &error), TK_KAFKA_RETRY);
	CHECK_STR(schema.text, NULL);
	r.reply = REPLY("200", "{\"subject\":\"s\",\"id\":5,\"version\":2,\"schemaType\":\"JSON\",\"schema\":\"{}\"}");
	OK(tk_schema_latest(c, "s", &patient, &schema, &error));
	CHECK_STR(schema.text, "{}");
	CHECK_INT(schema.id, 5);
	CHECK_INT(schema.format, TK_FORMAT_JSON_SCHEMA);
	free(schema.text);
	CHECK(strncmp(r.request, "GET /subjects/s/versions/latest HTTP/1.1\r\n", 42) == 0);
	r.reply = REPLY("200", "{\"schemaType\":\"PROTOBUF\",\"schema\":\"\"}");
	OK(tk_schema_by_id(c, "", 13, &patient, &schema, &error));
	CHECK_INT(schema.format, TK_FORMAT_PROTOBUF);
	free(schema.text);

	r.reply = REPLY("200", "[\"JSON\",\"AVRO\"]");
	OK(tk_schema_registry_ping(c, &patient, &error));
	r.reply = REPLY("200", "{\"compatibilityLevel\":\"BACKWARD\"}");
	CHECK_INT(tk_schema_registry_ping(c, &patient, &error), TK_KAFKA_RETRY);
	OK(tk_schema_registry_mode(c, &patient, mode, sizeof(mode), &error));
	CHECK_STR(mode, "BACKWARD");
	tk_schema_registry_destroy(c);
	stop_registry(&r);
}

static void
reasons_of_an_incompatible_schema_are_told(void)
{
	Registry	r;
	TkSchemaRegistry *c;
	TkKafkaError error;
	char		why[30];
	bool		compatible;

	start_registry(&r, NULL);
	c = client("http", r.port);
	r.reply = REPLY("200", "{\"is_compatible\":false,\"messages\":[\"no default: a\",17,\"type of b\"]}");
	OK(tk_schema_is_compatible(c, "s", TK_FORMAT_AVRO, "{}", &patient, &compatible, why, sizeof(why), &error));
	CHECK(!compatible);
	CHECK_STR(why, "no default: a; type of b");
	CHECK(strncmp(r.request, "POST /compatibility/subjects/s/versions/latest?verbose=true HTTP/1.1\r\n", 70) == 0);
	r.reply = REPLY("200", "{\"is_compatible\":false,\"messages\":[\"123456789012345678901234567\",\"x\",\"1234567890123456789\"]}");
	OK(tk_schema_is_compatible(c, "s", TK_FORMAT_AVRO, "{}", &patient, &compatible, why, sizeof(why), &error));
	CHECK_STR(why, "123456789012345678901234567");

	r.reply = REPLY("200", "{\"is_compatible\":false,\"reason\":\"b at /fields/1\"}");
	OK(tk_schema_is_compatible(c, "s", TK_FORMAT_AVRO, "{}", &patient, &compatible, why, sizeof(why), &error));
	CHECK_STR(why, "b at /fields/1");

	/* Older registries give no reasons. */
	r.reply = REPLY("200", "{\"is_compatible\":true}");
	OK(tk_schema_is_compatible(c, "s", TK_FORMAT_AVRO, "{}", &patient, &compatible, why, sizeof(why), &error));
	CHECK(compatible);
	CHECK_STR(why, "");
	tk_schema_registry_destroy(c);
	stop_registry(&r);
}

#define VERDICT(status, body, says) {REPLY(#status, body), TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, status, says}
#define REJECTED(status, body, cause, says) {REPLY(#status, body), TK_KAFKA_RETRY, TK_CAUSE_##cause, status, says}

static void
refusals_and_outages_are_told_apart(void)
{
	static const struct
	{
		const char *reply;
		TkKafkaStatus status;
		TkKafkaCause cause;
		int			code;
		const char *says;
	}			cases[] = {
		{REPLY("401", "{\"error_code\":401,\"message\":\"Unauthorized\"}"), TK_KAFKA_RETRY, TK_CAUSE_AUTHENTICATION, 401, "account"},
		/* verdicts of Confluent's registry, Karapace and Apicurio's */
		VERDICT(409, "{\"error_code\":409,\"message\":\"earlier\\nschema \\u00e9\"}", "earlier?schema ??"),
		VERDICT(409, "{\"error_code\":40901,\"message\":\"incompatible\"}", "incompatible"),
		VERDICT(409, "{\"error_code\":42203,\"message\":\"rule\"}", "rule"),
		VERDICT(422, "{\"error_code\":42201,\"message\":\"Invalid schema\"}", "Invalid schema"),
		VERDICT(422, "{\"error_code\":42208}", "http://localhost"),
		VERDICT(422, "{\"error_code\":42209,\"message\":\"too large\"}", "too large"),
		VERDICT(422, "{\"error_code\":0,\"message\":\"invalid Avro schema\"}", "invalid Avro schema"),

		/* the account, and the registry's mode */
		REJECTED(403, "{\"error_code\":40301,\"message\":\"may not\"}", AUTHORIZATION, "may not"),
		REJECTED(403, "<html>", AUTHORIZATION, "403"),
		REJECTED(404, "{\"error_code\":40401,\"message\":\"Subject not found\"}", AUTHORIZATION, "not found"),
		REJECTED(422, "{\"error_code\":42205,\"message\":\"read-only mode\"}", AUTHORIZATION, "read-only"),

		/* proxies, wrong paths and quotas */
		REJECTED(400, "The plain HTTP request was sent to HTTPS port", CONFIGURATION, "400"),
		REJECTED(404, "404 page not found", CONFIGURATION, "404"),
		REJECTED(404, "{\"error_code\":404,\"message\":\"HTTP 404 Not Found\"}", CONFIGURATION, "Not Found"),
		REJECTED(404, "{\"error_code\":0,\"message\":\"no resource\"}", CONFIGURATION, "no resource"),
		REJECTED(404, "{\"message\":\"no Route matched\"}", CONFIGURATION, "no Route"),
		REJECTED(405, "{\"error_code\":405}", CONFIGURATION, "405"),
		REJECTED(407, "", CONFIGURATION, "407"),
		REJECTED(409, "Conflict", CONFIGURATION, "409"),
		REJECTED(409, "{\"error_code\":0,\"message\":\"Maximum number\"}", CONFIGURATION, "Maximum"),
		REJECTED(413, "<html>", CONFIGURATION, "413"),
		REJECTED(415, "{\"error_code\":415}", CONFIGURATION, "415"),
		REJECTED(422, "<html>", CONFIGURATION, "http://localhost"),
		REJECTED(422, "{\"error_code\":\"42201\"}", CONFIGURATION, "422"),

		/* outages */
		{REPLY("500", "{\"error_code\":42201}"), TK_KAFKA_RETRY, TK_CAUSE_UNREACHABLE, 500, "500"},
		{REPLY("429", ""), TK_KAFKA_RETRY, TK_CAUSE_UNREACHABLE, 429, "429"},
		{REPLY("500", "{\"error_code\":50002,\"message\":\"timed out\"}"), TK_KAFKA_RETRY, TK_CAUSE_UNREACHABLE, 500, "timed out"},
		{REPLY("503", "{\"message\":[1]}"), TK_KAFKA_RETRY, TK_CAUSE_UNREACHABLE, 503, "503"},
		{"HTTP/1.1 302 x\r\nLocation: file:///etc/passwd\r\nConnection: close\r\n\r\n", TK_KAFKA_RETRY, TK_CAUSE_UNREACHABLE, 302, "302"},
		{REPLY("200", ""), TK_KAFKA_RETRY, TK_CAUSE_OTHER, 0, "does not answer"},
		{REPLY("200", "[]"), TK_KAFKA_RETRY, TK_CAUSE_OTHER, 0, "does not answer"},
		{REPLY("200", "{\"id\":"), TK_KAFKA_RETRY, TK_CAUSE_OTHER, 0, "does not answer"},
		{REPLY("200", "{\"id\":\"7\"}"), TK_KAFKA_RETRY, TK_CAUSE_OTHER, 0, "does not answer"},
		{REPLY("200", "{\"id\":0}"), TK_KAFKA_RETRY, TK_CAUSE_OTHER, 0, "does not answer"},
		{REPLY("200", "{\"id\":1e300}"), TK_KAFKA_RETRY, TK_CAUSE_OTHER, 0, "does not answer"},
		{"\x15\x03\x03 garbage", TK_KAFKA_RETRY, TK_CAUSE_UNREACHABLE, 0, "http://localhost"},
		{"", TK_KAFKA_RETRY, TK_CAUSE_UNREACHABLE, 0, "http://localhost"},
		{FLOOD, TK_KAFKA_RETRY, TK_CAUSE_OTHER, 0, "larger than"},
	};
	Registry	r;
	TkSchemaRegistry *c;
	TkKafkaError error;
	TkRegistered schema;
	size_t		i;

	start_registry(&r, NULL);
	c = client("http", r.port);
	for (i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
	{
		r.requests = 0;
		r.reply = cases[i].reply;
		CHECK_INT(tk_schema_register(c, "s", TK_FORMAT_AVRO, "{}", &patient, &schema, &error), cases[i].status);
		CHECK_INT(error.cause, cases[i].cause);
		CHECK_INT(error.code, cases[i].code);
		SAYS(cases[i].says);
		CHECK_INT(schema.id, 0);

		/* A conflict is asked about again, because it may have been another client's request. */
		CHECK_INT(r.requests, error.status == TK_KAFKA_FATAL && error.code == TK_REGISTRY_INCOMPATIBLE ? 2 : 1);
	}
	r.reply = REPLY("404", "{\"error_code\":40403,\"message\":\"Schema not found\"}");
	CHECK_INT(tk_schema_find(c, "s", TK_FORMAT_AVRO, "{}", &patient, &schema, &error), TK_KAFKA_FATAL);
	r.reply = REPLY("404", "404 page not found");
	CHECK_INT(tk_schema_find(c, "s", TK_FORMAT_AVRO, "{}", &patient, &schema, &error), TK_KAFKA_RETRY);
	tk_schema_registry_destroy(c);
	stop_registry(&r);
}

#define RULES(list, rule) "\"ruleSet\":{\"" list "\":[{\"name\":\"r\"," rule "}]}"
#define ENCRYPT_PII "\"type\":\"ENCRYPT\",\"kind\":\"TRANSFORM\",\"mode\":\"WRITEREAD\",\"tags\":[\"PII\"]"

static void
rules_that_change_values_are_found(void)
{
	static const struct
	{
		const char *members;
		TkRuleReach reach;
	}			cases[] = {
		{"\"ruleSet\":null", TK_RULE_NONE},
		{"\"ruleSet\":{\"domainRules\":7}", TK_RULE_NONE},
		{RULES("domainRules", ENCRYPT_PII) ",\"schema\":\"{\\\"confluent:tags\\\":[\\\"PII\\\"]}\"", TK_RULE_APPLIES},
		{RULES("domainRules", ENCRYPT_PII) ",\"metadata\":{\"tags\":{\"**.ssn\":[\"x\",\"PII\"]}}", TK_RULE_APPLIES},
		{RULES("domainRules", ENCRYPT_PII) ",\"references\":[{}]", TK_RULE_APPLIES},
		{RULES("domainRules", ENCRYPT_PII), TK_RULE_UNTAGGED},
		{RULES("domainRules", ENCRYPT_PII ",\"disabled\":true"), TK_RULE_NONE},
		{RULES("domainRules", "\"type\":\"ENCRYPT\""), TK_RULE_APPLIES},
		{RULES("encodingRules", "\"type\":\"ENCRYPT_PAYLOAD\",\"tags\":[\"PII\"]"), TK_RULE_APPLIES},
		{RULES("domainRules", "\"type\":\"CEL_FIELD\",\"mode\":\"WRITE\""), TK_RULE_APPLIES},
		{RULES("domainRules", "\"type\":\"CEL_FIELD\",\"tags\":[\"PII\"]"), TK_RULE_NONE},
		{RULES("domainRules", "\"type\":\"CEL_FIELD\",\"mode\":\"READ\""), TK_RULE_NONE},
		{RULES("domainRules", "\"type\":\"CEL\",\"kind\":\"CONDITION\""), TK_RULE_NONE},
		{RULES("migrationRules", "\"type\":\"JSONATA\""), TK_RULE_NONE},
		{"\"ruleSet\":{\"enableAt\":\"GATEWAY\",\"domainRules\":[{\"type\":\"ENCRYPT\"}]}", TK_RULE_NONE},
	};
	Registry	r;
	TkSchemaRegistry *c;
	TkKafkaError error;
	TkRegistered schema;
	char		reply[500];

	start_registry(&r, NULL);
	c = client("http", r.port);
	r.reply = reply;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
	{
		snprintf(reply, sizeof(reply), REPLY("200", "{\"id\":1,%s}"), cases[i].members);
		OK(tk_schema_find(c, "s", TK_FORMAT_AVRO, "{}", &patient, &schema, &error));
		CHECK_INT(schema.rule.reach, cases[i].reach);
		CHECK_STR(schema.rule.name, cases[i].reach != TK_RULE_NONE ? "r" : "");
	}
	tk_schema_registry_destroy(c);
	stop_registry(&r);
}

static void
tokens_are_fetched_and_renewed(void)
{
	Registry	r;
	Registry	provider;
	TkSchemaRegistry *c;
	TkKafkaError error;
	char		url[60];
	char		issuer[60];

	start_registry(&r, NULL);
	start_registry(&provider, NULL);
	snprintf(url, sizeof(url), "http://127.0.0.1:%d", r.port);
	snprintf(issuer, sizeof(issuer), "http://127.0.0.1:%d/token", provider.port);
	setenv("no_proxy", "127.0.0.1", 1); /* the provider is reached through the environment's proxy */
	c = create(&error, url, "bearer.auth.issuer.endpoint.url", issuer, "bearer.auth.client.id", "shop",
			   "bearer.auth.client.secret", "se:cret", "bearer.auth.scope", "a b",
			   "bearer.auth.logical.cluster", "lsrc-1", "bearer.auth.identity.pool.id", "pool-2", NULL);
	r.reply = REPLY("200", "[]");
	provider.reply = REPLY("200", "{\"access_token\":\"first\",\"expires_in\":0}");
	OK(tk_schema_registry_ping(c, &patient, &error));
	CHECK(strstr(provider.request, "\r\nAuthorization: Basic c2hvcDpzZTpjcmV0\r\n") != NULL);
	CHECK_STR(strstr(provider.request, "\r\n\r\n") + 4, "grant_type=client_credentials&scope=a%20b");
	CHECK(strstr(r.request, "\r\nAuthorization: Bearer first\r\n") != NULL);
	CHECK(strstr(r.request, "\r\ntarget-sr-cluster: lsrc-1\r\n") != NULL);
	CHECK(strstr(r.request, "\r\nConfluent-Identity-Pool-Id: pool-2\r\n") != NULL);

	/* A token that has expired is replaced, and a valid one is kept. */
	provider.reply = REPLY("200", "{\"access_token\":\"second\",\"expires_in\":3600}");
	OK(tk_schema_registry_ping(c, &patient, &error));
	OK(tk_schema_registry_ping(c, &patient, &error));
	CHECK(strstr(r.request, "\r\nAuthorization: Bearer second\r\n") != NULL);
	CHECK_INT(provider.requests, 2);

	/* One that the registry refuses is replaced once. */
	provider.reply = REPLY("200", "{\"access_token\":\"third\",\"expires_in\":3600}");
	r.reply = REPLY("401", "");
	CHECK_INT(tk_schema_registry_ping(c, &patient, &error), TK_KAFKA_RETRY);
	CHECK(strstr(r.request, "\r\nAuthorization: Bearer third\r\n") != NULL);
	CHECK_INT(provider.requests, 3);

	/* The provider's refusal is no verdict about a schema. */
	provider.reply = REPLY("400", "{\"error\":\"invalid_client\"}");
	CHECK_INT(tk_schema_registry_ping(c, &patient, &error), TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_AUTHENTICATION);
	SAYS("invalid_client");
	tk_schema_registry_destroy(c);
	unsetenv("no_proxy");

	CHECK(create(&error, url, "bearer.auth.client.id", "shop", NULL) == NULL);
	SAYS("are not both set");
	CHECK(create(&error, url, "bearer.auth.client.id", "shop", "bearer.auth.client.secret", "s", NULL) == NULL);
	SAYS("schema.registry.bearer.auth.issuer.endpoint.url");
	CHECK(create(&error, url, "bearer.auth.client.id", "shop", "bearer.auth.client.secret", "s",
				 "bearer.auth.token", "t", NULL) == NULL);
	SAYS("exclude each other");
	CHECK(create(&error, url, "bearer.auth.logical.cluster", "lsrc-1\r\nOther: header", NULL) == NULL);
	SAYS("line break");
	stop_registry(&provider);
	stop_registry(&r);
}

static void
nobody_waits_longer_than_he_wants(void)
{
	TkKafkaWait brief = {300, NULL};
	Registry	r;
	TkSchemaRegistry *c;
	TkKafkaError error;

	start_registry(&r, NULL);
	c = client("http", r.port);
	r.reply = SILENCE;
	CHECK_INT(tk_schema_registry_ping(c, &brief, &error), TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_TIMED_OUT);
	CHECK_INT(tk_schema_registry_ping(c, &interrupted, &error), TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_INTERRUPTED);

	/* The client can still be used. */
	r.reply = REPLY("200", "[]");
	OK(tk_schema_registry_ping(c, &patient, &error));
	tk_schema_registry_destroy(c);
	stop_registry(&r);
}

/* libcurl would wait for its lookups at the end of a request. */
static void
names_are_looked_up_here(void)
{
	static const char *const hosts[] = {"localhost", "LocalHost", "fqdn.example.", "127.0.0.1"};
	Registry	r;
	TkKafkaError error;
	char		url[60];
	size_t		i;

	start_registry(&r, NULL);
	r.reply = REPLY("200", "[]");
	for (i = 0; i < sizeof(hosts) / sizeof(hosts[0]); i++)
	{
		TkSchemaRegistry *c;

		snprintf(url, sizeof(url), "http://%s:%d", hosts[i], r.port);
		c = create(&error, url, NULL);
		names_looked_up = 0;
		OK(tk_schema_registry_ping(c, &patient, &error));
		CHECK_INT(names_looked_up, hosts[i][0] != '1');
		tk_schema_registry_destroy(c);
	}
	stop_registry(&r);
}

static int
count_hangs(void)
{
	int			n;

	pthread_mutex_lock(&hang_mutex);
	n = hangs;
	pthread_mutex_unlock(&hang_mutex);
	return n;
}

static void
a_lookup_that_hangs_is_left_behind(void)
{
	TkKafkaWait brief = {200, NULL};
	TkSchemaRegistry *c;
	TkKafkaError error;

	c = create(&error, "http://hang.example", NULL);
	CHECK_INT(tk_schema_registry_ping(c, &brief, &error), TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_TIMED_OUT);
	tk_schema_registry_destroy(c);
	CHECK(tk_kafka_threads_left());

	AWAIT(count_hangs() > 0);
	CHECK_INT(count_hangs(), 1);
	pthread_mutex_lock(&hang_mutex);
	let_go = true;
	pthread_cond_broadcast(&hang_over);
	pthread_mutex_unlock(&hang_mutex);
	AWAIT(!tk_kafka_threads_left());
	CHECK(!tk_kafka_threads_left());
}

static void
several_urls_are_tried_in_turn(void)
{
	Registry	dead;
	Registry	alive;
	TkSchemaRegistry *c;
	TkKafkaError error;
	TkKafkaStatus status = TK_KAFKA_RETRY;
	char		urls[200];

	start_registry(&dead, NULL);
	start_registry(&alive, NULL);
	dead.reply = REPLY("503", "");
	alive.reply = REPLY("200", "[]");
	snprintf(urls, sizeof(urls), "http://localhost:%d,http://127.0.0.1:%d,http://localhost:%d/v7/", closed_port(), dead.port,
			 alive.port);
	c = create(&error, urls, NULL);
	OK(tk_schema_registry_ping(c, &patient, &error));
	CHECK_INT(dead.requests, 1);
	CHECK(strncmp(alive.request, "GET /v7/schemas/types HTTP", 26) == 0);

	/* The one that has answered is asked first from now on. */
	OK(tk_schema_registry_ping(c, &patient, &error));
	CHECK_INT(dead.requests, 1);
	CHECK_INT(alive.requests, 2);
	tk_schema_registry_destroy(c);

	/* A registry that hangs leaves time for the others.  A new client begins with the first one. */
	dead.reply = SILENCE;
	WITH_MORE_TIME_UNTIL(status == TK_KAFKA_OK && dead.requests > 1)
	{
		c = create(&error, urls, NULL);
		status = tk_schema_registry_ping(c, &wait, &error);
		tk_schema_registry_destroy(c);
	}
	OK(status);
	CHECK(dead.requests > 1);
	stop_registry(&dead);
	stop_registry(&alive);
}

static void
credentials_are_sent_and_never_told(void)
{
	Registry	r;
	TkSchemaRegistry *c;
	TkKafkaError error;
	char		url[60];

	start_registry(&r, NULL);
	snprintf(url, sizeof(url), "http://127.0.0.1:%d", r.port);
	r.reply = REPLY("401", "");
	c = create(&error, url, "basic.auth.user.info", "shop:se:cret", NULL);
	CHECK_INT(tk_schema_registry_ping(c, &patient, &error), TK_KAFKA_RETRY);
	CHECK(strstr(r.request, "\r\nAuthorization: Basic c2hvcDpzZTpjcmV0\r\n") != NULL);
	CHECK(strstr(error.message, "cret") == NULL);
	tk_schema_registry_destroy(c);

	c = create(&error, url, "bearer.auth.token", "t0ken", NULL);
	CHECK_INT(tk_schema_registry_ping(c, &patient, &error), TK_KAFKA_RETRY);
	CHECK(strstr(r.request, "\r\nAuthorization: Bearer t0ken\r\n") != NULL);
	CHECK(strstr(error.message, "t0ken") == NULL);
	tk_schema_registry_destroy(c);
	stop_registry(&r);
}

/* Runs openssl, and returns the file that it has written. */
static char *
make_pem(const char *dir, const char *name, const char *arguments)
{
	char		command[500];
	char		path[200];
	char	   *pem = calloc(1, 8192);
	FILE	   *file;

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	snprintf(command, sizeof(command), "openssl %s -out %s 2>/dev/null", arguments, path);
	CHECK_INT(system(command), 0);
	file = fopen(path, "r");
	CHECK(file != NULL && fread(pem, 1, 8191, file) > 0);
	fclose(file);
	return pem;
}

static void
certificates_are_verified(void)
{
	char		dir[] = "/tmp/tk-registry-XXXXXX";
	char		path[100];
	char		arguments[400];
	char		url[60];
	SSL_CTX    *tls = SSL_CTX_new(TLS_server_method());
	char	   *key;
	char	   *ca;
	char	   *locked;
	char	   *other;
	Registry	r;
	TkSchemaRegistry *c;
	TkKafkaError error;

	CHECK(mkdtemp(dir) != NULL);
	snprintf(path, sizeof(path), "%s/key", dir);
	key = make_pem(dir, "key", "ecparam -name prime256v1 -genkey -noout");
	snprintf(arguments, sizeof(arguments), "pkcs8 -topk8 -in %s -passout pass:secret", path);
	locked = make_pem(dir, "locked", arguments);
	snprintf(arguments, sizeof(arguments), "req -x509 -days 2 -key %s -subj /CN=other", path);
	other = make_pem(dir, "other", arguments);
	snprintf(arguments, sizeof(arguments), "req -x509 -days 2 -key %s -subj /CN=ca -addext subjectAltName=DNS:localhost", path);
	ca = make_pem(dir, "ca", arguments);
	CHECK_INT(SSL_CTX_use_PrivateKey_file(tls, path, SSL_FILETYPE_PEM), 1);
	snprintf(path, sizeof(path), "%s/ca", dir);
	CHECK_INT(SSL_CTX_use_certificate_file(tls, path, SSL_FILETYPE_PEM), 1);
	CHECK_INT(SSL_CTX_load_verify_locations(tls, path, NULL), 1);
	start_registry(&r, tls);
	r.reply = REPLY("200", "[]");
	snprintf(url, sizeof(url), "https://localhost:%d", r.port);

	/* the system's authorities, another one, and the right one as a text and as a file */
	c = create(&error, url, NULL);
	CHECK_INT(tk_schema_registry_ping(c, &patient, &error), TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_AUTHENTICATION);
	SAYS("certificate");
	tk_schema_registry_destroy(c);
	c = create(&error, url, "ssl.ca.pem", other, NULL);
	CHECK_INT(tk_schema_registry_ping(c, &patient, &error), TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_AUTHENTICATION);
	tk_schema_registry_destroy(c);
	c = create(&error, url, "ssl.ca.pem", ca, NULL);
	OK(tk_schema_registry_ping(c, &patient, &error));
	tk_schema_registry_destroy(c);
	c = create(&error, url, "ssl.ca.location", path, NULL);
	OK(tk_schema_registry_ping(c, &patient, &error));
	tk_schema_registry_destroy(c);

	/* The certificate is for another name. */
	snprintf(url, sizeof(url), "https://127.0.0.1:%d", r.port);
	c = create(&error, url, "ssl.ca.pem", ca, NULL);
	CHECK_INT(tk_schema_registry_ping(c, &patient, &error), TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_AUTHENTICATION);
	tk_schema_registry_destroy(c);

	/* The registry wants a certificate from the client.  Nobody is asked for the password of its key. */
	snprintf(url, sizeof(url), "https://localhost:%d", r.port);
	SSL_CTX_set_verify(tls, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
	c = create(&error, url, "ssl.ca.pem", ca, NULL);
	CHECK_INT(tk_schema_registry_ping(c, &patient, &error), TK_KAFKA_RETRY);
	tk_schema_registry_destroy(c);
	c = create(&error, url, "ssl.ca.pem", ca, "ssl.certificate.pem", ca, "ssl.key.pem", locked, NULL);
	CHECK_INT(tk_schema_registry_ping(c, &patient, &error), TK_KAFKA_RETRY);
	CHECK_INT(error.cause, TK_CAUSE_AUTHENTICATION);
	tk_schema_registry_destroy(c);
	c = create(&error, url, "ssl.ca.pem", ca, "ssl.certificate.pem", ca, "ssl.key.pem", locked, "ssl.key.password", "secret", NULL);
	OK(tk_schema_registry_ping(c, &patient, &error));
	tk_schema_registry_destroy(c);

	stop_registry(&r);
	SSL_CTX_free(tls);
	snprintf(path, sizeof(path), "rm -r %s", dir);
	CHECK_INT(system(path), 0);
	free(key);
	free(locked);
	free(other);
	free(ca);
}

int
main(void)
{
	char		proxy[60];
	TkKafkaError error;

	signal(SIGPIPE, SIG_IGN);	/* as in PostgreSQL's processes */

	/* libcurl must not use a proxy that the server's environment happens to name. */
	snprintf(proxy, sizeof(proxy), "http://127.0.0.1:%d", closed_port());
	setenv("http_proxy", proxy, 1);
	setenv("ALL_PROXY", proxy, 1);

	urls_are_checked();
	CHECK(create(&error, "", NULL) == NULL);
	CHECK_INT(error.cause, TK_CAUSE_CONFIGURATION);
	schemas_are_found_and_registered();
	schemas_are_read();
	reasons_of_an_incompatible_schema_are_told();
	refusals_and_outages_are_told_apart();
	rules_that_change_values_are_found();
	tokens_are_fetched_and_renewed();
	nobody_waits_longer_than_he_wants();
	names_are_looked_up_here();
	several_urls_are_tried_in_turn();
	credentials_are_sent_and_never_told();
	certificates_are_verified();
	a_lookup_that_hangs_is_left_behind();
	return unit_done();
}
