/*
 * queue.c
 *	  Keeps the messages that the tap has received ahead of the apply worker.
 *
 * The messages are in a temporary file, each after its length.  The file exists only while the queue has any.
 */
#include "postgres.h"

#include "storage/buffile.h"
#include "utils/memutils.h"

#include "relay/tap/queue.h"

TkQueuePlace tk_taken_place = 0;

static BufFile *file = NULL;
static TkQueuePlace file_begin = 0;
static TkQueuePlace first = 0;
static TkQueuePlace end = 0;
static char *taken = NULL;

bool
tk_is_queue_empty(void)
{
	return first == end;
}

int64
tk_count_queued_bytes(void)
{
	return end - file_begin;
}

static void
seek_place(TkQueuePlace place)
{
	if (BufFileSeek(file, 0, place - file_begin, SEEK_SET) != 0)
		elog(ERROR, "could not seek in the file of the stream's messages");
}

void
tk_queue_message(TkStreamMessage message)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	if (file == NULL)
		file = BufFileCreateTemp(true);
	seek_place(end);
	BufFileWrite(file, &message.len, sizeof(message.len));
	BufFileWrite(file, message.data, Max(message.len, 0));
	end += sizeof(message.len) + Max(message.len, 0);
	MemoryContextSwitchTo(caller);
}

static void
read_exactly(void *buffer, size_t len)
{
	if (BufFileRead(file, buffer, len) != len)
		elog(ERROR, "the file of the stream's messages ends amid a message");
}

bool
tk_peek_queued(TkQueuePlace *place, TkStreamMessage *message)
{
	int			len;

	if (*place == end)
		return false;
	seek_place(*place);
	read_exactly(&message->len, sizeof(message->len));
	len = Max(message->len, 0);
	message->data = palloc_extended((Size) len + 1, MCXT_ALLOC_HUGE);
	read_exactly(message->data, len);
	message->data[len] = '\0';
	*place += sizeof(message->len) + len;
	return true;
}

TkStreamMessage
tk_take_queued(void)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
	TkStreamMessage message = {0};

	if (taken != NULL)
		pfree(taken);
	tk_taken_place = first;
	(void) tk_peek_queued(&first, &message);
	taken = message.data;
	MemoryContextSwitchTo(caller);
	if (tk_is_queue_empty())
	{
		BufFileClose(file);
		file = NULL;
		file_begin = end;
	}
	return message;
}

void
tk_requeue_message(TkStreamMessage message)
{
	if (tk_is_queue_empty())
		tk_queue_message(message);
	else
		first = tk_taken_place;
}
