/*
 * lead.h
 *	  Lets the snapshot of an outbox go before the stream, so that existing events come before newer ones.
 */
#ifndef TK_SNAPSHOT_LEAD_H
#define TK_SNAPSHOT_LEAD_H

#include "postgres.h"

/*
 * To be called before each WAL record.  Returns true if the stream must wait for an outbox's snapshot.  The caller then
 * calls tk_advance_lead() instead of reading the record.
 */
extern bool tk_has_lead(void);

/* Reads one chunk of that snapshot, or waits for some milliseconds. */
extern void tk_advance_lead(void);

#endif							/* TK_SNAPSHOT_LEAD_H */
