/*
 * properties.c
 *	  Makes properties for Kafka's clients of the options of servers and user mappings.
 *
 * librdkafka, our own connections and the worker all read the properties.  So
 * that they agree, each value gets one spelling here, before any of them sees it.
 */
#include "postgres.h"

#include <limits.h>

#include "commands/defrem.h"
#include "foreign/foreign.h"
#include "utils/formatting.h"
#include "utils/guc.h"

#include "options/options.h"
#include "options/properties.h"

#define WHITESPACE " \t\r\n"

bool
tk_is_property(const char *name)
{
	return strcmp(name, TK_ALLOWED_TOPICS) != 0 && strcmp(name, TK_MASK_KEY) != 0;
}

/*
 * Reads a value exactly as librdkafka does: it ignores what follows the digits,
 * and the bits that don't fit into an int.  Returns false if the property or
 * the value is no number.
 */
static bool
read_number(const char *name, const char *value, TkNumber *number)
{
	static const int units[] = {
		[TK_NUMBER_COUNT] = 0,
		[TK_NUMBER_BYTES] = GUC_UNIT_BYTE,
		[TK_NUMBER_KILOBYTES] = GUC_UNIT_KB,
		[TK_NUMBER_MS] = GUC_UNIT_MS,
		[TK_NUMBER_FRACTIONAL_MS] = GUC_UNIT_MS,
		[TK_NUMBER_SECONDS] = GUC_UNIT_S
	};
	TkNumberKind kind = tk_kafka_property_number(name);
	char	   *end;

	if (kind == TK_NUMBER_NONE)
		return false;
	number->text = value;
	number->read = kind == TK_NUMBER_FRACTIONAL_MS ? strtod(value, &end) : (int) strtol(value, &end, 0);
	number->unit = units[kind];
	number->max = INT_MAX;
	return end != value;
}

/* Returns a word in capitals, without the white space around it. */
static char *
normalize_word(const char *word)
{
	const char *start = word + strspn(word, WHITESPACE);
	size_t		len = strlen(start);

	while (len > 0 && strchr(WHITESPACE, start[len - 1]) != NULL)
		len--;
	return asc_toupper(start, len);
}

const char *
tk_normalize_property(const char *name, const char *value)
{
	TkNumber	number;

	if (read_number(name, value, &number))
		return psprintf("%.15g", number.read);
	if (tk_conf_is_mechanism(name))
		return normalize_word(value);
	return value;
}

/* Returns the index of the list of brokers, or -1.  It has two names, and librdkafka takes the last one. */
static int
find_brokers(const TkKafkaConf *conf)
{
	for (int i = conf->nproperties - 1; i >= 0; i--)
		if (strcmp(conf->properties[i].name, "bootstrap.servers") == 0 ||
			strcmp(conf->properties[i].name, "metadata.broker.list") == 0)
			return i;
	return -1;
}

/* Returns what precedes "://" in the first address of a list, in capitals, or NULL if it has no such prefix. */
static char *
get_prefix(const char *addresses)
{
	const char *start = addresses + strspn(addresses, "," WHITESPACE);
	size_t		len = strcspn(start, ",:");

	return strncmp(start + len, "://", strlen("://")) == 0 ? asc_toupper(start, len) : NULL;
}

static bool
is_protocol(const char *word)
{
	return strcmp(word, "PLAINTEXT") == 0 || strcmp(word, "SSL") == 0 ||
		strcmp(word, "SASL_PLAINTEXT") == 0 || strcmp(word, "SASL_SSL") == 0;
}

/*
 * Returns the security protocol that the first address names, if nothing else
 * sets one.  Later addresses don't count, because librdkafka would connect to
 * the first one without security, and a pipeline may be running like that.
 */
static const char *
get_implied_protocol(const TkKafkaConf *conf)
{
	int			brokers = find_brokers(conf);
	const char *prefix = brokers >= 0 ? get_prefix(conf->properties[brokers].value) : NULL;

	if (prefix == NULL || !is_protocol(prefix) || tk_conf_has(conf, "security.protocol") || tk_conf_uses_iam(conf))
		return NULL;
	return prefix;
}

