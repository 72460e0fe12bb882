/*
 * sim_watermarks.c
 *	  Watermarks in the simulated world: their part of protocol/outside.h, and the checks of what they say.
 *
 * No table names its topic here, so the worker knows only the stored topics, as with those of kafka.produce().
 */
#include "sim_world.h"

#include "records/watermark_record.h"

#define WATERMARKS_MAX TRANSACTIONS

typedef struct Watermark
{
	uint64_t	lsn;
	int64_t		commit_us;
	bool		unfinished_snapshots;
	int64_t		offsets[DATA_PARTITIONS];
	bool		seen;
} Watermark;

static Watermark watermarks[WATERMARKS_MAX];	/* sim.nwatermarks of them */

int64_t
tk_sample_wal_flush(uint64_t *flushed)
{
	*flushed = sim.flushed_lsn;
	return sim.now;
}

bool
tk_has_unfinished_snapshots(void)
{
	return !are_snapshots_done();
}

size_t
tk_watermark_limit(void)
{
	return sizeof(int);
}

/* A record's value is the number of the watermark, below 0. */
bool
tk_format_watermark(const TkWatermark *watermark, TkWatermarkCursor *cursor, size_t limit, TkBuffer *out,
					size_t *key_len)
{
	Watermark	kept = {watermark->lsn, watermark->commit_us, watermark->unfinished_snapshots};
	int			payload = -1 - sim.nwatermarks;

	if (sim.nwatermarks == WATERMARKS_MAX)
		violated("%d watermarks: the worker does the same again and again", WATERMARKS_MAX);
	for (int i = 0; i < watermark->ntopics; i++)
		if (watermark->topics[i].partitions > 0)
			kept.offsets[partition_of(watermark->topics[i].name)] = watermark->topics[i].offsets[0];
	watermarks[sim.nwatermarks++] = kept;
	tk_buffer_append(out, (const char *) &payload, sizeof(payload));
	*key_len = 0;
	return true;
}

/* Returns the latest watermark that the consumer has seen, or NULL. */
static const Watermark *
find_latest_watermark(void)
{
	int			number = sim.partitions[WATERMARK_PARTITION].progress;

	return number >= 0 ? &watermarks[number] : NULL;
}

static void
see_watermark(int number)
{
	Watermark  *watermark = &watermarks[number];
	const Watermark *before = find_latest_watermark();

	watermark->seen = true;
	check_kafka_has(watermark->lsn, "a watermark is seen");
	if (before != NULL && watermark->lsn < before->lsn)
		violated("a watermark goes back from %" PRIu64 " to %" PRIu64, before->lsn, watermark->lsn);
	for (const SourceTransaction *t = sim.source; t < sim.source + sim.nsource; t++)
		if (t->nrecords > 0 && !t->asynchronous && t->at < watermark->commit_us && t->end_lsn > watermark->lsn)
			violated("a watermark's time is after transaction %d, which it lacks", (int) (t - sim.source));
}

static bool
is_watermark_missing(void)
{
	const Watermark *latest = find_latest_watermark();

	return sim.pipeline.watermark_interval > 0 &&
		(latest == NULL || latest->lsn < last_commit() || latest->unfinished_snapshots);
}

static void
check_offset(const Watermark *watermark, int number)
{
	const Partition *partition = &sim.partitions[number];
	int64_t		offset = watermark->offsets[number];

	if (offset < 0 || offset > partition->end)
		violated("a watermark names offset %d of partition %d, which ends at %d", (int) offset, number, partition->end);
	for (int i = 0; i < partition->end; i++)
	{
		const LogEntry *entry = &partition->log[i];

		if (entry->state == ENTRY_COMMITTED && entry->payload < COPIED_PAYLOAD &&
			(i < offset) != (sim.source[sim.record_source[entry->payload]].end_lsn <= watermark->lsn))
			violated("offset %d of partition %d is on the wrong side of the watermark at %" PRIu64, i, number,
					 watermark->lsn);
	}
}

/* At the end, when the fate of all records is known */
static void
check_watermarks(void)
{
	for (const Watermark *watermark = watermarks; watermark < watermarks + sim.nwatermarks; watermark++)
		for (int i = 0; i < DATA_PARTITIONS && watermark->seen; i++)
			check_offset(watermark, i);
}
