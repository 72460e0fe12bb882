/*
 * state_hints.c
 *	  Gives the calls in the hints of states and of the worker their arguments, so that they run as they stand.
 *
 * Most hints are constants, and some were stored by an older version.  So the pipeline's name is added where a hint is
 * shown.  Only the worker knows the server and the position, so it adds those before the hint is stored.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/builtins.h"

#include "server/pg_compat.h"
#include "server/runtime/state_hints.h"

/* Inserts the arguments into each call of the function whose parenthesis is followed by "next". */
static const char *
add_arguments(const char *hint, const char *function, const char *arguments, const char *next)
{
	const char *call = psprintf("kafka.%s(%s", function, next);
	StringInfoData result;
	const char *found;

	initStringInfo(&result);
	while ((found = strstr(hint, call)) != NULL)
	{
		const char *inside = found + strlen(call) - strlen(next);

		appendStringInfo(&result, "%.*s%s", (int) (inside - hint), hint, arguments);
		hint = inside;
	}
	appendStringInfoString(&result, hint);
	return result.data;
}

const char *
tk_complete_hint(const char *hint, const char *pipeline)
{
	static const char *const procedures[] = {"resume", "skip", "drop_pipeline", "repair", "verify"};
	const char *name = quote_literal_cstr(pipeline);

	for (int i = 0; i < (int) lengthof(procedures); i++)
		hint = add_arguments(hint, procedures[i], name, ")");
	return add_arguments(hint, "alter_pipeline", psprintf("%s, ", name), "'{");
}

const char *
tk_add_server_to_hint(const char *hint, const char *pipeline, const char *server)
{
	const char *arguments = psprintf("%s, %s", quote_literal_cstr(server), quote_literal_cstr(pipeline));

	return add_arguments(hint, "check", arguments, ")");
}

const char *
tk_add_position_to_hint(const char *hint, const char *pipeline, XLogRecPtr position)
{
	return add_arguments(hint, "accept_position",
						 psprintf("%s, '" TK_LSN "'", quote_literal_cstr(pipeline), LSN_FORMAT_ARGS(position)), ")");
}

bool
tk_hint_lacks_position(const char *hint)
{
	return strstr(hint, "kafka.accept_position()") != NULL;
}
