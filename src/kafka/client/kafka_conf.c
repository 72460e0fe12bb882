/*
 * kafka_conf.c
 *	  librdkafka's properties: who may set which, and how they are set.
 *
 * The list below allows properties by name and has every property of
 * librdkafka 2.0.2 to 2.16, and a few that are ours.  A name that isn't in the
 * list is UNKNOWN and refused, whatever a newer library would do with it.
 *
 * The class of a property depends on what it can do:
 *	  SUPERUSER	can reach a file, a program, a library, or another host in the
 *				network of the database server
 *	  SECRET	must not be shown; allowed only in user mappings, whose options
 *				PostgreSQL hides
 *	  RESERVED	the extension sets it, because exactly-once delivery depends on it
 *	  SERVER	all others; the server's owner may set them
 */
#include <librdkafka/rdkafka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "kafka/auth/aws_token.h"
#include "kafka/client/kafka_conf.h"
#include "kafka/http.h"

/* Who gets a property.  librdkafka logs a warning about a property for the other kind of handle. */
enum
{
	FOR_BOTH,
	FOR_PRODUCER,
	FOR_US						/* librdkafka doesn't know it */
};

typedef struct Property
{
	const char *name;
	TkPropertyClass class;
	int			user;
	TkNumberKind number;
} Property;

#define SERVER(name)		{name, TK_PROPERTY_SERVER, FOR_BOTH, TK_NUMBER_NONE}
#define PRODUCER(name)		{name, TK_PROPERTY_SERVER, FOR_PRODUCER, TK_NUMBER_NONE}
#define SECRET(name)		{name, TK_PROPERTY_SECRET, FOR_BOTH, TK_NUMBER_NONE}
#define SUPERUSER(name)		{name, TK_PROPERTY_SUPERUSER, FOR_BOTH, TK_NUMBER_NONE}
#define RESERVED(name)		{name, TK_PROPERTY_RESERVED, FOR_BOTH, TK_NUMBER_NONE}
#define OURS(name, class)	{name, class, FOR_US, TK_NUMBER_NONE}
#define SERVER_NUMBER(name, kind)		{name, TK_PROPERTY_SERVER, FOR_BOTH, TK_NUMBER_##kind}
#define PRODUCER_NUMBER(name, kind)		{name, TK_PROPERTY_SERVER, FOR_PRODUCER, TK_NUMBER_##kind}
#define SUPERUSER_NUMBER(name, kind)	{name, TK_PROPERTY_SUPERUSER, FOR_BOTH, TK_NUMBER_##kind}

