/*
 * conninfo.c
 *	  Checks and rewrites connection strings.
 *
 * libpq ignores connect_timeout when it connects without blocking, and so never gets past a host that doesn't answer,
 * such as the old primary after a failover.  Its callers must leave that host out themselves.
 */
#include "postgres.h"

#include <libpq-fe.h>

#include "lib/stringinfo.h"

#include "relay/conninfo.h"

/* In a URL, the rest of a password with an unescaped @ or / becomes the host, port or database, which errors show. */
void
tk_check_conninfo(const char *conninfo)
{
	PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
	bool		valid = options != NULL;
	bool		is_url = strncmp(conninfo, "postgres", strlen("postgres")) == 0;

	for (const PQconninfoOption *option = options; option != NULL && option->keyword != NULL; option++)
	{
		if (option->val != NULL && strcmp(option->keyword, "port") == 0)
			valid &= strspn(option->val, "0123456789,") == strlen(option->val);
		else if (option->val != NULL && is_url &&
				 (strcmp(option->keyword, "host") == 0 || strcmp(option->keyword, "dbname") == 0))
			valid &= strchr(option->val, '@') == NULL;
	}
	PQconninfoFree(options);
	if (!valid)
		ereport(ERROR,
				(errcode(ERRCODE_SYNTAX_ERROR),
				 errmsg("the source is not a valid connection string"),
				 errdetail("The string is not shown, because it may have a password."),
				 errhint("Write postgresql://user:password@host:5432/database, with %%40 for @, "
						 "%%2F for / and %%25 for %% "
						 "in the password.")));
}

static void
append_option(StringInfo conninfo, const char *keyword, const char *value)
{
	appendStringInfo(conninfo, " %s='", keyword);
	for (; *value != '\0'; value++)
		appendStringInfo(conninfo, *value == '\'' || *value == '\\' ? "\\%c" : "%c", *value);
	appendStringInfoChar(conninfo, '\'');
}

char *
tk_skip_first_host(const char *conninfo)
{
	PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
	StringInfo	rest = makeStringInfo();
	bool		has_more = false;

	for (const PQconninfoOption *option = options; option != NULL && option->keyword != NULL; option++)
	{
		bool		is_list = strncmp(option->keyword, "host", 4) == 0 || strcmp(option->keyword, "port") == 0;
		const char *comma = is_list && option->val != NULL ? strchr(option->val, ',') : NULL;

		has_more |= comma != NULL;
		if (option->val != NULL)
			append_option(rest, option->keyword, comma != NULL ? comma + 1 : option->val);
	}
	PQconninfoFree(options);
	return has_more ? rest->data : NULL;
}
