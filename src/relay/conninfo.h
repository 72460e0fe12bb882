/*
 * conninfo.h
 *	  The connection string of a relay's source.
 */
#ifndef TK_RELAY_CONNINFO_H
#define TK_RELAY_CONNINFO_H

#include "postgres.h"

/* Each host has this time to accept a connection. */
#define TK_CONNECT_MS 15000

/* Raises an error if libpq would not read the string, or would take a part of the password for something else. */
extern void tk_check_conninfo(const char *conninfo);

/* Returns the string without the first of its hosts.  NULL: it has only one. */
extern char *tk_skip_first_host(const char *conninfo);

#endif							/* TK_RELAY_CONNINFO_H */