static const Property properties[] = {
	/* where the brokers are, and how to connect to them */
	SERVER("bootstrap.servers"),
	SERVER("metadata.broker.list"),
	SERVER("client.id"),
	SERVER("client.rack"),
	SERVER("client.dns.lookup"),
	SERVER("security.protocol"),
	SERVER_NUMBER("message.max.bytes", BYTES),
	SERVER_NUMBER("message.copy.max.bytes", BYTES),
	SERVER_NUMBER("receive.message.max.bytes", BYTES),
	SERVER_NUMBER("metadata.max.age.ms", MS),
	SERVER("metadata.recovery.strategy"),
	SERVER_NUMBER("metadata.recovery.rebootstrap.trigger.ms", MS),
	SERVER_NUMBER("topic.metadata.refresh.interval.ms", MS),
	SERVER_NUMBER("topic.metadata.refresh.fast.interval.ms", MS),
	SERVER_NUMBER("topic.metadata.refresh.fast.cnt", COUNT),
	SERVER("topic.metadata.refresh.sparse"),
	SERVER_NUMBER("topic.metadata.propagation.max.ms", MS),
	SERVER_NUMBER("socket.timeout.ms", MS),
	SERVER_NUMBER("socket.blocking.max.ms", MS),
	SERVER_NUMBER("socket.send.buffer.bytes", BYTES),
	SERVER_NUMBER("socket.receive.buffer.bytes", BYTES),
	SERVER("socket.keepalive.enable"),
	SERVER("socket.nagle.disable"),
	SERVER_NUMBER("socket.max.fails", COUNT),
	SERVER_NUMBER("socket.connection.setup.timeout.ms", MS),
	SERVER_NUMBER("connections.max.idle.ms", MS),
	SERVER_NUMBER("broker.address.ttl", MS),
	SERVER("broker.address.family"),
	SERVER_NUMBER("reconnect.backoff.jitter.ms", MS),
	SERVER_NUMBER("reconnect.backoff.ms", MS),
	SERVER_NUMBER("reconnect.backoff.max.ms", MS),
	SERVER("log.connection.close"),
	SERVER_NUMBER("api.version.request.timeout.ms", MS),
	SERVER("enable.metrics.push"),

	/* batching */
	PRODUCER_NUMBER("queue.buffering.max.messages", COUNT),
	PRODUCER_NUMBER("queue.buffering.max.kbytes", KILOBYTES),
	PRODUCER_NUMBER("queue.buffering.max.ms", FRACTIONAL_MS),
	PRODUCER_NUMBER("linger.ms", FRACTIONAL_MS),
	PRODUCER("compression.codec"),
	PRODUCER("compression.type"),
	PRODUCER_NUMBER("compression.level", COUNT),
	PRODUCER_NUMBER("batch.num.messages", COUNT),
	PRODUCER_NUMBER("batch.size", BYTES),
	PRODUCER_NUMBER("sticky.partitioning.linger.ms", MS),
	PRODUCER_NUMBER("request.timeout.ms", MS),

	/* TLS: public texts, and rules */
	SERVER("ssl.cipher.suites"),
	SERVER("ssl.curves.list"),
	SERVER("ssl.sigalgs.list"),
	SERVER("ssl.certificate.pem"),
	SERVER("ssl.ca.pem"),
	SERVER("https.ca.pem"),
	SERVER("enable.ssl.certificate.verification"),
	SERVER("ssl.endpoint.identification.algorithm"),

	/* SASL: properties that name no file, program or host */
	SERVER("sasl.mechanism"),
	SERVER("sasl.mechanisms"),
	SERVER("sasl.oauthbearer.method"),
	SERVER("sasl.oauthbearer.scope"),
	SERVER("sasl.oauthbearer.extensions"),
	SERVER("sasl.oauthbearer.grant.type"),
	SERVER("sasl.oauthbearer.assertion.algorithm"),
	SERVER("sasl.oauthbearer.assertion.claim.aud"),
	SERVER_NUMBER("sasl.oauthbearer.assertion.claim.exp.seconds", SECONDS),
	SERVER("sasl.oauthbearer.assertion.claim.iss"),
	SERVER("sasl.oauthbearer.assertion.claim.jti.include"),
	SERVER_NUMBER("sasl.oauthbearer.assertion.claim.nbf.seconds", SECONDS),
	SERVER("sasl.oauthbearer.assertion.claim.sub"),
	SERVER("sasl.oauthbearer.sub.claim.name"),

	/* Amazon MSK with IAM (aws_iam.c) */
	OURS("aws.region", TK_PROPERTY_SERVER),
	OURS("aws.credentials", TK_PROPERTY_SUPERUSER), /* the server may use the role of its machine */
	OURS("aws.access.key.id", TK_PROPERTY_SECRET),
	OURS("aws.secret.access.key", TK_PROPERTY_SECRET),
	OURS("aws.session.token", TK_PROPERTY_SECRET),

	/* the schema registry (schema_registry.c), with the names that Confluent's clients use */
	OURS("schema.registry.url", TK_PROPERTY_SERVER),
	OURS("schema.registry.ssl.ca.pem", TK_PROPERTY_SERVER),
	OURS("schema.registry.ssl.certificate.pem", TK_PROPERTY_SERVER),
	OURS("schema.registry.basic.auth.user.info", TK_PROPERTY_SECRET),
	OURS("schema.registry.bearer.auth.token", TK_PROPERTY_SECRET),
	OURS("schema.registry.bearer.auth.issuer.endpoint.url", TK_PROPERTY_SUPERUSER), /* gets the client's secret */
	OURS("schema.registry.bearer.auth.client.id", TK_PROPERTY_SECRET),
	OURS("schema.registry.bearer.auth.client.secret", TK_PROPERTY_SECRET),
	OURS("schema.registry.bearer.auth.scope", TK_PROPERTY_SERVER),
	OURS("schema.registry.bearer.auth.logical.cluster", TK_PROPERTY_SERVER),
	OURS("schema.registry.bearer.auth.identity.pool.id", TK_PROPERTY_SERVER),
	OURS("schema.registry.ssl.key.pem", TK_PROPERTY_SECRET),
	OURS("schema.registry.ssl.key.password", TK_PROPERTY_SECRET),
	OURS("schema.registry.ssl.ca.location", TK_PROPERTY_SUPERUSER),
	OURS("schema.registry.ssl.certificate.location", TK_PROPERTY_SUPERUSER),
	OURS("schema.registry.ssl.key.location", TK_PROPERTY_SUPERUSER),

	SECRET("sasl.username"),
	SECRET("sasl.password"),
	SECRET("sasl.oauthbearer.client.id"),
	SECRET("sasl.oauthbearer.client.secret"),
	SECRET("sasl.oauthbearer.client.credentials.client.id"),
	SECRET("sasl.oauthbearer.client.credentials.client.secret"),
	SECRET("sasl.oauthbearer.assertion.private.key.passphrase"),
	SECRET("sasl.oauthbearer.assertion.private.key.pem"),
	SECRET("ssl.key.password"),
	SECRET("ssl.key.pem"),
	SECRET("ssl.keystore.password"),

	/* files and libraries */
	SUPERUSER("ssl.key.location"),
	SUPERUSER("ssl.certificate.location"),
	SUPERUSER("ssl.ca.location"),
	SUPERUSER("ssl.ca.certificate.stores"),
	SUPERUSER("ssl.crl.location"),
	SUPERUSER("ssl.keystore.location"),
	SUPERUSER("ssl.providers"),
	SUPERUSER("ssl.engine.location"),
	SUPERUSER("ssl.engine.id"),
	SUPERUSER("https.ca.location"),
	SUPERUSER("sasl.oauthbearer.assertion.private.key.file"),
	SUPERUSER("sasl.oauthbearer.assertion.file"),
	SUPERUSER("sasl.oauthbearer.assertion.jwt.template.file"),
	/* a shell command, and values that are inserted into it */
	SUPERUSER("sasl.kerberos.kinit.cmd"),
	SUPERUSER("sasl.kerberos.keytab"),
	SUPERUSER("sasl.kerberos.principal"),
	SUPERUSER("sasl.kerberos.service.name"),
	SUPERUSER_NUMBER("sasl.kerberos.min.time.before.relogin", MS),
	/* the database server sends HTTP requests to the address in these */
	SUPERUSER("sasl.oauthbearer.token.endpoint.url"),
	SUPERUSER("sasl.oauthbearer.config"),
	SUPERUSER("sasl.oauthbearer.metadata.authentication.type"),
	SUPERUSER("enable.sasl.oauthbearer.unsecure.jwt"),
	/* can fill the server's log */
	SUPERUSER("debug"),

	/* needed for exactly-once delivery in order */
	RESERVED("transactional.id"),
	RESERVED("retry.backoff.ms"),	/* the extension must know when librdkafka repeats an EndTxn */
	RESERVED("retry.backoff.max.ms"),
	RESERVED("transaction.timeout.ms"),
	RESERVED("enable.idempotence"),
	RESERVED("enable.gapless.guarantee"),
	RESERVED("acks"),
	RESERVED("request.required.acks"),
	RESERVED("max.in.flight"),
	RESERVED("max.in.flight.requests.per.connection"),
	RESERVED("retries"),
	RESERVED("message.send.max.retries"),
	RESERVED("message.timeout.ms"),
	RESERVED("delivery.timeout.ms"),
	RESERVED("queuing.strategy"),
	RESERVED("queue.buffering.backpressure.threshold"),
	RESERVED("partitioner"),
	RESERVED("partitioner_cb"),
	RESERVED("msg_order_cmp"),
	RESERVED("produce.offset.report"),
	RESERVED("delivery.report.only.error"),
	RESERVED("allow.auto.create.topics"),
	RESERVED("topic.blacklist"),

	/* how librdkafka runs within the worker: callbacks, logs, signals, foreign code */
	RESERVED("builtin.features"),
	RESERVED("client.software.name"),
	RESERVED("client.software.version"),
	RESERVED("metadata.request.timeout.ms"),
	RESERVED("enable.sparse.connections"),
	RESERVED("api.version.request"),
	RESERVED("api.version.fallback.ms"),
	RESERVED("broker.version.fallback"),
	RESERVED("statistics.interval.ms"),
	RESERVED("enabled_events"),
	RESERVED("enable_sasl_queue"),
	RESERVED("error_cb"),
	RESERVED("throttle_cb"),
	RESERVED("stats_cb"),
	RESERVED("log_cb"),
	RESERVED("log_level"),
	RESERVED("log.queue"),
	RESERVED("log.thread.name"),
	RESERVED("enable.random.seed"),
	RESERVED("background_event_cb"),
	RESERVED("socket_cb"),
	RESERVED("connect_cb"),
	RESERVED("closesocket_cb"),
	RESERVED("open_cb"),
	RESERVED("resolve_cb"),
	RESERVED("opaque"),
	RESERVED("default_topic_conf"),
	RESERVED("internal.termination.signal"),
	RESERVED("dr_cb"),
	RESERVED("dr_msg_cb"),
	RESERVED("ssl_key"),
	RESERVED("ssl_certificate"),
	RESERVED("ssl_ca"),
	RESERVED("ssl_engine_callback_data"),
	RESERVED("ssl.certificate.verify_cb"),
	RESERVED("oauthbearer_token_refresh_cb"),
	RESERVED("plugin.library.paths"),
	RESERVED("interceptors"),
	RESERVED("test.mock.num.brokers"),
	RESERVED("test.mock.broker.rtt"),
	RESERVED("ut_handle_ProduceResponse"),

	/* consumers: they read the progress topic, and the topics that are verified */
	RESERVED("group.id"),
	RESERVED("group.instance.id"),
	RESERVED("group.protocol"),
	RESERVED("group.protocol.type"),
	RESERVED("group.remote.assignor"),
	RESERVED("partition.assignment.strategy"),
	RESERVED("session.timeout.ms"),
	RESERVED("heartbeat.interval.ms"),
	RESERVED("coordinator.query.interval.ms"),
	RESERVED("max.poll.interval.ms"),
	RESERVED("max.poll.records"),
	RESERVED("share.acknowledgement.mode"),
	RESERVED("enable.auto.commit"),
	RESERVED("auto.commit.enable"),
	RESERVED("auto.commit.interval.ms"),
	RESERVED("enable.auto.offset.store"),
	RESERVED("auto.offset.reset"),
	RESERVED("offset.store.method"),
	RESERVED("offset.store.path"),
	RESERVED("offset.store.sync.interval.ms"),
	RESERVED("offset_commit_cb"),
	RESERVED("rebalance_cb"),
	RESERVED("consume_cb"),
	RESERVED("consume.callback.max.messages"),
	RESERVED("queued.min.messages"),
	RESERVED("queued.max.messages.kbytes"),
	RESERVED("fetch.wait.max.ms"),
	RESERVED("fetch.queue.backoff.ms"),
	RESERVED("fetch.message.max.bytes"),
	RESERVED("max.partition.fetch.bytes"),
	RESERVED("fetch.max.bytes"),
	RESERVED("fetch.min.bytes"),
	RESERVED("fetch.error.backoff.ms"),
	RESERVED("isolation.level"),
	RESERVED("enable.partition.eof"),
	RESERVED("check.crcs"),
};

