/*
 * fastest_standby.h
 *	  The standby for which a pipeline waits by default.
 */
#ifndef TK_FASTEST_STANDBY_H
#define TK_FASTEST_STANDBY_H

#include "postgres.h"

#include "access/xlogdefs.h"

/* Returns the part of the WAL below "limit" that the fastest standby has flushed, or all of it if none is awaited. */
extern XLogRecPtr tk_limit_to_fastest_standby(XLogRecPtr limit);

/* Notes that this server is a standby, so that after its promotion no pipeline waits for a standby to come back. */
extern void tk_forget_standbys(void);

/* On a standby: lets the primary know without delay that a pipeline has got its slot here. */
extern void tk_announce_kept_slot(void);

#endif							/* TK_FASTEST_STANDBY_H */
