/*
 * trouble.h
 *	  What the errors of a worker have asked for.  protocol/control.h has the functions that raise them.
 */
#ifndef TK_TROUBLE_H
#define TK_TROUBLE_H

#include "postgres.h"

#include "server/pg_compat.h"
#include "server/report.h"

/*
 * True: the process was told to stop, or a new start is needed.  The error that
 * follows is no failure then.
 */
extern bool tk_stopping;

/*
 * Tells whether this start should write to the log what goes wrong with it.  An
 * outage can last for days, with a new start every 30 s.  So the first three starts
 * that fail write, and then each time that their number has doubled.
 */
extern bool tk_tells_of_failures(void);

/* Returns the sticky state that the last error asked for, with both texts; STOPPED: it asked for none. */
extern TkPipelineStateKind tk_sticky_asked(const char **reason, const char **hint);

#endif							/* TK_TROUBLE_H */
