/*
 * topic.c
 *	  The topic's side of a comparison: reads its committed records, and tells whose they are.
 *
 * A topic may also have records of other tables, servers and programs, and a repair must never delete their keys.  So
 * each item gets flags that say what the record's source, headers and fields reveal about its writer.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "utils/snapmgr.h"

#include "base/process.h"
#include "emit/encoding.h"
#include "kafka/client/kafka_consumer.h"
#include "protocol/pipeline.h"
#include "registry/verify_progress.h"
#include "verify/former_keys.h"
#include "verify/group.h"
#include "verify/placement.h"
#include "verify/reading.h"
#include "verify/tenants.h"
#include "verify/topic.h"

#define ANSWER_MS 30000

/*
 * Records whose timestamps are further apart than this are ordered by timestamp, and closer ones by WAL position.
 * Positions alone would not do, because they may begin anew when the database moves to another server.
 */
#define CLOCKS_AGREE_MS 60000

static TkConsumer *consumer;

static const TkKafkaWait patience = {ANSWER_MS, tk_is_interrupt_pending};

static void
report_failure(const TkComparison *c, const TkKafkaError *error)
{
	ereport(ERROR,
			(errcode(error->cause == TK_CAUSE_AUTHORIZATION ? ERRCODE_INSUFFICIENT_PRIVILEGE :
					 error->status == TK_KAFKA_RETRY ? ERRCODE_CONNECTION_FAILURE : ERRCODE_FDW_ERROR),
			 errmsg("could not read topic \"%s\": %s", c->topic, error->message),
			 error->cause == TK_CAUSE_AUTHORIZATION ?
			 errhint("Grant the ACL Read on the topic to the account in the user mapping of the pipeline's owner.") :
			 errhint("kafka.check('%s') looks for the cause.", tk_pipeline->definition->server_name)));
}

/* Returns the topic's end.  *ranges gets each partition's first and end offset, and is valid until the next call. */
static TkOffsets
find_ranges(TkComparison *c, const TkOffsetRange **ranges)
{
	TkOffsets	end;
	TkKafkaError error;

	InvalidateCatalogSnapshot();
	if (consumer == NULL && (consumer = tk_consumer_create(tk_pipeline->conf, false, &error)) == NULL)
		report_failure(c, &error);
	pgstat_report_wait_start(PG_WAIT_EXTENSION);
	while (tk_consumer_offsets(consumer, c->topic, &patience, ranges, &end.partitions, &error) != TK_KAFKA_OK)
	{
		CHECK_FOR_INTERRUPTS();
		if (error.cause != TK_CAUSE_INTERRUPTED)
			report_failure(c, &error);
	}
	pgstat_report_wait_end();

	end.offsets = palloc((end.partitions + 1) * sizeof(int64));
	for (int i = 0; i < end.partitions; i++)
		end.offsets[i] = (*ranges)[i].end;
	return end;
}

TkOffsets
tk_find_topic_end(TkComparison *c)
{
	const TkOffsetRange *ranges;
	TkOffsets	end = find_ranges(c, &ranges);

	c->offsets = 0;
	for (int i = 0; i < end.partitions; i++)
	{
		c->offsets += ranges[i].end - ranges[i].first;
		c->lost_records |= c->read.offsets == NULL && ranges[i].first > tk_offset_in(&c->rebuilt, i);
	}
	tk_check_group_size(c, 0, 0, c->offsets);
	return end;
}

/*
 * Begins to read from *read to the topic's end, and moves *read there.  Returns false if there is nothing to read.
 *
 * Only the first pass may skip records that retention has removed.  If a later pass skipped any, it could miss a key's
 * last record, and would take an older one for the last.  So the comparison is outdated then.
 */
