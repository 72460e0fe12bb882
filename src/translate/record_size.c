/*
 * record_size.c
 *	  Lets the pipeline take rows as large as the connector did.
 *
 * The connector's producer compares a record with max.request.size before it compresses it, and the broker compares the
 * compressed batch with the topic's limit.  A pipeline follows the topic's limit by itself, but a record must
 * then fit uncompressed.  So a connector that compresses needs its codec and its limit as options of the foreign server.
 * So does one whose limit is above the server's.
 */
#include "postgres.h"

#include "commands/defrem.h"
#include "foreign/foreign.h"
#include "utils/builtins.h"

#include "translate/json_text.h"
#include "translate/steps.h"

/* The default of Java's producer, and the most that librdkafka takes */
#define USUAL_REQUEST INT64CONST(1048576)
#define LARGEST_REQUEST INT64CONST(1000000000)

/* The most that a pipeline takes without the option message.max.bytes */
#define FOLLOWED_REQUEST INT64CONST(64000000)

static const char *
find_server_option(const ForeignServer *server, const char *name)
{
	ListCell   *lc;

	foreach(lc, server->options)
	{
		if (strcmp(((DefElem *) lfirst(lc))->defname, name) == 0)
			return defGetString(lfirst(lc));
	}
	return NULL;
}

static const char *
find_override(const TkConnector *c, const char *name, const char *otherwise)
{
	const TkSetting *setting = tk_find_setting(c, psprintf("producer.override.%s", name));

	return setting != NULL ? tk_trim(setting->value) : otherwise;
}

/* Returns the connector's codec as librdkafka spells it, or NULL if it has none. */
static const char *
find_codec(const TkConnector *c)
{
	static const char *const codecs[] = {"gzip", "snappy", "lz4", "zstd"};

	for (int i = 0; i < (int) lengthof(codecs); i++)
	{
		if (pg_strcasecmp(find_override(c, "compression.type", ""), codecs[i]) == 0)
			return codecs[i];
	}
	return NULL;
}

static void
alter_server(TkConnector *c, const char *server, const char *action, const char *option, const char *value)
{
	c->preparations = lappend(c->preparations,
							  psprintf("ALTER SERVER %s OPTIONS (%s \"%s\" '%s');", quote_identifier(server), action,
									   option, value));
	tk_add_note(c, psprintf("THE CONNECTOR'S LARGEST ROWS NEED THE OPTION %s = %s OF THE SERVER. The script sets it, for "
							"all pipelines of the server. In a relay's file, write it below \"kafka\".", option, value));
}

void
tk_translate_record_size(TkConnector *c, const char *server)
{
	const ForeignServer *found = GetForeignServerByName(server, false);
	const char *limit = find_server_option(found, "message.max.bytes");
	int64		request = Min(strtoll(find_override(c, "max.request.size", "0"), NULL, 10), LARGEST_REQUEST);

	if (request == 0 && c->cloud_settings != NIL)
		request = strtoll(TK_CLOUD_RECORD_BYTES, NULL, 10);
	if (request <= USUAL_REQUEST)
		return;
	if (limit != NULL && strtoll(limit, NULL, 0) < request)
		alter_server(c, server, "SET", "message.max.bytes", psprintf(INT64_FORMAT, request));
	if (limit == NULL && (find_codec(c) != NULL || request > FOLLOWED_REQUEST))
		alter_server(c, server, "ADD", "message.max.bytes", psprintf(INT64_FORMAT, Max(request, FOLLOWED_REQUEST)));
	if (find_codec(c) != NULL && find_server_option(found, "compression.type") == NULL &&
		find_server_option(found, "compression.codec") == NULL)
		alter_server(c, server, "ADD", "compression.type", find_codec(c));
}
