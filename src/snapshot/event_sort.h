/*
 * event_sort.h
 *	  Sorts the ranks of an outbox's existing events.
 */
#ifndef TK_EVENT_SORT_H
#define TK_EVENT_SORT_H

#include "postgres.h"

#include "base/checkpoint_data.h"

typedef struct TkEventSort TkEventSort;

/* A sort outlasts transactions.  It takes its memory from this context, and must be ended before that is deleted. */
extern TkEventSort *tk_begin_event_sort(MemoryContext context);
extern void tk_end_event_sort(TkEventSort *sort);

extern void tk_add_to_event_sort(TkEventSort *sort, const TkEventRank *rank);

/* Ends the input, and returns the number of ranks. */
extern int64 tk_finish_event_sort(TkEventSort *sort);

/* Returns the lowest rank that is left, or NULL.  The second function removes that rank, and so ends its life. */
extern const TkEventRank *tk_peek_event_sort(TkEventSort *sort);
extern void tk_advance_event_sort(TkEventSort *sort);

#endif							/* TK_EVENT_SORT_H */
