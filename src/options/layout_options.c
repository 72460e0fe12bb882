/*
 * layout_options.c
 *	  The options that become a TkLayout, and whether they fit the others.
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "utils/lsyscache.h"

#include "options/options.h"

static void
require_option(bool fits, const char *option, const char *what, const char *needed)
{
	if (!fits)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("option \"%s\" of %s needs %s", option, what, needed)));
}

static void
check_envelope(const TkPipelineOptions *options, Jsonb *given, const char *what)
{
	static const char *const of_unwrapped[] = {"add_fields", "add_headers"};
	const TkLayout *layout = &options->layout;
	bool		plain = options->envelope == &tk_encoder_plain;

	for (int i = 0; i < (int) lengthof(of_unwrapped); i++)
		require_option(options->envelope == &tk_encoder_unwrapped || tk_find_option(given, of_unwrapped[i]) == NULL,
					   of_unwrapped[i], what, "the envelope \"unwrapped\"");
	require_option(options->envelope == &tk_encoder_unwrapped || tk_find_option(given, "deletes") == NULL ||
				   (!plain && layout->deletes == TK_DELETES_DROP), "deletes", what, "the envelope \"unwrapped\"");
	require_option(layout->deletes != TK_DELETES_NULL || options->format == TK_FORMAT_JSON, "deletes", what,
				   "the format \"json\" for the value \"null\"");
	require_option(!layout->context_headers || !plain, "context_headers", what,
				   "the envelope \"debezium\" or \"unwrapped\"");
	require_option(!layout->like_debezium || !plain, "conventions", what, "the envelope \"debezium\" or \"unwrapped\"");
	require_option(!layout->like_debezium || options->scalars == TK_SCALARS_DEBEZIUM, "conventions", what,
				   "the scalars \"debezium\"");
}

/* Consumers rely on the pipeline's own headers, such as pg.op and __debezium.newkey. */
static void
check_header_name(const char *name, const char *option, const char *what)
{
	require_option(name == NULL || (strncmp(name, "pg.", strlen("pg.")) != 0 &&
									strncmp(name, "__debezium.", strlen("__debezium.")) != 0),
				   option, what, "a name that begins with neither \"pg.\" nor \"__debezium.\"");
}

/* Afterwards the format of keys is TK_KEY_LIKE_VALUE exactly if they are written like values. */
static void
complete_keys(TkPipelineOptions *options, Jsonb *given, const char *what)
{
	TkLayout   *layout = &options->layout;
	bool		json = options->format == TK_FORMAT_JSON;

	if (layout->key_format == TK_KEY_LIKE_VALUE && json)
		layout->key_format = TK_KEY_JSON;
	if (tk_find_option(given, "key_schemas") == NULL)
		layout->key_schemas = options->schemas && layout->key_format == TK_KEY_JSON;
	require_option(!layout->key_schemas || layout->key_format == TK_KEY_JSON, "key_schemas", what,
				   "the key_format \"json\"");
	require_option(!layout->bare_key || layout->key_format != TK_KEY_LIKE_VALUE, "bare_key", what,
				   "the key_format \"json\" or \"string\"");
	require_option(!layout->bare_key || !tk_has_key_fields(options->routing.naming.rules), "bare_key", what,
				   "topic_rules without a key_field");
	if (layout->key_format == TK_KEY_JSON && json && layout->key_schemas == options->schemas && !layout->bare_key)
		layout->key_format = TK_KEY_LIKE_VALUE;
}

void
tk_complete_layout(TkPipelineOptions *options, Jsonb *given, const char *what)
{
	check_envelope(options, given, what);
	check_header_name(options->layout.changed_header, "changed_header", what);
	check_header_name(options->layout.unchanged_header, "unchanged_header", what);
	require_option(options->layout.changed_header == NULL || options->layout.unchanged_header == NULL ||
				   strcmp(options->layout.changed_header, options->layout.unchanged_header) != 0,
				   "unchanged_header", what, "another name than changed_header");
	complete_keys(options, given, what);

	/* Debezium leaves the field unset in a change, and it is the converter that writes the default for a null. */
	options->layout.snapshot_is_null = options->layout.like_debezium && options->modes.defaults == TK_DEFAULTS_SCHEMA;

	/* With another "toast" no later record brings the value, and consumers look for Debezium's text. */
	options->layout.quotes_placeholder = !options->layout.like_debezium && options->toast == TK_TOAST_FETCH;
}

static bool
is_added_field(const TkLayout *layout, const char *name)
{
	for (int i = 0; i < layout->fields.n; i++)
	{
		if (strcmp(layout->fields.items[i].name, name) == 0)
			return true;
	}
	return layout->deletes == TK_DELETES_REWRITE && strcmp(name, TK_DELETED_FIELD) == 0;
}

void
tk_warn_of_unknown_renames(Oid relid, const TkRenames *renames, const TkLayout *layout, const char *what)
{
	for (int i = 0; i < renames->n; i++)
	{
		const char *from = renames->items[i].from;
		const char *column = pg_any_to_server(from, (int) strlen(from), PG_UTF8);

		if (!is_added_field(layout, from) && (strlen(column) >= NAMEDATALEN || get_attnum(relid, column) <= 0))
			ereport(WARNING,
					(errcode(ERRCODE_UNDEFINED_COLUMN),
					 errmsg("option \"rename\" of %s names the field \"%s\", which its records don't have", what,
							column)));
	}
}

TkPipelineOptions
tk_options_of_keys(const TkPipelineOptions *options)
{
	TkPipelineOptions keys = *options;

	if (options->layout.key_format != TK_KEY_LIKE_VALUE)
	{
		keys.format = TK_FORMAT_JSON;
		keys.schemas = options->layout.key_schemas;
	}
	return keys;
}

TkEncodeOptions
tk_make_encode_options(const TkPipelineOptions *options)
{
	TkEncodeOptions result = {
		.source_name = options->source_name,
		.tombstones = options->tombstones,
		.metadata_headers = options->metadata_headers,
		.transaction_metadata = options->transaction_metadata,
		.json = options->json,
		.scalars = options->scalars,
		.format = options->format,
		.confluent_decimal = options->confluent_decimal,
		.schemas = options->schemas,
		.layout = options->layout
	};

	return result;
}
