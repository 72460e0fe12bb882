/*
 * rewrites.h
 *	  The warning after a rewrite at the source, for a pipeline whose option resend_history is false.
 */
#ifndef TK_RELAY_REWRITES_H
#define TK_RELAY_REWRITES_H

#include "postgres.h"

#include "relay/copies.h"
#include "sql/tables/sent.h"

/*
 * Takes the arguments of tk_report_to_pipeline().  Returns false, and gives no warning, if the option is true or the
 * difference may have another cause than a rewrite that keeps the keys.
 */
extern bool tk_warn_of_rewrite(const TkSentTable *table, Oid relid, TkCopyDifference difference, const char *why);

#endif							/* TK_RELAY_REWRITES_H */