#define NPROPERTIES ((int) (sizeof(properties) / sizeof(properties[0])))

static const Property *
find_property(const char *name)
{
	int			i;

	for (i = 0; i < NPROPERTIES; i++)
		if (strcmp(properties[i].name, name) == 0)
			return &properties[i];
	return NULL;
}

TkPropertyClass
tk_kafka_property_class(const char *name)
{
	const Property *property = find_property(name);

	return property ? property->class : TK_PROPERTY_UNKNOWN;
}

TkNumberKind
tk_kafka_property_number(const char *name)
{
	const Property *property = find_property(name);

	return property ? property->number : TK_NUMBER_NONE;
}

/*
 * The longest values of properties.  librdkafka copies user names and
 * passwords to the stacks of its threads, and the password of a key into a
 * buffer of OpenSSL with 1024 bytes, whose size it doesn't check (2.0.2).  A
 * longer value could crash the process, and so the whole server.
 */
#define VALUE_MAX_LEN		(16 * 1024)
#define PEM_MAX_LEN			(1024 * 1024)
#define KEY_PASSWORD_MAX_LEN 1023

size_t
tk_kafka_property_max(const char *name)
{
	size_t		len = strlen(name);

	if (strcmp(name, "ssl.key.password") == 0)
		return KEY_PASSWORD_MAX_LEN;
	return len > 4 && strcmp(name + len - 4, ".pem") == 0 ? PEM_MAX_LEN : VALUE_MAX_LEN;
}