static bool
begin_reading(TkComparison *c, TkOffsets *read)
{
	const TkOffsetRange *existing;
	TkOffsets	end = find_ranges(c, &existing);
	TkOffsetRange *ranges = palloc((end.partitions + 1) * sizeof(TkOffsetRange));
	TkKafkaError error;

	tk_progress.offsets_total = tk_progress.records_read = 0;
	c->outdated |= end.partitions < read->partitions;
	for (int i = 0; i < end.partitions; i++)
	{
		ranges[i].first = read->offsets == NULL ? existing[i].first : tk_offset_in(read, i);
		ranges[i].end = end.offsets[i];
		tk_progress.offsets_total += ranges[i].end - ranges[i].first;
		c->outdated |= ranges[i].first < existing[i].first || ranges[i].first > ranges[i].end;
		c->lost_records |= read->offsets == NULL && ranges[i].first > tk_offset_in(&c->rebuilt, i);
	}
	tk_publish_progress();
	*read = end;
	if (c->outdated || tk_progress.offsets_total == 0)
		return false;
	if (!tk_consumer_begin(consumer, c->topic, ranges, end.partitions, &error))
		report_failure(c, &error);
	pfree(ranges);
	return true;
}

/* Returns the next record, also as "raw"; NULL at the end.  Another producer's open transaction is waited for. */
static const TkConsumed *
read_record(TkComparison *c, TkRawRecord *raw)
{
	const TkConsumed *record;
	TkKafkaError error;
	const char *name;
	TkBytes		header;

	CHECK_FOR_INTERRUPTS();
	while (tk_consumer_next(consumer, &patience, &record, &error) != TK_KAFKA_OK)
	{
		CHECK_FOR_INTERRUPTS();
		if (error.cause == TK_CAUSE_NO_TOPIC)
		{
			c->outdated = true;
			return NULL;
		}
		if (error.status != TK_KAFKA_RETRY || (error.cause != TK_CAUSE_INTERRUPTED && error.cause != TK_CAUSE_TIMED_OUT))
			report_failure(c, &error);
	}
	if (record == NULL)
		return NULL;
	memset(raw, 0, sizeof(*raw));
	raw->key.data = record->key;
	raw->key.len = record->key_len;
	raw->value.data = record->value;
	raw->value.len = record->value_len;
	for (int i = 0; tk_consumer_header(consumer, i, &name, &header.data, &header.len); i++)
		tk_note_raw_header(raw, name, header);
	tk_count_progress(&tk_progress.records_read);
	return record;
}

static bool
has_hash(const uint64 *sorted, int n, uint64 hash)
{
	int			low = 0;

	while (n > 1)
	{
		low += sorted[low + n / 2] <= hash ? n / 2 : 0;
		n -= n / 2;
	}
	return n == 1 && sorted[low] == hash;
}

static bool
differs(TkBytes bytes, const char *text)
{
	return text == NULL || bytes.len != strlen(text) || memcmp(bytes.data, text, bytes.len) != 0;
}

static bool
names_other_server(const TkRawRecord *raw, const TkRowDigest *row)
{
	const TkEncodeOptions *ours = tk_encode_options;

	if (row->table.data != NULL)
		return (row->name.data != NULL && differs(row->name, ours->source_name != NULL ? ours->source_name : ours->pipeline)) ||
			(row->database.data != NULL && differs(row->database, ours->database));

	/*
	 * The value has no source, so only headers can tell.  Ours have pg.source if the pipeline has a source_name.
	 */
	if (raw->source.data != NULL)
		return differs(raw->source, ours->source_name);
	return raw->lsn.data != NULL && ours->source_name != NULL;
}

/* Returns the flags of an item that say whose the record is. */
static uint8
judge_source(const TkComparison *c, const TkRawRecord *raw, const TkRowDigest *row)
{
	if (names_other_server(raw, row))
		return TK_ITEM_OTHER_SOURCE | TK_ITEM_OTHER_SERVER;
	if (row->table.data != NULL && !has_hash(c->names, c->nnames, tk_hash_table_name(row->schema, row->table)))
		return TK_ITEM_OTHER_SOURCE;
	return 0;
}

bool
tk_is_later(const TkStamp *a, const TkStamp *b)
{
	bool		close = (uint64) a->timestamp - (uint64) b->timestamp + CLOCKS_AGREE_MS <= 2 * CLOCKS_AGREE_MS;

	for (int i = 0; i < 2 && close && a->position[0] != 0 && b->position[0] != 0; i++)
	{
		if (a->position[i] != b->position[i])
			return a->position[i] > b->position[i];
	}
	return a->timestamp > b->timestamp;
}

