/*
 * conninfo.h
 *	  The connection string of a relay's source.
 */
#ifndef TK_RELAY_CONNINFO_H
#define TK_RELAY_CONNINFO_H

#include "postgres.h"

/* Each host has this time to accept a connection. */
#define TK_CONNECT_MS 15000

/* The relay's option "login" */
typedef enum TkLogin
{
	TK_LOGIN_PASSWORD,			/* as libpq does by itself */
	TK_LOGIN_AWS
} TkLogin;

/* Raises an error if libpq would not read the string, or would take a part of the password for something else. */
extern void tk_check_conninfo(const char *conninfo);

/* Returns the string without the first of its hosts.  NULL: it has only one. */
extern char *tk_skip_first_host(const char *conninfo);

/* Returns the string with only the first of its hosts.  The port and password replace the string's own. */
extern char *tk_keep_first_host(const char *conninfo, const char *port, const char *password);

/* Returns a keyword's value for the first host, or "otherwise" if the string has none. */
extern const char *tk_get_conninfo_value(const char *conninfo, const char *keyword, const char *otherwise);

#endif							/* TK_RELAY_CONNINFO_H */