TkKafkaConf *
tk_make_properties(const List *options)
{
	TkKafkaConf *conf = palloc0(sizeof(TkKafkaConf));
	TkKafkaProperty *properties = palloc(sizeof(TkKafkaProperty) * (list_length(options) + 1));
	const char *protocol;
	ListCell   *lc;

	conf->properties = properties;
	foreach(lc, options)
	{
		DefElem    *def = (DefElem *) lfirst(lc);

		if (!tk_is_property(def->defname))
			continue;
		properties[conf->nproperties].name = def->defname;
		properties[conf->nproperties++].value = tk_normalize_property(def->defname, defGetString(def));
	}
	protocol = get_implied_protocol(conf);
	if (protocol != NULL)
	{
		properties[conf->nproperties].name = "security.protocol";
		properties[conf->nproperties++].value = protocol;
	}
	return conf;
}

void
tk_set_property(TkKafkaConf *conf, const char *name, const char *value)
{
	TkKafkaProperty *properties = palloc((conf->nproperties + 1) * sizeof(TkKafkaProperty));
	int			n = 0;

	for (int i = 0; i < conf->nproperties; i++)
	{
		if (strcmp(conf->properties[i].name, name) != 0)
			properties[n++] = conf->properties[i];
	}
	properties[n].name = name;
	properties[n].value = value;
	conf->properties = properties;
	conf->nproperties = n + 1;
}

/* The property comes last, so for librdkafka it also replaces the server's compression.codec. */
const TkKafkaConf *
tk_apply_compression(const TkKafkaConf *conf, const TkPipelineOptions *options)
{
	static const char *const codecs[] = {
		[TK_CODEC_NONE] = "none",[TK_CODEC_GZIP] = "gzip",[TK_CODEC_SNAPPY] = "snappy",[TK_CODEC_LZ4] = "lz4",
		[TK_CODEC_ZSTD] = "zstd"
	};
	TkKafkaConf *own;

	if (conf == NULL || options->compression == TK_CODEC_OF_SERVER)
		return conf;
	own = palloc(sizeof(TkKafkaConf));
	*own = *conf;
	tk_set_property(own, "compression.type", codecs[options->compression]);
	return own;
}

TkMisreading *
tk_find_misread_property(const char *name, const char *value, const char *owner)
{
	TkNumber	number;

	return read_number(name, value, &number) ? tk_find_misread_number(name, owner, &number) : NULL;
}

static const char *
get_protocol(const TkKafkaConf *conf)
{
	const char *protocol = tk_conf_value(conf, "security.protocol");

	if (protocol != NULL && protocol[strspn(protocol, WHITESPACE)] != '\0')
		return normalize_word(protocol);
	return tk_conf_uses_iam(conf) ? "SASL_SSL" : "PLAINTEXT";
}

/*
 * librdkafka ignores an address whose prefix isn't the security protocol.  The
 * messages show only the prefix, because a URL can contain a password.
 */
static TkMisreading *
find_ignored_address(const TkKafkaConf *conf, const char *owner)
{
	int			brokers = find_brokers(conf);
	const char *protocol = get_protocol(conf);
	char	   *rest = brokers >= 0 ? pstrdup(conf->properties[brokers].value) : NULL;

	while (rest != NULL)
	{
		const char *prefix = get_prefix(strsep(&rest, ","));

		if (prefix != NULL && strcmp(prefix, protocol) != 0)
			return tk_make_misreading(conf->properties[brokers].name, owner,
									  psprintf("An address with the prefix %s:// is ignored, because the security protocol is %s.",
											   prefix, protocol),
									  is_protocol(prefix) ?
									  psprintf("Remove the prefix, or set \"security.protocol\" to '%s'.", prefix) :
									  "Write the addresses as host:port, and set \"security.protocol\" to 'SSL' or 'SASL_SSL' if the brokers use TLS.");
	}
	return NULL;
}

List *
tk_find_misread_properties(const List *options, const char *server)
{
	const char *owner = psprintf("server \"%s\"", server);
	TkMisreading *misreading = find_ignored_address(tk_make_properties(options), owner);
	List	   *result = misreading != NULL ? list_make1(misreading) : NIL;
	ListCell   *lc;

	foreach(lc, options)
	{
		DefElem    *def = (DefElem *) lfirst(lc);

		misreading = tk_find_misread_property(def->defname, defGetString(def), owner);
		if (misreading != NULL)
			result = lappend(result, misreading);
	}
	return result;
}

List *
tk_find_server_misreadings(Oid server)
{
	const ForeignServer *found = GetForeignServerExtended(server, FSV_MISSING_OK);

	return found != NULL ? tk_find_misread_properties(found->options, found->servername) : NIL;
}
