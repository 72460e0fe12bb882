/*
 * encode.c
 *	  The list of envelopes.
 */
#include <string.h>

#include "records/envelope/encode.h"

static const TkEncoder *const encoders[] = {
	&tk_encoder_debezium,
	&tk_encoder_plain,
	&tk_encoder_unwrapped
};

const TkEncoder *
tk_encoder_find(const char *name)
{
	size_t		i;

	for (i = 0; i < sizeof(encoders) / sizeof(encoders[0]); i++)
	{
		if (strcmp(encoders[i]->name, name) == 0)
			return encoders[i];
	}
	return NULL;
}

TkEncodeOptions
tk_key_options(const TkEncodeOptions *options)
{
	TkEncodeOptions keys = *options;

	if (options->layout.key_format != TK_KEY_LIKE_VALUE)
	{
		keys.format = TK_FORMAT_JSON;
		keys.schemas = options->layout.key_schemas;
	}
	memset(&keys.layout, 0, sizeof(keys.layout));
	return keys;
}
