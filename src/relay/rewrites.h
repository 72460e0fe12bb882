/*
 * rewrites.h
 *	  The warning after a rewrite at the source, for a pipeline whose option resend_history is false.
 */
#ifndef TK_RELAY_REWRITES_H
#define TK_RELAY_REWRITES_H

#include "postgres.h"

#include "sql/tables/sent.h"

/*
 * Returns false, and gives no warning, if the option is true or the doubt "why" has another cause than a rewrite.
 * has_same_keys: a comparison of the copy has found only other values.
 */
extern bool tk_warn_of_rewrite(const TkSentTable *table, Oid relid, bool has_same_keys, const char *why);

#endif							/* TK_RELAY_REWRITES_H */
