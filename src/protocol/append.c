/*
 * append.c
 *	  The open checkpoint: its transactions, and its records until librdkafka has
 *	  them.
 *
 * Encoders write straight into one buffer, where the bytes stay until
 * librdkafka copies them, many records at a call.  Nothing is allocated for a
 * record: it is described by offsets, in arrays that are kept.
 *
 * A call takes the records of one topic.  So those of a topic are chained, and
 * overtake those of other topics.  Consumers can't tell, because Kafka has an
 * order only within a partition.
 *
 * The order of the topics is that of the commits only if a checkpoint's first
 * record is sent after the broker has all of the checkpoint before.  So while
 * the broker acknowledges that one, records gather here, up to a bound, and
 * decoding goes on.
 */

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "protocol/append.h"
#include "protocol/markers.h"
#include "protocol/outside.h"
#include "protocol/patience.h"
#include "protocol/visible.h"

/*
 * Records are sent when so many bytes have gathered, or send_records; while they
 * may not be sent yet, they are waited for at so many bytes, or hold_records.
 */
#define SEND_BYTES (64 * 1024)
#define HOLD_BYTES (4 * 1024 * 1024)

/*
 * Among many topics each would have a single record of a call.  So the first two
 * limits are multiplied by one for each TOPICS_PER_SEND topics, up to SENDS_MOST.
 */
#define TOPICS_PER_SEND 8
#define SENDS_MOST 32

#define NO_RECORD INT_MAX

/* A buffer larger than this is given back after the records that needed it. */
#define BUFFER_KEEP (2 * HOLD_BYTES)

/* How long a full queue is waited for before interrupts are served */
#define QUEUE_POLL_MS 10

typedef struct Gathered
{
	TkDestination *to;
	int			next;			/* the index of the topic's next record, or NO_RECORD */
	bool		is_sent;
	int32_t		partition;
	TkSpan		key;
	TkSpan		value;
	int			first_header;
	int			nheaders;
	int64_t		timestamp_ms;	/* 0: the time of sending */
	const void *suspect;		/* Kafka may refuse it, so it is sent by itself; NULL: with the others */
} Gathered;

typedef struct GatheredHeader
{
	const char *name;			/* NULL: in the buffer */
	size_t		name_at;
	TkSpan		value;
} GatheredHeader;

static TkCheckpoint checkpoint;
const TkCheckpoint *const tk_current_checkpoint = &checkpoint;
static bool at_boundary;		/* a transaction with records has just ended */
static uint64_t instance;		/* of this start */

static TkBuffer buffer;
static Gathered *records;
static int	nrecords;
static int	ntopics;			/* of these records */
static int	record_capacity;
static GatheredHeader *headers;
static int	nheaders;
static int	header_capacity;

/* The headers of the records of one call, as librdkafka wants them */
static TkRecordHeader *out_headers;
static int	out_capacity;

static int	since_poll;
static int	nsuspects;
static void (*review_kept) (void);	/* NULL: the gathered records may be sent */

/* ----------------------------------------------------------------
 * The checkpoint
 * ----------------------------------------------------------------
 */

void
tk_move_checkpoint(TkCheckpoint *moved, TkCheckpointState to)
{
	TkCheckpointState from = moved->state;

	if (!tk_checkpoint_move(moved, to, tk_now_us()))
		tk_impossible("checkpoint %lld can't go from %s to %s", (long long) moved->id,
					  tk_checkpoint_state_name(from), tk_checkpoint_state_name(to));
	if (to != TK_CHECKPOINT_OPEN)
		tk_stats_moved(moved);
}

void
tk_append_init(uint64_t new_instance, int64_t checkpoint_id, int attempt, uint64_t start_lsn)
{
	instance = new_instance;
	memset(&checkpoint, 0, sizeof(checkpoint));
	checkpoint.id = checkpoint_id;
	checkpoint.attempt = attempt;
	checkpoint.start_lsn = start_lsn;
	checkpoint.end_lsn = start_lsn;
	at_boundary = false;
	review_kept = NULL;

	tk_buffer_reset(&buffer, BUFFER_KEEP);
	nrecords = ntopics = nheaders = nsuspects = since_poll = 0;
	record_capacity = header_capacity = TK_BATCH_MAX + 1;
	records = tk_allocate(record_capacity * sizeof(Gathered));
	headers = tk_allocate(header_capacity * sizeof(GatheredHeader));
	out_capacity = TK_MAX_HEADERS;
	out_headers = tk_allocate(out_capacity * sizeof(TkRecordHeader));
}

