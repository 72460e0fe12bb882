/*
 * subscription.h
 *	  Keeps ALTER SUBSCRIPTION from changing which tables a relay's subscription applies.
 */
#ifndef TK_RELAY_SUBSCRIPTION_H
#define TK_RELAY_SUBSCRIPTION_H

#include "postgres.h"

/* Is it the subscription of this database's relay?  A user's own subscription may have a similar name. */
extern bool tk_is_own_subscription(const char *name);

extern void tk_subscription_guard_init(void);

#endif							/* TK_RELAY_SUBSCRIPTION_H */
