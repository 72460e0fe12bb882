/*
 * state_hints.c
 *	  Gives the statements in the hint of a state their arguments, so that they run as they stand.
 *
 * Most hints are constants, and some were stored by an older version.  So the pipeline's name is added where a hint is
 * shown.  Only the worker that stops knows the position, so that is added before the hint is stored.
 */
#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/builtins.h"

#include "server/pg_compat.h"
#include "server/runtime/state_hints.h"

static const char *
add_arguments(const char *hint, const char *procedure, const char *arguments)
{
	const char *call = psprintf("CALL kafka.%s()", procedure);
	const char *found;

	while ((found = strstr(hint, call)) != NULL)
	{
		const char *closing = found + strlen(call) - 1;

		hint = psprintf("%.*s%s%s", (int) (closing - hint), hint, arguments, closing);
	}
	return hint;
}

const char *
tk_complete_hint(const char *hint, const char *pipeline)
{
	static const char *const procedures[] = {"resume", "skip", "drop_pipeline"};

	for (int i = 0; i < (int) lengthof(procedures); i++)
		hint = add_arguments(hint, procedures[i], quote_literal_cstr(pipeline));
	return hint;
}

const char *
tk_add_position_to_hint(const char *hint, const char *pipeline, XLogRecPtr position)
{
	return add_arguments(hint, "accept_position",
						 psprintf("%s, '" TK_LSN "'", quote_literal_cstr(pipeline), LSN_FORMAT_ARGS(position)));
}