void
tk_open_checkpoint(int64_t commit_us)
{
	tk_move_checkpoint(&checkpoint, TK_CHECKPOINT_OPEN);
	tk_stats_opened(&checkpoint, commit_us);
}

void
tk_append_commit(uint64_t commit_lsn, uint64_t end_lsn, int64_t commit_us)
{
	checkpoint.transactions++;
	checkpoint.commit_lsn = commit_lsn;
	checkpoint.commit_us = commit_us;
	checkpoint.end_lsn = end_lsn;
	tk_stats_transaction(&checkpoint, commit_us);
	at_boundary = true;
}

void
tk_append_copied(const TkCopied *copied, uint64_t horizon)
{
	checkpoint.copied = *copied;
	if (horizon > checkpoint.horizon)
		checkpoint.horizon = horizon;
}

bool
tk_is_at_boundary(void)
{
	bool		was = at_boundary;

	at_boundary = false;
	return was;
}

void
tk_count_dead_letter(void)
{
	checkpoint.dead_letters++;
}

void
tk_close_checkpoint(uint64_t read_lsn)
{
	checkpoint.read_lsn = read_lsn;

	/* With rows that were copied it holds all that was read, also where no transaction had anything to send. */
	if (checkpoint.horizon != 0)
		checkpoint.end_lsn = tk_wal_position();
	tk_move_checkpoint(&checkpoint, TK_CHECKPOINT_TRIGGERED);
}

TkCheckpoint
tk_take_checkpoint(void)
{
	TkCheckpoint closed = checkpoint;

	tk_checkpoint_next(&checkpoint);
	return closed;
}

/* ----------------------------------------------------------------
 * Records gather
 * ----------------------------------------------------------------
 */

TkBuffer *
tk_append_buffer(void)
{
	return &buffer;
}

/* Makes the last record the end of its topic's chain. */
static inline void
chain_last_record(void)
{
	int			last = nrecords - 1;
	TkDestination *to = records[last].to;

	/* The index may be that of a record which was sent long ago. */
	if (to->last_gathered < last && records[to->last_gathered].to == to)
		records[to->last_gathered].next = last;
	else
		ntopics++;
	to->last_gathered = last;
	records[last].next = NO_RECORD;
}

void
tk_append(TkDestination *to, int32_t partition, TkSpan key, TkSpan value)
{
	Gathered   *record;

	if (nrecords == record_capacity)
	{
		record_capacity *= 2;
		records = tk_reallocate(records, record_capacity * sizeof(Gathered));
	}
	record = &records[nrecords++];
	record->to = to;
	record->partition = partition;
	record->key = key;
	record->value = value;
	record->first_header = nheaders;
	record->nheaders = 0;
	record->timestamp_ms = 0;
	record->suspect = NULL;
	record->is_sent = false;
	chain_last_record();
	checkpoint.records++;
	checkpoint.bytes += key.len + value.len;
}

void
tk_append_header(const char *name, size_t name_at, TkSpan value)
{
	GatheredHeader *header;

	if (nheaders == header_capacity)
	{
		header_capacity *= 2;
		headers = tk_reallocate(headers, header_capacity * sizeof(GatheredHeader));
	}
	header = &headers[nheaders++];
	header->name = name;
	header->name_at = name_at;
	header->value = value;
	records[nrecords - 1].nheaders++;
}

void
tk_append_timestamp(int64_t ms)
{
	records[nrecords - 1].timestamp_ms = ms;
}

void
tk_append_alone(const void *change)
{
	records[nrecords - 1].suspect = change;
	nsuspects++;
}

int
tk_append_suspects(void)
{
	return nsuspects;
}

/* ----------------------------------------------------------------
 * Records are kept, and get another order
 * ----------------------------------------------------------------
 */

void
tk_keep_gathered(void (*review) (void))
{
	review_kept = review;
}

bool
tk_is_keeping_gathered(void)
{
	return review_kept != NULL;
}

int
tk_count_gathered(void)
{
	return nrecords;
}

void
tk_renumber_header(int index, const char *name, uint64_t number)
{
	GatheredHeader *its = headers + records[index].first_header;
	char		digits[24];

	for (int i = 0; i < records[index].nheaders; i++)
	{
		if (its[i].name == NULL || strcmp(its[i].name, name) != 0)
			continue;
		its[i].value.at = buffer.len;
		its[i].value.len = (size_t) snprintf(digits, sizeof(digits), "%llu", (unsigned long long) number);
		tk_buffer_string(&buffer, digits);
		return;
	}
}