/* A record without a readable key concerns no row, unless it tells of a TRUNCATE. */
static void
note_keyless(TkComparison *c, const TkConsumed *record, TkRecordKind kind, bool other_source, const TkStamp *stamp)
{
	if (record->key != NULL || kind == TK_RECORD_DAMAGED)
		c->damaged_records++;
	else if (kind == TK_RECORD_FOREIGN || other_source || (kind == TK_RECORD_DELETE && record->value == NULL))
		c->foreign_records++;
	else if (kind == TK_RECORD_ROW && (c->keyless_rows++ == 0 || tk_is_later(stamp, &c->last_keyless)))
		c->last_keyless = *stamp;
	else if (kind == TK_RECORD_TRUNCATE && (c->truncated_in == 0 || !tk_is_later(&c->truncated, stamp)))
	{
		c->truncated = *stamp;
		c->truncated_partition = record->partition;
		c->truncated_offset = record->offset;
		c->truncated_in = c->round;
	}
}

/* Returns the TK_ITEM_* flags that say who has written a record with a key. */
static uint8
judge_owner(TkComparison *c, const TkRawRecord *raw, TkRecordKind kind, const TkRowDigest *row, uint64 shape)
{
	bool		readable = kind != TK_RECORD_FOREIGN && kind != TK_RECORD_DAMAGED;
	bool		other_key = !has_hash(c->key_shapes, c->nshapes, shape) || tk_may_hide_former_fields(c, raw->key);
	uint8		source = judge_source(c, raw, row);
	uint8		flags = readable ? source : 0;

	if (other_key && source == 0 && tk_has_former_key(c, raw, kind, row, shape))
		return TK_ITEM_OTHER_SHAPE | TK_ITEM_FORMER_KEY;
	if (other_key || kind == TK_RECORD_FOREIGN)
		flags |= TK_ITEM_OTHER_SHAPE;
	if (c->chosen_topic && (!readable || (row->table.data == NULL && raw->source.data == NULL)))
		flags |= TK_ITEM_ANYBODYS;
	return flags;
}

static void
note_keyed(TkComparison *c, const TkConsumed *record, TkRecordKind kind, uint8 flags)
{
	bool		former = (flags & TK_ITEM_FORMER_KEY) != 0;

	if (kind == TK_RECORD_DAMAGED)
		c->damaged_records++;
	else if (!former && ((flags & (TK_ITEM_OTHER_SOURCE | TK_ITEM_OTHER_SHAPE)) != 0 || kind == TK_RECORD_TRUNCATE))
		c->foreign_records++;
	else if (kind == TK_RECORD_ROW && (c->first_own_ms == 0 || record->timestamp < c->first_own_ms))
		c->first_own_ms = record->timestamp;
	else if (kind == TK_RECORD_DELETE && former)
		c->former_deleted_ms = Max(c->former_deleted_ms, record->timestamp);
}

