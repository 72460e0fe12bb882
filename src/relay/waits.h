/*
 * waits.h
 *	  Lets a session wait until the relay has caught up with its source.
 */
#ifndef TK_RELAY_WAITS_H
#define TK_RELAY_WAITS_H

#include "postgres.h"

/*
 * For a procedure: waits until no copy is in doubt that could be mended, and reports the progress.  Commits.  An outage
 * of the source is an error only until the stream has brought a heartbeat, or with has_streamed never.
 */
extern void tk_await_copies(const char *name, bool has_streamed);

/* For verify() and repair(): has the copies below a table, or with InvalidOid all, made equal to the source. */
extern void tk_compare_with_source(Oid table);

/* These commit nothing.  The first one waits until the relay has applied all that the source has committed by now. */
extern void tk_await_applied(bool survey);
extern void tk_await_doubts(void);

#endif							/* TK_RELAY_WAITS_H */
