/*
 * drain.h
 *	  Waits until Kafka has all changes of a pipeline that is to be dropped.
 */
#ifndef TK_DRAIN_H
#define TK_DRAIN_H

#include "postgres.h"

#include "access/xlogdefs.h"

#include "pipelines/definitions.h"

typedef enum TkArrivalState
{
	TK_ARRIVAL_PENDING,
	TK_ARRIVAL_FAILING,			/* the relay doesn't follow its source */
	TK_ARRIVAL_DONE,			/* the relay has the changes, or the source no longer keeps them */
	TK_ARRIVAL_BARRED			/* the relay is a clone, or has a successor */
} TkArrivalState;

/* A wait until a relay has all that its source had committed at the first poll.  It begins with zeros. */
typedef struct TkArrival
{
	int64		ticket;			/* the number of the request for a heartbeat */
	int64		heartbeat;		/* the number of the one that has answered it; 0: none yet */
	XLogRecPtr	progress;		/* grows with each transaction that the relay applies */
	char		reason[512];	/* of the relay's state; may be empty */
	bool		is_lost;		/* the source has no slot, so the rest never arrives */
} TkArrival;

/* Takes that wait one step further, without sleeping.  Needs a privileged section. */
extern TkArrivalState (*tk_relay_arrival_hook) (TkArrival *arrival);

/*
 * Waits for the pipeline's snapshots and automatic repairs, and for all that has committed so far, on a relay also at
 * the source.  Raises an error if the pipeline doesn't get there.  Returns at once if it must not send.  Needs SPI.
 */
extern void tk_drain_pipeline(const TkDefinition *d);

/* The same for only the transactions that have committed on this server. */
extern void tk_drain_commits(const TkDefinition *d);

/* The same as the first function for each pipeline that sends a copy of this relay, which is to be dropped. */
extern void tk_drain_relay(const char *relay);

#endif							/* TK_DRAIN_H */
