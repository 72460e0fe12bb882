/*
 * watermarks.c
 *	  Keeps the offsets of the pipeline's partitions, and sends them as watermarks.
 *
 * A watermark's offset divides a partition: the pipeline's committed records below it are those of this checkpoint and
 * of earlier ones.  It is sent when the broker has all records of its checkpoint and none of the next one.  At that
 * moment two numbers are such offsets:
 *
 *	  The offset after the last record that this process has sent there, which the delivery reports tell.
 *	  The partition's high watermark, because an acknowledged record is below it and a future one isn't.
 *
 * The leaders are asked only where the first isn't known: once for each topic in each process, and after a delivery
 * report without an offset.  So nothing is stored, and a crash, a re-drive or a failover can't leave a wrong number.
 * The topics are those of kafka.written_topic (markers.c), and those of the tables.
 *
 * A watermark commits with its checkpoint, and so after all earlier ones.  An idle pipeline sends it in a Kafka
 * transaction of its own, which recovery ignores: what it says is true whether it commits or not.
 */

#include <string.h>

#include "protocol/append.h"
#include "protocol/markers.h"
#include "protocol/outside.h"
#include "protocol/watermarks.h"
#include "records/watermark_record.h"

#define FIRST_ROOM 16

typedef enum Stage
{
	STAGE_NONE,
	STAGE_PLANNED,				/* for the only Kafka transaction that may be in step 2 */
	STAGE_SENT
} Stage;

static struct
{
	TkWatermark next;			/* its topics are sorted by name; an offset may be TK_UNTOLD */
	bool	   *unasked;		/* for each of these topics: its leaders must be asked */
	const char **names;			/* room for the names of those */
	int			room;
	TkPartitionEnds ends;
	Stage		stage;
	int64_t		due_us;
	bool		behind;			/* a checkpoint has followed the latest watermark */
	int64_t		read_us;		/* all that had committed by this time was read; 0: no such time is known */
	uint64_t	flushed_lsn;	/* the WAL was flushed up to here ... */
	int64_t		flushed_us;		/* ... at this time, since 1970; 0: nobody has looked yet */
}			marks;

static TkBuffer buffer;

static bool
is_on(void)
{
	return tk_pipeline->watermark_interval > 0;
}

/* ----------------------------------------------------------------
 * Offsets
 * ----------------------------------------------------------------
 */

static void *
resize(void *memory, size_t size)
{
	return memory == NULL ? tk_allocate(size) : tk_reallocate(memory, size);
}

static void
insert_topic(int at, const char *name)
{
	TkWatermark *next = &marks.next;
	size_t		later = (size_t) (next->ntopics - at);

	if (next->ntopics == marks.room)
	{
		size_t		room = marks.room == 0 ? FIRST_ROOM : 2 * (size_t) marks.room;

		next->topics = resize(next->topics, room * sizeof(TkTopicOffsets));
		marks.unasked = resize(marks.unasked, room * sizeof(bool));
		marks.names = (const char **) resize((void *) marks.names, room * sizeof(char *));
		marks.room = (int) room;
	}
	memmove(&next->topics[at + 1], &next->topics[at], later * sizeof(TkTopicOffsets));
	memmove(&marks.unasked[at + 1], &marks.unasked[at], later * sizeof(bool));
	memset(&next->topics[at], 0, sizeof(TkTopicOffsets));
	next->topics[at].name = memcpy(tk_allocate(strlen(name) + 1), name, strlen(name) + 1);
	marks.unasked[at] = true;
	next->ntopics++;
}

