/*
 * test_watermark_record.c
 *	  Tests the records of a watermark, and how a large one is divided.
 */
#include <cjson/cJSON.h>

#include "records/watermark_record.h"
#include "unit.h"

#define TOPICS 50
#define PARTITIONS 100

static TkBuffer out;
static size_t key_len;

static bool
format_part(const TkWatermark *watermark, TkWatermarkCursor *cursor, size_t limit)
{
	tk_buffer_reset(&out, SIZE_MAX);
	return tk_format_watermark(watermark, cursor, limit, &out, &key_len);
}

static void
check_part(const char *key, const char *value)
{
	CHECK_BYTES(out.data, key_len, key, strlen(key));
	CHECK_BYTES(out.data + key_len, out.len - key_len, value, strlen(value));
}

static void
partitions_and_topics_without_records_are_left_out(void)
{
	TkTopicOffsets topics[] = {
		{"a", (int64_t[]) {0, 0}, 2}, {"b", (int64_t[]) {7, 0, INT64_MAX}, 3}, {"c", NULL, 0}, {"d", (int64_t[]) {1}, 1}
	};
	TkWatermark watermark = {"shop", UINT64_C(1) << 32, 2, 1796100787916601, true, topics, 4};
	TkWatermarkCursor cursor = {0};

	CHECK(format_part(&watermark, &cursor, 1000));
	check_part("{\"source\":\"shop\",\"part\":0}",
			   "{\"source\":\"shop\",\"part\":0,\"lsn\":4294967296,\"timeline\":2,\"ts_us\":1796100787916601,"
			   "\"unfinished_snapshots\":true,"
			   "\"offsets\":{\"b\":{\"0\":7,\"2\":9223372036854775807},\"d\":{\"0\":1}},\"last\":true}");

	watermark = (TkWatermark)
	{
		"shop", 1, 1, 5, false, topics, 1
	};
	cursor = (TkWatermarkCursor)
	{
		0
	};
	CHECK(format_part(&watermark, &cursor, 0));
	check_part("{\"source\":\"shop\",\"part\":0}",
			   "{\"source\":\"shop\",\"part\":0,\"lsn\":1,\"timeline\":1,\"ts_us\":5,\"unfinished_snapshots\":false,"
			   "\"offsets\":{},\"last\":true}");
}

/* Checks that the part's offsets go on counting after "seen".  Returns the last of them. */
static int
read_part(int part, bool last, int seen)
{
	cJSON	   *value = cJSON_ParseWithLength(out.data + key_len, out.len - key_len);
	const cJSON *topic;
	const cJSON *offset;

	if (!CHECK(value != NULL))
		return seen;
	CHECK_INT(cJSON_GetObjectItem(value, "part")->valueint, part);
	CHECK_INT(cJSON_IsTrue(cJSON_GetObjectItem(value, "last")), last);
	for (topic = cJSON_GetObjectItem(value, "offsets")->child; topic != NULL; topic = topic->next)
	{
		for (offset = topic->child; offset != NULL; offset = offset->next)
		{
			CHECK_INT(strtol(topic->string, NULL, 10) * PARTITIONS + strtol(offset->string, NULL, 10), seen);
			CHECK_INT(offset->valueint, ++seen);
		}
	}
	cJSON_Delete(value);
	return seen;
}

/* Returns the number of parts.  A limit of 0 is one that nothing fits into. */
static int
divide_watermark(size_t limit)
{
	static char names[TOPICS][16];
	static int64_t offsets[TOPICS][PARTITIONS];
	TkTopicOffsets topics[TOPICS];
	TkWatermark watermark = {"shop", 1, 1, 1, false, topics, TOPICS};
	TkWatermarkCursor cursor = {0};
	int			seen = 0;

	for (int i = 0; i < TOPICS; i++)
	{
		snprintf(names[i], sizeof(names[i]), "%d", i);
		for (int j = 0; j < PARTITIONS; j++)
			offsets[i][j] = i * PARTITIONS + j + 1;
		topics[i] = (TkTopicOffsets)
		{
			names[i], offsets[i], PARTITIONS
		};
	}
	for (bool last = false; !last;)
	{
		last = format_part(&watermark, &cursor, limit);
		CHECK(limit == 0 || out.len <= limit);
		seen = read_part(cursor.part - 1, last, seen);
	}
	CHECK_INT(seen, (long long) TOPICS * PARTITIONS);
	return cursor.part;
}

static void
a_large_watermark_has_each_offset_in_one_part(void)
{
	CHECK_INT(divide_watermark(1000000), 1);
	for (size_t limit = 1000; limit < 1020; limit++)
		CHECK(divide_watermark(limit) > 1);
	CHECK_INT(divide_watermark(0), (long long) TOPICS * PARTITIONS);
}

int
main(void)
{
	partitions_and_topics_without_records_are_left_out();
	a_large_watermark_has_each_offset_in_one_part();
	tk_buffer_free(&out);
	return unit_done();
}