/* No kept record is sent, so is_sent can mark the moved ones meanwhile.  Their copies wait after the last record. */
void
tk_move_gathered(int first, const int *indexes, int n)
{
	int			total = nrecords;
	int			to = total;

	if (record_capacity < total + n)
	{
		record_capacity = total + n;
		records = tk_reallocate(records, record_capacity * sizeof(Gathered));
	}
	for (int i = 0; i < n; i++)
	{
		records[total + i] = records[indexes[i]];
		records[indexes[i]].is_sent = true;
	}
	for (int i = total - 1; i >= first; i--)
	{
		if (!records[i].is_sent)
			records[--to] = records[i];
	}
	memcpy(records + first, records + total, n * sizeof(Gathered));

	/* The chains are made anew. */
	for (int i = 0; i < total; i++)
		records[i].to->last_gathered = NO_RECORD;
	nrecords = ntopics = 0;
	while (nrecords < total)
	{
		nrecords++;
		chain_last_record();
	}
}

/* ----------------------------------------------------------------
 * Records are sent
 * ----------------------------------------------------------------
 */

static inline const char *
bytes_of(TkSpan span)
{
	return tk_span_is_null(span) ? NULL : buffer.data + span.at;
}

/* Returns the current producer's handle of the topic, or NULL if there is none yet. */
static TkProducerTopic *
find_handle(const TkDestination *to, int producer)
{
	return to->handles[producer].generation == tk_pool->generations[producer] ? to->handles[producer].topic : NULL;
}

/*
 * All producers spread the keys of a topic over one number of partitions.  The
 * checkpoint's first record of the topic takes up a new number.  So when the
 * topic gets more partitions a key moves only once, and behind all of its
 * records that went to the partition before.
 */
static void
agree_on_partitions(TkDestination *to)
{
	if (to->agreed_for == checkpoint.id)
		return;
	to->agreed_for = checkpoint.id;
	for (int i = 0; i < tk_pool->size; i++)
	{
		const TkProducerTopic *handle = find_handle(to, i);
		int			partitions = handle != NULL ? tk_topic_partitions(handle) : 0;

		if (partitions > to->partitions)
			to->partitions = partitions;
	}
	tk_topic_agree(find_handle(to, tk_pool->current), to->partitions);
}

static TkProducerTopic *
open_handle(TkDestination *to, TkProducer *producer)
{
	int			i = tk_pool->current;
	TkKafkaError error;

	if (find_handle(to, i) == NULL)
	{
		tk_markers_admit_topic(to->topic);
		to->handles[i].topic = tk_producer_topic(producer, to->topic, &error);
		if (to->handles[i].topic == NULL)
			tk_kafka_failed("opening a topic", &error);
		to->handles[i].generation = tk_pool->generations[i];
	}
	agree_on_partitions(to);
	return to->handles[i].topic;
}

static void
await_queue(TkProducer *producer, TkKafkaStatus status, const TkKafkaError *error)
{
	/* The queue is full: the broker is slower than the WAL. */
	if (status == TK_KAFKA_RETRY)
	{
		TkKafkaError unhealthy;

		tk_note_queue();
		(void) tk_wait_begin(TK_WAIT_QUEUE);
		tk_producer_poll(producer, QUEUE_POLL_MS);
		tk_wait_end();
		if (tk_producer_health(producer, &unhealthy) != TK_KAFKA_OK)
			tk_kafka_failed("sending records", &unhealthy);
	}
	(void) tk_kafka_again(status, error, INT64_MAX, "appending a record");
	tk_wait_end();
}

static void
send_record(TkProducer *producer, TkProducerTopic *topic, int32_t partition, const void *key, size_t key_len,
			const void *value, size_t value_len, const TkRecordHeader *headers, int nheaders, int64_t timestamp_ms)
{
	TkKafkaStatus status;
	TkKafkaError error;

	while ((status = tk_producer_send(producer, topic, partition, key, key_len, value, value_len, headers, nheaders,
									  timestamp_ms, &error)) != TK_KAFKA_OK)
		await_queue(producer, status, &error);
}

/* Makes out_headers large enough for the headers of all gathered records. */
static void
reserve_out_headers(void)
{
	if (nheaders <= out_capacity)
		return;
	out_capacity = header_capacity;
	out_headers = tk_reallocate(out_headers, out_capacity * sizeof(TkRecordHeader));
}

/* Returns the record's headers, which have the same places in out_headers as in "headers". */
static inline const TkRecordHeader *
convert_headers(const Gathered *record)
{
	for (int i = record->first_header; i < record->first_header + record->nheaders; i++)
	{
		out_headers[i].name = headers[i].name ? headers[i].name : buffer.data + headers[i].name_at;
		out_headers[i].value = bytes_of(headers[i].value);
		out_headers[i].len = headers[i].value.len;
	}
	return &out_headers[record->first_header];
}