#define NAME_MAX_LEN 64

/* Returns the Levenshtein distance between two names, which must not be longer than NAME_MAX_LEN. */
static int
edit_distance(const char *a, const char *b)
{
	int			row[NAME_MAX_LEN + 1];
	int			blen = (int) strlen(b);
	int			i,
				j;

	for (j = 0; j <= blen; j++)
		row[j] = j;
	for (i = 1; a[i - 1] != '\0'; i++)
	{
		int			diagonal = row[0];

		row[0] = i;
		for (j = 1; j <= blen; j++)
		{
			int			best = diagonal + (a[i - 1] != b[j - 1]);

			diagonal = row[j];
			if (row[j] + 1 < best)
				best = row[j] + 1;
			if (row[j - 1] + 1 < best)
				best = row[j - 1] + 1;
			row[j] = best;
		}
	}
	return row[blen];
}

const char *
tk_kafka_property_closest(const char *name)
{
	const char *closest = NULL;
	size_t		len = strlen(name);
	int			limit = len < 9 ? 2 : 3;	/* more differences are no typing error, but another property */
	int			i;

	if (len == 0 || len > NAME_MAX_LEN)
		return NULL;
	for (i = 0; i < NPROPERTIES; i++)
	{
		int			distance;

		if (properties[i].class == TK_PROPERTY_RESERVED || strlen(properties[i].name) > NAME_MAX_LEN)
			continue;
		distance = edit_distance(name, properties[i].name);
		if (distance <= limit)
		{
			limit = distance - 1;
			closest = properties[i].name;
		}
	}
	return closest;
}

