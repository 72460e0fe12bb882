/*
 * aws_login.h
 *	  The relay's option "login": "aws".
 */
#ifndef TK_RELAY_AWS_LOGIN_H
#define TK_RELAY_AWS_LOGIN_H

#include "postgres.h"

/*
 * Returns the connection string for one attempt: it has only the first host, and a new token as its password.  The
 * caller must neither store nor show it.
 */
extern char *tk_sign_conninfo(const char *conninfo);

#endif							/* TK_RELAY_AWS_LOGIN_H */
