/*
 * record_size.c
 *	  Gives the pipeline the connector's codec, and lets it take rows as large as the connector did.
 *
 * Some consumers read only the codecs for which they have a library, and KafkaJS has none for lz4.  So the pipeline
 * never gets the default codec or that of the foreign server, which other pipelines share.
 *
 * The connector's producer compares a record with max.request.size before it compresses it, and the broker compares the
 * compressed batch with the topic's limit.  A pipeline follows the topic's limit by itself, but a record must
 * then fit uncompressed.  So a connector that compresses needs its limit as an option of the foreign server.
 * So does one whose limit is above the server's.
 */
#include "postgres.h"

#include "commands/defrem.h"
#include "foreign/foreign.h"
#include "utils/builtins.h"

#include "options/properties.h"
#include "translate/json_text.h"
#include "translate/steps.h"

#define CODEC_SETTING "producer.override.compression.type"
#define NO_CODEC "none"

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

/*
 * Adds the option "compression", and returns its value.  The configuration may not tell the codec, as when Connect's
 * worker or a config provider has it.  Every consumer reads uncompressed batches, so the pipeline then sends those.
 */
static const char *
translate_codec(TkConnector *c, const ForeignServer *server)
{
	const TkSetting *setting = tk_find_setting(c, CODEC_SETTING);
	const char *named = setting != NULL ? tk_find_word(setting->value, NO_CODEC " gzip snappy lz4 zstd") : NULL;
	const char *codec = named != NULL ? named : NO_CODEC;
	const char *of_server = tk_conf_codec(tk_make_properties(server->options));

	if (named != NULL)
		(void) tk_take(c, CODEC_SETTING, "");
	else
		tk_add_note(c, "The configuration names no codec, so the pipeline does not compress. If all consumers can read "
					"lz4, set the option compression to lz4.");
	if (of_server != NULL && pg_strcasecmp(of_server, codec) != 0)
		tk_add_note(c, psprintf("The option compression replaces the server's codec %s for this pipeline.", of_server));
	tk_add_option(c, NULL, "compression", tk_write_string(codec));
	return codec;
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
	const TkSetting *size = tk_find_setting(c, "producer.override.max.request.size");
	int64		request = size != NULL ? Min(strtoll(size->value, NULL, 10), LARGEST_REQUEST) : 0;
	bool		compresses = strcmp(translate_codec(c, found), NO_CODEC) != 0;

	if (request == 0 && c->cloud_settings != NIL)
		request = strtoll(TK_CLOUD_RECORD_BYTES, NULL, 10);
	if (request <= USUAL_REQUEST)
		return;
	if (limit != NULL && strtoll(limit, NULL, 0) < request)
		alter_server(c, server, "SET", "message.max.bytes", psprintf(INT64_FORMAT, request));
	if (limit == NULL && (compresses || request > FOLLOWED_REQUEST))
		alter_server(c, server, "ADD", "message.max.bytes", psprintf(INT64_FORMAT, Max(request, FOLLOWED_REQUEST)));
}