/* Has the text the form of a bearer token (RFC 6750)? */
static bool
is_token(const char *text)
{
	return text[strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~+/=")] == '\0';
}

/* Checks the value of a property that librdkafka doesn't know. */
static bool
check_ours(const char *name, const char *value, char *why, size_t size)
{
	const char *problem = NULL;

	if (strcmp(name, "aws.region") == 0 && !tk_aws_region_valid(value))
		problem = "A region has a name such as eu-central-1.";
	else if (strcmp(name, "aws.credentials") == 0 && strcmp(value, "environment") != 0)
		problem = "The only value is \"environment\".";
	else if (strcmp(name, "schema.registry.url") == 0)
		return tk_urls_check(value, why, size);
	else if (strcmp(name, "schema.registry.bearer.auth.token") == 0 && !is_token(value))
		problem = "A token has only letters, digits and -._~+/=.";	/* a line break would begin another header */
	else if ((strcmp(name, "schema.registry.bearer.auth.logical.cluster") == 0 ||
			  strcmp(name, "schema.registry.bearer.auth.identity.pool.id") == 0) &&
			 value[strspn(value, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._,")] != '\0')
		problem = "An id has only letters, digits and -._, such as lsrc-a1b2c3 or pool-a1b2.";
	if (problem)
		snprintf(why, size, "%s", problem);
	return problem == NULL;
}

bool
tk_kafka_property_check(const char *name, const char *value, char *why, size_t size)
{
	const Property *property = find_property(name);
	rd_kafka_conf_t *conf;
	TkKafkaError error;
	bool		ok;

	/*
	 * Don't pass a reserved property to librdkafka: setting plugin.library.paths would load the library at once.
	 */
	if (property && property->class == TK_PROPERTY_RESERVED)
	{
		snprintf(why, size, "property \"%s\" is set by the extension", name);
		return false;
	}
	if (property && property->user == FOR_US)
		return check_ours(name, value, why, size);
	conf = rd_kafka_conf_new();
	ok = tk_conf_set(conf, name, value, &error);
	if (!ok)
		snprintf(why, size, "librdkafka says: %s", error.message);
	rd_kafka_conf_destroy(conf);
	return ok;
}

bool
tk_conf_is_mechanism(const char *name)
{
	return strcmp(name, "sasl.mechanism") == 0 || strcmp(name, "sasl.mechanisms") == 0;
}

/* Tells whether versions of librdkafka that don't know a property behave as this value asks. */
static bool
is_old_behaviour(const char *name, const char *value)
{
	static const TkKafkaProperty behaviours[] = {
		{"client.dns.lookup", "use_all_dns_ips"},
		{"enable.metrics.push", "false"},
		{"metadata.recovery.strategy", "none"},
	};

	for (size_t i = 0; i < sizeof(behaviours) / sizeof(behaviours[0]); i++)
		if (strcmp(name, behaviours[i].name) == 0 && strcasecmp(value, behaviours[i].value) == 0)
			return true;
	return false;
}

/* Sets a property.  librdkafka's error message can contain the value, so a secret gets a message of our own. */
bool
tk_conf_set(rd_kafka_conf_t *conf, const char *name, const char *value, TkKafkaError *error)
{
	char		why[400] = "";
	rd_kafka_conf_res_t result;

	if (strlen(value) > tk_kafka_property_max(name))
	{
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, RD_KAFKA_RESP_ERR__INVALID_ARG,
				"the value of property \"%s\" is longer than %zu bytes", name, tk_kafka_property_max(name));
		return false;
	}
	if (tk_conf_is_mechanism(name) && strcmp(value, TK_MSK_IAM) == 0)
		value = "OAUTHBEARER";
	result = rd_kafka_conf_set(conf, name, value, why, sizeof(why));
	if (result == RD_KAFKA_CONF_OK || (result == RD_KAFKA_CONF_UNKNOWN && is_old_behaviour(name, value)))
		return true;
	if (tk_kafka_property_class(name) == TK_PROPERTY_SECRET)
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, RD_KAFKA_RESP_ERR__INVALID_ARG,
				"librdkafka refuses the value of property \"%s\"", name);
	else if (strstr(why, name) != NULL)
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, RD_KAFKA_RESP_ERR__INVALID_ARG, "%s", why);
	else						/* the message names an alias of the property */
		tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, RD_KAFKA_RESP_ERR__INVALID_ARG,
				"property \"%s\": %s", name, why);
	return false;
}

