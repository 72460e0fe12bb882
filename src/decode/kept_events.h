/*
 * kept_events.h
 *	  Keeps the records of a relay's pipeline back until an outbox's existing events have come, and puts those first.
 */
#ifndef TK_KEPT_EVENTS_H
#define TK_KEPT_EVENTS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "decode/tuple_reader.h"

typedef enum TkKeptEvents
{
	TK_KEPT_NONE,				/* there is no lead */
	TK_KEPT_WAITING,
	TK_KEPT_TOO_LONG,			/* in this state and the next, a limit has released the records */
	TK_KEPT_TOO_MUCH
} TkKeptEvents;

/* Returns when a lead that begins now must end, in a relay or not. */
extern int64 tk_find_lead_deadline(void);

/* Records are kept only in the database of a relay. */
extern void tk_allow_kept_events(bool has_relay);

/* These two enclose the making of an event's record, while the snapshot of its outbox is not finished. */
extern void tk_begin_kept_event(Oid relid);
extern void tk_end_kept_event(const TkTuples *tuples);

/* Has a lead begun, and not been ended by the last function? */
extern bool tk_has_kept_events(void);

/* Releases the records if that lead has reached a limit, and returns its state. */
extern TkKeptEvents tk_review_kept_events(void);

/* Has the outbox or partition existing events to come, for which no lead has waited in vain? */
extern bool tk_may_keep_events_for(Oid relid);

/* Ends the lead, and releases the records.  This process keeps no more records for the tables "late". */
extern void tk_end_kept_events(const List *late);

#endif							/* TK_KEPT_EVENTS_H */
