/*
 * queue.h
 *	  The messages that the tap has received, and that the apply worker has yet to get.
 */
#ifndef TK_RELAY_TAP_QUEUE_H
#define TK_RELAY_TAP_QUEUE_H

#include "postgres.h"

/* A message of the replication protocol.  It is valid until the next one is read. */
typedef struct TkStreamMessage
{
	char	   *data;
	int			len;			/* 0: none has come; negative: the stream has ended */
} TkStreamMessage;

/* Where a message stands in the queue.  A later message has a greater place, also after the queue has been empty. */
typedef int64 TkQueuePlace;

/* The place of the message that was taken last */
extern TkQueuePlace tk_taken_place;

extern bool tk_is_queue_empty(void);

/* Returns how many bytes were queued since the queue was last empty. */
extern int64 tk_count_queued_bytes(void);

extern void tk_queue_message(TkStreamMessage message);

/* Removes the first message from a queue that isn't empty. */
extern TkStreamMessage tk_take_queued(void);

/* Lets the message that the apply worker was to get now, whether it came from the queue or not, be the first again. */
extern void tk_requeue_message(TkStreamMessage message);

/*
 * Copies the message at *place into the current memory context, and moves *place to the next one.  Returns false at the
 * queue's end.  The place must not be before tk_taken_place.
 */
extern bool tk_peek_queued(TkQueuePlace *place, TkStreamMessage *message);

#endif							/* TK_RELAY_TAP_QUEUE_H */
