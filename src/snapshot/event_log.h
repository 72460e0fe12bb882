/*
 * event_log.h
 *	  The table kafka.sent_event, by which decode/sent_events.c outlives its process.
 *
 * All functions but the first need the transaction of tk_transaction_begin().
 */
#ifndef TK_EVENT_LOG_H
#define TK_EVENT_LOG_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "nodes/pg_list.h"

/* Stores the events of this checkpoint, before Kafka commits it. */
extern void tk_store_sent_events(int64 checkpoint);

/* At a start: loads the events of these tables (OIDs) that Kafka has, and deletes all others. */
extern void tk_load_sent_events(const List *relids, XLogRecPtr start);

/* At a start that leaves out WAL: nothing tells any more which of the stored events Kafka has. */
extern void tk_discard_sent_events(void);

/* Forgets the events of all outboxes that aren't in this set. */
extern void tk_keep_sent_events(const List *relids);

#endif							/* TK_EVENT_LOG_H */
