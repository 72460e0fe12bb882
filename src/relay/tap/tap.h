/*
 * tap.h
 *	  Lets a relay see each message of its stream before PostgreSQL's apply worker does.
 */
#ifndef TK_RELAY_TAP_TAP_H
#define TK_RELAY_TAP_TAP_H

#include "postgres.h"

extern void tk_tap_init(void);

#endif							/* TK_RELAY_TAP_TAP_H */