bool
tk_conf_set_int(rd_kafka_conf_t *conf, const char *name, int value, TkKafkaError *error)
{
	char		text[16];

	snprintf(text, sizeof(text), "%d", value);
	return tk_conf_set(conf, name, text, error);
}

char *
tk_conf_get(const rd_kafka_conf_t *conf, const char *name)
{
	size_t		size = 0;
	char	   *value;

	if (rd_kafka_conf_get(conf, name, NULL, &size) != RD_KAFKA_CONF_OK || size <= 1)
		return NULL;
	value = malloc(size);
	if (value && rd_kafka_conf_get(conf, name, value, &size) != RD_KAFKA_CONF_OK)
	{
		free(value);
		value = NULL;
	}
	return value;
}

const char *
tk_conf_value(const TkKafkaConf *user, const char *name)
{
	int			i;

	for (i = 0; i < user->nproperties; i++)
		if (strcmp(user->properties[i].name, name) == 0)
			return user->properties[i].value;
	return NULL;
}

bool
tk_conf_has(const TkKafkaConf *user, const char *name)
{
	return tk_conf_value(user, name) != NULL;
}

const char *
tk_conf_codec(const TkKafkaConf *user)
{
	return tk_conf_value(user, tk_conf_has(user, "compression.type") ? "compression.type" : "compression.codec");
}