/* Returns the topic's index, which is valid until another topic is entered. */
static int
enter_topic(const char *name)
{
	int			low = 0;
	int			high = marks.next.ntopics;

	while (low < high)
	{
		int			middle = low + (high - low) / 2;
		int			order = strcmp(marks.next.topics[middle].name, name);

		if (order == 0)
			return middle;
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	insert_topic(low, name);
	return low;
}

/* Returns the place of a partition's offset.  Of partitions that are new to us the leaders must be asked. */
static int64_t *
enter_partition(int index, int32_t partition)
{
	TkTopicOffsets *topic = &marks.next.topics[index];

	if (partition >= topic->partitions)
	{
		topic->offsets = resize(topic->offsets, ((size_t) partition + 1) * sizeof(int64_t));
		while (topic->partitions <= partition)
			topic->offsets[topic->partitions++] = TK_UNTOLD;
		marks.unasked[index] = true;
	}
	return &topic->offsets[partition];
}

static bool
is_data_topic(const char *name)
{
	return strcmp(name, tk_pipeline->progress_topic) != 0 && strcmp(name, tk_pipeline->watermark_topic) != 0;
}

void
tk_forget_offsets(const char *topic)
{
	int			index;

	if (!is_on() || !is_data_topic(topic))
		return;
	index = enter_topic(topic);
	marks.next.topics[index].partitions = 0;
	marks.unasked[index] = true;
}

/* An offset that isn't above the one before shows that the topic was created again, with all of its partitions. */
static void
note_written(const TkWritten *written)
{
	int			index = enter_topic(written->topic);

	if (written->end == TK_UNTOLD)
		marks.unasked[index] = true;
	else if (written->end <= *enter_partition(index, written->partition))
		tk_forget_offsets(written->topic);
	*enter_partition(index, written->partition) = written->end;
}

/* Kafka names no partitions of a deleted topic.  If we have written to some, only a start can tell what is left. */
static void
check_answered(const TkTopicOffsets *topic)
{
	for (int i = 0; i < topic->partitions; i++)
		if (topic->offsets[i] == TK_UNTOLD)
			tk_restart("Kafka doesn't tell the end of topic \"%s\" partition %d, which a watermark needs",
					   topic->name, i);
}

static void
ask_leaders(void)
{
	TkTopicList asked = {marks.names, 0};

	for (int i = 0; i < marks.next.ntopics; i++)
		if (marks.unasked[i])
			asked.names[asked.n++] = marks.next.topics[i].name;
	if (asked.n == 0)
		return;
	tk_markers_await_ends(&asked, &marks.ends);
	for (int i = 0; i < marks.ends.n; i++)
	{
		const TkPartitionEnd *end = &marks.ends.ends[i];
		int64_t    *offset = enter_partition(enter_topic(asked.names[end->topic]), end->partition);

		if (*offset == TK_UNTOLD)
			*offset = end->high;
	}
	for (int i = 0; i < marks.next.ntopics; i++)
	{
		check_answered(&marks.next.topics[i]);
		marks.unasked[i] = false;
	}
}

void
tk_watermarks_init(void)
{
	const TkTopicList *stored = tk_markers_known_topics();

	memset(&marks, 0, sizeof(marks));
	if (!is_on())
		return;
	if (!tk_markers_are_guarded())
		tk_stop_sticky(TK_STATE_FAILED, TK_BECAUSE(WATERMARKS_UNSUPPORTED),
					   "watermarks need brokers from 3.0 on, and an authentication other than Kerberos");
	marks.next.source = tk_pipeline->source;
	marks.next.timeline = tk_pipeline->remembered.timeline;
	for (int i = 0; i < stored->n; i++)
		tk_forget_offsets(stored->names[i]);
}

/* ----------------------------------------------------------------
 * Time
 * ----------------------------------------------------------------
 */

static void
advance_time(int64_t commit_us)
{
	if (commit_us > marks.read_us)
		marks.read_us = commit_us;
}

/*
 * The reader may be waiting for a standby, so a time counts only when it has all WAL that was flushed by then.  Without
 * a time there is no watermark.  So the first one of a process can't name a position before that of an earlier process.
 */
void
tk_advance_watermark_time(uint64_t limit)
{
	if (!is_on() || limit < marks.flushed_lsn)
		return;
	advance_time(marks.flushed_us);
	marks.flushed_us = tk_sample_wal_flush(&marks.flushed_lsn);
	if (limit >= marks.flushed_lsn)
		advance_time(marks.flushed_us);
}

long
tk_ms_until_watermark(long most)
{
	int64_t		left_ms;

	if (!is_on() || marks.read_us == 0)
		return most;
	left_ms = (marks.due_us - tk_now_us() + 999) / 1000;
	return left_ms < 1 ? 1 : left_ms < most ? (long) left_ms : most;
}

/* ----------------------------------------------------------------
 * A watermark
 * ----------------------------------------------------------------
 */

bool
tk_plan_watermark(bool stopping)
{
	if (!is_on())
		return false;
	advance_time(tk_current_checkpoint->commit_us);
	marks.behind |= tk_current_checkpoint->state != TK_CHECKPOINT_NONE;
	if (marks.read_us == 0 || (stopping ? !marks.behind : tk_now_us() < marks.due_us))
		return false;
	marks.stage = STAGE_PLANNED;
	marks.behind = false;
	marks.due_us = tk_deadline_in(tk_pipeline->watermark_interval);
	marks.next.lsn = tk_wal_position() + tk_pipeline->lsn_shift;
	marks.next.commit_us = marks.read_us;
	marks.next.unfinished_snapshots = tk_has_unfinished_snapshots();
	return true;
}

static void
send_parts(TkProducer *producer)
{
	static const TkKafkaError no_memory = {TK_KAFKA_FATAL, TK_CAUSE_OUT_OF_MEMORY, 0, "out of memory"};
	TkWatermarkCursor cursor = {0};
	size_t		limit = tk_watermark_limit();
	TkProducerTopic *topic;
	TkKafkaError error;

	tk_markers_admit_topic(tk_pipeline->watermark_topic);
	topic = tk_producer_topic(producer, tk_pipeline->watermark_topic, &error);
	if (topic == NULL)
		tk_kafka_failed("opening the topic of watermarks", &error);
	for (bool last = false; !last;)
	{
		size_t		key_len;

		tk_buffer_reset(&buffer, SIZE_MAX);
		last = tk_format_watermark(&marks.next, &cursor, limit, &buffer, &key_len);
		if (buffer.failed)
			tk_kafka_failed("writing a watermark", &no_memory);
		tk_send_own_record(producer, topic, buffer.data, key_len, buffer.data + key_len, buffer.len - key_len);
	}
}

bool
tk_send_watermark(TkProducer *producer)
{
	const TkWritten *written;
	int			n;

	if (!is_on() || marks.stage == STAGE_SENT)
	{
		marks.stage = STAGE_NONE;
		return false;
	}
	written = tk_producer_written(producer, &n);
	for (int i = 0; i < n; i++)
		if (is_data_topic(written[i].topic))
			note_written(&written[i]);
	if (marks.stage == STAGE_NONE)
		return false;
	ask_leaders();
	send_parts(producer);
	marks.stage = STAGE_SENT;
	return true;
}
