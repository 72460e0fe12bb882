/*
 * readers.h
 *	  Waits for the consumer groups of a topic that is being rebuilt.
 *
 * The arrays have an offset for each partition.  "pause" sleeps for so many milliseconds between two questions.
 */
#ifndef TK_READERS_H
#define TK_READERS_H

#include "postgres.h"

#include "rebuild/rebuilt_topic.h"

/* Has a group offsets in the topic?  If the plan has found none, this looks a second time. */
extern bool tk_has_readers(TkRebuiltTopic *topic);

/* Returns when no group has yet to read a record before these offsets. */
extern void tk_await_readers(TkRebuiltTopic *topic, const int64 *offsets, void (*pause) (long ms));

/* The same before the records are removed.  Returns the offsets before which that harms no group. */
extern int64 *tk_await_removal(TkRebuiltTopic *topic, const int64 *offsets, void (*pause) (long ms));

#endif							/* TK_READERS_H */
