/*
 * witness.h
 *	  Proves that a source which has restarted still has the WAL that the relay has applied.
 */
#ifndef TK_RELAY_TAP_WITNESS_H
#define TK_RELAY_TAP_WITNESS_H

#include "postgres.h"

#include "access/xlogdefs.h"

#include "relay/tap/queue.h"

/*
 * In a transaction before the stream: returns where the stream must begin.  That is before "applied", the origin's
 * position, if a replay is needed.  Without is_trusted all copies get a doubt anyway, and there is no replay.
 */
extern XLogRecPtr tk_plan_replay(XLogRecPtr slot, XLogRecPtr applied, bool is_trusted);

/* Is the stream still before the origin's position? */
extern bool tk_is_replaying(void);

/* Takes each message of the stream.  Returns true if it belongs to the replay, and so must not be applied. */
extern bool tk_witness_message(TkStreamMessage message);

/* Returns the fields of JSON that a heartbeat at this position stores. */
extern const char *tk_describe_witness(XLogRecPtr position);

#endif							/* TK_RELAY_TAP_WITNESS_H */