static void
add_record(TkComparison *c, const TkConsumed *record, const TkRawRecord *raw)
{
	TkKeyDigest key;
	bool		keyed = tk_digest_key(tk_reader, raw->key, &key);
	TkRowDigest row = {0};
	TkRecordKind kind = tk_digest_row(tk_reader, raw, &row);
	bool		readable = kind != TK_RECORD_FOREIGN && kind != TK_RECORD_DAMAGED;
	TkStamp		stamp = {record->timestamp, {readable ? row.position[0] : 0, readable ? row.position[1] : 0}};
	bool		lacks_schema = (!keyed || !readable) &&
	(tk_has_unknown_schema(raw->key) || tk_has_unknown_schema(raw->value));
	uint8		flags;
	TkItem	   *item;

	c->unknown_schemas += lacks_schema;
	c->largest_record = Max(c->largest_record, raw->key.len + raw->value.len);
	if (!keyed)
	{
		c->alien_records += !lacks_schema && (record->key != NULL || !readable || names_other_server(raw, &row));
		note_keyless(c, record, kind, readable && judge_source(c, raw, &row) != 0, &stamp);
		return;
	}
	if (key.tag == c->tenants.own)
	{
		flags = judge_owner(c, raw, kind, &row, key.shape);
		note_keyed(c, record, kind, flags);
	}
	else if (tk_has_former_tag(c, key.tag, &kind, &row, judge_source(c, raw, &row)))
		flags = TK_ITEM_OTHER_SHAPE | TK_ITEM_FORMER_KEY;
	else
	{
		c->alien_records++;
		return;
	}
	c->alien_records += (flags & TK_ITEM_OTHER_SERVER) != 0 ||
		(!readable && !lacks_schema && (flags & TK_ITEM_FORMER_KEY) == 0);
	tk_place_key(c, record->partition, &key);
	if (!tk_may_be_suspect(c, &key))
		return;

	/*
	 * A record with foreign fields in both key and value is another program's, and is ignored.  But if the key
	 * has a former shape of the table, that program has taken the key over, which for us is like a delete.
	 */
	if (!readable && (flags & TK_ITEM_FORMER_KEY) == 0 && !has_hash(c->key_shapes, c->nshapes, key.shape))
	{
		if (!tk_is_former_shape(c, key.shape))
			return;
		kind = TK_RECORD_DELETE;
	}
	item = tk_make_item(kind == TK_RECORD_ROW ? TK_ITEM_RECORD : kind == TK_RECORD_DELETE ? TK_ITEM_DELETE : TK_ITEM_UNREADABLE,
						(const uint32 *) key.hash, raw->key, row.columns,
						kind == TK_RECORD_ROW && !c->request->rebuild ? c->ncolumns : 0);
	item->place = pg_hton32(TK_ITEM_RECORD + (uint32) record->partition);
	item->offset = pg_hton64((uint64) record->offset);
	item->stamp = stamp;
	item->flags = flags;
	tk_compare_item(c, item);
}

void
tk_read_compared_topic(TkComparison *c)
{
	const TkConsumed *record;
	TkRawRecord raw;

	/* If all keys have been retired, no record matters. */
	if ((c->has_preview && c->round > 1 && c->nitems == 0) || !begin_reading(c, &c->read))
		return;
	while ((record = read_record(c, &raw)) != NULL)
		add_record(c, record, &raw);
	tk_check_reader();
}

void
tk_find_written_keys(TkComparison *c, TkOffsets *read, bloom_filter *written)
{
	const TkConsumed *record;
	TkRawRecord raw;
	TkKeyDigest key;
	TkRowDigest row;

	if (!begin_reading(c, read))
		return;
	while ((record = read_record(c, &raw)) != NULL)
	{
		if (!tk_digest_key(tk_reader, raw.key, &key) || tk_digest_row(tk_reader, &raw, &row) == TK_RECORD_DELETE)
			continue;
		tk_place_key(c, record->partition, &key);
		bloom_add_element(written, (unsigned char *) key.hash, sizeof(key.hash));
	}
	tk_check_reader();
}

int64
tk_read_raw_keys(TkComparison *c, TkItemSort *sort)
{
	const TkConsumed *record;
	TkRawRecord raw;
	int64		values = 0;

	if (!begin_reading(c, &c->read))
		return 0;
	while ((record = read_record(c, &raw)) != NULL)
	{
		uint64		hash[2];
		TkItem	   *item;

		values += record->value != NULL;
		if (sort == NULL || record->key == NULL)
			continue;
		for (int i = 0; i < (int) lengthof(hash); i++)
			hash[i] = hash_bytes_extended((const unsigned char *) record->key, (int) record->key_len, i + 1);
		item = tk_make_item(record->value != NULL ? TK_ITEM_RECORD : TK_ITEM_DELETE, (const uint32 *) hash,
							raw.key, NULL, 0);
		item->place = pg_hton32(TK_ITEM_RECORD + (uint32) record->partition);
		item->offset = pg_hton64((uint64) record->offset);
		tk_add_item(sort, item);
	}
	return values;
}