static inline bool
can_share_call(const Gathered *record)
{
	return record->partition == TK_PARTITION_BY_KEY && record->suspect == NULL;
}

/* Returns the index of the first record from "first" on that needs a call of its own, or n.  No record overtakes that. */
static int
find_single(int first, int n)
{
	while (first < n && can_share_call(&records[first]))
		first++;
	return first;
}

/*
 * Sends the record "first", and those of its topic before "end" that can go in the same call.  Returns how many.
 * nsent: so many of the gathered records are sent already.
 */
static int
send_some(TkProducer *producer, int first, int end, int nsent)
{
	TkBatchRecord batch[TK_BATCH_MAX];
	Gathered   *record = &records[first];
	TkProducerTopic *topic = open_handle(record->to, producer);
	int			n = 0;
	int			sent = 0;

	if (record->partition != TK_PARTITION_BY_KEY)
	{
		send_record(producer, topic, record->partition, bytes_of(record->key), record->key.len,
					bytes_of(record->value), record->value.len, convert_headers(record), record->nheaders,
					record->timestamp_ms);
		return 1;
	}

	for (int i = first; i < end && n < TK_BATCH_MAX; i = record->next, n++)
	{
		record = &records[i];
		record->is_sent = true;
		batch[n].key = bytes_of(record->key);
		batch[n].key_len = record->key.len;
		batch[n].value = bytes_of(record->value);
		batch[n].value_len = record->value.len;
		batch[n].headers = convert_headers(record);
		batch[n].nheaders = record->nheaders;
		batch[n].number = 0;
		batch[n].timestamp_ms = record->timestamp_ms;

		/* After a refusal the next start finds the record by its place among those that were appended. */
		batch[n].advance = i - (nsent + n);
	}
	if (tk_producer_is_ahead(producer))
	{
		(void) tk_wait_begin(TK_WAIT_QUEUE);
		tk_producer_await_broker(producer);
		tk_wait_end();
	}
	while (sent < n)
	{
		TkKafkaError error;
		int			taken;
		TkKafkaStatus status = tk_producer_send_batch(producer, topic, batch + sent, n - sent, &taken, &error);

		sent += taken;
		if (status != TK_KAFKA_OK)
			await_queue(producer, status, &error);
	}
	return n;
}

/* Waits until the broker has all that was sent.  record: the last of it, if it was sent alone; else NULL. */
static void
await_delivery(TkProducer *producer, const Gathered *record)
{
	TkAckDeadline deadline = tk_begin_deadline(producer, tk_pipeline->checkpoint_timeout);
	TkKafkaStatus status;
	TkKafkaError error;

	do
	{
		status = tk_producer_flush(producer, &tk_kafka_slice, &error);
		if (status != TK_KAFKA_OK && status != TK_KAFKA_RETRY && record != NULL)
			tk_judge_refused(record->suspect, record->to, bytes_of(record->key), record->key.len, &error);
	} while (tk_kafka_again(status, &error, tk_renew_deadline(&deadline, producer), "waiting for an acknowledgement"));
}

static void
send_alone(TkProducer *producer, int i)
{
	await_delivery(producer, NULL);
	(void) send_some(producer, i, i + 1, i);
	await_delivery(producer, &records[i]);
	records[i].to->proven = true;
	records[i].suspect = NULL;
	nsuspects--;
}

static size_t
earlier(size_t at, size_t other)
{
	return at < other ? at : other;
}

static TkSpan
moved(TkSpan span, size_t by)
{
	if (!tk_span_is_null(span))
		span.at -= by;
	return span;
}

/* Moves the record to the front of everything, and forgets what was there. */
static void
keep_only(Gathered record)
{
	GatheredHeader *its = headers + record.first_header;
	size_t		at = buffer.len;

	/* Its bytes begin with the first of those that it points to.  A null points behind all. */
	at = earlier(at, record.key.at);
	at = earlier(at, record.value.at);
	for (int i = 0; i < record.nheaders; i++)
	{
		at = earlier(at, its[i].value.at);
		if (its[i].name == NULL)
			at = earlier(at, its[i].name_at);
	}
	record.key = moved(record.key, at);
	record.value = moved(record.value, at);
	for (int i = 0; i < record.nheaders; i++)
	{
		headers[i] = its[i];
		headers[i].value = moved(headers[i].value, at);
		headers[i].name_at -= at;
	}
	buffer.len -= at;
	memmove(buffer.data, buffer.data + at, buffer.len);
	nheaders = record.nheaders;
	record.first_header = 0;
	records[0] = record;
	nrecords = 1;
	ntopics = 0;
	chain_last_record();
}