bool
tk_conf_compresses(const TkKafkaConf *user)
{
	return tk_conf_codec(user) == NULL || strcasecmp(tk_conf_codec(user), "none") != 0;
}

bool
tk_conf_uses_iam(const TkKafkaConf *user)
{
	bool		uses = false;
	int			i;

	/* librdkafka uses the last value if the property is set by both of its names. */
	for (i = 0; i < user->nproperties; i++)
		if (tk_conf_is_mechanism(user->properties[i].name))
			uses = strcmp(user->properties[i].value, TK_MSK_IAM) == 0;
	return uses;
}

bool
tk_conf_defaults(rd_kafka_conf_t *conf, const TkDefault *defaults, int n, const TkKafkaConf *user,
				 TkKafkaError *error)
{
	int			i;

	for (i = 0; i < n; i++)
	{
		if (tk_conf_has(user, defaults[i].name) || (defaults[i].unless && tk_conf_has(user, defaults[i].unless)))
			continue;
		if (!tk_conf_set(conf, defaults[i].name, defaults[i].value, error))
			return false;
	}
	return true;
}

/*
 * Sets the user's properties.  The validator has refused forbidden ones when
 * they were stored, but they may have been stored before the list above was
 * changed.  So check them again.
 */
bool
tk_conf_user(rd_kafka_conf_t *conf, const TkKafkaConf *user, bool for_consumer, TkKafkaError *error)
{
	int			i;

	/* Amazon MSK has IAM only with TLS. */
	if (tk_conf_uses_iam(user) && !tk_conf_set(conf, "security.protocol", "sasl_ssl", error))
		return false;
	for (i = 0; i < user->nproperties; i++)
	{
		const char *name = user->properties[i].name;
		const Property *property = find_property(name);
		TkPropertyClass class = property ? property->class : TK_PROPERTY_UNKNOWN;

		if (class == TK_PROPERTY_UNKNOWN || class == TK_PROPERTY_RESERVED)
		{
			tk_fail(error, TK_KAFKA_FATAL, TK_CAUSE_CONFIGURATION, RD_KAFKA_RESP_ERR__INVALID_ARG,
					"property \"%s\" %s", name,
					class == TK_PROPERTY_UNKNOWN ? "is unknown" : "is set by the extension");
			return false;
		}
		if (property->user == FOR_US || (for_consumer && property->user == FOR_PRODUCER))
			continue;
		if (!tk_conf_set(conf, name, user->properties[i].value, error))
			return false;
	}
	return true;
}