bool
tk_send_gathered(bool keep_last)
{
	TkProducer *producer = tk_current_producer();
	int			n = keep_last ? nrecords - 1 : nrecords;
	int			sent = 0;
	int			end = 0;

	if (review_kept != NULL)
		review_kept();
	if (n <= 0 || review_kept != NULL)
		return false;
	if (checkpoint.state == TK_CHECKPOINT_OPEN)
		tk_stats_progress(&checkpoint);
	if (!tk_pool->open)
	{
		tk_await_markers(tk_pool->current);
		tk_open_transaction();
		TK_FAILPOINT(AFTER_BEGIN);
	}
	reserve_out_headers();
	for (int first = 0; first < n; first++)
	{
		int			some = 1;

		if (records[first].is_sent)
			continue;
		if (end <= first)
			end = can_share_call(&records[first]) ? find_single(first, n) : first + 1;
		if (records[first].suspect != NULL)
			send_alone(producer, first);
		else
			some = send_some(producer, first, end, sent);
		sent += some;
		since_poll += some;
		for (int i = 0; i < some; i++)
			TK_FAILPOINT(AFTER_APPEND);
	}
	if (n < nrecords)
		keep_only(records[n]);
	else
	{
		nrecords = ntopics = 0;
		nheaders = 0;
		tk_buffer_reset(&buffer, BUFFER_KEEP);
	}

	/* Delivery reports take memory until they are served. */
	if (since_poll < tk_pipeline->poll_records)
		return false;
	since_poll = 0;
	tk_producer_poll(producer, 0);
	tk_note_queue();
	return true;
}

bool
tk_is_worth_sending(void)
{
	int			sends = ntopics / TOPICS_PER_SEND < SENDS_MOST ? ntopics / TOPICS_PER_SEND + 1 : SENDS_MOST;

	return buffer.len >= (size_t) sends * SEND_BYTES || nrecords >= sends * tk_pipeline->send_records || nsuspects > 0;
}

bool
tk_is_too_much(void)
{
	return buffer.len >= HOLD_BYTES || nrecords >= tk_pipeline->hold_records || nsuspects > 0;
}

void
tk_send_own_record(TkProducer *producer, TkProducerTopic *topic, const char *key, size_t key_len, const char *value,
				   size_t value_len)
{
	send_record(producer, topic, 0, key, key_len, value, value_len, NULL, 0, 0);
}

void
tk_append_progress(int64_t checkpoint_id, bool start)
{
	const TkPipeline *p = tk_pipeline;
	TkProgress	progress = {0};
	char		value[1024];
	size_t		len;

	_Static_assert(sizeof(progress.events) == sizeof(TkEventCursor), "the progress record has the whole cursor");

	memcpy(progress.uuid, p->remembered.uuid, sizeof(progress.uuid));
	progress.system_identifier = p->remembered.system_identifier;
	progress.database = p->remembered.database;
	progress.timeline = p->remembered.timeline;
	progress.instance = instance;
	progress.checkpoint = checkpoint_id;
	progress.end_lsn = checkpoint.end_lsn;
	snprintf(progress.prefix, sizeof(progress.prefix), "%s", p->prefix);
	progress.pool_size = tk_pool->size;
	progress.start = start;
	progress.snapshot_number = checkpoint.copied.number;
	progress.snapshot_block = checkpoint.copied.block;
	memcpy(progress.events, &checkpoint.copied.events, sizeof(progress.events));
	if (p->relayed != NULL)
	{
		if (p->relayed->highest_lsn < checkpoint.end_lsn + p->lsn_shift)
			p->relayed->highest_lsn = checkpoint.end_lsn + p->lsn_shift;
		progress.source_lsn = p->relayed->source_lsn;
		progress.highest_lsn = p->relayed->highest_lsn;
	}
	len = tk_progress_format(&progress, value, sizeof(value));
	if (len == 0)
		tk_impossible("the progress record of pipeline \"%s\" can't be written", p->name);
	tk_await_markers(tk_pool->current);
	tk_open_transaction();		/* a checkpoint may have no other record */
	tk_send_own_record(tk_current_producer(), tk_pool->progress_topics[tk_pool->current], TK_PROGRESS_KEY,
					   strlen(TK_PROGRESS_KEY), value, len);
}
